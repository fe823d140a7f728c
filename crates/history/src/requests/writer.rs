//! Adds requests, and deletes the oldest of a class when they are too old or take too much space.

use std::collections::BTreeMap;
use std::sync::Arc;

use rusqlite::{Connection, params};
use tidegate_admin::read::RequestSummary;
use tidegate_ledger::RetentionClock;
use tidegate_proto::v1::{OmittedRequests, RequestUpload, UsageErasure};

use super::{Class, DAY_MS, MINUTE_MS, Now, Sampler, erasure, record, row};
use crate::database::{Database, Result};

pub(super) struct Writer {
    database: Arc<Database>,
    connection: Connection,
    sampler: Sampler,
    clock: Option<RetentionClock>,
    /// The write-ahead log still has names that were erased.
    needs_purge: bool,
}

#[derive(Clone, Copy)]
pub(super) struct Space {
    pub(super) max_bytes: u64,
    /// Otherwise new requests replace old ones.
    pub(super) may_grow: bool,
}

/// `whole_since` is the time before which requests of the class were deleted for lack of space.
const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS classes (class INTEGER PRIMARY KEY, bytes INTEGER NOT NULL DEFAULT 0, whole_since INTEGER) STRICT;
    CREATE TABLE IF NOT EXISTS omitted (
        minute INTEGER NOT NULL, class INTEGER NOT NULL, count INTEGER NOT NULL, PRIMARY KEY (minute, class)
    ) STRICT, WITHOUT ROWID;
";

impl Writer {
    pub(super) fn new(database: Arc<Database>, mut connection: Connection) -> Result<Self> {
        // A power loss may cost the last commits. In return, they do not compete with Raft for flushes of the disk.
        connection.pragma_update(None, "synchronous", "NORMAL")?;
        let transaction = connection.transaction()?;
        transaction.execute_batch(&[SCHEMA, row::SCHEMA, erasure::SCHEMA].concat())?;
        for class in Class::ALL {
            transaction.execute("INSERT OR IGNORE INTO classes (class) VALUES (?1)", [class as u8])?;
        }
        transaction.commit()?;
        Ok(Self { database, connection, sampler: Sampler::default(), clock: None, needs_purge: false })
    }

    pub(super) fn add(&mut self, upload: RequestUpload, space: Space, now: Now) -> Result<Vec<OmittedRequests>> {
        let kept_since = self.kept_since(now)?;
        let transaction = self.connection.transaction()?;
        let mut added = BTreeMap::<Class, u64>::new();
        for mut request in upload.requests {
            let Some(at) = RequestSummary::arrival_ms(&request.id) else { continue };
            let class = Class::of(&request);
            if at >= kept_since && self.sampler.admit(class, at) {
                record::shorten(&mut request);
                erasure::apply(&transaction, at, &mut request)?;
                *added.entry(class).or_default() += row::insert(&transaction, at, &upload.edge, request)?;
            }
        }

        for (class, added) in added {
            let grow = "UPDATE classes SET bytes = bytes + ?2 WHERE class = ?1 RETURNING bytes";
            let bytes: u64 = transaction.prepare_cached(grow)?.query_row(params![class as u8, added], |row| row.get(0))?;
            let mut limit = class.share_of(space.max_bytes);
            if !space.may_grow {
                limit = limit.min(bytes - added);
            }
            // After `max_bytes` was lowered, the list shrinks in steps.
            let excess = bytes.saturating_sub(limit).min(added + STEP_BYTES);
            if let Some(newest) = delete_oldest(&transaction, class, excess, u64::MAX)? {
                let note = "UPDATE classes SET whole_since = max(coalesce(whole_since, 0), ?2) WHERE class = ?1";
                transaction.prepare_cached(note)?.execute(params![class as u8, newest + 1])?;
            }
        }

        let omitted = self.sampler.take_omitted();
        for OmittedRequests { minute, class, count } in upload.omitted.iter().chain(&omitted) {
            let add = "INSERT INTO omitted VALUES (?1, ?2, ?3) ON CONFLICT DO UPDATE SET count = count + ?3";
            transaction.prepare_cached(add)?.execute(params![minute, class, count])?;
        }
        transaction.commit()?;
        Ok(omitted)
    }

    pub(super) fn expire(&mut self, now: Now) -> Result<bool> {
        let kept_since = self.kept_since(now)?;
        let transaction = self.connection.transaction()?;
        for class in Class::ALL {
            delete_oldest(&transaction, class, STEP_BYTES, kept_since)?;
        }
        transaction.execute("UPDATE classes SET whole_since = NULL WHERE whole_since < ?1", [kept_since])?;
        transaction.execute("DELETE FROM omitted WHERE minute < ?1", [kept_since / MINUTE_MS])?;
        transaction.execute("DELETE FROM erasures WHERE last_day < ?1", [kept_since / DAY_MS])?;
        let has_more = transaction.prepare_cached("SELECT 1 FROM requests WHERE at < ?1")?.exists([kept_since])?;
        transaction.commit()?;
        Ok(has_more)
    }

    pub(super) fn erase(&mut self, erasures: &[UsageErasure]) -> Result<()> {
        let transaction = self.connection.transaction()?;
        for erasure in erasures {
            self.needs_purge |= erasure::add(&transaction, erasure)?;
        }
        Ok(transaction.commit()?)
    }

    /// Removes the copies of erased names from the write-ahead log, unless a search still reads it.
    pub(super) fn purge(&mut self) -> Result<()> {
        if self.needs_purge && self.database.purge(&self.connection)? {
            self.needs_purge = false;
        }
        Ok(())
    }

    /// Requests that arrived before this time have expired.
    fn kept_since(&mut self, now: Now) -> Result<u64> {
        let clock = match &mut self.clock {
            Some(clock) => clock,
            unset @ None => {
                let newest: Option<u64> = self.connection.query_row("SELECT max(at) FROM requests", [], |row| row.get(0))?;
                unset.insert(RetentionClock::new(newest.map_or(now.unix_ms, |at| at.min(now.unix_ms)), now.monotonic_ms))
            }
        };
        Ok(clock.now(now.unix_ms, now.monotonic_ms).saturating_sub(KEEP_MS))
    }
}

/// Deletes requests that arrived before `until_ms`, until they have freed so many bytes. Returns the arrival of the newest of them.
fn delete_oldest(connection: &Connection, class: Class, bytes: u64, until_ms: u64) -> Result<Option<u64>> {
    let mut freed = 0;
    let mut newest = None;
    while freed < bytes {
        let delete = "DELETE FROM requests WHERE rowid = (
            SELECT rowid FROM requests INDEXED BY by_class WHERE class = ?1 AND at < ?2 ORDER BY at LIMIT 1) RETURNING at, bytes";
        let mut statement = connection.prepare_cached(delete)?;
        let mut rows = statement.query(params![class as u8, until_ms.min(i64::MAX as u64)])?;
        let Some(row) = rows.next()? else { break };
        newest = Some(row.get(0)?);
        freed += row.get::<_, u64>(1)?;
    }
    if freed > 0 {
        connection.prepare_cached("UPDATE classes SET bytes = bytes - ?2 WHERE class = ?1")?.execute(params![class as u8, freed])?;
    }
    Ok(newest)
}

const KEEP_MS: u64 = 7 * DAY_MS;
/// Some thousand requests, so that an upload waits only a moment for the writer.
const STEP_BYTES: u64 = 4 << 20;
