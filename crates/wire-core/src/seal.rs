//! Reasoning seals: the signature or encrypted text that only the vendor can read. Some APIs have a field for a seal, but none for the name
//! of its vendor.
//!
//! A model needs its sealed reasoning back in the next turn, but the next turn may go to another vendor. So a seal from any vendor other
//! than the API's own is given to the client with a marker, which identifies it when it comes back: `tidegate1|kind|format|id|data`.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use tidegate_json::{Json, JsonStr, escape};

use crate::content::{Detail, DetailBody};

pub const MARK: &str = "tidegate1|";
/// The seal is the signature of a text that can be read.
const SIGNATURE: &str = "s";
/// The seal is the whole reasoning block, in encrypted form.
const ENCRYPTED: &str = "e";
/// The formats, which say whose seal it is.
const FORMATS: [&str; 3] = ["anthropic-claude-v1", GEMINI_FORMAT, "openai-responses-v1"];
pub(crate) const GEMINI_FORMAT: &str = "google-gemini-v1";
/// The format of a reasoning block that no vendor has to recognise.
pub const UNKNOWN: &str = "unknown";

/// The format of our own signature, which holds the text of hidden reasoning. It is encoded, not encrypted.
pub const HIDDEN: &str = "hidden";

/// The text of reasoning that no vendor signs.
pub fn plain_text<'a>(detail: &Detail<'a>) -> Option<JsonStr<'a>> {
    detail.text().filter(|_| detail.format == UNKNOWN && matches!(detail.body, DetailBody::Text { signature: None, .. }))
}

/// The signature of the format [`HIDDEN`] for `text`, as a JSON string.
pub fn hide(text: &str) -> String {
    format!("\"{}\"", URL_SAFE_NO_PAD.encode(text))
}

/// The text in a signature of the format [`HIDDEN`].
pub fn reveal(signature: &str) -> String {
    String::from_utf8_lossy(&URL_SAFE_NO_PAD.decode(signature).unwrap_or_default()).into_owned()
}

/// The format with this name. An upstream may forward the reasoning of several vendors.
pub fn format_of(name: &str) -> &'static str {
    FORMATS.into_iter().find(|format| *format == name).unwrap_or(UNKNOWN)
}

/// Writes the seal of `detail` as a string, with a mark unless its format is the API's `own`. Returns whether there was a seal.
pub fn write(detail: &Detail<'_>, own: &str, json: &mut Json<'_>) -> bool {
    let (kind, id, data) = match &detail.body {
        DetailBody::Text { signature: Some(signature), .. } => (SIGNATURE, None, signature),
        DetailBody::Encrypted { data, id } => (ENCRYPTED, id.as_deref(), data),
        DetailBody::Text { signature: None, .. } | DetailBody::Summary { .. } => return false,
    };
    json.open_string();
    if detail.format != own {
        for chunk in [MARK, kind, "|", detail.format, "|"] {
            json.buffer().extend_from_slice(chunk.as_bytes());
        }
        // Ids consist of letters, digits, `_` and `-`; a `|` inside an id would look like its end.
        escape(&id.unwrap_or_default().replace('|', "_"), json.buffer());
        json.buffer().extend_from_slice(b"|");
    }
    json.buffer().extend_from_slice(data.inner().as_bytes());
    json.close_string();
    true
}

/// Whether a seal has our mark, so that the API's own vendor could not read it.
pub fn is_marked(seal: &str) -> bool {
    seal.trim_start_matches('"').starts_with(MARK)
}

/// Writes the entries of `reasoning_details` for a reasoning block with a marked `seal`; `text` is the readable part of the reasoning
/// block. Returns false if the seal has no mark.
pub fn give_back(seal: JsonStr<'_>, text: &[JsonStr<'_>], index: usize, json: &mut Json<'_>) -> bool {
    let Some(rest) = seal.inner().strip_prefix(MARK) else { return false };
    let mut parts = rest.splitn(4, '|');
    let (Some(kind), Some(format), Some(id), Some(data)) = (parts.next(), parts.next(), parts.next(), parts.next()) else { return true };
    if format == HIDDEN {
        json.open_object();
        json.string_at("type", "reasoning.text");
        json.string_at("text", &reveal(data));
        end(UNKNOWN, index, json);
        return true;
    }
    let format = format_of(format);
    if kind == SIGNATURE {
        json.open_object();
        json.string_at("type", "reasoning.text");
        json.key("text");
        json.joined(text);
        json.plain_at("signature", data);
        end(format, index, json);
        return true;
    }
    if !text.is_empty() {
        summary(text, format, index, json);
    }
    json.open_object();
    json.string_at("type", "reasoning.encrypted");
    json.plain_at("data", data);
    if !id.is_empty() {
        json.plain_at("id", id);
    }
    end(format, index, json);
    true
}

/// Writes a reasoning block without a seal.
pub fn unsealed(text: &[JsonStr<'_>], index: usize, json: &mut Json<'_>) {
    json.open_object();
    json.string_at("type", "reasoning.text");
    json.key("text");
    json.joined(text);
    end(UNKNOWN, index, json);
}

/// Writes the readable part of a reasoning block whose seal follows.
pub fn summary(text: &[JsonStr<'_>], format: &'static str, index: usize, json: &mut Json<'_>) {
    json.open_object();
    json.string_at("type", "reasoning.summary");
    json.key("summary");
    json.joined(text);
    end(format, index, json);
}

/// Writes the last fields of an entry, and ends it.
pub fn end(format: &'static str, index: usize, json: &mut Json<'_>) {
    json.string_at("format", format);
    json.key("index");
    json.integer(index);
    json.close_object();
}

#[cfg(test)]
mod tests {
    use std::borrow::Cow;

    use bytes::BytesMut;

    use super::*;

    fn literal(text: &str) -> JsonStr<'_> {
        tidegate_json::from_str(text).unwrap()
    }

    fn sealed(detail: &Detail<'_>) -> String {
        let mut out = BytesMut::new();
        assert!(write(detail, "openai-responses-v1", &mut Json::new(&mut out)));
        String::from_utf8(out.to_vec()).unwrap()
    }

    #[test]
    fn a_seal_comes_back_as_its_vendor_made_it() {
        let signed = DetailBody::Text { text: None, signature: Some(literal(r#""a\/b|c==""#)) };
        let called = DetailBody::Encrypted { data: literal(r#""xyz""#), id: Some(Cow::Borrowed("call_1")) };
        for (body, format, expected) in [
            (signed, "anthropic-claude-v1", serde_json::json!({"type": "reasoning.text", "text": "so", "signature": "a/b|c=="})),
            (called, "google-gemini-v1", serde_json::json!({"type": "reasoning.encrypted", "data": "xyz", "id": "call_1"})),
        ] {
            let seal = sealed(&Detail { body, format, index: 3 });
            assert!(is_marked(&seal), "{seal}");
            let mut out = BytesMut::from(&b"["[..]);
            assert!(give_back(literal(&seal), &[literal("\"so\"")], 1, &mut Json::new(&mut out)));
            out.extend_from_slice(b"]");
            let entries: Vec<serde_json::Value> = tidegate_json::from_slice(&out).unwrap();
            let entry = entries.last().unwrap();
            for (name, value) in expected.as_object().unwrap() {
                assert_eq!(&entry[name], value, "{entry}");
            }
            assert_eq!(entry["format"], format);
        }
    }

    #[test]
    fn an_apis_own_seal_is_left_alone() {
        let body = DetailBody::Encrypted { data: literal("\"gAAA\""), id: Some(Cow::Borrowed("rs_1")) };
        assert_eq!(sealed(&Detail { body, format: "openai-responses-v1", index: 0 }), "\"gAAA\"");
        assert!(!give_back(literal("\"gAAA\""), &[], 0, &mut Json::new(&mut BytesMut::new())));
    }
}
