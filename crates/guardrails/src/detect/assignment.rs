//! Secrets without a format, which only their name gives away: `aws_secret_access_key = …`, `"password": "…"`, `Authorization: Bearer …`.

use std::ops::Range;

use super::formats::TABLE;
use super::password::{self, End};
use super::prefilter::{self, MIN_TOKEN};
use super::{Field, Subject, escape, randomness};
use crate::placeholder;

/// If the name of a secret stands before `at`, what ends its value.
pub(super) fn end_of_value(subject: &Subject<'_>, at: usize) -> Option<End> {
    if at == 0 {
        return (subject.field == Field::Secret).then_some(End::Text);
    }
    let before = subject.before(at);
    if before.strip_suffix(b"-p").is_some_and(is_mysql_command) || is_user_option(before) {
        return Some(End::Space);
    }
    // Most words begin a line or follow a bracket.
    if let [.., b'\n' | b'(' | b'[' | b';' | b'<' | b'{'] = before
        && !before.ends_with(b"&quot;")
    {
        return None;
    }
    let name = strip_operator(before, b"");
    let operator = &before[name.len()..];
    // `EC_KEY *d2i_EC_PUBKEY_fp` declares a pointer.
    let is_pointer = operator == b" " && matches!(subject.text.as_bytes().get(at), Some(b'*' | b'&'));
    if operator.is_empty() || operator == b"::" || is_pointer {
        return None;
    }
    // `grep` may have colored a part of the name.
    let is_colored =
        name.last().is_some_and(u8::is_ascii_alphanumeric) && memchr::memchr(b'[', &name[name.len().saturating_sub(MAX_NAME)..]).is_some();
    let name = &*if is_colored { escape::without_colors(name) } else { name.into() };
    if !TABLE.may_end_name(without_number(name)) {
        return None;
    }
    // `api_key: str = …`, `the token is …`, and `name: API_KEY` with `value: …` in the next line.
    let is_filler = |filler: &&String| {
        name.last() == filler.as_bytes().last()
            && name.ends_with(filler.as_bytes())
            && escape::is_word_start(&name[..name.len() - filler.len()])
    };
    let name = match TABLE.names.filler.iter().find(is_filler) {
        Some(filler) => strip_operator(&name[..name.len() - filler.len()], b"\r\n,&+-"),
        None => name,
    };
    if !is_secret_name(name) {
        return None;
    }
    let rest = &name[..name.len() - name.iter().rev().take_while(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(byte)).count()];
    // Helm charts restart their pods with an annotation such as `checksum/secret`.
    if rest.ends_with(b"checksum/") {
        return None;
    }
    let is_variable = name.last().is_some_and(u8::is_ascii_uppercase) && !rest.last().is_some_and(|sign| b"?&;,(".contains(sign));
    Some(match operator {
        [.., quote @ (b'"' | b'\'' | b'`')] => End::Quote(*quote),
        [.., b':' | b'=', b' '] => End::Space,
        [.., b'='] if is_variable => End::Space,
        _ => End::Symbol,
    })
}

/// Whether `before` ends with one of these names and `=`, as a URL has them.
pub(super) fn is_parameter(before: &[u8], names: &[&str]) -> bool {
    let Some(name) = [b"=".as_slice(), b"%3D", br"\u003d"].iter().find_map(|sign| before.strip_suffix(*sign)) else { return false };
    names.iter().any(|known| name.len().checked_sub(known.len()).is_some_and(|at| name[at..].eq_ignore_ascii_case(known.as_bytes())))
}

/// Whether an option after `before` is one of MySQL's tools. Their `-p` has the password without a space.
pub(super) fn is_mysql_command(before: &[u8]) -> bool {
    let line = || before.rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    before.ends_with(b" ") && line().array_windows().any(|word| matches!(word, b"mysql" | b"maria"))
}

/// Whether `before` ends with `-u name:`, as curl takes a user and a password.
fn is_user_option(before: &[u8]) -> bool {
    let Some(user) = before.strip_suffix(b":") else { return false };
    let name = user.iter().rev().take_while(|byte| byte.is_ascii_alphanumeric() || b"_-.@+/$".contains(byte)).count();
    let option = strip_operator(&user[..user.len() - name], b"");
    option.len() + name < user.len() && (option.ends_with(b" -u") || option.ends_with(b"--user") || option.ends_with(b"--proxy-user"))
}

/// Whether `text` ends with the name of a secret.
pub(super) fn is_secret_name(text: &[u8]) -> bool {
    let text = without_number(text);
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

/// `API_KEY_2`
fn without_number(name: &[u8]) -> &[u8] {
    &name[..name.len() - name.iter().rev().take(3).take_while(|byte| matches!(byte, b'0'..=b'9' | b'_')).count()]
}

/// The value at `start`, if it looks generated. Unless it does, this reads a bounded number of bytes.
pub(super) fn value_at(bytes: &[u8], start: usize, end: End) -> Option<Range<usize>> {
    let token = token_at(bytes, start);
    let Some((password, is_closed)) = password::at(bytes, start, end) else { return token };
    // A command may follow, as in `API_KEY=…;make`.
    let goes_on = |rest: &[u8]| is_closed || randomness::irregularity(rest) >= MIN_IRREGULARITY;
    token.filter(|token| !bytes.get(token.end..password.end).is_some_and(goes_on)).or(Some(password))
}

/// A value that ends at the first symbol which no token has.
fn token_at(bytes: &[u8], start: usize) -> Option<Range<usize>> {
    if escape::color_length(&bytes[start..]).is_some() {
        return None;
    }
    let chars = || std::iter::successors(value_char(bytes, start), |(_, end)| value_char(bytes, *end));
    let sample: Vec<u8> = chars().take(randomness::SAMPLE).map(|(byte, _)| byte).collect();
    if sample.len() < MIN_TOKEN || !is_generated(&sample) || is_public(&sample) || placeholder::length(&sample).is_some() {
        return None;
    }
    // These end a sentence, or bold text.
    let (_, end) = chars().filter(|(byte, _)| !b".!*".contains(byte)).last()?;
    Some(start..escape::after_padding(bytes, end))
}

/// The file of Debian's package `passwd`, or the Ethereum address of a `token`. A private key has 64 digits.
fn is_public(value: &[u8]) -> bool {
    value.ends_with(b".deb")
        || value.strip_prefix(b"0x").is_some_and(|digits| digits.len() == 40 && digits.iter().all(u8::is_ascii_hexdigit))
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
        rest => escape::visible_char(rest)?,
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
            [rest @ .., b' ', b' ', b' ', b' '] | [rest @ .., b' ', b'|'] => rest,
            [rest @ .., b']', b':'] => strip_default(rest),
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

/// A prompt without the default that it shows, as in `AWS Secret Access Key [None]:`. The closing bracket is stripped already.
fn strip_default(prompt: &[u8]) -> &[u8] {
    let default = prompt.iter().rev().take_while(|byte| byte.is_ascii_alphanumeric() || b"*+/".contains(byte)).count();
    let (name, default) = prompt.split_at(prompt.len() - default);
    name.strip_suffix(b" [").filter(|_| default == b"None" || default.starts_with(b"*")).unwrap_or(prompt)
}

const MIN_IRREGULARITY: usize = 33;
const MAX_NAME: usize = 40;
