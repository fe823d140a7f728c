//! Reads and writes encoded rows of usage totals without allocating.
//!
//! Every control node adds up every row of the mesh, and the report of a year reads a million. The generated code takes several times as long.
//! This crate is optimized for size, so the functions are `inline` to be compiled with their callers.

use std::io;

use prost::Message;
use tidegate_ledger::{Facet, Money, Period, UsageTotals};

use crate::v1;

/// A `RollupRow` whose names stay in the bytes that it was read from.
pub struct BorrowedRow<'a> {
    /// Its hour or day.
    pub period: Period,
    /// Its counts.
    pub totals: UsageTotals,
    /// By the discriminant of their facet.
    names: [&'a [u8]; Facet::COUNT],
}

/// The lists of `UsageRows` that grow with traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowList {
    /// `UsageRows::added`.
    Added,
    /// `UsageRows::line_items`.
    LineItems,
}

impl v1::UsageRows {
    /// Calls `visit` for each row of a [`RowList`] in an encoded message, and returns the other fields.
    pub fn visit(mut encoded: &[u8], mut visit: impl FnMut(RowList, &BorrowedRow<'_>) -> io::Result<()>) -> io::Result<Self> {
        let damaged = || io::Error::new(io::ErrorKind::InvalidData, "a batch of usage is damaged");
        let mut others = Self::default();
        while !encoded.is_empty() {
            let start = encoded;
            match next_field(&mut encoded).ok_or_else(damaged)? {
                (1, _, row) => visit(RowList::Added, &BorrowedRow::read(row).ok_or_else(damaged)?)?,
                (6, _, row) => visit(RowList::LineItems, &BorrowedRow::read(row).ok_or_else(damaged)?)?,
                _ => others.merge(&start[..start.len() - encoded.len()]).map_err(|_| damaged())?,
            }
        }
        Ok(others)
    }
}

impl<'a> BorrowedRow<'a> {
    /// Empty if the row has none.
    #[inline]
    pub fn name(&self, facet: Facet) -> &'a [u8] {
        self.names[facet as usize]
    }

    #[inline]
    fn read(row: &'a [u8]) -> Option<Self> {
        let mut kind = 0;
        let mut period = 0;
        let mut names = [&row[..0]; _];
        let mut totals = UsageTotals::default();
        read_totals(row, &mut totals, |field, number, bytes| {
            let facet = match field {
                1 => return kind = number as i32,
                2 => return period = number as u32,
                3 => Facet::Model,
                4 => Facet::Provider,
                5 => Facet::Endpoint,
                6 => Facet::Key,
                7 => Facet::Organisation,
                8 => Facet::Workspace,
                9 => Facet::App,
                10 => Facet::Region,
                29 => Facet::User,
                32 => Facet::Tags,
                33 => Facet::Item,
                36 => Facet::Credential,
                37 => Facet::Requested,
                38 => Facet::Month,
                _ => return,
            };
            names[facet as usize] = bytes;
        })?;
        Some(Self { period: v1::RollupPeriod::try_from(kind).unwrap_or_default().numbered(period), totals, names })
    }
}

/// The counts in the bytes of a `RollupRow`. `None` if they are damaged.
#[inline]
pub fn totals_in(row: &[u8]) -> Option<UsageTotals> {
    let mut totals = UsageTotals::default();
    add_totals(row, &mut totals).map(|()| totals)
}

/// Adds the counts in the bytes of a `RollupRow` to `sum`. This touches only those that the row has, which are few. `None` if they are damaged.
#[inline]
pub fn add_totals(row: &[u8], sum: &mut UsageTotals) -> Option<()> {
    read_totals(row, sum, |_, _, _| ())
}

/// Appends a `RollupRow` that has only these counts.
#[inline]
pub fn write_totals(totals: &UsageTotals, out: &mut Vec<u8>) {
    write_number(11, totals.requests, out);
    write_number(12, totals.failed, out);
    write_number(13, totals.cancelled, out);
    write_number(14, totals.cut, out);
    write_number(15, totals.own_key, out);
    write_number(16, totals.prompt_tokens, out);
    write_number(17, totals.completion_tokens, out);
    write_number(18, totals.reasoning_tokens, out);
    write_number(19, totals.cached_tokens, out);
    write_number(20, totals.cache_write_tokens, out);
    write_amount(21, totals.cost, out);
    write_amount(22, totals.upstream, out);
    write_amount(23, totals.fee, out);
    write_amount(24, totals.charged, out);
    write_amount(25, totals.own_key_cost, out);
    write_number(26, totals.saved_by_retry, out);
    write_amount(27, totals.cache_savings, out);
    if let Some(last) = totals.first_token.iter().rposition(|count| *count != 0) {
        write_nested(28, out, |out| totals.first_token[..=last].iter().for_each(|count| write_varint(*count, out)));
    }
    write_number(30, totals.client_errors, out);
    write_number(31, totals.unavailable, out);
    write_number(34, totals.quantity, out);
    write_amount(35, totals.estimated, out);
}

/// Adds to `totals`. `other` gets the fields that are no counts, as [`next_field`] returns them.
#[inline]
fn read_totals<'a>(mut row: &'a [u8], totals: &mut UsageTotals, mut other: impl FnMut(u64, u64, &'a [u8])) -> Option<()> {
    let add = |sum: &mut u64, number| *sum = sum.saturating_add(number);
    while !row.is_empty() {
        let (field, number, mut bytes) = next_field(&mut row)?;
        match field {
            11 => add(&mut totals.requests, number),
            12 => add(&mut totals.failed, number),
            13 => add(&mut totals.cancelled, number),
            14 => add(&mut totals.cut, number),
            15 => add(&mut totals.own_key, number),
            16 => add(&mut totals.prompt_tokens, number),
            17 => add(&mut totals.completion_tokens, number),
            18 => add(&mut totals.reasoning_tokens, number),
            19 => add(&mut totals.cached_tokens, number),
            20 => add(&mut totals.cache_write_tokens, number),
            21 => totals.cost += amount_in(bytes)?,
            22 => totals.upstream += amount_in(bytes)?,
            23 => totals.fee += amount_in(bytes)?,
            24 => totals.charged += amount_in(bytes)?,
            25 => totals.own_key_cost += amount_in(bytes)?,
            26 => add(&mut totals.saved_by_retry, number),
            27 => totals.cache_savings += amount_in(bytes)?,
            28 => {
                totals.first_token.iter_mut().zip(std::iter::from_fn(|| varint(&mut bytes))).for_each(|(bucket, count)| add(bucket, count))
            }
            30 => add(&mut totals.client_errors, number),
            31 => add(&mut totals.unavailable, number),
            34 => add(&mut totals.quantity, number),
            35 => totals.estimated += amount_in(bytes)?,
            _ => other(field, number, bytes),
        }
    }
    Some(())
}

#[inline(always)]
fn amount_in(mut bytes: &[u8]) -> Option<Money> {
    let mut amount = v1::Amount::default();
    while !bytes.is_empty() {
        let (field, zigzag, _) = next_field(&mut bytes)?;
        *(if field == 1 { &mut amount.dollars } else { &mut amount.picodollars }) = (zigzag >> 1) as i64 ^ -((zigzag & 1) as i64);
    }
    Some((&amount).into())
}

/// The number of a field, and its value as a number or as bytes.
#[inline(always)]
fn next_field<'a>(message: &mut &'a [u8]) -> Option<(u64, u64, &'a [u8])> {
    let key = varint(message)?;
    match key & 7 {
        0 => Some((key >> 3, varint(message)?, &[])),
        2 => {
            let length = usize::try_from(varint(message)?).ok()?;
            Some((key >> 3, 0, message.split_off(..length)?))
        }
        // Fields of a later version.
        1 => Some((key >> 3, 0, message.split_off(..8)?)),
        5 => Some((key >> 3, 0, message.split_off(..4)?)),
        _ => None,
    }
}

#[inline(always)]
fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    let mut shift = 0;
    while shift < 64 {
        let byte = *bytes.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
        shift += 7;
    }
    None
}

#[inline(always)]
fn write_number(field: u64, number: u64, out: &mut Vec<u8>) {
    if number != 0 {
        write_varint(field << 3, out);
        write_varint(number, out);
    }
}

#[inline(always)]
fn write_amount(field: u64, amount: Money, out: &mut Vec<u8>) {
    if amount != Money::ZERO {
        let amount = v1::Amount::from(amount);
        let zigzag = |number: i64| ((number << 1) ^ (number >> 63)).cast_unsigned();
        write_nested(field, out, |out| {
            write_number(1, zigzag(amount.dollars), out);
            write_number(2, zigzag(amount.picodollars), out);
        });
    }
}

/// The length fits one byte: the longest content is 12 numbers of 10 bytes.
#[inline]
fn write_nested(field: u64, out: &mut Vec<u8>, content: impl FnOnce(&mut Vec<u8>)) {
    write_varint(field << 3 | 2, out);
    out.push(0);
    let start = out.len();
    content(out);
    out[start - 1] = (out.len() - start) as u8;
}

#[inline]
fn write_varint(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

#[cfg(test)]
mod tests {
    use tidegate_ledger::{Facets, Row};

    use super::*;

    #[test]
    fn rows_are_read_and_written_as_by_the_generated_code() {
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
            estimated: amount(23),
            cache_savings: amount(-20_000_000_000_001),
            first_token: std::array::from_fn(|bucket| 200 * (bucket as u64 % 11)),
        };
        for totals in [totals, UsageTotals::default()] {
            let mut written = Vec::new();
            write_totals(&totals, &mut written);
            assert_eq!(written, v1::RollupRow::from(&totals).encode_to_vec());
            assert_eq!(totals_in(&written), Some(totals));
            let mut by_bytes = totals;
            let mut by_values = totals;
            add_totals(&written, &mut by_bytes).unwrap();
            by_values += totals;
            assert_eq!(by_bytes, by_values);
        }

        let all = [&Facet::ALL[..], &[Facet::Item]].concat();
        let mut facets = Facets::default();
        all.iter().for_each(|facet| *facets.get_mut(*facet) = facet.as_str().into());
        let row = v1::RollupRow::from(&Row { period: Period::Day(3), facets, totals });
        let others = v1::UsageRows { earlier: vec![row.clone()], erasures: vec![Default::default()], ..Default::default() };
        let bytes = v1::UsageRows { added: vec![row.clone(); 2], line_items: vec![row], ..others.clone() }.encode_to_vec();
        let mut lists = Vec::new();
        let rest = v1::UsageRows::visit(&bytes, |list, row| {
            assert_eq!((row.period, row.totals), (Period::Day(3), totals));
            assert!(all.iter().all(|facet| row.name(*facet) == facet.as_str().as_bytes()));
            lists.push(list);
            Ok(())
        });
        assert_eq!((rest.unwrap(), lists), (others, vec![RowList::Added, RowList::Added, RowList::LineItems]));
        assert!(v1::UsageRows::visit(&bytes[..bytes.len() - 1], |_, _| Ok(())).is_err());
    }
}
