//! Cluster membership: the subcommands of `tidegate control` that call a running node.

use std::process::ExitCode;

use http::Method;
use serde_json::{Value, json};
use tidegate_admin::cluster::{ClusterCheck, MayFail, RegionRemoved};

use super::{ControlCommand, backup, finalize, recovery};
use crate::admin_client::{AdminClient, ControlPlane, typed};
use crate::output::{Output, table};

pub(super) fn run(command: &ControlCommand, output: &mut Output) -> anyhow::Result<ExitCode> {
    match command {
        ControlCommand::Init { cluster_id, reason, plane } => {
            let body = json!({ "cluster_id": cluster_id, "reason": reason.or("tidegate control init") });
            let response = post(plane, "init", &body)?;
            done(output, plane, &response, |response| format!("cluster {cluster_id} has node {} as its first voter", response["node_id"]));
        }
        ControlCommand::Join { peer, reason, plane } => {
            let response = post(plane, "join", &json!({ "peers": peer, "reason": reason.or("tidegate control join") }))?;
            done(output, plane, &response, |response| {
                format!("node {} of cluster {}", response["node_id"], response["cluster_id"].as_str().unwrap_or_default())
            });
        }
        ControlCommand::Status { plane } => return status(plane, output),
        ControlCommand::Finalize(args) => return finalize::run(args, output),
        ControlCommand::TransferLeader { to, reason, plane } => {
            let response = post(plane, "transfer-leader", &json!({ "to": to, "reason": reason.or("tidegate control transfer-leader") }))?;
            done(output, plane, &response, |response| format!("node {} leads", response["node_id"]));
        }
        ControlCommand::Promote { id, reason, plane } => {
            let response = post(plane, "promote", &json!({ "id": id, "reason": reason.or("tidegate control promote") }))?;
            done(output, plane, &response, |_| format!("node {id} is a voter"));
        }
        ControlCommand::Remove { id, reason, plane } => {
            let response = post(plane, "remove", &json!({ "id": id, "reason": reason.or("tidegate control remove") }))?;
            done(output, plane, &response, |_| format!("node {id} is no member any more; stop its process"));
        }
        ControlCommand::Replace { old, new, reason, plane } => {
            let body = json!({ "old": old, "new": new, "reason": reason.or("tidegate control replace") });
            let response = post(plane, "replace", &body)?;
            done(output, plane, &response, |_| format!("node {new} votes in the place of node {old}; stop the process of {old}"));
        }
        ControlCommand::Audit { limit, since, plane } => return super::audit::run(*limit, since.as_deref(), plane, output),
        ControlCommand::RemoveRegion { region, reason, plane } => {
            let response =
                post(plane, "remove-region", &json!({ "region": region, "reason": reason.or("tidegate control remove-region") }))?;
            let RegionRemoved { nodes } = typed(&response)?;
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

fn post(plane: &ControlPlane, what: &str, body: &Value) -> anyhow::Result<Value> {
    AdminClient::new(plane)?.send_json(Method::POST, &format!("/cluster/{what}"), body)
}

pub(super) fn done(output: &mut Output, plane: &ControlPlane, response: &Value, text: impl Fn(&Value) -> String) {
    if plane.json {
        output.line(response);
    } else {
        output.line(text(response));
    }
}

fn status(plane: &ControlPlane, output: &mut Output) -> anyhow::Result<ExitCode> {
    let client = AdminClient::new(plane)?;
    let node = client.get("/status")?;
    let cluster = client.get("/cluster?disks=true&check=true")?;
    let check = typed::<Option<ClusterCheck>>(&cluster["check"])?.unwrap_or_default();
    let problems = [problems(&node, &cluster), check.problems].concat();
    if plane.json {
        output.line(json!({ "node": node, "cluster": cluster, "problems": problems }));
    } else {
        print_status(&node, &cluster, output);
        if let Some(MayFail { nodes, regions }) = check.may_fail {
            let plural = |count| if count == 1 { "" } else { "s" };
            output.line(format_args!("may still fail: {nodes} control node{}, or {regions} region{}", plural(nodes), plural(regions)));
        }
        problems.iter().for_each(|problem| output.note(problem));
        check.warnings.iter().for_each(|warning| output.note(format_args!("warning: {warning}")));
        let silent = cluster["members"].as_array().into_iter().flatten().filter(|member| member["responds"] == false);
        for name in silent.filter_map(|member| member["name"].as_str()) {
            output.note(format!("warning: control node `{name}` does not respond. Check its process and its disk"));
        }
    }
    Ok(if problems.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// What makes `status` fail.
fn problems(node: &Value, cluster: &Value) -> Vec<String> {
    let own = [("refusing", "rejects commands"), ("fatal", "has stopped"), ("usage_problem", "stores no usage")];
    let own = own.into_iter().filter_map(|(key, what)| Some(format!("{what}: {}", node[key].as_str()?)));
    let others = cluster["members"].as_array().into_iter().flatten().filter(|member| member["id"] != node["node_id"]);
    let full = others.filter(|member| member["disk_full"] == true).filter_map(|member| member["name"].as_str());
    own.chain(full.map(|name| format!("the disk of control node `{name}` is nearly full"))).collect()
}

fn print_status(node: &Value, cluster: &Value, output: &mut Output) {
    let text = |value: &Value, key: &str| match &value[key] {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    if node["node_id"] == 0 {
        output.line("this node belongs to no cluster: `tidegate control init --cluster-id NAME`, or `tidegate control join`");
        return;
    }
    if node["role"] == "removed" {
        let cluster = text(node, "cluster_id");
        let id = &node["node_id"];
        output.line(format_args!("node {id} was removed from cluster {cluster}: ask another control node for its members"));
        output.line("stop the process of this one, or let it in again: `tidegate control join`");
        return;
    }
    output.line(format_args!(
        "cluster {}, node {} ({}), term {}, revision {}, applied {}",
        text(node, "cluster_id"),
        text(node, "node_id"),
        text(node, "role"),
        text(node, "term"),
        text(node, "revision"),
        text(node, "applied"),
    ));
    let rows = cluster["members"].as_array().into_iter().flatten().map(|member| {
        let role = match (member["leader"].as_bool(), member["voter"].as_bool()) {
            (Some(true), _) => "leader",
            (_, Some(true)) => "voter",
            _ => "learner",
        };
        vec![
            text(member, "id"),
            text(member, "name"),
            text(member, "region"),
            role.to_owned(),
            text(member, "lag"),
            text(member, "address"),
            text(member, "admin_address"),
            text(member, "build"),
        ]
    });
    output.text(table(&["ID", "NAME", "REGION", "ROLE", "LAG", "RAFT", "ADMIN", "VERSION"], rows));
    if let Some(reminder) = finalize::reminder(&node["feature_level"]) {
        output.line(reminder);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_on_any_node_and_a_full_usage_store_are_problems() {
        let cluster = |full: Value| json!({ "members": [{ "id": 1, "name": "c1" }, { "id": 2, "name": "c2", "disk_full": full }] });
        let node = json!({ "node_id": 1, "refusing": null });
        assert!(problems(&node, &cluster(false.into())).is_empty() && problems(&node, &cluster(Value::Null)).is_empty());
        assert_eq!(problems(&node, &cluster(true.into())), ["the disk of control node `c2` is nearly full"]);
        let node = json!({ "node_id": 1, "refusing": "the disk is nearly full", "usage_problem": "it is full" });
        assert_eq!(problems(&node, &cluster(false.into())), ["rejects commands: the disk is nearly full", "stores no usage: it is full"]);
    }
}
