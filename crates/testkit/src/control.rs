//! A control node and edges that follow it, in one process over loopback.
//!
//! The node is the real state machine behind the real sync service. The test commits entries in order, like the log of a single node.
//! Resources stand for parts of the topology: an endpoint, model or provider is there when its resource is, and its body can change it or
//! make it harmful (see [`Body`]).

mod following;
mod resources;

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_admin::read::HealthTable;
use tidegate_control::admin::{Access, Admin, AdminParts};
use tidegate_control::cluster::leader::{self, LeaderParts};
use tidegate_control::health::FleetService;
use tidegate_control::node::sync_service::{Presence, SyncLimits, SyncParts, SyncService};
use tidegate_control::requests::MeshRequests;
use tidegate_control::sync::publisher::Followers;
use tidegate_control::usage::shares::{ShareParts, ShareService};
use tidegate_control::usage::{MeshUsage, UsageConfig, UsageParts};
use tidegate_control::{Agreement, Alone, Edges, Machine, Peers, Proposer, Published};
use tidegate_proto::v1::sync_server::SyncServer;
use tidegate_proto::v1::{Change, Command, CreateKey, EdgeStatus, EditKey, GoAway, Key, Reply, RevokeKeys, command, reply};
use tidegate_proto::{Kind, Problem};
use tidegate_runtime::clock::Clock;
use tidegate_runtime::mesh::{PlainDialer, PlainListener, incoming};
use tidegate_runtime::{Shutdown, Tasks};

pub use following::{Following, FollowingEdge};
pub use resources::{Body, damage, id, key_of, resource};
pub(crate) use resources::{compile, read_policy};

use crate::health::Shared;
use resources::read_limits;

/// One control node.
pub struct ControlNode {
    alone: Alone,
    published: Published,
    serving: Mutex<Option<Serving>>,
    /// Holds the port while the node is dead, and refuses connections. Another test could take it otherwise.
    reserved: Mutex<Option<tokio::net::TcpSocket>>,
    address: SocketAddr,
    limits: SyncLimits,
    region: String,
    /// The nodes that gather health together with this one, if it gathers any.
    health: Option<Shared>,
    bake: Duration,
    usage: Arc<Usage>,
}

/// The usage store of all nodes over one log. Like the log, it outlives a kill.
struct Usage {
    store: MeshUsage,
    _tasks: Tasks,
    _directory: tempfile::TempDir,
}

impl Usage {
    fn start(alone: &Alone, published: &Published, region: &str) -> Arc<Self> {
        let directory = tempfile::tempdir().expect("a temporary folder");
        let tasks = Tasks::new();
        let peers = Arc::new(Peers::new(Arc::new(PlainDialer::default())));
        let parts = UsageParts {
            config: UsageConfig::default(),
            directory: directory.path().join("usage"),
            region: region.to_owned(),
            agreement: Agreement::Alone(alone.clone()),
            proposer: Proposer::new(Agreement::Alone(alone.clone()), published.clone(), Arc::clone(&peers), Clock::start()),
            published: published.clone(),
            peers,
            clock: Clock::start(),
        };
        let store = MeshUsage::new(parts, &prometheus::Registry::new()).expect("a registry of its own");
        store.start(&tasks);
        Arc::new(Self { store, _tasks: tasks, _directory: directory })
    }
}

struct Serving {
    tasks: Tasks,
    followers: Followers,
    stop: Shutdown,
    fleet: Option<FleetService>,
}

impl Default for ControlNode {
    fn default() -> Self {
        Self::new()
    }
}

impl ControlNode {
    /// A node that serves on a free port, with an empty state.
    #[must_use]
    pub fn new() -> Self {
        Self::with_limits(SyncLimits::default())
    }

    /// With other bounds of the sync service.
    #[must_use]
    pub fn with_limits(limits: SyncLimits) -> Self {
        Self::first(limits, "test", None)
    }

    /// The first of several nodes that gather health, all over one log that this one leads.
    #[must_use]
    pub(crate) fn leading(region: &str, health: Shared) -> Self {
        Self::first(SyncLimits::default(), region, Some(health))
    }

    fn first(limits: SyncLimits, region: &str, health: Option<Shared>) -> Self {
        let machine = Machine::new();
        let published = machine.published().clone();
        let alone = Alone::new("test-cluster", machine);
        let usage = Usage::start(&alone, &published, region);
        Self::over(alone, published, usage, limits, region, health)
    }

    /// One more node over this one's log.
    #[must_use]
    pub(crate) fn beside(&self, region: &str) -> Self {
        Self::over(self.alone.clone(), self.published.clone(), Arc::clone(&self.usage), self.limits, region, self.health.clone())
    }

    fn over(alone: Alone, published: Published, usage: Arc<Usage>, limits: SyncLimits, region: &str, health: Option<Shared>) -> Self {
        let socket = std::net::TcpListener::bind(("127.0.0.1", 0)).expect("a free loopback port");
        let address = socket.local_addr().expect("it is bound");
        let node = Self {
            alone,
            published,
            serving: Mutex::new(None),
            reserved: Mutex::new(None),
            address,
            limits,
            region: region.to_owned(),
            health,
            bake: Duration::ZERO,
            usage,
        };
        node.serve(socket);
        node
    }

    fn serve(&self, socket: std::net::TcpListener) {
        socket.set_nonblocking(true).expect("a socket of ours");
        let listener = tokio::net::TcpListener::from_std(socket).expect("within a runtime");
        let tasks = Tasks::new();
        let followers = Followers::default();
        let stop = Shutdown::new();
        let presence = Presence {
            cluster_id: "test-cluster".to_owned(),
            node: "control-1".to_owned(),
            region: self.region.clone(),
            build: "test".to_owned(),
        };
        let agreement = Agreement::Alone(self.alone.clone());
        let clock = Clock::start();
        let Leading { admin, proposer, edges, peers, requests } = leading(agreement, &self.published, &followers, clock, &tasks);
        let sharing = (proposer.clone(), peers);
        let leading = LeaderParts { proposer, published: self.published.clone(), edges, clock, bake: self.bake };
        leader::start(leading, &tasks);
        let (sharing, sharing_peers) = sharing;
        let fleet: Arc<OnceLock<FleetService>> = Arc::default();
        if let Some(health) = &self.health {
            let address = self.address.to_string();
            let service = health.gather(&self.region, &address, &self.alone, &self.published, &followers, &tasks);
            let _ = fleet.set(service);
        }
        let shares = ShareParts {
            proposer: sharing,
            published: self.published.clone(),
            peers: sharing_peers,
            followers: followers.clone(),
            read: Arc::new(read_limits),
            usage: self.usage.store.clone(),
            clock,
            tasks: tasks.clone(),
        };
        let shares = ShareService::new(shares, &prometheus::Registry::new()).expect("a registry of its own");
        shares.start();
        let service = SyncService::new(SyncParts {
            admin,
            take_shares: Arc::new(move |introduction, reports| shares.take(introduction, reports)),
            presence: Arc::new(move || Some(presence.clone())),
            remember: Arc::new(|_| {}),
            note_followed: Arc::new(|_| {}),
            published: self.published.clone(),
            followers: followers.clone(),
            take_report: tidegate_control::node::take_report(Arc::clone(&fleet), followers.clone(), clock),
            staleness: Arc::new(|| 0),
            control_nodes: Arc::new(Vec::new),
            is_mesh: true,
            limits: self.limits,
            clock,
            tasks: tasks.clone(),
        });
        let stopping = stop.clone();
        let gathering = fleet.get().cloned();
        let serving = tonic::transport::Server::builder()
            .add_service(SyncServer::new(service))
            .add_service(self.usage.store.grpc())
            .add_service(requests.grpc())
            .add_optional_service(gathering.as_ref().map(FleetService::grpc))
            .serve_with_incoming(incoming(Arc::new(PlainListener::new(listener))));
        tasks.spawn("control-node", async move {
            // Losing the server is the point of a stop: its connections break as those of a killed process do.
            tokio::select! {
                _ = serving => {}
                () = stopping.requested() => {}
            }
        });
        *self.serving.lock() = Some(Serving { tasks, followers, stop, fleet: gathering });
    }

    /// Where edges connect.
    #[must_use]
    pub fn address(&self) -> String {
        self.address.to_string()
    }

    /// Ends the node at once, as a kill does. What was agreed is still there for [`ControlNode::revive`].
    pub async fn kill(&self) {
        let serving = self.serving.lock().take();
        if let Some(Serving { tasks, stop, .. }) = serving {
            stop.request();
            let _ = tasks.close(Duration::ZERO).await;
            let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
            socket.set_reuseaddr(true).expect("a socket of ours");
            until(|| socket.bind(self.address).ok()).await;
            *self.reserved.lock() = Some(socket);
        }
    }

    /// Sets how long the stages of a rollout last. The node is restarted for it.
    pub async fn bake(&mut self, bake: Duration) {
        self.kill().await;
        self.bake = bake;
        self.revive().await;
    }

    /// Serves again, at the same address.
    pub async fn revive(&self) {
        self.reserved.lock().take();
        let socket = crate::control::until(|| std::net::TcpListener::bind(self.address).ok()).await;
        self.serve(socket);
    }

    /// Agrees on a command and returns its index.
    pub fn agree(&self, body: command::Body) -> u64 {
        let (index, reply) = self.propose(body);
        assert!(matches!(reply.outcome, Some(reply::Outcome::Applied(_))), "{reply:?}");
        index
    }

    /// Agrees on a command that may be rejected.
    pub fn try_agree(&self, body: command::Body) -> Reply {
        self.propose(body).1
    }

    fn propose(&self, body: command::Body) -> (u64, Reply) {
        use prost::Message;
        let millis = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default().as_millis();
        let leader_time_ms = u64::try_from(millis).expect("not that far in the future");
        let command = Command { leader_time_ms, actor: "test".to_owned(), body: Some(body), ..Command::default() };
        let committed = self.alone.propose(command.encode_to_vec().into());
        (committed.index, Reply::decode(committed.response).expect("the machine's own reply"))
    }

    /// What the node's region knows of health, and what others told.
    ///
    /// # Panics
    /// For a node that is dead or gathers none.
    #[must_use]
    pub fn health(&self) -> HealthTable {
        self.serving.lock().as_ref().and_then(|serving| serving.fleet.as_ref()).expect("a node that gathers health").table()
    }

    /// Newest index.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.published.load().applied()
    }

    /// Where the state is published.
    #[must_use]
    pub fn published(&self) -> &Published {
        &self.published
    }

    /// Declares things, at once for every edge.
    pub fn put(&self, resources: &[(Kind, &str, Body)]) -> u64 {
        let upserts = resources.iter().map(|(kind, name, body)| resource(*kind, name, body)).collect();
        self.agree(command::Body::Change(Change { upserts, immediate: true, ..Change::default() }))
    }

    /// Declares things, in the stages of a rollout. The leader's task takes a step each second.
    pub fn put_staged(&self, resources: &[(Kind, &str, Body)]) -> u64 {
        let upserts = resources.iter().map(|(kind, name, body)| resource(*kind, name, body)).collect();
        self.agree(command::Body::Change(Change { upserts, ..Change::default() }))
    }

    /// Takes a declared thing away.
    pub fn remove(&self, kind: Kind, name: &str) -> u64 {
        let removes = vec![id(kind, name)];
        self.agree(command::Body::Change(Change { removes, immediate: true, ..Change::default() }))
    }

    /// Makes a key.
    pub fn create_key(&self, public_id: &str, text: &str) -> u64 {
        self.agree(command::Body::CreateKey(CreateKey { key: Some(key_of(public_id, text, "")), ..CreateKey::default() }))
    }

    /// Makes a key of an organisation.
    pub fn create_member(&self, public_id: &str, text: &str, organisation: &str) -> u64 {
        let key = Key { organisation: organisation.to_owned(), ..key_of(public_id, text, "") };
        self.agree(command::Body::CreateKey(CreateKey { key: Some(key), ..CreateKey::default() }))
    }

    /// Disables or enables a key.
    pub fn set_disabled(&self, public_id: &str, disabled: bool) -> u64 {
        let edit = EditKey { public_id: public_id.to_owned(), disabled: Some(disabled), ..EditKey::default() };
        self.agree(command::Body::EditKey(edit))
    }

    /// Revokes a key.
    pub fn revoke(&self, public_id: &str, kill_streams: bool) -> u64 {
        self.agree(command::Body::RevokeKeys(RevokeKeys { public_ids: vec![public_id.to_owned()], kill_streams }))
    }

    /// Edges that follow this node; none while it is dead.
    #[must_use]
    pub fn followers(&self) -> Followers {
        self.serving.lock().as_ref().map(|serving| serving.followers.clone()).unwrap_or_default()
    }

    /// The edge of this name, if it follows.
    #[must_use]
    pub fn edge(&self, name: &str) -> Option<EdgeStatus> {
        self.followers().statuses(0).into_iter().find(|status| status.edge == name)
    }

    /// Waits until an edge routes by an index.
    pub async fn until_applied(&self, name: &str, index: u64) -> EdgeStatus {
        until(|| self.edge(name).filter(|status| status.applied >= index)).await
    }

    /// Waits until an edge rejects an index.
    pub async fn until_rejected(&self, name: &str, index: u64) -> EdgeStatus {
        until(|| self.edge(name).filter(|status| status.rejected.as_ref().is_some_and(|nack| nack.index >= index))).await
    }

    /// Sends every edge away.
    pub fn send_away(&self) {
        self.followers().send_away(&GoAway { reason: "a test".to_owned(), ..GoAway::default() });
    }
}

/// What a node does besides serving edges.
pub(crate) struct Leading {
    pub(crate) admin: Admin,
    proposer: Proposer,
    edges: Edges,
    peers: Arc<Peers>,
    requests: MeshRequests,
}

/// An admin API over a log, without an address.
pub(crate) fn leading(agreement: Agreement, published: &Published, followers: &Followers, clock: Clock, tasks: &Tasks) -> Leading {
    let peers = Arc::new(Peers::new(Arc::new(PlainDialer::default())));
    let proposer = Proposer::new(agreement.clone(), published.clone(), Arc::clone(&peers), clock);
    let requests = MeshRequests::new(None, 32 << 20, agreement.clone(), Arc::clone(&peers), clock);
    let edges = Edges::new(followers.clone(), Arc::clone(&peers), agreement, clock);
    let admin = Admin::new(AdminParts {
        proposer: proposer.clone(),
        published: published.clone(),
        peers: Arc::clone(&peers),
        edges: edges.clone(),
        fleet: Arc::default(),
        usage: None,
        requests: requests.clone(),
        access: Access::default(),
        validate: Arc::new(|_| Ok(())),
        inspect: Arc::new(|_, _| Default::default()),
        audit: |_, _| None,
        validate_policy: Arc::new(|policy| {
            let problem = |message| Problem { resource: None, path: String::new(), message, help: Vec::new() };
            read_policy(policy).map(drop).map_err(|message| vec![problem(message)])
        }),
        keyring: None,
        pepper: None,
        build: "test".to_owned(),
        clock,
        tasks: tasks.clone(),
    });
    Leading { admin, proposer, edges, peers, requests }
}

/// Calls `look` until it returns something, for as long as a test may wait.
pub async fn until<T>(mut look: impl FnMut() -> Option<T>) -> T {
    crate::wait::found(async || look()).await
}
