//! Recovery from a survivor without a quorum, and the return of the other nodes.

use std::io;

use http::StatusCode;
use tidegate_admin::api::requests::{Recover, Rejoin};
use tidegate_admin::api::{Recovery, Rejoined, RejoiningNode};
use tidegate_admin::{AdminError, Json, Permission, Result, Role};
use tidegate_durable::{Readers, Replacement};
use tidegate_proto::v1::EditCluster;

use super::Admin;
use super::backup::{of_storage, time_of};
use super::request::{Write, WriteContext};
use crate::cluster::standing::{Kinship, Survey, answers_to};
use crate::cluster::transition::Transition;

pub(super) async fn recover(admin: Admin, Write(context, body): Write<Recover>) -> Result<Json<Recovery>> {
    // It can bring back revoked keys and replaced secrets.
    context.principal.may(Permission::Needs(Role::SecretAdmin))?;
    context.principal.may(Permission::Needs(Role::KeyAdmin))?;
    context.needs_reason()?;
    let standing = admin.standing()?;
    // Taken before the others are asked, so that of two recoveries at once at least one sees the other.
    let changing = standing.changing.try_lock().ok().filter(|_| !standing.restart.is_requested());
    let _changing = changing.ok_or_else(|| refused("this node is being recovered already".to_owned()))?;
    let survey = standing.survey().await;
    let is_replaced = standing.learned.lock().successor.is_some();
    obstacle(&survey, &body.cluster_id, is_replaced).map_or(Ok(()), |why| Err(refused(why)))?;
    let status = standing.consensus.status();
    let state = admin.parts.published.load();
    let heard_ms = status.millis_since_leader.map_or(0, |age| admin.parts.clock.unix_millis().saturating_sub(age));
    let write = admin.backup(true).await?;
    if body.confirm {
        let path = Transition::backup_path(&standing.directory);
        let save = move || {
            let replacement = Replacement::begin(&path, Readers::Owner)?;
            write(&mut replacement.file())?;
            replacement.commit().map(drop)
        };
        tidegate_runtime::spawn_blocking(save).await.map_err(io::Error::other).flatten().map_err(of_storage)?;
        let transition = Transition::Recover { cluster_id: body.cluster_id, actor: context.principal.name, reason: context.reason };
        standing.begin(transition).await.map_err(of_storage)?;
    }
    Ok(Json(Recovery {
        predecessor: status.cluster_id,
        unreachable_nodes: survey.members.iter().filter(|member| !survey.responds(member)).map(|member| member.name.clone()).collect(),
        revision: state.revision(),
        known_until_ms: time_of(&state).max(heard_ms),
        edges_follow: true,
    }))
}

/// A cluster that `is_replaced` can use no quorum, so it may be recovered if its successor is lost.
fn obstacle(survey: &Survey, new_id: &str, is_replaced: bool) -> Option<String> {
    let mut others = survey.responses.iter().map(|(_, node)| node).filter(|node| node.name != survey.own.name);
    if survey.members.is_empty() {
        Some("this node has no data: send the command to a survivor, or use `tidegate control restore`".to_owned())
    } else if let Some((_, node, _)) = survey.outsiders().into_iter().find(|(.., kinship)| *kinship == Kinship::Successor) {
        Some(format!("the cluster was recovered already, on control node `{}`: run `tidegate control rejoin` against that node", node.name))
    } else if survey.tolerance().is_some() && !is_replaced {
        Some("the cluster has a quorum, so it needs no recovery: remove what is lost with `tidegate control remove-region`".to_owned())
    } else if let Some(node) = others.find(|node| node.is_recovering) {
        Some(format!("a recovery is running on control node `{}`", node.name))
    } else {
        (new_id.trim().is_empty() || answers_to(&survey.own, new_id))
            .then(|| "the new cluster needs an ID that no earlier one had".to_owned())
    }
}

impl Admin {
    /// After the restart that has emptied the node.
    pub(crate) async fn finish_recovery(&self, cluster_id: &str, actor: &str, reason: &str) -> Result<()> {
        let path = Transition::backup_path(&self.standing()?.directory);
        self.restore_file(&WriteContext::resumed(actor, reason), cluster_id.to_owned(), path).await.map(drop)
    }
}

pub(super) async fn rejoin(admin: Admin, Write(context, body): Write<Rejoin>) -> Result<Json<Rejoined>> {
    context.needs_reason()?;
    let standing = admin.standing()?;
    let survey = standing.wide_survey().await;
    let state = admin.read(context.consistency).await?;
    let outsiders = survey.outsiders();
    let rivals = outsiders.iter().filter(|(.., kinship)| *kinship == Kinship::Rival);
    let mut discarded: Vec<_> = rivals.clone().filter_map(|(_, node, _)| node.cluster.clone()).collect();
    if let Some((_, node, _)) = rivals.clone().next().filter(|_| !body.discard_other_recovery) {
        return Err(refused(rivalry(&node.name)));
    }
    let rejected = if body.discard_other_recovery { standing.clusters_of_rejected_edges() } else { Vec::new() };
    let edges_of = rejected.iter().map(|cluster| cluster.id.clone()).collect();
    discarded.extend(rejected);
    if body.confirm && !discarded.is_empty() {
        admin.edit_cluster(&context, EditCluster { discarded, ..EditCluster::default() }).await?;
    }
    let mut nodes = Vec::new();
    for (address, node, _) in outsiders {
        let error = if body.confirm { admin.parts.peers.rejoin(address, standing.own()).await.err() } else { None };
        let cluster_id = node.cluster.clone().unwrap_or_default().id;
        nodes.push(RejoiningNode { name: node.name.clone(), cluster_id, error: error.map(|status| status.message().to_owned()) });
    }
    if body.confirm && !nodes.is_empty() {
        admin.note(&context, format!("rejoin {} nodes", nodes.len())).await;
    }
    let mut absent: Vec<String> = state.cluster().former_members.iter().map(|former| former.name.clone()).collect();
    absent.retain(|name| nodes.iter().all(|node| node.name != *name) && survey.members.iter().all(|member| member.name != *name));
    Ok(Json(Rejoined { nodes, absent, edges_of }))
}

pub(super) fn rivalry(node: &str) -> String {
    format!(
        "control node `{node}` belongs to another recovery of this mesh: choose one of the two, and run \
         `tidegate control rejoin --discard-other-recovery` against it"
    )
}

pub(super) fn refused(why: String) -> AdminError {
    AdminError::new(StatusCode::CONFLICT, "refused", why)
}
