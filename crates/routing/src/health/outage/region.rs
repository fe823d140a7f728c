//! Aggregates outage evidence from a region's edges, and assigns probes to them.
//!
//! This is soft state. Every control node of a region gets every report and so reaches the same result; nothing enters the Raft log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Evidence, MAX_ENTRIES, MEMORY, Outage, Phase, TENANT_MEMORY, Threshold, Tracker};
use crate::id::{mix, stable_hash};
use crate::{Settings, Timestamp, VerdictRules};

/// What one edge saw of one endpoint or failure domain since its last report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EvidenceReport {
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
    /// The edge has seen responses for several tenants.
    pub is_shared: bool,
    /// New evidence that these responses do not contradict.
    pub failures: Vec<Evidence>,
    /// Successes of attempts that began during an outage.
    pub proofs: u32,
    /// Probes that began.
    pub probes_sent: u32,
    /// Probes that failed.
    pub probes_failed: u32,
}

impl EvidenceReport {
    /// More failures of one edge add nothing.
    pub const MAX_FAILURES: usize = 24;
}

/// What the region tells one edge about an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutageNotice {
    /// The endpoint's or the failure domain's id.
    pub scope: u64,
    /// The outage.
    pub outage: Outage,
    /// It is this edge's turn to probe.
    pub may_probe: bool,
}

/// The outages of one region.
#[derive(Debug, Default)]
pub struct RegionOutages {
    scopes: BTreeMap<u64, Known>,
    /// The scopes that have an outage.
    out: BTreeSet<u64>,
}

#[derive(Debug, Default)]
struct Known {
    tracker: Tracker,
    tenant: u64,
    shared_at: Option<Timestamp>,
    reported: Timestamp,
}

impl RegionOutages {
    /// Merges the report of one of the region's `edges`.
    pub fn merge(&mut self, edge: &str, report: &EvidenceReport, edges: usize, settings: &Settings, now: Timestamp) {
        if self.scopes.len() >= MAX_SCOPES && !self.scopes.contains_key(&report.scope) {
            return;
        }
        let known = self.scopes.entry(report.scope).or_default();
        known.reported = now;
        if report.is_shared || (report.tenant != 0 && ![0, report.tenant].contains(&std::mem::replace(&mut known.tenant, report.tenant))) {
            known.shared_at = Some(now);
        }
        let had_outage = known.tracker.outage.is_some();
        let tracker = &mut known.tracker;
        if report.probes_sent > 0 {
            tracker.probe_sent(settings, now);
        }
        for _ in 0..report.proofs.min(settings.breaker_close_successes) {
            tracker.proved(settings, now);
        }
        if let Some(started) = report.started {
            tracker.responded(Phase::Start, started);
        }
        if let Some(started) = report.completed {
            tracker.responded(Phase::Stream, started);
        }
        if let Some(started) = report.flowing {
            tracker.flowing(started);
        }
        for evidence in report.failures.iter().take(EvidenceReport::MAX_FAILURES) {
            let threshold = Threshold {
                failures: settings.breaker_consecutive as usize,
                groups: report.groups as usize,
                // As for verdicts, the edges that may be faulty cannot cause an outage by themselves.
                reporters: VerdictRules::default().quorum(edges).min(edges.clamp(1, MAX_ENTRIES / 2)),
                is_shared: ![0, evidence.tenant].contains(&known.tenant)
                    || known.shared_at.is_some_and(|at| now.since(at) <= TENANT_MEMORY),
            };
            tracker.add(*evidence, stable_hash(&[edge]), threshold, now);
        }
        if report.probes_failed > 0 {
            tracker.probe_failed();
        }
        match (had_outage, tracker.outage.is_some()) {
            (false, true) => self.out.insert(report.scope),
            (true, false) => self.out.remove(&report.scope),
            _ => false,
        };
    }

    /// The outage of an endpoint or a failure domain.
    #[must_use]
    pub fn outage(&self, scope: u64) -> Option<Outage> {
        self.scopes.get(&scope)?.tracker.outage
    }

    /// Whether there is any outage.
    #[must_use]
    pub fn has_outages(&self) -> bool {
        !self.out.is_empty()
    }

    /// All outages, for one of the region's `edges`.
    #[must_use]
    pub fn notices(&self, edge: &str, edges: usize, now: Timestamp) -> Vec<OutageNotice> {
        let notice = |scope: &u64| {
            let Tracker { outage, probes, .. } = self.scopes.get(scope)?.tracker;
            // A probe needs a client's request. So the turn goes to about one edge, and to twice as many each second that none has taken it.
            // That goes twice as fast until the outage is confirmed, because overdue attempts wait for these probes.
            let step_ms = if outage?.is_confirmed { 1_000 } else { 500 };
            let invited = 1_u64 << (now.since(probes.next).as_millis() / step_ms).min(20);
            let position = mix(stable_hash(&[edge]) ^ scope ^ u64::from(probes.sent)) % edges.max(1) as u64;
            Some(OutageNotice { scope: *scope, outage: outage?, may_probe: now >= probes.next && position < invited })
        };
        self.out.iter().filter_map(notice).collect()
    }

    /// Forgets what no edge has reported for long, such as an endpoint that was removed.
    pub fn expire(&mut self, now: Timestamp) {
        self.scopes.retain(|_, known| now.since(known.reported) <= if known.tracker.outage.is_some() { IDLE_OUTAGE } else { MEMORY });
        self.out.retain(|scope| self.scopes.contains_key(scope));
    }
}

/// The most endpoints of a region, each in a failure domain of its own.
const MAX_SCOPES: usize = 40_000;
/// An outage without any request or probe is forgotten after this long.
const IDLE_OUTAGE: Duration = Duration::from_secs(3_600);
