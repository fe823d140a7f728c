use serde_json::json;
use tidegate_wire::{ClientApi, ReadLimits};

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
    inspect(
        &call,
        &Response { body: &body.into(), facts: &facts, tool_calls: None, max_output: call.max_output().unwrap_or(1_024), has_format: true },
    )
}

#[test]
fn defects_and_what_only_looks_like_them_whole_and_streamed() {
    use Defect::*;
    let schema = json!({ "type": "object", "required": ["a"], "properties": { "a": { "type": "integer" } } });
    let format = json!({ "response_format": { "type": "json_schema", "json_schema": { "name": "s", "schema": schema } } });
    let tools = |choice: Value| json!({ "tools": [{ "type": "function", "function": { "name": "f" } }], "tool_choice": choice });
    let asking = |text: &str| json!({ "messages": [{ "role": "user", "content": text }] });
    let user = json!({ "role": "user", "content": "Go on." });
    let after = |text: &str| json!({ "messages": [user, { "role": "assistant", "content": text }, user] });
    let limit = json!({ "max_tokens": 100 });
    let looping = format!("So {}the ti", "the tide turns. ".repeat(30));
    let counting: String = (0..400).map(|number| format!("{number}, ")).collect();
    let cases = [
        (json!({}), "Fine.", "stop", 2, None),
        (json!({}), " \n", "stop", 1, Some(Empty)),
        (json!({ "stop": ["\nObservation:"] }), "", "stop", 1, Some(Empty)),
        (json!({ "stop": "END", "response_format": { "type": "json_object" } }), "Sure!", "stop", 1, Some(SchemaViolation)),
        (json!({}), "Some hosts give no reason.", "", 3, None),
        (limit.clone(), "Half a sen", "length", 3, Some(Truncated)),
        (limit.clone(), "Half a sen", "length", 100, None),
        (limit.clone(), "Half a sen", "model_context_window_exceeded", 3, None),
        (json!({}), "Half a sen", "length", 3, Some(Truncated)),
        (json!({}), "Half a sen", "length", 1_000, None),
        (asking("What is the tide?"), &" the".repeat(500), "length", 500, Some(Loop)),
        (asking("Write the word the 500 times."), &" the".repeat(500), "length", 1_000, None),
        (json!({}), "The user asks.\n</think>\nYes.", "stop", 3, Some(Garbled)),
        (json!({}), "<think>The user asks.</think>Yes, <s>no</s>.", "stop", 3, None),
        (json!({}), "<｜DSML｜invoke name=\"f\">", "stop", 3, Some(Garbled)),
        (json!({}), "<|tool_call>call:f{}", "stop", 3, Some(Garbled)),
        (json!({}), "Yes.<turn|>", "stop", 3, Some(Garbled)),
        (limit.clone(), &looping, "length", 100, Some(Loop)),
        (limit.clone(), &"!".repeat(300), "length", 100, Some(Loop)),
        (limit.clone(), &"潮が満ちる。".repeat(30), "length", 100, Some(Loop)),
        (limit, &counting, "length", 100, None),
        (json!({}), &looping, "stop", 100, None),
        (json!({}), &"again ".repeat(500), "stop", 500, Some(Loop)),
        (asking("Write 'the tide turns' 500 times."), &looping, "length", 1_000, None),
        (json!({}), "Yes.<|im_end|>", "stop", 3, Some(Garbled)),
        (json!({}), "Yes.<｜end▁of▁sentence｜>", "stop", 3, Some(Garbled)),
        (json!({}), "caf\u{fffd}", "stop", 3, Some(Garbled)),
        (tools(json!("auto")), "<tool_call>{}</tool_call>", "stop", 3, Some(Garbled)),
        (asking("What is <|im_end|>?"), "<|im_end|> ends a turn.", "stop", 3, None),
        (json!({}), "Use a <|> b, or f <| x |> g.", "stop", 3, None),
        (format.clone(), r#"{"a": 1}"#, "stop", 3, None),
        (format.clone(), r#"{"a": "1"}"#, "stop", 3, Some(SchemaViolation)),
        (format, "```json\n{\"a\": 1}\n```", "stop", 3, Some(SchemaViolation)),
        (asking("The tide turns, and the tide turns."), &looping, "length", 1_000, Some(Loop)),
        (json!({}), "```\nHi<|im_end|>\n``` or `[INST] hi [/INST]`", "stop", 3, None),
        (json!({}), "```\nHi\n```<|im_end|>", "stop", 3, Some(Garbled)),
        (json!({}), "ChatML ends a turn with `<|im_end|>`.", "stop", 3, None),
        (asking("What is <|im_start|>?"), "<|im_start|> begins a turn.<|eot_id|>", "stop", 3, Some(Garbled)),
        (after("Yes.<|im_end|>"), "No.<|im_end|>", "stop", 3, Some(Garbled)),
        (json!({ "modalities": ["text"] }), "", "stop", 1, Some(Empty)),
        (
            tools(json!({ "type": "allowed_tools", "allowed_tools": { "mode": "required", "tools": [] } })),
            "No.",
            "stop",
            3,
            Some(InvalidToolCall),
        ),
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
fn what_cannot_be_judged_is_no_sample() {
    assert_eq!(found(json!({}), "", "content_filter", 0), None);
    assert_eq!(found(json!({ "max_tokens": 100 }), "", "length", 100), None);
    assert_eq!(found(json!({ "response_format": { "type": "json_object" } }), r#"{"a":"#, "length", 1_000), None);
    let prefilled = json!({ "messages": [{ "role": "user", "content": "Go on." }, { "role": "assistant", "content": "<think>" }] });
    assert_eq!(found(prefilled, "Hm.</think>Yes.", "stop", 3), None);
    assert_eq!(found(json!({ "stop": ["\n"] }), "", "stop", 1), None);
    assert_eq!(found(json!({ "stop": "}", "response_format": { "type": "json_object" } }), r#"{"a": 1"#, "stop", 3), None);
    assert_eq!(of_message(json!({ "refusal": "I cannot help." }), "stop", 0), None);
    assert_eq!(of_message(json!({ "function_call": { "name": "f", "arguments": "{}" } }), "function_call", 0), None);
    assert_eq!(of_message(json!({ "refusal": null, "function_call": null }), "stop", 0), Some(Some(Defect::Empty)));
}

#[test]
fn arguments_are_inspected_too() {
    let calling = |arguments: String| json!({ "tool_calls": [{ "id": "1", "type": "function", "function": { "name": "f", "arguments": arguments } }] });
    assert_eq!(of_message(calling(json!({ "a": "b<|im_end|>" }).to_string()), "tool_calls", 1), Some(Some(Defect::Garbled)));
    assert_eq!(of_message(calling(format!(r#"{{"a": "{}"#, "tide ".repeat(99))), "length", 1), Some(Some(Defect::Loop)));
    assert_eq!(of_message(calling(json!({ "a": "0 ".repeat(2_000) }).to_string()), "tool_calls", 1), Some(Option::None));
}

/// The defect of a response whose tool calls are valid.
fn of_message(message: Value, finish: &str, tool_calls: u32) -> Option<Option<Defect>> {
    let request = json!({ "model": "m", "messages": [{ "role": "user", "content": "Go on." }] });
    let call = Api::Chat.read(request.to_string().into(), &ReadLimits::default()).unwrap();
    let has_refusal = message["refusal"].is_string();
    let facts = Facts { finish_reason: Some(FinishReason::from_native(finish)), tool_calls, has_refusal, ..Facts::default() };
    let body = json!({ "choices": [{ "index": 0, "message": message }] }).to_string().into();
    let response = Response { body: &body, facts: &facts, tool_calls: Some(ToolVerdict::Valid), max_output: 1, has_format: true };
    inspect(&call, &response).map(|inspection| inspection.defect)
}

#[test]
fn only_long_texts_have_a_token_ratio() {
    let long: String = (100..300).map(|number| format!("{number} ")).collect();
    assert_eq!(found(json!({}), &long, "stop", 400).unwrap().output_ratio, Some(2.0));
    assert_eq!(found(json!({}), "Short.", "stop", 400).unwrap().output_ratio, None);
}
