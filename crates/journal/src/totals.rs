//! An edge's own usage totals, in the store that control nodes use. The journal is its log: each checkpoint saves the totals up to its position.
//!
//! A standalone edge has its whole history here. Once an edge reports to control nodes, it keeps only the hours and days of open budgets.

mod migration;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use prost::Message;
use tidegate_history::totals::{Feed, Question, Reader, Seal, Series, Staged, Totals};
use tidegate_ledger::{BudgetMark, Generation, Period, RecentTotals, Retention, Row, RunningTotals, UsageTotals};

use crate::checkpoint::{self, Checkpoint, SumsFile, WriteRow};
use crate::issuer_names::IssuerNames;
use crate::recover::{self, Recovered};
use crate::segment::{self, Position};
use crate::usage::outbox;

/// What one edge has served.
pub struct OwnTotals {
    running: Mutex<RunningTotals>,
    store: Totals,
    /// Of the journal. Without one, everything is in memory.
    directory: Option<PathBuf>,
    retention: Retention,
    is_new: bool,
    /// See [`OwnTotals::budget_name`].
    budget_key: Mutex<Option<[u8; 32]>>,
    /// Under which names these totals have the tokens of an identity provider.
    pub issuer_names: IssuerNames,
}

impl OwnTotals {
    /// Totals that end with the process.
    pub fn in_memory(retention: Retention) -> io::Result<Self> {
        Ok(Self {
            running: Mutex::default(),
            store: Totals::in_memory()?,
            directory: None,
            retention,
            is_new: true,
            issuer_names: IssuerNames::default(),
            budget_key: Mutex::default(),
        })
    }

    /// Opens the totals beside a journal, and adds the records after their checkpoint.
    pub fn open(directory: &Path, retention: Retention) -> io::Result<(Self, Recovered)> {
        let (store, newer) = migration::open(directory, retention_in(Some(directory), retention))?;
        let checkpoint = store.read(saved_checkpoint)?;
        let mut totals = Self {
            running: Mutex::default(),
            store,
            directory: Some(directory.to_owned()),
            retention,
            is_new: false,
            issuer_names: IssuerNames::open(directory),
            budget_key: Mutex::default(),
        };
        let mut recovered = recover::recover(directory, checkpoint, &mut |generation| totals.add(generation))?;
        if let Some(newer) = newer {
            recovered = recover::recover(directory, newer, &mut |_| ())?;
        }
        let all = Question { series: Series::Lifetime, filter: Default::default(), by: Vec::new(), by_period: false };
        totals.is_new = totals.query(&all, 0)?.is_empty();
        Ok((totals, recovered))
    }

    /// Whether they had no usage when they were opened.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// How long hours and days are kept now.
    pub fn retention(&self) -> Retention {
        retention_in(self.directory.as_deref(), self.retention)
    }

    /// A time up to which nothing expires; `None` for a new store.
    pub fn retained_ms(&self) -> Option<u64> {
        self.store.retained_ms(self.retention())
    }

    /// Adds a generation.
    pub fn add(&self, generation: &Generation) {
        if !generation.end_user_budgets.is_empty() {
            let totals = UsageTotals::of(generation);
            self.add_budget_rows(generation.end_user_budgets.iter().map(|mark| mark.row(&generation.region, &totals)));
        }
        let mut running = self.running.lock();
        running.add(generation);
        if running.is_full() {
            self.stage(&mut running);
        }
    }

    /// Takes over all entries of `more`.
    pub fn take(&self, more: &mut RecentTotals) {
        let mut running = self.running.lock();
        running.take(more);
        if running.is_full() {
            self.stage(&mut running);
        }
    }

    /// Adds an hourly row that has no record.
    pub fn add_row(&self, row: Row) {
        self.add_rows(Feed::REQUESTS, [row]);
    }

    /// Adds rows of [`BudgetMark::row`].
    pub fn add_budget_rows(&self, rows: impl IntoIterator<Item = Row>) {
        self.add_rows(Feed::USERS, rows);
    }

    /// The name under which the counter of an end user's budget is stored. `None` without a key, as below feature level 8.
    pub fn budget_name(&self, counter: &str) -> Option<Arc<str>> {
        let hash = blake3::keyed_hash(&self.budget_key()?, counter.as_bytes());
        Some(BudgetMark::name_of(&hash.to_hex()[..32]))
    }

    /// The key of those names.
    pub fn budget_key(&self) -> Option<[u8; 32]> {
        *self.budget_key.lock()
    }

    /// All edges of a mesh must have the same.
    pub fn set_budget_key(&self, key: [u8; 32]) {
        *self.budget_key.lock() = Some(key);
    }

    /// The rows that answer a question. One about a single owner takes some microseconds.
    pub fn query(&self, question: &Question, now_ms: u64) -> io::Result<Vec<Row>> {
        self.stage(&mut self.running.lock());
        self.store.query(question, now_ms)
    }

    /// See [`Totals::deleted_before`].
    pub fn deleted_before(&self, question: &Question, now_ms: u64) -> io::Result<Option<Period>> {
        self.store.deleted_before(question, now_ms)
    }

    /// Names what has been added so far, for [`Self::save`].
    pub fn seal(&self) -> Seal {
        self.stage(&mut self.running.lock());
        self.store.seal()
    }

    /// Writes what was added before the seal, which must be all that the journal has before the checkpoint. Hours and days expire by `expiry_ms`.
    pub fn save(&self, seal: Seal, checkpoint: &Checkpoint, expiry_ms: u64) -> io::Result<()> {
        self.store.write(|writer| {
            writer.flush_until(seal)?;
            writer.retain(self.retention(), expiry_ms);
            writer.delete_expired()?;
            writer.put(CHECKPOINT, &checkpoint.encode_to_vec())
        })
    }

    /// Keeps the file of 0.6.0 usable for an edge of a mesh that is killed and then rolled back.
    pub fn keep_rollback_possible(&self, has_redis: bool) -> io::Result<()> {
        let Some(directory) = self.reporting_directory() else { return Ok(()) };
        let path = directory.join(SUMS);
        let saved = self.store.read(saved_checkpoint)?;
        // Redis has the budgets, and an older checkpoint would settle its requests there again.
        if has_redis {
            return SumsFile::write(&path, &saved, |_| Ok(()));
        }

        // 0.6.0 adds the journal to the file, so the file is renewed before the journal loses what follows it.
        let in_file = SumsFile::open(&path)?.map_or(0, |file| checkpoint::position_of(&file.checkpoint).segment);
        let is_next_to_go = segment::numbers(directory)?.first().is_some_and(|oldest| in_file <= *oldest);
        if is_next_to_go && in_file < checkpoint::position_of(&saved).segment { self.write_file(&path) } else { Ok(()) }
    }

    /// Whether control nodes have its history.
    pub fn is_reported(&self) -> bool {
        self.reporting_directory().is_some()
    }

    /// Writes the saved totals where 0.6.0 reads them.
    pub fn prepare_rollback(&self) -> io::Result<()> {
        self.directory.as_ref().map_or(Ok(()), |directory| self.write_file(&directory.join(SUMS)))
    }

    /// The saved hours, days and lifetime totals, and up to where in the journal they count.
    pub fn saved(&self) -> io::Result<(Position, Vec<Row>)> {
        self.store.read(|reader| {
            let mut rows = Vec::new();
            visit_saved(reader, &mut |row| {
                rows.push(row);
                Ok(())
            })?;
            Ok((checkpoint::position_of(&saved_checkpoint(reader)?), rows))
        })
    }

    /// Keeps a copy of [`Self::saved`], from which the region's ledger is filled, also after a restart. Returns [`Self::kept_for_region`].
    pub(crate) fn keep_for_region(&self) -> io::Result<Option<(Position, Vec<Row>)>> {
        let Some(directory) = &self.directory else { return Ok(None) };
        self.write_file(&directory.join(KEPT))?;
        self.kept_for_region()
    }

    /// That copy, with its rows in an order that is always the same; `None` when there is none that verifies.
    pub(crate) fn kept_for_region(&self) -> io::Result<Option<(Position, Vec<Row>)>> {
        let Some(directory) = &self.directory else { return Ok(None) };
        let Some(file) = SumsFile::open(&directory.join(KEPT))? else { return Ok(None) };
        let position = checkpoint::position_of(&file.checkpoint);
        let mut rows: Vec<Row> = match file.rows().collect() {
            Err::<_, io::Error>(error) if error.kind() == io::ErrorKind::InvalidData => return Ok(None),
            rows => rows?,
        };
        rows.sort_by(|a, b| (a.period, &a.facets).cmp(&(b.period, &b.facets)));
        Ok(Some((position, rows)))
    }

    fn write_file(&self, path: &Path) -> io::Result<()> {
        self.store.read(|reader| SumsFile::write(path, &saved_checkpoint(reader)?, |write| visit_saved(reader, write)))
    }

    fn reporting_directory(&self) -> Option<&Path> {
        self.directory.as_deref().filter(|directory| outbox::exists(directory))
    }

    /// The caller keeps the lock meanwhile, so that no reader or seal misses these rows.
    fn stage(&self, running: &mut RunningTotals) {
        if !running.is_empty() {
            self.add_rows(Feed::REQUESTS, running.drain());
        }
    }

    fn add_rows(&self, feed: Feed, rows: impl IntoIterator<Item = Row>) {
        let mut staged = Staged::default();
        for row in rows {
            staged.push_row(feed, &row);
        }
        if let Err(error) = self.store.add(&staged) {
            tracing::error!(%error, "usage is missing in this edge's own totals");
        }
    }
}

fn retention_in(directory: Option<&Path>, configured: Retention) -> Retention {
    if directory.is_some_and(outbox::exists) { configured.of_open_periods() } else { configured }
}

fn saved_checkpoint(reader: &Reader<'_>) -> io::Result<Checkpoint> {
    Ok(reader.records().get(CHECKPOINT)?.unwrap_or_default())
}

fn visit_saved(reader: &Reader<'_>, visit: WriteRow<'_>) -> io::Result<()> {
    for series in [Series::Hours, Series::Days] {
        reader.visit_stored(series, visit)?;
    }
    // Files of sums and Redis have these without a region.
    reader.visit_stored(Series::Lifetime, &mut |row| visit(Row { facets: row.facets.owner(), ..row }))
}

/// The key of its record.
const CHECKPOINT: &[u8] = b"checkpoint";
/// The totals of 0.6.0.
const SUMS: &str = "sums.tgr";
/// What the region's ledger is filled from.
const KEPT: &str = "region.tgr";

#[cfg(test)]
mod tests;
