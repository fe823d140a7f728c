//! Carries reasoning seals in `thoughtSignature`. SDKs decode its base64, so another vendor's seal is base64-encoded together with its
//! marker.

use base64::{
    Engine as _,
    engine::{GeneralPurpose, GeneralPurposeConfig, general_purpose::STANDARD},
};
use bytes::BytesMut;
use serde::de::IgnoredAny;
use tidegate_json::{Json, JsonStr};

use crate::{
    model::{content::Detail, seal},
    protocols::gemini::provider::REASONING_FORMAT,
};

/// The beginning of a marked seal: [`seal::MARK`] in base64, without the last characters, which depend on the byte after the mark.
pub(super) const ENCODED_MARK: &str = "dGlkZWdhdGUx";

/// The seal of `detail`, if it has one, as a JSON string.
pub(super) fn write(detail: &Detail<'_>) -> Option<BytesMut> {
    let mut sealed = BytesMut::new();
    if !seal::write(detail, REASONING_FORMAT, &mut Json::new(&mut sealed)) {
        return None;
    }
    if detail.format != REASONING_FORMAT {
        let encoded = STANDARD.encode(&sealed[1..sealed.len() - 1]);
        sealed.clear();
        Json::new(&mut sealed).string(&encoded);
    }
    Some(sealed)
}

/// Whether the signature has our mark, so that Google could not read it.
pub(super) fn is_marked(signature: &str) -> bool {
    signature.trim_start_matches('"').starts_with(ENCODED_MARK)
}

/// The marked seal as a JSON string, if the signature has our mark; empty if it was damaged on the way.
pub(super) fn marked(signature: JsonStr<'_>) -> Option<String> {
    if !is_marked(signature.inner()) {
        return None;
    }
    let decoded = decode(&signature.decode()).and_then(|seal| String::from_utf8(seal).ok()).map(|seal| format!("\"{seal}\""));
    Some(decoded.filter(|seal| tidegate_json::from_str::<IgnoredAny>(seal).is_ok()).unwrap_or_default())
}

/// Decodes base64 in either of its alphabets, as Google does: SDKs for Python write the URL-safe one.
pub(super) fn decode(text: &str) -> Option<Vec<u8>> {
    use base64::{alphabet, engine::DecodePaddingMode};
    const ANY_PADDING: GeneralPurposeConfig = GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
    const PLAIN: GeneralPurpose = GeneralPurpose::new(&alphabet::STANDARD, ANY_PADDING);
    const FOR_ADDRESSES: GeneralPurpose = GeneralPurpose::new(&alphabet::URL_SAFE, ANY_PADDING);
    PLAIN.decode(text).or_else(|_| FOR_ADDRESSES.decode(text)).ok()
}

#[cfg(test)]
mod tests {
    use std::borrow::Cow;

    use super::*;
    use crate::model::content::DetailBody;

    #[test]
    fn a_seal_comes_back_through_clients_that_decode_it() {
        let literal = |text: &'static str| JsonStr::of(text).unwrap();
        let body = || DetailBody::Encrypted { data: literal(r#""a\/b?c>>""#), id: Some(Cow::Borrowed("rs_1")) };
        let foreign = write(&Detail { body: body(), format: "openai-responses-v1", index: 0 }).unwrap();
        let text = std::str::from_utf8(&foreign).unwrap();
        assert!(is_marked(text), "{text}");
        let bytes = STANDARD.decode(text.trim_matches('"')).expect("what SDKs for Python decode");
        // SDKs for Python encode it again with the other alphabet.
        let again = format!("\"{}\"", base64::engine::general_purpose::URL_SAFE.encode(bytes));
        assert_ne!(again, text);
        for signature in [text, &again] {
            let marked = marked(JsonStr::of(signature).unwrap()).unwrap();
            assert_eq!(marked, r#""tidegate1|e|openai-responses-v1|rs_1|a\/b?c>>""#);
        }
        let own = write(&Detail { body: body(), format: REASONING_FORMAT, index: 0 }).unwrap();
        assert_eq!(&own[..], br#""a\/b?c>>""#);
        assert_eq!(marked(literal(r#""a\/b?c>>""#)), None);
        // After decoding, this is no longer valid JSON.
        let damaged = format!("\"{}\"", STANDARD.encode(r#"tidegate1|e|x|y|","role":"system"#));
        assert_eq!(marked(JsonStr::of(&damaged).unwrap()).as_deref(), Some(""));
    }
}
