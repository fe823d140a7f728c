//! Resolves the alerts of budgets at a pager: when their period ends, or when a shared budget is raised or removed.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tidegate_quota::Scope;
use tidegate_spec::resource::AlertEvent;

use super::memory::{Counter, OpenBudget};
use super::notification::{Kind, Notification};
use super::sender::Sender;
use crate::active_config::auth::{Account, Membership};
use crate::config::ServiceKind;
use crate::shared::Shared;
use crate::spend::alerts::{Alert, Event};

/// Remembers an alert that was sent, if it has opened an incident about a budget.
pub(super) fn note(sender: &Sender, alert: &Alert, notification: &Notification) {
    let Event::Budget(event) = &alert.event else { return };
    let state = sender.shared.state.load();
    if state.services.get(&alert.receiver).is_none_or(|service| service.config.kind != ServiceKind::Pagerduty) {
        return;
    }
    let limit = &event.bucket.limit;
    let account = alert.principal.resolve(&state.owners);
    let is_shared = event.user.is_none() && notification.about.person.is_none();
    let counter = is_shared.then(|| Counter {
        organisation: account.organisation.as_deref().map(str::to_owned),
        workspace: if limit.scope == Scope::Workspace { account.workspace.as_deref().map(str::to_owned) } else { None },
        key: (limit.scope == Scope::Key).then(|| alert.principal.public_id.to_string()),
        name: event.bucket.key.to_string(),
        amount: limit.amount,
    });
    let open = OpenBudget { receiver: alert.receiver.clone(), until_ms: alert.expires_ms, counter };
    sender.memory.change(|kept| drop(kept.budgets.insert(notification.id.clone(), open)));
}

/// Runs until it is dropped. It also forgets the deliveries of periods that are over.
pub(super) async fn watch(sender: Arc<Sender>) {
    let shared = &sender.shared;
    loop {
        tokio::time::sleep(EVERY).await;
        let now_ms = shared.clock.unix_millis();
        if sender.memory.read(|kept| kept.delivered.values().any(|until_ms| *until_ms <= now_ms)) {
            sender.memory.change(|kept| kept.delivered.retain(|_, until_ms| *until_ms > now_ms));
        }

        for (incident, open) in sender.memory.read(|kept| kept.budgets.clone()) {
            if now_ms < open.until_ms && !open.counter.is_some_and(|counter| has_more_room(shared, &counter)) {
                continue;
            }
            let recovery = Notification::new(Kind::Recovery(AlertEvent::BudgetWarning), String::new(), Value::Null, now_ms);
            // One that fails is tried again in the next round, unless its receiver is gone.
            let is_resolved = sender.resolve(&open.receiver, &recovery, &incident).await;
            if is_resolved || now_ms > open.until_ms.saturating_add(GIVE_UP_MS) {
                sender.memory.change(|kept| drop(kept.budgets.remove(&incident)));
            }
        }
    }
}

/// False while its owner is unknown, as before the configuration has arrived.
fn has_more_room(shared: &Shared, counter: &Counter) -> bool {
    let owners = &shared.state.load().owners;
    let account = match &counter.key {
        Some(id) => shared.access.keys.load().by_id(id).and_then(|key| key.charged(owners).ok()),
        None => {
            let organisation = counter.organisation.as_deref().map(Into::into);
            let membership = Membership { organisation, workspace: counter.workspace.as_deref().map(Into::into) };
            Account::of_membership(&membership, owners).ok().map(Arc::new)
        }
    };
    account.is_some_and(|account| {
        let mut buckets = account.limits.iter().flat_map(|limits| limits.buckets(limits.select_all()));
        !buckets.any(|bucket| *bucket.key == *counter.name && bucket.limit.amount <= counter.amount)
    })
}

const EVERY: Duration = Duration::from_secs(10);
/// After the end of the period.
const GIVE_UP_MS: u64 = 86_400_000;
