//! Google's `generateContent`, for clients of other APIs.
//!
//! Schemas are sent as JSON Schema (`parametersJsonSchema`, `responseJsonSchema`), which the API has accepted since its 2.0 models, so nothing is
//! rewritten into Google's own subset. The client gets thought signatures as `reasoning.encrypted` blocks with the id of the call that they belong
//! to, or without an id if they belong to text, and sends them back in the same form.

mod content;
mod grounding;
mod logprobs;
mod media;
mod request;
mod response;
mod stream;
mod thinking;
mod usage;

pub(crate) use content::FOREIGN_CALL;
pub(crate) use media::{UPLOADS, is_video_page, media_type_of};
pub(crate) use request::{encode, path};
pub(crate) use response::read_completion;
pub(crate) use stream::StreamDecoder;
pub(crate) use thinking::{Fitted, fitted};

use crate::model::facts::FinishReason;

/// Marks the reasoning blocks of this API, so that they are never sent to another one.
pub(crate) const REASONING_FORMAT: &str = "google-gemini-v1";

/// Why the model stopped, in the client's words. `called` says whether it called a function, which the API reports as an ordinary stop.
fn finish_reason(native: &str, called: bool) -> FinishReason {
    match native {
        "STOP" if called => FinishReason::ToolCalls,
        "MAX_TOKENS" | "CONTINUATION" => FinishReason::Length,
        "SAFETY"
        | "RECITATION"
        | "LANGUAGE"
        | "BLOCKLIST"
        | "PROHIBITED_CONTENT"
        | "SPII"
        | "IMAGE_SAFETY"
        | "IMAGE_PROHIBITED_CONTENT"
        | "IMAGE_RECITATION"
        | "MODEL_ARMOR"
        | "ESCALATION"
        | "PUP_LIMITED_DISABLED" => FinishReason::ContentFilter,
        "MALFORMED_FUNCTION_CALL"
        | "UNEXPECTED_TOOL_CALL"
        | "TOO_MANY_TOOL_CALLS"
        | "MISSING_THOUGHT_SIGNATURE"
        | "MALFORMED_RESPONSE"
        | "NO_IMAGE"
        | "IMAGE_OTHER" => FinishReason::Error,
        // `STOP`, `OTHER`, and any reason that is added in the future; the client also gets the native word.
        _ => FinishReason::Stop,
    }
}
