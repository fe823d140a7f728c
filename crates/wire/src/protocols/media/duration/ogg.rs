//! Ogg with Opus, Vorbis, FLAC or Speex: the position of each stream's last page. Streams that follow each other add up.

use super::{MAX_ITEMS, flac, little_endian, split, to_millis};

pub(super) fn millis(file: &[u8]) -> Option<u64> {
    let mut rest = file;
    let mut earlier = 0u64;
    let mut current = None;
    // The serial number and the sample rate of the stream that is being read.
    let mut stream = None;
    for _ in 0..MAX_ITEMS {
        let Some(segments) = rest.get(26).filter(|_| rest.starts_with(b"OggS")).and_then(|count| rest[27..].get(..usize::from(*count)))
        else {
            break;
        };
        let position = little_endian(rest, 6, 8)?;
        let serial = little_endian(rest, 14, 4)?;
        let (body, next) = split(&rest[27 + segments.len()..], segments.iter().copied().map(u64::from).sum());
        if let Some(rate) = sample_rate(body).filter(|_| rest[5] & BEGINS_STREAM != 0) {
            earlier = earlier.saturating_add(current.take().unwrap_or(0));
            stream = Some((serial, rate));
        } else if let Some((_, rate)) = stream.filter(|(own, _)| *own == serial && position != u64::MAX) {
            current = current.max(to_millis(position, rate));
        }
        rest = next;
    }
    stream.map(|_| earlier.saturating_add(current.unwrap_or(0)))
}

fn sample_rate(first_packet: &[u8]) -> Option<u64> {
    match first_packet.get(..5)? {
        b"OpusH" => Some(48_000),
        b"\x01vorb" => little_endian(first_packet, 12, 4),
        b"\x7fFLAC" => flac::sample_rate(first_packet.get(17..)?),
        b"Speex" => little_endian(first_packet, 36, 4),
        _ => None,
    }
}

const BEGINS_STREAM: u8 = 2;
