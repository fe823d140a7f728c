//! Cursor's agent posts parts of the Responses and Messages APIs to the chat route, and expects a chat response.

use bytes::Bytes;
use tidegate_json::{Json, scan::Checked};

use crate::{
    model::{
        call::{ChatCall, ReadLimits, Source},
        error::RequestError,
    },
    protocols::{anthropic::client as messages, openai_responses::client as responses},
};

#[inline]
pub(super) fn read_chat(body: Bytes, limits: &ReadLimits) -> Result<Box<ChatCall>, RequestError> {
    match ChatCall::read(body.clone(), limits).map(Box::new) {
        Ok(call) if call.has_mixed_shapes() => rewrite(&Source::read(body, limits)?, limits),
        Err(error) if error.param.as_deref() == Some("messages") => match Source::read(body, limits) {
            Ok(source) if source.has("input") && !source.has("messages") => rewrite(&source, limits),
            _ => Err(error),
        },
        result => result,
    }
}

#[cold]
fn rewrite(source: &Source, limits: &ReadLimits) -> Result<Box<ChatCall>, RequestError> {
    // The size of what the client has sent is checked already.
    let limits = &ReadLimits { max_body: usize::MAX, ..*limits };
    let [history, system] = source.body.checked().pick(["messages", "system"]);
    let mut blocks = history.items().flat_map(|message| message.pick(["content"])[0].items());
    let (translated, translate): (&[&str], fn(&Source, &ReadLimits) -> _) = if !source.has("messages") {
        (&OF_RESPONSES, responses::translate)
    } else if blocks.any(|block| matches!(block.pick(["type"])[0].text().as_deref(), Some("tool_use" | "tool_result" | "image"))) {
        (&["model", "messages", "system"], messages::translate)
    } else {
        (&[], messages::translate)
    };
    let mut body = source.body.room_for_translation();
    let mut json = Json::new(&mut body);
    json.open_object();
    if !translated.is_empty() {
        let fields = source.given().filter(|(name, ..)| translated.contains(&&**name));
        let part = fields.map(|(name, _, value)| format!("\"{name}\":{}", value.get())).collect::<Vec<_>>().join(",");
        let translation = translate(&Source::read(format!("{{{part}}}").into(), limits)?, limits)?;
        translation.lost.needed.map_or(Ok(()), |error| Err(*error))?;
        copy_except(translation.chat.outlined().checked(), &[], &mut json);
    }
    for (name, _, value) in source.given().filter(|(name, ..)| !translated.contains(&&**name)) {
        match &*name {
            "system" if source.has("messages") => {}
            "messages" if source.has("system") => {
                json.copy("messages", &format!(r#"[{{"role":"system","content":{}}},{}"#, system.get(), &value.get()[1..]));
            }
            "tools" if value.starts_with('[') => {
                json.array_at("tools");
                value.items().for_each(|tool| write_tool(tool, &mut json));
                json.close_array();
            }
            "tool_choice" => write_choice(value, source, &mut json),
            _ => json.copy(&name, &value),
        }
    }
    json.close_object();
    ChatCall::read(body.freeze(), limits).map(Box::new)
}

fn write_tool(tool: Checked<'_>, json: &mut Json<'_>) {
    let [kind, name, schema, format, mark, function, custom] =
        tool.pick(["type", "name", "input_schema", "format", "cache_control", "function", "custom"]);
    let kind = match kind.text().as_deref() {
        _ if !is_given(name) || is_given(function) || is_given(custom) => return json.raw(&tool),
        Some("custom") if !is_given(schema) => "custom",
        Some("custom" | "function") | None => "function",
        Some(_) => return json.raw(&tool),
    };
    json.open_object();
    json.string_at("type", kind);
    if is_given(mark) {
        json.copy("cache_control", &mark);
    }
    json.object_at(kind);
    copy_except(tool, &["type", "input_schema", "format", "cache_control"], json);
    if is_given(schema) {
        json.copy("parameters", &schema);
    }
    match format.pick(["syntax", "definition"]).map(Checked::get) {
        _ if !is_given(format) => {}
        ["null", _] => json.copy("format", &format),
        [syntax, text] => json.copy("format", &format!(r#"{{"type":"grammar","grammar":{{"syntax":{syntax},"definition":{text}}}}}"#)),
    }
    json.close_object();
    json.close_object();
}

fn write_choice(choice: Checked<'_>, source: &Source, json: &mut Json<'_>) {
    let [kind, name, is_serial] = choice.pick(["type", "name", "disable_parallel_tool_use"]);
    let named = |kind: &str| format!(r#"{{"type":"{kind}","{kind}":{{"name":{}}}}}"#, name.get());
    match kind.text().as_deref() {
        Some("auto" | "none") => json.copy("tool_choice", &kind),
        Some("any") => json.string_at("tool_choice", "required"),
        Some("tool" | "function") if is_given(name) => json.copy("tool_choice", &named("function")),
        Some("custom") if is_given(name) => json.copy("tool_choice", &named("custom")),
        _ => json.copy("tool_choice", &choice),
    }
    if is_serial.get() == "true" && !source.has("parallel_tool_calls") {
        json.copy("parallel_tool_calls", "false");
    }
}

fn copy_except(object: Checked<'_>, names: &[&str], json: &mut Json<'_>) {
    // It was checked.
    let _ = object.each_field(|name, value| {
        if !names.contains(&&*name) {
            json.copy(&name, &value);
        }
    });
}

fn is_given(value: Checked<'_>) -> bool {
    value.get() != "null"
}

const OF_RESPONSES: [&str; 9] =
    ["model", "input", "instructions", "max_output_tokens", "text", "include", "previous_response_id", "conversation", "client_metadata"];
