//! The table of API keys, indexed by digest for requests and by ID for updates.
//!
//! A [`Keys`] is immutable, so a reader takes one pointer and no lock. It is cut into 256 shards that a new version shares with the old
//! one: changing a key copies a 256th of the pointers, never the keys. Both indices hold the same `Arc`s; a key costs its own memory
//! plus two pointers in tables that are on average two thirds full.

use std::sync::Arc;

use hashbrown::HashTable;
use secrecy::SecretString;
use tidegate_proto::v1::DirectoryEntry;

use super::{AuthFailure, Digester, People, Person, Principal};
use crate::active_config::hash;
use crate::config::{Defaults, KeyConfig};

/// All keys of one moment.
#[derive(Clone)]
pub(crate) struct Keys {
    digester: Digester,
    /// By first secret, which is the only one unless a key is being rotated.
    by_first: Shards,
    by_second: Shards,
    by_id: Shards,
    anonymous: Option<Arc<Principal>>,
    /// They change together with their keys.
    people: People,
}

type Shards = Box<[Arc<HashTable<Arc<Principal>>>]>;

impl Keys {
    /// No keys.
    pub(crate) fn empty(pepper: Option<&SecretString>) -> Self {
        let shards = || (0..SHARDS).map(|_| Arc::default()).collect();
        Self {
            digester: Digester::new(pepper),
            by_first: shards(),
            by_second: shards(),
            by_id: shards(),
            anonymous: None,
            people: People::default(),
        }
    }

    /// As this one, but without a single key.
    pub(crate) fn without_keys(&self) -> Self {
        Self { digester: self.digester.clone(), anonymous: self.anonymous.clone(), ..Self::empty(None) }
    }

    /// The keys of a configuration file.
    pub(crate) fn of_config(keys: &[KeyConfig], pepper: Option<&SecretString>, defaults: &Defaults) -> Self {
        let mut table = Self::empty(pepper);
        table.set_anonymous(defaults);
        let mut previous: Option<Arc<Principal>> = None;
        for key in keys {
            let principal = Arc::new(Principal::of_config(key, previous.as_deref()));
            table.put(&principal);
            previous = Some(principal);
        }
        table
    }

    /// Sets whether clients without a key are served, as the defaults say.
    pub(crate) fn set_anonymous(&mut self, defaults: &Defaults) {
        self.anonymous = defaults.anonymous.then(|| Arc::new(Principal::anonymous()));
    }

    /// Adds or replaces a key. False when a secret of this key belongs to another one; the earlier version of this key is then gone too.
    pub(crate) fn put(&mut self, principal: &Arc<Principal>) -> bool {
        principal.note_use(self.by_id(&principal.public_id).map_or(0, |earlier| earlier.used_at()));
        self.remove(&principal.public_id);
        if principal.secrets().any(|secret| self.by_digest(&secret.digest).is_some()) {
            return false;
        }
        insert(&mut self.by_first, principal, first_hash);
        if principal.second.is_some() {
            insert(&mut self.by_second, principal, second_hash);
        }
        insert(&mut self.by_id, principal, id_hash);
        true
    }

    /// Takes over from an earlier table when its keys were last used.
    pub(crate) fn keep_last_use(&self, earlier: &Self) {
        for used in earlier.iter().filter(|key| key.used_at() > 0) {
            self.by_id(&used.public_id).inspect(|key| key.note_use(used.used_at()));
        }
    }

    /// Takes a key out, if it is there.
    pub(crate) fn remove(&mut self, id: &str) {
        let Some(principal) = self.by_id(id).cloned() else { return };
        take(&mut self.by_first, &principal, first_hash);
        if principal.second.is_some() {
            take(&mut self.by_second, &principal, second_hash);
        }
        take(&mut self.by_id, &principal, id_hash);
    }

    /// Adds or replaces a person, also in their keys.
    pub(crate) fn put_person(&mut self, person: &Person) {
        let person = self.people.set(person);
        for id in &person.record.keys {
            if let Some(key) = self.by_id(id).filter(|key| key.person.as_ref().is_some_and(|own| own.id == person.id)) {
                self.put(&Arc::new(key.with_person(Some(Arc::clone(&person)))));
            }
        }
    }

    /// Sets or removes an entry of a directory, also in the keys of its person.
    pub(crate) fn put_listing(&mut self, name: &str, entry: Option<DirectoryEntry>) {
        for person in self.people.set_listing(name, entry) {
            self.put_person(&person);
        }
    }

    pub(crate) fn remove_person(&mut self, id: &str) {
        self.people.remove(id);
    }

    pub(crate) fn people(&self) -> &People {
        &self.people
    }

    fn by_digest(&self, digest: &[u8; 32]) -> Option<&Arc<Principal>> {
        let hash = hash_of(digest);
        let shard = shard_of(hash);
        let first = self.by_first[shard].find(hash, |principal| principal.first.is(digest));
        first.or_else(|| self.by_second[shard].find(hash, |principal| principal.second.as_ref().is_some_and(|second| second.is(digest))))
    }

    /// The key of this id.
    pub(crate) fn by_id(&self, id: &str) -> Option<&Arc<Principal>> {
        let hash = hash_of_id(id);
        self.by_id[shard_of(hash)].find(hash, |principal| *principal.public_id == *id)
    }

    /// The key of this id if it may be used now, for work that it has begun earlier. The empty id is that of anonymous clients.
    pub(crate) fn usable(&self, id: &str, unix_now: u64) -> Result<Arc<Principal>, AuthFailure> {
        match if id.is_empty() { self.anonymous.as_ref() } else { self.by_id(id) } {
            None => Err(AuthFailure::Unknown),
            Some(principal) if principal.disabled => Err(AuthFailure::Disabled),
            Some(principal) if principal.expires_at != 0 && principal.expires_at <= unix_now => Err(AuthFailure::Expired),
            Some(principal) => Ok(Arc::clone(principal)),
        }
    }

    /// Every key, in no order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Principal>> {
        self.by_id.iter().flat_map(|shard| shard.iter())
    }

    /// The keys that `other` lacks, or has in another version. It reads only the shards that the two do not share.
    pub(crate) fn not_in<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Arc<Principal>> {
        let changed = self.by_id.iter().zip(&other.by_id).filter(|(ours, theirs)| !Arc::ptr_eq(ours, theirs));
        changed.flat_map(|(ours, _)| ours.iter()).filter(|key| !other.by_id(&key.public_id).is_some_and(|same| Arc::ptr_eq(key, same)))
    }

    /// How many keys there are.
    pub(crate) fn len(&self) -> usize {
        self.by_id.iter().map(|shard| shard.len()).sum()
    }

    /// The key that has this secret, in whatever state, and the secret's digest.
    #[inline]
    pub(crate) fn by_secret(&self, secret: &[u8]) -> Option<(&Arc<Principal>, [u8; 32])> {
        let find = |digest| Some((self.by_digest(&digest)?, digest));
        find(self.digester.digest(secret)).or_else(|| find(imported_digest(secret)?))
    }

    /// See [`Principal::has_secret`]. `None` unless it is an API key.
    pub(crate) fn fingerprint(&self, secret: &[u8]) -> Option<u64> {
        self.by_secret(secret).map(|(_, digest)| super::fingerprint_of(&digest))
    }

    /// Finds the principal of a request that has this credential.
    pub(crate) fn authenticate(&self, credential: Option<&[u8]>, unix_now: u64) -> Result<Arc<Principal>, AuthFailure> {
        let Some(secret) = credential else {
            return self.anonymous.clone().ok_or(AuthFailure::Missing);
        };
        let (principal, digest) = self.by_secret(secret).ok_or(AuthFailure::Unknown)?;
        if principal.disabled {
            return Err(AuthFailure::Disabled);
        }
        let ended = |at: u64| at != 0 && at <= unix_now;
        if ended(principal.expires_at) || principal.secret(&digest).is_none_or(|secret| ended(secret.expires_at)) {
            return Err(AuthFailure::Expired);
        }
        Ok(Arc::clone(principal))
    }
}

/// The digest by which LiteLLM knows a key. Its keys all have this prefix.
#[cold]
fn imported_digest(key: &[u8]) -> Option<[u8; 32]> {
    key.starts_with(b"sk-").then(|| aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, key).as_ref().try_into().ok())?
}

fn insert(shards: &mut Shards, principal: &Arc<Principal>, hash: fn(&Principal) -> u64) {
    let at = hash(principal);
    Arc::make_mut(&mut shards[shard_of(at)]).insert_unique(at, Arc::clone(principal), |other| hash(other));
}

fn take(shards: &mut Shards, principal: &Arc<Principal>, hash: fn(&Principal) -> u64) {
    let at = hash(principal);
    if let Ok(entry) = Arc::make_mut(&mut shards[shard_of(at)]).find_entry(at, |other| Arc::ptr_eq(other, principal)) {
        entry.remove();
    }
}

fn first_hash(principal: &Principal) -> u64 {
    hash_of(&principal.first.digest)
}

fn second_hash(principal: &Principal) -> u64 {
    principal.second.as_ref().map_or(0, |second| hash_of(&second.digest))
}

fn id_hash(principal: &Principal) -> u64 {
    hash_of_id(&principal.public_id)
}

/// A digest of 256 random bits is its own hash.
fn hash_of(digest: &[u8; 32]) -> u64 {
    let mut first = [0; 8];
    first.copy_from_slice(&digest[..8]);
    u64::from_le_bytes(first)
}

fn hash_of_id(id: &str) -> u64 {
    hash::of(&[id.as_bytes()])
}

/// The table uses the lowest and the highest bits of a hash; these are neither, as a shard has less than 2^32 places.
fn shard_of(hash: u64) -> usize {
    (hash >> 40) as usize % SHARDS
}

/// Copying a shard of 100,000 keys takes about a microsecond; copying the list of shards, less.
const SHARDS: usize = 256;

#[cfg(test)]
mod tests;
