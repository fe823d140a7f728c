//! This region's share of one global limit. Decisions read it, and the [`super::ShareReporter`] writes it.
//!
//! What may be used without the leader is decided here too, by the key's policy.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use super::Shared;
use super::link::{LeaderLink, SILENT};
use super::name::LimitName;
use super::totals::BudgetTotal;
use crate::clock::{Clock, Micros, SystemClock, monotonic};
use crate::limit::{Dimension, Limit, StoreDown};
use crate::period::Period;
use crate::set::LimitSet;
use crate::share::part::StoredPart;

/// The share of one limit in this region.
#[derive(Debug)]
pub struct Share {
    name: LimitName,
    leader: Arc<LeaderLink>,
    response: Mutex<Response>,
    /// The start of a period, and what the ledger has of it beyond this cell's counter. Most budgets have nothing, which `has_in_ledger` says.
    in_ledger: Mutex<(Micros, u64)>,
    has_in_ledger: AtomicBool,
    /// For the next report: what other cells have spent, and until when that is recent, by [`monotonic`].
    to_tell: Mutex<Option<(u64, Micros)>>,
    /// Since the last report: the units that were asked for, the most that one request has asked for, and the most that one was rejected with.
    asked: AtomicU64,
    largest: AtomicU64,
    rejected: AtomicU64,
    /// Units that waiting requests need.
    wanted: AtomicU64,
    /// The reporter knows that the share is used.
    is_awake: AtomicBool,
    is_report_requested: AtomicBool,
    is_to_review: AtomicBool,
    /// A set with this limit alone, for asking the store about it.
    alone: Mutex<Arc<LimitSet>>,
    /// The start of the period that was last asked about, and the budget's name in it.
    dated_name: Mutex<Option<(Micros, String)>>,
}

/// What the leader has last said of it.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Response {
    /// By [`monotonic`], as is `until`; `None` before the first.
    pub(super) at: Option<Micros>,
    pub(super) period_start: Micros,
    pub(super) amount: u64,
    pub(super) until: Micros,
    pub(super) left: u64,
    pub(super) spent_elsewhere: u64,
    pub(super) unreachable: u64,
    /// The leader does not divide this limit: it is new, or does not know the limit.
    pub(super) is_provisional: bool,
}

/// What a request may use of a limit.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Allowance {
    /// The region's share of a rate. Of a budget, what other regions have not spent, as far as that is known.
    pub(crate) amount: u64,
    /// Of a shared budget: the total that the region may reach even if its part in the store is smaller.
    pub(crate) floor: Option<u64>,
    /// What was spent of a budget, and is not in this counter.
    pub(crate) elsewhere: u64,
}

impl Allowance {
    pub(crate) fn beside(limit: &Limit, elsewhere: u64, floor: Option<u64>) -> Self {
        Self { amount: limit.amount.saturating_sub(elsewhere), floor, elsewhere }
    }
}

/// What requests have asked for since the last report.
#[derive(Debug, Clone, Copy)]
pub(super) struct Asked {
    pub(super) units: u64,
    pub(super) largest: u64,
    pub(super) wanted: u64,
}

/// A share as it is shown to people.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareView {
    /// The limit; of a budget with its period.
    pub name: LimitName,
    /// What may be used now: units per minute, slots, or the total since the period began.
    pub amount: u64,
    /// What may be used of a rate or a concurrency limit without the leader.
    pub floor: u64,
    /// Microseconds until the lease is over; 0 when it is.
    pub lease_left: Micros,
    /// Microseconds since the leader last said something about it; `None` when it never did.
    pub age: Option<Micros>,
    /// What the region could still get beyond `amount`.
    pub left: u64,
    /// The leader has not responded for a while.
    pub away: bool,
}

impl Share {
    pub(super) fn new(name: LimitName, leader: Arc<LeaderLink>, alone: Arc<LimitSet>) -> Self {
        Self {
            name,
            leader,
            response: Mutex::default(),
            in_ledger: Mutex::default(),
            has_in_ledger: AtomicBool::new(false),
            to_tell: Mutex::default(),
            asked: AtomicU64::new(0),
            largest: AtomicU64::new(0),
            rejected: AtomicU64::new(0),
            wanted: AtomicU64::new(0),
            is_awake: AtomicBool::new(false),
            is_report_requested: AtomicBool::new(false),
            is_to_review: AtomicBool::new(false),
            alone: Mutex::new(alone),
            dated_name: Mutex::default(),
        }
    }

    /// The limit.
    pub fn name(&self) -> &LimitName {
        &self.name
    }

    pub(crate) fn kind(&self) -> Shared {
        self.name.shared()
    }

    pub(super) fn alone(&self) -> Arc<LimitSet> {
        self.alone.lock().clone()
    }

    pub(super) fn set_limit(self: &Arc<Self>, alone: Arc<LimitSet>) {
        let before = self.whole();
        *self.alone.lock() = alone;
        if self.whole() != before {
            // The leader may not have known the limit as it was, such as credits that had ended.
            let mut response = self.response.lock();
            if self.kind() == Shared::Budget && response.is_provisional {
                *response = Response::default();
            }
            drop(response);
            self.review();
        }
    }

    pub(super) fn set_response(&self, response: Response) {
        *self.response.lock() = response;
    }

    /// See [`crate::Bucket::set_spent_elsewhere`].
    pub(crate) fn set_in_ledger(&self, period_start: Micros, elsewhere: u64) {
        *self.in_ledger.lock() = (period_start, elsewhere);
        self.has_in_ledger.store(elsewhere > 0, Ordering::Relaxed);
        *self.to_tell.lock() = Some((elsewhere, monotonic() + RECENT));
    }

    #[inline]
    pub(crate) fn in_ledger(&self, period_start: impl FnOnce() -> Micros) -> u64 {
        if !self.has_in_ledger.load(Ordering::Relaxed) {
            return 0;
        }
        let (start, elsewhere) = *self.in_ledger.lock();
        if start == period_start() { elsewhere } else { 0 }
    }

    /// See [`crate::ShareReport::spent_elsewhere`]. An old figure would make the leader forget what was spent since.
    pub(super) fn take_to_tell(&self, period_start: Micros) -> Option<u64> {
        let (elsewhere, until) = self.to_tell.lock().take()?;
        (monotonic() < until && self.in_ledger.lock().0 == period_start).then_some(elsewhere)
    }

    /// What may be used of `limit` now by a key with this policy.
    pub(crate) fn allowance(&self, limit: &Limit, period_start: Micros, policy: StoreDown) -> Allowance {
        let now = monotonic();
        let response = self.response(period_start);
        match self.kind() {
            Shared::Rate => Allowance { amount: self.of_rate(limit, &response, policy, now).min(limit.amount), elsewhere: 0, floor: None },
            Shared::Budget => {
                let total = self.total(limit, period_start);
                let by_leader = total.map_or(response.spent_elsewhere, |(total, _)| total.elsewhere.settled());
                let elsewhere = by_leader.max(self.in_ledger(|| period_start));
                Allowance::beside(limit, elsewhere, Some(self.floor(limit, &response, total, policy, now)))
            }
        }
    }

    fn of_rate(&self, limit: &Limit, response: &Response, policy: StoreDown, now: Micros) -> u64 {
        let leased = (now < response.until).then_some(response.amount);
        let equal = limit.amount.div_ceil(self.leader.parts());
        match leased {
            _ if policy == StoreDown::Closed => leased.unwrap_or(0),
            _ if response.is_provisional || self.leader.is_silent(now) => leased.unwrap_or(0).max(equal),
            Some(leased) => leased,
            // A slot that is taken in error stays taken. A rate errs only by its part of the burst, so its requests need not wait for the leader.
            None if limit.dimension == Dimension::Concurrent => 0,
            None => equal,
        }
    }

    /// See [`Allowance::floor`].
    fn floor(&self, limit: &Limit, response: &Response, total: Option<(BudgetTotal, u64)>, policy: StoreDown, now: Micros) -> u64 {
        let without_grant = total.map_or(0, |(total, cells)| total.without_grant(limit.amount, cells));
        if prefers_serving(limit, policy) {
            return match response.at {
                _ if self.leader.is_silent(now) => limit.amount,
                Some(at) if now < at + SILENT && response.is_provisional => limit.amount,
                Some(at) if now < at + SILENT && response.unreachable > 0 => without_grant.max(response.amount) + response.unreachable,
                _ => without_grant,
            };
        }
        match policy {
            _ if !self.leader.is_away(now) => without_grant,
            StoreDown::Open => limit.amount,
            StoreDown::Local if !limit.is_prepaid() => limit.amount / self.leader.parts(),
            StoreDown::Local | StoreDown::Closed => 0,
        }
    }

    fn response(&self, period_start: Micros) -> Response {
        Some(*self.response.lock()).filter(|response| response.period_start == period_start).unwrap_or_default()
    }

    /// The response, if it is recent.
    fn fresh_response(&self, period_start: Micros) -> Option<Response> {
        Some(self.response(period_start)).filter(|response| response.at.is_some_and(|at| monotonic() < at + SILENT))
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

    /// What running requests of other cells hold of a postpaid budget, as far as that is known.
    pub(crate) fn running_elsewhere(&self, limit: &Limit, period_start: Micros) -> u64 {
        self.total(limit, period_start).map_or(0, |(total, _)| total.elsewhere.running)
    }

    /// A new leader knows only what was agreed on. This has it told what the last one knew, also of cells that were lost with it.
    pub(super) fn remind_leader(self: &Arc<Self>) {
        let Some((period_start, name)) = self.dated_name.lock().clone() else { return };
        let Some((total, _)) = self.leader.totals.read().get(&name) else { return };
        let elsewhere = total.elsewhere.settled().max(self.in_ledger(|| period_start));
        if total.own > 0 || elsewhere > 0 {
            self.set_in_ledger(period_start, elsewhere);
            self.request_report();
        }
    }

    /// Whether the share of a rate may grow with the leader's next response, or with its silence. A region with nothing always waits, because what
    /// others have last reported may have ended.
    pub(crate) fn may_grow(&self) -> bool {
        let may_grow = |response: Response| response.left > 0 || response.amount == 0 && !response.is_provisional;
        !self.leader.is_silent(monotonic()) && self.fresh_response(0).is_none_or(may_grow)
    }

    /// Whether a rate has no share because the leader does not divide it.
    pub(crate) fn is_undivided(&self) -> bool {
        self.fresh_response(0).is_none_or(|response| response.is_provisional && response.amount == 0)
    }

    /// How much of a budget this region cannot get now; `None` while the leader has yet to say. `outside` is all that is beyond its part.
    pub(crate) fn unreachable(&self, limit: &Limit, policy: StoreDown, period_start: Micros, outside: u64) -> Option<u64> {
        let response = self.fresh_response(period_start);
        if prefers_serving(limit, policy) {
            return (response.is_some() || self.leader.is_silent(monotonic())).then_some(0);
        }
        if self.leader.is_away(monotonic()) {
            return Some(outside);
        }
        response.map(|response| if response.is_provisional { outside } else { response.unreachable.min(outside) })
    }

    /// Waits a moment for the leader to say what other regions have spent, unless it has done so lately.
    pub(crate) async fn refresh(self: &Arc<Self>, period_start: Micros) {
        let asked = monotonic();
        let is_due = || self.fresh_response(period_start).is_none() && !self.leader.is_silent(monotonic());
        while is_due() && monotonic() < asked + REFRESH_TIMEOUT {
            self.request_report();
            tokio::time::sleep(REFRESH_POLL).await;
        }
    }

    /// The declared amount.
    pub(super) fn whole(&self) -> u64 {
        self.alone.lock().buckets.first().map_or(0, |bucket| bucket.limit.amount)
    }

    /// Counts what a request asks for.
    #[inline]
    pub(crate) fn ask(self: &Arc<Self>, units: u64) {
        self.asked.fetch_add(units, Ordering::SeqCst);
        if units > self.largest.load(Ordering::Relaxed) {
            self.largest.fetch_max(units, Ordering::Relaxed);
        }
        self.wake();
    }

    /// Counts what a request was rejected with.
    pub(crate) fn reject(&self, units: u64) {
        self.rejected.fetch_max(units, Ordering::Relaxed);
    }

    /// Has it reported, although no request may use it.
    pub fn request_report(self: &Arc<Self>) {
        self.is_report_requested.store(true, Ordering::SeqCst);
        self.wake();
    }

    #[inline]
    fn wake(self: &Arc<Self>) {
        if !self.is_awake.load(Ordering::SeqCst) && !self.is_awake.swap(true, Ordering::SeqCst) {
            self.leader.woken.lock().push(Arc::clone(self));
            self.leader.need();
        }
    }

    /// Lets the share rest, unless it is to be reported. True when it rests.
    pub(super) fn sleep(&self) -> bool {
        self.is_awake.store(false, Ordering::SeqCst);
        // A request that asks after this line sees that the share rests. One that asked before it is seen here.
        let rests = !self.was_asked() && !self.is_report_requested();
        if !rests {
            // If that request has woken it already, the reporter only opens it once more.
            self.is_awake.store(true, Ordering::SeqCst);
        }
        rests
    }

    /// Lets the share rest until it is next asked for, because another one is reported under its name.
    pub(super) fn dismiss(&self) {
        self.is_report_requested.store(false, Ordering::SeqCst);
        self.is_awake.store(false, Ordering::SeqCst);
    }

    /// Has a budget reported if its store has something that the leader lacks.
    pub(crate) fn review(self: &Arc<Self>) {
        if self.kind() == Shared::Budget && self.leader.is_sharing() && !self.is_to_review.swap(true, Ordering::Relaxed) {
            self.leader.to_review.lock().push(Arc::downgrade(self));
        }
    }

    pub(super) fn begin_review(&self) {
        self.is_to_review.store(false, Ordering::Relaxed);
    }

    /// Whether the leader has not heard of some spend, or has not divided the present credits among the present regions.
    pub(super) fn is_unreported(&self, limit: &Limit, period: Period, stored: StoredPart, is_of_region: bool) -> bool {
        if limit.is_prepaid() {
            return is_of_region && self.leader.has_standing_parts() && stored.part.basis != self.leader.basis(limit.amount);
        }
        let Some((total, _)) = self.total(limit, period.start) else { return false };
        let told = self.to_tell.lock().map(|(elsewhere, _)| elsewhere);
        let differs = |told: u64| told > total.elsewhere.counted || told + limit.amount / NOTABLE_PART < total.elsewhere.settled();
        stored.spend.counted > total.own || told.is_some_and(differs)
    }

    pub(super) fn was_asked(&self) -> bool {
        self.asked.load(Ordering::SeqCst) > 0 || self.has_waiting()
    }

    pub(super) fn has_waiting(&self) -> bool {
        self.wanted.load(Ordering::Relaxed) > 0
    }

    pub(super) fn is_report_requested(&self) -> bool {
        self.is_report_requested.load(Ordering::SeqCst)
    }

    /// Starts counting for the next report.
    pub(super) fn take_asked(&self) -> Asked {
        self.is_report_requested.store(false, Ordering::SeqCst);
        Asked {
            units: self.asked.swap(0, Ordering::SeqCst),
            largest: self.largest.swap(0, Ordering::Relaxed),
            wanted: self.wanted.load(Ordering::Relaxed).max(self.rejected.swap(0, Ordering::Relaxed)),
        }
    }

    pub(crate) fn leader(&self) -> &Arc<LeaderLink> {
        &self.leader
    }

    pub(super) fn view(&self, now: Micros) -> ShareView {
        let period = self.period_at(SystemClock.now());
        let start = period.map_or(0, |period| period.start);
        let response = self.response(start);
        let allowance = self.alone().buckets.first().map(|bucket| self.allowance(&bucket.limit, start, StoreDown::Local));
        let Allowance { amount: most, floor, .. } = allowance.unwrap_or(Allowance { elsewhere: 0, amount: 0, floor: None });
        let amount = floor.map_or(most, |floor| floor.max(response.amount).min(most));
        ShareView {
            name: self.name.in_period(period),
            amount,
            floor: if floor.is_some() { 0 } else { self.whole().div_ceil(self.leader.parts()) },
            lease_left: response.until.saturating_sub(now),
            age: response.at.map(|at| now.saturating_sub(at)),
            left: if floor.is_some() { most - amount } else { response.left },
            away: self.leader.is_away(now),
        }
    }

    /// The period of this budget that contains a moment of the store's time.
    pub(super) fn period_at(&self, moment: Micros) -> Option<Period> {
        let alone = self.alone.lock();
        let limit = &alone.buckets.first()?.limit;
        Some(limit.period(moment, limit.dimension.window()?))
    }
}

/// A request that waits for a larger share: what it needs is counted while this value exists.
pub(crate) struct Waiting {
    share: Arc<Share>,
    units: u64,
}

impl Waiting {
    pub(crate) fn new(share: Arc<Share>, units: u64) -> Self {
        share.wanted.fetch_add(units, Ordering::Relaxed);
        share.wake();
        share.leader.need();
        Self { share, units }
    }

    pub(crate) fn is_for(&self, share: &Arc<Share>) -> bool {
        Arc::ptr_eq(&self.share, share)
    }

    pub(crate) fn units(&self) -> u64 {
        self.units
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.share.wanted.fetch_sub(self.units, Ordering::Relaxed);
    }
}

/// Whether a budget is spent here although cells that cannot be reached may spend the same. It is paid afterwards, so an excess costs less than an outage.
fn prefers_serving(limit: &Limit, policy: StoreDown) -> bool {
    limit.is_postpaid_budget() && policy != StoreDown::Closed
}

/// Longer than it takes to review every budget of a large company.
const RECENT: Micros = 60_000_000;
/// The ledger is always some seconds behind the leader. It has to lack a hundredth of the budget before the leader is told.
const NOTABLE_PART: u64 = 100;
const REFRESH_TIMEOUT: Micros = 1_000_000;
const REFRESH_POLL: Duration = Duration::from_millis(20);
