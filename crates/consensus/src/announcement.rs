//! After each start, a member tells the leader its address, region and wish to vote, if the cluster has stored others.

use std::sync::Weak;
use std::time::Duration;

use futures_util::future::join_all;
use tidegate_proto::v1::RaftAnnounceRequest;
use tidegate_runtime::Shutdown;
use tokio::time::{sleep, timeout};
use tonic::{Code, Status};

use crate::member::{Announcement, Member};
use crate::message::Message as _;
use crate::network::Lane;
use crate::node::{Node, Running};

/// Ends when the cluster has stored all of it, so that an operator's promotion lasts until the next start.
pub(crate) async fn run(node: Weak<Node>, pause: Duration, shutdown: Shutdown) {
    let announcing = async {
        while let Some(node) = node.upgrade() {
            if let Some(running) = node.running()
                && let Some(Member { instance: stored, .. }) = running.member(running.own.sender)
            {
                let now = if stored == node.instance { Announcement::Accepted } else { announce(&node, &running).await };
                note(&node, now);
                if stored == node.instance && node.look().millis_since_leader.is_some() {
                    return;
                }
            }
            drop(node);
            sleep(pause).await;
        }
    };
    // A change that is dropped half-way goes on in openraft.
    tokio::select! {
        () = shutdown.requested() => {}
        () = announcing => {}
    }
}

fn note(node: &Node, now: Announcement) {
    let mut before = node.announcement.lock();
    if let (Announcement::Rejected(reason), false) = (&now, matches!(*before, Announcement::Rejected(_))) {
        tracing::error!(reason, "the cluster rejected this node's new address and keeps the previous one");
    }
    if now != Announcement::Pending {
        *before = now;
    }
}

/// Asks all members, because no leader calls a node whose earlier address is gone.
async fn announce(node: &Node, running: &Running) -> Announcement {
    let membership = running.membership();
    let responses = join_all(membership.nodes().map(|(id, member)| async move {
        if *id == running.own.sender {
            return accept(node, running, Member { id: *id, instance: node.instance.clone() }).await;
        }
        let request = RaftAnnounceRequest { hello: Some(running.links.hello(*id)), node: Some(node.instance.to_proto()) };
        let response = timeout(RESPONSE_TIMEOUT, running.links.client(*id, member, Lane::Urgent).announce(request)).await;
        response.unwrap_or_else(|_| Err(Status::deadline_exceeded(""))).map(drop)
    }));
    let of_leader = |response: Result<(), Status>| match response {
        Ok(()) => Some(Announcement::Accepted),
        Err(status) if status.code() == Code::InvalidArgument => Some(Announcement::Rejected(status.message().to_owned())),
        Err(_) => None,
    };
    responses.await.into_iter().find_map(of_leader).unwrap_or_default()
}

/// On the leader. It tries a new address first: wrong ones would cost the quorum, and with it the means to correct them.
pub(crate) async fn accept(node: &Node, running: &Running, Member { id, instance }: Member) -> Result<(), Status> {
    let known = running.member(id).filter(|known| running.raft.is_leader() && known.instance.uuid == instance.uuid);
    let known = known.ok_or_else(|| Status::unavailable("this node does not lead that member"))?;
    if known.instance.address != instance.address && running.membership().nodes().count() > 1 {
        let problem = match node.identify_as_advertised(&instance.address).await {
            Ok(found) => {
                (found.node_id != id || found.cluster_id != running.own.cluster_id).then(|| "another node responds there".to_owned())
            }
            Err(reason) => Some(reason),
        };
        if let Some(problem) = problem {
            let address = &instance.address;
            return Err(Status::invalid_argument(format!(
                "the leader cannot reach this node at its advertised address {address} ({problem}): check DNS and the load balancer"
            )));
        }
    }
    running.update_member(id, instance).await.map_err(|error| Status::unavailable(error.to_string()))
}

/// Longer than the leader waits for the new address.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(7);
