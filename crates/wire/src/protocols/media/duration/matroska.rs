//! WebM and Matroska (RFC 9559): the stated duration, or else the time of the last block, because browsers record without a duration.

use super::{MAX_ITEMS, big_endian, split};

pub(super) fn millis(file: &[u8]) -> Option<u64> {
    let mut rest = Some(file).filter(|file| file.starts_with(b"\x1a\x45\xdf\xa3"))?;
    let mut nanos_per_tick = 1_000_000u64;
    let mut cluster = 0u64;
    let mut ticks = 0u64;
    for _ in 0..MAX_ITEMS {
        let Some(((id, _), (size, body))) = number(rest).and_then(|id| Some((id, number(id.1)?))) else { break };
        // These are entered, so that their sizes may be unknown.
        if matches!(id, SEGMENT | INFO | CLUSTER | BLOCK_GROUP) {
            rest = body;
            continue;
        }
        let (value, next) = split(body, size);
        let whole = || big_endian(value, 0, value.len().min(8)).unwrap_or(0);
        match id {
            TIMESTAMP_SCALE => nanos_per_tick = whole(),
            DURATION if value.len() == 4 => ticks = ticks.max(f32::from_bits(whole() as u32) as u64),
            DURATION => ticks = ticks.max(f64::from_bits(whole()) as u64),
            TIMESTAMP => cluster = whole(),
            BLOCK | SIMPLE_BLOCK => {
                let offset = number(value).and_then(|(_, after_track)| after_track.first_chunk().copied()).map_or(0, i16::from_be_bytes);
                ticks = ticks.max(cluster.saturating_add_signed(offset.into()));
            }
            _ => {}
        }
        rest = next;
    }
    Some(ticks.saturating_mul(nanos_per_tick) / 1_000_000)
}

/// An integer of variable length without the bit that marks its length, and what follows it.
fn number(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let length = bytes.first().filter(|first| **first != 0)?.leading_zeros() as usize + 1;
    Some((big_endian(bytes, 0, length)? & ((1 << (7 * length)) - 1), &bytes[length..]))
}

// IDs without the bit that marks their length.
const SEGMENT: u64 = 0x0853_8067;
const INFO: u64 = 0x0549_a966;
const TIMESTAMP_SCALE: u64 = 0x0a_d7b1;
const DURATION: u64 = 0x0489;
const CLUSTER: u64 = 0x0f43_b675;
const TIMESTAMP: u64 = 0x67;
const BLOCK_GROUP: u64 = 0x20;
const BLOCK: u64 = 0x21;
const SIMPLE_BLOCK: u64 = 0x23;
