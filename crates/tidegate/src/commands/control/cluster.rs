//! Cluster membership: the subcommands of `tidegate control` that call a running node.

use std::fmt::Display;
use std::process::ExitCode;

use http::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tidegate_admin::api::requests::{Init, Join, MemberId, RemoveRegion, Replace, Transfer};
use tidegate_admin::api::{
    ClusterStatus, MayFail, Member, MemberChanged, Membership, NodeStatus, RaftStatus, Received, RegionLink, RegionRemoved,
};

use super::{ControlCommand, backup, finalize, recovery};
use crate::admin_client::{AdminClient, ControlPlane};
use crate::output::{Output, or_dash, table};

pub(super) fn run(command: &ControlCommand, output: &mut Output) -> anyhow::Result<ExitCode> {
    match command {
        ControlCommand::Init { cluster_id, reason, plane } => {
            let body = Init { cluster_id: cluster_id.clone(), reason: reason.or("tidegate control init") };
            let response = post::<Membership>(plane, "init", &body)?;
            done(output, plane, &response, |response| format!("cluster {cluster_id} has node {} as its first voter", response.node_id));
        }
        ControlCommand::Join { peer, reason, plane } => {
            let response = post::<Membership>(plane, "join", &Join { peers: peer.clone(), reason: reason.or("tidegate control join") })?;
            done(output, plane, &response, |response| format!("node {} of cluster {}", response.node_id, response.cluster_id));
        }
        ControlCommand::Status { plane } => return status(plane, output),
        ControlCommand::Finalize(args) => return finalize::run(args, output),
        ControlCommand::TransferLeader { to, reason, plane } => {
            let response = post::<MemberChanged>(
                plane,
                "transfer-leader",
                &Transfer { to: *to, reason: reason.or("tidegate control transfer-leader") },
            )?;
            done(output, plane, &response, |response| format!("node {} leads", response.node_id));
            expect_leader(*to, response.node_id)?;
        }
        ControlCommand::Promote { id, reason, plane } => {
            let response = post::<MemberChanged>(plane, "promote", &MemberId { id: *id, reason: reason.or("tidegate control promote") })?;
            done(output, plane, &response, |_| format!("node {id} is a voter"));
        }
        ControlCommand::Remove { id, reason, plane } => {
            let response = post::<MemberChanged>(plane, "remove", &MemberId { id: *id, reason: reason.or("tidegate control remove") })?;
            done(output, plane, &response, |_| format!("node {id} is no member any more; stop its process"));
        }
        ControlCommand::Replace { old, new, reason, plane } => {
            let body = Replace { old: *old, new: *new, reason: reason.or("tidegate control replace") };
            let response = post::<MemberChanged>(plane, "replace", &body)?;
            done(output, plane, &response, |_| format!("node {new} votes in the place of node {old}; stop the process of {old}"));
        }
        ControlCommand::Audit { limit, back_to, days, plane } => return super::audit::run(*limit, back_to.as_deref(), days, plane, output),
        ControlCommand::RemoveRegion { region, reason, plane } => {
            let response = post::<RegionRemoved>(
                plane,
                "remove-region",
                &RemoveRegion { region: region.clone(), reason: reason.or("tidegate control remove-region") },
            )?;
            let nodes = &response.nodes;
            done(output, plane, &response, |_| format!("removed region {region} and its {} control nodes; uninstall it now", nodes.len()));
        }
        ControlCommand::Backup(args) => backup::create(args, output)?,
        ControlCommand::FetchBackup(args) => backup::fetch(args, output)?,
        ControlCommand::Restore(args) => backup::restore(args, output)?,
        ControlCommand::Recover(args) => recovery::recover(args, output)?,
        ControlCommand::Rejoin(args) => return recovery::rejoin(args, output),
    }
    Ok(ExitCode::SUCCESS)
}

/// A transfer starts an election, which another voter can win.
fn expect_leader(wanted: Option<u64>, elected: u64) -> anyhow::Result<()> {
    match wanted {
        Some(wanted) if wanted != elected => {
            anyhow::bail!(
                "node {elected} won the election instead of node {wanted}: check it with `tidegate control status`, and try again"
            )
        }
        Some(_) | None => Ok(()),
    }
}

fn post<T: DeserializeOwned>(plane: &ControlPlane, what: &str, body: &(impl Serialize + Default)) -> anyhow::Result<Received<T>> {
    AdminClient::new(plane)?.send_json(Method::POST, &format!("/cluster/{what}"), body)
}

pub(super) fn done<T: Display>(output: &mut Output, plane: &ControlPlane, response: &T, text: impl Fn(&T) -> String) {
    if plane.json {
        output.line(response);
    } else {
        output.line(text(response));
    }
}

fn status(plane: &ControlPlane, output: &mut Output) -> anyhow::Result<ExitCode> {
    let client = AdminClient::new(plane)?;
    let node = client.get::<NodeStatus>("/status")?;
    let cluster = client.get::<ClusterStatus>("/cluster?disks=true&check=true")?;
    let problems = cluster.problems(&node);
    if plane.json {
        output.line(json!({ "node": node, "cluster": cluster, "problems": problems }));
    } else {
        print_status(&node, &cluster, output);
        if let Some(MayFail { nodes, regions }) = cluster.may_fail() {
            let plural = |count| if count == 1 { "" } else { "s" };
            output.line(format_args!("may still fail: {nodes} control node{}, or {regions} region{}", plural(nodes), plural(regions)));
        }
        problems.iter().for_each(|problem| output.note(problem));
        cluster.warnings().iter().for_each(|warning| output.note(format_args!("warning: {warning}")));
    }
    Ok(if problems.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn print_status(node: &NodeStatus, cluster: &ClusterStatus, output: &mut Output) {
    let RaftStatus { cluster_id, node_id, role, term, applied, .. } = &node.raft;
    let role = role.as_str();
    if *node_id == 0 {
        output.line("this node belongs to no cluster: `tidegate control init --cluster-id NAME`, or `tidegate control join`");
        return;
    }
    if node.raft.is_removed() {
        output.line(format_args!("node {node_id} was removed from cluster {cluster_id}: ask another control node for its members"));
        output.line("stop the process of this one, or let it in again: `tidegate control join`");
        return;
    }
    output.line(format_args!("cluster {cluster_id}, node {node_id} ({role}), term {term}, revision {}, applied {applied}", node.revision));
    let rows = cluster.members.iter().cloned().map(
        |Member { id, name, region, leader, voter, lag, address, admin_address, build, responds, .. }| {
            let role = match (leader, voter) {
                // Without a quorum, Raft still names the last leader.
                (true, _) if responds == Some(false) => "voter",
                (true, _) => "leader",
                (false, true) => "voter",
                (false, false) => "learner",
            };
            vec![id.to_string(), name, region, role.to_owned(), or_dash(lag), address, or_dash(admin_address), or_dash(build)]
        },
    );
    output.text(table(&["ID", "NAME", "REGION", "ROLE", "LAG", "RAFT", "ADMIN", "VERSION"], rows));
    if !cluster.links.is_empty() {
        let row = |link: &RegionLink| {
            let round_trip = link.round_trip_ms.map(|millis| format!("{millis:.0} ms"));
            vec![link.name(), link.state.as_str().to_owned(), or_dash(round_trip), or_dash(link.via.as_ref())]
        };
        output.text(table(&["LINK", "STATE", "ROUND TRIP", "VIA"], cluster.links.iter().map(row)));
    }
    if let Some(reminder) = node.feature_level.reminder() {
        output.line(reminder);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_fails_only_if_another_node_than_the_named_one_leads() {
        assert!(expect_leader(Some(2), 2).is_ok());
        assert!(expect_leader(None, 3).is_ok());
        assert!(expect_leader(Some(2), 3).is_err());
    }
}
