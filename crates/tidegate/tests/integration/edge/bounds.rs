//! Tests that need a separate process: the limit on open files, and the CPU time of abandoned work.

#![cfg(target_os = "linux")]

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};
use serde_json::{Value, json};
use tidegate_provider_sim::{Sim, SimHandle, SimSpec};
use tidegate_testkit::TestClient;
use tidegate_testkit::wait::TIMEOUT;

use super::{Edge, get};

const CHAT: &str = "/v1/chat/completions";

/// An edge whose provider and MCP server have a host name, so that a connection begins with a lookup.
fn start(rules: &Value) -> (Edge, SimHandle, tempfile::TempDir) {
    let sim = Sim::start(SimSpec::default()).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let url = format!("http://localhost:{}/v1", sim.addr().port());
    let config = json!({
        "listeners": [{ "address": "127.0.0.1:0" }], "operations": { "address": "127.0.0.1:0" }, "runtime": { "workers": 1 },
        "defaults": { "anonymous": true, "rules": rules },
        "guardrails": { "pii": { "action": "mask", "detect": ["card_number", "email"] } },
        "providers": {
            "sim": { "base_url": url, "dialect": "openai-chat", "credentials": ["none"], "allow_private_addresses": true },
            "tools": { "service": "mcp", "base_url": url, "allow_private_addresses": true },
        },
        "models": { "test/chat": {} },
        "endpoints": [{ "model": "test/chat", "provider": "sim", "prices": { "prompt": 1, "completion": 1 }, "context_length": 100_000_000 }],
    });
    let path = directory.path().join("edge.yaml");
    std::fs::write(&path, config.to_string()).unwrap();
    (Edge::start(&path), sim, directory)
}

fn chat(text: &str) -> Value {
    json!({ "model": "test/chat", "max_tokens": 5, "messages": [{ "role": "user", "content": text }] })
}

/// Posts on a connection that stays open. Returns the response with its head.
fn post(connection: &mut BufReader<TcpStream>, path: &str, body: &Value) -> String {
    let body = body.to_string();
    let mut response = String::new();
    let fields = "host: localhost\r\ncontent-type: application/json\r\naccept: application/json, text/event-stream";
    connection
        .get_mut()
        .write_all(format!("POST {path} HTTP/1.1\r\n{fields}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes())
        .unwrap();
    while !response.ends_with("\r\n\r\n") {
        assert_ne!(connection.read_line(&mut response).unwrap(), 0, "{response}");
    }
    let length = response.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok()).unwrap();
    connection.take(length).read_to_string(&mut response).unwrap();
    response
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_lookup_without_a_descriptor_counts_against_no_provider_or_mcp_server() {
    let (edge, _sim, _directory) = start(&json!({ "mcp_tools": ["*"] }));
    let mut connection = BufReader::new(TcpStream::connect(edge.listener).unwrap());
    // The edge has accepted the connection once it responds.
    post(&mut connection, CHAT, &json!({}));
    let pid = Pid::from_raw(edge.process.id().cast_signed());
    let maximum = getrlimit(Resource::Nofile).maximum;
    let before = prlimit(pid, Resource::Nofile, Rlimit { current: Some(3), maximum }).unwrap();
    let client = json!({ "protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": { "name": "test", "version": "1" } });
    let initialize = json!({ "jsonrpc": "2.0", "id": 1, "method": "initialize", "params": client });
    for _ in 0..12 {
        let response = post(&mut connection, CHAT, &chat("Hi"));
        assert!(response.starts_with("HTTP/1.1 503") && response.contains("local_shortage"), "{response}");
        let response = post(&mut connection, "/mcp/tools", &initialize);
        assert!(response.contains("limit on open files"), "{response}");
    }
    prlimit(pid, Resource::Nofile, before).unwrap();
    let metrics = get(edge.operations, "/metrics");
    let attempts: Vec<&str> =
        metrics.lines().filter(|line| line.starts_with("tidegate_edge_attempts_total") && !line.ends_with(" 0")).collect();
    assert!(!attempts.is_empty() && attempts.iter().all(|line| line.contains("over_limit")), "{attempts:?}");
    assert!(post(&mut connection, CHAT, &chat("Hi")).starts_with("HTTP/1.1 200"));
}

/// The CPU time of the process, in ticks of 10 ms.
fn ticks(edge: &Edge) -> u64 {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", edge.process.id())).unwrap();
    stat.rsplit(')').next().unwrap().split_whitespace().skip(11).take(2).map(|field| field.parse::<u64>().unwrap()).sum()
}

#[tokio::test]
async fn a_long_scan_lets_other_requests_pass_and_stops_when_its_client_leaves() {
    let (edge, sim, _directory) = start(&json!({ "guardrails": ["pii"] }));
    let connect = || TestClient::new(edge.listener).without_key();
    // Even an optimized build needs seconds for it.
    let long = chat(&"4000-".repeat(4_000_000));
    let mut poll = tokio::time::interval(Duration::from_millis(250));
    poll.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    for (client, served) in [(connect(), 1), (connect().over_http2(), 2)] {
        let start = ticks(&edge);
        let meanwhile = async {
            while ticks(&edge) < start + 150 {
                poll.tick().await;
            }
            assert_eq!(connect().post(CHAT, &chat("Hi")).await.status, 200);
        };
        // Dropping the long request is what is tested.
        tokio::select! {
            response = client.post(CHAT, &long) => panic!("the scan ended first: {}", response.status),
            ended = tokio::time::timeout(TIMEOUT, meanwhile) => ended.unwrap(),
        }
        let left_at = ticks(&edge);
        let mut latest = 0;
        poll.reset();
        while std::mem::replace(&mut latest, ticks(&edge)) != latest {
            // Parsing the body cannot be stopped, and takes about 250 ticks in a debug build. The whole scan takes about 2,800.
            assert!(latest < left_at + 1_000, "the scan goes on");
            poll.tick().await;
        }
        assert_eq!(sim.stats().requests, served);
    }
}
