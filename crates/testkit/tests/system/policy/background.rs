//! Responses with `background: true`.

use http::Method;
use serde_json::{Value, json};
use tidegate_provider_sim::{Fault, Script};
use tidegate_testkit::Redis;
use tidegate_testkit::TestClient;

use super::{World, until, with};

const RESPONSES: &str = "/v1/responses";

fn storing() -> Value {
    json!({ "organisations": { "acme": { "rules": { "store_responses": true } } } })
}

fn background(model: &str) -> Value {
    json!({ "model": model, "input": "Tell me about tides.", "background": true })
}

/// The path of a new response.
async fn start(client: &TestClient, request: &Value) -> String {
    let queued = client.post(RESPONSES, request).await.json();
    assert!(queued["status"] == "queued" && queued["background"] == true, "{queued}");
    format!("{RESPONSES}/{}", queued["id"].as_str().expect("an ID"))
}

async fn with_status(client: &TestClient, path: &str, status: &str) -> Value {
    until(async || Some(client.get(path).await.json()).filter(|response| response["status"] == status)).await
}

fn events(stream: &str) -> Vec<Value> {
    stream.lines().filter_map(|line| line.strip_prefix("data: ")?.parse().ok()).collect()
}

#[tokio::test]
async fn another_edge_polls_resumes_and_continues_it_with_any_provider() {
    let world = World::new();
    let redis = Redis::start();
    let config = with(storing(), json!({ "storage": { "redis": { "address": format!("127.0.0.1:{}", redis.port) } } }));
    let edges = [world.edge(config.clone()).await, world.edge(config).await];
    let other = edges[1].key("ann");
    for model in ["test/chat", "test/gpt"] {
        let path = start(&edges[0].key("ann"), &background(model)).await;
        let all = events(&other.get(&format!("{path}?stream=true")).await.text());
        assert!(all.len() > 5 && all.iter().zip(0..).all(|(event, number)| event["sequence_number"] == number), "{all:?}");
        assert_eq!(events(&other.get(&format!("{path}?stream=true&starting_after=3")).await.text()), all[4..]);
        let done = with_status(&other, &path, "completed").await;
        assert!(
            done["background"] == true && done["usage"]["cost"].as_f64() > Some(0.0) && done == all[all.len() - 1]["response"],
            "{done}"
        );
        let next = json!({ "model": "test/claude", "input": "More.", "previous_response_id": done["id"] });
        assert!(other.post(RESPONSES, &next).await.status == 200 && world.sent("claude").contains("about tides"));
        for (method, path) in [(Method::GET, format!("{path}?stream=true")), (Method::POST, format!("{path}/cancel"))] {
            assert_eq!(edges[1].key("bob").send(method, &path, "".into()).await.status, 404);
        }
        assert_eq!(other.send(Method::DELETE, &path, "".into()).await.status, 200);
        assert_eq!(other.get(&path).await.status, 404);
    }
    assert_eq!((world.hits("chat"), world.hits("gpt")), (1, 1));
    for edge in edges {
        edge.stop().await;
    }
}

#[tokio::test]
async fn it_outlasts_its_client_until_it_is_cancelled() {
    let world = World::new();
    let gateway = world.edge(storing()).await;
    world.sims["chat"].push_script(Script { tokens_per_second: Some(2.0), ..Script::text("tide ".repeat(400)) });
    let ann = gateway.key("ann");
    let mut stream = ann.stream(RESPONSES, &with(background("test/chat"), json!({ "stream": true }))).await;
    let first = stream.next().await.expect("an event");
    let path = format!("{RESPONSES}/{}", first.data().expect("JSON")["response"]["id"].as_str().expect("an ID"));
    drop(stream);
    with_status(&ann, &path, "in_progress").await;
    assert_eq!(world.sims["chat"].stats().disconnects.len(), 0);
    assert_eq!(ann.post(&format!("{path}/cancel"), &json!({})).await.json()["status"], "cancelled");
    until(async || (world.sims["chat"].stats().disconnects.len() == 1).then_some(())).await;
    gateway.stop().await;
}

#[tokio::test]
async fn policy_rejects_it_at_once_and_a_provider_that_fails_ends_it() {
    let world = World::new();
    let keys = json!({ "bob": { "preferences": { "zdr": true } }, "eve": { "rules": { "store_responses": false } } });
    let gateway = world.edge(with(storing(), json!({ "keys": keys }))).await;
    for (key, model, reason) in
        [("bob", "test/chat", "zero data retention"), ("eve", "test/chat", "store_responses"), ("ann", "test/none", "not a model")]
    {
        let response = gateway.key(key).post(RESPONSES, &background(model)).await;
        assert!(response.status == 400 && response.text().contains(reason), "{}", response.text());
    }
    world.sims["chat"].set_fault(Some(Fault::Status { status: 503, retry_after: None }));
    let ann = gateway.key("ann");
    let request = background("test/chat");
    let path = start(&ann, &request).await;
    let failed = with_status(&ann, &path, "failed").await;
    assert!(failed["error"]["message"].as_str().is_some_and(|message| message.contains("provider")), "{failed}");
    assert_eq!(events(&ann.get(&format!("{path}?stream=true")).await.text())[0]["type"], "response.failed");
    world.sims["gpt"].set_fault(Some(Fault::Status { status: 429, retry_after: None }));
    let throttled = with_status(&ann, &start(&ann, &background("test/gpt")).await, "failed").await;
    assert_eq!([&failed["error"]["code"], &throttled["error"]["code"]], ["server_error", "rate_limit_exceeded"]);
    gateway.stop().await;
}
