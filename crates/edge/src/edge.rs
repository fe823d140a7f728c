//! Starting, reloading and stopping an edge.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use thiserror::Error;
use tidegate_admin::operations::{Operations, OpsServer};
use tidegate_admin::{Access, Routes};
use tidegate_journal::metrics::LedgerMetrics;
use tidegate_journal::progress::Destination;
use tidegate_journal::region::RegionLedger;
use tidegate_journal::segment::Directory;
use tidegate_journal::usage::{Start, Unsent};
use tidegate_ledger::Increments;
use tidegate_proto::FeatureLevel;
use tidegate_quota::{Gate, GateError, GateOptions, Settlement, StoreError, SystemClock};
use tidegate_runtime::listen::{self, BindError};
use tidegate_runtime::mesh::Identity;
use tidegate_runtime::ops::{BuildInfo, Condition, Readiness};
use tidegate_runtime::proxy::ProxyVariables;
use tidegate_runtime::telemetry::Telemetry;
use tidegate_runtime::tls::{CertificateFiles, CertificateStore, Reloader, ServerTlsOptions, TlsError, TlsVersion, Watched, server_config};
use tidegate_runtime::{Clock, Shutdown, Tasks};
use tokio::sync::Notify;

use crate::active_config::auth::{FailureLimiter, Freshness, Keys, RevokedKeys};
use crate::active_config::cluster_level::ClusterLevel;
use crate::active_config::management::Management;
use crate::active_config::problems::{FileDifference, StatusProblems};
use crate::active_config::state::{RoutingState, StateProblem};
use crate::api::alarms::AlarmGauges;
use crate::api::gauges::ScrapedGauges;
use crate::api::operations::EdgeSource;
use crate::api::{operations, since};
use crate::config::{EdgeConfig, ListenerConfig, MeshConfig, StoreConfig};
use crate::health::affinity::AffinityTable;
use crate::health::learned_quirks::LearnedQuirks;
use crate::health::observers::Observers;
use crate::health::region_health::RegionHealth;
use crate::health::tool_calls::{self, Judge};
use crate::listener::Listener;
use crate::mesh::control_link::{Attached, ControlServices, Link, Offload};
use crate::mesh::shares::{self, ShareGauges};
use crate::mesh::{observing, probing, restored, usage};
use crate::metrics::Metrics;
use crate::net::draining::Draining;
use crate::net::memory::MemoryWatch;
use crate::net::open_connections::Connections;
use crate::providers::{renewal, servers, webhooks};
use crate::records::access_log::AccessLog;
use crate::records::content::ContentSink;
use crate::records::generations::Generations;
use crate::records::missed::Missed;
use crate::records::notes::Notes;
use crate::records::rejections::Rejections;
use crate::shared::Shared;
use crate::spend::ledger::{self, Ledger, Reporting};
use crate::spend::mesh_totals::MeshTotals;
use crate::spend::quota::{self, QuotaMetrics, Quotas, Spent};
use crate::spend::share_link::ShareLink;
use crate::spend::totals::TotalsSource;
use crate::storage::Storage;
use crate::worker::{Threads, Workers};

const DISCOVERED_AT_START: Duration = Duration::from_secs(3);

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
    /// Settles with a remote store; ends after the ledger has passed everything on.
    settling: Tasks,
    /// Passes the journal on to the region and to control nodes.
    passing_on: Tasks,
    /// Where the ledger and the rates are kept. No other process may use it until the last of them is written.
    directory: Option<Arc<Directory>>,
    registry: prometheus::Registry,
}

/// Addresses that were taken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bound {
    /// Name and address of each listener, in the order of the configuration.
    pub listeners: Vec<(String, SocketAddr)>,
    /// The operations port.
    pub operations: Option<SocketAddr>,
}

/// How an edge has stopped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stopped {
    /// The number of connections that had to be cut off.
    pub cut: usize,
    /// The destinations that lack usage records of this edge.
    pub unsaved: Vec<Destination>,
}

/// Why an edge did not start.
#[derive(Debug, Error)]
pub enum StartError {
    /// An address is taken or not ours.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// Certificates cannot be used.
    #[error("listener `{listener}`: {source}")]
    Tls {
        /// Which listener.
        listener: String,
        /// What is wrong.
        source: TlsError,
    },
    /// The configuration does not compile.
    #[error("the configuration has {} problem(s): {}", .0.len(), listed(.0))]
    Config(Vec<StateProblem>),
    /// A metric is registered twice.
    #[error("metrics: {0}")]
    Metrics(#[from] prometheus::Error),
    /// The quotas cannot be set up.
    #[error(transparent)]
    Quota(#[from] GateError),
    /// The store of counters is not understood.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A thread, the ledger, or the access log.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

/// Without a control plane there is no other region to share limits with: each limit holds as it is declared.
fn standalone(mut mesh: MeshConfig, following: bool) -> MeshConfig {
    if !following {
        mesh.defaults.quota_regions.clear();
    }
    mesh
}

fn listed(problems: &[StateProblem]) -> String {
    problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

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
    /// The certificate that other members of the mesh see, to be measured with those that callers see.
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
    pub async fn start(config: EdgeConfig, mesh: MeshConfig, services: Services) -> Result<Self, StartError> {
        let Services { registry, telemetry, routes, clock, control, identity } = services;
        let following = config.control.clone().zip(control);
        let metrics = Metrics::register(&registry)?;
        let region: Arc<str> = config.region.as_str().into();
        let state = RoutingState::build(standalone(mesh, following.is_some()), None, &metrics).map_err(StartError::Config)?;
        let state = state.in_region(&region);
        let shares = Arc::clone(state.owners.shares());
        metrics.state_revision.with_label_values(&["snapshot"]).set(i64::try_from(state.snapshot.revision()).unwrap_or(i64::MAX));
        let background = Tasks::new();
        let mut certificates = Vec::new();
        let mut listeners = Vec::new();
        for listener in &config.listeners {
            listeners.push(bind(listener, config.workers.runtimes(), clock, &background, &mut certificates)?);
        }
        let operations = config.operations.map(OpsServer::bind).transpose()?;
        let bound = Bound {
            listeners: listeners.iter().map(|listener| (listener.name.to_string(), listener.address)).collect(),
            operations: operations.as_ref().map(OpsServer::local_addr),
        };
        let directory = config.ledger.directory.as_deref().map(Directory::lock).transpose()?.map(Arc::new);
        let (store, remote) = quota::open(&config.quota, directory.as_deref())?;
        let options = GateOptions { slices: remote, least_edges: config.quota.edges };
        let (gate, gate_worker) = Gate::new(store, Arc::new(SystemClock), options, &registry)?;
        let quotas = Arc::new(Quotas::new(Arc::clone(&gate), remote, QuotaMetrics::register(&registry)?));
        let ledger_metrics = LedgerMetrics::register(&registry)?;
        let generations = Arc::new(Generations::new(config.generations_kept, config.generations_ttl));
        let cluster_level = Arc::new(ClusterLevel::default());
        let reporting = following.as_ref().map(|(link, _)| reporting(&config, &link.edge, &cluster_level));
        let mesh_totals = reporting.as_ref().map(|reporting| MeshTotals::new(Arc::clone(&reporting.unsent)));
        let (ledger, unfinished) = {
            let (config, threads) = (config.ledger.clone(), config.workers.wanted());
            let (directory, gate) = (directory.clone(), Arc::clone(&gate));
            tokio::task::spawn_blocking(move || Ledger::start(&config, threads, directory, clock, ledger_metrics, gate, reporting))
                .await
                .map_err(|error| std::io::Error::other(format!("reading the journal: {error}")))??
        };
        let ledger = Arc::new(ledger);
        let keys = Keys::of_config(&state.config.keys, state.config.keys_pepper.as_ref(), &state.config.defaults);
        let (settling, passing_on) = (Tasks::new(), Tasks::new());
        // Ends with the edge, after it has sent to the store what is queued.
        let stopped = settling.shutdown().clone();
        settling.spawn("quota", async move { gate_worker.run(stopped.requested()).await });
        if remote {
            // Only a store that outlived the process still has reservations. The counters of a store in this process are new, and restored from
            // sums that include what an earlier process left.
            let mut left = unfinished.settlements().collect::<Vec<_>>();
            // Settled before counters are raised to those sums, and before the sums are passed on: later, it could count twice. A store that is
            // away does not hold up the start.
            let settled = tokio::time::timeout(SETTLED_AT_START, settle_all(&gate, &mut left)).await;
            if !matches!(settled, Ok(Ok(()))) {
                settling.spawn("settle-unfinished", settle_unfinished(Arc::clone(&gate), left));
            }
        }
        let totals = match &config.quota.store {
            StoreConfig::Redis(options) => {
                let region = Arc::new(RegionLedger::new(options, &config.region)?);
                match ledger.region_export(Arc::clone(&region), &config.ledger, config.generations_ttl)? {
                    // Ends with the edge, after the journal's end was passed on.
                    Some(export) => {
                        passing_on.spawn("region-ledger", export.run(passing_on.shutdown().clone()));
                        TotalsSource::Region(region)
                    }
                    None => {
                        tracing::warn!("without `ledger.directory` nothing of this edge reaches the region's ledger");
                        TotalsSource::Local(Arc::clone(&ledger))
                    }
                }
            }
            StoreConfig::Memory => TotalsSource::Local(Arc::clone(&ledger)),
        };
        let probing = probing::payer(state.snapshot.settings(), &config.quota);
        let spent = Spent {
            own: &ledger.shared_totals(),
            region: totals.region(),
            retention: config.ledger.retention(),
            state: &state,
            probing,
            users: Vec::new(),
        };
        let now = clock.unix_micros();
        quota::restore(gate.store().as_ref(), quota::budgets(&keys, &spent, &Default::default(), now).0, &spent, now).await;
        let (tool_judge, tool_cases) = Judge::new();
        let shared = Arc::new(Shared {
            learned_quirks: LearnedQuirks::default(),
            tool_judge,
            totals,
            mesh_totals,
            cluster_level,
            ledger,
            quotas,
            content: ContentSink::open(config.ledger.content.as_ref(), config.ledger.queue.content, metrics.content_dropped.clone())?,
            access_log: AccessLog::open(&config.access_log, metrics.access_log_dropped.clone())?,
            generations,
            affinity: AffinityTable::new(),
            auth_failures: FailureLimiter::new(config.limits.auth_failures_per_minute),
            connections: Connections::new(config.limits.connections, config.limits.connections_per_ip),
            in_flight: Arc::new(AtomicUsize::new(0)),
            memory: MemoryWatch::start(config.limits.memory_share, &background),
            region,
            share_link: ShareLink::default(),
            keys: ArcSwap::from_pointee(keys),
            limits_changed: Notify::new(),
            file: ArcSwap::default(),
            problems: StatusProblems::default(),
            health_news: Notify::new(),
            region_health: RegionHealth::default(),
            observers: Observers::default(),
            contact: following.as_ref().map_or_else(Freshness::own_authority, |(link, _)| Freshness::following(link.key_grace)),
            routed: following.as_ref().map_or_else(Freshness::own_authority, |(link, _)| Freshness::following(link.key_grace)),
            revoked_keys: RevokedKeys::default(),
            management: Management::new(following.is_some()),
            missed: Missed::default(),
            rejections: Rejections::default(),
            notes: Notes::default(),
            storage: Storage::open(&config.storage)?,
            state: ArcSwap::from_pointee(state),
            clock,
            metrics,
            telemetry,
            config,
        });
        let (draining, stop) = (Draining::default(), Shutdown::new());
        let (workers, threads) = Workers::start(shared.config.workers, &shared, &draining, &stop)?;
        registry.register(Box::new(ScrapedGauges::new(&shared, &workers)?))?;
        registry.register(Box::new(ShareGauges::new(&shares)?))?;
        registry.register(Box::new(AlarmGauges::new(&shared)?))?;
        tidegate_runtime::ops::register_disk_metrics(&registry, shared.config.folders())?;
        since::register(&registry, &shared)?;
        tidegate_runtime::ops::register_process_metrics(&registry)?;
        tidegate_runtime::ops::register_build_info(&registry, &BUILD)?;
        let measured = certificates.iter().cloned().map(Watched::from).chain(identity.map(Watched::from)).collect();
        tidegate_runtime::tls::register_certificate_metrics::<Watched>(&registry, measured, clock)?;

        let readiness = Readiness::new();
        if let Some((link, services)) = following {
            let place = Attached {
                shared: Arc::clone(&shared),
                workers: Arc::clone(&workers),
                ready: readiness.condition("configuration"),
                sound: readiness.condition("health"),
                run_query: EdgeSource::new(&shared, &readiness).for_control_nodes(),
            };
            // Ends with the edge, after the journal's end was acknowledged.
            let (endpoints, dial) = (link.endpoints.clone(), Arc::clone(&services.dial));
            passing_on.spawn("usage", usage::report(Arc::clone(&shared), endpoints, dial, passing_on.shutdown().clone()));
            background.spawn("usage-import", usage::import_from_redis(Arc::clone(&shared), background.shutdown().clone()));
            background.spawn("usage-resend", usage::resend_after_restore(Arc::clone(&shared), background.shutdown().clone()));
            background.spawn("usage-settlements", usage::watch_settlements(Arc::clone(&shared), background.shutdown().clone()));
            // Started before the first request, which then finds what was kept over a restart.
            let link = Link::start(place, link, services, Offload::Thread);
            background.spawn("control-link", link.run(background.shutdown().clone()));
            background.spawn("shares", shares::run(Arc::clone(&shared), shares, background.shutdown().clone()));
        }
        if shared.config.ledger.required {
            let (written, directory) = (readiness.condition("ledger"), shared.config.ledger.directory.clone().unwrap_or_default());
            background
                .spawn("ledger-required", ledger::require(Arc::clone(&shared.ledger), directory, written, background.shutdown().clone()));
        }
        let limited = || shared.keys.load().accounts(&shared.state.load().owners).any(|(_, account)| account.limits.is_some());
        if !remote && (shared.config.control.is_some() || limited()) {
            tracing::info!(
                "limits are counted in this edge's memory: another edge lets in as much again, unless they share a `quota.redis`"
            );
        }
        match ProxyVariables::of_process().proxy() {
            Ok(Some(proxy)) => tracing::info!(%proxy, "HTTPS goes through the proxy in HTTPS_PROXY, except to the hosts in NO_PROXY"),
            Ok(None) => {}
            Err(problem) => tracing::warn!(problem, "HTTPS_PROXY is ignored"),
        }
        background.spawn("tokens", renewal::run(Arc::clone(&shared), background.clone()));
        webhooks::start(Arc::clone(&shared), &background);
        let (first_discovery, discovered) = tokio::sync::oneshot::channel();
        background.spawn("servers", servers::run(Arc::clone(&shared), background.clone(), first_discovery));
        if !shared.state.load().servers.is_empty() {
            // A server that is away does not hold up the start.
            let _ = tokio::time::timeout(DISCOVERED_AT_START, discovered).await;
        }
        background.spawn("observers", observing::run(Arc::clone(&shared), background.shutdown().clone()));
        background.spawn("probes", probing::run(Arc::clone(&shared), Arc::clone(&workers), background.shutdown().clone()));
        background.spawn("tool-calls", tool_calls::judge_all(tool_cases, clock, background.shutdown().clone()));
        background.spawn("spent", restored::keep_restored(Arc::clone(&shared), background.shutdown().clone()));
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
                access: Access::for_reads(shared.config.admin_tokens.clone(), server.local_addr()),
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
            settling,
            passing_on,
            directory,
            registry,
        })
    }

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

    /// Takes a new configuration over, or refuses it as a whole. Running requests end with the one they began with.
    ///
    /// # Errors
    /// Everything that is wrong with it; the old one stays in use.
    pub fn reload(&self, mesh: MeshConfig) -> Result<(), Vec<StateProblem>> {
        let previous = self.shared.state.load_full();
        let following = self.shared.config.control.is_some();
        let state = RoutingState::build(standalone(mesh, following), Some(&previous), &self.shared.metrics)?;
        let keys = Keys::of_config(&state.config.keys, state.config.keys_pepper.as_ref(), &state.config.defaults);
        self.shared.route_by(Arc::new(state));
        self.shared.accept_keys(keys);
        Ok(())
    }

    /// Shows in `/status` how the file that this edge was started with differs from what runs.
    pub fn differs_from_file(&self, difference: FileDifference) {
        match difference.refused {
            Some(_) => self.shared.problems.file.holds(self.shared.clock.unix_seconds()),
            None => self.shared.problems.file.ends(),
        }
        self.shared.file.store(Arc::new(difference));
    }

    /// Looks at the certificate files now, and opens the access log anew.
    pub fn refresh_files(&self) {
        self.shared.access_log.reopen();
        for reloader in &self.certificates {
            // What happened is logged and counted by the reloader.
            let _ = reloader.reload_now();
        }
    }

    /// Stops in order: unready, no new connections, running requests to their end or the drain limit, then everything.
    pub async fn shutdown(self) -> Stopped {
        let limits = &self.shared.config.limits;
        self.draining.announce();
        self.ready.unmet("draining");
        tokio::time::sleep(limits.unready_before_drain).await;
        if let Err(unfinished) = self.accepting.close(CLOSE_LISTENERS).await {
            tracing::warn!(%unfinished, "listeners did not close in time");
        }
        self.draining.begin();
        let deadline = Instant::now() + limits.drain;
        while self.workers.open() > 0 && Instant::now() < deadline {
            tokio::time::sleep(DRAIN_POLL).await;
        }
        let cut = self.workers.open();
        self.stop.request();
        let (threads, shared) = (self.threads, Arc::clone(&self.shared));
        let joined = tokio::task::spawn_blocking(move || {
            threads.join();
            shared.access_log.close();
            shared.content.close();
            shared.ledger.close();
        });
        if let Err(error) = joined.await {
            tracing::error!(%error, "the workers did not end");
        }
        if let Err(unfinished) = self.passing_on.close(LAST_RECORDS).await {
            tracing::debug!(%unfinished, "the last records were not passed on in time");
        }
        let unsaved = self.shared.ledger.unsaved(self.shared.totals.region().is_some());
        if let Err(unfinished) = self.settling.close(LAST_SETTLEMENTS).await {
            tracing::warn!(%unfinished, "the last settlements did not reach the quota store; the next start repeats them");
        }
        drop(self.directory);
        if let Err(unfinished) = self.background.close(CLOSE_LISTENERS).await {
            tracing::debug!(%unfinished, "operations connections were cut off");
        }
        Stopped { cut, unsaved }
    }
}

/// How this edge reports its usage, once the cluster is at the feature level for it.
fn reporting(config: &EdgeConfig, edge: &str, level: &Arc<ClusterLevel>) -> Reporting {
    let (open, level) = (if config.ledger.end_users { Increments::with_end_users() } else { Increments::default() }, Arc::clone(level));
    Reporting {
        unsent: Arc::new(Unsent::new(config.ledger.directory.clone(), open, move || level.get() >= Some(FeatureLevel::V3))),
        start: if config.quota.is_shared() { Start::Redis } else { Start::OwnTotals },
        region: config.region.clone(),
        edge: edge.to_owned(),
    }
}

fn bind(
    config: &ListenerConfig,
    sockets: usize,
    clock: Clock,
    background: &Tasks,
    certificates: &mut Vec<Reloader>,
) -> Result<Listener, StartError> {
    let tls = match &config.tls {
        None => None,
        Some(tls) => {
            let named = |source| StartError::Tls { listener: config.name.clone(), source };
            let files =
                tls.certificates.iter().map(|files| CertificateFiles { cert: files.cert.clone(), key: files.key.clone() }).collect();
            let store = CertificateStore::load(files, clock.unix_seconds()).map_err(named)?;
            let options = ServerTlsOptions {
                min_version: if tls.tls12 { TlsVersion::Tls12 } else { TlsVersion::Tls13 },
                client_ca: tls.client_ca.clone(),
                ..ServerTlsOptions::default()
            };
            let config = server_config(&store, &options).map_err(named)?;
            let reloader = Reloader::new(store, clock);
            reloader.start(tls.reload_every, background);
            certificates.push(reloader);
            Some(config)
        }
    };
    let sockets = listen::bind_shared(config.address, sockets)?;
    let address = sockets.first().and_then(|socket| socket.local_addr().ok()).unwrap_or(config.address);
    Ok(Listener { name: config.name.as_str().into(), address, tls, sockets })
}

/// Settles what an earlier process left with the store that outlived it; retries until the store answers, or the reservations have expired.
async fn settle_unfinished(gate: Arc<Gate>, mut left: Vec<Settlement>) {
    for _ in 0..UNFINISHED_TRIES {
        match settle_all(&gate, &mut left).await {
            Ok(()) => return,
            Err(error) => tracing::debug!(%error, settlements = left.len(), "what an earlier process held is not settled yet"),
        }
        tokio::time::sleep(UNFINISHED_PAUSE).await;
    }
    tracing::warn!(settlements = left.len(), "what an earlier process held was left to expire as consumed");
}

/// Settles from the end of `left` on, until the store gives no answer; what is not settled stays in `left`.
async fn settle_all(gate: &Gate, left: &mut Vec<Settlement>) -> Result<(), StoreError> {
    while !left.is_empty() {
        let some = left.len().saturating_sub(UNFINISHED_AT_ONCE);
        let mut telling = FuturesUnordered::new();
        for settlement in &left[some..] {
            telling.push(gate.settle_journalled(settlement));
        }
        while let Some(answer) = telling.next().await {
            answer?;
        }
        drop(telling);
        left.truncate(some);
    }
    Ok(())
}

const BUILD: BuildInfo = BuildInfo {
    version: env!("CARGO_PKG_VERSION"),
    commit: match option_env!("TIDEGATE_COMMIT") {
        Some(commit) => commit,
        None => "unknown",
    },
    rustc: "unknown",
};
/// Ten minutes, after which the reservations have expired.
const UNFINISHED_TRIES: u32 = 300;
const UNFINISHED_PAUSE: Duration = Duration::from_secs(2);
const UNFINISHED_AT_ONCE: usize = 64;
/// What a busy edge left is settled in a moment.
const SETTLED_AT_START: Duration = Duration::from_secs(3);
/// Redis and control nodes take what is left in a moment. The rest is for moving to another control node.
const LAST_RECORDS: Duration = Duration::from_secs(5);
/// The worker of the quotas gives itself five seconds.
const LAST_SETTLEMENTS: Duration = Duration::from_secs(6);
/// Closing a listener waits for nothing but the scheduler.
const CLOSE_LISTENERS: Duration = Duration::from_secs(2);
/// How often draining looks whether it is done.
const DRAIN_POLL: Duration = Duration::from_millis(20);
