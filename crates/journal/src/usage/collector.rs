//! The thread that turns records into batches.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bytes::Bytes;
use prost::Message;
use tidegate_ledger::{Generation, Period, RetentionClock, Row};
use tidegate_proto::v1::journal_entry::Entry;
use tidegate_proto::v1::{GenerationRecord, JournalEntry, UsageBatch, UsageEdge, UsageJournal, UsageRows};
use tidegate_runtime::Clock;

use super::outbox::{self, Outbox};
use super::running::Running;
use super::{BATCH_ROWS, Import, Phase, Unsent, batches_of, new_source};
use crate::frame::{self, Frame};
use crate::metrics::LedgerMetrics;
use crate::progress::{Destination, Progress};
use crate::segment::{self, Position};
use crate::tail::Tail;
use crate::totals::OwnTotals;

/// What the thread works with.
pub struct Collector {
    /// Where batches go.
    pub unsent: Arc<Unsent>,
    /// What a journal had before it was first reported.
    pub totals: Arc<OwnTotals>,
    /// Who makes the outbox of a journal.
    pub start: Start,
    /// The region of the edge.
    pub region: String,
    /// The name of the edge.
    pub edge: String,
    /// How far the journal is written.
    pub progress: Arc<Progress>,
    /// What is counted of it.
    pub metrics: LedgerMetrics,
    /// The time.
    pub clock: Clock,
}

/// How control nodes get what a journal had before it was first reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// From the journal's own totals.
    OwnTotals,
    /// From the region's Redis. The export to Redis makes the outbox, because only it knows how much Redis has.
    Redis,
}

/// A collector that has begun.
struct Run<'a> {
    collector: &'a Collector,
    journal: Option<Journal>,
    /// Of the newest batch.
    sequence: u64,
    sealed: Option<Instant>,
    /// Every record from before this time has been read, Unix milliseconds.
    until_ms: u64,
    /// What the newest batch said.
    was_unsettled: bool,
    was_importing: bool,
    /// Since the last seal.
    records: u64,
    swept: Instant,
    retention_clock: RetentionClock,
}

struct Journal {
    tail: Tail,
    outbox: Outbox,
    read: Position,
    id: String,
    running: Running,
    /// How many entries were dropped, and between which times.
    dropped: u64,
    dropped_ms: [u64; 2],
}

impl Collector {
    /// Starts the thread, which ends after the journal has.
    pub fn spawn(self) -> io::Result<JoinHandle<()>> {
        std::thread::Builder::new().name("ledger-usage".to_owned()).spawn(move || self.run())
    }

    fn run(&self) {
        self.progress.collector.get_or_init(std::thread::current);
        let mut run = None;
        let mut failing = false;
        loop {
            let has_ended = self.progress.has_ended();
            let done = match &mut run {
                None => self.begin().and_then(|begun| begun.map_or(Ok(()), |begun| run.insert(begun).round(has_ended))),
                Some(run) => Run::round(run, has_ended),
            };
            if let (Err(error), false) = (&done, failing) {
                tracing::error!(%error, "usage cannot be prepared for control nodes; it stays in the journal");
            }
            // The sender clears this with its next acknowledgement.
            failing = done.is_err();
            if failing {
                self.progress.fails(Destination::Control, true);
            }
            if has_ended {
                return;
            }
            if !failing && run.as_ref().is_some_and(Run::is_idle) {
                std::thread::park_timeout(IDLE);
            } else {
                std::thread::sleep(LOOK_EVERY);
            }
        }
    }

    /// `None` while this edge does not report yet.
    fn begin(&self) -> io::Result<Option<Run<'_>>> {
        let journal = match self.unsent.directory.as_deref() {
            Some(directory) => {
                if !outbox::exists(directory) {
                    if self.start == Start::Redis || !self.unsent.is_accepted() {
                        return Ok(None);
                    }
                    let (position, rows) = self.totals.saved()?;
                    begin_outbox(directory, position, rows, &self.region)?;
                }
                let (outbox, waiting) = Outbox::open(directory)?;
                let mut state = self.unsent.state.lock();
                waiting.into_iter().for_each(|entry| state.enqueue(entry.batches, Some(entry.number)));
                let tail = Tail::new(directory.to_owned(), Destination::Control.as_str(), outbox.position, Arc::clone(&self.progress));
                let id = segment::journal_id(directory)?;
                Some(Journal { tail, read: outbox.position, outbox, id, running: Running::default(), dropped: 0, dropped_ms: [0; 2] })
            }
            None => {
                let Some(rows) = self.unsent.inbox.lock().as_mut().map(|inbox| std::mem::take(&mut inbox.earlier)) else { return Ok(None) };
                let batches = earlier(rows, &self.region, &new_source())?;
                self.unsent.state.lock().enqueue(batches, None);
                None
            }
        };
        self.unsent.state.lock().phase = Phase::Collecting;
        self.unsent.changed.notify_one();
        Ok(Some(Run {
            collector: self,
            journal,
            sequence: 0,
            sealed: None,
            until_ms: 0,
            was_unsettled: false,
            was_importing: false,
            retention_clock: RetentionClock::new(self.clock.unix_millis(), self.clock.micros() / 1_000),
            records: 0,
            swept: Instant::now(),
        }))
    }
}

impl Run<'_> {
    /// Whether only a new record is urgent. With Redis, its loss is too.
    fn is_idle(&self) -> bool {
        self.journal.as_ref().is_some_and(|journal| journal.running.is_empty())
            && self.collector.start == Start::OwnTotals
            && self.records == 0
    }

    fn round(&mut self, has_ended: bool) -> io::Result<()> {
        let unsent = &self.collector.unsent;
        let now_ms = self.collector.clock.unix_millis();
        if !self.read()? {
            return Ok(());
        }
        if let Some(journal) = &mut self.journal {
            journal.note_drops(self.collector.metrics.dropped_for_room(), self.until_ms, now_ms);
        }
        self.until_ms = now_ms;
        let (has_rows, is_waiting) = {
            let state = &mut *unsent.state.lock();
            state.added.drain(..).for_each(|(facets, at_ms, totals)| state.open.add_counts(facets, at_ms, totals));
            (state.open.iter().len() > 0, !state.queue.is_empty())
        };
        let after = |time: Duration| self.sealed.is_none_or(|sealed| sealed.elapsed() >= time);
        let is_due = match (has_rows, is_waiting) {
            (true, false) => after(SEAL_EVERY),
            (true, true) => after(SEAL_ANYWAY),
            (false, false) => {
                let has_cost_more = unsent.reports_journal.load(Ordering::Relaxed)
                    && self.journal.as_ref().is_some_and(|journal| journal.running.has_changed);
                after(if has_cost_more { SEAL_EVERY } else { HEARTBEAT })
                    || self.was_unsettled != unsent.is_unsettled.load(Ordering::Relaxed)
                    || self.was_importing != (unsent.import() == Import::Due)
            }
            (false, true) => false,
        };
        if is_due || has_ended {
            self.seal(has_ended)?;
        }
        if let Some(journal) = self.journal.as_ref().filter(|_| self.swept.elapsed() >= SWEEP_EVERY) {
            self.swept = Instant::now();
            let held_back = now_ms - self.retention_clock.now(now_ms, self.collector.clock.micros() / 1_000);
            journal.outbox.remove_old(Duration::from_millis(held_back))?;
        }
        Ok(())
    }

    /// Adds up the records that are written; false when too much waits to read them all.
    fn read(&mut self) -> io::Result<bool> {
        let unsent = &self.collector.unsent;
        let mut frames = io::Cursor::new(Vec::new());
        loop {
            let (rows, queued_bytes) = {
                let state = unsent.state.lock();
                (state.open.iter().len(), state.queued_bytes)
            };
            if rows >= OPEN_ROWS {
                self.seal(false)?;
            }
            let is_between_reads = frames.position() == frames.get_ref().len() as u64;
            if queued_bytes > QUEUED_BYTES && is_between_reads {
                return Ok(false);
            }
            let record = match &mut self.journal {
                Some(journal) => journal.next_record()?,
                None => {
                    if is_between_reads && let Some(inbox) = &mut *unsent.inbox.lock() {
                        frames = io::Cursor::new(std::mem::take(&mut inbox.frames));
                    }
                    next_in(&mut frames)?
                }
            };
            let Some(record) = record else { return Ok(true) };
            // A record of a newer version is left out, as in the edge's own totals. The start has reported it.
            if let Ok(generation) = Generation::try_from(record) {
                unsent.state.lock().open.add(&generation);
                self.records += 1;
            }
        }
    }

    /// Makes batches of what is open. After an error, everything is as it was.
    fn seal(&mut self, is_last: bool) -> io::Result<()> {
        let Collector { unsent, region, edge, metrics, .. } = self.collector;
        let open = |(period, facets, &totals)| Row { period, facets: Clone::clone(facets), totals };
        let rows: Vec<Row> = unsent.state.lock().open.iter().map(open).collect();
        let first = self.sequence + 1;
        let unsettled = unsent.is_unsettled.load(Ordering::Relaxed);
        let importing = unsent.import() == Import::Due;
        let mut batches = batches_of(&rows, &unsent.source, first, |added| UsageRows { added, ..UsageRows::default() })?;
        if unsent.reports_line_items {
            let items = unsent.state.lock().open.line_items();
            let next = first + batches.len() as u64;
            batches.extend(batches_of(&items, &unsent.source, next, |line_items| UsageRows { line_items, ..UsageRows::default() })?);
        }
        if batches.is_empty() {
            batches.push(UsageBatch { source: unsent.source.clone(), sequence: first, ..UsageBatch::default() });
        }
        if let Some(last) = batches.last_mut() {
            last.edge = Some(UsageEdge {
                region: region.clone(),
                name: edge.clone(),
                until_ms: self.until_ms,
                stopped: is_last,
                unsettled,
                importing,
            });
            if let Some(journal) = self.journal.as_mut().filter(|_| unsent.reports_journal.load(Ordering::Relaxed)) {
                let [dropped_from_ms, dropped_until_ms] = journal.dropped_ms;
                let open = journal.running.pack()?;
                last.journal =
                    Some(UsageJournal { id: journal.id.clone(), open, dropped_from_ms, dropped_until_ms, ..UsageJournal::default() });
            }
        }
        let entry = match self.journal.as_mut().filter(|_| !rows.is_empty()) {
            Some(journal) => Some(journal.outbox.append(journal.read, &batches).inspect(|_| journal.tail.done_until(journal.read))?),
            None => None,
        };
        self.sequence += batches.len() as u64;
        self.sealed = Some(Instant::now());
        self.was_unsettled = unsettled;
        self.was_importing = importing;
        metrics.exported.with_label_values(&[Destination::Control.as_str()]).inc_by(std::mem::take(&mut self.records));
        let mut state = unsent.state.lock();
        state.open.clear();
        state.recent.extend((first..).zip(rows.chunks(BATCH_ROWS).map(<[Row]>::to_vec)));
        let surplus = state.recent.len().saturating_sub(RECENT_BATCHES);
        state.recent.drain(..surplus);
        state.enqueue(batches, entry);
        if is_last {
            state.phase = Phase::Finished;
        }
        drop(state);
        unsent.changed.notify_one();
        Ok(())
    }
}

impl Journal {
    fn next_record(&mut self) -> io::Result<Option<GenerationRecord>> {
        while let Some(payload) = self.tail.next_payload()? {
            match segment::decode(&payload) {
                Some(Entry::Ended(record)) => {
                    self.running.end(&record.id);
                    self.read = self.tail.position();
                    return Ok(Some(record));
                }
                Some(entry) => self.running.take(entry),
                None => {}
            }
        }
        Ok(None)
    }

    /// `dropped` counts all entries that found no room. The last look was at `before_ms`.
    fn note_drops(&mut self, dropped: u64, before_ms: u64, now_ms: u64) {
        if dropped > self.dropped {
            let from_ms = if self.dropped == 0 { before_ms.max(1) } else { self.dropped_ms[0] };
            self.dropped_ms = [from_ms, now_ms];
            self.dropped = dropped;
        }
    }
}

fn next_in(frames: &mut impl io::Read) -> io::Result<Option<GenerationRecord>> {
    while let Frame::Whole { payload, .. } = frame::read(frames)? {
        if let Ok(JournalEntry { entry: Some(Entry::Ended(record)) }) = JournalEntry::decode(payload.as_slice()) {
            return Ok(Some(record));
        }
    }
    Ok(None)
}

/// Makes the outbox of a journal. `rows` are the totals before `from` that control nodes get from nobody else.
pub(crate) fn begin_outbox(directory: &Path, from: Position, rows: Vec<Row>, region: &str) -> io::Result<()> {
    // Named after the journal, so that a copy of this volume does not count again.
    let source = Bytes::copy_from_slice(&blake3::hash(segment::journal_id(directory)?.as_bytes()).as_bytes()[..16]);
    outbox::create(directory, from, earlier(rows, region, &source)?)
}

fn earlier(mut rows: Vec<Row>, region: &str, source: &Bytes) -> io::Result<Vec<UsageBatch>> {
    // An edge keeps these without its region, and budgets are restored by region.
    rows.iter_mut().filter(|row| row.period == Period::Total).for_each(|row| row.facets.region = region.into());
    rows.sort_by(|a, b| (a.period, &a.facets).cmp(&(b.period, &b.facets)));
    batches_of(&rows, source, 1, |earlier| UsageRows { earlier, ..UsageRows::default() })
}

/// An edge's `GET /key` includes its own requests after this time.
const LOOK_EVERY: Duration = Duration::from_millis(100);
const IDLE: Duration = Duration::from_secs(1);
/// Below the 3 s after which counters are restored in a Redis that was wiped.
const SEAL_EVERY: Duration = Duration::from_secs(2);
/// Also while nothing is acknowledged, so that the journal's segments can be removed.
const SEAL_ANYWAY: Duration = Duration::from_secs(600);
/// An idle edge says this often that it has nothing to report.
const HEARTBEAT: Duration = Duration::from_secs(10);
const SWEEP_EVERY: Duration = Duration::from_secs(60);
/// Rows that are sealed without waiting: about 5 MB of memory.
const OPEN_ROWS: usize = 10_000;
/// Beyond this many bytes of batches that wait, records stay in the journal.
const QUEUED_BYTES: usize = 64 << 20;
/// More than a control node is usually behind.
const RECENT_BATCHES: usize = 8;
