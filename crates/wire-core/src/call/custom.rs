//! Custom tools of a chat completion, and how to replace them by functions.

use bytes::Bytes;
use serde::Deserialize;
use serde_json::value::RawValue;
use tidegate_json::{
    Edits, Json, JsonStr,
    scan::{Kind, ScanError, Span},
};

use super::{Body, ChatCall, JsonField, not_json, value::Value};
use crate::{
    custom::{self, Format},
    error::RequestError,
    field::Field,
};

/// The names of the custom tools, which take a text.
pub(super) fn names(tools: Value<'_>) -> Result<Vec<Box<str>>, RequestError> {
    let mut names = Vec::new();
    for tool in tools.body.objects(tools.span.start).map_err(not_json)? {
        if let Some(custom) = custom_in(tools.body, &tools.body.fields(tool).map_err(not_json)?) {
            let name: Option<Named<'_>> = tidegate_json::from_str(custom.text(tools.body)).ok();
            names.extend(name.map(|custom| custom.name.inner().into()));
        }
    }
    // Each call in the response is looked up by binary search.
    names.sort_unstable();
    Ok(names)
}

impl ChatCall {
    /// The names of the client's custom tools, as written in JSON.
    pub fn custom_tools(&self) -> &[Box<str>] {
        &self.settings.custom_tools
    }

    /// The same request with functions instead of custom tools, for a model that knows only functions; and whether a grammar was replaced by
    /// words. `None` when there is nothing to change.
    pub fn with_functions(&self) -> Result<Option<(Self, bool)>, RequestError> {
        if self.settings.custom_tools.is_empty() {
            return Ok(None);
        }
        let mut edits = Edits::default();
        let spoken = self.put_functions(&mut edits).map_err(not_json)?;
        let body: Bytes = edits.apply(&self.body).concat().into();
        Ok(Some((self.with_body(body)?, spoken)))
    }

    fn put_functions(&self, edits: &mut Edits) -> Result<bool, ScanError> {
        let body = &self.body;
        let mut spoken = false;
        for field in &self.fields {
            match field.field {
                Some(Field::Tools) => {
                    for tool in body.objects(field.value.start)? {
                        if let Some(custom) = custom_in(body, &body.fields(tool)?) {
                            spoken |= replace(body, tool, edits, |json| tool_as_function(custom.text(body), json))?;
                        }
                    }
                }
                Some(Field::ToolChoice) if field.kind == Kind::Object => {
                    if let Some(custom) = custom_in(body, &body.fields(field.value.start)?) {
                        replace(body, field.value.start, edits, |json| {
                            json.string_at("type", "function");
                            json.copy("function", custom.text(body));
                        })?;
                    }
                }
                _ => {}
            }
        }
        for &message in &self.messages.rich {
            let calls = body.fields(message)?.into_iter().find(|field| field.kind == Kind::Array && field.key.is(body, "tool_calls"));
            let Some(calls) = calls else { continue };
            for call in body.objects(calls.value.start)? {
                let call_fields = body.fields(call)?;
                let Some(custom) = custom_in(body, &call_fields) else { continue };
                let id = call_fields.iter().find(|field| field.key.is(body, "id")).map(|field| field.value.text(body));
                replace(body, call, edits, |json| call_of_function(id, custom.text(body), json))?;
            }
        }
        Ok(spoken)
    }
}

/// The span of the `custom` object of a tool, a call or a choice, if it is of that type.
fn custom_in(body: &Body, fields: &[JsonField]) -> Option<Span> {
    let is_custom = fields.iter().any(|field| field.key.is(body, "type") && field.value.of(body) == KIND);
    let custom = fields.iter().find(|field| field.kind == Kind::Object && field.key.is(body, "custom"))?;
    is_custom.then_some(custom.value)
}

/// Replaces the object at `at` by another one.
fn replace<T>(body: &Body, at: usize, edits: &mut Edits, write: impl FnOnce(&mut Json<'_>) -> T) -> Result<T, ScanError> {
    let mut out = bytes::BytesMut::new();
    let mut json = Json::new(&mut out);
    json.open_object();
    let said = write(&mut json);
    json.close_object();
    edits.replace(body.span(at)?, out);
    Ok(said)
}

/// Writes a custom tool as a function. Returns whether the tool had a grammar.
fn tool_as_function(custom: &str, json: &mut Json<'_>) -> bool {
    let mut spoken = false;
    json.string_at("type", "function");
    json.object_at("function");
    // If a tool has no name, the provider will reject it.
    if let Ok(tool) = tidegate_json::from_str::<Named<'_>>(custom) {
        json.literal_at("name", tool.name);
        spoken = custom::describe(tool.description, tool.format.as_ref(), json);
    }
    json.close_object();
    spoken
}

fn call_of_function(id: Option<&str>, custom: &str, json: &mut Json<'_>) {
    if let Some(id) = id {
        json.copy("id", id);
    }
    json.string_at("type", "function");
    json.object_at("function");
    if let Ok(call) = tidegate_json::from_str::<Named<'_>>(custom) {
        json.literal_at("name", call.name);
        json.string_at("arguments", &custom::arguments(call.input.map_or("\"\"", RawValue::get)));
    }
    json.close_object();
}

/// A custom tool, or a call of one.
#[derive(Deserialize)]
struct Named<'a> {
    #[serde(borrow)]
    name: JsonStr<'a>,
    #[serde(borrow, default)]
    description: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    format: Option<Format<'a>>,
    #[serde(borrow, default)]
    input: Option<&'a RawValue>,
}

const KIND: &[u8] = b"\"custom\"";
