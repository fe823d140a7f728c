//! The shell around [`ShareTable`]: the lock, the log, and the calls between control nodes.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use prometheus::Registry;
use tidegate_consensus::{Role as RaftRole, Status as RaftStatus};
use tidegate_history::totals::{Question, Series};
use tidegate_ledger::{Facet, Filter, Row};
use tidegate_proto::v1::shares_client::SharesClient;
use tidegate_proto::v1::shares_server::{Shares, SharesServer};
use tidegate_proto::v1::{AddEdgeRegion, Assign, Command, GrantBatch, ShareAnswers, ShareReports, command};
use tidegate_runtime::mesh::{Peer, Role};
use tidegate_runtime::{Clock, Tasks};
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status};

use super::metrics::{Passed, ShareMetrics};
use super::pools::Pools;
use super::table::{ReadLimits, Received, ShareTable, SpentByRegion};
use crate::cluster::leader::leads;
use crate::log::proposer::{Proposer, SubmitError};
use crate::log::published::Published;
use crate::log::relay::Peers;
use crate::sync::publisher::{Followers, Introduction};
use crate::usage::MeshUsage;

/// What the service works with.
pub struct ShareParts {
    /// How grants get agreed on, and who leads.
    pub proposer: Proposer,
    /// The agreed state.
    pub published: Published,
    /// Connections to other control nodes.
    pub peers: Arc<Peers>,
    /// Edges that follow this node.
    pub followers: Followers,
    /// Reads what is declared.
    pub read: ReadLimits,
    /// The ledger.
    pub usage: MeshUsage,
    /// This node's clock.
    pub clock: Clock,
    /// Owns what is on its way.
    pub tasks: Tasks,
}

/// One node's part in shared limits. Cheap to clone.
#[derive(Clone)]
pub struct ShareService {
    inner: Arc<Inner>,
}

struct Inner {
    parts: ShareParts,
    /// The ledger of the term that this node leads in.
    table: Mutex<Option<(u64, ShareTable)>>,
    pools: Mutex<Pools>,
    on_their_way: Arc<Semaphore>,
    metrics: ShareMetrics,
}

impl ShareService {
    /// A service without its task; see [`ShareService::start`].
    ///
    /// # Errors
    /// A metric of these names exists in the registry.
    pub fn new(parts: ShareParts, registry: &Registry) -> prometheus::Result<Self> {
        let metrics = ShareMetrics::register(registry)?;
        let on_their_way = Arc::new(Semaphore::new(ON_THEIR_WAY));
        Ok(Self { inner: Arc::new(Inner { parts, table: Mutex::new(None), pools: Mutex::default(), on_their_way, metrics }) })
    }

    /// Starts the task that keeps the ledger while this node leads, and gets grants agreed on. It ends with the stop of the tasks.
    pub fn start(&self) {
        let inner = Arc::clone(&self.inner);
        let shutdown = inner.parts.tasks.shutdown().clone();
        self.inner.parts.tasks.spawn("shares", async move {
            loop {
                // Cancel-safe: nothing is lost with a dropped sleep.
                tokio::select! {
                    () = shutdown.requested() => return,
                    () = inner.parts.clock.tick(TICK) => {}
                }
                inner.lead().await;
            }
        });
    }

    /// Passes on what an edge that follows this node reports, and the response back. What does not fit or gets no response is lost: the edge
    /// reports again.
    pub fn take(&self, introduction: &Introduction, reports: ShareReports) {
        let inner = Arc::clone(&self.inner);
        let Ok(permit) = Arc::clone(&inner.on_their_way).try_acquire_owned() else {
            return inner.metrics.passed(Passed::Dropped);
        };
        let edge = introduction.edge.clone();
        let instance = introduction.instance;
        let reports = ShareReports { region: introduction.region.clone(), edge: edge.clone(), instance, ..reports };
        let tasks = inner.parts.tasks.clone();
        tasks.spawn("share-reports", async move {
            match inner.ask_leader(reports).await {
                Some(assign) => {
                    inner.parts.followers.offer_shares(&edge, instance, &assign);
                    inner.metrics.passed(Passed::Responded);
                }
                None => inner.metrics.passed(Passed::NoResponse),
            }
            drop(permit);
        });
    }

    /// What other control nodes call.
    pub fn grpc(&self) -> SharesServer<ShareService> {
        SharesServer::new(self.clone())
    }

    /// Name, whole, cell and part of every share and grant, while this node leads.
    pub fn shown(&self) -> Vec<(String, u64, String, u64)> {
        let now = self.inner.parts.clock.micros();
        self.inner.table.lock().as_ref().map_or_else(Vec::new, |(_, table)| table.shown(now))
    }
}

impl Inner {
    /// The leader's response, from here or from where it is.
    async fn ask_leader(&self, reports: ShareReports) -> Option<Assign> {
        let status = self.parts.proposer.agreement().status();
        if status.role == RaftRole::Leader {
            return self.respond(&reports).await;
        }
        let address = status.leader_member()?.instance.address;
        let call = async { SharesClient::new(self.parts.peers.channel(&address)).report(reports).await };
        match tokio::time::timeout(TIMEOUT, call).await {
            Ok(Ok(response)) => Some(response.into_inner()).filter(|response| response.leads).and_then(|response| response.assign),
            Ok(Err(status)) => {
                tracing::debug!(%address, %status, "pass reports about shared limits on to the leader");
                None
            }
            Err(_elapsed) => None,
        }
    }

    /// The response of this node, if it leads, its ledger is open, and a quorum has said so lately. The status is read now, after the
    /// report came. An assignment's lease runs from when the report was sent, which is earlier than this check.
    async fn respond(&self, reports: &ShareReports) -> Option<Assign> {
        let organisations = self.table.lock().as_mut()?.1.needs_ledger(&self.parts.published.load(), reports, self.parts.clock.micros());
        let ledger = if organisations.is_empty() { HashMap::new() } else { self.spent_by(organisations).await };
        let status = self.parts.proposer.agreement().status();
        if !leads(&status) {
            return None;
        }
        let mut current = self.table.lock();
        let (term, table) = current.as_mut()?;
        if *term != status.term {
            return None;
        }
        let now = self.parts.clock.micros();
        let unix_us = self.parts.clock.unix_micros();
        let state = self.parts.published.load();
        let assign = table.report(Received { state: &state, reports, ledger: &ledger, now, unix_us });
        drop(current);
        Some(Assign { pools: self.pools.lock().report(&state, reports, Duration::from_micros(now)), ..assign })
    }

    /// Empty if the ledger cannot be read now. Edges report again.
    async fn spent_by(&self, organisations: Vec<Arc<str>>) -> HashMap<Arc<str>, SpentByRegion> {
        let question = |name: &Arc<str>| {
            let filter = Filter { organisation: Some(name.to_string()), ..Filter::default() };
            Question { series: Series::Lifetime, filter, by: vec![Facet::Region], by_period: false }
        };
        let questions: Vec<Question> = organisations.iter().map(question).collect();
        let now_ms = self.parts.clock.unix_millis();
        let of_row =
            |row: &Row| (Arc::clone(&row.facets.region), u64::try_from(row.totals.charged.micro_dollars_rounded_up()).unwrap_or(0));
        match self.parts.usage.look_up(move |store| Ok(store.query(&questions, &[], now_ms)?.0)).await {
            Ok(results) => organisations.into_iter().zip(results.iter().map(|rows| rows.iter().map(of_row).collect())).collect(),
            Err(error) => {
                tracing::debug!(%error, "credits wait for the usage totals");
                HashMap::new()
            }
        }
    }

    /// Opens the table of a new term, closes it when this node does not lead, and gets grants agreed on.
    async fn lead(&self) {
        let status = self.parts.proposer.agreement().status();
        if status.role != RaftRole::Leader {
            if self.table.lock().take().is_some() {
                self.metrics.in_use(0, 0);
            }
            return;
        }
        if !leads(&status) {
            return;
        }
        let is_open = self.table.lock().as_ref().is_some_and(|(term, _)| *term == status.term);
        if !is_open {
            return self.open(&status).await;
        }
        let now = self.parts.clock.micros();
        let region = self.table.lock().as_ref().and_then(|(_, table)| table.new_region(&self.parts.published.load(), now));
        if let Some(region) = region
            && let Err(error) = self.propose(status.term, command::Body::AddEdgeRegion(AddEdgeRegion { region })).await
        {
            tracing::debug!(%error, "a new region was not agreed on yet");
        }
        let batch = self.table.lock().as_mut().and_then(|(_, table)| {
            let (rates, budgets) = table.len();
            self.metrics.in_use(rates, budgets);
            table.pending(now)
        });
        if let Some(batch) = batch {
            self.agree(status.term, batch).await;
        }
    }

    /// A new leader begins with everything that was agreed before it.
    async fn open(&self, status: &RaftStatus) {
        // The time of the ledger begins now. When the barrier has passed, all grants of the previous leader are applied.
        let now = self.parts.clock.micros();
        if let Err(error) = self.parts.proposer.agreement().read_barrier().await {
            return tracing::debug!(%error, "the ledger of global limits is waiting for the replicated state");
        }
        let overlap = u64::try_from(status.timing.election_max.as_micros()).unwrap_or(u64::MAX);
        // The barrier also proves that no other node has led meanwhile, because a term has one leader.
        let table = ShareTable::new(Arc::clone(&self.parts.read), status.term, overlap, now);
        *self.pools.lock() = Pools::default();
        *self.table.lock() = Some((status.term, table));
    }

    /// Proposed on this node only: when it no longer leads, what it has decided must not reach the new leader.
    async fn propose(&self, term: u64, body: command::Body) -> Result<(), SubmitError> {
        self.parts.proposer.here_only(Command { actor: "system/shares".to_owned(), term, body: Some(body), ..Command::default() }).await
    }

    async fn agree(&self, term: u64, batch: GrantBatch) {
        match self.propose(term, command::Body::GrantBatch(batch.clone())).await {
            Ok(()) => {
                self.metrics.entries.inc();
                self.metrics.grants.inc_by(batch.grants.len() as u64);
                let state = self.parts.published.load();
                if let Some((_, table)) = self.table.lock().as_mut().filter(|(open, _)| *open == term) {
                    table.agreed(&batch, &state, self.parts.clock.micros());
                }
            }
            // The same grants are proposed again with the next tick, unless another node leads then. Until then they count as if they were agreed on.
            Err(error @ (SubmitError::Rejected(_) | SubmitError::Stopped(_))) => {
                tracing::warn!(%error, "cannot commit the regions' shares of global limits through Raft; the leader will retry")
            }
            Err(error) => tracing::debug!(%error, "grants were not agreed on yet"),
        }
    }
}

#[tonic::async_trait]
impl Shares for ShareService {
    async fn report(&self, request: Request<ShareReports>) -> Result<Response<ShareAnswers>, Status> {
        if let Some(Peer { name: Some(name), .. }) = request.extensions().get::<Peer>()
            && name.role() != Role::Control
        {
            return Err(Status::permission_denied(format!("{name} is not a control node")));
        }
        let assign = self.inner.respond(request.get_ref()).await;
        Ok(Response::new(ShareAnswers { leads: assign.is_some(), assign }))
    }
}

/// At most four entries a second, and none while nothing is allocated.
const TICK: Duration = Duration::from_millis(250);
/// Longer than the longest round trip between regions; the edge has reported again by then.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Messages of edges on their way to the leader: of a thousand edges, each a few a second.
const ON_THEIR_WAY: usize = 1_024;
