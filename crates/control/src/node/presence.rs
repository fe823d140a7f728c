//! A node's self-description: its identity and the staleness of its data for edges, and its readiness for probes.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_consensus::{Announcement, Consensus, Role, Status};
use tidegate_proto::v1::{GoAway, SyncAddress};
use tidegate_runtime::ops::Condition;
use tidegate_runtime::{Clock, Shutdown};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::ControlConfig;
use crate::cluster::standing::Standing;
use crate::log::agreement::Agreement;
use crate::log::published::Published;
use crate::node::sync_service::{ControlNodes, Presence, Staleness};
use crate::sync::publisher::Followers;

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

/// Milliseconds since this node was last known to have all that was agreed: what it serves may be as old as that. It is not enough that the node can
/// name a leader, because one that is cut off still names its last one. Nor that it hears one, while it still lacks entries.
pub(super) fn staleness(agreement: &Agreement, clock: Clock) -> Staleness {
    let agreement = agreement.clone();
    let currency = Mutex::new(Currency { confirmed_ms: clock.unix_millis(), awaited: None });
    Arc::new(move || currency.lock().age(&agreement.status(), clock.unix_millis()))
}

struct Currency {
    confirmed_ms: u64,
    /// A commit index that was not applied yet, and when it was the leader's. Under steady writes a node always lacks the newest entry.
    awaited: Option<(u64, u64)>,
}

impl Currency {
    fn age(&mut self, status: &Status, now_ms: u64) -> u64 {
        let heard = status.millis_since_leader.map(|age| (status.committed, now_ms.saturating_sub(age)));
        let is_applied = |(index, _): &(u64, u64)| *index <= status.applied;
        for (_, at_ms) in self.awaited.into_iter().chain(heard).filter(is_applied) {
            self.confirmed_ms = self.confirmed_ms.max(at_ms);
        }
        self.awaited = self.awaited.into_iter().chain(heard).find(|point| !is_applied(point));
        now_ms.saturating_sub(self.confirmed_ms)
    }
}

/// The addresses that the members advertise for edges.
pub(super) fn control_nodes(agreement: &Agreement, published: Published) -> ControlNodes {
    let agreement = agreement.clone();
    Arc::new(move || {
        let state = published.load();
        let advertised = agreement.status().members.into_iter().filter_map(|member| {
            let address = state.members_meta().get(&member.id)?.sync_address.clone();
            Some(SyncAddress { address, region: member.region })
        });
        advertised.collect()
    })
}

/// Ready once the node has caught up with its cluster after its start and the other regions reach it, so that an update of all nodes, one after the
/// other, never takes away the quorum. Losing the leader later changes nothing, because the node serves edges with what it has. For the same reason
/// both waits have a limit. `waits` is what a node that finds its place by itself waits for.
pub(super) async fn ready(condition: Condition, standing: Arc<Standing>, waits: watch::Receiver<String>, shutdown: Shutdown) {
    let consensus = &standing.consensus;
    let mut status = consensus.watch_status();
    let began = Instant::now();
    let mut caught_up = false;
    // A node that joins is reached before it has the state.
    let mut is_reached = consensus.status().node_id == 0;
    loop {
        status.borrow_and_update();
        // Read again, because the published status is not updated when only time passes.
        let now = consensus.status();
        let unreached_from = if is_reached { Vec::new() } else { consensus.regions_without_way_here() };
        let lack = lack(&now, consensus.announcement(), &unreached_from, began.elapsed());
        is_reached |= unreached_from.is_empty() && lack.is_none();
        if began.elapsed() > REACHED_WITHIN {
            standing.learned.lock().unreached_from = unreached_from;
        }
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
            (None, _) if caught_up && !standing.published.load().is_migrated() => {
                condition.unmet("waits until the cluster's data is migrated: see the log");
            }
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
fn lack(status: &Status, announcement: Announcement, unreached_from: &[String], waited: Duration) -> Option<String> {
    match announcement {
        Announcement::Rejected(why) => Some(why),
        _ if status.members.is_empty() => Some("has joined, but the leader has not reached it: check its advertised address".to_owned()),
        _ if !unreached_from.is_empty() && waited <= REACHED_WITHIN => {
            Some(format!("waits until {} reach it at its advertised address", unreached_from.join(", ")))
        }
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
/// Longest time in which a node that starts waits for its load balancer to register it.
const REACHED_WITHIN: Duration = Duration::from_secs(240);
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
    fn a_node_is_as_old_as_the_last_commit_index_that_it_has_applied() {
        let mut currency = Currency { confirmed_ms: 0, awaited: None };
        let steps = [
            ("has heard no leader since its start", 1_000, None, (0, 0), 1_000),
            ("has everything", 2_000, Some(100), (10, 10), 100),
            ("lacks the newest entry", 4_000, Some(100), (14, 13), 2_100),
            ("lacks a newer one", 6_000, Some(100), (18, 17), 2_100),
            ("hears heartbeats, and gets no entries", 16_000, Some(100), (38, 17), 12_100),
            ("has caught up", 18_000, Some(100), (42, 42), 100),
            ("is cut off", 30_000, Some(12_100), (42, 42), 12_100),
        ];
        for (what, now_ms, millis_since_leader, (committed, applied), expected) in steps {
            assert_eq!(currency.age(&Status { millis_since_leader, committed, applied, ..Status::default() }, now_ms), expected, "{what}");
        }
    }

    #[test]
    fn a_restarted_node_waits_for_the_leader_and_for_other_regions_but_not_for_ever() {
        let member = tidegate_consensus::MemberStatus {
            id: 1,
            name: String::new(),
            address: String::new(),
            region: String::new(),
            uuid: Default::default(),
            voter: true,
            wants_vote: true,
            auto_vote: true,
            matched: None,
            lag: None,
        };
        let us = ["us".to_owned()];
        let table: [(_, &[String], _, _); 6] = [
            (Some(1), &[], 1, true),
            (None, &[], 29, false),
            (None, &[], 31, true),
            (Some(1), &us, 1, false),
            (None, &us, 239, false),
            (None, &us, 241, true),
        ];
        for (millis_since_leader, unreached_from, seconds, is_ready) in table {
            let status = Status { millis_since_leader, members: vec![member.clone()], ..Status::default() };
            let lack = lack(&status, Announcement::Accepted, unreached_from, Duration::from_secs(seconds));
            assert_eq!(lack.is_none(), is_ready, "{unreached_from:?} after {seconds} s: {lack:?}");
        }
    }

    #[test]
    fn a_new_member_serves_edges_once_it_has_the_state_of_its_admission() {
        let status = |role, applied| Status { node_id: 40, role, applied, ..Status::default() };
        assert!(!serves_edges(&status(Role::Learner, 39)));
        assert!(serves_edges(&status(Role::Learner, 40)));
        assert!(!serves_edges(&status(Role::Removed, 90)));
    }
}
