//! A valid request for each route of the edge, and a valid response of each upstream to it.

use http::Method;
use serde_json::{Value, json};

use crate::shapes::Case;

/// One exchange. The shapes go into `document`.
#[derive(Clone)]
pub(crate) struct Sample {
    pub(crate) name: String,
    pub(crate) method: Method,
    pub(crate) path: String,
    /// Who sends `document`.
    pub(crate) side: Side,
    pub(crate) document: Value,
    pub(crate) encoding: Encoding,
    /// What the other side sends.
    pub(crate) other: String,
    /// A text in the head of the edge's request that gets this exchange's response.
    pub(crate) trigger: &'static str,
    /// What the client gets while the document is unchanged.
    pub(crate) status: u16,
    /// The status of the upstream's response.
    pub(crate) upstream_status: u16,
    /// The client's API key. The keys in [`SERVICES`] have an external guardrail.
    pub(crate) key: &'static str,
    /// The method and path of a read of the response that the exchange stores. Only the read is measured.
    pub(crate) read: Option<(Method, String)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    Client,
    /// With the encoding of the client's request.
    Upstream(Encoding),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Encoding {
    Json,
    Form,
    /// Fields are segments of the path, or else parameters of the query.
    Address,
    /// A list of server-sent events.
    Events,
    /// A list of events in AWS's binary frames. As text, each is a line: an object with its name in `event`, and its fields.
    Frames,
}

/// The names of the providers. Each is a dialect, except for the last.
pub(crate) const DIALECTS: [&str; 5] = ["openai-chat", "openai-responses", "anthropic-messages", "gemini", CONVERSE];
pub(crate) const CONVERSE: &str = "bedrock-converse";
/// The kinds of external guardrails.
pub(crate) const SERVICES: [&str; 2] = ["guardrail", "presidio"];

pub(crate) fn all() -> Vec<Sample> {
    tidegate_edge::routes().flat_map(|(method, path)| of_route(&method, &path)).collect()
}

fn of_route(method: &Method, path: &str) -> Vec<Sample> {
    let route = Sample {
        name: format!("{method} {path}"),
        method: method.clone(),
        path: path.to_owned(),
        side: Side::Client,
        document: Value::Null,
        encoding: Encoding::Json,
        other: "{}".to_owned(),
        trigger: "HTTP/1.1",
        status: 200,
        upstream_status: 200,
        key: "key",
        read: None,
    };
    let address = |status, document| vec![Sample { document, status, encoding: Encoding::Address, ..route.clone() }];
    let local = |status, document| vec![Sample { document, status, path: filled(path, DIALECTS[0]), ..route.clone() }];
    let json = |request, response| route.exchange(Encoding::Json, request, response);
    let form = |request, response| route.exchange(Encoding::Form, request, response);
    let usage = json!({ "input_tokens": 1, "output_tokens": 1, "total_tokens": 2 });
    let image = json!({ "created": 1, "data": [{ "b64_json": "AAAA", "revised_prompt": "a" }], "usage": usage });
    let vectors = json!({ "data": [{ "index": 0, "embedding": [0.5] }], "model": "m", "usage": { "prompt_tokens": 1 } });
    let embed = |request| Sample { path: filled(path, "embeddings"), ..route.clone() }.exchange(Encoding::Json, request, vectors.clone());
    let text = json!({ "content": { "parts": [{ "text": "a" }] }, "taskType": "CLUSTERING", "unknown": 0 });
    // Only the model's name is found in another way.
    if let Some(below) = path.strip_prefix("/openai/deployments/{model}") {
        let sample = of_route(method, &format!("/v1{below}")).into_iter().find(|sample| sample.side == Side::Client).unwrap();
        let path = path.replace("{model}", sample.document["model"].as_str().unwrap());
        let mut document = sample.document.clone();
        document["model"] = "other".into();
        return vec![Sample { name: route.name, path, document, ..sample }];
    }
    let below = path.replace("/v1beta1/publishers/{author}/models/", "/models/{author}/");
    match (method.as_str(), below.strip_prefix("/v1").unwrap_or(&below)) {
        ("POST", "/responses/compact") => route.compaction(),
        ("POST", "/responses/input_tokens") => local(200, responses()),
        ("POST", "/model/{model}/converse" | "/model/{model}/converse-stream") => route.conversation(&converse_request()),
        ("POST", "/model/{model}/invoke" | "/model/{model}/invoke-with-response-stream") => {
            let mut request = messages();
            request.as_object_mut().unwrap().remove("model");
            request["anthropic_version"] = json!("a");
            request["anthropic_beta"] = json!(["a"]);
            route.conversation(&request)
        }
        ("POST", "/model/{model}/count-tokens") => local(200, json!({ "input": { "converse": converse_request() } })),
        ("POST", "/api/chat") => route.conversation(&ollama()),
        ("POST", "/api/generate") => route
            .conversation(&json!({ "model": "", "prompt": "a", "system": "b", "images": ["iVBORw0KGg"], "stream": false, "unknown": 0 })),
        ("POST", "/api/embed") => embed(json!({ "model": "test/embeddings", "input": ["a"], "unknown": 0 })),
        ("POST", "/api/embeddings") => embed(json!({ "model": "test/embeddings", "prompt": "a", "unknown": 0 })),
        ("POST", path) if path.ends_with(":embedContent") => embed(text),
        ("POST", path) if path.ends_with(":batchEmbedContents") => embed(json!({ "requests": [text] })),
        ("POST", path) if path.ends_with(":predict") => embed(json!({ "instances": [{ "content": "a" }], "parameters": { "unknown": 0 } })),
        ("POST", "/api/show") => local(200, json!({ "model": "test/gemini", "unknown": 0 })),
        ("GET", "/api/tags" | "/api/ps" | "/api/version") => address(200, json!({ "unknown": 0 })),
        // Frames have limits of their own, and the requests in them are those of `POST /responses`.
        ("GET", "/responses" | "/realtime") => address(426, json!({ "model": "a" })),
        ("GET", path) if path.starts_with("/ws/") => address(426, json!({ "version": "v1beta" })),
        ("POST", "/realtime/client_secrets") => {
            local(200, json!({ "expires_after": { "seconds": 10 }, "session": { "instructions": "a" } }))
        }
        // The body is never read, and a key with guardrails is rejected after its path has been.
        (_, "/pass-through/{provider}/{path}") => address(403, json!({ "provider": "raw", "path": "a", "unknown": 0 })),
        ("POST", "/chat/completions") => [route.conversation(&chat()), route.services()].concat(),
        ("POST", "/responses") => route.conversation(&responses()),
        ("POST", "/messages") => route.conversation(&messages()),
        ("POST", "/completions") => route.conversation(&json!({ "model": "", "prompt": "a", "stop": ["b"], "echo": true, "unknown": 0 })),
        ("POST", "/models/{model}:generateContent" | "/models/{model}:streamGenerateContent") => route.conversation(&gemini()),
        // Only the model's name is found in another way.
        ("POST", "/models/{author}/{slug}:generateContent" | "/models/{author}/{slug}:streamGenerateContent") => {
            route.conversation(&gemini()).into_iter().take(1).collect()
        }
        ("POST", "/messages/count_tokens") => local(200, messages()),
        ("POST", "/models/{model}:countTokens" | "/models/{author}/{slug}:countTokens") => local(200, gemini()),
        ("POST", "/embeddings") => {
            json(json!({ "model": "test/embeddings", "input": ["a"], "encoding_format": "base64", "unknown": 0 }), vectors.clone())
        }
        ("POST", "/rerank") => json(
            json!({ "model": "test/rerank", "query": "a", "documents": [{ "text": "b" }], "top_n": 1, "unknown": 0 }),
            json!({ "id": "r", "results": [{ "index": 0, "relevance_score": 0.5 }], "usage": { "total_tokens": 1 } }),
        ),
        ("POST", "/images/generations") => json(json!({ "model": "test/image", "prompt": "a", "n": 1, "unknown": 0 }), image),
        ("POST", "/images/edits") => form(json!({ "model": "test/image", "prompt": "a", "image": "PNG", "n": 1, "unknown": 0 }), image),
        ("POST", "/audio/speech") => {
            json(json!({ "model": "test/speech", "input": "a", "voice": "b", "unknown": 0 }), json!({ "audio": 0 }))
        }
        ("POST", "/audio/transcriptions" | "/audio/translations") => form(
            json!({ "model": "test/transcription", "file": "RIFF", "prompt": "a", "provider[sort]": "price", "unknown": 0 }),
            json!({ "text": "a", "duration": 1, "segments": [{ "start": 0, "end": 1, "text": "a" }], "usage": { "type": "duration", "seconds": 1 } }),
        ),
        ("POST", "/moderations") => json(
            json!({ "model": "test/moderation", "input": ["a"], "unknown": 0 }),
            json!({ "id": "m", "results": [{ "flagged": false, "categories": { "hate": false } }] }),
        ),
        ("POST", "/mcp") => route.mcp("box__sum"),
        ("POST", "/mcp/{server}") => route.mcp("sum"),
        ("GET" | "DELETE", "/mcp") => address(405, json!({ "unknown": 0 })),
        ("GET" | "DELETE", "/mcp/{server}") => address(200, json!({ "server": "box" })),
        ("GET" | "DELETE", "/responses/{response_id}" | "/responses/{response_id}/input_items") => {
            let mut document = responses();
            let (whole, _) = recorded(DIALECTS[1]);
            document["model"] = format!("test/{}", DIALECTS[1]).into();
            let name = format!("{} of a stored response", route.name);
            let read = Some((method.clone(), path.to_owned()));
            let stored = Sample { name, read, method: Method::POST, path: "/v1/responses".to_owned(), ..route.clone() };
            [address(404, json!({ "response_id": "a" })), stored.exchange(Encoding::Json, document, whole)].concat()
        }
        ("GET", "/models" | "/models/count" | "/models/user" | "/embeddings/models" | "/endpoints/zdr" | "/providers" | "/key") => {
            address(200, json!({ "supported_parameters": "tools" }))
        }
        ("GET", "/models/{model}") => address(200, json!({ "model": "test/gemini" })),
        ("GET", "/models/{author}/{slug}" | "/model/{author}/{slug}" | "/models/{author}/{slug}/endpoints") => {
            address(200, json!({ "author": "test", "slug": "gemini" }))
        }
        ("POST", "/responses/{response_id}/cancel") => address(404, json!({ "response_id": "a" })),
        ("POST", "/files") => {
            vec![Sample { document: json!({ "purpose": "batch", "file": "a" }), encoding: Encoding::Form, ..route.clone() }]
        }
        ("POST", "/batches") => {
            local(404, json!({ "input_file_id": "a", "endpoint": "/v1/responses", "completion_window": "24h", "metadata": { "a": "b" } }))
        }
        // The second request repeats the ID of the first, so that no batch runs while later cases are measured.
        ("POST", "/messages/batches") => {
            local(400, json!({ "requests": [{ "custom_id": "a", "params": { "model": "a" } }, { "custom_id": "a", "params": {} }] }))
        }
        ("GET", "/files" | "/batches" | "/messages/batches") => address(200, json!({ "unknown": 0 })),
        (_, path) if path.contains("{file_id}") => address(404, json!({ "file_id": "a" })),
        (_, path) if path.contains("{batch_id}") => address(404, json!({ "batch_id": "a" })),
        ("GET", "/generation") => address(404, json!({ "id": "a" })),
        ("POST", "/generation/feedback") => {
            local(404, json!({ "generation_id": "a", "category": "other", "comment": "b", "score": { "name": "c", "value": 1 } }))
        }
        ("GET", "/credits" | "/activity") => address(200, json!({ "unknown": 0 })),
        // Keys are managed by control nodes, and this edge has none.
        ("GET" | "DELETE", "/keys" | "/keys/{hash}") => address(404, json!({ "hash": "a" })),
        ("POST" | "PATCH", "/keys" | "/keys/{hash}") => local(404, json!({ "name": "a" })),
        _ => panic!("the route `{method} {path}` has no sample: add one here"),
    }
}

impl Sample {
    /// The samples of both sides.
    fn exchange(&self, encoding: Encoding, request: Value, response: Value) -> Vec<Self> {
        let client = Self { document: request, encoding, other: response.to_string(), ..self.clone() };
        let upstream = client.responding("response", Encoding::Json, response);
        vec![client, upstream]
    }

    /// The sample of the upstream's response to this request.
    fn responding(&self, name: &str, encoding: Encoding, document: Value) -> Self {
        let name = format!("{}, {name}", self.name);
        let other = Case::unchanged(self).input(0).text;
        Self { name, side: Side::Upstream(self.encoding), document, encoding, other, ..self.clone() }
    }

    /// The request to a provider of each dialect, and that provider's response, whole and streamed.
    fn conversation(&self, request: &Value) -> Vec<Self> {
        let mut samples = Vec::new();
        for dialect in DIALECTS {
            let (whole, events) = recorded(dialect);
            let stream = if dialect == CONVERSE { Encoding::Frames } else { Encoding::Events };
            let name = format!("{} to {dialect}", self.name);
            let path = filled(&self.path, dialect);
            let mut client = Self { name, path, document: request.clone(), other: whole.to_string(), ..self.clone() };
            if self.path.contains("stream") {
                samples.push(client.responding("stream", stream, events));
                continue;
            }
            if let Some(model) = client.document.get_mut("model") {
                *model = format!("test/{dialect}").into();
                let mut streaming = client.clone();
                streaming.document["stream"] = true.into();
                samples.push(streaming.responding("stream", stream, events));
            }
            // One function reads the errors of all dialects.
            if dialect == DIALECTS[0] {
                let error =
                    json!({ "error": { "message": "a", "code": "b", "details": [{ "@type": "c" }], "metadata": {} }, "unknown": 0 });
                samples.push(Self { status: 400, upstream_status: 400, ..client.responding("error", Encoding::Json, error) });
            }
            samples.extend([client.responding("response", Encoding::Json, whole), client]);
        }
        samples
    }

    /// A conversation that was compacted before, and the summary that a chat provider writes.
    fn compaction(&self) -> Vec<Self> {
        let mut request = responses();
        request["model"] = format!("test/{}", DIALECTS[0]).into();
        request["input"].as_array_mut().unwrap().insert(0, json!({ "type": "compaction", "encrypted_content": "tidegate1|c|YQ" }));
        let choice = json!({ "index": 0, "message": { "role": "assistant", "content": "a" }, "finish_reason": "stop" });
        self.exchange(Encoding::Json, request, json!({ "id": "c", "choices": [choice] }))
    }

    /// A chat request that an external guardrail checks, and that service's response.
    fn services(&self) -> Vec<Self> {
        let mut request = chat();
        request["model"] = format!("test/{}", DIALECTS[0]).into();
        let generic = json!({ "action": "NONE", "blocked_reason": "a", "texts": null, "unknown": 0 });
        let presidio = json!([{ "start": 0, "end": 1, "entity_type": "PERSON", "score": 1 }]);
        let exchange = |(key, (trigger, response))| {
            Self { name: format!("{} with {key}", self.name), key, trigger, ..self.clone() }.exchange(
                Encoding::Json,
                request.clone(),
                response,
            )
        };
        SERVICES.into_iter().zip([("guardrail_api", generic), ("/analyze", presidio)]).flat_map(exchange).collect()
    }

    fn mcp(&self, tool: &str) -> Vec<Self> {
        let [_, (list, tools), (call, result)] = mcp_responses();
        let request = |name: &str, trigger, method: &str, params: Value, response: &Value| {
            let name = format!("{} {name}", self.name);
            let path = self.path.replace("{server}", "box");
            let document = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
            let client = Self { name, path, trigger, document, other: response.to_string(), ..self.clone() };
            [
                client.responding("response", Encoding::Json, response.clone()),
                client.responding("stream", Encoding::Events, json!([response])),
                client,
            ]
        };
        let params = json!({ "name": tool, "arguments": { "a": "ann@example.com" }, "_meta": { "progressToken": 1 } });
        [request("list", list, "tools/list", json!({}), &tools), request("call", call, "tools/call", params, &result)].concat()
    }
}

/// What an MCP server responds, by a text in the head of the request.
pub(crate) fn mcp_responses() -> [(&'static str, Value); 3] {
    let schema = json!({ "type": "object", "properties": { "a": { "type": "string", "x-mcp-header": "a" } } });
    [
        ("server/discover", json!({ "supportedVersions": ["2026-07-28"] })),
        ("tools/list", json!({ "tools": [{ "name": "sum", "description": "a", "inputSchema": schema, "outputSchema": {}, "_meta": {} }] })),
        ("tools/call", json!({ "content": [{ "type": "text", "text": "a" }], "structuredContent": { "a": 0 }, "isError": false })),
    ]
    .map(|(trigger, result)| (trigger, json!({ "jsonrpc": "2.0", "id": 1, "result": result })))
}

fn filled(path: &str, dialect: &str) -> String {
    let path = path.replace("{author}", "test").replace("{slug}", dialect).replace("{model}", &format!("test%2F{dialect}"));
    if path.contains(":stream") { path + "?alt=sse" } else { path.replace("{hash}", "a") }
}

/// A whole response with tool calls and the events of a stream, from the golden files of `wire`.
pub(crate) fn recorded(dialect: &str) -> (Value, Value) {
    if dialect == CONVERSE {
        return converse();
    }
    let name = if dialect == "openai-chat" { "tool_calls" } else { "tools" };
    let base = format!("{}/../wire/testdata/{}/{name}", env!("CARGO_MANIFEST_DIR"), dialect.replace('-', "_"));
    let read = |extension: &str| std::fs::read_to_string(format!("{base}.{extension}")).unwrap();
    let event = |line: &str| line.strip_prefix("data: ").map(|data| serde_json::from_str(data).unwrap_or_else(|_| json!(data)));
    (serde_json::from_str(&read("response.json")).unwrap(), read("sse").lines().filter_map(event).collect())
}

fn converse() -> (Value, Value) {
    let usage = json!({ "inputTokens": 1, "outputTokens": 1, "cacheDetails": [{ "ttl": "1h", "inputTokens": 0 }] });
    let content = json!([
        { "reasoningContent": { "reasoningText": { "text": "a", "signature": "b" } } },
        { "text": "a" },
        { "toolUse": { "toolUseId": "c", "name": "f", "input": { "a": "a" } } },
    ]);
    let events = json!([
        { "event": "messageStart", "role": "assistant" },
        { "event": "contentBlockDelta", "delta": { "text": "a" } },
        { "event": "contentBlockStart", "start": { "toolUse": { "toolUseId": "c", "name": "f" } } },
        { "event": "contentBlockDelta", "delta": { "toolUse": { "input": "{}" } } },
        { "event": "messageStop", "stopReason": "tool_use" },
        { "event": "metadata", "usage": usage },
    ]);
    (json!({ "output": { "message": { "content": content } }, "stopReason": "tool_use", "usage": usage }), events)
}

fn schema() -> Value {
    json!({ "type": "object", "properties": { "a": { "type": "string", "enum": ["a"] } }, "required": ["a"] })
}

fn chat() -> Value {
    json!({
        "model": "", "stop": ["a"], "user": "a", "metadata": { "a": "b" }, "provider": { "ignore": [] }, "tool_choice": "auto", "unknown": 0,
        "messages": [
            { "role": "user", "content": [{ "type": "text", "text": "ann@example.com" }, { "type": "image_url", "image_url": { "url": "data:image/png;base64,AAAA" } }] },
            { "role": "assistant", "content": "a", "reasoning_details": [], "tool_calls": [{ "id": "c", "type": "function", "function": { "name": "f", "arguments": "{}" } }] },
            { "role": "tool", "tool_call_id": "c", "content": "a" },
        ],
        "tools": [{ "type": "function", "function": { "name": "f", "description": "a", "parameters": schema() } }],
    })
}

fn responses() -> Value {
    json!({
        "model": "", "instructions": "a", "include": [], "metadata": { "a": "b" }, "tool_choice": "auto", "unknown": 0,
        "input": [
            { "role": "user", "content": [{ "type": "input_text", "text": "ann@example.com" }] },
            { "type": "function_call", "call_id": "c", "name": "f", "arguments": "{}" },
            { "type": "function_call_output", "call_id": "c", "output": "a" },
        ],
        "tools": [{ "type": "function", "name": "f", "description": "a", "parameters": schema() }],
    })
}

fn messages() -> Value {
    json!({
        "model": "test/gemini", "max_tokens": 10, "system": "a", "stop_sequences": ["a"], "metadata": { "user_id": "a" }, "unknown": 0,
        "messages": [
            { "role": "user", "content": [{ "type": "text", "text": "ann@example.com", "cache_control": { "type": "ephemeral" } }] },
            { "role": "assistant", "content": [{ "type": "tool_use", "id": "c", "name": "f", "input": { "a": 0 } }] },
            { "role": "user", "content": [{ "type": "tool_result", "tool_use_id": "c", "content": "a" }] },
        ],
        "tools": [{ "name": "f", "description": "a", "input_schema": schema() }],
    })
}

fn converse_request() -> Value {
    let result = json!({ "toolUseId": "c", "content": [{ "json": { "a": 0 } }] });
    json!({
        "system": [{ "text": "a" }], "inferenceConfig": { "stopSequences": ["a"] }, "requestMetadata": { "a": "b" }, "unknown": 0,
        "additionalModelRequestFields": { "anthropic_beta": ["a"] },
        "messages": [
            { "role": "user", "content": [{ "text": "ann@example.com" }, { "cachePoint": { "type": "default" } }] },
            { "role": "assistant", "content": [{ "toolUse": { "toolUseId": "c", "name": "f", "input": { "a": 0 } } }] },
            { "role": "user", "content": [{ "toolResult": result }, { "document": { "format": "txt", "name": "a", "source": { "bytes": "YWFh" } } }] },
        ],
        "toolConfig": { "tools": [{ "toolSpec": { "name": "f", "description": "a", "inputSchema": { "json": schema() } } }] },
    })
}

fn ollama() -> Value {
    json!({
        "model": "", "stream": false, "options": { "stop": ["a"] }, "unknown": 0, "tools": chat()["tools"],
        "messages": [
            { "role": "user", "content": "ann@example.com", "images": ["iVBORw0KGg"] },
            { "role": "assistant", "thinking": "a", "tool_calls": [{ "function": { "name": "f", "arguments": { "a": 0 } } }] },
            { "role": "tool", "tool_name": "f", "content": "a" },
        ],
    })
}

fn gemini() -> Value {
    json!({
        "systemInstruction": { "parts": [{ "text": "a" }] }, "generationConfig": { "stopSequences": ["a"] }, "unknown": 0,
        "contents": [
            { "role": "user", "parts": [{ "text": "ann@example.com" }] },
            { "role": "model", "parts": [{ "functionCall": { "name": "f", "args": { "a": 0 } } }] },
            { "role": "user", "parts": [{ "functionResponse": { "name": "f", "response": { "a": 0 } } }] },
        ],
        "tools": [{ "functionDeclarations": [{ "name": "f", "description": "a", "parameters": schema() }] }],
    })
}
