//! The ledger's writer thread.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use prost::Message;
use tidegate_journal::checkpoint::{self, Checkpoint};
use tidegate_journal::disk::Disk;
use tidegate_journal::entry::{self, Beginning};
use tidegate_journal::frame;
use tidegate_journal::metrics::{Dropped, LedgerMetrics};
use tidegate_journal::progress::Progress;
use tidegate_journal::recover::{self, Recovered};
use tidegate_journal::segment::{Directory, Position};
use tidegate_journal::totals::OwnTotals;
use tidegate_journal::usage::Unsent;
use tidegate_ledger::{Charge, ClientCharge, Ending, Money, RetentionClock};
use tidegate_proto::v1::journal_entry::Entry;
use tidegate_proto::v1::{Begun as BegunEntry, Delivered as DeliveredEntry, GenerationRecord, JournalEntry};
use tidegate_quota::{Gate, Settlement};
use tidegate_runtime::Clock;
use tidegate_runtime::file_errors::is_full;

use super::batch::{Batch, Batches, Key, LANES, OpenRequest};
use super::reservation::{reservation_bytes, reservation_of};
use super::{Opening, PendingSettlement, settlement};
use crate::config::LedgerConfig;
use crate::context::Seen;
use crate::spend::bill::{Bill, Delivered};

/// The thread's state.
pub(super) struct Writer {
    config: LedgerConfig,
    clock: Clock,
    retention_clock: RetentionClock,
    batches: Arc<Batches>,
    /// The empty batch that each thread gets in exchange for its own.
    empty: [Batch; LANES],
    totals: Arc<OwnTotals>,
    metrics: LedgerMetrics,
    gate: Arc<Gate>,
    progress: Arc<Progress>,
    disk: Option<Disk>,
    /// What goes to control nodes. Without a disk it has no journal to read, and gets the records from here once `hands_over` is set.
    unsent: Option<Arc<Unsent>>,
    hands_over: bool,
    has_redis: bool,
    /// Requests that have begun and not ended. Those that end before their batch is fetched are never here, and their beginning needs no entry.
    open: HashMap<Key, Open, foldhash::fast::RandomState>,
    /// Bytes that these have delivered, as noted so far. Kept as a sum, because a round must not cost more with every open stream.
    noted: u64,
    /// Records of requests that ended a moment ago, whose reservations may not be settled with the store yet.
    unsettled: VecDeque<(Instant, GenerationRecord)>,
    /// Entries that are not written yet, and how many.
    buffer: Vec<u8>,
    buffered: u64,
    /// Whether one of them is the record of a request that has ended.
    has_records: bool,
    /// Pending settlements, to be settled once the buffer is written.
    after: Vec<PendingSettlement>,
    checked: Instant,
    summed: Instant,
    /// Something was counted since the last checkpoint.
    changed: bool,
}

struct Open {
    begun: OpenRequest,
    seen: Option<Seen>,
}

impl Open {
    fn noted(&self) -> u64 {
        self.seen.map_or(0, |seen| seen.output_bytes)
    }
}

/// What becomes of the notes, for the rest of the edge to read.
pub(super) struct Results {
    pub(super) totals: Arc<OwnTotals>,
    pub(super) progress: Arc<Progress>,
    pub(super) unsent: Option<Arc<Unsent>>,
    /// Whether an edge of a mesh has its budgets in Redis.
    pub(super) has_redis: bool,
}

impl Writer {
    pub(super) fn new(
        config: &LedgerConfig,
        clock: Clock,
        batches: Arc<Batches>,
        results: Results,
        metrics: LedgerMetrics,
        gate: Arc<Gate>,
    ) -> Self {
        let now = Instant::now();
        let Results { totals, progress, unsent, has_redis } = results;
        let safe_ms = totals.retained_ms().unwrap_or(u64::MAX);
        Self {
            retention_clock: RetentionClock::new(safe_ms.min(clock.unix_millis()), clock.micros() / 1_000),
            config: config.clone(),
            clock,
            batches,
            empty: std::array::from_fn(|_| Batch::default()),
            totals,
            metrics,
            gate,
            progress,
            disk: None,
            unsent,
            has_redis,
            hands_over: false,
            open: HashMap::default(),
            noted: 0,
            unsettled: VecDeque::new(),
            buffer: Vec::new(),
            buffered: 0,
            has_records: false,
            after: Vec::new(),
            checked: now,
            summed: now,
            changed: false,
        }
    }

    /// Begins a new segment after what was found, and ends the requests that were left open: their records are in the journal before this
    /// returns, unless its disk is full.
    pub(super) fn open_files(
        &mut self,
        directory: Arc<Directory>,
        end: Position,
        found: &Recovered,
        threads: &mut Vec<JoinHandle<()>>,
    ) -> io::Result<Vec<Settlement>> {
        let (disk, thread) = Disk::open(directory, end, &self.config.journal(), self.metrics.clone(), Arc::clone(&self.progress))?;
        threads.push(thread);
        self.disk = Some(disk);
        self.unsettled = found.unsettled.iter().map(|record| (Instant::now(), record.clone())).collect();
        let mut ended = Vec::with_capacity(found.open.len());
        for (begun, delivered) in &found.open {
            let generation = recover::record_of(begun, delivered.as_ref());
            self.metrics.recovered.inc();
            let held = found.holding.get(&begun.id).map(Vec::as_slice).unwrap_or_default();
            let served = held.iter().rposition(|held| *held.provider_name == *generation.provider_name);
            let by_attempt = served.map(|at| held[at].reservation.to_vec()).unwrap_or_default();
            let record = GenerationRecord {
                reservation: begun.reservation.clone(),
                attempt_reservation: by_attempt.into(),
                ..GenerationRecord::from(&generation)
            };
            self.entry(Entry::Ended(record.clone()));
            self.not_settled(record);
            ended.extend(reservation_of(&begun.reservation).map(|reservation| settlement(&generation, reservation)));
            let taken_over = |at: usize| served.is_some_and(|served| at != served && held[at].reservation == held[served].reservation);
            for (at, held) in held.iter().enumerate().filter(|(at, _)| !taken_over(*at)) {
                // An attempt that did not serve has used nothing; most of these reservations are settled with the store already.
                let settled = |reservation| match Some(at) == served {
                    true => settlement(&generation, reservation),
                    false => Settlement::nothing(reservation),
                };
                ended.extend(reservation_of(&held.reservation).map(settled));
            }
            self.totals.add(&generation);
        }
        if !self.buffer.is_empty()
            && let Some(disk) = &mut self.disk
        {
            match disk.write(&mut self.buffer) {
                Ok(()) => {
                    disk.sync_now()?;
                    self.buffered = 0;
                }
                // These entries wait for room, as all entries do. Another start would find the same requests open, and settle them once.
                Err(error) if is_full(&error) => disk.failed(&error, self.buffer.len()),
                Err(error) => return Err(error),
            }
        }
        self.changed = true;
        self.write_checkpoint(false);
        Ok(ended)
    }

    /// Runs until a stop is requested. A round takes what requests have left, writes it, and sleeps a little, so that the requests of a busy edge
    /// need not wake the writer, and entries are written in groups.
    pub(super) fn run(mut self) {
        self.batches.serve();
        let mut is_busy = false;
        while !self.batches.is_stopping() {
            if !is_busy && self.batches.fall_asleep() {
                std::thread::park_timeout(self.park_duration());
            }
            let flush = self.batches.feed.asked();
            // When the disk takes nothing, the rest waits where it is.
            is_busy = self.buffer.len() > self.config.queue.bytes || self.fetch();

            self.round();
            self.batches.feed.set_written(flush);
            if is_busy && !self.batches.is_stopping() {
                std::thread::sleep(NAP);
            }
        }
        self.finish();
    }

    /// How long to sleep when requests leave nothing: until the next checkpoint or sync is due.
    fn park_duration(&self) -> Duration {
        let has_work = !self.open.is_empty() || !self.buffer.is_empty();
        let checkpoint = has_work.then(|| self.config.checkpoint.saturating_sub(self.checked.elapsed()));
        let sync = self.disk.as_ref().and_then(|disk| disk.until_sync(&self.config.journal()));
        checkpoint.into_iter().chain(sync).fold(IDLE, Duration::min).max(NAP)
    }

    /// Takes what every thread has left; false when there was nothing.
    fn fetch(&mut self) -> bool {
        if let Some(unsent) = self.unsent.clone().filter(|unsent| self.disk.is_none() && !self.hands_over && unsent.is_accepted()) {
            self.write_checkpoint(true);
            if let Ok((_, rows)) = self.totals.saved() {
                unsent.begin_in_memory(rows);
                self.hands_over = true;
            }
        }
        let mut any = false;
        for lane in 0..LANES {
            let mut batch = std::mem::take(&mut self.empty[lane]);
            if self.batches.exchange(lane, &mut batch) {
                any = true;
                self.take(&mut batch);
            }
            self.empty[lane] = batch;
        }
        any
    }

    /// Empties the batch. What remains is its memory, and the beginnings that go back with it.
    fn take(&mut self, batch: &mut Batch) {
        // The thread has not taken these back, so they are freed here.
        batch.returned.clear();
        for begun in batch.begun.drain(..).flatten() {
            self.begin(begun);
        }
        for (key, holding) in batch.holding.drain(..) {
            let Some(open) = self.open.get_mut(&key) else { continue };
            open.begun.holding.push(holding.clone());
            self.entry(Entry::Holding(holding));
        }
        for open in batch.ended.drain(..).filter_map(|key| self.open.remove(&key)) {
            self.noted -= open.noted();
            batch.returned.push(open.begun);
        }
        let records = batch.records();
        if records > 0 {
            self.changed = true;
            // Added at once: records that waited for the end of their group would be most of the memory that this thread reads.
            self.totals.take(&mut batch.totals);
            if !batch.budget_rows.is_empty() {
                self.totals.add_budget_rows(batch.budget_rows.drain(..));
            }
            for (ending, count) in Ending::ALL.iter().zip(std::mem::take(&mut batch.endings)) {
                if count > 0 {
                    self.metrics.records.with_label_values(&[ending.as_str()]).inc_by(count);
                }
            }
        }
        if self.disk.is_none() && !batch.entries.is_empty() {
            self.batches.feed.push_frames(&batch.entries, records, self.clock.unix_millis());
            let unsent = self.unsent.as_ref().filter(|_| self.hands_over);
            if unsent.is_some_and(|unsent| !unsent.push_frames(&batch.entries, self.config.queue.bytes)) {
                self.metrics.dropped(Dropped::QueueFull, records as u64);
            }
            batch.entries.clear();
            batch.unsettled.clear();
        }
        if !batch.entries.is_empty() {
            self.buffered += records as u64;
            self.has_records = true;
            self.buffer.extend_from_slice(&batch.entries);
            for record in batch.unsettled.drain(..) {
                let entry = batch.entries.get(record).and_then(|entry| JournalEntry::decode(entry).ok()?.entry);
                if let Some(Entry::Ended(record)) = entry {
                    self.not_settled(record);
                }
            }
            batch.entries.clear();
            batch.entries.shrink_to(KEPT);
        }
        self.after.append(&mut batch.owed);
    }

    /// Notes a request that was open when its batch was fetched.
    fn begin(&mut self, begun: OpenRequest) {
        if self.disk.is_some() {
            let buffer = &mut self.buffer;
            beginning(&begun.opening, |beginning| frame::append_with(buffer, |out| entry::begun(beginning, out)));
            self.buffered += 1;
            for held in &begun.holding {
                self.entry(Entry::Holding(held.clone()));
            }
        }
        self.open.insert(Key::of(&begun.opening), Open { begun, seen: None });
    }

    /// Remembers a record whose reservation may not be settled with the store yet.
    fn not_settled(&mut self, record: GenerationRecord) {
        if self.disk.is_some() && !(record.reservation.is_empty() && record.attempt_reservation.is_empty()) {
            self.unsettled.push_back((Instant::now(), record));
        }
    }

    fn entry(&mut self, entry: Entry) {
        if self.disk.is_some() {
            frame::append(&mut self.buffer, &JournalEntry { entry: Some(entry) });
            self.buffered += 1;
        }
    }

    fn round(&mut self) {
        if self.checked.elapsed() >= self.config.checkpoint {
            self.checked = Instant::now();
            self.note_deliveries();
        }
        while self.unsettled.front().is_some_and(|(ended, _)| ended.elapsed() > SETTLED_WITHIN) {
            self.unsettled.pop_front();
        }
        self.metrics.open.set(i64::try_from(self.open.len()).unwrap_or(i64::MAX));
        self.write();
        if self.buffer.is_empty() {
            self.metrics.noted.set(i64::try_from(self.noted).unwrap_or(i64::MAX));
        }
        if self.changed && self.summed.elapsed() >= CHECKPOINT_EVERY {
            self.write_checkpoint(true);
        }
    }

    /// What open streams have delivered since the last look.
    fn note_deliveries(&mut self) {
        if self.disk.is_none() || self.buffer.len() > self.config.queue.bytes {
            return;
        }
        for open in self.open.values_mut() {
            let seen = open.begun.opening.context.live.see();
            if seen.is_none() || seen == open.seen {
                continue;
            }
            self.noted -= open.noted();
            open.seen = seen;
            self.noted += open.noted();
            if let Some(entry) = delivered(open) {
                frame::append(&mut self.buffer, &JournalEntry { entry: Some(Entry::Delivered(entry)) });
                self.buffered += 1;
            }
        }
    }

    fn write(&mut self) {
        let Some(disk) = &mut self.disk else { return self.settle_all() };
        if !self.buffer.is_empty() {
            match disk.write(&mut self.buffer) {
                Ok(()) => {
                    self.buffered = 0;
                    disk.try_again();
                    if std::mem::take(&mut self.has_records) {
                        self.progress.wake_readers();
                    }
                }
                Err(error) => {
                    disk.failed(&error, self.buffer.len());
                    // Quotas do not wait for a disk: the record stays in memory, and its reservation is settled now, in case a crash loses the
                    // record.
                    if disk.failing_for() < SETTLE_ANYWAY {
                        return;
                    }
                }
            }
        } else {
            disk.try_again();
        }
        self.settle_all();
        if let Some(disk) = &mut self.disk {
            disk.sync_when_due(&self.config.journal());
        }
    }

    fn settle_all(&mut self) {
        for owed in self.after.drain(..) {
            owed.settle(&self.gate);
        }
    }

    /// Hands the totals over to be written, when everything that they count is written. Old segments go only once the edge `is_running`: at its
    /// start, the journal's readers have not yet said which they need.
    fn write_checkpoint(&mut self, is_running: bool) {
        self.summed = Instant::now();
        let now_ms = self.clock.unix_millis();
        let expiry_ms = self.retention_clock.now(now_ms, self.clock.micros() / 1_000);
        let Some(disk) = &mut self.disk else {
            if let Err(error) = self.totals.save(self.totals.seal(), &Checkpoint::default(), expiry_ms) {
                tracing::error!(%error, "cannot add up this edge's usage in memory; set `ledger.directory`");
            }
            self.changed = false;
            self.gate.store().finalize_settlements(REPEATED_WITHIN);
            return;
        };
        if !self.buffer.is_empty() {
            return;
        }
        let open = || self.open.values();
        let checkpoint = Checkpoint {
            open: open().map(|open| begun(&open.begun.opening)).collect(),
            delivered: open().filter_map(delivered).collect(),
            holding: open().flat_map(|open| open.begun.holding.iter().cloned()).collect(),
            unsettled: self.unsettled.iter().map(|(_, record)| record.clone()).collect(),
            ..checkpoint::at(disk.position(), now_ms)
        };
        let totals = Arc::clone(&self.totals);
        let seal = totals.seal();
        let has_redis = self.has_redis;
        let save = move || {
            totals.save(seal, &checkpoint, expiry_ms)?;
            totals.keep_rollback_possible(has_redis)
        };
        if disk.write_checkpoint(Box::new(save)) {
            self.changed = false;
            self.gate.store().finalize_settlements(REPEATED_WITHIN);
        }
        if is_running {
            disk.remove_old(&self.config.journal(), Duration::from_millis(now_ms - expiry_ms));
        }
    }

    /// The last round: what is left is written, or counted as lost.
    fn finish(mut self) {
        self.batches.close();
        self.fetch();
        self.round();
        if !self.buffer.is_empty() {
            tracing::error!(
                bytes = self.buffer.len(),
                entries = self.buffered,
                "cannot flush the journal at shutdown; the buffered entries are lost"
            );
            self.metrics.dropped(Dropped::Shutdown, self.buffered);
        }
        self.settle_all();
        self.write_checkpoint(true);
        if let Some(disk) = self.disk {
            disk.close();
        }
        self.progress.end();
    }
}

/// What is to be known of a request after a crash.
fn beginning<T>(opening: &Opening, tell: impl FnOnce(&Beginning<'_>) -> T) -> T {
    let reservation = opening.reservation.as_deref().map(reservation_bytes).unwrap_or_default();
    let context = &opening.context;
    let account = opening.context.principal.account();
    tell(&Beginning {
        id: &context.arrived.id,
        created_ms: context.arrived.created_ms,
        key: context.principal.counted_as(),
        organisation: account.organisation.as_deref().unwrap_or_default(),
        workspace: account.workspace.as_deref().unwrap_or_default(),
        model: &context.state.model(context.model).slug,
        region: &context.arrived.region,
        streamed: context.streamed,
        reservation: &reservation,
        app_title: context.hints.title.as_deref().unwrap_or_default(),
        http_referer: context.hints.referer.as_deref().unwrap_or_default(),
        api: context.arrived.api.as_str(),
        tags: context.hints.tags.as_deref().unwrap_or_default(),
        requested: context.recorded_name(context.model),
        month: &context.month,
        end_user_budgets: &opening.end_user_budgets,
    })
}

/// The beginning as a message of the journal.
fn begun(opening: &Opening) -> BegunEntry {
    beginning(opening, |beginning| BegunEntry {
        id: beginning.id.to_owned(),
        created_ms: beginning.created_ms,
        key: beginning.key.to_owned(),
        organisation: beginning.organisation.to_owned(),
        workspace: beginning.workspace.to_owned(),
        model: beginning.model.to_owned(),
        region: beginning.region.to_owned(),
        streamed: beginning.streamed,
        reservation: beginning.reservation.to_vec().into(),
        app_title: beginning.app_title.to_owned(),
        http_referer: beginning.http_referer.to_owned(),
        api: beginning.api.to_owned(),
        tags: beginning.tags.to_owned(),
        requested: beginning.requested.to_owned(),
        month: beginning.month.to_owned(),
        end_user_budgets: beginning.end_user_budgets.iter().map(Into::into).collect(),
    })
}

/// The bill so far, as if the response was cut off now.
fn delivered(open: &Open) -> Option<DeliveredEntry> {
    let opening = &open.begun.opening;
    let seen = open.seen.as_ref()?;
    let target = opening.context.state.target(seen.endpoint);
    let so_far = Delivered {
        task: opening.context.arrived.api.task(),
        reported: seen.reported,
        output_bytes: seen.output_bytes,
        hidden_reasoning: 0,
        content_seen: true,
        finish_reason: seen.finished.then_some("stop"),
        upstream_cost: None,
        service_tier: None,
        extras: None,
        changes: &[],
        prompt_tokens: opening.prompt_tokens,
    };
    let own_key = opening.context.state.is_own_key(seen.credential);
    let mut bill = Bill::of(Ending::Cut, &so_far, Some(target), own_key, &opening.context);
    if seen.output_bytes == 0 {
        // The provider bills the prompt, but the client has got nothing.
        bill.charge = Charge::default();
        bill.toll = ClientCharge::default();
        if bill.upstream == Money::ZERO {
            return None;
        }
    }
    Some(DeliveredEntry {
        id: opening.context.arrived.id.to_string(),
        model: target.model.to_string(),
        provider_name: target.provider.name.to_string(),
        endpoint: target.name.to_string(),
        usage: Some((&bill.usage).into()),
        charge: Some((&bill.charge).into()),
        fee: Some(bill.toll.fee.into()),
        charged: Some(bill.toll.charged.into()),
        upstream_cost: Some(bill.upstream.into()),
        own_key,
        credential: opening.context.recorded_credential(seen.credential, true).map(ToString::to_string).unwrap_or_default(),
        requested: opening.context.recorded_name(opening.context.state.endpoint(seen.endpoint).model()).to_owned(),
    })
}

/// Pause between two rounds of a busy writer: requests lose no time by it, and a group has a few dozen entries under load. Waking five hundred
/// times for a thousand requests would cost as much as their records; a crash loses what came since the last round.
const NAP: Duration = Duration::from_millis(5);

/// Longest wait of an idle writer.
const IDLE: Duration = Duration::from_secs(1);
/// Bytes of room for records that a batch keeps: enough for a busy thread between two rounds.
const KEPT: usize = 1 << 20;
/// A disk that takes nothing for this long does not hold up settlements any more.
const SETTLE_ANYWAY: Duration = Duration::from_secs(1);
/// A reservation is settled with the store within this time after its record was written. If the store is away for longer, the journal forgets
/// the reservation, which then expires as consumed.
const SETTLED_WITHIN: Duration = Duration::from_secs(60);
/// A start repeats the settlements of [`SETTLED_WITHIN`] before its checkpoint. The rest is for checkpoints that are not on the disk yet.
const REPEATED_WITHIN: Duration = Duration::from_secs(120);
/// How often the totals are written. A start reads at most this much time of the journal again.
const CHECKPOINT_EVERY: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests;
