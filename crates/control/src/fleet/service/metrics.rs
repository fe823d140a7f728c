//! A control node's metrics of shared health.

use prometheus::{IntCounter, IntCounterVec, IntGaugeVec, Opts, Registry};

pub(super) struct FleetMetrics {
    pub(super) reports: IntCounterVec,
    pub(super) edges: IntGaugeVec,
    pub(super) entries: IntCounter,
    pub(super) entry_bytes: IntCounter,
}

impl FleetMetrics {
    pub(super) fn register(registry: &Registry) -> prometheus::Result<FleetMetrics> {
        let metrics = FleetMetrics {
            reports: IntCounterVec::new(
                Opts::new("tidegate_fleet_reports_total", "Health reports of edges, by what became of them."),
                &["result"],
            )?,
            edges: IntGaugeVec::new(
                Opts::new("tidegate_fleet_edges", "Edges of the region that reported in the last ten seconds."),
                &["state"],
            )?,
            entries: IntCounter::new("tidegate_health_entries_total", "Health entries that this node brought into the log.")?,
            entry_bytes: IntCounter::new("tidegate_health_entry_bytes_total", "Bytes of those entries.")?,
        };
        registry.register(Box::new(metrics.reports.clone()))?;
        registry.register(Box::new(metrics.edges.clone()))?;
        registry.register(Box::new(metrics.entries.clone()))?;
        registry.register(Box::new(metrics.entry_bytes.clone()))?;
        Ok(metrics)
    }
}
