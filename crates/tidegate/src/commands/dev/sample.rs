//! A snapshot of the running edge, read from its metrics.

use std::collections::BTreeMap;

use prometheus::Registry;
use prometheus::proto::MetricFamily;

/// What has happened so far, and which providers are avoided.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct EdgeSample {
    pub(super) requests: u64,
    /// Requests that got a response with a status from 500 on.
    pub(super) failed: u64,
    /// Requests that a later attempt than the first served.
    pub(super) failovers: u64,
    pub(super) providers: BTreeMap<String, ProviderSample>,
}

/// What the edge's metrics say of a provider.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct ProviderSample {
    /// Attempts that succeeded.
    pub(super) succeeded: u64,
    /// One of its breakers is not closed.
    pub(super) avoided: bool,
}

impl EdgeSample {
    /// Reads the counters.
    pub(super) fn of(registry: &Registry) -> Self {
        let mut pulse = Self::default();
        for family in registry.gather() {
            match family.name() {
                "tidegate_edge_requests_total" => each(&family, |label, count| {
                    pulse.requests += count;
                    pulse.failed += if label("status").starts_with('5') { count } else { 0 };
                }),
                "tidegate_edge_failovers_total" => each(&family, |_, count| pulse.failovers += count),
                "tidegate_edge_attempts_total" => each(&family, |label, count| {
                    let standing = pulse.providers.entry(label("provider")).or_default();
                    standing.succeeded += if label("outcome") == "success" { count } else { 0 };
                }),
                "tidegate_edge_breaker_state" => each(&family, |label, state| {
                    pulse.providers.entry(label("provider")).or_default().avoided |= state > 0;
                }),
                _ => {}
            }
        }
        pulse
    }
}

/// Calls `look` for every series of a counter or gauge, with its labels by name and its value.
fn each(family: &MetricFamily, mut look: impl FnMut(&dyn Fn(&str) -> String, u64)) {
    for metric in family.get_metric() {
        let label = |name: &str| {
            metric.get_label().iter().find(|pair| pair.name() == name).map_or_else(String::new, |pair| pair.value().to_owned())
        };
        look(&label, (metric.get_counter().get_value() + metric.get_gauge().get_value()) as u64);
    }
}
