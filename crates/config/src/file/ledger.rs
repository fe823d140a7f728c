//! Where use is counted and what is kept of it.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidegate_edge::config as domain;

use crate::scalar::{SecretRef, Size, Span};

/// Generation records and usage totals.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Ledger {
    /// Directory for the journal, usage totals and in-memory rate limit state. It must be on a persistent disk and exclusive to this edge. If unset,
    /// totals are kept in memory, and budgets and rate limits reset at each start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) directory: Option<PathBuf>,
    /// Require a writable journal. If `true`, `/readyz` fails while the journal cannot be written, as on a full disk. If `false`, the edge keeps
    /// serving, and records that do not fit in memory are dropped and counted.
    pub(crate) required: bool,
    /// Size at which a new journal segment starts.
    pub(crate) segment_bytes: Size,
    /// Age after which journal segments are deleted, once they have been delivered.
    pub(crate) keep: Span,
    /// Maximum size of the journal. Above it the oldest segments are deleted, even if undelivered.
    pub(crate) keep_bytes: Size,
    /// Interval between fsyncs of the journal, which protect against power loss. A process crash alone loses nothing that was written.
    pub(crate) fsync_every: Span,
    /// Bytes written after which the journal is also fsynced.
    pub(crate) fsync_bytes: Size,
    /// Interval at which the usage of open streams is checkpointed. It bounds the usage that a crash leaves unbilled.
    pub(crate) checkpoint: Span,
    /// Retention of hourly totals.
    pub(crate) keep_hours: Span,
    /// Retention of daily totals. Lifetime totals per key are kept forever.
    pub(crate) keep_days: Span,
    /// Report daily totals per end user (the `user` field of a request) to the control plane. They can be erased there.
    pub(crate) end_users: bool,
    /// Limits of the in-memory queues for a slow or failed disk.
    pub(crate) queue: Queue,
    /// Export records to files, for a data warehouse. Requires `directory`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) export: Option<Export>,
    /// Export records to an S3-compatible bucket. Requires `directory`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) objects: Option<Objects>,
    /// Storage for the prompts and responses of keys with `store_content`. If unset, no content is stored for any key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) content: Option<Content>,
}

/// In-memory queues in front of the ledger's disk. Requests never block on them. Overflow is dropped and counted in `tidegate_ledger_dropped_total`
/// or `tidegate_edge_content_dropped_total`.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Queue {
    /// Maximum queued request events, 64 to 4194304. Each request produces 2, of about 2 kB. The default holds 2 seconds at 16,000 requests per
    /// second.
    pub(crate) notes: usize,
    /// Maximum size of queued journal entries, `64KiB` to `1GiB`. While the disk is stalled, this queue fills before `notes`.
    pub(crate) bytes: Size,
    /// Maximum queued prompt and response pairs, 1 to 65536. Each uses the size of its request and response.
    pub(crate) content: usize,
}

/// Files of records: one JSON object per line, compressed with zstd.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Export {
    /// Directory for finished files. The consumer must move or delete them.
    pub(crate) directory: PathBuf,
    /// Uncompressed size at which a file is rotated. Default: `64MiB`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rotate_bytes: Option<Size>,
    /// Age at which a file is rotated. Default: `1h`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rotate_every: Option<Span>,
}

/// Export to object storage: one JSON object per line, compressed with zstd. The credentials need only the permission to put objects.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Objects {
    /// The bucket.
    pub(crate) bucket: String,
    /// Prefix of object names, such as `tidegate/production`. The day, journal and part follow it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) prefix: Option<String>,
    /// The store's region, which is part of every signature. Default: `us-east-1`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) region: Option<String>,
    /// A store other than Amazon's: `https://minio.internal:9000`, or `https://storage.googleapis.com` with its HMAC keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) endpoint: Option<String>,
    /// Allow an `http://` endpoint, which sends records unencrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) allow_plain_http: Option<bool>,
    /// PEM file of CAs that are trusted beside the system's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ca: Option<PathBuf>,
    /// Access key ID: `env:NAME` or `file:/path`.
    pub(crate) access_key_id: Option<SecretRef>,
    /// Secret access key: `env:NAME` or `file:/path`.
    pub(crate) secret_access_key: Option<SecretRef>,
    /// Session token of temporary credentials.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) session_token: Option<SecretRef>,
    /// An AWS identity to use instead of keys: `aws-web-identity` or `aws-pod-identity`.
    pub(crate) identity: Option<super::cloud::Identity>,
    /// Uncompressed size at which an object is finished. Default: `64MiB`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rotate_bytes: Option<Size>,
    /// Age at which an object is finished. Default: `5m`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rotate_every: Option<Span>,
    /// Disk space for objects that could not be uploaded. Beyond it, records wait in the journal. Default: `1GiB`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) waiting_bytes: Option<Size>,
}

/// Files of prompts and responses, one per key and day.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Content {
    /// Directory for the files, readable only by the process's user.
    pub(crate) directory: PathBuf,
}

impl Default for Queue {
    fn default() -> Self {
        let domain = domain::LedgerConfig::default();
        Self { notes: domain.waiting_notes, bytes: Size(domain.waiting_bytes as u64), content: domain.waiting_answers }
    }
}

impl Default for Ledger {
    fn default() -> Self {
        let domain = domain::LedgerConfig::default();
        Self {
            directory: None,
            required: domain.required,
            segment_bytes: Size(domain.journal.segment_bytes),
            keep: Span(domain.journal.keep),
            keep_bytes: Size(domain.journal.keep_bytes),
            fsync_every: Span(domain.journal.fsync_every),
            fsync_bytes: Size(domain.journal.fsync_bytes),
            checkpoint: Span(domain.checkpoint),
            keep_hours: Span(std::time::Duration::from_secs(u64::from(domain.retention.hours) * 3_600)),
            keep_days: Span(std::time::Duration::from_secs(u64::from(domain.retention.days) * 86_400)),
            end_users: domain.end_users,
            queue: Queue::default(),
            export: None,
            objects: None,
            content: None,
        }
    }
}
