//! The routing requirements of one request.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::preferences::{Preferences, SortBy};
use crate::{CredentialIndex, EndpointIndex, ModalitySet, ModelIndex, ParameterSet, Timestamp};

/// Everything a plan is made from besides the snapshot and health.
#[derive(Clone, Debug)]
pub struct Intent {
    /// Models in order of preference; the first is the one asked for.
    pub models: SmallVec<ModelIndex, 2>,
    /// Sort asked for by a slug variant such as `:nitro`. An explicit `provider.sort` wins over it.
    pub variant_sort: Option<SortBy>,
    /// The merged `provider` object.
    pub preferences: Arc<Preferences>,
    /// What the request needs of an endpoint.
    pub needs: Needs,
    /// Endpoints that can do only something close to what is asked; other endpoints go first.
    pub only_nearly: SmallVec<EndpointIndex, 4>,
    /// Endpoints that get no such request, each with the field that they reject.
    pub rejecting: SmallVec<(EndpointIndex, &'static str), 1>,
    /// Endpoints whose responses to such requests are known to be poor.
    pub poor: Vec<PoorQuality>,
    /// Endpoints that come after all others.
    pub last_resort: Vec<EndpointIndex>,
    /// An endpoint whose output limit is below the request's may serve it, after those with a higher one. Without this, it may only in
    /// place of a poor one.
    pub lowers_output: bool,
    /// Health learns nothing from its attempts, and they go only to endpoints that are plainly open.
    pub is_unobserved: bool,
    /// The endpoints of this model are asked for a newer one, so their health learns nothing.
    pub stand_in: Option<ModelIndex>,
    /// The conversation it belongs to, if any.
    pub affinity: Option<Affinity>,
    /// `None` for every request of a client.
    pub probe: Option<Probe>,
    /// How to choose when the client does not say.
    pub mode: Mode,
    /// When the client stops waiting.
    pub deadline: Timestamp,
    /// The client has asked for an earlier deadline than the configured one.
    pub is_shortened: bool,
    /// The longest silence of a provider, if the client or the operator has said how long a request may wait.
    pub max_silence: Option<Duration>,
    /// Hash of the workspace; 0 if there is none.
    pub tenant: u64,
    /// Hash of the API key or person.
    pub client: u64,
    /// A hash that a retry of the request has too; 0 if there is none.
    pub fingerprint: u64,
    /// Seed of every random draw of this plan: the same seed with the same inputs gives the same decisions.
    pub seed: u64,
    /// Most attempts over all models; 0 means that the setting holds.
    pub max_attempts: u8,
    /// Which service tiers may serve it.
    pub eligible_tiers: TierChoice,
}

impl Intent {
    /// An intent for one model with nothing special asked.
    pub fn new(model: ModelIndex, deadline: Timestamp, seed: u64) -> Intent {
        Intent {
            models: smallvec::SmallVec::from([model]),
            variant_sort: None,
            preferences: Arc::default(),
            needs: Needs::default(),
            only_nearly: SmallVec::new(),
            rejecting: SmallVec::new(),
            poor: Vec::new(),
            last_resort: Vec::new(),
            lowers_output: false,
            is_unobserved: false,
            stand_in: None,
            affinity: None,
            probe: None,
            mode: Mode::default(),
            deadline,
            is_shortened: false,
            max_silence: None,
            tenant: 0,
            client: 0,
            fingerprint: 0,
            seed,
            max_attempts: 0,
            eligible_tiers: TierChoice::default(),
        }
    }
}

/// What a finding about the quality of an endpoint means for one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PoorQuality {
    /// Which one.
    pub endpoint: EndpointIndex,
    /// Percent of the requests that it gives up to other endpoints of its model.
    pub gives_up: u8,
    /// Its prompt cache misses, so long prompts cost more than its prices suggest.
    pub misses_cache: bool,
}

/// What a request needs of an endpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Needs {
    /// Estimated prompt size.
    pub prompt_tokens: u32,
    /// Expected response size: the smaller of the client's bound and what such calls usually need.
    pub expected_output: u32,
    /// The client's bound on the response.
    pub max_output: Option<u32>,
    /// Parameters present in the request.
    pub parameters: ParameterSet,
    /// Inputs present in the request. Text need not be named.
    pub inputs: ModalitySet,
    /// The response comes at once: the first byte then takes as long as the last token, and is waited for accordingly.
    pub buffered: bool,
    /// How long the model is asked to think.
    pub effort: ReasoningEffort,
    /// The provider runs tools for it, whose effects a second attempt would repeat.
    pub has_server_tools: bool,
    /// A second attempt costs next to nothing, and no thinking explains a long wait: texts to embed, rerank or moderate.
    pub is_cheap: bool,
    /// It is a turn of a conversation, whose later turns read its prompt from the cache.
    pub reuses_prompt: bool,
    /// What a vendor may limit or forbid apart from other requests to the model.
    pub scope: LimitScope,
}

/// A request of the gateway's own to one endpoint, whatever others could serve it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Probe {
    /// Where it goes.
    pub endpoint: EndpointIndex,
    /// With which account. It goes there whatever the endpoint's health is.
    pub credential: CredentialIndex,
    /// Whether it is a canary. Its failure is only a guess, and does not count for uptime.
    pub is_canary: bool,
}

/// The API and service tier of a request. A rejection says nothing about those of another scope.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LimitScope {
    /// The number of the client's API, below 8.
    pub api: u8,
    /// 0 for the standard tier and speed.
    pub tier: u8,
}

impl LimitScope {
    /// The number of that tier.
    pub const FLEX: u8 = 1;
}

/// The reasoning effort of a request, in steps that differ several times in the wait for a first token.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReasoningEffort {
    /// The request leaves it to the model.
    #[default]
    Unset,
    /// Little or none.
    Low,
    /// Seconds.
    Medium,
    /// Up to minutes.
    High,
}

/// The conversation a request belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Affinity {
    /// Hash of account, model and conversation.
    pub key: u64,
    /// Where the conversation was served before, if remembered.
    pub endpoint: Option<EndpointIndex>,
    /// How its endpoint is found.
    pub placement: Placement,
}

/// How the endpoint of a conversation is found, if a prompt cache lowers the price and the strategy shares traffic by price.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// By the hash of the conversation alone. For an edge with peers: they serve some of the turns, so its memory may be out of date.
    Hash,
    /// Where it was served before, or else by its hash.
    MemoryThenHash,
    /// Where it was served before, or else at random. For a request that repeats an earlier one: all its copies have the same hash.
    MemoryThenRandom,
}

/// Routing mode: how an endpoint is chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// Price, success, headroom and speed together.
    #[default]
    Balanced,
    /// Prefers cheap endpoints among those without a recent outage.
    Simple,
    /// Almost always the cheapest.
    Price,
    /// Lowest time to first token.
    Latency,
    /// Highest throughput over a long response.
    Throughput,
    /// The order of this file.
    Order,
    /// The same endpoint for the same conversation.
    Sticky,
    /// By measured quality.
    Exacto,
}

impl Mode {
    /// By name, as configuration spells it.
    pub fn from_name(name: &str) -> Option<Mode> {
        MODES.into_iter().find(|mode| mode.as_str() == name)
    }

    /// The name configuration and metrics use.
    pub const fn as_str(self) -> &'static str {
        match self {
            Mode::Balanced => "balanced",
            Mode::Simple => "simple",
            Mode::Price => "price",
            Mode::Latency => "latency",
            Mode::Throughput => "throughput",
            Mode::Order => "order",
            Mode::Sticky => "sticky",
            Mode::Exacto => "exacto",
        }
    }
}

/// Which service tiers may serve a request (reference section 2.10).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TierChoice {
    /// The default tier only.
    #[default]
    Default,
    /// `service_tier: priority`: priority endpoints first, each group by throughput, then the default tier.
    Priority,
    /// `service_tier: flex`: flex endpoints only, cheapest first and without fallback; the default tier if there are none.
    Flex,
    /// `:nitro`: default and priority together.
    Nitro,
    /// `:floor`: default and flex together.
    Floor,
}

impl TierChoice {
    /// Derives the choice from the request's `service_tier` and the sort variant of its slug. An explicit `default` keeps the variant from
    /// admitting other tiers; unknown or automatic tiers change nothing.
    pub fn resolve(service_tier: Option<&str>, variant_sort: Option<SortBy>) -> TierChoice {
        match (service_tier, variant_sort) {
            (Some("priority" | "fast"), _) => TierChoice::Priority,
            (Some("flex"), _) => TierChoice::Flex,
            (Some("default" | "standard"), _) => TierChoice::Default,
            (_, Some(SortBy::Throughput)) => TierChoice::Nitro,
            (_, Some(SortBy::Price)) => TierChoice::Floor,
            (_, Some(SortBy::Latency | SortBy::Exacto) | None) => TierChoice::Default,
        }
    }
}

const MODES: [Mode; 8] =
    [Mode::Balanced, Mode::Simple, Mode::Price, Mode::Latency, Mode::Throughput, Mode::Order, Mode::Sticky, Mode::Exacto];

/// What to choose by, and whether strictly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Strategy {
    /// What to choose by.
    pub mode: Mode,
    /// Whether always the best one is chosen, as an explicit sort demands, instead of a share of traffic for each.
    pub strict: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_explicit_tier_wins_over_a_variant() {
        assert_eq!(TierChoice::resolve(Some("fast"), Some(SortBy::Price)), TierChoice::Priority);
        assert_eq!(TierChoice::resolve(Some("default"), Some(SortBy::Throughput)), TierChoice::Default);
        assert_eq!(TierChoice::resolve(Some("auto"), Some(SortBy::Throughput)), TierChoice::Nitro);
        assert_eq!(TierChoice::resolve(None, Some(SortBy::Price)), TierChoice::Floor);
        assert_eq!(TierChoice::resolve(None, None), TierChoice::Default);
    }

    #[test]
    fn mode_names_round_trip() {
        for mode in MODES {
            assert_eq!(Mode::from_name(mode.as_str()), Some(mode));
        }
    }
}
