//! Queries that a control node sends to its edges, and the wait for their results.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidegate_proto::v1::{EdgeQuery, EdgeQueryResult, QueryEdgesRequest, control_message};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::{Follower, Followers};

/// The queries that one edge has not responded to yet.
#[derive(Debug, Default)]
pub(super) struct Pending {
    last_id: u64,
    waiting: HashMap<u64, oneshot::Sender<Bytes>>,
}

impl Followers {
    /// Sends a query to the edges of this node, all at once, and returns a result for each edge that was chosen.
    pub(crate) async fn query(&self, request: &QueryEdgesRequest) -> Vec<EdgeQueryResult> {
        let mut edges = self.all();
        if request.one_per_region {
            edges.sort_by_cached_key(|edge| std::cmp::Reverse(edge.progress.lock().heard_ms));
            let mut regions = BTreeSet::new();
            edges.retain(|edge| regions.insert(edge.introduction.region.clone()));
        }
        let sent: Vec<(&Arc<Follower>, oneshot::Receiver<Bytes>)> =
            edges.iter().map(|edge| (edge, edge.send_query(&request.json))).collect();
        let deadline = Instant::now() + TIMEOUT + Duration::from_secs(request.extra_seconds.into());
        let mut results = Vec::with_capacity(sent.len());
        for (edge, result) in sent {
            let json = timeout_at(deadline, result).await.ok().and_then(Result::ok).unwrap_or_default();
            results.push(EdgeQueryResult { edge: edge.introduction.edge.clone(), region: edge.introduction.region.clone(), json });
        }
        results
    }
}

impl Follower {
    fn send_query(&self, json: &Bytes) -> oneshot::Receiver<Bytes> {
        let (sender, result) = oneshot::channel();
        let mut pending = self.queries.lock();
        pending.waiting.retain(|_, sender| !sender.is_closed());
        pending.last_id += 1;
        let id = pending.last_id;
        pending.waiting.insert(id, sender);
        drop(pending);
        self.respond(control_message::Body::Query(EdgeQuery { id, json: json.clone() }));
        result
    }

    /// Passes the result of a query to whoever still waits for it.
    pub(crate) fn take_query_result(&self, result: EdgeQuery) {
        if let Some(sender) = self.queries.lock().waiting.remove(&result.id) {
            let _ = sender.send(result.json);
        }
    }
}

/// Several round trips between any two regions.
const TIMEOUT: Duration = Duration::from_secs(2);
