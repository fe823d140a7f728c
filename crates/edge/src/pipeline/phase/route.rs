//! Phase `route`: derives the routing intent from the call as earlier phases left it, and makes the plan that chooses each attempt's endpoint.

use smallvec::SmallVec;
use tidegate_routing::{Affinity, EndpointIndex, Intent, ModalitySet, ModelIndex, Needs, NoRoute, ParameterSet, Plan, TierChoice};
use tidegate_wire::{Call, RequiredFeatures, Task};

use super::ModelRequest;
use crate::active_config::hash;
use crate::active_config::state::RoutingState;
use crate::error::EdgeError;
use crate::pipeline::explain;
use crate::pipeline::model_name::{ModelName, slugs};

/// Rejects a request that no endpoint can serve.
pub(crate) fn run(request: &mut ModelRequest<'_>) -> Result<Box<Plan>, EdgeError> {
    if request.state.config.defaults.sticky && request.call.api().task() == Task::Converse {
        (request.conversation, request.session_named) = conversation_of(request);
    }
    let preferences = request.preferences.take().unwrap_or_else(|| request.caller.preferences());
    let ModelRequest { worker, state, call, models, variant_sort, .. } = &*request;
    let defaults = &state.config.defaults;
    let sticky_endpoint = |key| worker.shared.affinity.get(key).and_then(|id| state.endpoint_by_id(id));
    let intent = Intent {
        models: models.clone(),
        variant_sort: *variant_sort,
        preferences,
        needs: needs_of(call),
        only_nearly: RequiredFeatures::of(call).map(|asked| only_nearly(state, models, asked)).unwrap_or_default(),
        refusing: refusing(request),
        // Set even before an endpoint is known: later requests must use the account whose prompt cache the first one warms.
        affinity: request.conversation.map(|key| Affinity { key, endpoint: sticky_endpoint(key) }),
        probed: None,
        mode: request.caller.mode().unwrap_or(defaults.mode),
        deadline: request.received + request.timeout,
        seed: fastrand::u64(..),
        max_attempts: defaults.max_attempts,
        eligible_tiers: TierChoice::resolve(call.service_tier(), *variant_sort),
    };
    Plan::new(&state.snapshot, intent).map(Box::new).map_err(|why| no_route(request, why))
}

/// What a call needs of an endpoint.
pub(crate) fn needs_of(call: &Call) -> Needs {
    let inputs = call.inputs();
    let mut modalities = ModalitySet::TEXT;
    for (present, modality) in [
        (inputs.image, ModalitySet::IMAGE),
        (inputs.file, ModalitySet::FILE),
        (inputs.audio, ModalitySet::AUDIO),
        (inputs.video, ModalitySet::VIDEO),
    ] {
        if present {
            modalities = modalities | modality;
        }
    }
    let max_output = call.max_output();
    Needs {
        prompt_tokens: call.longest_read_estimate(),
        expected_output: max_output.unwrap_or(USUAL_OUTPUT).min(USUAL_OUTPUT),
        max_output,
        parameters: ParameterSet::from_names(call.parameters()),
        inputs: modalities,
        buffered: !call.stream(),
    }
}

/// The affinity key (account, model and conversation), and whether the caller named the session. The conversation is identified by the most
/// trusted value that the client sent, or else by a hash of its beginning.
fn conversation_of(request: &ModelRequest<'_>) -> (Option<u64>, bool) {
    let ModelRequest { state, caller, call, hints, models, .. } = request;
    let named = call.session_id().or(hints.session.as_deref());
    let hashed;
    let conversation: &[u8] = match named.or_else(|| call.prompt_cache_key()).or_else(|| call.metadata_user_id()) {
        Some(name) => name.as_bytes(),
        None => {
            hashed = call.conversation_hash().to_le_bytes();
            &hashed
        }
    };
    let variant = call.model().and_then(|name| ModelName::parse(name).sort).map_or(0u8, |sort| sort as u8 + 1);
    let key = hash::of(&[&caller.salt.to_le_bytes(), state.model(models[0]).slug.as_bytes(), &[variant], conversation]);
    (Some(key), named.is_some())
}

/// The endpoints of `models` that can only approximate what was `asked`.
fn only_nearly(state: &RoutingState, models: &[ModelIndex], asked: RequiredFeatures) -> SmallVec<[EndpointIndex; 4]> {
    let endpoints = models.iter().flat_map(|model| state.snapshot.endpoints_of(*model)).copied();
    let nearly = endpoints.filter(|endpoint| {
        let target = state.target(*endpoint);
        !target.quirks.serves(asked, target.provider.info.dialect)
    });
    nearly.collect()
}

/// The endpoints that are known to refuse a field of the call which cannot be dropped.
fn refusing(request: &ModelRequest<'_>) -> SmallVec<[(EndpointIndex, &'static str); 1]> {
    let ModelRequest { worker, state, call, models, .. } = request;
    let shared = &worker.shared;
    if shared.learned_quirks.is_empty() {
        return SmallVec::new();
    }
    let endpoints = models.iter().flat_map(|model| state.snapshot.endpoints_of(*model));
    let field = |endpoint: EndpointIndex| shared.learned_quirks.keeps_away(state.target(endpoint), call, shared.clock.unix_seconds());
    endpoints.filter_map(|endpoint| Some((*endpoint, field(*endpoint)?))).collect()
}

fn no_route(request: &ModelRequest<'_>, why: NoRoute) -> EdgeError {
    let ModelRequest { state, arrived, hints, models, .. } = request;
    let requested = request.requested.as_deref().unwrap_or(&state.model(models[0]).slug);
    let metadata = hints.metadata_field.map(|field| (field, explain::refused(state, requested, &why, &arrived.region)));
    EdgeError::NoRoute { why: Box::new(why), models: slugs(state, models), metadata }
}

/// Expected output tokens of a request that sets no limit: the usual size of a chat response.
const USUAL_OUTPUT: u32 = 400;
