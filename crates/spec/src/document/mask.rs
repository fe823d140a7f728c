//! Keeps secrets out of messages.
//!
//! A configuration holds references, but people paste the secret itself, and a caret under it would copy it into a terminal or a log.
//! So the texts that messages quote from are masked first: what stands where a secret reference belongs, and what looks like a key of
//! a well-known vendor anywhere else. Masks keep the length, so that carets stay where they are.

use std::ops::Range;

use super::problem::Source;
use super::tree::{Node, Value};

/// Masks secrets in the quoted texts.
pub(crate) fn secrets(tree: &Node, sources: &mut [Source]) {
    visit(tree, false, sources);
    unreadable(sources);
}

/// Masks what looks like a secret in texts whose structure is not known.
pub(crate) fn unreadable(sources: &mut [Source]) {
    for source in sources {
        mask_key_shapes(&mut source.text);
    }
}

/// Keys whose values are references to secrets.
const SECRET_KEYS: [&str; 4] = ["credentials", "secret", "keys_pepper", "digest"];
/// How references to secrets begin.
const REFERENCES: [&str; 3] = ["env:", "file:", "blake3:"];
/// How keys of well-known vendors, and our own, begin.
const KEY_PREFIXES: [&str; 12] = ["sk-", "tg_live_", "tg_test_", "gsk_", "xai-", "AIza", "csk-", "fw_", "hf_", "nvapi-", "pplx-", "key-"];
/// Shorter words are not keys.
const SHORTEST_KEY: usize = 20;

fn visit(node: &Node, secret: bool, sources: &mut [Source]) {
    match &node.value {
        Value::Scalar { text, .. } if secret => {
            let reference = REFERENCES.iter().any(|prefix| text.starts_with(prefix)) || &**text == "none";
            if !reference && let Some(source) = sources.get_mut(node.span.source()) {
                mask(&mut source.text, node.span.range());
            }
        }
        Value::Scalar { .. } => {}
        Value::Sequence(items) => items.iter().for_each(|item| visit(item, secret, sources)),
        Value::Mapping(entries) => {
            for entry in entries.iter() {
                // A credential's own name and weight are not secret.
                let inside = secret && !matches!(&*entry.key, "name" | "weight");
                let secret = inside || SECRET_KEYS.contains(&&*entry.key);
                visit(&entry.node, secret, sources);
            }
        }
    }
}

fn mask_key_shapes(text: &mut String) {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
    let mut at = 0;
    while let Some(start) = text[at..].find(is_word).map(|start| at + start) {
        let end = text[start..].find(|c| !is_word(c)).map_or(text.len(), |length| start + length);
        let word = &text[start..end];
        if word.len() >= SHORTEST_KEY && KEY_PREFIXES.iter().any(|prefix| word.starts_with(prefix)) {
            mask(text, start..end);
        }
        at = end;
    }
}

/// Puts a `*` in the place of each byte; line breaks stay.
fn mask(text: &mut String, range: Range<usize>) {
    let masked: String = text[range.clone()].bytes().map(|byte| if byte == b'\n' { '\n' } else { '*' }).collect();
    text.replace_range(range, &masked);
}
