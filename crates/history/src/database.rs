//! One SQLite database: a connection for its only writer, and a pool of connections for readers, which do not wait for the writer.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use parking_lot::Mutex;
use rusqlite::config::DbConfig;
use rusqlite::{Connection, ErrorCode, OpenFlags};

/// Where a database is, and its idle readers.
pub struct Database {
    /// A path, or the URI of a database in memory.
    location: PathBuf,
    readers: Mutex<Vec<Connection>>,
}

/// An error of SQLite or of the file system. Callers outside of this crate get it as an [`io::Error`].
#[derive(Debug)]
pub struct Error(io::Error);

/// The result of work on a database.
pub type Result<T> = std::result::Result<T, Error>;

impl Database {
    /// Opens or creates a file that only this user can read, and returns the connection of its writer. Commits are durable. No other process
    /// can open it meanwhile.
    pub fn open(path: &Path) -> Result<(Self, Connection)> {
        if let Err(error) = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)
            && error.kind() != io::ErrorKind::AlreadyExists
        {
            return Err(error.into());
        }
        let database = Self { location: path.to_owned(), readers: Mutex::default() };
        let writer = database.connect()?;
        if writer.pragma_query_value(None, "page_count", |row| row.get::<_, u64>(0))? == 0 {
            writer.pragma_update(None, "auto_vacuum", "INCREMENTAL")?;
        }
        writer.execute_batch("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA secure_delete = ON")?;
        writer.pragma_update(None, "journal_size_limit", WAL_BYTES)?;
        writer.pragma_update(None, "cache_size", -WRITER_CACHE_KIB)?;
        writer.query_row("SELECT count(*) FROM sqlite_schema", [], |_| Ok(()))?;
        database.reserve();
        Ok((database, writer))
    }

    /// A database that ends with the connection of its writer. Here, readers and the writer wait for each other.
    pub fn in_memory() -> Result<(Self, Connection)> {
        let location = format!("{IN_MEMORY}/{:032x}?vfs=memdb", fastrand::u128(..)).into();
        let database = Self { location, readers: Mutex::default() };
        let writer = database.connect()?;
        writer.pragma_update(None, "auto_vacuum", "INCREMENTAL")?;
        Ok((database, writer))
    }

    /// Runs `work` in a read transaction. It sees the database as of its first statement.
    pub fn read<T>(&self, work: impl FnOnce(&Connection) -> Result<T>) -> Result<T> {
        let idle = self.readers.lock().pop();
        let reader = match idle {
            Some(reader) => reader,
            None => self.connect()?,
        };
        reader.prepare_cached("BEGIN")?.execute([])?;
        let done = work(&reader)?;
        reader.prepare_cached("COMMIT")?.execute([])?;

        let mut readers = self.readers.lock();
        if readers.len() < IDLE_READERS {
            readers.push(reader);
        }
        Ok(done)
    }

    /// The same as [`Database::read`], on a connection of its own. It fails with [`io::ErrorKind::TimedOut`] after `limit`.
    pub fn read_within<T>(&self, limit: Duration, work: impl FnOnce(&Connection) -> Result<T>) -> Result<T> {
        let deadline = std::time::Instant::now() + limit;
        let mut reader = self.connect()?;
        reader.progress_handler(1_000, Some(move || std::time::Instant::now() > deadline))?;
        work(&*reader.transaction()?)
    }

    /// Empties the write-ahead log, which has copies of what was deleted. False if a reader still needs it.
    pub fn purge(&self, writer: &Connection) -> Result<bool> {
        writer.busy_timeout(PURGE_TIMEOUT)?;
        let is_busy = writer.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| row.get::<_, bool>(0));
        writer.busy_timeout(BUSY_TIMEOUT)?;
        self.reserve();
        Ok(!is_busy?)
    }

    /// Closes all connections. The database's own file has everything then.
    pub fn close(self, writer: Connection) -> Result<()> {
        drop(self.readers);
        writer.query_row("PRAGMA journal_mode = DELETE", [], |_| Ok(()))?;
        Ok(writer.close().map_err(|(_, error)| error)?)
    }

    fn connect(&self) -> Result<Connection> {
        // A reader must not create a file that was deleted.
        let mut flags = OpenFlags::default();
        flags.set(OpenFlags::SQLITE_OPEN_CREATE, self.location.starts_with(IN_MEMORY));
        let connection = Connection::open_with_flags_and_vfs(&self.location, flags, ONE_PROCESS)?;
        connection.busy_timeout(BUSY_TIMEOUT)?;
        connection.set_prepared_statement_cache_capacity(CACHED_STATEMENTS);
        // The write-ahead log stays, so that a start needs no room on the disk.
        connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
        // A container may have no writable directory for temporary files.
        connection.pragma_update(None, "temp_store", "MEMORY")?;
        Ok(connection)
    }

    /// Gives the write-ahead log blocks of its own, so that an erasure can be written when something else has filled the disk.
    fn reserve(&self) {
        let free = self.location.parent().and_then(|directory| tidegate_durable::free_bytes(directory).ok());
        // It never takes the last of a disk.
        if free.is_some_and(|free| free > 4 * WAL_BYTES)
            && let Ok(log) = File::options().write(true).open(beside(&self.location, WAL))
        {
            // Without room or support for this, there is no reserve.
            let _ = tidegate_durable::allocate(&log, WAL_BYTES);
        }
    }
}

/// The bytes of the pages that are in use.
pub fn used_bytes(connection: &Connection) -> Result<u64> {
    let sql = "SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size";
    Ok(connection.prepare_cached(sql)?.query_row([], |row| row.get(0))?)
}

/// Deletes a database that is not open.
pub fn remove(path: &Path) -> io::Result<()> {
    for file in [path.to_owned(), beside(path, WAL)] {
        match fs::remove_file(file) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self(error)
    }
}

impl From<rusqlite::Error> for Error {
    fn from(error: rusqlite::Error) -> Self {
        let kind = match error.sqlite_error_code() {
            Some(ErrorCode::DiskFull) => io::ErrorKind::StorageFull,
            Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => io::ErrorKind::InvalidData,
            Some(ErrorCode::OperationInterrupted) => io::ErrorKind::TimedOut,
            _ => io::ErrorKind::Other,
        };
        Self(io::Error::new(kind, error))
    }
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        error.0
    }
}

const IN_MEMORY: &str = "file:";
const WAL: &str = "-wal";
/// Keeps the index of the write-ahead log in memory. As a file, it is cut and written anew at each start, which a full disk may not allow.
const ONE_PROCESS: &str = "unix-excl";
/// Twice the size at which SQLite moves the write-ahead log into the database.
const WAL_BYTES: u64 = 8 << 20;
/// The operating system caches the rest. Each reader has SQLite's default of 2 MB.
const WRITER_CACHE_KIB: i64 = 8 << 10;
const IDLE_READERS: usize = 4;
const CACHED_STATEMENTS: usize = 64;
const BUSY_TIMEOUT: Duration = Duration::from_secs(30);
/// Commits wait meanwhile.
const PURGE_TIMEOUT: Duration = Duration::from_millis(200);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_writer_and_its_readers_need_no_file_but_the_database_and_its_log() {
        let directory = tempfile::tempdir().unwrap();
        let (database, writer) = Database::open(&directory.path().join("a.db")).unwrap();
        writer.execute_batch("CREATE TABLE a (b); INSERT INTO a VALUES (7)").unwrap();
        assert_eq!(database.read(|reader| Ok(reader.query_row("SELECT b FROM a", [], |row| row.get::<_, u8>(0))?)).unwrap(), 7);
        let mut names: Vec<_> = fs::read_dir(directory.path()).unwrap().map(|file| file.unwrap().file_name()).collect();
        names.sort();
        assert_eq!(names, ["a.db", "a.db-wal"]);
    }
}
