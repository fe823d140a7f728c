//! The store in an edge's memory. When it is full, the owner that holds the most loses its values, so nobody loses a fair share to another.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use bytes::Bytes;
use tokio::time::Instant;

use super::{Kind, Name, Owner};

pub(super) struct Memory {
    capacity: u64,
    used: u64,
    entries: HashMap<Name, Entry>,
    shares: HashMap<Name, Share>,
    /// The owners by the bytes that count against them.
    by_size: BTreeSet<(u64, Name)>,
    by_expiry: BTreeSet<(Instant, Name)>,
    /// Counts reads and writes.
    uses: u64,
}

struct Entry {
    value: Bytes,
    owner: Owner,
    expires: Instant,
    used: u64,
}

#[derive(Default)]
struct Share {
    bytes: u64,
    /// In the order of eviction: by kind, and then the least recently used.
    values: BTreeMap<(Kind, u64), Name>,
}

impl Memory {
    pub(super) fn new(capacity: u64) -> Self {
        let entries = HashMap::new();
        let shares = HashMap::new();
        Self { capacity, used: 0, entries, shares, by_size: BTreeSet::new(), by_expiry: BTreeSet::new(), uses: 0 }
    }

    /// With `expires`, the value also gets this new expiry.
    pub(super) fn get(&mut self, name: &Name, now: Instant, expires: Option<Instant>) -> Option<Bytes> {
        // Without a new expiry, only the order of eviction changes.
        if let Some(entry) = self.entries.get_mut(name).filter(|entry| expires.is_none() && entry.expires > now) {
            let values = &mut self.shares.get_mut(&entry.owner.name)?.values;
            let kind = entry.owner.kind;
            self.uses += 1;
            values.remove(&(kind, std::mem::replace(&mut entry.used, self.uses)));
            values.insert((kind, self.uses), *name);
            return Some(entry.value.clone());
        }
        let entry = self.remove(name).filter(|entry| entry.expires > now)?;
        self.insert(*name, entry.owner, entry.value.clone(), expires.unwrap_or(entry.expires));
        Some(entry.value)
    }

    /// Returns the kinds of the values that were evicted; `None` if the new value does not fit into its owner's share.
    pub(super) fn put(&mut self, name: Name, owner: Owner, value: Bytes, now: Instant, expires: Instant) -> Option<Vec<Kind>> {
        self.remove(&name);
        while let Some((_, expired)) = self.by_expiry.first().copied().filter(|(expires, _)| *expires <= now) {
            self.remove(&expired);
        }
        if weight(&value) > self.capacity {
            return None;
        }
        self.insert(name, owner, value, expires);
        let mut evicted = Vec::new();
        while self.used > self.capacity {
            let (_, largest) = self.by_size.last()?;
            let victim = *self.shares.get(largest)?.values.first_key_value()?.1;
            evicted.push(self.remove(&victim)?.owner.kind);
        }
        Some(evicted)
    }

    pub(super) fn contains(&self, name: &Name) -> bool {
        self.entries.contains_key(name)
    }

    pub(super) fn delete(&mut self, name: &Name) -> bool {
        self.remove(name).is_some()
    }

    fn insert(&mut self, name: Name, owner: Owner, value: Bytes, expires: Instant) {
        self.uses += 1;
        let bytes = weight(&value);
        let used = self.uses;
        self.used += bytes;
        self.change_share(owner, |share| {
            share.bytes += bytes;
            share.values.insert((owner.kind, used), name);
        });
        self.by_expiry.insert((expires, name));
        self.entries.insert(name, Entry { value, owner, expires, used });
    }

    fn remove(&mut self, name: &Name) -> Option<Entry> {
        let entry = self.entries.remove(name)?;
        let bytes = weight(&entry.value);
        self.used -= bytes;
        self.change_share(entry.owner, |share| {
            share.bytes -= bytes;
            share.values.remove(&(entry.owner.kind, entry.used));
        });
        self.by_expiry.remove(&(entry.expires, *name));
        Some(entry)
    }

    fn change_share(&mut self, owner: Owner, change: impl FnOnce(&mut Share)) {
        // All workspaces need the known tools, so a quarter of the store is theirs however many workspaces there are.
        let reserved = if owner.kind == Kind::McpTools { self.capacity / 4 } else { 0 };
        let share = self.shares.entry(owner.name).or_default();
        self.by_size.remove(&(share.bytes.saturating_sub(reserved), owner.name));
        change(share);
        if share.values.is_empty() {
            self.shares.remove(&owner.name);
        } else {
            self.by_size.insert((share.bytes.saturating_sub(reserved), owner.name));
        }
    }
}

fn weight(value: &Bytes) -> u64 {
    value.len() as u64 + ENTRY_BYTES
}

/// What the tables need for a value besides its bytes.
const ENTRY_BYTES: u64 = 384;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn an_owner_that_fills_the_store_evicts_only_its_own_values_and_its_cache_first() {
        let mut memory = Memory::new(20_000);
        let now = Instant::now();
        let mut put =
            |name: u8, owner: Owner, bytes| memory.put([name; 32], owner, vec![0; bytes].into(), now, now + Duration::from_secs(1));
        let of = |name: u8, kind| Owner { name: [name; 32], kind };
        put(0, Owner::MCP_TOOLS, 4_000);
        put(1, of(1, Kind::Response), 3_000);
        put(2, of(2, Kind::Response), 1_000);
        put(3, of(2, Kind::Cache), 1_000);
        let evicted: Vec<Kind> = (4..100).flat_map(|name| put(name, of(2, Kind::Response), 1_000).unwrap()).collect();
        assert_eq!(evicted[..2], [Kind::Cache, Kind::Response]);
        assert_eq!(put(100, of(2, Kind::Response), 20_000), None);
        assert_eq!([0, 1, 2, 99].map(|name| memory.contains(&[name; 32])), [true, true, false, true]);
        assert!(memory.used <= 20_000);
    }

    #[test]
    fn a_value_expires_unless_it_is_renewed() {
        let mut memory = Memory::new(20_000);
        let now = Instant::now();
        let at = |seconds| now + Duration::from_secs(seconds);
        for name in [1, 2] {
            memory.put([name; 32], Owner::MCP_TOOLS, Bytes::new(), now, at(10));
        }
        memory.get(&[1; 32], at(5), Some(at(15)));
        assert_eq!([1, 2].map(|name| memory.get(&[name; 32], at(12), None).is_some()), [true, false]);
    }
}
