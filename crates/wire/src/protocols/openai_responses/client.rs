//! OpenAI's Responses API, as coding agents and OpenAI's newer SDKs speak it. Stateless: the client sends the whole conversation each time.
//!
//! An upstream that speaks the same API gets the client's bytes, and the client gets its events ([`forward`]). For every other upstream, the
//! request is rewritten as a chat completion ([`request`]), and the response is written as items and events ([`stream`]).

pub(crate) mod compaction;
mod error;
mod facts;
mod forward;
mod input;
mod request;
mod settings;
mod stream;
mod tool_calls;
mod tools;
mod usage;
pub(crate) mod visit;

use tidegate_json::Json;

pub use self::{
    compaction::{Compaction, NoSummary},
    settings::RESPONSE_SETTINGS,
};
pub(crate) use self::{
    error::error,
    facts::{History, scan},
    forward::{Forwarder, encode, read_completion},
    request::{translate, translate_tools},
    stream::{StreamWriter, write_response},
    tool_calls::read_tool_calls,
    usage::{write_closing, write_completed_at},
};

use crate::model::{call::RequestFacts, context::Context, facts::Stamp, target::Target};

/// Whether an upstream of this API accepts the request as it came. Copies of the API and OpenAI's older models know only functions; they get the
/// request as a chat completion first.
pub(crate) fn is_taken(call: &RequestFacts, target: &Target<'_>) -> bool {
    target.quirks.custom_tools || !call.is_for_openai()
}

/// Fields of chat completions under the names of this API.
pub(crate) const FIELD_NAMES: [(&str, &str); 7] = [
    ("messages", "input"),
    ("max_tokens", "max_output_tokens"),
    ("max_completion_tokens", "max_output_tokens"),
    ("response_format", "text.format"),
    ("verbosity", "text.verbosity"),
    ("web_search_options", "tools"),
    ("logprobs", "include"),
];

/// The `response` object up to its `output`: `{"id":…,"output":`.
fn begin(stamp: &Stamp, status: &str, error: Option<&[u8]>, incomplete: Option<&str>, out: &mut Vec<u8>) {
    out.push(b'{');
    let mut fields = Json::new(out);
    fields.string_at("id", &stamp.generation_id);
    fields.string_at("object", "response");
    fields.integer_at("created_at", stamp.created);
    fields.string_at("status", status);
    fields.string_at("model", &stamp.model);
    fields.string_at("provider", &stamp.provider);
    fields.raw_at("error", error.unwrap_or(b"null"));
    let details = fields.key("incomplete_details");
    match incomplete {
        None => details.extend_from_slice(b"null"),
        Some(reason) => {
            details.push(b'{');
            Json::new(details).string_at("reason", reason);
            details.push(b'}');
        }
    }

    fields.raw_at("previous_response_id", b"null");
    fields.raw_at("store", b"false");
    fields.key("output");
}

/// Appends the fields after `output` to a response that has not completed. `settings` are [`Context::repeated`].
fn end_unfinished(settings: &[u8], out: &mut Vec<u8>) {
    write_settings(settings, None, out);
    out.extend_from_slice(b",\"completed_at\":null,\"usage\":null");
}

fn write_settings(settings: &[u8], service_tier: Option<&str>, out: &mut Vec<u8>) {
    if settings.is_empty() {
        settings::Settings::default().write(out);
    }
    out.extend_from_slice(settings);
    Json::continuing(out).string_at("service_tier", service_tier.unwrap_or("default"));
}
