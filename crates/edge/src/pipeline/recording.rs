//! A request and its response, kept for work after the delivery. All recordings of an edge share one budget of memory.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::{Bytes, BytesMut};
use tidegate_guardrails::Redactor;
use tidegate_quality::Transcript;
use tidegate_wire::ToolCalls;

use super::attempt_input::AttemptInput;
use crate::active_config::rules::Guardrails;
use crate::shared::Shared;

pub(crate) struct Recording {
    pub(crate) input: Arc<AttemptInput>,
    /// Empty if it is not wanted or found no room.
    body: Bytes,
    /// The events of a stream so far; `None` if they are not wanted or found no room.
    events: Option<BytesMut>,
    /// Of a stream.
    calls: Option<Box<ToolCalls>>,
    /// Its part of the budget.
    bytes: usize,
    budget: Arc<AtomicUsize>,
}

impl Recording {
    /// `None` if there is no room. Without `keeps_events`, only the tool calls of a stream are kept.
    pub(crate) fn begin(shared: &Shared, input: &Arc<AttemptInput>, keeps_events: bool) -> Option<Self> {
        let (events, budget) = (keeps_events.then(BytesMut::new), Arc::clone(&shared.quality.kept_bytes));
        let mut recording = Self { input: Arc::clone(input), body: Bytes::new(), events, calls: None, bytes: 0, budget };
        recording.reserve(input.call.as_sent().len()).then_some(recording)
    }

    pub(crate) fn add_events(&mut self, chunk: &[u8]) {
        if self.events.is_some() && !self.reserve(chunk.len()) {
            self.events = None;
        }
        self.events.iter_mut().for_each(|events| events.extend_from_slice(chunk));
    }

    /// The stream is complete.
    pub(crate) fn end_stream(&mut self, calls: Option<Box<ToolCalls>>) {
        (self.body, self.calls) = (self.events.take().unwrap_or_default().freeze(), calls);
    }

    pub(crate) fn set_body(&mut self, body: &Bytes) {
        if self.reserve(body.len()) {
            self.body = body.clone();
        }
    }

    /// The whole response, or all events of a stream, if that was kept.
    pub(crate) fn body(&self) -> Option<&Bytes> {
        Some(&self.body).filter(|body| !body.is_empty())
    }

    /// Calls `look` with the tool calls of the response.
    pub(crate) fn with_calls<T>(&self, look: impl FnOnce(&ToolCalls) -> T) -> T {
        match &self.calls {
            Some(calls) => look(calls),
            None if self.input.call.stream() => look(&ToolCalls::default()),
            None => look(&ToolCalls::of_response(self.input.call.api(), &self.body)),
        }
    }

    /// The response as a message, if it was kept.
    pub(crate) fn response(&self) -> Option<Transcript> {
        self.body().map(|body| self.with_calls(|calls| Transcript::of_response(&self.input.call, body, calls)))
    }

    fn reserve(&mut self, bytes: usize) -> bool {
        let add = |kept: usize| Some(kept + bytes).filter(|kept| *kept <= MAX_OF_EDGE);
        let has_room = self.bytes + bytes <= MAX_OF_ONE && self.budget.fetch_update(Ordering::Relaxed, Ordering::Relaxed, add).is_ok();
        self.bytes += if has_room { bytes } else { 0 };
        has_room
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        self.budget.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// Replaces secrets, personal data and the matches of the tenant's own patterns by placeholders. `None` if that cannot be done.
pub(crate) fn masked<const N: usize>(
    shared: &Shared,
    tenant: u64,
    guardrails: Option<&Guardrails>,
    mut transcripts: [Transcript; N],
) -> Option<[Transcript; N]> {
    let texts = transcripts.iter_mut().flat_map(|transcript| &mut transcript.0).map(|message| &mut message.content).collect();
    Redactor::new(shared.storage.derive(&[b"copies", &tenant.to_le_bytes()])).edit_together(Guardrails::masking(guardrails)?, texts);
    Some(transcripts)
}

const MAX_OF_ONE: usize = 4 << 20;
const MAX_OF_EDGE: usize = 32 << 20;
