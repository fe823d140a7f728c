//! Learns the limit of an account that has no pool, to keep one user's flood from crowding out the others.
//!
//! A vendor's bucket is empty at each 429, so what it accepted between two of them is its rate. The edge then sends a little less, and more and
//! more until the next one. A rate is learned only if the vendor rejects a third of the requests, and is dropped if sending less does not help.

use std::time::Duration;

use crate::amounts::Amounts;

#[derive(Debug, Default)]
pub(crate) struct Throttle {
    /// The 429 from which `sent` and `rejections` count.
    began: Option<Duration>,
    /// Without what was rejected.
    sent: Amounts,
    rejections: f64,
    /// The number of the sample that they count for.
    sample: u64,
    /// The one before. Requests that were on their way at its end may still be rejected, so `doubt` and `odds` take it in only with the next.
    previous: Sample,
    blocked_until: Duration,
    /// Seconds after a block in which the rate grows back to the learned one.
    ramp: f64,
    rate: Option<Amounts>,
    /// Rises with each series of 429s at the learned rate, and falls with each accepted request.
    doubt: f64,
    /// Accepted requests per 429 before the rate was learned. Below a real limit, there are more than twice as many.
    odds: f64,
    /// The 429s do not depend on the load, so nothing is learned until then.
    disproved_until: Duration,
}

/// The requests between two series of 429s.
#[derive(Debug, Default, Clone, Copy)]
struct Sample {
    accepted: f64,
    rejections: f64,
    was_paced: bool,
}

impl Throttle {
    /// The learned limit per second, and the multiple of it that is sent now.
    pub(crate) fn limit(&self, now: Duration) -> Option<(Amounts, f64)> {
        let ramps = now.saturating_sub(self.blocked_until).as_secs_f64() / self.ramp;
        self.rate.filter(|_| ramps < FORGOTTEN_AFTER_RAMPS).map(|rate| (rate, START + (1.0 - START) * ramps * ramps))
    }

    /// Whether the last 429 is too long ago to matter.
    pub(crate) fn is_over(&self, now: Duration) -> bool {
        self.limit(now).is_none() && (self.began.is_none() || now > self.blocked_until + MEMORY)
    }

    /// Whether sending less has lately not helped.
    pub(crate) fn is_disproved(&self, now: Duration) -> bool {
        now < self.disproved_until
    }

    /// What is left of the pause after the last 429.
    pub(crate) fn pause(&self, now: Duration) -> Duration {
        self.blocked_until.saturating_sub(now)
    }

    /// The sample in which a request counts that is sent now.
    pub(crate) fn sample(&self) -> u64 {
        self.sample
    }

    pub(crate) fn sent(&mut self, amounts: Amounts) {
        self.sent = self.sent + amounts;
    }

    /// The vendor has not accepted a request that counts in `sample`. In a later one, that would look as if sending less had not helped.
    pub(crate) fn take_back(&mut self, amounts: Amounts, sample: u64) {
        if sample == self.sample {
            self.sent = self.sent - amounts;
        } else if sample + 1 == self.sample {
            self.previous.accepted -= amounts.requests();
        }
    }

    /// `is_flooded` says whether one user asks for far more than another.
    pub(crate) fn rejected(&mut self, block: Duration, is_flooded: bool, now: Duration) {
        let elapsed = self.began.filter(|_| !self.is_over(now)).map(|began| now.saturating_sub(began));
        let paced = self.limit(now);
        let accepted = self.sent.requests();
        self.rate = paced.map(|(rate, _)| rate);
        self.blocked_until = now + block;
        self.rejections += 1.0;
        let has_sample = paced.is_some() || (self.rejections >= LEAST_REJECTIONS && accepted >= LEAST_ACCEPTED);
        if elapsed.is_some_and(|elapsed| elapsed < SERIES || !has_sample) {
            return;
        }
        // Which limit it was is not known. Requests and all tokens stand for any.
        let [requests, _, _, tokens] = self.sent.0.map(|sent| elapsed.map_or(0.0, |elapsed| sent.max(0.0) / elapsed.as_secs_f64()));
        let measured = Amounts([requests, 0.0, 0.0, tokens]);
        self.doubt = self.doubt_after(self.previous);
        if !self.previous.was_paced {
            self.odds = self.previous.accepted.max(0.0) / self.previous.rejections.max(1.0);
        }
        self.previous = Sample { accepted, rejections: self.rejections, was_paced: paced.is_some() };
        if self.doubt_after(self.previous) >= MOST_DOUBT {
            self.disproved_until = now + DISPROVED_FOR;
        }
        self.rate = match paced {
            _ if !is_flooded || now < self.disproved_until => None,
            // Clients may have paused meanwhile.
            Some((rate, _)) => Some(measured.zip(rate * START, f64::max)),
            None => (2.0 * self.rejections >= accepted && elapsed.is_some()).then_some(measured),
        };
        // A long block shows a fixed window, which must not be used up early.
        let ramp = (3.0 * block.as_secs_f64()).clamp(SHORTEST_RAMP, LONGEST_RAMP);
        self.ramp = if paced.is_some() { ramp.max(self.ramp * START) } else { ramp };
        self.began = Some(now);
        self.sent = Amounts::default();
        self.rejections = 0.0;
        self.sample += 1;
    }

    fn doubt_after(&self, sample: Sample) -> f64 {
        if sample.was_paced { (self.doubt + 1.0 - sample.accepted / (2.0 * self.odds + 0.5)).max(0.0) } else { 0.0 }
    }
}

/// The 429s of requests that were on their way together.
const SERIES: Duration = Duration::from_millis(500);
const MEMORY: Duration = Duration::from_secs(90);
const LEAST_REJECTIONS: f64 = 40.0;
const LEAST_ACCEPTED: f64 = 3.0;
const MOST_DOUBT: f64 = 5.0;
const DISPROVED_FOR: Duration = Duration::from_secs(600);
const START: f64 = 0.9;
/// In seconds.
const SHORTEST_RAMP: f64 = 10.0;
const LONGEST_RAMP: f64 = 120.0;
/// The multiple is then 4.5.
const FORGOTTEN_AFTER_RAMPS: f64 = 6.0;
