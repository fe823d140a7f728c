//! The number of edges that share a quota store. It sizes each edge's local allowance and its slices.
//!
//! There are two sources: heartbeats in the store, and the control plane. The larger number counts, because a number that is too small
//! admits too much. While the store is unreachable, its last number is kept, and the control plane adds the edges that start meanwhile.

use std::sync::atomic::{AtomicU32, Ordering};

use parking_lot::Mutex;

use crate::clock::Micros;

/// What is known of the number of edges.
#[derive(Debug)]
pub(crate) struct Edges {
    known: AtomicU32,
    reports: Mutex<Reports>,
}

#[derive(Debug, Default)]
struct Reports {
    /// The configured minimum.
    least: u32,
    by_store: Count,
    by_control_plane: Count,
}

/// A number that grows at once and shrinks only after a while: a store or a control node that has just started counts the edges anew.
#[derive(Debug, Default)]
struct Count {
    edges: u32,
    /// When it was last as large as this.
    confirmed: Micros,
    reported: Micros,
}

/// A smaller number counts after this time, which is longer than edges take to connect again to a control node that was restarted.
const SHRINKS_AFTER: Micros = 15_000_000;

impl Edges {
    /// At least so many, whatever else is reported.
    pub(crate) fn at_least(least: u32) -> Self {
        let least = least.max(1);
        Self { known: AtomicU32::new(least), reports: Mutex::new(Reports { least, ..Reports::default() }) }
    }

    /// This edge included; never 0.
    pub(crate) fn known(&self) -> u32 {
        self.known.load(Ordering::Relaxed)
    }

    /// The store has counted signs of life at `now`.
    pub(crate) fn reported_by_store(&self, edges: u32, now: Micros) {
        self.update(|reports| {
            reports.by_store.report(edges, now);
            // When the control plane has been silent for this long, its last number no longer counts.
            if now >= reports.by_control_plane.reported.saturating_add(SHRINKS_AFTER) {
                reports.by_control_plane = Count::default();
            }
        });
    }

    /// The control plane has said at `now` how many edges the region has.
    pub(crate) fn reported_by_control_plane(&self, edges: u32, now: Micros) {
        self.update(|reports| reports.by_control_plane.report(edges, now));
    }

    fn update(&self, change: impl FnOnce(&mut Reports)) {
        let mut reports = self.reports.lock();
        change(&mut reports);
        let known = reports.least.max(reports.by_store.edges).max(reports.by_control_plane.edges);
        self.known.store(known, Ordering::Relaxed);
    }
}

impl Count {
    fn report(&mut self, edges: u32, now: Micros) {
        if edges >= self.edges || now >= self.confirmed.saturating_add(SHRINKS_AFTER) {
            self.edges = edges;
            self.confirmed = now;
        }
        self.reported = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Micros = 1_000_000;

    #[test]
    fn the_number_grows_at_once_and_shrinks_after_a_while() {
        let edges = Edges::at_least(0);
        assert_eq!(edges.known(), 1, "there is always this one");
        edges.reported_by_store(4, 100 * SECOND);
        assert_eq!(edges.known(), 4);
        // A store that has just started learns of the edges one after the other.
        edges.reported_by_store(1, 101 * SECOND);
        edges.reported_by_store(2, 114 * SECOND);
        assert_eq!(edges.known(), 4);
        edges.reported_by_store(2, 115 * SECOND);
        assert_eq!(edges.known(), 2);
    }

    #[test]
    fn while_the_store_is_away_edges_are_added_and_none_is_taken_off() {
        let edges = Edges::at_least(2);
        assert_eq!(edges.known(), 2, "what is configured, until somebody knows more");
        edges.reported_by_control_plane(4, 100 * SECOND);
        edges.reported_by_store(4, 100 * SECOND);
        // From here on the store is away.
        edges.reported_by_control_plane(6, 200 * SECOND);
        assert_eq!(edges.known(), 6);
        edges.reported_by_control_plane(3, 300 * SECOND);
        assert_eq!(edges.known(), 4, "as many as the store knew of may still run");
        // The store is back, and the control plane is away.
        edges.reported_by_store(3, 400 * SECOND);
        assert_eq!(edges.known(), 3);
        edges.reported_by_store(1, 500 * SECOND);
        assert_eq!(edges.known(), 2, "never fewer than configured");
    }
}
