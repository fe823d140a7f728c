//! Metrics of quotas that the quota crate does not have. Numbers per key are in the ledger, not in Prometheus.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use prometheus::{IntCounterVec, IntGauge, Registry};
use tidegate_metrics::opts;

/// One per edge.
pub(crate) struct QuotaMetrics {
    notices: IntCounterVec,
    pub(crate) keys_expiring: IntGauge,
    said: Mutex<HashMap<Arc<str>, Instant>>,
}

impl QuotaMetrics {
    pub(crate) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let notices = IntCounterVec::new(opts("tidegate_quota_notices_total"), &["notice", "kind"])?;
        registry.register(Box::new(notices.clone()))?;
        let keys_expiring = IntGauge::with_opts(opts("tidegate_edge_keys_expiring"))?;
        registry.register(Box::new(keys_expiring.clone()))?;
        Ok(Self { notices, keys_expiring, said: Mutex::default() })
    }

    pub(super) fn noticed(&self, notice: &str, kind: &str) {
        self.notices.with_label_values(&[notice, kind]).inc();
    }

    /// Whether a notice about this limit may be logged: once a minute each.
    pub(super) fn may_say(&self, key: &Arc<str>) -> bool {
        let now = Instant::now();
        let mut said = self.said.lock();
        if said.get(key).is_some_and(|last| now - *last < SAY_EVERY) {
            return false;
        }
        if said.len() >= MOST_REMEMBERED {
            said.retain(|_, last| now - *last < SAY_EVERY);
        }
        if said.len() >= MOST_REMEMBERED {
            return false;
        }
        said.insert(Arc::clone(key), now);
        true
    }
}

const SAY_EVERY: Duration = Duration::from_secs(60);
/// Limits whose last notice is remembered.
const MOST_REMEMBERED: usize = 10_000;
