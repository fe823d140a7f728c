//! The keys and people of a replica. They change without a new configuration, and also while one is rejected.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message;
use tidegate_identity::PersonId;
use tidegate_proto::v1::{self, Key, Resource, ResourceId};
use tidegate_proto::{Digest, Kind};

use crate::active_config::auth::{Keys, Person, Policies, Principal};

/// All keys, with the digest that shows whether one is missing.
#[derive(Clone)]
pub(super) struct KeySet {
    pub(super) table: Keys,
    pub(super) digest: Digest,
    /// Revisions of keys that cannot be used. They are part of the agreed state all the same.
    pub(super) unusable: BTreeMap<String, u64>,
    /// The entries of directories and the final records, as they were received.
    pub(super) internal: InternalResources,
}

/// By kind and name.
pub(crate) type InternalResources = imbl::OrdMap<(Kind, String), Resource>;

impl KeySet {
    pub(super) fn new(table: Keys) -> Self {
        Self { table, digest: Digest::default(), unusable: BTreeMap::new(), internal: InternalResources::new() }
    }

    pub(super) fn put(
        &mut self,
        resource: Resource,
        policies: &mut Policies,
        revoked: &BTreeMap<String, u64>,
        unusable: &mut Vec<(String, String)>,
    ) {
        let Some(id) = resource.id.clone() else { return };
        let used_at = self.table.by_id(&id.name).map_or(0, |earlier| earlier.used_at());
        self.remove(&id);
        self.digest.add(&id, resource.revision);
        if let Some(kind) = internal_kind(&id) {
            if kind == Kind::DirectoryEntry {
                // An entry that cannot be read is inactive.
                self.table.put_listing(&id.name, Some(v1::DirectoryEntry::decode(resource.body.clone()).unwrap_or_default()));
            }
            self.internal.insert((kind, id.name), resource);
            return;
        }
        if id.kind == Kind::Person.as_str() {
            // What cannot be read gives no access.
            let record = v1::Person::decode(resource.body).unwrap_or_else(|_| v1::Person { disabled: true, ..v1::Person::default() });
            if let Some(id) = PersonId::parse(&id.name) {
                self.table.put_person(&Person::new(id, record, resource.revision));
            }
            return;
        }
        let read = Key::decode(resource.body).map_err(|error| error.to_string()).and_then(|mut key| {
            key.public_id.clone_from(&id.name);
            Principal::of_agreed(&key, resource.revision, policies, self.table.people())
        });
        let mut fault = None;
        match read {
            Ok(mut principal) => {
                principal.note_use(used_at);
                // The key was sent in a version from before its revocation.
                principal.disabled |= revoked.get(&id.name).is_some_and(|index| resource.revision < *index);
                if !self.table.put(&Arc::new(principal)) {
                    fault = Some("another key has the same secret".to_owned());
                }
            }
            Err(reason) => fault = Some(reason),
        }
        if let Some(reason) = fault {
            self.unusable.insert(id.name.clone(), resource.revision);
            unusable.push((id.name, reason));
        }
    }

    pub(super) fn remove(&mut self, id: &ResourceId) {
        let revision = if let Some(kind) = internal_kind(id) {
            if kind == Kind::DirectoryEntry {
                self.table.put_listing(&id.name, None);
            }
            self.internal.remove(&(kind, id.name.clone())).map(|known| known.revision)
        } else if id.kind == Kind::Person.as_str() {
            let known = self.table.people().get(&id.name).map(|person| person.revision).filter(|revision| *revision != 0);
            self.table.remove_person(&id.name);
            known
        } else {
            let known = self.table.by_id(&id.name).map(|principal| principal.revision);
            self.table.remove(&id.name);
            known.or_else(|| self.unusable.remove(&id.name))
        };
        if let Some(revision) = revision {
            self.digest.remove(id, revision);
        }
    }

    /// Disables a person ahead of the change at `index` that does so. The digest stays. Returns whether that changed anything.
    pub(super) fn disable_person(&mut self, name: &str, index: u64) -> bool {
        let Some(id) = PersonId::parse(name) else { return false };
        let (record, revision) = self.table.people().get(name).map(|known| (known.record.clone(), known.revision)).unwrap_or_default();
        let is_news = revision < index && !record.disabled;
        if is_news {
            self.table.put_person(&Person::new(id, v1::Person { disabled: true, ..record }, revision));
        }
        is_news
    }
}

fn internal_kind(id: &ResourceId) -> Option<Kind> {
    id.kind.parse().ok().filter(|kind: &Kind| kind.is_internal())
}
