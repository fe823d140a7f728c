//! Divides a budget: each cell gets what it has spent, what its requests need, and an equal part of the spare.

use std::cmp::Reverse;

use super::cell::Cell;
use super::{BudgetAllocator, Division, is_region};
use crate::clock::Micros;

impl BudgetAllocator {
    pub(super) fn divide(&mut self, now: Micros) {
        let targets = self.targets(now);
        let is_due = self.is_worth_changing(&targets, now);
        let has_spare: Vec<bool> = self.cells.values().map(|cell| self.has_spare(cell, now)).collect();
        for ((cell, target), has_spare) in self.cells.values_mut().zip(targets).zip(has_spare) {
            if is_due || !has_spare {
                cell.target = target;
            }
        }
        self.follow_targets(now);
    }

    /// In the order of the cells.
    fn targets(&self, now: Micros) -> Vec<u64> {
        let cells: Vec<(bool, &Cell)> = self.cells.iter().map(|(name, cell)| (is_region(name), cell)).collect();
        let taken = |cell: &Cell| if cell.responds(now) { cell.spends_anyway(now) } else { cell.holds(now) };
        let mut rest = self.divided().saturating_sub(cells.iter().map(|(_, cell)| taken(cell)).sum());
        let base = |cell: &Cell| if self.has_spare(cell, now) { cell.spends_anyway(now) } else { Self::without_spare(cell, now) };
        let mut targets: Vec<u64> = cells.iter().map(|(_, cell)| base(cell)).collect();
        // Needs are met whole and in turn: with a piece each, no request would fit anywhere.
        let mut sharers: Vec<usize> = (0..cells.len()).filter(|index| self.has_spare(cells[*index].1, now)).collect();
        sharers.sort_by_key(|index| {
            let cell = cells[*index].1;
            (cell.waits_since.unwrap_or(Micros::MAX), Reverse(cell.target.saturating_sub(cell.settled())))
        });
        let waiting = sharers.iter().map(|index| (*index, cells[*index].1.spent().saturating_add(cells[*index].1.wanted(now))));
        let lately = sharers.iter().map(|index| (*index, cells[*index].1.settled().saturating_add(cells[*index].1.peak(now))));
        for (index, need) in waiting.chain(lately) {
            let more = need.saturating_sub(targets[index]).min(rest);
            targets[index] += more;
            rest -= more;
        }
        let idle_too = if self.terms.division == Division::Standing { 1 } else { self.terms.parts };
        let equal = rest / idle_too.max(sharers.len() as u64).max(1);
        for index in sharers {
            // What an edge keeps in its memory is lost with it.
            targets[index] += if cells[index].0 { equal } else { equal.min((rest / EDGE_PART).max(DOLLAR)) };
        }
        targets
    }

    /// Whether a cell is to hold more than it has spent.
    fn has_spare(&self, cell: &Cell, now: Micros) -> bool {
        let needs = cell.spent().saturating_add(cell.peak(now).max(self.terms.amount / AHEAD_PART));
        let is_near_end = cell.wanted(now) > 0 || needs >= cell.without_grant[1];
        cell.responds(now) && !cell.is_removed && (cell.is_standing || (cell.is_in_use(now) && is_near_end))
    }

    /// The target of any other cell.
    fn without_spare(cell: &Cell, now: Micros) -> u64 {
        if cell.responds(now) { cell.told.min(cell.spent()) } else { cell.told }
    }

    /// Each change costs entries in the log, so parts stay until a cell lacks something.
    fn is_worth_changing(&self, targets: &[u64], now: Micros) -> bool {
        let sharers = || self.cells.values().zip(targets).filter(|(cell, _)| self.has_spare(cell, now));
        let lacks = |(cell, new): (&Cell, &u64)| {
            let [room, new_room] = [cell.target, *new].map(|total| total.saturating_sub(cell.spent()));
            room < new_room && (room < cell.wanted(now) || room < new_room / 2)
        };
        let gain: i128 = sharers().filter(|(cell, _)| cell.is_standing).map(|(cell, new)| i128::from(*new) - i128::from(cell.target)).sum();
        let planned = self.cells.values().map(|cell| if cell.responds(now) { cell.target.max(cell.spent()) } else { cell.holds(now) });
        sharers().any(lacks) || gain > self.cells.len() as i128 || planned.sum::<u64>() > self.divided()
    }

    /// Takes the next step from each cell's part to its target.
    pub(super) fn follow_targets(&mut self, now: Micros) {
        let mut free = self.divided().saturating_sub(self.cells.values().map(|cell| cell.holds(now)).sum());
        let mut not_granted = self.not_granted();
        // A region without a part may have requests running from before limits were shared.
        let mut is_known = true;
        for cell in self.cells.values_mut().filter(|cell| cell.is_standing && cell.granted == 0 && !cell.has_reported) {
            cell.await_report(now);
            is_known &= !cell.responds(now);
        }
        let mut cells: Vec<&mut Cell> = self.cells.values_mut().filter(|cell| cell.responds(now) && !cell.is_removed).collect();
        cells.sort_by_key(|cell| cell.waits_since.unwrap_or(Micros::MAX));
        for cell in cells {
            let next = cell.target.min(cell.usable);
            if next != cell.told {
                cell.tell(next, &mut self.sequence, now);
            }
            let planned = cell.granted.max(cell.asked);
            if cell.target <= planned {
                continue;
            }
            // A part for a region that never learns of it could not be returned.
            if !cell.has_just_reported(now) {
                cell.await_report(now);
            } else if is_known {
                let holds = cell.holds(now);
                cell.asked = cell.target.min(holds + free).min(planned + not_granted);
                free -= cell.asked.saturating_sub(holds);
                not_granted -= cell.asked - planned;
            }
        }
    }
}

/// A cell gets a part when it has less than this share of the budget left to spend without one.
const AHEAD_PART: u64 = 40;
const EDGE_PART: u64 = 100;
const DOLLAR: u64 = 1_000_000;
