//! When a silent stream is given up.
//!
//! A model that writes a large argument of a tool may be silent for minutes, and so may a provider that has died behind a load balancer. What
//! tells them apart is whether other streams of the same endpoint are silent too: each is a witness, and a few witnesses are believed later than
//! many. Without a witness nothing is known, and the stream lives until its connection closes or its time is up.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use tidegate_routing::Timestamp;

/// What is known of an endpoint's streams on this edge.
#[derive(Debug, Default)]
pub(crate) struct Pulse {
    open: AtomicU32,
    /// When any of them said anything, microseconds; up to [`ROUGHLY`] late, so that the cores do not contend for it.
    heard: AtomicU64,
    /// A stream was given up, and no other has said anything since: the first stream that is given up must not leave the last one without a witness.
    lost: AtomicBool,
}

impl Pulse {
    /// A stream began.
    pub(crate) fn begin(&self, now: Timestamp) {
        self.open.fetch_add(1, Ordering::Relaxed);
        self.note_data(now);
    }

    /// A stream ended.
    pub(crate) fn end(&self) {
        self.open.fetch_sub(1, Ordering::Relaxed);
    }

    /// A stream said something.
    pub(crate) fn note_data(&self, now: Timestamp) {
        let before = self.heard.load(Ordering::Relaxed);
        if now.micros() > before + ROUGHLY.as_micros() as u64 {
            self.heard.store(now.micros(), Ordering::Relaxed);
            self.lost.store(false, Ordering::Relaxed);
        }
    }

    /// Whether a stream that has been silent since `last` is to be given up. `idle` is the longest silence that raises no question.
    pub(crate) fn gives_up(&self, last: Timestamp, idle: Duration, now: Timestamp) -> bool {
        if now - last < idle {
            return false;
        }
        let heard = Timestamp(self.heard.load(Ordering::Relaxed)).max(last);
        let witnesses = self.open.load(Ordering::Relaxed).saturating_sub(1);
        let lost = self.lost.load(Ordering::Relaxed) || is_lost(now - heard, witnesses, idle);
        if lost {
            self.lost.store(true, Ordering::Relaxed);
        }
        lost
    }
}

/// Whether an endpoint of which nothing has been heard for `silence` is lost, given how many other streams wait for it.
fn is_lost(silence: Duration, witnesses: u32, idle: Duration) -> bool {
    witnesses > 0 && silence >= idle + idle * DOUBT / witnesses
}

/// A single witness is believed after five times the usual silence, ten after less than one and a half.
const DOUBT: u32 = 4;
/// Far below any silence that matters.
const ROUGHLY: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use super::*;

    const IDLE: Duration = Duration::from_secs(60);

    /// Streams of one endpoint, second by second: each writes, and now and then falls silent for as long as was seen of Claude (78 to 330 s).
    /// From `DEATH` on nothing comes. Gives how many were given up before it, and how long the last one waited after it.
    fn simulate(streams: usize, seed: u64) -> (usize, u64) {
        let mut rng = fastrand::Rng::with_seed(seed);
        let (pulse, second) = (Pulse::default(), |at: u64| Timestamp(at * 1_000_000));
        let mut open: Vec<(u64, u64)> = vec![(1, 0); streams];
        open.iter().for_each(|(last, _)| pulse.begin(second(*last)));
        let mut wrongly = 0;
        for now in 2.. {
            open.retain_mut(|(last, silent_until)| {
                if now < DEATH && *silent_until <= now {
                    *last = now;
                    pulse.note_data(second(now));
                    if rng.u32(..300) == 0 {
                        *silent_until = now + rng.u64(78..=330);
                    }
                    return true;
                }
                if !pulse.gives_up(second(*last), IDLE, second(now)) {
                    return true;
                }
                pulse.end();
                if now < DEATH {
                    // Its caller comes again.
                    wrongly += 1;
                    (*last, *silent_until) = (now, 0);
                    pulse.begin(second(now));
                }
                now < DEATH
            });
            if open.is_empty() {
                return (wrongly, now - DEATH);
            }
        }
        unreachable!("the loop ends when all streams have")
    }

    /// An hour.
    const DEATH: u64 = 3_600;

    #[test]
    fn healthy_streams_live_and_a_dead_endpoint_is_noticed() {
        for (streams, latest) in [(2, 300), (5, 120), (20, 75)] {
            let runs: Vec<_> = (0..20).map(|seed| simulate(streams, seed)).collect();
            let wrongly: usize = runs.iter().map(|(wrongly, _)| wrongly).sum();
            assert!(wrongly <= 3, "{wrongly} of {streams} streams were given up in twenty hours");
            assert!(runs.iter().all(|(_, waited)| *waited <= latest), "{streams} streams: {runs:?}");
        }
    }

    #[test]
    fn without_a_witness_nothing_is_known() {
        assert!(!is_lost(Duration::from_secs(3_600), 0, IDLE));
        assert!(!is_lost(Duration::from_secs(299), 1, IDLE) && is_lost(Duration::from_secs(300), 1, IDLE));
        assert!(!is_lost(Duration::from_secs(59), 1_000, IDLE));
    }
}
