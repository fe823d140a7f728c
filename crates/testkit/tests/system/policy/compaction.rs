//! Compaction for providers that do not have it, and items that a translation cannot leave out.

use serde_json::{Value, json};
use tidegate_provider_sim::Script;
use tidegate_testkit::Event;

use super::{PROVIDERS, World, with};

const RESPONSES: &str = "/v1/responses";

fn triggered(model: &str, text: &str) -> Value {
    json!({ "model": model, "input": [{ "role": "user", "content": text }, { "type": "compaction_trigger" }] })
}

#[tokio::test]
async fn every_dialect_writes_a_summary_that_every_other_continues() {
    let world = World::new();
    let gateway = world.edge(json!({})).await;
    let ann = gateway.key("ann");
    let mut items = Vec::new();
    for (slug, ..) in PROVIDERS {
        let request = triggered(&format!("test/{slug}"), "I like teal.");
        (0..2).for_each(|_| world.sims[slug].push_script(Script::text("Ann likes \"teal\".")));
        let whole = ann.post(RESPONSES, &request).await.json();
        let events = ann.stream(RESPONSES, &with(request, json!({ "stream": true }))).await.collect().await;
        let events: Vec<&Value> = events.iter().filter_map(Event::data).collect();
        let done: Vec<&Value> =
            events.iter().filter(|event| event["type"] == "response.output_item.done").map(|event| &event["item"]).collect();
        assert!(events.iter().zip(0..).all(|(event, number)| event["sequence_number"] == number), "{events:?}");
        assert_eq!(events.last().expect("an event")["response"]["output"], json!(done));
        assert!(whole["output"].as_array().is_some_and(|output| output.len() == 1) && done.len() == 1, "{whole}");
        assert!(world.sent(slug).contains("Write that summary") && !world.sent(slug).contains("compaction_trigger"));
        items.extend([whole["output"][0].clone(), done[0].clone()]);
    }
    for (item, (slug, ..)) in items.iter().zip(PROVIDERS.iter().rev().cycle()) {
        let request = json!({ "model": format!("test/{slug}"), "input": [item] });
        assert_eq!((&item["type"], gateway.key("eve").post(RESPONSES, &request).await.status), (&json!("compaction"), 200));
        assert!(world.sent(slug).contains(r#"Ann likes \"teal\"."#), "{}", world.sent(slug));
    }
    gateway.stop().await;
}

#[tokio::test]
async fn a_stored_conversation_continues_from_its_summary_under_guardrails() {
    let world = World::new();
    let rules = json!({ "store_responses": true, "guardrails": ["mail"] });
    let guardrails = json!({ "mail": { "action": "mask", "scan": "requests", "detect": ["email"] } });
    let gateway = world.edge(json!({ "guardrails": guardrails, "defaults": { "rules": rules } })).await;
    world.sims["chat"].push_script(Script::text("Write to bob@corp.example."));
    let compacted = gateway.key("ann").post(RESPONSES, &triggered("test/chat", "A long story.")).await.json();

    let request = json!({ "model": "test/claude", "previous_response_id": compacted["id"], "input": "Go on." });
    assert_eq!(gateway.key("ann").post(RESPONSES, &request).await.status, 200);
    let sent = world.sent("claude");
    assert!(sent.contains("Write to ") && !sent.contains("bob@corp.example") && !sent.contains("A long story."), "{sent}");
    gateway.stop().await;
}

#[tokio::test]
async fn a_response_without_text_is_no_compaction() {
    let world = World::new();
    let gateway = world.edge(json!({})).await;
    world.sims["chat"].push_script(Script::text(" "));
    let response = gateway.key("ann").post(RESPONSES, &triggered("test/chat", "a")).await;
    assert!(response.status == 502 && response.text().contains("no_summary"), "{}", response.text());
    gateway.stop().await;
}

#[tokio::test]
async fn openai_compacts_by_itself_only_if_one_account_serves_the_model() {
    let world = World::new();
    let secret = format!("file:{}", world.folder.path().join("secret").display());
    for names in [&["a"][..], &["a", "b"]] {
        let credentials: Vec<Value> = names.iter().map(|name| json!({ "name": name, "secret": secret })).collect();
        let provider = json!({ "inherits": "openai", "quirks": { "custom_tools": true }, "credentials": credentials });
        let gateway = world.edge(json!({ "providers": { "gpt": provider } })).await;
        gateway.key("ann").post(RESPONSES, &triggered("test/gpt", "a")).await;
        assert_eq!(world.sent("gpt").contains("compaction_trigger"), names.len() == 1);
        gateway.stop().await;
    }
}

#[tokio::test]
async fn an_item_that_changes_the_meaning_is_served_or_rejected() {
    let world = World::new();
    let gateway = world.edge(json!({})).await;
    let hello = json!({ "role": "user", "content": "Hello" });
    let items = |item: Value| (RESPONSES, json!({ "model": "test/chat", "input": [item, hello] }));
    let blocks = |role: &str, block: Value| {
        ("/v1/messages", json!({ "model": "test/chat", "messages": [hello, { "role": role, "content": [block] }, hello] }))
    };
    let parts = |role: &str, part: Value| {
        let contents = json!([{ "role": role, "parts": [part] }, { "role": "user", "parts": [{ "text": "Hello" }] }]);
        ("/v1beta/models/test/chat:generateContent", json!({ "contents": contents }))
    };
    for (path, request) in [
        items(json!({ "type": "compaction_trigger" })),
        items(json!({ "type": "compaction", "encrypted_content": "of OpenAI" })),
        items(json!({ "type": "compaction", "encrypted_content": "tidegate1|c|*" })),
        items(json!({ "type": "shell_call_output", "call_id": "c", "output": [] })),
        items(json!({ "type": "mcp_approval_response", "approve": false })),
        items(json!({ "type": "image_generation_call", "result": "AAAA" })),
        items(json!({ "type": "of_the_future" })),
        items(json!({ "role": "assistant", "content": [{ "type": "output_image" }] })),
        blocks("user", json!({ "type": "container_upload", "file_id": "f" })),
        blocks("assistant", json!({ "type": "of_the_future" })),
        parts("model", json!({ "inlineData": { "mimeType": "image/png", "data": "AAAA" } })),
        parts("user", json!({ "text": "a", "ofTheFuture": 1 })),
    ] {
        assert_eq!((gateway.key("ann").post(path, &request).await.status, world.hits("chat")), (400, 0), "{request}");
    }
    let (path, request) = blocks("assistant", json!({ "type": "compaction", "content": "What was said before." }));
    assert_eq!(gateway.key("ann").post(path, &request).await.status, 200);
    assert!(world.sent("chat").contains("What was said before."));
    gateway.stop().await;
}
