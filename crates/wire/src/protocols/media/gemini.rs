//! Image generation through Gemini's `generateContent`.

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json, value::RawValue};
use smallvec::SmallVec;
use tidegate_json::Json;

use super::{
    MediaCall,
    multipart::{File, base_name},
    request::own_fields,
    response::malformed,
};
use crate::model::{
    change::Change,
    error::RequestError,
    facts::{FinishReason, Stamp},
    failure::{self, Failure, FailureKind},
    field::Field,
    target::{Target, UpstreamRequest, google_path},
};

/// Writes the request for one image.
pub(super) fn encode(call: &MediaCall, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    let has = |name: &str| call.fields.keys().any(|key| base_name(key) == name) || call.files.iter().any(|file| file.field == name);
    let problems = [
        (call.work.images > 1, "n", "this model makes one image per request"),
        (has("mask"), "mask", "this model takes no mask: describe the area in `prompt`"),
        (has("markup"), "markup", "this model takes no markup: describe the change in `prompt`"),
        (has("images"), "images", "this model takes uploaded images only: send a multipart form"),
        (call.text("response_format") == Some("url"), "response_format", "this model returns `b64_json` only"),
    ];
    if let Some((_, field, message)) = problems.into_iter().find(|(applies, ..)| *applies) {
        return Err(RequestError::invalid(field, message));
    }
    let mut config = json!({ "responseModalities": ["IMAGE"] });
    let mut changed = SmallVec::new();
    if call.work.size.is_some() {
        let size = call.work.dimensions().filter(|(width, height)| width * height > 0);
        config["imageConfig"] = image_config(size.ok_or_else(|| RequestError::invalid("size", "`size` must be `auto` or `WIDTHxHEIGHT`"))?);
        changed.push(Change { field: "size", instead: "the nearest aspect ratio and resolution of this model" });
    }
    let prompt = json!({ "text": call.text("prompt") });
    let mut text = format!(r#"{{"generationConfig":{config},"contents":[{{"role":"user","parts":[{prompt}"#);
    let mut body: SmallVec<Bytes, 4> = SmallVec::new();
    for file in &call.files {
        text.extend([r#",{"inlineData":{"mimeType":""#, image_type(file), r#"","data":""#]);
        body.extend([Bytes::from(std::mem::replace(&mut text, r#""}}"#.to_owned())), STANDARD.encode(&file.data).into()]);
    }
    body.push((text + "]}]}").into());
    let is_served = |name: &str| {
        ["prompt", "n", "size", "stream", "response_format", "model", "models", "provider", "user", "session_id"].contains(&name)
    };
    let known = own_fields(call.kind).iter().copied().chain(Field::names().filter(|name| !own_fields(call.kind).contains(name)));
    let dropped = known.filter(|name| has(name) && !is_served(name) && call.text(name) != Some("auto")).collect();
    Ok(UpstreamRequest {
        path: google_path(target.model, "generateContent"),
        body,
        headers: SmallVec::new(),
        dropped,
        changed,
        response_fits: true,
    })
}

fn image_config((width, height): (u64, u64)) -> Value {
    let distance = |(w, h): &(u32, u32)| (width as f64 / height as f64 * f64::from(*h) / f64::from(*w)).ln().abs();
    let (w, h) = RATIOS.into_iter().min_by(|one, other| distance(one).total_cmp(&distance(other))).unwrap_or((1, 1));
    let mut config = json!({ "aspectRatio": format!("{w}:{h}") });
    // 1K is the default, and the only resolution of older models.
    match width * height {
        ..2_000_000 => {}
        2_000_000..8_000_000 => config["imageSize"] = "2K".into(),
        _ => config["imageSize"] = "4K".into(),
    }
    config
}

/// SDKs often send `application/octet-stream`, which Google rejects.
fn image_type(file: &File) -> &str {
    match &file.data[..] {
        [0x89, b'P', b'N', b'G', ..] => "image/png",
        [0xFF, 0xD8, ..] => "image/jpeg",
        [b'R', b'I', b'F', b'F', ..] => "image/webp",
        _ => &file.content_type,
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Response<'a> {
    #[serde(borrow)]
    candidates: Vec<Candidate<'a>>,
    prompt_feedback: Value,
    usage_metadata: Value,
    error: Option<&'a RawValue>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Candidate<'a> {
    #[serde(borrow)]
    content: Content<'a>,
    finish_reason: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Content<'a> {
    #[serde(borrow)]
    parts: Vec<Part<'a>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Part<'a> {
    #[serde(borrow)]
    inline_data: Option<Blob<'a>>,
    /// A draft.
    thought: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Blob<'a> {
    mime_type: String,
    #[serde(borrow)]
    data: &'a RawValue,
}

/// A response as OpenAI would write it.
pub(super) fn to_openai(body: &[u8], stamp: &Stamp) -> Result<Bytes, Failure> {
    let response: Response<'_> = tidegate_json::from_slice(body).map_err(malformed)?;
    if let Some(error) = response.error {
        return Err(failure::reported_in_body(error.get().as_bytes()));
    }
    let parts = response.candidates.iter().flat_map(|candidate| &candidate.content.parts);
    let images: Vec<&Blob<'_>> = parts.filter(|part| !part.thought).filter_map(|part| part.inline_data.as_ref()).collect();
    let Some(first) = images.first() else { return Err(without_image(&response)) };
    let mut out = b"{".to_vec();
    let mut fields = Json::new(&mut out);
    fields.integer_at("created", stamp.created);
    fields.string_at("output_format", first.mime_type.trim_start_matches("image/"));
    if response.usage_metadata.is_object() {
        fields.copy("usage", &usage(&response.usage_metadata).to_string());
    }
    let list = fields.key("data");
    for (index, image) in images.iter().enumerate() {
        for text in [if index == 0 { "[" } else { "," }, r#"{"b64_json":"#, image.data.get(), "}"] {
            list.extend_from_slice(text.as_bytes());
        }
    }
    out.extend_from_slice(b"]}");
    Ok(out.into())
}

/// With a reason, it is the prompt that has no image, and the endpoint is healthy.
fn without_image(response: &Response<'_>) -> Failure {
    let blocked = response.prompt_feedback["blockReason"].as_str();
    let Some(reason) = blocked.or_else(|| response.candidates.first()?.finish_reason.as_deref()) else {
        return Failure::seen(FailureKind::Empty, "the response has no image");
    };
    let is_filtered = blocked.is_some() || FinishReason::from_native(reason.trim_start_matches("IMAGE_")) == FinishReason::ContentFilter;
    let kind = if is_filtered { FailureKind::ContentPolicy } else { FailureKind::Unprocessable };
    Failure::seen(kind, format!("the model made no image ({reason:.64}). Change the prompt"))
}

fn usage(reported: &Value) -> Value {
    let count = |name: &str| reported[name].as_u64().unwrap_or(0);
    let images = |name: &str| reported[name].as_array()?.iter().find(|entry| entry["modality"] == "IMAGE")?["tokenCount"].as_u64();
    let input = count("promptTokenCount");
    let output = count("candidatesTokenCount").saturating_add(count("thoughtsTokenCount"));
    let details = |all: u64, images: u64| json!({ "image_tokens": images, "text_tokens": all.saturating_sub(images) });
    json!({
        "input_tokens": input,
        "input_tokens_details": details(input, images("promptTokensDetails").unwrap_or(0)),
        "output_tokens": output,
        "output_tokens_details": details(output, images("candidatesTokensDetails").unwrap_or(count("candidatesTokenCount"))),
        "total_tokens": input.saturating_add(output),
    })
}

/// The aspect ratios that all of Gemini's image models have.
const RATIOS: [(u32, u32); 10] = [(1, 1), (2, 3), (3, 2), (3, 4), (4, 3), (4, 5), (5, 4), (9, 16), (16, 9), (21, 9)];
