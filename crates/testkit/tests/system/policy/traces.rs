//! Traces over HTTP, and whose prompts they have.

use serde_json::json;
use tidegate_provider_sim::Script;
use tidegate_testkit::raw::RawUpstream;

use super::{CHAT, World, chat, until, with};

#[tokio::test]
async fn content_is_exported_only_by_choice_masked_bounded_and_not_under_zero_retention() {
    let world = World::new();
    let receiver = RawUpstream::bind().await;
    let token = world.folder.path().join("token");
    std::fs::write(&token, "Basic made-up").expect("a file");
    let headers = json!({ "authorization": format!("file:{}", token.display()) });
    let address = format!("http://{}/api/public/otel", receiver.addr());
    let telemetry = json!({ "otlp_endpoint": address, "protocol": "http", "headers": headers, "sample_ratio": 1 });
    let edge = world.edge(json!({ "telemetry": telemetry, "workspaces": { "lab": { "rules": { "trace_content": true } } } })).await;

    edge.key("eve").post(CHAT, &chat("test/claude", "not chosen")).await;
    edge.key("ann").post(CHAT, &with(chat("test/claude", "not retained"), json!({ "provider": { "zdr": true } }))).await;
    // Only its name gives it away.
    let password = "Xk9mQ2vLp8Rt5Wz7Nb4c";
    world.sims["claude"].push_script(Script::text(format!("Sent {password} to bob@example.com. Goodbye.")));
    edge.key("ann")
        .post(
            CHAT,
            &chat("test/claude", &format!("Write to ann@example.com: {password}\nDB_PASSWORD={password}\n{}", "tide ".repeat(20_000))),
        )
        .await;

    let mut exported = String::new();
    while !exported.contains("Goodbye.") {
        let mut export = receiver.accept().await;
        assert!(export.head.starts_with("POST /api/public/otel/v1/traces ") && export.head.contains("Basic made-up"), "{}", export.head);
        exported.push_str(&String::from_utf8_lossy(&export.body));
        export.respond("200 OK", "connection: close\r\n", "").await;
    }
    assert!(
        exported.contains("Write to") && exported.contains(r#""finish_reason":"stop""#) && exported.len() < 32 << 10,
        "{}",
        exported.len()
    );
    for text in ["not chosen", "not retained", "@example.com", password] {
        assert!(!exported.contains(text), "{text}");
    }
    edge.stop().await;
}

#[tokio::test]
async fn a_copy_has_its_clients_opt_out_and_a_rejected_request_a_span() {
    let world = World::new();
    let receiver = RawUpstream::bind().await;
    let shadow = json!({ "budget": 1, "until": "2100-01-01" });
    let config = json!({
        "telemetry": { "otlp_endpoint": format!("http://{}", receiver.addr()), "protocol": "http", "sample_ratio": 1 },
        "defaults": { "rules": { "trace_content": true } },
        "workspaces": { "lab": { "rules": { "trace_content": false } } },
        "experiments": { "try": { "model": "test/claude", "candidate": "test/chat", "workspaces": ["*"], "share": 1, "shadow": shadow } },
    });
    let edge = world.edge(config).await;
    let rejected = edge.key("ann").post(CHAT, &chat("test/none", "Hi")).await;
    assert_eq!(rejected.status, 400);
    for (copies, key, text) in [(1, "ann", "opted out"), (2, "eve", "opted in")] {
        edge.key(key).post(CHAT, &chat("test/claude", text)).await;
        until(async || (edge.admin("/experiments").await["experiments"][0]["candidate"]["requests"] == copies).then_some(())).await;
    }

    let mut exported = String::new();
    while exported.matches("opted in").count() < 2 {
        let mut export = receiver.accept().await;
        exported.push_str(&String::from_utf8_lossy(&export.body));
        export.respond("200 OK", "connection: close\r\n", "").await;
    }
    assert!(!exported.contains("opted out") && exported.contains(rejected.headers["x-generation-id"].to_str().unwrap()), "{exported}");
    edge.stop().await;
}
