//! Tests images and audio: what a provider receives from a multipart form, and streams that are split at any point.

#![allow(clippy::unwrap_used)]

use bytes::{Bytes, BytesMut};
use proptest::prelude::*;
use tidegate_wire::{
    Call, Closing, Dialect, Media, MediaCall, MediaOptions, ProviderCatalog, ReadLimits, RequestError, Stamp, StreamReader, Target,
    UpstreamRequest,
};

const FORM: &[u8] = b"--b\r\nContent-Disposition: form-data; name=\"prompt\"\r\n\r\nAsk Ada\r\n\
    --b\r\nContent-Disposition: form-data; name=\"provider[only][]\"\r\n\r\nazure\r\n\
    --b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"Ada; private.wav\"\r\nContent-Type: audio/wav\r\n\r\n\
    RIFF\0\0\0\0WAVEfmt \x10\0\0\0\x01\0\x01\0\x80\x3e\0\0\0\x7d\0\0\x02\0\x10\0data\0\0\0\0\n--b\n\r\n--b--\r\n";

fn read_form(body: Bytes) -> Result<MediaCall, RequestError> {
    MediaCall::read(Media::Transcription, "multipart/form-data; boundary=b", body, &ReadLimits::default())
}

fn encode(call: &MediaCall, provider: &str) -> UpstreamRequest {
    let provider = ProviderCatalog::shipped().get(provider).unwrap();
    let target = Target {
        dialect: provider.dialect,
        model: "my ear",
        provider,
        quirks: &provider.quirks,
        supports: &|_| true,
        context_length: None,
        max_output: None,
        user: None,
        stream: false,
    };
    call.encode(&target, MediaOptions { needs_tokens: false, nonce: 7 }).unwrap()
}

#[test]
fn a_provider_gets_the_edited_fields_and_the_file_without_a_copy_or_its_name() {
    let body = Bytes::from_static(FORM);
    let call = Call::Media(Box::new(read_form(body.clone()).unwrap()));
    assert_eq!(call.provider(), Some(r#"{"only":["azure"]}"#));
    let mut texts = call.texts().unwrap();
    texts.replace(0, "Ask her").unwrap();
    let Call::Media(call) = call.with_texts(texts).unwrap() else { panic!("another kind of call") };

    let request = encode(&call, "azure");
    assert_eq!(request.path, "//openai/deployments/my%20ear/audio/transcriptions?api-version=2025-04-01-preview");
    assert_eq!(encode(&call, "openai").path, "/audio/transcriptions");
    let [head, file, _] = &request.body[..] else { panic!("{:?}", request.body) };
    assert!(body.as_ptr_range().contains(&file.as_ptr()) && file.ends_with(b"\n--b\n"));
    let head = std::str::from_utf8(head).unwrap();
    assert!(head.contains("Ask her") && head.contains("\"upload.wav\"") && !head.contains("Ada") && !head.contains("azure"), "{head}");
}

#[test]
fn a_stream_cut_at_any_byte_gives_the_same_audio_and_usage() {
    let request = Bytes::from_static(br#"{"input":"Hi"}"#);
    let call = MediaCall::read(Media::Speech, "application/json", request, &ReadLimits::default()).unwrap();
    let stream = Bytes::from_static(
        b": hello\r\n\r\ndata: {\"type\":\"speech.audio.delta\",\r\ndata: \"audio\":\"YWJj\"}\r\n\r\ndata:{\"audio\":\"ZA==\"}\n\n\
          data: {\"type\":\"speech.audio.done\",\"usage\":{\"input_tokens\":1,\"output_tokens\":9}}",
    );
    for cut in 0..stream.len() {
        let stamp = Stamp { generation_id: "gen-1".into(), model: "a/b".into(), provider: "A".into(), created: 1 };
        let mut reader = StreamReader::of_media(&call, Dialect::OpenaiChat, "text/event-stream", 1_000, stamp);
        let mut out = BytesMut::new();
        reader.push(stream.slice(..cut), &mut out).unwrap();
        reader.push(stream.slice(cut..), &mut out).unwrap();
        reader.end_into(&mut out).unwrap();
        reader.close(&Closing::default(), &mut out);
        assert_eq!((&out[..], reader.facts().usage.unwrap().completion_tokens), (&b"abcd"[..], 9), "cut at {cut}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn a_damaged_form_is_rejected_or_written_as_a_valid_one(at in 0..FORM.len(), removed in 0..12_usize, added in "[-b\r\n\";=\\[\\]\0]{0,6}") {
        let body = [&FORM[..at], added.as_bytes(), FORM.get(at + removed..).unwrap_or_default()].concat();
        if let Ok(call) = read_form(body.into()) {
            let request = encode(&call, "openai");
            let content_type = request.headers[0].1.to_str().unwrap();
            let again = MediaCall::read(Media::Transcription, content_type, request.contiguous_body(), &ReadLimits::default()).unwrap();
            prop_assert_eq!(encode(&again, "openai").contiguous_body(), request.contiguous_body());
        }
    }
}
