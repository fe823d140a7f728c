//! Usage totals, budgets, keys and people within a scope. Without [`Right::Names`], other people and their keys are all one.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};

use tidegate_admin::Result;
use tidegate_admin::read::{BudgetList, Consumer, CounterQuery, Owner, Spender};
use tidegate_identity::PersonId;
use tidegate_ledger::{Facet, Row};

use super::Reader;
use crate::access::{Right, Scope};
use crate::catalog::{Budgets, Catalog, IssuerInfo};
use crate::data::{Groups, Slice};
use crate::source::{KeyAccess, KeyInfo};

/// Stands for the key, the id and the name of every person whom the viewer may not know.
pub(crate) const HIDDEN: &str = "(other people)";

impl Reader<'_> {
    /// The totals of each range of hours or days. Those by key or end user are only scanned.
    pub(crate) async fn usage(&self, slice: &Slice, ranges: &[Range<u32>]) -> Result<Vec<Groups>> {
        assert!(!slice.by().iter().any(|facet| matches!(facet, Facet::Key | Facet::User)), "cached groups cannot hide people");
        let Some(slice) = slice.within(&self.scope) else { return Ok(vec![Groups::default(); ranges.len()]) };
        self.data.usage(&slice, ranges).await
    }

    /// Visits the rows of a range. A group may have several, and several keys or end users may have the name [`HIDDEN`].
    pub(crate) async fn scan(&self, slice: &Slice, range: &Range<u32>, visit: &mut (dyn FnMut(&Row) + Send)) -> Result<()> {
        let Some(slice) = slice.within(&self.scope) else { return Ok(()) };
        let knows_names = self.knows_names();
        let mut visit_shown = |mut row: Row| {
            if !knows_names {
                self.hide_people(&mut row);
            }
            visit(&row);
        };
        self.data.scan(&slice, range, &mut visit_shown).await
    }

    /// The same for only these keys. The slice must be grouped by key.
    pub(crate) async fn scan_keys(
        &self,
        slice: &Slice,
        keys: &BTreeSet<&str>,
        range: &Range<u32>,
        visit: &mut (dyn FnMut(&Row) + Send),
    ) -> Result<()> {
        if keys.len() > MOST_INDEXED_KEYS || keys.contains(HIDDEN) || slice.key().is_some() {
            let mut visit_wanted = |row: &Row| {
                if keys.contains(&*row.facets.key) {
                    visit(row);
                }
            };
            return self.scan(slice, range, &mut visit_wanted).await;
        }
        for key in keys {
            // The filter also finds the keys that have this name.
            let mut visit_own = |row: &Row| {
                if *row.facets.key == **key {
                    visit(row);
                }
            };
            self.scan(&slice.clone().of_key(Some(key)), range, &mut visit_own).await?;
        }
        Ok(())
    }

    /// The day before which some usage of the range is no longer kept. `None` if it is whole.
    pub(crate) async fn deleted_before(&self, slice: &Slice, range: &Range<u32>) -> Result<Option<u32>> {
        let Some(slice) = slice.within(&self.scope) else { return Ok(None) };
        self.data.deleted_before(&slice, range).await
    }

    /// The person of a personal key or of tokens, by the id that usage has.
    pub(crate) fn spender(&self, id: &str) -> Option<Spender> {
        if id.is_empty() {
            return None;
        }
        let hidden = || Spender { id: HIDDEN.to_owned(), name: HIDDEN.to_owned() };
        let knows_all = self.rights.has(Right::Names);
        if id == HIDDEN && !knows_all {
            return Some(hidden());
        }
        let person = self.spenders.get_or_init(|| self.data.source.spenders())(id)?;
        Some(if knows_all || self.viewer.is_person(&person.id) { person } else { hidden() })
    }

    /// The name of the issuer, and the position of its mapping, that a person's stored claims select.
    pub(crate) fn mapping_of(&self, person: &PersonId) -> Option<(String, usize)> {
        self.data.source.mapping_of(person)
    }

    /// The fingerprint of the mapping that a person's last token selected.
    pub(crate) fn token_mapping(&self, person: &PersonId) -> Option<u64> {
        self.data.source.token_mapping(person)
    }

    pub(crate) fn budgets_of(&self, key: &KeyInfo) -> Budgets {
        self.data.source.budgets_of(key)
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

    /// What the restrictions of a team, and those above it, allow.
    pub(crate) fn team_access(&self, team: &Scope) -> Option<KeyAccess> {
        if !self.scope.contains(team) {
            return None;
        }
        self.data.source.person_access(team.organisation.as_deref(), team.workspace.as_deref(), None)
    }

    /// What the tokens of the mapping at this position may use.
    pub(crate) fn mapping_access(&self, catalog: &Catalog, issuer: &IssuerInfo, position: usize) -> Option<KeyAccess> {
        let team = catalog.scope_of(issuer.mappings.get(position)?);
        self.data.source.person_access(team.organisation.as_deref(), team.workspace.as_deref(), Some((&issuer.name, position)))
    }

    /// What the holder of a key or token, or a member, may use. For others, what the team of the scope may; `None` for the whole mesh.
    pub(crate) fn own_access(&self, catalog: &Catalog) -> Option<KeyAccess> {
        let mapping = match (&self.viewer.mapping, &self.scope.key) {
            (Some(of_token), _) => Some(of_token.clone()),
            (None, Some(key)) => return self.key_access(key),
            (None, None) if self.scope.is_mesh() => return None,
            (None, None) if self.rights.has(Right::Names) => None,
            (None, None) => self.viewer.person.as_ref().and_then(|person| self.mapping_of(person)),
        };
        let mapping = mapping.as_ref().map(|(issuer, position)| (issuer.as_str(), *position));
        let mapped = mapping.and_then(|(name, position)| catalog.issuers.iter().find(|issuer| issuer.name == name)?.mappings.get(position));
        // A member of a whole organization works where their mapping sends them.
        let of_mapping = mapped.map(|mapped| catalog.scope_of(mapped)).filter(|team| self.scope.contains(team));
        let team = of_mapping.as_ref().unwrap_or(&self.scope);
        self.data.source.person_access(team.organisation.as_deref(), team.workspace.as_deref(), mapping)
    }

    /// Revoked keys included, whose ids only usage can have given to a page.
    pub(crate) async fn key_names(&self, mut ids: BTreeSet<String>) -> Result<BTreeMap<String, String>> {
        ids.retain(|id| !self.is_foreign(id));
        if ids.is_empty() {
            return Ok(BTreeMap::new());
        }
        self.data.source.key_names(ids).await
    }

    pub(crate) async fn last_used(&self, mut ids: Vec<String>) -> BTreeMap<String, u64> {
        ids.retain(|id| !self.is_foreign(id));
        self.data.source.last_used(ids).await
    }

    /// Every limit that applies to these keys and tokens, those of the teams above the scope included.
    pub(crate) async fn limits_of(&self, mut consumers: Vec<Consumer>) -> Result<BudgetList> {
        consumers.retain(|consumer| !self.is_foreign(&consumer.key));
        if consumers.iter().all(|consumer| consumer.mapping.is_none()) {
            return self.data.source.limits_of(consumers.into_iter().map(|consumer| consumer.key).collect()).await;
        }
        self.data.source.counters(CounterQuery { limits_of: consumers, ..CounterQuery::default() }).await
    }

    /// The budgets of owners, and the counters that users have of their own.
    pub(crate) async fn counters(&self, mut owners: Vec<Owner>, mut users: Vec<Consumer>) -> Result<BudgetList> {
        let catalog = self.catalog()?;
        owners.retain(|owner| match owner {
            Owner::Organisation(name) => self.scope.contains(&Scope::of(Some(name), None)),
            Owner::Workspace(name) => self.scope.contains(&Scope::of(catalog.organisation_of(name), Some(name))),
            Owner::Key(id) => self.key(id).is_some(),
        });
        users.retain(|user| !self.is_foreign(&user.key) && self.may_name(user));
        self.data.counters(CounterQuery { owners, users, limits_of: Vec::new() }).await
    }

    /// Those with a budget whose newest spend the usage totals may lack.
    pub(crate) async fn active_consumers(&self) -> Result<Vec<Consumer>> {
        let catalog = self.catalog()?;
        let is_in_scope = |consumer: &Consumer| match catalog.mapping_of(consumer) {
            Some(mapping) => self.scope.contains(&catalog.scope_of(mapping)),
            None => self.key(&consumer.key).is_some(),
        };
        let mut consumers = self.data.source.active_consumers().await;
        consumers.retain(|consumer| is_in_scope(consumer) && self.may_name(consumer));
        Ok(consumers)
    }

    fn may_name(&self, consumer: &Consumer) -> bool {
        self.knows_names() || (consumer.end_user.is_none() && !self.is_hidden(&consumer.key))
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

    fn is_hidden(&self, key: &str) -> bool {
        self.spender(key).is_some_and(|person| person.id == HIDDEN)
    }

    fn hide_people(&self, row: &mut Row) {
        if self.is_hidden(&row.facets.key) {
            row.facets.key = HIDDEN.into();
        }
        let user = &row.facets.user;
        if !user.is_empty() && !self.viewer.person.as_ref().is_some_and(|person| PersonId::is_same_subject(person.subject(), user)) {
            row.facets.user = HIDDEN.into();
        }
    }
}

/// Each is a query of its own. For more, one scan is faster.
const MOST_INDEXED_KEYS: usize = 500;
