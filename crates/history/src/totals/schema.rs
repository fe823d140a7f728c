//! The tables of totals. Each is a sum of the same rows by some of their names and one length of period.
//!
//! A table's primary key is its period and then the numbers of its names, so the rows of one owner in one period are neighbors. The counts are
//! one encoded value, because amounts of money exceed the 64 bits of SQLite's integers.

use std::io;
use std::ops::Range;

use chrono::{Datelike, NaiveDate};
use rusqlite::Connection;
use rusqlite::functions::{Context, FunctionFlags};
use tidegate_ledger::Facet::{
    self, App, Credential, Endpoint, Item, Key, Model, Organisation, Provider, Region, Requested, Tags, User, Workspace,
};
use tidegate_ledger::Period;
use tidegate_proto::{add_totals, totals_in, write_totals};

use super::damaged;
use crate::database::Result;

/// What a row counts. The three are separate views of the same usage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Requests,
    Users,
    Items,
}

/// The length of a period. Hours, days and months are numbered from 1970, in UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Grain {
    Hour,
    Day,
    Month,
    Lifetime,
}

/// The totals that a new row counts in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Feed {
    pub(super) kind: Kind,
    /// That of the row's own period.
    pub(super) finest: Grain,
    pub(super) coarsest: Grain,
}

#[derive(Debug)]
pub(super) struct Table {
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    pub(super) grain: Grain,
    pub(super) facets: &'static [Facet],
}

/// Of the tables that can answer a question, the first is the smallest. The last of each kind and grain has all names.
pub(super) const TABLES: [Table; 13] = [
    Table { name: "teams_by_day", kind: Kind::Requests, grain: Grain::Day, facets: TEAMS },
    Table { name: "teams_by_month", kind: Kind::Requests, grain: Grain::Month, facets: TEAMS },
    Table { name: "models_by_hour", kind: Kind::Requests, grain: Grain::Hour, facets: MODELS },
    Table { name: "models_by_day", kind: Kind::Requests, grain: Grain::Day, facets: MODELS },
    Table { name: "models_by_month", kind: Kind::Requests, grain: Grain::Month, facets: MODELS },
    Table { name: "keys_by_month", kind: Kind::Requests, grain: Grain::Month, facets: KEYS },
    Table { name: "keys_by_lifetime", kind: Kind::Requests, grain: Grain::Lifetime, facets: KEYS },
    Table { name: "requests_by_hour", kind: Kind::Requests, grain: Grain::Hour, facets: REQUESTS },
    Table { name: "requests_by_day", kind: Kind::Requests, grain: Grain::Day, facets: REQUESTS },
    Table { name: "requests_by_month", kind: Kind::Requests, grain: Grain::Month, facets: REQUESTS },
    Table { name: "users_by_day", kind: Kind::Users, grain: Grain::Day, facets: USERS },
    Table { name: "users_by_month", kind: Kind::Users, grain: Grain::Month, facets: USERS },
    Table { name: "items_by_day", kind: Kind::Items, grain: Grain::Day, facets: ITEMS },
];

/// Who pays. Most tables begin with these.
pub(super) const OWNER: [Facet; 3] = [Organisation, Workspace, Key];
const TEAMS: &[Facet] = &[Organisation, Workspace, Region, App, Tags, Facet::Month];
const MODELS: &[Facet] = &[Organisation, Region, Model, Provider, Endpoint, App, Credential, Requested, Facet::Month];
const KEYS: &[Facet] = &[Organisation, Workspace, Key, Region];
const REQUESTS: &[Facet] =
    &[Organisation, Workspace, Key, Region, Model, Provider, Endpoint, App, Tags, Credential, Requested, Facet::Month];
/// The end user is first, for their budgets and their erasure.
const USERS: &[Facet] = &[User, Organisation, Workspace, Key, Region, Facet::Month];
const ITEMS: &[Facet] = &[Organisation, Workspace, Key, Region, Model, Provider, Item, Tags, Facet::Month];

impl Feed {
    /// An hourly row. It also counts in its day and month, and since the beginning.
    pub const REQUESTS: Self = Self { kind: Kind::Requests, finest: Grain::Hour, coarsest: Grain::Lifetime };
    /// A daily row of an end user.
    pub const USERS: Self = Self { kind: Kind::Users, finest: Grain::Day, coarsest: Grain::Month };
    /// A daily row of a line item.
    pub const ITEMS: Self = Self { kind: Kind::Items, finest: Grain::Day, coarsest: Grain::Day };

    /// A row from a place that has separate rows for hours, days and all time. Such a place has no months, so a day also counts in its month.
    pub fn of_period(period: Period) -> Self {
        let (finest, coarsest) = match period {
            Period::Hour(_) => (Grain::Hour, Grain::Hour),
            Period::Day(_) => (Grain::Day, Grain::Month),
            Period::Total => (Grain::Lifetime, Grain::Lifetime),
        };
        Self { kind: Kind::Requests, finest, coarsest }
    }

    /// The period of this kind and grain in which a row with the period `number` counts.
    pub(super) fn period_in(self, kind: Kind, grain: Grain, number: u32) -> Option<u32> {
        if kind != self.kind || grain < self.finest || grain > self.coarsest {
            return None;
        }
        let day = if self.finest == Grain::Hour { number / 24 } else { number };
        Some(match grain {
            Grain::Lifetime => 0,
            Grain::Month if self.finest != Grain::Month => month_of(day),
            Grain::Day => day,
            Grain::Hour | Grain::Month => number,
        })
    }

    pub(super) fn to_bytes(self) -> [u8; 3] {
        [self.kind as u8, self.finest as u8, self.coarsest as u8]
    }

    pub(super) fn from_bytes([kind, finest, coarsest]: [u8; 3]) -> Self {
        let grain = |byte: u8| [Grain::Hour, Grain::Day, Grain::Month, Grain::Lifetime][usize::from(byte)];
        Self { kind: [Kind::Requests, Kind::Users, Kind::Items][usize::from(kind)], finest: grain(finest), coarsest: grain(coarsest) }
    }
}

impl Kind {
    /// The names of such a row besides those of its [`OWNER`].
    pub(super) fn subject(self) -> &'static [Facet] {
        match self {
            Self::Requests => &REQUESTS[OWNER.len()..],
            Self::Users => &[User, Region, Facet::Month],
            Self::Items => &ITEMS[OWNER.len()..],
        }
    }
}

impl Table {
    /// The table of this kind and grain that has all names.
    pub(super) fn whole(kind: Kind, grain: Grain) -> &'static Self {
        TABLES.iter().rfind(|table| table.kind == kind && table.grain == grain).expect("rows of this kind are kept by this grain")
    }

    /// Its first period within `periods` that has a row.
    pub(super) fn first_within(&self, connection: &Connection, periods: &Range<u32>) -> Result<Option<u32>> {
        let sql = format!("SELECT min(period) FROM {} WHERE period >= ? AND period < ?", self.name);
        Ok(connection.prepare_cached(&sql)?.query_row([periods.start, periods.end], |row| row.get(0))?)
    }

    pub(super) fn columns(&self) -> String {
        self.facets.iter().map(|facet| facet.as_str()).collect::<Vec<_>>().join(", ")
    }
}

/// The number of the month that has this day.
pub(super) fn month_of(day: u32) -> u32 {
    let date = i32::try_from(day).ok().and_then(NaiveDate::from_epoch_days).unwrap_or(NaiveDate::MAX);
    (date.year() - 1970).unsigned_abs() * 12 + date.month0()
}

/// The first day of a month.
pub(super) fn first_day_of(month: u32) -> u32 {
    let date = NaiveDate::from_ymd_opt(1970 + (month / 12).cast_signed(), month % 12 + 1, 1);
    date.map_or(u32::MAX, |date| date.to_epoch_days().unsigned_abs())
}

/// Makes the connection of a writer ready, and creates the tables of a new database. It writes nothing to an existing one.
pub(super) fn prepare(connection: &Connection) -> Result<()> {
    connection.create_scalar_function("add_totals", 2, FunctionFlags::SQLITE_DETERMINISTIC, add)?;
    match connection.pragma_query_value(None, "user_version", |row| row.get(0))? {
        0 => {}
        VERSION => return Ok(()),
        other => {
            let message = format!("the usage totals have schema {other}; this version reads schema {VERSION}");
            return Err(io::Error::new(io::ErrorKind::Unsupported, message).into());
        }
    }

    let mut sql = format!("BEGIN; {OTHER_TABLES}");
    for table in &TABLES {
        let columns = table.columns();
        sql += &format!("CREATE TABLE {} (period, {columns}, totals, PRIMARY KEY (period, {columns})) WITHOUT ROWID;", table.name);
    }
    sql += &format!("PRAGMA user_version = {VERSION}; COMMIT");
    Ok(connection.execute_batch(&sql)?)
}

/// The SQL function that adds two encoded counts.
fn add(context: &mut Context<'_>) -> rusqlite::Result<Vec<u8>> {
    let counts = |at| context.get_raw(at).as_blob().ok();
    let sum = counts(0).and_then(totals_in).and_then(|mut sum| add_totals(counts(1)?, &mut sum).map(|()| sum));
    let sum = sum.ok_or_else(|| rusqlite::Error::UserFunctionError(damaged("a row cannot be read").into()))?;
    let mut encoded = Vec::with_capacity(128);
    write_totals(&sum, &mut encoded);
    Ok(encoded)
}

/// `owners` says under which organisations and workspaces a key has rows, and under which organisations a workspace has.
const OTHER_TABLES: &str = "
    CREATE TABLE head (commits, value);
    INSERT INTO head VALUES (0, x'');
    CREATE TABLE records (key BLOB PRIMARY KEY, value BLOB NOT NULL);
    CREATE TABLE names (id INTEGER PRIMARY KEY, facet TEXT NOT NULL, name TEXT NOT NULL, UNIQUE (facet, name));
    CREATE TABLE owners (key, workspace, organisation, PRIMARY KEY (key, workspace, organisation)) WITHOUT ROWID;
    CREATE INDEX owners_by_workspace ON owners (workspace, organisation);";
/// Grows when the tables change.
const VERSION: u32 = 1;
