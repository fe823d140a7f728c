//! JSON strings in their escaped form.
//!
//! Most text only passes through: a prompt or a delta comes in as a JSON string and goes out as one. Copying the literal with its quotes and
//! escape sequences takes one scan and no allocation; text is decoded only where the meaning of its characters matters.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

use serde::de::{self, Deserialize, Deserializer, Visitor};
use serde_json::value::RawValue;

use crate::scan::AS_WRITTEN;

/// A JSON string exactly as the sender wrote it, including quotes and escape sequences.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JsonStr<'a>(&'a str);

impl JsonStr<'static> {
    /// Separates two paragraphs.
    pub const PARAGRAPH: Self = JsonStr("\"\\n\\n\"");
    /// The reason of a response that has ended at a stop sequence.
    pub const STOP_SEQUENCE: Self = JsonStr("\"stop_sequence\"");
    /// Begins a data URL.
    pub const DATA_URL: Self = JsonStr("\"data:\"");
    /// Stands between the media type and the data of a data URL.
    pub const IN_BASE64: Self = JsonStr("\";base64,\"");
    /// No text.
    pub const EMPTY: Self = JsonStr("\"\"");
}

impl<'a> JsonStr<'a> {
    /// The literal with its quotes.
    #[inline]
    pub fn literal(self) -> &'a str {
        self.0
    }

    /// The literal without its quotes, still escaped.
    #[inline]
    pub fn inner(self) -> &'a str {
        // Both ends are ASCII quotes: `of` is the only constructor and checks them.
        &self.0[1..self.0.len() - 1]
    }

    /// True for `""`.
    #[inline]
    pub fn is_empty(self) -> bool {
        self.inner().is_empty()
    }

    /// True if decoding would give nothing but white space; several upstreams reject such text.
    #[inline]
    pub fn is_blank(self) -> bool {
        let inner = self.inner();
        // Blank text in JSON is short and begins with a space or an escape sequence, so the first byte nearly always decides.
        match inner.as_bytes().first() {
            None => true,
            // So do files that a tool has read. These are not decoded: they soon have a letter that is in no escape sequence for white space.
            Some(b' ' | b'\\') => !inner.bytes().any(is_visible) && self.decode().trim().is_empty(),
            Some(_) => false,
        }
    }

    /// The decoded characters.
    #[inline]
    pub fn decode(self) -> Cow<'a, str> {
        if memchr::memchr(b'\\', self.0.as_bytes()).is_none() {
            return Cow::Borrowed(self.inner());
        }
        match crate::from_str::<String>(self.0) {
            Ok(text) => Cow::Owned(text),
            // Only an escape sequence for half a surrogate pair can pass the scan and fail here; the undecoded text is the best that we have.
            Err(_) => Cow::Borrowed(self.inner()),
        }
    }

    /// `raw` as a string, or `None` if it is another kind of value.
    #[inline]
    pub fn from_raw(raw: &'a RawValue) -> Option<JsonStr<'a>> {
        Self::of(raw.get())
    }

    /// The same for a value of a document that was already read as JSON.
    #[inline]
    pub fn of(text: &'a str) -> Option<JsonStr<'a>> {
        (text.len() >= 2 && text.starts_with('"') && text.ends_with('"')).then_some(JsonStr(text))
    }
}

/// Whether a text that is written with this byte surely has more than white space.
fn is_visible(byte: u8) -> bool {
    byte.is_ascii_graphic() && !byte.is_ascii_hexdigit() && !b"\\nrtu".contains(&byte)
}

impl<'de: 'a, 'a> Deserialize<'de> for JsonStr<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let raw = <&'a RawValue>::deserialize(deserializer)?;
        JsonStr::from_raw(raw).ok_or_else(|| de::Error::custom("expected a string"))
    }
}

/// A string as it is written, or an array or object that is a `T`. Only [`Checked::read`](crate::scan::Checked::read) can read it.
pub enum StringOr<'a, T> {
    /// The value is a string.
    String(JsonStr<'a>),
    /// The value is an array or an object.
    Other(T),
}

impl<'de: 'a, 'a, T: Deserialize<'de>> Deserialize<'de> for StringOr<'a, T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Either<T>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>> Visitor<'de> for Either<T> {
            type Value = StringOr<'de, T>;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("a string, an array or an object")
            }

            fn visit_borrowed_str<E: de::Error>(self, literal: &'de str) -> Result<Self::Value, E> {
                JsonStr::of(literal).map(StringOr::String).ok_or_else(|| E::custom("expected a string as it is written"))
            }

            fn visit_seq<A: de::SeqAccess<'de>>(self, array: A) -> Result<Self::Value, A::Error> {
                T::deserialize(de::value::SeqAccessDeserializer::new(array)).map(StringOr::Other)
            }

            fn visit_map<A: de::MapAccess<'de>>(self, object: A) -> Result<Self::Value, A::Error> {
                T::deserialize(de::value::MapAccessDeserializer::new(object)).map(StringOr::Other)
            }
        }

        deserializer.deserialize_newtype_struct(AS_WRITTEN, Either(PhantomData))
    }
}

/// A short decoded string (a role, a type, an identifier), borrowed unless it had an escape sequence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Text<'a>(pub Cow<'a, str>);

impl std::ops::Deref for Text<'_> {
    type Target = str;

    #[inline]
    fn deref(&self) -> &str {
        &self.0
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Text<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct TextVisitor;

        impl<'de> Visitor<'de> for TextVisitor {
            type Value = Cow<'de, str>;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("a string")
            }

            fn visit_borrowed_str<E: de::Error>(self, value: &'de str) -> Result<Self::Value, E> {
                Ok(Cow::Borrowed(value))
            }

            fn visit_str<E: de::Error>(self, value: &str) -> Result<Self::Value, E> {
                Ok(Cow::Owned(value.to_owned()))
            }

            fn visit_string<E: de::Error>(self, value: String) -> Result<Self::Value, E> {
                Ok(Cow::Owned(value))
            }
        }

        deserializer.deserialize_str(TextVisitor).map(Text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[inline]
    fn literal(source: &str) -> JsonStr<'_> {
        crate::from_str(source).unwrap()
    }

    #[test]
    fn literal_keeps_escapes_and_decodes_on_demand() {
        let text = literal(r#""a\n\"b\" \u00e9""#);
        assert_eq!(text.inner(), r#"a\n\"b\" \u00e9"#);
        assert_eq!(text.decode(), "a\n\"b\" é");
        assert!(matches!(literal("\"plain\"").decode(), Cow::Borrowed("plain")));
    }

    #[test]
    fn blank_text_is_recognised_through_escapes() {
        assert!(literal(r#""""#).is_blank());
        assert!(literal(r#"" \n\t""#).is_blank());
        assert!(literal(r#""\r\f\u00A0\u200a ""#).is_blank());
        assert!(!literal(r#"" n""#).is_blank());
        assert!(!literal(r#"" x""#).is_blank());
        assert!(!literal(r#""\u0041""#).is_blank());
    }

    #[test]
    fn other_values_are_rejected() {
        assert!(crate::from_str::<JsonStr<'_>>("1").is_err());
        assert!(crate::from_str::<Option<JsonStr<'_>>>("null").unwrap().is_none());
    }
}
