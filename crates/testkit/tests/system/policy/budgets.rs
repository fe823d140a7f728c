//! Limits over groups and per user, the switch to a cheaper model, and alerts.

use serde_json::{Value, json};
use tidegate_testkit::Redis;
use tidegate_testkit::TestClient;
use tidegate_testkit::raw::RawUpstream;

use super::{CHAT, World, chat, until, with};

/// Sends the request until it is rejected, and returns how often it was served.
pub(super) async fn until_spent(client: &TestClient, request: &Value) -> usize {
    for served in 0..100 {
        if client.post(CHAT, request).await.status == 402 {
            return served;
        }
    }
    panic!("the budget never ran out");
}

#[tokio::test]
async fn a_spent_budget_of_a_group_removes_its_models_from_the_choice() {
    let world = World::new();
    let budget = json!({ "spend_per_day": 0.15, "models": ["test/g*"] });
    let keys = json!({ "ann": { "limits": [budget] }, "bob": { "limits": [with(budget.clone(), json!({ "fallback": "test/chat" }))] } });
    let edge = world.edge(json!({ "keys": keys })).await;
    assert!(until_spent(&edge.key("ann"), &chat("test/gpt", "Hi")).await > 0);
    let listed = edge.key("ann").post(CHAT, &with(chat("test/gpt", "Hi"), json!({ "models": ["test/gemini", "test/claude"] }))).await;
    assert_eq!(listed.json()["model"], "test/claude");
    assert_eq!(listed.header("x-tidegate-fallback"), "limit=spend_day; from=test/gpt; to=test/claude");

    let mut models = Vec::new();
    for _ in 0..30 {
        models.push(edge.key("bob").post(CHAT, &chat("test/gpt", "Hi")).await.json()["model"].clone());
    }
    models.dedup();
    assert_eq!(models, ["test/gpt", "test/chat"]);
    edge.stop().await;
}

#[tokio::test]
async fn a_free_model_is_served_beside_an_overspent_budget() {
    let world = World::new();
    let endpoint = |slug: &str, price: u32| json!({ "model": format!("test/{slug}"), "provider": slug, "prices": { "prompt": price, "completion": price }, "context_length": 4_000 });
    let config = |budget: f64| {
        let endpoints = [endpoint("gpt", 1_000), endpoint("chat", 0), endpoint("claude", 1), endpoint("gemini", 1)];
        json!({ "endpoints": endpoints, "ledger": { "directory": world.folder.path().join("ledger") }, "keys": { "ann": { "limits": [{ "spend_total": budget }] } } })
    };
    let edge = world.edge(config(10.0)).await;
    assert_eq!(edge.key("ann").post(CHAT, &chat("test/gpt", "Hi")).await.status, 200);
    edge.stop().await;
    let edge = world.edge(config(0.001)).await;
    until_spent(&edge.key("ann"), &chat("test/claude", "Hi")).await;
    assert_eq!(edge.key("ann").post(CHAT, &chat("test/chat", "Hi")).await.status, 200);
    edge.stop().await;
}

#[tokio::test]
async fn each_user_has_a_budget_across_edges_and_only_a_trusted_key_names_users() {
    let world = World::new();
    let redis = Redis::start();
    let config = json!({
        "quota": { "redis": { "address": format!("127.0.0.1:{}", redis.port), "call_timeout": "5s", "connect_timeout": "5s" } },
        "workspaces": { "lab": { "limits": [{ "spend_per_day": 0.15, "per_user": true }] } },
        "keys": { "ann": { "rules": { "trust_user": true, "max_users": 2 } } },
    });
    let edges = [world.edge(config.clone()).await, world.edge(config).await];
    let by = |user: &str| with(chat("test/gpt", "Hi"), json!({ "user": user }));
    assert!(until_spent(&edges[0].key("ann"), &by("one")).await > 0);
    // What a slice of the first edge still holds is no more than one request.
    assert!(until_spent(&edges[1].key("ann"), &by("one")).await <= 1);
    let statuses = [edges[1].key("ann").post(CHAT, &by("two")).await.status, edges[1].key("ann").post(CHAT, &by("three")).await.status];
    assert_eq!(statuses, [200, 429]);

    assert!(until_spent(&edges[0].key("bob"), &by("one")).await > 0, "an untrusted key is a user of its own");
    assert!(until_spent(&edges[0].key("bob"), &by("another")).await <= 1);
    for edge in edges {
        edge.stop().await;
    }
}

#[tokio::test]
async fn edges_send_each_alert_once_and_sign_it() {
    let world = World::new();
    let redis = Redis::start();
    let hook = RawUpstream::bind().await;
    let secret = |name: &str, text: &str| {
        std::fs::write(world.folder.path().join(name), text).expect("a file");
        json!({ "name": name, "secret": format!("file:{}", world.folder.path().join(name).display()) })
    };
    let credentials = [secret("signing", "whsec_c2VjcmV0"), secret("path", "T0/B0")];
    let config = json!({
        "quota": { "redis": { "address": format!("127.0.0.1:{}", redis.port), "call_timeout": "5s", "connect_timeout": "5s" } },
        "providers": { "slack": { "service": "webhook", "base_url": format!("http://{}/services", hook.addr()), "credentials": credentials } },
        "workspaces": { "lab": { "limits": [{ "spend_per_day": 0.15, "warn_at": 50 }], "rules": { "alerts": ["slack"] } } },
    });
    let edges = [world.edge(config.clone()).await, world.edge(config).await];
    for edge in &edges {
        until_spent(&edge.key("ann"), &chat("test/gpt", "Hi")).await;
    }
    let mut kinds = Vec::new();
    for _ in 0..2 {
        let mut call = hook.accept().await;
        call.respond("200 OK", "connection: close\r\n", "ok").await;
        let header = |name: &str| call.head.lines().find_map(|line| line.strip_prefix(name)).expect("a header");
        let body = String::from_utf8_lossy(&call.body);
        let signed = format!("{}.{}.{body}", header("webhook-id: "), header("webhook-timestamp: "));
        let signature =
            base64::Engine::decode(&base64::engine::general_purpose::STANDARD, header("webhook-signature: v1,")).expect("base64");
        aws_lc_rs::hmac::verify(&aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, b"secret"), signed.as_bytes(), &signature)
            .expect("valid");
        assert!(
            call.head.starts_with("POST /services/T0/B0 ") && !call.head.contains("whsec") && body.contains("of workspace `lab`"),
            "{body}"
        );
        kinds.push(serde_json::from_str::<Value>(&body).expect("JSON")["type"].to_string());
    }
    kinds.sort();
    assert_eq!(kinds, ["\"budget.exhausted\"", "\"budget.warning\""]);
    // Both edges saw the budget run out.
    let metrics = async || edges[0].operations("/metrics").await + &edges[1].operations("/metrics").await;
    until(async || metrics().await.contains("sent_elsewhere").then_some(())).await;
    for edge in edges {
        edge.stop().await;
    }
}

#[tokio::test]
async fn a_warning_counts_what_was_spent_and_not_what_is_reserved() {
    let world = World::new();
    let hook = RawUpstream::bind().await;
    let edge = world
        .edge(json!({
            "providers": { "slack": { "service": "webhook", "base_url": format!("http://{}/services", hook.addr()) } },
            "workspaces": { "lab": { "limits": [{ "spend_per_day": 0.15, "warn_at": 50 }], "rules": { "alerts": ["slack"] } } },
        }))
        .await;
    let client = edge.key("ann");
    let spent = async || client.get("/v1/key").await.json()["data"]["usage_daily"].as_f64().expect("an amount");
    assert_eq!(client.post(CHAT, &chat("test/gpt", "Hi")).await.status, 200);
    assert!(edge.operations("/metrics").await.contains("notice=\"warning\""), "its reservation was beyond the threshold");
    while spent().await < 0.075 {
        assert_eq!(client.post(CHAT, &with(chat("test/gpt", "Hi"), json!({ "max_tokens": 100 }))).await.status, 200);
    }

    let mut call = hook.accept().await;
    call.respond("200 OK", "connection: close\r\n", "ok").await;
    let warning: Value = serde_json::from_slice(&call.body).expect("JSON");
    let remaining = warning["data"]["remaining_usd"].as_f64().expect("an amount");
    assert!((remaining - (0.15 - spent().await)).abs() < 1e-4, "{warning}");
    edge.stop().await;
}

#[tokio::test]
async fn another_edge_resolves_the_incident_of_one_that_was_replaced() {
    let world = World::new();
    let redis = Redis::start();
    let pager = RawUpstream::bind().await;
    let routing_key = world.folder.path().join("routing-key");
    std::fs::write(&routing_key, "of-the-service").expect("a file");
    let with_budget = |amount: f64| {
        let credentials = [format!("file:{}", routing_key.display())];
        json!({
            "quota": { "redis": { "address": format!("127.0.0.1:{}", redis.port), "call_timeout": "5s", "connect_timeout": "5s" } },
            "providers": { "pager": { "service": "pagerduty", "base_url": format!("http://{}/v2", pager.addr()), "credentials": credentials } },
            "workspaces": { "lab": { "limits": [{ "spend_per_day": amount }], "rules": { "alerts": ["pager"] } } },
        })
    };
    let next_event = async || {
        let mut call = pager.accept().await;
        call.respond("202 Accepted", "connection: close\r\n", "{}").await;
        serde_json::from_slice::<Value>(&call.body).expect("JSON")
    };
    let first = world.edge(with_budget(0.15)).await;
    until_spent(&first.key("ann"), &chat("test/gpt", "Hi")).await;
    let trigger = next_event().await;
    until(async || redis.ask("EXISTS q:{alerts}:unresolved").contains('1').then_some(())).await;
    first.stop().await;

    let second = world.edge(with_budget(15.0)).await;
    // In place of waiting until it expires.
    assert_eq!(redis.ask(r#"EVAL "return redis.call('DEL', unpack(redis.call('KEYS', 'q:{alerts}:alive:*')))" 0"#), ":1");
    let resolve = next_event().await;
    assert_eq!((&resolve["event_action"], &resolve["dedup_key"]), (&json!("resolve"), &trigger["dedup_key"]));
    second.stop().await;
}

#[tokio::test]
async fn a_restart_refills_no_end_users_budget_and_the_totals_have_no_names() {
    let world = World::new();
    let directory = world.folder.path().join("ledger");
    let limit = json!({ "spend_per_day": 0.15, "per_user": true, "model": "test/gpt", "time_zone": "Asia/Kolkata" });
    let config = json!({ "ledger": { "directory": directory }, "keys": { "ann": { "limits": [limit], "rules": { "trust_user": true } } } });
    let of = |user: &str| with(chat("test/gpt", "Hi"), json!({ "user": user }));
    let edge = world.edge(config.clone()).await;
    let served = until_spent(&edge.key("ann"), &of("customer-1")).await;
    assert_eq!(until_spent(&edge.key("ann"), &chat("test/gpt", "Hi")).await, served, "requests without a name count together");
    assert_eq!(edge.key("ann").post(CHAT, &with(of("customer-2"), json!({ "model": "test/chat" }))).await.status, 200);
    edge.stop().await;

    let edge = world.edge(config).await;
    assert_eq!(until_spent(&edge.key("ann"), &of("customer-1")).await, 0);
    assert_eq!(until_spent(&edge.key("ann"), &chat("test/gpt", "Hi")).await, 0);
    assert_eq!(until_spent(&edge.key("ann"), &of("customer-2")).await, served, "the other model has not counted");
    edge.stop().await;

    let files = std::fs::read_dir(&directory).expect("the ledger").map(|file| file.expect("a file").path());
    let totals: Vec<_> = files.filter(|path| path.to_string_lossy().contains("totals")).collect();
    assert!(!totals.is_empty());
    for path in totals {
        let bytes = std::fs::read(&path).expect("the totals");
        assert!(!String::from_utf8_lossy(&bytes).contains("customer-1"), "{path:?}");
    }
}

#[tokio::test]
async fn what_was_spent_at_another_gateway_counts_until_its_reset() {
    let world = World::new();
    let key =
        |spent: f64, until: &str| json!({ "limits": [{ "spend_per_month": 0.3, "already_spent": spent, "already_spent_until": until }] });
    let edge = world.edge(json!({ "keys": { "ann": key(0.3, "2999-01-01"), "bob": key(0.3, "2020-01-01") } })).await;
    assert_eq!(until_spent(&edge.key("ann"), &chat("test/gpt", "Hi")).await, 0);
    assert_eq!(edge.key("ann").get("/v1/key").await.json()["data"]["tidegate"]["limits"][0]["used"], 0.3);
    assert!(until_spent(&edge.key("bob"), &chat("test/gpt", "Hi")).await > 1);
    edge.stop().await;
}
