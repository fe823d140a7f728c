//! Timestamp metrics for the start or end of a condition. They exist only while the condition holds, and are computed when they are read.

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntGaugeVec, Registry};
use tidegate_metrics::opts;

/// A family of such metrics: name and labels.
pub type Family = (&'static str, &'static [&'static str]);

/// One moment of a family.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timestamp {
    /// Name of the family.
    pub family: &'static str,
    /// Values of its labels, in their order.
    pub labels: Vec<String>,
    /// When.
    pub unix_seconds: u64,
}

/// Registers the families. `list` says what there is now; a moment of a family that is not among them is left out.
///
/// # Errors
/// Metrics of these names exist in the registry.
pub fn register(
    registry: &Registry,
    families: &[Family],
    list: impl Fn() -> Vec<Timestamp> + Send + Sync + 'static,
) -> prometheus::Result<()> {
    let mut gauges = Vec::new();
    for &(name, labels) in families {
        gauges.push((name, IntGaugeVec::new(opts(name), labels)?));
    }
    registry.register(Box::new(Timestamps { gauges, list: Box::new(list) }))
}

struct Timestamps {
    gauges: Vec<(&'static str, IntGaugeVec)>,
    list: Box<dyn Fn() -> Vec<Timestamp> + Send + Sync>,
}

impl Collector for Timestamps {
    fn desc(&self) -> Vec<&Desc> {
        self.gauges.iter().flat_map(|(_, gauge)| gauge.desc()).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.gauges.iter().for_each(|(_, gauge)| gauge.reset());
        for moment in (self.list)() {
            let gauge = self.gauges.iter().find(|(name, _)| *name == moment.family);
            if let Some(gauge) = gauge.and_then(|(_, gauge)| gauge.get_metric_with_label_values(&moment.labels).ok()) {
                gauge.set(i64::try_from(moment.unix_seconds).unwrap_or(i64::MAX));
            }
        }
        // A family without a metric is left out.
        self.gauges.iter().flat_map(|(_, gauge)| gauge.collect()).filter(|family| !family.get_metric().is_empty()).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use prometheus::TextEncoder;

    use super::*;

    const SINCE: &str = "tidegate_drain_started_timestamp_seconds";

    #[test]
    fn a_moment_is_shown_while_it_is_there() {
        let registry = Registry::new();
        let since = Arc::new(AtomicU64::new(0));
        let list = {
            let since = Arc::clone(&since);
            move || match since.load(Ordering::Relaxed) {
                0 => Vec::new(),
                unix_seconds => vec![Timestamp { family: SINCE, labels: vec!["x".into()], unix_seconds }],
            }
        };
        register(&registry, &[(SINCE, &["what"]), ("tidegate_drain_ends_timestamp_seconds", &[])], list).unwrap();
        let text = || TextEncoder::new().encode_to_string(&registry.gather()).unwrap();
        assert_eq!(text(), "");
        since.store(7, Ordering::Relaxed);
        assert!(text().ends_with("started_timestamp_seconds{what=\"x\"} 7\n"), "{}", text());
        since.store(0, Ordering::Relaxed);
        assert_eq!(text(), "");
    }
}
