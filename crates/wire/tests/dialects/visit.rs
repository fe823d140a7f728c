//! The texts of requests, responses and streams, for each client API and each place where it has texts.
//!
//! In the documents here, a text names what it is: `S` system, `U` user, `A` assistant, `R` reasoning, `L` reasoning that is not editable,
//! `C` arguments of a call and `T` result of a tool, followed by `#` and a digit. Nothing else has a `#`.

#![expect(clippy::unwrap_used, reason = "a test fails by a panic")]

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use serde_json::{Value, json};
use tidegate_wire::{Api, ApiTexts, ClientApi, Framing, InPath, ReadLimits, ReplaceError, TextForm, TextRole, Texts};

fn requests() -> Vec<(Api, Value)> {
    let chat = json!({"prediction": {"type": "content", "content": "A#9"}, "messages": [
        {"role": "system", "content": "S#1"},
        {"role": "developer", "content": [{"type": "text", "text": "S#2"}]},
        {"role": "user", "content": [{"type": "text", "text": "U#1"}, {"type": "image_url", "image_url": {"url": "https://a.test/b"}}]},
        {"role": "assistant", "content": "A#1", "refusal": "A#2", "reasoning": "R#1", "reasoning_content": "R#2",
         "reasoning_details": [{"type": "reasoning.text", "text": "L#1"}, {"type": "reasoning.text", "signature": "c2ln"}],
         "tool_calls": [
            {"id": "1", "type": "function", "function": {"name": "f", "arguments": r#"{"C#1": ["C#2", {"C#3": null}]}"#}},
            {"id": "2", "type": "function", "function": {"name": "f", "arguments": "C#4"}},
            {"id": "3", "type": "custom", "custom": {"name": "g", "input": "C#5"}}]},
        {"role": "tool", "tool_call_id": "1", "content": "T#1"},
        {"role": "tool", "tool_call_id": "2", "content": [{"type": "text", "text": "T#2"}]},
        {"role": "assistant", "reasoning_details": [{"type": "reasoning.summary", "summary": "R#3"}],
         "function_call": {"name": "f", "arguments": r#"["C#6"]"#}},
        {"role": "function", "name": "f", "content": "T#3"},
    ]});
    let messages = json!({"system": [{"type": "text", "text": "S#1"}], "messages": [
        {"role": "user", "content": "U#1"},
        {"role": "system", "content": "S#2"},
        {"role": "user", "content": [
            {"type": "document", "title": "U#2", "context": "U#3", "source": {"type": "text", "media_type": "text/plain", "data": "U#4"}},
            {"type": "document", "source": {"type": "content", "content": [{"type": "text", "text": "U#5"}]}},
            {"type": "image", "source": {"type": "base64", "media_type": "image/png", "data": "AAAA"}}]},
        {"role": "assistant", "content": [
            {"type": "thinking", "thinking": "L#1", "signature": "c2ln"},
            {"type": "thinking", "thinking": "R#1", "signature": ""},
            {"type": "redacted_thinking", "data": "AAAA"},
            {"type": "text", "text": "A#1"},
            {"type": "code_execution_tool_result", "tool_use_id": "s", "content": {"type": "code_execution_result", "stdout": "T#4"}},
            {"type": "tool_use", "id": "1", "name": "f", "input": {"C#1": ["C#2"]}}]},
        {"role": "user", "content": [
            {"type": "tool_result", "tool_use_id": "1", "content": "T#1"},
            {"type": "tool_result", "tool_use_id": "2", "content": [
                {"type": "text", "text": "T#2"},
                {"type": "search_result", "source": "https://a.test", "content": [{"type": "text", "text": "T#3"}]}]},
            {"type": "text", "text": "U#6"}]},
    ]});
    let responses = json!({"instructions": "S#1", "input": [
        {"role": "developer", "content": "S#2"},
        {"type": "message", "role": "user", "content": [{"type": "input_text", "text": "U#1"}]},
        {"type": "reasoning", "summary": [{"type": "summary_text", "text": "L#1"}], "encrypted_content": "gAAA"},
        {"type": "reasoning", "summary": [], "content": [{"type": "reasoning_text", "text": "R#1"}]},
        {"role": "assistant", "content": [{"type": "output_text", "text": "A#1"}, {"type": "refusal", "refusal": "A#2"}]},
        {"type": "function_call", "call_id": "1", "name": "f", "arguments": r#"{"C#1":"C#2"}"#},
        {"type": "custom_tool_call", "call_id": "2", "name": "g", "input": "C#3"},
        {"type": "shell_call", "call_id": "3", "action": {"C#4": ["C#5"]}},
        {"type": "function_call_output", "call_id": "1", "output": "T#1"},
        {"type": "custom_tool_call_output", "call_id": "2", "output": [{"type": "input_text", "text": "T#2"}]},
        {"type": "shell_call_output", "call_id": "3", "output": [{"stdout": "T#3", "stderr": "T#4"}]},
    ]});
    let gemini = json!({"systemInstruction": {"parts": [{"text": "S#1"}]}, "contents": [
        {"parts": [{"text": "U#1"}, {"inlineData": {"mimeType": "image/png", "data": "AAAA"}}]},
        {"role": "model", "parts": [
            {"text": "L#1", "thought": true},
            {"text": "A#1", "thoughtSignature": "c2ln"},
            {"executableCode": {"language": "PYTHON", "code": "C#3"}},
            {"codeExecutionResult": {"outcome": "OUTCOME_OK", "output": "T#3"}},
            {"functionCall": {"name": "f", "args": {"C#1": "C#2"}}, "thoughtSignature": "c2ln"}]},
        {"role": "user", "parts": [{"functionResponse": {"name": "f", "response": {"T#1": "T#2"}}}]},
    ]});
    let snake_case = json!({"system_instruction": {"parts": {"text": "S#1"}}, "contents": [
        {"role": "model", "parts": {"function_call": {"name": "f", "args": {"C#1": true}}}},
        {"parts": {"function_response": {"name": "f", "response": {"T#1": false}}}},
    ]});
    vec![
        (Api::Chat, chat),
        (Api::Messages, messages),
        (Api::Messages, json!({"system": "S#1", "messages": [{"role": "assistant", "content": "A#1"}]})),
        (Api::Responses, responses),
        (Api::Responses, json!({"input": "U#1"})),
        (Api::Gemini, gemini),
        (Api::Gemini, snake_case),
        (Api::Completions, json!({"prompt": "U#1"})),
        (Api::Completions, json!({"prompt": ["U#1"]})),
        (Api::Embeddings, json!({"input": ["U#1", "U#2"]})),
        (Api::Embeddings, json!({"input": [1, 2]})),
        (Api::Rerank, json!({"query": "U#1", "documents": ["U#2", {"text": "U#3"}]})),
    ]
}

/// Checks that exactly the marked texts of `document` are listed, each as what it is, and that replacing them changes nothing else.
fn check(document: &str, mut texts: Texts) {
    let mut marked: Vec<&str> = document.match_indices('#').map(|(at, _)| &document[at - 1..at + 2]).collect();
    let found: Vec<_> = texts.iter().map(|text| (text.index, text.text.into_owned(), text.info)).collect();
    let mut listed: Vec<&str> = found.iter().map(|(_, text, _)| text.as_str()).collect();
    marked.sort_unstable();
    listed.sort_unstable();
    assert_eq!(listed, marked, "{document}");
    let mut expected = document.to_owned();
    for (index, text, info) in &found {
        let role = match &text[..1] {
            "S" => TextRole::System,
            "U" => TextRole::User,
            "A" => TextRole::Assistant,
            "R" | "L" => TextRole::Reasoning,
            "C" => TextRole::ToolArguments,
            _ => TextRole::ToolResult,
        };
        assert_eq!((info.role, info.is_editable), (role, !text.starts_with('L')), "{text} in {document}");
        let replacement = text.replace('#', " is edited ");
        if info.is_editable {
            texts.replace(*index, &replacement).unwrap();
            expected = expected.replace(text, &replacement);
        } else {
            assert_eq!(texts.replace(*index, &replacement), Err(ReplaceError::Signed));
        }
    }
    assert_eq!(texts.finish(), expected);
}

#[test]
fn a_signature_in_a_stream_covers_the_reasoning_before_it() {
    let delta = |index: u32, delta: Value| format!("data: {}\n\n", json!({"index": index, "delta": delta}));
    let events =
        [delta(0, json!({"thinking": "L#1"})), delta(0, json!({"signature": "c2ln"})), delta(1, json!({"thinking": "R#1"}))].concat();
    let texts = Api::Messages.stream_texts(events.clone().into()).unwrap();
    assert_eq!(texts.signed_items(), [0]);
    check(&events, texts);
}

#[test]
fn other_strings_of_one_list_are_replaced_one_by_one() {
    let response = r#"{"x":["a" , "b","c",1,"d"],"y":"e"}"#;
    let mut texts = Api::Chat.stream_texts(format!("data: {response}\n\n").into()).unwrap().with_other_strings();
    assert_eq!(texts.iter().map(|text| text.text).collect::<Vec<_>>(), ["a", "b", "c", "d", "e"]);
    texts.replace(1, "B").unwrap();
    texts.replace(3, "D").unwrap();
    assert_eq!(texts.finish(), format!("data: {}\n\n", response.replace('b', "B").replace('d', "D")));
}

#[test]
fn every_text_of_a_request_is_listed_and_edited() {
    for (api, request) in requests() {
        // A long document has an outline.
        for document in [request.to_string(), format!("{request:#}{}", " ".repeat(5000))] {
            check(&document, api.read(document.clone().into(), &ReadLimits::default()).unwrap().texts().unwrap());
        }
    }
}

#[test]
fn every_text_of_a_response_is_listed_and_edited() {
    for (api, response) in [
        (
            Api::Chat,
            json!({"choices": [{"index": 0, "message": {
                "content": "A#1", "refusal": "A#2", "audio": {"transcript": "A#3", "data": "AAAA"}, "reasoning": "R#1",
                "reasoning_details": [{"type": "reasoning.text", "text": "L#1", "signature": "c2ln"}],
                "tool_calls": [{"id": "1", "function": {"name": "f", "arguments": r#"{"C#1":"C#2"}"#}}]}},
                {"index": 1, "message": {"content": "A#4"}}]}),
        ),
        (
            Api::Messages,
            json!({"content": [
                {"type": "thinking", "thinking": "L#1", "signature": "c2ln"}, {"type": "text", "text": "A#1"},
                {"type": "tool_use", "id": "1", "name": "f", "input": {"C#1": "C#2"}}]}),
        ),
        (
            Api::Responses,
            json!({"instructions": "S#1", "text": {"format": {"type": "text"}}, "output": [
                {"type": "reasoning", "summary": [{"text": "L#1"}], "encrypted_content": "gAAA"},
                {"type": "reasoning", "summary": [{"text": "R#1"}]},
                {"type": "message", "role": "assistant", "content": [{"type": "output_text", "text": "A#1"}]},
                {"type": "mcp_call", "arguments": r#"{"C#1":"C#2"}"#, "output": "T#1"}]}),
        ),
        (
            Api::Gemini,
            json!({"candidates": [{"content": {"parts": [
                {"text": "R#1", "thought": true}, {"text": "A#1"}, {"functionCall": {"name": "f", "args": {"C#1": "C#2"}}}]}}]}),
        ),
        (Api::Completions, json!({"choices": [{"text": "A#1"}]})),
        (Api::Embeddings, json!({"data": [{"embedding": "AAAA"}]})),
        (Api::Rerank, json!({"results": [{"index": 1, "document": {"text": "U#1"}}]})),
    ] {
        check(&response.to_string(), api.response_texts(response.to_string().into()).unwrap());
    }
}

#[test]
fn every_text_of_a_stream_is_listed_and_edited() {
    use TextForm::{Delta, FieldName, JsonDelta, Whole};
    let chat = |delta: Value| (Api::Chat, json!({"choices": [{"index": 1, "delta": delta}]}));
    let messages = |name: &str, delta: Value| (Api::Messages, json!({"index": 3, name: delta}));
    let responses = |kind: &str, name: &str, value: Value| {
        (Api::Responses, json!({"type": format!("response.{kind}"), "output_index": 3, name: value}))
    };
    let gemini = |part: Value| (Api::Gemini, json!({"candidates": [{"index": 1, "content": {"parts": [part]}}]}));
    for ((api, event), expected) in [
        (chat(json!({"content": "A#1"})), (Delta, 1, 0)),
        (chat(json!({"refusal": "A#1"})), (Delta, 1, 1)),
        (chat(json!({"reasoning": "R#1"})), (Delta, 1, 0)),
        (chat(json!({"reasoning_details": [{"text": "R#1", "index": 1}]})), (Delta, 1, 3)),
        (chat(json!({"tool_calls": [{"index": 3, "function": {"arguments": "C#1"}}]})), (JsonDelta, 1, 3)),
        (chat(json!({"tool_calls": [{"index": 3, "custom": {"input": "C#1"}}]})), (Delta, 1, 3)),
        (messages("content_block", json!({"type": "text", "text": "A#1"})), (Delta, 0, 3)),
        (messages("content_block", json!({"type": "web_search_tool_result", "content": [{"title": "T#1"}]})), (Whole, 0, 3)),
        (messages("delta", json!({"type": "text_delta", "text": "A#1"})), (Delta, 0, 3)),
        (messages("delta", json!({"type": "thinking_delta", "thinking": "R#1"})), (Delta, 0, 3)),
        (messages("delta", json!({"type": "input_json_delta", "partial_json": "C#1"})), (JsonDelta, 0, 3)),
        (responses("output_text.delta", "delta", json!("A#1")), (Delta, 0, 3)),
        (responses("output_text.done", "text", json!("A#1")), (Whole, 0, 3)),
        (responses("refusal.delta", "delta", json!("A#1")), (Delta, 0, 3)),
        (responses("content_part.done", "part", json!({"type": "output_text", "text": "A#1"})), (Whole, 0, 3)),
        (responses("reasoning_summary_text.delta", "delta", json!("R#1")), (Delta, 0, 3)),
        (responses("reasoning_summary_part.done", "part", json!({"type": "summary_text", "text": "R#1"})), (Whole, 0, 3)),
        (responses("function_call_arguments.delta", "delta", json!("C#1")), (JsonDelta, 0, 3)),
        (responses("function_call_arguments.done", "arguments", json!(r#"["C#1"]"#)), (Whole, 0, 3)),
        (responses("custom_tool_call_input.delta", "delta", json!("C#1")), (Delta, 0, 3)),
        (responses("output_item.done", "item", json!({"type": "custom_tool_call", "input": "C#1"})), (Whole, 0, 3)),
        (responses("completed", "response", json!({"output": [{}, {"role": "assistant", "content": [{"text": "A#1"}]}]})), (Whole, 0, 1)),
        (gemini(json!({"text": "A#1"})), (Delta, 1, 0)),
        (gemini(json!({"text": "R#1", "thought": true})), (Delta, 1, 0)),
        (gemini(json!({"text": "L#1", "thought": true, "thoughtSignature": "c2ln"})), (Delta, 1, 0)),
        (gemini(json!({"functionCall": {"name": "f", "args": {"C#1": null}}})), (FieldName, 1, 0)),
        ((Api::Completions, json!({"choices": [{"index": 1, "text": "A#1"}]})), (Delta, 1, 0)),
    ] {
        for chunk in [format!(": note\n\nevent: e\ndata: {event}\n\ndata: {event}\n\ndata: [DONE]\n\n"), format!("[{event}\n, {event}\n]")]
        {
            let texts = api.stream_texts(chunk.clone().into()).unwrap();
            assert!(texts.iter().all(|text| (text.info.form, text.info.item, text.info.block) == expected), "{event}: {texts:?}");
            check(&chunk, texts);
        }
    }
}

#[test]
fn a_replacement_cannot_break_the_json_of_arguments() {
    let arguments = r#"{"card": 4111111111111111, "note": "a\n\u0041"}"#;
    let response = json!({"choices": [{"message": {"tool_calls": [{"function": {"arguments": arguments}}]}}]});
    let mut texts = Api::Chat.response_texts(response.to_string().into()).unwrap();
    assert_eq!(texts.iter().map(|text| text.text).collect::<Vec<_>>(), ["card", "4111111111111111", "note", "a\nA"]);
    texts.replace(1, "\"}\n\\").unwrap();
    assert_eq!(texts.replace(4, ""), Err(ReplaceError::NoSuchText));
    let edited: Value = tidegate_json::from_slice(&texts.finish()).unwrap();
    let arguments = edited["choices"][0]["message"]["tool_calls"][0]["function"]["arguments"].as_str().unwrap();
    assert_eq!(arguments, r#"{"card": "\"}\n\\", "note": "a\n\u0041"}"#);
}

#[test]
fn a_text_cannot_hide_in_a_repeated_or_respelled_field() {
    let request = r#"{"messages":[{"role":"user","content":"U#1","content":"U#2","c\u006fntent":"U#3","Content":"U#4"}]}"#;
    check(request, Api::Chat.read(request.into(), &ReadLimits::default()).unwrap().texts().unwrap());
}

#[test]
fn a_document_without_replacements_is_not_copied() {
    let response = Bytes::from_static(br#"{"choices":[{"message":{"content":"a"}}]}"#);
    assert_eq!(Api::Chat.response_texts(response.clone()).unwrap().finish().as_ptr(), response.as_ptr());
    assert!(Api::Chat.response_texts(response.slice(..20)).is_err());
}

#[test]
fn an_edited_request_is_routed_and_sent_with_its_edits() {
    let path = InPath { model: "a/b".to_owned(), stream: true, framing: Framing::Array, ..InPath::default() };
    for (api, request) in requests().into_iter().filter(|(_, request)| request.to_string().contains("U#1")) {
        let call = api.read_at(&path, request.to_string().into(), &ReadLimits::default()).unwrap();
        let is_conversation = !matches!(api, Api::Embeddings | Api::Rerank);
        let with_preset = is_conversation.then(|| call.clone().with_preset(r#"{"seed":7}"#).unwrap());
        for call in [call].into_iter().chain(with_preset) {
            let mut texts = call.texts().unwrap();
            let index = texts.iter().position(|text| text.text == "U#1").unwrap();
            texts.replace(index, &"masked ".repeat(100)).unwrap();
            let edited = call.clone().with_texts(texts).unwrap();
            assert_eq!((edited.api(), edited.model(), edited.stream()), (api, call.model(), call.stream()));
            assert_eq!(edited.field("seed"), call.field("seed"));
            assert!(edited.prompt_tokens_estimate() > call.prompt_tokens_estimate() + 200, "{api:?}");
            let body = String::from_utf8_lossy(edited.body());
            assert!(body.contains("masked") && !body.contains("U#1"), "{body}");
        }
    }
}

/// The texts of documents that have this file, one for each place where an API takes a file.
fn with_file(media_type: &str, data: &str) -> Vec<Texts> {
    let url = format!("data:{media_type};base64,{data}");
    let message = |part: Value| json!({"messages": [{"role": "user", "content": [part]}]});
    let blob = json!({"mimeType": media_type, "data": data});
    let call = json!({"type": "function_call", "call_id": "1", "name": "f", "arguments": "{}"});
    let output = json!({"type": "function_call_output", "call_id": "1", "output": [{"type": "input_file", "file_data": url}]});
    let model_turn = json!({"role": "model", "parts": [{"functionCall": {"name": "f"}}]});
    let result = json!({"parts": [{"functionResponse": {"name": "f", "parts": [{"inlineData": blob}]}}]});
    let requests = [
        (Api::Chat, message(json!({"type": "file", "file": {"file_data": url}}))),
        (Api::Chat, message(json!({"type": "image_url", "image_url": {"url": url}}))),
        (Api::Responses, json!({"input": [{"role": "user", "content": [{"type": "input_file", "file_data": url}]}]})),
        (Api::Responses, json!({"input": [call, output]})),
        (Api::Messages, message(json!({"type": "document", "source": {"type": "base64", "media_type": media_type, "data": data}}))),
        (Api::Gemini, json!({"contents": [{"parts": [{"inlineData": blob}]}]})),
        (Api::Gemini, json!({"contents": [model_turn, result]})),
    ];
    let mut all = Vec::new();
    for (api, request) in requests {
        all.push(api.read(request.to_string().into(), &ReadLimits::default()).unwrap().texts().unwrap());
    }
    let resource = json!({"mimeType": media_type, "blob": data});
    for result in [json!({"content": [{"type": "resource", "resource": resource}]}), json!({"contents": [resource]})] {
        all.push(Api::Mcp.response_texts(json!({"result": result}).to_string().into()).unwrap());
    }
    all
}

#[test]
fn an_attached_text_file_is_listed_and_edited() {
    let text = "a secret???>>>.";
    let plain = STANDARD.encode(text);
    let utf16: Vec<u8> = [0xfeff].into_iter().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect();
    for (media_type, data) in [
        ("text/plain", plain.clone()),
        ("application/json", plain.clone()),
        ("application/x-yaml", plain.clone()),
        ("application/octet-stream", plain.clone()),
        ("text/plain", URL_SAFE_NO_PAD.encode(text)),
        ("application/vnd.ms-excel", STANDARD.encode(utf16)),
    ] {
        for mut texts in with_file(media_type, &data) {
            assert_eq!(texts.iter().map(|text| text.text).collect::<Vec<_>>(), [text], "{media_type}: {texts:?}");
            assert_eq!(texts.with_literals().count(), 0, "a transcript has no files");
            texts.replace(0, "masked").unwrap();
            let edited = String::from_utf8(texts.finish().into()).unwrap();
            let as_url = format!("\"data:{media_type};base64,bWFza2Vk\"");
            assert!(edited.contains(media_type) && (edited.contains(&as_url) || edited.contains("\"bWFza2Vk\"")), "{edited}");
        }
    }
}

#[test]
fn a_text_file_cannot_hide_in_line_breaks_or_without_a_data_url() {
    for data in ["data:text/plain;charset=utf-8;base64,VS\r\nMx", "VSMx"] {
        let request = json!({"messages": [{"role": "user", "content": [{"type": "file", "file": {"file_data": data}}]}]});
        let texts = Api::Chat.read(request.to_string().into(), &ReadLimits::default()).unwrap().texts().unwrap();
        assert_eq!(texts.iter().map(|text| text.text).collect::<Vec<_>>(), ["U#1"], "{data}");
    }
}

#[test]
fn a_binary_file_is_not_listed() {
    let files: [(&str, &[u8]); 4] = [
        ("image/png", b"not decoded"),
        ("application/pdf", b"not decoded"),
        ("application/octet-stream", b"%PDF-1.7 ann@example.org"),
        ("application/vnd.openxmlformats-officedocument.wordprocessingml.document", b"PK\x03\x04\x14\x00"),
    ];
    for (media_type, file) in files {
        for texts in with_file(media_type, &STANDARD.encode(file)) {
            assert_eq!(texts.iter().len(), 0, "{media_type}: {texts:?}");
        }
    }
}
