//! The request readers of the Responses API and the Messages API: what is accepted is JSON, is a chat completion too, and can be said to every
//! upstream; one of the same API gets all that the client sent.

#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use serde::de::IgnoredAny;
use serde_json::Value;
use tidegate_wire::{Api, Call, ClientApi, Dialect, ModelName, ProviderCatalog, ReadLimits, Target, encode};

/// A provider of each dialect, with a model that takes nearly all, and one that takes little.
const UPSTREAMS: [(Dialect, &str, &str); 7] = [
    (Dialect::OpenaiResponses, "openai", "gpt-5.5"),
    (Dialect::OpenaiResponses, "openai", "gpt-4o"),
    (Dialect::AnthropicMessages, "anthropic", "claude-opus-5-5"),
    (Dialect::AnthropicMessages, "anthropic", "claude-3-haiku"),
    (Dialect::Gemini, "google-ai-studio", "gemini-3.5-flash"),
    (Dialect::OpenaiChat, "mistral", "mistral-large"),
    (Dialect::OpenaiChat, "perplexity", "sonar"),
];

fuzz_target!(|body: &[u8]| {
    for api in [Api::Responses, Api::Messages] {
        let Ok(call) = api.read(Bytes::copy_from_slice(body), &ReadLimits::default()) else {
            continue;
        };
        serde_json::from_slice::<IgnoredAny>(body).expect("a body that is accepted is JSON for everybody");
        serde_json::from_slice::<IgnoredAny>(call.body()).expect("as a chat completion it is JSON too");
        assert_eq!((call.api(), call.as_sent().as_ref()), (api, body));
        // Only a long body has an outline, which must change nothing.
        let long = api.read([body, &[b' '; 4096]].concat().into(), &ReadLimits::default()).expect("white space may follow");
        assert_eq!(long.body(), call.body());
        for (dialect, provider, model) in UPSTREAMS {
            ask(&call, body, dialect, provider, model);
        }
    }
});

fn ask(call: &Call, body: &[u8], dialect: Dialect, provider: &str, model: &str) {
    let provider = ProviderCatalog::shipped().get(provider).expect("a shipped provider");
    let target = Target {
        dialect,
        model,
        provider,
        quirks: &provider.quirks_of(ModelName { slug: model, upstream: model }),
        supports: &|_| true,
        context_length: Some(200_000),
        max_output: Some(4096),
        user: Some("a-hash"),
        stream: call.stream(),
    };
    let Ok(request) = encode(call, &target) else { return };
    let sent = request.contiguous_body();
    serde_json::from_slice::<IgnoredAny>(&sent).expect("what is sent is JSON");
    if call.api().dialect() != Some(dialect) || !request.response_fits {
        return;
    }
    // serde_json rejects lone surrogates and huge exponents inside values; such bodies are only checked as JSON.
    let (Ok(Value::Object(asked)), Ok(Value::Object(sent))) = (serde_json::from_slice(body), serde_json::from_slice(&sent)) else { return };
    for (name, value) in asked.iter().filter(|(name, value)| name.starts_with("x_") && !value.is_null()) {
        // A request that the model does not take as it came goes by way of a chat completion, which has other fields.
        assert!(sent.get(name).is_none_or(|kept| kept == value), "member {name}");
    }
    assert_eq!(sent.get("model").and_then(Value::as_str), Some(model));
}
