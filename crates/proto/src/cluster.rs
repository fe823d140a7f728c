//! Questions about a cluster's record.

use crate::v1::ClusterRecord;

impl ClusterRecord {
    /// Whether an operator has removed the region since one of its edges was last heard, in Unix milliseconds.
    pub fn has_removed(&self, region: &str, heard_ms: u64) -> bool {
        self.removed_regions.iter().any(|removed| removed.region == region && removed.time_ms >= heard_ms)
    }
}
