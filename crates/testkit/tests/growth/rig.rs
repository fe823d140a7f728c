//! An edge with every feature on, between a client and an upstream that allocate nothing while a request is measured.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

use http::Method;
use parking_lot::Mutex;
use serde_json::json;
use tidegate_config::{Environment, Secrets};
use tidegate_edge::{Edge, Services};
use tidegate_runtime::api_key::format_digest;
use tokio::runtime::Runtime;

use crate::HEAP;
use crate::samples::{self, CONVERSE, DIALECTS, Encoding, SERVICES, Sample, Side};
use crate::shapes::Input;

pub(crate) struct Rig {
    edge: Option<Edge>,
    upstream: SocketAddr,
    script: Arc<Mutex<Script>>,
    runtime: Runtime,
    files: tempfile::TempDir,
}

pub(crate) struct Measurement {
    pub(crate) status: u16,
    /// Bytes of the heap at its highest, above those before the request.
    pub(crate) peak: usize,
    pub(crate) beginning: String,
}

/// What the upstream responds: the first response whose text is in the head of the request.
#[derive(Default)]
struct Script {
    responses: Vec<(&'static str, Arc<[u8]>)>,
    is_first_used: bool,
}

impl Rig {
    pub(crate) fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let script = Arc::<Mutex<Script>>::default();
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let files = tempfile::tempdir().unwrap();
        let mut rig = Self { edge: None, upstream: listener.local_addr().unwrap(), script: Arc::clone(&script), runtime, files };
        // Ends with the process. An edge that has read enough may close a connection.
        thread::spawn(move || listener.incoming().flatten().for_each(|socket| drop(respond(&socket, &script))));
        rig.restart();
        rig
    }

    pub(crate) fn run(&mut self, sample: &Sample, input: &Input) -> Measurement {
        let outcome = self.measure(sample, input);
        if sample.side == Side::Client || self.script.lock().is_first_used {
            return outcome;
        }
        // Earlier cases have opened the circuit breaker, or the edge remembers the findings of a service.
        self.restart();
        let outcome = self.measure(sample, input);
        assert!(self.script.lock().is_first_used, "{}: the upstream was not asked: {}", sample.name, outcome.beginning);
        outcome
    }

    fn measure(&self, sample: &Sample, input: &Input) -> Measurement {
        let kind = match sample.encoding {
            _ if sample.path.ends_with("/speech") => "audio/mpeg",
            Encoding::Events => "text/event-stream",
            Encoding::Frames => FRAMES,
            Encoding::Json | Encoding::Form | Encoding::Address => "application/json",
        };
        let own = |text: &str| (sample.trigger, response(sample.upstream_status, kind, text));
        let (first, request) = match &sample.side {
            Side::Client => (own(&sample.other), (sample.encoding, &input.text)),
            Side::Upstream(encoding) => (own(&input.text), (*encoding, &sample.other)),
        };
        let chat = (sample.key != "key").then(|| ("/chat/completions", samples::recorded(DIALECTS[0]).0));
        let others = samples::mcp_responses().into_iter().chain(chat);
        let others = others.map(|(trigger, body)| (trigger, response(200, "application/json", &body.to_string())));
        *self.script.lock() = Script { responses: [first].into_iter().chain(others).collect(), is_first_used: false };
        let (path, kind, body) = match request {
            (Encoding::Address, address) => (address, "", ""),
            (Encoding::Form, form) => (&sample.path, "multipart/form-data; boundary=b", form.as_str()),
            (Encoding::Json | Encoding::Events | Encoding::Frames, json) => (&sample.path, "application/json", json.as_str()),
        };
        let write = |method: &Method, path: &str, body: &str| {
            format!(
                "{method} {path} HTTP/1.1\r\nhost: edge\r\nauthorization: Bearer {}\r\nx-openrouter-cache-clear: true\r\n\
                 connection: close\r\ncontent-type: {kind}\r\ncontent-length: {}\r\n\r\n{body}",
                sample.key,
                body.len()
            )
        };
        let request = write(&sample.method, path, body);
        let Some((method, path)) = &sample.read else { return self.send(&request, 1_000) };
        let stored = self.send(&request, 1 << 20).beginning;
        let id = stored.split('"').find(|text| text.starts_with("resp_") || text.starts_with("gen-")).unwrap_or("none");
        self.send(&write(method, &path.replace("{response_id}", &format!("{id:.100}")), ""), 1_000)
    }

    /// Keeps the first `kept` bytes of the response.
    fn send(&self, request: &str, kept: usize) -> Measurement {
        let mut socket = TcpStream::connect(self.edge.as_ref().unwrap().bound().listeners[0].1).unwrap();
        let mut beginning = Vec::with_capacity(2 * kept);
        let before = HEAP.current_usage();
        HEAP.reset_peak_usage();
        // An edge that rejects a request may close the connection before it has all of it.
        let _ = socket.write_all(request.as_bytes());
        let _ = (&socket).take(kept as u64).read_to_end(&mut beginning).and_then(|_| io::copy(&mut socket, &mut io::sink()));
        let peak = HEAP.peak_usage().saturating_sub(before);
        let beginning = String::from_utf8_lossy(&beginning).into_owned();
        let status = beginning.get(9..12).and_then(|status| status.parse().ok());
        Measurement { status: status.unwrap_or_else(|| panic!("no response to {request:.200}")), peak, beginning }
    }

    fn restart(&mut self) {
        self.stop();
        let url = format!("http://{}", self.upstream);
        let secret = self.files.path().join("secret");
        std::fs::write(&secret, "encrypts the files").unwrap();
        let rules = json!({ "guardrails": ["all"], "cache": "always", "store_responses": true });
        let mut file = json!({
            "listeners": [{ "address": "127.0.0.1:0" }],
            "operations": { "address": "127.0.0.1:0" },
            "runtime": { "workers": 1 },
            "files": { "directory": self.files.path() },
            "storage": { "secret": format!("file:{}", secret.display()) },
            "guardrails": { "all": { "action": "mask", "scan": "both", "detect": ["api_key", "private_key", "card_number", "iban", "email", "phone"] } },
            "keys": { "key": { "digest": format_digest(&tidegate_edge::auth::digest("key", None)), "rules": rules } },
            "providers": { "box": { "service": "mcp", "base_url": url } },
        });
        let grant = json!({ "workspace": "lab", "keys": ["key"], "routes": [{ "methods": ["GET", "POST", "PUT", "PATCH", "DELETE"], "path": "/**" }] });
        file["providers"]["raw"] = json!({ "service": "pass-through", "base_url": url, "pass_through": grant });
        file["organisations"] = json!({ "acme": { "rules": { "mcp_tools": ["box/*"] } } });
        file["workspaces"] = json!({ "lab": { "organisation": "acme" } });
        file["keys"]["key"]["workspace"] = "lab".into();
        for name in SERVICES {
            file["providers"][name] = json!({ "service": name, "base_url": url });
            file["guardrails"][name] =
                json!({ "action": "mask", "service": name, "scan": "requests", "on_error": "fail_closed", "timeout": "30s" });
            let digest = format_digest(&tidegate_edge::auth::digest(name, None));
            file["keys"][name] = json!({ "digest": digest, "rules": { "guardrails": [name] } });
        }
        let chat = DIALECTS.map(|dialect| (dialect, dialect, "text"));
        let others = ["embeddings", "rerank", "image", "speech", "transcription", "moderation"].map(|output| (output, DIALECTS[0], output));
        let mut endpoints = Vec::new();
        for (name, provider, output) in chat.into_iter().chain(others) {
            let model = format!("test/{name}");
            file["providers"][provider] = json!({ "base_url": url, "dialect": provider, "credentials": ["none"] });
            if provider == CONVERSE {
                file["providers"][provider]["dialect"] = "anthropic-messages".into();
                file["providers"][provider]["quirks"] = json!({ "cloud_api": CONVERSE });
            }
            file["models"][&model] = json!({ "output_modalities": [output] });
            endpoints.push(json!({
                "model": model, "provider": provider, "context_length": 100_000_000, "max_output": 1_000, "inputs": ["text", "image"],
                "prices": { "prompt": 0, "completion": 0 },
            }));
        }
        file["endpoints"] = endpoints.into();
        let (config, report) =
            tidegate_config::parse("growth.yaml", file.to_string(), &Environment::default(), Secrets::Required, tidegate_edge::check);
        let config = config.unwrap_or_else(|| panic!("{}", report.render(false)));
        self.edge = Some(self.runtime.block_on(Box::pin(Edge::start(config.edge, config.mesh, Services::default()))).unwrap());
    }

    fn stop(&mut self) {
        if let Some(edge) = self.edge.take() {
            self.runtime.block_on(edge.shutdown());
        }
    }
}

impl Drop for Rig {
    fn drop(&mut self) {
        self.stop();
    }
}

fn response(status: u16, kind: &str, body: &str) -> Arc<[u8]> {
    let body = if kind == FRAMES { body.lines().flat_map(frame).collect() } else { body.as_bytes().to_vec() };
    let head = format!("HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-type: {kind}\r\ncontent-length: {}\r\n\r\n", body.len());
    [head.into_bytes(), body].concat().into()
}

/// An event of AWS: two lengths, a checksum, a header with its name, the payload, and another checksum.
fn frame(event: &str) -> Vec<u8> {
    let name = event.split_once(r#""event":""#).and_then(|(_, rest)| rest.split('"').next()).filter(|name| name.len() < 256);
    let name = name.unwrap_or_default();
    let header = [b"\x0b:event-type\x07\0".as_slice(), &[name.len() as u8], name.as_bytes()].concat();
    let mut frame = [16 + header.len() + event.len(), header.len()].map(|length| (length as u32).to_be_bytes()).concat();
    for part in [[&header, event.as_bytes()].concat(), Vec::new()] {
        let mut checksum = flate2::Crc::new();
        checksum.update(&frame);
        frame.extend(checksum.sum().to_be_bytes().into_iter().chain(part));
    }
    frame
}

fn respond(mut socket: &TcpStream, script: &Mutex<Script>) -> io::Result<()> {
    let mut reader = BufReader::new(socket);
    let mut head = String::new();
    while reader.read_line(&mut head)? > 2 {}
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    io::copy(&mut reader.take(length.unwrap_or(0)), &mut io::sink())?;
    let mut script = script.lock();
    let Some(index) = script.responses.iter().position(|(trigger, _)| head.contains(trigger)) else { return Ok(()) };
    script.is_first_used |= index == 0;
    let response = Arc::clone(&script.responses[index].1);
    drop(script);
    socket.write_all(&response)
}

const FRAMES: &str = "application/vnd.amazon.eventstream";
