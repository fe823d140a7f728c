//! The order in which an edge starts: configuration, ports, accounting, workers, background tasks, and then the listeners.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use arc_swap::ArcSwap;
use tidegate_admin::operations::Operations;
use tidegate_admin::{Access, Routes};
use tidegate_health::edge::{Canaries, RegionHealth, Uptime};
use tidegate_runtime::mesh::Identity;
use tidegate_runtime::ops::{BuildInfo, Readiness};
use tidegate_runtime::proxy::ProxyVariables;
use tidegate_runtime::telemetry::Telemetry;
use tidegate_runtime::tls::Watched;
use tidegate_runtime::{BoxFuture, Clock, Shutdown, Tasks};
use tokio::sync::Notify;

use super::accounting::Accounting;
use super::background::Background;
use super::error::StartError;
use super::ports::Ports;
use super::{Edge, standalone};
use crate::active_config::auth::{FailureLimiter, Freshness, Keys, RevokedKeys};
use crate::active_config::management::Management;
use crate::active_config::problems::StatusProblems;
use crate::active_config::state::RoutingState;
use crate::api::alert_gauges::AlarmGauges;
use crate::api::gauges::ScrapedGauges;
use crate::api::operations::EdgeSource;
use crate::api::pools::PoolGauges;
use crate::api::{operations, problem_times};
use crate::config::{EdgeConfig, MeshConfig};
use crate::files::Files;
use crate::mesh::control_link::ControlServices;
use crate::mesh::shares::ShareGauges;
use crate::metrics::Metrics;
use crate::net::draining::Draining;
use crate::net::memory::MemoryWatch;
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
use crate::request_list;
use crate::shared::{ClientAccess, ControlLinkState, HealthState, Load, Records, Shared, Spend};
use crate::spend::share_link::ShareLink;
use crate::storage::Storage;
use crate::traffic::affinity::AffinityTable;
use crate::traffic::learned_quirks::LearnedQuirks;
use crate::traffic::quality::Quality;
use crate::worker::Workers;

/// What an edge is given besides its configuration.
pub struct Services {
    /// Everything under `/metrics`; the edge adds its own.
    pub registry: prometheus::Registry,
    /// Trace export.
    pub telemetry: Telemetry,
    /// More routes for the operations port.
    pub routes: Routes,
    /// Time.
    pub clock: Clock,
    /// What an edge that follows the control plane needs; its configuration then has to name control nodes.
    pub control: Option<ControlServices>,
    /// The certificate that other members of the mesh see, to be measured with those that clients see.
    pub identity: Option<Arc<Identity>>,
}

impl Default for Services {
    fn default() -> Self {
        Self {
            registry: prometheus::Registry::new(),
            telemetry: Telemetry::off(),
            routes: Routes::new(),
            clock: Clock::start(),
            control: None,
            identity: None,
        }
    }
}

impl Edge {
    /// Binds every address, starts the workers, and serves. To be called within a tokio runtime, which then serves the operations port;
    /// the workers accept connections and serve requests on runtimes of their own.
    ///
    /// # Errors
    /// See [`StartError`]; nothing keeps running after an error.
    pub fn start(config: EdgeConfig, mesh: MeshConfig, services: Services) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(Self::assemble(config, mesh, services))
    }

    async fn assemble(config: EdgeConfig, mesh: MeshConfig, services: Services) -> Result<Self, StartError> {
        let Services { registry, telemetry, routes, clock, control, identity } = services;
        let following = config.control.clone().zip(control);
        let metrics = Metrics::register(&registry)?;
        let region: Arc<str> = config.region.as_str().into();
        let state = RoutingState::build(standalone(mesh, following.is_some(), &region), None, &metrics).map_err(StartError::Config)?;
        state.activate_pools(following.is_none());
        metrics.state_revision.with_label_values(&["snapshot"]).set(i64::try_from(state.snapshot.revision()).unwrap_or(i64::MAX));
        let background = Tasks::new();
        let ports = Ports::bind(&config, clock, &background)?;
        let bound = ports.bound();
        let Ports { listeners, operations, certificates } = ports;

        let link = following.as_ref().map(|(link, _)| link);
        let accounting = Accounting::open(&config, link, clock, &registry).await?;
        let keys = Keys::of_config(&state.config.keys, state.config.keys_pepper.as_ref(), &state.config.defaults);
        accounting.restore_budgets(&config, &state, &keys, clock).await;
        let Accounting { quotas, ledger, totals, mesh_totals, writers, .. } = accounting;

        let freshness = || link.map_or_else(Freshness::own_authority, |link| Freshness::following(link.key_grace));
        let (quality, inspections) = Quality::new(following.is_some());
        let storage = Storage::open(&config.storage)?;
        let shared = Arc::new(Shared {
            access: ClientAccess {
                auth_failures: FailureLimiter::new(config.limits.auth_failures_per_minute),
                keys: ArcSwap::from_pointee(keys),
                contact: freshness(),
                revoked_keys: RevokedKeys::default(),
            },
            link: ControlLinkState {
                cluster_level: Arc::default(),
                shares: ShareLink::default(),
                routed: freshness(),
                management: Management::new(following.is_some()),
                missed: Missed::default(),
                followed: Default::default(),
            },
            health: HealthState {
                learned_quirks: LearnedQuirks::default(),
                quality,
                affinity: AffinityTable::new(),
                news: Notify::new(),
                region: RegionHealth::default(),
                uptime: Uptime::default(),
                canaries: Canaries::default(),
            },
            spend: Spend {
                totals,
                mesh_totals,
                ledger,
                quotas,
                limits_changed: Notify::new(),
                region_edges: tokio::sync::watch::Sender::default(),
            },
            records: Records {
                content: ContentSink::open(config.ledger.content.as_ref(), config.ledger.queue.content, metrics.content_dropped.clone())?,
                access_log: AccessLog::open(&config.access_log, metrics.access_log_dropped.clone())?,
                generations: Arc::new(Generations::new(config.generations_kept, config.generations_ttl)),
                list: link.map_or_else(|| List::own(&config.ledger), |link| List::Mesh { edge: link.edge.clone() }),
                remarks: PendingRemarks::default(),
                failures: Failures::default(),
                waits: Default::default(),
                errors: Errors::default(),
                detours: Detours::default(),
                traffic: Default::default(),
                tools: Tools::default(),
                notes: Notes::default(),
            },
            load: Load {
                connections: Connections::new(config.limits.connections, config.limits.connections_per_ip),
                in_flight: Arc::new(AtomicUsize::new(0)),
                memory: MemoryWatch::start(config.limits.memory_share, &background),
            },
            region,
            file: ArcSwap::default(),
            problems: StatusProblems::default(),
            files: Files::open(&config.files, &config.region, storage.cipher(), clock)?,
            storage,
            state: ArcSwap::from_pointee(state),
            clock,
            metrics,
            telemetry,
            config,
        });
        let draining = Draining::default();
        let stop = Shutdown::new();
        let (workers, threads) = Workers::start(shared.config.workers, &shared, &draining, &stop)?;
        let measured = certificates.iter().cloned().map(Watched::from).chain(identity.map(Watched::from)).collect();
        register_collectors(&registry, &shared, &workers, measured)?;
        log_environment(&shared);

        let readiness = Readiness::new();
        let beside = Background { shared: &shared, workers: &workers, readiness: &readiness, tasks: &background };
        if let Some((link, services)) = following {
            beside.follow(link, services, &writers.passing_on);
        }
        writers.passing_on.spawn("request-list", request_list::run(Arc::clone(&shared), writers.passing_on.shutdown().clone()));
        beside.require_ledger();
        beside.contact_providers().await;
        beside.watch();
        background.spawn("failure-minutes", Arc::clone(&shared).count_minutes(background.shutdown().clone()));
        beside.watch_quality(inspections);
        beside.run_batches();

        let accepting = Tasks::new();
        for listener in listeners {
            listener.start(&shared, &workers, &accepting)?;
        }
        let ready = readiness.condition("serving");
        ready.met();
        if let Some(server) = operations {
            let served = Operations {
                registry: registry.clone(),
                region: Some(Arc::clone(&shared.region)),
                readiness: readiness.clone(),
                routes: routes.merge(operations::routes(EdgeSource::new(&shared, &readiness))),
                access: Access {
                    clients: shared.config.clients.clone(),
                    ..Access::for_reads(shared.config.admin_tokens.clone(), server.local_addr())
                },
            };
            server.serve(served, &background);
        }
        Ok(Self {
            shared,
            workers,
            threads,
            bound,
            certificates,
            readiness,
            ready,
            accepting,
            draining,
            stop,
            background,
            writers,
            registry,
        })
    }
}

/// Registers the metrics that are computed at each scrape.
fn register_collectors(
    registry: &prometheus::Registry,
    shared: &Arc<Shared>,
    workers: &Arc<Workers>,
    mut certificates: Vec<Watched>,
) -> Result<(), StartError> {
    registry.register(Box::new(ScrapedGauges::new(shared, workers)?))?;
    registry.register(Box::new(ShareGauges::new(shared.state.load().owners.shares())?))?;
    registry.register(Box::new(AlarmGauges::new(shared)?))?;
    registry.register(Box::new(PoolGauges::new(shared)?))?;
    tidegate_runtime::ops::register_disk_metrics(registry, shared.config.folders())?;
    problem_times::register(registry, shared)?;
    tidegate_runtime::ops::register_process_metrics(registry)?;
    tidegate_runtime::ops::register_build_info(registry, &BUILD)?;
    let edge = Arc::downgrade(shared);
    certificates.push(Watched::Clients(Arc::new(move || {
        edge.upgrade().map(|shared| shared.state.load().client_certificates()).unwrap_or_default()
    })));
    tidegate_runtime::tls::register_certificate_metrics(registry, certificates, shared.clock)?;
    Ok(())
}

/// Logs where limits are counted, and which proxy is used.
fn log_environment(shared: &Shared) {
    let limited = || shared.access.keys.load().accounts(&shared.state.load().owners).any(|(_, account)| account.limits.is_some());
    if !shared.config.quota.is_shared() && shared.config.control.is_none() && limited() {
        tracing::info!("limits are counted in this edge's memory: another edge lets in as much again, unless they share a `quota.redis`");
    }
    match ProxyVariables::of_process().proxy() {
        Ok(Some(proxy)) => tracing::info!(%proxy, "HTTPS goes through the proxy in HTTPS_PROXY, except to the hosts in NO_PROXY"),
        Ok(None) => {}
        Err(problem) => tracing::warn!(problem, "HTTPS_PROXY is ignored"),
    }
}

const BUILD: BuildInfo = BuildInfo {
    version: env!("CARGO_PKG_VERSION"),
    commit: match option_env!("TIDEGATE_COMMIT") {
        Some(commit) => commit,
        None => "unknown",
    },
    rustc: "unknown",
};
