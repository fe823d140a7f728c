//! Rows of totals as keys and values, as backups and the files of 0.6.0 have them.
//!
//! A key is the byte of its list, its period as 4 bytes, and its names, each ended by a byte that text cannot contain. The value is a `RollupRow`
//! with only the counts.

use std::io;

use tidegate_ledger::Facet::{
    self, App, Credential, Endpoint, Item, Key, Model, Organisation, Provider, Region, Requested, Tags, User, Workspace,
};
use tidegate_ledger::Period;

use super::names::Names;
use super::schema::{Feed, Grain, Kind, Table};
use super::unflushed::{END, decode, each_name};
use super::{Reader, Staged, VisitEntry, damaged};

/// A list of rows. The values are first bytes of keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum List {
    /// Hours.
    Hours = b'h',
    /// Days.
    Days = b'd',
    /// Since the beginning.
    Lifetime = b't',
    /// Days of end users.
    Users = b'u',
    /// Days of line items.
    Items = b'b',
    /// Only in format 1: says under which organisations a key has rows.
    Keys = b'k',
    /// Only in format 2: months.
    Months = b'm',
    /// Only in format 2: months of end users.
    UserMonths = b'v',
}

/// Which lists there are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// That of 0.6.0, without months.
    V1 = 1,
    /// With months.
    V2 = 2,
}

impl Format {
    /// The format with this number.
    pub fn of(number: u32) -> io::Result<Self> {
        [Self::V1, Self::V2].into_iter().find(|format| *format as u32 == number).ok_or_else(|| {
            io::Error::new(io::ErrorKind::InvalidData, format!("the usage store has format {number}; this version reads formats 1 and 2"))
        })
    }

    fn lists(self) -> &'static [List] {
        match self {
            Self::V1 => &[List::Items, List::Days, List::Hours, List::Keys, List::Lifetime, List::Users],
            Self::V2 => &[List::Items, List::Days, List::Hours, List::Months, List::Lifetime, List::Users, List::UserMonths],
        }
    }
}

impl List {
    /// The list that has only periods of this length.
    pub fn of_period(period: Period) -> Self {
        match period {
            Period::Hour(_) => Self::Hours,
            Period::Day(_) => Self::Days,
            Period::Total => Self::Lifetime,
        }
    }

    /// The start of the keys of one period.
    pub fn start(self, number: u32) -> Vec<u8> {
        [&[self as u8][..], &number.to_be_bytes()].concat()
    }

    /// The key of a row.
    pub fn key<'a>(self, number: u32, name_of: impl Fn(Facet) -> &'a [u8]) -> Vec<u8> {
        let (always, optional) = self.facets();
        let used = optional.iter().rposition(|facet| !name_of(*facet).is_empty()).map_or(0, |last| last + 1);
        let mut key = self.start(number);
        for facet in always.iter().chain(&optional[..used]) {
            key.extend_from_slice(name_of(*facet));
            key.push(END);
        }
        key
    }

    /// The period and the names in a row's key.
    pub fn parse(self, key: &[u8]) -> io::Result<(u32, [&str; Facet::COUNT])> {
        let (number, rest) = key.get(1..).and_then(<[u8]>::split_first_chunk).ok_or_else(|| damaged("a key is too short"))?;
        let (always, optional) = self.facets();
        let mut names = [""; Facet::COUNT];
        for (facet, name) in always.iter().chain(optional).zip(each_name(rest)) {
            names[*facet as usize] = name;
        }
        Ok((u32::from_be_bytes(*number), names))
    }

    /// The names in the order of a key: those that every key has, and those that it has as far as any is not empty.
    fn facets(self) -> (&'static [Facet], &'static [Facet]) {
        match self {
            Self::Hours | Self::Days | Self::Months => {
                (&[Organisation, Key, Workspace, Region, Model, Provider, Endpoint, App], &[Tags, Credential, Requested, Facet::Month])
            }
            Self::Items => (&[Organisation, Key, Workspace, Region, Model, Provider, Item], &[Tags, Facet::Month]),
            Self::Lifetime => (&[Organisation, Key, Workspace, Region], &[]),
            Self::Users | Self::UserMonths => (&[Organisation, Key, Workspace, Region, User], &[Facet::Month]),
            Self::Keys => (&[Key, Organisation], &[]),
        }
    }

    fn table(self) -> &'static Table {
        match self {
            Self::Hours => Table::whole(Kind::Requests, Grain::Hour),
            Self::Days => Table::whole(Kind::Requests, Grain::Day),
            Self::Months => Table::whole(Kind::Requests, Grain::Month),
            Self::Lifetime | Self::Keys => Table::whole(Kind::Requests, Grain::Lifetime),
            Self::Users => Table::whole(Kind::Users, Grain::Day),
            Self::UserMonths => Table::whole(Kind::Users, Grain::Month),
            Self::Items => Table::whole(Kind::Items, Grain::Day),
        }
    }
}

impl Reader<'_> {
    /// Visits the rows that are in the database, without those in memory. A key of [`List::Keys`] may come twice.
    pub fn export(&self, format: Format, visit: VisitEntry<'_>) -> io::Result<()> {
        let mut known = Names::default();
        let mut names: [Vec<u8>; Facet::COUNT] = Default::default();
        for list in format.lists() {
            let table = list.table();
            self.visit_table(table, table.facets, &mut |number, ids, counts| {
                for facet in table.facets {
                    known.get(self.connection, ids[*facet as usize])?.as_bytes().clone_into(&mut names[*facet as usize]);
                }
                Ok(visit(&list.key(number, |facet| &names[facet as usize]), counts)?)
            })?;
        }
        Ok(())
    }
}

impl Staged {
    /// Adds a key and value of an export. False if it is no row of totals.
    pub fn push_exported(&mut self, format: Format, key: &[u8], value: &[u8]) -> io::Result<bool> {
        let Some(list) = format.lists().iter().find(|list| key.first() == Some(&(**list as u8))) else { return Ok(false) };
        if *list != List::Keys {
            let table = list.table();
            let makes_months = format == Format::V1 && matches!(list, List::Days | List::Users);
            let feed = Feed { kind: table.kind, finest: table.grain, coarsest: if makes_months { Grain::Month } else { table.grain } };
            let (number, names) = list.parse(key)?;
            self.push(feed, number, |facet| names[facet as usize].as_bytes(), decode(value)?);
        }
        Ok(true)
    }
}
