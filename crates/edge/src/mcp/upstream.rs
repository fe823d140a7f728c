//! One HTTP request to an MCP server. Of the client's headers, none is sent that neither the caller of [`send`] nor the server's `headers` name.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Method, StatusCode};
use tidegate_routing::AttemptEnd;
use tidegate_wire::ErrorType;
use tidegate_wire::mcp::events::{Event, Parser};
use tidegate_wire::mcp::message::{CALL, METHOD, Message, NAME, Object, SESSION, encode_header};

use super::client::{Client, Server};
use super::failure::{Failure, Result};
use crate::active_config::token_exchange::NoToken;
use crate::net::offload::{LARGE_DOCUMENT, offload_if_large};
use crate::net::upstream::{ResponseBody, SendError};
use crate::pipeline::admit::Permit;
use crate::pipeline::receive::hints_of;
use crate::provider_client::{NotSent, OnSent, ProviderClient};
use crate::provider_headers::Caller;

/// Names and values.
pub(super) type Headers = Vec<(String, String)>;

/// A response that is a success, or the server's rejection of the message.
pub(super) struct Response {
    pub(super) status: StatusCode,
    pub(super) session: Option<String>,
    pub(super) body: Body,
}

pub(super) enum Body {
    /// Nothing, or something that is not JSON-RPC.
    Other,
    Message(Object),
    Events(Box<Events>),
}

/// An open stream.
pub(super) struct Events {
    body: ResponseBody,
    parser: Parser,
    server: Server,
    limit: usize,
}

/// The caller sets the timeout.
pub(super) async fn send(
    client: &Client,
    server: &Server,
    permit: Permit,
    method: Method,
    headers: Headers,
    message: Option<&Message>,
) -> Result<Response> {
    send_reporting(client, server, permit, method, headers, message, None).await
}

/// The same for a call, which is charged from `on_sent` on.
pub(super) async fn send_reporting(
    client: &Client,
    server: &Server,
    _: Permit,
    method: Method,
    mut headers: Headers,
    message: Option<&Message>,
    on_sent: Option<OnSent>,
) -> Result<Response> {
    let failed = |end, problem: &str| Failure::of_server(&server.target, end, problem);
    let provider = &server.target.provider;
    let shared = client.shared();
    let hints = if provider.variable_headers.is_empty() {
        None
    } else {
        Some(Box::new(hints_of(&client.head.fields, &client.account, &client.state)?))
    };
    let http_client = ProviderClient::of(&client.worker.pool, provider, &client.state.config.providers, shared.clock.unix_seconds());
    let mut http_client = http_client.ok_or_else(|| failed(AttemptEnd::Unauthorized, "has no usable credential"))?;
    http_client.on_sent = on_sent;
    http_client.caller =
        hints.as_deref().map(|hints| Caller { state: &client.state, principal: &client.principal, hints, request_id: &client.id });
    if let Some(message) = message.filter(|message| !message.method.is_empty()) {
        headers.push((METHOD.to_owned(), encode_header(&message.method)));
        headers.extend(message.subject().map(|name| (NAME.to_owned(), encode_header(&name))));
    }
    headers.push(("accept".to_owned(), "application/json, text/event-stream".to_owned()));
    headers.push(("user-agent".to_owned(), concat!("tidegate/", env!("CARGO_PKG_VERSION")).to_owned()));
    let typed = |(name, value): (String, String)| HeaderName::try_from(name).ok().zip(HeaderValue::try_from(value).ok());
    http_client.headers = headers.into_iter().filter_map(typed).collect();
    let exchange =
        provider.exchanger.as_deref().map(|exchanger| client.token().map(|token| (exchanger, token)).ok_or_else(|| needs_token(server)));
    let exchange = exchange.transpose()?;
    if let Some((exchanger, token)) = exchange {
        let exchanged = Box::pin(exchanger.authorization(&client.worker.pool, token, shared.clock.unix_seconds())).await;
        http_client.headers.push((http::header::AUTHORIZATION, exchanged.map_err(|problem| not_exchanged(client, server, problem))?));
    }
    // The pool sends a request again if a kept-alive connection closes without a response. A tool may have run by then.
    let origin = if message.is_some_and(|message| message.method == CALL) { provider.unpooled() } else { &provider.origin };
    let body = message.map(|message| Bytes::from(message.to_json()));
    let (head, mut body) = Box::pin(http_client.open(origin, method, &provider.own_path(), body)).await.map_err(|error| {
        tracing::debug!(%error, server = server.name(), "no response from an MCP server");
        match error {
            NotSent::Unprepared(_) => failed(AttemptEnd::Connect, "cannot be called, because its address is not valid"),
            NotSent::WithoutToken(_) => failed(AttemptEnd::Unauthorized, "cannot be called, because the gateway's identity has no token"),
            NotSent::Failed(error) if error.is_certificate_rejected() => {
                failed(AttemptEnd::Unauthorized, "does not accept the gateway's certificate")
            }
            NotSent::Failed(SendError::Connect(error)) => match error.shortage {
                Some(shortage) => failed(AttemptEnd::OverLimit, &format!("cannot be called, because {shortage}")),
                None => failed(AttemptEnd::Connect, "cannot be reached"),
            },
            NotSent::Failed(SendError::Broken(_)) => broke_off(server),
        }
    })?;
    let status = head.status;
    // What one person may do says nothing about the server's health.
    if let Some((exchanger, token)) = exchange.filter(|_| matches!(status.as_u16(), 401 | 403)) {
        exchanger.forget(token);
        let message = format!("The MCP server `{}` denies you access with {status}. Ask its administrator.", server.name());
        return Err(Failure::of(ErrorType::PermissionDenied, "mcp_access_denied", message).about(&server.target));
    }
    let rejection = match status.as_u16() {
        code @ 300..=399 => Some((AttemptEnd::Server(code), "the operator must set `base_url` to the address that it redirects to")),
        // Not relayed: a client would take it for a problem of its own key, and the body may repeat the credential.
        401 => Some((AttemptEnd::Unauthorized, "the operator must correct its `credentials`")),
        403 => Some((AttemptEnd::Forbidden, "the gateway's credential may not do this")),
        429 => Some((AttemptEnd::RateLimited, "try again later")),
        status @ 500.. => Some((AttemptEnd::Server(status), "the request may have had an effect")),
        _ => None,
    };
    if let Some((end, help)) = rejection {
        let mut failure = failed(end, &format!("responds with {status}: {help}"));
        failure.end.take_if(|end| exchange.is_some() && *end == AttemptEnd::RateLimited);
        failure.retry_after = head
            .fields
            .text("retry-after")
            .and_then(|seconds| seconds.parse::<u32>().ok())
            .map(|seconds| Duration::from_secs(seconds.into()));
        return Err(failure);
    }
    let session = head.fields.text(SESSION).map(str::to_owned);
    let limit = shared.config.limits.response_bytes;
    if status.is_success() && head.fields.text("content-type").is_some_and(|kind| kind.starts_with("text/event-stream")) {
        let events = Events { body, parser: Parser::default(), server: server.clone(), limit };
        return Ok(Response { status, session, body: Body::Events(Box::new(events)) });
    }
    let mut bytes = Vec::new();
    while let Some(chunk) = body.data().await {
        bytes.extend_from_slice(&chunk.map_err(|_| broke_off(server))?);
        if bytes.len() > limit {
            return Err(too_large(server, limit));
        }
    }
    let message =
        offload_if_large(bytes.len(), move || Object::read(&bytes)).await.filter(|message| message.is_response() && message.has("jsonrpc"));
    Ok(Response { status, session, body: message.map_or(Body::Other, Body::Message) })
}

fn needs_token(server: &Server) -> Box<Failure> {
    let message =
        format!("The MCP server `{}` acts as the person who calls it. Sign in, and send your token instead of an API key.", server.name());
    Failure::of(ErrorType::PermissionDenied, "mcp_needs_token", message).about(&server.target)
}

fn not_exchanged(client: &Client, server: &Server, problem: NoToken) -> Box<Failure> {
    let (error_type, result, problem) = match problem {
        NoToken::Denied(code) => (ErrorType::PermissionDenied, "denied", format!("the authorization server denies it with `{code}`")),
        NoToken::Unavailable(problem) => {
            (ErrorType::ProviderUnavailable, "failed", format!("the authorization server is failing: {problem}"))
        }
    };
    client.shared().metrics.policy("mcp_token_exchange", server.name(), result);
    let message = format!("Your token was not exchanged for one of the MCP server `{}`, because {problem}.", server.name());
    Failure::of(error_type, "mcp_token_exchange", message).about(&server.target)
}

impl Events {
    /// The next event with its message, if it has one; `None` at the end. Dropping the future loses nothing.
    pub(super) async fn next(&mut self) -> Result<Option<(Event, Option<Object>)>> {
        loop {
            // A large event stays in the queue while it is read, so that a dropped future does not lose it.
            let large = self.parser.ready.front().filter(|event| event.data.len() >= LARGE_DOCUMENT).map(|event| event.data.clone());
            let read = match large {
                Some(data) => Some(offload_if_large(data.len(), move || Object::read(&data)).await),
                None => None,
            };
            if let Some(mut event) = self.parser.ready.pop_front() {
                let data = std::mem::take(&mut event.data);
                let message = (!data.is_empty()).then(|| read.unwrap_or_else(|| Object::read(&data)));
                return Ok(Some((event, message.map(|message| message.ok_or_else(|| not_mcp(&self.server, StatusCode::OK))).transpose()?)));
            }
            let Some(chunk) = self.body.data().await else { return Ok(None) };
            self.parser.push(&chunk.map_err(|_| broke_off(&self.server))?);
            if self.parser.pending() > self.limit {
                return Err(too_large(&self.server, self.limit));
            }
        }
    }
}

/// Runs `work` for at most `timeout`, and not past the request's deadline.
pub(super) fn within<T>(
    client: &Client,
    server: &Server,
    timeout: Duration,
    work: impl Future<Output = Result<T>>,
) -> impl Future<Output = Result<T>> {
    // Boxed, so that the callers' futures stay small.
    let work = Box::pin(work);
    async move { tokio::time::timeout(timeout.min(client.time_left()), work).await.unwrap_or_else(|_| Err(timed_out(client, server, timeout))) }
}

pub(super) fn timed_out(client: &Client, server: &Server, timeout: Duration) -> Box<Failure> {
    let waited = timeout.min(client.timeout);
    let problem = format!("did not respond within {} s", waited.as_secs_f64());
    let mut failure = Failure::of_server(&server.target, AttemptEnd::FirstTokenTimeout, problem);
    // A client's own short timeout must not open the circuit breaker for everyone.
    failure.end.take_if(|_| waited == client.timeout && waited < client.state.config.defaults.deadline());
    failure
}

pub(super) fn broke_off(server: &Server) -> Box<Failure> {
    Failure::of_server(&server.target, AttemptEnd::Cut, "closed the connection before its response: the request may have had an effect")
}

pub(super) fn not_mcp(server: &Server, status: StatusCode) -> Box<Failure> {
    let end = if status.is_success() { AttemptEnd::Malformed } else { AttemptEnd::Rejected(status.as_u16()) };
    Failure::of_server(&server.target, end, format!("responds with {status} and without a JSON-RPC message"))
}

fn too_large(server: &Server, limit: usize) -> Box<Failure> {
    Failure::of_server(&server.target, AttemptEnd::Malformed, format!("sent a message of more than {limit} bytes"))
}

/// For handshakes and lists, which wait for no tool. A client of `/mcp` waits this long for a server that hangs.
pub(super) const PROTOCOL_TIMEOUT: Duration = Duration::from_secs(10);
