//! `tidegate edge`: loads a configuration, serves it, and hot-reloads changes.

mod changes;
pub(super) mod follow;
mod loss;
mod outline;

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use prometheus::{IntCounterVec, IntGaugeVec, Registry};
use tidegate_config::{Config, Environment, Report, Secrets};
use tidegate_edge::config::LedgerConfig;
use tidegate_edge::config::MeshConfig;
use tidegate_edge::control_link::nothing;
use tidegate_edge::{Edge, FileDifference, Services, Stopped};
use tidegate_journal::segment::Directory;
use tidegate_journal::totals::OwnTotals;
use tidegate_metrics::opts;
use tidegate_runtime::client_address::ClientAddress;
use tidegate_runtime::logging::{self, LogConfig, LogGuard};
use tidegate_runtime::mesh::Identity;
use tidegate_runtime::security::{Event, Kind, Source};
use tidegate_runtime::signals::{StopSignals, reload_signals};
use tidegate_runtime::telemetry::Telemetry;
use tidegate_runtime::{Clock, Shutdown, Tasks};

use super::{BAD_CONFIG, show_problems};
use crate::cli::{EdgeArgs, Global};
use crate::console::{self, StandaloneSource};
use crate::data_dir::DataDir;
use crate::output::Output;
use crate::watch::{POLL, Watch};
use changes::Changes;
use outline::Outline;

/// Threads for accepting, the operations port and reloads. Requests run on the edge's own workers.
const BACKGROUND_THREADS: usize = 2;
/// Time for the last spans to leave after the last request.
const LAST_EXPORT: Duration = Duration::from_secs(5);

pub(super) fn run(args: &EdgeArgs, global: &Global, output: &mut Output) -> anyhow::Result<ExitCode> {
    let mut environment = Environment::of_process();
    if !args.control.is_empty() {
        environment.set("TIDEGATE__CONTROL__ENDPOINTS", serde_json::json!(args.control).to_string());
    }
    // The watch begins before the file is read, so that a change in between is noticed.
    let mut watch = Watch::new(&args.config);
    let (config, report) = crate::config_file::load(&args.config, &environment, Secrets::Required);
    show_problems(&report, output);
    let Some(config) = config else { return Ok(ExitCode::from(BAD_CONFIG)) };
    if args.prepare_rollback {
        return prepare_rollback(&config, output);
    }
    watch.follow(&report.files);
    // Frees the text of the file, which nobody needs while the edge serves.
    drop(report);

    let log = logging::init(&log_config(&config.process.log, global)).context("start logging")?;
    crate::open_files::raise(crate::open_files::for_connections(config.edge.limits.connections));
    // A level given on the command line wins, now and at every reload.
    let log = global.log_level.is_none().then_some(log);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(BACKGROUND_THREADS)
        .thread_name("tidegate")
        .enable_all()
        .build()
        .context("start the runtime")?;
    runtime.block_on(serve(config, environment, watch, log))
}

fn prepare_rollback(config: &Config, output: &mut Output) -> anyhow::Result<ExitCode> {
    let ledger = &config.edge.ledger;
    let path = ledger.directory.as_deref().context("`ledger.directory` is not set, so this edge has no totals to keep")?;
    let directory = Directory::lock(path)?;
    let written = OwnTotals::open(directory.path(), ledger.retention()).and_then(|(totals, _)| totals.prepare_rollback());
    written.with_context(|| format!("write the usage totals in {}", path.display()))?;
    output.line(format!("The usage totals in {} are ready for 0.6.0.", path.display()));
    Ok(ExitCode::SUCCESS)
}

async fn serve(mut config: Config, environment: Environment, watch: Watch, log: Option<LogGuard>) -> anyhow::Result<ExitCode> {
    let mut stops = StopSignals::install().context("listen for stop signals")?;
    let registry = Registry::new();
    let reloads = Reloads::register(&registry).context("register metrics")?;
    // Outlives the edge, so that the spans of the last requests leave too.
    let exports = Tasks::with_shutdown(Shutdown::new());
    let telemetry = match &config.process.telemetry {
        Some(telemetry) => Telemetry::start(telemetry, &registry, &exports).context("start trace export")?,
        None => Telemetry::off(),
    };
    let mut services = Services { registry, telemetry, ..Services::default() };
    let running = Outline::of(&config);
    let endpoints = config.mesh.endpoints.len();
    let models = config.mesh.models.len();
    let keys = config.mesh.keys.len();
    let mut identity = None;
    let mut mesh = config.mesh;
    if let Some(files) = &config.process.control {
        let followed = follow::services(files, &mut config.edge, mesh.keys_pepper.clone(), &services, &exports)?;
        services.control = Some(followed.services);
        identity = followed.identity;
        services.identity.clone_from(&identity);
        mesh = MeshConfig { keys_pepper: mesh.keys_pepper, ..nothing() };
    } else {
        use_default_directory(&mut config.edge.ledger);
    }
    let edge = Box::pin(Edge::start(config.edge, mesh, services)).await.context("start the edge")?;
    for (name, address) in &edge.bound().listeners {
        tracing::info!(listener = %name, %address, "listening");
    }
    if let Some(address) = edge.bound().operations {
        tracing::info!(%address, "operations port");
    }
    if let Some(link) = &running.edge.control {
        tracing::info!(control_nodes = link.endpoints.len(), edge = %link.edge, "following the control plane");
    }
    let console = config.process.console.map(|config| {
        let source = StandaloneSource::new(&edge, &running.edge, &config);
        console::start(config, running.edge.admin_tokens.clone(), source)
    });
    let console = console.transpose()?;
    tracing::info!(endpoints, models, keys, "serving");

    let mut reloader = Reloader { watch, running, environment, reloads, log, identity };
    let signal = reloader.run_until(&edge, &mut stops).await?;
    tracing::info!(signal, "stopping: new connections are refused, running requests may end");
    if let Some(console) = console {
        console.store_failures().await;
    }
    Ok(drain(edge, &mut stops, &exports).await)
}

/// A standalone edge has the only copy of its usage. One that has run without a directory must still start, so a problem is only reported.
fn use_default_directory(ledger: &mut LedgerConfig) {
    if ledger.directory.is_some() || ledger.in_memory {
        return;
    }
    let usable = || {
        let path = DataDir::of_user("edge").ok().context("neither XDG_DATA_HOME nor HOME is set")?;
        DirBuilder::new().recursive(true).mode(0o700).create(&path).with_context(|| format!("create {}", path.display()))?;
        Directory::lock(&path)?;
        anyhow::Ok(path)
    };
    match usable() {
        Ok(path) => {
            tracing::info!(directory = %path.display(), "usage and budgets are kept in the default `ledger.directory`");
            ledger.directory = Some(path);
        }
        Err(error) => {
            let problem = format!("usage is lost and budgets reset when this edge exits: {error:#}. Set `ledger.directory`");
            tracing::error!(problem, "the default `ledger.directory` cannot be used");
            ledger.default_problem = Some(problem);
        }
    }
}

/// Lets running requests end, unless a second signal comes, and exports the last traces.
pub(super) async fn drain(edge: Edge, stops: &mut StopSignals, exports: &Tasks) -> ExitCode {
    // Losing a branch is safe: a shutdown that is dropped ends with the process, which a second signal asks for.
    let code = tokio::select! {
        Stopped { cut, unsaved } = edge.shutdown() => {
            if unsaved.is_empty() {
                tracing::info!(cut, "stopped");
                ExitCode::SUCCESS
            } else {
                let destinations = unsaved.iter().map(|destination| destination.as_str()).collect::<Vec<_>>().join(", ");
                tracing::error!(cut, destinations, "stopped with unsaved usage records; start an edge on the same `ledger.directory` to save them");
                ExitCode::FAILURE
            }
        }
        signal = stops.next() => {
            tracing::warn!(signal, "stopped at once by a second signal; running requests were cut off");
            ExitCode::FAILURE
        }
    };
    if let Err(unfinished) = exports.close(LAST_EXPORT).await {
        tracing::warn!(%unfinished, "some traces were not exported");
    }
    code
}

/// Takes changes of the files over while an edge serves.
struct Reloader {
    watch: Watch,
    /// The configuration that the edge runs with.
    running: Outline,
    environment: Environment,
    reloads: Reloads,
    /// Changes the level, unless the command line gave it.
    log: Option<LogGuard>,
    /// Our certificate in the mesh.
    identity: Option<Arc<Identity>>,
}

impl Reloader {
    /// Runs until a stop signal, whose name it returns.
    async fn run_until(&mut self, edge: &Edge, stops: &mut StopSignals) -> anyhow::Result<&'static str> {
        let mut hangups = reload_signals().context("listen for SIGHUP")?;
        let mut ticks = tokio::time::interval(POLL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
        loop {
            // Losing a branch is safe: signals stay pending in their streams, and a lost tick comes again.
            tokio::select! {
                signal = stops.next() => return Ok(signal),
                Some(()) = hangups.next() => {
                    edge.refresh_files();
                    if let Some(identity) = &self.identity {
                        // This call itself logs and counts its result.
                        identity.reload_now(Clock::start().unix_seconds());
                    }
                    self.watch.mark_read();
                    self.reload(edge);
                }
                _ = ticks.tick() => {
                    if self.watch.look() {
                        self.reload(edge);
                    }
                }
            }
        }
    }

    /// Reads the files again. What is wrong is logged, and the old configuration goes on.
    fn reload(&mut self, edge: &Edge) {
        let (config, report) = crate::config_file::load(self.watch.config(), &self.environment, Secrets::Required);
        // Also the files of a rejected configuration: a secret that is missing now may appear.
        self.watch.follow(&report.files);
        log_problems(&report);
        let Some(mut config) = config else {
            return self.reject(edge, report.first_error().unwrap_or_default());
        };
        // Frees the text of the file: what is built next needs the memory.
        drop(report);
        let new = Outline::of(&config);
        let changes = Changes::between(&self.running, &new);
        let restart = changes.for_a_restart().to_vec();
        if !restart.is_empty() {
            tracing::warn!(sections = restart.join(", "), "changed in the file; these settings need a restart");
        }
        if self.running.edge.control.is_some() || new.edge.control.is_some() {
            // While the edge follows the control plane, the file does not say what to route and who may call.
            self.set_level(new.process.log.filter);
            return self.done(edge, "applied", restart);
        }
        if changes.is_empty() {
            tracing::info!("the configuration is unchanged");
            return self.done(edge, "unchanged", restart);
        }
        if let Some(objection) = loss::objection(&self.running.mesh, &new.mesh, &new.process.may_remove) {
            return self.reject(edge, objection);
        }
        if let Some(fault) = self.running.mesh.new_faults_in(&new.mesh, &config.mesh, edge).first() {
            return self.reject(edge, fault.problem.to_string());
        }
        let revision = edge.revision() + 1;
        config.mesh.revision = revision;
        if let Err(problems) = edge.reload(config.mesh) {
            for problem in &problems {
                tracing::error!(%problem, "configuration problem");
            }
            return self.reject(edge, problems.first().map(ToString::to_string).unwrap_or_default());
        }
        changes.log(revision);
        self.set_level(new.process.log.filter);
        // What only a restart takes over is kept as it runs, so that the next reload names it again.
        self.running.mesh = new.mesh;
        self.done(edge, "applied", restart);
    }

    fn reject(&self, edge: &Edge, reason: String) {
        log_rejected_file(&reason);
        self.reloads.record("refused", FileDifference { rejected: Some(reason), restart: Vec::new() }, edge);
    }

    fn done(&self, edge: &Edge, result: &str, restart: Vec<&'static str>) {
        self.reloads.record(result, FileDifference { rejected: None, restart }, edge);
    }

    fn set_level(&mut self, filter: String) {
        if filter == self.running.process.log.filter {
            return;
        }
        if let Some(log) = &self.log {
            match log.set_filter(&filter) {
                Ok(()) => tracing::info!(filter, "log level changed"),
                Err(error) => tracing::error!(%error, "cannot apply the new log filter; the previous one stays in use"),
            }
        }
        self.running.process.log.filter = filter;
    }
}

pub(super) fn log_problems(report: &Report) {
    for (problem, line) in report.problems.iter().zip(report.lines()) {
        match problem.severity {
            tidegate_spec::document::Severity::Error => tracing::error!(problem = %line, "configuration problem"),
            tidegate_spec::document::Severity::Warning => tracing::warn!(problem = %line, "configuration problem"),
        }
    }
}

/// Options of the command line win over the file.
pub(super) fn log_config(file: &LogConfig, global: &Global) -> LogConfig {
    LogConfig {
        format: global.log_format.unwrap_or(file.format),
        filter: global.log_level.clone().unwrap_or_else(|| file.filter.clone()),
        ..file.clone()
    }
}

/// Metrics about reloads of the file.
pub(super) struct Reloads {
    results: IntCounterVec,
    differs: IntGaugeVec,
}

impl Reloads {
    pub(super) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let results = IntCounterVec::new(opts("tidegate_config_reloads_total"), &["result"])?;
        for result in ["applied", "unchanged", "refused"] {
            results.with_label_values(&[result]);
        }
        let differs = IntGaugeVec::new(opts("tidegate_config_file_differs"), &["reason"])?;
        for reason in ["refused", "restart"] {
            differs.with_label_values(&[reason]);
        }
        registry.register(Box::new(results.clone()))?;
        registry.register(Box::new(differs.clone()))?;
        Ok(Self { results, differs })
    }

    /// Counts a reload, and shows in metrics and in the edge's status how the file differs from what runs.
    pub(super) fn record(&self, result: &str, difference: FileDifference, edge: &Edge) {
        self.results.with_label_values(&[result]).inc();
        self.differs.with_label_values(&["refused"]).set(difference.rejected.is_some().into());
        self.differs.with_label_values(&["restart"]).set((!difference.restart.is_empty()).into());
        edge.differs_from_file(difference);
    }
}

/// The security event leaves the reason out, because that may quote the file.
pub(super) fn log_rejected_file(reason: &str) {
    tracing::error!(reason, "the new configuration is rejected; the previous one stays in use");
    Event { operation: "reload", outcome: "invalid", ..Event::new(Kind::ChangeFailed, Source::File, ClientAddress::default()) }.record();
}
