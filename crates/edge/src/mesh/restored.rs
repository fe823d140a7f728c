//! Keeps the store of counters in line with the ledger: new limits begin with what was spent before, and a store that has lost something gets it
//! again.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use tidegate_runtime::Shutdown;

use crate::config::StoreConfig;
use crate::mesh::probing;
use crate::shared::Shared;
use crate::spend::quota::{Spent, budgets, restore};

/// Ends with the edge.
pub(crate) async fn keep_restored(shared: Arc<Shared>, stopped: Shutdown) {
    let remote = !matches!(shared.config.quota.store, StoreConfig::Memory);
    let mut rounds = Rounds::default();
    loop {
        // Dropping the losing branches is safe: a notice that nobody waited for is kept.
        tokio::select! {
            biased;
            () = stopped.requested() => return,
            () = shared.limits_changed.notified() => rounds.changed(),
            () = in_doubt(&shared), if rounds.heeds_doubt() => rounds.doubted(),
            () = rounds.due() => {
                tell(&shared, rounds.follows_a_loss()).await;
                rounds.done(remote);
            }
        }
    }
}

async fn in_doubt(shared: &Shared) {
    let lost = async {
        match shared.totals.region() {
            Some(region) => region.lost().await,
            None => pending().await,
        }
    };
    // Each of them is a reason for doubt, and the notice of the losing branch is kept.
    tokio::select! {
        () = shared.quotas.gate().spend_in_doubt() => {}
        () = lost => {}
    }
}

async fn tell(shared: &Shared, after_a_loss: bool) {
    let (keys, state) = (shared.keys.load_full(), shared.state.load_full());
    let retention = shared.config.ledger.retention;
    let probing = probing::payer(state.snapshot.settings(), &shared.config.quota);
    let spent = Spent { own: &shared.ledger.shared_totals(), region: shared.totals.region(), retention, state: &state, probing };
    let (gate, now) = (shared.quotas.gate(), shared.clock.unix_micros());
    let known = budgets(&keys, &spent, now);
    // What these sums include must be settled with the store first, or it would count twice.
    let settled = if after_a_loss { gate.all_settled_after_loss(SETTLED_WITHIN).await } else { gate.all_settled(SETTLED_WITHIN).await };
    let restored = restore(gate.store().as_ref(), known, &spent, now).await;
    if settled && restored {
        gate.reset_local_spend();
    }
}

/// When the store gets the sums. After a loss it gets them several times, because the other edges of the region fill its ledger again meanwhile;
/// further doubts during that time add no rounds. It also gets them once an hour, in case something was lost without a notice.
#[derive(Debug, Default, PartialEq)]
struct Rounds {
    next: Option<(usize, Duration)>,
}

impl Rounds {
    /// Limits changed: what was spent is known, and needed at once.
    fn changed(&mut self) {
        self.next = match self.next {
            None => Some((PAUSES.len(), Duration::ZERO)),
            // Not before the region's ledger is filled again.
            Some((0, pause)) => Some((0, pause)),
            Some((round, _)) => Some((round, Duration::ZERO)),
        };
    }

    /// The store may have lost something.
    fn doubted(&mut self) {
        self.next = Some((0, PAUSES[0]));
    }

    fn follows_a_loss(&self) -> bool {
        self.next.is_some_and(|(round, _)| round < PAUSES.len())
    }

    /// Whether a new doubt counts: not while rounds are still to come.
    fn heeds_doubt(&self) -> bool {
        self.next.is_none()
    }

    fn done(&mut self, remote: bool) {
        self.next = self.next.and_then(|(round, _)| PAUSES.get(round + 1).map(|pause| (round + 1, *pause))).filter(|_| remote);
    }

    async fn due(&self) {
        tokio::time::sleep(self.next.map_or(EVERY, |(_, pause)| pause)).await;
    }
}

/// Pause between rounds when there is no notice.
const EVERY: Duration = Duration::from_secs(3_600);
/// Settlements that waited for the store are sent as soon as it is back.
const SETTLED_WITHIN: Duration = Duration::from_secs(5);
/// Pauses before each round. The first one leaves every edge of the region the time to notice (half a second) and to pass its journal on: a
/// prepaid key is open again after it.
const PAUSES: [Duration; 6] = [
    Duration::from_secs(3),
    Duration::from_secs(1),
    Duration::from_secs(2),
    Duration::from_secs(4),
    Duration::from_secs(8),
    Duration::from_secs(16),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_doubt_is_answered_several_times_and_ever_more_slowly() {
        let mut rounds = Rounds::default();
        assert!(rounds.heeds_doubt());
        rounds.doubted();
        assert!(rounds.follows_a_loss());
        let mut done = 0;
        let mut before = Duration::ZERO;
        while let Some((round, pause)) = rounds.next {
            assert!(!rounds.heeds_doubt(), "a store that keeps saying so is not told faster");
            assert!(round < 2 || pause > before, "{pause:?} after {before:?}");
            (done, before) = (done + 1, pause);
            rounds.done(true);
        }
        assert_eq!(done, PAUSES.len());
        assert!(rounds.heeds_doubt());
        rounds.doubted();
        rounds.changed();
        assert_eq!(rounds.next, Some((0, PAUSES[0])), "too early would be too low");
        rounds.done(true);
        rounds.changed();
        assert_eq!(rounds.next, Some((1, Duration::ZERO)), "and the rest follows");
    }

    #[test]
    fn new_limits_are_told_once_and_a_store_in_this_process_loses_nothing() {
        let mut rounds = Rounds::default();
        rounds.changed();
        assert_eq!(rounds.next, Some((PAUSES.len(), Duration::ZERO)));
        assert!(!rounds.follows_a_loss());
        rounds.done(true);
        assert_eq!(rounds, Rounds::default());
        rounds.doubted();
        rounds.done(false);
        assert_eq!(rounds, Rounds::default());
    }
}
