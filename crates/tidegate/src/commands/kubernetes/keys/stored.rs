//! Brings one existing API key in line with its declaration and its Secret.

use http::Method;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidegate_admin::api::requests::{Edit, OnlyReason, Reinstate, Revoke};
use tidegate_admin::api::{Declaration, KeyView, Received, Reinstated, SecretState, Written};
use tidegate_runtime::api_key::ApiKey;

use super::settings::Settings;
use crate::admin_client::{AdminClient, encode, if_found};
use crate::commands::kubernetes::api::Content;
use crate::commands::kubernetes::lineage::Lineage;
use crate::commands::kubernetes::rotation;

/// What was last applied and seen of a key. It outlives the cluster, so a restore undoes no revocation and no edit.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct KeyRecord {
    pub(super) id: String,
    pub(super) applied: Settings,
    /// The cluster that has got `applied`.
    pub(super) cluster: Option<Lineage>,
    /// When the key's newest secret was made, in Unix seconds.
    issued_at: u64,
    /// The digest of the Secret's value, if a rotation has replaced that.
    replaced: Option<String>,
    /// A digest of the cluster, the key's revision and the Secret's value when those were last compared.
    compared: String,
    /// The key as it was last seen, with operators' edits.
    seen: Settings,
    revision: u64,
    disabled: bool,
    expires_at: Option<u64>,
    pub(super) revoked: bool,
    /// Revoked because it was no longer declared.
    pub(super) pruned: bool,
    /// The IDs of the revoked keys that had this name before.
    earlier: Vec<String>,
    /// Present while the key is not declared.
    #[serde(skip_serializing_if = "Option::is_none")]
    suspension: Option<Suspension>,
}

/// How a key was left when it was no longer declared.
#[derive(Clone, Serialize, Deserialize)]
struct Suspension {
    /// The cluster that has `revision`.
    cluster: Lineage,
    /// The key's revision once it was disabled.
    revision: u64,
    /// An administrator had disabled it before.
    was_disabled: bool,
}

impl KeyRecord {
    pub(super) fn is_of_another(&self, cluster: &Lineage) -> bool {
        self.cluster.as_ref().is_some_and(|recorded| !cluster.is(recorded))
    }
}

pub(super) struct ManagedKey<'a> {
    pub(super) control: &'a AdminClient,
    pub(super) name: &'a str,
    pub(super) reason: String,
    pub(super) record: &'a mut KeyRecord,
    /// The release, for the key's [`Declaration`]. `None` at a feature level that cannot store one.
    pub(super) source: Option<&'a str>,
    /// What was done to it.
    pub(super) changes: Vec<String>,
}

impl ManagedKey<'_> {
    /// With `force`, operators' edits are overwritten. Returns a warning.
    pub(super) fn update(
        &mut self,
        secret: &Content,
        declared: Settings,
        cluster: &Lineage,
        force: bool,
    ) -> anyhow::Result<Option<String>> {
        // An imported key has another form.
        let text = rotation::key_in(secret);
        let text = text.as_ref().map(ApiKey::expose);
        let declared = declared.after(&self.record.applied);
        let mut stored = self.read()?;
        let is_first = self.record.cluster.is_none();
        let is_behind = self.record.cluster.as_ref().is_some_and(|recorded| !cluster.has(self.record.revision, recorded));
        let inputs = (&cluster.cluster_id, &cluster.cluster_uid, stored.as_ref().map(|key| key.revision), text);
        let compared = blake3::hash(format!("{inputs:?}").as_bytes()).to_string();
        if compared != self.record.compared {
            if self.record.revoked {
                self.revoke()?;
            } else if let Some(text) = text {
                self.reinstate(text, &declared)?;
            }
            stored = self.read()?;
            self.record.compared = compared;
        }
        let Some(KeyView { key: stored, mut revision, .. }) = stored else {
            let is_lost = is_behind && !self.record.revoked && self.record.replaced.is_some();
            return Ok(Some(if is_lost { ROTATED } else { "was revoked: delete its Secret to get a new key" }.to_owned()));
        };
        let declared = declared.or_organisation(stored.organisation.as_deref());
        let present = Settings::of_stored(&stored, &declared);
        let (newest, disabled, expires_at) = match is_behind {
            true => (&self.record.seen, self.record.disabled || stored.disabled, self.record.expires_at),
            false => (&present, stored.disabled, stored.expires_at),
        };
        let wanted = if force { declared.clone() } else { newest.merged(&declared, (!is_first).then_some(&self.record.applied)) };
        let mut changed = wanted.differences(&present);
        changed.extend((disabled != stored.disabled).then_some("disabled"));
        changed.extend((expires_at != stored.expires_at).then_some("expires_at"));
        let declaration = self.declaration(&declared, rotation::applied(secret));

        if !changed.is_empty() {
            let (organisation, workspace, policy) = wanted.parts();
            let edit = Edit {
                name: None,
                organisation: Some(organisation),
                workspace: Some(workspace),
                policy,
                disabled: Some(disabled),
                expires_at: Some(expires_at.unwrap_or(0)),
                declaration,
                expected_revision: Some(revision),
                reason: self.reason.to_owned(),
            };
            self.send::<Written>(Method::PATCH, "", &edit)?;
            self.changes.push(format!("changed {}", changed.join(", ")));
            revision = self.read()?.map_or(revision, |key| key.revision);
        } else if let Some(declaration) = declaration
            && !self.is_stored(&declaration, stored.declaration.as_ref())
        {
            revision = self.declare(declaration)?;
        }
        let edited = wanted.differences(&declared).join(", ");
        let issued_at = stored.secrets.last().map_or(0, |secret| secret.created_at).max(self.record.issued_at);
        let seen = KeyRecord { issued_at, seen: wanted, revision, disabled, expires_at, ..self.record.clone() };
        *self.record = KeyRecord { applied: declared, cluster: Some(cluster.clone()), ..seen };
        Ok(match (edited.is_empty(), &self.record.replaced) {
            (false, _) => Some(format!("has another {edited} than is declared: declare that too, or set `declare.forceConflicts`")),
            (true, Some(_)) => Some(ROTATED.to_owned()),
            (true, None) => None,
        })
    }

    pub(super) fn declaration(&self, declared: &Settings, rotation: &str) -> Option<Declaration> {
        Some(Declaration { source: self.source?.to_owned(), rotation: rotation.to_owned(), settings: declared.0.clone(), suspended: false })
    }

    /// The control plane may round numbers, so settings that were sent before count as stored.
    fn is_stored(&self, wanted: &Declaration, stored: Option<&Declaration>) -> bool {
        let Some(stored) = stored else { return false };
        let has_settings = stored.settings == wanted.settings || self.record.applied.0 == wanted.settings;
        has_settings && stored.source == wanted.source && stored.rotation == wanted.rotation && !stored.suspended
    }

    /// Returns the key's new revision.
    fn declare(&self, declaration: Declaration) -> anyhow::Result<u64> {
        let edit = Edit { declaration: Some(declaration), reason: self.reason.clone(), ..Edit::default() };
        Ok(self.send::<Written>(Method::PATCH, "", &edit)?.revision)
    }

    fn reinstate(&mut self, text: &str, declared: &Settings) -> anyhow::Result<()> {
        let digest = Some(blake3::hash(text.as_bytes()).to_string());
        if self.record.replaced == digest {
            return Ok(());
        }
        let KeyRecord { issued_at, disabled, expires_at, .. } = *self.record;
        let (organisation, workspace, policy) = declared.parts();
        let (key, name, reason) = (text.to_owned(), self.name.to_owned(), self.reason.to_owned());
        let body = Reinstate { key, issued_at, name, organisation, workspace, disabled, expires_at, policy, reason };
        let Reinstated { state } = self.send(Method::POST, "/reinstate", &body)?.body;
        self.record.replaced = digest.filter(|_| state == SecretState::Rotated);
        self.record.revoked = state == SecretState::Revoked;
        self.changes.extend((state == SecretState::Reinstated).then(|| "works again".to_owned()));
        Ok(())
    }

    /// Disables a key that is no longer declared. It does so once, so that a later `enable` stands, and again if a restore has undone it.
    pub(super) fn suspend(&mut self, cluster: &Lineage) -> anyhow::Result<()> {
        if let Some(suspension) = &mut self.record.suspension
            && cluster.has(suspension.revision, &suspension.cluster)
        {
            suspension.cluster = cluster.clone();
            return Ok(());
        }
        let is_enabled = self.is_enabled()?;
        if is_enabled {
            self.send::<Value>(Method::POST, "/disable", &OnlyReason { reason: self.reason.to_owned() })?;
            self.changes.push("disabled, as it is no longer declared".to_owned());
            if let Some(declaration) = self.read()?.and_then(|stored| stored.key.declaration) {
                self.declare(Declaration { suspended: true, ..declaration })?;
            }
        }
        let is_behind = self.record.cluster.as_ref().is_some_and(|recorded| !cluster.has(self.record.revision, recorded));
        // After a restore, it may be the earlier suspension that has disabled it.
        let was_disabled = self.record.suspension.as_ref().map_or(!is_enabled, |earlier| earlier.was_disabled);
        let was_disabled = was_disabled || (is_behind && self.record.disabled);
        self.record.suspension = self.read()?.map(|key| Suspension { cluster: cluster.clone(), revision: key.revision, was_disabled });
        Ok(())
    }

    /// Undoes [`Self::suspend`], unless an administrator has disabled the key before, or has edited it since.
    pub(super) fn resume(&mut self) -> anyhow::Result<()> {
        let Some(Suspension { revision, was_disabled, .. }) = self.record.suspension else { return Ok(()) };
        if let Some(stored) = self.read()?.filter(|stored| stored.key.disabled) {
            if was_disabled || stored.revision != revision {
                self.changes.push("stays disabled, as an administrator has left it".to_owned());
            } else {
                self.send::<Value>(Method::POST, "/enable", &OnlyReason { reason: self.reason.to_owned() })?;
                self.changes.push("enabled, as it is declared again".to_owned());
            }
        }
        self.record.suspension = None;
        Ok(())
    }

    /// For a key whose Secret is lost. Pods may still have it in a variable, so it works until `at`, in Unix seconds.
    pub(super) fn expire(&mut self, at: u64) -> anyhow::Result<()> {
        let stored = if self.record.id.is_empty() { None } else { self.read()? };
        if stored.is_some_and(|stored| stored.key.expires_at.is_none_or(|earlier| at < earlier)) {
            self.send::<Written>(Method::PATCH, "", &Edit { expires_at: Some(at), reason: self.reason.clone(), ..Edit::default() })?;
            self.changes.push(format!("replaces {}, which expires after the overlap", self.record.id));
        }
        Ok(())
    }

    /// The Secret has another key now.
    pub(super) fn replace_by(&mut self, id: String) -> anyhow::Result<()> {
        let mut earlier = self.record.earlier.clone();
        if !self.record.id.is_empty() && !self.exists()? {
            earlier.push(self.record.id.clone());
        }
        *self.record = KeyRecord { id, earlier, ..KeyRecord::default() };
        Ok(())
    }

    /// A restore can bring them back.
    pub(super) fn revoke_earlier(&mut self, cluster: &Lineage) -> anyhow::Result<()> {
        for id in self.record.earlier.iter().filter(|_| self.record.is_of_another(cluster)) {
            let path = format!("/keys/{}", encode(id));
            if if_found(self.control.get::<KeyView>(&path))?.is_some() {
                self.control.send_json::<Written>(
                    Method::POST,
                    &format!("{path}/revoke"),
                    &Revoke { kill_streams: false, reason: self.reason.to_owned() },
                )?;
                self.changes.push(format!("replaces {id}, which is revoked again"));
            }
        }
        Ok(())
    }

    pub(super) fn revoke(&mut self) -> anyhow::Result<()> {
        if self.exists()? {
            self.send::<Written>(Method::POST, "/revoke", &Revoke { kill_streams: false, reason: self.reason.to_owned() })?;
            self.changes.push("revoked".to_owned());
        }
        self.record.revoked = true;
        Ok(())
    }

    pub(super) fn exists(&self) -> anyhow::Result<bool> {
        Ok(self.read()?.is_some())
    }

    pub(super) fn is_enabled(&self) -> anyhow::Result<bool> {
        Ok(self.read()?.is_some_and(|stored| !stored.key.disabled))
    }

    fn read(&self) -> anyhow::Result<Option<KeyView>> {
        if_found(self.control.get(&format!("/keys/{}", encode(&self.record.id))).map(|key| key.body))
    }

    fn send<T: DeserializeOwned>(&self, method: Method, action: &str, body: &(impl Serialize + Default)) -> anyhow::Result<Received<T>> {
        self.control.send_json(method, &format!("/keys/{}{action}", encode(&self.record.id)), body)
    }
}

const ROTATED: &str = "was rotated: change its `rotation`, or put the new value into its Secret";
