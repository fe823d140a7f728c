//! One attempt at an endpoint: encodes and sends the request, and waits for the first token or an error.
//!
//! No retry here: the plan decides whether there is a next attempt and where.

mod balanced;
mod media;
mod next;
pub(crate) mod overdue;
mod resend;
mod signed;
pub(crate) mod unfinished;
pub(crate) mod vendor_batch;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::header::{ACCEPT, CONTENT_TYPE, USER_AGENT};
use http::{HeaderName, HeaderValue, Method, Uri};
use secrecy::{ExposeSecret, SecretString};
use smallvec::SmallVec;
use tidegate_http::{Fields, ResponseHead};
use tidegate_routing::{AttemptEnd, AttemptPlan, Endpoint, ParameterSet, RateHint, Timestamp};
use tidegate_wire::{
    Api, Call, CloudApi, Completion, Dialect, ErrorType, Facts, Failure, FailureKind, Quirks, RequestError, ResponseForm, Stamp,
    StreamReader, UpstreamRequest, adapt_to_cloud, classify, encode, prefetch, rate_limits, read_completion, to_text_completion,
};
use tokio::time::Instant;

use crate::active_config::state::{RoutingState, Target};
use crate::context::RequestContext;
use crate::error::FailedAttempts;
use crate::health::failure::{AttemptDetails, AttemptFailure, end_of, seen};
use crate::net::cohorts::{next_stage, next_stage_with};
use crate::net::deadline::before;
use crate::net::memory::{Room, Urgency};
use crate::net::offload::{LARGE_DOCUMENT, offload};
use crate::net::upstream::{Broken, Outgoing, ResponseBody, SegmentBody, SendError};
use crate::pipeline::attempt_input::AttemptInput;
use crate::pipeline::cpu_prefetch::prefetching;
use crate::pipeline::generation::Generation;
use crate::pipeline::hedge;
use crate::pipeline::sampling::Sampling;
use crate::provider_client::NotSent;
use crate::shared::Shared;
use crate::worker::Worker;
pub(crate) use next::next;
pub(crate) use resend::Adaptation;
use unfinished::Exchange;

/// The response of a successful attempt.
pub(crate) enum UpstreamResponse {
    /// A whole response, read and understood.
    Complete(Box<(Completion, AttemptDetails, Option<Room>)>),
    /// A stream whose first token is here.
    Stream(Box<OpenStream>),
}

/// What remains of the attempts once one has succeeded.
pub(crate) struct Committed {
    pub(crate) generation: Box<Generation>,
    pub(crate) response: UpstreamResponse,
}

/// A response and the moment of its first token.
pub(crate) struct Found {
    pub(crate) response: UpstreamResponse,
    pub(crate) at: Timestamp,
}

/// An upstream stream and what came of it so far.
pub(crate) struct OpenStream {
    pub(crate) body: ResponseBody,
    pub(crate) reader: StreamReader,
    /// Rewritten events up to and including the first token.
    pub(crate) first: BytesMut,
    pub(crate) idle_timeout: Duration,
    pub(crate) rate: Option<RateHint>,
    /// The end of the provider's stream was seen already.
    pub(crate) finished: bool,
    pub(crate) sampling: Sampling,
}

/// An attempt that is ready to be sent. It borrows nothing from the generation, so that two attempts can run at once.
pub(crate) struct Prepared {
    /// Has the endpoint of this attempt, see [`Prepared::target`].
    context: Arc<RequestContext>,
    form: ResponseForm,
    stamp: Stamp,
    outgoing: Outgoing,
    attempt: AttemptPlan,
    conversation: Option<u64>,
}

impl Prepared {
    fn target(&self) -> &Arc<Target> {
        self.context.state.target(self.attempt.endpoint)
    }

    /// Nothing is sent before the result is polled.
    pub(crate) fn start(self, worker: &Arc<Worker>, ask: &Arc<AttemptInput>) -> Exchange {
        let worker = Arc::clone(worker);
        let ask = Arc::clone(ask);
        Exchange::new(Arc::clone(&self.context), self.attempt, Box::pin(async move { exchange(&worker, &ask, &self).await }))
    }

    /// Notes that the provider has the request.
    fn on_sent(&self) {
        self.context.live.set_reached(self.attempt.number, true);
    }
}

/// A failed attempt, and what happened to it.
pub(crate) type Failed = (AttemptPlan, Box<AttemptFailure>);

/// Makes the attempt that `generation` has just taken up, and a second one elsewhere (a hedge) if the client wants that.
pub(crate) async fn run(
    generation: &mut Generation,
    ask: &Arc<AttemptInput>,
    attempt: AttemptPlan,
    failures: &mut FailedAttempts,
) -> Result<UpstreamResponse, Failed> {
    if generation.has_attempt_limits() {
        // Boxed: few clients have such limits, and every request's future would carry its state.
        Box::pin(reserve(generation)).await.map_err(|failed| (attempt, failed))?;
    }
    // The rare paths are boxed, because every request's future would carry their state.
    let result = if matches!(ask.call, Call::Embeddings(_)) {
        let outcome = Box::pin(resend::send(generation, ask, attempt, Adaptation::default())).await;
        settle(generation, attempt, outcome)
    } else {
        let prepared = prepare(generation, ask, attempt, Adaptation::default()).await.map_err(|failed| (attempt, failed))?;
        let mut exchange = prepared.start(&generation.worker, ask);
        match generation.hedge_after(&attempt) {
            None => {
                let fetch = |_: &_| {
                    generation.prefetch();
                    prefetch(ask);
                };
                let outcome = match prefetching(before(Instant::now() + attempt.check_after, &mut exchange), fetch).await {
                    Some(outcome) => outcome,
                    None => Box::pin(overdue::wait(generation, &attempt, exchange)).await,
                };
                settle(generation, attempt, outcome)
            }
            Some(after) => Box::pin(hedge::race(generation, ask, attempt, exchange, after, failures)).await,
        }
    };
    match result {
        Err(failed) if resend::may_help(&failed.1.failure) => Box::pin(resend::after(generation, ask, failed)).await,
        result => result,
    }
}

/// Reserves from those limits of the client that apply to a single attempt, for the one that `generation` has just taken up.
pub(crate) async fn reserve(generation: &mut Generation) -> Result<(), Box<AttemptFailure>> {
    let Err(rejected) = generation.reserve_attempt().await else { return Ok(()) };
    let failure = seen(FailureKind::RateLimited, "a limit of the client has no room for it");
    Err(Box::new(AttemptFailure { rejected: Some(rejected), ..*failed(AttemptEnd::OverLimit, failure) }))
}

/// The failure of a hedge for which the vendor's limit has no room.
pub(crate) fn without_room() -> Box<AttemptFailure> {
    failed(AttemptEnd::OverLimit, seen(FailureKind::RateLimited, "the provider's rate limit has no room for a hedge"))
}

/// The failure of a hedge that the client's budget does not cover.
pub(crate) fn without_budget() -> Box<AttemptFailure> {
    failed(AttemptEnd::OverLimit, seen(FailureKind::RateLimited, "a budget of the client has no room for a hedge"))
}

/// What a finished exchange means for the generation.
pub(crate) fn settle(
    generation: &mut Generation,
    attempt: AttemptPlan,
    outcome: Result<Found, Box<AttemptFailure>>,
) -> Result<UpstreamResponse, Failed> {
    match outcome {
        Ok(found) => {
            generation.record_first_response(found.at);
            Ok(found.response)
        }
        Err(failed) => Err((attempt, failed)),
    }
}

/// Notes a failed attempt, for the plan and for the error that the client gets if no attempt succeeds.
pub(crate) fn note(generation: &mut Generation, failures: &mut FailedAttempts, (attempt, failed): Failed) {
    let mut failed = *failed;
    generation.not_accepted(&attempt, &failed);
    let context = Arc::clone(&generation.context);
    let state = &context.state;
    state.redact(attempt.endpoint, attempt.credential, &mut failed.failure);
    failures.is_final |= is_final(state.target(attempt.endpoint), &failed);
    let known = state.health.block_reason(attempt.credential);
    let details = AttemptDetails {
        status: failed.details.status,
        retry_after: failed.details.retry_after,
        rate: failed.details.rate,
        has_worked: failed.details.has_worked,
        billed: failed.details.billed.take(),
        ..AttemptDetails::default()
    };
    generation.end_attempt(failed.end, details);
    let provider = &state.target(attempt.endpoint).provider;
    if let Some(reason) = state.health.block_reason(attempt.credential).filter(|reason| known != Some(*reason)) {
        let provider = &provider.info.slug;
        let credential = state.credential_name(attempt.credential);
        tracing::warn!(%provider, %credential, reason = reason.as_str(), "a provider rejects a credential: correct or replace it");
    }
    failures.push(&provider.name, attempt.model, failed);
}

/// Whether no other provider may respond after this failure: that would bypass the operator's own content filter.
pub(crate) fn is_final(target: &Target, failed: &AttemptFailure) -> bool {
    target.quirks.final_filter && failed.failure.is_by_customer_filter()
}

/// Encodes the attempt that `generation` has just taken up, and notes that it is on its way.
pub(crate) async fn prepare(
    generation: &mut Generation,
    ask: &Arc<AttemptInput>,
    attempt: AttemptPlan,
    adaptation: Adaptation,
) -> Result<Prepared, Box<AttemptFailure>> {
    let bytes = ask.call.as_sent().len();
    let shared = &generation.worker.shared;
    let encoded = if bytes < LARGE_DOCUMENT {
        encode_attempt(shared, &generation.context.state, ask, &attempt, adaptation)
    } else {
        let shared = Arc::clone(shared);
        let state = Arc::clone(&generation.context.state);
        let ask = Arc::clone(ask);
        Box::pin(offload(bytes, move |_| encode_attempt(&shared, &state, &ask, &attempt, adaptation))).await
    };
    let (mut encoded, form) = encoded.map_err(not_encodable)?;
    let state = &*generation.context.state;
    let target = state.target(attempt.endpoint);
    let dialect = form.dialect;
    if (adaptation.adds_version || target.provider.needs_version.load(Ordering::Relaxed)) && !encoded.path.starts_with("//") {
        encoded.path.insert_str(0, resend::version(dialect));
    }
    let changes = encoded.changes();
    let outgoing = Outgoing {
        method: Method::POST,
        uri: uri_of(target, &encoded.path, state.credential_query(attempt.credential)).map_err(not_encodable)?,
        body: SegmentBody::new(encoded.body),
        headers: headers_of(generation, ask, target, dialect, encoded.headers, state.credential_header(attempt.credential)),
    };
    let stamp = generation.stamp(target);
    if ask.call.debug_echo() && ask.call.stream() {
        generation.echo(outgoing.body.contiguous());
    }
    generation.sent(changes);
    Ok(Prepared { form, stamp, context: Arc::clone(&generation.context), outgoing, attempt, conversation: generation.conversation() })
}

/// Sends, and reads up to the first token (a stream) or the end (a whole response).
async fn exchange(worker: &Worker, ask: &Arc<AttemptInput>, prepared: &Prepared) -> Result<Found, Box<AttemptFailure>> {
    let Worker { shared, pool, .. } = worker;
    let Prepared { outgoing, attempt, .. } = prepared;
    let target = prepared.target();
    let origin = &target.provider.origin;
    next_stage_with(ask.call.as_sent().len()).await;
    let (head, body) = match (&target.provider.identity, &target.provider.server) {
        (None, None) => pool.send_reporting(origin, outgoing, &|| prepared.on_sent()).await.map_err(|error| not_sent(&error, target))?,
        (Some(identity), _) => Box::pin(signed::send(worker, prepared, identity)).await?,
        (None, Some(server)) => Box::pin(balanced::send(worker, prepared, server)).await?,
    };
    let now = shared.clock.unix_seconds();
    let rate = rate_limits(&*head.fields, target.provider.info.rate_limits, now)
        .map(|limits| RateHint { remaining_ratio: limits.remaining_ratio, reset: limits.reset });
    if !head.status.is_success() {
        let names_model = ask.policy.vendor_name(target).is_some_and(|name| name.at(target).is_some());
        return Err(Box::pin(read_failure(head, body, now, rate, names_model)).await);
    }
    if !ask.call.stream() {
        return read_whole(shared, ask, body, prepared, rate).await;
    }
    if let Call::Media(call) = &ask.call {
        return Box::pin(media::open_stream(shared, call, &head.fields, body, prepared, rate)).await;
    }
    // Converse responds whole to a request with tools that the model cannot stream.
    if is_json(&head.fields) && prepared.form.dialect != Dialect::BedrockConverse {
        // Some hosts report errors of a stream request as a plain JSON body with status 200.
        let bytes = read_up_to(body, ERROR_BYTES).await;
        let failure = classify(head.status.as_u16(), &*head.fields, &bytes, now);
        // If the body says what is wrong, that counts; otherwise it is a malformed response.
        let end = if failure.kind == FailureKind::Server { AttemptEnd::Malformed } else { end_of(&failure) };
        return Err(with_details(failure, end, rate));
    }
    open_stream(shared, ask, body, prepared, attempt, rate).await
}

/// The failure of a relayed call that got no response.
pub(crate) fn not_inquired(error: &NotSent, target: &Target) -> Box<AttemptFailure> {
    match error {
        NotSent::Failed(error) => not_sent(error, target),
        NotSent::Unprepared(_) => failed(AttemptEnd::Connect, seen(FailureKind::Server, "the request to the provider cannot be prepared")),
    }
}

#[cold]
fn not_sent(error: &SendError, target: &Target) -> Box<AttemptFailure> {
    match error {
        SendError::Connect(error) => {
            // The client's error has no detail, so the operator gets the first cause in the log.
            if target.provider.logged_connect_error.swap(true, Ordering::Relaxed) {
                tracing::debug!(%error, endpoint = %target.name, "cannot connect");
            } else {
                tracing::warn!(%error, endpoint = %target.name, "cannot connect; further failures of this provider are logged at debug level");
            }
            error
                .shortage
                .map_or_else(|| failed(AttemptEnd::Connect, seen(FailureKind::Server, "the provider cannot be reached")), Into::into)
        }
        SendError::Broken(error) => {
            tracing::debug!(%error, endpoint = %target.name, "the connection broke");
            failed(AttemptEnd::Server(502), seen(FailureKind::Cut, "the connection closed before the response"))
        }
    }
}

async fn open_stream(
    shared: &Shared,
    ask: &AttemptInput,
    mut body: ResponseBody,
    prepared: &Prepared,
    attempt: &AttemptPlan,
    rate: Option<RateHint>,
) -> Result<Found, Box<AttemptFailure>> {
    let target = prepared.target();
    let mut reader = StreamReader::for_call(&ask.call, prepared.form, prepared.stamp.clone());
    let sampling = Sampling::of(shared, &prepared.context, &ask.call, target, true, Timestamp(shared.clock.micros()));
    if (sampling.is_any() || prepared.context.is_recorded) && ask.call.has_tools() {
        reader.gather_calls();
    }
    let mut first = BytesMut::new();
    let finished = loop {
        let Some(data) = body.data().await else {
            let ended = reader.end_into(&mut first);
            // A response without content is only a response when the provider says why it is empty.
            if ended.is_ok() && reader.facts().finish_reason.is_some() && reader.facts().usage.is_some() {
                break true;
            }
            let failure = ended.err().unwrap_or_else(|| seen(FailureKind::Empty, "the response was empty"));
            let end = if failure.kind == FailureKind::Cut { AttemptEnd::Server(502) } else { AttemptEnd::Empty };
            return Err(billed(with_details(failure, end, rate), reader.facts()));
        };
        let data = data.map_err(|error| {
            tracing::debug!(%error, endpoint = %target.name, "the stream broke before its first token");
            with_details(seen(FailureKind::Cut, "the stream broke before its first token"), AttemptEnd::Server(502), rate)
        })?;
        let progress = reader.push(data, &mut first).map_err(|failure| {
            let end = end_of(&failure);
            billed(with_details(failure, end, rate), reader.facts())
        })?;
        if progress.content {
            break progress.finished;
        }
        if progress.finished && reader.facts().finish_reason.is_none() {
            return Err(empty(reader.facts(), rate));
        }
        if progress.finished {
            break true;
        }
        if let Some(usage) = reader.facts().usage.as_ref().filter(|usage| usage.prompt_tokens > 0) {
            prepared.context.live.announce(attempt.number, usage);
        }
        prepared.context.live.keep_alive(attempt.number, Timestamp(shared.clock.micros()));
    };
    let at = Timestamp(shared.clock.micros());
    let response = UpstreamResponse::Stream(Box::new(OpenStream {
        body,
        reader,
        first,
        idle_timeout: attempt.idle_timeout,
        rate,
        finished,
        sampling,
    }));
    Ok(Found { response, at })
}

async fn read_whole(
    shared: &Shared,
    ask: &Arc<AttemptInput>,
    body: ResponseBody,
    prepared: &Prepared,
    rate: Option<RateHint>,
) -> Result<Found, Box<AttemptFailure>> {
    let target = prepared.target();
    let limit = shared.config.limits.response_bytes;
    let empty_room = || shared.room(prepared.context.principal.membership.workspace.as_deref(), Urgency::Foreground);
    let (bytes, room) = match collect(body, limit, empty_room).await {
        Ok(collected) => collected,
        Err(Collect::TooLarge) => {
            let failure = seen(FailureKind::Malformed, format!("the response is larger than {limit} bytes"));
            return Err(billed(with_details(failure, AttemptEnd::Malformed, rate), &Facts::default()));
        }
        Err(Collect::Broken(error)) => {
            tracing::debug!(%error, endpoint = %target.name, "the response was cut off");
            let mut failed = with_details(seen(FailureKind::Cut, "the response was cut off"), AttemptEnd::Server(502), rate);
            failed.details.has_worked = true;
            failed.details.billed = Some(Box::default());
            return Err(failed);
        }
    };
    let at = Timestamp(shared.clock.micros());
    next_stage().await;
    let completion = if bytes.len() < LARGE_DOCUMENT {
        read_completion(prepared.form, bytes, Some(&ask.call), &prepared.stamp)
    } else {
        let form = prepared.form;
        let ask = Arc::clone(ask);
        let stamp = prepared.stamp.clone();
        Box::pin(offload(bytes.len(), move |_| read_completion(form, bytes, Some(&ask.call), &stamp))).await
    };
    let completion = completion.map_err(|failure| {
        let end = end_of(&failure);
        billed(with_details(failure, end, rate), &Facts::default())
    })?;
    let facts = completion.facts();
    if !facts.content_seen && facts.finish_reason.is_none() {
        return Err(empty(facts, rate));
    }
    let details = AttemptDetails {
        status: Some(200),
        rate,
        output_tokens: facts.usage.as_ref().and_then(|usage| u32::try_from(usage.completion_tokens).ok()),
        upstream_id: facts.upstream_id.clone(),
        ..AttemptDetails::default()
    };
    Ok(Found { response: UpstreamResponse::Complete(Box::new((completion, details, room))), at })
}

/// If the client `names_model` for the provider, a model that is not found says nothing about the endpoint.
async fn read_failure(head: ResponseHead, body: ResponseBody, now: u64, rate: Option<RateHint>, names_model: bool) -> Box<AttemptFailure> {
    let bytes = read_up_to(body, ERROR_BYTES).await;
    let mut failure = classify(head.status.as_u16(), &*head.fields, &bytes, now);
    if names_model && failure.kind == FailureKind::ModelNotFound {
        failure = Failure { status: Some(400), ..seen(FailureKind::InvalidRequest, failure.message) };
    }
    let end = end_of(&failure);
    with_details(failure, end, rate)
}

fn empty(facts: &Facts, rate: Option<RateHint>) -> Box<AttemptFailure> {
    billed(with_details(seen(FailureKind::Empty, "the response was empty"), AttemptEnd::Empty, rate), facts)
}

/// A provider bills a response that the gateway cannot read, and an empty one that has usage. It does not bill its own errors.
fn billed(mut failed: Box<AttemptFailure>, facts: &Facts) -> Box<AttemptFailure> {
    if failed.end == AttemptEnd::Malformed || (failed.end == AttemptEnd::Empty && facts.usage.is_some()) {
        failed.details.billed = Some(Box::new(facts.clone()));
    }
    failed
}

fn failed(end: AttemptEnd, failure: Failure) -> Box<AttemptFailure> {
    with_details(failure, end, None)
}

fn with_details(failure: Failure, end: AttemptEnd, rate: Option<RateHint>) -> Box<AttemptFailure> {
    let mut failed = AttemptFailure::of(end, failure);
    failed.details.rate = rate;
    failed
}

/// The request cannot be written in this dialect: the client's fault, and no reason to blame the endpoint.
fn not_encodable(error: RequestError) -> Box<AttemptFailure> {
    let failure = Failure { status: Some(error.status), error_type: error.error_type, ..seen(FailureKind::InvalidRequest, error.message) };
    Box::new(AttemptFailure { param: error.param, ..*with_details(failure, AttemptEnd::Rejected(error.status), None) })
}

/// The request in the dialect of the attempt's endpoint, and the form of its response.
fn encode_attempt(
    shared: &Shared,
    state: &RoutingState,
    ask: &AttemptInput,
    attempt: &AttemptPlan,
    adaptation: Adaptation,
) -> Result<(UpstreamRequest, ResponseForm), RequestError> {
    let target = state.target(attempt.endpoint);
    let corrected = shared.learned_quirks.corrected(target, || shared.clock.unix_seconds());
    let quirks = corrected.as_ref().unwrap_or(&target.quirks);
    let endpoint = state.endpoint(attempt.endpoint);
    let for_fallback = ask.policy.for_fallback(endpoint.model(), &ask.call, state).map(Box::new);
    let call = for_fallback.as_deref().unwrap_or(&ask.call);
    let dialect = target.dialect_with(quirks, call);
    let encoded = encode_for(ask, call, target, quirks, dialect, endpoint, adaptation)?;
    let form = ResponseForm {
        dialect,
        fits: encoded.response_fits,
        cloud_api: quirks.cloud_api,
        total_has_more_input: quirks.total_has_more_input,
    };
    Ok((encoded, form))
}

fn encode_for(
    ask: &AttemptInput,
    call: &Call,
    target: &Target,
    quirks: &Quirks,
    dialect: Dialect,
    endpoint: &Endpoint,
    adaptation: Adaptation,
) -> Result<UpstreamRequest, RequestError> {
    let parameters = endpoint.parameters;
    let without_reasoning = ask.without_reasoning.load(Ordering::Relaxed);
    let supports = |name: &str| match ParameterSet::from_name(name) {
        // A catalog lists a parameter or does not; the quirks also know which ones are accepted only while the model does not reason.
        Some(parameter) => parameters.contains(parameter) || quirks.accepts_without_reasoning.iter().any(|known| known == name),
        None => !(without_reasoning && name == "reasoning_details"),
    };
    let completes = target.provider.server.as_ref().is_some_and(|server| server.config.completions && call.api() == Api::Completions);
    let media = match call {
        Call::Media(call) => Some((call, media::options(target))),
        _ => None,
    };
    let vendor_name = ask.policy.vendor_name(target).and_then(|name| name.at(target));
    let target = tidegate_wire::Target {
        dialect,
        model: vendor_name.as_deref().unwrap_or(&target.upstream_model),
        provider: &target.provider.info,
        quirks,
        supports: &supports,
        context_length: Some(endpoint.context_length),
        max_output: output_limit(call, endpoint, dialect, adaptation),
        user: ask.user.as_deref(),
        stream: call.stream(),
    };
    let mut request = match media {
        Some((call, options)) => call.encode(&target, options),
        None => encode(call, &target),
    };
    if quirks.cloud_api != CloudApi::None
        && media.is_none()
        && let Ok(request) = &mut request
    {
        adapt_to_cloud(request, call, &target, ask.anthropic_beta.as_ref());
    }
    if let Some(guardrail) = &ask.policy.bedrock_guardrail
        && let Ok(request) = &mut request
    {
        guardrail.add_to(request, &target)?;
    }
    if completes && let Ok(request) = &mut request {
        to_text_completion(request)?;
    }
    if quirks.aggregator
        && !quirks.rejects.iter().any(|field| field == "provider")
        && let Ok(request) = &mut request
    {
        request.add_provider_object(call.provider(), ask.policy.preferences().filters())?;
    }
    request
}

/// The most tokens that a response of `endpoint` to `call` may have.
fn output_limit(call: &Call, endpoint: &Endpoint, dialect: Dialect, adaptation: Adaptation) -> Option<u32> {
    // Servers of chat completions reject a prompt and a limit that do not fit the context together. The estimate may be twice too high, so some
    // room is always left, and the provider's error corrects it.
    let context = endpoint.context_length;
    let room = (dialect == Dialect::OpenaiChat).then(|| context.saturating_sub(call.prompt_tokens_estimate()).max(context.div_ceil(8)));
    [endpoint.max_output, room, adaptation.max_output].into_iter().flatten().min()
}

/// Headers by allow-list: of the client's head, only what is named here goes upstream.
fn headers_of(
    generation: &Generation,
    ask: &AttemptInput,
    target: &Target,
    dialect: Dialect,
    encoded: SmallVec<[(HeaderName, HeaderValue); 4]>,
    credential: Option<(HeaderName, HeaderValue)>,
) -> Vec<(HeaderName, HeaderValue)> {
    let cloud_api = target.quirks.cloud_api;
    let accept = match ask.call.stream() {
        true if matches!(ask.call, Call::Media(_)) => "*/*",
        true if cloud_api == CloudApi::BedrockInvoke || dialect == Dialect::BedrockConverse => "application/vnd.amazon.eventstream",
        true => "text/event-stream",
        false => "application/json",
    };
    let mut headers = Vec::with_capacity(USUAL_HEADERS);
    if encoded.iter().all(|(name, _)| name != CONTENT_TYPE) {
        headers.push((CONTENT_TYPE, HeaderValue::from_static("application/json")));
    }
    if encoded.iter().all(|(name, _)| name != ACCEPT) {
        headers.push((ACCEPT, HeaderValue::from_static(accept)));
    }
    headers.push((USER_AGENT, HeaderValue::from_static(concat!("tidegate/", env!("CARGO_PKG_VERSION")))));
    headers.extend(target.provider.headers.iter().cloned());
    headers.extend(encoded);
    headers.extend(credential);
    if let Some(beta) = &ask.anthropic_beta
        && dialect == Dialect::AnthropicMessages
        && cloud_api == CloudApi::None
    {
        headers.push((HeaderName::from_static("anthropic-beta"), beta.clone()));
    }
    if target.provider.propagate_trace
        && let Some(traceparent) = generation.traceparent()
    {
        headers.push((HeaderName::from_static("traceparent"), traceparent));
    }
    headers
}

fn uri_of(target: &Target, path: &str, credential: Option<&SecretString>) -> Result<Uri, RequestError> {
    // A URI with a credential is not cached: credentials are kept only where they are configured.
    if credential.is_some() {
        return make_uri(target, path, credential);
    }
    match target.usual_uri.get() {
        Some((usual, uri)) if usual == path => Ok(uri.clone()),
        Some(_) => make_uri(target, path, None),
        None => {
            let uri = make_uri(target, path, None)?;
            // Another thread may have set it first.
            let _ = target.usual_uri.set((path.to_owned(), uri.clone()));
            Ok(uri)
        }
    }
}

fn make_uri(target: &Target, path: &str, credential: Option<&SecretString>) -> Result<Uri, RequestError> {
    // A path that starts with two slashes begins at the root of the host.
    let (base, path) = match path.strip_prefix("//") {
        Some(_) => ("", &path[1..]),
        None => (target.provider.origin.base_path.as_str(), path),
    };
    let mut text = String::with_capacity(base.len() + path.len());
    text.push_str(base);
    text.push_str(path);
    if let Some(credential) = credential {
        text.push(if path.contains('?') { '&' } else { '?' });
        text.push_str(credential.expose_secret());
    }
    Uri::try_from(text).map_err(|_| RequestError::of(ErrorType::InvalidRequest, "the model's name cannot be put into the provider's path"))
}

fn is_json(fields: &Fields) -> bool {
    fields.get("content-type").is_some_and(|value| value.starts_with(b"application/json"))
}

enum Collect {
    TooLarge,
    Broken(Broken),
}

/// Reads a body to its end; one that came at once is not copied. A large one is read as the memory budget has room for it.
async fn collect(mut body: ResponseBody, limit: usize, empty_room: impl Fn() -> Room) -> Result<(Bytes, Option<Room>), Collect> {
    let mut room = None;
    let mut first = Bytes::new();
    let mut rest = BytesMut::new();
    while let Some(data) = body.data().await {
        let data = data.map_err(Collect::Broken)?;
        let length = first.len() + rest.len() + data.len();
        if length > limit {
            return Err(Collect::TooLarge);
        }
        if length >= LARGE_RESPONSE {
            // As it comes, and as the client gets it.
            Box::pin(room.get_or_insert_with(&empty_room).grow(2 * length.next_multiple_of(LARGE_RESPONSE))).await;
        }
        if first.is_empty() && rest.is_empty() {
            first = data;
        } else {
            if rest.is_empty() {
                rest.reserve(2 * (first.len() + data.len()));
                rest.extend_from_slice(&std::mem::take(&mut first));
            }
            rest.extend_from_slice(&data);
        }
    }
    Ok((if rest.is_empty() { first } else { rest.freeze() }, room))
}

/// Reads the beginning of an error body; what breaks off or does not come in time is left out.
async fn read_up_to(mut body: ResponseBody, most: usize) -> Bytes {
    let mut bytes = BytesMut::new();
    let deadline = Instant::now() + ERROR_BODY_TIMEOUT;
    while let Some(Some(Ok(data))) = before(deadline, pin!(body.data())).await {
        let room = most - bytes.len();
        bytes.extend_from_slice(&data[..data.len().min(room)]);
        if bytes.len() == most {
            break;
        }
    }
    bytes.freeze()
}

const LARGE_RESPONSE: usize = 256 << 10;
/// Headers of one request, with room for a few configured ones.
const USUAL_HEADERS: usize = 8;
/// Error bodies are a few hundred bytes; more is not read.
const ERROR_BYTES: usize = 64 * 1024;
/// The status is known already; the body only explains it.
const ERROR_BODY_TIMEOUT: Duration = Duration::from_secs(5);
