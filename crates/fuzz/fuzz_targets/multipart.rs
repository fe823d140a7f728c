//! The reader of forms: any body is rejected or accepted without a panic, and the form that a provider gets can be read again.

#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use tidegate_wire::{Media, MediaCall, MediaOptions, ProviderCatalog, ReadLimits, Target};

fuzz_target!(|body: &[u8]| {
    let provider = ProviderCatalog::shipped().get("openai").expect("a shipped provider");
    let target = Target {
        dialect: provider.dialect,
        model: "m",
        provider,
        quirks: &provider.quirks,
        supports: &|_| true,
        context_length: None,
        max_output: None,
        user: None,
        stream: false,
    };
    for kind in [Media::Transcription, Media::ImageEdit] {
        let read =
            |content_type: &str, body: &[u8]| MediaCall::read(kind, content_type, Bytes::copy_from_slice(body), &ReadLimits::default());
        let Ok(call) = read("multipart/form-data; boundary=b", body) else { continue };
        // The fuzzer learns constants from comparisons, so the boundary depends on the input.
        let nonce = body.iter().fold(1_u128, |hash, byte| hash.wrapping_mul(0x0100_0000_01B3).wrapping_add(u128::from(*byte) + 1));
        let Ok(request) = call.encode(&target, MediaOptions { needs_tokens: false, nonce }) else { continue };
        // The gateway adds fields, which may take a form over the limit of parts.
        if let Err(error) = read(&format!("multipart/form-data; boundary={nonce:032x}"), &request.contiguous_body()) {
            assert!(error.message.contains("parts"), "{}", error.message);
        }
    }
});
