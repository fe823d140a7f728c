//! Applies a batch to the store in one transaction.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;

use prost::Message;
use redb::{Database, ReadableDatabase};
use tidegate_ledger::{Facet, Period, Row, UsageTotals};
use tidegate_proto::v1::{RollupRow, UsageBatch, UsageEdge, UsageErasure, UsageRows, UsageStoreHead};

use super::layout::{self, HEAD, Series, Snapshot, TABLE, Table, failed};

/// An open file, and what is not flushed to its totals yet.
pub(super) struct OpenStore {
    database: Database,
    pub(super) head: UsageStoreHead,
    /// See `UsageLogPosition`.
    pub(super) epoch: u64,
    /// What the batches after `head.flushed` add, by the key of the row.
    pub(super) unflushed: BTreeMap<Vec<u8>, UsageTotals>,
    pub(super) changes: Changes,
}

/// How often the totals of each period have changed since the file was opened. Readers keep results for as long as it stays the same.
#[derive(Default)]
pub(super) struct Changes {
    by_period: BTreeMap<(u8, u32), u64>,
    erasures: u64,
}

/// One transaction.
pub(super) struct Writer<'a> {
    pub(super) table: redb::Table<'a, &'static [u8], &'static [u8]>,
    pub(super) head: &'a mut UsageStoreHead,
    unflushed: &'a mut BTreeMap<Vec<u8>, UsageTotals>,
    changes: &'a mut Changes,
    /// A batch had an effect that would differ if a start added it again.
    must_flush: bool,
}

impl OpenStore {
    /// Opens or creates the file.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let (head, epoch) = (UsageStoreHead::default(), fastrand::u64(1..));
        let mut open = Self { database: database(path)?, head, epoch, unflushed: BTreeMap::new(), changes: Changes::default() };
        open.write(|writer| {
            *writer.head = writer.table.message(HEAD)?.unwrap_or(UsageStoreHead { format: FORMAT, ..UsageStoreHead::default() });
            require_format(writer.head)?;
            (writer.head.flushed + 1..=writer.head.last)
                .try_for_each(|index| writer.count(&UsageRows::unpack(&layout::batch(&writer.table, index)?.rows)?))
        })?;
        Ok(open)
    }

    pub(super) fn snapshot(&self) -> io::Result<Snapshot> {
        self.database.begin_read().map_err(failed)?.open_table(TABLE).map_err(failed)
    }

    /// A number that changes whenever the totals of these periods do.
    pub(super) fn version(&self, series: Series, periods: &Range<u32>) -> u64 {
        let changed = self.changes.by_period.range((series as u8, periods.start)..(series as u8, periods.end.max(periods.start)));
        let expired = series.first(&self.head).min(periods.end).saturating_sub(periods.start);
        let erasures = if series == Series::Users { self.changes.erasures } else { 0 };
        self.epoch.wrapping_add(changed.map(|(_, count)| count).sum::<u64>() + u64::from(expired) + erasures)
    }

    /// Runs a transaction and commits it durably. After an error, `self` must not be used again.
    pub(super) fn write<T>(&mut self, work: impl FnOnce(&mut Writer<'_>) -> io::Result<T>) -> io::Result<T> {
        let transaction = self.database.begin_write().map_err(failed)?;
        let table = transaction.open_table(TABLE).map_err(failed)?;
        let mut writer =
            Writer { table, head: &mut self.head, unflushed: &mut self.unflushed, changes: &mut self.changes, must_flush: false };
        let done = work(&mut writer)?;
        writer.finish()?;
        transaction.commit().map_err(failed)?;
        Ok(done)
    }
}

impl Writer<'_> {
    /// Adds a batch, unless it is stored already.
    pub(super) fn add(&mut self, batch: UsageBatch) -> io::Result<()> {
        let mut source = layout::source(&self.table, &batch.source)?;
        if !source.stored.get_or_insert_default().insert(batch.sequence) {
            return Ok(());
        }
        self.put(&layout::source_key(&batch.source), &source)?;
        self.head.last += 1;
        self.head.log_bytes += batch.encoded_len() as u64;
        self.put(&layout::log_key(self.head.last), &batch)?;
        if let Some(edge) = &batch.edge {
            let key = layout::edge_key(&edge.region, &edge.name);
            // A report from the future was made while a clock was wrong.
            let is_outdated = |known: UsageEdge| known.until_ms <= edge.until_ms || known.until_ms > batch.stored_ms + CLOCK_SKEW_MS;
            if self.table.message::<UsageEdge>(&key)?.is_none_or(is_outdated) {
                self.put(&key, edge)?;
            }
        }
        let rows = UsageRows::unpack(&batch.rows)?;
        self.count(&rows)?;
        rows.revoked_keys.iter().try_for_each(|key| self.put(&layout::name_key(&key.id), key))?;
        rows.imported.iter().try_for_each(|row| self.import(row.into()))?;
        rows.erasures.iter().try_for_each(|erasure| self.erase(erasure))
    }

    /// Adds the rows that a start must add again if they were not flushed.
    fn count(&mut self, rows: &UsageRows) -> io::Result<()> {
        for row in rows.added.iter().map(Row::from) {
            if row.facets.user.is_empty() {
                [row.period, row.period.day(), Period::Total].into_iter().for_each(|period| self.count_in(period, &row));
            } else if !self.is_erased(&row)? {
                self.stage(Series::Users, row.period.number(), &row);
            }
        }
        rows.line_items.iter().map(Row::from).for_each(|row| self.stage(Series::Items, row.period.number(), &row));
        rows.earlier.iter().map(Row::from).for_each(|row| self.count_in(row.period, &row));
        Ok(())
    }

    fn count_in(&mut self, period: Period, row: &Row) {
        self.stage(series_of(period), period.number(), row);
        if period == Period::Total {
            self.stage(Series::Keys, 0, row);
        }
    }

    fn stage(&mut self, series: Series, number: u32, row: &Row) {
        if number >= series.first(self.head) {
            *self.unflushed.entry(series.key(number, &row.facets)).or_default() += row.totals;
            *self.changes.by_period.entry((series as u8, number)).or_default() += 1;
        }
    }

    /// Adds what a row of Redis has beyond what earlier imports had.
    fn import(&mut self, mut row: Row) -> io::Result<()> {
        let key = [vec![layout::IMPORTED], series_of(row.period).key(row.period.number(), &row.facets)].concat();
        let mut known = self.totals(&key)?;
        row.totals = row.totals.beyond(&known);
        if row.totals != UsageTotals::default() {
            known += row.totals;
            let before = self.imported_without_region(&row)?;
            self.put(&key, &RollupRow::from(&known))?;
            let after = self.imported_without_region(&row)?;
            if row.period == Period::Total && row.facets.region.is_empty() {
                row.totals = after.beyond(&before);
            } else if after != before {
                self.subtract_without_region(&row, &before.beyond(&after))?;
            }
            self.count_in(row.period, &row);
            self.must_flush = true;
        }
        Ok(())
    }

    /// Below feature level 4, totals since the beginning are imported without their region. They count only as far as they exceed what all regions
    /// have imported for the owner of this row. Zero for other periods.
    fn imported_without_region(&self, row: &Row) -> io::Result<UsageTotals> {
        let (mut without, mut with) = (UsageTotals::default(), UsageTotals::default());
        if row.period == Period::Total {
            let owner = Series::Lifetime.prefix(0, [&*row.facets.organisation, &*row.facets.key, &*row.facets.workspace]);
            self.table.scan(&layout::under([vec![layout::IMPORTED], owner].concat()), &mut |key, value| {
                let has_region = Series::Lifetime.parse(&key[1..]).1.any(|(facet, name)| facet == Facet::Region && !name.is_empty());
                *(if has_region { &mut with } else { &mut without }) += UsageTotals::from(&layout::decode::<RollupRow>(value)?);
                Ok(true)
            })?;
        }
        Ok(without.beyond(&with))
    }

    fn subtract_without_region(&mut self, row: &Row, amount: &UsageTotals) -> io::Result<()> {
        self.flush()?;
        for key in [Series::Lifetime, Series::Keys].map(|series| series.key(0, &row.facets.owner())) {
            let rest = self.totals(&key)?.beyond(amount);
            self.put(&key, &RollupRow::from(&rest))?;
        }
        Ok(())
    }

    fn erase(&mut self, erasure: &UsageErasure) -> io::Result<()> {
        let key = layout::erasure_key(&erasure.user_digest, erasure.organisation.as_deref());
        if self.table.message::<UsageErasure>(&key)?.is_none_or(|known| known.last_day < erasure.last_day) {
            self.put(&key, erasure)?;
        }
        self.flush()?;
        self.changes.erasures += 1;
        let mut erased = Vec::new();
        self.table.scan(&layout::under(vec![Series::Users as u8]), &mut |key, _| {
            let (day, mut names) = Series::Users.parse(key);
            let matches = |(facet, name): (Facet, &str)| match facet {
                Facet::Organisation => erasure.organisation.as_deref().is_none_or(|organisation| organisation == name),
                Facet::User => blake3::hash(name.as_bytes()).as_bytes() == &*erasure.user_digest,
                _ => true,
            };
            erased.extend((day <= erasure.last_day && names.all(matches)).then(|| key.to_vec()));
            Ok(true)
        })?;
        erased.iter().try_for_each(|key| self.remove(key))
    }

    fn is_erased(&self, row: &Row) -> io::Result<bool> {
        let digest = blake3::hash(row.facets.user.as_bytes());
        for organisation in [None, Some(&*row.facets.organisation)] {
            let erasure = self.table.message::<UsageErasure>(&layout::erasure_key(digest.as_bytes(), organisation))?;
            if erasure.is_some_and(|erasure| row.period.number() <= erasure.last_day) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Adds what is in memory to the totals on disk.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        for (key, mut totals) in std::mem::take(self.unflushed) {
            totals += self.totals(&key)?;
            self.put(&key, &RollupRow::from(&totals))?;
        }
        self.head.flushed = self.head.last;
        Ok(())
    }

    /// Takes the oldest batch out of the log. It must be flushed.
    pub(super) fn trim(&mut self, oldest: &UsageBatch) -> io::Result<()> {
        let mut source = layout::source(&self.table, &oldest.source)?;
        source.trimmed.get_or_insert_default().insert(oldest.sequence);
        self.put(&layout::source_key(&oldest.source), &source)?;
        self.head.trimmed += 1;
        self.head.log_bytes = self.head.log_bytes.saturating_sub(oldest.encoded_len() as u64);
        self.remove(&layout::log_key(self.head.trimmed))
    }

    pub(super) fn totals(&self, key: &[u8]) -> io::Result<UsageTotals> {
        Ok(self.table.message::<RollupRow>(key)?.as_ref().map(UsageTotals::from).unwrap_or_default())
    }

    pub(super) fn put(&mut self, key: &[u8], message: &impl Message) -> io::Result<()> {
        let value = message.encode_to_vec();
        let replaced = self.table.insert(key, value.as_slice()).map_err(failed)?.map_or(0, |old| key.len() + old.value().len());
        self.head.bytes = (self.head.bytes + (key.len() + value.len()) as u64).saturating_sub(replaced as u64);
        Ok(())
    }

    pub(super) fn remove(&mut self, key: &[u8]) -> io::Result<()> {
        let removed = self.table.remove(key).map_err(failed)?.map_or(0, |old| key.len() + old.value().len());
        self.head.bytes = self.head.bytes.saturating_sub(removed as u64);
        Ok(())
    }

    fn finish(mut self) -> io::Result<()> {
        if self.must_flush || self.unflushed.len() >= MOST_UNFLUSHED {
            self.flush()?;
        }
        self.table.insert(HEAD, self.head.encode_to_vec().as_slice()).map(drop).map_err(failed)
    }
}

fn series_of(period: Period) -> Series {
    match period {
        Period::Hour(_) => Series::Hours,
        Period::Day(_) => Series::Days,
        Period::Total => Series::Lifetime,
    }
}

pub(super) fn database(path: &Path) -> io::Result<Database> {
    Database::builder().set_cache_size(CACHE_BYTES).create(path).map_err(failed)
}

pub(super) fn require_format(head: &UsageStoreHead) -> io::Result<()> {
    if head.format == FORMAT {
        return Ok(());
    }
    Err(io::Error::new(
        io::ErrorKind::InvalidData,
        format!("the usage store has format {}; this version reads format {FORMAT}", head.format),
    ))
}

/// Grows when an older reader would misread the store.
const FORMAT: u32 = 1;
/// More than the clocks of two nodes differ when both are right.
const CLOCK_SKEW_MS: u64 = 60_000;
/// About 50 MB.
const MOST_UNFLUSHED: usize = 100_000;
/// The operating system caches the rest.
const CACHE_BYTES: usize = 32 << 20;
