//! `GET /models/{author}/{slug}/endpoints`: the providers of a model, with prices and health.

use serde_json::{Value, json};
use tidegate_ledger::{Metered, PriceTable, Rate};
use tidegate_routing::{BreakerState, EndpointIndex, ModelIndex, ObservedState, ParameterSet, Percentiles, Tier};

use super::{Reading, json_response};
use crate::active_config::state::{ModelFacts, RoutingState};
use crate::error::EdgeError;
use crate::health::region_health::{Figures, RegionSummary, Spread};
use crate::net::reply::Reply;

/// Describes the endpoints of one model. Latency and throughput are shown to authenticated clients only.
pub(super) fn of_model(reading: &Reading<'_>) -> Result<Reply, EdgeError> {
    let slug = reading.model_name();
    let Some(index) = reading.state.snapshot.model(&slug) else {
        return Err(EdgeError::UnknownModel { model: slug, similar: Vec::new() });
    };
    let mut data = super::catalog::describe(reading.state, index, reading.state.model(index));
    data["endpoints"] = described(reading, reading.state.snapshot.endpoints_of(index).iter());
    Ok(json_response(&json!({ "data": data })).public())
}

/// Every endpoint that keeps no prompts, of all models.
pub(super) fn zdr(reading: &Reading<'_>) -> Result<Reply, EdgeError> {
    let state = reading.state;
    let models = (0u32..).map(ModelIndex::new).take(state.models().len());
    let endpoints = models.flat_map(|model| state.snapshot.endpoints_of(model)).filter(|endpoint| !state.endpoint(**endpoint).data.retains);
    Ok(json_response(&json!({ "data": described(reading, endpoints) })).public())
}

fn described<'a>(reading: &Reading<'_>, endpoints: impl Iterator<Item = &'a EndpointIndex>) -> Value {
    let authenticated = reading.shared.keys.load().authenticate(reading.fields, reading.shared.clock.unix_seconds()).is_ok();
    endpoints.map(|endpoint| describe(reading, *endpoint, authenticated)).collect()
}

fn describe(reading: &Reading<'_>, index: EndpointIndex, authenticated: bool) -> Value {
    let state = reading.state;
    let shared = reading.shared;
    let now = reading.now();
    let endpoint = state.endpoint(index);
    let agreed = shared.region_health.summaries(endpoint.id());
    let observed = shared.observers.of(endpoint.id(), now);
    let target = state.target(index);
    let view = state.health.endpoint_view(index, now);
    let shown = |percentiles: Option<Percentiles>, factor| percentiles.filter(|_| authenticated).map(|p| of_percentiles(p, factor));
    let least = state.snapshot.settings().uptime_min_requests;
    let figures = Figures::agreed(&agreed, least).or_own(&view, &observed);
    let mut described = json!({
        "name": format!("{} | {}", target.provider.name, target.model),
        "model_id": target.model.as_ref(),
        "model_name": state.model(endpoint.model()).config.name,
        "provider_name": target.provider.name.as_ref(),
        "tag": endpoint.tag,
        "quantization": endpoint.quantization.as_str(),
        "context_length": endpoint.context_length,
        "max_completion_tokens": endpoint.max_output,
        "max_prompt_tokens": null,
        "pricing": pricing(&target.prices),
        "supported_parameters": super::catalog::published(endpoint.parameters),
        "supports_implicit_caching": target.implicit_caching,
        "supports_voice_cloning": false,
        "supports_diarization": false,
        "supports_tool_choice": tool_choice(endpoint.parameters),
        "native_tools": {},
        "status": status(observed.state, view.breaker, figures.success[0]),
        "state": observed.state.label(),
        "latency_last_30m": shown(view.latency_30m, MILLIS),
        "throughput_last_30m": shown(view.throughput_30m, 1.0),
        "valid_tool_calls": view.valid_tools,
        "seen_from": agreed.iter().map(|region| seen_from(region, authenticated, least)).collect::<Vec<_>>(),
        "region": endpoint.region,
        "data_policy": { "training": endpoint.data.trains, "retains_prompts": endpoint.data.retains },
        "service_tier": match endpoint.tier { Tier::Default => "default", Tier::Flex => "flex", Tier::Priority => "priority" },
    });
    add(&mut described, &figures);
    described
}

/// Uptime and success by window, in percent. The windows are those of the reference.
fn add(described: &mut Value, figures: &Figures) {
    for (kind, percents) in [("uptime", figures.uptime), ("success", figures.success)] {
        for (window, percent) in ["5m", "30m", "1d"].into_iter().zip(percents) {
            described[format!("{kind}_last_{window}")] = percent.into();
        }
    }
}

/// The same as one region of the mesh sees it. Other regions report only the median and the 95th percentile.
fn seen_from(region: &RegionSummary, authenticated: bool, least: u32) -> Value {
    let spread = |spread: Option<Spread>| {
        spread.filter(|_| authenticated).map(|spread| match spread.whole {
            Some(whole) => of_percentiles(whole, 1.0),
            None => json!({ "p50": spread.p50, "p95": spread.p95 }),
        })
    };
    let mut seen = json!({
        "region": region.region,
        "state": region.state.label(),
        "verdict": region.verdict.label(),
        "latency_last_30m": spread(region.first_token),
        "throughput_last_30m": spread(region.speed),
    });
    add(&mut seen, &Figures::agreed(std::slice::from_ref(region), least));
    seen
}

/// An endpoint that takes `tool_choice` takes every form of it.
fn tool_choice(parameters: ParameterSet) -> Value {
    let supported = ParameterSet::from_name("tool_choice").is_some_and(|choice| parameters.contains(choice));
    json!({ "auto": supported, "function": supported, "none": supported, "required": supported })
}

fn of_percentiles(percentiles: Percentiles, factor: f64) -> Value {
    let rounded = |value: f64| (value * factor * 1000.0).round() / 1000.0;
    json!({
        "p50": rounded(percentiles.p50),
        "p75": rounded(percentiles.p75),
        "p90": rounded(percentiles.p90),
        "p99": rounded(percentiles.p99),
    })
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

/// Prices as decimal strings, US dollars per unit.
pub(super) fn pricing(prices: &PriceTable) -> Value {
    let mut pricing = json!({
        "prompt": prices.prompt.usd_per_unit(),
        "completion": prices.completion.usd_per_unit(),
        "request": prices.request.usd_per_unit(),
        "image": prices.image.usd_per_unit(),
    });
    let optional: [(&str, Option<Rate>); 5] = [
        ("input_cache_read", prices.cache_read),
        ("input_cache_write", prices.cache_write),
        ("input_cache_write_1h", prices.cache_write_1h),
        ("internal_reasoning", prices.reasoning),
        ("audio", prices.audio),
    ];
    for (unit, rate) in &prices.units {
        if [Metered::OUTPUT_IMAGES, Metered::INPUT_CHARACTERS, Metered::INPUT_SECONDS, Metered::IMAGE_INPUT].contains(&&**unit) {
            pricing[&**unit] = rate.usd_per_unit().into();
        }
    }
    for (name, rate) in optional {
        if let Some(rate) = rate {
            pricing[name] = rate.usd_per_unit().into();
        }
    }
    if prices.discount_ppm > 0 {
        pricing["discount"] = json!(f64::from(prices.discount_ppm) / 1e6);
    }
    pricing
}

/// The cheapest endpoint's prices stand for the model.
pub(super) fn cheapest(state: &RoutingState, model: &ModelFacts) -> Value {
    let Some(index) = state.snapshot.model(&model.slug) else { return Value::Null };
    let endpoints = state.snapshot.endpoints_of(index).iter();
    let price = |endpoint: &&EndpointIndex| {
        let price = state.endpoint(**endpoint).price;
        (price.prompt + price.completion, price.request)
    };
    endpoints.min_by_key(price).map_or(Value::Null, |endpoint| pricing(&state.target(*endpoint).prices))
}
