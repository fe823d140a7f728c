//! Response shapes: what a provider of each dialect sends, for a client of each API.

use serde_json::{Value, json};
use tidegate_wire::{Api, Dialect};

use crate::{
    case::{Case, Kind},
    requests::{APIS, Request, each, fields, name},
};

pub(crate) fn whole(n: usize) -> Vec<Case> {
    let chat = |message: Value| json!({ "choices": [{ "index": 0, "message": message, "finish_reason": "stop" }] });
    let anthropic = |content: Vec<Value>| json!({ "content": content, "stop_reason": "end_turn" });
    let text = "é".repeat(n);
    let cited = json!({ "url_citation": { "url": "u", "start_index": n - 1, "end_index": n } });
    let segment = json!({ "segment": { "startIndex": 2 * n - 2, "endIndex": 2 * n }, "groundingChunkIndices": [0] });
    let grounded = |uri: String, supports: Vec<Value>| {
        let grounding = json!({ "groundingChunks": [{ "web": { "uri": uri } }], "groundingSupports": supports });
        json!({ "candidates": [{ "content": { "parts": [{ "text": text }] }, "finishReason": "STOP", "groundingMetadata": grounding }] })
    };
    let shapes = [
        ("signed calls", Dialect::Gemini, gemini(each(n, gemini_call))),
        ("citations", Dialect::OpenaiChat, chat(json!({ "content": text, "annotations": vec![cited; n] }))),
        (
            "citations",
            Dialect::AnthropicMessages,
            anthropic(vec![json!({ "type": "text", "text": "é", "citations": [{ "url": "u" }] }); n]),
        ),
        ("citations", Dialect::Gemini, grounded("u".to_owned(), vec![segment; n])),
        (
            "citations of one long URL",
            Dialect::Gemini,
            grounded("u".repeat(20 * n), vec![json!({ "groundingChunkIndices": vec![0; 2 * n] })]),
        ),
    ];
    let mut cases: Vec<Case> = shapes.iter().flat_map(|(shape, dialect, body)| for_each_api(shape, Kind::Whole(*dialect), body)).collect();
    let kind = Kind::Whole(Dialect::OpenaiChat);
    let choices = json!({ "choices": each(n, |i| json!({ "index": i, "message": { "content": "x" } })) });
    let vectors = json!({ "data": each(n, |i| json!({ "index": n - 1 - i, "embedding": [0.5] })) });
    cases.extend([
        Case::new(
            "choices that were not requested",
            Api::Completions,
            kind,
            json!({ "prompt": "x".repeat(20 * n), "echo": true }),
            choices,
        ),
        Case::new("vectors", Api::Embeddings, kind, json!({ "input": vec!["x"; n] }), vectors),
    ]);
    cases.extend(with_custom_tools("calls of custom tools", kind, n, chat(json!({ "tool_calls": each(n, chat_call) }))));
    cases
}

pub(crate) fn streamed(n: usize) -> Vec<Case> {
    let chat = |deltas: Vec<Value>| {
        let chunks = deltas.into_iter().map(|delta| json!({ "choices": [{ "index": 0, "delta": delta }] }));
        events(chunks.chain([json!({ "choices": [{ "index": 0, "delta": {}, "finish_reason": "stop" }] })]))
    };
    let arguments = |i: usize, text: &str| json!({ "index": i, "function": { "arguments": text } });
    // All calls begin before the first one gets its arguments.
    let chat_calls = chat(vec![json!({ "tool_calls": each(n, chat_call) }), json!({ "tool_calls": each(n, |i| arguments(i, "{}")) })]);
    let added = each(n, |i| json!({ "type": "response.output_item.added", "output_index": i, "item": responses_call(i) }));
    let deltas = each(n, |i| json!({ "type": "response.function_call_arguments.delta", "output_index": i, "delta": "{}" }));
    let completed = json!({ "type": "response.completed", "response": { "status": "completed" } });
    let blocks = each(n, |i| json!({ "type": "content_block_start", "content_block": anthropic_call(i) }));
    let shapes = [
        ("text deltas", Dialect::OpenaiChat, chat(vec![json!({ "content": "x" }); n])),
        ("interleaved calls", Dialect::OpenaiChat, chat_calls.clone()),
        ("interleaved calls", Dialect::OpenaiResponses, events([added, deltas, vec![completed]].concat())),
        ("calls", Dialect::AnthropicMessages, events([blocks, vec![json!({ "type": "message_stop" })]].concat())),
        ("signed calls", Dialect::Gemini, events([gemini(each(n, gemini_call))])),
    ];
    let mut cases: Vec<Case> = shapes.iter().flat_map(|(shape, dialect, body)| for_each_api(shape, Kind::Stream(*dialect), body)).collect();
    let kind = Kind::Stream(Dialect::OpenaiChat);
    let blank = each(n, |i| json!({ "tool_calls": [if i == 0 { chat_call(0) } else { arguments(0, &" ".repeat(20)) }] }));
    cases.extend(with_custom_tools("interleaved calls of custom tools", kind, n, chat_calls));
    cases.extend(with_custom_tools("whitespace before the input of a custom tool", kind, 1, chat(blank)));
    cases
}

/// Schemas with `n` rules, applied to arguments with `n` elements or bytes.
pub(crate) fn validated(n: usize) -> Vec<Case> {
    let items = |rule: Value| json!({ "properties": { "a": { "items": rule } } });
    let long = "p".repeat(10 * n);
    let shapes = [
        ("boolean alternatives", items(json!({ "allOf": vec![true; n] })), json!({ "a": vec![0; n] })),
        ("list of types", items(json!({ "type": vec!["unknown"; n] })), json!({ "a": vec![0; n] })),
        ("dependencies", items(json!({ "dependencies": fields(n, "p", |_| json!([])) })), json!({ "a": vec![json!({}); n] })),
        ("long reference", items(json!({ "$ref": format!("#/{long}") })), json!({ "a": vec![0; n] })),
        ("cycle of references", json!({ "allOf": [{ "$ref": "#" }, { "$ref": "#" }] }), json!({ "a": vec![0; n] })),
    ];
    let case = |(shape, schema, arguments): (&str, Value, Value)| {
        let call = json!({ "id": "c", "function": { "name": name("f", 0), "arguments": arguments.to_string() } });
        let request = Request { tools: vec![schema], ..Request::default() }.write(Api::Chat);
        Case::new(shape, Api::Chat, Kind::Validation, request, json!({ "choices": [{ "message": { "tool_calls": [call] } }] }))
    };
    shapes.map(case).into()
}

pub(crate) fn events(events: impl IntoIterator<Item = Value>) -> String {
    events.into_iter().map(|event| format!("data: {event}\n\n")).collect()
}

fn for_each_api(shape: &str, kind: Kind, response: &impl ToString) -> Vec<Case> {
    let requests = APIS.map(|api| (api, Request::default().write(api))).into_iter().chain([(Api::Completions, json!({ "prompt": "x" }))]);
    requests.map(|(api, request)| Case::new(shape, api, kind, request, response.to_string())).collect()
}

/// For the two APIs that have custom tools: a request with `n` of them.
fn with_custom_tools(shape: &str, kind: Kind, n: usize, response: impl ToString) -> [Case; 2] {
    let tools = each(n, |i| json!({ "type": "custom", "custom": { "name": name("f", i) } }));
    let chat = json!({ "messages": [{ "role": "user", "content": "x" }], "tools": tools });
    let responses = json!({ "input": "x", "tools": each(n, |i| json!({ "type": "custom", "name": name("f", i) })) });
    [(Api::Chat, chat), (Api::Responses, responses)].map(|(api, request)| Case::new(shape, api, kind, request, response.to_string()))
}

fn chat_call(i: usize) -> Value {
    json!({ "index": i, "id": name("c", i), "type": "function", "function": { "name": name("f", i), "arguments": "" } })
}

fn anthropic_call(i: usize) -> Value {
    json!({ "type": "tool_use", "id": name("c", i), "name": "f" })
}

fn responses_call(i: usize) -> Value {
    json!({ "type": "function_call", "call_id": name("c", i), "name": "f" })
}

/// Every second call has no signature, so the search for one fails.
fn gemini_call(i: usize) -> Value {
    json!({ "functionCall": { "name": "f" }, "thoughtSignature": (i % 2 == 1).then_some("s") })
}

fn gemini(parts: Vec<Value>) -> Value {
    json!({ "candidates": [{ "content": { "parts": parts }, "finishReason": "STOP" }] })
}
