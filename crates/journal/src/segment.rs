//! The files of a journal: numbered segments in one directory, which one process holds at a time.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use prost::Message;
use tidegate_durable::Readers;
use tidegate_proto::v1::JournalEntry;
use tidegate_proto::v1::journal_entry::Entry;
use tidegate_runtime::file_errors;

use crate::frame::{self, Frame};

/// A place in a journal.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// Number of the segment; 0 is before the first.
    pub segment: u64,
    /// Bytes into it, head included.
    pub offset: u64,
}

/// The directory, locked for as long as this lives.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    _lock: File,
}

impl Directory {
    /// Makes the directory if there is none, and locks it against other processes.
    pub fn lock(path: &Path) -> io::Result<Self> {
        let named = |error: io::Error| file_errors::named(WHAT, path, &error);
        std::fs::create_dir_all(path).map_err(named)?;
        let lock = OpenOptions::new().create(true).truncate(false).write(true).open(path.join("lock")).map_err(named)?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { path: path.to_owned(), _lock: lock }),
            Err(TryLockError::WouldBlock) => {
                Err(named(io::Error::new(io::ErrorKind::WouldBlock, "another edge uses it; give each edge a directory of its own")))
            }
            Err(TryLockError::Error(error)) => Err(named(error)),
        }
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// What a directory is called in errors.
pub const WHAT: &str = "ledger directory";

/// Numbers of the segments in a directory, in order.
pub fn numbers(directory: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let name = entry?.file_name();
        let number = name.to_str().and_then(|name| name.strip_prefix("journal-")?.strip_suffix(".tgj")?.parse::<u64>().ok());
        numbers.extend(number);
    }
    numbers.sort();
    Ok(numbers)
}

/// Where a segment is.
pub fn path(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("journal-{number:010}.tgj"))
}

/// The id of a journal: made once, and the same for as long as its directory lives.
pub fn journal_id(directory: &Path) -> io::Result<String> {
    let path = directory.join("id");
    match std::fs::read_to_string(&path) {
        Ok(text) if !text.trim().is_empty() => return Ok(text.trim().to_owned()),
        Ok(_) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    let id = format!("{:032x}", fastrand::u128(..));
    tidegate_durable::replace(&path, format!("{id}\n").as_bytes(), Readers::Everybody)?;
    Ok(id)
}

/// A new segment with its head; it overwrites none. Without room for the head nothing is left of it.
pub fn create(directory: &Path, number: u64) -> io::Result<File> {
    let path = path(directory, number);
    let mut file = OpenOptions::new().create_new(true).read(true).write(true).open(&path)?;
    if let Err(error) = file.write_all(MAGIC) {
        // A file that cannot be removed either is recognised by its length.
        let _ = std::fs::remove_file(&path);
        return Err(error);
    }
    Ok(file)
}

/// Opens a segment that ends at `end`, to continue it from there.
pub fn reopen(directory: &Path, end: Position) -> io::Result<File> {
    let file = OpenOptions::new().read(true).write(true).open(path(directory, end.segment))?;
    if end.offset < HEAD || file.metadata()?.len() != end.offset {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the newest segment of the journal does not end where its last entry does"));
    }
    Ok(file)
}

/// Removes segments without a whole head: a full disk had no room for the head, so nothing is lost with them.
pub fn remove_unbegun(directory: &Path) -> io::Result<()> {
    for number in numbers(directory)? {
        let path = path(directory, number);
        if std::fs::metadata(&path)?.len() < HEAD {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// Reads the entries of a segment one after the other.
pub struct SegmentReader {
    file: BufReader<File>,
    /// Where the next entry begins.
    pub position: Position,
}

/// What is next in a segment.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "one at a time on the stack, taken apart at once: a box would be an allocation per entry")]
pub enum Item {
    /// An entry.
    Entry(Entry),
    /// An entry of a newer version, which is skipped.
    Foreign,
    /// The end of what is whole.
    End,
    /// The end of what is whole; after it is something that is no entry.
    Torn,
}

impl SegmentReader {
    /// Opens a segment at a place; `offset` 0 means its first entry.
    pub fn open(directory: &Path, position: Position) -> io::Result<Self> {
        let mut file = File::open(path(directory, position.segment))?;
        let mut magic = [0; MAGIC.len()];
        if file.read_exact(&mut magic).is_err() || magic != *MAGIC {
            let message = format!(
                "segment {} of the journal is damaged at its start or was written by another version of Tidegate: let that version read it, or move the journal's directory away",
                position.segment
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        let offset = position.offset.max(HEAD);
        file.seek(SeekFrom::Start(offset))?;
        Ok(Self { file: BufReader::with_capacity(64 * 1024, file), position: Position { offset, ..position } })
    }

    /// What comes next.
    pub fn read_next(&mut self) -> io::Result<Item> {
        match self.read_frame()? {
            Frame::End => Ok(Item::End),
            Frame::Torn => Ok(Item::Torn),
            // The checksum holds, so what does not decode was written like this.
            Frame::Whole { payload, .. } => Ok(decode(&payload).map_or(Item::Foreign, Item::Entry)),
        }
    }

    /// The same, not yet decoded.
    pub(crate) fn read_frame(&mut self) -> io::Result<Frame> {
        let frame = frame::read(&mut self.file)?;
        if let Frame::Whole { size, .. } = &frame {
            self.position.offset += size;
        }
        Ok(frame)
    }
}

/// The entry in the payload of a frame; `None` for one of a newer version.
pub fn decode(payload: &[u8]) -> Option<Entry> {
    JournalEntry::decode(payload).ok()?.entry
}

/// Stands at the start of each segment; the last byte is the version of the frames.
const MAGIC: &[u8; 8] = b"TGJRNL\0\x02";
/// Bytes before the first entry.
pub const HEAD: u64 = MAGIC.len() as u64;
