//! A compiled limit: its storage key and its arithmetic.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use serde::{Deserialize, Serialize};

use crate::clock::Micros;
use crate::gcra::{Rate, scaled};
use crate::limit::{Dimension, Limit, StoreDown, Window};
use crate::period::Period;
use crate::share::{Allowance, Share};
use crate::usage::Usage;

/// What a request takes from a bucket, in the unit the stores count: microseconds of a rate, micro-dollars or requests of a budget, slots.
pub type Cost = u64;

/// One limit of one subject. The fields keep this order in memory: each key has its own buckets, and what every request reads comes first.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[repr(C)]
pub struct Bucket {
    /// The probable index of its counter in a table of this process.
    #[serde(skip)]
    pub(crate) hint: IndexHint,
    /// What this region may use of a global limit.
    #[serde(skip)]
    pub(crate) share: Option<Arc<Share>>,
    /// The declared rate, computed once. Absent when the limit is not a rate, and in a bucket that was read from a journal.
    #[serde(skip)]
    whole: Option<Rate>,
    /// Where its state is kept. Carries the slot tag of the organisation; a calendar period is appended.
    pub key: Arc<str>,
    /// What was declared.
    pub limit: Limit,
}

/// The index that a name probably has in a table. The table checks this guess, so that most requests need no lookup.
#[derive(Debug, Default)]
pub(crate) struct IndexHint(AtomicU32);

impl IndexHint {
    pub(crate) fn guess(&self) -> usize {
        self.0.load(Ordering::Relaxed) as usize
    }

    pub(crate) fn remember(&self, index: usize) {
        // An index above four billion becomes 0: a wrong guess, which the table notices.
        self.0.store(u32::try_from(index).unwrap_or(0), Ordering::Relaxed);
    }
}

impl Clone for IndexHint {
    fn clone(&self) -> Self {
        Self(AtomicU32::new(self.0.load(Ordering::Relaxed)))
    }
}

/// The three kinds of counting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Meter {
    /// A rate per minute: GCRA.
    Rate,
    /// Leased slots.
    Slots,
    /// A counter per calendar period.
    Budget(Window),
}

/// A bucket's numbers at one moment: what the stores compute with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rule {
    Rate(Rate),
    Slots { limit: u64 },
    Budget { limit: u64, period: Period },
}

/// A postpaid budget may be exceeded by a twentieth while it cannot be counted.
pub(crate) const POSTPAID_PART: u64 = 20;
/// The leader allocates only the last tenth of a postpaid budget.
pub(crate) const LAST_PART: u64 = 10;

impl Bucket {
    pub(crate) fn new(key: Arc<str>, limit: Limit) -> Self {
        let mut bucket = Self { key, limit, share: None, whole: None, hint: IndexHint::default() };
        bucket.whole = matches!(bucket.meter(), Meter::Rate).then(|| bucket.rate(bucket.limit.amount, 1));
        bucket
    }

    /// The same limit, counted against this region's share.
    pub(crate) fn with_share(&self, share: Arc<Share>) -> Self {
        Self { share: Some(share), ..self.clone() }
    }

    /// Its share, while regions share limits.
    #[inline]
    pub(crate) fn share(&self) -> Option<&Arc<Share>> {
        self.share.as_ref().filter(|share| share.leader().is_sharing() && share.leader().spans_regions(&self.limit))
    }

    /// Whether it counts what all regions use, however many there are at present.
    pub fn spans_regions(&self) -> bool {
        self.share.as_ref().is_some_and(|share| share.leader().spans_regions(&self.limit))
    }

    /// Takes over what the ledger has of this budget beyond what its counter stands for: the spend of other regions, and of edges that are gone.
    pub fn set_spent_elsewhere(&self, period: Period, micro_dollars: u64) {
        if let Some(share) = &self.share {
            share.set_in_ledger(period.start, micro_dollars);
        }
    }

    /// How much may be used here at `now` by a key with this policy.
    #[inline]
    pub(crate) fn allowance(&self, now: Micros, policy: StoreDown) -> Allowance {
        let allowance = match self.share() {
            None => {
                let elsewhere = self.share.as_ref().map_or(0, |share| share.in_ledger(|| self.period_start(now)));
                // The counter of a budget that has become regional is raised to all that it counts.
                Allowance::beside(&self.limit, if elsewhere > 0 && self.spans_regions() { elsewhere } else { 0 }, None)
            }
            Some(share) => share.allowance(&self.limit, self.period_start(now), policy),
        };
        match self.limit.already_spent_at(now) {
            0 => allowance,
            spent => Allowance::beside(&self.limit, allowance.elsewhere.saturating_add(spent), allowance.floor),
        }
    }

    /// What was spent of this budget beside what its counter has.
    pub fn spent_elsewhere(&self, now: Micros) -> u64 {
        self.allowance(now, StoreDown::Local).elsewhere
    }

    /// Its counter may have been restored: the leader is told if it lacks something.
    pub fn review_share(&self) {
        self.share().inspect(|share| share.review());
    }

    /// Whether it counts an end user whom a trusted key names.
    pub fn is_of_end_user(&self) -> bool {
        self.limit.per_user && self.key.contains(":u=user/")
    }

    /// Whether the counter with this storage key counts money. The ids in a storage key are escaped and contain no colon.
    pub(crate) fn counts_money(key: &str) -> bool {
        key.contains(":spend_")
    }

    /// What may be spent here beyond a postpaid budget while it cannot be counted: a twentieth of the budget, or this region's part of that.
    pub(crate) fn beyond_budget(&self) -> u64 {
        self.limit.amount / POSTPAID_PART / self.share().map_or(1, |share| share.leader().regions())
    }

    /// Start of the budget's period that contains `now`; 0 for every other limit.
    pub(crate) fn period_start(&self, now: Micros) -> Micros {
        match self.meter() {
            Meter::Budget(window) => self.limit.period(now, window).start,
            Meter::Rate | Meter::Slots => 0,
        }
    }

    /// Whether regions share the limit.
    pub fn is_shared(&self) -> bool {
        self.share().is_some()
    }

    /// How it is counted.
    pub const fn meter(&self) -> Meter {
        match self.limit.dimension {
            Dimension::RequestsPerMinute | Dimension::TokensPerMinute(_) => Meter::Rate,
            Dimension::Concurrent => Meter::Slots,
            Dimension::Spend(window) => Meter::Budget(window),
            Dimension::FreeRequestsPerDay => Meter::Budget(Window::Day),
        }
    }

    /// The numbers at `now` for one of `parts` counters that share the limit (1: the whole limit).
    ///
    /// A part of a rate is exact; a part of anything countable is rounded down but never below one, so that a small limit on many edges is
    /// a small limit and not an outage.
    pub(crate) fn rule(&self, amount: u64, now: Micros, parts: u64) -> Rule {
        let parts = parts.max(1);
        let part = |whole: u64| if whole == 0 { 0 } else { (whole / parts).max(1) };
        match self.meter() {
            Meter::Rate => Rule::Rate(self.rate_now(amount, parts)),
            Meter::Slots => Rule::Slots { limit: part(amount) },
            Meter::Budget(window) => Rule::Budget { limit: part(amount), period: self.limit.period(now, window) },
        }
    }

    /// The rate of one of `parts` parts; `None` when the limit is not a rate.
    pub(crate) fn rate_of(&self, amount: u64, parts: u64) -> Option<Rate> {
        (self.meter() == Meter::Rate).then(|| self.rate_now(amount, parts.max(1)))
    }

    fn rate_now(&self, amount: u64, parts: u64) -> Rate {
        match self.whole {
            Some(whole) if amount == self.limit.amount && parts == 1 && !self.is_shared() => whole,
            _ => self.rate(amount, parts),
        }
    }

    /// The default burst is ten seconds' worth of requests or a minute's worth of tokens.
    fn rate(&self, share: u64, parts: u64) -> Rate {
        let whole = self.limit.amount;
        let burst = |default: u64| (self.limit.burst.unwrap_or(default) / parts).max(1);
        match self.limit.dimension {
            _ if whole == 0 => Rate::BLOCKED,
            Dimension::RequestsPerMinute => Rate::of_requests(whole, burst(whole / 6), parts).shared(share, whole, self.is_shared()),
            _ => Rate::of_tokens(whole, burst(whole), parts).shared(share, whole, self.is_shared()),
        }
    }

    /// What the leader counts for a cost of a rate: the whole burst is as much as the limit. Any other cost stays as it is.
    pub(crate) fn as_share(&self, cost: Cost) -> u64 {
        self.whole.map_or(cost, |whole| scaled(cost.min(whole.tolerance), self.limit.amount, whole.tolerance).max((cost > 0).into()))
    }
}

impl Rule {
    /// What `usage` costs, uncapped.
    pub(crate) fn cost(&self, limit: &Limit, usage: &Usage) -> Cost {
        let amount = usage.amount(limit);
        match self {
            Self::Rate(rate) => rate.time(amount),
            Self::Slots { .. } | Self::Budget { .. } => Self::countable(amount),
        }
    }

    /// What stores count for an amount of a budget, or for a number of slots.
    pub(crate) fn countable(amount: u64) -> Cost {
        // Doubles are exact up to 2^53; nobody spends nine billion dollars in a request.
        amount.min(Period::NEVER)
    }

    /// The most that an unused bucket can grant at once.
    pub(crate) fn capacity(&self) -> Cost {
        match self {
            Self::Rate(rate) => rate.tolerance,
            Self::Slots { limit } | Self::Budget { limit, .. } => *limit,
        }
    }

    /// A cost as an amount of the dimension, rounded down.
    pub(crate) fn amount(&self, cost: Cost) -> u64 {
        match self {
            Self::Rate(rate) => rate.units(cost),
            Self::Slots { .. } | Self::Budget { .. } => cost,
        }
    }

    pub(crate) fn period(&self) -> Option<Period> {
        match self {
            Self::Budget { period, .. } => Some(*period),
            Self::Rate(_) | Self::Slots { .. } => None,
        }
    }
}
