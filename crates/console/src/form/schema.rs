//! From a JSON Schema to fields.

use serde_json::Value;

use super::{Field, Input};
use crate::pages::fields::{items, plain, text};

/// One for each setting, in the order of the schema. A small object gets one for each of its own.
pub(crate) fn fields(root: &Value) -> Vec<Field> {
    let mut fields = Vec::new();
    add(root, root, "", true, &mut fields);
    fields
}

fn add(root: &Value, object: &Value, prefix: &str, is_required: bool, fields: &mut Vec<Field>) {
    for (name, property) in object["properties"].as_object().into_iter().flatten() {
        let path = format!("{prefix}{name}");
        let own = resolved(root, property);
        let is_required = is_required && items(&object["required"]).iter().any(|required| required == name);
        if own["properties"].as_object().is_some_and(|inner| inner.len() <= MOST_NESTED) && path.matches('.').count() < 2 {
            add(root, own, &format!("{path}."), is_required, fields);
            continue;
        }
        let about = [property, own].into_iter().find_map(|schema| schema["description"].as_str()).unwrap_or_default().replace('\n', " ");
        let default = match &property["default"] {
            Value::Null | Value::Object(_) => String::new(),
            Value::Array(all) => all.iter().map(plain).collect::<Vec<_>>().join("\n"),
            scalar => plain(scalar),
        };
        fields.push(Field { path, about, is_required, default, input: input(root, own) });
    }
}

/// Without references, and without the alternative `null`. The schemas of resources have no cycles.
fn resolved<'a>(root: &'a Value, schema: &'a Value) -> &'a Value {
    match (schema["$ref"].as_str().and_then(|reference| root.pointer(reference.strip_prefix('#')?)), items(&schema["anyOf"])) {
        (Some(target), _) => resolved(root, target),
        (None, [one, null]) if null["type"] == "null" => resolved(root, one),
        (None, _) => schema,
    }
}

fn input(root: &Value, schema: &Value) -> Input {
    let has = |kind: &str| schema["type"] == kind || items(&schema["type"]).iter().any(|own| own == kind);
    let inner = |keyword: &str| schema[keyword].is_object().then(|| input(root, resolved(root, &schema[keyword])));
    match (choices(schema), inner("items"), inner("additionalProperties")) {
        (Some(choices), ..) => Input::OneOf(choices),
        (_, Some(Input::OneOf(choices)), _) => Input::SomeOf(choices),
        (_, Some(Input::Text), _) => Input::Lines,
        (.., Some(Input::Text | Input::Decimal)) => Input::Pairs,
        _ if has("boolean") => Input::Flag,
        _ if has("number") => Input::Decimal,
        _ if has("integer") => Input::Integer,
        _ if has("string") => Input::Text,
        _ => Input::Yaml,
    }
}

/// The values of an enumeration.
fn choices(schema: &Value) -> Option<Vec<String>> {
    let mut all: Vec<String> =
        items(&schema["enum"]).iter().chain([&schema["const"]]).filter(|one| one.is_string()).map(|one| text(one).to_owned()).collect();
    for alternative in items(&schema["oneOf"]) {
        all.extend(choices(alternative)?);
    }
    (!all.is_empty()).then_some(all)
}

/// A larger object, such as the quirks of a provider, is one field of YAML.
const MOST_NESTED: usize = 20;
