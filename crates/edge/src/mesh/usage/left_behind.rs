//! Sends the usage that stopped edges have left in the region's Redis.

use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use tidegate_journal::region::RegionLedger;
use tidegate_proto::v1::UsageBatch;

use super::backfill::{BackfillResult, upload_all};
use crate::shared::Shared;
use crate::spend::mesh_totals::MeshTotals;

/// Ends only if there is no Redis. Dropping it is safe: a batch that is sent twice counts once.
pub(crate) async fn send_left_behind(shared: Arc<Shared>) {
    let (Some(totals), Some(region)) = (&shared.spend.mesh_totals, shared.spend.totals.region()) else { return };
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        if shared.problems.control_lost.get().is_none()
            && let Err(error) = send(totals, region).await
        {
            tracing::debug!(%error, "the usage that other edges have left is not sent yet");
        }
    }
}

async fn send(totals: &MeshTotals, region: &RegionLedger) -> BackfillResult {
    loop {
        let left = region.left_behind().await?;
        if left.is_empty() {
            return Ok(());
        }
        let batches = left.iter().cloned().map(UsageBatch::decode).collect::<Result<Vec<_>, _>>()?;
        upload_all(totals, &batches).await?;
        for batch in &left {
            region.forget_left(batch).await?;
        }
        tracing::info!(batches = left.len(), "usage that a stopped edge had left was sent to the control plane");
    }
}

const LOOK_EVERY: Duration = Duration::from_secs(10);
