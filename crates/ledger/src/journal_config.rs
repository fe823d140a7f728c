//! The settings for writing, retaining and exporting a journal. `tidegate-journal` applies them.

use std::path::PathBuf;
use std::time::Duration;

/// Segments of the journal.
#[derive(Debug, Clone)]
pub struct JournalConfig {
    /// Size at which a new segment is begun, bytes.
    pub segment_bytes: u64,
    /// Segments older than this are removed, once everything that reads them has.
    pub keep: Duration,
    /// Beyond this many bytes the oldest segments are removed, even when a reader still needs them.
    pub keep_bytes: u64,
    /// The journal is made safe against power loss this often, while something is written. A crash of the process alone loses nothing that
    /// was written.
    pub fsync_every: Duration,
    /// The journal is also made safe after this many bytes.
    pub fsync_bytes: u64,
}

impl Default for JournalConfig {
    fn default() -> Self {
        Self {
            segment_bytes: 64 << 20,
            keep: Duration::from_secs(7 * 24 * 3600),
            keep_bytes: 4 << 30,
            fsync_every: Duration::from_secs(1),
            fsync_bytes: 1 << 20,
        }
    }
}

/// Files of records, one JSON object per line, compressed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExportConfig {
    /// Where finished files appear.
    pub directory: PathBuf,
    /// A file is finished when it holds this many bytes before compression.
    pub rotate_bytes: u64,
    /// And when it is this old.
    pub rotate_every: Duration,
}
