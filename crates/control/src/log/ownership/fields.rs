//! Splits a spec into the fields that can have a manager, and names them.
//!
//! Every object and each of its values is a field. A list is one field, except `limits` and `credentials`: each of their items is one, named by what
//! it counts or by its name. Paths are stored, so their form must not change.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde_json::Value;
use tidegate_admin::field_names::{limit_name, quoted};
use tidegate_proto::v1::FieldManager;

/// The path of the resource itself. Its managers want the resource to exist.
pub const ROOT: &str = ".";

/// All fields of a spec, by path.
pub(super) struct Fields<'a>(BTreeMap<String, &'a Value>);

/// A field directly within another.
pub(super) struct Child<'a> {
    pub(super) path: String,
    /// `None` for an item of a list.
    pub(super) key: Option<&'a str>,
    pub(super) value: &'a Value,
}

impl<'a> Fields<'a> {
    pub(super) fn of(spec: &'a Value) -> Self {
        let mut fields = BTreeMap::new();
        let mut open = vec![(ROOT.to_owned(), spec)];
        while let Some((path, value)) = open.pop() {
            let children = children(&path, value);
            // Only the items of such a list have managers, so anyone can add the first and remove the last.
            if children.is_none() || !is_keyed_list(&path) {
                fields.insert(path, value);
            }
            open.extend(children.into_iter().flatten().map(|child| (child.path, child.value)));
        }
        Fields(fields)
    }

    pub(super) fn get(&self, path: &str) -> Option<&'a Value> {
        self.0.get(path).copied()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &'a Value)> {
        self.0.iter().map(|(path, value)| (path.as_str(), *value))
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn of_manager<'s>(&'s self, manager: &'s FieldManager) -> impl Iterator<Item = &'s str> {
        let listed = manager.fields.iter().map(String::as_str).filter(|path| self.0.contains_key(*path));
        self.paths().take_while(|_| manager.all_fields).chain(listed)
    }
}

/// `None` for a value that is not split further.
pub(super) fn children<'a>(path: &str, value: &'a Value) -> Option<Vec<Child<'a>>> {
    if !is_split(path, value) {
        return None;
    }
    let Some(items) = value.as_array() else {
        let child = |(key, value): (&'a String, _)| {
            let path = if path == ROOT { quoted(key) } else { format!("{path}.{}", quoted(key)) };
            Child { path, key: Some(key.as_str()), value }
        };
        return Some(value.as_object().into_iter().flatten().map(child).collect());
    };
    let mut seen = HashMap::<String, usize>::new();
    let child = |value| {
        let name = if path == LIMITS { limit_name(value) } else { credential_name(value) };
        let number = *seen.entry(name.clone()).and_modify(|number| *number += 1).or_insert(1);
        Child { path: if number == 1 { format!("{path}[{name}]") } else { format!("{path}[{name} #{number}]") }, key: None, value }
    };
    Some(items.iter().map(child).collect())
}

/// The object or list of these children. Without any, it is an empty one of the type of `like`.
pub(super) fn assemble<'k>(children: impl Iterator<Item = (Option<&'k str>, Value)>, like: &Value) -> Value {
    let mut children = children.peekable();
    if children.peek().map_or(like.is_array(), |(key, _)| key.is_none()) {
        return children.map(|(_, value)| value).collect();
    }
    Value::Object(children.map(|(key, value)| (key.unwrap_or_default().to_owned(), value)).collect())
}

/// Whether a field has the same value in two specs. The fields within it are compared on their own.
pub(super) fn is_same_node(path: &str, a: &Value, b: &Value) -> bool {
    (is_split(path, a) && is_split(path, b)) || is_same(a, b)
}

/// A number equals its text: files store fractions as text, and the console amounts of money.
fn is_same(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Object(a), Value::Object(b)) => a.len() == b.len() && a.iter().all(|(key, a)| b.get(key).is_some_and(|b| is_same(a, b))),
        (Value::Array(a), Value::Array(b)) => a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_same(a, b)),
        (Value::Number(number), Value::String(text)) | (Value::String(text), Value::Number(number)) => number.to_string() == *text,
        _ => a == b,
    }
}

/// The paths that are not within another one of them.
pub(super) fn outermost<'p>(paths: &BTreeSet<&'p str>) -> Vec<&'p str> {
    if paths.contains(ROOT) {
        return vec![ROOT];
    }
    let is_within_another = |path: &str| path.match_indices('.').take(LONGEST_PARENT).any(|(at, _)| paths.contains(&path[..at]));
    paths.iter().copied().filter(|path| !is_within_another(path)).collect()
}

fn is_split(path: &str, value: &Value) -> bool {
    match value {
        Value::Null => path == ROOT || is_keyed_list(path),
        Value::Array(_) => is_keyed_list(path),
        Value::Object(_) => !is_keyed_list(path) && !path.ends_with(']') && path.len() <= LONGEST_PARENT,
        Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

fn is_keyed_list(path: &str) -> bool {
    path == LIMITS || path == "credentials"
}

fn credential_name(credential: &Value) -> String {
    quoted([&credential["name"], &credential["secret"], credential].into_iter().find_map(Value::as_str).unwrap_or_default())
}

const LIMITS: &str = "limits";
/// An object with a longer path is one field, so that the paths of a spec take space linear in its size.
const LONGEST_PARENT: usize = 100;
