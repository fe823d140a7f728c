//! A response of Converse, as one of the Messages API.

use bytes::Bytes;
use serde_json::{Value, json};

use crate::model::{
    failure::{Failure, FailureKind},
    limits::MAX_CONVERSE_VALUES,
};

pub(crate) fn to_message(body: &[u8]) -> Result<Bytes, Failure> {
    let response: Value = tidegate_json::tree(body, MAX_CONVERSE_VALUES).unwrap_or_default();
    let malformed = || Failure::seen(FailureKind::Malformed, "the provider's response is not one of Converse");
    let content: Vec<Value> = response["output"]["message"]["content"].as_array().ok_or_else(malformed)?.iter().filter_map(block).collect();
    let (stop_reason, usage) = (stop_reason(&response)?, usage(&response));
    let message = json!({ "type": "message", "role": "assistant", "content": content, "stop_reason": stop_reason, "stop_sequence": null, "usage": usage });
    Ok(message.to_string().into())
}

fn block(block: &Value) -> Option<Value> {
    let (kind, value) = block.as_object()?.iter().next()?;
    Some(match (kind.as_str(), &value["reasoningText"]) {
        ("text", _) => json!({ "type": "text", "text": value }),
        ("toolUse", _) => json!({ "type": "tool_use", "id": value["toolUseId"], "name": value["name"], "input": value["input"] }),
        ("reasoningContent", Value::Null) => json!({ "type": "redacted_thinking", "data": value.get("redactedContent")? }),
        ("reasoningContent", reasoning) => {
            json!({ "type": "thinking", "thinking": reasoning["text"], "signature": reasoning["signature"].as_str().unwrap_or_default() })
        }
        _ => return None,
    })
}

pub(super) fn stop_reason(response: &Value) -> Result<&'static str, Failure> {
    Ok(match response["stopReason"].as_str().unwrap_or_default() {
        "tool_use" => "tool_use",
        "max_tokens" => "max_tokens",
        "stop_sequence" => "stop_sequence",
        "model_context_window_exceeded" => "model_context_window_exceeded",
        "guardrail_intervened" | "content_filtered" => "refusal",
        reason @ ("malformed_model_output" | "malformed_tool_use") => {
            return Err(Failure::seen(FailureKind::Malformed, format!("the model stopped with `{reason}`")));
        }
        _ => "end_turn",
    })
}

/// In both APIs, the input tokens do not include cached ones.
pub(super) fn usage(response: &Value) -> Value {
    let usage = &response["usage"];
    let Some(input) = usage["inputTokens"].as_u64() else { return Value::Null };
    let count = |name: &str| usage[name].as_u64().unwrap_or_default();
    let for_an_hour = usage["cacheDetails"].as_array().into_iter().flatten().find(|detail| detail["ttl"] == "1h");
    let (written, for_an_hour) =
        (count("cacheWriteInputTokens"), for_an_hour.and_then(|detail| detail["inputTokens"].as_u64()).unwrap_or(0));
    json!({
        "input_tokens": input,
        "output_tokens": count("outputTokens"),
        "cache_read_input_tokens": count("cacheReadInputTokens"),
        "cache_creation_input_tokens": written,
        "cache_creation": { "ephemeral_5m_input_tokens": written.saturating_sub(for_an_hour), "ephemeral_1h_input_tokens": for_an_hour },
    })
}
