//! `tidegate kubernetes wait`: turns the readiness of `reconcile` into an exit code and a reason, for `helm test`.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::bail;
use clap::{Args, ValueHint};

use super::reconcile::REJECTED;
use crate::admin_client::LocalGateway;
use crate::commands::operations;
use crate::output::Output;

/// `tidegate kubernetes wait`.
#[derive(Debug, Args)]
#[command(after_help = "\
Exits with 1 when the configuration is rejected, or is not applied in time.

Example:
  tidegate kubernetes wait --url http://tidegate-declare:9090")]
pub(crate) struct WaitArgs {
    /// Operations port of `tidegate kubernetes reconcile`.
    #[arg(long, default_value = "http://127.0.0.1:9090", value_hint = ValueHint::Url)]
    url: String,
    /// Seconds to wait.
    #[arg(long, value_name = "SECONDS", default_value_t = 240)]
    timeout: u64,
}

pub(super) fn run(args: &WaitArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let began = Instant::now();
    let mut rejected_since = None;
    loop {
        let reason = match operations::get(&LocalGateway::default(), &args.url, "/readyz") {
            Ok((status, text)) if status.is_success() => {
                output.line("the configuration is applied");
                text.lines().skip(1).for_each(|warning| output.note(warning));
                return Ok(ExitCode::SUCCESS);
            }
            Ok((_, text)) => text.trim_start_matches("not ready").trim().to_owned(),
            Err(_) => format!("{} does not respond: does the pod of `tidegate kubernetes reconcile` run?", args.url),
        };
        rejected_since = reason.starts_with(REJECTED).then(|| rejected_since.unwrap_or_else(Instant::now));
        if rejected_since.is_some_and(|since| since.elapsed() >= CONFIRM) || began.elapsed().as_secs() >= args.timeout {
            bail!("{reason}");
        }
        std::thread::sleep(POLL);
    }
}

/// A rejection counts once it has lasted longer than the reconciler needs to notice a Secret that was just corrected.
const CONFIRM: Duration = Duration::from_secs(6);
const POLL: Duration = Duration::from_millis(500);
