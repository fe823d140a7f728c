//! The keys of a replica.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message;
use tidegate_proto::v1::{Key, Resource, ResourceId};
use tidegate_proto::{Digest, Kind};

use crate::active_config::auth::{Caller, Keys, Policies};

/// All keys, with the digest that shows whether one is missing.
#[derive(Clone)]
pub(super) struct KeySet {
    pub(super) table: Keys,
    pub(super) digest: Digest,
    /// Revisions of keys that cannot be used. They are part of the agreed state all the same.
    pub(super) unusable: BTreeMap<String, u64>,
}

impl KeySet {
    pub(super) fn put(
        &mut self,
        resource: Resource,
        policies: &mut Policies,
        revoked: &BTreeMap<String, u64>,
        unusable: &mut Vec<(String, String)>,
    ) {
        let Some(id) = resource.id else { return };
        self.remove(&id.name);
        self.digest.add(&id, resource.revision);
        let read = Key::decode(resource.body).map_err(|error| error.to_string()).and_then(|mut key| {
            key.public_id.clone_from(&id.name);
            Caller::of_agreed(&key, resource.revision, policies)
        });
        let mut fault = None;
        match read {
            Ok(mut caller) => {
                // The key was sent in a version from before its revocation.
                caller.disabled |= revoked.get(&id.name).is_some_and(|index| resource.revision < *index);
                if !self.table.put(&Arc::new(caller)) {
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

    pub(super) fn remove(&mut self, name: &str) {
        let known = self.table.by_id(name).map(|caller| caller.revision);
        if let Some(revision) = known.or_else(|| self.unusable.remove(name)) {
            self.digest.remove(&ResourceId { kind: Kind::Key.as_str().to_owned(), name: name.to_owned() }, revision);
            self.table.remove(name);
        }
    }
}
