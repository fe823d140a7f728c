//! The archive of the audit log: the state keeps only the newest lines, and each node's archive keeps all that the node has seen.
//!
//! One JSON object per line, the protobuf message in hexadecimal beside what people read, so that the chain can be checked from the file.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use data_encoding::HEXLOWER;
use prost::Message;
use serde_json::{Value, json};
use tidegate_proto::v1::AuditEntry;
use tidegate_runtime::Shutdown;
use tidegate_runtime::file_errors::named;
use tidegate_runtime::line_file::LineFile;

use crate::log::published::Published;
use crate::log::state::State;

/// Pause after a failed write, and between two writes: lines are kept in the state meanwhile, ten thousand of them.
const PAUSE: Duration = Duration::from_secs(1);

/// Runs until the stop is requested.
pub(super) async fn run(directory: PathBuf, published: Published, shutdown: Shutdown) {
    let mut states = published.watch();
    let path = directory.join("audit.jsonl");
    // `None` until the file has been read: it tells where to go on.
    let mut last = None;
    let mut failing = false;
    loop {
        let state = states.borrow_and_update().clone();
        let known = last;
        let file = path.clone();
        let written = tidegate_runtime::spawn_blocking(move || {
            let mut last = known.map_or_else(|| newest(&file), Ok)?;
            let outcome = append(&file, &state, &mut last);
            Ok((last, outcome))
        })
        .await;
        let outcome = match written {
            Ok(Ok((index, outcome))) => {
                last = Some(index);
                outcome
            }
            Ok(Err(error)) => Err(error),
            Err(panicked) => Err(io::Error::other(panicked)),
        };
        match outcome {
            Ok(()) if std::mem::take(&mut failing) => tracing::info!("the audit log can be archived again"),
            Err(error) if !std::mem::replace(&mut failing, true) => {
                tracing::warn!(error = %named("audit archive", &path, &error), "the audit log is not archived");
            }
            Ok(()) | Err(_) => {}
        }
        // Dropping a branch is safe: what was not written is written with the next state.
        tokio::select! {
            () = shutdown.requested() => return,
            () = tokio::time::sleep(PAUSE) => {}
        }
        tokio::select! {
            () = shutdown.requested() => return,
            changed = states.changed() => if changed.is_err() { return },
        }
    }
}

/// Index of the newest line of a file; 0 when there is none.
fn newest(path: &Path) -> io::Result<u64> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        Err(error) => return Err(error),
    };
    let mut newest = 0;
    for line in BufReader::new(file).lines() {
        // A line that a crash cut short is passed over; its entry is written again.
        if let Ok(line) = serde_json::from_str::<Value>(&line?) {
            newest = line["index"].as_u64().unwrap_or(newest);
        }
    }
    Ok(newest)
}

/// Appends what is newer than `last`, which is the index of the newest whole line afterwards.
fn append(path: &Path, state: &State, last: &mut u64) -> io::Result<()> {
    let entries: Vec<&Arc<AuditEntry>> = state.audit().entries().filter(|entry| entry.index > *last).collect();
    if entries.is_empty() {
        return Ok(());
    }
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory)?;
    }
    let mut text = String::new();
    for entry in &entries {
        text.push_str(&line(entry).to_string());
        text.push('\n');
    }
    let mut file = LineFile::open(path, 0o666)?;
    let outcome = file.append(text.as_bytes());
    let unwritten = outcome.as_ref().err().map_or(0, |unwritten| usize::try_from(unwritten.lines).unwrap_or(usize::MAX));
    if let Some(entry) = entries.iter().rev().nth(unwritten) {
        *last = entry.index;
    }
    outcome.map_err(|unwritten| unwritten.error)?;
    file.sync()
}

fn line(entry: &AuditEntry) -> Value {
    let message = HEXLOWER.encode(&entry.encode_to_vec());
    json!({
        "index": entry.index,
        "time_ms": entry.time_ms,
        "actor": entry.actor,
        "reason": entry.reason,
        "action": entry.action,
        "message": message,
    })
}

#[cfg(test)]
mod tests {
    use tidegate_proto::v1::{Command, Note, command};

    use super::*;
    use crate::log::state::verify_audit;

    fn noted(state: &mut State, index: u64) {
        let body = command::Body::Note(Note { action: format!("did {index}") });
        state.apply(index, 1, &Command { actor: "ann".into(), body: Some(body), ..Command::default() });
    }

    #[test]
    fn the_archive_goes_on_where_it_ended_and_holds_the_chain() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("audit").join("audit.jsonl");
        let mut state = State::default();
        (1..=3).for_each(|index| noted(&mut state, index));
        let mut last = newest(&path).unwrap();
        append(&path, &state, &mut last).unwrap();
        assert_eq!(last, 3);
        // A crash in the middle of a line.
        fs::write(&path, [&fs::read(&path).unwrap()[..], b"{\"index\":4,\"ti"].concat()).unwrap();
        (4..=5).for_each(|index| noted(&mut state, index));
        let mut last = newest(&path).unwrap();
        append(&path, &state, &mut last).unwrap();
        assert_eq!(last, 5);
        let text = fs::read_to_string(&path).unwrap();
        let entries: Vec<AuditEntry> = text
            .lines()
            .filter_map(|line| {
                let message = serde_json::from_str::<Value>(line).ok()?["message"].as_str()?.to_owned();
                let bytes = HEXLOWER.decode(message.as_bytes()).unwrap();
                AuditEntry::decode(bytes.as_slice()).ok()
            })
            .collect();
        assert_eq!(entries.len(), 5);
        assert_eq!(verify_audit(&[], &entries), Ok(()));
    }
}
