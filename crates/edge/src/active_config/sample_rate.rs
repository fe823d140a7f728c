//! Rate limits for the responses that are inspected.

use std::sync::atomic::{AtomicU64, Ordering};

use tidegate_routing::Timestamp;

/// Now and then one, after a pause several. Holds the time until which places are taken, in microseconds, as in the generic cell rate algorithm.
#[derive(Default)]
pub(crate) struct Sample(AtomicU64);

#[derive(Clone, Copy)]
pub(crate) struct Rate {
    /// Microseconds.
    pub(crate) interval: u64,
    pub(crate) burst: u64,
}

impl Rate {
    /// For the tool calls at one endpoint.
    pub(crate) const TOOL_CALLS: Self = Self { interval: 500_000, burst: 20 };

    fn next(self, until: u64, now: Timestamp) -> Option<u64> {
        Some(until.max(now.micros()) + self.interval).filter(|until| *until <= now.micros() + self.interval * self.burst)
    }
}

impl Sample {
    #[inline]
    pub(crate) fn has_room(&self, rate: Rate, now: Timestamp) -> bool {
        rate.next(self.0.load(Ordering::Relaxed), now).is_some()
    }

    /// Takes a response into the sample, if there is room.
    pub(crate) fn takes(&self, rate: Rate, now: Timestamp) -> bool {
        self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, |until| rate.next(until, now)).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_is_taken_and_then_two_a_second() {
        let sample = Sample::default();
        let taken = |second: u64| (0..50).filter(|_| sample.takes(Rate::TOOL_CALLS, Timestamp(second * 1_000_000))).count() as u64;
        assert_eq!([taken(5), taken(5), taken(6), taken(9), taken(900)], [Rate::TOOL_CALLS.burst, 0, 2, 6, Rate::TOOL_CALLS.burst]);
    }
}
