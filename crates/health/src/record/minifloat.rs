//! A one-byte floating-point format for counts.
//!
//! Four bits of exponent and four of mantissa, exact up to 31, off by at most 1/33 (3.1 %) up to 507,904, which also stands for every larger count. A
//! ratio of two of them is good to a few percent of the *failures*: 99.90 % may read 99.89 or 99.91.

/// The nearest byte.
pub(crate) fn encode(count: u64) -> u8 {
    let count = count.min(LARGEST);
    if count < 16 {
        return count as u8;
    }
    let shift = 59 - count.leading_zeros();
    // Rounding up may carry into the next exponent.
    let mut mantissa = (count + (1 << shift >> 1)) >> shift;
    let mut shift = shift;
    if mantissa == 32 {
        mantissa = 16;
        shift += 1;
    }
    ((shift as u8 + 1) << 4) | (mantissa as u8 - 16)
}

/// The count that a byte stands for.
pub(crate) fn decode(byte: u8) -> u64 {
    let exponent = byte >> 4;
    let mantissa = u64::from(byte & 15);
    if exponent == 0 { mantissa } else { (16 + mantissa) << (exponent - 1) }
}

/// 31 times 2 to the 14th.
const LARGEST: u64 = 507_904;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_counts_are_exact_and_large_ones_close() {
        for count in 0..=31 {
            assert_eq!(decode(encode(count)), count);
        }
        for count in (32..500_000).step_by(37) {
            let back = decode(encode(count));
            assert!(back.abs_diff(count) * 32 <= count, "{back} for {count}");
        }
        assert_eq!(decode(encode(u64::MAX)), 31 << 14);
    }

    #[test]
    fn every_byte_comes_back() {
        for byte in 0..=u8::MAX {
            assert_eq!(encode(decode(byte)), byte);
        }
    }
}
