//! An endpoint that has just returned an error is alive. A request returns to it, rather than wait at one that is silent.

use std::time::Duration;

use super::step::{FIRST_BACKOFF, SDK_RETRIES};
use super::{CandidateState, Fallbacks, Plan};
use crate::gate::Gate;
use crate::{AttemptEnd, Health, Snapshot, Timestamp};

impl Plan {
    /// Call it after a failed attempt, with the provider's `retry_after`. If the next one could only go to a silent endpoint, it goes to one that
    /// has returned an error instead, after the returned pause.
    #[cold]
    pub fn return_to_alive(
        &mut self,
        snapshot: &Snapshot,
        health: &Health,
        retry_after: Option<Duration>,
        now: Timestamp,
    ) -> Option<Duration> {
        let pause = retry_after.unwrap_or(FIRST_BACKOFF * (1 << self.restarts));
        // After a longer one, a race brings the request back. The silent endpoint may only be slow, and gets its chance meanwhile.
        let is_short = pause <= snapshot.settings().first_token_timeout_least;
        if !is_short || self.restarts >= SDK_RETRIES || self.reason_to_stop(now + pause).is_some() {
            return None;
        }
        if !self.are_only_silent_left(snapshot, health, now) || !self.reopen_alive() {
            return None;
        }
        self.restarts += 1;
        // The silent endpoint keeps its attempt, as the last resort.
        self.max_attempts = self.max_attempts.saturating_add(1);
        Some(pause)
    }

    /// Makes the endpoints candidates again whose last attempt got an error that passes. False if there are none.
    pub(super) fn reopen_alive(&mut self) -> bool {
        if self.fallbacks != Fallbacks::Allowed || !self.intent.preferences.fallbacks_allowed() {
            return false;
        }
        let mut has_reopened = false;
        for candidate in &mut self.candidates {
            let mut latest_first = self.decision.attempts.iter().rev().filter_map(|choice| Some((choice.chosen?, choice.end)));
            let Some((chosen, Some(end))) = latest_first.find(|(chosen, _)| chosen.endpoint == candidate.endpoint) else { continue };
            if shows_life(end) && matches!(candidate.state, CandidateState::Untried | CandidateState::Tried) {
                candidate.state = CandidateState::Untried;
                self.tried_credentials.retain(|tried| *tried != (chosen.endpoint, chosen.credential));
                has_reopened = true;
            }
        }
        has_reopened
    }

    fn are_only_silent_left(&self, snapshot: &Snapshot, health: &Health, now: Timestamp) -> bool {
        let entries =
            self.candidates.iter().map(|candidate| self.look_at(candidate, health.in_flight(candidate.endpoint), snapshot, health, now));
        let mut left =
            entries.filter(|entry| matches!(entry.gate, Gate::Open | Gate::HalfOpen | Gate::Late) || entry.gate.is_ejected()).peekable();
        left.peek().is_some() && left.all(|entry| entry.silent)
    }
}

/// Whether the provider has responded with an error that another attempt may not get.
pub(super) fn shows_life(end: AttemptEnd) -> bool {
    matches!(end, AttemptEnd::Server(_) | AttemptEnd::Overloaded | AttemptEnd::RateLimited)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{World, endpoint};
    use crate::{Intent, Next, Preferences, StateReason};

    /// The endpoints that a request tries while `b` ends every attempt so, and the milliseconds of each pause before.
    fn attempts(world: &mut World, intent: Intent, end: AttemptEnd, retry_after: Option<Duration>) -> Vec<(u128, String)> {
        let mut plan = world.plan(intent);
        let mut attempts = Vec::new();
        let mut pause = Duration::ZERO;
        while let Next::Attempt(attempt) = world.next(&mut plan) {
            attempts.push((pause.as_millis(), world.name(attempt.endpoint).to_owned()));
            if world.name(attempt.endpoint) != "b" {
                break;
            }
            let outcome = crate::AttemptOutcome { has_worked: true, retry_after, ..crate::testing::outcome(end) };
            plan.ended(&world.snapshot, &world.health, &attempt, &outcome, world.now);
            pause = plan.return_to_alive(&world.snapshot, &world.health, retry_after, world.now).unwrap_or_default();
            world.pass(pause);
        }
        assert!(plan.decision().is_reproducible(&world.snapshot));
        attempts
    }

    #[test]
    fn a_request_returns_to_an_error_before_it_waits_at_a_silent_endpoint() {
        let seconds = |seconds| Some(Duration::from_secs(seconds));
        let with_returns = [(0, "b"), (500, "b"), (1_000, "b"), (0, "a")];
        let at_once = [(0, "b"), (0, "a")];
        for (fault_of_a, end, retry_after, expected) in [
            (StateReason::NotResponding, AttemptEnd::Overloaded, None, &with_returns[..]),
            (StateReason::NotResponding, AttemptEnd::RateLimited, None, &with_returns),
            (StateReason::NotResponding, AttemptEnd::RateLimited, seconds(2), &[(0, "b"), (2_000, "b"), (2_000, "b"), (0, "a")]),
            (StateReason::NotResponding, AttemptEnd::RateLimited, seconds(30), &at_once),
            (StateReason::NotResponding, AttemptEnd::Connect, None, &at_once),
            (StateReason::Errors, AttemptEnd::Overloaded, None, &at_once),
        ] {
            let mut world = World::new(vec![endpoint("a", 1_000), endpoint("b", 1_000)]);
            world.set_down("a", fault_of_a);
            let intent = world.intent(1);
            let expected: Vec<_> = expected.iter().map(|(pause, name)| (*pause, (*name).to_owned())).collect();
            assert_eq!(attempts(&mut world, intent, end, retry_after), expected, "{fault_of_a:?}, {end:?}, {retry_after:?}");
        }
    }

    #[test]
    fn it_does_not_return_while_a_third_endpoint_may_serve() {
        let mut world = World::new(vec![endpoint("a", 1_000), endpoint("b", 1_000), endpoint("c", 1_000)]);
        world.set_down("a", StateReason::NotResponding);
        let intent = Intent { preferences: Preferences::parse(r#"{"order":["b"]}"#).unwrap().into(), ..world.intent(1) };
        assert_eq!(attempts(&mut world, intent, AttemptEnd::Overloaded, None), [(0, "b".to_owned()), (0, "c".to_owned())]);
    }

    #[test]
    fn of_two_endpoints_that_are_down_the_silent_one_is_last() {
        for (silent, alive) in [("a", "b"), ("b", "a")] {
            let world = World::new(vec![endpoint("a", 1_000), endpoint("b", 100_000)]);
            world.set_down(silent, StateReason::NotResponding);
            world.set_down(alive, StateReason::Errors);
            assert_eq!(world.share(alive, 20, |_| ()), 1.0);
        }
    }
}
