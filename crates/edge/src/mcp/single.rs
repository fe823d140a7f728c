//! `/mcp/NAME`: one server with all that it offers. Client and server agree on a version themselves, and nothing is renamed.

use std::sync::Arc;

use http::{HeaderValue, Method};

use super::client::Client;
use super::failure::Result;
use super::outgoing::{Cleared, Kind, clear};
use super::relay::{Mode, Relay};
use super::seal;
use super::tools::Known;
use super::upstream::PROTOCOL_TIMEOUT;
use crate::net::reply::Reply;
use tidegate_wire::mcp::message::{CALL, Message, SESSION, VERSION};

/// `message` is the body of a POST.
pub(super) async fn serve(client: &Arc<Client>, name: &str, mut message: Option<Message>) -> Result<Reply> {
    let server = client.server(name)?;
    let purpose = format!("session {name} {}", server.url());
    let session: Option<String> = seal::session(client, &purpose)?;
    let kind = message.as_ref().map_or(Kind::Reply, Kind::of);
    let Cleared { permit, attempt, guard, mut headers } = clear(client, &server, message.as_mut()).await?;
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
        permit,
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
