//! The store of 0.6.0: one redb table with the pairs of a dump in format 1.
//!
//! The database is derived from that file at the first start. Until the upgrade is finalized, the file then follows the database's log, so that
//! a rollback loses nothing. It answers no question.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use prost::Message;
use redb::{Database, ReadableDatabase, ReadableTable, ReadableTableMetadata, TableDefinition};
use tidegate_consensus::ReservedFile;
use tidegate_history::totals::keys::{Format, List};
use tidegate_history::totals::{Records, Totals};
use tidegate_ledger::{Facet, Period, Row, UsageTotals};
use tidegate_proto::v1::{UsageBatch, UsageErasure, UsageRows, UsageSource, UsageStoreHead};
use tidegate_proto::{RowList, totals_in, write_totals};

use super::dump;
use super::files::Files;
use super::layout::{self, HEAD};

pub(super) struct RollbackFile {
    database: Database,
    head: UsageStoreHead,
    /// It has the batches of the database's log up to this one.
    followed: u64,
    /// It lacks an import from Redis. Those are rare, so the next upkeep makes the whole file anew.
    lacks_import: bool,
}

/// One transaction. `records` are those of the database, which has every batch that the file gets.
struct Change<'a> {
    table: redb::Table<'a, &'static [u8], &'static [u8]>,
    head: UsageStoreHead,
    records: Records<'a>,
}

/// Derives the database from the file, if 0.6.0 was the last to write that.
pub(super) fn migrate(files: &Files) -> io::Result<()> {
    if !files.format_1().exists() {
        return Ok(());
    }
    let database = open_database(&files.format_1())?;
    let Some(head) = read_head(&database)?.filter(|head| head.database_id == 0) else { return Ok(()) };
    require_room(files, head.bytes)?;

    let table = database.begin_read().map_err(failed)?.open_table(TABLE).map_err(failed)?;
    let rows = table.len().map_err(failed)?;
    tracing::info!(rows, "migrating the usage totals; reports wait for this, and edges keep their usage");
    let mut logged = Instant::now();
    let pairs = table.iter().map_err(failed)?.zip(0_u64..).map(|(pair, done)| {
        if done.is_multiple_of(10_000) && logged.elapsed() >= LOG_EVERY {
            logged = Instant::now();
            tracing::info!(percent = done * 100 / rows, "migrating the usage totals");
        }
        pair.map(|(key, value)| (key.value().to_vec(), value.value().to_vec())).map_err(failed)
    });
    let totals = files.incoming()?;
    let database_id = fastrand::u64(1..);
    dump::import(pairs, &totals)?;
    totals.write(|writer| {
        writer.head.database_id = database_id;
        Ok(())
    })?;
    files.use_incoming(totals)?;

    let transaction = begin_write(&database)?;
    let head = UsageStoreHead { database_id, ..head };
    transaction.open_table(TABLE).map_err(failed)?.insert(HEAD, head.encode_to_vec().as_slice()).map_err(failed)?;
    transaction.commit().map_err(failed)?;
    tracing::info!("the usage totals are migrated");
    Ok(())
}

impl RollbackFile {
    /// Makes the file anew if it does not follow these totals, as after a restore.
    pub(super) fn open(files: &Files, totals: &Totals) -> io::Result<Self> {
        if files.format_1().exists() {
            let database = open_database(&files.format_1())?;
            if let Some(head) = read_head(&database)?.filter(|head| head.database_id == totals.head().database_id) {
                return Ok(Self { database, head, followed: totals.head().trimmed, lacks_import: false });
            }
        }
        Self::create(files, totals)
    }

    fn create(files: &Files, totals: &Totals) -> io::Result<Self> {
        let path = files.incoming_format_1();
        File::create(&path)?;
        let mut file = Self { database: open_database(&path)?, head: UsageStoreHead::default(), followed: 0, lacks_import: false };
        file.followed = totals.read(|reader| {
            file.change(reader.records(), |change| {
                dump::export(reader, Format::V1, &mut |key, value| change.put(key, value))?;
                change.head = UsageStoreHead { format: Format::V1 as u32, bytes: change.head.bytes, ..reader.head };
                Ok(reader.head.last)
            })
        })?;
        tidegate_durable::rename(&path, &files.format_1())?;
        Ok(file)
    }

    /// The space that 0.6.0 would count for it: pages of a B-tree are at least half full.
    pub(super) fn size(&self) -> u64 {
        self.head.bytes.saturating_mul(2)
    }

    /// Appends the batches that it lacks to its log, durably.
    pub(super) fn follow(&mut self, totals: &Totals) -> io::Result<()> {
        totals.read(|reader| {
            let indices = self.followed + 1..=reader.head.last;
            if indices.is_empty() && self.head.seeded == reader.head.seeded {
                return Ok(());
            }
            let mut lacks_import = false;
            self.change(reader.records(), |change| {
                change.head.seeded = reader.head.seeded;
                for index in indices {
                    lacks_import |= !change.add(&layout::batch(reader.records(), index)?)?;
                }
                Ok(())
            })?;
            self.lacks_import |= lacks_import;
            self.followed = reader.head.last;
            Ok(())
        })
    }

    /// Flushes its log, and deletes what the database has deleted. Sets `has_more` if that takes another round.
    pub(super) fn maintain(mut self, files: &Files, totals: &Totals, has_more: &mut bool) -> io::Result<Self> {
        if self.lacks_import {
            drop(self);
            return Self::create(files, totals);
        }
        totals.read(|reader| {
            self.change(reader.records(), |change| {
                change.head.first_hour = reader.head.first_hour;
                change.head.first_day = reader.head.first_day;
                change.flush()?;
                change.trim()?;
                *has_more = change.expire()?;
                Ok(())
            })
        })?;
        Ok(self)
    }

    fn change<T>(&mut self, records: Records<'_>, work: impl FnOnce(&mut Change<'_>) -> io::Result<T>) -> io::Result<T> {
        let transaction = begin_write(&self.database)?;
        let mut change = Change { table: transaction.open_table(TABLE).map_err(failed)?, head: self.head, records };
        let done = work(&mut change)?;
        let head = change.head;
        change.table.insert(HEAD, head.encode_to_vec().as_slice()).map_err(failed)?;
        drop(change);
        transaction.commit().map_err(failed)?;
        self.head = head;
        Ok(done)
    }
}

impl Change<'_> {
    /// False if the batch is left out, because it has an import.
    fn add(&mut self, batch: &UsageBatch) -> io::Result<bool> {
        let source_key = layout::source_key(&batch.source);
        let mut source = self.get(&source_key)?.unwrap_or_else(|| UsageSource { id: batch.source.clone(), ..UsageSource::default() });
        if !source.stored.get_or_insert_default().insert(batch.sequence) {
            return Ok(true);
        }
        let rows = UsageRows::visit(&UsageRows::decompress(&batch.rows)?, |_, _| Ok(()))?;
        if !rows.imported.is_empty() {
            return Ok(false);
        }
        self.put(&source_key, &source.encode_to_vec())?;
        self.head.last += 1;
        self.head.log_bytes += batch.encoded_len() as u64;
        self.put(&layout::log_key(self.head.last), &batch.encode_to_vec())?;

        let erasures = rows.erasures.iter().map(|erasure| layout::erasure_key(&erasure.user_digest, erasure.organisation.as_deref()));
        let names = rows.revoked_keys.iter().map(|key| layout::name_key(&key.id));
        for key in batch.edge.iter().map(layout::edge_key).chain(names).chain(erasures) {
            if let Some(value) = self.records.value(&key)? {
                self.put(&key, &value)?;
            }
        }
        for erasure in &rows.erasures {
            self.erase(erasure)?;
        }
        Ok(true)
    }

    /// Unflushed rows need nothing: a flush leaves out those that are erased.
    fn erase(&mut self, erasure: &UsageErasure) -> io::Result<()> {
        let mut erased = Vec::new();
        let days = [0, erasure.last_day.saturating_add(1)].map(|day| List::Users.start(day));
        for pair in self.table.range(days[0].as_slice()..days[1].as_slice()).map_err(failed)? {
            let key = pair.map_err(failed)?.0;
            let (_, names) = List::Users.parse(key.value())?;
            let is_of_organisation = erasure.organisation.as_deref().is_none_or(|name| name == names[Facet::Organisation as usize]);
            if is_of_organisation && layout::names_user(erasure, names[Facet::User as usize]) {
                erased.push(key.value().to_vec());
            }
        }
        erased.iter().try_for_each(|key| self.remove(key))
    }

    fn flush(&mut self) -> io::Result<()> {
        let mut sums = BTreeMap::<Vec<u8>, UsageTotals>::new();
        while self.head.flushed < self.head.last {
            self.head.flushed += 1;
            let batch = self.batch(self.head.flushed)?;
            let rest = UsageRows::visit(&UsageRows::decompress(&batch.rows)?, |list, row| {
                let number = row.period.number();
                let lists: &[(List, u32)] = match list {
                    RowList::LineItems => &[(List::Items, number)],
                    RowList::Added if row.name(Facet::User).is_empty() => {
                        &[(List::Hours, number), (List::Days, number / 24), (List::Lifetime, 0), (List::Keys, 0)]
                    }
                    RowList::Added if layout::is_erased(self.records, row)? => &[],
                    RowList::Added => &[(List::Users, number)],
                };
                for (list, number) in lists {
                    *sums.entry(list.key(*number, |facet| row.name(facet))).or_default() += row.totals;
                }
                Ok(())
            })?;
            for row in rest.earlier.iter().map(Row::from) {
                for list in [List::of_period(row.period)].into_iter().chain((row.period == Period::Total).then_some(List::Keys)) {
                    *sums.entry(list.key(row.period.number(), |facet| row.facets.get(facet).as_bytes())).or_default() += row.totals;
                }
            }
            if sums.len() >= SUMMED_AT_ONCE || self.head.flushed == self.head.last {
                self.add_sums(std::mem::take(&mut sums))?;
            }
        }
        Ok(())
    }

    fn add_sums(&mut self, sums: BTreeMap<Vec<u8>, UsageTotals>) -> io::Result<()> {
        let mut value = Vec::new();
        for (key, mut sum) in sums {
            if let Some(stored) = self.table.get(key.as_slice()).map_err(failed)? {
                sum += totals_in(stored.value()).ok_or(io::ErrorKind::InvalidData)?;
            }
            value.clear();
            write_totals(&sum, &mut value);
            self.put(&key, &value)?;
        }
        Ok(())
    }

    /// Takes the batches out of the log that the database has taken out of its own.
    fn trim(&mut self) -> io::Result<()> {
        while self.head.trimmed < self.head.flushed {
            let oldest = self.batch(self.head.trimmed + 1)?;
            if !layout::source(self.records, &oldest.source)?.trimmed.unwrap_or_default().contains(oldest.sequence) {
                break;
            }
            let source_key = layout::source_key(&oldest.source);
            let mut source: UsageSource = self.get(&source_key)?.unwrap_or_default();
            source.trimmed.get_or_insert_default().insert(oldest.sequence);
            self.put(&source_key, &source.encode_to_vec())?;
            self.head.trimmed += 1;
            self.head.log_bytes = self.head.log_bytes.saturating_sub(oldest.encoded_len() as u64);
            self.remove(&layout::log_key(self.head.trimmed))?;
        }
        Ok(())
    }

    /// True when there may be more to delete.
    fn expire(&mut self) -> io::Result<bool> {
        let UsageStoreHead { first_hour, first_day, .. } = self.head;
        let mut expired = Vec::new();
        for (list, first) in [(List::Hours, first_hour), (List::Days, first_day), (List::Users, first_day), (List::Items, first_day)] {
            let pairs = self.table.range(list.start(0).as_slice()..list.start(first).as_slice()).map_err(failed)?;
            for pair in pairs.take(DELETED_AT_ONCE) {
                expired.push(pair.map_err(failed)?.0.value().to_vec());
            }
        }
        expired.iter().try_for_each(|key| self.remove(key))?;
        Ok(expired.len() >= DELETED_AT_ONCE)
    }

    fn batch(&self, index: u64) -> io::Result<UsageBatch> {
        self.get(&layout::log_key(index))?.ok_or_else(|| layout::missing_batch(index))
    }

    fn get<M: Message + Default>(&self, key: &[u8]) -> io::Result<Option<M>> {
        Ok(self.table.get(key).map_err(failed)?.map(|value| M::decode(value.value())).transpose()?)
    }

    fn put(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        let replaced = self.table.insert(key, value).map_err(failed)?.map_or(0, |old| key.len() + old.value().len());
        self.head.bytes = (self.head.bytes + (key.len() + value.len()) as u64).saturating_sub(replaced as u64);
        Ok(())
    }

    fn remove(&mut self, key: &[u8]) -> io::Result<()> {
        let removed = self.table.remove(key).map_err(failed)?.map_or(0, |old| key.len() + old.value().len());
        self.head.bytes = self.head.bytes.saturating_sub(removed as u64);
        Ok(())
    }
}

/// The database takes less than the keys and values of the file.
fn require_room(files: &Files, bytes: u64) -> io::Result<()> {
    files.discard_incoming()?;
    let needed = bytes + SPARE_BYTES;
    let free = tidegate_durable::free_bytes(files.directory())?;
    if free >= needed {
        return Ok(());
    }
    let [needed, free] = [needed, free].map(|bytes| bytes >> 20);
    let message =
        format!("migrating the totals needs {needed} MiB, and the disk has {free} MiB free. Nothing was changed. Enlarge the volume");
    Err(io::Error::new(io::ErrorKind::StorageFull, message))
}

fn read_head(database: &Database) -> io::Result<Option<UsageStoreHead>> {
    let table = match database.begin_read().map_err(failed)?.open_table(TABLE) {
        Err(redb::TableError::TableDoesNotExist(_)) => return Ok(None),
        table => table.map_err(failed)?,
    };
    Ok(table.get(HEAD).map_err(failed)?.map(|value| UsageStoreHead::decode(value.value())).transpose()?)
}

fn open_database(path: &Path) -> io::Result<Database> {
    Database::builder().set_cache_size(CACHE_BYTES).create_with_backend(ReservedFile::open(path, RESERVE_BYTES)?).map_err(failed)
}

fn begin_write(database: &Database) -> io::Result<redb::WriteTransaction> {
    let mut transaction = database.begin_write().map_err(failed)?;
    // Otherwise the start after a crash reads the whole file.
    transaction.set_quick_repair(true);
    Ok(transaction)
}

fn failed(error: impl Into<redb::Error>) -> io::Error {
    io::Error::other(error.into().to_string())
}

const TABLE: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("usage");
/// The operating system caches the rest.
const CACHE_BYTES: usize = 8 << 20;
/// For erasures while the disk is full.
const RESERVE_BYTES: u64 = 4 << 20;
/// For the write-ahead log, and for Raft.
const SPARE_BYTES: u64 = 64 << 20;
/// About 25 MB.
const SUMMED_AT_ONCE: usize = 50_000;
const DELETED_AT_ONCE: usize = 20_000;
const LOG_EVERY: Duration = Duration::from_secs(5);
