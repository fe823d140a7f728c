//! Counts recent failures.

/// Counts of the last 30 to 60 seconds, in two buckets, so that old counts are dropped without a timer.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Tally {
    began_ms: u64,
    now: (u64, u64),
    before: (u64, u64),
}

impl Tally {
    fn at(mut self, now_ms: u64) -> Self {
        let age = now_ms.saturating_sub(self.began_ms);
        if age >= TALLY_MS {
            self.before = if age < 2 * TALLY_MS { self.now } else { (0, 0) };
            self.now = (0, 0);
            self.began_ms = now_ms;
        }
        self
    }

    pub(super) fn count(&mut self, all: u64, failed: u64, now_ms: u64) {
        *self = self.at(now_ms);
        self.now.0 = self.now.0.saturating_add(all);
        self.now.1 = self.now.1.saturating_add(failed);
    }

    /// All, and those that failed.
    pub(super) fn sum(self, now_ms: u64) -> (u64, u64) {
        let Tally { now, before, .. } = self.at(now_ms);
        (now.0.saturating_add(before.0), now.1.saturating_add(before.1))
    }
}

/// Length of a bucket of time: a stage of a rollout, so that what is counted is mostly of the stage.
const TALLY_MS: u64 = 30_000;
