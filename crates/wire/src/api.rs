//! The APIs that callers speak, and the one place where each is connected to its code, as [`crate::Dialect`] is for providers.
//!
//! To add an API, write a module here with the items below, and add a variant and its match arms. There is no trait: every `match` lists all APIs,
//! so the compiler names every place where a new API is missing.
//!
//! - *Read a request*: a function from a body to a [`ChatCall`], which is the form that routing, limits and every dialect's encoder know.
//! - *Write a delta of a stream*: a `StreamWriter` with `write`, which gets one [`Delta`] at a time; `close`, which ends the stream with
//!   everything that is known only at the end (usage, cost, metadata); and `fail`, which ends it with an error.
//! - *Write a whole answer*: from [`Choice`]s, up to its usage.
//! - *Write usage*, and *write an error* that is the whole answer.
//!
//! If an upstream answers in the API of the caller, its answer is not taken apart: its bytes are forwarded, and edited only where they must be.
//!
//! A [`Task`] that is no conversation has neither deltas nor choices. The module of such an API has a function `encode`, which writes the request
//! for an upstream of any dialect, and `read_answer`; [`crate::encode`] and [`crate::read_completion`] call these first.

mod at;
pub(crate) mod chat;
mod completions;
pub(crate) mod embeddings;
mod event;
pub(crate) mod gemini;
pub(crate) mod messages;
pub(crate) mod rerank;
pub(crate) mod responses;
pub(crate) mod seal;
mod texts;

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

pub(crate) use self::responses::Context;
use crate::{
    call::{ChatCall, ReadLimits},
    canonical::{Choice, Delta},
    dialect::Dialect,
    error::{ErrorBody, RequestError},
    facts::{Closing, Facts, Stamp},
    reasoning::Thoughts,
    sse::Event,
    stream::KEEP_ALIVE,
    target::AnswerForm,
    usage::RawUsage,
};

/// An API that callers speak.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Api {
    /// `POST /chat/completions` of OpenAI, with OpenRouter's extensions.
    #[default]
    Chat,
    /// `POST /responses` of OpenAI, without anything that is kept between requests.
    Responses,
    /// `POST /messages` of Anthropic.
    Messages,
    /// `POST /models/{model}:generateContent` of Google.
    Gemini,
    /// `POST /completions` of OpenAI, as old clients know it.
    Completions,
    /// `POST /embeddings` of OpenAI.
    Embeddings,
    /// `POST /rerank` of Cohere and Jina.
    Rerank,
}

/// What a model is asked to do. One model does only one of these.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Task {
    /// To go on with a conversation.
    #[default]
    Converse,
    /// To turn texts into vectors.
    Embed,
    /// To rank texts by a question.
    Rerank,
}

impl Task {
    /// What a model with these kinds of output does. The kinds are words of `output_modalities`.
    pub fn of_outputs<'o>(mut outputs: impl Iterator<Item = &'o str>) -> Self {
        let task = outputs.find_map(|output| match output {
            "embeddings" => Some(Self::Embed),
            "rerank" => Some(Self::Rerank),
            _ => None,
        });
        task.unwrap_or_default()
    }
}

/// What the path of a request says, for an API whose body does not say it.
#[derive(Debug, Clone, Default)]
pub struct InPath {
    /// The model; empty when the path names none.
    pub model: String,
    /// Whether the answer is to be streamed.
    pub stream: bool,
    /// How the chunks of the stream are separated.
    pub framing: Framing,
}

/// What separates the chunks of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Framing {
    /// Each chunk is a server-sent event.
    #[default]
    Events,
    /// The chunks are elements of one JSON array. Google streams like this unless it is asked for events.
    Array,
}

impl Api {
    /// Every API.
    pub const ALL: [Self; 7] =
        [Self::Chat, Self::Responses, Self::Messages, Self::Gemini, Self::Completions, Self::Embeddings, Self::Rerank];

    /// The name in logs and records.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Chat => "chat",
            Self::Responses => "responses",
            Self::Messages => "messages",
            Self::Gemini => "gemini",
            Self::Completions => "completions",
            Self::Embeddings => "embeddings",
            Self::Rerank => "rerank",
        }
    }

    /// What this API asks of a model.
    pub fn task(self) -> Task {
        match self {
            Self::Chat | Self::Responses | Self::Messages | Self::Gemini | Self::Completions => Task::Converse,
            Self::Embeddings => Task::Embed,
            Self::Rerank => Task::Rerank,
        }
    }

    /// The path of this API below the version. A request to Google's API also names the model in its path, so its path is longer than this.
    pub fn path(self) -> &'static str {
        match self {
            Self::Chat => "/chat/completions",
            Self::Responses => "/responses",
            Self::Messages => "/messages",
            Self::Gemini => "/models/{model}:generateContent",
            Self::Completions => "/completions",
            Self::Embeddings => "/embeddings",
            Self::Rerank => "/rerank",
        }
    }

    /// The API that a path belongs to, with the rest of the path.
    pub fn at(path: &str) -> Option<(Self, &str)> {
        let rest = |api: &Self| path.strip_prefix(api.path()).filter(|rest| rest.is_empty() || rest.starts_with('/'));
        Self::ALL.iter().find_map(|api| Some((*api, rest(api)?)))
    }

    /// The dialect that is the same API, if there are upstreams that speak it.
    pub fn dialect(self) -> Option<Dialect> {
        match self {
            Self::Chat => Some(Dialect::OpenaiChat),
            Self::Responses => Some(Dialect::OpenaiResponses),
            Self::Messages => Some(Dialect::AnthropicMessages),
            Self::Gemini => Some(Dialect::Gemini),
            Self::Completions | Self::Embeddings | Self::Rerank => None,
        }
    }

    /// The name of a member of chat completions in this API, for messages that tell a caller what became of it.
    pub(crate) fn member(self, chat: &'static str) -> &'static str {
        let names: &[(&str, &'static str)] = match self {
            Self::Chat | Self::Embeddings | Self::Rerank => &[],
            Self::Completions => &completions::MEMBERS,
            Self::Responses => &responses::MEMBERS,
            Self::Messages => &messages::MEMBERS,
            Self::Gemini => &gemini::MEMBERS,
        };
        names.iter().find(|(name, _)| *name == chat).map_or(chat, |(_, own)| own)
    }

    /// Reads and checks a request body when the path says nothing but the API.
    pub fn read(self, body: Bytes, limits: &ReadLimits) -> Result<ChatCall, RequestError> {
        self.read_at(&InPath::default(), body, limits)
    }

    /// Reads and checks a request body, and what its path says.
    pub fn read_at(self, path: &InPath, body: Bytes, limits: &ReadLimits) -> Result<ChatCall, RequestError> {
        match self {
            Self::Chat => ChatCall::read(body, limits),
            Self::Responses => responses::read(body, limits),
            Self::Messages => messages::read(body, limits),
            Self::Completions => completions::read(body, limits),
            Self::Embeddings => embeddings::read(body, limits),
            Self::Rerank => rerank::read(body, limits),
            Self::Gemini => gemini::read(body, path, limits),
        }
    }

    /// Reads a request whose tokens are to be counted. In such a request, Google puts everything but the conversation one level deeper.
    pub fn read_prompt(self, body: Bytes, limits: &ReadLimits) -> Result<ChatCall, RequestError> {
        let body = if self == Self::Gemini { gemini::prompt(body, limits)? } else { body };
        self.read(body, limits)
    }

    /// Bytes that are written while an upstream is silent. No client takes them for a part of the answer.
    pub fn keep_alive(self) -> &'static [u8] {
        match self {
            Self::Chat | Self::Responses | Self::Messages | Self::Completions | Self::Embeddings | Self::Rerank => KEEP_ALIVE,
            Self::Gemini => gemini::KEEP_ALIVE,
        }
    }

    /// Writes a note about an answer whose HTTP head was already sent, but none of its content.
    pub fn write_note(self, framing: Framing, name: &str, value: &str, out: &mut BytesMut) {
        match self {
            Self::Chat | Self::Responses | Self::Messages | Self::Completions | Self::Embeddings | Self::Rerank => {
                for piece in [": ", name, ": ", value, "\n\n"] {
                    out.extend_from_slice(piece.as_bytes());
                }
            }
            Self::Gemini => gemini::write_note(framing, name, value, out),
        }
    }

    /// Writes the last events of a stream in which nothing but comments was sent. The status was already 200, so these events are all that the
    /// caller learns.
    pub fn write_stream_error(self, framing: Framing, stamp: &Stamp, error: &ErrorBody<'_>, out: &mut BytesMut) {
        match self {
            Self::Chat | Self::Embeddings | Self::Rerank => chat::write_stream_error(stamp, error, out),
            Self::Completions => completions::write_stream_error(stamp, error, out),
            Self::Responses => responses::StreamWriter::new(&Wanted::default()).fail(stamp, error, out),
            Self::Messages => messages::write_stream_error(error, out),
            Self::Gemini => gemini::write_stream_error(framing, error, out),
        }
    }

    /// Appends usage, cost and router metadata to an object that has at least one member. `upstream` is the upstream's own usage object, if
    /// it has the caller's shape.
    pub(crate) fn write_closing(self, out: &mut Vec<u8>, facts: &Facts, upstream: Option<&RawUsage>, closing: &Closing<'_>) {
        let usage = facts.usage.as_ref();
        match self {
            Self::Chat | Self::Completions => chat::write_closing(out, usage, upstream, closing),
            Self::Embeddings | Self::Rerank => texts::write_closing(out, facts, closing),
            Self::Responses => responses::write_closing(out, usage, upstream.map(RawUsage::bytes), closing),
            Self::Messages => messages::write_closing(out, usage, upstream.map(RawUsage::bytes), closing),
            Self::Gemini => gemini::write_closing(out, usage, upstream.map(RawUsage::bytes), closing),
        }
    }

    /// An error as the whole answer.
    pub(crate) fn error(self, error: &ErrorBody<'_>) -> Vec<u8> {
        match self {
            Self::Chat | Self::Completions | Self::Embeddings | Self::Rerank => chat::error(error),
            Self::Responses => responses::error(error),
            Self::Messages => messages::error(error),
            Self::Gemini => gemini::error(error),
        }
    }
}

/// How a caller wants its answer written.
#[derive(Debug, Clone, Default)]
pub(crate) struct Wanted {
    pub(crate) api: Api,
    pub(crate) thoughts: Thoughts,
    /// Whether usage comes in a chunk without any choice; see [`ChatCall::wants_usage_apart`].
    pub(crate) usage_apart: bool,
    /// Anything else from the request that the answer needs.
    pub(crate) context: Option<Arc<Context>>,
    /// Whether an answer that is already in the caller's own API is forwarded as it is.
    pub(crate) forwards: bool,
    pub(crate) framing: Framing,
    /// Custom tools, whose calls the caller gets as texts although the upstream calls functions.
    pub(crate) custom: Vec<Box<str>>,
    /// The prompt, if the response must begin with it.
    pub(crate) echo: Option<completions::Echo>,
}

impl Wanted {
    pub(crate) fn by(call: &ChatCall, form: AnswerForm) -> Self {
        let forwards = form.fits && call.api().dialect() == Some(form.dialect) && call.is_as_sent();
        let thoughts = if call.hides_reasoning() { Thoughts::Hidden } else { Thoughts::Shown };
        Self {
            api: call.api(),
            thoughts,
            usage_apart: call.wants_usage_apart(),
            context: call.context(),
            framing: call.framing(),
            forwards,
            custom: if forwards { Vec::new() } else { call.custom_tools().to_vec() },
            echo: completions::echo(call),
        }
    }

    /// An answer up to its usage, without its closing brace.
    pub(crate) fn answer(&self, stamp: &Stamp, facts: &Facts, choices: &[Choice<'_>]) -> Vec<u8> {
        match self.api {
            Api::Chat | Api::Embeddings | Api::Rerank => chat::answer(stamp, facts, self, choices),
            Api::Completions => completions::answer(stamp, self, choices),
            Api::Responses => responses::answer(stamp, facts, self, choices),
            Api::Messages => messages::answer(stamp, facts, self.thoughts, choices),
            Api::Gemini => gemini::answer(stamp, facts, self.thoughts, choices),
        }
    }
}

/// Writes one stream.
#[derive(Debug)]
pub(crate) enum StreamWriter {
    Chat(chat::StreamWriter),
    Responses(Box<responses::StreamWriter>),
    /// The upstream's events are in the caller's API already.
    ForwardedResponses(Box<responses::Forwarder>),
    Messages(Box<messages::StreamWriter>),
    Completions(Box<completions::StreamWriter>),
    ForwardedMessages(Box<messages::Forwarder>),
    Gemini(Box<gemini::StreamWriter>),
    ForwardedGemini(Box<gemini::Forwarder>),
}

/// What is known at the end of a stream.
pub(crate) struct End<'e> {
    pub(crate) stamp: &'e Stamp,
    /// When the answer was begun, in Unix seconds.
    pub(crate) created: u64,
    pub(crate) facts: &'e Facts,
    /// The upstream's own usage object, if it has the caller's shape.
    pub(crate) upstream_usage: Option<&'e RawUsage>,
    pub(crate) closing: &'e Closing<'e>,
}

impl StreamWriter {
    /// A writer for an upstream that answers in this dialect.
    pub(crate) fn new(wanted: &Wanted, dialect: Dialect) -> Self {
        match (wanted.api, dialect) {
            (Api::Chat | Api::Embeddings | Api::Rerank, _) => Self::Chat(chat::StreamWriter::new(wanted)),
            (Api::Completions, _) => Self::Completions(Box::new(completions::StreamWriter::new(wanted))),
            (Api::Responses, Dialect::OpenaiResponses) if wanted.forwards => Self::ForwardedResponses(Box::default()),
            (Api::Responses, _) => Self::Responses(Box::new(responses::StreamWriter::new(wanted))),
            (Api::Messages, Dialect::AnthropicMessages) if wanted.forwards => Self::ForwardedMessages(Box::default()),
            (Api::Messages, _) => Self::Messages(Box::default()),
            (Api::Gemini, Dialect::Gemini) if wanted.forwards => Self::ForwardedGemini(Box::new(gemini::Forwarder::new(wanted.framing))),
            (Api::Gemini, _) => Self::Gemini(Box::new(gemini::StreamWriter::new(wanted.framing))),
        }
    }

    /// Whether the caller can get the chunks of an upstream that speaks chat completions.
    pub(crate) fn takes_chunks(&self) -> bool {
        matches!(self, Self::Chat(writer) if writer.takes_chunks())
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
            Self::ForwardedResponses(_) | Self::ForwardedMessages(_) | Self::ForwardedGemini(_) => calls,
        }
    }

    /// Appends an event of an upstream that answers in the caller's own API, after it was read.
    pub(crate) fn forward(&mut self, event: &Event<'_>, stamp: &Stamp, out: &mut BytesMut) {
        match self {
            Self::ForwardedResponses(forwarder) => forwarder.forward(event, stamp, out),
            Self::ForwardedMessages(forwarder) => forwarder.forward(event, stamp, out),
            Self::ForwardedGemini(forwarder) => forwarder.forward(event, stamp, out),
            Self::Chat(_) | Self::Responses(_) | Self::Messages(_) | Self::Gemini(_) | Self::Completions(_) => {}
        }
    }

    /// Appends a delta of the choice with the number `choice`.
    pub(crate) fn write(&mut self, stamp: &Stamp, choice: u32, delta: &Delta<'_>, out: &mut BytesMut) {
        match self {
            Self::Chat(writer) => writer.write(stamp, choice, delta, out),
            Self::Gemini(writer) => writer.write(stamp, choice, delta, out),
            Self::Completions(writer) => writer.write(stamp, choice, delta, out),
            // The other APIs have only one choice.
            Self::Responses(writer) if choice == 0 => writer.write(stamp, delta, out),
            Self::Messages(writer) if choice == 0 => writer.write(stamp, delta, out),
            Self::Responses(_) | Self::Messages(_) => {}
            Self::ForwardedResponses(_) | Self::ForwardedMessages(_) | Self::ForwardedGemini(_) => {}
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
            Self::Gemini(writer) => writer.close(end, out),
            Self::ForwardedGemini(forwarder) => forwarder.close(end, out),
        }
    }

    /// Ends a stream that failed after its head was sent.
    pub(crate) fn fail(&mut self, stamp: &Stamp, error: &ErrorBody<'_>, out: &mut BytesMut) {
        match self {
            Self::Chat(_) => chat::write_stream_error(stamp, error, out),
            Self::Completions(_) => completions::write_stream_error(stamp, error, out),
            Self::Responses(writer) => writer.fail(stamp, error, out),
            Self::ForwardedResponses(forwarder) => forwarder.fail(stamp, error, out),
            Self::Messages(_) | Self::ForwardedMessages(_) => messages::write_stream_error(error, out),
            Self::Gemini(writer) => writer.fail(error, out),
            Self::ForwardedGemini(forwarder) => forwarder.fail(error, out),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_api_has_its_own_word() {
        let words: std::collections::HashSet<_> = Api::ALL.iter().map(|api| api.as_str()).collect();
        assert_eq!(words.len(), Api::ALL.len());
    }
}
