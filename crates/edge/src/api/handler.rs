//! Dispatches a client's request by the route table in `handler/table.rs`.
//!
//! Unknown query parameters and headers are ignored, as real clients send many.

mod account;
mod adapted;
mod agents;
mod catalog;
mod detect_api;
mod endpoints;
mod feedback;
mod find;
mod keys;
mod login;
mod models;
mod ollama;
mod pricing;
mod providers;
mod public_path;
mod responses;
mod responses_socket;
mod schemas;
mod scim;
mod service;
mod stored_work;
mod table;
mod unsupported;

use std::sync::Arc;

use bytes::Bytes;
use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS,
    ACCESS_CONTROL_MAX_AGE, ALLOW, CACHE_CONTROL,
};
use http::{HeaderValue, Method, StatusCode};
use schemars::JsonSchema;
use serde::Serialize;
use tidegate_http::{Fields, Head};
use tidegate_routing::Timestamp;
use tidegate_runtime::paths::{self, decoded, matched};
use tidegate_wire::Api;
use tidegate_wire::adapter::Adapter;

use find::{below, find, find_of_sdk, no_route};
pub(crate) use schemas::derived_schemas;
pub use table::routes;
use table::{Action, ROOT_ROUTES};
pub(crate) use table::{Served, all_served};

use crate::active_config::auth::{AuthFailure, Restrictions};
use crate::active_config::state::RoutingState;
use crate::config::Limits;
use crate::context::Arrived;
use crate::error::EdgeError;
use crate::mcp::protected_resource::METADATA_PATH;
use crate::net::draining::Draining;
use crate::net::read_error::Unreadable;
use crate::net::reply::{Content, Reply};
use crate::net::request::ConnectionInfo;
use crate::net::request::Request;
use crate::net::service::Service;
use crate::net::websocket;
use crate::pipeline::authentication::authenticate;
use crate::pipeline::authentication::known_key;
use crate::pipeline::model_name::ModelName;
use crate::pipeline::receive::Sender;
use crate::pipeline::rejection::{rejection, served, served_with_key};
use crate::pipeline::{self, count_tokens};
use crate::shared::Shared;
use crate::worker::Worker;
use crate::{mcp, pass_through, voice};

/// What the handler of a reading request may look at.
pub(crate) struct Reading<'a> {
    pub(crate) shared: &'a Shared,
    pub(crate) state: &'a RoutingState,
    pub(crate) connection: &'a ConnectionInfo,
    /// The API whose client asks.
    pub(crate) api: Api,
    pub(crate) fields: &'a Fields,
    pub(crate) query: Query<'a>,
    /// The client reads the published lists without an API key.
    pub(crate) is_stranger: bool,
    /// Those of the client, on a route that lists models.
    pub(crate) restrictions: Option<Arc<Restrictions>>,
    /// What the `{…}` segments matched.
    pub(crate) segments: Vec<&'a str>,
}

impl Reading<'_> {
    fn now(&self) -> Timestamp {
        Timestamp(self.shared.clock.micros())
    }

    /// Authenticates the reader of a list. Published lists need no key, but a wrong key is rejected: people test their keys this way.
    fn for_principal(self) -> Result<Self, EdgeError> {
        match authenticate(self.shared, self.connection, self.fields, self.now()) {
            Ok(principal) => {
                let restrictions = Arc::clone(&principal.resolve(&self.state.owners).restrictions);
                Ok(Self { restrictions: restrictions.is_any().then_some(restrictions), ..self })
            }
            Err(EdgeError::Auth(AuthFailure::Missing | AuthFailure::Undecided)) if self.state.config.defaults.publish_models => {
                Ok(Self { is_stranger: true, ..self })
            }
            Err(error) => Err(error),
        }
    }

    /// Whether the client may see a provider of this organization, or of none.
    fn may_see(&self, owner: Option<&str>) -> bool {
        self.restrictions.as_ref().map_or(owner.is_none(), |restrictions| restrictions.preferences.may_use_what_belongs_to(owner))
    }

    /// The model that the path names: `author/slug` in one encoded segment or in two, without routing variants.
    fn model_name(&self) -> String {
        ModelName::parse(&detect_api::model_in(&self.segments)).slug.to_owned()
    }
}

impl Service for Worker {
    fn limits(&self) -> &Limits {
        &self.shared.config.limits
    }

    fn count_http1(&self) -> impl Send {
        self.open_http1()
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

    fn count_rejected_connection(&self) {
        self.shared.metrics.connections_rejected.inc();
    }

    fn respond(self: &Arc<Self>, connection: &ConnectionInfo, request: Request) -> impl Future<Output = Reply> + Send {
        handle(self, connection, request)
    }

    fn reject(&self, connection: &ConnectionInfo, error: Unreadable) -> Reply {
        let arrived = Arrived { client: connection.client, ..pipeline::arrive(&self.shared, Api::default()) };
        rejection(&self.shared, None, &error.into(), &arrived.id, arrived.stamp())
    }
}

/// Handles one request; errors end here.
pub(crate) async fn handle(worker: &Arc<Worker>, connection: &ConnectionInfo, mut request: Request) -> Reply {
    let shared = &worker.shared;
    let connection = &connection.of_request(&shared.config.clients, &request.head.fields);
    let public_path = shared.config.public_path();
    if !public_path.is_empty() {
        public_path::strip(&mut request.head, public_path);
    }
    let called = detect_api::api_of(&request.head, below(request.head.path()));
    let mut arrived = pipeline::arrive(shared, called.unwrap_or_default());
    arrived.client = connection.client;
    if shared.telemetry.is_on() {
        arrived.traceparent = request.head.fields.text("traceparent").and_then(tidegate_runtime::telemetry::parse_traceparent);
    }
    if arrived.api == Api::Gemini {
        detect_api::take_key(&mut request.head);
    }
    if request.head.fields.get(STAINLESS_RETRIES).is_some_and(|count| count != b"0") {
        shared.metrics.client_retries.inc();
    }
    let mut id = Arc::clone(&arrived.id);
    let stamp = arrived.stamp();
    let from_a_page = request.head.fields.get("origin").is_some();
    let from_an_agent = agents::is_agent(&request.head.fields);
    let mut reply =
        respond(worker, connection, arrived, &mut id, request).await.unwrap_or_else(|error| rejection(shared, called, &error, &id, stamp));
    if from_an_agent {
        agents::make_final(&mut reply);
    }
    // Not where clients need no key: there, any web page that somebody visits could read responses.
    if from_a_page && !shared.state.load().config.defaults.anonymous {
        reply.headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
        reply.headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(EXPOSED));
    }
    reply
}

async fn respond(
    worker: &Arc<Worker>,
    connection: &ConnectionInfo,
    mut arrived: Arrived,
    id: &mut Arc<str>,
    request: Request,
) -> Result<Reply, EdgeError> {
    let method = &request.head.method;
    let path = request.head.path();
    let below = below(path);
    if below == Some(arrived.api.path()) && method == Method::POST {
        return pipeline::call(worker, Sender::Client(connection), arrived, id, request).await;
    }
    let shared = &worker.shared;
    if path.strip_prefix(Api::Mcp.path()).is_some_and(|rest| rest.is_empty() || rest.starts_with('/')) {
        return Box::pin(mcp::respond(worker, connection, Arrived { api: Api::Mcp, ..arrived }, request)).await;
    }
    let with_collection = (arrived.api == Api::Gemini).then(|| detect_api::with_collection(path)).flatten();
    let below = with_collection.as_deref().or(below);
    let may_be_of_sdk = below.is_none_or(|below| below.starts_with("/deployments/") || below.starts_with("/publishers/"));
    let found = match (may_be_of_sdk.then(|| find_of_sdk(method, path)).flatten(), below) {
        (Some(found), _) => found,
        (None, Some(below)) => find(method, path, below),
        // Health checks are many, and would fill the access log and count as failed requests.
        (None, None) if path == service::REGION_HEALTH_PATH => return root(shared, connection, &request.head),
        (None, None) if scim::below(path).is_some() => {
            return Ok(served(shared, id, arrived.stamp(), Box::pin(scim::respond(shared, connection, request)).await));
        }
        (None, None) => return Ok(served(shared, id, arrived.stamp(), root(shared, connection, &request.head)?)),
    };
    let (action, mut segments) = found.map_err(|error| match error {
        EdgeError::MethodNotAllowed { allowed } if websocket::is_wanted(&request.head) => EdgeError::NoWebSockets { allowed },
        error => error,
    })?;
    // For Vertex AI, Google's SDK takes a name without an author for one of Google's.
    if let ["google", name] = segments[..]
        && may_be_of_sdk
        && shared.state.load().named(&format!("google/{}", decoded(name))).is_none()
    {
        segments.remove(0);
    }
    let stamp = arrived.stamp();
    let is_logged_here =
        shared.records.access_log.is_on() && !matches!(action, Action::Call | Action::Generate { .. } | Action::Deployment(_));
    let key = is_logged_here.then(|| known_key(shared, &request.head.fields)).flatten();
    let reply = match action {
        // These get a record, which counts them.
        Action::Call | Action::Generate { .. } | Action::Deployment(_) => {
            match action {
                Action::Generate { stream } => arrived.path = detect_api::in_path(&segments, stream, Query(request.head.query())),
                Action::Deployment(api) => (arrived.api, arrived.path.model) = (api, detect_api::model_in(&segments)),
                _ => {}
            }
            return pipeline::call(worker, Sender::Client(connection), arrived, id, request).await;
        }
        Action::Adapted(adapter) => {
            let model = detect_api::model_in(&segments);
            return Ok(Box::pin(adapted::respond(adapter, model, worker, connection, arrived, request)).await);
        }
        Action::PassThrough => return Box::pin(pass_through::respond(worker, connection, arrived, request, find::is_served)).await,
        Action::Realtime => return Box::pin(voice::realtime(worker, connection, arrived, request)).await,
        Action::Live => return voice::live(&detect_api::model_in(&segments), worker, connection, arrived, request),

        Action::ResponsesSocket => responses_socket::open(worker, connection, request)?,
        Action::ClientSecret => Box::pin(voice::client_secret::create(shared, connection, request)).await?,
        Action::CountTokens => Box::pin(count_tokens::respond(worker, connection, arrived, request)).await?,
        Action::Keys(operation) => {
            let handle = segments.first().map(|segment| decoded(segment)).unwrap_or_default();
            Box::pin(keys::respond(operation, handle, shared, connection, request)).await?
        }
        Action::Work(operation) => {
            let id = segments.first().map(|segment| decoded(segment)).unwrap_or_default();
            Box::pin(stored_work::respond(operation, &id, shared, connection, request)).await?
        }
        Action::Feedback => Box::pin(feedback::respond(shared, connection, request)).await?,
        Action::Preflight(allowed) => preflight(allowed, &request.head.fields),
        Action::Read(_) | Action::Account(_) | Action::Stored(_) | Action::Ollama(_) => {
            let state = shared.state.load_full();
            let api = arrived.api;
            let fields = &request.head.fields;
            let query = Query(request.head.query());
            let reading =
                Reading { shared, state: &state, connection, api, fields, query, is_stranger: false, restrictions: None, segments };
            match action {
                Action::Read(read) => {
                    let reading = reading.for_principal()?;
                    let mut reply = read(&reading)?.public();
                    if !reading.is_stranger {
                        reply.headers.remove(ACCESS_CONTROL_ALLOW_ORIGIN);
                        reply.headers.insert(CACHE_CONTROL, HeaderValue::from_static("private, max-age=30"));
                    }
                    reply
                }
                Action::Ollama(operation) => {
                    match Box::pin(async { ollama::respond(operation, &reading.for_principal()?, request.body).await }).await {
                        Ok(reply) => reply,
                        Err(error) => {
                            return Ok(adapted::in_format_of(Adapter::OllamaChat, rejection(shared, None, &error, id, stamp)));
                        }
                    }
                }
                Action::Stored(asked) => Box::pin(responses::respond(asked, shared, &reading)).await?,
                Action::Account(which) => Box::pin(account::respond(which, &reading)).await?,
                _ => return Err(no_route(method, path)),
            }
        }
    };
    Ok(served_with_key(shared, id, stamp, key.as_ref().map(|key| &*key.name), reply))
}

/// Serves a path outside the versioned prefixes.
fn root(shared: &Shared, connection: &ConnectionInfo, head: &Head) -> Result<Reply, EdgeError> {
    let method = &head.method;
    let path = head.path();
    let allowed = "GET, HEAD, OPTIONS";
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

/// OpenRouter's envelope of a response.
#[derive(Serialize, JsonSchema)]
struct Data<T> {
    data: T,
}

fn json_response(value: &impl Serialize) -> Reply {
    Reply::json(serde_json::to_string(value).expect("every key of a response is text"))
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
    x-ratelimit-reset, x-tidegate-changed, x-tidegate-unknown, x-tidegate-guardrails, x-tidegate-fallback, x-tidegate-experiment, \
    x-openrouter-cache-status, x-openrouter-cache-age, x-openrouter-cache-ttl, x-openrouter-cache-source-id, \
    mcp-session-id, www-authenticate, x-request-id, request-id";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_are_decoded_and_unknown_parameters_ignored() {
        let query = Query("beta=true&id=gen-1%2F2+x&empty=");
        assert_eq!(query.get("id").as_deref(), Some("gen-1/2 x"));
        assert_eq!(query.get("empty"), None);
        assert_eq!(query.get("other"), None);
    }
}
