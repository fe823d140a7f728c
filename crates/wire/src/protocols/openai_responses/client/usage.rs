//! The `usage` object, and what else is known only at the end of an answer.

use tidegate_json::Json;
use tidegate_ledger::Usage;

use crate::model::facts::Closing;

/// Appends `usage` and the router metadata to a `response` object, after at least one other member. `theirs` is the upstream's own object, which
/// may know more.
pub(crate) fn write_closing(out: &mut Vec<u8>, usage: Option<&Usage>, theirs: Option<&[u8]>, closing: &Closing<'_>) {
    let mut members = Json::continuing(out);
    let theirs = theirs.and_then(|theirs| theirs.strip_suffix(b"}")).filter(|theirs| theirs.len() > 1);
    match usage {
        _ if let Some(theirs) = theirs => {
            let out = members.key("usage");
            out.extend_from_slice(theirs);
            if let Some(cost) = &closing.cost {
                cost.write(&mut Json::continuing(out));
            }
            out.push(b'}');
        }
        None if closing.cost.is_none() => members.raw_at("usage", b"null"),
        usage => write_usage(members.key("usage"), &usage.copied().unwrap_or_default(), closing),
    }
    if let Some(metadata) = closing.metadata.filter(|_| !closing.metadata_field.is_empty()) {
        members.copy(closing.metadata_field, metadata);
    }
}

fn write_usage(out: &mut Vec<u8>, usage: &Usage, closing: &Closing<'_>) {
    out.push(b'{');
    let mut members = Json::new(out);
    members.integer_at("input_tokens", usage.prompt_tokens);
    let details = members.key("input_tokens_details");
    details.push(b'{');
    let mut input = Json::new(details);
    input.integer_at("cached_tokens", usage.cached_tokens);
    input.integer_at("cache_write_tokens", usage.cache_write_tokens);
    details.push(b'}');
    members.integer_at("output_tokens", usage.completion_tokens);
    let details = members.key("output_tokens_details");
    details.push(b'{');
    Json::new(details).integer_at("reasoning_tokens", usage.reasoning_tokens);
    details.push(b'}');
    members.integer_at("total_tokens", usage.total_tokens());
    if let Some(cost) = &closing.cost {
        cost.write(&mut members);
    }
    out.push(b'}');
}
