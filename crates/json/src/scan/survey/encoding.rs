//! Checks whether bytes are UTF-8, many at a time and without a branch.
//!
//! Three half bytes decide whether one byte may follow another: both halves of the first, and the upper half of the second. For each half, a table
//! gives the errors that it can be part of, one bit each; a bit that all three have is an error. (Keiser and Lemire, "Validating UTF-8 in less
//! than one instruction per byte", 2021, section 6.)

use fearless_simd::{prelude::*, u8x64};

use super::{BLOCK, look_up};

/// A lead byte is not followed by a continuation byte.
const TOO_SHORT: u8 = 1 << 0;
/// An ASCII byte is followed by a continuation byte.
const TOO_LONG: u8 = 1 << 1;
/// Three bytes for a character that needs only two: E0 followed by less than A0.
const OVERLONG_3: u8 = 1 << 2;
/// Beyond U+10FFFF: F4 followed by 90 or more, or F5 and more followed by 90 or more.
const TOO_LARGE: u8 = 1 << 3;
/// U+D800 to U+DFFF: ED followed by A0 or more.
const SURROGATE: u8 = 1 << 4;
/// Two bytes for a character that needs only one: C0 or C1.
const OVERLONG_2: u8 = 1 << 5;
/// Four bytes for a character that needs only three: F0 followed by 80 to 8F; also F5 and more followed by these.
const OUT_OF_FOUR: u8 = 1 << 6;
/// Two continuation bytes, which are right after a lead byte of three or four bytes.
const TWO_CONTINUATIONS: u8 = 1 << 7;

/// Errors that do not depend on the lower half of the first byte.
const ANY_LOW: u8 = TOO_SHORT | TOO_LONG | TWO_CONTINUATIONS;

const FIRST_HIGH: [u8; 16] = {
    let mut table = [TOO_LONG; 16];
    let mut half = 0x8;
    while half <= 0xB {
        table[half] = TWO_CONTINUATIONS;
        half += 1;
    }
    table[0xC] = TOO_SHORT | OVERLONG_2;
    table[0xD] = TOO_SHORT;
    table[0xE] = TOO_SHORT | OVERLONG_3 | SURROGATE;
    table[0xF] = TOO_SHORT | TOO_LARGE | OUT_OF_FOUR;
    table
};

const FIRST_LOW: [u8; 16] = {
    let mut table = [ANY_LOW | TOO_LARGE | OUT_OF_FOUR; 16];
    table[0x0] = ANY_LOW | OVERLONG_2 | OVERLONG_3 | OUT_OF_FOUR;
    table[0x1] = ANY_LOW | OVERLONG_2;
    table[0x2] = ANY_LOW;
    table[0x3] = ANY_LOW;
    table[0x4] = ANY_LOW | TOO_LARGE;
    table[0xD] |= SURROGATE;
    table
};

const SECOND_HIGH: [u8; 16] = {
    const CONTINUES: u8 = TOO_LONG | OVERLONG_2 | TWO_CONTINUATIONS;
    let mut table = [TOO_SHORT; 16];
    table[0x8] = CONTINUES | OVERLONG_3 | OUT_OF_FOUR;
    table[0x9] = CONTINUES | OVERLONG_3 | TOO_LARGE;
    table[0xA] = CONTINUES | SURROGATE | TOO_LARGE;
    table[0xB] = CONTINUES | SURROGATE | TOO_LARGE;
    table
};

/// Not all zero if a byte of the second of two `blocks` must not follow the bytes before it.
#[inline(always)]
pub(super) fn mistakes<S: Simd>(simd: S, blocks: &[[u8; BLOCK]; 2]) -> u8x64<S> {
    let first = earlier(simd, blocks, 1);
    let second = earlier(simd, blocks, 0);
    let wrong = look_up(simd, &FIRST_HIGH, first >> 4) & look_up(simd, &FIRST_LOW, first & 0x0F) & look_up(simd, &SECOND_HIGH, second >> 4);
    // The top bit is set if the lead byte two or three bytes earlier needs this continuation byte: E0 and more, F0 and more.
    let third = earlier(simd, blocks, 2).saturating_sub(u8x64::splat(simd, 0xE0 - 0x80));
    let fourth = earlier(simd, blocks, 3).saturating_sub(u8x64::splat(simd, 0xF0 - 0x80));
    wrong ^ ((third | fourth) & TWO_CONTINUATIONS)
}

/// For each byte of the second block, the one that stands `by` bytes before it. Loading them again costs less than shifting a vector.
#[inline(always)]
fn earlier<S: Simd>(simd: S, blocks: &[[u8; BLOCK]; 2], by: usize) -> u8x64<S> {
    u8x64::from_slice(simd, &blocks.as_flattened()[BLOCK - by..][..BLOCK])
}
