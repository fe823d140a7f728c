//! A streamed answer, chunk by chunk.
//!
//! Almost every chunk of a stream is the chunk before it with another text in the same place. So the reader remembers the bytes before and after
//! the text, and what was written for that chunk. A chunk that matches both needs two comparisons, one search for the end of the string, and one
//! copy. Any other chunk is read in full, which costs a few hundred nanoseconds.

use bytes::{Bytes, BytesMut};

use super::{
    answer::{Answer, Template},
    calls::{Begun, Pieces},
    choices::Reading,
    pieces,
};
use crate::{
    api::chat,
    canonical::Position,
    failure::{self, Failure, FailureKind},
    prefetch::prefetch,
    scan,
    sse::Event,
    usage::RawUsage,
};

/// Reads the chunks of one stream.
#[derive(Debug, Default)]
pub(crate) struct StreamDecoder {
    done: bool,
    begun: Begun,
    created: Option<u64>,
    /// `data: {` and the members that say who answers.
    preamble: Vec<u8>,
    form: Option<Form>,
    usage: Option<RawUsage>,
}

/// The form of the last plain chunk.
#[derive(Debug)]
struct Form {
    /// The bytes before the text, including its opening quote.
    before: Vec<u8>,
    /// The bytes after the text, beginning with its closing quote.
    behind: Vec<u8>,
    /// The output for that chunk.
    template: Template,
}

impl StreamDecoder {
    pub(crate) fn push_event(&mut self, event: Event<'_>, at: &mut Position<'_>) -> Result<(), Failure> {
        if !at.writer.stream.takes_chunks() {
            let mut chunks = BytesMut::with_capacity(event.data.len() + 256);
            let result = self.push_chunk(event, &mut Position { out: &mut chunks, ..at.again() });
            pieces::hand_over(&chunks, at.stamp, &mut at.writer.stream, at.out);
            return result;
        }
        self.push_chunk(event, at)
    }

    /// Reads one chunk, and writes one for a caller of chat completions.
    fn push_chunk(&mut self, event: Event<'_>, at: &mut Position<'_>) -> Result<(), Failure> {
        if self.done {
            return Ok(());
        }
        if event.name.is_empty()
            && let Some(form) = &self.form
            && let Some(text) = form.text(event.data)
        {
            at.facts.content_seen = true;
            at.facts.output_bytes += text.len() as u64;
            form.template.fill(text, at.out);
            return Ok(());
        }
        self.push_other(event, at)
    }

    /// Fetches what a plain chunk needs.
    pub(crate) fn prefetch(&self) {
        prefetch(self);
        if let Some(Form { before, behind, template }) = &self.form {
            for bytes in [before, behind, &template.bytes] {
                prefetch(bytes.as_slice());
            }
        }
    }

    /// Whether `[DONE]` was seen.
    pub(crate) fn finished(&self) -> bool {
        self.done
    }

    /// The upstream's usage object, for its unknown members.
    pub(crate) fn raw_usage(&self) -> Option<&RawUsage> {
        self.usage.as_ref()
    }

    /// The upstream's creation time, so that all chunks carry the same.
    pub(crate) fn created(&self) -> Option<u64> {
        self.created
    }

    fn push_other(&mut self, event: Event<'_>, at: &mut Position<'_>) -> Result<(), Failure> {
        let data = event.data.trim_ascii();
        if data.is_empty() {
            return Ok(());
        }
        if data == b"[DONE]" {
            self.done = true;
            return Ok(());
        }
        if event.name == b"error" {
            return Err(failure::reported_in_body(data));
        }
        let Position { stamp, facts, writer, out, .. } = at;
        let was_finished = facts.finish_reason.is_some();
        let mut reading = Reading { pieces: Pieces::Streamed, stamp, thoughts: writer.thoughts, facts, begun: &mut self.begun };
        let mut chunk = Answer::read(data, &mut reading).map_err(|error| {
            Failure::seen(FailureKind::Malformed, format!("the upstream's stream holds a chunk that is not valid: {error}"))
        })?;
        if let Some(error) = chunk.error {
            return Err(failure::reported_in_body(error.of(data)));
        }
        self.created = self.created.or(chunk.created.filter(|created| *created > 0));
        if let (Some(calls), Some(pieces)) = (&mut writer.calls, chunk.choices.calls) {
            calls.read(pieces.of(data));
        }
        let plain = chunk.is_plain();
        let reports_usage = chunk.usage.is_some();
        if let Some((raw, theirs)) = chunk.take_usage() {
            self.usage = Some(RawUsage::new(Bytes::copy_from_slice(raw), theirs));
        }
        // Usage is held back until the price is known, and a chunk that says nothing else is not sent. If it has other members of the vendor, it
        // is sent.
        if chunk.choices.count == 0 && (chunk.unknown == 0 || reports_usage) {
            return Ok(());
        }
        // Aggregators send usage together with one more choice, which is empty and has already ended.
        if reports_usage && was_finished && !chunk.choices.special && chunk.choices.text.is_none() {
            return Ok(());
        }
        if self.preamble.is_empty() {
            self.preamble.extend_from_slice(b"data: {");
            chat::preamble(stamp, chat::CHUNK, &mut self.preamble);
        }
        let text = chunk.choices.text.map(|token| token.inner);
        let mut template = match self.form.take() {
            // Reuse the memory of the last form.
            Some(Form { template: Template { mut bytes, mut holes }, .. }) => {
                bytes.clear();
                holes.clear();
                Template { bytes, holes }
            }
            None => Template::default(),
        };
        let created = chunk.created.is_none().then_some(self.created.unwrap_or(stamp.created));
        template.own(&self.preamble);
        let has_choices = chunk.has_choices;
        chunk.write(&mut template);
        if !has_choices {
            template.own(b",\"choices\":");
            template.own(chat::NO_CHOICE);
        }
        if let Some(created) = created {
            template.own(b",\"created\":");
            template.own(itoa::Buffer::new().format(created).as_bytes());
        }
        template.own(b"}\n\n");
        template.fill(text.map(|span| span.of(data)).unwrap_or_default(), *out);
        let behind = text.and_then(|span| data.get(span.end..)).unwrap_or_default().to_vec();
        let before = text.and_then(|span| data.get(..span.start)).unwrap_or_default();
        // If there is no text to match, the form is kept only to reuse its memory; an empty `before` matches nothing.
        let before = if plain { before.to_vec() } else { Vec::new() };
        self.form = Some(Form { before, behind, template });
        Ok(())
    }
}

impl Form {
    /// The text of the chunk, if the chunk has this form.
    fn text<'a>(&self, data: &'a [u8]) -> Option<&'a [u8]> {
        if self.before.is_empty() {
            return None;
        }
        let rest = data.strip_prefix(self.before.as_slice())?;
        let text = rest.strip_suffix(self.behind.as_slice())?;
        // The first quote that ends the string must be the one that `behind` starts with.
        let (end, _) = scan::string_end(rest, 0).ok()?;
        let whole = end == text.len() && !text.is_empty();
        let clean = !text.iter().fold(false, |found, &byte| found | (byte < 0x20));
        (whole && clean && std::str::from_utf8(text).is_ok()).then_some(text)
    }
}
