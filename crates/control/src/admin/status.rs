//! The status of this node, the cluster and the edges.

use schemars::JsonSchema;
use serde::Deserialize;
use tidegate_admin::api::{ClusterStatus, Edge, EdgeList, Member, NodeStatus, RaftRole, RaftStatus, RunningRollout};
use tidegate_admin::{FeatureLevelView, Json, Query};
use tidegate_consensus::{Role, Status};
use tidegate_proto::v1::RolloutStage;

use super::{Admin, links, overrides, regions};
use crate::sync::edges::Gathered;

fn raft_status(status: Status) -> RaftStatus {
    RaftStatus {
        cluster_id: status.cluster_id,
        node_id: status.node_id,
        role: match status.role {
            Role::Unassigned => RaftRole::Unassigned,
            Role::Learner => RaftRole::Learner,
            Role::Follower => RaftRole::Follower,
            Role::Candidate => RaftRole::Candidate,
            Role::Leader => RaftRole::Leader,
            Role::Removed => RaftRole::Removed,
            Role::Stopped => RaftRole::Stopped,
        },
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

/// Needs no leader, so it works when nothing else does.
pub(super) async fn status(admin: Admin) -> Json<NodeStatus> {
    let raft = raft_status(admin.parts.proposer.agreement().status());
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
    let asks_others = query.disks || query.check;
    let gathering = async { if asks_others { admin.parts.edges.everywhere().await } else { Gathered::default() } };
    let checking = async {
        let standing = admin.standing.as_deref().filter(|_| query.check)?;
        let survey = standing.wide_survey().await;
        survey.members.iter().any(|member| member.id == survey.own.node_id).then(|| (regions::check(standing, &survey), survey))
    };
    let (Gathered { edges, mut disks_full, unreachable, .. }, checked) = tokio::join!(gathering, checking);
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
            responds: survey.as_ref().map(|survey| survey.responds(member)).or(asks_others.then(|| !unreachable.contains(&member.name))),
        }
    });
    let predecessors = state.cluster().predecessors.iter().map(|cluster| cluster.id.clone()).collect();
    let links = admin.standing.iter().flat_map(|standing| standing.consensus.region_links()).map(links::shown).collect();
    let timing = status.timing.profile().map(|profile| profile.name.to_owned());
    let members = members.collect();
    let raft = raft_status(status);
    let mut cluster = ClusterStatus { raft, members, predecessors, links, regions_without_contact: Vec::new(), timing, check };
    cluster.locate_silence(&edges.iter().map(|edge| &*edge.region).collect());
    Json(cluster)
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
