//! The settlements of the last 30 s, which are replayed after a failover.

use std::collections::VecDeque;

use crate::clock::Micros;
use crate::settlement::Settlement;

/// A queue by time.
#[derive(Debug, Default)]
pub(super) struct Recent {
    settlements: VecDeque<(Micros, Settlement)>,
}

/// Longer than any loss by asynchronous replication with bounded lag.
const KEEP: Micros = 30_000_000;
/// A few hundred bytes each: at most some tens of megabytes; older ones go first.
const MOST: usize = 65_536;

impl Recent {
    pub(super) fn keep(&mut self, settlement: Settlement, now: Micros) {
        if self.settlements.len() >= MOST {
            self.settlements.pop_front();
        }
        self.settlements.push_back((now, settlement));
    }

    pub(super) fn forget_old(&mut self, now: Micros) {
        while self.settlements.front().is_some_and(|(at, _)| at.saturating_add(KEEP) < now) {
            self.settlements.pop_front();
        }
    }

    /// All of them, oldest first. They count in full: if each refilled by its own age, a lost burst would be forgiven within a second.
    pub(super) fn all(&self) -> Vec<Settlement> {
        self.settlements.iter().map(|(_, settlement)| settlement.clone()).collect()
    }
}
