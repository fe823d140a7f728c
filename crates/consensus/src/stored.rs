//! Reads a data directory without changing a byte of it, so that the application can decide whether to start on it.

use std::path::Path;
use std::{fs, io};

use bytes::Bytes;
use openraft::EntryPayload;
use redb::StorageBackend as _;
use redb::backends::InMemoryBackend;

use crate::log_store::LogDatabase;
use crate::state_store::{Directory, SnapshotStore};
use crate::types::Command;

/// The application's sections of the newest snapshot, if there is one.
///
/// # Errors
/// If the snapshot cannot be read.
pub fn stored_sections(directory: &Path) -> io::Result<Option<Vec<(String, Bytes)>>> {
    let snapshots = directory.join("snapshots");
    if !snapshots.is_dir() {
        return Ok(None);
    }
    let newest = SnapshotStore::new(Box::new(Directory::open(&snapshots)?)).newest()?;
    Ok(newest.map(|(_, snapshot)| snapshot.sections))
}

/// The application's commands in the log, committed or not. `None` if the node belongs to no cluster, or has joined and not yet caught up.
///
/// # Errors
/// If the log is missing or cannot be read.
pub fn stored_commands(directory: &Path) -> io::Result<Option<Vec<Bytes>>> {
    // The database writes to a file that it opens, and repairs one that was not closed. So it gets a copy.
    let file = fs::read(directory.join("log.redb"))?;
    let copy = InMemoryBackend::new();
    copy.set_len(file.len() as u64)?;
    copy.write(0, &file)?;
    drop(file);
    let (_, found) = LogDatabase::open(copy, usize::MAX, usize::MAX)?;

    // A node's ID is the index of the entry that admitted it.
    let last = found.tail.last().map(|entry| entry.log_id).or(found.purged).map_or(0, |last| last.index);
    if found.identity.is_none_or(|own| last < own.sender) {
        return Ok(None);
    }
    let commands = found.tail.into_iter().filter_map(|entry| match entry.payload {
        EntryPayload::Normal(Command::Application(payload)) => Some(payload),
        EntryPayload::Normal(Command::AllocateNodeId(_)) | EntryPayload::Blank | EntryPayload::Membership(_) => None,
    });
    Ok(Some(commands.collect()))
}
