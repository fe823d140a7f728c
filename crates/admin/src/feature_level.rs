//! The feature level in the status of a control node or an edge.

use schemars::JsonSchema;
use serde::Serialize;
use tidegate_proto::FeatureLevel;

/// An upgrade is waiting to be finalized while `current` is below `supported`.
#[derive(Debug, Serialize, JsonSchema)]
pub struct FeatureLevelView {
    /// The level of the cluster. Null on an edge that has not heard it from a control node of 0.2.0 or newer.
    current: Option<u32>,
    /// The highest level that this process supports.
    supported: u32,
}

impl FeatureLevelView {
    /// The view of this binary in a cluster at level `current`.
    pub fn new(current: Option<FeatureLevel>) -> Self {
        Self { current: current.map(FeatureLevel::get), supported: FeatureLevel::NEWEST.get() }
    }
}
