//! The histograms of how long requests take, by the client's API.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use prometheus::{Histogram, HistogramVec, Registry};
use tidegate_wire::Api;

use super::served::LONG;
use super::{dialect_of, histogram};

pub(crate) struct Latency {
    duration: HistogramVec,
    overhead: HistogramVec,
    /// For each of [`COMMON`], so that its requests look nothing up.
    common: [OnceLock<Series>; COMMON.len()],
    /// The responses in each bucket of their client's wait for content. Unlike the time to an attempt's first token, it has failovers and races.
    first_content: [AtomicU64; LONG.len() + 1],
}

/// The series of one API.
struct Series {
    /// Of whole responses, and of streams.
    duration: [Histogram; 2],
    overhead: Histogram,
}

impl Latency {
    pub(super) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let latency = Self {
            duration: histogram(registry, "tidegate_edge_request_duration_seconds", &["dialect", "stream"], LONG)?,
            overhead: histogram(registry, "tidegate_edge_overhead_seconds", &["dialect"], SHORT)?,
            common: Default::default(),
            first_content: Default::default(),
        };
        // An idle edge exports them too.
        latency.series(Api::Chat);
        Ok(latency)
    }

    pub(crate) fn observe(&self, api: Api, is_stream: bool, duration: Duration, overhead: Duration) {
        let series = match COMMON.iter().position(|common| *common == api) {
            Some(at) => self.common[at].get_or_init(|| self.series(api)),
            None => &self.series(api),
        };
        series.duration[usize::from(is_stream)].observe(duration.as_secs_f64());
        series.overhead.observe(overhead.as_secs_f64());
    }

    pub(crate) fn first_content(&self, waited: Duration) {
        let seconds = waited.as_secs_f64();
        self.first_content[LONG.partition_point(|bound| *bound < seconds)].fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn first_contents(&self) -> Vec<u64> {
        self.first_content.iter().map(|count| count.load(Ordering::Relaxed)).collect()
    }

    fn series(&self, api: Api) -> Series {
        let dialect = dialect_of(api);
        Series {
            duration: ["false", "true"].map(|stream| self.duration.with_label_values(&[dialect, stream])),
            overhead: self.overhead.with_label_values(&[dialect]),
        }
    }
}

const COMMON: [Api; 5] = [Api::Chat, Api::Responses, Api::Messages, Api::Gemini, Api::Embeddings];
/// Seconds: the gateway's own time, tens of microseconds when all is well.
const SHORT: &[f64] = &[0.000_025, 0.000_05, 0.000_1, 0.000_2, 0.000_4, 0.000_8, 0.001_6, 0.003_2, 0.006_4, 0.012_8, 0.05, 0.25];
