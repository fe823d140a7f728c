//! The usage of an edge since its last report to the control plane.
//!
//! Clients choose the names of applications and end users and the values of request tags, and control nodes store a row for each.
//! So a key gets a bounded number of distinct
//! names per day, and the rest count as `(other)`.

use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::quality::RandomState;

use super::items::Items;
use super::{BudgetMark, Facet, Facets, OTHER, Period, Row, UsageTotals};
use crate::generation::Generation;
use crate::tags;

/// Hourly rows with all names, their line items, and optionally daily rows of end users.
#[derive(Debug, Default)]
pub struct Increments {
    rows: HashMap<(Period, Facets), (UsageTotals, Items), RandomState>,
    client_names: ClientNames,
    users: Option<DistinctNames>,
}

/// Bounds the applications and request tags that get rows of their own.
#[derive(Debug)]
pub(super) struct ClientNames {
    apps: DistinctNames,
    tags: DistinctNames,
}

/// The names that each key has used today.
#[derive(Debug, Clone)]
struct DistinctNames {
    per_key: usize,
    longest: usize,
    day: u32,
    seen: HashMap<Arc<str>, HashSet<u64, RandomState>, RandomState>,
    count: usize,
    hasher: RandomState,
}

impl Increments {
    /// Also keeps totals per end user.
    pub fn with_end_users() -> Self {
        Self { users: Some(DistinctNames::new(USERS_PER_KEY, LONGEST_NAME)), ..Self::default() }
    }

    /// Adds a generation.
    pub fn add(&mut self, record: &Generation) {
        let mut facets = Facets::of(record);
        let totals = UsageTotals::of(record);
        let day = Period::day_of(record.created_ms);
        if let (Some(users), Some(user)) = (&mut self.users, record.external_user.as_deref().filter(|user| !user.is_empty())) {
            let user = if !BudgetMark::is_name(user) && users.admits(&record.key, user, day) { user } else { OTHER };
            let facets =
                Facets { user: user.into(), region: Arc::clone(&facets.region), month: Arc::clone(&facets.month), ..facets.owner() };
            self.rows.entry((day, facets)).or_default().0 += totals;
        }
        for mark in &record.end_user_budgets {
            let row = mark.row(&record.region, &totals);
            self.rows.entry((row.period, row.facets)).or_default().0 += row.totals;
        }
        self.client_names.bound(&mut facets, day);
        let (counts, items) = self.rows.entry((Period::hour_of(record.created_ms), facets)).or_default();
        *counts += totals;
        items.add(record);
    }

    /// Adds counts that have no record. No client may have chosen any of the names.
    pub fn add_counts(&mut self, facets: Facets, at_ms: u64, totals: UsageTotals) {
        self.rows.entry((Period::hour_of(at_ms), facets)).or_default().0 += totals;
    }

    /// The line items, as daily rows without endpoint, application, credential and requested name.
    pub fn line_items(&self) -> Vec<Row> {
        let mut all: HashMap<(Period, Facets), UsageTotals, RandomState> = HashMap::default();
        for ((hour, facets), (_, items)) in &self.rows {
            let kept = facets.only(&OF_ITEMS);
            for (name, totals) in items.totals() {
                let facets = Facets { item: name.to_string().into(), ..kept.clone() };
                *all.entry((hour.day(), facets)).or_default() += totals;
            }
        }
        all.into_iter().map(|((period, facets), totals)| Row { period, facets, totals }).collect()
    }

    /// The rows, in no particular order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (Period, &Facets, &UsageTotals)> {
        self.rows.iter().map(|((period, facets), (totals, _))| (*period, facets, totals))
    }

    /// Removes the rows. The names that were seen stay.
    pub fn clear(&mut self) {
        self.rows.clear();
    }
}

impl Default for ClientNames {
    fn default() -> Self {
        Self { apps: DistinctNames::new(APPS_PER_KEY, LONGEST_NAME), tags: DistinctNames::new(TAGS_PER_KEY, LONGEST_TAGS) }
    }
}

impl ClientNames {
    /// Replaces the names that are beyond the bounds of their key and day.
    pub(super) fn bound(&mut self, facets: &mut Facets, day: Period) {
        if !facets.app.is_empty() && !self.apps.admits(&facets.key, &facets.app, day) {
            facets.app = OTHER.into();
        }
        if facets.tags.split_once(';').is_some_and(|(_, sent)| !self.tags.admits(&facets.key, sent, day)) {
            facets.tags = tags::with_request_values(&facets.tags, OTHER).unwrap_or_default().into();
        }
    }
}

impl DistinctNames {
    fn new(per_key: usize, longest: usize) -> Self {
        Self { per_key, longest, day: 0, seen: HashMap::default(), count: 0, hasher: RandomState::default() }
    }

    /// Whether `name` gets a row of its own.
    fn admits(&mut self, key: &Arc<str>, name: &str, day: Period) -> bool {
        if name.len() > self.longest {
            return false;
        }
        if day.number() > self.day {
            self.day = day.number();
            self.count = 0;
            self.seen.clear();
        }
        let seen = self.seen.entry(Arc::clone(key)).or_default();
        let name = self.hasher.hash_one(name);
        if seen.len() >= self.per_key || self.count >= NAMES_IN_ALL {
            return seen.contains(&name);
        }
        self.count += usize::from(seen.insert(name));
        true
    }
}

const OF_ITEMS: [Facet; 8] =
    [Facet::Organisation, Facet::Workspace, Facet::Key, Facet::Region, Facet::Model, Facet::Provider, Facet::Tags, Facet::Month];
const APPS_PER_KEY: usize = 1_000;
/// Combinations of request tags.
const TAGS_PER_KEY: usize = 1_000;
const USERS_PER_KEY: usize = 10_000;
/// About 20 MB.
const NAMES_IN_ALL: usize = 1_000_000;
/// Bytes. The tags of a request can have this many.
const LONGEST_TAGS: usize = 800;
const LONGEST_NAME: usize = 512;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generation::tests::generation;
    use crate::{ItemName, LineItem, Rate};

    impl Increments {
        fn take(&mut self) -> Vec<Row> {
            self.rows.drain().map(|((period, facets), (totals, _))| Row { period, facets, totals }).collect()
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
    fn request_tags_beyond_the_bound_lose_their_values_and_those_of_the_owner_stay() {
        let mut increments = Increments::default();
        (0..TAGS_PER_KEY + 5).for_each(|number| increments.add(&Generation { tags: format!("team=a;ticket={number}"), ..generation() }));
        let rows = increments.take();
        let others: Vec<_> =
            rows.iter().filter(|row| &*row.facets.tags == "team=a;ticket=(other)").map(|row| row.totals.requests).collect();
        assert_eq!((rows.len(), others), (TAGS_PER_KEY + 1, vec![5]));
    }

    #[test]
    fn line_items_add_up_by_unit_and_rate() {
        let mut increments = Increments::default();
        for (app, picodollars, is_byok) in [("a", 2, false), ("b", 2, true), ("a", 3, false)] {
            let mut record = Generation { app_title: Some(app.into()), is_byok, ..generation() };
            let rate = Rate::from_picodollars(picodollars);
            record.itemization.items =
                vec![LineItem { unit: "a@b".into(), quantity: 10, rate: Some(rate), amount: rate.times(10), source: None }];
            increments.add(&record);
        }
        let mut rows = increments.line_items();
        rows.sort_by(|a, b| a.facets.cmp(&b.facets));
        let counts = |Row { totals, .. }: &Row| (totals.quantity, totals.cost.picodollars(), totals.own_key_cost.picodollars());
        assert_eq!(rows.iter().map(counts).collect::<Vec<_>>(), [(20, 40, 20), (10, 30, 0)]);
        assert_eq!(ItemName::parse(&rows[1].facets.item), ItemName { unit: "a@b".into(), rate: Some(Rate::from_picodollars(3)) });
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
