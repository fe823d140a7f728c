//! Phase `guard`: applies the account's guardrails to the request, and prepares for its response.

use tidegate_guardrails::Direction;

use super::ModelRequest;
use crate::error::EdgeError;
use crate::net::offload::offload_if_large;
use crate::pipeline::guarding::Guard;

/// Rejects a request that a guardrail blocks, or that a service which fails closed cannot check.
pub(crate) async fn run(request: &mut ModelRequest<'_>) -> Result<(), EdgeError> {
    let ModelRequest { worker, state, caller, account, arrived, models, .. } = &*request;
    let Some(mut guard) = Guard::of(worker, state, (caller, account), &arrived.id, &state.model(models[0]).slug) else { return Ok(()) };
    let (size, call) = (request.call.as_sent().len(), request.call.clone());
    let (call, mut texts) = offload_if_large(size, move || call.texts().map(|texts| (call, texts.with_other_strings()))).await?;
    guard.check(&mut texts, Direction::Request).await?;
    if texts.is_edited() {
        request.call = offload_if_large(size, move || call.with_texts(texts)).await?;
    }
    if let Some(summary) = guard.summary() {
        request.filter().header("x-tidegate-guardrails", &summary);
    }
    if guard.turn_to_response() {
        request.filter().guard = Some(guard);
    }
    Ok(())
}
