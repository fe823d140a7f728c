//! Images, sounds, videos and documents, by their media type.

use std::borrow::Cow;

use tidegate_json::{Json, JsonStr, scan::Checked};

use super::{
    object::{fields, string},
    signature::decode,
};
use crate::{
    model::{at::At, call::Untranslatable, error::RequestError},
    protocols::gemini::provider::{UPLOADS, is_video_page, media_type_of},
};

/// Writes a part of text.
pub(super) fn write_text(text: JsonStr<'_>, json: &mut Json<'_>) {
    json.open_object();
    json.string_at("type", "text");
    json.literal_at("text", text);
    json.close_object();
}

/// Writes a medium that is sent with its data.
pub(super) fn write_inline(raw: Checked<'_>, at: &At<'_>, json: &mut Json<'_>, lost: &mut Untranslatable) {
    if let Err(error) = translate_inline(raw, at, json, lost) {
        lost.pass_on(error);
    }
}

/// Writes nothing if it fails.
fn translate_inline(raw: Checked<'_>, at: &At<'_>, json: &mut Json<'_>, lost: &mut Untranslatable) -> Result<(), RequestError> {
    let mut media_type = None;
    let mut data = None;
    let mut name = None;
    for (field, value) in fields(raw, at)? {
        let at = At::JsonField(at, &field);
        match &*field {
            "mimeType" => media_type = Some(string(value, &at)?.decode()),
            "data" => data = Some(string(value, &at)?),
            "displayName" => name = Some(string(value, &at)?),
            _ => lost.pass_on(at.invalid("is a field that only Gemini API endpoints accept")),
        }
    }
    let media_type = media_type.ok_or_else(|| At::JsonField(at, "mimeType").invalid("is required"))?;
    let data = data.ok_or_else(|| At::JsonField(at, "data").invalid("is required"))?;
    let (kind, subtype) = media_type.split_once('/').unwrap_or((&media_type, ""));
    if kind == "text" {
        let text = decode(&data.decode()).ok_or_else(|| At::JsonField(at, "data").invalid("must be base64"))?;
        json.open_object();
        json.string_at("type", "text");
        json.string_at("text", &String::from_utf8_lossy(&text));
        json.close_object();
        return Ok(());
    }
    let data = plain(data.inner());
    json.open_object();
    if kind == "audio" {
        json.string_at("type", "input_audio");
        json.object_at("input_audio");
        json.plain_at("data", &data);
        json.string_at("format", audio_format(subtype));
        json.close_object();
    } else {
        let address = |json: &mut Json<'_>| {
            json.open_string();
            for chunk in ["data:", &media_type.replace(['"', '\\'], ""), ";base64,", &data] {
                json.buffer().extend_from_slice(chunk.as_bytes());
            }
            json.close_string();
        };
        write_addressed(kind, name, address, json);
    }
    json.close_object();
    Ok(())
}

/// Writes a medium that is sent as an address.
pub(super) fn write_file(raw: Checked<'_>, at: &At<'_>, json: &mut Json<'_>, lost: &mut Untranslatable) {
    if let Err(error) = translate_file(raw, at, json, lost) {
        lost.pass_on(error);
    }
}

/// Writes nothing if it fails.
fn translate_file(raw: Checked<'_>, at: &At<'_>, json: &mut Json<'_>, lost: &mut Untranslatable) -> Result<(), RequestError> {
    let mut media_type = None;
    let mut address = None;
    let mut name = None;
    for (field, value) in fields(raw, at)? {
        let at = At::JsonField(at, &field);
        match &*field {
            "mimeType" => media_type = Some(string(value, &at)?.decode()),
            "fileUri" => address = Some(string(value, &at)?),
            "displayName" => name = Some(string(value, &at)?),
            _ => lost.pass_on(at.invalid("is a field that only Gemini API endpoints accept")),
        }
    }
    let address = address.ok_or_else(|| At::JsonField(at, "fileUri").invalid("is required"))?;
    match kind_of_file(&address.decode(), media_type.as_deref()) {
        Ok(kind) => {
            json.open_object();
            write_addressed(kind, name, |json| json.literal(address), json);
            json.close_object();
        }
        Err(reason) => lost.need(at.to_string(), reason),
    }
    Ok(())
}

/// The kind of the file at `uri`, such as `image`; or the reason why only Google can read it.
pub(super) fn kind_of_file<'t>(uri: &str, media_type: Option<&'t str>) -> Result<&'t str, &'static str> {
    if !(uri.starts_with("https://") || uri.starts_with("http://")) || uri.starts_with(UPLOADS) {
        return Err("only Google can read a file that is stored there; send it inline or by a public URL");
    }
    let guessed = || if is_video_page(uri) { "video/mp4" } else { media_type_of(uri).unwrap_or("application/pdf") };
    match media_type.unwrap_or_else(guessed).split('/').next().unwrap_or_default() {
        "audio" => Err("only Google fetches audio by URL; send it as `inlineData`"),
        kind => Ok(kind),
    }
}

/// Writes the fields of a part with an address. The address may also be a data URL.
fn write_addressed(kind: &str, name: Option<JsonStr<'_>>, address: impl FnOnce(&mut Json<'_>), json: &mut Json<'_>) {
    let (part, field) = match kind {
        "image" => ("image_url", "url"),
        "video" => ("video_url", "url"),
        _ => ("file", "file_data"),
    };
    json.string_at("type", part);
    json.object_at(part);
    if part == "file" {
        match name {
            Some(name) => json.literal_at("filename", name),
            None => json.string_at("filename", "document.pdf"),
        }
    }
    json.key(field);
    address(json);
    json.close_object();
}

/// Base64 in its usual alphabet. Google also accepts the URL-safe alphabet, which SDKs for Python write, but other vendors do not.
fn plain(data: &str) -> Cow<'_, str> {
    if memchr::memchr2(b'-', b'_', data.as_bytes()).is_none() {
        return data.into();
    }
    // Only ASCII is replaced, so the result is UTF-8.
    String::from_utf8(data.bytes().map(standard_digit).collect()).unwrap_or_default().into()
}

/// A base64 digit of either alphabet in the standard alphabet.
pub(super) fn standard_digit(digit: u8) -> u8 {
    match digit {
        b'-' => b'+',
        b'_' => b'/',
        digit => digit,
    }
}

/// The name of an audio format in chat completions.
pub(super) fn audio_format(subtype: &str) -> &str {
    match subtype {
        "mpeg" | "mpeg3" | "x-mp3" => "mp3",
        "x-wav" | "wave" | "vnd.wave" => "wav",
        other => other,
    }
}
