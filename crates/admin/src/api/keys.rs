//! API keys.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tidegate_proto::v1::{Key, KeyDeclaration, KeyRole};

use super::Written;

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct KeyList {
    /// The revision that was read.
    pub revision: u64,
    pub keys: Vec<KeyView>,
    /// Whether there are more keys after the last one.
    pub more: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default, rename = "Key")]
pub struct KeyView {
    #[serde(flatten)]
    pub key: KeySpec,
    /// For `expected_revision` of an edit.
    pub revision: u64,
    /// With `last_used=true`, for a key that was used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_used: Option<LastUse>,
}

/// When an API key was last used.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
pub struct LastUse {
    /// Unix seconds.
    pub at: u64,
    /// False if no edge remembers it, so that `at` is the start of the UTC day that the usage totals have.
    pub exact: bool,
}

/// An API key, without its secret.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct KeySpec {
    /// The public part of the key.
    pub id: String,
    pub name: String,
    pub organisation: Option<String>,
    pub workspace: Option<String>,
    /// `inference` or `management`.
    pub role: String,
    pub disabled: bool,
    /// Unix seconds.
    pub expires_at: Option<u64>,
    /// Unix seconds.
    pub created_at: u64,
    pub creator: String,
    /// For a personal key, the id of the person whose limits and restrictions apply too.
    pub person: Option<String>,
    /// There are two during a rotation.
    pub secrets: Vec<SecretView>,
    /// Limits and restrictions, as in a configuration file.
    pub policy: Value,
    /// Present for a key of the Helm chart's `keys`, or of an `ApiKey` resource.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub declaration: Option<Declaration>,
}

/// What a reconciler has applied to a key that it keeps as declared. It needs feature level 8.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default, rename = "KeyDeclaration")]
pub struct Declaration {
    /// Where the key is declared. A reconciler finds its own keys by it.
    pub source: String,
    /// The declared `rotation` that the newest secret was made for.
    pub rotation: String,
    /// The declared settings, which tells them from later edits.
    pub settings: Map<String, Value>,
    /// The reconciler has disabled the key, and may enable it again. It ends when somebody else disables or enables the key.
    pub suspended: bool,
}

impl From<KeyDeclaration> for Declaration {
    fn from(KeyDeclaration { source, rotation, settings, suspended }: KeyDeclaration) -> Self {
        Self { source, rotation, settings: serde_json::from_slice(&settings).unwrap_or_default(), suspended }
    }
}

impl From<Declaration> for KeyDeclaration {
    fn from(Declaration { source, rotation, settings, suspended }: Declaration) -> Self {
        Self { source, rotation, settings: Value::Object(settings).to_string().into(), suspended }
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default, rename = "KeySecret")]
pub struct SecretView {
    /// The part of the key that may be shown.
    pub label: String,
    /// Unix seconds.
    pub created_at: u64,
    /// Unix seconds.
    pub expires_at: Option<u64>,
}

impl From<Key> for KeySpec {
    fn from(key: Key) -> Self {
        let time = |seconds: u64| (seconds != 0).then_some(seconds);
        let text = |text: String| (!text.is_empty()).then_some(text);
        KeySpec {
            role: match key.role() {
                KeyRole::Inference => "inference",
                KeyRole::Management => "management",
            }
            .to_owned(),
            id: key.public_id,
            name: key.name,
            organisation: text(key.organisation),
            workspace: text(key.workspace),
            disabled: key.disabled,
            expires_at: time(key.expires_at),
            created_at: key.created_at,
            creator: key.creator,
            person: text(key.person),
            secrets: key
                .secrets
                .into_iter()
                .map(|secret| SecretView { label: secret.label, created_at: secret.created_at, expires_at: time(secret.expires_at) })
                .collect(),
            policy: serde_json::from_slice(&key.policy).unwrap_or_else(|_| json!({})),
            declaration: key.declaration.map(Declaration::from),
        }
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct IssuedKey {
    #[serde(flatten)]
    pub written: Written,
    pub id: String,
    /// The key itself. It is not stored, so a replayed response does not have it. Neither does that of an import.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// When the key expires, in Unix seconds. Absent if it never does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<u64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct RotatedKey {
    #[serde(flatten)]
    pub issued: IssuedKey,
    /// When the old secret expires, in Unix seconds; 0 if it expires at once.
    pub previous_until: u64,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct KeyBlocked {
    #[serde(flatten)]
    pub written: Written,
    /// Present with `wait=all`.
    #[serde(flatten)]
    pub confirmation: Option<Confirmation>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Confirmation {
    /// The number of edges that have the change.
    pub confirmed: usize,
    /// Connected edges that have not confirmed it.
    #[serde(default)]
    pub missing: Vec<Unconfirmed>,
    /// Disconnected edges that have not confirmed it.
    #[serde(default)]
    pub lost: Vec<Unconfirmed>,
    /// Control nodes whose edges are unknown because the node did not respond.
    #[serde(default)]
    pub unreachable_nodes: Vec<String>,
    /// Known regions from which no edge is connected.
    #[serde(default)]
    pub unconfirmed_regions: Vec<String>,
}

impl Confirmation {
    /// Whether no edge can still accept the key.
    pub fn is_complete(&self) -> bool {
        self.missing.is_empty() && self.lost.is_empty() && self.unreachable_nodes.is_empty() && self.unconfirmed_regions.is_empty()
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Unconfirmed {
    pub edge: String,
    pub region: String,
    pub address: String,
    /// The time since its last message.
    pub silent_ms: u64,
}
