//! Usage batches: their compressed rows, sets of batch numbers, and queries for totals.

use std::io::{self, Read};

use bytes::Bytes;
use prost::Message;
use tidegate_ledger::{Facet, Filter};

use crate::v1::{RollupPeriod, UsageQuestion, UsageRows, UsageSequences};

impl UsageRows {
    /// The value of `UsageBatch::rows`.
    pub fn pack(&self) -> io::Result<Bytes> {
        Ok(zstd::bulk::compress(&self.encode_to_vec(), 1)?.into())
    }

    /// Reads `UsageBatch::rows`.
    pub fn unpack(packed: &[u8]) -> io::Result<Self> {
        Self::decode(Self::decompress(packed)?.as_slice()).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }

    /// The encoded message in `UsageBatch::rows`.
    pub fn decompress(packed: &[u8]) -> io::Result<Vec<u8>> {
        if packed.is_empty() {
            return Ok(Vec::new());
        }
        let mut bytes = Vec::new();
        zstd::Decoder::with_buffer(packed)?.take(LARGEST_BATCH + 1).read_to_end(&mut bytes)?;
        if bytes.len() as u64 > LARGEST_BATCH {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a batch of usage is too large"));
        }
        Ok(bytes)
    }
}

impl UsageSequences {
    /// Whether the number is in the set.
    pub fn contains(&self, number: u64) -> bool {
        self.covers_run(number, number)
    }

    /// Whether every number of `other` is in the set.
    pub fn covers(&self, other: &Self) -> bool {
        other.runs().iter().all(|[first, last]| self.covers_run(*first, *last))
    }

    /// How many numbers there are.
    pub fn count(&self) -> u64 {
        self.runs().iter().map(|[first, last]| last.saturating_sub(*first).saturating_add(1)).fold(0, u64::saturating_add)
    }

    /// Adds a number; false when it was there.
    pub fn insert(&mut self, number: u64) -> bool {
        if self.contains(number) {
            return false;
        }
        let runs = self.runs();
        let after = runs.partition_point(|[_, last]| *last < number);
        let extends = after > 0 && runs[after - 1][1] + 1 == number;
        let precedes = runs.get(after).is_some_and(|[first, _]| first.checked_sub(1) == Some(number));
        let at = 2 * after;
        match (extends, precedes) {
            (true, true) => drop(self.bounds.drain(at - 1..=at)),
            (true, false) => self.bounds[at - 1] = number,
            (false, true) => self.bounds[at] = number,
            (false, false) => drop(self.bounds.splice(at..at, [number, number])),
        }
        true
    }

    fn covers_run(&self, first: u64, last: u64) -> bool {
        let runs = self.runs();
        runs.get(runs.partition_point(|[_, end]| *end < last)).is_some_and(|[start, _]| *start <= first)
    }

    fn runs(&self) -> &[[u64; 2]] {
        self.bounds.as_chunks().0
    }
}

impl UsageQuestion {
    /// Asks for the rows of this kind of period that match `filter`, grouped by `by`.
    pub fn new(period: RollupPeriod, filter: &Filter, by: &[Facet]) -> Self {
        let Filter { key, organisation, workspace, region, user, from, until } = filter.clone();
        let by = by.iter().map(|facet| facet.as_str().to_owned()).collect();
        Self { period: period.into(), from, until, key, organisation, workspace, region, by, user, is_summed: false }
    }

    /// The same question for an asker who adds up the periods.
    #[must_use]
    pub fn summed(self) -> Self {
        Self { is_summed: true, ..self }
    }

    /// Which rows are wanted.
    pub fn filter(&self) -> Filter {
        let Self { key, organisation, workspace, region, user, from, until, .. } = self.clone();
        Filter { key, organisation, workspace, region, user, from, until }
    }
}

/// Bytes of a batch's rows before compression: 2,000 rows whose names have the greatest length.
const LARGEST_BATCH: u64 = 16 << 20;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_set_of_sequences_is_a_set_in_every_order_of_arrival() {
        // Every sequence of 5 numbers below 5.
        for order in 0..5_u64.pow(5) {
            let mut set = UsageSequences::default();
            let mut plain = BTreeSet::new();
            for number in (0..5).map(|digit| order / 5_u64.pow(digit) % 5) {
                let before = set.clone();
                assert_eq!(set.insert(number), plain.insert(number));
                assert!(set.covers(&before) && before.covers(&set) == (before == set));
            }
            assert!((0..6).all(|number| set.contains(number) == plain.contains(&number)), "{set:?}");
            assert_eq!(set.count(), plain.len() as u64);
            assert!(set.runs().windows(2).all(|pair| pair[0][1] + 1 < pair[1][0]), "{set:?}");
        }
    }
}
