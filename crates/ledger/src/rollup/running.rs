//! The usage of an edge that is on its way into its totals.
//!
//! On a busy edge, the same key uses the same endpoint again and again, and a row of totals is found by many names. Here a record is found by the
//! addresses of its names. The names themselves are compared only when the totals are read, or when the table is full.

use std::hash::BuildHasher;
use std::sync::Arc;

use hashbrown::HashTable;
use hashbrown::hash_table::Entry;

use super::increments::ClientNames;
use super::{Addend, Facets, Period, Row, UsageTotals};

/// What all threads have added since the last [`RunningTotals::drain`].
#[derive(Debug, Default)]
pub struct RunningTotals {
    fresh: RecentTotals,
    client_names: ClientNames,
}

/// What was added recently. Entries are found by the addresses of names, so equal names at different addresses have separate entries.
#[derive(Debug, Default)]
pub struct RecentTotals {
    rows: HashTable<Fresh>,
    hasher: foldhash::fast::RandomState,
}

/// What was added to one sum. Every record reads the first two fields, in this order.
#[derive(Debug)]
#[repr(C)]
struct Fresh {
    over: TotalsKey,
    totals: UsageTotals,
    /// Keeps the names in memory, so that their addresses stay valid.
    facets: Facets,
    created_ms: u64,
}

/// What a sum is grouped by.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct TotalsKey {
    /// Addresses of endpoint, key, model, provider, region, organisation, workspace and credential.
    names: [usize; 8],
    hour: u32,
    /// Length of the [`Fresh::texts`]. They have no stable address; most requests have none.
    texts: u32,
}

impl RunningTotals {
    /// Adds a generation.
    pub fn add<'a>(&mut self, one: impl Into<Addend<'a>>) {
        self.fresh.add(one);
    }

    /// Takes over all entries of `more`, and leaves it empty; it keeps its memory.
    pub fn take(&mut self, more: &mut RecentTotals) {
        for fresh in more.rows.drain() {
            self.fresh.put(fresh);
        }
    }

    /// Whether it should be drained.
    pub fn is_full(&self) -> bool {
        self.fresh.rows.len() >= MOST
    }

    /// Whether there is nothing to drain.
    pub fn is_empty(&self) -> bool {
        self.fresh.rows.is_empty()
    }

    /// Removes its entries, as hourly rows. Several may have the same names.
    pub fn drain(&mut self) -> impl Iterator<Item = Row> {
        self.fresh.rows.drain().map(|Fresh { mut facets, totals, created_ms, .. }| {
            self.client_names.bound(&mut facets, Period::day_of(created_ms));
            Row { period: Period::hour_of(created_ms), facets, totals }
        })
    }
}

impl RecentTotals {
    /// Adds a generation.
    pub fn add<'a>(&mut self, one: impl Into<Addend<'a>>) {
        let one = one.into();
        let over = TotalsKey::of(&one);
        let totals = UsageTotals::of(one);
        let same =
            |fresh: &Fresh| fresh.over == over && (over.texts == 0 || fresh.texts() == [one.app, one.tags, one.requested, one.month]);
        match self.rows.entry(self.hasher.hash_one(over), same, |fresh| self.hasher.hash_one(fresh.over)) {
            Entry::Occupied(mut entry) => entry.get_mut().totals += totals,
            Entry::Vacant(entry) => {
                entry.insert(Fresh { over, totals, facets: Facets::of(one), created_ms: one.created_ms });
            }
        }
    }

    fn put(&mut self, more: Fresh) {
        let same = |fresh: &Fresh| fresh.over == more.over && fresh.texts() == more.texts();
        match self.rows.entry(self.hasher.hash_one(more.over), same, |fresh| self.hasher.hash_one(fresh.over)) {
            Entry::Occupied(mut entry) => entry.get_mut().totals += more.totals,
            Entry::Vacant(entry) => {
                entry.insert(more);
            }
        }
    }
}

impl Fresh {
    fn texts(&self) -> [&str; 4] {
        [&self.facets.app, &self.facets.tags, &self.facets.requested, &self.facets.month]
    }
}

impl TotalsKey {
    fn of(one: &Addend<'_>) -> Self {
        let name = |name: &Arc<str>| name.as_ptr() as usize;
        let optional = |of: Option<&Arc<str>>| of.map_or(0, name);
        Self {
            names: [
                name(one.endpoint),
                name(one.key),
                name(one.model),
                name(one.provider),
                name(one.region),
                optional(one.organisation),
                optional(one.workspace),
                optional(one.credential),
            ],
            hour: Period::hour_of(one.created_ms).number(),
            texts: u32::try_from(one.app.len() + one.tags.len() + one.requested.len() + one.month.len()).unwrap_or(u32::MAX),
        }
    }
}

/// Most entries in the table, 700 KiB or so. In a larger table, few more records would find an entry that already exists.
const MOST: usize = 2_048;
