//! The cluster's feature level as a part of the state.

use bytes::Bytes;
use tidegate_proto::FeatureLevel;
use tidegate_proto::v1::{Rejected, RejectionCode, SetFeatureLevel, command};

use super::draft::{Draft, reject};
use super::{State, final_records, owners, people};

impl State {
    /// The level that bounds what may be written.
    pub fn feature_level(&self) -> FeatureLevel {
        self.feature_level
    }

    /// Whether the state is at a level that this binary serves. A new cluster is not until its first log entry.
    pub fn is_migrated(&self) -> bool {
        self.feature_level >= FeatureLevel::OLDEST
    }

    /// A random number that tells this cluster from another one of the same name. It is 0 until a level is stored.
    pub fn cluster_uid(&self) -> u64 {
        self.cluster_uid
    }

    pub(crate) fn assume_feature_level(&mut self, level: FeatureLevel) {
        self.feature_level = self.feature_level.max(level);
    }
}

/// The command that raises a cluster to `level`. `cluster_uid` is a random number other than 0; a cluster that has a UID keeps it.
///
/// `record_key` must be unguessable.
pub fn raise_feature_level(level: FeatureLevel, cluster_uid: u64, record_key: &[u8]) -> command::Body {
    let record_key = if level >= FeatureLevel::V8 { Bytes::copy_from_slice(record_key) } else { Bytes::new() };
    command::Body::SetFeatureLevel(SetFeatureLevel { level: level.get(), cluster_uid, record_key })
}

pub(super) fn set(draft: &mut Draft<'_>, set: &SetFeatureLevel) -> Result<(), Rejected> {
    let Some(level) = FeatureLevel::new(set.level) else {
        return Err(reject(RejectionCode::Malformed, "feature levels begin at 1".to_owned()));
    };
    if draft.state.cluster_uid == 0 {
        draft.state.cluster_uid = set.cluster_uid;
    }
    if level >= FeatureLevel::V8 && draft.state.feature_level < FeatureLevel::V8 {
        draft.state.record_key = set.record_key.clone();
        people::confirm_all(draft);
        super::cluster::end_regional_budgets(draft);
        owners::update_all_keys(draft);
        final_records::record_audited_revocations(draft);
    }
    if level > draft.state.feature_level {
        draft.state.feature_level = level;
        draft.note(format!("feature level {level}"));
    }
    Ok(())
}
