//! The routing plan of one request, which chooses the endpoint for each attempt.
//!
//! A plan is made once per request from the configuration. The edge then asks it for one attempt after the other, while health changes. Only the
//! plan decides about retries: how many, where, whether the budget allows one, and when to stop. It sends nothing.

mod accounts;
mod alive;
mod canary;
mod candidate;
mod capacity;
mod classify;
pub(crate) mod decide;
mod exhausted;
mod failover;
mod gather;
pub(crate) mod hedge;
mod race;
mod replica;
mod session;
mod step;
mod timeouts;
mod watch;

pub use exhausted::Exhausted;
pub use replica::ReplicaHealth;
pub use session::SessionSlot;
pub use watch::{Abandoned, Check, Progress};

use std::time::Duration;

use fastrand::Rng;
use smallvec::SmallVec;

use self::candidate::{
    Candidate, CandidateState, Rank, has_cache_to_lose, hashed_conversation, is_comparable, rank_by_training, sticky_endpoint, strategy_of,
};
use self::classify::{Disputed, FirstError};
use self::decide::{Ruling, Scene, decide};
use self::exhausted::reason_of;
use self::failover::can_absorb_failover;
use self::race::{Beside, Races};
use self::timeouts::FailoverTimeout;
use self::watch::Watch;
use crate::filter::{self, Excluded, NoRoute, NoRouteCode};
use crate::gate::Gate;
use crate::health::{Context, Health, Sign, Slot, State, Timing, WaitKind, prompt_class};
use crate::id::mix;
use crate::outcome::AttemptOutcome;
use crate::record::{Choice, Chosen, Considered, Decision, Pick, Reason};
use crate::{
    AttemptEnd, BlockReason, CredentialIndex, EndpointIndex, Intent, ModelIndex, PoorQuality, ProviderIndex, Snapshot, Strategy, Timestamp,
};

/// The state of one request's routing. Use it with the snapshot and health it was made with, even when newer ones exist.
#[derive(Debug)]
pub struct Plan {
    intent: Intent,
    strategy: Strategy,
    /// See [`Plan::is_comparable`].
    is_comparable: bool,
    /// The key of the conversation, if its hash chooses the endpoint.
    hashed: Option<u64>,
    candidates: SmallVec<Candidate, 8>,
    /// Prompt class of the request.
    class: usize,
    /// Attempts made.
    attempts: u8,
    max_attempts: u8,
    tried_credentials: SmallVec<(EndpointIndex, CredentialIndex), 4>,
    /// See [`Plan::hold_back`].
    held_back: Vec<(EndpointIndex, CredentialIndex)>,
    disputed: Vec<Disputed>,
    first_error: Option<FirstError>,
    used_providers: SmallVec<ProviderIndex, 4>,
    same_endpoint: Option<EndpointIndex>,
    fallbacks: Fallbacks,
    over: bool,
    running: Option<Running>,
    /// The first attempt, while `running` is its hedge or races it.
    waiting: Option<Running>,
    races: Races,
    /// See [`Plan::start_over`] and [`Plan::return_to_alive`].
    restarts: u8,
    /// Whether the next attempt costs nothing from the retry budget.
    skips_retry_budget: bool,
    /// Whether an attempt after a provider's failure was made already.
    has_retried: bool,
    /// The model for which one provider has rejected this request. If a second provider rejects too, the model is closed.
    rejected_model: Option<u8>,
    decision: Decision,
}

/// One attempt to make.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AttemptPlan {
    /// 1 for the first.
    pub number: u8,
    /// The model that will serve the request.
    pub model: ModelIndex,
    /// Where to.
    pub endpoint: EndpointIndex,
    /// With which account.
    pub credential: CredentialIndex,
    /// The longest wait for the first token, or for a response that is not streamed. [`Plan::check`] may end it sooner in an outage, or later if
    /// the provider shows signs of life.
    pub first_token_timeout: Duration,
    /// When to call [`Plan::check`] first.
    pub check_after: Duration,
    /// How long a silence between chunks may last.
    pub idle_timeout: Duration,
    /// Whether it is the trial of an endpoint that is held back.
    pub probe: bool,
    /// When it was decided.
    pub started: Timestamp,
}

/// What to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Try this, then call [`Plan::ended`] exactly once.
    Attempt(AttemptPlan),
    /// Give up.
    Exhausted(Exhausted),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fallbacks {
    Allowed,
    /// Only one endpoint per model: the one that the first attempt chose.
    None,
}

/// The attempt that is under way.
#[derive(Debug)]
struct Running {
    /// `None` in a session, which has the place.
    _slot: Option<Slot>,
    number: u8,
    first_token_known: bool,
    /// It has failed where the same request has failed before.
    is_repeated: bool,
    watch: Watch,
}

/// The candidate that an attempt goes to, and how it was chosen.
struct Selection<'a> {
    slot: Slot,
    chosen: &'a Chosen,
    considered: &'a Considered,
    ruling: Ruling,
}

impl Plan {
    /// Filters the endpoints of the intent's models, or says why nothing is left.
    pub fn new(snapshot: &Snapshot, intent: Intent) -> Result<Plan, NoRoute> {
        let settings = snapshot.settings();
        if intent.models.is_empty() {
            return Err(NoRoute { code: NoRouteCode::ModelNotFound, excluded_by: Vec::new(), constraint: None, excluded: Vec::new() });
        }
        let mut fallbacks = if intent.preferences.fallbacks_allowed() || !intent.preferences.order.is_empty() {
            Fallbacks::Allowed
        } else {
            Fallbacks::None
        };
        let mut candidates: SmallVec<Candidate, 8> = SmallVec::new();
        let mut excluded: SmallVec<Excluded, 4> = SmallVec::new();
        for (at, model) in intent.models.iter().enumerate() {
            let filtered = filter::filter(snapshot, *model, &intent);
            if filtered.tier_only {
                fallbacks = Fallbacks::None;
            }
            let output_at = |endpoint: &EndpointIndex| intent.needs.output_at(snapshot.endpoint(*endpoint));
            let highest_output = filtered.lowers_output.then(|| filtered.kept.iter().map(output_at).max()).flatten();
            let first = candidates.len();
            for endpoint in filtered.kept {
                let mut candidate = Candidate::new(snapshot, &intent, at, endpoint);
                candidate.rank.nearly |= highest_output.is_some_and(|highest| output_at(&endpoint) < highest);
                candidates.push(candidate);
            }
            if snapshot.differs_in_training(*model) {
                rank_by_training(snapshot, &intent, &mut candidates[first..]);
            }
            excluded.extend(&filtered.excluded);
        }
        if candidates.is_empty() {
            return Err(filter::no_route(snapshot, &intent, excluded));
        }
        let max_attempts = if intent.max_attempts == 0 { settings.max_attempts } else { intent.max_attempts };
        let is_comparable = is_comparable(settings, &intent, &candidates);
        let strategy = strategy_of(&intent, is_comparable);
        let sticky = sticky_endpoint(snapshot, &intent, strategy);
        let decision = Decision {
            revision: snapshot.revision(),
            seed: intent.seed,
            models: SmallVec::from(&intent.models[..]),
            strategy,
            sticky,
            expected_output: intent.needs.expected_output,
            has_cache_to_lose: has_cache_to_lose(&intent),
            excluded,
            attempts: SmallVec::new(),
            considered: Vec::with_capacity(candidates.len()),
            stopped: None,
        };
        Ok(Plan {
            class: prompt_class(intent.needs.prompt_tokens),
            hashed: hashed_conversation(snapshot, &intent, strategy, &candidates),
            intent,
            strategy,
            is_comparable,
            candidates,
            attempts: 0,
            max_attempts,
            tried_credentials: SmallVec::new(),
            held_back: Vec::new(),
            disputed: Vec::new(),
            first_error: None,
            used_providers: SmallVec::new(),
            same_endpoint: None,
            fallbacks,
            over: false,
            running: None,
            waiting: None,
            races: Races::default(),
            restarts: 0,
            skips_retry_budget: false,
            has_retried: false,
            rejected_model: None,
            decision,
        })
    }

    /// Whether `endpoint` ranks behind another one of its model because it may train on prompts.
    pub fn is_behind_for_training(&self, endpoint: EndpointIndex) -> bool {
        self.candidates.iter().any(|candidate| candidate.endpoint == endpoint && candidate.rank.may_train)
    }

    /// Whether an endpoint that may train on prompts ranks behind one that it would otherwise precede, or share the traffic with.
    pub fn is_reordered_by_training(&self) -> bool {
        let ranks = |may_train: bool| {
            let candidates = self.candidates.iter().filter(move |candidate| candidate.rank.may_train == may_train);
            candidates.map(|candidate| candidate.rank.value_without_training())
        };
        ranks(true).min().zip(ranks(false).max()).is_some_and(|(best_training, worst_private)| best_training <= worst_private)
    }

    /// Decides the next attempt and takes a place for it among the endpoint's requests in flight. [`ended`](Self::ended) gives the place back, or
    /// dropping the plan does.
    pub fn next(&mut self, snapshot: &Snapshot, health: &Health, now: Timestamp) -> Next {
        self.running = None;
        self.choose(None, snapshot, health, now)
    }

    fn choose(&mut self, beside: Option<Beside>, snapshot: &Snapshot, health: &Health, now: Timestamp) -> Next {
        if let Some(reason) = self.reason_to_stop(now) {
            return self.exhausted(reason, None);
        }
        let first = self.decision.considered.len();
        let number = self.attempts + 1;
        let mut choice = Choice {
            number,
            at: now,
            first: u16::try_from(first).unwrap_or(u16::MAX),
            count: u16::try_from(self.candidates.len()).unwrap_or(u16::MAX),
            same_endpoint: self.same_endpoint,
            may_probe: self.may_probe(snapshot, health, now),
            panicked: false,
            hedge: beside.is_some(),
            chosen: None,
            end: None,
        };
        self.gather(snapshot, health, now);
        if let Some(beside) = beside {
            beside.narrow(&mut self.decision.considered[first..]);
        } else if self.forced_credential().is_some() && self.held_back.is_empty() {
            self.decision.considered[first..].iter_mut().for_each(|one| one.gate = Gate::Open);
        }
        let found = loop {
            let scene = Scene {
                settings: snapshot.settings(),
                strategy: self.strategy,
                seed: self.intent.seed,
                number,
                sticky: self.decision.sticky,
                same_endpoint: choice.same_endpoint,
                may_probe: choice.may_probe,
                expected_output: self.decision.expected_output,
                has_cache_to_lose: self.decision.has_cache_to_lose,
                used_providers: &self.used_providers,
            };
            let ruling = decide(&scene, &mut self.decision.considered[first..]);
            choice.panicked = ruling.panicked;
            let Some((at, pick)) = ruling.pick else {
                break None;
            };
            match self.take(first + at, pick, snapshot, health, now) {
                Ok((slot, chosen)) => break Some((slot, chosen, at, ruling)),
                // Another thread was faster and took the place or the trial. Each turn closes one gate, so the loop ends.
                Err(gate) => self.decision.considered[first + at].gate = gate,
            }
        };
        let Some((slot, chosen, at, ruling)) = found else {
            self.decision.attempts.push(choice);
            let (reason, blocked_by) = reason_of(&self.decision.considered[first..]);
            return self.exhausted(reason, blocked_by);
        };
        if !self.pay(first + at, snapshot, health, now) {
            // No endpoint was used, so a replay has no choice to make again.
            self.decision.considered.truncate(first);
            choice.count = 0;
            self.decision.attempts.push(choice);
            return self.exhausted(Reason::Budget, None);
        }
        choice.chosen = Some(chosen);
        self.decision.attempts.push(choice);
        let considered = self.decision.considered[first + at];
        Next::Attempt(self.start(Selection { slot, chosen: &chosen, considered: &considered, ruling }, snapshot, health, now))
    }

    /// Learns the time to first token as soon as it is known, instead of when a long response ends. Optional.
    pub fn first_token(&mut self, snapshot: &Snapshot, health: &Health, attempt: &AttemptPlan, after: Duration, now: Timestamp) {
        let Some(running) = self.running_mut(attempt) else {
            return;
        };
        if running.first_token_known {
            return;
        }
        running.first_token_known = true;
        if let Some(account) = health.account(attempt.credential) {
            account.accepted(attempt.started);
        }
        let mut watch = running.watch;
        if !self.observes(attempt) {
            return;
        }
        if !self.disputed.is_empty() {
            self.contradict(snapshot, health, attempt);
        }
        let head = watch.head_wait();
        let wait = self.watch_response(&mut watch, health, attempt, after, now);
        self.store(attempt, watch);
        let learn = |state: &mut State| {
            state.learn_first_token(wait.seconds, self.intent.needs.prompt_tokens, snapshot.settings(), now);
            state.learn_wait(wait);
            if self.intent.probe.is_none() {
                state.observations().add(Sign::Responded, attempt.started);
            }
            let first_token = wait.seconds as f32;
            state.heads.learn(self.head_kind(), self.thinks(), head.unwrap_or(first_token), first_token, self.prefill() as f32);
        };
        health.cell(attempt.endpoint).into_iter().for_each(|cell| cell.with(learn));
    }

    /// Learns how an attempt ended: health learns from it, the place in flight is given back, and the plan knows what may come next. Call it
    /// exactly once per attempt; a second call for the same attempt is ignored.
    pub fn ended(&mut self, snapshot: &Snapshot, health: &Health, attempt: &AttemptPlan, outcome: &AttemptOutcome, now: Timestamp) {
        let is_it = |running: &mut Running| running.number == attempt.number;
        let Some(mut running) = self.running.take_if(is_it).or_else(|| self.waiting.take_if(is_it)) else {
            return;
        };
        if outcome.end != AttemptEnd::Success || self.intent.probe.is_some() || !self.disputed.is_empty() {
            self.classify(&mut running, snapshot, health, attempt, outcome, now);
        }
        if self.observes(attempt) {
            self.observe(&mut running, snapshot, health, attempt, outcome, now);
        }
        let mut choices = self.decision.attempts.iter_mut().rev();
        if let Some(choice) = choices.find(|choice| choice.number == attempt.number && choice.chosen.is_some()) {
            choice.end = Some(outcome.end);
        }
        self.step(snapshot, health, attempt, outcome, now);
    }

    fn observes(&self, attempt: &AttemptPlan) -> bool {
        !self.intent.is_unobserved && self.intent.stand_in != Some(attempt.model)
    }

    /// The newer model has failed, and the client accepts [`Intent::stand_in`] itself.
    pub fn end_stand_in(&mut self, attempt: &AttemptPlan) {
        (self.intent.stand_in, self.over, self.skips_retry_budget) = (None, false, true);
        self.max_attempts = self.max_attempts.saturating_add(1);
        self.candidates.iter_mut().filter(|one| one.endpoint == attempt.endpoint).for_each(|one| one.state = CandidateState::Untried);
        self.reopen(attempt.endpoint, attempt.credential);
    }

    /// What the request needs.
    pub fn needs(&self) -> &crate::Needs {
        &self.intent.needs
    }

    /// See [`Intent::is_unobserved`].
    pub fn is_unobserved(&self) -> bool {
        self.intent.is_unobserved
    }

    #[inline]
    fn observe(
        &self,
        running: &mut Running,
        snapshot: &Snapshot,
        health: &Health,
        attempt: &AttemptPlan,
        outcome: &AttemptOutcome,
        now: Timestamp,
    ) {
        let (end, wait) = match outcome.end {
            AttemptEnd::Success => (outcome.end, Some(self.watch_success(running, health, attempt, outcome, now))),
            end => (self.watch_failure(running, snapshot, health, attempt, end, now), None),
        };
        let context = Context {
            wait,
            timings: if end == AttemptEnd::Success { self.timings(snapshot, attempt, outcome) } else { SmallVec::new() },
            is_of_client: self.intent.probe.is_none(),
            credential: attempt.credential_id(snapshot),
            client: self.intent.client,
            fingerprint: self.intent.fingerprint,
            scope: self.intent.needs.scope,
            started: attempt.started,
            first_token_known: running.first_token_known,
            jitter: self.jitter(attempt.number),
        };
        let observed = if end == outcome.end { outcome } else { &AttemptOutcome { end, ..*outcome } };
        health.observe(snapshot, attempt.endpoint, attempt.credential, observed, &context, now);
    }

    /// An endpoint is compared only with those that the same request could as well have gone to. So no client can make one look slower.
    fn timings(&self, snapshot: &Snapshot, attempt: &AttemptPlan, outcome: &AttemptOutcome) -> SmallVec<Timing, 2> {
        let needs = &self.intent.needs;
        if snapshot.endpoints_of(attempt.model).len() < 2 || needs.has_server_tools || needs.scope.tier != 0 || self.intent.probe.is_some()
        {
            return SmallVec::new();
        }
        let kind =
            self.candidates.iter().fold(mix(needs.effort as u64), |kind, one| kind.wrapping_add(snapshot.endpoint(one.endpoint).hash));
        let is_drawn = self.candidates.len() > 1 && !self.is_ordered();
        Timing::all_of(outcome, is_drawn.then_some(kind), self.intent.affinity.map_or(0, |conversation| conversation.key))
    }

    /// The record so far.
    pub fn decision(&self) -> &Decision {
        &self.decision
    }

    /// Whether the tool calls of the response can be used to compare its endpoint with others: only if enough other endpoints could have been
    /// chosen. If a client insists on one endpoint, bad tool definitions would count against that endpoint alone.
    pub fn is_comparable(&self) -> bool {
        self.is_comparable
    }

    /// Whether a finding against this endpoint would move the request to no other. Its response then says nothing about which of them is better.
    pub fn is_pinned_to(&self, snapshot: &Snapshot, endpoint: EndpointIndex) -> bool {
        let with_finding = || {
            let poor = vec![PoorQuality { endpoint, gives_up: 100, misses_cache: false }];
            Plan::new(snapshot, Intent { poor, ..self.intent.clone() })
        };
        self.is_ordered() || !(self.can_replace(endpoint) || with_finding().is_ok_and(|plan| plan.can_replace(endpoint)))
    }

    fn can_replace(&self, endpoint: EndpointIndex) -> bool {
        let Some(own) = self.candidates.iter().find(|one| one.endpoint == endpoint) else { return false };
        let is_peer = |other: &Candidate| other.model == own.model && Rank::can_replace(other.rank.value(false), own.rank.value(false));
        self.candidates.iter().any(|other| other.endpoint != endpoint && is_peer(other))
    }

    /// Whether an endpoint has room for the prompt by its estimate, and is no last resort. A doubtful case has a plan too, for the provider to decide.
    pub fn has_fitting_endpoint(&self, snapshot: &Snapshot) -> bool {
        let fits = |endpoint| snapshot.endpoint(endpoint).context_length >= self.intent.needs.prompt_tokens;
        self.candidates.iter().any(|one| fits(one.endpoint) && !self.intent.last_resort.contains(&one.endpoint))
    }

    /// Attempts made so far.
    pub fn attempts(&self) -> u8 {
        self.attempts
    }

    /// Why nothing more may be tried, before looking at any candidate.
    fn reason_to_stop(&self, now: Timestamp) -> Option<Reason> {
        if self.over {
            Some(Reason::Ended)
        } else if now >= self.intent.deadline {
            Some(Reason::Deadline)
        } else if self.attempts >= self.max_attempts {
            Some(Reason::Attempts)
        } else {
            None
        }
    }

    /// Whether the failure of a probe could still be retried.
    fn may_probe(&self, snapshot: &Snapshot, health: &Health, now: Timestamp) -> bool {
        self.attempts == 0
            && self.max_attempts > 1
            && self.fallbacks == Fallbacks::Allowed
            && self.candidates.len() > 1
            && health.budget(self.intent.models[0]).is_some_and(|budget| budget.balance(snapshot.settings(), now) >= 1.0)
    }

    fn forced_credential(&self) -> Option<CredentialIndex> {
        Some(self.intent.probe?.credential)
    }

    /// Takes a place at the chosen endpoint, an account, and the turn for a trial if needed; or returns the gate that has closed meanwhile.
    fn take(&self, at: usize, pick: Pick, snapshot: &Snapshot, health: &Health, now: Timestamp) -> Result<(Slot, Chosen), Gate> {
        let considered = &self.decision.considered[at];
        let endpoint = snapshot.endpoint(considered.endpoint);
        let cell = health.cell(considered.endpoint).ok_or(Gate::Full)?;
        let credential = match (self.forced_credential(), considered.gate) {
            (Some(credential), _) => credential,
            (None, Gate::Blocked { until, reason }) => {
                self.last_resort_account(considered.endpoint, (until, reason), snapshot, health, now)?
            }
            _ => self.take_account(cell, considered.endpoint, snapshot, health, now)?,
        };
        let slot = Slot::take(cell, endpoint.max_concurrency.unwrap_or(u32::MAX)).ok_or(Gate::Full)?;
        let probe = considered.gate == Gate::HalfOpen;
        if probe && !health.breakers(considered.endpoint).is_some_and(|breakers| breakers.begin_trial(self.intent.tenant, now)) {
            return Err(Gate::BreakerOpen { until: now });
        }
        Ok((slot, Chosen { endpoint: considered.endpoint, credential, pick, probe }))
    }

    /// Pays for the attempt at this considered candidate: the first one deposits into the model's retry budget, and retries take from it.
    fn pay(&mut self, at: usize, snapshot: &Snapshot, health: &Health, now: Timestamp) -> bool {
        let Some(budget) = health.budget(self.intent.models[0]).filter(|_| !self.skips_retry_budget && !self.intent.is_unobserved) else {
            return true;
        };
        if self.attempts == 0 {
            budget.deposit(now);
            return true;
        }
        let is_first_retry = !std::mem::replace(&mut self.has_retried, true);
        (is_first_retry && self.is_free_failover(&self.decision.considered[at], snapshot, health, now))
            || budget.withdraw(snapshot.settings(), now)
    }

    /// Whether a retry goes to another endpoint that shows no strain. That only moves load, so the retry budget has nothing to protect.
    fn is_free_failover(&self, target: &Considered, snapshot: &Snapshot, health: &Health, now: Timestamp) -> bool {
        let is_new = self.tried_credentials.iter().all(|(tried, _)| *tried != target.endpoint);
        let is_strained = health.cell(target.endpoint).is_none_or(|cell| cell.with(|state| state.is_strained(now)));
        is_new && !is_strained && can_absorb_failover(snapshot.settings(), target)
    }

    fn start(&mut self, selection: Selection<'_>, snapshot: &Snapshot, health: &Health, now: Timestamp) -> AttemptPlan {
        let Selection { slot, chosen, considered, ruling } = selection;
        self.attempts += 1;
        self.same_endpoint = None;
        let mut latest = self.decision.considered.iter().rev().take(self.candidates.len());
        let is_paused =
            |one: &Considered| matches!(one.gate, Gate::Blocked { .. } | Gate::BackingOff { .. }) && one.endpoint != chosen.endpoint;
        let has_alternative = (ruling.has_alternative || latest.any(is_paused))
            && self.attempts < self.max_attempts
            && (self.fallbacks == Fallbacks::Allowed || self.intent.models.len() > 1);
        let baseline = health.baseline(chosen.endpoint, WaitKind::of(&self.intent.needs));
        let model = snapshot.endpoint(chosen.endpoint).model();
        let timeout = if has_alternative { self.failover_timeout(considered, snapshot) } else { FailoverTimeout::None };
        let first_token_timeout =
            timeout.left(Duration::ZERO, Duration::ZERO).min(self.max_silence(snapshot, model)).min(self.intent.deadline.since(now));
        let watch = Watch::new(baseline, timeout, has_alternative, now);
        self.running = Some(Running { _slot: Some(slot), number: self.attempts, first_token_known: false, is_repeated: false, watch });
        AttemptPlan {
            number: self.attempts,
            model,
            endpoint: chosen.endpoint,
            credential: chosen.credential,
            first_token_timeout,
            check_after: self
                .overdue_after(baseline, snapshot.settings())
                .min(snapshot.settings().first_token_timeout_least)
                .min(Self::MIN_OVERDUE_PAUSE)
                .min(first_token_timeout),
            idle_timeout: snapshot.settings().idle_timeout,
            probe: chosen.probe,
            started: now,
        }
    }

    fn jitter(&self, number: u8) -> f64 {
        let mut rng = Rng::with_seed(mix(self.intent.seed ^ JITTER_SALT ^ u64::from(number)));
        rng.f64() * 2.0 - 1.0
    }

    fn exhausted(&mut self, reason: Reason, blocked_by: Option<BlockReason>) -> Next {
        self.decision.stopped = Some(reason);
        Next::Exhausted(Exhausted { reason, attempts: self.attempts, blocked_by })
    }
}

/// Makes the jitter of blocks and breakers independent of the draws for choices.
const JITTER_SALT: u64 = 0x6a69_7474_6572_2d31;

#[cfg(test)]
mod tests;
