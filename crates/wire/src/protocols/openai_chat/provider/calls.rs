//! Normalizes tool calls for OpenAI's client libraries: each call needs a unique index, an id, a type, and its arguments as a string.
//!
//! Hosts leave out one of these fields, give every call the number 0, write arguments as an object, or repeat id and name in each delta of a
//! call, which the libraries would join.

use std::collections::BTreeMap;

use tidegate_json::{
    Json, quoted,
    scan::{Cursor, Kind, ScanError, Span},
};

use super::choices::{Edits, replace};
use crate::model::{
    call::{fields, fold},
    facts::{Facts, Stamp, own_call_id},
};

/// The tool calls that a response has started, over all chunks of a stream.
#[derive(Debug, Default)]
pub(super) struct StartedCalls {
    calls: Vec<Call>,
    /// Positions in `calls`.
    index: BTreeMap<Key, usize>,
}

/// The ways to find a call. Ids are hashed.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    LastOfChoice(u32),
    LastWithNumber { choice: u32, theirs: u64 },
    LastWithId { choice: u32, id: u64 },
    FirstWithId(u64),
}

#[derive(Debug, Default)]
struct Call {
    /// The position among the calls of its choice.
    number: usize,
    /// The number that the host gave the call.
    theirs: Option<u64>,
    /// The id that the host gave the call, as written in JSON.
    id: Vec<u8>,
    /// Whether the client already has these fields. Client libraries would join a value that comes twice.
    has_id: bool,
    has_type: bool,
    has_name: bool,
}

/// Whether calls come whole or in deltas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Delivery {
    Whole,
    Streamed,
}

/// One element of `tool_calls`: a whole call, or a delta of one.
#[derive(Debug, Default)]
struct CallDelta {
    /// Offset after its opening brace.
    start: usize,
    /// Whether it has no field.
    is_empty: bool,
    index: Option<Span>,
    id: Option<Span>,
    kind: Option<Span>,
    /// Whether it has a field `custom`, with the text for a custom tool.
    is_custom: bool,
    /// Offset after the opening brace of `function`.
    function: Option<usize>,
    name: Option<Span>,
    arguments: Option<(Span, Kind)>,
}

impl StartedCalls {
    /// Whether the choice with this index has called a tool.
    pub(super) fn has_call(&self, choice: u32) -> bool {
        self.index.contains_key(&Key::LastOfChoice(choice))
    }

    /// Consumes the array at the cursor, and corrects what clients could not use. Returns the text of the arguments, if the array only
    /// continues those of one call.
    pub(super) fn read(
        &mut self,
        cursor: &mut Cursor<'_>,
        choice: u32,
        chunks: Delivery,
        stamp: &Stamp,
        facts: &mut Facts,
        edits: &mut Edits,
    ) -> Result<Option<Span>, ScanError> {
        let bytes = cursor.bytes();
        let before = self.calls.len();
        let mut count = 0;
        let mut continued = None;
        let mut array = cursor.enter_array()?;
        while cursor.next_element(&mut array)? {
            if cursor.kind()? != Kind::Object {
                cursor.skip()?;
                continue;
            }
            let chunk = CallDelta::read(cursor, facts)?;
            if chunk.is_empty {
                continue;
            }
            facts.content_seen = true;
            let at = match chunks {
                Delivery::Whole => None,
                Delivery::Streamed => self.known(&chunk, choice, bytes, before),
            };
            let at = at.unwrap_or_else(|| self.begin(choice, chunk.index.and_then(|index| index.text(bytes).parse().ok())));
            let number = self.calls[at].number;
            let own_id = || quoted(&own_call_id(stamp, choice, u32::try_from(number).unwrap_or(u32::MAX)));
            let id = string_in(chunk.id, bytes);
            let name = string_in(chunk.name, bytes);
            let is_taken = !id.is_empty() && !self.calls[at].has_id && self.register_id(at, choice, id);
            let mut missing = Vec::new();
            let call = &mut self.calls[at];
            if chunks == Delivery::Streamed && call.theirs != u64::try_from(number).ok() {
                put(chunk.index, "index", number.to_string().into_bytes(), &mut missing, edits);
            }
            let was_known = call.has_id || call.has_name;
            if !id.is_empty() {
                match chunk.id.filter(|_| call.has_id || is_taken) {
                    Some(again) if call.has_id => edits.push(replace(again, *b"\"\"")),
                    Some(taken) => edits.push(replace(taken, own_id())),
                    None => {}
                }
                if !call.has_id {
                    call.id = id.to_vec();
                }
                call.has_id = true;
            }
            call.has_type |= !string_in(chunk.kind, bytes).is_empty();
            if !name.is_empty() {
                match chunk.name.filter(|_| call.has_name) {
                    Some(again) => edits.push(replace(again, *b"\"\"")),
                    None => {
                        if !call.has_id {
                            put(chunk.id, "id", own_id(), &mut missing, edits);
                        }
                        if !call.has_type {
                            put(chunk.kind, "type", quoted(if chunk.is_custom { "custom" } else { "function" }), &mut missing, edits);
                        }
                        call.has_id = true;
                        call.has_type = true;
                    }
                }
                call.has_name = true;
            }
            facts.tool_calls += u32::from(!was_known && (call.has_id || call.has_name));
            if !missing.is_empty() {
                edits.push(replace(Span { start: chunk.start, end: chunk.start }, missing));
            }
            chunk.correct_arguments(chunks, bytes, edits);
            count += 1;
            continued = chunk.arguments.filter(|(_, kind)| *kind == Kind::String && id.is_empty() && name.is_empty());
        }
        Ok(continued.filter(|_| count == 1).map(|(arguments, _)| arguments.unquoted()))
    }

    /// Adds a call and returns its position.
    fn begin(&mut self, choice: u32, theirs: Option<u64>) -> usize {
        let at = self.calls.len();
        let number = self.index.insert(Key::LastOfChoice(choice), at).map_or(0, |last| self.calls[last].number + 1);
        self.index.extend(theirs.map(|theirs| (Key::LastWithNumber { choice, theirs }, at)));
        self.calls.push(Call { number, theirs, ..Call::default() });
        at
    }

    /// Indexes the call at `at` by its id. Returns whether an earlier call has the same id.
    fn register_id(&mut self, at: usize, choice: u32, id: &[u8]) -> bool {
        let hash = fold(id);
        let last = self.index.entry(Key::LastWithId { choice, id: hash }).or_insert(at);
        *last = at.max(*last);
        let first = self.index.entry(Key::FirstWithId(hash)).or_insert(at);
        *first = at.min(*first);
        *first < at
    }

    /// The call that the delta continues, if any. Calls from index `before` on began in the same array.
    fn known(&self, chunk: &CallDelta, choice: u32, bytes: &[u8], before: usize) -> Option<usize> {
        let theirs: Option<u64> = chunk.index.and_then(|index| index.text(bytes).parse().ok());
        let id = string_in(chunk.id, bytes);
        let is_named = !string_in(chunk.name, bytes).is_empty();
        let key = match theirs {
            Some(theirs) => Key::LastWithNumber { choice, theirs },
            None if id.is_empty() => Key::LastOfChoice(choice),
            None => Key::LastWithId { choice, id: fold(id) },
        };
        self.index.get(&key).copied().filter(|&at| {
            // A delta with a name and another id, or with a further name, begins another call, even if it has the same number.
            !is_named || (id == self.calls[at].id && !id.is_empty()) || (id.is_empty() && theirs.is_some() && at < before)
        })
    }
}

impl CallDelta {
    fn read(cursor: &mut Cursor<'_>, facts: &mut Facts) -> Result<Self, ScanError> {
        let bytes = cursor.bytes();
        let mut chunk = Self { is_empty: true, ..Self::default() };
        let mut object = cursor.enter_object()?;
        chunk.start = cursor.position();
        while let Some(key) = cursor.next_key(&mut object)? {
            chunk.is_empty = false;
            let kind = cursor.kind()?;
            match (key.inner.of(bytes), kind) {
                (b"index", _) => chunk.index = Some(cursor.skip()?),
                (b"id", _) => chunk.id = Some(cursor.skip()?),
                (b"type", _) => chunk.kind = Some(cursor.skip()?),
                (b"function", Kind::Object) => {
                    let start = cursor.position();
                    chunk.read_function(cursor)?;
                    facts.output_bytes += (cursor.position() - start) as u64;
                }
                // Some hosts write an empty `custom` next to every function.
                (b"custom", Kind::Object) => {
                    let custom = cursor.skip()?;
                    if let Some(name) = fields(bytes, custom.start)?.iter().find(|field| field.key.is(bytes, "name")) {
                        chunk.is_custom = true;
                        chunk.name = Some(name.value);
                    }
                    facts.output_bytes += custom.len() as u64;
                }
                _ => {
                    cursor.skip()?;
                }
            }
        }
        Ok(chunk)
    }

    fn read_function(&mut self, cursor: &mut Cursor<'_>) -> Result<(), ScanError> {
        let bytes = cursor.bytes();
        let mut object = cursor.enter_object()?;
        self.function = Some(cursor.position());
        while let Some(key) = cursor.next_key(&mut object)? {
            let kind = cursor.kind()?;
            let value = cursor.skip()?;
            match key.inner.of(bytes) {
                b"name" => self.name = Some(value),
                b"arguments" => self.arguments = Some((value, kind)),
                _ => {}
            }
        }
        Ok(())
    }

    fn correct_arguments(&self, chunks: Delivery, bytes: &[u8], edits: &mut Edits) {
        match self.arguments {
            Some((span, Kind::Object | Kind::Array)) => {
                let mut text = Vec::new();
                Json::new(&mut text).string(span.text(bytes));
                edits.push(replace(span, text));
            }
            Some((span, Kind::Null)) if chunks == Delivery::Whole => edits.push(replace(span, NO_ARGUMENTS.to_vec())),
            None if chunks == Delivery::Whole && self.name.is_some() => {
                if let Some(at) = self.function {
                    let text = [b"\"arguments\":", NO_ARGUMENTS, b","].concat();
                    edits.push(replace(Span { start: at, end: at }, text));
                }
            }
            _ => {}
        }
    }
}

/// Replaces the value of a field that exists, or adds the whole field, with its comma, to `missing`.
fn put(there: Option<Span>, name: &str, value: Vec<u8>, missing: &mut Vec<u8>, edits: &mut Edits) {
    match there {
        Some(span) => edits.push(replace(span, value)),
        None => {
            Json::new(missing).string(name);
            missing.push(b':');
            missing.extend_from_slice(&value);
            missing.push(b',');
        }
    }
}

/// The content of a string, as written in JSON; empty for any other value.
fn string_in(value: Option<Span>, bytes: &[u8]) -> &[u8] {
    let value = value.map(|span| span.of(bytes)).unwrap_or_default();
    value.strip_prefix(b"\"").and_then(|rest| rest.strip_suffix(b"\"")).unwrap_or_default()
}

const NO_ARGUMENTS: &[u8] = b"\"{}\"";
