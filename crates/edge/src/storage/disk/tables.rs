//! The tables of the store on disk, and its eviction: when it is full, the owner that holds the most loses its values, as in memory.
//!
//! Writing or renewing a value counts as a use. Reading does not, so that a read needs no commit.

use std::time::Duration;

use redb::{Database, Error, ReadTransaction, ReadableTable, Table, TableDefinition, WriteTransaction};

use crate::storage::{Kind, Name, Owner};

/// The tables within one transaction.
pub(super) struct Tables<'t> {
    values: Table<'t, &'static Name, &'static [u8]>,
    entries: Table<'t, &'static Name, Row>,
    order: Table<'t, (&'static Name, u8, u64), &'static Name>,
    expiry: Table<'t, (u64, &'static Name), ()>,
    shares: Table<'t, &'static Name, u64>,
    by_size: Table<'t, (u64, &'static Name), ()>,
    /// The bytes of all shares.
    used: u64,
    /// Counts writes.
    uses: u64,
    capacity: u64,
    now_ms: u64,
    is_changed: bool,
}

/// What is known of a value.
#[derive(Clone, Copy)]
struct Entry {
    owner: Name,
    kind: u8,
    used: u64,
    expires_ms: u64,
    bytes: u64,
}

/// The fields of an [`Entry`].
type Row = (&'static Name, u8, u64, u64, u64);

/// Creates the tables of a new file, and rejects a file of a newer format.
pub(super) fn initialize(database: &Database) -> Result<(), Error> {
    let transaction = begin(database)?;
    let format = transaction.open_table(HEAD)?.get("format")?.map(|format| format.value());
    match format {
        Some(FORMAT) => Ok(transaction.abort()?),
        Some(other) => Err(std::io::Error::other(format!("it has format {other}, and this version reads format {FORMAT}")).into()),
        None => {
            transaction.open_table(HEAD)?.insert("format", FORMAT)?;
            drop(Tables::open(&transaction, 0, 0)?);
            Ok(transaction.commit()?)
        }
    }
}

/// A value, unless it has expired.
pub(super) fn read(transaction: &ReadTransaction, name: &Name, now_ms: u64) -> Result<Option<Vec<u8>>, Error> {
    unexpired(&transaction.open_table(ENTRIES)?, &transaction.open_table(VALUES)?, name, now_ms)
}

/// Runs `work` in one transaction, which is on the disk when this returns.
pub(super) fn change<T>(
    database: &Database,
    capacity: u64,
    now_ms: u64,
    work: impl FnOnce(&mut Tables<'_>) -> Result<T, Error>,
) -> Result<T, Error> {
    let transaction = begin(database)?;
    let mut tables = Tables::open(&transaction, capacity, now_ms)?;
    let result = work(&mut tables)?;
    let is_changed = tables.is_changed;
    let totals = [("used", tables.used), ("uses", tables.uses)];
    drop(tables);
    if !is_changed {
        transaction.abort()?;
        return Ok(result);
    }
    for (key, value) in totals {
        transaction.open_table(HEAD)?.insert(key, value)?;
    }
    transaction.commit()?;
    Ok(result)
}

impl<'t> Tables<'t> {
    fn open(transaction: &'t WriteTransaction, capacity: u64, now_ms: u64) -> Result<Self, Error> {
        let head = transaction.open_table(HEAD)?;
        let total = |key: &str| head.get(key).map(|total| total.map_or(0, |total| total.value()));
        Ok(Self {
            values: transaction.open_table(VALUES)?,
            entries: transaction.open_table(ENTRIES)?,
            order: transaction.open_table(ORDER)?,
            expiry: transaction.open_table(EXPIRY)?,
            shares: transaction.open_table(SHARES)?,
            by_size: transaction.open_table(BY_SIZE)?,
            used: total("used")?,
            uses: total("uses")?,
            capacity,
            now_ms,
            is_changed: false,
        })
    }

    pub(super) fn get(&self, name: &Name) -> Result<Option<Vec<u8>>, Error> {
        unexpired(&self.entries, &self.values, name, self.now_ms)
    }

    pub(super) fn contains(&self, name: &Name) -> Result<bool, Error> {
        Ok(entry(&self.entries, name)?.is_some_and(|entry| entry.expires_ms > self.now_ms))
    }

    /// Returns the kinds of the values that were evicted. The new value is not kept if it does not fit into its owner's share.
    pub(super) fn put(&mut self, name: &Name, owner: Owner, value: &[u8], ttl: Duration) -> Result<Vec<Kind>, Error> {
        self.remove(name)?;
        // redb gives a large value a power of two of pages.
        let bytes = (value.len() as u64 + PAGE_HEAD_BYTES).next_power_of_two() + ENTRY_BYTES;
        let mut evicted = Vec::new();
        if bytes > self.capacity {
            return Ok(evicted);
        }
        self.values.insert(name, value)?;
        self.index(name, Entry { owner: owner.name, kind: owner.kind as u8, used: 0, expires_ms: 0, bytes }, ttl)?;
        while self.used > self.capacity {
            if self.remove_expired(1)? == 0 {
                let Some(victim) = self.victim()? else { break };
                evicted.extend(self.remove(&victim)?.and_then(|entry| Kind::of_code(entry.kind)));
            }
        }
        Ok(evicted)
    }

    /// Gives a value a new expiry. False if there is no such value.
    pub(super) fn renew(&mut self, name: &Name, ttl: Duration) -> Result<bool, Error> {
        let Some(entry) = entry(&self.entries, name)?.filter(|entry| entry.expires_ms > self.now_ms) else { return Ok(false) };
        self.unindex(name, entry)?;
        self.index(name, entry, ttl).map(|()| true)
    }

    /// False if there was no such value.
    pub(super) fn delete(&mut self, name: &Name) -> Result<bool, Error> {
        Ok(self.remove(name)?.is_some_and(|entry| entry.expires_ms > self.now_ms))
    }

    /// Removes up to `most` expired values, and returns their number.
    pub(super) fn remove_expired(&mut self, most: usize) -> Result<usize, Error> {
        for count in 0..most {
            let first = self.expiry.first()?.map(|(key, _)| (key.value().0, *key.value().1));
            let Some((_, name)) = first.filter(|(expires_ms, _)| *expires_ms <= self.now_ms) else { return Ok(count) };
            self.remove(&name)?;
        }
        Ok(most)
    }

    /// The first value in the order of eviction of the owner that holds the most.
    fn victim(&self) -> Result<Option<Name>, Error> {
        let mut largest = None;
        for share in self.by_size.iter()?.rev().take(2) {
            let (key, _) = share?;
            let (bytes, owner) = key.value();
            // All workspaces need the known tools, so a quarter of the store is theirs however many workspaces there are.
            let reserved = if *owner == Owner::MCP_TOOLS.name { self.capacity / 4 } else { 0 };
            largest = largest.max(Some((bytes.saturating_sub(reserved), *owner)));
        }
        let Some((_, owner)) = largest else { return Ok(None) };
        let first = self.order.range((&owner, 0, 0)..)?.next().transpose()?;
        Ok(first.map(|(_, name)| *name.value()))
    }

    fn remove(&mut self, name: &Name) -> Result<Option<Entry>, Error> {
        let Some(entry) = entry(&self.entries, name)? else { return Ok(None) };
        self.values.remove(name)?;
        self.unindex(name, entry).map(|()| Some(entry))
    }

    /// Enters a value as the most recently used one.
    fn index(&mut self, name: &Name, Entry { owner, kind, bytes, .. }: Entry, ttl: Duration) -> Result<(), Error> {
        let expires_ms = self.now_ms.saturating_add(u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX));
        self.uses += 1;
        self.used += bytes;
        self.entries.insert(name, (&owner, kind, self.uses, expires_ms, bytes))?;
        self.order.insert((&owner, kind, self.uses), name)?;
        self.expiry.insert((expires_ms, name), ())?;
        self.change_share(&owner, |share| share + bytes)
    }

    fn unindex(&mut self, name: &Name, Entry { owner, kind, used, expires_ms, bytes }: Entry) -> Result<(), Error> {
        self.used -= bytes;
        self.entries.remove(name)?;
        self.order.remove((&owner, kind, used))?;
        self.expiry.remove((expires_ms, name))?;
        self.change_share(&owner, |share| share - bytes)
    }

    fn change_share(&mut self, owner: &Name, change: impl FnOnce(u64) -> u64) -> Result<(), Error> {
        self.is_changed = true;
        let before = self.shares.remove(owner)?.map_or(0, |bytes| bytes.value());
        self.by_size.remove((before, owner))?;
        let after = change(before);
        if after > 0 {
            self.shares.insert(owner, after)?;
            self.by_size.insert((after, owner), ())?;
        }
        Ok(())
    }
}

fn begin(database: &Database) -> Result<WriteTransaction, Error> {
    let mut transaction = database.begin_write()?;
    // Otherwise the start after a crash reads the whole file.
    transaction.set_quick_repair(true);
    Ok(transaction)
}

fn entry(entries: &impl ReadableTable<&'static Name, Row>, name: &Name) -> Result<Option<Entry>, Error> {
    Ok(entries.get(name)?.map(|row| {
        let (owner, kind, used, expires_ms, bytes) = row.value();
        Entry { owner: *owner, kind, used, expires_ms, bytes }
    }))
}

fn unexpired(
    entries: &impl ReadableTable<&'static Name, Row>,
    values: &impl ReadableTable<&'static Name, &'static [u8]>,
    name: &Name,
    now_ms: u64,
) -> Result<Option<Vec<u8>>, Error> {
    if entry(entries, name)?.is_none_or(|entry| entry.expires_ms <= now_ms) {
        return Ok(None);
    }
    Ok(values.get(name)?.map(|value| value.value().to_vec()))
}

/// `format`, and the totals `used` and `uses`.
const HEAD: TableDefinition<'_, &str, u64> = TableDefinition::new("head");
const VALUES: TableDefinition<'_, &Name, &[u8]> = TableDefinition::new("values");
const ENTRIES: TableDefinition<'_, &Name, Row> = TableDefinition::new("entries");
/// The values of each owner in the order of eviction: by kind, and then the least recently used.
const ORDER: TableDefinition<'_, (&Name, u8, u64), &Name> = TableDefinition::new("order");
const EXPIRY: TableDefinition<'_, (u64, &Name), ()> = TableDefinition::new("expiry");
/// The bytes of each owner.
const SHARES: TableDefinition<'_, &Name, u64> = TableDefinition::new("shares");
const BY_SIZE: TableDefinition<'_, (u64, &Name), ()> = TableDefinition::new("by_size");

/// Grows when an older reader would misread the file.
const FORMAT: u64 = 1;
const PAGE_HEAD_BYTES: u64 = 64;
/// What the other tables need for a value, in pages that are half full.
const ENTRY_BYTES: u64 = 512;
