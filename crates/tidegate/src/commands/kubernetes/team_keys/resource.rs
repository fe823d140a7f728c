//! The custom resource `ApiKey`: what a team may declare, and what its status says. Pure.
//!
//! Its schema is in the chart, in `templates/team-keys/crd.yaml`.

use chrono::{DateTime, SecondsFormat};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};
use tidegate_runtime::api_key::{ApiKey, KeyEnv, RANDOM_BYTES};
use tidegate_spec::document::suggest::nearest;

use crate::commands::kubernetes::rotation::Rotation;

#[derive(Debug, Deserialize)]
pub(super) struct KeyResource {
    pub(super) metadata: Metadata,
    #[serde(default)]
    spec: Spec,
    #[serde(default)]
    pub(super) status: Status,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Metadata {
    pub(super) namespace: String,
    pub(super) name: String,
    uid: String,
    pub(super) generation: u64,
    resource_version: String,
    pub(super) deletion_timestamp: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    /// The schema does not bound it, and one team's policy must not make the list of all resources unreadable. So it is parsed later.
    #[serde(deserialize_with = "bounded")]
    policy: DeclaredPolicy,
    rotation: Option<Value>,
    overlap_seconds: Option<u64>,
}

#[derive(Debug, Default)]
enum DeclaredPolicy {
    #[default]
    Absent,
    Json(Box<RawValue>),
    TooLarge,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Status {
    pub(super) observed_generation: u64,
    /// The release that has written it.
    manager: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) workspace: Option<String>,
    /// The revision of the mesh that has last changed the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) revision: Option<u64>,
    /// When the value in the Secret was made.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) issued_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) expires_at: Option<String>,
    /// Only `Ready`.
    conditions: Vec<Condition>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Condition {
    #[serde(rename = "type")]
    kind: String,
    status: String,
    reason: String,
    message: String,
    observed_generation: u64,
    last_transition_time: String,
}

/// The reason of the condition `Ready`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum KeyState {
    /// The Secret has a working key with the declared policy.
    Applied,
    Pending,
    NamespaceNotBound,
    /// The declaration is not in force. A key that exists keeps its earlier settings.
    NotApplied(String),
    SecretConflict,
    SecretOutdated,
    Disabled,
    Expired,
    Revoked,
}

impl KeyResource {
    /// The same for as long as the resource exists, and another for one that replaces it under its name.
    pub(super) fn key_id(&self) -> String {
        let mut seed = [0; RANDOM_BYTES];
        blake3::Hasher::new_derive_key("tidegate ApiKey id").update(self.metadata.uid.as_bytes()).finalize_xof().fill(&mut seed);
        ApiKey::from_random(KeyEnv::Live, &seed).public_id().to_owned()
    }

    pub(super) fn key_name(&self) -> String {
        format!("{}/{}", self.metadata.namespace, self.metadata.name)
    }

    pub(super) fn path(&self) -> String {
        format!("/apis/{API_VERSION}/namespaces/{}/apikeys/{}", self.metadata.namespace, self.metadata.name)
    }

    pub(super) fn rotation(&self) -> Rotation {
        Rotation::new(self.spec.rotation.as_ref(), self.spec.overlap_seconds)
    }

    /// The policy, unless it has a setting with which a key could get more than its workspace has. The control plane checks the values.
    pub(super) fn policy(&self) -> Result<Value, String> {
        let policy: Map<String, Value> = match &self.spec.policy {
            DeclaredPolicy::Absent => Map::new(),
            DeclaredPolicy::Json(json) => {
                serde_json::from_str(json.get()).map_err(|error| format!("the policy cannot be read: {error}"))?
            }
            DeclaredPolicy::TooLarge => return Err("the policy is larger than 64 KiB".to_owned()),
        };
        let rules = policy.get("rules").and_then(Value::as_object).into_iter().flat_map(Map::keys);
        let fields = policy.keys().filter(|field| *field != "rules").cloned().chain(rules.map(|rule| format!("rules.{rule}")));
        for field in fields {
            if !NARROWING.contains(&&*field) {
                let advice = match nearest(&field, NARROWING) {
                    Some(near) => format!("did you mean `{near}`?"),
                    None => format!("it may have {}", NARROWING.map(|known| format!("`{known}`")).join(", ")),
                };
                return Err(format!("the policy of a team's key cannot have `{field:.100}`: {advice}"));
            }
        }
        Ok(Value::Object(policy))
    }

    /// Makes a Secret this resource's, so that Kubernetes deletes both together.
    pub(super) fn own(&self, secret: &mut Value) {
        let Metadata { name, uid, .. } = &self.metadata;
        secret["labels"][LABEL] = name.as_str().into();
        secret["ownerReferences"] = json!([{ "apiVersion": API_VERSION, "kind": KIND, "name": name, "uid": uid, "controller": true }]);
    }

    /// Whether a Secret with this metadata was made for this resource, or for an earlier one of its name.
    pub(super) fn may_own(&self, secret: &Value) -> bool {
        secret["labels"][LABEL] == self.metadata.name
    }

    pub(super) fn with_status(&self, status: &Status) -> Value {
        let Metadata { namespace, name, resource_version, .. } = &self.metadata;
        let metadata = json!({ "namespace": namespace, "name": name, "resourceVersion": resource_version });
        json!({ "apiVersion": API_VERSION, "kind": KIND, "metadata": metadata, "status": status })
    }
}

impl Status {
    pub(super) fn is_of_another(&self, manager: &str) -> bool {
        !self.manager.is_empty() && self.manager != manager
    }

    pub(super) fn with(self, state: KeyState) -> Self {
        let status = if state == KeyState::Applied { "True" } else { "False" };
        let (reason, message) = match &state {
            KeyState::Applied => ("Applied", "the Secret has the API key"),
            KeyState::Pending => ("Pending", "Tidegate's control plane cannot be reached; this is applied when it returns"),
            KeyState::NamespaceNotBound => {
                ("NamespaceNotBound", "this namespace has no workspace: ask Tidegate's operators to add it to `teamKeys.namespaces`")
            }
            KeyState::NotApplied(why) => ("NotApplied", &**why),
            KeyState::SecretConflict => ("SecretConflict", "a Secret of this name belongs to something else: rename one of the two"),
            KeyState::SecretOutdated => ("SecretOutdated", "the API key has another secret than the Secret has: change `rotation`"),
            KeyState::Disabled => ("Disabled", "an administrator has disabled the API key"),
            KeyState::Expired => ("Expired", "the API key has expired: change `rotation`, or ask an administrator"),
            KeyState::Revoked => ("Revoked", "the API key was revoked: for a new one, delete this resource and create it again"),
        };
        let ready = Condition {
            kind: "Ready".to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message: message.chars().take(LONGEST_MESSAGE).collect(),
            ..Condition::default()
        };
        Self { conditions: vec![ready], ..self }
    }

    /// As the successor of the resource's present status. `now` is in Unix seconds.
    pub(super) fn after(mut self, resource: &KeyResource, manager: &str, now: u64) -> Self {
        self.observed_generation = resource.metadata.generation;
        manager.clone_into(&mut self.manager);
        for condition in &mut self.conditions {
            let unchanged = resource.status.conditions.iter().find(|before| before.status == condition.status);
            condition.last_transition_time = unchanged.map_or_else(|| timestamp(now), |before| before.last_transition_time.clone());
            condition.observed_generation = resource.metadata.generation;
        }
        self
    }

    /// Why it is not ready.
    pub(super) fn problem(&self) -> Option<&str> {
        self.conditions.iter().find(|condition| condition.status != "True").map(|condition| &*condition.message)
    }
}

fn bounded<'de, D: Deserializer<'de>>(deserializer: D) -> Result<DeclaredPolicy, D::Error> {
    let json = Box::<RawValue>::deserialize(deserializer)?;
    Ok(if json.get().len() > POLICY_BYTES { DeclaredPolicy::TooLarge } else { DeclaredPolicy::Json(json) })
}

/// Unix seconds as Kubernetes writes a time.
pub(super) fn timestamp(seconds: u64) -> String {
    DateTime::from_timestamp(seconds.cast_signed(), 0).unwrap_or_default().to_rfc3339_opts(SecondsFormat::Secs, true)
}

/// The path of the resources of all namespaces.
pub(super) const ALL: &str = "/apis/tidegate.dev/v1alpha1/apikeys";
const API_VERSION: &str = "tidegate.dev/v1alpha1";
const KIND: &str = "ApiKey";
/// Marks the Secrets of these resources. No other Secret is ever written, not even another one of Tidegate.
const LABEL: &str = "tidegate.dev/api-key";
/// The settings of a policy that can only take something away. Others grant MCP tools, book costs elsewhere, or lift budgets while Redis is down.
const NARROWING: [&str; 7] =
    ["allowed_models", "limits", "preferences", "deny_premium_tiers", "deny_paid_tools", "rules.guardrails", "rules.allowed_addresses"];
/// The most that the control plane stores.
const POLICY_BYTES: usize = 64 << 10;
/// In characters.
const LONGEST_MESSAGE: usize = 2_000;

#[cfg(test)]
mod tests {
    use std::fmt::Display;

    use super::*;

    fn resource(uid: &str, spec: impl Display) -> KeyResource {
        let metadata = json!({ "namespace": "shop", "name": "app", "uid": uid, "generation": 2, "resourceVersion": "1" });
        serde_json::from_str(&format!(r#"{{"metadata": {metadata}, "spec": {spec}}}"#)).unwrap()
    }

    #[test]
    fn a_policy_may_narrow_its_workspace_and_never_widen_it() {
        let policy = |policy: &Value| resource("a", json!({ "policy": policy })).policy();
        let narrow = json!({ "allowed_models": ["a/*"], "limits": [{ "spend_per_day": 1 }], "rules": { "guardrails": ["pii"] } });
        assert_eq!(policy(&narrow), Ok(narrow.clone()));

        for (wide, named) in [
            (json!({ "on_store_down": "open" }), "`on_store_down`"),
            (json!({ "grace": "30d" }), "`grace`"),
            (json!({ "rules": { "mcp_tools": ["*"] } }), "`rules.mcp_tools`"),
            (json!({ "rules": { "tags": { "cost_center": "other" } } }), "`rules.tags`"),
            (json!({ "rules": { "trust_user": true } }), "`rules.trust_user`"),
            (json!({ "limts": [] }), "did you mean `limits`?"),
        ] {
            let error = policy(&wide).unwrap_err();
            assert!(error.contains(named), "{wide}: {error}");
        }
    }

    #[test]
    fn a_policy_that_is_too_deep_or_too_large_fails_only_its_own_resource() {
        let with_limits = |limits: String| resource("a", format!(r#"{{"policy": {{"limits": {limits}}}}}"#)).policy().unwrap_err();
        assert!(with_limits("[".repeat(1_000) + &"]".repeat(1_000)).contains("cannot be read"));
        assert!(with_limits(json!("x".repeat(POLICY_BYTES)).to_string()).contains("larger than"));
    }

    /// Existing keys would be revoked if the derivation changed.
    #[test]
    fn the_id_of_a_key_follows_from_the_uid_of_its_resource() {
        assert_eq!(resource("far", json!({})).key_id(), "d2ACoHltM0");
        assert_ne!(resource("near", json!({})).key_id(), "d2ACoHltM0");
    }

    #[test]
    fn the_time_of_a_transition_changes_only_with_readiness() {
        let mut resource = resource("a", json!({}));
        resource.status = Status::default().with(KeyState::Pending).after(&resource, "llm/tidegate", 0);
        let time = |state| Status::default().with(state).after(&resource, "llm/tidegate", 60).conditions[0].last_transition_time.clone();
        assert_eq!(time(KeyState::Disabled), "1970-01-01T00:00:00Z");
        assert_eq!(time(KeyState::Applied), "1970-01-01T00:01:00Z");
    }
}
