//! The records of all endpoints and providers, as one region or one edge sees them.

use std::collections::{BTreeMap, HashMap, HashSet};

use tidegate_proto::v1::{Diagnosis, FailedHop, HostCheck, Incident, ProviderDetails, RegionReach, UptimeCount};
use tidegate_routing::{EndpointId, Histogram, Observations, Sign, Status};

use crate::record::configured::Configured;
use crate::record::endpoint::EndpointRecord;
use crate::record::history::UptimeCounts;
use crate::record::joint_errors::VendorState;
use crate::record::probes::Doubt;
use crate::record::provider::{ProviderRecord, provider_id};
use crate::record::reach::Reach;
use crate::record::state_times::StateTimes;

/// A second is final this many seconds later. By then, probes have shown whether a silence that began in it was an outage.
pub const SETTLED_AFTER: u64 = 50;

/// The number of the minute after the last complete one.
pub fn newest_minute(now: u64) -> u64 {
    now.saturating_sub(SETTLED_AFTER) / 60
}

/// Observations may come in any order, and from any number of edges.
#[derive(Debug, Default)]
pub struct Recorder {
    /// Every configured one by [`provider_id`], with its slug.
    providers: BTreeMap<EndpointId, (String, ProviderRecord)>,
    provider_of: HashMap<EndpointId, EndpointId>,
    /// For the next update.
    arrived: HashMap<EndpointId, (Observations, Histogram)>,
    /// The first provisional second, and that of the last update.
    first: u64,
    updated: u64,
    settled_seconds: u64,
    is_blind: bool,
    reach: Reach,
    /// In the settled part of the minute: the outages that are no provider's fault.
    shared_incident: Option<Incident>,
}

impl Recorder {
    /// Takes in what an edge has seen.
    pub fn add(&mut self, endpoint: EndpointId, observations: &Observations) {
        let (arrived, _) = self.arrived.entry(endpoint).or_default();
        arrived.all.extend(&observations.all);
        arrived.notes.extend_from_slice(&observations.notes);
        arrived.route = observations.route.or(arrived.route);
    }

    /// Takes in milliseconds to the first token.
    pub fn add_first_tokens(&mut self, endpoint: EndpointId, times: &Histogram) {
        if !times.is_empty() {
            self.arrived.entry(endpoint).or_default().1.merge(times);
        }
    }

    /// Takes the present checks of the providers' hosts, and those of the `others`. A client's success since a check counts for more.
    pub fn set_checks(&mut self, mut checks: Vec<HostCheck>, others: &[&RegionReach], now: u64) {
        for check in checks.iter_mut().filter(|check| !check.is_reached()) {
            if let Some(worked) = self.last_success(&check.provider).filter(|worked| *worked > check.at) {
                (check.at, check.failed) = (worked, FailedHop::None.into());
            }
        }
        self.reach.update(checks, others, now);
    }

    fn last_success(&self, provider: &str) -> Option<u64> {
        let (_, provider) = self.providers.get(&provider_id(provider))?;
        provider.endpoints.values().map(|endpoint| endpoint.worked).max().filter(|worked| *worked > 0)
    }

    /// Time in which no edge reports is not watched.
    pub fn set_watching(&mut self, is_watching: bool) {
        self.is_blind = !is_watching;
    }

    /// Decides all states. Call it at least once a second. Returns the minutes that have become complete, by their number.
    pub fn update(&mut self, configured: &mut dyn Iterator<Item = Configured<'_>>, now: u64) -> Vec<(u64, Vec<UptimeCount>)> {
        if !(self.first..self.first + LONGEST_PAUSE).contains(&now) {
            self.restart(now);
        }
        let is_new_second = std::mem::replace(&mut self.updated, now) != now;
        // Before the news are taken in, so that successes and streaks are of the same moment.
        if is_new_second {
            self.find_joint_errors(now);
        }
        self.take_arrived(configured, now);
        for (slug, provider) in self.providers.values_mut() {
            let cause_at = |second| self.reach.at(slug, second).map(|diagnosis| diagnosis.cause().into()).unwrap_or_default();
            for endpoint in provider.endpoints.values_mut().filter(|endpoint| is_new_second || endpoint.has_news) {
                endpoint.evaluate(self.first, now, &cause_at);
            }
        }
        let mut minutes = Vec::new();
        while self.first + SETTLED_AFTER < now {
            for (slug, provider) in self.providers.values_mut() {
                provider.settle(self.first, &|second| self.reach.at(slug, second), &mut self.shared_incident);
                provider.watched += u64::from(!self.is_blind);
            }
            self.first += 1;
            self.settled_seconds += 1;
            if self.first.is_multiple_of(60) {
                minutes.push((self.first / 60 - 1, self.close_minute()));
            }
        }
        minutes
    }

    fn find_joint_errors(&mut self, now: u64) {
        let states = self.providers.values().filter_map(|(slug, provider)| {
            let endpoints = || provider.endpoints.values();
            Some(VendorState {
                provider: slug,
                vendor: self.reach.vendor_of(slug)?.to_owned(),
                worked: endpoints().map(|endpoint| endpoint.worked).max()?,
                streaks: endpoints().filter_map(EndpointRecord::streak).collect(),
                is_down_elsewhere: endpoints().any(EndpointRecord::is_down_elsewhere),
            })
        });
        let states: Vec<_> = states.collect();
        self.reach.joint_errors.update(&states, now);
    }

    fn close_minute(&mut self) -> Vec<UptimeCount> {
        let mut counts = Vec::new();
        for (slug, provider) in self.providers.values_mut() {
            let own = provider.close_minute(slug, &mut counts, &mut self.shared_incident);
            counts.extend((!own.is_unused() || own.watched_seconds > 0).then_some(own));
        }
        if let Some(incident) = self.shared_incident.take() {
            let provider = Some(ProviderDetails { incident: Some(incident), ..ProviderDetails::default() });
            counts.push(UptimeCount { endpoint: provider_id("").0, provider, ..UptimeCount::default() });
        }
        counts
    }

    fn restart(&mut self, now: u64) {
        self.shared_incident = None;
        // Attempts may have begun just before.
        self.first = now.saturating_sub(2);
        for (_, provider) in self.providers.values_mut() {
            (provider.minute, provider.details, provider.watched) = Default::default();
            provider.endpoints.values_mut().for_each(EndpointRecord::restart);
        }
    }

    fn take_arrived(&mut self, configured: &mut dyn Iterator<Item = Configured<'_>>, now: u64) {
        let unknown = StateTimes::unknown(self.settled_seconds);
        let mut kept = HashSet::with_capacity(self.provider_of.len());
        let mut providers = HashMap::<&str, EndpointId>::with_capacity(self.providers.len());
        for one in configured {
            let new = || (one.provider.to_owned(), ProviderRecord { total: unknown, ..ProviderRecord::default() });
            let of_provider = *providers.entry(one.provider).or_insert_with(|| {
                let id = provider_id(one.provider);
                self.providers.entry(id).or_insert_with(new);
                id
            });
            let arrived = self.arrived.remove(&one.id);
            if arrived.is_none() && !one.is_drained && !one.is_down_elsewhere && !self.provider_of.contains_key(&one.id) {
                continue;
            }
            let of = *self.provider_of.entry(one.id).or_insert(of_provider);
            let Some((slug, provider)) = self.providers.get_mut(&of) else { continue };
            // An endpoint that has moved to another provider begins anew.
            kept.extend((slug == one.provider).then_some(one.id));
            let endpoint = provider.endpoints.entry(one.id).or_insert_with(|| EndpointRecord::after(unknown));
            one.name.clone_into(&mut endpoint.name);
            endpoint.set_flags(&Configured { is_failing: one.is_failing && !self.reach.has_shared_fault(slug), ..one }, now);
            if let Some((observations, first_token)) = arrived {
                endpoint.add(&observations, self.first, now);
                endpoint.first_token.merge(&first_token);
                provider.note_reasons(&observations);
                let not_connected = observations.all.iter().filter(|seen| seen.sign == Sign::NotConnected);
                not_connected.for_each(|seen| self.reach.note_failures(slug, seen.second.min(now), seen.count));
            }
            if one.is_silent {
                provider.silences_ahead = provider.silences_ahead.max(1);
            }
        }
        self.arrived.clear();
        if kept.len() < self.provider_of.len() {
            self.provider_of.retain(|id, _| kept.contains(id));
            self.providers.values_mut().for_each(|(_, provider)| provider.endpoints.retain(|id, _| kept.contains(id)));
        }
        self.providers.retain(|_, (slug, _)| providers.contains_key(slug.as_str()));
    }

    fn endpoint(&self, id: EndpointId) -> Option<&EndpointRecord> {
        self.providers.get(self.provider_of.get(&id)?)?.1.endpoints.get(&id)
    }

    /// The present state of an endpoint.
    pub fn status(&self, endpoint: EndpointId) -> Status {
        let provider = self.provider_of.get(&endpoint).and_then(|id| self.providers.get(id));
        provider.and_then(|(_, provider)| Some(provider.endpoints.get(&endpoint)?.status(provider.reason()))).unwrap_or_default()
    }

    /// Why providers cannot be reached: those with an outage, and all that are checked if none can.
    pub fn diagnoses(&self) -> Vec<Diagnosis> {
        let now = self.reach.reaches_nothing().then_some(self.updated);
        let of_provider = |(slug, provider): &(String, ProviderRecord)| {
            let second = now.or_else(|| provider.endpoints.values().filter_map(EndpointRecord::last_failure).max())?;
            self.reach.at(slug, second).or_else(|| self.reach.joint_errors.seen_at(slug, second))
        };
        self.providers.values().filter_map(of_provider).cloned().collect()
    }

    /// The checks of hosts that count.
    pub fn checks(&self) -> Vec<HostCheck> {
        self.reach.checks().cloned().collect()
    }

    /// Whether no provider in use can be reached from here, while one can from another region.
    pub fn is_cut_off(&self) -> bool {
        self.reach.is_cut_off(|provider| Some(self.updated.saturating_sub(self.last_success(provider)?)))
    }

    /// Whether this record has seen an endpoint serve at all.
    pub fn has_worked(&self, endpoint: EndpointId) -> bool {
        self.endpoint(endpoint).is_some_and(|endpoint| endpoint.worked > 0)
    }

    /// The time of an endpoint or a provider in each state. It never falls, and lags by up to [`SETTLED_AFTER`].
    pub fn times(&self, id: EndpointId) -> StateTimes {
        let of_provider = || self.providers.get(&id).map(|(_, provider)| provider.total);
        self.endpoint(id).map(|endpoint| endpoint.counter).or_else(of_provider).unwrap_or_else(|| StateTimes::unknown(self.settled_seconds))
    }

    /// The endpoints that were used or drained, and their providers.
    pub fn ids(&self) -> impl Iterator<Item = EndpointId> {
        let used = self.providers.iter().filter(|(_, (_, provider))| !provider.endpoints.is_empty());
        used.flat_map(|(id, (_, provider))| provider.endpoints.keys().chain([id]).copied())
    }

    /// The time since the start that is final.
    pub fn settled_seconds(&self) -> u64 {
        self.settled_seconds
    }

    /// The time of an endpoint or a provider after the last complete minute.
    pub fn unrecorded(&self, id: EndpointId) -> UptimeCounts {
        let Some((_, provider)) = self.providers.get(self.provider_of.get(&id).unwrap_or(&id)) else { return UptimeCounts::default() };
        let (times, provisional) =
            provider.endpoints.get(&id).map_or((provider.minute, 0), |one| (one.unrecorded(), self.updated + 1 - self.first));
        let (up, down) = times.up_and_down();
        UptimeCounts { up, down, watched: provider.watched + provisional, ..UptimeCounts::default() }
    }

    /// The endpoints that are to be probed.
    pub fn doubts(&self) -> Vec<Doubt> {
        let endpoints = self.providers.values().flat_map(|(_, provider)| &provider.endpoints);
        endpoints.filter_map(|(id, endpoint)| endpoint.doubt(*id, self.updated)).collect()
    }
}

/// A longer time between two updates is a jump of the clock, or a suspended process.
const LONGEST_PAUSE: u64 = 600;
