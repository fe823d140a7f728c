//! Decides when an edge sends a canary, and what it means if none is served.
//!
//! A silent canary is a guess. It moves requests and starts races at once, and never counts as downtime. Each edge trusts only its own: what
//! other edges and regions say moves new requests until a response here contradicts it.

mod budget;
mod series;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_proto::v1::{ServedCanary, SilentScope};
use tidegate_routing::{AttemptEnd, CanaryWanted, EndpointId, EndpointIndex, Health, ProbeResult, ProbeRoute, Timestamp, was_hang};

use super::Routing;
use crate::ages::{ago, millis};
use budget::Budget;
use series::Series;

/// Its lock is taken by timers and the control link, never by a request.
#[derive(Default)]
pub struct Canaries(Mutex<State>);

/// A canary to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Canary {
    /// Where to.
    pub endpoint: EndpointIndex,
    /// With which API and credential.
    pub route: ProbeRoute,
    /// The seed for its intent.
    pub id: u64,
}

#[derive(Default)]
struct State {
    endpoints: BTreeMap<EndpointId, Series>,
    budget: Budget,
    /// By failure domain: how long the last served canary took, and when it was sent.
    last_served: BTreeMap<u64, (Duration, Timestamp)>,
    /// The endpoints and failure domains that are silent for this edge, and when the first of those canaries was sent.
    own: BTreeMap<u64, Timestamp>,
    /// Those that are silent for others.
    hearsay: BTreeMap<u64, Hearsay>,
    /// Those that routing was last told are silent.
    told: BTreeMap<u64, Timestamp>,
    /// For the region.
    unreported: BTreeMap<EndpointId, (Timestamp, Duration)>,
    /// See [`Canaries::finished`].
    finished: Vec<(EndpointId, u64)>,
    sent: u64,
}

#[derive(Clone, Copy)]
struct Hearsay {
    since: Timestamp,
    first_heard: Timestamp,
    last_heard: Timestamp,
    is_checked: bool,
}

/// One call of [`Canaries::look`].
struct Round<'a> {
    state: &'a mut State,
    routing: Routing<'a>,
    now: Timestamp,
    due: Vec<Canary>,
}

impl Canaries {
    /// How often to call [`Canaries::look`].
    pub const LOOK_EVERY: Duration = Duration::from_millis(500);

    /// Gives routing its verdicts, and returns the canaries to send now. So many `edges` share the region's budget.
    pub fn look(&self, routing: Routing<'_>, edges: u32, now: Timestamp) -> Vec<Canary> {
        let state = &mut *self.0.lock();
        state.budget.refill(routing.snapshot.settings().probe_spend_per_day / f64::from(edges.max(1)), now);
        state.endpoints.retain(|id, series| !series.is_forgotten(now) && routing.health.endpoint_known_as(*id).is_some());
        state.last_served.retain(|_, (_, sent)| now.since(*sent) <= STANDS_FOR_OTHERS);
        state.hearsay.retain(|_, hearsay| now.since(hearsay.last_heard) <= BELIEVED);

        let inbox = routing.health.take_canary_inbox();
        let mut round = Round { state, routing, now, due: Vec::new() };
        for result in inbox.results {
            round.take_result(result);
        }
        for (endpoint, id) in std::mem::take(&mut round.state.finished) {
            round.state.endpoints.entry(endpoint).and_modify(|series| series.rejected(id, now));
        }
        round.follow_unanswered();
        for (endpoint, wanted) in inbox.wanted {
            round.grant(endpoint, wanted);
        }
        round.check_hearsay();
        round.tell_routing();
        round.due
    }

    /// A canary is over. If routing has no result of it, it was never sent.
    pub fn finished(&self, endpoint: EndpointId, id: u64) {
        self.0.lock().finished.push((endpoint, id));
    }

    /// The endpoints and failure domains at which this edge's canaries are silent.
    pub(super) fn silent(&self, now: Timestamp) -> Vec<SilentScope> {
        self.0.lock().own.iter().map(|(scope, since)| SilentScope { scope: *scope, age_ms: millis(now.since(*since)) }).collect()
    }

    pub(super) fn take_served(&self, now: Timestamp) -> Vec<ServedCanary> {
        let served = std::mem::take(&mut self.0.lock().unreported).into_iter();
        served.map(|(id, (sent, took))| ServedCanary { endpoint: id.0, age_ms: millis(now.since(sent)), took_ms: millis(took) }).collect()
    }

    /// Takes in what the region says.
    pub(super) fn heard(&self, silent: &[SilentScope], served: &[ServedCanary], now: Timestamp) {
        let state = &mut *self.0.lock();
        let known = std::mem::take(&mut state.hearsay);
        for &SilentScope { scope, age_ms } in silent {
            let new = Hearsay { since: ago(age_ms, now), first_heard: now, last_heard: now, is_checked: false };
            // Ages arrive with a varying delay, so only a clearly later start is another silence.
            let same = known.get(&scope).filter(|known| new.since.since(known.since) < SAME_SILENCE);
            state.hearsay.insert(scope, same.map_or(new, |same| Hearsay { last_heard: now, ..*same }));
        }
        for canary in served {
            let series = state.endpoints.entry(EndpointId(canary.endpoint)).or_default();
            series.served_elsewhere(ago(canary.age_ms, now), Duration::from_millis(canary.took_ms.into()));
        }
    }
}

impl Round<'_> {
    fn take_result(&mut self, result: ProbeResult) {
        let Some(endpoint) = self.routing.health.endpoint_known_as(result.endpoint) else { return };
        let series = self.state.endpoints.entry(result.endpoint).or_default();
        let is_canary = series.ended(&result, self.now);
        if result.end != AttemptEnd::Success {
            return;
        }
        self.state.unreported.insert(result.endpoint, (result.sent, result.took));
        if is_canary {
            self.state
                .last_served
                .extend(self.routing.health.domain_of(endpoint).map(|domain| (domain, (series.last_took(), result.sent))));
            let tokens = result.output_tokens.unwrap_or(Health::CANARY_OUTPUT_TOKENS);
            self.state.budget.pay(self.routing.snapshot.endpoint(endpoint).price.completion as f64 * f64::from(tokens));
        }
    }

    /// Repeats the canaries that have no response, and finds what is silent.
    fn follow_unanswered(&mut self) {
        let health = self.routing.health;
        let known = std::mem::take(&mut self.state.own);
        let mut repeats = Vec::new();
        // By failure domain: the groups that are silent although nothing there was served since.
        let mut groups = BTreeMap::<u64, BTreeSet<u64>>::new();
        let mut to_compare = BTreeMap::new();
        for (id, series) in &mut self.state.endpoints {
            let Some(endpoint) = health.endpoint_known_as(*id) else { continue };
            let Some(member) = health.domain_member(endpoint) else { continue };
            if let Some((took, _)) = self.state.last_served.get(&member.domain) {
                series.assume(*took);
            }
            series.renew(health.completed_at(id.0), self.now);
            health.suspect_attempts(endpoint, series.suspects_up_to, series.doubts_up_to);
            if series.is_repeat_due(self.now) {
                repeats.push((endpoint, series.route));
            }
            let Some(since) = series.silent_since(self.now) else { continue };
            self.state.own.insert(id.0, since);
            if health.completed_at(member.domain) >= since {
                continue;
            }
            let silent = groups.entry(member.domain).or_default();
            silent.insert(member.group);
            if silent.len() >= member.groups {
                self.state.own.insert(member.domain, known.get(&member.domain).copied().unwrap_or(since));
            } else {
                to_compare.insert(member.domain, (member.groups, series.route));
            }
        }

        for (scope, since) in known.iter().filter(|(scope, _)| !self.state.own.contains_key(scope)) {
            if was_hang(*since, self.now) && health.completed_at(*scope) > *since {
                health.end_hang(*scope, self.now);
            }
        }
        for (endpoint, route) in repeats {
            self.send(endpoint, route);
        }
        for (domain, (groups, route)) in to_compare {
            if !self.state.own.contains_key(&domain) {
                self.send_to_members(domain, groups, route);
            }
        }
    }

    fn grant(&mut self, id: EndpointId, wanted: CanaryWanted) {
        let Some(endpoint) = self.routing.health.endpoint_known_as(id) else { return };
        self.state.budget.earn(self.routing.health.take_spend(endpoint));
        let is_covered = self.state.endpoints.get(&id).is_some_and(|series| series.covers(wanted.after));
        if !is_covered && (wanted.is_unusual || self.state.budget.has_plenty()) {
            self.send(endpoint, wanted.route);
        }
    }

    /// Sends one canary for each silence that others have found. The fault may be theirs.
    fn check_hearsay(&mut self) {
        let unchecked: Vec<_> =
            self.state.hearsay.iter().filter(|(_, hearsay)| !hearsay.is_checked).map(|(scope, hearsay)| (*scope, hearsay.since)).collect();
        for (scope, since) in unchecked {
            self.state.hearsay.entry(scope).and_modify(|hearsay| hearsay.is_checked = true);
            if self.has_responded(scope, since) {
                continue;
            }
            match self.routing.health.endpoint_known_as(EndpointId(scope)) {
                Some(endpoint) => self.grant(
                    self.routing.snapshot.endpoint(endpoint).id(),
                    CanaryWanted { after: since, route: ProbeRoute::default(), is_unusual: true },
                ),
                None => self.send_to_members(scope, 1, ProbeRoute::default()),
            }
        }
    }

    /// Whether an endpoint or a failure domain has served anything in this region that was sent after that moment.
    fn has_responded(&self, scope: u64, after: Timestamp) -> bool {
        let health = self.routing.health;
        let is_within =
            |id: EndpointId| id.0 == scope || health.endpoint_known_as(id).and_then(|index| health.domain_of(index)) == Some(scope);
        health.completed_at(scope) > after
            || self.state.endpoints.iter().any(|(id, series)| series.was_served_elsewhere(after) && is_within(*id))
    }

    fn tell_routing(&mut self) {
        let mut silent = self.state.own.clone();
        for (scope, hearsay) in &self.state.hearsay {
            // This edge's own canary gets the time to contradict it, or conversations would move for a moment.
            if self.now.since(hearsay.first_heard) >= CHECKED_WITHIN && !self.has_responded(*scope, hearsay.since) {
                silent.entry(*scope).and_modify(|since| *since = hearsay.since.min(*since)).or_insert(hearsay.since);
            }
        }

        for scope in self.state.told.keys().chain(silent.keys()) {
            self.routing.health.set_silent(*scope, silent.get(scope).copied(), self.now);
        }
        self.state.told = silent;
    }

    /// Sends canaries until so many groups of a failure domain have one without a response.
    ///
    /// Models that have served here go first, because the account may not have the others. Then the cheapest do.
    fn send_to_members(&mut self, domain: u64, groups: usize, route: ProbeRoute) {
        let health = self.routing.health;
        let mut asked = BTreeSet::new();
        let mut members = Vec::new();
        for (index, endpoint) in self.routing.endpoints().filter(|(_, endpoint)| endpoint.takes_canaries()) {
            let Some(member) = health.domain_member(index).filter(|member| member.domain == domain) else { continue };
            let series = self.state.endpoints.get(&endpoint.id());
            if series.is_some_and(Series::is_unanswered) {
                asked.insert(member.group);
                continue;
            }
            let is_unknown = health.completed_at(endpoint.id().0) == Timestamp::default();
            members.push(((series.is_some_and(Series::was_rejected), is_unknown, endpoint.price.completion), member.group, index));
        }

        members.sort_by_key(|(rank, ..)| *rank);
        for (_, group, index) in members {
            if asked.len() < groups && asked.insert(group) {
                self.send(index, route);
            }
        }
    }

    fn send(&mut self, index: EndpointIndex, route: ProbeRoute) {
        let endpoint = self.routing.snapshot.endpoint(index);
        let running: usize = self.state.endpoints.values().map(Series::running).sum();
        if !self.routing.snapshot.settings().sends_canaries()
            || !endpoint.takes_canaries()
            || self.state.budget.is_spent()
            || running >= MOST_AT_ONCE
        {
            return;
        }
        let id = self.state.sent + 1;
        if self.state.endpoints.entry(endpoint.id()).or_default().begin(id, route, self.now) {
            self.state.sent = id;
            // A provider may bill the prompt of a canary that it never serves.
            self.state.budget.pay(endpoint.price.expected(Health::CANARY_PROMPT_TOKENS, 0));
            self.due.push(Canary { endpoint: index, route, id });
        }
    }
}

/// How long the region's word holds when nothing more is heard.
const BELIEVED: Duration = Duration::from_secs(15);
/// A provider that queues does so at all of its models. For so long, one canary's time is assumed of those that have served none.
const STANDS_FOR_OTHERS: Duration = Duration::from_secs(60);
const SAME_SILENCE: Duration = Duration::from_secs(3);
/// A healthy provider serves a canary within this time.
const CHECKED_WITHIN: Duration = Duration::from_secs(2);
/// Enough for 30 endpoints that hang.
const MOST_AT_ONCE: usize = 128;

#[cfg(test)]
mod tests;
