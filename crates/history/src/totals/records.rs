//! What the owner of a database keeps beside the totals: values by key, which are usually protobuf messages.

use std::io;

use prost::Message;
use rusqlite::{Connection, OptionalExtension};

use super::damaged;
use crate::database::{Error, Result};

/// Gets a key and its value.
pub type VisitEntry<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> io::Result<()>;

/// The records, as a reader or a transaction sees them.
#[derive(Clone, Copy)]
pub struct Records<'a>(pub(super) &'a Connection);

impl Records<'_> {
    /// The message with this key.
    pub fn get<M: Message + Default>(self, key: &[u8]) -> io::Result<Option<M>> {
        self.value(key)?.map(|value| M::decode(value.as_slice()).map_err(damaged)).transpose()
    }

    /// The messages whose keys start with `prefix`, in the order of their keys.
    pub fn all<M: Message + Default>(self, prefix: &[u8]) -> io::Result<Vec<M>> {
        let mut all = Vec::new();
        self.visit(prefix, &mut |_, value| {
            all.push(M::decode(value).map_err(damaged)?);
            Ok(())
        })?;
        Ok(all)
    }

    /// Visits the keys that start with `prefix`, in order, each with its value.
    pub fn visit(self, prefix: &[u8], visit: VisitEntry<'_>) -> io::Result<()> {
        let mut read = || -> Result<()> {
            let mut statement = self.0.prepare_cached("SELECT key, value FROM records WHERE key >= ? ORDER BY key")?;
            let mut rows = statement.query([prefix])?;
            while let Some(row) = rows.next()? {
                let key = row.get_ref(0)?.as_blob().map_err(damaged)?;
                if !key.starts_with(prefix) {
                    break;
                }
                visit(key, row.get_ref(1)?.as_blob().map_err(damaged)?)?;
            }
            Ok(())
        };
        Ok(read()?)
    }

    /// The bytes with this key.
    pub fn value(self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        let statement = self.0.prepare_cached("SELECT value FROM records WHERE key = ?");
        Ok(statement.and_then(|mut statement| statement.query_row([key], |row| row.get(0)).optional()).map_err(Error::from)?)
    }
}
