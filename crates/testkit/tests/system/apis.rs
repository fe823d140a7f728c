//! Tests the client APIs other than chat completions against providers of every dialect. The client's SDK must understand the response from
//! any provider.

mod custom_tools;
mod gemini;
mod messages;
mod recorded;
mod responses;
mod texts;

use serde_json::Value;
use tidegate_testkit::{Event, Mesh, ProviderDraft, TestResponse, Topology};
use tidegate_wire::Dialect;

/// Every dialect, with what its provider calls a model.
const DIALECTS: [(Dialect, &str); 4] = [
    (Dialect::OpenaiChat, "some-model"),
    (Dialect::OpenaiResponses, "gpt-5.5"),
    (Dialect::AnthropicMessages, "claude-sonnet-4-5"),
    (Dialect::Gemini, "gemini-2.5-flash"),
];

fn speaking(dialect: Dialect, upstream_model: &'static str) -> impl FnOnce(&mut ProviderDraft) {
    move |p| {
        p.dialect = dialect;
        p.endpoint = Box::new(move |endpoint| {
            upstream_model.clone_into(&mut endpoint.upstream_model);
            endpoint.max_output = Some(8_000);
        });
    }
}

async fn mesh_of(dialect: Dialect, upstream_model: &'static str) -> Mesh {
    Topology::new().with(|t| t.settings.retry_reserve = 1e6).provider("a", speaking(dialect, upstream_model)).start().await
}

fn ok(response: &TestResponse) -> Value {
    assert_eq!(response.status, 200, "{}", response.text());
    response.json()
}

/// The data of a stream's events, comments left out.
async fn events(mesh: &Mesh, path: &str, request: &Value) -> Vec<Value> {
    let stream = mesh.stream(path, request).await;
    assert_eq!(stream.status, 200);
    stream.collect().await.iter().filter_map(Event::data).cloned().collect()
}
