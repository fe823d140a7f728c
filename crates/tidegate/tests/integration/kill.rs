//! Kills `tidegate edge` in the middle of streams. The next start must settle open requests exactly once, and the ledger must match what
//! the provider reports as delivered.
//!
//! The default is a few kills; `TIDEGATE_KILLS=200 cargo test -p tidegate --test integration kill::` sets the number.

mod counter_recovery;
mod disks;
mod redis_down;

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;
use tidegate_ledger::{Money, Rate};
use tidegate_provider_sim::{Fault, Script, Sim, SimHandle, SimSpec};
use tidegate_testkit::wait::{TIMEOUT, blocking::found};
use tidegate_testkit::{Process, Redis};

const KEY: &str = "tg_test_0123456789_key-of-the-kill-test";
/// US dollars.
const BUDGET: &str = "5";

struct Edge {
    process: Process,
    operations: SocketAddr,
    listener: SocketAddr,
}

impl Edge {
    fn start(config: &Path) -> Edge {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidegate"));
        command.args(["edge", "--log-format", "json", "--config"]).arg(config).env("KILL_TEST_KEY", "k");
        command.env("XDG_DATA_HOME", config.with_extension("data"));
        let (process, [operations, listener]) = Process::listening(&mut command, ["operations port", "\"listening\""]);
        Edge { process, operations, listener }
    }

    /// What `tidegate status` says of it, and with which code it ends.
    fn status(&self) -> (Option<i32>, String) {
        let url = format!("http://{}", self.operations);
        let output = Command::new(env!("CARGO_BIN_EXE_tidegate")).args(["status", "--url", &url]).output().unwrap();
        (output.status.code(), String::from_utf8(output.stdout).unwrap())
    }

    fn metric(&self, name: &str) -> f64 {
        let text = get(self.operations, "/metrics", "");
        let line =
            text.lines().find(|line| line.starts_with(name) && line.as_bytes().get(name.len()).is_some_and(|byte| b" {".contains(byte)));
        line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap_or(0.0)
    }

    fn key(&self) -> Value {
        json(&get(self.listener, "/v1/key", KEY))["data"].clone()
    }

    /// Everything since the first start, once it has heard of so many requests: a region's Redis is told a moment later, and on a busy
    /// machine it may say that it cannot be asked.
    fn total(&self, requests: u64) -> Value {
        found(|| {
            let total = json(&get(self.operations, "/usage?period=all", ""))["total"].clone();
            total["requests"].as_u64().filter(|known| *known >= requests).map(|_| total)
        })
    }

    /// Waits until nobody holds a slot: what went before is settled.
    fn until_free(&self) {
        found(|| {
            let key = self.key();
            let limits = key["tidegate"]["limits"].as_array()?;
            let mut slots = limits.iter().filter(|limit| limit["dimension"] == "concurrent");
            slots.all(|limit| limit["used"] == 0).then_some(())
        });
    }
}

fn get(address: SocketAddr, path: &str, key: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    write!(stream, "GET {path} HTTP/1.1\r\nhost: {address}\r\nauthorization: Bearer {key}\r\nconnection: close\r\n\r\n").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

/// The JSON of a response, whether it came at once or in chunks.
fn json(response: &str) -> Value {
    let from = response.find("{").unwrap_or(0);
    let until = response.rfind('}').unwrap_or(0);
    serde_json::from_str(&response[from..=until]).unwrap_or_else(|error| panic!("{error}: {response}"))
}

fn money(value: &Value) -> Money {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    Money::parse_usd(&text).unwrap_or_else(|error| panic!("{value}: {error}"))
}

fn ask(edge: &Edge, streamed: bool) -> TcpStream {
    send(edge, KEY, streamed, 3_000)
}

/// Sends a request; the response is on the socket.
fn send(edge: &Edge, key: &str, streamed: bool, max_tokens: u32) -> TcpStream {
    let body =
        format!(r#"{{"model":"sim/m","stream":{streamed},"max_tokens":{max_tokens},"messages":[{{"role":"user","content":"hello"}}]}}"#);
    let mut stream = TcpStream::connect(edge.listener).unwrap();
    let head = format!("POST /v1/chat/completions HTTP/1.1\r\nhost: edge\r\nauthorization: Bearer {key}\r\nconnection: close");
    write!(stream, "{head}\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
    stream
}

/// Reads until so many words of the response have come.
fn read_words(stream: &mut TcpStream, words: u64) {
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut text = String::new();
    let mut buffer = [0; 4096];
    while (text.matches("aaa").count() as u64) < words {
        let read = stream.read(&mut buffer).unwrap();
        assert!(read > 0, "the stream ended early: {text}");
        text.push_str(&String::from_utf8_lossy(&buffer[..read]));
    }
}

/// Words of four bytes with their blank: as many tokens as the provider counts, by bytes too.
fn script(fault: Option<Fault>) -> Script {
    Script { fault, text: Some("aaa ".repeat(400).trim_end().to_owned()), ..Script::default() }
}

/// With `more` limits of the key.
fn config(directory: &Path, sim: &SimHandle, redis: Option<u16>, more: &str) -> String {
    let digest = blake3::hash(KEY.as_bytes()).to_hex();
    let store = redis.map_or_else(String::new, |port| {
        format!("quota: {{redis: {{address: \"127.0.0.1:{port}\", call_timeout: 5s, connect_timeout: 5s}}}}\n")
    });
    format!(
        "listeners: [{{address: \"127.0.0.1:0\"}}]\noperations: {{address: \"127.0.0.1:0\"}}\nruntime: {{workers: 1}}\n{store}\
         ledger: {{directory: {}, checkpoint: 10ms, export: {{directory: {}, rotate_bytes: 2KB}}}}\n\
         providers:\n  sim: {{base_url: \"http://{}/v1\", dialect: openai-chat, allow_plain_http: true, allow_private_addresses: true, \
         credentials: [env:KILL_TEST_KEY]}}\n\
         models: {{sim/m: {{}}}}\nendpoints:\n  - {{provider: sim, model: sim/m, context_length: 8000, prices: {{prompt: 1, completion: 1}}}}\n\
         keys:\n  k: {{digest: \"blake3:{digest}\", limits: [{{spend_total: {BUDGET}}}, {{concurrent_requests: 1}}, \
         {{spend_total: {BUDGET}, provider: sim}}, {{concurrent_requests: 1, provider: sim}}{more}]}}\n",
        directory.join("ledger").display(),
        directory.join("export").display(),
        sim.addr(),
    )
}

fn kills() -> u64 {
    std::env::var("TIDEGATE_KILLS").ok().and_then(|text| text.parse().ok()).unwrap_or(4)
}

fn killed_in_mid_stream(redis: Option<u16>) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let _entered = runtime.enter();
    let sim = Sim::start(SimSpec::default()).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("tidegate.yaml");
    std::fs::write(&path, config(directory.path(), &sim, redis, "")).unwrap();
    let mut random = fastrand::Rng::with_seed(11);
    let rate = Rate::per_million_usd("1").unwrap();
    let kills = kills();
    let mut requests = 0;
    for kill in 0..kills {
        let mut edge = Edge::start(&path);
        if kill > 0 {
            assert_eq!(edge.metric("tidegate_ledger_recovered_total"), 1.0, "kill {kill}");
            agrees(&edge, &sim, requests, rate);
        }
        // A whole response, then one that the kill ends. There is one slot: what a kill leaves must not hold it.
        edge.until_free();
        sim.push_script(script(None));
        let mut response = String::new();
        ask(&edge, false).read_to_string(&mut response).unwrap();
        assert!(response.starts_with("HTTP/1.1 200"), "kill {kill}: {response}");
        edge.until_free();
        let _open = stalled(&edge, &sim, random.u64(3..300));
        edge.process.kill();
        requests += 2;
    }
    let edge = Edge::start(&path);
    agrees(&edge, &sim, requests, rate);
    drop(edge);
    let edge = Edge::start(&path);
    assert_eq!(edge.metric("tidegate_ledger_recovered_total"), 0.0, "what was settled is settled");
    agrees(&edge, &sim, requests, rate);
}

/// A stream that stands still after so many events, all of which were read and noted.
fn stalled(edge: &Edge, sim: &SimHandle, events: u64) -> TcpStream {
    sim.push_script(script(Some(Fault::Stall { after: usize::try_from(events).unwrap() })));
    let before = sim.stats();
    let mut open = ask(edge, true);
    let stalled = found(|| Some(sim.stats()).filter(|now| now.events_sent - before.events_sent == events));
    let words = stalled.tokens_delivered - before.tokens_delivered;
    read_words(&mut open, words);
    found(|| (edge.metric("tidegate_ledger_noted_bytes") == (words * 4 - 1) as f64).then_some(()));
    open
}

/// Records, usage totals, counters and the provider tell the same.
fn agrees(edge: &Edge, sim: &SimHandle, requests: u64, rate: Rate) {
    let total = edge.total(requests);
    assert_eq!(total["requests"], requests, "every request once");
    assert_eq!(total["completion_tokens"], sim.stats().tokens_delivered, "as many tokens as the provider delivered");
    let tokens = total["prompt_tokens"].as_u64().zip(total["completion_tokens"].as_u64()).map(|(a, b)| a + b).unwrap();
    let charged = money(&total["charged_usd"]);
    assert_eq!(charged, rate.times(tokens), "charged by the token");
    // The store of counters hears of what was left open in the background.
    let start = Instant::now();
    loop {
        let key = edge.key();
        let left = money(&key["limit_remaining"]);
        // That of the key, and that of the key at this provider.
        let limits = key["tidegate"]["limits"].as_array().unwrap();
        let budgets: Vec<Money> =
            limits.iter().filter(|limit| limit["dimension"] == "spend_total").map(|limit| money(&limit["used"])).collect();
        let counted = budgets.len() == 2 && budgets.iter().all(|used| *used == charged);
        if money(&key["usage"]) == charged && Money::parse_usd(BUDGET).unwrap() - left == charged && counted {
            return;
        }
        assert!(start.elapsed() < TIMEOUT, "charged {charged}, {left} left: {key}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

#[test]
fn counted_in_memory() {
    killed_in_mid_stream(None);
}

#[test]
fn only_open_streams_count_as_noted() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let _entered = runtime.enter();
    let sim = Sim::start(SimSpec::default()).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("tidegate.yaml");
    std::fs::write(&path, config(directory.path(), &sim, None, "")).unwrap();
    let edge = Edge::start(&path);
    drop(stalled(&edge, &sim, 30));
    found(|| (edge.metric("tidegate_ledger_noted_bytes") == 0.0).then_some(()));
}

#[test]
fn a_rate_that_was_used_up_is_used_up_after_a_kill() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let _entered = runtime.enter();
    let sim = Sim::start(SimSpec::default()).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("tidegate.yaml");
    std::fs::write(&path, config(directory.path(), &sim, None, ", {requests_per_minute: 1}")).unwrap();
    let mut edge = Edge::start(&path);
    let _open = stalled(&edge, &sim, 30);
    // Written in the background, once a rate was used.
    found(|| directory.path().join("ledger/rates").exists().then_some(()));
    edge.process.kill();
    let edge = Edge::start(&path);
    let mut rejected = String::new();
    ask(&edge, false).read_to_string(&mut rejected).unwrap();
    assert!(rejected.starts_with("HTTP/1.1 429") && rejected.contains("requests per minute"), "{rejected}");
    // The stream that the kill ended counts once, and holds no slot.
    edge.until_free();
    agrees(&edge, &sim, 1, Rate::per_million_usd("1").unwrap());
}

#[test]
fn counted_in_redis() {
    let server = Redis::start();
    let port = server.port;
    killed_in_mid_stream(Some(port));
}
