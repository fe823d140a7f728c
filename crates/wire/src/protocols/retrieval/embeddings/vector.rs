//! One vector: a list of numbers, or the same as bytes in base64.

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::value::RawValue;

use super::request::Format;

/// A vector as a provider wrote it.
#[derive(Debug, Clone, Copy)]
pub(super) enum Vector<'a> {
    /// The text between the brackets.
    Numbers(&'a str),
    /// The text between the quotes.
    Base64(&'a str),
}

impl<'a> Vector<'a> {
    /// `None` if it is neither a list nor a string.
    pub(super) fn of(raw: &'a RawValue) -> Option<Self> {
        let inner = |open, close| raw.get().strip_prefix(open)?.strip_suffix(close);
        // The only character of base64 that JSON can escape is the slash, and hardly any provider escapes it.
        let base64 = || inner('"', '"').filter(|text| !text.contains('\\')).map(Self::Base64);
        inner('[', ']').map(|numbers| Self::Numbers(numbers.trim_ascii())).or_else(base64)
    }

    /// The text for [`Self::Numbers`], of base64 that has a signed byte for each.
    pub(super) fn int8_as_numbers(self) -> Option<String> {
        let Self::Base64(text) = self else { return None };
        Some(STANDARD.decode(text).ok()?.into_iter().map(|byte| byte.cast_signed().to_string()).collect::<Vec<_>>().join(","))
    }

    /// How many numbers it has.
    pub(super) fn dimensions(self) -> usize {
        match self {
            Self::Numbers("") => 0,
            Self::Numbers(numbers) => numbers.bytes().filter(|byte| *byte == b',').count() + 1,
            Self::Base64(text) => text.trim_end_matches('=').len() * 3 / 4 / size_of::<f32>(),
        }
    }

    /// At most how many times longer it becomes in this form.
    pub(super) fn growth(self, format: Format) -> usize {
        if matches!((self, format), (Self::Base64(_), Format::Numbers)) { 3 } else { 1 }
    }

    /// Appends the vector as JSON in the form that was asked for; `None` if it cannot be read.
    pub(super) fn write(self, format: Format, out: &mut Vec<u8>) -> Option<()> {
        match (self, format) {
            (Self::Numbers(numbers), Format::Numbers) => wrapped(b'[', numbers, b']', out),
            (Self::Base64(text), Format::Base64) => wrapped(b'"', text, b'"', out),
            (Self::Numbers(numbers), Format::Base64) => {
                let mut bytes = Vec::with_capacity(self.dimensions() * size_of::<f32>());
                for number in numbers.split(',').filter(|_| !numbers.is_empty()) {
                    bytes.extend_from_slice(&number.trim_ascii().parse::<f32>().ok()?.to_le_bytes());
                }
                wrapped(b'"', &STANDARD.encode(bytes), b'"', out);
            }
            (Self::Base64(text), Format::Numbers) => {
                let bytes = STANDARD.decode(text).ok()?;
                let (numbers, rest) = bytes.as_chunks();
                let numbers: Vec<f32> = numbers.iter().map(|number| f32::from_le_bytes(*number)).collect();
                if !rest.is_empty() || numbers.iter().any(|number| !number.is_finite()) {
                    return None;
                }
                serde_json::to_writer(out, &numbers).ok()?;
            }
        }
        Some(())
    }
}

fn wrapped(open: u8, inner: &str, close: u8, out: &mut Vec<u8>) {
    out.push(open);
    out.extend_from_slice(inner.as_bytes());
    out.push(close);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn written(vector: Vector<'_>, format: Format) -> String {
        let mut out = Vec::new();
        vector.write(format, &mut out).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn openais_own_example_reads_the_same_both_ways() {
        // The bytes of 0.0, -1.5 and 2.0 as Python's `struct.pack("<3f")` writes them.
        let numbers = "0.0, -1.5 ,2e0";
        let base64 = "AAAAAAAAwL8AAABA";
        assert_eq!(written(Vector::Numbers(numbers), Format::Base64), format!("\"{base64}\""));
        assert_eq!(written(Vector::Base64(base64), Format::Numbers), "[0.0,-1.5,2.0]");
        assert_eq!((Vector::Numbers(numbers).dimensions(), Vector::Base64(base64).dimensions()), (3, 3));
    }

    #[test]
    fn what_is_no_vector_is_told() {
        for wrong in [Vector::Numbers("1,x"), Vector::Base64("AAAA"), Vector::Base64("?"), Vector::Base64("AADAfw==")] {
            let other = if matches!(wrong, Vector::Numbers(_)) { Format::Base64 } else { Format::Numbers };
            assert_eq!(wrong.write(other, &mut Vec::new()), None, "{wrong:?}");
        }
        for wrong in ["1", "null", "{}"] {
            assert!(Vector::of(&RawValue::from_string(wrong.to_owned()).unwrap()).is_none(), "{wrong}");
        }
    }

    proptest! {
        #[test]
        fn nothing_is_lost_between_the_forms(numbers in prop::collection::vec(-1e6_f32..1e6, 0..40)) {
            let text = serde_json::to_string(&numbers).unwrap();
            let raw = RawValue::from_string(text.clone()).unwrap();
            let vector = Vector::of(&raw).unwrap();
            prop_assert_eq!(vector.dimensions(), numbers.len());
            let base64 = RawValue::from_string(written(vector, Format::Base64)).unwrap();
            let vector = Vector::of(&base64).unwrap();
            prop_assert_eq!(vector.dimensions(), numbers.len());
            prop_assert_eq!(written(vector, Format::Numbers), text);
        }
    }
}
