//! The form of a resource, generated from its JSON Schema. Pure.
//!
//! Each field shows one setting as text. Only a field whose text differs from that of the stored value is written, so everything else keeps its
//! exact value and its manager.

mod render;
mod schema;

use serde_json::{Map, Value};
use tidegate_spec::document::{Node, emit, json};

pub(crate) use self::render::render;
pub(crate) use self::schema::fields;
use crate::pages::fields::{items, plain, remove_at};
use crate::params::Params;

/// One setting.
#[derive(Debug)]
pub(crate) struct Field {
    /// Such as `prices.prompt`.
    pub(crate) path: String,
    /// What it does, with backticks around code.
    about: String,
    is_required: bool,
    /// As text; empty if the schema states none.
    default: String,
    input: Input,
}

#[derive(Debug, PartialEq)]
enum Input {
    Text,
    Integer,
    /// Sent as text, so that no price is rounded.
    Decimal,
    Flag,
    OneOf(Vec<String>),
    SomeOf(Vec<String>),
    /// A list of texts, one per line.
    Lines,
    /// A mapping of texts, one `name: value` per line.
    Pairs,
    /// Anything else.
    Yaml,
}

impl Field {
    /// In the form, beside fields that are no settings.
    fn name(&self) -> String {
        format!("spec.{}", self.path)
    }

    fn stored(&self, spec: &Value) -> String {
        let value = self.path.split('.').fold(spec, |value, name| &value[name]);
        let lines = |lines: &mut dyn Iterator<Item = String>| lines.collect::<Vec<_>>().join("\n");
        match (&self.input, value) {
            (_, Value::Null) => String::new(),
            (Input::Lines | Input::SomeOf(_), _) => lines(&mut items(value).iter().map(plain)),
            (Input::Pairs, Value::Object(pairs)) => lines(
                &mut pairs
                    .iter()
                    .map(|(name, value)| format!("{name}: {}", if is_quoted(&plain(value)) { value.to_string() } else { plain(value) })),
            ),
            (Input::Yaml, Value::Object(_) | Value::Array(_)) => emit::yaml(value).trim_end().to_owned(),
            _ => plain(value),
        }
    }

    /// `None` if the form lacks the field.
    fn sent(&self, form: &Params) -> Option<String> {
        let name = self.name();
        form.has(&name).then(|| form.all(&name).collect::<Vec<_>>().join("\n").replace("\r\n", "\n"))
    }

    fn is_unchanged(&self, sent: &str, spec: &Value) -> bool {
        let stored = self.stored(spec);
        let sorted = |text: &str| text.lines().map(str::to_owned).collect::<std::collections::BTreeSet<_>>();
        sent == stored.trim() || (matches!(self.input, Input::SomeOf(_)) && sorted(sent) == sorted(&stored))
    }

    /// The admin API checks everything but the syntax.
    fn parse(&self, text: &str) -> Result<Value, String> {
        let lines = || text.lines().map(str::trim).filter(|line| !line.is_empty());
        match self.input {
            Input::Text | Input::Decimal | Input::OneOf(_) => Ok(text.into()),
            Input::Integer => {
                text.parse::<i64>().map(Value::from).map_err(|_| format!("`{text}` is not a whole number. Write only digits"))
            }
            Input::Flag => text.parse::<bool>().map(Value::from).map_err(|_| format!("`{text}` is neither `true` nor `false`")),
            Input::Lines | Input::SomeOf(_) => Ok(lines().collect()),
            Input::Pairs if !text.starts_with('{') => lines().try_fold(Map::new(), add_pair).map(Value::Object),
            Input::Pairs | Input::Yaml => yaml(text),
        }
    }
}

fn yaml(text: &str) -> Result<Value, String> {
    let mut problems = Vec::new();
    match (Node::read(text, 0, &mut problems), problems.first()) {
        (Some(node), None) => Ok(json::canonical(&node)),
        (_, problem) => Err(format!("this is not valid YAML: {}", problem.map_or("", |problem| &problem.message))),
    }
}

fn is_quoted(text: &str) -> bool {
    text.len() > 1 && ['"', '\''].into_iter().any(|quote| text.starts_with(quote) && text.ends_with(quote))
}

/// A value is taken as it is typed, unless it is in quotes as in a file.
fn add_pair(mut pairs: Map<String, Value>, line: &str) -> Result<Map<String, Value>, String> {
    let (name, value) = line.split_once(": ").ok_or_else(|| format!("write `{line}` as `name: value`"))?;
    let value = if is_quoted(value.trim()) { yaml(value.trim())? } else { value.trim().into() };
    match pairs.insert(name.trim().to_owned(), value) {
        None => Ok(pairs),
        Some(_) => Err(format!("`{name}` has two values. Remove one")),
    }
}

/// `spec` with the changes of the form. An empty field removes its setting. The error has one sentence for each field that cannot be read.
pub(crate) fn apply(fields: &[Field], spec: &Value, form: &Params) -> Result<Value, Vec<String>> {
    let mut changed = spec.clone();
    let mut problems = Vec::new();
    for field in fields {
        let Some(sent) = field.sent(form).filter(|sent| !field.is_unchanged(sent, spec)) else { continue };
        let path: Vec<&str> = field.path.split('.').collect();
        match (!sent.is_empty()).then(|| field.parse(&sent)) {
            None => remove_at(&mut changed, &path),
            Some(Ok(value)) => *path.iter().fold(&mut changed, |inner, name| within(inner, name)) = value,
            Some(Err(problem)) => problems.push(format!("`{}`: {problem}.", field.path)),
        }
    }
    if problems.is_empty() { Ok(changed) } else { Err(problems) }
}

fn within<'a>(value: &'a mut Value, name: &str) -> &'a mut Value {
    if !value.is_object() {
        *value = Value::Object(Map::new());
    }
    &mut value[name]
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tidegate_spec::resource::{EndpointConfig, GuardrailConfig, IssuerConfig};
    use tidegate_spec::schema::of;

    use super::*;
    use crate::params::query_string;

    /// What a browser sends of an untouched form, with these fields changed.
    fn submitted(fields: &[Field], spec: &Value, changes: &[(&str, &str)]) -> Result<Value, Vec<String>> {
        let text = |field: &Field| {
            changes.iter().find(|(path, _)| *path == field.path).map_or_else(|| field.stored(spec), |(_, text)| (*text).to_owned())
        };
        let pairs: Vec<(String, String)> = fields.iter().map(|field| (field.name(), text(field).replace('\n', "\r\n"))).collect();
        apply(fields, spec, &Params::parse(query_string(pairs.iter().map(|(name, text)| (&**name, &**text))).as_bytes()))
    }

    #[test]
    fn only_the_fields_that_were_edited_change() {
        let fields = fields(&of::<EndpointConfig>());
        let prices = json!({ "prompt": 2, "completion": "0.10", "overrides": [{ "min_prompt_tokens": 5, "prompt": "1.50" }] });
        let spec = json!({ "provider": "a", "model": "b/c", "context_length": 8, "inputs": ["image", "text"], "prices": prices, "prior": { "first_token": "1s" } });
        assert_eq!(submitted(&fields, &spec, &[("inputs", "text\nimage")]), Ok(spec.clone()));
        let changes = [("prices.prompt", "0.075"), ("prior.first_token", ""), ("data_policy.trains", "false"), ("max_output", "4")];
        let mut expected = spec.clone();
        expected["prices"]["prompt"] = json!("0.075");
        expected["data_policy"] = json!({ "trains": false });
        expected["max_output"] = json!(4);
        remove_at(&mut expected, &["prior"]);
        assert_eq!(submitted(&fields, &spec, &changes), Ok(expected));
    }

    #[test]
    fn texts_stay_as_they_were_typed() {
        let changes = [("patterns", "ticket: [A-Z]{2}: \\d+ # x\n\nother: ${HOME}"), ("action", "mask")];
        let spec = submitted(&fields(&of::<GuardrailConfig>()), &json!({}), &changes);
        assert_eq!(spec, Ok(json!({ "action": "mask", "patterns": { "ticket": "[A-Z]{2}: \\d+ # x", "other": "${HOME}" } })));
    }

    #[test]
    fn a_mapping_can_be_written_as_in_a_file() {
        for text in ["a: b", "a: \"b\"", "{a: b}"] {
            let spec = submitted(&fields(&of::<GuardrailConfig>()), &json!({}), &[("parameters", text)]);
            assert_eq!(spec, Ok(json!({ "parameters": { "a": "b" } })), "{text}");
        }
    }

    #[test]
    fn each_field_that_cannot_be_read_is_named() {
        let issuer = submitted(&fields(&of::<IssuerConfig>()), &json!({}), &[("mappings", "- {claims: ")]).unwrap_err();
        let endpoint =
            submitted(&fields(&of::<EndpointConfig>()), &json!({}), &[("context_length", "8k"), ("prices.units", "image")]).unwrap_err();
        let named: Vec<&str> = issuer.iter().chain(&endpoint).filter_map(|problem| problem.split('`').nth(1)).collect();
        assert_eq!(named, ["mappings", "prices.units", "context_length"]);
    }
}
