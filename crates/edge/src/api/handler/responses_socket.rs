//! The Responses API over WebSocket. The socket ends at the edge, and each `response.create` is an ordinary streamed request.

mod memory;

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, SelectAll, StreamExt};
use http::StatusCode;
use serde_json::json;
use tidegate_http::Head;
use tidegate_wire::{Api, ClientApi, RequestError, data_of_each};
use tokio_tungstenite::tungstenite::{Message, Utf8Bytes};

use self::memory::{Conversation, Create, Ended, Memory, ending, in_lane};
use crate::context::Arrived;
use crate::error::EdgeError;
use crate::net::body::EdgeBody;
use crate::net::memory::{Room, Urgency};
use crate::net::offload::offload_if_large;
use crate::net::reply::Reply;
use crate::net::request::{ConnectionInfo, Request};
use crate::net::websocket::{COPIES, Handshake, LARGE_MESSAGE};
use crate::pipeline;
use crate::pipeline::authentication::credential_of;
use crate::pipeline::receive::Sender;
use crate::pipeline::rejection::rejection;
use crate::pipeline::session::{Closing, Credential, EXPIRED, Incoming, Session};
use crate::worker::Worker;

pub(super) fn open(worker: &Arc<Worker>, connection: &ConnectionInfo, request: Request) -> Result<Reply, EdgeError> {
    let handshake = Handshake::of(&request)?;
    let credential = Credential::sent(credential_of(&worker.shared, &request.head.fields, None), connection);
    let principal = credential.admit(worker, &request.head)?;
    let workspace = principal.membership.workspace.as_deref();
    let body_bytes = worker.shared.config.limits.body_bytes;
    let room = worker.shared.room(workspace, Urgency::Foreground);
    // An idle connection keeps them for up to an hour, so they must not use up the share that the workspace works with.
    let conversations = worker.shared.room(Some(&format!("(conversations of {})", workspace.unwrap_or_default())), Urgency::Background);
    let memory = Memory::new(body_bytes, conversations);
    let client = Arc::new(Client { worker: Arc::clone(worker), connection: *connection, credential, head: request.head });
    Ok(handshake.accept(body_bytes, room, move |socket| async move {
        let mut session = Session::new(Arc::clone(&client.worker), client.credential.clone(), socket);
        let mut lanes = Lanes { client, memory, waiting: VecDeque::new(), busy: HashMap::new(), turns: SelectAll::new() };
        let Err(closing) = lanes.serve(&mut session).await;
        drop(lanes);
        session.close(closing, |error| Some(error_event(error))).await;
    }))
}

struct Client {
    worker: Arc<Worker>,
    connection: ConnectionInfo,
    credential: Credential,
    /// Of the handshake. Its headers apply to every turn.
    head: Box<Head>,
}

/// The turns of one lane, which `stream_id` names, run one after the other. Lanes run side by side.
struct Lanes {
    client: Arc<Client>,
    memory: Memory,
    waiting: VecDeque<Create>,
    /// The lanes with a turn, and the response that each continues.
    busy: HashMap<Option<String>, Option<String>>,
    turns: SelectAll<BoxStream<'static, Output>>,
}

/// An event for the client.
struct Output {
    lane: Option<String>,
    event: Bytes,
    /// Set for the last event of a turn. After a response, it has that response's ID and conversation.
    end: Option<Option<(String, Conversation)>>,
    /// The turn has ended with an error status, and without a response.
    is_rejected: bool,
}

impl Lanes {
    async fn serve(&mut self, session: &mut Session) -> Result<std::convert::Infallible, Closing> {
        loop {
            tokio::select! {
                incoming = session.next() => match incoming? {
                    Incoming::Frame(frame, room) => {
                        if let Err((lane, error)) = self.take(frame, room).await {
                            send(session, lane.as_deref(), error_event(&error).into()).await?;
                        }
                    }
                    // The client connects again, and reaches another edge.
                    Incoming::Tick if self.turns.is_empty() && self.client.worker.draining.is_announced() => return Err(Closing::Draining),
                    Incoming::Tick => {}
                },
                Some(Output { lane, event, end, is_rejected }) = self.turns.next() => {
                    send(session, lane.as_deref(), event).await?;
                    if let Some(end) = end {
                        let previous = self.busy.remove(&lane).flatten();
                        match (end, previous) {
                            (Some((id, conversation)), _) => self.memory.keep(lane, id, conversation),
                            (None, Some(previous)) if is_rejected => self.memory.forget(lane.as_deref(), &previous),
                            (None, _) => {}
                        }
                    }
                }
            }
            while let Some(create) = self.next_to_start() {
                self.busy.insert(create.lane.clone(), create.previous.clone());
                let earlier = create.previous.as_deref().and_then(|id| self.memory.get(id));
                self.turns.push(stream::once(turn(Arc::clone(&self.client), create, earlier)).flatten().boxed());
            }
        }
    }

    async fn take(&mut self, frame: Bytes, room: Option<Room>) -> Result<(), (Option<String>, EdgeError)> {
        let limits = &self.client.worker.shared.config.limits;
        let mut create = offload_if_large(frame.len(), move || Create::read(frame)).await.map_err(|error| (None, error.into()))?;
        if self.waiting.len() >= MOST_WAITING || self.waiting.iter().chain([&create]).map(Create::len).sum::<usize>() > limits.body_bytes {
            let message = "too many requests are queued on this connection. Wait for a response to end, or open another connection";
            return Err((create.lane, RequestError::of(tidegate_wire::ErrorType::RateLimitExceeded, message).into()));
        }
        create.room = room;
        self.waiting.push_back(create);
        Ok(())
    }

    fn next_to_start(&mut self) -> Option<Create> {
        let at = self.waiting.iter().position(|create| self.busy.len() < MOST_RUNNING && !self.busy.contains_key(&create.lane))?;
        self.waiting.remove(at)
    }
}

async fn send(session: &mut Session, lane: Option<&str>, event: Bytes) -> Result<(), Closing> {
    session.send(Message::Text(Utf8Bytes::try_from(in_lane(event, lane)).map_err(|_| Closing::Left)?)).await
}

async fn turn(client: Arc<Client>, mut create: Create, earlier: Option<Conversation>) -> BoxStream<'static, Output> {
    let Client { worker, connection, head, .. } = &*client;
    let lane = create.lane.clone();
    let shared = &worker.shared;
    let only =
        |event: String| stream::iter([Output { lane: lane.clone(), event: event.into(), end: Some(None), is_rejected: true }]).boxed();
    let stores = client
        .credential
        .principal(shared)
        .is_ok_and(|principal| principal.account().rules.as_ref().is_some_and(|rules| rules.store_responses));
    if create.previous.is_some() && earlier.is_none() && !stores {
        return only(not_found_event());
    }
    let arrived = Arrived { client: connection.client, ..pipeline::arrive(shared, Api::Responses) };
    let mut id = Arc::clone(&arrived.id);
    let stamp = arrived.stamp();
    let generates = create.generates;
    let size = create.len() + earlier.as_ref().map_or(0, Conversation::len);
    let mut room = create.room.take();
    // A small message can continue a large conversation.
    if let Some(of_frame) = room.take_if(|_| earlier.as_ref().is_some_and(|earlier| earlier.len() >= LARGE_MESSAGE)) {
        room = of_frame.resized_in_time(COPIES * size).await;
        if room.is_none() {
            return only(error_event(&EdgeError::Saturated { retry_after: Duration::from_secs(1) }));
        }
    }
    let (body, conversation) = offload_if_large(size, move || create.request(earlier)).await;
    let mut notices = serde_json::Map::new();
    let source = if generates {
        let call = pipeline::call(worker, Sender::Client(connection), arrived, &mut id, Request::on_behalf_of(head, [], body));
        let mut reply = Box::pin(call).await.unwrap_or_else(|error| rejection(shared, Some(Api::Responses), &error, &id, stamp));
        if reply.status != StatusCode::OK {
            if super::agents::is_agent(&head.fields) {
                super::agents::make_final(&mut reply);
            }
            let body = reply.body.next_chunk().await.unwrap_or_default();
            let retry_after = reply.headers.get("retry-after").and_then(|seconds| seconds.to_str().ok());
            return only(wrapped(reply.status.as_u16(), &body, retry_after));
        }
        for name in ["x-tidegate-changed", "x-tidegate-unknown"] {
            notices.extend(reply.headers.get(name).and_then(|value| Some((name.to_owned(), value.to_str().ok()?.into()))));
        }
        reply.body
    } else {
        EdgeBody::full(warm_up(&id, stamp.created_ms))
    };
    let chunks = stream::unfold(source, |mut source| async move { Some((source.next_chunk().await?, source)) });
    let events = chunks.flat_map(|chunk| stream::iter(data_of_each(&chunk).flatten().collect::<Vec<_>>()));
    let mut held = Some((conversation, room));
    let output = move |mut event: Bytes| {
        if !notices.is_empty() {
            event = [format!(r#"{{"headers":{},"#, json!(std::mem::take(&mut notices))).as_bytes(), &event[1..]].concat().into();
        }
        let continued = |Ended { id, output, is_stored }: Ended<'_>| {
            let (conversation, _room) = held.take()?;
            Some((id.clone(), if stores && is_stored { Conversation::stored(id) } else { conversation.with(output) }))
        };
        let end = ending(&event).map(|response| response.and_then(continued));
        Output { lane: lane.clone(), event, end, is_rejected: false }
    };
    events.filter(|event| std::future::ready(event.starts_with(b"{"))).map(output).boxed()
}

/// The events for `generate: false`, which only adds to the conversation.
fn warm_up(id: &str, created_ms: u64) -> String {
    let event = |(number, status): (u8, &str)| {
        let usage = json!({
            "input_tokens": 0, "input_tokens_details": { "cached_tokens": 0 },
            "output_tokens": 0, "output_tokens_details": { "reasoning_tokens": 0 }, "total_tokens": 0,
        });
        let response =
            json!({ "id": id, "object": "response", "created_at": created_ms / 1000, "status": status, "output": [], "usage": usage });
        let kind = if number == 0 { "response.created" } else { "response.completed" };
        format!("data: {}\n\n", json!({ "type": kind, "sequence_number": number, "response": response }))
    };
    [(0, "in_progress"), (1, "completed")].map(event).concat()
}

fn error_event(error: &EdgeError) -> String {
    let fault = error.plain_fault(false);
    match error {
        EdgeError::Policy { reason: EXPIRED, message, .. } => coded(EXPIRED, message, None),
        _ => wrapped(fault.status, &fault.with_body(|body| Api::Responses.error_json(body)), None),
    }
}

fn not_found_event() -> String {
    let message = "This connection does not have that response. Send the whole conversation in `input`, without `previous_response_id`.";
    coded("previous_response_not_found", message, Some("previous_response_id"))
}

/// An error whose code tells clients how to go on.
fn coded(code: &str, message: &str, param: Option<&str>) -> String {
    json!({ "type": "error", "status": 400, "error": { "type": "invalid_request_error", "code": code, "message": message, "param": param } }).to_string()
}

/// The body of an HTTP error as an event.
fn wrapped(status: u16, body: &[u8], retry_after: Option<&str>) -> String {
    let headers = retry_after.map(|seconds| format!(r#""headers":{},"#, json!({ "retry-after": seconds }))).unwrap_or_default();
    format!(r#"{{"type":"error","status":{status},{headers}{}"#, String::from_utf8_lossy(body.get(1..).unwrap_or_default()))
}

const MOST_RUNNING: usize = 16;
const MOST_WAITING: usize = 16;
