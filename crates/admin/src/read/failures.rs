//! `GET /admin/v1/failures`: the requests that recently failed through no fault of their clients, by cause.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Detour, LimitedRequests, ModelOutcomes, Unusable, WaitingRequests};

/// Whose failures to list. Without a parameter, those of all clients.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FailureQuery {
    /// Only requests of this organisation.
    #[serde(alias = "organization")]
    pub organisation: Option<String>,
    /// Only requests of this workspace.
    pub workspace: Option<String>,
    /// Only requests of the API key with this id.
    pub key: Option<String>,
}

/// Why a request failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FailureCause {
    /// Providers returned errors or could not be reached, or their circuit breakers are open.
    ProviderError,
    /// No provider responded in time.
    Timeout,
    /// The stream broke off after it had begun.
    CutOff,
    /// Providers limit the rate of requests.
    Throttled,
    /// Providers reject the provider credential, or its account has no credit.
    Credential,
    /// The model's endpoints are drained, or the configuration has lost them.
    NoEndpoint,
    /// The quota store does not respond, and the API key fails closed.
    QuotaStore,
    /// The quota store responds, but what an organization with credits has spent is not restored from the usage totals yet.
    SpendUnknown,
    /// The Raft leader has not allocated enough of a global budget to the region.
    GlobalBudget,
    /// The edge cannot check API keys without the control plane.
    ControlPlane,
    /// The edge or the model's endpoints have as many requests as they may.
    Saturated,
    /// A guardrail's service does not respond.
    Guardrail,
    /// The store of responses cannot be read.
    Storage,
    /// The region cannot reach its providers, because of its own network or for an unknown cause.
    Unreachable,
    /// Any other error of the gateway.
    #[serde(other)]
    Other,
}

impl FailureCause {
    /// Each one as JSON has it, in the order of the variants.
    pub const LABELS: [&str; Self::Other as usize + 1] = [
        "provider_error",
        "timeout",
        "cut_off",
        "throttled",
        "credential",
        "no_endpoint",
        "quota_store",
        "spend_unknown",
        "global_budget",
        "control_plane",
        "saturated",
        "guardrail",
        "storage",
        "unreachable",
        "other",
    ];
}

/// Recent failures, from the memory of the edges.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FailureList {
    /// Those of this minute and the one before, the most frequent first.
    pub failures: Vec<Failure>,
    /// The outcomes of each model that was asked for in that time. Empty if the query has a filter.
    #[serde(default)]
    pub models: Vec<ModelOutcomes>,
    /// The requests that still run, and have waited beyond their time.
    #[serde(default)]
    pub waiting: WaitingRequests,
    /// The requests of the keys that are over a rate limit or a budget.
    #[serde(default)]
    pub limited: LimitedRequests,
    /// What is wrong with the processes themselves. Empty if the query has a filter.
    #[serde(default)]
    pub process_problems: Vec<ProcessProblem>,
    /// Up to an hour, oldest first. An edge has no minutes from before its start.
    pub minutes: Vec<Minute>,
    /// The upper bounds of the buckets of each minute's `first_token`. The last bucket has none.
    pub first_token_bounds_ms: Vec<u64>,
    /// The endpoints that are throttled or blocked now.
    pub unusable: Vec<Unusable>,
    /// Up to an hour, oldest first. Empty if the query has a filter.
    pub detours: Vec<Detour>,
    /// The number of edges whose Redis does not respond, or refuses writes.
    pub edges_without_quota_store: u32,
    /// The error with which one of those is refused.
    #[serde(default)]
    pub quota_store_refusal: Option<String>,
    /// By region and the provider's slug, the attempts that have ended in the last 10 seconds. Empty if the query has a filter.
    #[serde(default)]
    pub attempts: BTreeMap<String, BTreeMap<String, u64>>,
    /// The regions whose edges responded.
    #[serde(default)]
    pub redis_by_region: BTreeMap<String, RedisUse>,
    /// The number of edges that responded.
    pub edges: u32,
    /// The same by region.
    pub edges_by_region: BTreeMap<String, u32>,
    /// Edges and control nodes that did not respond.
    pub missing: Vec<String>,
    /// The regions of which no control node responded. The states of their providers do not arrive, even if their edges respond.
    #[serde(default)]
    pub regions_without_nodes: BTreeSet<String>,
}

/// The Redis in which a region counts its limits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RedisUse {
    /// The number of edges that have one.
    pub edges: u32,
    /// Those of them for which it does not respond, or refuses writes.
    pub failing: u32,
}

/// Something that an operator has to repair although requests are served, such as a rejected configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProcessProblem {
    /// The name of the edge; empty if it is standalone.
    pub edge: String,
    /// What is wrong, for people.
    pub message: String,
}

/// Requests that failed in the same way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Failure {
    /// How they failed.
    #[serde(flatten)]
    pub kind: FailureKind,
    /// The number of requests.
    pub requests: u64,
    /// The number of edges that saw them.
    pub edges: u32,
    /// When the last one failed, in Unix milliseconds.
    pub last_ms: u64,
    /// The generation id of the last one.
    pub last_id: String,
    /// Whether at least 5 % of the model's requests failed on one of these edges, counting all clients and causes.
    pub is_frequent: bool,
}

/// What the requests of a [`Failure`] have in common.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
pub struct FailureKind {
    /// Why they failed.
    pub cause: FailureCause,
    /// The region of the edges.
    pub region: String,
    /// The model. Empty if it was not known.
    pub model: String,
    /// The display name of the last provider that was tried. Empty if none was.
    pub provider: String,
    /// The HTTP status of the error. A stream that had begun has it in its last event.
    pub status: u16,
    /// The error type that clients got.
    pub error_type: String,
}

/// The outcomes of one minute.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Minute {
    /// Its start, in Unix milliseconds.
    pub start_ms: u64,
    /// All requests that ended in it. Null if the query has a filter.
    pub requests: Option<u64>,
    /// The number of failed requests by cause.
    pub failed: BTreeMap<FailureCause, u64>,
    /// The number of responses in each bucket of the time from their request's arrival to their first token, or to their end if they were not
    /// streamed. Empty if the query has a filter.
    pub first_token: Vec<u64>,
}

impl FailureList {
    /// The time that `attempts` covers.
    pub const ATTEMPT_SECONDS: u64 = 10;

    /// The number of edges of a region that responded.
    pub fn edges_in(&self, region: &str) -> u32 {
        self.edges_by_region.get(region).copied().unwrap_or(self.edges)
    }

    /// Adds up the lists of several edges.
    pub fn merge(mut lists: Vec<FailureList>) -> FailureList {
        let mut all = FailureList {
            edges: lists.iter().map(|list| list.edges).sum(),
            edges_without_quota_store: lists.iter().map(|list| list.edges_without_quota_store).sum(),
            quota_store_refusal: lists.iter().find_map(|list| list.quota_store_refusal.clone()),
            first_token_bounds_ms: lists.first().map(|list| list.first_token_bounds_ms.clone()).unwrap_or_default(),
            models: ModelOutcomes::merge(lists.iter_mut().flat_map(|list| std::mem::take(&mut list.models)).collect()),
            waiting: WaitingRequests::merge(lists.iter_mut().map(|list| std::mem::take(&mut list.waiting))),
            limited: LimitedRequests::merge(lists.iter_mut().map(|list| std::mem::take(&mut list.limited))),
            process_problems: lists.iter_mut().flat_map(|list| std::mem::take(&mut list.process_problems)).collect(),
            unusable: Unusable::merge(lists.iter_mut().flat_map(|list| std::mem::take(&mut list.unusable))),
            detours: Detour::merge(lists.iter_mut().flat_map(|list| std::mem::take(&mut list.detours)).collect()),
            ..FailureList::default()
        };
        let mut failures = Vec::new();
        let mut minutes = BTreeMap::<u64, Minute>::new();
        for list in lists {
            failures.extend(list.failures);
            list.edges_by_region.into_iter().for_each(|(region, edges)| *all.edges_by_region.entry(region).or_default() += edges);
            for (region, attempts) in list.attempts {
                let sums = all.attempts.entry(region).or_default();
                attempts.into_iter().for_each(|(provider, count)| *sums.entry(provider).or_default() += count);
            }
            for (region, RedisUse { edges, failing }) in list.redis_by_region {
                let sum = all.redis_by_region.entry(region).or_default();
                *sum = RedisUse { edges: sum.edges + edges, failing: sum.failing + failing };
            }
            for Minute { start_ms, requests, failed, first_token } in list.minutes {
                let sum = minutes.entry(start_ms).or_insert_with(|| Minute { start_ms, ..Minute::default() });
                sum.requests = requests.into_iter().chain(sum.requests).reduce(|a, b| a + b);
                sum.first_token.resize(sum.first_token.len().max(first_token.len()), 0);
                sum.first_token.iter_mut().zip(first_token).for_each(|(sum, count)| *sum += count);
                failed.into_iter().for_each(|(cause, count)| *sum.failed.entry(cause).or_default() += count);
            }
        }
        FailureList { failures: Failure::combine(failures), minutes: minutes.into_values().collect(), ..all }
    }
}

impl Failure {
    /// Adds up those of the same kind, and puts the most frequent first.
    pub fn combine(mut failures: Vec<Failure>) -> Vec<Failure> {
        failures.sort_by(|a, b| a.kind.cmp(&b.kind).then(b.last_ms.cmp(&a.last_ms)));
        failures.dedup_by(|older, sum| {
            let is_same = older.kind == sum.kind;
            if is_same {
                sum.requests += older.requests;
                sum.edges += older.edges;
                sum.is_frequent |= older.is_frequent;
            }
            is_same
        });
        failures.sort_by_key(|failure| std::cmp::Reverse(failure.requests));
        failures
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_edge(cause: FailureCause, requests: u64, last_ms: u64) -> FailureList {
        let (region, model, provider, error_type) = Default::default();
        let kind = FailureKind { cause, region, model, provider, status: 503, error_type };
        let failure = Failure { kind, requests, edges: 1, last_ms, last_id: format!("gen-{last_ms}"), is_frequent: requests > 1 };
        let minute = Minute { start_ms: 0, requests: Some(10), failed: [(cause, requests)].into(), first_token: vec![1, 2] };
        FailureList { failures: vec![failure], minutes: vec![minute], edges: 1, ..FailureList::default() }
    }

    #[test]
    fn the_lists_of_edges_add_up_and_keep_the_last_example() {
        use FailureCause::{Throttled, Timeout};
        let all = FailureList::merge(vec![of_edge(Timeout, 2, 5), of_edge(Throttled, 4, 6), of_edge(Throttled, 1, 7)]);
        let rows: Vec<_> =
            all.failures.iter().map(|one| (one.kind.cause, one.requests, one.edges, &*one.last_id, one.is_frequent)).collect();
        assert_eq!(rows, [(Throttled, 5, 2, "gen-7", true), (Timeout, 2, 1, "gen-5", true)]);
        assert_eq!(
            all.minutes,
            [Minute { start_ms: 0, requests: Some(30), failed: [(Timeout, 2), (Throttled, 5)].into(), first_token: vec![3, 6] }]
        );
        assert_eq!(all.edges, 3);
    }

    #[test]
    fn a_cause_of_a_newer_edge_is_another_error() {
        let minute: Minute =
            serde_json::from_str(r#"{"start_ms": 0, "requests": null, "failed": {"newer": 2}, "first_token": []}"#).unwrap();
        assert_eq!(minute.failed, [(FailureCause::Other, 2)].into());
    }
}
