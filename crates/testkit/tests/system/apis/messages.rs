//! Tests `POST /v1/messages` and related routes.

use http::Method;
use serde_json::{Value, json};
use tidegate_provider_sim::Fault;
use tidegate_testkit::Event;
use tidegate_wire::Dialect;

use super::{DIALECTS, events, mesh_of, ok};

const MESSAGES: &str = "/v1/messages";

fn ask(text: &str) -> Value {
    json!({ "model": "m", "max_tokens": 500, "messages": [{ "role": "user", "content": text }] })
}

fn with_weather(text: &str) -> Value {
    let mut request = ask(text);
    let schema = json!({ "type": "object", "properties": { "city": { "type": "string" } }, "required": ["city"] });
    request["tools"] = json!([{ "name": "weather", "description": "Tells the weather.", "input_schema": schema }]);
    request
}

fn block<'v>(message: &'v Value, kind: &str) -> &'v Value {
    let blocks = message["content"].as_array().expect("blocks");
    blocks.iter().find(|block| block["type"] == kind).unwrap_or_else(|| panic!("no {kind}: {message}"))
}

#[tokio::test]
async fn every_dialect_responds_with_a_message() {
    for (dialect, model) in DIALECTS {
        let mesh = mesh_of(dialect, model).await;
        let mut request = ask("hello");
        request["system"] = json!("Be brief, sailor.");
        let message = ok(&mesh.post("/v1/messages?beta=true", &request).await);
        assert_eq!((&message["type"], &message["role"], &message["model"]), (&json!("message"), &json!("assistant"), &json!("m")));
        assert!(block(&message, "text")["text"].as_str().is_some_and(|text| text.contains("hello")), "{dialect:?}: {message}");
        assert_eq!(message["stop_reason"], "end_turn", "{dialect:?}");
        let usage = &message["usage"];
        assert!(usage["input_tokens"].is_u64() && usage["output_tokens"].is_u64() && usage["cost"].is_number(), "{dialect:?}: {usage}");
    }
}

#[tokio::test]
async fn every_dialect_streams_blocks() {
    for (dialect, model) in DIALECTS {
        let mesh = mesh_of(dialect, model).await;
        let mut request = ask("hello");
        request["stream"] = json!(true);
        let events = events(&mesh, MESSAGES, &request).await;
        let kinds: Vec<&str> = events.iter().map(|event| event["type"].as_str().expect("a type")).collect();
        assert_eq!(kinds[0], "message_start", "{dialect:?}");
        assert!(kinds.ends_with(&["message_delta", "message_stop"]), "{dialect:?}: {kinds:?}");
        let delta = &events[events.len() - 2];
        assert_eq!(delta["delta"]["stop_reason"], "end_turn", "{delta}");
        assert!(delta["usage"]["output_tokens"].as_u64() > Some(0) && delta["usage"]["cost"].is_number(), "{delta}");
    }
}

#[tokio::test]
async fn a_tool_is_called_and_gets_its_result_everywhere() {
    for (dialect, model) in DIALECTS {
        let mesh = mesh_of(dialect, model).await;
        let mut request = with_weather("weather please");
        let message = ok(&mesh.post(MESSAGES, &request).await);
        assert_eq!(message["stop_reason"], "tool_use", "{dialect:?}");
        let call = block(&message, "tool_use").clone();
        assert!(call["name"] == "weather" && call["input"]["city"].is_string(), "{dialect:?}: {call}");
        let messages = request["messages"].as_array_mut().expect("messages");
        messages.push(json!({ "role": "assistant", "content": message["content"] }));
        let result = json!({ "type": "tool_result", "tool_use_id": call["id"], "content": "fog at 7 degrees" });
        messages.push(json!({ "role": "user", "content": [result] }));
        let message = ok(&mesh.post(MESSAGES, &request).await);
        assert!(block(&message, "text")["text"].is_string(), "{dialect:?}: {message}");
        let sent = mesh.sim("a").last_request().expect("the provider was asked").json().to_string();
        assert!(sent.contains("fog at 7 degrees"), "{dialect:?}: {sent}");
    }
}

#[tokio::test]
async fn a_provider_of_the_same_api_gets_the_clients_own_request() {
    let mesh = mesh_of(Dialect::AnthropicMessages, "claude-opus-5-5").await;
    let mut request = with_weather("hello");
    request["context_management"] = json!({ "edits": [{ "type": "clear_thinking_20251015", "keep": "all" }] });
    request["thinking"] = json!({ "type": "adaptive", "display": "omitted" });
    request["tools"][0]["defer_loading"] = json!(true);
    request["provider"] = json!({ "allow_fallbacks": false });
    ok(&mesh.client().with_header("anthropic-beta", "context-management-2025-06-27").post(MESSAGES, &request).await);
    let seen = mesh.sim("a").last_request().expect("the provider was asked");
    let sent = seen.json();
    for name in ["messages", "tools", "context_management", "thinking", "max_tokens"] {
        assert_eq!(sent[name], request[name], "{name}");
    }
    assert_eq!((&sent["model"], sent.get("provider")), (&json!("claude-opus-5-5"), None));
    assert_eq!(seen.headers["anthropic-beta"], "context-management-2025-06-27");
}

#[tokio::test]
async fn errors_and_keys_are_those_of_anthropic() {
    let mesh = mesh_of(Dialect::OpenaiChat, "some-model").await;
    let response = mesh.client().without_key().post(MESSAGES, &ask("hello")).await;
    assert_eq!(
        (response.status, &response.json()["type"], &response.json()["error"]["type"]),
        (401, &json!("error"), &json!("authentication_error"))
    );
    let mut request = ask("hello");
    request["messages"][0]["role"] = json!("robot");
    let response = mesh.post(MESSAGES, &request).await;
    assert_eq!((response.status, &response.json()["error"]["type"]), (400, &json!("invalid_request_error")), "{}", response.text());

    mesh.sim("a").set_fault(Some(Fault::Cut { after: 3 }));
    let mut request = ask("hello");
    request["stream"] = json!(true);
    let events = mesh.stream(MESSAGES, &request).await.collect().await;
    let last = events.iter().rev().find_map(Event::data).expect("an event");
    assert_eq!((&last["type"], last["error"]["message"].is_string()), (&json!("error"), true), "{last}");
}

#[tokio::test]
async fn tokens_are_counted_without_a_provider() {
    let mesh = mesh_of(Dialect::OpenaiChat, "some-model").await;
    let count = |text: &str| ask(text);
    let short = ok(&mesh.post("/v1/messages/count_tokens", &count("hi")).await)["input_tokens"].as_u64();
    let long = ok(&mesh.post("/v1/messages/count_tokens", &count(&"a long story ".repeat(100))).await)["input_tokens"].as_u64();
    assert!(short > Some(0) && long > short.map(|short| short + 200), "{short:?} {long:?}");
    assert_eq!(mesh.hits("a"), 0);
}

#[tokio::test]
async fn agents_find_their_way() {
    let mesh = mesh_of(Dialect::OpenaiChat, "some-model").await;
    let head = mesh.client().without_key().send(Method::HEAD, "/", Default::default()).await;
    assert_eq!(head.status, 200);
    ok(&mesh.post("/v1/v1/messages", &ask("hello")).await);
    for (method, path, way_out) in [
        (Method::GET, "/v1/responses/resp_1", "whole"),
        (Method::POST, "/v1/videos", "provider"),
        (Method::GET, "/v1/files", "batches are not enabled"),
    ] {
        let response = mesh.client().send(method, path, Default::default()).await;
        let message = response.json()["error"]["message"].as_str().expect("a text").to_owned();
        assert!(response.status == 400 && message.contains(way_out), "{path}: {} {message}", response.status);
    }
    assert_eq!(mesh.get("/v1/nothing").await.status, 404);
}

#[tokio::test]
async fn a_response_that_anthropic_could_not_finish_is_no_normal_stop() {
    for reason in ["schema_enforcement_failed", "server_timeout"] {
        let response = json!({ "content": [{ "type": "text", "text": "{" }], "stop_reason": reason, "usage": { "output_tokens": 1 } });
        let canned = tidegate_testkit::Canned::start("200 OK", &response.to_string()).await;
        let topology = tidegate_testkit::Topology::new().provider("a", |p| {
            p.dialect = Dialect::AnthropicMessages;
            p.served_by(&canned);
        });
        let mesh = topology.start().await;
        let request = json!({ "model": "m", "max_tokens": 9, "messages": [{ "role": "user", "content": "hello" }] });
        let choice = ok(&mesh.post("/v1/chat/completions", &request).await)["choices"][0].take();
        assert_eq!((&choice["finish_reason"], &choice["native_finish_reason"]), (&json!("error"), &json!(reason)));
        assert_eq!(ok(&mesh.post("/v1/messages", &request).await)["stop_reason"], reason, "its own client can resume or discard it");
    }
}

#[tokio::test]
async fn a_translated_message_has_the_fields_that_the_specification_requires() {
    let mesh = mesh_of(Dialect::OpenaiChat, "some-model").await;
    let mut request = json!({ "model": "m", "max_tokens": 99, "messages": [{ "role": "user", "content": "hello" }] });
    let whole = ok(&mesh.post(MESSAGES, &request).await);
    assert_eq!(whole["content"][0].get("citations"), Some(&Value::Null));
    request["stream"] = json!(true);
    let start = events(&mesh, MESSAGES, &request).await[0]["message"].take();
    let required = "/stop_details /container /usage/cache_creation /usage/cache_read_input_tokens /usage/inference_geo \
        /usage/output_tokens_details /usage/server_tool_use /usage/service_tier";
    for message in [whole, start] {
        for pointer in required.split_whitespace() {
            assert!(message.pointer(pointer).is_some(), "{pointer} in {message}");
        }
    }
}
