//! Attempts that are dropped before their response has ended.
//!
//! Closing the connection stops some providers. The others finish the response and bill it, so the edge reads on to learn its usage.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BytesMut;
use futures_util::future::BoxFuture;
use tidegate_routing::AttemptPlan;
use tidegate_wire::{StreamReader, prefetch};
use tokio::time::{Instant, timeout_at};

use super::{Found, UpstreamResponse};
use crate::context::{Billed, Remainder, RequestContext};
use crate::net::upstream::ResponseBody;
use crate::traffic::failure::AttemptFailure;

type AttemptResult = Result<Found, Box<AttemptFailure>>;

/// The sending of an attempt, up to its first token.
pub(crate) struct Exchange {
    /// `None` once it has ended.
    work: Option<BoxFuture<'static, AttemptResult>>,
    context: Arc<RequestContext>,
    attempt: AttemptPlan,
}

impl Exchange {
    pub(super) fn new(context: Arc<RequestContext>, attempt: AttemptPlan, work: BoxFuture<'static, AttemptResult>) -> Self {
        Self { work: Some(work), context, attempt }
    }
}

impl Future for Exchange {
    type Output = AttemptResult;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<AttemptResult> {
        let Some(work) = &mut self.work else { return Poll::Pending };
        prefetch(&**work);
        let outcome = ready!(work.as_mut().poll(context));
        self.work = None;
        Poll::Ready(outcome)
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        let Some(work) = self.work.take() else { return };
        if self.context.live.has_reached(self.attempt.number) && self.context.is_billed_after_cancel(&self.attempt) {
            self.context.live.keep_remainder(Remainder { attempt: self.attempt.number, reading: Box::pin(read_response(work)) });
        }
    }
}

async fn read_response(work: BoxFuture<'static, AttemptResult>) -> Billed {
    match work.await.map(|found| found.response) {
        Ok(UpstreamResponse::Complete(complete)) => Billed::Whole(complete.0.facts().clone()),
        Ok(UpstreamResponse::Stream(stream)) => read_stream(stream.body, stream.reader, stream.finished, Rest::All).await,
        Err(failed) => failed.details.billed.map_or(Billed::Nothing, |facts| Billed::Partial(*facts)),
    }
}

/// How much of a stream to read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rest {
    All,
    /// Its usage, if that comes next. More output ends the reading, which stops the provider.
    Usage,
}

/// Reads a stream, and discards its events.
pub(crate) async fn read_stream(mut body: ResponseBody, mut reader: StreamReader, mut is_finished: bool, rest: Rest) -> Billed {
    let mut discarded = BytesMut::new();
    let usage_due = Instant::now() + USAGE_WITHIN;
    while !is_finished {
        let data = match rest {
            Rest::All => body.data().await,
            Rest::Usage
                if reader.may_have_ended()
                    && let Ok(data) = timeout_at(usage_due, body.data()).await =>
            {
                data
            }
            Rest::Usage => return Billed::Partial(reader.facts().clone()),
        };
        let progress = match data {
            Some(Ok(data)) => reader.push(data, &mut discarded).ok().map(|progress| progress.finished),
            Some(Err(_)) => None,
            None => reader.end_into(&mut discarded).ok().map(|()| true),
        };
        let Some(has_ended) = progress.filter(|_| reader.pending() <= LARGEST_EVENT) else {
            return Billed::Partial(reader.facts().clone());
        };
        is_finished = has_ended;
        discarded.clear();
    }
    Billed::Whole(reader.facts().clone())
}

/// Enough for an image. Nobody waits for these streams, so they take nothing from the memory budget, and a larger event leaves an estimate.
const LARGEST_EVENT: usize = 8 << 20;
/// A model that thinks on in silence is paid for this much longer.
const USAGE_WITHIN: Duration = Duration::from_secs(3);
