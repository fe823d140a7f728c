//! Tracks the state of one endpoint as one edge observes it, and how long that state has lasted.

use super::{Observations, ObservedState, RecentResponses, ResponseCounts, StateReason, StateTimes, Symptoms, UpTime, UptimeWindow};
use crate::health::ring::Windows;
use crate::health::{BreakerState, Health, OutageReason, RegionVerdict};
use crate::{EndpointIndex, Timestamp};

/// Observes one endpoint. Call [`look`](Observer::look) about once a second: the time between two calls counts for the state that the first one
/// found.
#[derive(Debug, Default)]
pub struct Observer {
    counted: ResponseCounts,
    recent: RecentResponses,
    was_out: bool,
    host_answers: Option<bool>,
    reason: Option<StateReason>,
    /// See [`ObservedState::or_domain`].
    domain: ObservedState,
    times: StateTimes,
    /// 3 KiB, allocated as soon as something is known.
    history: Option<Box<Windows<UpTime>>>,
}

/// Who decides which state an endpoint is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Judge {
    /// The region's control nodes, which say that it is this one.
    Region(ObservedState),
    /// This edge itself.
    Here,
}

impl Observer {
    /// Updates the state of an endpoint.
    pub fn look(&mut self, health: &Health, endpoint: EndpointIndex, drained: bool, judge: Judge, now: Timestamp) {
        let total = health.responses(endpoint);
        let new = total.since(std::mem::replace(&mut self.counted, total));
        if new != ResponseCounts::default() {
            self.host_answers = None;
        }
        self.recent.add(new, now);
        let outage = health.outage(endpoint, now);
        let confirmed = outage.filter(|outage| outage.is_confirmed);
        if std::mem::replace(&mut self.was_out, confirmed.is_some()) && outage.is_none() {
            // The failures belong to an outage that is over.
            self.recent.clear();
        }
        let state = match judge {
            _ if drained => ObservedState::Drained,
            Judge::Region(state) => state,
            Judge::Here => Observations {
                drained,
                verdict: RegionVerdict::Healthy,
                is_out: confirmed.is_some(),
                edges: 1,
                open_breakers: u32::from(health.breaker(endpoint, now) != BreakerState::Closed),
                responses: self.recent.last(now),
                failures_in_a_row: self.recent.failures_in_a_row(now),
                host_answers: self.host_answers,
            }
            .state(),
        };
        let is_silent = self.host_answers == Some(false) || outage.is_some_and(|outage| outage.reason == OutageReason::NotResponding);
        self.reason = StateReason::of(state, Symptoms { is_silent, is_slow: health.is_slow(endpoint) });
        let before = self.times.look(state, now);
        let has_evidence = || health.scopes(endpoint).is_some_and(|scopes| scopes.endpoint.has_evidence());
        if judge == Judge::Here && self.history.is_none() && total.all() == 0 && !has_evidence() {
            // An endpoint that was never used has no uptime, so its provider's outage would be all that is known of it.
            return;
        }
        if let Some((held, length)) = before
            && held.or_domain(self.domain).is_uptime().is_some()
        {
            self.history.get_or_insert_default().change(now, |slot| slot.add(UpTime::of(held.or_domain(self.domain), length)));
        }
        if let Some(earlier) = confirmed.and_then(|outage| self.times.backdate(outage.since)) {
            let history = self.history.get_or_insert_default();
            let state = earlier.state.or_domain(self.domain);
            earlier.seconds().for_each(|(at, length)| history.change(at, |slot| slot.backdate(state, length)));
        }
    }

    /// Says whether any endpoint of the same failure domain is up. That counts only for an endpoint that has been used.
    pub fn domain_responds(&mut self, responds: bool) {
        self.domain = if responds && self.history.is_some() { ObservedState::Up } else { ObservedState::Unknown };
    }

    /// A probe has shown whether the endpoint's host responds. The result counts until the next request has ended.
    pub fn host_probed(&mut self, host_answers: bool) {
        self.host_answers = Some(host_answers);
    }

    /// The reason for the state at the last look.
    #[must_use]
    pub fn reason(&self) -> Option<StateReason> {
        self.reason
    }

    /// Time in each state, and the state at the last look.
    #[must_use]
    pub fn times(&self) -> &StateTimes {
        &self.times
    }

    /// Uptime and downtime in a window that ends now.
    #[must_use]
    pub fn uptime(&self, window: UptimeWindow, now: Timestamp) -> UpTime {
        self.history.as_ref().map_or_else(UpTime::default, |history| history.sum(window, now, UpTime::add))
    }
}
