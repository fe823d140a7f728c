//! Tests what a client gets while its provider has no content: races, pings, and retries after the 200.

use std::time::Duration;

use serde_json::{Value, json};
use tidegate_provider_sim::{Fault, FaultRule};
use tidegate_testkit::raw::{RawUpstream, stream_end};
use tidegate_testkit::wait::until;
use tidegate_testkit::{Event, Mesh, Stream, Topology, chat, stream};

const CHAT: &str = "/v1/chat/completions";

async fn over_raw(upstream: &RawUpstream) -> Mesh {
    let quick = |topology: &mut Topology| topology.limits.keep_alive_comment = Duration::from_millis(20);
    Topology::new().raw("raw", upstream).with(quick).start().await
}

async fn serve(upstream: &RawUpstream) {
    let mut exchange = upstream.accept().await;
    exchange.begin_stream().await;
    exchange.text("served").await;
    exchange.send(stream_end()).await;
}

async fn read_until(stream: &mut Stream, wanted: &str, all: &mut String) {
    while !all.contains(wanted) {
        all.push_str(&String::from_utf8_lossy(&stream.bytes().await.unwrap_or_else(|| panic!("no {wanted} in {all}"))));
    }
}

#[tokio::test]
async fn a_stream_without_a_head_is_raced_and_the_loser_is_closed() {
    let upstream = RawUpstream::bind().await;
    let soon = |topology: &mut Topology| topology.settings.first_token_timeout_least = Duration::from_millis(50);
    let mesh = Topology::new().raw("raw", &upstream).provider("other", |_| {}).with(soon).start().await;
    let mut request = stream("m", "hello");
    request["provider"] = json!({ "order": ["raw"] });
    for _ in 0..4 {
        tokio::join!(mesh.stream(CHAT, &request), serve(&upstream)).0.collect().await;
    }
    let (raced, mut hung) = tokio::join!(mesh.stream(CHAT, &request), upstream.accept());
    assert!(!Event::text(&raced.collect().await).is_empty());
    hung.closed().await;
    assert_eq!((mesh.hits("other"), mesh.metric("tidegate_edge_retries_total", &[("reason", "race")])), (1, 1.0));
}

#[tokio::test]
async fn a_silent_canary_starts_a_race_and_an_operator_sees_who_still_waits() {
    let topology = Topology::new().provider("silent", |p| p.sim.faults = vec![FaultRule::always(Fault::Hang)]);
    let mesh = topology.provider("spare", |_| {}).start().await;
    let request = |provider: Value| {
        let mut request = chat("m", "hello");
        request["provider"] = provider;
        request
    };
    let may_move = request(json!({ "order": ["silent"] }));
    let must_stay = request(json!({ "order": ["silent"], "allow_fallbacks": false }));
    let waiting = async || mesh.operations().get("/admin/v1/failures").await.json()["waiting"].clone();

    let raced_and_listed = async {
        assert_eq!(mesh.post(CHAT, &may_move).await.status, 200);
        assert_eq!(mesh.metric("tidegate_edge_retries_total", &[("reason", "race")]), 1.0);
        assert_eq!(mesh.post(CHAT, &may_move).await.status, 200);
        assert_eq!(mesh.metric("tidegate_edge_retries_total", &[("reason", "race")]), 1.0, "the next request avoids it");
        until("the other request to be listed", async || waiting().await["count"] == 1).await;
    };
    // Its client leaves when the other branch ends.
    tokio::select! {
        response = mesh.post(CHAT, &must_stay) => panic!("a guess has ended it: {}", response.text()),
        () = raced_and_listed => {}
    }
    until("it to leave the list", async || waiting().await["count"] == 0).await;
}

#[tokio::test]
async fn a_request_returns_to_an_overloaded_provider_and_not_to_a_silent_one() {
    let upstream = RawUpstream::bind().await;
    let soon = |topology: &mut Topology| {
        topology.settings.first_token_timeout_least = Duration::from_millis(500);
        topology.settings.first_token_timeout_most = Duration::from_millis(600);
    };
    let topology = Topology::new().raw("raw", &upstream).provider("silent", |p| p.sim.faults = vec![FaultRule::always(Fault::Hang)]);
    let mesh = topology.provider("spare", |_| {}).with(soon).start().await;
    let in_order = |mut request: Value, providers: [&str; 2]| {
        request["provider"] = json!({ "order": providers, "only": providers });
        request
    };
    // These open the breaker of the silent one.
    for number in 0..5 {
        mesh.stream(CHAT, &in_order(stream("m", &format!("hello {number}")), ["silent", "spare"])).await.collect().await;
    }
    let hits_before = mesh.hits("silent");

    let overloaded_once = async {
        upstream.accept().await.respond("529 Overloaded", "", r#"{"error":{"message":"Overloaded"}}"#).await;
        let completion =
            json!({ "choices": [{ "index": 0, "message": { "role": "assistant", "content": "served" }, "finish_reason": "stop" }] });
        upstream.accept().await.respond("200 OK", "", &completion.to_string()).await;
    };
    // It is not streamed, so the short timeout does not apply to it.
    let request = in_order(chat("m", "hello"), ["raw", "silent"]);
    let (served, ()) = tokio::join!(mesh.post(CHAT, &request), overloaded_once);
    assert_eq!(served.json()["choices"][0]["message"]["content"], "served", "{}", served.text());
    assert_eq!(mesh.hits("silent"), hits_before);
}

#[tokio::test]
async fn a_ping_is_an_event_and_a_later_error_is_retried_within_the_same_stream() {
    let messages = json!({ "model": "m", "stream": true, "max_tokens": 9, "messages": [{ "role": "user", "content": "hello" }] });
    let responses = json!({ "model": "m", "stream": true, "input": "hello" });
    for (path, request, ping, once, end) in [
        (CHAT, stream("m", "hello"), r#""delta":{"role""#, "assistant", "[DONE]"),
        ("/v1/messages", messages, "event: ping", "event: message_start", "event: message_stop"),
        ("/v1/responses", responses, "event: response.created", "event: response.created", "event: response.completed"),
    ] {
        let upstream = RawUpstream::bind().await;
        let mesh = over_raw(&upstream).await;
        let (mut stream, mut first) = tokio::join!(mesh.stream(path, &request), upstream.accept());
        first.begin_stream().await;
        let mut all = String::new();
        read_until(&mut stream, ping, &mut all).await;
        first.event(&json!({ "error": { "code": 429, "message": "Rate limit reached" } })).await;
        tokio::join!(serve(&upstream), read_until(&mut stream, end, &mut all));
        assert!(all.contains("served") && all.matches(once).count() == 1, "{all}");
    }
}

#[tokio::test]
async fn a_rejected_request_is_not_retried_after_the_200() {
    let upstream = RawUpstream::bind().await;
    let mesh = over_raw(&upstream).await;
    let request = stream("m", "hello");
    let (stream, mut exchange) = tokio::join!(mesh.stream(CHAT, &request), upstream.accept());
    exchange.respond("400 Bad Request", "", r#"{"error":{"message":"No."}}"#).await;
    let events = stream.collect().await;
    assert_eq!(events.iter().filter_map(Event::data).map(|data| &data["error"]["code"]).collect::<Vec<&Value>>(), [400, 400]);
}

#[tokio::test]
async fn a_clients_own_deadline_is_a_504_and_buys_one_attempt() {
    let upstream = RawUpstream::bind().await;
    let mesh = Topology::new().raw("raw", &upstream).provider("other", |_| {}).start().await;
    let mut request = chat("m", "hello");
    request["provider"] = json!({ "order": ["raw"] });
    let response = mesh.client().with_header("x-request-timeout", "0.3").post(CHAT, &request).await;
    assert_eq!((response.status, response.header("x-should-retry"), mesh.hits("other")), (504, "false", 0));
}

#[tokio::test]
async fn an_sdks_read_timeout_after_the_head_buys_one_attempt() {
    let upstream = RawUpstream::bind().await;
    let mesh = Topology::new().raw("raw", &upstream).provider("other", |_| {}).start().await;
    let mut request = stream("m", "hello");
    request["provider"] = json!({ "order": ["raw"] });
    let silent = async {
        let mut exchange = upstream.accept().await;
        exchange.begin_stream().await;
        exchange
    };
    let client = mesh.client().with_header("x-stainless-read-timeout", "2");
    let (response, _open) = tokio::join!(client.post(CHAT, &request), silent);
    assert!(response.text().contains("timeout") && mesh.hits("other") == 0, "{}", response.text());
}
