//! Finds tokens: those with a known format, and random values that follow the name of a secret or the ID of an AWS key.

use super::formats::TABLE;
use super::prefilter::{self, MIN_TOKEN, is_token, is_word};
use super::{Field, Found, Subject, assignment, aws, escape};
use crate::builtin::Builtin;

pub(super) fn find(subject: &Subject<'_>, mut from: usize) -> Option<Found> {
    let bytes = subject.text.as_bytes();
    while !subject.is_stopped() {
        let inside = prefilter::next_token(bytes, from)?;
        from = inside - bytes[from..inside].iter().rev().take_while(|byte| is_word(**byte)).count();
        while !subject.is_stopped() {
            let end = match plain_run_end(bytes, from).map_or_else(|| in_run(subject, from), Err) {
                Ok(found) => return Some(found),
                Err(end) => end,
            };
            from = end + usize::from(bytes.get(end).is_some_and(|byte| is_word(*byte)));
            if from == end {
                break;
            }
        }
    }
    None
}

/// The end of the run at `start`, if it is too short for a token, no color code continues it, and no password begins in it.
#[inline]
fn plain_run_end(bytes: &[u8], start: usize) -> Option<usize> {
    let may_begin_password = match bytes[..start] {
        [.., b':', b':'] => false,
        [.., last] => matches!(last, b' ' | b'"' | b'\'' | b'`' | b':'),
        [] => true,
    };
    if may_begin_password {
        return None;
    }
    let end = start + bytes[start..].iter().take(MIN_TOKEN).position(|byte| !is_token(*byte) || *byte == b'=')?;
    (!matches!(bytes[end], b'=' | b'[' | escape::ESC_BYTE)).then_some(end)
}

/// The first token in the run of token characters that begins at `start`, or else the end of that run.
fn in_run(subject: &Subject<'_>, start: usize) -> Result<Found, usize> {
    let bytes = subject.text.as_bytes();
    let table = &*TABLE;
    // Where the value of an assignment would begin.
    let mut value = after_escapes(bytes, escape::after_color(bytes, start));
    if bytes[start..].starts_with(b"-p") && assignment::is_mysql_command(subject.before(start)) {
        value = start + 2;
    }
    let mut at = start;
    while let [first, second, ..] = bytes[at..]
        && is_token(first)
        && !subject.is_stopped()
    {
        if table.plain_length(&[first, second]) == 0
            && let Some(found) = known_format(subject, at, start)
        {
            return Ok(found);
        }
        if at == value
            && let Some(found) = without_format(subject, at)
        {
            return Ok(found);
        }
        if matches!(first, b'=' | b'\\' | b'%') && at >= value {
            value = after_escapes(bytes, at + usize::from(first == b'='));
        }
        at += 1;
        if at > value {
            at += table.plain_length(&bytes[at..]);
        }
    }
    // A password may begin with a symbol.
    if at == value && bytes.get(at).is_some_and(|byte| is_word(*byte)) { without_format(subject, at).ok_or(at) } else { Err(at) }
}

fn without_format(subject: &Subject<'_>, at: usize) -> Option<Found> {
    let bytes = subject.text.as_bytes();
    // Most runs within a word are too close to its end.
    if !bytes.get(at + MIN_TOKEN - 1).is_some_and(|last| is_word(*last)) || !subject.enabled.contains(Builtin::ApiKey) {
        return None;
    }
    let end = assignment::end_of_value(subject, at).filter(|_| !signs_url(subject, at));
    let range = end.and_then(|end| assignment::value_at(bytes, at, end)).or_else(|| aws::secret_at(subject, at))?;
    Some((range, Builtin::ApiKey))
}

fn known_format(subject: &Subject<'_>, at: usize, from: usize) -> Option<Found> {
    let bytes = subject.text.as_bytes();
    TABLE.at(bytes, at).find_map(|(format, prefix)| {
        let builtin = Some(format.detector.unwrap_or(Builtin::ApiKey)).filter(|builtin| subject.enabled.contains(*builtin))?;
        if format.signs_urls && signs_url(subject, at) {
            return None;
        }
        Some((format.token(bytes, prefix, from)?, builtin))
    })
}

/// Whether a value is a parameter of a signed URL. AWS's parameters give nothing away. Others grant access, and pass only where the provider needs them.
fn signs_url(subject: &Subject<'_>, value: usize) -> bool {
    let before = subject.before(value);
    aws::is_url_parameter(before) || (subject.field == Field::MediaUrl && assignment::is_parameter(before, &SIGNATURE_PARAMETERS))
}

fn after_escapes(bytes: &[u8], mut at: usize) -> usize {
    // A value may begin with an escaped sign of base64.
    while matches!(bytes.get(at), Some(b'\\' | b'%'))
        && !matches!(escape::base64_char(&bytes[at..]), Some((b'+' | b'/', _)))
        && let Some(length) = escape::length(&bytes[at..])
    {
        at += length;
    }
    at
}

const SIGNATURE_PARAMETERS: [&str; 5] = ["sig", "token", "jwt", "auth", "credential"];
