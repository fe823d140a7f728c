//! Tool definitions, and which tools may or must be called.

use serde::Deserialize;
use serde_json::value::RawValue;
use tidegate_json::{JsonStr, Text};

use super::message::CacheControl;
use crate::{custom::Format, error::RequestError};

/// One entry of `tools`.
#[derive(Debug, Deserialize)]
pub struct Tool<'a> {
    #[serde(borrow, rename = "type", default)]
    kind: Option<Text<'a>>,
    #[serde(borrow, default)]
    function: Option<FunctionTool<'a>>,
    #[serde(borrow, default)]
    custom: Option<CustomTool<'a>>,
    #[serde(borrow, default)]
    pub cache_control: Option<CacheControl<'a>>,
}

/// A function that the client runs.
#[derive(Debug, Deserialize)]
pub struct FunctionTool<'a> {
    #[serde(borrow)]
    pub name: JsonStr<'a>,
    #[serde(borrow, default)]
    pub description: Option<JsonStr<'a>>,
    /// JSON Schema of the arguments, in the client's own property order.
    #[serde(borrow, default)]
    pub parameters: Option<&'a RawValue>,
    #[serde(default)]
    pub strict: Option<bool>,
}

/// A custom tool: it takes a text, and the client runs it.
#[derive(Debug, Deserialize)]
pub struct CustomTool<'a> {
    #[serde(borrow)]
    pub name: JsonStr<'a>,
    #[serde(borrow, default)]
    pub description: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub format: Option<Format<'a>>,
}

impl<'a> Tool<'a> {
    /// The custom tool, if it is one.
    pub fn custom(&self) -> Option<&CustomTool<'a>> {
        self.custom.as_ref().filter(|_| self.kind.as_deref() == Some("custom"))
    }

    /// The function; `index` is the tool's index in the client's list.
    pub fn function(&self, index: usize) -> Result<&FunctionTool<'a>, RequestError> {
        match (&self.function, self.kind.as_deref()) {
            (Some(function), None | Some("function")) => Ok(function),
            _ => Err(RequestError::invalid(format!("tools[{index}].type"), "this model can only be given tools of type function")),
        }
    }
}

/// Which tools may or must be called.
#[derive(Debug)]
pub enum ToolChoice<'a> {
    Auto,
    None,
    Required,
    /// The named tool, a function or a custom tool.
    Named(JsonStr<'a>),
}

impl<'a> ToolChoice<'a> {
    /// An instruction to call a tool, for a model that cannot be forced to. `None` if no call is required.
    pub fn in_words(&self) -> Option<String> {
        match self {
            ToolChoice::Auto | ToolChoice::None => None,
            ToolChoice::Required => Some("Answer with a call of one of the tools.".to_owned()),
            ToolChoice::Named(name) => Some(format!("Answer with a call of the tool `{}`.", name.decode())),
        }
    }

    /// Reads the word or the object.
    pub fn parse(raw: &'a RawValue) -> Result<ToolChoice<'a>, RequestError> {
        #[derive(Deserialize)]
        struct Named<'a> {
            #[serde(borrow, default)]
            function: Option<Name<'a>>,
            #[serde(borrow, default)]
            custom: Option<Name<'a>>,
        }
        #[derive(Deserialize)]
        struct Name<'a> {
            #[serde(borrow)]
            name: JsonStr<'a>,
        }

        let invalid = || RequestError::invalid("tool_choice", "expected auto, none, required or a named function");
        if let Some(word) = JsonStr::from_raw(raw) {
            return match &*word.decode() {
                "auto" => Ok(ToolChoice::Auto),
                "none" => Ok(ToolChoice::None),
                "required" | "any" => Ok(ToolChoice::Required),
                _ => Err(invalid()),
            };
        }
        let named: Named<'a> = tidegate_json::from_str(raw.get()).map_err(|_| invalid())?;
        named.function.or(named.custom).map(|tool| ToolChoice::Named(tool.name)).ok_or_else(invalid)
    }
}
