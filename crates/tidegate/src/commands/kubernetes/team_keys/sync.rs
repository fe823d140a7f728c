//! Brings the API key and the Secret of one `ApiKey` resource in line with it.

use anyhow::anyhow;
use http::Method;
use serde_json::Value;
use tidegate_admin::api::requests::{Edit, NewKey, Reinstate};
use tidegate_admin::api::{Declaration, IssuedKey, KeyView, Reinstated, SecretState, Written};
use tidegate_runtime::Clock;
use tidegate_runtime::api_key::ApiKey;
use tidegate_spec::value::unix_seconds;

use super::resource::{KeyResource, KeyState, Status, timestamp};
use crate::admin_client::{AdminClient, if_found, is_conflict, is_unavailable};
use crate::commands::kubernetes::api::{ApiServer, Content, Secret};
use crate::commands::kubernetes::rotation::{self, StagedKey};

pub(super) struct KeySync<'a> {
    pub(super) server: &'a ApiServer,
    pub(super) control: &'a AdminClient,
    pub(super) source: &'a str,
    pub(super) cluster_uid: &'a str,
    pub(super) resource: &'a KeyResource,
    pub(super) id: &'a str,
    /// The key as the control plane has it.
    pub(super) stored: Option<KeyView>,
    /// A digest of the key and the Secret's value when they were last compared, and the result. Each comparison is an event in the security log.
    pub(super) compared: Option<(blake3::Hash, SecretState)>,
    /// What was done.
    pub(super) changes: Vec<&'static str>,
}

impl KeySync<'_> {
    /// Fails only if the control plane is unavailable. Any other failure is the resource's own, and goes into its status.
    pub(super) fn bound(&mut self, workspace: &str) -> anyhow::Result<Status> {
        let state = match self.apply(workspace) {
            Ok(state) => state,
            Err(error) if is_unavailable(&error) => return Err(error),
            Err(error) => KeyState::NotApplied(format!("{error:#}")),
        };

        let mut status = Status::default();
        status.issued_at.clone_from(&self.resource.status.issued_at);
        if let Some(KeyView { key, revision, .. }) = &self.stored {
            status.key_id = Some(key.id.clone());
            status.workspace.clone_from(&key.workspace);
            status.revision = Some(*revision);
            status.expires_at = key.expires_at.map(timestamp);
            let has_newest_secret = matches!(state, KeyState::Applied | KeyState::Disabled | KeyState::Expired);
            if has_newest_secret || self.changes.contains(&ROTATED) {
                status.issued_at = key.secrets.last().map(|secret| timestamp(secret.created_at));
            }
        }
        Ok(status.with(state))
    }

    /// The key is disabled and not revoked, so that a mistake in the platform's values can be reverted.
    pub(super) fn unbound(&mut self) -> anyhow::Result<Status> {
        if let Some(KeyView { key, revision, .. }) = &self.stored
            && let Some(declaration) = key.declaration.as_ref().filter(|declaration| declaration.source == self.source)
            && !key.disabled
        {
            let edit = Edit {
                disabled: Some(true),
                declaration: Some(Declaration { suspended: true, ..declaration.clone() }),
                expected_revision: Some(*revision),
                reason: format!("the namespace of ApiKey {} is no longer bound", self.resource.key_name()),
                ..Edit::default()
            };
            self.control.send_json::<Written>(Method::PATCH, &self.path(""), &edit)?;
            self.changes.push("disabled, as its namespace is no longer bound");
        }
        let mut status = Status::default();
        status.issued_at.clone_from(&self.resource.status.issued_at);
        Ok(status.with(KeyState::NamespaceNotBound))
    }

    fn apply(&mut self, workspace: &str) -> anyhow::Result<KeyState> {
        // First, because a team can make each later step fail.
        self.bind(workspace)?;
        let metadata = &self.resource.metadata;
        let mut existing = self.server.secret_in(&metadata.namespace, &metadata.name)?;
        if existing.as_mut().is_some_and(|secret| !self.resource.may_own(secret.metadata())) {
            return Ok(KeyState::SecretConflict);
        }
        let mut secret = existing.unwrap_or_else(|| Secret::new(&metadata.namespace, &metadata.name));
        self.resource.own(secret.metadata());

        // A team can write its Secret, so a value with another ID says nothing about any key.
        let text = rotation::key_in(&secret.content).filter(|text| text.public_id() == self.id);
        let mut secret_state = SecretState::Current;
        if let Some(text) = &text {
            secret_state = self.reinstate(text, workspace)?;
        }
        if secret_state == SecretState::Revoked {
            return Ok(KeyState::Revoked);
        }
        let rotation = self.resource.rotation();
        let content = if self.stored.is_none() {
            let Some(content) = self.create(secret, workspace)? else { return Ok(KeyState::Revoked) };
            content
        } else if text.is_none() || rotation.is_due(&secret.content) {
            // Before the policy, so that a mistake in that does not hold up the replacement of a leaked secret.
            let content = rotation.run(self.id, secret, self.server, self.control, &self.reason())?;
            secret_state = SecretState::Current;
            self.changed(ROTATED)?;
            content
        } else {
            secret.content
        };
        self.edit(&content)?;
        if secret_state == SecretState::Rotated {
            return Ok(KeyState::SecretOutdated);
        }
        Ok(self.state_of_key())
    }

    /// `None` if the key was revoked.
    fn create(&mut self, secret: Secret, workspace: &str) -> anyhow::Result<Option<Content>> {
        let policy = self.policy()?;
        let rotation = self.resource.rotation();
        let staged = StagedKey::of(self.id, secret, self.server)?;
        let body = NewKey {
            name: self.resource.key_name(),
            workspace: workspace.to_owned(),
            key: Some(staged.text.expose().into()),
            policy: Some(policy),
            declaration: Some(self.declaration(&rotation.name)),
            reason: self.reason(),
            ..NewKey::default()
        };
        match self.control.send_json::<IssuedKey>(Method::POST, "/keys", &body) {
            Err(error) if is_conflict(&error) && self.resource.status.issued_at.is_some() => return Ok(None),
            created => created?,
        };
        self.changed("created")?;
        staged.promote(&rotation, self.server).map(Some)
    }

    /// Says whether the Secret's value is the key's, and brings back a key or a rotation that a restore has lost.
    fn reinstate(&mut self, text: &ApiKey, workspace: &str) -> anyhow::Result<SecretState> {
        if let Some((_, state)) = self.compared.filter(|(digest, _)| *digest == self.digest(text)) {
            return Ok(state);
        }
        let status = &self.resource.status;
        let body = Reinstate {
            key: text.expose().to_owned(),
            issued_at: status.issued_at.as_deref().and_then(unix_seconds).unwrap_or_default(),
            name: self.resource.key_name(),
            workspace: workspace.to_owned(),
            expires_at: status.expires_at.as_deref().and_then(unix_seconds),
            policy: if self.stored.is_none() { Some(self.policy()?) } else { None },
            reason: self.reason(),
            ..Reinstate::default()
        };
        let state = self.control.send_json::<Reinstated>(Method::POST, &self.path("/reinstate"), &body)?.state;
        if state == SecretState::Reinstated {
            self.changed("works again")?;
        }
        self.compared = Some((self.digest(text), state));
        Ok(state)
    }

    /// Puts the key into the workspace of its namespace.
    fn bind(&mut self, workspace: &str) -> anyhow::Result<()> {
        let Some(KeyView { key, revision, .. }) = &self.stored else { return Ok(()) };
        let name = self.resource.key_name();
        let stored = key.declaration.clone().unwrap_or_default();
        let is_moved = key.workspace.as_deref() != Some(workspace);
        if !is_moved && key.name == name && stored.source == self.source && !stored.suspended {
            return Ok(());
        }
        let edit = Edit {
            name: Some(name),
            organisation: Some(String::new()),
            workspace: Some(workspace.to_owned()),
            disabled: stored.suspended.then_some(false),
            declaration: Some(self.declaration(&stored.rotation)),
            expected_revision: Some(*revision),
            reason: self.reason(),
            ..Edit::default()
        };
        self.control.send_json::<Written>(Method::PATCH, &self.path(""), &edit)?;
        if is_moved {
            self.changes.push("moved to another workspace");
        }
        if stored.suspended {
            self.changes.push("enabled, as its namespace is bound again");
        }
        self.read()
    }

    /// Gives the key the declared policy, and records the rotation of its Secret.
    fn edit(&mut self, secret: &Content) -> anyhow::Result<()> {
        let Some(KeyView { key, .. }) = &self.stored else { return Ok(()) };
        let policy = self.policy()?;
        let declaration = self.declaration(rotation::applied(secret));
        let has_policy = key.policy == policy;
        if has_policy && key.declaration.as_ref() == Some(&declaration) {
            return Ok(());
        }
        let edit = Edit { policy: Some(policy), declaration: Some(declaration), reason: self.reason(), ..Edit::default() };
        self.control.send_json::<Written>(Method::PATCH, &self.path(""), &edit)?;
        if !has_policy {
            self.changes.push("changed policy");
        }
        self.read()
    }

    fn state_of_key(&self) -> KeyState {
        match &self.stored {
            None => KeyState::Revoked,
            Some(stored) if stored.key.disabled => KeyState::Disabled,
            Some(stored) if stored.key.expires_at.is_some_and(|at| at <= Clock::start().unix_seconds()) => KeyState::Expired,
            Some(_) => KeyState::Applied,
        }
    }

    fn digest(&self, text: &ApiKey) -> blake3::Hash {
        let inputs = (self.cluster_uid, self.stored.as_ref().map(|stored| stored.revision), text.expose());
        blake3::hash(format!("{inputs:?}").as_bytes())
    }

    fn changed(&mut self, change: &'static str) -> anyhow::Result<()> {
        self.changes.push(change);
        self.read()
    }

    fn read(&mut self) -> anyhow::Result<()> {
        self.stored = if_found(self.control.get(&self.path("")))?.map(|key| key.body);
        Ok(())
    }

    fn policy(&self) -> anyhow::Result<Value> {
        self.resource.policy().map_err(|why| anyhow!(why))
    }

    /// Without settings: the resource is the whole truth, so there are no edits to tell from it.
    fn declaration(&self, rotation: &str) -> Declaration {
        Declaration { source: self.source.to_owned(), rotation: rotation.to_owned(), ..Declaration::default() }
    }

    fn reason(&self) -> String {
        format!("ApiKey {}, generation {}", self.resource.key_name(), self.resource.metadata.generation)
    }

    fn path(&self, action: &str) -> String {
        format!("/keys/{}{action}", self.id)
    }
}

const ROTATED: &str = "rotated";
