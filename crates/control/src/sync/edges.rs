//! Live edges of all control nodes: each node knows its own and asks the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_consensus::MemberStatus;
use tidegate_proto::FeatureLevel;
use tidegate_proto::v1::sync_client::SyncClient;
use tidegate_proto::v1::{ClusterRecord, EdgeQueryResult, EdgeStatus, EdgesRequest, GoneEdge, QueryEdgesRequest};
use tidegate_runtime::Clock;
use tokio::time::{Instant, timeout};

use crate::log::agreement::Agreement;
use crate::log::relay::Peers;
use crate::sync::discovered::Discovered;
use crate::sync::publisher::Followers;

/// Longest time for one node's response.
const ASK: Duration = Duration::from_secs(2);
/// The same for a query, which that node passes on to its edges.
const QUERY: Duration = Duration::from_secs(3);
/// The results of 5,000 edges.
const LARGEST_REPLY: usize = 64 << 20;
/// Time between two looks at edges of other nodes.
const LOOK: Duration = Duration::from_millis(100);

/// Clones share everything.
#[derive(Clone)]
pub struct Edges {
    followers: Followers,
    peers: Arc<Peers>,
    agreement: Agreement,
    clock: Clock,
    /// What each other node said last about its disk. A node whose disk is full may have exited since.
    disks_full: Arc<Mutex<BTreeMap<u64, bool>>>,
    discovered: Discovered,
}

/// Edges of all nodes that responded.
#[derive(Debug, Default)]
pub struct Gathered {
    /// By name.
    pub edges: Vec<EdgeStatus>,
    /// Edges that have followed a node within the last day, did not say that they stop, and now follow none of the nodes that responded.
    /// Each with its last known status.
    pub lost: Vec<EdgeStatus>,
    /// Names of control nodes that did not respond: their edges are not among `edges`.
    pub unreachable: Vec<String>,
    /// The other control nodes that responded, by node id, with the highest feature level that each reports.
    pub node_levels: BTreeMap<u64, Option<FeatureLevel>>,
    /// Whether the disks of the other nodes were nearly full when they last responded, by node id.
    pub disks_full: BTreeMap<u64, bool>,
}

/// Which live edges have confirmed a revocation. Live edges are those that follow a node, and those that were lost (see [`Gathered::lost`]).
#[derive(Debug, Default)]
pub struct Confirmed {
    /// How many edges have confirmed.
    pub edges: usize,
    /// Edges that follow a node and have not confirmed.
    pub missing: Vec<EdgeStatus>,
    /// Edges that were lost before they had.
    pub lost: Vec<EdgeStatus>,
    /// Names of control nodes that did not respond.
    pub unreachable: Vec<String>,
    /// Expected regions of which no edge is known.
    pub regions: Vec<String>,
}

impl Edges {
    /// Edges of this node and of those it shares a cluster with.
    pub fn new(followers: Followers, peers: Arc<Peers>, agreement: Agreement, clock: Clock) -> Edges {
        Edges { followers, peers, agreement, clock, disks_full: Arc::default(), discovered: Discovered::default() }
    }

    /// The models that the edges have discovered.
    pub fn discovered(&self) -> &Discovered {
        &self.discovered
    }

    /// Edges of this node.
    pub fn here(&self) -> Vec<EdgeStatus> {
        self.followers.statuses(self.clock.unix_millis())
    }

    /// Edges of all nodes.
    pub async fn everywhere(&self) -> Gathered {
        let status = self.agreement.status();
        let others: Vec<_> = status.members.into_iter().filter(|member| member.id != status.node_id).collect();
        let mut gone = self.followers.gone(self.clock.unix_millis());
        let mut gathered = Gathered { edges: self.here(), ..Gathered::default() };
        // All nodes are asked at the same time, so that several nodes that are away cost one time-out only.
        let mut asked = tokio::task::JoinSet::new();
        for member in others {
            let mut client = SyncClient::new(self.peers.channel(&member.address));
            asked.spawn(async move {
                let response = timeout(ASK, client.edges(EdgesRequest::default())).await;
                (member, response.ok().and_then(Result::ok).map(tonic::Response::into_inner))
            });
        }
        while let Some(Ok((member, response))) = asked.join_next().await {
            match response {
                Some(response) => {
                    gathered.edges.extend(response.edges);
                    gone.extend(response.gone);
                    self.disks_full.lock().extend(response.disk_full.map(|is_full| (member.id, is_full)));
                    gathered.node_levels.insert(member.id, FeatureLevel::new(response.max_feature_level));
                }
                None => gathered.unreachable.push(member.name),
            }
        }
        gathered.disks_full.clone_from(&self.disks_full.lock());
        gathered.edges.sort_by(|a, b| (&a.edge, a.instance).cmp(&(&b.edge, b.instance)));
        gathered.lost = lost(gone, &gathered.edges);
        gathered.unreachable.sort();
        gathered
    }

    /// Sends a query to the edges of all nodes. Returns their results, and the nodes that did not respond.
    pub(crate) async fn query(&self, request: QueryEdgesRequest) -> (Vec<EdgeQueryResult>, Vec<MemberStatus>) {
        let status = self.agreement.status();
        let mut asked = tokio::task::JoinSet::new();
        for member in status.members.into_iter().filter(|member| member.id != status.node_id) {
            let mut client = SyncClient::new(self.peers.channel(&member.address)).max_decoding_message_size(LARGEST_REPLY);
            let request = request.clone();
            let limit = QUERY + Duration::from_secs(request.extra_seconds.into());
            asked.spawn(async move { (member, timeout(limit, client.query_edges(request)).await) });
        }
        let mut results = self.followers.query(&request).await;
        let mut unreachable = Vec::new();
        while let Some(Ok((member, reply))) = asked.join_next().await {
            match reply {
                Ok(Ok(reply)) => results.extend(reply.into_inner().results),
                Ok(Err(_)) | Err(_) => unreachable.push(member),
            }
        }
        (results, unreachable)
    }

    /// Waits until the edges of this node are as `holds` wants them, for at most `limit`. Returns them as they are then.
    pub(crate) async fn here_when(&self, limit: Duration, holds: impl Fn(&[EdgeStatus]) -> bool) -> Vec<EdgeStatus> {
        let deadline = Instant::now() + limit;
        let mut news = self.followers.watch();
        loop {
            news.mark_unchanged();
            let edges = self.here();
            if holds(&edges) || Instant::now() >= deadline {
                return edges;
            }
            // Without news, the edges are read again too.
            let _ = timeout(LOOK, news.changed()).await;
        }
    }

    /// Waits until every live edge (see [`Confirmed`]) has what was revoked at an index, and one in each `expected` region, or says which have not.
    pub async fn confirmed(&self, index: u64, expected: &BTreeSet<String>, record: &ClusterRecord, limit: Duration) -> Confirmed {
        let deadline = Instant::now() + limit;
        let mut news = self.followers.watch();
        loop {
            news.mark_unchanged();
            let gathered = self.everywhere().await;
            let is_known = |region: &String| gathered.edges.iter().chain(&gathered.lost).any(|edge| edge.region == *region);
            let regions: Vec<_> = expected.iter().filter(|region| !is_known(region)).cloned().collect();
            let is_removed = |edge: &EdgeStatus| record.has_removed(&edge.region, self.clock.unix_millis().saturating_sub(edge.silent_ms));
            // An edge that rejects a configuration still uses the keys that come with it, so a revocation that it has received is in force.
            let has = |edge: &EdgeStatus| edge.revoked >= index || edge.received >= index;
            let (confirmed, missing): (Vec<_>, Vec<_>) = gathered.edges.into_iter().partition(has);
            let lost: Vec<_> = gathered.lost.into_iter().filter(|edge| !has(edge) && !is_removed(edge)).collect();
            if (missing.is_empty() && lost.is_empty() && gathered.unreachable.is_empty() && regions.is_empty())
                || Instant::now() >= deadline
            {
                return Confirmed { edges: confirmed.len(), missing, lost, unreachable: gathered.unreachable, regions };
            }
            // News of this node's edges comes at once; other nodes are asked again after a pause. Both branches are cancel-safe, because everything
            // is read again.
            tokio::select! {
                _ = news.changed() => {}
                () = tokio::time::sleep(LOOK) => {}
            }
        }
    }
}

/// The edges that have left a node, follow none now, and did not say goodbye to the last one.
fn lost(mut gone: Vec<GoneEdge>, follow: &[EdgeStatus]) -> Vec<EdgeStatus> {
    let name = |gone: &GoneEdge| gone.edge.as_ref().map(|edge| edge.edge.clone()).unwrap_or_default();
    gone.sort_by_cached_key(|gone| (name(gone), gone.ago_ms));
    gone.dedup_by_key(|gone| name(gone));
    let lost = gone.into_iter().filter(|gone| !gone.goodbye).filter_map(|gone| gone.edge);
    lost.filter(|lost| follow.binary_search_by(|edge| edge.edge.cmp(&lost.edge)).is_err()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_was_lost_is_not_who_moved_on_or_said_goodbye_later() {
        let edge = |name: &str| EdgeStatus { edge: name.to_owned(), ..EdgeStatus::default() };
        let gone = |name: &str, ago_ms, goodbye| GoneEdge { edge: Some(edge(name)), ago_ms, goodbye };
        let all = vec![
            gone("cut", 900, true),
            gone("cut", 100, false),
            gone("moved", 100, false),
            gone("stopped", 200, true),
            gone("stopped", 700, false),
        ];
        let names: Vec<String> = lost(all, &[edge("another"), edge("moved")]).into_iter().map(|edge| edge.edge).collect();
        assert_eq!(names, ["cut"]);
    }
}
