//! Errors and suggestions for the names of models that are unknown, not allowed or not served.

use tidegate_proto::v1::OverrideAction;
use tidegate_routing::{Constraint, EndpointIndex, Exclusion, ModelIndex, NoRoute, NoRouteCode};
use tidegate_wire::{ErrorType, Task};

use crate::active_config::auth::Restrictions;
pub(crate) use crate::active_config::known_names::ModelName;
use crate::active_config::state::RoutingState;
use crate::error::EdgeError;

/// The error for a name that is no model. It is not the client's while a server that may have the model is down.
pub(crate) fn unknown_model(state: &RoutingState, slug: &str) -> EdgeError {
    let name = state.config.policies.names.iter().find(|name| name.name == slug);
    let slug = name.map_or(slug, |name| name.model_at(tidegate_runtime::Clock::start().unix_seconds()));
    match state.silent_server_of(slug) {
        Some(server) => EdgeError::Policy {
            error_type: ErrorType::ProviderOverloaded,
            reason: "server_unavailable",
            message: format!("The model server `{}` has not listed its models yet. Try again shortly.", server.info.slug),
        },
        None => match in_other_regions(state, std::iter::once(slug)) {
            Some(why) => no_route(state, why, vec![slug.to_owned()], None),
            None => EdgeError::UnknownModel { similar: similar(state, slug), model: slug.to_owned() },
        },
    }
}

/// The error for a model that the key may not use. It names some of the same task that it may use, those of the same author first.
#[cold]
pub(crate) fn not_allowed(state: &RoutingState, restrictions: &Restrictions, name: &str) -> EdgeError {
    const NAMED: usize = 5;
    let task = state.named(name).map_or(Task::Converse, |model| state.model(model).task);
    let author = name.split_inclusive('/').next().unwrap_or_default();
    let mut models: Vec<_> =
        (0..).map(ModelIndex::new).zip(state.models()).filter(|(_, model)| model.task == task && !model.is_retired).collect();
    models.sort_by_key(|(_, model)| !model.slug.starts_with(author));
    let reachable = models.into_iter().filter(|(index, _)| restrictions.can_reach(&state.snapshot, *index));
    let usable = reachable.flat_map(|(index, _)| restrictions.usable_names(&state.snapshot, index));
    EdgeError::ModelNotAllowed { model: name.to_owned(), allowed: usable.take(NAMED).map(str::to_owned).collect() }
}

/// The error for models of which no endpoint may serve a request.
#[cold]
pub(crate) fn no_route(state: &RoutingState, why: NoRoute, models: Vec<String>, metadata: Option<(&'static str, String)>) -> EdgeError {
    let drained = why.excluded.iter().filter(|one| one.reason == Exclusion::Drained);
    let drain_ends = drained.filter_map(|one| end_of_drain(state, one.endpoint)).min();
    EdgeError::NoRoute { why: Box::new(why), models, metadata, drain_ends }
}

/// Unix seconds. An endpoint may be drained by its own name and by its provider's.
fn end_of_drain(state: &RoutingState, endpoint: EndpointIndex) -> Option<u64> {
    let target = state.target(endpoint);
    let names = [("endpoint", &*target.name), ("provider", &*target.provider.info.slug)];
    let drains = state.config.overrides.iter().filter(|one| one.action() == OverrideAction::Drain);
    let own = drains.filter(|one| one.target.as_ref().is_some_and(|id| names.contains(&(&id.kind, &id.name))));
    let ends: Option<Vec<u64>> = own.map(|one| Some(one.expires_at).filter(|at| *at > 0)).collect();
    ends?.into_iter().max()
}

/// Why this region has no endpoint for the models, if other regions reach a provider of one of them.
pub(crate) fn in_other_regions<'a>(state: &RoutingState, mut models: impl Iterator<Item = &'a str>) -> Option<NoRoute> {
    let regions = models.find_map(|model| Some(state.config.other_regions_of(model)).filter(|regions| !regions.is_empty()))?;
    let detail = format!("its providers can be reached only from {}. Send the request to the gateway there", regions.join(", "));
    let constraint = Some(Constraint { field: "model", detail });
    Some(NoRoute { code: NoRouteCode::NoEndpoints, excluded_by: vec!["gateway_region"], constraint, excluded: Vec::new() })
}

/// Known slugs and names that look like the unknown one, best first.
pub(crate) fn similar(state: &RoutingState, unknown: &str) -> Vec<String> {
    let wanted = unknown.rsplit('/').next().unwrap_or(unknown).to_ascii_lowercase();
    let mut scored: Vec<((usize, usize), &str)> = state
        .models()
        .iter()
        .flat_map(|model| std::iter::once(&model.config.slug).chain(&model.config.names))
        .filter_map(|slug| {
            let name = slug.rsplit('/').next().unwrap_or(slug).to_ascii_lowercase();
            let shared = name.bytes().zip(wanted.bytes()).take_while(|(a, b)| a == b).count();
            let near = shared * 2 >= wanted.len().max(1) || name.contains(&wanted) || wanted.contains(&name);
            let same_end =
                name.bytes().rev().zip(wanted.bytes().rev()).take_while(|pair| pair.0 == pair.1 || *pair == (b'.', b'-')).count();
            near.then_some(((shared, same_end), slug.as_str()))
        })
        .collect();
    scored.sort_by(|a, b| b.0.cmp(&a.0).then(a.1.cmp(b.1)));
    scored.into_iter().take(3).map(|(_, slug)| slug.to_owned()).collect()
}

/// The slugs of these models, for error messages.
pub(crate) fn slugs(state: &RoutingState, models: &[ModelIndex]) -> Vec<String> {
    models.iter().map(|model| state.model(*model).slug.to_string()).collect()
}
