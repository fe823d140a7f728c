//! Feeds the region's record of uptime with what its edges have observed, and chooses the edges that probe.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::record::{Configured, Doubt, SETTLED_AFTER, StateTimes};
use tidegate_proto::v1::{self, EdgeDoubts, HealthReport};
use tidegate_routing::{EndpointId, ObservedState, StateReason, Status, Timestamp};

use super::configured::ConfiguredFleet;
use super::endpoint::Age;
use super::{EDGE_SILENT, Edge, Fleet, MOST_ENDPOINTS};

impl Fleet {
    /// Decides the state of every endpoint. Call it before each tick.
    pub(super) fn observe(&mut self, configured: &ConfiguredFleet, unix_ms: u64, now: Timestamp) {
        self.observed_at = unix_ms / 1_000;
        self.settings = Arc::clone(&configured.settings);
        self.domains.retain(|id, _| configured.get(*id).is_some());
        self.domains.extend(configured.iter().map(|(id, endpoint)| (id, endpoint.domain)));
        self.minutes.look(self.edges() != (0, 0), unix_ms);
        self.uptime.set_watching(self.edges() != (0, 0));
        let mut all = configured.iter().map(|(id, endpoint)| Configured {
            id,
            name: &endpoint.name,
            provider: &endpoint.provider,
            is_drained: endpoint.drained,
            is_slow: self.paces.0.get(&id.0).is_some_and(|pace| pace.is_shown),
            is_failing: self.failure_rates.is_degraded(endpoint.domain, id.0)
                || [id.0, endpoint.domain].into_iter().any(|scope| self.breakers.has_streak(scope)),
            is_silent: self.silences.scope_of(id, None).is_some(),
            is_down_elsewhere: self.outages.is_down_elsewhere(id, endpoint.domain),
        });
        for (minute, counts) in self.uptime.update(&mut all, self.observed_at) {
            self.minutes.record(minute, counts);
        }
        self.take_states(now);
        self.doubts = self.assign(self.uptime.doubts(), now);
        self.doubts_of_peers.retain(|_, (_, heard)| now.since(*heard) <= EDGE_SILENT);
    }

    fn take_states(&mut self, now: Timestamp) {
        let is_new = self.began.is_none_or(|began| now.since(began) < LEARNS_WITHIN);
        let inherited = |id: &EndpointId| self.outages.here.get(id).filter(|_| is_new);
        let concerned =
            self.domains.iter().filter(|(id, domain)| inherited(id).is_some() || self.outages.is_down_elsewhere(**id, **domain));
        for (id, _) in concerned {
            self.endpoints.entry(*id).or_default();
        }
        for (id, state) in &mut self.endpoints {
            let mut status = self.uptime.status(*id);
            if let Some(reason) =
                inherited(id).filter(|_| !self.uptime.has_worked(*id) && status.state != ObservedState::Drained && !status.is_out())
            {
                status = Status { state: ObservedState::Down, reason: *reason, ..status };
            }
            let before = std::mem::replace(&mut state.status, status);
            if before.is_out() && !status.is_out() {
                self.domains.get(id).into_iter().chain([&id.0]).for_each(|scope| self.breakers.close(*scope));
                if before.reason == Some(StateReason::NotResponding) {
                    self.failure_rates.forget(id.0);
                }
            }
        }
    }

    /// Nodes that know the same choose the same edge for an endpoint. One that may be faulty is passed over.
    fn assign(&self, doubts: Vec<Doubt>, now: Timestamp) -> BTreeMap<Arc<str>, Vec<Doubt>> {
        let is_able = |edge: &Edge| !edge.suspect && now.since(edge.seen) <= EDGE_SILENT;
        let able: Vec<_> = self.edges.known.iter().filter(|(_, edge)| is_able(edge)).map(|(name, _)| name).collect();
        let mut assigned = BTreeMap::<_, Vec<Doubt>>::new();
        for doubt in doubts.into_iter().filter(|_| !able.is_empty()) {
            let (before, from) = able.split_at((doubt.endpoint.0 % able.len() as u64) as usize);
            let may_be_faulty = |edge: &str| self.endpoints.get(&doubt.endpoint).is_some_and(|state| state.fails_for(edge));
            let edge = from.iter().chain(before).find(|edge| !may_be_faulty(edge)).unwrap_or(&from[0]);
            assigned.entry(Arc::clone(edge)).or_default().push(doubt);
        }
        assigned
    }

    pub(super) fn doubts_for_peers(&self) -> Vec<EdgeDoubts> {
        let of_edge = |(edge, doubts): (&Arc<str>, &Vec<Doubt>)| EdgeDoubts {
            edge: edge.to_string(),
            doubts: doubts.iter().map(|doubt| (*doubt).into()).collect(),
        };
        self.doubts.iter().map(of_edge).collect()
    }

    /// What any node of the region wants an edge to probe. Nodes that disagree could each choose an edge that follows the other.
    pub(super) fn doubts_for(&self, edge: &str) -> Vec<v1::Doubt> {
        let own = self.doubts.get(edge).into_iter().flatten().map(|doubt| v1::Doubt::from(*doubt));
        let of_peers = self.doubts_of_peers.values().flat_map(|(all, _)| all).filter(|one| one.edge == edge);
        let mut seen = BTreeSet::new();
        own.chain(of_peers.flat_map(|one| one.doubts.iter().copied())).filter(|doubt| seen.insert(doubt.endpoint)).collect()
    }

    /// Takes in the report of an edge that trusts itself.
    pub(super) fn take_observations(&mut self, edge: &Arc<str>, report: &HealthReport, age: Age, now: Timestamp) {
        let by_our_clock = self.observed_at.saturating_sub(u64::from(report.window_ms) / 1_000);
        let start = if by_our_clock.abs_diff(report.window_start) > CLOCK_TOLERANCE { by_our_clock } else { report.window_start };
        for one in report.observations.iter().take(MOST_ENDPOINTS).filter(|one| self.domains.contains_key(&EndpointId(one.endpoint))) {
            let mut observations = one.observations(start);
            // What an edge saw long ago, while it was cut off, comes as missed minutes.
            observations.all.retain(|one| age != Age::Old || one.second + SETTLED_AFTER >= self.observed_at);
            self.endpoints.entry(EndpointId(one.endpoint)).or_default().weigh(edge, &mut observations, self.edges.active as usize, now);
            self.uptime.add(EndpointId(one.endpoint), &observations);
        }
    }

    /// The state of an endpoint, seen from the region.
    #[must_use]
    pub fn observed(&self, endpoint: EndpointId) -> ObservedState {
        self.endpoints.get(&endpoint).map_or_else(|| self.uptime.status(endpoint), |known| known.status).state
    }

    /// How long this node has seen an endpoint or a provider in each state.
    pub fn state_times(&self, id: EndpointId) -> StateTimes {
        self.uptime.times(id)
    }
}

/// Seconds. Within them an edge's own clock counts, which keeps the order of its attempts over several reports.
const CLOCK_TOLERANCE: u64 = 3;
/// By then, probes have told a new node of an outage that goes on.
const LEARNS_WITHIN: Duration = Duration::from_secs(90);
