//! Converts usage totals to and from protobuf.

use std::sync::Arc;

use tidegate_ledger::{Facets, Money, Period, Row, UsageTotals};

use super::money;
use crate::v1;

/// The counts alone.
impl From<&UsageTotals> for v1::RollupRow {
    fn from(totals: &UsageTotals) -> Self {
        let amount = |amount: Money| (amount != Money::ZERO).then(|| amount.into());
        let buckets = totals.first_token.iter().rposition(|count| *count != 0).map_or(0, |last| last + 1);
        Self {
            requests: totals.requests,
            failed: totals.failed,
            cancelled: totals.cancelled,
            cut: totals.cut,
            client_errors: totals.client_errors,
            unavailable: totals.unavailable,
            quantity: totals.quantity,
            own_key: totals.own_key,
            saved_by_retry: totals.saved_by_retry,
            prompt_tokens: totals.prompt_tokens,
            completion_tokens: totals.completion_tokens,
            reasoning_tokens: totals.reasoning_tokens,
            cached_tokens: totals.cached_tokens,
            cache_write_tokens: totals.cache_write_tokens,
            cost: amount(totals.cost),
            upstream: amount(totals.upstream),
            fee: amount(totals.fee),
            charged: amount(totals.charged),
            own_key_cost: amount(totals.own_key_cost),
            cache_savings: amount(totals.cache_savings),
            first_token: totals.first_token[..buckets].to_vec(),
            ..Self::default()
        }
    }
}

impl From<&v1::RollupRow> for UsageTotals {
    fn from(row: &v1::RollupRow) -> Self {
        Self {
            requests: row.requests,
            failed: row.failed,
            cancelled: row.cancelled,
            cut: row.cut,
            client_errors: row.client_errors,
            unavailable: row.unavailable,
            quantity: row.quantity,
            own_key: row.own_key,
            saved_by_retry: row.saved_by_retry,
            prompt_tokens: row.prompt_tokens,
            completion_tokens: row.completion_tokens,
            reasoning_tokens: row.reasoning_tokens,
            cached_tokens: row.cached_tokens,
            cache_write_tokens: row.cache_write_tokens,
            cost: money(row.cost.as_ref()),
            upstream: money(row.upstream.as_ref()),
            fee: money(row.fee.as_ref()),
            charged: money(row.charged.as_ref()),
            own_key_cost: money(row.own_key_cost.as_ref()),
            cache_savings: money(row.cache_savings.as_ref()),
            first_token: std::array::from_fn(|bucket| row.first_token.get(bucket).copied().unwrap_or(0)),
        }
    }
}

/// The counts in the bytes of a `RollupRow`, like decoding and converting it. `None` if they are damaged.
///
/// The report of a year reads a million rows, and the generated code takes several times as long.
pub fn totals_in(mut row: &[u8]) -> Option<UsageTotals> {
    let mut totals = UsageTotals::default();
    while !row.is_empty() {
        let (field, number, mut bytes) = next_field(&mut row)?;
        match field {
            11 => totals.requests = number,
            12 => totals.failed = number,
            13 => totals.cancelled = number,
            14 => totals.cut = number,
            15 => totals.own_key = number,
            16 => totals.prompt_tokens = number,
            17 => totals.completion_tokens = number,
            18 => totals.reasoning_tokens = number,
            19 => totals.cached_tokens = number,
            20 => totals.cache_write_tokens = number,
            21 => totals.cost = amount_in(bytes)?,
            22 => totals.upstream = amount_in(bytes)?,
            23 => totals.fee = amount_in(bytes)?,
            24 => totals.charged = amount_in(bytes)?,
            25 => totals.own_key_cost = amount_in(bytes)?,
            26 => totals.saved_by_retry = number,
            27 => totals.cache_savings = amount_in(bytes)?,
            28 => totals.first_token.iter_mut().zip(std::iter::from_fn(|| varint(&mut bytes))).for_each(|(bucket, count)| *bucket = count),
            30 => totals.client_errors = number,
            31 => totals.unavailable = number,
            34 => totals.quantity = number,
            _ => {}
        }
    }
    Some(totals)
}

fn amount_in(mut bytes: &[u8]) -> Option<Money> {
    let mut amount = v1::Amount::default();
    while !bytes.is_empty() {
        let (field, zigzag, _) = next_field(&mut bytes)?;
        *(if field == 1 { &mut amount.dollars } else { &mut amount.picodollars }) = (zigzag >> 1) as i64 ^ -((zigzag & 1) as i64);
    }
    Some((&amount).into())
}

/// The number of a field, and its value as a number or as bytes. A row has no other wire types.
#[inline]
fn next_field<'a>(message: &mut &'a [u8]) -> Option<(u64, u64, &'a [u8])> {
    let (key, number) = (varint(message)?, varint(message)?);
    match key & 7 {
        0 => Some((key >> 3, number, &[])),
        2 => Some((key >> 3, 0, message.split_off(..usize::try_from(number).ok()?)?)),
        _ => None,
    }
}

#[inline]
fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

impl From<&Row> for v1::RollupRow {
    fn from(row: &Row) -> Self {
        let facets = &row.facets;
        Self {
            period: v1::RollupPeriod::from(row.period).into(),
            number: row.period.number(),
            model: facets.model.to_string(),
            provider: facets.provider.to_string(),
            endpoint: facets.endpoint.to_string(),
            key: facets.key.to_string(),
            organisation: facets.organisation.to_string(),
            workspace: facets.workspace.to_string(),
            app: facets.app.to_string(),
            region: facets.region.to_string(),
            user: facets.user.to_string(),
            tags: facets.tags.to_string(),
            item: facets.item.to_string(),
            ..Self::from(&row.totals)
        }
    }
}

impl From<&v1::RollupRow> for Row {
    fn from(row: &v1::RollupRow) -> Self {
        let shared = |text: &str| if text.is_empty() { Arc::default() } else { Arc::<str>::from(text) };
        Self {
            period: row.period().numbered(row.number),
            facets: Facets {
                model: shared(&row.model),
                provider: shared(&row.provider),
                endpoint: shared(&row.endpoint),
                key: shared(&row.key),
                organisation: shared(&row.organisation),
                workspace: shared(&row.workspace),
                app: shared(&row.app),
                region: shared(&row.region),
                user: shared(&row.user),
                tags: shared(&row.tags),
                item: shared(&row.item),
            },
            totals: row.into(),
        }
    }
}

impl From<Period> for v1::RollupPeriod {
    fn from(period: Period) -> Self {
        match period {
            Period::Total => Self::Total,
            Period::Hour(_) => Self::Hour,
            Period::Day(_) => Self::Day,
        }
    }
}

impl v1::RollupPeriod {
    /// The hour or day of this number, or all time.
    pub fn numbered(self, number: u32) -> Period {
        match self {
            Self::Total => Period::Total,
            Self::Hour => Period::Hour(number),
            Self::Day => Period::Day(number),
        }
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn totals_are_read_from_bytes_as_the_generated_code_reads_them() {
        let amount = |picodollars: i128| Money::from_picodollars(picodollars);
        let totals = UsageTotals {
            requests: u64::MAX,
            failed: 2,
            cancelled: 3,
            cut: 4,
            client_errors: 5,
            unavailable: 6,
            quantity: 7,
            own_key: 8,
            saved_by_retry: 9,
            prompt_tokens: 1 << 40,
            completion_tokens: 11,
            reasoning_tokens: 12,
            cached_tokens: 13,
            cache_write_tokens: 14,
            cost: amount(1 << 70),
            upstream: amount(16),
            fee: amount(17_000_000_000_000),
            charged: amount(18),
            own_key_cost: amount(19),
            cache_savings: amount(-20_000_000_000_001),
            first_token: std::array::from_fn(|bucket| 200 * (bucket as u64 % 11)),
        };
        let row = Row { period: Period::Day(3), facets: Facets { model: "m".into(), tags: "a=b".into(), ..Facets::default() }, totals };
        let bytes = v1::RollupRow::from(&row).encode_to_vec();
        assert_eq!(
            (totals_in(&bytes), totals_in(&bytes[..bytes.len() - 1]), totals_in(&[])),
            (Some(totals), None, Some(UsageTotals::default()))
        );
    }
}
