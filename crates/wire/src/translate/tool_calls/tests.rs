use bytes::{Bytes, BytesMut};
use serde_json::{Value, json};

use crate::model::tools::*;
use crate::{Api, ClientApi, Dialect, Stamp, StreamReader};

const TOOLS: &str = r#"[
    {"type":"function","function":{"name":"weather","parameters":{"type":"object","required":["city"],"properties":{"city":{"type":"string"}}}}},
    {"type":"function","function":{"name":"now"}}]"#;

/// A whole response with these calls: name and arguments.
fn response_with(calls: &[(&str, &str)]) -> Vec<u8> {
    let calls: Vec<Value> = calls
        .iter()
        .enumerate()
        .map(|(at, (name, arguments))| json!({"id": format!("call_{at}"), "type": "function", "function": {"name": name, "arguments": arguments}}))
        .collect();
    let message = json!({"role": "assistant", "content": null, "tool_calls": calls});
    json!({"id": "x", "choices": [{"index": 0, "finish_reason": "tool_calls", "message": message}]}).to_string().into()
}

fn verdict(calls: &[(&str, &str)]) -> Option<ToolVerdict> {
    ToolVerdict::of(TOOLS, &Api::Chat.tool_calls(&response_with(calls)))
}

#[test]
fn calls_are_judged_by_what_any_client_would_trip_over() {
    for (name, arguments, expected) in [
        ("weather", r#"{"city":"Kiel \"Förde\"\n"}"#, ToolVerdict::Valid),
        ("weather", r#"{"city":"Kiel""#, ToolVerdict::InvalidJson),
        ("weather", "Kiel", ToolVerdict::InvalidJson),
        ("weather", r#"{"city":"Kiel"}{"city":"Kiel"}"#, ToolVerdict::InvalidJson),
        ("weather", "{}", ToolVerdict::SchemaMismatch),
        ("weather", "", ToolVerdict::SchemaMismatch),
        ("weather", r#"{"city":7}"#, ToolVerdict::SchemaMismatch),
        // The arguments are encoded twice.
        ("weather", r#""{\"city\":\"Kiel\"}""#, ToolVerdict::SchemaMismatch),
        ("Weather", r#"{"city":"Kiel"}"#, ToolVerdict::UnknownName),
        ("", "{}", ToolVerdict::UnknownName),
        ("now", "", ToolVerdict::Valid),
        ("now", r#"{"zone":1}"#, ToolVerdict::Valid),
    ] {
        assert_eq!(verdict(&[(name, arguments)]), Some(expected), "{name}({arguments})");
    }
}

#[test]
fn the_first_wrong_call_decides_and_no_call_is_nothing_to_judge() {
    assert_eq!(verdict(&[("now", "{}"), ("tomorrow", "{}"), ("now", "{")]), Some(ToolVerdict::UnknownName));
    assert_eq!(verdict(&[("now", "{}"), ("now", "{}")]), Some(ToolVerdict::Valid));
    assert_eq!(verdict(&[]), None);
    assert_eq!(ToolVerdict::of(TOOLS, &Api::Chat.tool_calls(b"{\"choices\":[")), None);
    assert_eq!(ToolVerdict::of("{}", &Api::Chat.tool_calls(&response_with(&[("now", "{}")]))), None);
}

#[test]
fn calls_are_found_in_whole_responses_of_every_api() {
    let tools = r#"[
        {"type":"function","function":{"name":"sky__weather","parameters":{"type":"object","required":["city"]}}},
        {"type":"function","function":{"name":"patch","parameters":{"type":"object","required":["input"]}}}]"#;
    let verdict = |api: Api, reply: Value| ToolVerdict::of(tools, &api.tool_calls(reply.to_string().as_bytes()));
    for (arguments, expected) in
        [(r#"{"city":"Kiel"}"#, ToolVerdict::Valid), ("{}", ToolVerdict::SchemaMismatch), (r#"{"city""#, ToolVerdict::InvalidJson)]
    {
        let call = json!({"type": "function_call", "name": "weather", "namespace": "sky", "arguments": arguments});
        let patch = json!({"type": "custom_tool_call", "name": "patch", "input": "no JSON"});
        let response = json!({"output": [{"type": "reasoning", "summary": []}, patch, call]});
        assert_eq!(verdict(Api::Responses, response), Some(expected), "{arguments}");
        // In the form that the writer of this API uses.
        let input = tidegate_json::from_str(arguments).unwrap_or_else(|_| json!({"arguments": arguments}));
        let parts = json!([{"text": "x"}, {"functionCall": {"name": "sky__weather", "args": input}}]);
        let message = json!({"content": [{"type": "text", "text": "x"}, {"type": "tool_use", "name": "sky__weather", "input": input}]});
        assert_eq!(verdict(Api::Messages, message), Some(expected), "{arguments}");
        assert_eq!(verdict(Api::Gemini, json!({"candidates": [{"content": {"parts": parts}}]})), Some(expected), "{arguments}");
    }
    assert_eq!(verdict(Api::Responses, json!({"output": [{"type": "message", "content": []}]})), None);
    assert_eq!(
        verdict(Api::Messages, json!({"content": [{"type": "tool_use", "name": "f", "input": {}}]})),
        Some(ToolVerdict::UnknownName)
    );
}

#[test]
fn names_are_only_unknown_where_all_tools_are_functions() {
    let calls = Api::Chat.tool_calls(&response_with(&[("search", "{}")]));
    assert_eq!(ToolVerdict::of(r#"[{"type":"web_search"}]"#, &calls), Some(ToolVerdict::Valid));
}

#[test]
fn too_much_is_not_judged() {
    let long = format!("\"{}", "x".repeat(MOST_BYTES));
    assert_eq!(verdict(&[("now", &long)]), None);
    assert_eq!(verdict(&vec![("now", "{"); MOST_CALLS + 1]), None);
    assert_eq!(verdict(&vec![("now", "{"); MOST_CALLS]), Some(ToolVerdict::InvalidJson));
}

/// The calls that a stream of these events makes.
fn streamed(dialect: Dialect, events: &[Value]) -> Vec<(String, String)> {
    let stamp = Stamp { generation_id: "gen-1".into(), model: "m".into(), provider: "P".into(), created: 1 };
    let mut reader = StreamReader::new(dialect, stamp, true);
    reader.gather_calls();
    let mut out = BytesMut::new();
    for event in events {
        reader.push(Bytes::from(format!("data: {event}\n\n")), &mut out).unwrap();
    }
    let calls = reader.take_calls().unwrap();
    calls.iter().map(|(name, arguments)| (name.into_owned(), arguments.into_owned())).collect()
}

fn made(name: &str, arguments: &str) -> (String, String) {
    (name.to_owned(), arguments.to_owned())
}

#[test]
fn chunks_of_every_dialect_are_put_together() {
    let expected = [made("weather", r#"{"city":"Kiel \"F\""}"#), made("now", "{}")];
    let chunk = |calls: Value| json!({"choices": [{"index": 0, "delta": {"tool_calls": calls}}]});
    let openai = [
        chunk(json!([{"index": 0, "id": "a", "type": "function", "function": {"name": "weather", "arguments": ""}}])),
        chunk(json!([{"index": 0, "function": {"arguments": "{\"city\":\"Ki"}}])),
        chunk(json!([{"index": 1, "id": "b", "type": "function", "function": {"name": "now", "arguments": "{}"}}])),
        chunk(json!([{"index": 0, "function": {"arguments": "el \\\"F\\\"\"}"}}])),
    ];
    assert_eq!(streamed(Dialect::OpenaiChat, &openai), expected);
    let anthropic = [
        json!({"type": "content_block_start", "index": 0, "content_block": {"type": "tool_use", "id": "a", "name": "weather", "input": {}}}),
        json!({"type": "content_block_delta", "index": 0, "delta": {"type": "input_json_delta", "partial_json": "{\"city\":\"Kiel "}}),
        json!({"type": "content_block_delta", "index": 0, "delta": {"type": "input_json_delta", "partial_json": "\\\"F\\\"\"}"}}),
        json!({"type": "content_block_stop", "index": 0}),
        json!({"type": "content_block_start", "index": 1, "content_block": {"type": "tool_use", "id": "b", "name": "now", "input": {}}}),
        json!({"type": "content_block_stop", "index": 1}),
    ];
    assert_eq!(streamed(Dialect::AnthropicMessages, &anthropic), expected);
    let parts =
        json!([{"functionCall": {"name": "weather", "args": {"city": "Kiel \"F\""}}}, {"functionCall": {"name": "now", "args": {}}}]);
    assert_eq!(streamed(Dialect::Gemini, &[json!({"candidates": [{"content": {"parts": parts}}]})]), expected);
}

#[test]
fn parallel_calls_under_one_index_are_told_apart_by_their_ids() {
    let chunk = |id: &str, name: &str, arguments: &str| {
        let call = json!({"index": 0, "id": id, "function": {"name": name, "arguments": arguments}});
        json!({"choices": [{"index": 0, "delta": {"tool_calls": [call]}}]})
    };
    let events = [chunk("a", "weather", "{"), chunk("a", "weather", "}"), chunk("b", "now", "{}")];
    assert_eq!(streamed(Dialect::OpenaiChat, &events), [made("weather", "{}"), made("now", "{}")]);
}
