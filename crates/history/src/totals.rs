//! Usage totals by hour, day and month, with stored sums, so that no question reads many more rows than its answer needs.
//!
//! New rows are scattered over the tables, so they are added up in memory and flushed together later. Questions see them at once. What makes
//! them durable meanwhile is the caller's log: an edge's journal, or a control node's batches. The caller keeps its own state in [`Records`],
//! which change in the same transactions.
//!
//! | file | job |
//! |---|---|
//! | `schema` | the tables, and the periods of their rows |
//! | `names` | the numbers that stand for names in rows |
//! | `unflushed` | the rows in memory |
//! | `writer` | a transaction |
//! | `plan`, `query` | which tables answer a question, and reading them |
//! | `keys` | rows as keys and values, for backups |

pub mod keys;
mod names;
mod plan;
mod query;
mod records;
mod schema;
mod unflushed;
mod writer;

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use prost::Message;
use rusqlite::Connection;
use tidegate_ledger::{Facet, Period, Retention, Row};
use tidegate_proto::v1::UsageStoreHead;

use crate::database::{self, Database, Result};
use names::NameIds;
use plan::Plan;
pub use plan::{Question, Series};
pub use query::Scan;
pub use records::{Records, VisitEntry};
pub use schema::Feed;
pub use unflushed::Staged;
use unflushed::Unflushed;
pub use writer::Writer;

/// One database of totals. There is one writer at a time, and readers do not wait for it.
pub struct Totals {
    database: Database,
    writer: Mutex<(Connection, NameIds)>,
    view: RwLock<View>,
}

/// What belongs to the last commit, and is not in the database.
struct View {
    /// As in the table `head`.
    commits: u64,
    head: UsageStoreHead,
    /// Rows that take no more additions, because a flush may be writing them. Oldest first.
    sealed: Vec<(Seal, Arc<Unflushed>)>,
    last_seal: Seal,
    open: Unflushed,
    /// Makes the versions of two openings differ.
    epoch: u64,
    /// How often the totals of each period have changed since the opening.
    changes: BTreeMap<(Series, u32), u64>,
    erasures: u64,
}

/// Names the rows that were added up to a moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Seal(u64);

/// The database as of one commit.
pub struct Reader<'a> {
    connection: &'a Connection,
    /// What has expired, and the state of a control node's log.
    pub head: UsageStoreHead,
}

impl Totals {
    /// Opens or creates a file. An error of the kind `InvalidData` says that it is damaged.
    pub fn open(path: &Path) -> io::Result<Self> {
        Ok(Database::open(path).and_then(Self::of)?)
    }

    /// Totals that end with the process.
    pub fn in_memory() -> io::Result<Self> {
        Ok(Database::in_memory().and_then(Self::of)?)
    }

    fn of((database, connection): (Database, Connection)) -> Result<Self> {
        schema::prepare(&connection)?;
        let (commits, head) = read_head(&connection)?;
        let view = View {
            commits,
            head,
            sealed: Vec::new(),
            last_seal: Seal(0),
            open: Unflushed::default(),
            epoch: fastrand::u64(1..),
            changes: BTreeMap::new(),
            erasures: 0,
        };
        Ok(Self { database, writer: Mutex::new((connection, NameIds::default())), view: RwLock::new(view) })
    }

    /// Closes the database so that its file alone has everything, and can be renamed.
    pub fn close(self) -> io::Result<()> {
        let Self { database, writer, .. } = self;
        Ok(database.close(writer.into_inner().0)?)
    }

    /// The head of the last commit.
    pub fn head(&self) -> UsageStoreHead {
        self.view.read().head
    }

    /// A random number that is drawn at each opening.
    pub fn epoch(&self) -> u64 {
        self.view.read().epoch
    }

    /// The memory that unflushed rows take, estimated.
    pub fn unflushed_bytes(&self) -> u64 {
        self.view.read().unflushed().map(|rows| rows.bytes() as u64).sum()
    }

    /// Shows rows to readers at once, without a transaction. They are written with the next flush.
    pub fn add(&self, staged: &Staged) -> io::Result<()> {
        self.view.write().add(staged)
    }

    /// Separates the rows so far from later ones, for [`Writer::flush_until`].
    pub fn seal(&self) -> Seal {
        let mut view = self.view.write();
        let seal = Seal(view.last_seal.0 + 1);
        view.last_seal = seal;
        if view.open.bytes() > 0 {
            let rows = Arc::new(std::mem::take(&mut view.open));
            view.sealed.push((seal, rows));
        }
        seal
    }

    /// Runs a transaction, commits it durably, and shows it to readers. After an error, everything is as it was.
    pub fn write<T>(&self, work: impl FnOnce(&mut Writer<'_>) -> io::Result<T>) -> io::Result<T> {
        let (connection, names) = &mut *self.writer.lock();
        let (done, commit) = Writer::run(self, connection, names, work).inspect_err(|_| names.clear())?;

        let mut view = self.view.write();
        view.commits += 1;
        view.head = commit.head;
        view.erasures += u64::from(commit.has_erased);
        view.note_changes(commit.flushed_periods);
        let flushed: Vec<_> = view.sealed.extract_if(.., |(seal, _)| *seal <= commit.flushed).collect();
        view.add(&commit.staged)?;
        // Readers need not wait while a million rows are freed.
        drop(view);
        drop(flushed);
        Ok(done)
    }

    /// Removes the copies of deleted rows from the write-ahead log, unless a reader needs it now.
    pub fn purge(&self) -> io::Result<()> {
        Ok(self.database.purge(&self.writer.lock().0).map(drop)?)
    }

    /// Reads the last commit.
    pub fn read<T>(&self, work: impl FnOnce(&Reader<'_>) -> io::Result<T>) -> io::Result<T> {
        Ok(self.database.read(|connection| Ok(work(&Reader { connection, head: read_head(connection)?.1 })?))?)
    }

    /// Begins a scan for each question. Together with the reader, the scans have every row exactly once.
    pub fn scan<T>(
        &self,
        questions: &[Question],
        now_ms: u64,
        mut work: impl FnMut(&Reader<'_>, Vec<Scan<'_>>) -> io::Result<T>,
    ) -> io::Result<T> {
        loop {
            let mut seen = 0;
            let done = self.database.read(|connection| {
                let (commits, head) = read_head(connection)?;
                seen = commits;
                let reader = Reader { connection, head };
                let plans: Vec<Plan<'_>> = questions.iter().map(|question| Plan::of(question, &reader, now_ms)).collect::<Result<_>>()?;
                let view = self.view.read();
                if view.commits != commits {
                    return Ok(None);
                }
                let scans = plans.into_iter().map(|plan| Scan::begin(plan, view.unflushed())).collect::<io::Result<_>>()?;
                drop(view);
                Ok(Some(work(&reader, scans)?))
            })?;
            if let Some(done) = done {
                return Ok(done);
            }
            let shown = self.view.read().commits;
            if seen > shown {
                // The writer is between its commit and showing it.
                let _writer = self.writer.lock();
                if seen > self.view.read().commits {
                    return Err(io::Error::other("the database has a commit that this process has not completed; restart it"));
                }
            }
        }
    }

    /// The rows that answer one question, in no particular order.
    pub fn query(&self, question: &Question, now_ms: u64) -> io::Result<Vec<Row>> {
        self.scan(std::slice::from_ref(question), now_ms, |reader, scans| {
            scans.into_iter().next().map_or(Ok(Vec::new()), |scan| scan.rows(reader))
        })
    }

    /// The first period that is kept, if deleted totals of before it may belong to the answer of a question.
    pub fn deleted_before(&self, question: &Question, now_ms: u64) -> io::Result<Option<Period>> {
        self.read(|reader| Ok(Plan::of(question, reader, now_ms)?.deleted_before(reader)?))
    }

    /// The names of end users that have totals and are wanted. Some may come twice.
    pub fn end_users(&self, is_wanted: impl Fn(&str) -> bool) -> io::Result<Vec<String>> {
        // Memory first, so that a flush in between hides nobody.
        let mut found: Vec<String> = {
            let view = self.view.read();
            view.unflushed().flat_map(Unflushed::end_users).filter(|name| is_wanted(name)).map(str::to_owned).collect()
        };
        let stored = self.database.read(|connection| names::matching(connection, Facet::User, &is_wanted))?;
        found.extend(stored.into_iter().map(|(_, name)| name));
        Ok(found)
    }

    /// For each range of periods, a number that changes whenever its totals do. Readers keep results for as long as it stays the same.
    pub fn versions(&self, series: Series, ranges: &[Range<u32>]) -> Vec<u64> {
        let view = self.view.read();
        let version = |periods: &Range<u32>| {
            let changed = view.changes.range((series, periods.start)..(series, periods.end.max(periods.start)));
            let expired = series.first(&view.head).min(periods.end).saturating_sub(periods.start);
            let erasures = if series == Series::Users { view.erasures } else { 0 };
            view.epoch.wrapping_add(changed.map(|(_, count)| count).sum::<u64>() + u64::from(expired) + erasures)
        };
        ranges.iter().map(version).collect()
    }

    /// The time of the last [`Writer::retain`], to the hour. Up to then it deletes nothing. `None` before the first.
    pub fn retained_ms(&self, retention: Retention) -> Option<u64> {
        let head = self.head();
        // Where hours were given up for room, the days tell more. Both err toward a time at which nothing expires.
        let by_hours = u64::from(head.first_hour) + u64::from(retention.hours);
        let by_days = u64::from(head.first_day) + u64::from(retention.days);
        (head.first_hour != 0).then(|| by_hours.min(by_days * 24 + 23) * 3_600_000)
    }
}

impl View {
    fn unflushed(&self) -> impl Iterator<Item = &Unflushed> {
        self.sealed.iter().map(|(_, rows)| &**rows).chain([&self.open])
    }

    fn add(&mut self, staged: &Staged) -> io::Result<()> {
        self.note_changes(staged.periods());
        self.open.add(staged)
    }

    fn note_changes(&mut self, periods: impl IntoIterator<Item = (Series, u32)>) {
        for period in periods {
            *self.changes.entry(period).or_default() += 1;
        }
    }
}

impl Reader<'_> {
    /// The caller's own records.
    pub fn records(&self) -> Records<'_> {
        Records(self.connection)
    }

    /// The bytes of the database that are in use.
    pub fn size(&self) -> io::Result<u64> {
        Ok(database::used_bytes(self.connection)?)
    }
}

fn read_head(connection: &Connection) -> Result<(u64, UsageStoreHead)> {
    let mut statement = connection.prepare_cached("SELECT commits, value FROM head")?;
    let (commits, value): (u64, Vec<u8>) = statement.query_row([], |row| Ok((row.get(0)?, row.get(1)?)))?;
    Ok((commits, UsageStoreHead::decode(value.as_slice()).map_err(damaged)?))
}

fn damaged(cause: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the usage totals are damaged: {}", cause.to_string()))
}

#[cfg(test)]
mod tests;
