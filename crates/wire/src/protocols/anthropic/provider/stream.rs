//! Reads a stream: each event becomes at most one chunk.

use serde::Deserialize;
use serde_json::value::RawValue;
use tidegate_json::{JsonStr, Text, sse};

use super::{
    REASONING_FORMAT,
    response::{Block, Citation, ErrorDetail, KNOWN_TYPES, StopDetails, failure, normal_finish},
    usage::{Counts, Reported},
};
use crate::model::{
    content::{Detail, DetailBody, Fragment},
    delta::Position,
    failure::{Failure, FailureKind},
    sse_decoder::{DecodeEvents, SseDecoder},
    unknown,
};

/// This dialect streams server-sent events.
pub(crate) type StreamDecoder = SseDecoder<EventDecoder>;

/// The state between two events.
#[derive(Debug, Default)]
pub(crate) struct EventDecoder {
    counts: Counts,
    /// The block that is being written. The API ends a block before it begins the next one.
    block: Open,
    /// Number of calls that have begun, which is the index of the next one.
    calls: u32,
    /// Number of thinking blocks that have begun.
    details: u32,
    /// Whether the tool for structured output was "called".
    has_output: bool,
    ended: bool,
}

/// The block that the next deltas belong to.
#[derive(Debug, Default)]
enum Open {
    /// Text, or a block that is not needed.
    #[default]
    Plain,
    /// A thinking block with this index.
    Reasoning(u32),
    /// A call, or the structured response if `index` is `None`. `whole` is written at the end if no delta of the arguments came: a call without
    /// arguments still has `{}`, and some vendors send all arguments at the start.
    Arguments { index: Option<u32>, begun: bool, whole: Box<str> },
}

#[derive(Deserialize)]
struct Event<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Option<Text<'a>>,
    #[serde(borrow, default)]
    delta: Option<Delta<'a>>,
    #[serde(borrow, default)]
    content_block: Option<Block<'a>>,
    #[serde(borrow, default)]
    message: Option<Start<'a>>,
    #[serde(borrow, default)]
    usage: Option<Reported<'a>>,
    #[serde(borrow, default)]
    error: Option<ErrorDetail<'a>>,
}

#[derive(Deserialize)]
struct Start<'a> {
    #[serde(borrow, default)]
    id: Option<Text<'a>>,
    #[serde(borrow, default)]
    usage: Option<Reported<'a>>,
    /// A response to programmatic tool calls is complete in its first event.
    #[serde(borrow, default)]
    content: Option<Vec<Block<'a>>>,
    #[serde(borrow, default)]
    stop_reason: Option<JsonStr<'a>>,
}

#[derive(Deserialize)]
struct Delta<'a> {
    #[serde(borrow, default)]
    text: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    partial_json: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    thinking: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    signature: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    citation: Option<Citation<'a>>,
    #[serde(borrow, default)]
    stop_reason: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    stop_sequence: Option<Text<'a>>,
    #[serde(borrow, default)]
    stop_details: Option<StopDetails<'a>>,
}

impl DecodeEvents for EventDecoder {
    fn push_event(&mut self, event: sse::Event<'_>, at: &mut Position<'_>) -> Result<(), Failure> {
        // This is not part of the API, but several copies of it end a stream like OpenAI.
        if event.data == b"[DONE]" {
            self.ended = true;
            return Ok(());
        }
        let event_data = event.data;
        let mut reduced = Vec::new();
        let event: Event<'_> = unknown::parse(event_data, &mut reduced, KNOWN_TYPES)
            .ok_or_else(|| Failure::seen(FailureKind::Malformed, "a stream event is not in the Messages API format"))?;
        if let Some(error) = &event.error {
            return Err(failure(error, event_data));
        }
        match event.kind.as_deref() {
            Some("content_block_delta") => {
                if let Some(delta) = &event.delta {
                    self.delta(at, delta);
                }
            }
            Some("content_block_start") => {
                if let Some(block) = &event.content_block {
                    self.block_starts(at, block);
                }
            }
            Some("content_block_stop") => {
                self.block_stops(at);
                at.facts.ended_at_bytes = Some(at.facts.output_bytes);
            }
            Some("message_start") => {
                if let Some(start) = event.message {
                    at.facts.upstream_id = start.id.map(|id| id.0.into_owned());
                    if let Some(usage) = &start.usage {
                        self.counts.absorb(usage, at.facts);
                    }
                    for block in start.content.iter().flatten() {
                        self.block_starts(at, block);
                        self.block_stops(at);
                    }
                    if let Some(native) = start.stop_reason {
                        at.finish(normal_finish(native, self.has_output, self.calls > 0), native, None);
                    }
                }
            }
            Some("message_delta") => {
                if let Some(usage) = &event.usage {
                    self.counts.absorb(usage, at.facts);
                }
                if let Some(delta) = &event.delta {
                    self.message_delta(at, delta);
                }
            }
            Some("message_stop") => self.ended = true,
            // `ping`, and event types that the API may add in the future.
            _ => {}
        }
        Ok(())
    }

    fn finished(&self) -> bool {
        self.ended
    }
}

impl EventDecoder {
    fn delta(&mut self, at: &mut Position<'_>, delta: &Delta<'_>) {
        if let Some(text) = delta.text {
            at.text(Fragment::Literal(text));
        }
        if let Some(json) = delta.partial_json.filter(|json| !json.is_empty())
            && let Open::Arguments { index, begun, .. } = &mut self.block
        {
            *begun = true;
            match *index {
                Some(index) => at.call_arguments(index, Fragment::Literal(json)),
                None => at.text(Fragment::Literal(json)),
            }
        }
        let thinking = delta.thinking.filter(|text| !text.is_empty());
        let signature = delta.signature.filter(|signature| !signature.is_empty());
        if thinking.is_some() || signature.is_some() {
            self.write_reasoning(at, thinking, signature);
        }
        if let Some(annotation) = delta.citation.as_ref().and_then(|citation| citation.annotation((0, 0))) {
            at.annotations(&[annotation]);
        }
    }

    fn write_reasoning(&mut self, at: &mut Position<'_>, text: Option<JsonStr<'_>>, signature: Option<JsonStr<'_>>) {
        let Open::Reasoning(index) = self.block else {
            return;
        };
        let body = DetailBody::Text { text, signature };
        at.detail(&Detail { body, format: REASONING_FORMAT, index });
    }

    fn block_starts(&mut self, at: &mut Position<'_>, block: &Block<'_>) {
        self.block = Open::Plain;
        match &*block.kind {
            "text" => {
                if let Some(text) = block.text {
                    at.text(Fragment::Literal(text));
                }
            }
            "thinking" => {
                self.block = Open::Reasoning(self.next_detail());
                let thinking = block.thinking.filter(|text| !text.is_empty());
                let signature = block.signature.filter(|signature| !signature.is_empty());
                if thinking.is_some() || signature.is_some() {
                    self.write_reasoning(at, thinking, signature);
                }
            }
            "redacted_thinking" => {
                let Some(data) = block.data else { return };
                let index = self.next_detail();
                let body = DetailBody::Encrypted { data, id: None };
                at.detail(&Detail { body, format: REASONING_FORMAT, index });
            }
            "tool_use" => {
                let whole = block.input.map_or("{}", RawValue::get).into();
                if block.is_output() {
                    self.has_output = true;
                    self.block = Open::Arguments { index: None, begun: false, whole };
                    return;
                }
                let (Some(id), Some(name)) = (&block.id, block.name) else {
                    return at.opaque();
                };
                let index = self.calls;
                self.calls += 1;
                self.block = Open::Arguments { index: Some(index), begun: false, whole };
                at.call_begins(index, id, name);
            }
            _ => {
                block.meter(at.facts);
                at.opaque();
            }
        }
    }

    fn block_stops(&mut self, at: &mut Position<'_>) {
        if let Open::Arguments { index, begun: false, whole } = std::mem::take(&mut self.block) {
            match index {
                Some(index) => at.call_arguments(index, Fragment::Json(&whole)),
                None => at.text(Fragment::Json(&whole)),
            }
        }
    }

    fn message_delta(&mut self, at: &mut Position<'_>, delta: &Delta<'_>) {
        // Some vendors repeat the reason with the final counts, but the response ends only once.
        let Some(native) = delta.stop_reason.filter(|_| at.facts.finish_reason.is_none()) else {
            return;
        };
        let refusal = delta.stop_details.as_ref().and_then(|details| details.explanation);
        delta.stop_details.iter().for_each(|details| details.meter(at.facts));
        at.facts.stop_sequence = delta.stop_sequence.as_deref().map(Into::into);
        at.finish(normal_finish(native, self.has_output, self.calls > 0), native, refusal);
    }

    fn next_detail(&mut self) -> u32 {
        let index = self.details;
        self.details += 1;
        index
    }
}
