//! Translates a streamed response: chunks of the provider's body in, complete events for the client out.

use bytes::{Bytes, BytesMut};
use tidegate_ledger::Usage;

use super::{Call, stream_writer::StreamWriter};
use crate::{
    model::{
        cloud::CloudApi,
        delta::{DeltaWriter, End, Position},
        dialect::Dialect,
        error::ErrorBody,
        facts::{Closing, Facts, FinishReason, Stamp},
        failure::{Failure, FailureKind},
        limits::MAX_BUFFERED_OUTPUT,
        response_options::ResponseOptions,
        target::ResponseForm,
        tools::ToolCalls,
        usage::RawUsage,
    },
    prefetch,
    protocols::{
        anthropic, bedrock, gemini,
        media::{self, MediaCall, MediaStream},
        openai_chat, openai_responses,
    },
};

/// Reads the stream of an upstream with any dialect, and rewrites it as the client's.
#[derive(Debug)]
pub struct StreamReader {
    decoder: Decoder,
    stamp: Stamp,
    facts: Facts,
    writer: DeltaWriter<StreamWriter>,
    /// Whether more than one choice was asked for. They end one after the other.
    several_choices: bool,
    has_tool_aliases: bool,
}

/// How far a stream has been read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// Whether the first token (text, reasoning, tool call) has been written to `out`, now or before.
    pub content: bool,
    /// Whether the end of the dialect's stream was seen; nothing more will come.
    pub finished: bool,
}

/// One decoder per dialect, which includes its framing. They are boxed, because every open stream has a reader, and their sizes differ.
#[derive(Debug)]
enum Decoder {
    OpenaiChat(Box<openai_chat::provider::StreamDecoder>),
    OpenaiResponses(Box<openai_responses::provider::StreamDecoder>),
    AnthropicMessages(Box<anthropic::provider::StreamDecoder>),
    Gemini(Box<gemini::provider::StreamDecoder>),
    /// Bedrock's binary frames become events of the Messages API first.
    Bedrock(Box<(bedrock::EventConverter, anthropic::provider::StreamDecoder)>),
    /// Images and audio, which need no writer.
    Media(Box<MediaStream>),
}

impl StreamReader {
    /// For a client of chat completions who asked for nothing special. `expect_usage` says whether the upstream was asked to report usage.
    pub fn new(dialect: Dialect, stamp: Stamp, expect_usage: bool) -> Self {
        Self::wanted(&ResponseOptions::default(), dialect.into(), stamp, expect_usage)
    }

    /// For the response to `call`, by an upstream that was asked to report usage.
    pub fn for_call(call: &Call, form: impl Into<ResponseForm>, stamp: Stamp) -> Self {
        let form = form.into();
        let several_choices = call.field("n").is_some_and(|number| number != "1");
        Self { several_choices, ..Self::wanted(&ResponseOptions::by(call, form), form, stamp, true) }
    }

    /// For a response with this `content_type` to a request for images or audio. No event may be larger than `limit` bytes.
    pub fn of_media(call: &MediaCall, dialect: Dialect, content_type: &str, limit: usize, stamp: Stamp) -> Self {
        Self { decoder: Decoder::Media(Box::new(MediaStream::new(call, dialect, content_type, limit))), ..Self::new(dialect, stamp, false) }
    }

    /// The content type, if the stream is audio itself. Nothing else may be written into it then.
    pub fn audio_type(&self) -> Option<&str> {
        let Decoder::Media(stream) = &self.decoder else { return None };
        stream.audio_type.as_deref()
    }

    fn wanted(
        wanted: &ResponseOptions,
        ResponseForm { dialect, cloud_api, account_mark, .. }: ResponseForm,
        stamp: Stamp,
        expect_usage: bool,
    ) -> Self {
        let decoder = match dialect {
            Dialect::BedrockConverse => Decoder::Bedrock(Box::new((bedrock::EventConverter::new(wanted.forwards), Default::default()))),
            _ if cloud_api == CloudApi::BedrockInvoke => Decoder::Bedrock(Box::default()),
            Dialect::OpenaiChat => {
                let mut decoder = Box::<openai_chat::provider::StreamDecoder>::default();
                decoder.events.think_tags.clone_from(&wanted.think_tags);
                Decoder::OpenaiChat(decoder)
            }
            Dialect::OpenaiResponses => {
                let mut decoder = Box::<openai_responses::provider::StreamDecoder>::default();
                decoder.events.account_mark = account_mark;
                Decoder::OpenaiResponses(decoder)
            }
            Dialect::AnthropicMessages => Decoder::AnthropicMessages(Box::default()),
            Dialect::Gemini => Decoder::Gemini(Box::default()),
        };
        let facts = Facts { usage_expected: expect_usage, total_has_more_input: wanted.total_has_more_input, ..Facts::default() };
        Self {
            decoder,
            stamp,
            facts,
            writer: DeltaWriter::new(wanted, dialect),
            several_choices: false,
            has_tool_aliases: !wanted.tool_aliases.is_empty(),
        }
    }

    /// Also collects the tool calls, for [`StreamReader::take_calls`]. Call it before the first chunk.
    pub fn gather_calls(&mut self) {
        // The collected names would be the shortened ones, which the client's tools do not have.
        if !self.has_tool_aliases {
            self.writer.calls = Some(Box::default());
        }
    }

    /// The calls so far, if they are collected.
    pub fn take_calls(&mut self) -> Option<Box<ToolCalls>> {
        self.writer.calls.take()
    }

    /// A chunk is about to come: see [`prefetch`].
    pub fn prefetch(&self) {
        match &self.decoder {
            Decoder::OpenaiChat(decoder) => decoder.prefetch(),
            Decoder::OpenaiResponses(decoder) => prefetch(&**decoder),
            Decoder::AnthropicMessages(decoder) => prefetch(&**decoder),
            Decoder::Gemini(decoder) => prefetch(&**decoder),
            Decoder::Bedrock(decoder) => prefetch(&**decoder),
            Decoder::Media(stream) => prefetch(&**stream),
        }
    }

    /// Reads a chunk and appends to `out` the events for the client that it completes. A part of an event is kept for the next chunk; see [`Self::pending`].
    ///
    /// After an error the stream is over: `out` has everything before the error, and no more chunks may be pushed.
    pub fn push(&mut self, chunk: Bytes, out: &mut BytesMut) -> Result<Progress, Failure> {
        let Self { decoder, stamp, facts, writer, .. } = self;
        // The response is about as long as the chunk; one reservation instead of one per event.
        out.reserve(chunk.len() + 128);
        decoder.push(&chunk, &mut Position { choice: 0, stamp, facts, writer, out })?;
        writer.stream.correct(facts);
        // The edge holds `out` back until the first content, so that it can still fail over.
        let held_back = if facts.content_seen { 0 } else { out.len() as u64 };
        if held_back + writer.stream.buffered(facts) > MAX_BUFFERED_OUTPUT {
            let message = format!("the upstream's stream has more than {MAX_BUFFERED_OUTPUT} bytes of output to buffer");
            return Err(Failure::seen(FailureKind::Malformed, message));
        }
        if decoder.finished() {
            facts.check_delivered(facts.content_seen)?;
        }
        Ok(self.progress())
    }

    /// Bytes of an event that is not complete yet, which the caller limits. Binary frames and media have limits of their own.
    #[inline]
    pub fn pending(&self) -> usize {
        match &self.decoder {
            Decoder::OpenaiChat(decoder) => decoder.pending(),
            Decoder::OpenaiResponses(decoder) => decoder.pending(),
            Decoder::AnthropicMessages(decoder) => decoder.pending(),
            Decoder::Gemini(decoder) => decoder.pending(),
            Decoder::Bedrock(_) | Decoder::Media(_) => 0,
        }
    }

    /// The upstream's body has ended. A finish reason counts as the end even without the dialect's end marker; without both, the response was cut
    /// off.
    pub fn end(&mut self) -> Result<(), Failure> {
        if self.decoder.finished() || self.facts.finish_reason.is_some() {
            if self.facts.content_seen || self.facts.finish_reason.is_some() {
                return self.facts.check_delivered(self.facts.content_seen);
            }
            return Err(Failure::seen(FailureKind::Empty, "the provider's stream was empty"));
        }
        Err(Failure::seen(FailureKind::Cut, "the provider's stream ended before the response was complete"))
    }

    /// Whether the response is complete, so that nothing is lost if the connection breaks now.
    pub fn is_whole(&self) -> bool {
        let ended = self.facts.finish_reason.is_some_and(|reason| reason != FinishReason::Error);
        self.decoder.finished() || (ended && !self.several_choices)
    }

    /// Whether the output may have ended, so that the usage would come next.
    pub fn may_have_ended(&self) -> bool {
        self.is_whole() || self.facts.ended_at_bytes == Some(self.facts.output_bytes)
    }

    /// Like [`StreamReader::end`], but first reads a last event that has no blank line after it.
    pub fn end_into(&mut self, out: &mut BytesMut) -> Result<(), Failure> {
        let Self { decoder, stamp, facts, writer, .. } = self;
        let last = decoder.finish(&mut Position { choice: 0, stamp, facts, writer, out });
        writer.stream.correct(facts);
        match last {
            // The chunk is malformed only because the rest of it is missing.
            Err(Failure { kind: FailureKind::Malformed, .. }) | Ok(()) => self.end(),
            Err(failure) => Err(failure),
        }
    }

    /// Moves the reader out, and leaves one that has read nothing.
    #[must_use]
    pub fn take(&mut self) -> Self {
        std::mem::replace(self, Self::new(Dialect::OpenaiChat, self.stamp.clone(), false))
    }

    /// The facts from the stream so far.
    pub fn facts(&self) -> &Facts {
        &self.facts
    }

    /// Uses an estimate if the upstream reported no usage, so that the last chunk can still have usage.
    pub fn assume_usage(&mut self, usage: Usage) {
        self.facts.usage.get_or_insert(usage);
    }

    /// Ends the client's stream, with usage, cost and router metadata.
    pub fn close(&mut self, closing: &Closing<'_>, out: &mut BytesMut) {
        if let Decoder::Media(stream) = &mut self.decoder {
            return stream.close(&self.facts, closing, out);
        }
        let end = End {
            stamp: &self.stamp,
            created: self.decoder.created().unwrap_or(self.stamp.created),
            facts: &self.facts,
            upstream_usage: self.decoder.raw_usage(),
            closing,
        };
        self.writer.stream.close(&end, out);
    }

    /// Ends the client's stream with an error. The status stays 200, so this is all the client learns.
    pub fn fail(&mut self, error: &ErrorBody<'_>, out: &mut BytesMut) {
        match &self.decoder {
            Decoder::Media(stream) if stream.audio_type.is_some() => {}
            Decoder::Media(_) => media::write_stream_error(&openai_chat::client::error(error), out),
            _ => self.writer.stream.fail(&self.stamp, error, out),
        }
    }

    fn progress(&self) -> Progress {
        Progress { content: self.facts.content_seen, finished: self.decoder.finished() }
    }
}

impl Decoder {
    fn push(&mut self, chunk: &[u8], at: &mut Position<'_>) -> Result<(), Failure> {
        match self {
            Self::OpenaiChat(decoder) => decoder.push(chunk, at),
            Self::OpenaiResponses(decoder) => decoder.push(chunk, at),
            Self::AnthropicMessages(decoder) => decoder.push(chunk, at),
            Self::Gemini(decoder) => decoder.push(chunk, at),
            Self::Media(stream) => stream.push(chunk, at.facts, at.out),
            Self::Bedrock(decoder) => {
                let mut events = BytesMut::new();
                let converted = decoder.0.push(chunk, &mut events);
                decoder.1.push(&events, at).and(converted)
            }
        }
    }

    fn finish(&mut self, at: &mut Position<'_>) -> Result<(), Failure> {
        match self {
            Self::OpenaiChat(decoder) => decoder.finish(at),
            Self::OpenaiResponses(decoder) => decoder.finish(at),
            Self::AnthropicMessages(decoder) => decoder.finish(at),
            Self::Gemini(decoder) => decoder.finish(at),
            Self::Media(stream) => stream.finish(at.stamp, at.facts, at.out),
            Self::Bedrock(decoder) => {
                let mut events = BytesMut::new();
                let converted = decoder.0.finish(&mut events);
                decoder.1.push(&events, at).and(converted)
            }
        }
    }

    fn finished(&self) -> bool {
        match self {
            Self::OpenaiChat(decoder) => decoder.finished(),
            Self::OpenaiResponses(decoder) => decoder.finished(),
            Self::AnthropicMessages(decoder) => decoder.finished(),
            Self::Gemini(decoder) => decoder.finished(),
            Self::Media(stream) => stream.finished,
            Self::Bedrock(decoder) => decoder.1.finished(),
        }
    }

    /// The upstream's own usage object, if it has the client's shape.
    fn raw_usage(&self) -> Option<&RawUsage> {
        match self {
            Self::OpenaiChat(decoder) => decoder.raw_usage(),
            Self::OpenaiResponses(_) | Self::AnthropicMessages(_) | Self::Gemini(_) | Self::Bedrock(_) | Self::Media(_) => None,
        }
    }

    /// The creation time in the upstream's chunks so far.
    fn created(&self) -> Option<u64> {
        match self {
            Self::OpenaiChat(decoder) => decoder.created(),
            Self::OpenaiResponses(_) | Self::AnthropicMessages(_) | Self::Gemini(_) | Self::Bedrock(_) | Self::Media(_) => None,
        }
    }
}
