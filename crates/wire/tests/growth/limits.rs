//! The limits of `docs/reference/request-limits.md`: input at a limit is accepted, and input beyond it gets an error that names the limit.

use bytes::{Bytes, BytesMut};
use serde_json::{Value, json};
use tidegate_wire::{Api, ClientApi, Dialect, FailureKind, ReadLimits, RequestError, StreamReader};

use crate::{
    case::{self, Upstream},
    requests::{APIS, Request, Turn, chain, choice, fields},
    responses::events,
};

#[test]
fn long_chains_of_references_and_wide_choices_are_served_in_little_memory() {
    let requests =
        [Request { schema: Some(chain(10_000)), ..Request::default() }, Request { tools: vec![choice(1000)], ..Request::default() }];
    for (request, api) in requests.iter().flat_map(|request| APIS.map(|api| (request, api))) {
        let body = request.write(api).to_string();
        let upstream = Upstream::of(Dialect::AnthropicMessages);
        let peak = allocation_counter::measure(|| drop(upstream.encode(&case::read(api, body.clone()).unwrap()).unwrap())).bytes_max;
        assert!(peak < 50 * body.len() as u64, "{api:?}: {peak} bytes for a request of {}", body.len());
    }
}

#[test]
fn the_number_of_json_values_is_limited_in_every_api() {
    for api in Api::ALL.into_iter().filter(|api| *api != Api::Mcp) {
        let list = |element: &str, n| format!("{{\"x\":[{}0]}}", format!("{element},").repeat(n));
        assert_rejected(case::read(api, list("0", 2_000_000)), None, "the limit is 2000000");
        assert_rejected(case::read(api, list("{}", 250_000)), None, "the limit is 250000");
    }
    // The request itself is 4 objects and arrays. Its translation to a chat completion has more, which do not count.
    let parts = |n: usize| format!("{{\"contents\":[{{\"parts\":[{}{{}}]}}]}}", "{},".repeat(n - 1));
    case::read(Api::Gemini, parts(249_996)).unwrap();
    assert_rejected(case::read(Api::Gemini, parts(249_997)), None, "the limit is 250000");
}

#[test]
fn content_parts_are_not_collected_beyond_the_limits() {
    let limits = ReadLimits { max_containers: 100, ..ReadLimits::default() };
    for (api, start, part) in [
        (Api::Responses, r#"{"input":[{"role":"assistant","content":["#, "{}"),
        (Api::Messages, r#"{"messages":[{"role":"user","content":["#, r#"{"type":""}"#),
        (Api::Gemini, r#"{"contents":[{"parts":["#, "{}"),
    ] {
        let body = Bytes::from(format!("{start}{}]}}]}}", vec![part; 50_000].join(",")));
        let peak = allocation_counter::measure(|| assert_rejected(api.read(body.clone(), &limits), None, "the limit is 100")).bytes_max;
        assert!(peak < body.len() as u64, "{api:?}: {peak} bytes");
    }
}

#[test]
fn top_level_fields_are_rejected_before_they_are_collected() {
    for api in Api::ALL.into_iter().filter(|api| *api != Api::Mcp) {
        let body = Bytes::from(format!("{{{}\"\":0}}", "\"\":0,".repeat(200_000)));
        let peak = allocation_counter::measure(|| assert_rejected(case::read(api, body.clone()), None, "256 top-level fields")).bytes_max;
        assert!(peak < body.len() as u64, "{api:?}: {peak} bytes");
    }
    chat(json!({ "x".repeat(256): 0 })).unwrap();
    assert_rejected(chat(json!({ "x".repeat(257): 0 })), Some(&"x".repeat(64)), "256 bytes");
}

#[test]
fn objects_of_options_are_limited() {
    for field in ["provider", "reasoning", "stream_options"] {
        let options = |bytes: usize| json!({ field: { "x": "x".repeat(bytes - 8) } });
        chat(options(65_536)).unwrap();
        assert_rejected(chat(options(65_537)), Some(field), "65536 bytes");
    }
    let mut format = fields(1000, "x_", |_| json!(0));
    format.insert("type".to_owned(), "text".into());
    assert_eq!(chat(json!({ "response_format": format })).unwrap().unknown().len(), 256);
}

#[test]
fn a_schema_that_is_rewritten_is_limited_in_size() {
    // 6 values and field names, and the elements of the enum.
    let schema = |values: usize| json!({ "anyOf": [{ "enum": vec![0; values - 6] }] });
    let tool = |values| Request { tools: vec![json!({}), schema(values)], ..Request::default() };
    for dialect in [Dialect::OpenaiChat, Dialect::OpenaiResponses, Dialect::AnthropicMessages] {
        send(Api::Chat, &tool(100_000), dialect).unwrap();
        assert_rejected(send(Api::Chat, &tool(100_001), dialect), Some("tools[1]"), "the limit is 100000");
    }
    assert_rejected(send(Api::Responses, &tool(100_001), Dialect::OpenaiResponses), Some("tools[1]"), "the limit is 100000");
    send(Api::Chat, &tool(100_001), Dialect::Gemini).expect("a schema that is forwarded as it is has no limit of its own");
    let response = Request { schema: Some(schema(100_001)), ..Request::default() };
    assert_rejected(send(Api::Chat, &response, Dialect::AnthropicMessages), Some("response_format"), "the limit is 100000");
    assert_rejected(send(Api::Gemini, &response, Dialect::OpenaiChat), Some("generationConfig.responseSchema"), "the limit is 100000");
}

#[test]
fn definitions_that_contain_each_other_are_not_inlined_without_bound() {
    let nested = |levels: usize| {
        let definition = (0..levels).fold(json!({ "description": "x".repeat(10_000) }), |inner, _| json!({ "items": inner }));
        let references: Vec<Value> = (0..levels).map(|level| json!({ "$ref": format!("#/$defs/d{}", "/items".repeat(level)) })).collect();
        Request { tools: vec![json!({ "anyOf": references, "$defs": { "d": definition } })], ..Request::default() }
    };
    send(Api::Chat, &nested(4), Dialect::OpenaiChat).unwrap();
    assert_rejected(send(Api::Chat, &nested(5), Dialect::OpenaiChat), Some("tools[0]"), "4 times its size");
}

#[test]
fn names_that_a_translation_repeats_are_limited() {
    let called = |bytes: usize| {
        let call = || vec![("c".to_owned(), "f".repeat(bytes))];
        Request { turns: vec![Turn::Calls(call()), Turn::Results(call())], ..Request::default() }
    };
    send(Api::Chat, &called(512), Dialect::Gemini).unwrap();
    assert_rejected(send(Api::Chat, &called(513), Dialect::Gemini), Some("messages[2].tool_call_id"), "512 bytes");

    let namespace = |bytes: usize| {
        let tools = json!([{ "type": "namespace", "name": "n".repeat(bytes), "tools": [{ "type": "function", "name": "f" }] }]);
        Upstream::of(Dialect::Gemini).encode(&case::read(Api::Responses, json!({ "input": "x", "tools": tools }).to_string())?)
    };
    namespace(512).unwrap();
    assert_rejected(namespace(513), Some("tools[0].name"), "512 bytes");
}

#[test]
fn choices_and_their_echoes_are_limited() {
    chat(json!({ "n": 1024 })).unwrap();
    assert_rejected(chat(json!({ "n": 1025 })), Some("n"), "1024 choices");
    let echo = |bytes: usize| case::read(Api::Completions, json!({ "prompt": "x".repeat(bytes), "echo": true, "n": 1024 }).to_string());
    echo(32 << 10).unwrap();
    assert_rejected(echo((32 << 10) + 1), Some("echo"), "33554432 bytes");
}

#[test]
fn a_stream_with_a_huge_choice_index_is_malformed() {
    let call = case::read(Api::Gemini, Request::default().write(Api::Gemini).to_string()).unwrap();
    let relay = |index: u32| {
        let chunk = json!({ "choices": [{ "index": index, "delta": { "content": "x" }, "finish_reason": "stop" }] });
        case::stream(&call, Dialect::OpenaiChat, &events([chunk]).into())
    };
    relay(1023).unwrap();
    for index in [1024, u32::MAX] {
        assert_eq!(relay(index).unwrap_err().kind, FailureKind::Malformed);
    }
}

#[test]
fn the_output_that_a_stream_buffers_is_limited() {
    // How many events of about 512 KiB are accepted. The output is never sent.
    let accepted = |api, event: Value| {
        let call = case::read(api, Request::default().write(api).to_string()).unwrap();
        let mut reader = StreamReader::for_call(&call, Dialect::AnthropicMessages, case::stamp());
        let event = Bytes::from(events([event]));
        let mut out = BytesMut::new();
        (0..129).take_while(|_| reader.push(event.clone(), &mut out).is_ok()).count()
    };
    let text = "x".repeat(512 << 10);
    assert_eq!(accepted(Api::Responses, json!({ "type": "content_block_delta", "delta": { "text": text } })), 128);
    assert_eq!(accepted(Api::Messages, json!({ "type": "ping", "padding": text })), 127, "events before the first token");
}

#[test]
fn a_document_that_is_ranked_twice_is_malformed() {
    let call = case::read(Api::Rerank, json!({ "query": "q", "documents": ["a", "b"] }).to_string()).unwrap();
    let ranks = json!({ "results": vec![json!({ "index": 0, "relevance_score": 1 }); 2] });
    assert_eq!(case::whole(&call, Dialect::OpenaiChat, ranks.to_string().into()).unwrap_err().kind, FailureKind::Malformed);
}

/// Reads a chat completion with these further fields.
fn chat(mut fields: Value) -> Result<tidegate_wire::Call, RequestError> {
    fields["messages"] = json!([{ "role": "user", "content": "x" }]);
    case::read(Api::Chat, fields.to_string())
}

fn send(api: Api, request: &Request, dialect: Dialect) -> Result<(), RequestError> {
    Upstream::of(dialect).encode(&case::read(api, request.write(api).to_string())?).map(drop)
}

#[track_caller]
fn assert_rejected<T>(result: Result<T, RequestError>, param: Option<&str>, limit: &str) {
    let Err(error) = result else { panic!("accepted beyond `{limit}`") };
    assert_eq!((error.status, error.param.as_deref()), (400, param), "{error}");
    assert!(error.message.contains(limit), "{error}");
}
