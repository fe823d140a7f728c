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
use prost::Message;
use tidegate_consensus::snapshot_section;
use tidegate_proto::v1::FeatureLevelSection;
use tokio::time::{Instant, sleep};

use super::node::{MeshUsage, UsageError};

/// The parts of a backup.
pub(crate) struct Backup {
    pub(crate) snapshot: Bytes,
    pub(crate) usage: Option<BufReader<File>>,
}

/// The cluster that made a backup. Its name says nothing, because a cluster that starts empty again has the same one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupOrigin {
    cluster_uid: u64,
    /// The clusters that it was restored or recovered from.
    predecessor_uids: Vec<u64>,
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

impl BackupOrigin {
    /// `None` if the file is no backup, or is from before clusters had UIDs.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn read(mut file: impl Read) -> io::Result<Option<Self>> {
        let mut start = Vec::new();
        file.by_ref().take((MAGIC.len() + size_of::<u64>()) as u64).read_to_end(&mut start)?;
        if start.starts_with(MAGIC) {
            start.clear();
        }
        let section = match snapshot_section(start.as_slice().chain(file), CLUSTER_SECTION) {
            Err(error) if matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof) => None,
            read => read?,
        };
        let stored = section.and_then(|section| FeatureLevelSection::decode(section.as_slice()).ok());
        Ok(stored.filter(|stored| stored.cluster_uid != 0).map(|stored| Self {
            cluster_uid: stored.cluster_uid,
            predecessor_uids: stored.cluster.unwrap_or_default().predecessors.iter().map(|earlier| earlier.uid).collect(),
        }))
    }

    /// Whether this is the cluster of `other`, or has replaced it.
    pub fn continues(&self, other: &Self) -> bool {
        self.cluster_uid == other.cluster_uid || self.predecessor_uids.contains(&other.cluster_uid)
    }

    /// Whether the cluster was bootstrapped, and not restored or recovered.
    pub fn started_empty(&self) -> bool {
        self.predecessor_uids.is_empty()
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
/// The section of a snapshot that has the cluster's UID and predecessors.
const CLUSTER_SECTION: &str = "feature_level";
/// Enough for a million keys.
const LARGEST_SNAPSHOT: u64 = 1 << 30;
/// A node that has just joined catches up within this time, unless the store is large.
const SEEDED_WITHIN: Duration = Duration::from_secs(10);
