//! The Raft leader's leases of one pool. They are only in its memory: a new leader has heard from every edge within seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::Priority;
use crate::buckets::MOST_DEBT;
use crate::lease::{Demand, Lease, divide};

/// Responds to the edges' reports.
#[derive(Debug)]
pub struct Allocator {
    /// By region and name.
    edges: BTreeMap<(String, String), Edge>,
    began: Duration,
    divided: Duration,
    savings: [f64; 3],
}

#[derive(Debug, Default)]
struct Edge {
    demands: Vec<Demand>,
    heard: Duration,
    lease: Option<Lease>,
    /// The share that it was told last.
    holds: f64,
}

impl Allocator {
    /// An edge without demand reports this often.
    pub const IDLE_REPORTS: Duration = Duration::from_secs(3);

    /// One that has heard from nobody yet.
    #[must_use]
    pub fn new(now: Duration) -> Self {
        Self { edges: BTreeMap::new(), began: now, divided: now, savings: [MOST_DEBT; 3] }
    }

    /// Takes an edge's demands. `None` until all edges have had the time to report.
    pub fn report(&mut self, region: &str, edge: &str, demands: Vec<Demand>, now: Duration) -> Option<Lease> {
        let name = (region.to_owned(), edge.to_owned());
        let edge = self.edges.entry(name.clone()).or_default();
        edge.demands = demands;
        edge.heard = now;
        if now < self.began + Self::IDLE_REPORTS {
            return None;
        }
        if now >= self.divided + PAUSE_PER_EDGE * u32::try_from(self.edges.len()).unwrap_or(u32::MAX) {
            self.divide(now);
        }
        let edge = self.edges.get_mut(&name)?;
        edge.holds = edge.lease.as_ref()?.share();
        edge.lease.clone()
    }

    /// A silent edge is gone if others of its region report. A silent region may be cut off and still serve, so its shares stay reserved.
    fn divide(&mut self, now: Duration) {
        let is_live = |edge: &Edge| now <= edge.heard + SILENT_AFTER;
        let recent = self.edges.iter().filter(|(_, edge)| now <= edge.heard + Self::IDLE_REPORTS);
        let heard: BTreeSet<String> = recent.map(|((region, _), _)| region.clone()).collect();
        self.edges.retain(|(region, _), edge| is_live(edge) || (!heard.contains(region) && now <= edge.heard + REGION_HELD));
        let held: f64 = self.edges.values().filter(|edge| !is_live(edge)).map(|edge| edge.holds).sum();
        let live: Vec<&[Demand]> = self.edges.values().filter(|edge| is_live(edge)).map(|edge| &edge.demands[..]).collect();
        let capacity = (1.0 - held).max(LEAST_CAPACITY);
        let seconds = now.saturating_sub(self.divided).as_secs_f64();
        for (savings, priority) in self.savings.iter_mut().zip(Priority::ALL) {
            let asked: f64 = live.iter().copied().flatten().filter(|demand| demand.priority <= priority).map(|demand| demand.rate).sum();
            *savings = (*savings + seconds * (capacity - asked)).clamp(0.0, MOST_DEBT);
        }
        // The only edge has these savings itself.
        let savings = if live.len() > 1 { self.savings } else { [0.0; 3] };
        let leases = divide(capacity, &live).into_iter().map(|lease| Lease { savings, ..lease });
        self.edges.values_mut().filter(|edge| is_live(edge)).zip(leases).for_each(|(edge, lease)| edge.lease = Some(lease));
        self.divided = now;
    }
}

/// Two missed reports.
const SILENT_AFTER: Duration = Duration::from_secs(7);
/// After this time, a region that still serves counts as another user of the account.
const REGION_HELD: Duration = Duration::from_secs(120);
/// The clients of a silent region may have moved to the others.
const LEAST_CAPACITY: f64 = 0.25;
/// Dividing takes time for each edge, so with 1,000 edges it is done every other second.
const PAUSE_PER_EDGE: Duration = Duration::from_millis(2);

#[cfg(test)]
mod tests {
    use super::*;

    /// The share of the first of `edges` after they have reported in each of these seconds.
    fn percent(allocator: &mut Allocator, seconds: std::ops::Range<u64>, edges: &[(&str, &str)]) -> Option<u32> {
        let reports = seconds.flat_map(|second| edges.iter().rev().map(move |edge| (second, edge)));
        let leases: Vec<_> =
            reports.map(|(second, (region, edge))| allocator.report(region, edge, Vec::new(), Duration::from_secs(second))).collect();
        leases.last()?.as_ref().map(|lease| (lease.share() * 100.0).round() as u32)
    }

    #[test]
    fn only_one_of_several_edges_may_draw_on_the_savings_of_all() {
        let mut allocator = Allocator::new(Duration::ZERO);
        let savings = [(3, "a"), (4, "b")].map(|(second, edge)| allocator.report("eu", edge, Vec::new(), Duration::from_secs(second)));
        assert_eq!(savings.map(|lease| lease.unwrap().savings[0] > 0.0), [false, true]);
    }

    #[test]
    fn a_lost_edge_frees_its_share_at_once_and_a_lost_region_after_two_minutes() {
        let all = [("eu", "a"), ("us", "c"), ("us", "d"), ("eu", "b")];
        let mut allocator = Allocator::new(Duration::ZERO);
        assert_eq!(percent(&mut allocator, 0..3, &all), None);
        assert_eq!(percent(&mut allocator, 3..5, &all), Some(25));
        assert_eq!(percent(&mut allocator, 5..15, &all[..3]), Some(33));
        assert_eq!(percent(&mut allocator, 15..130, &all[..1]), Some(33));
        assert_eq!(percent(&mut allocator, 130..140, &all[..1]), Some(100));
    }
}
