//! Errors returned to clients: the fixed set of error types, and their JSON body.

use std::time::Duration;

use tidegate_json::Json;

/// A request that was rejected before any upstream saw it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct RequestError {
    /// HTTP status to respond with.
    pub status: u16,
    /// The error type that clients see.
    pub error_type: ErrorType,
    /// Path of the offending field, such as `messages[2].role`.
    pub param: Option<String>,
    /// What is wrong, safe to show. Never contains the value of a field that may hold prompt text.
    pub message: String,
}

impl RequestError {
    /// A 400 that names the wrong field.
    pub fn invalid(param: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            status: ErrorType::InvalidRequest.status(),
            error_type: ErrorType::InvalidRequest,
            param: Some(param.into()),
            message: message.into(),
        }
    }

    /// The response for this error; the details of an internal fault are masked.
    pub fn body(&self) -> ErrorBody<'_> {
        let own = self.status == 500;
        ErrorBody {
            code: self.status,
            message: if own { ErrorBody::MASKED } else { &self.message },
            error_type: (!own).then_some(self.error_type),
            param: self.param.as_deref(),
            ..ErrorBody::default()
        }
    }

    /// An error that concerns the request as a whole.
    pub fn of(error_type: ErrorType, message: impl Into<String>) -> Self {
        Self { status: error_type.status(), error_type, param: None, message: message.into() }
    }
}

/// The stable vocabulary of `error_type`, each with its HTTP status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[expect(missing_docs, reason = "the names are the documentation: they are the wire vocabulary itself")]
pub enum ErrorType {
    ContextLengthExceeded,
    MaxTokensExceeded,
    TokenLimitExceeded,
    StringTooLong,
    Authentication,
    PermissionDenied,
    PaymentRequired,
    RateLimitExceeded,
    ProviderOverloaded,
    ProviderUnavailable,
    InvalidRequest,
    InvalidPrompt,
    NotFound,
    PreconditionFailed,
    PayloadTooLarge,
    Unprocessable,
    ContentPolicyViolation,
    Refusal,
    InvalidImage,
    ImageTooLarge,
    ImageTooSmall,
    UnsupportedImageFormat,
    ImageDownloadFailed,
    ImageNotFound,
    Server,
    Timeout,
    Unmapped,
}

impl ErrorType {
    /// Every value, for metrics that must know their labels in advance.
    pub const ALL: [Self; 27] = [
        Self::ContextLengthExceeded,
        Self::MaxTokensExceeded,
        Self::TokenLimitExceeded,
        Self::StringTooLong,
        Self::Authentication,
        Self::PermissionDenied,
        Self::PaymentRequired,
        Self::RateLimitExceeded,
        Self::ProviderOverloaded,
        Self::ProviderUnavailable,
        Self::InvalidRequest,
        Self::InvalidPrompt,
        Self::NotFound,
        Self::PreconditionFailed,
        Self::PayloadTooLarge,
        Self::Unprocessable,
        Self::ContentPolicyViolation,
        Self::Refusal,
        Self::InvalidImage,
        Self::ImageTooLarge,
        Self::ImageTooSmall,
        Self::UnsupportedImageFormat,
        Self::ImageDownloadFailed,
        Self::ImageNotFound,
        Self::Server,
        Self::Timeout,
        Self::Unmapped,
    ];

    /// The word on the wire, also the metric label.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ContextLengthExceeded => "context_length_exceeded",
            Self::MaxTokensExceeded => "max_tokens_exceeded",
            Self::TokenLimitExceeded => "token_limit_exceeded",
            Self::StringTooLong => "string_too_long",
            Self::Authentication => "authentication",
            Self::PermissionDenied => "permission_denied",
            Self::PaymentRequired => "payment_required",
            Self::RateLimitExceeded => "rate_limit_exceeded",
            Self::ProviderOverloaded => "provider_overloaded",
            Self::ProviderUnavailable => "provider_unavailable",
            Self::InvalidRequest => "invalid_request",
            Self::InvalidPrompt => "invalid_prompt",
            Self::NotFound => "not_found",
            Self::PreconditionFailed => "precondition_failed",
            Self::PayloadTooLarge => "payload_too_large",
            Self::Unprocessable => "unprocessable",
            Self::ContentPolicyViolation => "content_policy_violation",
            Self::Refusal => "refusal",
            Self::InvalidImage => "invalid_image",
            Self::ImageTooLarge => "image_too_large",
            Self::ImageTooSmall => "image_too_small",
            Self::UnsupportedImageFormat => "unsupported_image_format",
            Self::ImageDownloadFailed => "image_download_failed",
            Self::ImageNotFound => "image_not_found",
            Self::Server => "server",
            Self::Timeout => "timeout",
            Self::Unmapped => "unmapped",
        }
    }

    /// The HTTP status of the response.
    pub fn status(self) -> u16 {
        match self {
            Self::ContextLengthExceeded
            | Self::MaxTokensExceeded
            | Self::TokenLimitExceeded
            | Self::StringTooLong
            | Self::InvalidRequest
            | Self::InvalidPrompt
            | Self::ContentPolicyViolation
            | Self::Refusal
            | Self::InvalidImage
            | Self::ImageTooLarge
            | Self::ImageTooSmall
            | Self::UnsupportedImageFormat
            | Self::ImageDownloadFailed => 400,
            Self::Authentication => 401,
            Self::PaymentRequired => 402,
            Self::PermissionDenied => 403,
            Self::NotFound | Self::ImageNotFound => 404,
            Self::PreconditionFailed => 412,
            Self::PayloadTooLarge => 413,
            Self::Unprocessable => 422,
            Self::RateLimitExceeded => 429,
            Self::Server | Self::Unmapped => 500,
            Self::ProviderUnavailable => 502,
            Self::ProviderOverloaded => 503,
            Self::Timeout => 504,
        }
    }
}

/// One failed attempt, as clients may see it: never the upstream's raw body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PreviousError {
    /// Display name of the provider.
    pub provider: String,
    /// The provider's error code, or our own name for the error.
    pub code: String,
    /// Its HTTP status; 0 when there was none.
    pub status: u16,
}

/// Why no endpoint could serve the request, and whether the client should try again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Availability {
    /// A word of the availability vocabulary, such as `constraint_filtered`.
    pub code: &'static str,
    /// Whether the same request may succeed later.
    pub retryable: bool,
    /// What the client asked for.
    pub requested_models: Vec<String>,
    /// Address of the documentation about this.
    pub docs_url: String,
    /// How long to wait, when known.
    pub retry_after: Option<Duration>,
    /// Providers that were tried or removed.
    pub affected_providers: Vec<String>,
    /// Which filters removed the last endpoints.
    pub excluded_by: Vec<String>,
    /// Models that could be used instead.
    pub fallback_models: Vec<String>,
    /// The request field because of which no endpoint is left, and the details.
    pub constraint: Option<(String, String)>,
}

/// An error response. Absent fields are left out of the JSON, never written empty.
#[derive(Debug, Clone, Default)]
pub struct ErrorBody<'a> {
    /// `error.code`, equal to the HTTP status before the first byte.
    pub code: u16,
    /// `error.message`; the caller of this type has masked what must be masked (see [`ErrorBody::MASKED`]).
    pub message: &'a str,
    /// `error.metadata.error_type`.
    pub error_type: Option<ErrorType>,
    /// `error.param`: the field that is wrong.
    pub param: Option<&'a str>,
    /// The provider that failed.
    pub provider_name: Option<&'a str>,
    /// The provider's own error code.
    pub provider_code: Option<&'a str>,
    /// Whether an API whose codes are words gets `provider_code` in place of ours.
    pub passes_code_on: bool,
    /// The provider's own words, bounded.
    pub raw: Option<&'a str>,
    /// The attempts before this one.
    pub previous_errors: &'a [PreviousError],
    /// Why no endpoint can serve the request.
    pub availability: Option<Availability>,
    /// Seconds to wait, in `metadata.retry_after`; rounded up.
    pub retry_after: Option<Duration>,
    /// `metadata.reason`, for instance `in_flight_budget_exhausted`.
    pub reason: Option<&'a str>,
    /// `metadata.limit_source`: whose limit was reached.
    pub limit_source: Option<&'a str>,
    /// `metadata.remedy_hint`: what the client can do about it.
    pub remedy_hint: Option<&'a str>,
    /// More fields of `metadata`: name and raw JSON.
    pub extra: &'a [(&'a str, &'a str)],
    /// Router metadata as raw JSON, a sibling of `error`.
    pub router_metadata: Option<&'a str>,
    /// Name of the field with the router metadata.
    pub metadata_field: &'a str,
    /// The client reads the error of a chat chunk, and cannot parse an event that has nothing else.
    pub reads_error_chunk: bool,
    /// `user_id` at the top level.
    pub user_id: Option<&'a str>,
}

impl ErrorBody<'_> {
    /// The `type` of the error in OpenAI's APIs.
    pub fn openai_type(&self) -> &'static str {
        match self.code {
            401 => "authentication_error",
            402 => "insufficient_quota",
            403 => "permission_error",
            429 => "rate_limit_error",
            500.. => "server_error",
            _ => "invalid_request_error",
        }
    }

    /// The message for an API whose clients find a prompt that is too long by `phrase`, and then compact their conversation. A message without
    /// the phrase gets `prefix`, which has it.
    pub fn message_with(&self, phrase: &str, prefix: &str) -> std::borrow::Cow<'_, str> {
        if self.error_type == Some(ErrorType::ContextLengthExceeded) && !self.message.contains(phrase) {
            return format!("{prefix}: {}", self.message).into();
        }
        self.message.into()
    }

    /// What clients read instead of the details of an internal fault.
    pub const MASKED: &'static str = "Internal server error. The request was not completed.";

    /// Writes only `metadata` and `availability`, after other fields of the error.
    pub fn write_details(&self, error: &mut Json<'_, Vec<u8>>) {
        if self.has_metadata() {
            let out = error.key("metadata");
            out.push(b'{');
            let mut metadata = Json::new(out);
            metadata.optional_string_at("error_type", self.error_type.map(ErrorType::as_str));
            metadata.optional_string_at("provider_name", self.provider_name);
            metadata.optional_string_at("provider_code", self.provider_code);
            metadata.optional_string_at("raw", self.raw);
            if !self.previous_errors.is_empty() {
                write_previous(metadata.key("previous_errors"), self.previous_errors);
            }
            if let Some(wait) = self.retry_after {
                metadata.integer_at("retry_after", seconds_up(wait));
            }
            metadata.optional_string_at("reason", self.reason);
            metadata.optional_string_at("limit_source", self.limit_source);
            metadata.optional_string_at("remedy_hint", self.remedy_hint);
            for (name, raw) in self.extra {
                metadata.copy(name, raw);
            }
            out.push(b'}');
        }
        if let Some(availability) = &self.availability {
            availability.write(error.key("availability"));
        }
    }

    /// Writes the fields next to `error`.
    pub fn write_siblings(&self, top: &mut Json<'_, Vec<u8>>) {
        if let Some(raw) = self.router_metadata.filter(|_| !self.metadata_field.is_empty()) {
            top.copy(self.metadata_field, raw);
        }
        top.optional_string_at("user_id", self.user_id);
    }

    fn has_metadata(&self) -> bool {
        self.error_type.is_some()
            || self.provider_name.is_some()
            || self.provider_code.is_some()
            || self.raw.is_some()
            || !self.previous_errors.is_empty()
            || self.retry_after.is_some()
            || self.reason.is_some()
            || self.limit_source.is_some()
            || self.remedy_hint.is_some()
            || !self.extra.is_empty()
    }
}

impl Availability {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(b'{');
        let mut fields = Json::new(out);
        fields.string_at("code", self.code);
        fields.raw_at("retryable", if self.retryable { b"true" } else { b"false" });
        write_strings(fields.key("requested_models"), &self.requested_models);
        fields.string_at("docs_url", &self.docs_url);
        if let Some(wait) = self.retry_after {
            fields.integer_at("retry_after", seconds_up(wait));
        }
        for (name, list) in [
            ("affected_providers", &self.affected_providers),
            ("excluded_by", &self.excluded_by),
            ("fallback_models", &self.fallback_models),
        ] {
            if !list.is_empty() {
                write_strings(fields.key(name), list);
            }
        }
        if let Some((field, detail)) = &self.constraint {
            let out = fields.key("constraint");
            out.push(b'{');
            let mut constraint = Json::new(out);
            constraint.string_at("field", field);
            constraint.string_at("detail", detail);
            out.push(b'}');
        }
        out.push(b'}');
    }
}

fn write_previous(out: &mut Vec<u8>, errors: &[PreviousError]) {
    out.push(b'[');
    for (index, error) in errors.iter().enumerate() {
        out.extend_from_slice(if index == 0 { b"{" } else { b",{" });
        let mut fields = Json::new(out);
        fields.string_at("provider", &error.provider);
        fields.string_at("code", &error.code);
        fields.integer_at("status", u64::from(error.status));
        out.push(b'}');
    }
    out.push(b']');
}

fn write_strings(out: &mut Vec<u8>, list: &[String]) {
    out.push(b'[');
    for (index, text) in list.iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        Json::new(out).string(text);
    }
    out.push(b']');
}

fn seconds_up(wait: Duration) -> u64 {
    wait.as_secs() + u64::from(wait.subsec_nanos() > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_type_has_its_own_word() {
        let words: std::collections::HashSet<_> = ErrorType::ALL.iter().map(|t| t.as_str()).collect();
        assert_eq!(words.len(), ErrorType::ALL.len());
    }
}
