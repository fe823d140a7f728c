//! Reading the journal while it is written, from where the reader left off.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use tidegate_proto::v1::GenerationRecord;
use tidegate_proto::v1::journal_entry::Entry;

use crate::frame::Frame;
use crate::progress::Progress;
use crate::segment::{self, Position, SegmentReader};

/// A reader of records.
pub struct Tail {
    directory: PathBuf,
    /// `None` for a reader that keeps no segment from being deleted.
    name: Option<&'static str>,
    progress: Arc<Progress>,
    reader: Option<SegmentReader>,
    at: Position,
    /// Segments that were gone before they were read.
    pub missed: u64,
}

/// What a look found.
#[derive(Debug)]
pub enum Tailed {
    /// A record; everything up to the position was read.
    Record(Box<GenerationRecord>, Position),
    /// Nothing new.
    Nothing,
}

impl Tail {
    /// Reads on from `from`; a position before the first segment means everything that is still there.
    pub fn new(directory: PathBuf, name: &'static str, from: Position, progress: Arc<Progress>) -> Self {
        progress.reader_at(name, from.segment);
        Self { name: Some(name), ..Self::passive(directory, from, progress) }
    }

    /// The same for a reader that the journal does not wait for.
    pub fn passive(directory: PathBuf, from: Position, progress: Arc<Progress>) -> Self {
        Self { directory, name: None, progress, reader: None, at: from, missed: 0 }
    }

    /// Everything up to here was read.
    pub fn position(&self) -> Position {
        self.at
    }

    /// The next record, if it is written already.
    pub fn next_record(&mut self) -> io::Result<Tailed> {
        while let Some(payload) = self.next_payload()? {
            if let Some(Entry::Ended(record)) = segment::decode(&payload) {
                return Ok(Tailed::Record(Box::new(record), self.at));
            }
        }
        Ok(Tailed::Nothing)
    }

    /// The next entry of any kind, not yet decoded.
    pub fn next_payload(&mut self) -> io::Result<Option<Vec<u8>>> {
        loop {
            let written = self.progress.written();
            if self.reader.is_none() && !self.open(written)? {
                return Ok(None);
            }
            let Some(reader) = &mut self.reader else { return Ok(None) };
            if reader.position.segment >= written.segment && reader.position.offset >= written.offset {
                return Ok(None);
            }
            let frame = reader.read_frame()?;
            self.at = reader.position;
            match frame {
                Frame::Whole { payload, .. } => return Ok(Some(payload)),
                // The rest of a finished segment is skipped, even when it is damaged: the start has reported that.
                Frame::End | Frame::Torn if self.at.segment < written.segment => {
                    self.at = Position { segment: self.at.segment + 1, offset: 0 };
                    self.reader = None;
                }
                Frame::End | Frame::Torn => {
                    // The newest segment is read only up to what is known to be whole, so this happens only when the file was changed.
                    return Ok(None);
                }
            }
        }
    }

    /// Notes that this reader needs nothing before this position any more.
    pub fn done_until(&self, position: Position) {
        if let Some(name) = self.name {
            self.progress.reader_at(name, position.segment);
        }
    }

    /// Opens the segment to read, or the oldest one that is left after it.
    fn open(&mut self, written: Position) -> io::Result<bool> {
        let numbers = segment::numbers(&self.directory)?;
        let Some(number) = numbers.iter().copied().find(|number| *number >= self.at.segment && *number <= written.segment) else {
            return Ok(false);
        };
        if number != self.at.segment {
            let first = self.at.segment.max(1);
            self.missed += number.saturating_sub(first).min(if self.at.segment == 0 { 0 } else { u64::MAX });
            self.at = Position { segment: number, offset: 0 };
        }
        match SegmentReader::open(&self.directory, self.at) {
            Ok(reader) => self.reader = Some(reader),
            Err(error) if error.kind() == io::ErrorKind::InvalidData && number < written.segment => {
                self.at = Position { segment: number + 1, offset: 0 };
            }
            Err(error) => return Err(error),
        }
        Ok(true)
    }
}
