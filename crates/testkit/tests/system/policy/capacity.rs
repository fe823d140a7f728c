//! Pools, priority classes and the queue, on one edge. `capacity/tests/simulation` has the rates and shares of a mesh.

#![expect(clippy::disallowed_methods, reason = "the clients end with the test's runtime")]

use serde_json::{Value, json};
use tidegate_provider_sim::Script;

use super::{CHAT, Gateway, World, chat, until, with};

/// A pool for `test/chat`, with room for one request a minute. The model also has a dearer endpoint.
fn pooled(pool: Value, more: Value) -> Value {
    let endpoint = |provider, price| {
        let prices = json!({ "prompt": price, "completion": price, "cache_read": 0.1 });
        json!({ "model": "test/chat", "provider": provider, "prices": prices, "context_length": 4_000, "provisioned": provider == "chat" })
    };
    let pool = with(json!({ "providers": ["chat"], "output_tokens_per_minute": 1 }), pool);
    with(json!({ "pools": { "main": pool }, "endpoints": [endpoint("chat", 1), endpoint("claude", 1_000)] }), more)
}

fn only_pooled() -> Value {
    with(chat("test/chat", "Hi"), json!({ "provider": { "only": ["chat"] } }))
}

async fn waiting(gateway: &Gateway, count: f64) {
    until(async || (gateway.metric("tidegate_pool_waiting_requests", "").await == count).then_some(())).await;
}

#[tokio::test]
async fn a_full_pool_spills_one_class_and_rejects_the_one_that_waits() {
    let world = World::new();
    let gateway = world.edge(pooled(json!({ "batch": { "wait": "50ms" } }), json!({}))).await;
    let ann = gateway.key("ann");
    let request = chat("test/chat", "Hi");
    assert_eq!(ann.post(CHAT, &request).await.status, 200);
    let spilled = ann.post(CHAT, &request).await;
    assert_eq!((spilled.status, world.hits("chat"), world.hits("claude")), (200, 1, 1));
    let explained = gateway.admin(&format!("/requests/{}/explain", spilled.header("x-generation-id"))).await.to_string();
    assert!(explained.contains("had no room in the pool main"), "{explained}");
    assert_eq!(gateway.metric("tidegate_edge_failovers_total", "").await, 0.0, "no attempt has failed");

    let rejected = gateway.key("ann").with_header("x-tidegate-priority", "batch").post(CHAT, &request).await;
    assert!(rejected.status == 429 && rejected.text().contains("pool_exhausted"), "{}", rejected.text());
    assert!(rejected.header("retry-after").parse::<u64>().expect("seconds") > 10 && world.hits("claude") == 1);

    let pool = gateway.admin("/capacity").await["pools"][0].clone();
    let counts = |class: usize| ["sent", "spilled", "rejected"].map(|count| pool["classes"][class][count].clone());
    assert_eq!((counts(1), counts(2)), ([1, 1, 0].map(Value::from), [0, 0, 1].map(Value::from)), "{pool}");
    let cost = spilled.json()["usage"]["cost"].as_f64().expect("a cost");
    assert!(pool["spillover_micro_usd"] == (cost * 1e6).round() as u64 && pool["workspaces"][0]["workspace"] == "lab", "{pool}");
    gateway.stop().await;
}

#[tokio::test]
async fn a_pool_counts_a_model_by_its_short_name() {
    for (name, spilled) in [("chat", 1), ("gpt", 0)] {
        let world = World::new();
        let gateway = world.edge(pooled(json!({ "models": [name] }), json!({}))).await;
        for _ in 0..2 {
            assert_eq!(gateway.key("ann").post(CHAT, &chat("test/chat", "Hi")).await.status, 200);
        }
        assert_eq!(world.hits("claude"), spilled, "{name}");
        gateway.stop().await;
    }
}

#[tokio::test]
async fn an_interactive_request_does_not_wait_for_what_lower_classes_have_used() {
    let world = World::new();
    let rules = |priority| json!({ "rules": { "priority": priority } });
    let more = json!({ "workspaces": { "lab": rules("standard") }, "keys": { "ann": rules("interactive"), "eve": rules("interactive") } });
    let gateway = world.edge(pooled(json!({ "standard": { "wait": "0s" } }), more)).await;
    let mut statuses = Vec::new();
    // `ann` cannot be above its workspace.
    for key in ["bob", "ann", "eve"] {
        statuses.push(gateway.key(key).post(CHAT, &only_pooled()).await.status);
    }
    assert_eq!(statuses, [200, 429, 200]);
    for asked in ["interactive", "urgent"] {
        let response = gateway.key("bob").with_header("x-tidegate-priority", asked).post(CHAT, &only_pooled()).await;
        assert!(response.status == 400 && response.text().contains("`standard` or `batch`"), "{}", response.text());
    }
    gateway.stop().await;
}

#[tokio::test]
async fn waiting_requests_pass_in_their_turn_and_a_client_that_leaves_is_never_sent() {
    let world = World::new();
    let pool = json!({ "output_tokens_per_minute": null, "requests_per_minute": 30, "burst": "100ms", "standard": { "wait": "60s" } });
    let gateway = world.edge(pooled(pool, json!({}))).await;
    let send = |key: &str| {
        let client = gateway.key(key);
        let request = with(only_pooled(), chat("test/chat", key));
        tokio::spawn(async move { client.post(CHAT, &request).await.status })
    };
    assert_eq!(send("ann").await.expect("a status"), 200);
    let flood: Vec<_> = (0..12).map(|_| send("ann")).collect();
    until(async || (gateway.metric("tidegate_pool_waiting_requests", "").await >= 8.0).then_some(())).await;
    let before = world.hits("chat");
    assert_eq!(send("eve").await.expect("a status"), 200);
    assert!(world.hits("chat") <= before + 3, "it has passed the flood");

    flood.iter().for_each(tokio::task::JoinHandle::abort);
    waiting(&gateway, 0.0).await;
    assert!(world.hits("chat") < 10);
    gateway.stop().await;
}

#[tokio::test]
async fn a_waiting_request_is_never_sent_once_its_key_is_disabled() {
    let world = World::new();
    let pool = json!({ "standard": { "wait": "120s" } });
    let gateway = world.edge(pooled(pool.clone(), json!({}))).await;
    let ann = gateway.key("ann");
    let request = only_pooled();
    assert_eq!(ann.post(CHAT, &request).await.status, 200);
    let (queued, ()) = tokio::join!(ann.post(CHAT, &request), async {
        waiting(&gateway, 1.0).await;
        gateway.0.reload(world.config(pooled(pool, json!({ "keys": { "ann": { "disabled": true } } }))).mesh).expect("a valid file");
    });
    assert_eq!((queued.status, world.hits("chat")), (401, 1), "{}", queued.text());
    gateway.stop().await;
}

#[tokio::test]
async fn a_full_queue_rejects_its_heaviest_user_first() {
    let world = World::new();
    let pool = json!({ "queue_bytes": "48KiB", "standard": { "wait": "120s" } });
    let gateway = world.edge(pooled(pool, json!({}))).await;
    let send = |key: &str| {
        let client = gateway.key(key);
        tokio::spawn(async move { client.post(CHAT, &only_pooled()).await.status })
    };
    assert_eq!(send("ann").await.expect("a status"), 200);
    let first = send("ann");
    waiting(&gateway, 1.0).await;
    let [second, displaced] = [send("ann"), send("ann")];
    waiting(&gateway, 3.0).await;
    assert_eq!(send("ann").await.expect("a status"), 429);
    let light = send("eve");
    until(async || (second.is_finished() || displaced.is_finished()).then_some(())).await;
    assert!(!light.is_finished() && !first.is_finished());
    [first, second, displaced, light].iter().for_each(tokio::task::JoinHandle::abort);
    waiting(&gateway, 0.0).await;
    gateway.stop().await;
}

#[tokio::test]
async fn without_a_pool_a_single_429_holds_nobody_back() {
    let world = World::new();
    let gateway = world.edge(json!({})).await;
    let ann = gateway.key("ann");
    let eve = gateway.key("eve");
    let request = chat("test/chat", "Hi");
    world.sims["chat"].push_script("status=429; retry-after=30".parse::<Script>().expect("a script"));
    for (key, status) in [(&ann, 429), (&eve, 200), (&ann, 200)] {
        assert_eq!(key.post(CHAT, &request).await.status, status);
    }
    gateway.stop().await;
}

#[tokio::test]
async fn a_cached_conversation_waits_before_it_spills_and_returns_afterwards() {
    for (wait, spills) in [("60s", false), ("0s", true)] {
        let world = World::new();
        let pool = json!({ "output_tokens_per_minute": null, "requests_per_minute": 20, "burst": "100ms", "standard": { "wait": wait } });
        let gateway = world.edge(pooled(pool, json!({}))).await;
        let agent = gateway.key("ann").with_header("x-session-id", "one");
        let turn = chat("test/chat", "Hi");
        assert_eq!(agent.post(CHAT, &only_pooled()).await.status, 200);
        until(async || {
            assert_eq!(agent.post(CHAT, &turn).await.status, 200);
            (world.hits("chat") == 2).then_some(())
        })
        .await;
        assert_eq!(world.hits("claude") > 0, spills);
        gateway.stop().await;
    }
}

#[tokio::test]
async fn a_request_that_the_vendors_429_ends_counts_as_rejected() {
    let world = World::new();
    let gateway = world.edge(pooled(json!({ "output_tokens_per_minute": 1_000_000 }), json!({}))).await;
    world.sims["chat"].push_script("status=429; retry-after=200".parse::<Script>().expect("a script"));
    for _ in 0..2 {
        assert_eq!(gateway.key("ann").post(CHAT, &only_pooled()).await.status, 429);
    }
    assert_eq!((world.hits("chat"), &gateway.admin("/capacity").await["pools"][0]["classes"][1]["rejected"]), (1, &json!(2)));
    gateway.stop().await;
}
