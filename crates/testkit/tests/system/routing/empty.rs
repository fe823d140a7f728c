//! Tests which responses without output fail over, in every dialect, whole and streamed.

use serde_json::{Value, json};
use tidegate_testkit::{Canned, Mesh};
use tidegate_wire::Dialect;

use super::{CHAT, asking, topology};

/// Each dialect with its words for a normal stop, the token limit and a filter.
const DIALECTS: [(Dialect, [&str; 3]); 4] = [
    (Dialect::OpenaiChat, ["stop", "length", "content_filter"]),
    (Dialect::OpenaiResponses, ["completed", "max_output_tokens", "content_filter"]),
    (Dialect::AnthropicMessages, ["end_turn", "max_tokens", "refusal"]),
    (Dialect::Gemini, ["STOP", "MAX_TOKENS", "SAFETY"]),
];

/// A response without output, whole and as events.
fn without_output(dialect: Dialect, reason: &str, tokens: u64) -> (Value, Vec<Value>) {
    let usage = json!({ "input_tokens": 5, "output_tokens": tokens });
    match dialect {
        Dialect::OpenaiChat => {
            let usage = json!({ "prompt_tokens": 5, "completion_tokens": tokens });
            let with =
                |name: &str| json!({ "choices": [{ "index": 0, name: { "content": "" }, "finish_reason": reason }], "usage": usage });
            (with("message"), vec![with("delta")])
        }
        Dialect::OpenaiResponses => {
            let message = json!({ "type": "message", "role": "assistant", "content": [{ "type": "output_text", "text": "" }] });
            let mut whole = json!({ "status": "completed", "output": [message], "usage": usage });
            if reason != "completed" {
                whole = json!({ "status": "incomplete", "incomplete_details": { "reason": reason }, "output": [], "usage": usage });
            }
            let event = json!({ "type": format!("response.{}", whole["status"].as_str().expect("a status")), "response": whole });
            (whole, vec![event])
        }
        Dialect::AnthropicMessages | Dialect::BedrockConverse => {
            let end = json!({ "type": "message_delta", "delta": { "stop_reason": reason }, "usage": usage });
            (json!({ "content": [], "stop_reason": reason, "usage": usage }), vec![end, json!({ "type": "message_stop" })])
        }
        Dialect::Gemini => {
            let usage = json!({ "promptTokenCount": 5, "candidatesTokenCount": tokens });
            let whole =
                json!({ "candidates": [{ "content": { "parts": [{ "text": "" }] }, "finishReason": reason }], "usageMetadata": usage });
            (whole.clone(), vec![whole])
        }
    }
}

/// Sends a request with these `fields` to a provider that responds without output, and returns the mesh afterwards.
async fn ask(dialect: Dialect, reason: &str, tokens: u64, fields: Value) -> Mesh {
    let (whole, events) = without_output(dialect, reason, tokens);
    let canned = Canned::start("200 OK", &whole.to_string()).await;
    if fields["stream"] == true {
        let events: Vec<String> = events.iter().map(|event| format!("data: {event}\n\n")).collect();
        canned.set("200 OK", "content-type: text/event-stream\r\n", &events.concat());
    }
    let first = topology().provider("a", |p| {
        p.dialect = dialect;
        p.served_by(&canned);
    });
    let mesh = first.provider("b", |_| {}).start().await;
    let mut request = asking(&json!({ "order": ["a", "b"] }));
    request.as_object_mut().expect("an object").extend(fields.as_object().expect("an object").clone());
    let response = mesh.post(CHAT, &request).await;
    assert_eq!((response.status, canned.hits()), (200, 1), "{dialect:?} {reason}: {}", response.text());
    mesh
}

#[tokio::test]
async fn a_normal_stop_without_output_or_tokens_fails_over() {
    for (dialect, [stop, ..]) in DIALECTS {
        for stream in [false, true] {
            let mesh = ask(dialect, stop, 0, json!({ "stream": stream })).await;
            assert_eq!(mesh.hits("b"), 1, "{dialect:?}, stream {stream}");
        }
    }
}

#[tokio::test]
async fn tokens_a_limit_or_a_filter_explain_an_empty_response() {
    for (dialect, [stop, limit, filter]) in DIALECTS {
        for stream in [false, true] {
            for (reason, tokens) in [(stop, 2), (limit, 16), (limit, 0), (filter, 0)] {
                let mesh = ask(dialect, reason, tokens, json!({ "stream": stream })).await;
                assert_eq!(mesh.hits("b"), 0, "{dialect:?}, stream {stream}: {reason} after {tokens} tokens");
            }
        }
    }
}

#[tokio::test]
async fn a_request_may_ask_for_what_leaves_no_output() {
    let warming = json!({ "prompt_cache_options": { "prewarm": true } });
    for (dialect, reason, fields, failovers) in [
        (Dialect::OpenaiChat, "stop", warming, 0),
        (Dialect::OpenaiChat, "stop", json!({ "stop": "\n" }), 0),
        (Dialect::OpenaiChat, "a_new_filter", json!({}), 0),
        (Dialect::AnthropicMessages, "stop_sequence", json!({ "stop": "END" }), 0),
        (Dialect::AnthropicMessages, "end_turn", json!({ "stop": "END" }), 1),
    ] {
        assert_eq!(ask(dialect, reason, 0, fields.clone()).await.hits("b"), failovers, "{dialect:?}: {reason} for {fields}");
    }
}
