//! What all cells have spent of each global budget. The leader keeps a log of it, and every edge a copy.
//!
//! With that copy, a cell spends its part of a postpaid budget's rest without asking. Only the last tenth is allocated.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::bucket::LAST_PART;

/// What one cell has counted of a budget, in micro-dollars.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CellSpend {
    /// With what running requests hold.
    pub counted: u64,
    /// That part alone.
    pub running: u64,
}

/// A budget as one cell sees it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BudgetTotal {
    /// Unix milliseconds.
    pub period_end_ms: u64,
    /// What the cell itself had counted.
    pub own: u64,
    /// All other cells together.
    pub elsewhere: CellSpend,
}

/// The budgets that have changed between two positions of the log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TotalsPage {
    /// The position that the edge has asked for.
    pub after: u64,
    /// The one to ask for next.
    pub cursor: u64,
    /// Nothing follows at the moment.
    pub is_last: bool,
    /// How many cells share a budget.
    pub cells: u64,
    /// By the budget's name with its period.
    pub totals: Vec<(Arc<str>, BudgetTotal)>,
}

/// The leader's log. It has each budget once, at the position of its last change.
#[derive(Debug)]
pub struct TotalsLog {
    first: u64,
    last: u64,
    positions: HashMap<Arc<str>, u64>,
    entries: BTreeMap<u64, Entry>,
}

#[derive(Debug)]
struct Entry {
    name: Arc<str>,
    period_end_ms: u64,
    cells: Vec<(Arc<str>, CellSpend)>,
}

/// An edge's copy.
#[derive(Debug, Default)]
pub(super) struct KnownTotals {
    pub(super) cursor: u64,
    /// 0 until the copy has been complete.
    cells: u64,
    by_name: HashMap<Arc<str>, BudgetTotal, foldhash::fast::RandomState>,
}

impl CellSpend {
    /// What ended requests have cost.
    pub(super) fn settled(self) -> u64 {
        self.counted.saturating_sub(self.running)
    }
}

impl BudgetTotal {
    /// Up to which total the cell may spend of `amount` without a grant.
    pub(super) fn without_grant(&self, amount: u64, cells: u64) -> u64 {
        let unallocated = amount - amount / LAST_PART;
        self.own + unallocated.saturating_sub(self.own).saturating_sub(self.elsewhere.counted) / cells.max(1)
    }
}

impl TotalsLog {
    /// The log of the leader of this term.
    pub fn new(term: u64) -> Self {
        let first = term << TERM_SHIFT;
        Self { first, last: first, positions: HashMap::new(), entries: BTreeMap::new() }
    }

    /// Notes what each cell has spent of a budget.
    pub fn set(&mut self, name: &str, period_end_ms: u64, cells: Vec<(Arc<str>, CellSpend)>) {
        let position = self.positions.get(name).copied();
        if position.and_then(|position| self.entries.get(&position)).is_some_and(|entry| entry.cells == cells) {
            return;
        }
        let earlier = position.and_then(|position| self.entries.remove(&position));
        let name = earlier.map_or_else(|| name.into(), |entry| entry.name);
        self.last += 1;
        self.positions.insert(Arc::clone(&name), self.last);
        self.entries.insert(self.last, Entry { name, period_end_ms, cells });
    }

    /// What each cell was last noted to have spent of a budget.
    pub fn get(&self, name: &str) -> &[(Arc<str>, CellSpend)] {
        self.positions.get(name).and_then(|position| self.entries.get(position)).map_or(&[], |entry| &entry.cells)
    }

    /// What an edge of `cell` lacks. It gets everything if its position is of another leader's log.
    pub fn page(&self, after: u64, cell: &str, cells: u64) -> TotalsPage {
        let known = if (self.first..=self.last).contains(&after) { after } else { self.first };
        let mut changes = self.entries.range(known + 1..);
        let totals = changes.by_ref().take(PAGE).map(|(_, entry)| (Arc::clone(&entry.name), entry.seen_from(cell))).collect();
        let next = changes.next().map(|(position, _)| position - 1);
        TotalsPage { after, cursor: next.unwrap_or(self.last), is_last: next.is_none(), cells, totals }
    }

    /// Forgets the periods that have ended.
    pub fn sweep(&mut self, unix_ms: u64) {
        self.entries.retain(|_, entry| entry.period_end_ms > unix_ms);
        self.positions.retain(|_, position| self.entries.contains_key(position));
    }
}

impl Entry {
    fn seen_from(&self, cell: &str) -> BudgetTotal {
        BudgetTotal { period_end_ms: self.period_end_ms, ..total_for(cell, self.cells.iter().map(|(name, spend)| (&**name, *spend))) }
    }
}

/// In place of a cell's name: this much is in two of the cells.
pub(super) const OVERLAP: &str = "//";

pub(super) fn total_for(cell: &str, cells: impl Iterator<Item = (impl AsRef<str>, CellSpend)>) -> BudgetTotal {
    let mut total = BudgetTotal::default();
    let mut overlap = 0;
    for (name, spend) in cells {
        if name.as_ref() == cell {
            total.own = spend.counted;
        } else if name.as_ref() == OVERLAP {
            overlap = spend.counted;
        } else {
            total.elsewhere.counted = total.elsewhere.counted.saturating_add(spend.counted);
            total.elsewhere.running = total.elsewhere.running.saturating_add(spend.running);
        }
    }
    total.elsewhere.counted = total.elsewhere.counted.saturating_sub(overlap);
    total
}

impl KnownTotals {
    /// Whether this page follows, and is the first of another leader.
    pub(super) fn is_of_new_leader(&self, page: &TotalsPage) -> bool {
        page.after == self.cursor && page.after >> TERM_SHIFT != page.cursor >> TERM_SHIFT
    }

    /// Takes the page that follows.
    pub(super) fn take(&mut self, page: TotalsPage) {
        if page.after != self.cursor {
            return;
        }
        self.cursor = page.cursor;
        self.by_name.extend(page.totals);
        if page.is_last {
            self.cells = page.cells;
        }
    }

    /// With the number of cells. Nothing is spent of a budget that a complete copy lacks.
    pub(super) fn get(&self, name: &str) -> Option<(BudgetTotal, u64)> {
        (self.cells > 0).then(|| (self.by_name.get(name).copied().unwrap_or_default(), self.cells))
    }

    /// How many cells share a limit; 0 until the copy has been complete.
    pub(super) fn cells(&self) -> u64 {
        self.cells
    }

    /// A complete copy as one page for a new process, which then asks the leader for everything.
    pub(super) fn to_page(&self) -> Option<TotalsPage> {
        let totals = self.by_name.iter().map(|(name, total)| (Arc::clone(name), *total));
        (self.cells > 0).then(|| TotalsPage { after: 0, cursor: 0, is_last: true, cells: self.cells, totals: totals.collect() })
    }

    pub(super) fn sweep(&mut self, unix_ms: u64) {
        self.by_name.retain(|_, total| total.period_end_ms > unix_ms);
    }
}

/// Leaves a term room for 10,000 changes a second over 3 years.
const TERM_SHIFT: u32 = 40;
/// About 250 KiB.
const PAGE: usize = 2_000;

#[cfg(test)]
mod tests {
    use super::*;

    fn spent(cells: &[(&str, u64)]) -> Vec<(Arc<str>, CellSpend)> {
        cells.iter().map(|&(cell, counted)| (cell.into(), CellSpend { counted, running: 0 })).collect()
    }

    #[test]
    fn a_copy_is_used_once_it_is_complete_and_follows_changes_and_leaders() {
        let mut log = TotalsLog::new(1);
        (0..=PAGE).for_each(|number| log.set(&number.to_string(), 9, spent(&[("eu", 10), ("us", 20)])));
        let mut known = KnownTotals::default();
        let first = log.page(0, "eu", 2);
        known.take(first.clone());
        assert_eq!(known.get("0"), None);
        log.set("0", 9, spent(&[("eu", 10), ("us", 40)]));
        known.take(log.page(known.cursor, "eu", 2));
        known.take(first);
        let usable = |known: &KnownTotals, name| known.get(name).map(|(total, cells)| total.without_grant(100, cells));
        assert_eq!(["0", "1", "2000", "unused"].map(|name| usable(&known, name)), [30, 40, 40, 45].map(Some));
        log.set("0", 9, spent(&[("eu", 10), ("us", 40)]));
        assert_eq!(log.page(known.cursor, "eu", 2).totals, []);

        let mut next = TotalsLog::new(2);
        next.set("0", 9, spent(&[("us", 95)]));
        let page = next.page(known.cursor, "eu", 2);
        assert!(known.is_of_new_leader(&page));
        known.take(page);
        assert_eq!(usable(&known, "0"), Some(0));
    }
}
