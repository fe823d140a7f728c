//! Measured health: one cell per endpoint, one per credential, and one retry budget per model.
//!
//! Health is shared by all worker threads and outlives snapshots: [`Health::new`] takes over every cell whose endpoint or
//! credential still has the same name. Locks are per cell and short; nothing here grows with traffic.

mod account;
mod baseline;
mod breaker;
mod canary;
mod cell;
mod duration;
mod ewma;
mod failure_rate;
mod heads;
mod histogram;
mod history;
mod holds;
mod increment;
mod latest;
mod log8;
mod observations;
mod observed;
mod requests;
mod responses;
mod ring;
mod self_test;
mod sketch;
mod slot;
mod tail;
mod timed_out;
mod view;
mod window;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU32, Ordering};

pub(crate) use account::{AccountCell, RequestKind};
pub use baseline::RegionTimes;
pub(crate) use baseline::{Baseline, Wait, WaitKind};
pub use breaker::{
    BreakerReport, BreakerState, CONFIRMING_ERRORS, Failure, FailureKind, Opening, Phase, RegionBreakers, domain_id, quorum,
};
pub(crate) use breaker::{Cause, SharedBreaker, Threshold};
pub use canary::{CanaryInbox, CanaryWanted, DomainMember, ProbeResult, was_hang};
pub(crate) use cell::{Context, EndpointCell, State};
pub use duration::{Durations, EndpointIds, MeasuredBy, Pace, Paces, Part, Timing};
pub use failure_rate::{FailureRate, FailureRates, Tally};
pub(crate) use failure_rate::{NOTICED, faded, loss_of};
pub use histogram::{Histogram, HistogramError};
pub(crate) use holds::Breakers;
pub use increment::{FailureCause, Increment};
pub use log8::Log8;
pub use observations::{Note, NoteKind, Observation, Observations, ProbeRoute, Sign};
pub use observed::{ObservedState, OutageCause, RegionVerdict, StateReason, Status, UptimeWindow};
pub use self_test::{SelfTest, SelfVerdict, Sight};
pub use sketch::Percentiles;
pub(crate) use slot::Slot;
pub(crate) use tail::prompt_class;
pub use timed_out::TimedOut;
pub use view::{CredentialView, EndpointView};

use responses::ResponseCounts;

use crate::outcome::AttemptOutcome;
use crate::retry_budget::HedgeBudget;
use crate::retry_budget::RetryBudget;
use crate::{AttemptEnd, BlockReason, CredentialIndex, EndpointId, EndpointIndex, ModelIndex, Snapshot, Timestamp};

/// What one edge knows of the endpoints of one snapshot. Use it only with the snapshot it was made for.
#[derive(Debug)]
pub struct Health {
    endpoints: Box<[Arc<EndpointCell>]>,
    credentials: Box<[Arc<AccountCell>]>,
    budgets: Box<[Arc<RetryBudget>]>,
    /// Usable credentials with their stable ids, by provider.
    accounts: Box<[Accounts]>,
    /// Position of each endpoint's provider.
    provider_of: Box<[u32]>,
    domains: breaker::FailureDomains,
    names: Names,
    hedges: Arc<HedgeBudget>,
    timed_out: Arc<timed_out::TimedOutTable>,
    canaries: Arc<parking_lot::Mutex<CanaryInbox>>,
    /// The most serious [`News`] since the last [`Health::take_news`], as its number; 0 for none.
    news: Arc<AtomicU8>,
    /// Of the region, this one included; 0 while none is heard.
    edges: AtomicU32,
    settings: crate::Settings,
}

/// What happened at an endpoint that other processes should learn before the next report is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum News {
    /// An endpoint that worked before has failed.
    FailureBegan = 1,
    /// A breaker has opened, or a client has timed out.
    Urgent = 2,
}

/// One provider's credentials with their stable ids.
type Accounts = Box<[(CredentialIndex, u64)]>;

/// Positions by stable name, to find the cells again when the snapshot changes.
#[derive(Debug)]
struct Names {
    endpoints: HashMap<EndpointId, EndpointIndex>,
    credentials: HashMap<u64, u32>,
    models: HashMap<String, u32>,
}

impl Health {
    /// Health for a snapshot. Everything that `previous` knows by the same name is shared with it, including the requests in flight, so both stay
    /// correct while requests of the old snapshot finish. Only the blocks of credentials are copied.
    pub fn new(snapshot: &Snapshot, previous: Option<&Health>) -> Health {
        let settings = snapshot.settings();
        let count = snapshot.endpoints().len();
        let mut names = Names { endpoints: HashMap::with_capacity(count), credentials: HashMap::new(), models: HashMap::new() };
        let mut endpoints = Vec::with_capacity(count);
        for endpoint in snapshot.endpoints() {
            let known = previous.and_then(|health| health.cell(health.endpoint_known_as(endpoint.id())?).cloned());
            names.endpoints.insert(endpoint.id(), EndpointIndex(endpoints.len() as u32));
            endpoints.push(known.unwrap_or_default());
        }
        let mut credentials = Vec::with_capacity(snapshot.credential_count());
        for (_, credential) in snapshot.providers().iter().flat_map(|provider| provider.credentials()) {
            let known = previous.and_then(|health| health.credential_with_id(credential.id()));
            names.credentials.insert(credential.id(), credentials.len() as u32);
            // The configuration may have changed because somebody paid a bill or replaced a secret. Requests of the old one still send the old
            // secret, so they must not block the new one.
            credentials.push(known.map(|account| Arc::new(account.to_try_again())).unwrap_or_default());
        }
        let mut budgets = Vec::with_capacity(snapshot.models().len());
        for model in snapshot.models() {
            let known = previous.and_then(|health| health.budget_of(model.slug()));
            names.models.insert(model.slug().to_owned(), budgets.len() as u32);
            budgets.push(known.unwrap_or_default());
        }
        Health {
            endpoints: endpoints.into(),
            credentials: credentials.into(),
            budgets: budgets.into(),
            accounts: snapshot
                .providers()
                .iter()
                .map(|provider| {
                    let weighted = provider.credentials().filter(|(_, credential)| credential.weight() > 0);
                    weighted.map(|(index, credential)| (index, credential.id())).collect()
                })
                .collect(),
            provider_of: snapshot.endpoints().iter().map(|endpoint| endpoint.provider().0).collect(),
            domains: breaker::FailureDomains::new(snapshot, previous.map(|health| &health.domains)),
            names,
            hedges: previous.map_or_else(Arc::default, |health| Arc::clone(&health.hedges)),
            timed_out: previous.map_or_else(Arc::default, |health| Arc::clone(&health.timed_out)),
            canaries: previous.map_or_else(Arc::default, |health| Arc::clone(&health.canaries)),
            news: previous.map_or_else(Arc::default, |health| Arc::clone(&health.news)),
            edges: previous.map_or(0, |health| health.edges.load(Ordering::Relaxed)).into(),
            settings: settings.clone(),
        }
    }

    /// Learns whether the tool calls of a response were valid, long after the response has ended.
    pub fn observe_tools(&self, endpoint: EndpointIndex, valid: bool, now: Timestamp) {
        if let Some(cell) = self.endpoints.get(endpoint.get()) {
            cell.with(|state| state.measured.get_or_insert_default().history.tools(valid, &self.settings, now));
        }
    }

    /// What happened at an endpoint since the last call; `None` if nothing happened.
    pub fn take_increment(&self, endpoint: EndpointIndex) -> Option<Increment> {
        self.endpoints.get(endpoint.get())?.with(|state| state.measured.as_mut()?.pending.take())
    }

    /// Whether something happened that other processes should learn soon. Cheap enough to call after every failed attempt.
    pub fn has_news(&self) -> bool {
        self.news.load(Ordering::Relaxed) != 0
    }

    /// The most serious event since the last call.
    pub fn take_news(&self) -> Option<News> {
        match self.news.swap(0, Ordering::Relaxed) {
            0 => None,
            1 => Some(News::FailureBegan),
            _ => Some(News::Urgent),
        }
    }

    /// Why a credential was rejected; `None` as soon as a request has succeeded with it. Cheap enough to call for every attempt.
    pub fn block_reason(&self, credential: CredentialIndex) -> Option<BlockReason> {
        self.account(credential)?.block_reason().map(|(_, reason)| reason)
    }

    /// Requests of this edge at an endpoint now.
    pub fn in_flight(&self, endpoint: EndpointIndex) -> u32 {
        self.endpoints.get(endpoint.get()).map_or(0, |cell| cell.in_flight())
    }

    /// Samples and failures of the last 30 seconds; a soft failure counts half.
    pub fn window(&self, endpoint: EndpointIndex, now: Timestamp) -> (f64, f64) {
        self.endpoints.get(endpoint.get()).map_or((0.0, 0.0), |cell| {
            let counts = cell.counts(now);
            (counts.total(), counts.failed)
        })
    }

    /// Records whether the endpoint's host responded when it was probed. Only the region uses this: it is no attempt, and no breaker learns
    /// of it.
    pub fn host_probed(&self, endpoint: EndpointIndex, is_reachable: bool) {
        if let Some(cell) = self.endpoints.get(endpoint.get()) {
            cell.with(|state| state.measured.get_or_insert_default().pending.host(is_reachable));
        }
    }

    pub(crate) fn cell(&self, endpoint: EndpointIndex) -> Option<&Arc<EndpointCell>> {
        self.endpoints.get(endpoint.get())
    }

    pub(crate) fn account(&self, credential: CredentialIndex) -> Option<&AccountCell> {
        self.credentials.get(credential.get()).map(Arc::as_ref)
    }

    /// The accounts an endpoint can be called with.
    fn accounts_of(&self, endpoint: EndpointIndex) -> &[(CredentialIndex, u64)] {
        let provider = self.provider_of.get(endpoint.get());
        provider.and_then(|at| self.accounts.get(*at as usize)).map_or(&[], |accounts| accounts)
    }

    pub(crate) fn budget(&self, model: ModelIndex) -> Option<&RetryBudget> {
        self.budgets.get(model.get()).map(Arc::as_ref)
    }

    pub(crate) fn hedges(&self) -> &HedgeBudget {
        &self.hedges
    }

    /// Learns from a finished attempt.
    pub(crate) fn observe(
        &self,
        snapshot: &Snapshot,
        endpoint: EndpointIndex,
        credential: CredentialIndex,
        outcome: &AttemptOutcome,
        context: &Context,
        now: Timestamp,
    ) {
        let settings = snapshot.settings();
        let Some(cell) = self.cell(endpoint) else {
            return;
        };
        if let Some(account) = self.account(credential) {
            let kind = (context.client, context.scope, endpoint);
            match outcome.end.blocks_account() {
                Some(reason @ BlockReason::CreditExhausted) => account.rejected(reason, kind, settings.credit_block, now),
                Some(reason) => account.rejected(reason, kind, settings.unauthorized_block, now),
                None if outcome.end == AttemptEnd::Success => account.accepted(context.started),
                None => {}
            }
        }
        cell.with(|state| {
            context.wait.into_iter().for_each(|wait| state.learn_wait(wait));
            if outcome.end == AttemptEnd::Success && context.is_of_client {
                let observations = state.observations();
                observations.add(Sign::Served, context.started);
                observations.add(Sign::Finished, now);
                state.failed_requests().served(context.fingerprint);
                let price = &snapshot.endpoint(endpoint).price;
                state.measured.get_or_insert_default().spend += price.expected(outcome.prompt_tokens, outcome.output_tokens.unwrap_or(0));
            }
            state.learn(outcome, context, settings, now);
        });
    }

    /// Position of the endpoint with this id.
    pub fn endpoint_known_as(&self, id: EndpointId) -> Option<EndpointIndex> {
        self.names.endpoints.get(&id).copied()
    }

    fn credential_with_id(&self, id: u64) -> Option<Arc<AccountCell>> {
        self.credentials.get(*self.names.credentials.get(&id)? as usize).cloned()
    }

    fn budget_of(&self, slug: &str) -> Option<Arc<RetryBudget>> {
        self.budgets.get(*self.names.models.get(slug)? as usize).cloned()
    }
}

/// The median; of an even number of values, the lower of the two in the middle.
pub(crate) fn median(values: &mut [f64]) -> Option<f64> {
    if values.is_empty() {
        return None;
    }
    let middle = (values.len() - 1) / 2;
    let (_, median, _) = values.select_nth_unstable_by(middle, f64::total_cmp);
    Some(*median)
}

#[cfg(test)]
mod tests;
