//! Notices that a server has started empty where data was expected, as when its volume is not mounted.

use std::path::Path;

use anyhow::Context;

use super::backups;
use crate::data_dir::DataDir;

/// Marks a data directory that has no control node yet although a server has served from it, or has made backups.
pub(super) fn mark_if_unexpected(data: &DataDir, has_served: bool, backups: &Path) -> anyhow::Result<()> {
    let evidence = match backups::newest(backups) {
        Some(backup) => format!("{} is a backup of an earlier server", backup.display()),
        None if has_served => "a server has run from it before".to_owned(),
        None => return Ok(()),
    };
    let marker = data.join(MARKER);
    std::fs::write(&marker, evidence).with_context(|| format!("write {}", marker.display()))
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
