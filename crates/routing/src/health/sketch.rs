//! Percentiles in constant memory.
//!
//! Counts in buckets whose bounds grow by a fixed factor: 2^(1/4), so a percentile is off by at most 9 %. That is enough for timeouts, for
//! the client's percentile bounds and for what the public lists show.

use serde::{Deserialize, Serialize};

/// Percentiles of one measure.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Percentiles {
    /// Median.
    pub p50: f64,
    /// 75th percentile.
    pub p75: f64,
    /// 90th percentile.
    pub p90: f64,
    /// 99th percentile.
    pub p99: f64,
}

/// A histogram of positive values. 160 bytes.
#[derive(Clone, Debug)]
pub(crate) struct Sketch {
    counts: [u16; BUCKETS],
}

impl Default for Sketch {
    fn default() -> Sketch {
        Sketch { counts: [0; BUCKETS] }
    }
}

impl Sketch {
    /// Adds a value.
    pub(crate) fn record(&mut self, value: f64) {
        let bucket = &mut self.counts[bucket_of(value)];
        *bucket += 1;
        if *bucket == u16::MAX {
            self.halve();
        }
    }

    /// Halves every count: the shape stays, the past weighs less.
    pub(crate) fn halve(&mut self) {
        self.counts.iter_mut().for_each(|count| *count /= 2);
    }

    /// Number of values.
    pub(crate) fn len(&self) -> u32 {
        self.counts.iter().map(|count| u32::from(*count)).sum()
    }
}

/// The values below which these shares of all the sketches' values lie; `None` if they are empty.
pub(crate) fn quantiles<'a, const N: usize>(sketches: impl IntoIterator<Item = &'a Sketch>, shares: [f64; N]) -> Option<[f64; N]> {
    let mut counts = [0_u32; BUCKETS];
    for sketch in sketches {
        counts.iter_mut().zip(sketch.counts).for_each(|(sum, count)| *sum += u32::from(count));
    }
    let total: u32 = counts.iter().sum();
    let quantile = |share: f64| {
        let rank = (share * f64::from(total)).ceil().max(1.0) as u32;
        let mut seen = 0;
        middle_of(
            counts
                .iter()
                .take_while(|count| {
                    seen += **count;
                    seen < rank
                })
                .count(),
        )
    };
    (total > 0).then(|| shares.map(quantile))
}

pub(crate) fn percentiles<'a>(sketches: impl IntoIterator<Item = &'a Sketch>) -> Option<Percentiles> {
    quantiles(sketches, [0.5, 0.75, 0.9, 0.99]).map(|[p50, p75, p90, p99]| Percentiles { p50, p75, p90, p99 })
}

/// Reads the logarithm off the bits of the float, because every request records several values.
fn bucket_of(value: f64) -> usize {
    // A value that makes no sense lands in the first or the last bucket: `max` drops NaN.
    let bits = (value * (1.0 / LOWEST)).max(1.0).to_bits();
    let doublings = (bits >> 52) as usize - 1_023;
    let mantissa = bits << 12;
    let steps = STEPS.iter().filter(|step| mantissa >= step.to_bits() << 12).count();
    (doublings * (STEPS.len() + 1) + steps).min(BUCKETS - 1)
}

fn middle_of(bucket: usize) -> f64 {
    LOWEST * ((bucket as f64 + 0.5) / STEPS_PER_DOUBLING).exp2()
}

const BUCKETS: usize = 80;
/// The bounds between 1 and 2: 2^(1/4), 2^(2/4) and 2^(3/4).
const STEPS: [f64; 3] = [1.189_207_115_002_721, std::f64::consts::SQRT_2, 1.681_792_830_507_429];
const STEPS_PER_DOUBLING: f64 = STEPS.len() as f64 + 1.0;
/// Lower bound of the first bucket. With 80 buckets the last begins at about 8,800: seconds to a first token and tokens per
/// second both fit in between.
const LOWEST: f64 = 0.01;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn halving_keeps_the_shape_when_a_count_would_overflow() {
        let mut sketch = Sketch::default();
        for _ in 0..70_000 {
            sketch.record(1.0);
        }
        for _ in 0..70_000 {
            sketch.record(10.0);
        }
        let median = quantiles([&sketch], [0.25]).unwrap()[0];
        assert!((0.9..1.1).contains(&median), "{median}");
        assert!(sketch.len() > 30_000);
    }

    #[test]
    fn values_without_a_bucket_go_to_the_first_or_the_last() {
        assert_eq!([f64::NAN, -1.0, 0.0, 1e9, f64::INFINITY].map(bucket_of), [0, 0, 0, BUCKETS - 1, BUCKETS - 1]);
    }

    proptest! {
        #[test]
        fn a_quantile_is_within_a_tenth(values in prop::collection::vec(0.02_f64..5_000.0, 1..300), quantile in 0.01_f64..1.0) {
            let mut sketch = Sketch::default();
            values.iter().for_each(|value| sketch.record(*value));
            let mut sorted = values;
            sorted.sort_by(f64::total_cmp);
            let rank = ((quantile * sorted.len() as f64).ceil() as usize).max(1);
            let exact = sorted[rank - 1];
            let response = quantiles([&sketch], [quantile]).unwrap()[0];
            prop_assert!((response / exact - 1.0).abs() < 0.1, "{} for {}", response, exact);
        }
    }
}
