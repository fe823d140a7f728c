//! `GET /admin/v1/requests` and `GET /admin/v1/requests/{id}/explain`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidegate_ledger::Generation;

/// Which requests to list.
#[derive(Debug, Deserialize, JsonSchema)]
pub struct RequestQuery {
    /// Only requests of this key, as `key` shows it.
    key: Option<String>,
    /// Only requests that this model served.
    model: Option<String>,
    /// The page size: 100 by default, from 1 to 1,000.
    limit: Option<u64>,
    /// `next_cursor` of the previous page.
    pub cursor: Option<u64>,
}

impl RequestQuery {
    /// The most requests on a page.
    pub fn page_size(&self) -> usize {
        self.limit.unwrap_or(100).clamp(1, 1_000) as usize
    }

    /// Whether a request passes the filters.
    pub fn matches(&self, record: &Generation) -> bool {
        self.key.as_deref().is_none_or(|key| *key == *record.key) && self.model.as_deref().is_none_or(|model| *model == *record.model)
    }
}

/// A page of finished requests.
#[derive(Debug, Serialize, JsonSchema)]
pub struct RequestList {
    /// Sorted by arrival, newest first.
    pub requests: Vec<RequestSummary>,
    /// Pass it as `cursor` for older requests. Null on the last page; a page before that may be short or empty.
    pub next_cursor: Option<u64>,
}

/// A finished request, without its content.
#[derive(Debug, Serialize, JsonSchema)]
pub struct RequestSummary {
    /// The generation id.
    id: String,
    /// When the request arrived, in Unix milliseconds.
    pub created_ms: u64,
    model: String,
    endpoint: String,
    /// The name or id of the API key.
    key: String,
    organisation: Option<String>,
    workspace: Option<String>,
    streamed: bool,
    /// `completed`, `failed`, `cancelled` or `cut`.
    ending: &'static str,
    /// The error type that the client got.
    error_type: Option<String>,
    attempts: usize,
    first_token_ms: Option<f64>,
    prompt_tokens: u64,
    completion_tokens: u64,
    /// An exact decimal.
    charged_usd: String,
}

impl From<&Generation> for RequestSummary {
    fn from(record: &Generation) -> Self {
        RequestSummary {
            id: record.id.to_string(),
            created_ms: record.created_ms,
            model: record.model.to_string(),
            endpoint: record.endpoint.to_string(),
            key: record.key.to_string(),
            organisation: record.organisation.as_deref().map(str::to_owned),
            workspace: record.workspace.as_deref().map(str::to_owned),
            streamed: record.streamed,
            ending: record.ending.as_str(),
            error_type: (!record.error_type.is_empty()).then(|| record.error_type.to_string()),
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

/// How a request was routed.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Explanation {
    /// The record, as `GET /v1/generation` shows it.
    pub generation: Value,
    /// The decision as `tidegate explain` prints it.
    pub text: String,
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
