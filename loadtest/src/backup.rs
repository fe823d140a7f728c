//! Creates API keys and people in bulk by writing them into a backup, which the control node verifies like any other.
//!
//! The admin API commits one Raft entry per key, which takes hours for a million. The backup's usage is dropped.

use std::collections::HashMap;

use anyhow::{Context, Result};
use prost::Message;
use tidegate_proto::v1::{ChangesSection, Key, MetaSection, RaftSnapshotHead, Resource, ResourceId, ResourcesSection};
use tidegate_proto::{Digest, Kind};

/// The replicated state of a backup, unpacked.
pub(crate) struct Backup {
    magic_and_format: Vec<u8>,
    head: RaftSnapshotHead,
    sections: HashMap<String, Vec<u8>>,
    meta: MetaSection,
    resources: Vec<Resource>,
    digest: Digest,
}

impl Backup {
    pub(crate) fn read(file: &[u8]) -> Result<Self> {
        // From feature level 3 the snapshot comes after a length, and the usage store after it.
        let snapshot = file.strip_prefix(b"TGBACK03").and_then(|rest| rest.get(8..)).unwrap_or(file);
        let (magic_and_format, rest) = snapshot.split_at_checked(12).context("it is too short")?;
        let (length, rest) = rest.split_first_chunk().context("it is too short")?;
        let (head, mut rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize).context("its head is cut off")?;
        let head = RaftSnapshotHead::decode(head)?;
        let mut sections = HashMap::new();
        for section in &head.sections {
            let packed = rest.split_off(..usize::try_from(section.stored)?).context("a section is cut off")?;
            sections.insert(section.name.clone(), zstd::decode_all(packed)?);
        }

        let section = |name: &str| sections.get(name).map(Vec::as_slice).with_context(|| format!("it has no section `{name}`"));
        let meta = MetaSection::decode(section("meta")?)?;
        let resources = ResourcesSection::decode(section("resources")?)?.resources;
        let digest = Digest::from_slice(&meta.newest).context("it has no digest")?;
        Ok(Self { magic_and_format: magic_and_format.to_vec(), head, sections, meta, resources, digest })
    }

    pub(crate) fn keys(&self) -> Result<Vec<Key>> {
        let keys = self.resources.iter().filter(|resource| resource.id.as_ref().is_some_and(|id| id.kind == Kind::Key.as_str()));
        keys.map(|resource| Ok(Key::decode(resource.body.clone())?)).collect()
    }

    pub(crate) fn add(&mut self, kind: Kind, name: String, body: Vec<u8>) {
        let id = ResourceId { kind: kind.as_str().to_owned(), name };
        let revision = self.meta.revision;
        self.digest.add(&id, revision);
        self.resources.push(Resource { id: Some(id), body: body.into(), revision });
    }

    pub(crate) fn write(self) -> Result<Vec<u8>> {
        let Self { magic_and_format, mut head, mut sections, mut meta, resources, digest } = self;
        meta.newest = digest.to_bytes().to_vec().into();
        meta.settled = meta.newest.clone();
        // The record of recent changes has the old digests, so it begins anew.
        let floor = meta.change_floor.get_or_insert_default();
        floor.index = meta.applied;
        floor.newest = meta.newest.clone();
        floor.settled = meta.settled.clone();
        sections.insert("meta".to_owned(), meta.encode_to_vec());
        sections.insert("resources".to_owned(), ResourcesSection { resources }.encode_to_vec());
        sections.insert("changes".to_owned(), ChangesSection::default().encode_to_vec());

        let mut body = Vec::new();
        for section in &mut head.sections {
            let content = &sections[&section.name];
            let packed = zstd::bulk::compress(content, 1)?;
            section.stored = packed.len() as u64;
            section.length = content.len() as u64;
            body.extend_from_slice(&packed);
        }
        let head = head.encode_to_vec();
        let mut file = [&magic_and_format[..], &u32::try_from(head.len())?.to_le_bytes(), &head, &body].concat();
        let checksum = blake3::hash(&file);
        file.extend_from_slice(checksum.as_bytes());
        Ok(file)
    }
}

/// A key like `original`, with a secret that nobody has.
pub(crate) fn copy_of(original: &Key, public_id: String) -> Key {
    let mut key = Key { public_id, ..original.clone() };
    for secret in &mut key.secrets {
        secret.digest = blake3::hash(key.public_id.as_bytes()).as_bytes().to_vec().into();
    }
    key
}
