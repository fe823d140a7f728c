//! Black-box tests of `/keys`: management keys create, update and delete API keys through an edge that follows a control node.

use http::Method;
use serde_json::{Value, json};
use tidegate_proto::Kind;
use tidegate_proto::v1::sync_client::SyncClient;
use tidegate_proto::v1::{Change, CreateKey, KeyRole, ManageOperation, ManageRequest, Resource, ScimRequest, command};
use tidegate_testkit::control::{Body, Following, FollowingEdge, id, key_of};
use tidegate_testkit::wait::until;
use tidegate_testkit::{TestClient, TestResponse, Topology, chat};

const MANAGER: &str = "a-management-key-of-this-test";
const KEYS: &str = "/api/v1/keys";

fn one() -> Following {
    Topology::new().provider("a", |p| p.price = "2".into()).under_control()
}

/// Makes a management key and waits until the edge knows it.
async fn manager(following: &Following, edge: &FollowingEdge, id: &str, text: &str, organisation: &str) -> TestClient {
    let mut key = key_of(id, text, "");
    key.set_role(KeyRole::Management);
    key.organisation = organisation.to_owned();
    let index = following.node.agree(command::Body::CreateKey(CreateKey { key: Some(key), ..CreateKey::default() }));
    following.node.until_applied("e", index).await;
    edge.client().with_key(text)
}

async fn change(client: &TestClient, method: Method, hash: &str, body: &Value) -> TestResponse {
    client.send(method, &format!("{KEYS}/{hash}"), body.to_string().into()).await
}

/// A good response to `PATCH`.
async fn patch(client: &TestClient, hash: &str, body: Value) -> Value {
    let response = change(client, Method::PATCH, hash, &body).await;
    assert_eq!(response.status, 200, "{body}: {}", response.text());
    response.json()["data"].clone()
}

async fn ask(client: &TestClient) -> u16 {
    client.post("/v1/chat/completions", &chat("m", "hello")).await.status
}

async fn hashes(client: &TestClient, query: &str) -> Vec<String> {
    let response = client.get(&format!("{KEYS}{query}")).await;
    assert_eq!(response.status, 200, "{}", response.text());
    let keys = response.json()["data"].as_array().expect("a list").clone();
    keys.iter().map(|key| key["hash"].as_str().expect("a hash").to_owned()).collect()
}

#[tokio::test]
async fn amounts_keep_more_digits_than_a_double_has() {
    let following = Topology::new().provider("a", |p| p.price = "0.123457".into()).under_control();
    let edge = following.ready_edge("e").await;
    let manager = manager(&following, &edge, "manager", MANAGER, "").await;
    let made = manager.post(KEYS, &json!({ "name": "ci", "limit": 100_000_000 })).await.json();
    let user = edge.client().with_key(made["key"].as_str().expect("the key"));
    assert_eq!(ask(&user).await, 200);

    let path = format!("{KEYS}/{}", made["data"]["hash"].as_str().expect("a hash"));
    let remaining = async || {
        let text = manager.get(&path).await.text();
        let (_, rest) = text.split_once(r#""limit_remaining":"#).expect("the field");
        rest.split([',', '}']).next().expect("its value").to_owned()
    };
    until("the request is in the key's usage", async || remaining().await != "100000000").await;
    let left = remaining().await;
    assert!(left.starts_with("99999999.99") && left.len() > 18, "{left}");
}

#[tokio::test]
async fn a_key_lives_from_its_creation_to_its_end() {
    let following = one();
    let edge = following.ready_edge("e").await;
    let manager = manager(&following, &edge, "manager", MANAGER, "").await;

    let asked = json!({ "name": "ci", "limit": 5, "limit_reset": "daily", "expires_at": "2100-01-01T00:00:00Z" });
    let made = manager.post(KEYS, &asked).await;
    assert_eq!(made.status, 201, "{}", made.text());
    let text = made.json()["key"].as_str().expect("the key, once").to_owned();
    let data = made.json()["data"].clone();
    let hash = data["hash"].as_str().expect("a hash").to_owned();
    assert!(text.starts_with("tg_live_") && hash.len() == 64, "{text} {hash}");
    assert_eq!((&data["name"], &data["limit"], &data["limit_reset"]), (&json!("ci"), &json!(5), &json!("daily")));
    assert_eq!((&data["expires_at"], &data["disabled"]), (&json!("2100-01-01T00:00:00.000Z"), &json!(false)));
    assert_eq!((&data["limit_remaining"], &data["usage"]), (&json!(5), &json!(0)));

    // The response came after this edge had taken it in.
    let user = edge.client().with_key(&text);
    assert_eq!(ask(&user).await, 200);
    // The ledger takes a response in a moment after its last byte.
    let itself = loop {
        let itself = user.get("/v1/key").await.json()["data"].clone();
        if itself["usage"].as_f64().is_some_and(|usage| usage > 0.0) {
            break itself;
        }
        tokio::task::yield_now().await;
    };
    assert_eq!((&itself["hash"], &itself["limit"], itself["limit_reset"].as_str()), (&json!(hash), &json!(5), Some("daily")));
    let shown = manager.get(&format!("/v1/keys/{hash}")).await;
    let shown_data = shown.json()["data"].clone();
    for field in ["usage", "usage_daily", "usage_monthly"] {
        assert_eq!(shown_data[field], itself[field], "{field}");
    }
    assert!(shown_data["limit_remaining"].as_f64().is_some_and(|left| left > 4.0 && left < 5.0), "{shown_data}");
    assert!(!shown.text().contains(&text), "the text was there once");
    let id = shown_data["tidegate"]["id"].as_str().expect("an id").to_owned();
    assert_eq!(manager.get(&format!("{KEYS}/{id}")).await.json()["data"]["hash"], json!(hash), "its id names it too");

    // The first key of the mesh and this one; management keys are not among them.
    let listed = hashes(&manager, "").await;
    assert!(listed.len() == 2 && listed.contains(&hash), "{listed:?}");
    assert_eq!(hashes(&manager, "?offset=1").await.len(), 1);

    let poor = patch(&manager, &hash, json!({ "limit": 0.000001 })).await;
    assert_eq!((&poor["limit"], &poor["limit_reset"], &poor["limit_remaining"]), (&json!(0.000001), &json!("daily"), &json!(0)));
    assert!(manager.get(&format!("{KEYS}/{hash}")).await.text().contains(r#""limit":0.000001,"#), "no exponent");
    // What was spent before is told to the counter of a new limit a moment later.
    let mut status = ask(&user).await;
    for _ in 0..1_000 {
        if status == 402 {
            break;
        }
        tokio::task::yield_now().await;
        status = ask(&user).await;
    }
    assert_eq!(status, 402);
    let free = patch(&manager, &hash, json!({ "limit": null, "name": "ci 2", "expires_at": null })).await;
    assert_eq!((&free["limit"], &free["name"], &free["expires_at"]), (&Value::Null, &json!("ci 2"), &Value::Null));
    assert_eq!(ask(&user).await, 200);

    patch(&manager, &hash, json!({ "disabled": true })).await;
    assert_eq!(ask(&user).await, 401);
    assert!(!hashes(&manager, "").await.contains(&hash) && hashes(&manager, "?include_disabled=true").await.contains(&hash));
    patch(&manager, &hash, json!({ "disabled": false })).await;
    assert_eq!(ask(&user).await, 200);

    let gone = change(&manager, Method::DELETE, &hash, &json!({})).await;
    assert_eq!((gone.status, gone.json()), (200, json!({ "deleted": true })));
    assert_eq!(ask(&user).await, 401);
    assert_eq!(manager.get(&format!("{KEYS}/{hash}")).await.status, 404);
    assert_eq!(ask(&edge.client()).await, 200, "others are not concerned");

    let state = following.node.published().load();
    let said: Vec<_> = state.audit().entries().filter(|entry| entry.actor == "key:manager").map(|entry| entry.action.clone()).collect();
    assert_eq!(
        (said.first().map(String::as_str), said.last().map(String::as_str), said.len()),
        (Some("create_key"), Some("revoke_keys"), 6)
    );
    edge.edge.shutdown().await;
}

#[tokio::test]
async fn a_request_that_is_sent_again_makes_one_key() {
    let following = one();
    let edge = following.ready_edge("e").await;
    let manager = manager(&following, &edge, "manager", MANAGER, "").await.with_header("idempotency-key", "7");
    let first = manager.post(KEYS, &json!({ "name": "ci" })).await.json();
    let second = manager.post(KEYS, &json!({ "name": "ci" })).await.json();
    assert_eq!(first["data"]["hash"], second["data"]["hash"]);
    assert!(first["key"].is_string() && second.get("key").is_none(), "{second}");
    assert_eq!(manager.post(KEYS, &json!({ "name": "other" })).await.status, 422, "a name for one request");
    edge.edge.shutdown().await;
}

#[tokio::test]
async fn the_wrong_kind_of_key_and_wrong_requests_are_rejected() {
    let following = one();
    let edge = following.ready_edge("e").await;
    let manager = manager(&following, &edge, "manager", MANAGER, "").await;
    let inference = edge.get(KEYS).await;
    assert_eq!((inference.status, inference.error_type().as_str()), (403, "permission_denied"), "{}", inference.text());
    assert_eq!(edge.post(KEYS, &json!({ "name": "x" })).await.status, 403);
    assert_eq!(ask(&manager).await, 403, "nor does a management key call models");
    assert_eq!(edge.client().without_key().get(KEYS).await.status, 401);
    for body in [
        json!({}),
        json!([]),
        json!({ "name": " " }),
        json!({ "name": "x", "limit": -1 }),
        json!({ "name": "x", "limit": "5" }),
        json!({ "name": "x", "limit": 5, "limit_reset": "hourly" }),
        json!({ "name": "x", "limitt": 5 }),
        json!({ "name": "x", "expires_at": 5 }),
        json!({ "name": "x", "expires_at": "2026-12-31T00:00:00+02:00" }),
        json!({ "name": "x", "include_byok_in_limit": true }),
    ] {
        let response = manager.post(KEYS, &body).await;
        assert_eq!((response.status, response.error_type().as_str()), (400, "invalid_request"), "{body}: {}", response.text());
    }
    assert_eq!(manager.post(KEYS, &json!({ "name": "x", "workspace_id": "nowhere" })).await.status, 404);
    assert_eq!(manager.get(&format!("{KEYS}?offset=few")).await.status, 400);
    // Itself it does not reach: a management key cannot lock itself out, or make others of its kind.
    for handle in ["nothing", "manager", &"0".repeat(64)] {
        assert_eq!(manager.get(&format!("{KEYS}/{handle}")).await.status, 404, "{handle}");
        assert_eq!(change(&manager, Method::DELETE, handle, &json!({})).await.status, 404, "{handle}");
    }
    let wrong = manager.post(&format!("{KEYS}/x"), &json!({})).await;
    assert_eq!((wrong.status, wrong.header("allow")), (405, "GET, HEAD, PATCH, DELETE, OPTIONS"));
    edge.edge.shutdown().await;
}

#[tokio::test]
async fn a_management_key_of_an_organisation_reaches_its_keys_only() {
    let following = one();
    following.node.put(&[(Kind::Organisation, "acme", Body::default()), (Kind::Organisation, "other", Body::default())]);
    let edge = following.ready_edge("e").await;
    let acme = manager(&following, &edge, "manager", MANAGER, "acme").await;
    let other = manager(&following, &edge, "other", "another-management-key", "other").await;
    assert!(hashes(&acme, "").await.is_empty(), "the first key belongs to nobody");
    let made = acme.post(KEYS, &json!({ "name": "ci" })).await.json();
    assert_eq!(made["data"]["tidegate"]["organisation"], "acme");
    let hash = made["data"]["hash"].as_str().expect("a hash").to_owned();
    assert_eq!(hashes(&acme, "").await, std::slice::from_ref(&hash));
    assert!(hashes(&other, "").await.is_empty());
    assert_eq!(change(&other, Method::DELETE, &hash, &json!({})).await.status, 404);
    edge.edge.shutdown().await;
}

/// Edges hold digests of all keys, but not their texts: one that lies gets nothing.
#[tokio::test]
async fn an_edge_cannot_act_for_a_key_that_it_was_not_sent() {
    let following = one();
    let edge = following.ready_edge("e").await;
    manager(&following, &edge, "manager", MANAGER, "").await;
    let mut client = SyncClient::connect(format!("http://{}", following.node.address())).await.expect("the node listens");
    let mut list = async |public_id: &str, key: &str| {
        let operation = ManageOperation::List.into();
        let request = ManageRequest { public_id: public_id.into(), key: key.into(), operation, ..ManageRequest::default() };
        client.manage(request).await.expect("an answer").into_inner().status
    };
    assert_eq!(list("manager", MANAGER).await, 200);
    assert_eq!(list("manager", "").await, 401);
    assert_eq!(list("manager", tidegate_testkit::KEY).await, 401);
    assert_eq!(list("test", MANAGER).await, 401);
    assert_eq!(list("test", tidegate_testkit::KEY).await, 403);
    let index = following.node.set_disabled("manager", true);
    following.node.until_applied("e", index).await;
    assert_eq!(list("manager", MANAGER).await, 401);
    edge.edge.shutdown().await;
}

/// The same holds for the token of a SCIM directory.
#[tokio::test]
async fn an_edge_cannot_act_for_a_directory_that_has_not_called_it() {
    let following = one();
    let digest = format!("blake3:{}", blake3::hash(b"scim-token").to_hex());
    let issuer = json!({ "issuer": "https://idp.test", "audiences": ["a"], "mappings": [{}], "scim": { "token_digest": digest } });
    let upserts = vec![Resource { id: Some(id(Kind::Issuer, "company")), body: issuer.to_string().into(), revision: 0 }];
    following.node.agree(command::Body::Change(Change { upserts, immediate: true, ..Change::default() }));
    let mut client = SyncClient::connect(format!("http://{}", following.node.address())).await.expect("the node listens");
    for (token, status) in [("scim-token", 200), ("", 401), (&digest, 401)] {
        let scim = ScimRequest { token: token.to_owned().into(), method: "GET".into(), path: "/Users".into(), ..ScimRequest::default() };
        let reply = client.manage(ManageRequest { scim: Some(scim), ..ManageRequest::default() }).await.expect("an answer");
        assert_eq!(reply.into_inner().status, status, "{token}");
    }
}

#[tokio::test]
async fn a_new_key_is_bound_by_the_policy_of_its_management_key() {
    let following = one();
    let edge = following.ready_edge("e").await;
    let mut key = key_of("manager", MANAGER, r#"{"allowed_models":["another"]}"#);
    key.set_role(KeyRole::Management);
    let index = following.node.agree(command::Body::CreateKey(CreateKey { key: Some(key), ..CreateKey::default() }));
    following.node.until_applied("e", index).await;
    let made = edge.client().with_key(MANAGER).post(KEYS, &json!({ "name": "child" })).await.json();
    assert_eq!(ask(&edge.client().with_key(made["key"].as_str().expect("a key"))).await, 403);
    edge.edge.shutdown().await;
}

#[tokio::test]
async fn without_a_control_plane_the_response_says_so() {
    let mesh = Topology::new().provider("a", |_| {}).start().await;
    let response = mesh.get(KEYS).await;
    assert_eq!(response.status, 404);
    assert!(response.text().contains("no control plane"), "{}", response.text());
    let response = mesh.get("/scim/v2/Users").await;
    assert_eq!(response.status, 501);
    assert!(response.text().contains("SCIM needs a control plane"), "{}", response.text());

    let following = one();
    let edge = following.ready_edge("e").await;
    let manager = manager(&following, &edge, "manager", MANAGER, "").await;
    following.node.kill().await;
    let response = loop {
        let response = manager.get(KEYS).await;
        assert_eq!(response.status, 503, "{}", response.text());
        // Until the edge has noticed, the call itself fails, which says less.
        if response.text().contains("No control node can be reached") {
            break response;
        }
    };
    assert_eq!(response.header("retry-after"), "5");
    assert_eq!(ask(&edge.client()).await, 200, "models are not concerned");
    following.node.revive().await;
    let found = async {
        while manager.get(KEYS).await.status != 200 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(30), found).await.expect("the edge finds it again");
    edge.edge.shutdown().await;
}
