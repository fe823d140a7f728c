//! The control node of `tidegate serve`: the only voter of its cluster, with the only edge in the same process.
//!
//! It is a normal node with a normal data directory, so its backup can be restored into a mesh. It differs in three ways: Raft and the edge's
//! stream have no socket, changes are not staged, and a change returns when the edge uses it.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use secrecy::SecretString;
use tidegate_consensus::{ConsensusConfig, InitError, Timing};
use tidegate_ledger::Retention;
use tidegate_runtime::client_address::ClientAddresses;
use tidegate_runtime::mesh::{Dial, PlainListener};
use tidegate_runtime::sealing::PublicKeyring;
use tidegate_runtime::{BoxFuture, Clock, Tasks};
use tokio::net::TcpListener;

use super::connections::{Connections, Listener};
use super::in_memory::{InMemoryDialer, NO_ADDRESS};
use super::{ControlConfig, Node, NodeError, NodeServices};
use crate::admin::{Access, Embedded, OfferedProvider, Token};
use crate::cluster::leader::BAKE;
use crate::usage::UsageConfig;

/// The configuration of an embedded node.
pub struct EmbeddedConfig {
    /// For the Raft log, usage totals and the audit archive.
    pub directory: PathBuf,
    /// The region of the edge.
    pub region: String,
    /// The socket of the admin API, which is plain HTTP.
    pub admin: TcpListener,
    /// Who may call the admin API. Nobody may without a token.
    pub tokens: Vec<Token>,
    /// How the addresses of its clients are found.
    pub clients: ClientAddresses,
    /// Seals provider credentials.
    pub keyring: PublicKeyring,
    /// The secret with which API keys are hashed.
    pub pepper: Option<SecretString>,
    /// How long usage totals are kept.
    pub retention: Retention,
    /// The size limit of the list of requests.
    pub requests_bytes: u64,
    /// The providers that can be added with nothing but a provider credential.
    pub providers: Vec<OfferedProvider>,
}

/// A running embedded node.
pub struct EmbeddedNode {
    /// The node.
    pub node: Node,
    /// With this, the edge reaches [`Self::SYNC_ADDRESS`].
    pub dial: Arc<dyn Dial>,
}

impl EmbeddedNode {
    /// The address that the edge dials.
    pub const SYNC_ADDRESS: &'static str = "in-process:sync";

    /// Opens the data directory and serves. An empty node then needs a restore or [`Self::lead`].
    ///
    /// It registers no metrics of disks, certificates, overrides and health, because the edge has those in the same registry.
    ///
    /// # Errors
    /// See [`NodeError`]; nothing runs then.
    pub async fn start(config: EmbeddedConfig, services: NodeServices) -> Result<Self, NodeError> {
        let EmbeddedConfig { directory, region, admin, tokens, clients, keyring, pepper, retention, requests_bytes, providers } = config;
        let admin_address = admin.local_addr().map_err(|source| NodeError::Listener { what: "admin", source })?;
        let mut dialer = InMemoryDialer::default();
        let raft = dialer.listen(RAFT_ADDRESS);
        let sync = dialer.listen(Self::SYNC_ADDRESS);
        let dial: Arc<dyn Dial> = Arc::new(dialer);
        let connections = Connections {
            identity: None,
            dial: Arc::clone(&dial),
            raft,
            sync,
            admin: Listener { accept: Arc::new(PlainListener::new(admin)), address: admin_address },
            clock: Clock::start(),
            tasks: Tasks::new(),
            admin_tasks: Tasks::new(),
        };
        let config = ControlConfig {
            audit_archive: directory.join("audit"),
            consensus: ConsensusConfig {
                region,
                timing: TIMING,
                placement: None,
                ..ConsensusConfig::new(directory, "serve", RAFT_ADDRESS)
            },
            auto_join: None,
            finalize_feature_level: None,
            migrate: true,
            raft_listen: NO_ADDRESS,
            sync_listen: NO_ADDRESS,
            admin_socket: None,
            backup_interval: None,
            admin_listen: admin_address,
            operations: None,
            admin_address: admin_address.to_string(),
            sync_address: Self::SYNC_ADDRESS.to_owned(),
            identity: None,
            access: Access { tokens, clients, ..Access::default() },
            keyring: Some(keyring),
            pepper,
            bake: BAKE,
            usage: UsageConfig { retention, ..UsageConfig::default() },
            requests_bytes,
        };
        let node = Node::start_on(connections, config, services, Some(Embedded { providers })).await?;
        Ok(Self { node, dial })
    }

    /// Bootstraps the cluster `new_id` unless the node has a cluster, and waits until it leads, has applied its whole log and has migrated older data.
    ///
    /// # Errors
    /// If the node cannot write to its disk.
    pub fn lead<'a>(&'a self, new_id: &'a str) -> BoxFuture<'a, Result<(), InitError>> {
        Box::pin(async move {
            let consensus = self.node.consensus();
            let failed = |error: &dyn std::error::Error| InitError::Rejected(error.to_string());
            let own_id = consensus.status().cluster_id;
            // For a cluster that exists, this only completes a bootstrap that a crash has interrupted.
            consensus.init(if own_id.is_empty() { new_id } else { &own_id }).await?;
            consensus.read_barrier().await.map_err(|error| failed(&error))?;
            self.node.admin().wait_until_migrated().await.map_err(|error| InitError::Rejected(error.message))?;
            // The edge would stop with this node. Not earlier: a start that has no room must fail and say so.
            consensus.wait_when_disk_is_full();
            Ok(())
        })
    }
}

const RAFT_ADDRESS: &str = "in-process:raft";
/// A single voter has nobody to send heartbeats to, and they would be most of what an idle server does. It never loses an election, and the
/// long timeouts only keep consensus from rejecting a slow disk.
const TIMING: Timing = Timing {
    heartbeat: Duration::from_secs(1),
    election_min: Duration::from_secs(4),
    election_max: Duration::from_secs(5),
    quorum_loss_probe: Duration::from_secs(11),
};
