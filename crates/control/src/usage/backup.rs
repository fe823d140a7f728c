//! The usage store as part of a backup.
//!
//! ```text
//! "TGBACK03" | length of the snapshot, u64 | the snapshot of consensus | the store's dump
//! ```
//!
//! Below feature level 3 a backup is the snapshot alone, which the previous release can restore.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::node::{MeshUsage, UsageError};

/// The parts of a backup.
pub(crate) struct Backup {
    pub(crate) snapshot: Bytes,
    pub(crate) usage: Option<Bytes>,
}

/// Usage that becomes the store when that is first opened. It is discarded when this is dropped, unless it is kept.
pub(crate) struct StagedRestore(Option<MeshUsage>);

impl Backup {
    /// Splits a file. One that is neither kind of backup is taken for a snapshot, and consensus rejects it.
    pub(crate) fn parse(file: Bytes) -> Self {
        let split = || {
            let (length, rest) = file.strip_prefix(MAGIC)?.split_first_chunk()?;
            let (snapshot, usage) = rest.split_at_checked(usize::try_from(u64::from_le_bytes(*length)).ok()?)?;
            Some(Self { snapshot: file.slice_ref(snapshot), usage: Some(file.slice_ref(usage)) })
        };
        split().unwrap_or(Self { snapshot: file, usage: None })
    }
}

impl MeshUsage {
    /// The backup file with this snapshot.
    pub(crate) async fn backup(&self, snapshot: Bytes) -> Result<Bytes, UsageError> {
        let began = Instant::now();
        loop {
            match self.report(|store| store.dump()).await {
                Ok(dump) => return Ok([MAGIC, &(snapshot.len() as u64).to_le_bytes()[..], &snapshot, &dump].concat().into()),
                Err(UsageError::FeatureLevel) => return Ok(snapshot),
                Err(UsageError::Behind) if began.elapsed() < SEEDED_WITHIN => sleep(SEEDED_WITHIN / 100).await,
                Err(error) => return Err(error),
            }
        }
    }

    /// Checks a dump and puts it in place, before the cluster exists: so no edge sees the new cluster without its usage, even after a crash.
    pub(crate) async fn stage_restore(&self, dump: Bytes) -> io::Result<StagedRestore> {
        let usage = self.clone();
        tidegate_runtime::spawn_blocking(move || usage.0.store.stage(&dump, usage.region())).await.map_err(io::Error::other)??;
        Ok(StagedRestore(Some(self.clone())))
    }
}

impl StagedRestore {
    /// The cluster was restored.
    pub(crate) fn keep(mut self) {
        self.0 = None;
    }
}

impl Drop for StagedRestore {
    fn drop(&mut self) {
        if let Some(Err(error)) = self.0.as_ref().map(|usage| usage.0.store.unstage()) {
            tracing::error!(%error, "the usage of a backup that was not restored cannot be removed; empty the data directory");
        }
    }
}

const MAGIC: &[u8] = b"TGBACK03";
/// A node that has just joined catches up within this time, unless the store is large.
const SEEDED_WITHIN: Duration = Duration::from_secs(10);
