//! Phase `reserve`: reserves the request's estimated usage from the limits of its key, workspace and organization.

use std::sync::Arc;
use std::time::Duration;

use tidegate_quota::{Bucket, ForModel, Limit, RejectionKind};
use tidegate_routing::ModelIndex;
use tidegate_wire::Task;

use super::ModelRequest;
use crate::active_config::auth::AuthFailure;
use crate::error::EdgeError;
use crate::forecast::Prompt;
use crate::pipeline::generation::Part;
use crate::spend::quota::{self, Demand, Rejected, ReservationGuard};

/// Rejects a request that a limit has no room for. Waits if the quota store has to be asked, and for its turn at a budget.
pub(crate) async fn run(request: &mut ModelRequest<'_>) -> Result<ReservationGuard, EdgeError> {
    forecast(request);
    if request.account.limits.is_none() {
        return Ok(ReservationGuard::nothing(&request.worker.shared.spend.quotas));
    }
    let reserved = request.worker.shared.spend.quotas.reserve(&demand(request, 0)).await;
    let held = match reserved {
        Ok(held) => held,
        Err(rejected) => Box::pin(with_other_models(request, rejected)).await?,
    };
    // It may have waited for minutes.
    if request.worker.shared.access.revoked_keys.includes(|| &request.principal.public_id, &mut 0) {
        return Err(EdgeError::Auth(AuthFailure::Revoked));
    }
    if let Some(tokens) = held.paid_output() {
        limit_output(request, tokens)?;
    }
    let reservation = held.reservation().filter(|_| request.hints.limit_headers);
    request.limit_headers = reservation.map(|reservation| Box::new(quota::headers(reservation, request.arrived.created_ms)));
    Ok(held)
}

/// Encoders lower a limit that the client has set, and report that. One that it has not set is added here.
#[cold]
fn limit_output(request: &mut ModelRequest<'_>, tokens: u32) -> Result<(), EdgeError> {
    request.policy.paid_output = Some(tokens);
    request.forecast.limit_reasoning(&request.call, Some(tokens));
    request.note(format!("the output is limited to {tokens} tokens, which is what the credits pay for"));
    if let Some((call, field)) = request.call.with_output_limit(tokens)? {
        request.call = call;
        request.filter().header("x-tidegate-changed", field);
    }
    Ok(())
}

/// For a request that calls no model. Limits of the first model count it, if it has one.
pub(crate) async fn without_usage(request: &ModelRequest<'_>) -> Result<ReservationGuard, EdgeError> {
    let ModelRequest { worker, state, principal, account, arrived, models, policy, .. } = request;
    let none = ForModel { slug: "", name: "", is_free: false };
    let model = models.first().map_or(none, |model| state.model(*model).as_limited(policy.names.of(*model)));
    Ok(worker.shared.spend.quotas.reserve_request(principal, account, model, &arrived.id).await?)
}

#[inline]
fn forecast(request: &mut ModelRequest<'_>) {
    let prompt = Prompt::of(&request.call, request.principal.salt, request.models[0]);
    request.forecast = request.worker.shared.spend.quotas.forecasts.of(prompt, request.received).with_marks_of(request.call.as_sent());
    request.forecast.limit_reasoning(&request.call, None);
}

#[inline]
pub(super) fn demand<'a>(request: &'a ModelRequest<'_>, round: u8) -> Demand<'a> {
    let ModelRequest { state, principal, account, call, models, arrived, timeout, .. } = request;
    Demand {
        state,
        principal,
        account,
        call,
        models,
        names: &request.policy.names,
        prompt_tokens: call.prompt_tokens_estimate(),
        max_output: request.policy.paid_output.or(call.max_output()),
        forecast: &request.forecast,
        id: quota::id_of_round(&arrived.id, round),
        timeout: (*timeout).min(quota::RENEWED_AFTER),
        max_wait: max_wait(request),
    }
}

#[inline]
fn max_wait(request: &ModelRequest<'_>) -> Duration {
    if request.deferral.is_some() || matches!(request.part.as_deref(), Some(Part::Copy { .. })) {
        return Duration::ZERO;
    }
    let longest = quota::max_wait(request.timeout);
    // A free model can serve it without its paid fallbacks.
    if request.state.model(request.models[0]).ceiling.free { longest.min(quota::BRIEF_WAIT) } else { longest }
}

/// A limit of some models removes these from the request's choice, and adds its fallback. A budget removes the paid fallbacks of a free model.
/// Any other limit rejects the request.
async fn with_other_models(request: &mut ModelRequest<'_>, mut rejected: Box<Rejected>) -> Result<ReservationGuard, Box<Rejected>> {
    let state = Arc::clone(&request.state);
    let mut full: Vec<Arc<Bucket>> = Vec::new();
    let asked = &state.model(request.models[0]).slug;
    let is_free = |model: &ModelIndex| state.model(*model).ceiling.free;
    if rejected.rejection.kind == RejectionKind::Funds && is_free(&request.models[0]) && !request.models.iter().all(is_free) {
        request.models.retain(|model| is_free(model));
        request.note(format!("a budget has no room for the paid fallbacks of {asked}"));
        match request.worker.shared.spend.quotas.reserve(&demand(request, MAX_ROUNDS + 1)).await {
            Ok(held) => return Ok(held),
            Err(again) => rejected = again,
        }
    }
    for round in 1..=MAX_ROUNDS {
        let bucket = rejected.rejection.bucket.clone().filter(|bucket| bucket.limit.model.is_some());
        let Some(bucket) = bucket.filter(|_| !matches!(rejected.rejection.kind, RejectionKind::Unavailable(_))) else { break };
        add_fallback(request, &bucket.limit);
        full.push(bucket);
        let names = &request.policy.names;
        request.models.retain(|model| !full.iter().any(|bucket| bucket.limit.counts_model(&state.model(*model).slug, names.of(*model))));
        let Some(next) = request.models.first().map(|model| &state.model(*model).slug) else { break };
        forecast(request);
        let reserved = request.worker.shared.spend.quotas.reserve(&demand(request, round)).await;
        match reserved {
            Ok(held) => {
                let limit = &full[0].limit;
                request.note(format!("the {} limit {} has no room for {asked}: {next} takes its place", limit.scope, limit.dimension));
                request.worker.shared.metrics.policy("limit_fallback", asked, next);
                request.part.take().inspect(|part| part.skip(request.worker, &state));
                request.filter().header("x-tidegate-fallback", &format!("limit={}; from={asked}; to={next}", limit.dimension));
                return Ok(held);
            }
            Err(again) => rejected = again,
        }
    }
    Err(rejected)
}

/// The fallback serves under the name that the request has asked for, unless the limit is that name's.
fn add_fallback(ModelRequest { state, call, policy, models, .. }: &mut ModelRequest<'_>, limit: &Limit) {
    let (Task::Converse, Some(written)) = (call.api().task(), limit.fallback.as_deref()) else { return };
    let Some(model) = state.snapshot.model(written) else { return };
    if !state.model(model).serves(Task::Converse) || !policy.can_reach(state, model) {
        return;
    }
    let asked = policy.names.get(models[0]).filter(|name| !limit.counts_model("", name)).cloned();
    policy.names.set(model, asked.or_else(|| state.given_name(written)));
    if !models.contains(&model) {
        models.push(model);
    }
}

/// Each round may be a call to the quota store.
const MAX_ROUNDS: u8 = 8;
