//! Feeds the region's record of uptime with what its edges have observed, and chooses the edges that probe.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidegate_proto::v1::HealthReport;
use tidegate_routing::{EndpointId, Observation, Observations, ObservedState, Sign, Timestamp};
use tidegate_uptime::{Configured, Doubt, SETTLED_AFTER, StateTimes};

use super::configured::ConfiguredFleet;
use super::endpoint::Age;
use super::report::uptime_of;
use super::{EDGE_SILENT, Fleet, MOST_ENDPOINTS};

impl Fleet {
    /// Decides the state of every endpoint. Call it before each tick.
    pub fn observe(&mut self, configured: &ConfiguredFleet, unix_ms: u64, now: Timestamp) {
        self.observed_at = unix_ms / 1_000;
        self.domains.retain(|id, _| configured.get(*id).is_some());
        self.domains.extend(configured.iter().map(|(id, endpoint)| (id, endpoint.domain)));
        self.minutes.look(self.edges() != (0, 0), unix_ms);
        let mut all = configured.iter().map(|(id, endpoint)| Configured {
            id,
            name: &endpoint.name,
            provider: &endpoint.provider,
            is_drained: endpoint.drained,
            is_slow: self.endpoints.get(&id).is_some_and(|state| state.is_slow(now)),
        });
        for (minute, counts) in self.uptime.update(&mut all, self.observed_at) {
            self.minutes.record(minute, counts);
        }
        self.endpoints.iter_mut().for_each(|(id, state)| state.status = self.uptime.status(*id));
        self.doubts = self.assign(self.uptime.doubts(), now);
    }

    /// All nodes of the region choose the same edge for an endpoint.
    fn assign(&self, doubts: Vec<Doubt>, now: Timestamp) -> BTreeMap<Arc<str>, Vec<Doubt>> {
        let able: Vec<_> =
            self.edges.known.iter().filter(|(_, edge)| edge.probes && !edge.suspect && now.since(edge.seen) <= EDGE_SILENT).collect();
        let mut assigned = BTreeMap::<_, Vec<Doubt>>::new();
        for doubt in doubts.into_iter().filter(|_| !able.is_empty()) {
            assigned.entry(Arc::clone(able[(doubt.endpoint.0 % able.len() as u64) as usize].0)).or_default().push(doubt);
        }
        assigned
    }

    /// Takes in the report of an edge that trusts itself.
    pub(super) fn take_observations(&mut self, report: &HealthReport, age: Age, now: Timestamp) {
        if report.window_start == 0 && age != Age::Old {
            return self.take_counts(report);
        }
        let by_our_clock = self.observed_at.saturating_sub(u64::from(report.window_ms) / 1_000);
        let start = if by_our_clock.abs_diff(report.window_start) > CLOCK_TOLERANCE { by_our_clock } else { report.window_start };
        for one in report.observations.iter().take(MOST_ENDPOINTS).filter(|one| self.domains.contains_key(&EndpointId(one.endpoint))) {
            let mut observations = one.observations(start);
            // What an edge saw long ago, while it was cut off, comes as missed minutes.
            observations.all.retain(|one| age != Age::Old || one.second + SETTLED_AFTER >= self.observed_at);
            self.uptime.add(EndpointId(one.endpoint), &observations);
            self.endpoints.entry(EndpointId(one.endpoint)).or_default().seen = now;
        }
    }

    /// An edge up to 0.4.0 says only how many attempts have just ended.
    fn take_counts(&mut self, report: &HealthReport) {
        for cell in &report.cells {
            let failed = u32::try_from(uptime_of(cell).1).unwrap_or(u32::MAX);
            let seen =
                [(Sign::Served, cell.ok), (Sign::Finished, cell.ok), (Sign::Failed, failed)].into_iter().filter(|(_, count)| *count > 0);
            let all = seen.map(|(sign, count)| Observation { second: self.observed_at, sign, count }).collect();
            self.uptime.add(EndpointId(cell.endpoint), &Observations { all, route: None });
        }
    }

    /// The state of an endpoint, seen from the region.
    #[must_use]
    pub fn observed(&self, endpoint: EndpointId) -> ObservedState {
        self.uptime.status(endpoint).state
    }

    /// How long this node has seen an endpoint or a provider in each state.
    pub(super) fn state_times(&self, id: EndpointId) -> StateTimes {
        self.uptime.times(id)
    }
}

/// Seconds. Within them an edge's own clock counts, which keeps the order of its attempts over several reports.
const CLOCK_TOLERANCE: u64 = 3;
