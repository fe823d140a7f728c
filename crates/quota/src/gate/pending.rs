//! Pending settlements: the store has not confirmed them yet.
//!
//! On a busy edge there is never a moment without a pending settlement. So they are counted in two groups that take turns: a task that waits begins a
//! new group, and waits until the old group is empty.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Mutex, Notify};

/// How many there are.
#[derive(Debug, Default)]
pub(super) struct PendingSettlements {
    groups: [AtomicUsize; 2],
    /// The group that new settlements belong to.
    newest: AtomicUsize,
    /// A group has become empty.
    emptied: Notify,
    /// Held by the task that waits: one at a time.
    turn: Mutex<()>,
}

/// One pending settlement. Dropped when the store has confirmed it, or never will.
#[derive(Debug)]
pub(super) struct Pending {
    all: Arc<PendingSettlements>,
    group: usize,
}

impl PendingSettlements {
    /// Counts another settlement that is sent.
    pub(super) fn begin(self: &Arc<Self>) -> Pending {
        loop {
            let group = self.newest.load(Ordering::SeqCst);
            self.groups[group].fetch_add(1, Ordering::SeqCst);
            let pending = Pending { all: Arc::clone(self), group };
            // Otherwise a task has begun to wait meanwhile, and may already have seen this group empty: count the settlement in the new group
            // instead.
            if self.newest.load(Ordering::SeqCst) == group {
                return pending;
            }
        }
    }

    /// Waits for all that were pending when this was called.
    pub(super) async fn confirmed(&self) {
        let _turn = self.turn.lock().await;
        let group = self.newest.load(Ordering::SeqCst);
        // The other group may not be empty yet: an earlier task may have stopped waiting before its end.
        self.ended(1 - group).await;
        self.newest.store(1 - group, Ordering::SeqCst);
        self.ended(group).await;
    }

    /// How many are pending.
    pub(super) fn count(&self) -> usize {
        self.groups.iter().map(|group| group.load(Ordering::SeqCst)).sum()
    }

    async fn ended(&self, group: usize) {
        loop {
            let emptied = self.emptied.notified();
            if self.groups[group].load(Ordering::SeqCst) == 0 {
                return;
            }
            emptied.await;
        }
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        if self.all.groups[self.group].fetch_sub(1, Ordering::SeqCst) == 1 {
            self.all.emptied.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn whoever_waits_waits_for_those_of_before_and_for_no_later_one() {
        let settlements = Arc::new(PendingSettlements::default());
        settlements.confirmed().await;
        let first = settlements.begin();
        let second = settlements.begin();
        let soon = std::time::Duration::from_millis(1);
        assert!(tokio::time::timeout(soon, settlements.confirmed()).await.is_err(), "patience ends");
        let later = settlements.begin();
        assert_eq!(settlements.count(), 3);
        drop(first);
        assert!(tokio::time::timeout(soon, settlements.confirmed()).await.is_err(), "one of the first is still on its way");
        drop(second);
        let (confirmed, _newer) = tokio::join!(settlements.confirmed(), async {
            let newer = settlements.begin();
            drop(later);
            newer
        });
        assert_eq!((confirmed, settlements.count()), ((), 1), "never without one, and confirmed all the same");
    }
}
