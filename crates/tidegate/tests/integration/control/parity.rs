//! Tests that a mesh behaves like a standalone edge, or reports what it does not support: placeholders, stored responses, discovered models
//! and warnings.

use std::path::Path;

use serde_json::{Value, json};
use tidegate_provider_sim::{Sim, SimHandle, SimSpec};
use tidegate_testkit::wait::until;
use tidegate_testkit::{Canned, TestClient, chat};

use super::{Node, sealing, write};
use crate::edge::Edge;

struct Mesh {
    node: Node,
    directory: tempfile::TempDir,
}

impl Mesh {
    fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::start(directory.path(), "c1", &sealing(directory.path()));
        node.good(&["control", "init", "--cluster-id", "test"]);
        Self { node, directory }
    }

    /// Returns the warnings.
    fn apply(&self, file: &Value) -> String {
        let path = write(self.directory.path(), "mesh.yaml", &file.to_string());
        let output = self.node.run(&["apply", "--yes", "--immediate", "-f", path.to_str().unwrap()]);
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stderr).unwrap()
    }

    /// An edge that has taken the key.
    async fn edge(&self, name: &str, key: &str, more: Value) -> (Edge, TestClient) {
        follower(&self.node, self.directory.path(), name, key, more).await
    }

    fn key(&self) -> String {
        self.node.good(&["keys", "create", "--name", "k"]).trim().to_owned()
    }
}

/// An edge with the sealing key `kek` in `directory`, once it accepts `key`. `config` has further sections.
pub(super) async fn follower(node: &Node, directory: &Path, name: &str, key: &str, mut config: Value) -> (Edge, TestClient) {
    config["listeners"] = json!([{ "address": "127.0.0.1:0" }]);
    config["operations"] = json!({ "address": "127.0.0.1:0" });
    config["runtime"] = json!({ "workers": 1 });
    config["control"] = json!({ "endpoints": [format!("http://{}", node.sync)], "name": name, "kek": directory.join("kek") });
    let edge = Edge::start(&write(directory, &format!("{name}.yaml"), &config.to_string()));
    let client = TestClient::new(edge.listener).with_key(key);
    until("the edge has the key", async || client.get("/v1/key").await.status == 200).await;
    node.good(&["edges", "--wait", "60"]);
    (edge, client)
}

/// A provider, and a file in which it serves `a/b`.
fn provider() -> (SimHandle, Value) {
    let sim = Sim::start(SimSpec::default()).unwrap();
    let file = json!({
        "providers": { "p": { "base_url": format!("http://{}/v1", sim.addr()), "credentials": ["none"] } },
        "models": { "a/b": {} },
        "endpoints": [{ "provider": "p", "model": "a/b", "context_length": 100_000, "prices": { "prompt": 1, "completion": 1 } }],
    });
    (sim, file)
}

fn sent(sim: &SimHandle) -> String {
    String::from_utf8_lossy(&sim.last_request().unwrap().body).into_owned()
}

#[tokio::test]
async fn edges_agree_on_placeholders_without_a_storage_secret_and_apply_notices_another_one() {
    let mesh = Mesh::start();
    let (sim, mut file) = provider();
    file["guardrails"] = json!({ "pii": { "action": "mask", "detect": ["email"] } });
    file["defaults"] = json!({ "rules": { "guardrails": ["pii"] } });
    mesh.apply(&file);
    let key = mesh.key();
    let edges = [mesh.edge("e1", &key, json!({})).await, mesh.edge("e2", &key, json!({})).await];
    let mut requests = Vec::new();
    let request = chat("a/b", "Write to ann@example.com");
    for (_, client) in &edges {
        assert_eq!(client.post("/v1/chat/completions", &request).await.status, 200);
        requests.push(sent(&sim));
    }
    assert!(requests[0].contains("TG_EMAIL_") && requests[0] == requests[1], "{requests:?}");
    assert!(!mesh.apply(&file).contains("warning"));

    let secret = write(mesh.directory.path(), "secret", "another secret than the others have");
    let _other = mesh.edge("e3", &key, json!({ "storage": { "secret": format!("file:{}", secret.display()) } })).await;
    let warnings = mesh.apply(&file);
    assert!(warnings.contains("the 3 edges of region local") && warnings.contains("placeholders will differ"), "{warnings}");
}

#[tokio::test]
async fn stored_responses_survive_a_kill_on_disk_and_everybody_is_told_where_there_is_no_store() {
    let mesh = Mesh::start();
    let (sim, mut file) = provider();
    file["defaults"] = json!({ "rules": { "store_responses": true } });
    mesh.apply(&file);
    let key = mesh.key();
    let secret = write(mesh.directory.path(), "secret", "a secret of the test");
    let storage =
        json!({ "storage": { "directory": mesh.directory.path().join("responses"), "secret": format!("file:{}", secret.display()) } });
    let (edge, client) = mesh.edge("e1", &key, storage.clone()).await;
    assert!(!mesh.apply(&file).contains("warning"));
    let question = json!({ "model": "a/b", "input": "I like teal." });
    let first = client.post("/v1/responses", &question).await.json();
    // Sends SIGKILL.
    drop(edge);
    let (with_disk, client) = mesh.edge("e1", &key, storage).await;
    let next = json!({ "model": "a/b", "input": "Which color?", "previous_response_id": first["id"] });
    assert_eq!(client.post("/v1/responses", &next).await.status, 200);
    assert!(sent(&sim).contains("I like teal."));

    let (without, client) = mesh.edge("e2", &key, json!({})).await;
    let warnings = mesh.apply(&file);
    assert!(warnings.contains("warning: edge e2: `store_responses` has no effect"), "{warnings}");
    let unstored = client.post("/v1/responses", &question).await;
    assert_eq!((unstored.header("x-tidegate-changed"), &unstored.json()["store"]), ("store", &json!(false)));
    let rejected = client.post("/v1/responses", &next).await;
    assert!(rejected.status == 400 && rejected.text().contains("storage.redis"), "{}", rejected.text());
    until("the edge logs it", async || without.process.log().contains("`store_responses` has no effect")).await;
    until("the other edge logs it", async || with_disk.process.log().contains("the others cannot continue")).await;
}

#[tokio::test]
async fn control_nodes_list_discovered_models_and_name_them_in_health() {
    let mesh = Mesh::start();
    let (_sim, mut file) = provider();
    let server = Canned::start("200 OK", r#"{"data":[{"id":"Qwen/Small","max_model_len":8192}]}"#).await;
    let message = json!({ "index": 0, "message": { "role": "assistant", "content": "hi" }, "finish_reason": "stop" });
    server.only_to("GET /", &json!({ "id": "c", "choices": [message], "usage": { "prompt_tokens": 1, "completion_tokens": 1 } }));
    file["providers"]["gpu"] =
        json!({ "inherits": "vllm", "base_url": server.url(), "server": { "prices": { "prompt": 0.02, "completion": 0.1 } } });
    mesh.apply(&file);
    let (_edge, client) = mesh.edge("e1", &mesh.key(), json!({})).await;
    until("the model serves", async || client.post("/v1/chat/completions", &chat("gpu/small", "Hi")).await.status == 200).await;

    let admin = TestClient::new(mesh.node.admin).with_key(&mesh.node.token());
    let listed = async || admin.get("/admin/v1/models").await.json()["models"][1].clone();
    until("the model is listed", async || listed().await["slug"] == "gpu/small").await;
    let endpoint = listed().await["endpoints"][0].clone();
    assert_eq!((&endpoint["context_length"], &endpoint["prompt_usd_per_million"]), (&json!(8192), &json!("0.02")));
    until("health names it", async || admin.get("/admin/v1/health").await.text().contains("gpu/small@gpu")).await;
    assert!(mesh.node.good(&["health", "--detail", "--provider", "gpu"]).contains("gpu/small@gpu"));

    let drained = mesh.node.run(&["drain", "provider", "gpu", "--minutes", "30", "--reason", "test"]);
    assert!(
        drained.status.success() && String::from_utf8_lossy(&drained.stderr).contains("until the drain ends: gpu/small"),
        "{drained:?}"
    );
    let ask = async || client.post("/v1/chat/completions", &chat("gpu/small", "Hi")).await;
    until("the drain applies to it", async || ask().await.status == 503).await;
    let message = ask().await.text();
    assert!(message.contains("are drained until 20"), "{message}");
}
