//! Notices that a server has started empty where data was expected, as when its volume is not mounted.

use std::path::Path;

use anyhow::Context;

use super::backups;
use crate::data_dir::DataDir;

/// Marks a data directory that has no control node yet as new, and as a problem if a server has served from it or has made backups.
pub(super) fn mark(data: &DataDir, has_served: bool, backups: &Path) -> anyhow::Result<()> {
    let write = |name: &str, text: &str| {
        let marker = data.join(name);
        std::fs::write(&marker, text).with_context(|| format!("write {}", marker.display()))
    };
    write(WITHOUT_KEYS, "")?;
    let evidence = match backups::newest(backups) {
        Some(backup) => format!("{} is a backup of an earlier server", backup.display()),
        None if has_served => "a server has run from it before".to_owned(),
        None => return Ok(()),
    };
    write(MARKER, &evidence)
}

/// Whether the server began with an empty directory, and has had no API key since. The first one removes the mark.
pub(super) fn awaits_first_key(data: &DataDir, has_key: impl FnOnce() -> bool) -> bool {
    let marker = data.join(WITHOUT_KEYS);
    let is_marked = marker.exists();
    if is_marked && has_key() {
        // If this fails, the next call tries again.
        let _ = std::fs::remove_file(marker);
        return false;
    }
    is_marked
}

/// The problem, until an operator deletes the mark.
pub(super) fn problem(data: &DataDir) -> Option<String> {
    let marker = data.join(MARKER);
    let evidence = std::fs::read_to_string(&marker).ok()?;
    Some(format!(
        "The server has started EMPTY: {} had no API keys, usage or configuration, although {evidence}. Check the volume and \
         `TIDEGATE_DATA_DIR`, or restore a backup into an empty directory. If this is intended, delete {}. No backups are made until then.",
        data.path().display(),
        marker.display()
    ))
}

/// For a server on a new directory that has never had an API key.
pub(super) fn unknown_keys(data: &DataDir) -> String {
    format!(
        "Clients send API keys, and this server has none: it has started with an empty data directory, {}. If it had API keys before, check the \
         volume and `TIDEGATE_DATA_DIR`. Otherwise create one.",
        data.path().display()
    )
}

const MARKER: &str = "started-empty";
const WITHOUT_KEYS: &str = "no-keys-yet";
