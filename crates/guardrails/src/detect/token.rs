//! Finds tokens: those with a known format, and random values that are assigned to the name of a secret.

use super::formats::TABLE;
use super::prefilter::{self, is_token};
use super::{Field, Found, Subject, assignment, escape};
use crate::builtin::Builtin;

pub(super) fn find(subject: &Subject<'_>, mut from: usize) -> Option<Found> {
    let bytes = subject.text.as_bytes();
    while !subject.is_stopped() {
        let inside = prefilter::next_token(bytes, from)?;
        let start = inside - bytes[from..inside].iter().rev().take_while(|byte| is_token(**byte)).count();
        match in_run(subject, start) {
            Ok(found) => return Some(found),
            Err(end) => from = end,
        }
    }
    None
}

/// The first token in the run of token characters that begins at `start`, or else the end of that run.
fn in_run(subject: &Subject<'_>, start: usize) -> Result<Found, usize> {
    let (bytes, table) = (subject.text.as_bytes(), &*TABLE);
    // Where the value of an assignment would begin.
    let mut value = after_escapes(bytes, escape::after_color(bytes, start));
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
            && subject.enabled.contains(Builtin::ApiKey)
            && assignment::is_assigned(subject, at)
            && !signs_url(subject, at)
            && let Some(range) = assignment::value_at(bytes, at)
        {
            return Ok((range, Builtin::ApiKey));
        }
        if matches!(first, b'=' | b'\\' | b'%') && at >= value {
            value = after_escapes(bytes, at + usize::from(first == b'='));
        }
        at += 1;
        if at > value {
            at += table.plain_length(&bytes[at..]);
        }
    }
    Err(at + 1)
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
    let Some(name) = [b"=".as_slice(), b"%3D", br"\u003d"].iter().find_map(|sign| before.strip_suffix(*sign)) else { return false };
    let is_name = |known: &&str| name.len().checked_sub(known.len()).is_some_and(|at| name[at..].eq_ignore_ascii_case(known.as_bytes()));
    AWS_PARAMETERS.iter().any(is_name) || (subject.field == Field::MediaUrl && SIGNATURE_PARAMETERS.iter().any(is_name))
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

const AWS_PARAMETERS: [&str; 4] = ["X-Amz-Credential", "SHA256 Credential", "AWSAccessKeyId", "X-Amz-Security-Token"];
const SIGNATURE_PARAMETERS: [&str; 5] = ["sig", "token", "jwt", "auth", "credential"];
