//! The list of single requests of the mesh. Each node stores those that its edges send, outside the Raft log and the usage totals.
//!
//! Requests are not replicated: a search goes to all nodes. Erasures are. The nodes exchange all of theirs every few seconds, so a node that was
//! down gets them when it returns.

mod service;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tidegate_admin::Result;
use tidegate_history::requests::{Found, Now, Requests, Search, admin_error};
use tidegate_proto::v1::request_store_client::RequestStoreClient;
use tidegate_proto::v1::{RequestErasures, RequestSearch, UsageErasure};
use tidegate_runtime::{Clock, Shutdown};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tonic::Code;
use tonic::transport::Channel;

use crate::log::agreement::Agreement;
use crate::log::relay::Peers;

/// The requests on one node, and the way to those on the others. Clones share everything.
#[derive(Clone)]
pub struct MeshRequests(Arc<Inner>);

struct Inner {
    list: Requests,
    agreement: Agreement,
    peers: Arc<Peers>,
    clock: Clock,
    /// Without these bounds, every edge and every search would get a thread.
    uploads: Semaphore,
    searches: Semaphore,
}

impl MeshRequests {
    /// A list in a directory, or in memory.
    #[must_use]
    pub fn new(directory: Option<PathBuf>, max_bytes: u64, agreement: Agreement, peers: Arc<Peers>, clock: Clock) -> Self {
        let list = Requests::new(directory, max_bytes);
        Self(Arc::new(Inner { list, agreement, peers, clock, uploads: Semaphore::new(1), searches: Semaphore::new(SEARCHES_AT_ONCE) }))
    }

    /// Searches the requests of one edge, or of all, on all nodes. A node that fails is named in `missing`.
    pub(crate) async fn search(&self, search: Search, edge: Option<String>) -> Result<Found> {
        search.check()?;
        let request = RequestSearch {
            cluster_id: self.0.agreement.status().cluster_id,
            edge: edge.clone().unwrap_or_default(),
            json: serde_json::to_vec(&search).unwrap_or_default().into(),
        };
        let mut asked = JoinSet::new();
        for (name, mut client) in self.others() {
            let request = request.clone();
            asked.spawn(async move { (name, timeout(SEARCH_TIMEOUT, client.search(request)).await) });
        }

        let mut results = vec![self.search_here(search.clone(), edge).await.map_err(|error| admin_error(&error))?];
        let mut missing = Vec::new();
        while let Some(Ok((name, reply))) = asked.join_next().await {
            match reply {
                Ok(Ok(reply)) if let Ok(found) = serde_json::from_slice(&reply.get_ref().json) => results.push(found),
                Ok(Err(status)) if status.code() == Code::DeadlineExceeded => return Err(admin_error(&io::ErrorKind::TimedOut.into())),
                Ok(_) | Err(_) => missing.push(format!("the control node {name}")),
            }
        }
        let mut found = search.merge(results);
        missing.sort();
        found.page.missing = missing;
        Ok(found)
    }

    /// Erases end users here, and on the other nodes that respond.
    pub(crate) async fn erase(&self, erasures: Vec<UsageErasure>) -> Result<()> {
        let erased = async {
            self.blocking(move |list| list.erase(&erasures)).await?;
            self.exchange_erasures().await
        };
        erased.await.map_err(|error| {
            tidegate_admin::AdminError::unavailable("requests_unavailable", format!("cannot erase from the list of requests: {error}"))
        })
    }

    /// Exchanges erasures and deletes what has expired, until the stop is requested.
    pub async fn maintain_until(self, stop: Shutdown) {
        let rounds = async {
            let mut failing = false;
            loop {
                let done = self.maintain().await;
                if let (Err(error), false) = (&done, failing) {
                    tracing::warn!(%error, "cannot erase or delete from the list of requests");
                }
                failing = done.is_err();
                sleep(MAINTAIN_EVERY).await;
            }
        };
        // Dropping a round is safe: each of its steps is a transaction.
        tokio::select! {
            () = rounds => {}
            () = stop.requested() => {}
        }
    }

    async fn maintain(&self) -> io::Result<()> {
        self.exchange_erasures().await?;
        loop {
            let now = self.now();
            let _turn = self.0.uploads.acquire().await;
            if !self.blocking(move |list| list.expire(now)).await? {
                return Ok(());
            }
        }
    }

    async fn exchange_erasures(&self) -> io::Result<()> {
        let others = self.others();
        if others.is_empty() {
            return Ok(());
        }
        let own = RequestErasures { cluster_id: self.0.agreement.status().cluster_id, erasures: self.blocking(Requests::erasures).await? };
        let mut asked = JoinSet::new();
        for (_, mut client) in others {
            let own = own.clone();
            asked.spawn(async move { timeout(ERASE_TIMEOUT, client.erase(own)).await });
        }
        while let Some(reply) = asked.join_next().await {
            // The next round reaches a node that has not responded.
            if let Ok(Ok(Ok(theirs))) = reply {
                self.blocking(move |list| list.erase(&theirs.get_ref().erasures)).await?;
            }
        }
        Ok(())
    }

    async fn search_here(&self, search: Search, edge: Option<String>) -> io::Result<Found> {
        let _turn = self.0.searches.acquire().await;
        self.blocking(move |list| list.search(&search, edge.as_deref())).await
    }

    /// The names of the other nodes, each with a client.
    fn others(&self) -> Vec<(String, RequestStoreClient<Channel>)> {
        let status = self.0.agreement.status();
        let client = |address: &str| RequestStoreClient::new(self.0.peers.channel(address)).max_decoding_message_size(LARGEST_MESSAGE);
        status
            .members
            .into_iter()
            .filter(|member| member.id != status.node_id)
            .map(|member| (member.name, client(&member.address)))
            .collect()
    }

    async fn blocking<T: Send + 'static>(&self, work: impl FnOnce(&Requests) -> io::Result<T> + Send + 'static) -> io::Result<T> {
        let inner = Arc::clone(&self.0);
        tidegate_runtime::spawn_blocking(move || work(&inner.list)).await.map_err(io::Error::other)?
    }

    fn now(&self) -> Now {
        Now { unix_ms: self.0.clock.unix_millis(), monotonic_ms: self.0.clock.micros() / 1_000 }
    }
}

const SEARCHES_AT_ONCE: usize = 4;
/// A node ends its own search after 3 s.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(4);
const ERASE_TIMEOUT: Duration = Duration::from_secs(3);
const MAINTAIN_EVERY: Duration = Duration::from_secs(10);
/// A page of 1,000 requests, or the erasures of a week.
const LARGEST_MESSAGE: usize = 8 << 20;
