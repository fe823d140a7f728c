//! Gives a declared API key a new secret, so that a crash at any step loses nothing.
//!
//! The new value goes into the Secret first, under `next`. Then the control plane gets it, and only then does it become `key`. So pods never read a
//! value that does not work yet, and the control plane never has one that no Secret has.

use anyhow::Context;
use http::Method;
use serde_json::Value;
use tidegate_admin::api::requests::Rotate;
use tidegate_admin::api::{ResourceView, RotatedKey};
use tidegate_runtime::Clock;
use tidegate_runtime::api_key::{ApiKey, KeyEnv, RANDOM_BYTES};

use super::api::{ApiServer, Content, Secret};
use crate::admin_client::{AdminClient, encode, if_found, is_conflict};

/// The declared `rotation` of a key, and how long a secret outlives its replacement.
#[derive(Debug, Clone, Default)]
pub(crate) struct Rotation {
    /// Any text. Only a change of it has a meaning.
    pub(crate) name: String,
    overlap_seconds: Option<u64>,
}

/// A secret that is saved, and that pods do not use yet.
pub(super) struct StagedKey {
    secret: Secret,
    pub(super) text: ApiKey,
}

impl Rotation {
    /// `declared` is a text or a number.
    pub(super) fn new(declared: Option<&Value>, overlap_seconds: Option<u64>) -> Self {
        let name = match declared {
            None | Some(Value::Null) => String::new(),
            Some(Value::String(text)) => text.clone(),
            Some(other) => other.to_string(),
        };
        Self { name, overlap_seconds }
    }

    /// When a secret that is replaced now stops working, in Unix seconds.
    pub(super) fn end_of_overlap(&self) -> u64 {
        Clock::start().unix_seconds().saturating_add(self.overlap_seconds.unwrap_or(Rotate::OVERLAP_SECONDS))
    }

    /// Whether the Secret was made for another rotation, or has one that is unfinished.
    pub(super) fn is_due(&self, content: &Content) -> bool {
        applied(content) != self.name || content.contains_key(NEXT)
    }

    /// Replaces the secret of the key `id`, and returns the Secret's new content.
    pub(super) fn run(&self, id: &str, secret: Secret, server: &ApiServer, control: &AdminClient, reason: &str) -> anyhow::Result<Content> {
        let lifetime = max_key_lifetime(control)?;
        let send = |text: &ApiKey, undo: bool| {
            let body = Rotate {
                key: Some(text.expose().into()),
                undo,
                overlap_seconds: self.overlap_seconds,
                expires_at: lifetime.map(|seconds| Clock::start().unix_seconds().saturating_add(seconds)),
                reason: reason.to_owned(),
                ..Rotate::default()
            };
            control.send_json::<RotatedKey>(Method::POST, &format!("/keys/{}/rotate", encode(id)), &body)
        };
        if let Some(text) = self.reverted_to(id, &secret.content) {
            match send(&text, true) {
                Ok(_) => return StagedKey { secret, text }.promote(self, server),
                Err(error) if is_conflict(&error) => {}
                Err(error) => return Err(error),
            }
        }

        let staged = StagedKey::of(id, secret, server)?;
        send(&staged.text, false)?;
        staged.promote(self, server)
    }

    /// The secret before the last rotation, if the declaration has gone back to that one. A key has two secrets at most, so a new one would end
    /// that of the pods which have not restarted.
    fn reverted_to(&self, id: &str, content: &Content) -> Option<ApiKey> {
        let previous_name = content.get(PREVIOUS_ROTATION).map_or("", String::as_str);
        if previous_name != self.name || self.overlap_seconds == Some(0) || content.contains_key(NEXT) {
            return None;
        }
        ApiKey::parse(content.get(PREVIOUS)?).ok().filter(|text| text.public_id() == id)
    }

    /// What a Secret has of it.
    pub(super) fn field(&self) -> Option<(String, String)> {
        (!self.name.is_empty()).then(|| (ROTATION.to_owned(), self.name.clone()))
    }
}

impl StagedKey {
    /// That of an earlier attempt, or a new one.
    pub(super) fn of(id: &str, secret: Secret, server: &ApiServer) -> anyhow::Result<Self> {
        let earlier = secret.content.get(NEXT).and_then(|text| ApiKey::parse(text).ok());
        if let Some(text) = earlier.filter(|text| text.public_id() == id) {
            return Ok(Self { secret, text });
        }
        let mut random = [0; RANDOM_BYTES];
        getrandom::fill(&mut random).context("get randomness from the operating system")?;
        let text = ApiKey::of_public_id(KeyEnv::Live, id, &random).with_context(|| format!("`{id}` cannot be part of an API key"))?;
        let secret = server.write(&secret, &Content::from([(NEXT.to_owned(), text.expose().to_owned())]))?;
        Ok(Self { secret, text })
    }

    /// Hands it to the pods, once the control plane has it.
    pub(super) fn promote(mut self, rotation: &Rotation, server: &ApiServer) -> anyhow::Result<Content> {
        let mut content = Content::from_iter(rotation.field());
        if let Some(previous) = key_in(&self.secret.content)
            && rotation.overlap_seconds != Some(0)
        {
            content.insert(PREVIOUS.to_owned(), previous.expose().to_owned());
            content.insert(PREVIOUS_ROTATION.to_owned(), applied(&self.secret.content).to_owned());
        }
        forget(&mut self.secret);
        content.insert("key".to_owned(), self.text.expose().to_owned());
        content.insert("id".to_owned(), self.text.public_id().to_owned());
        Ok(server.write(&self.secret, &content)?.content)
    }
}

/// The rotation that a Secret's key was made for.
pub(super) fn applied(content: &Content) -> &str {
    content.get(ROTATION).map_or("", String::as_str)
}

/// The next write of the Secret removes what it has of rotations.
pub(super) fn forget(secret: &mut Secret) {
    for field in [NEXT, ROTATION, PREVIOUS, PREVIOUS_ROTATION] {
        secret.forget(field);
    }
}

pub(super) fn key_in(content: &Content) -> Option<ApiKey> {
    ApiKey::parse(content.get("key")?.trim()).ok()
}

/// In seconds. Where there is one, a rotation is how a declared key gets a new life.
fn max_key_lifetime(control: &AdminClient) -> anyhow::Result<Option<u64>> {
    let Some(defaults) = if_found(control.get::<ResourceView>("/resources/defaults/mesh"))? else { return Ok(None) };
    Ok(tidegate_spec::replicated::max_key_lifetime(defaults.spec.to_string().as_bytes()).map(|lifetime| lifetime.as_secs()))
}

const NEXT: &str = "next";
const ROTATION: &str = "rotation";
const PREVIOUS: &str = "previous";
const PREVIOUS_ROTATION: &str = "previous-rotation";
