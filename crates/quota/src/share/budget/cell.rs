//! What the leader knows of one cell's part of a budget.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::GRANT_LEASE;
use crate::clock::Micros;
use crate::share::allocator::counted;
use crate::share::message::ShareReport;
use crate::share::totals::CellSpend;

#[derive(Debug, Default)]
pub(super) struct Cell {
    edges: BTreeMap<Arc<str>, Edge>,
    /// By its newest report.
    pub(super) spend: CellSpend,
    /// It has spent at least this.
    pub(super) in_ledger: u64,
    /// Of an edge that counts by itself: what the ledger has of its spend. `None` before its first report.
    pub(super) spent_at_ledger: Option<u64>,
    pub(super) is_standing: bool,
    pub(super) is_removed: bool,
    /// What it should have.
    pub(super) target: u64,
    /// The agreed part: the most that any of its edges may believe to have.
    pub(super) granted: u64,
    /// More than `granted` while a larger part is being agreed on.
    pub(super) asked: u64,
    /// What its edges may be told: `granted`, or less while a smaller part is being agreed on.
    pub(super) usable: u64,
    /// What its edges are told now, at most `usable`.
    pub(super) told: u64,
    pub(super) sequence: u64,
    /// Once it has confirmed `sequence`: the most that it can have spent under it in the end.
    bound: Option<u64>,
    pub(super) has_reported: bool,
    /// It has reported since another cell last said what was spent elsewhere. Until then, it may have spent some of that.
    pub(super) has_explained: bool,
    /// Since when a report of it is needed.
    awaited_since: Option<Micros>,
    /// Since when its requests have waited without any of them starting.
    pub(super) waits_since: Option<Micros>,
    /// The most that its requests have needed at once lately, and when.
    peak: (u64, Micros),
    /// Of an optimistic budget: the totals that it may have been spending up to before its newest report, and may now.
    pub(super) without_grant: [u64; 2],
}

#[derive(Debug, Clone, Copy)]
struct Edge {
    holding: u64,
    wanted: u64,
    is_in_use: bool,
    heard: Micros,
}

impl Cell {
    /// An earlier leader may have told its edges any total up to `granted`.
    pub(super) fn holding(granted: u64, spent: u64) -> Self {
        let spend = CellSpend { counted: spent, running: 0 };
        Self { spend, target: granted, granted, asked: granted, usable: granted, told: granted, ..Self::default() }
    }

    /// `sequence` is the newest that was given out, and at least that of the report.
    pub(super) fn hear(&mut self, name: &Arc<str>, report: &ShareReport, sequence: &mut u64, now: Micros) {
        let is_in_use = report.demand > 0 || report.wanted > 0;
        let holding = self.edges.get(name).map_or(0, |edge| edge.holding).max(report.holding);
        self.edges.insert(Arc::clone(name), Edge { holding, wanted: report.wanted, is_in_use, heard: now });
        self.edges.retain(|_, edge| !edge.is_lost(now));
        let has_started_some = report.running > self.spend.running;
        self.spend = CellSpend { counted: report.spent, running: report.running };
        self.waits_since = (self.wanted(now) > 0).then(|| self.waits_since.filter(|_| !has_started_some).unwrap_or(now));
        let at_once = report.running.saturating_add(self.wanted(now)).max(report.demand);
        if at_once >= self.peak(now) {
            self.peak = (at_once, now);
        }
        let is_confirmed =
            if report.is_stored { report.holding == self.sequence } else { self.edges.values().all(|edge| edge.holding >= self.sequence) };
        if !std::mem::replace(&mut self.has_reported, true) || self.sequence < report.holding {
            // What it holds is from another leader or allocator, whose sequences mean something else.
            self.tell(self.told, sequence, now);
        } else if is_confirmed {
            self.bound = Some(self.bound.unwrap_or(u64::MAX).min(self.told.max(report.spent)));
        }
        self.awaited_since = self.bound.is_none().then_some(now);
    }

    /// Gives it another part, which it has to confirm.
    pub(super) fn tell(&mut self, total: u64, sequence: &mut u64, now: Micros) {
        *sequence += 1;
        self.sequence = *sequence;
        self.told = total;
        self.bound = None;
        self.await_report(now);
    }

    pub(super) fn await_report(&mut self, now: Micros) {
        self.awaited_since.get_or_insert(now);
    }

    pub(super) fn is_awaited(&self) -> bool {
        self.awaited_since.is_some() && !self.is_removed
    }

    /// Whether it can be expected to return a part.
    pub(super) fn responds(&self, now: Micros) -> bool {
        self.is_removed || self.awaited_since.is_none_or(|since| now < since + REPORT_TIMEOUT)
    }

    /// With what running requests hold.
    pub(super) fn spent(&self) -> u64 {
        self.spend.counted.max(self.in_ledger)
    }

    pub(super) fn settled(&self) -> u64 {
        self.spend.counted.saturating_sub(if self.is_removed { 0 } else { self.spend.running }).max(self.in_ledger)
    }

    /// The most that it can have spent in the end.
    pub(super) fn holds(&self, now: Micros) -> u64 {
        self.granted.max(self.asked).max(self.spends_anyway(now))
    }

    /// The same without a part.
    pub(super) fn spends_anyway(&self, now: Micros) -> u64 {
        self.spent().max(if self.is_in_use(now) { self.without_grant[0].max(self.without_grant[1]) } else { 0 })
    }

    pub(super) fn wanted(&self, now: Micros) -> u64 {
        self.reporting(now).map(|edge| edge.wanted).fold(0, u64::saturating_add)
    }

    pub(super) fn is_in_use(&self, now: Micros) -> bool {
        self.reporting(now).any(|edge| edge.is_in_use)
    }

    pub(super) fn peak(&self, now: Micros) -> u64 {
        if now < self.peak.1 + PEAK_LASTS && self.is_in_use(now) { self.peak.0 } else { 0 }
    }

    /// The smaller part that can be agreed on.
    pub(super) fn returned(&self) -> Option<u64> {
        let bound = if self.is_removed { Some(self.spent()) } else { self.bound.map(|bound| bound.max(self.settled())) };
        bound.filter(|total| *total < self.granted && self.asked <= self.granted)
    }

    pub(super) fn has_just_reported(&self, now: Micros) -> bool {
        self.reporting(now).next().is_some()
    }

    pub(super) fn is_silent(&self, now: Micros) -> bool {
        self.edges.values().all(|edge| edge.is_lost(now))
    }

    fn reporting(&self, now: Micros) -> impl Iterator<Item = &Edge> {
        self.edges.values().filter(move |edge| now < edge.heard + REPORT_TIMEOUT)
    }
}

impl Edge {
    fn is_lost(&self, now: Micros) -> bool {
        now >= self.heard.saturating_add(counted(GRANT_LEASE))
    }
}

/// An edge reports a budget in use every second, and learns as quickly that a report is needed.
const REPORT_TIMEOUT: Micros = 4_000_000;
/// Longer than an agent pauses between its turns. Meanwhile other regions may have nothing.
const PEAK_LASTS: Micros = 10_000_000;
