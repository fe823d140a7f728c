//! Tests that invalid tool calls are detected and counted.

use serde_json::{Value, json};
use tidegate_provider_sim::{BadCall, Fault};
use tidegate_wire::Dialect;

use super::{CHAT, explained, plain, served_by, topology};

const JUDGED: &str = "tidegate_edge_tool_answers_total";

/// A request that gets a tool call in response.
fn calling() -> Value {
    let mut request = plain();
    let port = json!({ "type": "object", "required": ["port"], "properties": { "port": { "type": "string" } } });
    request["tools"] = json!([{ "type": "function", "function": { "name": "tide", "description": "When it turns.", "parameters": port } }]);
    request["tool_choice"] = json!("required");
    request
}

fn calling_with(field: &str, value: &Value) -> Value {
    let mut request = calling();
    request[field] = value.clone();
    request
}

#[tokio::test]
async fn the_share_of_valid_calls_is_shown_for_each_endpoint() {
    let mesh = topology()
        .with(|t| (t.settings.exacto_tool_requests, t.settings.exacto_endpoints) = (5, 3))
        .provider("a", |_| {})
        .provider("broken", |_| {})
        .provider("c", |_| {});
    let mesh = mesh.change_model("m", |model| model.aliases = vec!["house/m".to_owned()]).start().await;
    mesh.sim("broken").set_fault(Some(Fault::BadCalls(BadCall::InvalidJson)));
    while ["a", "broken"].iter().any(|slug| mesh.metric(JUDGED, &[("provider", slug)]) < 6.0) {
        served_by(&mesh, &calling()).await;
    }
    let response = mesh.client().with_header("x-tidegate-metadata", "enabled").post(CHAT, &calling()).await;
    let metadata = &response.json()["tidegate_metadata"];
    let available = metadata["endpoints"]["available"].as_array().expect("endpoints");
    assert!(metadata["mode"] == "exacto" && available.iter().any(|endpoint| endpoint["valid_tool_calls"] == 0.0), "{metadata}");
    let explained = explained(&mesh, &response).await;
    assert!(explained["text"].as_str().is_some_and(|text| text.contains("0.0 % valid tool calls")), "{explained}");
    let endpoints = mesh.get("/v1/models/house/m/endpoints").await.json()["data"]["endpoints"].clone();
    assert_eq!((&endpoints[0]["valid_tool_calls"], &endpoints[1]["valid_tool_calls"]), (&json!(100.0), &json!(0.0)));
}

#[tokio::test]
async fn every_kind_of_bad_call_is_counted_whole_and_streamed_in_every_dialect() {
    let mesh = topology()
        .provider("openai", |_| {})
        .provider("anthropic", |p| p.dialect = Dialect::AnthropicMessages)
        .provider("gemini", |p| p.dialect = Dialect::Gemini)
        .start()
        .await;
    for slug in ["openai", "anthropic", "gemini"] {
        let kinds = [
            ("ok", "valid"),
            ("bad-calls=unknown-name", "unknown_name"),
            ("bad-calls=schema-mismatch", "schema_mismatch"),
            ("bad-calls=invalid-json", "invalid_json"),
        ];
        // Elsewhere arguments are objects, which cannot break off.
        let kinds = if slug == "openai" { &kinds[..] } else { &kinds[..3] };
        for (script, result) in kinds {
            let mut request = calling_with("provider", &json!({ "only": [slug] }));
            mesh.sim(slug).push_script(script.parse().expect("a script"));
            served_by(&mesh, &request).await;
            mesh.sim(slug).push_script(script.parse().expect("a script"));
            request["stream"] = json!(true);
            mesh.stream(CHAT, &request).await.collect().await;
            mesh.until_metric(JUDGED, &[("provider", slug), ("result", result)], |judged| judged == 2.0).await;
        }
        assert_eq!(mesh.metric(JUDGED, &[("provider", slug)]), 2.0 * kinds.len() as f64);
    }
}

#[tokio::test]
async fn bad_calls_are_counted_whichever_api_the_client_speaks() {
    let mesh = topology().provider("a", |_| {}).start().await;
    let schema = json!({ "type": "object", "required": ["port"], "properties": { "port": { "type": "string" } } });
    let responses = json!({ "model": "m", "input": "look up the tide",
        "tools": [{ "type": "function", "name": "tide", "parameters": schema }], "tool_choice": "required" });
    let messages = json!({ "model": "m", "max_tokens": 100, "messages": [{ "role": "user", "content": "look up the tide" }],
        "tools": [{ "name": "tide", "input_schema": schema }], "tool_choice": { "type": "any" } });
    let kinds = [("ok", "valid"), ("bad-calls=unknown-name", "unknown_name"), ("bad-calls=invalid-json", "invalid_json")];
    for (script, result) in kinds {
        let mut expected = 0.0;
        for (path, request) in [("/v1/responses", &responses), ("/v1/messages", &messages)] {
            for stream in [false, true] {
                let mut request = request.clone();
                request["stream"] = json!(stream);
                mesh.sim("a").push_script(script.parse().expect("a script"));
                mesh.stream(path, &request).await.collect().await;
                expected += 1.0;
                mesh.until_metric(JUDGED, &[("result", result)], |judged| judged == expected).await;
            }
        }
    }
}

#[tokio::test]
async fn a_response_without_calls_or_cut_short_is_not_judged() {
    let mesh = topology().provider("a", |_| {}).start().await;
    served_by(&mesh, &calling_with("tool_choice", &json!("none"))).await;
    let mut cut = calling_with("stream", &json!(true));
    mesh.sim("a").push_script("cut=2".parse().expect("a script"));
    mesh.stream(CHAT, &cut).await.collect().await;
    cut["stream"] = json!(false);
    served_by(&mesh, &cut).await;
    mesh.until_metric(JUDGED, &[], |judged| judged >= 1.0).await;
    assert_eq!(mesh.metric(JUDGED, &[]), 1.0, "answers are judged in their order");
}
