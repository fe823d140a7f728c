//! Detects that this node was removed from the cluster.
//!
//! Members do not call a removed node, so it is never told. A node that has no leader therefore asks the members that it last knew.

use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use tidegate_proto::v1::RaftIdentifyRequest;
use tidegate_runtime::Shutdown;

use crate::member::Uuid;
use crate::network::Lane;
use crate::node::{Node, Running};

/// Asks for as long as there is reason to, until the node is gone or stops.
pub(crate) async fn watch(node: Weak<Node>, pause: Duration, shutdown: Shutdown) {
    loop {
        // Nothing is lost with the sleep, nor with a question that is given up.
        tokio::select! {
            () = shutdown.requested() => return,
            () = tokio::time::sleep(pause) => {}
        }
        let Some(place) = node.upgrade().map(|node| (node.instance.uuid, node.running())) else { return };
        if let (uuid, Some(running)) = place {
            tokio::select! {
                () = shutdown.requested() => return,
                () = running.ask_whether_removed(uuid) => {}
            }
        }
    }
}

impl Running {
    /// See [`crate::Role::Removed`].
    pub(crate) fn is_removed(&self) -> bool {
        self.removed.load(Ordering::Relaxed)
    }

    pub(crate) fn set_removed(&self, removed: bool) {
        if self.removed.swap(removed, Ordering::Relaxed) == removed {
            return;
        }
        // A node that is no member must not stand for election.
        self.raft.runtime_config().elect(!removed);
        if removed {
            tracing::warn!(
                cluster = self.own.cluster_id,
                node = self.own.sender,
                "this node was removed from its cluster: stop its process"
            );
        } else {
            tracing::info!(cluster = self.own.cluster_id, node = self.own.sender, "this node belongs to its cluster again");
        }
    }

    async fn ask_whether_removed(&self, uuid: Uuid) {
        let timeout = self.links.timing().election_max;
        let hears = self.heard.lock().is_some_and(|at| at.elapsed() < timeout * 2);
        if hears || self.raft.is_leader() {
            return;
        }
        let known = self.membership();
        for (id, node) in known.membership().nodes().filter(|(id, _)| **id != self.own.sender) {
            let mut client = self.links.client(*id, node, Lane::Urgent);
            let asked = client.identify(RaftIdentifyRequest { uuid: Bytes::copy_from_slice(&uuid.0) });
            let Ok(Ok(response)) = tokio::time::timeout(timeout, asked).await else { continue };
            let response = response.into_inner();
            // Only the leader knows this for certain: other members may not have heard yet that this node was taken in.
            if response.cluster_id == self.own.cluster_id && response.leader == response.node_id {
                self.set_removed(response.removed);
                return;
            }
        }
    }
}
