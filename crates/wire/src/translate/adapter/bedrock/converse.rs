//! Reads a request of Converse, and rewrites it as one of the Messages API for limits, routing and providers without Converse.

use std::collections::HashSet;

use bytes::Bytes;
use tidegate_json::scan::Checked;

use super::blocks::{Blocks, Place};
use super::response::Response;
use super::{guardrail, read_beta_flags, read_tags, wants_trace};
use crate::model::api::{Api, InPath};
use crate::model::call::{Body, Source};
use crate::model::error::RequestError;
use crate::model::quirks::ReasoningStyle;
use crate::protocols::bedrock::relay::{Notes, is_relayed};
use crate::translate::adapter::{
    Adapted, AdaptedExtras, Envelope, Writer, copy, each_field, given, is_of_gateway, list, null, request, word,
};

/// Reads what the pipeline needs before the body, which stays as it is.
pub(in crate::translate::adapter) fn converse(source: &Source, envelope: &Envelope<'_>, stream: bool) -> Result<Adapted, RequestError> {
    let mut extras = AdaptedExtras::default();
    for (name, _, value) in source.given() {
        match &*name {
            "guardrailConfig" => read_guardrail(value, &mut extras)?,
            "requestMetadata" => read_tags(value, &mut extras)?,
            "additionalModelRequestFields" => {
                given(value.pick(["anthropic_beta"])[0]).map_or(Ok(()), |flags| read_beta_flags(flags, &mut extras))?
            }
            name if is_relayed(name, value) || is_of_gateway(name) => {}
            name => extras.change(name),
        }
    }
    let responder = Response::new(extras.guardrail.is_some());
    let path = InPath { model: envelope.model.to_owned(), stream, is_converse: true, ..InPath::default() };
    Ok(Adapted { body: Bytes::clone(&source.body), path, ..Adapted::call(Api::Messages, Vec::new(), extras, responder) })
}

fn read_guardrail(config: Checked<'_>, extras: &mut AdaptedExtras) -> Result<(), RequestError> {
    let [id, version] = config.pick(["guardrailIdentifier", "guardrailVersion"]).map(word);
    guardrail(extras, "guardrailConfig", &id, &version)?;
    // Anything but an empty object asks for a guardrail.
    let incomplete = || RequestError::invalid("guardrailConfig", "`guardrailConfig` needs `guardrailIdentifier` and `guardrailVersion`");
    each_field(config, "guardrailConfig", |_, _| if extras.guardrail.is_some() { Ok(()) } else { Err(incomplete()) })
}

pub(in crate::translate) fn converse_as_messages(source: &Source, path: &InPath) -> Result<(Bytes, Notes), RequestError> {
    let mut notes = Notes::default();
    let body = request(source, |json| {
        json.string_at("model", &path.model);
        json.key("stream");
        json.boolean(path.stream);
        let mut encoder =
            Encoder { json, original: &source.body, notes: &mut notes, effort: null(), format: null(), schema: None, own_tools: null() };
        if source.has("toolConfig") {
            encoder.own_tools = source.body.checked().pick(["additionalModelRequestFields"])[0].pick(["tools"])[0];
        }
        source.given().try_for_each(|(name, _, value)| encoder.field(&name, value))?;
        encoder.write_output_config();
        Ok(())
    })?;
    Ok((body.into(), notes))
}

struct Encoder<'w, 'b, 'a> {
    json: &'w mut Writer<'b>,
    original: &'w [u8],
    notes: &'w mut Notes,
    /// The fields of `output_config`, which several fields of Converse can set.
    effort: Checked<'a>,
    format: Checked<'a>,
    schema: Option<Body>,
    /// Claude's own tools, which join those of `toolConfig`.
    own_tools: Checked<'a>,
}

impl<'a> Encoder<'_, '_, 'a> {
    fn field(&mut self, name: &str, value: Checked<'a>) -> Result<(), RequestError> {
        match name {
            "messages" => self.messages(value)?,
            "system" if repeats_a_field(value, MAX_DEPTH) => return Err(RequestError::invalid(name, "a block has a field twice")),
            "system" if list(value, name)?.next().is_none() => {}
            "system" => Blocks::write("system", value, Place::System, self.json, self.original, self.notes)?,
            "inferenceConfig" => each_field(value, name, |name, value| self.inference(name, value))?,
            "toolConfig" => self.tools(value)?,
            "guardrailConfig" => {
                let [trace, mode] = value.pick(["trace", "streamProcessingMode"]).map(word);
                if wants_trace(&trace) {
                    self.notes.lost.note("trace");
                }
                if mode == "async" {
                    self.notes.lost.note("guardrailConfig.streamProcessingMode");
                }
            }
            "additionalModelRequestFields" => each_field(value, name, |name, value| self.models_own(name, value))?,
            "outputConfig" => {
                let [format, effort] = value.pick(["textFormat", "effort"]);
                self.effort = given(effort).unwrap_or(self.effort);
                if let Some(format) = given(format) {
                    let schema = format.pick(["structure"])[0].pick(["jsonSchema"])[0].pick(["schema"])[0].text();
                    let schema = schema.and_then(|schema| Body::check(Bytes::from(schema.into_owned())).ok());
                    let invalid =
                        || RequestError::invalid("outputConfig.textFormat", "`structure.jsonSchema.schema` must be JSON in a string");
                    self.schema = Some(schema.ok_or_else(invalid)?);
                }
            }
            "additionalModelResponseFieldPaths" if value.items().next().is_some() => {
                self.notes.lost.note("additionalModelResponseFieldPaths")
            }
            "promptVariables" => {
                return Err(RequestError::invalid(name, "managed prompts exist only at Bedrock. Send the prompt in `messages`"));
            }
            _ if is_of_gateway(name) => self.json.copy(name, &value),
            _ => {}
        }
        Ok(())
    }

    fn messages(&mut self, messages: Checked<'a>) -> Result<(), RequestError> {
        self.json.array_at("messages");
        for (index, message) in list(messages, "messages")?.enumerate() {
            if repeats_a_field(message, MAX_DEPTH) {
                return Err(RequestError::invalid(format!("messages[{index}]"), "an object in this message has a field twice"));
            }
            let [role, content] = message.pick(["role", "content"]);
            if !matches!(&*word(role), "user" | "assistant" | "system") || !content.starts_with('[') {
                let message = "a message needs the `role` user, assistant or system, and a list in `content`";
                return Err(RequestError::invalid(format!("messages[{index}]"), message));
            }
            self.json.open_object();
            self.json.copy("role", &role);
            Blocks::write("content", content, Place::Message(index), self.json, self.original, self.notes)?;
            self.json.close_object();
        }
        self.json.close_array();
        Ok(())
    }

    fn inference(&mut self, name: &str, value: Checked<'a>) -> Result<(), RequestError> {
        match name {
            "maxTokens" => self.json.copy("max_tokens", &value),
            "temperature" => self.json.copy(name, &value),
            "topP" => self.json.copy("top_p", &value),
            "topK" => self.json.copy("top_k", &value),
            "stopSequences" => self.json.copy("stop_sequences", &value),
            _ if is_controlled(name) => return Err(bypasses("inferenceConfig", name)),
            _ => self.notes.lost.note("inferenceConfig"),
        }
        Ok(())
    }

    /// Claude's fields are those of the Messages API. Its reader rejects one that would replace a field of the request.
    fn models_own(&mut self, name: &str, value: Checked<'a>) -> Result<(), RequestError> {
        match name {
            "anthropic_beta" => {}
            "tools" if value.starts_with('[') && value.get() == self.own_tools.get() => {}
            _ if is_controlled(name) => return Err(bypasses("additionalModelRequestFields", name)),
            "inferenceConfig" => each_field(value, name, |name, value| self.inference(name, value))?,
            // Open models take an effort here.
            "reasoning_config" if value.starts_with('"') => self.json.copy("reasoning_effort", &value),
            "thinking" | "reasoning_config" => {
                self.notes.reasoning_style = Some(ReasoningStyle::Thinking);
                self.json.copy("thinking", &value);
            }
            // Nova's.
            "reasoningConfig" => {
                self.notes.reasoning_style = Some(ReasoningStyle::ReasoningConfig);
                let [kind, effort] = value.pick(["type", "maxReasoningEffort"]);
                self.json.copy("thinking", if word(kind) == "enabled" { r#"{"type":"adaptive"}"# } else { r#"{"type":"disabled"}"# });
                self.effort = given(effort).unwrap_or(self.effort);
            }
            "output_config" => each_field(value, name, |name, value| {
                match name {
                    "effort" => self.effort = value,
                    "format" => self.format = value,
                    _ => self.notes.lost.note("output_config"),
                }
                Ok(())
            })?,
            _ => self.json.copy(name, &value),
        }
        Ok(())
    }

    fn tools(&mut self, config: Checked<'a>) -> Result<(), RequestError> {
        let mut lists = 0;
        each_field(config, "toolConfig", |name, _| {
            lists += usize::from(name == "tools");
            // The key's policy must see the list that Bedrock reads.
            if lists > 1 { Err(RequestError::invalid("toolConfig.tools", "`tools` is given twice")) } else { Ok(()) }
        })?;
        let [tools, choice] = config.pick(["tools", "toolChoice"]);
        self.json.array_at("tools");
        self.own_tools.items().for_each(|tool| self.json.raw(&tool));
        Blocks::append(tools, Place::Tools, self.json, self.original, self.notes)?;
        self.json.close_array();
        let Some(choice) = given(choice) else { return Ok(()) };
        let kinds = ["auto", "any", "tool"];
        let found = kinds.into_iter().zip(choice.pick(kinds)).find(|(_, value)| *value != "null");
        let (kind, value) = found.ok_or_else(|| RequestError::invalid("toolConfig.toolChoice", "it must have `auto`, `any` or `tool`"))?;
        self.notes.names_tool = kind == "tool";
        self.json.object_at("tool_choice");
        self.json.string_at("type", kind);
        copy(self.json, "name", value.pick(["name"])[0]);
        self.json.close_object();
        Ok(())
    }

    fn write_output_config(self) {
        let Self { json, effort, format, schema, .. } = self;
        if effort == "null" && format == "null" && schema.is_none() {
            return;
        }
        json.object_at("output_config");
        copy(json, "effort", effort);
        match schema {
            Some(schema) => {
                json.object_at("format");
                json.string_at("type", "json_schema");
                json.raw_at("schema", &schema);
                json.close_object();
            }
            None => copy(json, "format", format),
        }
        json.close_object();
    }
}

/// Whether a model's own field can set a tier, a tool, a guardrail or the length of the output, where no policy looks for them.
fn is_controlled(name: &str) -> bool {
    let name = name.to_ascii_lowercase().replace(['_', '-'], "");
    let names = ["servicetier", "performanceconfig", "toolconfig", "maxcompletiontokens", "maxoutputtokens", "maxnewtokens", "maxgenlen"];
    names.contains(&name.as_str()) || name.contains("guardrail") || name == "textgenerationconfig"
}

fn bypasses(place: &str, name: &str) -> RequestError {
    RequestError::invalid(place, format!("`{name:.64}` would bypass the gateway's prices or limits. Use the request's own fields"))
}
/// Bedrock gets the client's bytes, and may read another of two values than the gateway does. The data of tools is free in its form.
fn repeats_a_field(value: Checked<'_>, depth: usize) -> bool {
    let Some(depth) = depth.checked_sub(1) else { return false };
    if value.starts_with('[') {
        return value.items().any(|item| repeats_a_field(item, depth));
    }
    let mut names = HashSet::new();
    let mut repeats = false;
    let _ = value.each_field(|name, value| {
        repeats = repeats || (!matches!(&*name, "input" | "json") && repeats_a_field(value, depth)) || !names.insert(name);
    });
    repeats
}

/// That of the source of a document in a tool's result.
const MAX_DEPTH: usize = 10;
