//! `GET /models/{author}/{slug}/endpoints`: the providers of a model, with prices and health.

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value};
use tidegate_health::edge::{RegionSummary, Spread};
use tidegate_routing::{BreakerState, EndpointIndex, ModelIndex, ObservedState, ParameterSet, Percentiles, Tier};

use super::catalog::{self, Model};
use super::pricing::Pricing;
use super::{Data, Reading, json_response};
use crate::api::health_figures::Figures;
use crate::error::EdgeError;
use crate::net::reply::Reply;

#[derive(Serialize, JsonSchema)]
pub(super) struct ModelEndpoints<'a> {
    #[serde(flatten)]
    model: Model<'a>,
    endpoints: Vec<Endpoint<'a>>,
}

/// A model at one provider, in OpenRouter's fields and some more.
#[derive(Serialize, JsonSchema)]
pub(super) struct Endpoint<'a> {
    name: String,
    model_id: &'a str,
    model_name: &'a str,
    provider_name: &'a str,
    tag: &'a str,
    quantization: &'static str,
    context_length: u32,
    max_completion_tokens: Option<u32>,
    max_prompt_tokens: (),
    pricing: Pricing<'a>,
    supported_parameters: Vec<&'static str>,
    supports_implicit_caching: bool,
    supports_voice_cloning: bool,
    supports_diarization: bool,
    supports_tool_choice: ToolChoices,
    native_tools: Map<String, Value>,
    /// 0 is normal, more negative is worse.
    status: i8,
    #[schemars(extend("enum" = ObservedState::ALL.map(ObservedState::label)))]
    state: &'static str,
    /// Milliseconds to the first token. Null without a valid API key.
    latency_last_30m: Option<Distribution>,
    /// Tokens per second. Null without a valid API key.
    throughput_last_30m: Option<Distribution>,
    /// Percent of the responses with tool calls in which all could be carried out, as this edge judged a sample of two hours.
    #[schemars(range(min = 0, max = 100))]
    valid_tool_calls: Option<f64>,
    /// The same per region of the mesh; empty without a control plane.
    seen_from: Vec<RegionView>,
    region: Option<&'a str>,
    data_policy: DataPolicy,
    service_tier: &'static str,
    #[serde(flatten)]
    availability: Availability,
}

#[derive(Serialize, JsonSchema)]
struct RegionView {
    region: String,
    #[schemars(extend("enum" = ObservedState::ALL.map(ObservedState::label)))]
    state: &'static str,
    #[schemars(extend("enum" = ["healthy", "degraded", "probing", "ejected"]))]
    verdict: &'static str,
    latency_last_30m: Option<Distribution>,
    throughput_last_30m: Option<Distribution>,
    #[serde(flatten)]
    availability: Availability,
}

#[derive(Serialize, JsonSchema)]
struct Availability {
    /// Percent of the time in which it was not down.
    #[schemars(range(min = 0, max = 100))]
    uptime_last_5m: Option<f64>,
    /// Percent of the time in which it was not down.
    #[schemars(range(min = 0, max = 100))]
    uptime_last_30m: Option<f64>,
    /// Percent of the time in which it was not down.
    #[schemars(range(min = 0, max = 100))]
    uptime_last_1d: Option<f64>,
    /// Percent of the attempts that succeeded.
    #[schemars(range(min = 0, max = 100))]
    success_last_5m: Option<f64>,
    /// Percent of the attempts that succeeded.
    #[schemars(range(min = 0, max = 100))]
    success_last_30m: Option<f64>,
    /// Percent of the attempts that succeeded.
    #[schemars(range(min = 0, max = 100))]
    success_last_1d: Option<f64>,
}

/// Other regions report only the median and the 95th percentile.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
enum Distribution {
    Whole { p50: f64, p75: f64, p90: f64, p99: f64 },
    Reported { p50: f64, p95: Option<f64> },
}

#[derive(Serialize, JsonSchema)]
struct ToolChoices {
    auto: bool,
    function: bool,
    none: bool,
    required: bool,
}

#[derive(Serialize, JsonSchema)]
struct DataPolicy {
    training: bool,
    retains_prompts: bool,
}

/// Describes the endpoints of one model. Latency and throughput are shown to authenticated clients only.
pub(super) fn of_model(reading: &Reading<'_>) -> Result<Reply, EdgeError> {
    let slug = reading.model_name();
    let Some(index) = reading.state.snapshot.model(&slug) else {
        return Err(EdgeError::UnknownModel { model: slug, similar: Vec::new() });
    };
    let model = catalog::describe(reading, index, reading.state.model(index));
    let endpoints = described(reading, reading.state.snapshot.endpoints_of(index).iter());
    Ok(json_response(&Data { data: ModelEndpoints { model, endpoints } }))
}

/// Every endpoint that keeps no prompts, of all models.
pub(super) fn zdr(reading: &Reading<'_>) -> Result<Reply, EdgeError> {
    let state = reading.state;
    let models = (0u32..).map(ModelIndex::new).take(state.models().len());
    let endpoints = models.flat_map(|model| state.snapshot.endpoints_of(model)).filter(|endpoint| !state.endpoint(**endpoint).data.retains);
    Ok(json_response(&Data { data: described(reading, endpoints) }))
}

fn described<'a>(reading: &Reading<'a>, endpoints: impl Iterator<Item = &'a EndpointIndex>) -> Vec<Endpoint<'a>> {
    let visible = endpoints.filter(|endpoint| reading.may_see(reading.state.endpoint(**endpoint).organisation.as_deref()));
    visible.map(|endpoint| describe(reading, *endpoint)).collect()
}

fn describe<'a>(reading: &Reading<'a>, index: EndpointIndex) -> Endpoint<'a> {
    let state = reading.state;
    let shared = reading.shared;
    let now = reading.now();
    let endpoint = state.endpoint(index);
    let observed = shared.uptime().status(endpoint.id());
    let target = state.target(index);
    let agreed = shared.health.region.summaries(endpoint.id(), &target.provider.info.slug);
    let view = state.health.endpoint_view(index, now);
    let shown = |percentiles: Option<Percentiles>, factor| percentiles.filter(|_| !reading.is_stranger).map(|p| of_percentiles(p, factor));
    let least = state.snapshot.settings().uptime_min_requests;
    let figures = Figures::agreed(&agreed, least).or_own(&view, shared.uptime_and_coverage(endpoint.id(), &target.provider.info.slug).0);
    Endpoint {
        name: format!("{} | {}", target.provider.name, target.model),
        model_id: &target.model,
        model_name: &state.model(endpoint.model()).config.name,
        provider_name: &target.provider.name,
        tag: &endpoint.tag,
        quantization: endpoint.quantization.as_str(),
        context_length: endpoint.context_length,
        max_completion_tokens: endpoint.max_output,
        max_prompt_tokens: (),
        pricing: Pricing::of(reading, index),
        supported_parameters: catalog::published(endpoint.parameters),
        supports_implicit_caching: target.implicit_caching,
        supports_voice_cloning: false,
        supports_diarization: false,
        supports_tool_choice: tool_choice(endpoint.parameters),
        native_tools: Map::new(),
        status: status(observed.state, view.breaker, figures.success[0]),
        state: observed.state.label(),
        latency_last_30m: shown(view.latency_30m, MILLIS),
        throughput_last_30m: shown(view.throughput_30m, 1.0),
        valid_tool_calls: view.valid_tools,
        seen_from: agreed.iter().map(|region| seen_from(region, !reading.is_stranger, least)).collect(),
        region: endpoint.region.as_deref(),
        data_policy: DataPolicy { training: endpoint.data.trains, retains_prompts: endpoint.data.retains },
        service_tier: match endpoint.tier {
            Tier::Default => "default",
            Tier::Flex => "flex",
            Tier::Priority => "priority",
        },
        availability: availability(&figures),
    }
}

fn availability(figures: &Figures) -> Availability {
    let [uptime_last_5m, uptime_last_30m, uptime_last_1d, ..] = figures.uptime;
    let [success_last_5m, success_last_30m, success_last_1d, ..] = figures.success;
    Availability { uptime_last_5m, uptime_last_30m, uptime_last_1d, success_last_5m, success_last_30m, success_last_1d }
}

fn seen_from(region: &RegionSummary, authenticated: bool, least: u32) -> RegionView {
    let spread = |spread: Option<Spread>| {
        spread.filter(|_| authenticated).map(|spread| match spread.whole {
            Some(whole) => of_percentiles(whole, 1.0),
            None => Distribution::Reported { p50: spread.p50, p95: spread.p95 },
        })
    };
    RegionView {
        region: region.region.clone(),
        state: region.state.label(),
        verdict: region.verdict.label(),
        latency_last_30m: spread(region.first_token),
        throughput_last_30m: spread(region.speed),
        availability: availability(&Figures::agreed(std::slice::from_ref(region), least)),
    }
}

/// An endpoint that takes `tool_choice` takes every form of it.
fn tool_choice(parameters: ParameterSet) -> ToolChoices {
    let supported = ParameterSet::from_name("tool_choice").is_some_and(|choice| parameters.contains(choice));
    ToolChoices { auto: supported, function: supported, none: supported, required: supported }
}

fn of_percentiles(percentiles: Percentiles, factor: f64) -> Distribution {
    let rounded = |value: f64| (value * factor * 1000.0).round() / 1000.0;
    Distribution::Whole {
        p50: rounded(percentiles.p50),
        p75: rounded(percentiles.p75),
        p90: rounded(percentiles.p90),
        p99: rounded(percentiles.p99),
    }
}

/// The reference shows latency in milliseconds.
const MILLIS: f64 = 1000.0;

/// OpenRouter's scale: 0 is normal, more negative is worse.
fn status(state: ObservedState, breaker: BreakerState, success: Option<f64>) -> i8 {
    match state {
        ObservedState::Drained => -10,
        ObservedState::Down if breaker == BreakerState::HalfOpen => -3,
        ObservedState::Down => -5,
        ObservedState::Up | ObservedState::Degraded | ObservedState::Unknown if success.is_some_and(|success| success < 80.0) => -2,
        ObservedState::Degraded => -1,
        ObservedState::Up | ObservedState::Unknown if success.is_some_and(|success| success < 95.0) => -1,
        ObservedState::Up | ObservedState::Unknown => 0,
    }
}
