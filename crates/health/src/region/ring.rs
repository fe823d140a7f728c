//! Ring buffers of recent results: counts and distributions per second.

use std::collections::VecDeque;

use tidegate_routing::{Histogram, Timestamp};

/// What one edge counted at one endpoint.
///
/// Half the size of what sums of millions would need: there is one for each bucket, reporter and endpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Counts {
    pub(super) samples: f32,
    /// A soft failure counts half.
    pub(super) failed: f32,
    pub(super) rate_limited: f32,
}

impl Counts {
    pub(super) fn add(&mut self, other: &Counts) {
        self.samples += other.samples;
        self.failed += other.failed;
        self.rate_limited += other.rate_limited;
    }
}

/// Counts of ten seconds. Only times with traffic take memory.
#[derive(Clone, Debug, Default)]
pub(super) struct CountRing(VecDeque<(u64, Counts)>);

impl CountRing {
    pub(super) fn add(&mut self, counts: &Counts, now: Timestamp) {
        match self.0.back_mut() {
            Some((newest, sum)) if *newest == second_of(now) => sum.add(counts),
            _ => self.0.push_back((second_of(now), *counts)),
        }
    }

    /// Drops older counts. `None` when nothing is left.
    pub(super) fn sum(&mut self, now: Timestamp) -> Option<Counts> {
        self.0.retain(|(second, _)| second + COUNTED_SECONDS > second_of(now));
        let mut sum = Counts::default();
        self.0.iter().for_each(|(_, counts)| sum.add(counts));
        (!self.0.is_empty()).then_some(sum)
    }
}

/// Distributions: a ring of 30 s for the digest, one of 30 min for the lists.
#[derive(Clone, Debug, Default)]
pub(super) struct SketchRing {
    seconds: VecDeque<(u64, Sketches)>,
    slots: VecDeque<(u64, Sketches)>,
    /// The last result of [`SketchRing::recent`], and the second that it is of.
    recent: Option<(u64, Recent)>,
}

/// What a digest says of the last 30 seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Recent {
    pub(super) first_token_p50: Option<f64>,
    pub(super) first_token_p95: Option<f64>,
    pub(super) speed_p50: Option<f64>,
}

/// Milliseconds to the first token, and output tokens per second.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Sketches {
    pub(super) first_token: Histogram,
    pub(super) speed: Histogram,
}

impl Sketches {
    fn merge(&mut self, other: &Sketches) {
        self.first_token.merge(&other.first_token);
        self.speed.merge(&other.speed);
    }
}

impl SketchRing {
    pub(super) fn add(&mut self, sketches: &Sketches, now: Timestamp) {
        let second = second_of(now);
        put(&mut self.seconds, second, sketches);
        put(&mut self.slots, second / SLOT_SECONDS, sketches);
        self.expire(now);
    }

    pub(super) fn expire(&mut self, now: Timestamp) {
        let second = second_of(now);
        while self.seconds.front().is_some_and(|(of, _)| of + RING_SECONDS <= second) {
            self.seconds.pop_front();
        }
        while self.slots.front().is_some_and(|(of, _)| of + SLOTS <= second / SLOT_SECONDS) {
            self.slots.pop_front();
        }
    }

    /// The last 30 seconds, added up once a second: digests are made four times as often, and thirty merges per endpoint are most of the cost of a
    /// digest.
    pub(super) fn recent(&mut self, now: Timestamp) -> Recent {
        let second = second_of(now);
        if let Some((_, known)) = self.recent.filter(|(of, _)| *of == second) {
            return known;
        }
        self.expire(now);
        let all = sum(&self.seconds);
        let recent = Recent {
            first_token_p50: all.first_token.quantile(0.5),
            first_token_p95: all.first_token.quantile(0.95),
            speed_p50: all.speed.quantile(0.5),
        };
        self.recent = Some((second, recent));
        recent
    }

    /// The last 25 to 30 minutes.
    pub(super) fn half_hour(&self) -> Sketches {
        sum(&self.slots)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }
}

fn put(ring: &mut VecDeque<(u64, Sketches)>, of: u64, sketches: &Sketches) {
    match ring.back_mut() {
        Some((newest, sum)) if *newest == of => sum.merge(sketches),
        _ => ring.push_back((of, sketches.clone())),
    }
}

fn sum(ring: &VecDeque<(u64, Sketches)>) -> Sketches {
    let mut all = Sketches::default();
    ring.iter().for_each(|(_, sketches)| all.merge(sketches));
    all
}

fn second_of(now: Timestamp) -> u64 {
    now.micros() / 1_000_000
}

const COUNTED_SECONDS: u64 = 10;
/// What the digest's percentiles look at.
const RING_SECONDS: u64 = 30;
const SLOT_SECONDS: u64 = 300;
const SLOTS: u64 = 6;

#[cfg(test)]
mod tests {
    use super::*;

    fn second(second: u64) -> Timestamp {
        Timestamp(second * 1_000_000)
    }

    #[test]
    fn counts_last_for_ten_seconds() {
        let mut ring = CountRing::default();
        for (at, samples) in [(90, 1.0), (99, 10.0), (99, 100.0)] {
            ring.add(&Counts { samples, ..Counts::default() }, second(at));
        }
        assert_eq!([99, 100, 109].map(|at| ring.sum(second(at)).map(|counts| counts.samples)), [Some(111.0), Some(110.0), None]);
    }

    #[test]
    fn recent_follows_within_a_second_and_forgets_after_thirty() {
        let mut ring = SketchRing::default();
        let of = |value| {
            let mut sketches = Sketches::default();
            sketches.first_token.record(value);
            sketches
        };
        let median = |ring: &mut SketchRing, at| ring.recent(second(at)).first_token_p50.map(|value| (value / 100.0).round());
        assert_eq!(median(&mut ring, 10), None);
        ring.add(&of(500.0), second(10));
        assert_eq!(median(&mut ring, 10), None, "asked in this second already");
        assert_eq!(median(&mut ring, 11), Some(5.0));
        ring.add(&of(5_000.0), second(20));
        ring.add(&of(5_000.0), second(21));
        assert!(median(&mut ring, 22).is_some_and(|value| value > 40.0));
        assert_eq!(median(&mut ring, 51), None);
    }
}
