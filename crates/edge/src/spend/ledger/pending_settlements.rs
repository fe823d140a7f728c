//! Pending settlements, which the quota store has not received yet.

use tidegate_ledger::Money;
use tidegate_quota::{Gate, Reservation, Usage};

/// A settlement that waits for its record to be written.
pub(crate) struct PendingSettlement {
    pub(crate) reservation: Reservation,
    pub(crate) used: Usage,
}

impl PendingSettlement {
    /// Tells the store; never waits.
    pub(crate) fn settle(self, gate: &Gate) {
        gate.settle(self.reservation, &self.used);
    }
}

/// Rounded up, so that a counter never knows less than was spent.
pub(crate) fn micro_dollars(amount: Money) -> u64 {
    u64::try_from(amount.micro_dollars_rounded_up()).unwrap_or(0)
}
