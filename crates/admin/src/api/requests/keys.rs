//! Changes of API keys.

use schemars::JsonSchema;
use secrecy::SecretString;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use tidegate_proto::v1::KeyRole;
use tidegate_runtime::api_key::KeyEnv;

use super::configuration::expose_any;
use crate::api::Declaration;

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewKey {
    pub name: String,
    /// `none` for a key that no organization binds. Default: that of the workspace, or else the only one.
    #[serde(default, alias = "organization")]
    pub organisation: String,
    #[serde(default)]
    pub workspace: String,
    /// `live` or `test`; changes the looks of the key only.
    #[serde(default)]
    pub env: Env,
    #[serde(default)]
    pub role: Role,
    /// Imports a key of LiteLLM instead of generating one: `sha256:` and the 64 hex digits of its digest. Repeating it changes nothing.
    pub digest: Option<String>,
    /// Stores this API key instead of generating one, for a client that saves the key first. `tidegate key new` makes one.
    #[schemars(with = "Option<String>")]
    #[serde(default, serialize_with = "expose_any")]
    pub key: Option<SecretString>,
    pub declaration: Option<Declaration>,
    /// Makes it a personal key of this person, who must have signed in to the console.
    pub person: Option<String>,
    /// Creates the key in the disabled state.
    #[serde(default)]
    pub disabled: bool,
    /// Unix seconds. Default: never, or after `defaults.max_key_lifetime`.
    pub expires_at: Option<u64>,
    #[serde(default, deserialize_with = "not_null")]
    pub policy: Option<Value>,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Edit {
    pub name: Option<String>,
    pub disabled: Option<bool>,
    /// Unix seconds; 0 is never.
    pub expires_at: Option<u64>,
    #[serde(default, deserialize_with = "not_null")]
    pub policy: Option<Value>,
    #[serde(alias = "organization")]
    pub organisation: Option<String>,
    /// An empty text takes the key out of its workspace. Null changes nothing.
    pub workspace: Option<String>,
    pub declaration: Option<Declaration>,
    /// The `revision` of the key that the change was decided on.
    pub expected_revision: Option<u64>,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Rotate {
    pub overlap_seconds: Option<u64>,
    /// Stores this API key, which must have the same ID, instead of generating one. Repeating it changes nothing.
    #[schemars(with = "Option<String>")]
    #[serde(default, serialize_with = "expose_any")]
    pub key: Option<SecretString>,
    /// Takes a rotation back: `key` must be a secret that still works. Otherwise the response is 409.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undo: bool,
    /// The new expiry of the key in Unix seconds; 0 is never. Default: the present one, within `defaults.max_key_lifetime`.
    pub expires_at: Option<u64>,
    #[serde(default)]
    pub env: Env,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

impl Rotate {
    /// How long the old secret stays valid by default: enough for a deployment.
    pub const OVERLAP_SECONDS: u64 = 24 * 3600;
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Revoke {
    /// Cuts running responses too.
    #[serde(default)]
    pub kill_streams: bool,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Env {
    #[default]
    Live,
    Test,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    #[default]
    Inference,
    Management,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reinstate {
    /// The API key itself.
    pub key: String,
    /// When this secret was made, in Unix seconds. It replaces only a secret that is older.
    #[serde(default)]
    pub issued_at: u64,
    /// This and the further fields are for a key that is missing.
    pub name: String,
    #[serde(default, alias = "organization")]
    pub organisation: String,
    #[serde(default)]
    pub workspace: String,
    #[serde(default)]
    pub disabled: bool,
    /// Unix seconds.
    pub expires_at: Option<u64>,
    pub policy: Option<Value>,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

/// A null policy would make a key without restrictions, or leave an edit without effect.
fn not_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::Null => Err(serde::de::Error::custom("`policy` has no value, so it restricts nothing: give it a value, or remove it")),
        policy => Ok(Some(policy)),
    }
}

impl From<Env> for KeyEnv {
    fn from(env: Env) -> KeyEnv {
        match env {
            Env::Live => KeyEnv::Live,
            Env::Test => KeyEnv::Test,
        }
    }
}

impl From<Role> for KeyRole {
    fn from(role: Role) -> KeyRole {
        match role {
            Role::Inference => KeyRole::Inference,
            Role::Management => KeyRole::Management,
        }
    }
}
