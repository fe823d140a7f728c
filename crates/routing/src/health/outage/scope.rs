//! One edge's outage state for an endpoint or failure domain: its own evidence, and the notice from its region.
//!
//! All workers share a failure domain. While nothing is wrong, a request only reads a few atomics here and takes no lock.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;

use super::{Evidence, EvidenceReport, Outage, OutageNotice, OutageReason, Phase, SECOND_PROBE, TENANT_MEMORY, Threshold, Tracker, WEIGHT};
use crate::{Settings, Timestamp};

#[derive(Debug, Default)]
#[repr(C)]
pub(crate) struct Scope {
    /// There is evidence or an outage: responses must take the lock.
    is_active: AtomicBool,
    /// There is an outage: decisions must take the lock.
    has_outage: AtomicBool,
    /// The state has counts for the next report.
    has_counts: AtomicBool,
    /// For the next report: the start of the newest attempt that has responded, completed its stream, and delivered chunks; 0 for none.
    newest: [AtomicU64; 3],
    /// The start of the newest attempt that has responded on time. No report resets it.
    punctual: AtomicU64,
    /// The tenant of a recent response, and when it last changed.
    tenant: AtomicU64,
    tenant_changed: AtomicU64,
    state: Mutex<Option<Box<State>>>,
}

#[derive(Debug, Default)]
struct State {
    tracker: Tracker,
    /// The region's notice, and when it was received.
    notice: Option<(OutageNotice, Timestamp)>,
    /// Counts for the next report.
    proofs: u32,
    probes_sent: u32,
    probes_failed: u32,
    /// When a response last came although it was overdue.
    late_at: Option<Timestamp>,
    /// Groups that have responded during the outage, and when. They keep their traffic.
    exempt: Vec<(u64, Timestamp)>,
    /// Overdue attempts that their own tenant's responses have not contradicted, oldest first.
    overdue: Vec<Evidence>,
    /// The tenant and time of the last overdue attempt, which no response clears.
    last_overdue: Option<(u64, Timestamp)>,
    /// When such an attempt last followed one of another tenant.
    shared_silence: Option<Timestamp>,
    /// When the last confirmed outage ended.
    recovered: Timestamp,
}

/// A sign that an endpoint works.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Response {
    pub(crate) phase: Phase,
    /// When the attempt began.
    pub(crate) started: Timestamp,
    /// It was overdue.
    pub(crate) is_late: bool,
    pub(crate) group: u64,
    pub(crate) tenant: u64,
}

/// What an outage means for a new request, from the least to the most restrictive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Access {
    Open,
    Probe,
    Closed,
}

impl Scope {
    pub(crate) fn has_outage(&self) -> bool {
        self.has_outage.load(Relaxed)
    }

    pub(crate) fn has_evidence(&self) -> bool {
        self.has_outage() || self.state.lock().as_ref().is_some_and(|state| !state.tracker.entries.is_empty())
    }

    /// The outage that affects this group.
    pub(crate) fn outage(&self, group: u64, now: Timestamp) -> Option<Outage> {
        self.has_outage().then(|| self.with(now, |state| state.outage_of(group, now))).flatten()
    }

    /// An outage that this edge or its region has seen for one tenant only.
    pub(crate) fn outage_of_one_tenant(&self, now: Timestamp) -> Option<Outage> {
        self.has_outage().then(|| self.with(now, |state| state.outages().find(|outage| outage.tenant.is_some()))).flatten()
    }

    /// Whether no attempt that began during this outage has responded here.
    pub(crate) fn is_silent_since(&self, outage: &Outage, now: Timestamp) -> bool {
        let is_uncontradicted = |one: &Evidence| one.phase == outage.phase && one.started <= outage.since;
        self.with(now, |state| state.outage().is_some() || state.tracker.entries.iter().any(|entry| is_uncontradicted(&entry.evidence)))
    }

    pub(crate) fn access(&self, group: u64, tenant: u64, now: Timestamp) -> Access {
        if self.has_outage() { self.with(now, |state| state.access(group, tenant, now)) } else { Access::Open }
    }

    /// Whether a probe is due, and this is the group that failed last. An idle failure domain needs one probe, not one for each model.
    pub(crate) fn awaits_probe(&self, group: u64, now: Timestamp) -> bool {
        let failed_last = |state: &State| state.tracker.entries.last().is_none_or(|entry| entry.evidence.group == group);
        self.has_outage() && self.with(now, |state| failed_last(state) && state.access(group, 0, now) == Access::Probe)
    }

    /// Takes the turn to probe, if one is needed. Returns the access that the request had.
    pub(crate) fn begin_probe(&self, group: u64, tenant: u64, settings: &Settings, now: Timestamp) -> Access {
        self.with(now, |state| {
            let access = state.access(group, tenant, now);
            if access == Access::Probe {
                state.tracker.probe_sent(settings, now);
                state.probes_sent += 1;
                if state.notice.is_some() {
                    // The region sets the pace. This only bridges the time until it has heard of the probe.
                    state.tracker.probes.next = now + SECOND_PROBE;
                }
                self.has_counts.store(true, Relaxed);
            }
            access
        })
    }

    /// Adds evidence. `groups` must fail together for an outage.
    pub(crate) fn failed(&self, evidence: Evidence, groups: usize, is_shared: bool, settings: &Settings) {
        let threshold = Threshold { failures: settings.breaker_consecutive as usize, groups, reporters: 1, is_shared };
        self.with(evidence.at, |state| {
            state.exempt.retain(|(group, _)| *group != evidence.group);
            if evidence.reason == OutageReason::NotResponding && !evidence.is_weak {
                state.overdue.retain(|one| one.attempt != evidence.attempt);
                state.overdue.drain(..state.overdue.len().saturating_sub(MAX_OVERDUE - 1));
                state.overdue.push(evidence);
                let before = state.last_overdue.replace((evidence.tenant, evidence.at));
                if before.is_some_and(|(tenant, at)| tenant != evidence.tenant && evidence.at.since(at) <= SHARED_SILENCE) {
                    state.shared_silence = Some(evidence.at);
                }
            }
            state.tracker.add(evidence, 0, threshold, evidence.at);
        });
        self.has_counts.store(true, Relaxed);
    }

    pub(crate) fn postpone_probes(&self, until: Timestamp, now: Timestamp) {
        if self.has_outage() {
            self.with(now, |state| state.tracker.probes.next = state.tracker.probes.next.max(until));
        }
    }

    pub(crate) fn probe_failed(&self, now: Timestamp) {
        if self.has_outage() {
            self.with(now, |state| {
                state.tracker.probe_failed();
                state.probes_failed += 1;
            });
            self.has_counts.store(true, Relaxed);
        }
    }

    #[inline]
    pub(crate) fn responded(&self, response: &Response, settings: &Settings, now: Timestamp) {
        self.note(if response.phase == Phase::Start { STARTED } else { COMPLETED }, response.started);
        if response.phase == Phase::Start && !response.is_late && response.started.micros() > self.punctual.load(Relaxed) + ROUGHLY {
            self.punctual.store(response.started.micros(), Relaxed);
        }
        if self.tenant.load(Relaxed) != response.tenant {
            self.note_tenant(response.tenant, now);
        }
        if response.is_late || self.is_active.load(Relaxed) {
            self.with(now, |state| state.responded(response, settings, now));
        }
    }

    /// A stream delivers chunks.
    pub(crate) fn flowing(&self, started: Timestamp, now: Timestamp) {
        self.note(FLOWING, started);
        if self.is_active.load(Relaxed) {
            self.with(now, |state| state.tracker.flowing(started));
        }
    }

    /// Whether a tenant other than this one has used it lately.
    pub(crate) fn is_shared(&self, tenant: u64, now: Timestamp) -> bool {
        let last = self.tenant.load(Relaxed);
        let changed = self.tenant_changed.load(Relaxed);
        (last != 0 && last != tenant) || (changed != 0 && now.since(Timestamp(changed)) <= TENANT_MEMORY)
    }

    /// Whether another tenant's attempts have failed too.
    pub(crate) fn fails_for_others(&self, tenant: u64, now: Timestamp) -> bool {
        self.with(now, |state| state.tracker.entries.iter().any(|entry| entry.evidence.tenant != tenant && !entry.evidence.is_weak))
    }

    /// Whether an overdue attempt may count for all tenants: there is no other, or several have lately had one.
    pub(crate) fn is_silence_shared(&self, tenant: u64, now: Timestamp) -> bool {
        !self.is_shared(tenant, now) || self.with(now, |state| state.shared_silence.is_some_and(|at| now.since(at) <= SHARED_SILENCE))
    }

    /// Whether several of this tenant's latest attempts were overdue, however well the other tenants fare.
    pub(crate) fn is_overdue_for(&self, tenant: u64, phase: Phase, now: Timestamp) -> bool {
        self.with(now, |state| state.overdue.iter().filter(|one| one.tenant == tenant && one.phase == phase).count() > 1)
    }

    /// Whether an overdue attempt has succeeded `within` this time, so that the next one may too.
    pub(crate) fn responds_late(&self, within: Duration, now: Timestamp) -> bool {
        self.with(now, |state| state.late_at.is_some_and(|at| now.since(at) <= within))
    }

    /// Whether a request would fare no better here than at an endpoint that keeps it waiting.
    pub(crate) fn is_troubled(&self, now: Timestamp) -> bool {
        self.is_active.load(Relaxed) && self.with(now, |state| state.outage().is_some() || state.tracker.weight(Phase::Start) > 2 * WEIGHT)
    }

    /// Whether an attempt that began at this time or later has responded on time.
    pub(crate) fn was_punctual_since(&self, since: Timestamp) -> bool {
        self.punctual.load(Relaxed) >= since.micros()
    }

    /// Overdue attempts that no response has contradicted.
    pub(crate) fn overdue(&self, phase: Phase, now: Timestamp) -> usize {
        let is_overdue = |one: &Evidence| one.phase == phase && one.reason == OutageReason::NotResponding && !one.is_weak;
        self.with(now, |state| state.tracker.entries.iter().filter(|entry| is_overdue(&entry.evidence)).count())
    }

    /// When the oldest overdue attempt began that no response has contradicted.
    pub(crate) fn oldest_overdue(&self, now: Timestamp) -> Option<Timestamp> {
        self.with(now, |state| {
            let evidence = state.tracker.entries.iter().map(|entry| &entry.evidence);
            evidence
                .filter(|one| one.reason == OutageReason::NotResponding && one.phase == Phase::Start && !one.is_weak)
                .map(|one| one.started)
                .min()
        })
    }

    /// When the last confirmed outage ended.
    pub(crate) fn recovered(&self, now: Timestamp) -> Timestamp {
        self.with(now, |state| state.recovered)
    }

    /// What happened since the last call.
    pub(crate) fn take_report(&self, scope: u64, groups: usize, now: Timestamp) -> Option<EvidenceReport> {
        if !self.has_counts.load(Relaxed) && self.newest.iter().all(|newest| newest.load(Relaxed) == 0) {
            return None;
        }
        self.has_counts.store(false, Relaxed);
        let newest = |sign: usize| Some(self.newest[sign].swap(0, Relaxed)).filter(|micros| *micros != 0).map(Timestamp);
        let tenant = self.tenant.load(Relaxed);
        let mut report = EvidenceReport {
            scope,
            groups: groups as u32,
            started: newest(STARTED),
            completed: newest(COMPLETED),
            flowing: newest(FLOWING),
            tenant,
            is_shared: self.is_shared(tenant, now),
            ..EvidenceReport::default()
        };
        if let Some(state) = &mut *self.state.lock() {
            let new = state
                .tracker
                .entries
                .iter_mut()
                .filter_map(|entry| (!std::mem::replace(&mut entry.is_reported, true)).then_some(entry.evidence));
            report.failures = new.take(EvidenceReport::MAX_FAILURES).collect();
            report.proofs = std::mem::take(&mut state.proofs);
            report.probes_sent = std::mem::take(&mut state.probes_sent);
            report.probes_failed = std::mem::take(&mut state.probes_failed);
        }
        Some(report)
    }

    /// Takes the region's notice. `None` says that the region knows of no outage.
    pub(crate) fn set_notice(&self, notice: Option<OutageNotice>, now: Timestamp) {
        if notice.is_none() && !self.has_outage() {
            return;
        }
        self.with(now, |state| {
            if state.notice.is_some() && notice.is_none() {
                // The region's probes stand for this edge's own.
                state.tracker.clear();
            }
            state.notice = notice.map(|notice| (notice, now));
        });
    }

    fn note(&self, sign: usize, started: Timestamp) {
        if started.micros() > self.newest[sign].load(Relaxed) + ROUGHLY {
            self.newest[sign].store(started.micros(), Relaxed);
        }
    }

    /// Writes at most once a second, because with many tenants nearly every response has another one.
    fn note_tenant(&self, tenant: u64, now: Timestamp) {
        let changed = self.tenant_changed.load(Relaxed);
        if tenant != 0
            && (changed == 0 || now.since(Timestamp(changed)) >= Duration::from_secs(1))
            && self.tenant.swap(tenant, Relaxed) != 0
        {
            self.tenant_changed.store(now.micros(), Relaxed);
        }
    }

    /// Runs `work` under the lock, and updates the flags.
    fn with<T>(&self, now: Timestamp, work: impl FnOnce(&mut State) -> T) -> T {
        let mut guard = self.state.lock();
        let state = guard.get_or_insert_default();
        // A ramp applies to all tenants, so the outage of one gets none.
        let was_confirmed = state.outage().is_some_and(|outage| outage.is_confirmed && outage.tenant.is_none());
        state.notice.take_if(|(_, received)| now.since(*received) > NOTICE_LIFETIME);
        state.overdue.retain(|one| now.since(one.at) <= OVERDUE_MEMORY);
        let result = work(state);
        let has_outage = state.outage().is_some();
        if !has_outage {
            state.exempt.clear();
            if was_confirmed {
                state.recovered = now;
            }
        }
        self.has_outage.store(has_outage, Relaxed);
        self.is_active.store(has_outage || !state.tracker.entries.is_empty() || !state.overdue.is_empty(), Relaxed);
        result
    }
}

impl State {
    /// This edge's outage and the region's.
    fn outages(&self) -> impl Iterator<Item = Outage> {
        self.tracker.outage.into_iter().chain(self.notice.map(|(notice, _)| notice.outage))
    }

    fn outage(&self) -> Option<Outage> {
        self.outages().reduce(Outage::with)
    }

    fn outage_of(&self, group: u64, now: Timestamp) -> Option<Outage> {
        self.outage().filter(|_| !self.exempt.iter().any(|(one, at)| *one == group && now.since(*at) <= EXEMPTION))
    }

    fn access(&self, group: u64, tenant: u64, now: Timestamp) -> Access {
        if self.outage_of(group, now).is_none_or(|outage| !outage.affects(tenant)) {
            return Access::Open;
        }
        // Models that have not failed get the first chance: their success shows that the outage is not the provider's.
        let groups = || self.tracker.entries.iter().map(|entry| entry.evidence.group);
        let yields = self.notice.is_none() && groups().any(|one| one == group) && groups().any(|one| one != group);
        let due = if yields { self.tracker.probes.next + HEAD_START } else { self.tracker.probes.next };
        if now >= due && self.notice.is_none_or(|(notice, _)| notice.may_probe) { Access::Probe } else { Access::Closed }
    }

    fn responded(&mut self, response: &Response, settings: &Settings, now: Timestamp) {
        if response.is_late {
            self.late_at = Some(now);
        } else {
            self.overdue.retain(|one| (one.tenant, one.phase) != (response.tenant, response.phase));
        }
        // An attempt that began before the outage proves nothing about new requests.
        let is_proof = |outage: &Outage| outage.phase == response.phase && response.started >= outage.since;
        if self.outage().as_ref().is_some_and(is_proof) {
            self.proofs += 1;
            self.exempt.retain(|(group, at)| *group != response.group && now.since(*at) <= EXEMPTION);
            self.exempt.push((response.group, now));
            self.tracker.proved(settings, now);
        }
        self.tracker.responded(response.phase, response.started);
    }
}

const STARTED: usize = 0;
const COMPLETED: usize = 1;
const FLOWING: usize = 2;
/// Microseconds. Workers write the time of a response no more often than this.
const ROUGHLY: u64 = 100_000;
/// As long as a region's verdict holds.
const NOTICE_LIFETIME: Duration = Duration::from_secs(15);
/// A model keeps its traffic for this long after its own success.
const EXEMPTION: Duration = Duration::from_secs(30);
const HEAD_START: Duration = Duration::from_secs(1);
/// Enough to show that a tenant is kept waiting. Responses take the lock for as long.
const MAX_OVERDUE: usize = 16;
const OVERDUE_MEMORY: Duration = Duration::from_secs(30);
/// As long as the failure rate remembers.
const SHARED_SILENCE: Duration = Duration::from_secs(60);
