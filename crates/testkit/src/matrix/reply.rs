//! Parses a streamed or non-streamed response as a client would.

use serde_json::{Value, json};

use super::api::cost_in;
use super::charge::{Charge, GENERATION};
use crate::client::{Event, TestClient};

/// A response, put together.
#[derive(Debug, Default)]
pub(super) struct Reply {
    pub(super) status: u16,
    /// What the edge says it left out or replaced.
    pub(super) changed: Option<String>,
    /// The assistant's message of a chat completion, to be given back.
    pub(super) message: Value,
    pub(super) reasoning_tokens: u64,
    pub(super) error: Option<Value>,
    pub(super) charge: Charge,
}

impl Reply {
    pub(super) async fn to(edge: &TestClient, path: &str, body: &Value, streamed: bool) -> Self {
        let stream = edge.stream(path, body).await;
        let status = stream.status;
        let header = |name: &str| stream.headers.get(name).and_then(|value| value.to_str().ok()).map(str::to_owned);
        let charge = Charge { cost: None, generation: header(GENERATION).unwrap_or_default() };
        let head = Self { status, changed: header(CHANGED), charge, ..Self::default() };
        if streamed && status == 200 { head.streamed(&stream.collect().await) } else { head.whole(&stream.json().await) }
    }

    fn whole(mut self, body: &Value) -> Self {
        self.message = body["choices"][0]["message"].clone();
        self.take_usage(body);
        self.error = body.get("error").filter(|error| !error.is_null()).cloned();
        self
    }

    fn streamed(mut self, events: &[Event]) -> Self {
        let mut content = String::new();
        let mut calls = Vec::<Value>::new();
        let mut details = Vec::new();
        for chunk in events.iter().filter_map(Event::data) {
            self.take_usage(chunk);
            self.error = self
                .error
                .take()
                .or_else(|| chunk.get("error").or(chunk.pointer("/response/error")).filter(|error| !error.is_null()).cloned());
            let delta = &chunk["choices"][0]["delta"];
            content.push_str(delta["content"].as_str().unwrap_or_default());
            details.extend(delta["reasoning_details"].as_array().into_iter().flatten().cloned());
            for fragment in delta["tool_calls"].as_array().into_iter().flatten() {
                let (kind, said) = if fragment.get("custom").is_some() { ("custom", "input") } else { ("function", "arguments") };
                let arguments = fragment[kind][said].as_str().unwrap_or_default();
                let index = usize::try_from(fragment["index"].as_u64().expect("each piece of a call says which")).expect("a small number");
                match calls.get_mut(index) {
                    Some(call) => {
                        let whole = format!("{}{arguments}", call[kind][said].as_str().unwrap_or_default());
                        call[kind][said] = json!(whole);
                    }
                    None => calls.push(fragment.clone()),
                }
            }
        }
        let mut message = json!({ "role": "assistant", "content": content });
        if !calls.is_empty() {
            message["tool_calls"] = json!(calls);
        }
        if !details.is_empty() {
            message["reasoning_details"] = json!(details);
        }
        self.message = message;
        self
    }

    fn take_usage(&mut self, body: &Value) {
        self.charge.cost = cost_in(body).or(self.charge.cost);
        if let Some(tokens) = body.pointer("/usage/completion_tokens_details/reasoning_tokens").and_then(Value::as_u64) {
            self.reasoning_tokens = tokens;
        }
    }

    pub(super) fn calls(&self) -> &[Value] {
        self.message["tool_calls"].as_array().map(Vec::as_slice).unwrap_or_default()
    }

    /// The next request of the same conversation: the response, a result for each of its calls, and what follows.
    pub(super) fn continued(&self, mut body: Value, next: &Value) -> Value {
        let results = self.calls().iter().map(|call| json!({ "role": "tool", "tool_call_id": call["id"], "content": "at noon" }));
        let turns = std::iter::once(self.message.clone()).chain(results).chain([next.clone()]);
        body["messages"].as_array_mut().expect("messages").extend(turns);
        body
    }
}

/// Names the fields that were left out or replaced.
const CHANGED: &str = "x-tidegate-changed";
