//! Alerts about budgets, unusual spend, expiring keys and outages. Those of budgets begin in `spend/alerts.rs`, while a request is admitted.
//!
//! ```text
//! `usage_alerts`, `outages` > `notification` > `sender`: filter, claim, retry > `post`, `mail`
//! ```

mod down_providers;
mod expiring_keys;
mod formats;
mod handover;
mod mail;
mod memory;
mod notification;
mod open_budgets;
mod outages;
mod post;
mod sender;
mod thresholds;
pub(crate) mod unusual_spend;
mod usage_alerts;

use std::sync::Arc;

use tidegate_runtime::Tasks;
use tokio::sync::Semaphore;

use self::sender::Sender;
pub(crate) use self::sender::send_test;
use crate::providers::renewal::until_shutdown;
use crate::shared::Shared;
use crate::spend::alerts::Alert;

/// Starts the tasks, which run until `tasks` shut down.
pub(crate) fn start(shared: Arc<Shared>, tasks: &Tasks) {
    let Some(mut alerts) = shared.spend.quotas.alerts.take_receiver() else { return };
    let sender = Arc::new(Sender::new(shared, tasks));
    tasks.spawn("alert-memory", Arc::clone(&sender.memory).keep(tasks.shutdown().clone()));
    outages::start(Arc::clone(&sender), tasks);
    until_shutdown(tasks, "expiring-keys", expiring_keys::watch(Arc::clone(&sender.shared)));
    until_shutdown(tasks, "budget-thresholds", thresholds::watch(Arc::clone(&sender.shared)));
    until_shutdown(tasks, "open-budgets", open_budgets::watch(Arc::clone(&sender)));

    let places = Arc::new(Semaphore::new(AT_ONCE));
    let each = tasks.clone();
    until_shutdown(tasks, "alerts", async move {
        while let (Ok(place), Some(alert)) = (Arc::clone(&places).acquire_owned().await, alerts.recv().await) {
            let sender = Arc::clone(&sender);
            until_shutdown(&each, "alert", async move {
                handle(&sender, &alert).await;
                drop(place);
            });
        }
    });
}

async fn handle(sender: &Sender, alert: &Alert) {
    let shared = &sender.shared;
    let notification = usage_alerts::describe(alert, &shared.state.load(), &shared.region, shared.clock.unix_millis());
    match sender.deliver(&alert.receiver, &notification, Some(alert.expires_ms)).await {
        sender::Delivery::Sent => open_budgets::note(sender, alert, &notification),
        sender::Delivery::Skipped => {}
        // The next request raises it again.
        sender::Delivery::Failed => shared.spend.quotas.alerts.forget(alert),
    }
}

const AT_ONCE: usize = 64;
