//! The list of single requests: served, failed and rejected ones, without content or providers' messages.
//!
//! It has a database and a writer of its own, so it delays nothing else. Each [`Class`] of requests has its own budget of rate and of size, so a
//! flood of one kind displaces no other. The file is in no backup. If it is damaged, it is replaced by an empty one.

mod class;
mod erasure;
mod record;
mod row;
mod sampler;
mod search;
mod writer;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tidegate_admin::AdminError;
use tidegate_admin::read::{Explanation, RequestList, RequestQuery};
use tidegate_proto::v1::{OmittedRequests, RequestUpload, UsageErasure};

pub use self::class::Class;
pub use self::record::{explanation, shorten};
pub use self::sampler::Sampler;
use self::writer::{Space, Writer};
use crate::database::{self, Database};

/// The requests that one control node or standalone edge stores. The file is created with the first of them.
pub struct Requests {
    /// `None` for a list in memory.
    directory: Option<PathBuf>,
    max_bytes: u64,
    /// Set while `writer` is. Readers do not wait for the writer's lock.
    database: Mutex<Option<Arc<Database>>>,
    writer: Mutex<Option<Writer>>,
    /// The erasures from while the disk had no room to create the file. The next change stores them.
    waiting: Mutex<Vec<UsageErasure>>,
}

/// The time of a change, in milliseconds.
#[derive(Debug, Clone, Copy)]
pub struct Now {
    /// Of the wall clock.
    pub unix_ms: u64,
    /// Of a clock that never jumps.
    pub monotonic_ms: u64,
}

/// What is asked of a list.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Search {
    /// One page.
    Page(Box<RequestQuery>),
    /// The request with this id.
    Request(String),
    /// The newest rejected request of any of the API keys and tokens with these IDs.
    LastRejection(Vec<String>),
}

/// The result of a [`Search`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Found {
    /// The page. For a single request, it has only `missing`.
    pub page: RequestList,
    /// The single request.
    pub request: Option<Explanation>,
}

impl Requests {
    /// A list in `requests.db` of a directory, or in memory.
    pub fn new(directory: Option<PathBuf>, max_bytes: u64) -> Self {
        Self { directory, max_bytes, database: Mutex::default(), writer: Mutex::default(), waiting: Mutex::default() }
    }

    /// Stores the requests that are new, and returns those that were omitted because too many arrived.
    pub fn add(&self, upload: RequestUpload, now: Now) -> io::Result<Vec<OmittedRequests>> {
        let space = Space { max_bytes: self.max_bytes, may_grow: !self.is_disk_full() };
        // Erasures need what is left of the write-ahead log's reserve.
        if !space.may_grow && (!self.exists() || self.free_bytes() < LEAST_FREE_BYTES) {
            return Err(io::Error::new(io::ErrorKind::StorageFull, "the disk is nearly full"));
        }
        self.erase(&[])?;
        self.write(|writer| writer.add(upload, space, now))
    }

    /// Deletes some of what is older than 7 days, and returns whether there is more. Call it every few seconds.
    pub fn expire(&self, now: Now) -> io::Result<bool> {
        if !self.exists() {
            return Ok(false);
        }
        self.purge()?;
        self.write(|writer| writer.expire(now))
    }

    /// Removes the names, addresses and sessions of these end users from their requests, also from those that are stored later.
    pub fn erase(&self, erasures: &[UsageErasure]) -> io::Result<()> {
        let mut waiting = self.waiting.lock();
        if !self.exists() && self.is_disk_full() {
            waiting.retain(|known| !erasures.contains(known));
            waiting.extend_from_slice(erasures);
        } else if !erasures.is_empty() || !waiting.is_empty() {
            self.write(|writer| writer.erase(&[&waiting, erasures].concat()))?;
            waiting.clear();
            self.purge()?;
        }
        Ok(())
    }

    /// The erasures that can still apply to a request.
    pub fn erasures(&self) -> io::Result<Vec<UsageErasure>> {
        let Some(database) = self.reader()? else { return Ok(self.waiting.lock().clone()) };
        Ok(database.read(erasure::all)?)
    }

    /// Searches the requests of one edge, or of all. It fails with [`io::ErrorKind::TimedOut`] after 3 s.
    pub fn search(&self, search: &Search, edge: Option<&str>) -> io::Result<Found> {
        let Some(database) = self.reader()? else { return Ok(Found::default()) };
        let found = database.read_within(SEARCH_TIMEOUT, |connection| match search {
            Search::Page(query) => Ok(Found { page: search::page(connection, query, edge)?, request: None }),
            Search::Request(id) => Ok(Found { page: RequestList::default(), request: search::request(connection, id, edge)? }),
            Search::LastRejection(keys) => Ok(Found { page: RequestList::default(), request: search::last_rejection(connection, keys)? }),
        });
        Ok(found?)
    }

    /// Deletes the list in a directory. It must not be open.
    pub fn remove(directory: &Path) -> io::Result<()> {
        database::remove(&directory.join(FILE))
    }

    /// It waits while the disk is full: it needs room, and gives up the write-ahead log's reserve for a moment.
    fn purge(&self) -> io::Result<()> {
        if self.free_bytes() < LEAST_FREE_BYTES {
            return Ok(());
        }
        self.write(Writer::purge)
    }

    fn reader(&self) -> io::Result<Option<Arc<Database>>> {
        let is_open = self.database.lock().is_some();
        if !is_open && self.exists() {
            self.write(|_| Ok(()))?;
        }
        Ok(self.database.lock().clone())
    }

    fn write<T>(&self, work: impl FnOnce(&mut Writer) -> database::Result<T>) -> io::Result<T> {
        let mut writer = self.writer.lock();
        let done = match &mut *writer {
            Some(writer) => work(writer),
            closed @ None => self.open().and_then(|opened| work(closed.insert(opened))),
        };
        let done = done.map_err(io::Error::from);
        if let (Err(error), Some(path)) = (&done, self.path())
            && error.kind() == io::ErrorKind::InvalidData
        {
            *self.database.lock() = None;
            *writer = None;
            database::remove(&path)?;
        }
        done
    }

    fn open(&self) -> database::Result<Writer> {
        let (database, connection) = match self.path() {
            Some(path) => Database::open(&path)?,
            None => Database::in_memory()?,
        };
        let database = Arc::new(database);
        let writer = Writer::new(Arc::clone(&database), connection)?;
        *self.database.lock() = Some(database);
        Ok(writer)
    }

    /// Whether anything was ever stored.
    pub fn exists(&self) -> bool {
        self.database.lock().is_some() || self.path().is_some_and(|path| path.exists())
    }

    fn is_disk_full(&self) -> bool {
        self.directory.as_deref().is_some_and(|directory| tidegate_durable::is_nearly_full(directory).unwrap_or(false))
    }

    fn free_bytes(&self) -> u64 {
        self.directory.as_deref().and_then(|directory| tidegate_durable::free_bytes(directory).ok()).unwrap_or(u64::MAX)
    }

    fn path(&self) -> Option<PathBuf> {
        self.directory.as_ref().map(|directory| directory.join(FILE))
    }
}

impl Search {
    /// Rejects a cursor that does not belong to the query.
    pub fn check(&self) -> Result<(), AdminError> {
        if let Self::Page(query) = self
            && let Some(cursor) = &query.cursor
        {
            query.sort.parse_cursor(cursor)?;
        }
        Ok(())
    }

    /// Merges what several lists have found.
    pub fn merge(&self, results: Vec<Found>) -> Found {
        let (pages, requests): (Vec<_>, Vec<_>) = results.into_iter().map(|found| (found.page, found.request)).unzip();
        let page = match self {
            Self::Page(query) => RequestList::merge(pages, query),
            Self::Request(_) | Self::LastRejection(_) => RequestList::merge(pages, &RequestQuery::default()),
        };
        Found { page, request: requests.into_iter().flatten().max_by_key(|found| found.request.created_ms) }
    }
}

/// What the admin API says of a search that has failed.
pub fn admin_error(error: &io::Error) -> AdminError {
    if error.kind() == io::ErrorKind::TimedOut {
        let message = "the search took too long. Choose a shorter time, or filter by key, team, model or outcome";
        return AdminError::unavailable("search_timeout", message);
    }
    AdminError::unavailable("requests_unavailable", format!("cannot read the list of requests: {error}"))
}

const SEARCH_TIMEOUT: Duration = Duration::from_secs(3);
const LEAST_FREE_BYTES: u64 = 8 << 20;
const FILE: &str = "requests.db";
const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 86_400_000;

#[cfg(test)]
mod tests;
