//! Learns the limit of an account that has no pool.
//!
//! A vendor's bucket is empty at each 429, so what it accepted between two of them is its rate. The edge then sends a little less, and more and
//! more until the next one. Scattered 429s teach nothing: a rate is only learned while clearly more is asked for.

use std::time::Duration;

use crate::amounts::Amounts;

#[derive(Debug, Default)]
pub(crate) struct Throttle {
    /// The first 429 of the latest series.
    began: Option<Duration>,
    blocked_until: Duration,
    /// Seconds after a block in which the rate grows back to the learned one.
    ramp: f64,
    sent: Amounts,
    held_back: f64,
    rate: Option<Amounts>,
    /// Series of 429s in a row that came below the learned rate.
    early: u8,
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

    pub(crate) fn sent(&mut self, amounts: Amounts) {
        self.sent = self.sent + amounts;
    }

    pub(crate) fn held_back(&mut self) {
        self.held_back += 1.0;
    }

    pub(crate) fn rejected(&mut self, block: Duration, now: Duration) {
        let elapsed = self.began.filter(|_| !self.is_over(now)).map(|began| now.saturating_sub(began));
        if elapsed.is_some_and(|elapsed| elapsed < SERIES) {
            return;
        }
        // Which limit it was is not known. Requests and all tokens stand for any.
        let [requests, _, _, tokens] = self.sent.0.map(|sent| elapsed.map_or(0.0, |elapsed| sent.max(0.0) / elapsed.as_secs_f64()));
        let measured = Amounts([requests, 0.0, 0.0, tokens]);
        let is_overloaded = self.sent.requests() >= 1.0 && self.held_back >= LEAST_HELD_BACK.max(self.sent.requests() / 4.0);
        let paced = self.limit(now);
        self.early = paced.filter(|(_, multiple)| *multiple < 1.0).map_or(0, |_| self.early + 1);
        self.rate = match paced {
            // Sending less does not help.
            Some(_) if self.early >= MOST_EARLY => None,
            // Clients may have paused meanwhile.
            Some((rate, _)) => Some(measured.zip(rate * if self.early > 0 { 0.5 } else { START }, f64::max)),
            None => Some(measured).filter(|_| is_overloaded && elapsed.is_some()),
        };
        // A long block shows a fixed window, which must not be used up early.
        let ramp = (3.0 * block.as_secs_f64()).clamp(SHORTEST_RAMP, LONGEST_RAMP);
        self.ramp = if paced.is_some() { ramp.max(self.ramp * START) } else { ramp };
        self.began = Some(now);
        self.blocked_until = now + block;
        self.sent = Amounts::default();
        self.held_back = 0.0;
    }
}

/// The 429s of requests that were on their way together.
const SERIES: Duration = Duration::from_millis(500);
const MEMORY: Duration = Duration::from_secs(90);
const LEAST_HELD_BACK: f64 = 5.0;
const START: f64 = 0.9;
const MOST_EARLY: u8 = 3;
/// In seconds.
const SHORTEST_RAMP: f64 = 10.0;
const LONGEST_RAMP: f64 = 120.0;
/// The multiple is then 4.5.
const FORGOTTEN_AFTER_RAMPS: f64 = 6.0;
