//! A node's identity, and the interface that the fleet service needs from the rest of the node.

use std::sync::Arc;

use thiserror::Error;
use tidegate_consensus::Room;
use tidegate_proto::v1::{HealthBatch, HealthView};
use tidegate_runtime::mesh::{BoxFuture, Dial};

use crate::log::published::Published;
use crate::sync::discovered::Discovered;

/// Who this node is.
#[derive(Debug, Clone)]
pub struct FleetConfig {
    /// Its region.
    pub region: String,
    /// Its number in the cluster.
    pub node_id: u64,
}

/// See [`FleetPeers::nodes_of`].
pub type NodesOf = Arc<dyn Fn(&str) -> Vec<String> + Send + Sync>;

/// See [`FleetPeers::tell_guest`].
pub type TellGuest = Arc<dyn Fn(&str, &HealthView) + Send + Sync>;

/// What the fleet needs from the rest of the node. All of it may change at any time, so it is asked each time.
#[derive(Clone)]
pub struct FleetPeers {
    /// The agreed state, with what regions said.
    pub published: Published,
    /// The endpoints that edges add to it.
    pub discovered: Discovered,
    /// Addresses of the control nodes of a region, without this one.
    pub nodes_of: NodesOf,
    /// Tells a guest, which is an edge of another region that follows this node, what its own region says.
    pub tell_guest: TellGuest,
    /// Where the leader is, and whether it is this node.
    pub leader: Arc<dyn Fn() -> Leader + Send + Sync>,
    /// Proposes an entry, stamped with this node's time; ends when it is in the log, or says why not.
    pub propose: Arc<dyn Fn(HealthBatch) -> BoxFuture<'static, Result<(), String>> + Send + Sync>,
    /// How much room this node's log has.
    pub room: Arc<dyn Fn() -> Room + Send + Sync>,
    /// Connects to control nodes.
    pub dial: Arc<dyn Dial>,
}

/// Who leads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Leader {
    /// This node.
    Here,
    /// The node at this address.
    At(String),
    /// Nobody that this node knows of.
    Unknown,
}

/// Why the fleet does not start.
#[derive(Debug, Error)]
pub enum FleetError {
    /// A metric is registered twice.
    #[error("metrics: {0}")]
    Metrics(#[from] prometheus::Error),
}
