//! Tests `reasoning.exclude`: the client gets none of the reasoning that an upstream sends. Signatures pass through, because a vendor needs
//! them back with the results of its tool calls.

#![expect(clippy::unwrap_used, reason = "what cannot be parsed has failed the test")]

use bytes::{Bytes, BytesMut};
use serde_json::{Value, json};
use tidegate_wire::{Api, Call, ClientApi, Closing, Dialect, ReadLimits, Stamp, StreamReader, read_completion};

const REASONING: &str = "a secret thought";
const SIGNATURE: &str = "c2lnbmF0dXJl";

/// A response with a reasoning block, as each dialect writes it: whole, and as the events of a stream. The last one's reasoning block is
/// not signed.
fn responses() -> Vec<(Dialect, Value, Vec<Value>, bool)> {
    let chat = |part: &str, detail: Value| {
        let part_with_reasoning = json!({"role": "assistant", "content": "hello", "reasoning": REASONING, "reasoning_details": [detail]});
        json!({"id": "up", "choices": [{"index": 0, part: part_with_reasoning, "finish_reason": "stop"}]})
    };
    let signed = json!({"type": "reasoning.text", "text": REASONING, "signature": SIGNATURE, "format": "x", "index": 0});
    let summary = json!({"type": "reasoning.summary", "summary": REASONING, "format": "x", "index": 0});
    let block = |kind: &str, text: &str| json!({"type": kind, kind: text});
    let gemini = json!({"candidates": [{"content": {"parts": [
        {"text": REASONING, "thought": true}, {"text": "hello", "thoughtSignature": SIGNATURE}]}, "finishReason": "STOP"}]});
    let sealed = json!({"type": "reasoning", "id": "rs_1", "summary": [{"type": "summary_text", "text": REASONING}], "encrypted_content": SIGNATURE});
    let said = json!({"type": "message", "role": "assistant", "content": [{"type": "output_text", "text": "hello"}]});
    vec![
        (Dialect::OpenaiChat, chat("message", signed.clone()), vec![chat("delta", signed)], true),
        (Dialect::OpenaiChat, chat("message", summary.clone()), vec![chat("delta", summary)], false),
        (
            Dialect::AnthropicMessages,
            json!({"content": [{"type": "thinking", "thinking": REASONING, "signature": SIGNATURE}, block("text", "hello")], "stop_reason": "end_turn"}),
            vec![
                json!({"type": "content_block_start", "index": 0, "content_block": block("thinking", "")}),
                json!({"type": "content_block_delta", "index": 0, "delta": {"type": "thinking_delta", "thinking": REASONING}}),
                json!({"type": "content_block_delta", "index": 0, "delta": {"type": "signature_delta", "signature": SIGNATURE}}),
                json!({"type": "content_block_stop", "index": 0}),
                json!({"type": "content_block_start", "index": 1, "content_block": block("text", "hello")}),
                json!({"type": "message_delta", "delta": {"stop_reason": "end_turn"}}),
                json!({"type": "message_stop"}),
            ],
            true,
        ),
        (Dialect::Gemini, gemini.clone(), vec![gemini], true),
        (
            Dialect::OpenaiResponses,
            json!({"status": "completed", "output": [sealed, said]}),
            vec![
                json!({"type": "response.output_item.added", "output_index": 0, "item": {"type": "reasoning", "id": "rs_1", "summary": []}}),
                json!({"type": "response.reasoning_summary_text.delta", "output_index": 0, "delta": REASONING}),
                json!({"type": "response.output_item.done", "output_index": 0, "item": sealed}),
                json!({"type": "response.output_text.delta", "output_index": 1, "delta": "hello"}),
                json!({"type": "response.output_item.done", "output_index": 1, "item": said}),
                json!({"type": "response.completed", "response": {"status": "completed"}}),
            ],
            true,
        ),
        (
            Dialect::AnthropicMessages,
            json!({"content": [block("thinking", REASONING), block("text", "hello")], "stop_reason": "end_turn"}),
            vec![
                json!({"type": "content_block_start", "index": 0, "content_block": block("thinking", REASONING)}),
                json!({"type": "content_block_start", "index": 1, "content_block": block("text", "hello")}),
                json!({"type": "message_delta", "delta": {"stop_reason": "end_turn"}}),
            ],
            false,
        ),
    ]
}

fn stamp() -> Stamp {
    Stamp { generation_id: "gen-1".into(), model: "author/model".into(), provider: "Vendor".into(), created: 1 }
}

const EXCLUDE: &str = r#", "reasoning": {"effort": "low", "exclude": true}"#;

fn call(fields: &str) -> Call {
    let call = format!(r#"{{"model": "author/model", "messages": [{{"role": "user", "content": "x"}}]{fields}}}"#);
    Api::Chat.read(Bytes::from(call), &ReadLimits::default()).unwrap()
}

fn whole(dialect: Dialect, body: &Value, fields: &str) -> String {
    let completion = read_completion(dialect, body.to_string().into(), Some(&call(fields)), &stamp()).unwrap();
    String::from_utf8(completion.write(&Closing::default()).0.to_vec()).unwrap()
}

fn streamed(dialect: Dialect, events: &[Value], fields: &str) -> String {
    let mut reader = StreamReader::for_call(&call(fields), dialect, stamp());
    let mut out = BytesMut::new();
    for event in events {
        reader.push(format!("data: {event}\n\n").into(), &mut out).unwrap();
    }
    reader.end().unwrap();
    String::from_utf8(out.to_vec()).unwrap()
}

#[test]
fn no_dialect_shows_excluded_reasoning() {
    for (dialect, body, events, signed) in responses() {
        for (shown, hidden) in [
            (whole(dialect, &body, ""), whole(dialect, &body, EXCLUDE)),
            (streamed(dialect, &events, ""), streamed(dialect, &events, EXCLUDE)),
        ] {
            assert!(shown.contains(REASONING), "{dialect:?}: {shown}");
            assert!(!hidden.contains(REASONING), "{dialect:?}: {hidden}");
            assert!(hidden.contains("hello"), "{dialect:?}: {hidden}");
            assert_eq!(hidden.contains(SIGNATURE), signed, "{dialect:?}: {hidden}");
        }
    }
}

#[test]
fn chunks_keep_flowing_while_a_model_thinks_unseen() {
    let reasoning = json!({"type": "content_block_start", "index": 0, "content_block": {"type": "thinking", "thinking": REASONING}});
    let mut reader = StreamReader::for_call(&call(EXCLUDE), Dialect::AnthropicMessages, stamp());
    let mut out = BytesMut::new();
    assert!(reader.push(format!("data: {reasoning}\n\n").into(), &mut out).unwrap().content);
    assert!(out.starts_with(b"data: {"), "{out:?}");
}
