//! The last responses of an endpoint: the newest twenty, or all of the last minute if these are fewer.

use std::collections::VecDeque;
use std::time::Duration;

use crate::Timestamp;

/// Successful responses, and failures by the endpoint's fault. Results that say nothing about the endpoint (a 429, a client's mistake) are
/// in neither.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResponseCounts {
    /// Worked.
    pub ok: u32,
    /// Failed.
    pub failed: u32,
}

impl ResponseCounts {
    /// Share of failures, 0 to 1; 0 without responses.
    #[must_use]
    pub fn failed_share(&self) -> f64 {
        let all = f64::from(self.ok) + f64::from(self.failed);
        if all > 0.0 { f64::from(self.failed) / all } else { 0.0 }
    }

    /// What was added since an earlier state of the same counts, which wrap around.
    #[must_use]
    pub fn since(&self, earlier: ResponseCounts) -> ResponseCounts {
        ResponseCounts { ok: self.ok.wrapping_sub(earlier.ok), failed: self.failed.wrapping_sub(earlier.failed) }
    }

    pub(crate) fn one(ok: bool) -> ResponseCounts {
        ResponseCounts { ok: u32::from(ok), failed: u32::from(!ok) }
    }

    pub(crate) fn add(&mut self, other: ResponseCounts) {
        self.ok = self.ok.saturating_add(other.ok);
        self.failed = self.failed.saturating_add(other.failed);
    }

    /// Share of successes, 0 to 1; `None` below `least` responses.
    pub(crate) fn ok_share(&self, least: u32) -> Option<f64> {
        (self.all() >= least.max(1)).then(|| f64::from(self.ok) / f64::from(self.all()))
    }

    pub(crate) fn all(&self) -> u32 {
        self.ok.saturating_add(self.failed)
    }
}

/// Responses by second. Seconds that are no longer needed are dropped.
#[derive(Clone, Debug, Default)]
pub struct RecentResponses {
    seconds: VecDeque<(u64, ResponseCounts)>,
    /// Failures since the last success, and the time of that success.
    failures_in_a_row: u32,
    worked: Timestamp,
}

impl RecentResponses {
    /// Adds the responses that came in since the last call.
    pub fn add(&mut self, responses: ResponseCounts, now: Timestamp) {
        if responses == ResponseCounts::default() {
            return;
        }
        // Responses that are added together have no order: if one of them succeeded, we assume that it was the last.
        if responses.ok > 0 {
            self.failures_in_a_row = 0;
            self.worked = now;
        } else {
            self.failures_in_a_row = self.failures_in_a_row.saturating_add(responses.failed);
        }
        let second = now.micros() / 1_000_000;
        match self.seconds.back_mut() {
            Some((newest, sum)) if *newest >= second => sum.add(responses),
            _ => self.seconds.push_back((second, responses)),
        }
        let mut newer: u32 = self.seconds.iter().skip(1).map(|(_, responses)| responses.all()).fold(0, u32::saturating_add);
        while newer >= ENOUGH {
            self.seconds.pop_front();
            newer -= self.seconds.front().map_or(newer, |(_, responses)| responses.all().min(newer));
        }
        while self.seconds.front().is_some_and(|(of, _)| of + MEMORY_SECONDS <= second) {
            self.seconds.pop_front();
        }
    }

    /// The last responses as of now.
    #[must_use]
    pub fn last(&self, now: Timestamp) -> ResponseCounts {
        let second = now.micros() / 1_000_000;
        let mut last = ResponseCounts::default();
        for (_, responses) in self.seconds.iter().rev().take_while(|(of, _)| of + MEMORY_SECONDS > second) {
            if last.all() >= ENOUGH {
                break;
            }
            last.add(*responses);
        }
        last
    }

    /// Failures since the last success, however long ago. 0 if that success was just now: among many requests, a few failures follow each other by
    /// chance.
    #[must_use]
    pub fn failures_in_a_row(&self, now: Timestamp) -> u32 {
        if now.since(self.worked) < CHANCE { 0 } else { self.failures_in_a_row }
    }

    /// Forgets all responses, because the endpoint has shown since then that it works.
    pub fn clear(&mut self) {
        *self = RecentResponses::default();
    }
}

/// If an endpoint has had no success for this long, its failures in a row are not chance.
const CHANCE: Duration = Duration::from_secs(1);
/// If there are this many newer responses, older ones say nothing about the present.
const ENOUGH: u32 = 20;
/// Older responses say nothing about the present. Longer than the wait between two attempts at an endpoint that is down.
const MEMORY_SECONDS: u64 = 60;
