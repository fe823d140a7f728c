//! The feature level of each setting that a cluster replicates. Pure.
//!
//! An edge rejects a configuration with a setting that it does not know. Once such a setting is in the state, the previous binary cannot serve, so
//! it waits for the level like a stored field. `settings.txt` lists every setting with its level; a test compares it with the configuration schema.

use std::sync::LazyLock;

use serde_json::Value;
use tidegate_proto::v1::ResourceId;
use tidegate_proto::{FeatureLevel, Kind};

/// One resource before and after a change, as JSON. For a key it is the JSON of its policy.
#[derive(Debug, Clone)]
pub struct ResourceChange<'a> {
    /// The kind of the resource.
    pub kind: Kind,
    /// Its name, for messages; `None` when the request concerns one resource only.
    pub name: Option<&'a str>,
    /// Empty when the resource is new.
    pub before: &'a [u8],
    /// What it becomes.
    pub after: &'a [u8],
}

/// A gated setting that a change adds to a resource.
#[derive(Debug)]
pub(super) struct Introduced {
    pub(super) resource: Option<ResourceId>,
    pub(super) path: &'static str,
    /// The value, when the setting itself is older.
    pub(super) value: Option<&'static str>,
    pub(super) level: FeatureLevel,
}

impl ResourceChange<'_> {
    /// The settings that the previous release does not know, and that the resource did not have before. Those that it keeps are in force already.
    pub(super) fn introduced(&self) -> Vec<Introduced> {
        self.introduced_of(&GATED)
    }

    fn introduced_of(&self, gated: &[Setting]) -> Vec<Introduced> {
        let before = used(gated, self.kind, self.before);
        let new = used(gated, self.kind, self.after).into_iter().filter(|setting| !before.contains(setting));
        let resource = || self.name.map(|name| ResourceId { kind: self.kind.to_string(), name: name.to_owned() });
        new.map(|setting| Introduced { resource: resource(), path: setting.path, value: setting.value, level: setting.level }).collect()
    }
}

/// A field, or one value of a field.
#[derive(Debug, PartialEq, Eq)]
struct Setting {
    level: FeatureLevel,
    kind: Kind,
    /// Field names joined by dots. `*` stands for every key of a map; lists are passed through.
    path: &'static str,
    value: Option<&'static str>,
}

/// Those of the `gated` settings that are in the JSON of a resource. JSON that does not parse has none; validation reports it.
fn used<'a>(gated: &'a [Setting], kind: Kind, json: &[u8]) -> Vec<&'a Setting> {
    let mut gated = gated.iter().filter(|setting| setting.kind == kind).peekable();
    let Some(json) = gated.peek().and_then(|_| serde_json::from_slice::<Value>(json).ok()) else { return Vec::new() };
    gated.filter(|setting| contains(&json, setting.path, setting.value)).collect()
}

/// The depth of the recursion is bounded by serde_json's limit of 128 levels.
fn contains(json: &Value, path: &str, value: Option<&str>) -> bool {
    let (field, rest) = path.split_once('.').unwrap_or((path, ""));
    match json {
        _ if path.is_empty() && value.is_none() => true,
        Value::Array(_) if path.is_empty() && value == Some(ANY_LIST) => true,
        Value::Array(items) => items.iter().any(|item| contains(item, path, value)),
        Value::Object(fields) if field == "*" => fields.values().any(|inner| contains(inner, rest, value)),
        Value::Object(fields) => fields.get(field).is_some_and(|inner| contains(inner, rest, value)),
        scalar => path.is_empty() && scalar.as_str() == value,
    }
}

/// Every line of the list is `LEVEL KIND SETTING...`, and a setting is `PATH` or `PATH=VALUE`.
fn listed(list: &'static str) -> impl Iterator<Item = Setting> {
    let lines = list.lines().filter_map(|line| {
        let mut words = line.split_whitespace();
        Some((FeatureLevel::new(words.next()?.parse().ok()?)?, words.next()?.parse().ok()?, words))
    });
    lines.flat_map(|(level, kind, settings)| {
        settings.map(move |setting| {
            let (path, value) = setting.split_once('=').map_or((setting, None), |(path, value)| (path, Some(value)));
            Setting { level, kind, path, value }
        })
    })
}

/// The settings that the previous release does not know, without those that lie within a listed field of the same level.
fn gated(list: &'static str) -> Vec<Setting> {
    let gated: Vec<Setting> = listed(list).filter(|setting| setting.level > FeatureLevel::OLDEST).collect();
    let is_within = |inner: &Setting, outer: &Setting| {
        let below =
            inner.path.strip_prefix(outer.path).is_some_and(|rest| rest.starts_with('.') || (rest.is_empty() && inner.value.is_some()));
        below && outer.value.is_none() && (outer.kind, outer.level) == (inner.kind, inner.level)
    };
    listed(list).filter(|setting| gated.contains(setting) && !gated.iter().any(|outer| is_within(setting, outer))).collect()
}

/// The value of a setting that has become able to take a list.
const ANY_LIST: &str = "[]";
const LIST: &str = include_str!("settings.txt");
static GATED: LazyLock<Vec<Setting>> = LazyLock::new(|| gated(LIST));

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::*;

    fn collect(schema: &Value, node: &Value, path: &str, found: &mut BTreeSet<String>) {
        let join = |field: &str| if path.is_empty() { field.to_owned() } else { format!("{path}.{field}") };
        let target = node["$ref"].as_str().and_then(|reference| schema.pointer(&reference[1..]));
        let choices = ["oneOf", "anyOf", "allOf"].into_iter().filter_map(|key| node[key].as_array()).flatten();
        for same_path in target.into_iter().chain(choices).chain(node.get("items")) {
            collect(schema, same_path, path, found);
        }
        let values = node["enum"].as_array().into_iter().flatten().chain(node.get("const"));
        found.extend(values.filter_map(Value::as_str).map(|value| format!("{path}={value}")));
        for (field, inner) in node["properties"].as_object().into_iter().flatten() {
            found.insert(join(field));
            collect(schema, inner, &join(field), found);
        }
        if let Some(inner) = node.get("additionalProperties") {
            collect(schema, inner, &join("*"), found);
        }
    }

    #[test]
    fn every_replicated_setting_is_listed_with_its_level() {
        let schema: Value = serde_json::from_str(include_str!("../../../../../docs/tidegate.schema.json")).unwrap();
        for kind in Kind::ALL {
            let section = match kind {
                Kind::Credential | Kind::Person | Kind::Override | Kind::TopUps | Kind::DirectoryEntry | Kind::FinalRecord => continue,
                Kind::Defaults | Kind::Routing => kind.to_string(),
                Kind::Class => "classes".to_owned(),
                _ => format!("{kind}s"),
            };
            let mut found = BTreeSet::new();
            collect(&schema, &schema["properties"][&section], "", &mut found);
            // Most sections are maps from a name to a resource.
            let in_schema: BTreeSet<&str> = found.iter().map(|path| path.strip_prefix("*.").unwrap_or(path)).collect();
            let of_kind = listed(LIST).filter(|setting| setting.kind == kind && setting.value != Some(ANY_LIST));
            let listed: Vec<String> = of_kind
                .map(|Setting { path, value, .. }| value.map_or_else(|| path.to_owned(), |value| format!("{path}={value}")))
                .collect();
            let listed: BTreeSet<&str> = listed.iter().map(String::as_str).collect();
            let new: Vec<_> = in_schema.difference(&listed).collect();
            assert!(new.is_empty(), "add {new:?} of `{kind}` to settings.txt with an unreleased level");
            let gone: Vec<_> = listed.difference(&in_schema).collect();
            assert!(
                gone.is_empty(),
                "released binaries accept {gone:?} of `{kind}`, so the schema must keep them, or they must be retired"
            );
        }
    }

    #[test]
    fn a_change_introduces_the_newer_settings_that_the_resource_did_not_have() {
        let gated = gated(
            "7 defaults sticky\n8 defaults refuse_unknown\n8 model output_modalities=rerank\n8 key limits.warn_at=[]\n\
             8 provider dialect=openai-responses quirks.efforts quirks.efforts=low models models.*.prefill",
        );
        let table = [
            (Kind::Defaults, json!(null), json!({ "sticky": false }), vec![]),
            (Kind::Defaults, json!(null), json!({ "refuse_unknown": false }), vec![("refuse_unknown", None)]),
            (Kind::Defaults, json!({ "refuse_unknown": false }), json!({ "refuse_unknown": true }), vec![]),
            (Kind::Model, json!({}), json!({ "output_modalities": ["text"] }), vec![]),
            (Kind::Model, json!({}), json!({ "output_modalities": ["text", "rerank"] }), vec![("output_modalities", Some("rerank"))]),
            (Kind::Provider, json!({}), json!({ "dialect": "openai-chat", "quirks": { "user": true } }), vec![]),
            (Kind::Provider, json!({}), json!({ "dialect": "openai-responses" }), vec![("dialect", Some("openai-responses"))]),
            (Kind::Provider, json!({}), json!({ "quirks": { "efforts": ["low", "high"] } }), vec![("quirks.efforts", None)]),
            (Kind::Provider, json!({}), json!({ "models": { "a*": { "prefill": false } } }), vec![("models", None)]),
            (Kind::Key, json!({}), json!({ "limits": [{ "warn_at": 80 }] }), vec![]),
            (Kind::Key, json!({}), json!({ "limits": [{ "warn_at": [80] }] }), vec![("limits.warn_at", Some("[]"))]),
            (Kind::Preset, json!({}), json!({ "refuse_unknown": true, "models": [] }), vec![]),
        ];
        for (kind, before, after, expected) in table {
            let before = before.to_string();
            let after = after.to_string();
            let change = ResourceChange { kind, name: Some("x"), before: before.as_bytes(), after: after.as_bytes() };
            let introduced: Vec<_> = change.introduced_of(&gated).into_iter().map(|setting| (setting.path, setting.value)).collect();
            assert_eq!(introduced, expected, "{kind} {after}");
        }
    }
}
