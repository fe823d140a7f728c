//! What callers ask for, at every model of the shipped catalog, with providers as strict as the real ones.
//!
//! `cargo matrix` runs all of it and prints a table; here runs one case of each kind.

use std::collections::BTreeSet;
use std::process::Command;

use serde_json::json;
use tidegate_testkit::Caller;
use tidegate_testkit::matrix::{CatalogEndpoint, Cell, Feature, Fleet, Outcome, Table, asks};

use super::{Edge, KEY_VARIABLE};

/// Strict providers and an edge over them.
struct Stage {
    _directory: tempfile::TempDir,
    _edge: Edge,
    caller: Caller,
    fleet: Fleet,
}

impl Stage {
    fn set() -> Self {
        let shown = Command::new(env!("CARGO_BIN_EXE_tidegate")).args(["catalog", "show"]).output().unwrap();
        let catalog = String::from_utf8(shown.stdout).unwrap();
        let providers = catalog.lines().filter_map(|line| line.trim_start_matches([' ', '-']).strip_prefix("provider: "));
        let fleet = Fleet::start(providers.map(str::to_owned).collect::<BTreeSet<String>>());
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tidegate.yaml");
        std::fs::write(&path, fleet.configuration(KEY_VARIABLE)).unwrap();
        let edge = Edge::start(&path);
        Self { caller: Caller::new(edge.listener), _directory: directory, _edge: edge, fleet }
    }

    async fn cell(&self, served: &CatalogEndpoint, ask: &Feature, stream: bool) -> Cell {
        Cell::fill(&self.caller, &self.fleet, served, ask, stream).await
    }
}

#[tokio::test]
async fn one_case_of_each_kind() {
    let stage = Stage::set();
    let asks = asks();
    for (provider, model, name, wanted) in [
        ("openai", "openai/gpt-4.1", "tools", Outcome::CatalogEndpoint),
        ("anthropic", "anthropic/claude-haiku-4.5", "tools", Outcome::CatalogEndpoint),
        ("google-ai-studio", "google/gemini-3.8-flash", "text", Outcome::CatalogEndpoint),
        ("anthropic", "anthropic/claude-haiku-4.5", "audio", Outcome::Refused),
        ("nebius", "z-ai/glm-5.3", "text", Outcome::Unknown),
    ] {
        let ask = asks.iter().find(|ask| ask.name == name).unwrap();
        for stream in [false, true] {
            let cell = stage.cell(&CatalogEndpoint::new(provider, model), ask, stream).await;
            assert_eq!(cell.outcome, wanted, "{cell:?}");
        }
    }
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
        let served = stage.fleet.served(&stage.caller, output).await;
        assert!(served.len() > 5, "{served:?}");
        for CatalogEndpoint { provider, model } in served {
            let mut request = request.clone();
            request["model"] = json!(model);
            request["provider"] = json!({ "only": [provider], "allow_fallbacks": false });
            let answer = stage.caller.post(path, &request).await;
            assert_eq!(answer.status, 200, "{provider} {model}: {}", answer.text());
            assert!(answer.json()["usage"]["cost"].as_f64() > Some(0.0), "{provider} {model}: {}", answer.text());
            assert_eq!(stage.fleet.sim(&provider).refusals(), [], "{provider} {model}");
        }
    }
}

/// Thousands of requests; `MATRIX_ONLY` keeps it to providers, models and wishes that contain its text.
#[tokio::test]
#[ignore = "a minute; `cargo matrix` runs it"]
async fn whole() {
    let only = std::env::var("MATRIX_ONLY").unwrap_or_default();
    let stage = Stage::set();
    let (served, asks) = (stage.fleet.served(&stage.caller, "text").await, asks());
    let (mut table, count) = (Table::default(), served.len());
    for (number, served) in served.iter().enumerate() {
        eprintln!("{:>3} % {} {}", number * 100 / count, served.provider, served.model);
        for ask in &asks {
            if [served.provider.as_str(), &served.model, ask.name].iter().any(|name| name.contains(only.as_str())) {
                for stream in [false, true] {
                    table.add(stage.cell(served, ask, stream).await);
                }
            }
        }
    }
    println!("{table}");
    assert_eq!(table.faults().count(), 0, "cells that must not be so are listed above");
}
