//! Selects the writer of a streamed response by the client's API.

use bytes::BytesMut;
use tidegate_json::sse::Event;

use super::restore::Restorer;
use crate::{
    model::{
        api::Api,
        delta::{Accepts, Delta, DeltaWriter, End, WriteDelta},
        dialect::Dialect,
        error::ErrorBody,
        facts::{Facts, Stamp},
        response_options::ResponseOptions,
        stop::Stopper,
    },
    protocols::{
        anthropic::client as messages,
        bedrock::relay,
        gemini::client as gemini,
        openai_chat::{client as chat, completions},
        openai_responses::client as responses,
    },
};

/// Writes one stream.
#[derive(Debug)]
pub(crate) enum StreamWriter {
    Chat(chat::StreamWriter),
    Responses(Box<responses::StreamWriter>),
    /// The upstream's events are in the client's API already.
    ForwardedResponses(Box<responses::Forwarder>),
    Messages(Box<messages::StreamWriter>),
    Completions(Box<completions::StreamWriter>),
    ForwardedMessages(Box<messages::Forwarder>),
    ForwardedConverse,
    Gemini(Box<gemini::StreamWriter>),
    ForwardedGemini(Box<gemini::Forwarder>),
    /// Another writer, whose deltas are edited first.
    Restoring(Box<(Restorer, StreamWriter)>),
    /// Another writer, which gets nothing after a stop sequence.
    Stopping(Box<(Stopper, StreamWriter)>),
}

impl DeltaWriter<StreamWriter> {
    pub(crate) fn new(wanted: &ResponseOptions, dialect: Dialect) -> Self {
        let mut stream = StreamWriter::new(wanted, dialect);
        if wanted.restores() {
            stream = StreamWriter::Restoring(Box::new((Restorer::new(wanted), stream)));
        }
        if wanted.applies_stop {
            stream = StreamWriter::Stopping(Box::new((Stopper::new(wanted.stop_sequences.clone()), stream)));
        }
        Self { calls: None, reasoning_visibility: wanted.reasoning_visibility, accepts: stream.accepts(), api: wanted.api, stream }
    }
}

impl StreamWriter {
    /// A writer for an upstream that responds in this dialect.
    fn new(wanted: &ResponseOptions, dialect: Dialect) -> Self {
        match (wanted.api, dialect) {
            (Api::Chat | Api::Embeddings | Api::Rerank | Api::Mcp | Api::PassThrough | Api::Realtime | Api::Media(_), _) => {
                Self::Chat(chat::StreamWriter::new(wanted))
            }
            (Api::Completions, _) => Self::Completions(Box::new(completions::StreamWriter::new(wanted))),
            (Api::Responses, Dialect::OpenaiResponses) if wanted.forwards => Self::ForwardedResponses(Box::default()),
            (Api::Responses, _) => Self::Responses(Box::new(responses::StreamWriter::new(wanted))),
            (Api::Messages, Dialect::AnthropicMessages) if wanted.forwards => Self::ForwardedMessages(Box::default()),
            (Api::Messages, Dialect::BedrockConverse) if wanted.forwards => Self::ForwardedConverse,
            (Api::Messages, _) => Self::Messages(Box::new(messages::StreamWriter::new(wanted))),
            (Api::Gemini, Dialect::Gemini) if wanted.forwards => Self::ForwardedGemini(Box::new(gemini::Forwarder::new(wanted.framing))),
            (Api::Gemini, _) => Self::Gemini(Box::new(gemini::StreamWriter::new(wanted.framing))),
        }
    }

    /// The form in which this writer takes a stream.
    fn accepts(&self) -> Accepts {
        match self {
            Self::Chat(writer) if writer.takes_chunks() => Accepts::ChatChunks,
            Self::ForwardedResponses(_) | Self::ForwardedMessages(_) | Self::ForwardedConverse | Self::ForwardedGemini(_) => {
                Accepts::Events
            }
            Self::Chat(_)
            | Self::Responses(_)
            | Self::Messages(_)
            | Self::Gemini(_)
            | Self::Completions(_)
            | Self::Restoring(_)
            | Self::Stopping(_) => Accepts::Deltas,
        }
    }

    /// An estimate of the bytes that the writer keeps in memory for later events.
    pub(crate) fn buffered(&self, facts: &Facts) -> u64 {
        /// The state of a tool call, without its arguments.
        const CALL_BYTES: u64 = 256;

        let calls = u64::from(facts.tool_calls) * CALL_BYTES;
        match self {
            Self::Responses(writer) => (facts.output_bytes + calls).max(writer.buffered() as u64),
            Self::Messages(_) | Self::Gemini(_) => facts.output_bytes + calls,
            Self::Chat(_) | Self::Completions(_) => calls,
            Self::Restoring(both) => both.1.buffered(facts),
            Self::Stopping(both) => both.1.buffered(facts),
            Self::ForwardedResponses(_) | Self::ForwardedMessages(_) | Self::ForwardedConverse | Self::ForwardedGemini(_) => calls,
        }
    }

    /// Makes `facts` say how the response has ended for the client, if that is not how the provider's has.
    #[inline]
    pub(crate) fn correct(&self, facts: &mut Facts) {
        if let Self::Stopping(both) = self {
            both.0.correct(facts);
        }
    }

    /// Ends the stream.
    pub(crate) fn close(&mut self, end: &End<'_>, out: &mut BytesMut) {
        match self {
            Self::Chat(writer) => writer.close(end, out),
            Self::Responses(writer) => writer.close(end, out),
            Self::ForwardedResponses(forwarder) => forwarder.close(end, out),
            Self::Messages(writer) => writer.close(end, out),
            Self::Completions(writer) => writer.close(end, out),
            Self::ForwardedMessages(forwarder) => forwarder.close(end, out),
            Self::ForwardedConverse => {}
            Self::Gemini(writer) => writer.close(end, out),
            Self::ForwardedGemini(forwarder) => forwarder.close(end, out),
            Self::Restoring(both) => {
                let (restorer, writer) = &mut **both;
                restorer.flush(|choice, delta| writer.write(end.stamp, choice, delta, out));
                writer.close(end, out);
            }
            Self::Stopping(both) => {
                let (stopper, writer) = &mut **both;
                stopper.flush(|choice, delta| writer.write(end.stamp, choice, delta, out));
                writer.close(end, out);
            }
        }
    }

    /// Ends a stream that failed after its head was sent.
    pub(crate) fn fail(&mut self, stamp: &Stamp, error: &ErrorBody<'_>, out: &mut BytesMut) {
        match self {
            Self::Chat(_) => chat::write_stream_error(stamp, error, out),
            Self::Completions(_) => completions::write_stream_error(stamp, error, out),
            Self::Responses(writer) => writer.fail(stamp, error, out),
            Self::ForwardedResponses(forwarder) => forwarder.fail(stamp, error, out),
            Self::Messages(_) | Self::ForwardedMessages(_) | Self::ForwardedConverse => messages::write_stream_error(error, out),
            Self::Gemini(writer) => writer.fail(error, out),
            Self::ForwardedGemini(forwarder) => forwarder.fail(error, out),
            Self::Restoring(both) => both.1.fail(stamp, error, out),
            Self::Stopping(both) => both.1.fail(stamp, error, out),
        }
    }
}

impl WriteDelta for StreamWriter {
    fn write(&mut self, stamp: &Stamp, choice: u32, delta: &Delta<'_>, out: &mut BytesMut) {
        match self {
            Self::Chat(writer) => writer.write(stamp, choice, delta, out),
            Self::Gemini(writer) => writer.write(stamp, choice, delta, out),
            Self::Completions(writer) => writer.write(stamp, choice, delta, out),
            Self::Restoring(both) => {
                let (restorer, writer) = &mut **both;
                restorer.write(choice, delta, |choice, delta| writer.write(stamp, choice, delta, out));
            }
            Self::Stopping(both) => {
                let (stopper, writer) = &mut **both;
                stopper.write(choice, delta, |delta| writer.write(stamp, choice, delta, out));
            }
            // The other APIs have only one choice.
            Self::Responses(writer) if choice == 0 => writer.write(stamp, delta, out),
            Self::Messages(writer) if choice == 0 => writer.write(stamp, delta, out),
            Self::Responses(_) | Self::Messages(_) => {}
            Self::ForwardedResponses(_) | Self::ForwardedMessages(_) | Self::ForwardedConverse | Self::ForwardedGemini(_) => {}
        }
    }

    fn forward(&mut self, event: &Event<'_>, stamp: &Stamp, out: &mut BytesMut) {
        match self {
            Self::ForwardedResponses(forwarder) => forwarder.forward(event, stamp, out),
            Self::ForwardedMessages(forwarder) => forwarder.forward(event, stamp, out),
            Self::ForwardedConverse => relay::forward(event, out),
            Self::ForwardedGemini(forwarder) => forwarder.forward(event, stamp, out),
            Self::Chat(_)
            | Self::Responses(_)
            | Self::Messages(_)
            | Self::Gemini(_)
            | Self::Completions(_)
            | Self::Restoring(_)
            | Self::Stopping(_) => {}
        }
    }
}
