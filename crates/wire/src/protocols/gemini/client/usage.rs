//! `usageMetadata`, and what else is known only at the end of a response.

use tidegate_json::Json;
use tidegate_ledger::Usage;

use crate::model::facts::Closing;

/// Appends `usageMetadata` and the router metadata, after at least one other field. `theirs` is the upstream's own object, which knows more.
pub(crate) fn write_closing(out: &mut Vec<u8>, usage: Option<&Usage>, theirs: Option<&[u8]>, closing: &Closing<'_>) {
    let mut fields = Json::continuing(out);
    let theirs = theirs.and_then(|theirs| theirs.strip_suffix(b"}")).filter(|theirs| theirs.len() > 1);
    if theirs.is_some() || usage.is_some() || closing.cost.is_some() {
        let object = fields.key("usageMetadata");
        match theirs {
            Some(theirs) => object.extend_from_slice(theirs),
            None => write_counts(object, &usage.copied().unwrap_or_default()),
        }
        if let Some(cost) = &closing.cost {
            cost.write(&mut Json::continuing(object));
        }
        object.push(b'}');
    }
    if let Some(metadata) = closing.metadata.filter(|_| !closing.metadata_field.is_empty()) {
        fields.copy(closing.metadata_field, metadata);
    }
}

/// Writes the object without its closing brace. This API counts reasoning separately from the candidates.
fn write_counts(out: &mut Vec<u8>, usage: &Usage) {
    out.push(b'{');
    let mut fields = Json::new(out);
    fields.integer_at("promptTokenCount", usage.prompt_tokens);
    fields.integer_at("candidatesTokenCount", usage.completion_tokens.saturating_sub(usage.reasoning_tokens));
    fields.integer_at("totalTokenCount", usage.total_tokens());
    for (name, tokens) in [("cachedContentTokenCount", usage.cached_tokens), ("thoughtsTokenCount", usage.reasoning_tokens)] {
        if tokens > 0 {
            fields.integer_at(name, tokens);
        }
    }
}
