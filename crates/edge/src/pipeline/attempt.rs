//! One attempt at an endpoint: encodes and sends the request, and waits for the first token or an error.
//!
//! No retry here: the plan decides whether there is a next attempt and where.

mod balanced;
mod embed;
mod encode;
mod exchange;
mod failure;
mod media;
mod next;
pub(crate) mod overdue;
pub(crate) mod resend;
mod response_body;
mod signed;
pub(crate) mod unfinished;
pub(crate) mod vendor_batch;

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use tidegate_routing::{AttemptEnd, AttemptPlan, RateHint, Timestamp};
use tidegate_wire::{Call, Completion, FailureKind, ResponseForm, Stamp, StreamReader, prefetch};
use tokio::time::Instant;

use crate::active_config::state::Target;
use crate::context::RequestContext;
use crate::error::FailedAttempts;
use crate::net::deadline::before;
use crate::net::memory::Room;
use crate::net::upstream::{Outgoing, ResponseBody};
use crate::pipeline::attempt_input::AttemptInput;
use crate::pipeline::cpu_prefetch::prefetching;
use crate::pipeline::generation::Generation;
use crate::pipeline::large_event::{EventRoom, TOO_LARGE};
use crate::pipeline::race;
use crate::pipeline::sampling::Sampling;
use crate::traffic::failure::{AttemptDetails, AttemptFailure, seen};
use crate::worker::Worker;
pub(crate) use encode::{Adaptation, prepare};
use exchange::exchange;
use failure::failed;
pub(crate) use failure::{not_inquired, without_budget, without_room};
pub(crate) use next::next;
use unfinished::Exchange;

/// The response of a successful attempt.
pub(crate) enum UpstreamResponse {
    /// A whole response, read and understood.
    Complete(Box<(Completion, AttemptDetails, Option<Room>)>),
    /// A stream whose first token is here.
    Stream(Box<OpenStream>),
}

/// What remains of the attempts once one has succeeded.
pub(crate) struct Committed {
    pub(crate) generation: Box<Generation>,
    pub(crate) response: UpstreamResponse,
}

/// A response and the moment of its first token.
pub(crate) struct Found {
    pub(crate) response: UpstreamResponse,
    pub(crate) at: Timestamp,
}

/// An upstream stream and what came of it so far.
pub(crate) struct OpenStream {
    pub(crate) body: ResponseBody,
    pub(crate) reader: StreamReader,
    /// Rewritten events up to and including the first token.
    pub(crate) first: BytesMut,
    pub(crate) room: EventRoom,
    pub(crate) idle_timeout: Duration,
    pub(crate) rate: Option<RateHint>,
    /// The end of the provider's stream was seen already.
    pub(crate) finished: bool,
    pub(crate) sampling: Sampling,
}

/// An attempt that is ready to be sent. It borrows nothing from the generation, so that two attempts can run at once.
pub(crate) struct Prepared {
    /// Has the endpoint of this attempt, see [`Prepared::target`].
    context: Arc<RequestContext>,
    form: ResponseForm,
    stamp: Stamp,
    outgoing: Outgoing,
    attempt: AttemptPlan,
    conversation: Option<u64>,
}

impl Prepared {
    fn target(&self) -> &Arc<Target> {
        self.context.state.target(self.attempt.endpoint)
    }

    /// Nothing is sent before the result is polled.
    pub(crate) fn start(self, worker: &Arc<Worker>, ask: &Arc<AttemptInput>) -> Exchange {
        let worker = Arc::clone(worker);
        let ask = Arc::clone(ask);
        Exchange::new(Arc::clone(&self.context), self.attempt, Box::pin(async move { exchange(&worker, &ask, &self).await }))
    }

    /// Notes that the provider has the request.
    fn on_sent(&self) {
        self.context.live.set_reached(self.attempt.number, true);
    }
}

/// A failed attempt, and what happened to it.
pub(crate) type Failed = (AttemptPlan, Box<AttemptFailure>);

/// Makes the attempt that `generation` has just taken up, and a second one beside it if it is late.
pub(crate) async fn run(
    generation: &mut Generation,
    ask: &Arc<AttemptInput>,
    attempt: AttemptPlan,
    failures: &mut FailedAttempts,
) -> Result<UpstreamResponse, Failed> {
    if generation.has_attempt_limits() {
        // Boxed: few clients have such limits, and every request's future would carry its state.
        Box::pin(reserve(generation)).await.map_err(|failed| (attempt, failed))?;
    }
    // The rare paths are boxed, because every request's future would carry their state.
    let mut exchange = if matches!(ask.call, Call::Embeddings(_)) {
        Box::pin(resend::start(generation, ask, attempt, Adaptation::default())).await.map_err(|failed| (attempt, failed))?
    } else {
        let prepared = prepare(generation, ask, attempt, Adaptation::default()).await.map_err(|failed| (attempt, failed))?;
        prepared.start(&generation.worker, ask)
    };
    let hedge_after = generation.hedge_after(&attempt);
    let fetch = |_: &_| {
        generation.prefetch();
        prefetch(&*ask.call);
    };
    let on_time = match hedge_after {
        None => prefetching(before(Instant::now() + attempt.check_after, &mut exchange), fetch).await,
        Some(_) => None,
    };
    let result = match on_time {
        Some(outcome) => settle(generation, ask, attempt, outcome),
        None => Box::pin(race::wait(generation, ask, (attempt, exchange), hedge_after, failures)).await,
    };
    match result {
        Err(failed) if resend::may_help(&failed.1.failure) => Box::pin(resend::after(generation, ask, failed)).await,
        result => result,
    }
}

/// Reserves from those limits of the client that apply to a single attempt, for the one that `generation` has just taken up.
pub(crate) async fn reserve(generation: &mut Generation) -> Result<(), Box<AttemptFailure>> {
    let Err(rejected) = generation.reserve_attempt().await else { return Ok(()) };
    let failure = seen(FailureKind::RateLimited, "the attempt would exceed one of the client's limits");
    Err(Box::new(AttemptFailure { rejected: Some(rejected), ..*failed(AttemptEnd::OverLimit, failure) }))
}

/// What a finished exchange means for the generation.
pub(crate) fn settle(
    generation: &mut Generation,
    ask: &AttemptInput,
    attempt: AttemptPlan,
    outcome: Result<Found, Box<AttemptFailure>>,
) -> Result<UpstreamResponse, Failed> {
    match outcome {
        Ok(found)
            if let Some(refusal) = failure::refusal(&ask.call, &found.response)
                && generation.leave_model(&attempt) =>
        {
            Err((attempt, refusal))
        }
        Ok(found) => {
            generation.record_first_response(found.at);
            Ok(found.response)
        }
        Err(failed) => Err((attempt, failed)),
    }
}

/// Notes a failed attempt, for the plan and for the error that the client gets if no attempt succeeds.
pub(crate) fn note(generation: &mut Generation, failures: &mut FailedAttempts, (attempt, failed): Failed) {
    let mut failed = *failed;
    generation.not_accepted(&attempt, &failed);
    let context = Arc::clone(&generation.context);
    let state = &context.state;
    state.redact(attempt.endpoint, attempt.credential, &mut failed.failure);
    failures.is_final |= is_final(state.target(attempt.endpoint), &failed);
    let known = state.health.block_reason(attempt.credential);
    let details = AttemptDetails {
        status: failed.details.status,
        retry_after: failed.details.retry_after,
        rate: failed.details.rate,
        has_worked: failed.details.has_worked,
        billed: failed.details.billed.take(),
        upstream_id: failed.details.upstream_id.take(),
        ..AttemptDetails::default()
    };
    generation.end_attempt(failed.end, details);
    generation.fall_back_to_relative(&attempt);
    if failed.failure.kind == FailureKind::ContentPolicy && state.target(attempt.endpoint).quirks.final_filter != Some(false) {
        failures.is_final |= !generation.plan().is_some_and(|plan| plan.leave_model(&attempt));
    }
    let provider = &state.target(attempt.endpoint).provider;
    if let Some(reason) = state.health.block_reason(attempt.credential).filter(|reason| known != Some(*reason)) {
        let provider = &provider.info.slug;
        let credential = state.credential_name(attempt.credential);
        tracing::warn!(%provider, %credential, reason = reason.as_str(), "a provider rejects a credential: correct or replace it");
    }
    failures.push(&provider.name, attempt.model, state.snapshot.endpoint(attempt.endpoint).is_of_author, failed);
}

/// Whether no other provider may respond after this failure: that would bypass the operator's own content filter, or buy another response that is too large.
pub(crate) fn is_final(target: &Target, failed: &AttemptFailure) -> bool {
    (target.quirks.final_filter == Some(true) && failed.failure.is_by_customer_filter())
        || failed.failure.provider_code.as_deref() == Some(TOO_LARGE)
}
