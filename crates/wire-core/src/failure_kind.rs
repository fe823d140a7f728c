//! What a failure can mean.

use serde::Deserialize;

use crate::error::ErrorType;

/// The meanings a failure can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureKind {
    /// Too many requests or tokens for now.
    RateLimited,
    /// The account has no money left; waiting does not help.
    CreditExhausted,
    /// The credential is not accepted.
    Unauthorized,
    /// The vendor has closed or suspended the account.
    AccountDisabled,
    /// The vendor has withdrawn the credential, because it was found in public.
    KeyLeaked,
    /// The vendor does not serve the place where this account or this gateway is.
    WrongRegion,
    /// The account works, but this request is more than its credit or its limits allow.
    TooLargeForAccount,
    /// The credential is accepted but may not do this.
    Forbidden,
    /// The provider does not serve this model.
    ModelNotFound,
    /// The account has no file, container or other object that the request names. Another account may.
    NotFound,
    /// The prompt is longer than the model's context.
    ContextLength,
    /// The provider's content policy rejected.
    ContentPolicy,
    /// The request contains earlier reasoning of the model that belongs to another account. It may succeed without it.
    ForeignReasoning,
    /// The request itself is wrong.
    InvalidRequest,
    /// The body is too large for this provider.
    PayloadTooLarge,
    /// The provider understood the request but cannot process it.
    Unprocessable,
    /// The upstream, or something between us and it, ran out of time.
    Timeout,
    /// The upstream failed.
    Server,
    /// The upstream has no capacity now.
    Overloaded,
    /// The response does not follow the dialect.
    Malformed,
    /// The response was well-formed but empty.
    Empty,
    /// The body ended before the response was complete.
    Cut,
}

impl FailureKind {
    /// Whether the cause is the account, or its limits: another account at the same provider may serve the same request.
    pub fn is_about_account(self) -> bool {
        matches!(
            self,
            Self::CreditExhausted
                | Self::Unauthorized
                | Self::AccountDisabled
                | Self::KeyLeaked
                | Self::WrongRegion
                | Self::TooLargeForAccount
        )
    }

    pub(crate) fn is_about_request(self) -> bool {
        matches!(self, Self::ContextLength | Self::ContentPolicy | Self::ForeignReasoning | Self::PayloadTooLarge | Self::Unprocessable)
    }

    /// The word for metrics and logs.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::RateLimited => "rate_limited",
            Self::CreditExhausted => "credit_exhausted",
            Self::Unauthorized => "unauthorized",
            Self::AccountDisabled => "account_disabled",
            Self::KeyLeaked => "key_leaked",
            Self::WrongRegion => "wrong_region",
            Self::TooLargeForAccount => "too_large_for_account",
            Self::Forbidden => "forbidden",
            Self::ModelNotFound => "model_not_found",
            Self::NotFound => "not_found",
            Self::ContextLength => "context_length",
            Self::ContentPolicy => "content_policy",
            Self::InvalidRequest => "invalid_request",
            Self::ForeignReasoning => "foreign_thoughts",
            Self::PayloadTooLarge => "payload_too_large",
            Self::Unprocessable => "unprocessable",
            Self::Timeout => "timeout",
            Self::Server => "server",
            Self::Overloaded => "overloaded",
            Self::Malformed => "malformed",
            Self::Empty => "empty",
            Self::Cut => "cut",
        }
    }

    /// What clients are told. Trouble with *our* account at the provider does not concern them: for them, the provider is unavailable.
    pub(crate) fn error_type(self) -> ErrorType {
        match self {
            Self::RateLimited => ErrorType::RateLimitExceeded,
            Self::Forbidden => ErrorType::PermissionDenied,
            Self::ModelNotFound | Self::NotFound => ErrorType::NotFound,
            Self::ContextLength => ErrorType::ContextLengthExceeded,
            Self::ContentPolicy => ErrorType::ContentPolicyViolation,
            Self::InvalidRequest | Self::ForeignReasoning => ErrorType::InvalidRequest,
            Self::PayloadTooLarge | Self::TooLargeForAccount => ErrorType::PayloadTooLarge,
            Self::Unprocessable => ErrorType::Unprocessable,
            Self::Timeout => ErrorType::Timeout,
            Self::Overloaded => ErrorType::ProviderOverloaded,
            Self::CreditExhausted
            | Self::Unauthorized
            | Self::AccountDisabled
            | Self::KeyLeaked
            | Self::WrongRegion
            | Self::Server
            | Self::Malformed
            | Self::Empty
            | Self::Cut => ErrorType::ProviderUnavailable,
        }
    }
}
