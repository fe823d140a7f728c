//! The keys of the store's table. The first byte says what a record is; values are protobuf messages.
//!
//! The key of a row of totals is its series, its hour or day, and its names, each ended by a byte that text cannot contain. Organisation and key
//! come first, so the rows of one owner in one period are neighbours.

use std::io;
use std::ops::RangeInclusive;

use bytes::Bytes;
use prost::Message;
use redb::{ReadableTable, TableDefinition};
use tidegate_ledger::{Facet, Facets, Period, UsageTotals};
use tidegate_proto::v1::{UsageBatch, UsageSource, UsageStoreHead};

pub(super) const TABLE: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("usage");
pub(super) const HEAD: &[u8] = b"#";
pub(super) const EDGE: u8 = b'e';
/// Before the key of a row: the largest counts that were imported for it from Redis.
pub(super) const IMPORTED: u8 = b'i';
const LOG: u8 = b'l';
pub(super) const NAME: u8 = b'n';
const RENAMED: u8 = b'r';
pub(super) const SOURCE: u8 = b's';
const ERASURE: u8 = b'x';
pub(super) const END: u8 = 0xff;
/// A row's series and its hour or day.
pub(super) const PERIOD_BYTES: usize = 5;
/// Organisation, key and workspace.
pub(super) const OWNER_NAMES: usize = 3;

/// A set of rows of totals. The values are first bytes of keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Series {
    Hours = b'h',
    Days = b'd',
    /// Since the beginning, by owner and region.
    Lifetime = b't',
    /// Days, by owner, region and end user.
    Users = b'u',
    /// Days, by owner, region, model, provider, tags and line item.
    Items = b'b',
    /// Since the beginning, with the key's id before its organisation: says under which organisations a key has rows.
    Keys = b'k',
}

/// A view of the table that later commits do not change.
pub(super) type Snapshot = redb::ReadOnlyTable<&'static [u8], &'static [u8]>;

/// Gets a key and its value; false ends the scan.
pub(super) type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> io::Result<bool>;

/// Reading the table, in a snapshot or in a transaction that writes.
pub(super) trait Table: ReadableTable<&'static [u8], &'static [u8]> + Sized {
    fn message<M: Message + Default>(&self, key: &[u8]) -> io::Result<Option<M>> {
        self.get(key).map_err(failed)?.map(|value| decode(value.value())).transpose()
    }

    fn messages<M: Message + Default>(&self, kind: u8) -> io::Result<Vec<M>> {
        let mut all = Vec::new();
        self.scan(&under(vec![kind]), &mut |_, value| {
            all.push(decode(value)?);
            Ok(true)
        })?;
        Ok(all)
    }

    fn scan(&self, keys: &RangeInclusive<Vec<u8>>, visit: Visit<'_>) -> io::Result<()> {
        for record in self.range(keys.start().as_slice()..=keys.end().as_slice()).map_err(failed)? {
            let (key, value) = record.map_err(failed)?;
            if !visit(key.value(), value.value())? {
                break;
            }
        }
        Ok(())
    }
}

impl<T: ReadableTable<&'static [u8], &'static [u8]>> Table for T {}

impl Series {
    pub(super) const ALL: [Self; 6] = [Self::Hours, Self::Days, Self::Items, Self::Lifetime, Self::Users, Self::Keys];

    /// The series and the number in a row's key.
    pub(super) fn of(key: &[u8]) -> io::Result<(Self, u32)> {
        let [first, number @ ..] = *key.first_chunk::<PERIOD_BYTES>().ok_or(io::ErrorKind::InvalidData)?;
        let series = Self::ALL.into_iter().find(|series| *series as u8 == first).ok_or(io::ErrorKind::InvalidData)?;
        Ok((series, u32::from_be_bytes(number)))
    }

    /// The names of a row, in the order of its key.
    pub(super) fn facets(self) -> &'static [Facet] {
        use Facet::{App, Endpoint, Item, Key, Model, Organisation, Provider, Region, Tags, User, Workspace};
        match self {
            Self::Hours | Self::Days => &[Organisation, Key, Workspace, Region, Model, Provider, Endpoint, App, Tags],
            Self::Items => &[Organisation, Key, Workspace, Region, Model, Provider, Item, Tags],
            Self::Lifetime => &[Organisation, Key, Workspace, Region],
            Self::Users => &[Organisation, Key, Workspace, Region, User],
            Self::Keys => &[Key, Organisation],
        }
    }

    pub(super) fn period(self, number: u32) -> Period {
        match self {
            Self::Hours => Period::Hour(number),
            Self::Days | Self::Users | Self::Items => Period::Day(number),
            Self::Lifetime | Self::Keys => Period::Total,
        }
    }

    /// The number of the oldest period that has not expired.
    pub(super) fn first(self, head: &UsageStoreHead) -> u32 {
        match self {
            Self::Hours => head.first_hour,
            Self::Days | Self::Users | Self::Items => head.first_day,
            Self::Lifetime | Self::Keys => 0,
        }
    }

    /// The start of the keys of one period.
    pub(super) fn start(self, number: u32) -> [u8; PERIOD_BYTES] {
        let mut start = [self as u8; PERIOD_BYTES];
        start[1..].copy_from_slice(&number.to_be_bytes());
        start
    }

    /// The start of the keys of the rows whose first names are these.
    pub(super) fn prefix<'a>(self, number: u32, names: impl IntoIterator<Item = &'a str>) -> Vec<u8> {
        let mut key = self.start(number).to_vec();
        for name in names {
            key.extend_from_slice(name.as_bytes());
            key.push(END);
        }
        key
    }

    pub(super) fn key(self, number: u32, facets: &Facets) -> Vec<u8> {
        let mut key = self.start(number).to_vec();
        push_names(&mut key, self.facets(), |facet| facets.get(facet).as_bytes());
        key
    }

    /// The number and the names in a row's key.
    pub(super) fn parse(self, key: &[u8]) -> (u32, impl Iterator<Item = (Facet, &str)> + Clone) {
        let (number, names) = key.get(1..).and_then(<[u8]>::split_first_chunk).unwrap_or((&[0; 4], &[]));
        let names = names.split(|byte| *byte == END).map(|name| std::str::from_utf8(name).unwrap_or_default());
        (u32::from_be_bytes(*number), self.facets().iter().copied().zip(names))
    }
}

/// Appends names to a key. A row without tags has the key that it had before there were any.
pub(super) fn push_names<'a>(key: &mut Vec<u8>, facets: &[Facet], name_of: impl Fn(Facet) -> &'a [u8]) {
    for facet in facets {
        let name = name_of(*facet);
        if *facet != Facet::Tags || !name.is_empty() {
            key.extend_from_slice(name);
            key.push(END);
        }
    }
}

/// Every key that starts with `prefix`.
pub(super) fn under(prefix: Vec<u8>) -> RangeInclusive<Vec<u8>> {
    // No key has a longer run of this byte: an erasure's digest comes closest.
    let last = [&prefix[..], &[END; 40]].concat();
    prefix..=last
}

pub(super) fn log_key(index: u64) -> Vec<u8> {
    [&[LOG][..], &index.to_be_bytes()].concat()
}

pub(super) fn source_key(id: &[u8]) -> Vec<u8> {
    [&[SOURCE], id].concat()
}

pub(super) fn name_key(id: &str) -> Vec<u8> {
    [&[NAME], id.as_bytes()].concat()
}

pub(super) fn edge_key(region: &str, name: &str) -> Vec<u8> {
    [&[EDGE], region.as_bytes(), &[END], name.as_bytes()].concat()
}

pub(super) fn renamed_key(region: &str) -> Vec<u8> {
    [&[RENAMED], region.as_bytes()].concat()
}

pub(super) fn erasure_key(user_digest: &[u8], organisation: Option<&str>) -> Vec<u8> {
    [[ERASURE].as_slice(), user_digest, organisation.map_or([END].as_slice(), str::as_bytes)].concat()
}

/// What is known of a source; nothing is stored of one that is unknown.
pub(super) fn source(table: &impl Table, id: &[u8]) -> io::Result<UsageSource> {
    Ok(table.message(&source_key(id))?.unwrap_or_else(|| UsageSource { id: Bytes::copy_from_slice(id), ..UsageSource::default() }))
}

/// A batch that the log must have.
pub(super) fn batch(table: &impl Table, index: u64) -> io::Result<UsageBatch> {
    table
        .message(&log_key(index))?
        .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, format!("batch {index} is missing in the log")))
}

/// The value of a row of totals.
pub(super) fn totals(value: &[u8]) -> io::Result<UsageTotals> {
    tidegate_proto::totals_in(value).ok_or_else(damaged_row)
}

/// Adds the value of a row of totals to `sum`.
pub(super) fn add_totals(value: &[u8], sum: &mut UsageTotals) -> io::Result<()> {
    tidegate_proto::add_totals(value, sum).ok_or_else(damaged_row)
}

fn damaged_row() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "a row of usage totals is damaged")
}

pub(super) fn decode<M: Message + Default>(value: &[u8]) -> io::Result<M> {
    M::decode(value).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

pub(super) fn failed(error: impl Into<redb::Error>) -> io::Error {
    io::Error::other(error.into().to_string())
}
