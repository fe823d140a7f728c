//! An edge with every feature on, between a client and an upstream that allocate nothing while a request is measured.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

use parking_lot::Mutex;
use serde_json::json;
use tidegate_config::{Environment, Secrets};
use tidegate_edge::{Edge, Services};
use tidegate_runtime::api_key::format_digest;
use tokio::runtime::Runtime;

use crate::HEAP;
use crate::samples::{self, DIALECTS, Encoding, Sample, Side};
use crate::shapes::Input;

pub(crate) struct Rig {
    edge: Option<Edge>,
    upstream: SocketAddr,
    script: Arc<Mutex<Script>>,
    runtime: Runtime,
}

pub(crate) struct Outcome {
    pub(crate) status: u16,
    /// Bytes of the heap at its highest, above those before the request.
    pub(crate) peak: usize,
    pub(crate) beginning: String,
}

/// What the upstream responds: the first response whose text is in the head of the request.
#[derive(Default)]
struct Script {
    responses: Vec<(&'static str, Arc<str>)>,
    is_first_used: bool,
}

impl Rig {
    pub(crate) fn start() -> Self {
        let (listener, script) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::<Mutex<Script>>::default());
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let mut rig = Self { edge: None, upstream: listener.local_addr().unwrap(), script: Arc::clone(&script), runtime };
        // Ends with the process. An edge that has read enough may close a connection.
        thread::spawn(move || listener.incoming().flatten().for_each(|socket| drop(respond(&socket, &script))));
        rig.restart();
        rig
    }

    pub(crate) fn run(&mut self, sample: &Sample, input: &Input) -> Outcome {
        let outcome = self.measure(sample, input);
        if sample.side == Side::Client || self.script.lock().is_first_used {
            return outcome;
        }
        // Earlier cases have opened the circuit breaker.
        self.restart();
        let outcome = self.measure(sample, input);
        assert!(self.script.lock().is_first_used, "{}: the upstream was not asked: {}", sample.name, outcome.beginning);
        outcome
    }

    fn measure(&self, sample: &Sample, input: &Input) -> Outcome {
        let kind = match sample.encoding {
            _ if sample.path.ends_with("/speech") => "audio/mpeg",
            Encoding::Events => "text/event-stream",
            Encoding::Json | Encoding::Form | Encoding::Address => "application/json",
        };
        let own = |text: &str| (sample.trigger, response(kind, text));
        let (first, request) = match &sample.side {
            Side::Client => (own(&sample.other), (sample.encoding, &input.text)),
            Side::Upstream(encoding) => (own(&input.text), (*encoding, &sample.other)),
        };
        let handshakes = samples::mcp_responses().map(|(trigger, body)| (trigger, response("application/json", &body.to_string())));
        *self.script.lock() = Script { responses: [first].into_iter().chain(handshakes).collect(), is_first_used: false };
        let (path, kind, body) = match request {
            (Encoding::Address, address) => (address, "", ""),
            (Encoding::Form, form) => (&sample.path, "multipart/form-data; boundary=b", form.as_str()),
            (Encoding::Json | Encoding::Events, json) => (&sample.path, "application/json", json.as_str()),
        };
        let request = format!(
            "{} {path} HTTP/1.1\r\nhost: edge\r\nauthorization: Bearer key\r\nx-openrouter-cache-clear: true\r\nconnection: close\r\n\
             content-type: {kind}\r\ncontent-length: {}\r\n\r\n{body}",
            sample.method,
            body.len()
        );
        let mut socket = TcpStream::connect(self.edge.as_ref().unwrap().bound().listeners[0].1).unwrap();
        let mut beginning = Vec::with_capacity(2_000);
        let before = HEAP.current_usage();
        HEAP.reset_peak_usage();
        // An edge that rejects a request may close the connection before it has all of it.
        let _ = socket.write_all(request.as_bytes());
        let _ = (&socket).take(1_000).read_to_end(&mut beginning).and_then(|_| io::copy(&mut socket, &mut io::sink()));
        let (peak, beginning) = (HEAP.peak_usage().saturating_sub(before), String::from_utf8_lossy(&beginning).into_owned());
        let status = beginning.get(9..12).and_then(|status| status.parse().ok());
        Outcome { status: status.unwrap_or_else(|| panic!("{}: no response", sample.name)), peak, beginning }
    }

    fn restart(&mut self) {
        self.stop();
        let url = format!("http://{}", self.upstream);
        let rules = json!({ "guardrails": ["all"], "cache": "always", "store_responses": true });
        let mut file = json!({
            "listeners": [{ "address": "127.0.0.1:0" }],
            "operations": { "address": "127.0.0.1:0" },
            "runtime": { "workers": 1 },
            "guardrails": { "all": { "action": "mask", "scan": "both", "detect": ["api_key", "private_key", "card_number", "iban", "email", "phone"] } },
            "keys": { "key": { "digest": format_digest(&tidegate_edge::auth::digest("key", None)), "rules": rules } },
            "providers": { "box": { "service": "mcp", "base_url": url } },
        });
        let chat = DIALECTS.map(|dialect| (dialect, dialect, "text"));
        let others = ["embeddings", "rerank", "image", "speech", "transcription", "moderation"].map(|output| (output, DIALECTS[0], output));
        let mut endpoints = Vec::new();
        for (name, provider, output) in chat.into_iter().chain(others) {
            let model = format!("test/{name}");
            file["providers"][provider] = json!({ "base_url": url, "dialect": provider, "credentials": ["none"] });
            file["models"][&model] = json!({ "output_modalities": [output] });
            endpoints.push(json!({
                "model": model, "provider": provider, "context_length": 100_000_000, "max_output": 1_000, "inputs": ["text", "image"],
                "prices": { "prompt": 0, "completion": 0 },
            }));
        }
        file["endpoints"] = endpoints.into();
        let (config, report) = tidegate_config::parse("growth.yaml", file.to_string(), &Environment::default(), Secrets::Required);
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

fn response(kind: &str, body: &str) -> Arc<str> {
    format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-type: {kind}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).into()
}

fn respond(mut socket: &TcpStream, script: &Mutex<Script>) -> io::Result<()> {
    let (mut reader, mut head) = (BufReader::new(socket), String::new());
    while reader.read_line(&mut head)? > 2 {}
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    io::copy(&mut reader.take(length.unwrap_or(0)), &mut io::sink())?;
    let mut script = script.lock();
    let Some(index) = script.responses.iter().position(|(trigger, _)| head.contains(trigger)) else { return Ok(()) };
    script.is_first_used |= index == 0;
    let response = Arc::clone(&script.responses[index].1);
    drop(script);
    socket.write_all(response.as_bytes())
}
