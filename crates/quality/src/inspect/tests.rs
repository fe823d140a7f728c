use serde_json::json;
use tidegate_wire::{Api, ReadLimits};

use super::*;

fn found(request: Value, text: &str, finish: &str, tokens: u64) -> Option<Inspection> {
    let mut body = json!({ "model": "m", "messages": [{ "role": "user", "content": "Go on." }] });
    body.as_object_mut().unwrap().extend(request.as_object().unwrap().clone());
    let call = Api::Chat.read(body.to_string().into(), &ReadLimits::default()).unwrap();
    let mut facts = Facts {
        finish_reason: (!finish.is_empty()).then(|| FinishReason::from_native(finish)),
        native_finish_reason: Some(finish.to_owned()),
        ..Facts::default()
    };
    facts.usage.get_or_insert_default().completion_tokens = tokens;
    let body: String = match call.stream() {
        true => {
            text.chars().map(|one| format!("data: {}\n\n", json!({ "choices": [{ "index": 0, "delta": { "content": one } }] }))).collect()
        }
        false => json!({ "choices": [{ "index": 0, "message": { "role": "assistant", "content": text } }] }).to_string(),
    };
    inspect(&call, &Response { body: &body.into(), facts: &facts, tool_calls: None, max_output: call.max_output(), has_format: true })
}

#[test]
fn defects_and_what_only_looks_like_them_whole_and_streamed() {
    use Defect::*;
    let schema = json!({ "type": "object", "required": ["a"], "properties": { "a": { "type": "integer" } } });
    let format = json!({ "response_format": { "type": "json_schema", "json_schema": { "name": "s", "schema": schema } } });
    let tools = |choice: Value| json!({ "tools": [{ "type": "function", "function": { "name": "f" } }], "tool_choice": choice });
    let asking = |text: &str| json!({ "messages": [{ "role": "user", "content": text }] });
    let (limit, looping) = (json!({ "max_tokens": 100 }), format!("So {}the ti", "the tide turns. ".repeat(30)));
    let counting: String = (0..400).map(|number| format!("{number}, ")).collect();
    let cases = [
        (json!({}), "Fine.", "stop", 2, None),
        (json!({}), " \n", "stop", 1, Some(Empty)),
        (json!({ "stop": ["\n"] }), "", "stop", 1, None),
        (json!({}), "Half a sen", "", 3, Some(Truncated)),
        (limit.clone(), "Half a sen", "length", 3, Some(Truncated)),
        (limit.clone(), "Half a sen", "length", 100, None),
        (limit.clone(), "", "length", 100, None),
        (limit.clone(), "Half a sen", "model_context_window_exceeded", 3, None),
        (json!({}), "Half a sen", "length", 3, None),
        (limit.clone(), &looping, "length", 100, Some(Loop)),
        (limit.clone(), &"!".repeat(300), "length", 100, Some(Loop)),
        (limit.clone(), &"潮が満ちる。".repeat(30), "length", 100, Some(Loop)),
        (limit, &counting, "length", 100, None),
        (json!({}), &looping, "stop", 100, None),
        (json!({}), &"again ".repeat(500), "stop", 500, Some(Loop)),
        (asking("Write 'the tide turns' 500 times."), &looping, "length", 100, None),
        (json!({}), "Yes.<|im_end|>", "stop", 3, Some(Garbled)),
        (json!({}), "Yes.<｜end▁of▁sentence｜>", "stop", 3, Some(Garbled)),
        (json!({}), "caf\u{fffd}", "stop", 3, Some(Garbled)),
        (tools(json!("auto")), "<tool_call>{}</tool_call>", "stop", 3, Some(Garbled)),
        (asking("What is <|im_end|>?"), "<|im_end|> ends a turn.", "stop", 3, None),
        (json!({}), "Use a <|> b, or f <| x |> g.", "stop", 3, None),
        (format.clone(), r#"{"a": 1}"#, "stop", 3, None),
        (format.clone(), r#"{"a": "1"}"#, "stop", 3, Some(SchemaViolation)),
        (format.clone(), "```json\n{\"a\": 1}\n```", "stop", 3, Some(SchemaViolation)),
        (format, r#"{"a":"#, "length", 3, None),
        (json!({ "response_format": { "type": "json_object" } }), "Sure!", "stop", 3, Some(SchemaViolation)),
        (tools(json!("auto")), "No need.", "stop", 3, None),
        (tools(json!("required")), "No need.", "stop", 3, Some(InvalidToolCall)),
        (tools(json!("auto")), "", "tool_calls", 3, Some(InvalidToolCall)),
        (tools(json!("auto")), "", "MALFORMED_FUNCTION_CALL", 3, Some(InvalidToolCall)),
    ];
    for (mut request, text, finish, tokens, expected) in cases {
        for stream in [false, true] {
            request["stream"] = stream.into();
            assert_eq!(found(request.clone(), text, finish, tokens).unwrap().defect, expected, "{request} {text:.40} {finish}");
        }
    }
}

#[test]
fn a_filtered_response_is_no_sample() {
    assert_eq!(found(json!({}), "", "content_filter", 0), None);
}

#[test]
fn only_long_texts_have_a_token_ratio() {
    let long: String = (100..300).map(|number| format!("{number} ")).collect();
    assert_eq!(found(json!({}), &long, "stop", 400).unwrap().output_ratio, Some(2.0));
    assert_eq!(found(json!({}), "Short.", "stop", 400).unwrap().output_ratio, None);
}
