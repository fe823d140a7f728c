//! `tidegate control`: runs a control node, or administers the cluster.

mod audit;
pub(super) mod backup;
mod cluster;
mod finalize;
mod recovery;
pub(super) mod restore_report;

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::{Args, Subcommand, ValueHint};
use prometheus::Registry;
use tidegate_config::{Environment, Secrets};
use tidegate_control::{ControlConfig, Node, NodeError, NodeServices, migrate};
use tidegate_edge::control_link::check_resources;
use tidegate_runtime::ops::{BuildInfo, register_build_info, register_process_metrics};
use tidegate_runtime::signals::{StopSignals, reload_signals};
use tidegate_runtime::telemetry::{SpanBridge, Telemetry};
use tidegate_runtime::{Tasks, listen, logging};
use tidegate_spec::fault::{EdgeFacts, Findings};
use tidegate_spec::replicated::CompileOptions;
use tidegate_spec::replicated::{key_policy, shared_limits};
use tidegate_spec::resource::provider::inspect;

use super::dev::DemoMember;
use super::kubernetes::{PodDialer, stops_for_good};
use super::{BAD_CONFIG, edge, show_problems};
use crate::admin_client::{ControlPlane, Reason};
use crate::cli::Global;
use crate::config_file::ControlNode;
use crate::console::{self, ControlSource};
use crate::node_token::{self, PublishedToken};
use crate::output::Output;
use crate::watch::{POLL, Watch};

/// `tidegate control`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
#[command(after_help = "\
A node without a cluster waits for `tidegate control init` (bootstrap a cluster) or `tidegate control join` (join one). Bootstrapping
is explicit, so that a second cluster cannot start by accident.

Examples:
  tidegate control --config control.yaml
  tidegate control init --cluster-id mesh-1
  tidegate control join --control http://127.0.0.1:7213
  tidegate control status")]
pub(crate) struct ControlArgs {
    /// Configuration file.
    #[arg(long, short, value_name = "FILE", env = "TIDEGATE_CONTROL_CONFIG", required = true, value_hint = ValueHint::FilePath)]
    config: Option<PathBuf>,
    /// Migrate data of a release before 0.6.0, or of an upgrade to 0.6.0 that was not finalized. Back up first: there is no rollback.
    #[arg(long)]
    migrate: bool,
    #[command(subcommand)]
    command: Option<ControlCommand>,
}

/// `tidegate control …`. Each can be given again: what is so already stays so.
#[derive(Debug, Subcommand)]
pub(crate) enum ControlCommand {
    /// Bootstrap a cluster with the target node as its first voter.
    Init {
        /// Cluster name. Never reuse it for another cluster.
        #[arg(long, value_name = "NAME")]
        cluster_id: String,
        #[command(flatten)]
        reason: Reason,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Add the target node to an existing cluster.
    Join {
        /// Raft addresses of nodes in the cluster. Default: the target node's `raft.peers`.
        #[arg(long, value_name = "HOST:PORT")]
        peer: Vec<String>,
        #[command(flatten)]
        reason: Reason,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Show the target node, the members of its cluster, and how many may still fail.
    ///
    /// Exits with 1 without a quorum, and on other problems.
    Status {
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Finalize an upgrade: raise the cluster's feature level. After this you cannot roll back.
    Finalize(finalize::FinalizeArgs),
    /// Transfer Raft leadership to another node.
    TransferLeader {
        /// The new leader. Default: the best-placed node.
        #[arg(long, value_name = "ID")]
        to: Option<u64>,
        #[command(flatten)]
        reason: Reason,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Promote a learner to a voter, until its next start.
    Promote {
        /// Node id.
        id: u64,
        #[command(flatten)]
        reason: Reason,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Remove a node from the cluster. Stop its process afterwards.
    Remove {
        /// Node id.
        id: u64,
        #[command(flatten)]
        reason: Reason,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Remove all control nodes of a region, whether they run or are lost. Uninstall the region afterwards.
    RemoveRegion {
        /// Name of the region.
        region: String,
        #[command(flatten)]
        reason: Reason,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Replace a voter with another member in one membership change.
    Replace {
        /// ID of the node to remove.
        old: u64,
        /// ID of the node that replaces it.
        new: u64,
        #[command(flatten)]
        reason: Reason,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Show the audit log and verify its hash chain.
    ///
    /// Exits with 1 if the chain is broken.
    Audit {
        /// Number of recent entries to show. All retained entries are verified.
        #[arg(long, value_name = "N", default_value_t = 20)]
        limit: usize,
        /// Hash from an earlier run. Verification fails if the log no longer goes back to it. `--since HASH` is the same.
        #[arg(long, value_name = "HASH")]
        back_to: Option<String>,
        #[command(flatten)]
        days: crate::cli::Days,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Back up configuration, API keys and usage totals to a file or a bucket. It omits the sealing key, and provider credentials stay encrypted.
    Backup(backup::BackupArgs),
    /// Copy a backup from a bucket or a directory.
    FetchBackup(backup::FetchArgs),
    /// Bootstrap a new cluster from a backup. The target node must be empty.
    Restore(backup::RestoreArgs),
    /// Bootstrap a new cluster from a node that has survived without a quorum.
    Recover(recovery::RecoverArgs),
    /// Move the nodes of the old cluster into the one that was recovered or restored from it.
    Rejoin(recovery::RejoinArgs),
}

/// Threads in addition to the two of consensus.
const THREADS: usize = 2;
/// Time for handing over and for responses that are being written.
const STOP: Duration = Duration::from_secs(15);
/// Time for leaving the cluster: others may be starting again at the same moment. With `STOP` and a hand-over it fits into the minute that the
/// chart grants.
const LEAVE: Duration = Duration::from_secs(30);

pub(super) fn run(args: &ControlArgs, global: &Global, output: &mut Output) -> anyhow::Result<ExitCode> {
    if let Some(command) = &args.command {
        return cluster::run(command, output);
    }
    let Some(path) = &args.config else { bail!("give a configuration: `tidegate control --config control.yaml`") };
    let spans = SpanBridge::default();
    let mut log = None;
    let mut admin_socket = None;
    let mut published_token = None;
    loop {
        // The watch begins before the file is read, so that a change in between is noticed.
        let watch = Watch::new(path);
        let (control, report) = crate::config_file::load_control(path, &Environment::of_process(), Secrets::Required);
        show_problems(&report, output);
        let Some(mut control) = control else { return Ok(ExitCode::from(BAD_CONFIG)) };
        if log.is_none() {
            let layer = control.telemetry.as_ref().map(|config| spans.layer(config));
            log = Some(logging::init_with(&edge::log_config(&control.log, global), layer).context("start logging")?);
            crate::open_files::raise(crate::open_files::FOR_CONTROL_NODE);
        }
        control.node.admin_socket = admin_socket;
        control.node.migrate = args.migrate;
        published_token = add_own_token(&mut control.node, published_token).context("start the control node")?;
        // A new one each time: its end drops every task that could still hold the node's files.
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(THREADS)
            .thread_name("tidegate")
            .enable_all()
            .build()
            .context("start the runtime")?;
        match runtime.block_on(serve(control, watch, &spans, global.demo_member))? {
            End::Stopped => return Ok(ExitCode::SUCCESS),
            End::Failed => return Ok(ExitCode::FAILURE),
            End::Restart(socket) => admin_socket = socket,
        }
    }
}

/// Gives a node that nobody could call a token of its own. `published` is that of the run before a restart, which has the same socket.
fn add_own_token(config: &mut ControlConfig, published: Option<PublishedToken>) -> anyhow::Result<Option<PublishedToken>> {
    if config.identity.is_some() || !config.access.tokens.is_empty() {
        return Ok(None);
    }
    let directory = &config.consensus.directory;
    let path = node_token::path(directory);
    // Such data is left exactly as it is.
    if !path.exists() && !config.migrate && migrate::is_due(directory) {
        return Err(NodeError::NeedsMigration(directory.clone()).into());
    }
    config.access.tokens.push(node_token::ensure(directory)?);
    tracing::info!(path = %path.display(), "the admin API needs the generated token");
    if published.is_some() {
        return Ok(published);
    }

    // The address is taken before it is published, and published before the first response.
    let socket = match config.admin_socket.take() {
        Some(socket) => socket,
        None => Arc::new(listen::bind(config.admin_listen).map_err(|error| NodeError::from(error.with_setting("admin")))?),
    };
    let published = node_token::publish(directory, socket.local_addr().context("use the listener of admin")?);
    config.admin_socket = Some(socket);
    Ok(published.inspect_err(|error| tracing::warn!(%error, "commands cannot find the admin token; set TIDEGATE_TOKEN for them")).ok())
}

enum End {
    Stopped,
    Failed,
    /// To move to another cluster, with the admin socket.
    Restart(Option<Arc<TcpListener>>),
}

async fn serve(control: ControlNode, mut watch: Watch, spans: &SpanBridge, demo: Option<DemoMember>) -> anyhow::Result<End> {
    let mut stops = StopSignals::install().context("listen for stop signals")?;
    let registry = Registry::new();
    register_process_metrics(&registry).context("register metrics")?;
    let build = BuildInfo { version: env!("CARGO_PKG_VERSION"), commit: "unknown", rustc: "unknown" };
    register_build_info(&registry, &build).context("register metrics")?;
    let exports = Tasks::new();
    if let Some(config) = &control.telemetry {
        spans.connect(&Telemetry::start(config, &registry, &exports).context("start trace export")?);
    }
    let address = control.node.consensus.address.clone();
    let tokens = control.node.access.tokens.clone();
    let pepper = control.node.pepper.clone();
    let directory = control.node.consensus.directory.clone();
    let started = Node::start_with_dialer(control.node, services(registry), |dial| PodDialer::wrap(dial, &address));
    let node = started.await.context("start the control node")?;
    let bound = node.bound();
    for (listener, address) in [("raft", bound.raft), ("sync", bound.sync), ("admin", bound.admin)] {
        tracing::info!(listener, %address, "listening");
    }
    if let Some(address) = bound.operations {
        tracing::info!(%address, "operations port");
    }
    let console = control.console.map(|config| {
        let source = Arc::new(ControlSource::new(&node, pepper.as_ref(), &config, directory).in_demo(demo.map(DemoMember::demo_address)));
        console::start(config, tokens, source)
    });
    let console = console.transpose()?;
    let mut hangups = reload_signals().context("listen for SIGHUP")?;
    let mut ticks = tokio::time::interval(POLL);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    let end = loop {
        // Losing a branch is safe: signals stay pending, a lost tick comes again, and a node that failed stays failed.
        tokio::select! {
            signal = stops.next() => {
                tracing::info!(signal, "stopping: leadership is handed over, edges go elsewhere");
                break End::Stopped;
            }
            Some(()) = hangups.next() => node.refresh_files(),
            _ = ticks.tick() => {
                if watch.look() {
                    reload_peers(&node, watch.config());
                }
            }
            why = node.failed() => {
                tracing::error!(why, "stopping: this control node had a fatal error");
                break End::Failed;
            }
            socket = node.restart_requested() => {
                tracing::info!("restarting: this node moves to a new cluster");
                break End::Restart(socket);
            }
        }
    };
    if matches!(end, End::Stopped) && tidegate_runtime::spawn_blocking(stops_for_good).await.unwrap_or(false) {
        node.leave(LEAVE).await;
    }
    node.shutdown(STOP).await;
    // Last, because connections to other nodes that a page opened first run on its threads.
    if let Some(console) = console {
        console.shutdown().await;
    }
    // The export has a shorter timeout of its own.
    let _ = exports.close(STOP).await;
    tracing::info!("stopped");
    Ok(end)
}

/// The rules of resources, which the control node does not know itself.
pub(super) fn services(registry: Registry) -> NodeServices {
    NodeServices {
        registry,
        validate: Arc::new(check_resources),
        inspect: Arc::new(inspect),
        validate_policy: Arc::new(|policy| key_policy(policy).map(drop)),
        audit,
        read_limits: Arc::new(shared_limits),
        build: env!("CARGO_PKG_VERSION").to_owned(),
    }
}

fn audit(resources: &[tidegate_proto::v1::Resource], facts: &EdgeFacts) -> Option<Findings> {
    let options = CompileOptions { revision: 1, region: None, open: None, pepper: None, edge: None };
    let config = tidegate_spec::replicated::compile_resources(resources.iter(), options, |_| Ok(())).ok()?;
    Some(tidegate_edge::auth::find_faults(&config, facts))
}

/// Reloads `raft.peers`, which changes whenever a region is resized. Every other setting needs a restart.
fn reload_peers(node: &Node, path: &Path) {
    match crate::config_file::load_control(path, &Environment::of_process(), Secrets::Optional) {
        (Some(control), _) if control.node.consensus.peers != node.consensus().peers() => {
            tracing::info!(peers = control.node.consensus.peers.join(", "), "reloaded `raft.peers`");
            node.consensus().set_peers(control.node.consensus.peers);
        }
        (Some(_), _) => {}
        (None, report) => tracing::error!(reason = report.first_error(), "the configuration file is invalid; `raft.peers` stays as it was"),
    }
}
