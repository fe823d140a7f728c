//! Anthropic's Messages API, for callers of other APIs. [`crate::protocols::anthropic::client`] serves callers who speak this API.
//!
//! Structured output is obtained in one of three ways, chosen in [`structured`]: by the API's own `output_config.format`, if the endpoint
//! declares `structured_outputs`, with the schema rewritten into the form that the API accepts; by a single forced tool with a reserved
//! name, whose arguments the readers here turn back into text, so that they need not know the request; or by an instruction, if a forced
//! tool is not allowed. Interleaved thinking is not asked for, because the caller's dialect cannot say where a thinking block was between
//! texts and calls. Models that interleave without being asked get their thinking blocks back at the start of the message.

mod breakpoints;
pub(crate) mod cloud;
mod content;
mod ids;
mod media;
mod request;
mod response;
mod sampling;
mod stream;
mod structured;
mod system;
mod thinking;
mod tools;
mod usage;

pub(crate) use ids::CallNames;
pub(crate) use request::{encode, path, version};
pub(crate) use response::read_completion;
pub(crate) use stream::StreamDecoder;
pub(crate) use thinking::DEFAULT_MAX_TOKENS;

use crate::model::facts::FinishReason;

/// Marks the reasoning blocks of this API, so that they are never sent to another one.
pub(crate) const REASONING_FORMAT: &str = "anthropic-claude-v1";

/// The tool that is used for structured output; its arguments are the response.
const OUTPUT_TOOL: &str = "tidegate_json_answer";

/// Why the model stopped, in the caller's words.
fn finish_reason(stop_reason: &str) -> FinishReason {
    match stop_reason {
        "max_tokens" | "model_context_window_exceeded" | "pause_turn" | "compaction" => FinishReason::Length,
        "tool_use" => FinishReason::ToolCalls,
        "refusal" => FinishReason::ContentFilter,
        // `end_turn`, `stop_sequence`, and any reason that is added in the future: the text before it is complete.
        _ => FinishReason::Stop,
    }
}
