//! Copies the data directory before a migration, because the release that wrote it cannot open it afterwards.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use anyhow::{Context, bail};
use tidegate_durable::Readers;

use super::control_plane;
use crate::data_dir::LockedDataDir;

/// Makes the copy if a migration is due. A migration that was killed keeps the copy from before its first attempt.
pub(super) fn copy_if_due(data: &LockedDataDir) -> anyhow::Result<()> {
    if !tidegate_control::migrate::is_due(&data.join(control_plane::DIRECTORY)) {
        return Ok(());
    }
    let copy = data.join(COPY);
    if copy.exists() {
        if data.join(BEGUN).exists() {
            return Ok(());
        }
        bail!(
            "the data must be copied before it is migrated, and {} is the copy of an earlier migration: move or delete it",
            copy.display()
        );
    }

    tracing::info!(to = %copy.display(), "copying the data before it is migrated; the previous version can start on that copy");
    let unfinished = data.join(UNFINISHED);
    let copied = remove_if_present(&unfinished)
        .and_then(|()| copy_directory(data.path(), &unfinished, &NOT_COPIED))
        .and_then(|()| tidegate_durable::replace(&data.join(BEGUN), b"", Readers::Owner))
        .and_then(|()| tidegate_durable::rename(&unfinished, &copy));
    if copied.is_err() {
        // A part of a copy may fill the disk. If this fails too, the next start removes it.
        let _ = remove_if_present(&unfinished);
    }
    copied.with_context(|| format!("copy the data to {} before its migration; nothing was migrated", copy.display()))
}

/// Notes that no migration is running.
pub(super) fn finish(data: &LockedDataDir) {
    // If this fails, the next start tries again.
    let _ = fs::remove_file(data.join(BEGUN));
}

/// The copy is on the disk when this returns.
fn copy_directory(from: &Path, to: &Path, left_out: &[&str]) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        if name == "lost+found" || left_out.iter().any(|left_out| name == *left_out) {
            continue;
        }
        let source = from.join(&name);
        let target = to.join(&name);
        if source.is_dir() {
            copy_directory(&source, &target, &[])?;
        } else if source.is_file() {
            fs::copy(&source, &target)?;
            File::open(&target)?.sync_all()?;
        }
    }
    File::open(to)?.sync_all()
}

fn remove_if_present(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

const COPY: &str = "before-migration";
const UNFINISHED: &str = "before-migration.unfinished";
/// Exists from the end of the copy to the end of the migration.
const BEGUN: &str = "migration-begun";
/// A migration does not touch backups.
const NOT_COPIED: [&str; 4] = [UNFINISHED, BEGUN, "backups", "lock"];
