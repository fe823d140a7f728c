//! A control node's metrics of global limits.

use prometheus::{IntCounter, IntCounterVec, IntGaugeVec, Registry};
use tidegate_metrics::opts;

/// Registered once per process.
#[derive(Clone)]
pub(super) struct ShareMetrics {
    reports: IntCounterVec,
    limits: IntGaugeVec,
    pub(super) entries: IntCounter,
    pub(super) grants: IntCounter,
}

/// What became of an edge's reports.
#[derive(Debug, Clone, Copy)]
pub(super) enum Passed {
    /// The leader responded.
    Responded,
    /// Nobody leads, or the leader did not respond; the edge reports again.
    NoResponse,
    /// Too many were on their way.
    Dropped,
}

impl ShareMetrics {
    pub(super) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let metrics = Self {
            reports: IntCounterVec::new(opts("tidegate_share_reports_total"), &["result"])?,
            limits: IntGaugeVec::new(opts("tidegate_shared_limits"), &["kind"])?,
            entries: IntCounter::with_opts(opts("tidegate_grant_entries_total"))?,
            grants: IntCounter::with_opts(opts("tidegate_grants_total"))?,
        };
        registry.register(Box::new(metrics.reports.clone()))?;
        registry.register(Box::new(metrics.limits.clone()))?;
        registry.register(Box::new(metrics.entries.clone()))?;
        registry.register(Box::new(metrics.grants.clone()))?;
        Ok(metrics)
    }

    pub(super) fn passed(&self, passed: Passed) {
        let result = match passed {
            Passed::Responded => "answered",
            Passed::NoResponse => "unanswered",
            Passed::Dropped => "dropped",
        };
        self.reports.with_label_values(&[result]).inc();
    }

    pub(super) fn in_use(&self, rates: usize, budgets: usize) {
        for (kind, count) in [("rate", rates), ("budget", budgets)] {
            self.limits.with_label_values(&[kind]).set(i64::try_from(count).unwrap_or(i64::MAX));
        }
    }
}
