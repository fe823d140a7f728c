//! Where a node stands among the nodes around it: which of them respond, which cluster each belongs to, and whether its own was replaced.

mod recent;
mod survey;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::time::Instant;
use std::{fs, io};

use parking_lot::Mutex;
use tidegate_consensus::Consensus;
use tidegate_proto::v1::{ClusterIdentity, DescribeRequest, NodeDescription};
use tidegate_runtime::Shutdown;
use tokio::task::JoinSet;

pub(crate) use survey::{Kinship, Survey, answers_to, kinship};

use self::recent::Recent;
use crate::cluster::transition::{SUCCESSOR, Transition};
use crate::log::published::Published;
use crate::log::relay::Describe;

pub(crate) struct Standing {
    pub(crate) consensus: Consensus,
    pub(crate) published: Published,
    pub(crate) describe: Describe,
    pub(crate) directory: PathBuf,
    /// `cluster.id` of the node's file; empty if it has none.
    pub(crate) configured_id: String,
    pub(crate) learned: Mutex<Learned>,
    /// Held during a recovery, and while the node prepares to rejoin.
    pub(crate) changing: tokio::sync::Mutex<()>,
    /// Requested when the node must start again, to finish a [`Transition`].
    pub(crate) restart: Shutdown,
    /// Whether an operator has asked for older data to be migrated: by `--migrate`, or by restoring it.
    pub(crate) may_migrate: AtomicBool,
}

#[derive(Default)]
pub(crate) struct Learned {
    /// The cluster that has replaced this node's.
    pub(crate) successor: Option<String>,
    /// A node whose cluster has a member at this node's address.
    pub(crate) member_address: Option<String>,
    /// The Raft addresses of the nodes that ask this one.
    pub(crate) callers: Recent<String>,
    /// The clusters of the edges that call this node.
    pub(crate) followed: Recent<ClusterIdentity>,
    /// The regions of a replaced cluster that are newer than the backup.
    pub(crate) unrecorded_regions: Recent<String>,
    /// The regions that this node has waited for in vain after its start, until they reach it.
    pub(crate) unreached_from: Vec<String>,
}

impl Learned {
    pub(crate) fn read(directory: &Path) -> Self {
        Self { successor: fs::read_to_string(directory.join(SUCCESSOR)).ok(), ..Self::default() }
    }
}

impl Standing {
    pub(crate) fn own(&self) -> NodeDescription {
        let status = self.consensus.status();
        let instance = self.consensus.instance();
        let state = self.published.load();
        NodeDescription {
            has_leader: status.hears_leader(),
            name: instance.name,
            region: instance.region,
            node_id: status.node_id,
            cluster: Some(ClusterIdentity { id: status.cluster_id, uid: state.cluster_uid() }),
            predecessors: state.cluster().predecessors.clone(),
            configured_id: self.configured_id.clone(),
            member_addresses: status.members.into_iter().map(|member| member.address).collect(),
            is_recovering: self.changing.try_lock().is_err() || self.restart.is_requested(),
            unreached_from: self.learned.lock().unreached_from.clone(),
        }
    }

    /// Why this node must serve neither edges nor changes. It keeps its data, and its vote.
    pub(crate) fn fence(&self) -> Option<String> {
        let status = self.consensus.status();
        let own = &status.cluster_id;
        let configured = &self.configured_id;
        if let Some(successor) = &self.learned.lock().successor {
            return Some(format!(
                "cluster `{own}` was replaced by `{successor}`: run `tidegate control rejoin` against a node of `{successor}`"
            ));
        }
        // A new member learns its cluster's predecessors with the state.
        let has_state = status.node_id != 0 && (status.applied >= status.node_id || status.last_log >= status.node_id);
        (has_state && !configured.is_empty() && !answers_to(&self.own(), configured)).then(|| {
            format!(
                "this node has the data of cluster `{own}`, and its `cluster.id` is `{configured}`: set that back to `{own}`, or run \
                 `tidegate control rejoin` against a node of `{configured}`"
            )
        })
    }

    /// The clusters of the edges that this node turns away. After a restore, those may follow an earlier restore whose nodes are lost.
    pub(crate) fn clusters_of_rejected_edges(&self) -> Vec<ClusterIdentity> {
        let own = self.own();
        let mut clusters = self.learned.lock().followed.at(Instant::now());
        let is_known = |cluster: &ClusterIdentity| own.cluster.iter().chain(&own.predecessors).any(|known| known == cluster);
        clusters.retain(|cluster| !own.predecessors.is_empty() && cluster.uid != 0 && !is_known(cluster));
        clusters
    }

    /// The members, and those of predecessors that have not joined yet.
    fn expected_addresses(&self) -> Vec<String> {
        let mut addresses = self.own().member_addresses;
        addresses.extend(self.published.load().cluster().former_members.iter().map(|member| member.address.clone()));
        addresses
    }

    /// Asks the expected nodes and the configured peers.
    pub(crate) async fn survey(&self) -> Survey {
        self.survey_of([self.expected_addresses(), self.consensus.peers()].concat()).await
    }

    /// Also asks callers, and the members that nodes of other clusters name.
    pub(crate) async fn wide_survey(&self) -> Survey {
        let mut addresses = [self.expected_addresses(), self.consensus.peers()].concat();
        addresses.extend(self.learned.lock().callers.at(Instant::now()));
        let mut survey = self.survey_of(addresses.clone()).await;
        let named = survey.outsiders().into_iter().flat_map(|(_, node, _)| &node.member_addresses);
        let further = named.filter(|address| !addresses.contains(address)).cloned().collect();
        survey.responses.extend(self.survey_of(further).await.responses);
        let expected = self.expected_addresses();
        for (address, node, _) in survey.outsiders() {
            if expected.iter().all(|known| known != address) && survey.members.iter().all(|member| member.region != node.region) {
                self.learned.lock().unrecorded_regions.note(node.region.clone(), Instant::now());
            }
        }
        survey
    }

    async fn survey_of(&self, addresses: Vec<String>) -> Survey {
        let own = self.own();
        let own_address = self.consensus.instance().address;
        let mut seen = BTreeSet::from([own_address.clone(), String::new()]);
        let expected = self.expected_addresses();
        let mut asked = JoinSet::new();
        for address in addresses.into_iter().filter(|address| seen.insert(address.clone())) {
            let is_invited = own.has_leader && expected.contains(&address) && self.fence().is_none();
            let member_address = if is_invited { own_address.clone() } else { String::new() };
            let request = DescribeRequest { member_address, caller_address: own_address.clone() };
            let response = (self.describe)(address.clone(), request);
            asked.spawn(async move { (address, response.await) });
        }
        let mut survey = Survey { own, members: self.consensus.status().members, responses: Vec::new() };
        while let Some(Ok((address, response))) = asked.join_next().await {
            if let Ok(node) = response {
                survey.responses.push((address, node));
            }
        }
        if let Some((_, node, _)) = survey.outsiders().into_iter().find(|(.., kinship)| *kinship == Kinship::Successor) {
            self.note_successor(node.cluster.clone().unwrap_or_default().id).await;
        }
        survey
    }

    async fn note_successor(&self, id: String) {
        if self.learned.lock().successor.replace(id.clone()).as_ref() == Some(&id) {
            return;
        }
        if let Err(error) = tokio::fs::write(self.directory.join(SUCCESSOR), id).await {
            tracing::warn!(%error, "cannot save the successor cluster's ID; after a restart, this node will not know that its \
                cluster was replaced");
        }
    }

    /// Sets this node's data aside and joins the cluster of `successor`.
    pub(crate) async fn rejoin(&self, successor: NodeDescription) -> Result<(), String> {
        let _changing = self.changing.lock().await;
        if kinship(&successor, &self.own()) != Kinship::Predecessor {
            return Err("the caller's cluster does not replace that of this node".to_owned());
        }
        self.begin(Transition::Rejoin { peers: successor.member_addresses }).await.map_err(|error| error.to_string())
    }

    pub(crate) async fn begin(&self, transition: Transition) -> io::Result<()> {
        let directory = self.directory.clone();
        tidegate_runtime::spawn_blocking(move || transition.save(&directory)).await.map_err(io::Error::other)??;
        self.restart.request();
        Ok(())
    }
}
