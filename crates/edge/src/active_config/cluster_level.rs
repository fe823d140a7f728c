//! The feature level of the cluster that an edge follows.
//!
//! Until an upgrade is finalized, the previous binary must be able to start on this edge's journal, kept state and Redis. So a field or format that
//! the previous binary cannot read is written only when this level allows it. A standalone edge has no cluster and writes the newest formats.

use std::sync::atomic::{AtomicU32, Ordering};

use tidegate_proto::FeatureLevel;

/// The highest level that a control node has reported, or that the kept state holds.
#[derive(Debug, Default)]
pub(crate) struct ClusterLevel(AtomicU32);

impl ClusterLevel {
    /// `None` until a control node was heard.
    pub(crate) fn get(&self) -> Option<FeatureLevel> {
        FeatureLevel::new(self.0.load(Ordering::Relaxed))
    }

    /// Takes the level from a protobuf field. A lower one is ignored: it comes from a control node that is behind.
    pub(crate) fn raise(&self, reported: u32) {
        self.0.fetch_max(reported, Ordering::Relaxed);
    }
}
