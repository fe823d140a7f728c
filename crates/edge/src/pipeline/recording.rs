//! A request and its response, kept for work after the delivery. All recordings of an edge share one budget of memory.

mod events;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use tidegate_guardrails::Redactor;
use tidegate_inspection::Transcript;
use tidegate_wire::{ClientApi, ToolCalls};

use self::events::Events;
use super::attempt_input::AttemptInput;
use crate::active_config::rules::Guardrails;
use crate::net::memory::{Room, Urgency};
use crate::shared::Shared;

pub(crate) struct Recording {
    pub(crate) input: Arc<AttemptInput>,
    response: Response,
    /// Of a stream.
    calls: Option<Box<ToolCalls>>,
    /// For `input`.
    request: Share,
}

enum Response {
    /// It is not wanted, found no room, or has not come yet.
    None,
    Body {
        body: Bytes,
        _share: Share,
    },
    Stream {
        stream: Stream,
        is_complete: bool,
    },
}

struct Stream {
    events: Events,
    share: Share,
}

/// A part of what all recordings may keep, which is given back when this is dropped.
struct Share {
    bytes: usize,
    budget: Arc<AtomicUsize>,
    room: Room,
}

impl Recording {
    /// `None` if there is no room. Without `keeps_events`, only the tool calls of a stream are kept.
    pub(crate) fn begin(shared: &Shared, input: &Arc<AttemptInput>, keeps_events: bool) -> Option<Self> {
        let empty =
            Share { bytes: 0, budget: Arc::clone(&shared.health.quality.kept_bytes), room: shared.room(Some(OWNER), Urgency::Background) };
        let request = empty.another(input.call.as_sent().len(), MAX_OF_ONE)?;
        let response = if keeps_events {
            Response::Stream { stream: Stream { events: Events::default(), share: empty }, is_complete: false }
        } else {
            Response::None
        };
        Some(Self { input: Arc::clone(input), response, calls: None, request })
    }

    pub(crate) fn add_events(&mut self, chunk: &[u8]) {
        if let Response::Stream { stream, is_complete: false } = &mut self.response
            && !stream.add(chunk, MAX_OF_ONE - self.request.bytes)
        {
            self.response = Response::None;
        }
    }

    /// The stream is complete.
    pub(crate) fn end_stream(&mut self, calls: Option<Box<ToolCalls>>) {
        self.calls = calls;
        if let Response::Stream { is_complete, .. } = &mut self.response {
            *is_complete = true;
        }
    }

    pub(crate) fn set_body(&mut self, body: &Bytes) {
        if let Some(share) = self.request.another(body.len(), MAX_OF_ONE - self.request.bytes) {
            self.response = Response::Body { body: body.clone(), _share: share };
        }
    }

    /// The whole response, or all events of a stream, if that was kept. Each call decompresses a stream.
    pub(crate) fn body(&self) -> Option<Bytes> {
        let body = match &self.response {
            Response::Body { body, .. } => body.clone(),
            Response::Stream { stream, is_complete: true } => stream.events.decompress().ok()?,
            _ => return None,
        };
        Some(body).filter(|body| !body.is_empty())
    }

    /// Calls `look` with the tool calls of the response.
    pub(crate) fn with_calls<T>(&self, look: impl FnOnce(&ToolCalls) -> T) -> T {
        match &self.calls {
            Some(calls) => look(calls),
            None if self.input.call.stream() => look(&ToolCalls::default()),
            None => look(&self.input.call.api().tool_calls(&self.body().unwrap_or_default())),
        }
    }

    /// The response as a message, if it was kept.
    pub(crate) fn response(&self) -> Option<Transcript> {
        self.body().map(|body| self.with_calls(|calls| Transcript::of_response(&self.input.call, &body, calls)))
    }
}

impl Stream {
    /// False if there is no room, or the stream is longer than `limit` without compression.
    fn add(&mut self, chunk: &[u8], limit: usize) -> bool {
        let Self { events, share } = self;
        events.uncompressed_bytes() + chunk.len() <= limit && events.push(chunk).is_ok() && share.grow_to(events.allocated_bytes())
    }
}

impl Share {
    fn another(&self, bytes: usize, limit: usize) -> Option<Self> {
        let mut share = Self { bytes: 0, budget: Arc::clone(&self.budget), room: self.room.another() };
        (bytes <= limit && share.grow_to(bytes)).then_some(share)
    }

    fn grow_to(&mut self, bytes: usize) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        let add = |kept: usize| Some(kept + more).filter(|kept| *kept <= MAX_OF_EDGE);
        let has_room = more == 0 || self.budget.try_update(Ordering::Relaxed, Ordering::Relaxed, add).is_ok();
        self.bytes += if has_room { more } else { 0 };
        has_room && self.room.try_resize(self.bytes)
    }
}

impl Drop for Share {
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
/// In the memory budget, recordings count as a workspace of their own.
const OWNER: &str = "(recordings)";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::memory::MemoryBudget;

    fn stream(budget: &Arc<AtomicUsize>) -> Stream {
        let room = MemoryBudget::new(usize::MAX).room(None, Urgency::Background);
        Stream { events: Events::default(), share: Share { bytes: 0, budget: Arc::clone(budget), room } }
    }

    fn events(count: usize) -> Vec<u8> {
        let head =
            r#"data: {"id":"gen-01JGF3Z8Q4","object":"chat.completion.chunk","created":1767000000,"model":"acme/large","provider":"acme""#;
        let event = |token| {
            format!(r#"{head},"choices":[{{"index":0,"delta":{{"content":" {token:x}"}},"logprobs":null,"finish_reason":null}}]}}"#)
        };
        (0..count as u64).flat_map(|at| (event(tidegate_quality::mix(at) as u16) + "\n\n").into_bytes()).collect()
    }

    #[test]
    fn a_stream_is_kept_whole_however_it_is_cut() {
        let all = events(100);
        for (len, cut) in [0, 1, 4_095, 4_096, 8_192, all.len()].into_iter().flat_map(|len| [1, 210, 4_096, 9_000].map(|cut| (len, cut))) {
            let mut stream = stream(&Arc::default());
            assert!(all[..len].chunks(cut).all(|chunk| stream.add(chunk, len)));
            assert_eq!(stream.events.decompress().unwrap(), all[..len], "{len} bytes in chunks of {cut}");
            assert!(!stream.add(b"\n", len));
        }
    }

    #[test]
    fn the_budget_holds_hundreds_of_long_streams_and_is_given_back() {
        let budget = Arc::default();
        let all = events(2_000);
        let record = |_| {
            let mut stream = stream(&budget);
            all.chunks(210).all(|chunk| stream.add(chunk, MAX_OF_ONE)).then_some(stream)
        };
        let streams: Vec<_> = (0..2_000).map_while(record).collect();
        assert!((400..2_000).contains(&streams.len()), "{}", streams.len());
        drop(streams);
        assert_eq!(budget.load(Ordering::Relaxed), 0);
    }
}
