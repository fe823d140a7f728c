//! One mock server that acts as every provider, MCP server and guardrail service. It records requests and returns scripted responses.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

use parking_lot::Mutex;
use serde_json::{Value, json};

pub(super) struct Upstream {
    pub(super) address: SocketAddr,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    said: Said,
    /// The path and body of each request.
    seen: Vec<(String, String)>,
}

/// The texts of the next responses.
#[derive(Clone)]
pub(super) struct Said {
    pub(super) text: String,
    pub(super) reasoning: String,
}

impl Default for Said {
    fn default() -> Self {
        Self { text: "A response.".to_owned(), reasoning: "A thought.".to_owned() }
    }
}

impl Upstream {
    pub(super) fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let state = Arc::<Mutex<State>>::default();
        let upstream = Self { address: listener.local_addr().unwrap(), state: Arc::clone(&state) };
        // Ends with the process.
        thread::spawn(move || listener.incoming().flatten().for_each(|socket| drop(serve(&socket, &state))));
        upstream
    }

    /// Also forgets the requests so far.
    pub(super) fn prepare(&self, said: Said) {
        *self.state.lock() = State { said, seen: Vec::new() };
    }

    pub(super) fn has_seen(&self, text: &str, as_service: bool) -> bool {
        self.state.lock().seen.iter().any(|(path, body)| path.starts_with("/judge") == as_service && body.contains(text))
    }
}

fn serve(mut socket: &TcpStream, state: &Arc<Mutex<State>>) -> io::Result<()> {
    let mut reader = BufReader::new(socket);
    let mut head = String::new();
    let mut body = String::new();
    while reader.read_line(&mut head)? > 2 {}
    if let Some(key) = head.lines().find_map(|line| line.strip_prefix("Sec-WebSocket-Key: ")) {
        let state = Arc::clone(state);
        let hear = move |frame| state.lock().seen.push((String::new(), frame));
        return super::voice::accept(socket.try_clone()?, key, head.contains("/ws/"), hear);
    }
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    reader.take(length.unwrap_or(0)).read_to_string(&mut body)?;
    let path = head.split(' ').nth(1).unwrap_or_default();
    let mut state = state.lock();
    let request: Value = serde_json::from_str(&body).unwrap_or_default();
    state.seen.push((path.to_owned(), body));
    let (status, kind, body) = match respond(path, &request, &state.said) {
        Value::Null => (404, "text/plain", String::new()),
        Value::String(audio) => (200, "audio/mpeg", audio),
        Value::Array(events) => {
            let data = |event: &Value| format!("data: {}\n\n", event.as_str().map_or_else(|| event.to_string(), str::to_owned));
            (200, "text/event-stream", events.iter().map(data).collect())
        }
        whole => (200, "application/json", whole.to_string()),
    };
    write!(socket, "HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-type: {kind}\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}

/// A list is a stream of events.
fn respond(path: &str, request: &Value, Said { text, reasoning }: &Said) -> Value {
    let is_stream = request["stream"] == true || path.contains(":stream");
    let either = |whole: Value, events: Value| if is_stream { events } else { whole };
    let usage = json!({ "input_tokens": 1, "output_tokens": 1, "prompt_tokens": 1, "completion_tokens": 1, "total_tokens": 2 });
    match path.split('?').next().and_then(|path| path.rsplit(['/', ':']).next()).unwrap_or_default() {
        "completions" => {
            let chunk = |delta: Value, end: Value| json!({ "id": "c", "choices": [{ "index": 0, "delta": delta, "finish_reason": end }] });
            let message = json!({ "role": "assistant", "content": text, "reasoning_content": reasoning });
            either(
                json!({ "id": "c", "choices": [{ "index": 0, "message": message, "finish_reason": "stop" }], "usage": usage }),
                json!([
                    chunk(json!({ "role": "assistant", "reasoning_content": reasoning }), Value::Null),
                    chunk(json!({ "content": text }), json!("stop")),
                    "[DONE]"
                ]),
            )
        }
        "messages" => {
            let message = |content, end| json!({ "id": "m", "type": "message", "role": "assistant", "content": content, "stop_reason": end, "usage": usage });
            either(
                message(json!([{ "type": "text", "text": text }]), json!("end_turn")),
                json!([
                    { "type": "message_start", "message": message(json!([]), Value::Null) },
                    { "type": "content_block_start", "index": 0, "content_block": { "type": "text", "text": "" } },
                    { "type": "content_block_delta", "index": 0, "delta": { "type": "text_delta", "text": text } },
                    { "type": "content_block_stop", "index": 0 },
                    { "type": "message_delta", "delta": { "stop_reason": "end_turn" }, "usage": usage },
                    { "type": "message_stop" },
                ]),
            )
        }
        "responses" => {
            let item = |content| json!({ "type": "message", "id": "m", "role": "assistant", "content": content });
            let done = item(json!([{ "type": "output_text", "text": text }]));
            let whole = json!({ "id": "r", "object": "response", "status": "completed", "output": [done], "usage": usage });
            let events = json!([
                { "type": "response.created", "response": { "id": "r", "status": "in_progress", "output": [] } },
                { "type": "response.output_item.added", "output_index": 0, "item": item(json!([])) },
                { "type": "response.output_text.delta", "item_id": "m", "output_index": 0, "content_index": 0, "delta": text },
                { "type": "response.output_item.done", "output_index": 0, "item": done },
                { "type": "response.completed", "response": whole },
            ]);
            either(whole, events)
        }
        "generateContent" | "streamGenerateContent" => {
            let candidate = json!({ "content": { "role": "model", "parts": [{ "text": text }] }, "finishReason": "STOP" });
            let whole = json!({ "candidates": [candidate], "usageMetadata": { "promptTokenCount": 1, "candidatesTokenCount": 1 } });
            either(whole.clone(), json!([whole]))
        }
        "ocr" => json!({ "text": text }),
        "count_tokens" => json!({ "input_tokens": 1 }),
        "models" => json!({ "object": "list", "data": [{ "id": "own", "object": "model", "max_model_len": 100_000 }] }),
        "embeddings" => json!({ "data": [{ "index": 0, "embedding": [0.5] }], "usage": usage }),
        "rerank" => json!({ "results": [{ "index": 0, "relevance_score": 0.5 }], "usage": usage }),
        "moderations" => json!({ "id": "m", "results": [{ "flagged": false }] }),
        "speech" => json!("audio"),
        "generations" | "edits" => json!({ "created": 1, "data": [{ "b64_json": "AAAA", "revised_prompt": text }], "usage": usage }),
        "transcriptions" | "translations" => json!({ "text": text, "duration": 1 }),
        "litellm_basic_guardrail_api" => json!({ "action": "NONE" }),
        "mcp" => {
            let result = match request["method"].as_str() {
                Some("server/discover") => json!({ "supportedVersions": ["2026-07-28"] }),
                Some("tools/list") => json!({ "tools": [{ "name": "sum", "inputSchema": { "type": "object" } }] }),
                _ => json!({ "content": [{ "type": "text", "text": text }] }),
            };
            json!({ "jsonrpc": "2.0", "id": request["id"], "result": result })
        }
        _ => Value::Null,
    }
}
