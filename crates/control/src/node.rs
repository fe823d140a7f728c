//! Assembles a control node: consensus, the state, edge streams, health, the admin API, and their listeners.

mod archive;
mod config;
mod connections;
mod embedded;
mod final_records;
mod health;
mod in_memory;
mod leave;
mod membership;
mod monitor;
mod mount;
mod overrides;
mod presence;
mod relay_service;
pub mod sync_service;
mod views;

pub use config::{ControlConfig, NodeBound, NodeError, NodeServices};
pub use embedded::{EmbeddedConfig, EmbeddedNode};
pub use health::take_report;
pub use membership::{AutoJoin, BOOTSTRAP_DELAY};
pub use tidegate_spec::process::control_node::LEAVE_AFTER;
pub use views::run as tell_edges;

use std::net::TcpListener;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tidegate_admin::operations::{Operations, OpsServer};
use tidegate_consensus::{Consensus, StartError};
use tidegate_proto::v1::MemberMeta;
use tidegate_proto::v1::sync_server::SyncServer;
use tidegate_runtime::mesh::{Dial, Identity};
use tidegate_runtime::ops::{Readiness, register_disk_metrics};
use tidegate_runtime::tls::register_certificate_metrics;
use tidegate_runtime::{BoxFuture, Clock, Shutdown, Tasks};
use tokio::sync::watch;

use crate::admin::{self, Admin, AdminParts, Embedded};
use crate::cluster::leader::{self, LeaderParts};
use crate::cluster::standing::{Learned, Standing};
use crate::cluster::transition::Transition;
use crate::health::FleetService;
use crate::log::agreement::Agreement;
use crate::log::applied::Applied;
use crate::log::machine::Machine;
use crate::log::proposer::Proposer;
use crate::log::published::Published;
use crate::log::relay::Peers;
use crate::migrate::{self, Migrator};
use crate::requests::MeshRequests;
use crate::sync::edges::Edges;
use crate::sync::publisher::Followers;
use crate::usage::shares::{ShareParts, ShareService};
use crate::usage::{MeshUsage, UsageParts};
use connections::Connections;
use health::FleetParts;
use mount::{ForEdges, Mounted, Services};
use presence::{control_nodes, leave_edges, presence, ready, staleness};
use relay_service::RelayService;
use sync_service::{SyncLimits, SyncParts, SyncService};

/// Time for admin requests to finish before consensus stops. With the time to leave and to stop, it fits the chart's grace period.
const ADMIN_DRAIN: Duration = Duration::from_secs(5);
/// Time for responses to other nodes before a restart. Streams of Raft do not end by themselves, so a node with peers uses all of it.
const RESTART_DRAIN: Duration = Duration::from_secs(2);

/// A running control node.
pub struct Node {
    consensus: Consensus,
    admin: Admin,
    restart: Shutdown,
    admin_socket: Option<Arc<TcpListener>>,
    peers: Arc<Peers>,
    followers: Followers,
    fleet: Arc<OnceLock<FleetService>>,
    published: Published,
    tasks: Tasks,
    /// Stops first, so that its requests can still be committed.
    admin_tasks: Tasks,
    /// Stops last, so that probes see a node that is stopping.
    operations: Tasks,
    identity: Option<Arc<Identity>>,
    clock: Clock,
    bound: NodeBound,
}

impl Node {
    /// Takes the addresses, opens the data directory and serves. A node that belongs to no cluster yet finds its place as `auto_join` says, or
    /// waits for `init` or `join`.
    ///
    /// # Errors
    /// See [`NodeError`]; nothing runs then.
    pub async fn start(config: ControlConfig, services: NodeServices) -> Result<Node, NodeError> {
        Self::start_with_dialer(config, services, |dial| dial).await
    }

    /// Like [`Self::start`]. `wrap` may put something in front of the dialer that connects to other nodes, such as service discovery.
    ///
    /// # Errors
    /// See [`NodeError`]; nothing runs then.
    pub async fn start_with_dialer(
        mut config: ControlConfig,
        services: NodeServices,
        wrap: impl FnOnce(Arc<dyn Dial>) -> Arc<dyn Dial>,
    ) -> Result<Node, NodeError> {
        if !config.migrate {
            let directory = config.consensus.directory.clone();
            if tidegate_runtime::spawn_blocking(move || migrate::is_due(&directory)).await.unwrap_or(false) {
                return Err(NodeError::NeedsMigration(config.consensus.directory));
            }
        }
        let connections = Connections::open(&mut config, &services.registry, wrap)?;
        register_certificate_metrics(&services.registry, connections.identity.iter().cloned().collect(), connections.clock)?;
        register_disk_metrics(&services.registry, vec![("state", config.consensus.directory.clone())])?;
        Self::start_on(connections, config, services, None).await
    }

    fn start_on(
        connections: Connections,
        config: ControlConfig,
        services: NodeServices,
        embedded: Option<Embedded>,
    ) -> BoxFuture<'static, Result<Node, NodeError>> {
        Box::pin(Self::assemble(connections, config, services, embedded))
    }

    async fn assemble(
        connections: Connections,
        config: ControlConfig,
        services: NodeServices,
        embedded: Option<Embedded>,
    ) -> Result<Node, NodeError> {
        let NodeServices { registry, validate, validate_policy, audit, inspect, read_limits, build } = services;
        let Connections { clock, tasks, admin_tasks, raft, sync, admin: admin_listener, .. } = connections;
        let operations_server = config.operations.map(OpsServer::bind_configured).transpose()?;

        let transition = Transition::resume(&config.consensus.directory, &config.audit_archive, Clock::start().unix_seconds())
            .map_err(NodeError::Transition)?;
        let machine = Machine::new();
        let published = machine.published().clone();
        // The edge of a server exports overrides and health under the same names.
        let unless_embedded = if embedded.is_some() { prometheus::Registry::new() } else { registry.clone() };
        overrides::register(&unless_embedded, published.clone())?;
        let raft_config = config.consensus.clone();
        let application = Box::new(Applied(machine));
        let dial = Arc::clone(&connections.dial);
        let for_consensus = registry.clone();
        // Reads the data directory.
        let started = tidegate_runtime::spawn_blocking(move || Consensus::start(raft_config, application, dial, &for_consensus)).await;
        let consensus = started.map_err(|error| StartError::Core(error.to_string()))??;
        let agreement = Agreement::Raft(consensus.clone());
        let peers = Arc::new(Peers::new(consensus.dialer()));
        consensus.check_joins_with(migrate::peer_check(Arc::clone(&peers)));
        let proposer = Proposer::new(agreement.clone(), published.clone(), Arc::clone(&peers), clock);
        let followers = Followers::default();
        let edges = Edges::new(followers.clone(), Arc::clone(&peers), agreement.clone(), clock);

        tasks.spawn("discovered-models", edges.discovered().clone().follow(edges.clone(), published.clone(), tasks.shutdown().clone()));

        let standing = Arc::new(Standing {
            consensus: consensus.clone(),
            published: published.clone(),
            describe: Arc::clone(&peers).describer(),
            directory: config.consensus.directory.clone(),
            configured_id: config.auto_join.as_ref().map(|wish| wish.cluster_id.clone()).unwrap_or_default(),
            learned: Learned::read(&config.consensus.directory).into(),
            changing: Default::default(),
            restart: Shutdown::new(),
            may_migrate: config.migrate.into(),
        });
        if embedded.is_none() {
            let monitor = monitor::Monitor::register(&registry, config.backup_interval, clock)?;
            tasks.spawn("monitor", monitor.run(Arc::clone(&standing), followers.clone(), tasks.shutdown().clone()));
        }
        let fleet: Arc<OnceLock<FleetService>> = Arc::default();
        let parts = FleetParts {
            discovered: edges.discovered().clone(),
            region: config.consensus.region.clone(),
            proposer: proposer.clone(),
            published: published.clone(),
            dial: consensus.dialer(),
            registry: unless_embedded,
            clock,
        };
        tasks.spawn("fleet-start", parts.start_when_placed(Arc::clone(&fleet), followers.clone(), tasks.clone()));

        let usage = UsageParts {
            config: config.usage,
            directory: config.consensus.directory.join("usage"),
            region: config.consensus.region.clone(),
            agreement: agreement.clone(),
            proposer: proposer.clone(),
            published: published.clone(),
            peers: Arc::clone(&peers),
            clock,
        };
        let usage = MeshUsage::new(usage, &registry)?;
        usage.start(&tasks);
        let directory = Some(config.consensus.directory.clone());
        let requests = MeshRequests::new(directory, config.requests_bytes, agreement.clone(), Arc::clone(&peers), clock);
        tasks.spawn("requests-upkeep", requests.clone().maintain_until(tasks.shutdown().clone()));

        let shares = ShareParts {
            proposer: proposer.clone(),
            published: published.clone(),
            peers: Arc::clone(&peers),
            followers: followers.clone(),
            read: Arc::clone(&read_limits),
            usage: usage.clone(),
            clock,
            tasks: tasks.clone(),
        };
        let shares = ShareService::new(shares, &registry)?;
        shares.start();
        let take_shares = shares.clone();

        let api = Admin::new(AdminParts {
            usage: Some(usage.clone()),
            requests: requests.clone(),
            proposer: proposer.clone(),
            published: published.clone(),
            peers: Arc::clone(&peers),
            edges: edges.clone(),
            fleet: Arc::clone(&fleet),
            access: config.access.clone().advertised_as(&config.admin_address),
            validate,
            validate_policy,
            audit,
            inspect,
            keyring: config.keyring.clone(),
            pepper: config.pepper.clone(),
            build: build.clone(),
            clock,
            tasks: admin_tasks.clone(),
        })
        .with_embedded(embedded)
        .with_standing(Arc::clone(&standing));
        let remembering = consensus.clone();
        let sync_service = Arc::new(SyncService::new(SyncParts {
            presence: presence(Arc::clone(&standing), &config, &build),
            remember: Arc::new(move |cluster_id| remembering.remember_cluster(cluster_id)),
            note_followed: {
                let standing = Arc::clone(&standing);
                Arc::new(move |cluster| standing.learned.lock().followed.note(cluster, std::time::Instant::now()))
            },
            published: published.clone(),
            followers: followers.clone(),
            take_report: take_report(Arc::clone(&fleet), followers.clone(), clock),
            take_shares: Arc::new(move |introduction, reports| take_shares.take(introduction, reports)),
            clock,
            staleness: staleness(&agreement, clock),
            control_nodes: control_nodes(&agreement, published.clone()),
            is_mesh: !api.is_embedded(),
            admin: api.clone(),
            limits: SyncLimits::default(),
            tasks: tasks.clone(),
        }));
        let mounted = Mounted {
            raft: consensus.service(),
            relay: RelayService::server(proposer.clone(), Arc::clone(&standing), config.consensus.name.clone(), build.clone()),
            sync: SyncServer::from_arc(Arc::clone(&sync_service)),
            shares: shares.grpc(),
            usage: usage.grpc(),
            requests: requests.grpc(),
            fleet: Arc::clone(&fleet),
        };
        // On the runtime of consensus: what is served there is light, and heartbeats must not wait for edges or operators.
        tasks.spawn_on(
            &consensus.handle(),
            "raft-listener",
            mount::serve(Services::Nodes(Box::new(mounted)), raft.accept, tasks.shutdown().clone()),
        );
        let for_edges = ForEdges { sync: SyncServer::from_arc(sync_service), usage: usage.grpc(), requests: requests.grpc() };
        tasks.spawn("sync-listener", mount::serve(Services::Edges(for_edges), sync.accept, tasks.shutdown().clone()));

        let migrator = Migrator { standing: Arc::clone(&standing), admin: api.clone(), edges: edges.clone(), read_limits };
        tasks.spawn("migrate", migrator.run(tasks.shutdown().clone()));
        tasks.spawn("catalog-refresh", api.clone().refresh_catalog(tasks.shutdown().clone()));
        if let Some(level) = config.finalize_feature_level {
            tasks.spawn("finalize", api.upgrades().finalize_when_supported(level, tasks.shutdown().clone()));
        }

        let (waits, waits_for) = watch::channel(String::new());
        let entry = membership::Entry { standing: Arc::clone(&standing), admin: api.clone(), waits };
        tasks.spawn("find-place", entry.run(transition, config.auto_join, tasks.shutdown().clone()));
        let leading =
            LeaderParts { proposer: proposer.clone(), published: published.clone(), edges: edges.clone(), clock, bake: config.bake };
        leader::start(leading, &tasks);
        let member = MemberMeta {
            node_id: 0,
            name: config.consensus.name.clone(),
            region: config.consensus.region.clone(),
            admin_address: config.admin_address.clone(),
            sync_address: config.sync_address.clone(),
            build,
            data_directory: std::path::absolute(&config.consensus.directory).unwrap_or_default().display().to_string(),
        };
        leader::introduce(proposer.clone(), published.clone(), member, &tasks);
        tasks.spawn(
            "final-records",
            final_records::run(config.consensus.directory.clone(), api.clone(), published.clone(), tasks.shutdown().clone()),
        );
        tasks.spawn("audit-archive", archive::run(config.audit_archive, published.clone(), tasks.shutdown().clone()));

        tasks.spawn("leave-edges", leave_edges(consensus.clone(), followers.clone(), tasks.shutdown().clone()));
        admin_tasks.spawn("admin-listener", admin::serve(api.clone(), admin_listener.accept));

        let operations = Tasks::with_shutdown(Shutdown::new());
        let operations_bound = operations_server.as_ref().map(OpsServer::local_addr);
        if let Some(server) = operations_server {
            let readiness = Readiness::new();
            tasks.spawn("readiness", ready(readiness.condition("cluster"), Arc::clone(&standing), waits_for, tasks.shutdown().clone()));
            let region = Some(config.consensus.region.as_str().into());
            let routes = tidegate_admin::team_metrics::routes(api.clone());
            server.serve(Operations { registry, region, readiness, routes, access: config.access.clone() }, &operations);
        }
        let bound = NodeBound { raft: raft.address, sync: sync.address, admin: admin_listener.address, operations: operations_bound };
        Ok(Node {
            consensus,
            peers,
            followers,
            fleet,
            published,
            tasks,
            admin: api,
            restart: standing.restart.clone(),
            admin_socket: config.admin_socket,
            admin_tasks,
            operations,
            identity: connections.identity,
            clock,
            bound,
        })
    }

    /// The addresses that were bound.
    pub fn bound(&self) -> &NodeBound {
        &self.bound
    }

    /// The admin API.
    pub fn admin(&self) -> &Admin {
        &self.admin
    }

    /// The agreed state.
    pub fn published(&self) -> &Published {
        &self.published
    }

    /// The node's place in the cluster.
    pub fn consensus(&self) -> &Consensus {
        &self.consensus
    }

    /// Looks at the certificate files now, and not only with the next poll.
    pub fn refresh_files(&self) {
        if let Some(identity) = &self.identity {
            // What happened is logged and counted there.
            identity.reload_now(self.clock.unix_seconds());
        }
    }

    /// Why the node stopped by itself; waits until it does. The process should then end.
    pub async fn failed(&self) -> String {
        let mut status = self.consensus.watch_status();
        loop {
            if let Some(why) = status.borrow_and_update().fatal.clone() {
                return why;
            }
            if status.changed().await.is_err() {
                return "consensus has ended".to_owned();
            }
        }
    }

    /// Waits until the node must be shut down and started again, after `recover` or `rejoin`. Returns [`ControlConfig::admin_socket`] for that.
    pub async fn restart_requested(&self) -> Option<Arc<TcpListener>> {
        self.restart.requested().await;
        self.admin_socket.clone()
    }

    /// Leaves the cluster before a permanent stop, so that the other nodes do not wait for this one. A log message says whether it has left in time.
    /// Call [`Self::shutdown`] afterwards.
    pub fn leave(&self, timeout: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            leave::leave(&self.consensus, &self.peers, timeout).await;
        })
    }

    /// Sends edges elsewhere, drains the admin API and hands leadership over. Tasks that still run get `deadline` to end.
    pub fn shutdown(mut self, deadline: Duration) -> BoxFuture<'static, ()> {
        self.admin_socket = None;
        Box::pin(async move {
            self.followers.send_away(&tidegate_proto::v1::GoAway {
                retry_after_ms: 0,
                reason: "this control node stops".to_owned(),
                ..Default::default()
            });
            self.admin_tasks.shutdown().request();
            // Requests that take longer fail when consensus stops, and still get their response.
            let drained = tokio::time::timeout(ADMIN_DRAIN.min(deadline), self.admin_tasks.wait());
            let flushed = tokio::time::timeout(ADMIN_DRAIN.min(deadline), async {
                if let Some(fleet) = self.fleet.get() {
                    fleet.flush_quality().await;
                }
            });
            let _ = tokio::join!(drained, flushed);
            if self.restart.is_requested() {
                // The call that asked for the restart may not have its response yet, and its connection ends with the runtime of consensus.
                self.tasks.shutdown().request();
                let _ = tokio::time::timeout(RESTART_DRAIN.min(deadline), self.tasks.wait()).await;
            }
            self.consensus.shutdown().await;
            let closed = tokio::join!(self.tasks.close(deadline), self.admin_tasks.close(deadline));
            for unfinished in [closed.0, closed.1].into_iter().filter_map(Result::err) {
                tracing::warn!(%unfinished, "some tasks did not stop within the shutdown timeout");
            }
            // The result does not matter: these tasks only respond to probes.
            let _ = self.operations.close(Duration::from_secs(1)).await;
        })
    }
}
