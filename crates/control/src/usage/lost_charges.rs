//! The leader's task that stores the batches of [`lost_journals`](super::lost_journals).

use std::time::Duration;

use tidegate_consensus::Role;
use tidegate_runtime::Shutdown;
use tokio::time::{Instant, timeout};

use super::lost_journals::due;
use super::node::{MeshUsage, UsageError};

/// Runs until the stop is requested.
pub(super) async fn run(usage: MeshUsage, stop: Shutdown) {
    let mut leads_since = None;
    while timeout(LOOK_EVERY, stop.requested()).await.is_err() {
        let leads = usage.0.parts.agreement.status().role == Role::Leader;
        leads_since = leads.then(|| leads_since.unwrap_or_else(Instant::now));
        // After an outage of the control plane, edges need a moment to report again.
        if leads_since.is_some_and(|since| since.elapsed() >= RECONNECTED_WITHIN)
            && let Err(error) = settle(&usage).await
        {
            tracing::debug!(%error, "the running requests of lost edges are not charged yet");
        }
    }
}

async fn settle(usage: &MeshUsage) -> Result<(), UsageError> {
    usage.require_current().await?;
    let now_ms = usage.0.parts.clock.unix_millis();
    let new = usage.blocking(move |store| {
        let mut batches = Vec::new();
        for journal in store.journals()? {
            batches.extend(due(&journal, now_ms)?);
        }
        let stored = store.has(&batches)?;
        Ok(batches.into_iter().zip(stored).filter(|(_, is_stored)| !is_stored).map(|(batch, _)| batch).collect::<Vec<_>>())
    });
    let batches = new.await?;
    if batches.is_empty() { Ok(()) } else { usage.replicate(batches).await }
}

const LOOK_EVERY: Duration = Duration::from_secs(5);
const RECONNECTED_WITHIN: Duration = Duration::from_secs(20);
