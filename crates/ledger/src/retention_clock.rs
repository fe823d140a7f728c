//! The clock for deleting old usage, which is protected against jumps of the wall clock.
//!
//! Deleting cannot be undone, and a wall clock can be wrong for a while. So this time follows the wall clock only as fast as the monotonic clock
//! runs, and accepts a jump forward once it has lasted for a day.

/// Follows the wall clock, except for its jumps forward. All times are milliseconds.
#[derive(Debug, Clone, Copy)]
pub struct RetentionClock {
    /// The accepted Unix time, and the monotonic time when it was accepted.
    accepted: (u64, u64),
    /// The monotonic time since which the wall clock is ahead.
    ahead_since: Option<u64>,
}

impl RetentionClock {
    /// Begins at a Unix time that is safe to delete by. Take it from stored data where possible, because a process can start with a wrong clock.
    pub fn new(unix_ms: u64, monotonic_ms: u64) -> Self {
        Self { accepted: (unix_ms, monotonic_ms), ahead_since: None }
    }

    /// The Unix time to delete by, which is never after `unix_ms`.
    pub fn now(&mut self, unix_ms: u64, monotonic_ms: u64) -> u64 {
        let expected = self.accepted.0.saturating_add(monotonic_ms.saturating_sub(self.accepted.1));
        if unix_ms > expected.saturating_add(TOLERANCE_MS)
            && monotonic_ms.saturating_sub(*self.ahead_since.get_or_insert(monotonic_ms)) < ACCEPTED_AFTER_MS
        {
            return expected;
        }
        *self = Self::new(unix_ms, monotonic_ms);
        unix_ms
    }
}

/// Stored data tells the time to the hour only, and a restart takes some more.
const TOLERANCE_MS: u64 = 2 * 3_600_000;
/// Long enough for time synchronization or an operator to correct a clock.
const ACCEPTED_AFTER_MS: u64 = 24 * 3_600_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jump_forward_counts_only_after_it_has_lasted_for_a_day() {
        let mut clock = RetentionClock::new(1_000 * 3_600_000, 0);
        // In hours: the monotonic clock, the wall clock, and the result.
        let steps = [
            (1, 1_001, 1_001),
            (2, 9_002, 1_002),
            (25, 9_025, 1_025),
            (26, 1_026, 1_026),
            (27, 9_027, 1_027),
            (51, 9_051, 9_051),
            (52, 7, 7),
        ];
        for (monotonic, wall, expected) in steps {
            assert_eq!(clock.now(wall * 3_600_000, monotonic * 3_600_000), expected * 3_600_000, "after {monotonic} h");
        }
    }
}
