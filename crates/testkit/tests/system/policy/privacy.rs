//! Where prompts may go besides their provider.

use serde_json::{Value, json};
use tidegate_testkit::raw::RawUpstream;

use super::{CHAT, World, chat, with};

#[tokio::test]
async fn a_providers_message_is_in_memory_but_in_neither_the_journal_nor_the_list_of_requests() {
    let world = World::new();
    let provider = RawUpstream::bind().await;
    let ledger = world.folder.path().join("ledger");
    let config = json!({
        "providers": { "chat": { "base_url": format!("http://{}/v1", provider.addr()) } },
        "defaults": { "max_attempts": 1 },
        "ledger": { "directory": ledger, "content": { "directory": world.folder.path().join("content") } },
        "keys": { "bob": { "store_content": true } },
    });
    let edge = world.edge(config).await;
    let request = chat("test/chat", "My diagnosis");
    // The client gets the message of a 422, and not that of a 500.
    for status in ["422 Unprocessable Content", "500 Internal Server Error"] {
        for key in ["ann", "bob"] {
            let client = edge.key(key);
            let reject = async {
                let error = json!({ "error": { "message": "Cannot process the input 'My diagnosis'" } });
                provider.accept().await.respond(status, "connection: close\r\n", &error.to_string()).await;
            };
            let (response, ()) = tokio::join!(client.post(CHAT, &request), reject);
            let id = response.header("x-generation-id");

            assert!(edge.admin("/requests").await.to_string().contains(id), "it is listed");
            let files = std::fs::read_dir(&ledger).expect("the ledger's directory").map(|file| file.expect("a file").path());
            let stored: Vec<u8> = files.flat_map(|path| std::fs::read(path).unwrap_or_default()).collect();
            let stored = String::from_utf8_lossy(&stored);
            assert!(stored.contains(id) && !stored.contains("diagnosis"), "{status}, {key}");
            let in_memory = edge.admin(&format!("/requests/{id}/explain")).await;
            assert!(in_memory["error"].to_string().contains("diagnosis"), "{status}: {in_memory}");
        }
    }
    edge.stop().await;
}

/// `more`, with the model `test/chat` in the EU and in the US.
fn in_two_regions(more: Value) -> Value {
    let endpoint = |region: &str| {
        let prices = json!({ "prompt": 1, "completion": 1 });
        json!({ "name": region, "region": region, "model": "test/chat", "provider": "chat", "prices": prices, "context_length": 9_000 })
    };
    with(json!({ "endpoints": [endpoint("eu"), endpoint("us")] }), more)
}

fn staying_in(region: &str, text: &str) -> Value {
    with(chat("test/chat", text), json!({ "provider": { "data_region": region } }))
}

fn guarded_by(service: &RawUpstream) -> Value {
    in_two_regions(json!({
        "providers": { "checker": { "service": "guardrail", "base_url": format!("http://{}", service.addr()) } },
        "guardrails": { "topics": { "service": "checker", "action": "block", "scan": "requests", "on_error": "fail_open", "timeout": "20s" } },
        "workspaces": { "lab": { "rules": { "guardrails": ["topics"] } } },
    }))
}

#[tokio::test]
async fn a_request_that_must_stay_away_from_a_guardrail_service_is_rejected() {
    let world = World::new();
    let service = RawUpstream::bind().await;
    let edge = world.edge(with(guarded_by(&service), json!({ "providers": { "checker": { "service_region": "us-east-1" } } }))).await;
    let ann = edge.key("ann");

    let response = ann.post(CHAT, &staying_in("eu", "For Europe only")).await;
    assert!(response.status == 403 && response.text().contains("guardrail_outside_region"), "{}", response.text());
    assert_eq!(world.hits("chat"), 0, "`fail_open` does not skip it");
    assert_eq!(edge.key("eve").post(CHAT, &staying_in("eu", "Hi")).await.status, 200, "this key has no guardrail");

    let request = staying_in("us", "For the US only");
    let check = async {
        let mut call = service.accept().await;
        call.respond("200 OK", "connection: close\r\n", r#"{"action":"NONE"}"#).await;
        String::from_utf8_lossy(&call.body).into_owned()
    };
    let (response, checked) = tokio::join!(ann.post(CHAT, &request), check);
    assert!(response.status == 200 && checked.contains("For the US only"), "{checked}");
    edge.stop().await;
}

#[tokio::test]
async fn a_trace_receiver_gets_no_content_that_must_stay_elsewhere() {
    let world = World::new();
    let receiver = RawUpstream::bind().await;
    let address = format!("http://{}", receiver.addr());
    let telemetry = json!({ "otlp_endpoint": address, "protocol": "http", "sample_ratio": 1, "receiver_region": "us" });
    let edge = world.edge(in_two_regions(json!({ "telemetry": telemetry, "defaults": { "rules": { "trace_content": true } } }))).await;
    let european = edge.key("ann").post(CHAT, &staying_in("eu", "For Europe only")).await;
    edge.key("ann").post(CHAT, &staying_in("us", "For the US only")).await;

    let mut exported = String::new();
    while !exported.contains("For the US only") || !exported.contains(european.header("x-generation-id")) {
        let mut export = receiver.accept().await;
        exported.push_str(&String::from_utf8_lossy(&export.body));
        export.respond("200 OK", "connection: close\r\n", "").await;
    }
    assert!(!exported.contains("For Europe only"), "{exported}");
    edge.stop().await;
}

#[tokio::test]
async fn status_names_what_has_no_region_where_one_is_required() {
    let world = World::new();
    let service = RawUpstream::bind().await;
    let traced = json!({
        "telemetry": { "otlp_endpoint": format!("http://{}", service.addr()), "protocol": "http", "sample_ratio": 0 },
        "defaults": { "rules": { "trace_content": true } },
    });
    let unbound = with(guarded_by(&service), traced);
    let bound = with(unbound.clone(), json!({ "organisations": { "acme": { "preferences": { "data_region": "eu" } } } }));
    let regions = json!({ "providers": { "checker": { "service_region": "eu" } }, "telemetry": { "receiver_region": "eu" } });
    let declared = with(bound.clone(), regions);
    for (config, is_named) in [(unbound, false), (bound, true), (declared, false)] {
        let edge = world.edge(config).await;
        let status = edge.operations("/status").await;
        assert_eq!(status.contains("service `checker` gets prompts of the workspace `lab`"), is_named, "{status}");
        assert_eq!(status.contains("trace receiver gets prompts of the organization `acme`"), is_named, "{status}");
        edge.stop().await;
    }
}
