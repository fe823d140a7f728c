//! Reads JSON from clients, providers and MCP servers into types, within a memory budget.
//!
//! `[0]` is 3 bytes of text and 360 bytes of [`Value`], so a limit on the text does not limit memory. Here each element of a list or map is
//! charged before it is stored. Values that are skipped or stay raw cost nothing. Clippy forbids the functions of `serde_json` that these replace.

#![expect(clippy::disallowed_methods, reason = "this module applies the limits")]

mod metered;

use std::cell::Cell;

use serde::{Deserialize, de::Error as _};
use serde_json::{Deserializer, Error, Value, de::Read};

use self::metered::Metered;
use crate::scan::Cursor;

/// Reads like `serde_json`, but fails if the lists and maps of `T` would take more than 3 times the text plus 2 MiB.
///
/// A text of up to 8 KiB never fails for its size. For a longer one, do not take an error to mean that a field is absent.
pub fn from_str<'a, T: Deserialize<'a>>(json: &'a str) -> Result<T, Error> {
    metered(Deserializer::from_str(json), json.len())
}

/// [`from_str`] for bytes.
#[inline(never)]
pub fn from_slice<'a, T: Deserialize<'a>>(json: &'a [u8]) -> Result<T, Error> {
    metered(Deserializer::from_slice(json), json.len())
}

/// [`from_slice`] for the chunks of a stream. A short one is read without counting, for which the reader of `T` is compiled a second time.
#[inline]
pub fn from_chunk<'a, T: Deserialize<'a>>(json: &'a [u8]) -> Result<T, Error> {
    if json.len() <= SHORT { serde_json::from_slice(json) } else { from_slice(json) }
}

/// Builds a tree of at most `max_values` values and field names, which are counted first. Each takes up to 400 bytes.
///
/// This is for documents whose documented limit is a number of values or bytes. Prefer [`from_slice`].
pub fn tree(json: &[u8], max_values: usize) -> Result<Value, Error> {
    // A value takes at least one byte.
    if json.len() > max_values {
        let mut cursor = Cursor::open(json).map_err(Error::custom)?;
        cursor.skip().map_err(Error::custom)?;
        if cursor.count().values > max_values {
            return Err(Error::custom(format_args!("the JSON has more than {max_values} values and field names")));
        }
    }
    serde_json::from_slice(json)
}

fn metered<'a, T: Deserialize<'a>>(mut deserializer: Deserializer<impl Read<'a>>, length: usize) -> Result<T, Error> {
    let budget = Cell::new(if length <= SHORT { usize::MAX } else { length.saturating_mul(BYTES_PER_BYTE).saturating_add(BASE_BUDGET) });
    let value = T::deserialize(Metered::new(&mut deserializer, &budget))?;
    deserializer.end().map(|()| value)
}

/// Texts up to this size have no budget. They cannot take much more than [`BASE_BUDGET`].
const SHORT: usize = 8 << 10;
/// While a list grows, its old buffer adds half of this.
const BYTES_PER_BYTE: usize = 3;
const BASE_BUDGET: usize = 2 << 20;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::value::RawValue;

    use super::*;

    fn list(element: &str, count: usize) -> String {
        format!("[{}]", vec![element; count].join(","))
    }

    #[test]
    fn dense_json_is_rejected_unless_it_stays_raw() {
        for element in ["0", "[0]", r#"{"a":0}"#, r#""""#] {
            let json = format!(r#"{{"a":{}}}"#, list(element, 100_000));
            assert!(from_str::<Value>(&json).unwrap_err().to_string().contains("too many"), "{element}");
            assert!(from_slice::<Value>(json.as_bytes()).is_err() && from_chunk::<Value>(json.as_bytes()).is_err(), "{element}");
            assert!(from_str::<Result<Value, ()>>(&format!(r#"{{"Ok":{json}}}"#)).is_err(), "{element}");
            assert_eq!(from_str::<BTreeMap<&str, &RawValue>>(&json).unwrap()["a"].get().len(), json.len() - 6);
        }
    }

    #[test]
    fn a_long_text_reads_as_with_serde_json() {
        let json = list(&format!(r#"{{"a":[1,-2,3.5,null,true],"b\n":"\u00e9{}"}}"#, "x".repeat(500)), 2_000);
        assert_eq!(from_str::<Value>(&json).unwrap(), serde_json::from_str::<Value>(&json).unwrap());
        assert!(from_str::<Value>(&format!("{json} 1")).is_err());
    }

    #[test]
    fn a_tree_has_at_most_its_limit_of_values() {
        assert!(tree(list("0", 99).as_bytes(), 100).is_ok());
        assert!(tree(list("0", 100).as_bytes(), 100).is_err());
    }
}
