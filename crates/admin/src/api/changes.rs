//! Plans and outcomes of changes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidegate_proto::Kind;
use tidegate_proto::v1::Applied;

use super::{IdView, Spec};
use crate::Role;

/// The outcome of a change.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Written {
    /// The current revision.
    pub revision: u64,
    /// The number of resources that changed.
    pub changed: u32,
    /// True if this is the stored response to an earlier request with the same `Idempotency-Key`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replayed: bool,
}

impl From<&Applied> for Written {
    fn from(applied: &Applied) -> Self {
        Written { revision: applied.revision, changed: applied.changed, replayed: applied.replayed }
    }
}

/// A change of the configuration that was stored.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Configured {
    #[serde(flatten)]
    pub written: Written,
    /// Edges that rejected their configuration before this change. It takes effect there only if it removes the cause.
    pub rejecting_edges: Vec<RejectingEdge>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct OverrideWritten {
    #[serde(flatten)]
    pub configured: Configured,
    /// Pass this to remove the override.
    pub name: String,
    /// The models that a drain has left without a provider in some region. Their requests get 503 there.
    pub models_without_provider: Vec<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct RejectingEdge {
    pub edge: String,
    pub reason: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct ChangeResponse {
    #[serde(flatten)]
    pub plan: PlanView,
    /// Fields that the change takes from other managers. It is rejected unless it is forced.
    pub conflicts: Vec<ConflictView>,
    /// Resources that a prune leaves because of other managers.
    pub not_pruned: Vec<NotPruned>,
    /// Organisations and workspaces that are removed by name although keys belong to them. These keys stop working.
    pub orphaned: Vec<UsedOwner>,
    /// Whether these keys are revoked for good, as they are from feature level 8. Otherwise they work again when the name returns.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub revokes_orphaned: bool,
    /// Providers with `native_batches` that are removed, lose a credential, or get another address or dialect. A batch that waits there may need that.
    pub needed_by_batches: Vec<IdView>,
    /// Secrets that are new or changed.
    pub secrets: Vec<CredentialName>,
    /// Secrets of the file that are not used, because they were replaced in the console or by command.
    pub replaced_secrets: Vec<CredentialName>,
    /// Why all edges get the change at once although `immediate` is not set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_staged: Option<String>,
    /// Edges that rejected their configuration before this change. It takes effect there only if it removes the cause.
    pub rejecting_edges: Vec<RejectingEdge>,
    /// Absent in a dry run.
    #[serde(flatten)]
    pub written: Option<Written>,
}

impl ChangeResponse {
    /// Whether no resource and no secret changes. Their managers may.
    pub fn keeps_content(&self) -> bool {
        self.plan.changes.is_empty() && self.secrets.is_empty()
    }

    /// Whether there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.keeps_content() && self.plan.ownership_changes == 0
    }

    /// The revision that is current after this response.
    pub fn revision(&self) -> u64 {
        self.written.as_ref().map_or(self.plan.base_revision, |written| written.revision)
    }

    /// Whether a provider that exists gets another secret. A provider that a rollback has removed lacks its secrets too, but that is no rotation.
    pub fn rotates_a_secret(&self) -> bool {
        let is_new = |provider: &str| self.plan.ids(ChangeAction::Create).any(|id| id.is(Kind::Provider) && id.name == provider);
        self.secrets.iter().any(|secret| !is_new(&secret.provider))
    }
}

/// What a change or a rollback does.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct PlanView {
    /// The revision that the change was compared with.
    pub base_revision: u64,
    pub dry_run: bool,
    pub changes: Vec<ChangeView>,
    /// The number of resources that stay as they are, but get other managers.
    pub ownership_changes: usize,
    /// Organisations and workspaces that would be removed, but stay because keys belong to them.
    pub kept: Vec<UsedOwner>,
    /// The roles that it needs besides `operator`.
    pub needs: Vec<NeededRole>,
}

impl PlanView {
    /// The resources to which `action` happens.
    pub fn ids(&self, action: ChangeAction) -> impl Iterator<Item = &IdView> {
        self.changes.iter().filter(move |change| change.action == action).map(|change| &change.id)
    }

    /// What it needs beyond `roles`.
    pub fn lacking_roles<'a>(&'a self, roles: &'a [Role]) -> impl Iterator<Item = &'a NeededRole> {
        self.needs.iter().filter(|need| roles.iter().all(|role| need.role != role.as_str()))
    }
}

/// What happens to one resource.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default, rename = "Change")]
pub struct ChangeView {
    pub action: ChangeAction,
    #[serde(flatten)]
    pub id: IdView,
    /// Null if the resource did not exist.
    #[schemars(with = "Option<Spec>")]
    pub before: Value,
    /// Null if the resource is deleted.
    #[schemars(with = "Option<Spec>")]
    pub after: Value,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ChangeAction {
    Create,
    Delete,
    #[default]
    #[serde(other)]
    Update,
}

impl ChangeAction {
    pub fn between<T>(before: Option<T>, after: Option<T>) -> Self {
        match (before, after) {
            (None, Some(_)) => ChangeAction::Create,
            (Some(_), Some(_)) => ChangeAction::Update,
            (_, None) => ChangeAction::Delete,
        }
    }

    pub fn as_str(self) -> &'static str {
        match self {
            ChangeAction::Create => "create",
            ChangeAction::Update => "update",
            ChangeAction::Delete => "delete",
        }
    }
}

/// A role that a change needs besides `operator`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct NeededRole {
    /// `secret-admin` or `key-admin`.
    pub role: String,
    #[serde(flatten)]
    pub id: IdView,
    /// What the change does that needs it.
    pub reason: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct UsedOwner {
    #[serde(flatten)]
    pub id: IdView,
    /// The number of keys that belong to it.
    pub keys: usize,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default, rename = "Conflict")]
pub struct ConflictView {
    #[serde(flatten)]
    pub id: IdView,
    /// Its path, or `.` for the whole resource.
    pub field: String,
    /// Its manager, with that manager's source.
    pub manager: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct NotPruned {
    #[serde(flatten)]
    pub id: IdView,
    pub reason: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct CredentialName {
    pub provider: String,
    pub credential: String,
}
