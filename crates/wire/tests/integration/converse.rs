//! Tests the conversion of Messages API requests to Bedrock's Converse.

use serde_json::{Value, json};
use tidegate_wire::{Api, CloudApi, Dialect, ModelName, ProviderCatalog, ReadLimits, Target, adapt_to_cloud, encode};

#[test]
fn turns_are_joined_and_blocks_are_converted() {
    let cached = json!({ "type": "text", "text": "b", "cache_control": { "type": "ephemeral" } });
    let request = json!({
        "model": "m", "max_tokens": 9, "system": "s", "tool_choice": { "type": "tool", "name": "f" },
        "tools": [{ "name": "f", "description": "", "input_schema": { "type": "object" } }],
        "messages": [
            { "role": "user", "content": "a" },
            { "role": "assistant", "content": " " },
            { "role": "user", "content": [cached] },
            { "role": "assistant", "content": [{ "type": "tool_use", "id": "c", "name": "f", "input": { "a": [0] } }] },
            { "role": "user", "content": [{ "type": "tool_result", "tool_use_id": "c", "content": [cached], "is_error": true }] },
        ],
    });
    let expected = json!({
        "system": [{ "text": "s" }], "inferenceConfig": { "maxTokens": 9 },
        "toolConfig": {
            "tools": [{ "toolSpec": { "name": "f", "inputSchema": { "json": { "type": "object" } } } }],
            "toolChoice": { "tool": { "name": "f" } },
        },
        "messages": [
            { "role": "user", "content": [{ "text": "a" }, { "text": "b" }, { "cachePoint": { "type": "default" } }] },
            { "role": "assistant", "content": [{ "toolUse": { "toolUseId": "c", "name": "f", "input": { "a": [0] } } }] },
            { "role": "user", "content": [{ "toolResult": { "toolUseId": "c", "content": [{ "text": "b" }], "status": "error" } }] },
        ],
    });
    assert_eq!(tidegate_json::from_slice::<Value>(&converted(request.to_string())).ok(), Some(expected));
}

#[test]
fn tool_arguments_do_not_become_a_tree() {
    let call = format!(r#"{{"type":"tool_use","id":"c","name":"f","input":{{"a":[{}0]}}}}"#, "0,".repeat(100_000));
    let request = format!(r#"{{"model":"m","max_tokens":9,"messages":[{{"role":"assistant","content":[{call}]}}]}}"#);
    let peak = allocation_counter::measure(|| assert!(converted(request.clone()).len() > call.len())).bytes_max;
    assert!(peak < 5 * request.len() as u64, "{peak} bytes");
}

#[expect(clippy::unwrap_used, reason = "the requests are valid")]
fn converted(request: String) -> bytes::Bytes {
    let (provider, model) = (ProviderCatalog::shipped().get("anthropic").unwrap(), "claude-sonnet-4-5");
    let mut quirks = provider.quirks_of(ModelName { slug: model, upstream: model });
    quirks.cloud_api = CloudApi::BedrockConverse;
    let (dialect, context_length, max_output, user, stream) = (Dialect::AnthropicMessages, None, None, None, false);
    let target = Target { dialect, model, provider, quirks: &quirks, supports: &|_| true, context_length, max_output, user, stream };
    let call = Api::Messages.read(request.into(), &ReadLimits::default()).unwrap();
    let mut request = encode(&call, &target).unwrap();
    adapt_to_cloud(&mut request, &call, &target, None).unwrap();
    request.contiguous_body()
}
