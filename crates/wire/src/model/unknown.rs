//! Reads responses that have items, blocks or events of types that this gateway does not know.
//!
//! The readers have one struct for all types of an item, so an unknown type fails if it uses a known field name for another kind of value. Only
//! then is the response read again, without the fields of unknown types. A client of the same API still gets the original bytes.

use serde::Deserialize;
use tidegate_json::{
    JsonStr, quoted,
    scan::{self, Checked},
};

/// Parses `json`. `reduced` is the buffer for the second pass, and `known` lists the types whose fields the reader needs.
#[inline]
pub(crate) fn parse<'a, T: Deserialize<'a>>(json: &'a [u8], reduced: &'a mut Vec<u8>, known: &[&str]) -> Option<T> {
    if let Ok(parsed) = tidegate_json::from_chunk(json) {
        return Some(parsed);
    }
    *reduced = reduce(json, known)?;
    tidegate_json::from_slice(reduced).ok()
}

#[cold]
fn reduce(json: &[u8], known: &[&str]) -> Option<Vec<u8>> {
    let root = Checked::alone(scan::check(json).ok()?.text(json));
    let mut out = Vec::with_capacity(json.len());
    strip(root, known, &mut out).map(|()| out)
}

/// Copies `value` without the fields of unknown types. The recursion is as deep as the JSON, at most [`scan::MAX_DEPTH`].
fn strip(value: Checked<'_>, known: &[&str], out: &mut Vec<u8>) -> Option<()> {
    let start = out.len() + 1;
    let separate = |out: &mut Vec<u8>| out.extend((out.len() > start).then_some(b','));
    if value.starts_with('[') {
        out.push(b'[');
        for element in value.elements().ok()? {
            separate(out);
            strip(element, known, out)?;
        }
        out.push(b']');
    } else if value.starts_with('{') {
        let mut is_unknown = false;
        let mut copied = Some(());
        let is_other = |kind: Checked<'_>| JsonStr::of(kind.get()).is_some_and(|kind| !known.contains(&&*kind.decode()));
        value.each_field(|name, field| is_unknown |= name == "type" && is_other(field)).ok()?;
        out.push(b'{');
        let copy = |name: std::borrow::Cow<'_, str>, field: Checked<'_>| {
            if is_unknown && name != "type" {
                return;
            }
            separate(out);
            out.extend_from_slice(&quoted(&name));
            out.push(b':');
            if TYPED.contains(&&*name) { copied = copied.and(strip(field, known, out)) } else { out.extend_from_slice(field.as_bytes()) }
        };
        value.each_field(copy).ok()?;
        copied?;
        out.push(b'}');
    } else {
        out.extend_from_slice(value.as_bytes());
    }
    Some(())
}

/// The fields that hold typed objects of an API. Others hold the model's or the user's own JSON, in which `type` means something else.
const TYPED: [&str; 12] = [
    "response",
    "output",
    "item",
    "content",
    "summary",
    "annotations",
    "annotation",
    "message",
    "content_block",
    "delta",
    "citations",
    "citation",
];

/// The `type` of an object of a request, whatever its other fields are.
#[derive(Deserialize)]
pub(crate) struct Typed<'a> {
    #[serde(borrow, rename = "type")]
    pub(crate) kind: tidegate_json::Text<'a>,
}
