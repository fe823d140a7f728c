//! All budgets of a scope with their counters, and reading those from the edges.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use foldhash::HashMap;
use serde::Serialize;
use tidegate_admin::read::{Budget, Consumer, CounterQuery, Owner};
use tidegate_ledger::Money;
use tidegate_quota::Limit;

use super::{DailySpend, combined, runs_out, share, usd};
use crate::catalog::{Catalog, MappingInfo};
use crate::context::Context;
use crate::ui::format;

/// One spend limit.
pub(super) struct Entry {
    pub(super) set_on: SetOn,
    pub(super) name: Arc<str>,
    pub(super) limit: Arc<Limit>,
    /// The present one, in Unix milliseconds. `None` for a total.
    pub(super) period: Option<Range<u64>>,
    /// The one that is shared, or one for each user.
    pub(super) counters: Vec<Counter>,
}

/// Who has a limit.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(tag = "kind", content = "name", rename_all = "lowercase")]
pub(super) enum SetOn {
    Organisation(Arc<str>),
    Workspace(Arc<str>),
    Key(Arc<str>),
    /// The name of the issuer and the position of the mapping, such as `company/0`.
    Mapping(Arc<str>),
}

pub(super) struct Counter {
    /// One of the user's keys or tokens. `None` if the counter is shared.
    pub(super) consumer: Option<Box<Consumer>>,
    /// In micro-dollars, with the user's grant once the counter was read.
    pub(super) amount: u64,
    /// Those that have used some of it.
    pub(super) places: Vec<Place>,
    pub(super) freshness: Freshness,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Freshness {
    FromTotals,
    /// From the usage totals too, but it has had requests that they may lack.
    Active,
    /// The edges were asked.
    Read,
}

/// Where a counter has the whole amount.
#[derive(Clone, Default)]
pub(super) struct Place {
    /// A region or an edge. `None` for all regions together.
    pub(super) name: Option<Arc<str>>,
    pub(super) is_edge: bool,
    pub(super) spent: Money,
    pub(super) rejecting: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Level {
    Enough,
    /// Past its warning, or forecast to run out within its period.
    Near,
    UsedUp,
}

/// The positions of an entry, and of one of its counters.
type Position = (usize, usize);

/// The fullest first, also among the users of each. Users who have spent nothing are left out.
pub(super) fn sort(entries: &mut [Entry]) {
    for entry in entries.iter_mut().filter(|entry| entry.is_per_user()) {
        entry.counters.retain(|counter| counter.spent() > Money::ZERO || counter.is_rejecting());
        entry.counters.sort_by_cached_key(|counter| Reverse(counter.fullness()));
    }
    entries.sort_by_cached_key(|entry| Reverse(entry.counters.first().map(Counter::fullness).unwrap_or_default()));
}

/// The active counters, and the `count` fullest of the others.
pub(super) fn fullest(entries: &[Entry], count: usize) -> Vec<Position> {
    let (active, mut others): (Vec<_>, Vec<_>) = all(entries).partition(|(_, counter)| counter.freshness == Freshness::Active);
    others.sort_by_cached_key(|(_, counter)| Reverse(counter.fullness()));
    active.into_iter().chain(others.into_iter().take(count)).map(|(position, _)| position).collect()
}

/// The counters that are active, or have any use.
pub(super) fn used(entries: &[Entry]) -> Vec<Position> {
    let is_used = |counter: &Counter| counter.freshness == Freshness::Active || !counter.places.is_empty();
    all(entries).filter(|(_, counter)| is_used(counter)).map(|(position, _)| position).collect()
}

/// Those that were not read, among the counters that have these positions in their entry.
pub(super) fn uncounted(entries: &[Entry], users: &Range<usize>) -> Vec<Position> {
    let wanted = all(entries).filter(|((_, at), counter)| users.contains(at) && counter.freshness != Freshness::Read);
    wanted.map(|(position, _)| position).collect()
}

fn all(entries: &[Entry]) -> impl Iterator<Item = (Position, &Counter)> {
    entries
        .iter()
        .enumerate()
        .flat_map(|(at, entry)| entry.counters.iter().enumerate().map(move |(within, counter)| ((at, within), counter)))
}

/// Replaces what the usage totals say by what the edges count. False if some did not respond, which the page then says.
pub(super) async fn read_counters(cx: &Context<'_>, entries: &mut [Entry], wanted: Vec<Position>) -> bool {
    for batch in wanted.chunks(CounterQuery::MOST) {
        let mut owners = BTreeSet::new();
        let mut users = BTreeSet::new();
        for &(at, within) in batch {
            match &entries[at].counters[within].consumer {
                Some(consumer) => users.extend([Consumer::clone(consumer)]),
                None => owners.extend(entries[at].set_on.owner()),
            }
        }
        let has_owners = !owners.is_empty();
        let result = cx.data.counters(owners.into_iter().collect(), users.into_iter().collect()).await;
        let Some(list) = cx.optional("What edges count", result) else { return false };
        let mut silent = list.missing;
        if has_owners && list.budgets.is_empty() && silent.is_empty() {
            silent.push("any edge".to_owned());
        }

        // By the owner of a shared counter, and by the key that was asked for otherwise.
        let mut found = HashMap::<Owner, Vec<Budget>>::default();
        for budget in combined(list.budgets).into_iter().chain(combined(list.users)) {
            found.entry(budget.for_key.clone().map_or_else(|| budget.owner.clone(), Owner::Key)).or_default().push(budget);
        }
        for &(at, within) in batch {
            let entry = &mut entries[at];
            let consumer = entry.counters[within].consumer.as_deref();
            let asked = consumer.map(|consumer| Owner::Key(consumer.key.clone())).or_else(|| entry.set_on.owner());
            let candidates = asked.and_then(|owner| found.get(&owner)).into_iter().flatten();
            let budgets: Vec<&Budget> = candidates.filter(|budget| entry.is_counted_by(budget, consumer)).collect();
            entry.counters[within].replace(&budgets, &silent);
        }
        if !silent.is_empty() {
            cx.lacks(format!("No counts from {}. What was used there is taken from the usage totals.", format::list(&silent, 5)));
            return false;
        }
    }
    true
}

impl Entry {
    pub(super) fn is_per_user(&self) -> bool {
        self.limit.per_user || matches!(self.set_on, SetOn::Mapping(_))
    }

    /// Whether it counts only some models or providers.
    pub(super) fn is_restricted(&self) -> bool {
        self.limit.model.is_some() || self.limit.provider.is_some()
    }

    /// Unique among the limits per user.
    pub(super) fn id(&self) -> String {
        let (SetOn::Organisation(name) | SetOn::Workspace(name) | SetOn::Key(name) | SetOn::Mapping(name)) = &self.set_on;
        let [model, provider] = [&self.limit.model, &self.limit.provider].map(|group| group.as_deref().unwrap_or_default());
        [self.set_on.kind(), name, self.period_name(), model, provider].join(":")
    }

    pub(super) fn period_name(&self) -> &'static str {
        if self.limit.is_prepaid() { "prepaid" } else { self.limit.dimension.as_str().trim_start_matches("spend_") }
    }

    pub(super) fn amount(&self) -> u64 {
        self.shared().map_or(self.limit.amount, |counter| counter.amount)
    }

    fn shared(&self) -> Option<&Counter> {
        self.counters.first().filter(|counter| counter.consumer.is_none())
    }

    /// Those of the shared counter, the fullest first. Without any, one that has used nothing.
    pub(super) fn places(&self, cx: &Context<'_>) -> Vec<Place> {
        let mut places = self.shared().map(|counter| counter.places.clone()).unwrap_or_default();
        places.sort_by_key(|place| Reverse((place.rejecting, place.spent)));
        if places.is_empty() {
            let region = if self.limit.global { None } else { cx.regions.first() };
            places.push(Place { name: region.map(|region| region.region.as_str().into()), ..Place::default() });
        }
        places
    }

    /// Of its fullest user and place, once it is sorted.
    pub(super) fn share(&self) -> f64 {
        self.counters.first().map_or(0.0, Counter::share)
    }

    pub(super) fn level(&self, now_ms: u64) -> Level {
        let share = self.share();
        if share >= 1.0 || self.counters.first().is_some_and(Counter::is_rejecting) {
            return Level::UsedUp;
        }
        let mut places = self.shared().into_iter().flat_map(|counter| &counter.places);
        let runs_out = places.any(|place| runs_out([self.amount(), place.used()], self.period.as_ref(), None, now_ms).is_some());
        if runs_out || share * 100.0 >= f64::from(self.limit.warn_at.unwrap_or(80)) { Level::Near } else { Level::Enough }
    }

    /// A total has no period that gives its rate.
    pub(super) fn needs_daily_spend(&self) -> bool {
        self.period.is_none() && !self.is_per_user() && !self.is_restricted()
    }

    pub(super) fn runs_out(&self, place: &Place, daily: &DailySpend, now_ms: u64) -> Option<u64> {
        if self.is_per_user() {
            return None;
        }
        let daily = if self.needs_daily_spend() { daily.get(&(self.set_on.clone(), place.name.clone())).copied() } else { None };
        runs_out([self.amount(), place.used()], self.period.as_ref(), daily, now_ms)
    }

    /// Whether an edge's budget is the counter of this limit, for this user or for all.
    fn is_counted_by(&self, budget: &Budget, consumer: Option<&Consumer>) -> bool {
        let limit = &self.limit;
        let is_of_owner = match self.set_on.owner() {
            Some(owner) => budget.owner == owner,
            // Edges count the limits of a mapping as those of a key.
            None => matches!(budget.owner, Owner::Key(_)),
        };
        let is_of_user = match consumer {
            Some(Consumer { end_user: Some(user), .. }) => budget.user.as_ref() == Some(user),
            Some(_) => budget.user.is_some(),
            None => budget.user.is_none(),
        };
        is_of_owner
            && is_of_user
            && budget.dimension == limit.dimension.as_str()
            && budget.per_user == limit.per_user
            && budget.prepaid == limit.is_prepaid()
            && budget.model.as_deref() == limit.model.as_deref()
            && budget.provider.as_deref() == limit.provider.as_deref()
    }
}

impl SetOn {
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Organisation(_) => "organization",
            Self::Workspace(_) => "workspace",
            Self::Key(_) => "key",
            Self::Mapping(_) => "mapping",
        }
    }

    pub(super) fn of_mapping(issuer: &str, position: usize) -> Self {
        Self::Mapping(format!("{issuer}/{position}").into())
    }

    pub(super) fn mapping<'c>(&self, catalog: &'c Catalog) -> Option<&'c MappingInfo> {
        let Self::Mapping(name) = self else { return None };
        let (name, position) = name.rsplit_once('/')?;
        catalog.issuers.iter().find(|issuer| issuer.name == name)?.mappings.get(position.parse::<usize>().ok()?)
    }

    fn owner(&self) -> Option<Owner> {
        match self {
            Self::Organisation(name) => Some(Owner::Organisation(name.to_string())),
            Self::Workspace(name) => Some(Owner::Workspace(name.to_string())),
            Self::Key(id) => Some(Owner::Key(id.to_string())),
            Self::Mapping(_) => None,
        }
    }
}

impl Counter {
    pub(super) fn new(consumer: Option<Consumer>, amount: u64) -> Self {
        Self { consumer: consumer.map(Box::new), amount, places: Vec::new(), freshness: Freshness::FromTotals }
    }

    /// `region` is `None` for a limit that all regions share.
    pub(super) fn add(&mut self, region: Option<&Arc<str>>, spent: Money) {
        match self.places.iter_mut().find(|place| place.name.as_ref() == region) {
            Some(place) => place.spent += spent,
            None => {
                self.places.reserve_exact(1);
                self.places.push(Place { name: region.cloned(), spent, ..Place::default() });
            }
        }
    }

    pub(super) fn is_rejecting(&self) -> bool {
        self.places.iter().any(|place| place.rejecting)
    }

    fn spent(&self) -> Money {
        self.places.iter().map(|place| place.spent).sum()
    }

    fn share(&self) -> f64 {
        share(self.places.iter().map(Place::used).max().unwrap_or_default(), self.amount)
    }

    /// The bits of a share sort as it does, because it is not negative.
    fn fullness(&self) -> (bool, u64) {
        (self.is_rejecting(), self.share().to_bits())
    }

    /// Takes the figures of the edges. `silent` are those that did not respond.
    fn replace(&mut self, budgets: &[&Budget], silent: &[String]) {
        self.freshness = Freshness::Read;
        let Some(first) = budgets.first() else { return };
        self.amount = first.amount_micro_usd;
        let counted = usd(budgets.iter().map(|budget| budget.used_micro_usd).sum());
        // A store that has lost a user's counter gets it back with their next request.
        let may_lack_some = !silent.is_empty() || (self.consumer.is_some() && counted == Money::ZERO);
        if may_lack_some && counted < self.spent() {
            return;
        }
        let place = |budget: &&Budget| Place {
            name: (!budget.global).then(|| budget.edge.as_ref().unwrap_or(&budget.region).as_str().into()),
            is_edge: budget.edge.is_some(),
            spent: usd(budget.used_micro_usd),
            rejecting: budget.rejecting,
        };
        self.places = budgets.iter().map(place).collect();
    }
}

impl Place {
    /// In micro-dollars.
    pub(super) fn used(&self) -> u64 {
        u64::try_from(self.spent.micro_dollars_rounded_up()).unwrap_or_default()
    }
}
