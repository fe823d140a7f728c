//! This region's leased share of a global limit. Decisions read it, and the [`super::ShareReporter`] writes it.
//!
//! A share lives as long as its limit is used, over changes of the configuration. What may be used while home is away is decided here, too: a rate
//! falls to its floor, which is always reserved for this region, and for a budget the key's policy says what may be spent beyond the grant.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;

use crate::bucket::{Bucket, POSTPAID_PART};
use crate::clock::{Micros, monotonic};
use crate::limit::{Funding, Limit, StoreDown};
use crate::set::{LARGEST_AMOUNT, LimitSet};
use crate::share::Shared;
use crate::share::name::LimitName;
use crate::share::totals::{BudgetTotal, KnownTotals, TotalsPage};

/// The share of one limit in this region.
#[derive(Debug)]
pub struct Share {
    name: LimitName,
    kind: Shared,
    leader: Arc<LeaderLink>,
    amount: AtomicU64,
    until: AtomicU64,
    floor: AtomicU64,
    /// Start of the period that the grant is for.
    period: AtomicU64,
    /// For a budget: what home could still grant beyond this region's grant.
    left: AtomicU64,
    /// Sequence of the newest assignment, and when it came.
    sequence: AtomicU64,
    taken: AtomicU64,
    /// Regions among which the floors are divided.
    regions: AtomicU64,
    /// Units asked for, rejected ones included; only ever grows.
    asked: AtomicU64,
    /// The reporter knows that the share is used.
    awake: AtomicBool,
    /// Units that waiting requests need.
    wanted: AtomicU64,
    /// A set with this limit alone, for asking the store what was used of it.
    alone: Mutex<Arc<LimitSet>>,
    /// The start of the period that was last asked about, and the budget's name in it.
    dated_name: Mutex<Option<(Micros, String)>>,
}

/// What all shares of an edge know of home.
#[derive(Debug, Default)]
pub struct LeaderLink {
    /// When the leader last responded, by [`monotonic`]; 0 before it ever did.
    heard: AtomicU64,
    /// There is a connection to home.
    linked: AtomicBool,
    /// An assignment was taken over.
    pub(crate) changed: Notify,
    /// A request waits for a larger share.
    urgent: Notify,
    /// Shares that have come into use since the reporter last took this list.
    woken: Mutex<Vec<Arc<Share>>>,
    pub(super) totals: RwLock<KnownTotals>,
}

/// The shares of this region, by the storage key of the limit. Survives configuration changes.
#[derive(Debug, Default)]
pub struct Shares {
    leader: Arc<LeaderLink>,
    by_key: Mutex<HashMap<Arc<str>, Arc<Share>>>,
}

/// A share as it is shown to people.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareView {
    /// The limit; of a budget with the period of its grant.
    pub name: LimitName,
    /// What may be used now: units per minute, slots, or the total since the period began.
    pub amount: u64,
    /// What may be used when the lease is over.
    pub floor: u64,
    /// Microseconds until the lease is over; 0 when it is.
    pub lease_left: Micros,
    /// Microseconds since home last said something about it; `None` when it never did.
    pub age: Option<Micros>,
    /// For a budget: what home could still grant.
    pub left: u64,
    /// The leader has not responded for a while.
    pub away: bool,
}

/// The amounts of a [`crate::Rejection`].
#[derive(Clone, Copy)]
pub(crate) struct Shortfall {
    pub(crate) needed: u64,
    pub(crate) remaining: i64,
    pub(crate) beyond: u64,
}

/// The leader is away when it has not responded for this long: the lease of a share of a rate.
const AWAY: Micros = super::allocator::SHARE_LEASE;

impl LeaderLink {
    /// Says whether there is a connection to home.
    pub fn link(&self, linked: bool) {
        self.linked.store(linked, Ordering::Relaxed);
        if linked {
            self.urgent.notify_one();
        }
    }

    /// The leader has responded.
    pub fn heard(&self, now: Micros) {
        self.heard.fetch_max(now.max(1), Ordering::Relaxed);
    }

    /// Microseconds since the leader responded; `None` when it never did.
    pub fn age(&self, now: Micros) -> Option<Micros> {
        let heard = self.heard.load(Ordering::Relaxed);
        (heard > 0).then(|| now.saturating_sub(heard))
    }

    /// Whether the leader has not responded for 15 s.
    pub fn is_away(&self, now: Micros) -> bool {
        now >= self.heard.load(Ordering::Relaxed).saturating_add(AWAY)
    }

    /// Waits until a request needs more than its region has. Only one task may wait here. A need that arises while no task waits is kept.
    pub async fn needed(&self) {
        self.urgent.notified().await;
    }

    /// This edge's position in the leader's log of totals.
    pub fn totals_cursor(&self) -> u64 {
        self.totals.read().cursor
    }

    /// What all cells have spent, to be saved for the next start.
    pub fn totals_to_save(&self) -> Option<TotalsPage> {
        self.totals.read().to_page()
    }

    /// Starts with what [`LeaderLink::totals_to_save`] has returned.
    pub fn restore_totals(&self, saved: TotalsPage) {
        self.totals.write().take(saved);
    }

    /// A response has arrived and can be taken over.
    pub fn arrived(&self) {
        self.urgent.notify_one();
    }

    /// A request waits for a larger share: report now.
    pub(crate) fn need(&self) {
        self.urgent.notify_one();
    }

    pub(crate) fn take_woken(&self) -> Vec<Arc<Share>> {
        std::mem::take(&mut *self.woken.lock())
    }
}

impl Share {
    fn new(bucket: &Bucket, name: LimitName, leader: Arc<LeaderLink>, alone: Arc<LimitSet>) -> Self {
        let kind = name.shared();
        let new = || AtomicU64::new(0);
        Self {
            name,
            kind,
            leader,
            amount: new(),
            until: new(),
            floor: new(),
            period: new(),
            left: AtomicU64::new(bucket.limit.amount),
            sequence: new(),
            taken: new(),
            regions: AtomicU64::new(1),
            asked: new(),
            awake: AtomicBool::new(false),
            wanted: new(),
            alone: Mutex::new(alone),
            dated_name: Mutex::default(),
        }
    }

    /// The limit.
    pub fn name(&self) -> &LimitName {
        &self.name
    }

    /// How it is shared.
    pub fn kind(&self) -> Shared {
        self.kind
    }

    /// A set with this limit alone, for [`crate::QuotaStore::snapshot`].
    pub fn alone(&self) -> Arc<LimitSet> {
        self.alone.lock().clone()
    }

    /// What may be used at `now`, by [`monotonic`].
    pub fn at(&self, now: Micros) -> u64 {
        // A reader between two writes sees the floor or an amount that was valid: `set` ends the old lease first.
        let until = self.until.load(Ordering::Acquire);
        let amount = self.amount.load(Ordering::Acquire);
        let floor = self.floor.load(Ordering::Acquire);
        if now < until && until == self.until.load(Ordering::Acquire) { amount } else { floor }
    }

    /// Takes over an assignment: `amount` until `until` by [`monotonic`], then `floor`.
    pub fn set(&self, amount: u64, until: Micros, floor: u64) {
        self.until.store(0, Ordering::Release);
        self.amount.store(amount, Ordering::Release);
        self.floor.store(floor, Ordering::Release);
        self.until.store(until, Ordering::Release);
    }

    /// Sets the period, the sequence and what is left at home, which belong to the next [`Share::set`]. Ends a grant of another period first.
    pub(crate) fn describe(&self, period_start: Micros, sequence: u64, left: u64, now: Micros) {
        if self.period.load(Ordering::Acquire) != period_start {
            self.until.store(0, Ordering::Release);
            self.period.store(period_start, Ordering::Release);
        }
        self.sequence.store(sequence, Ordering::Relaxed);
        self.left.store(left, Ordering::Relaxed);
        self.taken.store(now.max(1), Ordering::Relaxed);
    }

    /// What may be used of `limit` now by a key with this policy.
    pub(crate) fn usable(&self, limit: &Limit, period_start: Micros, policy: StoreDown) -> u64 {
        let now = monotonic();
        let granted = match self.kind {
            Shared::Rate => return self.at(now).min(limit.amount),
            Shared::Budget => self.is_of_period(period_start),
        };
        let amount = if granted { self.at(now) } else { 0 };
        let total = self.total(limit, period_start);
        let most = limit.amount.saturating_sub(total.map_or(0, |(total, _)| total.elsewhere.counted));
        if !self.leader.is_away(now) {
            return amount.max(total.map_or(0, |(total, cells)| total.without_grant(limit.amount, cells))).min(most);
        }
        match (policy, limit.funding) {
            (StoreDown::Open, _) => LARGEST_AMOUNT,
            (StoreDown::Closed, _) | (StoreDown::Local, Funding::Prepaid) => amount.min(most),
            (StoreDown::Local, Funding::Postpaid) => {
                // The end of the lease does not matter here: it only allows home to grant the amount to others, and home is away.
                let last = if granted { self.amount.load(Ordering::Acquire) } else { 0 };
                let more = limit.amount / POSTPAID_PART / self.regions();
                last.max(total.map_or(0, |(total, cells)| total.with_part_of_rest(limit.amount, cells))).min(most).saturating_add(more)
            }
        }
    }

    /// Regions that share the limit, at least one.
    pub(crate) fn regions(&self) -> u64 {
        self.regions.load(Ordering::Relaxed).max(1)
    }

    /// What is known to be spent of a postpaid budget, and how many cells share it.
    fn total(&self, limit: &Limit, period_start: Micros) -> Option<(BudgetTotal, u64)> {
        let window = limit.dimension.window().filter(|_| limit.is_postpaid_budget())?;
        let mut dated = self.dated_name.lock();
        dated.take_if(|(start, _)| *start != period_start);
        let (_, name) =
            dated.get_or_insert_with(|| (period_start, self.name.in_period(Some(limit.period(period_start, window))).to_string()));
        self.leader.totals.read().get(name)
    }

    /// Whether the leader has heard of this cell's spend in the period that was last asked about.
    pub(super) fn has_spent(&self) -> bool {
        self.dated_name.lock().as_ref().and_then(|(_, name)| self.leader.totals.read().get(name)).is_some_and(|(total, _)| total.own > 0)
    }

    /// What other cells have not spent of a budget, beyond what is `usable` here.
    pub(crate) fn beyond(&self, limit: &Limit, period_start: Micros, usable: u64) -> u64 {
        match self.total(limit, period_start) {
            Some((BudgetTotal { elsewhere, .. }, _)) => {
                limit.amount.saturating_sub(elsewhere.counted.saturating_sub(elsewhere.running)).saturating_sub(usable)
            }
            None => self.left.load(Ordering::Relaxed),
        }
    }

    /// Whether what a rejected request lacks may come with home's next response, so that it should wait for that.
    pub(crate) fn may_grow(&self, limit: &Limit, period_start: Micros, shortfall: Shortfall) -> bool {
        let now = monotonic();
        if !self.leader.linked.load(Ordering::Relaxed) || self.leader.is_away(now) {
            return false;
        }
        match self.kind {
            Shared::Rate => now >= self.until.load(Ordering::Acquire),
            Shared::Budget => self.may_have_room(limit, period_start, shortfall),
        }
    }

    /// Whether a budget may have enough left although it has rejected a request.
    pub(crate) fn is_unknown(&self, limit: &Limit, period_start: Micros, shortfall: Shortfall) -> bool {
        self.kind == Shared::Budget && (self.leader.is_away(monotonic()) || self.may_have_room(limit, period_start, shortfall))
    }

    /// Other cells have left enough, or the leader has said nothing about this period.
    fn may_have_room(&self, limit: &Limit, period_start: Micros, shortfall: Shortfall) -> bool {
        if self.total(limit, period_start).is_some() {
            return shortfall.beyond.saturating_add_signed(shortfall.remaining) >= shortfall.needed.max(1);
        }
        // The leader has already taken from `left` what is overspent here.
        !self.is_of_period(period_start) || shortfall.beyond.saturating_add_signed(shortfall.remaining.max(0)) >= shortfall.needed
    }

    /// The declared amount.
    pub(super) fn whole(&self) -> u64 {
        self.alone.lock().buckets.first().map_or(0, |bucket| bucket.limit.amount)
    }

    fn is_of_period(&self, start: Micros) -> bool {
        self.taken.load(Ordering::Relaxed) > 0 && self.period.load(Ordering::Acquire) == start
    }

    /// Counts what a request asks for.
    pub(crate) fn ask(self: &Arc<Self>, units: u64) {
        self.asked.fetch_add(units, Ordering::SeqCst);
        if !self.awake.load(Ordering::SeqCst) && !self.awake.swap(true, Ordering::SeqCst) {
            self.leader.woken.lock().push(Arc::clone(self));
            self.leader.need();
        }
    }

    /// Lets the share rest, unless a request has asked since its total was `asked`. True when it rests.
    pub(crate) fn sleep(&self, asked: u64) -> bool {
        self.awake.store(false, Ordering::SeqCst);
        // A request that asks after this line sees that the share rests. One that asked before it is seen here.
        if self.asked.load(Ordering::SeqCst) == asked {
            return true;
        }
        // A request has asked, so the reporter keeps the share. If that request has woken it already, the reporter only opens it once more.
        self.awake.store(true, Ordering::SeqCst);
        false
    }

    /// Everything that was ever asked for.
    pub(crate) fn asked(&self) -> u64 {
        self.asked.load(Ordering::Relaxed)
    }

    /// What waiting requests need.
    pub(crate) fn wanted(&self) -> u64 {
        self.wanted.load(Ordering::Relaxed)
    }

    pub(crate) fn leader(&self) -> &Arc<LeaderLink> {
        &self.leader
    }

    fn view(&self, now: Micros) -> ShareView {
        let taken = self.taken.load(Ordering::Relaxed);
        let period = self.period.load(Ordering::Acquire);
        let name = match self.kind {
            Shared::Rate => self.name.clone(),
            Shared::Budget => self.name.in_period(self.period_at(period)),
        };
        let alone = self.alone();
        let limit = alone.buckets.first().map(|bucket| &bucket.limit).filter(|limit| taken > 0 && self.total(limit, period).is_some());
        let amount = limit.map_or_else(|| self.at(now), |limit| self.usable(limit, period, StoreDown::Closed));
        ShareView {
            name,
            amount,
            floor: self.floor.load(Ordering::Acquire),
            lease_left: self.until.load(Ordering::Acquire).saturating_sub(now),
            age: (taken > 0).then(|| now.saturating_sub(taken)),
            left: limit.map_or_else(|| self.left.load(Ordering::Relaxed), |limit| self.beyond(limit, period, amount)),
            away: self.leader.is_away(now),
        }
    }

    /// The period of this budget that contains a moment of the store's time.
    pub(crate) fn period_at(&self, moment: Micros) -> Option<crate::period::Period> {
        let alone = self.alone.lock();
        let bucket = alone.buckets.first()?;
        bucket.rule(0, moment, 1).period()
    }
}

impl Shares {
    /// The share of a limit; a new one is worth its floor until it is assigned. `floor` is what the current declaration reserves for this region, and
    /// `regions` is how many regions share the limit.
    pub fn of(&self, bucket: &Bucket, name: LimitName, floor: u64, regions: u64, alone: impl FnOnce() -> LimitSet) -> Arc<Share> {
        let mut by_key = self.by_key.lock();
        let share = match by_key.get(&bucket.key) {
            Some(share) => {
                // A raised budget is worth asking for again.
                share.left.fetch_add(bucket.limit.amount.saturating_sub(share.whole()), Ordering::Relaxed);
                *share.alone.lock() = Arc::new(alone());
                Arc::clone(share)
            }
            None => {
                let share = Arc::new(Share::new(bucket, name, Arc::clone(&self.leader), Arc::new(alone())));
                by_key.insert(bucket.key.clone(), Arc::clone(&share));
                share
            }
        };
        share.regions.store(regions, Ordering::Relaxed);
        if share.kind == Shared::Rate && share.taken.load(Ordering::Relaxed) == 0 {
            share.floor.store(floor, Ordering::Release);
        }
        share
    }

    /// Forgets shares of limits that no key has any more.
    pub(crate) fn sweep(&self) {
        self.by_key.lock().retain(|_, share| Arc::strong_count(share) > 1);
    }

    /// What is known of home.
    pub fn leader(&self) -> &Arc<LeaderLink> {
        &self.leader
    }

    /// Every share.
    pub fn all(&self) -> Vec<Arc<Share>> {
        self.by_key.lock().values().cloned().collect()
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        self.by_key.lock().len()
    }

    /// Whether nothing is shared.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The share of a bucket as it is shown to people, if the bucket has one.
    pub fn view(&self, bucket: &Bucket) -> Option<ShareView> {
        let share = self.by_key.lock().get(&bucket.key).cloned()?;
        Some(share.view(monotonic()))
    }

    /// Every share as it is shown to people.
    pub fn views(&self) -> Vec<ShareView> {
        let now = monotonic();
        self.all().iter().map(|share| share.view(now)).collect()
    }
}

/// A request that waits for a larger share: what it needs is counted while this value exists.
pub(crate) struct Waiting {
    share: Arc<Share>,
    units: u64,
}

impl Waiting {
    pub(crate) fn is_for(&self, share: &Arc<Share>) -> bool {
        Arc::ptr_eq(&self.share, share)
    }

    pub(crate) fn new(share: Arc<Share>, units: u64) -> Self {
        share.wanted.fetch_add(units, Ordering::Relaxed);
        Self { share, units }
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.share.wanted.fetch_sub(self.units, Ordering::Relaxed);
    }
}
