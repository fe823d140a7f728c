//! A fast path for stream chunks that need no parsing.
//!
//! Almost every chunk of a stream is the chunk before it with another text in the same place: content, reasoning, or a tool's arguments. So the
//! reader remembers the bytes before and after the text, and what was written for that chunk. A chunk that matches both needs two comparisons, one
//! search for the end of the string, and one copy.

use bytes::BytesMut;
use tidegate_json::scan::{self, Span};

use super::envelope::Template;
use crate::{model::facts::Facts, prefetch};

/// The form of the last chunk.
#[derive(Debug, Default)]
pub(super) struct Form {
    /// The bytes before the text, including its opening quote. Empty if no chunk may match.
    before: Vec<u8>,
    /// The bytes after the text, from its closing quote to the end or to the padding.
    behind: Vec<u8>,
    /// The chunk ends with OpenAI's `obfuscation`: random letters and digits that hide the length of the text.
    padded: bool,
    /// Bytes around the text that count as output too.
    overhead: u64,
    /// The output for that chunk, to the end or to the padding.
    template: Template,
}

impl Form {
    /// Forgets the last chunk, and keeps its memory. Returns the empty template for the next one.
    pub(super) fn reset(&mut self) -> &mut Template {
        self.before.clear();
        self.behind.clear();
        self.template.bytes.clear();
        self.template.holes.clear();
        &mut self.template
    }

    /// Remembers the chunk whose event is in the template. `counted` is what it added to [`Facts::output_bytes`].
    pub(super) fn remember(&mut self, chunk: &[u8], text: Span, padding: Option<Span>, counted: u64) {
        let padding = padding.filter(|padding| &chunk[padding.end..] == AFTER_PADDING);
        let end = padding.map_or(chunk.len(), |padding| padding.start);
        self.before.extend_from_slice(&chunk[..text.start]);
        self.behind.extend_from_slice(&chunk[text.end..end]);
        self.padded = padding.is_some();
        self.overhead = counted.saturating_sub(text.len() as u64);
        if self.padded {
            let tail = chunk.len() - end + END_OF_EVENT.len();
            self.template.bytes.truncate(self.template.bytes.len() - tail);
        }
    }

    /// Writes the event for `chunk` and counts it, if the chunk has this form.
    pub(super) fn try_write(&self, chunk: &[u8], facts: &mut Facts, out: &mut BytesMut) -> bool {
        let Some((text, tail)) = self.split(chunk) else { return false };
        facts.output_bytes += text.len() as u64 + self.overhead;
        self.template.fill(text, out);
        if self.padded {
            out.extend_from_slice(tail);
            out.extend_from_slice(END_OF_EVENT);
        }
        true
    }

    /// Fetches what [`Self::try_write`] needs.
    pub(super) fn prefetch(&self) {
        for bytes in [&self.before, &self.behind, &self.template.bytes] {
            prefetch(bytes.as_slice());
        }
    }

    /// The text of a chunk of this form, and its bytes from the padding on.
    fn split<'a>(&self, chunk: &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
        if self.before.is_empty() {
            return None;
        }
        let rest = after(chunk, &self.before)?;
        let (text, rest) = rest.split_at(scan::string_end(rest, 0).ok()?.0);
        let tail = after(rest, &self.behind)?;
        let ends = if self.padded { tail.strip_suffix(AFTER_PADDING)?.iter().all(u8::is_ascii_alphanumeric) } else { tail.is_empty() };
        let clean = !text.iter().fold(false, |found, &byte| found | (byte < 0x20));
        (ends && clean && !text.is_empty() && std::str::from_utf8(text).is_ok()).then_some((text, tail))
    }
}

const AFTER_PADDING: &[u8] = b"\"}";
const END_OF_EVENT: &[u8] = b"\n\n";

/// `strip_prefix`, always inlined: the call costs a stream 1% of its instructions.
#[inline(always)]
fn after<'a>(bytes: &'a [u8], prefix: &[u8]) -> Option<&'a [u8]> {
    bytes.split_at_checked(prefix.len()).filter(|(start, _)| *start == prefix).map(|(_, rest)| rest)
}
