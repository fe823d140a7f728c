//! The `usage` object, and what else is known only at the end of a response.

use tidegate_json::Json;
use tidegate_ledger::Usage;

use crate::model::facts::Closing;

/// Appends `usage` and the router metadata, after at least one other field. `theirs` is the upstream's own object, which knows more.
pub(crate) fn write_closing(out: &mut Vec<u8>, usage: Option<&Usage>, theirs: Option<&[u8]>, closing: &Closing<'_>) {
    write_usage(Json::continuing(out).key("usage"), usage, theirs, closing);
    write_metadata(out, closing);
}

/// Writes the object.
pub(super) fn write_usage(out: &mut Vec<u8>, usage: Option<&Usage>, theirs: Option<&[u8]>, closing: &Closing<'_>) {
    let theirs = theirs.and_then(|theirs| theirs.strip_suffix(b"}")).filter(|theirs| theirs.len() > 1);
    if let Some(theirs) = theirs {
        out.extend_from_slice(theirs);
    } else {
        let usage = usage.copied().unwrap_or_default();
        out.push(b'{');
        let mut fields = Json::new(out);
        // This API counts cached tokens separately.
        fields.integer_at("input_tokens", usage.prompt_tokens.saturating_sub(usage.cached_tokens + usage.cache_write_tokens));
        fields.integer_at("cache_creation_input_tokens", usage.cache_write_tokens);
        fields.integer_at("cache_read_input_tokens", usage.cached_tokens);
        fields.integer_at("output_tokens", usage.completion_tokens);
        // The specification requires them, and allows null.
        for name in ["cache_creation", "output_tokens_details", "server_tool_use", "service_tier", "inference_geo"] {
            fields.raw_at(name, b"null");
        }
    }
    if let Some(cost) = &closing.cost {
        cost.write(&mut Json::continuing(out));
    }
    out.push(b'}');
}

/// Appends the router metadata, if it is wanted, after at least one other field.
pub(super) fn write_metadata(out: &mut Vec<u8>, closing: &Closing<'_>) {
    if let Some(metadata) = closing.metadata.filter(|_| !closing.metadata_field.is_empty()) {
        Json::continuing(out).copy(closing.metadata_field, metadata);
    }
}
