//! The settings for writing, retaining and exporting a journal.

use std::path::PathBuf;
use std::time::Duration;

use secrecy::SecretString;
use tidegate_cloud::IdentityConfig;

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

/// Objects of records in a bucket of an S3-compatible store, in the form of the files of [`ExportConfig`].
#[derive(Debug, Clone)]
pub struct ObjectsConfig {
    /// The bucket.
    pub bucket: String,
    /// What every object's name begins with, without a slash at its ends; may be empty.
    pub prefix: String,
    /// The store's region, part of every signature.
    pub region: String,
    /// `https://host:port` of a store that is not Amazon's; `None` asks `s3.<region>.amazonaws.com`.
    pub endpoint: Option<String>,
    /// A PEM file with authorities that are trusted beside the system's.
    pub extra_roots: Option<PathBuf>,
    /// Who writes the objects.
    pub credentials: ObjectsCredentials,
    /// An object is finished when it holds this many bytes before compression.
    pub rotate_bytes: u64,
    /// And when it is this old.
    pub rotate_every: Duration,
    /// Finished objects that the store has not taken wait on the disk up to this many bytes; beyond it records wait in the journal.
    pub waiting_bytes: u64,
}

/// What signs the requests to an object store.
#[derive(Debug, Clone)]
pub enum ObjectsCredentials {
    /// Keys that were read at startup.
    Keys {
        /// The id of the access key.
        access_key_id: SecretString,
        /// The secret key.
        secret_access_key: SecretString,
        /// The token of temporary keys.
        session_token: Option<SecretString>,
    },
    /// An AWS identity, whose keys are renewed.
    Identity(IdentityConfig),
}
