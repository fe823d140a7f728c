//! Detects *slow* endpoints: those that are several times slower than their own baseline, and seconds slower than another endpoint of the
//! same model.
//!
//! This is decided about once a second, off the request path. A choice reads only the result, the percent of its traffic that an endpoint gives
//! up. A slow endpoint counts as up. One that was always slow is not slow, and neither is one whose alternatives have slowed down as well.

use std::collections::HashMap;
use std::time::Duration;

use super::lateness::{Delay, Lateness, Phase, Sample};
use super::{BreakerState, Health, State};
use crate::{EndpointId, EndpointIndex, ProviderIndex, Snapshot, Timestamp};

/// The endpoints that give up traffic because they are slow, or have not got all of it back yet.
#[derive(Debug, Default)]
pub struct SlowEndpoints {
    marks: HashMap<EndpointId, Mark>,
    judged: Option<Timestamp>,
}

#[derive(Clone, Copy, Debug)]
struct Mark {
    /// Percent of its traffic that it gives up.
    percent: f64,
    /// Since when it has been slow; `None` while its traffic returns.
    since: Option<Timestamp>,
    /// Whether an alternative has shown since then that it is not slow too. Traffic moves before that, because that is how it is shown.
    is_confirmed: bool,
}

/// The samples of all endpoints, read once.
struct Survey<'a> {
    snapshot: &'a Snapshot,
    endpoints: HashMap<EndpointIndex, Lateness>,
    /// The newest samples of a provider's most recently used endpoints, newest first.
    providers: HashMap<(ProviderIndex, usize), Vec<Sample>>,
    now: Timestamp,
}

impl SlowEndpoints {
    /// Judges every endpoint, and tells `health` how much traffic each gives up. Call it about once a second.
    pub fn judge(&mut self, snapshot: &Snapshot, health: &Health, now: Timestamp) {
        let elapsed = self.judged.replace(now).map_or(0.0, |before| now.seconds_since(before));
        let has_late = |state: &mut State| state.baselines.as_ref().is_some_and(|all| all.lateness.has_late());
        if self.marks.is_empty() && !health.endpoints.iter().any(|cell| cell.with(has_late)) {
            return;
        }
        let survey = Survey::of(snapshot, health, now);
        let before = std::mem::take(&mut self.marks);
        for (index, endpoint) in (0..).map(EndpointIndex::new).zip(snapshot.endpoints()) {
            let alternatives = survey.delay(index).map(|delay| (delay, survey.faster_than(index, delay, health)));
            let alternatives = alternatives.filter(|(_, faster)| !faster.is_empty());
            let known = before.get(&endpoint.id()).copied();
            let mark = match (alternatives, known) {
                (None, None) => continue,
                (None, Some(mark)) => Mark { percent: (mark.percent - FALL * elapsed).max(0.0), since: None, is_confirmed: false },
                (Some((delay, faster)), _) => {
                    let since = known.and_then(|mark| mark.since).unwrap_or(now);
                    Mark {
                        percent: (known.map_or(0.0, |mark| mark.percent) + RISE * elapsed).min(MOST_PERCENT),
                        since: Some(since),
                        is_confirmed: known.is_some_and(|mark| mark.is_confirmed)
                            || faster.iter().any(|other| survey.was_faster(*other, index, delay, since)),
                    }
                }
            };
            if let Some(cell) = health.cell(index) {
                cell.with(|state| (state.slow, state.is_slow) = (mark.percent as u8, mark.is_confirmed));
            }
            if mark.percent > 0.0 {
                self.marks.insert(endpoint.id(), mark);
            }
        }
    }
}

impl Health {
    /// Whether [`SlowEndpoints`] found the endpoint slow when it last judged.
    pub fn is_slow(&self, endpoint: EndpointIndex) -> bool {
        self.cell(endpoint).is_some_and(|cell| cell.with(|state| state.is_slow))
    }
}

impl<'a> Survey<'a> {
    fn of(snapshot: &'a Snapshot, health: &Health, now: Timestamp) -> Survey<'a> {
        let mut survey = Survey { snapshot, endpoints: HashMap::new(), providers: HashMap::new(), now };
        for (index, endpoint) in (0..).map(EndpointIndex::new).zip(snapshot.endpoints()) {
            let Some(lateness) = health.cell(index).and_then(|cell| cell.with(|state| Some(state.baselines.as_ref()?.lateness))) else {
                continue;
            };
            for sample in Phase::ALL.into_iter().filter_map(|phase| lateness.newest(phase, now)) {
                survey.providers.entry((endpoint.provider(), sample.delay.phase as usize)).or_default().push(sample);
            }
            survey.endpoints.insert(index, lateness);
        }
        for samples in survey.providers.values_mut() {
            samples.sort_by_key(|sample| std::cmp::Reverse(sample.ended));
            samples.truncate(POOLED_ENDPOINTS);
        }
        survey
    }

    /// The delay of an endpoint, by its own samples or by those of its provider.
    fn delay(&self, index: EndpointIndex) -> Option<Delay> {
        let own = self.endpoints.get(&index).and_then(|lateness| lateness.delay(self.now));
        own.or_else(|| Phase::ALL.into_iter().find_map(|phase| self.pooled_delay(index, phase)))
    }

    /// The median delay of the provider, if most of its recently used endpoints are late, and this one has not been on time meanwhile.
    fn pooled_delay(&self, index: EndpointIndex, phase: Phase) -> Option<Delay> {
        let all = self.of_provider(index, phase);
        let late = || all.iter().filter(|sample| sample.streak > 0);
        let endpoints = late().count();
        let samples = late().map(|sample| sample.streak).sum::<u32>();
        if endpoints < LEAST_LATE_ENDPOINTS || samples < LEAST_LATE_SAMPLES || endpoints * 4 < all.len() * 3 {
            return None;
        }
        let first_late = late().next_back()?.ended;
        if self.newest(index, phase).is_some_and(|own| own.streak == 0 && own.ended > first_late) {
            return None;
        }
        let seconds = super::median(&mut late().map(|sample| f64::from(sample.delay.seconds)).collect::<Vec<_>>())?;
        Some(Delay { phase, seconds: seconds as f32 })
    }

    /// The model's other endpoints that are in use, are not late themselves, and are faster by the margin.
    fn faster_than(&self, index: EndpointIndex, delay: Delay, health: &Health) -> Vec<EndpointIndex> {
        let usual = |index| self.endpoints.get(&index).and_then(|lateness| lateness.usual(delay.phase));
        let is_faster = |other: EndpointIndex| {
            // Without both baselines, the two count as usually equal.
            let head_start = usual(index).zip(usual(other)).map_or(0.0, |(own, theirs)| own - theirs);
            delay.seconds + head_start >= self.snapshot.settings().slow_margin.as_secs_f32()
        };
        let is_in_use = |other| !self.snapshot.endpoint(other).drained && health.breaker(other, self.now) == BreakerState::Closed;
        let others = self.snapshot.endpoints_of(self.snapshot.endpoint(index).model()).iter().copied();
        others.filter(|other| *other != index && self.delay(*other).is_none() && is_faster(*other) && is_in_use(*other)).collect()
    }

    /// Whether the newest samples of an alternative and of its provider are on time, and one of them was faster than the slow endpoint by the
    /// margin in a request after `since`. Being on time is not enough: a quiet endpoint may have learned its baseline while everything was slow.
    fn was_faster(&self, other: EndpointIndex, slow: EndpointIndex, delay: Delay, since: Timestamp) -> bool {
        let usual = self.endpoints.get(&slow).and_then(|lateness| lateness.usual(delay.phase)).unwrap_or(0.0);
        let longest = f64::from(usual + delay.seconds) - self.snapshot.settings().slow_margin.as_secs_f64();
        let newest = || self.newest(other, delay.phase).into_iter().chain(self.of_provider(other, delay.phase).first().copied());
        newest().all(|sample| sample.streak == 0)
            && newest().any(|sample| sample.began >= since && sample.ended.seconds_since(sample.began) <= longest)
    }

    fn newest(&self, index: EndpointIndex, phase: Phase) -> Option<Sample> {
        self.endpoints.get(&index)?.newest(phase, self.now)
    }

    fn of_provider(&self, index: EndpointIndex, phase: Phase) -> &[Sample] {
        self.providers.get(&(self.snapshot.endpoint(index).provider(), phase as usize)).map_or(&[], Vec::as_slice)
    }
}

/// The rest of its traffic shows when the endpoint is fast again.
const MOST_PERCENT: f64 = 95.0;
/// Percent per second.
const RISE: f64 = MOST_PERCENT / Duration::from_secs(4).as_secs_f64();
const FALL: f64 = MOST_PERCENT / Duration::from_secs(8).as_secs_f64();
/// A provider is judged by this many endpoints, so that a change shows after a few requests.
const POOLED_ENDPOINTS: usize = 6;
const LEAST_LATE_ENDPOINTS: usize = 3;
const LEAST_LATE_SAMPLES: u32 = 5;

#[cfg(test)]
mod tests;
