//! The `choices` array of a response or a chunk: the facts in it, and the few edits that it needs.

use smallvec::SmallVec;
use tidegate_json::{
    Json,
    scan::{Cursor, Kind, ScanError, Span, StringToken},
};

use super::{
    calls::{Delivery, StartedCalls},
    parts::Parts,
};
use crate::{
    model::{
        facts::{Facts, FinishReason, Stamp},
        quirks::ReasoningPlace,
        reasoning::ReasoningVisibility,
        usage::{self, VendorFields},
    },
    protocols::openai_chat::client::NO_CHOICE,
};

/// The edits. They are sorted into the order of the document before they are applied.
pub(super) type Edits = SmallVec<Edit, 2>;

/// What is needed to read a response.
pub(super) struct Reading<'r> {
    pub(super) delivery: Delivery,
    pub(super) stamp: &'r Stamp,
    pub(super) reasoning_visibility: ReasoningVisibility,
    pub(super) facts: &'r mut Facts,
    /// The calls of earlier chunks.
    pub(super) begun: &'r mut StartedCalls,
}

/// One insertion or replacement.
#[derive(Debug)]
pub(super) struct Edit {
    pub(super) span: Span,
    pub(super) text: Replacement,
}

#[derive(Debug)]
pub(super) enum Replacement {
    /// Our own bytes.
    Own(Vec<u8>),
    /// Writes the reasoning text under the names that clients know: `reasoning`, and `reasoning_details` if there are none. The text is copied as
    /// it came, with its escape sequences.
    Reasoning { text: StringToken, name: bool, details: Option<Delivery> },
}

pub(super) fn replace(span: Span, text: impl Into<Vec<u8>>) -> Edit {
    Edit { span, text: Replacement::Own(text.into()) }
}

/// The span of the upstream's own `native_finish_reason`, or of its `null`.
struct Native {
    given: Option<StringToken>,
    null: Option<Span>,
}

/// What was found in the array.
#[derive(Debug, Default)]
pub(super) struct Choices {
    reasoning_visibility: ReasoningVisibility,
    pub(super) count: usize,
    pub(super) edits: Edits,
    /// The generated text without its quotes, if there is exactly one chunk of it and nothing else was generated.
    pub(super) text: Option<Span>,
    /// Whether there is something that the next chunk will not repeat: an end, the beginning of a tool call, usage.
    pub(super) special: bool,
    /// A usage object inside a choice, as Moonshot sends it.
    pub(super) usage: Option<(Span, VendorFields)>,
    /// The last `tool_calls` array.
    pub(super) calls: Option<Span>,
}

/// Consumes the array at the cursor.
pub(super) fn read(cursor: &mut Cursor<'_>, reading: &mut Reading<'_>) -> Result<Choices, ScanError> {
    let mut choices = Choices { reasoning_visibility: reading.reasoning_visibility, ..Choices::default() };
    if cursor.kind()? != Kind::Array {
        let nothing = cursor.skip()?;
        choices.edits.push(replace(nothing, NO_CHOICE));
        return Ok(choices);
    }
    let start = cursor.position();
    let mut array = cursor.enter_array()?;
    while cursor.next_element(&mut array)? {
        choices.count += 1;
        if cursor.kind()? == Kind::Object {
            choices.read_choice(cursor, reading)?;
        } else {
            cursor.skip()?;
        }
    }
    choices.special |= choices.count != 1;
    if choices.count == 0 {
        choices.edits.push(replace(Span { start, end: cursor.position() }, NO_CHOICE));
    }
    Ok(choices)
}

impl Choices {
    fn read_choice(&mut self, cursor: &mut Cursor<'_>, reading: &mut Reading<'_>) -> Result<(), ScanError> {
        let bytes = cursor.bytes();
        let mut index = None;
        let mut finish = None;
        let mut native = None;
        let mut no_native = None;
        let mut has_usual_message = false;
        let mut other_message = None;
        let mut object = cursor.enter_object()?;
        let first = cursor.position();
        let mut is_empty = true;
        let mut has_message = false;
        while let Some(key) = cursor.next_key(&mut object)? {
            is_empty = false;
            let kind = cursor.kind()?;
            has_message |= matches!(key.inner.of(bytes), b"delta" | b"message" | b"text");
            match (key.inner.of(bytes), kind) {
                (b"index", Kind::Number) => index = Some(cursor.skip()?.text(bytes).parse().unwrap_or(0)),
                (b"index", _) => {
                    let number = (self.count - 1).to_string();
                    let unread = cursor.skip()?;
                    self.edits.push(replace(unread, number));
                    index = Some(0);
                }
                (name @ (b"delta" | b"message"), Kind::Object) if (name == b"delta") == (reading.delivery == Delivery::Streamed) => {
                    has_usual_message = true;
                    self.read_message(cursor, index.unwrap_or(0), reading)?;
                }
                // Perplexity sends both, and some hosts only the other one.
                (b"delta" | b"message", Kind::Object) => other_message = Some(cursor.skip()?),
                (b"delta", Kind::Null) => {
                    let nothing = cursor.skip()?;
                    self.edits.push(replace(nothing, *b"{}"));
                    self.special = true;
                }
                (b"finish_reason", Kind::String) => finish = Some(cursor.string()?),
                // The names of vLLM and of SGLang.
                (b"stop_reason" | b"matched_stop", Kind::String) => {
                    reading.facts.stop_sequence = Some(cursor.string()?.decode(bytes).into());
                }
                (b"native_finish_reason", Kind::String) => native = Some(cursor.string()?),
                (b"native_finish_reason", _) => no_native = Some(cursor.skip()?),
                (b"usage", Kind::Object) => {
                    self.usage = Some(usage::read_openai(cursor, reading.facts)?);
                    self.special = true;
                }
                (b"text", Kind::String) => {
                    let token = cursor.string()?;
                    self.generated(token, reading.facts);
                    self.special = true;
                }
                _ => {
                    cursor.skip()?;
                }
            }
        }
        if let Some(message) = other_message {
            self.special = true;
            if !has_usual_message {
                self.read_message(&mut Cursor::resume(bytes, message.start), index.unwrap_or(0), reading)?;
            }
        }
        if index.is_none() && !is_empty {
            let number = format!("\"index\":{},", self.count - 1);
            self.edits.push(replace(Span { start: first, end: first }, number));
        }
        if reading.delivery == Delivery::Streamed && !has_message && !is_empty {
            self.edits.push(replace(Span { start: first, end: first }, *b"\"delta\":{},"));
            self.special = true;
        }
        if let Some(finish) = finish {
            self.special = true;
            self.finish(bytes, finish, &Native { given: native, null: no_native }, index.unwrap_or(0), reading);
        }
        Ok(())
    }

    fn finish(&mut self, bytes: &[u8], finish: StringToken, native: &Native, choice: u32, reading: &mut Reading<'_>) {
        let word = finish.decode(bytes);
        if word.is_empty() {
            // Some vendors write "" if the choice has not ended.
            return;
        }
        let reason = match FinishReason::from_native(&word) {
            // Ollama and others end tool calls with `stop`, and agents then do not run them.
            FinishReason::Stop if reading.begun.has_call(choice) => FinishReason::ToolCalls,
            reason => reason,
        };
        let facts = &mut *reading.facts;
        if facts.finish_reason.is_none() {
            facts.finish_reason = Some(reason);
            let native = native.given.map_or(&*word, |token| token.inner.text(bytes));
            facts.native_finish_reason = Some(native.to_owned());
        }
        let raw = finish.outer().of(bytes);
        let mut text = Vec::with_capacity(64);
        // Clients of the deprecated `functions` test for this word.
        let is_legacy = word == "function_call" && !reading.begun.has_call(choice);
        Json::new(&mut text).string(if is_legacy { &word } else { reason.as_str() });
        match native {
            Native { given: Some(_), .. } => {}
            Native { null: Some(span), .. } => {
                self.edits.push(Edit { span: *span, text: Replacement::Own(raw.to_vec()) });
            }
            Native { .. } => {
                text.extend_from_slice(b",\"native_finish_reason\":");
                text.extend_from_slice(raw);
            }
        }
        self.edits.push(Edit { span: finish.outer(), text: Replacement::Own(text) });
    }

    fn read_message(&mut self, cursor: &mut Cursor<'_>, choice: u32, reading: &mut Reading<'_>) -> Result<(), ScanError> {
        let bytes = cursor.bytes();
        let Reading { delivery, stamp, facts, begun, .. } = reading;
        let mut vendor_reasoning = None;
        let mut reasoning = None;
        let mut details = false;
        let mut object = cursor.enter_object()?;
        // Where the previous field ends, and where a first field that is removed begins.
        let first = cursor.position();
        let mut previous_end = cursor.position();
        let mut removed_from = None;
        while let Some(key) = cursor.next_key(&mut object)? {
            let kind = cursor.kind()?;
            if let Some(start) = removed_from.take() {
                self.edits.push(replace(Span { start, end: key.outer().start }, []));
            }
            match (key.inner.of(bytes), kind) {
                (name @ (b"content" | b"refusal"), Kind::String) => {
                    let token = cursor.string()?;
                    facts.has_refusal |= name[0] == b'r' && !token.inner.is_empty();
                    self.generated(token, facts);
                }
                (b"reasoning_content", Kind::String) => {
                    let token = cursor.string()?;
                    vendor_reasoning = Some(token);
                }
                (b"reasoning", Kind::String) => {
                    let token = cursor.string()?;
                    reasoning = Some(token);
                }
                (b"reasoning_details", Kind::Array) => {
                    let span = self.read_details(cursor)?;
                    details |= !is_empty_array(span.of(bytes));
                    facts.content_seen |= details;
                    if details {
                        facts.reasoning_in = ReasoningPlace::ReasoningDetails;
                    }
                    self.special = true;
                }
                // Clients take any `tool_calls` in a delta for the end of the text.
                (b"tool_calls", Kind::Array)
                    if *delivery == Delivery::Streamed && bytes[cursor.position() + 1..].trim_ascii_start().starts_with(b"]") =>
                {
                    let end = cursor.skip()?.end;
                    if previous_end == first {
                        removed_from = Some(first);
                    } else {
                        self.edits.push(replace(Span { start: previous_end, end }, []));
                    }
                }
                (b"tool_calls", Kind::Array) => {
                    let start = cursor.position();
                    match begun.read(cursor, choice, *delivery, stamp, facts, &mut self.edits)? {
                        Some(arguments) => self.note_text(arguments),
                        None => self.special = true,
                    }
                    self.calls = Some(Span { start, end: cursor.position() });
                }
                (b"function_call" | b"audio", Kind::Object) => {
                    let span = cursor.skip()?;
                    facts.content_seen = true;
                    facts.has_untranslated = true;
                    facts.output_bytes += span.len() as u64;
                    self.special = true;
                }
                (b"content", Kind::Array) => {
                    let start = cursor.position();
                    let parts = Parts::read(cursor)?;
                    let (amount, is_something) = parts.amount();
                    facts.content_seen |= is_something;
                    if parts.has_reasoning() {
                        facts.reasoning_in = facts.reasoning_in.max(ReasoningPlace::ThinkingPart);
                    }
                    facts.output_bytes += amount as u64;
                    self.edits.push(replace(Span { start, end: cursor.position() }, parts.write(bytes, self.reasoning_visibility)));
                    self.special = true;
                }
                (b"images", Kind::Array) => {
                    let span = cursor.skip()?;
                    if !is_empty_array(span.of(bytes)) {
                        facts.content_seen = true;
                        facts.output_bytes += span.len() as u64;
                    }
                    self.special = true;
                }
                _ => {
                    cursor.skip()?;
                }
            }
            previous_end = cursor.position();
        }
        if let Some(start) = removed_from {
            self.edits.push(replace(Span { start, end: previous_end }, []));
        }
        for token in [reasoning, vendor_reasoning].into_iter().flatten() {
            self.hide(token.outer());
        }
        if let Some(token) = reasoning.or(vendor_reasoning)
            && !token.inner.is_empty()
        {
            self.generated(token, facts);
            let place = if vendor_reasoning.is_some() { ReasoningPlace::ReasoningContent } else { ReasoningPlace::Reasoning };
            facts.reasoning_in = facts.reasoning_in.max(place);
            let name = reasoning.is_none();
            if self.reasoning_visibility == ReasoningVisibility::Shown && (name || !details) {
                let end = token.outer().end;
                let text = Replacement::Reasoning { text: token, name, details: (!details).then_some(*delivery) };
                self.edits.push(Edit { span: Span { start: end, end }, text });
            }
        }
        Ok(())
    }

    /// If details are hidden, their readable text is removed. What only the vendor can read is kept, because it must be sent back to the vendor in
    /// the next turn.
    fn read_details(&mut self, cursor: &mut Cursor<'_>) -> Result<Span, ScanError> {
        if self.reasoning_visibility == ReasoningVisibility::Shown {
            return cursor.skip();
        }
        let bytes = cursor.bytes();
        let start = cursor.position();
        let mut readable = SmallVec::<Span, 4>::new();
        let mut opaque = false;
        let mut array = cursor.enter_array()?;
        while cursor.next_element(&mut array)? {
            if cursor.kind()? != Kind::Object {
                cursor.skip()?;
                continue;
            }
            let mut detail = cursor.enter_object()?;
            while let Some(key) = cursor.next_key(&mut detail)? {
                let kind = cursor.kind()?;
                let value = cursor.skip()?;
                match key.inner.of(bytes) {
                    b"signature" | b"data" => opaque |= kind == Kind::String && value.len() > 2,
                    b"text" | b"summary" if kind != Kind::Null => readable.push(value),
                    _ => {}
                }
            }
        }
        let span = Span { start, end: cursor.position() };
        if opaque {
            self.edits.extend(readable.into_iter().map(|span| Edit { span, text: Replacement::Own(b"\"\"".to_vec()) }));
        } else {
            self.hide(span);
        }
        Ok(span)
    }

    fn hide(&mut self, span: Span) {
        if self.reasoning_visibility == ReasoningVisibility::Hidden {
            self.edits.push(Edit { span, text: Replacement::Own(b"null".to_vec()) });
        }
    }

    /// Notes text, reasoning or a refusal. An empty text is no token.
    fn generated(&mut self, token: StringToken, facts: &mut Facts) {
        if token.inner.is_empty() {
            return;
        }
        facts.content_seen = true;
        facts.output_bytes += token.inner.len() as u64;
        self.note_text(token.inner);
    }

    fn note_text(&mut self, text: Span) {
        self.special |= self.text.replace(text).is_some();
    }
}

fn is_empty_array(array: &[u8]) -> bool {
    array.iter().all(|byte| matches!(byte, b'[' | b']') || byte.is_ascii_whitespace()) && array.len() < 64
}
