//! The states that are reported of an endpoint. `tidegate_health::record` decides them, and routing reads which endpoints are down.

use serde::{Deserialize, Serialize};

/// The state of an endpoint, seen from one region.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ObservedState {
    /// It responds.
    Up,
    /// So many attempts fail or hang that routing leaves it.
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

/// The [state](ObservedState) in the words of the API's field `verdict`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RegionVerdict {
    /// Neither of the others.
    #[default]
    Healthy,
    /// It is degraded.
    Degraded,
    /// A trial is due. Only an edge says so.
    Probing,
    /// It is down.
    Ejected,
}

impl RegionVerdict {
    /// Label from a fixed set, for tables and JSON.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            RegionVerdict::Healthy => "healthy",
            RegionVerdict::Degraded => "degraded",
            RegionVerdict::Probing => "probing",
            RegionVerdict::Ejected => "ejected",
        }
    }
}

impl From<ObservedState> for RegionVerdict {
    fn from(state: ObservedState) -> Self {
        match state {
            ObservedState::Down => Self::Ejected,
            ObservedState::Degraded => Self::Degraded,
            ObservedState::Up | ObservedState::Drained | ObservedState::Unknown => Self::Healthy,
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

/// Whose fault an outage is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OutageCause {
    /// Only this is its downtime.
    #[default]
    Provider,
    /// No provider can be reached, and no other region tells why.
    Unknown,
    /// The region's proxy, its resolver, or its way to the providers.
    OurNetwork,
}

impl OutageCause {
    /// Label from a fixed set, for people and metrics.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Provider => "provider",
            Self::Unknown => "unknown",
            Self::OurNetwork => "our_network",
        }
    }
}

/// The state of an endpoint in one second, with what is known about it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// What it is.
    pub state: ObservedState,
    /// Why it is not simply up.
    pub reason: Option<StateReason>,
    /// Of its outage. Our own network hides its state, which is then unknown.
    pub cause: OutageCause,
    /// While it is down: when the first attempt met the outage, in Unix seconds.
    pub down_since: Option<u64>,
    /// It is down, and probes will show when it works again.
    pub is_probed: bool,
    /// It is down in another region, and has not served lately in this one.
    pub is_down_elsewhere: bool,
}

impl Status {
    /// Whether hardly any request would succeed, whoever is at fault.
    #[must_use]
    pub fn is_out(&self) -> bool {
        self.state == ObservedState::Down || (self.state == ObservedState::Unknown && self.cause == OutageCause::OurNetwork)
    }

    /// The same in the words of the API.
    #[must_use]
    pub fn verdict(&self) -> RegionVerdict {
        if self.is_out() { RegionVerdict::Ejected } else { self.state.into() }
    }
}

/// Windows of time for which uptime and success are stated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UptimeWindow {
    /// Five minutes.
    FiveMinutes,
    /// Thirty minutes.
    HalfHour,
    /// 24 hours.
    Day,
    /// 30 days.
    Month,
}

impl UptimeWindow {
    /// Every window, shortest first.
    pub const ALL: [UptimeWindow; 4] = [UptimeWindow::FiveMinutes, UptimeWindow::HalfHour, UptimeWindow::Day, UptimeWindow::Month];

    /// Label from a fixed set, for metrics.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            UptimeWindow::FiveMinutes => "5m",
            UptimeWindow::HalfHour => "30m",
            UptimeWindow::Day => "1d",
            UptimeWindow::Month => "30d",
        }
    }
}
