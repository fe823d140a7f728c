//! Provider preferences. They go through the parser of the `provider` object of requests, so both mean the same.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Number, Value};
use tidegate_routing::{Preferences, Quantization};

use crate::document::Place;
use crate::validator::Validator;
use crate::value::{Convert, Decimal};

/// Provider preferences: filters, order and bounds.
#[derive(Default, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Preferences")]
pub(super) struct WrittenPreferences {
    /// Slugs or tags to try first, in this order.
    order: Option<Vec<String>>,
    /// Allow failover to endpoints other than the first choice. Default: `true`.
    allow_fallbacks: Option<bool>,
    /// Use only endpoints that honor every parameter of the request.
    require_parameters: Option<bool>,
    /// `deny` removes endpoints that train on prompts or retain them. `allow` treats them like the others. Default: those that may train are
    /// tried after those that do not.
    data_collection: Option<DataCollectionName>,
    /// Use only endpoints with zero data retention (ZDR).
    zdr: Option<bool>,
    /// Use only models whose author permits training on the output.
    enforce_distillable_text: Option<bool>,
    /// Use only these slugs or tags.
    only: Option<Vec<String>>,
    /// Never use these slugs or tags.
    ignore: Option<Vec<String>>,
    /// Accepted number formats. `fp4` includes its block formats, `fp8` includes `mxfp8`.
    quantizations: Option<Vec<Quantization>>,
    /// Strict order instead of load balancing.
    sort: Option<SortName>,
    /// Endpoints whose median output speed is below this, in tokens per second, are tried last.
    preferred_min_throughput: Option<f64>,
    /// Endpoints whose median time to first token is above this, in seconds, are tried last.
    preferred_max_latency: Option<f64>,
    /// Highest acceptable prices; a request fails when nothing cheaper is left.
    max_price: Option<MaxPrice>,
    /// Region that prompts must stay in, such as `eu`. A request can ask for a part of it, never for another one.
    data_region: Option<String>,
}

/// Highest acceptable prices: per million tokens, per request and per image, USD.
#[derive(Default, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct MaxPrice {
    /// Maximum price per million prompt tokens.
    prompt: Option<Bound>,
    /// Maximum price per million completion tokens.
    completion: Option<Bound>,
    /// Maximum price per request.
    request: Option<Bound>,
    /// Maximum price per image.
    image: Option<Bound>,
    /// Maximum price per audio token.
    audio: Option<Bound>,
}

/// Whether prompts may be collected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum DataCollectionName {
    /// Providers may collect prompts.
    Allow,
    /// Providers must not collect prompts.
    Deny,
}

/// Sort order of endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum SortName {
    /// Cheapest first.
    Price,
    /// Highest output speed first.
    Throughput,
    /// Shortest time to first token first.
    Latency,
    /// Best measured quality first.
    Exacto,
}

/// A price in USD. It is a decimal in a file, and a number in a request.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(try_from = "Decimal")]
#[schemars(inline, with = "Decimal")]
struct Bound(Number);

impl TryFrom<Decimal> for Bound {
    type Error = &'static str;

    fn try_from(Decimal(text): Decimal) -> Result<Self, &'static str> {
        serde_json::from_str(&text).map(Self).map_err(|_| "not a decimal number\nwrite USD, such as `2.50`")
    }
}

impl Convert<Preferences> for WrittenPreferences {
    fn convert(self) -> Result<Preferences, String> {
        let preferences = serde_json::to_value(self).map(without_nulls).and_then(serde_json::from_value);
        preferences.map_err(|error| format!("{error}\nsee the `provider` object of the API for what each field takes"))
    }
}

impl Validator<'_> {
    /// `owner` is the mapping that has the key `preferences`.
    pub(super) fn preferences(&mut self, owner: Place<'_>) {
        let only = owner.node().get("preferences").and_then(|preferences| preferences.get("only"));
        if only.is_some_and(|only| !only.is_null() && only.items().is_empty()) {
            self.error(owner.get("preferences").get("only"), "an empty list admits no provider", "name some, or leave the key out");
        }
    }
}

fn without_nulls(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            fields.into_iter().filter(|(_, value)| !value.is_null()).map(|(key, value)| (key, without_nulls(value))).collect()
        }
        other => other,
    }
}
