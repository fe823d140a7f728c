//! Tests company policy end to end, from a configuration file to what providers and clients receive.

mod background;
mod batches;
mod budgets;
mod cache;
mod capacity;
mod classes;
mod compaction;
mod experiments;
mod guarantees;
mod guardrails;
mod levels;
mod names;
mod privacy;
mod quality;
mod stored;
mod threats;
mod traces;
mod transcripts;

use std::collections::HashMap;

use serde_json::{Value, json};
use tidegate_config::{Environment, Secrets};
use tidegate_edge::{Edge, Services};
use tidegate_provider_sim::{Sim, SimHandle, SimSpec};
use tidegate_runtime::Tasks;
use tidegate_runtime::api_key::format_digest;
use tidegate_runtime::telemetry::Telemetry;
use tidegate_testkit::TestClient;
use tidegate_testkit::wait::found as until;

const CHAT: &str = "/v1/chat/completions";

/// A provider of each dialect, whose model is `test/SLUG`, with its price per million tokens.
const PROVIDERS: [(&str, &str, &str, u32); 4] = [
    ("chat", "openai-chat", "/v1", 1),
    ("claude", "anthropic-messages", "", 2),
    ("gemini", "gemini", "/v1beta", 3),
    ("gpt", "openai-responses", "/v1", 400),
];

struct World {
    sims: HashMap<&'static str, SimHandle>,
    folder: tempfile::TempDir,
    exports: Tasks,
}

struct Gateway(Edge);

impl World {
    fn new() -> Self {
        let sim = |name: &str| Sim::start(SimSpec { name: name.to_owned(), ..SimSpec::default() }).expect("a free port");
        Self {
            sims: PROVIDERS.iter().map(|(slug, ..)| (*slug, sim(slug))).collect(),
            folder: tempfile::tempdir().expect("a directory"),
            exports: Tasks::new(),
        }
    }

    /// An edge with the keys `ann` and `bob` in the workspace `lab`, and `eve` in `other`. `more` is merged into its configuration.
    async fn edge(&self, more: Value) -> Gateway {
        let config = self.config(more);
        let mut services = Services::default();
        if let Some(telemetry) = &config.process.telemetry {
            services.telemetry = Telemetry::start(telemetry, &services.registry, &self.exports).expect("an exporter");
        }
        Gateway(Box::pin(Edge::start(config.edge, config.mesh, services)).await.expect("the edge starts"))
    }

    fn config(&self, more: Value) -> tidegate_spec::Config {
        let secret = self.folder.path().join("secret");
        std::fs::write(&secret, "the same on every edge").expect("a file");
        let key = |name: &str, workspace: &str| json!({ "digest": format_digest(&tidegate_edge::auth::digest(name, None)), "workspace": workspace });
        let mut file = json!({
            "listeners": [{ "address": "127.0.0.1:0" }],
            "operations": { "address": "127.0.0.1:0" },
            "runtime": { "workers": 1 },
            "storage": { "secret": format!("file:{}", secret.display()) },
            "organisations": { "acme": {} },
            "workspaces": { "lab": { "organisation": "acme" }, "other": { "organisation": "acme" } },
            "keys": { "ann": key("ann", "lab"), "bob": key("bob", "lab"), "eve": key("eve", "other") },
        });
        let mut endpoints = Vec::new();
        for (slug, dialect, path, price) in PROVIDERS {
            let model = format!("test/{slug}");
            file["providers"][slug] =
                json!({ "base_url": format!("http://{}{path}", self.sims[slug].addr()), "dialect": dialect, "credentials": ["none"] });
            file["models"][&model] = json!({});
            let prices = json!({ "prompt": price, "completion": price });
            let context = if slug == "chat" { 4_000 } else { 100_000 };
            endpoints.push(json!({ "model": model, "provider": slug, "prices": prices, "context_length": context, "max_output": 500, "data_policy": { "retains": false, "trains": false } }));
        }
        file["endpoints"] = endpoints.into();
        merge(&mut file, more);
        let (config, report) =
            tidegate_config::parse("test.yaml", file.to_string(), &Environment::default(), Secrets::Required, tidegate_edge::check);
        config.unwrap_or_else(|| panic!("{}", report.render(false)))
    }

    /// The body of the last request to a provider.
    fn sent(&self, slug: &str) -> String {
        String::from_utf8_lossy(&self.sims[slug].last_request().expect("a request").body).into_owned()
    }

    fn hits(&self, slug: &str) -> u64 {
        self.sims[slug].stats().requests
    }
}

impl Gateway {
    fn key(&self, name: &str) -> TestClient {
        TestClient::new(self.0.bound().listeners[0].1).with_key(name)
    }

    async fn operations(&self, path: &str) -> String {
        TestClient::new(self.0.bound().operations.expect("it is on")).get(path).await.text()
    }

    /// The sum of a metric's series that have this label.
    async fn metric(&self, name: &str, label: &str) -> f64 {
        let metrics = self.operations("/metrics").await;
        let lines = metrics.lines().filter(|line| line.starts_with(name) && line.contains(label));
        lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum()
    }

    async fn admin(&self, path: &str) -> Value {
        serde_json::from_str(&self.operations(&format!("/admin/v1{path}")).await).expect("JSON")
    }

    async fn stop(self) {
        self.0.shutdown().await;
    }
}

fn merge(into: &mut Value, more: Value) {
    match more {
        Value::Object(fields) if into.is_object() => fields.into_iter().for_each(|(name, value)| merge(&mut into[name], value)),
        other => *into = other,
    }
}

fn chat(model: &str, text: &str) -> Value {
    json!({ "model": model, "max_tokens": 200, "messages": [{ "role": "user", "content": text }] })
}

fn with(mut request: Value, more: Value) -> Value {
    merge(&mut request, more);
    request
}

/// The path and body of a request with one text and one tool, in each client API.
fn in_every_api(model: &str, text: &str, stream: bool) -> [(String, Value); 4] {
    let schema = json!({ "type": "object", "properties": { "to": { "type": "string" } } });
    let method = if stream { "streamGenerateContent?alt=sse" } else { "generateContent" };
    let declared = json!({ "name": "send", "parameters": schema });
    [
        (CHAT.to_owned(), with(chat(model, text), json!({ "stream": stream, "tools": [{ "type": "function", "function": declared }] }))),
        (
            "/v1/messages".to_owned(),
            with(chat(model, text), json!({ "stream": stream, "tools": [{ "name": "send", "input_schema": schema }] })),
        ),
        (
            "/v1/responses".to_owned(),
            json!({ "model": model, "input": text, "stream": stream, "tools": [{ "type": "function", "name": "send", "parameters": schema }] }),
        ),
        (
            format!("/v1beta/models/{model}:{method}"),
            json!({ "contents": [{ "role": "user", "parts": [{ "text": text }] }], "tools": [{ "functionDeclarations": [declared] }] }),
        ),
    ]
}

/// The texts and tool arguments of a response or stream in any API, one after the other.
fn output(body: &str) -> String {
    fn collect(value: &Value, name: &str, out: &mut String) {
        match value {
            Value::String(text) if matches!(name, "content" | "text" | "delta" | "arguments" | "partial_json" | "to") => out.push_str(text),
            Value::Array(items) => items.iter().for_each(|item| collect(item, name, out)),
            // Signed reasoning keeps its placeholders.
            Value::Object(_) if value["thought"] == true || value["type"].as_str().is_some_and(|kind| kind.contains("reasoning")) => {}
            Value::Object(fields) => fields.iter().filter(|(name, _)| *name != "tools").for_each(|(name, inner)| collect(inner, name, out)),
            _ => {}
        }
    }
    let mut out = String::new();
    let documents = body.lines().filter_map(|line| serde_json::from_str::<Value>(line.trim_start_matches("data: ")).ok());
    documents.for_each(|document| collect(&document, "", &mut out));
    out
}
