//! Stream framing for the dialects that use server-sent events. A dialect with other framing has a decoder of its own.

use tidegate_json::{
    on_one_line,
    sse::{Event, SseParser},
};

use crate::model::{
    delta::{Accepts, Position},
    failure::Failure,
};

/// Decodes the events of one dialect.
pub(crate) trait DecodeEvents {
    /// Other data for an event, before it is decoded or forwarded.
    fn rewritten(&self, _data: &[u8]) -> Option<Vec<u8>> {
        None
    }

    /// Passes the deltas of an event to `at`, and updates the facts that deltas do not carry, such as usage.
    fn push_event(&mut self, event: Event<'_>, at: &mut Position<'_>) -> Result<(), Failure>;

    /// Whether the dialect's end marker was seen.
    fn finished(&self) -> bool;
}

/// Splits a response body into events for `D`.
#[derive(Debug, Default)]
pub(crate) struct SseDecoder<D> {
    parser: SseParser,
    pub(crate) events: D,
}

impl<D: DecodeEvents> SseDecoder<D> {
    /// Decodes the events that `chunk` completes.
    pub(crate) fn push(&mut self, chunk: &[u8], at: &mut Position<'_>) -> Result<(), Failure> {
        self.parser.push(chunk, |event| decode(&mut self.events, event, at))
    }

    /// See [`SseParser::pending`].
    pub(crate) fn pending(&self) -> usize {
        self.parser.pending()
    }

    /// Decodes a last event that has no blank line after it.
    pub(crate) fn finish(&mut self, at: &mut Position<'_>) -> Result<(), Failure> {
        self.parser.finish(|event| decode(&mut self.events, event, at))
    }

    /// Whether the dialect's end marker was seen.
    pub(crate) fn finished(&self) -> bool {
        self.events.finished()
    }
}

fn decode(events: &mut impl DecodeEvents, event: Event<'_>, at: &mut Position<'_>) -> Result<(), Failure> {
    if event.several_lines {
        // Much of the data is copied to the client, where a line feed would end the `data:` line.
        let data = on_one_line(event.data);
        return decode(events, Event { data: &data, several_lines: false, ..event }, at);
    }
    let rewritten = events.rewritten(event.data);
    let event = Event { data: rewritten.as_deref().unwrap_or(event.data), ..event };
    at.choice = 0;
    events.push_event(event, at)?;
    if at.writer.accepts == Accepts::Events {
        at.writer.stream.forward(&event, at.stamp, at.out);
    }
    Ok(())
}
