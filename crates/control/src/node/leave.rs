//! Leaving the cluster before a permanent stop.
//!
//! A node that stops without leaving stays a member until its region says that it is gone ([`super::LEAVE_AFTER`]). Until then it counts as a voter
//! that is down, and several of them at once may be a majority. So a node that will not come back asks to be removed, and takes part until that is
//! agreed on.

use std::time::Duration;

use tidegate_consensus::{Consensus, Role, Status};
use tidegate_proto::v1::{ClusterChange, cluster_change, cluster_changed};
use tokio::time::{sleep, timeout};

use crate::log::agreement::Agreement;
use crate::log::relay::{Peers, change_here};

/// Asks until this node is no member any more, the request is rejected, or the time is over.
pub(super) async fn leave(consensus: &Consensus, peers: &Peers, limit: Duration) {
    let own = consensus.status().node_id;
    match timeout(limit, taken_out(consensus, peers)).await {
        Ok(Ok(())) => tracing::info!(node = own, "left the cluster"),
        Ok(Err(why)) => tracing::warn!(node = own, why, "this node cannot leave the cluster and remains a member"),
        Err(_) => tracing::warn!(node = own, timeout_s = limit.as_secs(), "this node was not removed from its cluster in time"),
    }
}

async fn taken_out(consensus: &Consensus, peers: &Peers) -> Result<(), String> {
    loop {
        let status = consensus.status();
        if status.node_id == 0 || status.role == Role::Removed {
            return Ok(());
        }
        match ask(consensus, peers, &status).await {
            Some(cluster_changed::Outcome::Done(_)) => return Ok(()),
            Some(cluster_changed::Outcome::Rejected(why)) => return Err(why),
            // Leadership moves, or a quorum is not there at the moment.
            Some(cluster_changed::Outcome::NotLeading(_) | cluster_changed::Outcome::Unfinished(_)) | None => sleep(ASK_AGAIN).await,
        }
    }
}

/// Asks the leader. When this node leads, it hands over first, and its successor removes it.
async fn ask(consensus: &Consensus, peers: &Peers, status: &Status) -> Option<cluster_changed::Outcome> {
    let change = ClusterChange { change: Some(cluster_change::Change::Remove(status.node_id)) };
    if status.role == Role::Leader {
        return change_here(&Agreement::Raft(consensus.clone()), change).await.outcome;
    }
    let leader = status.leader_member()?.instance.address;
    peers.change_cluster(&leader, change).await.ok()?.outcome
}

const ASK_AGAIN: Duration = Duration::from_millis(200);
