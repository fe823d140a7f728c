//! The errors of a request, and how they are reported to the client.
//!
//! [`EdgeError`] says what happened. [`Fault`] is what the client gets: status, `error_type`, message, and whether a retry can help. An
//! error is converted to a `Fault` once, where the response is written.

mod attempts;
mod cause;
mod fault;

use std::fmt::Write as _;
use std::time::Duration;

use tidegate_http::BadHead;
use tidegate_ledger::UnixMillis;
use tidegate_quota::RejectionKind;
use tidegate_routing::{Exclusion, NoRoute, NoRouteCode};
use tidegate_wire::{ErrorType, RequestError, Task};

use crate::active_config::auth::{AuthFailure, WINDOW};
use crate::active_config::management::ManageError;
use crate::net::read_error::Unreadable;
use crate::spend::quota::Rejected;
use crate::spend::totals::TotalsUnavailable;

pub(crate) use attempts::{FailedAttempts, NoCapacity};
pub(crate) use fault::Fault;

/// Where the edge explains its errors; no network beyond the mesh is needed to read it.
pub(crate) const ERRORS_PATH: &str = "/docs/errors";

/// In a message, this comes before the words of an external service, which may repeat the prompt and are not kept.
pub(crate) const QUOTE: &str = ". Its service says: ";

/// Why a request was not served as asked.
#[derive(Debug)]
pub(crate) enum EdgeError {
    /// No acceptable key.
    Auth(AuthFailure),
    /// Too many wrong keys from this address.
    Guessing,
    /// The request could not be read from its connection.
    Unreadable(Unreadable),
    /// The body is not a request that we can work with.
    Request(RequestError),
    /// More in flight than the edge can carry, or it is shutting down.
    Saturated {
        retry_after: Duration,
    },
    NoSuchRoute {
        method: String,
        path: String,
        /// The correct path, if only the version is wrong.
        meant: Option<String>,
    },
    /// An SDK knows the path, and this gateway does not have it.
    NotHere {
        method: String,
        path: String,
        way_out: &'static str,
    },
    MethodNotAllowed {
        allowed: &'static str,
    },
    /// The client asks for a WebSocket.
    NoWebSockets {
        allowed: &'static str,
    },
    NoModel,
    UnknownModel {
        model: String,
        similar: Vec<String>,
    },
    /// The same for a model that the path names.
    NoSuchModel {
        model: String,
        similar: Vec<String>,
    },
    /// The model is served, but not for free any more.
    FreeVariantEnded {
        model: String,
        paid: String,
    },
    ModelNotAllowed {
        model: String,
        /// Some that the key may use.
        allowed: Vec<String>,
    },
    /// The model does something else than what is asked of it.
    OtherTask {
        model: String,
        task: Task,
    },
    ModelDeprecated {
        model: String,
        successor: String,
    },
    UnknownPreset {
        preset: String,
    },
    BadPreferences {
        reason: String,
    },
    /// A limit of the client rejects, or its use cannot be counted.
    Quota(Box<Rejected>),
    /// A rule of the operator rejects the request or its response, or cannot be applied.
    Policy {
        error_type: ErrorType,
        /// For programs.
        reason: &'static str,
        message: String,
    },
    /// The ledger's usage totals cannot be read at the moment.
    TotalsUnavailable,
    /// Nothing may serve the request.
    NoRoute {
        why: Box<NoRoute>,
        models: Vec<String>,
        /// Router metadata with the name of its field, for clients that asked for it.
        metadata: Option<(&'static str, String)>,
        /// When the first drain that is in the way ends, in Unix seconds.
        drain_ends: Option<u64>,
    },
    /// Everything that was tried failed.
    Attempts(Box<FailedAttempts>),
    /// The model failed while it generated, and the client's API has no stop reason for that.
    Unfinished {
        reason: String,
    },
    UnknownGeneration {
        id: String,
    },
    MissingParameter {
        name: &'static str,
    },
    BadParameter {
        name: &'static str,
        reason: &'static str,
    },
    /// The control plane gives no response to a management key.
    Management(ManageError),
    /// What a management key asks is rejected.
    ManagementRejected {
        status: u16,
        message: String,
        retry_after: Option<Duration>,
    },
}

impl EdgeError {
    /// `reason` is the provider's word, of which only the start is repeated.
    pub(crate) fn unfinished(reason: &str) -> Self {
        Self::Unfinished { reason: reason.chars().take(64).collect() }
    }

    /// The request has outlasted the drain.
    pub(crate) fn drained() -> Self {
        let message = "This edge has stopped before the response was complete. Send the request again.".to_owned();
        Self::Policy { error_type: ErrorType::ProviderOverloaded, reason: "draining", message }
    }
}

impl From<RequestError> for EdgeError {
    fn from(error: RequestError) -> Self {
        Self::Request(error)
    }
}

impl From<Box<Rejected>> for EdgeError {
    fn from(rejected: Box<Rejected>) -> Self {
        Self::Quota(rejected)
    }
}

impl From<TotalsUnavailable> for EdgeError {
    fn from(_: TotalsUnavailable) -> Self {
        Self::TotalsUnavailable
    }
}

impl From<Unreadable> for EdgeError {
    fn from(error: Unreadable) -> Self {
        Self::Unreadable(error)
    }
}

impl EdgeError {
    /// What a client reads when there is no generation.
    pub(crate) fn plain_fault(&self, raw: bool) -> Fault {
        match self {
            Self::Auth(failure @ (AuthFailure::Undecided | AuthFailure::KeysPending)) => {
                Fault { retry_after: Some(UNDECIDED_WAIT), ..Fault::of(ErrorType::ProviderOverloaded, failure.message()) }
            }
            Self::Auth(
                failure @ (AuthFailure::Management
                | AuthFailure::Inference
                | AuthFailure::Ownerless
                | AuthFailure::Unmapped
                | AuthFailure::Forbidden(_)),
            ) => Fault::of(ErrorType::PermissionDenied, failure.message()),
            Self::Auth(failure @ AuthFailure::Address(address)) => {
                let seen = address.map_or_else(|| "no valid address in `X-Forwarded-For`".to_owned(), |address| address.to_string());
                Fault::of(ErrorType::PermissionDenied, format!("{} The gateway sees {seen}.", failure.message()))
            }
            Self::Auth(failure) => Fault::of(ErrorType::Authentication, failure.message()),
            Self::Guessing => Fault {
                retry_after: Some(WINDOW),
                ..Fault::of(ErrorType::RateLimitExceeded, "Too many requests with wrong API keys from this address. Wait a minute.")
            },
            Self::Unreadable(error) => unreadable(error),
            Self::Request(error) => {
                Fault { status: error.status, param: error.param.clone(), ..Fault::of(error.error_type, error.message.clone()) }
            }
            Self::Saturated { retry_after } => Fault {
                retry_after: Some(*retry_after),
                ..Fault::of(ErrorType::ProviderOverloaded, "This gateway instance is at capacity. Try again shortly.")
            },
            Self::NoSuchRoute { method, path, meant } => {
                let help = match meant {
                    Some(meant) => format!("Did you mean {meant}? Check your client's base URL."),
                    None => "GET /openapi.json lists every route.".to_owned(),
                };
                Fault::of(ErrorType::NotFound, format!("There is nothing at {method} {path}. {help}"))
            }
            Self::NotHere { method, path, way_out } => {
                Fault::of(ErrorType::InvalidRequest, format!("This gateway does not have {method} {path}. {way_out}"))
            }
            Self::MethodNotAllowed { allowed } => Fault {
                status: 405,
                allow: Some(allowed),
                ..Fault::of(ErrorType::InvalidRequest, format!("This path accepts only {allowed}."))
            },
            // With this status, Codex goes on over HTTP at once; with any other, it tries five more times.
            Self::NoWebSockets { allowed } => Fault {
                status: 426,
                allow: Some(allowed),
                ..Fault::of(ErrorType::InvalidRequest, format!("This path has no WebSocket. It accepts only {allowed}."))
            },
            Self::NoModel => Fault {
                param: Some("model".to_owned()),
                ..Fault::of(ErrorType::InvalidRequest, "`model` is missing, and no default model is configured.")
            },
            Self::UnknownModel { model, similar } => {
                Fault { param: Some("model".to_owned()), ..Fault::of(ErrorType::InvalidRequest, unknown_model(model, similar)) }
                    .available("model_not_found", vec![model.clone()])
                    .adjust(|availability| availability.fallback_models.clone_from(similar))
            }
            Self::NoSuchModel { model, similar } => Fault::of(ErrorType::NotFound, unknown_model(model, similar)),
            Self::FreeVariantEnded { model, paid } => {
                Fault::of(ErrorType::NotFound, format!("`{model}` has ended. `{paid}` is the paid version of the same model."))
                    .available("free_variant_ended", vec![model.clone()])
                    .adjust(|availability| availability.fallback_models.push(paid.clone()))
            }
            Self::ModelNotAllowed { model, allowed } => {
                let way_out = match allowed.as_slice() {
                    [] => "Ask its administrator.".to_owned(),
                    _ => format!("It may use {}. GET /v1/models lists all of its models.", listed(allowed)),
                };
                Fault::of(ErrorType::PermissionDenied, format!("This API key may not use `{model}`. {way_out}"))
            }
            Self::OtherTask { model, task } => {
                let (does, way_out) = match task {
                    Task::Converse => ("is a chat model", "Use POST /v1/chat/completions."),
                    Task::Embed => ("is an embedding model", "Use POST /v1/embeddings."),
                    Task::Rerank => ("is a rerank model", "Use POST /v1/rerank."),
                    Task::Draw => ("is an image model", "Use POST /v1/images/generations or /v1/images/edits."),
                    Task::Speak => ("is a text-to-speech model", "Use POST /v1/audio/speech."),
                    Task::Transcribe => ("is a transcription model", "Use POST /v1/audio/transcriptions."),
                    Task::Moderate => ("is a moderation model", "Use POST /v1/moderations."),
                    Task::Tools if model.starts_with("mcp/") => ("is an MCP server", "Connect to /mcp."),
                    Task::Tools => ("is a pass-through provider", "Call the pass-through routes that the operator has granted."),
                    Task::Realtime => ("is a realtime voice model", "Open a WebSocket at /v1/realtime, or use Gemini Live."),
                };
                let message = format!("`{model}` {does}, so it cannot be used at this path. {way_out}");
                Fault { param: Some("model".to_owned()), ..Fault::of(ErrorType::InvalidRequest, message) }
                    .available("wrong_endpoint", vec![model.clone()])
                    .adjust(|availability| availability.constraint = Some(("model".to_owned(), way_out.to_owned())))
            }
            Self::ModelDeprecated { model, successor } => {
                Fault::of(ErrorType::NotFound, format!("`{model}` has been retired. Use `{successor}` instead."))
                    .available("model_deprecated", vec![model.clone()])
                    .adjust(|availability| availability.fallback_models.push(successor.clone()))
            }
            Self::UnknownPreset { preset } => Fault {
                param: Some("preset".to_owned()),
                ..Fault::of(ErrorType::InvalidRequest, format!("There is no preset `{preset}`."))
            },
            Self::BadPreferences { reason } => {
                Fault { param: Some("provider".to_owned()), ..Fault::of(ErrorType::InvalidRequest, format!("`provider`: {reason}.")) }
            }
            Self::Quota(rejected) => quota(rejected),
            Self::Policy { error_type, reason, message } => Fault {
                reason: Some(reason),
                retry_after: (*error_type == ErrorType::ProviderOverloaded).then_some(UNDECIDED_WAIT),
                ..Fault::of(*error_type, message.clone())
            },
            Self::TotalsUnavailable => Fault {
                retry_after: Some(TOTALS_RETRY),
                ..Fault::of(ErrorType::ProviderOverloaded, "Usage data cannot be read at the moment. Try again shortly.")
            },
            Self::NoRoute { why, models, metadata, drain_ends } => {
                let fault = if why.code == NoRouteCode::Drained { drained(models, *drain_ends) } else { no_route(why, models) };
                match metadata {
                    Some((field, text)) => Fault { metadata: Some(text.clone()), metadata_field: field, ..fault },
                    None => fault,
                }
            }
            Self::Attempts(attempts) => attempts.fault(raw),
            Self::Unfinished { reason } => Fault::of(
                ErrorType::ProviderUnavailable,
                format!("The model did not finish its response: {reason}. Send the request again."),
            ),
            Self::UnknownGeneration { id } => Fault::of(
                ErrorType::NotFound,
                format!(
                    "There is no generation `{id}` here. Records are kept for a limited time, on the edge that served them or in its region."
                ),
            ),
            Self::MissingParameter { name } => Fault {
                param: Some((*name).to_owned()),
                ..Fault::of(ErrorType::InvalidRequest, format!("The query parameter `{name}` is missing."))
            },
            Self::Management(error) => management(*error),
            Self::ManagementRejected { status, message, retry_after } => {
                let error_type = match status {
                    401 => ErrorType::Authentication,
                    403 => ErrorType::PermissionDenied,
                    404 => ErrorType::NotFound,
                    400..500 => ErrorType::InvalidRequest,
                    _ => ErrorType::ProviderOverloaded,
                };
                Fault { status: *status, retry_after: *retry_after, ..Fault::of(error_type, message.clone()) }
            }
            Self::BadParameter { name, reason } => Fault {
                param: Some((*name).to_owned()),
                ..Fault::of(ErrorType::InvalidRequest, format!("The query parameter `{name}` cannot be used: {reason}."))
            },
        }
    }
}

fn unreadable(error: &Unreadable) -> Fault {
    let message = error.to_string();
    // If the rest of the body has not been read, the requests behind it cannot be read either.
    match error {
        Unreadable::Head(BadHead::Unclear(_)) | Unreadable::BodyBroken { .. } => {
            Fault { close: true, ..Fault::of(ErrorType::InvalidRequest, message) }
        }
        Unreadable::Head(BadHead::LongField { .. } | BadHead::TooLarge { .. }) => {
            Fault { status: 431, close: true, ..Fault::of(ErrorType::InvalidRequest, message) }
        }
        Unreadable::BodyTooLarge { .. } => Fault { close: true, ..Fault::of(ErrorType::PayloadTooLarge, message) },
        Unreadable::BodyTooSlow => Fault { status: 408, close: true, ..Fault::of(ErrorType::Timeout, message) },
        Unreadable::UnknownCoding { .. } => Fault { status: 415, ..Fault::of(ErrorType::InvalidRequest, message) },
        Unreadable::WrongCoding { .. } => Fault::of(ErrorType::InvalidRequest, message),
        Unreadable::Inflates { .. } => Fault::of(ErrorType::PayloadTooLarge, message),
    }
}

fn management(error: ManageError) -> Fault {
    let message = error.to_string();
    match error {
        // Not 501: these paths do not exist without a control plane, and clients retry after a 5xx.
        ManageError::NoControlPlane => Fault { status: 404, ..Fault::of(ErrorType::NotFound, message) },
        ManageError::Away => Fault { retry_after: Some(UNDECIDED_WAIT), ..Fault::of(ErrorType::ProviderOverloaded, message) },
        // Without `Retry-After`: the change may have been made already, so clients must not repeat it by themselves.
        ManageError::Unknown => Fault::of(ErrorType::ProviderOverloaded, message),
    }
}

fn quota(rejected: &Rejected) -> Fault {
    let explanation = rejected.explanation();
    let error_type = match rejected.rejection.kind {
        RejectionKind::Funds if rejected.rejection.is_temporary() => ErrorType::RateLimitExceeded,
        RejectionKind::Funds => ErrorType::PaymentRequired,
        RejectionKind::Rate => ErrorType::RateLimitExceeded,
        RejectionKind::Unavailable(_) => ErrorType::ProviderOverloaded,
    };
    Fault {
        retry_after: rejected.rejection.retry_after,
        reason: Some(explanation.reason),
        limit_source: Some(explanation.limit_source),
        remedy: Some(explanation.remedy),
        limit_headers: rejected.headers(),
        ..Fault::of(error_type, explanation.message)
    }
}

fn unknown_model(model: &str, similar: &[String]) -> String {
    let mut text = format!("`{model}` is not a model of this gateway.");
    match similar {
        [] => text.push_str(" GET /v1/models lists them."),
        _ => {
            // Writing to a String cannot fail.
            let _ = write!(text, " Did you mean `{}`?", similar.join("` or `"));
        }
    }
    text
}

fn no_route(why: &NoRoute, models: &[String]) -> Fault {
    let excluded: Vec<String> = why.excluded_by.iter().map(ToString::to_string).collect();
    let message = match excluded.as_slice() {
        [] => format!("No endpoint serves {}.", listed(models)),
        _ => format!("No endpoint of {} satisfies this request; removed by: {}.", listed(models), excluded.join(", ")),
    };
    let message = match &why.constraint {
        Some(constraint) => format!("{message} `{}`: {}.", constraint.field, constraint.detail),
        None => message,
    };
    // Agents take a 404 for a missing model. A 400 makes them compact the conversation, or drop the image or the tools.
    let detail = why.constraint.as_ref().map_or("", |constraint| &constraint.detail);
    let fault = match why.excluded.iter().map(|one| one.reason).max() {
        Some(Exclusion::ContextLength) => Fault::of(
            ErrorType::ContextLengthExceeded,
            format!("The prompt is too long: {detail}. Shorten it, or use a model with a longer context."),
        ),
        Some(Exclusion::Inputs) => Fault::of(ErrorType::InvalidRequest, message),
        Some(Exclusion::Capability) => {
            let param = why.constraint.as_ref().map(|constraint| constraint.field.to_owned());
            Fault { param, ..Fault::of(ErrorType::InvalidRequest, message) }
        }
        _ => Fault { status: why.code.status(), ..Fault::of(ErrorType::NotFound, message) },
    };
    fault.available(why.code.as_str(), models.to_vec()).adjust(|availability| {
        availability.excluded_by = excluded;
        availability.constraint = why.constraint.as_ref().map(|constraint| (constraint.field.to_owned(), constraint.detail.clone()));
    })
}

fn drained(models: &[String], ends: Option<u64>) -> Fault {
    let until = ends
        .map_or_else(|| "an operator ends that".to_owned(), |at| UnixMillis(at.saturating_mul(1_000)).to_string().replace(".000Z", "Z"));
    let message = format!("The providers of {} are drained until {until}. Try again then, or use another model.", listed(models));
    Fault { retry_after: Some(DRAIN_WAIT), reason: Some("provider_drained"), ..Fault::of(ErrorType::ProviderOverloaded, message) }
        .available(NoRouteCode::Drained.as_str(), models.to_vec())
}

fn listed(models: &[String]) -> String {
    format!("`{}`", models.join("`, `"))
}

/// An edge that lost the control plane tries to find it again every few seconds.
const UNDECIDED_WAIT: Duration = Duration::from_secs(5);
/// The longest wait that SDKs keep to. A drain can be lifted at any time.
const DRAIN_WAIT: Duration = Duration::from_secs(60);
/// The store of usage totals is usually back by then.
const TOTALS_RETRY: Duration = Duration::from_secs(2);
