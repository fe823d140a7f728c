//! A request body that was validated as JSON, and ways to traverse it again without rescanning its strings.

use std::ops::Deref;

use bytes::{Bytes, BytesMut};
use smallvec::SmallVec;
use tidegate_json::{
    Edits,
    scan::{Checked, Cursor, Kind, Outline, ScanError, Span, StringToken},
};

use crate::field::Field;

/// The bytes of a body, with their outline.
#[derive(Debug, Clone)]
pub struct Body {
    pub(super) bytes: Bytes,
    pub(super) outline: Outline,
}

/// One field of an object.
#[derive(Debug, Clone, Copy)]
pub struct JsonField {
    pub key: StringToken,
    pub value: Span,
    pub kind: Kind,
    /// Only at the top level.
    pub field: Option<Field>,
}

impl Body {
    /// Checks a whole document as JSON.
    pub fn check(bytes: Bytes) -> Result<Self, ScanError> {
        let mut cursor = Cursor::open(&bytes)?;
        cursor.begin_outline();
        cursor.skip()?;
        Ok(Self { outline: cursor.finish_outline()?, bytes })
    }

    pub(crate) fn into_outline(self) -> Outline {
        self.outline
    }

    /// All of it as text. Safe code can only make text of bytes by a pass over them, so ask once.
    pub fn checked(&self) -> Checked<'_> {
        Checked::document(&self.bytes, &self.outline)
    }

    /// An empty buffer for the same request in another API. It has room for longer names around each message: growing would copy all texts again.
    pub fn room_for_translation(&self) -> BytesMut {
        BytesMut::with_capacity(self.len() + self.len() / 8 + 512)
    }

    /// The fields of the object at `at`.
    pub fn fields(&self, at: usize) -> Result<SmallVec<JsonField, 8>, ScanError> {
        fields_at(&mut self.cursor(at))
    }

    /// The value of the field `name` of the object at `at`, if it is of this `kind`.
    pub fn field(&self, at: usize, name: &str, kind: Kind) -> Result<Option<Span>, ScanError> {
        Ok(self.fields(at)?.iter().find(|field| field.kind == kind && field.key.is(self, name)).map(|field| field.value))
    }

    /// The name, with its quotes, in the chat tool, tool call or tool choice at `at`.
    pub fn tool_name(&self, at: usize) -> Result<Option<Span>, ScanError> {
        let holds_name = |field: &JsonField| field.kind == Kind::Object && (field.key.is(self, "function") || field.key.is(self, "custom"));
        self.fields(at)?.into_iter().find(holds_name).map_or(Ok(None), |inner| self.field(inner.value.start, "name", Kind::String))
    }

    /// Where the objects in the array at `at` begin.
    pub fn objects(&self, at: usize) -> Result<SmallVec<usize, 8>, ScanError> {
        let mut cursor = self.cursor(at);
        let mut objects = SmallVec::new();
        let mut array = cursor.enter_array()?;
        while cursor.next_element(&mut array)? {
            let kind = cursor.kind()?;
            let value = cursor.skip()?;
            if kind == Kind::Object {
                objects.push(value.start);
            }
        }
        Ok(objects)
    }

    /// The span of the value at `at`.
    pub fn span(&self, at: usize) -> Result<Span, ScanError> {
        self.cursor(at).skip()
    }

    /// A cursor at `at`.
    pub fn cursor(&self, at: usize) -> Cursor<'_> {
        Cursor::along(&self.bytes, &self.outline, at)
    }
}

impl Deref for Body {
    type Target = Bytes;

    fn deref(&self) -> &Bytes {
        &self.bytes
    }
}

/// The fields of the object at `at`, in a response that is known to be well-formed.
pub fn fields(response: &[u8], at: usize) -> Result<SmallVec<JsonField, 8>, ScanError> {
    fields_at(&mut Cursor::resume(response, at))
}

fn fields_at(cursor: &mut Cursor<'_>) -> Result<SmallVec<JsonField, 8>, ScanError> {
    let mut fields = SmallVec::new();
    let mut object = cursor.enter_object()?;
    while let Some(key) = cursor.next_key(&mut object)? {
        let kind = cursor.kind()?;
        fields.push(JsonField { key, kind, value: cursor.skip()?, field: None });
    }
    Ok(fields)
}

/// Removes fields of one object, together with the commas that would be left.
pub fn remove(fields: &[JsonField], removed: &[bool], edits: &mut Edits) {
    let leading = removed.iter().take_while(|removed| **removed).count();
    if let (Some(first), true) = (fields.first(), leading > 0) {
        let end = fields.get(leading).map_or(fields[leading - 1].value.end, |kept| kept.key.outer().start);
        edits.remove(Span { start: first.key.outer().start, end });
    }
    for (index, pair) in fields.windows(2).enumerate().skip(leading) {
        if removed[index + 1] {
            edits.remove(Span { start: pair[0].value.end, end: pair[1].value.end });
        }
    }
}
