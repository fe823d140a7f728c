//! Generation records and usage totals: where they are, and for how long.

pub(super) mod objects;

use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use smart_default::SmartDefault;
use tidegate_cloud::ObjectsConfig;
use tidegate_ledger::Retention;
use tidegate_ledger::{ExportConfig, JournalConfig};

use self::objects::{EXPORT_BYTES, Objects};
use crate::document::Place;
use crate::validator::Validator;
use crate::value::{As, Convert, Size};

/// Generation records and usage totals.
#[derive(Debug, Clone, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Ledger")]
pub struct LedgerConfig {
    /// Directory for the journal, usage totals and in-memory rate limit state. It must be on a persistent disk and exclusive to this edge. Default
    /// for a standalone edge: `$XDG_DATA_HOME/tidegate/edge`, else `~/.local/share/tidegate/edge`. An edge of a mesh has none by default.
    pub directory: Option<PathBuf>,
    /// A standalone edge uses no default `directory`. Its usage is then lost, and its budgets reset, at each start.
    pub in_memory: bool,
    /// Why the default directory cannot be used.
    #[serde(skip)]
    pub default_problem: Option<String>,
    /// Require a writable journal. If `true`, `/readyz` fails while the journal cannot be written, as on a full disk. If `false`, the edge keeps
    /// serving keys without a budget or credits, and records that do not fit in memory are dropped and counted.
    pub required: bool,
    /// Size at which a new journal segment starts.
    #[serde(with = "As::<Size>")]
    #[default(JournalConfig::default().segment_bytes)]
    pub segment_bytes: u64,
    /// Age after which journal segments are deleted, once they have been delivered.
    #[default(JournalConfig::default().keep)]
    pub keep: Duration,
    /// Maximum size of the journal. Above it the oldest segments are deleted, even if undelivered.
    #[serde(with = "As::<Size>")]
    #[default(JournalConfig::default().keep_bytes)]
    pub keep_bytes: u64,
    /// Interval between fsyncs of the journal, which protect against power loss. A process crash alone loses nothing that was written.
    #[default(JournalConfig::default().fsync_every)]
    pub fsync_every: Duration,
    /// Bytes written after which the journal is also fsynced.
    #[serde(with = "As::<Size>")]
    #[default(JournalConfig::default().fsync_bytes)]
    pub fsync_bytes: u64,
    /// Interval at which the usage of open streams is checkpointed. It bounds the usage that a crash leaves unbilled.
    #[default(Duration::from_millis(250))]
    pub checkpoint: Duration,
    /// Retention of hourly totals.
    #[default(default_keep_hours())]
    pub keep_hours: Duration,
    /// Retention of daily totals. Monthly totals are kept forever. An edge of a mesh and its Redis keep at most 33 days.
    #[default(default_keep_days())]
    pub keep_days: Duration,
    /// Report daily totals per end user (the `user` field of a request) to the control plane. They can be erased there.
    pub end_users: bool,
    /// Report daily totals of line items to the control plane, for the quantities and unit prices of the FOCUS export. They take about three
    /// times as many rows as the other daily totals.
    #[default(true)]
    pub line_items: bool,
    /// Maximum size of the list of single requests, on a standalone edge or `tidegate serve`. Above it the oldest are deleted before they are
    /// 7 days old. Without `directory`, the list is in memory and has at most 32 MiB.
    #[serde(with = "As::<Size>")]
    #[default(REQUESTS_BYTES)]
    pub requests_bytes: u64,
    /// Limits of the in-memory queues for a slow or failed disk.
    pub queue: LedgerQueue,
    /// Export records to files, for a data warehouse. Requires `directory`.
    #[serde(with = "As::<Option<Export>>")]
    pub export: Option<ExportConfig>,
    /// Export records to an S3-compatible bucket. Requires `directory`.
    #[serde(rename = "objects")]
    pub objects_spec: Option<Objects>,
    /// Storage for the prompts and responses of keys with `store_content`. If unset, no content is stored for any key.
    pub content: Option<ContentConfig>,

    /// `objects_spec` with its credentials.
    #[serde(skip)]
    pub objects: Option<ObjectsConfig>,
}

impl LedgerConfig {
    /// How the journal is written and kept.
    #[must_use]
    pub fn journal(&self) -> JournalConfig {
        let Self { segment_bytes, keep, keep_bytes, fsync_every, fsync_bytes, .. } = *self;
        JournalConfig { segment_bytes, keep, keep_bytes, fsync_every, fsync_bytes }
    }

    /// How long usage totals are kept.
    #[must_use]
    pub fn retention(&self) -> Retention {
        retention(self.keep_hours, self.keep_days)
    }
}

/// In-memory queues in front of the ledger's disk. Requests never block on them. Overflow is dropped and counted in `tidegate_ledger_dropped_total`
/// or `tidegate_edge_content_dropped_total`.
#[derive(Debug, Clone, Copy, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Queue")]
pub struct LedgerQueue {
    /// Maximum queued request events, 64 to 4194304. Each request produces 2, of about 2 kB. The default holds 2 seconds at 16,000 requests per
    /// second.
    #[default(65_536)]
    pub notes: usize,
    /// Maximum size of queued journal entries, `64KiB` to `1GiB`. While the disk is stalled, this queue fills before `notes`.
    #[serde(with = "As::<Size>")]
    #[default(16 << 20)]
    pub bytes: usize,
    /// Maximum queued prompt and response pairs, 1 to 65536. Each uses the size of its request and response.
    // A gigabyte with responses of the largest size, and a few megabytes with usual ones.
    #[default(1_024)]
    pub content: usize,
}

/// Files of prompts and responses, one per key and day.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Content")]
pub struct ContentConfig {
    /// Directory for the files, readable only by the process's user.
    pub directory: PathBuf,
}

/// Files of records: one JSON object per line, compressed with zstd.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Export {
    /// Directory for finished files. The consumer must move or delete them.
    directory: PathBuf,
    /// Uncompressed size at which a file is rotated. Default: `64MiB`.
    rotate_bytes: Option<Size>,
    /// Age at which a file is rotated. Default: `1h`.
    rotate_every: Option<Duration>,
}

impl Convert<ExportConfig> for Export {
    fn convert(self) -> Result<ExportConfig, String> {
        Ok(ExportConfig {
            directory: self.directory,
            rotate_bytes: self.rotate_bytes.map_or(EXPORT_BYTES, |size| size.0),
            rotate_every: self.rotate_every.unwrap_or(EXPORT_EVERY),
        })
    }
}

impl Validator<'_> {
    pub(crate) fn ledger(&mut self, raw: &LedgerConfig, place: Place<'_>) -> LedgerConfig {
        for (name, nothing) in [
            ("segment_bytes", raw.segment_bytes == 0),
            ("fsync_every", raw.fsync_every.is_zero()),
            ("checkpoint", raw.checkpoint.is_zero()),
        ] {
            if nothing {
                self.error(place.get(name), format!("`{name}` at 0 would keep the disk busy with nothing"), "leave it out for the default");
            }
        }
        if raw.keep_bytes < raw.segment_bytes {
            self.error(place.get("keep_bytes"), "less than one segment is kept", "make it several times `segment_bytes`");
        }
        self.requests_bytes(raw.requests_bytes, place.get("requests_bytes"));
        if raw.retention().days < 32 {
            self.warning(
                place.get("keep_days"),
                "a restart can refill monthly budgets, which are restored from daily totals",
                "use `32d` or more",
            );
        }
        if raw.export.is_some() && raw.directory.is_none() {
            self.error(place.get("export"), "records are exported from the journal, and there is none", "set `ledger.directory`");
        }
        if raw.objects_spec.is_some() && raw.directory.is_none() {
            self.error(place.get("objects"), "records are exported from the journal, and there is none", "set `ledger.directory`");
        }
        if raw.required && raw.directory.is_none() {
            self.error(place.get("required"), "there is no journal that could be required", "set `ledger.directory`");
        }
        let queue = place.get("queue");
        for (name, value, least, most) in [
            ("notes", raw.queue.notes as u64, LEAST_NOTES, MOST_NOTES),
            ("bytes", raw.queue.bytes as u64, LEAST_BYTES, MOST_BYTES),
            ("content", raw.queue.content as u64, 1, MOST_CONTENT),
        ] {
            if !(least..=most).contains(&value) {
                self.error(
                    queue.get(name),
                    format!("`{name}` is {value}"),
                    format!("choose {least} to {most}, or leave it out for the default"),
                );
            }
        }
        LedgerConfig { objects: raw.objects_spec.as_ref().and_then(|objects| self.objects(objects, place.get("objects"))), ..raw.clone() }
    }
}

/// Rounds up to whole hours and days.
#[must_use]
pub fn retention(hours: Duration, days: Duration) -> Retention {
    let units = |span: Duration, unit: u64| u32::try_from(span.as_secs().div_ceil(unit)).unwrap_or(u32::MAX);
    Retention { hours: units(hours, 3_600), days: units(days, 86_400) }
}

pub(super) fn default_keep_hours() -> Duration {
    Duration::from_secs(u64::from(Retention::default().hours) * 3_600)
}

pub(super) fn default_keep_days() -> Duration {
    Duration::from_secs(u64::from(Retention::default().days) * 86_400)
}

/// Bounds for notes that wait in memory. With room for fewer, a pause of the thread between two rounds would lose notes; four million take some eight
/// gigabytes.
const LEAST_NOTES: u64 = 64;
const MOST_NOTES: u64 = 4 << 20;
/// Bounds for journal entries that wait in memory: what a small edge writes in one round, and more than anybody wants to lose at once.
const LEAST_BYTES: u64 = 64 << 10;
const MOST_BYTES: u64 = 1 << 30;
/// Most prompts and responses that wait in memory: each may have megabytes.
const MOST_CONTENT: u64 = 65_536;
const EXPORT_EVERY: Duration = Duration::from_secs(3_600);
/// About a million served requests. With two copies of the usage totals, it leaves 2 GiB of the chart's volume to Raft.
pub(crate) const REQUESTS_BYTES: u64 = 2 << 30;
