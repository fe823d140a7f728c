//! Admin routes for cluster membership. All are idempotent.

use std::time::Duration;

use http::StatusCode;
use tidegate_admin::api::requests::{Init, Join, MemberId, Replace, Transfer};
use tidegate_admin::api::{MemberChanged, Membership};
use tidegate_admin::{AdminError, Json, Result};
use tidegate_consensus::{Consensus, InitError};
use tidegate_proto::v1::{ClusterChange, Command, EditCluster, Note, ReplaceMember, cluster_change, cluster_changed, command};
use tokio::time::timeout;

use super::Admin;
use super::request::{Write, WriteContext};
use crate::cluster::standing::Standing;
use crate::log::relay::change_here;

impl Admin {
    pub(super) fn standing(&self) -> Result<&Standing> {
        let message = "this node has no cluster that others could be in";
        self.standing.as_deref().ok_or_else(|| AdminError::new(StatusCode::NOT_IMPLEMENTED, "alone", message))
    }

    pub(super) fn consensus(&self) -> Result<&Consensus> {
        Ok(&self.standing()?.consensus)
    }

    /// Bootstraps a cluster unless the node belongs to it already, and waits until it takes changes.
    pub(crate) async fn bootstrap(&self, cluster_id: &str) -> Result<()> {
        self.consensus()?.init(cluster_id).await.map_err(rejected)?;
        self.wait_until_migrated().await
    }

    pub(crate) async fn wait_until_migrated(&self) -> Result<()> {
        let mut states = self.parts.published.watch();
        match timeout(MIGRATION_TIMEOUT, states.wait_for(|state| state.is_migrated())).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => {
                Err(AdminError::unavailable("unfinished", "the migration of the data has not finished: the log says why"))
            }
        }
    }

    pub(super) async fn edit_cluster(&self, context: &WriteContext, edit: EditCluster) -> Result<()> {
        let request_id = format!("cluster-{:032x}", fastrand::u128(..));
        self.parts.proposer.submit(Command { request_id, ..self.command(context, command::Body::EditCluster(edit)) }).await?;
        Ok(())
    }

    /// Writes a line in the audit log for a change that consensus itself has agreed on. True when the line was written. A failure is no error,
    /// because the change has been made.
    pub(super) async fn note(&self, context: &WriteContext, action: String) -> bool {
        // A node that has just joined learns a moment later that it is a member and who leads.
        let mut status = self.parts.proposer.agreement().watch_status();
        let _ = timeout(LEADER_TIMEOUT, status.wait_for(|status| !status.cluster_id.is_empty() && status.leader.is_some())).await;
        let mut command = self.command(context, command::Body::Note(Note { action: action.clone() }));
        if command.request_id.is_empty() {
            // With an id it can be sent again when its outcome is not known, as happens while the members change.
            command.request_id = format!("note-{:032x}", fastrand::u128(..));
        }
        let noted = self.parts.proposer.submit(command).await;
        if let Err(error) = &noted {
            tracing::error!(%error, %action, actor = %context.principal.name, "a cluster change was not recorded in the audit log");
        }
        noted.is_ok()
    }

    async fn change_cluster(&self, context: &WriteContext, change: cluster_change::Change, action: String) -> Result<Json<MemberChanged>> {
        context.needs_reason()?;
        let node_id = self.change_members(change).await?;
        Ok(Json(MemberChanged { node_id, audited: self.note(context, action).await }))
    }

    /// Sends a change of the cluster to the leader.
    pub(super) async fn change_members(&self, change: cluster_change::Change) -> Result<u64> {
        let request = ClusterChange { change: Some(change) };
        let mut outcome = change_here(self.parts.proposer.agreement(), request).await.outcome;
        if let Some(cluster_changed::Outcome::NotLeading(_)) = &outcome {
            let status = self.parts.proposer.agreement().status();
            let Some(leader) = status.leader_member() else {
                return Err(AdminError::unavailable("no_leader", "no control node leads; an election may be on its way"));
            };
            let response = self.parts.peers.change_cluster(&leader.instance.address, request).await;
            let response = response.map_err(|status| AdminError::unavailable("leader_unreachable", status.message().to_owned()))?;
            outcome = response.outcome;
        }
        match outcome {
            Some(cluster_changed::Outcome::Done(id)) => Ok(id),
            Some(cluster_changed::Outcome::NotLeading(_)) => {
                Err(AdminError::unavailable("no_leader", "leadership moved while we asked: ask again"))
            }
            Some(cluster_changed::Outcome::Rejected(why)) => Err(AdminError::new(StatusCode::CONFLICT, "refused", why)),
            Some(cluster_changed::Outcome::Unfinished(why)) => Err(AdminError::unavailable("unfinished", why)),
            None => Err(AdminError::unavailable("outcome_unknown", "the leader sent a response that this version does not understand")),
        }
    }
}

pub(super) async fn init(admin: Admin, Write(context, body): Write<Init>) -> Result<Json<Membership>> {
    if body.cluster_id.trim().is_empty() {
        return Err(AdminError::bad_request("a cluster has a name: `cluster_id`"));
    }
    admin.bootstrap(&body.cluster_id).await?;
    let audited = admin.note(&context, format!("init {}", body.cluster_id)).await;
    Ok(Json(Membership { cluster_id: body.cluster_id, node_id: admin.consensus()?.status().node_id, audited }))
}

pub(super) async fn join(admin: Admin, Write(context, body): Write<Join>) -> Result<Json<Membership>> {
    let mut peers = if body.peers.is_empty() { admin.consensus()?.peers() } else { body.peers };
    if peers.is_empty() {
        // A node that was removed still knows the members of that time.
        peers.extend(admin.consensus()?.status().members.into_iter().map(|member| member.address));
    }
    if peers.is_empty() {
        let help = "give some in `peers`, or as `raft.peers` of the configuration";
        return Err(AdminError::bad_request(format!("no node is known that could be asked for a place: {help}")));
    }
    let node_id = admin.consensus()?.join_through(&peers).await.map_err(rejected)?;
    let audited = admin.note(&context, format!("join {node_id}")).await;
    Ok(Json(Membership { cluster_id: admin.consensus()?.status().cluster_id, node_id, audited }))
}

fn rejected(error: InitError) -> AdminError {
    AdminError::new(StatusCode::CONFLICT, "refused", error.to_string())
}

pub(super) async fn promote(admin: Admin, Write(context, body): Write<MemberId>) -> Result<Json<MemberChanged>> {
    admin.change_cluster(&context, cluster_change::Change::Promote(body.id), format!("promote {}", body.id)).await
}

pub(super) async fn remove(admin: Admin, Write(context, body): Write<MemberId>) -> Result<Json<MemberChanged>> {
    admin.change_cluster(&context, cluster_change::Change::Remove(body.id), format!("remove {}", body.id)).await
}

pub(super) async fn replace(admin: Admin, Write(context, body): Write<Replace>) -> Result<Json<MemberChanged>> {
    let Replace { old, new, .. } = body;
    let change = cluster_change::Change::Replace(ReplaceMember { old, new });
    admin.change_cluster(&context, change, format!("replace {old} by {new}")).await
}

pub(super) async fn transfer(admin: Admin, Write(context, body): Write<Transfer>) -> Result<Json<MemberChanged>> {
    let change = cluster_change::Change::TransferLeader(body.to.unwrap_or_default());
    admin.change_cluster(&context, change, "transfer leadership".to_owned()).await
}

/// How long the audit line of a change waits for a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest migration commits 5,000 entries, one after the other.
const MIGRATION_TIMEOUT: Duration = Duration::from_secs(300);
