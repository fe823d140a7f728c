use std::fs;
use std::io::Write;

use tidegate_ledger::testing::record;
use tidegate_ledger::{Facets, Filter, UsageTotals};
use tidegate_proto::v1::journal_entry::Entry;
use tidegate_proto::v1::{Begun, GenerationRecord, JournalEntry};

use super::*;
use crate::{frame, segment};

const DAY_MS: u64 = 86_400_000;

fn now_ms() -> u64 {
    record().created_ms
}

/// Writes a segment with this many records.
fn serve(directory: &Path, records: usize) -> Position {
    let number = segment::numbers(directory).unwrap().last().map_or(1, |last| last + 1);
    let mut bytes = Vec::new();
    for _ in 0..records {
        frame::append(&mut bytes, &JournalEntry { entry: Some(Entry::Ended(GenerationRecord::from(&record()))) });
    }
    segment::create(directory, number).unwrap().write_all(&bytes).unwrap();
    Position { segment: number, offset: segment::HEAD + bytes.len() as u64 }
}

/// The file of a 0.6.0 that has served so many requests 100 days ago, and so many now. One request is open.
fn write_old_file(directory: &Path, position: Position, old: u64, recent: u64) {
    let row = |period, facets, requests| Row { period, facets, totals: UsageTotals { requests, ..UsageTotals::default() } };
    let facets = Facets::of(&record());
    let rows = [
        row(Period::day_of(now_ms() - 100 * DAY_MS), facets.clone(), old),
        row(Period::day_of(now_ms()), facets.clone(), recent),
        row(Period::hour_of(now_ms()), facets.clone(), recent),
        row(Period::Total, facets.owner(), old + recent),
    ];
    let checkpoint = Checkpoint { open: vec![Begun::default()], ..checkpoint::at(position, now_ms()) };
    SumsFile::write(&directory.join(SUMS), &checkpoint, |write| rows.iter().cloned().try_for_each(write)).unwrap();
}

fn start(directory: &Path) -> (OwnTotals, Recovered) {
    let (totals, recovered) = OwnTotals::open(directory, Retention::default()).unwrap();
    totals.save(totals.seal(), &checkpoint::at(recovered.end, now_ms()), now_ms()).unwrap();
    (totals, recovered)
}

/// The requests by hour, by day, by month and since the beginning.
fn requests(totals: &OwnTotals) -> [u64; 4] {
    [(Series::Hours, true), (Series::Days, true), (Series::Days, false), (Series::Lifetime, false)].map(|(series, by_period)| {
        let question = Question { series, filter: Filter::default(), by: Vec::new(), by_period };
        Row::sum(&totals.query(&question, now_ms()).unwrap()).requests
    })
}

#[test]
fn saved_totals_and_the_journal_after_them_are_the_whole() {
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path();
    assert!(start(directory).0.is_new());
    serve(directory, 3);
    assert_eq!(requests(&start(directory).0), [3; 4]);
    fs::remove_file(segment::path(directory, 1)).unwrap();
    segment::create(directory, 2).unwrap();
    serve(directory, 2);
    let (totals, _) = start(directory);
    assert_eq!((requests(&totals), totals.is_new()), ([5; 4], false));
}

#[test]
fn a_standalone_edge_keeps_its_old_file_and_can_go_back_and_forth() {
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path();
    write_old_file(directory, serve(directory, 2), 100, 2);
    let old_file = fs::read(directory.join(SUMS)).unwrap();
    serve(directory, 1);
    let (totals, recovered) = start(directory);
    assert_eq!((requests(&totals), recovered.open.len()), ([3, 103, 103, 103], 1));
    assert_eq!(fs::read(directory.join(SUMS)).unwrap(), old_file);

    totals.prepare_rollback().unwrap();
    drop(totals);
    let file = SumsFile::open(&directory.join(SUMS)).unwrap().unwrap();
    assert_eq!(checkpoint::position_of(&file.checkpoint), recovered.end);
    let lifetime = file.rows().map(Result::unwrap).filter(|row| row.period == Period::Total);
    assert_eq!(lifetime.map(|row| row.totals.requests).sum::<u64>(), 103);
    // 0.6.0 has deleted some old days meanwhile.
    write_old_file(directory, serve(directory, 2), 99, 5);
    assert_eq!(requests(&start(directory).0), [5, 105, 105, 105]);

    // What 0.6.0 has served since is no longer in the journal.
    write_old_file(directory, serve(directory, 0), 100, 7);
    for number in 1..=3 {
        fs::remove_file(segment::path(directory, number)).unwrap();
    }
    assert_eq!(requests(&start(directory).0), [7, 107, 107, 107]);
}

#[test]
fn an_edge_of_a_mesh_keeps_only_open_days_and_loses_nothing_to_a_version_that_started_without_them() {
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path();
    let position = serve(directory, 2);
    write_old_file(directory, position, 100, 2);
    outbox::create(directory, position, Vec::new()).unwrap();
    assert_eq!(requests(&start(directory).0), [2, 2, 102, 102]);

    write_old_file(directory, serve(directory, 3), 0, 3);
    fs::remove_file(segment::path(directory, 1)).unwrap();
    let (totals, recovered) = start(directory);
    assert_eq!((requests(&totals), recovered.open.len()), ([5, 5, 105, 105], 1));
}

#[test]
fn the_old_file_of_an_edge_of_a_mesh_has_its_totals_unless_redis_has_them() {
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path();
    outbox::create(directory, serve(directory, 2), Vec::new()).unwrap();
    let file_after_a_start = |has_redis| {
        start(directory).0.keep_rollback_possible(has_redis).unwrap();
        let file = SumsFile::open(&directory.join(SUMS)).unwrap().unwrap();
        let segment = checkpoint::position_of(&file.checkpoint).segment;
        (segment, file.rows().map(Result::unwrap).filter(|row| row.period == Period::Total).map(|row| row.totals.requests).sum::<u64>())
    };
    assert_eq!(file_after_a_start(false), (1, 2));
    serve(directory, 3);
    assert_eq!(file_after_a_start(false), (2, 5));
    serve(directory, 4);
    assert_eq!(file_after_a_start(false), (2, 5), "the journal has the rest");
    fs::remove_file(segment::path(directory, 1)).unwrap();
    assert_eq!(file_after_a_start(false), (3, 9));
    assert_eq!(file_after_a_start(true), (3, 0));
}

#[test]
fn damaged_totals_of_either_version_are_rebuilt_from_the_journal() {
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path();
    write_old_file(directory, serve(directory, 4), 100, 4);
    let mut bytes = fs::read(directory.join(SUMS)).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(directory.join(SUMS), bytes).unwrap();
    let (totals, _) = start(directory);
    assert_eq!(requests(&totals), [4; 4]);

    totals.store.close().unwrap();
    fs::write(directory.join("totals.db"), [7; 8_192]).unwrap();
    assert_eq!(requests(&start(directory).0), [4; 4]);
    assert!(directory.join("totals.db.damaged").exists());
}
