//! Tests each request feature on every model of the shipped catalog, with simulated providers that are as strict as the real ones.
//!
//! `cargo matrix` runs all cases and prints a table. This test runs one case of each kind.

mod prompt_cache;
mod vendors;

use std::collections::BTreeSet;

use serde_json::json;
use tidegate_testkit::TestClient;
use tidegate_testkit::matrix::{CatalogEndpoint, Cell, CellOutcome, Charge, Feature, Fleet, Table, asks};

use super::{Edge, KEY_VARIABLE};

/// Strict providers and an edge over them.
struct Stage {
    _directory: tempfile::TempDir,
    _edge: Edge,
    client: TestClient,
    fleet: Fleet,
}

impl Stage {
    fn set() -> Self {
        let providers = tidegate_catalog::reviewed().map(|(provider, _)| provider);
        Self::with(providers.chain(["openrouter"]))
    }

    fn with(providers: impl Iterator<Item = &'static str>) -> Self {
        let fleet = Fleet::start(providers.map(str::to_owned).collect::<BTreeSet<String>>());
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tidegate.yaml");
        std::fs::write(&path, fleet.configuration(KEY_VARIABLE)).unwrap();
        let edge = Edge::start(&path);
        Self { client: TestClient::new(edge.listener), _directory: directory, _edge: edge, fleet }
    }

    /// The reviewed endpoints: the simulator has rates for few of the generated ones.
    async fn served(&self, output: &str) -> Vec<CatalogEndpoint> {
        let slugs = tidegate_catalog::reviewed().map(|(_, model)| model).collect();
        let mut served = self.fleet.served(&self.client, slugs, output).await;
        served
            .retain(|one| one.provider == "openrouter" || tidegate_catalog::reviewed().any(|known| known == (&*one.provider, &*one.model)));
        served
    }

    async fn cell(&self, served: &CatalogEndpoint, ask: &Feature, stream: bool) -> Cell {
        Cell::fill(&self.client, &self.fleet, served, ask, stream).await
    }
}

#[tokio::test]
async fn one_case_of_each_kind() {
    let stage = Stage::set();
    let asks = asks();
    for (provider, model, name, wanted) in [
        ("openai", "openai/gpt-4.1", "tools", CellOutcome::Served),
        ("anthropic", "anthropic/claude-haiku-4.5", "tools", CellOutcome::Served),
        ("google-ai-studio", "google/gemini-3.8-flash", "text", CellOutcome::Served),
        ("anthropic", "anthropic/claude-haiku-4.5", "audio", CellOutcome::Rejected),
        ("anthropic", "anthropic/claude-haiku-4.5", "inference in the US", CellOutcome::PassedOn),
        ("groq", "qwen/qwen3.8-27b", "effort high", CellOutcome::Served),
        ("nebius", "z-ai/glm-5.3", "text", CellOutcome::Unknown),
    ] {
        let ask = asks.iter().find(|ask| ask.name == name).unwrap();
        for stream in [false, true] {
            let cell = stage.cell(&CatalogEndpoint::new(provider, model), ask, stream).await;
            assert_eq!((&cell.outcome, &cell.difference), (&wanted, &None), "{cell:?}");
        }
    }
}

#[tokio::test]
async fn one_case_of_each_kind_of_charge() {
    let stage = Stage::set();
    let asks = asks();
    let mut table = Table::default();
    for (provider, model, name, billed) in [
        ("openai", "openai/gpt-5.4", "priority tier", "priority"),
        ("openai", "openai/gpt-6-astra", "ultrafast tier", "ultrafast"),
        ("openai", "openai/gpt-6-astra", "priority tier by Responses, downgraded", "downgraded"),
        ("openai", "openai/gpt-6-luna", "a conversation, twice, flex tier", "flex"),
        ("openai", "openai/gpt-6-astra", "cache for 12 hours", "cache_write_long"),
        ("openai", "openai/gpt-6-astra", "cache warming by prewarm", "cache_warming"),
        ("openai", "openai/gpt-5.5", "web search", "web_search"),
        ("openai", "openai/gpt-4o", "web search by Responses", "web_search"),
        ("openai", "openai/gpt-6-luna", "image generation", "image_output"),
        ("anthropic", "anthropic/claude-opus-5", "fast mode in the US, with cache and search", "us"),
        ("anthropic", "anthropic/claude-haiku-5.5", "above 100,000 tokens", "long_context"),
        ("anthropic", "anthropic/claude-sonnet-5.5", "a conversation, twice", "cache_write"),
        ("anthropic", "anthropic/claude-sonnet-5.5", "cache for 1 hour and 5 minutes", "cache_write_long"),
        ("anthropic", "anthropic/claude-sonnet-5.5", "cache warming by max_tokens", "cache_warming"),
        ("anthropic", "anthropic/claude-haiku-4.5", "web search by Messages", "web_search"),
        ("anthropic", "anthropic/claude-opus-5", "compaction", "compaction"),
        ("anthropic", "anthropic/claude-haiku-5.5", "an advisor", "advisor"),
        ("google-ai-studio", "google/gemini-3.8-flash", "priority tier by Gemini, with reasoning", "priority"),
        ("google-ai-studio", "google/gemini-3.8-flash", "web search by Gemini", "web_search"),
        ("google-ai-studio", "google/gemini-2.5-flash-lite", "web search", "grounded_prompt"),
        ("google-ai-studio", "google/gemini-2.5-flash-lite", "audio", "input_audio"),
        ("google-ai-studio", "google/gemini-3.8-flash", "audio", "input_audio"),
        ("deepinfra", "openai/gpt-oss-120b", "priority tier", "priority"),
        ("deepinfra", "google/gemma-4-31b-it", "priority tier", "downgraded"),
        ("deepseek", "deepseek/deepseek-v4-pro", "a conversation, twice", "cache_read"),
        ("cerebras", "openai/gpt-oss-120b", "flex tier", "unpriced_tier"),
        ("perplexity", "perplexity/sonar", "a large search context", "request"),
        ("xai", "x-ai/grok-4.7", "effort high", "reported_cost"),
        ("openrouter", "deepseek/deepseek-v4-pro", "text", "reported_cost"),
    ] {
        let ask = asks.iter().find(|ask| ask.name == name).unwrap();
        for stream in modes(ask) {
            let mut cell = stage.cell(&CatalogEndpoint::new(provider, model), ask, stream).await;
            if cell.outcome.is_good() && !cell.invoices.iter().any(|invoice| invoice.kinds().any(|kind| kind == billed)) {
                cell.outcome = CellOutcome::Withheld(format!("the invoice has no {billed}"));
            }
            table.add(cell);
        }
    }
    assert_eq!((table.faults().count(), table.differences().count()), (0, 0), "\n{table}");
}

/// Whether a stream is asked for, in each cell of a wish.
fn modes(ask: &Feature) -> impl Iterator<Item = bool> {
    std::iter::once(false).chain(ask.streams.then_some(true))
}

#[tokio::test]
async fn vectors_and_rankings_are_asked_for_as_each_vendor_wants() {
    let stage = Stage::set();
    for (output, path, request) in [
        (
            "embeddings",
            "/v1/embeddings",
            json!({ "input": ["ships", "tides"], "encoding_format": "base64", "user": "x", "input_type": "search_query" }),
        ),
        ("rerank", "/v1/rerank", json!({ "query": "ships", "documents": ["ships", { "text": "tides" }], "top_n": 1, "user": "x" })),
    ] {
        let served = stage.served(output).await;
        assert!(served.len() > 5, "{served:?}");
        for served in served {
            let CatalogEndpoint { provider, model } = &served;
            let mut request = request.clone();
            let sim = stage.fleet.sim(provider);
            let before = sim.stats().requests;
            request["model"] = json!(model);
            request["provider"] = served.pinned();
            let response = stage.client.post(path, &request).await;
            assert_eq!(response.status, 200, "{provider} {model}: {}", response.text());
            let difference = Charge::difference(&stage.client, provider, &[Charge::of(&response)], &sim.invoices_after(before)).await;
            assert_eq!((difference, sim.rejections()), (None, vec![]), "{provider} {model}");
        }
    }
}

/// Thousands of requests; `MATRIX_ONLY` keeps it to providers, models and wishes that contain its text.
#[tokio::test]
#[ignore = "minutes; `cargo matrix` runs it"]
async fn whole() {
    let only = std::env::var("MATRIX_ONLY").unwrap_or_default();
    let stage = Stage::set();
    let served = stage.served("text").await;
    let asks = asks();
    let mut table = Table::default();
    let count = served.len();
    for (number, served) in served.iter().enumerate() {
        eprintln!("{:>3} % {} {}", number * 100 / count, served.provider, served.model);
        for ask in asks.iter().filter(|ask| ask.only.is_empty() || served.is_among(ask.only)) {
            if [served.provider.as_str(), &served.model, ask.name].iter().any(|name| name.contains(only.as_str())) {
                for stream in modes(ask) {
                    table.add(stage.cell(served, ask, stream).await);
                }
            }
        }
    }
    println!("{table}");
    assert_eq!((table.faults().count(), table.differences().count()), (0, 0), "cells that must not be so are listed above");
}
