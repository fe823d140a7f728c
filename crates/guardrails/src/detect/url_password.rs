//! Passwords in URLs, such as that of a database.

use super::{Found, Subject, assignment};
use crate::builtin::Builtin;
use crate::placeholder;

pub(super) fn find(subject: &Subject<'_>, from: usize) -> Option<Found> {
    let bytes = subject.text.as_bytes();
    let signs = memchr::memchr_iter(b'@', &bytes[from..]).map(|at| from + at);
    signs.take_while(|_| !subject.is_stopped()).find_map(|end| {
        let password = password(subject.before(end)).filter(|password| (MIN_LENGTH..=end - from).contains(&password.len()))?;
        let is_variable = password.starts_with(b"$") || placeholder::length(password).is_some();
        (!is_variable && assignment::is_generated(&without_escapes(password))).then(|| (end - password.len()..end, Builtin::ApiKey))
    })
}

/// The password, if `before` ends with `://user:password`.
pub(super) fn password(before: &[u8]) -> Option<&[u8]> {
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
