//! What control nodes learn from edges about things that are not in the replicated state: their own settings, and discovered models.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The settings in an edge's own file that replicated features depend on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EdgeSettings {
    /// The name of the edge; empty if it is standalone.
    pub edge: String,
    /// Its region.
    pub region: String,
    /// Where it keeps cached and stored responses.
    pub storage: StorageBackend,
    /// 16 bits of a hash of its storage secret, which tell whether two edges have the same one. Null if it has none.
    pub storage_secret_id: Option<u16>,
    /// Whether it counts limits in Redis.
    pub shares_limits: bool,
    /// Whether it has `ledger.content`.
    pub stores_content: bool,
}

/// Where an edge keeps cached and stored responses.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum StorageBackend {
    /// Neither `storage.directory` nor `storage.redis` is set.
    #[default]
    Memory,
    /// `storage.directory`.
    Disk,
    /// `storage.redis`.
    Redis,
}

/// An endpoint that an edge has discovered at a provider with a `server` section.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiscoveredEndpoint {
    /// As in health and usage.
    pub name: String,
    /// The slug of the provider.
    pub provider: String,
    /// The slug of the model.
    pub model: String,
    /// The server's name for the model.
    pub upstream_model: String,
    /// In tokens.
    pub context_length: u32,
    /// Those of the model.
    pub output_modalities: Vec<String>,
}
