//! How long an attempt may wait for its first token: until that is evidence, and until it fails over.

use std::time::Duration;

use super::watch::Alternative;
use super::{AttemptPlan, CandidateState, Plan};
use crate::health::{Baseline, Health, Phase, State, WaitKind};
use crate::record::Considered;
use crate::{AttemptEnd, EndpointIndex, ReasoningEffort, Settings, Snapshot, Timestamp};

impl Plan {
    /// After this long, the wait for a first token or a whole response is evidence.
    pub(super) fn overdue_after(&self, baseline: Option<Baseline>, settings: &Settings) -> Duration {
        let Some(baseline) = baseline else { return settings.first_token_timeout_most };
        seconds(baseline.p95 * OVERDUE_FACTOR + self.prefill()).max(MIN_OVERDUE.min(settings.first_token_timeout_least))
    }

    /// After this long, the wait is weak evidence.
    pub(super) fn first_check(&self, baseline: Option<Baseline>, settings: &Settings) -> Duration {
        let Some(baseline) = baseline else { return settings.first_token_timeout_most };
        seconds(baseline.p50 + self.prefill()).max(MIN_OVERDUE.min(settings.first_token_timeout_least))
    }

    /// After this long, an attempt from before a confirmed outage is abandoned.
    pub(super) fn usual_timeout(&self, baseline: Option<Baseline>, settings: &Settings) -> Duration {
        let Some(baseline) = baseline else { return settings.first_token_timeout_most };
        seconds(baseline.p95 * settings.first_token_timeout_factor + self.prefill()).max(settings.first_token_timeout_least)
    }

    /// The first-token timeout of an attempt that has an alternative. Unless the operator has set it, half of the `remaining` time is left for that.
    pub(super) fn first_token_timeout(&self, chosen: &Considered, snapshot: &Snapshot, remaining: Duration) -> Duration {
        let settings = snapshot.settings();
        let needs = &self.intent.needs;
        // The provider writes a response that is not streamed before it sends the first byte.
        let writing = match needs.max_output {
            _ if !needs.buffered => Duration::ZERO,
            Some(output) => seconds(
                settings.first_token_timeout_factor * f64::from(output)
                    / chosen.speed.map_or(settings.speed_guess, f64::from).max(LEAST_SPEED),
            ),
            None => return remaining / 2,
        };
        match snapshot.models()[snapshot.endpoint(chosen.endpoint).model().get()].spec.first_token_timeout {
            Some(configured) => configured.saturating_add(writing).min(remaining),
            None if needs.effort == ReasoningEffort::High => remaining / 2,
            None => settings.first_token_timeout_most.saturating_add(writing).min(remaining / 2),
        }
    }

    /// An attempt has reached its `timeout`. If it is probably just long, it gets half of its time, and then all of it: a second attempt would need as
    /// long again. Keep-alive events extend the first half while they come. Returns the new timeout.
    pub(super) fn extend(
        &self,
        timeout: Duration,
        is_kept_alive: bool,
        snapshot: &Snapshot,
        health: &Health,
        attempt: &AttemptPlan,
        now: Timestamp,
    ) -> Duration {
        let whole = self.intent.deadline.since(attempt.started);
        let is_first_half = now.since(attempt.started) < whole / 2;
        let needs = &self.intent.needs;
        let again = now.since(attempt.started) + Duration::from_secs(1);
        if !self.can_fail_over(snapshot, health, attempt, now) {
            return again.min(whole);
        }
        if snapshot.models()[attempt.model.get()].spec.first_token_timeout.is_some() && (!needs.buffered || needs.max_output.is_some()) {
            return timeout;
        }
        if is_kept_alive && is_first_half {
            return again.min(whole / 2);
        }
        let is_long = (self.may_take(timeout, health, attempt) && !self.is_overtaken(health, attempt, now))
            || self.alternative(health, attempt, Phase::Start, now) == Alternative::Troubled;
        match (is_long, is_first_half) {
            (false, _) => timeout,
            (true, true) => whole / 2,
            (true, false) => whole,
        }
    }

    /// Whether another candidate has a credential that is neither blocked nor paused. That may change while an attempt waits.
    pub(super) fn can_fail_over(&self, snapshot: &Snapshot, health: &Health, attempt: &AttemptPlan, now: Timestamp) -> bool {
        let mut others = self.candidates.iter().filter(|one| one.endpoint != attempt.endpoint && one.state == CandidateState::Untried);
        others.any(|one| {
            let has_account = |state: &mut State| self.accounts(state, one.endpoint, snapshot, health, now, |_| ()).is_ok();
            health.cell(one.endpoint).is_some_and(|cell| cell.with(has_account))
        })
    }

    /// Whether the request, or what is known of its model, explains such a wait.
    fn may_take(&self, wait: Duration, health: &Health, attempt: &AttemptPlan) -> bool {
        let needs = &self.intent.needs;
        let of_model = self.peers(attempt).filter_map(|endpoint| health.baseline(endpoint, WaitKind::of(needs)));
        let p95 = of_model.map(|usual| usual.p95).reduce(f64::max);
        needs.effort >= if p95.is_some() { ReasoningEffort::High } else { ReasoningEffort::Medium }
            || wait < seconds(p95.unwrap_or(0.0) * OVERDUE_FACTOR + self.prefill())
            || self.decision.attempts.iter().any(|choice| choice.end == Some(AttemptEnd::FirstTokenTimeout))
    }

    /// Whether the endpoint has a failure rate or an outage, and another has responded to a later request.
    fn is_overtaken(&self, health: &Health, attempt: &AttemptPlan, now: Timestamp) -> bool {
        let has_rate = health.cell(attempt.endpoint).is_some_and(|cell| cell.with(|state| state.failing > 0));
        let mut others =
            self.candidates.iter().filter(|one| one.endpoint != attempt.endpoint).filter_map(|one| health.scopes(one.endpoint));
        (has_rate || health.outage(attempt.endpoint, now).is_some())
            && others.any(|other| other.endpoint.was_punctual_since(attempt.started))
    }

    /// The candidates of the attempt's model, its own included.
    fn peers(&self, attempt: &AttemptPlan) -> impl Iterator<Item = EndpointIndex> {
        let model = attempt.model;
        self.candidates.iter().filter(move |one| self.intent.models.get(usize::from(one.model)) == Some(&model)).map(|one| one.endpoint)
    }

    /// Seconds that a provider may need for the prompt. The baseline may come from cached prompts, and this one may not be cached.
    pub(super) fn prefill(&self) -> f64 {
        f64::from(self.intent.needs.prompt_tokens) / PREFILL_SPEED
    }
}

/// Cheaper than `Duration::from_secs_f64`, and it saturates.
pub(super) fn seconds(seconds: f64) -> Duration {
    Duration::from_micros((seconds * 1e6) as u64)
}

/// A wait is overdue at this multiple of its p95.
pub(super) const OVERDUE_FACTOR: f64 = 2.0;
/// A shorter wait may be a retransmission or a garbage collection, however fast the endpoint usually is.
pub(super) const MIN_OVERDUE: Duration = Duration::from_secs(2);
/// Uncached prompt tokens per second at a slow provider.
const PREFILL_SPEED: f64 = 4_000.0;
/// Tokens per second; keeps the wait finite.
const LEAST_SPEED: f64 = 0.1;
