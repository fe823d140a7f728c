//! Looks for defects in one response, without a judge. The work is linear in the sizes of request and response.

mod output;
mod text;

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::de::IgnoredAny;
use serde_json::Value;
use serde_json::value::RawValue;
use tidegate_wire::{Api, Call, Facts, FinishReason, ResponseFormat, TextRole, ToolVerdict, violates_schema};

pub(crate) use self::output::Output;
use tidegate_quality::Defect;

/// A complete response, as its client received it.
#[derive(Debug, Clone, Copy)]
pub struct Response<'a> {
    /// The body, or the events of a stream.
    pub body: &'a Bytes,
    /// What was noted while it passed.
    pub facts: &'a Facts,
    /// The verdict on its tool calls, if they could be validated.
    pub tool_calls: Option<ToolVerdict>,
    /// The most tokens that client, endpoint and context allowed. Without a limit from the client, the least that a provider would choose.
    pub max_output: u32,
    /// The endpoint was asked for the response format as the client gave it.
    pub has_format: bool,
}

/// What was found.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Inspection {
    /// `None` for a valid response.
    pub defect: Option<Defect>,
    /// See [`Sample`](tidegate_quality::Sample).
    pub input_ratio: Option<f32>,
    /// See [`Sample`](tidegate_quality::Sample).
    pub output_ratio: Option<f32>,
}

/// `None` if it is unknown whether the response is usable: it was filtered, is not only text and tool calls, or these cannot be judged.
#[must_use]
pub fn inspect(call: &Call, response: &Response<'_>) -> Option<Inspection> {
    let facts = response.facts;
    let has_server_tools = call.paid_options().is_some_and(|asked| !asked.tools.is_empty() || asked.warms_cache || asked.compacts);
    let wants_media = call.setting("modalities").is_some_and(|kinds| kinds.contains("audio") || kinds.contains("image"));
    if facts.finish_reason == Some(FinishReason::ContentFilter) || facts.has_refusal || has_server_tools || wants_media {
        return None;
    }
    let output = Output::of(call, response.body)?;
    let usage = facts.usage.as_ref();
    let inputs = call.inputs();
    let is_plain = !(inputs.image || inputs.file || inputs.audio || inputs.video) && call.setting("previous_response_id").is_none();
    let ratio = |reported: u64, estimate: usize| (estimate >= LEAST_TOKENS && reported > 0).then(|| reported as f32 / estimate as f32);
    let is_visible = facts.tool_calls == 0 && output.reasoning.is_empty() && usage.is_some_and(|usage| usage.reasoning_tokens == 0);
    Some(Inspection {
        defect: judge(call, response, &output)?,
        input_ratio: usage.filter(|_| is_plain).and_then(|usage| ratio(usage.prompt_tokens, call.prompt_tokens_estimate() as usize)),
        output_ratio: usage.filter(|_| is_visible).and_then(|usage| ratio(usage.completion_tokens, output.text.len() / BYTES_PER_TOKEN)),
    })
}

/// Whether it has reached its limit before any text, or in a call or JSON. That is no fault of its endpoint, but a model that does so is of no use.
#[must_use]
pub fn is_unanswered(call: &Call, body: &Bytes, facts: &Facts) -> bool {
    let is_cut = facts.finish_reason == Some(FinishReason::Length);
    is_cut && Output::of(call, body).is_some_and(|output| !is_plain_text(call, facts, &output.text))
}

fn is_plain_text(call: &Call, facts: &Facts, text: &str) -> bool {
    let is_json = matches!(call.response_format(), Some(ResponseFormat::JsonObject | ResponseFormat::JsonSchema));
    !text.trim().is_empty() && facts.tool_calls == 0 && !is_json
}

/// `Some(None)` for a valid response.
fn judge(call: &Call, response: &Response<'_>, output: &Output) -> Option<Option<Defect>> {
    let facts = response.facts;
    let text = &*output.text;
    let native = facts.native_finish_reason.as_deref().unwrap_or_default().to_ascii_lowercase();
    // Some hosts report a call that the client's limit has cut as complete.
    let is_at_limit = call.max_output().zip(facts.usage.as_ref()).is_some_and(|(most, usage)| usage.completion_tokens == u64::from(most));
    let finish_reason = if is_at_limit && facts.tool_calls > 0 { Some(FinishReason::Length) } else { facts.finish_reason };
    if is_loop(call, output, finish_reason == Some(FinishReason::Length)) {
        return Some(Some(Defect::Loop));
    }
    // The client has written the beginning, and the text alone need not be whole.
    if call.is_prefilled() && facts.finish_reason != Some(FinishReason::Error) && facts.tool_calls == 0 {
        return None;
    }
    if is_garbled(call, output) {
        return Some(Some(Defect::Garbled));
    }
    let defect = match finish_reason {
        Some(FinishReason::Error) if native.contains("call") => Defect::InvalidToolCall,
        Some(FinishReason::Error) if native.contains("repetition") => Defect::Loop,
        Some(FinishReason::Error) => Defect::Truncated,
        Some(FinishReason::Length) => {
            let tokens = facts.usage.as_ref().map(|usage| usage.completion_tokens);
            let tokens = tokens.filter(|tokens| text.len() as u64 <= tokens.saturating_add(1).saturating_mul(MOST_BYTES_PER_TOKEN))?;
            let most = u64::from(response.max_output);
            let is_early = tokens < most / 2 && tokens + REASONING_STEP < most;
            // The old completions have a default of 16 tokens.
            let is_explained = ["context", "pause", "continuation"].iter().any(|word| native.contains(word))
                || (call.api() == Api::Completions && call.max_output().is_none());
            if is_early && !is_explained {
                return Some(Some(Defect::Truncated));
            }
            // Reasoning may have used up the limit, and a call or JSON that was cut cannot be validated.
            return is_plain_text(call, facts, text).then_some(None);
        }
        _ if facts.tool_calls > 0 => return Some((response.tool_calls? != ToolVerdict::Valid).then_some(Defect::InvalidToolCall)),
        reason if reason == Some(FinishReason::ToolCalls) || requires_a_call(call) => Defect::InvalidToolCall,
        _ if text.trim().is_empty() => Defect::Empty,
        _ if response.has_format && violates_format(call, text) => Defect::SchemaViolation,
        _ => return Some(None),
    };
    let is_failure = facts.finish_reason == Some(FinishReason::Error);
    let has_other = facts.has_untranslated || output::has_other_content(response.body);
    // Claude says nothing if a tool has done all that was asked.
    let may_be_done = defect == Defect::Empty && native == "end_turn" && call.turn().follows_result;
    let is_unknown = !is_failure && (has_other || may_be_done || may_be_cut_by_stop(call, &native, output, defect));
    (!is_unknown).then_some(Some(defect))
}

/// A call that is complete may well have repetitive data, so arguments count only in a response that has reached its limit.
fn is_loop(call: &Call, output: &Output, is_cut: bool) -> bool {
    let arguments = output.arguments.last().filter(|_| is_cut);
    let end = arguments.unwrap_or(if output.text.trim().is_empty() { &output.reasoning } else { &output.text });
    text::repeated_tail(end, if is_cut { CUT_LOOP } else { ENDED_LOOP })
        .is_some_and(|phrases| !in_prompt(call, |role, prompt| text::asks_to_repeat(prompt, &phrases, role == TextRole::User)))
}

/// A marker in the model's earlier turns is no excuse, because it has leaked there too.
fn is_garbled(call: &Call, output: &Output) -> bool {
    let is_of_model = |role| matches!(role, TextRole::Assistant | TextRole::Reasoning | TextRole::ToolArguments);
    let markers: BTreeSet<&str> = output.visible().flat_map(text::leaked_markers).collect();
    markers.into_iter().take(MOST_MARKERS).any(|marker| !in_prompt(call, |role, prompt| !is_of_model(role) && prompt.contains(marker)))
}

fn in_prompt(call: &Call, is_found: impl Fn(TextRole, &str) -> bool) -> bool {
    call.texts().is_ok_and(|texts| texts.iter().any(|prompt| is_found(prompt.info.role, &prompt.text)))
}

/// Most providers do not say whether one of the client's stop sequences has ended a response. That may be in its reasoning, or at its first tag.
fn may_be_cut_by_stop(call: &Call, native: &str, Output { text, reasoning, .. }: &Output, defect: Defect) -> bool {
    let stop =
        ["stop", "stop_sequences"].iter().find_map(|name| tidegate_json::from_str::<Value>(call.setting(name)?).ok()).unwrap_or_default();
    let mut sequences = stop.as_array().map_or(std::slice::from_ref(&stop), Vec::as_slice).iter().filter_map(Value::as_str).peekable();
    let is_unfinished_json =
        || text.trim_start().starts_with(['{', '[']) && tidegate_json::from_str::<IgnoredAny>(text).is_err_and(|error| error.is_eof());
    match defect {
        _ if sequences.peek().is_none() => false,
        Defect::SchemaViolation => is_unfinished_json(),
        _ => native == "stop_sequence" || !reasoning.is_empty() || sequences.any(|one| one.trim().is_empty() || one.contains("think")),
    }
}

fn requires_a_call(call: &Call) -> bool {
    let choice = call.setting("tool_choice").filter(|_| call.has_tools()).and_then(|json| tidegate_json::from_str::<Value>(json).ok());
    choice.is_some_and(|choice| {
        let modes = [&choice, &choice["type"], &choice["mode"], &choice["allowed_tools"]["mode"]];
        modes.into_iter().any(|mode| matches!(mode.as_str(), Some("required" | "any" | "tool" | "function")))
    })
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
/// OpenAI rounds the tokens of reasoning down to a multiple of this.
const REASONING_STEP: u64 = 64;
/// With more, the count cannot be right.
const MOST_BYTES_PER_TOKEN: u64 = 32;
/// Each is a search of the prompt.
const MOST_MARKERS: usize = 8;
/// In shorter texts, the chat template and rounding weigh too much.
const LEAST_TOKENS: usize = 100;
/// Only ratios between endpoints matter, so any constant would do.
const BYTES_PER_TOKEN: usize = 4;

#[cfg(test)]
mod tests;
