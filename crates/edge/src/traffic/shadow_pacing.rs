//! Keeps the copies of shadow traffic away from a vendor's rate limit, which is the clients'.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_routing::{RateHint, Timestamp};

/// By the slug of each provider that has lately been near a limit. That may be one for all of its models.
#[derive(Default)]
pub(crate) struct CopyPace(Mutex<HashMap<String, Pace>>);

#[derive(Default)]
struct Pace {
    /// No copy goes out before.
    next: Timestamp,
    /// Between two copies.
    interval: Duration,
    /// The last 429.
    throttled: Option<Timestamp>,
}

impl CopyPace {
    /// The provider has responded with 429, to anybody. Copies pause, and then go on at half their earlier pace.
    pub(crate) fn throttled(&self, provider: &str, now: Timestamp) {
        let mut all = self.0.lock();
        let pace = all.entry(provider.to_owned()).or_default();
        if pace.throttled.replace(now).is_none_or(|last| now.since(last) >= PAUSE) {
            pace.interval = (pace.interval * 2).clamp(FIRST_INTERVAL, PAUSE);
        }
        pace.next = now + PAUSE;
    }

    /// Takes the rate limit headers of a copy's response.
    pub(crate) fn headers(&self, provider: &str, rate: RateHint, now: Timestamp) {
        if rate.remaining_ratio < LEFT_TO_CLIENTS {
            let mut all = self.0.lock();
            let pace = all.entry(provider.to_owned()).or_default();
            pace.next = pace.next.max(now + rate.reset.unwrap_or(PAUSE).min(PAUSE));
        }
    }

    /// Whether a copy may go to the provider now.
    pub(crate) fn admits(&self, provider: &str, now: Timestamp) -> bool {
        let mut all = self.0.lock();
        let Some(pace) = all.get_mut(provider) else { return true };
        if now < pace.next {
            return false;
        }
        pace.next = now + pace.interval;
        if pace.throttled.is_none_or(|last| now.since(last) >= REMEMBERED) {
            all.remove(provider);
        }
        true
    }
}

const PAUSE: Duration = Duration::from_secs(60);
const FIRST_INTERVAL: Duration = Duration::from_secs(1);
const REMEMBERED: Duration = Duration::from_secs(3_600);
/// Of a rate limit.
const LEFT_TO_CLIENTS: f32 = 0.5;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_pause_after_a_429_and_go_on_more_slowly_each_time() {
        let pace = CopyPace::default();
        let at = |seconds: u64| Timestamp(seconds * 1_000_000);
        let admitted = |from: u64| (0..1_000).filter(|step| pace.admits("p", at(from) + Duration::from_millis(step * 10))).count();
        assert_eq!(admitted(0), 1_000);
        (10..13).for_each(|second| pace.throttled("p", at(second)));
        assert_eq!([admitted(60), admitted(100)], [0, 10]);
        pace.throttled("p", at(200));
        assert_eq!([admitted(300), admitted(4_000)], [5, 1_000]);
        pace.headers("p", RateHint { remaining_ratio: 0.4, reset: Some(Duration::from_secs(5)) }, at(5_000));
        assert_eq!(admitted(5_000), 500);
    }
}
