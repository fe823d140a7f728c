//! Classifies failed attempts for routing.

use std::time::Duration;

use tidegate_routing::{AttemptEnd, RateHint};
use tidegate_wire::{ErrorType, Facts, Failure, FailureKind};

use crate::net::shortage::Shortage;
use crate::spend::quota::Rejected;

/// An attempt that failed before anything was relayed.
pub(crate) struct AttemptFailure {
    pub(crate) end: AttemptEnd,
    pub(crate) details: AttemptDetails,
    pub(crate) failure: Failure,
    /// The field to blame, when the request cannot be put into this provider's dialect.
    pub(crate) param: Option<String>,
    /// The client's limit that rejected it.
    pub(crate) rejected: Option<Box<Rejected>>,
}

impl AttemptFailure {
    pub(crate) fn of(end: AttemptEnd, failure: Failure) -> Box<Self> {
        let details = AttemptDetails { status: failure.status, retry_after: failure.retry_after, ..AttemptDetails::default() };
        Box::new(Self { end, details, failure, param: None, rejected: None })
    }
}

impl From<Shortage> for Box<AttemptFailure> {
    /// Nothing was sent. Another provider may still have an idle connection.
    fn from(shortage: Shortage) -> Self {
        let failure = Failure { provider_code: Some(LOCAL_SHORTAGE.to_owned()), ..seen(FailureKind::Overloaded, shortage.to_string()) };
        Box::new(AttemptFailure { end: AttemptEnd::OverLimit, details: AttemptDetails::default(), failure, param: None, rejected: None })
    }
}

/// The code of an attempt that failed for a [`Shortage`].
pub(crate) const LOCAL_SHORTAGE: &str = "local_shortage";

/// What is known about an attempt when it ends.
#[derive(Debug, Default)]
pub(crate) struct AttemptDetails {
    pub(crate) status: Option<u16>,
    pub(crate) retry_after: Option<Duration>,
    pub(crate) rate: Option<RateHint>,
    pub(crate) output_tokens: Option<u32>,
    /// The prompt tokens that were not read from a cache, if any was.
    pub(crate) uncached_tokens: Option<u32>,
    pub(crate) upstream_id: Option<String>,
    /// See [`AttemptOutcome::has_worked`](tidegate_routing::AttemptOutcome::has_worked).
    pub(crate) has_worked: bool,
    /// It has only opened a session. Health goes by the session's turns, or each opening would end a run of failed ones.
    pub(crate) is_handshake: bool,
    /// What is known of a response that is unusable, and that the provider bills nevertheless.
    pub(crate) billed: Option<Box<Facts>>,
}

impl AttemptDetails {
    /// Of a response with status 200.
    pub(crate) fn of_response(facts: &Facts, rate: Option<RateHint>) -> Self {
        let usage = facts.usage.as_ref();
        Self {
            status: Some(200),
            rate,
            output_tokens: usage.and_then(|usage| u32::try_from(usage.completion_tokens).ok()),
            uncached_tokens: usage
                .filter(|usage| usage.cached_tokens > 0)
                .and_then(|usage| u32::try_from(usage.prompt_tokens.saturating_sub(usage.cached_tokens)).ok()),
            upstream_id: facts.upstream_id.clone(),
            ..Self::default()
        }
    }
}

/// What a provider's failure means for routing: the seam between `wire` and `routing`.
pub(crate) fn end_of(failure: &Failure) -> AttemptEnd {
    match failure.kind {
        FailureKind::RateLimited => AttemptEnd::RateLimited,
        FailureKind::CreditExhausted => AttemptEnd::CreditExhausted,
        FailureKind::Unauthorized => AttemptEnd::Unauthorized,
        FailureKind::AccountDisabled => AttemptEnd::AccountDisabled,
        FailureKind::KeyLeaked => AttemptEnd::KeyLeaked,
        FailureKind::WrongRegion => AttemptEnd::WrongRegion,
        FailureKind::TooLargeForAccount => AttemptEnd::TooLargeForAccount,
        FailureKind::Forbidden => AttemptEnd::Forbidden,
        FailureKind::ModelNotFound => AttemptEnd::ModelNotFound,
        FailureKind::NotFound => AttemptEnd::Rejected(404),
        FailureKind::ContextLength => AttemptEnd::Rejected(400),
        // Xiaomi's is 421, which clients send again.
        FailureKind::ContentPolicy => AttemptEnd::Rejected(failure.status.filter(|status| matches!(status, 403 | 451)).unwrap_or(400)),
        FailureKind::InvalidRequest | FailureKind::ForeignReasoning | FailureKind::PayloadTooLarge | FailureKind::Unprocessable => {
            AttemptEnd::Rejected(failure.status.filter(|status| (400..500).contains(status)).unwrap_or(400))
        }
        FailureKind::Timeout => AttemptEnd::Server(failure.status.filter(|status| *status >= 500).unwrap_or(504)),
        FailureKind::Server | FailureKind::Cut => AttemptEnd::Server(failure.status.filter(|status| *status >= 500).unwrap_or(502)),
        FailureKind::Overloaded => AttemptEnd::Overloaded,
        FailureKind::Malformed => AttemptEnd::Malformed,
        FailureKind::Empty => AttemptEnd::Empty,
    }
}

/// A failure that we saw ourselves, in our own words.
pub(crate) fn seen(kind: FailureKind, message: impl Into<String>) -> Failure {
    let error_type = if kind == FailureKind::Timeout { ErrorType::Timeout } else { ErrorType::ProviderUnavailable };
    Failure { error_type, ..Failure::seen(kind, message) }
}
