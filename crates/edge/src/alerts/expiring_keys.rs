//! Announces the expiry of API keys that are in use.

use std::sync::Arc;
use std::time::Duration;

use crate::shared::Shared;

/// Runs until it is dropped.
pub(super) async fn watch(shared: Arc<Shared>) {
    loop {
        tokio::time::sleep(EVERY).await;
        let alerts = &shared.spend.quotas.alerts;
        let keys = shared.access.keys.load();
        let now = shared.clock.unix_seconds();
        let mut expiring = Vec::new();
        alerts.expiring.lock().retain(|id| keys.by_id(id).filter(|key| key.expires_soon(now)).map(|key| expiring.push(key)).is_some());
        shared.spend.quotas.metrics.keys_expiring.set(expiring.len() as i64);
        for key in expiring {
            let account = key.resolve(&shared.state.load().owners);
            for (_, receiver) in account.rules.iter().flat_map(|rules| &rules.alerts) {
                alerts.raise_expiry(key, receiver);
            }
        }
    }
}

const EVERY: Duration = Duration::from_secs(5);
