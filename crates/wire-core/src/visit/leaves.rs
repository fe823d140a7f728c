//! Iterates over the field names, strings and numbers of a JSON value, without allocating for each.

use tidegate_json::scan::{Cursor, Span};

use super::{Entry, TextForm};

/// The texts of a value in a document that was checked.
pub(super) struct Leaves<'a> {
    json: &'a [u8],
    /// What has not been read yet.
    rest: Span,
    /// The form of texts that are no field names.
    form: TextForm,
    /// The value is one string, which needs no search.
    is_string: bool,
    /// `true`, `false` and `null` are listed too.
    has_literals: bool,
}

impl<'a> Leaves<'a> {
    pub(super) fn of(json: &'a [u8], entry: &Entry) -> Self {
        Self {
            json,
            rest: entry.span,
            form: entry.info.form,
            is_string: !entry.is_run && entry.span.of(json).starts_with(b"\""),
            has_literals: false,
        }
    }

    pub(super) fn with_literals(self) -> Self {
        Self { has_literals: true, ..self }
    }
}

impl Iterator for Leaves<'_> {
    type Item = (Span, TextForm);

    fn next(&mut self) -> Option<Self::Item> {
        let begins = |byte: &u8| matches!(byte, b'"' | b'-' | b'0'..=b'9') || (self.has_literals && matches!(byte, b't' | b'f' | b'n'));
        let start = self.rest.start + self.rest.of(self.json).iter().position(begins)?;
        let leaf = if self.is_string { self.rest } else { Cursor::resume(self.json, start).skip().ok()? };
        self.rest.start = leaf.end;
        let is_name = self.rest.of(self.json).trim_ascii_start().starts_with(b":");
        Some((leaf, if is_name { TextForm::FieldName } else { self.form }))
    }
}
