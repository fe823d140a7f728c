//! Client APIs that are served by way of another: Bedrock's, Ollama's, Google's embeddings and OpenAI's `/responses/compact`.
//!
//! An adapter rewrites a request into the nearest [`Api`], and that API's response back. Admission, guardrails, the cache and failover see only
//! the [`Api`], so an adapter cannot bypass them. Converse also keeps its original request, which Bedrock receives.

mod bedrock;
mod compact;
mod google;
mod ollama;

use std::{borrow::Cow, time::Duration};

use bytes::Bytes;
use tidegate_http::Fields;
use tidegate_json::{Json, scan::Checked};

pub use self::bedrock::BedrockModelId;
pub(super) use self::bedrock::converse_as_messages;
use crate::ClientApi;
use crate::model::{
    api::{Api, InPath},
    bedrock_guardrail::BedrockGuardrail,
    call::{Body, ReadLimits, Source},
    error::{ErrorBody, RequestError},
    event,
};

/// An operation of such an API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are those of the vendors' operations")]
pub enum Adapter {
    Converse,
    ConverseStream,
    InvokeModel,
    InvokeModelStream,
    BedrockCountTokens,
    OllamaChat,
    OllamaGenerate,
    OllamaEmbed,
    /// The predecessor of [`Adapter::OllamaEmbed`], for one text.
    OllamaEmbeddings,
    EmbedContent,
    BatchEmbedContents,
    /// Vertex AI's `predict`, for embeddings.
    Predict,
    Compact,
}

/// What a request has besides its body.
pub struct Envelope<'a> {
    /// The model that the path names; empty if it names none.
    pub model: &'a str,
    /// The headers.
    pub headers: &'a Fields,
    /// Whether the gateway has a model of this name.
    pub is_known: &'a dyn Fn(&str) -> bool,
    /// Unix time of its arrival.
    pub created_ms: u64,
}

/// A rewritten request.
pub struct Adapted {
    /// The API of `body`.
    pub api: Api,
    /// The request.
    pub body: Bytes,
    /// What else the reader of `api` needs.
    pub path: InPath,
    /// What to do with it.
    pub action: AdaptedAction,
    /// What the body cannot say.
    pub extras: AdaptedExtras,
    /// Rewrites the response.
    pub responder: Box<dyn Responder>,
}

/// See [`Adapted::action`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AdaptedAction {
    /// Call a model.
    Call,
    /// Count the tokens of the prompt.
    CountTokens,
    /// The body is the response itself: the client has only asked to load a model.
    Respond,
}

/// See [`Adapted::extras`].
#[derive(Debug, Default)]
pub struct AdaptedExtras {
    /// A list for the header `anthropic-beta`.
    pub beta_flags: Vec<String>,
    /// Names and values that may be cost tags.
    pub tags: Vec<(String, String)>,
    /// No provider may serve the request without it.
    pub guardrail: Option<BedrockGuardrail>,
    /// Fields that are not served as asked.
    pub changed: Vec<String>,
}

/// Rewrites the successful response of an [`Api`].
pub trait Responder: Send {
    /// A whole response. The error says why the client's API cannot express it.
    fn whole(&mut self, response: Checked<'_>, elapsed: Duration) -> Result<Rewritten, &'static str>;

    /// The content type of a stream.
    fn stream_type(&self) -> &'static str {
        "application/json"
    }

    /// One event of a stream; `None` is `[DONE]`.
    fn event(&mut self, _data: Option<Checked<'_>>, _elapsed: Duration, _out: &mut Vec<u8>) {}

    /// Bytes that clients skip.
    fn keep_alive(&mut self, _out: &mut Vec<u8>) {}
}

/// A whole response.
#[derive(Debug, Default)]
pub struct Rewritten {
    /// Added to those of the original.
    pub headers: Vec<(&'static str, String)>,
    /// JSON.
    pub body: Vec<u8>,
}

impl From<Vec<u8>> for Rewritten {
    fn from(body: Vec<u8>) -> Self {
        Self { headers: Vec::new(), body }
    }
}

impl dyn Responder {
    /// Rewrites a whole response.
    pub fn rewrite(&mut self, body: Bytes, elapsed: Duration) -> Result<Rewritten, &'static str> {
        self.whole(Body::check(body).map_err(|_| "the response is not JSON")?.checked(), elapsed)
    }

    /// Rewrites whole events, as [`crate::StreamReader`] writes them.
    pub fn rewrite_events(&mut self, chunk: &Bytes, elapsed: Duration) -> Vec<u8> {
        let mut out = Vec::with_capacity(chunk.len());
        for data in event::data_of_each(chunk) {
            match data.map(|data| Body::check(data).ok()) {
                Some(json) => self.event(json.as_ref().map(Body::checked), elapsed, &mut out),
                None => self.keep_alive(&mut out),
            }
        }
        out
    }
}

impl Adapter {
    /// The API that its requests become, which counts those that are rejected before.
    pub fn api(self) -> Api {
        match self {
            Self::Converse | Self::ConverseStream | Self::InvokeModel | Self::InvokeModelStream | Self::BedrockCountTokens => Api::Messages,
            Self::OllamaChat | Self::OllamaGenerate => Api::Chat,
            Self::OllamaEmbed | Self::OllamaEmbeddings | Self::EmbedContent | Self::BatchEmbedContents | Self::Predict => Api::Embeddings,
            Self::Compact => Api::Responses,
        }
    }

    /// Whether its path has one of Bedrock's model IDs.
    pub fn is_of_bedrock(self) -> bool {
        self.api() == Api::Messages
    }

    /// Rewrites a request.
    pub fn read(self, envelope: &Envelope<'_>, body: Bytes, limits: &ReadLimits) -> Result<Adapted, RequestError> {
        let source = Source::read(body, limits)?;
        match self {
            Self::Converse | Self::ConverseStream => bedrock::converse(&source, envelope, self == Self::ConverseStream),
            Self::InvokeModel | Self::InvokeModelStream => bedrock::invoke(&source, envelope, self == Self::InvokeModelStream),
            Self::BedrockCountTokens => bedrock::count_tokens(&source, envelope, limits),
            Self::OllamaChat | Self::OllamaGenerate => ollama::converse(&source, envelope, self == Self::OllamaChat),
            Self::OllamaEmbed | Self::OllamaEmbeddings => ollama::embed(&source, envelope, self == Self::OllamaEmbed),
            Self::EmbedContent | Self::BatchEmbedContents | Self::Predict => google::embed(&source, envelope, self),
            Self::Compact => compact::read(&source),
        }
    }

    /// Rewrites an error response of any [`Api`]. Returns its new status too.
    pub fn error(self, status: u16, body: Bytes) -> (u16, Rewritten) {
        let json = Body::check(body.clone()).ok();
        let [error] = json.as_ref().map_or(null(), Body::checked).pick(["error"]);
        let [message, param] = error.pick(["message", "param"]).map(Checked::text);
        let mut message = message.unwrap_or_default();
        let is_too_long = message.contains("prompt is too long") || error.contains(r#""context_length_exceeded""#);
        // Bedrock's and Ollama's errors have no field for it.
        if let Some(param) = param.as_deref().filter(|param| self.api() != Api::Embeddings && !message.contains(param)) {
            message = format!("`{param}`: {message}").into();
        }
        match self {
            Self::Converse | Self::ConverseStream | Self::InvokeModel | Self::InvokeModelStream | Self::BedrockCountTokens => {
                let prefix = if is_too_long { "Input is too long for requested model. " } else { "" };
                bedrock::error(status, &[prefix, &message].concat())
            }
            Self::OllamaChat | Self::OllamaGenerate | Self::OllamaEmbed | Self::OllamaEmbeddings => {
                // Ollama's clients expect 404 for a model that is not there.
                let status = if status == 400 && error.contains(r#""model_not_found""#) { 404 } else { status };
                (status, ollama::error(&message, is_too_long).into())
            }
            Self::EmbedContent | Self::BatchEmbedContents | Self::Predict => {
                let error = ErrorBody { code: status, message: &message, param: param.as_deref(), ..ErrorBody::default() };
                (status, Api::Gemini.error_json(&error).into())
            }
            Self::Compact => (status, body.to_vec().into()),
        }
    }
}

impl Adapted {
    fn call(api: Api, body: Vec<u8>, extras: AdaptedExtras, responder: impl Responder + 'static) -> Self {
        Self { api, body: body.into(), path: InPath::default(), action: AdaptedAction::Call, extras, responder: Box::new(responder) }
    }
}

impl AdaptedExtras {
    /// Reports a field. The names go into a header, so they are few, short and plain.
    pub fn change(&mut self, name: &str) {
        let plain = |c: char| if c.is_ascii_graphic() && c != ',' { c } else { '?' };
        let name: String = if self.changed.len() < MOST_CHANGES { name.chars().take(64).map(plain).collect() } else { "...".to_owned() };
        if !self.changed.contains(&name) {
            self.changed.push(name);
        }
    }
}

type Writer<'b> = Json<'b, Vec<u8>>;

/// Writes one object.
fn object(fields: impl FnOnce(&mut Writer<'_>)) -> Vec<u8> {
    let mut out = Vec::new();
    let mut json = Json::new(&mut out);
    json.open_object();
    fields(&mut json);
    json.close_object();
    out
}

/// Writes a request that is about as long as `source`.
fn request(source: &Source, fields: impl FnOnce(&mut Writer<'_>) -> Result<(), RequestError>) -> Result<Vec<u8>, RequestError> {
    let mut out = Vec::with_capacity(source.body.len() + source.body.len() / 8 + 256);
    let mut json = Json::new(&mut out);
    json.open_object();
    fields(&mut json)?;
    json.close_object();
    Ok(out)
}

/// Whether a field is the gateway's own. It can restrict where a request goes, so every adapter passes it on.
fn is_of_gateway(name: &str) -> bool {
    matches!(name, "provider" | "preset" | "models" | "session_id" | "user")
}

fn null() -> Checked<'static> {
    Checked::alone("null")
}

fn given(value: Checked<'_>) -> Option<Checked<'_>> {
    Some(value).filter(|value| *value != "null")
}

/// Copies a value unless it is `null`.
fn copy(json: &mut Writer<'_>, name: &str, value: Checked<'_>) {
    given(value).into_iter().for_each(|value| json.copy(name, &value));
}

fn count(value: Checked<'_>) -> u64 {
    value.parse().unwrap_or(0)
}

fn word(value: Checked<'_>) -> Cow<'_, str> {
    value.text().unwrap_or_default()
}

/// The elements of a list that may be absent.
fn list<'a>(value: Checked<'a>, name: &str) -> Result<impl Iterator<Item = Checked<'a>> + use<'a>, RequestError> {
    if value == "null" || value.starts_with('[') {
        Ok(value.items())
    } else {
        Err(RequestError::invalid(name, format!("`{name}` must be a list")))
    }
}

/// Calls `each` with the fields of an object that are not `null`, until it fails.
fn each_field<'a>(
    value: Checked<'a>,
    name: &str,
    mut each: impl FnMut(&str, Checked<'a>) -> Result<(), RequestError>,
) -> Result<(), RequestError> {
    let mut result = Ok(());
    let read = value.each_field(|name, value| {
        if result.is_ok() && value != "null" {
            result = each(&name, value);
        }
    });
    read.map_err(|_| RequestError::invalid(name, format!("`{name}` must be an object")))?;
    result
}

/// The vectors of a response of [`Api::Embeddings`], and its tokens.
fn vectors(response: Checked<'_>) -> (impl Iterator<Item = Checked<'_>>, u64) {
    let [data, usage] = response.pick(["data", "usage"]);
    (data.items().map(|entry| entry.pick(["embedding"])[0]), count(usage.pick(["prompt_tokens"])[0]))
}

const MOST_CHANGES: usize = 16;
/// Blocks, tools or images in one list. Each grows when it is rewritten, so many tiny ones would take far more memory than the request.
const MAX_BLOCKS: usize = 2_048;

#[cfg(test)]
mod tests;
