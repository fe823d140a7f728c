//! Starts and stops the parts of a server: the control node, the edge that follows it, and the console.

use std::fs::File;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use prometheus::Registry;
use secrecy::SecretString;
use tidegate_admin::Routes;
use tidegate_config::Environment;
use tidegate_console::Console;
use tidegate_control::admin::Admin;
use tidegate_control::usage::SERVER_EDGE;
use tidegate_control::{EmbeddedNode, Node};
use tidegate_edge::config::{ControlEndpoint, ControlLinkConfig, MeshConfig};
use tidegate_edge::control_link::{ControlServices, nothing};
use tidegate_edge::{Edge, FileDifference, Services};
use tidegate_proto::Kind;
use tidegate_runtime::sealing::{KekSource, KekStore};
use tidegate_runtime::signals::{StopSignals, reload_signals};
use tidegate_runtime::telemetry::{SpanBridge, Telemetry};
use tidegate_runtime::tls::Reloader;
use tidegate_runtime::{Clock, Tasks};
use tidegate_spec::process::ControlFiles;
use tokio::runtime::Runtime;

use super::backups::{self, Backups};
use super::config_file::ConfigFile;
use super::console::{ConsolePlan, host_of};
use super::control_plane::{self, Restore, STOP_TIMEOUT, SetupProgress};
use super::empty_start;
use super::settings::Setup;
use crate::admin_client::ControlPlane;
use crate::commands::edge::{self, Reloads, follow};
use crate::console::ControlSource;
use crate::data_dir::{Addresses, DataDir, LockedDataDir, Secret};
use crate::watch::POLL;

/// What the settings of a file cannot say.
#[derive(Default)]
pub(in crate::commands) struct Options {
    /// The address of the admin API, unless it is the default.
    pub(in crate::commands) admin: Option<SocketAddr>,
    /// Whether the console's address was given, so that no other will do.
    pub(in crate::commands) is_console_fixed: bool,
    /// Whether the file takes fields from other managers at the start.
    pub(in crate::commands) force_conflicts: bool,
    pub(in crate::commands) restore: Option<Restore>,
    pub(in crate::commands) spans: SpanBridge,
    /// More routes for the operations port.
    pub(in crate::commands) routes: Routes,
    /// Whether the reports on the operations port need no token, and the console may be plain HTTP on any address.
    pub(in crate::commands) is_dev: bool,
}

/// A running server.
pub(in crate::commands) struct Server {
    node: Node,
    edge: Edge,
    console: Console,
    console_certificate: Option<Reloader>,
    session_key: SecretString,
    addresses: Addresses,
    /// For applying the file.
    plane: ControlPlane,
    file: Option<ConfigFile>,
    reloads: Reloads,
    backups: Option<Backups>,
    environment: Environment,
    /// What went wrong at the start, for the welcome text.
    pub(super) problem: Option<String>,
    /// Trace export and the reload of the console's certificate. They outlive the edge.
    background: Tasks,
    /// Commands find the server while this is open.
    published: Option<File>,
    directory: LockedDataDir,
}

/// The runtime of everything but requests, consensus and the console, which have their own threads.
pub(in crate::commands) fn runtime() -> anyhow::Result<Runtime> {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).thread_name("tidegate").enable_all().build().context("start the runtime")
}

impl Server {
    /// Starts the control node and applies the file, so that the edge never serves the configuration of the last run.
    pub(in crate::commands) async fn start(mut setup: Setup, options: Options) -> anyhow::Result<Self> {
        let registry = Registry::new();
        let background = Tasks::new();
        let api = setup.config.edge.listeners.first().context("the API has no listener")?;
        let mut console = ConsolePlan::new(setup.config.process.console.take().context("the console has no settings")?, api);
        if !options.is_dev {
            console.require_confidential()?;
        }
        let is_restored = options.restore.is_some();
        // An empty folder may be a volume that is not mounted.
        let mut stored = std::fs::read_dir(setup.directory.join(control_plane::DIRECTORY)).into_iter().flatten().flatten();
        let is_new = !is_restored && !options.is_dev && stored.all(|entry| entry.file_name() == "lost+found");
        if is_new {
            let backups = backups::directory(&setup.config.process.backups, &setup.directory);
            empty_start::mark(&setup.directory, setup.directory.has_served(), &backups)?;
        }
        let telemetry = match &setup.config.process.telemetry {
            Some(telemetry) => Telemetry::start(telemetry, &registry, &background).context("start trace export")?,
            None => Telemetry::off(),
        };
        options.spans.connect(&telemetry);
        let EmbeddedNode { node, dial } = Box::pin(control_plane::start(&setup, options.admin, options.restore, &registry)).await?;
        let tokens = control_plane::tokens(&setup)?;
        let Setup { directory, mut config, environment, mut file } = setup;
        let admin_url = format!("http://{}", node.bound().admin);
        let plane = ControlPlane::at(admin_url.clone(), None, Some(directory.secret(Secret::AdminToken)?));
        let mut rejected = None;
        if let Some(file) = &mut file
            && let Err(error) = file.apply(&plane, options.force_conflicts).await
        {
            // A server that has a configuration must come back after a crash, whatever was changed through the API since the file was applied.
            if !directory.has_served() && !is_restored {
                node.shutdown(STOP_TIMEOUT).await;
                return Err(error);
            }
            rejected = Some(error);
        }

        let reloads = Reloads::register(&registry).context("register metrics")?;
        let makes_backups = config.process.backups.enabled && !options.is_dev;
        let backups = makes_backups.then(|| Backups::new(&config.process.backups, &directory, node.admin().in_process(), &registry));
        let backups = backups.transpose().context("register metrics")?;
        let routes = options.routes.merge(tidegate_admin::team_metrics::routes(node.admin().clone()));
        let mut services = Services { registry, telemetry, routes, ..Services::default() };
        // No `state_dir`: the control node is always there, and the boot guard would take a `kill -9` for the fault of the last change.
        let endpoint = ControlEndpoint { address: EmbeddedNode::SYNC_ADDRESS.to_owned(), region: None };
        config.edge.control = Some(ControlLinkConfig { is_only_edge: true, ..ControlLinkConfig::new(SERVER_EDGE, vec![endpoint]) });
        if !options.is_dev {
            config.edge.admin_tokens.clone_from(&tokens);
        }
        let sealing_key = KekSource::File(directory.secret_path(Secret::SealingKey));
        let keyring = KekStore::open(sealing_key.clone()).context("read the sealing key")?;
        console.config.refresh_token_key = keyring.derive_secret("tidegate 2027 refresh tokens of a server");
        let files =
            ControlFiles { identity: None, kek: Some(sealing_key), allowed: None, skips_undecryptable: true, allows_any_certificate: true };
        let pepper = config.mesh.keys_pepper;
        let link = follow::services(&files, &mut config.edge, pepper.clone(), &services, &background)?;
        services.control = Some(ControlServices { dial, ..link.services });
        let source = Arc::new(ControlSource::new(&node, pepper.as_ref(), &console.config, directory.path().to_owned()));
        let edge = Box::pin(Edge::start(config.edge, MeshConfig { keys_pepper: pepper, ..nothing() }, services))
            .await
            .context("start the edge")?;
        let problem = rejected.as_ref().map(|error| format!("The file is rejected, and the previous configuration is in use: {error:#}"));
        if let Some(error) = rejected {
            reloads.record("refused", rejection(&error), &edge);
        }

        let api = console.api_url(edge.bound().listeners.first().map_or(0, |(_, address)| address.port()))?;
        let session_key = console.config.session_key.clone();
        let (console, console_certificate) = console.start(api.clone(), options.is_console_fixed, tokens, source, &background)?;
        let addresses = Addresses {
            identity: None,
            api: api.to_string(),
            console: console.url().to_string(),
            admin: admin_url,
            operations: edge.bound().operations.map(|address| format!("http://{}:{}", host_of(address.ip()), address.port())),
        };
        Ok(Self {
            node,
            edge,
            console,
            console_certificate,
            session_key,
            addresses,
            plane,
            file,
            reloads,
            backups,
            environment,
            problem,
            background,
            published: None,
            directory,
        })
    }

    /// Waits until the edge uses the current configuration, and lets commands find the server.
    pub(in crate::commands) async fn serve(&mut self) -> anyhow::Result<()> {
        // The server goes on, because its admin API and console are the way to repair this.
        match self.node.admin().edge_is_current().await {
            Ok(()) => self.wait_for_readiness().await,
            Err(reason) => {
                tracing::error!(reason, "the edge serves no requests");
                self.problem = Some(format!("It serves no requests: {reason}"));
            }
        }
        if let Some(problem) = empty_start::problem(&self.directory) {
            tracing::error!(problem, "data is missing");
            self.problem = Some(problem);
        }
        self.look_after_data().await;
        self.published = Some(self.directory.publish(&self.addresses)?);
        for (name, address) in &self.edge.bound().listeners {
            tracing::info!(listener = %name, %address, "listening");
        }
        let Addresses { api, console, admin, operations, .. } = &self.addresses;
        tracing::info!(api, console, admin, operations, "serving");
        Ok(())
    }

    pub(in crate::commands) fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    pub(in crate::commands) fn directory(&self) -> &DataDir {
        &self.directory
    }

    pub(in crate::commands) fn edge(&self) -> &Edge {
        &self.edge
    }

    pub(in crate::commands) fn admin(&self) -> &Admin {
        self.node.admin()
    }

    pub(in crate::commands) fn sign_in_link(&self, valid_for: Duration) -> String {
        tidegate_console::sign_in_link(self.console.url(), &self.session_key, Clock::start().unix_millis(), valid_for)
    }

    pub(super) fn setup_progress(&self) -> SetupProgress {
        SetupProgress::of(&self.node, &self.environment)
    }

    /// Reloads files until a stop signal. Fails if the control node does.
    pub(in crate::commands) async fn run_until(&mut self, stops: &mut StopSignals) -> anyhow::Result<()> {
        let mut hangups = reload_signals().context("listen for SIGHUP")?;
        let mut ticks = tokio::time::interval_at(Clock::start().next_tick(POLL), POLL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
        loop {
            // Losing a branch is safe: signals stay pending, a lost tick comes again, and a node that failed stays failed.
            tokio::select! {
                signal = stops.next() => {
                    tracing::info!(signal, "stopping: new connections are refused, running requests may end");
                    return Ok(());
                }
                reason = self.node.failed() => bail!("the control node has stopped: {reason}"),
                Some(()) = hangups.next() => {
                    self.edge.refresh_files();
                    // The reloader logs what happened.
                    self.console_certificate.iter().for_each(|certificate| drop(certificate.reload_now()));
                    self.file.iter_mut().for_each(|file| file.watch.mark_read());
                    self.reload().await;
                }
                _ = ticks.tick() => {
                    self.look_after_data().await;
                    if self.file.as_mut().is_some_and(|file| file.watch.look()) {
                        self.reload().await;
                    }
                }
            }
        }
    }

    /// Makes a backup when one is due, and reports a full disk and data that is missing.
    async fn look_after_data(&mut self) {
        let rejecting = self.node.consensus().status().rejecting;
        let disk =
            rejecting.map(|why| format!("changes are rejected, because {why}: free some space in {}", self.directory.path().display()));
        self.edge.report_problem("disk", disk);

        let empty = empty_start::problem(&self.directory);
        if let Some(backups) = &mut self.backups {
            // The backups of an empty server would displace those that have the data.
            self.edge.report_problem("backup", backups.advance(empty.is_none()));
        }
        let awaits_key = empty_start::awaits_first_key(&self.directory, || control_plane::has(&self.node, Kind::Key));
        let unknown_keys = (awaits_key && self.edge.has_rejected_unknown_key()).then(|| empty_start::unknown_keys(&self.directory));
        self.edge.report_problem("empty_start", empty.or(unknown_keys));
    }

    async fn reload(&mut self) {
        let Some(file) = &mut self.file else { return };
        let reloaded = async { anyhow::Ok((file.reload()?, file.apply(&self.plane, false).await?)) }.await;
        let (result, difference) = match reloaded {
            Ok((restart, has_changed)) => {
                if !restart.is_empty() {
                    tracing::warn!(sections = restart.join(", "), "changed in the file; these settings need a restart");
                }
                (if has_changed { "applied" } else { "unchanged" }, FileDifference { rejected: None, restart })
            }
            Err(error) => ("refused", rejection(&error)),
        };
        self.reloads.record(result, difference, &self.edge);
    }

    /// The edge may still be fetching the signing keys of its issuers.
    async fn wait_for_readiness(&mut self) {
        let deadline = Instant::now() + READY_TIMEOUT;
        while let Err(missing) = self.edge.readiness() {
            if Instant::now() >= deadline {
                self.problem.get_or_insert(format!("It is not ready: {}", missing.join("; ")));
                return;
            }
            tokio::time::sleep(READY_POLL).await;
        }
    }

    /// The edge stops first, so that its last usage reaches the control node.
    pub(in crate::commands) async fn stop(self, stops: &mut StopSignals) -> ExitCode {
        self.console.store_failures().await;
        let code = edge::drain(self.edge, stops, &self.background).await;
        drop(self.published);
        self.node.shutdown(STOP_TIMEOUT).await;
        self.console.shutdown().await;
        code
    }
}

/// Longer than an edge waits for its issuers.
const READY_TIMEOUT: Duration = Duration::from_secs(5);
const READY_POLL: Duration = Duration::from_millis(20);

/// Logs why the file is not applied.
fn rejection(error: &anyhow::Error) -> FileDifference {
    let reason = format!("{error:#}");
    crate::commands::edge::log_rejected_file(&reason);
    FileDifference { rejected: Some(reason), restart: Vec::new() }
}
