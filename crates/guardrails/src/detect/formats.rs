//! The table of token formats and of the names of secrets, read from `formats.toml`. That file explains the fields.

use std::ops::Range;
use std::sync::LazyLock;

use serde::Deserialize;

use super::{escape, prefilter, randomness};
use crate::builtin::Builtin;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Table {
    formats: Vec<Format>,
    pub(super) names: Names,
    /// Each prefix with the position of its format, sorted.
    #[serde(skip)]
    prefixes: Vec<(String, usize)>,
    /// For each two ASCII characters, one more than the first position in `prefixes` that begins with them, or 0.
    #[serde(skip)]
    by_pair: Vec<u16>,
    /// For each two bytes, whether a search within a run must stop there: at a prefix, an escape, `=`, or the end of the run.
    #[serde(skip)]
    stops: Vec<bool>,
    /// For each two letters, whether the name of a secret or a filler ends with them, apart from a number.
    #[serde(skip)]
    name_ends: Vec<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(test), expect(dead_code, reason = "`issuer` and `source` are for readers, and required"))]
pub(super) struct Format {
    issuer: String,
    source: Source,
    prefixes: Vec<String>,
    alphabet: Alphabet,
    #[serde(default)]
    also: String,
    min: usize,
    max: Option<usize>,
    contains: Option<String>,
    #[serde(default)]
    offset: usize,
    #[serde(default)]
    after: String,
    pub(super) detector: Option<Builtin>,
    #[serde(default)]
    pub(super) signs_urls: bool,
    #[serde(default)]
    pub(super) is_aws_key_id: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Names {
    pub(super) secret: Vec<String>,
    pub(super) words: Vec<String>,
    pub(super) harmless: Vec<String>,
    pub(super) filler: Vec<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Source {
    Betterleaks,
    Gitleaks,
    Kingfisher,
    Microsoft,
    Standard,
    Tidegate,
    Trufflehog,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Alphabet {
    Hex,
    Lower,
    Upper,
    Alphanumeric,
    Base64,
    Base64url,
}

pub(super) static TABLE: LazyLock<Table> = LazyLock::new(|| {
    let mut table: Table = toml::from_str(include_str!("../../formats.toml")).expect("a test reads the file");
    let each = table.formats.iter().enumerate();
    table.prefixes = each.flat_map(|(at, format)| format.prefixes.iter().map(move |prefix| (prefix.clone(), at))).collect();
    table.prefixes.sort();
    table.by_pair = vec![0; 128 * 128];
    for (position, (prefix, _)) in (1..=u16::MAX).zip(&table.prefixes) {
        let first = &mut table.by_pair[pair(prefix.as_bytes()[0], prefix.as_bytes()[1])];
        *first = if *first == 0 { position } else { *first };
    }
    let stops = |[first, second]: [u8; 2]| {
        !prefilter::is_token(first)
            || b"=\\%".contains(&first)
            || matches!(second, b'\\' | escape::ESC_BYTE)
            || table.by_pair[pair(first, second)] != 0
    };
    table.stops = (0..=u16::MAX).map(|bytes| stops(bytes.to_le_bytes())).collect();
    table.name_ends = vec![false; 128 * 128];
    let names = table.names.secret.iter().chain(&table.names.words).chain(&table.names.filler);
    for [first, second] in names.filter_map(|name| name.trim_end_matches(|c: char| c.is_ascii_digit()).as_bytes().last_chunk()) {
        table.name_ends[pair(*first, *second)] = true;
    }
    table
});

impl Table {
    /// How many of these bytes are token characters at which no prefix, escape or value begins. The last byte is not counted.
    #[inline]
    pub(super) fn plain_length(&self, bytes: &[u8]) -> usize {
        let stops: &[bool; 1 << 16] = self.stops.first_chunk().expect("it has every two bytes");
        bytes.array_windows().position(|pair| stops[usize::from(u16::from_le_bytes(*pair))]).unwrap_or(bytes.len().saturating_sub(1))
    }

    /// A quick test that most names fail.
    pub(super) fn may_end_name(&self, text: &[u8]) -> bool {
        text.last_chunk().is_some_and(|[first, second]| self.name_ends[pair(first | 0x20, second | 0x20)])
    }

    /// The formats with a prefix at `at`, each with the range of that prefix.
    #[inline(always)]
    pub(super) fn at<'a>(&'a self, bytes: &'a [u8], at: usize) -> impl Iterator<Item = (&'a Format, Range<usize>)> {
        let (first, length) = escape::base64_char(&bytes[at..]).unwrap_or_default();
        let begin = [first, escape::visible_char(&bytes[at + length..]).unwrap_or_default().0];
        let prefixes = usize::from(self.by_pair[pair(begin[0], begin[1])]).checked_sub(1).map_or(&[][..], |first| &self.prefixes[first..]);
        prefixes.iter().take_while(move |(prefix, _)| prefix.as_bytes()[..2] == begin).filter_map(move |(prefix, format)| {
            let step =
                |end, wanted| escape::visible_char(&bytes[end..]).filter(|(byte, _)| *byte == wanted).map(|(_, length)| end + length);
            Some((&self.formats[*format], at..prefix.bytes().try_fold(at, step)?))
        })
    }
}

impl Format {
    /// The token with this prefix, if there is one that begins at `from` or later. Unless there is, this reads a bounded number of bytes.
    pub(super) fn token(&self, bytes: &[u8], prefix: Range<usize>, from: usize) -> Option<Range<usize>> {
        let start = self.start(bytes, prefix.start).filter(|start| *start >= from)?;
        let before = &bytes[..start];
        if (prefix.len() < DISTINCTIVE && !escape::is_word_start(before)) || !before.ends_with(self.after.as_bytes()) {
            return None;
        }
        let body = || self.body(bytes, prefix.clone());
        let limit = self.max.map_or(self.min.max(randomness::SAMPLE), |max| max + 2);
        let (mut length, mut end) = body().take(limit).fold((0, prefix.end), |(length, _), (_, end)| (length + 1, end));
        // A full stop ends the sentence.
        while length > 0 && bytes[end - 1] == b'.' {
            length -= 1;
            end -= 1;
        }
        let is_too_long = self.max.is_some_and(|max| length > max || bytes.get(end).is_some_and(u8::is_ascii_alphanumeric));
        if length < self.min || is_too_long {
            return None;
        }
        let random = if self.offset > self.min { &bytes[start..prefix.start] } else { &bytes[prefix.end..end] };
        if !is_generated(&escape::without_colors(random)) || (prefix.len() < DISTINCTIVE && is_in_blob(before)) {
            return None;
        }
        if let Some(part) = &self.contains {
            let (_, searched) = body().take(MAX_SEARCHED).last()?;
            memchr::memmem::find(&bytes[prefix.end..searched.min(self.max.map_or(usize::MAX, |_| end))], part.as_bytes())?;
        }
        Some(start..body().filter(|(byte, _)| *byte != b'.').last()?.1)
    }

    /// The characters of the alphabet after the prefix, each with its end. After a token of full length, a color code may begin the next one.
    fn body<'a>(&'a self, bytes: &'a [u8], prefix: Range<usize>) -> impl Iterator<Item = (u8, usize)> {
        let mut at = prefix.end;
        let may_wrap = bytes[prefix.start..].starts_with(WRAPPED);
        (0..).map_while(move |count| {
            if may_wrap && LINE_WIDTHS.iter().any(|width| (prefix.len() + count).is_multiple_of(*width)) {
                at += [b"\n".as_slice(), b"\r\n", br"\n"].iter().find(|end| bytes[at..].starts_with(end)).map_or(0, |end| end.len());
            }
            let read = if self.max == Some(count) { escape::base64_char(&bytes[at..]) } else { escape::visible_char(&bytes[at..]) };
            let (byte, length) = read.filter(|(byte, _)| self.has(*byte))?;
            at += length;
            Some((byte, at))
        })
    }

    fn start(&self, bytes: &[u8], mut at: usize) -> Option<usize> {
        for _ in 0..self.offset {
            // The longest spelling of one character that ends here.
            let ends_here =
                |length: &usize| escape::base64_char(&bytes[at - length..]).is_some_and(|(byte, read)| read == *length && self.has(byte));
            at -= [6, 3, 2, 1].into_iter().filter(|length| *length <= at).find(ends_here)?;
        }
        Some(at)
    }

    fn has(&self, byte: u8) -> bool {
        let is_in_alphabet = match self.alphabet {
            Alphabet::Hex => byte.is_ascii_hexdigit(),
            Alphabet::Lower => byte.is_ascii_lowercase() || byte.is_ascii_digit(),
            Alphabet::Upper => byte.is_ascii_uppercase() || byte.is_ascii_digit(),
            Alphabet::Alphanumeric => byte.is_ascii_alphanumeric(),
            Alphabet::Base64 => byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/' | b'='),
            Alphabet::Base64url => byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'),
        };
        is_in_alphabet || self.also.bytes().any(|other| other == byte)
    }
}

/// The prefix is evidence already, so little is asked of the rest.
fn is_generated(body: &[u8]) -> bool {
    let has_words = body.iter().any(|byte| byte.is_ascii_alphabetic() && !byte.is_ascii_hexdigit());
    let is_lowercase_name = !body.iter().any(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase());
    !is_lowercase_name && (!has_words || randomness::irregularity(body) >= MIN_IRREGULARITY) && !randomness::is_example(body)
}

/// Whether `before` ends within base64 data, which has a short prefix after one of its signs by chance.
fn is_in_blob(before: &[u8]) -> bool {
    let Some(last @ [.., b'+' | b'/' | b'-' | b'_']) = before.last_chunk::<32>() else { return false };
    last.iter().all(|byte| byte.is_ascii_alphanumeric() || b"+/-_".contains(byte))
        && last.iter().any(u8::is_ascii_uppercase)
        && randomness::irregularity(last) >= 2 * MIN_IRREGULARITY
}

fn pair(first: u8, second: u8) -> usize {
    (usize::from(first & 0x7F) << 7) | usize::from(second & 0x7F)
}

/// `-----BEGIN` in base64. A stream holds back the lines that follow: see [`super::in_progress`].
const WRAPPED: &[u8] = b"LS0tLS1CRUdJTi";
/// Of `openssl base64` and of `base64`.
const LINE_WIDTHS: [usize; 2] = [64, 76];
/// A prefix of this length counts also in the middle of a word.
const DISTINCTIVE: usize = 7;
const MIN_IRREGULARITY: usize = 20;
/// For `contains`. The header of a JWT is shorter, unless it holds a certificate.
const MAX_SEARCHED: usize = 512;

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise the prefilter would skip its tokens, or a stream would cut them.
    #[test]
    fn every_format_is_long_enough_and_has_only_token_characters() {
        for format in &TABLE.formats {
            let name = format!("{} by {:?}", format.issuer, format.source);
            for prefix in &format.prefixes {
                assert!(format.offset + prefix.len() + format.min >= prefilter::MIN_TOKEN, "{name}");
                assert!(prefix.bytes().chain(format.also.bytes()).all(prefilter::is_token), "{name}");
            }
            assert!(format.max.is_none_or(|max| max >= format.min), "{name}");
        }
    }
}
