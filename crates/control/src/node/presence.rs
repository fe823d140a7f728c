//! A node's self-description: its identity and the staleness of its data for edges, and its readiness for probes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tidegate_consensus::{Announcement, Consensus, Role, Status};
use tidegate_proto::v1::GoAway;
use tidegate_runtime::ops::Condition;
use tidegate_runtime::{Clock, Shutdown};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::ControlConfig;
use crate::agreement::Agreement;
use crate::api::sync::Presence;
use crate::publisher::Followers;
use crate::standing::Standing;

pub(super) fn presence(standing: Arc<Standing>, config: &ControlConfig, build: &str) -> Arc<dyn Fn() -> Option<Presence> + Send + Sync> {
    let node = config.consensus.name.clone();
    let region = config.consensus.region.clone();
    let build = build.to_owned();
    Arc::new(move || {
        let status = standing.consensus.status();
        let cluster_id = if serves_edges(&status) && standing.fence().is_none() { status.cluster_id } else { String::new() };
        let node = node.clone();
        let region = region.clone();
        let build = build.clone();
        (!cluster_id.is_empty()).then_some(Presence { cluster_id, node, region, build })
    })
}

/// Edges also reach nodes that are not ready. A node that was removed gets nothing new. A node that has just joined has only a part of the state
/// until it has applied the entry that admitted it, whose index is its id.
fn serves_edges(status: &Status) -> bool {
    status.role != Role::Removed && status.applied >= status.node_id
}

/// Milliseconds since a quorum was last known to follow the leader that this node hears, or this node when it leads: what it serves may be as old as
/// that. It is not enough that the node can name a leader: a node that is cut off still names its last one.
pub(super) fn staleness(agreement: &Agreement, clock: Clock) -> crate::api::sync::Staleness {
    let agreement = agreement.clone();
    let last = AtomicU64::new(clock.unix_millis());
    Arc::new(move || {
        let now = clock.unix_millis();
        if let Some(age) = agreement.status().millis_since_leader {
            last.fetch_max(now.saturating_sub(age), Ordering::Relaxed);
        }
        now.saturating_sub(last.load(Ordering::Relaxed))
    })
}

/// Ready once the node has caught up with its cluster after its start, so that an update of all nodes, one after the other, never takes away the
/// quorum. Losing the leader later changes nothing, because the node serves edges with what it has. For the same reason a node that finds no leader
/// at its start is ready after half a minute. `waits` is what a node that finds its place by itself waits for.
pub(super) async fn ready(condition: Condition, standing: Arc<Standing>, waits: watch::Receiver<String>, shutdown: Shutdown) {
    let consensus = &standing.consensus;
    let mut status = consensus.watch_status();
    let began = Instant::now();
    let mut caught_up = false;
    loop {
        status.borrow_and_update();
        // Read again, because the published status is not updated when only time passes.
        let now = consensus.status();
        let lack = lack(&now, consensus.announcement(), began.elapsed());
        caught_up |= now.node_id != 0 && lack.is_none();
        match (&now.fatal, now.node_id) {
            (Some(why), _) => condition.unmet(format!("stopped: {why}")),
            (None, id) if !waits.borrow().is_empty() && (id == 0 || now.role == Role::Removed) => {
                condition.unmet(format!("waits for a place in its cluster: {}", *waits.borrow()));
            }
            (None, _) if now.role == Role::Removed => {
                condition.unmet("was removed from its cluster: stop this process, or let it in again with `tidegate control join`");
            }
            (None, 0) => condition.unmet("belongs to no cluster: `tidegate control init` or `join`"),
            (None, _) => match standing.fence().or(lack.filter(|_| !caught_up)) {
                Some(why) => condition.unmet(why),
                None => condition.met(),
            },
        }
        // All branches are cancel-safe: two are states that last, and one is a timer.
        tokio::select! {
            () = shutdown.requested() => {
                condition.unmet("stopping");
                return;
            }
            changed = status.changed() => if changed.is_err() { return },
            () = sleep(if caught_up { LOOK * 10 } else { LOOK }) => {}
        }
    }
}

/// What a member still needs after its start.
fn lack(status: &Status, announcement: Announcement, waited: Duration) -> Option<String> {
    match announcement {
        Announcement::Rejected(why) => Some(why),
        _ if status.members.is_empty() => Some("has joined, but the leader has not reached it: check its advertised address".to_owned()),
        _ if waited > CATCH_UP => None,
        Announcement::Accepted if has_caught_up(status) => None,
        Announcement::Accepted | Announcement::Pending => Some("has not caught up with its cluster since its start".to_owned()),
    }
}

/// Whether the node hears a leader that a quorum follows, and has applied all that it knows to be agreed.
fn has_caught_up(status: &Status) -> bool {
    status.millis_since_leader.is_some() && status.applied >= status.committed
}

/// Longest time in which a node that starts waits for a leader before it serves edges without one.
const CATCH_UP: Duration = Duration::from_secs(30);
/// Between two looks at a node that catches up.
const LOOK: Duration = Duration::from_millis(100);

/// Sends edges elsewhere when this node is removed from its cluster: it would never tell them anything new.
pub(super) async fn leave_edges(consensus: Consensus, followers: Followers, shutdown: Shutdown) {
    let mut status = consensus.watch_status();
    // Waiting is cancel-safe: the role is a state that lasts.
    loop {
        tokio::select! {
            () = shutdown.requested() => return,
            removed = status.wait_for(|status| status.role == Role::Removed) => if removed.is_err() { return },
        }
        followers.send_away(&GoAway { reason: "this control node was removed from its cluster".to_owned(), ..GoAway::default() });
        tokio::select! {
            () = shutdown.requested() => return,
            back = status.wait_for(|status| status.role != Role::Removed) => if back.is_err() { return },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_member_serves_edges_once_it_has_the_state_of_its_admission() {
        let status = |role, applied| Status { node_id: 40, role, applied, ..Status::default() };
        assert!(!serves_edges(&status(Role::Learner, 39)));
        assert!(serves_edges(&status(Role::Learner, 40)));
        assert!(!serves_edges(&status(Role::Removed, 90)));
    }
}
