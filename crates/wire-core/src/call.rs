//! Reads requests: the facts that all calls share ([`RequestFacts`]), and a chat request with the offsets of its fields ([`ChatCall`]).
//!
//! Reading walks the body once. It checks all of it as JSON, checks the known fields against the ranges that the API promises, and remembers
//! spans; unknown fields are neither checked nor lost. A request that gives a top-level field twice is rejected: JSON does not say which one
//! counts, and a gateway must never check one and forward the other. `null` means absent.

mod body;
mod custom;
mod facts;
mod generated_images;
mod identity;
mod known;
mod messages;
mod native;
mod openrouter_features;
mod preset;
mod prompt;
mod scanner;
mod settings;
mod thinking;
mod tool_names;
mod tools;
mod translation;
mod validate;
mod value;

use std::ops::Deref;

use bytes::Bytes;
use tidegate_json::scan::{Cursor, Kind, ScanError, StringToken};

pub use self::facts::RequestFacts;
pub use self::prompt::Turn;
pub use self::{
    body::{Body, JsonField, fields, remove},
    messages::{HASHED_HEAD, HASHED_TAIL, Messages, fold, is_empty},
    native::{Source, Untranslatable},
    prompt::{Author, FunctionSize, InputSize, Modality, PromptCounter, Proof, QUOTES, digits, escaped_len},
    scanner::{Scanner, Slot, require},
    tool_names::{ToolAliases, is_portable, shortened},
    tools::ROUTER,
    translation::{Scanned, Translation},
};
use self::{facts::Origin, tools::Tools};
use crate::{
    api::Api,
    error::{ErrorType, RequestError},
    field::Field,
    limits::{MAX_FIELD_NAME, MAX_FIELDS},
};

/// Limits for the requests that are read.
#[derive(Debug, Clone, Copy)]
pub struct ReadLimits {
    /// Longest body in bytes.
    pub max_body: usize,
    /// Most messages in one request.
    pub max_messages: usize,
    /// Most entries of `models`.
    pub max_models: usize,
    /// Deepest nesting of the JSON, at most [`tidegate_json::scan::MAX_DEPTH`].
    pub max_depth: u32,
    /// Most JSON values and field names.
    pub max_values: usize,
    /// Most JSON objects and arrays. A translation needs up to 400 bytes of memory for each.
    pub max_containers: usize,
}

impl ReadLimits {
    /// For a body that is built from an accepted request.
    pub const NONE: Self = Self {
        max_body: usize::MAX,
        max_messages: usize::MAX,
        max_models: usize::MAX,
        max_depth: u32::MAX,
        max_values: usize::MAX,
        max_containers: usize::MAX,
    };

    /// Rejects a body with too many values. Call it after the first pass, which allocates nothing per value.
    fn check_count(&self, count: tidegate_json::scan::Count) -> Result<(), RequestError> {
        let (found, limit, what) = if count.containers > self.max_containers {
            (count.containers, self.max_containers, "objects and arrays")
        } else if count.values > self.max_values {
            (count.values, self.max_values, "values and field names")
        } else {
            return Ok(());
        };
        let message =
            format!("the request body has {found} JSON {what}; the limit is {limit}. Split the request, or send large data as text");
        Err(RequestError::of(ErrorType::InvalidRequest, message))
    }
}

impl Default for ReadLimits {
    /// Far above what real clients send. `docs/reference/request-limits.md` lists them.
    fn default() -> Self {
        Self {
            max_body: 32 << 20,
            max_messages: 10_000,
            max_models: 64,
            max_depth: tidegate_json::scan::MAX_DEPTH,
            max_values: 2_000_000,
            max_containers: 250_000,
        }
    }
}

/// Which kinds of content other than text the messages hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Inputs {
    /// `image_url` parts.
    pub image: bool,
    /// `file` parts.
    pub file: bool,
    /// `input_audio` parts.
    pub audio: bool,
    /// `video_url` parts.
    pub video: bool,
}

/// What `response_format` asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResponseFormat {
    /// Plain text.
    Text,
    /// Any JSON object.
    JsonObject,
    /// JSON that follows a schema.
    JsonSchema,
    /// A grammar, a language, or something newer.
    Other,
}

/// An OpenAI/OpenRouter chat request, or the request of another API rewritten as one.
#[derive(Debug, Clone)]
pub struct ChatCall {
    facts: RequestFacts,
    messages: Messages,
}

impl Deref for ChatCall {
    type Target = RequestFacts;

    #[inline]
    fn deref(&self) -> &RequestFacts {
        &self.facts
    }
}

impl ChatCall {
    /// Reads and checks a request body.
    pub fn read(body: Bytes, limits: &ReadLimits) -> Result<Self, RequestError> {
        if body.len() > limits.max_body {
            let message = format!("the request body is larger than {} bytes", limits.max_body);
            return Err(RequestError::of(ErrorType::PayloadTooLarge, message));
        }
        let mut cursor = Cursor::open(&body).map_err(not_json)?.bounded(limits.max_depth);
        cursor.begin_outline();
        if cursor.kind().map_err(not_json)? != Kind::Object {
            let no_object = RequestError::of(ErrorType::InvalidRequest, "the request body must be a JSON object");
            return Err(cursor.wrong_text().map_or(no_object, not_json));
        }
        let mut fields = Vec::with_capacity(USUAL_FIELDS);
        let mut messages = None;
        let mut tools = Tools::default();
        let mut object = cursor.enter_object().map_err(not_json)?;
        while let Some(key) = cursor.next_key(&mut object).map_err(not_json)? {
            check_field(key, fields.len(), &body)?;
            let field =
                if key.is_escaped() { Field::from_name(key.decode(&body).as_bytes()) } else { Field::from_name(key.inner.of(&body)) };
            let kind = cursor.kind().map_err(not_json)?;
            let value = match field {
                Some(Field::Messages) if kind != Kind::Null => {
                    let read = Messages::read(&mut cursor, limits.max_messages);
                    let read = read.map_err(|error| cursor.wrong_text().map_or(error, not_json))?;
                    let span = read.span;
                    messages = Some(read);
                    span
                }
                Some(Field::Tools) if kind == Kind::Array => {
                    let (read, span) = Tools::read(&mut cursor).map_err(not_json)?;
                    tools = read;
                    span
                }
                _ => cursor.skip().map_err(not_json)?,
            };
            fields.push(JsonField { key, value, kind, field });
        }
        limits.check_count(cursor.count())?;
        let body = Body { outline: cursor.finish_outline().map_err(not_json)?, bytes: body };
        reject_duplicates(&fields, &body)?;
        let Some(messages) = messages else {
            return Err(RequestError::invalid("messages", "`messages` is required"));
        };
        let settings = validate::read_settings(&body, &fields, tools, limits)?;
        let prompt = messages.prompt();
        let size = InputSize::of_conversation(&prompt, settings.tools_bytes + settings.format_bytes);
        let origin = Origin { has_custom_tools: !settings.custom_tools.is_empty(), ..Origin::default() };
        Ok(Self { facts: RequestFacts { body, fields, settings, prompt, size, origin }, messages })
    }

    /// Reads an edited copy of this request. A translation keeps its client API.
    pub fn with_body(&self, body: Bytes) -> Result<Self, RequestError> {
        let mut call = Self::read(body, &ReadLimits::NONE)?;
        if self.api() != Api::Chat {
            call.facts.origin = self.origin;
        }
        Ok(call)
    }

    /// Marks a translation as different from the bytes that the client sent.
    pub fn changed(mut self) -> Self {
        self.facts.origin.is_changed = true;
        self
    }

    /// The bytes of the chat request.
    pub fn body(&self) -> &Bytes {
        &self.body
    }

    /// The top-level fields that are not null, in order: name and raw JSON.
    pub fn fields(&self) -> impl Iterator<Item = (std::borrow::Cow<'_, str>, &str)> {
        let given = self.fields.iter().filter(|field| field.kind != Kind::Null);
        given.map(|field| (field.key.decode(&self.body), field.value.text(&self.body)))
    }

    /// Whether there is a `cache_control` mark at the top level or in the messages.
    pub fn cache_marked(&self) -> bool {
        self.settings.cache_marked || self.messages.cache_marked
    }

    /// Whether the gateway should add prompt cache breakpoints: the client sets none, and will probably send this prompt again. A cache write costs
    /// more than plain input, so a single request gets none.
    pub fn needs_cache_breakpoints(&self) -> bool {
        let has = |field, text: &str| self.raw(field).is_some_and(|json| json.contains(text));
        let is_assistant = |message: &usize| matches!(self.body.field(*message, "role", Kind::String), Ok(Some(role)) if role.of(&self.body) == b"\"assistant\"");
        // A last message of the assistant is a prefill, not an earlier turn.
        let has_earlier_turn = || self.body.objects(self.messages.span.start).is_ok_and(|all| all.iter().rev().skip(1).any(is_assistant));
        self.api() != Api::Messages
            && !self.cache_marked()
            && ((self.has_tools() && self.prompt_cache_key().is_some()) || has_earlier_turn())
            && !has(Field::Tools, "\"cache_control\"")
            && !has(Field::PromptCacheOptions, "\"explicit\"")
    }

    /// Number of messages.
    pub fn message_count(&self) -> usize {
        self.messages.count
    }

    /// Whether a tool has the field `cache_control`.
    pub fn has_cache_marked_tool(&self) -> bool {
        self.settings.tools.cache_marked
    }

    pub fn messages(&self) -> &Messages {
        &self.messages
    }
}

/// Checks the limits on top-level fields for the field at `index`.
fn check_field(name: StringToken, index: usize, body: &[u8]) -> Result<(), RequestError> {
    if index >= MAX_FIELDS {
        let message = format!("the request has more than {MAX_FIELDS} top-level fields. Remove the fields that the API does not define");
        return Err(RequestError::of(ErrorType::InvalidRequest, message));
    }
    if name.inner.len() > MAX_FIELD_NAME {
        let start: String = name.decode(body).chars().take(64).collect();
        return Err(RequestError::invalid(
            start,
            format!("a top-level field name is longer than {MAX_FIELD_NAME} bytes. Remove the field"),
        ));
    }
    Ok(())
}

/// Compares all pairs of fields; [`check_field`] bounds their number and length.
fn reject_duplicates(fields: &[JsonField], body: &[u8]) -> Result<(), RequestError> {
    for (index, field) in fields.iter().enumerate() {
        let same = |other: &JsonField| match (field.field, other.field) {
            (Some(one), Some(two)) => one == two,
            (None, None) if !field.key.is_escaped() && !other.key.is_escaped() => field.key.inner.of(body) == other.key.inner.of(body),
            (None, None) => field.key.decode(body) == other.key.decode(body),
            _ => false,
        };
        if fields[..index].iter().any(same) {
            let name: String = field.key.decode(body).chars().take(64).collect();
            return Err(RequestError::invalid(name, "the field is given twice"));
        }
    }
    Ok(())
}

/// Usual number of top-level fields in a long request; if there are more, a larger chunk of memory is allocated.
const USUAL_FIELDS: usize = 16;

pub fn not_json(error: ScanError) -> RequestError {
    RequestError::of(ErrorType::InvalidRequest, format!("the request body is not valid JSON: {error}"))
}

#[cfg(test)]
mod tests;
