//! FLAC (RFC 9639): the number of samples in its header, or else the position of its last frame.

use super::{big_endian, to_millis};

pub(super) fn millis(file: &[u8]) -> Option<u64> {
    let info = file.strip_prefix(b"fLaC")?.get(4..)?;
    // An encoder that writes to a pipe leaves the number at 0.
    let stated = Some(big_endian(info, 13, 5)? & ((1 << 36) - 1)).filter(|samples| *samples > 0);
    let block_size = big_endian(info, 2, 2)?;
    let tail = &file[file.len().saturating_sub(MAX_FRAME)..];
    let by_last_frame = || memchr::memrchr_iter(0xff, tail).find_map(|at| end_of_frame(&tail[at..], block_size, info));
    to_millis(stated.or_else(by_last_frame)?, sample_rate(info)?)
}

/// `info` is the `STREAMINFO` block without its header.
pub(super) fn sample_rate(info: &[u8]) -> Option<u64> {
    Some(big_endian(info, 10, 3)? >> 4)
}

/// The number of samples up to the end of the frame that `bytes` begin with, if they are a header of the stream that `info` describes.
fn end_of_frame(bytes: &[u8], block_size: u64, info: &[u8]) -> Option<u64> {
    let [_, sync @ (0xf8 | 0xf9), codes, layout, first, ..] = *bytes else { return None };
    // The position is coded as in UTF-8.
    let more = (first.leading_ones() as usize).saturating_sub(1);
    let position = bytes
        .get(5..5 + more)?
        .iter()
        .fold(u64::from(first) & 0x7f >> first.leading_ones().min(7), |sum, byte| sum << 6 | u64::from(byte & 0x3f));
    let (size_bytes, size) = match codes >> 4 {
        0 => return None,
        1 => (0, 192),
        code @ 2..=5 => (0, 144 << code),
        code @ (6 | 7) => (usize::from(code - 5), big_endian(bytes, 5 + more, usize::from(code - 5))? + 1),
        code => (0, 1 << code),
    };
    let rate_bytes = [1, 2, 2].get(usize::from(codes & 0xf).wrapping_sub(12)).unwrap_or(&0);
    let channels = if layout >> 4 < 8 { layout >> 4 } else { 1 };
    let is_valid = crc8(bytes.get(..6 + more + size_bytes + rate_bytes)?) == 0 && size <= block_size && channels == info.get(12)? >> 1 & 7;
    is_valid.then(|| if sync == 0xf9 { position } else { position.saturating_mul(block_size) }.saturating_add(size))
}

fn crc8(bytes: &[u8]) -> u8 {
    bytes.iter().fold(0, |crc, byte| (0..8).fold(crc ^ byte, |crc, _| if crc & 0x80 == 0 { crc << 1 } else { crc << 1 ^ 7 }))
}

/// Bytes at the end in which the last frame is looked for.
const MAX_FRAME: usize = 65_536;
