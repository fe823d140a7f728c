//! What a control node is made from, and why it may not start.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use prometheus::Registry;
use secrecy::SecretString;
use thiserror::Error;
use tidegate_consensus::{ConsensusConfig, StartError};
use tidegate_proto::FeatureLevel;
use tidegate_runtime::mesh::IdentityFiles;
use tidegate_runtime::ops::BindError;
use tidegate_runtime::sealing::PublicKeyring;
use tidegate_runtime::tls::TlsError;

use super::membership::AutoJoin;
use crate::admin::{Access, Inspect, Validate, ValidatePolicy};
use crate::shares::ReadLimits;
use crate::usage::UsageConfig;

/// The configuration of a control node.
#[derive(Debug, Clone)]
pub struct ControlConfig {
    /// Log, snapshots, membership.
    pub consensus: ConsensusConfig,
    /// The cluster that the node joins or founds by itself; `None` waits for an operator.
    pub auto_join: Option<AutoJoin>,
    /// The feature level to finalize an upgrade at, as soon as every node and edge supports it.
    pub finalize_feature_level: Option<FeatureLevel>,
    /// Where other control nodes connect.
    pub raft_listen: SocketAddr,
    /// Where edges connect.
    pub sync_listen: SocketAddr,
    /// Where operators connect.
    pub admin_listen: SocketAddr,
    /// The operations port; `None` switches it off.
    pub operations: Option<SocketAddr>,
    /// Address of the admin API for other machines, `host:port`; empty when there is none.
    pub admin_address: String,
    /// Address of the sync listener for other machines, `host:port`.
    pub sync_address: String,
    /// Certificates of the mesh. Without them everything is plain, which is for one machine only.
    pub identity: Option<IdentityFiles>,
    /// Who may do what.
    pub access: Access,
    /// Seals providers' credentials.
    pub keyring: Option<PublicKeyring>,
    /// The secret with which callers' keys are hashed.
    pub pepper: Option<SecretString>,
    /// How long a stage of a rollout lasts.
    pub bake: Duration,
    /// Where the archive of the audit log is written, one JSON object per line.
    pub audit_archive: PathBuf,
    /// How much usage is kept.
    pub usage: UsageConfig,
}

/// What a node needs from its process.
pub struct NodeServices {
    /// For all metrics.
    pub registry: Registry,
    /// Rules of declared things.
    pub validate: Validate,
    /// Rules of keys.
    pub validate_policy: ValidatePolicy,
    /// Reads what a resource does with secrets, and what it leaves unrestricted.
    pub inspect: Inspect,
    /// Reads limits that span regions from declared things.
    pub read_limits: ReadLimits,
    /// Version of this build.
    pub build: String,
}

/// Why a node does not start.
#[derive(Debug, Error)]
pub enum NodeError {
    /// An address is taken or not this machine's.
    #[error("listen")]
    Bind(#[from] BindError),
    /// A socket that was bound cannot be used.
    #[error("use the listener of {what}")]
    Listener {
        /// Which one.
        what: &'static str,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// Certificates cannot be used.
    #[error("load the identity of this node")]
    Identity(#[from] TlsError),
    /// The disk cannot be trusted, or settings cannot work.
    #[error("start consensus")]
    Consensus(#[from] StartError),
    /// Metrics could not be registered.
    #[error("register metrics")]
    Metrics(#[from] prometheus::Error),
}

/// The addresses that were bound.
#[derive(Debug, Clone)]
pub struct NodeBound {
    /// See [`ControlConfig::raft_listen`].
    pub raft: SocketAddr,
    /// See [`ControlConfig::sync_listen`].
    pub sync: SocketAddr,
    /// See [`ControlConfig::admin_listen`].
    pub admin: SocketAddr,
    /// See [`ControlConfig::operations`].
    pub operations: Option<SocketAddr>,
}
