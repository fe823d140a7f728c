//! An error as the client gets it: status, `error_type`, message, and whether a retry can help.

use std::time::Duration;

use http::header::RETRY_AFTER;
use http::{HeaderName, HeaderValue, StatusCode};
use tidegate_wire::{Api, Availability, ClientApi, ErrorBody, ErrorType, PreviousError};

use crate::net::reply::{Content, Reply};
use crate::spend::quota::LimitHeaders;

/// What the client reads.
#[derive(Debug, Default)]
pub(crate) struct Fault {
    pub(crate) status: u16,
    pub(super) error_type: Option<ErrorType>,
    pub(super) message: String,
    pub(super) param: Option<String>,
    pub(crate) provider_name: Option<String>,
    pub(super) provider_code: Option<String>,
    pub(super) passes_code_on: bool,
    pub(super) raw: Option<String>,
    pub(super) previous: Vec<PreviousError>,
    pub(super) availability: Option<Availability>,
    pub(super) retry_after: Option<Duration>,
    /// A retry may succeed, although nobody has said when. The client's own backoff applies.
    pub(super) is_transient: bool,
    /// Allowed methods of a 405.
    pub(super) allow: Option<&'static str>,
    /// The rest of what the client sends is not going to be read.
    pub(super) close: bool,
    pub(crate) reads_error_chunk: bool,
    pub(crate) metadata: Option<String>,
    pub(crate) metadata_field: &'static str,
    /// The retry budget ended the attempts.
    pub(super) budget: bool,
    pub(super) reason: Option<&'static str>,
    pub(super) limit_source: Option<&'static str>,
    pub(super) remedy: Option<&'static str>,
    /// Headers about the limit that rejected.
    pub(super) limit_headers: LimitHeaders,
}

impl Fault {
    pub(crate) fn of(error_type: ErrorType, message: impl Into<String>) -> Self {
        Self { status: error_type.status(), error_type: Some(error_type), message: message.into(), ..Self::default() }
    }

    /// Metric label and log field.
    pub(crate) fn label(&self) -> &'static str {
        self.error_type.map_or("server", ErrorType::as_str)
    }

    pub(crate) fn passes_with_time(&self) -> bool {
        self.is_transient || self.retry_after.is_some()
    }

    /// The message for the client.
    pub(crate) fn message(&self) -> &str {
        &self.message
    }

    /// Something went wrong in this process.
    pub(crate) fn is_ours(&self) -> bool {
        self.error_type == Some(ErrorType::Server)
    }

    /// Says why no provider serves the request.
    pub(super) fn available(mut self, code: &'static str, models: Vec<String>) -> Self {
        self.availability = Some(Availability {
            code,
            retryable: self.waiting_helps(),
            requested_models: models,
            docs_url: DOCS.to_owned(),
            retry_after: self.shown_wait(),
            ..Availability::default()
        });
        self
    }

    /// Puts the path of `public_url` before its link.
    pub(crate) fn under(mut self, public_path: &str) -> Self {
        if let Some(availability) = &mut self.availability {
            availability.docs_url.insert_str(0, public_path);
        }
        self
    }

    /// Whether it helps when a client waits and retries by itself. No client should block for longer, only to be told to wait again.
    fn waiting_helps(&self) -> bool {
        self.retry_after.map_or(self.is_transient, |wait| wait <= LONGEST_WAIT)
    }

    /// The time that a limit needs is reported as it is. Other times are capped, because some clients block for as long as they are told.
    fn shown_wait(&self) -> Option<Duration> {
        let is_limit = self.limit_source.is_some();
        self.retry_after.map(|wait| if is_limit { wait } else { wait.min(LONGEST_WAIT) })
    }

    pub(super) fn adjust(mut self, change: impl FnOnce(&mut Availability)) -> Self {
        if let Some(availability) = &mut self.availability {
            change(availability);
        }
        self
    }

    /// Calls `write` with the error body of `wire`.
    pub(crate) fn with_body<T>(&self, write: impl FnOnce(&ErrorBody<'_>) -> T) -> T {
        write(&ErrorBody {
            code: self.status,
            message: &self.message,
            error_type: self.error_type.filter(|error_type| *error_type != ErrorType::Server),
            param: self.param.as_deref(),
            provider_name: self.provider_name.as_deref(),
            provider_code: self.provider_code.as_deref(),
            passes_code_on: self.passes_code_on,
            raw: self.raw.as_deref(),
            previous_errors: &self.previous,
            availability: self.availability.clone(),
            retry_after: self.shown_wait(),
            router_metadata: self.metadata.as_deref(),
            metadata_field: self.metadata_field,
            reads_error_chunk: self.reads_error_chunk,
            reason: self.reason,
            limit_source: self.limit_source,
            remedy_hint: self.remedy,
            ..ErrorBody::default()
        })
    }

    /// The response to a client of this API, before any byte was sent.
    pub(crate) fn into_reply(self, api: Api) -> Reply {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut reply = Reply::whole(status, Content::Json, self.with_body(|body| api.error_json(body)));
        reply.close = self.close;
        let headers = &mut reply.headers;
        let helps = if self.waiting_helps() { "true" } else { "false" };
        headers.insert(HeaderName::from_static("x-should-retry"), HeaderValue::from_static(helps));
        // Codex would sleep until the budget's reset, and a proxy may have removed the headers by which it is recognized.
        let hides_wait = api == Api::Responses && status == StatusCode::PAYMENT_REQUIRED;
        if !hides_wait && let Some(wait) = self.shown_wait() {
            let millis = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
            headers.insert(RETRY_AFTER, HeaderValue::from(millis.div_ceil(1000)));
            headers.insert(HeaderName::from_static("retry-after-ms"), HeaderValue::from(millis));
        }
        headers.extend(self.limit_headers);
        if self.status == 415 {
            headers.insert(http::header::ACCEPT_ENCODING, HeaderValue::from_static(crate::net::content_encoding::READABLE));
        }
        if let Some(allow) = self.allow {
            headers.insert(http::header::ALLOW, HeaderValue::from_static(allow));
        }
        if self.budget {
            headers.insert(HeaderName::from_static("x-tidegate-retry"), HeaderValue::from_static("budget"));
        }
        reply
    }
}

/// SDKs that honour `Retry-After` may block for as long as it says.
const LONGEST_WAIT: Duration = Duration::from_secs(60);
/// Where the vocabulary is explained.
const DOCS: &str = super::ERRORS_PATH;
