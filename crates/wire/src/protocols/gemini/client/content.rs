//! Reads the contents with their parts, and writes them as the messages of a chat completion.
//!
//! Clients keep a streamed response as one content for each chunk, so contents of the model that follow one another are joined into one message.
//! Calls may come without ids; a result then belongs to a call by its name and order.

use smallvec::SmallVec;
use tidegate_json::{Json, JsonStr, scan::Checked};

use super::{
    History,
    calls::{self, Call, OpenCalls},
    media,
    object::{elements, fields, string},
    signature,
};
use crate::{
    model::{at::At, call::Untranslatable, error::RequestError, seal, turn_order::TurnOrder},
    protocols::gemini::provider::{FOREIGN_CALL, REASONING_FORMAT},
};

/// One part of a content.
#[derive(Default)]
struct Part<'a> {
    /// Its position in the content.
    index: usize,
    text: Option<JsonStr<'a>>,
    thought: bool,
    signature: Option<JsonStr<'a>>,
    data: Data<'a>,
}

impl Part<'_> {
    fn is_empty(&self) -> bool {
        self.text.is_none() && self.signature.is_none() && matches!(self.data, Data::Nothing)
    }
}

/// What a part holds instead of text.
#[derive(Default)]
enum Data<'a> {
    #[default]
    Nothing,
    Call(Checked<'a>),
    Response(Checked<'a>),
    Inline(Checked<'a>),
    File(Checked<'a>),
}

/// What the model has said since the user's last message.
#[derive(Default)]
struct Turn<'a> {
    has_begun: bool,
    text: Vec<JsonStr<'a>>,
    reasoning_blocks: Vec<Reasoning<'a>>,
    /// Reasoning for which a signature may still follow.
    thinking: Vec<JsonStr<'a>>,
    calls: Vec<Call<'a>>,
    /// Counts the entries of `text`, and the signatures of reasoning parts. Those of other parts are not in their original places.
    order: TurnOrder,
}

struct Reasoning<'a> {
    text: Vec<JsonStr<'a>>,
    signature: Option<JsonStr<'a>>,
    /// The call that the signature came with.
    call: Option<String>,
}

/// Writes the messages into the array that is open in `json`.
pub(super) fn write(
    raw: Checked<'_>,
    max_messages: usize,
    json: &mut Json<'_>,
    lost: &mut Untranslatable,
) -> Result<History, RequestError> {
    let top = At::Top("contents");
    let mut contents = elements(raw, &top)?.peekable();
    if contents.peek().is_none() {
        return Err(top.invalid("must not be empty"));
    }
    let mut messages = Messages { json, lost, turn: Turn::default(), calls: OpenCalls::default(), history: History::default() };
    let mut of_user = 0;
    for (index, content) in contents.enumerate() {
        messages.content(content, index, &At::Element(&top, index))?;
        // Each is at least one message, of 10 times the size of `{}`. So the limit cannot wait until all are written.
        of_user += usize::from(!messages.turn.has_begun);
        if of_user > max_messages {
            return Err(super::request::in_own_words(RequestError::invalid("messages", format!("more than {max_messages} messages"))));
        }
    }
    messages.end_turn();
    Ok(messages.history)
}

/// Writes the system message, if it has any text.
pub(super) fn write_system(raw: Checked<'_>, json: &mut Json<'_>, lost: &mut Untranslatable) -> Result<(), RequestError> {
    let top = At::Top("systemInstruction");
    let mut texts = Vec::new();
    for (name, parts) in fields(raw, &top)?.iter().filter(|(name, _)| name == "parts") {
        let at = At::JsonField(&top, name);
        for (index, part) in elements(*parts, &at)?.enumerate() {
            let part = read_part(part, &At::Element(&at, index), lost)?;
            if matches!(part.data, Data::Nothing) {
                texts.extend(part.text);
            } else {
                lost.need(At::Element(&at, index).to_string(), "only Gemini API endpoints accept non-text parts in the system instruction");
            }
        }
    }
    if texts.is_empty() {
        return Ok(());
    }
    json.open_object();
    json.string_at("role", "system");
    write_texts(&texts, json);
    json.close_object();
    Ok(())
}

struct Messages<'w, 'b, 'a> {
    json: &'w mut Json<'b>,
    lost: &'w mut Untranslatable,
    turn: Turn<'a>,
    /// The calls of the latest turn that had any.
    calls: OpenCalls<'a>,
    history: History,
}

impl<'a> Messages<'_, '_, 'a> {
    fn content(&mut self, raw: Checked<'a>, index: usize, at: &At<'_>) -> Result<(), RequestError> {
        let mut of_model = false;
        let mut parts = SmallVec::<Part<'a>, 2>::new();
        for (name, value) in fields(raw, at)? {
            let at = At::JsonField(at, &name);
            match &*name {
                "role" => {
                    of_model = match &*string(value, &at)?.decode() {
                        "model" => true,
                        // Older clients send results with the role `function`.
                        "user" | "function" | "" => false,
                        _ => return Err(at.invalid("must be `user` or `model`")),
                    }
                }
                "parts" => {
                    for (index, part) in elements(value, &at)?.enumerate() {
                        let part = Part { index, ..read_part(part, &At::Element(&at, index), self.lost)? };
                        // Empty parts in a row mean what one means.
                        if !(part.is_empty() && parts.last().is_some_and(Part::is_empty)) {
                            parts.push(part);
                        }
                    }
                }
                _ => self.lost.note("contents"),
            }
        }
        self.history.has_foreign_seal |= parts.iter().filter_map(|part| part.signature).any(|seal| signature::is_marked(seal.inner()));
        if let Some(first) = parts.iter().find(|part| matches!(part.data, Data::Call(_))) {
            self.history.has_call = true;
            self.history.has_unsigned_call |= first.signature.is_none();
        }
        let at = At::JsonField(at, "parts");
        if of_model { self.model(&parts, index, &at) } else { self.user(&parts, &at) }
    }

    /// Results of calls become messages of their own, which must follow the calls directly; everything else that the user says comes after them.
    fn user(&mut self, parts: &[Part<'a>], at: &At<'_>) -> Result<(), RequestError> {
        self.end_turn();
        let is_result = |part: &Part<'_>| matches!(part.data, Data::Response(_));
        for part in parts {
            if let Data::Response(response) = part.data {
                self.result(response, &At::JsonField(&At::Element(at, part.index), "functionResponse"))?;
            }
        }
        if parts.iter().all(is_result) && !parts.is_empty() {
            return Ok(());
        }
        self.json.open_object();
        self.json.string_at("role", "user");
        match parts {
            [Part { text: Some(text), data: Data::Nothing, .. }] => self.json.literal_at("content", *text),
            _ => {
                self.json.array_at("content");
                for part in parts.iter().filter(|part| !is_result(part)) {
                    let at = At::Element(at, part.index);
                    match part.data {
                        Data::Nothing => part.text.into_iter().for_each(|text| media::write_text(text, self.json)),
                        Data::Inline(data) => media::write_inline(data, &At::JsonField(&at, "inlineData"), self.json, self.lost),
                        Data::File(data) => media::write_file(data, &At::JsonField(&at, "fileData"), self.json, self.lost),
                        Data::Call(_) => {
                            return Err(At::JsonField(&at, "functionCall").invalid("belongs to a content with the role `model`"));
                        }
                        Data::Response(_) => {}
                    }
                }
                self.json.close_array();
            }
        }
        self.json.close_object();
        Ok(())
    }

    fn result(&mut self, raw: Checked<'a>, at: &At<'_>) -> Result<(), RequestError> {
        let calls::Response { id, name, output, parts } = calls::read_response(raw, at, self.lost)?;
        let call = self
            .calls
            .match_result(id, name)
            .ok_or_else(|| at.invalid("matches no `functionCall` of the preceding model turn, by `id` or by `name`"))?;
        self.json.open_object();
        self.json.string_at("role", "tool");
        self.json.string_at("tool_call_id", &call.id);
        match parts {
            None => {
                self.json.key("content");
                output.write(self.json);
            }
            Some(parts) => {
                self.json.array_at("content");
                self.json.open_object();
                self.json.string_at("type", "text");
                self.json.key("text");
                output.write(self.json);
                self.json.close_object();
                let at = At::JsonField(at, "parts");
                for (index, part) in elements(parts, &at)?.enumerate() {
                    let at = At::Element(&at, index);
                    match read_part(part, &at, self.lost)?.data {
                        Data::Inline(data) => media::write_inline(data, &At::JsonField(&at, "inlineData"), self.json, self.lost),
                        Data::File(data) => media::write_file(data, &At::JsonField(&at, "fileData"), self.json, self.lost),
                        Data::Nothing | Data::Call(_) | Data::Response(_) => self.lost.note("contents"),
                    }
                }
                self.json.close_array();
            }
        }
        self.json.close_object();
        Ok(())
    }

    fn model(&mut self, parts: &[Part<'a>], index: usize, at: &At<'_>) -> Result<(), RequestError> {
        self.turn.has_begun = true;
        for part in parts {
            let number = part.index;
            let text = part.text.filter(|text| !text.is_empty());
            if part.thought {
                self.turn.thinking.extend(text)
            } else {
                self.turn.order.text(usize::from(text.is_some()));
                self.turn.text.extend(text)
            }
            let mut called = None;
            match part.data {
                Data::Nothing => {}
                Data::Call(call) => {
                    let call = calls::read(call, (index, number), &At::JsonField(&At::Element(at, number), "functionCall"), self.lost)?;
                    called = Some(call.id.clone());
                    self.turn.calls.push(call);
                    self.turn.order.call();
                }
                Data::Response(_) => {
                    return Err(
                        At::JsonField(&At::Element(at, number), "functionResponse").invalid("belongs to a content with the role `user`")
                    );
                }
                Data::Inline(_) | Data::File(_) => {
                    let message = "only Gemini API endpoints accept a file in a model turn. Send it in a user turn";
                    self.lost.need(At::Element(at, number).to_string(), message);
                }
            }
            if let Some(signature) = part.signature.filter(|signature| !signature.is_empty() && signature.inner() != FOREIGN_CALL) {
                if part.thought {
                    self.turn.order.reasoning();
                }
                let text = std::mem::take(&mut self.turn.thinking);
                self.turn.reasoning_blocks.push(Reasoning { text, signature: Some(signature), call: called });
            }
        }
        Ok(())
    }

    /// Writes everything that the model has said in this turn as one message.
    fn end_turn(&mut self) {
        let Turn { has_begun, text, mut reasoning_blocks, thinking, calls, order } = std::mem::take(&mut self.turn);
        if !has_begun {
            return;
        }
        if !thinking.is_empty() {
            reasoning_blocks.push(Reasoning { text: thinking, signature: None, call: None });
        }
        let json = &mut *self.json;
        json.open_object();
        json.string_at("role", "assistant");
        json.key("content");
        if text.is_empty() && !calls.is_empty() {
            json.null()
        } else {
            json.joined(&text)
        }
        if !reasoning_blocks.is_empty() {
            json.array_at("reasoning_details");
            reasoning_blocks.iter().enumerate().for_each(|(index, thought)| thought.write(index, json));
            order.write_entry_by_parts(text.iter().map(|text| text.decode().chars().count()), reasoning_blocks.len(), json);
            json.close_array();
        }
        if !calls.is_empty() {
            json.array_at("tool_calls");
            calls.iter().for_each(|call| call.write(json));
            json.close_array();
            self.calls = OpenCalls::new(calls);
        }
        json.close_object();
    }
}

impl Reasoning<'_> {
    /// Writes the entries of `reasoning_details` for this reasoning block.
    fn write(&self, index: usize, json: &mut Json<'_>) {
        let Some(signature) = self.signature else { return seal::unsealed(&self.text, index, json) };
        if let Some(marked) = signature::marked(signature) {
            if let Some(sealed) = JsonStr::of(&marked) {
                seal::give_back(sealed, &self.text, index, json);
            }
            return;
        }
        if !self.text.is_empty() {
            seal::summary(&self.text, REASONING_FORMAT, index, json);
        }
        json.open_object();
        json.string_at("type", "reasoning.encrypted");
        json.literal_at("data", signature);
        if let Some(call) = &self.call {
            json.string_at("id", call);
        }
        seal::end(REASONING_FORMAT, index, json);
    }
}

fn read_part<'a>(raw: Checked<'a>, at: &At<'_>, lost: &mut Untranslatable) -> Result<Part<'a>, RequestError> {
    let mut part = Part::default();
    for (name, value) in fields(raw, at)? {
        let data = match &*name {
            "text" => {
                part.text = Some(string(value, &At::JsonField(at, &name))?);
                continue;
            }
            "thoughtSignature" => {
                part.signature = Some(string(value, &At::JsonField(at, &name))?);
                continue;
            }
            "thought" => {
                part.thought = value == "true";
                continue;
            }
            // Written by the client for its own use.
            "partMetadata" => continue,
            "functionCall" => Data::Call(value),
            "functionResponse" => Data::Response(value),
            "inlineData" => Data::Inline(value),
            "fileData" => Data::File(value),
            // Steps of tools that Google ran itself, and how precisely an image is to be read.
            "executableCode" | "codeExecutionResult" | "toolCall" | "toolResponse" | "mediaResolution" => {
                lost.note("contents");
                continue;
            }
            _ => {
                lost.need(At::JsonField(at, &name).to_string(), "only Gemini API endpoints support this field of a part");
                continue;
            }
        };
        if !matches!(part.data, Data::Nothing) {
            lost.pass_on(at.invalid("holds more than one kind of data"));
            continue;
        }
        part.data = data;
    }
    Ok(part)
}

/// Writes a `content` that is only text.
fn write_texts(texts: &[JsonStr<'_>], json: &mut Json<'_>) {
    match texts {
        [text] => json.literal_at("content", *text),
        _ => {
            json.array_at("content");
            texts.iter().for_each(|text| media::write_text(*text, json));
            json.close_array();
        }
    }
}
