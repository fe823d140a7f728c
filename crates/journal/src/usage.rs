//! Prepares an edge's usage reports for the control nodes, which keep the totals of the mesh.
//!
//! A thread ([`Collector`]) adds up the journal's records, and seals the totals as numbered batches every 2 s. A batch is in the [`outbox`]
//! before it is sent and never changes, so sending it again is harmless. While batches wait for their acknowledgement, later records are
//! added up and not sealed: a slow control plane gets fewer, larger batches. The edge does the sending.

mod collector;
pub mod outbox;
mod running;

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tidegate_ledger::{Facets, Filter, Increments, Period, Row, UsageTotals};
use tidegate_proto::v1::{RollupPeriod, RollupRow, UsageBatch, UsageRows, UsageSequences};
use tokio::sync::Notify;

pub(crate) use collector::begin_outbox;
pub use collector::{Collector, Start};

/// Whether control nodes have the usage that edges added to the region's Redis without reporting it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Import {
    /// Redis has not responded yet, or there is no Redis.
    #[default]
    Unknown,
    /// Redis has the only copy of some, until `tidegate import redis` is run.
    Due,
    /// They have, or there is none.
    Done,
}

/// What control nodes have not acknowledged yet.
pub struct Unsent {
    is_accepted: AtomicBool,
    /// Batches say what running requests have cost.
    reports_journal: AtomicBool,
    reports_line_items: bool,
    /// Of the journal. Without one, everything is in memory.
    directory: Option<PathBuf>,
    /// Names this process in its batches.
    source: Bytes,
    is_unsettled: AtomicBool,
    import: Mutex<Import>,
    was_imported: OnceLock<bool>,
    state: Mutex<State>,
    /// What the writer of an edge without a journal has left for the collector; `None` before [`Unsent::begin_in_memory`].
    inbox: Mutex<Option<Inbox>>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    phase: Phase,
    /// Not sealed yet.
    open: Increments,
    /// Counts that the collector has yet to put into `open`, which only it may change.
    added: Vec<(Facets, u64, UsageTotals)>,
    /// The rows of the newest batches, by their sequence.
    recent: VecDeque<(u64, Vec<Row>)>,
    queue: VecDeque<Queued>,
    queued_bytes: usize,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Waiting,
    Collecting,
    /// Every record of the process is in a batch.
    Finished,
}

struct Queued {
    batch: UsageBatch,
    /// The entry of the outbox that this batch is the last of.
    completes: Option<u64>,
}

#[derive(Default)]
struct Inbox {
    earlier: Vec<Row>,
    frames: Vec<u8>,
}

impl Unsent {
    /// `directory` is that of the journal.
    pub fn new(directory: Option<PathBuf>, open: Increments) -> Self {
        Self {
            is_accepted: AtomicBool::new(false),
            reports_journal: AtomicBool::new(false),
            reports_line_items: false,
            directory,
            source: new_source(),
            is_unsettled: AtomicBool::new(false),
            import: Mutex::default(),
            was_imported: OnceLock::new(),
            state: Mutex::new(State { open, ..State::default() }),
            inbox: Mutex::default(),
            changed: Notify::new(),
        }
    }

    /// Says whether the totals of line items are reported too.
    #[must_use]
    pub fn with_line_items(self, reports_line_items: bool) -> Self {
        Self { reports_line_items, ..self }
    }

    /// Adds counts that have no record to the next batch. A crash before that loses them.
    pub fn add_counts(&self, facets: Facets, at_ms: u64, totals: UsageTotals) {
        let mut state = self.state.lock();
        if state.phase == Phase::Collecting && state.added.len() < MOST_ADDED {
            state.added.push((facets, at_ms, totals));
        }
    }

    /// Notes that a control node has accepted this edge.
    pub fn set_accepted(&self) {
        self.is_accepted.store(true, Ordering::Relaxed);
    }

    /// Notes that control nodes are at feature level 8, and charge the running requests of a journal that is lost.
    pub fn set_reports_journal(&self) {
        self.reports_journal.store(true, Ordering::Relaxed);
    }

    /// A journal gets its outbox only from then on. So an edge that is started before its mesh is migrated leaves the journal as it was.
    pub fn is_accepted(&self) -> bool {
        self.is_accepted.load(Ordering::Relaxed)
    }

    /// Notes whether control nodes have imported a Redis that had this journal.
    pub fn set_was_imported(&self, was_imported: bool) {
        self.was_imported.get_or_init(|| was_imported);
    }

    /// `None` until they have said it.
    pub(crate) fn was_imported(&self) -> Option<bool> {
        self.was_imported.get().copied()
    }

    /// Whether records are turned into batches.
    pub fn has_begun(&self) -> bool {
        self.state.lock().phase != Phase::Waiting
    }

    /// Whether the process has ended its journal, and every record is acknowledged.
    pub fn is_saved(&self) -> bool {
        let state = self.state.lock();
        state.phase == Phase::Finished && state.queue.iter().all(|queued| queued.batch.rows.is_empty())
    }

    /// Names this process in its batches.
    pub fn source(&self) -> &Bytes {
        &self.source
    }

    /// Notes whether Redis has yet to count some of this edge's usage.
    pub fn set_unsettled(&self, is_unsettled: bool) {
        self.is_unsettled.store(is_unsettled, Ordering::Relaxed);
    }

    /// The state of the region's import, as far as this edge knows.
    pub fn import(&self) -> Import {
        *self.import.lock()
    }

    /// Notes the state of the region's import, which the next batch tells control nodes.
    pub fn set_import(&self, import: Import) {
        *self.import.lock() = import;
    }

    /// For an edge without a journal: its totals so far. Every later record must go to [`Unsent::push_frames`].
    pub fn begin_in_memory(&self, earlier: Vec<Row>) {
        *self.inbox.lock() = Some(Inbox { earlier, frames: Vec::new() });
    }

    /// Takes frames of journal entries; false when more than `room` bytes wait already.
    pub fn push_frames(&self, frames: &[u8], room: usize) -> bool {
        self.inbox.lock().as_mut().filter(|inbox| inbox.frames.len() <= room).map(|inbox| inbox.frames.extend_from_slice(frames)).is_some()
    }

    /// Waits until there may be new batches. Only one task may wait here.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    /// The oldest batches that wait, as many as make one upload.
    pub fn next(&self) -> Vec<UsageBatch> {
        one_upload(self.state.lock().queue.iter().map(|queued| &queued.batch)).cloned().collect()
    }

    /// Every batch that waits.
    pub fn all(&self) -> Vec<UsageBatch> {
        self.state.lock().queue.iter().map(|queued| queued.batch.clone()).collect()
    }

    /// Other edges send the oldest `count` batches. The outbox keeps them, because a next start may be sooner.
    pub fn hand_over(&self, count: usize) {
        self.state.lock().dequeue(count);
    }

    /// The oldest `count` batches are acknowledged. Writes a few bytes to the outbox, without waiting for the disk.
    pub fn acknowledge(&self, count: usize) {
        let done = self.state.lock().dequeue(count);
        if let (Some(directory), Some(number)) = (&self.directory, done.iter().rev().find_map(|queued| queued.completes))
            && let Err(error) = outbox::acknowledge(directory, number)
        {
            tracing::debug!(%error, "the next start sends acknowledged usage again");
        }
    }

    /// The acknowledged batches that the outbox still has, for a control plane that was restored from a backup. Blocks.
    pub fn kept(&self) -> io::Result<Vec<UsageBatch>> {
        self.directory.as_deref().map_or(Ok(Vec::new()), outbox::acknowledged_batches)
    }

    /// The newest usage of this process that is not among the batches `included`, as rows of the kind of period that `filter` counts in.
    pub fn missing_from(&self, included: &UsageSequences, kind: RollupPeriod, filter: &Filter) -> Vec<Row> {
        let state = self.state.lock();
        let sealed = state.recent.iter().filter(|(sequence, _)| !included.contains(*sequence)).flat_map(|(_, rows)| rows);
        let row = |(hour, facets, totals): (Period, &Facets, &UsageTotals)| {
            let period = match kind {
                RollupPeriod::Hour => hour,
                RollupPeriod::Day => hour.day(),
                RollupPeriod::Total => Period::Total,
            };
            let is_wanted = facets.user.is_empty() && filter.names().all(|(facet, name)| **facets.get(facet) == *name);
            is_wanted.then(|| Row { period, facets: facets.clone(), totals: *totals }).filter(|row| filter.wants(row))
        };
        sealed.map(|row| (row.period, &row.facets, &row.totals)).chain(state.open.iter()).filter_map(row).collect()
    }
}

impl State {
    fn dequeue(&mut self, count: usize) -> Vec<Queued> {
        let done: Vec<Queued> = self.queue.drain(..count.min(self.queue.len())).collect();
        self.queued_bytes -= done.iter().map(|queued| queued.batch.rows.len()).sum::<usize>();
        done
    }

    /// `entry` is the number under which the outbox has these batches.
    fn enqueue(&mut self, batches: Vec<UsageBatch>, entry: Option<u64>) {
        let count = batches.len();
        for (batch, number) in batches.into_iter().zip(1..) {
            self.queued_bytes += batch.rows.len();
            self.queue.push_back(Queued { batch, completes: entry.filter(|_| number == count) });
        }
    }
}

/// A random name for a series of batches.
pub fn new_source() -> Bytes {
    Bytes::copy_from_slice(&fastrand::u128(..).to_be_bytes())
}

/// Packs rows into batches that are numbered from `first`. `field` puts them into their list of [`UsageRows`].
pub fn batches_of(rows: &[Row], source: &Bytes, first: u64, field: fn(Vec<RollupRow>) -> UsageRows) -> io::Result<Vec<UsageBatch>> {
    let batch = |(rows, sequence): (&[Row], u64)| {
        let rows = field(rows.iter().map(RollupRow::from).collect()).pack()?;
        Ok(UsageBatch { source: source.clone(), sequence, rows, ..UsageBatch::default() })
    };
    rows.chunks(BATCH_ROWS).zip(first..).map(batch).collect()
}

/// The first of these batches that make one upload.
pub fn one_upload<'a>(batches: impl Iterator<Item = &'a UsageBatch>) -> impl Iterator<Item = &'a UsageBatch> {
    let mut bytes = 0;
    batches.take(UPLOAD_BATCHES).take_while(move |batch| {
        let has_room = bytes < UPLOAD_BYTES;
        bytes += batch.rows.len();
        has_room
    })
}

/// About 70 KB when packed.
pub const BATCH_ROWS: usize = 2_000;
/// A control node stores this much in a fraction of a second.
const UPLOAD_BYTES: usize = 256 << 10;
/// While the collector waits for control nodes. About 25 MB.
const MOST_ADDED: usize = 50_000;
const UPLOAD_BATCHES: usize = 1_000;

#[cfg(test)]
mod tests;
