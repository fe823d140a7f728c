//! `tidegate console`: makes a sign-in link.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use clap::{Subcommand, ValueHint};
use tidegate_config::{Environment, Secrets};
use tidegate_console::PublicUrl;
use tidegate_runtime::Clock;

use super::{BAD_CONFIG, show_problems};
use crate::data_dir::{DataDir, Secret};
use crate::output::Output;

/// `tidegate console …`.
#[derive(Debug, Subcommand)]
pub(crate) enum ConsoleCommand {
    /// Print a link that signs in to the console with all roles. It works once, for 10 minutes.
    #[command(after_help = "\
Run it where the server or node runs: it needs the session key. The sign-in is in the audit log.

Examples:
  tidegate console link
  tidegate console link --config control.yaml
  kubectl exec tidegate-control-0 -- /tidegate console link")]
    Link {
        /// The configuration of a control node or a standalone edge.
        #[arg(long, short, value_name = "FILE", env = "TIDEGATE_CONTROL_CONFIG", value_hint = ValueHint::FilePath)]
        config: Option<PathBuf>,
        /// The data directory of a running `tidegate serve`. Default: `~/.local/share/tidegate/serve` or `/var/lib/tidegate`.
        #[arg(long, value_name = "DIR", env = "TIDEGATE_DATA_DIR", value_hint = ValueHint::DirPath)]
        data_dir: Option<PathBuf>,
        /// Seconds to wait for a server that is starting.
        #[arg(long, value_name = "SECONDS", default_value_t = 10, env = "TIDEGATE_TIMEOUT")]
        timeout: u64,
    },
}

pub(super) fn run(ConsoleCommand::Link { config, data_dir, timeout }: &ConsoleCommand, output: &mut Output) -> anyhow::Result<ExitCode> {
    if let Some(path) = config {
        return of_file(path, output);
    }
    let server = DataDir::wait_for_server(data_dir.as_deref(), Duration::from_secs(*timeout))?;
    let server =
        server.context("no running `tidegate serve` was found; name its `--data-dir`, or the `--config` of a control node or an edge")?;
    let url = PublicUrl::parse(&server.addresses.console).map_err(anyhow::Error::msg)?;
    let session_key = server.directory.secret(Secret::SessionKey)?;
    output.line(tidegate_console::sign_in_link(&url, &session_key, Clock::start().unix_millis(), VALID_FOR));
    Ok(ExitCode::SUCCESS)
}

fn of_file(path: &Path, output: &mut Output) -> anyhow::Result<ExitCode> {
    let environment = Environment::of_process();
    let (console, report) = if tidegate_config::is_control(path) {
        let (node, report) = crate::config_file::load_control(path, &environment, Secrets::Required);
        (node.map(|node| node.console), report)
    } else {
        let (edge, report) = crate::config_file::load(path, &environment, Secrets::Required);
        (edge.map(|edge| edge.process.console), report)
    };
    let Some(console) = console else {
        show_problems(&report, output);
        return Ok(ExitCode::from(BAD_CONFIG));
    };
    let console = console.with_context(|| format!("{} has no `console` section; `docs/guides/console.md` shows one", path.display()))?;
    output.line(tidegate_console::sign_in_link(&console.url, &console.session_key, Clock::start().unix_millis(), VALID_FOR));
    Ok(ExitCode::SUCCESS)
}

const VALID_FOR: Duration = Duration::from_secs(600);
