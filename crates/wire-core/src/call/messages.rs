//! Reads `messages` in a single pass: roles, kinds of content, amount of text, and the offsets of the first messages.

use smallvec::SmallVec;
use tidegate_json::scan::{Cursor, Kind, ScanError, Span};

use super::{
    Inputs, not_json,
    prompt::{Author, Opening, PromptFacts, Turn},
};
use crate::{error::RequestError, limits::SHORT_CALL_ID};

/// Bytes of text that are added for the frame of each message; vendors count three or four tokens for it.
pub(super) const FRAME_BYTES: u64 = 12;

/// Number of bytes at the start and at the end of a message that are hashed to identify it.
pub const HASHED_HEAD: usize = 1024;
pub const HASHED_TAIL: usize = 128;

/// Facts of the messages. Spans lie in the body.
#[derive(Debug, Clone, Default)]
pub struct Messages {
    /// The array.
    pub span: Span,
    pub count: usize,
    inputs: Inputs,
    /// Bytes of text as sent, without base64 data.
    text_bytes: u64,
    media_parts: u32,
    pub(crate) cache_marked: bool,
    /// Whether the last message is one of the assistant without calls.
    ends_with_assistant: bool,
    /// Whether the result of a tool contains an image or a file.
    media_in_results: bool,
    /// Whether a message of the assistant has an image.
    pub(super) has_generated_images: bool,
    /// Whether a message has an empty `tool_calls`. Clients send it back, and several vendors reject it.
    pub empty_calls: bool,
    /// Whether a message has `reasoning`, `reasoning_content` or `reasoning_details`.
    pub has_reasoning: bool,
    /// The spans of all role values (with quotes) that are `developer`.
    pub developer_roles: SmallVec<Span, 2>,
    /// Offsets of the messages that hold more than a role and content, or a cache mark within the content. Without `plain_results`.
    pub rich: Vec<usize>,
    /// Offsets of the tool results that have only a text and a short `tool_call_id`, which nearly every vendor accepts as they are.
    pub plain_results: Vec<usize>,
    /// Content of the first system or developer message.
    pub(super) first_system: Option<Span>,
    /// Content of the first other message.
    pub(super) first_other: Option<Span>,
    first_user: Option<Span>,
    turn: Turn,
}

impl Messages {
    /// Consumes the array at the cursor.
    pub fn read(cursor: &mut Cursor<'_>, max_messages: usize) -> Result<Self, RequestError> {
        if cursor.kind().map_err(not_json)? != Kind::Array {
            return Err(RequestError::invalid("messages", "`messages` must be an array"));
        }
        let mut messages = Self::default();
        let start = cursor.position();
        let mut array = cursor.enter_array().map_err(not_json)?;
        while cursor.next_element(&mut array).map_err(not_json)? {
            if messages.count == max_messages {
                return Err(RequestError::invalid("messages", format!("more than {max_messages} messages")));
            }
            messages.read_message(cursor)?;
            messages.count += 1;
        }
        if messages.count == 0 {
            return Err(RequestError::invalid("messages", "`messages` must not be empty"));
        }
        messages.span = Span { start, end: cursor.position() };
        Ok(messages)
    }

    /// Whether any message is a system or developer message.
    pub fn has_system(&self) -> bool {
        self.first_system.is_some()
    }

    pub(super) fn prompt(&self) -> PromptFacts {
        let Self { inputs, text_bytes, media_parts, ends_with_assistant, media_in_results, turn, .. } = *self;
        let opening = Opening::Spans([self.first_system, self.first_user]);
        PromptFacts { inputs, text_bytes, media_parts, ends_with_assistant, media_in_results, opening, turn }
    }

    fn read_message(&mut self, cursor: &mut Cursor<'_>) -> Result<(), RequestError> {
        let at = self.count;
        if cursor.kind().map_err(not_json)? != Kind::Object {
            return Err(RequestError::invalid(format!("messages[{at}]"), "a message must be an object"));
        }
        let mut role = None;
        let mut content = Span::default();
        let mut rich = false;
        let mut calls = false;
        let mut short_id = false;
        let mut has_parts = false;
        let media_before = self.media_parts;
        let marked_before = std::mem::take(&mut self.cache_marked);
        let bytes = cursor.bytes();
        let start = cursor.position();
        let mut object = cursor.enter_object().map_err(not_json)?;
        while let Some(key) = cursor.next_key(&mut object).map_err(not_json)? {
            let kind = cursor.kind().map_err(not_json)?;
            if key.is(bytes, "role") {
                if kind != Kind::String {
                    return Err(RequestError::invalid(format!("messages[{at}].role"), "`role` must be a string"));
                }
                role = Some(cursor.string().map_err(not_json)?);
            } else if key.is(bytes, "content") {
                let start = cursor.position();
                self.read_content(cursor, kind)?;
                has_parts |= kind == Kind::Array;
                content = Span { start, end: cursor.position() };
            } else {
                let value = cursor.skip().map_err(not_json)?;
                if kind == Kind::String && key.is(bytes, "tool_call_id") && value.unquoted().len() <= SHORT_CALL_ID {
                    short_id = true;
                } else {
                    rich = true;
                    self.has_reasoning |= key.inner.of(bytes).starts_with(b"reasoning");
                }
                if kind == Kind::Array && key.is(bytes, "tool_calls") {
                    calls = !is_empty(value.of(bytes));
                    self.empty_calls |= !calls;
                }
                if key.is(bytes, "cache_control") && kind != Kind::Null {
                    self.cache_marked = true;
                } else if kind == Kind::Array && key.is(bytes, "images") && !is_empty(value.of(bytes)) {
                    self.inputs.image = true;
                    self.media_parts += 1;
                } else if matches!(kind, Kind::Array | Kind::Object | Kind::String) {
                    self.text_bytes += value.len() as u64;
                }
            }
        }
        if short_id && !rich && !has_parts && role.is_some_and(|role| role.is(bytes, "tool")) {
            self.plain_results.push(start);
        } else if rich || short_id || self.cache_marked {
            self.rich.push(start);
        }
        self.cache_marked |= marked_before;
        let Some(role) = role else {
            return Err(RequestError::invalid(format!("messages[{at}].role"), "`role` is required"));
        };
        let decoded = role.is_escaped().then(|| role.decode(bytes));
        let role_name = decoded.as_deref().map_or(role.inner.of(bytes), str::as_bytes);
        self.media_in_results |= self.media_parts > media_before && role_name == b"tool";
        self.has_generated_images |= self.media_parts > media_before && self.inputs.image && role_name == b"assistant";
        self.ends_with_assistant = role_name == b"assistant" && !calls;
        let author = match role_name {
            b"developer" => {
                self.developer_roles.push(role.outer());
                Author::System
            }
            b"system" => Author::System,
            b"user" => {
                self.first_user.get_or_insert(content);
                Author::User
            }
            b"assistant" => Author::Assistant,
            b"tool" | b"function" => Author::Tool(0),
            _ => {
                let message = "`role` must be one of system, developer, user, assistant, tool";
                return Err(RequestError::invalid(format!("messages[{at}].role"), message));
            }
        };
        self.turn.add(author);
        let first = if author == Author::System { &mut self.first_system } else { &mut self.first_other };
        first.get_or_insert(content);
        self.text_bytes += FRAME_BYTES;
        Ok(())
    }

    fn read_content(&mut self, cursor: &mut Cursor<'_>, kind: Kind) -> Result<(), RequestError> {
        let at = self.count;
        match kind {
            Kind::Null => {
                cursor.skip().map_err(not_json)?;
            }
            Kind::String => self.text_bytes += cursor.string().map_err(not_json)?.inner.len() as u64,
            Kind::Array => {
                let mut array = cursor.enter_array().map_err(not_json)?;
                let mut index = 0;
                while cursor.next_element(&mut array).map_err(not_json)? {
                    if cursor.kind().map_err(not_json)? != Kind::Object {
                        let param = format!("messages[{at}].content[{index}]");
                        return Err(RequestError::invalid(param, "a content part must be an object"));
                    }
                    self.read_part(cursor).map_err(not_json)?;
                    index += 1;
                }
            }
            Kind::Object | Kind::Number | Kind::Bool => {
                let param = format!("messages[{at}].content");
                return Err(RequestError::invalid(param, "`content` must be a string or an array of parts"));
            }
        }
        Ok(())
    }

    /// The upstream handles parts of unknown types.
    fn read_part(&mut self, cursor: &mut Cursor<'_>) -> Result<(), ScanError> {
        let bytes = cursor.bytes();
        let mut object = cursor.enter_object()?;
        while let Some(key) = cursor.next_key(&mut object)? {
            let kind = cursor.kind()?;
            if kind == Kind::String && key.is(bytes, "type") {
                let word = cursor.string()?;
                let media = match &*word.decode(bytes) {
                    "image_url" => &mut self.inputs.image,
                    "file" => &mut self.inputs.file,
                    "input_audio" => &mut self.inputs.audio,
                    "video_url" => &mut self.inputs.video,
                    _ => continue,
                };
                *media = true;
                self.media_parts += 1;
            } else if kind == Kind::String {
                let text = cursor.string()?.inner;
                // Some clients send a link where an object belongs; inline data is base64.
                if !text.of(bytes).starts_with(b"data:") {
                    self.text_bytes += text.len() as u64;
                }
            } else {
                // Objects are media sources (links or base64, neither of them text) or cache marks.
                cursor.skip()?;
                if kind != Kind::Null && key.is(bytes, "cache_control") {
                    self.cache_marked = true;
                }
            }
        }
        Ok(())
    }
}

/// The length, the first bytes and the last bytes of a content.
pub(super) type Ends<'a> = (usize, &'a [u8], &'a [u8]);

/// The hash of a system message and a user message, from the ends of each content.
pub(super) fn hash_opening(contents: [Option<Ends<'_>>; 2]) -> u64 {
    let mut hash = Fold::default();
    for (tag, content) in (1..).zip(contents) {
        let Some((len, head, tail)) = content else { continue };
        hash.word(tag);
        hash.word(len as u64);
        hash.bytes(head);
        hash.bytes(tail);
    }
    hash.0
}

/// Whether an array has nothing in it.
pub fn is_empty(array: &[u8]) -> bool {
    array.len() < 64 && array[1..].trim_ascii_start() == b"]"
}

/// A hash that is the same on every machine; not cryptographic.
pub fn fold(bytes: &[u8]) -> u64 {
    let mut hash = Fold::default();
    hash.bytes(bytes);
    hash.0
}

/// A multiply-and-fold hash over sixteen bytes at a time. It is only a few lines that never change, so that edges of different versions agree.
struct Fold(u64);

impl Default for Fold {
    fn default() -> Self {
        Self(0x9E37_79B9_7F4A_7C15)
    }
}

impl Fold {
    fn word(&mut self, word: u64) {
        self.pair(word, 0);
    }

    fn pair(&mut self, low: u64, high: u64) {
        let product = u128::from(self.0 ^ low ^ 0xA076_1D64_78BD_642F) * u128::from(high ^ 0xE703_7ED1_A0B4_28DB);
        self.0 = (product as u64) ^ ((product >> 64) as u64) ^ self.0.rotate_left(23);
    }

    fn bytes(&mut self, bytes: &[u8]) {
        let (pairs, rest) = bytes.as_chunks::<16>();
        for pair in pairs {
            let pair = u128::from_le_bytes(*pair);
            self.pair(pair as u64, (pair >> 64) as u64);
        }
        let mut last = [0; 16];
        last[..rest.len()].copy_from_slice(rest);
        let last = u128::from_le_bytes(last);
        self.pair(last as u64, (last >> 64) as u64);
    }
}
