//! The collector through which each API lists its texts.
//!
//! A check must see whatever a provider may read. So a field that is given twice is visited twice, and names match in any case, with or without
//! underscores: Google accepts `snake_case`, and servers written in Go ignore case.

use std::{borrow::Cow, collections::HashMap};

use bytes::Bytes;
use smallvec::SmallVec;
use tidegate_json::{
    quoted,
    scan::{self, Kind, ScanError, Span},
};

use super::{Embedded, Encoding, Interruption, Signing, TextForm, TextInfo, TextRole, Texts, file};
use crate::call::{Body, JsonField};

/// Collects the texts of one document.
pub struct Collector {
    texts: Texts,
    /// Where the JSON that is being visited begins in the document.
    offset: usize,
    is_stream: bool,
    /// In a stream: the entries of the reasoning that has no signature yet, by item.
    unsigned: HashMap<u32, Vec<usize>>,
    /// See [`TextInfo::item`]; applies to the texts that are added next.
    pub item: u32,
    /// See [`TextInfo::block`]; applies to the texts that are added next.
    pub block: u32,
}

/// Whether reasoning has a signature.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Signed {
    No,
    Yes,
    /// In a stream, it may still get one. In a whole document, this means no.
    NotYet(Signing),
}

impl Signed {
    /// For a text that a stream may sign later.
    pub fn or_later(self, signing: Signing) -> Self {
        if self == Self::Yes { self } else { Self::NotYet(signing) }
    }
}

impl Collector {
    /// The texts that `visit` finds in a JSON document.
    pub fn document(body: Body, visit: impl FnOnce(&Object<'_>, &mut Self)) -> Result<Texts, ScanError> {
        let mut collector = Self::new(Bytes::clone(&body));
        collector.texts.roots.push(0);
        // Some hosts of Google's API put a response into a list.
        if let Some(root) = Node::root(&body)?.objects().next() {
            visit(&root, &mut collector);
        }
        Ok(Texts { outline: body.into_outline(), ..collector.texts })
    }

    /// The texts that `visit` finds in the events of `chunk`, which holds whole events as this crate writes them: the JSON of each on one line.
    pub fn stream(chunk: Bytes, mut visit: impl FnMut(&Object<'_>, &mut Self)) -> Result<Texts, ScanError> {
        let mut collector = Self { is_stream: true, ..Self::new(chunk.clone()) };
        let mut start = 0;
        for end in memchr::memchr_iter(b'\n', &chunk).chain([chunk.len()]) {
            // The data of an event, or an element of the one array that Google streams.
            let json = [b"data:".as_slice(), b"[", b","].iter().find_map(|prefix| chunk[start..end].strip_prefix(*prefix));
            start = end + 1;
            let Some(json) = json.map(<[u8]>::trim_ascii_start).filter(|json| json.starts_with(b"{")) else { continue };
            collector.offset = end - json.len();
            collector.item = 0;
            collector.block = 0;
            collector.texts.roots.push(collector.offset);
            let body = Body::check(chunk.slice(collector.offset..end))?;
            visit(&Node::root(&body)?.object(), &mut collector);
        }
        Ok(collector.texts)
    }

    fn new(document: Bytes) -> Self {
        Self { texts: Texts { document, ..Texts::default() }, unsigned: HashMap::new(), offset: 0, is_stream: false, item: 0, block: 0 }
    }

    /// Adds the strings in these fields of `object`.
    pub fn add(&mut self, object: &Object<'_>, names: &[&str], role: TextRole, form: TextForm) {
        for node in names.iter().flat_map(|name| object.all(name)) {
            self.string(node, role, form);
        }
    }

    /// Adds `node` if it is a string.
    pub fn string(&mut self, node: Node<'_>, role: TextRole, form: TextForm) {
        if node.kind == Kind::String {
            self.push(self.in_document(node.span), None, self.info(role, form));
        }
    }

    /// Adds the reasoning in these fields of `object`.
    pub fn reasoning(&mut self, object: &Object<'_>, names: &[&str], signed: Signed, form: TextForm) {
        let first = self.texts.entries.len();
        self.add(object, names, TextRole::Reasoning, form);
        let added = first..self.texts.entries.len();
        match signed {
            Signed::NotYet(signing) if self.is_stream && !added.is_empty() => {
                self.texts.entries[first..].iter_mut().for_each(|entry| entry.info.signing = Some(signing));
                self.unsigned.entry(self.item).or_default().extend(added);
            }
            Signed::No | Signed::NotYet(_) => {}
            Signed::Yes => {
                self.texts.entries[first..].iter_mut().for_each(|entry| entry.info.is_editable = false);
                self.signature();
            }
        }
    }

    /// Notes a signature. In a stream, it covers the reasoning of this item so far.
    pub fn signature(&mut self) {
        if !self.is_stream {
            return;
        }
        for entry in self.unsigned.remove(&self.item).into_iter().flatten() {
            let info = &mut self.texts.entries[entry].info;
            info.is_editable = false;
            info.signing = None;
        }
        if self.texts.signed_items.last() != Some(&self.item) {
            self.texts.signed_items.push(self.item);
        }
    }

    /// Notes an [`Interruption`]. Only an API that does not number the blocks of a stream needs this.
    pub fn interruption(&mut self) {
        if self.is_stream {
            self.texts.interruptions.push(Interruption { next_text: self.texts.count, item: self.item });
        }
    }

    /// Adds an element of a prompt: a string, a token ID, or a list of token IDs.
    pub fn string_or_tokens(&mut self, node: Node<'_>, role: TextRole) {
        if node.elements().next().is_some_and(|first| first.kind == Kind::Number) {
            self.texts.token_ids.get_or_insert(node.span);
        }
        self.string(node, role, TextForm::Whole);
    }

    /// Adds a content: a string, or a list of strings and parts. `part` visits each part.
    pub fn content(&mut self, node: Node<'_>, role: TextRole, form: TextForm, mut part: impl FnMut(&Object<'_>, &mut Self)) {
        for element in node.elements() {
            match element.kind {
                Kind::Object => part(&element.object(), self),
                _ => self.string(element, role, form),
            }
        }
    }

    /// Notes the `name` of a tool call, if `object` has one, before its arguments are added.
    pub fn tool_call(&mut self, object: &Object<'_>) {
        if !self.is_stream
            && let Some(name) = object.all("name").find(|name| name.kind == Kind::String)
        {
            self.texts.tool_calls.push((self.texts.count, name.span));
        }
    }

    /// Adds the field names, strings and numbers of a JSON value.
    pub fn values(&mut self, node: Node<'_>, role: TextRole) {
        self.push(self.in_document(node.span), None, self.info(role, TextForm::Whole));
    }

    /// Adds arguments that are JSON inside a string. If they are not JSON, they are one text.
    pub fn arguments(&mut self, node: Node<'_>) {
        let Some(json) = node.string() else { return self.values(node, TextRole::ToolArguments) };
        if !json.trim_start().starts_with(['{', '[']) || scan::check(json.as_bytes()).is_err() {
            return self.string(node, TextRole::ToolArguments, TextForm::Whole);
        }
        self.embed(node, json.into_owned().into(), TextRole::ToolArguments, Encoding::Json);
    }

    /// Adds a text file in base64. Bytes that are not UTF-8 are read as replacement characters.
    pub fn encoded_text(&mut self, node: Node<'_>, role: TextRole) {
        self.file(node, "text/plain", role);
    }

    /// Adds the file in the field `data` of `object`, if it is text. It is in base64, and its media type is in the field `media_type`.
    pub fn inline_file(&mut self, object: &Object<'_>, media_type: &str, data: &str, role: TextRole) {
        // A type that is given twice could be read either way, so the content decides.
        let media_type = if object.all(media_type).count() == 1 { object.word(media_type) } else { Cow::Borrowed("") };
        for node in object.all(data) {
            self.file(node, &media_type, role);
        }
    }

    /// Adds the text files in these fields of `object`. Each is a data URL, or base64 without a media type.
    pub fn file_urls(&mut self, object: &Object<'_>, names: &[&str], role: TextRole) {
        for node in names.iter().flat_map(|name| object.all(name)) {
            self.file(node, "", role);
        }
    }

    fn file(&mut self, node: Node<'_>, media_type: &str, role: TextRole) {
        let Some(written) = node.string() else { return };
        let (media_type, data, is_url) = match file::split_data_url(&written) {
            Some((media_type, data)) => (media_type, data, true),
            None => (media_type, &*written, false),
        };
        match file::read(media_type, data) {
            file::Content::Text(text) => {
                // An edited file is UTF-8, so its `charset` is dropped.
                let prefix = if is_url { format!("data:{media_type};base64,") } else { String::new() };
                self.embed(node, quoted(&text).into(), role, Encoding::File { prefix });
            }
            file::Content::UndecodableText => self.string(node, role, TextForm::Whole),
            file::Content::Other => {}
        }
    }

    fn embed(&mut self, node: Node<'_>, json: Bytes, role: TextRole, encoding: Encoding) {
        let within = u32::try_from(self.texts.embedded.len()).ok();
        let all = Span { start: 0, end: json.len() };
        self.texts.embedded.push(Embedded { string: self.in_document(node.span), json, encoding });
        self.push(all, within, self.info(role, TextForm::Whole));
    }

    /// Calls `visit` for each element of the lists in the field `name`, with [`Collector::item`] set to its index.
    pub fn items(&mut self, object: &Object<'_>, name: &str, mut visit: impl FnMut(Node<'_>, &mut Self)) {
        for (index, element) in object.all(name).flat_map(|list| (0..).zip(list.elements())) {
            self.item = index;
            visit(element, self);
        }
        self.item = 0;
    }

    /// The same for choices, which have their number in the field `index`.
    pub fn choices(&mut self, object: &Object<'_>, name: &str, mut visit: impl FnMut(&Object<'_>, &mut Self)) {
        self.items(object, name, |choice, collector| {
            let choice = choice.object();
            collector.item = choice.number("index").unwrap_or(collector.item);
            visit(&choice, collector);
        });
    }

    fn info(&self, role: TextRole, form: TextForm) -> TextInfo {
        let block = if self.is_stream { self.block } else { 0 };
        TextInfo { role, form, item: self.item, block, is_editable: true, signing: None }
    }

    fn in_document(&self, span: Span) -> Span {
        Span { start: self.offset + span.start, end: self.offset + span.end }
    }

    fn push(&mut self, span: Span, within: Option<u32>, info: TextInfo) {
        self.texts.push(span, within, info);
    }
}

/// A value of a checked document. A value of an unexpected type has no fields and no text.
#[derive(Clone, Copy)]
pub struct Node<'a> {
    body: &'a Body,
    span: Span,
    kind: Kind,
}

impl<'a> Node<'a> {
    fn root(body: &'a Body) -> Result<Self, ScanError> {
        let mut cursor = body.cursor(0);
        Ok(Self { body, kind: cursor.kind()?, span: Span { start: cursor.position(), end: body.len() } })
    }

    /// False for `null`, which some hosts write for a field that is not set.
    pub fn is_object(self) -> bool {
        self.kind == Kind::Object
    }

    /// The fields.
    pub fn object(self) -> Object<'a> {
        let fields = if self.kind == Kind::Object { self.body.fields(self.span.start).ok() } else { None };
        Object { body: self.body, fields: fields.unwrap_or_default() }
    }

    /// The elements of an array. Any other value counts as a list of one.
    pub fn elements(self) -> impl Iterator<Item = Self> + use<'a> {
        let mut alone = (self.kind != Kind::Array).then_some(self);
        let mut array = alone.is_none().then(|| Box::new(self.body.cursor(self.span.start))).and_then(|mut cursor| {
            let fields = cursor.enter_array().ok()?;
            Some((cursor, fields))
        });
        let mut next = move || {
            let (cursor, fields) = array.as_mut()?;
            cursor.next_element(fields).ok().filter(|has_next| *has_next)?;
            Some(Self { kind: cursor.kind().ok()?, span: cursor.skip().ok()?, ..self })
        };
        std::iter::from_fn(move || alone.take().or_else(&mut next)).fuse()
    }

    /// The elements as objects.
    pub fn objects(self) -> impl Iterator<Item = Object<'a>> + use<'a> {
        self.elements().map(Self::object)
    }

    fn string(self) -> Option<Cow<'a, str>> {
        (self.kind == Kind::String)
            .then(|| self.body.cursor(self.span.start).string().ok())
            .flatten()
            .map(|string| string.decode(self.body))
    }
}

/// The fields of an object.
pub struct Object<'a> {
    body: &'a Body,
    fields: SmallVec<JsonField, 8>,
}

impl<'a> Object<'a> {
    /// The values of the fields with this name, which is given in lower case.
    pub fn all(&self, name: &str) -> impl Iterator<Item = Node<'a>> {
        let named = self.fields.iter().filter(move |field| match field.key.is_escaped() {
            true => letters(field.key.decode(self.body).as_bytes()).eq(letters(name.as_bytes())),
            false => letters(field.key.inner.of(self.body)).eq(letters(name.as_bytes())),
        });
        named.map(|field| Node { body: self.body, span: field.value, kind: field.kind })
    }

    /// The objects in the fields with this name: each value, or each of its elements.
    pub fn objects(&self, name: &str) -> impl Iterator<Item = Self> {
        self.all(name).flat_map(Node::objects)
    }

    /// The string in a field such as `type` or `role`; empty if there is none.
    pub fn word(&self, name: &str) -> Cow<'a, str> {
        self.all(name).filter_map(Node::string).last().unwrap_or_default()
    }

    /// The whole number in a field such as `index`.
    pub fn number(&self, name: &str) -> Option<u32> {
        self.all(name).last()?.span.text(self.body).parse().ok()
    }

    /// Whether a field is `true`.
    pub fn is_true(&self, name: &str) -> bool {
        self.all(name).any(|node| node.span.of(self.body) == b"true")
    }

    /// Whether one of these fields holds a signature.
    pub fn signed(&self, names: &[&str]) -> Signed {
        let is_signed = names.iter().flat_map(|name| self.all(name)).any(|node| node.kind == Kind::String && node.span.len() > 2);
        if is_signed { Signed::Yes } else { Signed::No }
    }
}

fn letters(name: &[u8]) -> impl Iterator<Item = u8> {
    name.iter().copied().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase())
}
