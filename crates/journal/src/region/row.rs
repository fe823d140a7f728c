//! One row of usage totals as fields of a Redis hash.
//!
//! Counters of Redis are 64-bit integers. Money is therefore two of them: whole micro-dollars, and the pico-dollars below one, so that
//! nothing is rounded and nothing overflows before nine trillion dollars or nine trillion records.

use std::collections::HashMap;

use prost::Message;
use tidegate_ledger::{Facets, Money, Period, Row, UsageTotals};
use tidegate_proto::v1::{Amount, RollupRow};

/// The field that says what a sum is over; its counters begin with it.
pub(super) fn prefix(facets: &Facets) -> String {
    let over = over(facets);
    blake3::hash(&over).to_hex()[..24].to_owned()
}

/// What a sum is over, as bytes. Every version must write the same bytes, the 5 empty amounts included, or it would begin a second row.
pub(super) fn over(facets: &Facets) -> Vec<u8> {
    let names = RollupRow::from(&Row { period: Period::Total, facets: facets.clone(), totals: UsageTotals::default() });
    let zero = Some(Amount::default());
    RollupRow { cost: zero, upstream: zero, fee: zero, charged: zero, own_key_cost: zero, ..names }.encode_to_vec()
}

/// The counters that are not zero.
pub(super) fn counters(totals: &UsageTotals) -> Vec<(String, i64)> {
    let count = |name: &str, value: u64| (name.to_owned(), i64::try_from(value).unwrap_or(i64::MAX));
    let mut counters = vec![
        count(":r", totals.requests),
        count(":f", totals.failed),
        count(":x", totals.cancelled),
        count(":b", totals.cut),
        count(":o", totals.own_key),
        count(":p", totals.prompt_tokens),
        count(":c", totals.completion_tokens),
        count(":n", totals.reasoning_tokens),
        count(":h", totals.cached_tokens),
        count(":w", totals.cache_write_tokens),
        count(":s", totals.saved_by_retry),
        count(":e", totals.client_errors),
    ];
    let buckets = totals.first_token.iter().enumerate().filter(|(_, streams)| **streams != 0);
    counters.extend(buckets.map(|(bucket, streams)| count(&format!(":t{bucket}"), *streams)));
    for (name, amount) in [
        ("$c", totals.cost),
        ("$u", totals.upstream),
        ("$f", totals.fee),
        ("$t", totals.charged),
        ("$o", totals.own_key_cost),
        ("$e", totals.estimated),
        ("$s", totals.cache_savings),
    ] {
        let micros = amount.picodollars().div_euclid(PICO);
        let rest = amount.picodollars().rem_euclid(PICO);
        counters.push((name.to_owned(), i64::try_from(micros).unwrap_or(i64::MAX)));
        counters.push((format!("{name}."), i64::try_from(rest).unwrap_or(i64::MAX)));
    }
    counters.retain(|(_, amount)| *amount != 0);
    counters
}

/// The totals of one hash.
pub(super) fn rows_of(period: Period, fields: &HashMap<Vec<u8>, Vec<u8>>) -> Vec<Row> {
    let mut rows = Vec::new();
    for (prefix, over) in fields.iter().filter(|(field, _)| !field.contains(&b':') && !field.contains(&b'$')) {
        let Ok(row) = RollupRow::decode(over.as_slice()) else { continue };
        let number = |name: &str| -> i64 {
            let field = [prefix.as_slice(), name.as_bytes()].concat();
            fields.get(field.as_slice()).and_then(|value| std::str::from_utf8(value).ok()?.parse().ok()).unwrap_or(0)
        };
        let count = |name: &str| u64::try_from(number(name)).unwrap_or(0);
        let money = |name: &str| {
            let rest = number(&format!("{name}."));
            Money::from_picodollars(i128::from(number(name)) * PICO + i128::from(rest))
        };
        let totals = UsageTotals {
            requests: count(":r"),
            failed: count(":f"),
            cancelled: count(":x"),
            cut: count(":b"),
            client_errors: count(":e"),
            // Redis gets only what has a record.
            unavailable: 0,
            quantity: 0,
            own_key: count(":o"),
            prompt_tokens: count(":p"),
            completion_tokens: count(":c"),
            reasoning_tokens: count(":n"),
            cached_tokens: count(":h"),
            cache_write_tokens: count(":w"),
            cost: money("$c"),
            upstream: money("$u"),
            fee: money("$f"),
            charged: money("$t"),
            estimated: money("$e"),
            own_key_cost: money("$o"),
            saved_by_retry: count(":s"),
            cache_savings: money("$s"),
            first_token: std::array::from_fn(|bucket| count(&format!(":t{bucket}"))),
        };
        rows.push(Row { period, facets: Row::from(&row).facets, totals });
    }
    rows
}

/// Pico-dollars in a micro-dollar.
const PICO: i128 = 1_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sum_comes_back_from_its_fields_to_the_pico_dollar() {
        let facets = Facets { model: "a:b$c".into(), key: "k".into(), ..Facets::default() };
        let amount = Money::from_picodollars;
        let totals = UsageTotals {
            requests: 3,
            cut: 1,
            client_errors: 1,
            prompt_tokens: 9,
            charged: amount(12_345_678),
            cost: amount(-7),
            fee: amount(999_999),
            saved_by_retry: 2,
            cache_savings: amount(-5),
            first_token: std::array::from_fn(|bucket| bucket as u64),
            ..UsageTotals::default()
        };
        let prefix = prefix(&facets);
        let over = over(&facets);
        let texts = counters(&totals).into_iter().map(|(name, value)| (format!("{prefix}{name}"), value.to_string()));
        let mut fields: HashMap<Vec<u8>, Vec<u8>> = texts.map(|(name, value)| (name.into(), value.into())).collect();
        assert!(over.ends_with(b"\xaa\x01\0\xb2\x01\0\xba\x01\0\xc2\x01\0\xca\x01\0"), "as released versions write it");
        fields.insert(prefix.into(), over);
        assert_eq!(rows_of(Period::Day(3), &fields), [Row { period: Period::Day(3), facets, totals }]);
    }
}
