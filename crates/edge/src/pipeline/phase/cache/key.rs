//! The key of a cache entry: a keyed hash of everything that decides who may see a response, and what the response is.
//!
//! Edges of different versions share entries through Redis, so the encoding is explicit and uses no Rust names. It consists of JSON arrays,
//! because the order of an object's fields depends on a feature of `serde_json`. Any change to it makes all stored entries misses.

use std::borrow::Cow;
use std::sync::Arc;

use http::{HeaderName, HeaderValue};
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use serde::Serialize;
use tidegate_json::scan;
use tidegate_routing::{Cutoffs, DataCollection, MaxPrice, Mode, Preferences, Quantization};
use tidegate_wire::{Api, Framing, InPath};

use crate::active_config::auth::Restrictions;
use crate::config::HeaderSource;
use crate::net::offload::offload_if_large;
use crate::pipeline::phase::ModelRequest;
use crate::storage::Name;

pub(super) fn of(request: &ModelRequest<'_>) -> impl Future<Output = Name> + use<> {
    let ModelRequest { worker, state, principal, account, arrived, hints, call, models, policy, .. } = request;
    let mut context = Context {
        principal: principal.counted_as(),
        organization: account.organisation.as_deref(),
        workspace: account.workspace.as_deref(),
        restrictions: &policy.restrictions,
        preferences: policy.preferences(),
        mode: principal.policy.own.mode,
        guardrails: account.rules.as_ref().and_then(|rules| rules.guardrails.as_ref()).map(|guardrails| guardrails.fingerprint),
        models: models.iter().map(|model| &*state.model(*model).slug).collect(),
        preset: request.preset.as_deref().and_then(|slug| state.preset(slug)).map_or("", |preset| &preset.fields),
        api: arrived.api,
        path: &arrived.path,
        metadata_field: hints.metadata_field,
    }
    .encode();
    context.extend(policy.vendor_names.iter().map(|name| &*name.name));
    context.extend(arrived.path.is_converse.then_some("converse"));
    context.extend(policy.bedrock_guardrail.iter().map(ToString::to_string));
    context.extend(forwarded_headers(request));
    let shared = Arc::clone(&worker.shared);
    let beta = hints.anthropic_beta.clone();
    let body = call.as_sent().clone();
    offload_if_large(body.len(), move || {
        let beta = beta.as_ref().map(HeaderValue::as_bytes).unwrap_or_default();
        shared.storage.derive(&[b"cache", context.as_bytes(), beta, &without_whitespace(&body)])
    })
}

/// The client's headers that a provider of its models would get. They can change the response.
fn forwarded_headers<'a>(ModelRequest { state, hints, models, .. }: &'a ModelRequest<'_>) -> impl Iterator<Item = String> + use<'a> {
    let state = &**state;
    let models = &models[..];
    let is_sent = move |name: &HeaderName| {
        let endpoints = models.iter().flat_map(|model| state.snapshot.endpoints_of(*model));
        let mut headers = endpoints.flat_map(|endpoint| &state.target(*endpoint).provider.variable_headers);
        headers.any(|header| header.name == name && header.source == HeaderSource::Client)
    };
    let sent = hints.forwarded.iter().filter(move |(name, _)| is_sent(name));
    sent.map(|(name, value)| format!("\n{name}:{}", percent_encode(value.as_bytes(), NON_ALPHANUMERIC)))
}

/// The inputs of the key, apart from the body, the client's headers and a Bedrock guardrail.
struct Context<'a> {
    /// The API key or the person.
    principal: &'a str,
    organization: Option<&'a str>,
    workspace: Option<&'a str>,
    restrictions: &'a Restrictions,
    /// Those of `restrictions`, narrowed by the preset and the request.
    preferences: &'a Preferences,
    mode: Option<Mode>,
    guardrails: Option<blake3::Hash>,
    models: Vec<&'a str>,
    preset: &'a str,
    api: Api,
    path: &'a InPath,
    metadata_field: Option<&'a str>,
}

impl Context<'_> {
    fn encode(mut self) -> String {
        self.models.sort_unstable();
        let InPath { model, stream, framing, .. } = self.path;
        let framing = match framing {
            Framing::Events => "events",
            Framing::Array => "array",
        };
        let allowed_models: Vec<&[String]> = self.restrictions.model_lists().collect();
        let fields = (
            (self.principal, self.organization, self.workspace),
            (allowed_models, self.restrictions.deny_premium_tiers, self.restrictions.deny_paid_tools),
            encode_preferences(self.preferences),
            self.mode.map(Mode::as_str),
            self.guardrails.map(|fingerprint| fingerprint.to_string()),
            self.models,
            self.preset,
            (self.api.as_str(), model, stream, framing),
            self.metadata_field,
        );
        serde_json::to_string(&fields).expect("there are no maps, whose keys could be rejected")
    }
}

/// The patterns list every field, so that a new one does not compile until it is encoded.
fn encode_preferences(preferences: &Preferences) -> impl Serialize {
    let Preferences {
        order,
        allow_fallbacks,
        require_parameters,
        data_collection,
        zdr,
        enforce_distillable_text,
        only,
        ignore,
        quantizations,
        sort,
        preferred_min_throughput,
        preferred_max_latency,
        max_price,
        data_regions,
        // Each organization has its own cache.
        organisation: _,
    } = preferences;
    let cutoffs = |Cutoffs { p50, p75, p90, p99 }| [p50, p75, p90, p99];
    (
        order,
        allow_fallbacks,
        require_parameters,
        data_collection.map(|collection| collection == DataCollection::Allow),
        zdr,
        enforce_distillable_text,
        only,
        ignore,
        quantizations.map(|accepted| accepted.iter().map(Quantization::as_str).collect::<Vec<_>>()),
        sort.map(|sort| (sort.by, sort.partition)),
        preferred_min_throughput.map(cutoffs),
        preferred_max_latency.map(cutoffs),
        max_price.map(|MaxPrice { prompt, completion, request, image, audio }| [prompt, completion, request, image, audio]),
        data_regions,
    )
}

/// Skips over strings, which are most of a body, and copies nothing if there is no whitespace between them.
fn without_whitespace(json: &[u8]) -> Cow<'_, [u8]> {
    let mut compact = Vec::new();
    let mut copied = 0;
    let mut at = 0;
    while let Some(byte) = json.get(at) {
        at += 1;
        if *byte == b'"' {
            at = scan::string_end(json, at).map_or(json.len(), |(end, _)| end + 1);
        } else if byte.is_ascii_whitespace() {
            compact.reserve(json.len() - copied);
            compact.extend_from_slice(&json[copied..at - 1]);
            copied = at;
        }
    }
    if copied == 0 {
        return json.into();
    }
    compact.extend_from_slice(&json[copied..]);
    compact.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::active_config::auth::OwnerPolicy;

    #[test]
    fn the_encoding_is_the_same_in_every_version() {
        let owner = OwnerPolicy { allowed_models: vec!["a/*".to_owned()], ..OwnerPolicy::default() };
        let preferences = r#"{
            "order": ["p"], "allow_fallbacks": false, "require_parameters": true, "data_collection": "deny", "zdr": true, "only": ["p", "q"],
            "ignore": ["r"], "quantizations": ["bf16"], "sort": "price", "preferred_min_throughput": {"p50": 20},
            "preferred_max_latency": {"p99": 1.5}, "max_price": {"prompt": 2}, "data_region": "eu"
        }"#;
        let context = Context {
            principal: "k1",
            organization: Some("acme"),
            workspace: None,
            restrictions: &Restrictions::of_defaults(&Default::default()).with_owner(&owner),
            preferences: &Preferences::parse(preferences).unwrap(),
            mode: Some(Mode::Latency),
            guardrails: Some(blake3::Hash::from_bytes([0x11; 32])),
            models: vec!["a/two", "a/one"],
            preset: r#"{"seed":1}"#,
            api: Api::Gemini,
            path: &InPath { model: "one".to_owned(), stream: true, framing: Framing::Array, ..InPath::default() },
            metadata_field: Some("tidegate_metadata"),
        };
        let expected = concat!(
            r#"[["k1","acme",null],[[["a/*"]],false,false],"#,
            r#"[["p"],false,true,false,true,false,[["p","q"]],["r"],["bf16"],["price","model"],[20.0,null,null,null],[null,null,null,1.5],"#,
            r#"[2000000,null,null,null,null],["eu"]],"latency","1111111111111111111111111111111111111111111111111111111111111111","#,
            r#"["a/one","a/two"],"{\"seed\":1}",["gemini","one",true,"array"],"tidegate_metadata"]"#,
        );
        assert_eq!(context.encode(), expected);
    }

    #[test]
    fn only_whitespace_between_tokens_is_ignored() {
        assert_eq!(&*without_whitespace(b"{ \"a b\\\" \\\\\" :\n[ 1 ] }"), br#"{"a b\" \\":[1]}"#);
    }
}
