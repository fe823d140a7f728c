//! Chooses the account of an attempt. A blocked or paused one is used only if the request has nothing else.

use fastrand::Rng;
use smallvec::SmallVec;

use super::{AttemptPlan, Plan};
use crate::gate::Gate;
use crate::health::{EndpointCell, Health, RequestKind, State};
use crate::id::mix;
use crate::record::Chosen;
use crate::{AttemptEnd, BlockReason, CredentialIndex, EndpointIndex, Settings, Snapshot, Timestamp};

/// An account of a candidate's provider that may be used now.
#[derive(Clone, Copy, Debug)]
pub(super) struct Usable {
    pub(super) credential: CredentialIndex,
    pub(super) id: u64,
    weight: u32,
    /// Share of its rate limit that is left.
    pub(super) remaining: f32,
}

impl Usable {
    /// Its configured weight, lowered when its rate limit is nearly used up.
    pub(super) fn weight(&self, settings: &Settings) -> f64 {
        f64::from(self.weight) * (f64::from(self.remaining) / settings.headroom_rate_share).clamp(LEAST_SHARE, 1.0)
    }
}

impl Plan {
    /// Visits the accounts this plan may use at an endpoint, or says why there is none.
    pub(super) fn accounts(
        &self,
        state: &State,
        index: EndpointIndex,
        snapshot: &Snapshot,
        health: &Health,
        now: Timestamp,
        mut visit: impl FnMut(Usable),
    ) -> Result<(), Gate> {
        let endpoint = snapshot.endpoint(index);
        let mut has_usable = false;
        let mut otherwise = Gate::CredentialsTried;
        let mut back: Option<(Timestamp, BlockReason)> = None;
        for (credential, account) in snapshot.provider(endpoint.provider()).credentials() {
            if account.weight() == 0 || self.tried_credentials.contains(&(index, credential)) {
                continue;
            }
            if self.held_back.contains(&(index, credential)) {
                otherwise = Gate::Full;
                continue;
            }
            let allowance = state.allowance(account.id(), self.intent.needs.scope);
            let block = health
                .account(credential)
                .and_then(|cell| cell.blocked(now))
                .max(allowance.and_then(|own| own.blocked_until(now)).map(|until| (until, BlockReason::RateLimited)));
            match block {
                Some((until, reason)) => {
                    if back.is_none_or(|(soonest, _)| until < soonest) {
                        back = Some((until, reason));
                    }
                }
                None => {
                    let remaining = allowance.map_or(1.0, |own| own.remaining(now));
                    visit(Usable { credential, id: account.id(), weight: account.weight(), remaining });
                    has_usable = true;
                }
            }
        }
        if has_usable {
            return Ok(());
        }
        Err(back.map_or(otherwise, |(until, reason)| Gate::Blocked { until, reason }))
    }

    /// One of those accounts, or the gate that has closed meanwhile.
    pub(super) fn take_account(
        &self,
        cell: &EndpointCell,
        endpoint: EndpointIndex,
        snapshot: &Snapshot,
        health: &Health,
        now: Timestamp,
    ) -> Result<CredentialIndex, Gate> {
        loop {
            let mut accounts = SmallVec::<Usable, 4>::new();
            cell.with(|state| self.accounts(state, endpoint, snapshot, health, now, |one| accounts.push(one)))?;
            let credential = self.choose_account(&accounts, snapshot.settings());
            // If another request has just taken its trial, the account is blocked in the next turn.
            if health.account(credential).is_none_or(|account| account.admit(now)) {
                return Ok(credential);
            }
        }
    }

    /// Of an endpoint whose accounts are all paused or blocked, the one that is likeliest to work. A request that was throttled there gets none.
    #[cold]
    pub(super) fn last_resort_account(
        &self,
        endpoint: EndpointIndex,
        (until, reason): (Timestamp, BlockReason),
        snapshot: &Snapshot,
        health: &Health,
        now: Timestamp,
    ) -> Result<CredentialIndex, Gate> {
        let is_spent = |chosen: Chosen| chosen.endpoint == endpoint && self.tried_credentials.contains(&(endpoint, chosen.credential));
        let mut here = self.decision.attempts.iter().filter(|choice| choice.chosen.is_some_and(is_spent));
        if self.intent.probe.is_some() || here.any(|choice| choice.end == Some(AttemptEnd::RateLimited)) {
            return Err(Gate::Denied { until, reason });
        }
        let scope = self.intent.needs.scope;
        let pause = |id| health.cell(endpoint)?.with(|state| state.allowance(id, scope)?.blocked_until(now));
        let is_left = |credential| !self.tried_credentials.iter().chain(&self.held_back).any(|used| *used == (endpoint, credential));
        let accounts = snapshot.provider(snapshot.endpoint(endpoint).provider()).credentials();
        let left = accounts.filter(|(credential, account)| account.weight() > 0 && is_left(*credential));
        let best =
            left.min_by_key(|(credential, account)| (health.account(*credential).and_then(|one| one.blocked(now)), pause(account.id())));
        let (credential, _) = best.ok_or(Gate::CredentialsTried)?;
        let kind: RequestKind = (self.intent.client, scope, endpoint);
        let admitted = health.account(credential).map_or(Ok(()), |account| account.admit_as_last_resort(kind, now));
        admitted.map(|()| credential).map_err(|until| Gate::Denied { until, reason })
    }

    /// The end of a pause after a 429 that this attempt would disregard, and that of the provider's own `Retry-After`.
    pub fn paused_until(&self, snapshot: &Snapshot, health: &Health, attempt: &AttemptPlan) -> Option<(Timestamp, Option<Timestamp>)> {
        let ends = |state: &mut State| {
            state.allowance(attempt.credential_id(snapshot), self.intent.needs.scope).map(|one| (one.blocked_until, one.retry_at))
        };
        let (paused, named) = health.cell(attempt.endpoint)?.with(ends)?;
        (paused.max(named) > attempt.started).then(|| (paused.max(named), (named > attempt.started).then_some(named)))
    }

    /// Chooses one of the accounts by weight. A conversation keeps its account, because prompt caches belong to accounts.
    fn choose_account(&self, accounts: &[Usable], settings: &Settings) -> CredentialIndex {
        let conversation = self.intent.affinity.map(|affinity| affinity.key);
        let mut rng = Rng::with_seed(mix(self.intent.seed ^ ACCOUNT_SALT ^ u64::from(self.attempts)));
        // Weighted rendezvous hashing: the account with the smallest -ln(u)/weight wins, where u is a hash of conversation and account, or a
        // random draw if there is no conversation.
        let score = |account: &Usable, rng: &mut Rng| {
            let word = conversation.map_or_else(|| rng.u64(..), |key| mix(key ^ account.id));
            let uniform = ((word >> 11) as f64 + 0.5) / (1_u64 << 53) as f64;
            -uniform.ln() / account.weight(settings)
        };
        let mut best = accounts[0].credential;
        if accounts.len() > 1 {
            let mut lowest = f64::INFINITY;
            for account in accounts {
                let score = score(account, &mut rng);
                if score < lowest {
                    lowest = score;
                    best = account.credential;
                }
            }
        }
        best
    }
}

impl AttemptPlan {
    /// The stable id of its credential, which is the same on every edge.
    pub fn credential_id(&self, snapshot: &Snapshot) -> u64 {
        let provider = snapshot.provider(snapshot.endpoint(self.endpoint).provider());
        let mut credentials = provider.credentials();
        credentials.find(|(index, _)| *index == self.credential).map_or(0, |(_, credential)| credential.id())
    }
}

/// Makes the draws for accounts independent of those for endpoints.
const ACCOUNT_SALT: u64 = 0x6163_636f_756e_7431;
/// Share of its weight that an account keeps when its rate limit is nearly used up.
const LEAST_SHARE: f64 = 0.01;
