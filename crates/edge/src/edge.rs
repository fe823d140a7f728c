//! A running edge: what can be read of it, how it reloads, and how it stops. `edge/start.rs` starts it.

mod accounting;
mod background;
mod error;
mod ports;
mod start;
mod uptime_file;

use std::sync::Arc;
use std::time::{Duration, Instant};

use tidegate_journal::progress::Destination;
use tidegate_proto::FeatureLevel;
use tidegate_runtime::ops::{Condition, Readiness};
use tidegate_runtime::tls::Reloader;
use tidegate_runtime::{BoxFuture, Shutdown, Tasks};

use crate::active_config::auth::Keys;
use crate::active_config::problems::FileDifference;
use crate::active_config::state::{RoutingState, StateProblem};
use crate::api::operations::EdgeSource;
use crate::config::MeshConfig;
use crate::net::draining::Draining;
use crate::shared::Shared;
use crate::worker::{Threads, Workers};
use accounting::Writers;
pub use error::StartError;
pub use ports::Bound;
pub use start::Services;

/// A running edge.
pub struct Edge {
    shared: Arc<Shared>,
    workers: Arc<Workers>,
    threads: Threads,
    bound: Bound,
    certificates: Vec<Reloader>,
    readiness: Readiness,
    ready: Condition,
    /// Stops accepting.
    accepting: Tasks,
    /// Ends connections when they can.
    draining: Draining,
    /// Ends the workers, whatever they do.
    stop: Shutdown,
    /// The operations port and other things that outlive the last request.
    background: Tasks,
    writers: Writers,
    registry: prometheus::Registry,
}

/// How an edge has stopped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stopped {
    /// The number of connections that had to be cut off.
    pub cut: usize,
    /// The destinations that lack usage records of this edge.
    pub unsaved: Vec<Destination>,
}

impl Edge {
    /// A worker, for tests that run phases of the pipeline without a connection.
    #[cfg(test)]
    pub(crate) fn worker(&self) -> Option<&Arc<crate::worker::Worker>> {
        self.workers.any().map(|(worker, _)| worker)
    }

    /// Addresses that were taken.
    #[must_use]
    pub fn bound(&self) -> &Bound {
        &self.bound
    }

    /// What operators can read of this edge.
    #[must_use]
    pub fn source(&self) -> EdgeSource {
        EdgeSource::new(&self.shared, &self.readiness)
    }

    /// Everything under `/metrics`.
    #[must_use]
    pub fn registry(&self) -> &prometheus::Registry {
        &self.registry
    }

    /// Number of the configuration in use.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.shared.state.load().snapshot.revision()
    }

    /// Whether this edge should get traffic; the reasons why not otherwise.
    ///
    /// # Errors
    /// One line per condition that does not hold.
    pub fn readiness(&self) -> Result<(), Vec<String>> {
        let missing = self.readiness.missing();
        if missing.is_empty() { Ok(()) } else { Err(missing) }
    }

    /// Takes a new configuration over, or rejects it as a whole. Running requests end with the one they began with.
    ///
    /// # Errors
    /// Everything that is wrong with it; the old one stays in use.
    pub fn reload(&self, mesh: MeshConfig) -> Result<(), Vec<StateProblem>> {
        let previous = self.shared.state.load_full();
        let following = self.shared.config.control.is_some();
        let state = RoutingState::build(standalone(mesh, following, &self.shared.config.region), Some(&previous), &self.shared.metrics)?;
        let keys = Keys::of_config(&state.config.keys, state.config.keys_pepper.as_ref(), &state.config.defaults);
        keys.keep_last_use(&self.shared.access.keys.load());
        self.shared.route_by(Arc::new(state));
        self.shared.accept_keys(keys);
        Ok(())
    }

    /// What it knows beyond its configuration, for the audit of the next one.
    #[must_use]
    pub fn facts(&self) -> tidegate_spec::fault::EdgeFacts {
        self.shared.facts(&self.shared.state.load())
    }

    /// The restrictions that it serves and that do not do what they say.
    #[must_use]
    pub fn faults(&self) -> Arc<[tidegate_spec::fault::Fault]> {
        self.shared.faults()
    }

    /// Whether a client has sent an API key that is not known.
    #[must_use]
    pub fn has_rejected_unknown_key(&self) -> bool {
        self.shared.problems.unknown_key.get().is_some()
    }

    /// Shows a problem of the process in `/status` and the console, and sends it to `defaults.outage_alerts`. `None` ends the problem of this kind.
    pub fn report_problem(&self, kind: &'static str, message: Option<String>) {
        self.shared.problems.report(kind, message);
    }

    /// Shows in `/status` how the file that this edge was started with differs from what runs.
    pub fn differs_from_file(&self, difference: FileDifference) {
        match difference.rejected {
            Some(_) => self.shared.problems.file.holds(self.shared.clock.unix_seconds()),
            None => self.shared.problems.file.ends(),
        }
        self.shared.file.store(Arc::new(difference));
    }

    /// Looks at the certificate files now, and opens the access log anew.
    pub fn refresh_files(&self) {
        self.shared.records.access_log.reopen();
        for reloader in &self.certificates {
            // What happened is logged and counted by the reloader.
            let _ = reloader.reload_now();
        }
    }

    /// Stops in order: unready, no new connections, running requests to their end or the drain limit, then everything.
    pub fn shutdown(self) -> BoxFuture<'static, Stopped> {
        Box::pin(async move {
            let limits = &self.shared.config.limits;
            self.draining.announce();
            self.ready.unmet("draining");
            tokio::time::sleep(limits.unready_before_drain).await;
            if let Err(unfinished) = self.accepting.close(CLOSE_LISTENERS).await {
                tracing::warn!(%unfinished, "listeners did not close in time");
            }
            self.draining.begin(limits.drain);
            self.shared.spend.quotas.gate().end_waits();
            // A little early, so that requests which end with an error still count as cut off.
            wait_until(limits.drain.saturating_sub(2 * DRAIN_POLL), || self.workers.open() == 0).await;
            let cut = self.workers.open();
            wait_until(LAST_ERRORS, || self.workers.open() == 0).await;
            wait_until(LAST_REPORT, || !self.shared.health.quality.owes_report()).await;
            let shares_alone = !self.shared.config.quota.is_shared() && self.shared.state.load().owners.shares().leader().is_sharing();
            if shares_alone && self.shared.link.shares.is_linked() {
                self.shared.link.shares.leave().await;
            }
            self.stop.request();
            let threads = self.threads;
            let shared = Arc::clone(&self.shared);
            let joined = tidegate_runtime::spawn_blocking(move || {
                threads.join();
                shared.records.access_log.close();
                shared.records.content.close();
                shared.storage.close();
                shared.spend.ledger.close();
                let totals = shared.spend.ledger.totals();
                let may_roll_back = shared.link.cluster_level.get().is_none_or(|level| level < FeatureLevel::V8);
                if may_roll_back
                    && totals.is_reported()
                    && let Err(error) = totals.prepare_rollback()
                {
                    tracing::warn!(%error, "after a rollback, this edge would get its budgets only from Redis and control nodes");
                }
            });
            if let Err(error) = joined.await {
                tracing::error!(%error, "cannot stop the worker threads cleanly at shutdown");
            }
            if let Err(unfinished) = self.writers.passing_on.close(LAST_RECORDS).await {
                tracing::debug!(%unfinished, "the last records were not passed on in time");
            }
            let unsaved = self.shared.spend.ledger.unsaved(self.shared.spend.totals.region().is_some());
            if let Err(unfinished) = self.writers.settling.close(LAST_SETTLEMENTS).await {
                tracing::warn!(%unfinished, "the last settlements did not reach the quota store; the next start repeats them");
            }
            drop(self.writers.directory);
            if let Err(unfinished) = self.background.close(CLOSE_LISTENERS).await {
                tracing::debug!(%unfinished, "operations connections were cut off");
            }
            Stopped { cut, unsaved }
        })
    }
}

async fn wait_until(limit: Duration, is_done: impl Fn() -> bool) {
    let deadline = Instant::now() + limit;
    while !is_done() && Instant::now() < deadline {
        tokio::time::sleep(DRAIN_POLL).await;
    }
}

/// An edge that follows a control plane localizes each revision instead.
fn standalone(mut mesh: MeshConfig, following: bool, region: &str) -> MeshConfig {
    if !following {
        mesh.localize(region);
    }
    mesh
}

/// Redis and control nodes take what is left in a moment. The rest is for moving to another control node.
const LAST_RECORDS: Duration = Duration::from_secs(5);
/// The worker of the quotas gives itself five seconds.
const LAST_SETTLEMENTS: Duration = Duration::from_secs(6);
/// A request looks at the drain at least every 3 s, and ends with an error once it is over.
const LAST_ERRORS: Duration = Duration::from_millis(3_400);
/// Closing a listener waits for nothing but the scheduler.
const CLOSE_LISTENERS: Duration = Duration::from_secs(2);
/// For the last feedback and results of experiments.
const LAST_REPORT: Duration = Duration::from_millis(1_500);
/// How often draining looks whether it is done.
const DRAIN_POLL: Duration = Duration::from_millis(20);
