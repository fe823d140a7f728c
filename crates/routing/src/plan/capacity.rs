//! Lets the edge take back an attempt for which a vendor's limit has no room, and go on once it has.

use super::candidate::CandidateState;
use super::{AttemptPlan, Plan};
use crate::health::Health;
use crate::{CredentialIndex, EndpointIndex, Snapshot, Timestamp};

impl Plan {
    /// Takes back the attempt that [`Plan::next`] has just returned. It was not made, and leaves no trace.
    pub fn take_back(&mut self) {
        if self.running.take().is_some() {
            self.attempts -= 1;
            self.forget_choice();
        }
    }

    /// The same, and its account counts as full at that endpoint until [`Plan::reopen`].
    pub fn hold_back(&mut self, attempt: &AttemptPlan) {
        self.take_back();
        self.held_back.push((attempt.endpoint, attempt.credential));
        self.same_endpoint = Some(attempt.endpoint);
    }

    /// Allows an attempt with an account that was held back or rate limited, also if the plan is exhausted.
    pub fn reopen(&mut self, endpoint: EndpointIndex, credential: CredentialIndex) {
        if self.decision.attempts.last().is_some_and(|choice| choice.chosen.is_none()) {
            self.forget_choice();
        }
        self.held_back.retain(|account| *account != (endpoint, credential));
        self.tried_credentials.retain(|account| *account != (endpoint, credential));
        self.max_attempts = self.max_attempts.max(self.attempts.saturating_add(1));
        self.decision.stopped = None;
        self.same_endpoint = None;
        self.skips_retry_budget = true;
    }

    /// The account whose rate limit ends first, of those that this request could use.
    pub fn first_unblocked(
        &self,
        snapshot: &Snapshot,
        health: &Health,
        now: Timestamp,
    ) -> Option<(Timestamp, EndpointIndex, CredentialIndex)> {
        let open = self.candidates.iter().filter(|candidate| !self.over && candidate.state == CandidateState::Untried);
        let blocks = open.flat_map(|candidate| {
            let endpoint = candidate.endpoint;
            snapshot.provider(snapshot.endpoint(endpoint).provider()).credentials().filter_map(move |(credential, account)| {
                Some((
                    health.cell(endpoint)?.with(|state| state.allowance(account.id(), self.intent.needs.scope)?.blocked_until(now))?,
                    endpoint,
                    credential,
                ))
            })
        });
        blocks.min_by_key(|(until, ..)| *until)
    }

    /// The next choice takes its place, and the retry budget has been paid for it.
    fn forget_choice(&mut self) {
        if let Some(choice) = self.decision.attempts.pop() {
            self.decision.considered.truncate(choice.first.into());
        }
        self.skips_retry_budget = true;
    }
}
