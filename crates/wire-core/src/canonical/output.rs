//! The format that the response's text must have.

use serde::Deserialize;
use serde_json::value::RawValue;
use tidegate_json::{JsonStr, Text};

use crate::error::RequestError;

/// The `response_format` object.
#[derive(Debug, Deserialize)]
pub struct OutputFormat<'a> {
    #[serde(borrow, rename = "type")]
    kind: Text<'a>,
    #[serde(borrow, default)]
    json_schema: Option<NamedSchema<'a>>,
}

/// A JSON Schema under a name.
#[derive(Debug, Deserialize)]
pub struct NamedSchema<'a> {
    #[serde(borrow, default)]
    pub name: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub description: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub schema: Option<&'a RawValue>,
    #[serde(default)]
    pub strict: Option<bool>,
}

impl<'a> NamedSchema<'a> {
    /// The schema's JSON; if there is none, one that allows any object.
    pub fn schema(&self) -> &'a str {
        self.schema.map_or("{\"type\":\"object\"}", RawValue::get)
    }
}

/// The formats that a translation distinguishes.
#[derive(Clone, Copy, Debug)]
pub enum OutputShape<'r, 'a> {
    /// Anything.
    Text,
    /// Any JSON object.
    Object,
    /// JSON that follows this schema.
    Schema(&'r NamedSchema<'a>),
    /// A grammar or program, which no translated dialect can express.
    Other,
}

impl<'a> OutputFormat<'a> {
    /// The format that was asked for.
    pub fn shape(&self) -> Result<OutputShape<'_, 'a>, RequestError> {
        match &*self.kind {
            "text" => Ok(OutputShape::Text),
            "json_object" => Ok(OutputShape::Object),
            "json_schema" => self
                .json_schema
                .as_ref()
                .map(OutputShape::Schema)
                .ok_or_else(|| RequestError::invalid("response_format.json_schema", "is required with type json_schema")),
            _ => Ok(OutputShape::Other),
        }
    }
}

/// Text that asks for JSON, for models that cannot be forced to write it.
pub fn in_words(schema: Option<&NamedSchema<'_>>) -> String {
    match schema {
        None => "Answer with one JSON object and nothing else: no prose, no code fence.".to_owned(),
        Some(schema) => {
            format!("Answer with JSON that is valid under this JSON Schema and nothing else: no prose, no code fence.\n{}", schema.schema())
        }
    }
}
