//! Errors of the gateway, and their JSON-RPC form.

use std::fmt::Display;
use std::time::Duration;

use http::StatusCode;
use http::header::RETRY_AFTER;
use serde_json::{Value, json};
use tidegate_routing::AttemptEnd;
use tidegate_wire::mcp::message::Invalid;
use tidegate_wire::{Api, ErrorType};

use crate::active_config::state::Target;
use crate::error::EdgeError;
use crate::net::body::EdgeBody;
use crate::net::reply::Reply;

pub(super) type Result<T, E = Box<Failure>> = std::result::Result<T, E>;

/// Why the gateway responds with an error of its own.
#[derive(Debug)]
pub(super) struct Failure {
    pub(super) error: EdgeError,
    /// The model of the server that it is about.
    pub(super) model: Option<String>,
    /// What the server's health learns; `None` if it is not the server's fault.
    pub(super) end: Option<AttemptEnd>,
    /// As the server asked.
    pub(super) retry_after: Option<Duration>,
    code: i32,
    /// The HTTP status, where the protocol prescribes one.
    status: Option<u16>,
    data: Value,
}

impl Failure {
    pub(super) fn of(error_type: ErrorType, reason: &'static str, message: impl Into<String>) -> Box<Self> {
        EdgeError::Policy { error_type, reason, message: message.into() }.into()
    }

    /// A message that breaks the protocol.
    pub(super) fn invalid(code: i32, message: impl Into<String>) -> Box<Self> {
        Self::of(ErrorType::InvalidRequest, "mcp_invalid_message", message).with_code(code).with_status(400)
    }

    /// `problem` goes on from the server's name.
    pub(super) fn of_server(server: &Target, end: AttemptEnd, problem: impl Display) -> Box<Self> {
        let error_type = match end {
            AttemptEnd::FirstTokenTimeout | AttemptEnd::IdleTimeout => ErrorType::Timeout,
            AttemptEnd::RateLimited => ErrorType::RateLimitExceeded,
            _ => ErrorType::ProviderUnavailable,
        };
        let message = format!("The MCP server `{}` {problem}.", server.provider.info.slug);
        let mut failure = Self::of(error_type, "mcp_server_unavailable", message).about(server);
        failure.end = Some(end);
        failure
    }

    pub(super) fn about(mut self: Box<Self>, server: &Target) -> Box<Self> {
        self.model = Some(server.model.to_string());
        self.with_data("server", server.provider.info.slug.as_str().into())
    }

    pub(super) fn with_code(mut self: Box<Self>, code: i32) -> Box<Self> {
        self.code = code;
        self
    }

    pub(super) fn with_status(mut self: Box<Self>, status: u16) -> Box<Self> {
        self.status = Some(status);
        self
    }

    pub(super) fn with_data(mut self: Box<Self>, name: &str, value: Value) -> Box<Self> {
        self.data[name] = value;
        self
    }

    pub(super) fn message(&self) -> String {
        self.error.plain_fault(false).message().to_owned()
    }

    /// Status and error type, for metrics and records.
    pub(super) fn label(&self) -> (u16, &'static str) {
        let fault = self.error.plain_fault(false);
        (self.status.unwrap_or(fault.status), fault.label())
    }

    /// The response to the request with this `id`.
    pub(super) fn to_json(&self, id: Option<&Value>) -> String {
        let (status, error_type) = self.label();
        let mut data = self.data.clone();
        data["status"] = status.into();
        data["error_type"] = error_type.into();
        if let EdgeError::Policy { reason, .. } = &self.error {
            data["reason"] = (*reason).into();
        }
        let own_wait = if let EdgeError::Quota(rejected) = &self.error { rejected.rejection.retry_after } else { None };
        if let Some(wait) = own_wait.or(self.retry_after) {
            data["retry_after"] = wait.as_secs_f64().ceil().into();
        }
        json!({ "jsonrpc": "2.0", "id": id, "error": { "code": self.code, "message": self.message(), "data": data } }).to_string()
    }

    /// A request that was understood gets its error with status 200, because SDKs end the session at any other status.
    pub(super) fn to_reply(&self, id: Option<&Value>) -> Reply {
        let mut reply = self.error.plain_fault(false).into_reply(Api::Mcp);
        let status = self.status.or(id.map(|_| 200));
        reply.status = status.and_then(|status| StatusCode::from_u16(status).ok()).unwrap_or(reply.status);
        reply.headers.extend(self.retry_after.map(|wait| (RETRY_AFTER, wait.as_secs().into())));
        reply.body = EdgeBody::full(self.to_json(id));
        reply
    }
}

impl From<Invalid> for Box<Failure> {
    fn from(Invalid { code, message, status }: Invalid) -> Self {
        Failure::invalid(code, message).with_status(status)
    }
}

impl From<EdgeError> for Box<Failure> {
    fn from(error: EdgeError) -> Self {
        Box::new(Failure { error, model: None, end: None, retry_after: None, code: GATEWAY_ERROR, status: None, data: json!({}) })
    }
}

/// Outside the range that JSON-RPC reserves, where SDKs give codes meanings of their own.
const GATEWAY_ERROR: i32 = -31_000;
