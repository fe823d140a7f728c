//! Finds, moves and watches the Raft leader, and tells when the mesh is whole.

use std::sync::Arc;

use serde_json::Value;

use super::{REGIONS, ReferenceMesh};
use crate::regions::chart::list;
use crate::regions::pod::Pod;

/// A moment from which elections are counted.
#[derive(Debug, Clone, Copy)]
pub struct LeaderMark {
    term: u64,
}

impl ReferenceMesh {
    /// Waits until the mesh is whole, with every edge in its own region and the leader in `region`. Every variant of a scenario begins with this.
    pub fn lead_from(&self, region: &str) -> LeaderMark {
        self.settle();
        self.bring_edges_home();
        self.wait_for(format_args!("a leader in {region}"), || {
            let Some((leader, cluster)) = self.cluster_status() else { return false };
            if leader.region() == region {
                return true;
            }
            if let Some(voter) = list(&cluster["members"]).iter().find(|member| member["region"] == region && member["voter"] == true) {
                // The next look tells whether it has worked.
                let _ = self.tidegate(leader, &["control", "transfer-leader", "--to", &voter["id"].to_string()]);
                self.settle();
            }
            self.leader().is_some_and(|leader| leader.region() == region)
        });
        self.mark()
    }

    /// Waits until every pod is ready, the votes are spread, and all control nodes are current.
    pub fn settle(&self) {
        self.wait_for("every pod to be ready", || self.pods().all(|pod| pod.is_ready()));
        self.wait_for("the votes to be spread", || self.cluster_status().is_some_and(|(_, cluster)| self.has_spread_votes(&cluster)));
        self.wait_for("every control node to be current", || self.is_replicated());
    }

    /// Restarts edges that an earlier variant has left with another region, where the next fault would miss them.
    fn bring_edges_home(&self) {
        self.wait_for("every edge to follow its own region", || {
            let Some(region) = REGIONS.into_iter().find(|region| self.edges_following(region) < self.edges(region).len()) else {
                return true;
            };
            self.note(format_args!("the edges of {region} follow another region, and are restarted"));
            self.stop_traffic_for(region, || {
                for edge in self.edges(region) {
                    edge.kill();
                    edge.start();
                }
            });
            self.wait_for("restarted edges to be ready", || self.edges(region).iter().all(|edge| edge.is_ready()));
            false
        });
    }

    /// A node that says that it leads. One that is cut off may say so for a while after its term.
    #[must_use]
    pub fn leader(&self) -> Option<&Arc<Pod>> {
        self.nodes().find(|node| node.metrics(["tidegate_raft_is_leader"]) == Some([1.0]))
    }

    /// Whether every control node is in the leader's term, and has applied what the leader had committed.
    #[must_use]
    pub fn is_replicated(&self) -> bool {
        let Some([term, committed]) = self.leader().and_then(|leader| leader.metrics([TERM, "tidegate_raft_commit_index"])) else {
            return false;
        };
        self.nodes()
            .all(|node| node.metrics([TERM, "tidegate_raft_applied_index"]).is_some_and(|has| has[0] == term && has[1] >= committed))
    }

    /// How many edges, of any region, follow the control nodes of this one.
    #[must_use]
    pub fn edges_following(&self, region: &str) -> usize {
        self.control(region).iter().filter_map(|node| self.get(node, "/status").ok()?["edges_here"].as_u64()).sum::<u64>() as usize
    }

    /// This moment.
    #[must_use]
    pub fn mark(&self) -> LeaderMark {
        let terms = self.nodes().filter_map(|node| self.observe(node));
        LeaderMark { term: terms.max().expect("a control node that responds") }
    }

    /// By how much the highest term has grown, whether or not anybody was elected.
    #[must_use]
    pub fn elections_since(&self, mark: LeaderMark) -> u64 {
        self.mark().term.saturating_sub(mark.term)
    }

    /// In how many later terms a leader was seen. One that leads for less than half a second can be missed.
    #[must_use]
    pub fn leader_changes_since(&self, mark: LeaderMark) -> usize {
        self.observe_leaders();
        self.leaders.lock().range(mark.term + 1..).count()
    }

    /// Checks that no election has begun.
    pub fn check_no_election(&self, mark: LeaderMark) {
        let elections = self.elections_since(mark);
        self.check(elections == 0, format_args!("elections: {elections}"));
    }

    /// Asks one node of each region who leads.
    pub(in crate::regions) fn observe_leaders(&self) {
        for region in REGIONS {
            self.control(region).iter().find_map(|node| self.observe(node));
        }
    }

    /// Records whom a node follows, and returns its term.
    fn observe(&self, node: &Pod) -> Option<u64> {
        let [term, leader] = node.metrics([TERM, "tidegate_raft_leader_id"])?.map(|value| value as u64);
        if leader != 0 {
            self.leaders.lock().insert(term, leader);
        }
        Some(term)
    }

    fn cluster_status(&self) -> Option<(&Arc<Pod>, Value)> {
        let leader = self.leader()?;
        Some((leader, self.get(leader, "/cluster").ok()?))
    }

    fn has_spread_votes(&self, cluster: &Value) -> bool {
        let members = list(&cluster["members"]);
        let votes = REGIONS.map(|region| members.iter().filter(|member| member["region"] == region && member["voter"] == true).count());
        let wanted = self.nodes().count().min(MOST_VOTERS);
        // A learner that has lost its disk stays a member for `cluster.leave_after`, beside its successor.
        let has_successor = |old: &Value| {
            members.iter().any(|new| new["name"] == old["name"] && new["id"].as_u64() > Some(old["id"].as_u64().expect("an ID")))
        };
        members.iter().filter(|member| member["voter"] == true || !has_successor(member)).count() == self.nodes().count()
            && votes.iter().sum::<usize>() == wanted
            && votes.iter().all(|votes| *votes >= wanted / REGIONS.len())
    }
}

const TERM: &str = "tidegate_raft_term";
/// As many as the leader places by itself.
const MOST_VOTERS: usize = 7;
