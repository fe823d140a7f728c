//! The request bodies of `/keys`, with OpenRouter's field names.

use serde::{Deserialize, Deserializer};
use serde_json::Number;
use tidegate_admin::AdminError;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct New {
    pub(super) name: String,
    pub(super) limit: Option<Number>,
    pub(super) limit_reset: Option<String>,
    pub(super) include_byok_in_limit: Option<bool>,
    /// Unix seconds.
    pub(super) expires_at: Option<u64>,
    pub(super) workspace_id: Option<String>,
    /// Ignored, because there are no users here; clients may send it.
    #[serde(rename = "creator_user_id")]
    _creator: Option<String>,
}

/// Absent fields stay as they are; `null` takes away.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Edit {
    pub(super) name: Option<String>,
    pub(super) disabled: Option<bool>,
    #[serde(default, deserialize_with = "given")]
    pub(super) limit: Option<Option<Number>>,
    #[serde(default, deserialize_with = "given")]
    pub(super) limit_reset: Option<Option<String>>,
    pub(super) include_byok_in_limit: Option<bool>,
    /// Unix seconds.
    #[serde(default, deserialize_with = "given")]
    pub(super) expires_at: Option<Option<u64>>,
}

fn given<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

pub(super) fn named(name: &str) -> Result<(), AdminError> {
    match name.trim() {
        "" => Err(AdminError::bad_request("A key has a `name`, for logs and bills.")),
        _ => Ok(()),
    }
}

pub(super) fn reject_own_keys(asked: Option<bool>) -> Result<(), AdminError> {
    match asked {
        Some(true) => Err(AdminError::bad_request(
            "`include_byok_in_limit` cannot be true: what providers bill to credentials of your own does not count against limits here.",
        )),
        Some(false) | None => Ok(()),
    }
}
