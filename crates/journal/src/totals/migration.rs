//! Derives an edge's store from the file of 0.6.0: at the first start, and again when 0.6.0 has run in between. That file is not changed.

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use prost::Message;
use tidegate_history::database;
use tidegate_history::totals::{Feed, Question, Series, Totals};
use tidegate_ledger::{Filter, Retention, Row};

use super::{CHECKPOINT, SUMS, saved_checkpoint};
use crate::checkpoint::{Checkpoint, SumsFile, position_of};
use crate::segment;
use crate::usage::outbox;

/// Opens the store. Also returns the checkpoint of the file, if that is newer and the store is kept all the same.
pub(super) fn open(directory: &Path, retention: Retention) -> io::Result<(Totals, Option<Checkpoint>)> {
    let path = directory.join(STORE);
    let store = match Totals::open(&path) {
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            tidegate_durable::rename(&path, &directory.join(DAMAGED))?;
            tracing::error!(%error, kept = DAMAGED, "this edge's usage totals are damaged; they are rebuilt from what its journal still has");
            database::remove(&path)?;
            Totals::open(&path)?
        }
        store => store?,
    };
    let saved = store.read(saved_checkpoint)?;
    let file = SumsFile::open(&directory.join(SUMS))?;
    let Some(file) = file.filter(|file| position_of(&file.checkpoint) > position_of(&saved)) else { return Ok((store, None)) };

    let checkpoint = file.checkpoint.clone();
    // The journal has what 0.6.0 has served since, and the file lacks the months.
    if segment::numbers(directory)?.contains(&position_of(&saved).segment) {
        return Ok((store, Some(checkpoint)));
    }
    let derived = match derive(directory, file, retention) {
        Ok(derived) => derived,
        Err(error) => {
            database::remove(&directory.join(INCOMING))?;
            if error.kind() != io::ErrorKind::InvalidData {
                return Err(error);
            }
            tracing::error!(%error, file = SUMS, "the usage totals of the previous version are left out; the journal is counted instead");
            return Ok((store, None));
        }
    };
    // 0.6.0 has started without the history.
    if requests_in(&derived)? < requests_in(&store)? {
        drop(derived);
        database::remove(&directory.join(INCOMING))?;
        return Ok((store, Some(checkpoint)));
    }
    derived.close()?;
    store.close()?;
    tidegate_durable::rename(&directory.join(INCOMING), &path)?;
    Ok((Totals::open(&path)?, None))
}

fn derive(directory: &Path, file: SumsFile, retention: Retention) -> io::Result<Totals> {
    let path = directory.join(INCOMING);
    database::remove(&path)?;
    require_room(directory)?;
    let store = Totals::open(&path)?;
    let checkpoint = file.checkpoint.clone();
    let mut rows = file.rows();
    let mut done = 0;
    let mut logged = Instant::now();
    while done < checkpoint.rows {
        store.write(|writer| {
            // Days that control nodes have then count only in their months.
            if outbox::exists(directory) {
                writer.retain(retention, checkpoint.written_ms);
            }
            for row in rows.by_ref().take(ROWS_PER_COMMIT) {
                let row = row?;
                writer.staged.push_row(Feed::of_period(row.period), &row);
                done += 1;
            }
            writer.flush()
        })?;
        if logged.elapsed() >= LOG_EVERY {
            logged = Instant::now();
            tracing::info!(percent = done * 100 / checkpoint.rows, "migrating this edge's usage totals");
        }
    }
    store.write(|writer| {
        writer.note_deleted_days()?;
        writer.put(CHECKPOINT, &checkpoint.encode_to_vec())
    })?;
    Ok(store)
}

/// The store takes less than the file.
fn require_room(directory: &Path) -> io::Result<()> {
    let needed = directory.join(SUMS).metadata()?.len() + SPARE_BYTES;
    let free = tidegate_durable::free_bytes(directory)?;
    if free >= needed {
        return Ok(());
    }
    let [needed, free] = [needed.div_ceil(1 << 20), free >> 20];
    let message =
        format!("migrating the usage totals needs {needed} MiB, and the disk has {free} MiB free. Make room, or start 0.6.0 again");
    Err(io::Error::other(message))
}

fn requests_in(store: &Totals) -> io::Result<u64> {
    let all = Question { series: Series::Lifetime, filter: Filter::default(), by: Vec::new(), by_period: false };
    Ok(Row::sum(&store.query(&all, 0)?).requests)
}

const STORE: &str = "totals.db";
const INCOMING: &str = "totals-incoming.db";
const DAMAGED: &str = "totals.db.damaged";
const ROWS_PER_COMMIT: usize = 50_000;
const SPARE_BYTES: u64 = 1 << 20;
const LOG_EVERY: Duration = Duration::from_secs(5);
