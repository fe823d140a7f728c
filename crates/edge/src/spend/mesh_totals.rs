//! Asks control nodes for the usage totals of the mesh.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use prost::Message;
use tidegate_journal::usage::Unsent;
use tidegate_ledger::Row;
use tidegate_proto::v1::usage_store_client::UsageStoreClient;
use tidegate_proto::v1::{UsageFound, UsageLookup, UsageQuestion};
use tidegate_runtime::cache::{Cache, Eviction};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::timeout;
use tonic::Status;
use tonic::transport::Channel;

/// The connection for usage, and what this edge has yet to report over it. `mesh::usage` keeps the connection working.
pub(crate) struct MeshTotals {
    unsent: Arc<Unsent>,
    channel: ArcSwapOption<Channel>,
    /// Empty until a control node has said it.
    cluster_id: watch::Sender<String>,
    /// Clients decide how often `GET /key` is asked. The cache and the permits keep that from reaching control nodes.
    recent: Cache<Vec<u8>, Arc<UsageFound>>,
    permits: Semaphore,
    /// A lookup has failed: another control node may do better.
    pub(crate) failed: Notify,
    /// Control nodes have got old usage, which counters may lack.
    pub(crate) backfilled: Notify,
}

impl MeshTotals {
    pub(crate) fn new(unsent: Arc<Unsent>) -> Self {
        Self {
            unsent,
            channel: ArcSwapOption::empty(),
            cluster_id: watch::Sender::default(),
            recent: Cache::new(Eviction::above(CACHED_BYTES).or_after(CACHED_FOR)),
            permits: Semaphore::new(LOOKUPS_AT_ONCE),
            failed: Notify::new(),
            backfilled: Notify::new(),
        }
    }

    pub(crate) fn unsent(&self) -> &Arc<Unsent> {
        &self.unsent
    }

    /// The edge follows this cluster.
    pub(crate) fn follow(&self, cluster_id: &str) {
        self.unsent.set_accepted();
        self.cluster_id.send_if_modified(|known| std::mem::replace(known, cluster_id.to_owned()) != cluster_id);
    }

    /// The cluster that the edge follows, and each change of it.
    pub(crate) fn cluster(&self) -> watch::Receiver<String> {
        self.cluster_id.subscribe()
    }

    pub(crate) fn connect(&self, channel: Channel) {
        self.channel.store(Some(channel.into()));
    }

    /// A client, and the cluster that its calls must name.
    pub(crate) fn client(&self) -> Result<(UsageStoreClient<Channel>, String), Status> {
        let (channel, cluster_id) = self.channel()?;
        Ok((UsageStoreClient::new(channel).max_decoding_message_size(LARGEST_RESPONSE), cluster_id))
    }

    /// The connection, and the cluster that calls over it must name.
    pub(crate) fn channel(&self) -> Result<(Channel, String), Status> {
        let cluster_id = self.cluster_id.borrow().clone();
        let channel = self.channel.load_full().filter(|_| !cluster_id.is_empty());
        let channel = channel.ok_or_else(|| Status::unavailable("no control node was reached yet"))?;
        Ok((Channel::clone(&channel), cluster_id))
    }

    /// The rows for each question of a client, with what this edge has served since its last report.
    pub(crate) async fn for_principal(&self, questions: &[UsageQuestion]) -> Result<Vec<Vec<Row>>, Status> {
        let lookup = UsageLookup { source: self.unsent.source().clone(), questions: questions.to_vec(), ..UsageLookup::default() };
        let key = lookup.encode_to_vec();
        let found = async {
            let _permit = self.permits.acquire().await;
            if let Some(found) = self.recent.get(&key) {
                return Ok(found);
            }
            let found = Arc::new(self.lookup(lookup).await?);
            self.recent.insert_weighted(&key, Arc::clone(&found), key.len() + found.encoded_len());
            Ok::<_, Status>(found)
        };
        let found = timeout(CLIENT_TIMEOUT, found).await.map_err(|_| self.timed_out())??;
        let included = found.included.clone().unwrap_or_default();
        let mut results = rows_of(&found);
        for (rows, question) in results.iter_mut().zip(questions) {
            rows.extend(self.unsent.missing_from(&included, question.period(), &question.filter()));
        }
        Ok(results)
    }

    /// The rows for each question about the budgets of a region, and whether that region's totals are in flux.
    pub(crate) async fn for_budgets(&self, region: &str, questions: Vec<UsageQuestion>) -> Result<(Vec<Vec<Row>>, bool), Status> {
        let lookup = self.lookup(UsageLookup { region: region.to_owned(), questions, ..UsageLookup::default() });
        let found = timeout(BUDGETS_TIMEOUT, lookup).await.map_err(|_| self.timed_out())??;
        Ok((rows_of(&found), found.region_in_flux))
    }

    async fn lookup(&self, lookup: UsageLookup) -> Result<UsageFound, Status> {
        let (mut client, cluster_id) = self.client()?;
        let count = lookup.questions.len();
        let found = client.lookup(UsageLookup { cluster_id, ..lookup }).await.inspect_err(|_| self.failed.notify_one())?.into_inner();
        if found.results.len() == count { Ok(found) } else { Err(Status::internal("a question has no result")) }
    }

    fn timed_out(&self) -> Status {
        self.failed.notify_one();
        Status::deadline_exceeded("the control node did not respond in time")
    }
}

fn rows_of(found: &UsageFound) -> Vec<Vec<Row>> {
    found.results.iter().map(|result| result.rows.iter().map(Row::from).collect()).collect()
}

const CACHED_FOR: Duration = Duration::from_secs(1);
const CACHED_BYTES: u64 = 4 << 20;
const LOOKUPS_AT_ONCE: usize = 16;
/// After this time the client gets the region's totals.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(2);
const BUDGETS_TIMEOUT: Duration = Duration::from_secs(10);
const LARGEST_RESPONSE: usize = 64 << 20;
