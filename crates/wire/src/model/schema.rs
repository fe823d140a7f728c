//! Rewrites JSON Schemas into forms that vendors accept.
//!
//! For responses and strict tools, Anthropic compiles the schema to a grammar: every object must list its keys, and bounds, `not`, conditions and
//! open maps are not allowed (see its page "Structured outputs schema rules"). Neither Anthropic nor OpenAI accepts a choice such as `anyOf` at
//! the top of a tool's schema. Rules that only narrow the response are moved into the description, where the model reads them. If a schema cannot be
//! rewritten, the client's request is served in another way.

use std::{
    collections::{HashMap, HashSet},
    ptr,
};

use serde::de::IgnoredAny;
use serde_json::{Map, Value};
use tidegate_json::scan::Cursor;

use crate::model::{
    error::RequestError,
    limits::{MAX_SCHEMA_EXPANSION, MAX_SCHEMA_VALUES},
};

/// A schema exceeds a limit. The text continues a sentence whose subject is the schema.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TooComplex {
    #[error("has {0} JSON values and field names; the limit is {MAX_SCHEMA_VALUES}. Remove unused definitions or shorten long enums")]
    Size(usize),
    #[error(
        "would grow to more than {MAX_SCHEMA_EXPANSION} times its size when the `$ref`s of its top-level alternatives are inlined. \
         Refer to definitions that do not contain each other"
    )]
    Expansion,
}

impl TooComplex {
    pub(crate) fn in_tool(self, index: usize) -> RequestError {
        RequestError::invalid(format!("tools[{index}]"), format!("the schema of `tools[{index}]` {self}"))
    }

    pub(crate) fn in_response_format(self) -> RequestError {
        RequestError::invalid("response_format", format!("the response schema {self}"))
    }
}

/// Parses a schema into a tree, unless the tree would be too large. `None` if `serde_json` does not accept the text.
pub(crate) fn parse(schema: &str) -> Result<Option<Value>, TooComplex> {
    // A value takes at least one byte, so a short schema needs no counting.
    if schema.len() > MAX_SCHEMA_VALUES {
        let mut cursor = Cursor::resume(schema.as_bytes(), 0);
        if cursor.skip().is_err() {
            return Ok(None);
        }
        if cursor.count().values > MAX_SCHEMA_VALUES {
            return Err(TooComplex::Size(cursor.count().values));
        }
    }
    Ok(tidegate_json::tree(schema.as_bytes(), MAX_SCHEMA_VALUES).ok())
}

/// The result of closing a schema, which means that objects allow no other keys than those listed.
pub(crate) enum Closed {
    /// The schema has a form that the API accepts.
    Possible {
        schema: String,
        /// Whether some rules are now only in the description.
        loosened: bool,
    },
    /// No form that the API accepts says the same.
    Impossible,
}

/// Closes a schema at every level: in properties, items, choices and definitions.
pub(crate) fn closed(schema: &str) -> Result<Closed, TooComplex> {
    let Some(Value::Object(mut root)) = parse(schema)?.filter(|root| !is_recursive(root)) else { return Ok(Closed::Impossible) };
    let mut closing = Closing { loosened: false };
    Ok(match closing.close(&mut root) {
        Some(()) => Closed::Possible { schema: Value::Object(root).to_string(), loosened: closing.loosened },
        None => Closed::Impossible,
    })
}

/// Keywords that only narrow what is valid, and that the grammar does not know.
const BOUNDS: [&str; 27] = [
    "minimum",
    "maximum",
    "exclusiveMinimum",
    "exclusiveMaximum",
    "multipleOf",
    "minLength",
    "maxLength",
    "maxItems",
    "uniqueItems",
    "contains",
    "minContains",
    "maxContains",
    "minProperties",
    "maxProperties",
    "patternProperties",
    "propertyNames",
    "dependentRequired",
    "dependentSchemas",
    "dependencies",
    "if",
    "then",
    "else",
    "not",
    "unevaluatedProperties",
    "unevaluatedItems",
    "contentEncoding",
    "contentMediaType",
];

const FORMATS: [&str; 9] = ["date-time", "time", "date", "duration", "email", "hostname", "uri", "ipv4", "ipv6"];

struct Closing {
    loosened: bool,
}

impl Closing {
    /// `None` if the schema cannot be closed.
    fn close(&mut self, schema: &mut Map<String, Value>) -> Option<()> {
        let mut lost: Vec<(String, Value)> = Vec::new();
        for name in BOUNDS {
            lost.extend(schema.shift_remove(name).map(|value| (name.to_owned(), value)));
        }
        self.close_text(schema, &mut lost);
        if schema.get("minItems").and_then(Value::as_u64).is_some_and(|least| least > 1) {
            lost.extend(schema.insert("minItems".to_owned(), 1.into()).map(|least| ("minItems".to_owned(), least)));
        }
        let is_complex = |value: &Value| value.is_object() || value.is_array();
        if schema.get("enum").and_then(Value::as_array).is_some_and(|values| values.iter().any(is_complex))
            || schema.get("const").is_some_and(is_complex)
            || schema.get("$ref").is_some_and(|reference| !reference.as_str().is_some_and(|reference| reference.starts_with('#')))
        {
            return None;
        }
        self.close_choices(schema, &mut lost)?;
        self.close_object(schema)?;
        match schema.get_mut("items") {
            Some(Value::Object(items)) => self.close(items)?,
            Some(_) => return None,
            None => {}
        }
        for name in ["$defs", "definitions"] {
            for definition in schema.get_mut(name).and_then(Value::as_object_mut).into_iter().flat_map(|all| all.values_mut()) {
                self.close(definition.as_object_mut()?)?;
            }
        }
        let says = ["type", "$ref", "enum", "const", "anyOf", "allOf", "properties"];
        if !says.iter().any(|name| schema.contains_key(*name)) {
            // Any value is valid, which a grammar cannot express.
            return None;
        }
        if !lost.is_empty() {
            self.loosened = true;
            describe(schema, &lost);
        }
        Some(())
    }

    fn close_text(&mut self, schema: &mut Map<String, Value>, lost: &mut Vec<(String, Value)>) {
        if schema.get("format").and_then(Value::as_str).is_some_and(|format| format != "uuid" && !FORMATS.contains(&format)) {
            lost.extend(schema.shift_remove("format").map(|format| ("format".to_owned(), format)));
        }
        // Back references, look-around and word boundaries.
        let is_hard = |pattern: &str| {
            let escape = |letters: &[char]| pattern.match_indices('\\').any(|(at, _)| pattern[at + 1..].starts_with(letters));
            pattern.contains("(?") || escape(&['b', 'B', '1', '2', '3', '4', '5', '6', '7', '8', '9'])
        };
        if schema.get("pattern").and_then(Value::as_str).is_some_and(is_hard) {
            lost.extend(schema.shift_remove("pattern").map(|pattern| ("pattern".to_owned(), pattern)));
        }
    }

    /// Writes `oneOf` as `anyOf`, which must not have other keywords next to it.
    fn close_choices(&mut self, schema: &mut Map<String, Value>, lost: &mut Vec<(String, Value)>) -> Option<()> {
        if let Some(choice) = schema.shift_remove("oneOf") {
            if schema.contains_key("anyOf") {
                lost.push(("oneOf".to_owned(), choice));
            } else {
                schema.insert("anyOf".to_owned(), choice);
            }
        }
        let whole = |one: &Value| ["type", "$ref", "enum", "const"].iter().any(|name| one.get(name).is_some());
        let stands_alone = !schema.contains_key("properties");
        match schema.get("anyOf").and_then(Value::as_array) {
            Some(choices) if stands_alone && choices.iter().all(whole) => {
                schema.retain(|name, _| {
                    matches!(name.as_str(), "anyOf" | "title" | "description" | "default" | "$defs" | "definitions" | "$schema")
                });
            }
            Some(_) => lost.extend(schema.shift_remove("anyOf").map(|choice| ("anyOf".to_owned(), choice))),
            None => {}
        }
        if let Some(Value::Array(all)) = schema.get("allOf")
            && all.len() > 1
            && all.iter().any(|one| ["$ref", "anyOf", "oneOf", "allOf"].iter().any(|name| one.get(name).is_some()))
        {
            return None;
        }
        for name in ["anyOf", "allOf"] {
            for choice in schema.get_mut(name).and_then(Value::as_array_mut).into_iter().flatten() {
                self.close(choice.as_object_mut()?)?;
            }
        }
        Some(())
    }

    fn close_object(&mut self, schema: &mut Map<String, Value>) -> Option<()> {
        let is_object = match schema.get("type") {
            Some(Value::String(kind)) => kind == "object",
            Some(Value::Array(kinds)) => kinds.iter().any(|kind| kind == "object"),
            _ => schema.contains_key("properties"),
        };
        if !is_object {
            return Some(());
        }
        let has_keys = schema.get("properties").and_then(Value::as_object).is_some_and(|keys| !keys.is_empty());
        if !has_keys && schema.get("additionalProperties") != Some(&Value::Bool(false)) {
            // A map whose keys the model chooses. If it were closed, it could only be empty.
            return None;
        }
        schema.insert("additionalProperties".to_owned(), false.into());
        for property in schema.get_mut("properties").and_then(Value::as_object_mut).into_iter().flat_map(|all| all.values_mut()) {
            self.close(property.as_object_mut()?)?;
        }
        Some(())
    }
}

/// Adds the rules that the schema no longer has to its description.
fn describe(schema: &mut Map<String, Value>, lost: &[(String, Value)]) {
    let demands: Vec<String> = lost.iter().map(|(name, value)| format!("{name}: {value}")).collect();
    let demands = format!("Must fit {}.", demands.join(", "));
    let description = match schema.get("description").and_then(Value::as_str) {
        Some(description) => format!("{description} {demands}"),
        None => demands,
    };
    schema.insert("description".to_owned(), description.into());
}

/// Whether a definition refers to itself, directly or through others.
///
/// A depth-first search that visits each value once. It keeps its own stack, because the nesting limit does not bound a chain of `$ref`s.
fn is_recursive(root: &Value) -> bool {
    enum Step<'v> {
        Enter(&'v Value),
        Leave(&'v Value),
    }
    enum Visit {
        OnPath,
        Done,
    }

    // Keyed by address: many different `$ref`s can point to one value.
    let mut visits = HashMap::new();
    let mut steps: Vec<_> = root.as_object().into_iter().flat_map(Map::values).map(Step::Enter).collect();
    while let Some(step) = steps.pop() {
        let value = match step {
            Step::Enter(value) if value.is_object() || value.is_array() => value,
            Step::Enter(_) => continue,
            Step::Leave(value) => {
                visits.insert(ptr::from_ref(value), Visit::Done);
                continue;
            }
        };
        match visits.get(&ptr::from_ref(value)) {
            Some(Visit::OnPath) => return true,
            Some(Visit::Done) => continue,
            None if ptr::eq(value, root) => return true,
            None => visits.insert(ptr::from_ref(value), Visit::OnPath),
        };
        steps.push(Step::Leave(value));
        let fields = value.as_object().into_iter().flatten().filter(|(name, _)| !matches!(name.as_str(), "$defs" | "definitions"));
        let children = fields.map(|(_, child)| child).chain(value.as_array().into_iter().flatten());
        steps.extend(children.chain(referenced(value, root)).map(Step::Enter));
    }
    false
}

/// The part of `root` that the `$ref` of `schema` points to.
fn referenced<'v>(schema: &Value, root: &'v Value) -> Option<&'v Value> {
    root.pointer(schema.get("$ref")?.as_str()?.strip_prefix('#')?)
}

/// Removes `anyOf`, `oneOf` and `allOf` from the top level of a tool's schema. The result has the properties of every alternative, and its
/// description states the choice. `None` if there is no such keyword, which is the usual case.
pub(crate) fn without_choice(schema: &str) -> Result<Option<String>, TooComplex> {
    #[derive(serde::Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Probe {
        any_of: Option<IgnoredAny>,
        one_of: Option<IgnoredAny>,
        all_of: Option<IgnoredAny>,
    }

    if tidegate_json::from_str::<Probe>(schema).ok().and_then(|probe| probe.any_of.or(probe.one_of).or(probe.all_of)).is_none() {
        return Ok(None);
    }
    let Some(mut root) = parse(schema)? else { return Ok(None) };
    let mut choices: Vec<(&'static str, Vec<Value>)> = Vec::new();
    for name in ["anyOf", "oneOf", "allOf"] {
        if let Some(Value::Array(alternatives)) = root.as_object_mut().and_then(|root| root.shift_remove(name)) {
            choices.push((name, alternatives));
        }
    }
    let mut budget = schema.len().saturating_mul(MAX_SCHEMA_EXPANSION);
    let choices = choices.into_iter().map(|(name, alternatives)| Choice::inline(name, alternatives, &root, &mut budget));
    let choices = choices.collect::<Result<Vec<_>, _>>()?;
    let Value::Object(mut root) = root else { return Ok(None) };
    let mut lost = Vec::new();
    for choice in choices {
        if choice.merge_into(&mut root).is_none() {
            return Ok(None);
        }
        lost.push((choice.keyword.to_owned(), choice.alternatives.into()));
    }
    root.insert("type".to_owned(), "object".into());
    root.entry("properties").or_insert_with(|| Map::new().into());
    describe(&mut root, &lost);
    Ok(Some(Value::Object(root).to_string()))
}

/// Whether [`for_openai`] may change any schema in this JSON. That is rare, so this search is usually all that is done.
pub(crate) fn may_change_for_openai(json: &[u8]) -> bool {
    memchr::memmem::find(json, b"Of\"").is_some() || has_unicode_class(json)
}

fn has_unicode_class(text: &[u8]) -> bool {
    [br"\p{", br"\P{"].iter().any(|class| memchr::memmem::find(text, *class).is_some())
}

/// [`without_choice`], and without patterns that have Unicode classes, which OpenAI rejects.
pub(crate) fn for_openai(schema: &str) -> Result<Option<String>, TooComplex> {
    let plain = without_choice(schema)?;
    let schema = plain.as_deref().unwrap_or(schema);
    let Some(mut root) = (if has_unicode_class(schema.as_bytes()) { parse(schema)? } else { None }) else { return Ok(plain) };
    Ok(describe_unicode_patterns(&mut root).then(|| root.to_string()).or(plain))
}

/// The recursion is as deep as the JSON.
fn describe_unicode_patterns(value: &mut Value) -> bool {
    let mut is_found = false;
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| is_found |= describe_unicode_patterns(item)),
        Value::Object(schema) => {
            is_found = schema.get("pattern").and_then(Value::as_str).is_some_and(|pattern| has_unicode_class(pattern.as_bytes()));
            if is_found && let Some(pattern) = schema.shift_remove_entry("pattern") {
                describe(schema, &[pattern]);
            }
            let inner = schema.iter_mut().filter(|(name, _)| !["const", "default", "enum", "examples"].contains(&name.as_str()));
            inner.for_each(|(_, inner)| is_found |= describe_unicode_patterns(inner));
        }
        _ => {}
    }
    is_found
}

/// What [`for_openai`] has changed.
pub(crate) const RULE_IN_WORDS: &str = "a rule of a schema that this provider rejects is moved into its description";

/// An `anyOf`, `oneOf` or `allOf` whose alternatives have their `$ref`s inlined.
struct Choice {
    keyword: &'static str,
    alternatives: Vec<Value>,
}

impl Choice {
    /// Replaces each alternative that is a `$ref` by its definition, and drops further references to the same definition. `budget` is the number of
    /// bytes that may still be copied.
    fn inline(keyword: &'static str, given: Vec<Value>, root: &Value, budget: &mut usize) -> Result<Self, TooComplex> {
        let mut inlined = HashSet::new();
        let mut alternatives = Vec::with_capacity(given.len());
        for alternative in given {
            match referenced(&alternative, root).filter(|definition| !ptr::eq(*definition, root)) {
                None => alternatives.push(alternative),
                Some(definition) if inlined.insert(ptr::from_ref(definition)) => {
                    *budget = budget.checked_sub(definition.to_string().len()).ok_or(TooComplex::Expansion)?;
                    alternatives.push(definition.clone());
                }
                Some(_) => {}
            }
        }
        Ok(Self { keyword, alternatives })
    }

    /// Adds the properties of all alternatives to `root`, and requires those that every valid value has. `None` if `properties` or `required` of
    /// `root` has the wrong type.
    fn merge_into(&self, root: &mut Map<String, Value>) -> Option<()> {
        for alternative in &self.alternatives {
            let properties = root.entry("properties").or_insert_with(|| Map::new().into());
            for (key, value) in alternative.get("properties").and_then(Value::as_object).into_iter().flatten() {
                properties.as_object_mut()?.entry(key.clone()).or_insert_with(|| value.clone());
            }
        }
        let mut required_by: HashMap<&str, usize> = HashMap::new();
        for alternative in &self.alternatives {
            for name in required(alternative).collect::<HashSet<_>>() {
                *required_by.entry(name).or_default() += 1;
            }
        }
        let listed = root.entry("required").or_insert_with(|| Vec::<Value>::new().into()).as_array_mut()?;
        for name in listed.iter().filter_map(Value::as_str) {
            required_by.remove(name);
        }
        let needed = if self.keyword == "allOf" { 1 } else { self.alternatives.len() };
        let names = self.alternatives.iter().flat_map(required);
        listed.extend(names.filter(|name| required_by.remove(name).is_some_and(|count| count >= needed)).map(Value::from));
        Some(())
    }
}

/// The names in the `required` keyword of a schema.
pub(crate) fn required(schema: &Value) -> impl Iterator<Item = &str> {
    schema.get("required").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn close(schema: &Value) -> Option<(Value, bool)> {
        match closed(&schema.to_string()).unwrap() {
            Closed::Possible { schema, loosened } => Some((tidegate_json::from_str(&schema).unwrap(), loosened)),
            Closed::Impossible => None,
        }
    }

    #[test]
    fn objects_are_closed_at_any_depth() {
        let open = json!({"type": "object", "properties": {"a": {"type": "array", "items": {"$ref": "#/$defs/b"}}},
            "$defs": {"b": {"type": "object", "properties": {"c": {"type": "string"}}}}});
        let shut = json!({"type": "object", "properties": {"a": {"type": "array", "items": {"$ref": "#/$defs/b"}}},
            "$defs": {"b": {"type": "object", "properties": {"c": {"type": "string"}}, "additionalProperties": false}},
            "additionalProperties": false});
        assert_eq!(close(&open), Some((shut.clone(), false)));
        assert_eq!(close(&shut), Some((shut, false)));
    }

    #[test]
    fn bounds_become_words_wherever_they_stand() {
        let bounded = |schema: Value| {
            let places = [
                json!({"type": "object", "properties": {"a": schema}}),
                json!({"type": "object", "properties": {"a": {"type": "array", "items": schema}}}),
                json!({"type": "object", "properties": {"a": {"$ref": "#/definitions/a"}}, "definitions": {"a": schema}}),
                json!({"type": "object", "properties": {"a": {"anyOf": [schema, {"type": "null"}]}}}),
                json!({"type": "object", "properties": {"a": {"oneOf": [schema, {"type": "null"}]}}}),
            ];
            for place in places {
                let (closed, loosened) = close(&place).unwrap();
                let text = closed.to_string();
                assert!(loosened && text.contains("Must fit"), "{text}");
                assert!(!text.contains("\"maxLength\"") && !text.contains("\"minimum\"") && !text.contains("\"oneOf\""), "{text}");
            }
        };
        bounded(json!({"type": "string", "maxLength": 5}));
        bounded(json!({"type": "integer", "minimum": 1, "description": "years"}));
        bounded(json!({"type": "array", "items": {"type": "string"}, "minItems": 3}));
        bounded(json!({"type": "string", "pattern": "(?=a)b"}));
        bounded(json!({"type": "string", "format": "regex"}));
    }

    #[test]
    fn what_a_grammar_cannot_say_is_impossible() {
        for schema in [
            json!({"type": "object"}),
            json!({"type": "object", "properties": {"a": {"type": "object", "additionalProperties": {"type": "string"}}}}),
            json!({"type": "object", "properties": {"a": {}}}),
            json!({"type": "object", "properties": {"a": {"$ref": "https://a.example/b"}}}),
            json!({"type": "object", "properties": {"a": {"$ref": "#"}}}),
            json!({"type": "object", "properties": {"a": {"$ref": "#/$defs/a"}},
                "$defs": {"a": {"type": "object", "properties": {"b": {"$ref": "#/$defs/a"}}}}}),
            json!({"type": "object", "properties": {"a": {"enum": [{"b": 1}]}}}),
        ] {
            assert_eq!(close(&schema), None, "{schema}");
        }
    }

    #[test]
    fn a_choice_of_arguments_keeps_every_key() {
        let schema = json!({"oneOf": [{"$ref": "#/$defs/text"}, {"properties": {"url": {"type": "string"}, "to": {"type": "string"}},
            "required": ["url", "to"]}], "$defs": {"text": {"properties": {"text": {"type": "string"}}, "required": ["text", "to"]}}});
        let plain: Value = tidegate_json::from_str(&without_choice(&schema.to_string()).unwrap().unwrap()).unwrap();
        assert_eq!(plain["type"], "object");
        let keys: Vec<&str> = plain["properties"].as_object().unwrap().keys().map(String::as_str).collect();
        assert_eq!((keys, &plain["required"]), (vec!["text", "url", "to"], &json!(["to"])));
        assert!(plain.get("oneOf").is_none() && plain["description"].as_str().unwrap().contains("oneOf"), "{plain}");
        let only_required =
            json!({"type": "object", "properties": {"a": {"type": "string"}}, "anyOf": [{"required": ["a"]}, {"required": ["b"]}]});
        let plain: Value = tidegate_json::from_str(&without_choice(&only_required.to_string()).unwrap().unwrap()).unwrap();
        assert_eq!((&plain["required"], plain.get("anyOf")), (&json!([]), None));
    }
}
