//! Which endpoints can serve a request at all, and why the others cannot.
//!
//! Every endpoint gets at most one reason: the first in a fixed order from "does not exist for you" over "policy" to "too small". When no endpoint
//! is left, the furthest stage that any endpoint reached decides the error code, so that a client learns what to change.

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::preferences::DataCollection;
use crate::{
    Endpoint, EndpointIndex, Intent, ModelIndex, Needs, PoorQuality, Preferences, Provider, Snapshot, Tier, TierChoice, Timestamp,
};

/// An endpoint that cannot serve the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excluded {
    /// Which.
    pub endpoint: EndpointIndex,
    /// Why.
    pub reason: Exclusion,
}

/// Why an endpoint cannot serve a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Exclusion {
    /// A service tier nobody asked for.
    Tier,
    /// Not on an allow list.
    Allowed,
    /// On a deny list.
    Ignored,
    /// Not in `order`, and fallbacks are not allowed.
    NotListed,
    /// May store prompts or train on them.
    Training,
    /// Keeps prompts.
    Retention,
    /// Processes data outside the region.
    DataRegion,
    /// The model's author does not permit distillation.
    Distillation,
    /// Serves another precision.
    Quantization,
    /// Charges more than the client accepts.
    MaxPrice,
    /// The prompt is longer than the context.
    ContextLength,
    /// The response may be longer than the endpoint gives.
    OutputLength,
    /// Does not accept an input modality of the request.
    Inputs,
    /// Does not support every parameter, and all are required.
    Parameters,
    /// Cannot use the request's tools or response schema.
    Capability,
    /// Was seen to reject a field of the request.
    #[serde(rename = "refusing")]
    Rejecting,
    /// Others support the output format or verbosity asked for; this one does not.
    Steering,
    /// Prompt and response together may be longer than the context, and other endpoints have room for both.
    TightContext,
    /// Taken out by an operator. It could serve the request otherwise.
    Drained,
}

impl Exclusion {
    /// Label from a fixed set, for people and metrics.
    pub const fn label(self) -> &'static str {
        match self {
            Exclusion::Drained => "drained",
            Exclusion::Tier => "service tier not asked for",
            Exclusion::Allowed => "not an allowed provider",
            Exclusion::Ignored => "ignored provider",
            Exclusion::NotListed => "not in `order`, fallbacks not allowed",
            Exclusion::Training => "may collect data",
            Exclusion::Retention => "retains data",
            Exclusion::DataRegion => "outside the data region",
            Exclusion::Distillation => "distillation not permitted",
            Exclusion::Quantization => "other quantization",
            Exclusion::MaxPrice => "above `max_price`",
            Exclusion::ContextLength => "context too short",
            Exclusion::OutputLength => "output limit too low",
            Exclusion::Inputs => "input modality not accepted",
            Exclusion::Parameters => "parameter not supported",
            Exclusion::Capability => "tools or response schema not supported",
            Exclusion::Rejecting => "rejects a field of the request",
            Exclusion::Steering => "others support the format or verbosity asked for",
            Exclusion::TightContext => "others have room for prompt and output",
        }
    }

    /// The reason as a word of the public `excluded_by` vocabulary, which is a fixed set (reference section 1.7).
    pub const fn excluded_by(self) -> Option<&'static str> {
        match self {
            Exclusion::Drained | Exclusion::Tier => None,
            Exclusion::Allowed | Exclusion::Ignored | Exclusion::NotListed => Some("allowed_providers"),
            Exclusion::Training | Exclusion::Distillation => Some("data_policy:training"),
            Exclusion::Retention => Some("data_policy:zdr"),
            Exclusion::DataRegion => Some("data_region"),
            Exclusion::Quantization => Some("quantization"),
            Exclusion::MaxPrice => Some("max_price"),
            Exclusion::ContextLength | Exclusion::OutputLength | Exclusion::TightContext => Some("context_length"),
            Exclusion::Inputs | Exclusion::Parameters | Exclusion::Capability | Exclusion::Rejecting | Exclusion::Steering => {
                Some("require_parameters")
            }
        }
    }

    const fn code(self) -> NoRouteCode {
        match self {
            Exclusion::Drained => NoRouteCode::Drained,
            Exclusion::Tier | Exclusion::Allowed | Exclusion::Ignored | Exclusion::NotListed => NoRouteCode::NoEndpoints,
            Exclusion::Training | Exclusion::Retention | Exclusion::Distillation => NoRouteCode::PrivacyRestricted,
            Exclusion::DataRegion
            | Exclusion::Quantization
            | Exclusion::MaxPrice
            | Exclusion::ContextLength
            | Exclusion::OutputLength
            | Exclusion::Inputs
            | Exclusion::Parameters
            | Exclusion::Capability
            | Exclusion::Rejecting
            | Exclusion::Steering
            | Exclusion::TightContext => NoRouteCode::ConstraintFiltered,
        }
    }
}

/// Why no endpoint can serve a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no endpoint can serve the request: {}", code.as_str())]
pub struct NoRoute {
    /// What to tell the client.
    pub code: NoRouteCode,
    /// Words of the public vocabulary, without repetition.
    pub excluded_by: Vec<&'static str>,
    /// The constraint of the furthest stage that any endpoint reached, if a field of the request stands for it.
    pub constraint: Option<Constraint>,
    /// Every endpoint with its reason.
    pub excluded: Vec<Excluded>,
}

/// Public code of a request that nothing can serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoRouteCode {
    /// The intent names no model of the snapshot.
    ModelNotFound,
    /// Nothing is routable, or the client's lists removed all.
    NoEndpoints,
    /// A data policy removed all.
    PrivacyRestricted,
    /// Price, size, parameters, precision or region removed all.
    ConstraintFiltered,
    /// Only a drained endpoint could serve it.
    Drained,
}

impl NoRouteCode {
    /// Wire value of `availability.code`.
    pub const fn as_str(self) -> &'static str {
        match self {
            NoRouteCode::ModelNotFound => "model_not_found",
            NoRouteCode::NoEndpoints => "no_endpoints",
            NoRouteCode::PrivacyRestricted => "privacy_restricted",
            NoRouteCode::ConstraintFiltered => "constraint_filtered",
            NoRouteCode::Drained => "temporarily_unavailable",
        }
    }

    /// HTTP status that goes with it.
    pub const fn status(self) -> u16 {
        match self {
            NoRouteCode::ModelNotFound => 400,
            NoRouteCode::NoEndpoints | NoRouteCode::PrivacyRestricted | NoRouteCode::ConstraintFiltered => 404,
            NoRouteCode::Drained => 503,
        }
    }
}

/// The request field because of which no endpoint is left, and what would have been possible.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Constraint {
    /// Request field.
    pub field: &'static str,
    /// A sentence for the client.
    pub detail: String,
}

/// The endpoints of one model after filtering.
#[derive(Debug, Default)]
pub(crate) struct Filtered {
    pub(crate) kept: SmallVec<EndpointIndex, 8>,
    pub(crate) excluded: SmallVec<Excluded, 4>,
    /// The tier asked for exists, and only it may serve: `service_tier: flex`.
    pub(crate) tier_only: bool,
    /// Some of `kept` may have an output limit below the request's.
    pub(crate) lowers_output: bool,
}

/// Applies every filter that needs no health.
pub(crate) fn filter(snapshot: &Snapshot, model: ModelIndex, intent: &Intent) -> Filtered {
    let endpoints = snapshot.endpoints_of(model);
    if let Some(probe) = intent.probe {
        return Filtered { kept: endpoints.iter().copied().filter(|at| *at == probe.endpoint).collect(), ..Filtered::default() };
    }
    let has_flex = || endpoints.iter().map(|at| snapshot.endpoint(*at)).any(|one| one.tier == Tier::Flex && !one.drained);
    let tier_only = intent.eligible_tiers == TierChoice::Flex && has_flex();
    let gives_way = |poor: &PoorQuality| poor.gives_up > 0 && snapshot.endpoint(poor.endpoint).model() == model;
    let lowers_output = intent.lowers_output || (intent.poor.iter().any(gives_way) && intent.preferences.order.is_empty());
    let mut filtered = Filtered { tier_only, lowers_output, ..Filtered::default() };
    let filter = Filter { snapshot, intent, preferences: &intent.preferences, tier_only, lowers_output };
    let distillable = snapshot.models().get(model.get()).is_some_and(|model| model.distillable());
    for at in endpoints {
        let endpoint = snapshot.endpoint(*at);
        let rejects = || intent.rejecting.iter().any(|(rejecting, _)| rejecting == at).then_some(Exclusion::Rejecting);
        match filter.exclusion(endpoint, distillable).or_else(rejects) {
            None => filtered.kept.push(*at),
            Some(reason) => filtered.excluded.push(Excluded { endpoint: *at, reason }),
        }
    }
    let needs = &intent.needs;
    let steering = needs.parameters.steering();
    if !steering.is_empty() {
        filtered.prefer(snapshot, Exclusion::Steering, |endpoint| endpoint.parameters.contains(steering));
    }
    let whole = |one: &Endpoint| u64::from(needs.prompt_tokens) + u64::from(needs.output_at(one));
    filtered.prefer(snapshot, Exclusion::TightContext, |one| whole(one) <= u64::from(one.context_length));
    filtered
}

impl Snapshot {
    /// Why a request with these preferences and no other needs could not use an endpoint; `None` if it could.
    pub fn exclusion(&self, endpoint: &Endpoint, preferences: &Preferences) -> Option<Exclusion> {
        let intent = Intent::new(endpoint.model(), Timestamp::MAX, 0);
        let distillable = self.models().get(endpoint.model().get()).is_some_and(|model| model.distillable());
        Filter { snapshot: self, intent: &intent, preferences, tier_only: false, lowers_output: false }.exclusion(endpoint, distillable)
    }
}

impl Needs {
    /// The request's output limit as this endpoint would get it; 0 without one.
    pub(crate) fn output_at(&self, endpoint: &Endpoint) -> u32 {
        self.max_output.unwrap_or(0).min(endpoint.max_output.unwrap_or(u32::MAX))
    }
}

impl Filtered {
    /// Keeps only the endpoints that fit. If none fits, all stay.
    fn prefer(&mut self, snapshot: &Snapshot, reason: Exclusion, fits: impl Fn(&Endpoint) -> bool) {
        let fitting = self.kept.iter().filter(|at| fits(snapshot.endpoint(**at))).count();
        if fitting == 0 || fitting == self.kept.len() {
            return;
        }
        let excluded = &mut self.excluded;
        self.kept.retain(|at| {
            let fits = fits(snapshot.endpoint(*at));
            if !fits {
                excluded.push(Excluded { endpoint: *at, reason });
            }
            fits
        });
    }
}

/// Says what kept a request from every endpoint.
pub(crate) fn no_route(snapshot: &Snapshot, intent: &Intent, excluded: SmallVec<Excluded, 4>) -> NoRoute {
    let furthest = excluded.iter().map(|one| one.reason).max();
    let mut excluded_by = Vec::new();
    for word in excluded.iter().filter_map(|one| one.reason.excluded_by()) {
        if !excluded_by.contains(&word) {
            excluded_by.push(word);
        }
    }
    NoRoute {
        code: furthest.map_or(NoRouteCode::NoEndpoints, Exclusion::code),
        excluded_by,
        constraint: furthest.and_then(|reason| constraint(snapshot, intent, reason, &excluded)),
        excluded: excluded.into_vec(),
    }
}

struct Filter<'a> {
    snapshot: &'a Snapshot,
    intent: &'a Intent,
    preferences: &'a Preferences,
    tier_only: bool,
    lowers_output: bool,
}

impl Filter<'_> {
    fn exclusion(&self, endpoint: &Endpoint, distillable: bool) -> Option<Exclusion> {
        let provider = self.snapshot.provider(endpoint.provider());
        let preferences = self.preferences;
        let needs = &self.intent.needs;
        let listed = |slugs: &[String]| slugs.iter().any(|slug| endpoint.matches(slug, provider));
        let checks = [
            (!self.admits_tier(endpoint, provider), Exclusion::Tier),
            (preferences.only.iter().any(|list| !listed(list)), Exclusion::Allowed),
            (listed(&preferences.ignore) || !preferences.may_use_what_belongs_to(endpoint.organisation.as_deref()), Exclusion::Ignored),
            (!preferences.fallbacks_allowed() && !preferences.order.is_empty() && !listed(&preferences.order), Exclusion::NotListed),
            (
                preferences.data_collection == Some(DataCollection::Deny) && (endpoint.data.trains || endpoint.data.retains),
                Exclusion::Training,
            ),
            (preferences.zdr && endpoint.data.retains, Exclusion::Retention),
            (preferences.data_regions.iter().any(|region| !endpoint.stays_in(region)), Exclusion::DataRegion),
            (preferences.enforce_distillable_text && !distillable, Exclusion::Distillation),
            (preferences.quantizations.is_some_and(|accepted| !accepted.matches(endpoint.quantization)), Exclusion::Quantization),
            (preferences.max_price.is_some_and(|bound| bound.exceeded_by(&endpoint.price).is_some()), Exclusion::MaxPrice),
            (needs.prompt_tokens / MOST_OVERESTIMATED > endpoint.context_length, Exclusion::ContextLength),
            (!self.lowers_output && needs.output_at(endpoint) < needs.max_output.unwrap_or(0), Exclusion::OutputLength),
            (!endpoint.inputs.contains(needs.inputs), Exclusion::Inputs),
            (
                preferences.require_parameters == Some(true) && !needs.parameters.required().missing_from(endpoint.parameters).is_empty(),
                Exclusion::Parameters,
            ),
            (needs.parameters.essential_missing_from(endpoint.parameters).is_some(), Exclusion::Capability),
            (endpoint.drained && self.intent.probe.is_none(), Exclusion::Drained),
        ];
        checks.into_iter().find(|(excluded, _)| *excluded).map(|(_, reason)| reason)
    }

    /// A tier is admitted by the choice of tiers, or by its full tag in `only` or `order`.
    fn admits_tier(&self, endpoint: &Endpoint, provider: &Provider) -> bool {
        if self.tier_only {
            return endpoint.tier == Tier::Flex;
        }
        let chosen = match endpoint.tier {
            Tier::Default => true,
            Tier::Priority => matches!(self.intent.eligible_tiers, TierChoice::Priority | TierChoice::Nitro),
            Tier::Flex => self.intent.eligible_tiers == TierChoice::Floor,
        };
        let named = |slugs: &[String]| slugs.iter().any(|slug| endpoint.matches(slug, provider));
        chosen || named(&self.preferences.order) || self.preferences.only.iter().any(|list| named(list))
    }
}

fn constraint(snapshot: &Snapshot, intent: &Intent, reason: Exclusion, excluded: &[Excluded]) -> Option<Constraint> {
    let endpoints = || excluded.iter().filter(|one| one.reason == reason).map(|one| snapshot.endpoint(one.endpoint));
    let needs = &intent.needs;
    let (field, detail) = match reason {
        Exclusion::Drained | Exclusion::Tier => return None,
        Exclusion::Allowed => ("provider.only", "no allowed provider serves this model".to_owned()),
        Exclusion::Ignored => ("provider.ignore", "every provider of this model is ignored".to_owned()),
        Exclusion::NotListed => ("provider.order", "no listed provider serves this model, and fallbacks are not allowed".to_owned()),
        Exclusion::Training => ("provider.data_collection", "every provider of this model may collect prompts".to_owned()),
        Exclusion::Retention => ("provider.zdr", "every provider of this model retains prompts".to_owned()),
        Exclusion::Distillation => {
            ("provider.enforce_distillable_text", "the author of this model does not permit distillation".to_owned())
        }
        Exclusion::DataRegion => {
            let mut served: Vec<&str> = endpoints().map(|one| one.region.as_deref().unwrap_or("an unknown region")).collect();
            served.sort_unstable();
            served.dedup();
            let asked = intent.preferences.data_regions.join("` and `");
            ("provider.data_region", format!("no provider serves this model within `{asked}`, only in {}", served.join(", ")))
        }
        Exclusion::Quantization => ("provider.quantizations", "no provider serves this model in an accepted quantization".to_owned()),
        Exclusion::MaxPrice => ("provider.max_price", "every provider of this model charges more".to_owned()),
        Exclusion::ContextLength | Exclusion::TightContext => {
            let longest = endpoints().map(|one| one.context_length).max().unwrap_or_default();
            ("messages", format!("about {} tokens > {longest} maximum", needs.prompt_tokens))
        }
        Exclusion::OutputLength => {
            let longest = endpoints().filter_map(|one| one.max_output).max().unwrap_or_default();
            let asked = needs.max_output.unwrap_or_default();
            ("max_tokens", format!("{asked} output tokens asked for; the highest limit is {longest}"))
        }
        Exclusion::Inputs => {
            let missing: Vec<&str> = needs.inputs.names().filter(|name| *name != "text").collect();
            ("messages", format!("no provider of this model accepts {} input", missing.join(" and ")))
        }
        Exclusion::Capability => {
            let field = endpoints().find_map(|one| needs.parameters.essential_missing_from(one.parameters))?;
            let what = if field == "tools" { "tools" } else { "a response schema" };
            (field, format!("no provider of this model supports {what}. Leave the field out, or use another model"))
        }
        Exclusion::Rejecting => {
            let field = intent.rejecting.first().map_or("provider", |(_, field)| field);
            (field, "no provider of this model takes it at present".to_owned())
        }
        Exclusion::Parameters | Exclusion::Steering => {
            let fewest = endpoints()
                .map(|one| needs.parameters.required().missing_from(one.parameters))
                .min_by_key(|missing| missing.names().count())
                .unwrap_or_default();
            let missing: Vec<&str> = fewest.names().collect();
            ("provider.require_parameters", format!("no provider supports all parameters: {}", missing.join(", ")))
        }
    };
    Some(Constraint { field, detail })
}

/// Prompt sizes are estimated from bytes, and estimated high: long words, indented code and escape sequences have up to three times the usual
/// bytes per token. An endpoint is excluded only if even a third of the estimate is longer than its context; otherwise the provider decides
/// whether the prompt fits.
const MOST_OVERESTIMATED: u32 = 3;

#[cfg(test)]
mod tests;
