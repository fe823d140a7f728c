//! Reads a request and writes it for a built-in provider, for the tests of single rules.

use serde_json::Value;
use tidegate_wire::{Api, Call, ClientApi, InPath, ModelName, ProviderCatalog, ReadLimits, RequestError, Target, UpstreamRequest, encode};

pub(crate) fn read(api: Api, request: &Value) -> Result<Call, RequestError> {
    let path = InPath { model: "m".into(), ..InPath::default() };
    let path = if api == Api::Gemini { path } else { InPath::default() };
    api.read_at(&path, request.to_string().into(), &ReadLimits::default())
}

/// The request for `model` at `provider`, in the dialect that an edge would choose.
pub(crate) fn write(call: &Call, provider: &str, model: &str) -> Result<UpstreamRequest, RequestError> {
    let provider = ProviderCatalog::shipped().get(provider).expect("a built-in provider");
    let quirks = provider.quirks_of(ModelName { slug: model, upstream: model });
    let target = Target {
        dialect: quirks.dialect_for(provider.dialect, call),
        model,
        provider,
        quirks: &quirks,
        supports: &|_| true,
        context_length: None,
        max_output: None,
        user: None,
        stream: call.stream(),
    };
    encode(call, &target)
}

pub(crate) fn body(request: &UpstreamRequest) -> Value {
    tidegate_json::from_slice(&request.contiguous_body()).expect("JSON")
}
