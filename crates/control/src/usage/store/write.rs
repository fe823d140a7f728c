//! Applies a batch to the store in one transaction.

use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::RwLock;
use prost::Message;
use redb::{Database, ReadableDatabase};
use tidegate_consensus::ReservedFile;
use tidegate_ledger::{Facet, Period, Row, UsageTotals};
use tidegate_proto::v1::{RollupRow, UsageBatch, UsageEdge, UsageErasure, UsageRows, UsageStoreHead};
use tidegate_proto::{BorrowedRow, RowList, write_totals};

use super::layout::{self, HEAD, Series, Snapshot, TABLE, Table, failed};
use super::unflushed::{Staged, Unflushed};
use super::view::{Changes, View};

/// An open file.
pub(super) struct OpenStore {
    pub(super) view: Arc<RwLock<View>>,
    database: Database,
    /// Below this size, rows stay in memory until the upkeep flushes them.
    buffer_bytes: u64,
}

/// One transaction.
pub(super) struct Writer<'a> {
    pub(super) table: redb::Table<'a, &'static [u8], &'static [u8]>,
    pub(super) head: UsageStoreHead,
    /// The rows of earlier transactions; `None` once this one has flushed them.
    unflushed: Option<&'a Unflushed>,
    staged: Staged,
    /// The last batch whose rows are counted. Below `head.last` only while the file is being opened.
    counted: u64,
    changes: Changes,
    /// The buffer is full, or a batch has changed the totals on disk, so that a start must not count it again.
    must_flush: bool,
}

impl OpenStore {
    /// Opens or creates the file, and counts the part of the log again that was not flushed.
    pub(super) fn open(path: &Path, buffer_bytes: u64) -> io::Result<Self> {
        let database = database(path)?;
        let transaction = database.begin_write().map_err(failed)?;
        let head = transaction.open_table(TABLE).map_err(failed)?.message(HEAD)?;
        let head = head.unwrap_or(UsageStoreHead { format: FORMAT, ..UsageStoreHead::default() });
        require_format(&head)?;
        transaction.open_table(TABLE).map_err(failed)?.insert(HEAD, head.encode_to_vec().as_slice()).map_err(failed)?;
        transaction.commit().map_err(failed)?;
        let table = snapshot(&database)?;
        let epoch = fastrand::u64(1..);
        let view = View { table, head, epoch, unflushed: Unflushed::default(), changes: Changes::default() };
        let mut open = Self { view: Arc::new(RwLock::new(view)), database, buffer_bytes };
        open.write_each(head.flushed + 1..=head.last, |writer, index| {
            writer.counted = index;
            writer.count(&layout::batch(&writer.table, index)?).map(drop)
        })?;
        Ok(open)
    }

    /// Notes that the store has had all of the cluster's usage.
    pub(super) fn seed(&mut self) -> io::Result<()> {
        self.write(|writer| {
            writer.head.seeded = true;
            Ok(())
        })
    }

    /// Runs a transaction, commits it durably, and shows it to readers. After an error, `self` must not be used again.
    pub(super) fn write<T>(&mut self, work: impl FnOnce(&mut Writer<'_>) -> io::Result<T>) -> io::Result<T> {
        let transaction = self.database.begin_write().map_err(failed)?;
        let (done, has_flushed, head, staged, changes) = {
            // Only this writer would wait for the lock.
            let before = self.view.read();
            let mut writer = Writer {
                table: transaction.open_table(TABLE).map_err(failed)?,
                head: before.head,
                unflushed: Some(&before.unflushed),
                staged: Staged::default(),
                counted: before.head.last,
                changes: Changes::default(),
                must_flush: before.unflushed.bytes() as u64 >= self.buffer_bytes,
            };
            let done = work(&mut writer)?;
            writer.finish()?;
            (done, writer.unflushed.is_none(), writer.head, writer.staged, writer.changes)
        };
        transaction.commit().map_err(failed)?;

        let table = snapshot(&self.database)?;
        let mut view = self.view.write();
        let flushed = has_flushed.then(|| std::mem::take(&mut view.unflushed));
        view.table = table;
        view.head = head;
        view.changes.add(changes);
        view.unflushed.add(&staged)?;
        // Readers need not wait while a million rows are freed.
        drop(view);
        drop(flushed);
        Ok(done)
    }

    /// Does `work` for each item, in as few transactions as the bound on staged rows allows.
    pub(super) fn write_each<T>(
        &mut self,
        items: impl IntoIterator<Item = T>,
        mut work: impl FnMut(&mut Writer<'_>, T) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut items = items.into_iter().peekable();
        while items.peek().is_some() {
            self.write(|writer| {
                while let Some(item) = items.next_if(|_| writer.staged.len() < MAX_STAGED_ROWS) {
                    work(writer, item)?;
                }
                Ok(())
            })?;
        }
        Ok(())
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
        self.counted = self.head.last;
        let rows = self.count(&batch)?;
        rows.revoked_keys.iter().try_for_each(|key| self.put(&layout::name_key(&key.id), key))?;
        rows.imported.iter().try_for_each(|row| self.import(row.into()))?;
        rows.erasures.iter().try_for_each(|erasure| self.erase(erasure))
    }

    /// Adds the rows that a start must add again if they were not flushed. Returns the fields of the batch that do not grow with traffic.
    fn count(&mut self, batch: &UsageBatch) -> io::Result<UsageRows> {
        let mut noted = None;
        let rest = UsageRows::visit(&UsageRows::decompress(&batch.rows)?, |list, row| {
            let series = match list {
                RowList::LineItems => Series::Items,
                RowList::Added if row.name(Facet::User).is_empty() => Series::Hours,
                RowList::Added if self.is_erased(row)? => return Ok(()),
                RowList::Added => Series::Users,
            };
            self.staged.push(series, row);
            if noted.replace((series, row.period)) != Some((series, row.period)) {
                self.changes.note(series, row.period.number());
                if series == Series::Hours {
                    self.changes.note(Series::Days, row.period.day().number());
                    self.changes.note(Series::Lifetime, 0);
                }
            }
            Ok(())
        })?;
        rest.earlier.iter().try_for_each(|row| self.count_in_its_period(&row.into()))?;
        Ok(rest)
    }

    /// Such rows come once, at an upgrade, and go straight to the disk.
    fn count_in_its_period(&mut self, row: &Row) -> io::Result<()> {
        self.must_flush = true;
        for series in [series_of(row.period)].into_iter().chain((row.period == Period::Total).then_some(Series::Keys)) {
            self.changes.note(series, row.period.number());
            self.add_on_disk(&series.key(row.period.number(), &row.facets), &row.totals, &mut Vec::new())?;
        }
        Ok(())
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
            self.count_in_its_period(&row)?;
        }
        Ok(())
    }

    /// 0.2.0 has imported totals since the beginning without their region. They count only as far as they exceed what all regions
    /// have imported for the owner of this row. Zero for other periods.
    fn imported_without_region(&self, row: &Row) -> io::Result<UsageTotals> {
        let mut without = UsageTotals::default();
        let mut with = UsageTotals::default();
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

    fn is_erased(&self, row: &BorrowedRow<'_>) -> io::Result<bool> {
        let digest = blake3::hash(row.name(Facet::User));
        for organisation in [None, std::str::from_utf8(row.name(Facet::Organisation)).ok()] {
            let erasure = self.table.message::<UsageErasure>(&layout::erasure_key(digest.as_bytes(), organisation))?;
            if erasure.is_some_and(|erasure| row.period.number() <= erasure.last_day) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Adds what is in memory to the totals on disk.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        let mut own = Unflushed::default();
        let mut value = Vec::new();
        own.add(&std::mem::take(&mut self.staged))?;
        for rows in self.unflushed.take().into_iter().chain([&own]) {
            rows.visit(&Series::ALL, &[], &mut |key, totals| self.add_on_disk(key, totals, &mut value))?;
        }
        self.head.flushed = self.counted;
        Ok(())
    }

    /// Adds to a row of totals, unless its period has expired. `value` is a buffer.
    fn add_on_disk(&mut self, key: &[u8], totals: &UsageTotals, value: &mut Vec<u8>) -> io::Result<()> {
        let (series, number) = Series::of(key)?;
        if number < series.first(&self.head) {
            return Ok(());
        }
        value.clear();
        if let Some(mut stored) = self.table.get_mut(key).map_err(failed)? {
            let mut sum = layout::totals(stored.value())?;
            sum += *totals;
            write_totals(&sum, value);
            self.head.bytes = (self.head.bytes + value.len() as u64).saturating_sub(stored.value().len() as u64);
            return stored.insert(value.as_slice()).map_err(failed);
        }
        write_totals(totals, value);
        self.head.bytes += (key.len() + value.len()) as u64;
        self.table.insert(key, value.as_slice()).map(drop).map_err(failed)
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

    fn finish(&mut self) -> io::Result<()> {
        if self.must_flush {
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

fn snapshot(database: &Database) -> io::Result<Arc<Snapshot>> {
    database.begin_read().map_err(failed)?.open_table(TABLE).map(Arc::new).map_err(failed)
}

pub(super) fn database(path: &Path) -> io::Result<Database> {
    Database::builder().set_cache_size(CACHE_BYTES).create_with_backend(ReservedFile::open(path, RESERVE_BYTES)?).map_err(failed)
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
/// About 14 MB. Readers wait while these rows are added up.
pub(super) const MAX_STAGED_ROWS: usize = 30_000;
/// The operating system caches the rest.
const CACHE_BYTES: usize = 32 << 20;
/// For erasures while the disk is full.
const RESERVE_BYTES: u64 = 4 << 20;
