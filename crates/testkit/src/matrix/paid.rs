//! The rows that change what a vendor bills: service tiers, surcharges, long context, the prompt cache and server tools.

use serde_json::{Value, json};

use super::api::Api::{self, Chat, Gemini, Messages, Responses};
use super::feature::Expectation::{Billed, Sent};
use super::feature::Feature;

/// All of them.
pub(super) fn asks() -> Vec<Feature> {
    [tiers(), long_context(), cache(), server_tools()].into_iter().flatten().collect()
}

fn tiers() -> Vec<Feature> {
    let tier = |name, tier: &str| {
        ask(Chat, name, "service_tier", json!({ "service_tier": tier })).required_at(&["openai", "google-ai-studio"], Sent(json!(tier)))
    };
    let native = |api, name, more| ask(api, name, "tier", more);
    let thinking = json!({ "thinkingConfig": { "includeThoughts": true } });
    vec![
        tier("priority tier", "priority"),
        tier("flex tier", "flex"),
        tier("fast tier", "fast").only(OPENAI),
        tier("ultrafast tier", "ultrafast").only(OPENAI),
        tier("priority tier, downgraded", "priority").only(&["openai", "google-ai-studio"]).congested(),
        native(Responses, "priority tier by Responses", json!({ "service_tier": "priority" }))
            .only(SEARCHING)
            .required_at(OPENAI, Sent(json!("priority"))),
        native(Responses, "priority tier by Responses, downgraded", json!({ "service_tier": "priority" })).only(OPENAI).congested(),
        native(Gemini, "priority tier by Gemini, with reasoning", json!({ "serviceTier": "priority", "generationConfig": thinking }))
            .only(GOOGLE)
            .required_at(GOOGLE, Billed(&["priority"])),
        ask(Messages, "fast mode", "speed", json!({ "speed": "fast" }))
            .passed_on()
            .only(SEARCHING)
            .required_at(&["anthropic/claude-opus-5*"], Billed(&["fast"])),
        ask(Messages, "inference in the US", "inference_geo", json!({ "inference_geo": "us" }))
            .passed_on()
            .only(ANTHROPIC)
            .kept(Billed(&["us"])),
        ask(
            Messages,
            "fast mode in the US, with cache and search",
            "speed",
            json!({ "speed": "fast", "inference_geo": "us", "system": [marked("5m")], "tools": [claude_search()] }),
        )
        .only(&["anthropic/claude-opus-5*"])
        .kept(Billed(&["fast"]))
        .repeated(),
    ]
}

/// Each prompt is just above the threshold of its models. Long requests are slow, so there is one model for each shape of rates.
fn long_context() -> Vec<Feature> {
    let long = |name, tokens: usize, mut more: Value| {
        more["messages"] = json!([{ "role": "user", "content": prose(tokens) }]);
        ask(Chat, name, "messages", more).kept(Billed(&["long_context"]))
    };
    vec![
        long("above 100,000 tokens", 101_000, json!({})).only(&["anthropic/claude-haiku-5.5"]),
        long("above 200,000 tokens", 201_000, json!({})).only(&["google/gemini-3.1-pro-preview", "x-ai/grok-4.7"]),
        long("above 200,000 tokens, priority tier", 201_000, json!({ "service_tier": "priority" }))
            .only(&["google/gemini-3.1-pro-preview"]),
        long("above 272,000 tokens", 273_000, json!({})).only(&["openai/gpt-6-astra", "openai/gpt-5.4"]).repeated(),
        long("above 272,000 tokens, flex tier", 273_000, json!({ "service_tier": "flex" })).only(&["openai/gpt-6-luna", "openai/gpt-5.5"]),
        long("above 512,000 tokens", 513_000, json!({})).only(&["minimax"]),
    ]
}

fn cache() -> Vec<Feature> {
    let turns = json!([
        { "role": "user", "content": prose(CACHEABLE) },
        { "role": "assistant", "content": "at noon" },
        { "role": "user", "content": "and tomorrow?" },
    ]);
    let options = |name, options: Value| {
        ask(Responses, name, "prompt_cache_options", json!({ "input": prose(CACHEABLE), "prompt_cache_options": options }))
            .only(WRITING_OPENAI)
    };
    let system = |name, more: Value| ask(Messages, name, "system", more).only(ANTHROPIC);
    vec![
        ask(Chat, "a conversation, twice", "messages", json!({ "messages": turns }))
            .repeated()
            .required_at(SEARCHING, Billed(&["cache_read"])),
        ask(Chat, "a conversation, twice, priority tier", "service_tier", json!({ "messages": turns, "service_tier": "priority" }))
            .only(&["openai", "google-ai-studio", "fireworks"])
            .repeated(),
        ask(Chat, "a conversation, twice, flex tier", "service_tier", json!({ "messages": turns, "service_tier": "flex" }))
            .only(&["openai", "google-ai-studio"])
            .repeated(),
        system("cache for 1 hour and 5 minutes", json!({ "system": [marked("1h"), marked("5m")] }))
            .repeated()
            .required_at(ANTHROPIC, Billed(&["cache_write_long"])),
        system("cache warming by max_tokens", json!({ "system": [marked("5m")], "max_tokens": 0 }))
            .never_streamed()
            .required_at(ANTHROPIC, Billed(&["cache_warming"])),
        options("cache for 12 hours", json!({ "ttl": "12h" })).repeated().required_at(OPENAI, Billed(&["cache_write_long"])),
        options("cache warming by prewarm", json!({ "prewarm": true })).required_at(OPENAI, Billed(&["cache_warming"])),
    ]
}

fn server_tools() -> Vec<Feature> {
    let search = |api, name, field, more| ask(api, name, field, more).required_at(SEARCHING, Billed(&["web_search", "grounded_prompt"]));
    let image = |name, tool: Value| {
        ask(Responses, name, "tools", json!({ "tools": [tool] })).only(WRITING_OPENAI).required_at(OPENAI, Billed(&["image_output"]))
    };
    let compaction = json!({ "edits": [{ "type": "compact_20260112", "trigger": { "type": "input_tokens", "value": 50_000 } }] });
    let advisor = json!({ "type": "advisor_20260301", "name": "advisor", "model": "claude-fable-5-1" });
    vec![
        search(Chat, "web search", "web_search_options", json!({ "web_search_options": {} })),
        search(Responses, "web search by Responses", "tools", json!({ "tools": [{ "type": "web_search" }] })).only(SEARCHING),
        search(Messages, "web search by Messages", "tools", json!({ "tools": [claude_search()] })).only(SEARCHING),
        search(Gemini, "web search by Gemini", "tools", json!({ "tools": [{ "googleSearch": {} }] })).only(SEARCHING),
        ask(Chat, "a large search context", "web_search_options", json!({ "web_search_options": { "search_context_size": "high" } }))
            .only(&["perplexity"])
            .required_at(&["perplexity"], Sent(json!("high"))),
        image("image generation", json!({ "type": "image_generation" })),
        image("image generation by a named model", json!({ "type": "image_generation", "model": "gpt-image-1-mini" })),
        ask(Messages, "compaction", "context_management", json!({ "system": prose(51_000), "context_management": compaction }))
            .only(&["anthropic/claude-opus*", "anthropic/claude-sonnet*"])
            .required_at(ANTHROPIC, Billed(&["compaction"])),
        ask(Messages, "an advisor", "tools", json!({ "tools": [advisor] })).only(ANTHROPIC).required_at(ANTHROPIC, Billed(&["advisor"])),
    ]
}

/// A short question in the form of an API, with more fields.
fn ask(api: Api, name: &'static str, field: &'static str, more: Value) -> Feature {
    let question = json!([{ "role": "user", "content": "when does the tide turn?" }]);
    let mut body = match api {
        Chat => json!({ "messages": question }),
        Responses => json!({ "input": question }),
        Messages => json!({ "messages": question, "max_tokens": 4_000 }),
        Gemini => json!({ "contents": [{ "role": "user", "parts": [{ "text": "when does the tide turn?" }] }] }),
    };
    if let (Value::Object(body), Value::Object(more)) = (&mut body, more) {
        body.extend(more);
    }
    Feature::of(api, name, field, body)
}

/// The simulator counts 4 characters as a token.
fn prose(tokens: usize) -> String {
    "The tide turns. ".repeat(tokens / 4)
}

fn marked(ttl: &str) -> Value {
    json!({ "type": "text", "text": prose(CACHEABLE), "cache_control": { "type": "ephemeral", "ttl": ttl } })
}

fn claude_search() -> Value {
    json!({ "type": "web_search_20250305", "name": "web_search" })
}

/// Tokens above every model's minimum for caching.
const CACHEABLE: usize = 4_200;
const OPENAI: &[&str] = &["openai"];
const ANTHROPIC: &[&str] = &["anthropic"];
const GOOGLE: &[&str] = &["google-ai-studio"];
/// The vendors with a search tool of their own.
const SEARCHING: &[&str] = &["openai", "anthropic", "google-ai-studio"];
/// OpenAI's models that take `prompt_cache_options`.
const WRITING_OPENAI: &[&str] = &["openai/gpt-5.6*", "openai/gpt-6*"];
