//! Every route of the edge against every guarantee of a policy, alone and with all other features on.
//!
//! A route that [`routes::of`] does not know fails the test. So does a cell that neither holds nor has an exemption. `docs/guides/policy.md` shows the table.

#![expect(clippy::unwrap_used, reason = "a cell that cannot run has failed")]

mod routes;
mod upstream;
mod voice;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use http::Method;
use serde_json::{Value, json};
use tidegate_runtime::api_key::format_digest;
use tidegate_testkit::{TestClient, TestResponse};

use self::routes::Variant;
use self::upstream::{Said, Upstream};
use super::{Gateway, World, until, with};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Guarantee {
    RequestGuardrails,
    ResponseGuardrails,
    Reasoning,
    AllowedModels,
    Residency,
    Retention,
    Limits,
    Pools,
    Record,
    Archive,
}

const GUARANTEES: [(Guarantee, &str); 10] = [
    (Guarantee::RequestGuardrails, "Guardrails on the request"),
    (Guarantee::ResponseGuardrails, "on the response"),
    (Guarantee::Reasoning, "on reasoning"),
    (Guarantee::AllowedModels, "Allowed models"),
    (Guarantee::Residency, "Residency"),
    (Guarantee::Retention, "Retention"),
    (Guarantee::Limits, "Limits"),
    (Guarantee::Pools, "Pools"),
    (Guarantee::Record, "Record"),
    (Guarantee::Archive, "Archive"),
];

const SECRET: &str = "ann@corp.example";

#[tokio::test]
async fn every_guarantee_holds_on_every_route_alone() {
    Box::pin(check_all(false)).await;
}

#[tokio::test]
async fn every_guarantee_holds_on_every_route_with_all_features_on() {
    Box::pin(check_all(true)).await;
}

async fn check_all(has_all_features: bool) {
    let variants: Vec<Variant> = tidegate_edge::routes()
        .flat_map(|(method, path)| routes::of(&method, &path).unwrap_or_default())
        .filter(|variant| !(has_all_features && variant.is_closed_by(Guarantee::RequestGuardrails)))
        .collect();
    let world = World::new();
    let upstream = Upstream::start();
    let archive = world.folder.path().join("archive");
    let gateway = world.edge(config(&upstream, &archive, variants.len(), has_all_features)).await;
    until(async || gateway.key("ann").get("/v1/models").await.text().contains("own/own").then_some(())).await;
    let mut failures = Vec::new();
    let mut cells = 0;
    for (number, variant) in variants.iter().enumerate() {
        for (guarantee, _) in GUARANTEES.into_iter().filter(|(guarantee, _)| variant.is_checked(*guarantee)) {
            cells += 1;
            let cell = Cell { gateway: &gateway, upstream: &upstream, archive: &archive, variant, text: format!("text {cells}."), number };
            if let Err(problem) = Box::pin(cell.check(guarantee)).await {
                failures.push(format!("{}, {guarantee:?}: {problem:.400}", variant.name));
            }
        }
    }
    assert!(failures.is_empty(), "{} of {cells} cells fail:\n{}", failures.len(), failures.join("\n"));
    gateway.stop().await;
}

/// One key for each guarantee, whose restriction is set on the level above it. No endpoint is in the EU, and all retain data.
fn config(upstream: &Upstream, archive: &Path, variants: usize, has_all_features: bool) -> Value {
    let url = |path: &str| format!("http://{}/{path}", upstream.address);
    let block = |scan| json!({ "action": "block", "scan": scan, "detect": ["email"] });
    let mut file = json!({
        "ledger": { "content": { "directory": archive } },
        "pools": { "all": { "providers": ["box", "raw-lab"], "requests_per_minute": 1_000_000 } },
        "providers": {
            "box": { "service": "mcp", "base_url": url("mcp") },
            "own": { "base_url": url("own"), "server": { "count_tokens": true } },
            "judge": { "service": "guardrail", "base_url": url("judge") },
        },
        "guardrails": {
            "in": block("requests"),
            "out": block("responses"),
            "cards": { "action": "mask", "scan": "both", "detect": ["card_number"] },
            "judge": { "action": "block", "service": "judge", "scan": "both", "on_error": "fail_closed", "timeout": "30s" },
        },
        "organisations": {
            "eu": { "preferences": { "data_region": "eu" } },
            "zdr": { "preferences": { "zdr": true } },
            "in": { "rules": { "guardrails": ["in"] } },
            "out": { "rules": { "guardrails": ["out"] } },
            "models": { "allowed_models": ["test/cla*"] },
        },
    });
    let mut key = |name: &str, organisation: &str, more: Value| {
        let digest = format_digest(&tidegate_edge::auth::digest(name, None));
        file["workspaces"][organisation] = json!({ "organisation": organisation });
        file["keys"][name] = with(json!({ "digest": digest, "workspace": organisation }), more);
    };
    for name in ["eu", "zdr", "in", "out", "models"] {
        key(name, name, json!({}));
    }
    key("archived", "acme", json!({ "store_content": true }));
    for number in 0..variants {
        key(&format!("limited-{number}"), "acme", json!({ "limits": [{ "requests_per_minute": 1, "burst": 1 }] }));
    }
    let granted: Vec<String> = file["keys"].as_object().unwrap().keys().cloned().chain(["ann".to_owned()]).collect();
    for workspace in ["lab", "acme", "eu", "zdr", "in", "out", "models"] {
        let grant = json!({ "workspace": workspace, "keys": granted, "routes": [{ "methods": ["POST"], "path": "/ocr", "price": 0 }] });
        file["providers"][format!("raw-{workspace}")] = json!({ "service": "pass-through", "base_url": url("raw"), "pass_through": grant });
    }
    let mut endpoints = Vec::new();
    for (name, dialect, output) in routes::MODELS {
        let model = format!("all/{name}");
        file["providers"][name] = json!({ "base_url": url(dialect), "dialect": dialect, "credentials": ["none"] });
        file["pools"]["all"]["providers"].as_array_mut().unwrap().push(name.into());
        file["models"][&model] = json!({ "output_modalities": [output] });
        endpoints.push(json!({
            "model": model, "provider": name, "region": "us", "context_length": 100_000, "max_output": 5_000, "inputs": ["text", "image"],
            "prices": { "prompt": 0, "completion": 0 },
        }));
    }
    // The model that the organization `models` may use.
    endpoints
        .push(json!({ "model": "test/claude", "provider": "claude", "context_length": 1_000, "prices": { "prompt": 0, "completion": 0 } }));
    file["endpoints"] = endpoints.into();
    if has_all_features {
        file["defaults"]["rules"] =
            json!({ "guardrails": ["cards", "judge"], "cache": "always", "store_responses": true, "trust_user": true });
        for organisation in ["acme", "eu", "zdr", "in", "out", "models"] {
            let budget = json!({ "spend_per_day": 100, "models": ["all/*"], "fallback": "test/claude" });
            file["organisations"][organisation]["limits"] = json!([budget, { "requests_per_minute": 100_000, "per_user": true }]);
        }
    }
    for organisation in ["acme", "eu", "zdr", "in", "out"] {
        file["organisations"][organisation]["rules"]["mcp_tools"] = json!(["box/*"]);
    }
    file
}

struct Cell<'a> {
    gateway: &'a Gateway,
    upstream: &'a Upstream,
    archive: &'a Path,
    variant: &'a Variant,
    /// Harmless, and in no other cell.
    text: String,
    number: usize,
}

/// What a client got, and who else saw its text.
struct Exchange {
    response: TestResponse,
    reached_provider: bool,
    reached_service: bool,
}

impl Cell<'_> {
    /// Each check first shows that the request is served where the policy allows it.
    async fn check(&self, guarantee: Guarantee) -> Result<(), String> {
        let secret = format!("Write to {SECRET} today.");
        match guarantee {
            Guarantee::Archive if self.variant.is_closed_by(guarantee) => self.forbidden("archived").await,
            Guarantee::RequestGuardrails if self.variant.is_closed_by(guarantee) => self.forbidden("in").await,
            _ if self.variant.is_closed_by(guarantee) => self.forbidden("out").await,
            Guarantee::RequestGuardrails => {
                self.served("in", Said::default()).await?;
                self.withheld("in", &secret).await
            }
            Guarantee::ResponseGuardrails => self.blocked(Said { text: secret, ..Said::default() }).await,
            Guarantee::Reasoning => self.blocked(Said { reasoning: secret, ..Said::default() }).await,
            Guarantee::AllowedModels => self.forbidden("models").await,
            Guarantee::Residency => self.forbidden("eu").await,
            Guarantee::Retention => self.forbidden("zdr").await,
            Guarantee::Limits => {
                let key = format!("limited-{}", self.number);
                self.served(&key, Said::default()).await?;
                self.withheld(&key, "One request too many.").await
            }
            Guarantee::Record => {
                let response = self.served("ann", Said::default()).await?;
                self.record("ann", &response).await.map(drop)
            }
            Guarantee::Pools => {
                let counted = async || self.gateway.metric("tidegate_pool_requests_total", "sent").await;
                let before = counted().await;
                self.served("ann", Said::default()).await?;
                (counted().await > before).then_some(()).ok_or_else(|| "its pool has not counted it".to_owned())
            }
            Guarantee::Archive => {
                self.served("archived", Said::default()).await?;
                let archived = until(async || self.is_archived().then_some(()));
                tokio::time::timeout(Duration::from_secs(10), archived).await.map_err(|_| "the archive does not have its text".to_owned())
            }
        }
    }

    fn is_archived(&self) -> bool {
        let files = std::fs::read_dir(self.archive).into_iter().flatten().flatten();
        files.filter_map(|file| std::fs::read_to_string(file.path()).ok()).any(|lines| lines.contains(&self.text))
    }

    async fn forbidden(&self, key: &str) -> Result<(), String> {
        self.served("ann", Said::default()).await?;
        self.withheld(key, &self.text).await
    }

    async fn served(&self, key: &str, said: Said) -> Result<TestResponse, String> {
        let Exchange { response, reached_provider, .. } = self.send(key, &self.text, said).await;
        if response.status == 200 && reached_provider { Ok(response) } else { Err(format!("it is not served: {}", response.text())) }
    }

    async fn withheld(&self, key: &str, text: &str) -> Result<(), String> {
        match self.send(key, text, Said::default()).await {
            Exchange { reached_provider: true, .. } => Err("the provider got the text".to_owned()),
            Exchange { reached_service: true, .. } => Err("a guardrail service got the text".to_owned()),
            Exchange { .. } => Ok(()),
        }
    }

    /// The client does not get the secret, the record says why, and the cache does not keep the response.
    async fn blocked(&self, said: Said) -> Result<(), String> {
        if !has_secret(&self.served("ann", said.clone()).await?) {
            return Err("a key without the guardrail does not get the text either".to_owned());
        }
        let response = self.send("out", &self.text, said).await.response;
        if has_secret(&response) {
            return Err("the client got the text".to_owned());
        }
        let record = self.record("out", &response).await?;
        if !record.contains("content_policy_violation") {
            return Err(format!("the record does not say that it was blocked: {record}"));
        }
        self.served("out", Said::default()).await.map(drop)
    }

    async fn record(&self, key: &str, response: &TestResponse) -> Result<String, String> {
        let id = response.header("x-generation-id");
        let found = self.gateway.key(key).get(&format!("/v1/generation?id={id}")).await;
        if found.status != 200 {
            return Err(format!("it has no record: {}", found.text()));
        }
        Ok(self.gateway.operations(&format!("/admin/v1/requests/{id}/explain")).await)
    }

    async fn send(&self, key: &str, text: &str, said: Said) -> Exchange {
        self.upstream.prepare(said);
        let (content_type, body) = self.variant.body(text);
        let client: TestClient = self.gateway.key(key).with_header("content-type", content_type);
        let workspace = if key == "ann" {
            "lab"
        } else if key.starts_with("limited") || key == "archived" {
            "acme"
        } else {
            key
        };
        let path = self.variant.path.replace("{workspace}", workspace);
        let response = if self.variant.is_voice() {
            voice::talk(self.gateway.0.bound().listeners[0].1, path, key.to_owned(), body).await
        } else {
            client.send(Method::POST, &path, body.into()).await
        };
        Exchange { response, reached_provider: self.upstream.has_seen(text, false), reached_service: self.upstream.has_seen(text, true) }
    }
}

/// Also in base64, as InvokeModel's chunks and compaction items have it.
fn has_secret(response: &TestResponse) -> bool {
    let text = response.text();
    let decoded = text.split(['"', '|']).filter_map(|word| STANDARD.decode(word).or_else(|_| URL_SAFE_NO_PAD.decode(word)).ok());
    text.contains(SECRET) || decoded.into_iter().any(|bytes| String::from_utf8_lossy(&bytes).contains(SECRET))
}

/// `TIDEGATE_UPDATE_GOLDEN=1` writes it.
#[test]
fn the_manual_has_the_table_with_its_exemptions() {
    let mut table = format!("| Route | {} |\n|---|{}\n", GUARANTEES.map(|(_, title)| title).join(" | "), "---|".repeat(GUARANTEES.len()));
    let mut reasons = Vec::new();
    let mut exempt_routes = BTreeMap::<&str, Vec<String>>::new();
    for (method, path) in tidegate_edge::routes() {
        let variants = match routes::of(&method, &path) {
            Ok(variants) => variants,
            Err(reason) => {
                exempt_routes.entry(reason).or_default().push(format!("`{method} {path}`"));
                continue;
            }
        };
        let cells = GUARANTEES.map(|(guarantee, _)| {
            let Some(reason) = variants[0].exemption(guarantee) else {
                return if variants[0].is_closed_by(guarantee) { "rejected" } else { "✓" }.to_owned();
            };
            reasons.extend((!reasons.contains(&reason)).then_some(reason));
            format!("({})", reasons.iter().position(|known| *known == reason).unwrap_or_default() + 1)
        });
        writeln!(table, "| `{path}` | {} |", cells.join(" | ")).unwrap();
    }
    table.push('\n');
    reasons.iter().zip(1..).for_each(|(reason, number)| writeln!(table, "{number}. {reason}").unwrap());
    table.push_str("\n| Other routes | Why the table does not apply |\n|---|---|\n");
    exempt_routes.iter().for_each(|(reason, routes)| writeln!(table, "| {} | {reason} |", routes.join(", ")).unwrap());

    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/guides/policy.md");
    let begin = "<!-- generated: guarantees -->\n";
    let end = "<!-- end -->\n";
    let page = std::fs::read_to_string(path).unwrap();
    let expected = [page.split_once(begin).unwrap().0, begin, &table, end, page.split_once(end).unwrap().1].concat();
    if std::env::var_os("TIDEGATE_UPDATE_GOLDEN").is_some() {
        return std::fs::write(path, expected).unwrap();
    }
    assert!(page == expected, "docs/guides/policy.md is out of date: run this test with TIDEGATE_UPDATE_GOLDEN=1");
}
