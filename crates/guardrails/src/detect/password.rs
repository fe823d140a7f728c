//! Passwords with any symbols. Such a symbol usually ends a value, so these are read only where a quote or a space shows their end.

use std::ops::Range;

use super::prefilter::{self, MIN_TOKEN};
use super::{escape, randomness};
use crate::placeholder;

/// What ends a value that is assigned to the name of a secret.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    Quote(u8),
    /// It is a JSON string of its own.
    Text,
    /// `NAME=value` and `name: value`
    Space,
    /// In a URL, a connection string or a sentence.
    Symbol,
}

/// The password at `start`, and whether its end is certain. This reads a bounded number of bytes.
pub(super) fn at(bytes: &[u8], start: usize, end: End) -> Option<(Range<usize>, bool)> {
    if end == End::Symbol {
        return None;
    }
    let rest = &bytes[start..];
    let is_inside = |byte: &&u8| prefilter::is_word(**byte) && **byte != escape::ESC_BYTE && end != End::Quote(**byte);
    let word = &rest[..rest.iter().take(MAX_LENGTH).take_while(is_inside).count()];
    let is_closed = match rest.get(word.len()) {
        Some(next) => end == End::Quote(*next),
        None => end == End::Text,
    };
    if word.len() < MIN_TOKEN || word.len() == MAX_LENGTH {
        return None;
    }
    let length = (0..word.len()).find(|at| ends_value(&word[*at..], is_closed)).unwrap_or(word.len());
    // JSON in JSON escapes the closing quote. Without quotes, a sentence or a list may go on.
    let trailing: &[u8] = if is_closed { b"\\" } else { b".,;:)]}>" };
    let value = &word[..length - word[..length].iter().rev().take_while(|byte| trailing.contains(byte)).count()];
    (is_generated(value) && (is_closed || !may_be_code(value))).then_some((start..start + value.len(), is_closed))
}

fn ends_value(rest: &[u8], is_closed: bool) -> bool {
    match rest {
        [b'\\', b'n' | b'r' | b't', ..] | [b'\\', b'u', b'0', b'0', b'1', ..] => true,
        _ if is_closed => false,
        [b'\\' | b'\'' | b'`', ..] | [b'<', b'/', ..] | [b'^', b'[', b'[', ..] => true,
        [b'[', ..] => escape::length(rest).is_some(),
        _ => false,
    }
}

fn is_generated(value: &[u8]) -> bool {
    let has = |part: &&[u8; 3]| value.array_windows().any(|window| window == *part);
    let signs = || value.iter().filter(|byte| !byte.is_ascii_alphanumeric());
    value.len() >= MIN_TOKEN
        // Names, paths and base64 have these.
        && signs().any(|sign| !b"-_./+=\\".contains(sign))
        && signs().count() * 2 <= value.len()
        && randomness::irregularity(value) >= MIN_IRREGULARITY
        && !(randomness::has_words(value) || randomness::has_marker(value) || randomness::is_sequence(value))
        && !OPENINGS.iter().any(|opening| value.starts_with(opening.as_bytes()))
        // URLs and regular expressions.
        && ![b"://", b"a-z", b"A-Z", b"0-9"].iter().any(has)
        && (0..value.len()).all(|at| placeholder::length(&value[at..]).is_none())
}

/// Whether a value may be an expression, such as `b64(x5c[0],v1)`.
fn may_be_code(value: &[u8]) -> bool {
    let is_mixed = value.iter().any(u8::is_ascii_uppercase) && value.iter().any(u8::is_ascii_lowercase);
    let is_call =
        value.iter().find(|byte| !byte.is_ascii_alphanumeric() && !b"_.:".contains(byte)).is_some_and(|sign| b"([<".contains(sign));
    let has_rare_sign = value.iter().any(|byte| b"#$%^@~".contains(byte));
    !(is_mixed || value.len() >= 2 * MIN_TOKEN)
        || (!has_rare_sign && (!value.iter().any(u8::is_ascii_digit) || (is_call && has_only_names(value))))
}

/// Code has short names between its signs, or words.
fn has_only_names(value: &[u8]) -> bool {
    value.split(|byte| !byte.is_ascii_alphanumeric()).all(|part| part.len() < 6 || randomness::irregularity(part) < MIN_IRREGULARITY)
}

/// Templates, encrypted values, and labels that stay.
const OPENINGS: [&str; 7] = ["${", "$(", "{{", "%(", "ENC[", "base64:", "sha256:"];
const MIN_IRREGULARITY: usize = 40;
const MAX_LENGTH: usize = 128;
