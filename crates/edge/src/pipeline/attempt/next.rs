//! The way to every attempt at a provider: the plan proposes one, and the vendor's limit lets it pass.

use std::pin::pin;
use std::sync::Arc;

use tidegate_routing::{AttemptPlan, Next};

use crate::error::{EdgeError, FailedAttempts};
use crate::pipeline::capacity::{self, Load};
use crate::pipeline::generation::Generation;

/// Makes the next attempt the one in progress, or returns the client's error for all `failures`.
#[inline]
pub(crate) async fn next(generation: &mut Generation, failures: &mut FailedAttempts, load: Load) -> Result<AttemptPlan, Box<EdgeError>> {
    if !failures.is_empty() && !failures.is_final {
        Box::pin(return_to_alive(generation, failures)).await;
    }
    let mut next = if failures.is_final { None } else { generation.propose() };
    if matches!(next, Some(Next::Exhausted(_))) && generation.context.live.has_sent_head() {
        next = Box::pin(retry_for_client(generation, failures)).await.or(next);
    }
    if let Some(proposed) = next.filter(|next| !capacity::is_unlimited(generation, next)) {
        // Boxed: most requests meet no limit, and every request's future would carry its state.
        next = match Box::pin(capacity::admit(generation, load, proposed)).await {
            Ok(next) => Some(next),
            Err(full) => {
                let revoked = generation.passes().revoked.take().map(EdgeError::Auth);
                return Err(Box::new(revoked.unwrap_or_else(|| failures.take().without_capacity(full, requested(generation)))));
            }
        };
    }
    let Some(Next::Attempt(plan)) = next else { return Err(Box::new(exhausted(generation, failures.take(), next))) };
    generation.take_up(&plan);
    Ok(plan)
}

/// Waits if the request is to go back to an endpoint that has returned an error, because the others are silent.
async fn return_to_alive(generation: &mut Generation, failures: &FailedAttempts) {
    let now = generation.now();
    let context = Arc::clone(&generation.context);
    let Some(plan) = generation.plan() else { return };
    if let Some(pause) = plan.return_to_alive(&context.state.snapshot, &context.state.health, failures.last_retry_after(), now) {
        generation.worker.draining.or(pin!(tokio::time::sleep(pause))).await;
    }
}

/// An SDK retries an error status, but not an error in a stream. So once the client has its 200, the edge does that.
async fn retry_for_client(generation: &mut Generation, failures: &FailedAttempts) -> Option<Next> {
    let now = generation.now();
    let pause = generation.plan()?.start_over(failures.last_retry_after(), now)?;
    generation.worker.draining.or(pin!(tokio::time::sleep(pause))).await;
    generation.propose()
}

#[cold]
fn exhausted(generation: &Generation, mut failures: FailedAttempts, why: Option<Next>) -> EdgeError {
    if generation.worker.draining.is_over() {
        return EdgeError::drained();
    }
    let first = generation.decision().and_then(|decision| decision.models.first());
    failures.retires = first.and_then(|model| generation.context.state.model(*model).config.retires);
    failures.is_region_cut_off = generation.worker.shared.health.uptime.fault().is_some();
    failures.exhausted(why, requested(generation), generation.now())
}

/// Every model that the client accepts, in order.
fn requested(generation: &Generation) -> Vec<String> {
    let models = generation.decision().map_or(&[][..], |decision| &decision.models);
    models.iter().map(|model| generation.context.state.model(*model).slug.to_string()).collect()
}
