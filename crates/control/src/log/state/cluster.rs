//! The cluster's record of its predecessors, their members, its regions and its backups.

use std::sync::Arc;

use bytes::Bytes;
use tidegate_proto::FeatureLevel;
use tidegate_proto::v1::{ClusterIdentity, ClusterRecord, EditCluster, FormerMember, MemberMeta, RemovedRegion};
use tidegate_quota::KnownRegions;

use super::State;
use super::draft::Draft;

impl State {
    /// What the cluster knows of its own past.
    pub fn cluster(&self) -> &ClusterRecord {
        &self.cluster
    }

    /// The regions that have edges.
    pub fn known_regions(&self) -> KnownRegions {
        KnownRegions {
            names: self.cluster.edge_regions.clone(),
            has_removed: !self.cluster.removed_regions.is_empty(),
            global_budgets_since: (self.feature_level >= FeatureLevel::V8).then_some(self.cluster.regional_budgets_until_ms * 1_000),
        }
    }

    /// The key of the hashes under which edges store the budgets of end users. Empty below feature level 8.
    pub fn budget_key(&self) -> Bytes {
        if self.record_key.is_empty() {
            return Bytes::new();
        }
        Bytes::copy_from_slice(&blake3::derive_key("Tidegate budgets of end users, version 1", &self.record_key))
    }

    /// Whether `cluster` is a predecessor. Backups and edges from before clusters had UIDs have 0, so their ID alone decides.
    pub(crate) fn has_replaced(&self, cluster: &ClusterIdentity) -> bool {
        let matches =
            |earlier: &ClusterIdentity| earlier.id == cluster.id && (earlier.uid == cluster.uid || earlier.uid == 0 || cluster.uid == 0);
        cluster.uid != self.cluster_uid && self.cluster.predecessors.iter().any(matches)
    }

    /// Makes the state of the cluster `old_id` that of its successor, which expects `members` to join it.
    pub(crate) fn succeed(&mut self, old_id: String, members: Vec<FormerMember>, new_uid: u64) {
        let record = Arc::make_mut(&mut self.cluster);
        record.predecessors.push(ClusterIdentity { id: old_id, uid: std::mem::replace(&mut self.cluster_uid, new_uid) });
        record.former_members = members;
        record.inherited_revision = self.revision;
        self.members.clear();
    }
}

pub(super) fn edit(draft: &mut Draft<'_>, EditCluster { discarded, removed_region, backed_up }: &EditCluster) {
    let record = Arc::make_mut(&mut draft.state.cluster);
    for cluster in discarded {
        if !record.predecessors.contains(cluster) {
            // The one whose state this cluster has stays last.
            record.predecessors.insert(record.predecessors.len().saturating_sub(1), cluster.clone());
        }
    }
    if !removed_region.is_empty() {
        record.former_members.retain(|member| member.region != *removed_region);
        record.edge_regions.retain(|region| region != removed_region);
        record.removed_regions.retain(|removed| removed.region != *removed_region);
        record.removed_regions.push(RemovedRegion { region: removed_region.clone(), time_ms: draft.now_ms });
    }
    if *backed_up {
        record.last_backup_ms = draft.now_ms;
    }
}

/// Budgets become global by default. In a single region that changes no amount, so it needs no new period.
pub(super) fn end_regional_budgets(draft: &mut Draft<'_>) {
    if !draft.state.cluster.edge_regions.is_empty() {
        Arc::make_mut(&mut draft.state.cluster).regional_budgets_until_ms = draft.now_ms;
    }
}

pub(super) fn add_edge_region(draft: &mut Draft<'_>, region: &str) {
    let regions = &mut Arc::make_mut(&mut draft.state.cluster).edge_regions;
    if let Err(at) = regions.binary_search_by(|known| known.as_str().cmp(region))
        && regions.len() < MOST_REGIONS
    {
        regions.insert(at, region.to_owned());
    }
}

pub(super) fn has_joined(draft: &mut Draft<'_>, member: &MemberMeta) {
    Arc::make_mut(&mut draft.state.cluster).former_members.retain(|former| former.name != member.name);
}

const MOST_REGIONS: usize = 256;
