//! What guardrails, classes and MCP servers have done since the edges started.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The counters of one edge, or of several together.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activity {
    /// The number of distinct values that were found.
    pub findings: Vec<(FindingKind, u64)>,
    /// As in `tidegate_edge_policy_events_total`.
    pub events: Vec<(PolicyEvent, u64)>,
    /// The tools that MCP servers have listed.
    pub tools: Vec<(ToolName, ToolUse)>,
    /// The number of edges that responded.
    pub edges: u32,
    /// Edges and control nodes that did not respond.
    pub missing: Vec<String>,
}

/// What a guardrail has found, and what it did.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FindingKind {
    /// Its name.
    pub guardrail: String,
    /// The detector or pattern.
    pub detector: String,
    /// `report`, `mask` or `block`.
    pub action: String,
    /// `request` or `response`.
    pub direction: String,
}

/// What a policy did.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PolicyEvent {
    /// Such as `class`.
    pub feature: String,
    /// Such as the name of the class.
    pub name: String,
    /// Such as the model that it chose.
    pub result: String,
}

/// A tool of an MCP server.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ToolName {
    /// The slug of the server.
    pub server: String,
    /// The server's own name of the tool.
    pub tool: String,
}

/// What is known of a tool.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ToolUse {
    /// The number of calls.
    pub calls: u64,
    /// When its definition last changed, in Unix seconds.
    pub changed_at: Option<u64>,
}

impl Activity {
    /// Adds up the counters of several edges.
    pub fn merge(all: Vec<Activity>) -> Activity {
        let mut findings = BTreeMap::new();
        let mut events = BTreeMap::new();
        let mut tools = BTreeMap::<_, ToolUse>::new();
        let edges = all.iter().map(|one| one.edges).sum();
        for one in all {
            one.findings.into_iter().for_each(|(kind, count)| *findings.entry(kind).or_default() += count);
            one.events.into_iter().for_each(|(event, count)| *events.entry(event).or_default() += count);
            for (name, used) in one.tools {
                let sum = tools.entry(name).or_default();
                *sum = ToolUse { calls: sum.calls + used.calls, changed_at: sum.changed_at.max(used.changed_at) };
            }
        }
        let findings = Vec::from_iter(findings);
        let events = Vec::from_iter(events);
        let tools = Vec::from_iter(tools);
        Activity { findings, events, tools, edges, missing: Vec::new() }
    }
}
