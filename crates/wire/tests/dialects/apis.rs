//! Tests the client APIs: how requests are read, and that each API's clients understand every response of every dialect.
//!
//! `testdata/apis/<api>/<case>.request.json` is read and compared with `<case>.chat.json`, the same request as a chat completion, and with
//! `<case>.forwarded.json`, what an upstream of the same API gets. Missing expectations are written, and the test fails so that somebody reads
//! them. Responses are those of `testdata/<dialect>`: whatever an upstream does to its stream, and wherever it is cut, the client's events must
//! keep the rules that SDKs build on.

#![expect(clippy::disallowed_methods, reason = "golden files are read, and once written")]
#![expect(clippy::unwrap_used, reason = "a test that cannot read its files has failed")]

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use bytes::{Bytes, BytesMut};
use proptest::prelude::*;
use serde_json::{Value, json};
use tidegate_wire::{
    Api, Call, ClientApi, Closing, Cost, Dialect, ErrorBody, Framing, InPath, ModelName, ProviderCatalog, ReadLimits, ResponseForm, Stamp,
    StreamReader, Target, encode, read_completion,
};

/// APIs with forms of their own.
const APIS: [Api; 3] = [Api::Responses, Api::Messages, Api::Gemini];

fn testdata(folder: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata").join(folder)
}

fn read(api: Api, request: &Value) -> Call {
    api.read(request.to_string().into(), &ReadLimits::default()).unwrap_or_else(|error| panic!("{error}: {request}"))
}

/// A request of an API that streams.
fn ask(api: Api) -> Call {
    // Recorded streams call `tide` and `f`.
    let tools = json!([
        { "type": "namespace", "name": "n", "tools": [{ "type": "function", "name": "f" }] },
        { "type": "custom", "name": "tide" },
        { "type": "custom", "name": "f" },
    ]);
    match api {
        Api::Responses => read(api, &json!({ "model": "m", "input": "x", "stream": true, "tools": tools })),
        Api::Gemini => ask_google(Framing::Events),
        _ => read(api, &json!({ "model": "m", "messages": [{ "role": "user", "content": "x" }], "stream": true })),
    }
}

/// A request to Google's API, whose path says the rest, by a client that wants to read reasoning.
fn ask_google(framing: Framing) -> Call {
    let request =
        json!({ "contents": [{ "parts": [{ "text": "x" }] }], "generationConfig": { "thinkingConfig": { "includeThoughts": true } } });
    let path = InPath { model: "m".to_owned(), stream: true, framing, ..InPath::default() };
    Api::Gemini.read_at(&path, request.to_string().into(), &ReadLimits::default()).unwrap()
}

fn stamp() -> Stamp {
    Stamp { generation_id: "gen-1".into(), model: "author/model".into(), provider: "Vendor".into(), created: 1_700_000_000 }
}

fn closing() -> Closing<'static> {
    let cost = Cost { total: "0.000135", upstream: "0.000135", upstream_prompt: "0.0001", upstream_completion: "0.000035", is_byok: false };
    Closing { cost: Some(cost), metadata: Some("{\"attempt\":1}"), metadata_field: "openrouter_metadata", now: 1_800_000_000 }
}

/// The dialect of an API's own upstreams, the provider that speaks it, and one of its models.
fn own(api: Api) -> (Dialect, &'static str, &'static str) {
    match api {
        Api::Responses => (Dialect::OpenaiResponses, "openai", "gpt-5.5"),
        Api::Gemini => (Dialect::Gemini, "google-ai-studio", "gemini-3-flash"),
        _ => (Dialect::AnthropicMessages, "anthropic", "claude-opus-5-5"),
    }
}

/// The body that `model` gets at the provider whose API the client speaks.
fn forwarded(api: Api, model: &str, request: &Value) -> Value {
    let (dialect, provider, _) = own(api);
    let provider = ProviderCatalog::shipped().get(provider).unwrap();
    let target = Target {
        dialect,
        model,
        provider,
        quirks: &provider.quirks_of(ModelName { slug: model, upstream: model }),
        supports: &|_| true,
        context_length: None,
        max_output: None,
        user: None,
        stream: false,
    };
    tidegate_json::from_slice(&encode(&read(api, request), &target).unwrap().contiguous_body()).unwrap()
}

#[test]
fn requests_are_read_as_expected() {
    let mut missing = 0;
    for api in APIS {
        let folder = testdata("apis").join(api.as_str());
        let mut cases: Vec<PathBuf> = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).collect();
        cases.retain(|path| path.to_string_lossy().ends_with(".request.json"));
        cases.sort();
        assert!(!cases.is_empty(), "{}", folder.display());
        for case in cases {
            let request = Bytes::from(fs::read(&case).unwrap());
            let mut expect = |kind: &str, actual: &Value| {
                let path = PathBuf::from(case.to_string_lossy().replace(".request.json", kind));
                let actual = format!("{actual:#}\n");
                match fs::read_to_string(&path) {
                    Ok(expected) => assert_eq!(actual, expected, "{}", path.display()),
                    Err(_) => {
                        fs::write(&path, actual).unwrap();
                        missing += 1;
                    }
                }
            };
            let call = match api.read(request, &ReadLimits::default()) {
                Ok(call) => call,
                Err(error) => {
                    expect(".chat.json", &json!({ "refused": { "param": error.param, "message": error.message } }));
                    continue;
                }
            };
            expect(".chat.json", &tidegate_json::from_slice(call.body()).unwrap());
            let (dialect, provider, model) = own(api);
            let provider = ProviderCatalog::shipped().get(provider).unwrap();
            let target = Target {
                dialect,
                model,
                provider,
                quirks: &provider.quirks_of(ModelName { slug: model, upstream: model }),
                supports: &|_| true,
                context_length: None,
                max_output: None,
                user: Some("hashed"),
                stream: call.stream(),
            };
            let sent = encode(&call, &target).unwrap();
            let body: Value = tidegate_json::from_slice(&sent.contiguous_body()).unwrap();
            expect(".forwarded.json", &json!({ "path": sent.path, "dropped": sent.dropped.as_slice(), "body": body }));
        }
    }
    assert_eq!(missing, 0, "so many expectations were missing and are written now: read them");
}

/// The contents are read a second time only when the first reader saw a reason; each reason must be enough by itself.
#[test]
fn google_gets_a_history_without_what_its_model_rejects() {
    let call = json!({ "name": "tide", "args": {} });
    let signed = json!({ "functionCall": call, "thoughtSignature": "c2ln" });
    let unsigned = json!({ "functionCall": call });
    let marked = json!({ "functionCall": call, "thoughtSignature": "skip_thought_signature_validator" });
    let with_id = json!({ "functionCall": { "id": "call_1", "name": "tide", "args": {} }, "thoughtSignature": "c2ln" });
    let sealed = json!({ "text": "Look.", "thoughtSignature": "dGlkZWdhdGUxfGV8eHx5fHo=" });
    for (model, said, sent) in [
        ("gemini-3-flash", json!([signed, unsigned]), json!([signed, unsigned])),
        ("gemini-3-flash", json!([unsigned, signed]), json!([marked, signed])),
        ("gemini-3-flash", json!([sealed, signed]), json!([{ "text": "Look." }, signed])),
        ("gemini-3-flash", json!([with_id]), json!([with_id])),
        ("gemini-2.5-flash", json!([with_id]), json!([with_id])),
        ("gemini-2.5-flash", json!([unsigned]), json!([unsigned])),
    ] {
        let contents = json!([
            { "role": "user", "parts": [{ "text": "When is high tide?" }] },
            { "role": "model", "parts": said },
            { "role": "user", "parts": [{ "functionResponse": { "name": "tide", "response": { "output": "14:10" } } }] },
        ]);
        let body = forwarded(Api::Gemini, model, &json!({ "model": model, "contents": contents }));
        assert_eq!(body["contents"][1]["parts"], sent, "{model}: {said}");
    }
}

/// Clients may name several models instead of one, and the provider has to hear which of them it is.
#[test]
fn providers_are_always_told_the_model() {
    for (api, said) in [(Api::Responses, "input"), (Api::Messages, "messages")] {
        let (.., model) = own(api);
        for given in [json!({ "models": ["a", "b"] }), json!({ "model": null, "models": ["a"] })] {
            let mut request = given.clone();
            request[said] = json!([{ "role": "user", "content": "x" }]);
            let sent = forwarded(api, model, &request);
            assert_eq!((&sent["model"], sent.get("models")), (&json!(model), None), "{api:?} {given}");
        }
    }
}

/// Every recorded stream of every dialect.
fn streams() -> Vec<(Dialect, PathBuf, Vec<u8>)> {
    let mut found = Vec::new();
    for (dialect, folder) in [
        (Dialect::OpenaiChat, "openai_chat"),
        (Dialect::AnthropicMessages, "anthropic_messages"),
        (Dialect::Gemini, "gemini"),
        (Dialect::OpenaiResponses, "openai_responses"),
    ] {
        let mut files: Vec<PathBuf> = fs::read_dir(testdata(folder)).unwrap().map(|entry| entry.unwrap().path()).collect();
        files.retain(|path| path.extension().is_some_and(|end| end == "sse") && !path.to_string_lossy().ends_with(".expected.sse"));
        files.sort();
        found.extend(files.into_iter().map(|path| (dialect, path.clone(), fs::read(path).unwrap())));
    }
    assert!(found.len() > 20, "{}", found.len());
    found
}

/// What the client gets of a stream that comes in `chunks`; one that fails ends with an error, as the edge ends it.
fn relay<'a>(api: Api, dialect: Dialect, chunks: impl Iterator<Item = &'a [u8]>) -> Vec<Value> {
    relay_to(&ask(api), dialect, chunks)
}

fn relay_to<'a>(call: &Call, dialect: Dialect, chunks: impl Iterator<Item = &'a [u8]>) -> Vec<Value> {
    let text = written(call, dialect, chunks);
    if call.api() == Api::Gemini { parse_chunks(&text) } else { events(&text) }
}

/// The bytes of the response to `call`.
fn written<'a>(call: &Call, dialect: Dialect, chunks: impl Iterator<Item = &'a [u8]>) -> String {
    let mut reader = StreamReader::for_call(call, dialect, stamp());
    let mut out = BytesMut::new();
    let mut failed = false;
    for chunk in chunks {
        failed = reader.push(Bytes::copy_from_slice(chunk), &mut out).is_err();
        if failed {
            break;
        }
    }
    if failed || reader.end_into(&mut out).is_err() {
        reader.fail(&ErrorBody { code: 502, message: "the provider broke the stream off", ..ErrorBody::default() }, &mut out);
    } else {
        reader.close(&closing(), &mut out);
    }
    String::from_utf8(out.to_vec()).unwrap()
}

/// Events with names.
fn events(text: &str) -> Vec<Value> {
    let blocks = text.split_terminator("\n\n").filter(|block| !block.starts_with(':'));
    let event = |block: &str| {
        let (name, data) = block.strip_prefix("event: ").and_then(|rest| rest.split_once("\ndata: ")).unwrap_or_else(|| panic!("{block}"));
        let data: Value = tidegate_json::from_str(data).unwrap_or_else(|error| panic!("{error}: {data}"));
        assert_eq!(data["type"], name);
        data
    };
    blocks.map(event).collect()
}

/// Events as Google's SDKs read them: every line begins with `data: ` or is empty. An error is repeated behind its event.
fn parse_chunks(text: &str) -> Vec<Value> {
    let mut chunks: Vec<Value> = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty()) {
        let data = line.strip_prefix("data: ");
        let chunk = tidegate_json::from_str(data.unwrap_or(line)).unwrap_or_else(|error| panic!("{error}: {line}"));
        match data {
            Some(_) => chunks.push(chunk),
            None => assert_eq!(chunks.last(), Some(&chunk), "{text}"),
        }
    }
    chunks
}

fn check(api: Api, events: &[Value]) {
    match api {
        Api::Responses => check_response(events),
        Api::Gemini => check_chunks(events),
        _ => check_message(events),
    }
}

/// Items are announced, grow and end; the last event repeats them all.
fn check_response(events: &[Value]) {
    let kind = |event: &Value| event["type"].as_str().unwrap().to_owned();
    let numbers: Vec<u64> = events.iter().map(|event| event["sequence_number"].as_u64().unwrap()).collect();
    assert_eq!(numbers, (0..events.len() as u64).collect::<Vec<_>>());
    assert_eq!((kind(&events[0]), kind(&events[1])), ("response.created".into(), "response.in_progress".into()));
    let last = events.last().unwrap();
    assert!(["response.completed", "response.incomplete", "response.failed"].contains(&&*kind(last)), "{last}");
    let mut open: BTreeMap<u64, (Value, String)> = BTreeMap::new();
    let mut ended: BTreeMap<u64, Value> = BTreeMap::new();
    for event in &events[2..events.len() - 1] {
        let place = event["output_index"].as_u64().unwrap();
        match &*kind(event) {
            "response.output_item.added" => {
                let before = open.insert(place, (event["item"]["id"].clone(), String::new()));
                assert!(before.is_none() && !ended.contains_key(&place), "{event}");
            }
            "response.output_item.done" => {
                let (id, grown) = open.remove(&place).unwrap();
                let item = &event["item"];
                assert_eq!(item["id"], id);
                let whole: String = match item["type"].as_str().unwrap() {
                    "message" => item["content"]
                        .as_array()
                        .unwrap()
                        .iter()
                        .filter_map(|part| part["text"].as_str().or(part["refusal"].as_str()))
                        .collect(),
                    "reasoning" => item["summary"].as_array().unwrap().iter().filter_map(|part| part["text"].as_str()).collect(),
                    "function_call" if grown.is_empty() => String::new(),
                    "function_call" => item["arguments"].as_str().unwrap().to_owned(),
                    "custom_tool_call" => item["input"].as_str().unwrap().to_owned(),
                    _ => String::new(),
                };
                assert_eq!(whole, grown, "{item}");
                ended.insert(place, item.clone());
            }
            name => {
                let (id, grown) = open.get_mut(&place).unwrap();
                assert_eq!(event["item_id"], *id);
                if name.ends_with(".delta") {
                    grown.push_str(event["delta"].as_str().unwrap());
                }
            }
        }
    }
    if kind(last) != "response.failed" {
        assert!(open.is_empty(), "{open:?}");
    }
    assert_eq!(last["response"]["output"], Value::from_iter(ended.into_values()), "{last}");
}

/// One block after the other, then the reason and the end.
fn check_message(events: &[Value]) {
    let kinds: Vec<&str> = events.iter().map(|event| event["type"].as_str().unwrap()).collect();
    if kinds == ["error"] {
        return;
    }
    assert_eq!(kinds[0], "message_start");
    let mut open = None;
    let mut next = 0;
    for event in &events[1..] {
        let index = event["index"].as_u64();
        match event["type"].as_str().unwrap() {
            "content_block_start" => {
                assert_eq!((open, index), (None, Some(next)), "{event}");
                open = index;
                next += 1;
            }
            "content_block_delta" => assert_eq!((open, open.is_some()), (index, true), "{event}"),
            "content_block_stop" => assert_eq!((open.take(), index.is_some()), (index, true), "{event}"),
            "message_delta" | "message_stop" => assert_eq!(open, None, "{event}"),
            "error" => {}
            other => panic!("{other}"),
        }
    }
    let last = *kinds.last().unwrap();
    assert!(last == "error" || kinds.ends_with(&["message_delta", "message_stop"]), "{kinds:?}");
}

/// Each chunk has a candidate with a part, without which SDKs forget the conversation; the last one says why the model stopped.
fn check_chunks(chunks: &[Value]) {
    let (last, others) = chunks.split_last().unwrap();
    for chunk in others {
        assert_eq!(
            (chunk.get("error"), &chunk["responseId"], &chunk["modelVersion"]),
            (None, &json!("gen-1"), &json!("author/model")),
            "{chunk}"
        );
        assert!(
            chunk["candidates"].as_array().is_some_and(|candidates| candidates.iter().all(|one| one.get("finishReason").is_none())),
            "{chunk}"
        );
    }
    for candidate in chunks.iter().filter_map(|chunk| chunk["candidates"].as_array()).flatten() {
        let parts = candidate["content"]["parts"].as_array().unwrap();
        assert!(candidate["content"]["role"] == "model" && candidate["index"].is_u64() && !parts.is_empty(), "{candidate}");
        for part in parts {
            let kinds = ["text", "functionCall", "inlineData"].iter().filter(|kind| part.get(kind).is_some()).count();
            assert_eq!(kinds, 1, "{part}");
            let call = &part["functionCall"];
            assert!(call.is_null() || (call["args"].is_object() && call["name"].is_string() && call["id"].is_string()), "{part}");
        }
    }
    if last.get("error").is_none() {
        assert!(last["candidates"].as_array().unwrap().iter().all(|candidate| candidate["finishReason"].is_string()), "{last}");
        assert!(last["usageMetadata"]["cost"].is_number() && last["openrouter_metadata"].is_object(), "{last}");
    }
}

/// What a call is made of, whatever the upstream does to its chunks.
#[test]
fn huge_arguments_arrive_whole() {
    let text = "a \"harbour\"\n".repeat(100_000);
    let arguments = json!({ "content": text }).to_string();
    let head = json!({ "choices": [{ "index": 0, "delta": { "tool_calls": [{ "index": 0, "id": "call_1", "type": "function", "function": { "name": "write", "arguments": "" } }] } }] });
    let mut stream = format!("data: {head}\n\n");
    for chunk in arguments.as_bytes().chunks(30_000) {
        let chunk = std::str::from_utf8(chunk).unwrap();
        let delta = json!({ "choices": [{ "index": 0, "delta": { "tool_calls": [{ "index": 0, "function": { "arguments": chunk } }] } }] });
        stream.push_str(&format!("data: {delta}\n\n"));
    }
    stream.push_str("data: {\"choices\":[{\"index\":0,\"delta\":{},\"finish_reason\":\"tool_calls\"}]}\n\ndata: [DONE]\n\n");
    let chunks = relay(Api::Gemini, Dialect::OpenaiChat, stream.as_bytes().chunks(8_000));
    check_chunks(&chunks);
    let calls: Vec<&Value> = chunks.iter().filter_map(|chunk| chunk.pointer("/candidates/0/content/parts/0/functionCall")).collect();
    assert_eq!(calls.len(), 1);
    assert!(calls[0]["args"]["content"] == text, "the arguments are others");
}

#[test]
fn google_also_streams_an_array() {
    for (dialect, path, stream) in streams() {
        let text = written(&ask_google(Framing::Array), dialect, stream.chunks(50));
        let array: Vec<Value> = tidegate_json::from_str(&text).unwrap_or_else(|error| panic!("{}: {error}: {text}", path.display()));
        assert_eq!(array, relay(Api::Gemini, dialect, stream.chunks(50)), "{}", path.display());
    }
}

#[test]
fn every_stream_becomes_one_that_the_apis_clients_understand() {
    for api in APIS {
        for (dialect, path, stream) in streams() {
            let whole = relay(api, dialect, std::iter::once(&*stream));
            assert_eq!(relay(api, dialect, stream.chunks(37)), whole, "{} in pieces", path.display());
            // Upstreams of the API itself are forwarded as they are.
            if dialect != own(api).0 {
                eprintln!("{} for {}", path.display(), api.as_str());
                check(api, &whole);
            }
        }
    }
}

#[test]
fn forwarded_streams_end_with_usage_and_cost() {
    for api in APIS {
        let dialect = own(api).0;
        for (_, path, stream) in streams().into_iter().filter(|(of, ..)| *of == dialect) {
            let events = relay(api, dialect, std::iter::once(&*stream));
            let usage = |event: &Value| event["response"].get("usage").or(event.get("usage")).or(event.get("usageMetadata")).cloned();
            let usage = events.iter().rev().find_map(usage);
            let failed = events
                .iter()
                .any(|event| ["error", "response.failed"].iter().any(|kind| event["type"] == *kind || event.get(kind).is_some()));
            assert!(failed || usage.is_some_and(|usage| usage["cost"].is_number()), "{}: {events:?}", path.display());
        }
    }
}

#[test]
fn whole_responses_have_the_shape_of_the_api() {
    for api in APIS {
        for (dialect, folder) in [
            (Dialect::AnthropicMessages, "anthropic_messages"),
            (Dialect::Gemini, "gemini"),
            (Dialect::OpenaiResponses, "openai_responses"),
            (Dialect::OpenaiChat, "openai_chat"),
        ] {
            for entry in fs::read_dir(testdata(folder)).unwrap() {
                let path = entry.unwrap().path();
                if !path.to_string_lossy().ends_with(".response.json") {
                    continue;
                }
                let Ok(completion) = read_completion(dialect, fs::read(&path).unwrap().into(), Some(&ask(api)), &stamp()) else { continue };
                let response: Value = tidegate_json::from_slice(&completion.write(&closing()).0).unwrap();
                if api == Api::Gemini {
                    // Google's own response is handed on as it is.
                    if dialect != Dialect::Gemini {
                        check_chunks(std::slice::from_ref(&response));
                    }
                    assert!(
                        response["responseId"] == "gen-1" && response["usageMetadata"]["cost"].is_number(),
                        "{}: {response}",
                        path.display()
                    );
                    continue;
                }
                assert_eq!((&response["id"], &response["model"]), (&json!("gen-1"), &json!("author/model")), "{}", path.display());
                let (kind, content) = if api == Api::Responses { ("object", "output") } else { ("type", "content") };
                assert_eq!(response[kind], if api == Api::Responses { "response" } else { "message" }, "{}", path.display());
                assert!(response[content].is_array() && response["usage"]["cost"].is_number(), "{}: {response}", path.display());
            }
        }
    }
}

/// A stream in which the model calls `patch` with these arguments, told in chunks of so many characters.
fn calling(dialect: Dialect, arguments: &str, length: usize) -> String {
    let characters: Vec<char> = arguments.chars().collect();
    let chunks = characters.chunks(length).map(|fragment| fragment.iter().collect::<String>());
    let event = |event: Value| match event["type"].as_str() {
        Some(name) => format!("event: {name}\ndata: {event}\n\n"),
        None => format!("data: {event}\n\n"),
    };
    let chunk = |delta: Value, finish: Value| event(json!({ "choices": [{ "index": 0, "delta": delta, "finish_reason": finish }] }));
    let events: Vec<String> = match dialect {
        Dialect::BedrockConverse => unreachable!("its streams are not server-sent events"),
        Dialect::OpenaiChat => {
            let call = json!({ "index": 0, "id": "call_1", "type": "function", "function": { "name": "patch", "arguments": "" } });
            let begin = chunk(json!({ "role": "assistant", "tool_calls": [call] }), Value::Null);
            let chunks =
                chunks.map(|fragment| chunk(json!({ "tool_calls": [{ "index": 0, "function": { "arguments": fragment } }] }), Value::Null));
            std::iter::once(begin).chain(chunks).chain([chunk(json!({}), json!("tool_calls")), "data: [DONE]\n\n".to_owned()]).collect()
        }
        Dialect::AnthropicMessages => {
            let usage = json!({ "input_tokens": 1, "output_tokens": 1 });
            let start = event(json!({ "type": "message_start", "message": { "id": "msg_1", "role": "assistant", "usage": usage } }));
            let block = json!({ "type": "tool_use", "id": "toolu_1", "name": "patch", "input": {} });
            let begin = event(json!({ "type": "content_block_start", "index": 0, "content_block": block }));
            let chunks = chunks.map(|fragment| {
                let delta = json!({ "type": "input_json_delta", "partial_json": fragment });
                event(json!({ "type": "content_block_delta", "index": 0, "delta": delta }))
            });
            let end = [
                json!({ "type": "content_block_stop", "index": 0 }),
                json!({ "type": "message_delta", "delta": { "stop_reason": "tool_use" }, "usage": { "output_tokens": 9 } }),
                json!({ "type": "message_stop" }),
            ];
            [start, begin].into_iter().chain(chunks).chain(end.into_iter().map(event)).collect()
        }
        Dialect::Gemini => {
            let args: Value = tidegate_json::from_str(arguments).unwrap();
            let parts = json!([{ "functionCall": { "name": "patch", "args": args } }]);
            vec![event(json!({ "candidates": [{ "index": 0, "content": { "role": "model", "parts": parts }, "finishReason": "STOP" }] }))]
        }
        Dialect::OpenaiResponses => unreachable!("it knows custom tools itself"),
    };
    events.concat()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    /// Arguments as long as whole files, cut anywhere: each API's client gets them as the model wrote them, and a custom tool gets its text.
    #[test]
    fn long_arguments_arrive_whole(
        line in "[ -~\t\u{e9}\u{6f22}\u{1f980}]{0,60}", lines in 0_usize..2000, length in 1_usize..3000, cut in 1_usize..5000,
    ) {
        let text = vec![line; lines].join("\n");
        let arguments = json!({ "input": text }).to_string();
        let custom = json!([{ "type": "custom", "name": "patch", "format": { "type": "text" } }]);
        let for_responses = read(Api::Responses, &json!({ "input": "x", "stream": true, "tools": custom }));
        let for_chat = read(Api::Chat, &json!({
            "messages": [{ "role": "user", "content": "x" }], "stream": true, "tools": [{ "type": "custom", "custom": { "name": "patch" } }],
        }));
        for dialect in [Dialect::OpenaiChat, Dialect::AnthropicMessages, Dialect::Gemini] {
            let stream = calling(dialect, &arguments, length);
            let events = relay_to(&for_responses, dialect, stream.as_bytes().chunks(cut));
            check_response(&events);
            let call = &events.last().unwrap()["response"]["output"][0];
            prop_assert_eq!((&call["type"], &call["name"], &call["input"]), (&json!("custom_tool_call"), &json!("patch"), &json!(text)));

            let events = relay(Api::Messages, dialect, stream.as_bytes().chunks(cut));
            if dialect != Dialect::AnthropicMessages {
                check_message(&events);
            }
            let fragments: String = events.iter().filter_map(|event| event["delta"]["partial_json"].as_str()).collect();
            prop_assert_eq!(tidegate_json::from_str::<Value>(&fragments).unwrap(), json!({ "input": text }));

            let form = ResponseForm { fits: false, ..dialect.into() };
            let mut reader = StreamReader::for_call(&for_chat, form, stamp());
            let mut out = BytesMut::new();
            for chunk in stream.as_bytes().chunks(cut) {
                reader.push(Bytes::copy_from_slice(chunk), &mut out).unwrap();
            }
            reader.end_into(&mut out).unwrap();
            let chunks = std::str::from_utf8(&out).unwrap().lines().filter_map(|line| line.strip_prefix("data: "));
            let calls: Vec<Value> = chunks
                .map(|chunk| tidegate_json::from_str::<Value>(chunk).unwrap()["choices"][0]["delta"]["tool_calls"][0].clone())
                .filter(|call| !call.is_null())
                .collect();
            prop_assert_eq!((&calls[0]["type"], &calls[0]["custom"]["name"]), (&json!("custom"), &json!("patch")));
            let input: String = calls.iter().filter_map(|call| call["custom"]["input"].as_str()).collect();
            prop_assert_eq!(input, text.clone());
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    /// Events in an order that no upstream should have, some lost, and the rest cut off.
    #[test]
    fn no_order_of_events_breaks_the_rules(
        which in any::<prop::sample::Index>(),
        swaps in prop::collection::vec((any::<prop::sample::Index>(), any::<prop::sample::Index>()), 0..6),
        kept in any::<prop::sample::Index>(),
    ) {
        let streams = streams();
        let (dialect, _, stream) = which.get(&streams);
        let text = String::from_utf8_lossy(stream).replace("\r\n", "\n");
        let mut blocks: Vec<String> = text.split_terminator("\n\n").map(|block| format!("{block}\n\n")).collect();
        for (one, other) in swaps {
            let one = one.index(blocks.len());
            let other = other.index(blocks.len());
            blocks.swap(one, other);
        }
        blocks.truncate(kept.index(blocks.len()) + 1);
        for api in APIS.into_iter().filter(|api| own(*api).0 != *dialect) {
            check(api, &relay(api, *dialect, blocks.iter().map(String::as_bytes)));
        }
    }

    /// A damaged request is rejected or served by every dialect, and whatever is sent is JSON.
    #[test]
    fn damaged_requests_never_panic(at in any::<prop::sample::Index>(), byte: u8) {
        for api in APIS {
            let mut request = fs::read(testdata("apis").join(api.as_str()).join("agent.request.json")).unwrap();
            let at = at.index(request.len());
            request[at] = byte;
            let Ok(call) = api.read(request.into(), &ReadLimits::default()) else { continue };
            for dialect in Dialect::ALL {
                let provider = ProviderCatalog::shipped().get(if dialect == Dialect::AnthropicMessages { "anthropic" } else { "openai" }).unwrap();
                let model = "some-model";
                let quirks = provider.quirks_of(ModelName { slug: model, upstream: model });
                let target = Target {
                    dialect, model, provider, quirks: &quirks, supports: &|_| true, context_length: None, max_output: None, user: None, stream: true,
                };
                if let Ok(sent) = encode(&call, &target) {
                    prop_assert!(tidegate_json::from_slice::<Value>(&sent.contiguous_body()).is_ok(), "{api:?} {dialect:?}");
                }
            }
        }
    }
}

#[test]
fn vertex_gets_a_tier_in_its_header_and_ai_studio_in_the_body() {
    let chat = json!({ "messages": [{ "role": "user", "content": "Hi" }], "service_tier": "flex" });
    let gemini = json!({ "contents": [{ "parts": [{ "text": "Hi" }] }], "serviceTier": "flex" });
    for (provider, in_header) in [("google-vertex", true), ("google-ai-studio", false)] {
        let provider = ProviderCatalog::shipped().get(provider).unwrap();
        let target = Target {
            dialect: Dialect::Gemini,
            model: "gemini-3-flash",
            provider,
            quirks: &provider.quirks,
            supports: &|_| true,
            context_length: None,
            max_output: None,
            user: None,
            stream: false,
        };
        for call in [read(Api::Chat, &chat), read(Api::Gemini, &gemini)] {
            let sent = encode(&call, &target).unwrap();
            let body: Value = tidegate_json::from_slice(&sent.contiguous_body()).unwrap();
            let has_header = sent.headers.iter().any(|(name, tier)| name == "x-vertex-ai-llm-shared-request-type" && tier == "flex");
            assert_eq!((has_header, body["serviceTier"] == "flex"), (in_header, !in_header), "{:?} at {}", call.api(), provider.slug);
        }
    }
}
