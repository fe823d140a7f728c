//! Tells apart the backups of unrelated clusters that lie in one place.
//!
//! A cluster that has lost all its volumes starts empty under the same name, and its backups are the newest. They must neither displace nor hide
//! those that have the data.

use std::io::{self, Read};
use std::num::NonZeroUsize;

use anyhow::{Context, bail};
use bytes::{Buf, Bytes};
use tidegate_control::usage::BackupOrigin;

use crate::blocking_client::Chunks;

/// A file or an object that is named like a backup.
pub(super) struct Stored<T> {
    pub(super) place: T,
    pub(super) name: String,
    /// `None` if it is no backup, or does not say which cluster made it.
    origin: Option<BackupOrigin>,
}

/// What `--keep` has done.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Retention {
    pub(super) deleted: usize,
    /// The files that are not known to be of this cluster. They stay, and do not count.
    pub(super) foreign: usize,
}

impl<T> Stored<T> {
    pub(super) fn read(place: T, name: String, content: Chunks<'_>) -> anyhow::Result<Self> {
        let origin = BackupOrigin::read(ChunkReader { chunks: content, current: Bytes::new() }).with_context(|| format!("read {name}"))?;
        Ok(Self { place, name, origin })
    }
}

/// Deletes the oldest backups of the cluster that made `new`, and of its predecessors, until `most` are left. `others` are oldest first.
pub(super) fn keep<T>(
    new: &Stored<T>,
    others: &[Stored<T>],
    most: NonZeroUsize,
    mut delete: impl FnMut(&T) -> anyhow::Result<()>,
) -> anyhow::Result<Retention> {
    let is_own = |other: &&Stored<T>| new.origin.as_ref().zip(other.origin.as_ref()).is_some_and(|(new, other)| new.continues(other));
    let own: Vec<&Stored<T>> = others.iter().filter(is_own).collect();
    let deleted = (own.len() + 1).saturating_sub(most.get());
    for old in &own[..deleted] {
        delete(&old.place)?;
    }
    Ok(Retention { deleted, foreign: others.len() - own.len() })
}

/// The last of `all`, which are oldest first. Fails if its cluster started empty although another one had made backups here.
pub(super) fn newest<T>(mut all: Vec<Stored<T>>) -> anyhow::Result<Option<Stored<T>>> {
    let Some(newest) = all.pop() else { return Ok(None) };
    if let Some(origin) = newest.origin.as_ref().filter(|origin| origin.started_empty())
        && let Some(hidden) = all.iter().rfind(|other| other.origin.as_ref().is_some_and(|other| !origin.continues(other)))
    {
        bail!(
            "the newest backup, {}, is of a cluster that started empty, and {} is the newest of another cluster. If the control nodes have \
             lost their data, you want the second. Name one of them as the source",
            newest.name,
            hidden.name
        );
    }
    Ok(Some(newest))
}

struct ChunkReader<'a> {
    chunks: Chunks<'a>,
    current: Bytes,
}

impl Read for ChunkReader<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            let Some(chunk) = self.chunks.next() else { return Ok(0) };
            self.current = chunk?;
        }
        (&mut self.current).reader().read(out)
    }
}
