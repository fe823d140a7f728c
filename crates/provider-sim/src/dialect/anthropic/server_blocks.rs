//! The blocks that compaction and server tools leave in a message.

use serde_json::{Value, json};

use crate::metered::{Metered, StepKind};

/// The finished blocks. Their ids are made from `number`.
pub(super) fn of(metered: &Metered, number: u64) -> Vec<Value> {
    let call = |id: &str, name: &str, input: Value| json!({"type": "server_tool_use", "id": id, "name": name, "input": input});
    let mut blocks = Vec::new();
    for step in &metered.steps {
        if step.kind == StepKind::Compaction {
            blocks.push(json!({"type": "compaction", "content": step.text}));
        } else {
            let id = format!("srvtoolu_{number:016x}");
            let advice = json!({"type": "advisor_result", "text": step.text});
            blocks.extend([call(&id, "advisor", json!({})), json!({"type": "advisor_tool_result", "tool_use_id": id, "content": advice})]);
        }
    }
    for (index, query) in metered.searches.iter().enumerate() {
        let id = format!("srvtoolu_{number:016x}{index}");
        let page = json!({"type": "web_search_result", "url": "https://example.org/", "title": query, "encrypted_content": "cGFnZQ=="});
        blocks.push(call(&id, "web_search", json!({"query": query})));
        blocks.push(json!({"type": "web_search_tool_result", "tool_use_id": id, "content": [page]}));
    }
    blocks
}

/// A finished block as a stream sends it: its start, and the delta that completes it. Results come whole.
pub(super) fn streamed(block: &Value) -> (Value, Option<Value>) {
    let mut start = block.clone();
    let delta = match block["type"].as_str() {
        Some("compaction") => Some(json!({"type": "compaction_delta", "content": start["content"].take()})),
        Some("server_tool_use") => {
            start["input"] = json!({});
            Some(json!({"type": "input_json_delta", "partial_json": block["input"].to_string()}))
        }
        _ => None,
    };
    (start, delta)
}
