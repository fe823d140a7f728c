//! Finds the tool calls of a non-streamed response, for validation.

use serde::Deserialize;
use serde_json::value::RawValue;
use tidegate_json::{JsonStr, Text};

use crate::model::tools::ToolCalls;

/// Adds the tool calls of `body` to `calls`. A body that cannot be parsed has none.
pub(crate) fn read_tool_calls(body: &[u8], calls: &mut ToolCalls) {
    let blocks = tidegate_json::from_slice(body).map_or_else(|_| Vec::new(), |message: Message<'_>| message.content);
    for (index, block) in (0..).zip(&blocks) {
        if let (Some(name), "tool_use") = (block.name, &*block.kind) {
            calls.with_object(index, name, block.input);
        }
    }
}

#[derive(Deserialize)]
struct Message<'a> {
    #[serde(borrow)]
    content: Vec<Block<'a>>,
}

/// A block of a message.
#[derive(Deserialize)]
struct Block<'a> {
    #[serde(borrow, rename = "type")]
    kind: Text<'a>,
    #[serde(borrow, default)]
    name: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    input: Option<&'a RawValue>,
}
