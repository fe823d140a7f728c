//! The breakers of a region, which pool the failures of its edges.
//!
//! This is soft state. Every control node of a region gets every report and so reaches the same result; nothing enters the Raft log.

use std::collections::BTreeMap;

use super::{Breaker, Failure, MAX_ENTRIES, MEMORY, Opening, Phase, TENANT_MEMORY, Threshold};
use crate::id::stable_hash;
use crate::{Settings, Timestamp};

/// What one edge saw of one endpoint or failure domain since its last report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BreakerReport {
    /// The endpoint's or the failure domain's id.
    pub scope: u64,
    /// How many groups must fail together.
    pub groups: u32,
    /// The start of the newest attempt that got a first token or a whole response.
    pub started: Option<Timestamp>,
    /// The start of the newest stream that ended well.
    pub completed: Option<Timestamp>,
    /// The start of the newest stream that delivered chunks.
    pub flowing: Option<Timestamp>,
    /// The tenant of a recent response; 0 if unknown.
    pub tenant: u64,
    /// The edge has lately seen responses for several tenants.
    pub is_shared: bool,
    /// New failures that these responses do not contradict.
    pub failures: Vec<Failure>,
}

impl BreakerReport {
    /// More failures of one edge add nothing.
    pub const MAX_FAILURES: usize = 24;
}

/// By the id of an endpoint or a failure domain.
#[derive(Debug, Default)]
pub struct RegionBreakers {
    known: BTreeMap<u64, Known>,
    open: BTreeMap<u64, Opening>,
}

#[derive(Debug, Default)]
struct Known {
    breaker: Breaker,
    /// The failures would open the breaker for all tenants if more edges had seen them.
    has_streak: bool,
    /// The start of the newest attempt that has responded.
    responded: Timestamp,
    /// That of the last response, and when it came.
    tenant: (u64, Timestamp),
    shared_at: Option<Timestamp>,
    reported: Timestamp,
}

impl RegionBreakers {
    /// Merges the report of one of the region's `edges`.
    pub fn merge(&mut self, edge: &str, report: &BreakerReport, edges: usize, settings: &Settings, now: Timestamp) {
        if self.known.len() >= MAX_SCOPES && !self.known.contains_key(&report.scope) {
            return;
        }
        let known = self.known.entry(report.scope).or_default();
        known.reported = now;
        if report.tenant != 0 {
            let is_shared = report.is_shared || known.is_shared(report.tenant, now) && known.tenant.0 != report.tenant;
            known.shared_at = is_shared.then_some(now).or(known.shared_at);
            known.tenant = (report.tenant, now);
        }

        known.responded = known.responded.max(report.started.unwrap_or_default());
        report.started.into_iter().for_each(|started| known.breaker.responded(Phase::Start, started));
        report.completed.into_iter().for_each(|started| known.breaker.responded(Phase::Stream, started));
        report.flowing.into_iter().for_each(|started| known.breaker.flowing(started));
        known.has_streak &= !known.breaker.entries.is_empty();
        for failure in report.failures.iter().take(BreakerReport::MAX_FAILURES) {
            let is_shared = known.is_shared(failure.tenant, now);
            let of_one = Threshold { failures: settings.breaker_consecutive, groups: report.groups as usize, edges: 1, is_shared };
            known.breaker.add(*failure, stable_hash(&[edge]), Threshold { edges: quorum(edges), ..of_one });
            known.has_streak = known.breaker.judge(failure.phase, of_one).is_some_and(|opening| opening.tenant.is_none());
        }
        match known.breaker.opening {
            Some(opening) => self.open.insert(report.scope, opening),
            None => self.open.remove(&report.scope),
        };
    }

    /// The open breakers.
    pub fn open(&self) -> &BTreeMap<u64, Opening> {
        &self.open
    }

    /// Whether the attempts of all tenants fail in a row, at however few edges.
    pub fn has_streak(&self, scope: u64) -> bool {
        self.known.get(&scope).is_some_and(|known| known.has_streak && !known.breaker.is_contradicted_by(known.responded))
    }

    /// The outage behind a breaker is over.
    pub fn close(&mut self, scope: u64) {
        self.known.remove(&scope);
        self.open.remove(&scope);
    }

    /// Forgets what no edge has reported for long.
    pub fn expire(&mut self, now: Timestamp) {
        self.known.retain(|_, known| now.since(known.reported) <= MEMORY);
        self.open.retain(|scope, _| self.known.contains_key(scope));
    }
}

impl Known {
    fn is_shared(&self, tenant: u64, now: Timestamp) -> bool {
        let other = Some(self.tenant).filter(|(last, _)| ![0, tenant].contains(last)).map(|(_, at)| at);
        other.max(self.shared_at).is_some_and(|at| now.since(at) <= TENANT_MEMORY)
    }
}

/// How many of a region's `edges` must see a failure. At least a third, so that the faulty ones decide nothing for the others.
#[must_use]
pub fn quorum(edges: usize) -> usize {
    edges.div_ceil(3).max(2).min(edges.clamp(1, MAX_ENTRIES / 2))
}

/// The most endpoints of a region, each in a failure domain of its own.
const MAX_SCOPES: usize = 40_000;
