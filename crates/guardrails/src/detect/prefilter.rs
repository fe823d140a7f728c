//! Skips text in which no token, number or private key can be, 48 bytes at a time.
//!
//! A window of 64 bytes becomes one bit mask per class of characters, and shapes are found by shifting these. Windows overlap by 16 bytes, so a
//! shape of up to 17 bytes needs no state from the window before.

use fearless_simd::{Level, dispatch, prelude::*, u8x16, u8x64};

use super::escape::ESC_BYTE;

/// The first place from `from` on with [`MIN_TOKEN`] bytes of one [word](is_word) that are not just names.
pub(super) fn next_token(bytes: &[u8], from: usize) -> Option<usize> {
    if bytes.len() - from < MIN_TOKEN {
        return None;
    }
    dispatch!(Level::new(), simd => first::<_, TOKENS>(simd, bytes, from))
}

/// The first place from `from` on that is near the start of a card number, an IBAN or a phone number.
pub(super) fn next_number(bytes: &[u8], from: usize) -> Option<usize> {
    if bytes.len() - from < MIN_NUMBER {
        return None;
    }
    dispatch!(Level::new(), simd => first::<_, NUMBERS>(simd, bytes, from))
}

/// The first `BE` or `-L` from `from` on, as in `BEGIN` and `Private-Lines`.
pub(super) fn next_header(bytes: &[u8], from: usize) -> Option<usize> {
    dispatch!(Level::new(), simd => first::<_, HEADERS>(simd, bytes, from))
}

/// Whether a token or a password can have this byte. That includes `\` and `%`, which begin escapes.
#[inline]
pub(super) fn is_token(byte: u8) -> bool {
    IS_TOKEN[usize::from(byte)]
}

/// Whether a password with symbols or a token with color codes can have this byte. A stream does not cut a run of these.
#[inline]
pub(super) fn is_word(byte: u8) -> bool {
    IS_WORD[usize::from(byte)]
}

#[inline(always)]
fn first<S: Simd, const SHAPE: u8>(simd: S, bytes: &[u8], mut at: usize) -> Option<usize> {
    while let Some(window) = bytes[at..].first_chunk::<WINDOW>() {
        let window = u8x64::from_slice(simd, window);
        let places = places::<S, SHAPE>(simd, window) & ((1 << STEP) - 1);
        if places != 0 {
            return Some(at + places.trailing_zeros() as usize);
        }
        at += STEP;
    }
    let mut last = [0; WINDOW];
    last[..bytes.len() - at].copy_from_slice(&bytes[at..]);
    let window = u8x64::from_slice(simd, &last);
    let places = places::<S, SHAPE>(simd, window);
    (places != 0).then(|| at + places.trailing_zeros() as usize)
}

#[inline(always)]
fn places<S: Simd, const SHAPE: u8>(simd: S, window: u8x64<S>) -> u64 {
    match SHAPE {
        TOKENS => tokens(simd, window),
        NUMBERS => numbers(window),
        _ => headers(window),
    }
}

#[inline(always)]
fn headers<S: Simd>(window: u8x64<S>) -> u64 {
    let firsts = (window.simd_eq(b'B') | window.simd_eq(b'-')).to_bitmask();
    if firsts == 0 { 0 } else { firsts & ((window.simd_eq(b'E') | window.simd_eq(b'L')).to_bitmask() >> 1) }
}

#[inline(always)]
fn tokens<S: Simd>(simd: S, window: u8x64<S>) -> u64 {
    let row = u8x64::block_splat(u8x16::from_slice(simd, &ROW_BITS)).swizzle_dyn_within_blocks(window >> 4);
    let long_word = run::<MIN_TOKEN>(members(simd, window, row, &WORD_ROWS));
    if long_word == 0 {
        return 0;
    }
    let digit = range(window, b'0', b'9');
    let upper = range(window, b'A', b'Z');
    let lower = range(window, b'a', b'z');
    // Code rarely has these: `7a`, `A7`, `AbC` and `ABc`.
    let rare = (digit & ((upper | lower) >> 1)) | (upper & ((digit >> 1) | ((lower >> 1) & (upper >> 2)) | ((upper >> 1) & (lower >> 2))));
    // Names and paths also rarely have `a7`, or 14 capitals or digits in a row.
    let irregular = rare | (lower & (digit >> 1)) | run::<14>(upper | digit);
    if irregular == 0 {
        return 0;
    }
    let candidates = long_word & !run::<MIN_TOKEN>(!irregular);
    if candidates == 0 {
        return 0;
    }
    // Code and links have symbols too, but with words of 5 letters between them.
    let with_symbols = !run::<MIN_TOKEN>(!rare) & run::<{ MIN_TOKEN - 4 }>(!run::<5>(lower));
    candidates & (with_symbols | run::<MIN_TOKEN>(members(simd, window, row, &TOKEN_ROWS)))
}

/// The bytes that are in a class. `row` has the bit of each byte's upper half.
#[inline(always)]
fn members<S: Simd>(simd: S, window: u8x64<S>, row: u8x64<S>, class: &[u8; 16]) -> u64 {
    let rows = u8x64::block_splat(u8x16::from_slice(simd, class)).swizzle_dyn_within_blocks(window & 0x0F);
    !(rows & row).simd_eq(0).to_bitmask()
}

#[inline(always)]
fn numbers<S: Simd>(window: u8x64<S>) -> u64 {
    let digit = range(window, b'0', b'9');
    if run::<2>(digit) == 0 {
        return 0;
    }
    let upper = range(window, b'A', b'Z');
    let plus = window.simd_eq(b'+').to_bitmask();
    let separator = (window.simd_eq(b' ') | window.simd_eq(b'-') | window.simd_eq(b'.')).to_bitmask();
    // `555-0132`. A card number in groups has that too.
    let grouped = run::<3>(digit) & (separator >> 3) & (run::<4>(digit) >> 4);
    let phone = plus & (run::<7>(digit | separator | range(window, b'(', b')')) >> 1);
    let iban = run::<2>(upper) & (run::<2>(digit) >> 2) & run::<14>(upper | digit | separator);
    grouped | run::<14>(digit) | phone | iban
}

#[inline(always)]
fn range<S: Simd>(window: u8x64<S>, low: u8, high: u8) -> u64 {
    (window - low).simd_le(high - low).to_bitmask()
}

/// The bits at which `N` set bits in a row begin.
#[inline(always)]
fn run<const N: usize>(mut bits: u64) -> u64 {
    let mut length = 1;
    while length < N {
        let shift = length.min(N - length);
        bits &= bits >> shift;
        length += shift;
    }
    bits
}

/// What to search for. A closure would not be compiled for the wider vectors.
const TOKENS: u8 = 0;
const NUMBERS: u8 = 1;
const HEADERS: u8 = 2;

/// No shorter token is found.
pub(super) const MIN_TOKEN: usize = 16;
/// `555-0132`
const MIN_NUMBER: usize = 8;
const WINDOW: usize = 64;
const STEP: usize = WINDOW - MIN_TOKEN;

const IS_TOKEN: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0_u8;
    while byte < 128 {
        let is_sign =
            matches!(byte, b'_' | b'-' | b'+' | b'/' | b'=' | b'.' | b'~' | b'%' | b'\\' | b'!' | b'#' | b'$' | b'&' | b'*' | b'@' | b'^');
        table[byte as usize] = byte.is_ascii_alphanumeric() || is_sign;
        byte += 1;
    }
    table
};

const IS_WORD: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0_u8;
    while byte < 128 {
        table[byte as usize] = matches!(byte, b'!' | b'#'..=b'~' | ESC_BYTE);
        byte += 1;
    }
    table
};

/// For each lower half of a byte, one bit for each upper half that puts it in the class.
const fn rows(class: &[bool; 256]) -> [u8; 16] {
    let mut table = [0; 16];
    let mut byte = 0;
    while byte < 128 {
        table[byte % 16] |= (class[byte] as u8) << (byte / 16);
        byte += 1;
    }
    table
}

const TOKEN_ROWS: [u8; 16] = rows(&IS_TOKEN);
const WORD_ROWS: [u8; 16] = rows(&IS_WORD);
const ROW_BITS: [u8; 16] = [1, 2, 4, 8, 16, 32, 64, 128, 0, 0, 0, 0, 0, 0, 0, 0];
