//! An endpoint as the edge uses it: its provider, prices and metrics. What routing needs of it is in the snapshot.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use http::Uri;
use serde_json::{Map, Value};
use tidegate_ledger::{PriceOption, PriceTable};
use tidegate_routing::{Endpoint, Tier};
use tidegate_wire::{Call, Dialect, Quirks, ReasoningField, ReasoningPlace, ReasoningStyle};

use super::provider::Provider;
use super::texts::Texts;
use crate::active_config::sample_rate::Sample;
use crate::capacity::LearnedLimits;
use crate::config::{EndpointConfig, Prior};
use crate::metrics::{EndpointMetrics, Metrics};

/// What the edge knows of an endpoint besides what routing knows. The fields have this order in memory: what every request needs comes first.
#[repr(C)]
pub(crate) struct Target {
    pub(crate) provider: Arc<Provider>,
    pub(crate) upstream_model: Arc<str>,
    /// What the provider does with this model. Endpoints that do the same share it.
    pub(crate) quirks: Arc<Quirks>,
    /// `quirks` with the place where the endpoint has returned reasoning, if nobody has said where it reads any.
    observed_quirks: OnceLock<Box<Quirks>>,
    /// The path of the first request, and its URI under the provider's base. Nearly all requests have the same path.
    pub(crate) usual_uri: OnceLock<(String, Uri)>,
    /// Set if an account here is in a pool, or has ever been throttled.
    pub(crate) limits: OnceLock<Box<LearnedLimits>>,
    pub(crate) model: Arc<str>,
    pub(crate) name: Arc<str>,
    pub(crate) prices: PriceTable,
    pub(crate) metrics: EndpointMetrics,
    /// Its id in the mesh: a hash of the name.
    pub(crate) id: u64,
    pub(crate) region: Option<Arc<str>>,
    pub(crate) implicit_caching: bool,
    /// Chooses the responses whose tool calls are judged.
    pub(crate) tool_sample: Sample,
    /// The service tier that `prices` are for.
    pub(super) tier: Tier,
    /// Longest prompt, tokens.
    pub(crate) max_input: u32,
    /// When the circuit breaker's last logged opening ends, in microseconds.
    pub(crate) logged_opening: AtomicU64,
    pub(crate) extra_body: Option<Box<Map<String, Value>>>,
    /// Made when a request first needs them.
    pub(super) likely_prices: OnceLock<Box<PriceTable>>,
}

impl Target {
    /// Shares the texts of `compiled`.
    pub(super) fn of(
        endpoint: EndpointConfig,
        compiled: &Endpoint,
        texts: &mut Texts,
        provider: &Arc<Provider>,
        model: &Arc<str>,
        quirks: Arc<Quirks>,
        metrics: &Metrics,
    ) -> Self {
        Self {
            id: compiled.id().0,
            metrics: metrics.endpoint(&texts.share(&endpoint.provider), model, &compiled.name),
            name: Arc::clone(&compiled.name),
            provider: Arc::clone(provider),
            model: Arc::clone(model),
            upstream_model: texts.share(&endpoint.upstream_model),
            quirks,
            prices: endpoint.prices,
            region: compiled.region.clone(),
            implicit_caching: endpoint.implicit_caching,
            observed_quirks: OnceLock::new(),
            usual_uri: OnceLock::new(),
            limits: OnceLock::new(),
            likely_prices: OnceLock::new(),
            tool_sample: Sample::default(),
            tier: endpoint.tier,
            max_input: endpoint.max_input.unwrap_or(endpoint.context_length),
            logged_opening: AtomicU64::new(0),
            extra_body: endpoint.extra_body.and_then(|text| tidegate_json::from_str(&text).ok()),
        }
    }

    /// The configuration that this target and `spec` were compiled from.
    pub(super) fn to_config(&self, spec: &Endpoint) -> EndpointConfig {
        EndpointConfig {
            name: spec.name.to_string(),
            provider: self.provider.info.slug.clone(),
            model: self.model.to_string(),
            tag: spec.tag.to_string(),
            upstream_model: self.upstream_model.to_string(),
            prices: self.prices.clone(),
            price_changes: Vec::new(),
            has_discount: true,
            inherits_cache_prices: false,
            extra_body: self.extra_body.as_ref().and_then(|fields| serde_json::to_string(fields).ok()),
            context_length: spec.context_length,
            max_input: Some(self.max_input),
            max_output: spec.max_output,
            quantization: spec.quantization,
            region: spec.region.as_deref().map(str::to_owned),
            data: spec.data,
            parameters: spec.parameters,
            inputs: spec.inputs,
            tier: spec.tier,
            drained: spec.drained,
            pinned: spec.pinned,
            provisioned: spec.provisioned,
            standby: spec.standby,
            max_concurrency: spec.max_concurrency,
            cache_lifetime: spec.cache_lifetime,
            implicit_caching: self.implicit_caching,
            prior: Prior { first_token: spec.prior_first_token, tokens_per_second: spec.prior_tokens_per_second },
        }
    }

    /// The quirks that requests are written for.
    pub(crate) fn current_quirks(&self) -> &Quirks {
        self.observed_quirks.get().map_or(&self.quirks, |quirks| quirks)
    }

    /// Notes where a response had its reasoning.
    pub(crate) fn observe_reasoning(&self, place: ReasoningPlace) {
        let is_unstated = || self.quirks.thoughts == ReasoningField::AsReturned && self.quirks.reasoning_in == ReasoningPlace::Unknown;
        if place != ReasoningPlace::Unknown && is_unstated() && self.quirks.reasoning != ReasoningStyle::Object {
            self.observed_quirks.get_or_init(|| Box::new(Quirks { reasoning_in: place, ..Quirks::clone(&self.quirks) }));
        }
    }

    /// The API that serves `call` here.
    pub(crate) fn dialect_for(&self, call: &Call) -> Dialect {
        self.dialect_with(&self.quirks, call)
    }

    /// The same with `quirks` in place of its own.
    pub(crate) fn dialect_with(&self, quirks: &Quirks, call: &Call) -> Dialect {
        let provider = &self.provider.info;
        if call.is_relayed_to(quirks, provider) { Dialect::BedrockConverse } else { quirks.dialect_for(provider.dialect, call) }
    }

    /// Whether the prices cover this value of `option`.
    pub(crate) fn has_price(&self, option: PriceOption, value: &str) -> bool {
        let is_own_tier = matches!((self.tier, value), (Tier::Flex, "flex") | (Tier::Priority, "priority"));
        (option == PriceOption::ServiceTier && is_own_tier) || self.prices.has_option(option, value)
    }

    /// Whether nothing that it serves has a price.
    pub(crate) fn is_free(&self) -> bool {
        self.prices == PriceTable::default()
    }

    /// Whether a cost that the provider reports is charged instead of the prices.
    pub(crate) fn charges_reported_cost(&self) -> bool {
        self.quirks.authoritative_cost && self.prices.is_list_price
    }
}
