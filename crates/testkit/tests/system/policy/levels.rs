//! The effective policy: its levels, and the features that read it.

use serde_json::{Value, json};

use super::{CHAT, World, chat, in_every_api, with};

#[tokio::test]
async fn each_level_narrows_the_models_and_the_lists_show_what_is_left() {
    let world = World::new();
    let gateway = world
        .edge(json!({
            "classes": { "any": { "models": ["test/gpt", "test/claude", "test/chat"] } },
            "organisations": { "acme": { "allowed_models": ["test/c*", "test/gemini"], "limits": [{ "spend_per_day": 3 }] } },
            "workspaces": { "lab": { "allowed_models": ["*/claude", "test/g*"] } },
            "keys": { "bob": { "allowed_models": ["auto/any", "test/gpt"] } },
        }))
        .await;
    for (key, expected) in
        [("eve", vec!["test/chat", "test/claude", "test/gemini"]), ("ann", vec!["test/claude", "test/gemini"]), ("bob", vec![])]
    {
        let listed = gateway.key(key).get("/v1/models").await;
        assert!(listed.header("cache-control").starts_with("private"));
        let mut listed: Vec<String> =
            listed.json()["data"].as_array().unwrap().iter().map(|model| model["id"].as_str().unwrap().into()).collect();
        listed.sort();
        assert_eq!(listed, expected, "{key}");
        for model in ["test/chat", "test/claude", "test/gemini", "test/gpt"] {
            let status = gateway.key(key).post(CHAT, &chat(model, "Hi")).await.status;
            assert_eq!(status, if expected.contains(&model) { 200 } else { 403 }, "{key}, {model}");
        }
    }
    let through_class = gateway.key("bob").post(CHAT, &chat("auto/any", "Hi")).await;
    assert_eq!(through_class.json()["model"], "test/claude", "a key's class does not lift the lists above it");
    let shown = gateway.key("bob").get("/v1/key").await.json()["data"].clone();
    assert_eq!(shown["allowed_models"], json!(["auto/any"]));
    assert!(shown["tidegate"]["spend_remaining"].as_f64().is_some_and(|left| left > 2.9 && left < 3.0), "{shown}");
    gateway.stop().await;
}

#[tokio::test]
async fn zero_data_retention_from_any_level_stops_all_storing() {
    let world = World::new();
    let zdr = json!({ "zdr": true });
    for (config, request) in [
        (json!({ "defaults": { "preferences": zdr } }), json!({})),
        (json!({ "organisations": { "acme": { "preferences": zdr } } }), json!({ "provider": { "zdr": false } })),
        (json!({ "workspaces": { "lab": { "preferences": zdr } } }), json!({})),
        (json!({ "keys": { "ann": { "preferences": zdr } } }), json!({})),
        (json!({ "presets": { "private": { "provider": zdr } } }), json!({ "preset": "private", "provider": { "sort": "price" } })),
        (json!({}), json!({ "provider": zdr })),
    ] {
        let gateway =
            world.edge(with(json!({ "defaults": { "rules": { "store_responses": true, "cache": "always" } } }), config.clone())).await;
        let ann = gateway.key("ann");
        let responses = with(json!({ "model": "test/chat", "input": "Hi" }), request.clone());
        let response = ann.post("/v1/responses", &responses).await;
        assert_eq!((response.status, response.header("x-openrouter-cache-status")), (200, "BYPASS"), "{config}");
        assert_eq!(ann.get(&format!("/v1/responses/{}", response.json()["id"].as_str().unwrap())).await.status, 404, "{config}");
        for (path, body) in [("/v1/responses", responses), (CHAT, with(chat("test/chat", "Hi"), request))] {
            let rejected = ann.post(path, &with(body, json!({ "store": true }))).await;
            assert!(rejected.status == 400 && rejected.text().contains("zero data retention"), "{config}, {path}: {}", rejected.text());
        }
        gateway.stop().await;
    }
}

#[tokio::test]
async fn inference_geo_stays_within_the_data_region() {
    let world = World::new();
    let endpoint = json!({ "model": "test/claude", "provider": "claude", "region": "us", "context_length": 1_000, "prices": { "prompt": 1, "completion": 1 } });
    let gateway = world.edge(json!({ "endpoints": [endpoint], "workspaces": { "lab": { "preferences": { "data_region": "us" } } } })).await;
    for (key, geo, status) in [("ann", "us", 200), ("ann", "global", 400), ("ann", "eu", 400), ("eve", "global", 200)] {
        let response = gateway.key(key).post("/v1/messages", &with(chat("test/claude", "Hi"), json!({ "inference_geo": geo }))).await;
        assert_eq!(response.status, status, "{key}, {geo}: {}", response.text());
    }
    assert_eq!(world.hits("claude"), 2);
    gateway.stop().await;
}

#[tokio::test]
async fn an_aggregator_gets_the_effective_policy_in_every_dialect() {
    let world = World::new();
    let aggregator = json!({ "quirks": { "aggregator": true } });
    let gateway = world
        .edge(json!({
            "providers": { "chat": aggregator, "claude": aggregator, "gpt": aggregator },
            "organisations": { "acme": { "preferences": { "zdr": true, "max_price": { "prompt": 500 } } } },
        }))
        .await;
    let asked = json!({ "zdr": false, "sort": "price", "ignore": ["gemini"], "max_price": { "prompt": 900, "completion": 450 } });
    for provider in ["chat", "claude", "gpt"] {
        for (path, body) in in_every_api(&format!("test/{provider}"), "Hi", false) {
            for (more, expected) in [
                (json!({}), json!({ "zdr": true, "max_price": { "prompt": 500.0 } })),
                (
                    json!({ "provider": asked }),
                    json!({ "zdr": true, "sort": "price", "max_price": { "prompt": 500.0, "completion": 450.0 } }),
                ),
            ] {
                let response = gateway.key("ann").post(&path, &with(body.clone(), more)).await;
                assert_eq!(response.status, 200, "{path} to {provider}: {}", response.text());
                assert_eq!(serde_json::from_str::<Value>(&world.sent(provider)).unwrap()["provider"], expected, "{path} to {provider}");
            }
        }
    }
    gateway.stop().await;
}

#[tokio::test]
async fn a_limits_fallback_has_cache_entries_of_its_own_and_keeps_its_header() {
    let world = World::new();
    let limit = json!({ "requests_per_minute": 1, "burst": 1, "models": ["test/gpt"], "fallback": "test/chat" });
    let gateway = world.edge(json!({ "keys": { "ann": { "limits": [limit], "rules": { "cache": "always" } } } })).await;
    for (model, cache, is_fallback) in [("test/gpt", "MISS", false), ("test/chat", "MISS", true), ("test/chat", "HIT", true)] {
        let response = gateway.key("ann").post(CHAT, &chat("test/gpt", "Hi")).await;
        assert_eq!(response.json()["model"], model, "{}", response.text());
        assert_eq!(response.headers.get_all("x-openrouter-cache-status").iter().collect::<Vec<_>>(), [cache]);
        assert_eq!(response.headers.contains_key("x-tidegate-fallback"), is_fallback);
    }
    gateway.stop().await;
}

#[tokio::test]
async fn a_response_that_a_guardrail_has_masked_is_not_cached() {
    let world = World::new();
    let guardrails = json!({ "any": { "action": "mask", "scan": "responses", "patterns": { "word": "[a-z]{4,}" } } });
    let gateway =
        world.edge(json!({ "guardrails": guardrails, "defaults": { "rules": { "guardrails": ["any"], "cache": "always" } } })).await;
    for _ in 0..2 {
        let response = gateway.key("ann").post(CHAT, &chat("test/chat", "Hi")).await;
        assert!(response.text().contains("TG_"), "{}", response.text());
        assert_eq!(response.header("x-openrouter-cache-status"), "MISS");
    }
    gateway.stop().await;
}

#[tokio::test]
async fn lists_need_a_key_and_published_ones_give_no_discount_away() {
    let world = World::new();
    let paths = ["/v1/models", "/v1/models/test/gpt", "/v1/models/test/gpt/endpoints", "/v1/endpoints/zdr", "/v1/providers", "/api/tags"];
    for is_published in [false, true] {
        let gateway =
            world.edge(json!({ "providers": { "gpt": { "discount": 1 } }, "defaults": { "publish_models": is_published } })).await;
        let stranger = gateway.key("ann").without_key();
        for path in paths {
            let response = stranger.get(path).await;
            assert_eq!(response.status, if is_published { 200 } else { 401 }, "{path}");
            assert!(!response.text().contains("discount"), "{path}");
        }
        let own = gateway.key("ann").get("/v1/models?max_price=0.001").await;
        assert_eq!((&own.json()["data"][0]["pricing"]["discount"], own.header("cache-control")), (&json!(1.0), "private, max-age=30"));
        assert!(!stranger.get("/v1/models?max_price=0.001").await.text().contains("test/gpt"));
        gateway.stop().await;
    }
}

#[tokio::test]
async fn an_mcp_server_serves_only_those_to_whom_it_is_granted() {
    let world = World::new();
    let wiki = json!({ "service": "mcp", "base_url": format!("http://{}/mcp", world.sims["chat"].addr()) });
    let gateway =
        world.edge(json!({ "providers": { "wiki": wiki }, "workspaces": { "lab": { "rules": { "mcp_tools": ["wiki/*"] } } } })).await;
    let call = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": { "name": "wiki__read" } });
    for (key, is_granted) in [("eve", false), ("ann", true)] {
        let response = gateway.key(key).with_header("content-type", "application/json").post("/mcp", &call).await.text();
        assert_eq!(response.contains("mcp_server_not_found"), !is_granted, "{key}: {response}");
    }
    assert!(!gateway.key("eve").get("/v1/providers").await.text().contains("wiki"));
    gateway.stop().await;
}

#[tokio::test]
async fn a_provider_of_one_organization_serves_and_is_shown_to_nobody_else() {
    let world = World::new();
    let endpoint = |provider| json!({ "model": "test/chat", "provider": provider, "prices": { "prompt": 1, "completion": 1 }, "context_length": 4_000 });
    let theirs = json!({ "base_url": format!("http://{}/v1", world.sims["gpt"].addr()), "credentials": ["none"], "organisation": "acme" });
    let gateway = world
        .edge(json!({
            "providers": { "theirs": theirs },
            "endpoints": [endpoint("chat"), endpoint("theirs")],
            "organisations": { "beta": {} },
            "workspaces": { "other": { "organisation": "beta" } },
        }))
        .await;
    let asking = |provider: Value| with(chat("test/chat", "Hi"), json!({ "provider": provider }));
    assert_eq!(gateway.key("eve").post(CHAT, &asking(json!({ "order": ["theirs"], "organisation": "acme" }))).await.status, 200);
    assert_eq!(gateway.key("eve").post(CHAT, &asking(json!({ "only": ["theirs"] }))).await.status, 404);
    assert_eq!((world.hits("chat"), world.hits("gpt")), (1, 0));
    assert_eq!(gateway.key("ann").post(CHAT, &asking(json!({ "order": ["theirs"] }))).await.status, 200);
    assert_eq!((world.hits("chat"), world.hits("gpt")), (1, 1));
    for path in ["/v1/providers", "/v1/models/test/chat/endpoints"] {
        let sees = async |key| gateway.key(key).get(path).await.text().contains("theirs");
        assert_eq!([sees("ann").await, sees("eve").await], [true, false], "{path}");
    }
    gateway.stop().await;
}
