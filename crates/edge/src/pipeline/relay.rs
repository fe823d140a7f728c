//! Relays a stream from the provider to the client, chunk by chunk.
//!
//! [`Relay`] is polled by the connection itself: no task, no channel, no buffer between the two legs. A client that reads slowly therefore
//! slows the provider down, and a client that leaves drops the relay, which stops the attempt. A chunk that came in one
//! network read goes out in one write.

mod waiting;

use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tidegate_ledger::Ending;
use tidegate_routing::{AttemptEnd, Check, FailureCause, Plan, RateHint, Timestamp};
use tidegate_wire::{Api, ClientApi, Closing, Facts, Failure, FailureKind, StreamReader, prefetch, skip_opening, write_ping};
use tokio::time::{Instant, Sleep, sleep_until};

pub(crate) use self::waiting::Waiting;
use self::waiting::stamp_without_provider;
use crate::active_config::auth::AuthFailure;
use crate::context::Remainder;
use crate::error::EdgeError;
use crate::net::body::ChunkStream;
use crate::net::cohorts::note_chunk;
use crate::net::reply::CHANGED;
use crate::net::upstream::ResponseBody;
use crate::pipeline::attempt::unfinished::{Rest, read_stream};
use crate::pipeline::attempt::{Committed, OpenStream, UpstreamResponse};
use crate::pipeline::coalescing::Burst;
use crate::pipeline::delayed_ack::Steady;
use crate::pipeline::explain;
use crate::pipeline::generation::Generation;
use crate::pipeline::large_event::EventRoom;
use crate::records::finished::End;
use crate::spend::money::CostText;
use crate::traffic::failure::{AttemptDetails, end_of, seen};

/// A response stream.
pub(crate) struct Relay {
    phase: Phase,
    timer: Option<Pin<Box<Sleep>>>,
    keep_alive: Duration,
    /// The client's API, which has its own form of a keep-alive.
    api: Api,
}

/// The attempts that have not committed yet.
pub(crate) type Attempts = Pin<Box<dyn Future<Output = Result<Committed, (Box<Generation>, EdgeError)>> + Send>>;

#[expect(clippy::large_enum_variant, reason = "a relay is boxed, and a second box is a further wait for memory with each piece")]
enum Phase {
    /// The client has the head already, because the first token takes long; failing over is still possible.
    Waiting(Waiting),
    Relaying(Relaying),
    /// The client has everything; the upstream's last bytes are read so that its connection can be used again.
    Lingering(ResponseBody),
    Done,
}

struct Relaying {
    generation: Box<Generation>,
    /// Taken when the stream has ended well.
    body: Option<ResponseBody>,
    reader: StreamReader,
    /// What is ready to be sent.
    out: BytesMut,
    room: EventRoom,
    idle_timeout: Duration,
    rate: Option<RateHint>,
    /// The end of the provider's stream came together with the first token.
    finished: bool,
    /// When the provider last sent anything.
    last: Timestamp,
    /// When the client last got anything.
    sent: Timestamp,
    burst: Burst,
    steady: Steady,
    /// See [`crate::active_config::auth::RevokedKeys::includes`].
    revocations_seen: u64,
}

impl Relay {
    /// Relays a stream whose first token is here.
    pub(crate) fn of(generation: Box<Generation>, stream: OpenStream, keep_alive: Duration) -> Self {
        let api = generation.context.arrived.api;
        Self { phase: Phase::Relaying(Relaying::new(generation, stream)), timer: None, keep_alive, api }
    }

    /// Sends keep-alives to the client until the attempts have ended.
    pub(crate) fn waiting(waiting: Waiting) -> Self {
        waiting.context().live.send_head();
        Self { timer: None, keep_alive: waiting.keep_alive, api: waiting.context().arrived.api, phase: Phase::Waiting(waiting) }
    }
}

impl ChunkStream for Relay {
    fn prefetch(&mut self) {
        let Phase::Relaying(Relaying { generation, body: Some(body), reader, out, .. }) = &mut self.phase else { return };
        body.prefetch();
        prefetch(&**generation);
        let spare = out.spare_capacity_mut();
        prefetch(spare.get(..USUAL_CHUNK).unwrap_or(spare));
        if let Some(timer) = &self.timer {
            prefetch(&**timer);
        }
        // These have to wait for memory themselves, so they come last.
        reader.prefetch();
        generation.prefetch_context();
    }

    fn is_done(&self) -> bool {
        matches!(self.phase, Phase::Done)
    }

    /// The client has been given everything; see [`Phase::Lingering`].
    fn has_said_all(&self) -> bool {
        matches!(self.phase, Phase::Done | Phase::Lingering(_))
    }

    /// The next bytes for the client; `None` at the end.
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        loop {
            match &mut self.phase {
                Phase::Done => return Poll::Ready(None),
                Phase::Lingering(body) => {
                    // Whatever else comes is not for the client.
                    while let Poll::Ready(data) = body.poll_data(context) {
                        if !matches!(data, Some(Ok(_))) {
                            self.phase = Phase::Done;
                            return Poll::Ready(None);
                        }
                    }
                    let timer = self.timer.get_or_insert_with(|| Box::pin(sleep_until(Instant::now() + LINGER)));
                    if timer.as_mut().poll(context).is_pending() {
                        return Poll::Pending;
                    }
                    self.phase = Phase::Done;
                }
                Phase::Waiting(waiting) => match waiting.attempts.as_mut().poll(context) {
                    Poll::Ready(outcome) => {
                        self.timer = None;
                        let has_pinged = waiting.has_pinged();
                        if let Some(bytes) = self.begin(outcome, has_pinged) {
                            return Poll::Ready(Some(bytes));
                        }
                    }
                    Poll::Pending => return self.poll_keep_alive(context),
                },
                Phase::Relaying(relaying) => match relaying.poll_step(context) {
                    Poll::Ready(Step::More(bytes)) => return Poll::Ready(Some(bytes)),
                    Poll::Ready(Step::Last(bytes)) => {
                        self.timer = None;
                        let review = relaying.generation.pending_review();
                        let next = relaying.body.take().map_or(Phase::Done, Phase::Lingering);
                        match review {
                            Some(review) => review.hold(Box::new(std::mem::replace(&mut self.phase, next))),
                            None => self.phase = next,
                        }
                        return Poll::Ready(Some(bytes));
                    }
                    Poll::Ready(Step::Broken(bytes)) => {
                        self.phase = Phase::Done;
                        return Poll::Ready(Some(bytes));
                    }
                    Poll::Pending => match self.poll_silence(context) {
                        Poll::Ready(Some(bytes)) => return Poll::Ready(Some(bytes)),
                        Poll::Ready(None) => {}
                        Poll::Pending => return Poll::Pending,
                    },
                },
            }
        }
    }
}

impl Relay {
    /// The attempts ended after the client got the head: there is a stream to relay, or an error to send as an event.
    fn begin(&mut self, outcome: Result<Committed, (Box<Generation>, EdgeError)>, has_pinged: bool) -> Option<Bytes> {
        match outcome {
            Ok(Committed { generation, response: UpstreamResponse::Stream(mut stream) }) => {
                if has_pinged {
                    skip_opening(self.api, &mut stream.first);
                }
                // The head went out before the changes were known, so a comment in the stream names them.
                let changed = generation.changed();
                let mut note = BytesMut::new();
                if let Some(changed) = changed.as_ref().and_then(|changed| changed.to_str().ok()) {
                    self.api.write_note(generation.context.arrived.path.framing, CHANGED.as_str(), changed, &mut note);
                }
                self.phase = Phase::Relaying(Relaying::new(generation, *stream));
                (!note.is_empty()).then(|| note.freeze())
            }
            Ok(Committed { .. }) => {
                // A request for a stream never gets a whole response.
                self.phase = Phase::Done;
                None
            }
            Err((mut generation, error)) => {
                self.phase = Phase::Done;
                let mut events = error_event(&mut generation, &error);
                if has_pinged {
                    skip_opening(self.api, &mut events);
                }
                Some(events.freeze())
            }
        }
    }

    fn poll_keep_alive(&mut self, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let Phase::Waiting(waiting) = &mut self.phase else { return Poll::Pending };
        while !waiting.is_due() {
            let timer = self.timer.get_or_insert_with(|| Box::pin(sleep_until(waiting.next_look())));
            ready!(timer.as_mut().poll(context));
            self.timer = None;
        }
        Poll::Ready(Some(waiting.take_due()))
    }

    /// Nothing came from upstream. One timer serves the keep-alive, routing's checks, the deadline and the drain; they are checked when it fires, so that a
    /// stream that flows never touches the timer. `Ready(None)` means: poll again.
    fn poll_silence(&mut self, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let Phase::Relaying(relaying) = &mut self.phase else { return Poll::Ready(None) };
        let step = self.keep_alive.min(relaying.idle_timeout).min(Plan::MIN_OVERDUE_PAUSE);
        let generation = &relaying.generation;
        let timer =
            self.timer.get_or_insert_with(|| Box::pin(sleep_until(Instant::now() + step.min(generation.deadline() - generation.now()))));
        if timer.as_mut().poll(context).is_pending() {
            return Poll::Pending;
        }
        let now = relaying.generation.now();
        if now >= relaying.generation.deadline() {
            let bytes = relaying.out_of_time();
            self.phase = Phase::Done;
            return Poll::Ready(Some(bytes));
        }
        let drain_left = relaying.generation.worker.draining.time_left();
        if drain_left.is_some_and(|left| left.is_zero()) {
            let bytes = relaying.drained();
            self.phase = Phase::Done;
            return Poll::Ready(Some(bytes));
        }
        let (Check::Wait(next) | Check::Overdue(next)) = relaying.generation.check_stream(relaying.last, relaying.idle_timeout) else {
            let bytes =
                relaying.fail(seen(FailureKind::Timeout, "the provider's stream exceeded the idle timeout"), AttemptEnd::IdleTimeout);
            self.phase = Phase::Done;
            return Poll::Ready(Some(bytes));
        };
        let due = relaying.sign_of_life(self.api, self.keep_alive, now);
        let next = next.min(relaying.sent + self.keep_alive - now).min(relaying.generation.deadline() - now);
        let next = next.min(drain_left.unwrap_or(Plan::MIN_OVERDUE_PAUSE));
        timer.as_mut().reset(Instant::now() + next.max(Duration::from_millis(1)));
        Poll::Ready(due)
    }
}

enum Step {
    More(Bytes),
    /// The last bytes; the upstream may have a few more that nobody needs.
    Last(Bytes),
    /// The last bytes, after which the upstream connection is closed.
    Broken(Bytes),
}

impl Relaying {
    fn new(mut generation: Box<Generation>, stream: OpenStream) -> Self {
        generation.committed();
        generation.worker.shared.metrics.streams.inc();
        let OpenStream { body, reader, first, room, idle_timeout, rate, finished, sampling: _ } = stream;
        let last = generation.now();
        generation.delivered(reader.facts(), &first);
        let out = match generation.take_echoes() {
            echoes if echoes.is_empty() => first,
            echoes => with_echoes(&generation, &echoes, &first),
        };
        Self {
            generation,
            body: Some(body),
            reader,
            out,
            room,
            idle_timeout,
            rate,
            finished,
            last,
            sent: last,
            burst: Burst::default(),
            steady: Steady::default(),
            revocations_seen: 0,
        }
    }

    fn poll_step(&mut self, context: &mut Context<'_>) -> Poll<Step> {
        let revoked = &self.generation.worker.shared.access.revoked_keys;
        if revoked.includes(|| &self.generation.context.principal.public_id, &mut self.revocations_seen) {
            // Nobody's fault, so it does not count for health.
            let details = self.details();
            self.generation.end_attempt(AttemptEnd::Cancelled, details);
            return Poll::Ready(Step::Broken(self.close(&EdgeError::Auth(AuthFailure::Revoked))));
        }
        if self.finished {
            return Poll::Ready(self.finish());
        }
        // What came with the first token goes out at once.
        if !self.out.is_empty() {
            return Poll::Ready(Step::More(self.take_out()));
        }
        ready!(self.burst.poll_pause(context));
        let mut now = None;
        loop {
            let Generation { worker, context: request, .. } = &*self.generation;
            if let Err(failure) = ready!(self.room.poll_fit(self.reader.pending(), &worker.shared, request, context)) {
                return Poll::Ready(Step::Broken(self.fail(*failure, AttemptEnd::Rejected(502))));
            }
            let Some(body) = &mut self.body else { return Poll::Ready(Step::Broken(self.take_out())) };
            let data = match body.poll_data(context) {
                Poll::Pending if self.out.is_empty() => return Poll::Pending,
                Poll::Pending => {
                    self.burst.caught_up(|| self.generation.worker.shared.load.in_flight.load(Ordering::Relaxed));
                    return Poll::Ready(Step::More(self.take_out()));
                }
                Poll::Ready(Some(Ok(data))) => data,
                Poll::Ready(Some(Err(error))) => {
                    tracing::debug!(%error, generation = %self.generation.context.arrived.id, "the stream broke");
                    // An agent that gets an error after a whole response would ask again, and do the same thing twice.
                    if self.reader.is_whole() {
                        return Poll::Ready(self.finish());
                    }
                    let failure = seen(FailureKind::Cut, "the provider's stream was interrupted");
                    return Poll::Ready(Step::Broken(self.fail(failure, AttemptEnd::Cut)));
                }
                Poll::Ready(None) => {
                    let earlier = self.out.len();
                    let ended = self.reader.end_into(&mut self.out);
                    self.generation.delivered(self.reader.facts(), self.out.get(earlier..).unwrap_or_default());
                    return Poll::Ready(match ended {
                        Ok(()) => self.finish(),
                        Err(failure) => Step::Broken(self.fail_late(failure)),
                    });
                }
            };
            if now.is_none() {
                let at = self.generation.now();
                now = Some(at);
                self.note_data(at);
                if at >= self.generation.deadline() {
                    return Poll::Ready(Step::Broken(self.out_of_time()));
                }
            }
            // The bytes of earlier reads have been reported as delivered already.
            let earlier = self.out.len();
            let pushed = self.reader.push(data, &mut self.out);
            self.generation.delivered(self.reader.facts(), self.out.get(earlier..).unwrap_or_default());
            match pushed {
                Ok(progress) if progress.finished => return Poll::Ready(self.finish()),
                Ok(_) if self.out.len() >= BATCH => return Poll::Ready(Step::More(self.take_out())),
                Ok(_) => {}
                Err(failure) => return Poll::Ready(Step::Broken(self.fail_late(failure))),
            }
        }
    }

    /// The provider has sent something.
    fn note_data(&mut self, now: Timestamp) {
        let gap = now - std::mem::replace(&mut self.last, now);
        if gap >= Plan::NOTABLE_PAUSE {
            self.generation.resumed(gap, now);
        }
        self.burst.note_data(gap);
        note_chunk();
        if self.steady.begins(gap)
            && let Some(body) = &mut self.body
        {
            body.delay_acks();
        }
        if let Some(target) = self.generation.target() {
            target.metrics.inter_chunk(gap);
        }
    }

    /// A ping if the provider has sent only what the client does not get, or a keep-alive if it has sent nothing. Audio can have neither.
    fn sign_of_life(&mut self, api: Api, keep_alive: Duration, now: Timestamp) -> Option<Bytes> {
        let is_working = self.last > self.sent && self.reader.audio_type().is_none();
        if now - self.sent < if is_working { self.generation.worker.shared.config.limits.progress_interval() } else { keep_alive } {
            return None;
        }
        self.sent = now;
        let Some(target) = self.generation.target().filter(|_| is_working) else { return Some(Bytes::from_static(api.keep_alive())) };
        let mut ping = BytesMut::new();
        write_ping(api, &self.generation.stamp(target), false, &mut ping);
        Some(ping.freeze())
    }

    fn take_out(&mut self) -> Bytes {
        self.sent = self.last;
        let bytes = self.out.split().freeze();
        self.generation.worker.shared.metrics.response_bytes.inc_by(bytes.len() as u64);
        if bytes.len() > 16 * BATCH {
            // The rest of the buffer would keep all of it.
            self.out = BytesMut::new();
        }
        self.room.hand_to(bytes)
    }

    /// The stream ended well: usage, cost, metadata and the end mark, at once with whatever is left.
    fn finish(&mut self) -> Step {
        // The client's next turn may arrive before the last bytes of this body, and must find its replica free.
        if let Some(body) = &mut self.body {
            body.release();
        }
        let details = self.details();
        self.generation.end_attempt(AttemptEnd::Success, details);
        if let Some(reason) = self.generation.context.arrived.api.unreportable_failure(self.reader.facts()) {
            let error = EdgeError::unfinished(reason);
            if !self.reader.facts().content_seen {
                self.generation.write_off("unfinished", self.reader.facts());
            }
            return Step::Last(self.close(&error));
        }
        let bill = self.generation.bill(Ending::Completed, self.reader.facts());
        if bill.estimated {
            self.reader.assume_usage(bill.usage);
        }
        let cost = CostText::of(&bill);
        let metadata = self.generation.context.hints.metadata_field.map(|_| explain::metadata(&self.generation, None));
        let closing = Closing {
            cost: Some(cost.as_cost()),
            metadata: metadata.as_deref(),
            metadata_field: self.generation.context.hints.metadata_field.unwrap_or_default(),
            now: self.generation.worker.shared.clock.unix_seconds(),
        };
        // The last chunk has waited for the usage, and may have content.
        let earlier = self.out.len();
        self.reader.close(&closing, &mut self.out);
        self.generation.delivered(self.reader.facts(), self.out.get(earlier..).unwrap_or_default());
        self.generation.end_stream(self.reader.take_calls());
        self.generation.settle(End::COMPLETED, self.reader.facts(), &bill);
        Step::Last(self.take_out())
    }

    /// The stream failed after its first byte: the status cannot change any more, so the error goes out as an event.
    fn fail(&mut self, failure: Failure, end: AttemptEnd) -> Bytes {
        let details = AttemptDetails { retry_after: failure.retry_after, ..self.details() };
        self.generation.end_attempt(end, details);
        let error = explain::midstream(&self.generation, failure);
        self.close(&error)
    }

    /// An error inside the stream counts against the provider only if it would have before the first token.
    fn fail_late(&mut self, mut failure: Failure) -> Bytes {
        if let Some(target) = self.generation.target() {
            failure = failure.meant_by(&target.provider.info);
        }
        let end = end_of(&failure);
        self.fail(failure, if FailureCause::of(end).is_some() { AttemptEnd::Cut } else { end })
    }

    /// Ends the stream with an error event.
    fn close(&mut self, error: &EdgeError) -> Bytes {
        let bill = self.generation.bill(Ending::Cut, self.reader.facts());
        let fault = explain::fault(error, &self.generation);
        self.generation.count_failure(error, &fault);
        fault.with_body(|body| self.reader.fail(body, &mut self.out));
        let end = End { ending: Ending::Cut, status: 200, error_type: fault.label() };
        self.generation.settle(end, self.reader.facts(), &bill);
        self.take_out()
    }

    /// The time that the client granted is up in the middle of the response: nobody's fault, so it does not count for health.
    fn out_of_time(&mut self) -> Bytes {
        self.fail(seen(FailureKind::Timeout, "the request timed out"), AttemptEnd::Cancelled)
    }

    /// The edge stops, and the stream has outlasted the drain. That does not count for health either.
    fn drained(&mut self) -> Bytes {
        let details = self.details();
        self.generation.end_attempt(AttemptEnd::Cancelled, details);
        self.close(&EdgeError::drained())
    }

    fn details(&self) -> AttemptDetails {
        AttemptDetails { has_worked: true, ..AttemptDetails::of_response(self.reader.facts(), self.rate) }
    }
}

impl Drop for Relaying {
    fn drop(&mut self) {
        self.generation.worker.shared.metrics.streams.dec();
        // The generation is settled already, unless the client left: then what was delivered until now is accounted for.
        let details = self.details();
        self.generation.note_leaving(self.last);
        self.generation.end_attempt(AttemptEnd::Cancelled, details);
        let awaits_usage = self.body.is_some() && self.reader.may_have_ended() && self.generation.await_usage();
        let bill = self.generation.bill(Ending::Cancelled, self.reader.facts());
        self.generation.settle(End { status: 200, ..End::CANCELLED }, self.reader.facts(), &bill);
        if let Some(attempt) = self.generation.stopped_attempt()
            && let is_billed = self.generation.context.is_billed_after_cancel(&attempt)
            && let Some(body) = self.body.take_if(|_| is_billed || awaits_usage)
        {
            let rest = if is_billed { Rest::All } else { Rest::Usage };
            let reading = Box::pin(read_stream(body, self.reader.take(), self.finished, rest));
            self.generation.context.live.keep_remainder(Remainder { attempt: attempt.number, reading });
        }
    }
}

/// Puts what was sent upstream in front of the response, one chunk per attempt.
fn with_echoes(generation: &Generation, echoes: &[Bytes], first: &[u8]) -> BytesMut {
    let mut out = BytesMut::new();
    if let Some(target) = generation.target() {
        for body in echoes {
            tidegate_wire::write_echo(&generation.stamp(target), body, &mut out);
        }
    }
    out.extend_from_slice(first);
    out
}

/// A failed request as a stream with nothing but the error.
fn error_event(generation: &mut Generation, error: &EdgeError) -> BytesMut {
    let fault = explain::fault(error, generation);
    generation.count_failure(error, &fault);
    let context = &generation.context;
    let stamp = generation.target().map_or_else(|| stamp_without_provider(context), |target| generation.stamp(target));
    let mut out = BytesMut::new();
    fault.with_body(|body| context.arrived.api.write_stream_error(context.arrived.path.framing, &stamp, body, &mut out));
    let facts = Facts::default();
    let bill = generation.bill(Ending::Failed, &facts);
    generation.settle(End { ending: Ending::Failed, status: 200, error_type: fault.label() }, &facts, &bill);
    out
}

/// Bytes that go out without looking for more: what a client's socket takes in one write.
const BATCH: usize = 16 * 1024;
/// Bytes of an event with one token. The buffer is as large as the largest burst so far, and prefetching all of it would stall the core.
const USUAL_CHUNK: usize = 320;
/// Time for the last bytes of a finished upstream to come in; after it the connection is closed instead of used again.
const LINGER: Duration = Duration::from_millis(100);
