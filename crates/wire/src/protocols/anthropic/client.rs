//! Anthropic's Messages API, as Claude Code and Anthropic's SDKs speak it.
//!
//! An upstream that speaks the same API gets the caller's bytes, and the caller gets its events ([`forward`]): much of this API exists nowhere
//! else. For every other upstream, the request is rewritten as a chat completion ([`request`]), and the answer is written as blocks ([`stream`],
//! [`response`]).

mod content;
mod error;
mod facts;
mod forward;
mod request;
mod response;
mod stream;
mod tool_calls;
mod tools;
mod usage;
pub(crate) mod visit;

pub(crate) use self::{
    error::{error, write_stream_error},
    facts::{History, scan},
    forward::{Forwarder, encode, is_taken, read_completion},
    request::{translate, translate_tools},
    response::answer,
    stream::StreamWriter,
    tool_calls::read_tool_calls,
    usage::write_closing,
};

use crate::model::facts::{Facts, FinishReason};

/// Members of chat completions under the names of this API.
pub(crate) const FIELD_NAMES: [(&str, &str); 7] = [
    ("reasoning", "thinking"),
    ("response_format", "output_config.format"),
    ("verbosity", "output_config.effort"),
    ("stop", "stop_sequences"),
    ("web_search_options", "tools"),
    ("parallel_tool_calls", "tool_choice"),
    ("user", "metadata"),
];

/// Why the model stopped, in the words of this API. An upstream that speaks it has already used them.
fn stop_reason(facts: &Facts) -> &str {
    let native = facts.native_finish_reason.as_deref().filter(|native| STOP_REASONS.contains(native));
    native.unwrap_or(match facts.finish_reason {
        Some(FinishReason::Length) => "max_tokens",
        Some(FinishReason::ToolCalls) => "tool_use",
        Some(FinishReason::ContentFilter) => "refusal",
        Some(FinishReason::Stop | FinishReason::Error) | None => "end_turn",
    })
}

const STOP_REASONS: [&str; 7] =
    ["end_turn", "max_tokens", "stop_sequence", "tool_use", "pause_turn", "refusal", "model_context_window_exceeded"];
