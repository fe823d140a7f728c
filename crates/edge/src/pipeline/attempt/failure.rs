//! The failures that an attempt can end with, and which of them the provider bills.

use std::sync::atomic::Ordering;

use tidegate_routing::{AttemptEnd, RateHint};
use tidegate_wire::{Call, Facts, Failure, FailureKind, FinishReason, RequestError};

use super::UpstreamResponse;
use crate::active_config::state::Target;
use crate::net::shortage::Shortage;
use crate::net::upstream::SendError;
use crate::provider_client::NotSent;
use crate::traffic::failure::{AttemptFailure, end_of, seen};

/// The failure of a hedge for which the vendor's limit has no room.
pub(crate) fn without_room() -> Box<AttemptFailure> {
    failed(AttemptEnd::OverLimit, seen(FailureKind::RateLimited, "the provider's rate limit has no room for a hedge"))
}

/// The failure of a hedge that the client's budget does not cover.
pub(crate) fn without_budget() -> Box<AttemptFailure> {
    failed(AttemptEnd::OverLimit, seen(FailureKind::RateLimited, "a budget of the client has no room for a hedge"))
}

/// The failure of a relayed or signed call that got no response.
pub(crate) fn not_inquired(error: &NotSent, target: &Target) -> Box<AttemptFailure> {
    match error {
        NotSent::Failed(error) => not_sent(error, target),
        NotSent::Unprepared(_) => failed(AttemptEnd::Connect, seen(FailureKind::Server, "the request to the provider cannot be prepared")),
        NotSent::WithoutToken(cause) => Shortage::now().map_or_else(|| without_token(cause), Into::into),
    }
}

/// Like a credential that the provider rejects: it is blocked, and tried again. Only operators see the message.
fn without_token(cause: &str) -> Box<AttemptFailure> {
    failed(AttemptEnd::Unauthorized, seen(FailureKind::Unauthorized, format!("the gateway has no token for this provider: {cause}")))
}

#[cold]
pub(super) fn not_sent(error: &SendError, target: &Target) -> Box<AttemptFailure> {
    match error {
        _ if error.is_certificate_rejected() => {
            let message = format!("the provider does not accept the gateway's client certificate (`tls.cert`): {error}");
            failed(AttemptEnd::Unauthorized, seen(FailureKind::Unauthorized, message))
        }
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

/// The request cannot be written in this dialect: the client's fault, and no reason to blame the endpoint.
pub(super) fn not_encodable(error: RequestError) -> Box<AttemptFailure> {
    let failure = Failure { status: Some(error.status), error_type: error.error_type, ..seen(FailureKind::InvalidRequest, error.message) };
    Box::new(AttemptFailure { param: error.param, ..*with_details(failure, AttemptEnd::Rejected(error.status), None) })
}

/// The provider bills a response that is over the gateway's limit, and is not to blame for it.
pub(super) fn over_own_limit(failure: Failure, rate: Option<RateHint>) -> Box<AttemptFailure> {
    let mut failed = with_details(failure, AttemptEnd::Rejected(502), rate);
    failed.details.billed = Some(Box::default());
    failed
}

/// With Anthropic's `fallbacks`, a refusal is a failure of the model, as long as the client has got nothing.
#[inline]
pub(super) fn refusal(call: &Call, response: &UpstreamResponse) -> Option<Box<AttemptFailure>> {
    let facts = match response {
        UpstreamResponse::Stream(stream) => stream.reader.facts(),
        UpstreamResponse::Complete(complete) => complete.0.facts(),
    };
    // Other reasons include the operator's own filters, which no fallback may bypass.
    let is_refusal = facts.finish_reason == Some(FinishReason::ContentFilter) && facts.native_finish_reason.as_deref() == Some("refusal");
    (is_refusal && call.setting("fallbacks").is_some()).then(|| {
        let mut failed = failed(AttemptEnd::Rejected(400), seen(FailureKind::ContentPolicy, "the model has refused the request"));
        failed.details.billed = Some(Box::new(facts.clone()));
        failed
    })
}

pub(super) fn empty(facts: &Facts, rate: Option<RateHint>) -> Box<AttemptFailure> {
    billed(with_details(seen(FailureKind::Empty, "the response was empty"), AttemptEnd::Empty, rate), facts)
}

/// A provider bills a response that the gateway cannot read, and an empty one that has usage. It does not bill its own errors.
pub(super) fn billed(mut failed: Box<AttemptFailure>, facts: &Facts) -> Box<AttemptFailure> {
    if failed.end == AttemptEnd::Malformed || (failed.end == AttemptEnd::Empty && facts.usage.is_some()) {
        failed.details.billed = Some(Box::new(facts.clone()));
    }
    failed
}

/// A failure that was found in a successful response of `target`.
pub(super) fn reported(failure: Failure, target: &Target, rate: Option<RateHint>) -> Box<AttemptFailure> {
    let failure = failure.meant_by(&target.provider.info);
    let end = end_of(&failure);
    with_details(failure, end, rate)
}

pub(super) fn failed(end: AttemptEnd, failure: Failure) -> Box<AttemptFailure> {
    with_details(failure, end, None)
}

pub(super) fn with_details(failure: Failure, end: AttemptEnd, rate: Option<RateHint>) -> Box<AttemptFailure> {
    let mut failed = AttemptFailure::of(end, failure);
    failed.details.rate = rate;
    failed
}
