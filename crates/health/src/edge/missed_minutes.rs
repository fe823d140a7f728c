//! The uptime that this edge has recorded while it did not hear its region. The region's control nodes may lack it, so it is reported later.

use std::collections::VecDeque;

use tidegate_proto::v1::{MissedMinute, UptimeCount};

/// Minutes are Unix time / 60.
#[derive(Default)]
pub(super) struct MissedMinutes {
    last_unheard: Option<u64>,
    /// Oldest first.
    missed: VecDeque<MissedMinute>,
}

impl MissedMinutes {
    pub(super) fn note_unheard(&mut self, minute: u64) {
        self.last_unheard = Some(minute);
    }

    /// Takes each minute as it becomes complete. A node that has restarted since its beginning has lost it.
    pub(super) fn keep(&mut self, minute: u64, counts: Vec<UptimeCount>) {
        if self.last_unheard >= Some(minute) && !counts.is_empty() {
            self.missed.drain(..self.missed.len().saturating_sub(MAX_MINUTES - 1));
            self.missed.push_back(MissedMinute { minute, counts });
        }
    }

    /// One at a time, which keeps reports small.
    pub(super) fn take(&mut self) -> Vec<MissedMinute> {
        self.missed.pop_front().into_iter().collect()
    }
}

/// Older minutes are dropped.
const MAX_MINUTES: usize = 60;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_minutes_that_the_region_may_lack_are_reported_once() {
        let mut minutes = MissedMinutes::default();
        for minute in 1..8 {
            if (3..=4).contains(&minute) {
                minutes.note_unheard(minute);
            }
            minutes.keep(minute - 1, vec![UptimeCount::default()]);
        }
        assert_eq!((0..8).flat_map(|_| minutes.take()).map(|one| one.minute).collect::<Vec<_>>(), [2, 3, 4]);
    }
}
