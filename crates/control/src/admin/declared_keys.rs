//! Brings back an API key that its holder still has and a restore has lost. It never undoes a revocation or rotation that the cluster knows of.

use tidegate_admin::api::requests::Reinstate;
use tidegate_admin::api::{Reinstated, SecretState};
use tidegate_admin::{AdminError, Json, Path, Result};
use tidegate_proto::Kind;
use tidegate_proto::v1::{CreateKey, Key, KeyRole, ResourceId, RotateKey, command};
use tidegate_runtime::api_key::ApiKey;

use super::Admin;
use super::key_lifetime::KeyLifetime;
use super::keys::{KeyPath, belongs, present};
use super::request::Write;
use crate::log::state::State;

pub(super) async fn reinstate(
    admin: Admin,
    Path(KeyPath { id }): Path<KeyPath>,
    Write(context, body): Write<Reinstate>,
) -> Result<Json<Reinstated>> {
    context.needs_reason()?;
    let text = ApiKey::parse(body.key.trim()).ok().filter(|text| text.public_id() == id);
    let secret = admin.secret(&text.ok_or_else(|| AdminError::bad_request(format!("`key` is not an API key with the ID `{id}`")))?);
    let state = admin.read(context.consistency).await?;
    let is = |state| Ok(Json(Reinstated { state }));
    let change = match present(&state, &id).map(|(mut key, _)| key.secrets.pop()) {
        Ok(Some(newest)) if newest.digest == secret.digest => return is(SecretState::Current),
        Ok(Some(newest)) if newest.created_at < body.issued_at => {
            command::Body::RotateKey(RotateKey { public_id: id, secret: Some(secret), previous_until: 0, expires_at: None })
        }
        Ok(_) => return is(SecretState::Rotated),
        Err(_) if admin.may_have_revoked(&state, &id).await? => return is(SecretState::Revoked),
        Err(_) => {
            // The key has worked before, so it is not rejected for a missing owner.
            let organisation = if body.organisation.is_empty() && body.workspace.is_empty() {
                super::keys::only_organisation(&state, Default::default()).unwrap_or_default()
            } else {
                super::keys::named_organisation(&state, body.organisation)
            };
            belongs(&state, &organisation, &body.workspace)?;
            let key = Key {
                public_id: id,
                name: body.name,
                organisation,
                workspace: body.workspace,
                disabled: body.disabled,
                expires_at: KeyLifetime::of(&state).capped(body.expires_at.unwrap_or_default(), admin.parts.clock.unix_seconds()),
                secrets: vec![secret],
                role: KeyRole::Inference.into(),
                policy: admin.policy(body.policy).await?,
                ..Key::default()
            };
            command::Body::CreateKey(CreateKey { key: Some(key), expected_revision: None })
        }
    };
    admin.write(&context, change).await?;
    is(SecretState::Reinstated)
}

impl Admin {
    async fn may_have_revoked(&self, state: &State, id: &str) -> Result<bool> {
        if state.has_revoked(id) {
            return Ok(true);
        }
        // Revocations below feature level 8 have no record.
        let audit = state.audit();
        let key = Some(ResourceId { kind: Kind::Key.as_str().to_owned(), name: id.to_owned() });
        let is_audited = audit.entries().flat_map(|entry| &entry.changes).any(|change| change.id == key);
        // Without a recent restore, nothing but a revocation explains a missing key.
        if is_audited || (audit.dropped() > 0 && audit.restores().next().is_none()) {
            return Ok(true);
        }
        let (Some(usage), id) = (&self.parts.usage, id.to_owned()) else { return Ok(false) };
        Ok(!usage.report(move |store| store.names_of([&*id].into_iter())).await?.is_empty())
    }
}
