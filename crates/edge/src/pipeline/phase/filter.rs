//! Phase `filter`: passes the response through the guardrails, then into the cache and the store of the Responses API.
//!
//! It wraps the finished reply, so the relay has nothing of it to check for each chunk.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use http::{HeaderName, HeaderValue, StatusCode};
use tidegate_guardrails::{Direction, StreamFilter};
use tidegate_ledger::Ending;
use tidegate_wire::{Api, Compaction, ErrorType, Framing, NoSummary, Stamp};
use tokio::time::Instant;

use super::cache::Fill;
use crate::context::Arrived;
use crate::error::EdgeError;
use crate::net::body::{EdgeBody, Kind};
use crate::net::offload::offload_if_large;
use crate::net::reply::{CHANGED, Content, Reply};
use crate::pipeline::generation::{Review, Reviewer};
use crate::pipeline::guarding::Guard;
use crate::pipeline::stored::Pending;
use crate::records::finished::End;
use crate::worker::Worker;

/// What the phases want done with a response.
pub(crate) struct ResponseFilter {
    worker: Arc<Worker>,
    pub(super) id: Arc<str>,
    api: Api,
    framing: Framing,
    headers: Vec<(HeaderName, HeaderValue)>,
    pub(super) cache: Option<Fill>,
    pub(super) guard: Option<Box<Guard>>,
    pub(super) store: Option<Pending>,
    /// Set if the response is a summary that the client gets as a compaction item.
    pub(super) compaction: Option<Compaction>,
    reviewer: Option<Reviewer>,
    /// The response's `x-tidegate-changed`.
    changed: Option<String>,
}

/// A stream on its way through the filter.
struct Filtering {
    filter: Box<ResponseFilter>,
    /// `None` after the end.
    source: Option<EdgeBody>,
    events: StreamFilter,
    /// The stream so far, if a service must see all of it first.
    held: Option<BytesMut>,
    /// When the client last got anything, and whether that ever was an event.
    sent_at: Instant,
    has_begun: bool,
}

impl ResponseFilter {
    pub(super) fn new(worker: &Arc<Worker>, arrived: &Arrived) -> Self {
        let (worker, id, api, framing) = (Arc::clone(worker), Arc::clone(&arrived.id), arrived.api, arrived.path.framing);
        Self {
            worker,
            id,
            api,
            framing,
            headers: Vec::new(),
            cache: None,
            guard: None,
            store: None,
            compaction: None,
            reviewer: None,
            changed: None,
        }
    }

    pub(super) fn storing(self, pending: Pending) -> Self {
        Self { store: Some(pending), ..self }
    }

    /// Adds a header to the response. Characters that a header cannot have become `?`.
    pub(crate) fn header(&mut self, name: &'static str, value: &str) {
        let value = value.replace(|c: char| !matches!(c, ' '..='~'), "?");
        self.headers.extend(HeaderValue::try_from(value).ok().map(|value| (HeaderName::from_static(name), value)));
    }

    /// For the generation, if the cache or a guardrail gets its response.
    pub(super) fn begin_review(&mut self) -> Option<Arc<Review>> {
        let (reviewer, review) = (self.cache.is_some() || self.guard.is_some()).then(|| Reviewer::begin(self.guard.is_some()))?;
        self.reviewer = Some(reviewer);
        Some(review)
    }

    /// The guardrails have passed all of the response. It is cached only if they took nothing out.
    async fn accept(&mut self, is_stream: bool) {
        let (completed, fill) = (self.reviewer.as_ref().and_then(Reviewer::accept), self.cache.take());
        if let (Some(completed), Some(fill)) = (completed, fill)
            && !self.guard.as_ref().is_some_and(|guard| guard.has_filtered_response())
        {
            fill.store(&self.id, completed, is_stream, self.changed.take()).await;
        }
    }

    /// `sent` is the status of a response whose head has gone out.
    fn reject(&self, error: &EdgeError, sent: Option<u16>) {
        let fault = error.plain_fault(false);
        self.guard.iter().for_each(|guard| guard.count_failure(error, &fault));
        let end = End { ending: Ending::Failed, status: sent.unwrap_or(fault.status), error_type: fault.label() };
        self.reviewer.iter().for_each(|reviewer| reviewer.reject(end));
    }

    pub(crate) fn add_headers(&mut self, mut reply: Reply) -> Reply {
        reply.headers.extend(std::mem::take(&mut self.headers));
        reply
    }

    pub(crate) async fn apply(mut self: Box<Self>, reply: Reply) -> Reply {
        let mut reply = self.add_headers(reply);
        if reply.status != StatusCode::OK
            || (self.cache.is_none() && self.guard.is_none() && self.store.is_none() && self.compaction.is_none())
        {
            return reply;
        }
        self.changed = reply.headers.get(CHANGED).and_then(|value| value.to_str().ok()).map(str::to_owned);
        match (reply.content, &reply.body.kind) {
            (Content::Json, Kind::Full(body)) => match self.whole(body.clone()).await {
                Ok((body, true)) => Reply { body: EdgeBody::full(body), ..reply },
                Ok((body, false)) => {
                    reply.headers.append(CHANGED, HeaderValue::from_static("store"));
                    Reply { body: EdgeBody::full(body), ..reply }
                }
                Err(error) => {
                    self.reject(&error, None);
                    error.plain_fault(false).into_reply(self.api).with_id(&self.id)
                }
            },
            (Content::Events | Content::Elements, _) => {
                let held = self.guard.as_ref().is_some_and(|guard| guard.needs_whole_response()).then(BytesMut::new);
                let (events, source) = (StreamFilter::new(self.api, self.framing), Some(reply.body));
                // Boxed, because `unfold` moves its state for every chunk.
                let filtering = Box::new(Filtering { filter: self, source, events, held, sent_at: Instant::now(), has_begun: false });
                let chunks = futures_util::stream::unfold(filtering, async |mut filtering| Some((filtering.next().await?, filtering)));
                Reply { body: EdgeBody::of_chunks(chunks), ..reply }
            }
            _ => reply,
        }
    }

    /// The new body, and false if it was to be stored and is not.
    async fn whole(&mut self, mut body: Bytes) -> Result<(Bytes, bool), EdgeError> {
        self.cache.iter_mut().for_each(|fill| fill.collect(&body));
        if let Some(guard) = &mut self.guard {
            let (api, size) = (self.api, body.len());
            let texts = offload_if_large(size, move || api.response_texts(body).map(|texts| texts.with_other_strings()));
            let mut texts = texts.await.map_err(|_| Guard::unreadable())?;
            guard.check_response(&mut texts).await?;
            body = texts.finish();
        }
        if self.compaction.is_some() {
            body = offload_if_large(body.len(), move || Compaction::response(body)).await.map_err(no_summary)?;
        }
        self.accept(false).await;
        Ok(match &self.store {
            Some(pending) => pending.finish(&self.worker.shared, &self.id, body).await,
            None => (body, true),
        })
    }
}

fn no_summary(_: NoSummary) -> EdgeError {
    let message = "The model wrote no summary, so the conversation was not compacted. Try again, or use another model.".to_owned();
    EdgeError::Policy { error_type: ErrorType::ProviderUnavailable, reason: "no_summary", message }
}

impl Filtering {
    /// The next bytes for the client, never empty; `None` at the end.
    async fn next(&mut self) -> Option<Bytes> {
        let keep_alive = Bytes::from_static(self.filter.api.keep_alive());
        loop {
            let source = self.source.as_mut()?;
            let chunk = source.next_chunk().await;
            let (mut out, is_last) = (BytesMut::new(), chunk.is_none() || source.has_said_all());
            let chunk = chunk.filter(|chunk| *chunk != keep_alive);
            let is_idle = chunk.is_none() || self.sent_at.elapsed() >= self.filter.worker.shared.config.limits.keep_alive_comment;
            let passed = self.pass(chunk.unwrap_or_default(), is_last, &mut out).await;
            self.has_begun |= !out.is_empty();
            if let Err(error) = passed {
                self.filter.reject(&error, Some(200));
                // Dropping the source ends the provider's stream.
                self.source = None;
                self.write_error(&error, &mut out);
            }
            if out.is_empty() && is_idle && !is_last {
                out.extend_from_slice(&keep_alive);
            }
            if !out.is_empty() {
                self.sent_at = Instant::now();
                return Some(out.freeze());
            }
            if is_last && self.source.as_ref().is_none_or(EdgeBody::is_done) {
                return None;
            }
        }
    }

    /// Fills `out`, which is empty.
    async fn pass(&mut self, mut chunk: Bytes, is_last: bool, out: &mut BytesMut) -> Result<(), EdgeError> {
        let ResponseFilter { worker, api, cache, guard, .. } = &mut *self.filter;
        cache.iter_mut().for_each(|fill| fill.collect(&chunk));
        let mut guarded = Ok(());
        if let Some(guard) = guard {
            if let Some(held) = &mut self.held {
                held.extend_from_slice(&std::mem::take(&mut chunk));
            }
            if self.events.waiting_bytes() + self.held.as_ref().map_or(0, BytesMut::len) > worker.shared.config.limits.response_bytes {
                return Err(Guard::unreadable());
            }
            if let Some(held) = self.held.take_if(|_| is_last) {
                let api = *api;
                let texts = offload_if_large(held.len(), move || api.stream_texts(held.freeze()).map(|texts| texts.with_other_strings()));
                let mut texts = texts.await.map_err(|_| Guard::unreadable())?;
                Box::pin(guard.ask_services(&mut texts, Direction::Response)).await?;
                chunk = texts.finish();
            }
            let mut ready = BytesMut::with_capacity(self.events.waiting_bytes() + chunk.len());
            guarded = guard.filter(&mut self.events, Some(&chunk), &mut ready).await;
            if is_last && guarded.is_ok() {
                guarded = guard.filter(&mut self.events, None, &mut ready).await;
            }
            if !is_last && self.filter.compaction.is_none() && self.filter.store.is_none() {
                *out = ready;
                return guarded;
            }
            chunk = ready.freeze();
        }
        if let Some(compaction) = &mut self.filter.compaction {
            chunk = compaction.events(&chunk).map_err(no_summary)?;
        }
        if is_last && guarded.is_ok() {
            Box::pin(self.filter.accept(true)).await;
        }
        let ResponseFilter { worker, id, store, .. } = &*self.filter;
        match store {
            Some(pending) => Box::pin(pending.pass_events(&worker.shared, id, &chunk, out)).await,
            None => out.extend_from_slice(&chunk),
        }
        guarded
    }

    fn write_error(&self, error: &EdgeError, out: &mut BytesMut) {
        let (ResponseFilter { worker, id, api, framing, .. }, start) = (&*self.filter, out.len());
        let stamp =
            Stamp { generation_id: Arc::clone(id), model: "".into(), provider: "".into(), created: worker.shared.clock.unix_seconds() };
        error.plain_fault(false).with_body(|body| api.write_stream_error(*framing, &stamp, body, out));
        // The error is written as a stream of its own, and Google's array has been opened already.
        if let Some(bracket @ b'[') = out.get_mut(start).filter(|_| self.has_begun) {
            *bracket = b',';
        }
    }
}
