//! `tidegate dev`: everything on one machine, with nothing to configure.
//!
//! One process runs an edge, its console, five simulated providers and, when their keys are in the environment, real ones. Nothing is left behind but
//! the data directory with the development CA and the key, so that scripts keep working from one start to the next.

mod console;
mod control;
mod events;
mod fleet;
mod mesh;
mod providers;
mod real;
mod sample;
mod screen;
mod tenants;
mod traffic;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use tidegate_console::demo::TENANTS;
use tidegate_edge::config::{
    AccessLogConfig, CertificateFiles, Defaults, EdgeConfig, KeyConfig, LedgerConfig, Limits, ListenerConfig, ListenerTls, MeshConfig,
    Policies, QuotaConfig, Rules, RuntimeModel, StorageConfig, WorkerConfig,
};
use tidegate_edge::{Edge, Services};
use tidegate_quota::{Dimension, Limit, Scope, Window};
use tidegate_routing::Settings;
use tidegate_runtime::Tasks;
use tidegate_runtime::api_key::{ApiKey, KeyEnv};
use tidegate_runtime::dev_ca::{DevCa, DevCertificates};
use tidegate_runtime::logging::{self, LogConfig};
use tidegate_runtime::signals::StopSignals;

use super::program;
use crate::cli::Global;
use crate::data_dir::DataDir;
use crate::key;
use crate::output::Output;
use events::EventLog;
use fleet::Simulated;
use sample::EdgeSample;
use screen::{LiveView, Welcome};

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
    /// Run a local mesh: 3 control nodes and edges in 2 regions, as separate processes with mTLS.
    Mesh(mesh::MeshArgs),
    /// Run only the simulated providers, for edges that run elsewhere.
    Providers(providers::ProvidersArgs),
}

/// Runs until a stop signal.
pub(crate) fn run(args: &DevArgs, global: &Global, output: &mut Output) -> anyhow::Result<ExitCode> {
    match &args.command {
        Some(DevCommand::Mesh(args)) => return mesh::run(args, global, output),
        Some(DevCommand::Providers(args)) => return providers::run(args, global, output),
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
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(BACKGROUND_THREADS)
        .thread_name("tidegate-dev")
        .enable_all()
        .build()
        .context("start the runtime")?;
    // A story that is redrawn in its place cannot share one screen with a log that has more than warnings.
    let plain = args.plain || global.log_level.is_some();
    runtime.block_on(serve(args, LiveView::new(plain, interrupted)))
}

async fn serve(args: &DevArgs, mut board: LiveView) -> anyhow::Result<ExitCode> {
    let mut stops = StopSignals::install().context("listen for stop signals")?;
    let data = match &args.data_dir {
        Some(directory) => directory.clone(),
        None => DataDir::of_user("dev")?,
    };
    let certificates =
        DevCa::ensure(&data).context("no place for the development certificates; name a writable directory with --data-dir")?;
    let key = stored_key(&data)?;
    // The demo traffic has a key of its own: the daily budget of the other key is for the person at the terminal.
    let demo_key = key::generate(KeyEnv::Test).context("make a key from the system's randomness")?;
    let simulated = fleet::start(args.reliable, LOCAL).context("start the simulated providers")?;
    let fleet::FleetMesh { mut providers, mut models, mut endpoints } = fleet::mesh(&simulated);
    let mut announced = Vec::new();
    if !args.no_real_providers {
        let real = real::from_environment()?;
        announced.extend(real.providers.iter().filter_map(|real| Some((real.info.slug.clone(), real.credentials.first()?.name.clone()))));
        providers.extend(real.providers);
        models.extend(real.models);
        endpoints.extend(real.endpoints);
    }
    let (organisations, workspaces) = tenants::owners();
    let tenant_keys = TENANTS.iter().map(|_| Ok(key::generate(KeyEnv::Test)?.expose().to_owned())).collect::<anyhow::Result<Vec<_>>>()?;
    let plain_key = |name: &str, secret: &str| KeyConfig::new(name, tidegate_edge::auth::digest(secret, None));
    let mut keys = vec![key_config(&key), plain_key("demo traffic", demo_key.expose())];
    for (tenant, secret) in TENANTS.iter().zip(&tenant_keys) {
        keys.push(KeyConfig { workspace: Some(tenant.workspace.to_owned()), ..plain_key(tenant.key, secret) });
    }
    let mesh = MeshConfig {
        overrides: Vec::new(),
        revision: 1,
        providers,
        models,
        endpoints,
        organisations,
        workspaces,
        keys,
        keys_pepper: None,
        presets: Vec::new(),
        policies: Policies::default(),
        issuers: Vec::new(),
        role_bindings: Vec::new(),
        defaults: Defaults {
            model: Some(DEFAULT_MODEL.to_owned()),
            rules: Rules { store_responses: Some(true), ..Rules::default() },
            ..Defaults::default()
        },
        settings: Settings::default(),
    };
    let services = Services { routes: control::routes(&simulated, |_, _| {}), ..Services::default() };
    let edge = Edge::start(edge_config(args, &certificates), mesh, services).await.map_err(with_advice)?;

    let addresses = Addresses::of(&edge, args);
    let recording = Tasks::new();
    let (_console, link) = console::start(&edge, addresses.http, args.console, &recording)?;
    let traffic = (args.traffic > 0.0).then(|| traffic::Traffic::start(addresses.http, demo_key.expose(), tenant_keys, args.traffic));
    screen::welcome(&Welcome {
        http: &format!("http://{}", addresses.http),
        https: &format!("https://{}", addresses.https),
        ops: &format!("http://{}", addresses.ops),
        console: &link,
        key: key.expose(),
        ca: &certificates.ca_cert_path,
        real: &announced,
        model: DEFAULT_MODEL,
    })?;
    if let Some(path) = &args.ready_file {
        addresses.write_ready(path, (key.expose(), &link), &certificates.ca_cert_path, &simulated)?;
    }
    let (began, mut story) = (Instant::now(), EventLog::default());
    let mut ticks = tokio::time::interval(TICK);
    loop {
        // Losing a branch is safe: signals stay pending, and a lost tick comes again.
        tokio::select! {
            _ = stops.next() => break,
            _ = ticks.tick() => {
                let pulse = EdgeSample::of(edge.registry());
                let down = simulated.iter().filter(|simulated| simulated.handle.is_down());
                let lines = story.go_on(began.elapsed(), &pulse, down.map(|simulated| simulated.vendor.slug.to_owned()).collect());
                board.show(lines, &pulse)?;
            }
        }
    }
    if let Some(traffic) = traffic {
        traffic.stop().await;
    }
    // A second signal ends the process at once.
    tokio::select! {
        _ = edge.shutdown() => Ok(ExitCode::SUCCESS),
        _ = stops.next() => Ok(ExitCode::FAILURE),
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

    fn write_ready(&self, path: &Path, (key, console): (&str, &str), ca: &Path, simulated: &[Simulated]) -> anyhow::Result<()> {
        let sims: Vec<_> = simulated
            .iter()
            .map(|simulated| {
                serde_json::json!({
                    "provider": simulated.vendor.slug,
                    "dialect": simulated.vendor.dialect.as_str(),
                    "control": format!("http://{}/sims/{}", self.ops, simulated.vendor.slug),
                })
            })
            .collect();
        let ready = serde_json::json!({
            "http": format!("http://{}", self.http),
            "https": format!("https://localhost:{}", self.https.port()),
            "ops": format!("http://{}", self.ops),
            "console": console,
            "key": key,
            "ca": ca,
            "models": fleet::slugs().take(3).map(|slug| serde_json::json!({ "slug": slug })).collect::<Vec<_>>(),
            "sims": sims,
        });
        write_ready(path, &ready)
    }
}

fn write_ready(path: &Path, ready: &serde_json::Value) -> anyhow::Result<()> {
    // A reader that waits for the file must never see half of it.
    let partial = path.with_extension("partial");
    std::fs::write(&partial, ready.to_string()).with_context(|| format!("write {}", partial.display()))?;
    std::fs::rename(&partial, path).with_context(|| format!("write {}", path.display()))
}

fn edge_config(args: &DevArgs, certificates: &DevCertificates) -> EdgeConfig {
    let files = CertificateFiles { cert: certificates.cert_path.clone(), key: certificates.key_path.clone() };
    let tls = ListenerTls { certificates: vec![files], client_ca: None, tls12: true, reload_every: Duration::from_secs(30) };
    EdgeConfig {
        listeners: vec![
            ListenerConfig { name: "http".to_owned(), address: args.http, tls: None },
            ListenerConfig { name: "https".to_owned(), address: args.https, tls: Some(tls) },
        ],
        operations: Some(tidegate_admin::operations::OpsAddress::Set(args.ops)),
        admin_tokens: Vec::new(),
        workers: WorkerConfig { threads: 0, model: RuntimeModel::PerCore },
        limits: Limits { drain: Duration::from_secs(15), ..Limits::default() },
        access_log: AccessLogConfig::Off,
        region: REGION.to_owned(),
        control: None,
        generations_kept: 10_000,
        generations_ttl: Duration::from_secs(3600),
        // Sums are kept in memory only: they are gone when the process ends.
        ledger: LedgerConfig::default(),
        quota: QuotaConfig::default(),
        storage: StorageConfig::default(),
    }
}

/// Warnings only, unless asked otherwise: the screen belongs to the person in front of it.
fn log_config(global: &Global) -> LogConfig {
    let format = global.log_format.unwrap_or_default();
    LogConfig { format, filter: global.log_level.clone().unwrap_or_else(|| "warn".to_owned()) }
}

/// A busy port is the most usual reason not to start; say what to do about it.
fn with_advice(error: tidegate_edge::StartError) -> anyhow::Error {
    match error {
        tidegate_edge::StartError::Bind(error) => anyhow::anyhow!(
            "{error}\n\nIs another `tidegate dev` running? Stop it, or choose other addresses:\n  \
             {} dev --http 127.0.0.1:0 --https 127.0.0.1:0 --ops 127.0.0.1:0",
            program()
        ),
        error => error.into(),
    }
}

/// The key of the last start, or a new one.
fn stored_key(data: &Path) -> anyhow::Result<ApiKey> {
    let path = data.join("key");
    match std::fs::read_to_string(&path) {
        Ok(text) => match ApiKey::parse(text.trim()) {
            Ok(key) => return Ok(key),
            Err(error) => tracing::warn!(path = %path.display(), %error, "the stored key is not usable; a new one takes its place"),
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

fn key_config(key: &ApiKey) -> KeyConfig {
    // Limits that a loop in a shell can reach, but no demonstration.
    let limits = vec![
        Limit::new(Scope::Key, Dimension::RequestsPerMinute, DEV_REQUESTS_PER_MINUTE),
        Limit { warn_at: Some(80), ..Limit::new(Scope::Key, Dimension::Spend(Window::Day), DEV_DOLLARS_PER_DAY * 1_000_000) },
    ];
    KeyConfig { raw_errors: true, limits, ..KeyConfig::new("dev", tidegate_edge::auth::digest(key.expose(), None)) }
}

const REGION: &str = "local";
/// The model for requests that name none, and for the examples.
const DEFAULT_MODEL: &str = "tidal/harbor";
/// What the key of `dev` may do per minute: more than a demonstration takes.
const DEV_REQUESTS_PER_MINUTE: u64 = 12_000;
/// US dollars that the key of `dev` may spend per day; nobody pays them.
const DEV_DOLLARS_PER_DAY: u64 = 25;
/// Where the simulated providers in this process listen: any free port.
const LOCAL: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
/// Threads for the simulated providers, the operations port and the screen. Requests run on the edge's own workers.
const BACKGROUND_THREADS: usize = 2;
/// Time between two updates of the screen.
const TICK: Duration = Duration::from_millis(250);
/// Most demo requests per second. Whoever wants load uses the load test.
const MOST_TRAFFIC: f64 = 100.0;
