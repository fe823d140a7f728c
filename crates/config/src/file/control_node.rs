//! The file of a control node, as it is written.

use std::net::SocketAddr;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::console::Console;
use super::process::{Address, Log, Operations};
use crate::scalar::{SecretRef, Size, Span};

/// Configuration of a Tidegate control node: listeners, Raft peers and admin access.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(title = "Tidegate control node configuration")]
pub struct ControlFile {
    /// Name of the node, unique in the cluster and the same for every instance of one pod.
    pub(crate) name: String,
    /// Region of the node. Default: `local`.
    pub(crate) region: Option<String>,
    /// Directory for the Raft log and snapshots. Only one process can use it at a time.
    pub(crate) data_dir: PathBuf,
    /// Raft consensus settings.
    pub(crate) raft: Raft,
    /// Bootstrap or join a cluster automatically through `raft.peers`. If unset, the node waits for `tidegate control init` or `join`.
    pub(crate) cluster: Option<Cluster>,
    /// Finalize an upgrade at this feature level as soon as every control node and edge supports it, like `tidegate control finalize`. After that
    /// the previous release cannot start. It never lowers the level.
    pub(crate) finalize_feature_level: Option<u32>,
    /// Listener for edges.
    #[serde(default)]
    pub(crate) sync: SyncListener,
    /// Listener for the admin API.
    #[serde(default)]
    pub(crate) admin: AdminListener,
    /// The web console. Off unless it is set.
    pub(crate) console: Option<Console>,
    /// Directory with this node's `tls.crt`, `tls.key` and `ca.crt`. Enables mTLS on every listener. If unset, listeners use plaintext, which is
    /// allowed only on loopback addresses.
    pub(crate) identity: Option<PathBuf>,
    /// Encryption of provider credentials.
    #[serde(default)]
    pub(crate) sealing: Sealing,
    /// Secret for the keyed hash of API keys: `env:NAME` or `file:PATH`. It must equal the edges' `keys_pepper`.
    pub(crate) keys_pepper: Option<SecretRef>,
    /// Staged rollouts.
    #[serde(default)]
    pub(crate) rollout: RolloutSettings,
    /// The usage totals of the mesh, in the directory `usage` of `data_dir`. Use the same values on every node.
    #[serde(default)]
    pub(crate) usage: UsageSettings,
    /// Directory where the audit log is continuously archived. Default: `audit` in `data_dir`.
    pub(crate) audit_archive: Option<PathBuf>,
    /// The port for metrics and probes.
    #[serde(default)]
    pub(crate) operations: Operations,
    /// Logging, to standard error.
    #[serde(default)]
    pub(crate) log: Log,
}

/// Raft consensus settings.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Raft {
    /// Address and port for other control nodes.
    pub(crate) listen: Address,
    /// Host and port at which other nodes reach this one. Prefer a DNS name, which is resolved each time. Default: `listen`.
    pub(crate) advertise: Option<String>,
    /// Addresses of other control nodes. They are queried before a cluster is bootstrapped, and by `tidegate control join`. Changes need no restart.
    #[serde(default)]
    pub(crate) peers: Vec<String>,
    /// Raft timing profile. Default: `local`.
    #[serde(default)]
    pub(crate) timing: TimingName,
    /// Whether the node becomes a voter once it has caught up. Otherwise it stays a learner that serves edges and reads. Default: `true`.
    pub(crate) voter: Option<bool>,
    /// Regions to hand leadership to first when this node stops, in order.
    #[serde(default)]
    pub(crate) preferred_regions: Vec<String>,
}

/// Automatic cluster formation.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Cluster {
    /// Cluster name. Never reuse it for another cluster.
    pub(crate) id: String,
    /// Name of the node that bootstraps the cluster, once every peer has reported that it has none. Use the same value on every node.
    pub(crate) founder: String,
    /// Time without contact after which a node is removed, if no node of its region lists it in `raft.peers`. The leader's value applies.
    #[serde(default = "leave_after")]
    pub(crate) leave_after: Span,
}

fn leave_after() -> Span {
    Span(tidegate_control::LEAVE_AFTER)
}

/// Raft timing profile, by the latency between voters.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum TimingName {
    /// One region: round trips of at most 5 ms.
    #[default]
    Local,
    /// One continent: round trips of at most 120 ms.
    Continental,
    /// Anywhere: round trips of at most 250 ms.
    Global,
}

/// Listener for edges.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct SyncListener {
    /// Address and port.
    pub(crate) listen: Address,
    /// Host name and port for edges. Default: `listen`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) advertise: Option<String>,
}

/// Listener and access control (RBAC) of the admin API.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct AdminListener {
    /// Address and port.
    pub(crate) listen: Address,
    /// Host name and port for operators. Default: `listen`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) advertise: Option<String>,
    /// Bearer tokens. With neither tokens nor `identity`, everyone who reaches the listener (on a loopback address) may do everything.
    pub(crate) tokens: Vec<AdminToken>,
    /// Roles of admin certificates. Default: all roles.
    pub(crate) certificates: Vec<AdminCertificate>,
}

/// A bearer token, known by its digest.
#[derive(Debug, Clone, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct AdminToken {
    /// Name of the token in the audit log.
    pub(crate) name: String,
    /// `blake3:` and 64 hex digits, as printed by `tidegate key new`.
    pub(crate) digest: String,
    /// Roles of the token.
    pub(crate) roles: Vec<RoleName>,
}

/// Roles of an admin certificate.
#[derive(Debug, Clone, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct AdminCertificate {
    /// Last part of the name in the certificate; `*` is all of them.
    pub(crate) name: String,
    /// Roles of the certificate.
    pub(crate) roles: Vec<RoleName>,
}

/// An RBAC role. Every role can read everything except secrets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum RoleName {
    /// Read-only access.
    Viewer,
    /// Applies and rolls back configuration, sets overrides, and changes the cluster.
    Operator,
    /// Manages API keys. With `operator`, also issuers.
    KeyAdmin,
    /// Sets provider credentials. With `operator`, also their destinations.
    SecretAdmin,
}

/// Encryption of provider credentials.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Sealing {
    /// File of public key-encryption keys, as printed by `tidegate kek public`. Required to store credentials.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key_file: Option<PathBuf>,
}

/// Staged (canary) rollouts of changes that can disrupt traffic.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct RolloutSettings {
    /// Minimum duration of a stage.
    pub(crate) bake: Span,
}

/// How much usage a control node keeps.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct UsageSettings {
    /// The size limit of the store. Near it, the oldest hourly totals are deleted, then the oldest daily ones. Keep it below half of the volume.
    pub(crate) max_bytes: Size,
    /// How long hourly totals are kept.
    pub(crate) keep_hours: Span,
    /// How long daily totals are kept. Totals per key since the beginning are kept forever.
    pub(crate) keep_days: Span,
}

impl Default for UsageSettings {
    fn default() -> Self {
        let tidegate_control::usage::UsageConfig { max_bytes, retention } = Default::default();
        let hours = |hours: u64| Span(std::time::Duration::from_secs(hours * 3_600));
        Self { max_bytes: Size(max_bytes), keep_hours: hours(retention.hours.into()), keep_days: hours(u64::from(retention.days) * 24) }
    }
}

impl Default for SyncListener {
    fn default() -> Self {
        Self { listen: Address(SocketAddr::from(([127, 0, 0, 1], 7202))), advertise: None }
    }
}

impl Default for AdminListener {
    fn default() -> Self {
        Self { listen: Address(SocketAddr::from(([127, 0, 0, 1], 7203))), advertise: None, tokens: Vec::new(), certificates: Vec::new() }
    }
}

impl Default for RolloutSettings {
    fn default() -> Self {
        Self { bake: Span(tidegate_control::leader::BAKE) }
    }
}
