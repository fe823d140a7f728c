//! Applies the outcome of one attempt to the rest of the plan.

use std::time::Duration;

use super::alive::shows_life;
use super::candidate::{CandidateState, is_unpartitioned};
use super::{AttemptPlan, Fallbacks, Plan};
use crate::gate::Gate;
use crate::outcome::NextStep;
use crate::record::Considered;
use crate::{AttemptEnd, AttemptOutcome, BreakerState, EndpointIndex, Health, Placement, Snapshot, Timestamp};

impl Plan {
    /// Moves on after an attempt.
    pub(super) fn step(&mut self, snapshot: &Snapshot, health: &Health, attempt: &AttemptPlan, outcome: &AttemptOutcome, now: Timestamp) {
        let end = outcome.end;
        let Some(at) = self.candidates.iter().position(|one| one.endpoint == attempt.endpoint) else {
            return;
        };
        let model = self.candidates[at].model;
        self.skips_retry_budget = !end.is_providers_failure();
        if shows_life(end) && self.is_running_anywhere() {
            self.races.note_turned_away(now);
        }
        let is_glitch = was_turned_away(outcome) && fails_rarely(health, attempt.endpoint, now);
        match end.next_step() {
            NextStep::Stop => self.over = true,
            // It has only one account to try, and its sender decides when to try again.
            _ if self.intent.probe.is_some() => self.over = true,
            // The connection has been retired, and another one may lead to a sound backend.
            NextStep::Elsewhere if is_glitch && self.is_last_resort(attempt.endpoint) => {}
            NextStep::Elsewhere if is_glitch && self.pays_to_keep_cache(snapshot, health, attempt, now) => {
                self.same_endpoint = Some(attempt.endpoint);
                self.max_attempts = self.max_attempts.saturating_add(1);
                self.skips_retry_budget = true;
            }
            // The other attempt of a race is still there.
            NextStep::Elsewhere if self.is_running_at(attempt.endpoint) => {}
            NextStep::Elsewhere => {
                self.candidates[at].state = CandidateState::Tried;
                self.used_providers.push(snapshot.endpoint(attempt.endpoint).provider());
            }
            NextStep::OtherCredential => {
                if self.skips_retry_budget {
                    // A rejected account does not use up an attempt, because another account of the provider may still work. Each account is tried
                    // only once, so this ends.
                    self.max_attempts = self.max_attempts.saturating_add(1);
                }
                self.tried_credentials.push((attempt.endpoint, attempt.credential));
                self.used_providers.push(snapshot.endpoint(attempt.endpoint).provider());
                // The last attempt has a better chance at another endpoint, if there is one.
                let is_last = self.attempts + 1 >= self.max_attempts && self.candidates.len() > 1;
                // If the provider does not serve this region, its other accounts do not help either.
                if !is_last && end != AttemptEnd::WrongRegion {
                    self.same_endpoint = Some(attempt.endpoint);
                }
            }
            NextStep::OtherProvider => {
                self.leave_provider(snapshot, attempt.endpoint, model);
                self.max_attempts = self.max_attempts.saturating_add(1);
            }
            NextStep::SecondOpinion => {
                self.leave_provider(snapshot, attempt.endpoint, model);
                self.used_providers.push(snapshot.endpoint(attempt.endpoint).provider());
                if self.rejected_model.replace(model) == Some(model) {
                    // Two hosts may lack the same feature, so the model's author is still asked.
                    let hosts =
                        self.candidates.iter_mut().filter(|one| one.model == model && !snapshot.endpoint(one.endpoint).is_of_author);
                    hosts.for_each(|host| host.state = CandidateState::ModelClosed);
                } else {
                    self.max_attempts = self.max_attempts.saturating_add(1);
                }
            }
        }
        if self.fallbacks == Fallbacks::None {
            self.disallow_others(attempt.endpoint, model);
        }
        self.leave_attempts_for_later_models(model);
        if end.next_step() == NextStep::SecondOpinion {
            self.over = self.candidates.iter().all(|one| one.state != CandidateState::Untried);
        }
    }

    /// Gives up the model of `attempt`, if another one is left to try.
    pub fn leave_model(&mut self, attempt: &AttemptPlan) -> bool {
        let Some(model) = self.candidates.iter().find(|one| one.endpoint == attempt.endpoint).map(|one| one.model) else { return false };
        let has_other = self.candidates.iter().any(|one| one.model != model && one.state == CandidateState::Untried);
        if has_other {
            self.close_model(model);
        }
        has_other
    }

    /// Gives an exhausted plan one more attempt where one has failed in passing, as an SDK's retry would. Returns the pause before it.
    pub fn start_over(&mut self, retry_after: Option<Duration>, now: Timestamp) -> Option<Duration> {
        let backoff = FIRST_BACKOFF * (1 << self.restarts);
        let pause = retry_after.filter(|asked| *asked <= LONGEST_BACKOFF).unwrap_or(backoff);
        let passing = self.decision.attempts.iter().filter(|choice| choice.end.is_some_and(AttemptEnd::is_transient));
        let failed: Vec<_> = passing.filter_map(|choice| choice.chosen).collect();
        if self.over || self.max_attempts <= 1 || failed.is_empty() || self.restarts >= SDK_RETRIES || now + pause >= self.intent.deadline {
            return None;
        }
        self.restarts += 1;
        for chosen in failed {
            self.candidates.iter_mut().filter(|one| one.endpoint == chosen.endpoint).for_each(|one| one.state = CandidateState::Untried);
            self.reopen(chosen.endpoint, chosen.credential);
        }
        Some(pause)
    }

    /// Takes a retry from the budget if this was the first attempt of a conversation whose prompt is cached there. Some is left for a failover.
    fn pays_to_keep_cache(&self, snapshot: &Snapshot, health: &Health, attempt: &AttemptPlan, now: Timestamp) -> bool {
        // An edge with peers may not have served the last turn.
        let is_home = self.intent.affinity.is_some_and(|one| {
            one.endpoint == Some(attempt.endpoint) || (one.placement == Placement::Hash && self.decision.has_cache_to_lose)
        });
        let may_retry = self.attempts == 1 && self.max_attempts > 1 && self.intent.preferences.fallbacks_allowed();
        let budget = health.budget(self.intent.models[0]).filter(|_| may_retry && is_home && self.has_cache());
        budget.is_some_and(|budget| {
            budget.balance(snapshot.settings(), now) >= f64::from(self.max_attempts) && budget.withdraw(snapshot.settings(), now)
        })
    }

    fn is_running_anywhere(&self) -> bool {
        self.running.is_some() || self.waiting.is_some()
    }

    pub(super) fn is_running_at(&self, endpoint: EndpointIndex) -> bool {
        let mut running = self.decision.attempts.iter().filter(|choice| choice.end.is_none());
        running.any(|choice| choice.chosen.is_some_and(|chosen| chosen.endpoint == endpoint))
    }

    /// Whether fallbacks are allowed, but every other candidate was blocked or down at the last choice.
    fn is_last_resort(&self, endpoint: EndpointIndex) -> bool {
        let mut considered = self.decision.considered.iter().rev().take(self.candidates.len());
        let is_alone = |one: &Considered| match one.endpoint == endpoint {
            true => self.candidates.len() == 1 || one.gate == Gate::Open,
            false => one.gate.is_ejected() || matches!(one.gate, Gate::Blocked { .. }),
        };
        self.intent.preferences.fallbacks_allowed() && considered.all(is_alone)
    }

    /// The provider's rejection holds for all its endpoints of the model.
    fn leave_provider(&mut self, snapshot: &Snapshot, endpoint: EndpointIndex, model: u8) {
        let provider = snapshot.endpoint(endpoint).provider();
        let theirs = |one: EndpointIndex| snapshot.endpoint(one).provider() == provider;
        for candidate in self.candidates.iter_mut().filter(|one| one.model == model && theirs(one.endpoint)) {
            candidate.state = CandidateState::Tried;
        }
    }

    fn close_model(&mut self, model: u8) {
        for candidate in self.candidates.iter_mut().filter(|one| one.model == model) {
            candidate.state = CandidateState::ModelClosed;
        }
    }

    /// Without fallbacks, no endpoint but the first choice is allowed: none of the same model, or none at all if all models were sorted together.
    fn disallow_others(&mut self, chosen: EndpointIndex, model: u8) {
        let together = is_unpartitioned(&self.intent);
        for candidate in &mut self.candidates {
            if candidate.endpoint == chosen {
                if candidate.state == CandidateState::Tried {
                    candidate.state = CandidateState::NotAllowed;
                }
            } else if (together || candidate.model == model) && candidate.state == CandidateState::Untried {
                candidate.state = CandidateState::NotAllowed;
            }
        }
    }

    /// Every model of the client's list gets its chance: the last attempts belong to the models not tried yet.
    fn leave_attempts_for_later_models(&mut self, model: u8) {
        if self.intent.models.len() < 2 || is_unpartitioned(&self.intent) {
            return;
        }
        let later = (model + 1..=u8::MAX)
            .take(self.intent.models.len())
            .filter(|later| {
                let mut candidates = self.candidates.iter();
                candidates.any(|one| one.model == *later && one.state == CandidateState::Untried)
            })
            .count();
        if later > 0 && usize::from(self.max_attempts.saturating_sub(self.attempts)) <= later {
            self.close_model(model);
            self.same_endpoint = None;
        }
    }
}

/// Whether a backend has failed before it worked on the request, and has not asked for a wait. After a later error, the provider may bill the
/// attempt.
fn was_turned_away(outcome: &AttemptOutcome) -> bool {
    // A 503 counts as overloaded, and a reset as a server error.
    matches!(outcome.end, AttemptEnd::Server(_) | AttemptEnd::Overloaded)
        && outcome.elapsed < QUICK_FAILURE
        && outcome.retry_after.is_none()
        && !outcome.has_worked
}

/// In an outage or at a vendor's limit, a second attempt would only add to the load.
fn fails_rarely(health: &Health, endpoint: EndpointIndex, now: Timestamp) -> bool {
    let (samples, failures) = health.window(endpoint, now);
    failures <= 3.0 + 0.1 * samples && health.breaker(endpoint, now) == BreakerState::Closed
}

const QUICK_FAILURE: Duration = Duration::from_secs(2);
/// As in the official SDKs, and so are the next two.
pub(super) const SDK_RETRIES: u8 = 2;
pub(super) const FIRST_BACKOFF: Duration = Duration::from_millis(500);
const LONGEST_BACKOFF: Duration = Duration::from_secs(60);
