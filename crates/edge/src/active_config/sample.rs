//! Samples the responses of an endpoint for closer inspection.

use std::sync::atomic::{AtomicU64, Ordering};

use tidegate_routing::Timestamp;

/// A rate limit for the sampled responses of one endpoint: now and then one, after a pause several. Holds the time until which places are taken, in
/// microseconds; a place takes one [`INTERVAL`], as in the generic cell rate algorithm.
#[derive(Default)]
pub(crate) struct Sample(AtomicU64);

impl Sample {
    /// Takes a response into the sample, if there is room.
    pub(crate) fn takes(&self, now: Timestamp) -> bool {
        let now = now.micros();
        let next = |until: u64| {
            let until = until.max(now) + INTERVAL;
            (until <= now + INTERVAL * BURST).then_some(until)
        };
        self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next).is_ok()
    }
}

/// Microseconds: two responses a second. The rate of bad calls needs a few hundred in two hours, and what is sampled holds a copy of its tools.
const INTERVAL: u64 = 500_000;
/// Burst size in responses, so that an endpoint with little traffic has all of them judged.
const BURST: u64 = 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_is_taken_and_then_two_a_second() {
        let sample = Sample::default();
        let taken = |second: u64| (0..50).filter(|_| sample.takes(Timestamp(second * 1_000_000))).count() as u64;
        assert_eq!([taken(5), taken(5), taken(6), taken(9), taken(900)], [BURST, 0, 2, 6, BURST]);
    }
}
