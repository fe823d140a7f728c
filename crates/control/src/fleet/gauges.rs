//! Provider health as metrics, for every endpoint of every known region, so that one scrape of any node shows all of them. The time in each
//! state is exported only for the node's own region.

use std::sync::Weak;

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{CounterVec, GaugeVec, Registry};
use tidegate_metrics::opts;
use tidegate_routing::{ObservedState, StateReason, UptimeWindow};

use super::service::Inner;

/// Filled when they are read.
pub(super) struct HealthGauges {
    inner: Weak<Inner>,
    up: GaugeVec,
    state: GaugeVec,
    uptime: GaugeVec,
    success: GaugeVec,
    state_seconds: CounterVec,
    findings: prometheus::IntGaugeVec,
}

impl HealthGauges {
    /// Registers the metrics. They are empty once the service that they show has ended.
    pub(super) fn register(inner: Weak<Inner>, registry: &Registry) -> prometheus::Result<()> {
        let up = opts("tidegate_provider_up");
        let state = opts("tidegate_provider_state");
        let uptime = opts("tidegate_provider_uptime_ratio");
        let success = opts("tidegate_provider_success_ratio");
        let state_seconds = opts("tidegate_provider_state_seconds_total");
        registry.register(Box::new(HealthGauges {
            inner,
            up: GaugeVec::new(up, &["provider", "endpoint", "region"])?,
            state: GaugeVec::new(state, &["provider", "endpoint", "region", "state", "reason"])?,
            uptime: GaugeVec::new(uptime, &["provider", "endpoint", "region", "window"])?,
            success: GaugeVec::new(success, &["provider", "endpoint", "region", "window"])?,
            state_seconds: CounterVec::new(state_seconds, &["provider", "endpoint", "region", "state"])?,
            findings: tidegate_admin::read::QualityTable::gauge()?,
        }))
    }

    fn parts(&self) -> [&dyn Collector; 6] {
        [&self.up, &self.state, &self.uptime, &self.success, &self.state_seconds, &self.findings]
    }
}

impl Collector for HealthGauges {
    fn desc(&self) -> Vec<&Desc> {
        self.parts().into_iter().flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let Some(inner) = self.inner.upgrade() else { return Vec::new() };
        self.up.reset();
        self.state.reset();
        self.uptime.reset();
        self.success.reset();
        self.state_seconds.reset();
        let table = inner.table();
        table.quality.fill(&self.findings);
        for row in table.rows {
            // An endpoint that is no longer declared must not raise an alarm.
            let Some(provider) = row.provider.as_deref() else { continue };
            let endpoint = row.endpoint.as_str();
            let region = row.region.as_str();
            if let Some(up) = row.state.gauge() {
                self.up.with_label_values(&[provider, endpoint, region]).set(up);
                // Reasons are not replicated.
                if region == inner.region() {
                    self.state.with_label_values(&[provider, endpoint, region, row.state.label(), StateReason::label(row.reason)]).set(1.0);
                }
            }
            for window in UptimeWindow::ALL {
                let (uptime, success) = row.over(window);
                for (gauge, ratio) in [(&self.uptime, uptime), (&self.success, success)] {
                    if let Some(ratio) = ratio {
                        gauge.with_label_values(&[provider, endpoint, region, window.label()]).set(ratio);
                    }
                }
            }
        }
        for (configured, times) in inner.state_times() {
            for state in ObservedState::ALL {
                let labels = [configured.provider.as_str(), configured.name.as_str(), inner.region(), state.label()];
                self.state_seconds.with_label_values(&labels).inc_by(times.spent(state).as_secs_f64());
            }
        }
        self.parts().into_iter().flat_map(Collector::collect).filter(|family| !family.get_metric().is_empty()).collect()
    }
}
