//! The configuration of a control node, and its start-up errors.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use prometheus::Registry;
use secrecy::SecretString;
use thiserror::Error;
use tidegate_consensus::{ConsensusConfig, StartError, Timing};
use tidegate_proto::{FeatureLevel, MIGRATE_HELP, OLDEST_VERSION};
use tidegate_runtime::mesh::IdentityFiles;
use tidegate_runtime::ops::BindError;
use tidegate_runtime::ops::OpsAddress;
use tidegate_runtime::sealing::PublicKeyring;
use tidegate_runtime::tls::TlsError;
use tidegate_spec::process::AdminCertificate;
use tidegate_spec::process::control_node::{ControlNode, TimingName};

use super::membership::{AutoJoin, BOOTSTRAP_DELAY};
use crate::admin::{Access, Certificate, Inspect, Role, Token, Validate, ValidatePolicy};
use crate::usage::UsageConfig;
use crate::usage::shares::ReadLimits;

/// The configuration of a control node.
#[derive(Debug, Clone)]
pub struct ControlConfig {
    /// Log, snapshots, membership.
    pub consensus: ConsensusConfig,
    /// The cluster that the node joins or founds by itself; `None` waits for an operator.
    pub auto_join: Option<AutoJoin>,
    /// The feature level to finalize an upgrade at, as soon as every node and edge supports it.
    pub finalize_feature_level: Option<FeatureLevel>,
    /// Whether the node may migrate data that is older than the previous release.
    pub migrate: bool,
    /// Where other control nodes connect.
    pub raft_listen: SocketAddr,
    /// Where edges connect.
    pub sync_listen: SocketAddr,
    /// Where operators connect.
    pub admin_listen: SocketAddr,
    /// That socket, if it is open already. It stays open over a restart, because one refused connection ends a `kubectl port-forward`.
    pub admin_socket: Option<Arc<TcpListener>>,
    /// The time between scheduled backups, if there are any.
    pub backup_interval: Option<Duration>,
    /// The operations port; `None` switches it off.
    pub operations: Option<OpsAddress>,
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
    /// The secret with which clients' keys are hashed.
    pub pepper: Option<SecretString>,
    /// How long a stage of a rollout lasts.
    pub bake: Duration,
    /// Where the archive of the audit log is written, one JSON object per line.
    pub audit_archive: PathBuf,
    /// How much usage is kept.
    pub usage: UsageConfig,
    /// The size limit of the list of requests.
    pub requests_bytes: u64,
}

impl From<ControlNode> for ControlConfig {
    fn from(ControlNode { file, resolved }: ControlNode) -> Self {
        Self {
            consensus: ConsensusConfig {
                region: file.region,
                voter: file.raft.voter,
                peers: file.raft.peers,
                leave_after: file.cluster.as_ref().map(|cluster| cluster.leave_after),
                timing: match file.raft.timing {
                    Some(TimingName::Local) | None => Timing::LOCAL,
                    Some(TimingName::Continental) => Timing::CONTINENTAL,
                    Some(TimingName::Global) => Timing::GLOBAL,
                },
                timing_between_regions: file.raft.timing.is_none().then_some(Timing::GLOBAL),
                preferred_regions: file.raft.preferred_regions,
                ..ConsensusConfig::new(&file.data_dir, &file.name, resolved.raft_address)
            },
            auto_join: file.cluster.map(|cluster| AutoJoin {
                may_bootstrap: cluster.founder == file.name,
                cluster_id: cluster.id,
                bootstrap_delay: BOOTSTRAP_DELAY,
            }),
            finalize_feature_level: resolved.finalize_feature_level,
            migrate: false,
            raft_listen: file.raft.listen,
            sync_listen: file.sync.listen,
            admin_listen: file.admin.listen,
            admin_socket: None,
            backup_interval: file.backup_interval,
            operations: resolved.operations,
            admin_address: resolved.admin_address,
            sync_address: resolved.sync_address,
            access: Access { clients: resolved.clients, ..access(resolved.tokens, file.admin.certificates) },
            identity: resolved.identity,
            keyring: resolved.keyring,
            pepper: resolved.pepper,
            bake: file.rollout.bake,
            audit_archive: file.audit_archive.unwrap_or_else(|| file.data_dir.join("audit")),
            usage: UsageConfig::from(&file.usage),
            requests_bytes: file.usage.requests_bytes,
        }
    }
}

fn access(tokens: Vec<Token>, certificates: Vec<AdminCertificate>) -> Access {
    let mut certificates: Vec<_> = certificates.into_iter().map(|AdminCertificate { name, roles }| Certificate { name, roles }).collect();
    if certificates.is_empty() {
        certificates.push(Certificate { name: "*".to_owned(), roles: Role::ALL.into() });
    }
    Access { tokens, certificates, ..Access::default() }
}

/// What a node needs from its process.
pub struct NodeServices {
    /// For all metrics.
    pub registry: Registry,
    /// Rules of declared things.
    pub validate: Validate,
    /// Rules of keys.
    pub validate_policy: ValidatePolicy,
    /// Finds the restrictions that do not do what they say.
    pub audit: tidegate_spec::fault::AuditResources,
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
    /// The data needs a migration, which was not asked for.
    #[error(
        "the data in {} is below feature level {}: a release before {OLDEST_VERSION} wrote it, or the upgrade to {OLDEST_VERSION} was not \
         finalized. Nothing was changed. Version {} can migrate it, and there is no rollback from that: {MIGRATE_HELP}. If you run \
         {OLDEST_VERSION}, `tidegate control finalize` with that version is enough",
        .0.display(),
        FeatureLevel::OLDEST,
        env!("CARGO_PKG_VERSION")
    )]
    NeedsMigration(PathBuf),
    /// The data of the previous cluster cannot be moved.
    #[error("set the data of the previous cluster aside")]
    Transition(#[source] io::Error),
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

#[cfg(test)]
mod tests {
    use tidegate_spec::process::control_node::parse;
    use tidegate_spec::{Environment, Secrets};

    use super::*;

    fn config(text: &str, environment: &Environment) -> ControlConfig {
        let (node, report) = parse("control.yaml", text, environment, Secrets::Required);
        node.unwrap_or_else(|| panic!("{}", report.render(false))).into()
    }

    const GOOD: &str = "name: c1\ndata_dir: data\nraft: { listen: 127.0.0.1:7201 }\n";

    #[test]
    fn three_lines_are_enough_on_one_machine() {
        let node = config(GOOD, &Environment::default());
        assert_eq!((node.consensus.address.as_str(), node.admin_address.as_str()), ("127.0.0.1:7201", "127.0.0.1:7203"));
        assert!(node.access.anyone.is_empty(), "a local user is no administrator");
        assert_eq!(node.audit_archive, std::path::Path::new("data/audit"));
    }

    #[test]
    fn with_tokens_nobody_is_let_in_without_one() {
        let digest = "a".repeat(64);
        let text = format!("{GOOD}admin: {{ tokens: [{{ name: ci, digest: 'blake3:{digest}', roles: [operator, key-admin] }}] }}\n");
        let access = config(&text, &Environment::default()).access;
        assert!(access.anyone.is_empty());
        assert_eq!(access.tokens[0].roles, [Role::Operator, Role::KeyAdmin].into());
    }

    #[test]
    fn one_file_serves_all_nodes_and_one_of_them_bootstraps() {
        let text =
            "name: c1\ndata_dir: data\nraft: { listen: 127.0.0.1:7201, peers: [c1:7201, c2:7201] }\ncluster: { id: mesh, founder: c1 }\n";
        let founds = |text: &str, environment: &Environment| config(text, environment).auto_join.map(|wish| wish.may_bootstrap);
        assert_eq!(founds(text, &Environment::default()), Some(true));
        let mut second = Environment::default();
        second.set("TIDEGATE__NAME", "c2".to_owned());
        assert_eq!(founds(text, &second), Some(false));
        assert_eq!(founds(GOOD, &Environment::default()), None);
    }
}
