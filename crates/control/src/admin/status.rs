//! The status of this node, the cluster and the edges.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidegate_admin::cluster::ClusterCheck;
use tidegate_admin::{FeatureLevelView, Json, Query};
use tidegate_consensus::Status;
use tidegate_proto::FeatureLevel;
use tidegate_proto::v1::{EdgeStatus, RolloutStage};

use super::views::{ResourceView, hex};
use super::{Admin, overrides, regions};
use crate::edges::Gathered;

/// The Raft state of one node.
#[derive(Serialize, JsonSchema)]
struct RaftStatus {
    /// Empty while the node belongs to no cluster.
    cluster_id: String,
    node_id: u64,
    /// `unassigned`, `learner`, `follower`, `candidate`, `leader`, `removed` or `stopped`.
    role: &'static str,
    term: u64,
    leader: Option<u64>,
    last_log: u64,
    committed: u64,
    applied: u64,
    /// Only on the leader.
    millis_since_quorum_ack: Option<u64>,
    /// The time since this node was last known to be up to date.
    millis_since_leader: Option<u64>,
    /// Why the node rejects writes.
    #[serde(rename = "refusing")]
    rejecting: Option<String>,
    /// Why the node has stopped.
    fatal: Option<String>,
}

impl From<Status> for RaftStatus {
    fn from(status: Status) -> Self {
        RaftStatus {
            cluster_id: status.cluster_id,
            node_id: status.node_id,
            role: status.role.as_str(),
            term: status.term,
            leader: status.leader,
            last_log: status.last_log,
            committed: status.committed,
            applied: status.applied,
            millis_since_quorum_ack: status.millis_since_quorum_ack,
            millis_since_leader: status.millis_since_leader,
            rejecting: status.rejecting,
            fatal: status.fatal,
        }
    }
}

#[derive(Serialize, JsonSchema)]
pub(super) struct NodeStatus {
    #[serde(flatten)]
    raft: RaftStatus,
    build: String,
    feature_level: FeatureLevelView,
    revision: u64,
    /// Tells clusters of the same ID apart.
    cluster_uid: String,
    /// The newest revision that a recovery or restore has brought along; 0 without one.
    inherited_revision: u64,
    /// The UID of the cluster that it came from.
    inherited_from: Option<String>,
    /// The digest of the state.
    digest: String,
    /// The digest of the configuration on edges that no rollout has reached.
    settled_digest: String,
    resources: usize,
    /// The number of edges that follow this node.
    edges_here: usize,
    rollout: Option<RunningRollout>,
    /// Why this node stores no usage.
    usage_problem: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct RunningRollout {
    revision: u64,
    /// True while no edge has it.
    waiting: bool,
}

/// Needs no leader, so it works when nothing else does.
pub(super) async fn status(admin: Admin) -> Json<NodeStatus> {
    let raft = admin.parts.proposer.agreement().status().into();
    let state = admin.parts.published.load();
    let running = state.rollouts().running();
    Json(NodeStatus {
        raft,
        build: admin.parts.build.clone(),
        feature_level: FeatureLevelView::new(Some(state.feature_level())),
        revision: state.revision(),
        cluster_uid: format!("{:x}", state.cluster_uid()),
        inherited_revision: state.cluster().inherited_revision,
        inherited_from: state.cluster().predecessors.last().map(|cluster| format!("{:x}", cluster.uid)),
        digest: state.digest().to_string(),
        settled_digest: state.settled().digest().to_string(),
        resources: state.newest().len(),
        edges_here: admin.parts.edges.here().len(),
        usage_problem: admin.parts.usage.as_ref().and_then(|usage| usage.problem()).map(|problem| problem.to_string()),
        rollout: running.map(|rollout| RunningRollout { revision: rollout.revision, waiting: rollout.stage() == RolloutStage::Waiting }),
    })
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ClusterStatus {
    #[serde(flatten)]
    raft: RaftStatus,
    members: Vec<Member>,
    /// The clusters that this one replaces, oldest first.
    predecessors: Vec<String>,
    /// Null without `check`, and on a node that is no member.
    check: Option<ClusterCheck>,
}

#[derive(Serialize, JsonSchema)]
struct Member {
    id: u64,
    name: String,
    /// The address of its Raft listener.
    address: String,
    region: String,
    voter: bool,
    leader: bool,
    /// The index up to which it has the leader's log. Only the leader knows it.
    matched: Option<u64>,
    /// The number of log entries that it lacks.
    lag: Option<u64>,
    admin_address: Option<String>,
    sync_address: Option<String>,
    build: Option<String>,
    /// Whether its disk is nearly full. For another node: as it said last, and null without `disks`.
    disk_full: Option<bool>,
    /// Whether it responds to this node. Null without `disks` or `check`.
    responds: Option<bool>,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct ClusterQuery {
    /// Ask the other nodes about their disks. This takes up to 2 s while one is down.
    #[serde(default)]
    disks: bool,
    /// Ask them which cluster they belong to, and say what may still fail. This takes as long.
    #[serde(default)]
    check: bool,
}

pub(super) async fn cluster(admin: Admin, Query(query): Query<ClusterQuery>) -> Json<ClusterStatus> {
    let gathering = async { if query.disks { admin.parts.edges.everywhere().await } else { Gathered::default() } };
    let checking = async {
        let standing = admin.standing.as_deref().filter(|_| query.check)?;
        let survey = standing.wide_survey().await;
        survey.members.iter().any(|member| member.id == survey.own.node_id).then(|| (regions::check(standing, &survey), survey))
    };
    let (Gathered { mut disks_full, unreachable, .. }, checked) = tokio::join!(gathering, checking);
    let (check, survey) = checked.unzip();
    let status = admin.parts.proposer.agreement().status();
    disks_full.insert(status.node_id, admin.is_disk_full());
    let state = admin.parts.published.load();
    let members = status.members.iter().map(|member| {
        let meta = state.members_meta().get(&member.id);
        Member {
            id: member.id,
            name: member.name.clone(),
            address: member.address.clone(),
            region: member.region.clone(),
            voter: member.voter,
            leader: status.leader == Some(member.id),
            matched: member.matched,
            lag: member.lag,
            admin_address: meta.map(|meta| meta.admin_address.clone()),
            sync_address: meta.map(|meta| meta.sync_address.clone()),
            build: meta.map(|meta| meta.build.clone()),
            disk_full: disks_full.get(&member.id).copied(),
            responds: survey.as_ref().map(|survey| survey.responds(member)).or(query.disks.then(|| !unreachable.contains(&member.name))),
        }
    });
    let predecessors = state.cluster().predecessors.iter().map(|cluster| cluster.id.clone()).collect();
    Json(ClusterStatus { members: members.collect(), predecessors, check, raft: status.into() })
}

#[derive(Serialize, JsonSchema)]
pub(super) struct EdgeList {
    /// The revision that was read.
    revision: u64,
    /// The newest log index that this node has applied.
    applied: u64,
    edges: Vec<Edge>,
    /// Edges that disconnected without notice within the last day.
    lost: Vec<Edge>,
    /// Control nodes whose edges are unknown because the node did not respond.
    unreachable_nodes: Vec<String>,
    /// As in `GET /overrides`.
    overrides: Vec<ResourceView>,
}

#[derive(Serialize, JsonSchema)]
struct Edge {
    name: String,
    region: String,
    build: String,
    /// The highest feature level that it supports. Null before version 0.2.0.
    max_feature_level: Option<u32>,
    /// The address that it connected from.
    address: String,
    /// Random for each process.
    instance: String,
    /// Unix milliseconds.
    connected_since_ms: u64,
    /// The time since its last message.
    silent_ms: u64,
    /// The newest index that it has received.
    received: u64,
    /// The newest index that it routes by.
    applied: u64,
    /// The newest revocation that it enforces.
    revoked: u64,
    /// The configuration that it rejects.
    #[serde(rename = "refused")]
    rejected: Option<Rejection>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Refusal")]
struct Rejection {
    index: u64,
    stage: String,
    resource: Option<String>,
    reason: String,
    /// The number of further reasons.
    more: u32,
    /// When the edge began to reject configurations, in Unix milliseconds. Null if it does not say.
    since_ms: Option<u64>,
}

pub(super) async fn edges(admin: Admin) -> Json<EdgeList> {
    let gathered = admin.parts.edges.everywhere().await;
    let state = admin.parts.published.load();
    Json(EdgeList {
        revision: state.revision(),
        applied: state.applied(),
        edges: gathered.edges.into_iter().map(Edge::from).collect(),
        lost: gathered.lost.into_iter().map(Edge::from).collect(),
        unreachable_nodes: gathered.unreachable,
        overrides: overrides::shown(&state),
    })
}

impl From<EdgeStatus> for Edge {
    fn from(edge: EdgeStatus) -> Self {
        Edge {
            name: edge.edge,
            region: edge.region,
            build: edge.build,
            max_feature_level: FeatureLevel::new(edge.max_feature_level).map(FeatureLevel::get),
            address: edge.address,
            instance: hex(&edge.instance.to_be_bytes()),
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
