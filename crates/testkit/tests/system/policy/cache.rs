//! The response cache.

use std::time::Duration;

use serde_json::{Value, json};
use tidegate_provider_sim::Script;
use tidegate_testkit::Redis;
use tidegate_testkit::TestClient;

use super::{CHAT, Gateway, World, chat, in_every_api, output, until, with};

const STATUS: &str = "x-openrouter-cache-status";

fn asking(edge: &Gateway, key: &str) -> TestClient {
    edge.key(key).with_header("x-openrouter-cache", "true")
}

#[tokio::test]
async fn a_hit_is_the_same_response_with_a_new_id_and_no_cost() {
    let world = World::new();
    let edge = world.edge(json!({})).await;
    let mut spent = 0.0;
    for (path, body) in [false, true].into_iter().flat_map(|stream| in_every_api("test/chat", "Hi", stream)) {
        let miss = asking(&edge, "ann").post(&path, &body).await;
        let hit = asking(&edge, "ann").post(&path, &body).await;
        assert_eq!([miss.header(STATUS), hit.header(STATUS)], ["MISS", "HIT"], "{path}");
        assert_eq!(
            [hit.header("x-openrouter-cache-source-id"), hit.header("content-type")],
            [miss.header("x-generation-id"), miss.header("content-type")]
        );
        assert!(!output(&hit.text()).is_empty() && output(&hit.text()) == output(&miss.text()), "{path}: {}", hit.text());
        assert!(hit.text().contains(r#""cost":0,"#) && !hit.text().contains(&miss.header("x-generation-id")[4..]), "{}", hit.text());
        let record = edge.key("ann").get(&format!("/v1/generation?id={}", miss.header("x-generation-id"))).await.json();
        spent += record["data"]["total_cost"].as_f64().expect("a cost");
    }
    assert_eq!(world.hits("chat"), 8);
    let row = until(async || {
        let usage: Value = serde_json::from_str(&edge.operations("/usage?by=provider").await).expect("JSON");
        usage["rows"].as_array()?.iter().find(|row| row["provider"] == "Response cache" && row["requests"] == 8).cloned()
    })
    .await;
    let usd = |name: &str| row[name].to_string().trim_matches('"').parse::<f64>().unwrap_or_else(|_| panic!("{row}"));
    assert!((usd("cache_savings_usd") - spent).abs() < 1e-12 && usd("charged_usd") == 0.0, "{row}");
    edge.stop().await;
}

#[tokio::test]
async fn only_the_same_request_of_the_same_key_hits() {
    let world = World::new();
    let rules = |cache: &str| json!({ "rules": { "cache": cache } });
    let edge = world.edge(json!({ "workspaces": { "lab": rules("always"), "other": rules("never") } })).await;
    let request = chat("test/chat", "Hi");
    let status = async |client: TestClient, body: &Value| client.post(CHAT, body).await.header(STATUS).to_owned();
    world.sims["chat"].push_script(Script::status(400));
    assert_eq!([status(edge.key("ann"), &request).await, status(edge.key("ann"), &request).await], ["MISS"; 2], "an error is not stored");
    let spaced = edge.key("ann").send(http::Method::POST, CHAT, serde_json::to_vec_pretty(&request).expect("JSON").into()).await;
    assert_eq!(spaced.header(STATUS), "HIT");
    let cases = [
        (edge.key("bob"), request.clone(), "MISS"),
        (edge.key("ann"), chat("test/chat", "H i"), "MISS"),
        (edge.key("ann").with_header("x-openrouter-cache", "false"), request.clone(), ""),
        (edge.key("ann").with_header("x-openrouter-cache-clear", "true"), request.clone(), "MISS"),
        (edge.key("ann"), with(request.clone(), json!({ "provider": { "zdr": true } })), "BYPASS"),
        (asking(&edge, "eve"), request.clone(), "BYPASS"),
    ];
    for (index, (client, body, expected)) in cases.into_iter().enumerate() {
        assert_eq!(status(client, &body).await, expected, "case {index}");
    }
    assert_eq!(edge.key("ann").with_header("x-openrouter-cache-ttl", "soon").post(CHAT, &request).await.status, 400);
    edge.stop().await;
}

#[tokio::test]
async fn identical_requests_in_flight_share_one_call_and_a_cut_stream_is_not_stored() {
    let world = World::new();
    let edge = world.edge(json!({})).await;
    let client = asking(&edge, "ann");
    let request = with(chat("test/chat", "Hi"), json!({ "stream": true }));
    world.sims["chat"].push_script(Script { first_token: Some(Duration::from_millis(200)), .."cut=3".parse().expect("a script") });
    let responses = futures_util::future::join_all((0..10).map(|_| client.post(CHAT, &request))).await;
    let complete = responses.iter().filter(|response| !response.text().contains("\"error\"")).count();
    assert_eq!((complete, world.hits("chat")), (9, 2));
    edge.stop().await;
}

#[tokio::test]
async fn edges_share_entries_in_redis_and_not_across_guardrails() {
    let world = World::new();
    let redis = Redis::start();
    let shared = json!({ "storage": { "redis": { "address": format!("127.0.0.1:{}", redis.port) } } });
    let masking =
        json!({ "guardrails": { "pii": { "action": "mask", "detect": ["email"] } }, "defaults": { "rules": { "guardrails": ["pii"] } } });
    let masking = with(shared.clone(), masking);
    let edges = [world.edge(masking.clone()).await, world.edge(masking).await, world.edge(shared).await];
    let request = chat("test/chat", r#"<sim-answers>[{"say": "To a@example.com"}]</sim-answers>"#);
    for (edge, expected) in edges.iter().zip(["MISS", "HIT", "MISS"]) {
        let response = asking(edge, "ann").post(CHAT, &request).await;
        assert_eq!((response.header(STATUS), &*output(&response.text())), (expected, "To a@example.com"));
    }
    drop(redis);
    for edge in edges {
        assert_eq!(asking(&edge, "ann").post(CHAT, &request).await.status, 200, "without Redis it is a miss");
        edge.stop().await;
    }
}
