use proptest::prelude::*;

use super::*;
use crate::charge::Ending;
use crate::generation::Generation;
use crate::generation::tests::generation;
use crate::money::Money;

fn record(hour: u64, model: &str, key: &str, charged: i64) -> Generation {
    let charged = Money::from_picodollars(i128::from(charged));
    Generation { created_ms: hour * HOUR_MS + 5, model: model.into(), key: key.into(), charged, ..generation() }
}

#[test]
fn a_generation_counts_in_its_hour_its_day_and_for_ever() {
    let mut rollups = Rollups::default();
    rollups.add(&record(49, "a", "k", 3));
    rollups.add(&record(50, "a", "k", 4));
    rollups.add(&record(50, "b", "other", 5));
    let k = Filter { key: Some("k".to_owned()), ..Filter::default() };
    assert_eq!(rollups.hours(&Filter { from: 50, until: 51, ..k.clone() })[0].totals.charged.picodollars(), 4);
    let day = rollups.days(&Filter { from: 2, until: 3, ..k.clone() });
    assert_eq!((day.len(), day[0].totals.charged.picodollars(), day[0].totals.requests), (1, 7, 2));
    assert_eq!(rollups.total(&k).charged.picodollars(), 7);
    assert_eq!(rollups.total(&Filter::default()).charged.picodollars(), 12);
    rollups.expire(Retention { hours: 1, days: 1 }, 51 * HOUR_MS);
    assert_eq!(rollups.hours(&Filter::default()).len(), 2, "hour 49 is forgotten");
    rollups.expire(Retention { hours: 1, days: 1 }, 300 * HOUR_MS);
    assert!(rollups.days(&Filter::default()).is_empty());
    assert_eq!(rollups.total(&k).charged.picodollars(), 7, "what was spent is never forgotten");
}

#[test]
fn only_streams_have_a_time_to_first_token() {
    let bucket = |streamed, micros| {
        UsageTotals::of(&Generation { streamed, first_token_us: micros, ..generation() }).first_token.iter().position(|count| *count == 1)
    };
    let buckets = [0, 100_000, 100_001, 30_000_000, u64::MAX].map(|micros| bucket(true, Some(micros)));
    assert_eq!(buckets, [0, 0, 1, 10, 11].map(Some));
    assert_eq!((bucket(false, Some(5)), bucket(true, None)), (None, None));
}

#[test]
fn a_request_is_saved_by_a_retry_when_it_completes_after_a_failure() {
    let saved = |ending, outcomes: &[&str]| {
        let failed_over = Addend::has_failed_over(outcomes.iter().copied());
        UsageTotals::of(Addend { ending, failed_over, ..Addend::from(&generation()) }).saved_by_retry
    };
    assert_eq!(saved(Ending::Completed, &["server_error", "success"]), 1);
    assert_eq!(saved(Ending::Completed, &["success"]), 0);
    assert_eq!(saved(Ending::Completed, &["cancelled", "success"]), 0, "a hedge");
    assert_eq!(saved(Ending::Failed, &["server_error", "connect"]), 0);
}

#[test]
fn applications_are_bounded_and_nothing_is_lost() {
    let mut rollups = Rollups::default();
    for number in 0..3 * 1_050 {
        let at_ms = number / 1_050 * DAY_MS;
        rollups.add(&Generation { app_title: Some(number.to_string()), created_ms: at_ms, ..record(1, "a", "k", 1) });
    }
    let lengths = |rollups: &Rollups| [&rollups.hours, &rollups.days].map(|all| all.values().map(Bucket::len).collect::<Vec<_>>());
    assert_eq!(lengths(&rollups), [[1_001; 3], [1_001; 3]]);
    rollups.forget_client_names(2_500);
    assert_eq!(lengths(&rollups), [[1, 1, 1], [1, 1_001, 1_001]]);
    for rows in [rollups.hours(&Filter::default()), rollups.days(&Filter::default())] {
        assert_eq!(Row::sum(&rows).requests, 3 * 1_050);
    }
}

#[test]
fn groups_are_sorted_and_hold_what_was_asked() {
    let mut rollups = Rollups::default();
    for (model, key) in [("b", "x"), ("a", "y"), ("a", "x")] {
        rollups.add(&record(1, model, key, 1));
    }
    let groups = Row::grouped(rollups.days(&Filter::default()), &[Facet::Model]);
    let shown: Vec<(&str, &str, u64)> = groups.iter().map(|row| (&*row.facets.model, &*row.facets.key, row.totals.requests)).collect();
    assert_eq!(shown, [("a", "", 2), ("b", "", 1)]);
}

proptest! {
    #[test]
    fn many_at_once_are_counted_as_one_after_the_other(
        records in proptest::collection::vec((49u64..51, 0usize..12, 0usize..3, any::<i64>(), any::<bool>(), 0usize..3), 0..80),
        looked in any::<bool>(),
        elsewhere in any::<bool>(),
    ) {
        // As on an edge: an endpoint or a key usually has the same text at the same address.
        let endpoints = std::array::from_fn::<Arc<str>, 12, _>(|at| format!("e{at}").into());
        let keys = ["k", "l", "m"].map(Arc::<str>::from);
        let base = generation();
        let records: Vec<Generation> = records
            .into_iter()
            .map(|(hour, endpoint, key, charged, apart, app)| {
                let charged = Money::from_picodollars(i128::from(charged));
                let key = if apart { keys[key].to_string().into() } else { Arc::clone(&keys[key]) };
                let app_title = [None, Some("app".to_owned()), Some("ppa".to_owned())][app].clone();
                Generation { created_ms: hour * HOUR_MS, endpoint: Arc::clone(&endpoints[endpoint]), key, charged, app_title, ..base.clone() }
            })
            .collect();
        let mut together = RunningTotals::default();
        let mut alone = Rollups::default();
        let (first, last) = records.split_at(records.len() / 2);
        first.iter().for_each(|record| together.add(record));
        if looked {
            together.rollups();
        }
        if elsewhere {
            let mut more = RecentTotals::default();
            last.iter().for_each(|record| more.add(record));
            together.take(&mut more);
            together.take(&mut more);
        } else {
            last.iter().for_each(|record| together.add(record));
        }
        records.iter().for_each(|record| alone.add(record));
        let sorted = |rollups: &Rollups| Row::grouped(rollups.rows(), &Facet::ALL);
        prop_assert_eq!(sorted(together.rollups()), sorted(&alone));
    }
}

#[test]
fn a_full_table_of_what_was_added_loses_nothing() {
    let mut running = RunningTotals::default();
    // Each record has its own copies of the names.
    let records: Vec<Generation> = (0..5_000).map(|_| record(1, "a", "k", 1)).collect();
    records.iter().for_each(|record| running.add(record));
    assert_eq!(running.rollups().total(&Filter::default()).requests, 5_000);
    assert_eq!(running.rollups().len(), 3);
}

proptest! {
    #[test]
    fn records_hours_days_and_totals_have_one_sum(
        records in proptest::collection::vec((0u64..100, 0usize..3, 0usize..3, any::<i64>()), 0..60),
    ) {
        let mut rollups = Rollups::default();
        let mut exact = UsageTotals::default();
        for (hour, model, key, charged) in records {
            let record = record(hour, ["a", "b", "c"][model], ["x", "y", "z"][key], charged);
            exact += UsageTotals::of(&record);
            rollups.add(&record);
        }
        prop_assert_eq!(Row::sum(&rollups.hours(&Filter::default())), exact);
        prop_assert_eq!(Row::sum(&rollups.days(&Filter::default())), exact);
        prop_assert_eq!(rollups.total(&Filter::default()), exact);
        prop_assert_eq!(Row::sum(&Row::grouped(rollups.days(&Filter::default()), &[Facet::Key])), exact);
        // Rows that are written out and read back give the same totals.
        let mut again = Rollups::default();
        for row in rollups.rows() {
            again.merge(row);
        }
        let sorted = |rollups: &Rollups| Row::grouped(rollups.rows(), &Facet::ALL);
        prop_assert_eq!(sorted(&again), sorted(&rollups));
    }
}

#[test]
fn only_errors_of_the_gateway_and_of_providers_lower_availability() {
    use crate::Ending::{Cancelled, Completed, Cut, Failed};
    let mut totals = UsageTotals::default();
    assert_eq!(totals.availability(), None);
    let good = [(Completed, ""), (Completed, "tool_error"), (Cancelled, "cancelled"), (Failed, "invalid_request"), (Cut, "authentication")];
    for (ending, error_type) in good.into_iter().chain([(Failed, "timeout"), (Cut, "provider_unavailable")]) {
        totals += UsageTotals::of(Addend { ending, error_type, ..Addend::from(&generation()) });
    }
    totals.unavailable = 1;
    assert_eq!((totals.server_errors(), totals.availability()), (3, Some(0.625)));
}
