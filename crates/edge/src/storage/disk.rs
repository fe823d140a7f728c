//! The store on an edge's disk: a redb file that one thread owns, so that no request worker compresses, encrypts or waits for the disk.
//!
//! The thread commits all waiting writes together, and reports a write only after it is synced. `tables` decides what is evicted.

mod tables;
#[cfg(test)]
mod tests;

use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use redb::{Database, ReadableDatabase};
use tidegate_runtime::Clock;
use tokio::sync::oneshot;

use super::cipher::Cipher;
use super::{Kind, Name, Owner};
use tables::Tables;

pub(super) struct Disk {
    /// `None` after [`Disk::close`].
    running: Mutex<Option<(SyncSender<Job>, JoinHandle<()>)>>,
}

pub(super) enum Operation {
    Get,
    Write(Write),
}

pub(super) enum Write {
    Put { owner: Owner, value: Bytes, ttl: Duration },
    Add { owner: Owner, amount: i64, ttl: Duration },
    Renew { ttl: Duration },
    Delete,
}

#[derive(Debug, Default)]
pub(super) struct DiskResult {
    /// What `Get` has read.
    pub(super) value: Option<Bytes>,
    /// The counter after `Add`.
    pub(super) sum: i64,
    /// Whether the write was done. `Put` needs room, and `Renew` and `Delete` need the value.
    pub(super) is_done: bool,
    pub(super) evicted: Vec<Kind>,
}

struct Job {
    name: Name,
    operation: Operation,
    reply: Reply,
}

type Reply = oneshot::Sender<Result<DiskResult, String>>;

impl Disk {
    /// Creates the directory and the file if they are missing. Fails if another process has the file open.
    pub(super) fn open(directory: &Path, capacity: u64, cipher: Cipher) -> io::Result<Self> {
        let path = directory.join(FILE);
        let created = DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(redb::Error::from);
        let database = created.and_then(|()| open(&path)).map_err(|error| {
            let help = match error {
                redb::Error::DatabaseAlreadyOpen => "each edge needs its own `storage.directory`",
                _ => "check `storage.directory`; without that file, the edge starts with no cached or stored responses",
            };
            io::Error::other(format!("open {}: {error}; {help}", path.display()))
        })?;
        let store = Store { database: Some(database), path, capacity, cipher, clock: Clock::start(), is_failing: false };
        let (jobs, queue) = sync_channel(QUEUE);
        let thread = std::thread::Builder::new().name("storage".to_owned()).spawn(move || store.run(&queue))?;
        Ok(Self { running: Mutex::new(Some((jobs, thread))) })
    }

    pub(super) async fn run(&self, name: &Name, operation: Operation) -> Result<DiskResult, String> {
        let (reply, outcome) = oneshot::channel();
        let job = Job { name: *name, operation, reply };
        if self.running.lock().as_ref().is_none_or(|(jobs, _)| jobs.try_send(job).is_err()) {
            return Err("the disk of `storage.directory` is overloaded".to_owned());
        }
        let outcome = tokio::time::timeout(TIMEOUT, outcome).await.ok().and_then(Result::ok);
        outcome.unwrap_or_else(|| Err("the disk of `storage.directory` did not respond in time".to_owned()))
    }

    /// Finishes the waiting writes and releases the file. Blocks.
    pub(super) fn close(&self) {
        let Some((jobs, thread)) = self.running.lock().take() else { return };
        drop(jobs);
        if thread.join().is_err() {
            tracing::error!("the thread of `storage.directory` has panicked");
        }
    }
}

/// What the thread owns.
struct Store {
    /// `None` after an I/O error, because redb then has to open the file again.
    database: Option<Database>,
    path: PathBuf,
    capacity: u64,
    cipher: Cipher,
    clock: Clock,
    /// The last write has failed, and that is logged.
    is_failing: bool,
}

impl Store {
    /// Ends when the queue is closed.
    fn run(mut self, queue: &Receiver<Job>) {
        let mut sweep_at = Instant::now();
        loop {
            match queue.recv_timeout(sweep_at.saturating_duration_since(Instant::now())) {
                Ok(first) => self.serve([first].into_iter().chain(queue.try_iter()).take(BATCH)),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            if Instant::now() >= sweep_at {
                let has_more = self.commit(|tables, _| tables.remove_expired(SWEPT_AT_ONCE)).is_ok_and(|count| count == SWEPT_AT_ONCE);
                sweep_at = Instant::now() + if has_more { Duration::ZERO } else { SWEEP_EVERY };
            }
        }
    }

    /// Serves reads at once, and writes in one transaction. A job whose request has ended is skipped.
    fn serve(&mut self, jobs: impl Iterator<Item = Job>) {
        let mut writes = Vec::new();
        let mut replies = Vec::new();
        for Job { name, operation, reply } in jobs.filter(|job| !job.reply.is_closed()) {
            match operation {
                Operation::Get => drop(reply.send(self.get(&name))),
                Operation::Write(write) => {
                    writes.push((name, write));
                    replies.push(reply);
                }
            }
        }
        if writes.is_empty() {
            return;
        }
        let written: Result<Vec<DiskResult>, String> =
            self.commit(|tables, cipher| writes.into_iter().map(|(name, write)| apply(tables, cipher, &name, write)).collect());
        match written {
            Ok(outcomes) => replies.into_iter().zip(outcomes).for_each(|(reply, outcome)| drop(reply.send(Ok(outcome)))),
            Err(problem) => replies.into_iter().for_each(|reply| drop(reply.send(Err(problem.clone())))),
        }
    }

    fn get(&mut self, name: &Name) -> Result<DiskResult, String> {
        let stored = self.with_database(|database, store| tables::read(&database.begin_read()?, name, store.clock.unix_millis()))?;
        let value = stored.map(|stored| self.cipher.open(name, &stored)).transpose()?;
        Ok(DiskResult { value: value.map(Bytes::from), ..DiskResult::default() })
    }

    fn commit<T>(&mut self, change: impl FnOnce(&mut Tables<'_>, &Cipher) -> Result<T, redb::Error>) -> Result<T, String> {
        let committed = self.with_database(|database, store| {
            tables::change(database, store.capacity, store.clock.unix_millis(), |tables| change(tables, &store.cipher))
        });
        if let (Err(problem), false) = (&committed, self.is_failing) {
            tracing::warn!(path = %self.path.display(), problem, "responses cannot be cached or stored");
        }
        self.is_failing = committed.is_err();
        committed
    }

    fn with_database<T>(&mut self, work: impl FnOnce(&Database, &Self) -> Result<T, redb::Error>) -> Result<T, String> {
        let database = self.database.take().map_or_else(|| open(&self.path), Ok).map_err(|error| error.to_string())?;
        let result = work(&database, self).map_err(|error| error.to_string())?;
        self.database = Some(database);
        Ok(result)
    }
}

fn apply(tables: &mut Tables<'_>, cipher: &Cipher, name: &Name, write: Write) -> Result<DiskResult, redb::Error> {
    let (owner, value, ttl, sum) = match write {
        Write::Renew { ttl } => return Ok(DiskResult { is_done: tables.renew(name, ttl)?, ..DiskResult::default() }),
        Write::Delete => return Ok(DiskResult { is_done: tables.delete(name)?, ..DiskResult::default() }),
        Write::Put { owner, value, ttl } => (owner, value, ttl, 0),
        Write::Add { owner, amount, ttl } => {
            let before = tables.get(name)?.and_then(|stored| cipher.open(name, &stored).ok());
            let sum = amount + before.and_then(|value| value.first_chunk().copied()).map_or(0, i64::from_le_bytes);
            (owner, sum.to_le_bytes().to_vec().into(), ttl, sum)
        }
    };
    let evicted = tables.put(name, owner, &cipher.seal(name, &value).map_err(io::Error::other)?, ttl)?;
    Ok(DiskResult { value: None, sum, is_done: tables.contains(name)?, evicted })
}

fn open(path: &Path) -> Result<Database, redb::Error> {
    let file = File::options().read(true).write(true).create(true).truncate(false).mode(0o600).open(path)?;
    let database = Database::builder().set_cache_size(CACHE_BYTES).create_with_backend(redb::backends::FileBackend::new(file))?;
    tables::initialize(&database)?;
    Ok(database)
}

const FILE: &str = "responses.redb";
/// The index is on disk too, so memory does not grow with the store. The kernel caches the rest.
const CACHE_BYTES: usize = 8 << 20;
/// A request has up to 32 operations in flight.
const QUEUE: usize = 16_384;
/// Bounds how long a read waits behind writes.
const BATCH: usize = 256;
const TIMEOUT: Duration = Duration::from_secs(10);
/// Expired values cannot be read. This only frees their space.
const SWEEP_EVERY: Duration = Duration::from_secs(60);
const SWEPT_AT_ONCE: usize = 1_024;
