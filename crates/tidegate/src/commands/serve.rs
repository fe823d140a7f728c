//! `tidegate serve`: a control node, an edge and the console in one process, on one data directory.
//!
//! | module | job |
//! |---|---|
//! | `settings` | generates the secrets, and reads the settings from defaults, file and flags |
//! | `server` | starts and stops the parts; `tidegate dev` uses it too |
//! | `control_plane` | the embedded control node: bootstrap and restore |
//! | `console` | the console's address and certificate |
//! | `config_file` | applies the resources of `--config`, at the start and when the file changes |
//! | `backups`, `empty_start` | scheduled backups; a start without the data that was expected |

mod backups;
mod config_file;
mod console;
mod control_plane;
mod empty_start;
mod migration;
pub(super) mod server;
pub(super) mod settings;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::{Args, ValueHint};
use serde_json::{Value, json};
use tidegate_config::Environment;
use tidegate_runtime::logging;
use tidegate_runtime::signals::StopSignals;
use tidegate_runtime::telemetry::SpanBridge;

use self::control_plane::Restore;
use self::server::{Options, Server};
use self::settings::Setup;
use super::{BAD_CONFIG, edge, program};
use crate::cli::Global;
use crate::data_dir::{DataDir, LockedDataDir, Secret};
use crate::output::Output;

/// `tidegate serve`.
#[derive(Debug, Args)]
#[command(after_help = "\
The first start generates the secrets and prints a link that signs you in to the console. Commands on the same machine, such as
`tidegate keys create`, find the server and its admin token in the data directory.

Examples:
  tidegate serve
  tidegate serve --config tidegate.yaml
  tidegate serve --listen 0.0.0.0:443 --console 0.0.0.0:7204 --tls-cert chain.pem --tls-key key.pem
  tidegate serve --data-dir restored --restore tidegate.backup --sealing-key sealing-key")]
pub(crate) struct ServeArgs {
    /// Directory for secrets, configuration, API keys and usage. Default: `~/.local/share/tidegate/serve`.
    #[arg(long, value_name = "DIR", env = "TIDEGATE_DATA_DIR", value_hint = ValueHint::DirPath)]
    data_dir: Option<PathBuf>,
    /// File to apply, as `tidegate apply` does, at the start and whenever it changes. It may also have the settings of an edge and the console.
    #[arg(long, short, value_name = "FILE", env = "TIDEGATE_CONFIG", value_hint = ValueHint::FilePath)]
    config: Option<PathBuf>,
    /// Let the file take over fields that the console, the API or `tidegate apply` has set to other values.
    #[arg(long, requires = "config")]
    force_conflicts: bool,
    /// Address of the client API, in place of the file's `listeners`, whose TLS it keeps. Default: 127.0.0.1:8080, or 127.0.0.1:8443 with `--tls-cert`.
    #[arg(long, value_name = "ADDRESS", env = "TIDEGATE_LISTEN", help_heading = "Network")]
    listen: Option<SocketAddr>,
    /// Address of the web console. Default: 127.0.0.1:7204, or a free port if that is in use.
    #[arg(long, value_name = "ADDRESS", env = "TIDEGATE_CONSOLE", help_heading = "Network")]
    console: Option<SocketAddr>,
    /// Loopback address of the admin API. Default: 127.0.0.1:7203, or a free port if that is in use.
    #[arg(long, value_name = "ADDRESS", env = "TIDEGATE_ADMIN", help_heading = "Network")]
    admin: Option<SocketAddr>,
    /// Address of the operations port, for metrics and probes. Default: 127.0.0.1:9090.
    #[arg(long, value_name = "ADDRESS", env = "TIDEGATE_OPS", help_heading = "Network")]
    ops: Option<SocketAddr>,
    /// PEM file of the certificate chain, for the API and the console. Renewals are picked up without a restart.
    #[arg(long, value_name = "FILE", env = "TIDEGATE_TLS_CERT", requires = "tls_key", value_hint = ValueHint::FilePath, help_heading = "Network")]
    tls_cert: Option<PathBuf>,
    /// PEM file of the certificate's private key.
    #[arg(long, value_name = "FILE", env = "TIDEGATE_TLS_KEY", requires = "tls_cert", value_hint = ValueHint::FilePath, help_heading = "Network")]
    tls_key: Option<PathBuf>,
    /// URL at which clients reach the API, without `/v1`. It may have a path. Default: the certificate's name, or the address of `--listen`.
    #[arg(long, value_name = "URL", env = "TIDEGATE_PUBLIC_URL", value_hint = ValueHint::Url, help_heading = "Network")]
    public_url: Option<String>,
    /// URL at which browsers reach the console. Default: the API's host name with TLS, or the address of `--console`.
    #[arg(long, value_name = "URL", env = "TIDEGATE_CONSOLE_URL", value_hint = ValueHint::Url, help_heading = "Network")]
    console_url: Option<String>,
    /// Restore a file of `tidegate control backup` into an empty data directory, and serve.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, help_heading = "Restore")]
    restore: Option<PathBuf>,
    /// Your copy of `secrets/sealing-key`, which decrypts the provider credentials of the backup.
    #[arg(long, value_name = "FILE", requires = "restore", value_hint = ValueHint::FilePath, help_heading = "Restore")]
    sealing_key: Option<PathBuf>,
    /// Restore although the sealing key is lost. Every provider credential must then be set again.
    #[arg(long, requires = "restore", conflicts_with = "sealing_key", help_heading = "Restore")]
    without_credentials: bool,
}

/// Runs until a stop signal.
pub(super) fn run(args: &ServeArgs, global: &Global, output: &mut Output) -> anyhow::Result<ExitCode> {
    if let Some(address) = args.admin.filter(|address| !address.ip().is_loopback()) {
        bail!("--admin {address}: the admin API is plain HTTP, so it needs a loopback address; reach it from elsewhere with an SSH tunnel");
    }
    let path = args.data_dir.clone().map_or_else(|| DataDir::of_user("serve"), Ok)?;
    let Some(directory) = LockedDataDir::open(&path, LOCK_TIMEOUT)? else {
        bail!("another `tidegate serve` uses {}; stop it, or choose another directory with --data-dir", path.display());
    };
    let restore =
        args.restore.as_deref().map(|backup| Restore::read(backup, args.sealing_key.as_deref(), args.without_credentials, &directory));
    let restore = restore.transpose()?;
    let Some(setup) = Setup::load(directory, args.config.as_deref(), args.flags(), Environment::of_process(), output)? else {
        return Ok(ExitCode::from(BAD_CONFIG));
    };
    let spans = SpanBridge::default();
    let layer = setup.config.process.telemetry.as_ref().map(|config| spans.layer(config));
    let _log = logging::init_with(&edge::log_config(&setup.config.process.log, global), layer).context("start logging")?;
    crate::open_files::raise(crate::open_files::for_connections(setup.config.edge.limits.connections));
    server::runtime()?.block_on(async {
        let mut stops = StopSignals::install().context("listen for stop signals")?;
        let is_first_start = !setup.directory.has_served();
        let is_console_fixed = args.console.is_some();
        let force_conflicts = args.force_conflicts;
        let options = Options { admin: args.admin, is_console_fixed, force_conflicts, restore, spans, ..Options::default() };
        let mut server = Box::pin(Server::start(setup, options)).await?;
        server.serve().await?;
        welcome(&server, is_first_start, args, output);
        let outcome = server.run_until(&mut stops).await;
        let code = server.stop(&mut stops).await;
        outcome.map(|()| code)
    })
}

impl ServeArgs {
    /// The flags as settings of a configuration file. A null leaves the file's value.
    fn flags(&self) -> Value {
        let tls = self.tls_cert.as_ref().zip(self.tls_key.as_ref());
        let tls =
            tls.map(|(cert, key)| json!({ "certificates": [{ "cert": cert.display().to_string(), "key": key.display().to_string() }] }));
        let address = self.listen.or_else(|| tls.is_some().then(|| SocketAddr::from(([127, 0, 0, 1], 8443))));
        without_nulls(json!({
            "listeners": address.map(|address| json!([without_nulls(json!({ "address": address, "tls": tls }))])),
            "public_url": self.public_url,
            "operations": self.ops.map(|address| json!({ "enabled": true, "address": address })),
            "console": without_nulls(json!({ "listen": self.console, "url": self.console_url, "edge_url": self.public_url })),
        }))
    }
}

fn without_nulls(mut fields: Value) -> Value {
    fields.as_object_mut().into_iter().for_each(|fields| fields.retain(|_, value| !value.is_null()));
    fields
}

/// Says where the server is and what to do next. Only the first start prints a sign-in link, because this output is often kept in a log.
fn welcome(server: &Server, is_first_start: bool, args: &ServeArgs, output: &mut Output) {
    let addresses = server.addresses();
    let directory = server.directory();
    let tidegate = program();
    match &server.problem {
        None => output.line("\n  Tidegate is ready.\n"),
        Some(problem) => output.line(format_args!("\n  Tidegate has started. {problem}\n")),
    }
    output.line(format_args!("  API         {}/v1", addresses.api));
    output.line(format_args!("  Console     {}", addresses.console));
    output.line(format_args!("  Admin API   {}  (with the token in secrets/admin-token)", addresses.admin));
    if let Some(operations) = &addresses.operations {
        output.line(format_args!("  Operations  {operations}  (/metrics /livez /readyz)"));
    }
    output.line(format_args!("  Data        {}\n", directory.path().display()));
    if is_first_start && args.restore.is_none() {
        output.line("  This is a new data directory, without API keys or usage.");
    }
    if is_first_start {
        output.line("  Sign in with this link. It works once, for an hour:\n");
        output.line(format_args!("    {}\n", server.sign_in_link(FIRST_LINK_VALID_FOR)));
        let sealing_key = directory.secret_path(Secret::SealingKey);
        output.line(format_args!("  Keep a copy of {}.", sealing_key.display()));
        output.line("  Backups do not contain this sealing key, and their provider credentials cannot be decrypted without it.\n");
    }
    let mut commands = Vec::new();
    let progress = server.setup_progress();
    for provider in &progress.offered {
        commands.push((format!("providers add {}", provider.slug), format!("{} is set", provider.variable)));
    }
    if progress.offered.is_empty() && !progress.has_provider {
        commands.push(("providers add openai".to_owned(), format!("or another of `{tidegate} providers list --all`")));
    }
    if !progress.has_key {
        commands.push(("keys create --name first".to_owned(), "an API key for your clients".to_owned()));
    }
    commands.push(("console link".to_owned(), "a new sign-in link".to_owned()));
    output.line("  In another terminal:\n");
    if args.data_dir.is_some() {
        let path = directory.path().display().to_string();
        output.line(format_args!("    export TIDEGATE_DATA_DIR='{}'", path.replace('\'', r"'\''")));
    }
    let width = commands.iter().map(|(command, _)| command.len()).max().unwrap_or(0);
    for (command, comment) in commands {
        output.line(format_args!("    {tidegate} {command:width$}  # {comment}"));
    }
    output.line("");
}

/// A process that was killed releases the directory within this time.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);
/// Long enough to find the link in the log of a service.
const FIRST_LINK_VALID_FOR: Duration = Duration::from_secs(3_600);
