//! `auto/NAME`: the cheapest healthy model of a class that can serve the request. Nothing here judges the prompt or the quality of a model.

use std::sync::Arc;

use tidegate_routing::{BreakerState, Intent, ModelIndex, Needs, ParameterSet, Plan};
use tidegate_wire::{RequestError, Task};

use super::{Models, main_model, models_of};
use crate::error::EdgeError;
use crate::pipeline::model_name::not_allowed;
use crate::pipeline::model_name::{ModelName, slugs};
use crate::pipeline::phase::ModelRequest;
use crate::pipeline::phase::route::needs_of;

/// Sets the request's models, best first. False if it names no class.
pub(super) fn choose(request: &mut ModelRequest<'_>) -> Result<bool, EdgeError> {
    let state = Arc::clone(&request.state);
    let Some(ModelName { slug, sort, .. }) = main_model(&request.call, &state)?.map(ModelName::parse) else { return Ok(false) };
    let default = request.account.rules.as_ref().and_then(|rules| rules.default_class.as_deref());
    let name = slug.strip_prefix("auto/").or(default.filter(|_| slug == "openrouter/auto"));
    let Some((name, members)) = state.config.policies.classes.iter().find(|(known, _)| Some(&**known) == name) else { return Ok(false) };
    let class = format!("auto/{name}");

    let mut models = capable(request, &class, members)?;
    request.identify_conversation(Some(&class));
    let previous = request.conversation.and_then(|key| state.endpoint_by_id(request.worker.shared.health.affinity.get(key)?));
    let previous = previous.map(|endpoint| state.endpoint(endpoint).model());
    models.sort_by_cached_key(|&model| {
        (lacking_context(request, model), !is_healthy(request, model), Some(model) != previous, price(request, model))
    });
    let reason = if Some(models[0]) == previous { "the conversation's model, then by price" } else { "healthy ones first, by price" };
    request.note(format!("class {class}: {} ({reason})", slugs(&state, &models).join(", ")));
    request.worker.shared.metrics.policy("class", name, &state.model(models[0]).slug);

    let (fallbacks, _) = models_of(None, &request.call, &mut request.policy, &state)?;
    let requested: Arc<str> = class.into();
    for model in &models {
        request.policy.names.set(*model, Some(Arc::clone(&requested)));
    }
    models.extend(fallbacks.into_iter().filter(|model| !models.contains(model)).collect::<Models>());
    request.models = models;
    request.variant_sort = sort;
    request.is_of_class = true;
    Ok(true)
}

/// The members that the key may use and that have what the request needs; at least one.
fn capable(request: &ModelRequest<'_>, class: &str, members: &[String]) -> Result<Models, EdgeError> {
    let ModelRequest { state, policy, call, .. } = request;
    if call.api().task() != Task::Converse {
        return Err(EdgeError::OtherTask { model: class.to_owned(), task: Task::Converse });
    }
    let known = members.iter().filter_map(|slug| state.snapshot.model(slug)).filter(|model| state.model(*model).serves(Task::Converse));
    let mut models: Models = known.filter(|model| policy.restrictions.allows_in_class(&state.snapshot, *model, class)).collect();
    if models.is_empty() {
        return Err(not_allowed(state, &policy.restrictions, class));
    }
    // Other parameters are dropped where a model lacks them, and the response says so.
    let essential =
        ParameterSet::from_names(call.parameters().filter(|name| matches!(*name, "tools" | "response_format" | "structured_outputs")));
    models.retain(|model| {
        state.snapshot.endpoints_of(*model).iter().any(|endpoint| state.endpoint(*endpoint).parameters.contains(essential))
    });
    if models.is_empty() {
        let needed = essential.names().collect::<Vec<_>>().join(" and ");
        return Err(RequestError::invalid("model", format!("no model of `{class}` that this API key may use supports {needed}")).into());
    }
    let routable = models.iter().copied().filter(|model| {
        let preferences = Arc::clone(policy.preferences());
        let needs = Needs { max_output: None, ..needs_of(call) };
        Plan::new(&state.snapshot, Intent { preferences, needs, ..Intent::new(*model, request.received + request.timeout, 0) }).is_ok()
    });
    let routable: Models = routable.collect();
    // If none is, routing says why.
    Ok(if routable.is_empty() { models } else { routable })
}

/// The estimated tokens that do not fit. Routing leaves a doubtful case to the provider; a class has better choices.
fn lacking_context(ModelRequest { state, call, .. }: &ModelRequest<'_>, model: ModelIndex) -> u32 {
    let needs = needs_of(call);
    let longest = state.snapshot.endpoints_of(model).iter().map(|endpoint| state.endpoint(*endpoint).context_length).max();
    needs.prompt_tokens.saturating_add(needs.expected_output).saturating_sub(longest.unwrap_or_default())
}

fn is_healthy(ModelRequest { state, received, .. }: &ModelRequest<'_>, model: ModelIndex) -> bool {
    state.snapshot.endpoints_of(model).iter().any(|endpoint| {
        let view = state.health.endpoint_view(*endpoint, *received);
        // A half-open endpoint counts, or nothing would ever find out that it has recovered.
        !matches!(view.breaker, BreakerState::Open { .. })
            && view.blocked_until.is_none_or(|until| until <= *received)
            && !state.endpoint(*endpoint).drained
    })
}

/// Three prompt tokens and one completion token at the cheapest endpoint. A fixed mix gives every edge and every turn the same order.
fn price(ModelRequest { state, .. }: &ModelRequest<'_>, model: ModelIndex) -> Option<u64> {
    let prices = state.snapshot.endpoints_of(model).iter().map(|endpoint| &state.endpoint(*endpoint).price);
    prices.map(|price| price.prompt.saturating_mul(3).saturating_add(price.completion)).min()
}
