//! The usage of spend limits, as this edge's quota store counts it.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::sync::Arc;

use tidegate_admin::read::{Budget, BudgetList, Owner, RateLimit};
use tidegate_admin::{AdminError, Result};
use tidegate_ledger::{Facet, Filter, Row};
use tidegate_quota::{Funding, Limit, LimitSet, Remaining, Scope, Snapshot, Window};

use crate::active_config::auth::{Account, Membership};
use crate::shared::Shared;

pub(super) async fn list(shared: &Shared, owners: Vec<Owner>) -> Result<BudgetList> {
    let mut list = BudgetList::default();
    for owner in owners.into_iter().take(MOST_OWNERS) {
        let Some((scope, limits)) = limits_of(shared, &owner) else { continue };
        let snapshot = snapshot(shared, &limits).await?;
        let is_own = |limit: &Limit| limit.scope == scope && !limit.of_person && limit.dimension.is_spend();
        let own = snapshot.limits.iter().filter(|one| is_own(&one.bucket.limit));
        list.budgets.extend(own.map(|one| budget(shared, owner.clone(), one, snapshot.at)));
    }
    let with_users: HashSet<&Owner> = list.budgets.iter().filter(|budget| budget.per_user).map(|budget| &budget.owner).collect();
    if !with_users.is_empty() {
        list.users = top_users(shared, &with_users).await?;
    }
    Ok(list)
}

/// Every limit that can reject a request of each of these keys, or of the tokens of these people.
pub(super) async fn of_keys(shared: &Shared, keys: Vec<String>) -> Result<BudgetList> {
    let mut list = BudgetList::default();
    for key in keys.into_iter().take(MOST_OWNERS) {
        let of_key = limits_of(shared, &Owner::Key(key.clone())).map(|(_, limits)| limits);
        let Some(limits) = of_key.or_else(|| shared.spend.quotas.users.of_person(&key)?.limits.clone()) else { continue };
        let snapshot = snapshot(shared, &limits).await?;
        for counted in snapshot.limits.iter().filter(|one| !one.bucket.limit.shadow) {
            let limit = &counted.bucket.limit;
            let owner = owner_of(&limits, counted);
            if limit.dimension.is_spend() {
                let user = (limit.per_user || limit.of_person).then(|| user_of(&limits));
                list.budgets.push(Budget { user, for_key: Some(key.clone()), ..budget(shared, owner, counted, snapshot.at) });
            } else {
                let only = [&limit.model, &limit.provider].into_iter().flatten().map(ToString::to_string).collect();
                let dimension = limit.dimension.as_str().to_owned();
                let per_user = limit.per_user || limit.of_person;
                list.rates.push(RateLimit { owner, dimension, amount: limit.amount, only, per_user });
            }
        }
    }
    Ok(list)
}

/// For each limit per user of these owners, the users who have spent the most. The store cannot list its counters, so this asks for those of the
/// users and keys that are busiest on this edge.
async fn top_users(shared: &Shared, owners: &HashSet<&Owner>) -> Result<Vec<Budget>> {
    let today = Filter { from: tidegate_ledger::Period::day_of(shared.clock.unix_millis()).number(), ..Filter::default() };
    let question = tidegate_proto::v1::UsageQuestion::new(tidegate_proto::v1::RollupPeriod::Day, &today, &[Facet::Key]);
    let rows = shared.spend.ledger.totals().query(&(&question).into(), shared.clock.unix_millis()).unwrap_or_default();
    let mut keys = Row::grouped(rows, &[Facet::Key]);
    keys.sort_by_key(|row| Reverse(row.totals.charged));
    let applies = |limits: &Arc<LimitSet>| {
        let per_user = limits.buckets(limits.select_all()).filter(|bucket| bucket.limit.per_user && bucket.limit.dimension.is_spend());
        per_user.map(|bucket| owner_in(limits, bucket.limit.scope)).any(|owner| owners.contains(&owner))
    };
    let of_users =
        shared.spend.quotas.users.busiest().into_iter().filter_map(|account| account.limits.clone()).filter(applies).take(MOST_USERS);
    let of_keys = keys.iter().filter_map(|row| Some(limits_of(shared, &Owner::Key(row.facets.key.to_string()))?.1)).filter(applies);
    let candidates: Vec<Arc<LimitSet>> = of_users.chain(of_keys.take(MOST_USERS)).collect();
    let mut found = Vec::new();
    let mut seen = HashSet::new();
    for limits in candidates {
        let snapshot = snapshot(shared, &limits).await?;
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

/// The limits that an owner counts against, those of the owners above it included.
fn limits_of(shared: &Shared, owner: &Owner) -> Option<(Scope, Arc<LimitSet>)> {
    let owners = &shared.state.load().owners;
    let (scope, membership) = match owner {
        Owner::Key(id) => return Some((Scope::Key, shared.access.keys.load().by_id(id)?.resolve(owners).limits.clone()?)),
        Owner::Organisation(name) => (Scope::Organisation, Membership { organisation: Some(name.as_str().into()), workspace: None }),
        Owner::Workspace(name) => (Scope::Workspace, Membership { organisation: None, workspace: Some(name.as_str().into()) }),
    };
    Some((scope, Account::of_membership(&membership, owners).ok()?.limits?))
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
        rejecting: counted.is_rejecting,
        since_ms: period.map(|period| period.start / 1_000),
        resets_ms: period.map(|period| period.end / 1_000),
    }
}

/// Each owner is one call to the store that also enforces limits.
const MOST_OWNERS: usize = 200;
/// The same for each of the busiest users, and for as many keys.
const MOST_USERS: usize = 200;
const LISTED_USERS: usize = 5;
