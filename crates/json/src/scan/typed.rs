//! Reads an accepted document into types with serde.
//!
//! `serde_json` reads every byte of a value that it only skips or borrows, and again at each level that is read later. Here a [`Cursor`] walks
//! through objects and arrays instead, and jumps along the outline. Numbers and escape sequences are still decoded by `serde_json`.

#![expect(clippy::disallowed_methods, reason = "the limits were applied when the document was accepted")]

use serde::{
    de::{
        DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor,
        value::{BorrowedStrDeserializer, MapDeserializer},
    },
    forward_to_deserialize_any,
};
use serde_json::Error;

use super::{ContainerState, Cursor, Kind, ScanError, Span};

/// A visitor that asks for a newtype of this name gets a string as it is written, with its quotes and escape sequences, and any other value as
/// usual.
pub(crate) const AS_WRITTEN: &str = "$tidegate::AsWritten";

/// The name by which a [`serde_json::value::RawValue`] asks for its text. It expects a map with the text under the same name; a test notices if
/// that changes.
const RAW_VALUE: &str = "$serde_json::private::RawValue";

/// Reads the value at the cursor.
pub(super) struct Reader<'c, 'a> {
    pub(super) document: &'a str,
    pub(super) cursor: &'c mut Cursor<'a>,
}

/// Limits the memory of a list by the text that its elements were read from. `{}` is 2 bytes of text, and can be 200 bytes of a type with optional
/// fields. An element that says anything is long enough, so lists of those have no limit but the document's.
pub(super) struct ListBudget {
    start: usize,
    stored: usize,
}

impl ListBudget {
    /// For a list that begins at this position.
    pub(super) fn at(start: usize) -> Self {
        Self { start, stored: 0 }
    }

    /// Charges for one more `T`, when the text has been read up to `position`.
    #[inline]
    pub(super) fn allows<T>(&mut self, position: usize) -> bool {
        self.stored += size_of::<T>();
        self.stored <= LIST_BASE + LIST_BYTES_PER_BYTE * (position - self.start)
    }
}

impl<'a> Reader<'_, 'a> {
    #[inline]
    fn text(&self, span: Span) -> &'a str {
        self.document.get(span.start..span.end).unwrap_or_default()
    }

    #[inline]
    fn kind(&mut self) -> Result<Kind, Error> {
        self.cursor.kind().map_err(unread)
    }

    /// Consumes a value, and returns its JSON.
    #[inline]
    fn skip(&mut self) -> Result<&'a str, Error> {
        let span = self.cursor.skip().map_err(unread)?;
        Ok(self.text(span))
    }
}

impl<'a> Deserializer<'a> for &mut Reader<'_, 'a> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.kind()? {
            Kind::Object | Kind::Array => self.deserialize_struct("", &[], visitor),
            Kind::String => self.deserialize_str(visitor),
            Kind::Number => self.skip()?.parse::<serde_json::Number>()?.deserialize_any(visitor),
            Kind::Bool => visitor.visit_bool(self.skip()? == "true"),
            Kind::Null => self.deserialize_ignored_any(visitor),
        }
    }

    fn deserialize_str<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        let string = self.cursor.string().map_err(unread)?;
        if string.is_escaped() {
            return visitor.visit_string(crate::from_str(self.text(string.outer()))?);
        }
        visitor.visit_borrowed_str(self.text(string.inner))
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.kind()? != Kind::Null {
            return visitor.visit_some(self);
        }
        self.skip()?;
        visitor.visit_none()
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(self, name: &'static str, visitor: V) -> Result<V::Value, Error> {
        match name {
            RAW_VALUE => visitor.visit_map(MapDeserializer::new([(RAW_VALUE, BorrowedStrDeserializer::new(self.skip()?))].into_iter())),
            AS_WRITTEN if self.kind()? == Kind::String => visitor.visit_borrowed_str(self.skip()?),
            AS_WRITTEN => self.deserialize_any(visitor),
            _ => visitor.visit_newtype_struct(self),
        }
    }

    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        let mut array = Container::new(self.cursor.enter_array().map_err(unread)?, self);
        let value = visitor.visit_seq(&mut array)?;
        if array.has_element()? { Err(Error::custom("too many elements")) } else { Ok(value) }
    }

    fn deserialize_struct<V: Visitor<'a>>(self, _: &'static str, _: &'static [&'static str], visitor: V) -> Result<V::Value, Error> {
        if self.kind()? == Kind::Array {
            return self.deserialize_seq(visitor);
        }
        visitor.visit_map(Container::new(self.cursor.enter_object().map_err(unread)?, self))
    }

    fn deserialize_enum<V: Visitor<'a>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        serde_json::Deserializer::from_str(self.skip()?).deserialize_enum(name, variants, visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        self.skip()?;
        visitor.visit_unit()
    }

    forward_to_deserialize_any! {
        <V: Visitor<'a>>
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char string bytes byte_buf unit unit_struct tuple tuple_struct map identifier
    }
}

/// An object or an array that the cursor has entered.
struct Container<'r, 'c, 'a> {
    reader: &'r mut Reader<'c, 'a>,
    fields: ContainerState,
    has_ended: bool,
    budget: ListBudget,
}

impl<'r, 'c, 'a> Container<'r, 'c, 'a> {
    #[inline]
    fn new(fields: ContainerState, reader: &'r mut Reader<'c, 'a>) -> Self {
        Self { budget: ListBudget::at(reader.cursor.position()), reader, fields, has_ended: false }
    }

    /// A visitor may ask again after the end, and must not get the elements of the array around this one then.
    #[inline]
    fn has_element(&mut self) -> Result<bool, Error> {
        self.has_ended = self.has_ended || !self.reader.cursor.next_element(&mut self.fields).map_err(unread)?;
        Ok(!self.has_ended)
    }
}

impl<'a> SeqAccess<'a> for Container<'_, '_, 'a> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'a>>(&mut self, seed: T) -> Result<Option<T::Value>, Error> {
        if !self.budget.allows::<T::Value>(self.reader.cursor.position()) {
            return Err(Error::custom("too many empty elements"));
        }
        if self.has_element()? { seed.deserialize(&mut *self.reader).map(Some) } else { Ok(None) }
    }
}

impl<'a> MapAccess<'a> for Container<'_, '_, 'a> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'a>>(&mut self, seed: K) -> Result<Option<K::Value>, Error> {
        let Some(key) = self.reader.cursor.next_key(&mut self.fields).map_err(unread)? else { return Ok(None) };
        if key.is_escaped() {
            return seed.deserialize(&mut serde_json::Deserializer::from_str(self.reader.text(key.outer()))).map(Some);
        }
        seed.deserialize(BorrowedStrDeserializer::new(self.reader.text(key.inner))).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'a>>(&mut self, seed: V) -> Result<V::Value, Error> {
        seed.deserialize(&mut *self.reader)
    }
}

#[cold]
fn unread(error: ScanError) -> Error {
    Error::custom(error)
}

const LIST_BASE: usize = 512 << 10;
const LIST_BYTES_PER_BYTE: usize = 16;
