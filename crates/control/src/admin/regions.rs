//! The regions of the mesh: which are known, what may still fail, and the removal of one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidegate_admin::api::requests::RemoveRegion;
use tidegate_admin::api::{ClusterCheck, MayFail, RegionRemoved};
use tidegate_admin::words::list;
use tidegate_admin::{AdminError, Json, Result};
use tidegate_consensus::Announcement;
use tidegate_proto::v1::cluster_change::Change;
use tidegate_proto::v1::{EditCluster, UsageEdge};

use super::Admin;
use super::recovery::{refused, rivalry};
use super::request::Write;
use crate::cluster::standing::{Kinship, Standing, Survey};

pub(super) async fn remove(admin: Admin, Write(context, RemoveRegion { region, .. }): Write<RemoveRegion>) -> Result<Json<RegionRemoved>> {
    context.needs_reason()?;
    let state = admin.read(context.consistency).await?;
    let standing = admin.standing()?;
    let survey = standing.survey().await;
    if survey.own.region == region {
        return Err(refused(format!("this control node is in region {region}: send the command to a node of a region that stays")));
    }
    let (mut leaving, staying): (Vec<_>, Vec<_>) = survey.members.iter().partition(|member| member.region == region);
    let was_removed = state.cluster().removed_regions.iter().any(|removed| removed.region == region);
    let has_had_edges = state.cluster().edge_regions.contains(&region);
    if leaving.is_empty() && !was_removed && !has_had_edges && !admin.regions_that_may_serve().await.contains(&region) {
        return Err(AdminError::not_found(format!("the mesh has no region `{region}`: `tidegate control status` lists the regions")));
    }
    let voters = staying.iter().filter(|member| member.voter);
    match (voters.clone().count(), voters.filter(|voter| survey.responds(voter)).count()) {
        (0, _) => admin.change_members_with_retries(Change::Promote(survey.own.node_id)).await?,
        (all, responding) if 2 * responding <= all => {
            return Err(refused(format!(
                "without region {region}, {responding} of {all} voters would respond: remove the lost ones first"
            )));
        }
        _ => {}
    }
    // Learners first, or they would get the votes of the others; then the silent voters, so that each step has a quorum.
    leaving.sort_by_cached_key(|member| (member.voter, survey.responds(member)));
    if standing.consensus.status().leader_member().is_some_and(|leader| leader.instance.region == region) {
        let successor = staying.iter().find(|member| member.voter && survey.responds(member));
        admin.change_members_with_retries(Change::TransferLeader(successor.map_or(survey.own.node_id, |member| member.id))).await?;
    }
    for member in &leaving {
        admin.change_members_with_retries(Change::Remove(member.id)).await?;
    }
    admin.edit_cluster(&context, EditCluster { removed_region: region.clone(), ..EditCluster::default() }).await?;
    admin.note(&context, format!("remove region {region}")).await;
    Ok(Json(RegionRemoved { nodes: leaving.into_iter().map(|member| member.name.clone()).collect() }))
}

impl Admin {
    /// Leadership moves while members leave.
    async fn change_members_with_retries(&self, change: Change) -> Result<()> {
        for _ in 0..RETRIES {
            match self.change_members(change).await {
                Err(error) if error.code == "no_leader" => tokio::time::sleep(RETRY_AFTER).await,
                outcome => return outcome.map(drop),
            }
        }
        self.change_members(change).await.map(drop)
    }

    /// The regions whose edges may serve without being known to any member: those that have not joined since a recovery, and those where an edge
    /// has reported usage within a day and has not said that it stops.
    pub(super) async fn regions_that_may_serve(&self) -> BTreeSet<String> {
        let state = self.parts.published.load();
        let members = self.parts.proposer.agreement().status().members;
        let record = state.cluster();
        let edges = self.edges_that_may_serve().await;
        let former = record.former_members.iter().map(|former| former.region.clone());
        let missing = former.filter(|region| members.iter().all(|member| member.region != *region));
        let unrecorded = self.standing.iter().flat_map(|standing| standing.learned.lock().unrecorded_regions.at(std::time::Instant::now()));
        edges.into_iter().map(|edge| edge.region).chain(missing).chain(unrecorded.filter(|region| !record.has_removed(region, 0))).collect()
    }

    /// The edges that have reported usage within a day, and have not said that they stop.
    pub(super) async fn edges_that_may_serve(&self) -> Vec<UsageEdge> {
        let mut edges = match &self.parts.usage {
            Some(usage) if self.embedded.is_none() => usage.report(|store| store.edges()).await.unwrap_or_default(),
            Some(_) | None => Vec::new(),
        };
        let state = self.parts.published.load();
        edges.retain(|edge| !edge.stopped && !state.cluster().has_removed(&edge.region, edge.until_ms));
        edges
    }
}

pub(super) fn check(standing: &Standing, survey: &Survey) -> ClusterCheck {
    let may_fail = survey.tolerance().map(|left| MayFail { nodes: left.nodes, regions: left.regions });
    let warnings = super::links::warnings(&standing.consensus.region_links(), &standing.consensus.status().timing);
    let mut check = ClusterCheck { may_fail, problems: standing.fence().into_iter().collect(), warnings };
    if may_fail.is_none() && check.problems.is_empty() {
        let voters = survey.members.iter().filter(|member| member.voter);
        check.problems.push(format!(
            "the control plane has no quorum: {} of {} voters do not respond. Edges keep serving, but nothing can be changed. If those voters are \
             lost for good, run `tidegate control recover`",
            voters.clone().filter(|voter| !survey.responds(voter)).count(),
            voters.count()
        ));
    }
    if let Announcement::Rejected(why) = standing.consensus.announcement() {
        check.problems.push(why);
    }
    // A node may have responded at two addresses.
    let unreached = survey.fellows().chain([&survey.own]).filter(|node| !node.unreached_from.is_empty());
    let unreached: BTreeMap<_, _> = unreached.map(|node| (&node.name, list(&node.unreached_from, MOST_NAMES))).collect();
    check.warnings.extend(unreached.into_iter().map(|(node, regions)| {
        format!(
            "control node {node} has not been reached from {regions} since its start, and no longer holds up an update: check its DNS name and \
             its load balancer"
        )
    }));
    let outsiders = survey.outsiders();
    let named = |wanted| outsiders.iter().filter(move |(.., kinship)| *kinship == wanted).map(|(_, node, _)| node.name.clone());
    check.problems.extend(named(Kinship::Rival).next().map(|node| rivalry(&node)));
    check.problems.extend(standing.clusters_of_rejected_edges().into_iter().map(|cluster| {
        format!(
            "edges that follow cluster `{}` are rejected here, and serve with its keys. If this cluster replaces that one, run \
             `tidegate control rejoin --discard-other-recovery`",
            cluster.id
        )
    }));
    let waiting: Vec<String> = named(Kinship::Predecessor).collect();
    if !waiting.is_empty() {
        check
            .warnings
            .push(format!("control nodes of the replaced cluster wait for `tidegate control rejoin`: {}", list(&waiting, MOST_NAMES)));
    }
    let state = standing.published.load();
    let missing: BTreeSet<&str> = survey.of_missing_regions(state.cluster()).map(|former| &*former.region).collect();
    for region in missing.into_iter().filter(|region| outsiders.iter().all(|(_, node, _)| node.region != *region)) {
        check.warnings.push(format!(
            "region {region} has not joined since the recovery, and its edges may serve with old keys. If it is gone, run \
             `tidegate control remove-region {region}`"
        ));
    }
    check
}

const RETRIES: u32 = 20;
const RETRY_AFTER: Duration = Duration::from_millis(250);
const MOST_NAMES: usize = 9;
