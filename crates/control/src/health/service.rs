//! The I/O shell around [`Fleet`]: its lock, its timers, and the calls between control nodes.
//!
//! Every step runs periodically. A report that may change a verdict is handled at once: it is evaluated, sent to the region's other nodes
//! and to the leader, and written to the log. Each step has its own task, so an unreachable peer delays no verdict.

mod clients;
mod grpc;
mod judging;
mod metrics;
mod peers;
mod quality;
mod sending;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use prometheus::Registry;
use tidegate_admin::read::HealthTable;
use tidegate_health::mesh::HealthBatcher;
use tidegate_health::record::{StateTimes, provider_id};
use tidegate_health::region::{Fleet, Guests, Taken, ViewCursor};
use tidegate_proto::v1::{HealthReport, HealthView, fleet_server};
use tidegate_routing::Timestamp;
use tidegate_runtime::{Clock, Shutdown, Tasks};
use tokio::sync::{Notify, watch};

use super::configured::Known;
use super::gauges::HealthGauges;
use super::table::table;
use clients::{Clients, MOST_MESSAGE};
use metrics::FleetMetrics;
pub use peers::{FleetConfig, FleetError, FleetPeers, Leader, NodesOf, TellGuest};

/// One node's share in shared health. Cheap to clone.
#[derive(Clone)]
pub struct FleetService {
    inner: Arc<Inner>,
}

pub(super) struct Inner {
    region: String,
    node_id: u64,
    fleet: Mutex<Fleet>,
    guests: Mutex<Guests>,
    batcher: Mutex<HealthBatcher>,
    /// Locked before `batcher`.
    quality: Mutex<quality::Quality>,
    peers: FleetPeers,
    configured: Known,
    clock: Clock,
    /// Counts up when edges have something new to hear.
    changes: watch::Sender<u64>,
    signals: Signals,
    metrics: FleetMetrics,
}

/// What the tasks wake each other by.
#[derive(Default)]
struct Signals {
    /// A report with failures has come, for the other nodes of the region.
    tell: Notify,
    /// An edge of another region has reported.
    guests: Notify,
    /// Endpoints have been judged again.
    judged: Notify,
    /// A digest has come in, and this node leads.
    digested: Notify,
}

impl FleetService {
    /// A service without its tasks; see [`FleetService::start`].
    ///
    /// # Errors
    /// A metric of these names exists in the registry.
    pub fn new(config: FleetConfig, peers: FleetPeers, clock: Clock, registry: &Registry) -> Result<FleetService, FleetError> {
        let fleet = Fleet::new(config.region.clone(), config.node_id, clock.unix_millis());
        let inner = Arc::new(Inner {
            region: config.region,
            node_id: config.node_id,
            guests: Mutex::default(),
            fleet: Mutex::new(fleet),
            batcher: Mutex::new(HealthBatcher::default()),
            quality: Mutex::default(),
            configured: Known::new(peers.discovered.clone()),
            peers,
            clock,
            changes: watch::Sender::new(0),
            signals: Signals::default(),
            metrics: FleetMetrics::register(registry)?,
        });
        HealthGauges::register(Arc::downgrade(&inner), registry)?;
        Ok(FleetService { inner })
    }

    /// Starts judging, exchanging, digesting, and (while this node leads) proposing. The tasks end when the set is asked to stop.
    pub fn start(&self, tasks: &Tasks) {
        let inner = Arc::clone(&self.inner);
        let stop = tasks.shutdown().clone();
        tasks.spawn("fleet-tick", async move { inner.judge_until(stop).await });
        let inner = Arc::clone(&self.inner);
        let stop = tasks.shutdown().clone();
        tasks.spawn("fleet-exchange", async move {
            let mut clients = Clients::default();
            while wait(&stop, inner.clock.tick(Fleet::JUDGE_EVERY), &inner.signals.tell).await {
                inner.exchange(&mut clients).await;
            }
        });
        let inner = Arc::clone(&self.inner);
        let stop = tasks.shutdown().clone();
        tasks.spawn("fleet-guests", async move {
            let mut clients = Clients::default();
            while wait(&stop, inner.clock.tick(Fleet::JUDGE_EVERY), &inner.signals.guests).await {
                inner.pass_on(&mut clients).await;
                if inner.guests.lock().is_empty() {
                    continue;
                }
                // Every report of every guest rings, and forwards go to other regions: at most ten times a second.
                tokio::time::sleep(GUEST_REST).await;
            }
        });
        let inner = Arc::clone(&self.inner);
        let stop = tasks.shutdown().clone();
        tasks.spawn("fleet-digest", async move {
            let mut clients = Clients::default();
            let mut digested = Instant::now();
            while wait(&stop, tokio::time::sleep(Fleet::DIGEST_EVERY), &inner.signals.judged).await {
                inner.digest(&mut clients, &mut digested).await;
            }
        });
        let inner = Arc::clone(&self.inner);
        let stop = tasks.shutdown().clone();
        tasks.spawn("fleet-quality", async move {
            let mut clients = Clients::default();
            let never = Notify::new();
            while wait(&stop, inner.clock.tick(Fleet::JUDGE_EVERY), &never).await {
                inner.share_quality(&mut clients).await;
            }
        });
        let inner = Arc::clone(&self.inner);
        let stop = tasks.shutdown().clone();
        tasks.spawn("health-batch", async move {
            let mut pause = Fleet::DIGEST_EVERY;
            while wait(&stop, tokio::time::sleep(pause), &inner.signals.digested).await {
                pause = inner.propose().await;
            }
        });
    }

    /// Whether edges of this region are judged here: true for this node's own region, and for a region without control nodes.
    #[must_use]
    pub fn judges(&self, region: &str) -> bool {
        region == self.inner.region || (self.inner.peers.nodes_of)(region).is_empty()
    }

    /// Takes a report of an edge that is connected to this node. `edge` and `region` are what the connection proved, or what the edge says itself
    /// where there are no certificates.
    pub fn report(&self, region: &str, edge: &str, mut report: HealthReport) -> Taken {
        let quality = std::mem::take(&mut report.quality);
        let has_timed_out = !report.timed_out.is_empty();
        let inner = &self.inner;
        let now = self.inner.now();
        let (taken, is_urgent) = if !self.judges(region) {
            let taken = inner.guests.lock().take(region, edge, report, now);
            inner.signals.guests.notify_one();
            (taken, false)
        } else {
            let mut fleet = inner.fleet.lock();
            (fleet.take_report(edge, report, inner.clock.unix_millis(), now), fleet.take_urgent())
        };
        if taken == Taken::New && !quality.is_empty() {
            inner.take_quality(&quality);
        }
        if is_urgent {
            inner.signals.tell.notify_one();
        }
        inner.announce(has_timed_out);
        let result = match taken {
            Taken::New => "new",
            Taken::Repeated => "repeated",
            Taken::Rejected(reason) => {
                tracing::debug!(edge, reason, "health report rejected");
                "refused"
            }
        };
        inner.metrics.reports.with_label_values(&[result]).inc();
        taken
    }

    /// What an edge does not know yet; see [`Fleet::view_for`].
    pub fn view(&self, edge: &str, cursor: &mut ViewCursor) -> Option<HealthView> {
        self.inner.fleet.lock().view_for(edge, cursor, self.inner.now())
    }

    /// Wakes when there is news for edges. Call [`FleetService::view`] at least once a second in any case: it then says that what edges were told is
    /// still valid.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.inner.changes.subscribe()
    }

    /// Health for people.
    #[must_use]
    pub fn table(&self) -> HealthTable {
        self.inner.table()
    }

    /// What other control nodes call. Mount it on a listener that only they (and edges) can reach.
    #[must_use]
    pub fn grpc(&self) -> fleet_server::FleetServer<FleetService> {
        fleet_server::FleetServer::new(self.clone()).max_decoding_message_size(MOST_MESSAGE)
    }
}

impl Inner {
    fn now(&self) -> Timestamp {
        Timestamp(self.clock.micros())
    }

    pub(super) fn table(&self) -> HealthTable {
        let agreed = self.peers.published.load();
        let configured = self.configured.get(&agreed, &self.region);
        let mut table = table(&self.fleet.lock(), agreed.health(), &configured, self.now());
        // A region that was removed is not silent.
        table.regions.retain(|row| row.region == self.region || !(self.peers.nodes_of)(&row.region).is_empty());
        table.quality = quality::table(agreed.health(), &configured);
        table
    }

    /// The time in each state of every declared endpoint of the own region, by provider and name. A provider's own has no name.
    pub(super) fn state_times(&self) -> Vec<(String, Option<String>, StateTimes)> {
        let configured = self.configured.get(&self.peers.published.load(), &self.region);
        let slugs: HashSet<&String> = configured.iter().map(|(_, one)| &one.provider).collect();
        let fleet = self.fleet.lock();
        let endpoints = configured.iter().map(|(id, one)| (one.provider.clone(), Some(one.name.clone()), fleet.state_times(id)));
        endpoints.chain(slugs.into_iter().map(|slug| (slug.clone(), None, fleet.state_times(provider_id(slug))))).collect()
    }

    pub(super) fn region(&self) -> &str {
        &self.region
    }
}

/// Waits until the bell rings, or for `timeout`. False when it is time to stop.
async fn wait(stop: &Shutdown, timeout: tokio::time::Sleep, bell: &Notify) -> bool {
    // All branches are cancel-safe: the bell keeps a ring that was not heard.
    tokio::select! {
        biased;
        () = stop.requested() => false,
        () = bell.notified() => true,
        () = timeout => true,
    }
}

/// Pause between two forwards for edges of other regions.
const GUEST_REST: Duration = Duration::from_millis(100);
