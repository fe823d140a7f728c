//! Races: a second attempt beside one that is overdue. Nothing is cut on a guess, because both run until one has content.

use std::time::Duration;

use super::decide::TOLERATED_FAILURES;
use super::timeouts::{OVERDUE_FACTOR, seconds, without_baseline};
use super::watch::Watch;
use super::{AttemptPlan, Candidate, CandidateState, Fallbacks, Next, Plan};
use crate::gate::Gate;
use crate::record::Considered;
use crate::{AttemptEnd, BlockReason, EndpointIndex, Health, LimitScope, ProviderIndex, ReasoningEffort, Settings, Snapshot, Timestamp};

/// The races of one request.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Races {
    count: u8,
    /// Those that an error has ended. They do not count.
    turned_away: u8,
    not_before: Timestamp,
    /// Since when it has seen its endpoint down.
    down_at: Option<Timestamp>,
}

impl Races {
    pub(super) fn note(&mut self, is_down: bool, now: Timestamp) {
        self.down_at = is_down.then(|| self.down_at.unwrap_or(now));
    }

    /// One attempt of two has got an error, and the other still waits. It is raced again soon, with a backoff.
    pub(super) fn note_turned_away(&mut self, now: Timestamp) {
        if self.count > 0 && self.turned_away < MOST_TURNED_AWAY {
            self.count -= 1;
            self.not_before = now + RECONSIDER * (1 << self.turned_away);
            self.turned_away += 1;
        }
    }

    /// The second attempt has made room for a third.
    pub(super) fn allow_at_once(&mut self) {
        self.not_before = Timestamp::default();
    }

    /// Whether its endpoint has been down for long enough for a race. Errors come at once and successes take long, so errors may show an endpoint
    /// as down until a probe is served.
    pub(super) fn has_been_down(&self, now: Timestamp) -> bool {
        self.down_at.is_some_and(|at| now.since(at) >= RECONSIDER)
    }
}

/// The attempt that a second one is to run beside.
#[derive(Clone, Copy, Debug)]
pub(super) struct Beside {
    pub(super) endpoint: EndpointIndex,
    pub(super) provider: ProviderIndex,
    /// The position of the only model that may serve.
    pub(super) model: Option<u8>,
    /// Whether the same provider may get the second attempt.
    pub(super) may_repeat: bool,
    /// The first attempt may be lost, so an endpoint that has asked for a pause is the better place.
    pub(super) takes_paused: bool,
}

impl Beside {
    /// Leaves the healthy endpoints of other providers, or else those of the same one, or else paused ones, or else the same endpoint.
    #[cold]
    pub(super) fn narrow(self, considered: &mut [Considered]) {
        let closeness = |one: &Considered| match one.gate {
            _ if self.model.is_some_and(|model| model != one.model) => None,
            Gate::Open if one.provider != self.provider => Some(0),
            Gate::Open if one.endpoint != self.endpoint => Some(1),
            Gate::Blocked { reason: BlockReason::RateLimited, .. } | Gate::BackingOff { .. }
                if self.takes_paused && !one.silent && one.endpoint != self.endpoint =>
            {
                Some(2)
            }
            _ => (one.endpoint == self.endpoint && self.may_repeat).then_some(3),
        };
        let best = considered.iter().filter_map(closeness).min();
        considered.iter_mut().filter(|one| best.is_none() || closeness(one) != best).for_each(|one| one.gate = Gate::Tried);
    }
}

impl Plan {
    /// Begins a race if one is due for the only running attempt. Call it after [`Plan::check`]. `may_repeat` allows its own endpoint.
    #[cold]
    pub fn race(
        &mut self,
        snapshot: &Snapshot,
        health: &Health,
        attempt: &AttemptPlan,
        may_repeat: bool,
        now: Timestamp,
    ) -> Option<AttemptPlan> {
        let settings = snapshot.settings();
        let watch = self.running_mut(attempt)?.watch;
        let breakers = health.breakers(attempt.endpoint)?;
        let is_suspect = self.may_be_lost(&breakers, watch.since, now);
        let is_down = watch.has_met_hang || is_suspect || self.races.has_been_down(now);
        let cheap_after = self.cheap_race_after(&watch, snapshot, attempt);
        if !self.may_race(settings) || now < self.races.not_before || !(watch.is_overdue || is_down || cheap_after.is_some()) {
            return None;
        }
        let is_held = breakers.hold(self.intent.tenant, now).is_some();
        let is_failing = is_held || self.fails_more_than_others(health, attempt);
        let after = match cheap_after {
            _ if is_down => settings.first_token_timeout_least,
            Some(after) => after,
            None => self.race_after(&watch, is_failing, settings, health, attempt, now)?,
        };
        if now.since(watch.since) < after {
            return None;
        }

        self.races.not_before = now + RECONSIDER;
        let is_last_chance = self.last_chance(&watch, settings).is_some();
        // Leaving such an endpoint only moves load, so the retry budget has nothing to protect.
        let is_free = is_down || (is_held && is_last_chance);
        let budget = health.budget(self.intent.models[0]).filter(|budget| is_free || budget.balance(settings, now) >= 1.0)?;
        // The client of a whole response notices a hang by itself.
        let is_lost = is_down && self.has_recovered(attempt.endpoint, watch.since, health, now);
        let may_repeat = may_repeat && !is_held && (!self.intent.needs.buffered || is_lost);
        let model = self.candidates.iter().find(|one| one.endpoint == attempt.endpoint && !is_failing).map(|one| one.model);
        let beside = Beside {
            endpoint: attempt.endpoint,
            provider: snapshot.endpoint(attempt.endpoint).provider(),
            model,
            may_repeat,
            takes_paused: is_down,
        };
        if is_down || is_held {
            self.reopen_alive();
            self.reopen_recovered(health, now);
        }
        // A race leaves the request all of its failovers.
        let max_attempts = self.max_attempts;
        self.max_attempts = max_attempts.saturating_add(1);
        let Some(second) = self.start_beside(beside, snapshot, health, now) else {
            self.max_attempts = max_attempts;
            return None;
        };
        if !is_free {
            budget.withdraw(settings, now);
        }
        if is_suspect {
            self.ask_for_canary_at_once(snapshot, health, &second);
        }
        self.races = Races { count: self.races.count + 1, not_before: now + AGAIN_AFTER, ..self.races };
        Some(second)
    }

    /// Takes back the attempt that [`Plan::race`] has just returned.
    pub fn cancel_race(&mut self, now: Timestamp) {
        self.take_back();
        self.running = self.waiting.take();
        self.max_attempts -= 1;
        self.races = Races { count: self.races.count - 1, not_before: now + RECONSIDER, ..self.races };
    }

    /// Chooses a second attempt, outside the retry budget. If there is none, it leaves no trace.
    pub(super) fn start_beside(&mut self, beside: Beside, snapshot: &Snapshot, health: &Health, now: Timestamp) -> Option<AttemptPlan> {
        let choices = self.decision.attempts.len();
        let considered = self.decision.considered.len();
        self.waiting = self.running.take().or(self.waiting.take());
        self.skips_retry_budget = true;
        if let Next::Attempt(attempt) = self.choose(Some(beside), snapshot, health, now) {
            return Some(attempt);
        }
        self.decision.attempts.truncate(choices);
        self.decision.considered.truncate(considered);
        self.decision.stopped = None;
        self.running = self.waiting.take();
        None
    }

    /// Whether this second attempt may be lost too, and is to make room for a third. The first one stays, because it may only be slow.
    pub(super) fn is_replaceable(
        &self,
        watch: &Watch,
        settings: &Settings,
        health: &Health,
        attempt: &AttemptPlan,
        now: Timestamp,
    ) -> bool {
        if self.waiting.as_ref().is_none_or(|first| first.number == attempt.number) || !self.may_race(settings) {
            return false;
        }
        let waited = now.since(watch.since);
        let is_suspect = watch.has_met_hang || health.breakers(attempt.endpoint).is_some_and(|all| all.endpoint.is_suspect(watch.since));
        let has_recovered =
            |one: &Candidate| one.state == CandidateState::Untried && self.has_recovered(one.endpoint, watch.since, health, now);
        let has_better_place = || self.has_healthy_alternative(health, attempt, now) || self.candidates.iter().any(has_recovered);
        if is_suspect && waited >= settings.first_token_timeout_least && has_better_place() {
            return true;
        }
        self.head_overdue_after(watch, settings, health, attempt).is_some_and(|after| waited >= after.max(AGAIN_AFTER))
    }

    /// Whether an endpoint has served a request that began after an attempt, and nothing holds it back. A new attempt has a better chance there.
    fn has_recovered(&self, endpoint: EndpointIndex, since: Timestamp, health: &Health, now: Timestamp) -> bool {
        health.breakers(endpoint).is_some_and(|all| all.endpoint.completed_at() > since && all.hold(self.intent.tenant, now).is_none())
    }

    /// Makes the endpoints candidates again that this request has not reached, or has waited for in vain, before they recovered.
    fn reopen_recovered(&mut self, health: &Health, now: Timestamp) {
        for choice in
            self.decision.attempts.iter().filter(|choice| matches!(choice.end, Some(AttemptEnd::FirstTokenTimeout | AttemptEnd::Connect)))
        {
            let Some(chosen) = choice.chosen.filter(|chosen| self.has_recovered(chosen.endpoint, choice.at, health, now)) else { continue };
            for candidate in self.candidates.iter_mut().filter(|one| one.endpoint == chosen.endpoint && one.state == CandidateState::Tried)
            {
                candidate.state = CandidateState::Untried;
            }
        }
    }

    /// When a stream should have had its response head, if it has none and that can be known.
    pub(super) fn head_overdue_after(
        &self,
        watch: &Watch,
        settings: &Settings,
        health: &Health,
        attempt: &AttemptPlan,
    ) -> Option<Duration> {
        let needs = &self.intent.needs;
        let cell = health.cell(attempt.endpoint).filter(|_| watch.heard.is_none() && !needs.buffered && !needs.has_server_tools)?;
        let least = settings.first_token_timeout_least.as_secs_f32();
        let after = cell.with(|state| state.heads.overdue_after(self.head_kind(), self.thinks(), self.prefill() as f32, least))?;
        // The flex tier waits for spare capacity.
        (needs.scope.tier != LimitScope::FLEX).then(|| seconds(after.into()))
    }

    /// Half the wait of an impatient client, if its stream has a head and another endpoint could serve it. No SDK retries such a stream.
    pub(super) fn last_chance(&self, watch: &Watch, settings: &Settings) -> Option<Duration> {
        let is_silent = watch.heard.is_some() && !watch.is_kept_alive && !self.intent.needs.buffered;
        let timeout = self.intent.max_silence.filter(|most| is_silent && watch.has_alternative && *most < without_baseline(settings))?;
        Some((timeout / 2).max(settings.first_token_timeout_least))
    }

    /// The client's API, and whether the request has tools: those may take it to another API of the provider.
    pub(super) fn head_kind(&self) -> u8 {
        2 * self.intent.needs.scope.api + u8::from(self.intent.needs.parameters.has_tools())
    }

    /// Whether the request asks the model to think.
    pub(super) fn thinks(&self) -> bool {
        self.intent.needs.effort >= ReasoningEffort::Medium
    }

    fn may_race(&self, settings: &Settings) -> bool {
        settings.early_failover
            && self.races.count < MOST_RACES
            && self.max_attempts > 1
            && self.fallbacks == Fallbacks::Allowed
            && self.intent.preferences.fallbacks_allowed()
            && !self.intent.needs.has_server_tools
            && !self.intent.is_unobserved
    }

    /// How long a request runs alone, without any evidence, that is [cheap](crate::Needs::is_cheap) or costs less than a few canaries.
    /// Own servers and the flex tier queue.
    fn cheap_race_after(&self, watch: &Watch, snapshot: &Snapshot, attempt: &AttemptPlan) -> Option<Duration> {
        let needs = &self.intent.needs;
        let endpoint = snapshot.endpoint(attempt.endpoint);
        let of_canary = endpoint.price.expected(Health::CANARY_PROMPT_TOKENS, Health::CANARY_OUTPUT_TOKENS);
        let costs_little =
            needs.max_output.is_some_and(|output| endpoint.price.expected(needs.prompt_tokens, output) < FEW_CANARIES * of_canary);
        if !(needs.is_cheap || costs_little) || needs.scope.tier == LimitScope::FLEX || endpoint.has_queue {
            return None;
        }
        let usual = watch.baseline.map_or(Duration::ZERO, |usual| seconds(usual.p95 * OVERDUE_FACTOR));
        let for_size = Duration::from_secs((needs.prompt_tokens / CHEAP_TOKENS_PER_SECOND).into());
        Some(usual.max(snapshot.settings().first_token_timeout_least + for_size))
    }

    /// How long an overdue attempt runs alone. The more its silence could be work, the more evidence it takes.
    fn race_after(
        &self,
        watch: &Watch,
        is_failing: bool,
        settings: &Settings,
        health: &Health,
        attempt: &AttemptPlan,
        now: Timestamp,
    ) -> Option<Duration> {
        if watch.is_kept_alive {
            return None;
        }
        let least = settings.first_token_timeout_least;
        let is_slow = health.breakers(attempt.endpoint).is_some_and(|breakers| breakers.domain.responds_late(STILL_SLOW, now));
        let is_flex = self.intent.needs.scope.tier == LimitScope::FLEX;
        // The failure rate counts attempts that still wait, and long requests are no evidence against each other.
        let may_be_work = is_flex || ((self.thinks() || self.intent.needs.buffered) && !self.has_seen_failures(health, attempt, now));
        let with_evidence = (is_failing && !may_be_work && !is_slow).then_some(least);
        let without_head = self.head_overdue_after(watch, settings, health, attempt).map(|after| after.max(least));
        let is_patient = is_flex || (self.thinks() && self.intent.max_silence.is_some_and(|most| most >= 2 * LONG_THOUGHT));
        let long = if self.thinks() { LONG_THOUGHT } else { LONG_RESPONSE };
        let without_reason = (!is_patient).then(|| long.max(self.overdue_after(watch.baseline, settings)));
        [with_evidence, without_head, without_reason, self.last_chance(watch, settings)].into_iter().flatten().min()
    }

    /// Whether other attempts have done more than wait or pause.
    fn has_seen_failures(&self, health: &Health, attempt: &AttemptPlan, now: Timestamp) -> bool {
        health.window(attempt.endpoint, now).1 >= LEAST_FAILURES
            || health.breakers(attempt.endpoint).is_some_and(|breakers| breakers.domain.lacks_heads(STILL_SLOW, now))
    }

    /// Whether other attempts show a fault at the endpoint that the other candidates do not share.
    fn fails_more_than_others(&self, health: &Health, attempt: &AttemptPlan) -> bool {
        let rate = |endpoint| health.cell(endpoint).map_or(0, |cell| cell.with(|state| state.failing));
        let elsewhere = self.candidates.iter().filter(|one| one.endpoint != attempt.endpoint).map(|one| rate(one.endpoint)).min();
        rate(attempt.endpoint) > elsewhere.unwrap_or(0).saturating_mul(2).saturating_add(TOLERATED_FAILURES)
    }
}

/// With the first attempt, as many as an SDK makes.
const MOST_RACES: u8 = 2;
/// Their pauses add up to a minute.
const MOST_TURNED_AWAY: u8 = 5;
/// By then the client has its 200, and no longer retries by itself.
const AGAIN_AFTER: Duration = Duration::from_secs(45);
/// After a race has found no endpoint or no budget.
const RECONSIDER: Duration = Duration::from_secs(2);
/// Nearly every response of a model that is not asked to think is complete by then.
const LONG_RESPONSE: Duration = Duration::from_secs(360);
const LONG_THOUGHT: Duration = Duration::from_secs(420);
/// A provider whose overdue attempt has succeeded this recently may only be slow.
const STILL_SLOW: Duration = Duration::from_secs(30);
/// A long list to embed gets a second more for so many tokens.
const CHEAP_TOKENS_PER_SECOND: u32 = 32_000;
const FEW_CANARIES: f64 = 5.0;
const LEAST_FAILURES: f64 = 2.0;

#[cfg(test)]
mod tests;
