//! Anthropic's Messages API, as Claude Code and Anthropic's SDKs speak it.
//!
//! An upstream that speaks the same API gets the client's bytes, and the client gets its events ([`forward`]): much of this API exists nowhere
//! else. For every other upstream, the request is rewritten as a chat completion ([`request`]), and the response is written as blocks ([`stream`],
//! [`response`]).

mod beta_fields;
mod content;
mod error;
mod facts;
mod forward;
mod history;
mod request;
mod response;
mod stream;
pub(crate) mod thinking;
mod tool_calls;
mod tools;
mod usage;
pub(crate) mod visit;

pub(crate) use self::{
    error::{error, write_stream_error},
    facts::{History, scan},
    forward::{Forwarder, encode, is_taken, read_completion},
    request::{translate, translate_tools},
    response::write_response,
    stream::StreamWriter,
    tool_calls::read_tool_calls,
    usage::write_closing,
};

use tidegate_json::Json;

use crate::model::facts::{Facts, FinishReason};

/// Fields of chat completions under the names of this API.
pub(crate) const FIELD_NAMES: [(&str, &str); 7] = [
    ("reasoning", "thinking"),
    ("response_format", "output_config.format"),
    ("verbosity", "output_config.effort"),
    ("stop", "stop_sequences"),
    ("web_search_options", "tools"),
    ("parallel_tool_calls", "tool_choice"),
    ("user", "metadata"),
];

/// Writes why the model stopped, in the words of this API. `stop_sequences` are those of the request.
fn write_stop_reason(facts: &Facts, stop_sequences: &[String], json: &mut Json<'_>) {
    let native = facts.native_finish_reason.as_deref().filter(|native| STOP_REASONS.contains(native));
    let sequence = facts.stop_sequence.as_deref().filter(|sequence| stop_sequences.iter().any(|asked| asked == sequence));
    let reason = match facts.finish_reason {
        Some(FinishReason::Length) => native.unwrap_or("max_tokens"),
        Some(FinishReason::ContentFilter) => "refusal",
        Some(FinishReason::ToolCalls) => "tool_use",
        Some(FinishReason::Stop) | None if facts.tool_calls > 0 => "tool_use",
        Some(FinishReason::Stop) if sequence.is_some() => "stop_sequence",
        // For an `Error` without such a reason, the edge sends an error instead; see `Api::unreportable_failure`.
        Some(FinishReason::Stop | FinishReason::Error) | None => native.unwrap_or("end_turn"),
    };
    json.string_at("stop_reason", reason);
    json.key("stop_sequence");
    match sequence.filter(|_| reason == "stop_sequence") {
        Some(sequence) => json.string(sequence),
        None => json.null(),
    }
    write_unused_fields(json);
}

/// Writes the fields beside a stop reason that the specification requires, and that no other API has.
fn write_unused_fields(json: &mut Json<'_>) {
    json.raw_at("stop_details", b"null");
    json.raw_at("container", b"null");
}

/// The provider's own reasons that say more than the normalized one.
pub(crate) const STOP_REASONS: [&str; 6] =
    ["stop_sequence", "pause_turn", "compaction", "model_context_window_exceeded", "schema_enforcement_failed", "server_timeout"];
