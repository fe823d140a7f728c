//! Runs an admitted response with `background: true` in a task of its own, and stores its events.

use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::StatusCode;
use serde_json::json;
use serde_json::value::{RawValue, to_raw_value};
use tidegate_routing::Plan;
use tidegate_wire::{Api, Framing, RESPONSE_SETTINGS};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::{Attempting, Begun, Granted, ModelRequest, attempt, settle};
use crate::net::body::EdgeBody;
use crate::net::reply::{Content, Reply};
use crate::pipeline::stored::background::{EventLog, State, failed, with_fields, write_failure};
use crate::pipeline::stored::{Background, Conversations, shallow, unavailable};
use crate::shared::Shared;
use crate::worker::Worker;

/// Responds at once: with the queued response, or with the stream of its stored events.
pub(crate) async fn start(mut request: ModelRequest<'_>, granted: Granted, plan: Box<Plan>) -> Reply {
    let worker = Arc::clone(request.worker);
    let id = Arc::clone(&request.arrived.id);
    let is_streamed = matches!(request.filter().store.as_ref().and_then(|pending| pending.background), Some(Background::Streamed));
    let log = Conversations::of(&worker.shared, &request.principal, &request.account).event_log(&id);
    let mut queued = json!({
        "id": &*id, "object": "response", "created_at": request.arrived.created_ms / 1_000, "status": "queued", "background": true,
        "model": &*request.state.model(request.models[0]).slug, "output": [], "error": null, "incomplete_details": null,
        "completed_at": null, "usage": null, "previous_response_id": null, "store": true, "service_tier": "default",
    });
    for (name, usual) in RESPONSE_SETTINGS.into_iter().filter(|(name, _)| *name != "background") {
        queued[name] = usual.parse().unwrap_or_default();
    }
    for (name, value) in request.filter().store.iter_mut().flat_map(|pending| std::mem::take(&mut pending.repeated)) {
        tidegate_json::tree(value.get().as_bytes(), MOST_VALUES).into_iter().for_each(|value| queued[name] = value);
    }
    let state = State { response: to_raw_value(&queued).unwrap_or_default(), chunks: 0, alive_at: Some(worker.shared.clock.unix_millis()) };
    let ttl = request.timeout + KEPT_AFTER_END;
    if let Err(problem) = log.write_state(&worker.shared, &state, ttl).await {
        let error = request.rejected(unavailable(problem), &mut Arc::clone(&id));
        return error.plain_fault(false).into_reply(Api::Responses).with_id(&id);
    }
    let Attempting { attempts, streamed, mut headers, .. } = match attempt::start(request, granted, plan) {
        Begun::Attempting(attempting) => attempting,
        Begun::Responded(reply) => return *reply,
    };
    let mut filter = headers.filter.take();
    let mut reply = headers.add_to(Reply::json(queued.to_string()));
    if is_streamed {
        reply.content = Content::Events;
        reply.body = EdgeBody::of_chunks(log.follow(Arc::clone(&worker.shared), 0));
    }
    if let Some(filter) = &mut filter {
        reply = filter.add_headers(reply);
    }
    let runner = Arc::clone(&worker);
    let writer = Writer { log, state, ttl, pending: BytesMut::new(), sequence: 0, error: None };
    worker.spawn_detached(&Handle::current(), "background-response", async move {
        let response = async {
            let reply = match streamed {
                Some(context) => settle::stream(attempts, context, &runner, Framing::Events).await,
                None => settle::whole(attempts.await),
            };
            match filter {
                Some(filter) => filter.apply(reply).await,
                None => reply,
            }
        };
        Box::pin(run(&runner, response, writer)).await;
    });
    reply
}

/// Dropping the response ends the provider's stream, and charges what was delivered.
async fn run(worker: &Worker, response: impl Future<Output = Reply>, mut writer: Writer) {
    let (sender, chunks) = mpsc::channel(CHUNKS_WAITING);
    let status = &OnceLock::new();
    let relay = async move {
        let mut reply = response.await;
        status.get_or_init(|| reply.status);
        while let Some(chunk) = reply.body.next_chunk().await {
            // The writer outlives this future.
            drop(sender.send(chunk).await);
        }
    };
    let written = {
        let mut relay = Box::pin(relay);
        let mut writing = pin!(writer.write_all(&worker.shared, chunks, status));
        // The writer loses nothing, because it is polled by reference.
        tokio::select! {
            () = &mut relay => writing.await,
            written = &mut writing => written,
        }
    };
    if let Err(problem) = written {
        tracing::warn!(problem, "a background response has failed, because its events cannot be stored");
    }
}

struct Writer {
    log: EventLog,
    state: State,
    ttl: Duration,
    /// Events that are not stored yet.
    pending: BytesMut,
    sequence: u64,
    /// The message of an error that came in place of the response's end.
    error: Option<String>,
}

impl Writer {
    async fn write_all(&mut self, shared: &Shared, mut chunks: mpsc::Receiver<Bytes>, status: &OnceLock<StatusCode>) -> Result<(), String> {
        let mut stored_at = Instant::now();
        let mut is_open = true;
        while self.state.alive_at.is_some() {
            let flush_at = Instant::now() + FLUSH_EVERY;
            let before = self.sequence;
            while is_open && let Ok(chunk) = tokio::time::timeout_at(flush_at, chunks.recv()).await {
                is_open = chunk.inspect(|chunk| self.add(chunk)).is_some();
            }
            if self.state.alive_at.is_some() && !is_open {
                let code = match status.get().map(StatusCode::as_u16) {
                    Some(400 | 413 | 422) => "invalid_prompt",
                    Some(429) => "rate_limit_exceeded",
                    _ => "server_error",
                };
                self.state.response = failed(&self.state.response, code, self.error.as_deref().unwrap_or("The response ended early."));
                write_failure(&self.state.response, self.sequence, &mut self.pending);
                self.state.alive_at = None;
            } else if self.state.alive_at.is_some() && self.log.is_cancelled(shared).await {
                self.state.response = with_fields(&self.state.response, &json!({ "status": "cancelled" }));
                self.state.alive_at = None;
            }
            let has_news = self.state.alive_at.is_none() || (before == 0 && self.sequence > 0);
            let is_due = has_news || stored_at.elapsed() >= STATE_EVERY;
            while let Err(problem) = self.store(shared, is_due).await {
                // Readers have been told by then that it has failed.
                if stored_at.elapsed() >= EventLog::LOST_AFTER - 2 * STATE_EVERY {
                    return Err(problem);
                }
                tokio::time::sleep(FLUSH_EVERY).await;
            }
            stored_at = if is_due { Instant::now() } else { stored_at };
        }
        Ok(())
    }

    /// Numbers the events in `chunk`, whatever numbers the provider gave them. A request that no provider serves has an error's JSON instead.
    fn add(&mut self, chunk: &Bytes) {
        let events: Vec<Bytes> = if chunk.starts_with(b"{") { vec![chunk.clone()] } else { Framing::Events.events(chunk).collect() };
        for event in events.iter().filter(|event| !event.starts_with(b":")) {
            let Some(mut fields) = memchr::memchr(b'{', event).and_then(|start| shallow::fields(&event[start..])) else { continue };
            let text = |value: &RawValue| tidegate_json::from_str::<String>(value.get()).ok();
            let Some(kind) = fields.get("type").and_then(|kind| text(kind)).filter(|kind| kind != "error") else {
                let error = fields.get("error").and_then(|error| shallow::fields(error.get().as_bytes())).unwrap_or(fields);
                self.error = error.get("message").and_then(|message| text(message));
                continue;
            };
            let sequence = to_raw_value(&self.sequence).unwrap_or_default();
            fields.insert("sequence_number".to_owned(), &sequence);
            let data = serde_json::to_string(&fields).unwrap_or_default().replace(['\n', '\r'], " ");
            self.pending.extend_from_slice(format!("event: {}\ndata: {data}\n\n", kind.replace(char::is_control, "")).as_bytes());
            if let ("response.completed" | "response.incomplete" | "response.failed", Some(response)) = (&*kind, fields.get("response")) {
                self.state.response = (*response).to_owned();
                self.state.alive_at = None;
            } else if self.sequence == 0 {
                self.state.response = with_fields(&self.state.response, &json!({ "status": "in_progress" }));
            }
            self.sequence += 1;
        }
    }

    async fn store(&mut self, shared: &Shared, with_state: bool) -> Result<(), String> {
        if !self.pending.is_empty() {
            self.log.write_chunk(shared, self.state.chunks, Bytes::copy_from_slice(&self.pending), self.ttl).await?;
            self.pending.clear();
            self.state.chunks += 1;
        }
        self.state.alive_at = self.state.alive_at.map(|_| shared.clock.unix_millis());
        if with_state { self.log.write_state(shared, &self.state, self.ttl).await } else { Ok(()) }
    }
}

const FLUSH_EVERY: Duration = Duration::from_millis(200);
const STATE_EVERY: Duration = Duration::from_secs(2);
/// As at OpenAI.
const KEPT_AFTER_END: Duration = Duration::from_secs(600);
const CHUNKS_WAITING: usize = 256;
const MOST_VALUES: usize = 20_000;
