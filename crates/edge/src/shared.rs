//! The state that all workers of an edge share.

mod failures;
mod faults;
mod region_state;
pub(crate) mod security;
pub(crate) mod spans;

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use arc_swap::ArcSwap;
use tidegate_admin::read::ByWindow;
use tidegate_health::edge::{Canaries, RegionHealth, Uptime, UptimeView};
use tidegate_health::record::newest_minute;
use tidegate_routing::{EndpointId, EndpointIndex, Observations, Sign, Timestamp};
use tidegate_runtime::clock::Clock;
use tidegate_runtime::telemetry::Telemetry;
use tokio::sync::Notify;

use crate::active_config::auth::{FailureLimiter, Freshness, Keys, Principal, RevokedKeys};
use crate::active_config::cluster_level::ClusterLevel;
use crate::active_config::management::Management;
use crate::active_config::problems::{FileDifference, StatusProblems};
use crate::active_config::state::RoutingState;
use crate::config::EdgeConfig;
use crate::files::Files;
use crate::metrics::Metrics;
use crate::net::memory::{MemoryWatch, Room, Urgency};
use crate::net::open_connections::Connections;
use crate::records::access_log::AccessLog;
use crate::records::content::ContentSink;
use crate::records::errors::Errors;
use crate::records::failovers::Detours;
use crate::records::failures::Failures;
use crate::records::generations::Generations;
use crate::records::list::List;
use crate::records::missing_models::Missed;
use crate::records::notes::Notes;
use crate::records::remarks::PendingRemarks;
use crate::records::tools::Tools;
use crate::records::traffic::Traffic;
use crate::records::waiting::Waits;
use crate::spend::ledger::Ledger;
use crate::spend::mesh_totals::MeshTotals;
use crate::spend::quota::Quotas;
use crate::spend::share_link::ShareLink;
use crate::spend::totals::TotalsSource;
use crate::storage::{Kind, Name, Owner, Storage};
use crate::traffic::affinity::AffinityTable;
use crate::traffic::learned_quirks::LearnedQuirks;
use crate::traffic::quality::Quality;
pub(crate) use failures::Failed;

/// One per edge process.
pub(crate) struct Shared {
    pub(crate) config: EdgeConfig,
    /// How the configuration file of this edge differs from what runs.
    pub(crate) file: ArcSwap<FileDifference>,
    /// What is not as it should be.
    pub(crate) problems: StatusProblems,
    /// The configuration that new requests route by; running ones keep the one they began with.
    pub(crate) state: ArcSwap<RoutingState>,
    pub(crate) clock: Clock,
    pub(crate) metrics: Metrics,
    /// Cached and stored responses.
    pub(crate) storage: Storage,
    /// `None` if files and batches are off.
    pub(crate) files: Option<Arc<Files>>,
    pub(crate) telemetry: Telemetry,
    /// The configured region, as every record refers to it.
    pub(crate) region: Arc<str>,
    pub(crate) access: ClientAccess,
    pub(crate) link: ControlLinkState,
    pub(crate) health: HealthState,
    pub(crate) spend: Spend,
    pub(crate) records: Records,
    pub(crate) load: Load,
}

/// Who may call. The control link writes it, and authentication reads it.
pub(crate) struct ClientAccess {
    /// Who may call. Kept apart from the configuration, so that nothing is rebuilt when a key changes.
    pub(crate) keys: ArcSwap<Keys>,
    /// How fresh the keys are.
    pub(crate) contact: Freshness,
    /// Keys whose running responses end.
    pub(crate) revoked_keys: RevokedKeys,
    pub(crate) auth_failures: FailureLimiter,
}

/// What the control link shares with the operations port and with requests.
pub(crate) struct ControlLinkState {
    /// How fresh the configuration is.
    pub(crate) routed: Freshness,
    /// The feature level of the cluster that this edge follows, which bounds what the edge may store.
    pub(crate) cluster_level: Arc<ClusterLevel>,
    /// The control node that the edge follows, or followed last.
    pub(crate) followed: parking_lot::Mutex<Option<crate::config::ControlEndpoint>>,
    /// Passes the calls of management keys on to the control plane.
    pub(crate) management: Management,
    /// What a configuration on trial turned away.
    pub(crate) missed: Missed,
    /// Carries the messages about shared limits to the control link and back.
    pub(crate) shares: ShareLink,
}

/// What attempts have shown. Routing reads it, and the control link reports it.
pub(crate) struct HealthState {
    pub(crate) affinity: AffinityTable,
    /// What endpoints were seen to reject.
    pub(crate) learned_quirks: LearnedQuirks,
    /// The quality of responses, and the tallies of experiments.
    pub(crate) quality: Quality,
    /// Something happened that the region should hear of before the next report is due.
    pub(crate) news: Notify,
    /// What the region says about health; empty without a control plane.
    pub(crate) region: RegionHealth,
    /// The state of every endpoint, and the time spent in each state.
    pub(crate) uptime: Uptime,
    pub(crate) canaries: Canaries,
}

/// What admission reserves and settlement charges.
pub(crate) struct Spend {
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) quotas: Arc<Quotas>,
    pub(crate) totals: TotalsSource,
    /// The totals on control nodes; `None` on a standalone edge.
    pub(crate) mesh_totals: Option<MeshTotals>,
    /// Keys or their owners have changed: the counters of new limits must be raised to what was spent.
    pub(crate) limits_changed: Notify,
    /// How many edges the region has, as control nodes have last said.
    pub(crate) region_edges: tokio::sync::watch::Sender<u32>,
}

/// What requests leave behind for the operations port, the console and the logs.
pub(crate) struct Records {
    pub(crate) generations: Arc<Generations>,
    pub(crate) list: List,
    pub(crate) remarks: PendingRemarks,
    pub(crate) failures: Failures,
    pub(crate) waits: Waits,
    pub(crate) errors: Errors,
    pub(crate) detours: Detours,
    pub(crate) traffic: Traffic,
    pub(crate) tools: Tools,
    /// What policies did to recent requests.
    pub(crate) notes: Notes,
    /// Prompts and responses of keys that opted in.
    pub(crate) content: ContentSink,
    pub(crate) access_log: AccessLog,
}

/// What load shedding and the drain look at.
pub(crate) struct Load {
    pub(crate) connections: Arc<Connections>,
    pub(crate) in_flight: Arc<AtomicUsize>,
    pub(crate) memory: MemoryWatch,
}

impl Shared {
    pub(crate) fn uptime(&self) -> UptimeView<'_> {
        let is_in_mesh = self.config.control.is_some();
        UptimeView {
            own: &self.health.uptime,
            region: &self.health.region,
            canaries: &self.health.canaries,
            region_name: &self.region,
            is_in_mesh,
            now: Timestamp(self.clock.micros()),
            unix_micros: self.clock.unix_micros(),
        }
    }

    /// The uptime and the coverage of an endpoint or a provider in this region.
    pub(crate) fn uptime_and_coverage(&self, id: EndpointId, provider: &str) -> (ByWindow, ByWindow) {
        ByWindow::uptime_and_coverage(&self.uptime().windows(id, provider), newest_minute(self.clock.unix_seconds()))
    }

    /// Counts the results of probes among an endpoint's new observations.
    pub(crate) fn count_probes(&self, state: &RoutingState, endpoint: EndpointIndex, observations: &Observations) {
        for observation in &observations.all {
            let result = match observation.sign {
                Sign::ProbeServed => "works",
                Sign::ProbeFailed | Sign::ProbeSilent => "fails",
                Sign::ProbeRejected | Sign::ProbeQueued => "unanswered",
                _ => continue,
            };
            for _ in 0..observation.count {
                self.metrics.paid_probe(&state.target(endpoint).provider.info.slug, result);
            }
        }
    }

    /// New requests are routed by this configuration; running ones end with the one they began with.
    pub(crate) fn route_by(&self, state: Arc<RoutingState>) {
        let revision = i64::try_from(state.snapshot.revision()).unwrap_or(i64::MAX);
        state.activate_pools(self.config.control.is_none());
        // Without a control plane there is no other region to share limits with.
        if self.config.control.is_some() {
            state.owners.shares().configure(&self.region, &state.config.defaults.quota_regions);
        }
        self.state.store(state);
        self.spend.limits_changed.notify_one();
        self.metrics.state_revision.with_label_values(&["snapshot"]).set(revision);
    }

    /// The totals on control nodes; `None` on a standalone edge.
    pub(crate) fn stored_totals(&self) -> Option<&MeshTotals> {
        self.spend.mesh_totals.as_ref()
    }

    /// Whether its quota counters are those of the whole region: they are in Redis, or there is no other edge.
    pub(crate) fn counts_region(&self) -> bool {
        self.config.quota.is_shared() || self.config.control.as_ref().is_some_and(|link| link.is_only_edge)
    }

    /// Takes over how many edges the region has. Without Redis, they share global limits through the leader.
    pub(crate) fn set_region_edges(&self, edges: u32) {
        let gate = self.spend.quotas.gate();
        gate.set_live_edges(edges);
        self.spend.region_edges.send_if_modified(|known| std::mem::replace(known, edges) != edges);
        if !self.counts_region() && self.state.load().owners.shares().set_has_peers(gate.live_edges() > 1) {
            self.spend.limits_changed.notify_one();
        }
    }

    /// New requests need one of these keys.
    pub(crate) fn accept_keys(&self, keys: Keys) {
        self.access.keys.store(Arc::new(keys));
        self.spend.limits_changed.notify_one();
    }

    /// An empty room in the memory budget.
    pub(crate) fn room(&self, workspace: Option<&str>, urgency: Urgency) -> Room {
        self.load.memory.budget(self.config.limits.upload_memory).room(workspace, urgency)
    }

    /// Whether this client's prompts and responses go to the archive.
    #[inline]
    pub(crate) fn archives(&self, principal: &Principal) -> bool {
        self.records.content.is_on() && principal.stores_content()
    }

    /// Puts a value into the storage, and counts what it evicts.
    pub(crate) async fn store(&self, name: &Name, owner: Owner, value: bytes::Bytes, ttl: std::time::Duration) -> Result<(), String> {
        self.storage.put(name, owner, value, ttl, self.eviction_counter()).await
    }

    pub(crate) fn eviction_counter(&self) -> impl Fn(Kind) {
        move |kind| self.metrics.policy("storage", kind.as_str(), "evicted")
    }
}
