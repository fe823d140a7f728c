//! The feature level in the status of a control node or an edge.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidegate_proto::{FeatureLevel, MIGRATE_HELP};

/// An upgrade is waiting to be finalized while `current` is below `supported`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct FeatureLevelView {
    /// The level of the cluster. Null on an edge that has not heard it from a control node.
    pub current: Option<u32>,
    /// The highest level that this process supports.
    pub supported: u32,
}

impl FeatureLevelView {
    /// The view of this binary in a cluster at level `current`.
    pub fn new(current: Option<FeatureLevel>) -> Self {
        Self { current: current.map(FeatureLevel::get), supported: FeatureLevel::NEWEST.get() }
    }

    /// `None` when no upgrade is waiting.
    pub fn reminder(&self) -> Option<String> {
        let supported = self.supported;
        let current = self.current.filter(|current| *current < supported)?;
        if current < FeatureLevel::OLDEST.get() {
            return Some(format!("the data waits for its migration: {MIGRATE_HELP}"));
        }
        Some(format!(
            "the upgrade is not finalized: the cluster is at feature level {current}, this version supports {supported}. You can still roll \
             back. To use what is new, run `tidegate control finalize`"
        ))
    }
}
