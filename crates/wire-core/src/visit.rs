//! Visits and edits the texts of a request, a response or a chunk of a stream, in any client API.
//!
//! [`Texts`] lists the texts with what each one is. The list owns its document, so it can wait for an external service before the edits are made.
//! Everything that is not replaced keeps its bytes. Time and memory are linear in the size of the document, and nothing here runs unless it is
//! called.
//!
//! Tool definitions, names, URLs, citations and unknown blocks are listed only by [`Texts::with_other_strings`], and binary data never is.
//! An attached text file is decoded, and listed as one text.

mod collector;
mod file;
mod leaves;
mod other;
mod path;
mod template;

use std::{borrow::Cow, collections::BTreeMap};

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use smallvec::SmallVec;
use tidegate_json::{
    Edits, quoted,
    scan::{Cursor, Outline, Span, StringToken},
};

pub use self::collector::{Collector, Node, Object, Signed};
use self::leaves::Leaves;
pub use self::template::{EventTemplate, TemplateMatch};

/// The texts of one document, and the replacements for some of them.
#[derive(Debug, Default)]
pub struct Texts {
    document: Bytes,
    /// Empty for a stream.
    outline: Outline,
    /// Where each JSON value begins: one for a request or response, and one per event for a stream.
    roots: SmallVec<usize, 2>,
    entries: Vec<Entry>,
    /// The number of texts in all entries.
    count: usize,
    /// JSON strings, by the index of the text that they replace.
    replacements: BTreeMap<usize, Box<[u8]>>,
    embedded: Vec<Embedded>,
    signed_items: Vec<u32>,
    interruptions: Vec<Interruption>,
    /// The name of each tool that is called, with the index of the next text.
    tool_calls: Vec<(usize, Span)>,
    /// The first input that is given as token IDs.
    token_ids: Option<Span>,
}

/// Tool arguments that the API writes as JSON inside a string, or a text file in base64.
#[derive(Debug)]
struct Embedded {
    string: Span,
    /// The arguments, or the file as a JSON string.
    json: Bytes,
    encoding: Encoding,
}

/// How the string of an [`Embedded`] holds its content.
#[derive(Debug, PartialEq, Eq)]
enum Encoding {
    Json,
    /// In base64, after `prefix`: the start of a data URL, or nothing.
    File {
        prefix: String,
    },
}

/// A part of a stream that ends the model's text, such as an image.
#[derive(Debug, Clone, Copy)]
pub struct Interruption {
    /// The [`TextRef::index`] of the text that follows it.
    pub next_text: usize,
    /// Its choice.
    pub item: u32,
}

/// One text of a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TextRef<'a> {
    /// Its number, for [`Texts::replace`].
    pub index: usize,
    /// The decoded text, as it is in the document.
    pub text: Cow<'a, str>,
    /// What it is.
    pub info: TextInfo,
}

/// What a text is. In a stream, deltas with the same `role`, `item` and `block` continue the same text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TextInfo {
    /// Whose text it is.
    pub role: TextRole,
    /// Whether it is complete.
    pub form: TextForm,
    /// The index of the message or input in a request, or of the choice in a response. It is 0 for a system prompt in a field of its own.
    pub item: u32,
    /// In a stream: the number of the block or tool call within its choice.
    pub block: u32,
    /// False for reasoning that is signed: after a change, its vendor would reject it in the next turn.
    pub is_editable: bool,
    /// For streamed reasoning whose signature may follow in a later chunk; see [`Texts::signed_items`].
    pub signing: Option<Signing>,
}

/// Until when a signature can follow streamed reasoning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Signing {
    /// Before the choice goes on with a text or a tool call.
    InBlock,
    /// Up to the end of the stream.
    AnyTime,
}

/// Whose text it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TextRole {
    /// A system or developer prompt.
    System,
    /// A user message, a prompt, or an input to embed or rerank.
    User,
    /// The model's output, now or in an earlier turn.
    Assistant,
    /// The model's reasoning, or a summary of it.
    Reasoning,
    /// The arguments of a tool call.
    ToolArguments,
    /// The result of a tool call.
    ToolResult,
    /// The URL of an image or a file that the provider fetches. It is listed with the other strings.
    MediaUrl,
    /// Any other string; see [`Texts::with_other_strings`].
    Other,
}

/// Whether a text is complete.
///
/// Arguments and results that are JSON are listed value by value, so no replacement can make them invalid. A number that is replaced becomes a
/// string.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum TextForm {
    /// A complete text. The last events of a Responses stream repeat their deltas in this form.
    Whole,
    /// The name of a field in JSON arguments or results.
    FieldName,
    /// A part of a streamed text.
    Delta,
    /// A part of streamed JSON arguments, cut anywhere. The edited parts together must still be JSON.
    JsonDelta,
}

/// Why a text was not replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ReplaceError {
    /// See [`TextInfo::is_editable`].
    #[error("signed reasoning cannot be edited")]
    Signed,
    /// The index is not one of this document.
    #[error("the document has no text with this index")]
    NoSuchText,
}

/// One text, or all texts of a JSON value. Those are found again when they are needed: a list of numbers has one in every 2 bytes.
#[derive(Debug)]
struct Entry {
    /// A JSON value.
    span: Span,
    /// The index in [`Texts::embedded`] of the JSON that `span` lies in; `None` for the document itself.
    within: Option<u32>,
    info: TextInfo,
    /// The index of its first text.
    first: usize,
    /// `span` is several strings of a list, with the commas between them.
    is_run: bool,
}

impl Texts {
    /// The size of the document, in bytes.
    pub fn document_len(&self) -> usize {
        self.document.len()
    }

    /// The texts, message by message. Each is decoded when it is reached.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = TextRef<'_>> {
        let mut texts = self.entries.iter().flat_map(|entry| self.leaves(entry).map(move |leaf| (entry, leaf)));
        (0..self.count).map(move |index| {
            let (entry, (span, form)) = texts.next().expect("`push` has counted the same leaves");
            self.text(index, entry, span, form)
        })
    }

    /// Like [`Texts::iter`], without attached files, and with `true`, `false` and `null` in arguments and results. Each has the index of the first
    /// text in its JSON value.
    pub fn with_literals(&self) -> impl Iterator<Item = TextRef<'_>> {
        let is_file = |entry: &Entry| entry.within.is_some_and(|within| self.embedded[within as usize].encoding != Encoding::Json);
        let entries = self.entries.iter().filter(move |entry| !is_file(entry));
        let leaves = entries.flat_map(|entry| self.leaves(entry).with_literals().map(move |leaf| (entry, leaf)));
        leaves.map(|(entry, (span, form))| self.text(entry.first, entry, span, form))
    }

    #[inline]
    fn text(&self, index: usize, entry: &Entry, span: Span, form: TextForm) -> TextRef<'_> {
        let json = self.json(entry);
        // The document was checked, so a string needs no second search for its end.
        let text = match span.of(json) {
            [b'"', inner @ .., b'"'] => StringToken::new(span.start + 1, span.end - 1, memchr::memchr(b'\\', inner).is_some()).decode(json),
            _ => span.text(json).into(),
        };
        TextRef { index, text, info: TextInfo { form, ..entry.info } }
    }

    /// Replaces the text with this [`TextRef::index`]. The last replacement counts.
    pub fn replace(&mut self, index: usize, text: &str) -> Result<(), ReplaceError> {
        if index >= self.count {
            return Err(ReplaceError::NoSuchText);
        }
        let entry = &self.entries[self.entries.partition_point(|entry| entry.first <= index) - 1];
        if !entry.info.is_editable {
            return Err(ReplaceError::Signed);
        }
        self.replacements.insert(index, quoted(text).into());
        Ok(())
    }

    /// Like [`Texts::iter`], but with the replacements so far.
    pub fn current(&self) -> impl Iterator<Item = TextRef<'_>> {
        self.iter().map(|text| match self.replacements.get(&text.index) {
            Some(json) => TextRef { text: Cursor::resume(json, 0).string().map(|string| string.decode(json)).unwrap_or_default(), ..text },
            None => text,
        })
    }

    /// In a stream: the choices whose reasoning gets a signature in this chunk.
    pub fn signed_items(&self) -> &[u32] {
        &self.signed_items
    }

    /// In a stream: where a text ends although later deltas have its `role`, `item` and `block`.
    pub fn interruptions(&self) -> &[Interruption] {
        &self.interruptions
    }

    /// In a stream: the role of the texts, if there are some, all are editable deltas of that role, and nothing is signed. Other strings do not count.
    pub fn role_of_deltas(&self) -> Option<TextRole> {
        let role = self.content().next()?.info.role;
        let is_delta = |info: TextInfo| matches!(info.form, TextForm::Delta | TextForm::JsonDelta) && info.is_editable && info.role == role;
        (self.signed_items.is_empty() && self.content().all(|entry| is_delta(entry.info))).then_some(role)
    }

    /// Outside a stream: the name in each tool call, as it is written, and the index of the text that follows it.
    pub fn tool_calls(&self) -> impl Iterator<Item = (usize, &str)> {
        self.tool_calls.iter().map(|(next, name)| (*next, name.unquoted().text(&self.document)))
    }

    /// Whether any text was replaced.
    pub fn is_edited(&self) -> bool {
        !self.replacements.is_empty()
    }

    /// The document with its replacements. Without any, it is not copied.
    pub fn finish(mut self) -> Bytes {
        if !self.is_edited() {
            return self.document;
        }
        let mut edits = Edits::default();
        let mut all = std::mem::take(&mut self.replacements);
        for entry in &self.entries {
            if all.is_empty() {
                break;
            }
            let embedded = entry.within.map(|within| &self.embedded[within as usize]);
            let numbered = self.leaves(entry).zip(entry.first..);
            let mut replacements = numbered.filter_map(|((span, _), index)| Some((span, all.remove(&index)?))).peekable();
            match embedded {
                None => replacements.for_each(|(span, text)| edits.replace(span, text)),
                Some(Embedded { string, encoding: Encoding::File { prefix }, .. }) => {
                    for (_, json) in replacements {
                        let text = Cursor::resume(&json, 0).string().map(|text| text.decode(&json)).unwrap_or_default();
                        let mut file = prefix.clone();
                        STANDARD.encode_string(&*text, &mut file);
                        edits.replace(*string, quoted(&file));
                    }
                }
                Some(Embedded { string, json, .. }) if replacements.peek().is_some() => {
                    let mut inner = Edits::default();
                    replacements.for_each(|(span, text)| inner.replace(span, text));
                    edits.replace(*string, quoted(&String::from_utf8_lossy(&inner.apply(json).concat())));
                }
                Some(_) => {}
            }
        }
        edits.apply(&self.document).concat().into()
    }

    /// Adds the texts of the value at `span`.
    fn push(&mut self, span: Span, within: Option<u32>, info: TextInfo) {
        let entry = Entry { span, within, info, first: self.count, is_run: false };
        let count = self.leaves(&entry).count();
        self.count += count;
        self.entries.extend((count > 0).then_some(entry));
    }

    /// The entries that are neither empty nor other strings.
    fn content(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| entry.info.role != TextRole::Other && entry.span.of(self.json(entry)) != b"\"\"")
    }

    fn leaves(&self, entry: &Entry) -> Leaves<'_> {
        Leaves::of(self.json(entry), entry)
    }

    fn json(&self, entry: &Entry) -> &[u8] {
        entry.within.map_or(&self.document, |within| &self.embedded[within as usize].json)
    }
}
