//! Responses about the control plane's own cluster, which the server writes and the CLI and the console read.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What a node has found by asking the others.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ClusterCheck {
    /// Null without a quorum.
    pub may_fail: Option<MayFail>,
    /// Why the cluster takes no changes, or is split.
    pub problems: Vec<String>,
    /// What else needs an operator.
    pub warnings: Vec<String>,
}

/// How many more failures leave a quorum, whichever they are.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct MayFail {
    /// Single control nodes.
    pub nodes: usize,
    /// Whole regions.
    pub regions: usize,
}

/// What a recovery starts from.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Recovery {
    /// The cluster that is replaced.
    pub predecessor: String,
    /// The members that do not respond.
    pub unreachable_nodes: Vec<String>,
    /// The newest revision that the node has applied.
    pub revision: u64,
    /// Later changes may be lost. Unix milliseconds.
    pub known_until_ms: u64,
    /// False below feature level 6, where all nodes and edges need the new ID and a restart.
    pub edges_follow: bool,
}

/// The nodes of replaced clusters.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Rejoined {
    /// Those that respond.
    pub nodes: Vec<RejoiningNode>,
    /// The names of the others.
    pub absent: Vec<String>,
    /// The discarded clusters whose edges call this node.
    pub edges_of: Vec<String>,
}

/// A node of a replaced cluster.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RejoiningNode {
    /// Its name.
    pub name: String,
    /// The cluster that it leaves.
    pub cluster_id: String,
    /// Why it does not.
    pub error: Option<String>,
}

/// The result of removing a region.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RegionRemoved {
    /// The control nodes that were members.
    pub nodes: Vec<String>,
}

/// What became of the secret of an API key that a restore may have lost.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Reinstated {
    /// Only `reinstated` is a change.
    pub state: SecretState,
}

/// What a secret is to its API key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum SecretState {
    /// The newest one.
    #[default]
    Current,
    /// The newest one again.
    Reinstated,
    /// The key has a newer one.
    Rotated,
    /// The key is revoked.
    Revoked,
}
