//! Tests OpenAI's Responses API as an upstream. It is used, transparently to the client, for models that support tools together with
//! reasoning only there.

use serde_json::{Value, json};
use tidegate_testkit::raw::RawUpstream;
use tidegate_testkit::{Canned, Event, Mesh, ProviderDraft, Topology, chat};

const CHAT: &str = "/v1/chat/completions";

fn openai(p: &mut ProviderDraft) {
    p.provider = Box::new(|provider| {
        provider.info.inherits = Some("openai".to_owned());
        provider.info.quirks.responses_api = true;
    });
    p.endpoint = Box::new(|endpoint| "gpt-5.5".clone_into(&mut endpoint.upstream_model));
}

fn with_weather(text: &str) -> Value {
    let mut request = chat("m", text);
    request["tools"] = json!([{ "type": "function", "function": {
        "name": "weather",
        "parameters": { "type": "object", "properties": { "city": { "type": "string" } }, "required": ["city"] },
    } }]);
    request["reasoning"] = json!({ "effort": "low" });
    request
}

fn asked(mesh: &Mesh) -> (String, Value) {
    let request = mesh.sim("a").last_request().expect("the provider was asked");
    (request.path.clone(), request.json())
}

#[tokio::test]
async fn a_conversation_with_tools_keeps_its_reasoning() {
    let mesh = Topology::new().provider("a", openai).start().await;
    assert_eq!(mesh.post(CHAT, &chat("m", "hello")).await.status, 200);
    assert_eq!(asked(&mesh).0, "/v1/chat/completions", "what the older API serves stays there");

    let mut request = with_weather("weather please");
    let response = mesh.post(CHAT, &request).await;
    assert_eq!(response.status, 200, "{}", response.text());
    let choice = response.json()["choices"][0].clone();
    let message = &choice["message"];
    assert_eq!((&choice["finish_reason"], &message["tool_calls"][0]["function"]["name"]), (&json!("tool_calls"), &json!("weather")));
    assert!(message["reasoning"].as_str().is_some_and(|text| !text.is_empty()), "{message}");
    let (path, sent) = asked(&mesh);
    assert_eq!((path.as_str(), &sent["store"], &sent["reasoning"]["effort"]), ("/v1/responses", &json!(false), &json!("low")));

    let messages = request["messages"].as_array_mut().expect("messages");
    messages.push(message.clone());
    messages.push(json!({ "role": "tool", "tool_call_id": message["tool_calls"][0]["id"], "content": "fog at 7 degrees" }));
    request["stream"] = json!(true);
    let events = mesh.stream(CHAT, &request).await.collect().await;
    assert!(!Event::text(&events).is_empty() && events.last() == Some(&Event::Done), "{events:?}");
    let input = asked(&mesh).1["input"].clone();
    let kinds: Vec<&str> = input.as_array().expect("items").iter().map(|item| item["type"].as_str().unwrap_or("message")).collect();
    assert_eq!(kinds, ["message", "reasoning", "function_call", "function_call_output"]);
    let sealed = message["reasoning_details"].as_array().expect("details").iter().find_map(|detail| detail.get("data"));
    assert_eq!((Some(&input[1]["encrypted_content"]), &input[3]["output"]), (sealed, &json!("fog at 7 degrees")));
}

#[tokio::test]
async fn reasoning_that_another_account_signed_is_left_out() {
    let rejection =
        json!({ "error": { "message": "The encrypted content gAAA...DQ== could not be verified.", "code": "invalid_encrypted_content" } });
    let canned = Canned::start("400 Bad Request", &rejection.to_string()).await;
    let well = json!({ "id": "resp_1", "status": "completed", "output": [
        { "type": "message", "role": "assistant", "content": [{ "type": "output_text", "text": "Clear." }] },
    ] });
    canned.only_to("gAAAA-elsewhere", &well);
    let url = canned.url().to_owned();
    let mesh = Topology::new()
        .provider("a", |p| {
            openai(p);
            p.dialect = tidegate_wire::Dialect::OpenaiResponses;
            p.provider = Box::new(move |provider| provider.info.base_url.clone_from(&url));
        })
        .start()
        .await;
    let mut request = with_weather("and tomorrow?");
    let reasoning = json!({ "role": "assistant", "content": "Fog.", "reasoning_details": [
        { "type": "reasoning.encrypted", "data": "gAAAA-elsewhere", "id": "rs_1", "format": "openai-responses-v1", "index": 0 },
    ] });
    request["messages"].as_array_mut().expect("messages").insert(0, reasoning);
    let response = mesh.post(CHAT, &request).await;
    assert_eq!((canned.hits(), response.status), (2, 200), "{}", response.text());
    assert_eq!(response.json()["choices"][0]["message"]["content"], "Clear.");
}

/// Serves one turn as an account that reads only its own reasoning. Returns the reasoning that it got, and how often it was asked.
async fn serve_as(account: &str, upstream: &RawUpstream) -> (usize, usize) {
    for attempt in 1..=2 {
        let mut exchange = upstream.accept().await;
        let request: Value = serde_json::from_slice(&exchange.body).expect("JSON");
        let encrypted: Vec<_> =
            request["input"].as_array().expect("items").iter().filter_map(|item| item.get("encrypted_content")).collect();
        if encrypted.iter().any(|text| *text != account) {
            exchange.respond("400 Bad Request", "", r#"{"error":{"message":"No.","code":"invalid_encrypted_content"}}"#).await;
            continue;
        }
        let response = json!({ "id": "resp_1", "status": "completed", "output": [
            { "type": "reasoning", "id": "rs_1", "summary": [], "encrypted_content": account },
            { "type": "message", "role": "assistant", "content": [{ "type": "output_text", "text": "Clear." }] },
        ] });
        exchange.respond("200 OK", "", &response.to_string()).await;
        return (encrypted.len(), attempt);
    }
    panic!("{account} keeps getting another account's reasoning");
}

#[tokio::test]
async fn a_conversation_that_moves_between_accounts_keeps_the_reasoning_of_each() {
    let upstream = RawUpstream::bind().await;
    let at_upstream = |draft: &mut ProviderDraft| {
        let url = upstream.url();
        draft.dialect = tidegate_wire::Dialect::OpenaiResponses;
        draft.provider = Box::new(move |provider| provider.info.base_url.clone_from(&url));
    };
    let mesh = Topology::new().provider("a", at_upstream).provider("b", at_upstream).start().await;
    let mut input = Vec::new();
    for (account, expected) in [("a", (0, 1)), ("a", (1, 1)), ("b", (0, 2)), ("b", (1, 1)), ("a", (2, 1)), ("b", (2, 1))] {
        input.push(json!({ "role": "user", "content": "And then?" }));
        let request = json!({ "model": "m", "input": input, "provider": { "only": [account] } });
        let (response, got) = tokio::join!(mesh.post("/v1/responses", &request), serve_as(account, &upstream));
        assert_eq!(got, expected, "{request}");
        input.extend(response.json()["output"].as_array().expect("items").clone());
    }
}
