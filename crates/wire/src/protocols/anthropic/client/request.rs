//! Reads a request, and rewrites it as a chat completion.

use std::borrow::Cow;

use bytes::BytesMut;
use serde::Deserialize;
use serde_json::value::RawValue;
use tidegate_json::{
    Json, JsonStr, Text,
    scan::{Checked, Kind},
};

use super::{content, tools};
use crate::model::{
    api::Api,
    at::At,
    call::{ReadLimits, Source, Translation, Untranslatable},
    context::Context,
    error::RequestError,
    reasoning::Effort,
};

/// Translates a request.
pub(crate) fn translate(source: &Source, limits: &ReadLimits) -> Result<Translation, RequestError> {
    write(source.given(), source.body.room_for_translation(), limits)
}

/// Translates a list of tools into the fields of the open chat request.
pub(crate) fn translate_tools(list: Checked<'_>, json: &mut Json<'_>) -> Result<(), RequestError> {
    tools::write(list, json, &mut Untranslatable::default())
}

/// Translates these top-level fields into `chat`.
pub(super) fn write<'a>(
    fields: impl Iterator<Item = (Cow<'a, str>, Kind, Checked<'a>)>,
    mut chat: BytesMut,
    limits: &ReadLimits,
) -> Result<Translation, RequestError> {
    let mut writer = Writer {
        json: Json::new(&mut chat),
        lost: Untranslatable::default(),
        system: None,
        messages: None,
        thinking: None,
        effort: None,
        session: None,
    };
    writer.json.open_object();
    for (name, _, value) in fields {
        writer.read_field(&name, value)?;
    }
    writer.write_thinking();
    writer.write_messages()?;
    writer.json.close_object();
    let Writer { lost, session, .. } = writer;
    let session = session.map(|session| session.decode().into_owned());
    let mut translation = Translation::read(Api::Messages, chat.freeze(), lost, Context::default(), limits)?;
    if let Some(session) = session {
        translation.set_session(&session);
    }
    Ok(translation)
}

struct Writer<'w, 'a> {
    json: Json<'w>,
    lost: Untranslatable,
    system: Option<Checked<'a>>,
    messages: Option<Checked<'a>>,
    thinking: Option<Thinking<'a>>,
    effort: Option<Text<'a>>,
    session: Option<JsonStr<'a>>,
}

#[derive(Deserialize)]
struct Thinking<'a> {
    #[serde(borrow, rename = "type")]
    kind: Text<'a>,
    #[serde(default)]
    budget_tokens: Option<u32>,
    #[serde(borrow, default)]
    display: Option<Text<'a>>,
}

#[derive(Deserialize)]
struct OutputConfig<'a> {
    #[serde(borrow, default)]
    effort: Option<Text<'a>>,
    #[serde(borrow, default)]
    format: Option<&'a RawValue>,
}

impl<'a> Writer<'_, 'a> {
    fn read_field(&mut self, name: &str, checked: Checked<'a>) -> Result<(), RequestError> {
        let value = checked.get();
        match name {
            "messages" => self.messages = Some(checked),
            "system" => self.system = Some(checked),
            "stop_sequences" => {
                let stops: Vec<&RawValue> = tidegate_json::from_str(value)
                    .map_err(|_| RequestError::invalid(name, "`stop_sequences` must be an array of strings"))?;
                if stops.len() > MOST_STOPS {
                    self.lost.need(name, "only Anthropic-compatible endpoints accept more than four stop sequences");
                } else if !stops.is_empty() {
                    self.json.copy("stop", value);
                }
            }
            "tools" => tools::write(checked, &mut self.json, &mut self.lost)?,
            "tool_choice" => tools::write_choice(value, &mut self.json, &mut self.lost)?,
            "metadata" => {
                #[derive(Deserialize)]
                struct Metadata<'a> {
                    #[serde(borrow, default)]
                    user_id: Option<JsonStr<'a>>,
                }
                let metadata: Metadata<'a> = tidegate_json::from_str(value)
                    .map_err(|_| RequestError::invalid(name, "`metadata` must be an object whose `user_id` is a string"))?;
                if let Some(user) = metadata.user_id {
                    self.json.literal_at("user", user);
                    self.session = Some(user);
                }
            }
            "thinking" => {
                let thinking = tidegate_json::from_str(value);
                let invalid = "`thinking` must be an object of type enabled with `budget_tokens`, adaptive, between_tools or disabled";
                self.thinking = Some(thinking.map_err(|_| RequestError::invalid(name, invalid))?);
            }
            "output_config" => {
                let config: OutputConfig<'a> = tidegate_json::from_str(value)
                    .map_err(|_| RequestError::invalid(name, "`output_config` must be an object; its `effort` is a string"))?;
                if let Some(effort) = config.effort {
                    if Effort::parse(&effort).is_none() {
                        return Err(RequestError::invalid("output_config.effort", "expected low, medium, high, xhigh or max"));
                    }
                    self.effort = Some(effort);
                }
                if let Some(format) = config.format.filter(|format| format.get() != "null") {
                    self.format("output_config.format", format.get())?;
                }
            }
            "output_format" => self.format(name, value)?,
            "service_tier" => self.json.string_at("service_tier", if value == "\"standard_only\"" { "default" } else { "auto" }),
            "max_tokens" if value == "0" => {
                self.lost.paid().warms_cache = true;
                self.lost.change("max_tokens", "one token is generated, because only Anthropic's API warms its cache without output");
                self.json.copy(name, "1");
            }
            "fallbacks" if value == "\"default\"" => self.lost.note("fallbacks"),
            "fallbacks" => {
                #[derive(Deserialize)]
                struct Fallback<'a> {
                    #[serde(borrow)]
                    model: JsonStr<'a>,
                }
                let models: Vec<Fallback<'_>> = tidegate_json::from_str(value)
                    .map_err(|_| RequestError::invalid(name, "`fallbacks` must be `default` or a list of objects with a `model`"))?;
                if has_own_settings(checked) {
                    self.lost.change("fallbacks", SAME_SETTINGS);
                }
                self.json.array_at("models");
                models.iter().for_each(|fallback| self.json.literal(fallback.model));
                self.json.close_array();
            }
            "context_management" => {
                if value.contains("compact") {
                    self.lost.paid().compacts = true;
                }
                self.lost.note("context_management");
            }
            "debug" => return Err(RequestError::invalid(name, "`debug` works with POST /v1/chat/completions only")),
            "speed" if value != "\"standard\"" => {
                self.lost.paid().speed = Some(word(value));
                self.lost.note("speed");
            }
            "speed" => {}
            "inference_geo" => {
                self.lost.paid().region = Some(word(value)).filter(|region| region != "global");
                self.lost.need(name, "only Anthropic's own API supports this field. For other providers, use `provider.data_region`")
            }
            THREAD => {
                let message = "this gateway keeps no message threads. Leave `thread` out, and send the whole conversation";
                return Err(RequestError::invalid(name, message));
            }
            "compaction" => {
                self.lost.paid().compacts = true;
                self.lost.need(name, "only Anthropic's own API compacts a conversation on request");
            }
            "resumption" if checked.pick(["token"])[0].text().is_some() => {
                self.lost.need(name, "only Anthropic's own API continues a turn from a token");
            }
            "billing_policy" if checked.pick(["bill_to"])[0].text().is_some_and(|payer| payer != "self") => {
                self.lost.need(name, "only Anthropic's own API bills a user profile");
            }
            "billing_policy" => {}
            _ if let Some(field) = OPTIONAL.into_iter().find(|field| *field == name) => self.lost.note(field),
            "container" => self.lost.need(name, "only Anthropic's own API has containers"),
            "mcp_servers" if value != "[]" => self.lost.need(name, "only Anthropic's own API connects to MCP servers by itself"),
            "mcp_servers" => {}
            _ => self.json.copy(name, value),
        }
        Ok(())
    }

    /// Writes the format that the response must have.
    fn format(&mut self, path: &str, value: &str) -> Result<(), RequestError> {
        #[derive(Deserialize)]
        struct Format<'a> {
            #[serde(borrow)]
            schema: &'a RawValue,
        }
        let format: Format<'_> = tidegate_json::from_str(value)
            .map_err(|_| RequestError::invalid(path, format!("`{path}` must be an object of type json_schema with a `schema`")))?;
        self.json.object_at("response_format");
        self.json.string_at("type", "json_schema");
        self.json.object_at("json_schema");
        self.json.string_at("name", "answer");
        self.json.key("schema");
        self.json.raw(format.schema.get());
        self.json.key("strict");
        self.json.boolean(true);
        self.json.close_object();
        self.json.close_object();
        Ok(())
    }

    /// Writes whether and how hard the model thinks. If the request does not mention thinking, the effort is about the length of the response.
    fn write_thinking(&mut self) {
        let json = &mut self.json;
        let Some(thinking) = &self.thinking else {
            if let Some(effort) = &self.effort {
                json.string_at("verbosity", effort);
            }
            return;
        };
        json.object_at("reasoning");
        match (&*thinking.kind, thinking.budget_tokens, &self.effort) {
            ("disabled" | "between_tools", ..) => {
                json.key("enabled");
                json.boolean(false);
            }
            (_, _, Some(effort)) => json.string_at("effort", effort),
            (_, Some(budget), None) => {
                json.key("max_tokens");
                json.integer(budget);
            }
            (_, None, None) => {
                json.key("enabled");
                json.boolean(true);
            }
        }
        if thinking.display.as_deref() == Some("omitted") {
            json.key("exclude");
            json.boolean(true);
        }
        json.close_object();
    }

    fn write_messages(&mut self) -> Result<(), RequestError> {
        let messages = self.messages.ok_or_else(|| RequestError::invalid("messages", "`messages` is required"))?;
        self.json.array_at("messages");
        if let Some(system) = self.system {
            content::write_system(system, &At::Top("system"), &mut self.json, &mut self.lost)?;
        }
        content::write(messages, &mut self.json, &mut self.lost)?;
        self.json.close_array();
        Ok(())
    }
}

/// Whether an entry of `fallbacks` has more than its model.
pub(super) fn has_own_settings(fallbacks: Checked<'_>) -> bool {
    let mut is_found = false;
    for entry in fallbacks.items() {
        let _ = entry.each_field(|name, _| is_found |= name != "model");
    }
    is_found
}

pub(super) const SAME_SETTINGS: &str = "a fallback gets the settings of the request, and not those of its entry";

/// The start of the string `json`, or of any other value. The provider checks it.
fn word(json: &str) -> String {
    JsonStr::of(json).map_or(json.into(), JsonStr::decode).chars().take(64).collect()
}

/// A thread lives in one account of one vendor, where no failover, guardrail or budget could follow it.
pub(super) const THREAD: &str = "thread";
/// Without these, other providers give the same response.
const OPTIONAL: [&str; 5] = ["resumption", "server_timeout_minutes", "diagnostics", "fallback_credit_token", "user_profile_id"];
/// Most stop sequences that chat completions accept.
const MOST_STOPS: usize = 4;
