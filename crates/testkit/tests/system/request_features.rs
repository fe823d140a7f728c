//! Tests that a requested feature is either applied or rejected, never ignored, and that clients can parse the responses.

use std::io::Write;

use bytes::Bytes;
use http::Method;
use serde_json::{Value, json};
use tidegate_testkit::raw::{self, RawUpstream};
use tidegate_testkit::{Canned, Event, Mesh, Topology, chat, stream};

const CHAT: &str = "/v1/chat/completions";

fn with(name: &str, value: Value) -> Value {
    let mut request = chat("m", "hello");
    request[name] = value;
    request
}

async fn rejection(mesh: &Mesh, request: &Value) -> (u16, String) {
    let response = mesh.post(CHAT, request).await;
    (response.status, response.json()["error"]["message"].as_str().unwrap_or_default().to_owned())
}

#[tokio::test]
async fn near_misses_are_rejected_and_unknown_fields_are_named() {
    let mesh = Topology::new().provider("a", |_| {}).start().await;
    let (status, message) = rejection(&mesh, &with("provider", json!({ "zdrr": true }))).await;
    assert!(status == 400 && message.contains("Did you mean `provider.zdr`?"), "{message}");
    let (status, message) = rejection(&mesh, &with("data_region", json!("eu"))).await;
    assert!(status == 400 && message.contains("Did you mean `provider.data_region`?"), "{message}");
    assert_eq!(mesh.hits("a"), 0);

    let mut request = with("provider", json!({ "of_tomorrow": 1 }));
    request["später"] = json!(true);
    for request in [request.clone(), {
        request["stream"] = json!(true);
        request
    }] {
        let response = mesh.post(CHAT, &request).await;
        assert_eq!((response.status, response.header("x-tidegate-unknown")), (200, "provider.of_tomorrow, sp?ter"));
    }
    assert_eq!(mesh.post(CHAT, &chat("m", "hello")).await.header("x-tidegate-unknown"), "");

    let strict = Topology::new().provider("a", |_| {}).with(|topology| topology.defaults.refuse_unknown = true).start().await;
    let (status, message) = rejection(&strict, &with("provider", json!({ "of_tomorrow": 1 }))).await;
    assert!(status == 400 && message.contains("`provider.of_tomorrow`"), "{message}");
}

#[tokio::test]
async fn what_only_a_router_runs_goes_to_a_router_or_is_rejected() {
    let asked = [
        ("moderation", with("plugins", json!([{ "id": "moderation" }]))),
        ("openrouter:web_search", with("tools", json!([{ "type": "openrouter:web_search" }]))),
    ];
    let mesh = Topology::new().provider("a", |_| {}).start().await;
    for (name, request) in &asked {
        let (status, message) = rejection(&mesh, request).await;
        assert!(status == 400 && message.contains(name), "{message}");
    }
    assert_eq!(mesh.hits("a"), 0);
    let router = |provider: &mut tidegate_testkit::ProviderDraft| {
        "100".clone_into(&mut provider.price);
        provider.provider = Box::new(|provider| provider.info.quirks.aggregator = true);
    };
    let mesh = Topology::new().provider("a", |_| {}).provider("router", router).start().await;
    for (name, request) in &asked {
        assert_eq!(mesh.post(CHAT, request).await.json()["provider"], "ROUTER", "{name}");
    }
}

#[tokio::test]
async fn a_wrong_key_is_told_where_none_is_needed() {
    let mesh = Topology::new().provider("a", |_| {}).with(|t| t.defaults.publish_models = true).start().await;
    for path in ["/v1/models", "/api/v1/models/m", "/v1/models/count", "/v1/providers", "/v1/endpoints/zdr"] {
        assert_eq!(mesh.get(path).await.status, 200, "{path}");
        assert_eq!(mesh.client().without_key().get(path).await.status, 200, "{path}");
        let wrong = mesh.client().with_key("tg_test_9999999999_nobody-has-this-key").get(path).await;
        assert_eq!((wrong.status, wrong.error_type().as_str()), (401, "authentication"), "{path}");
    }
}

#[tokio::test]
async fn a_path_without_a_response_is_named_as_it_was_sent() {
    let mesh = Topology::new().provider("a", |_| {}).start().await;
    for (path, help) in [
        ("/v1/v1/chat/completions", "Did you mean /v1/chat/completions?"),
        ("/chat/completions", "Did you mean /v1/chat/completions?"),
        ("/api/v1/nothing", "GET /openapi.json"),
    ] {
        let response = mesh.post(path, &chat("m", "hello")).await;
        let text = response.text();
        assert!(response.status == 404 && text.contains(&format!("POST {path}. {help}")), "{text}");
    }
}

#[tokio::test]
async fn compressed_bodies_are_read_or_rejected() {
    let mesh = Topology::new().provider("a", |_| {}).start().await;
    let body = chat("m", &"tide ".repeat(20_000)).to_string().into_bytes();
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    gzip.write_all(&body).expect("memory");
    let gzip = Bytes::from(gzip.finish().expect("memory"));
    let zstd = Bytes::from(zstd::encode_all(&*body, 3).expect("memory"));
    for (coding, sent) in [("gzip", &gzip), ("zstd", &zstd)] {
        for client in [mesh.client(), mesh.client().over_http2()] {
            let response = client.with_header("content-encoding", coding).send(Method::POST, CHAT, sent.clone()).await;
            assert_eq!(response.status, 200, "{coding}: {}", response.text());
        }
        assert!(mesh.sim("a").last_request().expect("a request").body.len() > 90_000, "{coding}");
    }
    let other = mesh.client().with_header("content-encoding", "br").send(Method::POST, CHAT, gzip).await;
    assert_eq!((other.status, other.header("accept-encoding")), (415, "gzip, zstd"));
}

#[tokio::test]
async fn an_empty_response_costs_nothing() {
    let mut empty = raw::completion("");
    // After a normal stop it would be a failed attempt.
    empty["choices"][0]["finish_reason"] = json!("length");
    empty["usage"] = json!({ "prompt_tokens": 1_000, "completion_tokens": 0, "total_tokens": 1_000 });
    let canned = Canned::start("200 OK", &empty.to_string()).await;
    let mesh = Topology::new().provider("a", |provider| provider.served_by(&canned)).start().await;
    let response = mesh.post(CHAT, &chat("m", "hello")).await;
    assert_eq!((response.status, response.json()["usage"]["cost"].as_f64()), (200, Some(0.0)), "{}", response.text());
}

#[tokio::test]
async fn what_hosts_leave_out_is_put_in() {
    let mut thinking = raw::completion("");
    thinking["choices"][0]["message"]["content"] = json!([
        { "type": "thinking", "thinking": [{ "type": "text", "text": "Hm\n" }] }, { "type": "text", "text": "Hello" }, { "type": "text", "text": "!" }
    ]);
    thinking["choices"][0]["message"]["tool_calls"] =
        json!([{ "function": { "name": "f", "arguments": { "a": "\"" } } }, { "function": { "name": "g" } }]);
    let canned = Canned::start("200 OK", &thinking.to_string()).await;
    let mesh = Topology::new().provider("a", |provider| provider.served_by(&canned)).start().await;
    let response = mesh.post(CHAT, &chat("m", "hello")).await.json();
    let message = &response["choices"][0]["message"];
    assert_eq!((&message["content"], &message["reasoning"]), (&json!("Hello!"), &json!("Hm\n")), "{response}");
    let calls = message["tool_calls"].as_array().expect("calls");
    assert!(calls.iter().all(|call| call["type"] == "function" && call["id"].as_str().is_some_and(|id| !id.is_empty())), "{response}");
    assert_ne!(calls[0]["id"], calls[1]["id"]);
    assert_eq!((&calls[0]["function"]["arguments"], &calls[1]["function"]["arguments"]), (&json!("{\"a\":\"\\\"\"}"), &json!("{}")));
}

#[tokio::test]
async fn every_chunk_has_a_choice_and_every_call_its_number() {
    let upstream = RawUpstream::bind().await;
    let url = upstream.url();
    let mesh =
        Topology::new().provider("a", move |p| p.provider = Box::new(move |provider| provider.info.base_url = url.clone())).start().await;
    let request = stream("m", "hello");
    let responding = async {
        let mut exchange = upstream.accept().await;
        exchange.begin_stream().await;
        let delta = |delta: Value| json!({ "choices": [{ "delta": delta }] });
        let call =
            |id: &str, name: &str, arguments: &str| json!([{ "id": id, "index": 0, "function": { "name": name, "arguments": arguments } }]);
        for data in [
            json!({ "choices": [], "prompt_filter_results": [] }),
            delta(json!({ "content": "Hi" })),
            delta(json!({ "tool_calls": call("x", "f", "{\"a\"") })),
            delta(json!({ "tool_calls": call("x", "f", ":1}") })),
            delta(json!({ "tool_calls": call("y", "g", "{}") })),
            json!({ "choices": [{ "delta": null, "finish_reason": "tool_calls" }] }),
        ] {
            exchange.event(&data).await;
        }
        exchange.send(raw::stream_end()).await;
    };
    let (stream, ()) = tokio::join!(mesh.stream(CHAT, &request), responding);
    let events = stream.collect().await;
    let mut calls: Vec<(String, String, String)> = Vec::new();
    for chunk in events.iter().filter_map(Event::data) {
        let choice = &chunk["choices"][0];
        assert!(choice["index"] == 0 && choice["delta"].is_object(), "{chunk}");
        for fragment in choice["delta"]["tool_calls"].as_array().into_iter().flatten() {
            let at = usize::try_from(fragment["index"].as_u64().expect("an index")).expect("a small number");
            if at == calls.len() {
                assert_eq!(fragment["type"], "function", "{fragment}");
                calls.push(Default::default());
            }
            // As OpenAI's helpers join the chunks.
            calls[at].0 += fragment["id"].as_str().unwrap_or_default();
            calls[at].1 += fragment["function"]["name"].as_str().unwrap_or_default();
            calls[at].2 += fragment["function"]["arguments"].as_str().unwrap_or_default();
        }
    }
    let expected =
        [("x", "f", "{\"a\":1}"), ("y", "g", "{}")].map(|(id, name, arguments)| (id.to_owned(), name.to_owned(), arguments.to_owned()));
    assert_eq!(calls, expected);
}
