//! What all shares of an edge have in common: who shares limits, and whether the leader responds.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;

use super::allocator::SHARE_LEASE;
use super::held::Share;
use super::regions::SharingRegions;
use super::totals::{KnownTotals, TotalsPage};
use crate::clock::{Clock, Micros, SystemClock, monotonic};
use crate::limit::{Limit, Window};

/// An edge's view of the leader.
#[derive(Debug, Default)]
pub struct LeaderLink {
    /// How many regions share limits; 0 if none do.
    regions: AtomicU64,
    /// How many cells do, if that is known.
    cells: AtomicU64,
    /// A hash of the regions.
    basis: AtomicU32,
    has_standing_parts: AtomicBool,
    /// Each region has every limit in full.
    is_regional: AtomicBool,
    /// See [`crate::KnownRegions::global_budgets_since`].
    global_budgets_since: AtomicU64,
    /// When the leader last responded, by [`monotonic`]; 0 before it ever did.
    heard: AtomicU64,
    /// When limits began to be shared. No response was due before that.
    since: AtomicU64,
    /// A share or a part has changed.
    pub(crate) changed: Notify,
    /// The reporter has something to do.
    urgent: Notify,
    /// Shares that are to be reported.
    pub(super) woken: Mutex<Vec<Arc<Share>>>,
    /// Shares of budgets that are to be reported if the store has something that the leader lacks.
    pub(super) to_review: Mutex<Vec<Weak<Share>>>,
    pub(super) totals: RwLock<KnownTotals>,
}

impl LeaderLink {
    /// Whether regions share limits.
    #[inline]
    pub fn is_sharing(&self) -> bool {
        self.regions.load(Ordering::Relaxed) > 0
    }

    pub(super) fn set_regions(&self, regions: &SharingRegions) {
        if !self.is_sharing() {
            self.since.store(monotonic(), Ordering::Relaxed);
        }
        // In any order, and the same in every process.
        let of_name = |name: &String| blake3::hash(name.as_bytes()).as_bytes().first_chunk().copied().map_or(0, u32::from_le_bytes);
        self.basis.store(regions.names.iter().map(of_name).fold(regions.has_standing_parts.into(), u32::wrapping_add), Ordering::Relaxed);
        self.has_standing_parts.store(regions.has_standing_parts, Ordering::Relaxed);
        self.regions.store(regions.names.len() as u64, Ordering::Relaxed);
        self.changed.notify_waiters();
        self.need();
    }

    pub(super) fn set_policy(&self, is_regional: bool, global_budgets_since: Option<Micros>) {
        self.is_regional.store(is_regional, Ordering::Relaxed);
        self.global_budgets_since.store(global_budgets_since.unwrap_or(NOT_YET), Ordering::Relaxed);
    }

    /// Whether a global limit counts what all regions use at present. No budget shrinks within a period, and a lifetime budget has no next one.
    #[inline]
    pub(crate) fn spans_regions(&self, limit: &Limit) -> bool {
        if self.is_regional.load(Ordering::Relaxed) {
            return false;
        }
        let window = limit.dimension.window().filter(|window| limit.is_global_by_default && *window != Window::Total);
        match (window, self.global_budgets_since.load(Ordering::Relaxed)) {
            (None, _) | (_, 0) => true,
            (Some(_), NOT_YET) => false,
            (Some(window), since) => limit.period(since, window).end <= SystemClock.now(),
        }
    }

    /// How many regions share limits; at least one.
    pub(crate) fn regions(&self) -> u64 {
        self.regions.load(Ordering::Relaxed).max(1)
    }

    /// Into how many equal parts a limit is divided: an edge without Redis has its own.
    pub(crate) fn parts(&self) -> u64 {
        self.regions().max(self.cells.load(Ordering::Relaxed))
    }

    pub(super) fn has_standing_parts(&self) -> bool {
        self.has_standing_parts.load(Ordering::Relaxed)
    }

    /// See [`crate::Part::basis`].
    pub(super) fn basis(&self, amount: u64) -> u32 {
        let hash = blake3::hash(&(u128::from(amount) << 32 | u128::from(self.basis.load(Ordering::Relaxed))).to_le_bytes());
        hash.as_bytes().first_chunk().copied().map_or(0, u32::from_le_bytes).max(1)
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

    /// Whether the leader has missed a few responses.
    #[inline]
    pub(super) fn is_silent(&self, now: Micros) -> bool {
        self.silence(now) >= SILENT
    }

    /// Whether the leader has not responded for longer than an election takes.
    pub fn is_away(&self, now: Micros) -> bool {
        self.silence(now) >= SHARE_LEASE
    }

    fn silence(&self, now: Micros) -> Micros {
        now.saturating_sub(self.heard.load(Ordering::Relaxed).max(self.since.load(Ordering::Relaxed)))
    }

    /// Waits until the reporter has something to do. Only one task may wait here. A need that arises while no task waits is kept.
    pub async fn needed(&self) {
        self.urgent.notified().await;
    }

    /// The reporter has something to do now.
    pub fn need(&self) {
        self.urgent.notify_one();
    }

    /// This edge's position in the leader's log of totals.
    pub fn totals_cursor(&self) -> u64 {
        self.totals.read().cursor
    }

    /// What all cells have spent, to be saved for the next start.
    pub fn totals_to_save(&self) -> Option<TotalsPage> {
        self.totals.read().to_page()
    }

    /// Takes a page of the leader's, or what [`LeaderLink::totals_to_save`] has returned.
    pub fn take_totals(&self, page: TotalsPage) {
        let mut totals = self.totals.write();
        totals.take(page);
        self.cells.store(totals.cells(), Ordering::Relaxed);
    }
}

const NOT_YET: Micros = Micros::MAX;
/// An edge asks every second.
pub(super) const SILENT: Micros = 3_000_000;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limit::{Dimension, Scope};

    #[test]
    fn a_budget_that_was_regional_is_shared_from_its_next_period_on() {
        let now = SystemClock.now();
        let last_month = now - 32 * 86_400_000_000;
        for (since, window, is_global_by_default, expected) in [
            (Some(0), Window::Month, true, true),
            (None, Window::Month, true, false),
            (Some(now), Window::Month, true, false),
            (Some(last_month), Window::Month, true, true),
            (None, Window::Month, false, true),
            (None, Window::Total, true, true),
        ] {
            let leader = LeaderLink::default();
            leader.set_policy(false, since);
            let limit = Limit { global: true, is_global_by_default, ..Limit::new(Scope::Key, Dimension::Spend(window), 1) };
            assert_eq!(leader.spans_regions(&limit), expected, "{since:?} {window:?} {is_global_by_default}");
        }
    }
}
