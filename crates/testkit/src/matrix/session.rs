//! A scripted agent session, and the share of its prompts that the provider read from its cache.
//!
//! In each turn the model calls a tool. The agent sends the response back as it came, with the tool's result and a system reminder.

use serde_json::{Value, json};
use tidegate_provider_sim::{Invoice, SimHandle};

use super::api::Api;
use super::charge::Charge;
use super::fleet::{CatalogEndpoint, Fleet};
use crate::client::{TestClient, TestResponse};

/// What the provider saw of one session.
#[derive(Debug)]
pub struct Session {
    /// The API in which the provider was called.
    pub dialect: Api,
    /// Cached prompt tokens from the third turn on, in percent.
    pub cached_share: f64,
}

impl Session {
    /// The session of a client of `api` through an edge. Every turn must be charged as the provider bills it.
    pub async fn through_edge(edge: &TestClient, fleet: &Fleet, served: &CatalogEndpoint, api: Api) -> Self {
        let sim = fleet.sim(&served.provider);
        let mut agent = Agent::new(api, api != Api::Gemini);
        agent.body["provider"] = served.pinned();
        let (responses, invoices) = agent.run(edge, sim, &served.model).await;
        let charges: Vec<Charge> = responses.iter().map(Charge::of).collect();
        assert_eq!(Charge::difference(edge, &served.provider, &charges, &invoices).await, None, "{api:?} at {served:?}");
        Self::seen_by(sim, &invoices)
    }

    /// The same session without an edge, in the provider's own API. Reminders are user text, which every model accepts.
    pub async fn native(sim: &SimHandle, model: &str, api: Api) -> Self {
        let (_, invoices) = Agent::new(api, false).run(&TestClient::new(sim.addr()), sim, model).await;
        Self::seen_by(sim, &invoices)
    }

    fn seen_by(sim: &SimHandle, invoices: &[Invoice]) -> Self {
        let last = sim.last_request().expect("a request");
        let sent = String::from_utf8_lossy(&last.body);
        let lost: Vec<String> = (1..TURNS).map(reminder).filter(|reminder| !sent.contains(reminder.as_str())).collect();
        assert!(lost.is_empty(), "the last request to {} lacks {lost:?}", last.path);
        let sum = |unit: &str| invoices.iter().skip(2).map(|invoice| f64::from(invoice.quantity(unit))).sum::<f64>();
        let prompt: f64 = ["input", "cache_read", "cache_write", "cache_write_long"].into_iter().map(sum).sum();
        Self { dialect: Api::of_path(&last.path), cached_share: 100.0 * sum("cache_read") / prompt }
    }
}

/// A client and its next request.
struct Agent {
    api: Api,
    /// Reminders are system messages, not user text.
    system_reminders: bool,
    body: Value,
}

impl Agent {
    fn new(api: Api, system_reminders: bool) -> Self {
        let rules = "Work in small steps, and read a file before you change it. ".repeat(250);
        let calls: Vec<Value> =
            (1..=TURNS).map(|turn| json!({ "call": { "tool": "read", "arguments": { "path": format!("{turn}.rs") } } })).collect();
        let task = format!("{}<sim-answers>{}</sim-answers>", "The tide table is wrong in spring. ".repeat(150), json!(calls));
        let schema = json!({ "type": "object", "properties": { "path": { "type": "string" } }, "required": ["path"] });
        let function = json!({ "name": "read", "description": "Reads a file.", "parameters": schema });
        let user = json!({ "role": "user", "content": task });
        let body = match api {
            Api::Chat => {
                json!({ "tools": [{ "type": "function", "function": function }], "messages": [{ "role": "system", "content": rules }, user] })
            }
            Api::Responses => json!({
                "tools": [{ "type": "function", "name": "read", "description": "Reads a file.", "parameters": schema }],
                "instructions": rules,
                "input": [user],
                "store": false,
            }),
            Api::Messages => json!({
                "tools": [{ "name": "read", "description": "Reads a file.", "input_schema": schema }],
                "system": [{ "type": "text", "text": rules, "cache_control": { "type": "ephemeral" } }],
                "messages": [{ "role": "user", "content": [{ "type": "text", "text": task }] }],
                "max_tokens": 8_000,
            }),
            Api::Gemini => json!({
                "tools": [{ "functionDeclarations": [function] }],
                "systemInstruction": { "parts": [{ "text": rules }] },
                "contents": [{ "role": "user", "parts": [{ "text": task }] }],
            }),
        };
        Self { api, system_reminders, body }
    }

    /// Runs all turns, beginning with an empty cache.
    async fn run(mut self, server: &TestClient, sim: &SimHandle, model: &str) -> (Vec<TestResponse>, Vec<Invoice>) {
        let server = server.clone().with_header("anthropic-version", "2023-06-01");
        let before = sim.stats().requests;
        let mut responses = Vec::new();
        sim.clear_cache();
        for turn in 1..=TURNS {
            let (path, body) = self.api.request(self.with_breakpoint(), model, false);
            let response = server.post(&path, &body).await;
            assert_eq!(response.status, 200, "{:?} at {model}, turn {turn}: {} {:?}", self.api, response.text(), sim.rejections().last());
            self.append(&response.json(), turn);
            responses.push(response);
        }
        (responses, sim.invoices_after(before))
    }

    /// A Messages client marks the end of its last user message. The other APIs have no breakpoints.
    fn with_breakpoint(&self) -> Value {
        let mut body = self.body.clone();
        if self.api == Api::Messages {
            let last = list(&mut body["messages"]).iter_mut().rfind(|message| message["role"] == "user").expect("a user message");
            list(&mut last["content"]).last_mut().expect("a block")["cache_control"] = json!({ "type": "ephemeral" });
        }
        body
    }

    /// Adds the model's response, the result of its call and a reminder.
    fn append(&mut self, response: &Value, turn: usize) {
        let result = format!("fn table_{turn}() {{ level += 1; }}\n").repeat(50);
        let reminder = reminder(turn);
        let role = if self.system_reminders { "system" } else { "user" };
        let call = |items: &Value, kind: &str| {
            let call = items.as_array().into_iter().flatten().find(|item| item["type"] == kind);
            call.unwrap_or_else(|| panic!("turn {turn} has no tool call: {response}")).clone()
        };
        match self.api {
            Api::Chat => {
                let message = &response["choices"][0]["message"];
                let result = json!({ "role": "tool", "tool_call_id": call(&message["tool_calls"], "function")["id"], "content": result });
                list(&mut self.body["messages"]).extend([message.clone(), result, json!({ "role": role, "content": reminder })]);
            }
            Api::Responses => {
                let id = call(&response["output"], "function_call")["call_id"].take();
                let input = list(&mut self.body["input"]);
                input.extend(response["output"].as_array().into_iter().flatten().cloned());
                input.push(json!({ "type": "function_call_output", "call_id": id, "output": result }));
                input.push(json!({ "role": if self.system_reminders { "developer" } else { "user" }, "content": reminder }));
            }
            Api::Messages => {
                let result =
                    json!({ "type": "tool_result", "tool_use_id": call(&response["content"], "tool_use")["id"], "content": result });
                list(&mut self.body["messages"]).extend([
                    json!({ "role": "assistant", "content": response["content"] }),
                    json!({ "role": "user", "content": [result] }),
                    json!({ "role": role, "content": [{ "type": "text", "text": reminder }] }),
                ]);
            }
            Api::Gemini => {
                let content = &response["candidates"][0]["content"];
                let call = content["parts"].as_array().into_iter().flatten().find_map(|part| part.get("functionCall"));
                let mut tool_result = json!({ "name": "read", "response": { "output": result } });
                if let Some(id) = call.unwrap_or_else(|| panic!("turn {turn} has no tool call: {response}")).get("id") {
                    tool_result["id"] = id.clone();
                }
                let user = json!({ "role": "user", "parts": [{ "functionResponse": tool_result }, { "text": reminder }] });
                list(&mut self.body["contents"]).extend([content.clone(), user]);
            }
        }
    }
}

fn list(value: &mut Value) -> &mut Vec<Value> {
    value.as_array_mut().expect("a list")
}

fn reminder(turn: usize) -> String {
    format!("Reminder {turn}: the list of tasks is unchanged.")
}

const TURNS: usize = 10;
