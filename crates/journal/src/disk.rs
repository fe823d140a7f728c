//! The journal's newest segment, and the thread that syncs it to disk.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime};

use tidegate_ledger::JournalConfig;
use tidegate_runtime::file_errors::{is_full, named};

use crate::metrics::LedgerMetrics;
use crate::progress::{Destination, Progress};
use crate::segment::{self, Directory, HEAD, Position};

/// Where entries go.
pub struct Disk {
    directory: Arc<Directory>,
    file: File,
    position: Position,
    progress: Arc<Progress>,
    metrics: LedgerMetrics,
    jobs: SyncSender<Job>,
    segment_bytes: u64,
    /// Bytes that were written since the last sync was requested.
    unsafe_bytes: u64,
    synced: Instant,
    failing_since: Option<Instant>,
    /// There was no room for a new segment at the start, so the old one is continued. A few entries may still fit into its last page, so a write that
    /// succeeds does not prove that the disk has room.
    is_cramped: bool,
    /// When [`Disk::try_again`] last tried the disk.
    tried: Instant,
    /// The position in this segment at which the next room is reserved.
    reserves_at: u64,
}

/// What the syncing thread does, in order.
enum Job {
    Sync(File),
    /// First the journal that the totals refer to, then the totals.
    Checkpoint(File, Save),
}

/// Writes the totals and their checkpoint.
pub type Save = Box<dyn FnOnce() -> io::Result<()> + Send>;

impl Disk {
    /// Begins the segment after the one in which the journal ends; on a full disk that segment is continued instead, once there is room. The thread
    /// ends when the disk is closed.
    pub fn open(
        directory: Arc<Directory>,
        end: Position,
        config: &JournalConfig,
        metrics: LedgerMetrics,
        progress: Arc<Progress>,
    ) -> io::Result<(Self, JoinHandle<()>)> {
        let last = segment::numbers(directory.path())?.last().copied().unwrap_or_default().max(end.segment);
        if last == end.segment
            && let Ok(earlier) = segment::reopen(directory.path(), end)
        {
            release(&earlier, end);
        }
        let (file, position, full) = match segment::create(directory.path(), last + 1) {
            Ok(file) => (file, Position { segment: last + 1, offset: HEAD }, None),
            Err(error) if is_full(&error) => match segment::reopen(directory.path(), end) {
                Ok(file) if last == end.segment => (file, end, Some(error)),
                // There is no segment yet that could be continued.
                Ok(_) | Err(_) => return Err(error),
            },
            Err(error) => return Err(error),
        };
        progress.advance(position);
        // Bounded: one job runs and one waits. When the disk is slower than that, the sync is requested again later.
        let (jobs, queue) = sync_channel(1);
        let thread = std::thread::Builder::new().name("ledger-sync".to_owned()).spawn({
            let directory = Arc::clone(&directory);
            let metrics = metrics.clone();
            move || work(&directory, &queue, &metrics)
        })?;
        let mut disk = Self {
            directory,
            file,
            position,
            progress,
            metrics,
            jobs,
            segment_bytes: config.segment_bytes,
            unsafe_bytes: 0,
            synced: Instant::now(),
            failing_since: None,
            is_cramped: full.is_some(),
            tried: Instant::now(),
            reserves_at: 0,
        };
        disk.reserve();
        if let Some(error) = full {
            disk.failed(&error, 0);
        }
        Ok((disk, thread))
    }

    /// Where the next entry goes.
    pub fn position(&self) -> Position {
        self.position
    }

    /// Writes whole entries and empties the buffer. After an error the buffer is as it was; the next try overwrites what was written in part.
    pub fn write(&mut self, buffer: &mut Vec<u8>) -> io::Result<()> {
        self.file.write_all_at(buffer, self.position.offset)?;
        if !self.is_cramped {
            self.works();
        }
        let length = buffer.len() as u64;
        self.position.offset += length;
        self.unsafe_bytes += length;
        self.metrics.written_bytes.inc_by(length);
        buffer.clear();
        self.progress.advance(self.position);
        // The old segment is continued for as long as a new one cannot be created.
        if self.position.offset >= self.segment_bytes
            && let Err(error) = self.rotate()
        {
            tracing::warn!(error = %named(segment::WHAT, self.directory.path(), &error), "cannot begin a new segment of the journal");
        }
        if self.position.offset >= self.reserves_at {
            self.reserve();
        }
        Ok(())
    }

    /// Gives the next entries their blocks now, so that they fit when something else has filled the disk. It takes at most half of what is free.
    fn reserve(&mut self) {
        let free = tidegate_durable::free_bytes(self.directory.path()).unwrap_or(0);
        let bytes = RESERVE.min(self.segment_bytes).min(free / 2);
        if let Err(error) = tidegate_durable::allocate(&self.file, self.position.offset + bytes) {
            tracing::debug!(%error, "no room is reserved for the journal");
        }
        self.reserves_at = self.position.offset + RESERVE / 16;
    }

    /// Notes a failed write; logged once until writes work again.
    pub fn failed(&mut self, error: &io::Error, waiting: usize) {
        self.metrics.write_errors.inc();
        if self.failing_since.is_none() {
            self.failing_since = Some(Instant::now());
            self.progress.fails(Destination::Journal, true);
            let error = named(segment::WHAT, self.directory.path(), error);
            tracing::error!(%error, waiting, "cannot write the journal; entries wait in memory, then are lost and counted");
        }
    }

    fn works(&mut self) {
        if self.failing_since.take().is_some() {
            tracing::info!("the journal can be written again");
            self.progress.fails(Destination::Journal, false);
        }
    }

    /// Tries a disk that failed when there is nothing to write that would show whether it works: clients may wait for the disk before they send
    /// requests.
    pub fn try_again(&mut self) {
        if self.failing_since.is_some() && self.tried.elapsed() >= TRY_EVERY {
            self.tried = Instant::now();
            if self.rotate().is_ok() {
                self.works();
            }
        }
    }

    /// How long nothing could be written.
    pub fn failing_for(&self) -> Duration {
        self.failing_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Time until the interval or the size is reached; `None` when nothing waits for a sync.
    pub fn until_sync(&self, config: &JournalConfig) -> Option<Duration> {
        match self.unsafe_bytes {
            0 => None,
            bytes if bytes >= config.fsync_bytes => Some(Duration::ZERO),
            _ => Some(config.fsync_every.saturating_sub(self.synced.elapsed())),
        }
    }

    /// Asks for a sync when the interval or the size is reached.
    pub fn sync_when_due(&mut self, config: &JournalConfig) {
        if self.until_sync(config) != Some(Duration::ZERO) {
            return;
        }
        let Ok(file) = self.file.try_clone() else { return };
        if self.jobs.try_send(Job::Sync(file)).is_ok() {
            self.unsafe_bytes = 0;
            self.synced = Instant::now();
        }
    }

    /// Waits until everything that was written is safe.
    pub fn sync_now(&mut self) -> io::Result<()> {
        self.unsafe_bytes = 0;
        self.file.sync_data()
    }

    /// Hands the totals over; false when the thread is busy with the last ones.
    pub fn write_checkpoint(&mut self, save: Save) -> bool {
        let Ok(file) = self.file.try_clone() else { return false };
        self.jobs.try_send(Job::Checkpoint(file, save)).is_ok()
    }

    fn rotate(&mut self) -> io::Result<()> {
        let number = self.position.segment + 1;
        let file = segment::create(self.directory.path(), number)?;
        release(&self.file, self.position);
        let full = std::mem::replace(&mut self.file, file);
        if self.jobs.try_send(Job::Sync(full)).is_err() {
            tracing::debug!("a full segment is left to the file system to be made safe");
        }
        self.position = Position { segment: number, offset: HEAD };
        self.is_cramped = false;
        self.progress.advance(self.position);
        self.reserve();
        Ok(())
    }

    /// Removes segments that nobody needs any more, and those beyond the bound. Ages count less by `clock_jump`.
    pub fn remove_old(&self, config: &JournalConfig, clock_jump: Duration) {
        let Ok(numbers) = segment::numbers(self.directory.path()) else { return };
        let readers = self.progress.readers();
        let needed = readers.iter().map(|(_, segment)| *segment).min().unwrap_or(u64::MAX);
        let now = SystemTime::now();
        let facts = |number: u64| {
            let facts = std::fs::metadata(segment::path(self.directory.path(), number)).ok()?;
            let age = facts.modified().ok().and_then(|modified| now.duration_since(modified).ok()).unwrap_or_default();
            Some((facts.len(), age))
        };
        let mut total: u64 = numbers.iter().filter_map(|number| facts(*number)).map(|(bytes, _)| bytes).sum();
        for number in numbers.into_iter().filter(|number| *number < self.position.segment) {
            let Some((bytes, age)) = facts(number) else { continue };
            let beyond = total > config.keep_bytes;
            if !beyond && (age.saturating_sub(clock_jump) < config.keep || number >= needed) {
                break;
            }
            for (reader, _) in readers.iter().filter(|(_, at)| *at <= number) {
                tracing::error!(
                    reader,
                    segment = number,
                    "a journal segment was deleted before it was exported: raise `ledger.keep_bytes`"
                );
                self.metrics.lost(reader);
            }
            match std::fs::remove_file(segment::path(self.directory.path(), number)) {
                Ok(()) => total -= bytes,
                Err(error) => tracing::warn!(%error, segment = number, "cannot remove an old segment of the journal"),
            }
        }
    }

    /// Makes everything safe and ends the thread.
    pub fn close(self) {
        if let Err(error) = self.file.sync_data() {
            tracing::error!(%error, "cannot fsync the journal at shutdown; a power loss could lose its last entries");
        }
    }
}

/// Frees the room that a segment has reserved beyond its `end`.
fn release(segment: &File, end: Position) {
    if let Err(error) = segment.set_len(end.offset) {
        tracing::debug!(%error, "a segment of the journal keeps its reserved room");
    }
}

/// For about 20,000 requests.
const RESERVE: u64 = 16 << 20;
/// How often a disk that failed is tried, so that it is used again soon after there is room.
const TRY_EVERY: Duration = Duration::from_secs(1);

fn work(directory: &Directory, jobs: &Receiver<Job>, metrics: &LedgerMetrics) {
    while let Ok(job) = jobs.recv() {
        let timer = metrics.fsync.start_timer();
        let done = match job {
            Job::Sync(file) => file.sync_data(),
            Job::Checkpoint(file, save) => file.sync_data().and_then(|()| save()),
        };
        timer.observe_duration();
        if let Err(error) = done {
            metrics.write_errors.inc();
            let error = named(segment::WHAT, directory.path(), &error);
            tracing::error!(%error, "cannot fsync or checkpoint the ledger's files; a power loss could lose recent entries");
        }
    }
}
