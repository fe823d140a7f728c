//! The three ways in which a node enters a cluster: bootstrap, join, and restore from a backup.
//!
//! Nothing here is automatic. If a node bootstrapped whenever no peer responded, a partition would create two clusters. The caller asks the
//! peers first ([`Consensus::ask_peers`]), and then decides.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::WatchReceiver as _;
use openraft::storage::RaftLogStorage as _;
use openraft::vote::RaftLeaderId as _;
use tidegate_proto::v1;
use tidegate_proto::v1::raft_join_response::Outcome;
use tidegate_runtime::backoff::{Backoff, BackoffBounds};
use tidegate_runtime::mesh::{ChannelOptions, channel};
use tokio::time::Instant;

use crate::consensus::Consensus;
use crate::error::{BackupError, InitError, StartError};
use crate::member::Instance;
use crate::message::Message as _;
use crate::network::{client, expect, hello};
use crate::node::{Life, Node, Running, Start, error_text};
use crate::snapshot::Snapshot;
use crate::types::{LeaderId, LogId, Membership, StoredMembership, Vote};

/// What a peer says of its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerResponse {
    /// Address of the peer.
    pub address: String,
    /// Its membership, or why it is not known.
    pub membership: Result<PeerMembership, String>,
}

/// Whether a node belongs to a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerMembership {
    /// It is a member of this cluster.
    Member(String),
    /// It belongs to none.
    None {
        /// The cluster of an edge that has connected to this node.
        remembered: Option<String>,
    },
}

/// What a backup holds.
pub struct BackupContents {
    /// The cluster that it was taken from.
    pub cluster_id: String,
    /// The members of that cluster.
    pub members: Vec<Instance>,
    /// The application's state.
    pub sections: Vec<(String, Bytes)>,
}

/// Changes the state of a backup into that of its successor, or says why there can be none. It may block.
type Adapt = Box<dyn FnOnce(&mut BackupContents) -> Result<(), String> + Send>;

impl Consensus {
    /// The configured peers.
    pub fn peers(&self) -> Vec<String> {
        self.node.peers.lock().clone()
    }

    /// Replaces the configured peers, so that a region can be resized without a restart.
    pub fn set_peers(&self, peers: Vec<String>) {
        *self.node.peers.lock() = peers;
    }

    /// Asks every configured peer but this node, and `further`, which cluster it belongs to.
    pub async fn ask_peers(&self, further: Option<String>) -> Vec<PeerResponse> {
        let mut peers = self.peers();
        peers.extend(further);
        let others = peers.iter().filter(|peer| **peer != self.node.config.address);
        futures_util::future::join_all(others.map(|peer| async {
            let membership = self.node.identify(peer).await.map(|response| match response {
                v1::RaftIdentifyResponse { cluster_id, .. } if !cluster_id.is_empty() => PeerMembership::Member(cluster_id),
                response => PeerMembership::None { remembered: Some(response.remembered).filter(|cluster| !cluster.is_empty()) },
            });
            PeerResponse { address: peer.clone(), membership }
        }))
        .await
    }

    /// Notes that an edge follows this cluster, while the node belongs to none. Peers that ask are told.
    pub fn remember_cluster(&self, cluster_id: &str) {
        *self.node.remembered.lock() = Some(cluster_id.to_owned());
    }

    /// What [`Self::remember_cluster`] was told last.
    pub fn remembered_cluster(&self) -> Option<String> {
        self.node.remembered.lock().clone()
    }

    /// Founds a cluster with this node as its only voter. Does nothing when this node belongs to that cluster.
    ///
    /// # Errors
    /// When this node or a peer belongs to a cluster already.
    pub async fn init(&self, cluster_id: &str) -> Result<(), InitError> {
        if cluster_id.is_empty() {
            return Err(InitError::Rejected("a cluster needs an id".to_owned()));
        }
        let life = self.node.life.lock().await;
        self.alive(*life)?;
        if let Some(running) = self.node.running() {
            if running.own.cluster_id != cluster_id {
                return Err(InitError::OtherCluster { asked: cluster_id.to_owned(), own: running.own.cluster_id.clone() });
            }
            // The only voter need not wait for a timeout. If Raft has stopped, the next step says so.
            if !running.raft.is_leader() && running.membership().voter_ids().eq([running.own.sender]) {
                let _ = running.raft.trigger().elect(false).await;
            }
            return self.found(&running).await;
        }
        for peer in self.peers().iter().filter(|peer| **peer != self.node.config.address) {
            match self.node.identify(peer).await {
                Ok(response) if !response.cluster_id.is_empty() => {
                    return Err(InitError::PeerInitialised {
                        asked: cluster_id.to_owned(),
                        peer: peer.clone(),
                        theirs: response.cluster_id,
                    });
                }
                Ok(_) => {}
                Err(reason) => tracing::info!(peer, reason, "the peer is unreachable and is ignored for the bootstrap"),
            }
        }
        let running = self.become_member(hello::identity(cluster_id, BOOTSTRAP_NODE)).await?;
        self.found(&running).await
    }

    /// Asks the peers for a place in their cluster and starts to take part as a learner. Does nothing when this node belongs to a cluster. A node
    /// that was removed from its cluster is taken in again under its old id. Returns the node id.
    ///
    /// # Errors
    /// When no peer could take the node in within half a minute.
    pub async fn join_through(&self, peers: &[String]) -> Result<u64, InitError> {
        let life = self.node.life.lock().await;
        self.alive(*life)?;
        let removed = match self.node.running() {
            Some(running) if !running.is_removed() => return Ok(running.own.sender),
            removed => removed,
        };
        if peers.is_empty() {
            return Err(InitError::Join("no peers were given".to_owned()));
        }
        let deadline = Instant::now() + JOIN;
        let mut backoff = Backoff::new(JOIN_BACKOFF, fastrand::u64(..));
        let mut ask: Vec<String> = peers.to_vec();
        loop {
            let mut reasons = Vec::new();
            let mut hints = Vec::new();
            for peer in &ask {
                if let Some(reason) = self.node.objection_to(peer).await {
                    return Err(InitError::Join(reason));
                }
                match self.ask_to_join(peer).await {
                    Ok(Outcome::Joined(v1::RaftJoined { cluster_id, node_id })) => {
                        match &removed {
                            Some(running) => running.set_removed(false),
                            None => drop(self.become_member(hello::identity(&cluster_id, node_id)).await?),
                        }
                        return Ok(node_id);
                    }
                    Ok(Outcome::NotLeader(hint)) => {
                        let address = hint.leader.and_then(|leader| leader.node).map(|node| node.address);
                        reasons.push(format!("{peer} does not lead"));
                        hints.extend(address.filter(|address| !hints.contains(address)));
                    }
                    Ok(Outcome::Rejected(reason)) => return Err(InitError::Join(format!("{peer} rejects it: {reason}"))),
                    Err(reason) => reasons.push(format!("{peer}: {reason}")),
                }
            }
            if Instant::now() >= deadline {
                return Err(InitError::Join(reasons.join("; ")));
            }
            let hinted = !hints.is_empty() && hints.iter().any(|hint| !ask.contains(hint));
            if !hinted {
                tokio::time::sleep(backoff.next_wait()).await;
            }
            ask = hints.into_iter().chain(peers.iter().cloned()).collect();
            ask.dedup();
        }
    }

    /// Founds the new cluster `cluster_id` with the state of a backup, on an empty node. The members of the old cluster are not members of
    /// the new one, and cannot be.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub async fn restore_from(&self, cluster_id: &str, backup: Bytes, adapt: Adapt) -> Result<(), BackupError> {
        let life = self.node.life.lock().await;
        if *life == Life::Over {
            return Err(BackupError::Stopped(self.node.why_not()));
        }
        if let Some(running) = self.node.running() {
            let text = format!("this node belongs to cluster `{}`; a backup is restored on an empty one", running.own.cluster_id);
            return Err(BackupError::NotEmpty(text));
        }
        let read = move || {
            let old = Snapshot::decode(&backup).map_err(|error| error_text(&error))?;
            let members = old.membership.nodes().map(|(_, node)| node.clone()).collect();
            let mut contents = BackupContents { cluster_id: old.cluster_id, members, sections: old.sections };
            adapt(&mut contents).map(|()| (contents, old.last_log_id))
        };
        let read = tidegate_runtime::spawn_blocking(read).await.map_err(|error| error.to_string());
        let (old, last) = read.flatten().map_err(BackupError::Damaged)?;
        if cluster_id.is_empty() || cluster_id == old.cluster_id {
            let text = format!("the new cluster must have another id than the old one (`{}`)", old.cluster_id);
            return Err(BackupError::Damaged(text));
        }
        let last = last.ok_or_else(|| BackupError::Damaged("the backup is empty".to_owned()))?;
        let instance = self.node.instance.clone();
        let members = std::collections::BTreeMap::from([(BOOTSTRAP_NODE, instance.clone())]);
        let membership =
            Membership::new(vec![[BOOTSTRAP_NODE].into()], members).map_err(|error| BackupError::Damaged(error.to_string()))?;
        // As if the only voter had written everything: in the last term, at the last index.
        let last = LogId::new(LeaderId::new(last.leader_id.term, BOOTSTRAP_NODE.max(last.leader_id.node_id)), last.index);
        let seed = Snapshot {
            cluster_id: cluster_id.to_owned(),
            last_log_id: Some(last),
            membership: StoredMembership::new(Some(last), membership),
            allocated: vec![v1::RaftMember { id: BOOTSTRAP_NODE, node: Some(instance.to_proto()) }],
            sections: old.sections,
        };
        let storage = |what| {
            let directory = self.node.config.directory.display().to_string();
            move |source| BackupError::Start(StartError::Storage { what, directory, source })
        };
        let node = Arc::clone(&self.node);
        let term = last.leader_id.term;
        let own = hello::identity(cluster_id, BOOTSTRAP_NODE);
        self.node.state.set_cluster_id(cluster_id);
        let seeding = async move {
            let state = node.state.clone();
            tidegate_runtime::spawn_blocking(move || state.seed(seed)).await.map_err(std::io::Error::other)??;
            let mut log = node.log.clone();
            log.save_vote(&Vote { leader_id: LeaderId::new(term + 1, BOOTSTRAP_NODE), committed: false }).await?;
            log.purge(last).await
        };
        seeding.await.map_err(storage("the restored state"))?;
        let running = self.become_member(own).await.map_err(|error| match error {
            InitError::Start(error) => BackupError::Start(error),
            other => BackupError::NotEmpty(other.to_string()),
        })?;
        wait_for_leader(&running).await;
        Ok(())
    }

    /// Writes down who this node is and starts to take part.
    async fn become_member(&self, own: v1::RaftHello) -> Result<Arc<Running>, InitError> {
        let directory = self.node.config.directory.display().to_string();
        self.node.log.save_identity(own.clone()).await.map_err(|source| StartError::Storage { what: "the log", directory, source })?;
        let node = Arc::clone(&self.node);
        let (done, outcome) = tokio::sync::oneshot::channel();
        // On the runtime of consensus: openraft starts its tasks where it is started.
        self.node.tasks.spawn_on(&self.node.handle, "raft-start", async move {
            let _ = done.send(node.take_part(own, Start::AsFollower).await);
        });
        Ok(outcome.await.map_err(|_| StartError::Core("the start has panicked".to_owned()))??)
    }

    /// Writes the first membership, unless there is one.
    async fn found(&self, running: &Running) -> Result<(), InitError> {
        let stopped = |error: String| InitError::Start(StartError::Core(error));
        if running.own.sender == BOOTSTRAP_NODE && !running.raft.is_initialized().await.map_err(|error| stopped(error.to_string()))? {
            let members = std::collections::BTreeMap::from([(BOOTSTRAP_NODE, self.node.instance.clone())]);
            running.raft.initialize(members).await.map_err(|error| stopped(error.to_string()))?;
        }
        wait_for_leader(running).await;
        Ok(())
    }

    fn alive(&self, life: Life) -> Result<(), InitError> {
        if life == Life::On { Ok(()) } else { Err(InitError::Rejected(self.node.why_not())) }
    }

    async fn ask_to_join(&self, peer: &str) -> Result<Outcome, String> {
        // A node that was a member has a log, which only its own cluster can continue.
        let cluster_id = self.node.running().map_or_else(String::new, |running| running.own.cluster_id.clone());
        let request = v1::RaftJoinRequest { node: Some(self.node.instance.to_proto()), cluster_id };
        let mut client = self.node.peer(peer);
        let response = with_timeout(client.join(request)).await?;
        response.outcome.ok_or_else(|| "an empty response".to_owned())
    }
}

impl Node {
    /// Asks the node that responds at an address who it is.
    pub(crate) async fn identify(&self, address: &str) -> Result<v1::RaftIdentifyResponse, String> {
        self.identify_by(self.peer(address)).await
    }

    /// The same at exactly this address, as other regions dial it.
    pub(crate) async fn identify_as_advertised(&self, address: &str) -> Result<v1::RaftIdentifyResponse, String> {
        let direct = self.routes.direct();
        let dial = direct.without_shortcuts().unwrap_or_else(|| Arc::clone(direct));
        self.identify_by(client(channel(dial, address, expect(""), ChannelOptions::default()))).await
    }

    async fn identify_by(
        &self,
        mut client: v1::raft_client::RaftClient<tonic::transport::Channel>,
    ) -> Result<v1::RaftIdentifyResponse, String> {
        let request = v1::RaftIdentifyRequest { uuid: Bytes::copy_from_slice(&self.instance.uuid.0) };
        with_timeout(client.identify(request)).await
    }

    /// A client for one question to an address.
    pub(crate) fn peer(&self, address: &str) -> v1::raft_client::RaftClient<tonic::transport::Channel> {
        client(channel(Arc::clone(self.routes.direct()), address, expect(""), ChannelOptions::default()))
    }
}

pub(crate) async fn with_timeout<T>(call: impl Future<Output = Result<tonic::Response<T>, tonic::Status>>) -> Result<T, String> {
    match tokio::time::timeout(RESPONSE_TIMEOUT, call).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(status.message().to_owned()),
        Err(_) => Err(format!("no response within {} s", RESPONSE_TIMEOUT.as_secs())),
    }
}

/// Waits a while for a leader; a single voter needs an election timeout to become one.
async fn wait_for_leader(running: &Running) {
    let timeout = running.links.timing().leader_wait();
    let mut watch = running.raft.metrics();
    let led = async { while watch.borrow_watched().current_leader.is_none() && watch.changed().await.is_ok() {} };
    // The result does not matter, because the status says whether there is a leader. Waiting is only a convenience for the next proposal.
    let _ = tokio::time::timeout(timeout, led).await;
}

/// The founder's node id. Index 1 is the first leader's blank entry, so no entry that gives a number can have it.
const BOOTSTRAP_NODE: u64 = 1;
const JOIN: Duration = Duration::from_secs(30);
const JOIN_BACKOFF: BackoffBounds = BackoffBounds { base: Duration::from_millis(100), cap: Duration::from_secs(2) };
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
