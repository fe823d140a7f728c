//! The translation of one turn is a prefix of the translation of the next, cache breakpoints aside. Otherwise a provider's prompt cache misses.

#![allow(clippy::unwrap_used)]

use proptest::prelude::*;
use serde_json::{Value, json};
use tidegate_wire::{Api, ClientApi, Dialect, ModelName, ProviderCatalog, ReadLimits, Target, encode};

/// A response of the model, and what the client adds before it asks again.
#[derive(Debug, Clone, Copy)]
struct Turn {
    /// Without calls, the model says a text and the user speaks next.
    calls: usize,
    /// A system message before or after what the client adds.
    system_before: bool,
    system_after: bool,
}

/// The messages of `turn` in `api`. Call ids repeat in each turn, as those of some servers do.
fn messages(api: Api, number: usize, turn: Turn) -> Vec<Value> {
    let each = |make: &dyn Fn(String) -> Value| (0..turn.calls).map(|call| make(format!("read:{call}"))).collect::<Vec<Value>>();
    let result = format!("result {number}");
    let (mut response, input) = match api {
        _ if turn.calls == 0 => (vec![text(api, "assistant", "done")], vec![text(api, "user", &format!("question {number}"))]),
        Api::Messages => (
            vec![json!({"role": "assistant", "content": each(&|id| json!({"type": "tool_use", "id": id, "name": "read", "input": {}}))})],
            vec![json!({"role": "user", "content": each(&|id| json!({"type": "tool_result", "tool_use_id": id, "content": result}))})],
        ),
        Api::Responses => (
            each(&|id| json!({"type": "function_call", "call_id": id, "name": "read", "arguments": "{}"})),
            each(&|id| json!({"type": "function_call_output", "call_id": id, "output": result})),
        ),
        Api::Gemini => (
            vec![json!({"role": "model", "parts": each(&|_| json!({"functionCall": {"name": "read", "args": {}}}))})],
            vec![
                json!({"role": "user", "parts": each(&|_| json!({"functionResponse": {"name": "read", "response": {"output": result}}}))}),
            ],
        ),
        _ => (
            vec![
                json!({"role": "assistant", "tool_calls": each(&|id| json!({"id": id, "function": {"name": "read", "arguments": "{}"}}))}),
            ],
            each(&|id| json!({"role": "tool", "tool_call_id": id, "content": result})),
        ),
    };
    let note = |wanted: bool| (wanted && api != Api::Gemini).then(|| text(api, "system", &format!("note {number}")));
    response.extend(note(turn.system_before && turn.calls == 0).into_iter().chain(input).chain(note(turn.system_after)));
    response
}

fn text(api: Api, role: &str, text: &str) -> Value {
    match api {
        Api::Gemini => json!({"role": if role == "assistant" { "model" } else { role }, "parts": [{"text": text}]}),
        _ => json!({"role": role, "content": text}),
    }
}

fn request(api: Api, messages: &[Value]) -> Value {
    let schema = json!({"type": "object"});
    match api {
        Api::Messages => {
            json!({"max_tokens": 99, "system": "rules", "messages": messages, "tools": [{"name": "read", "input_schema": schema}]})
        }
        Api::Responses => json!({"instructions": "rules", "input": messages, "tools": [{"type": "function", "name": "read"}]}),
        Api::Gemini => json!({"contents": messages, "tools": [{"functionDeclarations": [{"name": "read"}]}]}),
        _ => json!({"messages": messages, "tools": [{"type": "function", "function": {"name": "read"}}]}),
    }
}

/// Everything of the provider's request but its conversation, and the conversation.
fn translate(api: Api, (dialect, provider, model): (Dialect, &str, &str), request: &Value) -> (Value, Vec<Value>) {
    let provider = ProviderCatalog::shipped().get(provider).unwrap();
    let quirks = &provider.quirks_of(ModelName { slug: model, upstream: model });
    let target =
        Target { dialect, model, provider, quirks, supports: &|_| true, context_length: None, max_output: None, user: None, stream: false };
    let call = api.read(request.to_string().into(), &ReadLimits::default()).unwrap();
    let body = String::from_utf8(encode(&call, &target).unwrap().contiguous_body().to_vec()).unwrap();
    assert!(body.matches("cache_control").count() <= 4);
    let mut body: Value = tidegate_json::from_str(&body.replace(r#","cache_control":{"type":"ephemeral"}"#, "")).unwrap();
    let conversation = ["messages", "input", "contents"].into_iter().find_map(|name| body.as_object_mut()?.remove(name)).unwrap();
    (body, conversation.as_array().unwrap().clone())
}

const TARGETS: [(Dialect, &str, &str); 7] = [
    (Dialect::AnthropicMessages, "anthropic", "claude-sonnet-4-6"),
    (Dialect::AnthropicMessages, "anthropic", "claude-opus-5-5"),
    (Dialect::Gemini, "google-ai-studio", "gemini-3.5-flash"),
    (Dialect::OpenaiResponses, "openai", "gpt-5.5"),
    (Dialect::OpenaiChat, "openai", "gpt-4.1"),
    (Dialect::OpenaiChat, "sglang", "qwen3.6-27b"),
    (Dialect::OpenaiChat, "openrouter", "anthropic/claude-opus-5"),
];

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn each_turn_is_a_prefix_of_the_next(turns in prop::collection::vec((0..3_usize, any::<bool>(), any::<bool>()), 1..6)) {
        for api in [Api::Chat, Api::Messages, Api::Responses, Api::Gemini] {
            for target in TARGETS {
                let mut history = vec![text(api, "user", "start")];
                let mut before = translate(api, target, &request(api, &history));
                for (number, &(calls, system_before, system_after)) in turns.iter().enumerate() {
                    history.extend(messages(api, number, Turn { calls, system_before, system_after }));
                    let next = translate(api, target, &request(api, &history));
                    prop_assert_eq!(&next.0, &before.0, "{:?} at {:?}", api, target);
                    prop_assert_eq!(&next.1[..before.1.len()], &before.1[..], "{:?} at {:?}", api, target);
                    before = next;
                }
            }
        }
    }
}
