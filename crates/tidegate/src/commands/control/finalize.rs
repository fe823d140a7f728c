//! `tidegate control finalize`.

use std::process::ExitCode;

use clap::Args;
use http::Method;
use tidegate_admin::api::Finalized;
use tidegate_admin::api::requests::Finalize;

use crate::admin_client::{AdminClient, ControlPlane, Reason};
use crate::commands::apply::confirmed;
use crate::output::Output;

/// `tidegate control finalize`.
#[derive(Debug, Args)]
#[command(after_help = "\
Until an upgrade is finalized, the cluster stores only what the previous version can read, so you can roll back. Upgrade every control node and
edge first; this command names those that are older or do not answer.

Examples:
  tidegate control finalize --dry-run
  tidegate control finalize --yes --reason 'no problems in a week'")]
pub(crate) struct FinalizeArgs {
    /// Feature level to raise the cluster to. Default: the highest that the control node supports.
    #[arg(long, value_name = "LEVEL")]
    level: Option<u32>,
    /// Only check that every control node and edge supports the level.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    reason: Reason,
    #[command(flatten)]
    plane: ControlPlane,
}

pub(super) fn run(args: &FinalizeArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let client = AdminClient::new(&args.plane)?;
    let request = |level: Option<u32>, dry_run: bool| {
        let body = Finalize { level, dry_run, reason: args.reason.or("tidegate control finalize") };
        client.send_json::<Finalized>(Method::POST, "/cluster/finalize", &body)
    };
    let mut response = request(args.level, true)?;
    let Finalized { from, to, .. } = response.body;
    let summary = if from == to {
        format!("the cluster is at feature level {to} already")
    } else if args.dry_run {
        format!("every control node and connected edge supports feature level {to}; the cluster is at level {from}")
    } else {
        output.note(format_args!("feature level {from} -> {to}: after this, versions below level {to} cannot run in this cluster"));
        if !args.yes && !confirmed(output)? {
            output.note("nothing was changed");
            return Ok(ExitCode::FAILURE);
        }
        response = request(Some(to), false)?;
        format!("the cluster is at feature level {to}")
    };
    output.line(if args.plane.json { response.to_string() } else { summary });
    Ok(ExitCode::SUCCESS)
}
