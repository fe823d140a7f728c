//! The stream decoders: however an upstream's bytes are split, the client of any API gets the same frames and the router the same
//! facts, and every frame is one that an SDK can read. Tool calls are judged the same way, too.

#![no_main]

use std::sync::LazyLock;

use bytes::{Bytes, BytesMut};
use libfuzzer_sys::fuzz_target;
use serde::de::IgnoredAny;
use tidegate_wire::{Api, Call, ClientApi, Closing, Cost, Dialect, Facts, FailureKind, ReadLimits, Stamp, StreamReader, ToolVerdict};

fuzz_target!(|input: (u8, u16, &[u8])| {
    let (dialect, split, body) = input;
    let dialect = Dialect::ALL[usize::from(dialect) % Dialect::ALL.len()];
    for call in CALLS.iter() {
        let whole = relay(call, dialect, [body].into_iter());
        let chunks = relay(call, dialect, body.chunks(usize::from(split).max(1)));
        assert_eq!(whole, chunks);
        check(&whole.frames);
    }
});

/// A client of each API. The Responses API knows `f` as a tool that takes a text.
static CALLS: LazyLock<[Call; 3]> = LazyLock::new(|| {
    [
        (Api::Chat, r#"{"messages":[{"role":"user","content":"x"}],"stream":true}"#),
        (Api::Responses, r#"{"input":"x","stream":true,"tools":[{"type":"custom","name":"f"}]}"#),
        (Api::Messages, r#"{"max_tokens":9,"messages":[{"role":"user","content":"x"}],"stream":true}"#),
    ]
    .map(|(api, body)| api.read(body.into(), &ReadLimits::default()).expect("a request"))
});

fn check(frames: &[u8]) {
    for frame in frames.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
        if frame.starts_with(b":") || frame.starts_with(b"event: ") {
            continue;
        }
        let data = frame.strip_prefix(b"data: ").expect("a frame is data or a comment");
        if data != b"[DONE]" {
            serde_json::from_slice::<IgnoredAny>(data).expect("data is JSON");
        }
    }
}

#[derive(Debug, PartialEq)]
struct Relayed {
    frames: Vec<u8>,
    facts: Facts,
    failure: Option<FailureKind>,
    verdict: Option<ToolVerdict>,
}

const TOOLS: &str = r#"[{"type":"function","function":{"name":"f","parameters":{"type":"object","required":["a"]}}}]"#;

fn relay<'a>(call: &Call, dialect: Dialect, chunks: impl Iterator<Item = &'a [u8]>) -> Relayed {
    let stamp = Stamp { generation_id: "gen-1".into(), model: "author/model".into(), provider: "Fuzz".into(), created: 1 };
    let mut reader = StreamReader::for_call(call, dialect, stamp);
    reader.gather_calls();
    let mut out = BytesMut::new();
    let mut failure = None;
    for chunk in chunks {
        if let Err(error) = reader.push(Bytes::copy_from_slice(chunk), &mut out) {
            failure = Some(error.kind);
            break;
        }
    }
    if failure.is_none() {
        failure = reader.end_into(&mut out).err().map(|error| error.kind);
    }
    let facts = reader.facts().clone();
    let verdict = reader.take_calls().and_then(|calls| ToolVerdict::of(TOOLS, &calls));
    if failure.is_none() {
        let cost = Cost { total: "0.1", upstream: "0.1", upstream_prompt: "0.05", upstream_completion: "0.05", is_byok: false };
        reader.close(&Closing { cost: Some(cost), metadata: None, metadata_field: "openrouter_metadata", now: 1_800_000_000 }, &mut out);
    }
    Relayed { frames: out.to_vec(), facts, failure, verdict }
}
