//! Backups in a directory: writes them atomically, reads them, and deletes the oldest ones.

use std::fs;
use std::io::{Read, Write};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Context, bail};
use tidegate_durable::{Readers, Replacement};

use super::origin::{self, Retention, Stored};
use crate::blocking_client::Chunks;

/// Writes a backup that only its owner can read. An older file of the same name stays until the new one is on the disk. Returns its size.
pub(in crate::commands) fn write(path: &Path, backup: Chunks<'_>) -> anyhow::Result<usize> {
    if path == Path::new("/dev/stdout") {
        // In a container, the pipe may belong to another user, and cannot be opened again.
        return copy(backup, &mut std::io::stdout(), path);
    }
    if fs::symlink_metadata(path).is_ok_and(|there| !there.is_file()) {
        // A link or a device takes the bytes and must not be replaced.
        return copy(backup, &mut fs::File::create(path).with_context(|| format!("write {}", path.display()))?, path);
    }
    let replacement = Replacement::begin(path, Readers::Owner).with_context(|| format!("write {}", path.display()))?;
    let bytes = copy(backup, &mut replacement.file(), path)?;
    replacement.commit().with_context(|| format!("write {}", path.display()))?;
    Ok(bytes)
}

fn copy(mut backup: Chunks<'_>, file: &mut dyn Write, path: &Path) -> anyhow::Result<usize> {
    backup.try_fold(0, |bytes, chunk| {
        let chunk = chunk.context("read the backup")?;
        file.write_all(&chunk).and_then(|()| file.flush()).with_context(|| format!("write {}", path.display()))?;
        Ok(bytes + chunk.len())
    })
}

pub(super) fn read(path: &Path) -> anyhow::Result<Chunks<'static>> {
    let file = fs::File::open(path).with_context(|| format!("read {}", path.display()))?;
    Ok(Box::new(std::iter::from_fn(move || {
        let mut chunk = Vec::new();
        (&file).take(CHUNK_BYTES).read_to_end(&mut chunk).map(|bytes| (bytes > 0).then(|| chunk.into())).transpose()
    })))
}

const CHUNK_BYTES: u64 = 256 << 10;

/// The files of a directory with this extension, oldest first.
pub(super) fn list(folder: &Path, ending: &str) -> anyhow::Result<Vec<Stored<PathBuf>>> {
    let mut all: Vec<(SystemTime, PathBuf)> = Vec::new();
    for entry in fs::read_dir(folder).with_context(|| format!("look into {}", folder.display()))? {
        let entry = entry.with_context(|| format!("look into {}", folder.display()))?;
        let about = entry.metadata().with_context(|| format!("look at {}", entry.path().display()))?;
        if about.is_file() && entry.path().extension() == Some(ending.as_ref()) {
            all.push((about.modified().context("ask for the age of a file")?, entry.path()));
        }
    }
    all.sort();
    all.into_iter().map(|(_, path)| stored(&path)).collect()
}

fn stored(path: &Path) -> anyhow::Result<Stored<PathBuf>> {
    Stored::read(path.to_owned(), path.display().to_string(), read(path)?)
}

/// Applies [`origin::keep`] to the files that lie beside `path` and end like it.
pub(super) fn keep(path: &Path, most: NonZeroUsize) -> anyhow::Result<Retention> {
    let ending = ending(path)?;
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut others = list(folder, ending)?;
    others.retain(|other| other.place.file_name() != path.file_name());
    origin::keep(&stored(path)?, &others, most, |old| fs::remove_file(old).with_context(|| format!("delete {}", old.display())))
}

/// The extension that distinguishes backups from other files.
pub(super) fn ending(path: &Path) -> anyhow::Result<&str> {
    match path.extension().and_then(|ending| ending.to_str()) {
        Some(ending) => Ok(ending),
        None => bail!("`--keep` deletes files that end like `{}`: give it an ending, such as `.backup`", path.display()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(path: &Path, backup: &'static [u8]) -> anyhow::Result<usize> {
        super::write(path, Box::new(backup.chunks(2).map(|chunk| Ok(chunk.into()))))
    }

    #[test]
    fn a_backup_that_cannot_be_written_leaves_the_one_before() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("mesh.backup");
        write(&path, b"one").unwrap();
        write(&path, b"two").unwrap();
        super::write(&path, Box::new([Ok("part".into()), Err(std::io::Error::other("cut"))].into_iter())).unwrap_err();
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
