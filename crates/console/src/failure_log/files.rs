//! One file of JSON lines for each kind and hour, named `KIND-HOUR.jsonl`. Hours are numbered from 1970.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

pub(super) const DETOURS: &str = "detours";
pub(super) const HOUR_MS: u64 = 3_600_000;
pub(super) const KEPT_HOURS: u64 = 7 * 24;
const MOST_BYTES: u64 = 64 << 20;

pub(super) struct Files(PathBuf);

impl Files {
    pub(super) fn new(directory: PathBuf) -> Self {
        Self(directory)
    }

    /// Newest first.
    pub(super) fn hours(&self, kind: &str) -> Vec<u64> {
        let hour =
            |entry: fs::DirEntry| entry.file_name().to_str()?.strip_prefix(kind)?.strip_prefix('-')?.strip_suffix(".jsonl")?.parse().ok();
        let mut hours: Vec<u64> = fs::read_dir(&self.0).into_iter().flatten().flatten().filter_map(hour).collect();
        hours.sort_by(|a, b| b.cmp(a));
        hours
    }

    /// Empty if there is no such file.
    pub(super) fn read(&self, kind: &str, hour: u64) -> String {
        String::from_utf8_lossy(&fs::read(self.path(kind, hour)).unwrap_or_default()).into_owned()
    }

    pub(super) fn replace(&self, kind: &str, hour: u64, text: &str) -> io::Result<()> {
        self.create_directory()?;
        tidegate_durable::replace(&self.path(kind, hour), text.as_bytes(), tidegate_durable::Readers::Owner)
    }

    /// Deletes the detours that are too old, and the oldest of those that take too much room.
    pub(super) fn trim(&self, now_ms: u64) {
        let mut bytes = 0;
        for hour in self.hours(DETOURS) {
            let path = self.path(DETOURS, hour);
            bytes += fs::metadata(&path).map_or(0, |file| file.len());
            if bytes > MOST_BYTES || hour.saturating_add(KEPT_HOURS) < now_ms / HOUR_MS {
                // The next round tries again.
                let _ = fs::remove_file(path);
            }
        }
    }

    /// Deletes the failed requests that 0.6 has cached here. They can have messages of providers, and nothing else would expire them.
    pub(super) fn remove_requests(&self) {
        for hour in self.hours("requests") {
            // The next start tries again.
            let _ = fs::remove_file(self.path("requests", hour));
        }
    }

    /// Only this user can read the files.
    fn create_directory(&self) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.0)
    }

    fn path(&self, kind: &str, hour: u64) -> PathBuf {
        self.0.join(format!("{kind}-{hour}.jsonl"))
    }
}
