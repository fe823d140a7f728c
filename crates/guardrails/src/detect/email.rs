//! E-mail addresses, read outwards from their `@`.
//!
//! Letters are those of the Latin, Greek and Cyrillic scripts. In a script without spaces, an address would take its sentence with it.

use super::{Found, Subject, escape, url_password};
use crate::builtin::Builtin;

pub(super) fn find(subject: &Subject<'_>, from: usize) -> Option<Found> {
    let text = subject.text;
    let signs = memchr::memchr_iter(b'@', &text.as_bytes()[from..]).map(|at| from + at);
    signs.take_while(|_| !subject.is_stopped()).find_map(|sign| {
        let start = local_part(text, from, sign)?;
        let end = sign + 1 + domain(&text[sign + 1..])?;
        let address = &text[start..end];
        let is_file = address.rsplit('.').next().is_some_and(|last| FILE_TYPES.contains(&last));
        // `user:hunter2@host` in a URL passes for an address, which hides a password that `api_key` does not find.
        let before = subject.before(sign);
        let is_password = url_password::ends_with_variable(before)
            || (subject.enabled.contains(Builtin::ApiKey) && url_password::random_length(before).is_some());
        (!address.starts_with("git@") && !is_file && !is_password).then_some((start..end, Builtin::Email))
    })
}

/// An address without its escapes.
pub(super) fn decoded(mut address: &str) -> String {
    let next = || {
        let (c, length) = next_char(address)?;
        address = &address[length..];
        Some(c)
    };
    std::iter::from_fn(next).collect()
}

/// Where the part before the `@` at `sign` begins.
fn local_part(text: &str, from: usize, sign: usize) -> Option<usize> {
    let is_local = |c: char| is_letter(c) || c.is_ascii_digit() || "._%+-'’\\".contains(c);
    let mut at = escape::after_color(text.as_bytes(), from + text[from..sign].trim_end_matches(is_local).len());
    let mut start = None;
    let mut last = ' ';
    while at < sign {
        let (c, mut length) = next_char(&text[at..sign])?;
        if c == '\\' || (c == '%' && text.as_bytes()[at + 1].is_ascii_digit()) {
            start = None;
            length = escape::length(&text.as_bytes()[at..sign]).unwrap_or(1);
        } else if c == '\'' || c == '’' {
            // It is a quote, unless it is within a name.
            start = start.filter(|start| is_letter(last) && !STRING_PREFIXES.contains(&&text[*start..at]));
        } else if c.is_alphanumeric() {
            start.get_or_insert(at);
        }
        at += length;
        last = c;
    }
    // `grep` writes `app.py-12-@app.route`.
    start.filter(|_| !".-+'’".contains(last))
}

/// The length of the domain that `text` begins with.
fn domain(text: &str) -> Option<usize> {
    let mut at = 0;
    let mut label = 0;
    let mut end = None;
    // Whether the label so far could be a top-level domain.
    let mut letters = Some(0);
    loop {
        let next = next_char(&text[at..]);
        let c = next.map_or(' ', |(c, _)| c);
        if is_letter(c) {
            letters = letters.map(|letters| letters + 1);
        } else {
            if label > 0 && letters.is_some_and(|letters| letters >= 2) && !c.is_ascii_digit() && c != '_' {
                end = Some(at);
            }
            match c {
                '.' if at > label => (label, letters) = (at + 1, Some(0)),
                '0'..='9' | '-' => letters = None,
                _ => return end,
            }
        }
        at += next?.1;
    }
}

/// The first character and its length. JSON may write a letter or an apostrophe as `\u00fc`.
fn next_char(text: &str) -> Option<(char, usize)> {
    let first = text.chars().next()?;
    let escaped = || {
        let backslashes = text.bytes().take(4).take_while(|byte| *byte == b'\\').count();
        let code = u32::from_str_radix(text[backslashes..].strip_prefix('u')?.get(..4)?, 16).ok()?;
        Some((char::from_u32(code).filter(|c| is_letter(*c) || "'’+".contains(*c))?, backslashes + 5))
    };
    Some((first == '\\').then(escaped).flatten().unwrap_or((first, first.len_utf8())))
}

/// Includes combining accents.
fn is_letter(c: char) -> bool {
    matches!(c, 'a'..='z' | 'A'..='Z' | 'À'..='Ö' | 'Ø'..='ö' | 'ø'..='\u{52F}' | '\u{1E00}'..='\u{1FFF}')
}

pub(super) const IN_PROGRESS: &str = r"[a-zA-Z0-9À-\u{52F}\u{1E00}-\u{1FFF}._%+'’\\@-]+\x00";

/// What stands before the quote of a string in Python or SQL.
const STRING_PREFIXES: [&str; 8] = ["b", "f", "r", "u", "rb", "br", "N", "E"];
/// `logo@2x.png` is a file, and `getty@tty1.service` a systemd unit.
const FILE_TYPES: [&str; 12] = ["png", "jpg", "jpeg", "gif", "svg", "webp", "js", "ts", "css", "json", "tgz", "service"];
