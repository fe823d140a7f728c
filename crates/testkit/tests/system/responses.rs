//! Tests OpenAI's Responses API as an upstream. It is used, transparently to the client, for models that support tools together with
//! reasoning only there.

use serde_json::{Value, json};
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
