//! Finds the tool calls of a non-streamed response, for validation.

use serde::Deserialize;
use tidegate_json::{JsonStr, Text};

use super::tools::flat_name;
use crate::model::{content::Fragment, tools::ToolCalls};

/// Adds the tool calls of `body` to `calls`. A body that cannot be parsed has none.
pub(crate) fn read_tool_calls(body: &[u8], calls: &mut ToolCalls) {
    let items = tidegate_json::from_slice(body).map_or_else(|_| Vec::new(), |response: Response<'_>| response.output);
    for (index, item) in (0..).zip(&items) {
        let Some(name) = item.name else { continue };
        let arguments = match &*item.kind {
            "function_call" => item.arguments.map_or(Fragment::Json("{}"), Fragment::Literal),
            "custom_tool_call" => Fragment::Input(JsonStr::EMPTY),
            _ => continue,
        };
        match item.namespace {
            None => calls.begins(index, name),
            // The request's tools have a single name each, without a namespace.
            Some(namespace) => {
                let flat = serde_json::Value::from(flat_name(&namespace.decode(), &name.decode())).to_string();
                if let Ok(name) = tidegate_json::from_str(&flat) {
                    calls.begins(index, name);
                }
            }
        }
        calls.continues(index, arguments);
    }
}

#[derive(Deserialize)]
struct Response<'a> {
    #[serde(borrow)]
    output: Vec<Item<'a>>,
}

/// An item of a response.
#[derive(Deserialize)]
struct Item<'a> {
    #[serde(borrow, rename = "type")]
    kind: Text<'a>,
    #[serde(borrow, default)]
    name: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    namespace: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    arguments: Option<JsonStr<'a>>,
}
