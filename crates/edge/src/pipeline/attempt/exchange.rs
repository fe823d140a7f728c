//! Sends the request of an attempt, and reads the response up to its first token or its end.

use std::future::poll_fn;
use std::sync::Arc;

use bytes::BytesMut;
use tidegate_http::{Fields, ResponseHead};
use tidegate_routing::{AttemptEnd, AttemptPlan, RateHint, Timestamp};
use tidegate_wire::{Call, Dialect, Facts, Failure, FailureKind, StreamReader, classify, rate_limits, read_completion};

use super::failure::{billed, empty, not_sent, over_own_limit, reported, with_details};
use super::response_body::{Collect, ERROR_BYTES, collect, read_up_to};
use super::{Found, OpenStream, Prepared, UpstreamResponse, balanced, media, signed};
use crate::active_config::state::{Target, VendorName};
use crate::net::cohorts::{next_stage, next_stage_with};
use crate::net::memory::Urgency;
use crate::net::offload::{LARGE_DOCUMENT, offload};
use crate::net::upstream::ResponseBody;
use crate::pipeline::attempt_input::AttemptInput;
use crate::pipeline::large_event::{EventRoom, too_large};
use crate::pipeline::sampling::Sampling;
use crate::shared::Shared;
use crate::traffic::failure::{AttemptDetails, AttemptFailure, end_of, seen};
use crate::worker::Worker;

/// Sends, and reads up to the first token (a stream) or the end (a whole response).
pub(super) async fn exchange(worker: &Worker, ask: &Arc<AttemptInput>, prepared: &Prepared) -> Result<Found, Box<AttemptFailure>> {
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
        return Err(Box::pin(read_failure(head, body, ask, target, now, rate)).await);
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
        let failure = classify(head.status.as_u16(), &*head.fields, &bytes, now).meant_by(&target.provider.info);
        // If the body says what is wrong, that counts; otherwise it is a malformed response.
        let end = if failure.kind == FailureKind::Server { AttemptEnd::Malformed } else { end_of(&failure) };
        return Err(with_details(failure, end, rate));
    }
    open_stream(shared, ask, body, prepared, attempt, rate).await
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
    let now = Timestamp(shared.clock.micros());
    prepared.context.live.head_came(attempt.number, now);
    let sampling = Sampling::of(shared, &prepared.context, &ask.call, target, true, now);
    if (sampling.is_any() || prepared.context.is_recorded) && ask.call.has_tools() {
        reader.gather_calls();
    }
    let mut first = BytesMut::new();
    let mut room = EventRoom::default();
    let finished = loop {
        let pending = reader.pending();
        poll_fn(|context| room.poll_fit(pending, shared, &prepared.context, context))
            .await
            .map_err(|failure| over_own_limit(*failure, rate))?;
        let Some(data) = body.data().await else {
            let ended = reader.end_into(&mut first);
            if ended.is_ok() && !ask.call.is_failed_as_empty(reader.facts()) {
                break true;
            }
            let failure = ended.err().unwrap_or_else(|| seen(FailureKind::Empty, "the response was empty"));
            if failure.codes.is_some() {
                return Err(reported(failure, target, rate));
            }
            let end = if failure.kind == FailureKind::Cut { AttemptEnd::Server(502) } else { AttemptEnd::Empty };
            return Err(billed(with_details(failure, end, rate), reader.facts()));
        };
        let data = data.map_err(|error| {
            tracing::debug!(%error, endpoint = %target.name, "the stream broke before its first token");
            with_details(seen(FailureKind::Cut, "the stream broke before its first token"), AttemptEnd::Server(502), rate)
        })?;
        let progress = reader.push(data, &mut first).map_err(|failure| billed(reported(failure, target, rate), reader.facts()))?;
        if progress.content {
            break progress.finished;
        }
        if progress.finished && ask.call.is_failed_as_empty(reader.facts()) {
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
        room,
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
    // As it comes, and as the client gets it. Vectors in base64 may become numbers.
    let copies = if matches!(ask.call, Call::Embeddings(_)) { 4 } else { 2 };
    let (bytes, room) = match collect(body, limit, copies, empty_room).await {
        Ok(collected) => collected,
        Err(Collect::TooLarge) => return Err(over_own_limit(too_large(shared), rate)),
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
    let completion = completion.map_err(|failure| billed(reported(failure, target, rate), &Facts::default()))?;
    let facts = completion.facts();
    if ask.call.is_failed_as_empty(facts) {
        return Err(empty(facts, rate));
    }
    let details = AttemptDetails::of_response(facts, rate);
    Ok(Found { response: UpstreamResponse::Complete(Box::new((completion, details, room))), at })
}

/// If the client has named the model for the provider, a model that is not found says nothing about the endpoint.
async fn read_failure(
    head: ResponseHead,
    body: ResponseBody,
    ask: &AttemptInput,
    target: &Target,
    now: u64,
    rate: Option<RateHint>,
) -> Box<AttemptFailure> {
    let bytes = read_up_to(body, ERROR_BYTES).await;
    let mut failure = classify(head.status.as_u16(), &*head.fields, &bytes, now).meant_by(&target.provider.info);
    if failure.kind == FailureKind::NotFound && !ask.call.may_name_objects() {
        failure = failure.without_objects();
    }
    if failure.kind == FailureKind::ModelNotFound
        && let Some(VendorName { name, model, .. }) = ask.policy.vendor_name(target).filter(|name| name.at(target).is_some())
    {
        let message = format!("The provider has no model `{name}`. Did you mean `{model}`? It says: {}", failure.message);
        failure = Failure { status: Some(400), ..seen(FailureKind::InvalidRequest, message) };
    }
    let end = end_of(&failure);
    let mut failed = with_details(failure, end, rate);
    let is_id = |id: &&str| id.len() <= LONGEST_ID && id.bytes().all(|byte| byte.is_ascii_graphic());
    failed.details.upstream_id = REQUEST_IDS.into_iter().find_map(|name| head.fields.text(name).filter(is_id)).map(str::to_owned);
    failed
}

fn is_json(fields: &Fields) -> bool {
    fields.get("content-type").is_some_and(|value| value.starts_with(b"application/json"))
}

/// The headers in which vendors name a request: OpenAI and most others, Anthropic, AWS, Azure, and Cloudflare in front of any.
const REQUEST_IDS: [&str; 5] = ["x-request-id", "request-id", "x-amzn-requestid", "apim-request-id", "cf-ray"];
const LONGEST_ID: usize = 100;
