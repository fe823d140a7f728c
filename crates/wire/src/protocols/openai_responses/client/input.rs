//! Reads the items of `input`, and writes them as the messages of a chat completion.
//!
//! In this API, reasoning, text and tool calls are separate items; in a chat completion they are one message of the assistant. So all items
//! of the assistant that follow one another are joined, until somebody else speaks.

use serde::Deserialize;
use serde_json::value::RawValue;
use tidegate_json::{Json, JsonStr, Text, scan::Checked};

use super::{
    compaction::TRIGGER,
    tools::{flat_name, named},
};
use crate::model::canonical::DataUrl;
use crate::{
    model::{at::At, call::Untranslatable, custom, error::RequestError, seal, turn_order::TurnOrder, unknown::Typed},
    protocols::openai_responses::provider::REASONING_FORMAT,
};

/// Writes the messages into the array that is open in `json`. Returns the lists of tools among the items, each with its path.
pub(super) fn write<'a>(
    raw: Checked<'a>,
    json: &mut Json<'_>,
    lost: &mut Untranslatable,
) -> Result<Vec<(String, Checked<'a>)>, RequestError> {
    if let Some(text) = JsonStr::of(&raw) {
        json.open_object();
        json.string_at("role", "user");
        json.literal_at("content", text);
        json.close_object();
        return Ok(Vec::new());
    }
    let mut items = raw.elements().map_err(|_| RequestError::invalid("input", "`input` must be a text or a list of items"))?.peekable();
    if items.peek().is_none() {
        return Err(RequestError::invalid("input", "`input` must not be empty"));
    }
    let mut messages = Messages { input: raw, json, lost, turn: Turn::default(), tools: Vec::new(), open_calls: 0, held: Vec::new() };
    for (index, item) in items.enumerate() {
        // An item of another type may use the name of a known field for another kind of value.
        let of_other_type = || Some(Item { kind: Some(other_type(item, &KNOWN_ITEMS)?), ..Item::default() });
        let item: Item<'_> = item.read().ok().or_else(of_other_type).ok_or_else(|| {
            RequestError::invalid(format!("input[{index}]"), "an item must be an object whose fields are valid for its `type`")
        })?;
        messages.in_order(index, item)?;
    }
    messages.write_held()?;
    messages.end_turn();
    Ok(messages.tools)
}

/// An item of any type. The fields that differ between types are read only when the type is known.
#[derive(Default, Deserialize)]
struct Item<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Option<Text<'a>>,
    #[serde(borrow, default)]
    role: Option<Text<'a>>,
    #[serde(borrow, default)]
    content: Option<&'a RawValue>,
    #[serde(borrow, default)]
    id: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    call_id: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    name: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    namespace: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    arguments: Option<&'a RawValue>,
    #[serde(borrow, default)]
    input: Option<&'a RawValue>,
    #[serde(borrow, default)]
    output: Option<&'a RawValue>,
    #[serde(borrow, default)]
    summary: Option<&'a RawValue>,
    #[serde(borrow, default)]
    encrypted_content: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    tools: Option<&'a RawValue>,
    #[serde(borrow, default)]
    author: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    result: Option<&'a RawValue>,
}

/// A part of a message, of a result or of a reasoning block.
#[derive(Default, Deserialize)]
struct Part<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Option<Text<'a>>,
    #[serde(borrow, default)]
    text: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    refusal: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    image_url: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    detail: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    file_id: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    file_data: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    file_url: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    filename: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    input_audio: Option<&'a RawValue>,
    #[serde(borrow, default)]
    audio_url: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    encrypted_content: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    cache_control: Option<&'a RawValue>,
}

/// What the assistant has said since somebody else last spoke.
#[derive(Default)]
struct Turn<'a> {
    reasoning_blocks: Vec<Reasoning<'a>>,
    parts: Vec<Part<'a>>,
    calls: Vec<Call<'a>>,
    /// In base64.
    images: Vec<JsonStr<'a>>,
    /// Counts sealed reasoning blocks, and `parts`.
    order: TurnOrder,
    has_begun: bool,
}

struct Reasoning<'a> {
    text: Vec<JsonStr<'a>>,
    seal: Option<JsonStr<'a>>,
    id: Option<JsonStr<'a>>,
}

struct Call<'a> {
    id: JsonStr<'a>,
    name: JsonStr<'a>,
    namespace: Option<JsonStr<'a>>,
    arguments: Arguments<'a>,
}

enum Arguments<'a> {
    /// The arguments as the API writes them: JSON within a string.
    Text(&'a str),
    /// The text for a custom tool.
    Input(&'a str),
}

struct Messages<'w, 'b, 'a> {
    input: Checked<'a>,
    json: &'w mut Json<'b>,
    lost: &'w mut Untranslatable,
    turn: Turn<'a>,
    tools: Vec<(String, Checked<'a>)>,
    /// The number of calls that wait for their outputs.
    open_calls: usize,
    /// The messages since, with their indices.
    held: Vec<(usize, Item<'a>)>,
}

impl<'a> Messages<'_, '_, 'a> {
    /// This API allows messages between a call and its output, and no other does. They are written after the outputs.
    fn in_order(&mut self, index: usize, item: Item<'a>) -> Result<(), RequestError> {
        match item.kind.as_deref().unwrap_or("message") {
            "function_call" | "custom_tool_call" => {
                // A new turn begins, so the earlier calls get no outputs.
                if !self.turn.has_begun {
                    self.write_held()?;
                }
                self.open_calls += 1;
            }
            "function_call_output" | "custom_tool_call_output" => self.open_calls = self.open_calls.saturating_sub(1),
            "message" | "agent_message" if self.open_calls > 0 && self.held.len() < MAX_HELD => {
                let continues_turn = self.turn.has_begun && self.held.is_empty() && item.role.as_deref() == Some("assistant");
                if !continues_turn {
                    self.held.push((index, item));
                    return Ok(());
                }
            }
            "message" | "agent_message" | "reasoning" if !self.held.is_empty() => self.write_held()?,
            _ => {}
        }
        self.item(index, item)?;
        if self.open_calls == 0 { self.write_held() } else { Ok(()) }
    }

    fn write_held(&mut self) -> Result<(), RequestError> {
        self.open_calls = 0;
        std::mem::take(&mut self.held).into_iter().try_for_each(|(index, item)| self.item(index, item))
    }

    fn item(&mut self, index: usize, item: Item<'a>) -> Result<(), RequestError> {
        let place = At::Element(&At::Top("input"), index);
        let required =
            |name: &str| RequestError::invalid(format!("input[{index}].{name}"), format!("`{name}` is required in an item of this type"));
        match item.kind.as_deref().unwrap_or("message") {
            "message" => {
                let role = item.role.as_deref().ok_or_else(|| required("role"))?;
                let content = item.content.ok_or_else(|| required("content"))?;
                self.message(&place, role, content)?;
            }
            kind @ ("function_call" | "custom_tool_call") => {
                let arguments = if kind == "function_call" {
                    Arguments::Text(item.arguments.map_or("\"{}\"", RawValue::get))
                } else {
                    self.lost.for_openai = true;
                    Arguments::Input(item.input.map_or("\"\"", RawValue::get))
                };
                let call = Call {
                    id: item.call_id.ok_or_else(|| required("call_id"))?,
                    name: item.name.ok_or_else(|| required("name"))?,
                    namespace: named(item.namespace),
                    arguments,
                };
                self.turn.calls.push(call);
                self.turn.order.call();
                self.turn.has_begun = true;
            }
            "function_call_output" | "custom_tool_call_output" => {
                let Some(id) = item.call_id else {
                    self.lost.need(format!("input[{index}].call_id"), "only the Responses API accepts a tool's output without `call_id`");
                    return Ok(());
                };
                let output = item.output.ok_or_else(|| required("output"))?;
                self.end_turn();
                self.json.open_object();
                self.json.string_at("role", "tool");
                self.json.literal_at("tool_call_id", id);
                self.content(output, &At::JsonField(&place, "output"))?;
                self.json.close_object();
            }
            "reasoning" => {
                let parts = |raw: Option<&'a RawValue>| raw.and_then(|raw| self.input.part(raw).read::<Vec<Part<'a>>>().ok());
                let text = parts(item.summary).into_iter().chain(parts(item.content)).flatten().filter_map(|part| part.text).collect();
                let seal = item.encrypted_content.filter(|seal| !seal.is_empty());
                if seal.is_some() {
                    self.turn.order.reasoning();
                }
                self.turn.reasoning_blocks.push(Reasoning { text, seal, id: item.id });
                self.turn.has_begun = true;
            }
            // The tools of an agent may change in the middle of a conversation. Those at the end are offered.
            "additional_tools" => {
                self.lost.for_openai = true;
                self.tools.extend(item.tools.map(|tools| (format!("input[{index}].tools"), self.input.part(tools))));
            }
            // A message from another agent to this one.
            "agent_message" => {
                let content = item.content.ok_or_else(|| required("content"))?;
                let path = At::JsonField(&place, "content");
                self.end_turn();
                self.json.open_object();
                self.json.string_at("role", "user");
                self.json.array_at("content");
                if let Some(author) = item.author {
                    self.json.open_object();
                    self.json.string_at("type", "text");
                    self.json.string_at("text", &format!("{FROM_AGENT}{}:", author.decode()));
                    self.json.close_object();
                }
                for (at, part) in parts(self.input.part(content), &path)?.iter().enumerate() {
                    self.part(part, &At::Element(&path, at))?;
                }
                self.json.close_array();
                self.json.close_object();
            }
            "item_reference" => {
                let message = "this gateway does not store items for this API key (`rules.store_responses`). Send the item itself, as \
                    SDKs do with `store: false`";
                return Err(RequestError::invalid(format!("input[{index}]"), message));
            }
            "compaction" | "compaction_summary" => {
                self.lost.need(format!("input[{index}]"), "only OpenAI can read a conversation that it has compacted");
            }
            TRIGGER => self.lost.need(format!("input[{index}]"), "only OpenAI compacts a conversation by itself"),
            // The text after them says what was found.
            kind if VENDORS_STEPS.contains(&kind) => self.lost.note("input"),
            // An image of another vendor has an ID of the gateway, `ig_GENERATION_INDEX`. A stored conversation must be able to go on after it.
            "image_generation_call" if item.id.is_some_and(|id| id.inner().matches('_').count() == 2) => {
                self.turn.has_begun = true;
                self.turn.images.push(item.result.and_then(JsonStr::from_raw).ok_or_else(|| required("result"))?);
            }
            kind => {
                let message = format!("only Responses API endpoints accept an item of the type `{kind:.64}`");
                self.lost.need(format!("input[{index}]"), &message);
            }
        }
        Ok(())
    }

    fn message(&mut self, place: &At<'_>, role: &str, content: &'a RawValue) -> Result<(), RequestError> {
        let path = At::JsonField(place, "content");
        if role == "assistant" {
            self.turn.has_begun = true;
            let before = self.turn.parts.len();
            match JsonStr::from_raw(content) {
                Some(text) => self.turn.parts.push(Part { text: Some(text), ..Part::default() }),
                None => {
                    let parts = parts(self.input.part(content), &path)?;
                    if let Some(at) = parts.iter().position(|part| part.text.is_none() && part.refusal.is_none()) {
                        let message = "only Responses API endpoints accept non-text parts in an assistant message";
                        self.lost.need(At::Element(&path, at).to_string(), message);
                    }
                    self.turn.parts.extend(parts);
                }
            }
            self.turn.order.text(self.turn.parts.len() - before);
            return Ok(());
        }
        if !matches!(role, "user" | "system" | "developer") {
            let message = "`role` must be one of user, assistant, system, developer";
            return Err(RequestError::invalid(format!("{place}.role"), message));
        }
        self.end_turn();
        self.json.open_object();
        self.json.string_at("role", role);
        self.content(content, &path)?;
        self.json.close_object();
        Ok(())
    }

    /// Writes the `content` of a message or of a result.
    fn content(&mut self, raw: &'a RawValue, path: &At<'_>) -> Result<(), RequestError> {
        if let Some(text) = JsonStr::from_raw(raw) {
            self.json.literal_at("content", text);
            return Ok(());
        }
        self.json.array_at("content");
        for (at, part) in parts(self.input.part(raw), path)?.iter().enumerate() {
            self.part(part, &At::Element(path, at))?;
        }
        self.json.close_array();
        Ok(())
    }

    fn part(&mut self, part: &Part<'_>, path: &At<'_>) -> Result<(), RequestError> {
        let json = &mut *self.json;
        match (part.kind.as_deref(), part) {
            (_, Part { text: Some(text), .. }) => {
                json.open_object();
                json.string_at("type", "text");
                json.literal_at("text", *text);
            }
            (_, Part { image_url: Some(url), .. }) => {
                json.open_object();
                json.string_at("type", "image_url");
                json.object_at("image_url");
                json.literal_at("url", *url);
                if let Some(detail) = part.detail {
                    json.literal_at("detail", detail);
                }
                json.close_object();
            }
            // Codex takes any task for a subagent to be encrypted. OpenAI's ciphertext is a Fernet token.
            (_, Part { encrypted_content: Some(text), .. }) if !text.inner().starts_with("gAAA") => {
                json.open_object();
                json.string_at("type", "text");
                json.literal_at("text", *text);
            }
            (Some("encrypted_content"), _) => {
                self.lost.need(path.to_string(), "only OpenAI can read a part that it has encrypted");
                return Ok(());
            }
            (Some("input_image"), Part { file_id: Some(_), .. }) => {
                self.lost.need(path.to_string(), "only OpenAI can read an image that is stored there; send it as a data URL or by URL");
                return Ok(());
            }
            (Some("input_file"), _) if part.file_id.or(part.file_data).or(part.file_url).is_some() => {
                json.open_object();
                json.string_at("type", "file");
                json.object_at("file");
                for (name, value) in
                    [("filename", part.filename), ("file_id", part.file_id), ("file_data", part.file_data.or(part.file_url))]
                {
                    if let Some(value) = value {
                        json.literal_at(name, value);
                    }
                }
                json.close_object();
            }
            (Some("input_audio"), Part { input_audio: Some(audio), .. }) => {
                json.open_object();
                json.string_at("type", "input_audio");
                json.copy("input_audio", audio.get());
            }
            (Some("input_audio"), Part { audio_url: Some(url), .. }) if let Some((format, data)) = audio_file(url.inner()) => {
                json.open_object();
                json.string_at("type", "input_audio");
                json.object_at("input_audio");
                json.inner_at("data", data.as_bytes());
                json.string_at("format", format);
                json.close_object();
            }
            (Some(kind), _) if let Some((_, in_chat)) = MEDIA_PARTS.iter().find(|(media, _)| *media == kind) => {
                self.lost.need(path.to_string(), &format!("only Responses API endpoints accept this form of `{kind}`"));
                // It is never sent. Routing, limits and prices count the medium by it.
                json.open_object();
                json.string_at("type", in_chat);
            }
            (Some(kind), _) if !TEXT_PARTS.contains(&kind) => {
                self.lost.need(path.to_string(), "only Responses API endpoints accept a part of this type");
                return Ok(());
            }
            _ => return Err(RequestError::invalid(path.to_string(), "a part needs a `type`, and a part of text its `text`")),
        }
        if let Some(mark) = part.cache_control.filter(|mark| mark.get() != "null") {
            json.copy("cache_control", mark.get());
        }
        json.close_object();
        Ok(())
    }

    /// Writes everything that the assistant has said in this turn as one message.
    fn end_turn(&mut self) {
        let turn = std::mem::take(&mut self.turn);
        if !turn.has_begun {
            return;
        }
        let json = &mut *self.json;
        json.open_object();
        json.string_at("role", "assistant");
        match turn.parts.as_slice() {
            [] if turn.calls.is_empty() => json.string_at("content", ""),
            [] => {
                json.key("content");
                json.null();
            }
            [Part { text: Some(text), .. }] => json.literal_at("content", *text),
            parts => {
                json.array_at("content");
                for part in parts {
                    // Few providers know a part of the type `refusal`. The request is not sent with any other part.
                    let Some(text) = part.text.or(part.refusal) else { continue };
                    json.open_object();
                    json.string_at("type", "text");
                    json.literal_at("text", text);
                    json.close_object();
                }
                json.close_array();
            }
        }
        if !turn.reasoning_blocks.is_empty() {
            json.array_at("reasoning_details");
            turn.reasoning_blocks.iter().enumerate().for_each(|(index, reasoning)| reasoning.write(index, json));
            let lengths = turn.parts.iter().map(|part| part.text.or(part.refusal).map_or(0, |text| text.decode().chars().count()));
            turn.order.write_entry_by_parts(lengths, turn.reasoning_blocks.len(), json);
            json.close_array();
        }
        if !turn.images.is_empty() {
            json.array_at("images");
            for data in turn.images.iter().map(|image| image.inner()) {
                let media_type = DataUrl::image_type(data).unwrap_or("image/png");
                json.raw(&format!(r#"{{"type":"image_url","image_url":{{"url":"data:{media_type};base64,{data}"}}}}"#));
            }
            json.close_array();
        }
        if !turn.calls.is_empty() {
            json.array_at("tool_calls");
            turn.calls.iter().for_each(|call| call.write(json));
            json.close_array();
        }
        json.close_object();
    }
}

impl Reasoning<'_> {
    fn write(&self, index: usize, json: &mut Json<'_>) {
        let Some(seal) = self.seal else {
            if !self.text.is_empty() {
                seal::unsealed(&self.text, index, json);
            }
            return;
        };
        if seal::give_back(seal, &self.text, index, json) {
            return;
        }
        if !self.text.is_empty() {
            seal::summary(&self.text, REASONING_FORMAT, index, json);
        }
        json.open_object();
        json.string_at("type", "reasoning.encrypted");
        json.literal_at("data", seal);
        if let Some(id) = self.id {
            json.literal_at("id", id);
        }
        seal::end(REASONING_FORMAT, index, json);
    }
}

impl Call<'_> {
    fn write(&self, json: &mut Json<'_>) {
        json.open_object();
        json.literal_at("id", self.id);
        json.string_at("type", "function");
        json.object_at("function");
        match self.namespace {
            Some(namespace) => json.string_at("name", &flat_name(&namespace.decode(), &self.name.decode())),
            None => json.literal_at("name", self.name),
        }
        json.key("arguments");
        match self.arguments {
            Arguments::Text(text) => json.raw(text),
            Arguments::Input(input) => json.string(&custom::arguments(input)),
        }
        json.close_object();
        json.close_object();
    }
}

fn parts<'a>(raw: Checked<'a>, path: &At<'_>) -> Result<Vec<Part<'a>>, RequestError> {
    let read =
        |part: Checked<'a>| part.read().ok().or_else(|| Some(Part { kind: Some(other_type(part, &TEXT_PARTS)?), ..Part::default() }));
    let parts = raw.read().ok().or_else(|| raw.list(read));
    parts.ok_or_else(|| path.invalid("must be a text or a list of parts"))
}

/// The format and the base64 data of a data URL, if chat completions have a name for its media type. Raw PCM has none.
fn audio_file(url: &str) -> Option<(&'static str, &str)> {
    let DataUrl { media_type, data } = DataUrl::parse(url)?.ok()?;
    let format = match media_type.strip_prefix("audio")?.trim_start_matches(['\\', '/']) {
        "wav" | "x-wav" | "wave" => "wav",
        "mpeg" | "mp3" => "mp3",
        "mp4" | "m4a" | "x-m4a" => "m4a",
        "ogg" => "ogg",
        "webm" => "webm",
        _ => return None,
    };
    Some((format, data))
}

/// The type of an object, unless it is one of the `known`.
fn other_type<'a>(object: Checked<'a>, known: &[&str]) -> Option<Text<'a>> {
    Some(object.read::<Typed<'a>>().ok()?.kind).filter(|kind| !known.contains(&&**kind))
}

/// After so many messages, a call is taken to have no output.
const MAX_HELD: usize = 16;
/// The types of items that are translated.
const KNOWN_ITEMS: [&str; 8] = [
    "message",
    "function_call",
    "custom_tool_call",
    "function_call_output",
    "custom_tool_call_output",
    "reasoning",
    "additional_tools",
    "agent_message",
];
/// The steps of tools that the vendor has run itself.
const VENDORS_STEPS: [&str; 5] = ["web_search_call", "file_search_call", "code_interpreter_call", "mcp_list_tools", "mcp_call"];
/// The gateway reads these itself, so their form is checked.
const TEXT_PARTS: [&str; 4] = ["input_text", "output_text", "text", "refusal"];
/// The types of media, each with its type in chat completions.
const MEDIA_PARTS: [(&str, &str); 3] = [("input_image", "image_url"), ("input_file", "file"), ("input_audio", "input_audio")];

/// Begins a message from another agent. Its name follows.
pub(super) const FROM_AGENT: &str = "Message from the agent ";
