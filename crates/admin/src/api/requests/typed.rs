//! Reads fields as scripts and webhooks write them: `null` for nothing, and a number for an ID or an amount.

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// `null` is the same as leaving the field out.
pub(super) fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(deserializer: D) -> Result<T, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// A text, or a whole number as its digits. A larger number than 64 bits hold would be rounded, and then stand for several IDs.
pub(super) fn id<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::String(text) => Ok(text),
        Value::Number(number) if !number.is_f64() => Ok(number.to_string()),
        _ => Err(D::Error::custom("`id` must be a text, or a whole number of at most 19 digits")),
    }
}

/// A text without the spaces around it, or a number as text.
pub(super) fn amount<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::String(text) => Ok(text.trim().to_owned()),
        Value::Number(number) => Ok(number.to_string()),
        _ => Err(D::Error::custom("an amount must be a text or a number, such as `\"12.50\"`")),
    }
}
