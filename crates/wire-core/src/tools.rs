//! Validates the tool calls of a response.
//!
//! Only errors that would stop any client count: arguments that are not valid JSON, a tool that was not offered, or arguments that the tool's own
//! schema forbids. Whether the call was a good idea is not judged. While a response passes, the deltas of its calls are only copied. They are
//! judged afterwards, with a limited amount of work, whatever clients put into their schemas and models into their arguments.

mod fit;

use bytes::BytesMut;
use serde::de::IgnoredAny;
use serde_json::{Value, value::RawValue};
use tidegate_json::{
    Json, JsonStr,
    scan::{Cursor, Kind, ScanError, Span, StringToken},
};

use self::fit::Fit;
use crate::{
    canonical::Tool,
    content::{Fragment, MODELS_WORDS},
};

/// What is wrong with the tool calls of a response, if anything. If several calls are wrong, the first one decides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ToolVerdict {
    /// Every call can be carried out.
    Valid,
    /// Arguments are not JSON.
    InvalidJson,
    /// The request has no tool of this name.
    UnknownName,
    /// Arguments do not fit the tool's JSON Schema.
    SchemaMismatch,
}

impl ToolVerdict {
    /// Every verdict.
    pub const ALL: [Self; 4] = [Self::Valid, Self::InvalidJson, Self::UnknownName, Self::SchemaMismatch];

    /// The name in metric labels.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Valid => "valid",
            Self::InvalidJson => "invalid_json",
            Self::UnknownName => "unknown_name",
            Self::SchemaMismatch => "schema_mismatch",
        }
    }

    /// Judges the calls of a response by the request's `tools`, a JSON array. `None` if nothing can be judged: there is no call, there were too
    /// many to keep, or the tools cannot be read. A schema that cannot be checked within the limits counts as met.
    pub fn of(tools: &str, calls: &ToolCalls) -> Option<Self> {
        if calls.calls.is_empty() || calls.given_up {
            return None;
        }
        let tools: Vec<Tool<'_>> = tidegate_json::from_str(tools).ok()?;
        let mut steps = fit::STEPS;
        let wrong = calls.calls.iter().map(|call| call.judge(&tools, &mut steps)).find(|verdict| *verdict != Self::Valid);
        Some(wrong.unwrap_or(Self::Valid))
    }
}

/// Whether `text` is not JSON, or certainly breaks the JSON Schema. The limits are those for the arguments of tools.
pub fn violates_schema(schema: &Value, text: &str) -> bool {
    let mut steps = fit::STEPS;
    match tidegate_json::tree(text.as_bytes(), MOST_BYTES) {
        Ok(value) => fit::fits(schema, &value, &mut steps) == Fit::No,
        // It may only be too large.
        Err(_) => tidegate_json::from_str::<IgnoredAny>(text).is_err(),
    }
}

/// The calls of one response, joined from their deltas. Beyond 64 KiB or 64 calls, only their beginning is kept.
#[derive(Debug, Default)]
pub struct ToolCalls {
    calls: Vec<Called>,
    bytes: usize,
    given_up: bool,
}

/// One call. Its texts are as written in JSON, without quotes.
#[derive(Debug, Default)]
struct Called {
    index: u64,
    id: Vec<u8>,
    name: Vec<u8>,
    arguments: BytesMut,
    /// Whether it is the call of a custom tool, whose text can be anything.
    is_custom: bool,
    /// Whether the API writes arguments as an object. Arguments that are no object are then inside one.
    is_object: bool,
}

impl ToolCalls {
    /// The name and the arguments of each call.
    pub fn iter(&self) -> impl Iterator<Item = (std::borrow::Cow<'_, str>, std::borrow::Cow<'_, str>)> {
        self.calls.iter().map(|call| (decode(&call.name), decode(&call.arguments)))
    }

    /// Reads a `tool_calls` array of the client's dialect, from a whole response or a chunk. It was already checked as JSON.
    pub fn read(&mut self, array: &[u8]) {
        if self.read_chunks(array).is_err() {
            self.given_up = true;
        }
    }

    /// Begins a call, whose arguments may follow.
    pub fn begins(&mut self, index: u32, name: JsonStr<'_>) {
        if let Some(call) = self.chunk(index.into(), b"", name.inner().len()) {
            call.name.extend_from_slice(name.inner().as_bytes());
        }
    }

    /// Adds a delta of a call's arguments.
    pub fn continues(&mut self, index: u32, arguments: Fragment<'_>) {
        let Some(call) = self.chunk(index.into(), b"", arguments.len()) else { return };
        match arguments {
            Fragment::Input(_) => call.is_custom = true,
            arguments => arguments.write_inner(&mut Json::new(&mut call.arguments)),
        }
    }

    /// Adds a call whose arguments are an object.
    pub fn with_object(&mut self, index: u32, name: JsonStr<'_>, arguments: Option<&RawValue>) {
        self.begins(index, name);
        self.continues(index, Fragment::Json(arguments.map_or("{}", RawValue::get)));
        if let Some(call) = self.calls.last_mut() {
            call.is_object = true;
        }
    }

    fn read_chunks(&mut self, array: &[u8]) -> Result<(), ScanError> {
        let mut cursor = Cursor::resume(array, 0);
        let mut elements = cursor.enter_array()?;
        let mut position = 0;
        while cursor.next_element(&mut elements)? {
            if cursor.kind()? != Kind::Object {
                cursor.skip()?;
                continue;
            }
            let mut index = position;
            let mut id = Span::default();
            let mut function = Function::default();
            let mut fields = cursor.enter_object()?;
            while let Some(key) = cursor.next_key(&mut fields)? {
                match (key.inner.of(array), cursor.kind()?) {
                    (b"index", Kind::Number) => index = cursor.skip()?.text(array).parse().unwrap_or(position),
                    (b"id", Kind::String) => id = cursor.string()?.inner,
                    (b"function", Kind::Object) => function = Function::read(&mut cursor)?,
                    _ => {
                        cursor.skip()?;
                    }
                }
            }
            position += 1;
            if let Some(call) = self.chunk(index, id.of(array), function.name.len() + function.arguments.len()) {
                // Some vendors repeat the name in every delta.
                if call.name.is_empty() {
                    call.name.extend_from_slice(function.name.of(array));
                }
                call.arguments.extend_from_slice(function.arguments.of(array));
            }
        }
        Ok(())
    }

    /// The call that a delta of this length belongs to. Some vendors give parallel calls the same index; then the ids distinguish them.
    fn chunk(&mut self, index: u64, id: &[u8], length: usize) -> Option<&mut Called> {
        if self.given_up {
            return None;
        }
        self.bytes += length;
        let same = |call: &Called| call.index == index && (id.is_empty() || call.id.is_empty() || call.id == id);
        let at = self.calls.iter().rposition(same).unwrap_or(self.calls.len());
        self.given_up = self.bytes > MOST_BYTES || at == MOST_CALLS;
        if at == MOST_CALLS {
            return None;
        }
        if at == self.calls.len() {
            self.calls.push(Called { index, id: id.to_vec(), ..Called::default() });
        }
        self.calls.get_mut(at)
    }
}

/// The `function` field of a call or of a delta.
#[derive(Default)]
struct Function {
    name: Span,
    arguments: Span,
}

impl Function {
    fn read(cursor: &mut Cursor<'_>) -> Result<Self, ScanError> {
        let bytes = cursor.bytes();
        let mut function = Self::default();
        let mut fields = cursor.enter_object()?;
        while let Some(key) = cursor.next_key(&mut fields)? {
            match (key.inner.of(bytes), cursor.kind()?) {
                (b"name", Kind::String) => function.name = cursor.string()?.inner,
                (b"arguments", Kind::String) => function.arguments = cursor.string()?.inner,
                _ => {
                    cursor.skip()?;
                }
            }
        }
        Ok(function)
    }
}

impl Called {
    fn judge(&self, tools: &[Tool<'_>], steps: &mut u32) -> ToolVerdict {
        if self.is_custom {
            return ToolVerdict::Valid;
        }
        let arguments = decode(&self.arguments);
        // Many hosts write nothing if a tool has no parameters, and every client reads that as an empty object.
        let arguments = if arguments.trim_ascii().is_empty() { "{}" } else { &*arguments };
        let Ok(arguments) = tidegate_json::tree(arguments.as_bytes(), MOST_BYTES) else { return ToolVerdict::InvalidJson };
        let name = decode(&self.name);
        let mut functions = tools.iter().enumerate().map(|(at, tool)| tool.function(at).ok());
        let named = functions.clone().flatten().find(|function| function.name.decode() == name);
        let Some(function) = named else {
            // If there are tools of other kinds, the name may be one of theirs, which we cannot know.
            return if functions.all(|function| function.is_some()) { ToolVerdict::UnknownName } else { ToolVerdict::Valid };
        };
        let schema = function.parameters.and_then(|schema| tidegate_json::from_str::<Value>(schema.get()).ok());
        let takes_words = || schema.as_ref().is_some_and(|schema| schema["properties"].get(MODELS_WORDS).is_some());
        if self.is_object
            && let Some(words) = arguments.get(MODELS_WORDS).and_then(Value::as_str).filter(|_| !takes_words())
        {
            let is_json = tidegate_json::from_str::<IgnoredAny>(words).is_ok();
            return if is_json { ToolVerdict::SchemaMismatch } else { ToolVerdict::InvalidJson };
        }
        match schema.map(|schema| fit::fits(&schema, &arguments, steps)) {
            Some(Fit::No) => ToolVerdict::SchemaMismatch,
            Some(Fit::Unknown | Fit::Yes) | None => ToolVerdict::Valid,
        }
    }
}

fn decode(escaped: &[u8]) -> std::borrow::Cow<'_, str> {
    StringToken::new(0, escaped.len(), escaped.contains(&b'\\')).decode(escaped)
}

/// Most bytes of names and arguments in one response. Models also write files by means of tools, but few are larger than this.
pub const MOST_BYTES: usize = 64 * 1024;
pub const MOST_CALLS: usize = 64;
