//! The failure taxonomy: the ways in which an attempt can end, and the consequences of each.
//!
//! For every way an attempt can end, one table decides whether the request may go elsewhere, and whose fault it was.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// What the edge saw of one attempt.
#[derive(Clone, Debug, PartialEq)]
pub struct AttemptOutcome {
    /// How it ended.
    pub end: AttemptEnd,
    /// From the start of the attempt to the first token; only for streamed responses.
    pub first_token: Option<Duration>,
    /// From the start of the attempt to its end.
    pub elapsed: Duration,
    /// Prompt tokens that were not read from a cache; they set the size class of the first-token sample.
    pub prompt_tokens: u32,
    /// Output tokens, if known.
    pub output_tokens: Option<u32>,
    /// What the provider asked for.
    pub retry_after: Option<Duration>,
    /// What the provider said about the account's rate limits.
    pub rate: Option<RateHint>,
    /// It has failed after the provider had done work that it may bill.
    pub has_worked: bool,
}

impl AttemptOutcome {
    /// An outcome that has only its end and duration.
    pub fn new(end: AttemptEnd, elapsed: Duration) -> AttemptOutcome {
        AttemptOutcome {
            end,
            first_token: None,
            elapsed,
            prompt_tokens: 0,
            output_tokens: None,
            retry_after: None,
            rate: None,
            has_worked: false,
        }
    }

    /// Label from a fixed set, for metrics.
    pub fn label(&self) -> &'static str {
        self.end.label()
    }
}

/// Rate limits as the provider's headers state them.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RateHint {
    /// Smallest remaining share over all dimensions (requests, tokens), 0 to 1.
    pub remaining_ratio: f32,
    /// Time until that dimension is full again.
    pub reset: Option<Duration>,
}

/// How an attempt ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AttemptEnd {
    /// A complete response.
    Success,
    /// No connection: name resolution, TCP, TLS.
    Connect,
    /// No first byte in time.
    FirstTokenTimeout,
    /// A server error with this status.
    Server(u16),
    /// The provider says that it is overloaded (a 529, or a body that says so).
    Overloaded,
    /// 429 because of the rate limit.
    RateLimited,
    /// The account is out of credit, spend or quota.
    CreditExhausted,
    /// The credential was not accepted.
    Unauthorized,
    /// The provider has closed or suspended the account.
    AccountDisabled,
    /// The provider has withdrawn the credential, because it was found in public.
    KeyLeaked,
    /// The provider does not serve the place that the account, or this edge, is in.
    WrongRegion,
    /// The account works, but the request is more than its credit or its limits allow.
    TooLargeForAccount,
    /// 403 that does not mention the key: a geographic, legal or permission rule. It says nothing about the endpoint's health, and nothing about
    /// the account: if we blocked the account for every client, one rejected request would cause an outage.
    Forbidden,
    /// The provider does not know the model.
    ModelNotFound,
    /// The client's fault, with this status.
    Rejected(u16),
    /// The client's own limit for this provider or this model, or the queue of an inference server, has no room: nothing was sent.
    OverLimit,
    /// The response broke off after it had been relayed in part.
    Cut,
    /// Silence in the middle of a response.
    IdleTimeout,
    /// The response could not be understood.
    Malformed,
    /// The response had no content.
    Empty,
    /// The client left, or we were told to stop.
    Cancelled,
}

impl AttemptEnd {
    /// Label from a fixed set, for metrics.
    pub const fn label(self) -> &'static str {
        match self {
            AttemptEnd::Success => "success",
            AttemptEnd::Connect => "connect",
            AttemptEnd::FirstTokenTimeout => "first_token_timeout",
            AttemptEnd::Server(_) => "server_error",
            AttemptEnd::Overloaded => "overloaded",
            AttemptEnd::RateLimited => "rate_limited",
            AttemptEnd::CreditExhausted => "credit_exhausted",
            AttemptEnd::Unauthorized => "unauthorized",
            AttemptEnd::AccountDisabled => "account_disabled",
            AttemptEnd::KeyLeaked => "key_leaked",
            AttemptEnd::WrongRegion => "wrong_region",
            AttemptEnd::TooLargeForAccount => "too_large_for_account",
            AttemptEnd::Forbidden => "forbidden",
            AttemptEnd::ModelNotFound => "model_not_found",
            AttemptEnd::Rejected(_) => "rejected",
            AttemptEnd::OverLimit => "over_limit",
            AttemptEnd::Cut => "cut",
            AttemptEnd::IdleTimeout => "idle_timeout",
            AttemptEnd::Malformed => "malformed",
            AttemptEnd::Empty => "empty",
            AttemptEnd::Cancelled => "cancelled",
        }
    }

    /// Whether another endpoint of the same model might do better. Only meaningful before the first relayed byte.
    pub const fn retry_elsewhere(self) -> bool {
        !matches!(self.next_step(), NextStep::Stop)
    }

    /// Whether the same attempt may well succeed a moment later, so that an SDK would retry it.
    pub const fn is_transient(self) -> bool {
        use AttemptEnd as End;
        matches!(self, End::Connect | End::FirstTokenTimeout | End::Server(_) | End::Overloaded | End::RateLimited | End::OverLimit)
    }

    /// Why the account must not be used for a while; `None` if it may.
    pub const fn blocks_account(self) -> Option<BlockReason> {
        match self {
            AttemptEnd::CreditExhausted => Some(BlockReason::CreditExhausted),
            AttemptEnd::Unauthorized => Some(BlockReason::Unauthorized),
            AttemptEnd::AccountDisabled => Some(BlockReason::AccountDisabled),
            AttemptEnd::KeyLeaked => Some(BlockReason::KeyLeaked),
            AttemptEnd::WrongRegion => Some(BlockReason::WrongRegion),
            _ => None,
        }
    }

    /// Whether the provider itself failed. Only a retry after such a failure is paid from the retry budget, which protects a provider in trouble
    /// from the load of retries: a rejection costs the provider almost nothing, and a faulty request or a dead account must not use up the retries
    /// that the next client needs.
    pub(crate) const fn is_providers_failure(self) -> bool {
        self.blocks_account().is_none()
            && !matches!(self, AttemptEnd::Forbidden | AttemptEnd::TooLargeForAccount | AttemptEnd::Rejected(_) | AttemptEnd::OverLimit)
    }

    /// What the plan does next.
    pub(crate) const fn next_step(self) -> NextStep {
        match self {
            AttemptEnd::Connect
            | AttemptEnd::FirstTokenTimeout
            | AttemptEnd::Server(_)
            | AttemptEnd::Overloaded
            | AttemptEnd::ModelNotFound
            | AttemptEnd::Malformed
            | AttemptEnd::Empty => NextStep::Elsewhere,
            AttemptEnd::RateLimited
            | AttemptEnd::CreditExhausted
            | AttemptEnd::Unauthorized
            | AttemptEnd::AccountDisabled
            | AttemptEnd::KeyLeaked
            | AttemptEnd::WrongRegion
            | AttemptEnd::Forbidden
            | AttemptEnd::TooLargeForAccount
            // A file or a container exists only in the account that has made it.
            | AttemptEnd::Rejected(404) => NextStep::OtherCredential,
            AttemptEnd::Rejected(_) => NextStep::SecondOpinion,
            AttemptEnd::OverLimit => NextStep::OtherProvider,
            AttemptEnd::Success | AttemptEnd::Cut | AttemptEnd::IdleTimeout | AttemptEnd::Cancelled => NextStep::Stop,
        }
    }
}

/// What the plan does after an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NextStep {
    /// The request is over, well or badly.
    Stop,
    /// Another endpoint.
    Elsewhere,
    /// Another credential of the same endpoint, else another endpoint.
    OtherCredential,
    /// An endpoint of another provider. Nothing was sent to this one, so it counts neither as an attempt nor against the retry budget.
    OtherProvider,
    /// One other provider of the model, because providers reject different things. If that one rejects as well, its author, and then the next model.
    SecondOpinion,
}

/// Why something must not be used for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BlockReason {
    /// The rate limit.
    RateLimited,
    /// No credit left.
    CreditExhausted,
    /// Not accepted by the provider.
    Unauthorized,
    /// Closed or suspended by the provider.
    AccountDisabled,
    /// Withdrawn by the provider, because it was found in public.
    KeyLeaked,
    /// The provider does not serve the place that the account, or this edge, is in.
    WrongRegion,
}

impl BlockReason {
    /// Label from a fixed set, for metrics and logs.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::RateLimited => "rate_limited",
            Self::CreditExhausted => "credit_exhausted",
            Self::Unauthorized => "unauthorized",
            Self::AccountDisabled => "account_disabled",
            Self::KeyLeaked => "key_leaked",
            Self::WrongRegion => "wrong_region",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clients_fault_or_departure_hurts_nobody() {
        for end in [AttemptEnd::Rejected(400), AttemptEnd::Rejected(413), AttemptEnd::TooLargeForAccount, AttemptEnd::Cancelled] {
            assert_eq!(crate::FailureCause::of(end), None);
            assert!(end.blocks_account().is_none());
        }
    }

    #[test]
    fn an_account_failure_is_not_an_endpoint_failure() {
        for end in [AttemptEnd::RateLimited, AttemptEnd::CreditExhausted, AttemptEnd::Unauthorized, AttemptEnd::Forbidden] {
            assert_eq!(crate::FailureCause::of(end), None);
            assert!(end.retry_elsewhere());
        }
    }

    #[test]
    fn nothing_is_retried_after_bytes_were_relayed() {
        for end in [AttemptEnd::Success, AttemptEnd::Cut, AttemptEnd::IdleTimeout, AttemptEnd::Cancelled] {
            assert_eq!(end.next_step(), NextStep::Stop);
        }
    }
}
