//! Series that exist only for the duration of one scrape. A registered gauge takes about 1 KB for its name text and labels, and tens
//! of thousands of endpoints have a dozen gauges each.

use std::collections::HashMap;

use prometheus::core::Desc;
use prometheus::proto::{Counter, Gauge, LabelPair, Metric, MetricFamily, MetricType};
use tidegate_metrics::help;

/// What a metric is called and what it says.
pub(super) struct Family {
    pub(super) name: &'static str,
    /// In alphabetical order, as the registry has them.
    pub(super) labels: &'static [&'static str],
    pub(super) kind: Kind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Counter,
    Gauge,
}

impl Family {
    /// The description that the registry wants.
    pub(super) fn description(&self) -> prometheus::Result<Desc> {
        let labels = self.labels.iter().map(|label| (*label).to_owned()).collect();
        Desc::new(self.name.to_owned(), help(self.name), labels, HashMap::new())
    }
}

/// The series of a family, as they are now.
pub(super) struct Series {
    family: &'static Family,
    metrics: Vec<Metric>,
}

impl Series {
    pub(super) fn of(family: &'static Family) -> Self {
        Self { family, metrics: Vec::new() }
    }

    /// Adds a series with these values of the family's labels, in their order.
    pub(super) fn add<const LABELS: usize>(&mut self, labels: [&str; LABELS], value: f64) {
        assert_eq!(labels.len(), self.family.labels.len(), "{}", self.family.name);
        let pairs = self.family.labels.iter().zip(labels).map(|(name, value)| {
            let mut pair = LabelPair::default();
            pair.set_name((*name).to_owned());
            pair.set_value(value.to_owned());
            pair
        });
        let mut metric = Metric::from_label(pairs.collect());
        match self.family.kind {
            Kind::Counter => {
                let mut counter = Counter::default();
                counter.set_value(value);
                metric.set_counter(counter);
            }
            Kind::Gauge => {
                let mut gauge = Gauge::default();
                gauge.set_value(value);
                metric.set_gauge(gauge);
            }
        }
        self.metrics.push(metric);
    }

    /// The family with its series; `None` without any.
    pub(super) fn shown(self) -> Option<MetricFamily> {
        if self.metrics.is_empty() {
            return None;
        }
        let mut shown = MetricFamily::default();
        shown.set_name(self.family.name.to_owned());
        shown.set_help(help(self.family.name));
        shown.set_field_type(match self.family.kind {
            Kind::Counter => MetricType::COUNTER,
            Kind::Gauge => MetricType::GAUGE,
        });
        shown.set_metric(self.metrics);
        Some(shown)
    }
}

#[cfg(test)]
mod tests {
    use prometheus::core::Collector;
    use prometheus::{Encoder, GaugeVec, Opts, TextEncoder};

    use super::*;

    const STATE: Family = Family { name: "tidegate_provider_state", labels: &["endpoint", "provider"], kind: Kind::Gauge };

    #[test]
    fn a_series_reads_like_one_of_the_registry() {
        let mut series = Series::of(&STATE);
        series.add(["e", "p"], 0.5);
        series.add(["f", "p"], 2.0);
        let theirs = GaugeVec::new(Opts::new(STATE.name, help(STATE.name)), &["provider", "endpoint"]).unwrap();
        let text = |families: &[MetricFamily]| {
            let mut text = Vec::new();
            TextEncoder::new().encode(families, &mut text).unwrap();
            String::from_utf8(text).unwrap()
        };
        let ours = text(&[series.shown().unwrap()]);
        for (endpoint, value) in [("e", 0.5), ("f", 2.0)] {
            theirs.reset();
            theirs.with_label_values(&["p", endpoint]).set(value);
            let line = text(&theirs.collect()).lines().last().unwrap().to_owned();
            assert!(ours.lines().any(|own| own == line), "{line} in {ours}");
        }
        assert!(Series::of(&STATE).shown().is_none());
    }
}
