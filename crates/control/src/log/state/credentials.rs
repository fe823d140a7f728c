//! Sealed provider credentials.

use bytes::Bytes;
use prost::Message;
use tidegate_proto::Kind;
use tidegate_proto::v1::{CredentialBinding, Rejected, RejectionCode, RewrapCredentials, SealedCredential};

use super::Id;
use super::draft::{Draft, reject};
use super::resources::{BODY_BYTES, Reach};

/// Data keys of one command: a few dozen KiB.
const REWRAPPED_AT_ONCE: usize = 500;
/// Largest wrapped data key, bytes; those of today have 80.
const WRAPPED_BYTES: usize = 1024;

pub(super) fn put(draft: &mut Draft<'_>, sealed: &SealedCredential) -> Result<(), Rejected> {
    let provider = Id::new(Kind::Provider, &sealed.provider);
    if draft.body(&provider).is_none() {
        return Err(reject(RejectionCode::NotFound, format!("{provider} is not configured: add it with `tidegate apply` first")));
    }
    if sealed.credential.is_empty() || sealed.ciphertext.len() > BODY_BYTES {
        return Err(reject(RejectionCode::Malformed, format!("credential of {provider}: no name, or too large")));
    }
    let id = credential_id(&sealed.provider, &sealed.credential);
    let present = draft.body(&id).and_then(|body| SealedCredential::decode(body.clone()).ok()).map_or(0, |sealed| sealed.version);
    if sealed.version != present.saturating_add(1) {
        let message = format!("{id} is at version {present}, and version {} was sealed: seal it again", sealed.version);
        return Err(reject(RejectionCode::Conflict, message));
    }
    draft.put(&id, Some(sealed.encode_to_vec().into()), Reach::All);
    Ok(())
}

/// Replaces the destinations of a secret. It may have gone with its provider in the same change.
pub(super) fn bind(draft: &mut Draft<'_>, binding: &CredentialBinding) {
    let id = credential_id(&binding.provider, &binding.credential);
    if let Some(present) = draft.body(&id).and_then(|body| SealedCredential::decode(body.clone()).ok()) {
        let sealed = SealedCredential { destinations: binding.destinations.clone(), ..present };
        draft.put(&id, Some(sealed.encode_to_vec().into()), Reach::All);
    }
}

fn credential_id(provider: &str, credential: &str) -> Id {
    Id::new(Kind::Credential, &format!("{provider}/{credential}"))
}

/// Removes the secrets of providers that no edge has any more.
pub(super) fn sweep(draft: &mut Draft<'_>) {
    let gone = |id: &Id| match id.name().split_once('/') {
        Some((provider, _)) => {
            let provider = Id::new(Kind::Provider, provider);
            draft.state.newest().get(&provider).is_none() && draft.state.settled().get(&provider).is_none()
        }
        None => true,
    };
    let orphans: Vec<Id> = draft.state.newest().of_kind(Kind::Credential).map(|(id, _)| id).filter(|id| gone(id)).cloned().collect();
    for id in orphans {
        draft.put(&id, None::<Bytes>, Reach::All);
    }
}

/// The same secrets under another key. Versions stay: they are part of what was sealed.
pub(super) fn rewrap(draft: &mut Draft<'_>, asked: &RewrapCredentials) -> Result<(), Rejected> {
    if asked.keys.len() > REWRAPPED_AT_ONCE {
        return Err(reject(RejectionCode::Limit, format!("more than {REWRAPPED_AT_ONCE} data keys at once")));
    }
    for key in &asked.keys {
        let id = credential_id(&key.provider, &key.credential);
        if key.kek_id.is_empty() || key.wrapped_dek.is_empty() || key.wrapped_dek.len() > WRAPPED_BYTES {
            return Err(reject(RejectionCode::Malformed, format!("{id}: no wrapped data key, or too large")));
        }
        let Some(present) = draft.body(&id).and_then(|body| SealedCredential::decode(body.clone()).ok()) else {
            return Err(reject(RejectionCode::NotFound, format!("there is no {id} any more: read them again")));
        };
        if (present.version, &present.kek_id) != (key.version, &key.from_kek) {
            let message = format!("{id} is at version {} under key `{}`: read them again", present.version, present.kek_id);
            return Err(reject(RejectionCode::Conflict, message));
        }
        let sealed = SealedCredential { kek_id: key.kek_id.clone(), wrapped_dek: key.wrapped_dek.clone(), ..present };
        draft.put(&id, Some(sealed.encode_to_vec().into()), Reach::All);
    }
    Ok(())
}
