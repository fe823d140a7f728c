//! What became of the requests that met a vendor's limit.

use std::time::Duration;

use prometheus::{Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, Opts, Registry};
use tidegate_capacity::Priority;

pub(crate) struct PoolMetrics {
    requests: IntCounterVec,
    waits: HistogramVec,
    spillover: IntCounterVec,
    throttled: IntCounterVec,
}

#[derive(Clone, Copy)]
pub(crate) enum PoolOutcome {
    Sent,
    Spilled,
    Rejected,
}

impl PoolOutcome {
    fn as_str(self) -> &'static str {
        match self {
            Self::Sent => "sent",
            Self::Spilled => "spilled",
            Self::Rejected => "rejected",
        }
    }
}

impl PoolMetrics {
    pub(super) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let counters = |name, help, labels: &[&str]| {
            let counters = IntCounterVec::new(Opts::new(name, help), labels)?;
            registry.register(Box::new(counters.clone())).map(|()| counters)
        };
        let waits = HistogramOpts::new("tidegate_pool_wait_seconds", "Time that a request waited before a pool served it.");
        let waits = HistogramVec::new(waits.buckets(vec![0.01, 0.05, 0.25, 1.0, 2.5, 10.0, 30.0, 60.0]), &["pool", "priority"])?;
        registry.register(Box::new(waits.clone()))?;
        Ok(Self {
            waits,
            requests: counters(
                "tidegate_pool_requests_total",
                "Requests for a pool, by what became of them.",
                &["pool", "priority", "result"],
            )?,
            spillover: counters(
                "tidegate_pool_spillover_microdollars_total",
                "Cost of the requests that a pool had no room for.",
                &["pool"],
            )?,
            throttled: counters(
                "tidegate_edge_throttled_total",
                "Requests held back by a limit that was learned from 429s.",
                &["provider", "result"],
            )?,
        })
    }

    pub(crate) fn sent(&self, pool: &str, priority: Priority, waited: Duration) {
        self.requests(pool, priority, PoolOutcome::Sent).inc();
        self.waits(pool, priority).observe(waited.as_secs_f64());
    }

    pub(crate) fn requests(&self, pool: &str, priority: Priority, outcome: PoolOutcome) -> IntCounter {
        self.requests.with_label_values(&[pool, priority.as_str(), outcome.as_str()])
    }

    pub(crate) fn waits(&self, pool: &str, priority: Priority) -> Histogram {
        self.waits.with_label_values(&[pool, priority.as_str()])
    }

    pub(crate) fn spillover(&self, pool: &str) -> IntCounter {
        self.spillover.with_label_values(&[pool])
    }

    pub(crate) fn throttled(&self, provider: &str, outcome: PoolOutcome) -> IntCounter {
        self.throttled.with_label_values(&[provider, outcome.as_str()])
    }
}
