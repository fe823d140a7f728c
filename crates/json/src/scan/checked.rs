//! A value in a validated document, with access to its parts through the document's outline.

use std::{borrow::Cow, ops::Deref};

use serde::Deserialize;
use serde_json::value::RawValue;

use super::{
    Cursor, Outline, ScanError, Span,
    outline::Ahead,
    typed::{ListBudget, Reader},
};

/// One value, as written in JSON.
#[derive(Debug, Clone, Copy)]
pub struct Checked<'a> {
    document: &'a str,
    span: Span,
    ahead: Ahead<'a>,
}

impl<'a> Checked<'a> {
    /// All of a document, whose outline this is.
    #[inline]
    pub fn document(bytes: &'a [u8], outline: &'a Outline) -> Self {
        Self { ahead: outline.ahead(), ..Self::alone(Span { start: 0, end: bytes.len() }.text(bytes)) }
    }

    /// A value without an outline.
    #[inline]
    pub fn alone(json: &'a str) -> Self {
        Self { document: json, span: Span { start: 0, end: json.len() }, ahead: Ahead::default() }
    }

    /// The value at this span of the document, within this value.
    #[inline]
    pub fn at(self, span: Span) -> Self {
        Self { span, ahead: self.ahead.at(span.start), ..self }
    }

    /// A value that [`Checked::read`] left as it was written.
    #[inline]
    pub fn part(self, raw: &'a RawValue) -> Self {
        let json = raw.get();
        match json.as_bytes().first().and_then(|first| self.document.as_bytes().element_offset(first)) {
            Some(start) => self.at(Span { start, end: start + json.len() }),
            None => Self::alone(json),
        }
    }

    /// The JSON.
    #[inline]
    pub fn get(self) -> &'a str {
        self.document.get(self.span.start..self.span.end).unwrap_or_default()
    }

    /// Reads the value as `serde_json` would. The error has only a position: serde's own text quotes values, which may be prompts.
    ///
    /// It also fails if a list would take more than 16 times its text plus 512 KiB.
    pub fn read<T: Deserialize<'a>>(self) -> Result<T, ScanError> {
        let mut cursor = self.cursor();
        let read = T::deserialize(&mut Reader { document: self.document, cursor: &mut cursor });
        read.map_err(|_| cursor.error("a value of the wrong type"))
    }

    /// The elements of an array.
    pub fn elements(self) -> Result<impl Iterator<Item = Self>, ScanError> {
        let mut cursor = self.cursor();
        let mut array = cursor.enter_array()?;
        // Nothing can fail after the bracket: the document was accepted.
        let next = move || if cursor.next_element(&mut array).ok()? { self.next(&mut cursor).ok() } else { None };
        Ok(std::iter::from_fn(next).fuse())
    }

    /// Converts the elements of an array, within the same budget as [`Checked::read`].
    pub fn list<T>(self, mut convert: impl FnMut(Self) -> Option<T>) -> Option<Vec<T>> {
        let mut budget = ListBudget::at(self.span.start);
        self.elements().ok()?.map(|element| convert(element).filter(|_| budget.allows::<T>(element.span.end))).collect()
    }

    /// Calls `each` with the name and the value of every field of an object.
    pub fn each_field(self, mut each: impl FnMut(Cow<'a, str>, Self)) -> Result<(), ScanError> {
        let mut cursor = self.cursor();
        let mut object = cursor.enter_object()?;
        while let Some(key) = cursor.next_key(&mut object)? {
            let name = if key.is_escaped() { key.decode(cursor.bytes) } else { Self { span: key.inner, ..self }.get().into() };
            each(name, self.next(&mut cursor)?);
        }
        Ok(())
    }

    /// The values of these fields, found in one pass. As in a tree, the last of a repeated field counts, and a missing one is `null`.
    pub fn pick<const N: usize>(self, names: [&str; N]) -> [Self; N] {
        let mut found = [Self::alone("null"); N];
        // Any other value has no fields.
        let _ = self.each_field(|name, value| {
            if let Some(at) = names.iter().position(|wanted| *wanted == name) {
                found[at] = value;
            }
        });
        found
    }

    /// The elements of an array. Any other value has none.
    pub fn items(self) -> impl Iterator<Item = Self> {
        self.elements().into_iter().flatten()
    }

    /// The decoded text, if the value is a string.
    pub fn text(self) -> Option<Cow<'a, str>> {
        self.cursor().string().ok().map(|string| string.decode(self.document.as_bytes()))
    }

    #[inline]
    fn next(self, cursor: &mut Cursor<'a>) -> Result<Self, ScanError> {
        let ahead = cursor.ahead;
        Ok(Self { span: cursor.skip()?, ahead, ..self })
    }

    #[inline]
    fn cursor(self) -> Cursor<'a> {
        Cursor::with(self.document.as_bytes(), self.ahead, self.span.start)
    }
}

impl Deref for Checked<'_> {
    type Target = str;

    #[inline]
    fn deref(&self) -> &str {
        self.get()
    }
}

impl PartialEq<&str> for Checked<'_> {
    #[inline]
    fn eq(&self, json: &&str) -> bool {
        self.get() == *json
    }
}
