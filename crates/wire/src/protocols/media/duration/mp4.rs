//! MP4 and M4A: the duration of the first audio track, or the sum of its fragments, as browsers record them.

use super::{MAX_ITEMS, big_endian, split, to_millis};

pub(super) fn millis(file: &[u8]) -> Option<u64> {
    file.get(4..8).filter(|kind| *kind == b"ftyp")?;
    let movie = find(file, &[b"moov"])?;
    let track =
        all(movie, b"trak").find(|track| find(track, &[b"mdia", b"hdlr"]).and_then(|handler| handler.get(8..12)) == Some(b"soun"))?;
    // Version 1 of a header has times of 8 bytes.
    let time = |header: &[u8]| if header.first() == Some(&1) { 8 } else { 4 };
    let header = find(track, &[b"tkhd"])?;
    let media = find(track, &[b"mdia", b"mdhd"])?;
    let id = big_endian(header, 4 + 2 * time(header), 4);
    let scale = big_endian(media, 4 + 2 * time(media), 4)?;
    let stated = big_endian(media, 8 + 2 * time(media), time(media))?;
    let stated = if [u32::MAX.into(), u64::MAX].contains(&stated) { 0 } else { stated };

    let defaults = find(movie, &[b"mvex"]).and_then(|extends| all(extends, b"trex").find(|defaults| big_endian(defaults, 4, 4) == id));
    let usual = defaults.and_then(|defaults| big_endian(defaults, 12, 4));
    let fragments = all(file, b"moof").flat_map(|fragment| all(fragment, b"traf")).filter_map(|fragment| {
        let header = find(fragment, &[b"tfhd"]).filter(|header| big_endian(header, 4, 4) == id)?;
        let flags = big_endian(header, 0, 4)?;
        let own = (flags & 8 != 0).then(|| big_endian(header, 8 + optional(flags, &[(1, 8), (2, 4)]), 4)).flatten();
        Some(all(fragment, b"trun").filter_map(|run| duration_of_run(run, own.or(usual))).fold(0, u64::saturating_add))
    });
    // The samples before the first fragment: runs of a count and a duration.
    let runs = find(track, &[b"mdia", b"minf", b"stbl", b"stts"]).and_then(|table| table.get(8..)).unwrap_or_default().as_chunks::<8>().0;
    let unfragmented = runs.iter().filter_map(|run| Some(big_endian(run, 0, 4)? * big_endian(run, 4, 4)?));
    to_millis(stated.max(unfragmented.chain(fragments).fold(0, u64::saturating_add)), scale)
}

/// `usual` is the duration of a sample that states none.
fn duration_of_run(run: &[u8], usual: Option<u64>) -> Option<u64> {
    let flags = big_endian(run, 0, 4)?;
    let count = big_endian(run, 4, 4)?;
    if flags & 0x100 == 0 {
        return Some(count * usual?);
    }
    let samples = run.get(8 + optional(flags, &[(1, 4), (4, 4)])..)?.chunks(4 + optional(flags, &[(0x200, 4), (0x400, 4), (0x800, 4)]));
    Some(samples.filter_map(|sample| big_endian(sample, 0, 4)).sum())
}

/// The bytes of those optional fields whose flag is set.
fn optional(flags: u64, fields: &[(u64, usize)]) -> usize {
    fields.iter().filter(|(flag, _)| flags & flag != 0).map(|(_, bytes)| bytes).sum()
}

fn find<'a>(bytes: &'a [u8], path: &[&'static [u8; 4]]) -> Option<&'a [u8]> {
    path.iter().try_fold(bytes, |parent, kind| all(parent, kind).next())
}

/// The contents of the boxes of one kind.
fn all<'a>(mut rest: &'a [u8], kind: &'static [u8; 4]) -> impl Iterator<Item = &'a [u8]> {
    let boxes = std::iter::from_fn(move || {
        let (header, size) = match big_endian(rest, 0, 4)? {
            0 => (8, u64::MAX),
            1 => (16, big_endian(rest, 8, 8)?),
            size => (8, size),
        };
        let (whole, next) = split(rest, size);
        rest = next;
        Some((whole.get(4..8)?, whole.get(header..)?))
    });
    boxes.take(MAX_ITEMS).filter(move |(own, _)| own == kind).map(|(_, content)| content)
}
