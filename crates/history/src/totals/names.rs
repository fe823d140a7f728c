//! The numbers that stand for names in the rows of totals. The empty name is 0.

use std::collections::hash_map::Entry;
use std::sync::Arc;

use foldhash::HashMap;
use foldhash::quality::RandomState;
use rusqlite::{Connection, OptionalExtension};
use tidegate_ledger::Facet;

use super::damaged;
use crate::database::Result;

/// The numbers of one row's names, by the discriminant of their facet.
pub(super) type Ids = [u32; Facet::COUNT];

/// The numbers that the writer has needed lately.
#[derive(Default)]
pub(super) struct NameIds([std::collections::HashMap<Box<str>, u32, RandomState>; Facet::COUNT]);

/// The names that one reader has needed.
#[derive(Default)]
pub(super) struct Names(HashMap<u32, Arc<str>>);

impl NameIds {
    /// Gives the name a number if it has none.
    pub(super) fn get(&mut self, connection: &Connection, facet: Facet, name: &str) -> Result<u32> {
        if name.is_empty() {
            return Ok(0);
        }
        let known = &mut self.0[facet as usize];
        if let Some(id) = known.get(name) {
            return Ok(*id);
        }
        let id = match find(connection, facet, name)? {
            Some(id) => id,
            None => {
                connection.prepare_cached("INSERT INTO names (facet, name) VALUES (?, ?)")?.execute([facet.as_str(), name])?;
                u32::try_from(connection.last_insert_rowid()).map_err(damaged)?
            }
        };
        if known.len() >= REMEMBERED {
            known.clear();
        }
        known.insert(name.into(), id);
        Ok(id)
    }

    /// For when numbers have become void.
    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }
}

impl Names {
    pub(super) fn get(&mut self, connection: &Connection, id: u32) -> Result<&Arc<str>> {
        if self.0.len() >= MOST_READ {
            self.0.clear();
        }
        Ok(match self.0.entry(id) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) if id == 0 => place.insert(Arc::default()),
            Entry::Vacant(place) => {
                place.insert(connection.prepare_cached("SELECT name FROM names WHERE id = ?")?.query_row([id], |row| row.get(0))?)
            }
        })
    }
}

/// `None` if no row has had this name.
pub(super) fn find(connection: &Connection, facet: Facet, name: &str) -> Result<Option<u32>> {
    if name.is_empty() {
        return Ok(Some(0));
    }
    let mut statement = connection.prepare_cached("SELECT id FROM names WHERE facet = ? AND name = ?")?;
    Ok(statement.query_row([facet.as_str(), name], |row| row.get(0)).optional()?)
}

/// Reads every name of the facet.
pub(super) fn matching(connection: &Connection, facet: Facet, is_wanted: &dyn Fn(&str) -> bool) -> Result<Vec<(u32, String)>> {
    let mut statement = connection.prepare_cached("SELECT id, name FROM names WHERE facet = ?")?;
    let mut rows = statement.query([facet.as_str()])?;
    let mut found = Vec::new();
    while let Some(row) = rows.next()? {
        let name = row.get_ref(1)?.as_str().map_err(damaged)?;
        if is_wanted(name) {
            found.push((row.get(0)?, name.to_owned()));
        }
    }
    Ok(found)
}

/// For each facet. About 8 MB for one that has so many names.
const REMEMBERED: usize = 100_000;
/// About 10 MB.
const MOST_READ: usize = 110_000;
