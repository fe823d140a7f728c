//! How the tests call each route, and the guarantees that it is exempt from.

use http::Method;
use serde_json::{Value, json};

use super::Guarantee;
use crate::policy::with;

/// The name of each model after `all/`, its provider's dialect, and its output.
pub(super) const MODELS: [(&str, &str, &str); 12] = [
    ("chat", CHAT, "text"),
    ("messages", "anthropic-messages", "text"),
    ("responses", "openai-responses", "text"),
    ("gemini", "gemini", "text"),
    ("embeddings", CHAT, "embeddings"),
    ("rerank", CHAT, "rerank"),
    ("image", CHAT, "image"),
    ("speech", CHAT, "speech"),
    ("transcription", CHAT, "transcription"),
    ("moderation", CHAT, "moderation"),
    ("realtime", CHAT, "realtime"),
    ("live", "gemini", "realtime"),
];
const CHAT: &str = "openai-chat";

/// One way to use a route.
pub(super) struct Variant {
    pub(super) name: String,
    pub(super) path: String,
    /// Has [`TEXT`] where the client's text goes. With a field `file` or `image`, it is sent as a form. A list has the frames of a voice session.
    request: Value,
    exemptions: Vec<(Guarantee, &'static str)>,
    /// Other dialects sign their reasoning, and signed reasoning cannot be edited.
    has_plain_reasoning: bool,
    /// The guarantees that it cannot give. It rejects the keys that have them.
    closed_by: &'static [Guarantee],
}

const TEXT: &str = "$TEXT";

/// The variants of a route that sends client data somewhere; otherwise why it does not.
pub(super) fn of(method: &Method, path: &str) -> Result<Vec<Variant>, &'static str> {
    use Guarantee::{Archive, Pools, Reasoning, Record, RequestGuardrails, ResponseGuardrails, Retention};
    let no_reasoning = (Reasoning, "Its response has no reasoning.");
    let no_text =
        [(ResponseGuardrails, "Its response has no generated text: only numbers, audio or the client's own documents."), no_reasoning];
    let one = |request: Value, exemptions: &[(Guarantee, &'static str)]| {
        let name = path.to_owned();
        let path = with_model(&path.replace("{server}", "box"), request["model"].as_str().unwrap_or("all/embeddings"));
        vec![Variant { name, path, request, exemptions: exemptions.to_vec(), has_plain_reasoning: false, closed_by: &[] }]
    };
    let without_reasoning =
        |variants: Vec<Variant>| variants.into_iter().map(|variant| Variant { exemptions: vec![no_reasoning], ..variant }).collect();
    let closed = |path: &str, request: Value, closed_by| {
        vec![Variant {
            name: path.to_owned(),
            path: path.to_owned(),
            request,
            exemptions: Vec::new(),
            has_plain_reasoning: true,
            closed_by,
        }]
    };
    let unreadable = &[RequestGuardrails, ResponseGuardrails, Reasoning, Archive];
    let thinking = json!({ "type": "enabled", "budget_tokens": 1_024 });
    let content = json!({ "parts": [{ "text": TEXT }] });
    let messages = json!([{ "role": "user", "content": TEXT }]);
    let call = |name| json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": { "name": name, "arguments": { "a": TEXT } } });
    let below = path.replace("/v1beta1/publishers/{author}/models/", "/models/{author}/").replace("/openai/deployments/{model}", "");
    Ok(match (method.as_str(), below.strip_prefix("/v1").unwrap_or(&below)) {
        ("POST", "/chat/completions") => conversation(path, &json!({ "messages": messages })),
        ("POST", "/messages") => conversation(
            path,
            &json!({ "messages": messages, "max_tokens": 2_000, "thinking": { "type": "enabled", "budget_tokens": 1_024 } }),
        ),
        ("POST", "/responses") => conversation(path, &json!({ "input": TEXT, "reasoning": { "summary": "auto" } })),
        ("POST", "/completions") => without_reasoning(conversation(path, &json!({ "prompt": TEXT }))),
        ("POST", "/responses/compact") => without_reasoning(conversation(path, &json!({ "input": TEXT }))),
        ("POST", "/model/{model}/converse" | "/model/{model}/converse-stream") => {
            let messages = json!([{ "role": "user", "content": [{ "text": TEXT }] }]);
            conversation(path, &json!({ "messages": messages, "additionalModelRequestFields": { "thinking": thinking } }))
        }
        ("POST", "/model/{model}/invoke" | "/model/{model}/invoke-with-response-stream") => {
            conversation(path, &json!({ "anthropic_version": "a", "messages": messages, "max_tokens": 2_000, "thinking": thinking }))
        }
        ("POST", "/api/chat") => conversation(path, &json!({ "messages": messages })),
        ("POST", "/api/generate") => conversation(path, &json!({ "prompt": TEXT })),
        ("POST", "/api/embed") => one(json!({ "model": "all/embeddings", "input": TEXT }), &no_text),
        ("POST", "/api/embeddings") => one(json!({ "model": "all/embeddings", "prompt": TEXT }), &no_text),
        ("POST", path) if path.ends_with(":embedContent") => one(json!({ "content": content }), &no_text),
        ("POST", path) if path.ends_with(":batchEmbedContents") => one(json!({ "requests": [{ "content": content }] }), &no_text),
        ("POST", path) if path.ends_with(":predict") => one(json!({ "instances": [{ "content": TEXT }] }), &no_text),
        ("POST", "/pass-through/{provider}/{path}") => {
            closed("/pass-through/raw-{workspace}/ocr", json!({ "document": TEXT }), &[RequestGuardrails, ResponseGuardrails, Reasoning])
        }
        (_, "/pass-through/{provider}/{path}") => return Err("They are admitted like its `POST`."),
        ("GET", "/responses") => return Err("Each message on this WebSocket is a request to `POST /v1/responses`."),
        ("GET", "/realtime") => closed(
            "/v1/realtime?model=all/realtime",
            json!([{ "type": "response.create", "response": { "instructions": TEXT } }]),
            unreadable,
        ),
        ("GET", path) if path.starts_with("/ws/") => {
            let frames = json!([{ "setup": { "model": "all/live" } }, { "clientContent": { "turns": [content], "turnComplete": true } }]);
            closed(&path.replace("{version}", "v1beta"), frames, unreadable)
        }
        ("POST", "/realtime/client_secrets") => return Err("It calls no provider. A session with that secret has the policy of its key."),
        (
            "POST",
            "/models/{model}:generateContent"
            | "/models/{model}:streamGenerateContent"
            | "/models/{author}/{slug}:generateContent"
            | "/models/{author}/{slug}:streamGenerateContent",
        ) => {
            let config = json!({ "thinkingConfig": { "includeThoughts": true } });
            conversation(path, &json!({ "contents": [{ "role": "user", "parts": [{ "text": TEXT }] }], "generationConfig": config }))
        }
        ("POST", "/model/{model}/count-tokens") => return Err("It is a request to `POST /v1/messages/count_tokens`."),
        ("POST", "/messages/count_tokens") => {
            let own_server = (Retention, "Only your own inference servers are asked, and they count as retaining nothing.");
            let free = [Pools, Record, Archive].map(|guarantee| (guarantee, "It costs nothing, so it has only a line in the access log."));
            one(json!({ "model": "own/own", "messages": messages }), &[[no_text[0], no_reasoning, own_server], free].concat())
        }
        ("POST", "/embeddings") => one(json!({ "model": "all/embeddings", "input": [TEXT] }), &no_text),
        ("POST", "/rerank") => one(json!({ "model": "all/rerank", "query": "a", "documents": [TEXT] }), &no_text),
        ("POST", "/moderations") => one(json!({ "model": "all/moderation", "input": TEXT }), &no_text),
        ("POST", "/audio/speech") => one(json!({ "model": "all/speech", "input": TEXT, "voice": "a" }), &no_text),
        ("POST", "/images/generations") => one(json!({ "model": "all/image", "prompt": TEXT }), &[no_reasoning]),
        ("POST", "/images/edits") => one(json!({ "model": "all/image", "prompt": TEXT, "image": "PNG" }), &[no_reasoning]),
        ("POST", "/audio/transcriptions" | "/audio/translations") => {
            one(json!({ "model": "all/transcription", "prompt": TEXT, "file": "RIFF" }), &[no_reasoning])
        }
        ("POST", "/mcp") => one(call("box__sum"), &[no_reasoning]),
        ("POST", "/mcp/{server}") => one(call("sum"), &[no_reasoning]),
        ("GET" | "DELETE", "/mcp" | "/mcp/{server}") => {
            return Err("They have no body. Allow-lists, residency and retention apply, and guardrails read what the server sends.");
        }
        ("POST", "/models/{model}:countTokens" | "/models/{author}/{slug}:countTokens" | "/responses/input_tokens") => {
            return Err("The edge estimates the count, and sends nothing. Limits apply.");
        }
        ("GET" | "DELETE", "/responses/{response_id}" | "/responses/{response_id}/input_items")
        | ("POST", "/responses/{response_id}/cancel") => {
            return Err(
                "They read, cancel or delete what the same key has stored. Guardrails have checked a response before it is stored.",
            );
        }
        (_, path) if ["/files", "/batches", "/messages/batches"].iter().any(|prefix| path.starts_with(prefix)) => {
            return Err(
                "Each line of a batch is a request to a route above. Nothing is stored under zero data retention, or outside the key's data region.",
            );
        }
        ("POST", "/generation/feedback") => {
            return Err("It calls no provider. Its comment goes only to the access log, and not if the key has zero data retention.");
        }
        (_, "/keys" | "/keys/{hash}") => return Err("They manage keys at the control plane, and take no prompts."),
        (
            _,
            "/models"
            | "/api/tags"
            | "/api/show"
            | "/api/ps"
            | "/api/version"
            | "/models/count"
            | "/models/user"
            | "/models/{model}"
            | "/models/{author}/{slug}"
            | "/model/{author}/{slug}"
            | "/models/{author}/{slug}/endpoints"
            | "/embeddings/models"
            | "/endpoints/zdr"
            | "/providers"
            | "/generation"
            | "/key"
            | "/credits"
            | "/activity",
        ) => return Err("They show the catalog or the caller's own account, and call no provider."),
        _ => panic!("the route `{method} {path}` has neither variants nor an exemption: add it here"),
    })
}

/// To a provider of each dialect, whole and streamed.
fn conversation(path: &str, request: &Value) -> Vec<Variant> {
    let in_path = path.contains(':') || path.starts_with("/model/");
    let streams: &[bool] = if in_path || path.ends_with("/compact") { &[path.contains("stream")] } else { &[false, true] };
    let each =
        MODELS.iter().filter(|(.., output)| *output == "text").flat_map(|(name, ..)| streams.iter().map(move |stream| (name, stream)));
    each.map(|(name, stream)| Variant {
        name: format!("{path} to {name}, stream: {stream}"),
        path: with_model(path, &format!("all/{name}")) + "?alt=sse",
        request: with(request.clone(), if in_path { json!({}) } else { json!({ "model": format!("all/{name}"), "stream": stream }) }),
        exemptions: Vec::new(),
        has_plain_reasoning: *name == "chat",
        closed_by: &[],
    })
    .collect()
}

fn with_model(path: &str, model: &str) -> String {
    let (author, slug) = model.split_once('/').unwrap();
    path.replace("{author}", author).replace("{slug}", slug).replace("{model}", &format!("{author}%2F{slug}"))
}

impl Variant {
    pub(super) fn exemption(&self, guarantee: Guarantee) -> Option<&'static str> {
        self.exemptions.iter().find(|(exempt, _)| *exempt == guarantee).map(|(_, reason)| *reason)
    }

    pub(super) fn is_closed_by(&self, guarantee: Guarantee) -> bool {
        self.closed_by.contains(&guarantee)
    }

    pub(super) fn is_voice(&self) -> bool {
        self.request.is_array()
    }

    pub(super) fn is_checked(&self, guarantee: Guarantee) -> bool {
        self.exemption(guarantee).is_none() && (guarantee != Guarantee::Reasoning || self.has_plain_reasoning)
    }

    /// The content type and the body of a request with this text.
    pub(super) fn body(&self, text: &str) -> (&'static str, String) {
        let is_file = |name: &str| name == "file" || name == "image";
        let Some(fields) = self.request.as_object().filter(|fields| fields.keys().any(|name| is_file(name))) else {
            return ("application/json", self.request.to_string().replace(TEXT, text));
        };
        let parts = fields.iter().map(|(name, value)| {
            let file = if is_file(name) { "; filename=\"a\"" } else { "" };
            format!("--b\r\ncontent-disposition: form-data; name=\"{name}\"{file}\r\n\r\n{}\r\n", value.as_str().unwrap())
        });
        ("multipart/form-data; boundary=b", parts.collect::<String>().replace(TEXT, text) + "--b--\r\n")
    }
}
