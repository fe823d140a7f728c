//! Edges that disconnected without announcing a shutdown. They may be partitioned and still serving.

use std::collections::BTreeMap;
use std::time::Duration;

use tidegate_proto::v1::{EdgeStatus, GoneEdge};

/// Edges that were here, by name: as they were, and when and how they went.
#[derive(Debug, Default)]
pub(super) struct Gone {
    by_name: BTreeMap<String, (EdgeStatus, u64, bool)>,
}

impl Gone {
    /// An edge has gone, and said goodbye or not.
    pub(super) fn went(&mut self, edge: EdgeStatus, now_ms: u64, goodbye: bool) {
        self.forget(now_ms);
        if self.by_name.len() >= MOST_GONE {
            let oldest = self.by_name.iter().min_by_key(|(_, (_, at, _))| *at).map(|(name, _)| name.clone());
            oldest.and_then(|name| self.by_name.remove(&name));
        }
        self.by_name.insert(edge.edge.clone(), (edge, now_ms, goodbye));
    }

    /// An edge of this name is here again.
    pub(super) fn came_back(&mut self, name: &str) {
        self.by_name.remove(name);
    }

    /// Those of the last day.
    pub(super) fn reported(&mut self, now_ms: u64) -> Vec<GoneEdge> {
        self.forget(now_ms);
        let gone = self.by_name.values().map(|(edge, at, goodbye)| {
            let ago_ms = now_ms.saturating_sub(*at);
            GoneEdge { edge: Some(EdgeStatus { silent_ms: edge.silent_ms + ago_ms, ..edge.clone() }), ago_ms, goodbye: *goodbye }
        });
        gone.collect()
    }

    fn forget(&mut self, now_ms: u64) {
        self.by_name.retain(|_, (_, at, _)| u128::from(now_ms.saturating_sub(*at)) <= GONE_KEPT.as_millis());
    }
}

/// An edge that is cut off may serve keys that it knows for this long: the usual grace of a key.
const GONE_KEPT: Duration = Duration::from_secs(24 * 60 * 60);
/// Twice as many as can follow one node.
const MOST_GONE: usize = 10_000;
