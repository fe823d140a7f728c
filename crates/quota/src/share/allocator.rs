//! The leader's allocator of a global rate or concurrency limit. Pure.
//!
//! Each cell gets what it needs, and an equal part of the spare. If that is more than the limit, the largest needs are cut to the same amount. The
//! leased shares never add up to more than the limit, whatever messages are lost or late:
//!
//! - An assignment is a response to a report, and its lease runs from when the *report was sent*, by the reporter's own clock. The leader counts from
//!   when it received the report, which is later. Only the speeds of the clocks must agree (to 1 %), not their times.
//! - A share grows only by what is free. What is not free is, for every other cell, the largest share that any of its edges may still hold, or the
//!   slots that it has in use. An assignment counts from when it is sent until it expires or a newer one is acknowledged.
//! - A new leader does not know the leases of the previous one, so it enlarges no share until all of them are over ([`Quiet`]). Meanwhile it prolongs
//!   the shares that edges report to hold: together these were within the limit.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::message::{Assign, Member, ShareReport};
use crate::clock::Micros;

/// How long a share of a rate is valid without a newer report.
pub const SHARE_LEASE: Micros = 15_000_000;
/// The speeds of two clocks may differ by this part: 1 %.
const RATE_ERROR: u64 = 100;
/// Demand is smoothed over this time.
const SMOOTHING: Micros = 8_000_000;
/// While no request waits, all shares stay as they are unless one would change by more than this part, a twentieth. Each change costs messages.
const STEADY_PART: u64 = 20;

/// A new leader's time of silence, in which it enlarges no share.
#[derive(Debug, Clone, Copy)]
pub struct Quiet {
    /// No share grows before this time.
    pub until: Micros,
    /// A share that an edge holds is prolonged when at least this much of its lease is left: then the previous leader cannot have given it to another
    /// cell.
    pub guard: Micros,
}

impl Quiet {
    /// For a leader that took over at `now`, when the previous one may have continued for `overlap` without knowing that it was replaced.
    pub fn after(now: Micros, overlap: Micros) -> Self {
        Self { until: now.saturating_add(counted(SHARE_LEASE)).saturating_add(counted(overlap)), guard: counted(overlap) }
    }

    /// For a leader that has no predecessor.
    pub const NONE: Self = Self { until: 0, guard: 0 };
}

/// The shares of one limit.
#[derive(Debug)]
pub struct Allocator {
    amount: u64,
    is_concurrency: bool,
    /// How many cells share it, idle ones included.
    parts: u64,
    cells: BTreeMap<Arc<str>, Cell>,
    sequence: u64,
    quiet: Quiet,
}

#[derive(Debug, Default)]
struct Cell {
    edges: BTreeMap<Arc<str>, Edge>,
    /// Assignments that edges may hold, oldest first. The last one is the current response to reports.
    sent: VecDeque<Sent>,
    /// See [`ShareReport::used`].
    used: u64,
    /// When that was last more than 0.
    used_at: Micros,
    /// What the cell should have.
    target: u64,
}

#[derive(Debug, Clone, Copy)]
struct Edge {
    holding: u64,
    demand: u64,
    wanted: u64,
    heard: Micros,
}

#[derive(Debug, Clone, Copy)]
struct Sent {
    sequence: u64,
    amount: u64,
    /// When the last edge that holds this assignment stops using it, if it gets no newer one before.
    until: Micros,
}

impl Allocator {
    /// Call [`Allocator::set_amount`] next. `sequence` must be larger than that of any earlier leader.
    pub fn new(is_concurrency: bool, sequence: u64, quiet: Quiet) -> Self {
        Self { amount: 0, is_concurrency, parts: 1, cells: BTreeMap::new(), sequence, quiet }
    }

    /// Sets the limit, and how many cells share it.
    pub fn set_amount(&mut self, amount: u64, parts: u64) {
        self.amount = amount;
        self.parts = parts.max(1);
    }

    /// Receives a report and responds to it.
    pub fn report(&mut self, member: &Member<'_>, report: &ShareReport, now: Micros) -> Assign {
        self.sequence = self.sequence.max(report.holding);
        // How often requests arrive says nothing about the slots that they take.
        let demand = if self.is_concurrency { 0 } else { report.demand };
        self.cells.entry(Arc::clone(member.cell)).or_default().hear(member.edge, report, demand, now);
        self.cells.retain(|_, cell| cell.forget_lost(now));
        let is_quiet = now < self.quiet.until;
        if !is_quiet {
            self.set_targets();
        }
        let others = self.cells.iter().filter(|(name, _)| *name != member.cell);
        let taken: u64 = others.map(|(_, cell)| cell.may_hold(now).max(if self.is_concurrency { cell.used } else { 0 })).sum();
        let most = self.most_for(member.cell);
        let Some(cell) = self.cells.get_mut(member.cell) else { return Assign::default() };
        if is_quiet && report.left >= self.quiet.guard {
            cell.target = cell.target.max(report.amount);
        }
        // In the time of silence the target is what an edge has proved to hold. What is free is not known yet.
        let amount = cell.target.min(self.amount.saturating_sub(if is_quiet { 0 } else { taken }));
        if !cell.sent.back().is_some_and(|newest| newest.amount == amount && newest.sequence >= report.holding) {
            self.sequence += 1;
            cell.sent.push_back(Sent { sequence: self.sequence, amount, until: 0 });
        }
        let Some(newest) = cell.sent.back_mut() else { return Assign::default() };
        newest.until = now.saturating_add(counted(SHARE_LEASE));
        Assign {
            report: report.id,
            sequence: newest.sequence,
            amount,
            lease: SHARE_LEASE,
            left: if is_quiet { 0 } else { most.saturating_sub(amount) },
            is_provisional: is_quiet,
            ..Assign::default()
        }
    }

    fn set_targets(&mut self) {
        let mut targets = self.fair(Cell::need);
        let spare = self.amount.saturating_sub(targets.iter().sum()) / self.parts.max(targets.len() as u64);
        targets.iter_mut().for_each(|target| *target += spare);
        let moves = |(cell, new): (&Cell, &u64)| {
            (cell.wanted() > 0 && *new > cell.target) || new.abs_diff(cell.target) * STEADY_PART > cell.target.max(*new)
        };
        if self.cells.values().zip(&targets).any(moves) || self.cells.values().map(|cell| cell.target).sum::<u64>() > self.amount {
            self.cells.values_mut().zip(targets).for_each(|(cell, target)| cell.target = target);
        }
    }

    /// What a cell would get if it needed everything.
    fn most_for(&self, name: &str) -> u64 {
        let Some(own) = self.cells.get(name) else { return 0 };
        let shares = self.fair(|cell| if std::ptr::eq(cell, own) { self.amount } else { cell.need() });
        self.cells.values().zip(shares).find(|(cell, _)| std::ptr::eq(*cell, own)).map_or(0, |(_, share)| share)
    }

    /// The max-min fair division of the limit, in the order of the cells. Single slots go to those that use the fewest, and then to the one that has
    /// waited longest, so that cells take turns.
    fn fair(&self, need: impl Fn(&Cell) -> u64) -> Vec<u64> {
        let mut shares: Vec<u64> = self.cells.values().map(need).collect();
        let mut unmet: Vec<(usize, &Cell)> = self.cells.values().enumerate().collect();
        let mut rest = self.amount;
        while let Some(level) = rest.checked_div(unmet.len() as u64) {
            let count = unmet.len();
            for (index, _) in unmet.extract_if(.., |(index, _)| shares[*index] <= level) {
                rest -= shares[index];
            }
            if unmet.len() == count {
                unmet.sort_by_key(|(_, cell)| (cell.used, Reverse(cell.target), cell.used_at));
                for (rank, (index, _)) in (0..).zip(unmet.drain(..)) {
                    shares[index] = level + u64::from(rank < rest % count as u64);
                }
            }
        }
        shares
    }

    /// Whether no cell holds anything. Then this allocator can be dropped, and made again later without a time of silence.
    pub fn is_idle(&self, now: Micros) -> bool {
        self.cells.values().all(|cell| cell.edges.values().all(|edge| edge.is_lost(now)))
    }

    /// The newest share of each cell, for people and metrics.
    pub fn shares(&self, now: Micros) -> impl Iterator<Item = (&Arc<str>, u64)> {
        self.cells
            .iter()
            .map(move |(name, cell)| (name, cell.sent.back().filter(|newest| now < newest.until).map_or(0, |sent| sent.amount)))
    }

    /// The whole limit.
    pub fn amount(&self) -> u64 {
        self.amount
    }
}

impl Edge {
    /// Whether the edge has been silent for longer than any lease.
    fn is_lost(&self, now: Micros) -> bool {
        now >= self.heard.saturating_add(counted(SHARE_LEASE))
    }
}

impl Cell {
    fn hear(&mut self, name: &Arc<str>, report: &ShareReport, demand: u64, now: Micros) {
        let mut edge = Edge { holding: report.holding, demand, wanted: report.wanted, heard: now };
        if let Some(before) = self.edges.get(name) {
            edge.holding = edge.holding.max(before.holding);
            edge.demand = blend(before.demand, demand, now.saturating_sub(before.heard));
        }
        self.edges.insert(Arc::clone(name), edge);
        self.used = report.used.unwrap_or(0);
        if self.used > 0 {
            self.used_at = now;
        }
    }

    fn need(&self) -> u64 {
        let demand = self.edges.values().map(|edge| edge.demand).fold(0, u64::saturating_add);
        demand.max(self.used.saturating_add(self.wanted()))
    }

    fn wanted(&self) -> u64 {
        self.edges.values().map(|edge| edge.wanted).fold(0, u64::saturating_add)
    }

    /// The most that any of its edges may use now.
    fn may_hold(&self, now: Micros) -> u64 {
        self.sent.iter().filter(|sent| now < sent.until).map(|sent| sent.amount).max().unwrap_or(0)
    }

    /// Drops silent edges, and assignments that have expired or that every edge has replaced. Returns whether an edge is left.
    fn forget_lost(&mut self, now: Micros) -> bool {
        self.edges.retain(|_, edge| !edge.is_lost(now));
        let Some(oldest) = self.edges.values().map(|edge| edge.holding).min() else { return false };
        while self.sent.len() > 1 && self.sent.front().is_some_and(|sent| sent.sequence < oldest || now >= sent.until) {
            self.sent.pop_front();
        }
        true
    }
}

/// A lease as the leader counts it: a little longer, because the clock of an edge may run slower.
pub(super) const fn counted(lease: Micros) -> Micros {
    lease + lease / RATE_ERROR
}

/// A moving average: after `SMOOTHING` the new value counts whole.
fn blend(old: u64, new: u64, passed: Micros) -> u64 {
    let passed = u128::from(passed.min(SMOOTHING));
    let whole = u128::from(SMOOTHING);
    u64::try_from((u128::from(old) * (whole - passed) + u128::from(new) * passed) / whole).unwrap_or(u64::MAX)
}
