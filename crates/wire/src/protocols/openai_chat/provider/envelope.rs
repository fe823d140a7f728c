//! The top-level fields that a non-streamed response and a chunk share, and how they are rewritten with the gateway's identity.

use bytes::BufMut;
use smallvec::SmallVec;
use tidegate_json::scan::{Checked, Cursor, Kind, ScanError, Span};

use super::calls::Delivery;
use super::choices::{self, Choices, Reading, Replacement};
use crate::model::facts::Facts;
use crate::model::usage::{self, VendorFields};

/// The top level of a response or a chunk. Spans lie in `bytes`.
#[derive(Debug)]
pub(super) struct Envelope<'a> {
    bytes: &'a [u8],
    /// Fields that are copied as they came, `choices` among them.
    kept: SmallVec<Span, 8>,
    /// The upstream's `created`.
    pub(super) created: Option<u64>,
    pub(super) choices: Choices,
    /// The top-level usage object, and those of its fields that we copy.
    pub(super) usage: Option<(Span, VendorFields)>,
    /// A top-level `error` that is not null, or a body that is an error as a whole.
    pub(super) error: Option<Span>,
    /// Whether there is a `system_fingerprint`.
    pub(super) fingerprint: bool,
    /// What stands between the quotes of `obfuscation`.
    pub(super) padding: Option<Span>,
    /// Number of unknown fields.
    pub(super) unknown: usize,
    /// Whether there is a `choices`.
    pub(super) has_choices: bool,
}

impl<'a> Envelope<'a> {
    /// Reads one JSON object, and stores its facts in `facts`.
    pub(super) fn read(bytes: &'a [u8], reading: &mut Reading<'_>) -> Result<Self, ScanError> {
        let mut response = Self {
            bytes,
            kept: SmallVec::new(),
            created: None,
            choices: Choices::default(),
            usage: None,
            error: None,
            fingerprint: false,
            padding: None,
            unknown: 0,
            has_choices: false,
        };
        let mut says_error = false;
        let mut cursor = Cursor::open(bytes)?;
        let mut object = cursor.enter_object()?;
        while let Some(key) = cursor.next_key(&mut object)? {
            let kind = cursor.kind()?;
            let start = key.outer().start;
            let name = key.inner.of(bytes);
            if name == b"choices" && !response.has_choices {
                response.has_choices = true;
                response.choices = choices::read(&mut cursor, reading)?;
                response.kept.push(Span { start, end: cursor.position() });
                continue;
            }
            let facts = &mut *reading.facts;
            if name == b"usage" && kind == Kind::Object {
                response.usage = Some(usage::read_openai(&mut cursor, facts)?);
                continue;
            }
            let value = cursor.skip()?;
            match name {
                b"id" => {
                    if kind == Kind::String && facts.upstream_id.is_none() {
                        facts.upstream_id = Some(text(bytes, value)).filter(|id| !id.is_empty());
                    }
                    continue;
                }
                // These fields are written again.
                b"provider" | b"model" | b"choices" | b"usage" => continue,
                b"object" => {
                    says_error |= value.of(bytes) == b"\"error\"";
                    continue;
                }
                b"error" => {
                    if kind != Kind::Null {
                        response.error = Some(value);
                    }
                    continue;
                }
                b"created" => response.created = value.text(bytes).parse().ok(),
                b"service_tier" => {
                    if kind == Kind::String && facts.service_tier.is_none() {
                        facts.service_tier = Some(text(bytes, value));
                    }
                }
                b"x_groq" if kind == Kind::Object && facts.usage.is_none() => read_groq_usage(value.of(bytes), facts)?,
                // MiniMax reports errors here, also with status 200.
                b"base_resp" if kind == Kind::Object => {
                    says_error |= !matches!(Checked::alone(value.text(bytes)).pick(["status_code"])[0].get(), "0" | "null");
                    response.unknown += 1;
                }
                b"system_fingerprint" => response.fingerprint = true,
                b"obfuscation" => response.padding = (kind == Kind::String).then(|| value.unquoted()),
                _ => response.unknown += 1,
            }
            response.kept.push(Span { start, end: value.end });
        }
        cursor.finish()?;
        if says_error && response.error.is_none() {
            response.error = Some(Span { start: 0, end: bytes.len() });
        }
        Ok(response)
    }

    /// Whether the next response of the same form can differ only in the text of its one choice, and in its padding.
    pub(super) fn is_plain(&self) -> bool {
        !self.choices.special && self.choices.text.is_some() && self.usage.is_none() && self.error.is_none()
    }

    /// The upstream's usage object, at the top level or in a choice.
    pub(super) fn take_usage(&mut self) -> Option<(&'a [u8], VendorFields)> {
        let (span, theirs) = self.usage.take().or_else(|| self.choices.usage.take())?;
        Some((span.of(self.bytes), theirs))
    }

    /// Appends everything but the generated text. `out` already has the opening brace and our own fields; the closing brace is not written.
    pub(super) fn write(mut self, out: &mut Template) {
        self.choices.edits.sort_by_key(|edit| (edit.span.start, edit.span.end));
        let mut edits = self.choices.edits.into_iter().peekable();
        let text = self.choices.text;
        for field in self.kept {
            out.own(b",");
            let mut at = field.start;
            while let Some(edit) = edits.next_if(|edit| edit.span.end <= field.end) {
                out.copy(self.bytes, Span { start: at, end: edit.span.start }, text);
                match edit.text {
                    Replacement::Own(bytes) => out.own(&bytes),
                    Replacement::Reasoning { text: token, name, details } => {
                        if name {
                            out.own(b",\"reasoning\":");
                            out.copy(self.bytes, token.outer(), text);
                        }
                        if let Some(delivery) = details {
                            out.own(b",\"reasoning_details\":[{\"type\":\"reasoning.text\",\"text\":");
                            out.copy(self.bytes, token.outer(), text);
                            // SDKs would join the `format` of all chunks.
                            if delivery == Delivery::Whole {
                                out.own(b",\"format\":\"unknown\"");
                            }
                            out.own(b",\"index\":0}]");
                        }
                    }
                }
                at = edit.span.end;
            }
            out.copy(self.bytes, Span { start: at, end: field.end }, text);
        }
    }
}

/// Output that remembers the offsets of the generated text, so that the next chunk of the same form needs only its own text filled in.
#[derive(Debug, Default)]
pub(super) struct Template {
    pub(super) bytes: Vec<u8>,
    /// Offsets in `bytes` at which the text belongs; the text itself is not part of `bytes`.
    pub(super) holes: SmallVec<usize, 3>,
}

impl Template {
    pub(super) fn own(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Copies `span`, with a hole instead of `text`.
    fn copy(&mut self, bytes: &[u8], span: Span, text: Option<Span>) {
        match text {
            Some(hole) if span.start <= hole.start && hole.end <= span.end => {
                self.own(Span { start: span.start, end: hole.start }.of(bytes));
                self.holes.push(self.bytes.len());
                self.own(Span { start: hole.end, end: span.end }.of(bytes));
            }
            _ => self.own(span.of(bytes)),
        }
    }

    /// Appends the template to `out` with `text` in every hole.
    pub(super) fn fill(&self, text: &[u8], out: &mut impl BufMut) {
        let mut at = 0;
        for &hole in &self.holes {
            out.put_slice(&self.bytes[at..hole]);
            out.put_slice(text);
            at = hole;
        }
        out.put_slice(&self.bytes[at..]);
    }
}

fn text(bytes: &[u8], value: Span) -> String {
    let token = Cursor::resume(bytes, value.start).string();
    token.map(|token| token.decode(bytes).into_owned()).unwrap_or_default()
}

/// Older Groq models report usage in a separate field.
fn read_groq_usage(x_groq: &[u8], facts: &mut Facts) -> Result<(), ScanError> {
    let mut cursor = Cursor::resume(x_groq, 0);
    let mut object = cursor.enter_object()?;
    while let Some(key) = cursor.next_key(&mut object)? {
        if cursor.kind()? == Kind::Object && key.is(x_groq, "usage") {
            usage::read_openai(&mut cursor, facts)?;
        } else {
            cursor.skip()?;
        }
    }
    Ok(())
}
