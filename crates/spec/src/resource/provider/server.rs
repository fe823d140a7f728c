//! A provider that is an inference server of the operator.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;
use tidegate_ledger::{PriceTable, Rate};

use crate::document::Place;
use crate::resource::price::PerMillion;
use crate::validator::{Validator, is_model_slug};
use crate::value::{As, Convert, Named};

/// An inference server of your own. Each edge discovers its models and replicas.
#[derive(Debug, Clone, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Server")]
pub struct ServerConfig {
    /// `host:port` of each replica. Default: every address of the host in `base_url`, such as the pods of a headless Service.
    pub replicas: Vec<String>,
    /// How often replicas and models are discovered.
    #[default(Duration::from_secs(10))]
    pub refresh: Duration,
    /// Serves only the models that `endpoints` and `models` name, and no others that the server lists.
    pub only_configured: bool,
    /// Slugs for the server's model names. Default: `PROVIDER/NAME`. With the slug of a model that others serve too, they get what this server cannot take.
    #[serde(with = "As::<Named<String>>")]
    pub models: Vec<(String, String)>,
    /// Prices of discovered models. Default: 0.
    #[serde(with = "As::<ServerPrices>")]
    pub prices: PriceTable,
    /// Where it runs, for `data_region`.
    pub region: Option<String>,
    /// Context length of models for which the server reports none.
    #[default(4_096)]
    pub context_length: u32,
    /// What its models return, unless the server reports that.
    pub output: ServerOutput,
    /// Maximum concurrent requests per replica and edge. Default: llama.cpp's slots; no limit for other servers.
    pub slots: Option<u32>,
    /// Maximum requests that wait for a replica, per edge. A replica with a longer queue of its own is full.
    #[default(32)]
    pub queue_length: u32,
    /// Maximum wait for a replica.
    #[default(Duration::from_secs(5))]
    pub queue_timeout: Duration,
    /// Sends `POST /v1/completions` to the server's own, so that no chat template is applied.
    pub completions: bool,
    /// Sends `POST /v1/messages/count_tokens` to the server, for an exact count.
    pub count_tokens: bool,
}

/// What a model returns.
#[derive(Debug, Clone, Copy, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ServerOutput {
    /// Chat responses.
    #[default]
    Text,
    /// Vectors.
    Embeddings,
    /// Ranked texts.
    Rerank,
}

impl ServerOutput {
    /// The name of the output modality.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Embeddings => "embeddings",
            Self::Rerank => "rerank",
        }
    }
}

/// Prices in USD per million tokens.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ServerPrices {
    /// US dollars per million prompt tokens.
    #[serde(with = "As::<PerMillion>")]
    prompt: Rate,
    /// US dollars per million completion tokens.
    #[serde(with = "As::<PerMillion>")]
    completion: Rate,
    /// US dollars per million prompt tokens read from the server's cache. Default: `prompt`.
    #[serde(default, with = "As::<Option<PerMillion>>")]
    cache_read: Option<Rate>,
}

impl Convert<PriceTable> for ServerPrices {
    fn convert(self) -> Result<PriceTable, String> {
        let Self { prompt, completion, cache_read } = self;
        Ok(PriceTable { prompt, completion, cache_read, ..PriceTable::default() })
    }
}

impl Validator<'_> {
    pub(super) fn server(&mut self, raw: &ServerConfig, place: Place<'_>) {
        self.low_prices(&raw.prices, place.get("prices"));
        for (index, replica) in raw.replicas.iter().enumerate() {
            self.host_and_port(replica, place.get("replicas").item(index), "write `gpu-1:8000`");
        }
        for (name, slug) in raw.models.iter().filter(|(_, slug)| !is_model_slug(slug)) {
            self.error(
                place.get("models").get(name),
                format!("`{slug}` cannot be the slug of a model"),
                "write `author/name` without spaces and `@`",
            );
        }
        for (key, _) in
            [("context_length", Some(raw.context_length)), ("slots", raw.slots)].into_iter().filter(|(_, value)| *value == Some(0))
        {
            self.error(place.get(key), "no request would be let through", "use at least 1, or leave it out");
        }
    }
}
