//! A list of conversation items, as JSON text.

use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// The items with commas between them.
#[derive(Clone, Default)]
pub(super) struct Items(String);

impl Items {
    /// Appends one item, or several with commas between them.
    pub(super) fn push(&mut self, json: &str) {
        let comma = if self.0.is_empty() || json.is_empty() { "" } else { "," };
        self.0.extend([comma, json]);
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }
}

impl<'de> Deserialize<'de> for Items {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let list = <&RawValue>::deserialize(deserializer)?.get();
        let items = list.strip_prefix('[').and_then(|list| list.strip_suffix(']'));
        items.map(|items| Self(items.trim().to_owned())).ok_or_else(|| serde::de::Error::custom("not a list"))
    }
}
