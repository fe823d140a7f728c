//! Hashes that are the same in every process and release. They protect no secrets.

/// The finalizer of SplitMix64.
#[inline]
#[must_use]
pub fn mix(value: u64) -> u64 {
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

pub(crate) fn of_numbers(numbers: impl IntoIterator<Item = u64>) -> u64 {
    numbers.into_iter().fold(0, |hash, number| mix(hash.wrapping_add(0x9e37_79b9_7f4a_7c15) ^ number))
}

pub(crate) fn of_text(text: &str) -> u64 {
    of_numbers(text.bytes().map(u64::from))
}
