//! The fields of any head. They are kept as the original text with the spans of names and values: most heads are asked for only a handful of
//! fields, and a map of all fields costs more than a search.

use std::ops::Range;

use smallvec::SmallVec;

use crate::headers::Headers;

/// Fields in the order in which they came. Names are in lower case.
#[derive(Debug, Default)]
pub struct Fields {
    text: Vec<u8>,
    spans: Spans,
}

/// The spans of names and values.
pub(crate) type Spans = SmallVec<(Span, Span), USUAL>;

/// A part of the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Span {
    start: u32,
    end: u32,
}

impl Span {
    /// Heads have thousands of bytes, so an offset always fits into 32 bits.
    pub(crate) fn new(start: usize, end: usize) -> Self {
        let [start, end] = [start, end].map(|at| u32::try_from(at).unwrap_or(u32::MAX));
        Self { start, end }
    }

    /// The span of `part` in `whole`. `part` must be a slice of `whole`.
    pub(crate) fn of(part: &[u8], whole: &[u8]) -> Self {
        let start = part.as_ptr().addr().saturating_sub(whole.as_ptr().addr());
        if part.is_empty() { Self::new(0, 0) } else { Self::new(start, start + part.len()) }
    }

    fn range(self) -> Range<usize> {
        self.start as usize..self.end as usize
    }
}

impl Fields {
    /// The fields at these spans of `text`; their names are changed to lower case.
    pub(crate) fn at(mut text: Vec<u8>, spans: Spans) -> Self {
        for (name, _) in &spans {
            if let Some(name) = text.get_mut(name.range()) {
                lower(name);
            }
        }
        Self { text, spans }
    }

    /// Fields that were read elsewhere; their names must be in lower case.
    pub fn of<'a>(fields: impl IntoIterator<Item = (&'a str, &'a [u8])>) -> Self {
        let mut all = Self::default();
        fields.into_iter().for_each(|(name, value)| all.push(name, value));
        all
    }

    /// Adds a field that the request did not have; its name must be in lower case.
    pub fn push(&mut self, name: &str, value: &[u8]) {
        let span = (self.add(name.as_bytes()), self.add(value));
        self.spans.push(span);
    }

    pub(crate) fn add(&mut self, part: &[u8]) -> Span {
        let start = self.text.len();
        self.text.extend_from_slice(part);
        Span::new(start, self.text.len())
    }

    pub(crate) fn part(&self, span: Span) -> &[u8] {
        self.text.get(span.range()).unwrap_or_default()
    }

    /// Names and values.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.spans.iter().map(|(name, value)| (self.part(*name), self.part(*value)))
    }

    /// The first value of the field with this name, which must be in lower case.
    pub fn get(&self, name: &str) -> Option<&[u8]> {
        let found = self.spans.iter().find(|(known, _)| self.part(*known) == name.as_bytes());
        found.map(|(_, value)| self.part(*value))
    }

    /// Every value of the field with this name.
    pub fn all(&self, name: &str) -> impl DoubleEndedIterator<Item = &[u8]> {
        self.spans.iter().filter(move |(known, _)| self.part(*known) == name.as_bytes()).map(|(_, value)| self.part(*value))
    }

    /// The first value as text; `None` also if it is no text.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.get(name).and_then(text)
    }
}

impl Headers for Fields {
    fn text(&self, name: &str) -> Option<&str> {
        Self::text(self, name)
    }
}

/// Changes a name to lower case, eight letters at a time, because names are too short for vectors.
fn lower(name: &mut [u8]) {
    const ONES: u64 = 0x0101_0101_0101_0101;
    let (words, rest) = name.as_chunks_mut();
    for word in words {
        let letters = u64::from_le_bytes(*word);
        let low = letters & (ONES * 0x7F);
        // In the first sum, the top bit of each byte says whether it is at least `A`; in the second, whether it is above `Z`.
        let from_a = low + ONES * u64::from(0x80 - b'A');
        let above_z = low + ONES * u64::from(0x7F - b'Z');
        let capital = (from_a & !above_z & !letters) & (ONES * 0x80);
        *word = (letters | capital >> 2).to_le_bytes();
    }
    rest.make_ascii_lowercase();
}

/// The value of a field as text. Only ASCII counts as text, because nothing here needs more.
pub fn text(value: &[u8]) -> Option<&str> {
    std::str::from_utf8(value).ok().filter(|text| text.is_ascii())
}

/// Usual number of fields: as many as the official SDKs send, which send the most.
const USUAL: usize = 18;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn fields_are_found_by_name_the_first_one_first() {
        let given = [("a", "1"), ("b", "é"), ("a", "2"), ("empty", "")];
        let fields = Fields::of(given.iter().map(|(name, value)| (*name, value.as_bytes())));
        assert_eq!(fields.get("a"), Some(&b"1"[..]));
        assert_eq!((fields.text("a"), fields.text("b"), fields.text("c"), fields.text("empty")), (Some("1"), None, None, Some("")));
        assert_eq!(fields.iter().count(), 4);
        let written = Fields::at(b"X-One: Two".to_vec(), [(Span::new(0, 5), Span::new(7, 10))].into_iter().collect());
        assert_eq!(written.text("x-one"), Some("Two"));
    }

    proptest! {
        #[test]
        fn names_are_put_into_lower_case(mut name in prop::collection::vec(any::<u8>(), 0..40)) {
            let expected = name.to_ascii_lowercase();
            lower(&mut name);
            prop_assert_eq!(name, expected);
        }
    }
}
