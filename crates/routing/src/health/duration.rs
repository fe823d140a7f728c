//! Expected durations: which endpoints take longer than the others of their model, or suddenly far longer than they used to, and how far away they are.
//!
//! An edge keeps those of its own attempts, and a control node those of its region. They are computed once a second, off the request path, and
//! give each endpoint a [`Pace`]. That changes in few, lasting steps, because weights place conversations and each change loses caches.

mod peers;
mod timing;
mod usual;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use self::peers::{Finding, Window};
pub use self::timing::{Part, Timing};
use self::usual::Usual;
use super::Health;
use crate::id::stable_hash;
use crate::{EndpointIndex, Settings, Snapshot, Timestamp};

/// Recent times, by endpoint, model and failure domain.
#[derive(Debug, Default)]
pub struct Durations {
    endpoints: BTreeMap<u64, Record>,
    models: BTreeMap<u64, [Window; Part::ALL.len()]>,
    /// Milliseconds, and when they were last measured.
    round_trips: BTreeMap<u64, (u16, Timestamp)>,
}

/// The ids of an endpoint, and of what it belongs to.
#[derive(Clone, Copy, Debug, Default)]
pub struct EndpointIds {
    /// The endpoint.
    pub endpoint: u64,
    /// Its model.
    pub model: u64,
    /// Its failure domain.
    pub domain: u64,
}

/// What routing makes of the durations of an endpoint, or of those endpoints of a failure domain that have no pace of their own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pace {
    /// How often its weight is halved, because it is slower than the model's other endpoints.
    pub halvings: u8,
    /// They are a first guess, and not the result of own samples.
    pub is_guess: bool,
    /// It takes far longer than it used to, and gives up nearly all its traffic.
    pub is_slow: bool,
    /// An alternative has since proved to be quicker, so it is reported as slow.
    pub is_shown: bool,
    /// Of a failure domain: to its host, in milliseconds. 0 if unknown.
    pub round_trip: u16,
}

/// The notable paces, by the id of an endpoint or a failure domain.
pub type Paces = BTreeMap<u64, Pace>;

/// Whose measurement a figure is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MeasuredBy {
    /// The edge that chooses.
    #[default]
    Edge,
    /// All edges of its region.
    Region,
    /// Those of other regions.
    OtherRegions,
}

#[derive(Debug, Default)]
struct Record {
    ids: EndpointIds,
    usual: [Usual; Part::ALL.len()],
    halvings: u8,
    /// When they were last confirmed or lowered.
    halved_at: Timestamp,
    slow_since: Option<Timestamp>,
    is_shown: bool,
    seen: Timestamp,
}

/// By how many seconds a part is late.
type Delay = (Part, f32);
/// When an endpoint's newest sample came, how many in a row were late, and by how many seconds.
type Newest = (Timestamp, u32, f32);

impl Durations {
    /// Adds what an edge has measured at an endpoint. `round_trip` is in milliseconds, and 0 if unknown.
    pub fn add(&mut self, ids: EndpointIds, edge: &str, timings: &[Timing], round_trip: u16, settings: &Settings, now: Timestamp) {
        if round_trip > 0 {
            let (known, at) = self.round_trips.entry(ids.domain).or_insert((round_trip, now));
            // A lost packet lengthens a measurement, and nothing shortens one.
            if round_trip.abs_diff(*known) <= *known / 4 + 5 {
                *at = now;
            } else if round_trip < *known || now.since(*at) > ROUND_TRIP_HOLDS {
                (*known, *at) = (round_trip, now);
            }
        }
        for timing in timings.iter().take(Timing::MOST_AT_ONCE) {
            let record = self.endpoints.entry(ids.endpoint).or_default();
            (record.ids, record.seen) = (ids, now);
            let is_late = record.usual[timing.part as usize].add(timing, settings, now);
            if timing.class != 0 {
                // Distance has a factor of its own, and says nothing to other regions.
                let way = self
                    .round_trips
                    .get(&ids.domain)
                    .filter(|_| timing.part != Part::Output)
                    .map_or(0.0, |(millis, _)| f32::from(*millis) / 1e3);
                let timing = Timing { seconds: (timing.seconds - way).max(0.0), ..*timing };
                self.models.entry(ids.model).or_default()[timing.part as usize].add(
                    ids.endpoint,
                    stable_hash(&[edge]),
                    &timing,
                    is_late,
                    now,
                );
            }
        }
    }

    /// The paces now. `guesses` has the most halvings that others have found for each endpoint. Call it about once a second.
    pub fn paces(&mut self, guesses: &BTreeMap<u64, u8>, settings: &Settings, now: Timestamp) -> Paces {
        self.endpoints.retain(|_, record| now.since(record.seen) < FORGOTTEN);
        self.round_trips.retain(|_, (_, at)| now.since(*at) < FORGOTTEN);
        let mut paces: Paces =
            self.round_trips.iter().map(|(id, (millis, _))| (*id, Pace { round_trip: *millis, ..Pace::default() })).collect();
        let mut of_model = BTreeMap::<u64, Vec<u64>>::new();
        self.endpoints.values().for_each(|record| of_model.entry(record.ids.model).or_default().push(record.ids.endpoint));
        self.find_slow(&of_model, &mut paces, settings, now);

        let mut findings = BTreeMap::<u64, Finding>::new();
        self.models.retain(|model, windows| {
            let endpoints = of_model.get(model).map_or(0, Vec::len);
            windows.iter_mut().map(|window| window.expire(endpoints, now)).filter(|has_samples| *has_samples).count() > 0
        });
        for (endpoint, finding) in self.models.values().flatten().flat_map(Window::findings) {
            findings.entry(endpoint).and_modify(|known| *known = finding.max(*known)).or_insert(finding);
        }
        for (id, guess) in guesses.iter().filter(|(id, _)| !self.endpoints.contains_key(id)) {
            paces.insert(*id, Pace { halvings: (*guess).min(MOST_HALVINGS), is_guess: true, ..Pace::default() });
        }
        for (id, record) in &mut self.endpoints {
            let finding = findings.get(id).copied().unwrap_or_default();
            record.halve(finding, guesses.get(id).copied().unwrap_or_default(), now);
            let pace = Pace {
                halvings: record.halvings,
                is_guess: finding == Finding::TooFewSamples && record.halvings > 0 && guesses.contains_key(id),
                is_slow: record.slow_since.is_some(),
                is_shown: record.is_shown,
                round_trip: 0,
            };
            if pace != Pace::default() || paces.get(&record.ids.domain).is_some_and(|domain| domain.is_slow) {
                paces.insert(*id, pace);
            }
        }
        paces
    }

    /// Takes in an edge's own attempts, and gives each endpoint its pace. That of the `region` goes first while it `is_heard`, so that all its edges
    /// place conversations alike; afterwards it is a guess. Call it about once a second.
    pub fn judge(&mut self, snapshot: &Snapshot, health: &Health, region: &Paces, is_heard: bool, now: Timestamp) {
        let endpoints =
            || (0..).map(EndpointIndex::new).take(snapshot.endpoints().len()).filter_map(|index| Some((index, health.cell(index)?)));
        for (index, cell) in endpoints() {
            let (timings, round_trip) = cell.with(|state| (state.take_timings(), state.own_round_trip));
            if !timings.is_empty() {
                self.add(health.ids_of(snapshot, index), "", &timings, round_trip, snapshot.settings(), now);
            }
        }
        let guesses = region.iter().filter(|(_, pace)| pace.halvings > 0).map(|(id, pace)| (*id, pace.halvings)).collect();
        let own = self.paces(&guesses, snapshot.settings(), now);
        let (paces, by) = if is_heard { (region, MeasuredBy::Region) } else { (&own, MeasuredBy::Edge) };
        for (index, cell) in endpoints() {
            let domain = health.domain_of(index).and_then(|id| paces.get(&id).or_else(|| region.get(&id).filter(|pace| !pace.is_slow)));
            let domain = domain.copied().unwrap_or_default();
            let pace = Pace { round_trip: domain.round_trip, ..paces.get(&snapshot.endpoint(index).hash).copied().unwrap_or(domain) };
            let by = if pace.is_guess { if is_heard { MeasuredBy::OtherRegions } else { MeasuredBy::Region } } else { by };
            cell.with(|state| {
                // The region learns a distance only from attempts, but this edge's checks of hosts have shown it before.
                let round_trip = if pace.round_trip == 0 { state.own_round_trip } else { pace.round_trip };
                state.pace = Pace { round_trip, ..pace };
                state.pace_by = by;
            });
        }
    }

    /// An endpoint is slow while it is late, unless the model's other endpoints are known to be no quicker.
    fn find_slow(&mut self, of_model: &BTreeMap<u64, Vec<u64>>, paces: &mut Paces, settings: &Settings, now: Timestamp) {
        let of_domains = self.delays_of_domains(now);
        of_domains.keys().for_each(|domain| paces.entry(*domain).or_default().is_slow = true);
        let delay = |record: &Record| {
            let own = Part::ALL.into_iter().find(|part| record.usual[*part as usize].is_late(now));
            let is_exempt = |part: Part, since| record.usual[part as usize].newest(now).is_some_and(|(at, late)| late == 0 && at > since);
            let of_domain = of_domains.get(&record.ids.domain).filter(|((part, _), since)| !is_exempt(*part, *since));
            own.map(|part| (part, record.usual[part as usize].delay)).or(of_domain.map(|(delay, _)| *delay))
        };
        let judge = |record: &Record| {
            let (part, seconds) = delay(record)?;
            let usual = |record: &Record| record.usual[part as usize];
            let is_quicker = |other: &&Record| {
                let head_start =
                    if usual(record).is_known() && usual(other).is_known() { usual(record).seconds - usual(other).seconds } else { 0.0 };
                let is_late = delay(other).is_some() || usual(other).newest(now).is_some_and(|(_, late)| late > 0);
                !is_late && seconds + head_start >= settings.slow_margin.as_secs_f32()
            };
            let others = || of_model[&record.ids.model].iter().filter(|id| **id != record.ids.endpoint).map(|id| &self.endpoints[id]);
            let since = record.slow_since.unwrap_or(now);
            // Being on time is not enough: a quiet endpoint may have learned its usual time while everything was slow.
            let longest = usual(record).seconds + seconds - settings.slow_margin.as_secs_f32();
            let has_proved = |other: &Record| usual(other).punctual.0 >= since && usual(other).punctual.1 <= longest;
            (others().next().is_none() || others().any(|other| is_quicker(&other)))
                .then(|| (since, record.is_shown || others().filter(is_quicker).any(has_proved)))
        };
        let verdicts: Vec<_> = self.endpoints.values().map(judge).collect();
        for (record, verdict) in self.endpoints.values_mut().zip(verdicts) {
            if record.slow_since.is_some() && verdict.is_none() {
                // What is over says nothing about how it compares now.
                record.halvings = 0;
                let windows = self.models.get_mut(&record.ids.model).into_iter().flatten();
                windows.for_each(|window| window.retain(|one| one.endpoint != record.ids.endpoint || !one.is_late));
            }
            (record.slow_since, record.is_shown) = (verdict.map(|(since, _)| since), verdict.is_some_and(|(_, is_shown)| is_shown));
        }
    }

    /// The failure domains in which most of the latest endpoints are late, with the median delay and the time of its oldest sample.
    fn delays_of_domains(&self, now: Timestamp) -> BTreeMap<u64, (Delay, Timestamp)> {
        let mut newest = BTreeMap::<(u64, usize), Vec<Newest>>::new();
        for record in self.endpoints.values() {
            for (part, usual) in record.usual.iter().enumerate() {
                usual
                    .newest(now)
                    .into_iter()
                    .for_each(|(at, late)| newest.entry((record.ids.domain, part)).or_default().push((at, late, usual.delay)));
            }
        }
        let judge = |((domain, part), mut all): ((u64, usize), Vec<Newest>)| {
            all.sort_by_key(|(at, ..)| std::cmp::Reverse(*at));
            all.truncate(POOLED_ENDPOINTS);
            let late = || all.iter().filter(|(_, late, _)| *late > 0);
            let is_late = late().count() >= 3 && late().count() * 4 >= all.len() * 3 && late().map(|(_, late, _)| late).sum::<u32>() >= 5;
            let since = late().next_back().filter(|_| is_late)?.0;
            let seconds = super::median(&mut late().map(|(.., seconds)| f64::from(*seconds)).collect::<Vec<_>>())?;
            Some((domain, ((Part::ALL[part], seconds as f32), since)))
        };
        newest.into_iter().filter_map(judge).collect()
    }
}

impl Record {
    /// A weight falls at once, and returns step by step, because the quickest may get slower when everybody goes there.
    fn halve(&mut self, finding: Finding, guess: u8, now: Timestamp) {
        let wanted = match finding {
            Finding::Slower => MOST_HALVINGS,
            Finding::SeemsSlower => self.halvings.max(guess),
            Finding::NotSlower => 0,
            Finding::TooFewSamples => guess,
        }
        .min(MOST_HALVINGS);
        if wanted >= self.halvings || now.since(self.halved_at) >= STEP {
            (self.halvings, self.halved_at) = (wanted.max(self.halvings.saturating_sub(1)), now);
        }
    }
}

impl Health {
    /// Whether an endpoint is reported as slow.
    pub fn is_slow(&self, endpoint: EndpointIndex) -> bool {
        self.cell(endpoint).is_some_and(|cell| cell.with(|state| state.pace.is_shown))
    }

    /// Takes the round trip that a connection to an endpoint's host has shown.
    pub fn set_round_trip(&self, endpoint: EndpointIndex, round_trip: Duration) {
        let millis = u16::try_from(round_trip.as_millis()).unwrap_or(u16::MAX).max(1);
        self.cell(endpoint).into_iter().for_each(|cell| cell.with(|state| state.own_round_trip = millis));
    }

    /// That round trip in milliseconds; 0 if unknown.
    pub fn round_trip(&self, endpoint: EndpointIndex) -> u16 {
        self.cell(endpoint).map_or(0, |cell| cell.with(|state| state.own_round_trip))
    }

    /// What [`Durations`] knows an endpoint by.
    pub fn ids_of(&self, snapshot: &Snapshot, index: EndpointIndex) -> EndpointIds {
        let endpoint = snapshot.endpoint(index);
        let model = stable_hash(&[snapshot.models()[endpoint.model().get()].slug()]);
        EndpointIds { endpoint: endpoint.hash, model, domain: self.domain_of(index).unwrap_or_default() }
    }
}

/// At equal prices, that leaves it a ninth of the traffic beside one other endpoint.
const MOST_HALVINGS: u8 = 3;
const STEP: Duration = Duration::from_secs(30);
/// A provider is judged by this many endpoints, so that a change shows after a few requests.
const POOLED_ENDPOINTS: usize = 6;
/// Longer than a connection lives.
const ROUND_TRIP_HOLDS: Duration = Duration::from_secs(600);
const FORGOTTEN: Duration = Duration::from_hours(24);

#[cfg(test)]
mod tests;
