//! Drives the attempts of work that is relayed and not translated: an MCP call, a pass-through call, and a voice session and its turns.
//!
//! They take the way of a model request through health, the endpoint's concurrency and the vendor's limit. A [`Relayed`] is made only from a
//! [`Permit`], and gets a record however it ends.

use std::sync::Arc;

use bytes::Bytes;
use http::HeaderValue;
use tidegate_http::Fields;
use tidegate_ledger::{Ending, Usage};
use tidegate_routing::{AttemptEnd, AttemptPlan, ModelIndex, Plan, Timestamp};
use tidegate_wire::{Facts, FailureKind};

use super::admit::{Admitted, Permit};
use super::attempt;
use super::capacity::{self, Load};
use super::generation::{Admission, Generation};
use super::load_shedding::InFlight;
use super::phase::settle::reject;
use super::trace::RequestTrace;
use crate::active_config::auth::{Account, Principal};
use crate::active_config::state::RoutingState;
use crate::context::{Arrived, RequestContext, RequestedNames, Retention, RoutePrice};
use crate::error::{EdgeError, FailedAttempts};
use crate::hints::Hints;
use crate::net::reply::Reply;
use crate::pipeline::user::end_user;
use crate::provider_client::{OnSent, ProviderClient};
use crate::provider_headers::Caller;
use crate::records::content::Captured;
use crate::records::finished::End;
use crate::records::times::Times;
use crate::traffic::failure::{AttemptDetails, AttemptFailure, seen};
use crate::worker::Worker;

/// Who asks for what.
pub(crate) struct RelayedRequest<'a> {
    pub(crate) worker: &'a Arc<Worker>,
    pub(crate) state: &'a Arc<RoutingState>,
    pub(crate) principal: &'a Arc<Principal>,
    pub(crate) account: &'a Account,
    pub(crate) arrived: Arrived,
    pub(crate) headers: &'a Fields,
    pub(crate) hints: Hints,
    pub(crate) model: ModelIndex,
    pub(crate) names: RequestedNames,
    /// As the provider gets it. Only the archive and the counts of bytes read it.
    pub(crate) body: &'a Bytes,
    /// An estimate, in case the provider reports none.
    pub(crate) prompt_tokens: u32,
    pub(crate) route_price: Option<RoutePrice>,
    pub(crate) times: Times,
    pub(crate) deadline: Timestamp,
    pub(crate) place: InFlight,
}

/// Dropping it before it has ended means that the client has left.
pub(crate) struct Relayed {
    pub(crate) generation: Box<Generation>,
    failures: FailedAttempts,
    _permit: Permit,
}

impl Relayed {
    pub(crate) fn begin(mut request: RelayedRequest<'_>, admitted: Admitted<Box<Plan>>) -> Self {
        let shared = &request.worker.shared;
        let context = RequestContext {
            session_id: request.hints.session.take(),
            user: end_user(request.account, request.headers, None).map(Into::into),
            hints: request.hints,
            names: request.names,
            request_bytes: request.body.len(),
            retention: Retention::of(&request.account.restrictions.preferences),
            route_price: request.route_price,
            ..RequestContext::plain(request.state, request.principal, request.arrived, request.model)
        };
        let trace = RequestTrace::begin(&shared.telemetry, request.headers);
        let admission = Admission {
            prompt_tokens: request.prompt_tokens,
            captured: shared.archives(request.principal).then(|| Box::new(Captured::of(request.body.clone()))),
            ..Admission::plain(request.deadline, trace, request.place, admitted.held)
        };
        let generation = Generation::begin(Arc::clone(request.worker), context, Some(admitted.route), request.times, admission);
        Self { generation, failures: FailedAttempts::new(), _permit: admitted.permit }
    }

    /// Begins the next attempt, once the vendor's limit has room for it. The error is the client's if none is left.
    pub(crate) async fn attempt(&mut self) -> Result<AttemptPlan, EdgeError> {
        let load = Load { max_output: Some(0), bytes: self.generation.context.request_bytes };
        let attempt = attempt::next(&mut self.generation, &mut self.failures, load).await.map_err(|error| *error)?;
        self.generation.sent(None);
        Ok(attempt)
    }

    /// Begins the one attempt of a turn that the provider of `session` is working on.
    pub(crate) fn attempt_within(&mut self, session: &AttemptPlan) {
        if let Some(attempt) = self.generation.take_up_within(session) {
            capacity::count_regardless(&mut self.generation, Load { max_output: None, bytes: 0 }, &attempt);
            self.generation.sent(None);
            self.generation.context.live.set_reached(attempt.number, true);
        }
    }

    /// The way to the provider of `attempt`, with the credential of this name.
    pub(crate) fn http_client(&self, attempt: &AttemptPlan, credential: &str) -> Result<ProviderClient<'_>, Box<AttemptFailure>> {
        let Generation { worker, context, .. } = &*self.generation;
        let provider = &context.state.target(attempt.endpoint).provider;
        let now = worker.shared.clock.unix_seconds();
        let http_client = ProviderClient::with_credential(&worker.pool, provider, &context.state.config.providers, credential, now);
        let mut http_client = http_client.ok_or_else(|| {
            AttemptFailure::of(AttemptEnd::Cancelled, seen(FailureKind::Server, "the provider's credential is no longer configured"))
        })?;
        http_client.caller = Some(Caller::of(context));
        Ok(http_client)
    }

    /// For [`ProviderClient::on_sent`] of a call that has a price. From then on it is charged also if the client leaves.
    pub(crate) fn on_sent(&self) -> Option<OnSent> {
        let number = self.generation.attempt_in_progress()?.number;
        let context = Arc::clone(&self.generation.context);
        Some(Arc::new(move || context.live.set_reached(number, true)))
    }

    /// The `traceparent` header, if the provider is to get one.
    pub(crate) fn traceparent(&self) -> Option<HeaderValue> {
        self.generation.traceparent().filter(|_| self.generation.target().is_some_and(|target| target.provider.propagate_trace))
    }

    /// The attempt has failed before the client got anything of it.
    pub(crate) fn failed(&mut self, attempt: AttemptPlan, failure: Box<AttemptFailure>) {
        attempt::note(&mut self.generation, &mut self.failures, (attempt, failure));
    }

    /// The same for the only attempt of a plan. Writes the record, and returns the response.
    pub(crate) async fn fail(mut self, attempt: AttemptPlan, failure: Box<AttemptFailure>) -> Reply {
        self.failed(attempt, failure);
        let error = self.attempt().await.err().unwrap_or_else(EdgeError::drained);
        self.reject(&error)
    }

    /// The client gets the provider's response. Only the first call counts.
    pub(crate) fn responded(&mut self) {
        if self.generation.times().committed.is_none() {
            let now = self.generation.now();
            self.generation.record_first_response(now);
            self.generation.committed();
        }
    }

    /// The client gets this part of it.
    pub(crate) fn delivered(&mut self, bytes: &[u8]) {
        self.generation.delivered(&Facts::default(), bytes);
    }

    /// Tells health how the attempt has ended.
    pub(crate) fn end_attempt(&mut self, end: AttemptEnd, details: AttemptDetails) {
        self.generation.end_attempt(end, details);
    }

    /// Writes the record. What the provider has completed is charged, whatever the client got. `facts` is `None` for work without tokens.
    pub(crate) fn settle(&mut self, end: End, facts: Option<&Facts>) {
        let without_tokens = Facts { usage: Some(Usage::default()), ..Facts::default() };
        let facts = facts.unwrap_or(&without_tokens);
        let has_served = self.generation.attempts().last().is_some_and(|note| note.end == AttemptEnd::Success);
        let bill = self.generation.bill(if has_served { Ending::Completed } else { end.ending }, facts);
        self.generation.settle(end, facts, &bill);
    }

    /// Writes the record of a request that has failed, and returns its response.
    pub(crate) fn reject(mut self, error: &EdgeError) -> Reply {
        reject(&mut self.generation, error).with_id(&self.generation.context.arrived.id)
    }
}
