//! The secret of an AWS key. It has no prefix, and the console's CSV file or a constructor gives it no name. But its key ID stands next to it.

use std::ops::Range;

use super::formats::TABLE;
use super::{Field, Subject, assignment, escape};

/// The secret or session token at `start`. Unless there is one, this reads a bounded number of bytes.
pub(super) fn secret_at(subject: &Subject<'_>, start: usize) -> Option<Range<usize>> {
    let bytes = subject.text.as_bytes();
    let first = bytes[start..].first_chunk::<SECRET>()?;
    let is_allowed = |byte: &u8| is_base64(*byte) || matches!(byte, b'\\' | b'%');
    // A commit's hash has 40 characters too, but no capitals.
    if !is_allowed(&first[SECRET - 1]) || !first.iter().all(is_allowed) || !first.iter().any(u8::is_ascii_uppercase) {
        return None;
    }
    let before = subject.before(start);
    let follows_id = subject.field == Field::NearKeyId || memchr::memchr_iter(b'A', before).any(|at| has_key_id_at(before, at));
    if !(follows_id || precedes_key_id(&bytes[start..])) || is_url_parameter(before) {
        return None;
    }
    let chars = || escape::base64_chars(bytes, start).take_while(|(byte, _)| is_base64(*byte));
    let sample: Vec<u8> = chars().take(MIN_SESSION_TOKEN).map(|(byte, _)| byte).collect();
    let is_mixed = sample.iter().any(u8::is_ascii_lowercase);
    if !matches!(sample.len(), SECRET | MIN_SESSION_TOKEN) || !is_mixed || !assignment::is_generated(&sample) {
        return None;
    }
    Some(start..escape::after_padding(bytes, chars().last()?.1))
}

pub(super) fn is_key_id(text: &[u8]) -> bool {
    text.len() == KEY_ID && has_key_id_at(text, 0)
}

/// Whether a value after `before` is a parameter of a presigned URL. These give nothing away.
pub(super) fn is_url_parameter(before: &[u8]) -> bool {
    assignment::is_parameter(before, &["X-Amz-Credential", "SHA256 Credential", "AWSAccessKeyId", "X-Amz-Security-Token"])
}

/// A stream holds back this much: see [`super::in_progress`].
fn precedes_key_id(bytes: &[u8]) -> bool {
    let id = SECRET + bytes[SECRET..].iter().take(MAX_GAP).take_while(|byte| b" \t\r\n\"',".contains(byte)).count();
    id > SECRET && bytes.get(id) == Some(&b'A') && bytes[..SECRET].iter().all(|byte| is_base64(*byte)) && has_key_id_at(bytes, id)
}

fn has_key_id_at(bytes: &[u8], at: usize) -> bool {
    bytes.get(at + 1..at + 3).is_some_and(|next| !next.iter().any(u8::is_ascii_lowercase))
        && TABLE.at(bytes, at).any(|(format, prefix)| format.is_aws_key_id && format.token(bytes, prefix, 0).is_some())
        && !is_url_parameter(&bytes[..at])
}

fn is_base64(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/')
}

const KEY_ID: usize = 20;
const SECRET: usize = 40;
const MIN_SESSION_TOKEN: usize = 200;
const MAX_GAP: usize = 8;
