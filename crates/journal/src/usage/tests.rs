use std::fs;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;

use prometheus::Registry;
use tidegate_ledger::Retention;
use tidegate_ledger::testing::record;
use tidegate_proto::v1::journal_entry::Entry;
use tidegate_proto::v1::{GenerationRecord, JournalEntry};
use tidegate_runtime::Clock;

use super::*;
use crate::checkpoint;
use crate::frame;
use crate::metrics::LedgerMetrics;
use crate::progress::Progress;
use crate::segment::{self, Position};
use crate::totals::OwnTotals;

/// Writes a segment with this many records.
fn serve(directory: &Path, records: usize) -> Position {
    let number = segment::numbers(directory).unwrap().last().map_or(1, |last| last + 1);
    let mut bytes = Vec::new();
    (0..records).for_each(|_| frame::append(&mut bytes, &JournalEntry { entry: Some(Entry::Ended(GenerationRecord::from(&record()))) }));
    segment::create(directory, number).unwrap().write_all(&bytes).unwrap();
    Position { segment: number, offset: segment::HEAD + bytes.len() as u64 }
}

/// One process, whose journal ends at `end`.
fn collect(directory: &Path, end: Position, is_accepted: bool) -> Arc<Unsent> {
    let unsent = Arc::new(Unsent::new(Some(directory.to_owned()), Increments::default()));
    if is_accepted {
        unsent.set_accepted();
    }
    let progress = Arc::new(Progress::default());
    progress.advance(end);
    progress.end();
    let metrics = LedgerMetrics::register(&Registry::new()).unwrap();
    let clock = Clock::start();
    let region = "eu".to_owned();
    let edge = "edge".to_owned();
    let totals = Arc::new(OwnTotals::open(directory, Retention::default()).unwrap().0);
    Collector { unsent: Arc::clone(&unsent), totals, start: Start::OwnTotals, region, edge, progress, metrics, clock }
        .spawn()
        .unwrap()
        .join()
        .unwrap();
    unsent
}

/// The requests in the hourly rows of each batch that has any.
fn requests(batches: &[UsageBatch]) -> Vec<u64> {
    let hourly = |rows: UsageRows| rows.added.into_iter().chain(rows.earlier).filter(|row| row.period() == RollupPeriod::Hour);
    let batches = batches.iter().filter(|batch| !batch.rows.is_empty());
    batches.map(|batch| hourly(UsageRows::unpack(&batch.rows).unwrap()).map(|row| row.requests).sum()).collect()
}

#[test]
fn every_record_is_in_one_batch_over_restarts_and_waits_until_it_is_acknowledged() {
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path();
    let position = serve(directory, 7);
    let (totals, _) = OwnTotals::open(directory, Retention::default()).unwrap();
    totals.save(totals.seal(), &checkpoint::at(position, 0), 0).unwrap();
    drop(totals);
    assert!(!collect(directory, serve(directory, 1), false).has_begun() && !outbox::exists(directory), "no control node was reached");

    let first = collect(directory, serve(directory, 2), true);
    assert_eq!(requests(&first.next()), [7, 3]);
    assert!(!first.is_saved());
    // A crash in the middle of an entry.
    fs::write(directory.join("usage/000000000004.tgu"), b"torn").unwrap();
    let second = collect(directory, serve(directory, 4), true);
    let batches = second.next();
    assert_eq!((requests(&batches), &batches[..2]), (vec![7, 3, 4], &first.next()[..]), "the same batches, under the same numbers");
    assert!(batches[2].edge.as_ref().is_some_and(|edge| edge.stopped) && batches[2].source != batches[1].source);
    second.acknowledge(3);
    assert!(second.is_saved());

    let third = collect(directory, serve(directory, 0), true);
    assert!(third.is_saved() && requests(&third.next()).is_empty());
    assert_eq!(third.kept().unwrap(), batches);
}

#[test]
fn a_lookup_gets_exactly_the_batches_that_the_control_node_did_not_have() {
    let folder = tempfile::tempdir().unwrap();
    let unsent = collect(folder.path(), serve(folder.path(), 3), true);
    let missing = |included: &UsageSequences, key: &str| {
        let filter = Filter { key: Some(key.to_owned()), from: Period::day_of(record().created_ms).number(), ..Filter::default() };
        Row::sum(&unsent.missing_from(included, RollupPeriod::Day, &filter)).requests
    };
    let mut included = UsageSequences::default();
    assert_eq!((missing(&included, &record().key), missing(&included, "another")), (3, 0));
    included.insert(1);
    assert_eq!(missing(&included, &record().key), 0);
}
