//! Changes of the control plane's own cluster.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Init {
    pub cluster_id: String,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Join {
    /// Raft addresses of nodes that belong to the cluster. Without it: `peers` of the configuration.
    #[serde(default)]
    pub peers: Vec<String>,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberId {
    pub id: u64,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Replace {
    pub old: u64,
    pub new: u64,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Transfer {
    pub to: Option<u64>,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Finalize {
    /// The feature level to raise the cluster to. Default: the highest that this node supports.
    pub level: Option<u32>,
    /// Only check that every control node and edge supports the level.
    #[serde(default)]
    pub dry_run: bool,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveRegion {
    pub region: String,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Recover {
    /// The name of the new cluster.
    pub cluster_id: String,
    /// Without it, the response only says what would happen.
    #[serde(default)]
    pub confirm: bool,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Rejoin {
    /// Without it, the response only says what would happen.
    #[serde(default)]
    pub confirm: bool,
    /// Also takes the nodes and edges of another recovery of the same cluster. The changes that were made there are lost.
    #[serde(default)]
    pub discard_other_recovery: bool,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}
