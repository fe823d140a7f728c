//! Writes the conversation: the client's messages as contents of the roles `user` and `model`.

use smallvec::SmallVec;
use tidegate_json::{Json, JsonStr};

use super::{REASONING_FORMAT, media};
use crate::model::{
    canonical::{Content, Message, Part, Request, Role, ToolCall},
    error::RequestError,
    facts::OWN_CALL_ID,
    keyed_queue::KeyedQueue,
    limits::MAX_REPEATED_NAME,
    quirks::{CallIds, Quirks, ResultMedia},
};

/// Google's own value for a call that no Google model has made: newer models reject calls without a signature.
pub(crate) const FOREIGN_CALL: &str = "skip_thought_signature_validator";

/// Writes the system parts into an open array.
pub(super) fn write_system(request: &Request<'_>, json: &mut Json<'_>) -> Result<(), RequestError> {
    for (index, message) in request.system() {
        let mut name = message.name;
        for (text, _) in message.system_texts(index)? {
            write_text(json, name.take(), text);
        }
    }
    Ok(())
}

/// Writes the conversation into an open array.
pub(super) struct Conversation<'j, 'b, 'r, 'a> {
    json: &'j mut Json<'b>,
    speaker: Option<Speaker>,
    /// The calls of the latest assistant message that had any; results are put into the same order.
    calls: &'r [ToolCall<'a>],
    /// The positions in `calls`, by id.
    places: KeyedQueue<&'r str, usize>,
    /// Results that wait until all have come: the index of their call, the index of their message, and the message.
    results: SmallVec<(usize, usize, &'r Message<'a>), 4>,
    quirks: &'j Quirks,
    /// Images and files that the API does not accept inside a result and that follow it instead: the index of their message, and of the part in
    /// it.
    media: Vec<(usize, usize, &'r Part<'a>)>,
    /// Whether there were any.
    pub(super) moves_media: bool,
    /// System messages between turns that wait until the results before them are complete.
    late_system: Vec<(usize, &'r Message<'a>)>,
    /// Whether there were any. They are sent as text of the user.
    pub(super) has_late_system: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Speaker {
    User,
    Model,
    /// Results of functions, which the API wants in a separate content.
    Functions,
}

impl<'j, 'b, 'r, 'a> Conversation<'j, 'b, 'r, 'a> {
    /// Writes into the `contents` array that is open in `json`.
    pub(super) fn new(json: &'j mut Json<'b>, quirks: &'j Quirks) -> Conversation<'j, 'b, 'r, 'a> {
        Conversation {
            json,
            quirks,
            speaker: None,
            calls: &[],
            places: KeyedQueue::default(),
            results: SmallVec::new(),
            media: Vec::new(),
            moves_media: false,
            late_system: Vec::new(),
            has_late_system: false,
        }
    }

    /// Writes every turn and closes the last one.
    pub(super) fn write(&mut self, request: &'r Request<'a>) -> Result<(), RequestError> {
        let first = request.first_turn();
        for (index, message) in request.turns() {
            match message.role {
                _ if request.is_late_system(index, first) => self.late_system.push((index, message)),
                Role::Tool => self.hold_result(index, message)?,
                Role::Assistant => {
                    self.write_held()?;
                    self.model(index, message)?;
                }
                Role::User | Role::System | Role::Developer | Role::Function => {
                    self.write_held()?;
                    self.user(index, message)?;
                }
            }
        }
        self.write_held()?;
        if self.speaker.is_none() {
            return Err(RequestError::invalid("messages", "no message has any content"));
        }
        self.json.close_array();
        self.json.close_object();
        Ok(())
    }

    fn write_held(&mut self) -> Result<(), RequestError> {
        self.write_results()?;
        self.has_late_system |= !self.late_system.is_empty();
        std::mem::take(&mut self.late_system).into_iter().try_for_each(|(index, message)| self.user(index, message))
    }

    fn user(&mut self, index: usize, message: &Message<'_>) -> Result<(), RequestError> {
        let mut name = message.name;
        match &message.content {
            None => {}
            // The API rejects empty text.
            Some(Content::Text(text)) if text.is_empty() => {}
            Some(Content::Text(text)) => {
                self.turn_to(Speaker::User);
                write_text(self.json, name, *text);
            }
            Some(Content::Parts(parts)) => {
                for (at, part) in parts.iter().enumerate() {
                    if part.text.is_some_and(JsonStr::is_empty) {
                        continue;
                    }
                    self.turn_to(Speaker::User);
                    match part.text {
                        Some(text) => write_text(self.json, name.take(), text),
                        None => media::write_part(self.json, part, &format!("messages[{index}].content[{at}]"))?,
                    }
                }
            }
        }
        Ok(())
    }

    /// Text first, then calls, each with its signature.
    fn model(&mut self, index: usize, message: &'r Message<'a>) -> Result<(), RequestError> {
        let own = || message.reasoning_details().iter().filter(|detail| detail.is_of(REASONING_FORMAT));
        let mut loose = own().filter(|detail| detail.id.is_none()).filter_map(|detail| detail.data);
        let last = loose.next_back();
        // These came with the steps of Google's own tools, which other APIs have no place for.
        loose.for_each(|signature| self.texts(&[], None, Some(signature)));
        self.spoken(message, last);

        let calls = message.tool_calls();
        if calls.is_empty() {
            return Ok(());
        }
        self.calls = calls;
        self.places = calls.iter().enumerate().filter_map(|(at, call)| Some((call.id.as_deref()?, at))).collect();
        // Each signature is written once, even if several calls have the same id.
        let mut signatures: KeyedQueue<_, _> = own().filter_map(|detail| Some((detail.id.as_deref()?, detail.data?))).collect();
        for (at, call) in calls.iter().enumerate() {
            let id =
                call.id.as_deref().ok_or_else(|| RequestError::invalid(format!("messages[{index}].tool_calls[{at}].id"), "is required"))?;
            self.turn_to(Speaker::Model);
            self.json.open_object();
            self.json.object_at("functionCall");
            self.write_call_id(id);
            self.json.literal_at("name", call.function.name);
            self.json.key("args");
            self.json.raw(&call.function.arguments_object());
            self.json.close_object();
            match signatures.pop(&id) {
                Some(signature) => self.json.literal_at("thoughtSignature", signature),
                // Of several parallel calls, only the first has a signature. Google checks only the current turn, but earlier turns keep theirs so
                // that the prompt's prefix does not change.
                None if at == 0 && self.quirks.signs_calls => self.json.string_at("thoughtSignature", FOREIGN_CALL),
                None => {}
            }
            self.json.close_object();
        }
        Ok(())
    }

    /// Writes the assistant's text. The signature is put on its last part, or on an empty part if there is no text.
    fn spoken(&mut self, message: &Message<'_>, signature: Option<JsonStr<'_>>) {
        let one;
        let texts: &[JsonStr<'_>] = match &message.content {
            Some(Content::Text(text)) if !text.is_empty() => {
                one = [*text];
                &one
            }
            Some(Content::Parts(parts)) => {
                let texts: Vec<_> = parts.iter().filter_map(|part| part.text.or(part.refusal)).filter(|text| !text.is_empty()).collect();
                return self.texts(&texts, message.name, signature);
            }
            Some(Content::Text(_)) | None => &[],
        };
        self.texts(texts, message.name, signature);
    }

    fn texts(&mut self, texts: &[JsonStr<'_>], mut name: Option<JsonStr<'_>>, signature: Option<JsonStr<'_>>) {
        for (at, text) in texts.iter().enumerate() {
            self.turn_to(Speaker::Model);
            self.json.open_object();
            write_text_field(self.json, name.take(), *text);
            if let Some(signature) = signature.filter(|_| at + 1 == texts.len()) {
                self.json.literal_at("thoughtSignature", signature);
            }
            self.json.close_object();
        }
        if let (Some(signature), true) = (signature, texts.is_empty()) {
            self.turn_to(Speaker::Model);
            self.json.open_object();
            self.json.string_at("text", "");
            self.json.literal_at("thoughtSignature", signature);
            self.json.close_object();
        }
    }

    fn hold_result(&mut self, index: usize, message: &'r Message<'a>) -> Result<(), RequestError> {
        let place = message.tool_call_id.as_deref().and_then(|id| self.places.peek(&id).copied()).ok_or_else(|| {
            RequestError::invalid(
                format!("messages[{index}].tool_call_id"),
                "does not match a tool call of the preceding assistant message",
            )
        })?;
        // Every result repeats the name, and a call can have any number of results.
        if self.calls[place].function.name.inner().len() > MAX_REPEATED_NAME {
            let message =
                format!("a tool result answers a call whose function name is longer than {MAX_REPEATED_NAME} bytes. Shorten the name");
            return Err(RequestError::invalid(format!("messages[{index}].tool_call_id"), message));
        }
        self.results.push((place, index, message));
        Ok(())
    }

    /// Writes the results that were held back, in the order of their calls, because the API matches them by order.
    fn write_results(&mut self) -> Result<(), RequestError> {
        let mut results = std::mem::take(&mut self.results);
        results.sort_by_key(|(place, ..)| *place);
        for (place, index, message) in results {
            self.turn_to(Speaker::Functions);
            self.json.open_object();
            self.json.object_at("functionResponse");
            if let Some(id) = &message.tool_call_id {
                self.write_call_id(id);
            }
            self.json.literal_at("name", self.calls[place].function.name);
            self.write_result(index, message)?;
            self.json.close_object();
            self.json.close_object();
        }
        for (index, at, part) in std::mem::take(&mut self.media) {
            self.moves_media = true;
            self.turn_to(Speaker::User);
            media::write_part(self.json, part, &format!("messages[{index}].content[{at}]"))?;
        }
        Ok(())
    }

    fn write_call_id(&mut self, id: &str) {
        if self.quirks.call_ids != CallIds::None && !id.starts_with(OWN_CALL_ID) {
            self.json.string_at("id", id);
        }
    }

    /// Writes `response`, which must be an object: the tool's own object if it returned one, otherwise its text as `output`. Images and audio
    /// are written next to it, or after all results if the API does not accept them there.
    fn write_result(&mut self, index: usize, message: &'r Message<'a>) -> Result<(), RequestError> {
        self.json.key("response");
        let parts = match &message.content {
            Some(Content::Text(text)) => {
                write_output(self.json, &[*text]);
                return Ok(());
            }
            Some(Content::Parts(parts)) => parts.as_slice(),
            None => &[],
        };
        let texts: Vec<_> = parts.iter().filter_map(|part| part.text).collect();
        write_output(self.json, &texts);
        let is_taken = |part: &Part<'_>| match self.quirks.result_media {
            ResultMedia::Any => true,
            ResultMedia::Inline => media::is_inline(part),
            ResultMedia::None => false,
        };
        let shown = || parts.iter().enumerate().filter(|(_, part)| part.text.is_none());
        let (inside, after): (Vec<_>, Vec<_>) = shown().partition(|(_, part)| is_taken(part));
        self.media.extend(after.into_iter().map(|(at, part)| (index, at, part)));
        if inside.is_empty() {
            return Ok(());
        }
        self.json.array_at("parts");
        for (at, part) in inside {
            media::write_part(self.json, part, &format!("messages[{index}].content[{at}]"))?;
        }
        self.json.close_array();
        Ok(())
    }

    /// Opens a content of `speaker`, unless one is already open.
    fn turn_to(&mut self, speaker: Speaker) {
        if self.speaker == Some(speaker) {
            return;
        }
        if self.speaker.is_some() {
            self.json.close_array();
            self.json.close_object();
        }
        self.speaker = Some(speaker);
        self.json.open_object();
        self.json.string_at(
            "role",
            match speaker {
                Speaker::User | Speaker::Functions => "user",
                Speaker::Model => "model",
            },
        );
        self.json.array_at("parts");
    }
}

fn write_output(json: &mut Json<'_>, texts: &[JsonStr<'_>]) {
    if let [text] = texts
        && text.inner().starts_with('{')
    {
        let decoded = text.decode();
        if tidegate_json::from_str::<&serde_json::value::RawValue>(&decoded).is_ok() {
            return json.raw(decoded.trim_end());
        }
    }
    json.open_object();
    json.key("output");
    json.joined(texts);
    json.close_object();
}

fn write_text(json: &mut Json<'_>, name: Option<JsonStr<'_>>, text: JsonStr<'_>) {
    json.open_object();
    write_text_field(json, name, text);
    json.close_object();
}

fn write_text_field(json: &mut Json<'_>, name: Option<JsonStr<'_>>, text: JsonStr<'_>) {
    json.key("text");
    match name {
        None => json.literal(text),
        Some(name) => json.prefixed(name, ": ", text),
    }
}
