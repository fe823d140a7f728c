//! Tests that the leader rejects what an edge would reject, and that a change fails while an edge still rejects its configuration.

use http::Method;
use serde_json::{Value, json};
use tidegate_testkit::TestClient;

use super::{Node, sealing, until, write};
use crate::edge::Edge;

const MESH: &str = "
providers: { openai: { credentials: [none] } }
models: { acme/one: {}, acme/two: {} }
endpoints:
  - { provider: openai, model: acme/one, prices: { prompt: 1, completion: 1 }, context_length: 1000 }
  - { provider: openai, model: acme/two, prices: { prompt: 1, completion: 1 }, context_length: 1000 }
";

/// A node with one edge, which has no key for sealed secrets.
struct Cluster {
    _edge: Edge,
    node: Node,
    directory: tempfile::TempDir,
}

impl Cluster {
    fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::start(directory.path(), "c1", &sealing(directory.path()));
        node.good(&["control", "init", "--cluster-id", "test"]);
        node.good(&["apply", "--yes", "-f", write(directory.path(), "mesh.yaml", MESH).to_str().unwrap()]);
        let config = json!({
            "region": "eu", "listeners": [{ "address": "127.0.0.1:0" }], "operations": { "address": "127.0.0.1:0" }, "runtime": { "workers": 1 },
            "control": { "endpoints": [format!("http://{}", node.sync)], "name": "e1", "state_dir": directory.path().join("e1") },
        });
        let cluster = Self { _edge: Edge::start(&write(directory.path(), "edge.yaml", &config.to_string())), node, directory };
        until("the edge serves", || cluster.edge()["applied"].as_u64() > Some(0));
        cluster
    }

    fn edge(&self) -> Value {
        self.node.json(&["edges"])["edges"][0].take()
    }

    /// Whether the command succeeds, and its standard error.
    fn run(&self, arguments: &[&str]) -> (bool, String) {
        let output = self.node.run(arguments);
        (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
    }

    fn apply(&self, text: &str) -> (bool, String) {
        self.run(&["apply", "--yes", "--immediate", "--prune", "-f", write(self.directory.path(), "mesh.yaml", text).to_str().unwrap()])
    }

    async fn call(&self, method: Method, path: &str, mut body: Value) -> (u16, String) {
        body["reason"] = "a test".into();
        let client = TestClient::new(self.node.admin).with_key(&self.node.token()).with_header("content-type", "application/json");
        let response = client.send(method, &format!("/admin/v1{path}"), body.to_string().into()).await;
        (response.status, response.text())
    }
}

fn sealed() -> String {
    MESH.replace("[none]", "[env:TEST_PROVIDER_KEY]")
}

#[tokio::test]
async fn the_leader_rejects_what_an_edge_would() {
    let cluster = Cluster::start();
    let no_endpoints = MESH.split_once("endpoints:").unwrap().0.to_owned();
    for (text, problem) in [(no_endpoints, "no endpoint at all"), (MESH.replace("1, completion: 1", "0, completion: 0"), "cost nothing")] {
        let (is_ok, error) = cluster.apply(&text);
        assert!(!is_ok && error.contains(problem), "{error}");
    }
    let (is_ok, error) = cluster.run(&["rollback", "--to", "0", "--yes"]);
    assert!(!is_ok && error.contains("no endpoint at all"), "{error}");

    let provider = json!([{ "kind": "provider", "name": "openai", "spec": { "credentials": [{ "name": "main", "secret": "sealed" }] } }]);
    let secret = |text: &str| json!({ "provider": "openai", "credential": "main", "secret": text });
    let disable = |region: &str| json!({ "kind": "provider", "target": "openai", "action": "disable", "region": region });
    for (method, path, body, problem) in [
        (Method::POST, "/apply", json!({ "upserts": provider }), "no sealed credential `openai/main`"),
        (Method::POST, "/apply", json!({ "upserts": provider, "secrets": [secret("{\n}")] }), "characters that no key has"),
        (Method::PUT, "/credentials", secret("key\n"), "control character"),
        (Method::PUT, "/overrides", disable(""), "no endpoint at all"),
        (Method::PUT, "/overrides", disable("eu"), "no endpoint at all"),
    ] {
        let (status, text) = cluster.call(method, path, body).await;
        assert!((400..500).contains(&status) && text.contains(problem), "{path}: {status} {text}");
    }
    assert_eq!(cluster.edge()["refused"], Value::Null);

    // A secret that is in use is checked for its use.
    assert_eq!(
        cluster.call(Method::POST, "/apply", json!({ "upserts": provider, "secrets": [secret("key")], "immediate": true })).await.0,
        200
    );
    let (status, text) = cluster.call(Method::PUT, "/credentials", secret("{\n}")).await;
    assert!(status == 422 && text.contains("characters that no key has"), "{status} {text}");
}

#[test]
fn changes_fail_while_an_edge_rejects_and_the_repair_succeeds() {
    let cluster = Cluster::start();
    let good = cluster.node.json(&["edges"])["revision"].to_string();
    let spoil = || {
        assert!(cluster.apply(&sealed()).0, "the leader cannot know that the edge has no key");
        until("the edge rejects", || cluster.edge()["refused"].is_object());
    };
    spoil();
    let guarded = sealed() + "guardrails: { pii: { action: block, detect: [email] } }\n";
    for (is_ok, error) in [cluster.apply(&guarded), cluster.run(&["drain", "endpoint", "acme/two@openai"])] {
        assert!(!is_ok && error.contains("edge e1") && error.contains("control.kek"), "{error}");
    }
    let (is_ok, error) = cluster.apply(&guarded);
    assert!(is_ok && error.contains("warning: edge e1"), "nothing changes: {error}");

    let (is_ok, error) = cluster.apply(&MESH.replace("1000", "2000"));
    assert!(is_ok && cluster.edge()["refused"].is_null(), "{error}");
    // Back to what the edge still has, so it has nothing to compile.
    assert!(cluster.apply(MESH).0);
    spoil();
    let (is_ok, error) = cluster.run(&["rollback", "--to", &good, "--yes"]);
    assert!(is_ok && cluster.edge()["refused"].is_null(), "{error}");
}

#[test]
fn waiting_for_edges_fails_when_one_rejects_or_the_rollout_was_reverted() {
    let cluster = Cluster::start();
    assert!(cluster.run(&["edges", "--wait", "60"]).0);
    let file = write(cluster.directory.path(), "sealed.yaml", &sealed());
    let revision = cluster.node.json(&["apply", "--yes", "-f", file.to_str().unwrap()])["revision"].to_string();
    let (is_ok, error) = cluster.run(&["edges", "--wait", "60", "--revision", &revision]);
    assert!(!is_ok && error.contains("was reverted") && error.contains("e1"), "{error}");
    assert!(cluster.run(&["edges", "--wait", "60"]).0, "the edge has the previous configuration again");

    cluster.apply(&sealed());
    until("the edge rejects", || cluster.edge()["refused"].is_object());
    let (is_ok, error) = cluster.run(&["edges", "--wait", "0"]);
    assert!(!is_ok && error.contains("edge e1 rejects it") && error.contains("control.kek"), "{error}");
}
