//! Secrets without a format, which only their name gives away: `aws_secret_access_key = …`, `"password": "…"`, `Authorization: Bearer …`.

use std::ops::Range;

use super::formats::TABLE;
use super::prefilter::{self, MIN_TOKEN};
use super::{Field, Subject, escape, randomness};
use crate::placeholder;

/// Whether the name of a secret stands before `at`.
pub(super) fn is_assigned(subject: &Subject<'_>, at: usize) -> bool {
    if at == 0 {
        return subject.field == Field::Secret;
    }
    let before = subject.before(at);
    let name = strip_operator(before, b"");
    // `EC_KEY *d2i_EC_PUBKEY_fp` declares a pointer.
    let is_pointer = before[name.len()..] == *b" " && matches!(subject.text.as_bytes().get(at), Some(b'*' | b'&'));
    if name.len() == before.len() || is_pointer {
        return false;
    }
    // `api_key: str = …`, `the token is …`, and `name: API_KEY` with `value: …` in the next line.
    let is_filler = |filler: &&String| {
        name.last() == filler.as_bytes().last()
            && name.ends_with(filler.as_bytes())
            && escape::is_word_start(&name[..name.len() - filler.len()])
    };
    match TABLE.names.filler.iter().find(is_filler) {
        Some(filler) => is_secret_name(strip_operator(&name[..name.len() - filler.len()], b"\r\n,&+-")),
        None => is_secret_name(name),
    }
}

/// Whether `text` ends with the name of a secret.
pub(super) fn is_secret_name(text: &[u8]) -> bool {
    // `API_KEY_2`
    let text = &text[..text.len() - text.iter().rev().take(3).take_while(|byte| matches!(byte, b'0'..=b'9' | b'_')).count()];
    let names = &TABLE.names;
    let Some(last) = text.last().map(u8::to_ascii_lowercase) else { return false };
    if !TABLE.may_end_name(text) {
        return false;
    }
    let ends_with = |ending: &String| {
        let mut letters = text.iter().rev().take(MAX_NAME).filter(|byte| !matches!(byte, b'_' | b'-' | b'.' | b' '));
        ending.as_bytes().last() == Some(&last)
            && ending.bytes().rev().all(|wanted| letters.next().is_some_and(|letter| letter | 0x20 == wanted))
    };
    // Elsewhere, a `key` is mostly that of a map or a cache.
    let is_variable = text.ends_with(b"_KEY");
    let is_word = |word: &String| {
        text.split_at_checked(text.len().wrapping_sub(word.len()))
            .is_some_and(|(before, end)| end.eq_ignore_ascii_case(word.as_bytes()) && escape::is_word_start(before))
    };
    (is_variable || names.words.iter().any(is_word) || names.secret.iter().any(ends_with)) && !names.harmless.iter().any(ends_with)
}

/// The value at `start`, if it looks generated. Unless it does, this reads a bounded number of bytes.
pub(super) fn value_at(bytes: &[u8], start: usize) -> Option<Range<usize>> {
    let chars = || std::iter::successors(value_char(bytes, start), |(_, end)| value_char(bytes, *end));
    let sample: Vec<u8> = chars().take(randomness::SAMPLE).map(|(byte, _)| byte).collect();
    if sample.len() < MIN_TOKEN || !is_generated(&sample) || placeholder::length(&sample).is_some() {
        return None;
    }
    // These end a sentence, or bold text.
    let (_, end) = chars().filter(|(byte, _)| !b".!*".contains(byte)).last()?;
    let padding = escape::base64_chars(bytes, end).take(2).take_while(|(byte, _)| *byte == b'=').last();
    Some(start..padding.map_or(end, |(_, end)| end))
}

/// The character of a value at `at`, and its end. A password may have the signs that also end a value in a URL.
fn value_char(bytes: &[u8], at: usize) -> Option<(u8, usize)> {
    let word_ends_with = |rest: &[u8], signs: &[u8]| {
        rest.iter()
            .take(MAX_NAME)
            .find(|byte| !byte.is_ascii_alphanumeric() && !b"_-".contains(byte))
            .is_some_and(|next| signs.contains(next))
    };
    let (byte, length) = match &bytes[at..] {
        [b'&', rest @ ..] if word_ends_with(rest, b"=;") => return None,
        [b'@', rest @ ..] if word_ends_with(rest, b".") => return None,
        [b'%', rest @ ..] if !matches!(rest, [b'0'..=b'7', low, ..] if low.is_ascii_hexdigit()) => (b'%', 1),
        rest => escape::base64_char(rest)?,
    };
    (prefilter::is_token(byte) && byte != b'=').then_some((byte, at + length))
}

/// A name is weak evidence, so more is asked of its value than of a token with a prefix.
pub(super) fn is_generated(value: &[u8]) -> bool {
    let is_hex = value.iter().all(|byte| byte.is_ascii_hexdigit() || *byte == b'-');
    let is_irregular = match is_hex {
        true => value.iter().any(u8::is_ascii_digit) && value.iter().any(u8::is_ascii_alphabetic),
        false => randomness::irregularity(value) >= MIN_IRREGULARITY && !randomness::has_words(value),
    };
    // Minified code has short names between its signs.
    let signs = value.iter().filter(|byte| !byte.is_ascii_alphanumeric()).count();
    is_irregular && signs * 3 <= value.len() && !randomness::is_example(value) && !randomness::is_sequence(value)
}

/// `before` without what stands between a name and its value: signs, quotes, spaces, colors, and the bytes in `also`.
fn strip_operator<'a>(mut before: &'a [u8], also: &[u8]) -> &'a [u8] {
    loop {
        before = match before {
            [rest @ .., b'=' | b':' | b'>' | b' ' | b'\t' | b'"' | b'\'' | b'`' | b'\\' | b']' | b'*'] => rest,
            // `set("token", "…")`
            [rest @ .., b'"' | b'\'', b','] if rest.contains(&b'(') => rest,
            [rest @ .., b'&', b'q', b'u', b'o', b't', b';'] => rest,
            [rest @ .., last] if also.contains(last) => rest,
            [.., b'\\', b'n' | b'r'] if !also.contains(&b'\n') => return before,
            [.., last] if last.is_ascii_alphanumeric() => match escape::strip_last(before) {
                Some(rest) => rest,
                None => return before,
            },
            _ => return before,
        };
    }
}

const MIN_IRREGULARITY: usize = 33;
const MAX_NAME: usize = 40;
