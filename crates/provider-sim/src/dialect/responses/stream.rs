//! The response as named events: an item begins, its parts grow, both are repeated whole at their end.

use serde_json::{Map, Value, json};

use super::items::{self, Item, Kind};
use super::{Reply, finished, response, status};
use crate::dialect::{ApiError, Event, grouped, named};

pub(crate) fn events(reply: &Reply<'_>) -> Vec<Event> {
    let mut stream = Stream { events: Vec::new(), per: reply.tokens_per_chunk };
    stream.push("response.created", json!({"response": response(reply, "in_progress")}), 0);
    stream.push("response.in_progress", json!({"response": response(reply, "in_progress")}), 0);
    let mut output = Vec::new();
    for (index, item) in items::of(reply).iter().enumerate() {
        let whole = item.finished();
        stream.push("response.output_item.added", json!({"output_index": index, "item": item.begun()}), 0);
        stream.grow(index, item);
        stream.push("response.output_item.done", json!({"output_index": index, "item": whole}), 0);
        output.push(whole);
    }
    let name = format!("response.{}", status(reply));
    stream.push(&name, json!({"response": finished(reply, output)}), 0);
    stream.events
}

/// The end of a stream that fails after so many events: the error, and the response that failed.
pub(crate) fn error_events(error: &ApiError, body: &Value, after: usize) -> Event {
    let code = error.code.as_deref().unwrap_or("server_error");
    let failed = json!({"object": "response", "status": "failed", "error": {"code": code, "message": error.message}, "output": []});
    let events = [
        named(&json!({"type": "error", "sequence_number": after, "error": body["error"]}), 0),
        named(&json!({"type": "response.failed", "sequence_number": after + 1, "response": failed}), 0),
    ];
    Event { bytes: events.iter().flat_map(|event| event.bytes.clone()).collect(), tokens: 0 }
}

struct Stream {
    events: Vec<Event>,
    per: usize,
}

impl Stream {
    fn push(&mut self, name: &str, fields: Value, tokens: u32) {
        let mut event = Map::from_iter([("type".to_owned(), json!(name)), ("sequence_number".to_owned(), json!(self.events.len()))]);
        if let Value::Object(fields) = fields {
            event.extend(fields);
        }
        self.events.push(named(&Value::Object(event), tokens));
    }

    /// What happens between the beginning of an item and its end.
    fn grow(&mut self, index: usize, item: &Item<'_>) {
        let whole = item.chunks().concat();
        let at = json!({"item_id": item.id, "output_index": index});
        match &item.kind {
            Kind::Reasoning { summary: [], hidden, .. } => {
                // Nothing is sent while the model thinks; the time passes all the same.
                if let Some(added) = self.events.last_mut() {
                    added.tokens += hidden;
                }
            }
            Kind::Reasoning { .. } => {
                let at = with(&at, json!({"summary_index": 0}));
                self.push("response.reasoning_summary_part.added", with(&at, json!({"part": items::summary_part("")})), 0);
                self.deltas("response.reasoning_summary_text.delta", &at, item);
                self.push("response.reasoning_summary_text.done", with(&at, json!({"text": whole})), 0);
                self.push("response.reasoning_summary_part.done", with(&at, json!({"part": items::summary_part(&whole)})), 0);
            }
            Kind::Message(_) => {
                let at = with(&at, json!({"content_index": 0}));
                self.push("response.content_part.added", with(&at, json!({"part": items::text_part("")})), 0);
                self.deltas("response.output_text.delta", &at, item);
                self.push("response.output_text.done", with(&at, json!({"text": whole, "logprobs": []})), 0);
                self.push("response.content_part.done", with(&at, json!({"part": items::text_part(&whole)})), 0);
            }
            Kind::Hosted(hosted) => {
                let kind = hosted["type"].as_str().unwrap_or_default();
                self.push(&format!("response.{kind}.in_progress"), at.clone(), 0);
                self.push(&format!("response.{kind}.completed"), at, 0);
            }
            Kind::Call(call) if call.is_custom => {
                self.deltas("response.custom_tool_call_input.delta", &at, item);
                self.push("response.custom_tool_call_input.done", with(&at, json!({"input": whole})), 1);
            }
            Kind::Call(call) => {
                self.deltas("response.function_call_arguments.delta", &at, item);
                self.push("response.function_call_arguments.done", with(&at, json!({"name": call.name, "arguments": whole})), 1);
            }
        }
    }

    fn deltas(&mut self, name: &str, at: &Value, item: &Item<'_>) {
        for (chunk, tokens) in grouped(&item.chunks(), self.per) {
            self.push(name, with(at, json!({"delta": chunk})), tokens);
        }
    }
}

fn with(fields: &Value, more: Value) -> Value {
    let mut all = fields.clone();
    if let (Value::Object(all), Value::Object(more)) = (&mut all, more) {
        all.extend(more);
    }
    all
}
