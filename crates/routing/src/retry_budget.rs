//! Budgets that keep retries and hedges from becoming the load: one for retries per edge and model, and one for hedges per edge.
//!
//! Every request deposits a fifth of a retry, three retries per second are free, and everything is forgotten after ten
//! seconds. Finagle and Linkerd use the same shape. The first failover to a healthy endpoint is free.

use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;

use crate::{Settings, Timestamp};

/// Deposits and withdrawals of the last ten seconds.
#[derive(Debug, Default)]
pub(crate) struct RetryBudget {
    seconds: Mutex<Seconds>,
}

/// The sums over the last ten seconds are stored as well, because every request asks for the balance.
#[derive(Debug, Default)]
#[repr(C)]
struct Seconds {
    /// Number of the latest second that the sums include.
    epoch: u64,
    requests: u32,
    retries: u32,
    /// The last ten seconds up to `epoch`. The position of a second is its number modulo ten.
    latest: [Second; EXPIRY as usize],
}

#[derive(Clone, Copy, Debug, Default)]
struct Second {
    requests: u32,
    retries: u32,
}

impl RetryBudget {
    /// Counts a request.
    pub(crate) fn deposit(&self, now: Timestamp) {
        self.seconds.lock().add(now, Second { requests: 1, retries: 0 });
    }

    /// Takes one retry if there is one.
    pub(crate) fn withdraw(&self, settings: &Settings, now: Timestamp) -> bool {
        let mut seconds = self.seconds.lock();
        if seconds.balance(settings, now) < 1.0 {
            return false;
        }
        seconds.add(now, Second { requests: 0, retries: 1 });
        true
    }

    /// Retries that could be taken now.
    pub(crate) fn balance(&self, settings: &Settings, now: Timestamp) -> f64 {
        self.seconds.lock().balance(settings, now)
    }
}

impl Seconds {
    fn balance(&mut self, settings: &Settings, now: Timestamp) -> f64 {
        self.advance(now);
        settings.retry_reserve * EXPIRY as f64 + settings.retry_share * f64::from(self.requests) - f64::from(self.retries)
    }

    fn add(&mut self, now: Timestamp, more: Second) {
        self.advance(now);
        let second = &mut self.latest[(self.epoch % EXPIRY) as usize];
        second.requests = second.requests.saturating_add(more.requests);
        second.retries = second.retries.saturating_add(more.retries);
        self.requests = self.requests.saturating_add(more.requests);
        self.retries = self.retries.saturating_add(more.retries);
    }

    /// Forgets the seconds that are too old by now. If another thread has already been here with a later `now`, nothing changes.
    fn advance(&mut self, now: Timestamp) {
        let epoch = epoch(now);
        if epoch <= self.epoch {
            return;
        }
        for past in 0..(epoch - self.epoch).min(EXPIRY) {
            self.latest[((epoch - past) % EXPIRY) as usize] = Second::default();
        }
        self.epoch = epoch;
        let sum = |of: fn(&Second) -> u32| self.latest.iter().map(of).fold(0, u32::saturating_add);
        self.requests = sum(|second| second.requests);
        self.retries = sum(|second| second.retries);
    }
}

/// Epochs start at 1, because 0 marks a budget that was never used.
fn epoch(now: Timestamp) -> u64 {
    now.micros() / 1_000_000 + 1
}

const EXPIRY: u64 = 10;
/// One hedge, in the unit of the budget.
const HEDGE: i64 = 1_000_000;
/// Most hedges that can be saved up: a burst of slow responses after a quiet hour must not double the traffic.
const MOST_SAVED: i64 = 10 * HEDGE;

/// Requests add to it, hedges take from it; in millionths of a hedge.
#[derive(Debug, Default)]
pub(crate) struct HedgeBudget(AtomicI64);

impl HedgeBudget {
    /// Counts a request that may be hedged.
    pub(crate) fn deposit(&self, settings: &Settings) {
        let share = (settings.hedge_share * HEDGE as f64) as i64;
        if self.0.fetch_add(share, Ordering::Relaxed) + share > MOST_SAVED {
            self.0.fetch_min(MOST_SAVED, Ordering::Relaxed);
        }
    }

    /// Takes one hedge, if there is one.
    pub(crate) fn withdraw(&self) -> bool {
        let enough = |saved: i64| (saved >= HEDGE).then_some(saved - HEDGE);
        self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, enough).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn second(second: u64) -> Timestamp {
        Timestamp(second * 1_000_000)
    }

    fn drain(budget: &RetryBudget, now: Timestamp) -> u32 {
        (0..).take_while(|_| budget.withdraw(&Settings::default(), now)).count() as u32
    }

    #[test]
    fn the_reserve_is_free_and_comes_back_after_ten_seconds() {
        let budget = RetryBudget::default();
        assert_eq!(drain(&budget, second(0)), 30);
        assert_eq!(drain(&budget, second(9)), 0);
        assert_eq!(drain(&budget, second(10)), 30);
    }

    #[test]
    fn a_fifth_of_the_requests_may_be_retried() {
        let budget = RetryBudget::default();
        for _ in 0..1_000 {
            budget.deposit(second(3));
        }
        assert_eq!(drain(&budget, second(3)), 230);
        assert_eq!(drain(&budget, second(13)), 30, "deposits expire too");
    }

    proptest! {
        #[test]
        fn retries_never_exceed_reserve_plus_share(requests in prop::collection::vec(0_u32..200, 1..30)) {
            let budget = RetryBudget::default();
            let mut spent = Vec::new();
            for (at, count) in requests.iter().enumerate() {
                for _ in 0..*count {
                    budget.deposit(second(at as u64));
                }
                spent.push(drain(&budget, second(at as u64)));
                let seconds = |count: u64| (at + 1).saturating_sub(count as usize)..=at;
                let retries: u32 = spent[seconds(EXPIRY)].iter().sum();
                // The last retry of these ten seconds may have been paid by requests ten seconds older.
                let deposits: u32 = requests[seconds(2 * EXPIRY)].iter().sum();
                prop_assert!(f64::from(retries) <= 30.0 + 0.2 * f64::from(deposits) + 1e-9);
            }
        }
    }
}
