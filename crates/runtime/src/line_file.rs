//! Line-oriented files that other programs read while they grow. A full disk may truncate a line; the next successful write starts on a new
//! line.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

/// A file that is only appended to.
#[derive(Debug)]
pub struct LineFile {
    file: File,
    /// The last line is not complete.
    torn: bool,
}

/// Lines that were not written, or not completely.
#[derive(Debug, thiserror::Error)]
#[error("{error}")]
pub struct Unwritten {
    /// Why.
    pub error: io::Error,
    /// How many lines.
    pub lines: u64,
}

impl LineFile {
    /// Opens a file, or makes it with these rights.
    ///
    /// # Errors
    /// When the system rejects it.
    pub fn open(path: &Path, mode: u32) -> io::Result<Self> {
        let file = OpenOptions::new().create(true).append(true).mode(mode).open(path)?;
        Ok(Self { torn: is_torn(path, &file).unwrap_or(false), file })
    }

    /// The process's standard output, which may be a file as well.
    ///
    /// # Errors
    /// When the system rejects another handle of it.
    pub fn stdout() -> io::Result<Self> {
        Ok(Self { file: io::stdout().as_fd().try_clone_to_owned()?.into(), torn: false })
    }

    /// Appends whole lines.
    ///
    /// # Errors
    /// With the number of lines that are not in the file, or not completely.
    pub fn append(&mut self, lines: &[u8]) -> Result<(), Unwritten> {
        if self.torn && !lines.is_empty() {
            self.file.write_all(b"\n").map_err(|error| Unwritten::of(error, lines))?;
            self.torn = false;
        }
        let mut left = lines;
        while !left.is_empty() {
            match self.file.write(left) {
                Ok(0) => return Err(Unwritten::of(io::ErrorKind::WriteZero.into(), left)),
                Ok(written) => {
                    self.torn = left[written - 1] != b'\n';
                    left = &left[written..];
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(Unwritten::of(error, left)),
            }
        }
        Ok(())
    }

    /// Waits until what was appended is on the disk.
    ///
    /// # Errors
    /// When it may not be there.
    pub fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }
}

impl Unwritten {
    fn of(error: io::Error, left: &[u8]) -> Self {
        Self { error, lines: left.iter().filter(|byte| **byte == b'\n').count() as u64 }
    }
}

/// Whether an earlier process left half a line. Only a regular file can be looked at: to open a pipe would wait for its writer.
fn is_torn(path: &Path, file: &File) -> io::Result<bool> {
    let about = file.metadata()?;
    if !about.is_file() || about.len() == 0 {
        return Ok(false);
    }
    let mut last = [0];
    File::open(path)?.read_exact_at(&mut last, about.len() - 1)?;
    Ok(last != *b"\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_follows_a_torn_line_begins_on_a_line_of_its_own() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("lines");
        std::fs::write(&path, "{\"n\":1}\n{\"n\":").expect("a file that a full disk tore");
        let mut file = LineFile::open(&path, 0o600).expect("it can be opened");
        file.append(b"{\"n\":3}\n").expect("there is room");
        drop(file);
        LineFile::open(&path, 0o600).and_then(|mut file| file.append(b"{\"n\":4}\n").map_err(|left| left.error)).expect("there is room");
        assert_eq!(std::fs::read_to_string(&path).expect("the file"), "{\"n\":1}\n{\"n\":\n{\"n\":3}\n{\"n\":4}\n");
    }

    #[test]
    fn a_device_that_is_always_full_says_how_many_lines_are_lost() {
        let mut full = LineFile::open(Path::new("/dev/full"), 0o600).expect("Linux has it");
        let unwritten = full.append(b"one\ntwo\n").expect_err("no space left");
        assert_eq!((unwritten.error.kind(), unwritten.lines), (io::ErrorKind::StorageFull, 2));
    }
}
