//! MP3, MP2 and AAC in ADTS: the sum of their frames, so variable bit rates need no index.

use super::{MAX_ITEMS, big_endian, split};

pub(super) fn millis(file: &[u8]) -> Option<u64> {
    let mut rest = file;
    let mut nanos = 0;
    let mut skipped = 0;
    for _ in 0..MAX_ITEMS {
        // Any bytes can look like a header, so a frame must lead to another one, to a tag or to the end.
        let is_chained = |(length, _): &(u64, u64)| {
            let next = split(rest, *length).1;
            next.len() < HEADER || frame(next).is_some() || [b"TAG", b"APE", b"ID3"].iter().any(|tag| next.starts_with(*tag))
        };
        match frame(rest).filter(is_chained) {
            Some((length, duration)) => (rest, nanos) = (split(rest, length).1, nanos + duration),
            None if rest.is_empty() => break,
            None => (rest, skipped) = (&rest[1..], skipped + 1),
        }
    }
    let in_frames = file.len() - skipped - rest.len();
    // In a program stream, the headers of packets interrupt some frames.
    let audio = if file.starts_with(b"\0\0\x01\xba") { file.len() } else { in_frames };
    (in_frames > file.len() / 2).then(|| (nanos / 1_000_000).saturating_mul(audio as u64) / in_frames as u64)
}

/// The length in bytes and the duration in nanoseconds of the frame that `bytes` begin with.
fn frame(bytes: &[u8]) -> Option<(u64, u64)> {
    let header = big_endian(bytes, 0, HEADER).filter(|header| header >> 45 == 0x7ff)?;
    let bits = |from: u32, count: u32| (header >> (56 - from - count) & ((1 << count) - 1)) as usize;
    let version = bits(11, 2);
    let layer = bits(13, 2);
    let (length, samples, rate) = if layer == 0 {
        (bits(30, 13) as u64, 1_024 * (bits(54, 2) as u64 + 1), *AAC_RATES.get(bits(18, 4)).filter(|_| version >= 2)?)
    } else {
        let rate = [44_100, 48_000, 32_000].get(bits(20, 2))? >> [Some(2), None, Some(1), Some(0)][version]?;
        let (kbits, samples) = match (version, layer) {
            (3, 1) => (&LAYER_3, 1_152),
            (3, 2) => (&LAYER_2, 1_152),
            (_, 1) => (&LOW_RATE, 576),
            (_, 2) => (&LOW_RATE, 1_152),
            _ => return None,
        };
        (samples * 125 * kbits.get(bits(16, 4).checked_sub(1)?)? / rate + bits(22, 1) as u64, samples, rate)
    };
    (length >= HEADER as u64).then(|| (length, samples * 1_000_000_000 / rate))
}

/// Bytes of the longer header, that of ADTS.
const HEADER: usize = 7;
const AAC_RATES: [u64; 13] = [96_000, 88_200, 64_000, 48_000, 44_100, 32_000, 24_000, 22_050, 16_000, 12_000, 11_025, 8_000, 7_350];
/// Bit rates in kbit/s: of MPEG-1 by layer, and of later versions.
const LAYER_3: [u64; 14] = [32, 40, 48, 56, 64, 80, 96, 112, 128, 160, 192, 224, 256, 320];
const LAYER_2: [u64; 14] = [32, 48, 56, 64, 80, 96, 112, 128, 160, 192, 224, 256, 320, 384];
const LOW_RATE: [u64; 14] = [8, 16, 24, 32, 40, 48, 56, 64, 80, 96, 112, 128, 144, 160];
