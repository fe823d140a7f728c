//! A whole store as bytes: its keys and values in order, each after its length, in one zstd frame with a checksum.

use std::fs;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::Path;

use super::layout::{self, HEAD, Snapshot, TABLE, Table, failed};
use super::write::{database, require_format};

pub(super) fn write(table: &Snapshot, out: &mut dyn Write) -> io::Result<()> {
    let mut encoder = zstd::Encoder::new(out, 1)?;
    encoder.include_checksum(true)?;
    let mut out = BufWriter::new(encoder);
    table.scan(&layout::under(Vec::new()), &mut |key, value| {
        for part in [key, value] {
            out.write_all(&u32::try_from(part.len()).map_err(io::Error::other)?.to_le_bytes())?;
            out.write_all(part)?;
        }
        Ok(true)
    })?;
    out.into_inner()?.finish()?.flush()
}

/// Makes a new store at `path`. An error of the kind `InvalidData` says that the dump is damaged, or of a newer version.
pub(super) fn load(dump: &mut dyn BufRead, path: &Path) -> io::Result<()> {
    let damaged = |error: io::Error| io::Error::new(io::ErrorKind::InvalidData, format!("the usage totals are damaged: {error}"));
    fs::File::create(path)?;
    let database = database(path)?;
    let mut records = BufReader::new(zstd::Decoder::with_buffer(dump)?);
    let transaction = database.begin_write().map_err(failed)?;
    let mut table = transaction.open_table(TABLE).map_err(failed)?;
    while !records.fill_buf().map_err(damaged)?.is_empty() {
        let key = part(&mut records).map_err(damaged)?;
        let value = part(&mut records).map_err(damaged)?;
        table.insert(key.as_slice(), value.as_slice()).map_err(failed)?;
    }
    require_format(&table.message(HEAD)?.ok_or_else(|| damaged(io::Error::other("they have no head")))?)?;
    drop(table);
    transaction.commit().map_err(failed)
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

const LARGEST_PART: u32 = 32 << 20;
