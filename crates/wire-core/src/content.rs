//! The content parts of a response, independent of the API.

use std::borrow::Cow;

use tidegate_json::{Json, JsonStr, escape};

use crate::api::Api;
use crate::custom;
use crate::reasoning::ReasoningVisibility;

/// Generated text as it arrived.
#[derive(Clone, Copy, Debug)]
pub enum Fragment<'a> {
    /// A JSON string.
    Literal(JsonStr<'a>),
    /// A JSON value that becomes text: the response of a model that was asked for JSON by means of a tool.
    Json(&'a str),
    /// The text for a custom tool, which is no JSON. Written as arguments, it is their only field.
    Input(JsonStr<'a>),
}

impl<'a> Fragment<'a> {
    /// The decoded characters.
    pub fn decode(&self) -> Cow<'a, str> {
        match self {
            Fragment::Literal(text) => text.decode(),
            Fragment::Json(json) => Cow::Borrowed(json),
            Fragment::Input(text) => Cow::Owned(custom::arguments(text.literal())),
        }
    }

    /// Length in bytes, as the upstream sent it.
    pub fn len(&self) -> usize {
        match self {
            Fragment::Literal(text) => text.inner().len(),
            Fragment::Json(json) => json.len(),
            Fragment::Input(text) => text.inner().len(),
        }
    }

    /// The number of decoded characters.
    pub fn characters(&self) -> usize {
        self.decode().chars().count()
    }

    /// Whether there is nothing to read.
    pub fn is_empty(&self) -> bool {
        self.len() == 0 && !matches!(self, Fragment::Input(_))
    }

    /// Writes a whole string.
    pub fn write(&self, json: &mut Json<'_>) {
        json.open_string();
        self.write_inner(json);
        json.close_string();
    }

    /// Writes several chunks as one string.
    pub fn write_all(chunks: &[Fragment<'_>], json: &mut Json<'_>) {
        json.open_string();
        chunks.iter().for_each(|chunk| chunk.write_inner(json));
        json.close_string();
    }

    /// Appends the escaped characters, without quotes.
    pub fn write_inner(&self, json: &mut Json<'_>) {
        match self {
            Fragment::Literal(text) => json.buffer().extend_from_slice(text.inner().as_bytes()),
            Fragment::Json(value) => escape(value, json.buffer()),
            Fragment::Input(text) => escape(&custom::arguments(text.literal()), json.buffer()),
        }
    }
}

/// One reasoning block.
#[derive(Clone, Debug)]
pub struct Detail<'a> {
    pub body: DetailBody<'a>,
    /// The vendor's format for such blocks; it decides which upstreams may get the block back.
    pub format: &'static str,
    /// Index among the response's blocks; deltas of one block have the same index.
    pub index: u32,
}

/// What a reasoning block holds.
#[derive(Clone, Debug)]
pub enum DetailBody<'a> {
    /// Readable reasoning, and the signature that lets the vendor recognise it.
    Text { text: Option<JsonStr<'a>>, signature: Option<JsonStr<'a>> },
    /// A summary by the vendor, which does not show the reasoning itself.
    Summary { text: JsonStr<'a> },
    /// Reasoning that only the vendor can read; `id` connects it to a tool call.
    Encrypted { data: JsonStr<'a>, id: Option<Cow<'a, str>> },
}

impl<'a> Detail<'a> {
    /// The part that can be read.
    pub fn text(&self) -> Option<JsonStr<'a>> {
        match self.body {
            DetailBody::Text { text, .. } => text,
            DetailBody::Summary { text } => Some(text),
            DetailBody::Encrypted { .. } => None,
        }
    }

    /// Whether only the vendor can read it.
    pub fn is_encrypted(&self) -> bool {
        matches!(self.body, DetailBody::Encrypted { .. })
    }

    /// Whether it has a seal that its vendor needs back in the same place. Google's seals name their tool call instead.
    pub fn holds_its_place(&self) -> bool {
        let is_sealed = matches!(self.body, DetailBody::Text { signature: Some(_), .. } | DetailBody::Encrypted { .. });
        is_sealed && self.format != super::seal::GEMINI_FORMAT
    }

    /// What is left of it when reasoning is hidden.
    pub fn hidden(&self) -> Option<Self> {
        self.as_seen(ReasoningVisibility::Hidden).map(Cow::into_owned)
    }

    /// The part that the client may see, if any.
    pub fn as_seen(&self, reasoning_visibility: ReasoningVisibility) -> Option<Cow<'_, Self>> {
        match (reasoning_visibility, &self.body) {
            (ReasoningVisibility::Shown, _) | (ReasoningVisibility::Hidden, DetailBody::Encrypted { .. }) => Some(Cow::Borrowed(self)),
            (ReasoningVisibility::Hidden, DetailBody::Text { signature: None, .. } | DetailBody::Summary { .. }) => None,
            (ReasoningVisibility::Hidden, DetailBody::Text { signature, .. }) => {
                Some(Cow::Owned(Self { body: DetailBody::Text { text: None, signature: *signature }, ..*self }))
            }
        }
    }
}

/// A call that the model wants to be made.
#[derive(Clone, Debug)]
pub struct Call<'a> {
    pub id: Cow<'a, str>,
    pub name: JsonStr<'a>,
    /// The arguments; they are written as text.
    pub arguments: Fragment<'a>,
}

/// Generated bytes: an image or sound, base64.
#[derive(Clone, Copy, Debug)]
pub struct Media<'a> {
    /// Media type and data as written in JSON, without quotes.
    pub media_type: &'a str,
    pub data: &'a str,
}

impl Media<'_> {
    /// Audio has its own field in the response; everything else is shown as an image.
    pub fn is_audio(&self) -> bool {
        self.media_type.starts_with("audio")
    }

    /// Whether a response of `api` has a place for it.
    pub fn fits(&self, api: Api) -> bool {
        matches!(api, Api::Chat | Api::Gemini) || (matches!(api, Api::Responses | Api::Messages) && !self.is_audio())
    }
}

/// The source of a statement.
#[derive(Clone, Copy, Debug)]
pub struct Annotation<'a> {
    pub source: Source<'a>,
    pub title: Option<JsonStr<'a>>,
    /// The quoted text of the source, or the text of the response that the source supports.
    pub quote: Option<JsonStr<'a>>,
    /// Range of the response's text that the source supports, in characters. It is empty at 0 when unknown, because typed clients need the numbers.
    pub range: (u64, u64),
}

/// What is cited.
#[derive(Clone, Copy, Debug)]
pub enum Source<'a> {
    /// A page.
    Url(JsonStr<'a>),
    /// A document of the request, by its index.
    Document(u64),
}

/// The name of the field for arguments that are no JSON object.
pub(crate) const MODELS_WORDS: &str = "arguments";

/// Writes the arguments as an object, for APIs that require one. If the model did not write an object, the client gets the model's text in one field.
pub fn write_input(arguments: Fragment<'_>, json: &mut Json<'_>) {
    let text = arguments.decode();
    let text = text.trim();
    // Groq writes `null` for a call without arguments.
    if matches!(text, "" | "null") {
        json.raw("{}");
    } else if text.starts_with('{') && tidegate_json::from_str::<serde::de::IgnoredAny>(text).is_ok() {
        json.raw(text);
    } else {
        json.open_object();
        json.string_at(MODELS_WORDS, text);
        json.close_object();
    }
}
