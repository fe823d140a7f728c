//! The vectorized first pass over a document: validates its bytes, and indexes its quotes and backslashes.
//!
//! It checks the encoding and the escape sequences, and notes, with one bit per byte, where strings can end and where backslashes are. To find the
//! end of a string, the reader then needs only a few of these bits, however short the string is and however many escape sequences it has. A search
//! byte by byte, or with a new vector search after each escape sequence, costs several times more on ordinary chat text.
//!
//! The pass is at most one window ahead of its reader. So its notes are still available when the reader needs them, and a document of any size
//! needs no more memory than a short one. Vectors are as wide as this machine supports.

mod encoding;

use fearless_simd::{Level, dispatch, prelude::*, u8x16, u8x64};

use super::ScanError;

/// The state of the pass, and what it found in the latest window.
#[derive(Debug, Clone)]
pub(super) struct Survey<'a> {
    bytes: &'a [u8],
    window: [Word; WORDS],
    /// Start and end of the window. The last window ends after the document, at the end of its last block, which is filled up with spaces.
    begin: usize,
    end: usize,
    /// 1 if the last byte of the window escapes the first byte after it, otherwise 0.
    escaped: u64,
    /// Whether the window contained a byte above ASCII, whose character may continue after the window.
    foreign: bool,
}

/// One bit for each of sixty-four bytes.
#[derive(Debug, Clone, Copy, Default)]
struct Word {
    /// Quotes that are not escaped, and control characters.
    ends: u64,
    backslashes: u64,
}

impl<'a> Survey<'a> {
    /// Starts before the document, and reads the first window: most documents are not longer.
    pub(super) fn of(bytes: &'a [u8]) -> Result<Self, ScanError> {
        let mut survey = Self { bytes, window: [Word::default(); WORDS], begin: 0, end: 0, escaped: 0, foreign: false };
        survey.advance()?;
        Ok(survey)
    }

    /// The same result as [`Self::next_end`], if it lies in the same word as `start` and this word is in the window; otherwise `None`.
    #[inline(always)]
    pub(super) fn end_nearby(&self, start: usize) -> Option<(usize, bool)> {
        if start >= self.end {
            return None;
        }
        let word = self.window.get(start.wrapping_sub(self.begin) / BLOCK)?;
        let ends = word.ends >> (start % BLOCK);
        let backslashes = word.backslashes >> (start % BLOCK);
        // All bits below that of the first end.
        let before = ends.wrapping_sub(1) & !ends;
        (ends != 0).then_some((start + ends.trailing_zeros() as usize, backslashes & before != 0))
    }

    /// The next quote that ends a string, or the next control character, from `start` on, and whether there is a backslash before it. Earlier
    /// windows are not read again, so `start` must never decrease.
    pub(super) fn next_end(&mut self, start: usize) -> Result<Option<(usize, bool)>, ScanError> {
        let mut backslashes = 0;
        let mut mask = u64::MAX << (start % BLOCK);
        let mut block = start - start % BLOCK;
        loop {
            let words = self.window.get(block.saturating_sub(self.begin) / BLOCK..(self.end - self.begin) / BLOCK).unwrap_or_default();
            for word in words {
                let ends = word.ends & mask;
                if ends != 0 {
                    // All bits below that of the first end.
                    backslashes |= word.backslashes & mask & ((ends ^ (ends - 1)) >> 1);
                    return Ok(Some((block + ends.trailing_zeros() as usize, backslashes != 0)));
                }
                backslashes |= word.backslashes & mask;
                mask = u64::MAX;
                block += BLOCK;
            }
            if !self.advance()? {
                return Ok(None);
            }
        }
    }

    /// Reads the rest of the document.
    pub(super) fn finish(&mut self) -> Result<(), ScanError> {
        while self.advance()? {}
        Ok(())
    }

    /// Reads the next window; `false` at the end of the document.
    ///
    /// Returns an error for bytes that are not UTF-8 and for escape sequences that JSON does not have. A backslash is not allowed outside of
    /// strings, so a wrong escape sequence is an error wherever it is.
    fn advance(&mut self) -> Result<bool, ScanError> {
        // The pass must go beyond the end, and not only up to it: only the byte after a character shows whether the character was cut off.
        if self.end > self.bytes.len() {
            return Ok(false);
        }
        (self.begin, self.end) = (self.end, dispatch!(Level::new(), simd => self.look(simd))?);
        Ok(true)
    }

    /// Reads the window that begins at `end`, and returns its new end.
    #[inline(always)]
    fn look<S: Simd>(&mut self, simd: S) -> Result<usize, ScanError> {
        let document = self.bytes;
        let mut at = self.end;
        for words in self.window.as_chunks_mut::<GROUP>().0 {
            let mut filled;
            let text = match at.checked_sub(BLOCK).and_then(|from| document.get(from..)?.first_chunk()) {
                Some(text) => text,
                None => {
                    // This is the first or the last text of the document. It is filled up with spaces, which are ASCII and have no special
                    // meaning.
                    filled = [b' '; TEXT];
                    let before = at.min(BLOCK);
                    let here = document.get(at - before..).unwrap_or_default();
                    let here = here.get(..before + TEXT - BLOCK).unwrap_or(here);
                    filled[BLOCK - before..][..here.len()].copy_from_slice(here);
                    &filled
                }
            };
            // Beyond the end, and not only up to it; see `advance`.
            let blocks = ((document.len() - at) / BLOCK + 1).min(GROUP);
            let words = &mut words[..blocks];
            let mut rare = [0; GROUP];
            // Text with characters above ASCII usually goes on so. Its encoding is then checked in the same loop, which is a tenth faster.
            let found = match self.foreign {
                true => note::<S, true>(simd, text, words, &mut rare, &mut self.escaped),
                false => note::<S, false>(simd, text, words, &mut rare, &mut self.escaped),
            };
            // The processor cannot predict where rare escape sequences and characters above ASCII are, but most groups have none at all. So there
            // is one branch per group.
            if found.rare {
                check_letters(document, at, &rare)?;
            }
            if found.mistakes || (found.foreign && !self.foreign && !is_encoded(simd, text, blocks)) {
                wrong_encoding(document)?;
            }
            self.foreign = found.foreign;
            at += blocks * BLOCK;
            if at > document.len() {
                break;
            }
        }
        Ok(at)
    }
}

/// What a group of blocks has.
struct Found {
    /// Escaped letters that are not among the [`USUAL_LETTERS`].
    rare: bool,
    /// Bytes above ASCII.
    foreign: bool,
    /// Mistakes in the encoding, if that was checked.
    mistakes: bool,
}

/// Notes ends and backslashes in `words`, and the letters of rare escape sequences in `rare`.
///
/// Each block needs the `carry` of the one before. Keep it so: if blocks are independent, LLVM 22 vectorises this loop a second time for AVX2, byte
/// by byte, and it takes five times as long.
#[inline(always)]
fn note<S: Simd, const ENCODING: bool>(simd: S, text: &[u8; TEXT], words: &mut [Word], rare: &mut [u64; GROUP], carry: &mut u64) -> Found {
    let mut any_rare = 0;
    let mut union = u8x64::splat(simd, 0);
    let mut mistakes = u8x64::splat(simd, 0);
    for ((word, rare), blocks) in words.iter_mut().zip(rare).zip(text.as_chunks::<BLOCK>().0.array_windows()) {
        if ENCODING {
            mistakes |= encoding::mistakes(simd, blocks);
        }
        let bytes = u8x64::from_slice(simd, &blocks[1]);
        union |= bytes;
        // The XOR turns a quote into a space and a space into a quote. So exactly the quotes and the control characters are now at most a space.
        let ends = (bytes ^ (b'"' ^ b' ')).simd_le(b' ').to_bitmask();
        let backslashes = bytes.simd_eq(b'\\').to_bitmask();
        let usual = look_up(simd, &USUAL_LETTERS, bytes.max(AFTER_QUOTE) & 0x0F).simd_eq(bytes).to_bitmask();
        let escaped = escaped(backslashes, carry);
        *word = Word { ends: ends & !escaped, backslashes };
        *rare = escaped & !usual;
        any_rare |= *rare;
    }
    Found { rare: any_rare != 0, foreign: union.simd_ge(0x80).any_true(), mistakes: !mistakes.simd_eq(0).all_true() }
}

/// Bytes after an odd number of backslashes, which are the escaped ones. An addition carries through each run of backslashes and so finds its end
/// (Langdale and Lemire, "Parsing gigabytes of JSON per second", 2019, section 3.1.1). `carry` is 1 if the first byte of the block is escaped; it
/// is then set for the next block.
#[inline(always)]
fn escaped(backslashes: u64, carry: &mut u64) -> u64 {
    const EVEN: u64 = 0x5555_5555_5555_5555;
    let backslashes = backslashes & !*carry;
    let follows = backslashes << 1 | *carry;
    let odd_starts = backslashes & !EVEN & !follows;
    let (through, overflow) = odd_starts.overflowing_add(backslashes);
    *carry = u64::from(overflow);
    (EVEN ^ (through << 1)) & follows
}

/// Checks the escape sequences whose letters are marked; there is one word for each block from `begin` on.
#[inline(never)]
fn check_letters(document: &[u8], begin: usize, letters: &[u64; GROUP]) -> Result<(), ScanError> {
    letters.iter().enumerate().try_for_each(|(number, letters)| check_each(document, begin + number * BLOCK, *letters))
}

/// Checks the escape sequences with these letters, byte by byte.
fn check_each(document: &[u8], start: usize, mut letters: u64) -> Result<(), ScanError> {
    while letters != 0 {
        let at = start + letters.trailing_zeros() as usize;
        letters &= letters - 1;
        let good = match document.get(at) {
            Some(b'u') => document.get(at + 1..at + 5).is_some_and(|hex| hex.iter().all(u8::is_ascii_hexdigit)),
            Some(b'b') => true,
            // The document ends with a backslash. So its string has no end, which is reported elsewhere.
            None => true,
            Some(_) => false,
        };
        if !good {
            return Err(ScanError { at: at - 1, reason: "invalid escape" });
        }
    }
    Ok(())
}

/// Whether the first `blocks` blocks are UTF-8.
#[inline(always)]
fn is_encoded<S: Simd>(simd: S, text: &[u8; TEXT], blocks: usize) -> bool {
    let mut mistakes = u8x64::splat(simd, 0);
    for blocks in text.as_chunks::<BLOCK>().0.array_windows().take(blocks) {
        mistakes |= encoding::mistakes(simd, blocks);
    }
    mistakes.simd_eq(0).all_true()
}

/// Finds the position of the wrong encoding.
#[cold]
fn wrong_encoding(document: &[u8]) -> Result<(), ScanError> {
    let wrong = |error: std::str::Utf8Error| ScanError { at: error.valid_up_to(), reason: "invalid UTF-8" };
    std::str::from_utf8(document).map(drop).map_err(wrong)
}

/// Looks up each half byte in `table`.
#[inline(always)]
fn look_up<S: Simd>(simd: S, table: &[u8; 16], halves: u8x64<S>) -> u8x64<S> {
    u8x64::block_splat(u8x16::from_slice(simd, table)).swizzle_dyn_within_blocks(halves)
}

/// The letters that may follow a backslash, but for `b` and `u`, each at the lower half of its byte. The quote has the same half as `r`, so it
/// stands at that of [`AFTER_QUOTE`].
const USUAL_LETTERS: [u8; 16] = {
    let letters = b"\\/fnrt";
    let mut table = [0; 16];
    let mut at = 0;
    while at < letters.len() {
        table[(letters[at] & 0x0F) as usize] = letters[at];
        at += 1;
    }
    table[(AFTER_QUOTE & 0x0F) as usize] = b'"';
    table
};
const AFTER_QUOTE: u8 = b'"' + 1;

/// Number of bytes for which one word has bits.
const BLOCK: usize = 64;
/// Blocks in one window: 2 KiB, more than most responses and all chunks of a stream.
const WORDS: usize = 32;
/// Blocks that are checked together.
const GROUP: usize = 8;
/// The bytes of such a group, and of the block before it.
const TEXT: usize = (1 + GROUP) * BLOCK;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn whole(bytes: &[u8]) -> Result<(), ScanError> {
        Survey::of(bytes).and_then(|mut survey| survey.finish())
    }

    /// The same result, found byte by byte.
    fn plain(bytes: &[u8]) -> (Vec<usize>, Vec<usize>) {
        let mut ends = Vec::new();
        let mut backslashes = Vec::new();
        let mut escaped = false;
        for (at, &byte) in bytes.iter().enumerate() {
            if byte == b'\\' {
                backslashes.push(at);
            }
            if (byte == b'"' && !escaped) || byte < 0x20 {
                ends.push(at);
            }
            escaped = byte == b'\\' && !escaped;
        }
        (ends, backslashes)
    }

    /// Short texts that matter, with plain text between them, so that they lie everywhere in blocks and windows.
    fn strewn(chunk: &'static str) -> impl Strategy<Value = String> {
        let stretch = prop_oneof![4 => Just(0), 2 => 0..100_usize, 1 => 1_900..2_100_usize];
        prop::collection::vec((stretch, chunk), 0..24)
            .prop_map(|chunks| chunks.into_iter().map(|(stretch, chunk)| "x".repeat(stretch) + &chunk).collect())
    }

    proptest! {
        #[test]
        fn the_bits_are_those_of_a_plain_walk(
            text in strewn("([a-z\"\n\u{1f}é→\u{1F600}]|(\\\\[\"\\\\/bfnrt]){1,9}|\\\\u00e9){0,9}"),
            start in prop_oneof![0..100_usize, 0..9_000_usize],
            step in prop_oneof![1..100_usize, 1..5_000_usize],
        ) {
            let bytes = text.as_bytes();
            let mut survey = Survey::of(bytes).unwrap();
            let (ends, backslashes) = plain(bytes);
            // Forward in steps, as a reader does.
            let mut start = start;
            while start < bytes.len() + 100 {
                let next = |found: &[usize]| found.get(found.partition_point(|at| *at < start)).copied();
                let end = next(&ends);
                let escaped = next(&backslashes).is_some_and(|at| Some(at) < end);
                let expected = end.map(|end| (end, escaped));
                if let Some(nearby) = survey.end_nearby(start) {
                    prop_assert_eq!(Some(nearby), expected);
                }
                prop_assert_eq!(survey.next_end(start).unwrap(), expected);
                start = end.unwrap_or(start) + step;
            }
        }

        #[test]
        fn an_escape_is_rejected_exactly_when_json_does_not_know_it(before in strewn("(\\\\\\\\|[a-z]){0,9}"), letter in any::<char>()) {
            let text = format!("{before}\\{letter}0000");
            let known = "\"\\/bfnrtu".contains(letter);
            prop_assert_eq!(whole(text.as_bytes()).is_ok(), known, "{}", text);
        }

        #[test]
        fn encoding_is_judged_as_the_standard_library_judges_it(
            text in strewn("(é|→|\u{1F600}|[a-z]){0,9}"),
            damage in prop::option::of((any::<prop::sample::Index>(), any::<u8>().prop_filter("no escape", |byte| *byte != b'\\'))),
            end in prop::option::of(any::<prop::sample::Index>()),
        ) {
            let mut bytes = text.into_bytes();
            if let (Some((at, byte)), false) = (damage, bytes.is_empty()) {
                let at = at.index(bytes.len());
                bytes[at] = byte;
            }
            if let Some(end) = end {
                bytes.truncate(end.index(bytes.len() + 1));
            }
            let expected = std::str::from_utf8(&bytes).map_err(|error| error.valid_up_to()).map(drop);
            prop_assert_eq!(whole(&bytes).map_err(|error| error.at), expected);
        }
    }

    #[test]
    fn only_the_letters_of_json_may_follow_a_backslash() {
        for letter in 0..=u8::MAX {
            let text = [b'\\', letter, b'0', b'0', b'0', b'0'];
            assert_eq!(whole(&text).is_ok(), b"\"\\/bfnrtu".contains(&letter), "{letter:02x}");
        }
    }

    #[test]
    fn every_pair_and_every_short_sequence_of_bytes_is_judged_as_the_standard_library_judges_it() {
        let mut text = [b'x'; BLOCK + 8];
        // The two bytes are in different blocks, and so in different vectors.
        for first in 0x80..=0xFF_u8 {
            for second in 0..=0xFF_u8 {
                for rest in [*b"xx", [0x80, b'x'], [0x80, 0x80], [0xBF, 0xBF]] {
                    text[BLOCK - 2..BLOCK + 2].copy_from_slice(&[first, second, rest[0], rest[1]]);
                    let expected = std::str::from_utf8(&text).map_err(|error| error.valid_up_to()).map(drop);
                    // A backslash begins an escape sequence, which is checked elsewhere.
                    if second != b'\\' {
                        assert_eq!(whole(&text).map_err(|error| error.at), expected, "{first:02x} {second:02x} {rest:02x?}");
                    }
                }
            }
        }
    }
}
