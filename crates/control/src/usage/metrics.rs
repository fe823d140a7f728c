//! The metrics of the usage store.

use prometheus::{IntCounterVec, IntGauge, Opts, Registry};

pub(super) struct UsageMetrics {
    /// By where they came from.
    pub(super) batches: IntCounterVec,
    pub(super) bytes: IntGauge,
    pub(super) edges_behind: IntGauge,
}

impl UsageMetrics {
    pub(super) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let metrics = Self {
            batches: IntCounterVec::new(Opts::new("tidegate_usage_batches_total", "Batches of usage that this node received."), &["from"])?,
            bytes: IntGauge::new("tidegate_usage_store_bytes", "Estimated size of the usage store, which `usage.max_bytes` limits.")?,
            edges_behind: IntGauge::new("tidegate_usage_edges_behind", "Edges whose newest usage report is older than 30 s.")?,
        };
        registry.register(Box::new(metrics.batches.clone()))?;
        registry.register(Box::new(metrics.bytes.clone()))?;
        registry.register(Box::new(metrics.edges_behind.clone()))?;
        Ok(metrics)
    }
}
