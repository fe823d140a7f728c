//! `tidegate edges --wait`: waits until every edge routes by the newest configuration. `helm test` runs it.

use std::time::{Duration, Instant};

use anyhow::bail;
use serde_json::Value;

use crate::admin_client::AdminClient;
use crate::output::Output;

/// Fails if the rollout of `revision`, or one that runs meanwhile, is reverted.
pub(super) fn wait(client: &AdminClient, mut revision: Option<u64>, timeout: Duration, output: &mut Output) -> anyhow::Result<()> {
    let began = Instant::now();
    let mut index = None;
    let mut shown = String::new();
    loop {
        let rollouts = client.get("/rollouts")?;
        if let Some(reverted) = items(&rollouts["rollouts"]).find(|one| one["stage"] == "reverted" && one["revision"].as_u64() == revision)
        {
            let revision = &reverted["revision"];
            let note = text(&reverted["note"]);
            bail!("revision {revision} was reverted: {note}; correct the cause, and apply the configuration again");
        }
        let pending = if let Some(running) = rollouts["running"].as_u64() {
            revision = Some(running);
            index = None;
            vec![format!("revision {running} is being rolled out")]
        } else {
            let edges = client.get("/edges")?;
            // The end of a rollout is a later entry of the log than its revision.
            lacking(&edges, *index.get_or_insert(edges["applied"].as_u64().max(rollouts["revision"].as_u64()).unwrap_or_default()))
        };
        let Some(first) = pending.first() else { return Ok(()) };
        if began.elapsed() >= timeout {
            bail!("not every edge has the configuration after {} s:\n{}", timeout.as_secs(), pending.join("\n"));
        }
        if *first != shown {
            output.note(format_args!("waiting: {first}"));
            shown.clone_from(first);
        }
        std::thread::sleep(POLL);
    }
}

/// Why not all edges are known to route by `index`.
fn lacking(edges: &Value, index: u64) -> Vec<String> {
    let behind = items(&edges["edges"]).filter_map(|edge| match &edge["refused"]["reason"] {
        Value::Null if edge["applied"].as_u64() >= Some(index) => None,
        Value::Null => Some(format!("edge {} is behind", text(&edge["name"]))),
        reason => Some(format!("edge {} rejects it: {}", text(&edge["name"]), text(reason))),
    });
    let unknown = items(&edges["unreachable_nodes"]).map(|node| format!("control node {} does not report its edges", text(node)));
    behind.chain(unknown).collect()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

const POLL: Duration = Duration::from_millis(250);
