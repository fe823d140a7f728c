//! The account of an API key: who pays, and the combined limits of the key, its workspace and its organization.
//!
//! Keys and owners change independently, so a key's account is put together when the key is used first after either has changed, and is
//! kept with the key.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Once, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use parking_lot::Mutex;
use tidegate_ledger::Fee;
use tidegate_quota::{Bucket, CommonNames, Limit, LimitSet, Shares, StoreDown, Subject, TimeZone, User};

use super::people::{Grant, OTHER_WORKSPACE, Person};
use super::restrictions::OwnerPolicy;
use super::{AuthFailure, Keys, Policy, Restrictions};
use crate::active_config::hash;
use crate::active_config::known_names::KnownNames;
use crate::active_config::rules::{ActiveRules, RuleCompiler};
use crate::config::{ClaimMapping, IssuerConfig, KeyConfig, KeyPolicy, MeshConfig, OrganisationConfig, Rules, WorkspaceConfig};
use crate::earned::{Clients, Earned};

/// The organisations and workspaces of one configuration.
#[derive(Debug, Default)]
pub(crate) struct Owners {
    organisations: HashMap<String, OrganisationConfig>,
    workspaces: HashMap<String, WorkspaceConfig>,
    /// Their mappings apply to personal keys too.
    issuers: Vec<IssuerConfig>,
    /// This edge's shares; they stay the same over all of its configurations, as do its clients.
    shares: Arc<Shares>,
    clients: Arc<Clients>,
    /// Names of counters that many keys have in common.
    names: CommonNames,
    rules: RuleCompiler,
    /// The operator's own data regions.
    pub(super) jurisdictions: Vec<(String, Vec<String>)>,
    /// Of the limits that have none.
    time_zone: Option<TimeZone>,
    /// Whether any level above a key has `allowed_addresses`.
    pub(super) limits_addresses: bool,
    /// What the names in restrictions mean.
    pub(crate) known: Arc<KnownNames>,
    /// Those of the defaults.
    restrictions: Arc<Restrictions>,
    /// With those of an organization, or of a workspace and its organization. Made when they are first needed.
    of_owner: Mutex<HashMap<Membership, Arc<Restrictions>>>,
}

impl PartialEq for Owners {
    fn eq(&self, other: &Self) -> bool {
        self.organisations == other.organisations
            && self.workspaces == other.workspaces
            && self.issuers == other.issuers
            && self.rules == other.rules
            && self.jurisdictions == other.jurisdictions
            && self.time_zone == other.time_zone
            && self.restrictions == other.restrictions
    }
}

/// Whom a key says it belongs to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Membership {
    pub(crate) organisation: Option<Arc<str>>,
    pub(crate) workspace: Option<Arc<str>>,
}

/// Who pays for a key, and what it may spend.
#[derive(Debug)]
pub(crate) struct Account {
    /// Who pays.
    pub(crate) organisation: Option<Arc<str>>,
    pub(crate) workspace: Option<Arc<str>>,
    /// Hash of the workspace, or of the key if it has none. One tenant cannot take a provider from the others.
    pub(crate) tenant: u64,
    /// What the organisation pays on top.
    pub(crate) fee: Fee,
    /// Limits of the key, its workspace and its organisation; `None` without any.
    pub(crate) limits: Option<Arc<LimitSet>>,
    /// `None` without a postpaid budget.
    pub(crate) earned: Option<Arc<Earned>>,
    /// For an end user who shares a postpaid budget with others: that of their API key.
    pub(crate) earned_by_key: Option<Arc<Earned>>,
    /// Credits that its organisation has purchased, micro-dollars; `None` when nothing is prepaid.
    pub(crate) credits: Option<u64>,
    /// The models and providers that it may use.
    pub(crate) restrictions: Arc<Restrictions>,
    /// `None` if neither the key nor anything above it has rules.
    pub(crate) rules: Option<Arc<ActiveRules>>,
    /// For a personal key, and for the token of somebody who has had one.
    pub(crate) person: Option<Box<PersonalAccount>>,
    /// `None` when its owners are there, and its limits can be counted.
    pub(super) rejection: Option<Box<Rejection>>,
    /// When the first of its person's grants expires or their claims lapse, in Unix seconds.
    grant_ends: Option<u64>,
    /// What it was put together from. The account of an idle key must not keep that in memory.
    owners: Weak<Owners>,
}

/// What the tokens and personal keys of one person have in common.
#[derive(Debug)]
pub(crate) struct PersonalAccount {
    /// The organization and key under which the ledger has the use of their tokens, and of each of their keys.
    pub(crate) spenders: Vec<(Option<Arc<str>>, Arc<str>)>,
    /// The organization of their keys, if their tokens have none. The counters that they share lie with it.
    pub(crate) host: Option<Account>,
    /// From the mapping, as is the next.
    pub(super) stores_content: bool,
    pub(super) grace: Option<Duration>,
}

/// Why nobody can be charged for a key.
#[derive(Debug)]
pub(super) struct Rejection {
    pub(super) failure: AuthFailure,
    pub(super) reason: String,
    /// Logged at the first request that is rejected, and no earlier: a key may arrive a moment before its owner.
    pub(super) logged: Once,
}

/// What a key brings into its account.
pub(super) struct Own<'a> {
    /// The name by which its use is counted.
    pub(super) key: &'a str,
    pub(super) membership: &'a Membership,
    pub(super) policy: &'a Policy,
    /// The end user whom limits per user count.
    pub(super) user: Option<&'a str>,
    /// The person of a personal key or a token.
    pub(super) person: Option<&'a Person>,
    pub(super) is_personal_key: bool,
}

impl<'a> Own<'a> {
    pub(super) fn new(key: &'a str, membership: &'a Membership, policy: &'a Policy) -> Self {
        Self { key, membership, policy, user: None, person: None, is_personal_key: false }
    }
}

impl Owners {
    pub(crate) fn organisations(&self) -> impl Iterator<Item = &str> {
        self.organisations.keys().map(String::as_str)
    }

    pub(crate) fn organisation_of(&self, workspace: &str) -> Option<&str> {
        Some(&self.workspaces.get(workspace)?.organisation)
    }

    /// Each with its organization first.
    pub(crate) fn workspaces(&self) -> impl Iterator<Item = (&str, &str)> {
        self.workspaces.iter().map(|(name, workspace)| (workspace.organisation.as_str(), name.as_str()))
    }

    /// See [`KnownNames::of`] for `declared_models`.
    pub(crate) fn of_config(config: &MeshConfig, declared_models: usize) -> Self {
        let known = Arc::new(KnownNames::of(config, declared_models));
        let rules = RuleCompiler::new(&config.defaults.rules, &config.policies.guardrails);
        let of_teams = config.organisations.iter().map(|one| &one.rules).chain(config.workspaces.iter().map(|one| &one.rules));
        let of_mappings = config.issuers.iter().flat_map(|issuer| &issuer.mappings).map(|mapping| &mapping.policy.rules);
        Self {
            limits_addresses: of_teams.chain(of_mappings).chain([&config.defaults.rules]).any(|rules| rules.allowed_addresses.is_some()),
            rules,
            jurisdictions: config.defaults.jurisdictions.clone(),
            time_zone: config.defaults.time_zone,
            issuers: config.issuers.clone(),
            restrictions: Restrictions::with_names(&config.defaults.preferences, Arc::clone(&known)),
            known,
            ..Self::of(&config.organisations, &config.workspaces)
        }
    }

    fn of(organisations: &[OrganisationConfig], workspaces: &[WorkspaceConfig]) -> Self {
        Self {
            organisations: organisations.iter().map(|one| (one.name.clone(), one.clone())).collect(),
            workspaces: workspaces.iter().map(|one| (one.name.clone(), one.clone())).collect(),
            ..Self::default()
        }
    }

    fn restrictions(
        &self,
        owner: &Membership,
        organisation: Option<&OrganisationConfig>,
        workspace: Option<&WorkspaceConfig>,
    ) -> Arc<Restrictions> {
        let levels = || organisation.map(OwnerPolicy::from).into_iter().chain(workspace.map(OwnerPolicy::from));
        let narrowed = || levels().fold(Arc::clone(&self.restrictions), |above, level| above.with_owner(&level));
        Arc::clone(self.of_owner.lock().entry(owner.clone()).or_insert_with(narrowed))
    }

    /// Whether a key of `workspace` and `organisation` would escape something that binds each person whom a mapping sends to `mapped`.
    fn escapes(&self, mapped: &str, workspace: Option<&str>, organisation: Option<&str>) -> bool {
        let binds = |policy: OwnerPolicy, rules: &Rules, limits: &[Limit]| {
            policy != OwnerPolicy::default() || *rules != Rules::default() || limits.iter().any(|limit| limit.per_user)
        };
        let Some(mapped) = self.workspaces.get(mapped) else { return true };
        let above = self.organisations.get(&mapped.organisation).filter(|above| Some(&*above.name) != organisation);
        (Some(&*mapped.name) != workspace && binds(mapped.into(), &mapped.rules, &mapped.limits))
            || above.is_some_and(|above| binds(above.into(), &above.rules, &above.limits))
    }

    /// The workspaces that `earlier` lacks, if nothing else differs that an account is made from.
    pub(crate) fn added_workspaces(&self, earlier: &Self) -> Option<HashSet<&str>> {
        let is_rest_same = self.organisations == earlier.organisations
            && self.issuers == earlier.issuers
            && self.rules == earlier.rules
            && self.jurisdictions == earlier.jurisdictions
            && self.restrictions == earlier.restrictions
            && earlier.workspaces.iter().all(|(name, workspace)| self.workspaces.get(name) == Some(workspace));
        is_rest_same.then(|| self.workspaces.keys().filter(|name| !earlier.workspaces.contains_key(*name)).map(String::as_str).collect())
    }

    /// Takes over the shares and the clients of an `earlier` configuration.
    pub(crate) fn after(self, earlier: &Self) -> Self {
        Self { shares: Arc::clone(&earlier.shares), clients: Arc::clone(&earlier.clients), ..self }
    }

    /// This edge's shares.
    pub(crate) fn shares(&self) -> &Arc<Shares> {
        &self.shares
    }

    /// The organizations and workspaces that have limits or credits.
    pub(crate) fn with_limits(&self) -> impl Iterator<Item = Membership> {
        let organisations = self.organisations.values().filter(|one| one.credits.is_some() || !one.limits.is_empty());
        let workspaces = self.workspaces.values().filter(|one| !one.limits.is_empty());
        let organisations = organisations.map(|one| Membership { organisation: Some(one.name.as_str().into()), workspace: None });
        organisations.chain(workspaces.map(|one| Membership { organisation: None, workspace: Some(one.name.as_str().into()) }))
    }
}

impl Account {
    /// The account of a key of a file.
    ///
    /// # Errors
    /// An owner that does not exist, or limits that cannot be counted.
    pub(crate) fn of_config(key: &KeyConfig, owners: &Arc<Owners>) -> Result<Self, String> {
        let membership = Membership::of_config(key);
        let policy = Policy::new(KeyPolicy::of(key), Bytes::new());
        Self::of(&Own::new(&key.name, &membership, &policy), owners)
    }

    /// The account of any holder of a token that this mapping applies to.
    pub(crate) fn of_mapping(mapping: &ClaimMapping, owners: &Arc<Owners>) -> Result<Self, String> {
        let membership = Membership { organisation: None, workspace: mapping.workspace.as_deref().map(Into::into) };
        let policy = Policy::new(mapping.policy.clone(), Bytes::new());
        Self::of(&Own::new("a token", &membership, &policy), owners)
    }

    /// The account of a key that has no limits of its own, to look at those of its owners.
    ///
    /// # Errors
    /// As for [`Self::of_config`].
    pub(crate) fn of_membership(membership: &Membership, owners: &Arc<Owners>) -> Result<Self, String> {
        Self::of(&Own::new("-", membership, &Policy::new(KeyPolicy::default(), Bytes::new())), owners)
    }

    pub(super) fn of(own: &Own<'_>, owners: &Arc<Owners>) -> Result<Self, String> {
        let workspace = match &own.membership.workspace {
            None => None,
            Some(name) => Some(owners.workspaces.get(&**name).ok_or_else(|| format!("there is no workspace `{name}`"))?),
        };
        // A key in a workspace belongs to the workspace's organisation.
        let declared = own.membership.organisation.as_deref();
        let named = workspace.map(|workspace| workspace.organisation.as_str()).or(declared);
        if let (Some(named), Some(declared)) = (named, declared)
            && named != declared
        {
            return Err(format!("the workspace belongs to `{named}`, not to `{declared}`"));
        }
        let organisation = match named {
            None => None,
            Some(name) => Some(owners.organisations.get(name).ok_or_else(|| format!("there is no organisation `{name}`"))?),
        };
        let grant = own
            .person
            .filter(|_| own.is_personal_key)
            .map(|person| person.grant(&owners.issuers, own.membership.workspace.as_deref(), unix_seconds()));
        let grant = match grant.transpose() {
            Ok(grant) => grant,
            Err(failure) => return Ok(Self::none(owners).rejected(failure, String::new())),
        };
        let mapping = grant.as_ref().and_then(|grant| grant.mapping);
        let mapped_to = mapping.and_then(|mapping| mapping.workspace.as_deref());
        if mapped_to.is_some_and(|mapped_to| owners.escapes(mapped_to, own.membership.workspace.as_deref(), named)) {
            return Ok(Self::none(owners).rejected(AuthFailure::Forbidden(OTHER_WORKSPACE), String::new()));
        }
        let mapped = mapping.map(|mapping| &mapping.policy);
        let person = own.person.filter(|person| {
            own.is_personal_key || !person.record.keys.is_empty() || person.former_token_ids(&owners.issuers).next().is_some()
        });
        let person = person.map(|person| PersonalAccount::of(person, own.key, grant.as_ref(), named, owners)).transpose()?.map(Box::new);
        let of_person = mapped.into_iter().flat_map(|policy| &policy.limits).map(|limit| Limit { of_person: true, ..limit.clone() });
        let shared = workspace.into_iter().flat_map(|one| &one.limits).chain(organisation.into_iter().flat_map(|one| &one.limits));
        let mut limits: Vec<Limit> = own.policy.own.limits.iter().cloned().chain(of_person).chain(shared.cloned()).collect();
        for limit in &mut limits {
            limit.default_to_zone(owners.time_zone);
            limit.model_slugs = resolved(limit.model.as_deref(), |name| Some(owners.known.restricted(name)));
            limit.fallback = limit.fallback.as_deref().map(|name| owners.known.restricted(name).into());
            limit.provider_slugs = resolved(limit.provider.as_deref(), |name| owners.known.provider_slug(name));
        }
        let granted = own.person.zip(workspace).filter(|(person, _)| !person.record.grants.is_empty());
        let grant_ends = granted.and_then(|(person, workspace)| person.raise(&mut limits, &workspace.name, unix_seconds()));
        let grant_ends = grant_ends.into_iter().chain(grant.as_ref().and_then(|grant| grant.lapses_at)).min();
        let counted_in = named.or_else(|| person.as_ref()?.host.as_ref()?.organisation.as_deref());
        let counter_id =
            |present: &str| -> Arc<str> { own.person.map_or(present, |person| person.counter_id(present, &owners.issuers)).into() };
        let key = if own.is_personal_key { own.key.into() } else { counter_id(own.key) };
        let subject = Subject {
            // A key without an organisation counts by itself.
            organisation: counted_in.map_or_else(|| format!("key:{key}").into(), Into::into),
            workspace: workspace.map(|workspace| workspace.name.as_str().into()),
            key,
        };
        let limits = match limits.is_empty() {
            true => None,
            false => {
                let named_user = || own.user.map_or(User::Key, |name| User::Named(name.into()));
                let user = grant.as_ref().map_or_else(named_user, |grant| User::Person(counter_id(&grant.counted_as)));
                let on_store_down = mapped.iter().fold(own.policy.own.on_store_down, |own, mapped| stricter(own, mapped.on_store_down));
                let limits =
                    LimitSet::compile_for(subject, user, &limits, on_store_down).map_err(|error| error.to_string())?.naming(&owners.names);
                Some(Arc::new(limits.with_shares(&owners.shares)))
            }
        };
        let of_owner = owners.restrictions(own.membership, organisation, workspace);
        let account = Self {
            restrictions: match mapped {
                Some(mapped) => of_owner.with_policy(mapped).with_policy(&own.policy.own),
                None => own.policy.narrow(&of_owner),
            },
            person,
            organisation: organisation.map(|organisation| organisation.name.as_str().into()),
            workspace: workspace.map(|workspace| workspace.name.as_str().into()),
            tenant: hash::of(&[workspace.map_or(own.key, |workspace| workspace.name.as_str()).as_bytes()]),
            fee: organisation.map(|organisation| organisation.fee).unwrap_or_default(),
            credits: organisation.and_then(|organisation| organisation.credits),
            rules: owners.rules.combine([
                organisation.map(|one| &one.rules),
                workspace.map(|one| &one.rules),
                mapped.map(|policy| &policy.rules),
                Some(&own.policy.own.rules),
            ])?,
            earned: limits.as_ref().is_some_and(|limits| limits.has_postpaid_budget()).then(|| owners.clients.earned(own.key, own.user)),
            earned_by_key: None,
            limits,
            rejection: None,
            grant_ends,
            owners: Arc::downgrade(owners),
        };
        if let Some(guardrails) = account.rules.as_ref().and_then(|rules| rules.guardrails.as_ref()) {
            guardrails.check_regions(&account.restrictions.preferences.data_regions, &owners.jurisdictions)?;
        }
        Ok(account)
    }

    /// The counters of its limits.
    pub(crate) fn buckets(&self) -> impl Iterator<Item = &Arc<Bucket>> {
        self.limits.iter().flat_map(|limits| limits.buckets(limits.select_all()))
    }

    /// Whether it has no counter that `earlier` lacks, and each has the same limit and the same spenders.
    pub(crate) fn counts_like(&self, earlier: &Self) -> bool {
        self.person.as_ref().map(|person| &person.spenders) == earlier.person.as_ref().map(|person| &person.spenders)
            && self.buckets().all(|bucket| earlier.buckets().any(|other| other.key == bucket.key && other.limit == bucket.limit))
    }

    /// The account of nobody, without limits.
    pub(super) fn none(owners: &Arc<Owners>) -> Self {
        Self {
            organisation: None,
            workspace: None,
            tenant: 0,
            fee: Fee::default(),
            limits: None,
            earned: None,
            earned_by_key: None,
            credits: None,
            restrictions: Arc::clone(&owners.restrictions),
            rules: None,
            person: None,
            rejection: None,
            grant_ends: None,
            owners: Arc::downgrade(owners),
        }
    }

    /// The same account, which can be looked at but not charged.
    pub(super) fn rejected(self, failure: AuthFailure, reason: String) -> Self {
        Self { rejection: Some(Box::new(Rejection { failure, reason, logged: Once::new() })), ..self }
    }

    /// Whether it was put together from these owners, and no grant in it has expired. That needs no control plane.
    pub(super) fn is_of(&self, owners: &Arc<Owners>) -> bool {
        self.owners.as_ptr() == Arc::as_ptr(owners) && self.grant_ends.is_none_or(|end| unix_seconds() < end)
    }
}

impl PersonalAccount {
    /// `grant` is that of a personal key; without one, `key` is the ID of a token. `organisation` is that of the key or token.
    fn of(person: &Person, key: &str, grant: Option<&Grant<'_>>, organisation: Option<&str>, owners: &Arc<Owners>) -> Result<Self, String> {
        let organisation_of = |workspace: &String| Some(owners.workspaces.get(workspace)?.organisation.as_str());
        let mapping = grant.and_then(|grant| grant.mapping);
        let of_tokens = match grant {
            Some(grant) => (mapping.and_then(|mapping| organisation_of(mapping.workspace.as_ref()?)), Arc::clone(&grant.counted_as)),
            None => (organisation, key.into()),
        };
        // One script checks all limits of a request, so counters that keys and tokens share must lie with one organization.
        let of_keys: Option<Arc<str>> = organisation.or_else(|| person.record.workspaces.iter().find_map(organisation_of)).map(Into::into);
        let host = of_keys.clone().filter(|_| organisation.is_none() && grant.is_none());
        let token_ids = std::iter::once(of_tokens.1).chain(person.former_token_ids(&owners.issuers).map(Into::into));
        let keys = person.record.keys.iter().map(|key| (of_keys.clone(), key.as_str().into()));
        Ok(Self {
            spenders: token_ids.map(|id| (of_tokens.0.map(Into::into), id)).chain(keys).collect(),
            host: host.map(|name| Account::of_membership(&Membership { organisation: Some(name), workspace: None }, owners)).transpose()?,
            stores_content: mapping.is_some_and(|mapping| mapping.policy.store_content),
            grace: mapping.and_then(|mapping| mapping.policy.grace),
        })
    }
}

/// Read only for personal keys, and for people who have a grant.
#[cold]
fn unix_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

fn stricter(one: StoreDown, other: StoreDown) -> StoreDown {
    [StoreDown::Closed, StoreDown::Local].into_iter().find(|strict| [one, other].contains(strict)).unwrap_or(StoreDown::Open)
}

/// A limit's group of names with a slug for each name that has one. `None` if that changes nothing.
fn resolved<'a>(group: Option<&'a str>, slug_of: impl Fn(&'a str) -> Option<&'a str>) -> Option<Arc<str>> {
    let group = group?;
    let slugs = group.split(',').map(|name| slug_of(name).unwrap_or(name)).collect::<Vec<_>>().join(",");
    (slugs != group).then(|| slugs.into())
}

impl Membership {
    pub(super) fn of_config(key: &KeyConfig) -> Self {
        Self { organisation: key.organisation.as_deref().map(Into::into), workspace: key.workspace.as_deref().map(Into::into) }
    }
}

/// The limits of a key of this name, with those of its workspace and its organisation; `None` when there are none.
///
/// # Errors
/// No such key, or limits that cannot be counted.
pub fn limits_of(config: &MeshConfig, key: &str) -> Result<Option<Arc<LimitSet>>, UnknownKey> {
    let found = config.keys.iter().find(|one| one.name == key);
    let key = found.ok_or_else(|| UnknownKey(format!("there is no key `{key}` in this configuration")))?;
    let owners = Arc::new(Owners::of_config(config, config.models.len()));
    Ok(Account::of_config(key, &owners).map_err(UnknownKey)?.limits)
}

/// Why the limits of a key cannot be told.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct UnknownKey(String);

impl Keys {
    /// The accounts of every key, with the keys.
    pub(crate) fn accounts<'a>(&'a self, owners: &'a Arc<Owners>) -> impl Iterator<Item = (&'a super::Principal, Arc<Account>)> {
        self.iter().map(move |principal| (&**principal, principal.resolve(owners)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key() -> KeyConfig {
        KeyConfig::new("team", [7; 32])
    }

    #[test]
    fn a_key_counts_with_its_workspace_and_its_organisation() {
        let limit = |scope| Limit::new(scope, tidegate_quota::Dimension::RequestsPerMinute, 5);
        let organisations = [OrganisationConfig {
            limits: vec![limit(tidegate_quota::Scope::Organisation)],
            fee: Fee { markup_ppm: 50_000, own_key_ppm: 0 },
            ..OrganisationConfig::new("acme")
        }];
        let workspaces =
            [WorkspaceConfig { limits: vec![limit(tidegate_quota::Scope::Workspace)], ..WorkspaceConfig::new("search", "acme") }];
        let owners = Arc::new(Owners::of(&organisations, &workspaces));
        let member = KeyConfig { workspace: Some("search".to_owned()), ..key() };
        let account = Account::of_config(&member, &owners).expect("a good key");
        assert_eq!((account.organisation.as_deref(), account.workspace.as_deref()), (Some("acme"), Some("search")));
        assert_eq!(account.fee.markup_ppm, 50_000);
        let limits = account.limits.expect("inherited limits");
        assert_eq!(limits.buckets(limits.select_all()).count(), 2);
        for (organisation, workspace, why) in [
            (None, Some("other"), "no workspace"),
            (Some("other"), None, "no organisation"),
            (Some("other"), Some("search"), "belongs to `acme`"),
        ] {
            let wrong = KeyConfig { organisation: organisation.map(str::to_owned), workspace: workspace.map(str::to_owned), ..key() };
            let error = Account::of_config(&wrong, &owners).expect_err(why);
            assert!(error.contains(why), "{error}");
        }
    }

    #[test]
    fn a_key_whose_guardrail_service_is_outside_its_data_region_has_no_account() {
        let text = "providers: { checker: { service: guardrail, base_url: 'https://checker.test', service_region: us-east-1 } }
guardrails: { topics: { action: block, service: checker, on_error: fail_open } }
defaults: { rules: { guardrails: [topics] } }";
        let environment = tidegate_spec::Environment::default();
        let (config, _) = tidegate_spec::parse("test.yaml", text, &environment, tidegate_spec::Secrets::Optional, |_| Ok(()));
        let owners = Arc::new(Owners::of_config(&config.expect("a good file").mesh, 0));
        let account_in = |region: &str| {
            let mut key = key();
            key.preferences.data_regions.push(region.to_owned());
            Account::of_config(&key, &owners)
        };
        assert!(account_in("us").is_ok());
        assert!(account_in("eu").expect_err("it is outside").contains("outside the data region `eu`"));
    }

    #[test]
    fn keys_of_one_workspace_call_its_counters_by_one_text() {
        let limit = |scope, amount| Limit::new(scope, tidegate_quota::Dimension::RequestsPerMinute, amount);
        let workspaces =
            [WorkspaceConfig { limits: vec![limit(tidegate_quota::Scope::Workspace, 5)], ..WorkspaceConfig::new("search", "acme") }];
        let owners = Arc::new(Owners::of(&[OrganisationConfig::new("acme")], &workspaces));
        let names = |name: &str| {
            let own = vec![limit(tidegate_quota::Scope::Key, 3)];
            let key = KeyConfig { workspace: Some("search".to_owned()), limits: own, ..KeyConfig::new(name, [7; 32]) };
            let limits = Account::of_config(&key, &owners).expect("a good key").limits.expect("limits");
            limits.buckets(limits.select_all()).map(|bucket| Arc::clone(&bucket.key)).collect::<Vec<_>>()
        };
        let one = names("one");
        let other = names("other");
        assert!(Arc::ptr_eq(&one[0], &other[0]), "the workspace's");
        assert_ne!(one[1], other[1], "each key's own");
    }

    #[test]
    fn an_account_follows_its_owners_and_is_kept_while_they_stay() {
        let organisation = |ppm| OrganisationConfig { fee: Fee { markup_ppm: ppm, own_key_ppm: 0 }, ..OrganisationConfig::new("acme") };
        let member = KeyConfig { organisation: Some("acme".to_owned()), ..key() };
        let keys = Keys::of_config(&[member], None, &crate::config::Defaults::default());
        let principal = keys.iter().next().expect("one key");
        let before = Arc::new(Owners::of(&[organisation(1)], &[]));
        let after = Arc::new(Owners::of(&[organisation(2)], &[]));
        let first = principal.resolve(&before);
        assert!(Arc::ptr_eq(&first, &principal.resolve(&before)) && Arc::ptr_eq(&first, &principal.account()));
        assert_eq!(principal.resolve(&after).fee.markup_ppm, 2);
        assert_eq!(principal.account().fee.markup_ppm, 2);
        assert!(principal.charged(&after).is_ok());
        // Without its owner, the key has nobody to charge; when the owner is back, it is as before.
        assert_eq!(principal.resolve(&Arc::default()).organisation, None);
        assert_eq!(principal.charged(&Arc::default()).err(), Some(crate::active_config::auth::AuthFailure::Ownerless));
        assert!(principal.charged(&after).is_ok());
    }
}
