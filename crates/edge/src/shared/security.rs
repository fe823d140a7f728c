//! The security events of the API for clients.

use tidegate_routing::{DataCollection, Exclusion, Preferences};
use tidegate_runtime::api_key;
use tidegate_runtime::client_address::ClientAddress;
use tidegate_runtime::security::{Event, Kind, Source};
use tidegate_wire::ErrorType;

use crate::active_config::auth::{AuthFailure, Principal};
use crate::error::{EdgeError, Fault, QUOTE};
use crate::shared::Shared;

/// Records why a credential was rejected. Its absence is no event, and neither is the edge's own doubt.
#[cold]
pub(crate) fn turned_away(
    shared: &Shared,
    client: ClientAddress,
    credential: Option<&[u8]>,
    known: Option<&Principal>,
    failure: AuthFailure,
) {
    if matches!(failure, AuthFailure::Missing | AuthFailure::Undecided | AuthFailure::KeysPending) {
        return;
    }
    let keys = shared.access.keys.load();
    let known = known.or_else(|| Some(&**keys.by_secret(credential?)?.0));
    // A revoked key still has its ID.
    let named = || Some(format!("key {}", api_key::public_id(str::from_utf8(credential?).ok()?).ok()?));
    let signed = || shared.state.load().issuers.as_ref()?.signed_for(credential?);
    let actor = &known.map(actor_of).or_else(named).or_else(signed).unwrap_or_default();
    let fault = EdgeError::Auth(failure).plain_fault(false);
    let kind = if fault.status == 403 { Kind::Denied } else { Kind::AuthenticationFailed };
    Event { actor, outcome: fault.label(), reason: failure.message(), ..Event::new(kind, Source::Api, client) }.record();
}

/// Records a client secret of a voice session that is not valid.
pub(crate) fn invalid_secret(client: ClientAddress, reason: &str) {
    Event { outcome: "authentication", reason, ..Event::new(Kind::AuthenticationFailed, Source::Api, client) }.record();
}

/// Whether a policy has caused a rejection that is recorded nowhere else. Authentication and guardrails record their own.
pub(crate) fn is_denial(error: &EdgeError, fault: &Fault, principal: Option<&Principal>) -> bool {
    match error {
        EdgeError::Auth(_) | EdgeError::Policy { error_type: ErrorType::ContentPolicyViolation, .. } => false,
        EdgeError::NoRoute { why, .. } => principal.is_some_and(|principal| {
            why.excluded.iter().any(|one| is_restricted(&principal.account().restrictions.preferences, one.reason))
        }),
        _ => fault.status == 403,
    }
}

/// Whether the operator's policy has the rule that excluded an endpoint. Otherwise the request has asked for it.
fn is_restricted(policy: &Preferences, reason: Exclusion) -> bool {
    match reason {
        Exclusion::Allowed => !policy.only.is_empty(),
        Exclusion::Ignored => !policy.ignore.is_empty(),
        Exclusion::NotListed => policy.allow_fallbacks == Some(false),
        Exclusion::Training => policy.data_collection == Some(DataCollection::Deny),
        Exclusion::Retention => policy.zdr,
        Exclusion::DataRegion => !policy.data_regions.is_empty(),
        Exclusion::Distillation => policy.enforce_distillable_text,
        Exclusion::Quantization => policy.quantizations.is_some(),
        Exclusion::MaxPrice => policy.max_price.is_some(),
        _ => false,
    }
}

/// Records a request that a policy forbids, without what a guardrail's service has said: that may quote the prompt.
pub(crate) fn denied(client: ClientAddress, principal: Option<&Principal>, model: Option<&str>, id: &str, fault: &Fault) {
    let actor = &principal.map(actor_of).unwrap_or_default();
    let event = Event::new(Kind::Denied, Source::Api, client);
    Event {
        actor,
        reason: &format!("{} ({id})", fault.message().split(QUOTE).next().unwrap_or_default()),
        outcome: fault.label(),
        resources: model.unwrap_or_default(),
        ..event
    }
    .record();
}

/// Records that stored content was read.
pub(crate) fn downloaded(client: ClientAddress, principal: &Principal, operation: &str, id: &str) {
    Event { actor: &actor_of(principal), operation, resources: id, ..Event::new(Kind::Download, Source::Api, client) }.record();
}

/// As the console names the holder of a key. The ID of a token says what it is.
pub(crate) fn actor_of(principal: &Principal) -> String {
    let is_key = !principal.public_id.is_empty() && (principal.is_personal_key || !principal.is_person());
    format!("{}{}", if is_key { "key " } else { "" }, principal.counted_as())
}
