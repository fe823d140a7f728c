//! The record of one accounted model call, in the shape of `GET /generation`.
//!
//! Fields have exact values (microseconds, pico-dollars); serialising converts them into the units of the API: milliseconds, and decimal USD
//! numbers with all their digits. What Tidegate cannot know (such as moderation) is written as `null`, so that clients find all the names that
//! they read. [`Line`] is the same record as a flat line for a data warehouse.

mod json;
mod line;
mod rfc3339;

pub use line::Line;
pub use rfc3339::UnixMillis;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use crate::charge::{Charge, Ending};
use crate::invoice::Itemization;
use crate::money::Money;
use crate::usage::Usage;

/// One generation: what was asked, who served it, how it ended and what it cost.
#[derive(Debug, Clone)]
pub struct Generation {
    /// Our id, `gen-…`.
    pub id: Arc<str>,
    /// The provider's id of the response.
    pub upstream_id: Option<String>,
    /// Groups the generations of one request.
    pub request_id: Arc<str>,
    /// Conversation the client named.
    pub session_id: Option<String>,
    /// When the request arrived, milliseconds of Unix time.
    pub created_ms: u64,
    /// Model that served.
    pub model: Arc<str>,
    /// Display name of the provider that served.
    pub provider_name: Arc<str>,
    /// Name of the endpoint that served.
    pub endpoint: Arc<str>,
    /// Router model that resolved to `model`, if one did.
    pub router: Option<Arc<str>>,
    /// Kind of call.
    pub api_type: ApiType,
    /// API of the client's request, such as `chat` or `responses`; empty if it was not recorded.
    pub api: Cow<'static, str>,
    /// Served as a stream.
    pub streamed: bool,
    /// How it ended.
    pub ending: Ending,
    /// From arrival of the request to the first token, µs; `None` when there was none.
    pub first_token_us: Option<u64>,
    /// Time from sending the attempt that gave the response to its last byte, µs.
    pub generation_us: Option<u64>,
    /// Normalised reason, `stop`, `length`, `tool_calls`, `content_filter` or `error`.
    pub finish_reason: Option<Arc<str>>,
    /// The provider's own reason.
    pub native_finish_reason: Option<String>,
    /// Tokens by the provider's count.
    pub usage: Usage,
    /// `usage` was estimated because the provider never reported it, or a price was.
    pub usage_estimated: bool,
    /// What the response costs, by the list prices of the endpoint that served.
    pub charge: Charge,
    /// The line items of `charge`.
    pub itemization: Itemization,
    /// The fee that the organisation pays in addition.
    pub fee: Money,
    /// What the client is charged: cost and fee, or only the fee if the client's own credential was used.
    pub charged: Money,
    /// What the provider charges at list price.
    pub upstream_cost: Money,
    /// Served with the client's own credential.
    pub is_byok: bool,
    /// Tier that served.
    pub service_tier: Option<String>,
    /// Region the provider served from, if the endpoint names one.
    pub data_region: Option<Arc<str>>,
    /// Region of the edge.
    pub region: Arc<str>,
    /// `Origin` of the request.
    pub origin: Option<String>,
    /// `HTTP-Referer` of the request: the application's identity.
    pub http_referer: Option<String>,
    /// Display name of the application.
    pub app_title: Option<String>,
    /// `User-Agent` of the request.
    pub user_agent: Option<String>,
    /// IP address of the client, if it is known and recorded.
    pub client_address: Option<IpAddr>,
    /// The client's own user id.
    pub external_user: Option<String>,
    /// Preset used.
    pub preset_id: Option<Arc<str>>,
    /// Name of the key, never the key.
    pub key: Arc<str>,
    /// Organisation of the key.
    pub organisation: Option<Arc<str>>,
    /// Workspace of the key.
    pub workspace: Option<Arc<str>>,
    /// Cost tags, in the form of [`crate::tags`].
    pub tags: String,
    /// See [`Facets::credential`](crate::Facets::credential).
    pub credential: Arc<str>,
    /// See [`Facets::requested`](crate::Facets::requested).
    pub requested: String,
    /// See [`Facets::month`](crate::Facets::month).
    pub month: String,
    /// Error type that the client got; empty if there was no error.
    pub error_type: Cow<'static, str>,
    /// Whether the record was restored after a crash, from what the journal had noted while the response was delivered.
    pub recovered: bool,
    /// Every attempt, in order.
    pub attempts: Vec<AttemptRecord>,
    /// The budgets of a trusted end user that have counted it.
    pub end_user_budgets: Vec<crate::BudgetMark>,
}

/// Kind of call.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum ApiType {
    /// Chat or text completion.
    #[default]
    Completions,
    /// Embeddings.
    Embeddings,
    /// Reranking.
    Rerank,
    /// Speech from text.
    Tts,
    /// Text from speech.
    Stt,
    /// Video.
    Video,
    /// Image.
    Image,
}

/// One upstream try.
#[derive(Debug, Clone)]
pub struct AttemptRecord {
    /// 1 for the first.
    pub number: u8,
    /// Display name of the provider.
    pub provider_name: Arc<str>,
    /// Model tried.
    pub model: Arc<str>,
    /// Name of the endpoint.
    pub endpoint: Arc<str>,
    /// HTTP status of the response; `None` when there was none.
    pub status: Option<u16>,
    /// Label of the outcome, from the router's fixed set.
    pub outcome: Cow<'static, str>,
    /// Time from sending the attempt to the head of the response or to the failure, µs.
    pub latency_us: u64,
    /// Tier it was sent to.
    pub service_tier: Option<String>,
    /// The provider's id of the response.
    pub upstream_id: Option<String>,
    /// Sent with the client's own credential.
    pub is_byok: bool,
}

impl Generation {
    /// The application that sent the request, from its attribution headers: its title, otherwise its address, otherwise nothing.
    pub fn app(&self) -> &str {
        self.app_title.as_deref().or(self.http_referer.as_deref()).unwrap_or_default()
    }

    /// The cost tags by name.
    pub fn tags(&self) -> BTreeMap<&str, &str> {
        crate::tags::pairs(&self.tags).collect()
    }
}

impl ApiType {
    /// Every kind.
    pub const ALL: [ApiType; 7] =
        [ApiType::Completions, ApiType::Embeddings, ApiType::Rerank, ApiType::Tts, ApiType::Stt, ApiType::Video, ApiType::Image];

    /// The kind of this name.
    pub fn parse(name: &str) -> Option<ApiType> {
        Self::ALL.into_iter().find(|kind| kind.as_str() == name)
    }

    /// The name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            ApiType::Completions => "completions",
            ApiType::Embeddings => "embeddings",
            ApiType::Rerank => "rerank",
            ApiType::Tts => "tts",
            ApiType::Stt => "stt",
            ApiType::Video => "video",
            ApiType::Image => "image",
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
