//! Ollama's requests, as chat completions and embeddings.

mod history;
mod response;

use std::time::Duration;

use tidegate_json::{JsonStr, scan::Checked};

use self::response::{Embeddings, Generation};
use super::{
    Adapted, AdaptedAction, AdaptedExtras, Envelope, MAX_BLOCKS, Writer, each_field, given, is_of_gateway, list, null, object, request,
};
use crate::model::{api::Api, call::Source, error::RequestError};

/// `/api/chat`, or else `/api/generate`.
pub(super) fn converse(source: &Source, envelope: &Envelope<'_>, is_chat: bool) -> Result<Adapted, RequestError> {
    let mut extras = AdaptedExtras::default();
    let mut stream = true;
    let mut is_empty = false;
    let (asked, model) = model(source, envelope)?;
    let body = request(source, |json| {
        let [mut messages, mut prompt, mut system, mut images] = [null(); 4];
        let mut wants_json = false;
        json.string_at("model", &model);
        for (name, _, value) in source.given() {
            match (&*name, is_chat) {
                ("model", _) => {}
                ("messages", true) => messages = value,
                ("prompt", false) => prompt = value,
                ("system", false) => system = value,
                ("images", false) => images = value,
                ("stream", _) => stream = value.parse().map_err(|_| RequestError::invalid("stream", "`stream` must be true or false"))?,
                ("tools", true) if list(value, "tools")?.next().is_none() => {}
                ("tools", true) | ("logprobs" | "top_logprobs", _) => json.copy(&name, &value),
                (name, _) if is_of_gateway(name) => json.copy(name, &value),
                ("options", _) => each_field(value, "options", |name, value| write_option(name, value, json, &mut extras))?,
                ("format", _) => {
                    wants_json = value == "\"json\"";
                    write_format(value, json)?;
                }
                ("think", _) => write_thinking(value, json),
                ("raw" | "template" | "suffix" | "context", false) if matches!(value.get(), "false" | "\"\"" | "[]") => {}
                ("raw" | "template" | "suffix" | "context", false) => {
                    let message = format!(
                        "`{name}` needs the model's own template and tokens, which a gateway does not have. Send a conversation to POST \
                         /api/chat, or a raw prompt to POST /v1/completions"
                    );
                    return Err(RequestError::invalid(name, message));
                }
                _ => extras.change(&name),
            }
        }
        json.key("stream");
        json.boolean(stream);
        json.array_at("messages");
        // OpenAI and others reject `json_object` without the word in the prompt. It is always added, so that the prompt's start stays the same.
        if wants_json {
            json.raw(r#"{"role":"system","content":"Respond with JSON."}"#);
        }
        if is_chat {
            is_empty = list(messages, "messages")?.next().is_none();
            history::write(messages, json)?;
        } else {
            is_empty = given(prompt).is_none_or(|prompt| prompt == "\"\"") && images.items().next().is_none();
            for (role, content, images) in [("system", system, null()), ("user", prompt, images)] {
                if role == "user" || given(content).is_some_and(|content| content != "\"\"") {
                    json.open_object();
                    json.string_at("role", role);
                    write_content(content, images, json)?;
                    json.close_object();
                }
            }
        }
        json.close_array();
        Ok(())
    })?;
    let responder = Generation::new(asked, envelope.created_ms, is_chat);
    // An empty request loads a model. The pipeline reports one that does not exist.
    if is_empty && (envelope.is_known)(&model) {
        let loaded = responder.last("load", Duration::ZERO);
        return Ok(Adapted { action: AdaptedAction::Respond, ..Adapted::call(Api::Chat, loaded, extras, responder) });
    }
    Ok(Adapted::call(Api::Chat, body, extras, responder))
}

/// `/api/embed`, or else `/api/embeddings`.
pub(super) fn embed(source: &Source, envelope: &Envelope<'_>, is_list: bool) -> Result<Adapted, RequestError> {
    let (asked, model) = model(source, envelope)?;
    let mut extras = AdaptedExtras::default();
    let body = request(source, |json| {
        json.string_at("model", &model);
        for (name, _, value) in source.given() {
            match (&*name, is_list) {
                ("model", _) => {}
                ("input", true) | ("prompt", false) => json.copy("input", &value),
                (name, _) if name == "dimensions" || is_of_gateway(name) => json.copy(name, &value),
                ("options", _) if value == "{}" => {}
                ("truncate", true) if value == "false" => {}
                _ => extras.change(&name),
            }
        }
        Ok(())
    })?;
    Ok(Adapted::call(Api::Embeddings, body, extras, Embeddings { model: asked, is_list }))
}

/// Agents trim their history when they find Ollama's words for a prompt that `is_too_long`.
pub(super) fn error(message: &str, is_too_long: bool) -> Vec<u8> {
    let prefix = if is_too_long { "the input length exceeds the context length: " } else { "" };
    object(|json| json.string_at("error", &[prefix, message].concat()))
}

/// The model as the client names it, and without the tag that Ollama's clients add.
fn model(source: &Source, envelope: &Envelope<'_>) -> Result<(String, String), RequestError> {
    let asked = source.body.checked().pick(["model"])[0].text().filter(|model| (1..=MAX_MODEL).contains(&model.len()));
    let asked = asked.ok_or_else(|| RequestError::invalid("model", "`model` must name a model. GET /api/tags lists them"))?;
    let model = asked.strip_suffix(":latest").filter(|_| !(envelope.is_known)(&asked)).unwrap_or(&asked).to_owned();
    Ok((asked.into_owned(), model))
}

fn write_option(name: &str, value: Checked<'_>, json: &mut Writer<'_>, extras: &mut AdaptedExtras) -> Result<(), RequestError> {
    match name {
        // A negative number means no limit, or a random seed.
        "num_predict" | "seed" if value.starts_with('-') => {}
        "num_predict" => json.copy("max_tokens", &value),
        "repeat_penalty" => json.copy("repetition_penalty", &value),
        "stop" if value == "[]" => {}
        "temperature" | "top_p" | "top_k" | "min_p" | "seed" | "stop" | "presence_penalty" | "frequency_penalty" => json.copy(name, &value),
        _ => extras.change(&format!("options.{name}")),
    }
    Ok(())
}

fn write_format(format: Checked<'_>, json: &mut Writer<'_>) -> Result<(), RequestError> {
    match format.get() {
        "\"\"" => {}
        "\"json\"" => json.copy("response_format", r#"{"type":"json_object"}"#),
        schema if schema.starts_with('{') => {
            json.object_at("response_format");
            json.string_at("type", "json_schema");
            json.object_at("json_schema");
            json.string_at("name", "response");
            json.copy("schema", schema);
            json.close_object();
            json.close_object();
        }
        _ => return Err(RequestError::invalid("format", "`format` must be \"json\" or a JSON Schema")),
    }
    Ok(())
}

fn write_thinking(think: Checked<'_>, json: &mut Writer<'_>) {
    json.object_at("reasoning");
    json.copy(if think.starts_with('"') { "effort" } else { "enabled" }, &think);
    json.close_object();
}

fn write_content(content: Checked<'_>, images: Checked<'_>, json: &mut Writer<'_>) -> Result<(), RequestError> {
    let text = JsonStr::of(given(content).map_or("\"\"", Checked::get));
    let text = text.ok_or_else(|| RequestError::invalid("messages", "the content of a message or prompt must be a string"))?;
    if list(images, "images")?.next().is_none() {
        json.literal_at("content", text);
        return Ok(());
    }
    if images.items().nth(MAX_BLOCKS).is_some() {
        return Err(RequestError::invalid("images", format!("a message may have {MAX_BLOCKS} images")));
    }
    json.array_at("content");
    for image in images.items() {
        let unknown = || RequestError::invalid("images", "an image must be a PNG, JPEG, GIF or WebP file in base64");
        let data = image.text().ok_or_else(unknown)?;
        let (_, kind) = IMAGE_TYPES.iter().find(|(start, _)| data.starts_with(start)).ok_or_else(unknown)?;
        json.open_object();
        json.string_at("type", "image_url");
        json.object_at("image_url");
        json.string_at("url", &["data:image/", kind, ";base64,", &data].concat());
        json.close_object();
        json.close_object();
    }
    if !text.is_empty() {
        json.open_object();
        json.string_at("type", "text");
        json.literal_at("text", text);
        json.close_object();
    }
    json.close_array();
    Ok(())
}

/// How the files of each type begin in base64.
const IMAGE_TYPES: [(&str, &str); 4] = [("iVBORw0KGg", "png"), ("/9j/", "jpeg"), ("R0lGOD", "gif"), ("UklGR", "webp")];
/// Every line of a stream repeats the name.
const MAX_MODEL: usize = 256;
/// Tool calls in one turn.
const MAX_CALLS: usize = 1_024;
