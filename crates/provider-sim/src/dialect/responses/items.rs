//! What a response consists of: reasoning, a message, calls of functions, each with an id of its own.

use serde_json::{Value, json};

use super::{Reply, hosted};
use crate::output::{Call, Finish};
use crate::text;

/// One item of the output.
pub(super) struct Item<'a> {
    pub(super) id: String,
    pub(super) kind: Kind<'a>,
    /// The token limit was reached inside this item.
    cut: bool,
}

pub(super) enum Kind<'a> {
    Reasoning {
        /// Empty unless a summary was asked for.
        summary: &'a [String],
        /// Tokens that nobody gets to read.
        hidden: u32,
        /// What the client gives back in the next turn, if that was asked for.
        sealed: Option<String>,
    },
    Message(&'a [String]),
    Call(&'a Call),
    /// The finished item of a tool that OpenAI runs.
    Hosted(Value),
}

pub(super) fn of<'a>(reply: &Reply<'a>) -> Vec<Item<'a>> {
    let response = reply.response;
    let cut = response.finish == Finish::Length;
    let mut items = Vec::new();
    if !response.reasoning.is_empty() {
        let shown = reply.ask.reasoning_shown;
        let kind = Kind::Reasoning {
            summary: if shown { &response.reasoning } else { &[] },
            hidden: if shown { 0 } else { response.usage.reasoning },
            sealed: reply.ask.reasoning_sealed.then(|| format!("{SEALED}{:016x}", reply.number)),
        };
        items.push(Item { id: format!("rs_{:016x}", reply.number), kind, cut: cut && response.text.is_empty() });
    }
    if let Some(metered) = &response.metered {
        if metered.warming {
            return items;
        }
        let item = |item: Value| Item { id: item["id"].as_str().unwrap_or_default().to_owned(), kind: Kind::Hosted(item), cut: false };
        items.extend(hosted::items(metered, reply.number).into_iter().map(item));
    }
    if !response.text.is_empty() || (response.calls.is_empty() && response.reasoning.is_empty()) {
        items.push(Item { id: format!("msg_{:016x}", reply.number), kind: Kind::Message(&response.text), cut });
    }
    let calls = response.calls.iter().map(|call| Item { id: call_id(call), kind: Kind::Call(call), cut: false });
    items.extend(calls);
    items
}

fn call_id(call: &Call) -> String {
    format!("{}_{:016x}", if call.is_custom { "ctc" } else { "fc" }, call.number)
}

impl Item<'_> {
    pub(super) fn finished(&self) -> Value {
        let status = if self.cut { "incomplete" } else { "completed" };
        match &self.kind {
            Kind::Reasoning { summary, sealed, .. } => {
                let summary = if summary.is_empty() { json!([]) } else { json!([summary_part(&summary.concat())]) };
                let mut item = json!({"id": self.id, "type": "reasoning", "summary": summary});
                if let Some(sealed) = sealed {
                    item["encrypted_content"] = json!(sealed);
                }
                item
            }
            Kind::Message(tokens) => {
                json!({"id": self.id, "type": "message", "status": status, "role": "assistant", "content": [text_part(&tokens.concat())]})
            }
            Kind::Call(call) => self.call(call, status, &call.arguments),
            Kind::Hosted(item) => item.clone(),
        }
    }

    /// The item as it is before any of its content was made.
    pub(super) fn begun(&self) -> Value {
        match &self.kind {
            Kind::Reasoning { .. } => json!({"id": self.id, "type": "reasoning", "summary": []}),
            Kind::Message(_) => json!({"id": self.id, "type": "message", "status": "in_progress", "role": "assistant", "content": []}),
            Kind::Call(call) => self.call(call, "in_progress", ""),
            Kind::Hosted(item) => json!({"id": self.id, "type": item["type"], "status": "in_progress"}),
        }
    }

    fn call(&self, call: &Call, status: &str, arguments: &str) -> Value {
        let call_id = format!("call_{:016x}", call.number);
        let (kind, said) = if call.is_custom { ("custom_tool_call", "input") } else { ("function_call", "arguments") };
        json!({"id": self.id, "type": kind, "status": status, said: arguments, "call_id": call_id, "name": call.name})
    }

    /// The chunks in which the item is streamed.
    pub(super) fn chunks(&self) -> Vec<String> {
        match &self.kind {
            Kind::Reasoning { summary, .. } => summary.to_vec(),
            Kind::Message(tokens) => tokens.to_vec(),
            Kind::Call(call) => text::chunks(&call.arguments),
            Kind::Hosted(_) => Vec::new(),
        }
    }
}

pub(super) fn text_part(text: &str) -> Value {
    json!({"type": "output_text", "annotations": [], "logprobs": [], "text": text})
}

pub(super) fn summary_part(text: &str) -> Value {
    json!({"type": "summary_text", "text": text})
}

/// How reasoning that this provider has sealed begins.
pub(crate) const SEALED: &str = "gAAAAAB-simulated-";
