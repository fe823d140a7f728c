//! The leader's allocator of a global budget, or of credits. Pure.
//!
//! A *part* is a total since the period began: a cell admits a request only if what it has spent and holds, with the request, stays within it. So the
//! sum of the parts bounds what can be spent, whatever messages are lost or late.
//!
//! - A larger part is agreed on before any edge is told ([`BudgetAllocator::pending`], then [`BudgetAllocator::agreed`]). So a new leader knows all
//!   parts, and needs no time of silence.
//! - A smaller part counts only once the cell has confirmed it, together with what it had spent by then. Time alone frees nothing.

mod cell;
mod division;

use std::collections::BTreeMap;
use std::sync::Arc;

use self::cell::Cell;
use crate::clock::Micros;
use crate::share::message::{Assign, Member, ShareReport};
use crate::share::totals::{CellSpend, OVERLAP, total_for};

/// The lease of a part of a budget. The leader forgets a budget that is idle for as long.
pub const GRANT_LEASE: Micros = 600_000_000;

/// Who holds parts of a budget.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Division {
    /// The cells that use it.
    #[default]
    OnDemand,
    /// The same, but only near its end. Before that, cells spend without parts, and nothing is agreed on.
    Optimistic,
    /// Every region, also while it is idle.
    Standing,
}

/// What the leader knows of a budget besides its reports.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BudgetTerms {
    /// Micro-dollars, or requests.
    pub amount: u64,
    /// Who holds parts.
    pub division: Division,
    /// How many cells share it, idle ones included.
    pub parts: u64,
    /// The regions whose store can keep a standing part.
    pub regions: Arc<[Arc<str>]>,
    /// The regions that an operator has declared gone. They hold only what they have spent.
    pub removed: Arc<[Arc<str>]>,
    /// Of the edges that count by themselves: those that have said that they stop, and those that are there. Both are sorted.
    pub left: Arc<[Arc<str>]>,
    /// See [`BudgetTerms::left`].
    pub present: Arc<[Arc<str>]>,
    /// The regions from which an edge that is not `present` would have been heard.
    pub reached: Arc<[Arc<str>]>,
}

impl BudgetTerms {
    /// Whether this is the cell of an edge that has stopped or is lost.
    fn is_gone(&self, cell: &Arc<str>) -> bool {
        let is_absent = || self.reached.iter().any(|region| **region == *region_of(cell)) && self.present.binary_search(cell).is_err();
        !is_region(cell) && (self.left.binary_search(cell).is_ok() || is_absent())
    }
}

/// A part that is to be agreed on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrantRow {
    /// The cell.
    pub cell: Arc<str>,
    /// The total since the period began.
    pub total: u64,
}

/// The parts of one budget in one period.
#[derive(Debug)]
pub struct BudgetAllocator {
    terms: BudgetTerms,
    cells: BTreeMap<Arc<str>, Cell>,
    /// What each region had spent when the ledger was last read.
    ledger: Vec<(Arc<str>, u64)>,
    sequence: u64,
    /// What counts twice: a region's Redis is restored with all of the region's spend, also with that of edges which count by themselves.
    overlap: u64,
}

impl BudgetAllocator {
    /// Starts from the parts that are `granted`, and from what the `ledger` has of each region. `sequence` must be larger than that of any earlier leader.
    pub fn new(
        terms: BudgetTerms,
        granted: impl IntoIterator<Item = (Arc<str>, u64)>,
        ledger: Vec<(Arc<str>, u64)>,
        sequence: u64,
    ) -> Self {
        let cell = |(name, granted): (Arc<str>, u64)| {
            // Until a cell reports, all that it holds counts as spent, unless the ledger says how much is.
            let is_in_ledger = terms.division == Division::Standing && is_region(&name);
            (name, Cell::holding(granted, if is_in_ledger { 0 } else { granted }))
        };
        let mut allocator =
            Self { cells: granted.into_iter().map(cell).collect(), terms: BudgetTerms::default(), ledger, sequence, overlap: 0 };
        allocator.set_terms(terms);
        allocator.apply_ledger();
        allocator
    }

    /// The declaration or the regions may have changed.
    pub fn set_terms(&mut self, terms: BudgetTerms) {
        for (name, cell) in &mut self.cells {
            cell.is_standing = false;
            let is_gone = terms.is_gone(name);
            cell.is_removed = is_gone || terms.removed.iter().any(|removed| **removed == *region_of(name));
            if is_gone {
                // What its last requests have cost reaches the ledger. So has all that an earlier leader knew of credits.
                let is_in_ledger = terms.division == Division::Standing && !cell.has_reported;
                cell.spend = CellSpend { counted: if is_in_ledger { 0 } else { cell.spend.settled() }, running: 0 };
            }
        }
        for region in terms.regions.iter().filter(|_| terms.division == Division::Standing) {
            self.cells.entry(Arc::clone(region)).or_default().is_standing = true;
        }
        self.terms = terms;
    }

    /// Whether edges are gone, whose last requests only the ledger can have.
    pub fn has_lost_edges(&self) -> bool {
        self.cells.keys().any(|name| self.terms.is_gone(name))
    }

    /// Takes over what the `ledger` has of each region now.
    pub fn set_ledger(&mut self, ledger: Vec<(Arc<str>, u64)>) {
        self.ledger = ledger;
        for cell in self.cells.values_mut().filter(|cell| cell.has_reported) {
            cell.spent_at_ledger = Some(cell.spend.settled());
        }
        self.apply_ledger();
    }

    /// See [`BudgetAllocator::set_terms`].
    pub fn terms(&self) -> &BudgetTerms {
        &self.terms
    }

    /// The amount that the parts may add up to.
    pub fn divided(&self) -> u64 {
        self.terms.amount.saturating_add(self.overlap)
    }

    /// What each cell has spent, and what counts twice.
    pub fn spend(&self) -> impl Iterator<Item = (Arc<str>, CellSpend)> {
        let overlap = (self.overlap > 0).then(|| (OVERLAP.into(), CellSpend { counted: self.overlap, running: 0 }));
        self.cells.iter().map(|(name, cell)| (Arc::clone(name), cell.spend)).chain(overlap)
    }

    /// Continues from what an earlier allocator of this leader knew, whose edges had all become silent.
    pub fn resume(&mut self, cells: &[(Arc<str>, CellSpend)]) {
        for (name, spend) in cells {
            if **name == *OVERLAP {
                self.overlap = spend.counted;
            } else {
                self.cells.entry(Arc::clone(name)).or_default().spend = CellSpend { running: 0, ..*spend };
            }
        }
    }

    /// Receives a report and responds to it.
    pub fn report(&mut self, member: &Member<'_>, report: &ShareReport, now: Micros) -> Assign {
        self.sequence = self.sequence.max(report.holding);
        let allowance = self.without_grant(member.cell, report.spent);
        let cell = self.cells.entry(Arc::clone(member.cell)).or_default();
        let known = (!std::mem::replace(&mut cell.has_explained, true)).then(|| cell.settled());
        cell.hear(member.edge, report, &mut self.sequence, now);
        cell.spent_at_ledger.get_or_insert(cell.spend.settled());
        cell.without_grant = [cell.without_grant[1].max(allowance[0]), allowance[1]];
        let newly_explained = known.map_or(0, |known| cell.settled().saturating_sub(known));
        if self.terms.division == Division::Optimistic {
            self.count_gone(member.cell, report.spent_elsewhere, newly_explained);
        }
        self.apply_ledger();
        self.divide(now);
        self.response(member.cell, report.id, now)
    }

    /// Counts what was spent elsewhere and by no known cell: at edges that are gone, or in a region that is lost or has another name now.
    /// Known cells may also have more than was spent, which is their overlap.
    fn count_gone(&mut self, reporter: &str, spent_elsewhere: Option<u64>, newly_explained: u64) {
        let others = self.cells.iter().filter(|(name, _)| ***name != *reporter && ***name != *GONE);
        let explained: u64 = others.map(|(_, cell)| cell.settled()).sum();
        let (spent, explained) = match spent_elsewhere {
            Some(elsewhere) => (elsewhere, explained),
            None => (self.cells.get(GONE).map_or(0, |gone| gone.spend.counted), self.overlap.saturating_add(newly_explained)),
        };
        let counted = spent.saturating_sub(explained);
        self.overlap = explained.saturating_sub(spent).min(self.most_overlap());
        if spent_elsewhere.is_some() {
            self.cells.iter_mut().for_each(|(name, cell)| cell.has_explained = **name == *reporter);
        }
        if counted == 0 {
            self.cells.remove(GONE);
        } else {
            self.cells.entry(GONE.into()).or_default().spend = CellSpend { counted, running: 0 };
        }
    }

    fn most_overlap(&self) -> u64 {
        let regions = self.cells.iter().filter(|(name, _)| is_region(name));
        regions.map(|(region, cell)| self.edges_of(region).map(Cell::settled).sum::<u64>().min(cell.settled())).sum()
    }

    /// The cells of a region's edges that count by themselves.
    fn edges_of(&self, region: &str) -> impl Iterator<Item = &Cell> {
        self.cells.iter().filter(move |(name, _)| !is_region(name) && region_of(name) == region).map(|(_, cell)| cell)
    }

    fn response(&self, name: &str, report: u64, now: Micros) -> Assign {
        let Some(own) = self.cells.get(name) else { return Assign::default() };
        let others = || self.cells.values().filter(|cell| !std::ptr::eq(*cell, own));
        let is_changing = |cell: &Cell| cell.asked > cell.granted || cell.returned().is_some() || (cell.is_awaited() && cell.responds(now));
        Assign {
            report,
            sequence: own.sequence,
            amount: own.told,
            lease: GRANT_LEASE,
            left: self.divided().saturating_sub(others().map(Cell::spent).sum()).saturating_sub(own.told.max(own.spent())),
            spent_elsewhere: others().map(Cell::settled).sum::<u64>().saturating_sub(self.overlap),
            unreachable: others().filter(|cell| !cell.responds(now)).map(|cell| cell.holds(now) - cell.settled()).sum(),
            is_settled: !self.cells.values().any(is_changing),
            ..Assign::default()
        }
    }

    /// The cells whose report is needed for their part to change.
    pub fn awaited(&self) -> impl Iterator<Item = &Arc<str>> {
        self.cells.iter().filter(|(_, cell)| cell.is_awaited()).map(|(name, _)| name)
    }

    /// Parts that are to be agreed on: larger ones that cells wait for and, unless `only_larger`, smaller ones that cells have confirmed.
    /// Smaller ones bind from now on. A leader that has just taken over must not lower a part, because the previous one may still tell edges the old
    /// part.
    pub fn pending(&mut self, only_larger: bool) -> Vec<GrantRow> {
        let due = self.cells.iter_mut().filter_map(|(name, cell)| {
            let total = if cell.asked > cell.granted { cell.asked } else { cell.returned().filter(|_| !only_larger)? };
            cell.usable = cell.usable.min(total);
            Some(GrantRow { cell: name.clone(), total })
        });
        due.collect()
    }

    /// Whether [`BudgetAllocator::pending`] has anything, now or later.
    pub fn has_pending(&self) -> bool {
        self.cells.values().any(|cell| cell.asked > cell.granted || cell.returned().is_some())
    }

    /// A row was applied, and the cell's part is now `total`. That is less than the row's if the budget had no room. Call this only when it is
    /// certain: until then the larger part counts.
    pub fn agreed(&mut self, row: &GrantRow, total: u64, now: Micros) {
        let Some(cell) = self.cells.get_mut(&row.cell) else { return };
        if cell.asked <= cell.granted || total < row.total {
            cell.asked = total;
        }
        cell.granted = total;
        cell.usable = total;
        if total >= row.total {
            self.follow_targets(now);
        }
    }

    /// What each cell may spend in all.
    pub fn grants(&self) -> impl Iterator<Item = (&Arc<str>, u64)> {
        self.cells.iter().map(|(name, cell)| (name, cell.granted))
    }

    /// Whether all edges have been silent for long, and nothing waits to be agreed on. The agreed parts are then all there is to know.
    pub fn is_idle(&self, now: Micros) -> bool {
        !self.has_pending() && self.cells.values().all(|cell| cell.is_silent(now))
    }

    /// Up to which total a cell may spend an optimistic budget without a part: before it has reported that it has `spent` so much, and afterwards.
    fn without_grant(&self, name: &str, spent: u64) -> [u64; 2] {
        if self.terms.division != Division::Optimistic {
            return [0; 2];
        }
        let before = total_for(name, self.spend());
        [before, super::BudgetTotal { own: spent, ..before }].map(|total| total.without_grant(self.terms.amount, self.terms.parts))
    }

    /// A region has spent at least what the ledger says, beside what its edges that count by themselves had spent by then.
    fn apply_ledger(&mut self) {
        for (region, spent) in &self.ledger {
            let of_edges: u64 = self.edges_of(region).map(|cell| cell.spent_at_ledger.unwrap_or(cell.spent())).sum();
            self.cells.entry(Arc::clone(region)).or_default().in_ledger = spent.saturating_sub(of_edges);
        }
    }

    /// No more than this can be agreed on, even if more was spent.
    fn not_granted(&self) -> u64 {
        self.divided().saturating_sub(self.cells.values().map(|cell| cell.granted.max(cell.asked)).sum())
    }
}

/// The cell that stands for those which no edge reports any more. No region or edge has an empty name.
const GONE: &str = "/";

fn is_region(cell: &str) -> bool {
    !cell.contains('/')
}

fn region_of(cell: &str) -> &str {
    cell.split_once('/').map_or(cell, |(region, _)| region)
}
