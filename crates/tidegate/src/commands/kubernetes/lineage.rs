//! Tells whether the cluster has what was applied earlier, perhaps to another one that it has replaced.

use serde::{Deserialize, Serialize};
use tidegate_admin::api::NodeStatus;

use crate::admin_client::AdminClient;

/// A record that was stored before 0.5.0 has only the ID.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Lineage {
    pub(super) cluster_id: String,
    pub(super) cluster_uid: String,
    pub(super) inherited_from: Option<String>,
    pub(super) inherited_revision: u64,
}

impl Lineage {
    pub(super) fn of(control: &AdminClient) -> anyhow::Result<Self> {
        let NodeStatus { raft, cluster_uid, inherited_from, inherited_revision, .. } = control.get("/status")?.body;
        Ok(Self { cluster_id: raft.cluster_id, cluster_uid, inherited_from, inherited_revision })
    }

    pub(super) fn is(&self, other: &Self) -> bool {
        let lacks_uid = [self, other].iter().any(|cluster| matches!(&*cluster.cluster_uid, "" | "0"));
        self.cluster_id == other.cluster_id && (lacks_uid || self.cluster_uid == other.cluster_uid)
    }

    /// Revisions of different histories do not compare.
    pub(super) fn has(&self, revision: u64, of: &Self) -> bool {
        self.is(of) || (self.inherited_from.as_ref() == Some(&of.cluster_uid) && revision <= self.inherited_revision)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_has_its_own_revisions_and_those_that_it_has_inherited() {
        let earlier = Lineage { cluster_id: "m".into(), cluster_uid: "1".into(), ..Lineage::default() };
        for (case, id, uid, from, inherited_revision, has_it) in [
            ("unchanged", "m", "1", None, 0, true),
            ("no UID", "m", "", None, 0, true),
            ("a recovery without loss", "n", "2", Some("1"), 7, true),
            ("an older backup", "n", "2", Some("1"), 6, false),
            ("an older backup under the same ID", "m", "2", Some("1"), 6, false),
            ("a backup of another history", "n", "2", Some("9"), 50, false),
        ] {
            let cluster =
                Lineage { cluster_id: id.into(), cluster_uid: uid.into(), inherited_from: from.map(Into::into), inherited_revision };
            assert_eq!(cluster.has(7, &earlier), has_it, "{case}");
        }
    }
}
