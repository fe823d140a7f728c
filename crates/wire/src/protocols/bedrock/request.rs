//! A request of the Messages API, as one of Converse.

use serde_json::{Map, Value, json};
use smallvec::{SmallVec, smallvec};

use crate::model::{
    change::Change,
    cloud::bedrock_path,
    error::RequestError,
    target::{Target, UpstreamRequest},
};

/// Converts `request`. `has_limit` says whether the client set an output limit: Bedrock reserves quota for any that is sent.
pub(crate) fn to_converse(request: &mut UpstreamRequest, target: &Target<'_>, has_limit: bool) -> Result<(), RequestError> {
    // The limits of the client's body apply. Tool arguments that were a string there are JSON here, so the values are counted again.
    let tree = tidegate_json::tree(&request.contiguous_body(), crate::ReadLimits::default().max_values);
    let fields: Map<String, Value> = match tree.map_err(|error| RequestError::invalid("messages", error.to_string()))? {
        Value::Object(fields) => fields,
        _ => Map::new(),
    };
    // Other models reject cache points, and reasoning that is sent back.
    let is_claude = target.model.contains("claude");
    let mut writer = Writer { is_claude, caches: is_claude || target.model.contains("nova"), ..Writer::default() };
    let (mut converse, mut tools, mut choice) = (json!({}), Vec::new(), Value::Null);
    for (name, mut value) in fields {
        match name.as_str() {
            "model" | "stream" | "metadata" => {}
            "system" => converse["system"] = writer.blocks(value)?.into(),
            "messages" => converse["messages"] = writer.messages(value)?.into(),
            "tools" => tools = writer.tools(value)?,
            "tool_choice" => choice = value,
            "max_tokens" if !has_limit => {}
            "max_tokens" => converse["inferenceConfig"]["maxTokens"] = value,
            "temperature" => converse["inferenceConfig"]["temperature"] = value,
            "top_p" => converse["inferenceConfig"]["topP"] = value,
            "stop_sequences" => converse["inferenceConfig"]["stopSequences"] = value,
            "thinking" if is_claude => converse["additionalModelRequestFields"]["thinking"] = value,
            "thinking" if value["type"] == "disabled" => {}
            "output_config" => {
                if let Some(schema) = value.pointer("/format/schema") {
                    let structure = json!({ "jsonSchema": { "name": "response", "schema": schema.to_string() } });
                    converse["outputConfig"]["textFormat"] = json!({ "type": "json_schema", "structure": structure });
                }
                if let Some(effort) = value.get_mut("effort") {
                    converse["outputConfig"]["effort"] = effort.take();
                }
            }
            other => request.dropped.push(DROPPED.into_iter().find(|known| *known == other).unwrap_or("unknown fields")),
        }
    }
    // Converse has no choice `none`, and needs the tools of earlier calls.
    if !tools.is_empty() && (choice["type"] != "none" || writer.has_calls) {
        converse["toolConfig"]["tools"] = tools.into();
        match choice["type"].as_str() {
            Some("any") => converse["toolConfig"]["toolChoice"] = json!({ "any": {} }),
            Some("tool") => converse["toolConfig"]["toolChoice"] = json!({ "tool": { "name": choice["name"] } }),
            Some("none") => {
                request.changed.push(Change { field: "tool_choice", instead: "the model may call a tool: Converse has no `none`" })
            }
            _ => {}
        }
    }
    if choice["disable_parallel_tool_use"] == true {
        request.dropped.push("parallel_tool_calls");
    }
    // InvokeModel takes the guardrail from these headers, and Converse would ignore them.
    let header = |name: &str| target.provider.extra_headers.get(&format!("x-amzn-bedrock-guardrail{name}"));
    if let Some(guardrail) = header("identifier") {
        converse["guardrailConfig"] = json!({ "guardrailIdentifier": guardrail, "guardrailVersion": header("version") });
    }
    request.path = bedrock_path(target.model, if target.stream { "converse-stream" } else { "converse" });
    (request.body, request.headers) = (smallvec![converse.to_string().into()], SmallVec::new());
    Ok(())
}

#[derive(Default)]
struct Writer {
    is_claude: bool,
    caches: bool,
    has_calls: bool,
    documents: usize,
}

impl Writer {
    /// Roles must alternate, so messages of one role in a row are joined.
    fn messages(&mut self, messages: Value) -> Result<Vec<Value>, RequestError> {
        let mut turns: Vec<(Value, Vec<Value>)> = Vec::new();
        for mut message in list(messages) {
            let (role, blocks) = (take(&mut message, "role"), self.blocks(take(&mut message, "content"))?);
            match turns.last_mut() {
                Some((last, content)) if *last == role => content.extend(blocks),
                _ if blocks.is_empty() => {}
                _ => turns.push((role, blocks)),
            }
        }
        Ok(turns.into_iter().map(|(role, content)| object([("role", role), ("content", content.into())])).collect())
    }

    fn blocks(&mut self, content: Value) -> Result<Vec<Value>, RequestError> {
        let mut blocks = Vec::new();
        for mut block in if content.is_string() { vec![object([("type", "text".into()), ("text", content)])] } else { list(content) } {
            let cache_point = self.cache_point(&block);
            blocks.extend(self.block(&mut block)?.into_iter().chain(cache_point));
        }
        Ok(blocks)
    }

    fn block(&mut self, block: &mut Value) -> Result<Option<Value>, RequestError> {
        let kind = take(block, "type");
        let (name, value) = match kind.as_str().unwrap_or_default() {
            "text" if block["text"].as_str().is_none_or(|text| text.trim().is_empty()) => return Ok(None),
            "text" => ("text", take(block, "text")),
            "image" => ("image", media(block)?),
            "document" => {
                let mut document = media(block)?;
                self.documents += 1;
                // Names must be unique, and the model would read one as part of the prompt.
                document["name"] = format!("Document {}", self.documents).into();
                ("document", document)
            }
            "tool_use" => {
                self.has_calls = true;
                ("toolUse", object([("toolUseId", call_id(&block["id"])), ("name", take(block, "name")), ("input", take(block, "input"))]))
            }
            "tool_result" => {
                let mut content = self.blocks(take(block, "content"))?;
                content.retain(|block| block.get("cachePoint").is_none());
                let mut result = object([("toolUseId", call_id(&block["tool_use_id"])), ("content", content.into())]);
                if block["is_error"] == true {
                    result["status"] = "error".into();
                }
                ("toolResult", result)
            }
            "thinking" | "redacted_thinking" if !self.is_claude => return Ok(None),
            "thinking" => {
                let text = object([("text", take(block, "thinking")), ("signature", take(block, "signature"))]);
                ("reasoningContent", object([("reasoningText", text)]))
            }
            "redacted_thinking" => ("reasoningContent", object([("redactedContent", take(block, "data"))])),
            _ => {
                return Err(RequestError::invalid(
                    "messages",
                    "Bedrock's Converse takes text, images, documents, tool calls and their results",
                ));
            }
        };
        Ok(Some(object([(name, value)])))
    }

    fn tools(&self, tools: Value) -> Result<Vec<Value>, RequestError> {
        let mut written = Vec::new();
        for mut tool in list(tools) {
            let schema = tool.get_mut("input_schema").map(Value::take);
            let schema =
                schema.ok_or_else(|| RequestError::invalid("tools", "Bedrock's Converse takes only tools with an input schema"))?;
            let mut spec = object([("name", take(&mut tool, "name")), ("inputSchema", object([("json", schema)]))]);
            if tool["description"].as_str().is_some_and(|text| !text.is_empty()) {
                spec["description"] = take(&mut tool, "description");
            }
            if tool["strict"] == true {
                spec["strict"] = true.into();
            }
            written.push(object([("toolSpec", spec)]));
            written.extend(self.cache_point(&tool).filter(|_| self.is_claude));
        }
        Ok(written)
    }

    fn cache_point(&self, block: &Value) -> Option<Value> {
        let mut point = json!({ "type": "default" });
        if block.get("cache_control").filter(|control| self.caches && control.is_object())?["ttl"] == "1h" {
            point["ttl"] = "1h".into();
        }
        Some(object([("cachePoint", point)]))
    }
}

fn media(block: &mut Value) -> Result<Value, RequestError> {
    let mut source = take(block, "source");
    let format = source["media_type"].as_str().and_then(|name| name.split_once('/')).map(|(_, format)| format.replace("plain", "txt"));
    let field = match (source["type"].as_str(), &format) {
        (Some("base64"), Some(_)) => "bytes",
        (Some("text"), Some(_)) => "text",
        _ => return Err(RequestError::invalid("messages", "Bedrock's Converse takes images and files as data, not by URL or id")),
    };
    Ok(object([("format", format.into()), ("source", object([(field, take(&mut source, "data"))]))]))
}

/// At most 64 characters. A longer one becomes its hash, which is the same for the call and its result.
fn call_id(id: &Value) -> Value {
    id.as_str().filter(|id| id.len() > 64).map_or_else(|| id.clone(), |id| blake3::hash(id.as_bytes()).to_hex().as_str().into())
}

/// Unlike `json!`, this moves the values.
fn object<const N: usize>(fields: [(&str, Value); N]) -> Value {
    fields.into_iter().collect()
}

/// Null if `object` is something else, or lacks the field.
fn take(object: &mut Value, name: &str) -> Value {
    object.get_mut(name).map(Value::take).unwrap_or_default()
}

fn list(value: Value) -> Vec<Value> {
    if let Value::Array(items) = value { items } else { Vec::new() }
}

/// Fields of Messages without a counterpart.
const DROPPED: [&str; 9] =
    ["thinking", "top_k", "cache_control", "context_management", "service_tier", "speed", "inference_geo", "mcp_servers", "container"];
