//! Phase `route`: derives the routing intent from the call as earlier phases left it, and makes the plan that chooses each attempt's endpoint.

use std::sync::Arc;
use std::time::Duration;

use smallvec::SmallVec;
use tidegate_quality::{Action, Check, TurnKind};
use tidegate_routing::{
    Affinity, EndpointIndex, Exclusion, Intent, LimitScope, ModalitySet, ModelIndex, Needs, NoRoute, ParameterSet, Plan, PoorQuality,
    Preferences, ReasoningEffort, TierChoice,
};
use tidegate_wire::{Api, BedrockGuardrail, Call, CloudApi, ConverseRequest, Effort, RequestError, RequiredFeatures, SafetyField, Task};

use super::ModelRequest;
use crate::active_config::state::{RoutingState, Target};
use crate::error::EdgeError;
use crate::pipeline::explain;
use crate::pipeline::inspection::CACHED_TOKENS;
use crate::pipeline::model_name::in_other_regions;
use crate::pipeline::model_name::slugs;
use crate::spend::invoice::{missing_price, missing_unit_price};

/// Rejects a request that no endpoint can serve.
pub(crate) fn run(request: &mut ModelRequest<'_>) -> Result<Box<Plan>, EdgeError> {
    let is_needed = request.state.config.defaults.sticky || request.state.snapshot.settings().quality_checks;
    if is_needed && request.call.api().task() == Task::Converse && request.conversation_id == 0 {
        request.identify_conversation(None);
    }
    match Plan::new(&request.state.snapshot, intent(request)?) {
        Ok(plan) => Ok(Box::new(plan)),
        Err(why) => with_lower_output(request, why),
    }
}

/// Plans again if only the output limit excluded some endpoints. Agents send one limit for every model; each attempt lowers it to its own.
#[cold]
fn with_lower_output(request: &ModelRequest<'_>, why: NoRoute) -> Result<Box<Plan>, EdgeError> {
    if why.excluded.iter().all(|one| one.reason != Exclusion::OutputLength) {
        return Err(no_route(request, why));
    }
    let intent = Intent { lowers_output: true, ..intent(request)? };
    Plan::new(&request.state.snapshot, intent).map(Box::new).map_err(|why| no_route(request, why))
}

/// Whether routing would find an endpoint of `model` for the request, under its preferences narrowed by `narrowed`, and outside `last_resort`.
pub(super) fn can_serve(request: &mut ModelRequest<'_>, model: ModelIndex, narrowed: Preferences, last_resort: Vec<EndpointIndex>) -> bool {
    let asked = std::mem::replace(&mut request.models, SmallVec::from([model]));
    let constraints = constraints(request);
    request.models = asked;
    constraints.is_ok_and(|constraints| {
        let preferences = Arc::new(Preferences::merge(&constraints.preferences, narrowed));
        let intent = Intent { preferences, last_resort, lowers_output: true, ..constraints };
        Plan::new(&request.state.snapshot, intent).is_ok_and(|plan| plan.has_fitting_endpoint(&request.state.snapshot))
    })
}

#[inline(always)]
fn intent(request: &ModelRequest<'_>) -> Result<Intent, EdgeError> {
    let ModelRequest { worker, state, call, .. } = request;
    let sticky_endpoint = |key| worker.shared.health.affinity.get(key).and_then(|id| state.endpoint_by_id(id));
    let placement = |key| worker.shared.health.affinity.placement(key, (!request.session_named).then(|| &call.as_sent()[..]));
    let mut intent = constraints(request)?;
    // Set even before an endpoint is known: later requests must use the account whose prompt cache the first one warms.
    intent.affinity = request.conversation.map(|key| Affinity { key, endpoint: sticky_endpoint(key), placement: placement(key) });
    intent.needs.reuses_prompt = intent.affinity.is_some()
        && u64::from(intent.needs.prompt_tokens) >= CACHED_TOKENS
        && call.api().task() == Task::Converse
        && (request.session_named || intent.needs.parameters.has_tools() || call.turn().is_later);
    if worker.shared.health.quality.moves_traffic() {
        intent.poor = poor_quality(request);
    }
    if let Some(part) = &request.part {
        part.shape(&mut intent, state);
    }
    Ok(intent)
}

/// The part of the intent that depends only on the request and the configuration.
#[inline(always)]
fn constraints(request: &ModelRequest<'_>) -> Result<Intent, EdgeError> {
    let ModelRequest { state, call, models, variant_sort, .. } = request;
    let defaults = &state.config.defaults;
    let mut rejecting = rejecting(request);
    if defaults.refuse_unpriced || request.principal.account().credits.is_some() {
        rejecting.extend(unpriced(request)?);
    }
    let mut needs = needs_of(call);
    if !request.policy.vendor_names.is_empty() {
        rejecting.extend(without_vendor_name(request));
        leave_to_vendor(request, &mut needs);
    }
    if let Some(guardrail) = &request.policy.bedrock_guardrail {
        rejecting.splice(0..0, without_guardrail(request, guardrail)?);
    }
    let mut only_nearly = RequiredFeatures::of(call).map(|asked| only_nearly(state, models, asked)).unwrap_or_default();
    for field in SafetyField::of(call).filter(|_| call.api().task() == Task::Converse) {
        rejecting.extend(without_safety_check(request, field)?);
    }
    if call.paid_options().is_some_and(|paid| paid.speed.is_some()) {
        let endpoints = models.iter().flat_map(|model| state.snapshot.endpoints_of(*model));
        only_nearly.extend(endpoints.copied().filter(|endpoint| state.target(*endpoint).quirks.cloud_api != CloudApi::None));
    }
    if let Some(converse) = call.converse() {
        prefer_converse(request, converse, &mut rejecting, &mut only_nearly)?;
    }
    Ok(Intent {
        models: models.clone(),
        variant_sort: *variant_sort,
        preferences: Arc::clone(request.policy.preferences()),
        needs,
        only_nearly,
        rejecting,
        poor: Vec::new(),
        last_resort: Vec::new(),
        lowers_output: false,
        is_unobserved: false,
        stand_in: request.policy.vendor_names.iter().find(|name| name.is_new_model()).and_then(|name| state.snapshot.model(&name.model)),
        affinity: None,
        probe: None,
        mode: request.principal.mode().unwrap_or(defaults.mode),
        deadline: request.received + request.timeout,
        is_shortened: request.timeout < defaults.deadline(),
        max_silence: max_silence(request),
        tenant: request.account.tenant,
        client: request.principal.salt,
        fingerprint: (request.principal.salt ^ request.conversation_id).wrapping_add(call.as_sent().len() as u64),
        seed: fastrand::u64(..),
        max_attempts: defaults.max_attempts,
        eligible_tiers: TierChoice::resolve(call.service_tier(), *variant_sort),
    })
}

/// Whoever has set a deadline may spend all of it in silence.
fn max_silence(request: &ModelRequest<'_>) -> Option<Duration> {
    if request.is_background() {
        return Some(request.timeout);
    }
    let has_deadline = request.hints.timeout.is_some() || request.state.config.defaults.deadline.is_some();
    request.hints.sdk_silence().or(has_deadline.then_some(request.timeout))
}

/// What the findings about the endpoints mean for this request.
#[cold]
fn poor_quality(request: &ModelRequest<'_>) -> Vec<PoorQuality> {
    let ModelRequest { worker, state, call, models, account, .. } = request;
    let settings = state.snapshot.settings();
    let steering = worker.shared.health.quality.steering();
    let mut all = Vec::new();
    let most = (100.0 - 100.0 * settings.quality_trickle).round() as u8;
    let endpoints = models.iter().flat_map(|model| state.snapshot.endpoints_of(*model)).copied();
    for endpoint in endpoints.filter(|_| settings.quality_checks && most > 0 && call.api().task() == Task::Converse) {
        let target = state.target(endpoint);
        let mut poor = PoorQuality { endpoint, gives_up: 0, misses_cache: false };
        let mut cause = None;
        for finding in steering.findings(target.id, account.tenant, Check::of(call), TurnKind::of(call)) {
            match finding.action() {
                Some(Action::Demote) => poor.gives_up = most,
                Some(Action::Compare) if poor.gives_up == 0 => poor.gives_up = most.min(50),
                Some(Action::Reprice) if u64::from(call.prompt_tokens_estimate()) >= CACHED_TOKENS => poor.misses_cache = true,
                Some(Action::Compare | Action::Reprice | Action::Alert) | None => continue,
            }
            cause = Some(finding);
        }
        if let Some(finding) = cause {
            request.note(format!("quality of {}: {}", target.name, finding.describe()));
            all.push(poor);
        }
    }
    all
}

/// The endpoints that have no price for something that the call asks for. An error if that is all of them.
fn unpriced(request: &ModelRequest<'_>) -> Result<Vec<(EndpointIndex, &'static str)>, EdgeError> {
    let ModelRequest { state, call, models, .. } = request;
    let Some(asked) = call.paid_options() else { return Ok(Vec::new()) };
    let endpoints = || models.iter().flat_map(|model| state.snapshot.endpoints_of(*model)).copied();
    let is_for_everybody = state.config.defaults.refuse_unpriced;
    let missing_at = |endpoint| match state.target(endpoint) {
        target if is_for_everybody => missing_price(asked, call.api().task(), target, state),
        target if target.is_free() => None,
        target => missing_unit_price(asked, call.api().task(), target, state.likely_prices(target), state),
    };
    let missing: Vec<_> = endpoints().filter_map(|endpoint| Some((endpoint, missing_at(endpoint)?))).collect();
    if let Some((_, (field, what))) = missing.first().filter(|_| missing.len() == endpoints().count()) {
        let reason = if is_for_everybody { "this gateway rejects unpriced requests" } else { "prepaid credits need one" };
        let message = format!("`{field}`: `{what}` has no price for this model, and {reason}. Leave it out");
        return Err(RequestError::invalid(*field, message).into());
    }
    Ok(missing.into_iter().map(|(endpoint, (field, _))| (endpoint, field)).collect())
}

/// An endpoint to which a request of Converse is relayed serves all of it. An error if the request needs one, and there is none.
#[cold]
fn prefer_converse(
    request: &ModelRequest<'_>,
    converse: &ConverseRequest,
    rejecting: &mut SmallVec<(EndpointIndex, &'static str), 1>,
    only_nearly: &mut SmallVec<EndpointIndex, 4>,
) -> Result<(), EdgeError> {
    let ModelRequest { state, call, models, .. } = request;
    let endpoints = models.iter().flat_map(|model| state.snapshot.endpoints_of(*model)).copied();
    let (relaying, others): (Vec<_>, Vec<_>) =
        endpoints.partition(|one| call.is_relayed_to(&state.target(*one).quirks, &state.target(*one).provider.info));
    only_nearly.retain(|endpoint| !relaying.contains(endpoint));
    match converse.needs_converse() {
        Some(error) if relaying.is_empty() => return Err(error.clone().into()),
        Some(_) => rejecting.extend(others.into_iter().map(|endpoint| (endpoint, "messages"))),
        None if converse.loses_elsewhere() => *only_nearly = others.into(),
        None => {}
    }
    Ok(())
}

/// The endpoints that do not have the snapshot or moving name that the request asks for.
fn without_vendor_name(request: &ModelRequest<'_>) -> impl Iterator<Item = (EndpointIndex, &'static str)> {
    let ModelRequest { state, models, policy, .. } = request;
    let lacks_it = |target: &Target| policy.vendor_name(target).is_some_and(|name| !name.is_served_by(target));
    let endpoints = models.iter().flat_map(|model| state.snapshot.endpoints_of(*model)).copied();
    endpoints.filter(move |endpoint| lacks_it(state.target(*endpoint))).map(|endpoint| (endpoint, "model"))
}

/// The traits of a new model are a guess, so they reject nothing.
#[cold]
fn leave_to_vendor(ModelRequest { state, models, policy, .. }: &ModelRequest<'_>, needs: &mut Needs) {
    for index in models.first().into_iter().flat_map(|model| state.snapshot.endpoints_of(*model)) {
        let endpoint = state.endpoint(*index);
        let target = state.target(*index);
        if policy.vendor_name(target).is_some_and(|name| name.is_new_model() && name.is_served_by(target)) {
            needs.prompt_tokens = needs.prompt_tokens.min(endpoint.context_length);
            needs.parameters = needs.parameters.intersection(endpoint.parameters);
            needs.inputs = if endpoint.inputs.contains(needs.inputs) { needs.inputs } else { ModalitySet::TEXT };
        }
    }
}

/// The endpoints that cannot apply the request's Bedrock guardrail. An error if that is all of them.
#[cold]
fn without_guardrail(request: &ModelRequest<'_>, guardrail: &BedrockGuardrail) -> Result<Vec<(EndpointIndex, &'static str)>, EdgeError> {
    let ModelRequest { state, call, models, .. } = request;
    let fits = |target: &Target| guardrail.fits(target.dialect_for(call), target.quirks.cloud_api, &target.provider.info);
    let endpoints = models.iter().flat_map(|model| state.snapshot.endpoints_of(*model)).copied();
    let (fitting, others): (Vec<_>, Vec<_>) = endpoints.partition(|one| fits(state.target(*one)));
    if fitting.is_empty() {
        let model = models.first().map_or("", |model| &state.model(*model).slug);
        let message = format!(
            "the request has a Bedrock guardrail, and no endpoint of `{model}` can apply it: that requires Bedrock's Converse or \
             InvokeModel, at a provider without another guardrail of its own. If you asked for another model, a spent budget has \
             replaced it"
        );
        return Err(RequestError::invalid(BedrockGuardrail::FIELD, message).into());
    }
    Ok(others.into_iter().map(|endpoint| (endpoint, BedrockGuardrail::FIELD)).collect())
}

/// The endpoints that would ignore `field`. An error if that is all of them.
#[cold]
fn without_safety_check(request: &ModelRequest<'_>, field: SafetyField) -> Result<Vec<(EndpointIndex, &'static str)>, EdgeError> {
    let ModelRequest { state, call, models, .. } = request;
    let takes_it = |target: &Target| field.is_taken_by(target.dialect_for(call), &target.provider.info, &target.quirks);
    let endpoints = models.iter().flat_map(|model| state.snapshot.endpoints_of(*model)).copied();
    let (fitting, others): (Vec<_>, Vec<_>) = endpoints.partition(|one| takes_it(state.target(*one)));
    if fitting.is_empty() {
        return Err(field.rejection().into());
    }
    Ok(others.into_iter().map(|endpoint| (endpoint, field.name())).collect())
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
    // An image or a transcript takes as long as a long text, and its first event may come at the end.
    let is_slow = matches!(call.api().task(), Task::Draw | Task::Transcribe);
    let parameters = ParameterSet::from_names(call.parameters());
    Needs {
        prompt_tokens: call.longest_read_estimate(),
        expected_output: if is_slow { SLOW_OUTPUT } else { max_output.unwrap_or(USUAL_OUTPUT).min(USUAL_OUTPUT) },
        max_output,
        parameters,
        inputs: modalities,
        buffered: is_slow || !call.stream(),
        effort: if parameters.has_reasoning() { effort_of(call) } else { ReasoningEffort::Unset },
        has_server_tools: call.paid_options().is_some_and(|paid| !paid.tools.is_empty()),
        is_cheap: matches!(call.api().task(), Task::Embed | Task::Rerank | Task::Moderate) && call.as_sent().len() <= CHEAP_BYTES,
        reuses_prompt: false,
        scope: scope_of(call),
    }
}

/// See [`LimitScope::api`].
pub(crate) fn number_of(api: Api) -> u8 {
    match api {
        Api::Chat => 0,
        Api::Responses => 1,
        Api::Messages => 2,
        Api::Gemini => 3,
        _ => 4,
    }
}

fn scope_of(call: &Call) -> LimitScope {
    let tier = match call.paid_options().and_then(|paid| paid.speed.as_deref().or(paid.service_tier.as_deref())) {
        None => 0,
        Some("flex") => LimitScope::FLEX,
        Some("priority") => 2,
        Some(_) => 3,
    };
    LimitScope { api: number_of(call.api()), tier }
}

fn effort_of(call: &Call) -> ReasoningEffort {
    match call.reasoning_effort() {
        None => ReasoningEffort::Unset,
        Some(Effort::None | Effort::Minimal | Effort::Low) => ReasoningEffort::Low,
        Some(Effort::Medium) => ReasoningEffort::Medium,
        Some(Effort::High | Effort::Xhigh | Effort::Max) => ReasoningEffort::High,
    }
}

/// The endpoints of `models` that can only approximate what was `asked`.
fn only_nearly(state: &RoutingState, models: &[ModelIndex], asked: RequiredFeatures) -> SmallVec<EndpointIndex, 4> {
    let endpoints = models.iter().flat_map(|model| state.snapshot.endpoints_of(*model)).copied();
    let nearly = endpoints.filter(|endpoint| {
        let target = state.target(*endpoint);
        !target.quirks.serves(asked, target.provider.info.dialect)
    });
    nearly.collect()
}

/// The endpoints that are known to reject a field of the call which cannot be dropped.
fn rejecting(request: &ModelRequest<'_>) -> SmallVec<(EndpointIndex, &'static str), 1> {
    let ModelRequest { worker, state, call, models, .. } = request;
    let shared = &worker.shared;
    if shared.health.learned_quirks.is_empty() {
        return SmallVec::new();
    }
    let endpoints = models.iter().flat_map(|model| state.snapshot.endpoints_of(*model));
    let field =
        |endpoint: EndpointIndex| shared.health.learned_quirks.keeps_away(state.target(endpoint), call, shared.clock.unix_seconds());
    endpoints.filter_map(|endpoint| Some((*endpoint, field(*endpoint)?))).collect()
}

fn no_route(request: &ModelRequest<'_>, why: NoRoute) -> EdgeError {
    let ModelRequest { state, arrived, hints, models, .. } = request;
    let requested = request.requested.as_deref().unwrap_or(&state.model(models[0]).slug);
    let elsewhere = why.excluded.is_empty().then(|| in_other_regions(state, models.iter().map(|model| &*state.model(*model).slug)));
    let why = elsewhere.flatten().unwrap_or(why);
    let metadata = hints.metadata_field.map(|field| (field, explain::rejected(state, requested, &why, &arrived.region)));
    crate::pipeline::model_name::no_route(state, why, slugs(state, models), metadata)
}

/// Expected output tokens of a request that sets no limit: the usual size of a chat response.
const USUAL_OUTPUT: u32 = 400;
/// The tokens of a large image, or of the transcript of 20 minutes.
const SLOW_OUTPUT: u32 = 4_000;
/// About 260,000 tokens, which cost $0.03 at a large embedding model. OpenAI takes little more in one request.
const CHEAP_BYTES: usize = 1 << 20;
