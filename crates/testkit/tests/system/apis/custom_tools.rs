//! Tests tools of type `custom`, which take text instead of JSON. Clients get custom tool calls from any provider.

use serde_json::{Value, json};
use tidegate_testkit::{Event, Mesh};
use tidegate_wire::Dialect;

use super::{DIALECTS, events, mesh_of, ok};

const PATCH: &str = "*** Begin Patch\n*** Add File: \"a\\b\"\n+é 🦀\n*** End Patch\n";
const GRAMMAR: &str = "start: begin hunk+ end";

/// The responses of the simulated providers, turn by turn.
fn question() -> String {
    let turns = json!([{ "call": { "tool": "apply_patch", "arguments": { "input": PATCH } } }, { "say": "It is corrected." }]);
    format!("Correct the file. <sim-answers>{turns}</sim-answers>")
}

/// Every dialect, and a copy of the Responses API that knows functions only; and whether the provider knows custom tools.
fn upstreams() -> impl Iterator<Item = (Dialect, &'static str, bool)> {
    let known = DIALECTS.into_iter().map(|(dialect, model)| (dialect, model, dialect == Dialect::OpenaiResponses));
    known.chain([(Dialect::OpenaiResponses, "some-model", false), (Dialect::OpenaiChat, "gpt-5", true)])
}

#[tokio::test]
async fn clients_of_responses_get_their_custom_calls_from_everybody() {
    for (dialect, model, knows) in upstreams() {
        // Clients of this API are asked for by functions wherever it is not spoken itself.
        let knows = knows && dialect == Dialect::OpenaiResponses;
        for streamed in [false, true] {
            let mesh = mesh_of(dialect, model).await;
            let format = json!({ "type": "grammar", "syntax": "lark", "definition": GRAMMAR });
            let mut request = json!({
                "model": "m",
                "stream": streamed,
                "input": [{ "role": "user", "content": question() }],
                "tools": [{ "type": "custom", "name": "apply_patch", "description": "Edits files.", "format": format }],
            });
            let response = if streamed {
                let events = events(&mesh, "/v1/responses", &request).await;
                let said = |kind: &str, field: &str| -> String {
                    events.iter().filter(|event| event["type"] == kind).filter_map(|event| event[field].as_str()).collect()
                };
                assert_eq!(said("response.custom_tool_call_input.delta", "delta"), PATCH, "{dialect:?} {model}");
                assert_eq!(said("response.custom_tool_call_input.done", "input"), PATCH, "{dialect:?} {model}");
                events.last().expect("an event")["response"].clone()
            } else {
                let reply = mesh.post("/v1/responses", &request).await;
                assert_eq!(reply.header("x-tidegate-changed").contains("tools"), !knows, "{dialect:?} {model}");
                ok(&reply)
            };
            let call = response["output"].as_array().expect("items").iter().find(|item| item["type"] == "custom_tool_call");
            let call = call.unwrap_or_else(|| panic!("{dialect:?} {model}: {response}"));
            assert_eq!((&call["name"], &call["input"]), (&json!("apply_patch"), &json!(PATCH)), "{dialect:?} {model}");
            assert_eq!(sent(&mesh).to_string().contains("\"custom\""), knows, "{dialect:?} {model}");
            assert!(sent(&mesh).to_string().contains(GRAMMAR), "{dialect:?} {model}");

            let input = request["input"].as_array_mut().expect("items");
            input.extend(response["output"].as_array().expect("items").iter().cloned());
            input.push(json!({ "type": "custom_tool_call_output", "call_id": call["call_id"], "output": "Done." }));
            request["stream"] = json!(false);
            let reply = ok(&mesh.post("/v1/responses", &request).await);
            assert!(reply["output"].to_string().contains("It is corrected."), "{dialect:?} {model}: {reply}");
        }
    }
}

#[tokio::test]
async fn clients_of_chat_completions_get_their_custom_calls_from_everybody() {
    for (dialect, model, knows) in upstreams() {
        for streamed in [false, true] {
            let mesh = mesh_of(dialect, model).await;
            let format = json!({ "type": "grammar", "grammar": { "syntax": "lark", "definition": GRAMMAR } });
            let mut request = json!({
                "model": "m",
                "stream": streamed,
                "messages": [{ "role": "user", "content": question() }],
                "tools": [{ "type": "custom", "custom": { "name": "apply_patch", "description": "Edits files.", "format": format } }],
            });
            let call = if streamed {
                let chunks = mesh.stream("/v1/chat/completions", &request).await.collect().await;
                let fragments: Vec<&Value> = chunks
                    .iter()
                    .filter_map(Event::data)
                    .flat_map(|chunk| chunk["choices"][0]["delta"]["tool_calls"].as_array().into_iter().flatten())
                    .collect();
                let mut call = fragments.first().copied().unwrap_or_else(|| panic!("{dialect:?} {model}: {chunks:?}")).clone();
                call["custom"]["input"] =
                    fragments.iter().filter_map(|fragment| fragment["custom"]["input"].as_str()).collect::<String>().into();
                call.as_object_mut().expect("a call").remove("index");
                call
            } else {
                let response = mesh.post("/v1/chat/completions", &request).await;
                assert_eq!(response.header("x-tidegate-changed").contains("tools"), !knows, "{dialect:?} {model}");
                ok(&response)["choices"][0]["message"]["tool_calls"][0].clone()
            };
            assert_eq!(
                (&call["type"], &call["custom"]),
                (&json!("custom"), &json!({ "name": "apply_patch", "input": PATCH })),
                "{dialect:?}"
            );
            assert_eq!(sent(&mesh).to_string().contains("\"custom\""), knows, "{dialect:?} {model}");

            let messages = request["messages"].as_array_mut().expect("messages");
            messages.push(json!({ "role": "assistant", "content": null, "tool_calls": [call] }));
            messages.push(json!({ "role": "tool", "tool_call_id": call["id"], "content": "Done." }));
            request["stream"] = json!(false);
            let response = ok(&mesh.post("/v1/chat/completions", &request).await);
            assert_eq!(response["choices"][0]["message"]["content"], "It is corrected.", "{dialect:?} {model}");
        }
    }
}

/// What the provider got last.
fn sent(mesh: &Mesh) -> Value {
    mesh.sim("a").last_request().expect("the provider was asked").json()
}
