//! A request that the gateway makes on behalf of one that was admitted: its copy, or the question to a judge.
//!
//! It keeps the policy, the rules about traces and the permit of the original, and has another payer. Guardrails have seen its content already.

use std::sync::Arc;
use std::time::Duration;

use smallvec::SmallVec;
use tidegate_http::Head;
use tidegate_routing::{ModelIndex, Preferences, Timestamp};
use tidegate_wire::{Call, Framing};

use super::{Attempting, Begun, ModelRequest, attempt, policy, reserve, route, settle};
use crate::active_config::auth::Principal;
use crate::active_config::state::RoutingState;
use crate::error::EdgeError;
use crate::forecast::Forecast;
use crate::hints::Hints;
use crate::pipeline::arrive;
use crate::pipeline::attempt_input::AttemptInput;
use crate::pipeline::generation::Part;
use crate::pipeline::load_shedding::InFlight;
use crate::worker::Worker;

pub(crate) struct Internal<'a> {
    pub(crate) state: &'a Arc<RoutingState>,
    pub(crate) payer: &'a Arc<Principal>,
    pub(crate) original: &'a AttemptInput,
    /// See [`crate::context::RequestContext::conversation`].
    pub(crate) conversation: u64,
    pub(crate) call: Call,
    pub(crate) model: ModelIndex,
    /// The only provider that may serve it.
    pub(crate) provider: Option<&'a str>,
    pub(crate) part: Part,
}

/// Sends it, and reads the response to its end. An error means that nothing was sent.
pub(crate) async fn run(worker: &Arc<Worker>, internal: Internal<'_>) -> Result<(), EdgeError> {
    let Internal { state, payer, original, conversation, call, model, provider, part } = internal;
    let shared = &worker.shared;
    let api = call.api();
    let received = Timestamp(shared.clock.micros());
    let mut policy = original.policy.clone();
    // The vendor would bill a client's own credential to the client. Clients also keep half of an endpoint's concurrency.
    let is_busy = |endpoint| state.endpoint(endpoint).max_concurrency.is_some_and(|most| state.health.in_flight(endpoint) >= most / 2);
    let is_paused = |endpoint| !shared.health.quality.copy_pace.admits(&state.target(endpoint).provider.info.slug, received);
    let is_of_clients = |endpoint| state.may_use_principals_account(endpoint) || is_busy(endpoint) || is_paused(endpoint);
    let of_clients = state.snapshot.endpoints_of(model).iter().filter(|endpoint| is_of_clients(**endpoint));
    let ignore = of_clients.map(|endpoint| state.endpoint(*endpoint).tag.to_string()).collect();
    policy.narrow(Preferences { ignore, only: provider.map(|slug| vec![slug.to_owned()]).into_iter().collect(), ..Preferences::default() });
    policy::deny_premium_tiers(&mut policy, &[model], state);
    let mut request = ModelRequest {
        worker,
        state: Arc::clone(state),
        principal: Arc::clone(payer),
        account: payer.charged(&state.owners).map_err(EdgeError::Auth)?,
        arrived: arrive(shared, api),
        head: Box::new(Head::of(http::Method::POST, "", "", [])),
        hints: Hints { anthropic_beta: original.anthropic_beta.clone(), ..Hints::default() },
        request_bytes: call.as_sent().len(),
        call,
        policy,
        requested: None,
        preset: None,
        received,
        complete: received,
        timeout: state.config.defaults.deadline().min(TIMEOUT),
        // Clients keep half of the places.
        place: InFlight::take(&shared.load.in_flight, shared.config.limits.requests_in_flight / 2, &shared.load.memory)?,
        models: SmallVec::from([model]),
        variant_sort: None,
        unknown: None,
        part: Some(Box::new(part)),
        deferral: None,
        forecast: Forecast::default(),
        hit: None,
        limit_headers: None,
        conversation_id: conversation,
        conversation: None,
        session_named: false,
        is_of_class: false,
        filter: None,
    };
    let plan = route::run(&mut request)?;
    let held = reserve::run(&mut request).await?;
    let Begun::Attempting(Attempting { attempts, streamed, .. }) = attempt::start(request, (original.permit, held), plan) else {
        return Ok(());
    };
    let mut reply = if let Some(context) = streamed {
        settle::stream(attempts, context, worker, Framing::Events).await
    } else {
        settle::whole(attempts.await)
    };
    while reply.body.next_chunk().await.is_some() {}
    Ok(())
}

/// A candidate that hangs must not hold a place for long.
const TIMEOUT: Duration = Duration::from_secs(300);
