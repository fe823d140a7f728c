//! The cells that the leader hears from, and what follows for the division of limits. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidegate_quota::{BudgetTerms, GRANT_LEASE, Micros, SharingRegions};

use crate::log::state::State;

/// Those that have asked for the totals lately, which every edge does while it shares limits.
#[derive(Default)]
pub(super) struct Cells {
    all: BTreeMap<Arc<str>, Cell>,
    /// Edges that count by themselves and have stopped, and when.
    left: BTreeMap<Arc<str>, Micros>,
    /// By region, since when its edges have been heard without a pause, and when last.
    reached: BTreeMap<Arc<str>, [Micros; 2]>,
}

struct Cell {
    region: Arc<str>,
    heard: Micros,
    /// The budgets that it is to report.
    awaited: BTreeSet<Arc<str>>,
}

impl Cells {
    pub(super) fn hear(&mut self, cell: &Arc<str>, region: &Arc<str>, is_leaving: bool, now: Micros) {
        let [since, last] = self.reached.entry(Arc::clone(region)).or_insert([now; 2]);
        if now > *last + PAUSE {
            *since = now;
        }
        *last = now;
        if is_leaving && cell != region {
            self.all.remove(cell);
            self.left.insert(Arc::clone(cell), now);
            return;
        }
        self.left.remove(cell);
        self.all
            .entry(Arc::clone(cell))
            .or_insert_with(|| Cell { region: Arc::clone(region), heard: now, awaited: BTreeSet::new() })
            .heard = now;
    }

    /// A cell that is not connected is asked when the budget is next reported.
    pub(super) fn request_report(&mut self, cell: &str, budget: &Arc<str>) {
        if let Some(cell) = self.all.get_mut(cell) {
            cell.awaited.insert(Arc::clone(budget));
        }
    }

    pub(super) fn next_request(&mut self, cell: &str) -> Option<Arc<str>> {
        self.all.get_mut(cell)?.awaited.pop_first()
    }

    pub(super) fn sweep(&mut self, now: Micros) {
        self.all.retain(|_, cell| now < cell.heard + FORGOTTEN);
        self.left.retain(|_, at| now < *at + GRANT_LEASE);
    }

    /// The regions whose edges are connected now.
    fn connected(&self, now: Micros) -> impl Iterator<Item = &str> {
        self.all.values().filter(move |cell| now < cell.heard + CONNECTED).map(|cell| &*cell.region)
    }

    /// A connected region that the state does not have yet.
    pub(super) fn new_region(&self, state: &State, now: Micros) -> Option<&str> {
        let known = state.known_regions();
        self.connected(now).find(|region| !known.names.iter().any(|name| name == region))
    }

    /// What all limits have in common. `configured` is `quota_regions`.
    pub(super) fn terms(&self, state: &State, configured: &[String], now: Micros) -> BudgetTerms {
        let known = state.known_regions();
        let mut names = SharingRegions::of(configured, Some(&known), self.connected(now)).names;
        if names.is_empty() {
            // Some edge shares limits before it knows better.
            names = self.connected(now).collect::<BTreeSet<_>>().into_iter().map(str::to_owned).collect();
        }
        let has_redis = |name: &&String| self.all.contains_key(name.as_str()) || self.all.values().all(|cell| *cell.region != ***name);
        let is_back = |region: &str| known.names.iter().any(|name| name == region) || self.connected(now).any(|name| name == region);
        let removed = state.cluster().removed_regions.iter().map(|removed| removed.region.as_str());
        let removed: Arc<[Arc<str>]> = removed.filter(|region| !is_back(region)).map(Into::into).collect();
        let is_kept = |name: &&String| removed.iter().all(|removed| **removed != ***name);
        let regions = names.iter().filter(has_redis).filter(is_kept).map(|name| name.as_str().into()).collect();
        let present = self.all.iter().filter(|(name, cell)| **name != cell.region && now < cell.heard + FORGOTTEN);
        let reached = self.reached.iter().filter(|(_, [since, last])| *last >= since + FORGOTTEN && now <= last + PAUSE);
        BudgetTerms {
            parts: names.len().max(self.all.len()) as u64,
            regions,
            removed,
            left: self.left.keys().cloned().collect(),
            present: present.map(|(name, _)| Arc::clone(name)).collect(),
            reached: reached.map(|(region, _)| Arc::clone(region)).collect(),
            ..BudgetTerms::default()
        }
    }
}

const CONNECTED: Micros = 3_000_000;
/// Longer than a rolling update leaves a region without an edge.
const PAUSE: Micros = 30_000_000;
const FORGOTTEN: Micros = 60_000_000;
