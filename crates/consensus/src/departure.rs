//! Removes members automatically after their region is scaled down.
//!
//! A node that was stopped permanently looks like one that crashed, and a voter that never returns makes every quorum harder to reach. The
//! other nodes of its region can tell the difference, because their configuration no longer names it. When a member has been unreachable
//! for a long time, the leader asks these nodes, and removes the member if they all agree. The last member of a region is never removed,
//! because there is no node to ask.
//!
//! Removing an unreachable voter cannot lose the quorum: the reachable voters are already a majority, and fewer are needed afterwards.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use tidegate_proto::v1::RaftNamesRequest;
use tidegate_runtime::Shutdown;
use tokio::time::Instant;

use crate::member::Instance;
use crate::network::Lane;
use crate::node::{Node, Running};

/// Looks for such members for as long as this node leads, until it is gone or stops.
pub(crate) async fn watch(node: Weak<Node>, after: Duration, shutdown: Shutdown) {
    let pause = (after / LOOKS).min(LONGEST_PAUSE);
    // Since when this leader knows each member: it cannot have heard one before.
    let mut known: BTreeMap<u64, Instant> = BTreeMap::new();
    loop {
        // Nothing is lost with the sleep, nor with questions that are given up; a change that is dropped half-way goes on in openraft.
        tokio::select! {
            () = shutdown.requested() => return,
            () = tokio::time::sleep(pause) => {}
        }
        let Some(node) = node.upgrade() else { return };
        let Some(running) = node.running().filter(|running| running.raft.is_leader()) else {
            known.clear();
            continue;
        };
        let members = seen(&running, &mut known);
        tokio::select! {
            () = shutdown.requested() => return,
            () = let_go(&node, &running, &members, after) => {}
        }
    }
}

/// Removes the first member that is proven to be gone permanently.
async fn let_go(node: &Node, running: &Running, members: &[Seen], after: Duration) {
    for (gone, silent, proof) in gone(members, after) {
        let certain = match proof {
            Proof::Successor => true,
            Proof::Region(neighbours) => join_all(neighbours.into_iter().map(|neighbour| ask(node, running, neighbour, gone)))
                .await
                .iter()
                .all(|named| *named == Some(false)),
        };
        if !certain {
            continue;
        }
        let name = running.member(gone).map(|member| member.instance.name);
        match running.remove(gone).await {
            Ok(()) => tracing::info!(
                node = gone,
                name,
                silent_s = silent.as_secs(),
                "a control node that its region does not name any more has left"
            ),
            Err(error) => {
                tracing::warn!(%error, node = gone, name, "cannot remove an unresponsive control node that its region no longer lists")
            }
        }
        // The next look sees who is left.
        return;
    }
}

/// Whether a node names the member. `None` when it does not respond, or cannot tell.
async fn ask(node: &Node, running: &Running, neighbour: u64, member: u64) -> Option<bool> {
    if neighbour == running.own.sender {
        return names(node, running, member).await;
    }
    let instance = running.member(neighbour)?.instance;
    let mut client = running.links.client(neighbour, &instance, Lane::Urgent);
    let request = RaftNamesRequest { hello: Some(running.links.hello(neighbour)), member };
    tokio::time::timeout(RESPONSE_TIMEOUT, client.names(request)).await.ok()?.ok()?.into_inner().named
}

/// A member as the leader sees it.
#[derive(Debug, Clone)]
struct Seen {
    id: u64,
    name: String,
    region: String,
    voter: bool,
    silent: Duration,
}

fn seen(running: &Running, known: &mut BTreeMap<u64, Instant>) -> Vec<Seen> {
    let metrics = running.raft.metrics().borrow_watched().clone();
    let membership = metrics.membership_config.membership();
    known.retain(|id, _| membership.get_node(id).is_some());
    let last_response = |id: &u64| metrics.heartbeat.as_ref().and_then(|heartbeat| heartbeat.get(id)).copied().flatten();
    let member = |(id, node): (&u64, &Instance)| {
        let known_for = known.entry(*id).or_insert_with(Instant::now).elapsed();
        Seen {
            id: *id,
            name: node.name.clone(),
            region: node.region.clone(),
            voter: membership.voter_ids().any(|voter| voter == *id),
            silent: if *id == metrics.id { Duration::ZERO } else { last_response(id).map_or(known_for, |at| at.elapsed().min(known_for)) },
        }
    };
    membership.nodes().map(member).collect()
}

/// What makes it certain that a silent member does not come back.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Proof {
    /// A later instance of the same pod is there: this one has lost its volume.
    Successor,
    /// All of these nodes of its region say that their configuration does not name it.
    Region(Vec<u64>),
}

/// The members that have been silent for so long that they may be gone permanently, for how long, and what would prove it.
fn gone(members: &[Seen], after: Duration) -> Vec<(u64, Duration, Proof)> {
    let (silent, heard): (Vec<&Seen>, Vec<&Seen>) = members.iter().partition(|member| member.silent >= after);
    let proof = |gone: &Seen| {
        // A voter is replaced by its successor in one change, once the successor has caught up.
        if !gone.voter && heard.iter().any(|other| other.name == gone.name && other.id > gone.id) {
            return Some(Proof::Successor);
        }
        let neighbours: Vec<u64> = heard.iter().filter(|other| other.region == gone.region).map(|other| other.id).collect();
        (!neighbours.is_empty()).then_some(Proof::Region(neighbours))
    };
    silent.into_iter().filter_map(|gone| Some((gone.id, gone.silent, proof(gone)?))).collect()
}

/// Whether the configuration of this node names the member, under any address. `None` when that cannot be told.
pub(crate) async fn names(node: &Node, running: &Running, member: u64) -> Option<bool> {
    node.config.leave_after?;
    let membership = running.membership();
    let mut known: BTreeMap<String, u64> = membership.membership().nodes().map(|(id, node)| (node.address.clone(), *id)).collect();
    // The nodes of its own region may reach a node by another address than the one that it tells the cluster.
    let peers = node.peers.lock().clone();
    let aliases = peers.iter().filter(|peer| !known.contains_key(*peer));
    let responses = join_all(aliases.map(|peer| async { Some((peer.clone(), node.identify(peer).await.ok()?)) })).await;
    let same = responses.into_iter().flatten().filter(|(_, response)| response.cluster_id == running.own.cluster_id);
    known.extend(same.map(|(peer, response)| (peer, response.node_id)));
    is_named(&peers, &known, running.own.sender, member)
}

/// `known` says which member an address leads to. A list that does not name the node that has it (`own`) is not a list of all nodes, and says nothing
/// about those that it leaves out.
fn is_named(peers: &[String], known: &BTreeMap<String, u64>, own: u64, member: u64) -> Option<bool> {
    let named: Vec<Option<u64>> = peers.iter().map(|peer| known.get(peer).copied()).collect();
    if named.contains(&Some(member)) {
        return Some(true);
    }
    (named.contains(&Some(own)) && !named.contains(&None)).then_some(false)
}

/// How many looks there are within the time after which a silent member may leave.
const LOOKS: u32 = 10;
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// Longer than the node that is asked waits for the nodes on its own list.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::*;

    const AFTER: Duration = Duration::from_secs(300);

    fn member(id: u64, region: &str, silent: u64) -> Seen {
        Seen { id, name: format!("{region}-{id}"), region: region.to_owned(), voter: true, silent: Duration::from_secs(silent) }
    }

    #[test]
    fn only_who_is_silent_for_long_may_be_gone_and_its_region_is_asked() {
        let members = [member(1, "eu", 0), member(2, "eu", 299), member(3, "eu", 300), member(4, "us", 1), member(5, "ap", 900)];
        assert_eq!(gone(&members, AFTER), [(3, AFTER, Proof::Region(vec![1, 2]))], "and `ap` has nobody left who could say so");
    }

    #[test]
    fn a_learner_whose_volume_was_lost_has_a_successor() {
        let named = |id, voter, silent| Seen { name: "eu-1".to_owned(), voter, ..member(id, "eu", silent) };
        let table = [
            ("a learner", vec![named(3, false, 400), named(9, false, 0)], Some(Proof::Successor)),
            (
                "a voter is replaced by the change that promotes the other",
                vec![named(3, true, 400), named(9, false, 0)],
                Some(Proof::Region(vec![9])),
            ),
            ("the later one is silent itself", vec![named(3, false, 400), named(9, false, 400)], None),
        ];
        for (what, members, proof) in table {
            let found = gone(&members, AFTER).into_iter().find(|(id, ..)| *id == 3).map(|(_, _, proof)| proof);
            assert_eq!(found, proof, "{what}");
        }
    }

    #[test]
    fn a_configuration_speaks_for_those_it_leaves_out_only_when_it_is_a_list_of_all() {
        let known: BTreeMap<String, u64> =
            [("a:1", 1), ("b:1", 2), ("alias-of-b:1", 2), ("c:1", 3)].map(|(peer, id)| (peer.to_owned(), id)).into();
        let table = [
            ("named", vec!["a:1", "c:1"], Some(true)),
            ("left out", vec!["a:1", "b:1"], Some(false)),
            ("left out, and a node has two addresses", vec!["a:1", "alias-of-b:1"], Some(false)),
            ("a name that nobody answers to may be the member's", vec!["a:1", "b:1", "pod-2:1"], None),
            ("a few to begin with", vec!["b:1"], None),
            ("none", vec![], None),
        ];
        for (what, peers, named) in table {
            let peers: Vec<String> = peers.into_iter().map(str::to_owned).collect();
            assert_eq!(is_named(&peers, &known, 1, 3), named, "{what}");
        }
    }
}
