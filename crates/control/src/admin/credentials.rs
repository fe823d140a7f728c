//! Admin routes for provider credentials, which can be stored and listed but never read. The node seals them in memory, so the log has only
//! ciphertext.

use std::collections::BTreeSet;

use bytes::Bytes;
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use http::StatusCode;
use prost::Message;
use schemars::JsonSchema;
use secrecy::{ExposeSecret, SecretString};
use serde::Serialize;
use tidegate_admin::api::requests::{NewCredential, Rewrap, Rewrapped};
use tidegate_admin::api::{Configured, ResourceView, SealedKey, SealedKeyList, Written};
use tidegate_admin::{AdminError, Json, Result};
use tidegate_proto::Kind;
use tidegate_proto::v1::{
    Change, Command, PutCredential, RejectionCode, ReplacedSecret, RewrapCredentials, RewrappedKey, SealedCredential, command,
};
use tidegate_runtime::sealing::Binding;

use super::privileges::{Review, Staging};
use super::request::{Consistency, Write};
use super::validation::{Changes, Secrets};
use super::views::resource_view;
use super::{Admin, AdminParts};
use crate::log::proposer::SubmitError;
use crate::log::proposer::UPGRADE_ACTOR;
use crate::log::state::{Id, State};

/// How often a secret is sealed again because another version was put meanwhile.
const ATTEMPTS: usize = 3;
const MOST_REPLACED: usize = 32;

#[derive(Serialize, JsonSchema)]
pub(super) struct CredentialList {
    /// The revision that was read.
    revision: u64,
    credentials: Vec<ResourceView>,
}

pub(super) async fn list(admin: Admin, consistency: Consistency) -> Result<Json<CredentialList>> {
    let state = admin.read(consistency).await?;
    let credentials = state.newest().of_kind(Kind::Credential).map(|(id, resource)| resource_view(id, resource, &[])).collect();
    Ok(Json(CredentialList { revision: state.revision(), credentials }))
}

#[derive(Serialize, JsonSchema)]
pub(super) struct CredentialWritten {
    #[serde(flatten)]
    configured: Configured,
    version: u32,
    /// The addresses that the secret is bound to.
    destinations: Vec<String>,
}

pub(super) async fn put(admin: Admin, Write(context, body): Write<NewCredential>) -> Result<Json<CredentialWritten>> {
    context.needs_reason()?;
    let edges = admin.connected().await;
    let secrets = Secrets::from([(format!("{}/{}", body.provider, body.credential), body.secret.clone())]);
    let mut rejection = None;
    for _ in 0..ATTEMPTS {
        let state = admin.read(context.consistency).await?;
        admin.validate_secrets(&state, &edges, &secrets).await?;
        let review = Review { inspect: &admin.parts.inspect, state: &state, changes: &Changes::new(), secrets: &secrets };
        review.reject_secrets_for_old_destinations(Staging::Staged)?;
        let destinations = review.destinations_of_new(&body.provider, &body.credential, Staging::Staged);
        let sealed = SealedCredential { destinations, ..seal(&admin.parts, &state, &body.provider, &body.credential, &body.secret)? };
        let version = sealed.version;
        let destinations = sealed.destinations.iter().map(|one| one.address.clone()).collect();
        match admin.write(&context, command::Body::PutCredential(PutCredential { credential: Some(sealed) })).await {
            Ok(applied) => {
                let configured = Configured { written: (&applied).into(), rejecting_edges: edges.rejecting };
                return Ok(Json(CredentialWritten { configured, version, destinations }));
            }
            Err(SubmitError::Rejected(rejected)) if rejected.code() == RejectionCode::Conflict => rejection = Some(rejected),
            Err(error) => return Err(error.into()),
        }
    }
    Err(rejection.unwrap_or_default().into())
}

/// What a holder of the edges' keys needs to wrap data keys anew. Nothing in it is secret, and without those keys it is of no use.
pub(super) async fn sealed(admin: Admin, consistency: Consistency) -> Result<Json<SealedKeyList>> {
    let state = admin.read(consistency).await?;
    let cluster = admin.parts.proposer.agreement().status().cluster_id;
    let shown = |(_, resource): (_, &std::sync::Arc<tidegate_proto::v1::Resource>)| {
        let sealed = SealedCredential::decode(resource.body.clone()).ok()?;
        let cluster = if sealed.cluster.is_empty() { cluster.clone() } else { sealed.cluster };
        let SealedCredential { provider, credential, version, kek_id, wrapped_dek, .. } = sealed;
        Some(SealedKey { provider, credential, version, cluster, kek: kek_id, wrapped_dek: HEXLOWER.encode(&wrapped_dek) })
    };
    let credentials = state.newest().of_kind(Kind::Credential).filter_map(shown).collect();
    Ok(Json(SealedKeyList { revision: state.revision(), credentials }))
}

pub(super) async fn rewrap(admin: Admin, Write(context, body): Write<Rewrap>) -> Result<Json<Written>> {
    context.needs_reason()?;
    let known = admin.parts.keyring.as_ref().map(|keyring| keyring.ids().collect::<Vec<_>>()).unwrap_or_default();
    let mut keys = Vec::with_capacity(body.credentials.len());
    for Rewrapped { provider, credential, version, from, kek, wrapped_dek } in body.credentials {
        // Otherwise the next secret would be sealed with a key that edges may no longer have.
        if !known.contains(&kek.as_str()) {
            let help = "give control nodes the new public keys first (`tidegate kek public`)";
            return Err(AdminError::bad_request(format!("this node does not know the key `{kek}`: {help}")));
        }
        let wrapped_dek =
            HEXLOWER_PERMISSIVE.decode(wrapped_dek.as_bytes()).map_err(|_| AdminError::bad_request("`wrapped_dek` is not hex"))?.into();
        keys.push(RewrappedKey { provider, credential, version, from_kek: from, kek_id: kek, wrapped_dek });
    }
    let applied = admin.write(&context, command::Body::RewrapCredentials(RewrapCredentials { keys })).await?;
    Ok(Json((&applied).into()))
}

impl Admin {
    /// Binds each secret without stored destinations to those that use it. Nothing is decrypted.
    pub(crate) async fn bind_credentials(&self) -> Result<()> {
        let state = self.read(Consistency { min_index: None, stale: false }).await?;
        let stored = state.newest().of_kind(Kind::Credential).filter_map(|(_, one)| SealedCredential::decode(one.body.clone()).ok());
        let unbound = stored.filter(|sealed| sealed.destinations.is_empty());
        let providers: BTreeSet<Id> = unbound.map(|sealed| Id::new(Kind::Provider, &sealed.provider)).collect();
        let review = Review { inspect: &self.parts.inspect, state: &state, changes: &Changes::new(), secrets: &Secrets::new() };
        let bindings = review.bindings(providers.iter(), Staging::Staged);
        if bindings.is_empty() {
            return Ok(());
        }
        let command = Command {
            actor: UPGRADE_ACTOR.to_owned(),
            reason: "store the destinations of credentials".to_owned(),
            body: Some(command::Body::Change(Change { bindings, ..state.change_to(Changes::new(), false) })),
            ..Command::default()
        };
        self.parts.proposer.submit(command).await?;
        Ok(())
    }
}

/// Seals a secret as the next version of a credential, still without destinations. It remembers the secrets that it replaces.
pub(super) fn seal(parts: &AdminParts, state: &State, provider: &str, credential: &str, secret: &SecretString) -> Result<SealedCredential> {
    let Some(kek) = parts.keyring.as_ref().and_then(|keyring| keyring.current()) else {
        let help = "make a pair with `tidegate kek new` and name its public file as `sealing.key_file` in the control node's configuration";
        return Err(AdminError::new(StatusCode::PRECONDITION_FAILED, "no_sealing_key", format!("this node cannot seal secrets: {help}")));
    };
    let status = parts.proposer.agreement().status();
    let name = format!("{provider}/{credential}");
    let present = state.get(Kind::Credential, &name).and_then(|resource| SealedCredential::decode(resource.body.clone()).ok());
    // A provider may name the secret only later, when nobody here can read it. Only the key file of a service account has several lines.
    let text = secret.expose_secret();
    if http::HeaderValue::try_from(text).is_err() && !text.trim_start().starts_with('{') {
        return Err(AdminError::bad_request(format!("the secret `{name}` has a control character: check for a line break at its end")));
    }
    let version = present.as_ref().map_or(0, |present| present.version).saturating_add(1);
    let place = Binding { cluster: &status.cluster_id, credential: &name, version };
    let sealed = kek
        .seal(place, secret)
        .map_err(|error| AdminError::new(StatusCode::INTERNAL_SERVER_ERROR, "sealing", format!("seal `{name}`: {error}")))?;
    Ok(SealedCredential {
        provider: provider.to_owned(),
        credential: credential.to_owned(),
        version,
        kek_id: sealed.kek_id,
        wrapped_dek: sealed.wrapped_dek.into(),
        nonce: sealed.nonce.into(),
        ciphertext: sealed.ciphertext.into(),
        fingerprint: fingerprint(&status.cluster_id, &name, secret),
        cluster: status.cluster_id,
        destinations: Vec::new(),
        replaced: present.map(replaced_with).unwrap_or_default(),
    })
}

/// What a credential has replaced, and itself. The first one always stays, because it is most likely the file's.
fn replaced_with(SealedCredential { mut replaced, fingerprint, cluster, .. }: SealedCredential) -> Vec<ReplacedSecret> {
    if replaced.len() >= MOST_REPLACED {
        replaced.remove(1);
    }
    replaced.push(ReplacedSecret { fingerprint, cluster });
    replaced
}

/// See `SealedCredential.fingerprint`.
pub(super) fn fingerprint(cluster: &str, name: &str, secret: &SecretString) -> Bytes {
    let mut hasher = blake3::Hasher::new_derive_key("tidegate 2026 fingerprint of a provider's credential");
    for part in [cluster, name, secret.expose_secret()] {
        hasher.update(&(part.len() as u64).to_be_bytes());
        hasher.update(part.as_bytes());
    }
    Bytes::copy_from_slice(&hasher.finalize().as_bytes()[..16])
}
