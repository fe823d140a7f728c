//! A whole store as keys and values. As bytes, each comes after its length, in one zstd frame with a checksum.

use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};

use prost::Message;
use tidegate_history::totals::keys::Format;
use tidegate_history::totals::{Reader, Totals, VisitEntry};
use tidegate_proto::v1::UsageStoreHead;

use super::layout::HEAD;

/// A key and its value.
pub(super) type Pair = (Vec<u8>, Vec<u8>);

pub(super) fn write(totals: &Totals, format: Format, out: &mut dyn Write) -> io::Result<()> {
    let mut encoder = zstd::Encoder::new(out, 1)?;
    encoder.include_checksum(true)?;
    let mut out = BufWriter::new(encoder);
    let mut write_pair = |key: &[u8], value: &[u8]| {
        for part in [key, value] {
            out.write_all(&u32::try_from(part.len()).map_err(io::Error::other)?.to_le_bytes())?;
            out.write_all(part)?;
        }
        Ok(())
    };
    totals.read(|reader| export(reader, format, &mut write_pair))?;
    out.into_inner()?.finish()?.flush()
}

/// Fills an empty database. An error of the kind `InvalidData` says that the dump is damaged, or of a newer version.
pub(super) fn read(dump: &mut dyn BufRead, empty: Totals) -> io::Result<Totals> {
    let mut records = BufReader::new(zstd::Decoder::with_buffer(dump)?);
    let mut next = || if records.fill_buf()?.is_empty() { Ok(None) } else { Ok(Some((part(&mut records)?, part(&mut records)?))) };
    import(std::iter::from_fn(|| next().map_err(damaged).transpose()), &empty)?;
    Ok(empty)
}

/// Visits the head, the records and the totals. The head comes again at the end, with the size that format 1 needs.
pub(super) fn export(reader: &Reader<'_>, format: Format, visit: VisitEntry<'_>) -> io::Result<()> {
    let mut head = UsageStoreHead { format: format as u32, database_id: 0, bytes: 0, ..reader.head };
    visit(HEAD, &head.encode_to_vec())?;
    let mut counted = |key: &[u8], value: &[u8]| {
        head.bytes += (key.len() + value.len()) as u64;
        visit(key, value)
    };
    reader.records().visit(&[], &mut counted)?;
    reader.export(format, &mut counted)?;
    visit(HEAD, &head.encode_to_vec())
}

/// Fills an empty database with the pairs of an export, or of a file of 0.6.0.
pub(super) fn import(pairs: impl Iterator<Item = io::Result<Pair>>, empty: &Totals) -> io::Result<()> {
    let mut pairs = pairs.peekable();
    let (_, head) =
        pairs.next().transpose()?.filter(|(key, _)| key == HEAD).ok_or_else(|| damaged(io::Error::other("they have no head")))?;
    let head = UsageStoreHead::decode(head.as_slice()).map_err(|error| damaged(error.into()))?;
    let format = Format::of(head.format)?;
    loop {
        let is_done = empty.write(|writer| {
            writer.head = UsageStoreHead { database_id: 0, bytes: 0, ..head };
            for pair in pairs.by_ref().take(PAIRS_PER_COMMIT) {
                let (key, value) = pair?;
                if key != HEAD && !writer.staged.push_exported(format, &key, &value)? {
                    writer.put(&key, &value)?;
                }
                if writer.staged.is_full() {
                    writer.flush()?;
                }
            }
            writer.flush()?;
            let is_done = pairs.peek().is_none();
            if is_done && format == Format::V1 {
                writer.note_deleted_days()?;
            }
            Ok(is_done)
        })?;
        if is_done {
            return Ok(());
        }
    }
}

fn part(records: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    records.read_exact(&mut length)?;
    let length = u32::from_le_bytes(length);
    if length > LARGEST_PART {
        return Err(io::Error::other("a record is larger than any can be"));
    }
    let mut part = vec![0; length as usize];
    records.read_exact(&mut part)?;
    Ok(part)
}

fn damaged(error: io::Error) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the usage totals are damaged: {error}"))
}

const LARGEST_PART: u32 = 32 << 20;
/// Bounds the write-ahead log to about 30 MB.
const PAIRS_PER_COMMIT: usize = 200_000;
