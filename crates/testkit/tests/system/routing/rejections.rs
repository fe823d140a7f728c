//! Tests a provider that starts to reject a field that the model table lists as supported.

use serde_json::{Value, json};
use tidegate_testkit::raw::completion;
use tidegate_testkit::{Canned, Mesh, TestResponse, Topology, key};

use super::{CHAT, costs, plain, topology};

const CLIENTS: [&str; 4] = ["first-key", "second-key", "third-key", "fourth-key"];

/// A provider that rejects requests with this field, in the words of OpenAI, and serves the others.
async fn rejecting(field: &str) -> Canned {
    let error = json!({ "message": format!("Unknown parameter: '{field}'."), "type": "invalid_request_error", "param": field });
    let canned = Canned::start("400 Bad Request", &json!({ "error": error }).to_string()).await;
    canned.only_to(&format!("\"{field}\""), &completion("well"));
    canned
}

fn with_clients() -> Topology {
    topology().with(|t| t.more_keys = CLIENTS.iter().map(|secret| key(secret, secret)).collect())
}

fn with(field: &str, value: Value) -> Value {
    let mut request = plain();
    request[field] = value;
    request
}

async fn ask(mesh: &Mesh, client: &str, request: &Value) -> TestResponse {
    mesh.client().with_key(client).post(CHAT, request).await
}

/// What the edge says it learnt.
async fn learnt(mesh: &Mesh) -> Vec<(String, bool)> {
    let status = mesh.operations().get("/status").await.json();
    let rejections = status["refusals"].as_array().expect("a list").iter();
    rejections.map(|rejection| (rejection["field"].as_str().expect("a name").to_owned(), rejection["left_out"] == true)).collect()
}

#[tokio::test]
async fn what_three_clients_met_spares_the_fourth() {
    let canned = rejecting("seed").await;
    let mesh = with_clients().provider("a", |p| p.served_by(&canned)).start().await;
    let request = with("seed", json!(7));
    for client in &CLIENTS[..3] {
        let response = ask(&mesh, client, &request).await;
        assert!(response.status == 400 && response.text().contains("seed"), "{client}: {}", response.text());
    }
    assert_eq!(learnt(&mesh).await, [("seed".to_owned(), true)]);
    let response = ask(&mesh, CLIENTS[3], &request).await;
    assert_eq!((response.status, response.header("x-tidegate-changed")), (200, "seed"), "{}", response.text());
}

#[tokio::test]
async fn a_rejected_effort_is_replaced_by_the_nearest_and_others_stay() {
    let error = json!({ "message": "Unsupported value: 'minimal' is not supported with this model.", "param": "reasoning_effort" });
    let canned = Canned::start("400 Bad Request", &json!({ "error": error }).to_string()).await;
    canned.only_to("\"minimal\"", &completion("well"));
    let mesh = with_clients().provider("a", |p| p.served_by(&canned)).start().await;
    let request = with("reasoning_effort", json!("minimal"));
    for client in &CLIENTS[..3] {
        assert_eq!(ask(&mesh, client, &request).await.status, 400, "{client}");
    }
    assert_eq!(learnt(&mesh).await, [("reasoning_effort=minimal".to_owned(), true)]);
    let response = ask(&mesh, CLIENTS[3], &request).await;
    assert_eq!((response.status, response.header("x-tidegate-changed")), (200, "reasoning"), "{}", response.text());
    let response = ask(&mesh, CLIENTS[3], &with("reasoning_effort", json!("high"))).await;
    assert_eq!((response.status, response.header("x-tidegate-changed")), (200, ""));
}

#[tokio::test]
async fn requests_go_elsewhere_with_what_cannot_be_left_out() {
    let canned = rejecting("tools").await;
    let mesh = with_clients().provider("a", |p| p.served_by(&canned)).provider("b", costs("9")).start().await;
    let mut request = with("tools", json!([{ "type": "function", "function": { "name": "find", "parameters": { "type": "object" } } }]));
    request["provider"] = json!({ "order": ["a", "b"] });
    for client in &CLIENTS[..3] {
        assert_eq!(ask(&mesh, client, &request).await.status, 200, "{client}: the other provider serves it");
    }
    assert_eq!((canned.hits(), learnt(&mesh).await), (3, vec![("tools".to_owned(), false)]));
    assert_eq!(ask(&mesh, CLIENTS[3], &request).await.status, 200);
    assert_eq!(canned.hits(), 3, "it is not asked for tools again");
    request["tools"] = Value::Null;
    assert_eq!(ask(&mesh, CLIENTS[3], &request).await.status, 200);
    assert_eq!(canned.hits(), 4, "and for everything else as before");
}

#[tokio::test]
async fn one_clients_mistake_changes_nothing_for_others() {
    let canned = rejecting("seed").await;
    let mesh = with_clients().provider("a", |p| p.served_by(&canned)).start().await;
    for _ in 0..10 {
        assert_eq!(ask(&mesh, CLIENTS[0], &with("seed", json!(7))).await.status, 400);
    }
    assert_eq!(learnt(&mesh).await, []);
    canned.only_to("nobody", &completion("well"));
    let response = ask(&mesh, CLIENTS[1], &with("seed", json!(7))).await;
    assert_eq!((response.status, response.header("x-tidegate-changed")), (200, ""), "the field still goes out");
}
