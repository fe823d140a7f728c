//! Files of sums: a checkpoint of the journal, and the usage totals up to it.
//!
//! 0.6.0 has all of an edge's totals in one such file. This version reads it once, writes it for a rollback, and fills a region's ledger from one.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Write};
use std::path::Path;

use prost::Message;
use tidegate_durable::{Readers, Replacement};
use tidegate_ledger::Row;
use tidegate_proto::v1::{JournalPosition, RollupHead, RollupRow};

use crate::frame::{self, Frame};
use crate::segment::Position;

/// A position of the journal, and the requests that are not done there. With it, a restart replays seconds of journal instead of days.
pub type Checkpoint = RollupHead;

/// A file whose checkpoint has been read.
pub(crate) struct SumsFile {
    pub(crate) checkpoint: Checkpoint,
    file: BufReader<File>,
}

/// Gets each row of a file that is being written.
pub(crate) type WriteRow<'a> = &'a mut dyn FnMut(Row) -> io::Result<()>;

/// A checkpoint without requests.
pub fn at(position: Position, now_ms: u64) -> Checkpoint {
    let position = Some(JournalPosition { segment: position.segment, offset: position.offset });
    Checkpoint { position, written_ms: now_ms, ..Checkpoint::default() }
}

pub(crate) fn position_of(checkpoint: &Checkpoint) -> Position {
    let JournalPosition { segment, offset } = checkpoint.position.unwrap_or_default();
    Position { segment, offset }
}

impl SumsFile {
    /// `None` when there is no file whose start verifies.
    pub(crate) fn open(path: &Path) -> io::Result<Option<Self>> {
        let mut file = match File::open(path) {
            Ok(file) => BufReader::with_capacity(64 * 1024, file),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        let checkpoint = next::<Checkpoint>(&mut file)?.filter(|checkpoint| checkpoint.format == FORMAT);
        Ok(checkpoint.map(|checkpoint| Self { checkpoint, file }))
    }

    /// An error of the kind `InvalidData` says that the file does not verify.
    pub(crate) fn rows(mut self) -> impl Iterator<Item = io::Result<Row>> {
        let damaged = || io::Error::new(io::ErrorKind::InvalidData, "a file of usage totals is damaged");
        (0..self.checkpoint.rows).map(move |_| next::<RollupRow>(&mut self.file)?.as_ref().map(Row::from).ok_or_else(damaged))
    }

    /// Replaces a file, safe against a crash at any moment. `rows` is called twice, because their number comes first.
    pub(crate) fn write(path: &Path, checkpoint: &Checkpoint, rows: impl Fn(WriteRow<'_>) -> io::Result<()>) -> io::Result<()> {
        let mut count = 0;
        rows(&mut |_| {
            count += 1;
            Ok(())
        })?;

        let replacement = Replacement::begin(path, Readers::Everybody)?;
        let mut out = BufWriter::with_capacity(64 * 1024, replacement.file());
        let mut bytes = Vec::new();
        frame::append(&mut bytes, &Checkpoint { format: FORMAT, rows: count, ..checkpoint.clone() });
        out.write_all(&bytes)?;
        rows(&mut |row| {
            bytes.clear();
            frame::append(&mut bytes, &RollupRow::from(&row));
            out.write_all(&bytes)
        })?;
        out.flush()?;
        drop(out);
        replacement.commit().map(drop)
    }
}

fn next<M: Message + Default>(file: &mut BufReader<File>) -> io::Result<Option<M>> {
    Ok(match frame::read(file)? {
        Frame::Whole { payload, .. } => M::decode(payload.as_slice()).ok(),
        Frame::End | Frame::Torn => None,
    })
}

/// Grows when an older reader would misread the file.
const FORMAT: u32 = 1;
