//! The leader's allocator of a global budget to regions.
//!
//! Pure, as [`super::Allocator`]. A grant is a total since the period began: a cell admits a request only if what it has spent and holds, with the
//! request, stays within it. So the sum of the grants bounds what can be spent, whatever messages are lost or late. Two things differ from a rate:
//!
//! - What was spent does not come back. A grant counts until every edge of its cell has confirmed a smaller one, and what was spent always counts. An
//!   edge that has become silent can spend from its grant only until its lease (10 min) is over.
//! - A new home must know what the previous one has granted. So a grant is agreed on before any edge is told ([`BudgetAllocator::pending`], then
//!   [`BudgetAllocator::agreed`]), and a new home begins with what was agreed: there is no time of silence.
//!
//! An *optimistic* budget is spent without grants while it is far from its end. Its grants then only follow what was spent, in a few large steps, so that
//! a new home knows it.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::clock::Micros;
use crate::share::allocator::{Assign, Member, ShareReport, counted};
use crate::share::totals::{CellSpend, total_for};

/// How long a grant may be spent from without a newer report.
pub const GRANT_LEASE: Micros = 600_000_000;
/// A grant is this part of what is left ...
const GRANT_PART: u64 = 100;
/// ... but at least a dollar, or so many requests.
const LEAST_MONEY: u64 = 1_000_000;
const LEAST_REQUESTS: u64 = 10;
/// What a cell has spent without a grant is agreed on in steps of this part of the budget.
const STEP_PART: u64 = 20;

/// A grant that is to be agreed on: what one cell may spend in all.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrantRow {
    /// The cell.
    pub cell: Arc<str>,
    /// The total since the period began.
    pub total: u64,
}

/// The grants of one budget in one period.
#[derive(Debug)]
pub struct BudgetAllocator {
    amount: u64,
    least: u64,
    /// How many cells share an optimistic budget.
    optimistic: Option<u64>,
    cells: BTreeMap<Arc<str>, Cell>,
    sequence: u64,
}

#[derive(Debug, Default)]
struct Cell {
    edges: BTreeMap<Arc<str>, Edge>,
    /// The agreed grant: the largest total that any edge of the cell may still use.
    granted: u64,
    /// What the cell should be granted; more than `granted` while a larger grant is being agreed on.
    asked: u64,
    /// What its edges may be told: `granted`, or less while a smaller grant is being agreed on.
    usable: u64,
    /// What its edges are told now, at most `usable`.
    announced: u64,
    sequence: u64,
    /// Of an optimistic budget: the newest report, and the totals that the cell may have been spending up to before it and may now.
    latest: Option<CellSpend>,
    without_grant: [u64; 2],
}

#[derive(Debug, Clone, Copy)]
struct Edge {
    holding: u64,
    spent: u64,
    wanted: u64,
    demand: u64,
    heard: Micros,
}

impl BudgetAllocator {
    /// The grants of a budget of `amount`: micro-dollars, or requests. `granted` is what is agreed; `sequence` must be larger than that of
    /// any earlier home.
    pub fn new(amount: u64, is_money: bool, granted: impl IntoIterator<Item = (Arc<str>, u64)>, sequence: u64) -> Self {
        let mut allocator =
            Self { amount, least: if is_money { LEAST_MONEY } else { LEAST_REQUESTS }, optimistic: None, cells: BTreeMap::new(), sequence };
        for (name, granted) in granted {
            allocator.sequence += 1;
            // The previous home may have told the edges any total up to this one.
            let cell =
                Cell { granted, asked: granted, usable: granted, announced: granted, sequence: allocator.sequence, ..Cell::default() };
            allocator.cells.insert(name, cell);
        }
        allocator
    }

    /// The declaration has changed.
    pub fn set_amount(&mut self, amount: u64) {
        self.amount = amount;
    }

    /// Makes it optimistic: each of so many `cells` knows what the others have spent.
    pub fn set_optimistic(&mut self, cells: u64) {
        self.optimistic = Some(cells);
        for cell in self.cells.values_mut().filter(|cell| cell.latest.is_none()) {
            cell.latest = Some(CellSpend { counted: if cell.edges.is_empty() { cell.granted } else { cell.spent() }, running: 0 });
        }
    }

    /// What each cell has spent of an optimistic budget.
    pub fn spend(&self) -> impl Iterator<Item = (&Arc<str>, CellSpend)> {
        self.cells.iter().filter_map(|(name, cell)| Some((name, cell.latest?)))
    }

    /// Has all that was spent agreed on, for the cells of an optimistic budget whose edges have become silent.
    pub fn close_silent_cells(&mut self, now: Micros) {
        let not_granted = self.not_granted();
        for cell in self.cells.values_mut().filter(|cell| cell.latest.is_some() && !cell.edges.is_empty()) {
            cell.forget_lost(now);
            if cell.edges.is_empty() {
                cell.latest = Some(CellSpend { counted: cell.spent(), running: 0 });
                cell.asked = cell.asked.max(cell.spent().min(cell.granted + not_granted));
            }
        }
    }

    /// Receives a report and responds to it.
    pub fn report(&mut self, member: &Member<'_>, report: &ShareReport, now: Micros) -> Assign {
        self.sequence = self.sequence.max(report.holding);
        let cell = self.cells.entry(member.cell.clone()).or_default();
        let heard = Edge { holding: report.holding, spent: report.spent, wanted: report.wanted, demand: report.demand, heard: now };
        let edge = cell.edges.entry(member.edge.clone()).or_insert(heard);
        *edge = Edge { holding: edge.holding.max(report.holding), ..heard };
        cell.forget_lost(now);
        self.note_spend(member.cell, CellSpend { counted: report.spent, running: report.running });
        self.decide(member.cell);
        if self.cells.get(member.cell).is_some_and(|cell| cell.sequence < report.holding) {
            // Another leader has responded since; this leader's response must have a newer sequence.
            self.sequence += 1;
            let sequence = self.sequence;
            if let Some(cell) = self.cells.get_mut(member.cell) {
                cell.sequence = sequence;
            }
        }
        let left = self.left_for(member.cell);
        let (sequence, amount) = self.cells.get(member.cell).map_or((0, 0), |cell| (cell.sequence, cell.announced));
        Assign { report: report.id, sequence, amount, floor: 0, lease: GRANT_LEASE, left }
    }

    /// Grants that are to be agreed on: larger ones that cells wait for and, unless `only_larger`, smaller ones that every edge has confirmed.
    /// Smaller ones bind from now on. A home that has just taken over must not lower a grant, because the previous home may still tell edges the old
    /// one.
    pub fn pending(&mut self, only_larger: bool) -> Vec<GrantRow> {
        let due = self.cells.iter_mut().filter_map(|(name, cell)| {
            let total = if cell.asked > cell.granted { cell.asked } else { cell.confirmed().filter(|_| !only_larger)? };
            cell.usable = cell.usable.min(total);
            Some(GrantRow { cell: name.clone(), total })
        });
        due.collect()
    }

    /// A grant was agreed on. Call this only when that is certain: until then the grant counts anyway.
    pub fn agreed(&mut self, cell: &str, total: u64) {
        let Some(cell) = self.cells.get_mut(cell) else { return };
        let grows = total > cell.granted;
        cell.granted = total;
        cell.usable = total;
        if grows {
            self.sequence += 1;
            cell.announced = total;
            cell.sequence = self.sequence;
        }
    }

    /// The larger grant will not be agreed on, because the budget does not allow it.
    pub fn rejected(&mut self, cell: &str) {
        if let Some(cell) = self.cells.get_mut(cell) {
            cell.asked = cell.granted;
        }
    }

    /// The most that can be spent under all grants, those included that are still being agreed on.
    pub fn may_be_spent(&self) -> u64 {
        self.cells.values().map(Cell::holds).sum()
    }

    /// What each cell may spend in all.
    pub fn grants(&self) -> impl Iterator<Item = (&Arc<str>, u64)> {
        self.cells.iter().map(|(name, cell)| (name, cell.granted))
    }

    /// Whether all edges have been silent for longer than a lease, and no grant waits to be agreed on. The agreed grants are then all there is to
    /// know.
    pub fn is_idle(&self, now: Micros) -> bool {
        self.cells.values().all(|cell| cell.asked <= cell.granted && cell.edges.values().all(|edge| edge.is_lost(now)))
    }

    /// The newest sequence that was given out.
    pub fn sequence(&self) -> u64 {
        self.sequence
    }

    fn note_spend(&mut self, name: &str, spend: CellSpend) {
        let Some(cells) = self.optimistic else { return };
        let mut total = total_for(name, self.spend().map(|(cell, spend)| (&**cell, spend)));
        let Some(cell) = self.cells.get_mut(name) else { return };
        let before = cell.without_grant[1].max(total.without_grant(self.amount, cells));
        total.own = spend.counted;
        cell.without_grant = [before, total.without_grant(self.amount, cells)];
        cell.latest = Some(spend);
    }

    fn decide(&mut self, name: &str) {
        let spent: u64 = self.cells.values().map(|cell| cell.spent()).sum();
        let step = (self.amount / STEP_PART).max(1);
        let least = if self.optimistic.is_some() { self.least.min(step) } else { self.least };
        let slack = (self.amount.saturating_sub(spent) / GRANT_PART).max(least);
        let not_granted = self.not_granted();
        let free = self.free();
        let starving = free == 0 && self.cells.iter().any(|(other, cell)| **other != *name && cell.lacks());
        let Some(cell) = self.cells.get_mut(name) else { return };
        let used = cell.spent();
        let wanted = cell.wanted();
        let active = cell.is_active();
        let need = used.saturating_add(wanted);
        let is_far_from_end = need.saturating_add(slack / 2) < cell.without_grant[1];
        let ahead = if active && !starving && !is_far_from_end { slack } else { 0 };
        let desired = need.saturating_add(ahead);
        if is_far_from_end && cell.announced <= need {
            let settled = used.saturating_sub(cell.latest.map_or(0, |latest| latest.running));
            if settled >= cell.granted + step {
                cell.asked = cell.asked.max(settled.min(cell.granted + not_granted));
            }
        } else if cell.announced < need.saturating_add(ahead / 2) {
            // Half of what was granted ahead is used.
            if desired <= cell.usable {
                self.sequence += 1;
                cell.announced = desired;
                cell.sequence = self.sequence;
            } else {
                // An amount that was already asked for is not lowered before it is known whether it was agreed on.
                cell.asked = cell.asked.max(desired.min(cell.holds().saturating_add(free)).min(cell.granted + not_granted));
                if cell.announced < cell.usable {
                    self.sequence += 1;
                    cell.announced = cell.usable;
                    cell.sequence = self.sequence;
                }
            }
        } else if cell.announced > need.saturating_add(ahead.saturating_mul(2)) && cell.asked <= cell.granted {
            self.sequence += 1;
            cell.announced = desired;
            cell.asked = desired;
            cell.sequence = self.sequence;
        }
    }

    /// No more than this can be agreed on, even if more was spent.
    fn not_granted(&self) -> u64 {
        self.amount.saturating_sub(self.cells.values().map(|cell| cell.granted).sum())
    }

    /// What no cell holds.
    fn free(&self) -> u64 {
        self.amount.saturating_sub(self.may_be_spent())
    }

    /// What this cell could still get beyond its grant: what other cells have not spent. 0 means that waiting is useless.
    fn left_for(&self, name: &str) -> u64 {
        let others: u64 = self.cells.iter().filter(|(other, _)| ***other != *name).map(|(_, cell)| cell.spent()).sum();
        let own = self.cells.get(name).map_or(0, |cell| cell.announced.max(cell.spent()));
        self.amount.saturating_sub(others).saturating_sub(own)
    }
}

impl Cell {
    /// The most that the cell can have spent in the end.
    fn holds(&self) -> u64 {
        let without_grant = if self.is_active() { self.without_grant[0].max(self.without_grant[1]) } else { 0 };
        self.granted.max(self.asked).max(self.spent()).max(without_grant)
    }

    /// What is spent and held: the largest number that an edge has reported. All edges of a cell read the same counter, at different times.
    fn spent(&self) -> u64 {
        self.latest.map_or_else(|| self.edges.values().map(|edge| edge.spent).max().unwrap_or(0), |latest| latest.counted)
    }

    fn wanted(&self) -> u64 {
        self.edges.values().map(|edge| edge.wanted).fold(0, u64::saturating_add)
    }

    fn is_active(&self) -> bool {
        self.edges.values().any(|edge| edge.demand > 0 || edge.wanted > 0)
    }

    fn lacks(&self) -> bool {
        self.announced.max(self.asked).max(self.without_grant[1]) < self.spent().saturating_add(self.wanted())
    }

    /// The smaller total that every edge has confirmed, if the agreed one is larger.
    fn confirmed(&self) -> Option<u64> {
        let confirmed = !self.edges.is_empty() && self.edges.values().all(|edge| edge.holding >= self.sequence);
        let total = self.announced.max(self.spent());
        (confirmed && total < self.granted && self.asked <= self.granted).then_some(total)
    }

    /// Drops edges that have been silent for longer than the lease: they can spend nothing more. What they spent stays in the counter that the other
    /// edges read or, when no edge is left, in the agreed grant.
    fn forget_lost(&mut self, now: Micros) {
        self.edges.retain(|_, edge| !edge.is_lost(now));
    }
}

impl Edge {
    fn is_lost(&self, now: Micros) -> bool {
        now >= self.heard.saturating_add(counted(GRANT_LEASE))
    }
}
