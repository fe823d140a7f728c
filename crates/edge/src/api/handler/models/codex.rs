//! The model list that Codex adds to its own. Tried with 0.177.

use serde_json::{Value, json};
use tidegate_routing::{ModalitySet, ParameterSet};
use tidegate_wire::Task;

use super::{Shown, display_name, max_input};
use crate::active_config::state::RoutingState;

/// An entry replaces all that Codex knows of a model, so OpenAI's have none.
pub(super) fn list(state: &RoutingState, served: &[Shown<'_>]) -> Value {
    let others = served.iter().filter(|shown| shown.model.task == Task::Converse && !shown.model.slug.starts_with("openai/"));
    json!({ "models": others.filter_map(|shown| entry(state, *shown)).collect::<Vec<_>>() })
}

fn entry(state: &RoutingState, Shown { index, model, name }: Shown<'_>) -> Option<Value> {
    let endpoints = || state.snapshot.endpoints_of(index).iter().map(|endpoint| state.endpoint(*endpoint));
    let takes = |name| ParameterSet::from_name(name).is_some_and(|wanted| endpoints().any(|endpoint| endpoint.parameters.contains(wanted)));
    let efforts: &[&str] = if takes("reasoning") { &["low", "medium", "high"] } else { &[] };
    let inputs: &[&str] =
        if endpoints().any(|endpoint| endpoint.inputs.contains(ModalitySet::IMAGE)) { &["text", "image"] } else { &["text"] };
    takes("tools").then(|| {
        json!({
            "slug": name,
            "display_name": display_name(model, name),
            "description": model.config.description,
            "context_window": max_input(state, index),
            "input_modalities": inputs,
            "supported_reasoning_levels": efforts.iter().map(|effort| json!({ "effort": effort, "description": "" })).collect::<Vec<_>>(),
            "supports_reasoning_summaries": !efforts.is_empty(),
            "base_instructions": INSTRUCTIONS,
            "apply_patch_tool_type": "freeform",
            "shell_type": "default",
            "visibility": "list",
            "priority": 99,
            "supported_in_api": true,
            "support_verbosity": false,
            "supports_parallel_tool_calls": true,
            "truncation_policy": { "mode": "bytes", "limit": 10_000 },
            "experimental_supported_tools": [],
        })
    })
}

/// Codex rejects an entry without them.
const INSTRUCTIONS: &str = "You are a coding agent in the user's terminal. Work with your tools until the task is done. Read code before you change it, \
    follow the project's conventions and its AGENTS.md files, and edit with apply_patch. Change only what the task needs, and keep the user's own \
    changes. Do not commit or run destructive commands unless you are asked to. Test your work where you can. End with a short report of what you \
    changed and what you could not check.";
