//! The vendor's response to a pass-through call, and the call's record.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::{HeaderName, HeaderValue, StatusCode};
use secrecy::ExposeSecret;
use tidegate_http::ResponseHead;
use tidegate_ledger::Ending;
use tidegate_routing::{AttemptEnd, AttemptPlan};
use tidegate_wire::FailureKind;
use tokio::time::Sleep;

use crate::net::body::{ChunkStream, EdgeBody};
use crate::net::reply::{Content, Reply};
use crate::net::upstream::ResponseBody;
use crate::pipeline::relayed::Relayed;
use crate::records::finished::End;
use crate::traffic::failure::{AttemptDetails, AttemptFailure, seen};

pub(super) type Upstream = (ResponseHead, ResponseBody);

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

/// `own_url` is the address of the provider's routes at this gateway.
pub(super) fn relay(mut relayed: Relayed, attempt: &AttemptPlan, (head, body): Upstream, own_url: &str) -> Reply {
    let status = head.status;
    relayed.responded();
    // A vendor's limits and permissions differ by path, so only its own failures count for the provider's health.
    let end = match status.as_u16() {
        ..400 => AttemptEnd::Success,
        status @ 500.. => AttemptEnd::Server(status),
        status => AttemptEnd::Rejected(status),
    };
    relayed.end_attempt(end, AttemptDetails { status: Some(status.as_u16()), ..AttemptDetails::default() });
    let generation = &relayed.generation;
    let state = &generation.context.state;
    let mut reply = Reply::whole(status, Content::Nothing, Bytes::new()).with_id(&generation.context.arrived.id);
    let header = |name| Some((HeaderName::from_static(name), HeaderValue::from_bytes(head.fields.get(name)?).ok()?));
    reply.headers.extend(RELAYED_HEADERS.into_iter().filter_map(header));
    let provider = &state.target(attempt.endpoint).provider;
    let secret = state.credential_query(attempt.credential).map(ExposeSecret::expose_secret);
    let address = |name| {
        let url = at_gateway(head.fields.text(name)?, &provider.info.base_url, &provider.origin.base_path, own_url);
        Some((HeaderName::from_static(name), HeaderValue::try_from(without_parameter(&url, secret)).ok()?))
    };
    reply.headers.extend(POLLING_HEADERS.into_iter().filter_map(address));
    // A browser must not run a stored file as a page of the gateway.
    reply.headers.insert(http::header::CONTENT_SECURITY_POLICY, HeaderValue::from_static("sandbox"));
    let deadline = Box::pin(tokio::time::sleep(generation.deadline().since(generation.now())));
    let relay = Relay { relayed, body: Some(body), deadline, status, is_broken: false, revocations_seen: 0 };
    if status != StatusCode::NO_CONTENT {
        reply.body = EdgeBody::stream(relay);
    }
    reply
}

/// An SDK polls the address with its API key, so one below the provider's base URL must lead to the gateway.
fn at_gateway(url: &str, base_url: &str, base_path: &str, own_url: &str) -> String {
    let below = url.strip_prefix(base_url.trim_end_matches('/')).or_else(|| url.strip_prefix(base_path).filter(|_| url.starts_with('/')));
    below
        .filter(|below| below.starts_with('/') && !below.starts_with("//"))
        .map_or_else(|| url.to_owned(), |below| format!("{own_url}{below}"))
}

/// Some providers repeat the query that has the credential.
fn without_parameter(url: &str, parameter: Option<&str>) -> String {
    let Some(((path, query), parameter)) = url.split_once('?').zip(parameter) else { return url.to_owned() };
    format!("{path}?{}", query.split('&').filter(|one| *one != parameter).collect::<Vec<_>>().join("&"))
}

/// The call is settled at the end of the body, or when this is dropped: the vendor has done its work, whether or not the client reads on.
struct Relay {
    relayed: Relayed,
    /// `None` after the end.
    body: Option<ResponseBody>,
    deadline: Pin<Box<Sleep>>,
    status: StatusCode,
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
        self.relayed.settle(End { ending, status: self.status.as_u16(), error_type }, None);
    }
}

impl ChunkStream for Relay {
    fn prefetch(&mut self) {}

    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        while let Some(body) = &mut self.body {
            let generation = &self.relayed.generation;
            let revoked = &generation.worker.shared.access.revoked_keys;
            let is_cut = revoked.includes(|| &generation.context.principal.public_id, &mut self.revocations_seen)
                || self.deadline.as_mut().poll(context).is_ready();
            match if is_cut { None } else { Some(ready!(body.poll_data(context))) } {
                Some(Some(Ok(chunk))) if chunk.is_empty() => {}
                Some(Some(Ok(chunk))) => {
                    self.relayed.delivered(&chunk);
                    return Poll::Ready(Some(chunk));
                }
                end => {
                    self.body = None;
                    self.is_broken = !matches!(end, Some(None));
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

const RELAYED_HEADERS: [&str; 8] =
    ["content-type", "content-encoding", "content-disposition", "content-range", "etag", "retry-after", "retry-after-ms", "operation-id"];
/// They have the address of a job that has begun.
const POLLING_HEADERS: [&str; 3] = ["location", "operation-location", "azure-asyncoperation"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_below_the_base_url_leads_to_the_gateway() {
        for (given, relayed) in [
            ("https://vendor.example/v1/jobs/7?a=1", "https://edge/pass-through/ocr/jobs/7?a=1"),
            ("/v1/jobs/7?key=secret&a=1", "https://edge/pass-through/ocr/jobs/7?a=1"),
            ("https://vendor.example/v10/jobs/7", "https://vendor.example/v10/jobs/7"),
            ("https://files.example/v1/7", "https://files.example/v1/7"),
        ] {
            let url = at_gateway(given, "https://vendor.example/v1/", "/v1", "https://edge/pass-through/ocr");
            assert_eq!(without_parameter(&url, Some("key=secret")), relayed);
        }
    }
}
