//! One transaction: flushes rows into every table that they count in, and deletes what has expired or is erased.

use std::io;
use std::sync::Arc;

use prost::Message;
use rusqlite::{Connection, OptionalExtension, Statement, params};
use tidegate_ledger::{Facet, Facets, Period, Retention, UsageTotals};
use tidegate_proto::v1::UsageStoreHead;
use tidegate_proto::{add_totals, write_totals};

use super::names::{self, Ids, NameIds};
use super::plan::Series;
use super::schema::{Feed, Grain, Kind, OWNER, TABLES, Table, first_day_of, month_of};
use super::unflushed::{Staged, Unflushed, decode};
use super::{Reader, Records, Seal, Totals, damaged};
use crate::database::{self, Result};

/// A transaction of [`Totals::write`].
pub struct Writer<'a> {
    /// It is stored with the commit.
    pub head: UsageStoreHead,
    /// New rows. Those that are not flushed stay in memory after the commit.
    pub staged: Staged,
    totals: &'a Totals,
    connection: &'a Connection,
    names: &'a mut NameIds,
    flushed: Seal,
    flushed_periods: Vec<(Series, u32)>,
    has_erased: bool,
}

/// What readers must be shown after a commit.
pub(super) struct Commit {
    pub(super) head: UsageStoreHead,
    pub(super) staged: Staged,
    pub(super) flushed: Seal,
    /// Those of the staged rows that were flushed at once.
    pub(super) flushed_periods: Vec<(Series, u32)>,
    pub(super) has_erased: bool,
}

/// An unflushed row with numbers for names.
struct Numbered<'a> {
    feed: Feed,
    number: u32,
    ids: Ids,
    counts: &'a [u8],
}

/// A table's period and names, padded with zeros.
type PrimaryKey = [u32; 13];

impl<'a> Writer<'a> {
    pub(super) fn run<T>(
        totals: &Totals,
        connection: &mut Connection,
        names: &mut NameIds,
        work: impl FnOnce(&mut Writer<'_>) -> io::Result<T>,
    ) -> Result<(T, Commit)> {
        let transaction = connection.transaction_with_behavior(rusqlite::TransactionBehavior::Immediate)?;
        let mut writer = Writer {
            head: totals.head(),
            staged: Staged::default(),
            totals,
            connection: &transaction,
            names,
            flushed: Seal(0),
            flushed_periods: Vec::new(),
            has_erased: false,
        };
        let done = work(&mut writer)?;
        let Writer { head, staged, flushed, flushed_periods, has_erased, .. } = writer;
        transaction.prepare_cached("UPDATE head SET commits = commits + 1, value = ?")?.execute([head.encode_to_vec()])?;
        transaction.commit()?;
        Ok((done, Commit { head, staged, flushed, flushed_periods, has_erased }))
    }

    /// The caller's own records.
    pub fn records(&self) -> Records<'a> {
        Records(self.connection)
    }

    /// Creates or replaces a record.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        Ok(self.execute("INSERT INTO records VALUES (?, ?) ON CONFLICT DO UPDATE SET value = excluded.value", [key, value])?)
    }

    /// Deletes a record.
    pub fn remove(&mut self, key: &[u8]) -> io::Result<()> {
        Ok(self.execute("DELETE FROM records WHERE key = ?", [key])?)
    }

    /// Deletes the records from `first` on that are before `end`.
    pub fn remove_between(&mut self, first: &[u8], end: &[u8]) -> io::Result<()> {
        Ok(self.execute("DELETE FROM records WHERE key >= ? AND key < ?", [first, end])?)
    }

    /// The bytes of the database that are in use.
    pub fn size(&self) -> io::Result<u64> {
        Ok(database::used_bytes(self.connection)?)
    }

    /// Writes all rows that are in memory, the staged ones too.
    pub fn flush(&mut self) -> io::Result<()> {
        self.flush_until(self.totals.seal())?;
        let staged = std::mem::take(&mut self.staged);
        self.flushed_periods.extend(staged.periods());
        let mut rows = Unflushed::default();
        rows.add(&staged)?;
        Ok(self.write_rows(&rows)?)
    }

    /// Writes the rows that were added before a seal.
    pub fn flush_until(&mut self, until: Seal) -> io::Result<()> {
        let is_due = |seal: &Seal| self.flushed < *seal && *seal <= until;
        let due: Vec<_> =
            self.totals.view.read().sealed.iter().filter(|(seal, _)| is_due(seal)).map(|(_, rows)| Arc::clone(rows)).collect();
        for rows in due {
            self.write_rows(&rows)?;
        }
        self.flushed = self.flushed.max(until);
        Ok(())
    }

    /// Lets the hours and days expire that are older than `retention` at `now_ms`. [`Self::delete_expired`] frees their room.
    pub fn retain(&mut self, retention: Retention, now_ms: u64) {
        let hour = Period::hour_of(now_ms).number();
        let day = Period::day_of(now_ms).number();
        if self.head.first_hour > hour {
            // A clock was ahead for long, or when the store was made. New usage must be stored again.
            self.head.first_hour = 0;
            self.head.first_day = 0;
        }
        self.head.first_hour = self.head.first_hour.max(hour.saturating_sub(retention.hours));
        self.head.first_day = self.head.first_day.max(day.saturating_sub(retention.days));
    }

    /// Deletes the oldest expired periods. True when there may be more: this is short, because other commits wait for it.
    pub fn delete_expired(&mut self) -> io::Result<bool> {
        let mut deleted = 0;
        for table in &TABLES {
            while let Some(period) = table.first_within(self.connection, &(0..self.first_kept(table)))? {
                self.execute(&format!("DELETE FROM {} WHERE period = ?", table.name), [period])?;
                deleted += self.connection.changes();
                if deleted >= DELETED_AT_ONCE {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// The oldest hour or day of a series that has a row on disk.
    pub fn oldest(&self, series: Series) -> io::Result<Option<u32>> {
        Ok(Table::whole(series.kind(), series.grain()).first_within(self.connection, &(0..u32::MAX))?)
    }

    /// Deletes the totals of the end users whose name is wanted, up to a day, and the name too once it has none. Flush first.
    pub fn erase(&mut self, is_wanted: &dyn Fn(&str) -> bool, organisation: Option<&str>, last_day: u32) -> io::Result<()> {
        let organisation = match organisation.map(|name| names::find(self.connection, Facet::Organisation, name)).transpose()? {
            Some(None) => return Ok(()),
            found => found.flatten(),
        };
        for (user, _) in names::matching(self.connection, Facet::User, is_wanted)? {
            self.erase_user(user, organisation, last_day)?;
        }
        self.has_erased = true;
        Ok(())
    }

    /// Takes an amount off a row of the totals since the beginning, as far as it has that much. Flush first.
    pub fn subtract_from_lifetime(&mut self, facets: &Facets, amount: &UsageTotals) -> io::Result<()> {
        let table = Table::whole(Kind::Requests, Grain::Lifetime);
        let ids =
            table.facets.iter().map(|facet| self.names.get(self.connection, *facet, facets.get(*facet))).collect::<Result<Vec<_>>>()?;
        let subtract = || -> Result<()> {
            let row = "period = 0 AND organisation = ?1 AND workspace = ?2 AND key = ?3 AND region = ?4";
            let read = format!("SELECT totals FROM keys_by_lifetime WHERE {row}");
            let found = self.connection.query_row(&read, rusqlite::params_from_iter(&ids), |row| row.get::<_, Vec<u8>>(0)).optional()?;
            let Some(counts) = found else { return Ok(()) };
            let mut rest = Vec::new();
            write_totals(&decode(&counts)?.beyond(amount), &mut rest);
            self.execute(&format!("UPDATE keys_by_lifetime SET totals = ?5 WHERE {row}"), params![ids[0], ids[1], ids[2], ids[3], rest])
        };
        Ok(subtract()?)
    }

    /// Adds each row of one region to the same row of another, and removes it. Flush first.
    pub fn move_region(&mut self, from: &str, to: &str) -> io::Result<()> {
        let Some(from) = names::find(self.connection, Facet::Region, from)? else { return Ok(()) };
        let Some(existing) = names::find(self.connection, Facet::Region, to)? else {
            self.names.clear();
            return Ok(self.execute("UPDATE names SET name = ? WHERE id = ?", params![to, from])?);
        };
        for table in &TABLES {
            let name = table.name;
            let moved = table.columns().replace("region", "?2");
            self.execute(
                &format!("INSERT INTO {name} SELECT period, {moved}, totals FROM {name} WHERE region = ?1 {UPSERT}"),
                [from, existing],
            )?;
            self.execute(&format!("DELETE FROM {name} WHERE region = ?"), [from])?;
        }
        Ok(())
    }

    /// After rows were loaded from a place without months: notes whether that had deleted days, which the months lack then. Flush first.
    pub fn note_deleted_days(&mut self) -> io::Result<()> {
        let reader = Reader { connection: self.connection, head: self.head };
        let requests = |grain| -> io::Result<u64> {
            let mut sum = 0_u64;
            reader.visit_table(Table::whole(Kind::Requests, grain), &[], &mut |_, _, counts| {
                sum = sum.saturating_add(decode(counts)?.requests);
                Ok(())
            })?;
            Ok(sum)
        };
        if requests(Grain::Lifetime)? > requests(Grain::Month)? {
            self.head.first_day_of_months = self.head.first_day.max(self.oldest(Series::Days)?.unwrap_or_default());
        }
        Ok(())
    }

    fn erase_user(&mut self, user: u32, organisation: Option<u32>, last_day: u32) -> Result<()> {
        let is_theirs = "user = ?1 AND organisation = coalesce(?2, organisation)";
        let last_month = month_of(last_day);
        for (grain, last) in [(Grain::Day, last_day), (Grain::Month, last_month)] {
            let table = Table::whole(Kind::Users, grain);
            let mut next = 0;
            while let Some(period) = table.first_within(self.connection, &(next..last.saturating_add(1)))? {
                self.execute(
                    &format!("DELETE FROM {} WHERE period = ?3 AND {is_theirs}", table.name),
                    params![user, organisation, period],
                )?;
                next = period + 1;
            }
        }

        // The later days of the last month stay in it.
        let columns = Table::whole(Kind::Users, Grain::Day).columns();
        let later = format!("SELECT ?3, {columns}, totals FROM users_by_day WHERE period > ?4 AND period < ?5 AND {is_theirs}");
        let values = params![user, organisation, last_month, last_day, first_day_of(last_month + 1)];
        self.execute(&format!("INSERT INTO users_by_month {later} {UPSERT}"), values)?;
        self.names.clear();
        self.execute("DELETE FROM names WHERE id = ?1 AND NOT EXISTS (SELECT 1 FROM users_by_month WHERE user = ?1)", [user])
    }

    fn write_rows(&mut self, unflushed: &Unflushed) -> Result<()> {
        let mut subjects = Vec::new();
        for subject in unflushed.subjects() {
            subjects.push((subject.feed, subject.number, self.ids_of(subject.names())?));
        }
        let mut owners = Vec::new();
        for (names, rows) in unflushed.owners(None) {
            let ids = self.ids_of(OWNER.into_iter().zip(names))?;
            owners.push((OWNER.map(|facet| ids[facet as usize]), rows));
        }
        // In the order of the tables, so that each page is written once.
        owners.sort_unstable_by_key(|(owner, _)| *owner);

        let mut chunk = Vec::new();
        for (owner, rows) in owners {
            self.execute("INSERT OR IGNORE INTO owners (organisation, workspace, key) VALUES (?, ?, ?)", owner)?;
            for (subject, counts) in rows {
                let (feed, number, mut ids) = subjects[*subject as usize];
                for (facet, id) in OWNER.into_iter().zip(owner) {
                    ids[facet as usize] = id;
                }
                chunk.push(Numbered { feed, number, ids, counts });
            }
            if chunk.len() >= SORTED_AT_ONCE {
                self.write_chunk(&chunk)?;
                chunk.clear();
            }
        }
        self.write_chunk(&chunk)
    }

    fn write_chunk(&self, chunk: &[Numbered<'_>]) -> Result<()> {
        let mut keys: Vec<(PrimaryKey, &[u8])> = Vec::new();
        let mut encoded = Vec::new();
        for table in &TABLES {
            keys.clear();
            for row in chunk {
                let Some(period) = row.feed.period_in(table.kind, table.grain, row.number) else { continue };
                if period >= self.first_kept(table) {
                    let mut key = [period; _];
                    for (at, id) in key[1..].iter_mut().enumerate() {
                        *id = table.facets.get(at).map_or(0, |facet| row.ids[*facet as usize]);
                    }
                    keys.push((key, row.counts));
                }
            }
            if keys.is_empty() {
                continue;
            }
            keys.sort_unstable_by_key(|(key, _)| *key);

            let values = "?, ".repeat(table.facets.len() + 1);
            let mut statement = self.connection.prepare_cached(&format!("INSERT INTO {} VALUES ({values}?) {UPSERT}", table.name))?;
            for same in keys.chunk_by(|a, b| a.0 == b.0) {
                let counts = if let [(_, only)] = same { only } else { sum_into(&mut encoded, same)? };
                upsert(&mut statement, &same[0].0[..=table.facets.len()], counts)?;
            }
        }
        Ok(())
    }

    fn ids_of<'n>(&mut self, names: impl Iterator<Item = (Facet, &'n str)>) -> Result<Ids> {
        let mut ids = Ids::default();
        for (facet, name) in names {
            ids[facet as usize] = self.names.get(self.connection, facet, name)?;
        }
        Ok(ids)
    }

    fn first_kept(&self, table: &Table) -> u32 {
        match table.grain {
            Grain::Hour => self.head.first_hour,
            Grain::Day => self.head.first_day,
            Grain::Month | Grain::Lifetime => 0,
        }
    }

    fn execute(&self, sql: &str, values: impl rusqlite::Params) -> Result<()> {
        self.connection.prepare_cached(sql)?.execute(values)?;
        Ok(())
    }
}

fn sum_into<'a>(encoded: &'a mut Vec<u8>, rows: &[(PrimaryKey, &[u8])]) -> io::Result<&'a [u8]> {
    let mut sum = UsageTotals::default();
    for (_, counts) in rows {
        add_totals(counts, &mut sum).ok_or_else(|| damaged("a row cannot be read"))?;
    }
    encoded.clear();
    write_totals(&sum, encoded);
    Ok(encoded)
}

fn upsert(statement: &mut Statement<'_>, key: &[u32], counts: &[u8]) -> Result<()> {
    for (at, number) in (1..).zip(key) {
        statement.raw_bind_parameter(at, number)?;
    }
    statement.raw_bind_parameter(key.len() + 1, counts)?;
    statement.raw_execute()?;
    Ok(())
}

const UPSERT: &str = "ON CONFLICT DO UPDATE SET totals = add_totals(totals, excluded.totals)";
/// About 8 MB.
const SORTED_AT_ONCE: usize = 50_000;
const DELETED_AT_ONCE: u64 = 100_000;
