//! Sends usage again that a restored backup did not have.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tidegate_journal::usage::one_upload;
use tidegate_proto::v1::{UsageBatch, UsageSourcesRequest};
use tidegate_runtime::Shutdown;
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::{UPLOAD_TIMEOUT, upload};
use crate::shared::Shared;
use crate::spend::mesh_totals::MeshTotals;

pub(super) type BackfillResult<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Sends acknowledged batches again that the cluster does not have, once for each cluster that this edge follows.
pub(crate) async fn resend_after_restore(shared: Arc<Shared>, stop: Shutdown) {
    let Some(totals) = &shared.spend.mesh_totals else { return };
    let resending = async {
        let mut cluster = totals.cluster();
        loop {
            cluster.mark_unchanged();
            if !totals.unsent().has_begun() || totals.client().is_err() {
                sleep(LOOK_EVERY).await;
            } else if let Err(error) = resend(totals).await {
                tracing::debug!(%error, "the control plane has not said yet which usage it has");
                sleep(RETRY_AFTER).await;
            } else if cluster.changed().await.is_err() {
                return;
            }
        }
    };
    // Dropping it is safe: the next start does the same.
    tokio::select! {
        () = stop.requested() => {}
        () = resending => {}
    }
}

async fn resend(totals: &MeshTotals) -> BackfillResult {
    // The outbox is read only when a control node responds.
    stored(totals, Vec::new()).await?;
    let unsent = Arc::clone(totals.unsent());
    let mut batches = tidegate_runtime::spawn_blocking(move || unsent.kept()).await??;
    let ids: BTreeSet<_> = batches.iter().map(|batch| batch.source.clone()).collect();
    let sources = stored(totals, ids.into_iter().collect()).await?;
    let stored: HashMap<_, _> = sources.into_iter().filter_map(|source| Some((source.id, source.stored?))).collect();
    batches.retain(|batch| !stored.get(&batch.source).is_some_and(|stored| stored.contains(batch.sequence)));
    if !batches.is_empty() {
        upload_all(totals, &batches).await?;
        tracing::info!(batches = batches.len(), "usage that the control plane had lost was sent again");
        totals.backfilled.notify_one();
    }
    Ok(())
}

pub(super) async fn stored(totals: &MeshTotals, ids: Vec<bytes::Bytes>) -> Result<Vec<tidegate_proto::v1::UsageSource>, Status> {
    let (mut client, cluster_id) = totals.client()?;
    let response = timeout(UPLOAD_TIMEOUT, client.stored(UsageSourcesRequest { cluster_id, ids })).await;
    Ok(response.map_err(|_| Status::deadline_exceeded("the control node did not respond in time"))??.into_inner().sources)
}

pub(super) async fn upload_all(totals: &MeshTotals, mut batches: &[UsageBatch]) -> Result<(), Status> {
    while !batches.is_empty() {
        let some: Vec<UsageBatch> = one_upload(batches.iter()).cloned().collect();
        batches = &batches[some.len()..];
        upload(totals, some).await?;
    }
    Ok(())
}

const LOOK_EVERY: Duration = Duration::from_millis(250);
const RETRY_AFTER: Duration = Duration::from_secs(1);
