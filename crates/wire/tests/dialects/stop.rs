//! Tests stop sequences at a model that has none.

#![expect(clippy::unwrap_used, reason = "what cannot be read has failed the test")]

use bytes::BytesMut;
use serde_json::{Value, json};
use tidegate_wire::{Api, Call, Closing, Dialect, ResponseForm, Stamp, StreamReader, read_completion};

use crate::exchange::{body, read, write};

fn call(api: Api, stop: &[&str]) -> Call {
    let name = if api == Api::Messages { "stop_sequences" } else { "stop" };
    read(api, &json!({ "model": "m", "max_tokens": 99, "messages": [{ "role": "user", "content": "a" }], name: stop })).unwrap()
}

fn form(call: &Call) -> ResponseForm {
    let request = write(call, "openai", "gpt-5.5").unwrap();
    assert_eq!(body(&request).get("stop"), None);
    ResponseForm { fits: request.response_fits, applies_stop: request.applies_stop(), ..Dialect::OpenaiChat.into() }
}

fn stamp() -> Stamp {
    Stamp { generation_id: "gen-1".into(), model: "m".into(), provider: "Vendor".into(), created: 1 }
}

/// The provider ends with a call of a tool, after this text.
fn ending(name: &str, text: &str) -> Value {
    let calls = json!([{ "index": 0, "id": "c", "type": "function", "function": { "name": "find", "arguments": "{}" } }]);
    let choice = json!({ "index": 0, name: { "content": text, "tool_calls": calls }, "finish_reason": "tool_calls" });
    json!({ "choices": [choice], "usage": { "prompt_tokens": 1, "completion_tokens": 50 } })
}

fn whole(call: &Call, text: &str) -> Value {
    let completion = read_completion(form(call), ending("message", text).to_string().into(), Some(call), &stamp()).unwrap();
    tidegate_json::from_slice(&completion.write(&Closing::default()).0).unwrap()
}

/// The client's events, if the provider sends `size` characters in each chunk.
fn streamed(call: &Call, text: &str, size: usize) -> Vec<Value> {
    let mut reader = StreamReader::for_call(call, form(call), stamp());
    let mut out = BytesMut::new();
    let characters: Vec<char> = text.chars().collect();
    let chunks =
        characters.chunks(size).map(|chunk| json!({ "choices": [{ "index": 0, "delta": { "content": String::from_iter(chunk) } }] }));
    for event in chunks.chain([ending("delta", "")]) {
        reader.push(format!("data: {event}\n\n").into(), &mut out).unwrap();
    }
    reader.end().unwrap();
    reader.close(&Closing::default(), &mut out);
    str::from_utf8(&out).unwrap().lines().filter_map(|line| tidegate_json::from_str(line.strip_prefix("data: ")?).ok()).collect()
}

#[test]
fn the_text_ends_at_the_first_sequence_however_it_is_chunked() {
    for (stop, text, expected, reason) in [
        (&["\nEND"][..], "say \"é\"\nEN\nEND more", "say \"é\"\nEN", "stop"),
        (&["aab"], "aaaab", "aa", "stop"),
        (&["abcd", "bc"], "xabcd", "xa", "stop"),
        (&["ée"], "éée", "é", "stop"),
        (&["END"], "END", "", "stop"),
        (&["END"], "almost EN", "almost EN", "tool_calls"),
    ] {
        let call = call(Api::Chat, stop);
        let response = whole(&call, text);
        let choice = &response["choices"][0];
        assert_eq!((choice["message"]["content"].as_str().unwrap_or_default(), &choice["finish_reason"]), (expected, &json!(reason)));
        assert_eq!(choice["message"]["tool_calls"].is_array(), reason == "tool_calls", "{response}");
        assert_eq!(response["usage"]["completion_tokens"], 50, "the provider bills all of it");
        for size in [1, 2, 3, 100] {
            let events = streamed(&call, text, size);
            let choices = || events.iter().map(|event| &event["choices"][0]);
            assert_eq!(choices().filter_map(|choice| choice["delta"]["content"].as_str()).collect::<String>(), expected, "{size}");
            assert_eq!(choices().filter_map(|choice| choice["finish_reason"].as_str()).collect::<Vec<_>>(), [reason]);
            assert_eq!(choices().any(|choice| choice["delta"]["tool_calls"].is_array()), reason == "tool_calls");
            assert_eq!(events.last().unwrap()["usage"]["completion_tokens"], 50);
        }
    }
}

#[test]
fn a_client_of_messages_is_told_the_sequence() {
    let call = call(Api::Messages, &["one", "two"]);
    let response = whole(&call, "a two one");
    let events = streamed(&call, "a two one", 2);
    let delta = &events.iter().find(|event| event["type"] == "message_delta").unwrap()["delta"];
    for end in [&response, delta] {
        assert_eq!((&end["stop_reason"], &end["stop_sequence"]), (&json!("stop_sequence"), &json!("two")));
    }
}

#[test]
fn a_model_that_has_stop_sequences_applies_them_itself() {
    let request = write(&call(Api::Chat, &["END"]), "openai", "gpt-4.1").unwrap();
    assert_eq!((&body(&request)["stop"], request.applies_stop()), (&json!(["END"]), false));
}

#[test]
fn a_sequence_above_the_limit_is_reported_as_dropped() {
    let request = write(&call(Api::Chat, &[&"a".repeat(257)]), "openai", "gpt-5.5").unwrap();
    assert_eq!((&request.dropped[..], request.applies_stop()), (&["stop"][..], false));
}
