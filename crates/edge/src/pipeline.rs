//! The path of a request that calls a model, from top to bottom.

pub(crate) mod access_line;
pub(crate) mod admission;
pub(crate) mod attempt;
pub(crate) mod authentication;
mod burst;
pub(crate) mod explain;
pub(crate) mod generation;
mod hedge;
pub(crate) mod intent;
mod prefetching;
mod relay;
mod steady;
pub(crate) mod trace;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use http::HeaderValue;
use tidegate_ledger::Ending;
use tidegate_routing::{AttemptEnd, ModelIndex, Next, Plan, Timestamp};
use tidegate_wire::{Api, ChatCall, Closing, Completion, Facts, Framing, InPath, prefetch};
use tokio::time::Instant;

use crate::active_config::state::RoutingState;
use crate::context::{Arrived, Live, RequestContext};
use crate::error::{EdgeError, FailedAttempts};
use crate::health::failure::AttemptDetails;
use crate::health::tool_calls::{ResponseToolCalls, is_sampled};
use crate::hints::Hints;
use crate::net::deadline::before;
use crate::net::reply::{Reply, UNKNOWN};
use crate::net::request::{ConnectionInfo, Request, RequestBody};
use crate::net::stages::next_stage_with;
use crate::pipeline::admission::{Admitted, read_body};
use crate::pipeline::attempt::{AttemptInput, Committed, UpstreamResponse};
use crate::pipeline::authentication::authenticate_for_models;
use crate::pipeline::generation::{Admission, Generation};
use crate::pipeline::intent::ResolveContext;
use crate::pipeline::prefetching::prefetching;
use crate::pipeline::relay::{Attempts, Relay};
use crate::pipeline::trace::RequestTrace;
use crate::records::content::Captured;
use crate::records::finished::End;
use crate::records::times::Times;
use crate::shared::Shared;
use crate::spend::money::CostText;
use crate::spend::quota::{self, Demand, LimitHeaders};
use crate::worker::Worker;

/// A request that was let in.
struct AdmittedRequest {
    attempts: Attempts,
    streamed: bool,
    body_bytes: usize,
    id: Arc<str>,
    /// Headers about the caller's limits, if the caller asked for them.
    limit_headers: Option<Box<LimitHeaders>>,
    /// The unknown names in the request, as the value of a header.
    unknown: Option<HeaderValue>,
}

/// What is known of a request when it arrives.
pub(crate) fn arrive(shared: &Shared, api: Api) -> Arrived {
    let created_ms = shared.clock.unix_millis();
    let id = shared.generations.new_id(created_ms, fastrand::u128(..));
    Arrived { id, created_ms, region: Arc::clone(&shared.region), api, path: InPath::default() }
}

/// Answers a request of any API. An error before there is a generation is returned; later ones are answered here.
pub(crate) async fn call(
    worker: &Arc<Worker>,
    connection: &ConnectionInfo,
    arrived: Arrived,
    request: Request,
) -> Result<Reply, EdgeError> {
    // Boxed, because it nearly always ends without waiting: the next request then gets the same memory, which is still in the core's cache.
    // Memory of the connection's own would be cold each time.
    let (api, framing) = (arrived.api, arrived.path.framing);
    let AdmittedRequest { attempts, streamed, body_bytes, id, limit_headers, unknown } =
        Box::pin(begin(worker, connection, arrived, request)).await?;
    next_stage_with(body_bytes).await;
    let mut reply = if streamed {
        stream_response(attempts, worker, api, framing).await
    } else {
        whole_response(prefetching(attempts, |attempts| prefetch(&**attempts)).await)
    };
    if let Some(limit_headers) = limit_headers {
        reply.headers.extend(*limit_headers);
    }
    if let Some(unknown) = unknown {
        reply.headers.insert(UNKNOWN, unknown);
    }
    Ok(reply.with_id(&id))
}

/// Everything up to the first attempt.
async fn begin(
    worker: &Arc<Worker>,
    connection: &ConnectionInfo,
    arrived: Arrived,
    request: Request,
) -> Result<AdmittedRequest, EdgeError> {
    let shared = &worker.shared;
    let limits = &shared.config.limits;
    let received = Timestamp(shared.clock.micros());
    let Request { head, body } = request;
    let caller = authenticate_for_models(shared, connection, &head.fields, received)?;
    let state = shared.state.load_full();
    let admitted = Admitted::admit(&shared.in_flight, limits.requests_in_flight, &shared.memory)?;
    let came_whole = matches!(body, RequestBody::Whole(_));
    let bytes = read_body(body, limits, &worker.spares).await?;
    let complete = if came_whole { received } else { Timestamp(shared.clock.micros()) };

    let request_bytes = bytes.len();
    let mut hints = Hints::read(&head.fields);
    let bytes = match hints.coding {
        Some(coding) => Box::pin(coding.decode(bytes, limits.body_bytes)).await?,
        None => bytes,
    };
    let call = arrived.api.read_at(&arrived.path, bytes, &limits.read_limits())?;
    let requested = hints.metadata_field.and_then(|_| intent::requested(&call));
    let (call, preset) = intent::with_preset(call, &state)?;
    let unknown = intent::unknown(&call, &state)?;
    let around = ResolveContext {
        state: &state,
        caller: &caller,
        affinity: &shared.affinity,
        learned_quirks: &shared.learned_quirks,
        clock: &shared.clock,
        session_header: hints.session.as_deref(),
        timeout: hints.timeout(state.config.defaults.deadline),
        now: received,
        seed: fastrand::u64(..),
    };
    let resolved = intent::resolve(&call, &around)?;
    let (first_model, prompt_tokens) = (resolved.intent.models[0], call.prompt_tokens_estimate());
    let (models, deadline) = (resolved.intent.models.clone(), resolved.intent.deadline);
    let account = caller.charged(&state.owners).map_err(EdgeError::Auth)?;
    let demand = Demand {
        state: &state,
        caller: &caller,
        account: &account,
        call: &call,
        models: &models,
        prompt_tokens,
        id: &arrived.id,
        timeout: deadline - received,
    };
    // Dropping `held` releases the reservation, if the request goes no further.
    let held = shared.quotas.reserve(&demand).await?;
    let reservation = held.reservation().filter(|_| hints.limit_headers);
    let limit_headers = reservation.map(|reservation| Box::new(quota::headers(reservation, arrived.created_ms)));
    let plan = Plan::new(&state.snapshot, resolved.intent).map(Box::new).map_err(|why| {
        let requested = requested.as_deref().unwrap_or(&state.model(first_model).slug);
        let metadata = hints.metadata_field.map(|field| (field, explain::refused(&state, requested, &why, &arrived.region)));
        EdgeError::NoRoute { why: Box::new(why), models: slugs(&state, &models), metadata }
    })?;

    let id = Arc::clone(&arrived.id);
    let trace = RequestTrace::begin(&shared.telemetry, &head.fields);
    let anthropic_beta = hints.anthropic_beta.take();
    let context = RequestContext {
        model: first_model,
        requested,
        streamed: call.stream(),
        session_id: call.session_id().map(str::to_owned).or_else(|| hints.session.take()),
        user: call.user().map(str::to_owned),
        preset,
        request_bytes,
        is_probe: false,
        live: Live::default(),
        state,
        caller,
        arrived,
        hints,
    };
    let (streamed, body_bytes) = (context.streamed, call.as_sent().len());
    let captured = (shared.content.is_on() && context.caller.stores_content()).then(|| Box::new(Captured::of(call.body().clone())));
    let user = call.user().map(|user| context.caller.hashed_user(user));
    let ask = Box::new(AttemptInput { user, anthropic_beta, call, without_reasoning: AtomicBool::new(false) });
    let admission = Admission {
        conversation: resolved.conversation,
        session_named: resolved.session_named,
        prompt_tokens,
        deadline,
        trace,
        place: admitted,
        held,
        captured,
    };
    let generation = Generation::begin(Arc::clone(worker), context, plan, Times::of(received, complete), admission);
    // Boxed once: the state of this future is several times that of the rest, and every connection would carry it from its first request on.
    Ok(AdmittedRequest { attempts: Box::pin(attempts(generation, ask)), streamed, body_bytes, id, limit_headers, unknown })
}

/// The loop: plans an attempt, makes it, and retries elsewhere, until there is an answer for the caller or nothing is left to try.
pub(crate) async fn attempts(mut generation: Box<Generation>, ask: Box<AttemptInput>) -> Result<Committed, (Box<Generation>, EdgeError)> {
    let mut failures = FailedAttempts::new();
    loop {
        let plan = match generation.next() {
            Some(Next::Attempt(plan)) => plan,
            exhausted => {
                let error = failures.exhausted(exhausted, requested(&generation), generation.now());
                return Err((generation, error));
            }
        };
        match attempt::run(&mut generation, &ask, plan, &mut failures).await {
            Ok(answer) => {
                if ask.call.has_tools() && calls_are_sampled(&generation, &ask.call, &answer) {
                    generation.sample(&ask.call);
                }
                return Ok(Committed { generation, answer });
            }
            Err(failed) => {
                let (tried, failure) = (&failed.0, &failed.1.failure);
                let (shared, context) = (&generation.worker.shared, &generation.context);
                let target = context.state.target(tried.endpoint);
                shared.learned_quirks.learn_from(target, &ask.call, context.caller.salt, failure, shared.clock.unix_seconds());
                attempt::note(&mut generation, &mut failures, failed);
            }
        }
    }
}

/// Whether the tool calls of an answer will be judged. For a stream, this was decided before its first event.
fn calls_are_sampled(generation: &Generation, call: &ChatCall, answer: &UpstreamResponse) -> bool {
    match answer {
        UpstreamResponse::Stream(stream) => stream.sampled,
        UpstreamResponse::Complete(complete) => {
            complete.0.facts().tool_calls > 0 && generation.target().is_some_and(|target| is_sampled(call, target, generation.now()))
        }
    }
}

/// Every model that the caller accepts, in order.
fn requested(generation: &Generation) -> Vec<String> {
    let models = generation.decision().map_or(&[][..], |decision| &decision.models);
    slugs(&generation.context.state, models)
}

fn slugs(state: &RoutingState, models: &[ModelIndex]) -> Vec<String> {
    models.iter().map(|model| state.model(*model).slug.to_string()).collect()
}

/// A stream: the head goes out with the first token, or with the first keep-alive comment when the token takes long.
async fn stream_response(mut attempts: Attempts, worker: &Worker, api: Api, framing: Framing) -> Reply {
    let keep_alive = worker.shared.config.limits.keep_alive_comment;
    let relay = match before(Instant::now() + keep_alive, attempts.as_mut()).await {
        None => Relay::waiting(attempts, keep_alive, api),
        Some(Ok(Committed { generation, answer: UpstreamResponse::Stream(stream) })) => {
            let changed = generation.changed();
            return Reply::stream(Relay::of(generation, *stream, keep_alive), framing).with_changes(changed);
        }
        Some(other) => return whole_response(other),
    };
    Reply::stream(relay, framing)
}

/// A whole answer, or an error before the first byte.
fn whole_response(outcome: Result<Committed, (Box<Generation>, EdgeError)>) -> Reply {
    match outcome {
        Ok(Committed { mut generation, answer: UpstreamResponse::Complete(complete) }) => {
            let (completion, details) = *complete;
            let changed = generation.changed();
            Reply::json(finish(&mut generation, completion, details)).with_changes(changed)
        }
        Ok(Committed { mut generation, answer: UpstreamResponse::Stream(_) }) => {
            // The caller asked for a whole answer; the provider's stream is dropped unused.
            generation.end_attempt(AttemptEnd::Malformed, AttemptDetails::default());
            refuse(&mut generation, &EdgeError::Attempts(Box::new(FailedAttempts::new())))
        }
        Err((mut generation, error)) => refuse(&mut generation, &error),
    }
}

/// Ends the generation with this error, which becomes the answer.
pub(crate) fn refuse(generation: &mut Generation, error: &EdgeError) -> Reply {
    let fault = explain::fault(error, generation);
    let facts = Facts::default();
    let bill = generation.bill(Ending::Failed, &facts);
    generation.settle(End { ending: Ending::Failed, status: fault.status, error_type: fault.label() }, &facts, &bill);
    fault.into_reply(generation.context.arrived.api)
}

/// Prices a whole answer and accounts for it.
fn finish(generation: &mut Generation, mut completion: Completion, details: AttemptDetails) -> Bytes {
    let answered = generation.times().answered.unwrap_or_else(|| generation.now());
    generation.end_attempt_at(AttemptEnd::Success, details, answered);
    let bill = generation.bill(Ending::Completed, completion.facts());
    if bill.estimated {
        completion.assume_usage(bill.usage);
    }
    let cost = CostText::of(&bill);
    let field = generation.context.hints.metadata_field;
    let metadata = field.map(|_| explain::metadata(generation, None));
    let closing = Closing { cost: Some(cost.as_cost()), metadata: metadata.as_deref(), metadata_field: field.unwrap_or_default() };
    let (bytes, facts) = completion.write(&closing);
    generation.judge(&facts, || Some(ResponseToolCalls::Within(bytes.clone())));
    generation.delivered(&facts, &bytes);
    let committed = generation.committed();
    generation.worker.shared.metrics.response_bytes.inc_by(bytes.len() as u64);
    generation.settle_at(End { ending: Ending::Completed, status: 200, error_type: "" }, &facts, &bill, committed);
    bytes
}
