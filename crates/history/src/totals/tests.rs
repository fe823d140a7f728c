use tempfile::TempDir;
use tidegate_ledger::{Facets, Filter, Money, UsageTotals};

use super::keys::Format;
use super::schema::{first_day_of, month_of};
use super::*;

/// 2026-12-13.
const DAY: u32 = 20_800;
const NOW_MS: u64 = (DAY as u64 * 24 + 12) * 3_600_000;

fn open() -> (TempDir, Totals) {
    let folder = tempfile::tempdir().unwrap();
    let totals = Totals::open(&folder.path().join("totals.db")).unwrap();
    (folder, totals)
}

fn add(totals: &Totals, feed: Feed, rows: &[Row]) {
    let mut staged = Staged::default();
    for row in rows {
        staged.push_row(feed, row);
    }
    totals.add(&staged).unwrap();
}

fn flush(totals: &Totals) {
    totals.write(|writer| writer.flush()).unwrap();
}

fn expire(totals: &Totals, days: u32) {
    let round = |writer: &mut Writer<'_>| {
        writer.retain(Retention { hours: 24, days }, NOW_MS);
        writer.delete_expired()
    };
    while totals.write(round).unwrap() {}
}

fn row(period: Period, user: &str, organisation: &str, requests: u64) -> Row {
    let facets = Facets { organisation: organisation.into(), key: "k".into(), user: user.into(), ..Facets::default() };
    Row { period, facets, totals: UsageTotals { requests, ..UsageTotals::default() } }
}

fn between(series: Series, from: u32, until: u32) -> Question {
    Question { series, filter: Filter { from, until, ..Filter::default() }, by: Vec::new(), by_period: false }
}

fn requests(totals: &Totals, question: &Question) -> u64 {
    Row::sum(&totals.query(question, NOW_MS).unwrap()).requests
}

/// Rows of 100 days, whose amounts exceed 64 bits when added up.
fn random_rows(random: &mut fastrand::Rng, series: Series) -> Vec<Row> {
    let draw = |_| {
        let mut facets = Facets::default();
        for facet in series.facets() {
            *facets.get_mut(*facet) = ["", "a", "ab"][random.usize(..3)].into();
        }
        let hour = Period::Hour(DAY * 24 + 12 - random.u32(..2_400));
        let charged = Money::from_picodollars(random.i128(0..1 << 66));
        let totals = UsageTotals { requests: random.u64(1..1_000), charged, ..UsageTotals::default() };
        Row { period: if series == Series::Hours { hour } else { hour.day() }, facets, totals }
    };
    (0..300).map(draw).collect()
}

fn random_question(random: &mut fastrand::Rng) -> Question {
    let series = Series::ALL[random.usize(..Series::ALL.len())];
    let mut name = || [None, None, None, None, Some(""), Some("a")][random.usize(..6)].map(str::to_owned);
    let mut filter = Filter { key: name(), organisation: name(), workspace: name(), region: name(), user: name(), from: 0, until: 0 };
    if series != Series::Users {
        filter.user = None;
    }
    for bound in [&mut filter.from, &mut filter.until] {
        let day = [0, DAY + 1, DAY - random.u32(..100), first_day_of(month_of(DAY) - random.u32(..4))][random.usize(..4)];
        *bound = if series == Series::Hours { day * 24 } else { day };
    }
    let by = (0..random.usize(..4)).map(|_| series.facets()[random.usize(..series.facets().len())]).collect();
    Question { series, filter, by, by_period: random.bool() }
}

#[test]
fn every_question_has_the_sum_of_the_plain_rows_from_memory_from_the_database_and_after_an_export() {
    let mut random = fastrand::Rng::with_seed(7);
    let [hours, users, items] = [Series::Hours, Series::Users, Series::Items].map(|series| random_rows(&mut random, series));
    let add_all = |totals: &Totals| {
        for (feed, rows) in [(Feed::REQUESTS, &hours), (Feed::USERS, &users), (Feed::ITEMS, &items)] {
            add(totals, feed, rows);
        }
    };
    let mut check = |totals: &Totals, times: usize| {
        let mut with_rows = 0;
        for _ in 0..300 {
            let question = random_question(&mut random);
            let Question { series, filter, by, by_period } = &question;
            let rows = match series {
                Series::Hours | Series::Days | Series::Lifetime => &hours,
                Series::Users => &users,
                Series::Items => &items,
            };
            let period = |row: &Row| if *series == Series::Hours { row.period } else { series.period(row.period.day().number()) };
            let sent = rows.iter().cycle().take(rows.len() * times).map(|row| Row { period: period(row), ..row.clone() });
            let wanted =
                sent.filter(|row| filter.wants(row)).map(|row| if *by_period { row } else { Row { period: Period::Total, ..row } });
            let expected = Row::grouped(wanted, by);

            let mut found = totals.query(&question, NOW_MS).unwrap();
            found.sort_by(|a, b| (a.period, &a.facets).cmp(&(b.period, &b.facets)));
            assert!(found == expected, "{question:?}");
            let mut chunks = Vec::new();
            let visit = |reader: &Reader<'_>, mut scans: Vec<Scan<'_>>| {
                scans.remove(0).visit(reader, 5, &mut |rows| {
                    assert!(rows.len() <= 5);
                    chunks.extend(rows);
                    Ok(())
                })
            };
            totals.scan(std::slice::from_ref(&question), NOW_MS, visit).unwrap();
            assert!(Row::grouped(chunks, by) == expected, "in chunks: {question:?}");
            with_rows += usize::from(!expected.is_empty());
        }
        assert!(with_rows > 150, "{with_rows}");
    };

    let totals = Totals::in_memory().unwrap();
    for times in [1, 2] {
        add_all(&totals);
        check(&totals, times);
        flush(&totals);
        check(&totals, times);
    }
    for format in [Format::V1, Format::V2] {
        let (_folder, copy) = open();
        let mut staged = Staged::default();
        totals.read(|reader| reader.export(format, &mut |key, value| staged.push_exported(format, key, value).map(drop))).unwrap();
        copy.add(&staged).unwrap();
        flush(&copy);
        check(&copy, 2);
    }
}

#[test]
fn months_outlast_their_days_and_a_question_about_deleted_days_says_so() {
    let (_folder, totals) = open();
    let month = first_day_of(month_of(DAY) - 15);
    let next = first_day_of(month_of(DAY) - 14);
    for (day, count) in [(month, 1), (next - 1, 2), (next, 4), (DAY, 8)] {
        add(&totals, Feed::REQUESTS, &[row(Period::Hour(day * 24), "", "o", count)]);
        add(&totals, Feed::USERS, &[row(Period::Day(day), "ann", "o", count)]);
    }
    flush(&totals);
    assert_eq!(totals.deleted_before(&between(Series::Days, month + 1, next), NOW_MS).unwrap(), None);
    expire(&totals, 400);

    for series in [Series::Days, Series::Users] {
        let deleted = Some(Period::Day(DAY - 400));
        for (question, expected) in [
            (between(series, month, next), (3, None)),
            (between(series, 0, 0), (15, None)),
            (between(series, month + 1, 0), (12, deleted)),
            (between(series, month, next - 1), (0, deleted)),
            (Question { by_period: true, ..between(series, 0, 0) }, (8, deleted)),
            (between(series, 5, month - 40), (0, None)),
        ] {
            assert_eq!((requests(&totals, &question), totals.deleted_before(&question, NOW_MS).unwrap()), expected, "{question:?}");
        }
    }
}

#[test]
fn days_that_were_deleted_before_there_were_months_are_known_by_the_lifetime_totals() {
    for (lifetime, expected) in [(5, None), (6, Some(Period::Day(DAY - 3)))] {
        let (_folder, totals) = open();
        for row in [row(Period::Day(DAY - 3), "", "o", 5), row(Period::Total, "", "o", lifetime)] {
            add(&totals, Feed::of_period(row.period), &[row]);
        }
        flush(&totals);
        totals.write(|writer| writer.note_deleted_days()).unwrap();
        assert_eq!(totals.deleted_before(&between(Series::Days, 0, 0), NOW_MS).unwrap(), expected);
        assert_eq!(totals.deleted_before(&between(Series::Days, DAY - 3, 0), NOW_MS).unwrap(), None);
    }
}

#[test]
fn an_erasure_reaches_months_and_the_files_and_spares_later_days_and_other_organisations() {
    let (folder, totals) = open();
    let rows = [("ann-1234", "a", DAY - 500, 1), ("ann-1234", "a", DAY - 1, 2), ("ann-1234", "a", DAY, 4), ("ann-1234", "b", DAY - 1, 8)];
    add(&totals, Feed::USERS, &rows.map(|(user, organisation, day, count)| row(Period::Day(day), user, organisation, count)));
    add(&totals, Feed::USERS, &[row(Period::Day(DAY), "bob", "a", 16)]);
    flush(&totals);
    expire(&totals, 400);
    let is_in_files = || {
        let mut files = std::fs::read_dir(folder.path()).unwrap().map(|entry| std::fs::read(entry.unwrap().path()).unwrap());
        files.any(|bytes| bytes.windows(8).any(|text| text == b"ann-1234"))
    };

    for (organisation, last_day, left, is_named) in [(Some("c"), DAY, 31, true), (Some("a"), DAY - 1, 28, true), (None, DAY, 16, false)] {
        totals.write(|writer| writer.erase(&|name| name == "ann-1234", organisation, last_day)).unwrap();
        totals.purge().unwrap();
        assert_eq!(requests(&totals, &between(Series::Users, 0, 0)), left);
        assert_eq!(totals.end_users(|name| name != "bob").unwrap().len(), usize::from(is_named));
        assert_eq!(is_in_files(), is_named);
    }
}

#[test]
fn a_seal_keeps_later_rows_out_of_a_flush_and_a_failed_flush_loses_nothing() {
    let (folder, totals) = open();
    let one = |count| [row(Period::Hour(DAY * 24), "", "o", count)];
    add(&totals, Feed::REQUESTS, &one(1));
    let seal = totals.seal();
    add(&totals, Feed::REQUESTS, &one(2));
    let all = between(Series::Lifetime, 0, 0);
    let failed = totals.write(|writer| {
        writer.flush()?;
        assert_eq!(requests(&totals, &all), 3, "readers see the last commit during a flush");
        Err::<(), _>(io::ErrorKind::StorageFull.into())
    });
    assert!(failed.is_err());
    totals.write(|writer| writer.flush_until(seal)).unwrap();
    assert_eq!(requests(&totals, &all), 3);
    drop(totals);
    assert_eq!(requests(&Totals::open(&folder.path().join("totals.db")).unwrap(), &all), 1);
}

#[test]
fn readers_count_each_row_once_while_it_is_flushed() {
    for (_folder, totals) in [open(), (tempfile::tempdir().unwrap(), Totals::in_memory().unwrap())] {
        let added = std::sync::atomic::AtomicU64::new(0);
        let load = || added.load(std::sync::atomic::Ordering::SeqCst);
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| {
                for _ in 0..50 {
                    add(&totals, Feed::REQUESTS, &[row(Period::Hour(DAY * 24), "", "o", 1)]);
                    added.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
                    flush(&totals);
                }
            });
            while !writer.is_finished() {
                let before = load();
                let counted = requests(&totals, &between(Series::Days, 0, 0));
                assert!((before..=load() + 1).contains(&counted), "{counted} after {before}");
            }
        });
    }
}
