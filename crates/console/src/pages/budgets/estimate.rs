//! Finds all budgets of a scope, and what the usage totals say is spent of each.
//!
//! The totals are read once for each distinct period, however many budgets have it.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use bytes::Bytes;
use foldhash::HashMap;
use tidegate_admin::Result;
use tidegate_admin::read::Consumer;
use tidegate_identity::PersonId;
use tidegate_ledger::{Facet, Facets, Period, Row};
use tidegate_quota::{Limit, Window};

use super::list::{Counter, Entry, Freshness, SetOn};
use super::own::choose_mapping;
use crate::access::Scope;
use crate::catalog::{Budgets, Catalog};
use crate::context::Context;
use crate::data::Slice;
use crate::reader::HIDDEN;

/// In the order of teams, mappings and keys. The page says if the usage totals are missing.
pub(super) async fn load(cx: &Context<'_>, catalog: &Catalog) -> Vec<Entry> {
    let mut estimate = Estimate::of_configuration(cx, catalog);
    if estimate.entries.is_empty() {
        return Vec::new();
    }
    for consumer in cx.optional("What edges count", cx.data.active_consumers().await).unwrap_or_default() {
        estimate.add_active(consumer);
    }
    for (pass, needs) in estimate.passes() {
        cx.optional("Usage", estimate.read(pass, needs).await);
    }
    estimate.entries
}

struct Estimate<'a> {
    cx: &'a Context<'a>,
    catalog: &'a Catalog,
    entries: Vec<Entry>,
    /// The positions of the entries of each team and mapping.
    by_owner: HashMap<SetOn, Range<usize>>,
    /// All keys that are not revoked.
    keys: HashMap<Arc<str>, Key>,
    has_mappings: bool,
    /// By the position of an entry and the id of a user, the position of their counter.
    counters: HashMap<(usize, Arc<str>), usize>,
    /// By the id of tokens, the mapping under which an edge has just served them.
    seen_mappings: HashMap<String, usize>,
    /// By person, the mapping that their stored claims select.
    stored_mappings: HashMap<Arc<str>, Option<SetOn>>,
}

struct Key {
    entries: Range<usize>,
    /// Whether limits per user count its end users.
    trusts_users: bool,
}

/// One read of the usage totals.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Pass {
    /// 0 for totals.
    since_ms: u64,
    is_restricted: bool,
    of_end_users: bool,
}

/// What the budgets of a pass tell apart.
#[derive(Clone, Copy, Default)]
struct Needs {
    keys: bool,
    users: bool,
}

/// Whom limits per user count.
struct User {
    id: Arc<str>,
    consumer: Consumer,
    mapping: Option<SetOn>,
}

impl<'a> Estimate<'a> {
    fn of_configuration(cx: &'a Context<'a>, catalog: &'a Catalog) -> Self {
        let mut estimate = Self {
            cx,
            catalog,
            entries: Vec::new(),
            by_owner: HashMap::default(),
            keys: HashMap::default(),
            has_mappings: false,
            counters: HashMap::default(),
            seen_mappings: HashMap::default(),
            stored_mappings: HashMap::default(),
        };
        for team in catalog.teams.iter().filter(|team| cx.scope.contains(&Scope::of(Some(&team.organisation), team.workspace.as_deref()))) {
            let name: Arc<str> = team.workspace.as_ref().unwrap_or(&team.organisation).as_str().into();
            let owner = if team.workspace.is_some() { SetOn::Workspace(Arc::clone(&name)) } else { SetOn::Organisation(Arc::clone(&name)) };
            let entries = estimate.push(&owner, &name, &team.budgets);
            estimate.by_owner.insert(owner, entries);
        }

        for issuer in &catalog.issuers {
            for (position, mapping) in
                issuer.mappings.iter().enumerate().filter(|(_, mapping)| cx.scope.contains(&catalog.scope_of(mapping)))
            {
                let claims: Vec<String> = mapping.claims.iter().map(|(claim, pattern)| format!("{claim} {pattern}")).collect();
                let name = format!("{}: {}", issuer.name, if claims.is_empty() { "everybody".to_owned() } else { claims.join(", ") });
                let owner = SetOn::of_mapping(&issuer.name, position);
                let entries = estimate.push(&owner, &name, &mapping.budgets);
                estimate.has_mappings |= !entries.is_empty();
                estimate.by_owner.insert(owner, entries);
            }
        }

        // Whoever sees the totals of a key sees its budget. Many keys have the same policy.
        let mut policies = HashMap::<Bytes, Budgets>::default();
        cx.data.keys(None, &mut |key| {
            let budgets = policies.entry(key.policy.clone()).or_insert_with(|| cx.data.budgets_of(&key));
            let teams = catalog.teams_of(key.organisation.as_deref(), key.workspace.as_deref()).map(|team| team.budgets.trust_user);
            // A level that switches it off decides.
            let trusts_users = teams.chain([catalog.policies.trust_user, budgets.trust_user]).flatten().min() == Some(true);
            let id: Arc<str> = key.id.into();
            let entries = estimate.push(&SetOn::Key(Arc::clone(&id)), &key.name, budgets);
            estimate.keys.insert(id, Key { entries, trusts_users });
            ControlFlow::Continue(())
        });
        estimate
    }

    /// Returns the positions of the new entries.
    fn push(&mut self, owner: &SetOn, name: &str, budgets: &Budgets) -> Range<usize> {
        let first = self.entries.len();
        for limit in &budgets.limits {
            let limit = as_counted(self.catalog, limit);
            let window = limit.dimension.window().filter(|window| *window != Window::Total);
            let period = window.map(|window| limit.period(self.cx.now_ms * 1_000, window));
            let mut entry = Entry {
                set_on: owner.clone(),
                name: name.into(),
                limit: Arc::clone(&limit),
                period: period.map(|period| period.start / 1_000..period.end / 1_000),
                counters: Vec::new(),
            };
            if !entry.is_per_user() {
                let mut counter = Counter::new(None, limit.amount);
                if let spent @ 1.. = limit.already_spent_at(self.cx.now_ms * 1_000)
                    && limit.global
                {
                    counter.add(None, super::usd(spent));
                }
                entry.counters = vec![counter];
            }
            self.entries.push(entry);
        }
        first..self.entries.len()
    }

    fn passes(&self) -> BTreeMap<Pass, Needs> {
        let has_end_users = self.keys.values().any(|key| key.trusts_users);
        let mut passes = BTreeMap::<Pass, Needs>::new();
        for entry in &self.entries {
            let pass = Pass::of(entry);
            let needs = passes.entry(pass).or_default();
            needs.users |= entry.is_per_user();
            needs.keys |= needs.users || matches!(entry.set_on, SetOn::Key(_));
            // The totals of end users have no models and providers.
            if has_end_users && entry.limit.per_user && !pass.is_restricted {
                passes.insert(Pass { of_end_users: true, ..pass }, Needs { keys: true, users: true });
            }
        }
        passes
    }

    async fn read(&mut self, pass: Pass, needs: Needs) -> Result<()> {
        let mut by = vec![Facet::Organisation, Facet::Workspace, Facet::Region];
        if needs.keys {
            by.push(Facet::Key);
        }
        if pass.is_restricted {
            by.extend([Facet::Model, Facet::Provider, Facet::Requested]);
        }
        if pass.of_end_users {
            by.push(Facet::User);
        }
        let cx = self.cx;
        let mut add = |row: &Row| self.add(pass, needs, row);
        let first_hour = Period::hour_of(pass.since_ms).number();
        // A period in another time zone begins within a day. The totals of end users have no hours.
        let first_day = if pass.of_end_users { first_hour / 24 } else { first_hour.div_ceil(24) };
        cx.data.scan(&Slice::hours(&by), &(first_hour..first_day * 24), &mut add).await?;
        cx.data.scan(&Slice::days(&by), &(first_day..cx.today() + 1), &mut add).await
    }

    fn add(&mut self, pass: Pass, needs: Needs, Row { facets, totals, .. }: &Row) {
        let end_user = pass.of_end_users.then_some(&*facets.user);
        let user = if needs.users { self.user_of(facets, end_user) } else { None };
        if pass.of_end_users && user.as_ref().is_none_or(|user| user.consumer.end_user.is_none()) {
            return;
        }
        for position in self.entries_of(facets, user.as_ref()) {
            let entry = &self.entries[position];
            let is_of_pass =
                Pass { of_end_users: pass.of_end_users, ..Pass::of(entry) } == pass && (entry.is_per_user() || !pass.of_end_users);
            if !is_of_pass || !entry.limit.counts_model(&facets.model, &facets.requested) || !entry.limit.counts_provider(&facets.provider)
            {
                continue;
            }
            let region = (!entry.limit.global).then_some(&facets.region);
            if let Some(counter) = self.counter(position, user.as_ref()) {
                counter.add(region, totals.charged);
            }
        }
    }

    fn add_active(&mut self, consumer: Consumer) {
        let scope = match self.catalog.mapping_of(&consumer) {
            Some(mapping) => self.catalog.scope_of(mapping),
            None => self.cx.data.key(&consumer.key).map(|key| key.scope()).unwrap_or_default(),
        };
        if let Some(mapping) = consumer.mapping {
            self.seen_mappings.insert(consumer.key.clone(), mapping);
        }
        let [organisation, workspace] = [scope.organisation, scope.workspace].map(|name| name.unwrap_or_default().into());
        let facets = Facets { organisation, workspace, key: consumer.key.into(), ..Facets::default() };
        let user = self.user_of(&facets, consumer.end_user.as_deref());
        for position in self.entries_of(&facets, user.as_ref()) {
            if let Some(counter) = self.counter(position, user.as_ref()) {
                counter.freshness = Freshness::Active;
            }
        }
    }

    /// The positions of the entries that may count usage with these names.
    fn entries_of(&self, facets: &Facets, user: Option<&User>) -> impl Iterator<Item = usize> + use<> {
        let of = |owner: &SetOn| self.by_owner.get(owner).cloned();
        let ranges = [
            of(&SetOn::Organisation(Arc::clone(&facets.organisation))),
            of(&SetOn::Workspace(Arc::clone(&facets.workspace))),
            user.and_then(|user| of(user.mapping.as_ref()?)),
            self.keys.get(&facets.key).map(|key| key.entries.clone()),
        ];
        ranges.into_iter().flatten().flatten()
    }

    /// `None` for a limit per user without a user.
    fn counter(&mut self, position: usize, user: Option<&User>) -> Option<&mut Counter> {
        let entry = &mut self.entries[position];
        if !entry.is_per_user() {
            return entry.counters.first_mut();
        }
        let user = user?;
        let within = *self.counters.entry((position, Arc::clone(&user.id))).or_insert_with(|| {
            entry.counters.push(Counter::new(Some(user.consumer.clone()), entry.limit.amount));
            entry.counters.len() - 1
        });
        let counter = &mut entry.counters[within];
        // An edge cannot find a person by a key that is revoked.
        if let Some(known) = &mut counter.consumer
            && known.key != user.consumer.key
            && known.mapping.is_none()
            && !self.keys.contains_key(&*known.key)
        {
            **known = user.consumer.clone();
        }
        Some(counter)
    }

    /// `None` for somebody whom the viewer may not know, and for a key whose end user counts and is not given.
    fn user_of(&mut self, facets: &Facets, end_user: Option<&str>) -> Option<User> {
        let key = &facets.key;
        if **key == *HIDDEN {
            return None;
        }
        let mut consumer = Consumer { key: key.to_string(), ..Consumer::default() };
        let Some(person) = self.cx.data.spender(key) else {
            if !self.keys.get(key).is_some_and(|key| key.trusts_users) {
                return Some(User { id: Arc::clone(key), consumer, mapping: None });
            }
            let end_user = end_user.filter(|name| !name.is_empty() && *name != HIDDEN)?;
            consumer.end_user = Some(end_user.to_owned());
            // The keys of an owner share the counter of an end user.
            return Some(User { id: format!("end user {end_user}").into(), consumer, mapping: None });
        };

        let id: Arc<str> = person.id.into();
        let mapping = match self.catalog.issuer_of(key) {
            Some(issuer) => {
                let seen = self.seen_mappings.get(&**key).copied();
                consumer.mapping = seen.or_else(|| choose_mapping(self.cx, self.catalog, key, Some(&facets.workspace)));
                consumer.mapping.map(|position| SetOn::of_mapping(&issuer.name, position))
            }
            None if self.has_mappings => {
                let by_claims = || {
                    let (issuer, position) = self.cx.data.mapping_of(&PersonId::parse(&id)?)?;
                    Some(SetOn::of_mapping(&issuer, position))
                };
                self.stored_mappings.entry(Arc::clone(&id)).or_insert_with(by_claims).clone()
            }
            None => None,
        };
        Some(User { id, consumer, mapping })
    }
}

impl Pass {
    fn of(entry: &Entry) -> Self {
        Self { since_ms: entry.period.as_ref().map_or(0, |period| period.start), is_restricted: entry.is_restricted(), of_end_users: false }
    }
}

/// The limit as edges count it. Usage has slugs and names, and a limit may spell a model as OpenRouter does, and call a provider by its display name.
fn as_counted(catalog: &Catalog, limit: &Arc<Limit>) -> Arc<Limit> {
    if limit.model.is_none() && limit.provider.is_none() && catalog.policies.time_zone.is_none() {
        return Arc::clone(limit);
    }
    let snapshot = &catalog.snapshot;
    let model = |name: &str| {
        let model = snapshot.model(name).filter(|model| {
            !catalog.models.get(snapshot.models()[model.get()].slug()).is_some_and(|info| info.names.iter().any(|given| given == name))
        });
        model.map_or(name, |model| snapshot.models()[model.get()].slug()).to_owned()
    };
    let provider = |name: &str| {
        let found = snapshot
            .providers()
            .iter()
            .find(|provider| [provider.slug(), provider.name()].iter().any(|own| own.eq_ignore_ascii_case(name)));
        found.map_or(name, |provider| provider.slug()).to_owned()
    };
    let resolved = |group: &Option<Arc<str>>, slug_of: &dyn Fn(&str) -> String| {
        group.as_ref().map(|group| group.split(',').map(slug_of).collect::<Vec<_>>().join(",").into())
    };
    let mut limit =
        Limit { model_slugs: resolved(&limit.model, &model), provider_slugs: resolved(&limit.provider, &provider), ..Limit::clone(limit) };
    limit.default_to_zone(catalog.policies.time_zone);
    Arc::new(limit)
}
