//! Reads a request, and rewrites it as a chat completion.

use std::borrow::Cow;

use bytes::{Bytes, BytesMut};
use tidegate_json::{
    Json,
    scan::{Checked, Kind},
};

use super::{
    FIELD_NAMES, History, content,
    object::{camel, elements, fields, number, string},
    schema, tools,
};
use crate::model::{
    api::{Api, InPath},
    at::At,
    call::{ReadLimits, Source, Translation, Untranslatable},
    context::Context,
    error::RequestError,
    field::Field,
};

/// Translates a request and what its path says.
pub(crate) fn translate(source: &Source, path: &InPath, limits: &ReadLimits) -> Result<(Translation, History), RequestError> {
    write(source.given(), path, source.body.room_for_translation(), limits)
}

/// Translates a list of tools into the fields of the open chat request.
pub(crate) fn translate_tools(list: Checked<'_>, json: &mut Json<'_>) -> Result<(), RequestError> {
    tools::write(Some(list), &tools::Choice::default(), json, &mut Untranslatable::default())
}

/// Translates these top-level fields into `chat`.
pub(super) fn write<'a>(
    fields: impl Iterator<Item = (Cow<'a, str>, Kind, Checked<'a>)>,
    path: &InPath,
    mut chat: BytesMut,
    limits: &ReadLimits,
) -> Result<(Translation, History), RequestError> {
    let mut writer =
        Writer { json: Json::new(&mut chat), lost: Untranslatable::default(), given: Given::default(), shows_reasoning: false };
    writer.json.open_object();
    for (name, _, value) in fields {
        writer.read_field(&name, value)?;
    }
    let history = writer.write(path, limits)?;
    writer.json.close_object();
    let Writer { lost, shows_reasoning, .. } = writer;
    let mut translation = Translation::read(Api::Gemini, chat.freeze(), lost, Context::default(), limits).map_err(in_own_words)?;
    // This API shows reasoning only on request.
    if !shows_reasoning {
        translation.hide_reasoning();
    }
    Ok((translation, history))
}

/// The request whose tokens are to be counted: the value of `generateContentRequest`, if the body has it.
pub(crate) fn prompt(body: Bytes, limits: &ReadLimits) -> Result<Bytes, RequestError> {
    let source = Source::read(body, limits)?;
    let inner = source.fields.iter().find(|field| camel(field.key.decode(&source.body)) == "generateContentRequest");
    Ok(match inner.filter(|field| field.kind == Kind::Object) {
        Some(inner) => source.body.slice(inner.value.start..inner.value.end),
        None => Bytes::clone(&source.body),
    })
}

struct Writer<'w, 'a> {
    json: Json<'w>,
    lost: Untranslatable,
    given: Given<'a>,
    shows_reasoning: bool,
}

/// Fields that must be written in a certain order, whatever order they came in.
#[derive(Default)]
struct Given<'a> {
    model: Option<Checked<'a>>,
    contents: Option<Checked<'a>>,
    system: Option<Checked<'a>>,
    tools: Option<Checked<'a>>,
    tool_config: Option<Checked<'a>>,
    config: Option<Checked<'a>>,
}

impl<'a> Writer<'_, 'a> {
    fn read_field(&mut self, name: &str, value: Checked<'a>) -> Result<(), RequestError> {
        let own = camel(name.into());
        let place = match &*own {
            "model" => &mut self.given.model,
            "contents" => &mut self.given.contents,
            "systemInstruction" => &mut self.given.system,
            "tools" => &mut self.given.tools,
            "toolConfig" => &mut self.given.tool_config,
            "generationConfig" => &mut self.given.config,
            _ => return self.other(&own, name, value),
        };
        // To the earlier check for duplicate names, the two spellings of a name were different names.
        if place.replace(value).is_some() { Err(At::Top(&own).invalid("is given twice")) } else { Ok(()) }
    }

    fn other(&mut self, own: &str, name: &str, value: Checked<'_>) -> Result<(), RequestError> {
        match own {
            "safetySettings" if value != "[]" => self.lost.note("safetySettings"),
            "cacheControl" => self.lost.note("cacheControl"),
            "labels" if value != "{}" => self.lost.note("labels"),
            "store" if value == "true" => self.lost.note("store"),
            "safetySettings" | "labels" | "store" => {}
            "cachedContent" => self.lost.need(
                own,
                "only Google's own API supports cached content. Send the whole prompt; other providers may cache its prefix automatically",
            ),
            "modelArmorConfig" => self.lost.need(own, "only Vertex AI screens a request with Model Armor"),
            "continuationToken" => self.lost.need(own, "only Google's own API supports continuation tokens"),
            "serviceTier" => match string(value, &At::Top(own))?.decode().to_ascii_lowercase().trim_start_matches("service_tier_") {
                "unspecified" => {}
                "standard" => self.json.string_at("service_tier", "default"),
                tier => self.json.string_at("service_tier", tier),
            },
            "stream" => {
                return Err(RequestError::invalid(name, "to stream, call `:streamGenerateContent` instead of `:generateContent`"));
            }
            "debug" => return Err(RequestError::invalid(name, "`debug` works with POST /v1/chat/completions only")),
            _ => {
                if let Some((_, instead)) = FIELD_NAMES.iter().find(|(other, _)| *other == name) {
                    let message = format!("`{name}` belongs to POST /v1/chat/completions; in this API it is `{instead}`");
                    return Err(RequestError::invalid(name, message));
                }
                // A field for the gateway, or one that is newer than this code.
                self.json.copy(name, &value);
            }
        }
        Ok(())
    }

    fn write(&mut self, path: &InPath, limits: &ReadLimits) -> Result<History, RequestError> {
        let Given { model, contents, system, tools, tool_config, config } = self.given;
        let in_body = model.map(|model| string(model, &At::Top("model"))).transpose()?.map(|model| model.decode());
        let model = if path.model.is_empty() { in_body.as_deref().unwrap_or_default() } else { &path.model };
        if !model.is_empty() {
            self.json.string_at("model", model.strip_prefix("models/").unwrap_or(model));
        }
        if path.stream {
            self.json.key("stream");
            self.json.boolean(true);
        }
        if let Some(config) = config {
            self.config(config)?;
        }
        let choice = tool_config.map(|config| tools::read_config(config, &mut self.lost)).transpose()?.unwrap_or_default();
        tools::write(tools, &choice, &mut self.json, &mut self.lost)?;
        let contents = contents.ok_or_else(|| At::Top("contents").invalid("is required"))?;
        self.json.array_at("messages");
        if let Some(system) = system {
            content::write_system(system, &mut self.json, &mut self.lost)?;
        }
        let history = content::write(contents, limits.max_messages, &mut self.json, &mut self.lost)?;
        self.json.close_array();
        Ok(history)
    }

    /// `generationConfig`.
    fn config(&mut self, raw: Checked<'_>) -> Result<(), RequestError> {
        let top = At::Top("generationConfig");
        let mut media_type = None;
        let mut response_schema = None;
        for (name, value) in fields(raw, &top)? {
            let at = At::JsonField(&top, &name);
            if let Some((_, chat)) = NUMBERS.iter().find(|(own, _)| *own == name) {
                self.json.key(chat);
                self.json.raw(number(&value));
                continue;
            }
            match &*name {
                "stopSequences" => {
                    if elements(value, &at)?.count() > MOST_STOPS {
                        self.lost.need(at.to_string(), "only Gemini API endpoints accept more than four stop sequences");
                    } else if value != "[]" {
                        self.json.copy("stop", &value);
                    }
                }
                "responseLogprobs" => self.json.copy("logprobs", &value),
                "responseMimeType" => media_type = Some(string(value, &at)?.decode()),
                "responseSchema" => response_schema = Some(schema::closed(&value, &at)?),
                "responseJsonSchema" | "_responseJsonSchema" => {
                    let parsed = crate::model::schema::parse(&value).map_err(|error| at.invalid(error))?;
                    response_schema = Some(parsed.ok_or_else(|| at.invalid("must be a JSON Schema"))?);
                }
                "responseModalities" => self.modalities(value, &at)?,
                "thinkingConfig" => self.thinking(value, &at)?,
                "imageConfig" => self.image(value, &at)?,
                "speechConfig" => self.lost.note("generationConfig.speechConfig"),
                "mediaResolution" => self.lost.note("generationConfig.mediaResolution"),
                "enableEnhancedCivicAnswers" => self.lost.note("generationConfig.enableEnhancedCivicAnswers"),
                _ => self.lost.note("generationConfig"),
            }
        }
        self.format(media_type.as_deref(), response_schema.as_ref());
        Ok(())
    }

    /// Writes the format that the response must have.
    fn format(&mut self, media_type: Option<&str>, schema: Option<&serde_json::Value>) {
        match media_type {
            Some("text/x.enum") => {
                let message = "only Google's own API supports `text/x.enum`. Use `application/json`";
                return self.lost.need("generationConfig.responseMimeType", message);
            }
            None | Some("text/plain") if schema.is_none() => return,
            _ => {}
        }
        let json = &mut self.json;
        json.object_at("response_format");
        match schema {
            None => json.string_at("type", "json_object"),
            Some(schema) => {
                json.string_at("type", "json_schema");
                json.object_at("json_schema");
                json.string_at("name", "answer");
                json.key("schema");
                json.raw(&schema.to_string());
                json.key("strict");
                json.boolean(schema::is_strict(schema));
                json.close_object();
            }
        }
        json.close_object();
    }

    fn modalities(&mut self, raw: Checked<'_>, at: &At<'_>) -> Result<(), RequestError> {
        let mut wanted = Vec::new();
        for (index, modality) in elements(raw, at)?.enumerate() {
            wanted.push(string(modality, &At::Element(at, index))?.decode().to_ascii_lowercase());
        }
        if wanted.iter().any(|modality| modality == "audio") {
            self.lost.need(at.to_string(), "only Gemini API endpoints support audio output in `responseModalities`");
        } else if wanted != ["text"] && !wanted.is_empty() {
            self.json.array_at("modalities");
            wanted.iter().for_each(|modality| self.json.string(modality));
            self.json.close_array();
        }
        Ok(())
    }

    /// Writes whether and how hard the model thinks, and whether its reasoning is shown.
    fn thinking(&mut self, raw: Checked<'_>, at: &At<'_>) -> Result<(), RequestError> {
        let mut budget = None;
        let mut level = None;
        for (name, value) in fields(raw, at)? {
            let at = At::JsonField(at, &name);
            match &*name {
                "includeThoughts" => self.shows_reasoning = value == "true",
                "thinkingBudget" => {
                    budget = Some(number(&value).parse::<i64>().map_err(|_| at.invalid("must be a whole number"))?);
                }
                "thinkingLevel" => {
                    let word = string(value, &at)?.decode().to_ascii_lowercase();
                    if !["minimal", "low", "medium", "high", "xhigh", "thinking_level_unspecified"].contains(&&*word) {
                        return Err(at.invalid("must be one of MINIMAL, LOW, MEDIUM, HIGH, XHIGH"));
                    }
                    level = Some(word).filter(|word| !word.ends_with("unspecified"));
                }
                _ => self.lost.note("generationConfig.thinkingConfig"),
            }
        }
        let json = &mut self.json;
        if budget.is_none() && level.is_none() {
            if self.shows_reasoning {
                json.key("include_reasoning");
                json.boolean(true);
            }
            return Ok(());
        }
        json.object_at("reasoning");
        match (level, budget) {
            (Some(level), _) => json.string_at("effort", &level),
            (None, Some(tokens @ 1..)) => {
                json.key("max_tokens");
                json.integer(tokens);
            }
            // With a negative budget, the model decides.
            (None, budget) => {
                json.key("enabled");
                json.boolean(budget != Some(0));
            }
        }
        if !self.shows_reasoning {
            json.key("exclude");
            json.boolean(true);
        }
        json.close_object();
        Ok(())
    }

    fn image(&mut self, raw: Checked<'_>, at: &At<'_>) -> Result<(), RequestError> {
        self.json.object_at("image_config");
        for (name, value) in fields(raw, at)? {
            match &*name {
                "aspectRatio" => self.json.copy("aspect_ratio", &value),
                "imageSize" => self.json.copy("image_size", &value),
                _ => self.lost.note("generationConfig.imageConfig"),
            }
        }
        self.json.close_object();
        Ok(())
    }
}

/// Names the fields in an error as the client wrote them, and not as chat completions name them.
pub(super) fn in_own_words(mut error: RequestError) -> RequestError {
    let param = error.param.clone().unwrap_or_default();
    if let Some((chat, own)) = FIELD_NAMES.iter().find(|(chat, _)| *chat == param) {
        error.message = error.message.replace(&format!("`{chat}`"), &format!("`{own}`"));
        error.param = Some((*own).to_owned());
    }
    error
}

/// Whether a name is a field for the gateway. Fields of this API are read too, but only they are sent to Google.
pub(super) fn is_for_gateway(name: &str) -> bool {
    let own = ["model", "tools", "store", "cache_control", "service_tier"];
    !own.contains(&name) && Field::from_name(name.as_bytes()).is_some()
}

/// Fields of `generationConfig` that chat completions have under another name.
pub(super) const NUMBERS: [(&str, &str); 9] = [
    ("maxOutputTokens", "max_tokens"),
    ("temperature", "temperature"),
    ("topP", "top_p"),
    ("topK", "top_k"),
    ("candidateCount", "n"),
    ("presencePenalty", "presence_penalty"),
    ("frequencyPenalty", "frequency_penalty"),
    ("seed", "seed"),
    ("logprobs", "top_logprobs"),
];
/// Most stop sequences that chat completions accept.
const MOST_STOPS: usize = 4;
