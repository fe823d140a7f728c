//! Finds the tool calls of a non-streamed response, for validation.

use serde::Deserialize;
use serde_json::value::RawValue;
use tidegate_json::JsonStr;

use crate::model::tools::ToolCalls;

/// Adds the tool calls of `body` to `calls`. A body that cannot be parsed has none.
pub(crate) fn read_tool_calls(body: &[u8], calls: &mut ToolCalls) {
    let candidates = tidegate_json::from_slice(body).map_or_else(|_| Vec::new(), |response: Generated<'_>| response.candidates);
    let parts = candidates.into_iter().next().map_or_else(Vec::new, |candidate| candidate.content.parts);
    for (index, call) in (0..).zip(parts.iter().filter_map(|part| part.call.as_ref())) {
        calls.with_object(index, call.name, call.args);
    }
}

/// A response. Only its first candidate is validated.
#[derive(Deserialize)]
struct Generated<'a> {
    #[serde(borrow, default)]
    candidates: Vec<Candidate<'a>>,
}

#[derive(Deserialize)]
struct Candidate<'a> {
    #[serde(borrow, default)]
    content: Content<'a>,
}

#[derive(Deserialize, Default)]
struct Content<'a> {
    #[serde(borrow, default)]
    parts: Vec<Part<'a>>,
}

#[derive(Deserialize)]
struct Part<'a> {
    #[serde(borrow, default, rename = "functionCall")]
    call: Option<FunctionCall<'a>>,
}

#[derive(Deserialize)]
struct FunctionCall<'a> {
    #[serde(borrow)]
    name: JsonStr<'a>,
    #[serde(borrow, default)]
    args: Option<&'a RawValue>,
}
