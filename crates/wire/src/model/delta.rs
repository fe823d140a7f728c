//! The deltas of a streamed response, on their way from a provider's dialect to the client's API.

use bytes::BytesMut;
use tidegate_json::{JsonStr, sse::Event};

use crate::model::{
    api::Api,
    content::{Annotation, Call, Detail, Fragment, Media},
    facts::{Closing, Facts, FinishReason, Stamp},
    reasoning::ReasoningVisibility,
    tools::ToolCalls,
    usage::RawUsage,
};

/// One delta of a response.
#[derive(Debug)]
pub(crate) enum Delta<'d> {
    Text(Fragment<'d>),
    /// A part of the text in which the model refuses.
    Refusal(JsonStr<'d>),
    /// A part of a reasoning block, readable or not, or a signature; `None` if the client does not want to read it.
    Reasoning(Option<&'d Detail<'d>>),
    /// The beginning of a call whose arguments follow.
    CallBegins {
        index: u32,
        id: &'d str,
        name: JsonStr<'d>,
    },
    CallArguments {
        index: u32,
        arguments: Fragment<'d>,
    },
    /// A whole call at once.
    Call {
        index: u32,
        call: &'d Call<'d>,
    },
    /// An image or sound.
    Media {
        index: usize,
        media: &'d Media<'d>,
    },
    /// Sources of the text so far.
    Annotations(&'d [Annotation<'d>]),
    /// Probabilities of the tokens so far, as JSON in the form of chat completions.
    Logprobs(&'d BytesMut),
    /// The end of a choice. `refusal` is the upstream's explanation, when it gave one.
    Finish {
        reason: FinishReason,
        native: JsonStr<'d>,
        refusal: Option<JsonStr<'d>>,
    },
}

/// Writes a stream in the client's API. A dialect sees only this trait, so it knows no client API.
pub(crate) trait WriteDelta {
    /// Appends a delta of the choice with the index `choice`.
    fn write(&mut self, stamp: &Stamp, choice: u32, delta: &Delta<'_>, out: &mut BytesMut);

    /// Appends a decoded provider event unchanged. Only for [`Accepts::Events`].
    fn forward(&mut self, event: &Event<'_>, stamp: &Stamp, out: &mut BytesMut);
}

/// The form in which a writer takes a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Accepts {
    Deltas,
    /// Deltas, or chat completion chunks that the decoder appends to the output itself.
    ChatChunks,
    /// The provider's events, which are already in the client's API.
    Events,
}

/// The writer of one stream, with the settings that decoders read for each chunk.
#[derive(Debug)]
pub(crate) struct DeltaWriter<W: ?Sized = dyn WriteDelta> {
    /// Collects the tool calls, if they are to be validated.
    pub(crate) calls: Option<Box<ToolCalls>>,
    /// Whether the client receives the model's reasoning.
    pub(crate) reasoning_visibility: ReasoningVisibility,
    pub(crate) accepts: Accepts,
    pub(crate) api: Api,
    pub(crate) stream: W,
}

/// What is known at the end of a stream.
pub(crate) struct End<'e> {
    pub(crate) stamp: &'e Stamp,
    /// When the response was begun, in Unix seconds.
    pub(crate) created: u64,
    pub(crate) facts: &'e Facts,
    /// The upstream's own usage object, if it has the client's shape.
    pub(crate) upstream_usage: Option<&'e RawUsage>,
    pub(crate) closing: &'e Closing<'e>,
}

/// Where a delta goes: its response and choice, and everything that changes when it is written.
pub(crate) struct Position<'s> {
    pub(crate) choice: u32,
    pub(crate) stamp: &'s Stamp,
    pub(crate) facts: &'s mut Facts,
    pub(crate) writer: &'s mut DeltaWriter,
    pub(crate) out: &'s mut BytesMut,
}

impl Position<'_> {
    /// The same position, borrowed for a shorter time.
    pub(crate) fn again(&mut self) -> Position<'_> {
        Position { choice: self.choice, stamp: self.stamp, facts: self.facts, writer: self.writer, out: self.out }
    }

    /// Writes a part of the text.
    pub(crate) fn text(&mut self, text: Fragment<'_>) {
        if !text.is_empty() {
            self.note(text.len());
            self.write(&Delta::Text(text));
        }
    }

    /// Writes a part of the text in which the model refuses.
    pub(crate) fn refusal(&mut self, text: JsonStr<'_>) {
        self.facts.has_refusal |= !text.is_empty();
        self.note(text.inner().len());
        self.write(&Delta::Refusal(text));
    }

    /// Writes a part of a reasoning block. Only readable ones count as the beginning of a response.
    pub(crate) fn detail(&mut self, detail: &Detail<'_>) {
        if let Some(text) = detail.text() {
            self.note(text.inner().len());
        }
        let seen = detail.as_seen(self.writer.reasoning_visibility);
        self.write(&Delta::Reasoning(seen.as_deref()));
    }

    /// Writes the beginning of a call whose arguments follow.
    pub(crate) fn call_begins(&mut self, index: u32, id: &str, name: JsonStr<'_>) {
        self.note(0);
        self.facts.tool_calls += 1;
        if let Some(calls) = &mut self.writer.calls {
            calls.begins(index, name);
        }
        self.write(&Delta::CallBegins { index, id, name });
    }

    /// Writes a part of a call's arguments.
    pub(crate) fn call_arguments(&mut self, index: u32, arguments: Fragment<'_>) {
        if arguments.is_empty() {
            return;
        }
        self.note(arguments.len());
        if let Some(calls) = &mut self.writer.calls {
            calls.continues(index, arguments);
        }
        self.write(&Delta::CallArguments { index, arguments });
    }

    /// Writes a whole call at once.
    pub(crate) fn call(&mut self, index: u32, call: &Call<'_>) {
        self.note(call.arguments.len());
        self.facts.tool_calls += 1;
        if let Some(calls) = &mut self.writer.calls {
            calls.begins(index, call.name);
            calls.continues(index, call.arguments);
        }
        self.write(&Delta::Call { index, call });
    }

    /// Notes output that only a client of the provider's own API receives, such as a server tool's call. For it the response has begun.
    pub(crate) fn opaque(&mut self) {
        self.facts.content_seen |= self.writer.accepts == Accepts::Events;
        self.facts.has_untranslated = true;
    }

    /// Writes an image or sound.
    pub(crate) fn media(&mut self, index: usize, media: &Media<'_>) {
        if !media.fits(self.writer.api) {
            return self.opaque();
        }
        self.note(0);
        self.write(&Delta::Media { index, media });
    }

    /// Writes sources of the text so far.
    pub(crate) fn annotations(&mut self, annotations: &[Annotation<'_>]) {
        if !annotations.is_empty() {
            self.write(&Delta::Annotations(annotations));
        }
    }

    /// Writes probabilities of the tokens so far.
    pub(crate) fn logprobs(&mut self, logprobs: &BytesMut) {
        self.write(&Delta::Logprobs(logprobs));
    }

    /// Writes the end of a choice.
    pub(crate) fn finish(&mut self, reason: FinishReason, native: JsonStr<'_>, refusal: Option<JsonStr<'_>>) {
        if self.facts.finish_reason.is_none() {
            self.facts.finish_reason = Some(reason);
            self.facts.native_finish_reason = Some(native.decode().into_owned());
        }
        self.write(&Delta::Finish { reason, native, refusal });
    }

    fn note(&mut self, bytes: usize) {
        self.facts.content_seen = true;
        self.facts.output_bytes += bytes as u64;
    }

    fn write(&mut self, delta: &Delta<'_>) {
        self.writer.stream.write(self.stamp, self.choice, delta, self.out);
    }
}
