//! A provider that is an inference server of the operator.

use std::time::Duration;

use tidegate_edge::config::ServerConfig;
use tidegate_ledger::PriceTable;
use tidegate_wire::{Dialect, ProviderInfo};

use super::endpoint::is_model_slug;
use super::price::Unit;
use super::{Lowering, Place};
use crate::file::Provider;
use crate::file::server::ServerOutput;

impl Lowering<'_> {
    pub(super) fn server(&mut self, provider: &Provider, info: &ProviderInfo, place: Place<'_>) -> Option<ServerConfig> {
        let raw = provider.server.as_ref()?;
        if info.dialect != Dialect::OpenaiChat || provider.identity.is_some() {
            self.error(place, "discovery needs an OpenAI-compatible server without a cloud identity", "write its `endpoints` instead");
        }
        for (index, replica) in raw.replicas.iter().enumerate() {
            self.host_and_port(replica, place.get("replicas").item(index), "write `gpu-1:8000`");
        }
        for (name, slug) in raw.models.0.iter().filter(|(_, slug)| !is_model_slug(slug)) {
            self.error(
                place.get("models").get(name),
                format!("`{slug}` cannot be the slug of a model"),
                "write `author/name` without spaces and `@`",
            );
        }
        for (key, _) in [("context_length", raw.context_length), ("slots", raw.slots)].into_iter().filter(|(_, value)| *value == Some(0)) {
            self.error(place.get(key), "no request would be let through", "use at least 1, or leave it out");
        }
        let prices = raw.prices.as_ref().map(|prices| {
            let [prompt, completion, cache_read] =
                [("prompt", Some(&prices.prompt)), ("completion", Some(&prices.completion)), ("cache_read", prices.cache_read.as_ref())]
                    .map(|(key, value)| self.rate(value, place.get("prices").get(key), Unit::MillionTokens));
            PriceTable {
                prompt: prompt.unwrap_or_default(),
                completion: completion.unwrap_or_default(),
                cache_read,
                ..PriceTable::default()
            }
        });
        Some(ServerConfig {
            replicas: raw.replicas.clone(),
            refresh: raw.refresh.map_or(Duration::from_secs(10), |span| span.0),
            models: raw.models.0.clone(),
            prices: prices.unwrap_or_default(),
            region: raw.region.clone(),
            context_length: raw.context_length.unwrap_or(4_096),
            output: match raw.output {
                ServerOutput::Text => "text",
                ServerOutput::Embeddings => "embeddings",
                ServerOutput::Rerank => "rerank",
            },
            slots: raw.slots,
            queue_length: raw.queue_length.unwrap_or(32),
            queue_timeout: raw.queue_timeout.map_or(Duration::from_secs(5), |span| span.0),
            completions: raw.completions,
            count_tokens: raw.count_tokens,
        })
    }
}
