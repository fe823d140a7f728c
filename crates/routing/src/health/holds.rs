//! The part of [`Health`] that holds requests back from an endpoint: its breakers, those of the region, and its state.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;

use super::baseline::{Baseline, RegionTimes, WaitKind};
use super::breaker::{BreakerReport, BreakerState, Cause, Failure, Hold, Opening, SharedBreaker, Threshold};
use super::{Health, StateReason, Status};
use crate::{EndpointIndex, Snapshot, Timestamp};

/// The two breakers of one endpoint.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Breakers<'a> {
    health: &'a Health,
    pub(crate) endpoint: &'a SharedBreaker,
    pub(crate) domain: &'a SharedBreaker,
    pub(crate) group: u64,
    /// How many groups of the failure domain must fail together.
    groups: usize,
}

impl<'a> Breakers<'a> {
    pub(crate) fn both(&self) -> [&'a SharedBreaker; 2] {
        [self.endpoint, self.domain]
    }

    /// Whether this failure of a tenant counts in the failure rate: the endpoint has no other tenant, or several have failed at the provider.
    pub(crate) fn counts_for_all(&self, tenant: u64, now: Timestamp) -> bool {
        self.domain.have_several_failed(tenant, now) || !self.endpoint.is_shared(tenant, now)
    }

    pub(crate) fn hold(&self, tenant: u64, now: Timestamp) -> Option<Hold> {
        let (worked_at, edges) = (self.endpoint.worked_at(), self.health.edges.load(Relaxed));
        let holds = self.both().into_iter().filter_map(|one| one.hold(tenant, worked_at, edges, &self.health.settings, now));
        holds.reduce(|a, b| Hold {
            next_trial: a.next_trial.max(b.next_trial),
            is_silent: a.is_silent || b.is_silent,
            ..std::cmp::max_by_key(a, b, |hold| hold.cause)
        })
    }

    pub(crate) fn is_down(&self, now: Timestamp) -> bool {
        self.hold(0, now).is_some_and(|hold| hold.cause >= Cause::DownElsewhere)
    }

    /// Only then is a wait there ended early. An endpoint that fails new requests may still finish the older ones.
    pub(crate) fn is_hanging(&self, now: Timestamp) -> bool {
        self.hold(0, now).is_some_and(|hold| hold.cause == Cause::Hanging)
    }

    /// Takes the turn for a trial. False if another request was quicker.
    pub(crate) fn begin_trial(&self, tenant: u64, now: Timestamp) -> bool {
        let (worked_at, edges) = (self.endpoint.worked_at(), self.health.edges.load(Relaxed));
        self.both().iter().all(|one| one.begin_trial(tenant, worked_at, edges, &self.health.settings, now))
    }

    pub(crate) fn failed(&self, failure: Failure) {
        let is_shared = self.domain.is_shared(failure.tenant, failure.at);
        let threshold = Threshold { failures: self.health.settings.breaker_consecutive, groups: 1, edges: 1, is_shared };
        let news =
            self.endpoint.failed(failure, threshold).max(self.domain.failed(failure, Threshold { groups: self.groups, ..threshold }));
        self.health.news.fetch_max(news.map_or(0, |news| news as u8), Relaxed);
    }
}

impl Health {
    /// What an endpoint gets from this edge.
    pub fn breaker(&self, endpoint: EndpointIndex, now: Timestamp) -> BreakerState {
        match self.breakers(endpoint).and_then(|breakers| breakers.hold(0, now)) {
            None => BreakerState::Closed,
            Some(hold) if now < hold.next_trial => BreakerState::Open { until: hold.next_trial },
            Some(_) => BreakerState::HalfOpen,
        }
    }

    /// Takes the state that is shown for an endpoint. Call it once a second.
    pub fn set_status(&self, endpoint: EndpointIndex, status: &Status, now: Timestamp) {
        let Some(breakers) = self.breakers(endpoint) else { return };
        let cause = match (status.is_out(), status.reason) {
            (true, Some(StateReason::NotResponding)) => Some(Cause::Hanging),
            (true, _) => Some(Cause::Down),
            _ => status.is_down_elsewhere.then_some(Cause::DownElsewhere),
        };
        if let Some(cell) = self.cell(endpoint) {
            if status.is_out() {
                cell.with(|state| state.was_down = true);
            } else if breakers.is_hanging(now) {
                // A model's only endpoint gets no canaries, so nothing else ends its hang.
                cell.with(|state| state.has_recovered = true);
            }
        }
        if breakers.endpoint.set_down(cause, status.is_probed, now) {
            breakers.both().iter().for_each(|one| one.close(now));
        }
    }

    /// Whether its failure score shows an endpoint as degraded: attempts of all tenants fail there in a row, or at a rate that moves traffic.
    pub fn is_failing(&self, endpoint: EndpointIndex, now: Timestamp) -> bool {
        let breakers = self.breakers(endpoint).filter(|breakers| breakers.both().iter().any(|one| one.has_uncontradicted_hold(now)));
        breakers.and_then(|breakers| breakers.hold(0, now)).is_some_and(|hold| hold.cause <= Cause::SilentCanary)
            || self.cell(endpoint).is_some_and(|cell| cell.with(|state| state.is_degraded))
    }

    /// Whether requests are held back from an endpoint because it does not respond.
    pub fn is_silent(&self, endpoint: EndpointIndex, now: Timestamp) -> bool {
        self.breakers(endpoint).and_then(|breakers| breakers.hold(0, now)).is_some_and(|hold| hold.is_silent)
    }

    /// Since when no new attempt has got a response, if the endpoint is held back and has overdue attempts.
    pub fn silent_since(&self, endpoint: EndpointIndex, now: Timestamp) -> Option<Timestamp> {
        let breakers = self.breakers(endpoint)?;
        let hold = breakers.hold(0, now).filter(|hold| hold.cause != Cause::Errors)?;
        breakers.endpoint.oldest_overdue(now).or((hold.cause == Cause::Silence).then_some(hold.since))
    }

    /// The id of an endpoint's failure domain.
    pub fn domain_of(&self, endpoint: EndpointIndex) -> Option<u64> {
        Some(self.domains.of(endpoint)?.0.id)
    }

    /// What the breakers have seen since the last call, for the region.
    pub fn take_breaker_reports(&self, snapshot: &Snapshot, now: Timestamp) -> Vec<BreakerReport> {
        let cells = snapshot.endpoints().iter().zip(&self.endpoints);
        let endpoints = cells.filter_map(|(endpoint, cell)| cell.breaker.take_report(endpoint.hash, 1, now));
        endpoints.chain(self.domains.all.iter().filter_map(|domain| domain.breaker.take_report(domain.id, domain.groups, now))).collect()
    }

    /// Stores the `open` breakers of the region, which has so many `edges`.
    pub fn set_region_breakers(&self, snapshot: &Snapshot, open: &BTreeMap<u64, Opening>, edges: u32, now: Timestamp) {
        self.edges.store(edges, Relaxed);
        let endpoints = snapshot.endpoints().iter().zip(&self.endpoints).map(|(endpoint, cell)| (endpoint.hash, &cell.breaker));
        for (id, breaker) in endpoints.chain(self.domains.all.iter().map(|domain| (domain.id, &*domain.breaker))) {
            breaker.set_region(open.get(&id).copied(), now);
        }
    }

    /// Stores what other edges have measured at an endpoint.
    pub fn set_region_times(&self, endpoint: EndpointIndex, times: RegionTimes) {
        if let Some(cell) = self.cell(endpoint) {
            cell.with(|state| state.baselines.get_or_insert_default().region = times);
        }
    }

    #[inline]
    pub(crate) fn breakers(&self, endpoint: EndpointIndex) -> Option<Breakers<'_>> {
        let (domain, group) = self.domains.of(endpoint)?;
        Some(Breakers { health: self, endpoint: &self.cell(endpoint)?.breaker, domain: &domain.breaker, group, groups: domain.groups })
    }

    /// The usual wait at an endpoint.
    pub(crate) fn baseline(&self, endpoint: EndpointIndex, kind: WaitKind) -> Option<Baseline> {
        self.cell(endpoint)?.with(|state| state.baselines.as_ref()?.of(kind))
    }
}
