//! `tidegate serve`: streaming, failover, a budget, TLS, a restart and metrics.

use tidegate_provider_sim::Script;
use tidegate_testkit::wait::{TIMEOUT, until};
use tidegate_testkit::{Event, TestCa, TestClient};

use crate::machine::{CHAT, Machine, chat, served};

#[tokio::test(flavor = "multi_thread")]
async fn a_chunk_arrives_before_its_stream_ends_and_a_client_that_leaves_stops_the_provider() {
    let machine = Machine::new();
    let server = machine.serve("").await;
    let client = server.client(&machine.run("keys create --name first"));
    machine.first.push_script("stall=3".parse().unwrap());

    let first_text = async {
        let mut stream = client.stream(CHAT, &chat(true)).await;
        while Event::text(&[stream.next().await.unwrap()]).is_empty() {}
        stream
    };
    let stream = tokio::time::timeout(TIMEOUT, first_text).await.expect("the stream is not buffered");
    assert_eq!(machine.first.stats().active_streams, 1);
    drop(stream);
    until("the provider's stream to be closed", async || machine.first.stats().active_streams == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_fails_over_only_when_its_provider_fails() {
    let machine = Machine::new();
    let server = machine.serve("").await;
    let client = server.client(&machine.run("keys create --name first"));
    assert_eq!(served(client.post(CHAT, &chat(false)).await).json()["provider"], "first");
    assert_eq!(machine.second.stats().tokens_delivered, 0);

    machine.first.set_fault("status=503".parse::<Script>().unwrap().fault);
    let events = client.stream(CHAT, &chat(true)).await.collect().await;
    assert!(!Event::text(&events).is_empty() && events.last() == Some(&Event::Done), "{events:?}");
    assert!(machine.first.stats().by_status.contains_key(&503));
    assert_eq!(served(client.post(CHAT, &chat(false)).await).json()["provider"], "second");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_budget_is_used_up_and_stops_only_its_own_key() {
    const BUDGET: f64 = 0.2;
    let machine = Machine::new();
    let server = machine.serve("").await;
    machine.write("policy.json", &format!(r#"{{"limits": [{{"spend_total": {BUDGET}}}]}}"#));
    let client = server.client(&machine.run("keys create --name first --policy policy.json"));

    let mut spent = 0.0;
    loop {
        let response = client.post(CHAT, &chat(false)).await;
        if response.status == 402 {
            break;
        }
        let cost = served(response).json()["usage"]["cost"].as_f64().unwrap();
        assert!(cost > 0.0 && spent < BUDGET, "a request of ${cost} was served after ${spent} of ${BUDGET}");
        spent += cost;
        until("the charge", async || ((BUDGET - spent).max(0.0) - remaining(&client).await).abs() < ROUNDING).await;
    }
    assert!(spent >= BUDGET - ROUNDING, "rejected after ${spent} of ${BUDGET}");
    served(server.client(&machine.run("keys create --name second --policy policy.json")).post(CHAT, &chat(false)).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_serves_http1_and_http2() {
    let machine = Machine::new();
    let ca = TestCa::new();
    let files = ca.issue("server", &["localhost"]);
    let server = machine.serve(&format!("--tls-cert '{}' --tls-key '{}'", files.cert.display(), files.key.display())).await;
    let key = machine.run("keys create --name first");
    let over = |protocol| server.client(&key).with_tls(server.api, ca.client(&[], &[protocol], None));
    for client in [over("http/1.1"), over("h2").over_http2()] {
        assert!(served(client.post(CHAT, &chat(true)).await).text().ends_with("data: [DONE]\n\n"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_keeps_the_key_and_its_spend() {
    let machine = Machine::new();
    let mut server = machine.serve("").await;
    machine.write("policy.json", r#"{"limits": [{"spend_total": 5}]}"#);
    let key = machine.run("keys create --name first --policy policy.json");
    let cost = served(server.client(&key).post(CHAT, &chat(false)).await).json()["usage"]["cost"].as_f64().unwrap();
    assert_eq!(server.process.stop(), 0);

    let server = machine.serve("").await;
    let client = server.client(&key);
    let left = remaining(&client).await;
    assert!(cost > ROUNDING && (5.0 - cost - left).abs() < ROUNDING, "${left} are left after ${cost}");
    served(client.post(CHAT, &chat(false)).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_count_requests_and_show_the_provider_as_up() {
    let machine = Machine::new();
    let server = machine.serve("").await;
    let client = server.client(&machine.run("keys create --name first"));
    for _ in 0..3 {
        served(client.post(CHAT, &chat(false)).await);
    }
    for (name, label, value) in
        [("tidegate_edge_requests_total{", r#"status="200""#, " 3"), ("tidegate_provider_up{", r#"provider="first""#, " 1")]
    {
        until(format_args!("{name}{label}}}{value}"), async || {
            let metrics = served(TestClient::new(server.operations).get("/metrics").await).text();
            metrics.lines().any(|line| line.starts_with(name) && line.contains(label) && line.ends_with(value))
        })
        .await;
    }
}

/// The rest of the key's budget, in dollars.
async fn remaining(client: &TestClient) -> f64 {
    served(client.get("/v1/key").await).json()["data"]["limit_remaining"].as_f64().unwrap()
}

/// Budgets count millionths of a dollar.
const ROUNDING: f64 = 1e-5;
