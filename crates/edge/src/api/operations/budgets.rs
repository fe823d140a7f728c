//! The usage of spend limits, as this edge's quota store counts it.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt, stream};
use tidegate_admin::read::{Budget, BudgetList, Consumer, CounterQuery, Owner, RateLimit};
use tidegate_admin::{AdminError, Result};
use tidegate_identity::PersonId;
use tidegate_quota::{Funding, Limit, LimitSet, Remaining, Scope, Snapshot, Window};

use crate::active_config::auth::{Account, Membership, Principal};
use crate::pipeline::user::restore_spend;
use crate::shared::Shared;

/// The budgets of these owners, with the users who have spent the most of them.
pub(super) async fn list(shared: &Shared, owners: Vec<Owner>) -> Result<BudgetList> {
    let mut list = counters(shared, CounterQuery { owners, ..CounterQuery::default() }).await?;
    let with_users: HashSet<&Owner> = list.budgets.iter().filter(|budget| budget.per_user).map(|budget| &budget.owner).collect();
    if !with_users.is_empty() {
        list.users = top_users(shared, &with_users).await?;
    }
    Ok(list)
}

/// Every limit that can reject a request of each of these keys.
pub(super) async fn of_keys(shared: &Shared, keys: Vec<String>) -> Result<BudgetList> {
    let limits_of = keys.into_iter().map(|key| Consumer { key, ..Consumer::default() }).collect();
    counters(shared, CounterQuery { limits_of, ..CounterQuery::default() }).await
}

pub(super) async fn counters(shared: &Shared, query: CounterQuery) -> Result<BudgetList> {
    let mut list = BudgetList::default();
    let owners = query.owners.into_iter().take(CounterQuery::MOST).filter_map(|owner| {
        let (scope, limits) = limits_of_owner(shared, &owner)?;
        Some(((owner, scope), limits))
    });
    for ((owner, scope), _, snapshot) in snapshots(shared, owners.collect()).await? {
        let is_own = |limit: &Limit| limit.scope == scope && !limit.of_person && limit.dimension.is_spend();
        let own = snapshot.limits.iter().filter(|counted| is_own(&counted.bucket.limit));
        list.budgets.extend(own.map(|counted| budget(shared, owner.clone(), counted, snapshot.at)));
    }

    for (key, limits, snapshot) in snapshots(shared, with_limits(shared, query.users)).await? {
        let budgets = snapshot.limits.iter().filter(|counted| counted.bucket.limit.dimension.is_spend());
        let budgets = budgets.map(|counted| budget_for_key(shared, &key, &limits, counted, snapshot.at));
        list.users.extend(budgets.filter(|budget| budget.user.is_some()));
    }

    restore_idle_holders(shared, &query.limits_of).await;
    for (key, limits, snapshot) in snapshots(shared, with_limits(shared, query.limits_of)).await? {
        for counted in snapshot.limits.iter().filter(|counted| !counted.bucket.limit.shadow) {
            let limit = &counted.bucket.limit;
            if limit.dimension.is_spend() {
                list.budgets.push(budget_for_key(shared, &key, &limits, counted, snapshot.at));
            } else {
                list.rates.push(RateLimit {
                    owner: owner_of(&limits, counted),
                    dimension: limit.dimension.as_str().to_owned(),
                    amount: limit.amount,
                    only: [&limit.model, &limit.provider].into_iter().flatten().map(ToString::to_string).collect(),
                    per_user: is_personal(&key, limit),
                });
            }
        }
    }
    Ok(list)
}

/// The keys that this edge has just served, and its busiest users. Usage totals are seconds behind, and may have no end users.
pub(super) fn active_consumers(shared: &Shared) -> Vec<Consumer> {
    let state = shared.state.load();
    let has_budget = |account: &Account| account.limits.as_deref().is_some_and(LimitSet::has_spend_limit);
    let keys = keys_used_within(shared, JUST_USED_SECONDS).into_iter().filter(|key| has_budget(&key.resolve(&state.owners)));
    let mut all: Vec<Consumer> =
        keys.take(MOST_ACTIVE).map(|key| Consumer { key: key.counted_as().to_string(), ..Consumer::default() }).collect();
    for account in shared.spend.quotas.users.busiest().iter().filter(|account| has_budget(account)).take(MOST_ACTIVE) {
        let Some(limits) = &account.limits else { continue };
        let key = limits.subject().key.to_string();
        let mapping = mapping_of(shared, &key, account);
        all.push(Consumer { key, end_user: limits.user().map(str::to_owned), mapping });
    }
    all
}

/// The position of the mapping that has made the account of a token.
fn mapping_of(shared: &Shared, key: &str, account: &Account) -> Option<usize> {
    let (name, _) = PersonId::split_usage_key(key)?;
    let limits = account.limits.as_ref()?;
    let amounts = |limit: &Limit| (limit.dimension, limit.amount);
    let own = limits.buckets(limits.select_all()).filter(|bucket| bucket.limit.scope == Scope::Key);
    let own: Vec<_> = own.map(|bucket| amounts(&bucket.limit)).collect();
    let state = shared.state.load();
    let issuer = state.issuers.as_ref()?.all.iter().find(|issuer| issuer.config.name == name)?;
    issuer.config.mappings.iter().position(|mapping| {
        mapping.workspace.as_deref() == account.workspace.as_deref() && mapping.policy.limits.iter().map(amounts).eq(own.iter().copied())
    })
}

/// The last used first.
fn keys_used_within(shared: &Shared, seconds: u64) -> Vec<Arc<Principal>> {
    let since = shared.clock.unix_seconds().saturating_sub(seconds);
    let mut keys: Vec<_> = shared.access.keys.load().iter().filter(|key| key.used_at() > since).cloned().collect();
    // Cached, because requests change the time meanwhile.
    keys.sort_by_cached_key(|key| Reverse(key.used_at()));
    keys
}

/// For each limit per user of these owners, the users who have spent the most. The store cannot list its counters, so this asks for those of the
/// busiest users and the last used keys of this edge.
async fn top_users(shared: &Shared, owners: &HashSet<&Owner>) -> Result<Vec<Budget>> {
    let applies = |limits: &Arc<LimitSet>| {
        let per_user = limits.buckets(limits.select_all()).filter(|bucket| bucket.limit.per_user && bucket.limit.dimension.is_spend());
        per_user.map(|bucket| owner_in(limits, bucket.limit.scope)).any(|owner| owners.contains(&owner))
    };
    let state = shared.state.load_full();
    let of_users = shared.spend.quotas.users.busiest().into_iter().filter_map(|account| account.limits.clone()).filter(applies);
    let of_keys = keys_used_within(shared, 86_400).into_iter().filter_map(|key| key.resolve(&state.owners).limits.clone()).filter(applies);
    let candidates = of_users.take(MOST_USERS).chain(of_keys.take(MOST_USERS)).map(|limits| ((), limits)).collect();
    let mut found = Vec::new();
    let mut seen = HashSet::new();
    for ((), limits, snapshot) in snapshots(shared, candidates).await? {
        for counted in
            snapshot.limits.iter().filter(|one| one.bucket.limit.per_user && one.bucket.limit.dimension.is_spend() && one.used > 0)
        {
            let owner = owner_of(&limits, counted);
            if owners.contains(&owner) && seen.insert(Arc::clone(&counted.bucket.key)) {
                found.push(Budget { user: Some(user_of(&limits)), ..budget(shared, owner, counted, snapshot.at) });
            }
        }
    }
    let limit_of = |budget: &Budget| Budget { user: None, used_micro_usd: 0, rejecting: false, ..budget.clone() };
    found.sort_by_cached_key(|budget| (limit_of(budget), Reverse((budget.rejecting, budget.used_micro_usd))));
    Ok(found.chunk_by(|a, b| limit_of(a) == limit_of(b)).flat_map(|users| users.iter().take(LISTED_USERS).cloned()).collect())
}

/// The counters of each set of limits, with the label that it came with.
async fn snapshots<T>(shared: &Shared, sets: Vec<(T, Arc<LimitSet>)>) -> Result<Vec<(T, Arc<LimitSet>, Snapshot)>> {
    let mut reads = Vec::new();
    for (label, limits) in sets {
        reads.push(async move { snapshot(shared, &limits).await.map(|snapshot| (label, limits, snapshot)) });
    }
    stream::iter(reads).buffered(READS_AT_ONCE).try_collect().await
}

async fn snapshot(shared: &Shared, limits: &LimitSet) -> Result<Snapshot> {
    let snapshot = shared.spend.quotas.gate().snapshot(limits, limits.select_all()).await;
    snapshot.map_err(|error| AdminError::unavailable("store_unavailable", error.to_string()))
}

fn owner_of(limits: &LimitSet, counted: &Remaining) -> Owner {
    owner_in(limits, counted.bucket.limit.scope)
}

fn owner_in(limits: &LimitSet, scope: Scope) -> Owner {
    let subject = limits.subject();
    match scope {
        Scope::Key => Owner::Key(subject.key.to_string()),
        Scope::Workspace => Owner::Workspace(subject.workspace.as_deref().unwrap_or_default().to_owned()),
        Scope::Organisation => Owner::Organisation(subject.organisation.to_string()),
    }
}

fn user_of(limits: &LimitSet) -> String {
    limits.user().or(limits.person().map(AsRef::as_ref)).unwrap_or(&limits.subject().key).to_owned()
}

/// Whether the limit counts one person or end user. The limits of a token are those of its mapping.
fn is_personal(key: &str, limit: &Limit) -> bool {
    limit.per_user || limit.of_person || (limit.scope == Scope::Key && key.starts_with(PersonId::USAGE_PREFIX))
}

/// The key and the limits of those who have any.
fn with_limits(shared: &Shared, consumers: Vec<Consumer>) -> Vec<(String, Arc<LimitSet>)> {
    let with_own = |consumer: Consumer| limits_of_consumer(shared, &consumer).map(|limits| (consumer.key, limits));
    consumers.into_iter().take(CounterQuery::MOST).filter_map(with_own).collect()
}

/// They need not have sent a request to this edge.
fn limits_of_consumer(shared: &Shared, consumer: &Consumer) -> Option<Arc<LimitSet>> {
    let state = shared.state.load();
    let keys = shared.access.keys.load();
    if let Some(key) = keys.by_id(&consumer.key) {
        return match &consumer.end_user {
            Some(user) => key.account_of_user(&state.owners, user).ok()?.limits,
            None => key.resolve(&state.owners).limits.clone(),
        };
    }
    match holder_of_tokens(shared, consumer) {
        Some(holder) => holder.resolve(&state.owners).limits.clone(),
        None => shared.spend.quotas.users.of_person(&consumer.key)?.limits.clone(),
    }
}

/// Made anew, because the account of their last request may be from an earlier configuration.
fn holder_of_tokens(shared: &Shared, consumer: &Consumer) -> Option<Principal> {
    let seen = shared.spend.quotas.users.of_person(&consumer.key);
    let mapping = seen.and_then(|account| mapping_of(shared, &consumer.key, &account)).or(consumer.mapping)?;
    shared.state.load().issuers.as_ref()?.holder(&consumer.key, mapping, shared.access.keys.load().people())
}

/// A store that has lost the counters of a token's holder gets them back with their next request. This does the same for those that are empty.
async fn restore_idle_holders(shared: &Shared, consumers: &[Consumer]) {
    let state = &shared.state.load_full();
    let mut restores = Vec::new();
    for consumer in consumers.iter().take(CounterQuery::MOST) {
        if shared.spend.quotas.users.of_person(&consumer.key).is_some() {
            continue;
        }
        let Some(holder) = holder_of_tokens(shared, consumer) else { continue };
        restores.push(async move {
            let account = holder.resolve(&state.owners);
            let Some(limits) = &account.limits else { return };
            // The caller reads the store next, and reports its failure.
            let Ok(snapshot) = snapshot(shared, limits).await else { return };
            let is_own = |limit: &Limit| limit.dimension.is_spend() && is_personal(&consumer.key, limit);
            if snapshot.limits.iter().any(|counted| is_own(&counted.bucket.limit) && counted.used == 0) {
                Box::pin(restore_spend(shared, state, &holder, &account)).await;
            }
        });
    }
    stream::iter(restores).buffer_unordered(RESTORES_AT_ONCE).collect::<()>().await;
}

/// The limits that an owner counts against, those of the owners above it included.
fn limits_of_owner(shared: &Shared, owner: &Owner) -> Option<(Scope, Arc<LimitSet>)> {
    let owners = &shared.state.load().owners;
    let (scope, membership) = match owner {
        Owner::Key(id) => return Some((Scope::Key, shared.access.keys.load().by_id(id)?.resolve(owners).limits.clone()?)),
        Owner::Organisation(name) => (Scope::Organisation, Membership { organisation: Some(name.as_str().into()), workspace: None }),
        Owner::Workspace(name) => (Scope::Workspace, Membership { organisation: None, workspace: Some(name.as_str().into()) }),
    };
    Some((scope, Account::of_membership(&membership, owners).ok()?.limits?))
}

fn budget_for_key(shared: &Shared, key: &str, limits: &LimitSet, counted: &Remaining, now_us: u64) -> Budget {
    let user = is_personal(key, &counted.bucket.limit).then(|| user_of(limits));
    Budget { user, for_key: Some(key.to_owned()), ..budget(shared, owner_of(limits, counted), counted, now_us) }
}

fn budget(shared: &Shared, owner: Owner, counted: &Remaining, now_us: u64) -> Budget {
    let limit = &counted.bucket.limit;
    let window = limit.dimension.window().filter(|window| *window != Window::Total);
    let period = window.map(|window| limit.period(now_us, window));
    Budget {
        owner,
        dimension: limit.dimension.as_str().to_owned(),
        model: limit.model.as_deref().map(str::to_owned),
        provider: limit.provider.as_deref().map(str::to_owned),
        prepaid: limit.funding == Funding::Prepaid,
        per_user: limit.per_user,
        user: None,
        for_key: None,
        shadow: limit.shadow,
        global: counted.bucket.is_shared(),
        amount_micro_usd: limit.amount,
        warn_at: limit.warn_at,
        region: shared.region.to_string(),
        edge: shared.config.control.as_ref().filter(|_| !shared.config.quota.is_shared()).map(|link| link.edge.clone()),
        used_micro_usd: counted.used,
        already_spent_micro_usd: limit.already_spent_at(now_us),
        rejecting: counted.is_rejecting,
        since_ms: period.map(|period| period.start / 1_000),
        resets_ms: period.map(|period| period.end / 1_000),
    }
}

/// Each of the busiest users, and of as many keys, is one call to the store that also enforces limits.
const MOST_USERS: usize = 200;
const LISTED_USERS: usize = 5;
/// Few enough that requests do not wait behind them.
const READS_AT_ONCE: usize = 8;
/// Each waits for a control node, which may be in another region.
const RESTORES_AT_ONCE: usize = 32;
/// Several times the interval in which an edge reports its usage.
const JUST_USED_SECONDS: u64 = 60;
/// Keys, and as many users.
const MOST_ACTIVE: usize = 100;
