//! The edges of a mesh, as control nodes see them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidegate_proto::FeatureLevel;
use tidegate_proto::v1;

use super::ResourceView;
use crate::read::{EdgeSettings, OverrideEntry};

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct EdgeList {
    /// The revision that was read.
    pub revision: u64,
    /// The newest log index that this node has applied.
    pub applied: u64,
    pub edges: Vec<Edge>,
    /// Edges that disconnected without notice within the last day.
    pub lost: Vec<Edge>,
    /// Control nodes whose edges are unknown because the node did not respond.
    pub unreachable_nodes: Vec<String>,
    /// As in `GET /overrides`.
    #[schemars(with = "Vec<ResourceView>")]
    pub overrides: Vec<OverrideEntry>,
}

impl EdgeList {
    /// The connected edges that reject their configuration.
    pub fn rejecting(&self) -> impl Iterator<Item = (&Edge, &Rejection)> {
        self.edges.iter().filter_map(|edge| Some((edge, edge.rejected.as_ref()?)))
    }

    /// Why not all edges are known to route by `index`.
    pub fn lacking(&self, index: u64) -> Vec<String> {
        let behind = self.edges.iter().filter_map(|edge| match &edge.rejected {
            None => (edge.applied < index).then(|| format!("edge {} is behind", edge.name)),
            Some(rejection) => Some(format!("edge {} rejects it: {}", edge.name, rejection.reason)),
        });
        behind.chain(self.unreachable_nodes.iter().map(|node| format!("control node {node} does not report its edges"))).collect()
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Edge {
    pub name: String,
    pub region: String,
    pub build: String,
    /// The highest feature level that it supports.
    pub max_feature_level: Option<u32>,
    /// The address that it connected from.
    pub address: String,
    /// Random for each process.
    pub instance: String,
    /// Unix milliseconds.
    pub connected_since_ms: u64,
    /// The time since its last message.
    pub silent_ms: u64,
    /// The newest index that it has received.
    pub received: u64,
    /// The newest index that it routes by.
    pub applied: u64,
    /// The newest revocation that it enforces.
    pub revoked: u64,
    /// The configuration that it rejects.
    #[serde(rename = "refused")]
    pub rejected: Option<Rejection>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default, rename = "Refusal")]
pub struct Rejection {
    pub index: u64,
    pub stage: String,
    pub resource: Option<String>,
    pub reason: String,
    /// The number of further reasons.
    pub more: u32,
    /// When the edge began to reject configurations, in Unix milliseconds. Null if it does not say.
    pub since_ms: Option<u64>,
}

impl From<v1::EdgeStatus> for Edge {
    fn from(edge: v1::EdgeStatus) -> Self {
        Edge {
            name: edge.edge,
            region: edge.region,
            build: edge.build,
            max_feature_level: FeatureLevel::new(edge.max_feature_level).map(FeatureLevel::get),
            address: edge.address,
            instance: format!("{:016x}", edge.instance),
            connected_since_ms: edge.connected_since_ms,
            silent_ms: edge.silent_ms,
            received: edge.received,
            applied: edge.applied,
            revoked: edge.revoked,
            rejected: edge.rejected.map(|nack| Rejection {
                index: nack.index,
                stage: nack.stage,
                resource: nack.resource.map(|id| format!("{} `{}`", id.kind, id.name)),
                reason: nack.reason,
                more: nack.more,
                since_ms: (nack.since_ms != 0).then_some(nack.since_ms),
            }),
        }
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct EdgeSettingsList {
    /// Sorted by name.
    pub edges: Vec<EdgeSettings>,
    /// Who did not respond.
    pub missing: Vec<String>,
}
