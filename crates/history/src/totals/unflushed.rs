//! The rows that are not in the database yet, added up in memory.
//!
//! A flush costs several updates of the database per distinct row, so the more rows fit here, the cheaper a request is. Therefore a row is kept
//! once, although it counts in many tables, its counts stay encoded, and rows share their names.

use std::collections::BTreeSet;
use std::io;

use foldhash::HashMap;
use foldhash::quality::RandomState;
use indexmap::{IndexMap, IndexSet};
use tidegate_ledger::{Facet, Row, UsageTotals};
use tidegate_proto::{totals_in, write_totals};

use super::damaged;
use super::plan::Series;
use super::schema::{Feed, Kind, OWNER};

/// A row's names are taken apart into its *owner* and its *subject*: its feed, its period and the other names. Each name ends with [`END`].
#[derive(Default)]
pub(super) struct Unflushed {
    owners: IndexMap<Box<[u8]>, Rows, RandomState>,
    subjects: IndexSet<Box<[u8]>, RandomState>,
    /// The indices of the owners with each API key.
    by_key: std::collections::HashMap<Box<[u8]>, Vec<usize>, RandomState>,
    /// Estimated.
    bytes: usize,
}

/// Encoded counts, by the index of their subject.
pub(super) type Rows = HashMap<u32, Box<[u8]>>;

/// New rows that readers do not see yet.
#[derive(Default)]
pub struct Staged {
    /// The owner and the subject of each row.
    names: Vec<u8>,
    /// Where those two end.
    rows: Vec<([usize; 2], UsageTotals)>,
    periods: BTreeSet<(Series, u32)>,
    last_period: Option<(Feed, u32)>,
}

/// The part of a row besides its owner and its counts.
pub(super) struct Subject<'a> {
    pub(super) feed: Feed,
    pub(super) number: u32,
    names: &'a [u8],
}

impl Staged {
    /// Adds a row of the period `number`. The names must be text.
    pub fn push<'a>(&mut self, feed: Feed, number: u32, name_of: impl Fn(Facet) -> &'a [u8], totals: UsageTotals) {
        push_names(&mut self.names, &OWNER, &name_of);
        let owner_end = self.names.len();
        self.names.extend_from_slice(&feed.to_bytes());
        self.names.extend_from_slice(&number.to_le_bytes());
        push_names(&mut self.names, feed.kind.subject(), &name_of);
        self.rows.push(([owner_end, self.names.len()], totals));

        if self.last_period != Some((feed, number)) {
            self.last_period = Some((feed, number));
            let period = |series: Series| Some((series, feed.period_in(series.kind(), series.grain(), number)?));
            self.periods.extend(Series::ALL.into_iter().filter_map(period));
        }
    }

    /// The same for a whole row.
    pub fn push_row(&mut self, feed: Feed, row: &Row) {
        self.push(feed, row.period.number(), |facet| row.facets.get(facet).as_bytes(), row.totals);
    }

    /// Whether it should be added before it takes more rows. It has about 14 MB then, and readers wait while those are added up.
    pub fn is_full(&self) -> bool {
        self.rows.len() >= MOST_STAGED
    }

    /// The periods whose totals these rows change.
    pub(super) fn periods(&self) -> impl Iterator<Item = (Series, u32)> {
        self.periods.iter().copied()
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
                places.push((self.owner(&staged.names[start..*owner_end]), self.subject_index(&staged.names[*owner_end..*end])));
                start = *end;
            }
            for counts in places.iter().filter_map(|(owner, subject)| self.owners[*owner].get(subject)) {
                branches::prefetch_read_data::<u8, 0>(counts.as_ptr());
            }
            for (place, (_, totals)) in places.iter().zip(group) {
                self.add_row(*place, totals, &mut encoded)?;
            }
        }
        Ok(())
    }

    /// The names of each owner, in the order of [`OWNER`], and its rows. With `key`, only the owners that have this API key.
    pub(super) fn owners(&self, key: Option<&str>) -> impl Iterator<Item = ([&str; 3], &Rows)> {
        let all = if key.is_none() { 0..self.owners.len() } else { 0..0 };
        let of_key = key.and_then(|key| self.by_key.get(key.as_bytes())).into_iter().flatten().copied();
        all.chain(of_key).filter_map(|index| self.owners.get_index(index)).map(|(owner, rows)| {
            let mut names = each_name(owner);
            (std::array::from_fn(|_| names.next().unwrap_or_default()), rows)
        })
    }

    pub(super) fn subject(&self, index: u32) -> Subject<'_> {
        Subject::of(&self.subjects[index as usize])
    }

    /// In the order of their indices.
    pub(super) fn subjects(&self) -> impl Iterator<Item = Subject<'_>> {
        self.subjects.iter().map(|subject| Subject::of(subject))
    }

    pub(super) fn end_users(&self) -> impl Iterator<Item = &str> {
        let of_users = self.subjects().filter(|subject| subject.feed.kind == Kind::Users);
        of_users.filter_map(|subject| subject.names().find(|(facet, _)| *facet == Facet::User)).map(|(_, name)| name)
    }

    fn owner(&mut self, owner: &[u8]) -> usize {
        self.owners.get_index_of(owner).unwrap_or_else(|| {
            self.bytes += 2 * owner.len() + OWNER_OVERHEAD;
            let key = each_name(owner).nth(OWNER.len() - 1).unwrap_or_default();
            self.by_key.entry(key.as_bytes().into()).or_default().push(self.owners.len());
            self.owners.insert_full(owner.into(), Rows::default()).0
        })
    }

    fn subject_index(&mut self, subject: &[u8]) -> u32 {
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
        let mut sum = decode(kept)?;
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
}

impl<'a> Subject<'a> {
    fn of(bytes: &'a [u8]) -> Self {
        let (feed, rest) = bytes.split_first_chunk().expect("a subject begins with its feed");
        let (number, names) = rest.split_first_chunk().expect("the period follows the feed");
        Self { feed: Feed::from_bytes(*feed), number: u32::from_le_bytes(*number), names }
    }

    pub(super) fn names(&self) -> impl Iterator<Item = (Facet, &'a str)> + use<'a> {
        self.feed.kind.subject().iter().copied().zip(each_name(self.names))
    }
}

/// The counts of a row.
pub(super) fn decode(counts: &[u8]) -> io::Result<UsageTotals> {
    totals_in(counts).ok_or_else(|| damaged("a row cannot be read"))
}

fn push_names<'a>(out: &mut Vec<u8>, facets: &[Facet], name_of: impl Fn(Facet) -> &'a [u8]) {
    for facet in facets {
        out.extend_from_slice(name_of(*facet));
        out.push(END);
    }
}

pub(super) fn each_name(names: &[u8]) -> impl Iterator<Item = &str> + Clone {
    names.split(|byte| *byte == END).map(|name| std::str::from_utf8(name).unwrap_or_default())
}

/// Text cannot contain this byte.
pub(super) const END: u8 = 0xff;
const MOST_STAGED: usize = 30_000;
/// Rows that are prefetched together.
const GROUP: usize = 256;
/// Bytes that the tables and the allocator add to each entry.
const ROW_OVERHEAD: usize = 48;
const SUBJECT_OVERHEAD: usize = 56;
const OWNER_OVERHEAD: usize = 280;
