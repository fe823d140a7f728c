//! Usage totals, budgets, keys and people within a scope. Without [`Right::Names`], other people and their keys are all one.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use tidegate_admin::Result;
use tidegate_admin::read::{BudgetList, Owner, Spender, UsagePeriod, UsageQuery, UsageScope};
use tidegate_identity::PersonId;
use tidegate_ledger::{Facet, Filter, Row};

use super::Reader;
use crate::access::{Right, Scope};
use crate::data::{Group, Groups, Slice};
use crate::source::{KeyAccess, KeyInfo};

/// Stands for the key, the id and the name of every person whom the viewer may not know.
pub(crate) const HIDDEN: &str = "(other people)";

impl Reader<'_> {
    /// The totals of each range of hours or days. Several groups may have the name [`HIDDEN`].
    pub(crate) async fn usage(&self, slice: &Slice, ranges: &[Range<u32>]) -> Result<Vec<Groups>> {
        let Some(slice) = slice.within(&self.scope) else { return Ok(vec![Groups::default(); ranges.len()]) };
        let used = self.data.usage(&slice, ranges).await?;
        if self.knows_names() || !slice.by().iter().any(|facet| matches!(facet, Facet::Key | Facet::User)) {
            return Ok(used);
        }
        let groups = || used.iter().flat_map(|groups| groups.iter());
        let at_key = slice.by().iter().position(|facet| *facet == Facet::Key);
        let hidden_keys = self.hidden_keys(at_key.into_iter().flat_map(|at| groups().map(move |group| &*group.names[at])));
        let shown = |group: &Group| {
            let mut names = group.names.clone();
            for (facet, name) in slice.by().iter().zip(&mut names) {
                self.hide(*facet, name, &hidden_keys);
            }
            Group { names, totals: group.totals }
        };
        Ok(used.iter().map(|groups| groups.iter().map(shown).collect()).collect())
    }

    /// The rows of one day by any facets, past the cache and without the demo's history.
    pub(crate) async fn rows_of_day(&self, day: u32, by: Vec<Facet>) -> Result<Vec<Row>> {
        let filter = Filter { from: day, until: day + 1, ..self.scope.usage_filter() };
        let query =
            UsageQuery { by, by_person: false, period: UsagePeriod::Day, filter, scope: UsageScope::Region, paging: Default::default() };
        let mut rows = self.data.source.usage(&query).await?;
        if !self.knows_names() {
            let hidden_keys = self.hidden_keys(rows.iter().map(|row| &*row.facets.key));
            for row in &mut rows {
                self.hide(Facet::Key, &mut row.facets.key, &hidden_keys);
                self.hide(Facet::User, &mut row.facets.user, &hidden_keys);
            }
        }
        Ok(Row::grouped(rows, &query.by))
    }

    /// The people of the personal keys and tokens among these ids of usage.
    pub(crate) fn people_of(&self, ids: &BTreeSet<String>) -> BTreeMap<String, Spender> {
        let mut people = self.data.source.people_of(ids);
        if !self.rights.has(Right::Names) {
            let hidden = Spender { id: HIDDEN.to_owned(), name: HIDDEN.to_owned() };
            for person in people.values_mut().filter(|person| !self.viewer.is_person(&person.id)) {
                *person = hidden.clone();
            }
            people.extend(ids.get(HIDDEN).map(|id| (id.clone(), hidden)));
        }
        people
    }

    /// Empty if it is unknown, erased or not for this viewer.
    pub(crate) fn name_of(&self, person: &PersonId) -> String {
        self.data.source.person(person).filter(|_| self.rights.has(Right::ReadMesh)).map(|person| person.name).unwrap_or_default()
    }

    /// Visits the keys after an id, in the order of their ids.
    pub(crate) fn keys(&self, after: Option<&str>, visit: &mut dyn FnMut(KeyInfo) -> ControlFlow<()>) {
        self.data.source.keys(after, &mut |key| if self.may_know(&key) { visit(key) } else { ControlFlow::Continue(()) });
    }

    pub(crate) fn key(&self, id: &str) -> Option<KeyInfo> {
        self.data.source.key(id).filter(|key| self.may_know(key))
    }

    pub(crate) fn key_access(&self, id: &str) -> Option<KeyAccess> {
        self.key(id).and_then(|_| self.data.source.key_access(id))
    }

    /// Revoked keys included, whose ids only usage can have given to a page.
    pub(crate) async fn key_names(&self, mut ids: BTreeSet<String>) -> Result<BTreeMap<String, String>> {
        ids.retain(|id| !self.is_foreign(id));
        self.data.source.key_names(ids).await
    }

    pub(crate) async fn last_used(&self, mut ids: Vec<String>) -> BTreeMap<String, u64> {
        ids.retain(|id| !self.is_foreign(id));
        self.data.source.last_used(ids).await
    }

    /// Every limit that applies to these keys and tokens, those of the teams above the scope included.
    pub(crate) async fn limits_of(&self, mut ids: Vec<String>) -> Result<BudgetList> {
        ids.retain(|id| !self.is_foreign(id));
        self.data.source.limits_of(ids).await
    }

    pub(crate) async fn budgets(&self, mut owners: Vec<Owner>) -> Result<BudgetList> {
        let catalog = self.catalog()?;
        owners.retain(|owner| match owner {
            Owner::Organisation(name) => self.scope.contains(&Scope::of(Some(name), None)),
            Owner::Workspace(name) => self.scope.contains(&Scope::of(catalog.organisation_of(name), Some(name))),
            Owner::Key(id) => self.key(id).is_some(),
        });
        let mut list = self.data.budgets(owners).await?;
        if !self.rights.has(Right::Names) {
            // Numbers keep the counters of different users apart.
            let mut numbers = BTreeMap::new();
            for user in list.users.iter_mut().chain(&mut list.budgets).filter_map(|budget| budget.user.as_mut()) {
                let next = numbers.len();
                *user = numbers.entry(std::mem::take(user)).or_insert(next).to_string();
            }
        }
        Ok(list)
    }

    /// The holder of a key knows whom it has served.
    fn knows_names(&self) -> bool {
        self.rights.has(Right::Names) || self.scope.key.is_some()
    }

    /// Whether the viewer may see the key's name beside what it has spent.
    fn may_know(&self, key: &KeyInfo) -> bool {
        self.scope.contains(&key.scope()) && (self.knows_names() || key.person.is_none() || self.is_own(key))
    }

    pub(crate) fn is_own(&self, key: &KeyInfo) -> bool {
        self.viewer.is(&key.creator) || key.person.as_deref().is_some_and(|person| self.viewer.is_person(person))
    }

    fn is_foreign(&self, id: &str) -> bool {
        self.data.source.key(id).is_some_and(|key| !self.may_know(&key))
    }

    fn hidden_keys<'k>(&self, ids: impl Iterator<Item = &'k str>) -> BTreeSet<String> {
        let ids: BTreeSet<&str> = ids.collect();
        let people = self.people_of(&ids.into_iter().map(str::to_owned).collect());
        people.into_iter().filter(|(_, person)| person.id == HIDDEN).map(|(id, _)| id).collect()
    }

    fn hide(&self, facet: Facet, name: &mut Arc<str>, hidden_keys: &BTreeSet<String>) {
        let is_viewer = || self.viewer.person.as_ref().is_some_and(|person| PersonId::is_same_subject(person.subject(), name));
        if (facet == Facet::Key && hidden_keys.contains(&**name)) || (facet == Facet::User && !name.is_empty() && !is_viewer()) {
            *name = HIDDEN.into();
        }
    }
}
