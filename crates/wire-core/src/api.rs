//! The APIs that clients use. `translate` in `tidegate-wire` connects each to its code.

use bytes::Bytes;

use crate::{dialect::Dialect, media::Media};

/// An API that clients speak.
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
    /// `POST /mcp`: a call of a tool at an MCP server. The edge relays it without this crate.
    Mcp,
    /// A call of a vendor's own path, which the edge relays without reading it.
    PassThrough,
    /// A voice session over WebSocket, or one of its turns.
    Realtime,
    /// OpenAI's routes for images, audio and moderation.
    Media(Media),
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
    /// To run tools: the model stands for an MCP server, or for a provider's pass-through routes.
    Tools,
    /// To generate or edit images.
    Draw,
    /// To turn text into speech.
    Speak,
    /// To turn speech into text.
    Transcribe,
    /// To classify content as harmful or not.
    Moderate,
    /// To hold a spoken conversation over a WebSocket.
    Realtime,
}

impl Task {
    /// What a model with these kinds of output does. The kinds are words of `output_modalities`.
    pub fn of_outputs<'o>(outputs: impl Iterator<Item = &'o str>) -> Self {
        let outputs: Vec<&str> = outputs.collect();
        let task = outputs.iter().find_map(|output| match *output {
            "image" if outputs.len() == 1 => Some(Self::Draw),
            "speech" => Some(Self::Speak),
            "transcription" => Some(Self::Transcribe),
            "moderation" => Some(Self::Moderate),
            "embeddings" => Some(Self::Embed),
            "rerank" => Some(Self::Rerank),
            "tools" => Some(Self::Tools),
            "realtime" => Some(Self::Realtime),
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
    /// Whether the response is to be streamed.
    pub stream: bool,
    /// How the chunks of the stream are separated.
    pub framing: Framing,
    /// The body is one of Bedrock's Converse, which counts as a request of [`Api::Messages`]. Its response is in the form of either.
    pub is_converse: bool,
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

impl Framing {
    /// Splits whole events, as this crate writes them, into single ones. Each keeps what separates it from the next.
    pub fn events(self, chunk: &Bytes) -> impl Iterator<Item = Bytes> {
        let mut start = 0;
        let mut line = 0;
        memchr::memchr_iter(b'\n', chunk).map(|at| at + 1).chain([chunk.len()]).filter_map(move |end| {
            let is_blank = chunk[std::mem::replace(&mut line, end)..end].trim_ascii().is_empty();
            let is_end = self == Self::Array || is_blank || end == chunk.len();
            (is_end && start < end).then(|| chunk.slice(std::mem::replace(&mut start, end)..end))
        })
    }
}

impl Api {
    /// Every API except [`Api::Media`], [`Api::PassThrough`] and [`Api::Realtime`].
    pub const ALL: [Self; 8] =
        [Self::Chat, Self::Responses, Self::Messages, Self::Gemini, Self::Completions, Self::Embeddings, Self::Rerank, Self::Mcp];

    /// The number of APIs, with those too.
    pub const COUNT: usize = Self::ALL.len() + 2 + Media::ALL.len();

    /// A number below [`Api::COUNT`] that no other API has.
    pub fn index(self) -> usize {
        match self {
            Self::Chat => 0,
            Self::Responses => 1,
            Self::Messages => 2,
            Self::Gemini => 3,
            Self::Completions => 4,
            Self::Embeddings => 5,
            Self::Rerank => 6,
            Self::Mcp => 7,
            Self::PassThrough => 8,
            Self::Realtime => 9,
            Self::Media(kind) => 10 + kind as usize,
        }
    }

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
            Self::Mcp => "mcp",
            Self::PassThrough => "pass_through",
            Self::Realtime => "realtime",
            Self::Media(kind) => kind.as_str(),
        }
    }

    /// What this API asks of a model.
    pub fn task(self) -> Task {
        match self {
            Self::Chat | Self::Responses | Self::Messages | Self::Gemini | Self::Completions => Task::Converse,
            Self::Embeddings => Task::Embed,
            Self::Rerank => Task::Rerank,
            Self::Mcp | Self::PassThrough => Task::Tools,
            Self::Realtime => Task::Realtime,
            Self::Media(kind) => kind.task(),
        }
    }

    /// Whether its responses are JSON or events that can be served again.
    pub fn is_cacheable(self) -> bool {
        matches!(self.task(), Task::Converse | Task::Embed | Task::Rerank)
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
            Self::Mcp => "/mcp",
            Self::PassThrough => "/pass-through",
            Self::Realtime => "/realtime",
            Self::Media(kind) => kind.path(),
        }
    }

    /// The API that a path belongs to, with the rest of the path.
    pub fn at(path: &str) -> Option<(Self, &str)> {
        let rest = |api: &Self| path.strip_prefix(api.path()).filter(|rest| rest.is_empty() || rest.starts_with('/'));
        Self::ALL.into_iter().chain(Media::ALL.map(Self::Media)).find_map(|api| Some((api, rest(&api)?)))
    }

    /// The dialect that is the same API, if there are upstreams that speak it.
    pub fn dialect(self) -> Option<Dialect> {
        match self {
            Self::Chat => Some(Dialect::OpenaiChat),
            Self::Responses => Some(Dialect::OpenaiResponses),
            Self::Messages => Some(Dialect::AnthropicMessages),
            Self::Gemini => Some(Dialect::Gemini),
            Self::Completions | Self::Embeddings | Self::Rerank | Self::Mcp | Self::PassThrough | Self::Realtime | Self::Media(_) => None,
        }
    }
}

/// The name of a field of chat completions in another API, by that API's table of `names`.
pub fn own_name(names: &[(&str, &'static str)], chat: &'static str) -> &'static str {
    names.iter().find(|(name, _)| *name == chat).map_or(chat, |(_, own)| own)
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
