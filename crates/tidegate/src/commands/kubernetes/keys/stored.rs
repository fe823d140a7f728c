//! Brings one existing API key in line with its declaration and its Secret.

use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tidegate_admin::cluster::{Reinstated, SecretState};

use super::settings::{KeySpec, Settings};
use crate::admin_client::{AdminClient, encode, if_found, typed};

/// What was last applied and seen of a key. It outlives the cluster, so a restore undoes neither a revocation nor a disabling.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct KeyRecord {
    pub(super) id: String,
    pub(super) applied: Settings,
    /// The cluster that has got `applied`.
    pub(super) cluster: String,
    /// When the key's newest secret was made, in Unix seconds.
    issued_at: u64,
    /// The digest of the Secret's value, if a rotation has replaced that.
    replaced: Option<String>,
    disabled: bool,
    expires_at: Option<u64>,
    pub(super) revoked: bool,
    /// Revoked because it was no longer declared.
    pub(super) pruned: bool,
}

impl KeyRecord {
    pub(super) fn new(id: String) -> Self {
        Self { id, ..Self::default() }
    }
}

#[derive(Deserialize)]
struct StoredKey {
    organisation: Option<String>,
    workspace: Option<String>,
    policy: Option<Map<String, Value>>,
    disabled: bool,
    expires_at: Option<u64>,
    secrets: Vec<StoredSecret>,
    revision: u64,
}

#[derive(Deserialize)]
struct StoredSecret {
    created_at: u64,
}

pub(super) struct ManagedKey<'a> {
    pub(super) control: &'a AdminClient,
    pub(super) name: &'a str,
    pub(super) reason: String,
    pub(super) record: &'a mut KeyRecord,
    /// What was done to it.
    pub(super) changes: Vec<String>,
}

impl ManagedKey<'_> {
    /// `text` is the Secret's value, unless that is an imported key. With `force`, operators' edits are overwritten. Returns a warning.
    pub(super) fn update(&mut self, text: Option<&str>, declared: Settings, cluster: &str, force: bool) -> anyhow::Result<Option<String>> {
        let declared = declared.after(&self.record.applied);
        if let Some(text) = text.filter(|_| !self.record.revoked) {
            self.reinstate(text, &declared)?;
        }
        if self.record.revoked {
            self.revoke()?;
        }
        let Some(stored) = self.read()? else { return Ok(Some("was revoked: delete its Secret to get a new key".to_owned())) };
        let is_same_cluster = self.record.cluster == cluster;
        let present = Settings::from(KeySpec { organisation: stored.organisation, workspace: stored.workspace, policy: stored.policy });
        let wanted = if force { declared.clone() } else { present.merged(&declared, is_same_cluster.then_some(&self.record.applied)) };
        let disabled = stored.disabled || (self.record.disabled && !is_same_cluster);
        let mut changed = wanted.differences(&present);
        changed.extend((disabled != stored.disabled).then_some("disabled"));
        if !changed.is_empty() {
            let mut body = wanted.to_body();
            body["disabled"] = disabled.into();
            body["expected_revision"] = stored.revision.into();
            self.send(Method::PATCH, "", body)?;
            self.changes.push(format!("changed {}", changed.join(", ")));
        }
        let edited = wanted.differences(&declared).join(", ");
        let issued_at = stored.secrets.last().map_or(0, |secret| secret.created_at).max(self.record.issued_at);
        let seen = KeyRecord { issued_at, disabled, expires_at: stored.expires_at, ..self.record.clone() };
        *self.record = KeyRecord { applied: declared, cluster: cluster.to_owned(), ..seen };
        Ok(match (edited.is_empty(), &self.record.replaced) {
            (false, _) => Some(format!("has another {edited} than is declared: declare that too, or set `declare.forceConflicts`")),
            (true, Some(_)) => Some("was rotated: put the new value into its Secret".to_owned()),
            (true, None) => None,
        })
    }

    fn reinstate(&mut self, text: &str, declared: &Settings) -> anyhow::Result<()> {
        let digest = Some(blake3::hash(text.as_bytes()).to_string());
        if self.record.replaced == digest {
            return Ok(());
        }
        let mut body = declared.to_body();
        body["key"] = text.into();
        body["name"] = self.name.into();
        body["issued_at"] = self.record.issued_at.into();
        body["disabled"] = self.record.disabled.into();
        body["expires_at"] = self.record.expires_at.into();
        let response = self.send(Method::POST, "/reinstate", body);
        // Nodes before 0.5.0 lack the route. For a key that exists, nothing else gives 404.
        let response = if response.is_err() && self.exists()? { if_found(response)? } else { Some(response?) };
        let Some(Reinstated { state }) = response.as_ref().map(typed).transpose()? else { return Ok(()) };
        self.record.replaced = digest.filter(|_| state == SecretState::Rotated);
        self.record.revoked = state == SecretState::Revoked;
        self.changes.extend((state == SecretState::Reinstated).then(|| "works again".to_owned()));
        Ok(())
    }

    pub(super) fn revoke(&mut self) -> anyhow::Result<()> {
        if self.exists()? {
            self.send(Method::POST, "/revoke", json!({}))?;
            self.changes.push("revoked".to_owned());
        }
        self.record.revoked = true;
        Ok(())
    }

    pub(super) fn exists(&self) -> anyhow::Result<bool> {
        Ok(self.read()?.is_some())
    }

    fn read(&self) -> anyhow::Result<Option<StoredKey>> {
        if_found(self.control.get(&format!("/keys/{}", encode(&self.record.id))))?.as_ref().map(typed).transpose()
    }

    fn send(&self, method: Method, action: &str, mut body: Value) -> anyhow::Result<Value> {
        body["reason"] = self.reason.as_str().into();
        self.control.send_json(method, &format!("/keys/{}{action}", encode(&self.record.id)), &body)
    }
}
