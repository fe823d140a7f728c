//! The client's provider preferences: the fields of the request's `provider` object (reference section 2.3).
//!
//! Unknown fields are ignored, `null` is the same as absent, and a wrong value is reported with its path. The policy of an account or a key is the
//! same kind of object; a request can make it stricter, but never looser.

mod parse;

pub use parse::PreferencesError;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::price::MaxPrice;
use crate::quantization::QuantizationSet;

/// What a client, a key or an account asks of the providers. `Default` asks nothing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Preferences {
    /// Slugs to try first, in this order; switches load balancing and stickiness off.
    pub order: Vec<String>,
    /// Whether endpoints other than the first choice (or the listed ones) may be tried. Absent: they may.
    pub allow_fallbacks: Option<bool>,
    /// Whether an endpoint must support every parameter of the request. Absent: it need not.
    pub require_parameters: Option<bool>,
    /// Whether providers that train on prompts may be used. Absent: they go behind the others.
    pub data_collection: Option<DataCollection>,
    /// Whether only providers that keep nothing may be used.
    pub zdr: bool,
    /// Whether only models whose author permits distillation may be used.
    pub enforce_distillable_text: bool,
    /// Allow lists. An endpoint must be on every one of them: an account's and a request's list intersect. A list that is
    /// present and empty admits nothing.
    pub only: Vec<Vec<String>>,
    /// Slugs that must not be used.
    pub ignore: Vec<String>,
    /// Accepted precisions.
    pub quantizations: Option<QuantizationSet>,
    /// Strict order instead of load balancing.
    pub sort: Option<Sort>,
    /// Output speed, tokens per second, below which an endpoint goes to the end.
    pub preferred_min_throughput: Option<Cutoffs>,
    /// Time to first token, seconds, above which an endpoint goes to the end.
    pub preferred_max_latency: Option<Cutoffs>,
    /// Highest acceptable prices.
    pub max_price: Option<MaxPrice>,
    /// Regions that the data must stay in. It must be inside every one of them, so that a request's region never replaces that of an account.
    pub data_regions: Vec<String>,
    /// The client's organization, if it has providers of its own. No request can set it.
    pub organisation: Option<Arc<str>>,
}

impl Preferences {
    /// Parses the JSON text of a `provider` object.
    pub fn parse(json: &str) -> Result<Preferences, PreferencesError> {
        parse::parse(json)
    }

    /// Merges the policy of an account, key or preset with the wishes of a request. Filters only become stricter: `only` lists intersect, `ignore`
    /// lists unite, `zdr` and `deny` win, the lower price bound holds, and data stays in both regions. For the order of endpoints, the request
    /// wins if it says anything.
    pub fn merge(base: &Preferences, request: Preferences) -> Preferences {
        let mut only = base.only.clone();
        only.extend(request.only);
        let mut ignore = base.ignore.clone();
        ignore.extend(request.ignore.into_iter().filter(|slug| !base.ignore.contains(slug)));
        let mut data_regions = base.data_regions.clone();
        data_regions.extend(request.data_regions.into_iter().filter(|region| !base.data_regions.contains(region)));
        Preferences {
            order: if request.order.is_empty() { base.order.clone() } else { request.order },
            allow_fallbacks: request.allow_fallbacks.or(base.allow_fallbacks),
            require_parameters: request.require_parameters.or(base.require_parameters),
            data_collection: match (base.data_collection, request.data_collection) {
                (Some(DataCollection::Deny), _) | (_, Some(DataCollection::Deny)) => Some(DataCollection::Deny),
                (base, request) => request.or(base),
            },
            zdr: base.zdr || request.zdr,
            enforce_distillable_text: base.enforce_distillable_text || request.enforce_distillable_text,
            only,
            ignore,
            quantizations: both(base.quantizations, request.quantizations, QuantizationSet::intersection),
            sort: request.sort.or(base.sort),
            preferred_min_throughput: request.preferred_min_throughput.or(base.preferred_min_throughput),
            preferred_max_latency: request.preferred_max_latency.or(base.preferred_max_latency),
            max_price: both(base.max_price, request.max_price, MaxPrice::tightened),
            data_regions,
            organisation: base.organisation.clone().or(request.organisation),
        }
    }

    /// The filters that name no provider, as fields of a `provider` object. Of several regions, it has the narrowest.
    pub fn filters(&self) -> serde_json::Map<String, serde_json::Value> {
        parse::filters(self)
    }

    /// Whether something that belongs to `owner`, or to nobody, may be used.
    pub fn may_use_what_belongs_to(&self, owner: Option<&str>) -> bool {
        owner.is_none() || owner == self.organisation.as_deref()
    }

    /// Whether another endpoint may be tried after the first choice failed.
    pub fn fallbacks_allowed(&self) -> bool {
        self.allow_fallbacks.unwrap_or(true)
    }
}

impl<'de> Deserialize<'de> for Preferences {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Preferences, D::Error> {
        let value = serde_json::Value::deserialize(deserializer)?;
        parse::from_value(&value).map_err(serde::de::Error::custom)
    }
}

/// Whether prompts may be collected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataCollection {
    /// They may.
    Allow,
    /// They must not.
    Deny,
}

/// A strict order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sort {
    /// What to order by; absent when only the partition was given.
    pub by: Option<SortBy>,
    /// What the order applies to.
    pub partition: Partition,
}

/// What to order by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SortBy {
    /// Expected price of this request, lowest first.
    Price,
    /// Output speed, highest first.
    Throughput,
    /// Time to first token, lowest first.
    Latency,
    /// Measured quality.
    Exacto,
}

impl SortBy {
    /// By wire name.
    pub fn from_name(name: &str) -> Option<SortBy> {
        match name {
            "price" => Some(SortBy::Price),
            "throughput" => Some(SortBy::Throughput),
            "latency" => Some(SortBy::Latency),
            "exacto" => Some(SortBy::Exacto),
            _ => None,
        }
    }
}

/// What a sort applies to when there are several models.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Partition {
    /// Model order first, sort within each.
    #[default]
    Model,
    /// All endpoints of all models together.
    None,
}

/// Bounds for percentiles; all bounds that are present must hold.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Cutoffs {
    /// Median.
    pub p50: Option<f64>,
    /// 75th percentile.
    pub p75: Option<f64>,
    /// 90th percentile.
    pub p90: Option<f64>,
    /// 99th percentile.
    pub p99: Option<f64>,
}

fn both<T: Copy>(base: Option<T>, request: Option<T>, join: impl Fn(T, T) -> T) -> Option<T> {
    match (base, request) {
        (Some(base), Some(request)) => Some(join(base, request)),
        (one, None) | (None, one) => one,
    }
}

#[cfg(test)]
mod tests;
