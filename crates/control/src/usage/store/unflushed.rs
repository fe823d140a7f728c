//! The rows of the log that are not in the totals on disk yet, added up in memory.
//!
//! A flush costs one update of the B-tree per distinct row, so the more rows fit here, the cheaper a request is. Therefore an hourly row is kept
//! once, although it counts in four series, its counts stay encoded, and rows share their names.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use foldhash::HashMap;
use foldhash::quality::RandomState;
use indexmap::{IndexMap, IndexSet};
use tidegate_ledger::{Facet, Period, UsageTotals};
use tidegate_proto::{BorrowedRow, write_totals};

use super::layout::{self, END, OWNER_NAMES, PERIOD_BYTES, Series};

/// A row's key is taken apart into its *owner* (organisation, API key and workspace) and its *subject* (series, period and the other names).
#[derive(Default)]
pub(super) struct Unflushed {
    owners: IndexMap<Box<[u8]>, Rows, RandomState>,
    /// The index of each owner, in the order of the keys on disk.
    sorted: BTreeMap<Vec<u8>, usize>,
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
        // Nearly every lookup misses the CPU's caches. In short loops of their own, the misses of several rows overlap.
        let mut start = 0;
        let mut encoded = Vec::new();
        let mut places = Vec::with_capacity(GROUP);
        for group in staged.rows.chunks(GROUP) {
            places.clear();
            for ([owner_end, end], _) in group {
                places.push((self.owner(&staged.names[start..*owner_end]), self.subject(&staged.names[*owner_end..*end])));
                start = *end;
            }
            places.iter().filter_map(|(owner, subject)| self.owners[*owner].get(subject)).for_each(|counts| prefetch(counts));
            places.iter().zip(group).try_for_each(|(place, (_, totals))| self.add_row(*place, totals, &mut encoded))?;
        }
        Ok(())
    }

    fn owner(&mut self, owner: &[u8]) -> usize {
        self.owners.get_index_of(owner).unwrap_or_else(|| {
            self.bytes += 3 * owner.len() + OWNER_OVERHEAD;
            self.by_key.insert(in_series_of_keys(owner));
            self.sorted.insert(owner.to_vec(), self.owners.len());
            self.owners.insert_full(owner.into(), Rows::default()).0
        })
    }

    fn subject(&mut self, subject: &[u8]) -> u32 {
        self.subjects.get_index_of(subject).unwrap_or_else(|| {
            self.bytes += subject.len() + SUBJECT_OVERHEAD;
            self.subjects.insert_full(subject.into()).0
        }) as u32
    }

    /// `encoded` is a buffer.
    fn add_row(&mut self, (owner, subject): (usize, u32), totals: &UsageTotals, encoded: &mut Vec<u8>) -> io::Result<()> {
        let kept = self.owners[owner].entry(subject).or_insert_with(|| {
            self.bytes += ROW_OVERHEAD;
            Box::default()
        });
        let mut sum = layout::totals(kept)?;
        sum += *totals;
        encoded.clear();
        write_totals(&sum, encoded);
        if kept.len() == encoded.len() {
            kept.copy_from_slice(encoded);
        } else {
            self.bytes = self.bytes + encoded.len() - kept.len();
            *kept = encoded.as_slice().into();
        }
        Ok(())
    }

    /// The keys in [`Series::Keys`] of one API key.
    pub(super) fn of_key(&self, key: &str) -> impl Iterator<Item = &[u8]> {
        self.by_key.range(layout::under(Series::Keys.prefix(0, [key]))).map(Vec::as_slice)
    }

    /// Visits the rows of these series, owner by owner, whose first names are `owner`. Expired periods are among them.
    pub(super) fn visit(&self, series: &[Series], owner: &[&str], visit: Visit<'_>) -> io::Result<()> {
        let prefix = Series::Lifetime.prefix(0, owner.iter().copied()).split_off(PERIOD_BYTES);
        let mut key = Vec::new();
        let wants = |wanted| series.contains(&wanted);
        let wants_all_time = wants(Series::Lifetime) || wants(Series::Keys);
        for (owner, index) in self.sorted.range(layout::under(prefix)) {
            let rows = &self.owners[*index];
            for (subject, counts) in rows.iter().take(GROUP) {
                prefetch(counts);
                prefetch(&self.subjects[*subject as usize]);
            }
            let mut emit = |of: Series, number: u32, names: &[u8], totals: &UsageTotals| {
                key.clear();
                [&of.start(number)[..], owner, names].into_iter().for_each(|part| key.extend_from_slice(part));
                visit(&key, totals)
            };
            let mut by_region: HashMap<&[u8], UsageTotals> = HashMap::default();
            for (subject, counts) in rows {
                let subject = &self.subjects[*subject as usize];
                let (own, number) = Series::of(subject)?;
                let names = &subject[PERIOD_BYTES..];
                let is_hourly = own == Series::Hours;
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
                    assert_eq!(own.facets()[OWNER_NAMES], Facet::Region);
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

/// Asks the processor to load the beginning of these bytes, and does not wait.
#[inline]
fn prefetch(bytes: &[u8]) {
    branches::prefetch_read_data::<u8, 0>(bytes.as_ptr());
}

fn in_series_of_keys(owner: &[u8]) -> Vec<u8> {
    let mut names = each_name(owner);
    let [organisation, key] = std::array::from_fn(|_| names.next().unwrap_or_default());
    [&Series::Keys.start(0)[..], key, organisation].concat()
}

fn each_name(names: &[u8]) -> impl Iterator<Item = &[u8]> {
    names.split_inclusive(|byte| *byte == END)
}

/// Rows that are prefetched together.
const GROUP: usize = 256;
/// Bytes that the tables and the allocator add to each entry.
const ROW_OVERHEAD: usize = 48;
const SUBJECT_OVERHEAD: usize = 56;
const OWNER_OVERHEAD: usize = 280;
