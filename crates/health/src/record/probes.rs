//! When to probe an endpoint that is in doubt.

use std::collections::BTreeMap;
use std::time::Duration;

use tidegate_proto::v1;
use tidegate_routing::{EndpointId, ProbeRoute};

/// An endpoint that takes longer for a few tokens does not work.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(20);

/// An endpoint has failed or is silent, and no success contradicts that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Doubt {
    /// Which one.
    pub endpoint: EndpointId,
    /// Since the first attempt met the trouble.
    pub age_seconds: u64,
    /// That of the last such attempt.
    pub route: ProbeRoute,
}

/// When each endpoint was last probed.
#[derive(Debug, Default)]
pub struct ProbeSchedule(BTreeMap<EndpointId, u64>);

impl ProbeSchedule {
    /// The probes that one edge may have running: enough for 30 endpoints that hang.
    pub const MOST_AT_ONCE: usize = 64;

    /// Keeps the doubts that are to be probed now, at most `room`. A probe that hangs does not delay the next.
    pub fn keep_due(&mut self, doubts: &mut Vec<Doubt>, room: usize, now: u64) {
        self.0.retain(|_, last| last.abs_diff(now) < LONGEST_INTERVAL);
        // The end of an outage is found within 4% of its length.
        let interval = |doubt: &Doubt| (doubt.age_seconds / 25).max(SHORTEST_INTERVAL);
        doubts.retain(|doubt| self.0.get(&doubt.endpoint).is_none_or(|last| now >= last + interval(doubt)));
        // Otherwise the first ones would take all the room, and the outages of the others would expire.
        doubts.sort_by_key(|doubt| self.0.get(&doubt.endpoint).copied());
        doubts.truncate(room);
        self.0.extend(doubts.iter().map(|doubt| (doubt.endpoint, now)));
    }
}

impl From<Doubt> for v1::Doubt {
    fn from(Doubt { endpoint, age_seconds, route }: Doubt) -> Self {
        Self { endpoint: endpoint.0, age_seconds, route: Some(route.into()) }
    }
}

impl From<v1::Doubt> for Doubt {
    fn from(v1::Doubt { endpoint, age_seconds, route }: v1::Doubt) -> Self {
        Self { endpoint: EndpointId(endpoint), age_seconds, route: route.unwrap_or_default().into() }
    }
}

const SHORTEST_INTERVAL: u64 = 10;
/// The result must arrive before that of the last probe expires.
const LONGEST_INTERVAL: u64 = 55;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_take_turns_when_there_is_no_room_for_all() {
        let mut schedule = ProbeSchedule::default();
        let probed = [0, 10, 20].map(|now| {
            let mut doubts =
                [1, 2, 3].map(|id| Doubt { endpoint: EndpointId(id), age_seconds: now, route: ProbeRoute::default() }).to_vec();
            schedule.keep_due(&mut doubts, 2, now);
            doubts.iter().map(|doubt| doubt.endpoint.0).collect::<Vec<_>>()
        });
        assert_eq!(probed, [[1, 2], [3, 1], [2, 1]]);
    }
}
