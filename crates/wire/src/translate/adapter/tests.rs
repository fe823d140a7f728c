use serde_json::{Value, json};

use super::*;
use crate::{Call, ClientApi};

fn read(adapter: Adapter, request: &Value) -> Result<Adapted, RequestError> {
    let envelope = Envelope { model: "a/m", headers: &Fields::of([]), is_known: &|name| name == "a/m", created_ms: 0 };
    adapter.read(&envelope, request.to_string().into(), &ReadLimits::default())
}

fn call_of(adapter: Adapter, request: &Value) -> Result<(Call, AdaptedExtras), RequestError> {
    let Adapted { api, body, path, extras, .. } = read(adapter, request)?;
    Ok((api.read_at(&path, body, &ReadLimits::default())?, extras))
}

/// The request as its API gets it, which that API must accept.
fn rewritten(adapter: Adapter, request: &Value) -> (Value, AdaptedExtras) {
    let (call, extras) = call_of(adapter, request).unwrap();
    let body = match call.converse() {
        Some(converse) => converse_as_messages(&converse.source, &converse.path).unwrap().0,
        None => call.as_sent().clone(),
    };
    (tidegate_json::from_slice(&body).unwrap(), extras)
}

fn user(blocks: Value) -> Value {
    json!({ "messages": [{ "role": "user", "content": blocks }] })
}

#[test]
fn every_adapter_keeps_what_restricts_routing() {
    let messages = json!([{ "role": "user", "content": "a" }]);
    let content = json!({ "parts": [{ "text": "a" }] });
    for (adapter, mut request) in [
        (Adapter::Converse, user(json!([{ "text": "a" }]))),
        (Adapter::InvokeModel, json!({ "anthropic_version": "a", "max_tokens": 1, "messages": messages })),
        (Adapter::InvokeModel, json!({ "inputText": "a" })),
        (Adapter::OllamaChat, json!({ "model": "a/m", "messages": messages })),
        (Adapter::OllamaGenerate, json!({ "model": "a/m", "prompt": "a" })),
        (Adapter::OllamaEmbed, json!({ "model": "a/m", "input": "a" })),
        (Adapter::EmbedContent, json!({ "content": content })),
        (Adapter::BatchEmbedContents, json!({ "requests": [{ "content": content }] })),
        (Adapter::Predict, json!({ "instances": [{ "content": "a" }] })),
        (Adapter::Compact, json!({ "model": "a/m", "input": "a" })),
    ] {
        request["provider"] = json!({ "zdr": true });
        let (body, extras) = rewritten(adapter, &request);
        assert_eq!((&body["provider"], extras.changed), (&request["provider"], vec![]), "{adapter:?}");
    }
    assert!(read(Adapter::BatchEmbedContents, &json!({ "requests": [{ "content": content, "provider": { "zdr": true } }] })).is_err());
}

#[test]
fn lists_that_grow_when_they_are_rewritten_are_limited() {
    for (count, is_served) in [(MAX_BLOCKS, true), (MAX_BLOCKS + 1, false)] {
        assert_eq!(call_of(Adapter::Converse, &user(json!(vec![json!({ "text": "a" }); count]))).is_ok(), is_served);
        let images = json!({ "model": "a/m", "prompt": "a", "images": vec!["/9j/"; count] });
        assert_eq!(read(Adapter::OllamaGenerate, &images).is_ok(), is_served);
    }
}

#[test]
fn converse_becomes_messages() {
    let point = json!({ "cachePoint": { "type": "default", "ttl": "1h" } });
    let schema = json!({ "structure": { "jsonSchema": { "schema": r#"{"type":"object"}"# } } });
    let request = json!({
        "system": [point, { "text": "Be brief." }, point],
        "messages": [
            { "role": "user", "content": [{ "document": { "name": "d", "format": "md", "source": { "bytes": "IyBB" } } }] },
            { "role": "assistant", "content": [
                { "reasoningContent": { "redactedContent": "eHl6" } },
                { "toolUse": { "toolUseId": "t", "name": "f", "input": { "a": 1 } } },
            ] },
            { "role": "user", "content": [{ "toolResult": { "toolUseId": "t", "status": "error", "content": [{ "json": { "b": 2 } }] } }] },
        ],
        "inferenceConfig": { "maxTokens": 9, "topP": 0.5 },
        "toolConfig": { "tools": [{ "toolSpec": { "name": "f", "inputSchema": { "json": {} } } }], "toolChoice": { "tool": { "name": "f" } } },
        "additionalModelRequestFields": { "top_k": 3, "anthropic_beta": ["x"], "output_config": { "effort": "low" } },
        "outputConfig": { "textFormat": schema },
        "guardrailConfig": { "guardrailIdentifier": "g1", "guardrailVersion": "2", "trace": "enabled" },
        "requestMetadata": { "team": "a" },
        "performanceConfig": { "latency": "optimized" },
    });
    let (body, extras) = rewritten(Adapter::ConverseStream, &request);
    let document = json!({ "type": "document", "title": "d", "source": { "type": "text", "media_type": "text/plain", "data": "# A" } });
    let result =
        json!({ "type": "tool_result", "tool_use_id": "t", "is_error": true, "content": [{ "type": "text", "text": r#"{"b":2}"# }] });
    let expected = json!({
        "model": "a/m", "stream": true, "max_tokens": 9, "top_p": 0.5, "top_k": 3,
        "system": [{ "type": "text", "text": "Be brief.", "cache_control": { "type": "ephemeral", "ttl": "1h" } }],
        "messages": [
            { "role": "user", "content": [document] },
            { "role": "assistant", "content": [
                { "type": "redacted_thinking", "data": "xyz" },
                { "type": "tool_use", "id": "t", "name": "f", "input": { "a": 1 } },
            ] },
            { "role": "user", "content": [result] },
        ],
        "tools": [{ "name": "f", "input_schema": {} }], "tool_choice": { "type": "tool", "name": "f" },
        "output_config": { "effort": "low", "format": { "type": "json_schema", "schema": { "type": "object" } } },
    });
    assert_eq!(body, expected);
    assert_eq!(extras.changed, ["performanceConfig"]);
    let (call, _) = call_of(Adapter::ConverseStream, &request).unwrap();
    assert_eq!(call.converse().unwrap().notes.lost.fields[..], ["cachePoint", "trace"]);
    assert_eq!((extras.beta_flags, extras.tags), (vec!["x".to_owned()], vec![("team".to_owned(), "a".to_owned())]));
    assert_eq!(extras.guardrail.unwrap().to_string(), "g1 2");
}

#[test]
fn what_cannot_be_served_is_rejected_by_its_field() {
    let with = |name: &str, value: Value| {
        let mut request = user(json!([{ "text": "a" }]));
        request[name] = value;
        request
    };
    let texts =
        |tasks: [Value; 2]| json!({ "requests": tasks.map(|task| json!({ "content": { "parts": [{ "text": "a" }] }, "taskType": task })) });
    for (adapter, request, param) in [
        (Adapter::Converse, user(json!([{ "text": "a", "image": {} }])), "messages[0].content"),
        (Adapter::Converse, user(json!([{ "image": { "format": "png", "source": { "s3Location": {} } } }])), "messages[0].content"),
        (Adapter::Converse, with("toolConfig", json!({ "tools": [{ "futureTool": {} }] })), "toolConfig.tools"),
        (Adapter::Converse, with("promptVariables", json!({})), "promptVariables"),
        (Adapter::Converse, with("guardrailConfig", json!({ "guardrailIdentifier": "g" })), "guardrailConfig"),
        (Adapter::Converse, with("guardrailConfig", json!({ "guardrailIdentifier": 1 })), "guardrailConfig"),
        (Adapter::Converse, with("guardrailConfig", json!({ "guardrailIdentifier": "\"", "guardrailVersion": "1" })), "guardrailConfig"),
        (Adapter::Converse, with("guardrailConfig", json!("g")), "guardrailConfig"),
        (Adapter::InvokeModel, json!({ "prompt": "a" }), "anthropic_version"),
        (Adapter::InvokeModel, json!({ "inputText": "a", "embeddingTypes": ["float", "binary"] }), "embeddingTypes"),
        (Adapter::InvokeModel, json!({ "inputText": "a", "textGenerationConfig": {} }), "anthropic_version"),
        (Adapter::InvokeModel, json!({ "anthropic_version": "a", "model": "b/other" }), "model"),
        (Adapter::OllamaGenerate, json!({ "model": "a/m", "prompt": "a", "suffix": "b" }), "suffix"),
        (Adapter::OllamaChat, json!({ "model": "a/m", "messages": [{ "content": "a" }] }), "messages[0]"),
        (Adapter::OllamaChat, json!({ "model": "a/m", "messages": [{ "role": "user", "images": ["AAAA"] }] }), "images"),
        (Adapter::BatchEmbedContents, texts([json!("CLUSTERING"), Value::Null]), "requests"),
        (Adapter::EmbedContent, json!({ "content": { "parts": [{ "inlineData": {} }] } }), "content"),
        (Adapter::Compact, json!({ "model": "a/m", "input": [] }), "input"),
    ] {
        assert_eq!(call_of(adapter, &request).err().and_then(|error| error.param).as_deref(), Some(param), "{request}");
    }
}

#[test]
fn a_models_own_fields_cannot_replace_the_model() {
    let mut request = user(json!([{ "text": "a" }]));
    request["additionalModelRequestFields"] = json!({ "model": "b/other" });
    assert_eq!(call_of(Adapter::Converse, &request).err().unwrap().param.as_deref(), Some("model"));
}

#[test]
fn what_only_converse_can_express_needs_a_provider_of_converse() {
    let nested = json!({ "toolResult": { "toolUseId": "a", "content": [{ "toolResult": {} }] } });
    for (block, param) in [
        (json!({ "text": "a" }), None),
        (json!({ "video": {} }), Some("messages[0].content")),
        (json!({ "document": { "format": "pptx", "name": "a", "source": { "bytes": "AAAA" } } }), Some("messages[0].content")),
        (json!({ "image": { "format": "png", "source": { "handle": "a" } } }), Some("messages[0].content")),
        (json!({ "guardContent": { "text": { "text": "a", "qualifiers": ["query"] } } }), Some("messages[0].content")),
        (nested, Some("messages[0].content.toolResult.content")),
    ] {
        let (call, _) = call_of(Adapter::Converse, &user(json!([block]))).unwrap();
        assert_eq!(call.converse().unwrap().needs_converse().and_then(|error| error.param.as_deref()), param, "{block}");
    }
}
#[test]
fn ollamas_results_find_their_calls_by_name() {
    let call = |name| json!({ "function": { "name": name, "arguments": {} } });
    let result = |name, content| json!({ "role": "tool", "tool_name": name, "content": content });
    let messages = json!([{ "role": "assistant", "tool_calls": [call("f"), call("g"), call("f")] }, result("g", "b"), result("f", "a"), result("f", "c")]);
    let options = json!({ "num_predict": -1, "repeat_penalty": 1.1, "num_ctx": 8192 });
    let (body, extras) = rewritten(Adapter::OllamaChat, &json!({ "model": "a/m:latest", "messages": messages, "options": options }));
    assert_eq!([1, 2, 3].map(|at| body["messages"][at]["tool_call_id"].clone()), ["call_0_0", "call_0_1", "call_0_2"]);
    assert_eq!([1, 2, 3].map(|at| body["messages"][at]["content"].clone()), ["a", "b", "c"]);
    assert_eq!((&body["model"], &body["stream"], &body["max_tokens"]), (&json!("a/m"), &json!(true), &Value::Null));
    assert_eq!((&body["repetition_penalty"], extras.changed), (&json!(1.1), vec!["options.num_ctx".to_owned()]));
}

#[test]
fn ollamas_stream_has_whole_calls_and_ends_with_its_error() {
    let lines = |chunks: &[Value]| {
        let request = json!({ "model": "a/m", "messages": [{ "role": "user", "content": "a" }] });
        let events = chunks.iter().map(|chunk| format!("data: {chunk}\n\n")).collect::<String>() + "data: [DONE]\n\n";
        let out = read(Adapter::OllamaChat, &request).unwrap().responder.rewrite_events(&events.into(), Duration::from_secs(1));
        String::from_utf8(out).unwrap().lines().map(|line| tidegate_json::from_str(line).unwrap()).collect::<Vec<Value>>()
    };
    let part = |arguments: &str| json!({ "choices": [{ "delta": { "tool_calls": [{ "index": 0, "id": "c", "function": { "name": "f", "arguments": arguments } }] } }] });
    let whole = lines(&[part("{\"a\":\n"), part("1}"), json!({ "choices": [], "usage": { "prompt_tokens": 3, "completion_tokens": 4 } })]);
    assert_eq!(whole[0]["message"]["tool_calls"], json!([{ "id": "c", "function": { "index": 0, "name": "f", "arguments": { "a": 1 } } }]));
    assert_eq!((whole.len(), &whole[1]["done"], &whole[1]["eval_count"]), (2, &json!(true), &json!(4)));
    assert!(lines(&[part("{\"a\":")])[0]["error"].is_string());
    assert_eq!(lines(&[part("{}"), json!({ "error": { "message": "cut" } })]), [json!({ "error": "cut" })]);
}

#[test]
fn errors_have_the_names_and_statuses_of_each_api() {
    let error = |adapter: Adapter, status| {
        let (status, Rewritten { headers, body }) = adapter.error(status, r#"{"error":{"message":"No.","code":"model_not_found"}}"#.into());
        (status, headers.first().map(|(_, name)| name.clone()).unwrap_or_default(), String::from_utf8(body).unwrap())
    };
    for (status, expected, name) in
        [(401, 403, "AccessDeniedException"), (402, 400, "ServiceQuotaExceededException"), (502, 503, "ServiceUnavailableException")]
    {
        assert_eq!(error(Adapter::Converse, status), (expected, name.to_owned(), r#"{"message":"No."}"#.to_owned()));
    }
    assert_eq!(error(Adapter::OllamaChat, 400), (404, String::new(), r#"{"error":"No."}"#.to_owned()));
    assert!(error(Adapter::Predict, 429).2.contains("RESOURCE_EXHAUSTED"));
}
