//! Functions, tools that Google runs itself, and which functions may or must be called.

use std::{borrow::Cow, collections::HashSet};

use tidegate_json::{Json, scan::Checked};

use super::{
    object::{elements, fields, string},
    schema,
};
use crate::model::{at::At, call::Untranslatable, error::RequestError};

/// Which functions may or must be called.
#[derive(Default)]
pub(super) struct Choice<'a> {
    /// The mode in capital letters.
    mode: String,
    /// The functions that may be called; all if this is empty.
    allowed: Vec<Cow<'a, str>>,
}

impl Choice<'_> {
    /// Whether all functions are offered. Chat completions can force one function by name; if several are allowed, only these are offered.
    pub(super) fn offers_all(&self) -> bool {
        self.allowed.is_empty() || (self.mode == "ANY" && self.allowed.len() == 1)
    }
}

/// Reads `toolConfig`.
pub(super) fn read_config<'a>(raw: Checked<'a>, lost: &mut Untranslatable) -> Result<Choice<'a>, RequestError> {
    let top = At::Top("toolConfig");
    let mut choice = Choice::default();
    for (name, value) in fields(raw, &top)? {
        if name != "functionCallingConfig" {
            lost.note("toolConfig");
            continue;
        }
        let config = At::JsonField(&top, &name);
        for (name, value) in fields(value, &config)? {
            let at = At::JsonField(&config, &name);
            match &*name {
                "mode" => {
                    choice.mode = string(value, &at)?.decode().to_ascii_uppercase();
                    if !["AUTO", "ANY", "NONE", "VALIDATED", "MODE_UNSPECIFIED"].contains(&&*choice.mode) {
                        return Err(at.invalid("must be one of AUTO, ANY, NONE, VALIDATED"));
                    }
                }
                "allowedFunctionNames" => {
                    for (index, name) in elements(value, &at)?.enumerate() {
                        choice.allowed.push(string(name, &At::Element(&at, index))?.decode());
                    }
                }
                _ => lost.note("toolConfig"),
            }
        }
    }
    Ok(choice)
}

/// Writes `tools`, `tool_choice` and `web_search_options` into the open chat request.
pub(super) fn write(
    raw: Option<Checked<'_>>,
    choice: &Choice<'_>,
    json: &mut Json<'_>,
    lost: &mut Untranslatable,
) -> Result<(), RequestError> {
    let named = choice.allowed.as_slice();
    let allowed: HashSet<&str> = named.iter().map(|name| &**name).collect();
    let is_offered = |name: &str| choice.offers_all() || allowed.contains(name);
    if let Some(raw) = raw {
        let top = At::Top("tools");
        let mut searches = false;
        json.array_at("tools");
        for (index, tool) in elements(raw, &top)?.enumerate() {
            let at = At::Element(&top, index);
            for (name, value) in fields(tool, &at)? {
                let at = At::JsonField(&at, &name);
                match &*name {
                    "functionDeclarations" => {
                        for (index, function) in elements(value, &at)?.enumerate() {
                            write_function(function, &is_offered, &At::Element(&at, index), json, lost)?;
                        }
                    }
                    "googleSearch" | "googleSearchRetrieval" => {
                        searches = true;
                        if !fields(value, &at)?.is_empty() {
                            lost.note("tools");
                        }
                    }
                    // Tools that Google runs itself.
                    other => {
                        lost.server_tool(other, value.get());
                        lost.note("tools");
                    }
                }
            }
        }
        json.close_array();
        if searches {
            json.object_at("web_search_options");
            json.close_object();
        }
    }
    match (&*choice.mode, named) {
        ("ANY", [name]) => {
            json.object_at("tool_choice");
            json.string_at("type", "function");
            json.object_at("function");
            json.string_at("name", name);
            json.close_object();
            json.close_object();
        }
        ("ANY", _) => json.string_at("tool_choice", "required"),
        ("NONE", _) => json.string_at("tool_choice", "none"),
        _ => {}
    }
    Ok(())
}

fn write_function(
    raw: Checked<'_>,
    is_offered: &dyn Fn(&str) -> bool,
    at: &At<'_>,
    json: &mut Json<'_>,
    lost: &mut Untranslatable,
) -> Result<(), RequestError> {
    let mut name = None;
    let mut description = None;
    let mut parameters = None;
    for (field, value) in fields(raw, at)? {
        let at = At::JsonField(at, &field);
        match &*field {
            "name" => name = Some(string(value, &at)?),
            "description" => description = Some(string(value, &at)?),
            "parameters" => parameters = Some(schema::translated(&value, &at)?.into()),
            "parametersJsonSchema" => parameters = Some(Cow::Borrowed(value.get())),
            "behavior" if value == "\"BLOCKING\"" => {}
            // The schema of the function's result, and whether the model waits for it.
            _ => lost.note("tools"),
        }
    }
    let name = name.ok_or_else(|| At::JsonField(at, "name").invalid("is required"))?;
    if !is_offered(&name.decode()) {
        return Ok(());
    }
    json.open_object();
    json.string_at("type", "function");
    json.object_at("function");
    json.literal_at("name", name);
    if let Some(description) = description {
        json.literal_at("description", description);
    }
    if let Some(parameters) = parameters {
        json.key("parameters");
        json.raw(&parameters);
    }
    json.close_object();
    json.close_object();
    Ok(())
}
