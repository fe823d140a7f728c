//! Forwards commands and membership changes from a follower to the leader, over the Raft listener.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use prost::Message;
use tidegate_consensus::ChangeError;
use tidegate_proto::v1::relay_client::RelayClient;
use tidegate_proto::v1::{
    ClusterChange, ClusterChanged, Command, DescribeRequest, NodeDescription, NotLeading, Proposed, RejoinRequest, ReplaceMember,
    cluster_change, cluster_changed,
};
use tidegate_runtime::mesh::{ChannelOptions, Dial, Expect, Role, channel};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::log::agreement::Agreement;

/// Longest time for a node to prepare to rejoin.
const CALL: Duration = Duration::from_secs(5);
/// Longest time for a change of the cluster: a learner has to catch up first.
const CHANGE: Duration = Duration::from_secs(60);
/// Longest time for a node to describe itself.
const DESCRIBE: Duration = Duration::from_secs(2);
/// Channels that are kept; there are at most about 60 control nodes.
const CHANNELS: usize = 256;
/// Header of a relayed command: its length as the sender knows it, in bytes.
pub(crate) const COMMAND_BYTES: &str = "tidegate-command-bytes";

/// Calls the node at an address.
pub(crate) type Describe = Arc<dyn Fn(String, DescribeRequest) -> tidegate_runtime::BoxFuture<'static, Described> + Send + Sync>;
pub(crate) type Described = Result<NodeDescription, tonic::Status>;

/// Connections to other control nodes, by address. They connect when they are first used.
pub struct Peers {
    dial: Arc<dyn Dial>,
    channels: Mutex<HashMap<String, Channel>>,
}

impl Peers {
    /// No connections yet.
    pub fn new(dial: Arc<dyn Dial>) -> Peers {
        Peers { dial, channels: Mutex::default() }
    }

    /// The channel to a node.
    pub fn channel(&self, address: &str) -> Channel {
        let mut channels = self.channels.lock();
        if channels.len() >= CHANNELS {
            channels.clear();
        }
        let open = || channel(Arc::clone(&self.dial), address, Expect::role(Role::Control), ChannelOptions::default());
        channels.entry(address.to_owned()).or_insert_with(open).clone()
    }

    /// Has no timeout, because a command takes as long as its size needs.
    pub(crate) async fn propose(&self, address: &str, command: Command) -> Result<Proposed, Status> {
        let bytes = command.encoded_len();
        let mut request = Request::new(command);
        request.metadata_mut().insert(COMMAND_BYTES, bytes.into());
        RelayClient::new(self.channel(address)).propose(request).await.map(Response::into_inner)
    }

    pub(crate) async fn change_cluster(&self, address: &str, change: ClusterChange) -> Result<ClusterChanged, Status> {
        within(CHANGE, RelayClient::new(self.channel(address)).change_cluster(change)).await
    }

    pub(crate) async fn rejoin(&self, address: &str, successor: NodeDescription) -> Result<(), Status> {
        within(CALL, RelayClient::new(self.channel(address)).rejoin(RejoinRequest { successor: Some(successor) })).await.map(drop)
    }

    pub(crate) fn describer(self: Arc<Self>) -> Describe {
        Arc::new(move |address, request| {
            let mut client = RelayClient::new(self.channel(&address));
            Box::pin(async move { within(DESCRIBE, client.describe(request)).await })
        })
    }
}

async fn within<T>(limit: Duration, call: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, Status> {
    tokio::time::timeout(limit, call).await.map_err(|_| Status::deadline_exceeded("no response in time"))?.map(Response::into_inner)
}

/// Makes a change on this node, if it leads.
pub(crate) async fn change_here(agreement: &Agreement, change: ClusterChange) -> ClusterChanged {
    let outcome = |outcome| ClusterChanged { outcome: Some(outcome) };
    let Some(consensus) = agreement.consensus() else {
        return outcome(cluster_changed::Outcome::Rejected("this node has no cluster that others could be in".to_owned()));
    };
    let result = match change.change {
        Some(cluster_change::Change::Promote(id)) => consensus.promote(id).await.map(|()| id),
        Some(cluster_change::Change::Remove(id)) => consensus.remove(id).await.map(|()| id),
        Some(cluster_change::Change::Replace(ReplaceMember { old, new })) => consensus.replace(old, new).await.map(|()| new),
        Some(cluster_change::Change::TransferLeader(to)) => consensus.transfer_leader((to != 0).then_some(to)).await,
        None => return outcome(cluster_changed::Outcome::Rejected("not a change that this version knows".to_owned())),
    };
    outcome(match result {
        Ok(id) => cluster_changed::Outcome::Done(id),
        Err(ChangeError::NotLeader { leader }) => {
            let leader_address = leader.map(|leader| leader.instance.address).unwrap_or_default();
            cluster_changed::Outcome::NotLeading(NotLeading { leader_address })
        }
        Err(ChangeError::Rejected(why) | ChangeError::Stopped(why)) => cluster_changed::Outcome::Rejected(why),
        Err(ChangeError::Unfinished(why)) => cluster_changed::Outcome::Unfinished(why),
    })
}
