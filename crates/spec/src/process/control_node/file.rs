//! The file of a control node.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use smart_default::SmartDefault;
use tidegate_runtime::client_address::AddressRange;

use crate::process::access::{AdminCertificate, AdminToken};
use crate::process::console::ConsoleConfig;
use crate::process::edge::default_region;
use crate::process::ledger::{default_keep_days, default_keep_hours};
use crate::process::listener::Operations;
use crate::process::logging::{Log, Telemetry};
use crate::value::{Address, As, SecretRef, Size};

/// Configuration of a Tidegate control node: listeners, Raft peers and admin access.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(title = "Tidegate control node configuration")]
pub struct ControlFile {
    /// Name of the node, unique in the cluster and the same for every instance of one pod.
    pub name: String,
    /// Region of the node.
    #[serde(default = "default_region")]
    pub region: String,
    /// Directory for the Raft log and snapshots. Only one process can use it at a time.
    pub data_dir: PathBuf,
    /// Raft consensus settings.
    pub raft: Raft,
    /// Bootstrap or join a cluster automatically through `raft.peers`. If unset, the node waits for `tidegate control init` or `join`.
    pub cluster: Option<Cluster>,
    /// Finalize an upgrade at this feature level as soon as every control node and edge supports it, like `tidegate control finalize`. After that
    /// the previous release cannot start. It never lowers the level.
    pub finalize_feature_level: Option<u32>,
    /// Listener for edges.
    #[serde(default)]
    pub sync: SyncListener,
    /// Listener for the admin API.
    #[serde(default)]
    pub admin: AdminListener,
    /// The web console. Off unless it is set.
    pub console: Option<ConsoleConfig>,
    /// Addresses or CIDR ranges of the proxies and load balancers in front of this process. Only they can name the client, in `X-Forwarded-For` or
    /// with the PROXY protocol.
    #[serde(default)]
    pub trusted_proxies: Vec<AddressRange>,
    /// Directory with this node's `tls.crt`, `tls.key` and `ca.crt`. Enables mTLS on every listener. If unset, listeners use plaintext, which is
    /// allowed only on loopback addresses.
    pub identity: Option<PathBuf>,
    /// Encryption of provider credentials.
    #[serde(default)]
    pub sealing: Sealing,
    /// Secret for the keyed hash of API keys: `env:NAME` or `file:PATH`. It must equal the edges' `keys_pepper`.
    pub keys_pepper: Option<SecretRef>,
    /// Staged rollouts.
    #[serde(default)]
    pub rollout: RolloutSettings,
    /// The usage totals of the mesh, in the directory `usage` of `data_dir`. Use the same values on every node.
    #[serde(default)]
    pub usage: UsageSettings,
    /// The time between your scheduled backups. With it, the node exports the age of the newest one, for an alert.
    pub backup_interval: Option<Duration>,
    /// Directory where the audit log is continuously archived. Default: `audit` in `data_dir`.
    pub audit_archive: Option<PathBuf>,
    /// The port for metrics and probes.
    #[serde(default)]
    pub operations: Operations,
    /// Logging, to standard error.
    #[serde(default)]
    pub log: Log,
    /// Traces of changes.
    #[serde(default)]
    pub telemetry: Telemetry,
}

/// Raft consensus settings.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Raft {
    /// Address and port for other control nodes.
    #[serde(with = "As::<Address>")]
    pub listen: SocketAddr,
    /// Host and port at which other nodes reach this one. Prefer a DNS name, which is resolved each time. Default: `listen`.
    pub advertise: Option<String>,
    /// Addresses of other control nodes. They are queried before a cluster is bootstrapped, and by `tidegate control join`. Changes need no restart.
    #[serde(default)]
    pub peers: Vec<String>,
    /// Raft timing profile. Default: `global` while the cluster has control nodes in another region on another machine, else `local`.
    pub timing: Option<TimingName>,
    /// Whether the node votes. One that does not still serves edges and reads. Default: the leader decides, so that the mesh survives the loss of a region.
    pub voter: Option<bool>,
    /// Regions to hand leadership to first when this node stops, in order.
    #[serde(default)]
    pub preferred_regions: Vec<String>,
}

/// Automatic cluster formation.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// Cluster name. Never reuse it for another cluster. The node serves only this cluster, or one that was recovered or restored from it.
    pub id: String,
    /// Name of the node that bootstraps the cluster, once every peer has reported that it has none. Use the same value on every node.
    pub founder: String,
    /// Time without contact after which a node is removed, if no node of its region lists it in `raft.peers`. The leader's value applies.
    #[serde(default = "default_leave_after")]
    pub leave_after: Duration,
}

/// Raft timing profile, by the latency between voters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum TimingName {
    /// One region: round trips of at most 20 ms.
    Local,
    /// One continent: round trips of at most 120 ms.
    Continental,
    /// Anywhere: round trips of at most 300 ms.
    Global,
}

/// Listener for edges.
#[derive(Debug, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct SyncListener {
    /// Address and port.
    #[serde(with = "As::<Address>")]
    #[default(SocketAddr::from(([127, 0, 0, 1], 7202)))]
    pub listen: SocketAddr,
    /// Host name and port that the edges of all regions learn for this node. Default: `listen`.
    pub advertise: Option<String>,
}

/// Listener and access control (RBAC) of the admin API.
#[derive(Debug, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct AdminListener {
    /// Address and port.
    #[serde(with = "As::<Address>")]
    #[default(SocketAddr::from(([127, 0, 0, 1], 7203)))]
    pub listen: SocketAddr,
    /// Host name and port for operators. Default: `listen`.
    pub advertise: Option<String>,
    /// Bearer tokens. With neither tokens nor `identity`, the node generates one with all roles: `secrets/admin-token` in `data_dir`.
    pub tokens: Vec<AdminToken>,
    /// Roles of admin certificates. Default: all roles.
    pub certificates: Vec<AdminCertificate>,
}

/// Encryption of provider credentials.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Sealing {
    /// File of public key-encryption keys, as printed by `tidegate kek public`. Required to store credentials.
    pub key_file: Option<PathBuf>,
}

/// Staged (canary) rollouts of changes that can disrupt traffic.
#[derive(Debug, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RolloutSettings {
    /// Minimum duration of a stage.
    #[default(BAKE)]
    pub bake: Duration,
}

/// How much usage a control node keeps.
#[derive(Debug, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct UsageSettings {
    /// The size limit of the store. Near it, the oldest hourly totals are deleted, then the oldest daily ones. Keep it below half of the volume.
    // Leaves most of the chart's volume of 10 GiB to Raft and to a second copy of the store during a transfer.
    #[serde(with = "As::<Size>")]
    #[default(3 << 30)]
    pub max_bytes: u64,
    /// Memory in which usage is added up before it is written, at least `1MiB`. Raise it, and the node's memory, above 50,000 requests/s in the mesh.
    #[serde(with = "As::<Size>")]
    #[default(96 << 20)]
    pub buffer_bytes: u64,
    /// The size limit of the list of single requests, which is not part of `max_bytes`. Above it the oldest are deleted before they are 7 days old.
    #[serde(with = "As::<Size>")]
    #[default(crate::process::ledger::REQUESTS_BYTES)]
    pub requests_bytes: u64,
    /// How long hourly totals are kept.
    #[default(default_keep_hours())]
    pub keep_hours: Duration,
    /// How long daily totals are kept. Monthly totals are kept forever.
    #[default(default_keep_days())]
    pub keep_days: Duration,
}

fn default_leave_after() -> Duration {
    LEAVE_AFTER
}

/// A pod that moves to another machine with its volume is usually back within this time. If not, it joins again.
pub const LEAVE_AFTER: Duration = Duration::from_secs(300);
/// The default of `rollout.bake`.
pub const BAKE: Duration = Duration::from_secs(30);
