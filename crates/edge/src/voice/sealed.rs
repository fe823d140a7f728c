//! Values that a client holds for the gateway, and that every edge with the same `storage.secret` can open.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::shared::Shared;

/// Only the same `purpose` opens it. `None` if the edge has no randomness.
pub(super) fn seal(shared: &Shared, purpose: &[&[u8]], value: &impl Serialize) -> Option<String> {
    let sealed = shared.storage.cipher().seal(&shared.storage.derive(purpose), &serde_json::to_vec(value).ok()?);
    Some(URL_SAFE_NO_PAD.encode(sealed.ok()?))
}

pub(super) fn open<T: DeserializeOwned>(shared: &Shared, purpose: &[&[u8]], sealed: &[u8]) -> Option<T> {
    let json = shared.storage.cipher().open(&shared.storage.derive(purpose), &URL_SAFE_NO_PAD.decode(sealed).ok()?);
    tidegate_json::from_slice(&json.ok()?).ok()
}
