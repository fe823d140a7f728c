//! Reads one level of a request's JSON. Nothing is allocated for each value, so memory does not depend on how many there are.

#![expect(clippy::disallowed_methods, reason = "these visitors keep no list, and limit their map")]

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserializer;
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

/// The fields of an object that are not null. `None` if `json` is no object, or has more fields than a request may have.
pub(crate) fn fields(json: &[u8]) -> Option<BTreeMap<String, &RawValue>> {
    struct Fields;
    impl<'de> Visitor<'de> for Fields {
        type Value = BTreeMap<String, &'de RawValue>;

        fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
            formatter.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
            let mut fields = Self::Value::new();
            while let Some((name, value)) = map.next_entry()? {
                fields.insert(name, value);
                if fields.len() > MAX_FIELDS {
                    return Err(Error::custom("too many fields"));
                }
            }
            fields.retain(|_, value| value.get() != "null");
            Ok(fields)
        }
    }
    let mut reader = serde_json::Deserializer::from_slice(json);
    reader.deserialize_map(Fields).ok().filter(|_| reader.end().is_ok())
}

/// Calls `each` with the items of a list until it returns false. False if it did, or if `list` is no list.
pub(super) fn each_item<'a>(list: &'a RawValue, each: impl FnMut(&'a RawValue) -> bool) -> bool {
    struct Items<F>(F);
    impl<'de, F: FnMut(&'de RawValue) -> bool> Visitor<'de> for Items<F> {
        type Value = ();

        fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
            formatter.write_str("a list")
        }

        fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<(), A::Error> {
            while let Some(item) = items.next_element()? {
                if !(self.0)(item) {
                    return Err(Error::custom("stopped"));
                }
            }
            Ok(())
        }
    }
    serde_json::Deserializer::from_str(list.get()).deserialize_seq(Items(each)).is_ok()
}

/// The limit of the reader of requests, which rejects a request with more.
const MAX_FIELDS: usize = 256;
