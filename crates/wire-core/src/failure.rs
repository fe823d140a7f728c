//! Classifies upstream failures.
//!
//! The status alone does not say what an error means: "no money left" is a 429 at OpenAI and a 400 at Anthropic, and "prompt too long" is a 400
//! with a different text at every vendor. So the vendor's code is checked first, its text second and the status last. What to *do* about the
//! failure is not decided here.

use std::time::Duration;

use tidegate_http::Headers;

use self::error_body::ErrorFields;
pub use crate::failure_kind::FailureKind;
use crate::{error::ErrorType, provider::ProviderInfo, time};

mod account;
mod batch_size;
mod error_body;
mod meaning;
mod output_room;
mod vendor_rule;

/// Most characters of an upstream's message that are shown.
const MAX_MESSAGE: usize = 512;
/// Most bytes of an upstream's error body that are kept.
const MAX_RAW: usize = 2048;
/// Most bytes of an error body that are read.
const MAX_READ: usize = 64 * 1024;

/// One failed upstream attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// What it means.
    pub kind: FailureKind,
    /// The upstream's HTTP status, if it gave one.
    pub status: Option<u16>,
    /// The error type that clients see.
    pub error_type: ErrorType,
    /// The provider's own code or type.
    pub provider_code: Option<String>,
    /// The provider's message; bounded, and free of credentials. See [`Failure::public_message`] for what clients may read.
    pub message: String,
    /// How long the provider wants us to wait.
    pub retry_after: Option<Duration>,
    /// The provider's raw response; bounded.
    pub raw: Option<String>,
    /// All codes of an error that the provider has reported, in lower case. `None` for a failure that we detected.
    pub codes: Option<Box<[String]>>,
}

impl Failure {
    /// The failure as the file of `provider` reads it. The same code means an empty account at one vendor, and a rate limit at another.
    #[cold]
    #[must_use]
    pub fn meant_by(self, provider: &ProviderInfo) -> Self {
        let Some((codes, vendor)) = self.codes.as_deref().zip(provider.built_in()) else { return self };
        let message = self.message.to_ascii_lowercase();
        let Some(rule) = vendor.errors.iter().find(|rule| rule.applies(self.status, codes, &message)) else { return self };
        // A vendor's code for any wrong request says less than its message does.
        let is_vaguer = rule.means == FailureKind::InvalidRequest && self.kind.is_about_request();
        if rule.means == self.kind || is_vaguer {
            return self;
        }
        Self { kind: rule.means, error_type: rule.means.error_type(), raw: self.raw.filter(|_| !rule.means.is_about_account()), ..self }
    }

    /// The failure of a request that names nothing in the vendor's account. A 404 that does not say what is missing is then the endpoint's.
    #[cold]
    #[must_use]
    pub fn without_objects(self) -> Self {
        let is_unexplained = self.status == Some(404) && meaning::is_about_object(&self.message.to_ascii_lowercase()).is_none();
        if self.kind == FailureKind::NotFound && is_unexplained { Self { kind: FailureKind::ModelNotFound, ..self } } else { self }
    }

    /// Whether the provider has rejected the gateway's client certificate, or demands one.
    pub fn is_about_certificate(&self) -> bool {
        self.provider_code.as_deref().is_some_and(|code| account::CERTIFICATE_CODES.contains(&code))
    }

    /// The message that a client may read: the upstream's if the request is wrong, our own if the upstream failed.
    pub fn public_message(&self) -> &str {
        match self.kind {
            FailureKind::ContextLength
            | FailureKind::ContentPolicy
            | FailureKind::InvalidRequest
            | FailureKind::ForeignReasoning
            | FailureKind::PayloadTooLarge
            | FailureKind::Unprocessable
            | FailureKind::ModelNotFound
            | FailureKind::NotFound
            | FailureKind::Forbidden
            | FailureKind::RateLimited => &self.message,
            FailureKind::CreditExhausted
            | FailureKind::Unauthorized
            | FailureKind::AccountDisabled
            | FailureKind::KeyLeaked
            | FailureKind::WrongRegion => "The provider did not accept the gateway's credential",
            FailureKind::TooLargeForAccount => "The request is larger than the gateway's account at the provider allows",
            FailureKind::Timeout => "The provider did not respond in time",
            FailureKind::Server => "The provider returned an error",
            FailureKind::Overloaded => "The provider is overloaded",
            FailureKind::Malformed => "The provider's response could not be read",
            FailureKind::Empty => "The provider's response was empty",
            FailureKind::Cut => "The provider's response was cut off",
        }
    }

    /// Whether a filter that the provider's customer configures has rejected the request, and not the model or its vendor.
    pub fn is_by_customer_filter(&self) -> bool {
        self.kind == FailureKind::ContentPolicy
            && matches!(self.provider_code.as_deref(), Some("content_filter" | "ResponsibleAIPolicyViolation"))
    }

    /// The client would get nothing of a response.
    pub fn untranslated() -> Self {
        Self::seen(FailureKind::Malformed, "the provider's response has only output that the client's API cannot express")
    }

    /// A failure that we detected ourselves, and that the upstream did not report.
    pub fn seen(kind: FailureKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            status: None,
            error_type: kind.error_type(),
            provider_code: None,
            message: message.into(),
            retry_after: None,
            raw: None,
            codes: None,
        }
    }
}

/// Finds out what an unsuccessful response means, from its status, its headers and its body, if there is one. `unix_now` is in seconds.
pub fn classify(status: u16, headers: &dyn Headers, body: &[u8], unix_now: u64) -> Failure {
    let mut said = ErrorFields::read(&body[..body.len().min(MAX_READ)]);
    // Bedrock puts its exception into a header: `ThrottlingException:http://…`.
    if let Some(exception) = headers.text("x-amzn-errortype") {
        said.codes.push(exception.split(':').next().unwrap_or_default().to_owned());
    }
    let retry_after = retry_after(headers, unix_now).or_else(|| time::parse_wait(said.retry_delay.as_deref()?, unix_now));
    if said.is_page && status == 400 && account::is_certificate_page(&body[..body.len().min(MAX_READ)]) {
        let message = "a proxy in front of the provider does not accept the gateway's client certificate (`tls.cert`)";
        let provider_code = Some(account::CERTIFICATE_CODES[0].to_owned());
        return Failure { status: Some(status), provider_code, ..Failure::seen(FailureKind::Unauthorized, message) };
    }
    // A page is about this request only if that is too large, or if it asks for a pause.
    if said.is_page && (400..500).contains(&status) && status != 413 && retry_after.is_none() {
        let message = format!("a CDN or proxy in front of the provider responded with status {status} and an error page");
        return Failure { status: Some(status), ..Failure::seen(FailureKind::Server, message) };
    }
    build(Some(status), said, retry_after, body)
}

/// How long the upstream wants us to wait: `retry-after-ms`, otherwise `retry-after` in any of the forms that vendors use. `unix_now` is in
/// seconds.
pub fn retry_after(headers: &dyn Headers, unix_now: u64) -> Option<Duration> {
    let millis = headers.text("retry-after-ms").and_then(|text| text.trim().parse::<f64>().ok());
    if let Some(wait) = millis.filter(|millis| *millis >= 0.0).and_then(|millis| time::seconds(millis / 1000.0)) {
        return Some(wait);
    }
    time::parse_wait(headers.text("retry-after")?, unix_now)
}

/// An error object inside a stream, or inside a body that came with a success status. An integer code is taken as its status.
pub fn reported_in_body(error: &[u8]) -> Failure {
    let said = ErrorFields::read(&error[..error.len().min(MAX_READ)]);
    let status = said.codes.iter().find_map(|code| code.parse().ok()).filter(|code| (400..600).contains(code));
    let retry_after = said.retry_delay.as_deref().and_then(|delay| time::parse_wait(delay, 0));
    build(status, said, retry_after, error)
}

/// The failure that the finish reason of a chat completion reports, if it is the vendor's and not the model's.
pub fn of_finish_reason(reason: &str) -> Option<Failure> {
    let is_failure = matches!(reason, "network_error" | "insufficient_system_resource" | "server_error" | "server_timeout");
    is_failure.then(|| build(None, ErrorFields { codes: vec![reason.to_owned()], ..ErrorFields::default() }, None, b""))
}

/// A successful response without choices: an error if it has a message, otherwise an empty response.
pub fn without_choices(body: &[u8]) -> Failure {
    let said = ErrorFields::read(&body[..body.len().min(MAX_READ)]);
    if said.message.is_none() {
        return Failure::seen(FailureKind::Empty, "the provider's response had no choices");
    }
    build(None, said, None, body)
}

fn build(status: Option<u16>, said: ErrorFields, retry_after: Option<Duration>, body: &[u8]) -> Failure {
    let codes: Box<[String]> = said.codes.iter().map(|code| code.to_ascii_lowercase()).collect();
    let meaning = meaning::of(status, &codes, &said.message.as_deref().unwrap_or_default().to_ascii_lowercase());
    // A number from 100 to 599 only repeats the status.
    let is_own = |code: &&String| code.parse::<u16>().map_or(true, |number| !(100..600).contains(&number));
    let provider_code =
        said.codes.iter().filter(is_own).min_by_key(|code| code.parse::<u64>().is_ok()).map(|code| error_body::shown(code, 64));
    let message = match (meaning.reason, said.message) {
        (Some(reason), _) => reason.to_owned(),
        (None, Some(message)) => error_body::shown(&message, MAX_MESSAGE),
        (None, None) => match status {
            Some(status) => format!("the provider responded with status {status}"),
            None => "the upstream reported an error".to_owned(),
        },
    };
    // A message about an account contains the name of the account, so it is not kept.
    let raw = if meaning.kind.is_about_account() { "".into() } else { String::from_utf8_lossy(&body[..body.len().min(MAX_RAW)]) };
    Failure {
        kind: meaning.kind,
        status,
        error_type: meaning.error_type.unwrap_or(meaning.kind.error_type()),
        provider_code,
        codes: Some(codes),
        message,
        retry_after,
        raw: Some(error_body::shown(&raw, MAX_RAW)).filter(|raw| !raw.is_empty()),
    }
}

#[cfg(test)]
mod tests;
