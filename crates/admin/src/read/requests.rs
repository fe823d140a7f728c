//! `GET /admin/v1/requests` and `GET /admin/v1/requests/{id}/explain`.

use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidegate_ledger::{Generation, RESPONSE_CACHE};
use tidegate_routing::Summary;

use super::FailureCause;
use crate::api::or_default;

/// Which requests to list.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RequestQuery {
    /// Only requests of the key with this id.
    pub key: Option<String>,
    /// Only requests of any of these keys. Not available as a query parameter.
    #[schemars(skip)]
    pub keys: Option<Vec<String>>,
    /// Only requests of this organisation.
    #[serde(alias = "organization")]
    pub organisation: Option<String>,
    /// Only requests of this workspace.
    pub workspace: Option<String>,
    /// Only requests for this model.
    pub model: Option<String>,
    /// Only requests with an attempt at the provider with this display name.
    pub provider: Option<String>,
    /// Only requests to edges of this region.
    pub region: Option<String>,
    /// Only requests that ended like this.
    pub outcome: Option<RequestOutcome>,
    /// Only requests of applications whose name contains this text, in any case.
    pub app: Option<String>,
    /// Only requests of this kind.
    pub kind: Option<RequestKind>,
    /// Only requests with this `user`, or of any of `user_keys`.
    pub user: Option<String>,
    /// The keys and token ids of that user. Not available as a query parameter.
    #[schemars(skip)]
    pub user_keys: Vec<String>,
    /// Only requests that arrived at this time or later, in Unix milliseconds.
    pub since_ms: Option<u64>,
    /// Only requests that arrived before this time, in Unix milliseconds.
    pub until_ms: Option<u64>,
    /// The page size: 100 by default, from 1 to 1,000.
    pub limit: Option<u64>,
    /// `next_cursor` of the previous page.
    pub cursor: Option<String>,
}

/// What a request asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum RequestKind {
    /// A response of a language model, in any API.
    Chat,
    /// Embeddings.
    Embeddings,
    /// Reranking.
    Rerank,
    /// An image.
    Image,
    /// Speech or a transcript.
    Audio,
    /// Moderation.
    Moderation,
    /// A call of an MCP server.
    Mcp,
}

impl RequestKind {
    /// Every kind, with its name in a query.
    pub const ALL: [(RequestKind, &'static str); 7] = [
        (Self::Chat, "chat"),
        (Self::Embeddings, "embeddings"),
        (Self::Rerank, "rerank"),
        (Self::Image, "image"),
        (Self::Audio, "audio"),
        (Self::Moderation, "moderation"),
        (Self::Mcp, "mcp"),
    ];

    /// The kind of a request with this `api` and `api_type` in its record.
    pub fn of(api: &str, api_type: &str) -> Self {
        match (api, api_type) {
            ("mcp", _) => Self::Mcp,
            _ if api.starts_with("moderation") => Self::Moderation,
            (_, "embeddings") => Self::Embeddings,
            (_, "rerank") => Self::Rerank,
            (_, "image" | "video") => Self::Image,
            (_, "tts" | "stt") => Self::Audio,
            _ => Self::Chat,
        }
    }
}

/// Asks an edge for its newest failed requests.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct FailedQuery {
    /// Only those that have failed within this time.
    pub within_ms: u64,
    /// At most so many.
    pub limit: usize,
}

/// A filter for how a request ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "Outcome")]
pub enum RequestOutcome {
    /// The client got its whole response.
    Completed,
    /// It had more than one attempt, however it ended.
    Retried,
    /// No provider gave a response.
    Failed,
    /// The stream broke off.
    Cut,
    /// The client left.
    Cancelled,
    /// The gateway rejected it before any attempt.
    Rejected,
    /// It counts against availability, or a provider has throttled it.
    Unserved,
    /// The response cache has served it.
    Cached,
    /// A guardrail has found something in it or in its response.
    Flagged,
}

impl RequestOutcome {
    /// Every outcome.
    pub const ALL: [RequestOutcome; 9] = [
        Self::Completed,
        Self::Retried,
        Self::Failed,
        Self::Cut,
        Self::Cancelled,
        Self::Rejected,
        Self::Unserved,
        Self::Cached,
        Self::Flagged,
    ];

    /// The name in a query. All but `retried` and the last three are also values of [`RequestSummary::ending`].
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Completed => "completed",
            Self::Retried => "retried",
            Self::Failed => "failed",
            Self::Cut => "cut",
            Self::Cancelled => "cancelled",
            Self::Rejected => "rejected",
            Self::Unserved => "unserved",
            Self::Cached => "cached",
            Self::Flagged => "flagged",
        }
    }
}

impl RequestQuery {
    /// The most requests on a page.
    pub fn page_size(&self) -> usize {
        self.limit.unwrap_or(100).clamp(1, 1_000) as usize
    }

    /// Whether a request passes the filters.
    pub fn matches(&self, request: &RequestSummary) -> bool {
        let is = |wanted: &Option<String>, value: Option<&String>| wanted.is_none() || wanted.as_ref() == value;
        is(&self.key, Some(&request.key))
            && self.keys.as_ref().is_none_or(|keys| keys.contains(&request.key))
            && is(&self.organisation, request.organisation.as_ref())
            && is(&self.workspace, request.workspace.as_ref())
            && is(&self.model, Some(&request.model))
            && is(&self.region, Some(&request.region))
            && self.provider.as_ref().is_none_or(|provider| request.providers.contains(provider))
            && self.app.as_ref().is_none_or(|app| request.app.to_lowercase().contains(&app.to_lowercase()))
            && self.kind.is_none_or(|kind| request.kind == Some(kind))
            && (is(&self.user, request.user.as_ref()) || self.user_keys.contains(&request.key))
            && (self.since_ms.unwrap_or(0)..self.until_ms.unwrap_or(u64::MAX)).contains(&request.created_ms)
            && self.outcome.is_none_or(|outcome| match outcome {
                RequestOutcome::Unserved => request.cause.is_some(),
                RequestOutcome::Cached => request.cached,
                RequestOutcome::Flagged => !request.guardrail_actions.is_empty(),
                RequestOutcome::Retried => request.attempts > 1,
                _ => request.ending == outcome.as_str(),
            })
    }
}

/// A page of finished requests.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RequestList {
    /// Sorted by id, which is the order of arrival, newest first.
    pub requests: Vec<RequestSummary>,
    /// Pass it as `cursor` for older requests. Null on the last page; a page before that may be short or empty.
    pub next_cursor: Option<String>,
    /// When the oldest request arrived that an edge still has, in Unix milliseconds.
    pub oldest_ms: Option<u64>,
    /// Edges and control nodes that did not respond. Their requests are not in the list.
    pub missing: Vec<String>,
}

impl RequestList {
    /// Merges the pages of several edges into one of at most `size` requests, so that paging skips none and repeats none.
    pub fn merge(pages: Vec<RequestList>, size: usize) -> RequestList {
        // Below the highest cursor, some edge has requests that are not in its page.
        let mut next_cursor = pages.iter().filter_map(|page| page.next_cursor.clone()).max();
        let oldest_ms = pages.iter().filter_map(|page| page.oldest_ms).min();
        let is_complete = |request: &RequestSummary| next_cursor.as_ref().is_none_or(|cursor| request.id >= *cursor);
        let mut requests: Vec<RequestSummary> = pages.into_iter().flat_map(|page| page.requests).filter(is_complete).collect();
        requests.sort_by(|a, b| b.id.cmp(&a.id));
        // An edge that has just moved to another control node may respond through both.
        requests.dedup_by(|a, b| a.id == b.id);
        if requests.len() > size {
            requests.truncate(size);
            next_cursor = requests.last().map(|request| request.id.clone());
        }
        RequestList { requests, next_cursor, oldest_ms, missing: Vec::new() }
    }
}

/// A finished request, without its content.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct RequestSummary {
    /// The generation id.
    pub id: String,
    /// When the request arrived, in Unix milliseconds.
    pub created_ms: u64,
    /// The region of the edge.
    pub region: String,
    /// The model that served. Of a rejected request: the name that the client sent, or empty if it was not read.
    pub model: String,
    /// The endpoint of the last attempt.
    pub endpoint: String,
    /// The display name of the provider of each attempt.
    pub providers: Vec<String>,
    /// The id of the API key; empty if the request had no valid one.
    pub key: String,
    /// The key's organisation.
    pub organisation: Option<String>,
    /// The key's workspace.
    pub workspace: Option<String>,
    /// The application, as the client names it. At most 200 characters.
    pub app: String,
    /// What it asks for.
    #[serde(default, deserialize_with = "or_default")]
    pub kind: Option<RequestKind>,
    /// The end user, as the client names them. At most 200 characters.
    #[serde(default)]
    pub user: Option<String>,
    /// The IP address of the client, if it is known and recorded.
    #[serde(default)]
    pub client_address: Option<IpAddr>,
    /// Whether the response cache has served it.
    #[serde(default)]
    pub cached: bool,
    /// What guardrails did about their findings: `report`, `mask` or `block`.
    #[serde(default)]
    pub guardrail_actions: Vec<String>,
    /// Why it failed, unless its client has caused that.
    #[serde(default, deserialize_with = "or_default")]
    pub cause: Option<FailureCause>,
    /// Whether the response was a stream.
    pub streamed: bool,
    /// `completed`, `failed`, `cancelled`, `cut` or `rejected`.
    pub ending: String,
    /// The error type that the client got.
    pub error_type: Option<String>,
    /// The HTTP status of a rejected request.
    pub status: Option<u16>,
    /// The number of calls to providers.
    pub attempts: usize,
    /// The time to the first token.
    pub first_token_ms: Option<f64>,
    /// Cached tokens included.
    pub prompt_tokens: u64,
    /// Reasoning tokens included.
    pub completion_tokens: u64,
    /// An exact decimal.
    pub charged_usd: String,
}

impl RequestSummary {
    /// When the request with this id arrived, in Unix milliseconds.
    pub fn arrival_ms(id: &str) -> Option<u64> {
        Some(id.strip_prefix("gen-")?.parse::<ulid::Ulid>().ok()?.timestamp_ms())
    }

    /// Cuts text that a client chose to the length that a summary keeps.
    pub fn shortened(text: &str) -> String {
        text.chars().take(200).collect()
    }
}

impl From<&Generation> for RequestSummary {
    fn from(record: &Generation) -> Self {
        RequestSummary {
            id: record.id.to_string(),
            created_ms: record.created_ms,
            region: record.region.to_string(),
            model: record.model.to_string(),
            endpoint: record.endpoint.to_string(),
            providers: record.attempts.iter().map(|attempt| attempt.provider_name.to_string()).collect(),
            key: record.key.to_string(),
            organisation: record.organisation.as_deref().map(str::to_owned),
            workspace: record.workspace.as_deref().map(str::to_owned),
            app: Self::shortened(record.app()),
            kind: Some(RequestKind::of(&record.api, record.api_type.as_str())),
            user: record.external_user.as_deref().map(Self::shortened),
            client_address: record.client_address,
            cached: &*record.provider_name == RESPONSE_CACHE,
            guardrail_actions: Vec::new(),
            cause: None,
            streamed: record.streamed,
            ending: record.ending.as_str().to_owned(),
            error_type: (!record.error_type.is_empty()).then(|| record.error_type.to_string()),
            status: None,
            attempts: record.attempts.len(),
            first_token_ms: record.first_token_us.map(|micros| micros as f64 / 1e3),
            prompt_tokens: record.usage.prompt_tokens,
            completion_tokens: record.usage.completion_tokens,
            charged_usd: record.charged.to_string(),
        }
    }
}

/// Names a request in a path.
#[derive(Debug, Deserialize, JsonSchema)]
pub struct RequestId {
    /// The generation id, `gen-…`.
    pub id: String,
}

/// What was said about a failed request. Each text has at most 500 bytes, in which secrets and personal data are masked.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RequestError {
    /// The message that the client got. Null if it is not kept: a provider has written it, so it may quote the prompt.
    pub message: Option<String>,
    /// What the provider said, or what happened to the connection, if the client was not told that.
    pub provider_message: Option<String>,
}

/// How a request was routed, or why it was rejected.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Explanation {
    /// The request, as the list shows it.
    pub request: RequestSummary,
    /// The record, as `GET /v1/generation` shows it. Null for a rejected request.
    pub generation: Value,
    /// The decision as `tidegate explain` prints it, or the error message of a rejected request.
    pub text: String,
    /// The decision in `text`, a few sentences, and `candidates`, a table. Null if the gateway responded without routing.
    #[serde(default, deserialize_with = "or_default")]
    #[schemars(with = "Option<Value>")]
    pub summary: Option<Summary>,
    /// Only for one of the edge's last 1,000 failed requests, and only on routes that need authentication.
    #[serde(default)]
    pub error: Option<RequestError>,
    /// What guardrails, the response cache and other policies did.
    #[serde(default)]
    pub policies: Vec<String>,
    /// The decision, with the names of endpoints. Null if the gateway responded without routing.
    pub decision: Option<Value>,
    /// The decision as the router recorded it.
    pub record: Value,
    /// The routing settings that applied.
    pub settings: Value,
    /// Whether replaying the decision gives the same result.
    pub reproducible: Option<bool>,
    /// The revision of the configuration that applied.
    pub snapshot_revision: u64,
}

impl Explanation {
    /// The `text` of a request that only a journal has.
    pub const FROM_JOURNAL: &str = "This request is from the journal. Its routing decision was only in memory, for `generations.ttl`.\n";
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What an edge with these requests responds.
    fn page(ids: &[u32], cursor: Option<&str>, size: usize) -> RequestList {
        let older = ids.iter().rev().map(|id| format!("gen-{id:04}")).filter(|id| cursor.is_none_or(|cursor| id.as_str() < cursor));
        let mut requests: Vec<_> = older.map(|id| RequestSummary { id, ..RequestSummary::default() }).collect();
        let next_cursor = (requests.len() > size).then(|| requests[size - 1].id.clone());
        requests.truncate(size);
        RequestList { requests, next_cursor, ..RequestList::default() }
    }

    #[test]
    fn paging_over_unevenly_loaded_edges_lists_every_request_once() {
        let busy: Vec<u32> = (0..300).filter(|id| id % 10 > 1).collect();
        let edges = [busy, (0..300).step_by(10).collect(), (1..100).step_by(10).collect(), Vec::new()];
        let mut expected: Vec<String> = edges.iter().flatten().map(|id| format!("gen-{id:04}")).collect();
        expected.sort_by(|a, b| b.cmp(a));
        for (per_edge, size) in [(1, 7), (5, 7), (7, 7), (50, 3), (1_000, 1_000)] {
            let mut listed = Vec::new();
            let mut cursor = None;
            for _ in 0..expected.len() {
                let merged = RequestList::merge(edges.iter().map(|ids| page(ids, cursor.as_deref(), per_edge)).collect(), size);
                assert!(merged.requests.len() <= size);
                listed.extend(merged.requests.into_iter().map(|request| request.id));
                cursor = merged.next_cursor;
                if cursor.is_none() {
                    break;
                }
            }
            assert_eq!(listed, expected, "{per_edge} per edge, {size} per page");
        }
    }
}
