//! The counters of some organisations, and the rules by which they change. Pure: the time is an argument.
//!
//! The Lua scripts do the same, line by line: change both together. Only they end and restore the reservations of lost processes, which a store in
//! memory does not outlive.

mod remembered;
mod table;

use std::sync::Arc;

use smallvec::SmallVec;
use ulid::Ulid;

use self::remembered::Remembered;
use self::table::Table;
use crate::bucket::{Bucket, Cost, IndexHint, Meter, Rule};
use crate::clock::Micros;
use crate::decision::{Entry, Reservation};
use crate::gcra::{Arrival, FULL_SPEED, Rate};
use crate::period::Period;
use crate::set::MOST_SLOTS;
use crate::settlement::{Settled, Settlement};
use crate::share::CellSpend;
use crate::share::{Part, StoredPart};
use crate::store::SpentEntry;
use crate::store_request::{Ask, Counted, DONE_SLACK, Given, LEASE, Row, StoreDecision, signed};

/// A map with a fast hash, because it is read several times per request. Its keys come from the configuration, or are ids that we make.
type Map<K, V> = std::collections::HashMap<K, V, foldhash::fast::RandomState>;

/// Counters and reservations of the organisations of a shard.
#[derive(Debug, Default)]
pub(crate) struct Cells {
    by_slot: Table<Counters>,
    /// The organisation that was asked about last.
    last: IndexHint,
    swept_at: Micros,
}

/// The state of one organisation.
#[derive(Debug, Default)]
struct Counters {
    /// Theoretical arrival times.
    arrivals: Table<Arrival>,
    /// An arrival time has changed since the last call of [`Cells::have_rates_moved`].
    moved: bool,
    /// Spent per period, keyed by the period's start.
    spent: Table<SmallVec<Spent, 1>>,
    /// Slots: expiry per holder.
    slots: Map<Arc<str>, Vec<Slot>>,
    reservations: Map<Ulid, Held>,
    /// Requests that have been settled.
    settled: Remembered,
}

#[derive(Debug)]
struct Spent {
    start: Micros,
    end: Micros,
    amount: u64,
    /// The part of it that running requests hold.
    running: u64,
    /// The part of that which is standing.
    standing: u64,
    /// See [`Counted::rejected`].
    rejected: u64,
    /// Of a shared budget.
    part: Part,
}

#[derive(Debug)]
struct Slot {
    holder: Ulid,
    /// Counted from 1. A holder that takes the same number again still has one slot.
    number: u64,
    until: Micros,
}

#[derive(Debug)]
struct Held {
    until: Micros,
    costs: SmallVec<Cost, 4>,
    is_standing: bool,
}

/// A rate that is not whole: its organisation's key prefix, its name, and when it will be whole again.
pub(crate) type UsedRate = (Arc<str>, Arc<str>, Micros);

/// Where copying the rates continues: the index of an organisation, and the index of one of its rates.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Mark(usize, usize);

/// How often expired state is removed. This only frees memory: expired state is never used.
const SWEEP_EVERY: Micros = 30_000_000;
/// Expired state is kept for this much longer, so that it is still there when the clock is set back.
const CLOCK_BACK: Micros = 600_000_000;
/// How long a settled request is remembered. Redis remembers it until it can no longer be settled. That is not needed here, because a settlement that
/// was acknowledged is never repeated, and at thousands of requests per second it would take too much memory.
const REMEMBER: Micros = 60_000_000;
/// How long a budget's counter outlives its period.
const PERIOD_SLACK: Micros = 3 * 86_400 * 1_000_000;
/// The most rates that are copied at a time, which takes some ten microseconds.
const COPIED_AT_ONCE: usize = 256;

impl Cells {
    pub(crate) fn reserve(&mut self, ask: &Ask<'_>, now: Micros) -> StoreDecision {
        self.sweep(now);
        self.by_slot.get_or_default(&ask.limits.slot, &self.last).reserve(ask, now)
    }

    pub(crate) fn settle(&mut self, settlement: &Settlement, now: Micros) -> Settled {
        self.sweep(now);
        self.by_slot.get_or_default(&settlement.reservation.slot, &self.last).settle(settlement, now)
    }

    pub(crate) fn renew(&mut self, reservation: &Reservation, now: Micros) {
        if let Some(state) = self.by_slot.get_mut(&reservation.slot, &self.last) {
            state.renew(reservation, now);
        }
    }

    pub(crate) fn give_back(&mut self, slice: &Reservation, keep: &[Cost], now: Micros) {
        if let Some(state) = self.by_slot.get_mut(&slice.slot, &self.last) {
            state.give_back(slice, keep, now);
        }
    }

    pub(crate) fn look(&self, slot: &str, bucket: &Bucket, rule: &Rule, now: Micros) -> Counted {
        let unused = Counters::default();
        let state = self.by_slot.get(slot, &self.last).unwrap_or(&unused);
        let (left, full_in) = state.look(bucket, rule, now);
        let spent = rule.period().and_then(|period| state.spent_in(bucket, &period));
        Counted { left, full_in, running: spent.map_or(0, |spent| spent.running), rejected: spent.map_or(0, |spent| spent.rejected) }
    }

    pub(crate) fn restore(&mut self, slot: &Arc<str>, spent: &[SpentEntry]) {
        let state = self.by_slot.get_or_default(slot, &self.last);
        for entry in spent {
            let counter = state.counter(&entry.bucket, &entry.period);
            counter.amount = counter.amount.max(entry.used);
        }
    }

    pub(crate) fn keep_part(&mut self, slot: &Arc<str>, bucket: &Bucket, period: &Period, offer: Part) -> StoredPart {
        let counter = self.by_slot.get_or_default(slot, &self.last).counter(bucket, period);
        if offer.sequence >= counter.part.sequence.max(1) {
            counter.part = offer;
        }
        StoredPart { part: counter.part, spend: CellSpend { counted: counter.amount, running: counter.running } }
    }

    /// Sets all counters of money to zero. What running requests hold is then no longer counted, and their settlements take no counter below zero.
    /// True when anything was counted.
    pub(crate) fn forget_spent(&mut self) -> bool {
        let mut any = false;
        for state in self.by_slot.values_mut() {
            for spent in state.spent.named_mut().filter(|(name, _)| Bucket::counts_money(name)).flat_map(|(_, all)| all) {
                any |= std::mem::take(&mut spent.amount) > 0;
            }
        }
        any
    }

    /// Whether a rate has changed since this was asked the last time.
    pub(crate) fn have_rates_moved(&mut self) -> bool {
        let mut any = false;
        for state in self.by_slot.values_mut() {
            any |= std::mem::take(&mut state.moved);
        }
        any
    }

    /// Copies some rates that are not whole at `now`; returns where to go on, if there are more. A few at a time, so that no request waits long for
    /// the lock. Rates that a sweep moves between two calls may be left out. They are copied the next time, because the request that caused the sweep
    /// has also changed a rate.
    pub(crate) fn copy_rates(&self, Mark(organisation, first): Mark, now: Micros, into: &mut Vec<UsedRate>) -> Option<Mark> {
        let (slot, state) = self.by_slot.from(organisation).next()?;
        let some = state.arrivals.from(first).take(COPIED_AT_ONCE);
        let levels = some.map(|(name, arrival)| (name, arrival.level(FULL_SPEED, now).0)).filter(|(_, level)| *level > 0);
        into.extend(levels.map(|(name, level)| (slot.clone(), name.clone(), now + level)));
        let next = first + COPIED_AT_ONCE;
        Some(if state.arrivals.from(next).next().is_some() { Mark(organisation, next) } else { Mark(organisation + 1, 0) })
    }

    /// Takes over how much of a rate an earlier process has used.
    pub(crate) fn resume(&mut self, (slot, name, arrival): &UsedRate) {
        *self.by_slot.get_or_default(slot, &self.last).arrivals.get_or_default(name, &IndexHint::default()) = Arrival::at(*arrival);
    }

    fn sweep(&mut self, now: Micros) {
        if now < self.swept_at.saturating_add(SWEEP_EVERY) {
            return;
        }
        self.swept_at = now;
        self.by_slot.retain(|state| {
            state.sweep(now);
            !state.is_empty()
        });
    }
}

impl Counters {
    fn reserve(&mut self, ask: &Ask<'_>, now: Micros) -> StoreDecision {
        let looks: SmallVec<(i64, Micros), 4> = ask.rows.iter().map(|row| self.look(row.bucket, &row.rule, now)).collect();
        ask.rows.iter().filter(|row| row.bucket.share.is_some()).for_each(|row| self.follow_share(row, now));
        let held = self.reservations.get(&ask.id).filter(|held| held.until > now);
        if held.is_some() || self.settled.has(ask.id, now) {
            // The same id was asked before: the response is the same. A request that has been settled holds nothing.
            let costs = held.map_or(&[][..], |held| &held.costs);
            let given = looks.iter().enumerate().map(|(index, &(left, full_in))| Given {
                held: costs.get(index).copied().unwrap_or(0),
                left,
                full_in,
            });
            return StoreDecision::Granted(given.collect());
        }
        let mut rejection: Option<(usize, Micros)> = None;
        for (index, (row, &(available, _))) in ask.rows.iter().zip(&looks).enumerate() {
            if !row.bucket.limit.shadow && !row.fits(available - signed(self.outside(row))) {
                let wait = row.wait(available, now);
                if rejection.is_none_or(|(_, longest)| wait > longest) {
                    rejection = Some((index, wait));
                }
            }
        }
        if let Some((row, wait)) = rejection {
            let left = looks[row].0;
            let (running, standing) = ask.rows[row].rule.period().map_or((0, 0), |period| {
                let counter = self.counter(ask.rows[row].bucket, &period);
                counter.rejected = ask.rows[row].least;
                (counter.running, counter.standing)
            });
            return StoreDecision::Rejected { row, wait, left, running, standing, outside: self.outside(&ask.rows[row]) };
        }
        let mut costs = SmallVec::new();
        let given = ask.rows.iter().zip(looks).map(|(row, (available, full_in))| {
            let part = u64::try_from(available).unwrap_or(0).saturating_sub(self.outside(row)) / ask.divisor;
            let cost = row.want.min(part).max(row.needed);
            self.take(row, ask, cost, now);
            costs.push(cost);
            let full_in = if matches!(row.rule, Rule::Rate(_)) { full_in.saturating_add(cost) } else { full_in };
            Given { held: cost, left: available.saturating_sub(signed(cost)), full_in }
        });
        let given = given.collect();
        self.reservations.insert(ask.id, Held { until: now.saturating_add(ask.lifetime), costs, is_standing: ask.is_standing });
        StoreDecision::Granted(given)
    }

    fn look(&self, bucket: &Bucket, rule: &Rule, now: Micros) -> (i64, Micros) {
        match rule {
            Rule::Rate(rate) => {
                let arrival = self.arrivals.get(&bucket.key, &bucket.hint).copied().unwrap_or_default();
                let level = arrival.level(rate.speed, now).0.min(rate.furthest);
                (signed(rate.tolerance) - signed(level), level)
            }
            Rule::Slots { limit } => {
                let active = self.slots.get(&bucket.key).map_or(0, |slots| slots.iter().filter(|slot| slot.until > now).count());
                (signed(*limit) - i64::try_from(active).unwrap_or(i64::MAX), 0)
            }
            Rule::Budget { limit, period } => {
                (signed(*limit) - signed(self.spent_in(bucket, period).map_or(0, |spent| spent.amount)), period.end.saturating_sub(now))
            }
        }
    }

    /// From now on a rate refills at the speed of its present share.
    fn follow_share(&mut self, row: &Row<'_>, now: Micros) {
        if let (Rule::Rate(rate), Some(arrival)) = (&row.rule, self.arrivals.get_mut(&row.bucket.key, &row.bucket.hint))
            && let (level, speed) = arrival.level(rate.speed, now)
            && speed != rate.speed
        {
            *arrival = Arrival::of_level(level.min(rate.furthest), rate.speed, now);
        }
    }

    /// How much of a shared budget is beyond this cell's part.
    #[inline]
    fn outside(&self, row: &Row<'_>) -> Cost {
        let (Some(floor), Rule::Budget { limit, period }) = (row.floor, &row.rule) else { return 0 };
        limit.saturating_sub(self.spent_in(row.bucket, period).map_or(0, |spent| spent.part.total).max(floor))
    }

    fn spent_in(&self, bucket: &Bucket, period: &Period) -> Option<&Spent> {
        self.spent.get(&bucket.key, &bucket.hint)?.iter().find(|spent| spent.start == period.start)
    }

    fn take(&mut self, row: &Row<'_>, ask: &Ask<'_>, cost: Cost, now: Micros) {
        if cost == 0 {
            return;
        }
        let bucket = row.bucket;
        match &row.rule {
            Rule::Rate(rate) => self.move_arrival(bucket, signed(cost), now, rate),
            Rule::Slots { .. } => {
                let slots = self.slots.entry(bucket.key.clone()).or_default();
                slots.retain(|slot| slot.until > now.saturating_sub(CLOCK_BACK));
                lease(slots, ask.id, cost, now.saturating_add(LEASE.min(ask.lifetime)));
            }
            Rule::Budget { period, .. } => {
                let counter = self.counter(bucket, period);
                counter.amount = counter.amount.saturating_add(cost);
                counter.running = counter.running.saturating_add(cost);
                if ask.is_standing {
                    counter.standing = counter.standing.saturating_add(cost);
                }
                counter.rejected = 0;
            }
        }
    }

    fn settle(&mut self, settlement: &Settlement, now: Micros) -> Settled {
        let reservation = &settlement.reservation;
        if self.settled.has(reservation.id, now) {
            return Settled::Repeated;
        }
        let held = self.reservations.remove(&reservation.id);
        let settled = match &held {
            Some(held) if held.until > now => Settled::Applied,
            _ if reservation.expires_at > now => Settled::Restored,
            _ => Settled::Expired,
        };
        if settled != Settled::Expired {
            self.settled.insert(reservation.id, reservation.expires_at.saturating_add(DONE_SLACK).min(now.saturating_add(REMEMBER)));
        }
        for (index, (entry, &used)) in reservation.entries.iter().zip(&settlement.used).enumerate() {
            // Only budgets still count an expired reservation.
            let counted = held.as_ref().filter(|_| settled == Settled::Applied || entry.period.is_some());
            if counted.is_some() || settled == Settled::Restored {
                let cost = counted.and_then(|held| held.costs.get(index).copied()).unwrap_or(0);
                self.replace(entry, reservation, cost, used, now);
                self.free(entry, reservation.id, 0, cost);
                if let Some(period) = &entry.period
                    && counted.is_some_and(|held| held.is_standing)
                {
                    let counter = self.counter(&entry.bucket, period);
                    counter.standing = counter.standing.saturating_sub(cost);
                }
            }
        }
        settled
    }

    fn give_back(&mut self, slice: &Reservation, keep: &[Cost], now: Micros) {
        let Some(Held { until, costs, .. }) = self.reservations.get(&slice.id) else { return };
        if *until <= now {
            return;
        }
        let mut costs = costs.clone();
        for ((entry, held), &keep) in slice.entries.iter().zip(&mut costs).zip(keep) {
            if *held > keep {
                self.replace(entry, slice, *held - keep, 0, now);
                self.free(entry, slice.id, keep, *held);
                *held = keep;
            }
        }
        if let Some(held) = self.reservations.get_mut(&slice.id) {
            held.costs = costs;
        }
    }

    /// Counts what was `used` of a rate or a budget in place of what was `held`.
    fn replace(&mut self, entry: &Entry, reservation: &Reservation, held: Cost, used: Cost, now: Micros) {
        let delta = signed(used).saturating_sub(signed(held));
        if let Some(period) = &entry.period {
            let counter = self.counter(&entry.bucket, period);
            counter.amount = counter.amount.saturating_add_signed(delta);
            counter.running = counter.running.saturating_sub(held);
        } else if delta != 0
            && let Some(rate) = entry.bucket.rate_of(entry.amount, reservation.parts.into())
        {
            self.move_arrival(&entry.bucket, delta, now, &rate);
        }
    }

    fn move_arrival(&mut self, bucket: &Bucket, delta: i64, now: Micros, rate: &Rate) {
        // An entry of which nothing is used is kept, because it will soon be used again.
        let arrival = self.arrivals.get_or_default(&bucket.key, &bucket.hint);
        let (level, speed) = arrival.level(rate.speed, now);
        *arrival = Arrival::of_level(level.min(rate.furthest).saturating_add_signed(delta).min(rate.furthest), speed, now);
        self.moved = true;
    }

    /// Frees the slots of `holder` whose numbers are above `keep`; its reservation has `held` slots.
    fn free(&mut self, entry: &Entry, holder: Ulid, keep: Cost, held: Cost) {
        if entry.bucket.meter() != Meter::Slots {
            return;
        }
        if let Some(slots) = self.slots.get_mut(&entry.bucket.key) {
            slots.retain(|slot| slot.holder != holder || slot.number <= keep || slot.number > held);
        }
    }

    fn renew(&mut self, reservation: &Reservation, now: Micros) {
        let Some(Held { until, costs, .. }) = self.reservations.get_mut(&reservation.id) else { return };
        if *until <= now {
            return;
        }
        *until = reservation.expires_at.max(*until);
        for (entry, &held) in reservation.entries.iter().zip(&*costs) {
            if entry.bucket.meter() == Meter::Slots && held > 0 {
                let slots = self.slots.entry(entry.bucket.key.clone()).or_default();
                lease(slots, reservation.id, held, now.saturating_add(LEASE).min(*until));
            }
        }
    }

    fn counter(&mut self, bucket: &Bucket, period: &Period) -> &mut Spent {
        let all = self.spent.get_or_default(&bucket.key, &bucket.hint);
        let index = match all.iter().position(|spent| spent.start == period.start) {
            Some(index) => index,
            None => {
                all.push(Spent {
                    start: period.start,
                    end: period.end,
                    amount: 0,
                    running: 0,
                    standing: 0,
                    rejected: 0,
                    part: Part::default(),
                });
                all.len() - 1
            }
        };
        &mut all[index]
    }

    fn sweep(&mut self, now: Micros) {
        self.settled.forget(now, REMEMBER);
        let now = now.saturating_sub(CLOCK_BACK);
        self.arrivals.retain(|arrival| arrival.level(FULL_SPEED, now).0 > 0);
        self.spent.retain(|all| {
            all.retain(|spent| spent.end.saturating_add(PERIOD_SLACK) > now);
            !all.is_empty()
        });
        self.slots.retain(|_, slots| {
            slots.retain(|slot| slot.until > now);
            !slots.is_empty()
        });
        self.reservations.retain(|_, held| held.until.saturating_add(PERIOD_SLACK) > now);
    }

    fn is_empty(&self) -> bool {
        self.arrivals.is_empty()
            && self.spent.is_empty()
            && self.slots.is_empty()
            && self.reservations.is_empty()
            && self.settled.is_empty()
    }
}

/// Leases slots 1 to `count` to a holder. A slot that it has already gets the new end. A lease ends with its reservation at the latest, so that no
/// old slots are left when the same id is used again later.
fn lease(slots: &mut Vec<Slot>, holder: Ulid, count: Cost, until: Micros) {
    let count = count.min(MOST_SLOTS);
    slots.retain(|slot| slot.holder != holder || slot.number > count);
    slots.extend((1..=count).map(|number| Slot { holder, number, until }));
}
