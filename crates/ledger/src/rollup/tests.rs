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

fn row(record: &Generation) -> Row {
    Row { period: Period::hour_of(record.created_ms), facets: Facets::of(record), totals: UsageTotals::of(record) }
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
        let failed_over = Addend::has_failed_over(outcomes.iter().enumerate().map(|(at, outcome)| (at as u8 + 1, *outcome)));
        UsageTotals::of(Addend { ending, failed_over, ..Addend::from(&generation()) }).saved_by_retry
    };
    assert_eq!(saved(Ending::Completed, &["server_error", "success"]), 1);
    assert_eq!(saved(Ending::Completed, &["success"]), 0);
    assert_eq!(saved(Ending::Completed, &["success", "cancelled"]), 0, "a second attempt that lost");
    assert_eq!(saved(Ending::Completed, &["cancelled", "success"]), 1, "one that overtook a silent attempt");
    assert_eq!(saved(Ending::Failed, &["server_error", "connect"]), 0);
}

#[test]
fn applications_are_bounded_and_nothing_is_lost() {
    let mut running = RunningTotals::default();
    for day in 0..3 {
        for number in 0..1_050 {
            running.add(&Generation { app_title: Some(format!("{day}-{number}")), created_ms: day * DAY_MS, ..record(1, "a", "k", 1) });
        }
        let rows = Row::grouped(running.drain(), &Facet::ALL);
        assert_eq!((rows.len(), Row::sum(&rows).requests), (1_001, 1_050));
    }
}

#[test]
fn groups_are_sorted_and_hold_what_was_asked() {
    let rows = [("b", "x"), ("a", "y"), ("a", "x")].map(|(model, key)| row(&record(1, model, key, 1)));
    let groups = Row::grouped(rows, &[Facet::Model]);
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
        let mut drained = Vec::new();
        let (first, last) = records.split_at(records.len() / 2);
        first.iter().for_each(|record| together.add(record));
        if looked {
            drained.extend(together.drain());
        }
        if elsewhere {
            let mut more = RecentTotals::default();
            last.iter().for_each(|record| more.add(record));
            together.take(&mut more);
            together.take(&mut more);
        } else {
            last.iter().for_each(|record| together.add(record));
        }
        drained.extend(together.drain());
        prop_assert_eq!(Row::grouped(drained, &Facet::ALL), Row::grouped(records.iter().map(row), &Facet::ALL));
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
