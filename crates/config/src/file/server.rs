//! The operator's own inference servers.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::scalar::{Decimal, Named, Span};

/// An inference server of your own. Each edge discovers its models and replicas.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Server {
    /// `host:port` of each replica. Default: every address of the host in `base_url`, such as the pods of a headless Service.
    pub(crate) replicas: Vec<String>,
    /// How often replicas and models are discovered. Default: `10s`.
    pub(crate) refresh: Option<Span>,
    /// Slugs for the server's model names. Default: `PROVIDER/NAME`. With the slug of a model that others serve too, they get what this server cannot take.
    pub(crate) models: Named<String>,
    /// Prices of discovered models. Default: 0.
    pub(crate) prices: Option<ServerPrices>,
    /// Where it runs, for `data_region`.
    pub(crate) region: Option<String>,
    /// Context length of models for which the server reports none. Default: 4096.
    pub(crate) context_length: Option<u32>,
    /// What its models return, unless the server reports that.
    pub(crate) output: ServerOutput,
    /// Maximum concurrent requests per replica and edge. Default: llama.cpp's slots; no limit for other servers.
    pub(crate) slots: Option<u32>,
    /// Maximum requests that wait for a replica, per edge. A replica with a longer queue of its own is full. Default: 32.
    pub(crate) queue_length: Option<u32>,
    /// Maximum wait for a replica. Default: `5s`.
    pub(crate) queue_timeout: Option<Span>,
    /// Sends `POST /v1/completions` to the server's own, so that no chat template is applied.
    pub(crate) completions: bool,
    /// Sends `POST /v1/messages/count_tokens` to the server, for an exact count.
    pub(crate) count_tokens: bool,
}

/// Prices in USD per million tokens.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ServerPrices {
    /// Price of prompt tokens.
    pub(crate) prompt: Decimal,
    /// Price of completion tokens.
    pub(crate) completion: Decimal,
    /// Price of prompt tokens read from the server's cache. Default: `prompt`.
    pub(crate) cache_read: Option<Decimal>,
}

/// What a model returns.
#[derive(Debug, Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ServerOutput {
    /// Chat responses.
    #[default]
    Text,
    /// Vectors.
    Embeddings,
    /// Ranked texts.
    Rerank,
}
