//! `tidegate dev mesh`: runs a mesh of three regions on one machine.
//!
//! Its control nodes, edges and Redis servers are real processes, with the files and commands that a person would use. This process is the world
//! around them: the network, the providers and the clients.

mod clients;
mod faults;
mod files;
mod location;
mod member;
mod network;
mod ports;
mod processes;
mod redis;
mod timeline;
mod welcome;

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::Args;
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use tidegate_admin::api::ClusterStatus;
use tidegate_admin::operations::{Operations, OpsServer};
use tidegate_console::demo::{TENANTS, Tenant};
use tidegate_runtime::api_key;
use tidegate_runtime::signals::{ReloadSignals, StopSignals, reload_signals};
use tidegate_runtime::{Tasks, logging, text_file};
use tidegate_spec::resource::NO_ORGANISATION;
use tokio::runtime::Runtime;

use self::clients::{ClientKeys, LIMITED_KEY, LIMITED_POLICY, Tally};
use self::faults::Faults;
use self::files::{Plan, SESSION_KEY};
use self::location::{Location, Published};
pub(crate) use self::member::DemoMember;
use self::ports::{BLOCK, MOST_EDGES, REGIONS, local};
use self::processes::{Processes, last_words, log_of, this_program};
use self::timeline::Timeline;
use self::welcome::Welcome;
use super::fleet::Behavior;
use super::{MOST_TRAFFIC, control, fleet, log_config, tenants, write_private};
use crate::admin_client::{AdminClient, ControlPlane, LocalGateway, if_found};
use crate::cli::Global;
use crate::commands::operations;
use crate::data_dir::DataDir;
use crate::output::Output;

/// `tidegate dev mesh`.
#[derive(Debug, Args)]
#[command(after_help = "\
Each region has a control node, edges and clients, and a Redis if that is installed. The round trips between them are 80, 150 and 230 ms.
The link that it prints opens the map, which has buttons for faults. A script can cause them too:

  curl -X POST 'http://127.0.0.1:7400/demo?kind=cut&target=ap'           # or hang, egress, stop, quota
  curl -X POST 'http://127.0.0.1:7400/demo?kind=cut&target=ap&end=true'
  curl -X POST 'http://127.0.0.1:7400/sims/kelpforge/fault?script=status=500'

Examples:
  tidegate dev mesh
  tidegate dev mesh --edges 4")]
pub(crate) struct MeshArgs {
    /// Directory for certificates, configuration, logs and state. A restart keeps them, and resets the demo's own providers and teams.
    /// Default: in the user's data directory.
    #[arg(long, value_name = "FOLDER")]
    data_dir: Option<PathBuf>,
    /// First of about 100 consecutive ports on 127.0.0.1. Default: 7400, or the next hundred that is free.
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1024..=65_536 - i64::from(BLOCK)))]
    port: Option<u16>,
    /// Edges per region.
    #[arg(long, default_value_t = 2, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=i64::from(MOST_EDGES)))]
    edges: u16,
    /// Demo requests per second to each edge for the default model, beside some for the others; 0 for none.
    #[arg(long, default_value_t = 0.5, value_name = "RATE")]
    traffic: f64,
    /// A YAML file with the settings of the first node's console, such as an identity provider to try, in place of the defaults.
    #[arg(long, value_name = "FILE")]
    console_config: Option<PathBuf>,
    /// After startup, write the addresses, API key and console sign-in link to this file as JSON.
    #[arg(long, value_name = "FILE")]
    ready_file: Option<PathBuf>,
}

/// Runs until a stop signal.
pub(super) fn run(args: &MeshArgs, global: &Global, output: &mut Output) -> anyhow::Result<ExitCode> {
    if !(0.0..=MOST_TRAFFIC).contains(&args.traffic) {
        bail!("--traffic {} is not between 0 and {MOST_TRAFFIC}", args.traffic);
    }
    logging::init(&log_config(global)).context("start logging")?;
    crate::open_files::raise(0);
    let console = args.console_config.as_ref().map(|path| text_file::read(path).with_context(|| format!("read {}", path.display())));
    let console = console.transpose()?;
    let base = args.data_dir.clone().map_or_else(|| DataDir::of_user("mesh"), Ok)?;
    let Location { folder, ports, note } = Location::choose(&base, args.port, args.edges)?;
    note.into_iter().for_each(|note| output.note(note));
    let plan = Arc::new(Plan::new(folder.clone(), ports, redis::find(), console));
    if plan.regions().len() < REGIONS.len() {
        output.note(format_args!("An older release has made this mesh with two regions. For three, delete {}.", folder.display()));
    }
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .thread_name("tidegate-dev")
        .enable_all()
        .build()
        .context("start the runtime")?;
    let _inside = runtime.enter();
    let (stops, hangups) = StopSignals::install().and_then(|stops| Ok((stops, reload_signals()?))).context("listen for stop signals")?;
    let waiter = StoppableWait { stops, hangups, runtime: &runtime };
    let mut mesh = Mesh { plan, processes: Arc::new(Mutex::new(Processes::new(folder))), waiter, timeline: Timeline(Instant::now()) };
    let Err(error) = mesh.live(args, &base, output);
    // Ctrl-C also ends the command that is just running. That is no failure.
    let stopped = error.is::<Stopped>() || mesh.waiter.pause(Duration::ZERO).is_err();
    output.note("stopping");
    // Without the lock, which a request on the network's thread may want.
    let mut processes = std::mem::replace(&mut *mesh.processes.lock(), Processes::new(PathBuf::new()));
    processes.stop();
    if stopped { Ok(ExitCode::SUCCESS) } else { Err(error) }
}

/// The running mesh.
struct Mesh<'a> {
    plan: Arc<Plan>,
    processes: Arc<Mutex<Processes>>,
    waiter: StoppableWait<'a>,
    timeline: Timeline,
}

/// A stop signal came.
#[derive(Debug, thiserror::Error)]
#[error("asked to stop")]
struct Stopped;

/// Waiting that ends with a stop signal.
struct StoppableWait<'a> {
    stops: StopSignals,
    /// The terminal was closed.
    hangups: ReloadSignals,
    runtime: &'a Runtime,
}

impl StoppableWait<'_> {
    fn pause(&mut self, time: Duration) -> Result<(), Stopped> {
        self.runtime.block_on(async {
            // Losing a branch is safe: a signal stays pending.
            tokio::select! {
                biased;
                _ = self.stops.next() => Err(Stopped),
                _ = self.hangups.next() => Err(Stopped),
                () = tokio::time::sleep(time) => Ok(()),
            }
        })
    }
}

impl Mesh<'_> {
    /// Brings everything up and tells what happens, until it is stopped.
    fn live(&mut self, args: &MeshArgs, base: &Path, output: &mut Output) -> anyhow::Result<Infallible> {
        let faults = self.start_world()?;
        output.note(format_args!("writing certificates and files to {}", self.plan.folder.display()));
        self.prepare()?;
        output.note("starting control nodes");
        self.start_nodes()?;
        // While the first node is alone, no change has to cross an ocean.
        let keys = self.configure(&faults)?;
        output.note("joining the regions");
        self.join()?;
        output.note("starting edges");
        self.start_edges()?;

        let config = self.plan.path("control-1.yaml").display().to_string();
        let link = format!("{}&next=/map", processes::run(&["console", "link", "--config", &config], &[])?.trim());
        let mut published = Published::new(base, &self.plan)?;
        published.update(&self.plan, &faults.active)?;
        faults.tally.reset();
        let traffic = clients::start(&self.plan, &keys, args.traffic, &faults.tally, &faults.active.subscribe());
        let welcome = Welcome { plan: &self.plan, key: &keys.own, link: &link, took: self.timeline.0.elapsed() };
        output.line(welcome.text());
        let written = args.ready_file.as_ref().map_or(Ok(()), |path| super::write_ready(path, &welcome.json()));
        let ended = written.and_then(|()| self.watch(&faults, &mut published));
        self.waiter.runtime.block_on(traffic.stop());
        ended
    }

    /// Starts the providers, the network, and the API that breaks them.
    fn start_world(&self) -> anyhow::Result<Arc<Faults>> {
        let ports = self.plan.ports;
        let server = OpsServer::bind(local(ports.first)).context("start the demo's API")?;
        let faults = Arc::new(Faults {
            plan: Arc::clone(&self.plan),
            active: tokio::sync::watch::Sender::default(),
            providers: fleet::start(Behavior::Steady, local(ports.providers().start)).context("start the simulated providers")?,
            processes: Arc::clone(&self.processes),
            tally: Arc::new(Tally::new(&self.plan)),
            timeline: self.timeline,
        });
        let timeline = self.timeline;
        let tell = move |provider: &str, script: &str| {
            timeline.tell(&format!("{provider}: {}", if script.is_empty() { "works again" } else { script }))
        };
        let tasks = Tasks::new();
        server
            .serve(Operations { routes: control::routes(&faults.providers, tell).merge(faults.routes()), ..Operations::default() }, &tasks);
        network::start(&self.plan, &faults.active.subscribe(), &tasks)?;
        Ok(faults)
    }

    /// Makes certificates, keys and files. Those of the last start are used again.
    fn prepare(&self) -> anyhow::Result<()> {
        let certs = self.plan.path("certs").display().to_string();
        let kek = self.plan.path("kek").display().to_string();
        let (regions, edges) = (self.plan.regions().join(","), self.plan.ports.edges.to_string());
        processes::run(&["certs", "dev", "--out", &certs, "--regions", &regions, "--control", "3", "--edges", &edges], &[])?;
        if !self.plan.path("kek").exists() {
            processes::run(&["kek", "new", "--out", &kek], &[])?;
        }
        self.plan.file("kek.pub", &processes::run(&["kek", "public", &kek], &[])?)?;
        let session_key = self.plan.path(SESSION_KEY);
        if !session_key.exists() {
            write_private(&session_key, &crate::console::new_session_key()?).with_context(|| format!("write {}", session_key.display()))?;
        }
        self.plan.write_monitoring()?;
        self.plan.write()
    }

    /// Starts this program in a role, with the file of that name.
    fn start(&self, role: &str, name: &str, region: &str) -> anyhow::Result<()> {
        let mut command = Command::new(this_program()?);
        command
            .args([role, "--no-color", &DemoMember::flag(self.plan.ports, region), "--config"])
            .arg(self.plan.path(&format!("{name}.yaml")));
        if role == "control" {
            command.arg("--migrate");
        }
        self.processes.lock().start(name, command)
    }

    fn start_nodes(&mut self) -> anyhow::Result<()> {
        for (node, region) in self.plan.nodes() {
            self.start("control", &Plan::node_name(node), region)?;
        }
        for (region, program) in self.plan.regions().into_iter().zip(self.plan.redis.into_iter().cycle()) {
            let mut command = Command::new(this_program()?);
            command.args(["dev", "exec", &DemoMember::flag(self.plan.ports, region), "--", program]);
            command.args(redis::arguments(self.plan.ports.redis(region), &self.plan.folder));
            self.processes.lock().start(&format!("redis-{region}"), command)?;
        }
        for (node, _) in self.plan.nodes() {
            let client = self.client(node)?;
            self.until(&format!("control-{node} responds"), || client.get::<ClusterStatus>("/cluster").is_ok())?;
        }
        self.command(1, &["control", "init", "--cluster-id", "dev"]).map(drop)
    }

    /// Applies the providers and teams. Returns the clients' API keys.
    fn configure(&self, faults: &Faults) -> anyhow::Result<ClientKeys> {
        let resources = super::file::text(fleet::resources(&faults.providers).into_iter().chain(tenants::resources()));
        let file = self.plan.file("mesh.yaml", &format!("# The demo writes and applies this file anew at each start.\n{resources}"))?;
        let file = file.display().to_string();
        self.command(1, &["apply", "-f", &file, "--yes", "--immediate", "--force-conflicts", "--reason", "tidegate dev mesh"])?;
        let policy = self.plan.file("limited-policy.json", LIMITED_POLICY)?.display().to_string();
        let of_tenant =
            |tenant: &Tenant| self.key(&format!("key-{}", tenant.key), &["--name", tenant.key, "--workspace", tenant.workspace]);
        Ok(ClientKeys {
            own: self.key("key", &["--name", "dev", "--organisation", NO_ORGANISATION])?,
            tenants: TENANTS.iter().map(of_tenant).collect::<anyhow::Result<_>>()?,
            limited: self
                .key(&format!("key-{LIMITED_KEY}"), &["--name", LIMITED_KEY, "--organisation", NO_ORGANISATION, "--policy", &policy])?,
        })
    }

    /// The key in a file of the last start unless it was revoked, or a new one with these options.
    fn key(&self, file: &str, options: &[&str]) -> anyhow::Result<String> {
        let path = self.plan.path(file);
        if let Ok(key) = std::fs::read_to_string(&path)
            && let Ok(id) = api_key::public_id(&key)
            && if_found(self.client(1)?.get::<IgnoredAny>(&format!("/keys/{id}?stale=true")))?.is_some()
        {
            return Ok(key);
        }
        let key = self.command(1, &[&["keys", "create"], options].concat())?.trim().to_owned();
        write_private(&path, &key).with_context(|| format!("write {}", path.display()))?;
        Ok(key)
    }

    fn join(&self) -> anyhow::Result<()> {
        self.plan.nodes().skip(1).try_for_each(|(node, _)| self.command(node, &["control", "join"]).map(drop))
    }

    fn start_edges(&mut self) -> anyhow::Result<()> {
        let edges = self.plan.edges();
        for edge in &edges {
            self.plan.forget_crash(&edge.name);
            self.start("edge", &edge.name, edge.region)?;
        }
        for edge in &edges {
            let url = format!("http://{}", local(edge.port + 1));
            self.until(&format!("{} is ready", edge.name), || {
                operations::get(&LocalGateway::default(), &url, "/readyz").is_ok_and(|(status, _)| status.is_success())
            })?;
        }
        let client = self.client(1)?;
        self.until("three nodes vote", || client.get::<ClusterStatus>("/cluster").is_ok_and(|cluster| cluster.body.voters() == 3))
    }

    fn client(&self, node: u16) -> anyhow::Result<AdminClient> {
        AdminClient::new(&ControlPlane { timeout: 0, ..ControlPlane::at(self.plan.admin(node), Some(self.plan.path("certs/admin")), None) })
    }

    /// Runs a command towards a control node.
    fn command(&self, node: u16, arguments: &[&str]) -> anyhow::Result<String> {
        let (control, identity) = (self.plan.admin(node), self.plan.path("certs/admin").display().to_string());
        let timeout = START_TIMEOUT.as_secs().to_string();
        let variables =
            [("TIDEGATE_CONTROL", &*control), ("TIDEGATE_IDENTITY", &identity), ("TIDEGATE_TIMEOUT", &timeout), fleet::CREDENTIAL];
        processes::run(arguments, &variables)
    }

    /// Waits until a condition holds. Fails when a process ends or when it takes too long.
    fn until(&mut self, what: &str, holds: impl Fn() -> bool) -> anyhow::Result<()> {
        let since = Instant::now();
        let folder = &self.plan.folder;
        while !holds() {
            if let Some(ended) = self.processes.lock().ended().first() {
                let (words, log) = (last_words(folder, &ended.name), log_of(folder, &ended.name));
                bail!("{} has exited ({}): {words}\nIts log: {}", ended.name, ended.status, log.display());
            }
            if since.elapsed() > START_TIMEOUT {
                bail!("timed out after {} s waiting until {what}; the logs are in {}", START_TIMEOUT.as_secs(), folder.display());
            }
            self.waiter.pause(LOOK)?;
        }
        Ok(())
    }

    /// Tells which processes end, and where commands find the others.
    fn watch(&mut self, faults: &Faults, published: &mut Published) -> anyhow::Result<Infallible> {
        loop {
            published.update(&self.plan, &faults.active)?;
            let ended = self.processes.lock().ended();
            for process in ended {
                let log = log_of(&self.plan.folder, &process.name);
                self.timeline.tell(&format!("{} has exited ({}). Its log: {}", process.name, process.status, log.display()));
                faults.note_exit(&process.name);
            }
            self.waiter.pause(LOOK)?;
        }
    }
}

/// Longest wait for one step; far above what any step takes.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Time between two looks at what is waited for.
const LOOK: Duration = Duration::from_millis(100);
