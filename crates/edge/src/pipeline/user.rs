//! Who a request's end user is, and the spend counters of that user or of a token's holder.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidegate_http::Fields;
use tidegate_quota::LimitSet;
use tidegate_wire::{Call, ErrorType, RequestError};

use crate::active_config::auth::{Account, Principal};
use crate::active_config::state::RoutingState;
use crate::error::EdgeError;
use crate::shared::Shared;
use crate::spend::quota::{Bound, Budgets, MeshRegion, Spent, restore};

/// The end user of a request on any route, for limits and for the ledger. A configured header alone counts, because the user may control the body.
pub(crate) fn end_user<'a>(account: &Account, headers: &'a Fields, call: Option<&'a Call>) -> Option<Cow<'a, str>> {
    let is_given = |name: &Cow<'_, str>| !name.is_empty();
    if let Some(header) = account.rules.as_ref().and_then(|rules| rules.user_header.as_deref()) {
        let name = Some(String::from_utf8_lossy(headers.get(header)?)).filter(is_given)?;
        return Some(if name.contains('@') { name.to_ascii_lowercase().into() } else { name });
    }
    let call = call?;
    let field = |name: Option<&'a str>| name.map(Cow::from).filter(is_given);
    let safety_identifier = || tidegate_json::from_str(call.setting("safety_identifier")?).ok().filter(is_given);
    field(call.user()).or_else(safety_identifier).or_else(|| field(call.metadata_user_id()))
}

/// The account of the token's holder, or of the end user `named`. `None` if the key's account applies. Rejects a new end
/// user of a key that has too many.
pub(crate) async fn own_account(
    shared: &Shared,
    state: &RoutingState,
    principal: &Arc<Principal>,
    account: &Arc<Account>,
    named: Option<&str>,
) -> Result<Option<Arc<Account>>, EdgeError> {
    let is_per_user = account.limits.as_deref().is_some_and(LimitSet::has_user_limits);
    let (name, most) = match account.rules.as_ref().and_then(|rules| rules.trusted_users) {
        _ if principal.is_person() && account.limits.is_some() => (None, 1),
        Some(most) if is_per_user => (Some(named.unwrap_or(NO_USER)), most),
        _ => return Ok(None),
    };
    if name.is_some_and(|name| name.len() > MAX_NAME) {
        return Err(RequestError::invalid("user", format!("the name of the end user is longer than {MAX_NAME} bytes")).into());
    }
    let users = &shared.spend.quotas.users;
    let key = principal.counted_as();
    let now = shared.clock.unix_seconds();
    let user = match users.get(key, name.unwrap_or_default(), account, now) {
        Some(known) => known,
        None => {
            let own = name.map(|name| principal.account_of_user(&state.owners, name)).transpose().map_err(EdgeError::Auth)?;
            let accounts = [Arc::clone(account), own.map_or_else(|| Arc::clone(account), Arc::new)];
            users.add(key, name.unwrap_or_default(), accounts, most, now).ok_or_else(|| EdgeError::Policy {
                error_type: ErrorType::RateLimitExceeded,
                reason: "too_many_users",
                message: format!("This API key has named {most} distinct users within a day. Ask the operator to raise `rules.max_users`."),
            })?
        }
    };
    user.restored.get_or_init(|| restore_spend(shared, state, principal, &user.account)).await;
    Ok(Some(Arc::clone(&user.account)))
}

/// Raises the account's budgets to what the ledger says. What cannot be read now is left to the task that restores all budgets.
pub(crate) async fn restore_spend(shared: &Shared, state: &RoutingState, principal: &Principal, account: &Account) {
    let mut due = Budgets::default();
    let own = shared.spend.ledger.totals();
    let retention = shared.config.ledger.retention();
    let now = shared.clock.unix_micros();
    let spent =
        Spent { own, region: shared.spend.totals.region(), retention, state, probing: None, users: Vec::new(), bound: Bound::Upper };
    due.add(principal.counted_as(), account, &spent, now, &mut |_, period| Some(period.start));
    let mut is_complete = true;
    if let Some(totals) = shared.stored_totals() {
        let shares_counters = shared.config.quota.is_shared();
        let mesh = MeshRegion {
            totals,
            region: &shared.region,
            counts_region: shared.counts_region(),
            waits_for_flux: shares_counters,
            waiting: None,
        };
        is_complete = matches!(tokio::time::timeout(TIMEOUT, due.raise_to_mesh(&mesh, &spent, now)).await, Ok(Ok(true)));
        if !is_complete && shares_counters {
            due.remove_prepaid();
        }
    }
    let failed = tokio::time::timeout(TIMEOUT, restore(shared.spend.quotas.gate().store().as_ref(), &due, &spent, now)).await;
    if !is_complete || !failed.is_ok_and(|failed| failed.is_empty()) {
        shared.spend.quotas.has_unrestored_users.store(true, Ordering::Relaxed);
        shared.spend.limits_changed.notify_one();
    }
}

/// Requests of a trusted key without a `user` count together.
const NO_USER: &str = "(none)";
const MAX_NAME: usize = 256;
/// Only the first request of a user on an edge waits.
const TIMEOUT: Duration = Duration::from_secs(1);
