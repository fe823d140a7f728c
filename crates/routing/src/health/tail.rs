//! Latency percentiles that are cheap to read, and the prompt size classes by which they are kept.

use super::sketch::{Sketch, quantiles};

/// The 10th, 50th and 95th percentile of a distribution. They are recomputed only now and then, and a decision only reads them.
#[derive(Debug, Default)]
pub(crate) struct Tail {
    sketch: Sketch,
    pub(super) samples: u32,
    pub(crate) p10: f64,
    pub(crate) p50: f64,
    pub(crate) p95: f64,
}

impl Tail {
    /// Whether there are enough samples for the percentiles.
    pub(super) fn is_known(&self) -> bool {
        self.samples >= TAIL_SAMPLES
    }

    /// About the largest sample.
    pub(super) fn longest(&self) -> f64 {
        quantiles([&self.sketch], [1.0]).unwrap_or_default()[0]
    }

    pub(super) fn record(&mut self, seconds: f64) {
        self.sketch.record(seconds);
        self.samples = self.samples.saturating_add(1);
        if self.samples.is_multiple_of(if self.samples < TAIL_MEMORY { TAIL_REFRESH } else { 8 * TAIL_REFRESH }) && self.is_known() {
            self.refresh();
        }
    }

    #[cold]
    fn refresh(&mut self) {
        [self.p10, self.p50, self.p95] = quantiles([&self.sketch], [0.1, 0.5, 0.95]).unwrap_or_default();
        if self.sketch.len() >= TAIL_MEMORY {
            self.sketch.halve();
        }
    }
}

/// Size class of a prompt by its tokens: up to 1 k, 8 k, 32 k, and above. Without classes, a provider that happens to get the long
/// prompts would look slow.
pub(crate) fn prompt_class(tokens: u32) -> usize {
    match tokens {
        0..=1_024 => 0,
        1_025..=8_192 => 1,
        8_193..=32_768 => 2,
        _ => 3,
    }
}

pub(crate) const CLASSES: usize = 4;
/// Usual time to first token of each class relative to the first class, used when a class has no data of its own: prefill time is a fixed part
/// plus a part that grows roughly linearly with the prompt.
pub(super) const CLASS_RATIO: [f64; CLASSES] = [1.0, 1.3, 2.2, 5.0];
/// Samples needed before the percentiles mean anything. A multiple of [`TAIL_REFRESH`].
const TAIL_SAMPLES: u32 = 16;
/// Number of samples after which the percentiles are recomputed, while there are few.
const TAIL_REFRESH: u32 = 8;
/// Number of samples after which old counts are halved, so that a change shows within a few hundred requests.
const TAIL_MEMORY: u32 = 512;
