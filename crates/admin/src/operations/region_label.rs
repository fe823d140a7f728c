//! Adds the process's region as a label to every series that it exports, so that queries can join by region without a relabeling rule.

use prometheus::proto::{LabelPair, MetricFamily};

/// Adds the region to every series that does not have a region label already.
pub(super) fn label(families: &mut [MetricFamily], region: &str) {
    for metric in families.iter_mut().flat_map(MetricFamily::mut_metric) {
        if metric.get_label().iter().any(|label| label.name() == REGION) {
            continue;
        }
        let mut own = LabelPair::default();
        own.set_name(REGION.to_owned());
        own.set_value(region.to_owned());
        let mut labels = metric.take_label();
        labels.push(own);
        metric.set_label(labels);
    }
}

const REGION: &str = "region";
