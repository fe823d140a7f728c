//! What an edge may spend on canaries: its part of the region's daily amount, and 1% of what its clients spend.

use tidegate_routing::Timestamp;

/// A leaky bucket. Amounts are pico-dollars.
#[derive(Debug, Default)]
pub(super) struct Budget {
    /// What canaries have cost beyond what time and clients have paid for.
    debt: f64,
    daily: f64,
    refilled: Timestamp,
}

impl Budget {
    pub(super) fn refill(&mut self, dollars_per_day: f64, now: Timestamp) {
        self.daily = dollars_per_day * 1e12;
        self.pay(-self.daily * now.since(self.refilled).as_secs_f64() / 86_400.0);
        self.refilled = now;
    }

    /// Clients have spent so much.
    pub(super) fn earn(&mut self, spend: f64) {
        self.pay(-SHARE_OF_SPEND * spend);
    }

    pub(super) fn pay(&mut self, cost: f64) {
        self.debt = (self.debt + cost).max(0.0);
    }

    pub(super) fn is_spent(&self) -> bool {
        self.debt >= MOST_DEBT * self.daily
    }

    /// Whether there is room for the canaries of usual waits. They leave half to those that may find a hang.
    pub(super) fn has_plenty(&self) -> bool {
        self.debt < MOST_DEBT * self.daily / 2.0
    }
}

const SHARE_OF_SPEND: f64 = 0.01;
/// Of the daily amount.
const MOST_DEBT: f64 = 0.5;
