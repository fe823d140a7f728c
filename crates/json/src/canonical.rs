//! Writes JSON in one form, whatever its spacing, escape sequences and order of fields, without building a tree.

use std::borrow::Cow;

use serde_json::Value;

use crate::scan::{self, Cursor, Kind, StringToken};

/// What `serde_json` would write for `json` after `Value::sort_all_objects`. `None` if it could not read it.
pub fn canonical(json: &str) -> Option<Vec<u8>> {
    let json = json.as_bytes();
    let mut out = Vec::with_capacity(json.len());
    match scan::check(json) {
        Ok(value) => write(&mut Cursor::resume(json, value.start), &mut out)?,
        // `serde_json` reads twice as deep as the scanner.
        Err(_) => through_tree(json, &mut out)?,
    }
    Some(out)
}

/// Consumes a value. Each byte is read once more for each object around it, so at most [`scan::MAX_DEPTH`] times.
fn write(cursor: &mut Cursor<'_>, out: &mut Vec<u8>) -> Option<()> {
    let json = cursor.bytes();
    let start = out.len() + 1;
    let separate = |out: &mut Vec<u8>| out.extend((out.len() > start).then_some(b','));
    match cursor.kind().ok()? {
        Kind::Array => {
            let mut array = cursor.enter_array().ok()?;
            out.push(b'[');
            while cursor.next_element(&mut array).ok()? {
                separate(out);
                write(cursor, out)?;
            }
            out.push(b']');
        }
        Kind::Object => {
            // Only where each field begins is kept: a field can be as short as 5 bytes.
            let mut object = cursor.enter_object().ok()?;
            let mut fields = Vec::new();
            while let Some(key) = cursor.next_key(&mut object).ok()? {
                fields.push(key.outer().start);
                cursor.skip().ok()?;
            }
            // Of a repeated field, the last counts.
            fields.sort_unstable_by(|one, other| name(json, *one).cmp(&name(json, *other)).then(other.cmp(one)));
            fields.dedup_by_key(|field| name(json, *field));
            out.push(b'{');
            for field in fields {
                let key = key(json, field)?.outer();
                separate(out);
                through_tree(key.of(json), out)?;
                out.push(b':');
                write(&mut Cursor::resume(json, key.end + memchr::memchr(b':', &json[key.end..])? + 1), out)?;
            }
            out.push(b'}');
        }
        Kind::String | Kind::Number | Kind::Bool | Kind::Null => through_tree(cursor.skip().ok()?.of(json), out)?,
    }
    Some(())
}

fn key(json: &[u8], at: usize) -> Option<StringToken> {
    Cursor::resume(json, at).string().ok()
}

fn name(json: &[u8], at: usize) -> Option<Cow<'_, str>> {
    key(json, at).map(|key| key.decode(json))
}

fn through_tree(json: &[u8], out: &mut Vec<u8>) -> Option<()> {
    let mut value: Value = crate::from_slice(json).ok()?;
    value.sort_all_objects();
    serde_json::to_writer(out, &value).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_form_is_that_of_a_sorted_tree() {
        let dense = format!(r#"{{"z": [{}], "a": 1}}"#, vec![r#"{"b": [0], "a": 1.50}"#; 10_000].join(", "));
        assert!(crate::from_str::<Value>(&dense).is_err(), "it exceeds the memory budget");
        let deep = format!("{}{{\"b\": 0, \"a\": 0}}{}", "[".repeat(100), "]".repeat(100));
        let spelled = r#" { "b:" : [1e2, -0, 18446744073709551616, null, [ ], { }], "\u0061": 1, "é": "\u00e9\/\n", "a": true, "Z": {} } "#;
        for json in [&dense, &deep, spelled, "null", r#"{"a": "\ud800"}"#, "[1e999]", "[1"] {
            let tree = crate::tree(json.as_bytes(), usize::MAX).ok().map(|mut tree| {
                tree.sort_all_objects();
                tree.to_string()
            });
            assert_eq!(canonical(json).map(|json| String::from_utf8(json).unwrap()), tree, "{json:.100}");
        }
    }
}
