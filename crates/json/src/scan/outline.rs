//! Where the long values of a document end.
//!
//! The pass that checks a request notes this. Whoever walks through the request later, to translate it or to fit it to a vendor, then jumps over
//! texts and schemas, and does not read their bytes again. An outline may leave any value out: that value is then read.

use super::{Span, StringToken};

/// The long strings, arrays and objects of one document, in the order in which they begin.
#[derive(Debug, Clone, Default)]
pub struct Outline(Vec<LongValue>);

#[derive(Debug, Clone, Copy)]
struct LongValue {
    start: u32,
    end: u32,
    /// Number of the following entries that lie inside this value. While a container is open: the index of the one around it.
    inside: u32,
    /// Whether it is a string with escape sequences.
    escaped: bool,
}

impl Outline {
    /// For a reader at the beginning of the document.
    #[inline]
    pub(super) fn ahead(&self) -> Ahead<'_> {
        Ahead(&self.0)
    }
}

/// The part of an outline that a reader has not passed yet.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Ahead<'a>(&'a [LongValue]);

impl Ahead<'_> {
    /// For a reader that begins at `at`.
    #[inline]
    pub(super) fn at(self, at: usize) -> Self {
        Self(&self.0[self.0.partition_point(|value| (value.start as usize) < at)..])
    }

    /// Passes the value that begins at `at`, if it was noted. Returns its end, and whether it is a string with escape sequences.
    #[inline]
    pub(super) fn jump(&mut self, at: usize) -> Option<(usize, bool)> {
        while let [value, rest @ ..] = self.0
            && value.start as usize <= at
        {
            self.0 = rest;
            if value.start as usize == at {
                self.0 = rest.get(value.inside as usize..).unwrap_or_default();
                return Some((value.end as usize, value.escaped));
            }
        }
        None
    }
}

/// An outline that is being written.
#[derive(Debug, Clone)]
pub(super) struct Notes {
    values: Vec<LongValue>,
    /// Index of the innermost open container.
    open: u32,
    /// With so many entries, further values are left out. Without this, a document of nothing but brackets would have an outline of several
    /// times its size.
    most: usize,
}

impl Notes {
    /// For a document of `length` bytes; `None` if reading it again costs less than an outline, or if its offsets do not fit into one.
    pub(super) fn for_document(length: usize) -> Option<Self> {
        let is_worth = length >= LONG_DOCUMENT && u32::try_from(length).is_ok();
        is_worth.then(|| Self { values: Vec::with_capacity(length / USUAL_BYTES_PER_VALUE), open: 0, most: length / LONG_VALUE })
    }

    pub(super) fn string(&mut self, string: StringToken) {
        let Span { start, end } = string.outer();
        if end - start >= LONG_VALUE && self.values.len() < self.most {
            self.values.push(LongValue { start: start as u32, end: end as u32, inside: 0, escaped: string.is_escaped() });
        }
    }

    /// A container begins at `start`.
    #[inline]
    pub(super) fn open(&mut self, start: usize) {
        let around = std::mem::replace(&mut self.open, self.values.len() as u32);
        self.values.push(LongValue { start: start as u32, end: 0, inside: around, escaped: false });
    }

    /// The innermost container ends before `end`.
    #[inline]
    pub(super) fn close(&mut self, end: usize) {
        let is_full = self.values.len() > self.most;
        let Some([value, inside @ ..]) = self.values.get_mut(self.open as usize..) else { return };
        self.open = std::mem::replace(&mut value.inside, inside.len() as u32);
        value.end = end as u32;
        if inside.is_empty() && (is_full || end - (value.start as usize) < LONG_VALUE) {
            self.values.pop();
        }
    }

    /// The outline, after the document was read to its end.
    pub(super) fn finish(self) -> Outline {
        Outline(self.values)
    }
}

/// Bytes from which on a document has an outline.
const LONG_DOCUMENT: usize = 4 * 1024;
/// Bytes from which on a value is noted.
const LONG_VALUE: usize = 64;
/// In the requests of coding agents.
const USUAL_BYTES_PER_VALUE: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scan::{Cursor, tests::outline_of};

    #[test]
    fn long_values_are_not_read_again() {
        let long = "x".repeat(LONG_DOCUMENT);
        let document = format!(r#"[{{"a":["{long}"]}},[1],"\n{long}"]"#);
        let outline = outline_of(&document);
        // A reader that looked at these bytes would fail.
        let damaged = document.replace('x', "\"");
        let mut cursor = Cursor::along(damaged.as_bytes(), &outline, 0);
        let mut array = cursor.enter_array().unwrap();
        for length in [long.len() + 10, 3] {
            assert!(cursor.next_element(&mut array).unwrap());
            assert_eq!(cursor.skip().unwrap().len(), length);
        }
        assert!(cursor.next_element(&mut array).unwrap());
        let string = cursor.string().unwrap();
        assert_eq!((string.inner.len(), string.is_escaped()), (long.len() + 2, true));
        assert!(!cursor.next_element(&mut array).unwrap());
    }

    #[test]
    fn an_outline_is_a_small_part_of_any_document() {
        for inner in [String::new(), format!("\"{}\"", "x".repeat(LONG_VALUE))] {
            let nested = format!("{}{inner}{}", "[".repeat(60), "]".repeat(60));
            let document = format!("[{}]", vec![nested; 1_000].join(","));
            assert!(size_of_val(outline_of(&document).0.as_slice()) < document.len() / 3);
        }
    }
}
