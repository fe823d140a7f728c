//! Passwords in URLs, such as that of a database.

use super::{Found, Subject, assignment};
use crate::builtin::Builtin;
use crate::placeholder;

pub(super) fn find(subject: &Subject<'_>, from: usize) -> Option<Found> {
    let bytes = subject.text.as_bytes();
    let signs = memchr::memchr_iter(b'@', &bytes[from..]).map(|at| from + at);
    signs.take_while(|_| !subject.is_stopped()).find_map(|end| {
        let length = random_length(subject.before(end)).filter(|length| *length <= end - from)?;
        Some((end - length..end, Builtin::ApiKey))
    })
}

/// The length of the password that `before` ends with, if it looks generated.
pub(super) fn random_length(before: &[u8]) -> Option<usize> {
    let password = password(before).filter(|password| password.len() >= MIN_LENGTH && !is_variable(password))?;
    assignment::is_generated(&without_escapes(password)).then_some(password.len())
}

/// Whether `before` ends with something that stands for a password.
pub(super) fn ends_with_variable(before: &[u8]) -> bool {
    password(before).is_some_and(is_variable)
}

fn is_variable(password: &[u8]) -> bool {
    password.starts_with(b"$") || placeholder::length(password).is_some()
}

/// The password, if `before` ends with `://user:password`.
fn password(before: &[u8]) -> Option<&[u8]> {
    let is_allowed = |byte: &&u8| byte.is_ascii_alphanumeric() || b"-._~%!$&*+=:^#?".contains(byte);
    let (scheme, user_info) = before.split_at(before.len() - before.iter().rev().take_while(is_allowed).count());
    let colon = user_info.iter().position(|byte| *byte == b':').filter(|_| scheme.ends_with(b"://") || scheme.ends_with(br":\/\/"))?;
    (!user_info[..colon].iter().any(|byte| b"?#".contains(byte))).then(|| &user_info[colon + 1..])
}

/// The digits of `%40` would look random.
fn without_escapes(password: &[u8]) -> Vec<u8> {
    let mut parts = password.split(|byte| *byte == b'%');
    parts.next().into_iter().chain(parts.map(|part| part.get(2..).unwrap_or_default())).collect::<Vec<_>>().join(&b'%')
}

const MIN_LENGTH: usize = 8;
