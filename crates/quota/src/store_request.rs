//! The request that every quota store gets, and the conversion of its result to a decision.
//!
//! All division and calendar arithmetic happens here, so a store only compares and adds integers. That keeps the memory store and the Lua
//! scripts equivalent.

use std::sync::Arc;
use std::time::Duration;

use smallvec::SmallVec;
use ulid::Ulid;

use crate::bucket::{Bucket, Cost, Rule};
use crate::clock::Micros;
use crate::decision::{Decision, Entry, Mode, Rejection, Reservation};
use crate::gcra::{FULL_SPEED, scaled};
use crate::limit::{Limit, StoreDown};
use crate::period::Period;
use crate::set::{LimitSet, Selection};
use crate::share::Allowance;
use crate::store::{Basis, Remaining, ReserveRequest, SliceRequest};
use crate::usage::Usage;

/// How long a slot is held without being renewed.
pub(crate) const LEASE: Micros = 60_000_000;
/// How long a client is told to wait for a slot. A guess: nobody knows when a running request ends.
pub(crate) const SLOT_WAIT: Micros = 1_000_000;
/// How much longer than the reservation its `done` marker is kept, because clocks may differ.
pub(crate) const DONE_SLACK: Micros = 60_000_000;

/// One limit's part of a question.
#[derive(Debug)]
pub(crate) struct Row<'a> {
    pub(crate) bucket: &'a Arc<Bucket>,
    pub(crate) rule: Rule,
    pub(crate) amount: u64,
    /// The least that is useful: if less is available, the request is rejected.
    pub(crate) least: Cost,
    /// The most that is granted.
    pub(crate) want: Cost,
    /// What is reserved at least: `least`, or the worst case of a request that has not earned its estimate.
    pub(crate) needed: Cost,
    /// What must be left beside `needed`.
    pub(crate) margin: Cost,
    /// See [`Allowance::floor`].
    pub(crate) floor: Option<u64>,
}

/// A question to a store.
#[derive(Debug)]
pub(crate) struct Ask<'a> {
    pub(crate) id: Ulid,
    pub(crate) limits: &'a LimitSet,
    pub(crate) selection: Selection,
    pub(crate) rows: SmallVec<Row<'a>, 4>,
    pub(crate) divisor: u64,
    pub(crate) lifetime: Micros,
    pub(crate) parts: u32,
    /// The most that budgets count for it if it is never settled.
    pub(crate) likely_cost: Cost,
    pub(crate) is_standing: bool,
}

/// A store's bare response.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum StoreDecision {
    /// Per row: what was granted, what is left after that, and the microseconds until the limit is whole again.
    Granted(SmallVec<Given, 4>),
    /// The row whose limit rejects, how long it will reject, what is left of it, what running requests hold of a budget, the standing
    /// reservations among that, and how much of a shared one is beyond this cell's part.
    Rejected { row: usize, wait: Micros, left: i64, running: Cost, standing: Cost, outside: Cost },
}

/// A counter as a store has read it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Counted {
    pub(crate) left: i64,
    pub(crate) full_in: Micros,
    pub(crate) running: Cost,
    /// What the last request needed of a budget, if that rejected it.
    pub(crate) rejected: Cost,
}

/// A store's numbers of one row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Given {
    pub(crate) held: Cost,
    pub(crate) left: i64,
    pub(crate) full_in: Micros,
}

impl<'a> Ask<'a> {
    /// One request, counted against one of `parts` counters.
    pub(crate) fn reserve(request: &ReserveRequest<'a>, now: Micros, parts: u32) -> Self {
        let limits: &'a LimitSet = request.limits;
        let rows = limits
            .buckets(request.selection)
            .map(|bucket| Row::new(bucket, limits.on_store_down, now, parts, &request.estimate).with_basis(request));
        Self {
            id: request.id,
            limits,
            selection: request.selection,
            rows: rows.collect(),
            divisor: 1,
            lifetime: micros(request.lifetime),
            parts,
            // A budget of requests counts 1.
            likely_cost: Rule::countable(request.estimate.micro_dollars).max(1),
            is_standing: request.terms.is_standing,
        }
    }

    /// A slice: at least one request, at most a twentieth of each limit.
    pub(crate) fn slice(request: &SliceRequest<'a>, now: Micros) -> Self {
        let limits: &'a LimitSet = request.limits;
        let rows = limits.buckets(request.selection).map(|bucket| {
            let row = Row::new(bucket, limits.on_store_down, now, 1, &request.least);
            let rule = row.rule;
            let hoped = match rule {
                Rule::Slots { .. } => u64::from(request.slots),
                Rule::Rate(_) | Rule::Budget { .. } => rule.cost(&bucket.limit, &request.want),
            };
            Row { want: hoped.min(rule.capacity() / LARGEST_PART).max(row.least), ..row }
        });
        let divisor = u64::from(request.divisor.max(1));
        Self {
            id: request.id,
            limits,
            selection: request.selection,
            rows: rows.collect(),
            divisor,
            lifetime: micros(request.lifetime),
            parts: 1,
            likely_cost: Rule::countable(u64::MAX),
            is_standing: false,
        }
    }

    /// A reservation that holds nothing: for a request whose response was lost.
    pub(crate) fn blank(&self, now: Micros) -> Reservation {
        let entries = self.rows.iter().map(|row| Entry {
            bucket: row.bucket.clone(),
            period: row.rule.period(),
            amount: row.amount,
            held: 0,
            remaining: 0,
            reset_after: None,
        });
        Reservation {
            id: self.id,
            expires_at: now.saturating_add(self.lifetime),
            mode: Mode::Exact,
            parts: 1,
            slot: self.limits.slot.clone(),
            key: self.limits.holder.clone(),
            selection: self.selection,
            entries: entries.collect(),
            unenforced: 0,
            spared: 0,
            is_standing: false,
            is_renewed: false,
        }
    }

    /// The decision behind a verdict given at `now`.
    pub(crate) fn decision(&self, verdict: StoreDecision, now: Micros, mode: Mode) -> Decision {
        match verdict {
            StoreDecision::Granted(given) => {
                let mut unenforced = 0;
                let entries = self.rows.iter().zip(given).enumerate().map(|(index, (row, given))| {
                    if row.bucket.limit.shadow && given.left < 0 {
                        unenforced |= 1 << index;
                    }
                    Entry {
                        bucket: row.bucket.clone(),
                        period: row.rule.period(),
                        amount: row.amount,
                        held: given.held,
                        remaining: amount_left(&row.rule, given.left),
                        reset_after: reset_after(&row.rule, given.full_in),
                    }
                });
                let entries = entries.collect();
                Decision::Allowed(Reservation {
                    id: self.id,
                    expires_at: now.saturating_add(self.lifetime),
                    mode,
                    parts: self.parts,
                    slot: self.limits.slot.clone(),
                    key: self.limits.holder.clone(),
                    selection: self.selection,
                    entries,
                    unenforced,
                    spared: 0,
                    is_standing: self.is_standing,
                    is_renewed: false,
                })
            }
            StoreDecision::Rejected { row, wait, left, running, standing, outside } => {
                let row = &self.rows[row];
                // Too big means larger than the whole limit, not larger than this region's or this edge's part of it.
                let whole = row.bucket.rule(row.bucket.limit.amount, now, 1).capacity();
                let too_big = if let Rule::Rate(_) = row.rule { whole == 0 && row.least > 0 } else { row.least > whole };
                let unspent = left.saturating_add_unsigned(running);
                let waits = wait < Period::NEVER && !too_big;
                Decision::Rejected(Rejection {
                    retry_after: waits.then(|| Duration::from_micros(row.at_its_speed(wait))),
                    remaining: amount_left(&row.rule, left),
                    running,
                    standing,
                    outside,
                    needed: row.least,
                    is_by_running: (running > 0 || outside > 0) && signed(row.least) <= unspent,
                    too_big,
                    ..Rejection::by(row.bucket, mode)
                })
            }
        }
    }
}

impl<'a> Row<'a> {
    /// A limit's row for a key with this policy, in one of `parts` counters.
    #[inline]
    fn new(bucket: &'a Arc<Bucket>, policy: StoreDown, now: Micros, parts: u32, usage: &Usage) -> Self {
        let Allowance { amount, floor, .. } = bucket.allowance(now, policy);
        let rule = bucket.rule(amount, now, parts.into());
        let least = capped(rule, &bucket.limit, usage);
        Self { bucket, rule, amount, least, want: least, needed: least, margin: 0, floor }
    }

    #[inline]
    fn with_basis(mut self, request: &ReserveRequest<'_>) -> Self {
        let limit = &self.bucket.limit;
        let (padding, margin) = match request.terms.basis {
            Basis::Likely => return self,
            Basis::LikelyBeside { margin } => (0, margin),
            Basis::WorstCase { margin } => (request.estimate.padding, margin),
        };
        if limit.is_postpaid_budget() && !limit.shadow && !(limit.per_user && request.terms.spares_users) {
            self.needed = Rule::countable(self.least.saturating_add(padding));
            self.margin = Rule::countable(margin);
        }
        self
    }

    /// How long a wait takes that the store has counted in the time of the whole rate. A region that asks gets at least an equal part.
    fn at_its_speed(&self, wait: Micros) -> Micros {
        let (Rule::Rate(rate), Some(share)) = (&self.rule, self.bucket.share()) else { return wait };
        scaled(wait, FULL_SPEED, rate.speed.max(FULL_SPEED / share.leader().parts()))
    }

    /// Whether the request fits if so much is `available`.
    pub(crate) fn fits(&self, available: i64) -> bool {
        signed(self.needed.saturating_add(self.margin)) <= available
    }

    /// How long until `least` is available, when only `available` is there now.
    pub(crate) fn wait(&self, available: i64, now: Micros) -> Micros {
        match &self.rule {
            Rule::Rate(_) => self.least.saturating_sub_signed(available),
            Rule::Slots { .. } => SLOT_WAIT,
            Rule::Budget { period, .. } if period.end == Period::NEVER => Period::NEVER,
            Rule::Budget { period, .. } => period.end.saturating_sub(now),
        }
    }
}

/// What is shown of one limit, from a store's numbers.
pub(crate) fn remaining(bucket: &Arc<Bucket>, rule: &Rule, Counted { left, full_in, running, rejected }: Counted) -> Remaining {
    let remaining = amount_left(rule, left);
    let used = i64::try_from(rule.capacity()).unwrap_or(i64::MAX).saturating_sub(left);
    Remaining {
        bucket: bucket.clone(),
        used: rule.amount(u64::try_from(used).unwrap_or(0)),
        running,
        remaining,
        is_rejecting: rejected > running.saturating_add_signed(remaining),
        reset_after: reset_after(rule, full_in),
    }
}

/// A limit's numbers for showing them.
pub(crate) fn rule(bucket: &Bucket, now: Micros) -> Rule {
    bucket.rule(bucket.allowance(now, StoreDown::Local).amount, now, 1)
}

/// A request larger than a rate's burst is reserved as the burst; the rest becomes a debt when it is settled. Otherwise it could never pass.
fn capped(rule: Rule, limit: &Limit, usage: &Usage) -> Cost {
    let cost = rule.cost(limit, usage);
    match rule {
        Rule::Rate(rate) if rate.tolerance > 0 => cost.min(rate.tolerance),
        Rule::Rate(_) | Rule::Slots { .. } | Rule::Budget { .. } => cost,
    }
}

fn amount_left(rule: &Rule, left: i64) -> i64 {
    let amount = i64::try_from(rule.amount(left.unsigned_abs())).unwrap_or(i64::MAX);
    if left < 0 { -amount } else { amount }
}

fn reset_after(rule: &Rule, full_in: Micros) -> Option<Micros> {
    match rule {
        Rule::Rate(_) => Some(full_in),
        Rule::Slots { .. } => None,
        Rule::Budget { period, .. } => (period.end < Period::NEVER).then_some(full_in),
    }
}

pub(crate) fn signed(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

pub(crate) fn micros(duration: Duration) -> Micros {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

/// A slice is at most a twentieth of the limit: what lies idle in slices stays small.
const LARGEST_PART: u64 = 20;
