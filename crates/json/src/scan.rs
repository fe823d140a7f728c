//! A structural JSON scanner: checks a whole document once, byte by byte, and returns the spans of its values.
//!
//! A gateway needs a dozen small facts from a body that is mostly one long string. Building a tree of values for that costs more than relaying the
//! body, so this code walks through the bytes, skips strings at vector speed, and returns [`Span`]s. It accepts exactly what RFC 8259 calls JSON
//! (a property test compares it with `serde_json`), at most [`MAX_DEPTH`] deep.
//!
//! The encoding is checked ahead of the cursor and, in [`Cursor::finish`], to the end. So after a document was read to its end, every span between
//! token boundaries is valid UTF-8.
//!
//! The first reader of a long request leaves an outline of it, along which later readers jump.
//!
//! The larger steps of a [`Cursor`] are not inlined. Request, response and usage each have readers of their own, which then share code that
//! is in the cache already. Only the loop that skips a whole container has its own copy.

mod checked;
mod outline;
mod survey;
mod typed;
mod unescape;

use std::borrow::Cow;

pub(crate) use self::typed::AS_WRITTEN;
pub use self::{checked::Checked, outline::Outline};
use self::{
    outline::{Ahead, Notes},
    survey::Survey,
    unescape::unescape,
};

/// Deepest nesting that is accepted. Sixty-four levels fit into the bits of one word, and no honest request needs twenty.
pub const MAX_DEPTH: u32 = 64;

/// A half-open range of byte offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Span {
    /// First byte.
    pub start: usize,
    /// One past the last byte.
    pub end: usize,
}

impl Span {
    /// What stands between the quotes, if this is the span of a string.
    #[inline]
    pub fn unquoted(self) -> Self {
        Self { start: self.start + 1, end: self.end - 1 }
    }

    /// The bytes in this span; empty if it does not lie within `bytes`.
    #[inline]
    pub fn of(self, bytes: &[u8]) -> &[u8] {
        bytes.get(self.start..self.end).unwrap_or_default()
    }

    /// The text in this span; empty if it is not UTF-8, but token spans of a checked document always are.
    #[inline]
    pub fn text(self, bytes: &[u8]) -> &str {
        simdutf8::basic::from_utf8(self.of(bytes)).unwrap_or_default()
    }

    /// Number of bytes.
    #[inline]
    pub fn len(self) -> usize {
        self.end - self.start
    }

    /// Whether the span is empty.
    #[inline]
    pub fn is_empty(self) -> bool {
        self.end == self.start
    }
}

/// A string token: the span between its quotes, and whether it has escape sequences.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StringToken {
    /// The span between the quotes.
    pub inner: Span,
    spelling: Spelling,
}

/// A whole word instead of a `bool`: the padding after a `bool` is copied in chunks that overlap, and the processor stalls on them at every key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(usize)]
enum Spelling {
    Plain,
    Escaped,
}

impl StringToken {
    /// The token whose content lies between `start` and `end`.
    #[inline]
    pub fn new(start: usize, end: usize, escaped: bool) -> Self {
        Self { inner: Span { start, end }, spelling: if escaped { Spelling::Escaped } else { Spelling::Plain } }
    }

    /// Whether it contains a backslash.
    #[inline]
    pub fn is_escaped(self) -> bool {
        self.spelling == Spelling::Escaped
    }

    /// The token with its quotes.
    #[inline]
    pub fn outer(self) -> Span {
        Span { start: self.inner.start - 1, end: self.inner.end + 1 }
    }

    /// The decoded text. Halves of surrogate pairs, which JSON allows and UTF-8 does not, become U+FFFD.
    #[inline]
    pub fn decode(self, bytes: &[u8]) -> Cow<'_, str> {
        let raw = self.inner.text(bytes);
        if self.is_escaped() { Cow::Owned(unescape(raw)) } else { Cow::Borrowed(raw) }
    }

    /// Whether the decoded text is exactly `text`.
    #[inline]
    pub fn is(self, bytes: &[u8], text: &str) -> bool {
        if self.is_escaped() { self.decodes_to(bytes, text) } else { self.inner.of(bytes) == text.as_bytes() }
    }

    #[cold]
    fn decodes_to(self, bytes: &[u8], text: &str) -> bool {
        self.decode(bytes) == text
    }
}

/// Kind of a value, from its first byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// `{…}`
    Object,
    /// `[…]`
    Array,
    /// `"…"`
    String,
    /// A number.
    Number,
    /// `true` or `false`.
    Bool,
    /// `null`
    Null,
}

/// Why a document was rejected, and where.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{reason} at byte {at}")]
pub struct ScanError {
    /// Byte offset.
    pub at: usize,
    /// What is wrong.
    pub reason: &'static str,
}

/// A position in a document. Values are read in order, and nothing can be read twice.
#[derive(Debug, Clone)]
pub struct Cursor<'a> {
    bytes: &'a [u8],
    at: usize,
    depth: u32,
    /// Deepest nesting that is accepted, at most [`MAX_DEPTH`].
    deepest: u32,
    /// What is known about the next bytes. A cursor inside a document that was already accepted has none, and searches the bytes instead.
    survey: Option<Survey<'a>>,
    /// The outline that this cursor writes, as the first reader of its document.
    notes: Option<Notes>,
    /// The outline that the first reader left.
    ahead: Ahead<'a>,
    count: Count,
}

/// How much JSON a cursor has read. A value that it skips along an outline is not counted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Count {
    /// Values of any kind, and field names.
    pub values: usize,
    /// Objects and arrays.
    pub containers: usize,
}

impl<'a> Cursor<'a> {
    /// A cursor before the first value.
    #[inline]
    pub fn open(bytes: &'a [u8]) -> Result<Self, ScanError> {
        let survey = Some(Survey::of(bytes)?);
        let ahead = Ahead::default();
        Ok(Self { bytes, at: 0, depth: 0, deepest: MAX_DEPTH, survey, notes: None, ahead, count: Count::default() })
    }

    /// Makes a cursor that has read nothing yet write an outline.
    #[inline]
    pub fn begin_outline(&mut self) {
        self.notes = Notes::for_document(self.bytes.len());
    }

    /// Checks the end as [`Cursor::finish`] does, and returns the outline.
    pub fn finish_outline(&mut self) -> Result<Outline, ScanError> {
        self.finish()?;
        Ok(self.notes.take().map(Notes::finish).unwrap_or_default())
    }

    /// Sets a lower limit for nesting than [`MAX_DEPTH`].
    #[must_use]
    #[inline]
    pub fn bounded(mut self, deepest: u32) -> Self {
        self.deepest = deepest.min(MAX_DEPTH);
        self
    }

    /// A cursor at `at` inside a document that was already accepted as a whole.
    #[inline]
    pub fn resume(bytes: &'a [u8], at: usize) -> Self {
        Self::with(bytes, Ahead::default(), at)
    }

    /// The same for a document with an outline.
    #[inline]
    pub fn along(bytes: &'a [u8], outline: &'a Outline, at: usize) -> Self {
        Self::with(bytes, outline.ahead().at(at), at)
    }

    #[inline]
    fn with(bytes: &'a [u8], ahead: Ahead<'a>, at: usize) -> Self {
        Self { bytes, at, depth: 0, deepest: MAX_DEPTH, survey: None, notes: None, ahead, count: Count::default() }
    }

    /// How much the cursor has read so far.
    #[inline]
    pub fn count(&self) -> Count {
        self.count
    }

    /// The document.
    #[inline]
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// Offset of the next byte.
    #[inline]
    pub fn position(&self) -> usize {
        self.at
    }

    /// Kind of the next value, without consuming it.
    #[inline]
    pub fn kind(&mut self) -> Result<Kind, ScanError> {
        Ok(match self.next_byte() {
            Some(b'{') => Kind::Object,
            Some(b'[') => Kind::Array,
            Some(b'"') => Kind::String,
            Some(b'-' | b'0'..=b'9') => Kind::Number,
            Some(b't' | b'f') => Kind::Bool,
            Some(b'n') => Kind::Null,
            _ => return Err(self.error("expected a value")),
        })
    }

    /// Enters an object. Read its fields with [`Cursor::next_key`] until that returns `None`.
    #[inline]
    pub fn enter_object(&mut self) -> Result<ContainerState, ScanError> {
        self.enter(b'{', "expected an object")?;
        Ok(ContainerState { first: true })
    }

    /// Reads the next key and stops before its value; `None` at the end of the object, which is then left.
    #[inline(never)]
    pub fn next_key(&mut self, fields: &mut ContainerState) -> Result<Option<StringToken>, ScanError> {
        let mut next = self.next_byte();
        if next == Some(b'}') {
            self.step_out();
            return Ok(None);
        }
        if !std::mem::replace(&mut fields.first, false) {
            if next != Some(b',') {
                return Err(self.error("expected `,` or `}`"));
            }
            self.at += 1;
            next = self.next_byte();
        }
        if next != Some(b'"') {
            return Err(self.error("expected a string"));
        }
        let key = self.string_here()?;
        if self.next_byte() != Some(b':') {
            return Err(self.error("expected `:`"));
        }
        self.at += 1;
        Ok(Some(key))
    }

    /// Enters an array. Go to each element with [`Cursor::next_element`] until that returns `false`.
    #[inline]
    pub fn enter_array(&mut self) -> Result<ContainerState, ScanError> {
        self.enter(b'[', "expected an array")?;
        Ok(ContainerState { first: true })
    }

    /// Goes to the next element and stops before it; `false` at the end of the array, which is then left.
    #[inline]
    pub fn next_element(&mut self, fields: &mut ContainerState) -> Result<bool, ScanError> {
        match self.next_byte() {
            Some(b']') => {
                self.step_out();
                return Ok(false);
            }
            _ if fields.first => fields.first = false,
            Some(b',') => {
                self.at += 1;
                if self.next_byte() == Some(b']') {
                    return Err(self.error("expected a value"));
                }
            }
            _ => return Err(self.error("expected `,` or `]`")),
        }
        Ok(true)
    }

    /// Consumes one string.
    #[inline(never)]
    pub fn string(&mut self) -> Result<StringToken, ScanError> {
        if self.next_byte() != Some(b'"') {
            return Err(self.error("expected a string"));
        }
        self.string_here()
    }

    /// Consumes the string whose opening quote is the next byte.
    #[inline(always)]
    fn string_here(&mut self) -> Result<StringToken, ScanError> {
        self.count.values += 1;
        let start = self.at + 1;
        // Keys and short values usually end within the same word of 64 bytes, and every document has dozens of them.
        let nearby = match &self.survey {
            Some(survey) => survey.end_nearby(start),
            None => special_nearby(self.bytes, start).map(|end| (end, false)),
        };
        let escaped = match nearby {
            Some((end, escaped)) if self.bytes.get(end) == Some(&b'"') => {
                self.at = end + 1;
                escaped
            }
            _ => self.long_string(start)?,
        };
        Ok(StringToken::new(start, self.at - 1, escaped))
    }

    /// Consumes the string whose content begins at `start`; returns whether it has escape sequences.
    #[inline(never)]
    fn long_string(&mut self, start: usize) -> Result<bool, ScanError> {
        let (end, escaped) = self.end_of_string(start)?;
        self.at = end + 1;
        if let Some(notes) = &mut self.notes {
            notes.string(StringToken::new(start, end, escaped));
        }
        Ok(escaped)
    }

    /// Consumes one value of any kind, and checks all of it.
    #[inline(never)]
    pub fn skip(&mut self) -> Result<Span, ScanError> {
        let next = self.next_byte();
        let start = self.at;
        match next {
            Some(b'"') => {
                self.string_here()?;
            }
            Some(b'{' | b'[') => match self.ahead.jump(start) {
                Some((end, _)) => self.at = end,
                None => self.container()?,
            },
            _ => self.scalar()?,
        }
        Ok(Span { start, end: self.at })
    }

    /// Checks that only white space follows.
    pub fn finish(&mut self) -> Result<(), ScanError> {
        self.skip_whitespace();
        if self.at < self.bytes.len() {
            return Err(self.error("trailing characters"));
        }
        self.survey.as_mut().map_or(Ok(()), Survey::finish)
    }

    /// An error at the present position. But if the encoding or an escape sequence is wrong anywhere after it, that error is returned instead.
    #[cold]
    pub fn error(&self, reason: &'static str) -> ScanError {
        self.wrong_text().unwrap_or(ScanError { at: self.at, reason })
    }

    /// The first error in the encoding or an escape sequence from here on, if there is any.
    #[cold]
    pub fn wrong_text(&self) -> Option<ScanError> {
        self.survey.clone()?.finish().err()
    }

    #[inline]
    fn peek(&self) -> Option<u8> {
        self.bytes.get(self.at).copied()
    }

    #[inline(never)]
    fn enter(&mut self, opening: u8, reason: &'static str) -> Result<(), ScanError> {
        if self.next_byte() != Some(opening) {
            return Err(self.error(reason));
        }
        self.step_in()
    }

    /// Consumes an opening bracket.
    #[inline]
    fn step_in(&mut self) -> Result<(), ScanError> {
        if self.depth >= self.deepest {
            return Err(self.error("nested too deeply"));
        }
        if let Some(notes) = &mut self.notes {
            notes.open(self.at);
        }
        self.count.values += 1;
        self.count.containers += 1;
        self.depth += 1;
        self.at += 1;
        Ok(())
    }

    /// Consumes a closing bracket.
    #[inline]
    fn step_out(&mut self) {
        self.depth -= 1;
        self.at += 1;
        if let Some(notes) = &mut self.notes {
            notes.close(self.at);
        }
    }

    /// The next byte that is no white space. The cursor stops before it.
    #[inline]
    fn next_byte(&mut self) -> Option<u8> {
        match self.peek() {
            Some(b' ' | b'\n' | b'\r' | b'\t') => {
                self.skip_whitespace();
                self.peek()
            }
            next => next,
        }
    }

    fn skip_whitespace(&mut self) {
        while let Some(b' ' | b'\n' | b'\r' | b'\t') = self.peek() {
            self.at += 1;
        }
    }

    /// Skips an object or array without recursion; the bits of `objects` say which of the open containers are objects.
    #[inline(never)]
    fn container(&mut self) -> Result<(), ScanError> {
        let base = self.depth;
        let mut objects = 0_u64;
        let mut expect = Expect::Value;
        loop {
            let Some(byte) = self.next_byte() else { return Err(self.error("unexpected end")) };
            match (expect, byte) {
                (Expect::Value | Expect::ValueOrEnd, b'{' | b'[') => {
                    self.step_in()?;
                    objects = objects << 1 | u64::from(byte == b'{');
                    expect = if byte == b'{' { Expect::KeyOrEnd } else { Expect::ValueOrEnd };
                    continue;
                }
                (Expect::Value | Expect::ValueOrEnd, b'"') => {
                    self.string_here()?;
                }
                (Expect::ValueOrEnd, b']') | (Expect::KeyOrEnd, b'}') => {
                    self.step_out();
                    objects >>= 1;
                }
                (Expect::Value | Expect::ValueOrEnd, _) => self.scalar()?,
                (Expect::Key | Expect::KeyOrEnd, b'"') => {
                    self.string_here()?;
                    if self.next_byte() != Some(b':') {
                        return Err(self.error("expected `:`"));
                    }
                    self.at += 1;
                    expect = Expect::Value;
                    continue;
                }
                (Expect::Key | Expect::KeyOrEnd, _) => return Err(self.error("expected a key")),
            }
            // A value has ended: close all containers that end here, then read what follows a comma.
            loop {
                if self.depth == base {
                    return Ok(());
                }
                let in_object = objects & 1 == 1;
                match self.next_byte() {
                    Some(b',') => {
                        self.at += 1;
                        expect = if in_object { Expect::Key } else { Expect::Value };
                        break;
                    }
                    Some(b'}') if in_object => {}
                    Some(b']') if !in_object => {}
                    _ => return Err(self.error(if in_object { "expected `,` or `}`" } else { "expected `,` or `]`" })),
                }
                self.step_out();
                objects >>= 1;
            }
        }
    }

    fn scalar(&mut self) -> Result<(), ScanError> {
        self.count.values += 1;
        let rest = self.bytes.get(self.at..).unwrap_or_default();
        let word = match rest.first() {
            Some(b't') => b"true".as_slice(),
            Some(b'f') => b"false",
            Some(b'n') => b"null",
            Some(b'-' | b'0'..=b'9') => return self.number(),
            _ => return Err(self.error("expected a value")),
        };
        if !rest.starts_with(word) {
            return Err(self.error("expected a value"));
        }
        self.at += word.len();
        Ok(())
    }

    fn number(&mut self) -> Result<(), ScanError> {
        if self.peek() == Some(b'-') {
            self.at += 1;
        }
        if self.peek() == Some(b'0') {
            self.at += 1;
        } else {
            self.digits()?;
        }
        if self.peek() == Some(b'.') {
            self.at += 1;
            self.digits()?;
        }
        if let Some(b'e' | b'E') = self.peek() {
            self.at += 1;
            if let Some(b'+' | b'-') = self.peek() {
                self.at += 1;
            }
            self.digits()?;
        }
        Ok(())
    }

    fn digits(&mut self) -> Result<(), ScanError> {
        let start = self.at;
        while let Some(b'0'..=b'9') = self.peek() {
            self.at += 1;
        }
        if self.at == start { Err(self.error("invalid number")) } else { Ok(()) }
    }

    /// Offset of the closing quote of a string whose content starts at `start`, and whether the string has escape sequences.
    fn end_of_string(&mut self, start: usize) -> Result<(usize, bool), ScanError> {
        match &mut self.survey {
            Some(survey) => {
                let Some((end, escaped)) = survey.next_end(start)? else {
                    return Err(ScanError { at: self.bytes.len(), reason: "unterminated string" });
                };
                if self.bytes[end] != b'"' {
                    self.at = end;
                    return Err(self.error("raw control character in a string"));
                }
                Ok((end, escaped))
            }
            None => match self.ahead.jump(start - 1) {
                Some((after, escaped)) => Ok((after - 1, escaped)),
                // The document was already accepted, so there is no control character in its strings.
                None => string_end(self.bytes, start),
            },
        }
    }
}

/// Whether the next field or element of a container is its first.
#[derive(Debug, Clone, Copy)]
pub struct ContainerState {
    first: bool,
}

/// Checks one whole document, and returns the span of its only value.
pub fn check(bytes: &[u8]) -> Result<Span, ScanError> {
    let mut cursor = Cursor::open(bytes)?;
    let span = cursor.skip()?;
    cursor.finish()?;
    Ok(span)
}

#[derive(Debug, Clone, Copy)]
enum Expect {
    Value,
    ValueOrEnd,
    Key,
    KeyOrEnd,
}

/// Finds the closing quote, and checks the escape sequences before it.
pub fn string_end(bytes: &[u8], start: usize) -> Result<(usize, bool), ScanError> {
    let mut at = start;
    let mut escaped = false;
    loop {
        let Some(index) = next_special(bytes, at) else {
            return Err(ScanError { at: bytes.len(), reason: "unterminated string" });
        };
        if bytes[index] == b'"' {
            return Ok((index, escaped));
        }
        escaped = true;
        at = index + 2;
        match bytes.get(index + 1) {
            Some(b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't') => {}
            Some(b'u') => {
                let hex = bytes.get(at..at + 4).is_some_and(|hex| hex.iter().all(u8::is_ascii_hexdigit));
                if !hex {
                    return Err(ScanError { at: index, reason: "invalid escape" });
                }
                at += 4;
            }
            _ => return Err(ScanError { at: index, reason: "invalid escape" }),
        }
    }
}

/// The next quote or backslash. Keys, short values and text with many escape sequences end within two dozen bytes. For these, reading eight bytes
/// at a time into a register is faster than setting up a vector search.
#[inline(always)]
fn next_special(bytes: &[u8], start: usize) -> Option<usize> {
    const NEAR_WORDS: usize = 3;
    let mut at = start;
    for _ in 0..NEAR_WORDS {
        let Some(word) = bytes.get(at..).and_then(<[u8]>::first_chunk) else { break };
        if let Some(index) = special_in(*word) {
            return Some(at + index);
        }
        at += 8;
    }
    memchr::memchr2(b'"', b'\\', bytes.get(at..)?).map(|index| at + index)
}

/// The next quote or backslash within sixteen bytes.
#[inline(always)]
fn special_nearby(bytes: &[u8], start: usize) -> Option<usize> {
    let [first, second, ..] = bytes.get(start..)?.as_chunks().0 else { return None };
    special_in(*first).or_else(|| Some(8 + special_in(*second)?)).map(|index| start + index)
}

/// Index of the first quote or backslash among eight bytes.
#[inline]
fn special_in(word: [u8; 8]) -> Option<usize> {
    let found = equal_bytes(word, b'"') | equal_bytes(word, b'\\');
    (found != 0).then(|| found.trailing_zeros() as usize / 8)
}

/// Sets the high bit of each byte of `word` that equals `byte`. Bytes above the first match may be marked wrongly (a borrow moves upwards), so
/// only the lowest mark counts.
#[inline]
fn equal_bytes(word: [u8; 8], byte: u8) -> u64 {
    const ONES: u64 = 0x0101_0101_0101_0101;
    let difference = u64::from_le_bytes(word) ^ (ONES * u64::from(byte));
    difference.wrapping_sub(ONES) & !difference & (ONES << 7)
}

#[cfg(test)]
mod tests;
