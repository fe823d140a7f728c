//! The batches of an edge on its disk, in the folder `usage` beside the journal.
//!
//! Each entry says up to where the journal is sealed, so a start continues there. Acknowledged batches stay for 2 days: a control plane that was
//! restored from last night's backup gets them again.

use std::fs::{self, File};
use std::io::{self, BufReader};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use prost::Message;
use tidegate_proto::v1::{JournalPosition, UsageBatch, UsageOutboxEntry};

use crate::frame::{self, Frame};
use crate::segment::{self, Position};

/// An outbox that is being written.
pub(super) struct Outbox {
    journal: PathBuf,
    /// Of the newest entry.
    number: u64,
    /// Up to where the journal is sealed.
    pub(super) position: Position,
    /// A process never appends to a file of an earlier one, whose end may be torn.
    file: Option<OpenFile>,
}

struct OpenFile {
    file: File,
    length: u64,
    since: Instant,
}

/// Whether this journal is reported to control nodes.
pub fn exists(journal: &Path) -> bool {
    journal.join(FOLDER).is_dir()
}

/// Makes the outbox, whole or not at all: `batches` have the usage before `from`, unless control nodes get that elsewhere.
pub fn create(journal: &Path, from: Position, batches: Vec<UsageBatch>) -> io::Result<()> {
    if exists(journal) {
        return Ok(());
    }
    let new = journal.join(format!("{FOLDER}.new"));
    let mut bytes = Vec::new();
    let entries = batches.into_iter().map(|batch| vec![batch]).chain([Vec::new()]);
    for (batches, number) in entries.zip(1..) {
        frame::append(&mut bytes, &entry(number, from, batches));
    }
    fs::create_dir_all(&new)?;
    let file = File::create(path(&new, 1))?;
    file.write_all_at(&bytes, 0)?;
    file.sync_data()?;
    File::open(&new)?.sync_all()?;
    sync_journal(journal, from)?;
    tidegate_durable::rename(&new, &journal.join(FOLDER))
}

/// Notes that the entries up to this one are acknowledged. It need not survive a crash: they are then sent again.
pub(super) fn acknowledge(journal: &Path, number: u64) -> io::Result<()> {
    fs::write(journal.join(FOLDER).join(ACKNOWLEDGED), number.to_string())
}

pub(super) fn acknowledged_batches(journal: &Path) -> io::Result<Vec<UsageBatch>> {
    let folder = journal.join(FOLDER);
    let mut batches = Vec::new();
    let acknowledged = acknowledged(&folder);
    for first in files(&folder)? {
        batches.extend(read(&folder, first)?.into_iter().filter(|entry| entry.number <= acknowledged).flat_map(|entry| entry.batches));
    }
    Ok(batches)
}

impl Outbox {
    /// Opens an outbox that exists, and returns the entries that are not acknowledged.
    pub(super) fn open(journal: &Path) -> io::Result<(Self, Vec<UsageOutboxEntry>)> {
        let folder = journal.join(FOLDER);
        let mut entries = Vec::new();
        let acknowledged = acknowledged(&folder);
        for first in files(&folder)?.into_iter().rev() {
            entries.splice(..0, read(&folder, first)?);
            if entries.first().is_some_and(|entry| entry.number <= acknowledged) {
                break;
            }
        }
        // Starting over at the journal's beginning would count its records twice.
        let newest = entries.last().ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "the usage outbox has no readable entry"))?;
        let JournalPosition { segment, offset } = newest.position.unwrap_or_default();
        let mut outbox = Self { journal: journal.to_owned(), number: newest.number, position: Position { segment, offset }, file: None };
        if let Some(last) = files(&folder)?.pop() {
            // Frees what an earlier process has reserved.
            let file = File::options().write(true).open(path(&folder, last))?;
            file.set_len(file.metadata()?.len())?;
        }
        // The first entry tries again.
        let _ = outbox.begin_file();
        entries.retain(|entry| entry.number > acknowledged);
        Ok((outbox, entries))
    }

    /// Writes the batches with the records up to `position`, and returns the number of their entry.
    pub(super) fn append(&mut self, position: Position, batches: &[UsageBatch]) -> io::Result<u64> {
        // Otherwise a power loss could leave requests open in the journal that are in a batch, and they would be recorded again.
        sync_journal(&self.journal, position)?;
        let folder = self.journal.join(FOLDER);
        let number = self.number + 1;
        if self.file.as_ref().is_none_or(|open| open.length >= FILE_BYTES || open.since.elapsed() >= FILE_AGE) {
            // On a full disk, the room that the last file has reserved is all there is.
            let is_full = tidegate_durable::free_bytes(&folder).is_ok_and(|free| free < 2 * RESERVE);
            if self.file.is_none() || !is_full {
                self.begin_file()?;
            }
        }
        let Some(open) = &mut self.file else { return Err(io::ErrorKind::NotFound.into()) };
        let mut bytes = Vec::new();
        frame::append(&mut bytes, &entry(number, position, batches.to_vec()));
        if let Err(error) = open.file.write_all_at(&bytes, open.length).and_then(|()| open.file.sync_data()) {
            // The next entry takes this one's place and number in any case.
            let _ = open.file.set_len(open.length);
            return Err(error);
        }
        open.length += bytes.len() as u64;
        self.number = number;
        self.position = position;
        Ok(number)
    }

    /// Begins the file of the next entry, with room for when something else fills the disk.
    fn begin_file(&mut self) -> io::Result<()> {
        let folder = self.journal.join(FOLDER);
        let file = File::create(path(&folder, self.number + 1))?;
        File::open(&folder)?.sync_all()?;
        if let Some(last) = &self.file {
            let _ = last.file.set_len(last.length);
        }
        let _ = tidegate_durable::allocate(&file, RESERVE.min(tidegate_durable::free_bytes(&folder)? / 4));
        self.file = Some(OpenFile { file, length: 0, since: Instant::now() });
        Ok(())
    }

    /// Removes acknowledged files that are old or beyond the size limit. The newest entry always stays. Ages count less by
    /// `clock_jump`.
    pub(super) fn remove_old(&self, clock_jump: Duration) -> io::Result<()> {
        let folder = self.journal.join(FOLDER);
        let files = files(&folder)?;
        let acknowledged = acknowledged(&folder).min(self.number.saturating_sub(1));
        let mut bytes = 0;
        for pair in files.windows(2).rev() {
            let path = path(&folder, pair[0]);
            let last = pair[1] - 1;
            let facts = fs::metadata(&path)?;
            bytes += facts.len();
            if last <= acknowledged && (bytes > KEPT_BYTES || facts.modified()?.elapsed().is_ok_and(|age| age > KEPT_FOR + clock_jump)) {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }
}

fn entry(number: u64, position: Position, batches: Vec<UsageBatch>) -> UsageOutboxEntry {
    UsageOutboxEntry { number, position: Some(JournalPosition { segment: position.segment, offset: position.offset }), batches }
}

fn sync_journal(journal: &Path, position: Position) -> io::Result<()> {
    match File::open(segment::path(journal, position.segment)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        file => file?.sync_data(),
    }
}

fn acknowledged(folder: &Path) -> u64 {
    fs::read_to_string(folder.join(ACKNOWLEDGED)).ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// The number of the first entry of each file, in order.
fn files(folder: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for entry in fs::read_dir(folder)? {
        numbers.extend(entry?.file_name().to_str().and_then(|name| name.strip_suffix(".tgu")?.parse::<u64>().ok()));
    }
    numbers.sort();
    Ok(numbers)
}

fn path(folder: &Path, first: u64) -> PathBuf {
    folder.join(format!("{first:012}.tgu"))
}

/// The whole entries of a file. One that a crash has torn was never sent.
fn read(folder: &Path, first: u64) -> io::Result<Vec<UsageOutboxEntry>> {
    let mut file = BufReader::new(File::open(path(folder, first))?);
    let mut entries = Vec::new();
    while let Frame::Whole { payload, .. } = frame::read(&mut file)? {
        entries.push(UsageOutboxEntry::decode(payload.as_slice()).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?);
    }
    Ok(entries)
}

const FOLDER: &str = "usage";
const ACKNOWLEDGED: &str = "acknowledged";
const FILE_BYTES: u64 = 4 << 20;
/// A whole file, and more than the batches of the requests that the journal's reserve takes.
const RESERVE: u64 = 2 * FILE_BYTES;
const FILE_AGE: Duration = Duration::from_secs(3_600);
/// Two nightly backups.
const KEPT_FOR: Duration = Duration::from_secs(2 * 86_400);
/// About 2 million rows.
const KEPT_BYTES: u64 = 64 << 20;
