//! Anthropic's Messages API, for clients of other APIs. [`crate::protocols::anthropic::client`] serves clients that speak this API.
//!
//! Interleaved thinking is not asked for, because the client's dialect cannot say where a thinking block was between texts and calls. Models
//! that interleave without being asked get their thinking blocks back at the start of the message.

mod breakpoints;
pub(crate) mod cloud;
mod content;
mod media;
mod request;
mod response;
mod sampling;
mod stream;
mod system;
mod tools;
mod usage;

pub(crate) use request::{encode, path, version};
pub(crate) use response::read_completion;
pub(crate) use stream::StreamDecoder;

use crate::model::{canonical::CLAUDE_FORMAT, facts::FinishReason, structured::OUTPUT_TOOL};

/// Marks the reasoning blocks of this API, so that they are never sent to another one.
pub(crate) const REASONING_FORMAT: &str = CLAUDE_FORMAT;

/// Why the model stopped, in the client's words.
fn finish_reason(stop_reason: &str) -> FinishReason {
    match stop_reason {
        "max_tokens" | "model_context_window_exceeded" | "pause_turn" | "compaction" => FinishReason::Length,
        "tool_use" => FinishReason::ToolCalls,
        "refusal" => FinishReason::ContentFilter,
        "schema_enforcement_failed" | "server_timeout" => FinishReason::Error,
        // `end_turn`, `stop_sequence`, and any reason that is added in the future: the text before it is complete.
        _ => FinishReason::Stop,
    }
}
