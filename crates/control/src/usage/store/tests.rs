use tempfile::TempDir;
use tidegate_history::totals::Series;
use tidegate_ledger::{Facet, Facets, Filter, Period, Retention, UsageTotals};
use tidegate_proto::v1::{RollupRow, UsageErasure, UsageRows};

use super::*;

const DAY: u32 = 20_800;
const HOUR: u32 = DAY * 24 + 12;
const NOW_MS: u64 = HOUR as u64 * 3_600_000;

fn store() -> (TempDir, Store) {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::new(folder.path().join("usage"), u64::MAX);
    (folder, store)
}

fn row(period: Period, organisation: &str, key: &str, requests: u64) -> RollupRow {
    let facets = Facets { organisation: organisation.into(), key: key.into(), model: "m".into(), region: "eu".into(), ..Facets::default() };
    RollupRow::from(&Row { period, facets, totals: UsageTotals { requests, ..UsageTotals::default() } })
}

fn batch(source: u8, sequence: u64, rows: &UsageRows) -> UsageBatch {
    UsageBatch { source: vec![source; 16].into(), sequence, rows: rows.pack().unwrap(), ..UsageBatch::default() }
}

fn added(source: u8, sequence: u64, added: Vec<RollupRow>) -> UsageBatch {
    batch(source, sequence, &UsageRows { added, ..UsageRows::default() })
}

fn requests(store: &Store, series: Series, filter: Filter) -> u64 {
    let question = Question { series, filter, by: vec![Facet::Key], by_period: true };
    Row::sum(&store.query(&[question], &[], NOW_MS).unwrap().0[0]).requests
}

/// The requests by hour, by day and since the beginning.
fn all(store: &Store) -> [u64; 3] {
    [Series::Hours, Series::Days, Series::Lifetime].map(|series| requests(store, series, Filter::default()))
}

fn dump(store: &Store) -> Vec<u8> {
    let mut bytes = Vec::new();
    store.dump_to(&mut bytes).unwrap();
    bytes
}

fn maintain(store: &Store, max_bytes: u64, now_ms: u64, copied: Vec<UsageLogPosition>) {
    let upkeep = Upkeep { max_bytes, retention: Retention::default(), now_ms, copied };
    assert!((0..1_000).any(|_| !store.maintain(&upkeep).unwrap()));
}

#[test]
fn a_batch_counts_once_in_any_order_and_over_restarts_flushes_and_trimming() {
    let (folder, mut store) = store();
    let batches: Vec<UsageBatch> =
        (0..12).map(|n| added(n % 3, u64::from(n / 3) + 1, vec![row(Period::Hour(HOUR - u32::from(n)), "o", "k", 1 << n)])).collect();
    let mut random = fastrand::Rng::with_seed(34);
    let mut expected = 0;
    for step in 0..40 {
        let number = random.usize(..batches.len());
        store.insert(vec![batches[number].clone()], NOW_MS).unwrap();
        expected |= 1 << number;
        match step % 5 {
            1 => store = Store::new(folder.path().join("usage"), u64::MAX),
            3 => maintain(&store, u64::MAX, NOW_MS + 3_600_000, Vec::new()),
            _ => {}
        }
        assert_eq!(all(&store), [expected; 3], "step {step}");
    }
    assert!(store.head().unwrap().trimmed > 0);
}

#[test]
fn a_full_buffer_is_flushed_with_the_next_commit() {
    for (buffer_bytes, flushed) in [(1, 2), (1 << 20, 0)] {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::new(folder.path().join("usage"), buffer_bytes);
        for sequence in 1..=3 {
            store.insert(vec![added(0, sequence, vec![row(Period::Hour(HOUR), "o", "k", 1)])], NOW_MS).unwrap();
        }
        assert_eq!((store.head().unwrap().flushed, all(&store)), (flushed, [3; 3]));
    }
}

#[test]
fn a_flush_in_the_middle_of_a_start_loses_nothing_and_counts_nothing_twice() {
    let (folder, store) = store();
    let one = row(Period::Hour(HOUR), "o", "k", 1);
    let first = UsageRows { earlier: vec![one.clone()], added: vec![one.clone()], ..UsageRows::default() };
    store.insert(vec![batch(1, 1, &first), added(1, 2, vec![one])], NOW_MS).unwrap();
    drop(store);
    for (buffer_bytes, flushed) in [(u64::MAX, 0), (1, 2), (u64::MAX, 2)] {
        let store = Store::new(folder.path().join("usage"), buffer_bytes);
        assert_eq!((all(&store), store.head().unwrap().flushed), ([3, 2, 2], flushed));
    }
}

/// Does to the file of format 1 what each start of 0.6.0 does: it writes the head without the fields that it does not know.
fn start_old_version(directory: &std::path::Path) {
    use prost::Message;
    use redb::ReadableTable;
    let database = redb::Database::open(directory.join("usage.redb")).unwrap();
    let transaction = database.begin_write().unwrap();
    let mut table = transaction.open_table(redb::TableDefinition::<&[u8], &[u8]>::new("usage")).unwrap();
    let head = UsageStoreHead::decode(table.get(layout::HEAD).unwrap().unwrap().value()).unwrap();
    assert_eq!(head.format, 1);
    table.insert(layout::HEAD, UsageStoreHead { database_id: 0, ..head }.encode_to_vec().as_slice()).unwrap();
    drop(table);
    transaction.commit().unwrap();
}

#[test]
fn the_file_for_a_rollback_has_everything_until_the_upgrade_is_finalized() {
    let (folder, mut store) = store();
    let directory = folder.path().join("usage");
    let of_user = |user: &str| RollupRow { user: user.to_owned(), ..row(Period::Day(DAY), "o", "k", 1) };
    let erasure = |name: &str| UsageErasure {
        user_digest: blake3::hash(name.as_bytes()).as_bytes().to_vec().into(),
        organisation: None,
        last_day: DAY,
    };
    let everything = |store: &Store| {
        let rows = [Series::Hours, Series::Days, Series::Lifetime, Series::Users, Series::Items].map(|series| {
            let question = Question { series, filter: Filter::default(), by: series.facets().to_vec(), by_period: true };
            Row::grouped(store.query(&[question], &[], NOW_MS).unwrap().0.concat(), series.facets())
        });
        let stored: Vec<_> = store.sources().unwrap().into_iter().map(|source| source.stored).collect();
        (rows, stored, store.edges().unwrap(), store.revoked_named("old").unwrap())
    };
    let mut random = fastrand::Rng::with_seed(3);
    for sequence in 1..=30 {
        let user = format!("user-{}", random.u32(..5));
        let hour = row(Period::Hour(HOUR - random.u32(..50)), "o", "k", sequence);
        let mut rows =
            UsageRows { added: vec![hour, of_user(&user)], line_items: vec![row(Period::Day(DAY), "o", "k", 2)], ..UsageRows::default() };
        match sequence % 10 {
            3 => rows.erasures.push(erasure(&user)),
            5 => rows.imported.push(row(Period::Total, "o", "k", sequence)),
            7 => rows.revoked_keys.push(UsageKeyName { id: sequence.to_string(), name: "old".to_owned() }),
            8 => rows.earlier.push(row(Period::Day(DAY - 9), "o", "k", 1)),
            _ => {}
        }
        let edge = Some(UsageEdge { name: "edge".into(), until_ms: NOW_MS + sequence, ..UsageEdge::default() });
        store.insert(vec![UsageBatch { edge, ..batch(1, sequence, &rows) }], NOW_MS).unwrap();
        if sequence % 5 == 0 {
            maintain(&store, u64::MAX, NOW_MS + 3_600_000, Vec::new());
        }
        if sequence % 4 == 0 {
            let before = (everything(&store), store.head().unwrap().database_id);
            drop(store);
            start_old_version(&directory);
            store = Store::new(directory.clone(), u64::MAX);
            assert!(everything(&store) == before.0, "after {sequence}");
            assert_ne!(store.head().unwrap().database_id, before.1, "the database is derived again");
        }
    }

    let before = everything(&store);
    store.finalize();
    for _ in 0..2 {
        maintain(&store, u64::MAX, NOW_MS, Vec::new());
        assert!(!directory.join("usage.redb").exists() && everything(&store) == before);
        drop(store);
        store = Store::new(directory.clone(), u64::MAX);
    }
}

#[test]
fn a_dump_has_the_months_of_expired_days_once_the_upgrade_is_finalized() {
    for (is_finalized, expected) in [(false, (1, true)), (true, (3, false))] {
        let (_one, theirs) = store();
        let (_other, ours) = store();
        if is_finalized {
            theirs.finalize();
        }
        let rows = vec![row(Period::Hour(HOUR), "o", "k", 1), row(Period::Hour(HOUR - 500 * 24), "o", "k", 2)];
        theirs.insert(vec![added(1, 1, rows)], NOW_MS).unwrap();
        maintain(&theirs, u64::MAX, NOW_MS, Vec::new());
        ours.stage(&mut &*dump(&theirs), "eu").unwrap();
        let question = Question { series: Series::Days, filter: Filter::default(), by: Vec::new(), by_period: false };
        let totals = ours.totals().unwrap();
        let says_deleted = totals.deleted_before(&question, NOW_MS).unwrap().is_some();
        assert_eq!((Row::sum(&totals.query(&question, NOW_MS).unwrap()).requests, says_deleted), expected);
    }
}

#[test]
fn the_version_of_a_range_changes_with_its_totals_only() {
    let (_folder, store) = store();
    let versions = || store.totals().unwrap().versions(Series::Days, &[DAY - 7..DAY, DAY..DAY + 1]);
    let before = versions();
    let late = added(1, 1, vec![row(Period::Hour(HOUR - 24), "o", "k", 1)]);
    store.insert(vec![late.clone()], NOW_MS).unwrap();
    let after = versions();
    assert_eq!([after[0] == before[0], after[1] == before[1]], [false, true]);
    store.insert(vec![late], NOW_MS).unwrap();
    maintain(&store, u64::MAX, NOW_MS, Vec::new());
    assert_eq!(versions(), after, "a repeated batch and a flush change nothing");
}

#[test]
fn a_key_is_found_under_each_organisation_that_it_has_belonged_to() {
    let (_folder, store) = store();
    let hour = Period::Hour(HOUR);
    store.insert(vec![added(1, 1, vec![row(hour, "a", "k", 1), row(hour, "a", "k2", 2), row(hour, "ab", "x", 4)])], NOW_MS).unwrap();
    maintain(&store, u64::MAX, NOW_MS, Vec::new());
    store.insert(vec![added(1, 2, vec![row(hour, "", "k", 8), row(Period::Hour(HOUR - 24), "a", "k", 16)])], NOW_MS).unwrap();
    let key = Some("k".to_owned());
    let organisation = Some("a".to_owned());
    for (filter, expected) in [
        (Filter { key: key.clone(), ..Filter::default() }, 25),
        (Filter { key: key.clone(), from: DAY, ..Filter::default() }, 9),
        (Filter { until: DAY, ..Filter::default() }, 16),
        (Filter { organisation: organisation.clone(), ..Filter::default() }, 19),
        (Filter { organisation: Some(String::new()), ..Filter::default() }, 8),
        (Filter { key, organisation, ..Filter::default() }, 17),
        (Filter { region: Some("us".to_owned()), ..Filter::default() }, 0),
        (Filter { from: DAY, until: 1, ..Filter::default() }, 0),
    ] {
        assert_eq!(requests(&store, Series::Days, filter.clone()), expected, "{filter:?}");
    }
}

#[test]
fn imports_from_redis_count_as_the_largest_of_them() {
    let (folder, store) = store();
    let import = |source, requests| {
        let imported = [Period::Hour(HOUR), Period::Day(DAY), Period::Total].map(|period| row(period, "o", "k", requests)).to_vec();
        batch(source, 1, &UsageRows { imported, ..UsageRows::default() })
    };
    store
        .insert(vec![import(1, 5), added(9, 1, vec![row(Period::Hour(HOUR), "o", "k", 100)]), import(2, 7), import(3, 6)], NOW_MS)
        .unwrap();
    drop(store);
    assert_eq!(all(&Store::new(folder.path().join("usage"), u64::MAX)), [107; 3]);
}

#[test]
fn an_erased_end_user_stays_erased_whenever_the_rows_arrive() {
    let of =
        |user: &str, organisation, day, requests| RollupRow { user: user.to_owned(), ..row(Period::Day(day), organisation, "k", requests) };
    let rows =
        added(1, 1, vec![of("ann", "a", DAY - 1, 1), of("ann", "a", DAY, 2), of("ann", "b", DAY - 1, 4), of("bob", "a", DAY - 1, 8)]);
    let user_digest = blake3::hash(b"ann").as_bytes().to_vec().into();
    let erasures = vec![UsageErasure { user_digest, organisation: Some("a".to_owned()), last_day: DAY - 1 }];
    let erasure = batch(2, 1, &UsageRows { erasures, ..UsageRows::default() });
    for batches in [vec![rows.clone(), erasure.clone()], vec![erasure, rows]] {
        let (_folder, store) = store();
        store.insert(batches, NOW_MS).unwrap();
        assert_eq!((requests(&store, Series::Users, Filter::default()), all(&store)), (14, [0; 3]));
    }
}

#[test]
fn the_log_waits_for_every_node_and_a_full_store_gives_up_hours_before_days() {
    let (_folder, store) = store();
    store.finalize();
    // The size is counted in pages, so each hour fills several.
    let hour = |age| (0..300).map(move |key| row(Period::Hour(HOUR - age), "o", &key.to_string(), u64::from(key == 0)));
    let rows = (0..100).flat_map(hour).chain([row(Period::Hour(HOUR - 500 * 24), "o", "k", 1)]);
    let end = store.insert(vec![added(1, 1, rows.collect())], NOW_MS - 3_600_000).unwrap();
    maintain(&store, u64::MAX, NOW_MS, vec![end, UsageLogPosition::default()]);
    assert_eq!((store.head().unwrap().trimmed, all(&store)), (0, [100, 100, 101]));
    maintain(&store, u64::MAX, NOW_MS, vec![end, end]);
    assert_eq!(store.tail(UsageLogPosition::default()).unwrap().after, Some(end));
    let max_bytes = store.size().unwrap() * 2 / 3;
    maintain(&store, max_bytes, NOW_MS, Vec::new());
    let [hours, days, lifetime] = all(&store);
    assert!((26..60).contains(&hours) && (days, lifetime) == (100, 101) && store.size().unwrap() <= max_bytes, "{hours}");
    maintain(&store, 0, NOW_MS, Vec::new());
    assert_eq!(all(&store), [25, 100, 101], "budgets need these");
}

#[test]
fn a_copy_of_another_store_keeps_what_only_this_one_has_and_a_damaged_one_changes_nothing() {
    let (_one, theirs) = store();
    let (_other, ours) = store();
    let one = |source, requests| added(source, 1, vec![row(Period::Hour(HOUR), "o", "k", requests)]);
    theirs.insert(vec![one(1, 1), one(2, 2)], 0).unwrap();
    maintain(&theirs, u64::MAX, NOW_MS, Vec::new());
    theirs.insert(vec![one(3, 4)], NOW_MS).unwrap();
    ours.insert(vec![one(2, 2), one(4, 8)], NOW_MS).unwrap();
    let dump = dump(&theirs);
    let mut flipped = dump.clone();
    flipped[dump.len() / 2] ^= 1;
    for damaged in [&flipped[..], &dump[..dump.len() - 1], &[]] {
        assert_eq!(ours.replace(&mut &*damaged).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
    assert_eq!(all(&ours), [10; 3]);
    ours.replace(&mut &*dump).unwrap();
    ours.insert(vec![one(1, 1)], NOW_MS).unwrap();
    assert_eq!(all(&ours), [15; 3]);
}

#[test]
fn a_start_with_a_clock_that_is_ahead_deletes_nothing() {
    let (_folder, store) = store();
    let ahead_ms = NOW_MS + 1_000 * 86_400_000;
    // The first round of a new store has nothing to go by, and must not keep later usage out.
    maintain(&store, u64::MAX, ahead_ms, Vec::new());
    maintain(&store, u64::MAX, NOW_MS, Vec::new());
    store.insert(vec![added(1, 1, vec![row(Period::Hour(HOUR - Retention::default().hours), "o", "k", 1)])], NOW_MS).unwrap();
    let mut clock = tidegate_ledger::RetentionClock::new(store.totals().unwrap().retained_ms(Retention::default()).unwrap(), 0);
    maintain(&store, u64::MAX, clock.now(ahead_ms, 1_000), Vec::new());
    assert_eq!(all(&store), [1; 3]);
}

#[test]
fn totals_that_were_imported_without_a_region_count_once_when_regions_import_them_again() {
    let import = |(source, region, requests): (u8, &str, u64)| {
        let imported = vec![RollupRow { region: region.to_owned(), ..row(Period::Total, "o", "k", requests) }];
        batch(source, 1, &UsageRows { imported, ..UsageRows::default() })
    };
    let old = (1, "", 30);
    let eu = (2, "eu", 30);
    let us = (3, "us", 10);
    for (imports, expected) in
        [(vec![old, us], [30, 0]), (vec![old, eu], [30, 30]), (vec![old, us, eu], [40, 30]), (vec![eu, old, us], [40, 30])]
    {
        let (_folder, store) = store();
        store.insert(imports.iter().copied().map(import).collect(), NOW_MS).unwrap();
        let counted =
            [None, Some("eu".to_owned())].map(|region| requests(&store, Series::Lifetime, Filter { region, ..Filter::default() }));
        assert_eq!(counted, expected, "{imports:?}");
    }
}

#[test]
fn a_restore_takes_over_the_totals_of_a_server_and_leaves_those_of_a_mesh() {
    // The edge of the backup and its region, the region of the restoring node, and where the totals are then.
    for (name, before, restoring, after) in [
        (SERVER_EDGE, "local", "eu", "eu"),
        (SERVER_EDGE, "local", "local", "local"),
        (SERVER_EDGE, "us", "eu", "us"),
        ("edge-1", "local", "eu", "local"),
    ] {
        let case = format!("{name} in {before}, restored in {restoring}");
        let in_region = |region: &str, user: &str, requests| {
            let mut row = Row::from(&row(if user.is_empty() { Period::Hour(HOUR) } else { Period::Day(DAY) }, "o", "k", requests));
            row.facets.region = region.into();
            row.facets.user = user.into();
            RollupRow::from(&row)
        };
        let (_old_folder, old) = store();
        let (_new_folder, new) = store();
        let edge = Some(UsageEdge { region: before.into(), name: name.into(), until_ms: NOW_MS, ..UsageEdge::default() });
        let rows = vec![in_region(before, "", 1), in_region(before, "ada", 1), in_region(after, "", 2), in_region(after, "ada", 2)];
        old.insert(vec![UsageBatch { edge, ..added(1, 1, rows) }], NOW_MS).unwrap();
        new.stage(&mut &*dump(&old), restoring).unwrap();

        for series in [Series::Hours, Series::Days, Series::Lifetime, Series::Users] {
            let counts = [None, Some(after.to_owned())].map(|region| requests(&new, series, Filter { region, ..Filter::default() }));
            assert_eq!(counts, [3, 3], "{case}: {series:?}");
        }
        let edges: Vec<_> = new.edges().unwrap().into_iter().map(|edge| (edge.region, edge.stopped)).collect();
        assert_eq!(edges, [(after.to_owned(), name == SERVER_EDGE)], "{case}");
        assert_eq!(new.tail(UsageLogPosition::default()).unwrap().batches.is_empty(), name == SERVER_EDGE, "{case}");
    }
}
