//! The part of `GET /admin/v1/failures` that is about providers: which cannot be used now, and what avoiding them did.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidegate_routing::ObservedState;

/// The state of an endpoint as people see it: its health, unless the gateway's network or its account is at fault. The worst comes first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ProviderState {
    /// A fault of the whole region keeps requests from it.
    Unreachable,
    /// Hardly any request would succeed.
    Down,
    /// The provider rejects every credential.
    Blocked,
    /// The provider has limited the rate of requests within the last 30 seconds.
    Throttled,
    /// Requests fail more often than they should.
    Degraded,
    /// It responds.
    Up,
    /// No request was sent.
    #[default]
    Unknown,
    /// An operator took it out.
    Drained,
}

/// Endpoints that are throttled, blocked or unreachable in a region.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Unusable {
    /// The slug of the provider.
    pub provider: String,
    /// The region of the edges.
    pub region: String,
    /// Null for all endpoints of the provider.
    pub endpoint: Option<String>,
    /// `throttled`, `blocked` or `unreachable`.
    pub state: ProviderState,
    /// Such as `rate_limited` or `credit_exhausted`.
    pub reason: String,
    /// The number of edges that say so.
    pub edges: u32,
}

/// The requests of one minute and region that a provider has failed, or would have got if it had not been out. Each counts for one provider.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Detour {
    /// The start of the minute, in Unix milliseconds.
    pub start_ms: u64,
    /// The slug of the provider.
    pub provider: String,
    /// The region of the edges.
    pub region: String,
    /// The number of failed attempts by status and outcome, such as `503 overloaded`.
    pub responses: BTreeMap<String, u64>,
    /// Requests that completed after a failed attempt there.
    pub saved: u64,
    /// Requests that completed without an attempt there.
    pub diverted: u64,
    /// Requests that did not complete.
    pub lost: u64,
    /// What the completed requests cost beyond that provider's prices, in pico-dollars. An estimate.
    pub extra_picodollars: u64,
    /// The number of edges that saw any of this.
    pub edges: u32,
}

impl ProviderState {
    /// `unusable` is what edges say of the gateway's account there.
    pub fn of(observed: ObservedState, unusable: Option<ProviderState>) -> Self {
        let own = match observed {
            ObservedState::Drained => return Self::Drained,
            ObservedState::Down => Self::Down,
            ObservedState::Degraded => Self::Degraded,
            ObservedState::Up => Self::Up,
            ObservedState::Unknown => Self::Unknown,
        };
        unusable.map_or(own, |unusable| own.min(unusable))
    }

    /// The name in JSON and metrics.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Unreachable => "unreachable",
            Self::Down => "down",
            Self::Blocked => "blocked",
            Self::Throttled => "throttled",
            Self::Degraded => "degraded",
            Self::Up => "up",
            Self::Unknown => "unknown",
            Self::Drained => "drained",
        }
    }

    /// Whether requests are known to go there, or to be meant to.
    pub fn is_in_use(self) -> bool {
        self <= Self::Up
    }
}

impl Unusable {
    /// The worst state that a list gives to an endpoint.
    pub fn state_of(all: &[Unusable], provider: &str, endpoint: &str, region: &str) -> Option<ProviderState> {
        let is_meant =
            |one: &&Unusable| one.provider == provider && one.region == region && one.endpoint.as_ref().is_none_or(|own| own == endpoint);
        all.iter().filter(is_meant).map(|one| one.state).min()
    }

    pub(super) fn merge(all: impl Iterator<Item = Unusable>) -> Vec<Unusable> {
        let mut edges = BTreeMap::<Unusable, u32>::new();
        all.for_each(|one| *edges.entry(Unusable { edges: 0, ..one }).or_default() += 1);
        edges.into_iter().map(|(one, edges)| Unusable { edges, ..one }).collect()
    }
}

impl Detour {
    /// Adds the counts of another minute or edge, except for `edges`.
    pub fn add(&mut self, other: &Detour) {
        other.responses.iter().for_each(|(response, count)| *self.responses.entry(response.clone()).or_default() += count);
        self.saved += other.saved;
        self.diverted += other.diverted;
        self.lost += other.lost;
        self.extra_picodollars = self.extra_picodollars.saturating_add(other.extra_picodollars);
    }

    pub(super) fn merge(mut all: Vec<Detour>) -> Vec<Detour> {
        all.sort_by(|a, b| (a.start_ms, &a.provider, &a.region).cmp(&(b.start_ms, &b.provider, &b.region)));
        all.dedup_by(|other, sum| {
            let is_same = (other.start_ms, &other.provider, &other.region) == (sum.start_ms, &sum.provider, &sum.region);
            if is_same {
                sum.add(other);
                sum.edges += other.edges;
            }
            is_same
        });
        all
    }
}
