//! Shrinks a pool when the vendor shows that others use the account too: by its headers before it rejects anything, and else by its 429s.

use std::time::Duration;

#[derive(Debug)]
pub(crate) struct Backoff {
    by_headers: f64,
    by_rejections: f64,
    /// The highest remaining share lately. Some vendors enforce a limit per minute by the second, and never show more than a sixtieth.
    peak: f64,
    /// What the latest headers call for, and for how many more seconds.
    target: Option<(f64, f64)>,
    /// Seconds until another 429 counts.
    pause: f64,
}

impl Default for Backoff {
    fn default() -> Self {
        Self { by_headers: 1.0, by_rejections: 1.0, peak: 0.0, target: None, pause: 0.0 }
    }
}

impl Backoff {
    /// The part of its lease that the edge uses.
    pub(crate) fn scale(&self) -> f64 {
        (self.by_headers * self.by_rejections).max(LEAST_SCALE)
    }

    pub(crate) fn advance(&mut self, seconds: f64) {
        self.target = self.target.map(|(target, left)| (target, left - seconds)).filter(|(_, left)| *left > 0.0);
        let target = self.target.map_or(1.0, |(target, _)| target);
        self.by_headers += (target - self.by_headers) * (seconds / SMOOTHING).min(1.0);
        self.by_rejections = (self.by_rejections + RECOVERY * seconds).min(1.0);
        self.peak *= (-seconds / PEAK_MEMORY).exp();
        self.pause -= seconds;
    }

    /// The rate is proportional to what remains, so it settles at what the other users leave.
    pub(crate) fn headers(&mut self, remaining: f64, reset: Option<Duration>) {
        let reset = reset.map(|reset| reset.as_secs_f64());
        // Slowing down does not help with a limit per day.
        if reset.is_some_and(|reset| reset > 2.0 * WINDOW) {
            return;
        }
        self.peak = self.peak.max(remaining);
        // A fixed window is nearly used up at its end, also without other users.
        let is_on_pace = reset.is_some_and(|reset| remaining >= 0.9 * reset / WINDOW);
        let target = if is_on_pace || self.peak == 0.0 { 1.0 } else { (remaining / self.peak / LOW).min(1.0) };
        self.target = Some((target, HEADERS_HOLD));
    }

    pub(crate) fn rejected(&mut self) {
        if self.pause <= 0.0 {
            self.by_rejections = (self.by_rejections * DECREASE).max(LEAST_SCALE);
            self.pause = 1.0;
        }
    }
}

/// In seconds, as are the next three.
const WINDOW: f64 = 60.0;
const SMOOTHING: f64 = 0.5;
const HEADERS_HOLD: f64 = 10.0;
const PEAK_MEMORY: f64 = 600.0;
/// The remaining share below which the pool shrinks.
const LOW: f64 = 0.3;
const DECREASE: f64 = 0.8;
/// Per second.
const RECOVERY: f64 = 0.01;
const LEAST_SCALE: f64 = 0.1;
