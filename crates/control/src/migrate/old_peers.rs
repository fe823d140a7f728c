//! Finds the control nodes that are older than the previous release. Calls of Raft carry no version, so each is asked for its feature level.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tidegate_consensus::{PeerCheck, Status};
use tidegate_proto::v1::EdgesRequest;
use tidegate_proto::v1::sync_client::SyncClient;
use tidegate_proto::{FeatureLevel, MIGRATE_HELP, OLDEST_VERSION};

use crate::log::relay::Peers;
use crate::sync::edges::Gathered;

/// Objects to a join with an old node. A node that does not respond passes, because a new one may not be reachable yet.
pub(crate) fn peer_check(peers: Arc<Peers>) -> PeerCheck {
    Box::new(move |address| {
        let mut client = SyncClient::new(peers.channel(&address));
        Box::pin(async move {
            let reply = tokio::time::timeout(TIMEOUT, client.edges(EdgesRequest::default())).await.ok()?.ok()?;
            objection(&address, reply.get_ref().max_feature_level)
        })
    })
}

/// The old ones among the members that have responded, by node ID, each with the reason for rejecting it.
pub(super) fn among(status: &Status, gathered: &Gathered) -> BTreeMap<u64, String> {
    let mut old = BTreeMap::new();
    for member in &status.members {
        let Some(level) = gathered.node_levels.get(&member.id) else { continue };
        if let Some(reason) = objection(&member.name, level.map_or(0, FeatureLevel::get)) {
            old.insert(member.id, reason);
        }
    }
    old
}

fn objection(node: &str, max_feature_level: u32) -> Option<String> {
    if max_feature_level >= FeatureLevel::OLDEST.get() {
        return None;
    }
    // Level 3 was that of 0.2.0, and each release has added one. 0.1.0 reports none.
    let minor = max_feature_level.saturating_sub(1).max(1);
    Some(format!(
        "control node `{node}` has version 0.{minor}.0, and version {} works only beside {OLDEST_VERSION} or newer: upgrade that node. If the \
         cluster is not migrated yet, {MIGRATE_HELP}",
        env!("CARGO_PKG_VERSION")
    ))
}

/// Well within the 5 s that a node waits for the response to its join.
const TIMEOUT: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_before_the_previous_release_is_rejected_with_both_versions() {
        for (level, version) in [(0, "0.1.0"), (3, "0.2.0"), (6, "0.5.0")] {
            let reason = objection("c2", level).unwrap();
            for part in [&format!("`c2` has version {version}"), env!("CARGO_PKG_VERSION"), "--migrate"] {
                assert!(reason.contains(part), "{reason}");
            }
        }
        assert_eq!(objection("c2", FeatureLevel::OLDEST.get()), None);
        assert_eq!(objection("c2", FeatureLevel::NEWEST.get() + 1), None);
    }
}
