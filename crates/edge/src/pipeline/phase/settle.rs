//! Phase `settle`: turns the outcome of a request into the response, and ends its generation, which prices and records it.
//!
//! A stream is handed to the [`Relay`], which settles the generation after the last chunk.

mod audio;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidegate_ledger::{Ending, Usage};
use tidegate_routing::AttemptEnd;
use tidegate_wire::{Api, ClientApi, Closing, Completion, Facts, Framing, Media};

use super::cache::Hit;
use super::{Granted, ModelRequest};
use crate::context::RequestContext;
use crate::error::{EdgeError, FailedAttempts};
use crate::net::deadline::before;
use crate::net::reply::{Content, Reply};
use crate::pipeline::attempt::{Committed, UpstreamResponse};
use crate::pipeline::explain;
use crate::pipeline::generation::Generation;
use crate::pipeline::relay::{Attempts, Relay, Waiting};
use crate::records::finished::End;
use crate::spend::bill::Bill;
use crate::spend::money::CostText;
use crate::traffic::failure::AttemptDetails;
use crate::worker::Worker;

/// Responds with a stream. The head is sent with the first token, or with the first ping or keep-alive if the token takes long.
pub(crate) async fn stream(attempts: Attempts, context: Arc<RequestContext>, worker: &Worker, framing: Framing) -> Reply {
    let limits = &worker.shared.config.limits;
    if context.arrived.api == Api::Media(Media::Speech) {
        return Box::pin(speech(attempts, limits.keep_alive_comment)).await;
    }
    let mut waiting = Waiting::new(attempts, context, limits);
    loop {
        match before(waiting.next_look(), waiting.attempts.as_mut()).await {
            None if waiting.is_due() => return Reply::stream(Relay::waiting(waiting), framing),
            None => {}
            Some(Ok(Committed { generation, response: UpstreamResponse::Stream(stream) })) => {
                let changed = generation.changed();
                return Reply::stream(Relay::of(generation, *stream, limits.keep_alive_comment), framing).with_changes(changed);
            }
            Some(other) => return whole(other),
        }
    }
}

/// Reads a response that nobody waits for to its end, and settles it.
pub(crate) async fn discard(outcome: Result<Committed, (Box<Generation>, EdgeError)>) {
    let mut reply = match outcome {
        Ok(Committed { generation, response: UpstreamResponse::Stream(stream) }) => {
            Reply::stream(Relay::of(generation, *stream, Duration::from_secs(60)), Framing::Events)
        }
        other => whole(other),
    };
    while reply.body.next_chunk().await.is_some() {}
}

async fn speech(attempts: Attempts, keep_alive: Duration) -> Reply {
    match attempts.await {
        Ok(Committed { generation, response: UpstreamResponse::Stream(stream) }) => match stream.reader.audio_type().map(str::to_owned) {
            Some(content_type) => audio::reply(generation, *stream, &content_type),
            None => {
                let changed = generation.changed();
                Reply::stream(Relay::of(generation, *stream, keep_alive), Framing::Events).with_changes(changed)
            }
        },
        other => whole(other),
    }
}

/// Responds with a provider's complete response, or with an error if nothing has been sent yet.
pub(crate) fn whole(outcome: Result<Committed, (Box<Generation>, EdgeError)>) -> Reply {
    match outcome {
        Ok(Committed { mut generation, response: UpstreamResponse::Complete(complete) }) => {
            let (completion, details, room) = *complete;
            if let Some(reason) = generation.context.arrived.api.unreportable_failure(completion.facts()) {
                // The provider has responded, so this does not count against its health.
                generation.end_attempt(AttemptEnd::Success, details);
                generation.write_off("unfinished", completion.facts());
                return reject(&mut generation, &EdgeError::unfinished(reason));
            }
            let changed = generation.changed();
            let text_type = completion.text_type();
            let mut body = finish(&mut generation, completion, details);
            if let Some(room) = room {
                let bytes = body.len();
                body = room.keep_for(body, bytes);
            }
            let reply = Reply::json(body).with_changes(changed);
            generation.await_review();
            match text_type {
                Some(text_type) => reply.with_type(text_type),
                None => reply,
            }
        }
        Ok(Committed { mut generation, response: UpstreamResponse::Stream(_) }) => {
            // The client asked for a complete response; the provider's stream is dropped unused.
            generation.end_attempt(AttemptEnd::Malformed, AttemptDetails::default());
            reject(&mut generation, &EdgeError::Attempts(Box::new(FailedAttempts::new())))
        }
        Err((mut generation, error)) => reject(&mut generation, &error),
    }
}

/// Responds from the cache. The request is logged, counted and recorded like any other, with no tokens, no cost, and what it has saved.
pub(crate) fn from_cache(request: ModelRequest<'_>, granted: Granted, hit: Hit) -> impl Future<Output = Reply> + use<> {
    let content = if request.call.stream() { Content::of_stream(request.arrived.path.framing) } else { Content::Json };
    let (mut generation, _, mut headers) = request.open(granted, None);
    let facts = Facts { usage: Some(Usage::default()), ..Facts::default() };
    let mut bill = generation.bill(Ending::Completed, &facts);
    bill.charge.cache_discount = hit.saved;
    complete(&mut generation, &hit.body, &facts, &bill);
    generation.await_review();
    let filter = headers.filter.take();
    let reply = headers.add_to(Reply::whole(http::StatusCode::OK, content, hit.body));
    async move {
        match filter {
            Some(filter) => filter.apply(reply).await,
            None => reply,
        }
    }
}

/// Ends the generation with this error, which becomes the response.
pub(crate) fn reject(generation: &mut Generation, error: &EdgeError) -> Reply {
    let fault = explain::fault(error, generation);
    generation.count_failure(error, &fault);
    generation.report_failure(error);
    let facts = Facts::default();
    let bill = generation.bill(Ending::Failed, &facts);
    generation.settle(End { ending: Ending::Failed, status: fault.status, error_type: fault.label() }, &facts, &bill);
    fault.into_reply(generation.context.arrived.api)
}

/// Prices a provider's complete response, writes it in the client's API and settles it.
fn finish(generation: &mut Generation, mut completion: Completion, details: AttemptDetails) -> Bytes {
    let first_response_at = generation.times().first_response_at.unwrap_or_else(|| generation.now());
    generation.end_attempt_at(AttemptEnd::Success, details, first_response_at);
    let bill = generation.bill(Ending::Completed, completion.facts());
    if bill.estimated {
        completion.assume_usage(bill.usage);
        if let Some(seconds) = bill.itemization.items.iter().find(|item| item.unit == tidegate_ledger::Metered::INPUT_SECONDS) {
            completion.assume_input_seconds(seconds.quantity);
        }
    }
    let cost = CostText::of(&bill);
    let field = generation.context.hints.metadata_field;
    let metadata = field.map(|_| explain::metadata(generation, None));
    let now = generation.worker.shared.clock.unix_seconds();
    let closing = Closing { cost: Some(cost.as_cost()), metadata: metadata.as_deref(), metadata_field: field.unwrap_or_default(), now };
    let (bytes, facts) = completion.write(&closing);
    complete(generation, &bytes, &facts, &bill);
    bytes
}

/// Settles a generation whose whole response is about to be sent.
fn complete(generation: &mut Generation, body: &Bytes, facts: &Facts, bill: &Bill) {
    generation.keep_body(body);
    generation.delivered(facts, body);
    let committed = generation.committed();
    generation.worker.shared.metrics.response_bytes.inc_by(body.len() as u64);
    generation.settle_at(End::COMPLETED, facts, bill, committed);
}
