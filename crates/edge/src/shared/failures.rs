//! Records requests that end with an error, and says what clients have got lately.

use std::sync::Arc;
use std::time::Duration;

use tidegate_admin::read::{
    FailingRequests, FailureCause, FailureKind, FailureList, FailureQuery, ModelOutcomes, ProcessProblem, ProviderState, RedisUse, Unusable,
};
use tidegate_ledger::Facets;
use tidegate_routing::{BlockReason, EndpointIndex, ObservedState, StateReason, Timestamp};
use tidegate_runtime::Shutdown;
use tidegate_wire::ErrorType;

use super::Shared;
use crate::active_config::auth::{AuthFailure, Principal};
use crate::active_config::state::RoutingState;
use crate::context::{Arrived, Retention};
use crate::error::{EdgeError, Fault};
use crate::metrics::{RequestCounts, first_token_bounds_ms};
use crate::records::errors;
use crate::records::failures::{Client, MINUTE_MS, Unserved};
use crate::records::rejection::Rejection;

/// A request that ends with an error.
pub(crate) struct Failed<'a> {
    pub(crate) id: &'a Arc<str>,
    pub(crate) principal: Option<&'a Principal>,
    /// As the client may have written it.
    pub(crate) model: &'a str,
    pub(crate) retention: Retention,
    /// Its client allowed so little time that a timeout says nothing of the provider.
    pub(crate) is_impatient: bool,
}

impl Shared {
    /// Records a request that was rejected. `principal` and `model` are absent if that happened before they were known.
    #[cold]
    pub(crate) fn rejected(&self, arrived: &Arrived, principal: Option<&Principal>, model: Option<&str>, error: &EdgeError) {
        self.rejected_for(None, arrived, principal, model, error);
    }

    /// The same for a request whose end `user` may be known.
    #[cold]
    pub(crate) fn rejected_for(
        &self,
        user: Option<&str>,
        arrived: &Arrived,
        principal: Option<&Principal>,
        model: Option<&str>,
        error: &EdgeError,
    ) {
        let fault = match error {
            // The client's message has its address, which a record has only if the operator wants that.
            EdgeError::Auth(failure @ AuthFailure::Address(_)) => Fault::of(ErrorType::PermissionDenied, failure.message()),
            _ => error.plain_fault(false),
        };
        let cause = self.cause_of(error, &fault);
        Rejection { arrived, principal, model, user, error, fault: &fault, cause }.record(
            &self.spend.ledger,
            &self.records.remarks,
            self.clock.unix_millis(),
        );
        super::spans::export_rejection(self, arrived, principal, model, &fault);
        if super::security::is_denial(error, &fault, principal) {
            super::security::denied(arrived.client, principal, model, &arrived.id, &fault);
        }
        if matches!(error, EdgeError::Auth(AuthFailure::Unknown)) {
            self.problems.unknown_key.holds(self.clock.unix_seconds());
        }
        let Some(cause) = cause else { return self.count_limited(principal, error) };
        // The request's own policy may not be known yet.
        let request =
            Failed { id: &arrived.id, principal, model: model.unwrap_or_default(), retention: Retention::Nowhere, is_impatient: false };
        self.count_unserved(&request, error, &fault, cause);
        if fault.status >= 500 || cause == FailureCause::NoEndpoint {
            let mut facets =
                Facets { model: self.known_model(request.model, error).into(), region: Arc::clone(&self.region), ..Facets::default() };
            if let Some((principal, account)) = principal.map(|principal| (principal, principal.account())) {
                facets.key = Arc::clone(principal.counted_as());
                facets.organisation = account.organisation.clone().unwrap_or_default();
                facets.workspace = account.workspace.clone().unwrap_or_default();
            }
            self.records.failures.add_unavailable(facets);
        }
    }

    /// Keeps the error that ends a request, and counts it unless its client has caused it. `fault` is that error as the client gets it.
    #[cold]
    pub(crate) fn count_failure(&self, request: &Failed<'_>, error: &EdgeError, fault: &Fault) {
        let cause = self.cause_of(error, fault).filter(|cause| *cause != FailureCause::Timeout || !request.is_impatient);
        self.records.errors.keep(request.id, errors::messages(fault.message(), error.provider_message(), request.retention));
        let message = errors::storable(error, fault);
        self.records.remarks.edit(request.id, |remarks| {
            remarks.failure_cause = cause.map_or("", |cause| FailureCause::LABELS[cause as usize]);
            remarks.error_message = message;
        });
        match cause {
            Some(cause) => self.count_unserved(request, error, fault, cause),
            None => self.count_limited(request.principal, error),
        }
    }

    fn count_limited(&self, principal: Option<&Principal>, error: &EdgeError) {
        if let (Some(principal), EdgeError::Quota(_)) = (principal, error) {
            self.records.failures.add_limited(Client::of(principal), self.clock.unix_millis());
        }
    }

    fn count_unserved(&self, request: &Failed<'_>, error: &EdgeError, fault: &Fault, cause: FailureCause) {
        let now_ms = self.clock.unix_millis();
        let kind = FailureKind {
            cause,
            region: self.region.to_string(),
            model: self.known_model(request.model, error),
            provider: fault.provider_name.clone().unwrap_or_default(),
            status: fault.status,
            error_type: fault.label().to_owned(),
        };
        if fault.status >= 500 || !error.is_own_limit(cause) {
            self.metrics.slo_failure(cause);
        }
        if !kind.model.is_empty() && !error.is_own_limit(cause) {
            self.records.failures.add_to_model(kind.model.as_str().into(), Unserved::Failed, now_ms);
        }
        self.records.failures.add(kind, request.principal.map(Client::of).unwrap_or_default(), request.id, now_ms);
    }

    fn cause_of(&self, error: &EdgeError, fault: &Fault) -> Option<FailureCause> {
        if self.link.missed.is_ours(error) {
            return Some(FailureCause::NoEndpoint);
        }
        error.cause(fault).map(|cause| self.or_unreachable(cause, fault.provider_name.as_deref().unwrap_or_default(), 1))
    }

    /// What a provider with this display name seems to have caused is `Unreachable`, if a fault of the region has hit it within so many seconds.
    fn or_unreachable(&self, cause: FailureCause, name: &str, seconds: u64) -> FailureCause {
        let may_be_network = matches!(cause, FailureCause::ProviderError | FailureCause::Timeout | FailureCause::CutOff);
        let Some(fault) = may_be_network.then(|| self.uptime().fault_within(seconds)).flatten() else { return cause };
        let state = self.state.load();
        let mut hit = state.snapshot.providers().iter().filter(|provider| fault.providers.iter().any(|slug| slug == provider.slug()));
        if hit.any(|provider| name.is_empty() || provider.name() == name) { FailureCause::Unreachable } else { cause }
    }

    /// Empty unless it is configured, because a client may have chosen any text. A server that has not listed its models has `PROVIDER/*`.
    fn known_model(&self, asked: &str, error: &EdgeError) -> String {
        let model = match error {
            EdgeError::NoRoute { models, .. } => models.first().map_or(asked, String::as_str),
            _ => asked,
        };
        let state = self.state.load();
        match state.resolve(model) {
            Some((index, _)) => state.model(index).slug.to_string(),
            None => state.silent_server_of(model).map(|server| format!("{}/*", server.info.slug)).unwrap_or_default(),
        }
    }

    /// What `GET /admin/v1/failures` returns.
    pub(crate) fn recent_failures(&self, query: &FailureQuery) -> FailureList {
        let state = self.state.load();
        let counts = self.metrics.request_counts();
        let is_whole = *query == FailureQuery::default();
        let mut list = self.records.failures.list(query, &counts, self.clock.unix_millis());
        // The first requests fail before the cause is known.
        list.failures
            .iter_mut()
            .for_each(|one| one.kind.cause = self.or_unreachable(one.kind.cause, &one.kind.provider, FailureList::OVER_AFTER_MS / 1_000));
        let attempts = || self.records.traffic.recent(&self.metrics.attempts(), self.clock.micros() / 1_000);
        let redis = RedisUse { edges: self.config.quota.is_shared().into(), failing: (!self.spend.quotas.gate().is_store_up()).into() };
        FailureList {
            models: if is_whole { self.model_outcomes(&state, &counts) } else { Vec::new() },
            waiting: self.records.waits.list(query, &self.region, Timestamp(self.clock.micros())),
            process_problems: if is_whole { self.process_problems() } else { Vec::new() },
            edges_by_region: [(self.region.to_string(), 1)].into(),
            first_token_bounds_ms: first_token_bounds_ms(),
            unusable: self.unusable(&state),
            detours: if is_whole { self.records.detours.list(&self.region) } else { Vec::new() },
            edges_without_quota_store: redis.failing,
            attempts: is_whole.then(|| (self.region.to_string(), attempts())).into_iter().collect(),
            redis_by_region: [(self.region.to_string(), redis)].into(),
            quota_store_refusal: self.spend.quotas.gate().store_refusal().map(|refusal| refusal.to_string()),
            ..list
        }
    }

    /// The requests of `list` that fail now.
    pub(crate) fn failing(&self, list: &FailureList) -> Vec<FailingRequests> {
        let state = self.state.load();
        let providers_of = |model: &str| {
            let serving = state.targets().iter().filter(|target| *target.model == *model).map(|target| &*target.provider);
            serving.chain(state.silent_server_of(model)).map(|provider| provider.name.to_string()).collect()
        };
        list.failing(self.clock.unix_millis(), &providers_of)
    }

    /// What became of the recent requests for each model.
    pub(crate) fn model_outcomes(&self, state: &RoutingState, counts: &RequestCounts) -> Vec<ModelOutcomes> {
        let now = Timestamp(self.clock.micros());
        let mut all = self.records.failures.by_model(counts, self.clock.unix_millis());
        for (target, index) in state.targets().iter().zip((0..).map(EndpointIndex::new)) {
            let status = self.uptime().status(state.endpoint(index).id());
            let seems_hung = || state.health.silent_since(index, now).is_some_and(|since| now.since(since) >= HUNG_AFTER);
            if status.reason == Some(StateReason::NotResponding) || (status.state == ObservedState::Unknown && seems_hung()) {
                let outcomes = all.entry(target.model.to_string()).or_default();
                if outcomes.silent_providers.insert(target.provider.name.to_string()) {
                    outcomes.waiting += self.records.waits.count(&target.model, &target.provider.name);
                }
            }
        }
        all.into_iter().map(|(model, outcomes)| ModelOutcomes { region: self.region.to_string(), model, ..outcomes }).collect()
    }

    fn process_problems(&self) -> Vec<ProcessProblem> {
        let file = self.file.load();
        let rejected =
            file.rejected.as_ref().map(|why| format!("The configuration file is rejected, and the previous one stays in use: {why}"));
        let restart = (!file.restart.is_empty())
            .then(|| format!("Changes of `{}` in the configuration file need a restart.", file.restart.join("`, `")));
        let edge = self.config.control.as_ref().map(|control| control.edge.clone()).unwrap_or_default();
        let messages = rejected.into_iter().chain(restart).chain(self.problems.reported().into_values());
        let messages = messages.chain(self.problems.new_models(&self.state.load()));
        messages.map(|message| ProcessProblem { edge: edge.clone(), message }).collect()
    }

    /// The providers that the region cannot reach or that reject every credential, and the endpoints that are throttled.
    pub(crate) fn unusable(&self, state: &RoutingState) -> Vec<Unusable> {
        let now = Timestamp(self.clock.micros());
        let entry = |provider: &str, endpoint: Option<&str>, state: ProviderState, reason: &str| Unusable {
            provider: provider.to_owned(),
            region: self.region.to_string(),
            endpoint: endpoint.map(str::to_owned),
            state,
            reason: reason.to_owned(),
            edges: 1,
        };
        let blocked = state.snapshot.providers().iter().filter_map(|provider| {
            let used = provider.credentials().filter(|(_, credential)| credential.weight() > 0);
            let reasons =
                used.map(|(index, _)| state.health.credential_view(index, now).reason.filter(|why| *why != BlockReason::RateLimited));
            Some(entry(provider.slug(), None, ProviderState::Blocked, reasons.collect::<Option<Vec<_>>>()?.first()?.as_str()))
        });
        let throttled = self.records.detours.throttled(self.clock.unix_millis());
        let targets = state.targets().iter().filter(|target| throttled.contains(&target.name));
        let fault = self.health.uptime.fault();
        let unreachable =
            fault.iter().flat_map(|fault| &fault.providers).map(|slug| entry(slug, None, ProviderState::Unreachable, "no_connection"));
        let limited = BlockReason::RateLimited.as_str();
        let throttled = targets.map(|target| entry(&target.provider.info.slug, Some(&target.name), ProviderState::Throttled, limited));
        unreachable.chain(blocked).chain(throttled).collect()
    }

    /// Marks the counters, and adds rejections to the usage totals, until the stop.
    pub(crate) async fn count_minutes(self: Arc<Self>, stop: Shutdown) {
        let mut marked = None;
        loop {
            let now_ms = self.clock.unix_millis();
            if marked.replace(now_ms / MINUTE_MS) != Some(now_ms / MINUTE_MS) {
                self.records.failures.mark(self.metrics.request_counts(), now_ms);
                self.records.detours.expire(now_ms);
            }
            self.records.traffic.mark(self.metrics.attempts(), self.clock.micros() / 1_000);
            self.records
                .failures
                .take_unavailable()
                .into_iter()
                .for_each(|(facets, count)| self.spend.ledger.add_unavailable(facets, count));
            // Both branches only wait.
            tokio::select! {
                () = stop.requested() => return,
                () = tokio::time::sleep(Duration::from_millis(ROUND_MS - now_ms % ROUND_MS)) => {}
            }
        }
    }
}

/// From then on, the requests that wait for a silent endpoint count as failed although it could not be probed.
const HUNG_AFTER: Duration = Duration::from_secs(90);
/// Divides a minute.
const ROUND_MS: u64 = 2_000;
