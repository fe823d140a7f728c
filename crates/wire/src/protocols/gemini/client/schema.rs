//! Translates schemas from Google's form, which is that of OpenAPI with a few additions, into JSON Schema.

use std::collections::HashSet;

use serde_json::{Map, Value, json};

use super::object::camel;
use crate::model::{at::At, error::RequestError, schema};

/// The schema as JSON Schema.
pub(super) fn translated(raw: &str, at: &At<'_>) -> Result<String, RequestError> {
    read(raw, at).map(|schema| schema.to_string())
}

/// The schema of a response as JSON Schema. It allows no other properties: a model that must follow a schema writes only what the schema names.
pub(super) fn closed(raw: &str, at: &At<'_>) -> Result<Value, RequestError> {
    let mut schema = read(raw, at)?;
    close(&mut schema);
    Ok(schema)
}

/// Whether vendors can enforce this schema if they demand that every property is required and no others are allowed.
pub(super) fn is_strict(schema: &Value) -> bool {
    let inner = |name: &str| schema.get(name).and_then(Value::as_object).into_iter().flat_map(|all| all.values());
    let choices = schema.get("anyOf").and_then(Value::as_array).into_iter().flatten();
    let is_closed = match schema.get("properties").and_then(Value::as_object) {
        Some(properties) => {
            let required: HashSet<&str> = schema::required(schema).collect();
            schema.get("additionalProperties") == Some(&Value::Bool(false)) && properties.keys().all(|name| required.contains(&**name))
        }
        None => schema.get("type").is_none_or(|kind| kind != "object"),
    };
    is_closed && inner("properties").chain(inner("$defs")).chain(choices).chain(schema.get("items")).all(is_strict)
}

fn read(raw: &str, at: &At<'_>) -> Result<Value, RequestError> {
    match schema::parse(raw).map_err(|error| at.invalid(error))? {
        Some(Value::Object(schema)) => Ok(Value::Object(translate(schema))),
        _ => Err(at.invalid("must be an object")),
    }
}

fn close(schema: &mut Value) {
    let Value::Object(fields) = schema else { return };
    if fields.contains_key("properties") {
        fields.entry("additionalProperties").or_insert(false.into());
    }
    for name in ["properties", "$defs"] {
        fields.get_mut(name).and_then(Value::as_object_mut).into_iter().flat_map(|all| all.values_mut()).for_each(close);
    }
    fields.get_mut("anyOf").and_then(Value::as_array_mut).into_iter().flatten().for_each(close);
    fields.get_mut("items").into_iter().for_each(close);
}

fn translate(schema: Map<String, Value>) -> Map<String, Value> {
    let mut out = Map::with_capacity(schema.len());
    let mut nullable = false;
    let mut ordering = None;
    for (name, value) in schema {
        if value.is_null() && name != "default" {
            continue;
        }
        let name = camel(name.as_str().into()).into_owned();
        match (&*name, value) {
            ("type", Value::String(kind)) if kind == "TYPE_UNSPECIFIED" => {}
            ("type", Value::String(kind)) => _ = out.insert(name, kind.to_ascii_lowercase().into()),
            ("nullable", value) => nullable = value == true,
            ("propertyOrdering", Value::Array(names)) => ordering = Some(names),
            // This format only says that there is a list of values.
            ("format", value) if value == "enum" => {}
            ("example", value) => _ = out.insert("examples".to_owned(), json!([value])),
            ("ref" | "$ref", Value::String(path)) => {
                _ = out.insert("$ref".to_owned(), path.replacen("#/defs/", "#/$defs/", 1).into());
            }
            ("defs" | "$defs", Value::Object(all)) => _ = out.insert("$defs".to_owned(), each(all)),
            ("properties", Value::Object(all)) => _ = out.insert(name, each(all)),
            ("items" | "additionalProperties", Value::Object(inner)) => _ = out.insert(name, translate(inner).into()),
            ("anyOf", Value::Array(choices)) => _ = out.insert(name, choices.into_iter().map(one).collect()),
            // In Google's JSON, 64-bit integers are strings.
            (_, Value::String(text)) if name.starts_with("min") || name.starts_with("max") => {
                let number = text.parse::<i64>().ok().map(Value::from);
                _ = out.insert(name, number.unwrap_or_else(|| text.into()));
            }
            (_, value) => _ = out.insert(name, value),
        }
    }
    if let (Some(names), Some(Value::Object(properties))) = (ordering, out.get_mut("properties")) {
        order(properties, &names);
    }
    if nullable {
        allow_null(&mut out);
    }
    out
}

fn each(all: Map<String, Value>) -> Value {
    all.into_iter().map(|(name, schema)| (name, one(schema))).collect::<Map<_, _>>().into()
}

fn one(schema: Value) -> Value {
    match schema {
        Value::Object(schema) => translate(schema).into(),
        other => other,
    }
}

/// Puts the properties into the given order, because models write them in the order in which they are listed.
fn order(properties: &mut Map<String, Value>, names: &[Value]) {
    let mut rest = std::mem::take(properties);
    for name in names.iter().filter_map(Value::as_str) {
        // The entry stays in `rest`, because removing it would shift all entries behind it.
        if let Some(schema) = rest.get_mut(name) {
            properties.entry(name).or_insert_with(|| schema.take());
        }
    }
    for (name, schema) in rest {
        properties.entry(name).or_insert(schema);
    }
}

fn allow_null(schema: &mut Map<String, Value>) {
    if let Some(Value::Array(choices)) = schema.get_mut("anyOf") {
        choices.push(json!({ "type": "null" }));
    }
    if let Some(kind) = schema.get_mut("type").filter(|kind| kind.is_string()) {
        *kind = json!([kind, "null"]);
    }
    if let Some(Value::Array(values)) = schema.get_mut("enum") {
        values.push(Value::Null);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn googles_words_become_json_schema() {
        let google = json!({
            "type": "OBJECT",
            "properties": {
                "type": { "type": "STRING", "format": "enum", "enum": ["A", "B"], "nullable": true },
                "max_items": { "type": "ARRAY", "items": { "type": "INTEGER", "format": "int32" }, "min_items": "1", "maxItems": 3 },
                "either": { "any_of": [{ "type": "NUMBER" }, { "ref": "#/defs/Pet" }], "nullable": true },
            },
            "property_ordering": ["either", "type", "gone"],
            "required": ["type"],
            "defs": { "Pet": { "type": "object", "properties": {}, "example": { "a": 1 } } },
        });
        let schema = translated(&google.to_string(), &At::Top("parameters")).unwrap();
        let expected = json!({
            "type": "object",
            "properties": {
                "either": { "anyOf": [{ "type": "number" }, { "$ref": "#/$defs/Pet" }, { "type": "null" }] },
                "type": { "type": ["string", "null"], "enum": ["A", "B", null] },
                "max_items": { "type": "array", "items": { "type": "integer", "format": "int32" }, "minItems": 1, "maxItems": 3 },
            },
            "required": ["type"],
            "$defs": { "Pet": { "type": "object", "properties": {}, "examples": [{ "a": 1 }] } },
        });
        assert_eq!(schema, expected.to_string());
    }

    #[test]
    fn a_schema_of_a_response_is_closed_and_strict_only_if_nothing_is_optional() {
        let schema = |required: Value| {
            let item = json!({ "type": "OBJECT", "properties": { "b": { "type": "STRING" } }, "required": required });
            let google = json!({ "type": "ARRAY", "items": item });
            closed(&google.to_string(), &At::Top("responseSchema")).unwrap()
        };
        assert_eq!(schema(json!(["b"]))["items"]["additionalProperties"], false);
        assert!(is_strict(&schema(json!(["b"]))));
        assert!(!is_strict(&schema(json!([]))));
        assert!(!is_strict(&json!({ "type": "object" })));
    }
}
