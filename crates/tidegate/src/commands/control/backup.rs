//! Writes backups atomically, and deletes the oldest ones.

use std::fs::{self, Permissions};
use std::io::Write;
use std::num::NonZeroUsize;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Context, bail};
use tidegate_compact::CompactSort;

/// Writes a backup that only its owner can read. An older file of the same name stays until the new one is on the disk.
pub(in crate::commands) fn write(path: &Path, backup: &[u8]) -> anyhow::Result<()> {
    if fs::symlink_metadata(path).is_ok_and(|there| !there.is_file()) {
        // A link or a device, such as `/dev/stdout`, takes the bytes and must not be replaced.
        return fs::write(path, backup).with_context(|| format!("write {}", path.display()));
    }
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut file = tempfile::Builder::new()
        .prefix(".unfinished-")
        .permissions(Permissions::from_mode(0o600))
        .tempfile_in(folder)
        .with_context(|| format!("write to {}", folder.display()))?;
    file.write_all(backup).and_then(|()| file.as_file().sync_all()).with_context(|| format!("write {}", path.display()))?;
    file.persist(path).with_context(|| format!("write {}", path.display()))?;
    Ok(())
}

/// Deletes the oldest files that lie beside `path` and end like it, until `most` are left. Returns how many it has deleted.
pub(super) fn keep(path: &Path, most: NonZeroUsize) -> anyhow::Result<usize> {
    let ending = ending(path)?;
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut others: Vec<(SystemTime, PathBuf)> = Vec::new();
    for entry in fs::read_dir(folder).with_context(|| format!("look into {}", folder.display()))? {
        let entry = entry.with_context(|| format!("look into {}", folder.display()))?;
        let about = entry.metadata().with_context(|| format!("look at {}", entry.path().display()))?;
        if about.is_file() && entry.path().extension() == Some(ending) && Some(entry.file_name().as_os_str()) != path.file_name() {
            others.push((about.modified().context("ask for the age of a file")?, entry.path()));
        }
    }
    others.compact_sort();
    let old = (others.len() + 1).saturating_sub(most.get());
    for (_, path) in &others[..old] {
        fs::remove_file(path).with_context(|| format!("delete {}", path.display()))?;
    }
    Ok(old)
}

/// The extension that distinguishes backups from other files.
pub(super) fn ending(path: &Path) -> anyhow::Result<&std::ffi::OsStr> {
    match path.extension() {
        Some(ending) => Ok(ending),
        None => bail!("`--keep` deletes files that end like `{}`: give it an ending, such as `.backup`", path.display()),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_oldest_backups_go_and_nothing_else() {
        let folder = tempfile::tempdir().unwrap();
        let place = |name: &str| folder.path().join(name);
        for (age, name) in ["notes.txt", "b.backup", "a.backup", "c.backup", "new.backup"].iter().enumerate() {
            write(&place(name), name.as_bytes()).unwrap();
            // Sorted by name, the files have another order than by age.
            let time = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000 + age as u64);
            fs::File::options().write(true).open(place(name)).unwrap().set_modified(time).unwrap();
        }
        assert_eq!(keep(&place("new.backup"), NonZeroUsize::new(2).unwrap()).unwrap(), 2);
        let mut left: Vec<_> =
            fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        left.sort();
        assert_eq!(left, ["c.backup", "new.backup", "notes.txt"]);
        assert_eq!(keep(&place("new.backup"), NonZeroUsize::new(9).unwrap()).unwrap(), 0);
        assert!(keep(&place("new"), NonZeroUsize::MIN).unwrap_err().to_string().contains("give it an ending"));
    }

    #[test]
    fn a_backup_that_cannot_be_written_leaves_the_one_before() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("mesh.backup");
        write(&path, b"one").unwrap();
        write(&path, b"two").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"two");
        let link = folder.path().join("link");
        std::os::unix::fs::symlink("missing-yet", &link).unwrap();
        write(&link, b"three").unwrap();
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink(), "what is no file is written to, not replaced");
        assert_eq!(fs::read(folder.path().join("missing-yet")).unwrap(), b"three");
        assert!(write(&folder.path().join("nowhere/mesh.backup"), b"four").unwrap_err().to_string().contains("nowhere"));
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 3, "nothing unfinished is left");
    }
}
