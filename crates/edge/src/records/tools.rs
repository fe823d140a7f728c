//! The tools that MCP servers have listed through this edge, and how often each was called.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tidegate_admin::read::{ToolName, ToolUse};

#[derive(Default)]
pub(crate) struct Tools(Mutex<BTreeMap<ToolName, ToolUse>>);

impl Tools {
    /// `tool` is a name that the server has chosen.
    pub(crate) fn note(&self, server: &str, tool: &str, used: ToolUse) {
        let name = ToolName { server: server.to_owned(), tool: format!("{tool:.128}") };
        let mut all = self.0.lock();
        if all.len() < MOST || all.contains_key(&name) {
            let known = all.entry(name).or_default();
            *known = ToolUse { calls: known.calls + used.calls, changed_at: known.changed_at.max(used.changed_at) };
        }
    }

    pub(crate) fn all(&self) -> Vec<(ToolName, ToolUse)> {
        self.0.lock().clone().into_iter().collect()
    }
}

/// At most 3 MB.
const MOST: usize = 5_000;
