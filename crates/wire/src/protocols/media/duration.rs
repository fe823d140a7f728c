//! The duration of an audio file, read from its container without decoding it.
//!
//! Each reader makes one pass over headers, allocates nothing, and stops after [`MAX_ITEMS`] frames, pages or boxes.

mod flac;
mod matroska;
mod mp4;
mod mpeg;
mod ogg;
mod wav;

/// The likely and the longest plausible duration in whole seconds.
pub(super) fn seconds(file: &[u8]) -> (u64, u64) {
    let bytes = file.len() as u64;
    if let Some(millis) = wav::millis(file) {
        return (millis.div_ceil(1_000), millis.div_ceil(1_000));
    }
    let readers = [flac::millis, ogg::millis, mp4::millis, matroska::millis, mpeg::millis];
    let untagged = without_id3(file);
    match readers.iter().find_map(|read| read(untagged)).filter(|millis| (1..=bytes.saturating_mul(MAX_MILLIS_PER_BYTE)).contains(millis)) {
        Some(millis) => {
            let seconds = millis.saturating_sub(PADDING_MILLIS).div_ceil(1_000).max(1);
            // A header can understate the duration.
            (seconds, seconds.max(bytes / MOST_BYTES_PER_SECOND))
        }
        None => (bytes.div_ceil(USUAL_BYTES_PER_SECOND), bytes.div_ceil(LEAST_BYTES_PER_SECOND)),
    }
}

/// An ID3v2 tag may hold a large picture.
fn without_id3(file: &[u8]) -> &[u8] {
    let size = file.strip_prefix(b"ID3").and_then(|tag| tag.get(3..7));
    size.and_then(|size| file.get(10 + size.iter().fold(0, |sum, byte| sum << 7 | usize::from(byte & 0x7f))..)).unwrap_or(file)
}

fn big_endian(bytes: &[u8], at: usize, length: usize) -> Option<u64> {
    Some(bytes.get(at..)?.get(..length)?.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)))
}

fn little_endian(bytes: &[u8], at: usize, length: usize) -> Option<u64> {
    Some(bytes.get(at..)?.get(..length)?.iter().rfold(0, |sum, byte| sum << 8 | u64::from(*byte)))
}

/// The first `length` bytes and the rest. A file that is cut off has fewer.
fn split(bytes: &[u8], length: u64) -> (&[u8], &[u8]) {
    bytes.split_at(usize::try_from(length).map_or(bytes.len(), |length| length.min(bytes.len())))
}

fn to_millis(units: u64, per_second: u64) -> Option<u64> {
    (per_second > 0).then(|| units.saturating_mul(1_000).div_ceil(per_second))
}

/// More than 5 hours of the shortest usual frames.
const MAX_ITEMS: usize = 1_000_000;
/// What encoders add before and after the sound.
const PADDING_MILLIS: u64 = 250;
/// Even silence takes 10 bytes per second, so a longer duration is a damaged header.
const MAX_MILLIS_PER_BYTE: u64 = 100;
/// 320 kbit/s.
const MOST_BYTES_PER_SECOND: u64 = 40_000;
/// 128 kbit/s.
const USUAL_BYTES_PER_SECOND: u64 = 16_000;
/// 16 kbit/s, which is low even for a speech codec.
const LEAST_BYTES_PER_SECOND: u64 = 2_000;

#[cfg(test)]
mod tests {
    use super::*;

    /// `testdata/audio/make` wrote these. Each has 7 seconds.
    #[expect(clippy::disallowed_methods, reason = "the files are test data")]
    fn recordings() -> Vec<(String, Vec<u8>)> {
        let files = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/audio")).unwrap().map(|entry| entry.unwrap().path());
        let files = files.filter(|path| path.extension().is_some());
        files.map(|path| (path.display().to_string(), std::fs::read(path).unwrap())).collect()
    }

    /// A WAV file with these chunks before 7 seconds of samples at 8 kHz.
    fn wav(tag: u16, bits: u16, before: &[u8], declared: u32) -> Vec<u8> {
        let per_second = u32::from(bits) * 1_000;
        let format = [&tag.to_le_bytes()[..], &[1, 0], &8_000u32.to_le_bytes(), &per_second.to_le_bytes(), &[0, 0], &bits.to_le_bytes()];
        let head = [b"RIFF\0\0\0\0WAVE", before, b"fmt \x10\0\0\0", &format.concat(), b"data", &declared.to_le_bytes()].concat();
        [head, vec![0; 7 * per_second as usize]].concat()
    }

    #[test]
    fn every_container_gives_its_duration() {
        assert_eq!(recordings().len(), 13);
        for (name, file) in recordings() {
            // The last block of ADPCM is padded, and a WAV file is rounded up.
            let expected = if name.ends_with("adpcm.wav") { 8 } else { 7 };
            assert_eq!(seconds(&file), (expected, expected), "{name}");
        }
        let junk = b"JUNK\x05\0\0\0data!\0";
        for file in
            [wav(1, 16, b"", 112_000), wav(0xfffe, 24, junk, 168_000), wav(7, 8, b"", u32::MAX), wav(1, 16, b"", 0), wav(1, 16, b"", 2)]
        {
            assert_eq!(seconds(&file), (7, 7), "{:?}", &file[..48]);
        }
        assert_eq!(seconds(&[wav(1, 16, b"", 112_000), b"id3 \0\0\x01\0".to_vec(), vec![0; 65_536]].concat()), (7, 7));
    }

    #[test]
    fn an_unknown_file_is_estimated_from_its_size() {
        assert_eq!(seconds(&vec![0; 160_000]), (10, 80));
        assert_eq!(seconds(&vec![0xff; 160_000]), (10, 80));
    }

    #[test]
    fn a_damaged_file_has_a_duration_that_its_size_allows() {
        let mut rng = fastrand::Rng::with_seed(1);
        for (name, whole) in recordings() {
            for _ in 0..200 {
                let mut file = whole[..rng.usize(1..=whole.len())].to_vec();
                for _ in 0..8 {
                    let at = rng.usize(..file.len().min(800));
                    file[at] = [0, 0xff, rng.u8(..)][rng.usize(..3)];
                }
                let (likely, most) = seconds(&file);
                assert!(likely <= most && most <= file.len() as u64, "{name}");
            }
        }
    }
}
