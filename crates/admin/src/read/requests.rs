//! `GET /admin/v1/requests` and `GET /admin/v1/requests/{id}/explain`.

mod order;

use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidegate_routing::Summary;

pub use self::order::{RequestSort, SortOrder, SortValue};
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
    #[serde(alias = "team")]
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
    /// Only requests of the personal keys and tokens of this person, named as in `/people/{id}`. Only on a control node.
    pub person: Option<String>,
    /// Only requests from this IP address.
    pub client_address: Option<IpAddr>,
    /// Only requests that took at least so many milliseconds.
    pub min_duration_ms: Option<u64>,
    /// Also list the gateway's own probes.
    pub probes: bool,
    /// What to sort by: `time` by default.
    pub sort: RequestSort,
    /// `desc` by default, which lists the newest or the slowest first.
    pub order: SortOrder,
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
            && self.client_address.is_none_or(|address| request.client_address == Some(address))
            && request.duration_ms >= self.min_duration_ms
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
#[serde(default)]
#[schemars(!default)]
pub struct RequestList {
    /// In the order that was asked for. Equal ones are sorted by id, which is the order of arrival.
    pub requests: Vec<RequestSummary>,
    /// Pass it as `cursor`, with the same `sort` and `order`, for the next page. Null on the last page.
    pub next_cursor: Option<String>,
    /// When the oldest request arrived that is still stored, in Unix milliseconds.
    pub oldest_ms: Option<u64>,
    /// Before this time, requests that the filters may match were deleted for lack of space. Null if none of the last 7 days were.
    pub whole_since_ms: Option<u64>,
    /// Whether more requests arrived within the time asked for than the list takes, so that it has only a sample of them.
    pub sampled: bool,
    /// About how many requests were omitted for that reason, of all clients.
    pub omitted: u64,
    /// Control nodes and edges that did not respond. The list lacks the requests that such a node stores, and the newest of such an edge.
    pub missing: Vec<String>,
}

impl RequestList {
    /// Merges the pages that several control nodes have for a query, so that paging skips no request and repeats none.
    pub fn merge(pages: Vec<RequestList>, query: &RequestQuery) -> RequestList {
        let mut all = RequestList::default();
        let mut has_more = false;
        for page in pages {
            has_more |= page.next_cursor.is_some();
            all.requests.extend(page.requests);
            all.oldest_ms = all.oldest_ms.into_iter().chain(page.oldest_ms).min();
            all.whole_since_ms = all.whole_since_ms.max(page.whole_since_ms);
            all.sampled |= page.sampled;
            all.omitted += page.omitted;
            all.missing.extend(page.missing);
        }
        all.requests.sort_by_cached_key(|request| (query.sort.value_of(request), request.id.clone()));
        if query.order == SortOrder::Desc {
            all.requests.reverse();
        }
        // An edge that has moved to another control node may have sent a request to both.
        all.requests.dedup_by(|a, b| a.id == b.id);
        if has_more || all.requests.len() > query.page_size() {
            all.requests.truncate(query.page_size());
            all.next_cursor = all.requests.last().map(|request| query.sort.cursor_after(request));
        }
        all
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
    /// From its arrival to its end.
    #[serde(default)]
    pub duration_ms: Option<u64>,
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

/// The times of one call to a provider, in milliseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AttemptTimes {
    /// 1 for the first.
    pub attempt: u32,
    /// From the arrival of the request until it was sent.
    pub sent_ms: f64,
    /// From then until it ended.
    pub duration_ms: f64,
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
    /// Only on routes that need authentication. A provider's message is kept only for the last 1,000 failed requests of an edge.
    #[serde(default)]
    pub error: Option<RequestError>,
    /// When each attempt was sent and how long it took. Empty for a request that an edge before 0.7 has served.
    pub attempt_times: Vec<AttemptTimes>,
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
    /// The `text` of a request that its edge no longer has in memory.
    pub const FROM_LIST: &str = "This request is from the stored list. Its routing decision was only in memory, for `generations.ttl`.\n";
}
