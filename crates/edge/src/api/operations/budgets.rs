//! The usage of spend limits, as this edge's quota store counts it.

use std::sync::Arc;

use tidegate_admin::read::{Budget, BudgetList, Owner};
use tidegate_admin::{AdminError, Result};
use tidegate_quota::{Funding, Limit, LimitSet, Period, Remaining, Scope, Window};

use crate::active_config::auth::{Account, Membership};
use crate::shared::Shared;

pub(super) async fn list(shared: &Shared, owners: Vec<Owner>) -> Result<BudgetList> {
    let mut budgets = Vec::new();
    for owner in owners.into_iter().take(MOST_OWNERS) {
        let Some((scope, limits)) = limits_of(shared, &owner) else { continue };
        let snapshot = shared.quotas.gate().snapshot(&limits, limits.select_all()).await;
        let snapshot = snapshot.map_err(|error| AdminError::unavailable("store_unavailable", error.to_string()))?;
        let is_own = |limit: &Limit| limit.scope == scope && !limit.of_person && limit.dimension.is_spend();
        let own = snapshot.limits.iter().filter(|one| is_own(&one.bucket.limit));
        budgets.extend(own.map(|one| budget(shared, &owner, one, snapshot.at)));
    }
    Ok(BudgetList { budgets, missing: Vec::new() })
}

/// The limits that an owner counts against, those of the owners above it included.
fn limits_of(shared: &Shared, owner: &Owner) -> Option<(Scope, Arc<LimitSet>)> {
    let owners = &shared.state.load().owners;
    let (scope, membership) = match owner {
        Owner::Key(id) => return Some((Scope::Key, shared.keys.load().by_id(id)?.resolve(owners).limits.clone()?)),
        Owner::Organisation(name) => (Scope::Organisation, Membership { organisation: Some(name.as_str().into()), workspace: None }),
        Owner::Workspace(name) => (Scope::Workspace, Membership { organisation: None, workspace: Some(name.as_str().into()) }),
    };
    Some((scope, Account::of_membership(&membership, owners).ok()?.limits?))
}

fn budget(shared: &Shared, owner: &Owner, counted: &Remaining, now_us: u64) -> Budget {
    let limit = &counted.bucket.limit;
    let window = limit.dimension.window().filter(|window| *window != Window::Total);
    let period = window.map(|window| Period::containing(now_us, window, limit.utc_offset_minutes));
    Budget {
        owner: owner.clone(),
        dimension: limit.dimension.as_str().to_owned(),
        model: limit.model.as_deref().map(str::to_owned),
        provider: limit.provider.as_deref().map(str::to_owned),
        prepaid: limit.funding == Funding::Prepaid,
        per_user: limit.per_user,
        shadow: limit.shadow,
        global: limit.global && shared.state.load().owners.is_shared(),
        amount_micro_usd: limit.amount,
        warn_at: limit.warn_at,
        region: shared.region.to_string(),
        edge: shared.config.control.as_ref().filter(|_| !shared.config.quota.is_shared()).map(|link| link.edge.clone()),
        used_micro_usd: counted.used,
        since_ms: period.map(|period| period.start / 1_000),
        resets_ms: period.map(|period| period.end / 1_000),
    }
}

/// Each owner is one call to the store that also enforces limits.
const MOST_OWNERS: usize = 200;
