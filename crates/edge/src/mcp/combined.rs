//! `/mcp`: the gateway as one server that has the tools of all others, each under the prefix of its server.
//!
//! Clients and servers of any version go together. Resources and prompts are served only at `/mcp/NAME`.

use std::sync::Arc;

use futures_util::future::join_all;
use http::{HeaderValue, Method, StatusCode};
use serde_json::{Value, json};
use tidegate_routing::AttemptEnd;
use tidegate_wire::ErrorType;

use super::attempt::{Attempt, Responded, plan};
use super::client::{Client, Server};
use super::failure::{Failure, Result};
use super::link::{Link, Opened, Session};
use super::outgoing::{Cleared, clear};
use super::relay::{Mode, Relay, SERVER_REQUEST};
use super::tools::{self, Known, SEPARATOR};
use super::upstream::{self, PROTOCOL_TIMEOUT, within};
use super::{seal, server_requests};
use crate::error::EdgeError;
use crate::net::reply::{Content, Reply};
use crate::pipeline::admit::Permit;
use tidegate_wire::mcp::message::{
    self, CALL, INVALID_PARAMS, INVALID_REQUEST, LIST, META_CAPABILITIES, META_VERSION, METHOD_NOT_FOUND, Message, Object, SESSION,
    STATELESS, UNSUPPORTED_VERSION, VERSION, WITH_SESSIONS, implementation,
};

/// `message` is the body of a POST.
pub(super) async fn serve(client: &Arc<Client>, message: Option<Message>) -> Result<Reply> {
    let is_stateless = is_stateless(client, message.as_ref())?;
    let begins = message.as_ref().is_some_and(|message| message.method == "initialize");
    let session: Option<Session> = if is_stateless || begins { None } else { seal::session(client, PURPOSE)? };
    let Some(message) = message else {
        // There is no stream of notifications here.
        let session = session.filter(|_| client.head.method == Method::DELETE);
        tell_all(client, &session.ok_or(EdgeError::MethodNotAllowed { allowed: "POST, OPTIONS" })?, None).await;
        return Ok(Reply::whole(StatusCode::OK, Content::Nothing, ""));
    };
    if message.request_id().is_none() {
        match (message.method.as_str(), &session) {
            ("", _) => pass_response(client, message).await?,
            // IDs are unique within a session, so only one server knows this one. The client's reason stays here: no guardrail has seen it.
            ("notifications/cancelled", Some(session)) => {
                let params = Object::of(&json!({ "requestId": message.params.as_ref().and_then(|params| params.id("requestId")) }));
                tell_all(client, session, Some(&Message::new(&message.method, None, params))).await;
            }
            ("notifications/roots/list_changed", Some(session)) => {
                tell_all(client, session, Some(&Message::new(&message.method, None, Object::default()))).await;
            }
            _ => {}
        }
        return Ok(Reply::whole(StatusCode::ACCEPTED, Content::Nothing, ""));
    }
    let mut result = match (message.method.as_str(), is_stateless) {
        (CALL, _) => return Box::pin(call(client, message, session.as_ref(), is_stateless)).await,
        ("initialize", false) => return initialize(client, &message).await,
        ("ping", false) => Object::default(),
        ("server/discover", true) => discover(client).await,
        (LIST, _) => list(client, &message, session.as_ref(), is_stateless).await?,
        (method, _) => {
            let text = format!("`/mcp` serves tools, and has no method `{method:.64}`. `/mcp/NAME` serves all that one server offers.");
            return Err(Failure::invalid(METHOD_NOT_FOUND, text).with_status(if is_stateless { 404 } else { 200 }));
        }
    };
    if is_stateless {
        result.set("resultType", "complete");
        result.set("cacheScope", "private");
        result.set("ttlMs", 0);
        result.edit("_meta", |meta| meta.set("io.modelcontextprotocol/serverInfo", implementation()));
    }
    Ok(Reply::json(message::response(message.id.as_ref(), &result)))
}

/// Rejects a version that is not known here.
fn is_stateless(client: &Client, message: Option<&Message>) -> Result<bool> {
    let Some(version) = client.header(VERSION).filter(|version| !WITH_SESSIONS.contains(version)) else { return Ok(false) };
    if version != STATELESS {
        let failure = Failure::invalid(UNSUPPORTED_VERSION, "This protocol version is not supported. Use one of `data.supported`.");
        let supported = [STATELESS].into_iter().chain(WITH_SESSIONS).collect();
        return Err(failure.with_data("supported", supported).with_data("requested", format!("{version:.64}").into()));
    }
    let meta = message.filter(|message| message.request_id().is_some()).map(Message::meta);
    if meta.is_some_and(|meta| !meta.has(META_VERSION) || !meta.has(META_CAPABILITIES)) {
        return Err(Failure::invalid(INVALID_PARAMS, format!("`params._meta` needs `{META_VERSION}` and `{META_CAPABILITIES}`.")));
    }
    Ok(true)
}

/// Opens a session with each server. One that is down now gets its session with the first request that reaches it.
async fn initialize(client: &Arc<Client>, message: &Message) -> Result<Reply> {
    let capabilities = relayed(message.param("capabilities").unwrap_or_default());
    if capabilities.to_json().len() > MAX_CAPABILITIES {
        return Err(Failure::invalid(INVALID_PARAMS, format!("`capabilities` has more than {MAX_CAPABILITIES} bytes.")));
    }
    let mut session = Session { id: client.id.to_string(), capabilities, links: Vec::new() };
    let servers = client.servers();
    let opened = join_all(servers.iter().map(|server| observed(client, server, Link::open(client, server, Some(&session))))).await;
    let mut room = MAX_SEALED;
    let mut all_instructions = Vec::new();
    for (server, Opened { link, instructions }) in servers.iter().zip(opened).filter_map(|(server, opened)| Some((server, opened.ok()?))) {
        all_instructions.push((server, instructions));
        let entry = (Link::owner(client, server), link);
        match room.checked_sub(json!(entry).to_string().len()) {
            Some(left) => {
                room = left;
                session.links.push(entry);
            }
            None => entry.1.store(client, server, Some(&session)).await,
        }
    }
    let asked = message.param::<String>("protocolVersion").filter(|version| WITH_SESSIONS.contains(&version.as_str()));
    let version = asked.as_deref().unwrap_or(WITH_SESSIONS[0]);
    let mut result = Object::of(&json!({ "protocolVersion": version, "capabilities": { "tools": {} }, "serverInfo": implementation() }));
    add_instructions(&mut result, all_instructions);
    let mut reply = Reply::json(message::response(message.id.as_ref(), &result));
    if let Ok(sealed) = HeaderValue::try_from(seal::seal(client, PURPOSE, &session)?) {
        reply.headers.insert(SESSION, sealed);
    }
    Ok(reply)
}

async fn discover(client: &Arc<Client>) -> Object {
    let servers = client.servers();
    let all = join_all(servers.iter().map(|server| observed(client, server, Link::instructions(client, server)))).await;
    let mut result = Object::of(&json!({ "supportedVersions": [STATELESS], "capabilities": { "tools": {} } }));
    add_instructions(&mut result, servers.iter().zip(all).filter_map(|(server, text)| Some((server, text.ok()?))).collect());
    result
}

/// Joins the servers' instructions. Each calls its tools by their own names, so its heading gives the prefix.
fn add_instructions(result: &mut Object, all: Vec<(&Server, String)>) {
    let section =
        |(server, text): (&Server, String)| format!("## {0}: the tools whose names begin with `{0}{SEPARATOR}`\n\n{text}", server.name());
    let sections: Vec<String> = all.into_iter().filter(|(_, text)| !text.is_empty()).map(section).collect();
    if !sections.is_empty() {
        result.set("instructions", sections.join("\n\n"));
    }
}

/// The tools of all servers that respond. The others are named; if none responds, that is an error and not an empty list.
async fn list(client: &Arc<Client>, message: &Message, session: Option<&Session>, is_stateless: bool) -> Result<Object> {
    if message.param::<String>("cursor").is_some() {
        return Err(Failure::invalid(INVALID_PARAMS, "This list has one page. Leave out `cursor`.").with_status(200));
    }
    let servers = client.servers();
    let of_server = |server| async move {
        let fetching = async { tools::fetch(client, server, &Link::to(client, server, session).await?).await };
        let mut tools = match observed(client, server, Box::pin(fetching)).await {
            Ok(tools) => tools,
            Err(failure) => return Err(forget_stale(client, server, session, failure).await),
        };
        Known::review(client, server, &mut tools).await;
        Ok(tools)
    };
    let mut all = Vec::new();
    let mut unavailable = Vec::new();
    let mut messages = Vec::new();
    for (server, listed) in servers.iter().zip(join_all(servers.iter().map(of_server)).await) {
        match listed {
            Ok(tools) => all.extend(tools.into_iter().map(|mut tool| {
                tool.set("name", tools::prefixed(server, &tool.get::<String>("name").unwrap_or_default()));
                // Older versions allow only an object as a structured result.
                if !is_stateless && tool.object("outputSchema").get::<String>("type").as_deref() != Some("object") {
                    tool.retain(|name| name != "outputSchema");
                }
                tool
            })),
            Err(failure) => {
                client.shared().metrics.policy("mcp_list", server.name(), "unavailable");
                unavailable.push(json!({ "server": server.name(), "message": failure.message() }));
                messages.push(failure.message());
            }
        }
    }
    if !servers.is_empty() && unavailable.len() == servers.len() {
        return Err(Failure::of(ErrorType::ProviderUnavailable, "mcp_server_unavailable", messages.join(" ")));
    }
    let mut result = Object::default();
    result.set("tools", all);
    if !unavailable.is_empty() {
        result.set("_meta", json!({ "tidegate/unavailable": unavailable }));
    }
    Ok(result)
}

async fn call(client: &Arc<Client>, mut message: Message, session: Option<&Session>, is_stateless: bool) -> Result<Reply> {
    let name = message.tool()?;
    let unknown = || {
        let text = format!("There is no tool `{name:.128}`. Names have the form `SERVER{SEPARATOR}TOOL`, and `tools/list` lists them.");
        Failure::of(ErrorType::NotFound, "mcp_tool_not_found", text).with_code(INVALID_PARAMS)
    };
    let (prefix, own_name) = name.split_once(SEPARATOR).ok_or_else(unknown)?;
    let server = client.server(prefix).map_err(|failure| failure.with_code(INVALID_PARAMS))?;
    let mut known = Known::of(client, &server).await;
    let mut tool = known.resolve(&server, &name);
    if tool.is_none() && (tools::may_be_cut(&name) || client.access().may_call(prefix, own_name)) {
        // The client has its list from an edge with another storage. A cut name and the headers of arguments need the definition.
        let fetching = async { tools::fetch(client, &server, &Link::to(client, &server, session).await?).await };
        known = Known::review(client, &server, &mut observed(client, &server, Box::pin(fetching)).await?).await;
        tool = known.resolve(&server, &name);
    }
    let tool = tool.unwrap_or_else(|| own_name.to_owned());
    message.params.iter_mut().for_each(|params| params.set("name", &tool));
    let Cleared { permit, mut attempt, guard, mut headers } = clear(client, &server, Some(&mut message)).await?;
    known.note_call(client, &server, &tool);
    let link = within(client, &server, PROTOCOL_TIMEOUT, Link::to(client, &server, session)).await;
    let link = link.inspect_err(|failure| attempt.end(Err(failure)))?;
    if link.is_stateless() && !is_stateless {
        headers = known.param_headers(&tool, message.params.as_ref().and_then(|params| params.raw("arguments")));
    }
    headers.extend(link.headers());
    let capabilities = relayed(message.meta().object(META_CAPABILITIES));
    message.params.iter_mut().for_each(|params| link.address(params, &capabilities));
    let awaited = message.id.clone();
    if session.is_none() {
        // The clients of one key share the server's session, and each counts its IDs from 0.
        message.id = Some((*client.id).into());
    }
    // Servers also ask clients that lack the capability, and wait for their error.
    let can_be_asked = link.has_session() && session.is_some();
    let requests = if can_be_asked { Some(server_requests::listen(client, &server, &link).await) } else { None };
    let mode = Mode::Linked { link, has_session: session.is_some(), is_stateless };
    let mut relay = Relay { client: Arc::clone(client), server, permit, attempt, guard, awaited, timeout: client.timeout, mode };
    if let Some(requests) = requests {
        return Ok(relay.call_with(requests, headers, message));
    }
    let response = relay.send(Method::POST, headers, Some(&message)).await?;
    if response.status.is_client_error() && matches!(&relay.mode, Mode::Linked { link, .. } if !link.has_session()) {
        // The server may speak another version by now.
        Link::forget(client, &relay.server, session).await;
    }
    relay.reply(response).await
}

/// After a rejection, the next request asks the server for its version again.
async fn forget_stale(client: &Client, server: &Server, session: Option<&Session>, failure: Box<Failure>) -> Box<Failure> {
    if failure.end == Some(AttemptEnd::Malformed) {
        Link::forget(client, server, session).await;
    }
    failure
}

/// Passes the client's response to the server that has asked for it.
async fn pass_response(client: &Arc<Client>, mut message: Message) -> Result<()> {
    let sealed = message.id.as_ref().and_then(Value::as_str).unwrap_or_default();
    let opened: Option<(String, Link, Value)> = seal::open(client, SERVER_REQUEST, sealed.as_bytes());
    let (name, link, id) =
        opened.ok_or_else(|| Failure::invalid(INVALID_REQUEST, "No server has sent this API key a request with this `id`."))?;
    let server = client.server(&name)?;
    let Cleared { permit, .. } = clear(client, &server, Some(&mut message)).await?;
    message.id = Some(id);
    let response =
        within(client, &server, PROTOCOL_TIMEOUT, upstream::send(client, &server, permit, Method::POST, link.headers(), Some(&message)))
            .await?;
    if response.status.is_success() { Ok(()) } else { Err(upstream::not_mcp(&server, response.status)) }
}

/// Sends a notification to all servers that keep a session; without one, ends those sessions. A server that misses it lets its session expire.
async fn tell_all(client: &Client, session: &Session, notification: Option<&Message>) {
    let tell = |server| async move {
        plan(client, server).ok()?;
        let link = Link::known(client, server, Some(session)).await.filter(Link::has_session)?;
        if notification.is_none() {
            Link::forget(client, server, Some(session)).await;
        }
        let method = if notification.is_some() { Method::POST } else { Method::DELETE };
        within(
            client,
            server,
            PROTOCOL_TIMEOUT,
            upstream::send(client, server, Permit::WITHOUT_CLIENT_DATA, method, link.headers(), notification),
        )
        .await
        .ok()
        .map(drop)
    };
    join_all(client.servers().iter().map(tell)).await;
}

/// Runs the gateway's own requests to a server as one attempt.
async fn observed<T>(client: &Arc<Client>, server: &Server, work: impl Future<Output = Result<T>>) -> Result<T> {
    let mut attempt = Attempt::observed(client, server, plan(client, server)?)?;
    let outcome = within(client, server, PROTOCOL_TIMEOUT, work).await;
    attempt.end(outcome.as_ref().map(|_| Responded::Result).map_err(AsRef::as_ref));
    outcome
}

/// The capabilities of a client that work through `/mcp`.
fn relayed(mut capabilities: Object) -> Object {
    capabilities.retain(|name| ["elicitation", "sampling", "roots"].contains(&name));
    capabilities
}

const PURPOSE: &str = "session";
/// Bytes of JSON in a session ID. Sealed, it stays below 4 KB, which load balancers allow in a header.
const MAX_CAPABILITIES: usize = 512;
const MAX_SEALED: usize = 2_048;
