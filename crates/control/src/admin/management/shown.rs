//! An API key as `/keys` returns it.

use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use tidegate_proto::v1::Key;

use super::limit::{RESETS, policy_of, spend};

/// The fields of a key, in OpenRouter's words; times are Unix seconds. What the key has used is not among them: edges know it.
pub(super) fn shown(key: &Key) -> Value {
    let policy = policy_of(key);
    let (limit, reset) = match spend(&policy) {
        Some((_, name, amount)) => (amount, RESETS.iter().find(|(known, _)| *known == name).and_then(|(_, reset)| *reset)),
        None => (Value::Null, None),
    };
    let first = key.secrets.first();
    json!({
        "hash": first.map(|secret| HEXLOWER.encode(&secret.digest)),
        "label": first.map(|secret| &secret.label),
        "name": key.name,
        "disabled": key.disabled,
        "limit": limit,
        "limit_reset": reset,
        "include_byok_in_limit": false,
        "created_at": key.created_at,
        "updated_at": null,
        "expires_at": (key.expires_at != 0).then_some(key.expires_at),
        "creator_user_id": null,
        "external_user": null,
        "last_used_at": null,
        // OpenRouter's SDK accepts no null here.
        "workspace_id": key.workspace,
        "tidegate": { "id": key.public_id, "organisation": key.organisation, "creator": key.creator, "policy": policy },
    })
}
