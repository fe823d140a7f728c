//! The state of every endpoint as seen from this edge's region, and the time spent in each state. The region's control nodes judge; while none is
//! heard, and where there are none, this edge judges by what it saw itself.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_proto::v1::MissedMinute;
use tidegate_routing::{
    EndpointId, EndpointIndex, FailureRates, Judge, ObservedState, Observer, SlowEndpoints, StateReason, Timestamp, UpTime, UptimeWindow,
};

use crate::active_config::state::RoutingState;
use crate::health::missed_minutes::MissedMinutes;
use crate::health::region_health::RegionHealth;

/// One observer per endpoint of the configuration in use. Its lock is taken by the task that observes and when operators look at it, never by a
/// request.
#[derive(Default)]
pub(crate) struct Observers {
    known: Mutex<HashMap<EndpointId, Observer>>,
    slow: Mutex<SlowEndpoints>,
    failure_rates: Mutex<FailureRates>,
    missed: Mutex<MissedMinutes>,
}

/// What an observer knows.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Observed {
    pub(crate) state: ObservedState,
    pub(crate) reason: Option<StateReason>,
    /// Time in each state, in the order of [`ObservedState::ALL`].
    pub(crate) spent: [Duration; ObservedState::ALL.len()],
    /// Time up divided by time known, 0 to 1, by [`UptimeWindow`].
    pub(crate) uptime: [Option<f64>; UptimeWindow::ALL.len()],
}

impl Observers {
    /// Decides which endpoints are slow.
    pub(crate) fn judge_slowness(&self, state: &RoutingState, now: Timestamp) {
        self.slow.lock().judge(&state.snapshot, &state.health, now);
    }

    /// Updates the failure rates by which traffic moves.
    pub(crate) fn judge_failures(&self, state: &RoutingState, region: &RegionHealth, now: Timestamp) {
        self.failure_rates.lock().judge(&state.snapshot, &state.health, &region.failure_rates(now), now);
    }

    /// Looks at every endpoint now.
    pub(crate) fn look(&self, state: &RoutingState, region: &RegionHealth, now: Timestamp) {
        let mut known = self.known.lock();
        known.retain(|id, _| state.endpoint_in_mesh(*id).is_some());
        let count = u32::try_from(state.snapshot.endpoints().len()).unwrap_or(u32::MAX);
        let endpoints = || (0..count).map(EndpointIndex::new);
        let is_up = |index: &EndpointIndex| {
            known.get(&state.endpoint(*index).id()).is_some_and(|observer| observer.times().state().is_uptime() == Some(true))
        };
        let responding: HashSet<Option<u64>> = endpoints().filter(is_up).map(|index| state.health.domain_of(index)).collect();
        for index in endpoints() {
            let endpoint = state.endpoint(index);
            let judge = region.state(endpoint.id(), now).map_or(Judge::Here, Judge::Region);
            let observer = known.entry(endpoint.id()).or_default();
            observer.domain_responds(responding.contains(&state.health.domain_of(index)));
            observer.look(&state.health, index, endpoint.drained, judge, now);
        }
    }

    /// Keeps the uptime of a minute in which the region has fallen silent. Call it after [`Observers::look`].
    pub(crate) fn keep_missed(&self, region: &RegionHealth, unix_seconds: u64, now: Timestamp) {
        let total = |(id, observer): (&EndpointId, &Observer)| {
            let spent = |state| observer.times().spent(state);
            (*id, UpTime { up: spent(ObservedState::Up) + spent(ObservedState::Degraded), down: spent(ObservedState::Down) })
        };
        self.missed.lock().look(unix_seconds, region.has_fallen_silent(now), || self.known.lock().iter().map(total).collect());
    }

    /// Those minutes, once the region is heard again.
    pub(crate) fn take_missed(&self, region: &RegionHealth, now: Timestamp) -> Vec<MissedMinute> {
        if region.has_fallen_silent(now) { Vec::new() } else { self.missed.lock().take() }
    }

    /// Notes whether the host of an endpoint that gets no requests responds.
    pub(crate) fn host_probed(&self, endpoint: EndpointId, is_reachable: bool) {
        if let Some(observer) = self.known.lock().get_mut(&endpoint) {
            observer.host_probed(is_reachable);
        }
    }

    /// What is known of an endpoint by now.
    pub(crate) fn of(&self, endpoint: EndpointId, now: Timestamp) -> Observed {
        let known = self.known.lock();
        known.get(&endpoint).map_or_else(Observed::default, |observer| Observed {
            state: observer.times().state(),
            reason: observer.reason(),
            spent: ObservedState::ALL.map(|state| observer.times().spent(state)),
            uptime: UptimeWindow::ALL.map(|window| observer.uptime(window, now).ratio()),
        })
    }
}
