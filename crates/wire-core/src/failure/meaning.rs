//! Maps a vendor's error codes and messages to one failure class.

use super::{FailureKind, account, vendor_rule};
use crate::error::ErrorType;

pub(super) struct Meaning {
    pub(super) kind: FailureKind,
    /// Set if the error type is more precise than that of the kind.
    pub(super) error_type: Option<ErrorType>,
    /// Our own message, for an input error that the provider reported as its own fault. Its text may show its internals.
    pub(super) reason: Option<&'static str>,
}

/// Errors in a request that llama.cpp, Ollama and other servers report with status 500: a phrase, its meaning, and the reason for the client.
const INPUT_ERRORS: [(&str, FailureKind, &str); 16] = [
    ("is too large to process", FailureKind::ContextLength, TOO_LONG),
    ("exceeds the available context size", FailureKind::ContextLength, TOO_LONG),
    ("input length exceeds the context length", FailureKind::ContextLength, TOO_LONG),
    ("failed to parse tool call arguments", FailureKind::InvalidRequest, "The arguments of an earlier tool call are not valid JSON"),
    ("failed to parse messages", FailureKind::InvalidRequest, "The provider cannot read the messages of this request"),
    ("failed to parse tools", FailureKind::InvalidRequest, "The provider cannot read the tools of this request"),
    ("json schema conversion failed", FailureKind::InvalidRequest, "The provider cannot use a JSON schema of this request"),
    ("jinja exception", FailureKind::InvalidRequest, "The model's chat template rejects the order or the roles of these messages"),
    ("image input is not supported", FailureKind::InvalidRequest, "This model does not accept images"),
    ("audio input is not supported", FailureKind::InvalidRequest, "This model does not accept audio"),
    ("tools param requires --jinja", FailureKind::InvalidRequest, "This server does not accept tools"),
    ("cannot use both json_schema and grammar", FailureKind::InvalidRequest, "A request can have a JSON schema or a grammar, but not both"),
    ("cannot make get request", FailureKind::InvalidRequest, BAD_IMAGE),
    ("failed to download image", FailureKind::InvalidRequest, BAD_IMAGE),
    ("failed to load image or audio file", FailureKind::InvalidRequest, BAD_IMAGE),
    ("invalid url format", FailureKind::InvalidRequest, BAD_IMAGE),
];

const BAD_IMAGE: &str = "The provider cannot load an image or a file of this request. Send it as a data URL";
const TOO_LONG: &str = "The prompt is too long for this model. Shorten it";

/// One rule: any of the codes, or any of the phrases in the message, means this. Codes are compared as a whole and in lower case; phrases may be
/// anywhere in the message.
struct Rule {
    kind: FailureKind,
    error_type: Option<ErrorType>,
    codes: &'static [&'static str],
    phrases: &'static [&'static str],
}

/// The words that many vendors share, in order of precedence: first what is most specific and most often hidden behind a misleading status.
const RULES: &[Rule] = &[
    Rule {
        kind: FailureKind::ContextLength,
        error_type: None,
        codes: &[
            "context_length_exceeded",
            "context_window_exceeded",
            "prompt_too_long",
            "input_too_long",
            "exceed_context_size_error",
            "too_many_prompt_tokens",
        ],
        phrases: &[
            "maximum context length",
            "context length exceeded",
            "exceeds the context",
            "context window",
            "prompt is too long",
            "prompt too long",
            "input is too long",
            "input tokens exceeded",
            "input tokens exceeds",
            "length of all messages is too long",
            "max context length",
            "input token count exceeds",
            "but model only supports up to",
            "too many input tokens",
            "reduce the length of the messages",
            "exceeds the maximum number of tokens",
            "maximum prompt length",
            "exceeds the model's context",
            "exceed context limit",
            "too large for model with",
            "exceeds the available context size",
            "larger than the max context size",
            "longer than the model's context length",
            "exceeds the maximum allowed length",
            "longer than the maximum model length",
            "`max_new_tokens` must be <=",
        ],
    },
    Rule {
        kind: FailureKind::InvalidRequest,
        error_type: Some(ErrorType::StringTooLong),
        codes: &["string_above_max_length"],
        phrases: &["string too long"],
    },
    Rule {
        kind: FailureKind::InvalidRequest,
        error_type: Some(ErrorType::MaxTokensExceeded),
        codes: &["max_tokens_exceeded"],
        phrases: &["max_tokens is too large", "max_completion_tokens is too large", "max_tokens: "],
    },
    Rule {
        kind: FailureKind::ContentPolicy,
        error_type: None,
        codes: &["content_filter", "prohibited_content"],
        phrases: &["content policy", "usage policies", "violates our usage"],
    },
    Rule {
        kind: FailureKind::InvalidRequest,
        error_type: Some(ErrorType::ImageTooLarge),
        codes: &["image_too_large", "image_file_too_large"],
        phrases: &["image exceeds"],
    },
    Rule { kind: FailureKind::InvalidRequest, error_type: Some(ErrorType::ImageTooSmall), codes: &["image_too_small"], phrases: &[] },
    Rule {
        kind: FailureKind::InvalidRequest,
        error_type: Some(ErrorType::UnsupportedImageFormat),
        codes: &["unsupported_image_media_type", "unsupported_image_format", "invalid_image_format"],
        phrases: &["unsupported image"],
    },
    Rule {
        kind: FailureKind::InvalidRequest,
        error_type: Some(ErrorType::ImageDownloadFailed),
        codes: &["failed_to_download_image", "image_download_failed", "invalid_image_url"],
        phrases: &["while downloading"],
    },
    Rule {
        kind: FailureKind::InvalidRequest,
        error_type: Some(ErrorType::InvalidImage),
        codes: &[
            "invalid_image",
            "invalid_base64_image",
            "image_parse_error",
            "invalid_image_mode",
            "empty_image_file",
            "image_file_not_found",
        ],
        phrases: &["could not process image"],
    },
    // The message has the client's own value, which may be any phrase below.
    Rule { kind: FailureKind::InvalidRequest, error_type: None, codes: &[], phrases: &["'. supported values are"] },
    Rule {
        kind: FailureKind::ModelNotFound,
        error_type: None,
        codes: &[
            "model_not_found",
            "invalid_model",
            "model_not_available",
            "deploymentnotfound",
            "model_not_exist",
            "model_decommissioned",
        ],
        phrases: &[
            "model not found",
            "model does not exist",
            "no such model",
            "unknown model",
            "model_not_found",
            "the provided model identifier is invalid",
        ],
    },
    Rule {
        kind: FailureKind::Overloaded,
        error_type: None,
        codes: &[
            "overloaded_error",
            "overloaded",
            "engine_overloaded_error",
            "engine_overloaded",
            "server_overloaded",
            "unavailable",
            "serviceunavailableexception",
            "modelnotreadyexception",
            "capacity_exceeded",
            "provider_overloaded",
            "queue_exceeded",
            "service_unavailable",
        ],
        phrases: &["overloaded", "over capacity", "no available capacity", "too busy"],
    },
    Rule {
        kind: FailureKind::RateLimited,
        error_type: None,
        codes: &[
            "rate_limit_exceeded",
            "rate_limit_error",
            "rate_limited",
            "ratelimitreached",
            "resource_exhausted",
            "throttlingexception",
            "servicequotaexceededexception",
            "too_many_requests",
            "requests",
            "tokens",
            "rate_limit_reached_error",
            "throttling",
            "toomanyrequestsexception",
            "request_rate_limit_exceeded",
            "token_rate_limit_exceeded",
        ],
        phrases: &["rate limit reached", "too many requests"],
    },
    Rule {
        kind: FailureKind::Timeout,
        error_type: None,
        codes: &["timeout", "timeout_error", "deadline_exceeded", "request_timeout", "modeltimeoutexception", "gateway_timeout"],
        phrases: &[],
    },
    Rule {
        kind: FailureKind::Server,
        error_type: None,
        codes: &[
            "server_error",
            "api_error",
            "internal_error",
            "internal",
            "internal_server_error",
            "internalserverexception",
            "internalservererror",
            "modelerrorexception",
            "modelstreamerrorexception",
        ],
        phrases: &[],
    },
    Rule {
        kind: FailureKind::Forbidden,
        error_type: None,
        codes: &["permission_error", "permission_denied", "accessdeniedexception"],
        phrases: &[],
    },
    Rule { kind: FailureKind::PayloadTooLarge, error_type: None, codes: &["request_too_large", "payload_too_large"], phrases: &[] },
    Rule {
        kind: FailureKind::InvalidRequest,
        error_type: None,
        codes: &[
            "invalid_request_error",
            "invalid_argument",
            "failed_precondition",
            "validationexception",
            "bad_request_error",
            "badrequesterror",
            "data_residency_mismatch",
        ],
        phrases: &[],
    },
];

impl Meaning {
    /// Whether it says more than that something was wrong with the request.
    fn is_telling(&self) -> bool {
        self.kind != FailureKind::InvalidRequest || self.error_type.is_some()
    }
}

/// Codes and message are in lower case.
pub(super) fn of(status: Option<u16>, codes: &[String], message: &str) -> Meaning {
    if let Some(kind) = vendor_rule::of_any_vendor(status, codes, message).or_else(|| account::failure_kind(status, codes, message)) {
        return Meaning { kind, error_type: None, reason: None };
    }
    if status == Some(500)
        && let Some((_, kind, reason)) = INPUT_ERRORS.iter().find(|(phrase, ..)| message.contains(phrase))
    {
        return Meaning { kind: *kind, error_type: None, reason: Some(reason) };
    }
    // Vendors add policies without notice, and name them alike.
    if codes.iter().any(|code| code.ends_with("_policy") || code.ends_with("_policy_violation")) {
        return Meaning { kind: FailureKind::ContentPolicy, error_type: None, reason: None };
    }
    let by_rule = RULES.iter().find(|rule| rule.applies(status, codes, message));
    // An error inside a stream has no status.
    let status = status.or_else(|| codes.iter().any(|code| code == "not_found_error").then_some(404));
    let by_status = status.map(|status| by_status(status, message));
    match (by_rule, by_status) {
        (Some(rule), Some(status)) if rule.is_vague() && status.is_telling() => status,
        (Some(rule), _) => Meaning { kind: rule.kind, error_type: rule.error_type, reason: None },
        (None, Some(status)) => status,
        (None, None) => Meaning { kind: FailureKind::Server, error_type: None, reason: None },
    }
}

impl Rule {
    fn applies(&self, status: Option<u16>, codes: &[String], message: &str) -> bool {
        let coded = self.codes.iter().any(|known| codes.iter().any(|code| code == known));
        // The message is used only if the vendor does not report its own fault: a stack trace may contain any phrase.
        let blames_itself = status.is_some_and(|status| status >= 500) && self.kind != FailureKind::Overloaded;
        let worded = !blames_itself && self.phrases.iter().any(|phrase| message.contains(phrase));
        coded || worded
    }

    /// Whether the code is one that vendors use for everything; a status that says more is then preferred.
    fn is_vague(&self) -> bool {
        matches!(self.kind, FailureKind::InvalidRequest | FailureKind::Server | FailureKind::Forbidden) && self.error_type.is_none()
    }
}

/// Whether the message of a 404 is about something that the client has named, and not about the model or the URL. The first noun that tells
/// decides. `None` if there is none.
pub(super) fn is_about_object(message: &str) -> Option<bool> {
    const OURS: [&str; 9] = ["model", "deployment", "endpoint", "url", "route", "path", "post", "backend", "application"];
    const THE_CLIENTS: [&str; 6] = ["file", "container", "store", "skill", "item", "thread"];
    let words = message.trim_matches(|c: char| !c.is_alphabetic());
    if ["", "not found", "page not found", "resource not found"].contains(&words) {
        return Some(false);
    }
    let mut singulars = message.split(|c: char| !c.is_alphabetic()).map(|word| word.strip_suffix('s').unwrap_or(word));
    singulars.find(|word| OURS.contains(word) || THE_CLIENTS.contains(word)).map(|noun| THE_CLIENTS.contains(&noun))
}

fn by_status(status: u16, message: &str) -> Meaning {
    let kind = match status {
        401 => FailureKind::Unauthorized,
        402 => FailureKind::CreditExhausted,
        403 => FailureKind::Forbidden,
        404 if is_about_object(message) != Some(false) => FailureKind::NotFound,
        // The gateway chooses the method, the route and the protocol, so these mean a wrong URL or proxy.
        404 | 405 | 407 | 410 | 421 | 426 => FailureKind::ModelNotFound,
        408 | 504 | 522 | 524 => FailureKind::Timeout,
        413 => FailureKind::PayloadTooLarge,
        422 => FailureKind::Unprocessable,
        429 => FailureKind::RateLimited,
        // 498 is Groq's status for "no flex capacity", 529 is Anthropic's for overload.
        498 | 503 | 529 => FailureKind::Overloaded,
        400..500 => FailureKind::InvalidRequest,
        _ => FailureKind::Server,
    };
    Meaning { kind, error_type: (status == 412).then_some(ErrorType::PreconditionFailed), reason: None }
}
