//! The form of a placeholder. It has nothing that JSON, HTML, URLs or shells would escape.

use std::ops::Range;

/// The placeholder of a value.
pub(crate) fn of(key: &[u8; 32], detector: &str, value: &str) -> String {
    let label: String = detector.chars().filter(char::is_ascii_alphabetic).take(MAX_LABEL).collect();
    let hash = blake3::keyed_hash(key, value.as_bytes()).to_hex();
    format!("TG_{}_{}", if label.is_empty() { "VALUE" } else { &label }, &hash[..DIGITS]).to_ascii_uppercase()
}

/// The first placeholder from `from` on.
pub(crate) fn find(text: &str, from: usize) -> Option<Range<usize>> {
    let bytes = text.as_bytes();
    let mut starts = memchr::memchr_iter(b'T', &bytes[from..]).map(|at| from + at);
    starts.find_map(|start| Some(start..start + length(&bytes[start..])?))
}

/// The length of the placeholder that `bytes` begin with.
pub(crate) fn length(bytes: &[u8]) -> Option<usize> {
    let rest = bytes.strip_prefix(b"TG_")?;
    let label = rest.iter().take(MAX_LABEL).take_while(|byte| byte.is_ascii_uppercase()).count();
    let digits = rest[label..].strip_prefix(b"_")?.get(..DIGITS)?;
    (label > 0 && digits.iter().all(|digit| matches!(digit, b'0'..=b'9' | b'A'..=b'F'))).then_some("TG__".len() + label + DIGITS)
}

pub(crate) const PATTERN: &str = "TG_[A-Z]{1,24}_[0-9A-F]{12}";
const MAX_LABEL: usize = 24;
const DIGITS: usize = 12;
