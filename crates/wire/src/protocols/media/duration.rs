//! The duration of an audio file, without decoding it.

/// The likely and the longest plausible duration in whole seconds. Both are exact for a WAV file with plain samples.
pub(super) fn seconds(file: &[u8]) -> (u64, u64) {
    let bytes = file.len() as u64;
    match wav(file) {
        Some((samples, per_second)) => (samples.div_ceil(per_second), bytes.div_ceil(per_second)),
        None => (bytes.div_ceil(USUAL_BYTES_PER_SECOND), bytes.div_ceil(LEAST_BYTES_PER_SECOND)),
    }
}

/// Bytes of samples, and bytes per second. The header's own lengths are not trusted: decoders read on to the end of the file.
fn wav(file: &[u8]) -> Option<(u64, u64)> {
    let number = |at: usize, length: usize| Some(file.get(at..at + length)?.iter().rfold(0, |sum, byte| sum << 8 | u64::from(*byte)));
    if !file.starts_with(b"RIFF") || file.get(8..16)? != b"WAVEfmt " || !matches!(number(20, 2)?, PCM | FLOAT) {
        return None;
    }
    let (channels, rate, bits) = (number(22, 2)?, number(24, 4)?, number(34, 2)?);
    let data = memchr::memmem::find(&file[..file.len().min(MAX_HEADER)], b"data")? + 8;
    let is_plausible = (1..=8).contains(&channels) && (4_000..=192_000).contains(&rate) && matches!(bits, 8 | 16 | 24 | 32 | 64);
    is_plausible.then(|| (file.len().saturating_sub(data) as u64, channels * rate * bits / 8))
}

const PCM: u64 = 1;
const FLOAT: u64 = 3;
const MAX_HEADER: usize = 4_096;
/// 128 kbit/s.
const USUAL_BYTES_PER_SECOND: u64 = 16_000;
/// 16 kbit/s, which is low even for a speech codec.
const LEAST_BYTES_PER_SECOND: u64 = 2_000;
