//! What Helm does to values between their files and the manifests. Without the same steps, `diff` would report a price of `0.10` as changed
//! for ever, because the release has applied `0.1`.

use std::collections::HashMap;

use tidegate_spec::document::{Node, Value};

/// Mappings are merged key by key. Any other value replaces the one below it.
pub(super) fn merge(below: &mut Node, above: Node) {
    match (&mut below.value, above.value) {
        (Value::Mapping(entries), Value::Mapping(new)) if !entries.is_empty() => {
            let mut added = Vec::new();
            let mut merged = HashMap::new();
            for entry in new {
                if entries.get(&entry.key).is_some() {
                    merged.insert(entry.key, entry.node);
                } else {
                    added.push(entry);
                }
            }
            for known in entries.entries_mut() {
                if let Some(node) = merged.remove(&known.key) {
                    merge(&mut known.node, node);
                }
            }
            entries.edit(|entries| entries.extend(added));
        }
        (_, value) => *below = Node::new(above.span, value),
    }
}

/// Helm reads YAML 1.1 into floats and maps, and writes those. The depth is bounded by the YAML reader.
pub(super) fn rewrite(node: &mut Node) {
    match &mut node.value {
        Value::Scalar { text, plain: true } => {
            if let Some(rewritten) = scalar(text) {
                *text = rewritten.into();
            }
        }
        Value::Scalar { plain: false, .. } => {}
        Value::Sequence(items) => {
            for item in items {
                rewrite(item);
            }
        }
        Value::Mapping(entries) => {
            // The order of a preset's fields is stored.
            entries.edit(|entries| entries.sort_by_cached_key(|entry| natural_order(&entry.key)));
            for entry in entries.entries_mut() {
                rewrite(&mut entry.node);
            }
        }
    }
}

fn scalar(text: &str) -> Option<String> {
    match text {
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" => return Some("true".to_owned()),
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" => return Some("false".to_owned()),
        _ if !text.starts_with(|first: char| first.is_ascii_digit() || "+-.".contains(first)) => return None,
        _ => {}
    }
    let digits = text.replace('_', "");
    if let Some(octal) = digits.strip_prefix('0').and_then(|rest| u64::from_str_radix(rest, 8).ok()) {
        return Some(octal.to_string());
    }
    let number: f64 = digits.parse().ok().filter(|number: &f64| number.is_finite())?;
    if number.fract() == 0.0 || (1e-4..1e6).contains(&number.abs()) {
        return Some(number.to_string());
    }
    // Go writes the exponent with a sign and two digits.
    let scientific = format!("{number:e}");
    let (mantissa, exponent) = scientific.split_once('e')?;
    Some(format!("{mantissa}e{:+03}", exponent.parse::<i32>().ok()?))
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Token {
    Sign(char),
    Number(u64),
    Letter(char),
}

/// The order in which Helm writes the keys of a mapping: `a2` comes before `a10`.
fn natural_order(key: &str) -> Vec<Token> {
    let mut tokens = Vec::new();
    for character in key.chars() {
        match (character.to_digit(10).map(u64::from), tokens.last_mut()) {
            (Some(digit), Some(Token::Number(number))) => *number = number.saturating_mul(10).saturating_add(digit),
            (Some(digit), _) => tokens.push(Token::Number(digit)),
            (None, _) if character.is_alphabetic() => tokens.push(Token::Letter(character)),
            (None, _) => tokens.push(Token::Sign(character)),
        }
    }
    tokens
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tidegate_spec::document::json::canonical;

    use super::*;

    fn tree(text: &str) -> Node {
        Node::read(text, 0, &mut Vec::new()).unwrap()
    }

    /// The expected texts are those of Helm 4.2.
    #[test]
    fn values_are_rewritten_as_helm_writes_them() {
        let mut values = tree(
            "{ z: 1.0, a10: 2.50, a2: 0.0000001, B: 2000000, _c: 1e3, d: 2027-01-01, e: '0.10', f: 010, h: 1_000, i: on, m: 1234567.5, o: .5, p: 30s }",
        );
        rewrite(&mut values);
        let written: Vec<String> = values.entries().iter().map(|entry| format!("{}={}", entry.key, entry.node.text().unwrap())).collect();
        assert_eq!(
            written.join(" "),
            "_c=1000 B=2000000 a2=1e-07 a10=2.5 d=2027-01-01 e=0.10 f=8 h=1000 i=true m=1.2345675e+06 o=0.5 p=30s z=1"
        );
    }

    #[test]
    fn a_later_file_adds_to_mappings_and_replaces_lists() {
        let mut values = tree("{ kept: 1, map: { a: 1, b: 1 }, list: [1, 2] }");
        merge(&mut values, tree("{ map: { b: 2, c: 2 }, list: [3] }"));
        assert_eq!(canonical(&values), json!({ "kept": 1, "list": [3], "map": { "a": 1, "b": 2, "c": 2 } }));
    }
}
