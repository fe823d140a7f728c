//! A server may ask the client for roots, sampling or input on a stream that belongs to no call. The gateway keeps that stream open for the
//! duration of a call, and passes its requests on in the call's own stream.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, future};
use http::{Method, StatusCode};
use tidegate_wire::mcp::message::Object;

use super::client::{Client, Server};
use super::link::Link;
use super::upstream::{self, Body, Events};
use crate::pipeline::admit::Permit;

/// It never ends.
pub(super) type ServerRequests = BoxStream<'static, Object>;

struct Listener {
    client: Arc<Client>,
    server: Server,
    link: Link,
    events: Option<Box<Events>>,
    tries: u32,
}

enum Heard {
    /// The call need not wait any longer.
    Ready,
    Request(Object),
}

/// Returns when the stream is open, so that the server can use it as soon as it has the call.
pub(super) async fn listen(client: &Arc<Client>, server: &Server, link: &Link) -> ServerRequests {
    let listener = Listener { client: Arc::clone(client), server: server.clone(), link: link.clone(), events: None, tries: 0 };
    let mut heard = stream::unfold(listener, |mut listener| async { Some((listener.next().await?, listener)) }).fuse().boxed();
    // Some servers send the head only with the first event.
    let _ = tokio::time::timeout(MAX_WAIT, heard.next()).await;
    let requests = heard.filter_map(|heard| future::ready(if let Heard::Request(request) = heard { Some(request) } else { None }));
    requests.chain(stream::pending()).boxed()
}

impl Listener {
    /// `None` if the server has no such stream.
    async fn next(&mut self) -> Option<Heard> {
        loop {
            if let Some(events) = &mut self.events {
                match events.next().await {
                    Ok(Some((_, Some(message)))) if message.has("id") && !message.is_response() => return Some(Heard::Request(message)),
                    Ok(Some(_)) => continue,
                    Ok(None) | Err(_) => (self.events, self.tries) = (None, QUICK_TRIES),
                }
            }
            if self.tries > 0 {
                tokio::time::sleep(if self.tries < QUICK_TRIES { QUICK_RETRY } else { RETRY }).await;
            }
            self.tries += 1;
            let opening = upstream::send(&self.client, &self.server, Permit::WITHOUT_CLIENT_DATA, Method::GET, self.link.headers(), None);
            let response = opening.await.ok()?;
            match response.body {
                Body::Events(events) => self.events = Some(events),
                // A session has one such stream. Either the last call's is about to close, or a concurrent call has it and relays the requests.
                _ if response.status != StatusCode::CONFLICT => return None,
                _ if self.tries != QUICK_TRIES => continue,
                _ => {}
            }
            return Some(Heard::Ready);
        }
    }
}

const MAX_WAIT: Duration = Duration::from_millis(500);
const QUICK_TRIES: u32 = 5;
const QUICK_RETRY: Duration = Duration::from_millis(20);
const RETRY: Duration = Duration::from_millis(500);
