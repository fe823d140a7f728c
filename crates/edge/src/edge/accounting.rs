//! Opens the quota store and the ledger, and recovers what an earlier process left in them.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tidegate_journal::metrics::LedgerMetrics;
use tidegate_journal::region::RegionLedger;
use tidegate_journal::segment::Directory;
use tidegate_journal::usage::{Start, Unsent};
use tidegate_ledger::Increments;
use tidegate_quota::{Gate, GateOptions, Settlement, StoreError, SystemClock};
use tidegate_runtime::{Clock, Tasks};

use super::error::StartError;
use crate::active_config::auth::Keys;
use crate::active_config::state::RoutingState;
use crate::config::{ControlLinkConfig, EdgeConfig, StoreConfig};
use crate::mesh::probing;
use crate::spend::ledger::{Ledger, Reporting};
use crate::spend::mesh_totals::MeshTotals;
use crate::spend::quota::{self, Bound, QuotaMetrics, Quotas, Spent};
use crate::spend::totals::TotalsSource;

/// What counts limits and records usage.
pub(super) struct Accounting {
    pub(super) quotas: Arc<Quotas>,
    pub(super) ledger: Arc<Ledger>,
    pub(super) totals: TotalsSource,
    pub(super) mesh_totals: Option<MeshTotals>,
    pub(super) writers: Writers,
    gate: Arc<Gate>,
}

/// What has to outlive the last request, so that its usage is saved.
pub(super) struct Writers {
    /// Settles with a remote store; ends after the ledger has passed everything on.
    pub(super) settling: Tasks,
    /// Passes the journal on to the region and to control nodes.
    pub(super) passing_on: Tasks,
    /// Where the ledger and the rates are kept. No other process may use it until the last of them is written.
    pub(super) directory: Option<Arc<Directory>>,
}

impl Accounting {
    /// With `link`, usage is also reported to control nodes.
    pub(super) async fn open(
        config: &EdgeConfig,
        link: Option<&ControlLinkConfig>,
        clock: Clock,
        registry: &prometheus::Registry,
    ) -> Result<Self, StartError> {
        let directory = config.ledger.directory.as_deref().map(Directory::lock).transpose()?.map(Arc::new);
        let (store, remote) = quota::open(&config.quota, directory.as_deref())?;
        let options = GateOptions { slices: remote, least_edges: config.quota.edges };
        let (gate, gate_worker) = Gate::new(store, Arc::new(SystemClock), options, registry)?;
        let quotas = Arc::new(Quotas::new(Arc::clone(&gate), remote, QuotaMetrics::register(registry)?));
        if link.is_some() && !remote {
            quotas.earlier_spend.begin_reading();
        }
        let ledger_metrics = LedgerMetrics::register(registry)?;
        let reporting = link.map(|link| reporting(config, &link.edge));
        let mesh_totals = reporting.as_ref().map(|reporting| MeshTotals::new(Arc::clone(&reporting.unsent)));
        let (ledger, unfinished) = {
            let threads = config.workers.wanted();
            let config = config.ledger.clone();
            let directory = directory.clone();
            let gate = Arc::clone(&gate);
            tidegate_runtime::spawn_blocking(move || Ledger::start(&config, threads, directory, clock, ledger_metrics, gate, reporting))
                .await
                .map_err(|error| std::io::Error::other(format!("reading the journal: {error}")))??
        };
        let ledger = Arc::new(ledger);
        let settling = Tasks::new();
        let passing_on = Tasks::new();
        // Ends with the edge, after it has sent to the store what is queued.
        let stopped = settling.shutdown().clone();
        settling.spawn("quota", async move { gate_worker.run(stopped.requested()).await });
        if remote {
            // Only a store that outlived the process still has reservations. The counters of a store in this process are new, and restored from
            // usage totals that include what an earlier process left.
            let mut left = unfinished.settlements().collect::<Vec<_>>();
            // Settled before counters are raised to those usage totals, and before the usage totals are passed on: later, it could count
            // twice. A store that is away does not hold up the start.
            let settled = tokio::time::timeout(SETTLED_AT_START, settle_all(&gate, &mut left)).await;
            if !matches!(settled, Ok(Ok(()))) {
                settling.spawn("settle-unfinished", settle_unfinished(Arc::clone(&gate), left));
            }
        }
        let totals = totals_source(config, &ledger, &passing_on, clock)?;
        Ok(Self { quotas, ledger, totals, mesh_totals, writers: Writers { settling, passing_on, directory }, gate })
    }

    /// Raises the counters of budgets to what the ledger says was spent.
    pub(super) async fn restore_budgets(&self, config: &EdgeConfig, state: &RoutingState, keys: &Keys, clock: Clock) {
        let probing = probing::payer(state.snapshot.settings(), &config.quota);
        let spent = Spent {
            own: self.ledger.totals(),
            region: self.totals.region(),
            retention: config.ledger.retention(),
            state,
            probing,
            users: Vec::new(),
            bound: Bound::Upper,
        };
        let now = clock.unix_micros();
        let budgets = quota::budgets(keys.iter(), state.owners.with_limits(), &spent, &mut Default::default(), now);
        quota::restore(self.gate.store().as_ref(), &budgets, &spent, now).await;
    }
}

/// Where usage totals are read. With Redis, this starts the export of the journal to the region's ledger.
fn totals_source(config: &EdgeConfig, ledger: &Arc<Ledger>, passing_on: &Tasks, clock: Clock) -> Result<TotalsSource, StartError> {
    let StoreConfig::Redis(options) = &config.quota.store else { return Ok(TotalsSource::Local(Arc::clone(ledger.totals()), clock)) };
    let region = Arc::new(RegionLedger::new(options, &config.region)?);
    let Some(export) = ledger.region_export(Arc::clone(&region), &config.ledger, config.generations_ttl)? else {
        tracing::warn!("`ledger.directory` is not set, so this edge's usage is not exported to the regional ledger");
        return Ok(TotalsSource::Local(Arc::clone(ledger.totals()), clock));
    };
    // Ends with the edge, after the journal's end was passed on.
    passing_on.spawn("region-ledger", export.run(passing_on.shutdown().clone()));
    Ok(TotalsSource::Region(region))
}

/// How this edge reports its usage.
fn reporting(config: &EdgeConfig, edge: &str) -> Reporting {
    let open = if config.ledger.end_users { Increments::with_end_users() } else { Increments::default() };
    let unsent = Unsent::new(config.ledger.directory.clone(), open);
    Reporting {
        unsent: Arc::new(unsent.with_line_items(config.ledger.line_items)),
        start: if config.quota.is_shared() { Start::Redis } else { Start::OwnTotals },
        region: config.region.clone(),
        edge: edge.to_owned(),
    }
}

/// Settles what an earlier process left with the store that outlived it; retries until the store responds, or the reservations have
/// expired.
async fn settle_unfinished(gate: Arc<Gate>, mut left: Vec<Settlement>) {
    for _ in 0..UNFINISHED_TRIES {
        match settle_all(&gate, &mut left).await {
            Ok(()) => return,
            Err(error) => tracing::debug!(%error, settlements = left.len(), "what an earlier process held is not settled yet"),
        }
        tokio::time::sleep(UNFINISHED_PAUSE).await;
    }
    tracing::warn!(
        settlements = left.len(),
        "cannot settle the quota reservations of the previous process; they will expire and count as consumed"
    );
}

/// Settles from the end of `left` on, until the store gives no response; what is not settled stays in `left`.
async fn settle_all(gate: &Gate, left: &mut Vec<Settlement>) -> Result<(), StoreError> {
    while !left.is_empty() {
        let some = left.len().saturating_sub(UNFINISHED_AT_ONCE);
        let mut telling = FuturesUnordered::new();
        for settlement in &left[some..] {
            telling.push(gate.settle_journalled(settlement));
        }
        while let Some(response) = telling.next().await {
            response?;
        }
        drop(telling);
        left.truncate(some);
    }
    Ok(())
}

/// Ten minutes, after which the reservations have expired.
const UNFINISHED_TRIES: u32 = 300;
const UNFINISHED_PAUSE: Duration = Duration::from_secs(2);
const UNFINISHED_AT_ONCE: usize = 64;
/// What a busy edge left is settled in a moment.
const SETTLED_AT_START: Duration = Duration::from_secs(3);
