//! Merges a preset into a request: the preset supplies the fields that the request omits.

use std::collections::HashSet;

use serde_json::value::RawValue;
use tidegate_json::{
    Json,
    scan::{Cursor, Kind, Span},
};

use super::{ChatCall, not_json};
use crate::{error::RequestError, field::Field, limits::MAX_OPTIONS};

/// The preset's name for a system prompt. It is put before the messages of a request that has no system message.
const SYSTEM_PROMPT: &str = "system_prompt";

/// Fields of `provider` that say how data may be used.
const DATA_POLICY: [&str; 3] = ["data_region", "data_collection", "zdr"];

/// A model name that stands for a whole preset; the preset's model replaces it.
const PRESET_MODEL: &str = "@preset/";

impl ChatCall {
    /// Merges a preset, given as a JSON object. The merge is shallow, and the request wins. There are three exceptions: `tools` are united by
    /// name; rules about data stay in force unless the request sets them again; and a `system_prompt` of the preset is used only if the request
    /// has no system message. The request's `preset` field is removed, because it has no further use.
    pub fn with_preset(&self, fields: &str) -> Result<Self, RequestError> {
        let preset = fields.as_bytes();
        let preset_fields = read_fields(preset)?;
        let mut body = Vec::with_capacity(self.body.len() + preset.len());
        body.push(b'{');
        let mut out = Json::new(&mut body);
        let preset_model = self.model().is_some_and(|model| model.starts_with(PRESET_MODEL));
        for field in &self.fields {
            let replaced =
                field.kind == Kind::Null || field.field == Some(Field::Preset) || (field.field == Some(Field::Model) && preset_model);
            if replaced {
                continue;
            }
            let theirs = |name: &str| preset_fields.iter().find(|(key, kind, _)| key == name && *kind != Kind::Null);
            let name = field.key.decode(&self.body);
            let value = out.escaped_key(&name);
            match field.field {
                Some(Field::Tools) if let Some((_, Kind::Array, tools)) = theirs("tools") => {
                    unite_tools(value, field.value.of(&self.body), tools.of(preset))?;
                }
                Some(Field::Messages)
                    if let Some((_, Kind::String, prompt)) = theirs(SYSTEM_PROMPT)
                        && !self.messages.has_system() =>
                {
                    value.extend_from_slice(b"[{\"role\":\"system\",\"content\":");
                    value.extend_from_slice(prompt.of(preset));
                    value.extend_from_slice(b"},");
                    // The array is not empty and starts with its bracket.
                    value.extend_from_slice(&field.value.of(&self.body)[1..]);
                }
                Some(Field::Provider) if let Some((_, Kind::Object, policy)) = theirs("provider") => {
                    keep_policy(value, field.value.of(&self.body), policy.of(preset))?;
                }
                _ => value.extend_from_slice(field.value.of(&self.body)),
            }
        }
        for (name, kind, value) in &preset_fields {
            let given = match name.as_str() {
                SYSTEM_PROMPT | "messages" | "preset" => true,
                "model" if preset_model => false,
                "max_tokens" | "max_completion_tokens" => self.field("max_tokens").or(self.field("max_completion_tokens")).is_some(),
                "reasoning_effort" => self.field("reasoning_effort").or(self.field("reasoning")).is_some(),
                name => self.field(name).is_some(),
            };
            if !given && *kind != Kind::Null {
                out.escaped_key(name).extend_from_slice(value.of(preset));
            }
        }
        body.push(b'}');
        self.with_body(body.into())
    }
}

fn read_fields(object: &[u8]) -> Result<Vec<(String, Kind, Span)>, RequestError> {
    let broken = |error| RequestError { param: Some("preset".to_owned()), ..not_json(error) };
    let mut fields = Vec::new();
    let mut cursor = Cursor::open(object).map_err(broken)?;
    let mut pull = cursor.enter_object().map_err(broken)?;
    while let Some(key) = cursor.next_key(&mut pull).map_err(broken)? {
        let kind = cursor.kind().map_err(broken)?;
        fields.push((key.decode(object).into_owned(), kind, cursor.skip().map_err(broken)?));
    }
    cursor.finish().map_err(broken)?;
    Ok(fields)
}

/// Writes the request's `provider`, and adds the preset's rules about data where the request has none: a request that sorts by price does not ask
/// for another region.
fn keep_policy(out: &mut Vec<u8>, ours: &[u8], theirs: &[u8]) -> Result<(), RequestError> {
    let parse = |provider: &[u8]| -> Result<serde_json::Map<String, serde_json::Value>, RequestError> {
        tidegate_json::from_slice(provider).map_err(|_| RequestError::invalid("provider", "`provider` must be an object"))
    };
    let mut ours = parse(ours)?;
    let theirs = parse(theirs)?;
    for (name, value) in theirs.into_iter().filter(|(name, _)| DATA_POLICY.contains(&name.as_str())) {
        if ours.get(&name).is_none_or(serde_json::Value::is_null) {
            ours.insert(name, value);
        }
    }
    out.extend_from_slice(serde_json::Value::Object(ours).to_string().as_bytes());
    Ok(())
}

/// Writes the request's tools, then those tools of the preset that the request does not have. Tools are the same if they have the same function
/// name, or, without a name, the same definition.
fn unite_tools(out: &mut Vec<u8>, ours: &[u8], theirs: &[u8]) -> Result<(), RequestError> {
    let parse = |tools| -> Result<Vec<&RawValue>, RequestError> {
        tidegate_json::from_slice(tools).map_err(|_| RequestError::invalid("tools", "`tools` must be an array"))
    };
    let known: HashSet<String> = parse(ours)?.into_iter().map(identity).collect();
    let mut comma = !known.is_empty();
    let body = ours.strip_suffix(b"]").unwrap_or(ours);
    out.extend_from_slice(body.trim_ascii_end());
    for tool in parse(theirs)? {
        if known.contains(&identity(tool)) {
            continue;
        }
        if comma {
            out.push(b',');
        }
        comma = true;
        out.extend_from_slice(tool.get().as_bytes());
    }
    out.push(b']');
    Ok(())
}

/// The function name of a tool, or else its definition. Whitespace is ignored in a definition that is small enough to parse into a tree.
fn identity(tool: &RawValue) -> String {
    #[derive(serde::Deserialize)]
    struct Tool {
        function: Function,
    }
    #[derive(serde::Deserialize)]
    struct Function {
        name: String,
    }

    let text = tool.get();
    match tidegate_json::from_str::<Tool>(text) {
        Ok(tool) => tool.function.name,
        Err(_) if text.len() > MAX_OPTIONS => text.to_owned(),
        Err(_) => tidegate_json::from_str::<serde_json::Value>(text).map_or_else(|_| text.to_owned(), |tool| tool.to_string()),
    }
}
