//! The record of a routing decision. It holds indices and numbers but no text, because it is written on the hot path.
//!
//! It holds every input of every choice, so that [`Decision::replay`] can make the choices again.

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::filter::Excluded;
use crate::gate::Gate;
use crate::{AttemptEnd, CredentialIndex, EndpointIndex, MeasuredBy, ModelIndex, ProviderIndex, Strategy, Timestamp};

/// The record of one plan.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Decision {
    /// Revision of the snapshot that the plan was made with.
    pub revision: u64,
    /// Seed of the plan's random draws.
    pub seed: u64,
    /// Models in the order of the intent.
    pub models: SmallVec<ModelIndex, 2>,
    /// How it chose.
    pub strategy: Strategy,
    /// Endpoint that served the conversation before, if the plan prefers to go back to it.
    pub sticky: Option<EndpointIndex>,
    /// Number of output tokens that the costs were calculated for.
    pub expected_output: u32,
    /// Whether the request would lose a prompt cache at another endpoint.
    #[serde(default)]
    pub has_cache_to_lose: bool,
    /// Endpoints that could not serve the request at all.
    pub excluded: SmallVec<Excluded, 4>,
    /// One entry per choice, the last of which may have found nothing.
    pub attempts: SmallVec<Choice, 2>,
    /// The candidates of all choices, one choice after the other; see [`Choice::considered`].
    pub considered: Vec<Considered>,
    /// Why there was no further attempt, if one was asked for.
    pub stopped: Option<Reason>,
}

impl Clone for Decision {
    fn clone(&self) -> Self {
        Self {
            models: self.models.clone(),
            excluded: self.excluded.clone(),
            attempts: self.attempts.clone(),
            considered: self.considered.clone(),
            ..*self
        }
    }

    /// Reuses the memory of `self`, so that keeping only the latest of many decisions allocates nothing.
    fn clone_from(&mut self, source: &Self) {
        let Self { revision, seed, models, strategy, sticky, expected_output, has_cache_to_lose, excluded, attempts, considered, stopped } =
            source;
        self.models.clone_from(models);
        self.excluded.clone_from(excluded);
        self.attempts.clone_from(attempts);
        self.considered.clone_from(considered);
        self.revision = *revision;
        self.seed = *seed;
        self.strategy = *strategy;
        self.sticky = *sticky;
        self.expected_output = *expected_output;
        self.has_cache_to_lose = *has_cache_to_lose;
        self.stopped = *stopped;
    }
}

/// One choice.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Choice {
    /// 1 for the first.
    pub number: u8,
    /// When.
    pub at: Timestamp,
    /// Where its entries in [`Decision::considered`] begin.
    pub first: u16,
    /// How many there are.
    pub count: u16,
    /// The endpoint that had to be used again.
    pub same_endpoint: Option<EndpointIndex>,
    /// Whether a half-open endpoint could be probed: its failure could still have been retried.
    pub may_probe: bool,
    /// Whether it took an endpoint that health puts last.
    pub panicked: bool,
    /// Whether this is a hedge: the attempt before it was still running.
    #[serde(default)]
    pub hedge: bool,
    /// What was chosen and how; nothing if the plan was exhausted.
    pub chosen: Option<Chosen>,
    /// How the attempt ended, once it did.
    pub end: Option<AttemptEnd>,
}

/// The result of a choice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chosen {
    /// Where to.
    pub endpoint: EndpointIndex,
    /// With which account.
    pub credential: CredentialIndex,
    /// By which rule.
    pub pick: Pick,
    /// Whether it was a probe of a half-open endpoint.
    pub probe: bool,
}

/// The rule a choice was made by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Pick {
    /// The strategy.
    Strategy,
    /// The conversation's endpoint.
    Sticky,
    /// The same endpoint again: with another credential, or for its prompt cache.
    OtherCredential,
    /// A half-open endpoint that had to show whether it works again.
    Probe,
    /// A share of traffic for endpoints with too little recent data.
    Exploration,
}

/// One candidate as a choice saw it.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Considered {
    /// Which.
    pub endpoint: EndpointIndex,
    /// Its provider.
    pub provider: ProviderIndex,
    /// Position of its model in [`Decision::models`].
    pub model: u8,
    /// Whether it could be chosen.
    pub gate: Gate,
    /// Lower ranks go first. The rank depends on order lists, model order, tiers and missed performance bounds.
    pub rank: u32,
    /// Expected price of the request, pico-dollars.
    pub price: f64,
    /// The share of successes in the last 30 s; 1 without samples.
    pub success: f32,
    /// Samples in the window.
    pub samples: f32,
    /// Failures in the window.
    pub failures: f32,
    /// Expected time to first token, seconds; absent if never measured.
    pub first_token: Option<f32>,
    /// Its 95th percentile, seconds, once there is enough data.
    pub first_token_p95: Option<f32>,
    /// Output tokens per second; absent if never measured.
    pub speed: Option<f32>,
    /// Requests on their way.
    pub in_flight: u32,
    /// Most requests at once.
    pub limit: u32,
    /// Share of the rate limit that is left.
    pub remaining: f32,
    /// Share of its weight that the endpoint gets while it comes back.
    pub ramp: f32,
    /// Whether its failure score can move traffic.
    #[serde(default)]
    pub degraded: bool,
    /// Percent of its traffic that it gives up because it is slow.
    #[serde(default)]
    pub slow: u8,
    /// How often its weight is halved because it is slower than the model's other endpoints.
    #[serde(default)]
    pub halvings: u8,
    /// The round trip to its host, if that is known.
    #[serde(default)]
    pub round_trip_ms: Option<u16>,
    /// Whether this region prefers its provider.
    #[serde(default)]
    pub preferred: bool,
    /// Calculated by the strategy: whether it gives way to a nearer or a preferred endpoint.
    #[serde(default)]
    pub far: bool,
    /// Whose measurement of its duration the strategy reads.
    #[serde(default)]
    pub measured_by: MeasuredBy,
    /// Its failure score in percent, if that is notable.
    #[serde(default)]
    pub failing: u8,
    /// Whether it is held back because attempts there get no response.
    #[serde(default)]
    pub silent: bool,
    /// Percent of such requests that it gives up because its responses are poor.
    #[serde(default)]
    pub poor: u8,
    /// Whether this request may renew the endpoint's old latency and speed, by which it is sorted.
    #[serde(default)]
    pub stale: bool,
    /// Only in the mode `exacto`.
    #[serde(default)]
    pub quality: Quality,
    /// Hash of conversation and endpoint, if conversations are assigned to endpoints by hash; otherwise 0.
    pub affinity: u64,
    /// Calculated by the strategy: share of traffic relative to the other candidates.
    pub weight: f64,
    /// Calculated by the strategy: expected seconds until the response is complete, corrected for load.
    pub cost: f64,
}

/// What is known of an endpoint's responses. It is only shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Quality {
    /// Output tokens per second.
    pub speed: Option<f32>,
    /// Share of the judged responses with tool calls in which every call was valid.
    pub tools: Option<f32>,
}

impl Choice {
    /// Whether it took an endpoint that is down, paused or blocked, because nothing else was left.
    pub fn is_last_resort(&self, decision: &Decision) -> bool {
        let chosen = self.considered(decision).iter().find(|one| self.chosen.is_some_and(|chosen| chosen.endpoint == one.endpoint));
        chosen.is_some_and(|one| one.gate.is_ejected() || matches!(one.gate, Gate::Blocked { .. }))
    }

    /// What it weighed.
    pub fn considered<'a>(&self, decision: &'a Decision) -> &'a [Considered] {
        let first = usize::from(self.first);
        decision.considered.get(first..first + usize::from(self.count)).unwrap_or_default()
    }
}

/// Why there is no further attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// Every candidate was tried or is ejected.
    Candidates,
    /// The model's retry budget is used up.
    Budget,
    /// The client's deadline has come, or comes too soon for any candidate.
    Deadline,
    /// The request has made all the attempts that it may make.
    Attempts,
    /// Other endpoints remain, but the client allows no fallback.
    FallbacksDisallowed,
    /// Every account that could be used is blocked.
    Blocked {
        /// When the first account may be used again.
        until: Timestamp,
    },
    /// Every endpoint is at its configured concurrency.
    Full,
    /// The last attempt ended the request: it succeeded, was relayed in part, was cancelled, or was the client's fault.
    Ended,
}

impl Reason {
    /// Label from a fixed set, for logs, metrics and headers.
    pub const fn as_str(self) -> &'static str {
        match self {
            Reason::Candidates => "candidates",
            Reason::Budget => "budget",
            Reason::Deadline => "deadline",
            Reason::Attempts => "attempts",
            Reason::FallbacksDisallowed => "fallbacks_disallowed",
            Reason::Blocked { .. } => "blocked",
            Reason::Full => "full",
            Reason::Ended => "ended",
        }
    }
}
