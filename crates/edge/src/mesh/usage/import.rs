//! `tidegate import redis`: sends control nodes the usage totals that edges left in a region's Redis without reporting them.
//!
//! Control nodes keep the largest counts of each imported row, so an import may be repeated or killed. Its last batch is empty: the source names
//! the region, and the sequence says how many requests Redis had. The import is due while the cluster lacks that batch. A mark in Redis could
//! not say so, because a restored cluster lacks what an earlier one has acknowledged.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidegate_journal::region::{Originals, RegionLedger};
use tidegate_journal::segment::journal_id;
use tidegate_journal::usage::{BATCH_ROWS, Import, Unsent, batches_of, new_source};
use tidegate_ledger::{Increments, Period, Row};
use tidegate_proto::v1::sync_client::SyncClient;
use tidegate_proto::v1::{FreshnessRequest, UsageBatch, UsageRows};
use tidegate_runtime::Clock;
use tidegate_runtime::mesh::{ChannelOptions, Dial, Expect, Role, channel};
use tokio::time::{Instant, sleep, timeout};

use super::UPLOAD_TIMEOUT;
use super::backfill::{BackfillResult, stored, upload_all};
use crate::config::{ControlEndpoint, ControlLinkConfig, EdgeConfig, StoreConfig};
use crate::mesh::control_link::Nodes;
use crate::shared::Shared;
use crate::spend::mesh_totals::MeshTotals;

/// What an import has found in Redis.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RedisImport {
    /// Redis has only usage that edges report themselves.
    Nothing,
    /// Control nodes already had the usage of so many requests.
    AlreadyImported(u64),
    /// Control nodes now have the usage of so many requests.
    Imported(u64),
}

/// Imports the Redis of this edge's region. Each step is retried for `retry_for`.
///
/// # Errors
/// The edge has no Redis or no control plane, or one of them does not respond in time.
pub async fn import_from_redis(
    config: &EdgeConfig,
    dial: Arc<dyn Dial>,
    retry_for: Duration,
) -> Result<RedisImport, Box<dyn Error + Send + Sync>> {
    let (StoreConfig::Redis(options), Some(link)) = (&config.quota.store, &config.control) else {
        return Err(
            "the file needs `quota.redis` and `control`: use that of an edge in the mesh. An edge without Redis needs no import".into()
        );
    };
    let region = RegionLedger::new(options, &config.region)?;
    let originals = retry(retry_for, async || Ok(region.originals().await?)).await?;
    if originals.requests == 0 {
        return Ok(RedisImport::Nothing);
    }

    let last = last_batch(&config.region, &originals);
    let totals = MeshTotals::new(Arc::new(Unsent::new(None, Increments::default())));
    let nodes = Nodes::new(link.endpoints.clone(), &config.region, fastrand::u64(..));
    let mut cluster = Cluster { link, dial, nodes, totals, is_connected: false, retry_for };
    if cluster.call(async |totals| is_stored(totals, &last).await).await? {
        return Ok(RedisImport::AlreadyImported(originals.requests));
    }

    let periods = kept_periods(config);
    let mut rows = Vec::new();
    for owner in &originals.owners {
        let mut rest = region.original_rows(owner, &periods);
        while let Some(some) = retry(retry_for, async || Ok(rest.next().await?)).await? {
            rows.extend(some);
            if rows.len() >= BATCH_ROWS {
                cluster.upload(&std::mem::take(&mut rows)).await?;
            }
        }
    }
    cluster.upload(&rows).await?;
    // If Redis is lost now, these tell each edge that its past must not be reported again.
    let journals = retry(retry_for, async || Ok(region.journals().await?)).await?;
    let receipts: Vec<_> = journals.iter().map(|journal| receipt_of(journal)).collect();
    cluster.call(async |totals| Ok(upload_all(totals, &receipts).await?)).await?;
    cluster.call(async |totals| Ok(upload_all(totals, std::slice::from_ref(&last)).await?)).await?;
    Ok(RedisImport::Imported(originals.requests))
}

/// Keeps [`Import`] up to date, for `tidegate status` and usage reports. Never returns while the edge has a Redis.
pub(crate) async fn watch_import(shared: Arc<Shared>) {
    let (Some(totals), Some(region)) = (&shared.spend.mesh_totals, shared.spend.totals.region()) else { return };
    tokio::join!(ask_if_imported(totals, shared.config.ledger.directory.as_deref()), watch_originals(totals, region, &shared.region));
}

/// Needs no Redis, which may have been lost since.
async fn ask_if_imported(totals: &MeshTotals, directory: Option<&Path>) {
    let Some(directory) = directory else { return };
    loop {
        if let Ok(journal) = journal_id(directory)
            && let Ok(was_imported) = is_stored(totals, &receipt_of(&journal)).await
        {
            return totals.unsent().set_was_imported(was_imported);
        }
        sleep(RETRY_AFTER).await;
    }
}

async fn watch_originals(totals: &MeshTotals, region: &RegionLedger, name: &str) {
    let unsent = totals.unsent();
    loop {
        let before = unsent.import();
        if let Ok(originals) = region.originals().await {
            let last = last_batch(name, &originals);
            let is_imported = if originals.requests == 0 { Ok(true) } else { is_stored(totals, &last).await };
            match is_imported {
                Ok(true) => unsent.set_import(Import::Done),
                Ok(false) => unsent.set_import(Import::Due),
                Err(error) => tracing::debug!(%error, "the control plane has not said whether Redis was imported"),
            }
        }
        if before == Import::Due && unsent.import() == Import::Done {
            totals.backfilled.notify_one();
        }
        sleep(if unsent.import() == Import::Done { CHECK_AGAIN } else { CHECK_EVERY }).await;
    }
}

/// The control nodes of an edge's file.
struct Cluster<'a> {
    link: &'a ControlLinkConfig,
    dial: Arc<dyn Dial>,
    nodes: Nodes,
    totals: MeshTotals,
    is_connected: bool,
    retry_for: Duration,
}

impl Cluster<'_> {
    async fn upload(&mut self, rows: &[Row]) -> BackfillResult {
        let batches = batches_of(rows, &new_source(), 1, |imported| UsageRows { imported, ..UsageRows::default() })?;
        self.call(async |totals| Ok(upload_all(totals, &batches).await?)).await
    }

    /// Moves on to the next node after each failure.
    async fn call<T>(&mut self, call: impl AsyncFn(&MeshTotals) -> BackfillResult<T>) -> BackfillResult<T> {
        let response = retry(self.retry_for, async || {
            if !self.is_connected {
                self.connect().await?;
            }
            let response = call(&self.totals).await;
            self.is_connected = response.is_ok();
            response
        });
        response.await.map_err(|error| format!("no control node takes the usage: {error}. Start them first, with `--migrate`").into())
    }

    /// Control nodes before 0.6.0 fail here. Those of 0.2.0 would count totals by region twice.
    async fn connect(&mut self) -> BackfillResult {
        let ControlEndpoint { address, region } = self.nodes.next().ok_or("`control.endpoints` is empty")?;
        let channel = channel(Arc::clone(&self.dial), address.clone(), Expect { role: Role::Control, region }, ChannelOptions::default());
        let reply = timeout(UPLOAD_TIMEOUT, SyncClient::new(channel.clone()).freshness(FreshnessRequest {})).await?;
        let cluster_id = reply.map_err(|status| format!("{address}: {} {}", status.code(), status.message()))?.into_inner().cluster_id;
        if self.link.cluster_id.as_ref().is_some_and(|wanted| *wanted != cluster_id) {
            return Err(format!("{address} is in cluster `{cluster_id}`, and `control.cluster_id` names another one. If it has replaced that cluster, set the new ID").into());
        }
        self.totals.connect(channel);
        self.totals.follow(&cluster_id);
        Ok(())
    }
}

/// As the edges of 0.6.0 write it after their own import.
fn last_batch(region: &str, originals: &Originals) -> UsageBatch {
    let source = Bytes::copy_from_slice(&blake3::derive_key("tidegate usage import", region.as_bytes())[..16]);
    UsageBatch { source, sequence: originals.requests * 2 + 2, ..UsageBatch::default() }
}

/// An empty batch, which says that an import has included this journal.
fn receipt_of(journal: &str) -> UsageBatch {
    let source = Bytes::copy_from_slice(&blake3::derive_key("tidegate imported journal", journal.as_bytes())[..16]);
    UsageBatch { source, sequence: 1, ..UsageBatch::default() }
}

async fn is_stored(totals: &MeshTotals, batch: &UsageBatch) -> BackfillResult<bool> {
    let sequences = stored(totals, vec![batch.source.clone()]).await?.pop().and_then(|source| source.stored);
    Ok(sequences.is_some_and(|sequences| sequences.contains(batch.sequence)))
}

/// Credits and budgets are restored from the first ones.
fn kept_periods(config: &EdgeConfig) -> Vec<Period> {
    let now_ms = Clock::start().unix_millis();
    let kept = config.ledger.retention();
    // The clock of an edge may have been in the next period already.
    let last = |now: Period, count: u32| (now.number().saturating_sub(count)..=now.number() + 1).rev();
    let days = last(Period::day_of(now_ms), kept.days).map(Period::Day);
    let hours = last(Period::hour_of(now_ms), kept.hours).map(Period::Hour);
    [Period::Total].into_iter().chain(days).chain(hours).collect()
}

async fn retry<T>(retry_for: Duration, mut step: impl AsyncFnMut() -> BackfillResult<T>) -> BackfillResult<T> {
    let began = Instant::now();
    loop {
        let result = step().await;
        if result.is_ok() || began.elapsed() >= retry_for {
            return result;
        }
        sleep(RETRY_AFTER).await;
    }
}

const RETRY_AFTER: Duration = Duration::from_secs(1);
const CHECK_EVERY: Duration = Duration::from_secs(2);
/// A restored cluster, or an edge that does not report, can make an import due again.
const CHECK_AGAIN: Duration = Duration::from_secs(60);
