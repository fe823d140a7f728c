//! Looks for defects in one response, without a judge. The work is linear in the sizes of request and response.

mod text;

use bytes::Bytes;
use serde_json::Value;
use serde_json::value::RawValue;
use tidegate_wire::{
    Call, EventTemplate, Facts, FinishReason, Framing, ResponseFormat, TextForm, TextInfo, TextRole, ToolVerdict, violates_schema,
};

use crate::sample::Defect;

/// A complete response, as its client received it.
#[derive(Debug, Clone, Copy)]
pub struct Response<'a> {
    /// The body, or the events of a stream.
    pub body: &'a Bytes,
    /// What was noted while it passed.
    pub facts: &'a Facts,
    /// The verdict on its tool calls, if they could be validated.
    pub tool_calls: Option<ToolVerdict>,
    /// The most tokens that client, endpoint and context allowed. `None` if the client set no limit, so that the provider chose one.
    pub max_output: Option<u32>,
    /// The endpoint was asked for the response format as the client gave it.
    pub has_format: bool,
}

/// What was found.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Inspection {
    /// `None` for a valid response.
    pub defect: Option<Defect>,
    /// See [`Sample`](crate::Sample).
    pub input_ratio: Option<f32>,
    /// See [`Sample`](crate::Sample).
    pub output_ratio: Option<f32>,
}

/// `None` if the response says nothing about its endpoint: it was filtered, or is not only text and tool calls.
#[must_use]
pub fn inspect(call: &Call, response: &Response<'_>) -> Option<Inspection> {
    let facts = response.facts;
    let has_server_tools = call.paid_options().is_some_and(|asked| !asked.tools.is_empty() || asked.warms_cache || asked.compacts);
    if facts.finish_reason == Some(FinishReason::ContentFilter) || has_server_tools || call.setting("modalities").is_some() {
        return None;
    }
    let (text, reasoning) = output(call, response.body)?;
    let usage = facts.usage.as_ref();
    let inputs = call.inputs();
    let is_plain = !(inputs.image || inputs.file || inputs.audio || inputs.video) && call.setting("previous_response_id").is_none();
    let ratio = |reported: u64, estimate: usize| (estimate >= LEAST_TOKENS && reported > 0).then(|| reported as f32 / estimate as f32);
    let is_visible = facts.tool_calls == 0 && reasoning.is_empty() && usage.is_some_and(|usage| usage.reasoning_tokens == 0);
    Some(Inspection {
        defect: defect(call, response, &text, &reasoning),
        input_ratio: usage.filter(|_| is_plain).and_then(|usage| ratio(usage.prompt_tokens, call.prompt_tokens_estimate() as usize)),
        output_ratio: usage.filter(|_| is_visible).and_then(|usage| ratio(usage.completion_tokens, text.len() / BYTES_PER_TOKEN)),
    })
}

/// The text and the reasoning.
pub(crate) fn output(call: &Call, body: &Bytes) -> Option<(String, String)> {
    let (mut text, mut reasoning) = (String::new(), String::new());
    let mut add = |info: TextInfo, part: &str| match info.role {
        _ if call.stream() && info.form != TextForm::Delta => {}
        TextRole::Assistant => text.push_str(part),
        TextRole::Reasoning => reasoning.push_str(part),
        _ => {}
    };
    if call.stream() {
        // The JSON of an event is on one line. Most are like the one before, and need no parsing.
        let mut template: Option<EventTemplate> = None;
        for line in Framing::Array.events(body).filter(|line| line.contains(&b'{')) {
            if let Some((info, found)) = template.as_ref().and_then(|template| Some((template.info, template.read(&line)?))) {
                add(info, &found.text);
                continue;
            }
            let texts = call.api().stream_texts(line).ok()?;
            texts.iter().for_each(|part| add(part.info, &part.text));
            template = texts.template();
        }
    } else {
        call.api().response_texts(body.clone()).ok()?.iter().for_each(|part| add(part.info, &part.text));
    }
    Some((text, reasoning))
}

fn defect(call: &Call, response: &Response<'_>, text: &str, reasoning: &str) -> Option<Defect> {
    let (facts, native) = (response.facts, response.facts.native_finish_reason.as_deref().unwrap_or_default().to_ascii_lowercase());
    let is_in_prompt =
        |parts: &[&str]| call.texts().is_ok_and(|texts| texts.iter().any(|prompt| parts.iter().any(|part| prompt.text.contains(part))));
    let is_cut = facts.finish_reason == Some(FinishReason::Length);
    let repeated = text::repeated_tail(if text.is_empty() { reasoning } else { text }, if is_cut { CUT_LOOP } else { ENDED_LOOP });
    if repeated.is_some_and(|phrases| !is_in_prompt(&phrases)) {
        return Some(Defect::Loop);
    }
    if text::leaked_marker(text).is_some_and(|marker| !is_in_prompt(&[marker])) {
        return Some(Defect::Garbled);
    }
    match facts.finish_reason {
        None => Some(Defect::Truncated),
        Some(FinishReason::Error) if native.contains("call") => Some(Defect::InvalidToolCall),
        Some(FinishReason::Error) if native.contains("repetition") => Some(Defect::Loop),
        Some(FinishReason::Error) => Some(Defect::Truncated),
        Some(FinishReason::Length) => {
            let is_early =
                facts.usage.as_ref().zip(response.max_output).is_some_and(|(usage, most)| usage.completion_tokens < u64::from(most / 2));
            let is_explained = ["context", "pause", "continuation"].iter().any(|word| native.contains(word));
            (is_early && !is_explained).then_some(Defect::Truncated)
        }
        Some(_) if facts.tool_calls > 0 => {
            response.tool_calls.filter(|verdict| *verdict != ToolVerdict::Valid).map(|_| Defect::InvalidToolCall)
        }
        Some(reason) if reason == FinishReason::ToolCalls || requires_a_call(call) => Some(Defect::InvalidToolCall),
        // The client's stop sequence may cut anywhere.
        Some(_) if ["stop", "stop_sequences"].iter().any(|name| call.setting(name).is_some_and(|stop| stop.contains('"'))) => None,
        Some(_) if text.trim().is_empty() => Some(Defect::Empty),
        Some(_) => (response.has_format && violates_format(call, text)).then_some(Defect::SchemaViolation),
    }
}

fn requires_a_call(call: &Call) -> bool {
    let choice = call.setting("tool_choice").filter(|_| call.has_tools()).and_then(|json| tidegate_json::from_str::<Value>(json).ok());
    choice.is_some_and(|choice| matches!(choice.as_str().or(choice["type"].as_str()), Some("required" | "any" | "tool" | "function")))
}

fn violates_format(call: &Call, text: &str) -> bool {
    #[derive(serde::Deserialize)]
    struct Chat<'a> {
        #[serde(borrow)]
        response_format: &'a RawValue,
    }
    match call.response_format() {
        Some(ResponseFormat::JsonObject) => violates_schema(&Value::Null, text),
        Some(ResponseFormat::JsonSchema) => {
            let chat = tidegate_json::from_slice::<Chat<'_>>(call.body()).ok();
            let format: Option<Value> = chat.and_then(|chat| tidegate_json::from_str(chat.response_format.get()).ok());
            violates_schema(&format.unwrap_or_default()["json_schema"]["schema"], text)
        }
        Some(ResponseFormat::Text | ResponseFormat::Other) | None => false,
    }
}

/// Bytes that must repeat at the end of a response that reached its limit, and of one that ended by itself.
const CUT_LOOP: usize = 200;
const ENDED_LOOP: usize = 2_000;
/// In shorter texts, the chat template and rounding weigh too much.
const LEAST_TOKENS: usize = 100;
/// Only ratios between endpoints matter, so any constant would do.
const BYTES_PER_TOKEN: usize = 4;

#[cfg(test)]
mod tests;
