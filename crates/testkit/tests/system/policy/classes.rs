//! `auto/NAME`, and the fallbacks of a model.

use serde_json::{Value, json};
use tidegate_provider_sim::Fault;
use tidegate_testkit::TestClient;

use super::{CHAT, World, chat, with};

async fn served(client: TestClient, request: Value) -> String {
    let response = client.post(CHAT, &request).await;
    response.json()["model"].as_str().map_or_else(|| response.status.to_string(), str::to_owned)
}

fn class() -> Value {
    json!({ "classes": { "coding": { "models": ["test/gpt", "test/claude", "test/chat"] } } })
}

#[tokio::test]
async fn a_class_gives_the_cheapest_model_that_fits_and_is_allowed() {
    let world = World::new();
    let keys = json!({ "ann": { "rules": { "default_class": "coding" } }, "bob": { "allowed_models": ["test/gpt"] }, "eve": { "allowed_models": ["auto/coding"] } });
    let edge = world.edge(with(class(), json!({ "keys": keys }))).await;
    let cases = [
        ("ann", chat("auto/coding", "One"), "test/chat"),
        ("ann", chat("auto/coding", &"long ".repeat(5_000)), "test/claude"),
        ("ann", chat("openrouter/auto", "Two"), "test/chat"),
        ("bob", chat("auto/coding", "Three"), "test/gpt"),
        ("bob", chat("openrouter/auto", "Four"), "400"),
        ("eve", chat("auto/coding", "Five"), "test/chat"),
        ("eve", chat("test/chat", "Six"), "403"),
    ];
    for (index, (key, request, expected)) in cases.into_iter().enumerate() {
        assert_eq!(served(edge.key(key), request).await, expected, "case {index}");
    }
    edge.stop().await;
}

#[tokio::test]
async fn a_conversation_stays_on_the_model_that_it_moved_to() {
    let world = World::new();
    let edge = world.edge(class()).await;
    world.sims["chat"].set_fault(Some(Fault::Status { status: 500, retry_after: None }));
    assert_eq!(served(edge.key("ann"), chat("auto/coding", "First")).await, "test/claude");
    world.sims["chat"].set_fault(None);
    assert_eq!(served(edge.key("ann"), chat("auto/coding", "First")).await, "test/claude");
    assert_eq!(served(edge.key("ann"), chat("auto/coding", "Another conversation")).await, "test/chat");
    edge.stop().await;
}

#[tokio::test]
async fn a_model_falls_back_only_to_what_the_key_may_use() {
    let world = World::new();
    let edge = world
        .edge(
            json!({ "models": { "test/chat": { "fallbacks": ["test/claude"] } }, "keys": { "bob": { "allowed_models": ["test/chat"] } } }),
        )
        .await;
    world.sims["chat"].set_fault(Some(Fault::Status { status: 500, retry_after: None }));
    assert_eq!(served(edge.key("ann"), chat("test/chat", "Hi")).await, "test/claude");
    assert_eq!(served(edge.key("bob"), chat("test/chat", "Hi")).await, "503");
    edge.stop().await;
}
