//! Checks whether a change took effect on edges that had rejected their previous configuration.

use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use serde_json::Value;

use crate::admin_client::AdminClient;
use crate::output::Output;

/// Names the edges in the `rejecting_edges` of a response.
pub(crate) fn warn(response: &Value, output: &mut Output) {
    for edge in items(&response["rejecting_edges"]) {
        output.note(format_args!("warning: edge {} rejects its configuration: {}", text(&edge["edge"]), text(&edge["reason"])));
    }
}

/// Fails if such an edge rejects the stored change too. The change may be the repair, so this waits until the edges have tried it.
pub(crate) fn check(done: &Value, client: &AdminClient, output: &mut Output) -> anyhow::Result<()> {
    if items(&done["rejecting_edges"]).next().is_none() {
        return Ok(());
    }
    let revision = done["revision"].as_u64();
    let deadline = Instant::now() + LONGEST_WAIT;
    let get = |path| client.get(path).context("the change is stored, but it is not known whether edges accept it");
    loop {
        let edges = get("/edges")?;
        let rejecting: Vec<&Value> = items(&edges["edges"]).filter(|edge| edge["refused"].is_object()).collect();
        if rejecting.is_empty() {
            return Ok(());
        }
        let has_tried = rejecting.iter().any(|edge| edge["refused"]["index"].as_u64() >= revision);
        if has_tried || Instant::now() >= deadline {
            let line = |edge: &&Value| format!("\nedge {}: {}", text(&edge["name"]), text(&edge["refused"]["reason"]));
            let list: String = rejecting.iter().map(line).collect();
            if !has_tried && get("/rollouts")?["running"].as_u64() == revision {
                output.note(format_args!("warning: the rollout has not yet reached these edges, which reject their configuration:{list}"));
                return Ok(());
            }
            bail!("the change is stored, but not in force on edges that reject their configuration (see `tidegate edges`):{list}");
        }
        std::thread::sleep(POLL_EVERY);
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// An edge compiles the largest mesh in a few seconds.
const LONGEST_WAIT: Duration = Duration::from_secs(15);
const POLL_EVERY: Duration = Duration::from_millis(100);
