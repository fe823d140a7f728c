//! Where a node stands among the nodes around it: which of them respond, which cluster each belongs to, and whether its own was replaced.

mod survey;

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use tidegate_consensus::Consensus;
use tidegate_proto::v1::{ClusterIdentity, DescribeRequest, NodeDescription};
use tidegate_runtime::Shutdown;
use tokio::task::JoinSet;

pub(crate) use survey::{Kinship, Survey, answers_to, kinship};

use crate::published::Published;
use crate::transition::Transition;

/// Calls the node at an address.
pub(crate) type Describe = Arc<dyn Fn(String, DescribeRequest) -> tidegate_runtime::BoxFuture<'static, Described> + Send + Sync>;
pub(crate) type Described = Result<NodeDescription, tonic::Status>;

pub(crate) struct Standing {
    pub(crate) consensus: Consensus,
    pub(crate) published: Published,
    pub(crate) describe: Describe,
    pub(crate) directory: PathBuf,
    /// `cluster.id` of the node's file; empty if it has none.
    pub(crate) configured_id: String,
    /// For so long a leader counts as heard.
    pub(crate) lease_ms: u64,
    pub(crate) learned: Mutex<Learned>,
    /// Held during a recovery, and while the node prepares to rejoin.
    pub(crate) changing: tokio::sync::Mutex<()>,
    /// Requested when the node must start again, to finish a [`Transition`].
    pub(crate) restart: Shutdown,
}

#[derive(Default)]
pub(crate) struct Learned {
    /// The cluster that has replaced this node's.
    successor: Option<String>,
    /// A node whose cluster has a member at this node's address.
    pub(crate) member_address: Option<String>,
}

impl Standing {
    pub(crate) fn own(&self) -> NodeDescription {
        let (status, instance, state) = (self.consensus.status(), self.consensus.instance(), self.published.load());
        NodeDescription {
            name: instance.name,
            region: instance.region,
            node_id: status.node_id,
            cluster: Some(ClusterIdentity { id: status.cluster_id, uid: state.cluster_uid() }),
            predecessors: state.cluster().predecessors.clone(),
            configured_id: self.configured_id.clone(),
            member_addresses: status.members.into_iter().map(|member| member.address).collect(),
            has_leader: status.millis_since_leader.is_some_and(|age| age < self.lease_ms),
            is_recovering: self.changing.try_lock().is_err() || self.restart.is_requested(),
        }
    }

    /// Why this node must serve neither edges nor changes. It keeps its data, and its vote.
    pub(crate) fn fence(&self) -> Option<String> {
        let status = self.consensus.status();
        let (own, configured) = (&status.cluster_id, &self.configured_id);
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

    /// Asks the members and the configured peers.
    pub(crate) async fn survey(&self) -> Survey {
        let status = self.consensus.status();
        let addresses = status.members.iter().map(|member| member.address.clone()).chain(self.consensus.peers()).collect();
        self.survey_of(addresses).await
    }

    /// Also asks the members of predecessors, and the members that nodes of other clusters name.
    pub(crate) async fn wide_survey(&self) -> Survey {
        let mut addresses = [self.own().member_addresses, self.consensus.peers()].concat();
        addresses.extend(self.published.load().cluster().former_members.iter().map(|member| member.address.clone()));
        let mut survey = self.survey_of(addresses.clone()).await;
        let named = survey.outsiders().into_iter().flat_map(|(_, node, _)| &node.member_addresses);
        let further = named.filter(|address| !addresses.contains(address)).cloned().collect();
        survey.responses.extend(self.survey_of(further).await.responses);
        survey
    }

    async fn survey_of(&self, addresses: Vec<String>) -> Survey {
        let (own, own_address) = (self.own(), self.consensus.instance().address);
        let mut seen = BTreeSet::from([own_address.clone()]);
        let mut asked = JoinSet::new();
        for address in addresses.into_iter().filter(|address| seen.insert(address.clone())) {
            let is_invited = own.has_leader && own.member_addresses.contains(&address) && self.fence().is_none();
            let request = DescribeRequest { member_address: if is_invited { own_address.clone() } else { String::new() } };
            let response = (self.describe)(address.clone(), request);
            asked.spawn(async move { (address, response.await) });
        }
        let mut survey = Survey { own, members: self.consensus.status().members, responses: Vec::new() };
        while let Some(Ok((address, response))) = asked.join_next().await {
            match response {
                Ok(node) => survey.responses.push((address, Some(node))),
                Err(status) if status.code() == tonic::Code::Unimplemented => survey.responses.push((address, None)),
                Err(_) => {}
            }
        }
        if let Some((_, node, _)) = survey.outsiders().into_iter().find(|(.., kinship)| *kinship == Kinship::Successor) {
            self.learned.lock().successor = node.cluster.clone().map(|cluster| cluster.id);
        }
        survey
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
