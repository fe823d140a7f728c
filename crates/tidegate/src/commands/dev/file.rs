//! The configuration files of the demos.

use std::fmt::Write as _;

use serde_json::Value;

/// YAML with one line for each entry of a section.
pub(super) fn text<'a>(sections: impl IntoIterator<Item = (&'a str, Value)>) -> String {
    // Writing to a String cannot fail.
    let mut text = String::new();
    for (name, section) in sections {
        let _ = match section {
            Value::Object(entries) => {
                writeln!(text, "{name}:").and_then(|()| entries.iter().try_for_each(|(key, entry)| writeln!(text, "  {key}: {entry}")))
            }
            Value::Array(items) => writeln!(text, "{name}:").and_then(|()| items.iter().try_for_each(|item| writeln!(text, "  - {item}"))),
            value => writeln!(text, "{name}: {value}"),
        };
    }
    text
}
