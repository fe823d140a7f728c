//! `/mcp/NAME`: one server with all that it offers. Client and server agree on a version themselves, and nothing is renamed.

use std::sync::Arc;

use http::{HeaderValue, Method};

use super::attempt::Attempt;
use super::client::Client;
use super::failure::Result;
use super::guard::MessageGuard;
use super::relay::{Mode, Relay};
use super::seal;
use super::tools::{Known, not_allowed};
use super::upstream::{Headers, PROTOCOL_TIMEOUT};
use crate::net::reply::Reply;
use tidegate_wire::mcp::message::{CALL, LIST, Message, Object, SESSION, VERSION};

/// `message` is the body of a POST.
pub(super) async fn serve(client: &Arc<Client>, name: &str, mut message: Option<Message>) -> Result<Reply> {
    let server = client.server(name)?;
    let purpose = format!("session {name} {}", server.url());
    let session: Option<String> = seal::session(client, &purpose)?;
    let kind = message.as_ref().map_or(Kind::Reply, Kind::of);
    if let Some(message) = &message {
        let access = client.access();
        if message.method == CALL && !access.may_call(name, &message.tool()?) {
            return Err(not_allowed(&server, &message.tool()?));
        }
        if !is_about_tools(message) && !access.may_use_all(name) {
            return Err(not_allowed(&server, "*"));
        }
    }
    let (guard, mut headers) = match &mut message {
        Some(message) if kind != Kind::Protocol => MessageGuard::check_request(client, &server, message).await?,
        _ => (MessageGuard::of_stream(client, &server), Headers::new()),
    };
    let attempt = match kind {
        Kind::Call => Attempt::recorded(client, &server).await?,
        Kind::Protocol => Attempt::observed(client, &server)?,
        Kind::Listen | Kind::Reply => Attempt::unobserved(client, &server)?,
    };
    match message.as_ref().filter(|_| kind == Kind::Call) {
        Some(message) if message.method == CALL => Known::of(client, &server).await.note_call(client, &server, &message.tool()?),
        Some(message) => client.note(format!("{:.64} is sent to the MCP server {name}", message.method.replace(char::is_control, ""))),
        None => {}
    }
    headers.extend([VERSION, "last-event-id"].into_iter().filter_map(|name| Some((name.to_owned(), client.header(name)?.to_owned()))));
    headers.extend(session.clone().map(|id| (SESSION.to_owned(), id)));
    let is_listening = kind == Kind::Listen || client.head.method == Method::GET;
    let mut relay = Relay {
        client: Arc::clone(client),
        awaited: message.as_ref().and_then(Message::request_id).cloned(),
        timeout: if is_listening || kind == Kind::Call { client.timeout } else { PROTOCOL_TIMEOUT },
        mode: if is_listening { Mode::Listening } else { Mode::Direct },
        server,
        attempt,
        guard,
    };
    let response = relay.send(client.head.method.clone(), headers, message.as_ref()).await?;
    let sealed = match &response.session {
        None => None,
        same if *same == session => client.header(SESSION).map(str::to_owned),
        Some(new) => Some(seal::seal(client, &purpose, new)?),
    };
    let mut reply = relay.reply(response).await?;
    if let Some(sealed) = sealed.and_then(|sealed| HeaderValue::try_from(sealed).ok()) {
        reply.headers.insert(SESSION, sealed);
    }
    Ok(reply)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Work for the server: a tool call, a read of a resource, or any method that is not known here.
    Call,
    /// A handshake, a ping or a list.
    Protocol,
    /// Asks for a stream of notifications.
    Listen,
    /// Expects no response.
    Reply,
}

impl Kind {
    fn of(message: &Message) -> Self {
        match message.method.as_str() {
            _ if message.request_id().is_none() => Self::Reply,
            "initialize" | "server/discover" | "ping" | "logging/setLevel" => Self::Protocol,
            LIST | "prompts/list" | "resources/list" | "resources/templates/list" => Self::Protocol,
            "subscriptions/listen" => Self::Listen,
            _ => Self::Call,
        }
    }
}

/// Whether a caller needs it who may use only some tools.
fn is_about_tools(message: &Message) -> bool {
    match message.method.as_str() {
        _ if message.request_id().is_none() => true,
        CALL | LIST | "initialize" | "server/discover" | "ping" | "logging/setLevel" => true,
        "subscriptions/listen" => !message.param::<Object>("notifications").unwrap_or_default().has("resourceSubscriptions"),
        _ => false,
    }
}
