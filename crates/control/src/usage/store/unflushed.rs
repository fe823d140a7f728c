//! The rows of the log that are not in the totals on disk yet, added up in memory.
//!
//! A flush costs one update of the B-tree per distinct row, so the more rows fit here, the cheaper a request is. Therefore an hourly row is kept
//! once, although it counts in four series, its counts stay encoded, and rows share their names.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use foldhash::HashMap;
use foldhash::quality::RandomState;
use indexmap::IndexSet;
use tidegate_ledger::{Facet, Period, UsageTotals};
use tidegate_proto::{BorrowedRow, write_totals};

use super::layout::{self, END, OWNER_NAMES, PERIOD_BYTES, Series};

/// A row's key is taken apart into its *owner* (organisation, API key and workspace) and its *subject* (series, period and the other names).
#[derive(Default)]
pub(super) struct Unflushed {
    owners: BTreeMap<Vec<u8>, Rows>,
    subjects: IndexSet<Box<[u8]>, RandomState>,
    /// The key of each owner in [`Series::Keys`].
    by_key: BTreeSet<Vec<u8>>,
    /// Estimated.
    bytes: usize,
}

/// Encoded counts, by the index of their subject.
type Rows = HashMap<u32, Box<[u8]>>;

/// The rows of a transaction, which readers must not see before it is committed.
#[derive(Default)]
pub(super) struct Staged {
    /// The owner and the subject of each row.
    names: Vec<u8>,
    /// Where those two end.
    rows: Vec<([usize; 2], UsageTotals)>,
}

/// Gets the key that a row has on disk, and what is to be added there. A key can come several times.
pub(super) type Visit<'a> = &'a mut dyn FnMut(&[u8], &UsageTotals) -> io::Result<()>;

impl Staged {
    /// `series` is that of hours, end users or line items.
    pub(super) fn push(&mut self, series: Series, row: &BorrowedRow<'_>) {
        let (owner, subject) = series.facets().split_at(OWNER_NAMES);
        layout::push_names(&mut self.names, owner, |facet| row.name(facet));
        let owner_end = self.names.len();
        self.names.extend_from_slice(&series.start(row.period.number()));
        layout::push_names(&mut self.names, subject, |facet| row.name(facet));
        self.rows.push(([owner_end, self.names.len()], row.totals));
    }

    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }
}

impl Unflushed {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn add(&mut self, staged: &Staged) -> io::Result<()> {
        let (mut start, mut encoded) = (0, Vec::new());
        for ([owner_end, end], totals) in &staged.rows {
            let (owner, subject) = (&staged.names[start..*owner_end], &staged.names[*owner_end..*end]);
            start = *end;
            let subject = self.subjects.get_index_of(subject).unwrap_or_else(|| {
                self.bytes += subject.len() + SUBJECT_OVERHEAD;
                self.subjects.insert_full(subject.into()).0
            });
            let rows = match self.owners.get_mut(owner) {
                Some(rows) => rows,
                None => {
                    self.bytes += 2 * owner.len() + OWNER_OVERHEAD;
                    self.by_key.insert(in_series_of_keys(owner));
                    self.owners.entry(owner.to_vec()).or_default()
                }
            };
            let kept = rows.entry(subject as u32).or_insert_with(|| {
                self.bytes += ROW_OVERHEAD;
                Box::default()
            });
            let mut sum = layout::totals(kept)?;
            sum += *totals;
            encoded.clear();
            write_totals(&sum, &mut encoded);
            if kept.len() == encoded.len() {
                kept.copy_from_slice(&encoded);
            } else {
                self.bytes = self.bytes + encoded.len() - kept.len();
                *kept = encoded.as_slice().into();
            }
        }
        Ok(())
    }

    /// The keys in [`Series::Keys`] of one API key.
    pub(super) fn of_key(&self, key: &str) -> impl Iterator<Item = &[u8]> {
        self.by_key.range(layout::under(Series::Keys.prefix(0, [key]))).map(Vec::as_slice)
    }

    /// Visits the rows of these series, owner by owner, whose first names are `owner`. Expired periods are among them.
    pub(super) fn visit(&self, series: &[Series], owner: &[&str], visit: Visit<'_>) -> io::Result<()> {
        let (prefix, mut key) = (Series::Lifetime.prefix(0, owner.iter().copied()).split_off(PERIOD_BYTES), Vec::new());
        let wants = |wanted| series.contains(&wanted);
        let wants_all_time = wants(Series::Lifetime) || wants(Series::Keys);
        for (owner, rows) in self.owners.range(layout::under(prefix)) {
            let mut emit = |of: Series, number: u32, names: &[u8], totals: &UsageTotals| {
                key.clear();
                [&of.start(number)[..], owner, names].into_iter().for_each(|part| key.extend_from_slice(part));
                visit(&key, totals)
            };
            let mut by_region: HashMap<&[u8], UsageTotals> = HashMap::default();
            for (subject, counts) in rows {
                let subject = &self.subjects[*subject as usize];
                let (own, number) = Series::of(subject)?;
                let (names, is_hourly) = (&subject[PERIOD_BYTES..], own == Series::Hours);
                if !(wants(own) || is_hourly && (wants(Series::Days) || wants_all_time)) {
                    continue;
                }
                let totals = layout::totals(counts)?;
                if wants(own) {
                    emit(own, number, names, &totals)?;
                }
                if is_hourly && wants(Series::Days) {
                    emit(Series::Days, Period::Hour(number).day().number(), names, &totals)?;
                }
                if is_hourly && wants_all_time {
                    debug_assert_eq!(own.facets()[OWNER_NAMES], Facet::Region);
                    *by_region.entry(each_name(names).next().unwrap_or_default()).or_default() += totals;
                }
            }
            if wants(Series::Lifetime) {
                by_region.iter().try_for_each(|(region, totals)| emit(Series::Lifetime, 0, region, totals))?;
            }
            if wants(Series::Keys) && !by_region.is_empty() {
                let mut all = UsageTotals::default();
                by_region.into_values().for_each(|totals| all += totals);
                visit(&in_series_of_keys(owner), &all)?;
            }
        }
        Ok(())
    }
}

fn in_series_of_keys(owner: &[u8]) -> Vec<u8> {
    let mut names = each_name(owner);
    let [organisation, key] = std::array::from_fn(|_| names.next().unwrap_or_default());
    [&Series::Keys.start(0)[..], key, organisation].concat()
}

fn each_name(names: &[u8]) -> impl Iterator<Item = &[u8]> {
    names.split_inclusive(|byte| *byte == END)
}

/// Bytes that the tables and the allocator add to each entry.
const ROW_OVERHEAD: usize = 48;
const SUBJECT_OVERHEAD: usize = 56;
const OWNER_OVERHEAD: usize = 200;
