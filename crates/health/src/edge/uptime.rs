//! This edge's record of uptime. It counts where there are no control nodes, and while the region's are not heard.

use std::collections::{BTreeSet, HashMap, VecDeque};

use crate::record::{
    Archive, Configured, Doubt, History, Recorder, RegionFault, SETTLED_AFTER, StateTimes, UptimeCounts, watched_count, watched_id,
};
use parking_lot::Mutex;
use tidegate_proto::v1::{Diagnosis, HostCheck, MissedMinute};
use tidegate_routing::{EndpointId, EndpointIndex, Observations, ObservedState, Status, Timestamp, UptimeWindow};

use super::missed_minutes::MissedMinutes;
use super::region_health::RegionHealth;
use super::{Canaries, Routing};

/// A fault of the region that returns within so many seconds is the same one.
pub const SAME_FAULT: u64 = 20;

/// Its lock is taken once a second, when operators look, and by a request only if it has failed.
#[derive(Default)]
pub struct Uptime(Mutex<Records>);

#[derive(Default)]
struct Records {
    recorder: Recorder,
    histories: HashMap<EndpointId, History>,
    archive: Archive,
    counters: HashMap<EndpointId, Counter>,
    /// For the region, each with the Unix second in which it was taken.
    unreported: VecDeque<(u64, EndpointId, Observations)>,
    missed: MissedMinutes,
    /// The endpoints that routing was last told are out.
    out: Vec<EndpointId>,
    /// The last round.
    checks: Vec<HostCheck>,
    /// The region's while that is heard, and otherwise this edge's.
    diagnoses: Vec<Diagnosis>,
    /// The last fault of the whole region with all providers that it has hit, and the Unix second in which it was last found.
    fault: Option<(RegionFault, u64)>,
}

/// It grows with the region's record while that is heard, and otherwise with this edge's.
#[derive(Default)]
struct Counter {
    shown: StateTimes,
    own: StateTimes,
}

/// This edge's record and the region's, which goes first, at one moment.
#[derive(Clone, Copy)]
pub struct UptimeView<'a> {
    /// This edge's record.
    pub own: &'a Uptime,
    /// What its control node says.
    pub region: &'a RegionHealth,
    /// This edge's canaries.
    pub canaries: &'a Canaries,
    /// The name of its region.
    pub region_name: &'a str,
    /// Whether it has control nodes.
    pub is_in_mesh: bool,
    /// The moment, by the clock of routing.
    pub now: Timestamp,
    /// The same in Unix microseconds.
    pub unix_micros: u64,
}

impl UptimeView<'_> {
    pub(super) fn unix_seconds(self) -> u64 {
        self.unix_micros / 1_000_000
    }

    /// Takes in what attempts have shown since the last call, and shows it to `on_taken`.
    pub fn update(self, routing: Routing<'_>, mut on_taken: impl FnMut(EndpointIndex, &Observations)) {
        let records = &mut *self.own.0.lock();
        let ahead = (self.unix_micros.saturating_sub(self.now.micros()) / 1_000_000).cast_signed();
        let second = self.unix_seconds();
        for (index, endpoint) in routing.endpoints() {
            let Some(mut observations) = routing.health.take_observations(index) else { continue };
            let id = endpoint.id();
            observations.shift(ahead);
            on_taken(index, &observations);
            records.recorder.add(id, &observations);
            if self.is_in_mesh {
                records.unreported.push_back((second, id, observations));
            } else if let Some(increment) = routing.health.take_increment(index) {
                records.recorder.add_first_tokens(id, &increment.first_token);
            }
        }
        records.unreported.retain(|(taken, ..)| taken.abs_diff(second) < SETTLED_AFTER);
        let mut configured = routing.endpoints().map(|(index, endpoint)| Configured {
            id: endpoint.id(),
            name: &endpoint.name,
            provider: routing.provider_slug(index),
            is_drained: endpoint.drained,
            is_slow: routing.health.is_slow(index),
            is_failing: routing.health.is_failing(index, self.now),
            is_silent: routing.health.is_silent(index, self.now),
            is_down_elsewhere: false,
        });
        if self.region.may_lack_observations(self.now) {
            records.missed.note_unheard(second / 60);
        }
        records.recorder.set_checks(records.checks.clone(), &[], second);
        for (minute, counts) in records.recorder.update(&mut configured, second) {
            for count in &counts {
                for count in watched_count(count).iter().chain([count]) {
                    records.histories.entry(EndpointId(count.endpoint)).or_default().take(minute, count);
                }
                records.archive.take(self.region_name, minute, count);
            }
            records.histories.retain(|_, history| !history.forget(minute));
            records.archive.compact(minute);
            // This record has no other region as a witness, and would blame the providers.
            if records.fault.as_ref().is_none_or(|(_, at)| at + SAME_FAULT < minute * 60) {
                records.missed.keep(minute, counts);
            }
        }
        records.diagnoses = self.region.reach(self.now).map_or_else(|| records.recorder.diagnoses(), |(reach, _)| reach.diagnoses);
        if let Some(mut fault) = RegionFault::of(&records.diagnoses) {
            let earlier = records.fault.take().filter(|(_, at)| second <= at + SAME_FAULT).map(|(earlier, _)| earlier.providers);
            fault.providers =
                fault.providers.into_iter().chain(earlier.into_iter().flatten()).collect::<BTreeSet<_>>().into_iter().collect();
            records.fault = Some((fault, second));
        }
        records.count(self.region.take_state_times(self.now));
    }

    /// Routing acts on the states that this edge shows.
    pub(super) fn tell_routing(self, routing: Routing<'_>) {
        let unreachable = self.own.fault().map(|fault| fault.providers).unwrap_or_default();
        let mut out = Vec::new();
        for (index, endpoint) in routing.endpoints() {
            routing.health.set_unreachable(index, unreachable.iter().any(|slug| slug == routing.provider_slug(index)));
            let status = self.status(endpoint.id());
            routing.health.set_status(index, &status, self.now);
            out.extend(status.is_out().then_some(endpoint.id()));
        }
        self.own.0.lock().out = out;
    }

    /// The present state of an endpoint.
    pub fn status(self, endpoint: EndpointId) -> Status {
        let own = self.own.0.lock().recorder.status(endpoint);
        let of_region = self.region.status(endpoint, self.now);
        // This edge's own routing may leave an endpoint that works for the others.
        let of_region = of_region.filter(|status| match own.state {
            ObservedState::Degraded => status.is_out() || status.state == ObservedState::Drained,
            state => state != ObservedState::Drained,
        });
        of_region.map_or(own, |status| Status { down_since: own.down_since.filter(|_| status.is_out() && own.is_out()), ..status })
    }

    /// The time of an endpoint or a provider in each state.
    pub fn times(self, id: EndpointId) -> StateTimes {
        let records = self.own.0.lock();
        records.counters.get(&id).map_or_else(|| records.recorder.times(id), |counter| counter.shown)
    }

    /// What counts for the uptime of an endpoint or a provider in this region, by [`UptimeWindow`].
    pub fn windows(self, id: EndpointId, provider: &str) -> [UptimeCounts; UptimeWindow::ALL.len()] {
        let second = self.unix_seconds();
        let agreed = self.region.summaries(id, provider).into_iter().find(|one| one.region == self.region_name);
        let agreed = agreed.map(|one| one.counts).unwrap_or_default();
        let is_current = !self.region.has_fallen_silent(self.now);
        let records = self.own.0.lock();
        let unrecorded = records.recorder.unrecorded(id);
        UptimeWindow::ALL.map(|window| {
            let is_long = matches!(window, UptimeWindow::Day | UptimeWindow::Month);
            Some(agreed[window as usize]).filter(|agreed| agreed.uptime().is_some() && (is_current || is_long)).unwrap_or_else(|| {
                let sum = |id| records.histories.get(&id).map(|history| history.sum(window, second / 60)).unwrap_or_default();
                let (own, watched) = (sum(id), sum(watched_id(provider)).up);
                UptimeCounts { up: own.up + unrecorded.up, down: own.down + unrecorded.down, watched: watched + unrecorded.watched, ..own }
            })
        })
    }

    /// What this edge is to probe.
    pub fn doubts(self) -> Vec<Doubt> {
        let of_region = self.region.doubts(self.now).filter(|_| !self.region.may_lack_observations(self.now));
        of_region.unwrap_or_else(|| self.own.0.lock().recorder.doubts())
    }

    /// The slugs of the providers that have an endpoint that is in doubt, silent or out.
    pub fn troubled_providers(self, routing: Routing<'_>) -> BTreeSet<String> {
        let silent = self.canaries.silent(self.now).into_iter().map(|silent| EndpointId(silent.scope));
        let mut doubts = self.doubts();
        let own = self.own.0.lock();
        doubts.extend(own.recorder.doubts());
        let in_doubt = doubts.iter().map(|doubt| doubt.endpoint).chain(own.out.iter().copied()).chain(silent);
        in_doubt.filter_map(|id| Some(routing.provider_slug(routing.health.endpoint_known_as(id)?).to_owned())).collect()
    }

    /// The fault of the whole region, if there has been one within so many seconds.
    pub fn fault_within(self, seconds: u64) -> Option<RegionFault> {
        let records = self.own.0.lock();
        records.fault.as_ref().filter(|(_, at)| self.unix_seconds() <= at + seconds).map(|(fault, _)| fault.clone())
    }

    /// The minutes in which the region was not heard, once it is heard again.
    pub(super) fn take_missed(self) -> Vec<MissedMinute> {
        if self.region.has_fallen_silent(self.now) { Vec::new() } else { self.own.0.lock().missed.take() }
    }
}

impl Uptime {
    /// As much as one report takes, oldest first.
    pub(super) fn take_unreported(&self) -> Vec<(EndpointId, Observations)> {
        let unreported = &mut self.0.lock().unreported;
        unreported.drain(..unreported.len().min(MOST_REPORTED)).map(|(_, id, observations)| (id, observations)).collect()
    }

    /// Takes a round of checks of the providers' hosts.
    pub fn set_checks(&self, checks: Vec<HostCheck>) {
        self.0.lock().checks = checks;
    }

    /// The last round.
    pub fn checks(&self) -> Vec<HostCheck> {
        self.0.lock().checks.clone()
    }

    /// Why providers cannot be reached now.
    pub fn diagnoses(&self) -> Vec<Diagnosis> {
        self.0.lock().diagnoses.clone()
    }

    /// What those have in common.
    pub fn fault(&self) -> Option<RegionFault> {
        RegionFault::of(&self.0.lock().diagnoses)
    }

    /// The minutes and hours of an endpoint or a provider.
    pub fn history(&self, id: EndpointId) -> History {
        self.0.lock().histories.get(&id).cloned().unwrap_or_default()
    }

    /// What reports are made of.
    pub fn archive(&self) -> Archive {
        self.0.lock().archive.clone()
    }

    /// Continues the report of an earlier process.
    pub fn resume(&self, archive: Archive) {
        self.0.lock().archive = archive;
    }
}

impl Records {
    /// `of_region` is what the region's record has grown by, while that is heard.
    fn count(&mut self, of_region: Option<HashMap<EndpointId, StateTimes>>) {
        let seconds = self.recorder.settled_seconds();
        let new = || Counter { shown: StateTimes::unknown(seconds), own: StateTimes::default() };
        for id in self.recorder.ids() {
            let counter = self.counters.entry(id).or_insert_with(new);
            let before = std::mem::replace(&mut counter.own, StateTimes::of_known(self.recorder.times(id).known()));
            if of_region.is_none() {
                counter.shown.add_growth(before, counter.own);
            }
        }
        // The region's times come with its summaries.
        let lag = if of_region.is_some() { SUMMARY_LAG } else { 0 };
        for (id, growth) in of_region.into_iter().flatten() {
            self.counters.entry(id).or_insert_with(new).shown.add_growth(StateTimes::default(), growth);
        }
        self.counters.values_mut().for_each(|counter| counter.shown.fill(seconds.saturating_sub(lag)));
    }
}

/// Some 200 KB.
const MOST_REPORTED: usize = 5_000;
/// Seconds.
const SUMMARY_LAG: u64 = 15;
