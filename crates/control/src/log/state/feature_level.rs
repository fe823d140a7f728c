//! The cluster's feature level as a part of the state.
//!
//! From level 3 on the log states the level. The two releases before that store none, and nothing new may be stored while they may still run. So
//! level 2 is recognized by its traces: a field that only level 2 writes, or an audit entry that both releases can read.

use prost::Message;
use tidegate_proto::v1::{Command, Note, Override, Rejected, RejectionCode, SetFeatureLevel, command};
use tidegate_proto::{FeatureLevel, Kind};

use super::State;
use super::draft::{Draft, reject};

impl State {
    /// The level that bounds what may be written. It never affects how an entry is applied.
    pub fn feature_level(&self) -> FeatureLevel {
        self.feature_level
    }

    /// A random number that tells this cluster from another one of the same name. The command that first stores a level brings it, so it is 0
    /// below level 3.
    pub fn cluster_uid(&self) -> u64 {
        self.cluster_uid
    }

    /// Whether the level is sure to survive a snapshot. Other traces of level 2 can expire.
    pub fn records_feature_level(&self) -> bool {
        self.feature_level >= FeatureLevel::V3 || self.audit.entries().any(|entry| entry.action == LEVEL_2_ACTION)
    }

    pub(crate) fn assume_feature_level(&mut self, level: FeatureLevel) {
        self.feature_level = self.feature_level.max(level);
    }
}

/// The command that raises a cluster to `level`, which is 2 or higher. Every binary that supports the level can read it. `cluster_uid` is a random
/// number other than 0; a cluster that has a UID keeps it.
pub fn raise_feature_level(level: FeatureLevel, cluster_uid: u64) -> command::Body {
    if level >= FeatureLevel::V3 {
        command::Body::SetFeatureLevel(SetFeatureLevel { level: level.get(), cluster_uid })
    } else {
        command::Body::Note(Note { action: LEVEL_2_ACTION.to_owned() })
    }
}

pub(super) fn set(draft: &mut Draft<'_>, set: &SetFeatureLevel) -> Result<(), Rejected> {
    let Some(level) = FeatureLevel::new(set.level).filter(|level| *level >= FeatureLevel::V3) else {
        return Err(reject(RejectionCode::Malformed, format!("feature level {} cannot be set with this command", set.level)));
    };
    if draft.state.cluster_uid == 0 {
        draft.state.cluster_uid = set.cluster_uid;
    }
    if level > draft.state.feature_level {
        draft.state.feature_level = level;
        draft.note(format!("feature level {level}"));
    }
    Ok(())
}

/// Raises the level to 2 when an applied command shows that the cluster is there.
pub(super) fn observe(state: &mut State, command: &Command) {
    let is_record = matches!(&command.body, Some(command::Body::Note(note)) if note.action == LEVEL_2_ACTION);
    if state.feature_level < FeatureLevel::V2 && (is_record || command.required_level() >= FeatureLevel::V2) {
        state.assume_feature_level(FeatureLevel::V2);
    }
}

/// Raises the level to 2 when a state that was read from a snapshot shows that the cluster is there.
pub(super) fn infer_from_contents(state: &mut State) {
    let has_start_time = |body: &[u8]| Override::decode(body).is_ok_and(|value| value.started_at != 0);
    let has_traces = state.records_feature_level()
        || state.health.has_level_2_fields()
        || state.newest().of_kind(Kind::Override).any(|(_, resource)| has_start_time(&resource.body));
    if has_traces {
        state.assume_feature_level(FeatureLevel::V2);
    }
}

/// The action of the audit entry that records level 2. Clusters have stored this text.
const LEVEL_2_ACTION: &str = "feature level 2";
