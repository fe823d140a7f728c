//! The metrics of the usage store.

use prometheus::{IntCounterVec, IntGauge, Registry};
use tidegate_metrics::opts;

pub(super) struct UsageMetrics {
    /// By where they came from.
    pub(super) batches: IntCounterVec,
    pub(super) bytes: IntGauge,
    pub(super) edges_behind: IntGauge,
}

impl UsageMetrics {
    pub(super) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let metrics = Self {
            batches: IntCounterVec::new(opts("tidegate_usage_batches_total"), &["from"])?,
            bytes: IntGauge::with_opts(opts("tidegate_usage_store_bytes"))?,
            edges_behind: IntGauge::with_opts(opts("tidegate_usage_edges_behind"))?,
        };
        registry.register(Box::new(metrics.batches.clone()))?;
        registry.register(Box::new(metrics.bytes.clone()))?;
        registry.register(Box::new(metrics.edges_behind.clone()))?;
        Ok(metrics)
    }
}
