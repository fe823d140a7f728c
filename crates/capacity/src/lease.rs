//! Divides a pool among edges, by what each workspace asks for at each of them.
//!
//! Guaranteed shares come first. The rest goes to one priority class after the other, and within a class to workspaces by max-min fairness.

use std::collections::BTreeMap;

use crate::Priority;

/// What a workspace asks for at one edge, in one class.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Demand {
    /// See [`Flow::workspace`](crate::Flow::workspace).
    pub workspace: u64,
    /// Its class.
    pub priority: Priority,
    /// With rejected and waiting requests. It can be more than 1.
    pub rate: f64,
    /// The workspace's guaranteed share of the pool, over all edges and classes.
    pub guaranteed: f64,
}

/// What an edge may use of a pool, until it gets another lease.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Lease {
    /// For each class, what it and the classes above it may use together. The last is the edge's share. The others can be larger, because they
    /// include what lower classes at other edges would give up.
    pub rates: [f64; 3],
    /// For each class, the seconds that would be left of a minute of the pool, if it and the classes above had got all that they asked for at all
    /// edges. A large request is more than one edge can save, so each may draw on these.
    pub savings: [f64; 3],
    /// One for each demand.
    pub grants: Vec<Grant>,
}

/// The part of a lease for one workspace and class.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Grant {
    /// As in the demand.
    pub workspace: u64,
    /// As in the demand.
    pub priority: Priority,
    /// This edge's part of the workspace's demand. A workspace gains nothing by using many edges.
    pub weight: f64,
    /// Up to this rate, its requests do not wait for anybody.
    pub reserved: f64,
}

impl Lease {
    /// What the edge may use in all.
    #[must_use]
    pub fn share(&self) -> f64 {
        self.rates[Priority::Batch as usize]
    }
}

/// A workspace and class over all edges.
#[derive(Default)]
struct Total {
    demand: f64,
    edges: f64,
    guaranteed: f64,
    allotted: f64,
    reserved: f64,
}

type Totals = BTreeMap<(u64, Priority), Total>;

/// One lease for each of these edges. Their shares add up to `capacity`.
pub(crate) fn divide(capacity: f64, edges: &[&[Demand]]) -> Vec<Lease> {
    let mut totals = Totals::new();
    for demand in edges.iter().copied().flatten() {
        let total = totals.entry((demand.workspace, demand.priority)).or_default();
        total.demand += demand.rate;
        total.edges += 1.0;
        total.guaranteed = demand.guaranteed;
    }
    let mut left = capacity - guarantee(capacity, &mut totals);
    let mut leases = vec![Lease::default(); edges.len()];
    for priority in Priority::ALL {
        left = (left - fill(left, &mut totals, priority)).max(0.0);
        let allotted = |demands: &&[Demand]| -> f64 {
            let of_these_classes = demands.iter().filter(|demand| demand.priority <= priority);
            of_these_classes.map(|demand| part(demand, &totals) * totals[&(demand.workspace, demand.priority)].allotted).sum()
        };
        let allotted: Vec<f64> = edges.iter().map(allotted).collect();
        let sum = allotted.iter().sum::<f64>();
        let equal = 1.0 / edges.len() as f64;
        for (lease, allotted) in leases.iter_mut().zip(&allotted) {
            // Half of what is left goes where the traffic is, and half to where it may begin.
            lease.rates[priority as usize] = allotted + left * equal.midpoint(if sum > 0.0 { allotted / sum } else { equal });
        }
    }
    for (lease, demands) in leases.iter_mut().zip(edges) {
        let grant = |demand: &Demand| {
            let weight = part(demand, &totals);
            let total = &totals[&(demand.workspace, demand.priority)];
            // The next burst can come at any of its edges.
            let reserved = weight * total.reserved.min(total.allotted) + (total.reserved - total.allotted).max(0.0) / total.edges;
            Grant { workspace: demand.workspace, priority: demand.priority, weight, reserved }
        };
        lease.grants = demands.iter().map(grant).collect();
    }
    leases
}

fn part(demand: &Demand, totals: &Totals) -> f64 {
    let total = totals[&(demand.workspace, demand.priority)].demand;
    if total > 0.0 { demand.rate / total } else { 0.0 }
}

/// Allots each workspace's guarantee to its classes, the highest first. Returns the sum.
fn guarantee(capacity: f64, totals: &mut Totals) -> f64 {
    let mut sum = 0.0;
    let mut unused = BTreeMap::new();
    for ((workspace, _), total) in totals {
        let unused: &mut f64 = unused.entry(*workspace).or_insert(total.guaranteed * capacity);
        total.allotted = total.demand.min(*unused).min(capacity - sum);
        total.reserved = *unused;
        *unused -= total.allotted;
        sum += total.allotted;
    }
    sum
}

/// Allots up to `available` to one class. Returns how much it was.
fn fill(available: f64, totals: &mut Totals, priority: Priority) -> f64 {
    let mut class: Vec<&mut Total> = totals.iter_mut().filter(|((_, of), _)| *of == priority).map(|(_, total)| total).collect();
    class.sort_by(|a, b| (a.demand - a.allotted).total_cmp(&(b.demand - b.allotted)));
    let count = class.len();
    let mut left = available;
    let mut level = None;
    for (at, total) in class.iter_mut().enumerate() {
        let wanted = total.demand - total.allotted;
        let equal = left / (count - at) as f64;
        level = level.or((wanted > equal).then_some(equal));
        total.allotted += wanted.min(equal);
        left -= wanted.min(equal);
    }
    let fair_share = level.unwrap_or(available / count as f64);
    for total in class.into_iter().filter(|total| total.demand < fair_share) {
        total.reserved = total.reserved.max((HEADROOM * total.demand).min(fair_share));
    }
    available - left
}

/// A workspace within its share may use this multiple of its demand, so that random bursts do not wait.
const HEADROOM: f64 = 4.0;

#[cfg(test)]
mod tests {
    use super::*;
    use Priority::{Batch, Interactive, Standard};

    fn demand(workspace: u64, priority: Priority, rate: f64, guaranteed: f64) -> Demand {
        Demand { workspace, priority, rate, guaranteed }
    }

    fn percent(edges: &[&[Demand]]) -> Vec<u32> {
        divide(1.0, edges).iter().map(|lease| (lease.share() * 100.0).round() as u32).collect()
    }

    #[test]
    fn shares_follow_guarantees_then_classes_then_fairness() {
        let flood = |workspace, priority| demand(workspace, priority, 9.0, 0.0);
        assert_eq!(percent(&[&[flood(1, Standard)], &[demand(2, Standard, 0.2, 0.0)]]), [80, 20]);
        assert_eq!(percent(&[&[flood(1, Standard)], &[flood(1, Standard)], &[flood(2, Standard)]]), [25, 25, 50]);
        assert_eq!(percent(&[&[flood(1, Batch)], &[demand(2, Standard, 0.7, 0.0)]]), [30, 70]);
        assert_eq!(percent(&[&[flood(1, Interactive)], &[demand(2, Batch, 9.0, 0.3)]]), [70, 30]);
        assert_eq!(percent(&[&[flood(1, Batch)], &[demand(2, Batch, 0.1, 0.6)]]), [90, 10], "an idle guarantee is lent");
        assert_eq!(percent(&[&[], &[]]), [50, 50]);
    }

    #[test]
    fn no_class_gets_more_than_the_capacity() {
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..500 {
            let edge = |_| -> Vec<Demand> {
                let all = (0..4).flat_map(|workspace| Priority::ALL.map(|priority| (workspace, priority)));
                let present: Vec<_> = all.filter(|_| rng.bool()).collect();
                present.into_iter().map(|(one, priority)| demand(one, priority, rng.f64().powi(4), one as f64 / 6.0)).collect()
            };
            let edges: Vec<Vec<Demand>> = (0..3).map(edge).collect();
            let leases = divide(0.8, &edges.iter().map(Vec::as_slice).collect::<Vec<_>>());
            let sums = [0, 1, 2].map(|class| leases.iter().map(|lease| lease.rates[class]).sum::<f64>());
            assert!(sums.iter().all(|sum| *sum < 0.8 + 1e-9) && sums[2] > 0.8 - 1e-9, "{sums:?}");
        }
    }
}
