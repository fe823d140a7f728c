//! Which counters the quota store has been told about, so that a change restores only those that are new.

use std::collections::HashMap;
use std::sync::Arc;

use tidegate_quota::{Bucket, Period, Scope};

use crate::active_config::auth::Account;

/// Each counter with the limit that it had when it was restored.
#[derive(Default)]
pub(crate) struct Restored {
    counters: HashMap<Arc<str>, Arc<Bucket>>,
    /// During a walk over all accounts: those that it has not met yet.
    unmet: HashMap<Arc<str>, Arc<Bucket>>,
}

impl Restored {
    pub(crate) fn is_empty(&self) -> bool {
        self.counters.is_empty()
    }

    /// Notes a counter. Unless it was restored for this period, returns the time from which its spend counts. After a change of the time zone,
    /// that is the start of the period before the change, if it is earlier.
    pub(super) fn add(&mut self, bucket: &Arc<Bucket>, period: Period, now_us: u64) -> Option<u64> {
        let earlier = self.counters.insert(Arc::clone(&bucket.key), Arc::clone(bucket)).or_else(|| self.unmet.remove(&bucket.key));
        match earlier.map(|earlier| earlier.limit.period(now_us, period.window)) {
            Some(earlier) if earlier == period => None,
            Some(earlier) => Some(earlier.start.min(period.start)),
            None => Some(period.start),
        }
    }

    pub(crate) fn remove(&mut self, counter: &str) {
        self.counters.remove(counter);
    }

    /// Runs a walk over all accounts. A counter that it does not meet counts nothing from now on, so it is restored again if its limit returns.
    pub(crate) fn walk_all<T>(&mut self, walk: impl FnOnce(&mut Self) -> T) -> T {
        self.unmet = std::mem::take(&mut self.counters);
        let done = walk(self);
        self.unmet = HashMap::new();
        done
    }

    /// The same for the counters that a key alone had before a change, and no longer has.
    pub(crate) fn forget_own(&mut self, before: &Account, after: Option<&Account>) {
        for bucket in before.buckets().filter(|bucket| bucket.limit.scope == Scope::Key || bucket.limit.per_user) {
            if !after.is_some_and(|after| after.buckets().any(|other| other.key == bucket.key)) {
                self.counters.remove(&bucket.key);
            }
        }
    }
}
