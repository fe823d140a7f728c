//! The task that follows the control plane: it connects, receives, applies and saves.
//!
//! This file has the loop and its connection. `messages` handles received messages, `activate` activates a configuration, `save` saves it to
//! disk, and `boot` loads it at the next start.

mod activate;
mod boot;
mod messages;
mod save;

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tidegate_proto::v1::{Ack, ClusterIdentity, ControlMessage, EdgeQuery, Hello, RequestCounts, edge_message};
use tidegate_proto::{FeatureLevel, ResourceMap};
use tidegate_routing::Timestamp;
use tidegate_runtime::Shutdown;
use tidegate_runtime::mesh::BoxFuture;
use tidegate_runtime::ops::Condition;
use tokio::task::JoinHandle;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, sleep_until};
use tonic::Status;

use self::activate::{Baking, Compiling, Rejected, Routed};
use self::save::Kept;
use super::ControlServices;
use super::crash_loop::BootGuard;
use super::last_good::{Store, StoreError};
use super::nodes::Nodes;
use super::replica::{Divergence, Replica};
use super::search::{Purpose, Search};
use super::stream::{self, Connection, OpenError, Stream};
use super::validation::{Rejection, Stage};
use crate::active_config::state::RoutingState;
use crate::config::ControlLinkConfig;
use crate::mesh::region::HealthLink;
use crate::providers::issuer_keys::FirstFetch;
use crate::shared::Shared;
use crate::worker::Workers;

/// What the link is attached to.
pub(crate) struct Attached {
    pub(crate) shared: Arc<Shared>,
    pub(crate) workers: Arc<Workers>,
    /// Holds while the edge has something to route by.
    pub(crate) ready: Condition,
    /// Holds while the edge does not take itself for sick.
    pub(crate) sound: Condition,
    /// Started with the first configuration.
    pub(crate) first_fetch: Option<FirstFetch>,
    pub(crate) run_query: RunQuery,
}

/// Runs a control node's query, given as JSON, and returns its result as JSON.
pub(crate) type RunQuery = Arc<dyn Fn(Bytes) -> BoxFuture<'static, Bytes> + Send + Sync>;

/// The link.
pub(crate) struct Link {
    attached: Attached,
    config: ControlLinkConfig,
    services: ControlServices,
    store: Option<Store>,
    nodes: Nodes,
    instance: u64,
    /// Empty until a control node has said it.
    cluster_id: String,
    /// Tells that cluster from a later one of the same name; 0 until a control node has said it.
    cluster_uid: u64,
    replica: Replica,
    guard: BootGuard,
    routed: Routed,
    rejected: Option<Rejected>,
    compiling: Option<Compiling>,
    baking: Option<Baking>,
    keeping: Option<JoinHandle<Result<(), StoreError>>>,
    kept: Kept,
    stream: Option<Stream>,
    opening: Option<BoxFuture<'static, Result<Stream, OpenError>>>,
    search: Option<Search>,
    /// Queries of the control node that are running. They end with their stream.
    queries: FuturesUnordered<BoxFuture<'static, EdgeQuery>>,
    retry_at: Instant,
    connected: Instant,
    /// Microseconds of the last message that says something of the state.
    heard_micros: u64,
    /// When what is held was last known to be current, microseconds.
    confirmed_micros: Option<i64>,
    /// Since when the node is behind this edge, microseconds.
    behind_since: Option<u64>,
    /// The node's staleness in its last bookmark.
    node_staleness: Duration,
    acknowledged: Ack,
    stale_logged: bool,
    health: HealthLink,
    report_at: Instant,
    /// Requests, and failures among them, that need not be reported any more. `tell_at` is when the next are due.
    reported: (u64, u64),
    tell_at: Instant,
    ticks: Interval,
    offload: Offload,
}

/// Where long work runs, so that it does not block the loop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Offload {
    /// On a thread for blocking work.
    Thread,
    /// In a task of the same runtime: simulations need this, so that every run is the same.
    Task,
}

impl Offload {
    #[expect(clippy::disallowed_methods, reason = "the link owns the handle and looks at how it ends; only simulations have the task")]
    fn run<T: Send + 'static>(self, work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
        match self {
            Offload::Thread => tokio::task::spawn_blocking(work),
            Offload::Task => tokio::spawn(async move { work() }),
        }
    }
}

/// How a stream ended.
enum Ended {
    Lost(String),
    Away { after: Duration, reason: String, hints: Vec<String> },
    Diverged(Divergence),
    OtherCluster(String),
    Moved { to: String, purpose: Purpose },
}

impl Link {
    /// Starts from what was kept, if anything was. Reads files; to be called before requests are served, within a runtime.
    pub(crate) fn start(attached: Attached, config: ControlLinkConfig, services: ControlServices, offload: Offload) -> Self {
        let store = config.state_dir.as_deref().and_then(|directory| match Store::open(directory) {
            Ok(store) => Some(store),
            Err(error) => {
                tracing::error!(%error, "cannot open the state directory, so a restart will need a control node; check its owner and mode");
                None
            }
        });
        for stage in Stage::ALL {
            attached.shared.metrics.knows_stage(stage.as_str());
        }
        let clock = attached.shared.clock;
        let pepper = attached.shared.state.load().config.keys_pepper.clone();
        let mut link = Self {
            nodes: Nodes::new(config.endpoints.clone(), &attached.shared.region, fastrand::u64(..)),
            instance: fastrand::u64(..),
            cluster_id: String::new(),
            cluster_uid: 0,
            replica: Replica::new(pepper.as_ref(), Arc::clone(&services.read_policy)),
            guard: BootGuard::default(),
            routed: Routed { mesh: ResourceMap::default(), index: 0, good: ResourceMap::default(), ever: false },
            rejected: None,
            compiling: None,
            baking: None,
            keeping: None,
            kept: Kept::default(),
            stream: None,
            opening: None,
            search: None,
            queries: FuturesUnordered::new(),
            retry_at: Instant::now(),
            connected: Instant::now(),
            heard_micros: clock.micros(),
            confirmed_micros: None,
            behind_since: None,
            node_staleness: Duration::ZERO,
            acknowledged: Ack::default(),
            stale_logged: false,
            health: HealthLink::new(clock.unix_millis(), attached.sound.clone(), Timestamp(clock.micros())),
            report_at: Instant::now(),
            reported: (0, 0),
            tell_at: Instant::now(),
            ticks: interval_at(clock.next_tick(TICK), TICK),
            offload,
            attached,
            config,
            services,
            store,
        };
        link.ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        link.shared().problems.control_lost.holds(clock.unix_seconds());
        link.attached.ready.unmet("no configuration yet: no control node was reached, and none was kept from before");
        link.boot();
        link
    }

    fn shared(&self) -> &Arc<Shared> {
        &self.attached.shared
    }

    /// Follows until shutdown is requested.
    pub(crate) async fn run(mut self, shutdown: Shutdown) {
        loop {
            // Dropping the losing branch is safe: a shutdown stays requested, and a turn changes nothing before the event that it waits for.
            tokio::select! {
                biased;
                () = shutdown.requested() => break,
                () = self.turn() => {}
            }
        }
        let leaving = self.stream.take().map(Stream::leave);
        // Neither is dropped: both end by themselves.
        tokio::join!(self.keep_now(), async {
            if let Some(leaving) = leaving {
                leaving.await;
            }
        });
    }

    /// Waits for the next event and handles it. Dropping it is safe: nothing is changed before the event is there.
    pub(crate) async fn turn(&mut self) {
        // Dropping the losing branches is safe: connecting, searching, compiling and keeping go on in their own futures, tonic's reader keeps what it has,
        // news that nobody took comes again, and the rest are timers.
        let shared = Arc::clone(self.shared());
        tokio::select! {
            biased;
            opened = or_never(&mut self.opening) => self.opened(opened),
            message = next_of(&mut self.stream) => self.heard(message),
            compiled = or_never_job(&mut self.compiling) => self.compiled(compiled),
            kept = or_never(&mut self.keeping) => self.finished_keeping(kept),
            () = sleep_until(self.retry_at), if self.stream.is_none() && self.opening.is_none() => self.connect(),
            (connection, purpose) = found_by(&mut self.search) => self.move_to(connection, purpose),
            () = self.attached.shared.health.news.notified() => self.hurry(),
            () = sleep_until(self.report_at) => self.report_health(),
            // Reports that do not fit into the queue are made again.
            reports = shared.link.shares.outgoing(), if self.stream.is_some() => {
                self.say(edge_message::Body::ShareReports(reports));
            }
            // The control node reports an edge whose result does not arrive.
            Some(result) = self.queries.next() => {
                self.say(edge_message::Body::QueryResult(result));
            }
            _ = self.ticks.tick() => self.tick(),
        }
    }

    /// What was received.
    pub(crate) fn replica(&self) -> &Replica {
        &self.replica
    }

    /// What was received, for tests that damage it.
    pub(crate) fn replica_mut(&mut self) -> &mut Replica {
        &mut self.replica
    }

    /// Whether a stream to a control node is open.
    pub(crate) fn follows(&self) -> bool {
        self.stream.is_some()
    }

    fn connect(&mut self) {
        if let Some(endpoint) = self.nodes.next() {
            self.open(Connection::new(Arc::clone(&self.services.dial), endpoint));
        }
    }

    fn move_to(&mut self, connection: Connection, purpose: Purpose) {
        self.search = None;
        self.end(Ended::Moved { to: connection.endpoint.address.clone(), purpose });
        // Gives the node the time to respond that any node has.
        self.heard_micros = self.shared().clock.micros();
        self.behind_since = None;
        self.node_staleness = Duration::ZERO;
        self.open(connection);
    }

    fn open(&mut self, connection: Connection) {
        let hello = Hello {
            cluster_id: self.cluster_id.clone(),
            cluster_uid: self.cluster_uid,
            edge_id: self.config.edge.clone(),
            region: self.shared().region.to_string(),
            build: env!("CARGO_PKG_VERSION").to_owned(),
            schema_max: SCHEMA,
            resume: self.replica.position(),
            applied: self.applied(),
            instance: self.instance,
            max_feature_level: FeatureLevel::NEWEST.get(),
        };
        self.opening = Some(Box::pin(stream::open(connection, hello, self.replica.internal().clone())));
    }

    fn opened(&mut self, opened: Result<Stream, OpenError>) {
        self.opening = None;
        match opened {
            Ok(stream) => {
                tracing::info!(address = %stream.endpoint.address, index = self.replica.index(), "following a control node");
                self.shared().metrics.control_connected.set(1);
                self.shared().problems.control_lost.ends();
                self.heard_micros = self.shared().clock.micros();
                self.connected = Instant::now();
                self.behind_since = None;
                self.node_staleness = Duration::ZERO;
                self.search = None;
                *self.shared().link.followed.lock() = Some(stream.endpoint.clone());
                self.acknowledged = Ack::default();
                // A rollout is judged by what happens now, not by what happened while the edge was disconnected.
                self.reported = self.shared().metrics.outcomes();
                self.shared().link.management.connected(stream.channel.clone());
                self.stream = Some(stream);
                for report in self.health.resend(&Arc::clone(self.shared())) {
                    self.say(edge_message::Body::HealthReport(report));
                }
            }
            Err(error) => {
                let wait = self.nodes.failed();
                self.retry_at = Instant::now() + wait;
                match &error {
                    OpenError::Unreachable { .. } => {
                        self.shared().metrics.control_stream("unreachable");
                        tracing::debug!(%error, wait_ms = wait.as_millis() as u64, "trying another control node");
                    }
                    OpenError::Rejected { .. } | OpenError::TooOld(_) => {
                        self.shared().metrics.control_stream("refused");
                        tracing::warn!(%error, "trying another control node");
                    }
                }
            }
        }
    }

    fn heard(&mut self, message: Result<Option<ControlMessage>, Status>) {
        let taken = match message {
            Ok(Some(message)) => self.take(message),
            Ok(None) => Err(Ended::Lost("the control node closed the stream".to_owned())),
            Err(status) => Err(Ended::Lost(format!("{:?}: {}", status.code(), status.message()))),
        };
        if let Err(ended) = taken {
            self.end(ended);
        }
    }

    /// Index of the configuration in use. When only keys have changed since, it is the index of everything received.
    fn applied(&self) -> u64 {
        let same = self.routed.ever && self.replica.mesh().digest() == self.routed.mesh.digest();
        if same { self.replica.index() } else { self.routed.index }
    }

    fn acknowledge(&mut self) {
        let received = self.replica.position().map_or(0, |position| position.index);
        let ack = Ack { received, applied: self.applied(), revoked: self.replica.newest_revocation() };
        if ack != self.acknowledged && self.say(edge_message::Body::Ack(ack)) {
            self.acknowledged = ack;
        }
    }

    fn say(&self, body: edge_message::Body) -> bool {
        self.stream.as_ref().is_some_and(|stream| stream.say(body))
    }

    fn end(&mut self, ended: Ended) {
        let Some(stream) = self.stream.take() else { return };
        let address = &stream.endpoint.address;
        self.replica.disconnected();
        self.queries.clear();
        self.link_shares(false);
        self.shared().link.management.disconnected();
        self.shared().metrics.control_connected.set(0);
        self.shared().problems.control_lost.holds(self.shared().clock.unix_seconds());
        let (label, wait) = match ended {
            Ended::Lost(reason) => {
                tracing::warn!(%address, %reason, "lost the control node; the last configuration stays in use");
                ("lost", self.nodes.failed())
            }
            Ended::Away { after, reason, hints } => {
                tracing::info!(%address, %reason, "the control node sends this edge elsewhere");
                self.nodes.served();
                self.nodes.hinted(&hints);
                ("sent_away", after)
            }
            Ended::Diverged(divergence) => {
                tracing::error!(%address, %divergence, "this edge's state differs from the control node's; requesting a snapshot");
                ("diverged", self.nodes.failed())
            }
            Ended::OtherCluster(other) => {
                tracing::error!(%address, ours = %self.cluster_id, theirs = %other, "that control node belongs to another cluster");
                ("other_cluster", self.nodes.failed())
            }
            Ended::Moved { to, purpose } => {
                match purpose {
                    Purpose::LeaveStaleNode => tracing::warn!(%address, %to, "the control node is stale; moving to a current one"),
                    Purpose::Return => tracing::info!(%address, %to, "returning to a control node of this edge's own"),
                }
                self.nodes.served();
                ("moved", Duration::ZERO)
            }
        };
        self.shared().metrics.control_stream(label);
        self.retry_at = Instant::now() + wait;
    }

    /// Brings the next report forward, if there is news that cannot wait.
    fn hurry(&mut self) {
        if let Some(wait) = self.health.due(&Arc::clone(self.shared())) {
            self.report_at = self.report_at.min(Instant::now() + wait);
        }
    }

    fn link_shares(&self, is_connected: bool) {
        let shares = Arc::clone(self.shared().state.load().owners.shares());
        self.shared().link.shares.link(&shares, is_connected);
    }

    fn report_health(&mut self) {
        self.report_at = Instant::now() + self.health.interval();
        let has_room = self.stream.as_ref().is_some_and(Stream::has_room);
        if let Some(report) = self.health.report(&Arc::clone(self.shared()), has_room) {
            self.say(edge_message::Body::HealthReport(report));
        }
    }

    /// Reports how many requests were served, and how many of them failed.
    fn send_request_counts(&mut self) {
        if self.stream.is_none() || Instant::now() < self.tell_at {
            return;
        }
        self.tell_at = Instant::now() + TELL_EVERY;
        let now = self.shared().metrics.outcomes();
        let requests = now.0.saturating_sub(self.reported.0);
        let failures = now.1.saturating_sub(self.reported.1);
        // What does not fit is reported the next time.
        if requests > 0 && self.say(edge_message::Body::RequestCounts(RequestCounts { requests, failures })) {
            self.reported = now;
        }
    }

    fn tick(&mut self) {
        let now = self.shared().clock.micros();
        if self.stream.is_some() {
            if now.saturating_sub(self.heard_micros) > micros(SILENCE) {
                self.end(Ended::Lost(format!("nothing for {} s", SILENCE.as_secs())));
            } else if self.connected.elapsed() > SILENCE {
                self.nodes.served();
            }
        }
        self.look_for_better_node(now);
        self.watch_staleness(now);
        self.judge(now);
        self.keep(now);
        self.send_request_counts();
        self.acknowledge();
    }

    /// Starts, renews or ends the search.
    fn look_for_better_node(&mut self, now: u64) {
        let since = |then: u64| Duration::from_micros(now.saturating_sub(then));
        // Every part of a snapshot counts as heard, so a long transfer is not given up.
        let staleness = (self.node_staleness + since(self.heard_micros)).max(self.behind_since.map_or(Duration::ZERO, since));
        let away = self.stream.as_ref().filter(|stream| !self.nodes.is_own(&stream.endpoint)).map(|_| self.connected.elapsed());
        let Some(purpose) = Purpose::of(staleness, away).filter(|_| !self.cluster_id.is_empty()) else {
            self.search = None;
            return;
        };
        if self.search.as_ref().is_none_or(|search| search.purpose != purpose || search.is_exhausted()) {
            let cluster = ClusterIdentity { id: self.cluster_id.clone(), uid: self.cluster_uid };
            self.search = Some(Search::start(purpose, self.nodes.candidates(purpose), &self.services.dial, &cluster));
        }
    }

    fn watch_staleness(&mut self, now: u64) {
        let stale = self.shared().access.contact.age(now).is_none_or(|age| age > STALE_ALARM);
        if stale && !self.stale_logged && self.routed.ever {
            tracing::error!(
                minutes = STALE_ALARM.as_secs() / 60,
                "still no connection to a control node; known keys are served, but configuration changes do not arrive"
            );
        }
        self.stale_logged = stale;
    }
}

async fn or_never<F: Future + Unpin>(future: &mut Option<F>) -> F::Output {
    match future {
        Some(future) => future.await,
        None => pending().await,
    }
}

async fn or_never_job(compiling: &mut Option<Compiling>) -> Result<Result<RoutingState, Rejection>, tokio::task::JoinError> {
    match compiling {
        Some(compiling) => (&mut compiling.job).await,
        None => pending().await,
    }
}

async fn found_by(search: &mut Option<Search>) -> (Connection, Purpose) {
    match search {
        Some(search) => (search.found().await, search.purpose),
        None => pending().await,
    }
}

async fn next_of(stream: &mut Option<Stream>) -> Result<Option<ControlMessage>, Status> {
    match stream {
        Some(stream) => stream.next().await,
        None => pending().await,
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

fn millis_to_micros(millis: u64) -> i64 {
    i64::try_from(millis).unwrap_or(i64::MAX).saturating_mul(1000)
}

/// Version of the protocol that this build speaks.
const SCHEMA: u32 = 1;
/// Bookmarks come every two seconds; after five missing ones, the edge leaves the node.
const SILENCE: Duration = Duration::from_secs(10);
/// How long nothing may be heard before an error is logged.
const STALE_ALARM: Duration = Duration::from_secs(5 * 60);
/// Looking at all counters takes some tenths of a millisecond on a large mesh.
const TELL_EVERY: Duration = Duration::from_secs(1);
const TICK: Duration = Duration::from_millis(250);
