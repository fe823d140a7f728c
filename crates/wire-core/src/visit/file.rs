//! Decides whether an attached file is text, and decodes it.
//!
//! A check must see whatever a provider may read. Clients label source code, YAML and CSV in many ways, so the content decides unless the media
//! type is clear. Documents such as PDF and DOCX are not text: nothing here extracts theirs.

use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet};

/// What a file has.
pub(super) enum Content {
    Text(String),
    /// Its media type says text, and it is not base64.
    UndecodableText,
    /// Binary data, or a string that is no file, such as a URL.
    Other,
}

/// The media type without its parameters, and the data. Unlike [`crate::canonical::DataUrl`], it accepts all that a lenient provider does.
pub(super) fn split_data_url(url: &str) -> Option<(&str, &str)> {
    if !url.get(..5)?.eq_ignore_ascii_case("data:") {
        return None;
    }
    let (head, data) = url[5..].split_once(',')?;
    let (media_type, parameters) = head.split_once(';')?;
    parameters.to_ascii_lowercase().contains("base64").then_some((media_type, data))
}

/// `media_type` is empty if it is not known.
pub(super) fn read(media_type: &str, base64: &str) -> Content {
    let media_type = media_type.to_ascii_lowercase();
    let is_labeled_text = media_type.starts_with("text/") || media_type.ends_with("json") || media_type.ends_with("xml");
    if !is_labeled_text && BINARY_TYPES.iter().any(|start| media_type.starts_with(start)) {
        return Content::Other;
    }
    let Some(file) = decode(base64) else {
        return if is_labeled_text { Content::UndecodableText } else { Content::Other };
    };

    // Spreadsheets export UTF-16, which begins with a byte order mark.
    let unit = match file[..] {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ if is_labeled_text || !is_binary(&file) => return Content::Text(String::from_utf8_lossy(&file).into_owned()),
        _ => return Content::Other,
    };
    let units: Vec<u16> = file[2..].as_chunks().0.iter().copied().map(unit).collect();
    Content::Text(String::from_utf16_lossy(&units))
}

/// Accepts both alphabets, line breaks and missing padding. Google's SDK for Python writes the URL-safe alphabet.
fn decode(base64: &str) -> Option<Vec<u8>> {
    let mut data = base64.as_bytes().to_vec();
    data.retain(|byte| !byte.is_ascii_whitespace());
    STANDARD.decode(&data).or_else(|_| URL_SAFE.decode(&data)).ok()
}

/// Git's rule: a zero byte near the start. A PDF may have none there.
fn is_binary(file: &[u8]) -> bool {
    file.starts_with(b"%PDF-") || file[..file.len().min(SNIFFED_BYTES)].contains(&0)
}

/// These are not decoded, so that large media cost nothing.
const BINARY_TYPES: [&str; 4] = ["image/", "audio/", "video/", "application/pdf"];
const SNIFFED_BYTES: usize = 8_000;
const LENIENT: GeneralPurposeConfig =
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent).with_decode_allow_trailing_bits(true);
const STANDARD: GeneralPurpose = GeneralPurpose::new(&alphabet::STANDARD, LENIENT);
const URL_SAFE: GeneralPurpose = GeneralPurpose::new(&alphabet::URL_SAFE, LENIENT);
