//! `POST /v1/responses`.

use serde_json::{Value, json};
use tidegate_provider_sim::Fault;
use tidegate_testkit::{Event, Topology};
use tidegate_wire::Dialect;

use super::{DIALECTS, events, mesh_of, ok, speaking};

const RESPONSES: &str = "/v1/responses";

fn ask(text: &str) -> Value {
    json!({ "model": "m", "input": [{ "role": "user", "content": [{ "type": "input_text", "text": text }] }] })
}

fn with_weather(text: &str) -> Value {
    let mut request = ask(text);
    let schema = json!({ "type": "object", "properties": { "city": { "type": "string" } }, "required": ["city"] });
    request["tools"] = json!([{ "type": "namespace", "name": "sky", "description": "What is above.", "tools": [
        { "type": "function", "name": "weather", "description": "Tells the weather.", "strict": false, "parameters": schema },
    ] }]);
    request
}

/// The item of this type.
fn item<'v>(response: &'v Value, kind: &str) -> &'v Value {
    let items = response["output"].as_array().expect("a list of items");
    items.iter().find(|item| item["type"] == kind).unwrap_or_else(|| panic!("no {kind}: {response}"))
}

#[tokio::test]
async fn every_dialect_responds_with_a_response() {
    for (dialect, model) in DIALECTS {
        let mesh = mesh_of(dialect, model).await;
        let mut request = ask("hello");
        request["instructions"] = json!("Be brief, sailor.");
        let response = ok(&mesh.post(RESPONSES, &request).await);
        assert_eq!((&response["object"], &response["status"], &response["model"]), (&json!("response"), &json!("completed"), &json!("m")));
        assert!(response["id"].as_str().is_some_and(|id| id.starts_with("gen-")), "{response}");
        let text = &item(&response, "message")["content"][0];
        assert!(text["text"].as_str().is_some_and(|text| text.contains("hello")), "{dialect:?}: {response}");
        assert!(text["annotations"].is_array(), "{text}");
        let usage = &response["usage"];
        let count = |name: &str| usage[name].as_u64().unwrap_or_else(|| panic!("{dialect:?}: {usage}"));
        assert_eq!(count("total_tokens"), count("input_tokens") + count("output_tokens"), "{usage}");
        assert!(usage["cost"].is_number() && usage["input_tokens_details"]["cached_tokens"].is_u64(), "{usage}");
        let sent = mesh.sim("a").last_request().expect("the provider was asked").json();
        assert!(sent.to_string().contains("Be brief, sailor."), "{sent}");
    }
}

#[tokio::test]
async fn every_dialect_streams_the_events_that_sdks_insist_on() {
    for (dialect, model) in DIALECTS {
        let mesh = mesh_of(dialect, model).await;
        let mut request = ask("hello");
        request["stream"] = json!(true);
        let events = events(&mesh, RESPONSES, &request).await;
        let kinds: Vec<&str> = events.iter().map(|event| event["type"].as_str().expect("a type")).collect();
        assert_eq!((kinds[0], *kinds.last().expect("an event")), ("response.created", "response.completed"), "{dialect:?}: {kinds:?}");
        assert!(kinds.contains(&"response.output_item.done"), "{dialect:?}: {kinds:?}");
        let numbers: Vec<u64> = events.iter().filter_map(|event| event["sequence_number"].as_u64()).collect();
        assert_eq!(numbers, (0..events.len() as u64).collect::<Vec<_>>(), "{dialect:?}");
        let chunks: String = events
            .iter()
            .filter(|event| event["type"] == "response.output_text.delta")
            .filter_map(|event| event["delta"].as_str())
            .collect();
        let last = &events[events.len() - 1]["response"];
        assert_eq!(item(last, "message")["content"][0]["text"], json!(chunks), "{dialect:?}");
        assert!(last["usage"]["cost"].is_number(), "{dialect:?}: {last}");
        assert_eq!(events[0]["response"]["id"], last["id"]);
    }
}

#[tokio::test]
async fn a_tool_of_a_namespace_is_called_and_gets_its_result_everywhere() {
    for (dialect, model) in DIALECTS {
        for streamed in [false, true] {
            let mesh = mesh_of(dialect, model).await;
            let mut request = with_weather("weather please");
            request["stream"] = json!(streamed);
            let response = if streamed {
                events(&mesh, RESPONSES, &request).await.pop().expect("an event")["response"].clone()
            } else {
                ok(&mesh.post(RESPONSES, &request).await)
            };
            if dialect == Dialect::OpenaiResponses {
                // The provider knows namespaces itself: what it got is the client's own.
                let sent = mesh.sim("a").last_request().expect("the provider was asked").json();
                assert_eq!(sent["tools"], request["tools"]);
                continue;
            }
            let call = item(&response, "function_call").clone();
            assert_eq!((&call["name"], &call["namespace"]), (&json!("weather"), &json!("sky")), "{dialect:?} {streamed}: {response}");
            let arguments: Value = serde_json::from_str(call["arguments"].as_str().expect("a text")).expect("JSON");
            assert!(arguments["city"].is_string(), "{arguments}");

            let input = request["input"].as_array_mut().expect("items");
            input.extend(response["output"].as_array().expect("items").iter().cloned());
            input.push(json!({ "type": "function_call_output", "call_id": call["call_id"], "output": "fog at 7 degrees" }));
            request["stream"] = json!(false);
            let response = ok(&mesh.post(RESPONSES, &request).await);
            assert!(item(&response, "message")["content"][0]["text"].is_string(), "{dialect:?}: {response}");
            let sent = mesh.sim("a").last_request().expect("the provider was asked").json().to_string();
            assert!(sent.contains("fog at 7 degrees") && sent.contains("sky__weather"), "{dialect:?}: {sent}");
        }
    }
}

#[tokio::test]
async fn a_connection_that_breaks_behind_the_response_does_not_take_it_back() {
    for (dialect, model) in DIALECTS {
        let mesh = mesh_of(dialect, model).await;
        // Every event arrives, but not the end of the body.
        mesh.sim("a").set_fault(Some(Fault::Cut { after: usize::MAX }));
        let mut request = with_weather("weather please");
        request["stream"] = json!(true);
        let last = events(&mesh, RESPONSES, &request).await.pop().expect("an event");
        assert_eq!(last["type"], "response.completed", "{dialect:?}: {last}");
    }
}

#[tokio::test]
async fn a_provider_of_the_same_api_gets_the_clients_own_request() {
    let mesh = mesh_of(Dialect::OpenaiResponses, "gpt-5.5").await;
    let mut request = ask("hello");
    request["tools"] = json!([{ "type": "custom", "name": "patch", "format": { "type": "text" } }]);
    request["provider"] = json!({ "allow_fallbacks": false });
    request["text"] = json!({ "verbosity": "low" });
    ok(&mesh.post(RESPONSES, &request).await);
    let seen = mesh.sim("a").last_request().expect("the provider was asked");
    let sent = seen.json();
    assert!(seen.path.ends_with("/responses"), "{}", seen.path);
    for name in ["input", "tools", "text"] {
        assert_eq!(sent[name], request[name], "{name}");
    }
    assert_eq!((&sent["model"], &sent["store"], sent.get("provider")), (&json!("gpt-5.5"), &json!(false), None), "{sent}");
}

#[tokio::test]
async fn what_needs_a_memory_is_rejected_with_the_way_out() {
    let mesh = mesh_of(Dialect::OpenaiChat, "some-model").await;
    for (name, value, way_out) in
        [("previous_response_id", json!("resp_1"), "whole conversation"), ("max_tokens", json!(5), "max_output_tokens")]
    {
        let mut request = ask("hello");
        request[name] = value;
        let response = mesh.post(RESPONSES, &request).await;
        let error = response.json()["error"].clone();
        assert_eq!((response.status, &error["param"], &error["type"]), (400, &json!(name), &json!("invalid_request_error")), "{error}");
        assert!(error["code"].is_string() && error["message"].as_str().is_some_and(|text| text.contains(way_out)), "{error}");
    }
}

#[tokio::test]
async fn a_failing_provider_is_left_and_a_cut_stream_ends_with_a_failure() {
    let mesh = Topology::new()
        .with(|t| t.settings.retry_reserve = 1e6)
        .provider("a", speaking(Dialect::OpenaiChat, "some-model"))
        .provider("b", speaking(Dialect::AnthropicMessages, "claude-sonnet-4-5"))
        .start()
        .await;
    mesh.sim("a").set_fault(Some(Fault::Status { status: 500, retry_after: None }));
    ok(&mesh.post(RESPONSES, &ask("hello")).await);

    for (dialect, model) in DIALECTS {
        let mesh = mesh_of(dialect, model).await;
        // Behind the first token, whatever a dialect says before it.
        mesh.sim("a").set_fault(Some(Fault::Cut { after: 8 }));
        let mut request = ask("hello");
        request["stream"] = json!(true);
        let events = mesh.stream(RESPONSES, &request).await.collect().await;
        let last = events.iter().rev().find_map(Event::data).expect("an event");
        assert_eq!((&last["type"], &last["response"]["status"]), (&json!("response.failed"), &json!("failed")), "{dialect:?}: {last}");
        assert!(last["response"]["error"]["message"].is_string(), "{last}");
    }
}

/// The fields of `ResponseResource` that Open Responses requires.
const REQUIRED: &str = "id object created_at completed_at status incomplete_details model previous_response_id instructions output error \
    tools tool_choice truncation parallel_tool_calls text top_p presence_penalty frequency_penalty top_logprobs temperature reasoning \
    usage max_output_tokens max_tool_calls store background service_tier metadata safety_identifier prompt_cache_key";

#[tokio::test]
async fn a_translated_response_has_every_required_field() {
    let mesh = mesh_of(Dialect::OpenaiChat, "some-model").await;
    let whole = ok(&mesh.post("/v1/responses", &json!({ "model": "m", "input": "hello" })).await);
    let streamed = events(&mesh, "/v1/responses", &json!({ "model": "m", "input": "hello", "stream": true })).await;
    let responses: Vec<&Value> = streamed.iter().filter_map(|event| event.get("response")).chain([&whole]).collect();
    assert_eq!(responses.len(), 4, "created, in progress, completed and whole");
    for response in responses {
        let missing: Vec<&str> = REQUIRED.split_whitespace().filter(|name| response.get(name).is_none()).collect();
        assert!(missing.is_empty(), "{missing:?} in {response}");
        let has_ended = response["completed_at"].as_u64() >= response["created_at"].as_u64();
        assert_eq!(has_ended, response["status"] == "completed", "{response}");
    }
}

#[tokio::test]
async fn a_translated_response_repeats_settings_with_their_required_fields() {
    let mesh = mesh_of(Dialect::OpenaiChat, "some-model").await;
    let request = json!({
        "model": "m", "input": "hello", "temperature": 0.5, "reasoning": { "effort": "low" }, "text": { "verbosity": "low" },
        "tools": [{ "type": "function", "name": "find" }], "truncation": "auto", "prompt_cache_key": "k",
    });
    let response = ok(&mesh.post("/v1/responses", &request).await);
    assert_eq!((&response["temperature"], &response["prompt_cache_key"]), (&json!(0.5), &json!("k")));
    assert_eq!(response["reasoning"], json!({ "effort": "low", "summary": null }));
    assert_eq!(response["text"], json!({ "format": { "type": "text" }, "verbosity": "low" }));
    assert_eq!(response["tools"], json!([{ "type": "function", "name": "find", "description": null, "parameters": null, "strict": null }]));
    assert_eq!(response["truncation"], "disabled", "the provider was not asked to truncate");
}
