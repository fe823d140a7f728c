//! Revisions, their rollouts, and the audit log.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::reader::present;
use super::{ChangeAction, ChangeView, IdView, Received, Spec};

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct RevisionList {
    /// The revision that was read.
    pub revision: u64,
    /// The oldest revision that can be rolled back to.
    pub oldest: u64,
    /// Newest first.
    pub revisions: Vec<RevisionSummary>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct RevisionHead {
    pub revision: u64,
    /// Unix milliseconds.
    pub time_ms: u64,
    pub actor: String,
    pub reason: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default, rename = "Revision")]
pub struct RevisionSummary {
    #[serde(flatten)]
    pub head: RevisionHead,
    pub changes: Vec<ChangedName>,
    /// With `kind` and `name`: the resource after this revision, or null if it was deleted.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[schemars(with = "Option<Spec>")]
    pub spec: Option<Value>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct ChangedName {
    pub action: ChangeAction,
    #[serde(flatten)]
    pub id: IdView,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct RevisionDetails {
    #[serde(flatten)]
    pub head: RevisionHead,
    pub changes: Vec<ChangeView>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct RolloutList {
    /// The revision that was read.
    pub revision: u64,
    /// The revision of the running rollout.
    pub running: Option<u64>,
    /// Newest first.
    pub rollouts: Vec<RolloutView>,
}

impl RolloutList {
    /// The rollout of this revision, if it was taken back.
    pub fn reverted(&self, revision: u64) -> Option<&RolloutView> {
        self.rollouts.iter().find(|one| one.revision == revision && one.stage == super::Stage::Reverted)
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default, rename = "Rollout")]
pub struct RolloutView {
    pub revision: u64,
    /// `waiting`, `canary`, `tenth`, `done`, `reverted` or `superseded`.
    #[schemars(with = "String")]
    pub stage: super::Stage,
    /// Unix milliseconds.
    pub started_ms: u64,
    /// When the stage began, in Unix milliseconds.
    pub stage_ms: u64,
    /// The edges that have the revision.
    pub cohort: Vec<String>,
    /// Why the rollout is in this stage.
    pub note: String,
    pub changes: Vec<IdView>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct AuditLog {
    /// The number of older entries, which only the nodes' archives have.
    pub archived: u64,
    /// Newest first.
    #[schemars(with = "Vec<AuditLine>")]
    pub entries: Vec<Received<AuditLine>>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct AuditLine {
    pub index: u64,
    /// The leader's clock, in Unix milliseconds.
    pub time_ms: u64,
    pub actor: String,
    pub reason: String,
    pub action: String,
    pub request_id: String,
    pub changes: Vec<AuditLineChange>,
    /// The number of changes that are not listed.
    pub more: u32,
    /// The hash of the previous entry, in hex.
    pub previous: String,
    /// The hash of this entry, in hex.
    pub hash: String,
}

impl AuditLine {
    /// Listed or not.
    pub fn change_count(&self) -> usize {
        self.changes.len() + self.more as usize
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "AuditChange")]
pub struct AuditLineChange {
    #[serde(flatten)]
    pub id: IdView,
    /// The digest of the resource before the change, in hex.
    pub before: String,
    /// The digest of the resource after the change, in hex.
    pub after: String,
    /// For an edit of an API key: the earlier values of the settings that differ. It is a JSON object in a string, as the hash covers it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub old_values: String,
    /// Their new values.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub new_values: String,
}
