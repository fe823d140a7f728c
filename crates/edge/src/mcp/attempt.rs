//! One attempt at an MCP server, with its health, limits and record. MCP messages are never retried.

use std::sync::Arc;

use tidegate_ledger::Ending;
use tidegate_routing::{AttemptEnd, AttemptOutcome, AttemptPlan, BreakerState, Intent, Needs, Next, Plan, Preferences};
use tidegate_wire::mcp::message::{Message, Object};
use tidegate_wire::{Api, InPath};

use super::client::{Client, Server};
use super::failure::{Failure, Result};
use super::upstream::Headers;
use crate::context::{Arrived, RequestedNames};
use crate::pipeline::admit::Admitted;
use crate::pipeline::model_name::no_route;
use crate::pipeline::receive::hints_of;
use crate::pipeline::relayed::{Relayed, RelayedRequest};
use crate::provider_client::OnSent;
use crate::records::finished::End;
use crate::records::times::Times;
use crate::traffic::failure::AttemptDetails;

/// Dropping it before [`Attempt::end`] means that the client has left.
pub(super) enum Attempt {
    /// A call: it counts against limits, and gets a record.
    Recorded(Box<Relayed>),
    /// A handshake or a list: only health hears of it.
    Observed(Box<Observed>),
    /// A notification, a response or a stream of notifications, which must pass while calls hold all capacity. Also any attempt that has ended.
    Unobserved,
}

pub(super) struct Observed {
    client: Arc<Client>,
    plan: Box<Plan>,
    attempt: AttemptPlan,
}

impl Attempt {
    pub(super) async fn recorded(client: &Arc<Client>, server: &Server, message: &Message, admitted: Admitted<Box<Plan>>) -> Result<Self> {
        let place = client.place.lock().take().ok_or_else(|| unavailable(server))?;
        let arrived = Arrived {
            id: Arc::clone(&client.id),
            created_ms: client.stamp.created_ms,
            client: client.stamp.client,
            region: Arc::clone(&client.shared().region),
            api: Api::Mcp,
            path: InPath::default(),
            bedrock: None,
            traceparent: None,
        };
        let request = RelayedRequest {
            worker: &client.worker,
            state: &client.state,
            principal: &client.principal,
            account: &client.account,
            arrived,
            headers: &client.head.fields,
            hints: hints_of(&client.head.fields, &client.account, &client.state)?,
            model: server.model,
            names: RequestedNames::default(),
            body: &message.to_json().into(),
            prompt_tokens: 0,
            route_price: None,
            times: Times::of(client.received, client.complete),
            deadline: client.deadline(),
            place,
        };
        let mut relayed = Box::new(Relayed::begin(request, admitted));
        let Err(error) = relayed.attempt().await else { return Ok(Self::Recorded(relayed)) };
        let failure =
            if error.plain_fault(false).status >= 500 { unavailable(server) } else { Box::<Failure>::from(error).about(&server.target) };
        Self::Recorded(relayed).end(Err(&failure));
        Err(failure)
    }

    pub(super) fn observed(client: &Arc<Client>, server: &Server, mut plan: Box<Plan>) -> Result<Self> {
        match plan.next(&client.state.snapshot, &client.state.health, client.now()) {
            Next::Attempt(attempt) => Ok(Self::Observed(Box::new(Observed { client: Arc::clone(client), plan, attempt }))),
            Next::Exhausted(_) => Err(unavailable(server)),
        }
    }

    /// The `traceparent` header, if the server is to get one.
    pub(super) fn trace(&self) -> Headers {
        let Self::Recorded(relayed) = self else { return Headers::new() };
        relayed.traceparent().iter().filter_map(|value| Some(("traceparent".to_owned(), value.to_str().ok()?.to_owned()))).collect()
    }

    pub(super) fn on_sent(&self) -> Option<OnSent> {
        if let Self::Recorded(relayed) = self { relayed.on_sent() } else { None }
    }

    /// The client gets this response.
    pub(super) fn delivered(&mut self, client: &Client, message: &Object) {
        if let Self::Recorded(relayed) = self
            && client.shared().archives(&client.principal)
        {
            relayed.delivered(message.to_json().as_bytes());
        }
    }

    /// Only the first call counts.
    pub(super) fn end(&mut self, outcome: Result<Responded, &Failure>) {
        let (end, retry_after) = match outcome {
            Ok(Responded::Result | Responded::ToolError) => (AttemptEnd::Success, None),
            Ok(Responded::Error) => (AttemptEnd::Rejected(400), None),
            Err(failure) => (failure.end.unwrap_or(AttemptEnd::Cancelled), failure.retry_after),
        };
        match std::mem::replace(self, Self::Unobserved) {
            Self::Unobserved => {}
            Self::Observed(observed) => {
                let Observed { client, mut plan, attempt } = *observed;
                let state = &client.state;
                let now = client.now();
                let outcome = AttemptOutcome { retry_after, ..AttemptOutcome::new(end, now.since(attempt.started)) };
                plan.ended(&state.snapshot, &state.health, &attempt, &outcome, now);
                state.target(attempt.endpoint).metrics.attempt(end);
                if state.health.has_news() {
                    client.shared().health.news.notify_one();
                }
            }
            Self::Recorded(mut relayed) => {
                let (ending, (status, error_type)) = match outcome {
                    Ok(Responded::Result) => (Ending::Completed, (200, "")),
                    Ok(Responded::ToolError) => (Ending::Completed, (200, "tool_error")),
                    Ok(Responded::Error) => (Ending::Failed, (400, "invalid_request")),
                    Err(failure) => (Ending::Failed, failure.label()),
                };
                match outcome {
                    Ok(_) => relayed.responded(),
                    Err(failure) => relayed.generation.count_failure(&failure.error, &failure.error.plain_fault(false)),
                }
                let upstream_status = if let AttemptEnd::Server(status) = end { Some(status) } else { None };
                let billed = (end == AttemptEnd::Malformed).then(Box::default);
                relayed.end_attempt(end, AttemptDetails { status: upstream_status, retry_after, billed, ..AttemptDetails::default() });
                relayed.settle(End { ending, status, error_type }, None);
            }
        }
    }
}

/// How a server that works has responded.
#[derive(Clone, Copy)]
pub(super) enum Responded {
    Result,
    /// A result with `isError`.
    ToolError,
    /// A JSON-RPC error.
    Error,
}

/// Of the account's provider preferences, those about data apply. The others choose among the providers of a model.
pub(super) fn plan(client: &Client, server: &Server) -> Result<Box<Plan>> {
    let state = &client.state;
    let own = &client.account.restrictions.preferences;
    let preferences = Preferences {
        data_regions: own.data_regions.clone(),
        zdr: own.zdr,
        data_collection: own.data_collection,
        organisation: own.organisation.clone(),
        ..Preferences::default()
    };
    let intent = Intent {
        preferences: Arc::new(preferences),
        is_shortened: client.timeout < state.config.defaults.deadline(),
        max_silence: state.config.defaults.deadline,
        needs: Needs { buffered: true, ..Needs::default() },
        max_attempts: 1,
        ..Intent::new(server.model, client.deadline(), fastrand::u64(..))
    };
    let plan = Plan::new(&state.snapshot, intent).map_err(|why| {
        let error = no_route(state, why, vec![server.target.model.to_string()], None);
        Box::<Failure>::from(error).about(&server.target)
    })?;
    // A plan would try an only endpoint anyway, and a server that hangs would then delay every list of tools.
    if let BreakerState::Open { until } = state.health.breaker(server.endpoint, client.now())
        && !state.endpoint(server.endpoint).pinned
    {
        let mut failure =
            Failure::of_server(&server.target, AttemptEnd::Cancelled, "is down: its circuit breaker is open, and nothing was sent");
        failure.retry_after = Some(until.since(client.now()));
        return Err(failure);
    }
    Ok(Box::new(plan))
}

fn unavailable(server: &Server) -> Box<Failure> {
    let problem = "takes no requests at the moment: it is down, at its limit, or refuses the gateway's credential. Nothing was sent";
    Failure::of_server(&server.target, AttemptEnd::Cancelled, problem)
}
