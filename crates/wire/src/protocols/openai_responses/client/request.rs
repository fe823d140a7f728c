//! Reads a request, and rewrites it as a chat completion.

use std::borrow::Cow;

use bytes::BytesMut;
use serde::Deserialize;
use serde_json::value::RawValue;
use tidegate_json::{
    Json, JsonStr, Text,
    scan::{Checked, Kind},
};

use super::{
    Context, input,
    settings::Settings,
    tools::{self, Offered},
};
use crate::model::{
    api::Api,
    call::{ReadLimits, Source, Translation, Untranslatable},
    error::RequestError,
};

/// Translates a request.
pub(crate) fn translate(source: &Source, limits: &ReadLimits) -> Result<Translation, RequestError> {
    write(source.given(), source.body.room_for_translation(), limits)
}

/// Translates a list of tools into the fields of the open chat request.
pub(crate) fn translate_tools(list: Checked<'_>, json: &mut Json<'_>) -> Result<(), RequestError> {
    tools::write(&[("tools".to_owned(), list)], json, &mut Untranslatable::default()).map(drop)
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
        context: Context::default(),
        settings: Settings::default(),
        input: None,
        instructions: None,
        tools: Vec::new(),
    };
    writer.json.open_object();
    for (name, kind, value) in fields {
        writer.read_field(&name, kind, value)?;
    }
    writer.write_messages()?;
    writer.write_tools()?;
    writer.json.close_object();
    writer.settings.write(&mut writer.context.repeated);
    let Writer { lost, context, .. } = writer;
    Translation::read(Api::Responses, chat.freeze(), lost, context, limits)
}

struct Writer<'w, 'a> {
    json: Json<'w>,
    lost: Untranslatable,
    context: Context,
    settings: Settings<'a>,
    input: Option<Checked<'a>>,
    instructions: Option<&'a str>,
    /// Lists of tools, each with its path in the request.
    tools: Vec<(String, Checked<'a>)>,
}

impl<'a> Writer<'_, 'a> {
    fn read_field(&mut self, name: &str, kind: Kind, checked: Checked<'a>) -> Result<(), RequestError> {
        let value = checked.get();
        self.settings.note(name, checked);
        match name {
            "input" => self.input = Some(checked),
            "instructions" => self.instructions = Some(value),
            "max_output_tokens" => {
                if kind != Kind::Number {
                    return Err(RequestError::invalid(name, "`max_output_tokens` must be a whole number of at least 1"));
                }
                self.json.key("max_completion_tokens");
                self.json.raw(value);
            }
            "text" => self.text(value)?,
            "tools" => self.tools.push((name.to_owned(), checked)),
            "tool_choice" => tools::write_choice(value, &mut self.json, &mut self.lost)?,
            "include" => {
                if value.contains("\"message.output_text.logprobs\"") {
                    self.json.key("logprobs");
                    self.json.boolean(true);
                }
            }
            "background" if value == "true" => return Err(stateless(name)),
            "previous_response_id" | "conversation" | "prompt" => return Err(stateless(name)),
            "truncation" if value != "\"disabled\"" => self.lost.note("truncation"),
            "context_management" => self.lost.note("context_management"),
            "storage_routing" => self.lost.need(name, "only OpenAI's own API routes data to your storage"),
            "access_programs" => self.lost.note("access_programs"),
            "background_options" => self.lost.note("background_options"),
            "image" => self.lost.note("image"),
            "debug" => return Err(RequestError::invalid(name, "`debug` works with POST /v1/chat/completions only")),
            // These fields ask for what happens anyway, or do not change the response. `store: true` is reported when the request is encoded.
            "store" | "background" | "truncation" | "stream_options" | "client_metadata" => {}
            _ => {
                if let Some((_, instead)) = OF_CHAT.iter().find(|(other, _)| *other == name) {
                    let message = format!("`{name}` belongs to POST /v1/chat/completions; in this API it is `{instead}`");
                    return Err(RequestError::invalid(name, message));
                }
                self.json.copy(name, value);
            }
        }
        Ok(())
    }

    fn text(&mut self, value: &str) -> Result<(), RequestError> {
        #[derive(Deserialize)]
        struct Options<'a> {
            #[serde(borrow, default)]
            format: Option<Format<'a>>,
            #[serde(borrow, default)]
            verbosity: Option<&'a RawValue>,
        }
        #[derive(Deserialize)]
        struct Format<'a> {
            #[serde(borrow, rename = "type")]
            kind: Text<'a>,
            #[serde(borrow, default)]
            name: Option<JsonStr<'a>>,
            #[serde(borrow, default)]
            description: Option<JsonStr<'a>>,
            #[serde(borrow, default)]
            schema: Option<&'a RawValue>,
            #[serde(default)]
            strict: Option<bool>,
        }

        let invalid =
            |_| RequestError::invalid("text", "`text` must be an object; its `format` has a `type`, and with json_schema a `schema`");
        let options: Options<'_> = tidegate_json::from_str(value).map_err(invalid)?;
        let json = &mut self.json;
        if let Some(verbosity) = options.verbosity.filter(|verbosity| verbosity.get() != "null") {
            json.copy("verbosity", verbosity.get());
        }
        let Some(format) = options.format.filter(|format| &*format.kind != "text") else { return Ok(()) };
        json.object_at("response_format");
        json.string_at("type", &format.kind);
        if &*format.kind == "json_schema" {
            let schema = format.schema.ok_or_else(|| RequestError::invalid("text.format.schema", "is required with type json_schema"))?;
            json.object_at("json_schema");
            for (name, value) in [("name", format.name), ("description", format.description)] {
                if let Some(value) = value {
                    json.literal_at(name, value);
                }
            }
            json.key("schema");
            json.raw(schema.get());
            if let Some(strict) = format.strict {
                json.key("strict");
                json.boolean(strict);
            }
            json.close_object();
        }
        json.close_object();
        Ok(())
    }

    fn write_messages(&mut self) -> Result<(), RequestError> {
        let input = self.input.ok_or_else(|| RequestError::invalid("input", "`input` is required: a text, or a list of items"))?;
        self.json.array_at("messages");
        if let Some(instructions) = self.instructions {
            let Some(text) = JsonStr::of(instructions) else {
                return Err(RequestError::invalid("instructions", "`instructions` must be a string"));
            };
            self.json.open_object();
            self.json.string_at("role", "system");
            self.json.literal_at("content", text);
            self.json.close_object();
        }
        let tools = input::write(input, &mut self.json, &mut self.lost)?;
        self.tools.extend(tools);
        self.json.close_array();
        Ok(())
    }

    fn write_tools(&mut self) -> Result<(), RequestError> {
        if !self.tools.is_empty() {
            let Offered { namespaced, custom } = tools::write(&self.tools, &mut self.json, &mut self.lost)?;
            self.context.namespaced = namespaced;
            self.context.custom = custom;
        }
        Ok(())
    }
}

/// The error for fields that need stored data from earlier requests.
fn stateless(name: &str) -> RequestError {
    let way_out = match name {
        "background" => "Leave it out, and use streaming for long responses",
        "prompt" => "Send the text of the prompt in `instructions`",
        _ => "Send the whole conversation in `input` instead, with the output items of earlier responses unchanged",
    };
    let setting = if matches!(name, "previous_response_id" | "background") { " for this API key (`rules.store_responses`)" } else { "" };
    RequestError::invalid(name, format!("`{name}` cannot be used: this gateway does not store responses{setting}. {way_out}."))
}

/// Fields of chat completions that this API calls by another name.
const OF_CHAT: [(&str, &str); 7] = [
    ("messages", "input"),
    ("max_tokens", "max_output_tokens"),
    ("max_completion_tokens", "max_output_tokens"),
    ("response_format", "text.format"),
    ("reasoning_effort", "reasoning.effort"),
    ("verbosity", "text.verbosity"),
    ("web_search_options", "a tool of type web_search"),
];
