//! The `usage` object, and what else is known only at the end of a response.

use tidegate_json::Json;
use tidegate_ledger::Usage;

use crate::model::{
    facts::{Closing, Cost},
    usage::{Part, RawUsage},
};

/// Writes `,"usage":{…}` and the field with the router metadata, after at least one other field. `upstream` is the upstream's own usage object,
/// whose unknown fields are kept. If nothing is known about usage, nothing is written about it.
pub(crate) fn write_closing(out: &mut Vec<u8>, usage: Option<&Usage>, upstream: Option<&RawUsage>, closing: &Closing<'_>) {
    let mut fields = Json::continuing(out);
    if usage.is_some() || closing.cost.is_some() {
        let usage = usage.copied().unwrap_or_default();
        write_usage(fields.key("usage"), &usage, upstream, closing.cost.as_ref());
    }
    if let Some(metadata) = closing.metadata.filter(|_| !closing.metadata_field.is_empty()) {
        fields.copy(closing.metadata_field, metadata);
    }
}

fn write_usage(out: &mut Vec<u8>, usage: &Usage, upstream: Option<&RawUsage>, cost: Option<&Cost<'_>>) {
    let copy = |out: &mut Vec<u8>, place: Part| {
        if let Some(upstream) = upstream {
            upstream.copy(place, out);
        }
    };
    // Every response runs this code, so the fixed text is written in large chunks.
    out.extend_from_slice(b"{\"prompt_tokens\":");
    Json::new(out).integer(usage.prompt_tokens);
    out.extend_from_slice(b",\"completion_tokens\":");
    Json::new(out).integer(usage.completion_tokens);
    out.extend_from_slice(b",\"total_tokens\":");
    Json::new(out).integer(usage.total_tokens());
    if let Some(cost) = cost {
        out.extend_from_slice(b",\"cost\":");
        out.extend_from_slice(cost.total.as_bytes());
        out.extend_from_slice(if cost.is_byok { b",\"is_byok\":true" } else { b",\"is_byok\":false" });
    }
    out.extend_from_slice(b",\"prompt_tokens_details\":{\"cached_tokens\":");
    Json::new(out).integer(usage.cached_tokens);
    out.extend_from_slice(b",\"cache_write_tokens\":");
    Json::new(out).integer(usage.cache_write_tokens);
    copy(out, Part::PromptDetails);
    if let Some(cost) = cost {
        out.extend_from_slice(b"},\"cost_details\":{\"upstream_inference_cost\":");
        out.extend_from_slice(cost.upstream.as_bytes());
        out.extend_from_slice(b",\"upstream_inference_prompt_cost\":");
        out.extend_from_slice(cost.upstream_prompt.as_bytes());
        out.extend_from_slice(b",\"upstream_inference_completions_cost\":");
        out.extend_from_slice(cost.upstream_completion.as_bytes());
    }
    out.extend_from_slice(b"},\"completion_tokens_details\":{\"reasoning_tokens\":");
    Json::new(out).integer(usage.reasoning_tokens);
    copy(out, Part::CompletionDetails);
    out.push(b'}');
    copy(out, Part::Beside);
    out.push(b'}');
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::model::{facts::Facts, usage::read_openai};
    use tidegate_json::scan::Cursor;

    #[test]
    fn the_written_object_keeps_what_it_does_not_know() {
        let json = br#"{"prompt_tokens":1,"queue_time":0.5,"cost":9,"prompt_tokens_details":{"cached_tokens":1,"text_tokens":4,"audio_tokens":null}}"#;
        let (span, theirs) = read_openai(&mut Cursor::open(json).unwrap(), &mut Facts::default()).unwrap();
        let upstream = RawUsage::new(Bytes::copy_from_slice(span.of(json)), theirs);
        let usage = Usage { prompt_tokens: 10, completion_tokens: 5, cached_tokens: 3, ..Usage::default() };
        let cost = Cost { total: "0.1", upstream: "0.09", upstream_prompt: "0.05", upstream_completion: "0.04", is_byok: false };
        let closing =
            Closing { cost: Some(cost), metadata: Some("{\"attempt\":1}"), metadata_field: "openrouter_metadata", now: 1_800_000_000 };
        let mut out = b"{\"id\":1".to_vec();
        write_closing(&mut out, Some(&usage), Some(&upstream), &closing);
        out.push(b'}');
        let value: serde_json::Value = tidegate_json::from_slice(&out).unwrap();
        assert_eq!(
            value,
            serde_json::json!({
                "id": 1,
                "usage": {
                    "prompt_tokens": 10, "completion_tokens": 5, "total_tokens": 15, "cost": 0.1, "is_byok": false,
                    "prompt_tokens_details": {"cached_tokens": 3, "cache_write_tokens": 0, "text_tokens": 4},
                    "cost_details": {
                        "upstream_inference_cost": 0.09,
                        "upstream_inference_prompt_cost": 0.05,
                        "upstream_inference_completions_cost": 0.04
                    },
                    "completion_tokens_details": {"reasoning_tokens": 0},
                    "queue_time": 0.5
                },
                "openrouter_metadata": {"attempt": 1}
            })
        );
    }

    #[test]
    fn nothing_known_writes_nothing() {
        let mut out = Vec::new();
        write_closing(&mut out, None, None, &Closing::default());
        assert!(out.is_empty());
    }
}
