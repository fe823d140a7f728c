//! Tests the legacy Completions API: how prompts become conversations, and that every response of every dialect is returned as text.
//!
//! `testdata/apis/completions/<case>.request.json` is compared with `<case>.chat.json`. Missing expectations are written, and the test fails so
//! that somebody reads them.

#![expect(clippy::disallowed_methods, reason = "golden files are read, and once written")]
#![expect(clippy::unwrap_used, reason = "a test that cannot read its files has failed")]

use std::{
    fs,
    path::{Path, PathBuf},
};

use bytes::{Bytes, BytesMut};
use serde_json::{Value, json};
use tidegate_wire::{Api, Call, ClientApi, Closing, Cost, Dialect, ErrorBody, ReadLimits, Stamp, StreamReader, read_completion};

fn files(folder: &str, end: &str) -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata").join(folder);
    let mut files: Vec<PathBuf> = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.retain(|path| path.to_string_lossy().ends_with(end) && !path.to_string_lossy().ends_with(".expected.sse"));
    files.sort();
    assert!(!files.is_empty(), "{}", folder.display());
    files
}

const DIALECTS: [(Dialect, &str); 4] = [
    (Dialect::OpenaiChat, "openai_chat"),
    (Dialect::AnthropicMessages, "anthropic_messages"),
    (Dialect::Gemini, "gemini"),
    (Dialect::OpenaiResponses, "openai_responses"),
];

fn ask(fields: &Value) -> Call {
    let mut request = json!({ "model": "m", "prompt": "Say \"hi\"", "stream": true });
    request.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    Api::Completions.read(request.to_string().into(), &ReadLimits::default()).unwrap()
}

fn stamp() -> Stamp {
    Stamp { generation_id: "gen-1".into(), model: "author/model".into(), provider: "Vendor".into(), created: 1_700_000_000 }
}

fn closing() -> Closing<'static> {
    let cost = Cost { total: "0.1", upstream: "0.1", upstream_prompt: "0.1", upstream_completion: "0", is_byok: false };
    Closing { cost: Some(cost), metadata: None, metadata_field: "", now: 1_800_000_000 }
}

#[test]
fn prompts_become_conversations() {
    let mut missing = 0;
    for case in files("apis/completions", ".request.json") {
        let actual = match Api::Completions.read(fs::read(&case).unwrap().into(), &ReadLimits::default()) {
            Ok(call) => tidegate_json::from_slice(call.body()).unwrap(),
            Err(error) => json!({ "refused": { "param": error.param, "message": error.message } }),
        };
        let path = case.to_string_lossy().replace(".request.json", ".chat.json");
        let actual = format!("{actual:#}\n");
        match fs::read_to_string(&path) {
            Ok(expected) => assert_eq!(actual, expected, "{path}"),
            Err(_) => {
                fs::write(&path, actual).unwrap();
                missing += 1;
            }
        }
    }
    assert_eq!(missing, 0, "so many expectations were missing and are written now: read them");
}

#[test]
fn what_has_no_counterpart_is_rejected_by_name() {
    for (fields, param) in [
        (json!({ "suffix": "end" }), "suffix"),
        (json!({ "best_of": 3 }), "best_of"),
        (json!({ "n": 2, "best_of": 3 }), "best_of"),
        (json!({ "prompt": ["a", "b"] }), "prompt"),
        (json!({ "prompt": [1, 2] }), "prompt"),
        (json!({ "prompt": null }), "prompt"),
        (json!({ "logprobs": 6 }), "logprobs"),
        (json!({ "echo": "yes" }), "echo"),
        (json!({ "tools": [] }), "tools"),
        (json!({ "messages": [] }), "messages"),
    ] {
        let mut request = json!({ "model": "m", "prompt": "x" });
        request.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        let error = Api::Completions.read(request.to_string().into(), &ReadLimits::default()).unwrap_err();
        assert_eq!((error.status, error.param.as_deref()), (400, Some(param)), "{fields}: {error}");
    }
}

/// The chunks that a client gets of a stream.
fn relay(call: &Call, dialect: Dialect, stream: &[u8]) -> Vec<Value> {
    let mut reader = StreamReader::for_call(call, dialect, stamp());
    let mut out = BytesMut::new();
    if reader.push(Bytes::copy_from_slice(stream), &mut out).is_err() || reader.end_into(&mut out).is_err() {
        reader.fail(&ErrorBody { code: 502, message: "the provider broke the stream off", ..ErrorBody::default() }, &mut out);
    } else {
        reader.close(&closing(), &mut out);
    }
    let text = String::from_utf8(out.to_vec()).unwrap();
    let chunks = text.strip_suffix("data: [DONE]\n\n").unwrap_or_else(|| panic!("{text}"));
    let chunks = chunks.split_terminator("\n\n").filter(|block| !block.starts_with(':'));
    chunks
        .map(|block| tidegate_json::from_str(block.strip_prefix("data: ").unwrap()).unwrap_or_else(|error| panic!("{error}: {block}")))
        .collect()
}

fn text(chunks: &[Value]) -> String {
    let choices = chunks.iter().filter_map(|chunk| chunk["choices"].as_array()).flatten();
    choices.filter(|choice| choice["index"] == 0).filter_map(|choice| choice["text"].as_str()).collect()
}

#[test]
fn every_stream_comes_as_text() {
    let mut with_text = 0;
    for (dialect, folder) in DIALECTS {
        for path in files(folder, ".sse") {
            let stream = fs::read(&path).unwrap();
            let chunks = relay(&ask(&json!({})), dialect, &stream);
            for chunk in chunks.iter().filter(|chunk| chunk.get("choices").is_some()) {
                assert_eq!((&chunk["id"], &chunk["object"]), (&json!("gen-1"), &json!("text_completion")), "{}", path.display());
                assert!(chunk["choices"][0]["text"].is_string(), "{}: {chunk}", path.display());
            }
            let last = chunks.last().unwrap();
            assert!(last["usage"]["cost"].is_number() || last["error"]["code"] == 502, "{}: {last}", path.display());
            let written = text(&chunks);
            with_text += usize::from(!written.is_empty());
            let echoed = text(&relay(&ask(&json!({ "echo": true })), dialect, &stream));
            assert!(written.is_empty() || echoed == format!("Say \"hi\"{written}"), "{}: {echoed}", path.display());
        }
    }
    assert!(with_text > 10, "{with_text}");
    let apart = relay(
        &ask(&json!({ "stream_options": { "include_usage": true } })),
        Dialect::OpenaiChat,
        &fs::read(&files("openai_chat", ".sse")[0]).unwrap(),
    );
    assert_eq!(apart.last().unwrap()["choices"], json!([]));
}

#[test]
fn whole_responses_have_the_old_shape() {
    let mut read = 0;
    for (dialect, folder) in DIALECTS {
        for path in files(folder, ".response.json") {
            let body = Bytes::from(fs::read(&path).unwrap());
            let response = |fields: Value| {
                let completion = read_completion(dialect, body.clone(), Some(&ask(&fields)), &stamp()).ok()?;
                tidegate_json::from_slice::<Value>(&completion.write(&closing()).0).ok()
            };
            let Some(plain) = response(json!({})) else { continue };
            assert_eq!((&plain["object"], &plain["model"]), (&json!("text_completion"), &json!("author/model")), "{}", path.display());
            let text = plain["choices"][0]["text"].as_str().unwrap_or_else(|| panic!("{}: {plain}", path.display()));
            let echoed = response(json!({ "echo": true })).unwrap();
            assert_eq!(echoed["choices"][0]["text"], format!("Say \"hi\"{text}"), "{}", path.display());
            assert!(plain["usage"]["cost"].is_number());
            read += 1;
        }
    }
    assert!(read > 5, "{read}");
}

#[test]
fn probabilities_stand_side_by_side() {
    let body = json!({
        "id": "1", "object": "chat.completion", "created": 1, "model": "x", "usage": { "prompt_tokens": 1, "completion_tokens": 1, "total_tokens": 2 },
        "choices": [{ "index": 0, "message": { "role": "assistant", "content": "Hi" }, "finish_reason": "stop", "logprobs": {
            "content": [{ "token": "Hi", "logprob": -0.5, "bytes": [72, 105], "top_logprobs": [{ "token": "Hi", "logprob": -0.5, "bytes": null }] }],
        } }],
    });
    let call = ask(&json!({ "logprobs": 1, "echo": true }));
    let completion = read_completion(Dialect::OpenaiChat, body.to_string().into(), Some(&call), &stamp()).unwrap();
    let response: Value = tidegate_json::from_slice(&completion.write(&closing()).0).unwrap();
    let expected = json!({ "tokens": ["Hi"], "token_logprobs": [-0.5], "top_logprobs": [{ "Hi": -0.5 }], "text_offset": [8] });
    assert_eq!(response["choices"][0]["logprobs"], expected);
}
