//! An endpoint's state as observed from one region, and the time spent in each state. Uptime is calculated from this.
//!
//! Uptime is a share of time and not of requests. Breakers keep traffic away from an endpoint that is dead, so hardly any request fails there, and
//! the share of successful requests stays near 100 %. The region's control nodes observe; an edge that has no control nodes observes for itself,
//! with the same function.

mod observer;
mod responses;
mod time;

use serde::{Deserialize, Serialize};

pub use observer::{Judge, Observer};
pub use responses::{RecentResponses, ResponseCounts};
pub use time::{Backdated, StateTimes, UpTime, UptimeWindow};

use super::verdict::RegionVerdict;

/// The state of an endpoint, seen from one region.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ObservedState {
    /// It responds.
    Up,
    /// It responds, but a request fails there more often than it should.
    Degraded,
    /// Hardly any request would succeed.
    Down,
    /// An operator took the endpoint out.
    Drained,
    /// No request was sent, and no probe.
    #[default]
    Unknown,
}

impl ObservedState {
    /// Every state, in the order of their numbers.
    pub const ALL: [ObservedState; 5] =
        [ObservedState::Up, ObservedState::Degraded, ObservedState::Down, ObservedState::Drained, ObservedState::Unknown];

    /// Label from a fixed set, for people and metrics.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            ObservedState::Up => "up",
            ObservedState::Degraded => "degraded",
            ObservedState::Down => "down",
            ObservedState::Drained => "drained",
            ObservedState::Unknown => "unknown",
        }
    }

    /// The state as a gauge; `None` if it is unknown.
    #[must_use]
    pub const fn gauge(self) -> Option<f64> {
        match self {
            ObservedState::Up => Some(1.0),
            ObservedState::Degraded => Some(0.5),
            ObservedState::Down => Some(0.0),
            ObservedState::Drained | ObservedState::Unknown => None,
        }
    }

    /// The state that uptime counts. An endpoint without requests counts as its failure domain does: otherwise it would share the failure domain's outages, but not its
    /// uptime.
    #[must_use]
    pub const fn or_domain(self, domain: ObservedState) -> ObservedState {
        if matches!(self, ObservedState::Unknown) { domain } else { self }
    }

    /// Whether time in this state is uptime; `None` if it counts as neither uptime nor downtime.
    #[must_use]
    pub const fn is_uptime(self) -> Option<bool> {
        match self {
            ObservedState::Up | ObservedState::Degraded => Some(true),
            ObservedState::Down => Some(false),
            ObservedState::Drained | ObservedState::Unknown => None,
        }
    }
}

/// Why an endpoint is not simply up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StateReason {
    /// Requests fail.
    Errors,
    /// Requests get no response, or streams stall.
    NotResponding,
    /// Responses take far longer than usual. That counts as up.
    Slow,
}

impl StateReason {
    /// The reason for a state; `None` if nothing is wrong or nothing is known.
    #[must_use]
    pub const fn of(state: ObservedState, symptoms: Symptoms) -> Option<StateReason> {
        match state {
            ObservedState::Down | ObservedState::Degraded if symptoms.is_silent => Some(StateReason::NotResponding),
            ObservedState::Down | ObservedState::Degraded => Some(StateReason::Errors),
            ObservedState::Up if symptoms.is_slow => Some(StateReason::Slow),
            ObservedState::Up | ObservedState::Drained | ObservedState::Unknown => None,
        }
    }

    /// The reason of a period that had the `earlier` one so far. Slowness never replaces the reason for downtime.
    #[must_use]
    pub fn after(self, earlier: Option<StateReason>) -> StateReason {
        earlier.filter(|_| self == StateReason::Slow).unwrap_or(self)
    }

    /// Label from a fixed set, for metrics.
    #[must_use]
    pub const fn label(reason: Option<StateReason>) -> &'static str {
        match reason {
            None => "none",
            Some(StateReason::Errors) => "errors",
            Some(StateReason::NotResponding) => "not_responding",
            Some(StateReason::Slow) => "slow",
        }
    }
}

/// What is known of an endpoint besides its state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Symptoms {
    /// It, or its host, does not respond.
    pub is_silent: bool,
    /// It is slow.
    pub is_slow: bool,
}

/// What a region has seen of an endpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Observations {
    /// An operator took it out.
    pub drained: bool,
    /// The region's verdict; an edge without a region has none and says healthy.
    pub verdict: RegionVerdict,
    /// It has a confirmed outage, or its provider has.
    pub is_out: bool,
    /// Edges that used it within a minute.
    pub edges: u32,
    /// How many of these edges have a breaker that is not closed.
    pub open_breakers: u32,
    /// Its last responses.
    pub responses: ResponseCounts,
    /// Failures since the last success at any edge.
    pub failures_in_a_row: u32,
    /// Whether its host responded to a probe after the last of these failures; `None` without a probe.
    pub host_answers: Option<bool>,
}

impl Observations {
    /// Decides which state the endpoint is in. Nothing else decides that.
    #[must_use]
    pub fn state(&self) -> ObservedState {
        let all = self.responses.all();
        let failed_share = self.responses.failed_share();
        let every_breaker_is_open = self.edges > 0 && self.open_breakers >= self.edges;
        let nearly_all_fail = self.failures_in_a_row >= LEAST_IN_A_ROW || (all >= LEAST_IN_A_ROW && failed_share >= DOWN_SHARE);
        if self.drained {
            return ObservedState::Drained;
        }
        if self.is_out || self.verdict.is_out() || every_breaker_is_open || nearly_all_fail {
            // A host that responds does not prove that the model works.
            return ObservedState::Down;
        }
        let many_fail = self.responses.failed >= LEAST_FAILURES && failed_share >= DEGRADED_SHARE;
        if self.verdict == RegionVerdict::Degraded || self.open_breakers > 0 || many_fail {
            return ObservedState::Degraded;
        }
        match (all, self.host_answers) {
            (0, Some(false)) => ObservedState::Down,
            (0, Some(true) | None) => ObservedState::Unknown,
            (_, _) => ObservedState::Up,
        }
    }
}

/// Fewer failures than a breaker needs: an endpoint that begins to fail loses its traffic before it has five failures in a row.
const LEAST_IN_A_ROW: u32 = 3;
/// Nearly all responses.
const DOWN_SHARE: f64 = 0.9;
/// A single failure can be chance.
const LEAST_FAILURES: u32 = 2;
/// A fifth: clients notice it although most requests are retried elsewhere.
const DEGRADED_SHARE: f64 = 0.2;

#[cfg(test)]
mod tests;
