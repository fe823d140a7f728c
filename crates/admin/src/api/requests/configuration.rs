//! Changes of resources, provider credentials and overrides.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RollbackRequest {
    pub to: u64,
    /// Restores only the resources that this revision has changed. To take one revision back, set `to` to its number minus 1.
    pub only: Option<u64>,
    pub expected_revision: Option<u64>,
    /// Goes through the stages of a rollout instead of reaching every edge at once.
    #[serde(default)]
    pub staged: bool,
    #[serde(default)]
    pub dry_run: bool,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Accept {
    /// The provider credential. Default: the value of the server's environment variable.
    #[schemars(with = "Option<String>")]
    #[serde(serialize_with = "expose_any")]
    pub secret: Option<SecretString>,
    /// In place of the provider's usual address.
    pub base_url: Option<String>,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewCredential {
    pub provider: String,
    pub credential: String,
    #[schemars(with = "String")]
    #[serde(serialize_with = "expose")]
    pub secret: SecretString,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Rewrap {
    pub credentials: Vec<Rewrapped>,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Rewrapped {
    pub provider: String,
    pub credential: String,
    pub version: u32,
    /// Key that wrapped it until now.
    pub from: String,
    pub kek: String,
    /// Hex.
    pub wrapped_dek: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewOverride {
    /// `provider`, `endpoint` or `region`.
    #[schemars(with = "String")]
    pub kind: crate::api::TargetKind,
    pub target: String,
    pub action: Action,
    /// Without it: every region.
    #[serde(default)]
    pub region: String,
    /// Unix seconds; without it until lifted.
    pub expires_at: Option<u64>,
    /// The same, from now on.
    pub expires_in_seconds: Option<u64>,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    #[default]
    Drain,
    Pin,
    Disable,
}

/// What the CLI and the console send to `PUT /resources/{kind}/{name}`. The server also checks `spec` against the schema of the kind.
#[derive(Default, Serialize)]
pub struct PutResource {
    pub spec: Value,
    /// 0 means that the resource must not exist.
    pub revision: Option<u64>,
    /// By the name of their credential.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
    pub reason: String,
}

impl Action {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Drain => "drain",
            Self::Pin => "pin",
            Self::Disable => "disable",
        }
    }
}

fn expose<S: Serializer>(secret: &SecretString, serializer: S) -> Result<S::Ok, S::Error> {
    secret.expose_secret().serialize(serializer)
}

#[expect(clippy::ref_option, reason = "serde passes the field")]
pub(super) fn expose_any<S: Serializer>(secret: &Option<SecretString>, serializer: S) -> Result<S::Ok, S::Error> {
    secret.as_ref().map(ExposeSecret::expose_secret).serialize(serializer)
}
