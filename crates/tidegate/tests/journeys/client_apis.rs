//! Each client API gets a response in its own form.

use serde_json::{Value, json};

use crate::machine::{CHAT, MODEL, Machine, served};

struct Api {
    path: &'static str,
    /// For an API that has no field `stream`.
    stream_path: Option<&'static str>,
    body: Value,
    /// A JSON pointer to the text of a whole response.
    text: &'static str,
    /// What a stream has in a chunk of text, and at its end.
    events: [&'static str; 2],
}

fn text_apis() -> [Api; 7] {
    let messages = json!({ "model": MODEL, "max_tokens": 100, "messages": [{ "role": "user", "content": "Hello" }] });
    let with_messages = |path, text, events| Api { path, stream_path: None, body: messages.clone(), text, events };
    let chat = |path| with_messages(path, "/choices/0/message/content", [r#""content":""#, "data: [DONE]"]);
    [
        chat(CHAT),
        chat("/openai/deployments/one/chat/completions?api-version=2024-10-21"),
        with_messages("/v1/messages", "/content/0/text", ["text_delta", "message_stop"]),
        with_messages("/api/chat", "/message/content", [r#""done":false"#, r#""done":true"#]),
        Api {
            path: "/v1/responses",
            stream_path: None,
            body: json!({ "model": MODEL, "input": "Hello" }),
            text: "/output/0/content/0/text",
            events: ["response.output_text.delta", "response.completed"],
        },
        Api {
            path: "/v1beta/models/acme/one:generateContent",
            stream_path: Some("/v1beta/models/acme/one:streamGenerateContent?alt=sse"),
            body: json!({ "contents": [{ "role": "user", "parts": [{ "text": "Hello" }] }] }),
            text: "/candidates/0/content/parts/0/text",
            events: [r#""text":""#, r#""finishReason":"STOP""#],
        },
        Api {
            path: "/model/acme%2Fone/converse",
            stream_path: Some("/model/acme%2Fone/converse-stream"),
            body: json!({ "messages": [{ "role": "user", "content": [{ "text": "Hello" }] }] }),
            text: "/output/message/content/0/text",
            events: ["contentBlockDelta", "messageStop"],
        },
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn each_chat_api_is_served_whole_and_streamed_by_either_provider() {
    let machine = Machine::new();
    let server = machine.serve("").await;
    for (name, provider) in [("first", &machine.first), ("second", &machine.second)] {
        machine.write("policy.json", &json!({ "preferences": { "only": [name] } }).to_string());
        let client = server.client(&machine.run(&format!("keys create --name {name} --policy policy.json")));
        for Api { path, stream_path, body, text, events } in text_apis() {
            let body = |stream: bool| {
                let mut body = body.clone();
                if stream_path.is_none() {
                    body["stream"] = stream.into();
                }
                body
            };
            let before = provider.stats().requests;
            let unauthorized = if path.ends_with("/converse") { 403 } else { 401 };
            assert_eq!(client.clone().without_key().post(path, &body(false)).await.status, unauthorized, "{path}");

            let whole = served(client.post(path, &body(false)).await).json();
            assert!(whole.pointer(text).and_then(Value::as_str).is_some_and(|text| !text.is_empty()), "{name} {path}: {whole}");

            let stream = served(client.post(stream_path.unwrap_or(path), &body(true)).await).body;
            let stream = String::from_utf8_lossy(&stream);
            assert!(stream.matches(events[0]).count() > 1 && stream.contains(events[1]), "{name} {path}: {stream}");
            assert!(provider.stats().requests >= before + 2, "{path} did not reach {name}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_other_model_apis_are_served() {
    let machine = Machine::new();
    let server = machine.serve("").await;
    let client = server.client(&machine.run("keys create --name first"));
    for (path, body, result) in [
        ("/v1/completions", json!({ "model": MODEL, "prompt": "Hello" }), "/choices/0/text"),
        ("/v1/embeddings", json!({ "model": "acme/embed", "input": ["a", "b"] }), "/data/1/embedding/0"),
        ("/v1/rerank", json!({ "model": "acme/rerank", "query": "a", "documents": ["a", "b"] }), "/results/1/relevance_score"),
        ("/v1/images/generations", json!({ "model": "acme/image", "prompt": "A gate" }), "/data/0/b64_json"),
    ] {
        let response = served(client.post(path, &body).await).json();
        assert!(response.pointer(result).is_some_and(|value| !value.is_null()), "{path}: {response}");
    }
    let speech = json!({ "model": "acme/speech", "input": "Hello", "voice": "alloy", "response_format": "wav" });
    assert!(served(client.post("/v1/audio/speech", &speech).await).body.starts_with(b"RIFF"));
}
