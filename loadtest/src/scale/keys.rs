//! Creates API keys in bulk by writing them into a backup, which the control node verifies like any other.
//!
//! The admin API commits one Raft entry per key, which takes hours for a million.

use anyhow::{Context, Result};
use prost::Message;
use tidegate_proto::v1::{ChangesSection, Key, MetaSection, RaftSnapshotHead, Resource, ResourceId, ResourcesSection};
use tidegate_proto::{Digest, Kind};

pub(super) const ORGANISATIONS: u64 = 1_000;

pub(super) fn id(key: u64) -> String {
    format!("{key:010}")
}

pub(super) fn organisation(key: u64) -> String {
    format!("org-{}", key % ORGANISATIONS)
}

/// Copies the only key of a backup until there are `keys`. Returns the new backup and the id of the original key.
pub(super) fn multiply(backup: &[u8], keys: u64) -> Result<(Vec<u8>, String)> {
    // From feature level 3 the snapshot comes after a length, and the usage store after it.
    let snapshot = backup.strip_prefix(b"TGBACK03").and_then(|rest| rest.get(8..)).unwrap_or(backup);
    let (magic_and_format, rest) = snapshot.split_at_checked(12).context("it is too short")?;
    let (length, rest) = rest.split_first_chunk().context("it is too short")?;
    let (head, mut rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize).context("its head is cut off")?;
    let mut head = RaftSnapshotHead::decode(head)?;
    let mut sections = std::collections::HashMap::new();
    for section in &head.sections {
        let packed = rest.split_off(..usize::try_from(section.stored)?).context("a section is cut off")?;
        sections.insert(section.name.clone(), zstd::decode_all(packed)?);
    }
    let section = |name: &str| sections.get(name).map(Vec::as_slice).with_context(|| format!("it has no section `{name}`"));
    let mut meta = MetaSection::decode(section("meta")?)?;
    let mut all = ResourcesSection::decode(section("resources")?)?;
    let original = all.resources.iter().find(|resource| resource.id.as_ref().is_some_and(|id| id.kind == Kind::Key.as_str()));
    let (revision, original) = original.map(|resource| (resource.revision, Key::decode(resource.body.clone()))).context("it has no key")?;
    let original = original?;
    let mut digest = Digest::from_slice(&meta.newest).context("it has no digest")?;
    for number in 1..keys {
        let mut key = Key { public_id: id(number), name: format!("key-{number}"), organisation: organisation(number), ..original.clone() };
        for secret in &mut key.secrets {
            secret.digest = blake3::hash(&number.to_le_bytes()).as_bytes().to_vec().into();
        }
        let id = ResourceId { kind: Kind::Key.as_str().to_owned(), name: id(number) };
        digest.add(&id, revision);
        all.resources.push(Resource { id: Some(id), body: key.encode_to_vec().into(), revision });
    }
    meta.newest = digest.to_bytes().to_vec().into();
    meta.settled = meta.newest.clone();
    // The record of recent changes has the old digests, so it begins anew.
    let floor = meta.change_floor.get_or_insert_default();
    floor.index = meta.applied;
    floor.newest = meta.newest.clone();
    floor.settled = meta.settled.clone();
    let changed =
        [("meta", meta.encode_to_vec()), ("resources", all.encode_to_vec()), ("changes", ChangesSection::default().encode_to_vec())];
    sections.extend(changed.map(|(name, content)| (name.to_owned(), content)));

    let mut body = Vec::new();
    for section in &mut head.sections {
        let content = &sections[&section.name];
        let packed = zstd::bulk::compress(content, 1)?;
        section.stored = packed.len() as u64;
        section.length = content.len() as u64;
        body.extend_from_slice(&packed);
    }
    let head = head.encode_to_vec();
    let mut file = [magic_and_format, &u32::try_from(head.len())?.to_le_bytes(), &head, &body].concat();
    let checksum = blake3::hash(&file);
    file.extend_from_slice(checksum.as_bytes());
    Ok((file, original.public_id))
}
