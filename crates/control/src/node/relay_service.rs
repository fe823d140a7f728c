//! Takes what other control nodes relay to this one, on the Raft listener.

use std::sync::Arc;

use prost::Message;
use tidegate_proto::v1::relay_server::{Relay, RelayServer};
use tidegate_proto::v1::{
    ClusterChange, ClusterChanged, Command, DescribeRequest, NodeDescription, Outdated, Proposed, RejoinRequest, proposed,
};
use tidegate_runtime::mesh::{Peer, Role};
use tonic::{Request, Response, Status};

use crate::cluster::standing::Standing;
use crate::log::proposer::Proposer;
use crate::log::relay::{COMMAND_BYTES, change_here};

/// The other side of [`crate::Peers`].
pub(crate) struct RelayService {
    standing: Arc<Standing>,
    proposer: Proposer,
    /// This node's name and version, for the message that asks an operator to upgrade it.
    this: Outdated,
}

impl RelayService {
    /// To be mounted on the Raft listener of the node of this name and build.
    pub(crate) fn server(proposer: Proposer, standing: Arc<Standing>, node: String, build: String) -> RelayServer<RelayService> {
        RelayServer::new(RelayService { standing, proposer, this: Outdated { node, build } })
    }
}

#[tonic::async_trait]
impl Relay for RelayService {
    async fn propose(&self, request: Request<Command>) -> Result<Response<Proposed>, Status> {
        admit(&request)?;
        // Fields that this version does not know were lost in reading. Without them it would propose another command.
        if sent_bytes(&request).is_some_and(|sent| request.get_ref().encoded_len() < sent) {
            return Ok(Response::new(Proposed { outcome: Some(proposed::Outcome::Outdated(self.this.clone())) }));
        }
        if let Some(successor) = &self.standing.learned.lock().successor {
            return Err(Status::failed_precondition(format!("this cluster was replaced by `{successor}`")));
        }
        Ok(Response::new(self.proposer.for_peer(request.into_inner()).await))
    }

    async fn change_cluster(&self, request: Request<ClusterChange>) -> Result<Response<ClusterChanged>, Status> {
        admit(&request)?;
        Ok(Response::new(change_here(self.proposer.agreement(), request.into_inner()).await))
    }

    async fn describe(&self, request: Request<DescribeRequest>) -> Result<Response<NodeDescription>, Status> {
        admit(&request)?;
        let DescribeRequest { member_address, caller_address } = request.into_inner();
        self.standing.learned.lock().callers.note(caller_address, std::time::Instant::now());
        if !member_address.is_empty() {
            self.standing.learned.lock().member_address = Some(member_address);
        }
        Ok(Response::new(self.standing.own()))
    }

    async fn rejoin(&self, request: Request<RejoinRequest>) -> Result<Response<NodeDescription>, Status> {
        admit(&request)?;
        self.standing.rejoin(request.into_inner().successor.unwrap_or_default()).await.map_err(Status::failed_precondition)?;
        Ok(Response::new(self.standing.own()))
    }
}

/// How long the command was when it was sent, where the sender says so.
fn sent_bytes<T>(request: &Request<T>) -> Option<usize> {
    request.metadata().get(COMMAND_BYTES)?.to_str().ok()?.parse().ok()
}

/// Admits control nodes only. Where there are no certificates, only the listener's address protects this service.
fn admit<T>(request: &Request<T>) -> Result<(), Status> {
    match request.extensions().get::<Peer>().and_then(|peer| peer.name.as_ref()) {
        Some(name) if name.role() != Role::Control => Err(Status::permission_denied(format!("{name} is no control node"))),
        Some(_) | None => Ok(()),
    }
}
