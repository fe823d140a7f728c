//! How the tests call each route, and the guarantees that it is exempt from.

use http::Method;
use serde_json::{Value, json};

use super::Guarantee;
use crate::policy::with;

/// The name of each model after `all/`, its provider's dialect, and its output.
pub(super) const MODELS: [(&str, &str, &str); 10] = [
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
];
const CHAT: &str = "openai-chat";

/// One way to use a route.
pub(super) struct Variant {
    pub(super) name: String,
    pub(super) path: String,
    /// Has [`TEXT`] where the client's text goes. With a field `file` or `image`, it is sent as a form.
    request: Value,
    exemptions: Vec<(Guarantee, &'static str)>,
    /// Other dialects sign their reasoning, and signed reasoning cannot be edited.
    has_plain_reasoning: bool,
}

const TEXT: &str = "$TEXT";

/// The variants of a route that sends client data somewhere; otherwise why it does not.
pub(super) fn of(method: &Method, path: &str) -> Result<Vec<Variant>, &'static str> {
    use Guarantee::{Reasoning, Record, ResponseGuardrails, Retention};
    let no_reasoning = (Reasoning, "Its response has no reasoning.");
    let no_text =
        [(ResponseGuardrails, "Its response has no generated text: only numbers, audio or the client's own documents."), no_reasoning];
    let one = |request: Value, exemptions: &[(Guarantee, &'static str)]| {
        let (name, path) = (path.to_owned(), path.replace("{server}", "box"));
        vec![Variant { name, path, request, exemptions: exemptions.to_vec(), has_plain_reasoning: false }]
    };
    let messages = json!([{ "role": "user", "content": TEXT }]);
    let call = |name| json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": { "name": name, "arguments": { "a": TEXT } } });
    Ok(match (method.as_str(), path.strip_prefix("/v1").unwrap_or(path)) {
        ("POST", "/chat/completions") => conversation(path, &json!({ "messages": messages })),
        ("POST", "/messages") => conversation(
            path,
            &json!({ "messages": messages, "max_tokens": 2_000, "thinking": { "type": "enabled", "budget_tokens": 1_024 } }),
        ),
        ("POST", "/responses") => conversation(path, &json!({ "input": TEXT, "reasoning": { "summary": "auto" } })),
        ("POST", "/completions") => {
            let variants = conversation(path, &json!({ "prompt": TEXT })).into_iter();
            variants.map(|variant| Variant { exemptions: vec![no_reasoning], ..variant }).collect()
        }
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
        ("POST", "/messages/count_tokens") => {
            let own_server = (Retention, "Only your own inference servers are asked, and they count as retaining nothing.");
            let no_record = (Record, "It costs nothing, so it has only a line in the access log.");
            one(json!({ "model": "own/own", "messages": messages }), &[no_text[0], no_reasoning, own_server, no_record])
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
        ("POST", "/models/{model}:countTokens" | "/models/{author}/{slug}:countTokens") => {
            return Err("The edge estimates the count, and sends nothing. Limits apply.");
        }
        ("GET" | "DELETE", "/responses/{response_id}" | "/responses/{response_id}/input_items") => {
            return Err("They read or delete what the same key has stored. Guardrails have checked a response before it is stored.");
        }
        (_, "/keys" | "/keys/{hash}") => return Err("They manage keys at the control plane, and take no prompts."),
        (
            "GET",
            "/models"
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
    let in_path = path.contains(':');
    let streams: &[bool] = if in_path { &[path.contains(":stream")] } else { &[false, true] };
    let each =
        MODELS.iter().filter(|(.., output)| *output == "text").flat_map(|(name, ..)| streams.iter().map(move |stream| (name, stream)));
    each.map(|(name, stream)| Variant {
        name: format!("{path} to {name}, stream: {stream}"),
        path: path.replace("{author}/{slug}", &format!("all/{name}")).replace("{model}", &format!("all%2F{name}")) + "?alt=sse",
        request: with(request.clone(), if in_path { json!({}) } else { json!({ "model": format!("all/{name}"), "stream": stream }) }),
        exemptions: Vec::new(),
        has_plain_reasoning: *name == "chat",
    })
    .collect()
}

impl Variant {
    pub(super) fn exemption(&self, guarantee: Guarantee) -> Option<&'static str> {
        self.exemptions.iter().find(|(exempt, _)| *exempt == guarantee).map(|(_, reason)| *reason)
    }

    pub(super) fn is_checked(&self, guarantee: Guarantee) -> bool {
        self.exemption(guarantee).is_none() && (guarantee != Guarantee::Reasoning || self.has_plain_reasoning)
    }

    /// The content type and the body of a request with this text.
    pub(super) fn body(&self, text: &str) -> (&'static str, String) {
        let is_file = |name: &str| name == "file" || name == "image";
        let fields = self.request.as_object().unwrap();
        if !fields.keys().any(|name| is_file(name)) {
            return ("application/json", self.request.to_string().replace(TEXT, text));
        }
        let parts = fields.iter().map(|(name, value)| {
            let file = if is_file(name) { "; filename=\"a\"" } else { "" };
            format!("--b\r\ncontent-disposition: form-data; name=\"{name}\"{file}\r\n\r\n{}\r\n", value.as_str().unwrap())
        });
        ("multipart/form-data; boundary=b", parts.collect::<String>().replace(TEXT, text) + "--b--\r\n")
    }
}
