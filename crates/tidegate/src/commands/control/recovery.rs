//! `tidegate control recover` and `rejoin`.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::bail;
use clap::Args;
use http::Method;
use tidegate_admin::api::requests::{Recover, Rejoin};
use tidegate_admin::api::{ClusterStatus, NodeStatus, Recovery, Rejoined};

use super::cluster::done;
use crate::admin_client::{AdminClient, ControlPlane, Reason};
use crate::commands::apply::confirmed;
use crate::output::{Output, moment};

/// `tidegate control recover`.
#[derive(Debug, Args)]
#[command(after_help = "\
Use it when a majority of voters is lost for good. It refuses while the target node reaches a quorum. Address one node, not a load balancer.

Example:
  tidegate control recover --cluster-id mesh-2
  tidegate control rejoin")]
pub(crate) struct RecoverArgs {
    /// Name of the new cluster.
    #[arg(long, value_name = "NAME")]
    cluster_id: String,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    reason: Reason,
    #[command(flatten)]
    plane: ControlPlane,
}

/// `tidegate control rejoin`.
#[derive(Debug, Args)]
#[command(after_help = "\
Send it to a node of the new cluster, and again when further nodes return. Each moves its old data to `previous` in its data directory.

Example:
  tidegate control rejoin --yes")]
pub(crate) struct RejoinArgs {
    /// Also take the nodes of another recovery of the same cluster. The changes that were made there are lost.
    #[arg(long)]
    discard_other_recovery: bool,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    reason: Reason,
    #[command(flatten)]
    plane: ControlPlane,
}

#[derive(Debug, Args)]
struct Consent {
    /// Only show what would happen.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    yes: bool,
}

impl Consent {
    /// False for a dry run.
    fn is_given(&self, output: &mut Output) -> anyhow::Result<bool> {
        if !self.dry_run && !self.yes && !confirmed(output)? {
            bail!("nothing was changed");
        }
        Ok(!self.dry_run)
    }
}

pub(super) fn recover(RecoverArgs { cluster_id, consent, reason, plane }: &RecoverArgs, output: &mut Output) -> anyhow::Result<()> {
    let client = AdminClient::new(plane)?;
    let request = |confirm: bool| {
        let body = Recover { cluster_id: cluster_id.clone(), confirm, reason: reason.or("tidegate control recover") };
        client.send_json::<Recovery>(Method::POST, "/cluster/recover", &body)
    };
    let plan = request(false)?;
    let Recovery { predecessor, unreachable_nodes, revision, known_until_ms, .. } = &plan.body;
    output.note(format_args!("cluster {predecessor} has no quorum; no response from {}", unreachable_nodes.join(", ")));
    output.note(format_args!(
        "{cluster_id} will replace it, with all that this node knows: revision {revision}, as of {}.\nLater changes are lost: an API key \
         that was revoked since then is valid again. If the other nodes are only cut off, wait for them instead.",
        moment(known_until_ms / 1_000)
    ));
    if !consent.is_given(output)? {
        done(output, plane, &plan, |_| "nothing was changed".to_owned());
        return Ok(());
    }
    let response = request(true)?;
    wait_until("the node leads the new cluster", output, || {
        client.get::<NodeStatus>("/status").is_ok_and(|status| status.raft.cluster_id == *cluster_id && status.raft.is_leader())
    })?;
    done(output, plane, &response, |_| format!("cluster {cluster_id} has replaced {predecessor}; now run `tidegate control rejoin`"));
    Ok(())
}

pub(super) fn rejoin(args: &RejoinArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let client = AdminClient::new(&args.plane)?;
    let request = |confirm: bool| {
        let reason = args.reason.or("tidegate control rejoin");
        let body = Rejoin { confirm, discard_other_recovery: args.discard_other_recovery, reason };
        client.send_json::<Rejoined>(Method::POST, "/cluster/rejoin", &body)
    };
    let plan = request(false)?;
    let Rejoined { nodes, absent, edges_of } = &plan.body;
    for cluster in edges_of {
        output.note(format_args!("the edges of cluster {cluster} will follow this one"));
    }
    for node in nodes {
        output.note(format_args!("{} will leave cluster {}; changes that only that cluster has are lost", node.name, node.cluster_id));
    }
    if !absent.is_empty() {
        output.note(format_args!("not found: {}. Run this again if they return with their data", absent.join(", ")));
    }
    if (nodes.is_empty() && edges_of.is_empty()) || !args.consent.is_given(output)? {
        done(output, &args.plane, &plan, |_| "nothing was changed".to_owned());
        return Ok(ExitCode::SUCCESS);
    }
    let response = request(true)?;
    let Rejoined { nodes, .. } = &response.body;
    let mut joining = Vec::new();
    for node in nodes {
        match &node.error {
            Some(error) => output.bad("error", format_args!("{}: {error}", node.name)),
            None => joining.push(&*node.name),
        }
    }
    wait_until("the nodes are members", output, || {
        let cluster = client.get::<ClusterStatus>("/cluster").unwrap_or_default();
        joining.iter().all(|name| cluster.members.iter().any(|member| member.name == *name))
    })?;
    done(output, &args.plane, &response, |_| format!("{} of {} nodes have rejoined", joining.len(), nodes.len()));
    Ok(if joining.len() == nodes.len() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn wait_until(what: &str, output: &mut Output, holds: impl Fn() -> bool) -> anyhow::Result<()> {
    output.note(format_args!("waiting until {what}"));
    let began = Instant::now();
    while !holds() {
        if began.elapsed() > TIMEOUT {
            bail!("timed out waiting until {what}. The work goes on: see `tidegate control status` and the nodes' logs");
        }
        std::thread::sleep(POLL);
    }
    Ok(())
}

const TIMEOUT: Duration = Duration::from_secs(300);
const POLL: Duration = Duration::from_millis(250);
