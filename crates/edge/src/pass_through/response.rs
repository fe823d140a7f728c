//! The vendor's response to a pass-through call, and the call's record.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::{HeaderName, HeaderValue, StatusCode};
use tidegate_http::ResponseHead;
use tidegate_ledger::{Ending, Money, Usage};
use tidegate_routing::AttemptEnd;
use tidegate_wire::{Facts, FailureKind};
use tokio::time::Sleep;

use crate::health::failure::{AttemptDetails, AttemptFailure, seen};
use crate::net::body::{ChunkStream, EdgeBody};
use crate::net::reply::{Content, Reply};
use crate::net::upstream::ResponseBody;
use crate::pipeline::generation::Generation;
use crate::records::finished::End;

type Upstream = (ResponseHead, ResponseBody);

/// Rejects the responses that the client does not get.
pub(super) fn accept(upstream: Upstream) -> Result<Upstream, Box<AttemptFailure>> {
    let message = match upstream.0.status.as_u16() {
        300..=399 => "The provider redirects this call, and the gateway follows no redirect",
        // A client would take it for a problem of its own key, and the body may repeat the credential.
        401 => "The provider does not accept the gateway's credential for this call",
        _ => return Ok(upstream),
    };
    // The client chooses the path, so neither says anything about the provider's other paths.
    Err(AttemptFailure::of(AttemptEnd::Rejected(502), seen(FailureKind::InvalidRequest, message)))
}

pub(super) fn relay(mut generation: Box<Generation>, (head, body): Upstream, price: Option<Money>) -> Reply {
    let (status, now) = (head.status, generation.now());
    generation.record_first_response(now);
    generation.committed();
    // A vendor's limits and permissions differ by path, so only its own failures count for the provider's health.
    let end = match status.as_u16() {
        ..400 => AttemptEnd::Success,
        status @ 500.. => AttemptEnd::Server(status),
        status => AttemptEnd::Rejected(status),
    };
    generation.end_attempt(end, AttemptDetails { status: Some(status.as_u16()), ..AttemptDetails::default() });
    let mut reply = Reply::whole(status, Content::Nothing, Bytes::new()).with_id(&Arc::clone(&generation.context.arrived.id));
    let header = |name| Some((HeaderName::from_static(name), HeaderValue::from_bytes(head.fields.get(name)?).ok()?));
    reply
        .headers
        .extend(["content-type", "content-encoding", "content-disposition", "content-range", "retry-after"].into_iter().filter_map(header));
    // A browser must not run a stored file as a page of the gateway.
    reply.headers.insert(http::header::CONTENT_SECURITY_POLICY, HeaderValue::from_static("sandbox"));
    let deadline = Box::pin(tokio::time::sleep(generation.deadline().since(now)));
    let relay = Relay { generation, body: Some(body), deadline, status, price, is_broken: false, revocations_seen: 0 };
    if status != StatusCode::NO_CONTENT {
        reply.body = EdgeBody::stream(relay);
    }
    reply
}

/// The call is settled at the end of the body, or when this is dropped: the vendor has done its work, whether or not the client reads on.
struct Relay {
    generation: Box<Generation>,
    /// `None` after the end.
    body: Option<ResponseBody>,
    deadline: Pin<Box<Sleep>>,
    status: StatusCode,
    price: Option<Money>,
    is_broken: bool,
    revocations_seen: u64,
}

impl Relay {
    fn settle(&mut self) {
        let (ending, error_type) = match self.status.as_u16() {
            ..400 => (Ending::Completed, ""),
            429 => (Ending::Failed, "rate_limit_exceeded"),
            500.. => (Ending::Failed, "provider_unavailable"),
            _ => (Ending::Failed, "invalid_request"),
        };
        let facts = Facts { usage: Some(Usage::default()), ..Facts::default() };
        let mut bill = self.generation.bill(ending, &facts);
        if ending == Ending::Completed {
            bill.charge_per_call(self.price, &self.generation.context);
        }
        self.generation.settle(End { ending, status: self.status.as_u16(), error_type }, &facts, &bill);
    }
}

impl ChunkStream for Relay {
    fn prefetch(&mut self) {}

    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        while let Some(body) = &mut self.body {
            let (shared, caller) = (&self.generation.worker.shared, &self.generation.context.caller);
            let is_cut = shared.revoked_keys.includes(|| &caller.public_id, &mut self.revocations_seen)
                || self.deadline.as_mut().poll(context).is_ready();
            match if is_cut { None } else { Some(ready!(body.poll_data(context))) } {
                Some(Some(Ok(chunk))) if chunk.is_empty() => {}
                Some(Some(Ok(chunk))) => return Poll::Ready(Some(chunk)),
                end => {
                    (self.body, self.is_broken) = (None, !matches!(end, Some(None)));
                    self.settle();
                }
            }
        }
        Poll::Ready(None)
    }

    fn has_said_all(&self) -> bool {
        self.is_done()
    }

    fn is_done(&self) -> bool {
        self.body.is_none() && !self.is_broken
    }

    fn is_broken(&self) -> bool {
        self.is_broken
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.settle();
    }
}
