//! What became of the requests that met a vendor's limit.

use std::time::Duration;

use prometheus::{Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, Registry};
use tidegate_capacity::Priority;
use tidegate_metrics::opts;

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
        let counters = |name, labels: &[&str]| {
            let counters = IntCounterVec::new(opts(name), labels)?;
            registry.register(Box::new(counters.clone())).map(|()| counters)
        };
        let waits = HistogramOpts::from(opts("tidegate_pool_wait_seconds"));
        let waits = HistogramVec::new(waits.buckets(vec![0.01, 0.05, 0.25, 1.0, 2.5, 10.0, 30.0, 60.0]), &["pool", "priority"])?;
        registry.register(Box::new(waits.clone()))?;
        Ok(Self {
            waits,
            requests: counters("tidegate_pool_requests_total", &["pool", "priority", "result"])?,
            spillover: counters("tidegate_pool_spillover_microdollars_total", &["pool"])?,
            throttled: counters("tidegate_edge_throttled_total", &["provider", "result"])?,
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
