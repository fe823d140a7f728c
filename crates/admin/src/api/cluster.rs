//! The control plane's own cluster.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidegate_proto::{OLDEST_VERSION, is_too_old};

use super::{LinkStatus, RaftRole};
use crate::FeatureLevelView;
use crate::read::in_region;

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct NodeStatus {
    #[serde(flatten)]
    pub raft: RaftStatus,
    pub build: String,
    pub feature_level: FeatureLevelView,
    pub revision: u64,
    /// Tells clusters of the same ID apart.
    pub cluster_uid: String,
    /// The newest revision that a recovery or restore has brought along; 0 without one.
    pub inherited_revision: u64,
    /// The UID of the cluster that it came from.
    pub inherited_from: Option<String>,
    /// The digest of the state.
    pub digest: String,
    /// The digest of the configuration on edges that no rollout has reached.
    pub settled_digest: String,
    pub resources: usize,
    /// The number of edges that follow this node.
    pub edges_here: usize,
    pub rollout: Option<RunningRollout>,
    /// Why this node stores no usage.
    pub usage_problem: Option<String>,
}

/// The Raft state of one node.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct RaftStatus {
    /// Empty while the node belongs to no cluster.
    pub cluster_id: String,
    pub node_id: u64,
    /// `unassigned`, `learner`, `follower`, `candidate`, `leader`, `removed` or `stopped`.
    #[schemars(with = "String")]
    pub role: RaftRole,
    pub term: u64,
    pub leader: Option<u64>,
    pub last_log: u64,
    pub committed: u64,
    pub applied: u64,
    /// Only on the leader.
    pub millis_since_quorum_ack: Option<u64>,
    /// The time since this node was last known to be up to date.
    pub millis_since_leader: Option<u64>,
    /// Why the node rejects writes.
    #[serde(rename = "refusing")]
    pub rejecting: Option<String>,
    /// Why the node has stopped.
    pub fatal: Option<String>,
}

impl RaftStatus {
    pub fn is_leader(&self) -> bool {
        self.role == RaftRole::Leader
    }

    pub fn is_removed(&self) -> bool {
        self.role == RaftRole::Removed
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct RunningRollout {
    pub revision: u64,
    /// True while no edge has it.
    pub waiting: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct ClusterStatus {
    #[serde(flatten)]
    pub raft: RaftStatus,
    pub members: Vec<Member>,
    /// The clusters that this one replaces, oldest first.
    pub predecessors: Vec<String>,
    /// The link between each two regions that have control nodes.
    pub links: Vec<RegionLink>,
    /// The regions of which neither a control node nor an edge responds. They may still serve their clients. Empty without `disks` or `check`.
    pub regions_without_contact: Vec<String>,
    /// The Raft timing profile that this node runs with. Null for one server.
    pub timing: Option<String>,
    /// Null without `check`, and on a node that is no member.
    pub check: Option<ClusterCheck>,
}

impl ClusterStatus {
    /// Why the cluster, as `node` sees it, does not take changes or usage. `tidegate control status` and the console both show these.
    pub fn problems(&self, node: &NodeStatus) -> Vec<String> {
        let own = [("rejects commands", &node.raft.rejecting), ("has stopped", &node.raft.fatal), ("stores no usage", &node.usage_problem)];
        let own = own.into_iter().filter_map(|(what, why)| Some(format!("this control node {what}: {}", why.as_ref()?)));
        let full = self.members.iter().filter(|member| member.id != node.raft.node_id && member.disk_full == Some(true));
        let full = full.map(|member| format!("the disk of control node `{}` is nearly full", member.name));
        own.chain(full).chain(self.check.iter().flat_map(|check| check.problems.clone())).collect()
    }

    /// Tells regions that are cut off from control nodes that are down, by the edges that are connected to the nodes that respond.
    pub fn locate_silence(&mut self, regions_of_edges: &BTreeSet<&str>) {
        let responding = self.members.iter().filter(|member| member.responds != Some(false));
        let responding: BTreeSet<&str> = responding.map(|member| &*member.region).collect();
        let without_nodes: BTreeSet<&str> =
            self.members.iter().map(|member| &*member.region).filter(|region| !responding.contains(region)).collect();
        self.regions_without_contact = without_nodes.difference(regions_of_edges).map(|region| (*region).to_owned()).collect();

        // Only control nodes measure a link. Without a quorum, no edge moves to another node, so a silent region says nothing of its network.
        let voters = self.members.iter().filter(|member| member.voter);
        let has_quorum = 2 * voters.filter(|voter| voter.responds != Some(false)).count() > self.voters();
        for link in &mut self.links {
            let is_unmeasured = link.regions.iter().any(|region| without_nodes.contains(&**region));
            let is_lost = has_quorum && link.regions.iter().any(|region| self.regions_without_contact.contains(region));
            if link.state == LinkStatus::Down && is_unmeasured && !is_lost {
                link.state = LinkStatus::Unknown;
            }
        }
    }

    /// What needs an operator although it may pass by itself.
    pub fn warnings(&self) -> Vec<String> {
        let ClusterCheck { problems, mut warnings, .. } = self.check.clone().unwrap_or_default();
        if self.raft.leader.is_none() && problems.is_empty() {
            warnings.push("this control node knows no leader. Edges keep serving, but nothing can be changed".to_owned());
        }
        for region in &self.regions_without_contact {
            let nodes = self.members.iter().filter(|member| member.region == *region).map(|member| format!("`{}`", member.name));
            let nodes = crate::words::list(&nodes.collect::<Vec<_>>(), 3);
            warnings.push(format!(
                "no control node or edge of {region} responds, so its state is unknown. Its edges may still serve. Either it is cut off, or \
                 {nodes} must be started"
            ))
        }
        for member in self.members.iter().filter(|member| member.responds == Some(false)) {
            let help = match member.build.as_deref() {
                Some(version) if is_too_old(version) => {
                    format!(
                        "It last ran {version}, and this cluster needs {OLDEST_VERSION} or newer: start the new version with `--migrate`"
                    )
                }
                Some(_) | None if self.regions_without_contact.contains(&member.region) => continue,
                Some(_) | None => "Check its process and its disk".to_owned(),
            };
            warnings.push(format!("control node `{}` does not respond{}. {help}", member.name, in_region(&member.region)));
        }
        warnings
    }

    pub fn may_fail(&self) -> Option<MayFail> {
        self.check.as_ref()?.may_fail
    }

    pub fn voters(&self) -> usize {
        self.members.iter().filter(|member| member.voter).count()
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Member {
    pub id: u64,
    pub name: String,
    /// The address of its Raft listener.
    pub address: String,
    pub region: String,
    pub voter: bool,
    pub leader: bool,
    /// The index up to which it has the leader's log. Only the leader knows it.
    pub matched: Option<u64>,
    /// The number of log entries that it lacks.
    pub lag: Option<u64>,
    pub admin_address: Option<String>,
    pub sync_address: Option<String>,
    pub build: Option<String>,
    /// Whether its disk is nearly full. For another node: as it said last, and null without `disks`.
    pub disk_full: Option<bool>,
    /// Whether it responds to this node. Null without `disks` or `check`.
    pub responds: Option<bool>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Membership {
    pub cluster_id: String,
    pub node_id: u64,
    /// Whether the change is in the audit log.
    pub audited: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct MemberChanged {
    pub node_id: u64,
    /// Whether the change is in the audit log.
    pub audited: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Restored {
    pub cluster_id: String,
    pub node_id: u64,
    /// False if the node already belonged to that cluster.
    pub restored: bool,
    /// Whether the change is in the audit log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub audited: Option<bool>,
    /// The time of the backup's state, in Unix milliseconds.
    pub backup_time_ms: u64,
    /// False for a backup from before feature level 8. Only later revocations and disabling can then be recovered.
    pub has_final_records: bool,
    /// What was found in the old cluster's data directories. Its edges return their records when they connect.
    pub recovered: RecoveredRecords,
}

/// Revocations, top-ups and other decisions from after a backup.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct RecoveredRecords {
    /// How many were applied.
    pub records: usize,
    /// The data directories that had records of the old cluster.
    pub directories: Vec<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Finalized {
    /// The level before the request.
    pub from: u32,
    /// The level after it; with `dry_run`, the level that it would be.
    pub to: u32,
    pub dry_run: bool,
}

/// The link between two regions, as one control node knows it from the pings of all.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct RegionLink {
    /// In alphabetical order.
    pub regions: [String; 2],
    /// `up`; `cut`, while both regions run and reach each other only through `via`; `down`; or `unknown`, while no control node measures it.
    #[schemars(with = "String")]
    pub state: LinkStatus,
    /// The shortest of the last minute. Null while no ping gets through.
    pub round_trip_ms: Option<f64>,
    /// The region that carries the traffic of a link that is cut.
    pub via: Option<String>,
}

impl RegionLink {
    /// Such as `ap/eu`.
    pub fn name(&self) -> String {
        self.regions.join("/")
    }
}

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
    /// Always true: nodes and edges follow the new cluster by themselves.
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
