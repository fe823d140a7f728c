//! `GET /status` of an edge's operations port.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{FeatureLevelView, OverrideView};

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct EdgeStatus {
    pub version: String,
    pub region: String,
    /// The revision of the configuration in use.
    pub revision: u64,
    /// Why the edge is not ready; empty if it is.
    pub unready: Vec<String>,
    pub file: FileStatus,
    /// Requests that fail now.
    pub failing: Vec<Failing>,
    /// Further problems of the process, for people.
    pub problems: Vec<String>,
    /// What an operator should confirm.
    pub notes: Vec<String>,
    /// Requests in flight.
    pub requests: usize,
    pub counters: QuotaStoreStatus,
    pub ledger: LedgerStatus,
    /// Since when the file store cannot be read or written, in Unix seconds.
    pub files_failing_since: Option<u64>,
    /// Credentials that providers reject.
    pub credentials_out: Vec<BlockedCredential>,
    /// Request fields that endpoints reject.
    #[serde(rename = "refusals")]
    pub rejections: Vec<RejectedField>,
    /// Null on an edge that is configured by a file.
    pub control_plane: Option<ControlPlaneStatus>,
    pub overrides: Vec<OverrideView>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Failing {
    /// What the console's banner says.
    pub message: String,
    /// The models for which most requests fail.
    pub unavailable_models: Vec<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct FileStatus {
    /// Why the configuration file is rejected.
    #[serde(rename = "refused")]
    pub rejected: Option<String>,
    /// Unix seconds.
    #[serde(rename = "refused_since")]
    pub rejected_since: Option<u64>,
    /// Changed sections that need a restart.
    pub restart: Vec<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct QuotaStoreStatus {
    /// `redis` or `memory`.
    pub store: String,
    /// Whether the store responds and takes writes.
    pub answers: bool,
    /// The error with which Redis refuses writes, while it does.
    pub refusal: Option<String>,
    /// The `maxmemory-policy` of Redis, if it can lose counters.
    pub eviction_policy: Option<String>,
    /// The number of edges that share the store.
    pub edges: u32,
    pub settlements_waiting: usize,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct LedgerStatus {
    /// Whether records are written to disk.
    pub journal: bool,
    /// Destinations that cannot be written to.
    pub failing: Vec<String>,
    /// What the region's Redis has that control nodes lack: `history` until `tidegate import redis` is run, or `nothing`. Null without Redis or
    /// without a control plane, and until both have responded.
    pub only_in_redis: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct BlockedCredential {
    pub provider: String,
    pub credential: String,
    pub reason: String,
    /// Why the provider's `identity` gets no token, if that is the cause.
    pub exchange_error: Option<String>,
    /// The time until it is tried again.
    pub again_in_seconds: u64,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct RejectedField {
    pub endpoint: String,
    pub field: String,
    /// True if the field is dropped. Otherwise requests that have it are routed elsewhere.
    pub left_out: bool,
    /// The time until the field is tried again.
    pub seconds_left: u64,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct ControlPlaneStatus {
    /// The time since a control node last confirmed the configuration.
    pub confirmed_seconds_ago: Option<u64>,
    /// Since when no control node is connected, in Unix seconds.
    pub lost_since: Option<u64>,
    /// Since when the edge rejects the configuration that it is sent, in Unix seconds.
    #[serde(rename = "refused_since")]
    pub rejected_since: Option<u64>,
    pub feature_level: FeatureLevelView,
}
