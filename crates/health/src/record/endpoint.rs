//! The record of one endpoint. Its last seconds are provisional, because attempts that began in them may still show something.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use tidegate_proto::v1::{self, UptimeCount};
use tidegate_routing::{
    EndpointId, Histogram, Note, Observation, Observations, ObservedState, OutageCause, ProbeRoute, Sign, StateReason, Status,
};

use crate::record::configured::Configured;
use crate::record::probes::{Doubt, PROBE_TIMEOUT};
use crate::record::rules::{Evidence, Signs, Streak};
use crate::record::state_times::StateTimes;

#[derive(Debug, Default)]
pub(crate) struct EndpointRecord {
    pub(crate) name: String,
    /// Of the provisional seconds.
    signs: BTreeMap<u64, Signs>,
    notes: BTreeMap<u64, Vec<Note>>,
    statuses: VecDeque<Status>,
    /// After the settled seconds, and after all.
    pub(crate) settled: Evidence,
    latest: Evidence,
    /// The newest attempt with a first token or a whole response, and the newest complete one.
    newest: [Success; 2],
    /// Probes that begin before then may time out.
    queues_until: u64,
    route: ProbeRoute,
    /// The last time in which it was so.
    drained: Range<u64>,
    slow: Range<u64>,
    failing: Range<u64>,
    down_elsewhere: Range<u64>,
    /// When something was last heard to be served, and when a request last went elsewhere because of its health.
    pub(crate) worked: u64,
    missed: u64,
    pub(crate) first_token: Histogram,
    /// About the requests of the last hour that were meant for it.
    pub(crate) demand: f64,
    /// The settled part of the minute.
    minute: (StateTimes, Option<StateReason>),
    total: StateTimes,
    /// With the provisional seconds up to the last evidence. It never falls.
    pub(crate) counter: StateTimes,
    pub(crate) has_news: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Success {
    began: u64,
    heard: u64,
}

impl EndpointRecord {
    pub(crate) fn after(unknown: StateTimes) -> Self {
        Self { total: unknown, counter: unknown, ..Self::default() }
    }

    /// `first` is the first provisional second.
    pub(crate) fn add(&mut self, observations: &Observations, first: u64, now: u64) {
        self.has_news = true;
        self.route = observations.route.unwrap_or(self.route);
        observations.notes.iter().for_each(|note| note.clone().add_to(self.notes.entry(note.second.min(now).max(first)).or_default()));
        for &Observation { second, sign, count } in &observations.all {
            match sign {
                Sign::Responded | Sign::Served | Sign::ProbeServed => self.worked = self.worked.max(second.min(now)),
                Sign::Saved | Sign::Lost => self.missed = now,
                _ => {}
            }
            let second = match sign {
                Sign::Responded | Sign::Served => self.note_success(sign, second.min(now), first, now),
                Sign::ProbeSilent | Sign::ProbeQueued if second < self.queues_until => None,
                // A later attempt may have waited behind the first, as the probes do.
                Sign::GivenUp => self.latest.streak.is_none_or(|streak| second <= streak.since).then_some(now),
                _ => Some(second.min(now).max(first)),
            };
            second.into_iter().for_each(|second| self.signs.entry(second).or_default().add(sign, count));
        }
    }

    /// Returns the second for which it counts. A long attempt from before the provisional seconds must not contradict later failures.
    fn note_success(&mut self, sign: Sign, began: u64, first: u64, now: u64) -> Option<u64> {
        let is_newest = self.newest[0].began < began;
        let proven = &mut self.newest[..if sign == Sign::Served { 2 } else { 1 }];
        proven.iter_mut().filter(|newest| newest.began < began).for_each(|newest| *newest = Success { began, heard: now });
        let status = self.statuses.get(began.saturating_sub(first) as usize).copied().unwrap_or_default();
        let has_met_hang = status.reason == Some(StateReason::NotResponding) && status.down_since < Some(began);
        // The provider serves the attempts of a silence in the end, so it works through a queue. Probes time out there, but it is not down.
        let has_met_silence = self.latest.streak.is_some_and(|streak| streak.since < began) || now < self.queues_until;
        if is_newest && has_met_silence && began + PROBE_TIMEOUT.as_secs() < now {
            self.queues_until = now + PROBE_TIMEOUT.as_secs();
        }
        // A hang that has held the attempt has lasted until now.
        if has_met_hang && began + HELD_FOR < now { Some(now) } else { (began >= first).then_some(began) }
    }

    pub(crate) fn set_flags(&mut self, is: &Configured<'_>, now: u64) {
        let flags = [is.is_drained, is.is_slow, is.is_failing, is.is_down_elsewhere];
        for (time, holds) in [&mut self.drained, &mut self.slow, &mut self.failing, &mut self.down_elsewhere].into_iter().zip(flags) {
            if holds != (time.end == u64::MAX) {
                *time = if holds { now..u64::MAX } else { time.start..now };
                self.has_news = true;
            }
        }
    }

    /// Decides the provisional seconds anew. `cause_at` says whose fault a failure in a second was.
    pub(crate) fn evaluate(&mut self, first: u64, now: u64, cause_at: &dyn Fn(u64) -> OutageCause) {
        self.has_news = false;
        self.statuses.clear();
        self.latest = self.settled;
        let mut certain = self.total;
        if !self.signs.is_empty() || !self.settled.has_expired(first) || self.drained.end > first {
            self.replay(first, now, cause_at);
            let without_outage = if self.drained.contains(&now) { now } else { self.latest.served_at };
            let end = self.latest.streak.filter(|streak| streak.is_outage).map_or(without_outage, |streak| streak.last);
            // A witness may still explain an outage of unknown cause.
            let explained = self.statuses.iter().zip(first..end).filter(|(status, _)| status.cause != OutageCause::Unknown);
            explained.for_each(|(status, _)| certain.add(status.state, 1_000));
        }
        self.counter.add_growth(self.counter, certain);
    }

    fn replay(&mut self, first: u64, now: u64, cause_at: &dyn Fn(u64) -> OutageCause) {
        let mut all = self.signs.iter().peekable();
        let mut last_failures = Vec::new();
        for second in first..=now {
            let (status, since) = self.latest.step(second, all.next_if(|(at, _)| **at == second).map(|(_, signs)| signs));
            if self.statuses.back() != Some(&status) {
                self.statuses.range_mut(since.saturating_sub(first) as usize..).for_each(|earlier| *earlier = status);
            }
            self.statuses.push_back(status);
            last_failures.push(self.latest.streak.map_or(second, |streak| streak.last));
        }
        for (status, last_failure) in self.statuses.iter_mut().zip(last_failures).filter(|(status, _)| status.down_since.is_some()) {
            status.cause = cause_at(last_failure);
            if status.cause == OutageCause::OurNetwork {
                status.state = ObservedState::Unknown;
            }
        }
        for (status, second) in self.statuses.iter_mut().zip(first..) {
            if self.drained.contains(&second) && status.down_since.is_none_or(|since| since > self.drained.start) {
                *status = Status { state: ObservedState::Drained, ..Status::default() };
            } else if self.failing.contains(&second) && status.state == ObservedState::Up {
                status.state = ObservedState::Degraded;
            } else if self.slow.contains(&second) && status.state == ObservedState::Up {
                status.reason = Some(StateReason::Slow);
            }
        }
    }

    /// Makes the first provisional second final.
    pub(crate) fn settle(&mut self, second: u64) -> (Status, Signs, Vec<Note>) {
        let status = self.statuses.pop_front().unwrap_or_default();
        let signs = self.signs.remove(&second);
        self.settled.step(second, signs.as_ref());
        self.total.add(status.state, 1_000);
        self.counter.add_growth(self.counter, self.total);
        let (times, reason) = &mut self.minute;
        times.add(recorded(&status), 1_000);
        *reason = status
            .reason
            .filter(|_| matches!(recorded(&status), ObservedState::Up | ObservedState::Down))
            .map(|new| new.after(*reason))
            .or(*reason);
        let signs = signs.unwrap_or_default();
        // A request that fails takes several attempts.
        let unserved = (signs.of(Sign::Saved) as f64).max(signs.failures_in_outage() as f64 / 3.0);
        self.demand = self.demand * (1.0 - 1.0 / 3_600.0) + signs.of(Sign::Finished) as f64 + status.down_since.map_or(0.0, |_| unserved);
        (status, signs, self.notes.remove(&second).unwrap_or_default())
    }

    /// `None` if nothing is known of the minute.
    pub(crate) fn close_minute(&mut self, id: EndpointId) -> Option<UptimeCount> {
        let (times, reason) = std::mem::take(&mut self.minute);
        let (up_seconds, down_seconds) = times.up_and_down();
        let down_reason = v1::StateReason::from(reason) as i32;
        (up_seconds + down_seconds > 0).then(|| UptimeCount {
            endpoint: id.0,
            up_seconds,
            down_seconds,
            down_reason,
            ..UptimeCount::default()
        })
    }

    /// Drops the provisional seconds, after a jump of the clock.
    pub(crate) fn restart(&mut self) {
        *self = Self::after(self.counter);
    }

    /// A drained endpoint keeps the reason of an outage that goes on. It stays degraded while routing avoids it, also when that leaves no attempt to show that it is up. That is for the given `reason`.
    pub(crate) fn status(&self, reason: StateReason) -> Status {
        let status = Status { is_down_elsewhere: self.is_avoided(), ..self.statuses.back().copied().unwrap_or_default() };
        if self.drained.end == u64::MAX {
            return Status { state: ObservedState::Drained, ..status };
        }
        let is_degraded = status.state == ObservedState::Degraded
            || (status.state == ObservedState::Unknown && !status.is_out() && self.failing.end == u64::MAX);
        if is_degraded { Status { state: ObservedState::Degraded, reason: Some(reason), ..status } } else { status }
    }

    /// The last second of the outage that goes on in which an attempt has failed.
    pub(crate) fn last_failure(&self) -> Option<u64> {
        self.statuses.back()?.down_since.and(self.latest.streak).map(|streak| streak.last)
    }

    /// The trouble that no success has contradicted so far.
    pub(crate) fn streak(&self) -> Option<Streak> {
        self.latest.streak
    }

    pub(crate) fn is_down_elsewhere(&self) -> bool {
        self.down_elsewhere.end == u64::MAX
    }

    fn is_avoided(&self) -> bool {
        self.down_elsewhere.end == u64::MAX && self.worked + RECENT_SUCCESS < self.down_elsewhere.start
    }

    /// The time after the last complete minute.
    pub(crate) fn unrecorded(&self) -> StateTimes {
        let mut times = self.minute.0;
        self.statuses.iter().for_each(|status| times.add(recorded(status), 1_000));
        times
    }

    /// Clients' attempts get a moment to contradict the trouble for free. A drain does not stop the probes of trouble that began before it.
    pub(crate) fn doubt(&self, endpoint: EndpointId, now: u64) -> Option<Doubt> {
        if self.latest.streak.is_none() && self.is_avoided() && now < self.missed + GRACE {
            return Some(Doubt { endpoint, age_seconds: now - self.down_elsewhere.start, route: self.route });
        }
        let streak = self
            .latest
            .streak
            .filter(|streak| streak.wants_probe() && (!self.drained.contains(&now) || streak.since <= self.drained.start))?;
        let quiet_since = streak.since.max(self.newest[usize::from(streak.is_in_stream)].heard);
        (now >= quiet_since + GRACE).then(|| Doubt { endpoint, age_seconds: now - streak.since, route: self.route })
    }
}

/// Only a provider's own outage is downtime.
fn recorded(status: &Status) -> ObservedState {
    if status.cause == OutageCause::Provider { status.state } else { ObservedState::Unknown }
}

/// Seconds.
const HELD_FOR: u64 = 10;
const RECENT_SUCCESS: u64 = 10;
const GRACE: u64 = 4;
