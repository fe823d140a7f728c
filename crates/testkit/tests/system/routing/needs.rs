//! Tests the capabilities that a request requires of an endpoint.

use serde_json::json;
use tidegate_testkit::{ProviderDraft, chat};

use super::{costs, no, plain, served_by, simple};

#[tokio::test]
async fn tools_go_to_those_who_know_them_and_are_rejected_if_nobody_does() {
    let without = |p: &mut ProviderDraft| p.endpoint = Box::new(|endpoint| endpoint.parameters = no("tools"));
    let mut request = chat("m", "what is the weather?");
    request["tools"] = json!([{ "type": "function", "function": { "name": "weather", "parameters": { "type": "object" } } }]);
    let mesh = simple().provider("a", without).provider("b", costs("50")).start().await;
    for _ in 0..10 {
        assert_eq!(served_by(&mesh, &request).await, "b");
    }
    let mesh = simple().provider("a", without).start().await;
    let response = mesh.client().post("/v1/chat/completions", &request).await;
    assert!(response.status == 400 && response.text().contains("`tools`"), "{}", response.text());
    assert!(mesh.sim("a").last_request().is_none());
}

#[tokio::test]
async fn a_request_goes_where_it_fits() {
    let mesh = simple()
        .provider("small", |p| p.endpoint = Box::new(|endpoint| (endpoint.max_output, endpoint.context_length) = (Some(50), 2_000)))
        .provider("large", costs("50"))
        .start()
        .await;
    assert_eq!(served_by(&mesh, &plain()).await, "small");
    let mut request = plain();
    request["max_tokens"] = json!(51);
    assert_eq!(served_by(&mesh, &request).await, "large");
    assert_eq!(served_by(&mesh, &chat("m", &"tide ".repeat(3_000))).await, "large");
    let mut tight = chat("m", &"tide ".repeat(1_255));
    tight["max_tokens"] = json!(50);
    assert_eq!(served_by(&mesh, &tight).await, "large", "prompt and answer together do not fit");
}

#[tokio::test]
async fn images_go_to_those_who_see() {
    let mesh = simple()
        .provider("blind", |p| p.endpoint = Box::new(|endpoint| endpoint.inputs = tidegate_routing::ModalitySet::TEXT))
        .provider("seeing", costs("50"))
        .start()
        .await;
    let mut request = chat("m", "what is this?");
    request["messages"][0]["content"] =
        json!([{ "type": "text", "text": "what?" }, { "type": "image_url", "image_url": { "url": "https://x.example/a.png" } }]);
    assert_eq!(served_by(&mesh, &request).await, "seeing");
}
