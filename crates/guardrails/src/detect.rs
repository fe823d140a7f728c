//! The built-in detectors. Each is a search that skips ordinary text one vector at a time, and then reads a candidate byte by byte.
//!
//! Only values with a prefix, a checksum, a fixed form or a telling name are detected. People's names and postal addresses need an external service.
//!
//! A stream must give the same result as the whole text. So a search reads at most [`LOOK_BEHIND`] bytes before the word that it checks, and
//! after it only what [`in_progress`] or [`private_key_readings`] makes a stream hold back.

mod assignment;
mod aws;
mod email;
mod escape;
mod field;
mod formats;
mod number;
mod password;
mod prefilter;
mod private_key;
mod randomness;
mod token;
mod url_password;

use std::borrow::Cow;
use std::ops::Range;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

pub(crate) use self::field::{Field, Siblings};
pub(crate) use self::private_key::readings as private_key_readings;
use crate::builtin::{Builtin, Builtins};
use crate::rule::Detector;

/// A text that is being searched.
pub(crate) struct Subject<'a> {
    pub(crate) text: &'a str,
    pub(crate) field: Field,
    pub(crate) enabled: Builtins,
    pub(crate) stop: &'a AtomicBool,
}

/// Finds the first value that begins at this position or later. Successive calls take linear time together.
pub(crate) type Finder = fn(&Subject<'_>, usize) -> Option<Found>;
type Found = (Range<usize>, Builtin);

impl Subject<'_> {
    pub(crate) fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// The context that a check may read before a position.
    fn before(&self, at: usize) -> &[u8] {
        &self.text.as_bytes()[at.saturating_sub(LOOK_BEHIND)..at]
    }
}

/// The searches that these detectors need.
pub(crate) fn finders(enabled: Builtins) -> Vec<Finder> {
    // No request shall wait for these.
    if enabled.contains(Builtin::ApiKey) || enabled.contains(Builtin::PrivateKey) {
        LazyLock::force(&formats::TABLE);
    }
    if Builtin::ALL.into_iter().any(|builtin| builtin.is_numeric() && enabled.contains(builtin)) {
        LazyLock::force(&number::NOTATIONS);
    }
    let all: [(Finder, &[Builtin]); 5] = [
        (token::find, &[Builtin::ApiKey, Builtin::PrivateKey]),
        (url_password::find, &[Builtin::ApiKey]),
        (private_key::find, &[Builtin::PrivateKey]),
        (email::find, &[Builtin::Email]),
        (number::find, &[Builtin::CardNumber, Builtin::Iban, Builtin::Phone]),
    ];
    all.into_iter().filter(|(_, serves)| serves.iter().any(|builtin| enabled.contains(*builtin))).map(|(finder, _)| finder).collect()
}

/// Whether no search can find anything in the rest of a text. That holds for most deltas, field names and keywords of schemas.
#[inline]
pub(crate) fn is_trivial(rest: &[u8]) -> bool {
    rest.len() < prefilter::MIN_TOKEN && !rest.iter().any(|byte| matches!(byte, b'0'..=b'9' | b'@'))
}

/// A pattern that is partly matched wherever a value may be incomplete. Some end with a NUL, because a full match would hold back one more byte.
pub(crate) fn in_progress(builtin: Builtin) -> &'static str {
    match builtin {
        // A word, the password in a URL, and what may be an AWS secret before its key ID.
        Builtin::ApiKey => r#"[!#-~\x1b]+\x00|:(?://|\\/\\/)[!-.0-?A-~]*\x00|[A-Za-z0-9+/]{40}[ \t\r\n"',]{1,8}A"#,
        Builtin::PrivateKey => r"[!#-~\x1b]+\x00|---- BEGIN|LS0tLS1CRUdJTi[!#-~\x1b\r\n]*\x00",
        Builtin::Email => email::IN_PROGRESS,
        Builtin::CardNumber => number::CARD_IN_PROGRESS,
        Builtin::Iban => number::IBAN,
        Builtin::Phone => number::PHONE,
    }
}

/// The value that a match stands for. An address in JSON text may have `\u00fc` for a letter, and `grep` colors a part of a token.
pub(crate) fn meant<'a>(detector: &Detector, matched: &'a str) -> Cow<'a, str> {
    match detector {
        Detector::Builtin(Builtin::Email) if matched.contains('\\') => email::decoded(matched).into(),
        Detector::Builtin(Builtin::ApiKey) if matched.contains('[') => {
            String::from_utf8_lossy(&escape::without_colors(matched.as_bytes())).into_owned().into()
        }
        _ => matched.into(),
    }
}

/// Bytes before a word that a check may read.
pub(crate) const LOOK_BEHIND: usize = 128;
