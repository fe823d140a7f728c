//! The edge's ledger: one crash-safe record per generation, and the usage totals.
//!
//! A request writes its record itself, into the batch of its thread; one thread fetches the batches every few milliseconds, adds them to the
//! totals and, where there is a directory, appends them to the journal. What a request has reserved is settled with the counting store
//! after its record was written, so that a crash in between is settled by the next start and not forgotten.
//!
//! When the disk takes nothing, up to 16 MiB of entries wait in memory and are tried again; then the batches fill (65 536 notes in all), then
//! notes are lost and counted in `tidegate_ledger_dropped_total`. Requests with a budget or credits are rejected meanwhile, and no others.

mod batch;
mod feed;
mod listing;
mod pending_settlements;
mod reservation;
mod writer;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_journal::entry::Record;
use tidegate_journal::files::{self, Purpose};
use tidegate_journal::metrics::{Dropped, LedgerMetrics};
use tidegate_journal::progress::{Destination, Progress};
use tidegate_journal::region::{Export, RegionLedger};
use tidegate_journal::segment::{self, Directory};
use tidegate_journal::totals::OwnTotals;
use tidegate_journal::usage::{Collector, Start, Unsent};
use tidegate_journal::{objects, recover};
use tidegate_ledger::{Facets, Generation, Period, Row, UsageTotals};
use tidegate_proto::v1::{self, GenerationRecord};
use tidegate_quota::{Gate, Reservation, Settlement};
use tidegate_runtime::file_errors;
use tidegate_runtime::ops::Condition;
use tidegate_runtime::{Clock, Shutdown};

use crate::config::LedgerConfig;
use crate::context::RequestContext;
use batch::Batches;
pub(crate) use batch::Ticket;
pub(crate) use feed::Feed;
pub(crate) use pending_settlements::{PendingSettlement, micro_dollars};
use reservation::{reservation_bytes, reservation_of};
use writer::{Results, Writer};

/// Where requests leave their notes.
pub(crate) struct Ledger {
    batches: Arc<Batches>,
    totals: Arc<OwnTotals>,
    metrics: LedgerMetrics,
    progress: Arc<Progress>,
    clock: Clock,
    gate: Arc<Gate>,
    /// What goes to control nodes; `None` on a standalone edge.
    unsent: Option<Arc<Unsent>>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

/// A request that is about to be sent to a provider.
pub(crate) struct Opening {
    pub(crate) context: Arc<RequestContext>,
    pub(crate) prompt_tokens: u32,
    /// The reservation that the next start has to settle after a crash. Boxed: most requests have none.
    pub(crate) reservation: Option<Box<Reservation>>,
    pub(crate) end_user_budgets: Box<[tidegate_ledger::BudgetMark]>,
}

/// How an edge that follows a control plane reports its usage.
pub(crate) struct Reporting {
    pub(crate) unsent: Arc<Unsent>,
    pub(crate) start: Start,
    pub(crate) region: String,
    pub(crate) edge: String,
}

/// What an earlier process left unsettled.
#[derive(Debug, Default)]
pub(crate) struct Unfinished {
    /// Settlements of requests that it had open; their records are in the journal now.
    pub(crate) open: Vec<Settlement>,
    /// Records whose reservation may not have been settled.
    pub(crate) unsettled: Vec<GenerationRecord>,
}

impl Unfinished {
    /// The settlements for a store that still has the reservations.
    pub(crate) fn settlements(self) -> impl Iterator<Item = Settlement> {
        let unsettled = self.unsettled.into_iter().flat_map(|record| {
            let held = [&record.reservation, &record.attempt_reservation].map(|bytes| reservation_of(bytes));
            let generation = Generation::try_from(record).ok();
            held.into_iter().flatten().filter_map(move |reservation| Some(settlement(generation.as_ref()?, reservation)))
        });
        self.open.into_iter().chain(unsettled)
    }
}

fn settlement(generation: &Generation, mut reservation: Reservation) -> Settlement {
    reservation.served_by(&generation.model, &generation.requested);
    let used = tidegate_quota::Usage {
        requests: 1,
        input_tokens: generation.usage.prompt_tokens,
        cached_tokens: generation.usage.cached_tokens,
        padding: 0,
        output_tokens: generation.usage.completion_tokens,
        micro_dollars: micro_dollars(generation.charged),
    };
    Settlement::new(reservation, &used)
}

impl Ledger {
    /// Reads what an earlier process left in the configured directory, and starts the threads, which end with [`Ledger::close`]. Blocks while it
    /// reads. `threads` is the number of threads that serve requests.
    ///
    /// # Errors
    /// The directory cannot be read or written.
    pub(crate) fn start(
        config: &LedgerConfig,
        threads: usize,
        directory: Option<Arc<Directory>>,
        clock: Clock,
        metrics: LedgerMetrics,
        gate: Arc<Gate>,
        reporting: Option<Reporting>,
    ) -> io::Result<(Self, Unfinished)> {
        let unsent = reporting.as_ref().map(|reporting| Arc::clone(&reporting.unsent));
        let batches = Arc::new(Batches::new(config.queue.notes.div_ceil(threads.max(1)), directory.is_some() || unsent.is_some()));
        let progress = Arc::new(Progress::default());
        let named = |error: io::Error| match &config.directory {
            Some(path) => file_errors::named(segment::WHAT, path, &error),
            None => error,
        };
        let (totals, mut recovered) = match &directory {
            Some(directory) => OwnTotals::open(directory.path(), config.retention()).map_err(named)?,
            None => (OwnTotals::in_memory(config.retention())?, recover::Recovered::default()),
        };
        report(&recovered, directory.as_ref().map(|directory| directory.path()));
        if let Some(directory) = directory.as_ref().filter(|_| reporting.is_none()) {
            let id = segment::journal_id(directory.path()).map_err(named)?;
            totals.set_budget_key(blake3::derive_key("Tidegate budgets of end users, version 1", id.as_bytes()));
        }
        let totals = Arc::new(totals);
        let mut threads = Vec::new();
        let has_redis = reporting.as_ref().is_some_and(|reporting| matches!(reporting.start, Start::Redis));
        let results = Results { totals: Arc::clone(&totals), progress: Arc::clone(&progress), unsent: unsent.clone(), has_redis };
        let mut writer = Writer::new(config, clock, Arc::clone(&batches), results, metrics.clone(), Arc::clone(&gate));
        let mut unfinished = Unfinished { open: Vec::new(), unsettled: std::mem::take(&mut recovered.unsettled) };
        if let Some(directory) = directory {
            let end = recovered.end;
            unfinished.open = writer.open_files(directory, end, &recovered, &mut threads).map_err(named)?;
            if let Some(export) = &config.export {
                let path = config.directory.clone().unwrap_or_default();
                threads.push(files::start(path, export.clone(), Purpose::files(), clock, Arc::clone(&progress), metrics.clone())?);
            }
            if let Some(objects) = &config.objects {
                let path = config.directory.clone().unwrap_or_default();
                objects::start(path, objects, clock, &progress, &metrics, &mut threads)?;
            }
        }
        if let Some(Reporting { unsent, start, region, edge }) = reporting {
            let totals = Arc::clone(&totals);
            threads.push(
                Collector { unsent, totals, start, region, edge, progress: Arc::clone(&progress), metrics: metrics.clone(), clock }
                    .spawn()?,
            );
        }
        threads.push(std::thread::Builder::new().name("ledger".to_owned()).spawn(move || writer.run())?);
        Ok((Self { batches, totals, metrics, progress, clock, gate, unsent, threads: Mutex::new(threads) }, unfinished))
    }

    /// Notes a request that is about to be sent to a provider, so that a crash does not forget it. Never waits, like everything here; a note that
    /// finds no room is lost and counted.
    pub(crate) fn begin(&self, opening: Opening) -> Ticket {
        let ticket = self.batches.begin(opening);
        self.count_lost(ticket.is_noted());
        ticket
    }

    /// Notes what an attempt of an open request has reserved in limits that apply to it alone. `provider_name` is the name that records use.
    pub(crate) fn hold(&self, ticket: Ticket, id: &str, provider_name: &str, reservation: &Reservation) {
        let id = id.to_owned();
        let provider_name = provider_name.to_owned();
        let reservation = reservation_bytes(reservation).into();
        self.count_lost(self.batches.hold(ticket, v1::Holding { id, provider_name, reservation }));
    }

    /// Keeps the record of a request that has ended, and takes its pending settlements out of `owed`, to settle them once the record is written.
    /// When the journal has no room, they stay in `owed`. `keep` gets the `JournalEntry` in any case.
    pub(crate) fn end(&self, ticket: Ticket, record: &Record<'_>, owed: &mut [Option<PendingSettlement>; 2], keep: impl FnOnce(&[u8])) {
        self.count_lost(self.batches.end(ticket, record, owed, keep));
    }

    /// Counts requests that the gateway could not serve, and that have no record. It may wait for a lock, so no request calls it.
    pub(crate) fn add_unavailable(&self, facets: Facets, unavailable: u64) {
        let totals = UsageTotals { unavailable, ..UsageTotals::default() };
        let now_ms = self.clock.unix_millis();
        self.unsent.iter().for_each(|unsent| unsent.add_counts(facets.clone(), now_ms, totals));
        self.totals.add_row(Row { period: Period::hour_of(now_ms), facets, totals });
    }

    fn count_lost(&self, noted: bool) {
        if !noted {
            self.metrics.dropped(Dropped::QueueFull, 1);
        }
    }

    /// The totals of this edge.
    pub(crate) fn totals(&self) -> &Arc<OwnTotals> {
        &self.totals
    }

    /// What passes the journal on to the region; `None` without a journal.
    pub(crate) fn region_export(&self, region: Arc<RegionLedger>, config: &LedgerConfig, keep: Duration) -> io::Result<Option<Export>> {
        let Some(directory) = config.directory.clone() else { return Ok(None) };
        Ok(Some(Export {
            region,
            journal: segment::journal_id(&directory).map_err(|error| file_errors::named(segment::WHAT, &directory, &error))?,
            directory,
            progress: Arc::clone(&self.progress),
            metrics: self.metrics.clone(),
            retention: config.retention(),
            keep,
            clock: self.clock,
            gate: Arc::clone(&self.gate),
            unsent: self.unsent.clone(),
            totals: Arc::clone(&self.totals),
        }))
    }

    /// The destinations that records do not reach at the moment; the records wait.
    pub(crate) fn failing(&self) -> Vec<Destination> {
        self.progress.failing()
    }

    /// See [`Progress::is_unwritable`].
    #[inline]
    pub(crate) fn is_unwritable(&self) -> bool {
        self.progress.is_unwritable()
    }

    /// Notes that records do not reach a destination, or do again.
    pub(crate) fn fails(&self, destination: Destination, is_failing: bool) {
        self.progress.fails(destination, is_failing);
    }

    /// After the stop: the destinations that lack records of this edge. Where control nodes store usage, Redis has only a copy and does not count.
    pub(crate) fn unsaved(&self, exports_to_region: bool) -> Vec<Destination> {
        let failing = self.failing();
        let unsent = self.unsent.as_ref().filter(|unsent| unsent.is_accepted() || unsent.has_begun());
        let lacks = |destination: &Destination| match destination {
            Destination::Journal => self.metrics.lost_at_shutdown() > 0,
            Destination::Region => exports_to_region && unsent.is_none() && !self.progress.is_in_region(),
            Destination::Control => unsent.is_some_and(|unsent| !unsent.is_saved()),
            Destination::Files | Destination::Objects => failing.contains(destination),
        };
        Destination::ALL.into_iter().filter(lacks).collect()
    }

    /// Writes what is left and ends the threads; blocks for that long.
    pub(crate) fn close(&self) {
        self.batches.stop();
        for thread in self.threads.lock().drain(..).rev() {
            if thread.join().is_err() {
                tracing::error!("a thread of the ledger panicked");
            }
        }
    }
}

/// Says that the edge takes no traffic while its journal cannot be written, until the stop is requested.
pub(crate) async fn require(ledger: Arc<Ledger>, directory: PathBuf, written: Condition, stopped: Shutdown) {
    loop {
        if ledger.failing().contains(&Destination::Journal) {
            let directory = directory.display();
            written.unmet(format!("the journal in {directory} cannot be written, and `ledger.required` is set; the log says why"));
        } else {
            written.met();
        }
        // Dropping the losing branch is safe: both only wait.
        tokio::select! {
            () = stopped.requested() => return,
            () = tokio::time::sleep(LOOK_EVERY) => {}
        }
    }
}

/// How often the state of the journal is read, so that load balancers soon notice a disk that takes nothing.
const LOOK_EVERY: Duration = Duration::from_millis(250);

fn report(recovered: &recover::Recovered, directory: Option<&Path>) {
    let Some(directory) = directory.map(Path::display) else { return };
    if recovered.torn_bytes > 0 {
        tracing::warn!(%directory, bytes = recovered.torn_bytes, "the journal ended in the middle of an entry, as after a crash: it was cut off");
    }
    for segment in &recovered.damaged {
        tracing::error!(%directory, segment, "a segment of the journal is damaged: records after the damage are not counted");
    }
    if recovered.foreign > 0 {
        tracing::warn!(%directory, entries = recovered.foreign, "the journal holds entries of a newer version, which are not counted");
    }
    if !recovered.open.is_empty() {
        tracing::warn!(%directory, requests = recovered.open.len(), "the previous process left unfinished requests; their usage \
            is being settled now");
    }
}
