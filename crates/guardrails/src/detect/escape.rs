//! The escapes and color codes in a tool's output. Their letters and digits are no part of the word that follows.

use std::borrow::Cow;

/// The length of the escape or color code that `bytes` begin with. JSON in JSON repeats the backslash, which counts as an escape of its own.
pub(super) fn length(bytes: &[u8]) -> Option<usize> {
    let is_hex = |digits: &[u8]| digits.iter().all(u8::is_ascii_hexdigit);
    match bytes {
        [b'\\', b'u', rest @ ..] if rest.get(..4).is_some_and(is_hex) => Some(6),
        [b'\\', b'x', rest @ ..] if rest.get(..2).is_some_and(is_hex) => Some(4),
        [b'\\', b'0'..=b'3', b'0'..=b'7', b'0'..=b'7', ..] => Some(4),
        [b'\\', b'n' | b'r' | b't' | b'b' | b'f' | b'v' | b'0', ..] => Some(2),
        [b'\\', ..] => Some(1),
        [b'%', rest @ ..] if rest.get(..2).is_some_and(is_hex) => Some(3),
        [b'[', rest @ ..] => {
            let parameters = rest.iter().take(MAX_PARAMETERS).take_while(|byte| is_parameter(**byte)).count();
            matches!(rest.get(parameters), Some(b'm' | b'K')).then_some(parameters + 2)
        }
        _ => None,
    }
}

/// `before` without the escape or color code that it ends with.
pub(super) fn strip_last(before: &[u8]) -> Option<&[u8]> {
    strip_color(before).or_else(|| {
        let mut starts = [2, 3, 4, 6].into_iter().filter_map(|length| Some((before.len().checked_sub(length)?, length)));
        let (start, _) =
            starts.find(|(start, expected)| matches!(before[*start], b'\\' | b'%') && length(&before[*start..]) == Some(*expected))?;
        Some(&before[..start])
    })
}

/// `before` without the terminal control sequence that it ends with. Logs often lose the ESC of a color code.
pub(super) fn strip_color(before: &[u8]) -> Option<&[u8]> {
    let (last, rest) = before.split_last().filter(|(last, _)| last.is_ascii_alphabetic())?;
    let parameters = rest.iter().rev().take(MAX_PARAMETERS).take_while(|byte| is_parameter(**byte)).count();
    let rest = &rest[..rest.len() - parameters];
    // `tput sgr0` writes `ESC ( B`.
    let rest = rest.strip_suffix(b"[").or_else(|| rest.strip_suffix(b"(").filter(|_| *last == b'B'))?;
    ESC.iter().find_map(|esc| rest.strip_suffix(esc.as_bytes())).or((parameters > 0 && *last == b'm').then_some(rest))
}

/// Whether a word can begin after `before`.
#[inline]
pub(super) fn is_word_start(before: &[u8]) -> bool {
    !before.last().is_some_and(u8::is_ascii_alphanumeric) || strip_last(before).is_some()
}

/// The position after the color code that `at` lies in, or `at`.
pub(super) fn after_color(bytes: &[u8], at: usize) -> usize {
    if !matches!(bytes[..at].last(), Some(b'[' | b';' | b'?' | b'(')) {
        return at;
    }
    let end = at + bytes[at..].iter().take(MAX_PARAMETERS).take_while(|byte| byte.is_ascii_digit()).count() + 1;
    if bytes.get(..end).and_then(strip_color).is_some() { end } else { at }
}

/// The character that `bytes` begin with, and its length. The signs of base64 are read also as JSON and URLs escape them.
#[inline]
pub(super) fn base64_char(bytes: &[u8]) -> Option<(u8, usize)> {
    let first = *bytes.first()?;
    if first != b'\\' && first != b'%' {
        return Some((first, 1));
    }
    let backslashes = bytes.iter().take(MAX_BACKSLASHES).take_while(|byte| **byte == b'\\').count();
    let (code, length) = match &bytes[backslashes..] {
        [b'/', ..] => return Some((b'/', backslashes + 1)),
        [b'u', b'0', b'0', high, low, ..] => ([*high, *low], backslashes + 5),
        [b'%', high, low, ..] if backslashes == 0 => ([*high, *low], 3),
        _ => return None,
    };
    match code.map(|digit| digit.to_ascii_uppercase()) {
        [b'2', b'B'] => Some((b'+', length)),
        [b'2', b'F'] => Some((b'/', length)),
        [b'3', b'D'] => Some((b'=', length)),
        _ => None,
    }
}

/// Like [`base64_char`], after any color codes. `grep` colors the part of a token that it was asked for.
#[inline(always)]
pub(super) fn visible_char(bytes: &[u8]) -> Option<(u8, usize)> {
    match *bytes.first()? {
        ESC_BYTE | b'\\' | b'%' => escaped_char(bytes),
        plain => Some((plain, 1)),
    }
}

#[cold]
fn escaped_char(bytes: &[u8]) -> Option<(u8, usize)> {
    let colors = std::iter::successors(Some(0), |at| Some(at + color_length(&bytes[*at..])?)).take(MAX_COLORS).last()?;
    base64_char(&bytes[colors..]).map(|(byte, length)| (byte, colors + length))
}

/// The length of the color code that `bytes` begin with, as a terminal or JSON has it.
pub(super) fn color_length(bytes: &[u8]) -> Option<usize> {
    let backslashes = bytes.iter().take(MAX_BACKSLASHES).take_while(|byte| **byte == b'\\').count();
    let esc = match &bytes[backslashes..] {
        [ESC_BYTE, b'[', ..] if backslashes == 0 => 1,
        [b'u', b'0', b'0', b'1', b'b' | b'B', b'[', ..] if backslashes > 0 => backslashes + 5,
        _ => return None,
    };
    Some(esc + length(&bytes[esc..])?)
}

pub(super) fn without_colors(mut bytes: &[u8]) -> Cow<'_, [u8]> {
    if !memchr::memchr_iter(b'[', bytes).any(|at| matches!(bytes[..at], [.., ESC_BYTE] | [.., b'1', b'b' | b'B'])) {
        return bytes.into();
    }
    let mut visible = Vec::new();
    while let Some(first) = bytes.first() {
        let color = color_length(bytes);
        visible.extend(color.is_none().then_some(first));
        bytes = &bytes[color.unwrap_or(1)..];
    }
    visible.into()
}

/// The position after the padding of base64 at `at`, or `at`.
pub(super) fn after_padding(bytes: &[u8], at: usize) -> usize {
    base64_chars(bytes, at).take(2).take_while(|(byte, _)| *byte == b'=').last().map_or(at, |(_, end)| end)
}

/// The characters of [`base64_char`] from `at` on, each with its end.
pub(super) fn base64_chars(bytes: &[u8], mut at: usize) -> impl Iterator<Item = (u8, usize)> {
    std::iter::from_fn(move || {
        let (byte, length) = base64_char(&bytes[at..])?;
        at += length;
        Some((byte, at))
    })
}

fn is_parameter(byte: u8) -> bool {
    matches!(byte, b'0'..=b'9' | b';' | b'?')
}

pub(super) const ESC_BYTE: u8 = 0x1B;
/// ESC, and how JSON, Python, shells and `cat -v` write it.
const ESC: [&str; 8] = ["\x1b", r"\u001b", r"\u001B", r"\x1b", r"\x1B", r"\033", r"\e", "^["];
/// Enough for two 24-bit colors.
const MAX_PARAMETERS: usize = 40;
/// In a row.
const MAX_COLORS: usize = 8;
/// JSON in JSON in JSON.
const MAX_BACKSLASHES: usize = 7;
