//! Warns of budgets that have reached a threshold by what was spent. What running requests have reserved does not count: a burst reserves many
//! times its cost.

use std::sync::Arc;
use std::time::Duration;

use crate::shared::Shared;
use crate::spend::alerts::NearThreshold;

/// Runs until it is dropped.
pub(super) async fn watch(shared: Arc<Shared>) {
    let near_thresholds = &shared.spend.quotas.alerts.near_thresholds;
    loop {
        tokio::time::sleep(EVERY).await;
        let watched = std::mem::take(&mut *near_thresholds.lock());
        for (name, budget) in watched {
            if may_still_reach(&shared, &budget).await {
                near_thresholds.lock().insert(name, budget);
            }
        }
    }
}

/// Raises the warning that is due, and says whether the running requests could reach a further threshold.
async fn may_still_reach(shared: &Shared, NearThreshold { bucket, limits, principal }: &NearThreshold) -> bool {
    let quotas = &shared.spend.quotas;
    let Ok(snapshot) = quotas.gate().snapshot(limits, limits.select_all()).await else { return true };
    let Some(counted) = snapshot.limits.iter().find(|counted| counted.bucket.key == bucket.key) else { return false };
    // The receivers are those of the present configuration.
    principal.resolve(&shared.state.load().owners);
    quotas.alerts.warn(bucket, counted.remaining.saturating_add_unsigned(counted.running), limits, principal, snapshot.at);
    counted.running > 0 && quotas.alerts.is_news(bucket, counted.remaining, principal, snapshot.at)
}

const EVERY: Duration = Duration::from_secs(1);
