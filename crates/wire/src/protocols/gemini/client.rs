//! Google's Gemini API, as Gemini CLI and Google's SDKs speak it: `models/{model}:generateContent`.
//!
//! The path says which model is asked and whether the response is streamed ([`InPath`](super::InPath)). An upstream that speaks the same API gets
//! the client's bytes, and the client gets the upstream's response ([`forward`]). For every other upstream, the request is rewritten as a chat
//! completion ([`request`]), and the response is written as candidates with parts ([`stream`], [`response`]).

mod calls;
mod content;
mod error;
mod facts;
mod forward;
mod frames;
mod history;
mod media;
mod object;
mod parts;
mod request;
mod response;
mod schema;
mod signature;
mod stream;
mod tool_calls;
mod tools;
mod usage;
pub(crate) mod visit;

pub(crate) use self::{
    error::{error, write_stream_error},
    facts::scan,
    forward::{Forwarder, encode, read_completion},
    frames::{KEEP_ALIVE, write_note},
    request::{prompt, translate, translate_tools},
    response::write_response,
    stream::StreamWriter,
    tool_calls::read_tool_calls,
    usage::write_closing,
};

use crate::model::{context::History, facts::FinishReason};

/// Fields of chat completions under the names of this API.
pub(crate) const FIELD_NAMES: [(&str, &str); 22] = [
    ("messages", "contents"),
    ("max_tokens", "generationConfig.maxOutputTokens"),
    ("max_completion_tokens", "generationConfig.maxOutputTokens"),
    ("temperature", "generationConfig.temperature"),
    ("top_p", "generationConfig.topP"),
    ("top_k", "generationConfig.topK"),
    ("n", "generationConfig.candidateCount"),
    ("stop", "generationConfig.stopSequences"),
    ("seed", "generationConfig.seed"),
    ("presence_penalty", "generationConfig.presencePenalty"),
    ("frequency_penalty", "generationConfig.frequencyPenalty"),
    ("logprobs", "generationConfig.responseLogprobs"),
    ("top_logprobs", "generationConfig.logprobs"),
    ("response_format", "generationConfig.responseMimeType"),
    ("structured_outputs", "generationConfig.responseSchema"),
    ("reasoning", THINKING),
    ("include_reasoning", THINKING),
    ("modalities", "generationConfig.responseModalities"),
    ("image_config", "generationConfig.imageConfig"),
    ("tool_choice", "toolConfig"),
    ("web_search_options", "tools"),
    ("service_tier", "serviceTier"),
];

const THINKING: &str = "generationConfig.thinkingConfig";

/// Why the model stopped, in the words of this API. An upstream that speaks it has already used them.
fn finish_reason(reason: Option<FinishReason>, native: &str) -> &str {
    if FINISH_REASONS.contains(&native) {
        return native;
    }
    match reason {
        Some(FinishReason::Length) => "MAX_TOKENS",
        Some(FinishReason::ContentFilter) => "SAFETY",
        Some(FinishReason::Error) => "OTHER",
        Some(FinishReason::Stop | FinishReason::ToolCalls) | None => "STOP",
    }
}

/// Google's finish reasons. SDKs write a warning about every other word.
const FINISH_REASONS: [&str; 23] = [
    "STOP",
    "MAX_TOKENS",
    "SAFETY",
    "RECITATION",
    "LANGUAGE",
    "OTHER",
    "BLOCKLIST",
    "PROHIBITED_CONTENT",
    "SPII",
    "MALFORMED_FUNCTION_CALL",
    "IMAGE_SAFETY",
    "IMAGE_PROHIBITED_CONTENT",
    "IMAGE_OTHER",
    "NO_IMAGE",
    "IMAGE_RECITATION",
    "UNEXPECTED_TOOL_CALL",
    "TOO_MANY_TOOL_CALLS",
    "MISSING_THOUGHT_SIGNATURE",
    "MALFORMED_RESPONSE",
    "ESCALATION",
    "PUP_LIMITED_DISABLED",
    "CONTINUATION",
    "MODEL_ARMOR",
];
