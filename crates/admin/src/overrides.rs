//! Overrides, as control nodes and edges show them.

use schemars::JsonSchema;
use serde::Serialize;
use tidegate_proto::v1::{Override, OverrideAction};

/// A provider or endpoint that an operator has drained, pinned or disabled.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Override")]
pub struct OverrideView {
    /// `provider` or `endpoint`.
    kind: String,
    /// Name of the provider or endpoint.
    target: String,
    /// `drain`, `pin` or `disable`.
    action: &'static str,
    /// Null for all regions.
    region: Option<String>,
    reason: String,
    actor: String,
    /// Unix seconds.
    started_at: Option<u64>,
    /// Unix seconds. Null if it lasts until it is lifted.
    expires_at: Option<u64>,
}

impl From<&Override> for OverrideView {
    fn from(value: &Override) -> Self {
        let target = value.target.clone().unwrap_or_default();
        OverrideView {
            kind: target.kind,
            target: target.name,
            action: match value.action() {
                OverrideAction::Drain => "drain",
                OverrideAction::Pin => "pin",
                OverrideAction::Disable => "disable",
                OverrideAction::Unspecified => "unspecified",
            },
            region: (!value.region.is_empty()).then(|| value.region.clone()),
            reason: value.reason.clone(),
            actor: value.actor.clone(),
            started_at: (value.started_at != 0).then_some(value.started_at),
            expires_at: (value.expires_at != 0).then_some(value.expires_at),
        }
    }
}
