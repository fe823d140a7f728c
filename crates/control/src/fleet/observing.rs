//! Tracks the state of every configured endpoint in this region, and the time spent in it, for this node's metrics and the replicated
//! history.

use std::collections::BTreeSet;
use std::time::Duration;

use tidegate_compact::CompactCollect;
use tidegate_routing::{Backdated, EndpointId, ObservedState, Outage, StateTimes, Timestamp, UpTime};

use super::Fleet;
use super::configured::ConfiguredFleet;
use super::endpoint::EndpointState;

impl Fleet {
    /// Notes the present state of every endpoint. Call it after each tick.
    pub fn observe(&mut self, configured: &ConfiguredFleet, unix_ms: u64, now: Timestamp) {
        self.observed.retain(|id, _| configured.get(*id).is_some());
        self.domains.retain(|id, _| configured.get(*id).is_some());
        let mut suspected_for = None;
        let hears_edges = self.edges() != (0, 0);
        let is_blind = self.minutes.look(hears_edges, unix_ms);
        let up = self.observed.iter().filter(|(_, times)| times.state().is_uptime() == Some(true));
        let responding: BTreeSet<u64> = up.filter_map(|(id, _)| self.domains.get(id).copied()).compact_collect();
        for (id, endpoint) in configured.iter() {
            self.domains.insert(id, endpoint.domain);
            let seen = self.endpoints.get_mut(&id).map(|state| {
                state.drained = endpoint.drained;
                let outages = [id.0, endpoint.domain].into_iter().filter_map(|scope| self.outages.outage(scope));
                state.set_outage(outages.reduce(Outage::with));
                state.observed()
            });
            let state = match seen {
                Some(state) => state,
                None if endpoint.drained => ObservedState::Drained,
                None => ObservedState::Unknown,
            };
            let times = self.observed.entry(id).or_default();
            // What was known some time ago says nothing of the time since.
            if is_blind && times.state().is_uptime() == Some(true) {
                times.lose_sight();
            }
            let domain = match self.outages.outage(endpoint.domain) {
                _ if is_blind || !times.was_known() => ObservedState::Unknown,
                Some(outage) if outage.is_confirmed => ObservedState::Down,
                _ if responding.contains(&endpoint.domain) => ObservedState::Up,
                _ => ObservedState::Unknown,
            };
            let before = times.look(state, now).filter(|(_, length)| *length <= LONGEST_LOOK);
            if let Some((held, length)) = before {
                self.minutes.add_time(id, UpTime::of(held.or_domain(domain), length), unix_ms);
            }
            let Some(known) = self.endpoints.get(&id) else { continue };
            if let Some(reason) = known.reason(now).filter(|_| state != ObservedState::Degraded) {
                self.minutes.note_reason(id, reason, unix_ms);
            }
            match known.outage {
                Some(outage) if outage.is_confirmed => {
                    if let Some(earlier) = times.backdate(outage.since) {
                        // The failure domain responded until the outage began, so an idle endpoint has counted as up too.
                        let earlier = Backdated { state: ObservedState::Up, ..earlier };
                        self.minutes.backdate(id, earlier, known.reason(now), unix_ms, now);
                    }
                }
                Some(outage) => suspected_for = suspected_for.max(Some(now.since(outage.since))),
                None => {}
            }
        }
        self.minutes.suspected_since = suspected_for.map(|length| unix_ms.saturating_sub(length.as_millis() as u64));
    }

    /// The state of an endpoint, seen from the region.
    #[must_use]
    pub fn observed(&self, endpoint: EndpointId) -> ObservedState {
        self.endpoints.get(&endpoint).map(EndpointState::observed).unwrap_or_default()
    }

    /// How long this node has seen each endpoint in each state.
    pub(super) fn state_times(&self) -> impl Iterator<Item = (EndpointId, &StateTimes)> {
        self.observed.iter().map(|(id, times)| (*id, times))
    }
}

/// A longer time between two looks is not counted; usually there are four a second.
const LONGEST_LOOK: Duration = Duration::from_secs(30);
