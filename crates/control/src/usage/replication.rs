//! Copies batches from the logs of the other nodes.
//!
//! A node asks each other node for the numbers of the batches after its position, and fetches only those that it lacks. Its next request tells
//! that node what is on a second disk, so that the edge can be acknowledged.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io::BufReader;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_proto::v1::usage_store_client::UsageStoreClient;
use tidegate_proto::v1::{UsageEmpty, UsageFetch, UsageLogPosition, UsageSequences, UsageSource, UsageTailRequest};
use tidegate_runtime::Shutdown;
use tokio::io::{AsyncSeekExt, AsyncWriteExt};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;
use tonic::transport::Channel;

use super::node::MeshUsage;
use super::service::LARGEST_MESSAGE;

/// Follows every other member until the stop is requested.
pub(super) async fn run(usage: MeshUsage, stop: Shutdown) {
    let mut tasks = JoinSet::new();
    let shared = Arc::new(Followed::default());
    let mut followed: BTreeMap<(u64, String), AbortHandle> = BTreeMap::new();
    loop {
        let others = if usage.require_state().is_ok() { usage.others() } else { Vec::new() };
        let members: BTreeSet<(u64, String)> = others.into_iter().map(|member| (member.id, member.address)).collect();
        followed.extract_if(.., |member, _| !members.contains(member)).for_each(|(_, task)| task.abort());
        while tasks.try_join_next().is_some() {}
        for (id, address) in members {
            followed.entry((id, address.clone())).or_insert_with(|| {
                let usage = usage.clone();
                let shared = Arc::clone(&shared);
                tasks.spawn(Peer { usage, shared, id, address, position: UsageLogPosition::default() }.follow())
            });
        }
        // Both branches only wait. Dropping `tasks` ends them; what they have committed stays.
        tokio::select! {
            () = stop.requested() => return,
            () = usage.0.parts.clock.tick(LOOK_EVERY) => {}
        }
    }
}

/// What the tasks of one node have in common.
#[derive(Default)]
struct Followed {
    /// The nodes that this one has caught up with since its start.
    caught_up: Mutex<BTreeSet<u64>>,
    /// One copy of a whole store at a time: the first usually makes the others needless.
    copying: tokio::sync::Mutex<()>,
}

struct Peer {
    usage: MeshUsage,
    shared: Arc<Followed>,
    id: u64,
    address: String,
    /// This node has everything up to here in the peer's log.
    position: UsageLogPosition,
}

impl Peer {
    async fn follow(mut self) {
        loop {
            let pause = match self.step().await {
                Ok(()) => STEP_PAUSE,
                Err(status) => {
                    // Consensus reports a node that is away, and the upkeep a store that fails.
                    tracing::debug!(address = %self.address, error = status.message(), "usage was not copied from a control node");
                    RETRY_AFTER
                }
            };
            sleep(pause).await;
        }
    }

    async fn step(&mut self) -> Result<(), Status> {
        let parts = &self.usage.0.parts;
        let mut client = UsageStoreClient::new(parts.peers.channel(&self.address)).max_decoding_message_size(LARGEST_MESSAGE);
        let status = parts.agreement.status();
        let asked = Instant::now();
        let request = UsageTailRequest { cluster_id: status.cluster_id, node_id: status.node_id, after: Some(self.position) };
        let tail = in_time(client.tail(request)).await?.into_inner();
        let after = tail.after.unwrap_or_default();
        if after != self.position && after.index > 0 {
            self.close_gap(&mut client).await?;
        }
        let end = UsageLogPosition { index: after.index + tail.batches.len() as u64, ..after };
        let mut indices: Vec<u64> = Vec::new();
        if !tail.batches.is_empty() {
            let stored = self.usage.blocking(move |store| store.has(&tail.batches)).await?;
            indices.extend((after.index + 1..).zip(stored).filter(|(_, is_stored)| !is_stored).map(|(index, _)| index));
        }
        while !indices.is_empty() {
            let batches = in_time(client.fetch(UsageFetch { epoch: after.epoch, indices: indices.clone() })).await?.into_inner().batches;
            if batches.is_empty() {
                return Err(Status::aborted("its log has changed"));
            }
            indices.drain(..batches.len().min(indices.len()));
            self.usage.0.metrics.batches.with_label_values(&["control"]).inc_by(batches.len() as u64);
            self.usage.commit(batches).await?;
        }
        self.position = end;
        if !tail.more {
            self.caught_up(tail.seeded, asked).await?;
        }
        Ok(())
    }

    /// A store is seeded by one that is, or by all others together: when a cluster begins to store usage, none is.
    async fn caught_up(&self, is_seeded: bool, asked: Instant) -> Result<(), Status> {
        self.shared.caught_up.lock().insert(self.id);
        if is_seeded || self.usage.others().iter().all(|member| self.shared.caught_up.lock().contains(&member.id)) {
            if self.usage.0.caught_up.lock().is_none() {
                self.usage.blocking(|store| store.seed()).await?;
            }
            let mut caught_up = self.usage.0.caught_up.lock();
            *caught_up = Some(asked).max(*caught_up);
        }
        Ok(())
    }

    /// The peer's log does not reach back to this node's position. Copies its store if this node lacks any of the batches before.
    async fn close_gap(&self, client: &mut UsageStoreClient<Channel>) -> Result<(), Status> {
        let _turn = self.shared.copying.lock().await;
        let theirs = in_time(client.inventory(UsageEmpty {})).await?.into_inner().sources;
        let ours = self.usage.blocking(|store| store.sources()).await?;
        if !lacks(&ours, &theirs) {
            return Ok(());
        }
        if lacks(&theirs, &ours) {
            tracing::error!(address = %self.address, "two control nodes were apart for too long and have different usage; the larger store is kept");
            if (trimmed(&ours), self.usage.0.parts.agreement.status().node_id) > (trimmed(&theirs), self.id) {
                return Ok(());
            }
        }
        tracing::info!(address = %self.address, "copying the usage store of another control node");
        let mut chunks = timeout(COPY_TIMEOUT, client.copy(UsageEmpty {})).await.map_err(late)??.into_inner();
        let path = self.usage.0.parts.directory.join(DOWNLOAD);
        let mut file = tokio::fs::File::options().read(true).write(true).create(true).truncate(true).open(&path).await?;
        // Without a name, it takes no room once it is closed.
        tokio::fs::remove_file(&path).await?;
        while let Some(chunk) = in_time(chunks.message()).await? {
            file.write_all(&chunk.data).await?;
        }
        file.rewind().await?;
        let mut dump = BufReader::new(file.into_std().await);
        self.usage.blocking(move |store| store.replace(&mut dump)).await?;
        self.usage.0.commits.send_replace(());
        Ok(())
    }
}

/// Whether `ours` lacks batches that `theirs` has only in its totals.
fn lacks(ours: &[UsageSource], theirs: &[UsageSource]) -> bool {
    let stored: HashMap<&[u8], &UsageSequences> = ours.iter().filter_map(|source| Some((&*source.id, source.stored.as_ref()?))).collect();
    let none = UsageSequences::default();
    theirs.iter().any(|source| source.trimmed.as_ref().is_some_and(|trimmed| !stored.get(&*source.id).unwrap_or(&&none).covers(trimmed)))
}

fn trimmed(sources: &[UsageSource]) -> u64 {
    sources.iter().filter_map(|source| source.trimmed.as_ref()).map(UsageSequences::count).sum()
}

async fn in_time<T>(call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    timeout(CALL_TIMEOUT, call).await.map_err(late)?
}

fn late<E>(_: E) -> Status {
    Status::deadline_exceeded("no response in time")
}

const LOOK_EVERY: Duration = Duration::from_millis(250);
/// Bounds the calls between two nodes, however many edges report.
const STEP_PAUSE: Duration = Duration::from_millis(20);
const RETRY_AFTER: Duration = Duration::from_millis(500);
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
const DOWNLOAD: &str = "incoming.dump";
/// A peer of 0.6.0 reads its whole store before it responds.
const COPY_TIMEOUT: Duration = Duration::from_secs(600);
