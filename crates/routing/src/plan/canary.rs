//! Asks for a canary beside an attempt that waits. Only that tells a provider that hangs from one that thinks, whatever the request is.

use std::time::Duration;

use super::{AttemptPlan, Plan};
use crate::health::Breakers;
use crate::{AttemptEnd, AttemptOutcome, CanaryWanted, Health, LimitScope, ProbeResult, Snapshot, Timestamp};

/// A wait for the first token, or a pause of a stream.
#[derive(Clone, Copy, Debug)]
pub(super) struct Quiet {
    pub(super) since: Timestamp,
    /// When the newest attempt began that has got further than this one.
    pub(super) overtaken_by: Timestamp,
    pub(super) is_unusual: bool,
}

impl Plan {
    /// Asks once while the wait is usual, and then whenever it has doubled. Returns how soon the attempt should ask again.
    pub(super) fn ask_for_canary(
        &self,
        quiet: Quiet,
        snapshot: &Snapshot,
        health: &Health,
        attempt: &AttemptPlan,
        now: Timestamp,
    ) -> Duration {
        let settings = snapshot.settings();
        let endpoint = snapshot.endpoint(attempt.endpoint);
        let is_useful = self.candidates.len() > 1 || health.is_unreachable(attempt.endpoint);
        if !is_useful || self.intent.needs.scope.tier == LimitScope::FLEX || !endpoint.takes_canaries() || !settings.sends_canaries() {
            return Duration::MAX;
        }
        let waited = now.since(quiet.since);
        if waited < CANARY_AFTER {
            return CANARY_AFTER - waited;
        }

        let after = if quiet.is_unusual { quiet.since + waited / 2 } else { quiet.since };
        if quiet.overtaken_by > after {
            return Duration::MAX;
        }
        health.want_canary(endpoint.id(), CanaryWanted { after, route: self.route_of(snapshot, attempt), is_unusual: quiet.is_unusual });
        AWAIT_VERDICT
    }

    /// Whether this request still stays at an endpoint whose canaries have only just turned silent. A provider that has begun to queue serves them
    /// soon, and a long prompt costs many times as much elsewhere.
    pub(super) fn awaits_late_canary(&self, breakers: &Breakers<'_>, now: Timestamp) -> bool {
        let silent_since = || breakers.both().into_iter().filter_map(|breaker| breaker.silent_since(now)).min();
        self.is_dear() && silent_since().is_some_and(|since| now.since(since) < DEAR_AFTER)
    }

    /// Whether canaries give a reason to race an attempt that has waited since then.
    pub(super) fn may_be_lost(&self, breakers: &Breakers<'_>, since: Timestamp, now: Timestamp) -> bool {
        (breakers.endpoint.is_suspect(since) && !self.awaits_late_canary(breakers, now))
            || (breakers.endpoint.is_doubted(since) && !self.is_dear())
    }

    /// The fault that has made a second attempt necessary may have hit its provider too, so its canary does not wait.
    pub(super) fn ask_for_canary_at_once(&self, snapshot: &Snapshot, health: &Health, second: &AttemptPlan) {
        if self.candidates.len() > 2 {
            let after = Timestamp(second.started.micros().saturating_sub(CANARY_AFTER.as_micros() as u64));
            let wanted = CanaryWanted { after, route: self.route_of(snapshot, second), is_unusual: true };
            health.want_canary(snapshot.endpoint(second.endpoint).id(), wanted);
        }
    }

    fn is_dear(&self) -> bool {
        self.decision.has_cache_to_lose || self.class > 1
    }

    /// This plan's probe has ended.
    pub(super) fn tell_canaries(
        &self,
        snapshot: &Snapshot,
        health: &Health,
        attempt: &AttemptPlan,
        outcome: &AttemptOutcome,
        now: Timestamp,
    ) {
        // A model may spend a probe's few tokens on thinking.
        let end = if outcome.end == AttemptEnd::Empty { AttemptEnd::Success } else { outcome.end };
        if end == AttemptEnd::Success {
            for breaker in health.breakers(attempt.endpoint).iter().flat_map(Breakers::both) {
                breaker.probe_served(attempt.started);
            }
        }
        health.probe_ended(ProbeResult {
            endpoint: snapshot.endpoint(attempt.endpoint).id(),
            id: self.intent.seed,
            sent: attempt.started,
            took: now.since(attempt.started),
            end,
            output_tokens: outcome.output_tokens,
        });
    }
}

/// Most first tokens have come by then.
const CANARY_AFTER: Duration = Duration::from_secs(4);
/// From when the first canary was sent.
const DEAR_AFTER: Duration = Duration::from_secs(8);
const AWAIT_VERDICT: Duration = Duration::from_millis(500);
