//! The options of a request that change its price, independent of the dialect.

use std::time::Duration;

use serde_json::Value;

use crate::breakpoint_cache::{FIVE_MINUTES, HOUR};
use crate::dialect::Dialect;
use crate::request::{prefixes, token_count};

/// What a request asks for beyond tokens at the standard rates.
#[derive(Debug, Clone, Default)]
pub(crate) struct PaidOptions {
    /// As the request names it.
    pub(crate) tier: Option<String>,
    pub(crate) fast: bool,
    pub(crate) us_only: bool,
    /// For a cache that needs no breakpoints.
    pub(crate) cache_lifetime: Duration,
    pub(crate) warming: bool,
    /// How many web searches the model may run.
    pub(crate) searches: u32,
    pub(crate) search_context: Option<String>,
    pub(crate) generates_image: bool,
    pub(crate) image_model: Option<String>,
    /// A prompt of more tokens than this is compacted.
    pub(crate) compact_above: Option<u32>,
    /// The model of the advisor tool.
    pub(crate) advisor: Option<String>,
    /// Names of the tools that the vendor runs.
    pub(crate) server_tools: Vec<String>,
    /// Tokens of the prompt that are audio.
    pub(crate) audio_tokens: u32,
}

impl PaidOptions {
    pub(crate) fn read(dialect: Dialect, body: &Value) -> Self {
        let usual = Self { cache_lifetime: FIVE_MINUTES, ..Self::default() };
        match dialect {
            Dialect::OpenaiChat => Self {
                tier: text(&body["service_tier"]),
                search_context: text(&body["web_search_options"]["search_context_size"]),
                ..usual
            },
            Dialect::OpenaiResponses => responses(body, usual),
            Dialect::AnthropicMessages => messages(body, usual),
            Dialect::Gemini => gemini(body, usual),
        }
    }
}

fn responses(body: &Value, usual: PaidOptions) -> PaidOptions {
    let cache = &body["prompt_cache_options"];
    let image = of_type(&body["tools"], "image_generation");
    PaidOptions {
        tier: text(&body["service_tier"]),
        cache_lifetime: if cache["ttl"] == "12h" { HOUR * 12 } else { HOUR / 2 },
        warming: cache["prewarm"] == true,
        searches: of_type(&body["tools"], "web_search").map_or(0, |_| token_count(body.get("max_tool_calls")).unwrap_or(u32::MAX)),
        generates_image: image.is_some(),
        image_model: image.and_then(|tool| text(&tool["model"])),
        ..usual
    }
}

fn messages(body: &Value, usual: PaidOptions) -> PaidOptions {
    let search = of_type(&body["tools"], "web_search_");
    let advisor = of_type(&body["tools"], "advisor_");
    let compaction = of_type(&body["context_management"]["edits"], "compact_");
    PaidOptions {
        fast: body["speed"] == "fast",
        us_only: body["inference_geo"] == "us",
        warming: body["max_tokens"] == 0,
        searches: search.map_or(0, |tool| token_count(tool.get("max_uses")).unwrap_or(u32::MAX)),
        compact_above: compaction.map(|edit| token_count(edit.pointer("/trigger/value")).unwrap_or(DEFAULT_COMPACTION_TRIGGER)),
        advisor: advisor.and_then(|tool| text(&tool["model"])),
        server_tools: [search, advisor].into_iter().flatten().filter_map(|tool| text(&tool["name"])).collect(),
        ..usual
    }
}

fn gemini(body: &Value, usual: PaidOptions) -> PaidOptions {
    let grounded = items(&body["tools"]).any(|tool| tool.get("googleSearch").or_else(|| tool.get("google_search")).is_some());
    let is_audio = |part: &&Value| part["inlineData"]["mimeType"].as_str().is_some_and(|kind| kind.starts_with("audio/"));
    let audio = items(&body["contents"]).flat_map(|content| items(&content["parts"])).filter(is_audio);
    PaidOptions {
        tier: text(&body["serviceTier"]).map(|tier| tier.to_lowercase()),
        searches: if grounded { u32::MAX } else { 0 },
        audio_tokens: prefixes("", audio).last().map_or(0, |prefix| prefix.tokens),
        ..usual
    }
}

/// The first item of a list whose `type` begins so. Types end in a version.
fn of_type<'v>(list: &'v Value, start: &str) -> Option<&'v Value> {
    items(list).find(|item| item["type"].as_str().is_some_and(|kind| kind.starts_with(start)))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

const DEFAULT_COMPACTION_TRIGGER: u32 = 150_000;
