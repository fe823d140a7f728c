//! Decides when to try an endpoint that routing has taken out: only while no client request arrives.

use std::collections::HashMap;
use std::time::Duration;

use tidegate_routing::{EndpointId, Timestamp};

/// When to probe each endpoint that could be tried and that no client's request has tried.
#[derive(Debug, Default)]
pub(super) struct Turns(HashMap<EndpointId, Timestamp>);

impl Turns {
    /// Whether to probe the endpoint now. `awaits` says that a request may try it, and none does.
    pub(super) fn is_due(&mut self, endpoint: EndpointId, awaits: bool, now: Timestamp) -> bool {
        if !awaits {
            self.0.remove(&endpoint);
            return false;
        }
        let at = self.0.entry(endpoint).or_insert(now + PROBE_DELAY);
        let is_due = now >= *at;
        if is_due {
            *at = now + PROBE_DELAY;
        }
        is_due
    }

    /// The endpoint has responded. It is taken back after several responses in a row, so the next probe need not wait for clients.
    pub(super) fn at_once(&mut self, endpoint: EndpointId, now: Timestamp) {
        self.0.insert(endpoint, now);
    }

    /// Forgets what is no longer there.
    pub(super) fn keep(&mut self, is_there: impl Fn(EndpointId) -> bool) {
        self.0.retain(|endpoint, _| is_there(*endpoint));
    }
}

/// How long to wait for a client's request before probing: half of what a region's token lasts.
const PROBE_DELAY: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use tidegate_routing::{
        AttemptEnd, AttemptOutcome, BreakerState, CredentialSpec, EndpointIndex, EndpointSpec, Health, Intent, ModelIndex, ModelSpec, Next,
        Plan, Probe, ProviderSpec, Snapshot, SnapshotSpec,
    };

    use super::*;
    use crate::mesh::probing::LOOK_EVERY;

    fn second(number: u64) -> Timestamp {
        Timestamp(number * 1_000_000)
    }

    /// One request to the endpoint, as a client's or as the edge's own. False where no request may try it.
    fn ask(snapshot: &Snapshot, health: &Health, probed: Option<EndpointIndex>, works: bool, now: Timestamp) -> bool {
        let intent = Intent {
            probe: probed.map(|endpoint| Probe { endpoint, credential: None }),
            max_attempts: 1,
            ..Intent::new(ModelIndex::new(0), now + PROBE_DELAY, now.0)
        };
        let mut plan = Plan::new(snapshot, intent).expect("an endpoint");
        let Next::Attempt(attempt) = plan.next(snapshot, health, now) else { return false };
        let end = if works { AttemptEnd::Success } else { AttemptEnd::Server(500) };
        plan.ended(snapshot, health, &attempt, &AttemptOutcome::new(end, Duration::from_millis(100)), now);
        true
    }

    #[test]
    fn without_clients_it_is_tried_every_half_minute_and_back_within_one() {
        let credentials = vec![CredentialSpec { name: "main".into(), weight: 1 }];
        let spec = SnapshotSpec {
            providers: vec![ProviderSpec { slug: "a".into(), name: "a".into(), credentials }],
            models: vec![ModelSpec { slug: "m".into(), ..ModelSpec::default() }],
            endpoints: vec![EndpointSpec::new("a/m", "a", "m")],
            ..SnapshotSpec::default()
        };
        let snapshot = Snapshot::build(spec).expect("a good snapshot");
        for mended in [400, 407, 419, 431] {
            let health = Health::new(&snapshot, None);
            let mut turns = Turns::default();
            let index = EndpointIndex::new(0);
            let id = snapshot.endpoint(index).id();
            // Clients come once a second, until it is down, and never again.
            (0..5).for_each(|at| assert!(ask(&snapshot, &health, None, false, second(100 + at))));
            let mut last = second(104);
            let mut longest = Duration::ZERO;
            let mut now = last;
            let back = loop {
                now = now + LOOK_EVERY;
                if turns.is_due(id, health.awaits_probe(index, now), now) {
                    let works = now >= second(mended);
                    assert!(ask(&snapshot, &health, Some(index), works, now), "{now:?}");
                    longest = longest.max(now.since(last));
                    last = now;
                    if works {
                        turns.at_once(id, now);
                    }
                }
                if health.breaker(index, now) == BreakerState::Closed {
                    break now;
                }
                assert!(now < second(500), "it is never taken back");
            };
            assert!(longest <= Duration::from_secs(30), "{longest:?} without a try");
            assert!(back.since(second(mended)) <= Duration::from_secs(33), "back {:?} after it worked again", back.since(second(mended)));
        }
    }

    #[test]
    fn a_request_of_a_client_goes_first() {
        let mut turns = Turns::default();
        let endpoint = EndpointId(1);
        assert!(!turns.is_due(endpoint, true, second(10)));
        assert!(!turns.is_due(endpoint, true, second(14)));
        // A client tries it, in vain: the wait begins anew.
        assert!(!turns.is_due(endpoint, false, second(15)));
        assert!(!turns.is_due(endpoint, true, second(35)));
        assert!(turns.is_due(endpoint, true, second(40)) && !turns.is_due(endpoint, true, second(41)));
        turns.at_once(endpoint, second(41));
        assert!(turns.is_due(endpoint, true, second(42)));
        turns.keep(|_| false);
        assert!(!turns.is_due(endpoint, true, second(60)), "one that is new is new");
    }
}
