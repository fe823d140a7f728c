//! The list of every metric that a process of Tidegate exports, with its one help text.
//!
//! The code that counts names a metric and its labels, and takes the rest from [`opts`]. The manual is made of this list, and rules and
//! dashboards are checked against it. Tests compare it with the source code and with running processes.

#![warn(missing_docs)]

mod control;
mod edge;
mod limits;
mod process;
mod providers;

/// A family of series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Metric {
    /// As it is scraped.
    pub name: &'static str,
    /// What Prometheus calls its type.
    pub kind: Kind,
    /// Labels besides `region`, which every series has.
    pub labels: &'static [&'static str],
    /// What it says, and what that is good for.
    pub about: &'static str,
}

/// What the values of a metric are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Only grows, until the process starts anew.
    Counter,
    /// A value that goes up and down.
    Gauge,
    /// Counts of values by size, with their sum and their number.
    Histogram,
}

impl Kind {
    /// The word of the text format.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
        }
    }
}

/// Which processes export a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Edges.
    Edge,
    /// Control nodes.
    Control,
    /// Both.
    Both,
}

impl Role {
    /// Whether a process of the role `wanted`, which is one of the two, exports it.
    #[must_use]
    pub fn includes(self, wanted: Self) -> bool {
        self == Self::Both || self == wanted
    }
}

/// Metrics about one thing.
#[derive(Debug, Clone, Copy)]
pub struct Section {
    /// Heading in the manual.
    pub title: &'static str,
    /// Who exports them.
    pub role: Role,
    /// What the reader should know first.
    pub text: &'static str,
    /// The metrics.
    pub metrics: &'static [Metric],
}

/// Every metric, in the order of the manual.
pub const SECTIONS: &[Section] = &[
    providers::SHARED,
    providers::FORCED,
    edge::REQUESTS,
    edge::RESPONSES,
    edge::ROUTING,
    edge::CAPACITY,
    edge::CONNECTIONS,
    edge::FOLLOWING,
    limits::LIMITS,
    limits::LEDGER,
    limits::TEAMS,
    control::CONSENSUS,
    control::HEALTH,
    control::SHARES,
    control::USAGE,
    process::MESH,
    process::PROCESS,
];

/// Every metric.
pub fn all() -> impl Iterator<Item = &'static Metric> {
    SECTIONS.iter().flat_map(|section| section.metrics)
}

/// The metric that a series belongs to, whose name may end in `_bucket`, `_sum` or `_count`.
#[must_use]
pub fn find(series: &str) -> Option<&'static Metric> {
    let parts = ["_bucket", "_sum", "_count"].iter().filter_map(|suffix| series.strip_suffix(suffix));
    let histogram = || parts.into_iter().find_map(|name| all().find(|metric| metric.kind == Kind::Histogram && metric.name == name));
    all().find(|metric| metric.kind != Kind::Histogram && metric.name == series).or_else(histogram)
}

/// The options of a listed metric. Prometheus rejects those of any other, because its help text is empty.
#[must_use]
pub fn opts(name: &str) -> prometheus::Opts {
    prometheus::Opts::new(name, help(name))
}

/// The help text of a listed metric, without the targets of its links.
#[must_use]
pub fn help(name: &str) -> String {
    let mut rest = all().find(|metric| metric.name == name).map_or("", |metric| metric.about);
    let mut text = String::new();
    while let Some((before, link)) = rest.split_once("](") {
        text.push_str(&before.replace('[', ""));
        rest = link.split_once(')').map_or("", |(_, after)| after);
    }
    text + rest
}

const fn counter(name: &'static str, labels: &'static [&'static str], about: &'static str) -> Metric {
    Metric { name, kind: Kind::Counter, labels, about }
}

const fn gauge(name: &'static str, labels: &'static [&'static str], about: &'static str) -> Metric {
    Metric { name, kind: Kind::Gauge, labels, about }
}

const fn histogram(name: &'static str, labels: &'static [&'static str], about: &'static str) -> Metric {
    Metric { name, kind: Kind::Histogram, labels, about }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_help_text_has_no_links_and_an_unlisted_metric_is_rejected() {
        assert_eq!(help("tidegate_split_stopped"), "1 while a split is stopped because of a limit.");
        assert!(all().all(|metric| !help(metric.name).is_empty()));
        assert!(prometheus::IntGauge::with_opts(opts("tidegate_unlisted")).is_err());
    }
}
