//! A database file that can still be written when something else has filled its disk.
//!
//! The file owns blocks beyond what it uses. Space that is given back on demand, as the ballast's is, would go to whoever fills the disk. The length
//! of the file stays what the database has set, so any version reads it. Copy-on-write file systems cannot promise such blocks; see [`FullDisk`].

use std::fs::File;
use std::io;
use std::ops::Bound;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use redb::backends::FileBackend;
use redb::{BackendError, StorageBackend};
use tidegate_durable::allocate;

use crate::space::{FullDisk, LEAST, Space};

/// A backend for redb that reserves room for the next growth of its file.
#[derive(Debug)]
pub struct ReservedFile {
    backend: FileBackend,
    file: File,
    /// Bytes that are reserved besides those for the next growth.
    extra: u64,
    state: Mutex<State>,
    full_disk: Option<Arc<FullDisk>>,
}

#[derive(Debug)]
struct State {
    /// The length that the database has set.
    length: u64,
    /// The length on disk. It is larger after a truncation that would have lost the reserve.
    stored_length: u64,
    lacks_reserve: bool,
}

impl ReservedFile {
    /// Opens or creates a file, and reserves `extra` bytes more than its next growth needs. A disk without room for that is not an error.
    ///
    /// # Errors
    /// When the file cannot be opened.
    pub fn open(path: &Path, extra: u64) -> io::Result<Self> {
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        let length = file.metadata()?.len();
        let state = Mutex::new(State { length, stored_length: length, lacks_reserve: true });
        let this = Self { backend: FileBackend::new(file.try_clone()?), file, extra, state, full_disk: None };
        this.reserve(&mut this.state.lock());
        Ok(this)
    }

    /// Lets `full_disk` deal with the writes that the reserve does not cover.
    pub(crate) fn relying_on(self, full_disk: Arc<FullDisk>) -> Self {
        Self { full_disk: Some(full_disk), ..self }
    }

    /// How many bytes a file of this length should own. redb grows a file by doubling it, and may write anywhere in the new half.
    fn wanted(&self, length: u64) -> u64 {
        length.saturating_mul(2).saturating_add(self.extra).min(LARGEST)
    }

    /// Never takes the last of the disk: changes would be rejected for the sake of the reserve.
    fn reserve(&self, state: &mut State) {
        if !state.lacks_reserve {
            return;
        }
        let wanted = self.wanted(state.length);
        let owned = self.file.metadata().map_or(0, |metadata| metadata.blocks().saturating_mul(BLOCK));
        if !self.has_room_for(wanted.saturating_sub(owned)) {
            return;
        }
        // A file system that cannot do this is not asked again before the next growth.
        state.lacks_reserve = allocate(&self.file, wanted).is_err_and(|error| error.kind() == io::ErrorKind::StorageFull);
    }

    fn has_room_for(&self, bytes: u64) -> bool {
        Space::of_file(&self.file).is_ok_and(|space| space.free >= bytes.saturating_add(LEAST))
    }

    /// Unlike a failed flush, a write that found no room can be repeated.
    fn with_room(&self, mut write: impl FnMut() -> io::Result<()>) -> io::Result<()> {
        match &self.full_disk {
            Some(full_disk) => full_disk.retry(write),
            None => write(),
        }
    }
}

impl StorageBackend for ReservedFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.state.lock().length)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.backend.read(offset, out)
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        let mut state = self.state.lock();
        // A new part must read as zeros, also where an old one was never cut off.
        let stale_end = length.min(state.stored_length);
        for start in (state.length..stale_end).step_by(ZEROS.len()) {
            let bytes = usize::try_from(stale_end - start).unwrap_or(usize::MAX).min(ZEROS.len());
            self.with_room(|| self.file.write_all_at(&ZEROS[..bytes], start))?;
        }

        // A truncation frees the reserve too. redb accepts a file that is longer than it has set, as a crash can leave one.
        let shrinks = length < state.stored_length && (state.stored_length > LARGEST || self.has_room_for(self.wanted(length)));
        if length > state.stored_length || shrinks {
            self.with_room(|| self.file.set_len(length))?;
            state.stored_length = length;
        }
        state.length = length;
        state.lacks_reserve = true;
        self.reserve(&mut state);
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.reserve(&mut self.state.lock());
        self.backend.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.with_room(|| self.file.write_all_at(data, offset))?)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.backend.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.backend.try_lock_range(start, end)
    }

    fn try_lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.backend.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.backend.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.backend.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.backend.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.backend.query_lock_range(start, end)
    }
}

/// Most bytes that are reserved. A larger file has free pages of its own to reuse.
const LARGEST: u64 = 256 << 20;
/// The unit of `st_blocks`, bytes.
const BLOCK: u64 = 512;
static ZEROS: [u8; 64 << 10] = [0; 64 << 10];

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1 << 20;

    #[cfg(target_os = "linux")]
    #[test]
    fn a_file_owns_the_blocks_of_its_next_growth_and_keeps_its_length() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log.redb");
        let file = ReservedFile::open(&path, MB).unwrap();
        for length in [4 * MB, MB] {
            file.set_len(length).unwrap();
            let metadata = path.metadata().unwrap();
            let owned = metadata.blocks() * BLOCK;
            assert_eq!(metadata.len(), length);
            assert!(owned >= 2 * length + MB, "{owned} bytes for a length of {length}");
            assert!(owned < 2 * length + 2 * MB, "{owned} bytes for a length of {length}");
        }
    }

    #[test]
    fn what_a_full_disk_kept_from_being_cut_off_reads_as_zeros_when_the_file_grows_again() {
        let directory = tempfile::tempdir().unwrap();
        let file = ReservedFile::open(&directory.path().join("log.redb"), 0).unwrap();
        file.set_len(200_000).unwrap();
        file.write(0, &vec![7; 200_000]).unwrap();
        // As `set_len` leaves it on a full disk.
        file.state.lock().length = 1_000;

        file.set_len(300_000).unwrap();
        let mut content = vec![1; 300_000];
        file.read(0, &mut content).unwrap();
        assert!(content[..1_000].iter().all(|byte| *byte == 7));
        assert!(content[1_000..].iter().all(|byte| *byte == 0));
    }

    #[test]
    fn a_second_process_cannot_open_the_database() {
        let directory = tempfile::tempdir().unwrap();
        let open = || redb::Database::builder().create_with_backend(ReservedFile::open(&directory.path().join("log.redb"), MB).unwrap());
        let first = open().unwrap();
        assert!(matches!(open(), Err(redb::DatabaseError::DatabaseAlreadyOpen)));
        drop(first);
        open().unwrap();
    }
}
