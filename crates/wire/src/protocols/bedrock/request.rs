//! Converts a Messages API request to a Converse request. Texts, schemas and tool arguments are copied verbatim.

use serde_json::json;
use smallvec::{SmallVec, smallvec};
use tidegate_json::{Json, JsonStr, scan::Checked};

use crate::model::{
    call::Body,
    change::Change,
    cloud::bedrock_path,
    error::RequestError,
    target::{Target, UpstreamRequest},
};

/// Converts `request`. `has_limit` says whether the client set an output limit: Bedrock reserves quota for any that is sent.
pub(crate) fn to_converse(request: &mut UpstreamRequest, target: &Target<'_>, has_limit: bool) -> Result<(), RequestError> {
    // Tool arguments that were a string in the client's body are JSON here, and may be nested too deeply.
    let body = Body::check(request.contiguous_body()).map_err(|error| RequestError::invalid("messages", error.to_string()))?;
    request.body.clear();
    // Other models reject cache points, and reasoning that is sent back.
    let is_claude = target.model.contains("claude");
    let mut out = Vec::with_capacity(body.len() + 512);
    let caches = is_claude || target.model.contains("nova");
    let mut writer = Writer { json: Json::new(&mut out), is_claude, caches, has_calls: false, documents: 0 };
    let _ = body.checked().each_field(|name, value| match &*name {
        "thinking" if is_claude || is(value.pick(["type"])[0], "disabled") => {}
        name if CONVERTED.contains(&name) || ["model", "stream", "metadata"].contains(&name) => {}
        other => request.dropped.push(DROPPED.into_iter().find(|known| *known == other).unwrap_or("unknown fields")),
    });
    let [system, messages, tools, choice, max_tokens, temperature, top_p, stops, output] = body.checked().pick(CONVERTED);

    writer.json.open_object();
    if system != "null" {
        writer.json.array_at("system");
        writer.blocks(system, Place::Message)?;
        writer.json.close_array();
    }
    writer.messages(messages)?;
    let inference = [("temperature", temperature), ("topP", top_p), ("stopSequences", stops)];
    let inference = has_limit.then_some(("maxTokens", max_tokens)).into_iter().chain(inference);
    writer.optional_object("inferenceConfig", inference);
    writer.optional_object("additionalModelRequestFields", is_claude.then(|| ("thinking", body.checked().pick(["thinking"])[0])));
    writer.output_config(output);

    let [choice, chosen, is_serial] = choice.pick(["type", "name", "disable_parallel_tool_use"]);
    let before_tools = writer.json.buffer().len();
    writer.json.object_at("toolConfig");
    writer.tools(tools)?;
    match choice.text().as_deref() {
        Some("any") => writer.json.raw_at("toolChoice", br#"{"any":{}}"#),
        Some("tool") => writer.json.copy("toolChoice", &format!(r#"{{"tool":{{"name":{}}}}}"#, chosen.get())),
        _ => {}
    }
    writer.json.close_object();
    // Converse has no choice `none`, and needs the tools of earlier calls.
    if tools.items().next().is_none() || (is(choice, "none") && !writer.has_calls) {
        writer.json.buffer().truncate(before_tools);
    } else if is(choice, "none") {
        request.changed.push(Change { field: "tool_choice", instead: "the model may call a tool: Converse has no `none`" });
    }
    if is_serial == "true" {
        request.dropped.push("parallel_tool_calls");
    }
    // InvokeModel takes the guardrail from these headers, and Converse would ignore them.
    let header = |name: &str| target.provider.extra_headers.get(&format!("x-amzn-bedrock-guardrail{name}"));
    if let Some(guardrail) = header("identifier") {
        let config = json!({ "guardrailIdentifier": guardrail, "guardrailVersion": header("version") });
        writer.json.copy("guardrailConfig", &config.to_string());
    }
    writer.json.close_object();
    request.path = bedrock_path(target.model, if target.stream { "converse-stream" } else { "converse" });
    (request.body, request.headers) = (smallvec![out.into()], SmallVec::new());
    Ok(())
}

struct Writer<'b> {
    json: Json<'b, Vec<u8>>,
    is_claude: bool,
    caches: bool,
    has_calls: bool,
    documents: usize,
}

/// Where blocks stand. A tool result cannot hold a cache point.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Message,
    ToolResult,
}

impl Writer<'_> {
    /// Roles must alternate, so messages of one role in a row are joined, and messages without blocks are left out.
    fn messages(&mut self, messages: Checked<'_>) -> Result<(), RequestError> {
        self.json.array_at("messages");
        let mut open = None;
        for message in messages.items() {
            let ([role, content], before) = (message.pick(["role", "content"]), self.json.buffer().len());
            if open != Some(role.text()) {
                self.json.buffer().extend(if open.is_some() { "]}" } else { "" }.bytes());
                self.json.open_object();
                self.json.copy("role", &role);
                self.json.array_at("content");
            }
            let start = self.json.buffer().len();
            self.blocks(content, Place::Message)?;
            if self.json.buffer().len() == start { self.json.buffer().truncate(before) } else { open = Some(role.text()) }
        }
        self.json.buffer().extend(if open.is_some() { "]}" } else { "" }.bytes());
        self.json.close_array();
        Ok(())
    }

    fn blocks(&mut self, content: Checked<'_>, place: Place) -> Result<(), RequestError> {
        self.text(content);
        for block in content.items() {
            let [kind, cache_control] = block.pick(["type", "cache_control"]);
            self.block(&kind.text().unwrap_or_default(), block)?;
            if place == Place::Message {
                self.cache_point(cache_control);
            }
        }
        Ok(())
    }

    fn block(&mut self, kind: &str, block: Checked<'_>) -> Result<(), RequestError> {
        match kind {
            "text" => self.text(block.pick(["text"])[0]),
            "image" => {
                self.open("image");
                self.media(block)?;
                self.close();
            }
            "document" => {
                self.open("document");
                self.media(block)?;
                self.documents += 1;
                // Names must be unique, and the model would read one as part of the prompt.
                self.json.string_at("name", &format!("Document {}", self.documents));
                self.close();
            }
            "tool_use" => {
                let [id, name, input] = block.pick(["id", "name", "input"]);
                self.has_calls = true;
                self.open("toolUse");
                self.call_id(id);
                self.json.copy("name", &name);
                self.json.copy("input", &input);
                self.close();
            }
            "tool_result" => {
                let [id, content, is_error] = block.pick(["tool_use_id", "content", "is_error"]);
                self.open("toolResult");
                self.call_id(id);
                self.json.array_at("content");
                self.blocks(content, Place::ToolResult)?;
                self.json.close_array();
                self.json.optional_string_at("status", (is_error == "true").then_some("error"));
                self.close();
            }
            "thinking" | "redacted_thinking" if !self.is_claude => {}
            "thinking" => {
                let [text, signature] = block.pick(["thinking", "signature"]);
                self.open("reasoningContent");
                self.json.object_at("reasoningText");
                self.json.copy("text", &text);
                self.json.copy("signature", &signature);
                self.json.close_object();
                self.close();
            }
            "redacted_thinking" => {
                self.open("reasoningContent");
                self.json.copy("redactedContent", &block.pick(["data"])[0]);
                self.close();
            }
            _ => {
                let message = "Bedrock's Converse takes text, images, documents, tool calls and their results";
                return Err(RequestError::invalid("messages", message));
            }
        }
        Ok(())
    }

    /// A block, if `text` is a string that is not blank.
    fn text(&mut self, text: Checked<'_>) {
        if text.text().is_some_and(|text| !text.trim().is_empty()) {
            self.json.open_object();
            self.json.copy("text", &text);
            self.json.close_object();
        }
    }

    fn media(&mut self, block: Checked<'_>) -> Result<(), RequestError> {
        let [kind, media_type, data] = block.pick(["source"])[0].pick(["type", "media_type", "data"]);
        let format = media_type.text().and_then(|name| Some(name.split_once('/')?.1.replace("plain", "txt")));
        let (field, format) = match (kind.text().as_deref(), format) {
            (Some("base64"), Some(format)) => ("bytes", format),
            (Some("text"), Some(format)) => ("text", format),
            _ => return Err(RequestError::invalid("messages", "Bedrock's Converse takes images and files as data, not by URL or id")),
        };
        self.json.string_at("format", &format);
        self.json.object_at("source");
        self.json.copy(field, &data);
        self.json.close_object();
        Ok(())
    }

    /// At most 64 characters. A longer one becomes its hash, which is the same for the call and its result.
    fn call_id(&mut self, id: Checked<'_>) {
        match id.text().filter(|id| id.len() > 64) {
            Some(long) => self.json.string_at("toolUseId", &blake3::hash(long.as_bytes()).to_hex()),
            None => self.json.copy("toolUseId", &id),
        }
    }

    fn tools(&mut self, tools: Checked<'_>) -> Result<(), RequestError> {
        self.json.array_at("tools");
        for tool in tools.items() {
            let [name, schema, description, strict, cache_control] =
                tool.pick(["name", "input_schema", "description", "strict", "cache_control"]);
            if schema == "null" {
                return Err(RequestError::invalid("tools", "Bedrock's Converse takes only tools with an input schema"));
            }
            self.open("toolSpec");
            self.json.copy("name", &name);
            self.optional_object("inputSchema", [("json", schema)]);
            if JsonStr::of(&description).is_some_and(|text| !text.is_empty()) {
                self.json.copy("description", &description);
            }
            if strict == "true" {
                self.json.copy("strict", &strict);
            }
            self.close();
            if self.is_claude {
                self.cache_point(cache_control);
            }
        }
        self.json.close_array();
        Ok(())
    }

    fn output_config(&mut self, config: Checked<'_>) {
        let [format, effort] = config.pick(["format", "effort"]);
        let [schema] = format.pick(["schema"]);
        let format = (schema != "null").then(|| {
            json!({ "type": "json_schema", "structure": { "jsonSchema": { "name": "response", "schema": schema.get() } } }).to_string()
        });
        self.optional_object("outputConfig", [("textFormat", Checked::alone(format.as_deref().unwrap_or("null"))), ("effort", effort)]);
    }

    fn cache_point(&mut self, control: Checked<'_>) {
        if self.caches && control.starts_with('{') {
            self.open("cachePoint");
            self.json.string_at("type", "default");
            self.json.optional_string_at("ttl", is(control.pick(["ttl"])[0], "1h").then_some("1h"));
            self.close();
        }
    }

    /// An object of the fields that are not null, if there are any.
    fn optional_object<'a>(&mut self, name: &'static str, fields: impl IntoIterator<Item = (&'static str, Checked<'a>)>) {
        let mut fields = fields.into_iter().filter(|(_, value)| *value != "null").peekable();
        if fields.peek().is_some() {
            self.json.object_at(name);
            fields.for_each(|(name, value)| self.json.copy(name, &value));
            self.json.close_object();
        }
    }

    /// Converse writes a block as an object whose only field names its kind.
    fn open(&mut self, kind: &'static str) {
        self.json.open_object();
        self.json.object_at(kind);
    }

    fn close(&mut self) {
        self.json.close_object();
        self.json.close_object();
    }
}

fn is(value: Checked<'_>, text: &str) -> bool {
    value.text().is_some_and(|value| value == text)
}

/// Fields of Messages that have a counterpart for every model.
const CONVERTED: [&str; 9] =
    ["system", "messages", "tools", "tool_choice", "max_tokens", "temperature", "top_p", "stop_sequences", "output_config"];
/// Fields of Messages without a counterpart.
const DROPPED: [&str; 9] =
    ["thinking", "top_k", "cache_control", "context_management", "service_tier", "speed", "inference_geo", "mcp_servers", "container"];
