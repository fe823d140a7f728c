//! Replaces files so that a crash or a power loss leaves either the old content or the new one.
//!
//! The content is written to `NAME.unfinished`, synced and renamed, and then the directory is synced. That name is fixed, so the next write removes
//! what a crash has left. One process at a time may therefore replace a file.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Who may read a new file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readers {
    /// Only the user of this process.
    Owner,
    /// Everybody whom the umask allows.
    Everybody,
}

/// Creates or replaces a file. When it returns, the content is on the disk.
pub fn replace(path: &Path, content: &[u8], readers: Readers) -> io::Result<()> {
    let replacement = Replacement::begin(path, readers)?;
    replacement.file().write_all(content)?;
    replacement.commit().map(drop)
}

/// Gives the first `bytes` of a file real blocks, without changing its length.
///
/// # Errors
/// When the disk has no room, or its file system cannot do this.
#[cfg(target_os = "linux")]
pub fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    Ok(rustix::fs::fallocate(file, rustix::fs::FallocateFlags::KEEP_SIZE, 0, bytes)?)
}

/// Other systems reserve nothing.
///
/// # Errors
/// Always.
#[cfg(not(target_os = "linux"))]
pub fn allocate(_: &File, _: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// The bytes that may still be written to the file system of a directory.
pub fn free_bytes(directory: &Path) -> io::Result<u64> {
    let stat = rustix::fs::statvfs(directory)?;
    Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
}

/// Whether less than a twentieth of a directory's file system is free, and less than 1 GiB. What is not essential should then not grow.
pub fn is_nearly_full(directory: &Path) -> io::Result<bool> {
    let stat = rustix::fs::statvfs(directory)?;
    Ok(stat.f_bavail < stat.f_blocks / 20 && stat.f_bavail.saturating_mul(stat.f_frsize) < 1 << 30)
}

/// The next content of a file, for content that is written in parts. Dropping it leaves the file as it was.
#[derive(Debug)]
pub struct Replacement {
    file: File,
    unfinished: Unfinished,
    path: PathBuf,
}

impl Replacement {
    /// Creates the empty file that will take the place of `path`.
    pub fn begin(path: &Path, readers: Readers) -> io::Result<Self> {
        let mut unfinished = path.as_os_str().to_owned();
        unfinished.push(UNFINISHED);
        // One that a crash has left may have other permissions.
        match fs::remove_file(&unfinished) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        let mode = match readers {
            Readers::Owner => 0o600,
            Readers::Everybody => 0o644,
        };
        let file = OpenOptions::new().read(true).write(true).create_new(true).mode(mode).open(&unfinished)?;
        Ok(Self { file, unfinished: Unfinished(unfinished.into()), path: path.to_owned() })
    }

    /// Where the content goes.
    pub fn file(&self) -> &File {
        &self.file
    }

    /// Puts the content in place, and returns the open file.
    pub fn commit(self) -> io::Result<File> {
        self.file.sync_all()?;
        rename(&self.unfinished.0, &self.path)?;
        Ok(self.file)
    }
}

/// Removes the file unless it was renamed, because it may take the room that a full disk lacks.
#[derive(Debug)]
struct Unfinished(PathBuf);

impl Drop for Unfinished {
    fn drop(&mut self) {
        // If this fails, the next write tries again.
        let _ = fs::remove_file(&self.0);
    }
}

/// Renames a file or a directory whose content is on the disk. When it returns, so is the new name.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    File::open(to.parent().filter(|directory| !directory.as_os_str().is_empty()).unwrap_or(Path::new(".")))?.sync_all()
}

/// What the name of a file ends with while it is written.
pub const UNFINISHED: &str = ".unfinished";

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_file_keeps_its_content_until_the_commit_and_nothing_is_left_beside_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("state.json");
        replace(&path, b"old", Readers::Everybody).unwrap();
        let abandoned = Replacement::begin(&path, Readers::Everybody).unwrap();
        abandoned.file().write_all(b"half").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"old");
        drop(abandoned);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
        replace(&path, b"new", Readers::Everybody).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
    }

    #[test]
    fn what_a_crash_has_left_gives_a_secret_no_readers() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("key.unfinished"), "a longer text").unwrap();
        let path = directory.path().join("key");
        replace(&path, b"secret", Readers::Owner).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"secret");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }
}
