//! Private keys in PEM, OpenSSH, PGP or PuTTY format: a header, lines of base64, and a footer unless the end was cut off.
//!
//! Tools put almost anything between the lines: the sign of a diff, a file's name, line numbers, colors, quotes. So the reader looks for the next line
//! of base64, and asks only that the gap is short and holds no sentence.

use std::ops::Range;

use super::{Found, LOOK_BEHIND, Subject, escape, prefilter, randomness};
use crate::builtin::Builtin;

pub(super) fn find(subject: &Subject<'_>, mut from: usize) -> Option<Found> {
    let bytes = subject.text.as_bytes();
    while bytes.len() - from > MIN_LINE && !subject.is_stopped() {
        let reading = next_reading(bytes, from)?;
        match reading.key_end {
            Some(end) => return Some((reading.start..end, Builtin::PrivateKey)),
            None => from = reading.header_end,
        }
    }
    None
}

/// The parts of a streamed text that must not be cut, in order: from each header to the last byte that decides where its key ends. A part that
/// needs more text ends after the text.
pub(crate) fn readings(text: &str, mut from: usize) -> Vec<Range<usize>> {
    let next = || {
        let reading = next_reading(text.as_bytes(), from)?;
        from = reading.key_end.unwrap_or(reading.header_end);
        Some(reading.start..reading.read_to)
    };
    std::iter::from_fn(next).collect()
}

/// What follows something that may be a header.
struct Reading {
    start: usize,
    header_end: usize,
    key_end: Option<usize>,
    /// No byte from here on was looked at. It is after the text if more text could change the result.
    read_to: usize,
}

/// What stands between two lines of a key.
#[derive(Default)]
struct Gap {
    start: usize,
    /// Line breaks, and those written as `\n`. Source code has both after each line.
    breaks: [usize; 2],
    words: usize,
}

fn next_reading(bytes: &[u8], from: usize) -> Option<Reading> {
    let mut at = prefilter::next_header(bytes, from)?;
    while !bytes[at..].starts_with(b"BEGIN") {
        if let Some(start) = at.checked_sub("Private".len()).filter(|start| *start >= from && bytes[*start..].starts_with(PUTTY)) {
            return Some(body(bytes, start, start + PUTTY.len()));
        }
        at = prefilter::next_header(bytes, at + 1)?;
    }
    let start = at - if bytes[from..at].ends_with(b"-----") || bytes[from..at].ends_with(b"---- ") { 5 } else { 0 };
    Some(match armor_end(bytes, at) {
        Ok(header_end) => body(bytes, start, header_end),
        Err(read_to) => Reading { start, header_end: at + 1, key_end: None, read_to },
    })
}

/// The end of the header or footer whose `BEGIN` or `END` is at `at`, or else how far that was read.
fn armor_end(bytes: &[u8], mut at: usize) -> Result<usize, usize> {
    let limit = at + MAX_ARMOR;
    let mut label = Vec::new();
    // `grep` colors what it was asked for.
    while at < limit
        && let Some(byte) = bytes.get(at).filter(|byte| !b"-\n\"".contains(byte))
    {
        let skipped = escape::length(&bytes[at..]);
        label.extend((skipped.is_none() && byte.is_ascii_alphabetic()).then_some(*byte));
        at += skipped.unwrap_or(1);
    }
    let dashes = bytes[at..].iter().take(5).take_while(|byte| **byte == b'-').count();
    let is_private = label.ends_with(b"PRIVATEKEY") || label.ends_with(b"PRIVATEKEYBLOCK");
    if is_private && dashes >= 4 { Ok(at + dashes) } else { Err(at + dashes + 1) }
}

fn body(bytes: &[u8], start: usize, header_end: usize) -> Reading {
    let before = &bytes[start.saturating_sub(LOOK_BEHIND)..start];
    // What stands before the header may stand before every line.
    let words_per_line =
        1 + before.rsplit(|byte| *byte == b'\n').next().map_or(0, |line| (0..line.len()).filter(|at| ends_word(line, *at)).count());
    let is_plain = |gap: &Gap, most_breaks: usize| {
        let breaks = gap.breaks[0].max(gap.breaks[1]);
        breaks <= most_breaks && gap.words <= words_per_line * breaks.max(1)
    };
    let mut gap = Gap { start: header_end, ..Gap::default() };
    let mut at = header_end;
    // After a sentence, lines belong to the key only if a footer follows them.
    let mut key_end = None;
    let mut width = None;
    let mut is_interrupted = false;
    while at < bytes.len() && at - gap.start <= MAX_GAP {
        let rest = &bytes[at..];
        if rest.starts_with(b"END ")
            && let Ok(end) = armor_end(bytes, at)
        {
            // A last line, and PGP's checksum.
            key_end = if width.is_some() && is_plain(&gap, 4) { Some(end) } else { key_end };
            return Reading { start, header_end, key_end, read_to: end + 1 };
        }
        let is_base64 = |(byte, _): &(u8, usize)| byte.is_ascii_alphanumeric() || b"+/=".contains(byte);
        let (length, end) = escape::base64_chars(bytes, at).take_while(is_base64).fold((0, at), |(length, _), (_, end)| (length + 1, end));
        let run = &bytes[at..end];
        // The next header has a reading of its own. Reading on would take quadratic time.
        if has_header(bytes, at..end) {
            break;
        }
        if length >= MIN_LINE && is_random(run) {
            // The first line may follow fields such as `Proc-Type` and `Comment`.
            let belongs = width.map_or(gap.words <= 8 * words_per_line, |width| is_plain(&gap, 2) || width == length);
            is_interrupted |= !belongs;
            key_end = if is_interrupted { key_end } else { Some(end) };
            gap = Gap { start: end, ..Gap::default() };
            width = Some(length);
        } else if width.is_some() && !is_interrupted && is_plain(&gap, 1) && is_last_line(run) {
            key_end = Some(end);
        }
        gap.breaks[0] += usize::from(rest[0] == b'\n');
        gap.breaks[1] += usize::from(rest.starts_with(br"\n"));
        gap.words += usize::from(ends_word(bytes, at));
        at = if length > 0 { end } else { at + escape::length(rest).unwrap_or(1) };
    }
    Reading { start, header_end, key_end, read_to: at + MAX_ARMOR }
}

/// Whether a header begins within a run.
fn has_header(bytes: &[u8], run: Range<usize>) -> bool {
    let mut starts = memchr::memchr2_iter(b'B', b'P', &bytes[run.clone()]).map(|at| run.start + at);
    // `grep` may have colored the word.
    let is_header = |at: usize| bytes[at..].starts_with(b"BEGIN ") || (bytes[at..].starts_with(b"BEGIN") && armor_end(bytes, at).is_ok());
    starts.any(|at| bytes[at..].starts_with(PUTTY) || is_header(at))
}

/// A hash has no capitals, and a path is made of words.
fn is_random(run: &[u8]) -> bool {
    run.iter().any(u8::is_ascii_uppercase) && randomness::irregularity(run) >= MIN_IRREGULARITY && !randomness::has_marker(run)
}

/// Whether a short run is the rest of a key without a footer.
fn is_last_line(run: &[u8]) -> bool {
    run.len() >= 4 && run.iter().any(u8::is_ascii_lowercase) && is_random(run) && (run.len() >= 10 || run.ends_with(b"="))
}

/// Whether `at` is the space between two words.
fn ends_word(bytes: &[u8], at: usize) -> bool {
    matches!(bytes.get(at.wrapping_sub(1)..at + 2), Some([b'a'..=b'z', b' ', b'a'..=b'z' | b'A'..=b'Z']))
}

const PUTTY: &[u8] = b"Private-Lines";
const MIN_LINE: usize = 32;
const MIN_IRREGULARITY: usize = 30;
/// 4 lines with a long path and colors before each.
const MAX_GAP: usize = 1024;
const MAX_ARMOR: usize = 96;
