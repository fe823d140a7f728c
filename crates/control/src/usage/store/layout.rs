//! The keys of the store's records. The first byte says what a record is; values are protobuf messages.
//!
//! A dump has these records beside the rows of totals, whose keys begin with the byte of a [`List`](tidegate_history::totals::keys::List).

use std::io;

use bytes::Bytes;
use tidegate_history::totals::Records;
use tidegate_ledger::Facet;
use tidegate_proto::BorrowedRow;
use tidegate_proto::v1::{UsageBatch, UsageEdge, UsageErasure, UsageSource};

/// Only in dumps, where it comes first.
pub(super) const HEAD: &[u8] = b"#";
pub(super) const EDGE: u8 = b'e';
/// Before the key of a row: the largest counts that were imported for it from Redis.
pub(super) const IMPORTED: u8 = b'i';
pub(super) const JOURNAL: u8 = b'j';
const LOG: u8 = b'l';
pub(super) const NAME: u8 = b'n';
const RENAMED: u8 = b'r';
pub(super) const SOURCE: u8 = b's';
const ERASURE: u8 = b'x';
/// Text cannot contain this byte.
const END: u8 = 0xff;

pub(super) fn log_key(index: u64) -> Vec<u8> {
    [&[LOG][..], &index.to_be_bytes()].concat()
}

pub(super) fn source_key(id: &[u8]) -> Vec<u8> {
    [&[SOURCE], id].concat()
}

pub(super) fn name_key(id: &str) -> Vec<u8> {
    [&[NAME], id.as_bytes()].concat()
}

pub(super) fn edge_key(edge: &UsageEdge) -> Vec<u8> {
    [&[EDGE], edge.region.as_bytes(), &[END], edge.name.as_bytes()].concat()
}

pub(super) fn journal_key(id: &str) -> Vec<u8> {
    [&[JOURNAL], id.as_bytes()].concat()
}

pub(super) fn renamed_key(region: &str) -> Vec<u8> {
    [&[RENAMED], region.as_bytes()].concat()
}

pub(super) fn erasure_key(user_digest: &[u8], organisation: Option<&str>) -> Vec<u8> {
    [[ERASURE].as_slice(), user_digest, organisation.map_or([END].as_slice(), str::as_bytes)].concat()
}

/// What is known of a source; nothing is stored of one that is unknown.
pub(super) fn source(records: Records<'_>, id: &[u8]) -> io::Result<UsageSource> {
    Ok(records.get(&source_key(id))?.unwrap_or_else(|| UsageSource { id: Bytes::copy_from_slice(id), ..UsageSource::default() }))
}

/// A batch that the log must have.
pub(super) fn batch(records: Records<'_>, index: u64) -> io::Result<UsageBatch> {
    records.get(&log_key(index))?.ok_or_else(|| missing_batch(index))
}

pub(super) fn missing_batch(index: u64) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("batch {index} is missing in the log"))
}

/// Whether a row of an end user is covered by an erasure.
pub(super) fn is_erased(records: Records<'_>, row: &BorrowedRow<'_>) -> io::Result<bool> {
    let digest = blake3::hash(row.name(Facet::User));
    for organisation in [None, std::str::from_utf8(row.name(Facet::Organisation)).ok()] {
        let erasure = records.get::<UsageErasure>(&erasure_key(digest.as_bytes(), organisation))?;
        if erasure.is_some_and(|erasure| row.period.number() <= erasure.last_day) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether an erasure is about the end user with this name.
pub(super) fn names_user(erasure: &UsageErasure, name: &str) -> bool {
    blake3::hash(name.as_bytes()).as_bytes() == &*erasure.user_digest
}
