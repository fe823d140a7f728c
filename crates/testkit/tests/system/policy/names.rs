//! Names of models, as restrictions, limits and reports see them.

use serde_json::{Value, json};
use tidegate_provider_sim::Fault;

use super::budgets::until_spent;
use super::{CHAT, Gateway, World, chat, in_every_api, until, with};

const FAST: &str = "company/fast";

fn pointing_at(model: &str, more: Value) -> Value {
    with(json!({ "names": { FAST: { "model": model } } }), more)
}

/// The model that serves a request, or its status.
async fn served(edge: &Gateway, key: &str, model: &str) -> String {
    let response = edge.key(key).post(CHAT, &chat(model, "Hi")).await;
    response.json()["model"].as_str().map_or_else(|| response.status.to_string(), str::to_owned)
}

async fn listed(edge: &Gateway, key: &str) -> Vec<String> {
    let models = edge.key(key).get("/v1/models").await.json();
    let mut names: Vec<String> =
        models["data"].as_array().into_iter().flatten().filter_map(|model| model["id"].as_str()).map(str::to_owned).collect();
    names.sort();
    names
}

#[tokio::test]
async fn allowing_a_model_allows_its_names_and_allowing_a_name_only_that_name() {
    let world = World::new();
    let keys =
        json!({ "ann": { "allowed_models": ["test/gpt"] }, "bob": { "allowed_models": [FAST] }, "eve": { "allowed_models": ["quick"] } });
    let more = json!({ "keys": keys, "models": { "test/gpt": { "aliases": ["quick"] } } });
    let edge = world.edge(pointing_at("test/gpt", more.clone())).await;
    for (key, expected) in [("ann", ["test/gpt"; 3]), ("bob", ["403", "test/gpt", "403"]), ("eve", ["403", "403", "test/gpt"])] {
        for (model, expected) in ["test/gpt", FAST, "quick"].into_iter().zip(expected) {
            assert_eq!(served(&edge, key, model).await, expected, "{key} asks for {model}");
        }
    }
    for (path, request) in in_every_api(FAST, "Hi", true) {
        assert_eq!(edge.key("bob").post(&path, &request).await.status, 200, "{path}");
    }
    assert_eq!(listed(&edge, "ann").await, [FAST, "test/gpt"]);
    assert_eq!(listed(&edge, "bob").await, [FAST]);
    assert_eq!(listed(&edge, "eve").await, ["quick"]);
    let rejection = edge.key("bob").post(CHAT, &chat("test/gpt", "Hi")).await.text();
    assert!(rejection.contains(FAST), "{rejection}");

    edge.0.reload(world.config(pointing_at("test/claude", more)).mesh).unwrap();
    assert_eq!(served(&edge, "bob", FAST).await, "test/claude");
    assert_eq!(served(&edge, "ann", FAST).await, "403", "the name has left her model");
    edge.stop().await;
}

#[tokio::test]
async fn a_budget_on_a_name_survives_its_move_and_a_restart_and_counts_nothing_else() {
    let world = World::new();
    let more = json!({
        "ledger": { "directory": world.folder.path().join("ledger") },
        "workspaces": { "lab": { "limits": [{ "spend_per_month": 0.15, "model": FAST }] } },
    });
    let edge = world.edge(pointing_at("test/gpt", more.clone())).await;
    let direct = chat("test/gpt", "Hi");
    for _ in 0..30 {
        assert_eq!(edge.key("ann").post(CHAT, &direct).await.status, 200);
    }
    edge.stop().await;

    let edge = world.edge(pointing_at("test/gpt", more.clone())).await;
    assert!((1..30).contains(&until_spent(&edge.key("ann"), &chat(FAST, "Hi")).await), "direct requests have not spent it");
    let moved = pointing_at("test/claude", more);
    edge.0.reload(world.config(moved.clone()).mesh).unwrap();
    assert_eq!(served(&edge, "bob", FAST).await, "402");
    edge.stop().await;

    let edge = world.edge(moved).await;
    assert_eq!(served(&edge, "bob", FAST).await, "402");
    assert_eq!(served(&edge, "bob", "test/claude").await, "test/claude");
    edge.stop().await;
}

#[tokio::test]
async fn the_budget_of_a_model_binds_under_its_names_and_that_of_a_name_at_its_fallback() {
    let world = World::new();
    let budget = |model: &str| json!({ "limits": [{ "spend_per_day": 0.15, "model": model }] });
    let cheaper = json!({ "limits": [{ "spend_per_day": 0.15, "model": FAST, "fallback": "test/gemini" }] });
    let more = json!({
        "names": { "company/big": { "model": "test/gpt" } },
        "models": { "test/chat": { "fallbacks": ["test/gpt"] } },
        "keys": { "ann": budget("test/gpt"), "bob": budget(FAST), "eve": cheaper },
    });
    let edge = world.edge(pointing_at("test/chat", more)).await;
    assert!(until_spent(&edge.key("ann"), &chat("company/big", "Hi")).await > 0);
    assert_eq!(served(&edge, "ann", "test/gpt").await, "402");

    world.sims["chat"].set_fault(Some(Fault::Status { status: 500, retry_after: None }));
    assert!(until_spent(&edge.key("bob"), &chat(FAST, "Hi")).await > 0);
    assert_eq!(served(&edge, "bob", "test/gpt").await, "test/gpt");
    let second = with(chat("test/chat", "Hi"), json!({ "models": [FAST] }));
    assert_eq!(edge.key("bob").post(CHAT, &second).await.status, 200, "it asks for the model directly first");
    until(async || (served(&edge, "eve", FAST).await == "test/gemini").then_some(())).await;
    edge.stop().await;
}

#[tokio::test]
async fn a_name_has_the_fallbacks_of_its_model_unless_another_list_forbids_them() {
    let world = World::new();
    let more = |of_workspace: Value| {
        json!({
            "names": { "company/big": { "model": "test/gpt" } },
            "models": { "test/chat": { "fallbacks": ["company/big"] } },
            "workspaces": { "lab": of_workspace },
            "keys": {
                "ann": { "allowed_models": [FAST] },
                "bob": { "allowed_models": ["test/chat"] },
                "eve": { "limits": [{ "spend_per_day": 0.15, "model": "company/big" }] },
            },
        })
    };
    world.sims["chat"].set_fault(Some(Fault::Status { status: 500, retry_after: None }));
    let edge = world.edge(pointing_at("test/chat", more(json!({})))).await;
    assert_eq!(served(&edge, "ann", FAST).await, "test/gpt");
    assert_eq!(served(&edge, "ann", "test/gpt").await, "403");
    assert_ne!(served(&edge, "bob", FAST).await, "test/gpt", "his list has the model, and not the name");
    until(async || (served(&edge, "eve", "test/chat").await != "test/gpt").then_some(())).await;
    assert_eq!(served(&edge, "eve", "company/big").await, "402", "the fallback has spent the budget of its name");

    edge.0.reload(world.config(pointing_at("test/chat", more(json!({ "allowed_models": ["test/chat"] })))).mesh).unwrap();
    assert_ne!(served(&edge, "ann", FAST).await, "test/gpt");
    edge.stop().await;
}

#[tokio::test]
async fn usage_has_the_name_beside_the_model_and_a_credential_only_for_what_was_served() {
    let world = World::new();
    let edge = world.edge(pointing_at("test/chat", json!({ "classes": { "any": { "models": ["test/chat"] } } }))).await;
    for model in [FAST, FAST, "test/chat", "auto/any"] {
        assert_eq!(served(&edge, "ann", model).await, "test/chat");
    }
    world.sims["chat"].set_fault(Some(Fault::Status { status: 400, retry_after: None }));
    assert_eq!(served(&edge, "ann", FAST).await, "400");

    let report = until(async || {
        let report = edge.admin("/usage?by=model,requested,credential&period=all&workspace=lab").await;
        (report["total"]["requests"] == 5).then_some(report)
    })
    .await;
    let row = |row: &Value| format!("{} {} {} {}", row["model"], row["requested"], row["credential"], row["requests"]).replace('"', "");
    let mut rows: Vec<String> = report["rows"].as_array().unwrap().iter().map(row).collect();
    rows.sort();
    let expected =
        ["test/chat  chat/none 1", "test/chat auto/any chat/none 1", "test/chat company/fast  1", "test/chat company/fast chat/none 2"];
    assert_eq!(rows, expected);
    edge.stop().await;
}
