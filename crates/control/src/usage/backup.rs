//! The usage store as part of a backup.
//!
//! ```text
//! "TGBACK03" | length of the snapshot, u64 | the snapshot of consensus | the store's dump
//! ```
//!
//! A backup of 0.1.0 is the snapshot alone.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::node::{MeshUsage, UsageError};

/// The parts of a backup.
pub(crate) struct Backup {
    pub(crate) snapshot: Bytes,
    pub(crate) usage: Option<BufReader<File>>,
}

/// Writes a backup file. It blocks.
pub(crate) type WriteBackup = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// Usage that becomes the store when that is first opened. It is discarded when this is dropped, unless it is kept.
pub(crate) struct StagedRestore(Option<MeshUsage>);

impl Backup {
    /// Splits a file. One that is neither kind of backup is taken for a snapshot, and consensus rejects it.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let mut file = BufReader::new(File::open(path)?);
        let length = file.fill_buf()?.strip_prefix(MAGIC).and_then(<[u8]>::first_chunk).map(|length| u64::from_le_bytes(*length));
        file.consume(length.map_or(0, |_| MAGIC.len() + size_of::<u64>()));
        let mut snapshot = Vec::new();
        file.by_ref().take(length.unwrap_or(u64::MAX).min(LARGEST_SNAPSHOT)).read_to_end(&mut snapshot)?;
        Ok(Self { snapshot: snapshot.into(), usage: length.map(|_| file) })
    }
}

impl MeshUsage {
    /// The backup file with this snapshot. Unless it may be `stale`, this node must have had all usage.
    pub(crate) async fn backup(&self, snapshot: Bytes, stale: bool) -> Result<WriteBackup, UsageError> {
        let began = Instant::now();
        while let Err(error) = self.require_seeded().await {
            match error {
                UsageError::Behind if stale => break,
                UsageError::Behind if began.elapsed() < SEEDED_WITHIN => sleep(SEEDED_WITHIN / 100).await,
                error => return Err(error),
            }
        }
        let usage = self.clone();
        Ok(Box::new(move |out| {
            [MAGIC, &(snapshot.len() as u64).to_le_bytes(), &snapshot].into_iter().try_for_each(|part| out.write_all(part))?;
            usage.0.store.dump_to(out)
        }))
    }

    /// Checks a dump and puts it in place, before the cluster exists: so no edge sees the new cluster without its usage, even after a crash.
    pub(crate) async fn stage_restore(&self, mut dump: BufReader<File>) -> io::Result<StagedRestore> {
        let usage = self.clone();
        tidegate_runtime::spawn_blocking(move || usage.0.store.stage(&mut dump, usage.region())).await.map_err(io::Error::other)??;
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
            tracing::error!(%error, "cannot remove the usage data of an incomplete restore; empty the data directory");
        }
    }
}

const MAGIC: &[u8] = b"TGBACK03";
/// Enough for a million keys.
const LARGEST_SNAPSHOT: u64 = 1 << 30;
/// A node that has just joined catches up within this time, unless the store is large.
const SEEDED_WITHIN: Duration = Duration::from_secs(10);
