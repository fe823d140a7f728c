//! An edge without sockets and threads of its own, for simulations of edges that follow a control plane.
//!
//! What is real: the control link with everything behind it (stream, replica, trial, guard, files), the table of keys, and the decisions
//! of who may call and where a request goes. What is not there: listeners, workers and connections to providers. It runs on the caller's
//! runtime only, so that with paused time and seeded chance each run of a seed is the same.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use arc_swap::ArcSwap;
use tidegate_health::edge::{Canaries, RegionHealth, Uptime};
use tidegate_http::Fields;
use tidegate_journal::metrics::LedgerMetrics;
use tidegate_quota::{Gate, GateOptions, SystemClock};
use tidegate_routing::{Health, Intent, Next, Plan, Timestamp};
use tidegate_runtime::ops::Readiness;
use tidegate_runtime::telemetry::Telemetry;
use tidegate_runtime::{Clock, Tasks};
use tokio::sync::Notify;

use crate::active_config::auth::{AuthFailure, FailureLimiter, Freshness, Keys, RevokedKeys};
use crate::active_config::management::Management;
use crate::active_config::problems::StatusProblems;
use crate::active_config::state::RoutingState;
use crate::config::EdgeConfig;
use crate::error::EdgeError;
use crate::mesh::control_link::{Attached, ControlServices, Link, Offload, Replica, nothing};
use crate::metrics::Metrics;
use crate::net::memory::MemoryWatch;
use crate::net::open_connections::Connections;
use crate::net::request::ConnectionInfo;
use crate::pipeline::authentication::authenticate_for_models;
use crate::records::access_log::AccessLog;
use crate::records::content::ContentSink;
use crate::records::failures::Failures;
use crate::records::generations::Generations;
use crate::records::list::List;
use crate::records::missing_models::Missed;
use crate::records::notes::Notes;
use crate::shared::{ClientAccess, ControlLinkState, HealthState, Load, Records, Shared, Spend};
use crate::spend::ledger::Ledger;
use crate::spend::quota::{self, QuotaMetrics, Quotas};
use crate::spend::share_link::ShareLink;
use crate::spend::totals::TotalsSource;
use crate::storage::Storage;
use crate::traffic::affinity::AffinityTable;
use crate::traffic::learned_quirks::LearnedQuirks;
use crate::traffic::quality::Quality;
use crate::worker::Workers;

/// The response that a client would get.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// The request would be sent to an endpoint.
    Served,
    /// 401: no such key.
    Unknown,
    /// 401 or 403: the key is known and may not call.
    Rejected,
    /// 503 with `Retry-After`: the edge cannot tell at the moment.
    Undecided,
    /// No endpoint serves it.
    NoRoute,
}

/// One process of an edge.
pub struct SimulatedEdge {
    link: Link,
    shared: Arc<Shared>,
    readiness: Readiness,
}

impl SimulatedEdge {
    /// Begins with what an earlier process kept. `config` names control nodes; its listeners, workers and ledger are not used.
    ///
    /// # Panics
    /// When `config` does not follow a control plane.
    #[must_use]
    pub fn start(config: EdgeConfig, clock: Clock, services: ControlServices) -> Self {
        let control = config.control.clone().expect("an edge that follows");
        let shared = shared(config, control.key_grace, clock);
        let readiness = Readiness::new();
        let place = Attached {
            shared: Arc::clone(&shared),
            workers: Workers::none(),
            ready: readiness.condition("configuration"),
            sound: readiness.condition("health"),
            first_fetch: None,
            run_query: crate::EdgeSource::new(&shared, &readiness).for_control_nodes(),
        };
        let link = Link::start(place, control, services, Offload::Task);
        Self { link, shared, readiness }
    }

    /// Waits for the next event of the edge and handles it. May be dropped.
    pub async fn turn(&mut self) {
        self.link.turn().await;
    }

    /// What it received.
    #[must_use]
    pub fn replica(&self) -> &Replica {
        self.link.replica()
    }

    /// What it received, for tests that damage it.
    pub fn replica_mut(&mut self) -> &mut Replica {
        self.link.replica_mut()
    }

    /// Whether a stream to a control node is open.
    #[must_use]
    pub fn follows(&self) -> bool {
        self.link.follows()
    }

    /// Whether it would take traffic.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.readiness.missing().is_empty()
    }

    /// Revision that it routes by.
    #[must_use]
    pub fn routes_by(&self) -> u64 {
        self.shared.state.load().config.revision
    }

    /// What a client with this key who asks for this model would be told now. The code that decides is that of every request.
    #[must_use]
    pub fn decide(&self, key: &str, model: &str) -> Decision {
        let bearer = format!("Bearer {key}");
        let fields = Fields::of([("authorization", bearer.as_bytes())]);
        let connection = ConnectionInfo::default();
        let now = Timestamp(self.shared.clock.micros());
        match authenticate_for_models(&self.shared, &connection, &fields, now) {
            Ok(_) => {}
            Err(EdgeError::Auth(AuthFailure::Undecided)) => return Decision::Undecided,
            // A guesser is told to wait before anything is looked up; here every client has the same address.
            Err(EdgeError::Auth(AuthFailure::Unknown) | EdgeError::Guessing) => return Decision::Unknown,
            Err(_) => return Decision::Rejected,
        }
        let state = self.shared.state.load();
        let Some(model) = state.snapshot.model(model) else { return Decision::NoRoute };
        let now = Timestamp(self.shared.clock.micros());
        let intent = Intent::new(model, now + Duration::from_secs(60), 0);
        let health = Health::new(&state.snapshot, None);
        match Plan::new(&state.snapshot, intent).map(|mut plan| plan.next(&state.snapshot, &health, now)) {
            Ok(Next::Attempt(_)) => Decision::Served,
            Ok(Next::Exhausted(_)) | Err(_) => Decision::NoRoute,
        }
    }

    /// Ends as a process does that was asked to: what has proven itself is kept.
    pub async fn stop(self) {
        self.link.keep_now().await;
        self.shared.spend.ledger.close();
    }

    /// Ends as a process does that is killed.
    pub fn kill(self) {
        self.shared.spend.ledger.close();
    }
}

fn shared(config: EdgeConfig, key_grace: Duration, clock: Clock) -> Arc<Shared> {
    let registry = prometheus::Registry::new();
    let metrics = Metrics::register(&registry).expect("a registry of its own");
    let state = RoutingState::build(nothing(), None, &metrics).unwrap_or_else(|problems| panic!("nothing compiles: {problems:?}"));
    let region: Arc<str> = config.region.as_str().into();
    let (store, remote) = quota::open(&config.quota, None).expect("counters in memory");
    // Its worker only settles with a remote store, and there is none.
    let (gate, _worker) = Gate::new(store, Arc::new(SystemClock), GateOptions { slices: remote, ..GateOptions::default() }, &registry)
        .expect("a registry of its own");
    let ledger_metrics = LedgerMetrics::register(&registry).expect("a registry of its own");
    let generations = Arc::new(Generations::new(1, Duration::from_secs(1)));
    let (ledger, _) = Ledger::start(&config.ledger, 1, None, clock, ledger_metrics, Arc::clone(&gate), None).expect("sums in memory");
    let ledger = Arc::new(ledger);
    let quota_metrics = QuotaMetrics::register(&registry).expect("a registry of its own");
    Arc::new(Shared {
        access: ClientAccess {
            auth_failures: FailureLimiter::new(0),
            keys: ArcSwap::from_pointee(Keys::empty(None)),
            contact: Freshness::following(key_grace),
            revoked_keys: RevokedKeys::default(),
        },
        link: ControlLinkState {
            cluster_level: Arc::default(),
            shares: ShareLink::default(),
            routed: Freshness::following(key_grace),
            management: Management::new(true),
            missed: Missed::default(),
            followed: Default::default(),
        },
        health: HealthState {
            learned_quirks: LearnedQuirks::default(),
            quality: Quality::new(true).0,
            affinity: AffinityTable::new(),
            news: Notify::new(),
            region: RegionHealth::default(),
            uptime: Uptime::default(),
            canaries: Canaries::default(),
        },
        spend: Spend {
            totals: TotalsSource::Local(Arc::clone(ledger.totals()), clock),
            ledger,
            quotas: Arc::new(Quotas::new(gate, remote, quota_metrics)),
            mesh_totals: None,
            limits_changed: Notify::new(),
            region_edges: tokio::sync::watch::Sender::default(),
        },
        records: Records {
            notes: Notes::default(),
            content: ContentSink::open(None, 1, metrics.content_dropped.clone()).expect("nothing is stored"),
            access_log: AccessLog::open(&config.access_log, metrics.access_log_dropped.clone()).expect("no access log"),
            generations,
            list: List::own(&config.ledger),
            remarks: Default::default(),
            errors: Default::default(),
            detours: Default::default(),
            traffic: Default::default(),
            tools: Default::default(),
            failures: Failures::default(),
            waits: Default::default(),
        },
        load: Load {
            connections: Connections::new(0, 0),
            in_flight: Arc::new(AtomicUsize::new(0)),
            memory: MemoryWatch::start(0.0, &Tasks::new()),
        },
        storage: Storage::open(&config.storage).expect("storage in memory"),
        files: None,
        region,
        file: ArcSwap::default(),
        problems: StatusProblems::default(),
        state: ArcSwap::from_pointee(state),
        clock,
        metrics,
        telemetry: Telemetry::off(),
        config,
    })
}
