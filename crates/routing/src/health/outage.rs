//! Detects outages of an endpoint or of a whole provider from failed and overdue attempts.
//!
//! One rule serves an endpoint, a failure domain of endpoints, a replica and a region: a [`Tracker`] collects the failures that no response contradicts. A few of
//! them move new requests, which is cheap and easy to undo. Only errors or failed probes *confirm* the outage, and only a confirmed outage counts as
//! downtime or aborts waiting attempts. Failure ratios are not handled here; they are the circuit breaker's job.

mod domain;
mod region;
mod scope;

use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) use domain::FailureDomains;
pub use domain::domain_id;
pub use region::{EvidenceReport, OutageNotice, RegionOutages};
pub(crate) use scope::{Access, Response, Scope};

use crate::{Settings, Timestamp};

/// An outage, suspected or confirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage {
    /// What most of the evidence is.
    pub reason: OutageReason,
    /// Which part of a response fails.
    pub phase: Phase,
    /// Time of the first evidence.
    pub since: Timestamp,
    /// Whether errors or failed probes prove it.
    pub is_confirmed: bool,
    /// The only tenant whose requests move, because the evidence is its own and other tenants use the provider too. That holds even once
    /// the outage is confirmed: the requests of the others then end it, or extend it to all.
    pub tenant: Option<u64>,
    /// Most of the evidence is failed connections, whose cause may be the region's own egress.
    pub is_connect: bool,
}

/// Why requests fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OutageReason {
    /// Connections fail, the provider returns server errors, or streams are cut.
    Errors,
    /// Attempts are overdue.
    NotResponding,
}

/// A part of a response. A success contradicts only failures of the same part: a provider that stalls every stream still sends first tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Up to the first token, or all of a response that is not streamed.
    Start,
    /// After the first token.
    Stream,
}

/// One attempt that failed or is overdue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Evidence {
    /// Identifies the attempt, so that it counts once and can be taken back.
    pub attempt: u64,
    /// When it began.
    pub started: Timestamp,
    /// It has only outlasted the median. That takes 4 times as many attempts, but they are there long before any is overdue.
    pub is_weak: bool,
    /// It could not connect.
    pub is_connect: bool,
    /// When it failed or became overdue.
    pub at: Timestamp,
    /// Which of the two.
    pub reason: OutageReason,
    /// How far it had come.
    pub phase: Phase,
    /// Hash of its model, or of the model's author at an aggregator.
    pub group: u64,
    /// Hash of its workspace.
    pub tenant: u64,
}

/// How much evidence an outage needs.
#[derive(Clone, Copy, Debug)]
struct Threshold {
    failures: usize,
    groups: usize,
    reporters: usize,
    /// Several tenants use the provider.
    is_shared: bool,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    evidence: Evidence,
    /// Hash of the edge that saw it; 0 on that edge itself.
    reporter: u64,
    /// The region has been told.
    is_reported: bool,
}

/// The evidence that no response has contradicted, and the outage that follows from it.
#[derive(Debug, Default)]
struct Tracker {
    /// Oldest first.
    entries: Vec<Entry>,
    outage: Option<Outage>,
    probes: Probes,
    /// The weight of evidence that the outage needed.
    needed: usize,
}

#[derive(Clone, Copy, Debug, Default)]
struct Probes {
    /// Sending a probe moves this time, and nothing has to be given back. So a probe that hangs cannot block the next one.
    next: Timestamp,
    sent: u32,
    failed: u32,
    /// Successes since the last failed probe.
    succeeded: u32,
}

impl Outage {
    /// Two views of one endpoint's outage together: the one that says more, for the tenants of both.
    #[must_use]
    pub fn with(self, other: Outage) -> Outage {
        let most = std::cmp::max_by_key(self, other, |outage| (outage.is_confirmed, outage.tenant.is_none()));
        Outage { tenant: self.tenant.filter(|_| self.tenant == other.tenant), ..most }
    }

    /// Whether it applies to a tenant's requests. The gateway's own probes have the tenant 0.
    pub(crate) fn affects(&self, tenant: u64) -> bool {
        self.tenant.is_none_or(|only| only == tenant || tenant == 0)
    }
}

impl Tracker {
    fn add(&mut self, evidence: Evidence, reporter: u64, threshold: Threshold, now: Timestamp) {
        self.entries.retain(|entry| entry.evidence.attempt != evidence.attempt && now.since(entry.evidence.at) <= MEMORY);
        if self.entries.len() >= MAX_ENTRIES {
            self.entries.remove(0);
        }
        self.entries.push(Entry { evidence, reporter, is_reported: false });
        let Some(found) = self.judge(evidence.phase, threshold) else { return };
        self.needed = threshold.failures * WEIGHT;
        self.outage = Some(match self.outage {
            None => {
                self.probes = Probes { next: now + FIRST_PROBE, ..Probes::default() };
                found
            }
            Some(known) => Outage {
                since: known.since.min(found.since),
                is_confirmed: known.is_confirmed || found.is_confirmed,
                tenant: known.tenant.filter(|_| known.tenant == found.tenant),
                ..found
            },
        });
    }

    fn judge(&self, phase: Phase, threshold: Threshold) -> Option<Outage> {
        let entries = || self.entries.iter().filter(|entry| entry.evidence.phase == phase);
        let count = entries().count();
        if self.weight(phase) < threshold.failures * WEIGHT
            || !has_distinct(entries().map(|entry| entry.evidence.group), threshold.groups)
            || !has_distinct(entries().map(|entry| entry.reporter), threshold.reporters)
        {
            return None;
        }
        let silent = || entries().map(|entry| &entry.evidence).filter(|one| one.reason == OutageReason::NotResponding);
        let errors = count - silent().count();
        // The evidence is one tenant's if all the rest weighs no more than one failure. Then that tenant has one of the first few entries.
        let is_own = |one: &Evidence, tenant| one.reason == OutageReason::NotResponding && one.tenant == tenant;
        let rest = |tenant| entries().map(|entry| &entry.evidence).filter(|one| !is_own(one, tenant)).map(Evidence::weight).sum::<usize>();
        let tenant = silent().take(WEIGHT + 1).map(|one| one.tenant).find(|tenant| rest(*tenant) <= WEIGHT);
        let tenant = tenant.filter(|tenant| threshold.is_shared || silent().any(|one| one.tenant != *tenant));
        Some(Outage {
            reason: if errors * 2 >= count { OutageReason::Errors } else { OutageReason::NotResponding },
            phase,
            since: entries().map(|entry| entry.evidence.at).min()?,
            is_confirmed: errors >= threshold.failures,
            tenant,
            is_connect: entries().filter(|entry| entry.evidence.is_connect).count() * 2 >= count,
        })
    }

    fn weight(&self, phase: Phase) -> usize {
        self.entries.iter().filter(|entry| entry.evidence.phase == phase).map(|entry| entry.evidence.weight()).sum()
    }

    /// A response contradicts the attempts that began before its own: older requests may finish while all new ones hang. It also offsets one later
    /// error, because errors come back at once and successes take their time.
    fn responded(&mut self, phase: Phase, started: Timestamp) {
        self.entries.retain(|entry| entry.evidence.phase != phase || entry.evidence.started > started);
        if let Some(at) =
            self.entries.iter().position(|entry| entry.evidence.phase == phase && entry.evidence.reason == OutageReason::Errors)
        {
            self.entries.remove(at);
        }
        self.reconsider(phase);
    }

    /// A stream delivers chunks, which contradicts stalls. The endpoint may still cut streams.
    fn flowing(&mut self, started: Timestamp) {
        self.entries.retain(|entry| !entry.evidence.is_stall() || entry.evidence.started > started);
        self.reconsider(Phase::Stream);
    }

    /// Ends a suspicion that has lost half of its evidence.
    fn reconsider(&mut self, phase: Phase) {
        let is_weak = self.weight(phase) * 2 < self.needed;
        self.outage.take_if(|outage| outage.phase == phase && !outage.is_confirmed && is_weak);
    }

    /// An attempt that began during the outage has succeeded.
    fn proved(&mut self, settings: &Settings, now: Timestamp) {
        self.probes = Probes { next: now, succeeded: self.probes.succeeded + 1, ..self.probes };
        if self.probes.failed == 0 || self.probes.succeeded >= settings.breaker_close_successes {
            self.clear();
        }
    }

    fn clear(&mut self) {
        self.entries.clear();
        self.outage = None;
    }

    fn probe_sent(&mut self, settings: &Settings, now: Timestamp) {
        self.probes.sent = self.probes.sent.saturating_add(1);
        let wait = match self.probes.sent {
            // It counts from when the first was due, so that the waits for 2 suitable requests do not add up.
            sent if sent < CONFIRMING_PROBES => {
                SECOND_PROBE.saturating_sub(now.since(self.probes.next)).max(FIRST_PROBE).min(settings.breaker_open)
            }
            CONFIRMING_PROBES => settings.breaker_open,
            _ => settings.breaker_open.saturating_mul(2).min(settings.breaker_open_cap),
        };
        self.probes.next = now + wait;
    }

    fn probe_failed(&mut self) {
        self.probes = Probes { failed: self.probes.failed.saturating_add(1), succeeded: 0, ..self.probes };
        if let Some(outage) = &mut self.outage {
            outage.is_confirmed |= self.probes.failed >= CONFIRMING_PROBES;
        }
    }
}

impl Evidence {
    fn weight(&self) -> usize {
        if self.is_weak { 1 } else { WEIGHT }
    }

    fn is_stall(&self) -> bool {
        self.phase == Phase::Stream && self.reason == OutageReason::NotResponding
    }
}

/// Whether there are at least `wanted` different values.
fn has_distinct(values: impl Iterator<Item = u64>, wanted: usize) -> bool {
    let mut values: smallvec::SmallVec<[u64; 16]> = values.collect();
    values.sort_unstable();
    values.dedup();
    values.len() >= wanted
}

/// A failure or an overdue attempt weighs as much as this many weak ones.
const WEIGHT: usize = 4;
/// Older evidence says nothing about the present. Long enough for a region with one request a minute.
const MEMORY: Duration = Duration::from_secs(360);
/// Bounds the work per failure. It also bounds a region's quorum.
const MAX_ENTRIES: usize = 128;
/// The first probes follow quickly, because they confirm the outage or end a false alarm.
const FIRST_PROBE: Duration = Duration::from_secs(1);
const SECOND_PROBE: Duration = Duration::from_secs(3);
/// One probe can be a long request by chance.
const CONFIRMING_PROBES: u32 = 2;
/// A tenant counts as a user of a provider for this long after its last response.
const TENANT_MEMORY: Duration = Duration::from_secs(300);

#[cfg(test)]
mod tests;
