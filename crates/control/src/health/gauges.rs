//! Provider health as metrics, for every endpoint of every known region, so that one scrape of any node shows all of them. The time in each
//! state is exported only for the node's own region.

use std::sync::Weak;

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{CounterVec, GaugeVec, Registry};
use tidegate_health::record::PROVIDER_STATES;
use tidegate_metrics::opts;
use tidegate_routing::{StateReason, UptimeWindow};

use super::service::Inner;

/// Filled when they are read.
pub(super) struct HealthGauges {
    inner: Weak<Inner>,
    up: GaugeVec,
    state: GaugeVec,
    uptime: GaugeVec,
    success: GaugeVec,
    state_seconds: CounterVec,
    coverage: GaugeVec,
    overall_uptime: GaugeVec,
    overall_coverage: GaugeVec,
    overall_seconds: CounterVec,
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
            coverage: GaugeVec::new(opts("tidegate_provider_coverage_ratio"), &["provider", "endpoint", "region", "window"])?,
            overall_uptime: GaugeVec::new(opts("tidegate_provider_overall_uptime_ratio"), &["provider", "region", "window"])?,
            overall_coverage: GaugeVec::new(opts("tidegate_provider_overall_coverage_ratio"), &["provider", "region", "window"])?,
            overall_seconds: CounterVec::new(opts("tidegate_provider_overall_seconds_total"), &["provider", "region", "state"])?,
            findings: tidegate_admin::read::QualityTable::gauge()?,
        }))
    }

    fn parts(&self) -> [&dyn Collector; 10] {
        [
            &self.up,
            &self.state,
            &self.uptime,
            &self.success,
            &self.state_seconds,
            &self.coverage,
            &self.overall_uptime,
            &self.overall_coverage,
            &self.overall_seconds,
            &self.findings,
        ]
    }
}

impl Collector for HealthGauges {
    fn desc(&self) -> Vec<&Desc> {
        self.parts().into_iter().flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let Some(inner) = self.inner.upgrade() else { return Vec::new() };
        for gauge in [&self.up, &self.state, &self.uptime, &self.success, &self.coverage, &self.overall_uptime, &self.overall_coverage] {
            gauge.reset();
        }
        self.state_seconds.reset();
        self.overall_seconds.reset();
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
            row.coverage
                .known()
                .for_each(|(window, share)| self.coverage.with_label_values(&[provider, endpoint, region, window.label()]).set(share));
            for window in UptimeWindow::ALL {
                let (uptime, success) = row.over(window);
                for (gauge, ratio) in [(&self.uptime, uptime), (&self.success, success)] {
                    if let Some(ratio) = ratio {
                        gauge.with_label_values(&[provider, endpoint, region, window.label()]).set(ratio);
                    }
                }
            }
        }
        for one in &table.providers {
            for (gauge, shares) in [(&self.overall_uptime, one.uptime), (&self.overall_coverage, one.coverage)] {
                shares
                    .known()
                    .for_each(|(window, share)| gauge.with_label_values(&[&*one.provider, &one.region, window.label()]).set(share));
            }
        }
        for (provider, endpoint, times) in inner.state_times() {
            for (state, seconds) in times.seconds() {
                match &endpoint {
                    Some(endpoint) => {
                        self.state_seconds.with_label_values(&[&*provider, endpoint, inner.region(), state.label()]).inc_by(seconds)
                    }
                    None if PROVIDER_STATES.contains(&state) => {
                        self.overall_seconds.with_label_values(&[&*provider, inner.region(), state.label()]).inc_by(seconds)
                    }
                    None => {}
                }
            }
        }
        self.parts().into_iter().flat_map(Collector::collect).filter(|family| !family.get_metric().is_empty()).collect()
    }
}
