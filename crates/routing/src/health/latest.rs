//! A window of a metric's latest samples, for sorts and preferences that must follow a change within seconds.
//!
//! The window ends at the newest sample, not at the present: an endpoint that has lost its traffic keeps its last figures, and one new sample
//! replaces them.

use std::time::Duration;

use smallvec::SmallVec;

use super::Percentiles;
use crate::Timestamp;

#[derive(Debug)]
pub(super) struct Latest {
    /// Value and second of each sample. The oldest is overwritten.
    samples: [(f32, u32); SAMPLES],
    recorded: usize,
    newest: Timestamp,
}

impl Default for Latest {
    fn default() -> Latest {
        Latest { samples: [(0.0, 0); SAMPLES], recorded: 0, newest: Timestamp(0) }
    }
}

impl Latest {
    pub(super) fn record(&mut self, value: f64, now: Timestamp) {
        self.samples[self.recorded % SAMPLES] = (value as f32, second(now));
        self.recorded += 1;
        self.newest = now;
    }

    /// When the newest sample was taken.
    pub(super) fn newest(&self) -> Option<Timestamp> {
        (self.recorded > 0).then_some(self.newest)
    }

    pub(super) fn percentiles(&self, now: Timestamp) -> Option<Percentiles> {
        let newest = second(self.newest().filter(|newest| now.since(*newest) < FORGOTTEN)?);
        let known = self.samples[..self.recorded.min(SAMPLES)].iter();
        let mut values: SmallVec<f32, SAMPLES> =
            known.filter(|(_, at)| newest.saturating_sub(*at) < WINDOW_SECONDS).map(|(value, _)| *value).collect();
        values.sort_unstable_by(f32::total_cmp);
        let at = |percent: usize| f64::from(values[(values.len() * percent).div_ceil(100) - 1]);
        Some(Percentiles { p50: at(50), p75: at(75), p90: at(90), p99: at(99) })
    }
}

fn second(time: Timestamp) -> u32 {
    (time.micros() / 1_000_000) as u32
}

const SAMPLES: usize = 64;
const WINDOW_SECONDS: u32 = 15;
const FORGOTTEN: Duration = Duration::from_secs(300);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_figures_stay_until_a_new_sample_replaces_them() {
        let at = |second: u64| Timestamp(second * 1_000_000);
        let mut latest = Latest::default();
        assert_eq!(latest.percentiles(at(0)), None);
        (1..=100).for_each(|value| latest.record(f64::from(value), at(0)));
        assert_eq!(latest.percentiles(at(200)), Some(Percentiles { p50: 68.0, p75: 84.0, p90: 94.0, p99: 100.0 }));
        latest.record(1.0, at(200));
        assert_eq!(latest.percentiles(at(200)).map(|all| all.p99), Some(1.0));
        assert_eq!(latest.percentiles(at(500)), None);
    }
}
