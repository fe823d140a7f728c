//! The reader of Google's API: what is accepted becomes a chat request and, for every provider, JSON; towards Google nothing of the client's
//! is lost.

#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use serde::de::IgnoredAny;
use serde_json::Value;
use tidegate_wire::{Api, ClientApi, Dialect, Framing, InPath, ModelName, ReadLimits, Target, encode, providers};

fuzz_target!(|body: &[u8]| {
    let stream = body.len().is_multiple_of(2);
    let path = InPath { model: "author/model".to_owned(), stream, framing: Framing::default(), ..InPath::default() };
    let Ok(call) = Api::Gemini.read_at(&path, Bytes::copy_from_slice(body), &ReadLimits::default()) else {
        return;
    };
    serde_json::from_slice::<IgnoredAny>(call.body()).expect("the chat request is JSON");
    assert_eq!((call.model(), call.stream()), (Some("author/model"), stream));
    for provider in providers() {
        for model in ["gemini-2.5-pro", "gemini-3-flash", "some-model"] {
            let target = Target {
                dialect: provider.dialect,
                model,
                provider,
                quirks: &provider.quirks_of(ModelName { slug: model, upstream: model }),
                supports: &|_| true,
                context_length: None,
                max_output: Some(4096),
                user: Some("a-hash"),
                stream,
            };
            let Ok(request) = encode(&call, &target) else {
                continue;
            };
            let sent = request.contiguous_body();
            serde_json::from_slice::<IgnoredAny>(&sent).expect("what is sent is JSON");
            if provider.dialect == Dialect::Gemini {
                nothing_of_the_clients_is_lost(body, &sent);
            }
        }
    }
});

/// Fields that no version of the API knows are passed on with the value they had.
fn nothing_of_the_clients_is_lost(asked: &[u8], sent: &[u8]) {
    // serde_json rejects lone surrogates and huge exponents inside values; such bodies are only checked as JSON.
    let Ok(Value::Object(asked)) = serde_json::from_slice(asked) else {
        return;
    };
    let Ok(Value::Object(sent)) = serde_json::from_slice(sent) else { panic!("what is sent is an object") };
    // One name of that kind is OpenRouter's, whose extensions work by every API.
    let unknown = |name: &str| name.starts_with("x_") && name != "x_search_filter";
    for (name, value) in asked.iter().filter(|(name, value)| unknown(name) && !value.is_null()) {
        assert_eq!(sent.get(name), Some(value), "member {name}");
    }
}
