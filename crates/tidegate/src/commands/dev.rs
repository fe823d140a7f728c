//! `tidegate dev`: everything on one machine, with nothing to configure.
//!
//! It is `tidegate serve` with five simulated providers and, when their keys are in the environment, real ones. Nothing is left behind but the
//! development CA and the API key, so that scripts keep working from one start to the next.

mod control;
mod events;
mod file;
mod fleet;
mod mesh;
mod providers;
mod sample;
mod screen;
mod setup;
mod tenants;
mod traffic;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tidegate_edge::Edge;
use tidegate_runtime::api_key::{ApiKey, KeyEnv};
use tidegate_runtime::dev_ca::{DevCa, DevCertificates};
use tidegate_runtime::logging::{self, LogConfig};
use tidegate_runtime::signals::StopSignals;

use super::program;
use super::serve::server::{self, Options, Server};
use super::serve::settings::Setup;
use crate::cli::Global;
use crate::data_dir::DataDir;
use crate::key;
use crate::output::Output;
use events::EventLog;
use fleet::Simulated;
pub(crate) use mesh::DemoMember;
use sample::EdgeSample;
use screen::{LiveView, Welcome};
use setup::DEFAULT_MODEL;

/// `tidegate dev`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
#[command(after_help = "\
Real providers are enabled by their usual variables: OPENAI_API_KEY, ANTHROPIC_API_KEY, GEMINI_API_KEY, GROQ_API_KEY,
MISTRAL_API_KEY, DEEPSEEK_API_KEY, TOGETHER_API_KEY, FIREWORKS_API_KEY, XAI_API_KEY, OPENROUTER_API_KEY and others.

Examples:
  tidegate dev
  OPENAI_API_KEY=sk-... tidegate dev
  tidegate dev --http 127.0.0.1:8081 --https 127.0.0.1:8444 --ops 127.0.0.1:9091
  tidegate dev mesh")]
pub(crate) struct DevArgs {
    #[command(subcommand)]
    command: Option<DevCommand>,
    /// Address for plain HTTP; port 0 picks a free one.
    #[arg(long, default_value = "127.0.0.1:8080", value_name = "ADDRESS")]
    http: SocketAddr,
    /// Address for HTTPS, with a certificate of the development CA.
    #[arg(long, default_value = "127.0.0.1:8443", value_name = "ADDRESS")]
    https: SocketAddr,
    /// Address of the operations port.
    #[arg(long, default_value = "127.0.0.1:9090", value_name = "ADDRESS")]
    ops: SocketAddr,
    /// Address of the web console. Default: 127.0.0.1:7204, or a free port if that is in use.
    #[arg(long, value_name = "ADDRESS")]
    console: Option<SocketAddr>,
    /// Directory for the development CA and the API key. Default: the user's data directory.
    #[arg(long, value_name = "FOLDER", env = "TIDEGATE_DEV_DATA")]
    data_dir: Option<PathBuf>,
    /// Ignore provider keys in the environment.
    #[arg(long)]
    no_real_providers: bool,
    /// Demo requests per second to the simulated providers; 0 for none.
    #[arg(long, default_value_t = 10.0, value_name = "RATE")]
    traffic: f64,
    /// Simulated providers respond immediately and without random failures. For test suites.
    #[arg(long)]
    reliable: bool,
    /// Print plain lines instead of a live display.
    #[arg(long)]
    plain: bool,
    /// After startup, write the addresses, API key and console sign-in link to this file as JSON.
    #[arg(long, value_name = "FILE")]
    ready_file: Option<PathBuf>,
}

/// `tidegate dev …`.
#[derive(Debug, Subcommand)]
pub(crate) enum DevCommand {
    /// Run a mesh of 3 regions on this machine, with a live map on which you can break things.
    Mesh(mesh::MeshArgs),
    /// Run only the simulated providers, for edges that run elsewhere.
    Providers(providers::ProvidersArgs),
    /// Become another program, which then ends with the demo as every `--demo-member` does.
    #[command(hide = true)]
    Exec { program: String, arguments: Vec<String> },
}

/// Runs until a stop signal.
pub(crate) fn run(args: &DevArgs, global: &Global, output: &mut Output) -> anyhow::Result<ExitCode> {
    match &args.command {
        Some(DevCommand::Mesh(args)) => return mesh::run(args, global, output),
        Some(DevCommand::Providers(args)) => return providers::run(args, global, output),
        Some(DevCommand::Exec { program, arguments }) => {
            return Err(Command::new(program).args(arguments).exec()).with_context(|| format!("start {program}"));
        }
        None => {}
    }
    if !(0.0..=MOST_TRAFFIC).contains(&args.traffic) {
        bail!("--traffic {} is not between 0 and {MOST_TRAFFIC}", args.traffic);
    }
    let interrupted = Arc::new(AtomicBool::new(false));
    let log = log_config(global);
    logging::init_with(&log, Some(screen::interruptions(Arc::clone(&interrupted)))).context("start logging")?;
    // No warning: one person needs few connections.
    crate::open_files::raise(0);
    // A story that is redrawn in its place cannot share one screen with a log that has more than warnings.
    let plain = args.plain || global.log_level.is_some();
    server::runtime()?.block_on(serve(args, LiveView::new(plain, interrupted), output))
}

async fn serve(args: &DevArgs, board: LiveView, output: &mut Output) -> anyhow::Result<ExitCode> {
    let mut stops = StopSignals::install().context("listen for stop signals")?;
    let data = match &args.data_dir {
        Some(directory) => directory.clone(),
        None => DataDir::of_user("dev")?,
    };
    let certificates =
        DevCa::ensure(&data).context("no place for the development certificates; name a writable directory with --data-dir")?;
    let key = stored_key(&data)?;
    let simulated = fleet::start(fleet::Behavior::of_flag(args.reliable), LOCAL).context("start the simulated providers")?;
    let environment = setup::environment(!args.no_real_providers);
    let real = setup::real_providers(&environment);
    let (directory, _cleanup) = setup::empty_directory(&data)?;
    let file = setup::write_file(&directory, &simulated, &real)?;
    let Some(setup) = Setup::load(directory, Some(&file), args.settings(&certificates), environment, output)? else {
        return Ok(ExitCode::from(super::BAD_CONFIG));
    };
    let routes = control::routes(&simulated, |_, _| {});
    let options = Options { admin: Some(LOCAL), is_console_fixed: args.console.is_some(), routes, is_dev: true, ..Options::default() };
    let mut server = Box::pin(Server::start(setup, options)).await.map_err(with_advice)?;
    let (demo_key, tenant_keys) = setup::add_keys(server.admin(), &key).await?;
    server.serve().await?;

    let addresses = Addresses::of(server.edge(), args);
    let link = server.sign_in_link(LINK_VALID_FOR);
    let traffic = traffic::Traffic::new();
    if args.traffic > 0.0 {
        traffic.add_clients(&traffic::to_edge(addresses.http), &demo_key, &tenant_keys, args.traffic);
    }
    screen::welcome(&Welcome {
        http: &format!("http://{}", addresses.http),
        https: &format!("https://{}", addresses.https),
        ops: &format!("http://{}", addresses.ops),
        console: &link,
        key: key.expose(),
        ca: &certificates.ca_cert_path,
        real: &real,
        model: DEFAULT_MODEL,
    })?;
    if let Some(path) = &args.ready_file {
        addresses.write_ready(path, key.expose(), &link, &certificates.ca_cert_path, &simulated)?;
    }
    let registry = server.edge().registry().clone();
    // Losing a branch is safe: both only wait and draw, and a reload that is cut short is one atomic change.
    let outcome = tokio::select! {
        outcome = server.run_until(&mut stops) => outcome,
        outcome = show_events(board, &registry, &simulated) => outcome,
    };
    traffic.stop().await;
    let code = server.stop(&mut stops).await;
    outcome.map(|()| code)
}

/// Ends only if the terminal cannot be written to.
async fn show_events(mut board: LiveView, registry: &prometheus::Registry, simulated: &[Simulated]) -> anyhow::Result<()> {
    let began = Instant::now();
    let mut events = EventLog::default();
    let mut ticks = tokio::time::interval(TICK);
    loop {
        ticks.tick().await;
        let sample = EdgeSample::of(registry);
        let down = simulated.iter().filter(|simulated| simulated.handle.is_down());
        let lines = events.go_on(began.elapsed(), &sample, down.map(|simulated| simulated.vendor.slug.to_owned()).collect());
        board.show(lines, &sample)?;
    }
}

impl DevArgs {
    /// The flags as settings of a configuration file.
    fn settings(&self, certificates: &DevCertificates) -> Value {
        let files = json!({ "cert": certificates.cert_path.to_string_lossy(), "key": certificates.key_path.to_string_lossy() });
        json!({
            "listeners": [{ "address": self.http }, { "address": self.https, "tls": { "certificates": [files], "tls12": true } }],
            "operations": { "address": self.ops },
            "console": { "listen": self.console, "demo": true },
            "limits": { "drain": "15s" },
        })
    }
}

/// The addresses that the edge listens on.
struct Addresses {
    http: SocketAddr,
    https: SocketAddr,
    ops: SocketAddr,
}

impl Addresses {
    fn of(edge: &Edge, args: &DevArgs) -> Self {
        let bound = edge.bound();
        let listener = |name: &str, asked| bound.listeners.iter().find(|(own, _)| own == name).map_or(asked, |(_, address)| *address);
        Self { http: listener("http", args.http), https: listener("https", args.https), ops: bound.operations.unwrap_or(args.ops) }
    }

    fn write_ready(&self, path: &Path, key: &str, console: &str, ca: &Path, simulated: &[Simulated]) -> anyhow::Result<()> {
        let sims: Vec<_> = simulated
            .iter()
            .map(|simulated| {
                json!({
                    "provider": simulated.vendor.slug,
                    "dialect": simulated.vendor.dialect.as_str(),
                    "control": format!("http://{}/sims/{}", self.ops, simulated.vendor.slug),
                })
            })
            .collect();
        let ready = json!({
            "http": format!("http://{}", self.http),
            "https": format!("https://localhost:{}", self.https.port()),
            "ops": format!("http://{}", self.ops),
            "console": console,
            "key": key,
            "ca": ca,
            "models": fleet::slugs().take(3).map(|slug| json!({ "slug": slug })).collect::<Vec<_>>(),
            "sims": sims,
        });
        write_ready(path, &ready)
    }
}

fn write_ready(path: &Path, ready: &Value) -> anyhow::Result<()> {
    // A reader that waits for the file must never see half of it.
    tidegate_durable::replace(path, ready.to_string().as_bytes(), tidegate_durable::Readers::Everybody)
        .with_context(|| format!("write {}", path.display()))
}

/// Warnings only, unless asked otherwise: the screen belongs to the person in front of it.
fn log_config(global: &Global) -> LogConfig {
    let format = global.log_format.unwrap_or_default();
    LogConfig {
        format,
        filter: global.log_level.clone().unwrap_or_else(|| format!("warn,{}=off", tidegate_runtime::security::TARGET)),
        security_file: None,
    }
}

/// A busy port is the most usual reason not to start; say what to do about it.
fn with_advice(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref() {
        Some(tidegate_edge::StartError::Bind(error)) => anyhow::anyhow!(
            "{error}\n\nIs another `tidegate dev` running? Stop it, or choose other addresses:\n  \
             {} dev --http 127.0.0.1:0 --https 127.0.0.1:0 --ops 127.0.0.1:0",
            program()
        ),
        _ => error,
    }
}

/// The key of the last start, or a new one.
fn stored_key(data: &Path) -> anyhow::Result<ApiKey> {
    let path = data.join("key");
    match std::fs::read_to_string(&path) {
        Ok(text) => match ApiKey::parse(text.trim()) {
            Ok(key) => return Ok(key),
            Err(error) => {
                tracing::warn!(path = %path.display(), %error, "the demo's saved API key is invalid; use the new one that it prints")
            }
        },
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
        Err(error) => return Err(error).with_context(|| format!("read {}", path.display())),
    }
    let key = key::generate(KeyEnv::Test).context("make a key from the system's randomness")?;
    write_private(&path, key.expose()).with_context(|| format!("write {}; choose another directory with --data-dir", path.display()))?;
    Ok(key)
}

/// Writes a file that only its owner can read.
fn write_private(path: &Path, text: &str) -> std::io::Result<()> {
    use std::io::Write;
    use std::os::unix::fs::OpenOptionsExt;
    let mut file = std::fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    file.write_all(text.as_bytes())
}

const LINK_VALID_FOR: Duration = Duration::from_secs(24 * 3_600);
/// Where the simulated providers and the admin API listen: any free port.
const LOCAL: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
/// Threads for the simulated providers and their control API.
const BACKGROUND_THREADS: usize = 2;
/// Time between two updates of the screen.
const TICK: Duration = Duration::from_millis(250);
/// Most demo requests per second. Whoever wants load uses the load test.
const MOST_TRAFFIC: f64 = 100.0;
