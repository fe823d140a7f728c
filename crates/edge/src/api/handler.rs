//! Dispatches a client's request by the route table in `handler/table.rs`.
//!
//! Unknown query parameters and headers are ignored, as real clients send many.

mod account;
mod catalog;
mod detect_api;
mod endpoints;
mod keys;
mod login;
mod models;
mod providers;
mod responses;
mod service;
mod table;
mod unsupported;

use std::sync::Arc;

use bytes::Bytes;
use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS,
    ACCESS_CONTROL_MAX_AGE, ALLOW, CACHE_CONTROL,
};
use http::{HeaderValue, Method, StatusCode};
use serde_json::Value;
use tidegate_http::{Fields, Head};
use tidegate_routing::Timestamp;
use tidegate_runtime::paths::{self, decoded, matched};
use tidegate_wire::Api;

pub use table::routes;
use table::{Action, COHERE, PREFIXES, ROOT_ROUTES, ROUTES};
pub(crate) use table::{Served, served};

use crate::active_config::auth::{AuthFailure, Caller, Restrictions};
use crate::active_config::state::RoutingState;
use crate::config::Limits;
use crate::context::Arrived;
use crate::error::EdgeError;
use crate::mcp;
use crate::mcp::protected_resource::METADATA_PATH;
use crate::net::draining::Draining;
use crate::net::reply::{Content, Reply};
use crate::net::request::ConnectionInfo;
use crate::net::request::Request;
use crate::net::service::Service;
use crate::net::unreadable::Unreadable;
use crate::pipeline::authentication::authenticate;
use crate::pipeline::model_name::ModelName;
use crate::pipeline::{self, access_line, count_tokens};
use crate::shared::Shared;
use crate::worker::Worker;

/// What the handler of a reading request may look at.
pub(crate) struct Reading<'a> {
    pub(crate) shared: &'a Shared,
    pub(crate) state: &'a RoutingState,
    pub(crate) connection: &'a ConnectionInfo,
    /// The API whose client asks.
    pub(crate) api: Api,
    pub(crate) fields: &'a Fields,
    pub(crate) query: Query<'a>,
    /// Those of the caller, on a route that needs no key and got one.
    pub(crate) restrictions: Option<Arc<Restrictions>>,
    /// What the `{…}` segments matched.
    pub(crate) segments: Vec<&'a str>,
}

impl Reading<'_> {
    fn now(&self) -> Timestamp {
        Timestamp(self.shared.clock.micros())
    }

    /// The model that the path names: `author/slug` in one encoded segment or in two, without routing variants.
    fn model_name(&self) -> String {
        let name = self.segments.iter().map(|segment| decoded(segment)).collect::<Vec<_>>().join("/");
        ModelName::parse(&name).slug.to_owned()
    }
}

impl Service for Worker {
    fn limits(&self) -> &Limits {
        &self.shared.config.limits
    }

    fn draining(&self) -> &Draining {
        &self.draining
    }

    fn unix_seconds(&self) -> u64 {
        self.shared.clock.unix_seconds()
    }

    fn count_handshake(&self, listener: &str, end: &'static str) {
        self.shared.metrics.tls_handshake(listener, end);
    }

    fn respond(self: &Arc<Self>, connection: &ConnectionInfo, request: Request) -> impl Future<Output = Reply> + Send {
        handle(self, connection, request)
    }

    fn refuse(&self, error: Unreadable) -> Reply {
        let Arrived { id, created_ms, .. } = pipeline::arrive(&self.shared, Api::default());
        refusal(&self.shared, None, &error.into(), &id, created_ms)
    }
}

/// Handles one request; errors end here.
pub(crate) async fn handle(worker: &Arc<Worker>, connection: &ConnectionInfo, mut request: Request) -> Reply {
    let shared = &worker.shared;
    let called = detect_api::api_of(&request.head);
    let arrived = pipeline::arrive(shared, called.unwrap_or_default());
    if arrived.api == Api::Gemini {
        detect_api::take_key(&mut request.head);
    }
    if request.head.fields.get(STAINLESS_RETRIES).is_some_and(|count| count != b"0") {
        shared.metrics.client_retries.inc();
    }
    let (id, created_ms) = (Arc::clone(&arrived.id), arrived.created_ms);
    let from_a_page = request.head.fields.get("origin").is_some();
    let mut reply =
        respond(worker, connection, arrived, request).await.unwrap_or_else(|error| refusal(shared, called, &error, &id, created_ms));
    // Not where callers need no key: there, any web page that somebody visits could read responses.
    if from_a_page && !shared.state.load().config.defaults.anonymous {
        reply.headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
        reply.headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(EXPOSED));
    }
    reply
}

/// Tells a caller what is wrong, in the API of the path if it has one.
fn refusal(shared: &Shared, api: Option<Api>, error: &EdgeError, id: &Arc<str>, created_ms: u64) -> Reply {
    let fault = error.plain_fault(false);
    if fault.status < 500 && shared.missed.is_ours(error) {
        shared.metrics.unroutable();
    }
    let nowhere = match error {
        EdgeError::NoSuchRoute { method, path, .. } | EdgeError::NotHere { method, path, .. } => Some((method.as_str(), path.as_str())),
        _ => None,
    };
    note(shared, api, id, created_ms, (fault.status, fault.label()), nowhere);
    fault.into_reply(api.unwrap_or_default()).with_id(id)
}

async fn respond(worker: &Arc<Worker>, connection: &ConnectionInfo, mut arrived: Arrived, request: Request) -> Result<Reply, EdgeError> {
    let (method, path) = (&request.head.method, request.head.path());
    let below = below(path);
    if below == Some(arrived.api.path()) && method == Method::POST {
        return pipeline::call(worker, connection, arrived, request).await;
    }
    let shared = &worker.shared;
    if path.strip_prefix(Api::Mcp.path()).is_some_and(|rest| rest.is_empty() || rest.starts_with('/')) {
        return Box::pin(mcp::respond(worker, connection, Arrived { api: Api::Mcp, ..arrived }, request)).await;
    }
    let Some(below) = below else {
        let reply = root(shared, connection, &request.head)?;
        account(shared, &arrived.id, arrived.created_ms, reply.status.as_u16(), "");
        return Ok(reply);
    };
    let (action, segments) = find(method, path, below).map_err(|error| match error {
        EdgeError::MethodNotAllowed { allowed } if wants_websocket(&request.head) => EdgeError::NoWebSockets { allowed },
        error => error,
    })?;
    match action {
        Action::Call => pipeline::call(worker, connection, arrived, request).await,
        Action::Generate { stream } => {
            arrived.path = detect_api::in_path(&segments, stream, Query(request.head.query()));
            pipeline::call(worker, connection, arrived, request).await
        }
        Action::CountTokens => {
            let (id, created_ms) = (Arc::clone(&arrived.id), arrived.created_ms);
            let reply = Box::pin(count_tokens::respond(worker, connection, arrived, request)).await?;
            account(shared, &id, created_ms, reply.status.as_u16(), "");
            Ok(reply)
        }
        Action::Keys(operation) => {
            let handle = segments.first().map(|segment| decoded(segment)).unwrap_or_default();
            let reply = Box::pin(keys::respond(operation, handle, shared, connection, request)).await?;
            account(shared, &arrived.id, arrived.created_ms, reply.status.as_u16(), "");
            Ok(reply)
        }
        Action::Preflight(allowed) => {
            let reply = preflight(allowed, &request.head.fields);
            account(shared, &arrived.id, arrived.created_ms, reply.status.as_u16(), "");
            Ok(reply)
        }
        Action::Read(_) | Action::Account(_) | Action::Stored(_) => {
            let state = shared.state.load_full();
            let (api, fields, query) = (arrived.api, &request.head.fields, Query(request.head.query()));
            let reading = Reading { shared, state: &state, connection, api, fields, query, restrictions: None, segments };
            let reply = match action {
                Action::Read(read) => {
                    let restrictions = check_key(&reading)?.map(|caller| Arc::clone(&caller.resolve(&state.owners).restrictions));
                    let is_own = restrictions.as_ref().is_some_and(|restrictions| restrictions.is_any());
                    let mut reply = read(&Reading { restrictions: restrictions.filter(|_| is_own), ..reading })?;
                    if is_own {
                        reply.headers.insert(CACHE_CONTROL, HeaderValue::from_static("private, max-age=30"));
                    }
                    reply
                }
                Action::Stored(asked) => Box::pin(responses::respond(asked, &reading)).await?,
                Action::Account(which) => Box::pin(account::respond(which, &reading)).await?,
                Action::Call | Action::Generate { .. } | Action::CountTokens | Action::Keys(_) | Action::Preflight(_) => {
                    return Err(no_route(method, path));
                }
            };
            account(shared, &arrived.id, arrived.created_ms, reply.status.as_u16(), "");
            Ok(reply)
        }
    }
}

fn wants_websocket(head: &Head) -> bool {
    head.fields.get("upgrade").is_some_and(|protocol| protocol.eq_ignore_ascii_case(b"websocket"))
}

/// A path without its versioned prefix, if it has one. Anthropic's and Google's SDKs add the version to a base address that may have it already.
fn below(path: &str) -> Option<&str> {
    let below = PREFIXES.iter().find_map(|prefix| path.strip_prefix(prefix.path).filter(|rest| rest.starts_with('/')));
    let googles = below.unwrap_or(path).strip_prefix(detect_api::GOOGLES_VERSION).filter(|rest| rest.starts_with("/models"));
    // Cohere's SDK adds its version to the base URL.
    let coheres = below.unwrap_or(path).strip_prefix(COHERE.path).filter(|rest| *rest == Api::Rerank.path());
    let below = googles.or(coheres).or(below)?;
    Some(below.strip_prefix("/v1").filter(|rest| rest.starts_with(Api::Messages.path())).unwrap_or(below))
}

/// Counts and logs a request that is no generation; those account for themselves.
fn account(shared: &Shared, id: &str, created_ms: u64, status: u16, error_type: &'static str) {
    note(shared, None, id, created_ms, (status, error_type), None);
}

/// The same for a request that came by this API.
fn note(shared: &Shared, api: Option<Api>, id: &str, created_ms: u64, end: (u16, &'static str), nowhere: Option<(&str, &str)>) {
    shared.metrics.request(api.unwrap_or_default(), "", end.0, end.1);
    shared.access_log.line(|line| access_line::plain(line, created_ms, id, api, end, nowhere));
}

/// Serves a path outside the versioned prefixes.
fn root(shared: &Shared, connection: &ConnectionInfo, head: &Head) -> Result<Reply, EdgeError> {
    let (method, path, allowed) = (&head.method, head.path(), "GET, HEAD, OPTIONS");
    // The metadata of `/mcp/` is asked for with the final slash.
    let plain = if path.starts_with(METADATA_PATH) { path.trim_end_matches('/') } else { path };
    let route = ROOT_ROUTES
        .iter()
        .find(|route| route.path == plain || matched(route.path, plain).is_some())
        .ok_or_else(|| no_route(method, path))?;
    match *method {
        Method::GET | Method::HEAD => (route.serve)(shared, connection, head),
        Method::OPTIONS => Ok(preflight(allowed, &head.fields)),
        _ => Err(EdgeError::MethodNotAllowed { allowed }),
    }
}

/// The route of `below`, which is `path` without its prefix.
fn find<'a>(method: &Method, path: &str, below: &'a str) -> Result<(Action, Vec<&'a str>), EdgeError> {
    for route in ROUTES {
        let Some(segments) = matched(route.path, below) else { continue };
        if route.method == *method || (*method == Method::HEAD && route.method == Method::GET) {
            return Ok((route.action, segments));
        }
    }
    match allowed(below) {
        Some(allowed) if *method == Method::OPTIONS => Ok((Action::Preflight(allowed), Vec::new())),
        // The path looks like the name of a model, but it calls a method of Google's API. `/responses/compact` looks like an ID.
        Some(_) if *method == Method::POST && (unsupported::is_method(below) || below.starts_with("/responses/")) => {
            Err(no_route(method, path))
        }
        Some(allowed) => Err(EdgeError::MethodNotAllowed { allowed }),
        None => Err(no_route(method, path)),
    }
}

/// The methods that a path accepts; `None` when there is no such path.
fn allowed(path: &str) -> Option<&'static str> {
    let has = |method| ROUTES.iter().any(|route| route.method == method && matched(route.path, path).is_some());
    match (has(Method::GET), has(Method::POST), has(Method::PATCH)) {
        (true, _, true) => Some("GET, HEAD, PATCH, DELETE, OPTIONS"),
        (true, true, false) => Some("GET, HEAD, POST, OPTIONS"),
        (true, false, false) if has(Method::DELETE) => Some("GET, HEAD, DELETE, OPTIONS"),
        (true, false, false) => Some("GET, HEAD, OPTIONS"),
        (false, true, _) => Some("POST, OPTIONS"),
        (false, false, _) => None,
    }
}

fn no_route(method: &Method, path: &str) -> EdgeError {
    let shown = |path: &str| path.chars().filter(|c| !c.is_control()).take(PATH_SHOWN).collect();
    let below = below(path).unwrap_or(path);
    let (method, meant) = (
        method.to_string(),
        meant(path).filter(|meant| !unsupported::is_method(below) && !meant.starts_with("/v1/responses/")).as_deref().map(shown),
    );
    match unsupported::way_out(below).filter(|_| meant.is_none()) {
        Some(way_out) => EdgeError::NotHere { method, path: shown(path), way_out },
        None => EdgeError::NoSuchRoute { method, path: shown(path), meant },
    }
}

/// The correct path, where only the version is wrong: clients add it to a base address that has it already, or to one that lacks it.
fn meant(path: &str) -> Option<String> {
    let mut rest = path.trim_end_matches('/');
    while let Some(shorter) = ["/api", "/v1"].iter().find_map(|prefix| rest.strip_prefix(prefix).filter(|rest| rest.starts_with('/'))) {
        rest = shorter;
    }
    allowed(rest).map(|_| format!("/v1{rest}"))
}

/// Public routes need no key, but a wrong key is refused: people test their keys this way. While the edge cannot tell whether a key is
/// wrong, it responds anyway.
fn check_key(reading: &Reading<'_>) -> Result<Option<Arc<Caller>>, EdgeError> {
    match authenticate(reading.shared, reading.connection, reading.fields, reading.now()) {
        Ok(caller) => Ok(Some(caller)),
        Err(EdgeError::Auth(AuthFailure::Missing | AuthFailure::Undecided)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The raw query of a URL.
#[derive(Clone, Copy)]
pub(crate) struct Query<'a>(&'a str);

impl<'a> Query<'a> {
    /// Its pairs as they came, except those with these names.
    pub(crate) fn without(self, names: &[&str]) -> impl Iterator<Item = &'a str> {
        self.0.split('&').filter(move |pair| !pair.is_empty() && !names.contains(&pair.split('=').next().unwrap_or_default()))
    }

    /// The first value of a parameter, percent-decoded; `None` when absent or empty.
    pub(crate) fn get(&self, name: &str) -> Option<String> {
        paths::parameter(self.0, name).filter(|value| !value.is_empty())
    }
}

pub(crate) fn json_response(value: &Value) -> Reply {
    Reply::json(value.to_string())
}

/// Tells a browser that a page may send what it asks to send: SDKs have a dozen headers of their own, and unknown ones are ignored.
fn preflight(allowed: &'static str, asked: &Fields) -> Reply {
    let mut reply = Reply::whole(StatusCode::NO_CONTENT, Content::Nothing, Bytes::new());
    let headers = &mut reply.headers;
    headers.insert(ALLOW, HeaderValue::from_static(allowed));
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
    headers.insert(ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static(allowed));
    let wanted = asked.get("access-control-request-headers").and_then(|names| HeaderValue::from_bytes(names).ok());
    headers.insert(ACCESS_CONTROL_ALLOW_HEADERS, wanted.unwrap_or_else(|| HeaderValue::from_static("authorization, content-type")));
    headers.insert(ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("86400"));
    reply
}

/// The header in which SDKs made by Stainless count their own retries.
const STAINLESS_RETRIES: &str = "x-stainless-retry-count";
/// Headers of a response that scripts of a page may read, besides the few that they may always read.
const EXPOSED: &str = "x-generation-id, retry-after, retry-after-ms, x-should-retry, x-ratelimit-limit, x-ratelimit-remaining, \
    x-ratelimit-reset, x-tidegate-changed, x-tidegate-unknown, x-tidegate-guardrails, x-tidegate-fallback, \
    x-openrouter-cache-status, x-openrouter-cache-age, x-openrouter-cache-ttl, x-openrouter-cache-source-id, \
    mcp-session-id, www-authenticate, x-request-id, request-id";
/// Characters of a path that an error repeats.
const PATH_SHOWN: usize = 100;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_with_a_wrong_version_names_the_right_one() {
        for path in [
            "/chat/completions",
            "/v1/v1/chat/completions",
            "/api/v1/v1/chat/completions/",
            "/v1/api/v1/chat/completions",
            "/api/chat/completions",
        ] {
            assert_eq!(meant(path).as_deref(), Some("/v1/chat/completions"), "{path}");
        }
        assert_eq!(meant("/v1/nothing"), None);
        assert_eq!(meant("/v1"), None);
    }

    #[test]
    fn a_path_names_every_method_it_serves() {
        for route in ROUTES {
            let allowed = allowed(&route.path.replace(['{', '}'], "")).expect("a route of the table");
            assert!(allowed.contains(route.method.as_str()), "{} {}: {allowed}", route.method, route.path);
            assert_eq!(allowed.contains("DELETE"), matches!(route.path, "/keys/{hash}" | "/responses/{response_id}"), "{}", route.path);
        }
        assert_eq!(allowed("/nothing"), None);
    }

    #[test]
    fn queries_are_decoded_and_unknown_parameters_ignored() {
        let query = Query("beta=true&id=gen-1%2F2+x&empty=");
        assert_eq!(query.get("id").as_deref(), Some("gen-1/2 x"));
        assert_eq!(query.get("empty"), None);
        assert_eq!(query.get("other"), None);
    }
}
