//! Tests media in forms that the gateway does not know. A provider of the client's API gets them, no other does, and guardrails read them.

use serde_json::{Value, json};
use tidegate_wire::Api;

use crate::exchange::{body, read, write};

const OPENAI: (&str, &str) = ("openai", "gpt-5.5");
const ANTHROPIC: (&str, &str) = ("anthropic", "claude-sonnet-5");
const GOOGLE: (&str, &str) = ("google-ai-studio", "gemini-3.5-flash");

/// A request with this part, and the pointer to it.
fn with_part(api: Api, part: &Value) -> (Value, &'static str) {
    match api {
        Api::Responses => (json!({ "model": "m", "input": [{ "role": "user", "content": [part] }] }), "/input/0/content/0"),
        Api::Gemini => (json!({ "contents": [{ "role": "user", "parts": [part] }] }), "/contents/0/parts/0"),
        _ => (json!({ "model": "m", "max_tokens": 99, "messages": [{ "role": "user", "content": [part] }] }), "/messages/0/content/0"),
    }
}

#[test]
fn only_a_provider_of_the_same_api_gets_a_new_form_of_a_part() {
    let new = json!({ "handle": "a secret" });
    for (api, own, other, part) in [
        (Api::Chat, OPENAI, GOOGLE, json!({ "type": "input_audio", "input_audio": new })),
        (Api::Responses, OPENAI, GOOGLE, json!({ "type": "input_audio", "audio_url": "data:audio/pcm;base64,AAAA", "format": new })),
        (Api::Responses, OPENAI, GOOGLE, json!({ "type": "input_image", "image_url": new })),
        (Api::Responses, OPENAI, GOOGLE, json!({ "type": "input_file", "file_ref": new })),
        (Api::Messages, ANTHROPIC, OPENAI, json!({ "type": "image", "source": new })),
        (Api::Messages, ANTHROPIC, OPENAI, json!({ "type": "image", "source": { "type": "base64", "chunks": new } })),
        (Api::Messages, ANTHROPIC, OPENAI, json!({ "type": "document", "title": new })),
        (Api::Gemini, GOOGLE, OPENAI, json!({ "inlineData": { "mimeType": "image/png", "data": "AAAA", "crop": new } })),
        (Api::Gemini, GOOGLE, OPENAI, json!({ "inlineData": new })),
        (Api::Gemini, GOOGLE, OPENAI, json!({ "fileData": new })),
    ] {
        let (request, pointer) = with_part(api, &part);
        let call = read(api, &request).unwrap_or_else(|error| panic!("{part}: {error:?}"));
        assert_eq!(body(&write(&call, own.0, own.1).unwrap()).pointer(pointer), Some(&part));
        assert_eq!(write(&call, other.0, other.1).map(|request| body(&request)).unwrap_err().status, 400, "{part}");
        let texts = call.texts().unwrap().with_other_strings();
        assert!(texts.iter().any(|text| text.text.contains("a secret")), "guardrails do not see {part}");
    }
}

#[test]
fn a_new_form_still_counts_as_its_medium() {
    let (request, _) = with_part(Api::Responses, &json!({ "type": "input_audio", "audio_url": "data:audio/pcm;base64,AAAA" }));
    assert!(read(Api::Responses, &request).unwrap().inputs().audio);
    let (request, _) = with_part(Api::Messages, &json!({ "type": "image", "source": { "type": "upload" } }));
    assert!(read(Api::Messages, &request).unwrap().inputs().image);
}

#[test]
fn an_audio_file_in_a_data_url_is_translated() {
    let (request, _) = with_part(Api::Responses, &json!({ "type": "input_audio", "audio_url": "data:audio/wav;base64,UklGRg==" }));
    let sent = body(&write(&read(Api::Responses, &request).unwrap(), GOOGLE.0, GOOGLE.1).unwrap());
    assert_eq!(sent["contents"][0]["parts"][0]["inlineData"], json!({ "mimeType": "audio/wav", "data": "UklGRg==" }));
}

#[test]
fn a_part_of_text_is_still_checked() {
    for (api, part) in [
        (Api::Responses, json!({ "type": "input_text", "text": 4 })),
        (Api::Messages, json!({ "type": "text", "text": 4 })),
        (Api::Gemini, json!({ "text": 4 })),
    ] {
        assert!(read(api, &with_part(api, &part).0).is_err(), "{part}");
    }
}
