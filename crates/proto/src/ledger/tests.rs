use proptest::prelude::*;
use prost::Message;
use tidegate_ledger::testing::record;
use tidegate_ledger::{Facets, Period, Row, UsageTotals};

use super::*;

#[test]
fn a_record_comes_back_whole() {
    let bytes = v1::GenerationRecord::from(&record()).encode_to_vec();
    let read = v1::GenerationRecord::decode(bytes.as_slice()).unwrap();
    let again = Generation::try_from(read).unwrap();
    // Every field is shown, so that one that is forgotten in a conversion is seen here.
    assert_eq!(format!("{again:?}"), format!("{:?}", record()));
}

#[test]
fn what_a_newer_version_wrote_is_reported() {
    let newer = v1::GenerationRecord { ending: "paused".to_owned(), ..(&record()).into() };
    assert!(matches!(Generation::try_from(newer), Err(RecordError::Unknown { what: "ending", .. })));
}

#[test]
fn a_sum_comes_back_whole() {
    for period in [Period::Hour(3), Period::Day(4), Period::Total] {
        let row = Row { period, facets: Facets::of(&record()), totals: UsageTotals::of(&record()) };
        let bytes = v1::RollupRow::from(&row).encode_to_vec();
        assert_eq!(Row::from(&v1::RollupRow::decode(bytes.as_slice()).unwrap()), row);
    }
    let empty = Row { period: Period::Total, facets: Facets::default(), totals: UsageTotals::default() };
    assert_eq!(Row::from(&v1::RollupRow::from(&empty)), empty);
}

proptest! {
    #[test]
    fn amounts_are_exact(high in any::<i64>(), low in 0i128..1_000_000_000_000) {
        let amount = Money::from_picodollars(i128::from(high / 1_000) * PICO + low * i128::from(high.signum()));
        prop_assert_eq!(Money::from(&v1::Amount::from(amount)), amount);
    }
}
