//! Writes JSON values as YAML for people to edit: blocks outside, and flow style for what fits on a line.

use serde_json::Value;

/// The YAML of an object.
pub fn yaml(document: &Value) -> String {
    let mut out = String::new();
    block(document, 0, &mut out);
    out
}

fn block(value: &Value, indent: usize, out: &mut String) {
    let fields = value.as_object().into_iter().flatten().map(|(key, value)| (format!("{}:", scalar(key)), value));
    let items = value.as_array().into_iter().flatten().map(|item| ("-".to_owned(), item));
    for (lead, value) in fields.chain(items) {
        let lead = format!("{:indent$}{lead}", "");
        let line = flow(value);
        let is_collection = (value.is_object() || value.is_array()) && line.len() > 2;
        if !is_collection || (indent > 0 && lead.len() + line.len() < WIDTH) {
            out.push_str(&format!("{lead} {line}\n"));
            continue;
        }
        let mut inner = String::new();
        block(value, indent + 2, &mut inner);
        out.push_str(&if lead.ends_with('-') { format!("{lead} {}", inner.trim_start()) } else { format!("{lead}\n{inner}") });
    }
}

fn flow(value: &Value) -> String {
    match value {
        Value::String(text) => scalar(text),
        Value::Array(items) => format!("[{}]", items.iter().map(flow).collect::<Vec<_>>().join(", ")),
        Value::Object(fields) if !fields.is_empty() => {
            format!(
                "{{ {} }}",
                fields.iter().map(|(key, value)| format!("{}: {}", scalar(key), flow(value))).collect::<Vec<_>>().join(", ")
            )
        }
        Value::Object(_) | Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

/// Without quotes only if no YAML reader takes it for anything but a text.
fn scalar(text: &str) -> String {
    let is_plain = text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_./:".contains(&byte))
        && !text.ends_with(':')
        && !["true", "false", "null", "yes", "no", "on", "off", "y", "n", "inf", "nan", "infinity"].contains(&&*text.to_ascii_lowercase());
    if is_plain { text.to_owned() } else { Value::from(text).to_string() }
}

const WIDTH: usize = 140;
