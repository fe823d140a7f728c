//! The file of final records in a control node's data directory: `FinalRecord` messages, each after its length as a varint.
//!
//! The log has them too, but this file can be read without a cluster, and it stays when the node moves to a successor.

use std::collections::{HashMap, HashSet};
use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use prost::Message;
use tidegate_durable::Readers;
use tidegate_proto::v1::FinalRecord;
use tidegate_runtime::file_errors::is_full;

use crate::log::state::FINAL_RECORDS_KEPT;

/// The records of a data directory. A crash may have cut the last one, which is left out.
pub(crate) fn read(directory: &Path) -> io::Result<Vec<FinalRecord>> {
    Ok(decode(fs::read(directory.join(NAME))?.into()))
}

/// After a failure, call [`merge`] before this again.
pub(crate) fn append(directory: &Path, records: &[FinalRecord]) -> io::Result<()> {
    let mut file = OpenOptions::new().append(true).create(true).mode(0o600).open(directory.join(NAME))?;
    file.write_all(&encode(records))?;
    file.sync_data()?;
    // Revocations go on when the disk is full. If it is full already, what is left of the last reserve stays.
    let _ = tidegate_durable::allocate(&file, file.metadata()?.len() + RESERVE);
    Ok(())
}

/// Leaves the file with the newest record of each fact that it or `records` has.
pub(crate) fn merge(directory: &Path, records: Vec<FinalRecord>) -> io::Result<()> {
    let stored = match read(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        stored => stored?,
    };
    let merged = newest(stored.iter().cloned().chain(records).collect());
    let path = directory.join(NAME);
    match tidegate_durable::replace(&path, &encode(&merged), Readers::Owner) {
        Ok(()) => append(directory, &[]),
        // Only the old file has a reserve.
        Err(error) if is_full(&error) => {
            let whole_length = encode(&stored).len() as u64;
            let file = OpenOptions::new().write(true).open(&path)?;
            if file.metadata()?.len() > whole_length {
                file.set_len(whole_length)?;
            }
            let known: HashSet<&Bytes> = stored.iter().map(|record| &record.signature).collect();
            append(directory, &merged.into_iter().filter(|record| !known.contains(&record.signature)).collect::<Vec<_>>())
        }
        Err(error) => Err(error),
    }
}

/// The newest record of each fact and target, oldest first, and no more than the state keeps.
pub(crate) fn newest(mut records: Vec<FinalRecord>) -> Vec<FinalRecord> {
    records.sort_by(|one, other| (other.time_ms, other.fact, &other.target).cmp(&(one.time_ms, one.fact, &one.target)));
    let mut targets = HashMap::<i32, HashSet<String>>::new();
    records.retain(|record| {
        let seen = targets.entry(record.fact).or_default();
        seen.len() < FINAL_RECORDS_KEPT && seen.insert(record.target.clone())
    });
    records.reverse();
    records
}

/// The data directories of the clusters that were restored with this one's records. A second restore of the same backup needs theirs too.
pub(crate) fn successors(directory: &Path) -> Vec<PathBuf> {
    fs::read_to_string(directory.join(SUCCESSORS)).unwrap_or_default().lines().map(PathBuf::from).collect()
}

pub(crate) fn add_successor(directory: &Path, successor: &Path) -> io::Result<()> {
    let mut file = OpenOptions::new().append(true).create(true).open(directory.join(SUCCESSORS))?;
    writeln!(file, "{}", successor.display())
}

fn decode(mut content: Bytes) -> Vec<FinalRecord> {
    std::iter::from_fn(|| FinalRecord::decode_length_delimited(&mut content).ok()).collect()
}

fn encode(records: &[FinalRecord]) -> Vec<u8> {
    records.iter().flat_map(Message::encode_length_delimited_to_vec).collect()
}

const NAME: &str = "final-records";
const SUCCESSORS: &str = "restored-to";
/// Bytes, for more revocations than the reserve of the log takes.
const RESERVE: u64 = 2 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_record_hides_no_later_one_and_no_merge_loses_any() {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path();
        let record = |target: &str, time_ms| FinalRecord { fact: 2, target: target.into(), time_ms, ..FinalRecord::default() };
        merge(directory, vec![record("a", 1)]).unwrap();
        append(directory, &[record("b", 2), record("a", 3), record("cut", 4)]).unwrap();
        let content = fs::read(directory.join(NAME)).unwrap();
        fs::write(directory.join(NAME), &content[..content.len() - 1]).unwrap();

        merge(directory, vec![record("a", 1)]).unwrap();
        append(directory, &[record("c", 5)]).unwrap();
        assert_eq!(read(directory).unwrap(), [record("b", 2), record("a", 3), record("c", 5)]);
    }
}
