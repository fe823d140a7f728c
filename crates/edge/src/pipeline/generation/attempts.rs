//! Starts the next attempt or a hedged attempt of a generation, and reports the result of each.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http::HeaderValue;
use tidegate_routing::{AttemptEnd, AttemptOutcome, AttemptPlan, BlockReason, BreakerState, FailureCause, Next, Phase, Timestamp};
use tidegate_runtime::telemetry::TraceContext;
use tidegate_wire::{Api, Change};

use super::Generation;
use crate::active_config::state::RoutingState;
use crate::pipeline::trace;
use crate::records::finished::AttemptNote;
use crate::spend::quota::{Rejected, ReservationGuard, ServedBy};
use crate::traffic::failure::AttemptDetails;

/// The attempt in progress.
pub(super) struct Current {
    pub(super) plan: AttemptPlan,
    pub(super) sent: Timestamp,
    pub(super) first_token: Option<Timestamp>,
    pub(super) trace: TraceContext,
    /// What is reserved in the client's limits for this attempt alone.
    pub(super) held: Option<Box<ReservationGuard>>,
    /// What the provider was asked for differently from what the client asked; `None` for nearly every request.
    pub(super) changes: Option<Box<[Change]>>,
}

impl Generation {
    /// Asks the plan for the next attempt.
    #[inline]
    pub(crate) fn propose(&mut self) -> Option<Next> {
        let now = self.now();
        Some(self.plan.as_mut()?.next(&self.context.state.snapshot, &self.context.state.health, now))
    }

    /// Makes a proposed attempt the one in progress.
    #[inline]
    pub(crate) fn take_up(&mut self, plan: &AttemptPlan) {
        if let Some(last) = self.attempts.last() {
            self.worker.shared.metrics.retry(last.end.label());
        }
        self.context.live.serving(plan.endpoint, plan.credential);
        let trace = self.admission.trace.attempt();
        self.current = Some(Current { plan: *plan, sent: plan.started, first_token: None, trace, held: None, changes: None });
    }

    /// Makes an attempt the one in progress that runs within `session`, whatever the endpoint's health is.
    pub(crate) fn take_up_within(&mut self, session: &AttemptPlan) -> Option<AttemptPlan> {
        let now = self.now();
        let attempt = self.plan.as_mut()?.within(&self.context.state.snapshot, &self.context.state.health, session, now)?;
        self.take_up(&attempt);
        Some(attempt)
    }

    pub(crate) fn attempt_in_progress(&self) -> Option<AttemptPlan> {
        self.current.as_ref().map(|current| current.plan)
    }

    /// How long the attempt in progress may take before it is hedged, if the client wants that.
    pub(crate) fn hedge_after(&self, attempt: &AttemptPlan) -> Option<Duration> {
        // A provider bills an image or a recording in full, also when the request is cancelled.
        if !self.context.principal.policy.own.hedge || matches!(self.context.arrived.api, Api::Media(_)) {
            return None;
        }
        self.plan.as_ref()?.hedge_after(&self.context.state.snapshot, &self.context.state.health, attempt)
    }

    /// Asks the plan for a second attempt beside the one in progress, and makes it the current one.
    pub(crate) fn hedge(&mut self) -> Option<AttemptPlan> {
        let now = self.now();
        let plan = self.plan.as_mut()?.hedge(&self.context.state.snapshot, &self.context.state.health, now)?;
        self.worker.shared.metrics.hedges.inc();
        self.take_up_beside(plan);
        Some(plan)
    }

    /// Asks the plan for a second attempt beside one that is overdue. Nobody waits for the gateway's own requests, or for a batch's line.
    pub(crate) fn propose_race(&mut self, first: &AttemptPlan) -> Option<AttemptPlan> {
        let now = self.now();
        let state = &self.context.state;
        // A late head from an own server means a queue, which a second request would only lengthen.
        let may_repeat = state.target(first.endpoint).provider.server.is_none();
        let plan = self.plan.as_mut().filter(|_| !self.context.is_internal && self.deferred.is_none())?;
        plan.race(&state.snapshot, &state.health, first, may_repeat, now)
    }

    /// Makes that attempt the current one.
    pub(crate) fn take_up_race(&mut self, first: &AttemptPlan, second: AttemptPlan) {
        self.worker.shared.metrics.retry("race");
        self.worker.pool.distrust(&self.context.state.target(first.endpoint).provider.origin);
        self.stops.get_or_insert_default().is_race = true;
        self.take_up_beside(second);
    }

    fn take_up_beside(&mut self, plan: AttemptPlan) {
        let second =
            Current { plan, sent: plan.started, first_token: None, trace: self.admission.trace.attempt(), held: None, changes: None };
        self.other_attempt = self.current.replace(second).map(Box::new);
    }

    /// Some limits of the client may apply to single attempts: see [`Generation::reserve_attempt`].
    pub(crate) fn has_attempt_limits(&self) -> bool {
        self.admission.held.by_attempt().is_some()
    }

    /// Reserves from those limits of the client that apply to a single attempt, for the one just taken up: limits of its provider, or of its model.
    ///
    /// # Errors
    /// The rejection; nothing may be sent then.
    pub(crate) async fn reserve_attempt(&mut self) -> Result<(), Box<Rejected>> {
        let (Some(current), Some(limits)) = (&mut self.current, self.admission.held.by_attempt()) else { return Ok(()) };
        let target = self.context.state.target(current.plan.endpoint);
        let model = self.context.state.endpoint(current.plan.endpoint).model();
        let served = ServedBy { model: self.context.limited(model), provider: &target.provider.info.slug };
        let quotas = &self.worker.shared.spend.quotas;
        let number = current.plan.number;
        let reserved = quotas.reserve_attempt(limits, &self.context.principal, served, number, &mut self.held_by_last).await;
        current.held = match reserved {
            Ok(held) => held,
            Err(rejected) => {
                self.leave_experiment();
                return Err(rejected);
            }
        };
        if let Some(reservation) = current.held.as_ref().and_then(|held| held.to_remember()) {
            self.worker.shared.spend.ledger.hold(self.ticket, &self.context.arrived.id, &target.provider.name, &reservation);
        }
        Ok(())
    }

    /// Makes the attempt of this number the one in progress; the other one waits.
    pub(crate) fn make_current(&mut self, number: u8) {
        if let (Some(current), Some(other)) = (&mut self.current, &mut self.other_attempt)
            && other.plan.number == number
        {
            std::mem::swap(current, other);
        }
    }

    /// The `traceparent` of the attempt in progress.
    pub(crate) fn traceparent(&self) -> Option<http::HeaderValue> {
        self.current.as_ref().map(|current| trace::outgoing(current.trace))
    }

    /// The request is on its way upstream, with these `changes`.
    pub(crate) fn sent(&mut self, changes: Option<Box<[Change]>>) {
        let now = self.now();
        if let Some(current) = &mut self.current {
            current.sent = now;
            current.changes = changes;
        }
        self.times.sent.get_or_insert(now);
    }

    /// Names the client's fields that the attempt in progress does not serve as they were asked.
    pub(crate) fn changed(&self) -> Option<HeaderValue> {
        let changes = self.current.as_ref()?.changes.as_ref()?;
        let names: Vec<&str> = changes.iter().map(|change| change.field).collect();
        HeaderValue::try_from(names.join(", ")).ok()
    }

    /// The provider's first token (or whole response) came.
    pub(crate) fn record_first_response(&mut self, now: Timestamp) {
        if self.times.first_response_at.is_none() && !self.context.is_internal && self.deferred.is_none() {
            self.worker.shared.metrics.latency.first_content(now.since(self.times.received));
        }
        self.times.first_response_at = Some(now);
        self.listed = None;
        self.replica_responded(Phase::Start, now);
        let known = self.current.as_ref().and_then(|current| self.context.state.health.block_reason(current.plan.credential));
        if let Some(current) = &mut self.current {
            current.first_token = Some(now);
            let target = self.context.state.target(current.plan.endpoint);
            let after = now - current.sent;
            target.metrics.first_token(after);
            if self.context.streamed
                && let Some(plan) = &mut self.plan
            {
                if let Some([head, _]) = self.context.live.signs_of_life(&current.plan) {
                    plan.heard(&current.plan, head);
                }
                plan.first_token(&self.context.state.snapshot, &self.context.state.health, &current.plan, after, now);
            }
            tell_recovery(&self.context.state, &current.plan, known);
        }
    }

    /// Reports the attempt in progress to health and metrics; then the one that ran beside it becomes the attempt in progress. Does nothing when
    /// no attempt is in progress.
    pub(crate) fn end_attempt(&mut self, end: AttemptEnd, details: AttemptDetails) {
        self.end_attempt_at(end, details, self.now());
    }

    /// [`Generation::end_attempt`] where the moment is known.
    pub(crate) fn end_attempt_at(&mut self, end: AttemptEnd, mut details: AttemptDetails, now: Timestamp) {
        // Its next check lists it again if the other attempt is late too.
        self.listed = None;
        if end == AttemptEnd::Success {
            self.replica_responded(Phase::Stream, now);
        } else if let Some(attempt) = self.current.as_ref().map(|current| current.plan) {
            self.exclude_queue(&attempt, now);
        }
        let other = self.other_attempt.take().map(|other| *other);
        let Some(mut current) = std::mem::replace(&mut self.current, other) else { return };
        let outcome = AttemptOutcome {
            first_token: current.first_token.map(|at| at - current.sent).filter(|_| self.context.streamed),
            prompt_tokens: details.uncached_tokens.unwrap_or(self.admission.prompt_tokens),
            output_tokens: details.output_tokens,
            retry_after: details.retry_after,
            rate: details.rate,
            has_worked: details.has_worked,
            ..AttemptOutcome::new(if details.is_handshake { AttemptEnd::Cancelled } else { end }, now - current.sent)
        };
        let known = self.context.state.health.block_reason(current.plan.credential);
        if let Some(plan) = &mut self.plan {
            plan.ended(&self.context.state.snapshot, &self.context.state.health, &current.plan, &outcome, now);
            if end != AttemptEnd::Success {
                let has_hung = end == AttemptEnd::Cancelled && current.first_token.is_none() && outcome.elapsed >= LONG_SILENCE;
                if has_hung || FailureCause::of(end).is_some() {
                    self.worker.pool.distrust(&self.context.state.target(current.plan.endpoint).provider.origin);
                }
                log_opening(&self.context.state, &current.plan, end, now);
                if self.context.state.health.has_news() {
                    self.worker.shared.health.news.notify_one();
                }
            }
        }
        tell_recovery(&self.context.state, &current.plan, known);
        let target = self.context.state.target(current.plan.endpoint);
        if !self.is_copy() {
            target.metrics.attempt(end);
        } else if let Some(rate) = details.rate {
            self.worker.shared.health.quality.copy_pace.headers(&target.provider.info.slug, rate, now);
        }
        let has_responded = current.first_token.is_some();
        let note = AttemptNote {
            end,
            status: details.status,
            latency: current.first_token.unwrap_or(now) - current.sent,
            sent: current.sent,
            duration: now - current.sent,
            trace: current.trace,
            upstream_id: details.upstream_id,
            changes: current.changes,
            plan: current.plan,
        };
        if end != AttemptEnd::Success {
            self.account_for(&note, has_responded, details.billed.take(), &mut current.held);
        }
        if end != AttemptEnd::OverLimit {
            // This releases what was reserved for the attempt before: it did not serve.
            self.held_by_last = current.held;
        }
        self.attempts.push(note);
    }

    /// False if no other model is left.
    pub(crate) fn leave_model(&mut self, attempt: &AttemptPlan) -> bool {
        self.relatives_turn(attempt).is_some() || self.plan.as_mut().is_some_and(|plan| plan.leave_model(attempt))
    }

    /// A new model and its relative share their endpoints, so the plan cannot tell that one is the other's fallback.
    pub(crate) fn fall_back_to_relative(&mut self, attempt: &AttemptPlan) {
        if let Some(flag) = self.relatives_turn(attempt) {
            flag.store(true, Ordering::Relaxed);
            self.plan.iter_mut().for_each(|plan| plan.end_stand_in(attempt));
        }
    }

    fn relatives_turn(&self, attempt: &AttemptPlan) -> Option<&AtomicBool> {
        self.context.unpriced_at(self.context.state.target(attempt.endpoint))?.has_fallen_back.as_deref()
    }
}

/// A client that leaves after such a wait may have met a backend that hangs.
const LONG_SILENCE: Duration = Duration::from_secs(10);

/// Logs once that the endpoint's circuit breaker has opened. The provider's own text may repeat a prompt, so only the outcome is named.
fn log_opening(state: &RoutingState, attempt: &AttemptPlan, end: AttemptEnd, now: Timestamp) {
    let BreakerState::Open { until } = state.health.breaker(attempt.endpoint, now) else { return };
    let target = state.target(attempt.endpoint);
    if target.logged_opening.swap(until.0, Ordering::Relaxed) != until.0 {
        let seconds = until.since(now).as_secs();
        tracing::warn!(endpoint = %target.name, last_outcome = end.label(), seconds, "a circuit breaker opened: requests prefer other endpoints until this one recovers");
    }
}

/// Logs that a credential works again which its provider rejected before.
fn tell_recovery(state: &RoutingState, attempt: &AttemptPlan, known: Option<BlockReason>) {
    if let Some(reason) = known.filter(|_| state.health.block_reason(attempt.credential).is_none()) {
        let provider = &state.target(attempt.endpoint).provider.info.slug;
        let credential = state.credential_name(attempt.credential);
        tracing::info!(%provider, %credential, reason = reason.as_str(), "a credential works again");
    }
}
