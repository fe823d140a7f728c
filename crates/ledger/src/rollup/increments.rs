//! The usage of an edge since its last report to the control plane.
//!
//! Callers choose the names of applications and end users, and control nodes store a row for each. So a key gets a bounded number of distinct
//! names per day, and the rest count as `(other)`.

use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::quality::RandomState;

use super::{Facets, OTHER, Period, UsageTotals};
use crate::generation::Generation;

/// Hourly rows with all names, and optionally daily rows of end users.
#[derive(Debug)]
pub struct Increments {
    rows: HashMap<(Period, Facets), UsageTotals, RandomState>,
    apps: DistinctNames,
    users: Option<DistinctNames>,
}

/// The names that each key has used today.
#[derive(Debug, Default)]
struct DistinctNames {
    per_key: usize,
    day: u32,
    seen: HashMap<Arc<str>, HashSet<u64, RandomState>, RandomState>,
    count: usize,
    hasher: RandomState,
}

impl Default for Increments {
    fn default() -> Self {
        Self { rows: HashMap::default(), apps: DistinctNames { per_key: APPS_PER_KEY, ..DistinctNames::default() }, users: None }
    }
}

impl Increments {
    /// Also keeps totals per end user.
    pub fn with_end_users() -> Self {
        Self { users: Some(DistinctNames { per_key: USERS_PER_KEY, ..DistinctNames::default() }), ..Self::default() }
    }

    /// Adds a generation.
    pub fn add(&mut self, record: &Generation) {
        let (mut facets, totals, day) = (Facets::of(record), UsageTotals::of(record), Period::day_of(record.created_ms));
        if let (Some(users), Some(user)) = (&mut self.users, record.external_user.as_deref().filter(|user| !user.is_empty())) {
            let user = if users.admits(&record.key, user, day) { user } else { OTHER };
            let facets = Facets { user: user.into(), region: Arc::clone(&facets.region), ..facets.owner() };
            *self.rows.entry((day, facets)).or_default() += totals;
        }
        if !facets.app.is_empty() && !self.apps.admits(&record.key, &facets.app, day) {
            facets.app = OTHER.into();
        }
        *self.rows.entry((Period::hour_of(record.created_ms), facets)).or_default() += totals;
    }

    /// The rows, in no particular order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (Period, &Facets, &UsageTotals)> {
        self.rows.iter().map(|((period, facets), totals)| (*period, facets, totals))
    }

    /// Removes the rows. The names that were seen stay.
    pub fn clear(&mut self) {
        self.rows.clear();
    }
}

impl DistinctNames {
    /// Whether `name` gets a row of its own.
    fn admits(&mut self, key: &Arc<str>, name: &str, day: Period) -> bool {
        if name.len() > LONGEST_NAME {
            return false;
        }
        if day.number() > self.day {
            (self.day, self.count) = (day.number(), 0);
            self.seen.clear();
        }
        let (seen, name) = (self.seen.entry(Arc::clone(key)).or_default(), self.hasher.hash_one(name));
        if seen.len() >= self.per_key || self.count >= NAMES_IN_ALL {
            return seen.contains(&name);
        }
        self.count += usize::from(seen.insert(name));
        true
    }
}

const APPS_PER_KEY: usize = 1_000;
const USERS_PER_KEY: usize = 10_000;
/// About 20 MB.
const NAMES_IN_ALL: usize = 1_000_000;
/// Bytes.
const LONGEST_NAME: usize = 512;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generation::tests::generation;
    use crate::rollup::Row;

    impl Increments {
        fn take(&mut self) -> Vec<Row> {
            self.rows.drain().map(|((period, facets), totals)| Row { period, facets, totals }).collect()
        }
    }

    fn of_user(key: &str, user: usize) -> Generation {
        Generation { key: key.into(), external_user: Some(user.to_string()), app_title: Some(user.to_string()), ..generation() }
    }

    #[test]
    fn end_users_are_counted_only_on_request_and_in_rows_of_their_own() {
        for (mut increments, users) in [(Increments::default(), 0), (Increments::with_end_users(), 1)] {
            increments.add(&of_user("k", 7));
            let (of_users, others): (Vec<Row>, Vec<Row>) = increments.take().into_iter().partition(|row| !row.facets.user.is_empty());
            assert_eq!((of_users.len(), others.len()), (users, 1));
            assert!(of_users.iter().all(|row| &*row.facets.user == "7" && row.facets.model.is_empty() && row.period == row.period.day()));
        }
    }

    #[test]
    fn one_key_cannot_make_rows_without_end_or_use_up_those_of_another() {
        let mut increments = Increments::with_end_users();
        (0..USERS_PER_KEY).for_each(|user| increments.add(&of_user("k", user)));
        assert_eq!(increments.take().len(), USERS_PER_KEY + APPS_PER_KEY + 1);
        let mut names = |record: &Generation| {
            increments.add(record);
            let mut rows = increments.take();
            rows.sort_by_key(|row| row.period);
            [rows[0].facets.app.to_string(), rows[1].facets.user.to_string()]
        };
        assert_eq!(names(&of_user("k", 99_999)), [OTHER; 2]);
        assert_eq!(names(&of_user("k", 5)), ["5"; 2]);
        assert_eq!(names(&of_user("another", 99_999)), ["99999"; 2]);
        let tomorrow = Generation { created_ms: generation().created_ms + 86_400_000, ..of_user("k", 99_999) };
        assert_eq!(names(&tomorrow), ["99999"; 2]);
    }
}
