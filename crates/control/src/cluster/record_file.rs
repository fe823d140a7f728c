//! The file of final records in a control node's data directory: `FinalRecord` messages, each after its length as a varint.
//!
//! The log has them too, but this file can be read without a cluster, and it stays when the node moves to a successor.

use std::collections::HashMap;
use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use bytes::Bytes;
use prost::Message;
use tidegate_durable::Readers;
use tidegate_proto::v1::FinalRecord;

use crate::log::state::FINAL_RECORDS_KEPT;

/// The records of a data directory. A crash may have cut the last one, which is left out.
pub(crate) fn read(directory: &Path) -> io::Result<Vec<FinalRecord>> {
    Ok(decode(fs::read(directory.join(NAME))?.into()))
}

/// After a failure, call [`merge`] before this again.
pub(crate) fn append(directory: &Path, records: &[FinalRecord]) -> io::Result<()> {
    let mut file = OpenOptions::new().append(true).open(directory.join(NAME))?;
    file.write_all(&encode(records))?;
    file.sync_data()
}

/// Writes the file anew, with the newest record of each fact that it or `records` has.
pub(crate) fn merge(directory: &Path, records: Vec<FinalRecord>) -> io::Result<()> {
    let path = directory.join(NAME);
    let stored = match fs::read(&path) {
        Ok(content) => Some(Bytes::from(content)),
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        Err(error) => return Err(error),
    };
    let mut all = decode(stored.clone().unwrap_or_default());
    all.extend(records);
    let content = encode(&newest(all));
    if stored.is_some_and(|stored| stored == content) { Ok(()) } else { tidegate_durable::replace(&path, &content, Readers::Owner) }
}

/// The newest record of each fact, oldest first, and no more than the state keeps.
pub(crate) fn newest(mut records: Vec<FinalRecord>) -> Vec<FinalRecord> {
    records.sort_by_key(|record| record.time_ms);
    let by_fact: HashMap<_, _> = records.into_iter().map(|record| ((record.fact, record.target.clone()), record)).collect();
    let mut records: Vec<FinalRecord> = by_fact.into_values().collect();
    records.sort_by(|one, other| (one.time_ms, one.fact, &one.target).cmp(&(other.time_ms, other.fact, &other.target)));
    records.split_off(records.len().saturating_sub(FINAL_RECORDS_KEPT))
}

fn decode(mut content: Bytes) -> Vec<FinalRecord> {
    std::iter::from_fn(|| FinalRecord::decode_length_delimited(&mut content).ok()).collect()
}

fn encode(records: &[FinalRecord]) -> Vec<u8> {
    records.iter().flat_map(Message::encode_length_delimited_to_vec).collect()
}

const NAME: &str = "final-records";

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
