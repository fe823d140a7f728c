//! The `usage` object, and what else is known only at the end of a response.

use tidegate_json::Json;
use tidegate_ledger::Usage;

use crate::model::facts::{Closing, FinishReason};

/// Appends `usage` and the router metadata to a `response` object, after at least one other field. `theirs` is the upstream's own object, which
/// may know more.
pub(crate) fn write_closing(out: &mut Vec<u8>, usage: Option<&Usage>, theirs: Option<&[u8]>, closing: &Closing<'_>) {
    let mut fields = Json::continuing(out);
    let theirs = theirs.and_then(|theirs| theirs.strip_suffix(b"}")).filter(|theirs| theirs.len() > 1);
    match usage {
        _ if let Some(theirs) = theirs => {
            let out = fields.key("usage");
            out.extend_from_slice(theirs);
            if let Some(cost) = &closing.cost {
                cost.write(&mut Json::continuing(out));
            }
            out.push(b'}');
        }
        None if closing.cost.is_none() => fields.raw_at("usage", b"null"),
        usage => write_usage(fields.key("usage"), &usage.copied().unwrap_or_default(), closing),
    }
    if let Some(metadata) = closing.metadata.filter(|_| !closing.metadata_field.is_empty()) {
        fields.copy(closing.metadata_field, metadata);
    }
}

/// Appends `completed_at` to a `response` object that has ended for this reason.
pub(crate) fn write_completed_at(out: &mut Vec<u8>, finish: Option<FinishReason>, closing: &Closing<'_>) {
    let mut fields = Json::continuing(out);
    match finish {
        Some(FinishReason::Stop | FinishReason::ToolCalls) | None => fields.integer_at("completed_at", closing.now),
        Some(FinishReason::Length | FinishReason::ContentFilter | FinishReason::Error) => fields.raw_at("completed_at", b"null"),
    }
}

fn write_usage(out: &mut Vec<u8>, usage: &Usage, closing: &Closing<'_>) {
    out.push(b'{');
    let mut fields = Json::new(out);
    fields.integer_at("input_tokens", usage.prompt_tokens);
    let details = fields.key("input_tokens_details");
    details.push(b'{');
    let mut input = Json::new(details);
    input.integer_at("cached_tokens", usage.cached_tokens);
    input.integer_at("cache_write_tokens", usage.cache_write_tokens);
    details.push(b'}');
    fields.integer_at("output_tokens", usage.completion_tokens);
    let details = fields.key("output_tokens_details");
    details.push(b'{');
    Json::new(details).integer_at("reasoning_tokens", usage.reasoning_tokens);
    details.push(b'}');
    fields.integer_at("total_tokens", usage.total_tokens());
    if let Some(cost) = &closing.cost {
        cost.write(&mut fields);
    }
    out.push(b'}');
}
