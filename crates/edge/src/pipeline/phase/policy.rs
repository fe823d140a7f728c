//! Phase `policy`: applies the configuration and the effective policy to a call, and decides which models and providers may serve it.
//!
//! A function of the call, the policy and the configuration. Only classes and experiments also look at health.

mod data_policy;
mod experiment;
mod model_class;
mod paid;
mod unpriced_name;

use http::HeaderValue;
use smallvec::SmallVec;
use tidegate_routing::{ModelIndex, Preferences, SortBy};
use tidegate_wire::{Call, RequestError, Task};

use super::ModelRequest;
use crate::active_config::state::{RoutingState, VendorName};
use crate::error::EdgeError;
use crate::pipeline::effective_policy::EffectivePolicy;
use crate::pipeline::model_name::not_allowed;
use crate::pipeline::model_name::{ModelName, unknown_model};

/// Rejects a request that names an unknown or forbidden model, tier or tool, would have its data kept or moved, or has unknown fields where those are rejected.
pub(crate) fn run(request: &mut ModelRequest<'_>) -> Result<(), EdgeError> {
    request.unknown = unknown(&request.call, &request.state)?;
    data_policy::check(request)?;
    if request.state.config.policies.classes.is_empty() || !model_class::choose(request)? {
        let ModelRequest { call, policy, state, .. } = request;
        (request.models, request.variant_sort) = models_of(main_model(call, state)?, call, policy, state)?;
    }
    if !request.policy.vendor_names.is_empty() {
        unpriced_name::check(request)?;
    }
    let ModelRequest { call, policy, state, .. } = request;
    if !state.config.policies.fallbacks.is_empty() && call.api().task() == Task::Converse {
        add_fallbacks(&mut request.models, policy, state);
    }
    if !state.experiments.is_empty() && !policy.vendor_names.iter().any(VendorName::is_new_model) {
        experiment::enroll(request);
    }
    let ModelRequest { call, policy, state, .. } = request;
    if let Some(asked) = call.paid_options() {
        paid::check(asked, policy, state)?;
    }
    deny_premium_tiers(policy, &request.models, state);
    if let Some(wanted) = call.for_routers() {
        policy.narrow(Preferences { only: vec![routers(state, &request.models, wanted)?], ..Preferences::default() });
    }
    Ok(())
}

/// Keeps a policy that denies them away from the premium endpoints of these models.
#[inline]
pub(super) fn deny_premium_tiers(policy: &mut EffectivePolicy, models: &[ModelIndex], state: &RoutingState) {
    if policy.restrictions.deny_premium_tiers {
        let tags = paid::premium_endpoints(models, state);
        if !tags.is_empty() {
            policy.narrow(Preferences { ignore: tags, ..Preferences::default() });
        }
    }
}

/// The call's unknown fields as a header value, or an error if the configuration rejects them.
fn unknown(call: &Call, state: &RoutingState) -> Result<Option<HeaderValue>, EdgeError> {
    let Some(first) = call.unknown().first() else { return Ok(None) };
    if state.config.defaults.refuse_unknown {
        let message = format!("`{first}` is unknown, and this gateway rejects unknown fields and tools");
        return Err(RequestError::invalid(first, message).into());
    }
    let mut names = String::new();
    for name in call.unknown() {
        if names.len() + name.len() > LONGEST_LIST {
            names.push_str(", ...");
            break;
        }
        let separator = if names.is_empty() { "" } else { ", " };
        names.push_str(separator);
        names.extend(name.chars().map(|c| if c.is_ascii_graphic() && c != ',' { c } else { '?' }));
    }
    Ok(HeaderValue::try_from(names).ok())
}

/// The call's `model`, or the default one. `None` if it has only `models`.
fn main_model<'a>(call: &'a Call, state: &'a RoutingState) -> Result<Option<&'a str>, EdgeError> {
    // A name may be nothing but a preset.
    let asked = call.model().filter(|model| !ModelName::parse(model).slug.is_empty());
    match asked {
        None if call.models().is_empty() => state.config.defaults.model.as_deref().map(Some).ok_or(EdgeError::NoModel),
        asked => Ok(asked),
    }
}

/// Appends the configured fallbacks of the first model, as far as the key may use them. A list that has the requested name allows them.
fn add_fallbacks(models: &mut Models, policy: &mut EffectivePolicy, state: &RoutingState) {
    let of_first = state.config.policies.fallbacks.iter().find(|(slug, _)| **slug == *state.model(models[0]).slug);
    let requested = policy.names.get(models[0]).cloned();
    for slug in of_first.into_iter().flat_map(|(_, slugs)| slugs) {
        let Some(model) = state.snapshot.model(slug) else { continue };
        let is_allowed =
            policy.may_get(state, model) || policy.restrictions.allows(&state.snapshot, model, requested.as_deref().unwrap_or_default());
        if is_allowed && !models.contains(&model) && state.model(model).serves(Task::Converse) {
            policy.names.set(model, requested.clone().or_else(|| state.given_name(slug)));
            models.push(model);
        }
    }
}

type Models = SmallVec<ModelIndex, 2>;

/// Looks up `main` and the call's `models`, and the sort order of the first name that has a routing variant.
fn models_of(
    main: Option<&str>,
    call: &Call,
    policy: &mut EffectivePolicy,
    state: &RoutingState,
) -> Result<(Models, Option<SortBy>), EdgeError> {
    let task = call.api().task();
    let mut sort = None;
    let mut found = SmallVec::new();
    let names = || main.into_iter().chain(call.models().iter().map(AsRef::as_ref)).map(ModelName::parse);
    let mut may_skip = None;
    for name in names() {
        let Some((index, vendor_name)) = state.resolve(name.slug) else {
            // Only the regions that reach a server know its models, and clients send the same list to all.
            if !state.config.other_regions_of(name.slug).is_empty()
                && *may_skip.get_or_insert_with(|| names().any(|other| state.resolve(other.slug).is_some()))
            {
                continue;
            }
            let model = name.slug.to_owned();
            return Err(match name.slug.strip_suffix(":free").filter(|paid| state.snapshot.model(paid).is_some()) {
                Some(paid) => EdgeError::FreeVariantEnded { paid: paid.to_owned(), model },
                None => unknown_model(state, name.slug),
            });
        };
        let model = state.model(index);
        let given = state.given_name(name.slug);
        if !policy.restrictions.allows(&state.snapshot, index, given.as_deref().unwrap_or_default()) {
            return Err(not_allowed(state, &policy.restrictions, given.as_deref().unwrap_or(&model.slug)));
        }
        if model.is_retired
            && let Some(successor) = &model.config.successor
        {
            return Err(EdgeError::ModelDeprecated { model: model.slug.to_string(), successor: successor.clone() });
        }
        if model.task != task && !also_serves(state, index, task) {
            return Err(EdgeError::OtherTask { model: model.slug.to_string(), task: model.task });
        }
        sort = sort.or(name.sort);
        if !found.contains(&index) {
            found.push(index);
            policy.names.set(index, given);
            policy.vendor_names.extend(vendor_name);
        } else if let Some(new) = policy.vendor_names.iter_mut().find(|name| name.is_new_model() && *name.model == *model.slug)
            && !vendor_name.is_some_and(|name| name.is_new_model())
        {
            new.has_fallen_back = Some(Default::default());
        }
    }
    if found.len() > 1 && matches!(task, Task::Embed | Task::Rerank | Task::Tools) {
        let reason = match task {
            Task::Rerank => "scores from different models are not comparable: specify one model",
            _ => "embeddings from different models are not compatible: specify one model",
        };
        return Err(RequestError::invalid("models", reason).into());
    }
    Ok((found, sort))
}

/// Some models make images both in a conversation and by the routes for images. OpenAI's never converse.
fn also_serves(state: &RoutingState, model: ModelIndex, task: Task) -> bool {
    let facts = state.model(model);
    match (facts.task, task) {
        (Task::Converse, Task::Draw) => facts.config.output_modalities.iter().any(|output| output == "image"),
        (Task::Draw, Task::Converse) => {
            state.snapshot.endpoints_of(model).iter().any(|endpoint| !state.target(*endpoint).provider.info.is_of_openai())
        }
        _ => false,
    }
}

/// The providers of these models that are aggregators, for a feature that only an aggregator runs.
fn routers(state: &RoutingState, models: &[ModelIndex], (field, name): (&str, &str)) -> Result<Vec<String>, EdgeError> {
    let endpoints = models.iter().flat_map(|model| state.snapshot.endpoints_of(*model));
    let found: Vec<String> = endpoints
        .map(|endpoint| state.target(*endpoint))
        .filter(|target| target.quirks.aggregator)
        .map(|target| target.provider.info.slug.to_string())
        .collect();
    if found.is_empty() {
        let message = format!("`{field}`: this gateway has no `{name}`, and no provider of the model runs it. Leave it out");
        return Err(RequestError::invalid(field, message).into());
    }
    Ok(found)
}

/// Most bytes of unknown field names in the response header.
const LONGEST_LIST: usize = 200;
