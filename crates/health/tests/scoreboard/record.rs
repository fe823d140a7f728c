//! The record of uptime of a region or of a standalone edge, and its probes.

use std::collections::BTreeMap;

use tidegate_health::record::{Configured, PROBE_TIMEOUT, ProbeSchedule, Recorder};
use tidegate_routing::{AttemptEnd, EndpointIndex, Health, ObservedState, Sign, Snapshot, Status, Timestamp};

use super::clients::{seconds, time};
use super::providers::{PROVIDERS, Providers};
use super::tidegate::provider_of;
use super::workload::Request;

#[derive(Default)]
pub(super) struct Record {
    recorder: Recorder,
    schedule: ProbeSchedule,
    probes: Vec<Probe>,
    /// Only endpoints with recent trouble are recorded, which halves the time of a run.
    troubled: BTreeMap<EndpointIndex, Timestamp>,
    /// Each state, and since when.
    shown: BTreeMap<EndpointIndex, (ObservedState, Timestamp)>,
}

struct Probe {
    endpoint: EndpointIndex,
    began: Timestamp,
    ends: Timestamp,
    sign: Option<Sign>,
}

impl Record {
    /// Call it once a second, with the edges that trust themselves and their numbers. One of them probes. `flags` adds what others know.
    pub(super) fn update(
        &mut self,
        edges: &[(usize, &Health)],
        snapshot: &Snapshot,
        flags: impl Fn(EndpointIndex) -> Configured<'static>,
        providers: &mut Providers,
        now: Timestamp,
    ) {
        let Some(&(prober, health)) = edges.last() else { return };
        for probe in self.probes.extract_if(.., |probe| probe.ends <= now) {
            probe.sign.into_iter().for_each(|sign| health.note(probe.endpoint, sign, probe.began, None));
        }
        for (index, endpoint) in (0..).map(EndpointIndex::new).zip(snapshot.endpoints()) {
            let seen: Vec<_> = edges.iter().filter_map(|(_, health)| health.take_observations(index)).collect();
            let Configured { is_failing, is_down_elsewhere, .. } = flags(index);
            if is_failing || is_down_elsewhere || seen.iter().flat_map(|seen| &seen.all).any(|one| one.sign.is_trouble()) {
                self.troubled.insert(index, now);
            }
            if self.troubled.contains_key(&index) {
                seen.iter().for_each(|all| self.recorder.add(endpoint.id(), all));
            }
        }
        self.troubled.retain(|_, at| now.since(*at).as_secs() < 90);
        self.shown.retain(|index, _| self.troubled.contains_key(index));
        let endpoints = || self.troubled.keys().map(|index| (*index, snapshot.endpoint(*index)));
        let mut configured =
            endpoints().map(|(index, endpoint)| Configured { id: endpoint.id(), provider: PROVIDERS[provider_of(index)], ..flags(index) });
        self.recorder.update(&mut configured, seconds(now) as u64);
        for (index, endpoint) in endpoints() {
            let state = self.recorder.status(endpoint.id()).state;
            if self.shown.get(&index).is_none_or(|(shown, _)| *shown != state) {
                self.shown.insert(index, (state, now));
            }
        }

        let mut doubts = self.recorder.doubts();
        self.schedule.keep_due(&mut doubts, 64_usize.saturating_sub(self.probes.len()), seconds(now) as u64);
        for endpoint in doubts.iter().filter_map(|doubt| health.endpoint_known_as(doubt.endpoint)) {
            let behavior =
                providers.begin(&Request::probe(prober, now.micros() ^ endpoint.get() as u64), provider_of(endpoint), seconds(now));
            let sign = match behavior.end {
                _ if behavior.ends_at > PROBE_TIMEOUT.as_secs_f64() => Some(Sign::ProbeSilent),
                AttemptEnd::Success => Some(Sign::ProbeServed),
                AttemptEnd::RateLimited => Some(Sign::ProbeRejected),
                AttemptEnd::Unauthorized => None,
                _ => Some(Sign::ProbeFailed),
            };
            let ends = time(seconds(now) + behavior.ends_at.min(PROBE_TIMEOUT.as_secs_f64()));
            self.probes.push(Probe { endpoint, began: now, ends, sign });
        }
    }

    pub(super) fn status(&self, snapshot: &Snapshot, endpoint: EndpointIndex) -> Status {
        if self.troubled.contains_key(&endpoint) { self.recorder.status(snapshot.endpoint(endpoint).id()) } else { Status::default() }
    }

    pub(super) fn shown(&self, endpoint: EndpointIndex) -> (ObservedState, Timestamp) {
        self.shown.get(&endpoint).copied().unwrap_or_default()
    }
}
