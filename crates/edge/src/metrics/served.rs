//! Metrics per model and provider.
//!
//! Every response adds to a dozen numbers of the pair that served it, of which there may be thousands. As metrics of their own, these numbers and
//! histograms would be scattered in memory: one response would touch seventeen cache lines; here a pair takes three. They become metrics of the
//! registry when metrics are gathered.

use std::collections::{BTreeMap, HashMap};
use std::ops::Deref;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use prometheus::core::{Collector, Desc};
use prometheus::proto::{self, MetricFamily, MetricType};
use tidegate_metrics::help;

/// Every pair that was ever configured.
#[derive(Clone)]
pub(super) struct Served(Arc<All>);

struct All {
    pairs: Mutex<BTreeMap<Key, Arc<Numbers>>>,
    descriptions: Vec<Desc>,
}

/// Provider and model.
type Key = (Arc<str>, Arc<str>);

/// There are tens of thousands of pairs, and one edge is asked for few of them: the others have no numbers. Their counters are shown
/// as zeros, so that Prometheus sees the first request, and their histograms not at all.
type Numbers = OnceLock<Arc<Pair>>;

/// The numbers of one pair, for an endpoint that adds to them.
pub(super) struct Handle {
    /// Shared by all endpoints that count for the pair.
    common: Arc<Numbers>,
    /// The same numbers once more, so that a request reaches them without a detour.
    own: Numbers,
}

impl Deref for Handle {
    type Target = Pair;

    fn deref(&self) -> &Pair {
        self.own.get_or_init(|| Arc::clone(self.common.get_or_init(Arc::default)))
    }
}

/// The numbers of one pair. What every whole response adds to comes first.
#[derive(Default)]
#[repr(C, align(64))]
pub(crate) struct Pair {
    prompt_tokens: AtomicU64,
    completion_tokens: AtomicU64,
    cost: AtomicU64,
    first_token: Distribution<{ LONG.len() }>,
    output_rate: Distribution<{ RATE.len() }>,
    cached_tokens: AtomicU64,
    reasoning_tokens: AtomicU64,
    inter_chunk: Distribution<{ CHUNK.len() }>,
}

/// A histogram: how many values lie above one bound and not above the next.
#[repr(C)]
struct Distribution<const BOUNDS: usize> {
    /// Bits of the sum of all values.
    sum: AtomicU64,
    counts: [AtomicU64; BOUNDS],
    above: AtomicU64,
}

impl Served {
    /// Without any pair yet.
    pub(super) fn new() -> prometheus::Result<Self> {
        let description = |family: &Family| {
            let labels = family.labels.iter().map(|label| (*label).to_owned()).collect();
            Desc::new(family.name.to_owned(), help(family.name), labels, HashMap::new())
        };
        let descriptions = FAMILIES.iter().map(description).collect::<prometheus::Result<_>>()?;
        Ok(Self(Arc::new(All { pairs: Mutex::default(), descriptions })))
    }

    /// The numbers of this pair.
    pub(super) fn pair(&self, provider: &Arc<str>, model: &Arc<str>) -> Handle {
        let common = Arc::clone(self.0.pairs.lock().entry((Arc::clone(provider), Arc::clone(model))).or_default());
        Handle { common, own: OnceLock::new() }
    }
}

impl Pair {
    /// Counts what a response used.
    pub(super) fn used(&self, usage: &tidegate_ledger::Usage, microdollars: u64, elapsed: Duration) {
        let add = |to: &AtomicU64, more: u64| {
            if more > 0 {
                to.fetch_add(more, Ordering::Relaxed);
            }
        };
        add(&self.prompt_tokens, usage.prompt_tokens);
        add(&self.completion_tokens, usage.completion_tokens);
        add(&self.cached_tokens, usage.cached_tokens);
        add(&self.reasoning_tokens, usage.reasoning_tokens);
        add(&self.cost, microdollars);
        if usage.completion_tokens > 0 && !elapsed.is_zero() {
            self.output_rate.observe(RATE, usage.completion_tokens as f64 / elapsed.as_secs_f64());
        }
    }

    /// The first token (or the whole response) came so long after the request was sent.
    pub(super) fn first_token(&self, after: Duration) {
        self.first_token.observe(LONG, after.as_secs_f64());
    }

    /// Time between two chunks of a stream.
    pub(super) fn inter_chunk(&self, gap: Duration) {
        self.inter_chunk.observe(CHUNK, gap.as_secs_f64());
    }
}

impl<const BOUNDS: usize> Default for Distribution<BOUNDS> {
    fn default() -> Self {
        Self { sum: AtomicU64::new(0), counts: std::array::from_fn(|_| AtomicU64::new(0)), above: AtomicU64::new(0) }
    }
}

impl<const BOUNDS: usize> Distribution<BOUNDS> {
    fn observe(&self, bounds: &[f64; BOUNDS], value: f64) {
        let count = bounds.iter().position(|bound| value <= *bound).map_or(&self.above, |at| &self.counts[at]);
        count.fetch_add(1, Ordering::Relaxed);
        // The count may be a moment newer than the sum, as with any two values that are read one after the other.
        let mut before = self.sum.load(Ordering::Relaxed);
        loop {
            let after = (f64::from_bits(before) + value).to_bits();
            match self.sum.compare_exchange_weak(before, after, Ordering::Relaxed, Ordering::Relaxed) {
                Ok(_) => return,
                Err(newer) => before = newer,
            }
        }
    }

    fn shown(&self, bounds: &[f64; BOUNDS]) -> proto::Histogram {
        let mut total = 0;
        let buckets = bounds.iter().zip(&self.counts).map(|(bound, count)| {
            total += count.load(Ordering::Relaxed);
            let mut bucket = proto::Bucket::default();
            bucket.set_upper_bound(*bound);
            bucket.set_cumulative_count(total);
            bucket
        });
        let mut histogram = proto::Histogram::default();
        histogram.set_bucket(buckets.collect());
        histogram.set_sample_count(total + self.above.load(Ordering::Relaxed));
        histogram.set_sample_sum(f64::from_bits(self.sum.load(Ordering::Relaxed)));
        histogram
    }
}

impl Collector for Served {
    fn desc(&self) -> Vec<&Desc> {
        self.0.descriptions.iter().collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let pairs = self.0.pairs.lock();
        let unused = Pair::default();
        let families = FAMILIES.iter().map(|family| {
            let mut shown = MetricFamily::default();
            shown.set_name(family.name.to_owned());
            shown.set_help(help(family.name));
            shown.set_field_type(family.what.kind());
            shown.set_metric(
                pairs
                    .iter()
                    .filter(|(_, numbers)| numbers.get().is_some() || family.what.kind() == MetricType::COUNTER)
                    .flat_map(|((provider, model), numbers)| family.what.shown(provider, model, numbers.get().map_or(&unused, |pair| pair)))
                    .collect(),
            );
            shown
        });
        // A family without a metric must not be returned.
        families.filter(|family| !family.get_metric().is_empty()).collect()
    }
}

/// A family of metrics over all pairs.
struct Family {
    name: &'static str,
    labels: &'static [&'static str],
    what: What,
}

enum What {
    FirstToken,
    InterChunk,
    OutputRate,
    Tokens,
    Cost,
}

impl What {
    fn kind(&self) -> MetricType {
        match self {
            Self::FirstToken | Self::InterChunk | Self::OutputRate => MetricType::HISTOGRAM,
            Self::Tokens | Self::Cost => MetricType::COUNTER,
        }
    }

    fn shown(&self, provider: &str, model: &str, pair: &Pair) -> Vec<proto::Metric> {
        let labelled = |kind: Option<&str>| {
            // By name, as the registry has them.
            let labels = [("kind", kind), ("model", Some(model)), ("provider", Some(provider))];
            let labels = labels.into_iter().filter_map(|(name, value)| {
                let mut label = proto::LabelPair::default();
                label.set_name(name.to_owned());
                label.set_value(value?.to_owned());
                Some(label)
            });
            proto::Metric::from_label(labels.collect())
        };
        let histogram = |shown| {
            let mut metric = labelled(None);
            metric.set_histogram(shown);
            metric
        };
        let counter = |kind, value: &AtomicU64| {
            let mut counter = proto::Counter::default();
            // Counts are far below 2^53.
            counter.set_value(value.load(Ordering::Relaxed) as f64);
            let mut metric = labelled(kind);
            metric.set_counter(counter);
            metric
        };
        match self {
            Self::FirstToken => vec![histogram(pair.first_token.shown(LONG))],
            Self::InterChunk => vec![histogram(pair.inter_chunk.shown(CHUNK))],
            Self::OutputRate => vec![histogram(pair.output_rate.shown(RATE))],
            Self::Cost => vec![counter(None, &pair.cost)],
            Self::Tokens => {
                let kinds = [
                    ("prompt", &pair.prompt_tokens),
                    ("completion", &pair.completion_tokens),
                    ("cached", &pair.cached_tokens),
                    ("reasoning", &pair.reasoning_tokens),
                ];
                kinds.into_iter().map(|(kind, value)| counter(Some(kind), value)).collect()
            }
        }
    }
}

const PAIR: &[&str] = &["provider", "model"];
const FAMILIES: &[Family] = &[
    Family { name: "tidegate_edge_first_token_seconds", labels: PAIR, what: What::FirstToken },
    Family { name: "tidegate_edge_inter_chunk_seconds", labels: PAIR, what: What::InterChunk },
    Family { name: "tidegate_edge_output_tokens_per_second", labels: PAIR, what: What::OutputRate },
    Family { name: "tidegate_edge_tokens_total", labels: &["provider", "model", "kind"], what: What::Tokens },
    Family { name: "tidegate_edge_cost_microdollars_total", labels: PAIR, what: What::Cost },
];

/// Seconds: responses take from a cached millisecond to ten minutes and more.
pub(super) const LONG: &[f64; 16] = &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0, 600.0];
/// Seconds between chunks of a stream.
const CHUNK: &[f64; 12] = &[0.000_5, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 1.0, 5.0, 30.0];
/// Tokens per second.
const RATE: &[f64; 11] = &[1.0, 5.0, 10.0, 20.0, 40.0, 80.0, 160.0, 320.0, 640.0, 1280.0, 2560.0];

#[cfg(test)]
mod tests {
    use prometheus::{Encoder, HistogramOpts, HistogramVec, Registry, TextEncoder};

    use super::*;

    fn text(registry: &Registry) -> String {
        let mut text = Vec::new();
        TextEncoder::new().encode(&registry.gather(), &mut text).unwrap();
        String::from_utf8(text).unwrap()
    }

    #[test]
    fn a_distribution_is_shown_as_a_histogram_of_the_registry_would_be() {
        let ours = Registry::new();
        let theirs = Registry::new();
        let served = Served::new().unwrap();
        ours.register(Box::new(served.clone())).unwrap();
        let options = |family: &Family, bounds: &[f64]| HistogramOpts::new(family.name, help(family.name)).buckets(bounds.to_vec());
        let first_token = HistogramVec::new(options(&FAMILIES[0], LONG), PAIR).unwrap();
        theirs.register(Box::new(first_token.clone())).unwrap();
        for (provider, model) in [("b", "x"), ("a", "y"), ("a", "x")] {
            let pair = served.pair(&provider.into(), &model.into());
            let other = first_token.with_label_values(&[provider, model]);
            for millis in [0, 5, 6, 250, 251, 3_000, 600_000, 600_001, 900_000] {
                pair.first_token(Duration::from_millis(millis));
                other.observe(Duration::from_millis(millis).as_secs_f64());
            }
        }
        let shown = text(&ours);
        let lines = |text: &str| text.lines().filter(|line| line.contains("first_token")).map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(lines(&shown), lines(&text(&theirs)));
        assert_eq!(lines(&shown).len(), 2 + 3 * (LONG.len() + 1 + 2));
    }

    #[test]
    fn a_pair_keeps_its_numbers_when_it_is_configured_again() {
        let registry = Registry::new();
        let served = Served::new().unwrap();
        registry.register(Box::new(served.clone())).unwrap();
        assert_eq!(text(&registry), "");
        served.pair(&"p".into(), &"m".into());
        let unused = text(&registry);
        assert!(
            unused.contains("tidegate_edge_cost_microdollars_total{model=\"m\",provider=\"p\"} 0") && !unused.contains("histogram"),
            "{unused}"
        );
        let usage = tidegate_ledger::Usage { prompt_tokens: 7, completion_tokens: 2, cached_tokens: 3, ..Default::default() };
        served.pair(&"p".into(), &"m".into()).used(&usage, 11, Duration::from_secs(1));
        served.pair(&"p".into(), &"m".into()).used(&usage, 11, Duration::ZERO);
        let shown = text(&registry);
        for line in [
            "tidegate_edge_tokens_total{kind=\"cached\",model=\"m\",provider=\"p\"} 6",
            "tidegate_edge_tokens_total{kind=\"completion\",model=\"m\",provider=\"p\"} 4",
            "tidegate_edge_tokens_total{kind=\"prompt\",model=\"m\",provider=\"p\"} 14",
            "tidegate_edge_tokens_total{kind=\"reasoning\",model=\"m\",provider=\"p\"} 0",
            "tidegate_edge_cost_microdollars_total{model=\"m\",provider=\"p\"} 22",
            "tidegate_edge_output_tokens_per_second_bucket{model=\"m\",provider=\"p\",le=\"1\"} 0",
            "tidegate_edge_output_tokens_per_second_bucket{model=\"m\",provider=\"p\",le=\"5\"} 1",
            "tidegate_edge_output_tokens_per_second_count{model=\"m\",provider=\"p\"} 1",
        ] {
            assert!(shown.contains(&format!("{line}\n")), "{line} in {shown}");
        }
    }
}
