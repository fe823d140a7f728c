//! Exports an edge's journal to its region's ledger.
//!
//! If the region's ledger does not know the journal, it first gets the edge's usage totals, which go back further. Then it gets the records
//! and their increments.
//!
//! After a data loss, the counters of limits are restored from the region's totals. So a record with a pending settlement is held back, or
//! it would count twice.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use redis::cmd;
use tidegate_ledger::{Facets, Generation, Period, Retention, Row, UsageTotals};
use tidegate_proto::v1::GenerationRecord;
use tidegate_quota::{Gate, MOST_REDIS_ARGUMENTS, StoreError};
use tidegate_runtime::{BoxFuture, Clock, Shutdown};
use tokio::time::Instant;

use super::passed::Passed;
use super::{RegionLedger, Series, bytes_of, owner_of, row};
use crate::metrics::LedgerMetrics;
use crate::progress::{Destination, Progress};
use crate::segment::Position;
use crate::tail::{Tail, Tailed};
use crate::totals::OwnTotals;
use crate::usage::{Unsent, begin_outbox, outbox};

/// The task's state.
pub struct Export {
    /// Where it goes.
    pub region: Arc<RegionLedger>,
    /// Directory of the journal.
    pub directory: PathBuf,
    /// Id of the journal: the same after a restart.
    pub journal: String,
    /// How far the journal is written.
    pub progress: Arc<Progress>,
    /// What is counted of it.
    pub metrics: LedgerMetrics,
    /// How long totals are kept.
    pub retention: Retention,
    /// How long single records are kept.
    pub keep: Duration,
    /// The time.
    pub clock: Clock,
    /// The gate to the store of counters.
    pub gate: Arc<Gate>,
    /// What goes to control nodes; `None` on a standalone edge.
    pub unsent: Option<Arc<Unsent>>,
    /// What the region's ledger is filled from.
    pub totals: Arc<OwnTotals>,
}

/// What is to be passed on next.
struct Next {
    /// The place of the journal that the region's ledger has.
    place: String,
    from: Source,
}

enum Source {
    /// Totals as of a place of the journal, and how many of them are passed on.
    Totals { until: Position, rows: Vec<Row>, passed: usize },
    /// The journal, whose totals are passed on up to `summed`.
    Journal { tail: Tail, summed: Position },
}

/// What became of a step.
enum Step {
    /// So many records were passed on, and there may be more.
    On(Next, u64),
    /// There was nothing to pass on.
    Idle(Next),
    /// The region's ledger has another place than it should: it was wiped, or lost its last writes.
    Elsewhere,
}

/// What is passed on in one step.
#[derive(Default)]
struct Batch {
    records: Vec<(String, Vec<u8>)>,
    totals: BTreeMap<(String, Facets), (Period, UsageTotals)>,
    until: Position,
}

impl Export {
    /// Runs until a stop is requested and everything that is written was passed on, or the store is away.
    pub fn run(self, stop: Shutdown) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let written_at_start = self.progress.written();
            if self.totals.is_new() {
                self.progress.reached_region(written_at_start);
            }
            let has_outbox = outbox::exists(&self.directory);
            let series = if has_outbox || self.unsent.is_some() { Series::Copy } else { Series::Original };
            let mut needs_outbox = series == Series::Copy && !has_outbox;
            let is_ready = |unsent: &Arc<Unsent>| unsent.is_accepted() && (self.totals.is_new() || unsent.was_imported().is_some());
            while needs_outbox && !self.unsent.as_ref().is_none_or(is_ready) {
                if stop.is_requested() {
                    return;
                }
                pause(&stop, LOOK_EVERY).await;
            }
            // This needs no Redis, so a new edge reports to control nodes even while Redis is down. After a failure, the loop tries again.
            if needs_outbox && self.totals.is_new() {
                needs_outbox = self.begin_outbox(Position::default(), Vec::new()).await.is_err();
            }

            let mut failing = false;
            let mut next: Option<Next> = None;
            // The place that the region's ledger should have. It is also remembered while the ledger cannot be asked; otherwise a loss would go
            // unnoticed.
            let mut known: Option<String> = None;
            let mut look_at = self.clock.next_tick(LOOK_AGAIN);
            loop {
                let stopping = stop.is_requested();
                let written = self.progress.written();
                let begun = match next.take() {
                    Some(next) if Instant::now() < look_at => Ok(next),
                    // This is checked even when there is nothing to pass on: when the ledger was wiped, others wait for what this journal has of it.
                    next => {
                        look_at = self.clock.next_tick(LOOK_AGAIN);
                        self.look(next, known.as_deref(), failing, &stop).await
                    }
                };
                let result = match begun {
                    Ok(next) if needs_outbox => self.hand_over(next, written_at_start).await.inspect(|_| needs_outbox = false),
                    Ok(next) => self.step(next, series).await,
                    Err(error) => Err(error),
                };
                if result.is_ok() && std::mem::take(&mut failing) {
                    tracing::info!("records reach the region's ledger again");
                    self.progress.fails(Destination::Region, false);
                }
                if matches!(result, Ok(Step::Idle(_))) {
                    self.progress.reached_region(written);
                }
                match result {
                    Ok(Step::On(on, records)) => {
                        self.metrics.exported.with_label_values(&["region"]).inc_by(records);
                        known = Some(on.place.clone());
                        next = Some(on);
                    }
                    Ok(Step::Idle(_)) if stopping => return,
                    Ok(Step::Idle(idle)) => {
                        known = Some(idle.place.clone());
                        next = Some(idle);
                        self.wait_for_records(look_at, &stop).await;
                    }
                    Ok(Step::Elsewhere) => {}
                    Err(error) => {
                        if !std::mem::replace(&mut failing, true) {
                            tracing::warn!(%error, "cannot export records to the regional ledger; they stay in the journal");
                            self.progress.fails(Destination::Region, true);
                        }
                        if stopping {
                            return;
                        }
                        pause(&stop, RETRY_EVERY).await;
                    }
                }
            }
        })
    }

    /// Records of a busy edge are gathered for [`LOOK_EVERY`].
    async fn wait_for_records(&self, until: Instant, stop: &Shutdown) {
        let gathered = Instant::now() + LOOK_EVERY;
        // All branches only wait, and a notice that nobody took is kept.
        tokio::select! {
            () = stop.requested() => tokio::time::sleep(STOPPING_PAUSE).await,
            () = tokio::time::sleep_until(until) => {}
            () = self.progress.region_export.notified() => tokio::time::sleep_until(gathered).await,
        }
    }

    /// Divides the journal at the place that the region's ledger has: control nodes import what is before it from Redis, and get the rest from this
    /// edge.
    async fn hand_over(&self, next: Next, written_at_start: Position) -> Result<Step, StoreError> {
        let was_imported = self.unsent.as_ref().and_then(|unsent| unsent.was_imported()) == Some(true);
        let (from, rows) = match &next.from {
            // Redis has lost the place after its import, which had all that the old edge had written.
            _ if next.place.is_empty() && was_imported && !self.totals.is_new() => (written_at_start, Vec::new()),
            Source::Totals { until, rows, passed } => (*until, rows.get(*passed..).unwrap_or_default().to_vec()),
            Source::Journal { .. } => (summed_until(&next.place), Vec::new()),
        };
        self.begin_outbox(from, rows).await?;
        Ok(Step::On(next, 0))
    }

    async fn begin_outbox(&self, from: Position, rows: Vec<Row>) -> Result<(), StoreError> {
        let directory = self.directory.clone();
        let region = Arc::clone(&self.region.name);
        blocking(move || begin_outbox(&directory, from, rows, &region)).await
    }

    /// Asks which place of the journal the region's ledger has, and continues from there.
    async fn look(&self, next: Option<Next>, known: Option<&str>, failing: bool, stop: &Shutdown) -> Result<Next, StoreError> {
        // Requests that a full server rejects leave no record to export.
        if self.gate.store_refusal().is_some_and(|refusal| refusal.code == "OOM") {
            self.region.make_room().await?;
        }
        let response = self.region.link.run("place", cmd("HGET").arg(self.region.places_key()).arg(&self.journal)).await?;
        let place = bytes_of(&response).map(|bytes| String::from_utf8_lossy(bytes).into_owned()).unwrap_or_default();
        let is_known = known.is_none_or(|known| known == place);
        if let Some(next) = next
            && is_known
        {
            return Ok(next);
        }
        if !is_known && place.is_empty() {
            tracing::warn!("the regional ledger in Redis has lost its records; this edge is refilling it");
            self.region.lost.notify_one();
        }
        if !is_known || failing {
            // Both branches are cancel-safe: a settlement that is not confirmed by then is confirmed later, and may count twice.
            tokio::select! {
                _ = self.gate.all_settled_after_loss(SETTLED_WITHIN) => {}
                () = async { stop.requested().await; tokio::time::sleep(SETTLED_AT_THE_END).await } => {}
            }
        }
        let from = self.begin(&place).await?;
        Ok(Next { place, from })
    }

    async fn begin(&self, place: &str) -> Result<Source, StoreError> {
        let place =
            place.parse::<Passed>().map_err(|()| unreadable(format!("`{place}` is no place of a journal that this version knows")))?;
        let own = Arc::clone(&self.totals);
        let totals = match place {
            Passed::Records { read, summed } => return Ok(self.journal_from(read, summed)),
            Passed::Nothing => blocking(move || own.keep_for_region()).await?,
            Passed::Totals { .. } => blocking(move || own.kept_for_region()).await?,
        };
        let first = Position::default();
        Ok(match (totals, place) {
            // When there are no totals, the journal has everything.
            (None, Passed::Nothing) => self.journal_from(first, first),
            (Some((until, rows)), Passed::Nothing) => {
                if !rows.is_empty() {
                    // Also at a start: counters were raised without these totals, if they were raised at all.
                    self.region.lost.notify_one();
                }
                Source::Totals { until, rows, passed: 0 }
            }
            (Some((kept, rows)), Passed::Totals { until, rows: passed }) if kept == until => Source::Totals { until, rows, passed },
            (_, Passed::Totals { until, .. } | Passed::Records { summed: until, .. }) => {
                tracing::error!("usage totals in transit to the regional ledger were lost: it undercounts usage");
                self.journal_from(first, until)
            }
        })
    }

    fn journal_from(&self, read: Position, summed: Position) -> Source {
        Source::Journal { tail: Tail::new(self.directory.clone(), READER, read, Arc::clone(&self.progress)), summed }
    }

    async fn step(&self, Next { place: before, from }: Next, series: Series) -> Result<Step, StoreError> {
        match from {
            Source::Totals { until, rows, passed } => {
                let end = rows.len().min(passed + ROWS_AT_ONCE);
                let is_last = end == rows.len();
                let first = Position::default();
                let after = if is_last { Passed::Records { read: first, summed: until } } else { Passed::Totals { until, rows: end } };
                let batch = Batch::of_rows(rows.get(passed..end).unwrap_or_default());
                let place = after.to_string();
                if !self.pass_on(&batch, series, &before, &place).await? {
                    return Ok(Step::Elsewhere);
                }
                let from = if is_last { self.journal_from(first, until) } else { Source::Totals { until, rows, passed: end } };
                Ok(Step::On(Next { place, from }, 0))
            }
            Source::Journal { tail, summed } => {
                let oldest = self.clock.unix_millis().saturating_sub(u64::try_from(self.keep.as_millis()).unwrap_or(u64::MAX));
                let (tail, batch, is_end) = blocking(move || read_batch(tail, summed, oldest)).await?;
                let records = batch.records.len() as u64;
                if batch.is_empty() {
                    let next = Next { place: before, from: Source::Journal { tail, summed } };
                    return Ok(if is_end { Step::Idle(next) } else { Step::On(next, 0) });
                }
                let place = Passed::Records { read: batch.until, summed }.to_string();
                if !self.pass_on(&batch, series, &before, &place).await? {
                    return Ok(Step::Elsewhere);
                }
                tail.done_until(batch.until);
                Ok(Step::On(Next { place, from: Source::Journal { tail, summed } }, records))
            }
        }
    }

    /// False when the region's ledger was not at `before`: then nothing was taken over.
    async fn pass_on(&self, batch: &Batch, series: Series, before: &str, after: &str) -> Result<bool, StoreError> {
        self.region.make_room().await?;
        let response = self.region.link.run("records", &self.command(batch, series, before, after)).await?;
        Ok(bytes_of(&response) == Some(after.as_bytes()))
    }

    fn command(&self, batch: &Batch, series: Series, before: &str, after: &str) -> redis::Cmd {
        let mut keys = vec![self.region.places_key(), self.region.stream_key(), self.region.owners_key(series), self.region.ids_key()];
        let mut arguments: Vec<Vec<u8>> = Vec::new();
        let mut push = |argument: &[u8]| arguments.push(argument.to_vec());
        for argument in [self.journal.as_str(), before, after] {
            push(argument.as_bytes());
        }
        for number in [STREAM, self.keep.as_secs().max(1), MOST_FIELDS, batch.records.len() as u64] {
            push(number.to_string().as_bytes());
        }
        let owner = |key: &str| key.split_once(' ').map_or("", |(_, owner)| owner).to_owned();
        let owners: BTreeSet<String> = batch.totals.keys().map(|(key, _)| owner(key)).collect();
        push(owners.len().to_string().as_bytes());
        for owner in &owners {
            push(owner.as_bytes());
        }
        for (id, record) in &batch.records {
            keys.push(self.region.record_key(id));
            push(keys.len().to_string().as_bytes());
            push(record);
        }
        let retention = if series == Series::Copy { self.retention.of_open_periods() } else { self.retention };
        for ((key, facets), (period, totals)) in &batch.totals {
            keys.push(self.region.totals_key(series, &owner(key), *period));
            let keep = match period {
                Period::Hour(_) => u64::from(retention.hours) * 3_600,
                Period::Day(_) => u64::from(retention.days) * 86_400,
                Period::Total => 0,
            };
            push(keys.len().to_string().as_bytes());
            push(keep.to_string().as_bytes());
            let all = facets;
            let crowd = facets.without_client_names();
            for facets in [all, &crowd] {
                push(row::prefix(facets).as_bytes());
                push(&row::over(facets));
            }
            let counters: Vec<String> = row::counters(totals).iter().map(|(name, amount)| format!("{name} {amount}")).collect();
            push(counters.join(" ").as_bytes());
        }
        let mut command = cmd("EVAL");
        command.arg(SCRIPT).arg(keys.len()).arg(keys).arg(arguments);
        command
    }
}

/// Up to where the totals of a journal with this place are in the region's ledger.
fn summed_until(place: &str) -> Position {
    match place.parse() {
        Ok(Passed::Records { read, summed }) => read.max(summed),
        Ok(Passed::Totals { until, .. }) => until,
        Ok(Passed::Nothing) | Err(()) => Position::default(),
    }
}

/// Reads the disk where that may take its time.
async fn blocking<T: Send + 'static>(read: impl FnOnce() -> std::io::Result<T> + Send + 'static) -> Result<T, StoreError> {
    let read = tidegate_runtime::spawn_blocking(read).await.map_err(|error| unreadable(error.to_string()))?;
    read.map_err(|error| unreadable(error.to_string()))
}

fn unreadable(detail: String) -> StoreError {
    StoreError::Unavailable { operation: "read the journal", detail }
}

/// The next records, without those whose totals the region has and that are `oldest` or older: nobody could look them up any more. True
/// when the journal has no more for now.
fn read_batch(mut tail: Tail, summed: Position, oldest: u64) -> std::io::Result<(Tail, Batch, bool)> {
    let mut batch = Batch::default();
    for _ in 0..READ_AT_ONCE {
        match tail.next_record()? {
            Tailed::Record(record, until) => {
                let is_summed = until <= summed;
                if !is_summed || record.created_ms > oldest {
                    batch.add(*record, is_summed);
                }
                batch.until = until;
            }
            Tailed::Nothing => return Ok((tail, batch, true)),
        }
        if batch.records.len() >= AT_ONCE {
            break;
        }
    }
    Ok((tail, batch, false))
}

impl Batch {
    fn of_rows(rows: &[Row]) -> Self {
        let mut batch = Self::default();
        for row in rows {
            batch.count(row.period, row.facets.clone(), row.totals);
        }
        batch
    }

    fn is_empty(&self) -> bool {
        self.records.is_empty() && self.totals.is_empty()
    }

    fn add(&mut self, mut record: GenerationRecord, is_summed: bool) {
        // Only this edge needs what settles a reservation.
        record.reservation = Default::default();
        record.attempt_reservation = Default::default();
        let bytes = record.encode_to_vec();
        let Ok(generation) = Generation::try_from(record) else { return };
        if !is_summed {
            let facets = Facets::of(&generation);
            let totals = UsageTotals::of(&generation);
            self.count(Period::hour_of(generation.created_ms), facets.clone(), totals);
            self.count(Period::Total, facets.owner(), totals);
            self.count(Period::day_of(generation.created_ms), facets, totals);
        }
        self.records.push((generation.id.to_string(), bytes));
    }

    fn count(&mut self, period: Period, facets: Facets, totals: UsageTotals) {
        let owner = owner_of(Some(&facets.organisation).filter(|name| !name.is_empty()), &facets.key);
        // The period stands before the owner, so that rows of one hash are neighbours.
        let key = format!("{}-{} {owner}", name_of(period), period.number());
        self.totals.entry((key, facets)).or_insert((period, UsageTotals::default())).1 += totals;
    }
}

fn name_of(period: Period) -> &'static str {
    match period {
        Period::Hour(_) => "h",
        Period::Day(_) => "d",
        Period::Total => "t",
    }
}

async fn pause(stop: &Shutdown, time: Duration) {
    // Both branches are cancel-safe: they only end the pause.
    tokio::select! {
        () = stop.requested() => tokio::time::sleep(STOPPING_PAUSE).await,
        () = tokio::time::sleep(time) => {}
    }
}

const SCRIPT: &str = include_str!("../region.lua");
const READER: &str = "region";
/// Records in the stream, about: half a gigabyte of usual ones would be a million.
const STREAM: u64 = 100_000;
/// Records of one step: a few milliseconds of the server's time.
const AT_ONCE: usize = 120;
/// Rows of totals of one step, which take as long.
const ROWS_AT_ONCE: usize = 360;
// A command has 15 fixed words, 8 for each row, 1 for each owner, and 3 for each record, which makes up to 3 rows.
const _: () = assert!(15 + AT_ONCE * (3 * 8 + 1 + 3) <= MOST_REDIS_ARGUMENTS && 15 + ROWS_AT_ONCE * (8 + 1) <= MOST_REDIS_ARGUMENTS);
/// Entries of the journal that are read in one go, also when none of them is passed on.
const READ_AT_ONCE: usize = 20_000;
/// When an owner's totals of one period have more fields than this, some 1 300 rows, applications are no longer counted separately, because
/// clients choose their names. Every question about usage reads all of these fields.
const MOST_FIELDS: u64 = 16_000;
/// `GET /generation` works on another edge within this and a round trip.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// How often an idle edge looks whether the region's ledger still has what was passed on.
const LOOK_AGAIN: Duration = Duration::from_millis(500);
const RETRY_EVERY: Duration = Duration::from_secs(1);
const STOPPING_PAUSE: Duration = Duration::from_millis(10);
/// After a loss, records wait no longer than this for a store of counters that does not confirm pending settlements.
const SETTLED_WITHIN: Duration = Duration::from_secs(30);
/// The same when the process ends.
const SETTLED_AT_THE_END: Duration = Duration::from_secs(1);
