//! Classifies each attempt once: served, or failed by the client, the provider, our account there, or the gateway.

use std::time::Duration;

use super::{AttemptPlan, Plan, Running};
use crate::health::State;
use crate::{AttemptEnd, AttemptOutcome, EndpointIndex, Health, LimitScope, ModelIndex, ProbeRoute, Sign, Snapshot, Timestamp};

/// A rejection that is the client's or the account's fault, unless another provider serves the request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Disputed {
    model: ModelIndex,
    endpoint: EndpointIndex,
    started: Timestamp,
    route: ProbeRoute,
}

/// The first attempt of a request that a provider has failed.
#[derive(Clone, Copy, Debug)]
pub(super) struct FirstError {
    endpoint: EndpointIndex,
    started: Timestamp,
    /// Whether [`Sign::Isolated`] was noted for it.
    is_isolated: bool,
}

impl Plan {
    /// A client's success needs this only after a disputed rejection: [`Health::observe`] notes it.
    #[cold]
    pub(super) fn classify(
        &mut self,
        running: &mut Running,
        snapshot: &Snapshot,
        health: &Health,
        attempt: &AttemptPlan,
        outcome: &AttemptOutcome,
        now: Timestamp,
    ) {
        let waited = now.since(running.watch.since);
        let sign = match self.intent.probe {
            Some(probe) => {
                let sign = sign_of_probe(outcome.end, waited, snapshot.endpoint(attempt.endpoint).has_queue);
                self.tell_canaries(snapshot, health, attempt, outcome, now);
                if probe.is_canary && sign != Some(Sign::ProbeServed) {
                    return;
                }
                sign
            }
            None if !self.observes(attempt) => return,
            None => sign_of(outcome.end, running.first_token_known, waited >= LEAST_SILENCE && !running.watch.is_in_doubt),
        };
        let at = if sign == Some(Sign::Broken) { now } else { attempt.started };
        if let Some(sign) = sign {
            self.note(sign, at, snapshot, health, attempt);
        }
        match outcome.end {
            AttemptEnd::RateLimited => self.note(Sign::Throttled, attempt.started, snapshot, health, attempt),
            AttemptEnd::Connect => self.note(Sign::NotConnected, attempt.started, snapshot, health, attempt),
            _ => {}
        }
        let is_repeated = |state: &mut State| state.failed_requests().is_repeated(self.intent.fingerprint);
        let is_error = matches!(sign, Some(Sign::Failed | Sign::Broken));
        running.is_repeated = is_error && health.cell(attempt.endpoint).is_some_and(|cell| cell.with(is_repeated));
        let can_probe = snapshot.settings().probe_spend_per_day > 0.0;
        let is_of_one_tenant = is_error
            && outcome.end != AttemptEnd::Connect
            && can_probe
            && health.breakers(attempt.endpoint).is_some_and(|breakers| breakers.domain.fails_alone(self.intent.tenant, now));
        let is_isolated = running.is_repeated || is_of_one_tenant;
        let can_compare = sign == Some(Sign::Failed) && outcome.end != AttemptEnd::Connect && can_probe;
        let fails_elsewhere = can_compare && self.has_failed_at_another_vendor(snapshot, health, attempt, is_isolated);
        if is_isolated || fails_elsewhere {
            self.note(Sign::Isolated, at, snapshot, health, attempt);
        }
        if outcome.end != AttemptEnd::Success && (running.watch.is_in_doubt || sign == Some(Sign::Silent)) {
            self.note(Sign::GivenUp, attempt.started, snapshot, health, attempt);
        }
        if outcome.end == AttemptEnd::Success {
            self.contradict(snapshot, health, attempt);
        } else if is_disputable(outcome.end) && self.intent.needs.scope.tier == 0 {
            let route = self.route_of(snapshot, attempt);
            self.disputed.push(Disputed { model: attempt.model, endpoint: attempt.endpoint, started: attempt.started, route });
        }
    }

    /// Whether this request has got an error from another provider too. Then the request may be the cause, and only probes can show an outage.
    fn has_failed_at_another_vendor(&mut self, snapshot: &Snapshot, health: &Health, attempt: &AttemptPlan, is_isolated: bool) -> bool {
        let first = self.first_error.get_or_insert(FirstError { endpoint: attempt.endpoint, started: attempt.started, is_isolated });
        if snapshot.endpoint(first.endpoint).provider() == snapshot.endpoint(attempt.endpoint).provider() {
            return false;
        }
        if !first.is_isolated {
            first.is_isolated = true;
            health.note(first.endpoint, Sign::Isolated, first.started, None);
        }
        true
    }

    /// This attempt has responded to what others were rejected with.
    #[cold]
    pub(super) fn contradict(&mut self, snapshot: &Snapshot, health: &Health, attempt: &AttemptPlan) {
        let provider = |endpoint| snapshot.endpoint(endpoint).provider();
        for one in self.disputed.drain(..).filter(|one| one.model == attempt.model && provider(one.endpoint) != provider(attempt.endpoint))
        {
            health.note(one.endpoint, Sign::Contradicted, one.started, Some(one.route));
        }
    }

    /// Providers promise nothing for the flex tier.
    pub(super) fn note(&self, sign: Sign, at: Timestamp, snapshot: &Snapshot, health: &Health, attempt: &AttemptPlan) {
        if self.intent.needs.scope.tier != LimitScope::FLEX {
            health.note(attempt.endpoint, sign, at, Some(self.route_of(snapshot, attempt)));
        }
    }

    pub(super) fn route_of(&self, snapshot: &Snapshot, attempt: &AttemptPlan) -> ProbeRoute {
        ProbeRoute { api: self.intent.needs.scope.api, credential: attempt.credential_id(snapshot) }
    }
}

fn sign_of(end: AttemptEnd, is_in_stream: bool, is_new_silence: bool) -> Option<Sign> {
    use AttemptEnd as End;
    match end {
        End::Success | End::Rejected(_) | End::IdleTimeout => None,
        End::Cancelled | End::FirstTokenTimeout => (is_new_silence && !is_in_stream).then_some(Sign::Silent),
        End::Connect | End::Server(_) | End::Overloaded | End::Cut | End::Malformed | End::Empty => {
            Some(if is_in_stream { Sign::Broken } else { Sign::Failed })
        }
        End::RateLimited
        | End::CreditExhausted
        | End::Unauthorized
        | End::AccountDisabled
        | End::KeyLeaked
        | End::WrongRegion
        | End::TooLargeForAccount
        | End::Forbidden
        | End::ModelNotFound => Some(Sign::AccountFault),
        End::OverLimit => Some(Sign::GatewayFault),
    }
}

fn sign_of_probe(end: AttemptEnd, waited: Duration, has_queue: bool) -> Option<Sign> {
    use AttemptEnd as End;
    match end {
        // A model may spend a probe's few tokens on thinking.
        End::Success | End::Empty => Some(Sign::ProbeServed),
        End::Connect | End::Server(_) | End::Overloaded | End::Cut => Some(Sign::ProbeFailed),
        // A server may not stream at all.
        End::Malformed => Some(Sign::ProbeRejected),
        End::Cancelled | End::FirstTokenTimeout | End::IdleTimeout => {
            (waited >= LEAST_SILENCE_OF_PROBE).then_some(if has_queue { Sign::ProbeQueued } else { Sign::ProbeSilent })
        }
        _ => is_disputable(end).then_some(Sign::ProbeRejected),
    }
}

fn is_disputable(end: AttemptEnd) -> bool {
    matches!(end, AttemptEnd::Rejected(_) | AttemptEnd::ModelNotFound)
}

/// An attempt that is given up sooner raises no doubt.
const LEAST_SILENCE: Duration = Duration::from_secs(4);
/// Most of a probe's time. One that has waited in the edge's queue shows nothing.
const LEAST_SILENCE_OF_PROBE: Duration = Duration::from_secs(15);
/// A running attempt raises doubt after this long, unless such waits are usual.
pub(super) const DOUBT_AFTER: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;
    use crate::testing::{World, endpoint};

    #[test]
    fn errors_are_the_requests_own_if_two_vendors_return_them_and_probes_can_tell() {
        for (names, second_end, probe_spend_per_day, is_isolated) in [
            (["a", "b"], AttemptEnd::Server(500), 0.1, true),
            (["a", "b"], AttemptEnd::Server(500), 0.0, false),
            (["a", "b"], AttemptEnd::Connect, 0.1, false),
            (["a", "b"], AttemptEnd::Success, 0.1, false),
            (["a/eu", "a/us"], AttemptEnd::Server(500), 0.1, false),
        ] {
            let endpoints = vec![endpoint(names[0], 1), endpoint(names[1], 1_000_000)];
            let world = World::with_settings(endpoints, Settings { probe_spend_per_day, ..Settings::default() });
            let tried = world.run(world.intent(1), |name| if name == names[0] { AttemptEnd::Server(500) } else { second_end });
            assert_eq!(tried[..2], names);
            for name in names {
                let seen = world.health.take_observations(world.index(name)).unwrap();
                assert_eq!(seen.all.iter().any(|one| one.sign == Sign::Isolated), is_isolated, "{name} {second_end:?}");
            }
        }
    }
}
