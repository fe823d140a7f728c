//! Reads and checks a client's request.

use std::collections::HashSet;

use bytes::Bytes;
use serde_json::{Map, Value};
use tidegate_json::{Json, scan::Checked};

use super::{
    duration,
    multipart::{self, File, Form, base_name},
};
use crate::model::{
    api::{Api, Task},
    call::{InputSize, Inputs, ReadLimits, RequestFacts, Source},
    error::{ErrorType, RequestError},
    field::Field,
    media::{Media, MediaWork},
    paid::{PaidOptions, ServerTool, ToolCost},
};

/// A request for an image, speech, a transcript or a moderation.
#[derive(Debug, Clone)]
pub struct MediaCall {
    pub(crate) facts: RequestFacts,
    /// `fields` as JSON.
    pub(crate) json: Bytes,
    pub(super) kind: Media,
    /// The lists and objects of a JSON body are empty here, because a tree takes 100 times their size. They are read from `json`.
    pub(super) fields: Map<String, Value>,
    /// Empty unless the request is a form.
    pub(super) files: Vec<File>,
    pub(super) work: MediaWork,
}

impl MediaCall {
    /// Reads a body with this `Content-Type`.
    pub fn read(kind: Media, content_type: &str, body: Bytes, limits: &ReadLimits) -> Result<Self, RequestError> {
        let is_form = content_type.split(';').next().is_some_and(|kind| kind.trim().eq_ignore_ascii_case("multipart/form-data"));
        let wrong_type = |wanted| Err(RequestError::of(ErrorType::InvalidRequest, format!("send the body of {} as {wanted}", kind.path())));
        match (is_form, kind) {
            (false, Media::Transcription | Media::Translation) => wrong_type("`multipart/form-data`, with the audio in the part `file`"),
            (false, _) => Self::of_json(kind, body, Vec::new(), limits),
            (true, Media::ImageGeneration | Media::Speech | Media::Moderation) => wrong_type("JSON"),
            (true, _) => {
                let names: &[&str] = if kind == Media::ImageEdit { &["image", "image[]", "mask", "markup"] } else { &["file"] };
                let Form { fields, files } = Form::read(content_type, &body, names)?;
                let count = files.iter().filter(|file| base_name(file.field) == names[0]).count();
                if count == 0 || (count > 1 && kind != Media::ImageEdit) {
                    return Err(RequestError::invalid(names[0], format!("the form has {count} files in `{}`. Send one", names[0])));
                }
                Self::of_json(kind, Value::Object(fields).to_string().into(), files, limits)
            }
        }
    }

    /// The request with other text fields.
    pub(crate) fn with_json(self, json: Bytes) -> Result<Self, RequestError> {
        Self::of_json(self.kind, json, self.files, &ReadLimits::NONE)
    }

    fn of_json(kind: Media, json: Bytes, files: Vec<File>, limits: &ReadLimits) -> Result<Self, RequestError> {
        // This applies the limits, and rejects a field that is given twice.
        Source::read(json.clone(), &ReadLimits { max_values: limits.max_values.min(MAX_VALUES), ..*limits })?;
        let root = root(&json);
        let mut fields = Map::new();
        let mut problem = None;
        let _ = root.each_field(|name, value| {
            let outer = match value.as_bytes().first() {
                Some(b'[') if files.is_empty() => "[]",
                Some(b'{') => "{}",
                _ => value.get(),
            };
            match tidegate_json::from_str(outer) {
                Ok(Value::Null) => {}
                Ok(value) => _ = fields.insert(name.into_owned(), value),
                Err(error) => problem = Some(format!("the request body is not valid JSON: {error}")),
            }
        });
        if let Some(problem) = problem {
            return Err(RequestError::of(ErrorType::InvalidRequest, problem));
        }
        let reader = Reader { kind, root, fields: &fields, files: &files };
        let (work, size) = reader.measure()?;
        let inputs = Inputs { image: work.input_images > 0, ..Inputs::default() };
        let paid = PaidOptions { media: Some(work.clone()), tools: reader.svg_author()?.into_iter().collect(), ..PaidOptions::default() };
        let stream = reader.stream(&work)?;
        let source = Source::read(reader.settings()?.into(), limits)?;
        let facts = RequestFacts::without_conversation(source, Api::Media(kind), &[], size, limits)?.of_media(stream, inputs, paid);
        Ok(Self { facts, json, kind, fields, files, work })
    }

    /// Whether the response is audio itself, and not events that hold it.
    pub fn is_binary(&self) -> bool {
        self.kind == Media::Speech && self.text("stream_format") != Some("sse")
    }

    /// The `response_format` of a transcript that is not JSON.
    pub(super) fn plain_format(&self) -> Option<&str> {
        self.text("response_format").filter(|format| self.kind.task() == Task::Transcribe && PLAIN_FORMATS.contains(format))
    }

    /// The field that asks for a transcript as plain text, as subtitles, or word by word. Guardrails cannot check these forms.
    pub fn uncheckable_field(&self) -> Option<&'static str> {
        let has =
            |field: &str, word: &str| self.fields.iter().any(|(name, value)| base_name(name) == field && value.to_string().contains(word));
        let by_word = [("timestamp_granularities", "word"), ("include", "logprobs")].into_iter().find(|(field, word)| has(field, word));
        self.plain_format().filter(|_| !self.facts.stream()).map(|_| "response_format").or(by_word.map(|(field, _)| field))
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.fields.get(name)?.as_str()
    }
}

/// The object in a body that was accepted.
pub(super) fn root(json: &[u8]) -> Checked<'_> {
    Checked::alone(str::from_utf8(json).unwrap_or_default())
}

struct Reader<'a> {
    kind: Media,
    root: Checked<'a>,
    fields: &'a Map<String, Value>,
    files: &'a [File],
}

impl Reader<'_> {
    fn measure(&self) -> Result<(MediaWork, InputSize), RequestError> {
        let mut work = MediaWork::default();
        let mut size = InputSize::default();
        let mut count = |text: &str| size.add(InputSize::tokens_of(text.len()));
        match self.kind {
            Media::ImageGeneration | Media::ImageEdit => {
                count(self.required("prompt")?);
                let images = self.value("n")?.map_or(Some(1), |n| n.as_u64()).filter(|n| (1..=MAX_IMAGES).contains(n));
                work.images =
                    images.ok_or_else(|| RequestError::invalid("n", format!("`n` must be a whole number from 1 to {MAX_IMAGES}")))?;
                let linked = self.root.pick(["images"])[0].items().count();
                work.input_images = (self.files.iter().filter(|file| file.field.starts_with("image")).count() + linked) as u64;
                if self.kind == Media::ImageEdit && work.input_images == 0 {
                    return Err(RequestError::invalid("image", "an image is required: upload it as `image`, or list it in `images`"));
                }
                work.size = self.option("size")?;
                work.quality = self.option("quality")?;
            }
            Media::Speech => {
                let input = self.required("input")?;
                work.characters = input.chars().count() as u64;
                count(input);
                self.text("instructions")?.into_iter().for_each(count);
            }
            Media::Transcription | Media::Translation => {
                count(self.text("prompt")?.unwrap_or_default());
                (work.seconds, work.most_seconds) = self.files.first().map(|file| duration::seconds(&file.data)).unwrap_or_default();
            }
            Media::Moderation => {
                let invalid =
                    || RequestError::invalid("input", "`input` must be a text, or a list of texts or of `text` and `image_url` parts");
                let [input] = self.root.pick(["input"]);
                for item in input.items().chain((!input.starts_with('[')).then_some(input)) {
                    let [kind, text] = item.pick(["type", "text"]).map(Checked::text);
                    match item.text().or(text) {
                        Some(text) => count(&text),
                        None if kind.is_some_and(|kind| kind == "image_url") => work.input_images += 1,
                        None => return Err(invalid()),
                    }
                }
            }
        }
        Ok((work, size))
    }

    fn stream(&self, work: &MediaWork) -> Result<bool, RequestError> {
        let asked = self.value("stream")?.map_or(Some(false), |stream| stream.as_bool());
        let asked = asked.ok_or_else(|| RequestError::invalid("stream", "`stream` must be `true` or `false`"))?;
        let is_plain = self.text("response_format")?.is_some_and(|format| PLAIN_FORMATS[1..].contains(&format));
        let problem = match self.kind {
            Media::Speech if matches!(self.text("stream_format")?, None | Some("audio" | "sse")) => return Ok(true),
            Media::Speech => return Err(RequestError::invalid("stream_format", "`stream_format` must be `audio` or `sse`")),
            _ if !asked => return Ok(false),
            Media::Translation | Media::Moderation => "this route does not support streaming. Leave `stream` out",
            _ if work.images > 1 => "streaming supports only one image. Leave `n` or `stream` out",
            _ if is_plain => "subtitles cannot be streamed. Leave `response_format` or `stream` out",
            _ => return Ok(true),
        };
        Err(RequestError::invalid("stream", problem))
    }

    /// OpenAI writes an SVG with a second model, which the key's policy and the reservation must know.
    fn svg_author(&self) -> Result<Option<ServerTool>, RequestError> {
        let svg = self.json("svg")?.unwrap_or_default();
        let model = Checked::alone(&svg).pick(["model"])[0].text().map(|model| model.chars().take(MAX_OPTION).collect());
        let is_used = model.is_some() || self.text("output_format")? == Some("svg");
        Ok(is_used.then(|| ServerTool { name: "svg".to_owned(), cost: ToolCost::Model, model, max_uses: None, container_gigabytes: 0 }))
    }

    /// The fields that the gateway reads, and those that nobody knows, as a chat request would have them.
    fn settings(&self) -> Result<Vec<u8>, RequestError> {
        let mut settings = Vec::new();
        let mut seen = HashSet::new();
        let mut json = Json::new(&mut settings);
        json.open_object();
        for name in self.fields.keys().map(|name| if self.files.is_empty() { name.as_str() } else { base_name(name) }) {
            let value = match name {
                _ if !seen.insert(name) => None,
                "model" | "user" | "session_id" | "preset" => {
                    Some(Value::from(self.text(name)?.ok_or_else(|| not_a_string(name))?).to_string())
                }
                _ if OF_GATEWAY.contains(&name) => self.json(name)?,
                _ if own_fields(self.kind).contains(&name) || Field::from_name(name.as_bytes()).is_some() => None,
                // Only the name of an unknown field is needed.
                _ => Some("true".to_owned()),
            };
            value.iter().for_each(|value| json.copy(name, value));
        }
        json.close_object();
        Ok(settings)
    }

    /// A field that may be a list or an object, as JSON.
    fn json(&self, name: &str) -> Result<Option<String>, RequestError> {
        if self.files.is_empty() && self.fields.contains_key(name) {
            return Ok(Some(self.root.pick([name])[0].get().to_owned()));
        }
        Ok(self.value(name)?.map(|value| value.to_string()))
    }

    fn value(&self, name: &str) -> Result<Option<Value>, RequestError> {
        if self.files.is_empty() { Ok(self.fields.get(name).cloned()) } else { multipart::nested(self.fields, name) }
    }

    fn text(&self, name: &str) -> Result<Option<&str>, RequestError> {
        self.fields.get(name).map(|value| value.as_str().ok_or_else(|| not_a_string(name))).transpose()
    }

    fn required(&self, name: &str) -> Result<&str, RequestError> {
        self.text(name)?.filter(|text| !text.is_empty()).ok_or_else(|| RequestError::invalid(name, format!("`{name}` is required")))
    }

    fn option(&self, name: &str) -> Result<Option<String>, RequestError> {
        Ok(self.text(name)?.filter(|value| *value != "auto").map(|value| value.chars().take(MAX_OPTION).collect()))
    }
}

fn not_a_string(name: &str) -> RequestError {
    RequestError::invalid(name, format!("`{name}` must be one string"))
}

/// The fields that OpenAI defines for a route.
pub(super) fn own_fields(kind: Media) -> &'static [&'static str] {
    match kind {
        Media::ImageGeneration | Media::ImageEdit => &[
            "prompt",
            "n",
            "size",
            "stream",
            "background",
            "complexity",
            "frame_count",
            "frame_duration_ms",
            "images",
            "input_fidelity",
            "markup",
            "mask",
            "moderation",
            "output_compression",
            "output_format",
            "partial_images",
            "quality",
            "response_format",
            "safety_identifier",
            "style",
            "svg",
        ],
        Media::Speech => &["input", "instructions", "response_format", "speed", "stream", "stream_format", "voice"],
        Media::Transcription | Media::Translation => &[
            "chunking_strategy",
            "include",
            "keywords",
            "known_speaker_names",
            "known_speaker_references",
            "language",
            "languages",
            "prompt",
            "response_format",
            "stream",
            "temperature",
            "timestamp_granularities",
        ],
        Media::Moderation => &["input"],
    }
}

/// Fields that no provider gets as they are.
pub(super) const OF_GATEWAY: [&str; 6] = ["model", "models", "provider", "user", "session_id", "preset"];
/// Plain text, and then subtitles.
const PLAIN_FORMATS: [&str; 3] = ["text", "srt", "vtt"];
/// JSON values and field names.
const MAX_VALUES: usize = 100_000;
/// OpenAI's limit.
const MAX_IMAGES: u64 = 10;
/// Characters of a size, a quality or a model that are kept to look up its price.
const MAX_OPTION: usize = 128;
