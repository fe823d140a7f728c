//! WAV: the bytes of samples, divided by the bytes per second.

use super::{MAX_ITEMS, little_endian, split, to_millis};

pub(super) fn millis(file: &[u8]) -> Option<u64> {
    let mut rest = file.get(12..).filter(|_| matches!(&file[..4], b"RIFF" | b"RF64") && &file[8..12] == b"WAVE")?;
    let mut per_second = None;
    for _ in 0..MAX_ITEMS {
        let size = little_endian(rest, 4, 4)?;
        let body = &rest[8..];
        let (chunk, next) = split(body, size + size % 2);
        match &rest[..4] {
            b"fmt " => per_second = bytes_per_second(chunk),
            b"data" => {
                // A recorder that streams cannot write the size, so it counts only if another chunk follows.
                let is_followed = size > 0 && next.get(..4).is_some_and(|name| name.iter().all(|byte| (b' '..=b'z').contains(byte)));
                return to_millis(if is_followed { size } else { body.len() as u64 }, per_second?);
            }
            _ => {}
        }
        rest = next;
    }
    None
}

/// Decoders ignore the stated rate, and encoders get it wrong, so it is computed where that is possible.
fn bytes_per_second(format: &[u8]) -> Option<u64> {
    let channels = little_endian(format, 2, 2)?;
    let rate = little_endian(format, 4, 4)?;
    let bits = little_endian(format, 14, 2)?;
    let plain = channels * rate * bits.div_ceil(8).max(1);
    let per_second = match little_endian(format, 0, 2)? {
        tag if PLAIN.contains(&tag) => plain,
        tag if IN_BLOCKS.contains(&tag) => (rate * little_endian(format, 12, 2)?).checked_div(little_endian(format, 18, 2)?)?,
        _ => little_endian(format, 8, 4)?.min(plain),
    };
    ((1..=32).contains(&channels) && (4_000..=384_000).contains(&rate) && bits <= 64 && per_second >= 500).then_some(per_second)
}

/// PCM, floating point, A-law, µ-law, and the extensible form of these.
const PLAIN: [u64; 5] = [1, 3, 6, 7, 0xfffe];
/// Microsoft's and IMA's ADPCM, and GSM. They state the bytes and the samples of a block.
const IN_BLOCKS: [u64; 3] = [2, 0x11, 0x31];
