//! Rewrites a request of Converse as one of the Messages API.

use bytes::Bytes;
use tidegate_json::scan::Checked;

use super::blocks::{Blocks, Place};
use super::response::Response;
use super::{guardrail, read_beta_flags, read_tags};
use crate::model::{
    api::Api,
    call::{Body, Source},
    error::RequestError,
};
use crate::translate::adapter::{
    Adapted, AdaptedExtras, Envelope, Writer, copy, each_field, given, is_of_gateway, list, null, request, word,
};

pub(in crate::translate::adapter) fn converse(source: &Source, envelope: &Envelope<'_>, stream: bool) -> Result<Adapted, RequestError> {
    let mut extras = AdaptedExtras::default();
    let body = request(source, |json| {
        json.string_at("model", envelope.model);
        json.key("stream");
        json.boolean(stream);
        let mut encoder = Encoder { json, extras: &mut extras, effort: null(), format: null(), schema: None };
        source.given().try_for_each(|(name, _, value)| encoder.field(&name, value))?;
        encoder.write_output_config();
        Ok(())
    })?;
    let responder = Response::new(extras.guardrail.is_some());
    Ok(Adapted::call(Api::Messages, body, extras, responder))
}

struct Encoder<'w, 'b, 'a> {
    json: &'w mut Writer<'b>,
    extras: &'w mut AdaptedExtras,
    /// The fields of `output_config`, which several fields of Converse can set.
    effort: Checked<'a>,
    format: Checked<'a>,
    schema: Option<Body>,
}

impl<'a> Encoder<'_, '_, 'a> {
    fn field(&mut self, name: &str, value: Checked<'a>) -> Result<(), RequestError> {
        match name {
            "messages" => self.messages(value)?,
            "system" if list(value, name)?.next().is_none() => {}
            "system" => Blocks::write("system", value, Place::System, self.json, self.extras)?,
            "inferenceConfig" => each_field(value, name, |name, value| self.inference(name, value))?,
            "toolConfig" => self.tools(value)?,
            "guardrailConfig" => {
                let [id, version, trace, mode] =
                    value.pick(["guardrailIdentifier", "guardrailVersion", "trace", "streamProcessingMode"]).map(word);
                // Anything but an empty object asks for a guardrail.
                let mut has_fields = false;
                each_field(value, name, |_, _| {
                    has_fields = true;
                    Ok(())
                })?;
                guardrail(self.extras, name, [&id, &version, &trace])?;
                if has_fields && self.extras.guardrail.is_none() {
                    return Err(RequestError::invalid(name, "`guardrailConfig` needs `guardrailIdentifier` and `guardrailVersion`"));
                }
                if mode == "async" {
                    self.extras.change("guardrailConfig.streamProcessingMode");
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
            "requestMetadata" => read_tags(value, self.extras)?,
            "performanceConfig" if word(value.pick(["latency"])[0]) == "standard" => {}
            "serviceTier" if word(value.pick(["type"])[0]) == "default" => {}
            "additionalModelResponseFieldPaths" if value.items().next().is_none() => {}
            "promptVariables" => {
                return Err(RequestError::invalid(name, "managed prompts exist only at Bedrock. Send the prompt in `messages`"));
            }
            _ if is_of_gateway(name) => self.json.copy(name, &value),
            _ => self.extras.change(name),
        }
        Ok(())
    }

    fn messages(&mut self, messages: Checked<'a>) -> Result<(), RequestError> {
        self.json.array_at("messages");
        for (index, message) in list(messages, "messages")?.enumerate() {
            let [role, content] = message.pick(["role", "content"]);
            if !matches!(&*word(role), "user" | "assistant" | "system") || !content.starts_with('[') {
                let message = "a message needs the `role` user, assistant or system, and a list in `content`";
                return Err(RequestError::invalid(format!("messages[{index}]"), message));
            }
            self.json.open_object();
            self.json.copy("role", &role);
            Blocks::write("content", content, Place::Message(index), self.json, self.extras)?;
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
            _ => self.extras.change(&format!("inferenceConfig.{name}")),
        }
        Ok(())
    }

    /// Claude's fields are those of the Messages API. Its reader rejects one that would replace a field of the request.
    fn models_own(&mut self, name: &str, value: Checked<'a>) -> Result<(), RequestError> {
        match name {
            "anthropic_beta" => read_beta_flags(value, self.extras)?,
            "inferenceConfig" => each_field(value, name, |name, value| self.inference(name, value))?,
            "reasoning_config" => self.json.copy("thinking", &value),
            // Nova's.
            "reasoningConfig" => {
                let [kind, effort] = value.pick(["type", "maxReasoningEffort"]);
                self.json.copy("thinking", if word(kind) == "enabled" { r#"{"type":"adaptive"}"# } else { r#"{"type":"disabled"}"# });
                self.effort = given(effort).unwrap_or(self.effort);
            }
            "output_config" => each_field(value, name, |name, value| {
                match name {
                    "effort" => self.effort = value,
                    "format" => self.format = value,
                    _ => self.extras.change(&format!("output_config.{name}")),
                }
                Ok(())
            })?,
            _ => self.json.copy(name, &value),
        }
        Ok(())
    }

    fn tools(&mut self, config: Checked<'a>) -> Result<(), RequestError> {
        let [tools, choice] = config.pick(["tools", "toolChoice"]);
        Blocks::write("tools", tools, Place::Tools, self.json, self.extras)?;
        let Some(choice) = given(choice) else { return Ok(()) };
        let kinds = ["auto", "any", "tool"];
        let found = kinds.into_iter().zip(choice.pick(kinds)).find(|(_, value)| *value != "null");
        let (kind, value) = found.ok_or_else(|| RequestError::invalid("toolConfig.toolChoice", "it must have `auto`, `any` or `tool`"))?;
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
