//! Handles a full disk. Pure, except for [`Ballast`] and [`FullDisk`].
//!
//! Compacting the log needs a snapshot, which itself needs space. So a ballast file reserves some space, and is deleted when the space is
//! needed: see [`Space::judge`]. The log has a reserve of its own for what is [`Priority::Essential`]: see [`crate::ReservedFile`].

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidegate_runtime::file_errors::is_full;
use tokio::sync::watch;

/// How much room there is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Room {
    /// Enough.
    #[default]
    Plenty,
    /// Less than a twentieth of the disk: what is not essential should not be written.
    Low,
    /// Nearly none: proposals are rejected until there is more, unless they are essential.
    None,
}

/// Whether a proposal may use the log's reserve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    /// It is rejected while the disk is nearly full.
    Normal,
    /// It is small and rare, and must not wait for room.
    Essential,
}

/// What is known of the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Space {
    /// Bytes that may still be written.
    pub(crate) free: u64,
    /// Bytes of the disk.
    pub(crate) total: u64,
}

impl Space {
    /// Asks the file system of a directory.
    pub(crate) fn of(directory: &Path) -> io::Result<Self> {
        Self::of_file(&File::open(directory)?)
    }

    /// Asks the file system of an open file.
    pub(crate) fn of_file(file: &File) -> io::Result<Self> {
        let stat = rustix::fs::fstatvfs(file)?;
        Ok(Self { free: stat.f_bavail.saturating_mul(stat.f_frsize), total: stat.f_blocks.saturating_mul(stat.f_frsize) })
    }

    /// How much room there is, when the ballast holds `held` bytes now. `before` is the last response. When that was `None` and the ballast is given
    /// back, three times the ballast must be free before the response changes. Otherwise the node would swing between two responses.
    pub(crate) fn judge(self, before: Room, ballast: u64, held: u64) -> Room {
        let enough = if before == Room::None && held == 0 { ballast.saturating_mul(3) } else { ballast.min(LEAST) };
        if self.free < enough {
            Room::None
        } else if self.free < self.total / LOW_SHARE {
            Room::Low
        } else {
            Room::Plenty
        }
    }
}

/// The file that holds space for bad times.
#[derive(Debug)]
pub(crate) struct Ballast {
    path: PathBuf,
    bytes: u64,
}

impl Ballast {
    pub(crate) fn new(directory: &Path, bytes: u64) -> Self {
        Self { path: directory.join("ballast"), bytes }
    }

    /// Bytes that would be given back.
    pub(crate) fn held(&self) -> u64 {
        fs::metadata(&self.path).map_or(0, |metadata| metadata.len().min(self.bytes))
    }

    /// Sets the space aside, when it is not and there is plenty. A disk that is too small for it is not an error.
    pub(crate) fn load(&self, space: Space) -> io::Result<()> {
        if self.bytes == 0 || self.held() == self.bytes || space.free < self.bytes.saturating_mul(3) {
            return Ok(());
        }
        let file = File::create(&self.path)?;
        // Real blocks, not a sparse file, which would reserve nothing.
        let outcome = rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, self.bytes);
        if let Err(error) = outcome {
            drop(file);
            self.release()?;
            // Some file systems cannot do this; such a node has no ballast.
            tracing::warn!(%error, "cannot allocate the ballast file; this node has no reserve if the disk fills up");
        }
        Ok(())
    }

    /// Gives the space back. True when there was any.
    pub(crate) fn release(&self) -> io::Result<bool> {
        match fs::remove_file(&self.path) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }
}

/// Deals with a write to the log that finds no room although the log has a reserve: it is used up, or the file system keeps none.
#[derive(Debug)]
pub(crate) struct FullDisk {
    pub(crate) ballast: Ballast,
    may_wait: AtomicBool,
    is_waiting: watch::Sender<bool>,
}

impl FullDisk {
    pub(crate) fn new(ballast: Ballast) -> Self {
        Self { ballast, may_wait: AtomicBool::new(false), is_waiting: watch::Sender::new(false) }
    }

    /// From now on, a write waits for room instead of failing.
    pub(crate) fn allow_waiting(&self) {
        self.may_wait.store(true, Ordering::Relaxed);
    }

    /// Also fails the write that waits now.
    pub(crate) fn forbid_waiting(&self) {
        self.may_wait.store(false, Ordering::Relaxed);
    }

    /// Whether a write waits for room.
    pub(crate) fn is_waiting(&self) -> bool {
        *self.is_waiting.borrow()
    }

    /// Completes when a write waits for room.
    pub(crate) async fn waits(&self) {
        // This cannot fail, because `self` has the sender.
        let _ = self.is_waiting.subscribe().wait_for(|is_waiting| *is_waiting).await;
    }

    /// Repeats a write that finds no room: with the ballast's space, and then until there is room, if it may wait. Blocks.
    pub(crate) fn retry(&self, mut write: impl FnMut() -> io::Result<()>) -> io::Result<()> {
        let mut outcome = write();
        if outcome.as_ref().is_err_and(is_full) && matches!(self.ballast.release(), Ok(true)) {
            outcome = write();
        }
        while outcome.as_ref().is_err_and(is_full) && self.may_wait.load(Ordering::Relaxed) {
            if !self.is_waiting() {
                tracing::error!("the disk is full and the Raft log has no reserve left; nothing can be changed until you free some space");
                self.is_waiting.send_replace(true);
            }
            std::thread::sleep(RETRY_AFTER);
            outcome = write();
        }
        if self.is_waiting() {
            self.is_waiting.send_replace(false);
        }
        outcome
    }
}

/// Room for one more snapshot and for the log until it is purged.
pub(crate) const LEAST: u64 = 64 << 20;
/// Also how long a shutdown waits for a write that has no room.
const RETRY_AFTER: Duration = Duration::from_millis(200);
const LOW_SHARE: u64 = 20;

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1 << 20;

    #[test]
    fn the_response_follows_the_free_space_and_does_not_swing() {
        let space = |free: u64| Space { free: free * MB, total: 10_000 * MB };
        let ballast = 64 * MB;
        let table = [
            (5_000, Room::Plenty, ballast, Room::Plenty),
            (400, Room::Plenty, ballast, Room::Low),
            (50, Room::Low, ballast, Room::None),
            // The ballast is gone and has given 64 MB: not enough to go on.
            (114, Room::None, 0, Room::None),
            (250, Room::None, 0, Room::Low),
            (600, Room::None, 0, Room::Plenty),
        ];
        for (free, before, held, expected) in table {
            assert_eq!(space(free).judge(before, ballast, held), expected, "{free} MB free after {before:?}");
        }
    }

    #[test]
    fn a_write_without_room_gets_the_ballast_and_then_waits_only_if_it_may() {
        let directory = tempfile::tempdir().unwrap();
        let disk = FullDisk::new(Ballast::new(directory.path(), MB));
        disk.ballast.load(Space { free: 50 * MB, total: 100 * MB }).unwrap();
        let write_if = |has_room: bool| if has_room { Ok(()) } else { Err(io::Error::from(io::ErrorKind::StorageFull)) };
        disk.retry(|| write_if(disk.ballast.held() == 0)).unwrap();
        assert!(disk.retry(|| write_if(disk.is_waiting())).is_err(), "it may not wait");

        disk.allow_waiting();
        disk.retry(|| write_if(disk.is_waiting())).unwrap();
        assert!(!disk.is_waiting(), "the write has found room");
        assert!(disk.retry(|| Err(io::Error::other("broken"))).is_err(), "waiting does not repair a disk");
    }

    #[test]
    fn the_ballast_is_loaded_once_and_given_back() {
        let directory = tempfile::tempdir().unwrap();
        let ballast = Ballast::new(directory.path(), MB);
        ballast.load(Space { free: 2 * MB, total: 100 * MB }).unwrap();
        assert_eq!(ballast.held(), 0, "no room for it");
        ballast.load(Space { free: 50 * MB, total: 100 * MB }).unwrap();
        assert_eq!(ballast.held(), MB);
        assert!(ballast.release().unwrap());
        assert!(!ballast.release().unwrap());
        assert!(Space::of(directory.path()).unwrap().total > 0);
    }
}
