//! A control node's metrics of shared health.

use prometheus::{IntCounter, IntCounterVec, IntGaugeVec, Registry};
use tidegate_metrics::opts;

pub(super) struct FleetMetrics {
    pub(super) reports: IntCounterVec,
    pub(super) edges: IntGaugeVec,
    pub(super) entries: IntCounter,
    pub(super) entry_bytes: IntCounter,
}

impl FleetMetrics {
    pub(super) fn register(registry: &Registry) -> prometheus::Result<FleetMetrics> {
        let metrics = FleetMetrics {
            reports: IntCounterVec::new(opts("tidegate_fleet_reports_total"), &["result"])?,
            edges: IntGaugeVec::new(opts("tidegate_fleet_edges"), &["state"])?,
            entries: IntCounter::with_opts(opts("tidegate_health_entries_total"))?,
            entry_bytes: IntCounter::with_opts(opts("tidegate_health_entry_bytes_total"))?,
        };
        registry.register(Box::new(metrics.reports.clone()))?;
        registry.register(Box::new(metrics.edges.clone()))?;
        registry.register(Box::new(metrics.entries.clone()))?;
        registry.register(Box::new(metrics.entry_bytes.clone()))?;
        Ok(metrics)
    }
}
