//! The prices of a model or an endpoint, as lists show them.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;
use tidegate_ledger::{Metered, Rate};
use tidegate_routing::{EndpointIndex, Price};

use super::Reading;
use crate::active_config::state::{ModelFacts, price_of};

/// US dollars per unit, as decimal strings.
#[derive(Serialize, JsonSchema)]
pub(super) struct Pricing<'a> {
    prompt: String,
    completion: String,
    request: String,
    image: String,
    #[serde(flatten)]
    units: BTreeMap<&'a str, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    input_cache_read: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    input_cache_write: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    input_cache_write_1h: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    internal_reasoning: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    audio: Option<String>,
    /// From 0 to 1. Only with an API key.
    #[serde(skip_serializing_if = "Option::is_none")]
    discount: Option<f64>,
}

impl<'a> Pricing<'a> {
    pub(super) fn of(reading: &Reading<'a>, endpoint: EndpointIndex) -> Self {
        let prices = &reading.state.target(endpoint).prices;
        let units = prices.units.iter().filter(|(unit, _)| LISTED_UNITS.contains(&&**unit));
        Self {
            prompt: prices.prompt.usd_per_unit(),
            completion: prices.completion.usd_per_unit(),
            request: prices.request.usd_per_unit(),
            image: prices.image.usd_per_unit(),
            units: units.map(|(unit, rate)| (&**unit, rate.usd_per_unit())).collect(),
            input_cache_read: prices.cache_read.map(Rate::usd_per_unit),
            input_cache_write: prices.cache_write.map(Rate::usd_per_unit),
            input_cache_write_1h: prices.cache_write_1h.map(Rate::usd_per_unit),
            internal_reasoning: prices.reasoning.map(Rate::usd_per_unit),
            audio: prices.audio.map(Rate::usd_per_unit),
            discount: (prices.discount_ppm > 0 && !reading.is_stranger).then(|| f64::from(prices.discount_ppm) / 1e6),
        }
    }

    /// The cheapest endpoint's prices stand for the model.
    pub(super) fn cheapest(reading: &Reading<'a>, model: &ModelFacts) -> Option<Self> {
        let snapshot = &reading.state.snapshot;
        let price = |endpoint: &&EndpointIndex| {
            let price = compared(reading, **endpoint);
            (price.prompt + price.completion, price.request)
        };
        let endpoints = snapshot.endpoints_of(snapshot.model(&model.slug)?).iter();
        let visible = endpoints.filter(|endpoint| reading.may_see(reading.state.endpoint(**endpoint).organisation.as_deref()));
        visible.min_by_key(price).map(|endpoint| Self::of(reading, *endpoint))
    }
}

/// The price by which lists filter and sort. With a discount in it, a stranger could find the discount by trying filters.
pub(super) fn compared(reading: &Reading<'_>, endpoint: EndpointIndex) -> Price {
    if reading.is_stranger { price_of(&reading.state.target(endpoint).prices, 0) } else { reading.state.endpoint(endpoint).price }
}

const LISTED_UNITS: [&str; 4] = [Metered::OUTPUT_IMAGES, Metered::INPUT_CHARACTERS, Metered::INPUT_SECONDS, Metered::IMAGE_INPUT];
