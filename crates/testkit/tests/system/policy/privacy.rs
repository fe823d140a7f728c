//! Where prompts may go besides their provider.

use serde_json::json;
use tidegate_testkit::raw::RawUpstream;

use super::{CHAT, World, chat};

#[tokio::test]
async fn a_providers_message_is_given_to_consoles_for_storage_only_if_content_is_stored() {
    let world = World::new();
    let provider = RawUpstream::bind().await;
    let config = json!({
        "providers": { "chat": { "base_url": format!("http://{}/v1", provider.addr()) } },
        "defaults": { "max_attempts": 1 },
        "ledger": { "content": { "directory": world.folder.path().join("content") } },
        "keys": { "bob": { "store_content": true } },
    });
    let edge = world.edge(config).await;
    let request = chat("test/chat", "My diagnosis");
    // The client gets the message of a 422, and not that of a 500.
    for status in ["422 Unprocessable Content", "500 Internal Server Error"] {
        for (key, stores_content) in [("ann", false), ("bob", true)] {
            let client = edge.key(key);
            let reject = async {
                let error = json!({ "error": { "message": "Cannot process the input 'My diagnosis'" } });
                provider.accept().await.respond(status, "connection: close\r\n", &error.to_string()).await;
            };
            let (response, ()) = tokio::join!(client.post(CHAT, &request), reject);
            let id = response.header("x-generation-id");

            let query = serde_json::from_value(json!({ "within_ms": 600_000, "limit": 10 })).expect("a query");
            let failed = edge.0.source().failed_requests(query);
            let stored = json!(failed.iter().find(|failure| failure.request.id == id).expect("it is listed")).to_string();
            assert_eq!(stored.contains("diagnosis"), stores_content, "{status}: {stored}");
            let in_memory = edge.admin(&format!("/requests/{id}/explain")).await;
            assert!(in_memory["error"].to_string().contains("diagnosis"), "{status}: {in_memory}");
        }
    }
    edge.stop().await;
}
