//! Tests on every route that the `operator` role can neither redirect a secret nor grant access.

use std::path::Path;

use http::Method;
use serde_json::{Value, json};
use tidegate_testkit::wait::until;
use tidegate_testkit::{Canned, TestClient, chat};

use super::{Node, sealing, write};
use crate::edge::Edge;

/// A token is the list of its roles.
const OPERATOR: &str = "operator";
const SECRETS: &str = "operator,secret-admin";
const KEYS: &str = "operator,key-admin";
const ALL: &str = "operator,secret-admin,key-admin";

struct Cluster {
    node: Node,
    directory: tempfile::TempDir,
}

impl Cluster {
    fn empty() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let token = |roles: &str| {
            let digest = format!("blake3:{}", blake3::hash(roles.as_bytes()));
            json!({ "name": roles.replace(',', "-"), "digest": digest, "roles": roles.split(',').collect::<Vec<_>>() })
        };
        let admin = json!({ "listen": "127.0.0.1:0", "tokens": ([OPERATOR, SECRETS, KEYS, ALL, "viewer"].map(token)) });
        let more = format!("rollout: {{ bake: 10m }}\n{}", sealing(directory.path()));
        Self { node: Node::start_with_admin(directory.path(), "c1", &admin.to_string(), &more), directory }
    }

    /// The provider `p` at `url` serves `a/b` with the sealed credential `main`.
    async fn start(url: &str) -> Self {
        let cluster = Self::empty();
        cluster.ok(ALL, "/cluster/init", json!({ "cluster_id": "test" })).await;
        let endpoint = json!({ "provider": "p", "model": "a/b", "context_length": 1000, "prices": { "prompt": 1, "completion": 1 } });
        let upserts = [upsert("provider", "p", at(url)), upsert("model", "a/b", json!({})), upsert("endpoint", "a/b@p", endpoint)];
        cluster.ok(ALL, "/apply", json!({ "upserts": upserts, "secrets": [secret("main", "first-secret")] })).await;
        cluster
    }

    async fn send(&self, token: &str, method: Method, path: &str, body: Vec<u8>) -> (u16, Value) {
        let client = TestClient::new(self.node.admin).with_key(token).with_header("x-reason", "a test");
        let response = client.send(method, &format!("/admin/v1{path}"), body.into()).await;
        (response.status, response.json())
    }

    async fn get(&self, path: &str) -> Value {
        self.send("viewer", Method::GET, path, Vec::new()).await.1
    }

    async fn post(&self, token: &str, path: &str, body: Value) -> (u16, Value) {
        let method = if path == "/credentials" { Method::PUT } else { Method::POST };
        self.send(token, method, path, body.to_string().into()).await
    }

    async fn ok(&self, token: &str, path: &str, body: Value) -> Value {
        let (status, response) = self.post(token, path, body.clone()).await;
        assert!((200..300).contains(&status), "{token} {path} {body}: {response}");
        response
    }

    /// Asserts that the client lacks this role, and that nothing changes.
    async fn lacks(&self, token: &str, role: &str, path: &str, body: Value) {
        let before = self.get("/resources").await;
        let (status, response) = self.post(token, path, body.clone()).await;
        assert!(status == 403 && response.to_string().contains(&format!("lacks the role `{role}`")), "{path} {body}: {status} {response}");
        assert_eq!(self.get("/resources").await, before);
    }

    async fn destinations(&self) -> Value {
        self.get("/credentials").await["credentials"][0]["spec"]["destinations"].take()
    }

    /// An edge with these settings under `control`, and a client with a key.
    async fn edge(&self, mut control: Value) -> (Edge, TestClient) {
        let key = self.ok(KEYS, "/keys", json!({ "name": "k" })).await;
        control["endpoints"] = json!([format!("http://{}", self.node.sync)]);
        control["kek"] = json!(self.directory.path().join("kek"));
        let config = json!({
            "region": "eu", "listeners": [{ "address": "127.0.0.1:0" }], "operations": { "address": "127.0.0.1:0" }, "runtime": { "workers": 1 },
            "control": control,
        });
        let edge = Edge::start(&write(self.directory.path(), "edge.yaml", &config.to_string()));
        let client = TestClient::new(edge.listener).with_key(key["key"].as_str().unwrap());
        (edge, client)
    }

    /// An edge that keeps rollouts running. Without one, they end within a second.
    async fn canary(&self) -> Edge {
        let (edge, _) = self.edge(json!({})).await;
        until("the edge connects", async || self.get("/edges").await["edges"][0].is_object()).await;
        edge
    }
}

fn upsert(kind: &str, name: &str, spec: Value) -> Value {
    json!({ "kind": kind, "name": name, "spec": spec })
}

fn at(url: &str) -> Value {
    json!({ "base_url": url, "credentials": [{ "name": "main", "secret": "sealed" }] })
}

fn with(mut spec: Value, more: &Value) -> Value {
    spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    spec
}

fn secret(credential: &str, text: &str) -> Value {
    json!({ "provider": "p", "credential": credential, "secret": text })
}

fn staged(spec: Value) -> Value {
    json!({ "upserts": [upsert("provider", "p", spec)] })
}

fn immediate(spec: Value) -> Value {
    with(staged(spec), &json!({ "immediate": true }))
}

fn without_secret(url: &str) -> Value {
    json!({ "base_url": url, "credentials": ["none"] })
}

const A: &str = "https://a.test/v1";
const B: &str = "https://b.test/v1";

#[tokio::test]
async fn an_operator_cannot_change_the_destination_of_a_sealed_credential() {
    let cluster = Cluster::start(A).await;
    for moved in [
        json!({ "base_url": B }),
        json!({ "base_url": "https://a.test/other-tenant" }),
        json!({ "server": { "replicas": ["b.test:443"] } }),
        json!({ "proxy": "http://b.test:3128" }),
        json!({ "tls": { "extra_roots": ["/ca.pem"] } }),
        json!({ "chat_path": "//other" }),
        json!({ "auth": "query:q" }),
        json!({ "headers": { "x-forward-to": "b.test" } }),
        json!({ "inherits": "azure", "identity": { "type": "azure-client-secret", "tenant_id": "other" } }),
    ] {
        let change = immediate(with(at(A), &moved));
        cluster.lacks(KEYS, "secret-admin", "/apply", change.clone()).await;
        assert_eq!(cluster.ok("viewer", "/plan", change).await["needs"][0]["role"], "secret-admin", "{moved}");
    }
    // To know the secret does not help.
    cluster.lacks(OPERATOR, "secret-admin", "/apply", with(staged(at(B)), &json!({ "secrets": [secret("main", "first-secret")] }))).await;
    cluster.ok(OPERATOR, "/apply", immediate(with(at(A), &json!({ "connect_timeout": "1s", "name": "P" })))).await;
    assert_eq!(cluster.destinations().await, json!([A]));

    // In two steps, also with a rotation between them.
    cluster.ok(OPERATOR, "/apply", immediate(without_secret(B))).await;
    cluster.lacks(OPERATOR, "secret-admin", "/apply", immediate(at(B))).await;
    assert_eq!(cluster.ok(SECRETS, "/credentials", secret("main", "second-secret")).await["destinations"], json!([A]));
    cluster.lacks(OPERATOR, "secret-admin", "/apply", immediate(at(B))).await;
    cluster.ok(OPERATOR, "/apply", immediate(at(A))).await;

    // Two people can add a credential: one stores it, the other uses it.
    cluster.ok(SECRETS, "/credentials", secret("spare", "third-secret")).await;
    let spare = json!({ "credentials": [{ "name": "spare", "secret": "sealed" }] });
    cluster.lacks(OPERATOR, "secret-admin", "/apply", immediate(with(at(B), &spare))).await;
    cluster.ok(OPERATOR, "/apply", immediate(with(at(A), &spare))).await;

    // During a staged removal the secrets are still there. An edge needs another endpoint.
    let endpoint = json!({ "provider": "q", "model": "a/b", "context_length": 1000, "prices": { "prompt": 1, "completion": 1 } });
    let upserts = [upsert("provider", "q", without_secret(A)), upsert("endpoint", "a/b@q", endpoint)];
    cluster.ok(ALL, "/apply", json!({ "upserts": upserts, "immediate": true })).await;
    let _canary = cluster.canary().await;
    let removes = json!([{ "kind": "provider", "name": "p" }, { "kind": "endpoint", "name": "a/b@p" }]);
    cluster.ok(OPERATOR, "/apply", json!({ "removes": removes })).await;
    cluster.lacks(OPERATOR, "secret-admin", "/apply", staged(at(B))).await;
}

#[tokio::test]
async fn an_operator_cannot_roll_a_secret_back_to_a_destination_that_it_has_left() {
    let cluster = Cluster::start(A).await;
    let _canary = cluster.canary().await;
    let back = json!({ "to": cluster.get("/resources").await["revision"] });
    // While most edges still use the old destination, an operator may return to it.
    let rollout = cluster.ok(SECRETS, "/apply", staged(at(B))).await["revision"].take();
    assert_eq!(cluster.destinations().await, json!([B, A]));
    cluster.ok(OPERATOR, &format!("/rollouts/{rollout}/revert"), json!({})).await;
    // The stored list still has the destination of the reverted rollout.
    cluster.lacks(OPERATOR, "secret-admin", "/rollback", json!({ "to": rollout })).await;
    cluster.ok(OPERATOR, "/apply", immediate(without_secret(A))).await;
    cluster.lacks(OPERATOR, "secret-admin", "/apply", immediate(at(B))).await;
    cluster.ok(OPERATOR, "/rollback", back.clone()).await;

    // A new secret never reaches the old destination, so this is not staged.
    let moved = cluster.ok(SECRETS, "/apply", with(staged(at(B)), &json!({ "secrets": [secret("main", "second-secret")] }))).await;
    assert!(moved["not_staged"].is_string() && cluster.get("/rollouts").await["running"].is_null(), "{moved}");
    assert_eq!(cluster.destinations().await, json!([B]));
    cluster.lacks(OPERATOR, "secret-admin", "/rollback", back.clone()).await;
    cluster.lacks(OPERATOR, "secret-admin", "/rollback", with(back.clone(), &json!({ "staged": true }))).await;
    cluster.ok(SECRETS, "/rollback", back).await;
    assert_eq!(cluster.destinations().await, json!([A]));
}

#[tokio::test]
async fn a_secret_is_rejected_only_while_a_rollout_moves_its_provider() {
    let cluster = Cluster::start(A).await;
    let _canary = cluster.canary().await;
    cluster.ok(SECRETS, "/apply", staged(with(at(A), &json!({ "name": "renamed" })))).await;
    assert!(cluster.get("/rollouts").await["running"].is_u64());
    cluster.ok(SECRETS, "/credentials", secret("main", "second-secret")).await;

    let rollout = cluster.ok(SECRETS, "/apply", staged(at(B))).await["revision"].take();
    let before = cluster.get("/credentials").await;
    let new = json!({ "secrets": [secret("main", "third-secret")] });
    for (path, body) in [
        ("/credentials", secret("main", "third-secret")),
        ("/apply", new.clone()),
        ("/apply", with(staged(at(B)), &new)),
        ("/apply", with(immediate(at(B)), &new)),
    ] {
        let (status, response) = cluster.post(SECRETS, path, body.clone()).await;
        assert!(status == 409 && response.to_string().contains(&format!("also go to the old one ({A})")), "{body}: {response}");
    }
    assert_eq!(cluster.get("/credentials").await, before);

    cluster.ok(OPERATOR, &format!("/rollouts/{rollout}/revert"), json!({})).await;
    assert_eq!(cluster.ok(SECRETS, "/credentials", secret("main", "third-secret")).await["destinations"], json!([A]));
}

#[tokio::test]
async fn what_is_never_staged_cannot_refer_to_what_only_some_edges_have() {
    let cluster = Cluster::start(A).await;
    let _canary = cluster.canary().await;
    let webhook = |name| upsert("provider", name, json!({ "service": "webhook", "base_url": B }));
    let team = |webhook: &str| upsert("organisation", "acme", json!({ "rules": { "alerts": [webhook] } }));
    let together = cluster.ok(ALL, "/apply", json!({ "upserts": [webhook("one"), team("one")] })).await;
    assert!(together["not_staged"].is_string() && cluster.get("/rollouts").await["running"].is_null(), "{together}");
    cluster.ok(ALL, "/apply", json!({ "upserts": [webhook("two")] })).await;
    let (status, apart) = cluster.post(ALL, "/apply", json!({ "upserts": [team("two")] })).await;
    assert!(status == 422 && apart.to_string().contains("running rollout"), "{apart}");
}

#[tokio::test]
async fn an_operator_cannot_use_the_files_or_the_cloud_identity_of_an_edge() {
    let cluster = Cluster::start(A).await;
    for spec in [
        json!({ "credentials": ["file:/run/secret"] }),
        json!({ "credentials": ["env:SECRET"] }),
        json!({ "service": "webhook", "credentials": [{ "name": "path", "secret": "file:/run/secret" }] }),
        json!({ "service": "guardrail", "credentials": ["file:/run/secret"] }),
        json!({ "service": "mcp", "credentials": ["file:/run/secret"] }),
        json!({ "inherits": "google-vertex", "identity": { "type": "google-metadata" } }),
        json!({ "inherits": "amazon-bedrock", "region": "r", "identity": { "type": "aws-pod-identity" } }),
    ] {
        let change = |url: &str, name: &str| json!({ "upserts": [upsert("provider", "q", with(json!({ "base_url": url, "name": name }), &spec))], "immediate": true });
        cluster.lacks(OPERATOR, "secret-admin", "/apply", change(A, "Q")).await;
        cluster.ok(SECRETS, "/apply", change(A, "Q")).await;
        cluster.ok(OPERATOR, "/apply", change(A, "renamed")).await;
        cluster.lacks(OPERATOR, "secret-admin", "/apply", change(B, "Q")).await;
    }
    let ca =
        |url| json!({ "upserts": [upsert("provider", "r", with(without_secret(url), &json!({ "tls": { "extra_roots": ["/ca.pem"] } })))] });
    cluster.lacks(OPERATOR, "secret-admin", "/apply", ca(A)).await;
    cluster.ok(SECRETS, "/apply", ca(A)).await;
    cluster.ok(OPERATOR, "/apply", ca(B)).await;
}

#[tokio::test]
async fn an_operator_cannot_let_anybody_call_models() {
    let cluster = Cluster::start(A).await;
    let issuer = |more: Value| {
        let spec = json!({ "issuer": "https://id.test", "audiences": ["a"], "mappings": [{ "claims": { "groups": "a" } }] });
        json!({ "upserts": [upsert("issuer", "i", with(spec, &more))] })
    };
    cluster.lacks(SECRETS, "key-admin", "/keys", json!({ "name": "k" })).await;
    cluster.lacks(SECRETS, "key-admin", "/apply", issuer(json!({}))).await;
    let added = cluster.ok(KEYS, "/apply", issuer(json!({}))).await["revision"].take();
    cluster.ok(OPERATOR, "/apply", issuer(json!({}))).await;
    cluster.lacks(SECRETS, "key-admin", "/apply", issuer(json!({ "jwks": "https://b.test/keys" }))).await;
    cluster.lacks(KEYS, "secret-admin", "/apply", issuer(json!({ "ca": "/ca.pem" }))).await;
    let removal = json!({ "removes": [{ "kind": "issuer", "name": "i" }] });
    cluster.lacks(SECRETS, "key-admin", "/apply", removal.clone()).await;
    cluster.ok(KEYS, "/apply", removal).await;
    cluster.lacks(SECRETS, "key-admin", "/rollback", json!({ "to": added })).await;
    let anonymous = json!({ "upserts": [upsert("defaults", "mesh", json!({ "anonymous": true }))] });
    assert_eq!(cluster.post(OPERATOR, "/apply", anonymous).await.0, 422);
}

/// The backup has the provider `sim` with a sealed credential that has no stored destinations.
#[tokio::test]
async fn an_operator_cannot_restore_and_the_rules_hold_for_an_old_backup() {
    let cluster = Cluster::empty();
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/integration/control/backup-of-0.2.0.zst");
    let backup = zstd::decode_all(&std::fs::read(fixture).unwrap()[..]).unwrap();
    for (token, status) in [(OPERATOR, 403), (SECRETS, 403), (KEYS, 403), (ALL, 200)] {
        assert_eq!(cluster.send(token, Method::POST, "/cluster/restore?cluster_id=new", backup.clone()).await.0, status, "{token}");
    }
    let spec = cluster.get("/resources/provider/sim").await["spec"].take();
    assert_eq!(cluster.destinations().await, json!([spec["base_url"]]), "the migration has bound the credential");
    let change = |more: Value| json!({ "upserts": [upsert("provider", "sim", with(spec.clone(), &more))], "immediate": true });
    cluster.lacks(OPERATOR, "secret-admin", "/apply", change(json!({ "base_url": B }))).await;
    cluster.ok(OPERATOR, "/apply", change(json!({ "name": "Sim" }))).await;
    cluster.ok(OPERATOR, "/apply", change(without_secret(B))).await;
    cluster.lacks(OPERATOR, "secret-admin", "/apply", change(json!({ "base_url": B }))).await;
    cluster.ok(SECRETS, "/apply", change(json!({ "base_url": A }))).await;
    assert_eq!(cluster.destinations().await, json!([A]));
    cluster.lacks(OPERATOR, "secret-admin", "/apply", change(json!({ "base_url": B }))).await;
}

#[tokio::test]
async fn the_disk_and_the_responses_of_a_control_node_have_no_secret() {
    let cluster = Cluster::start(A).await;
    let key = cluster.ok(KEYS, "/keys", json!({ "name": "name-of-the-key" })).await["key"].take();
    let files = std::fs::read_dir(cluster.directory.path().join("c1")).unwrap().map(|entry| entry.unwrap().path());
    let disk = files.filter(|path| path.is_file() && !path.ends_with("ballast")).flat_map(|path| std::fs::read(path).unwrap());
    let disk = String::from_utf8_lossy(&disk.filter(|byte| *byte != 0).collect::<Vec<_>>()).into_owned();
    let mut responses = String::new();
    for path in ["/resources", "/credentials", "/credentials/sealed", "/keys", "/history", "/audit"] {
        responses += &cluster.send(ALL, Method::GET, path, Vec::new()).await.1.to_string();
    }
    for text in [disk, responses] {
        assert!(text.contains("name-of-the-key") && !text.contains("first-secret") && !text.contains(key.as_str().unwrap()));
    }
}

#[tokio::test]
async fn a_new_empty_restriction_is_rejected() {
    let cluster = Cluster::start(A).await;
    let issuer = json!({ "issuer": "https://id.test", "audiences": ["a"], "mappings": [{ "claims": null }] });
    let guardrail = json!({ "action": "block", "patterns": { "p": "\u{8}a" } });
    for (path, body, setting) in [
        ("/apply", json!({ "upserts": [upsert("issuer", "i", issuer)] }), "mappings[0].claims"),
        ("/plan", json!({ "upserts": [upsert("defaults", "mesh", json!({ "rules": { "mcp_tools": null } }))] }), "rules.mcp_tools"),
        ("/apply", json!({ "upserts": [upsert("guardrail", "g", guardrail)] }), "patterns.p"),
        ("/keys", json!({ "name": "k", "policy": { "allowed_models": [] } }), "allowed_models"),
    ] {
        let (status, response) = cluster.post(ALL, path, body).await;
        assert_eq!((status, &response["error"]["problems"][0]["path"]), (422, &json!(setting)), "{response}");
    }
}

/// A provider that responds with 200 only to requests with this secret.
async fn wanting(secret: &str) -> Canned {
    let message = json!({ "index": 0, "message": { "role": "assistant", "content": "hi" }, "finish_reason": "stop" });
    let completion = json!({ "id": "c", "choices": [message], "usage": { "prompt_tokens": 1, "completion_tokens": 1 } });
    let provider = Canned::start("200 OK", &completion.to_string()).await;
    provider.only_to(secret, &json!({}));
    provider
}

#[tokio::test]
async fn only_a_secret_admin_grants_pass_through_or_sets_a_token_exchange() {
    let vendor = wanting("vendor-secret").await;
    let cluster = Cluster::start(A).await;
    let owners = [upsert("organisation", "acme", json!({})), upsert("workspace", "lab", json!({ "organisation": "acme" }))];
    cluster.ok(OPERATOR, "/apply", json!({ "upserts": owners, "immediate": true })).await;
    let key = cluster.ok(KEYS, "/keys", json!({ "name": "indexer", "workspace": "lab" })).await;
    let change =
        |name: &str, more: Value| json!({ "upserts": [upsert("provider", name, with(at(vendor.url()), &more))], "immediate": true });
    let stored = |name: &str| json!({ "secrets": [with(secret("main", "vendor-secret"), &json!({ "provider": name }))] });
    let grant = |keys: Value| {
        let grant = json!({ "workspace": "lab", "keys": keys, "routes": [{ "methods": ["POST"], "path": "/ocr" }] });
        change("ocr", json!({ "service": "pass-through", "pass_through": grant }))
    };
    cluster.ok(SECRETS, "/apply", with(grant(json!([])), &stored("ocr"))).await;
    let (edge, _) = cluster.edge(json!({})).await;
    let client = TestClient::new(edge.listener).with_key(key["key"].as_str().unwrap());
    let status = async || client.post("/pass-through/ocr/ocr", &json!({})).await.status;
    until("the denial", async || status().await == 403).await;

    cluster.lacks(KEYS, "secret-admin", "/apply", grant(json!([key["id"]]))).await;
    cluster.ok(SECRETS, "/apply", grant(json!([key["id"]]))).await;
    until("the grant", async || status().await == 200).await;

    let exchange = |url| change("wiki", json!({ "service": "mcp", "token_exchange": { "url": url, "client_id": "gateway" } }));
    cluster.ok(SECRETS, "/apply", with(exchange(A), &stored("wiki"))).await;
    cluster.lacks(KEYS, "secret-admin", "/apply", exchange(B)).await;
}

#[tokio::test]
async fn an_edge_follows_a_moved_secret_and_says_what_its_own_file_lacks() {
    let first = wanting("first-secret").await;
    let second = wanting("first-secret").await;
    let third = wanting("file-secret").await;
    let cluster = Cluster::start(first.url()).await;
    let [allowed, private] = ["allowed", "private"].map(|name| write(cluster.directory.path(), name, "file-secret\n"));
    let (edge, client) = cluster.edge(json!({ "allowed_files": [allowed] })).await;
    let is_served_by = async |provider: &Canned| {
        let hits = provider.hits();
        client.post("/v1/chat/completions", &chat("a/b", "hello")).await.status == 200 && provider.hits() > hits
    };
    until("the first provider", async || is_served_by(&first).await).await;
    cluster.ok(SECRETS, "/apply", immediate(at(second.url()))).await;
    until("the second provider", async || is_served_by(&second).await).await;

    let from_file = |path: &Path| immediate(json!({ "base_url": third.url(), "credentials": [format!("file:{}", path.display())] }));
    let has_logged = |text: &str| edge.process.log().contains(text);
    cluster.ok(SECRETS, "/apply", from_file(&private)).await;
    until("a warning", async || has_logged("credential `private` is disabled")).await;
    until("the revision", async || !is_served_by(&second).await).await;
    assert!(!is_served_by(&third).await && cluster.get("/edges").await["edges"][0]["refused"].is_null());
    cluster.ok(SECRETS, "/apply", from_file(&allowed)).await;
    until("the third provider", async || is_served_by(&third).await).await;

    assert!(!has_logged("storage."));
    let rules = json!({ "rules": { "guardrails": ["g"], "store_responses": true } });
    let upserts = [upsert("guardrail", "g", json!({ "action": "mask", "detect": ["email"] })), upsert("defaults", "mesh", rules)];
    cluster.ok(OPERATOR, "/apply", json!({ "upserts": upserts, "immediate": true })).await;
    until("the warning", async || has_logged("set `storage.redis`")).await;
    assert!(!has_logged("placeholders will differ"), "the sealing key gives it a secret");
}
